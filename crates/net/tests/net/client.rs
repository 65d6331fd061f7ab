//! Tests of outgoing connections with peers that answer, send wrong data, hang or end.

#![allow(clippy::unwrap_used, reason = "a test")]

use std::sync::Arc;
use std::time::Duration;

use bytes::{BufMut, BytesMut};
use minikafka_net::client::{Backoff, ClientError, ClientLimits, Connection, Connector};
use protocol::request::{RequestHeader, put_response_header};
use protocol::versions::ApiKey;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};

const KEY: i16 = ApiKey::DESCRIBE_CLUSTER;

/// How a peer reacts to requests other than ApiVersions.
#[derive(Clone, Copy)]
enum Peer {
    /// It sends the body back.
    Echo,
    /// It supports only version 0 of ApiVersions.
    Old,
    /// It answers with a wrong correlation id.
    Confused,
    /// It announces an answer of a gigabyte.
    Huge,
    /// It does not answer.
    Silent,
    /// It closes the connection.
    Ends,
}

fn limits() -> Arc<ClientLimits> {
    let request_timeout = Duration::from_secs(60);
    Arc::new(ClientLimits {
        client_id: "test".to_owned(),
        request_timeout,
        response_bytes: 1 << 20,
        ..ClientLimits::default()
    })
}

/// Starts a peer for any number of connections, and returns its port.
async fn peer(kind: Peer) -> u16 {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let port = listener.local_addr().unwrap().port();
    tokio::spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            tokio::spawn(serve(stream, kind));
        }
    });
    port
}

async fn serve(mut stream: TcpStream, kind: Peer) {
    while let Ok(size) = stream.read_i32().await {
        let mut frame = vec![0; size as usize];
        stream.read_exact(&mut frame).await.unwrap();
        let header = RequestHeader::parse(&frame).unwrap();
        let id = header.correlation_id;
        let mut response = BytesMut::new();
        if header.api_key == ApiKey::API_VERSIONS {
            api_versions(&header, kind, &mut response);
        } else {
            let id = if matches!(kind, Peer::Confused) { id + 1 } else { id };
            match kind {
                Peer::Huge => {
                    stream.write_i32(1 << 30).await.unwrap();
                    continue;
                }
                Peer::Silent => continue,
                Peer::Ends => return,
                _ => {}
            }
            put_response_header(header.api_key, header.api_version, id, &mut response);
            response.put_slice(&frame[header.body_start..]);
        }
        stream.write_i32(response.len() as i32).await.unwrap();
        stream.write_all(&response).await.unwrap();
    }
}

/// Writes an ApiVersions response in version 0 or 4, with DescribeCluster 0 to 1 and ApiVersions.
fn api_versions(header: &RequestHeader, kind: Peer, out: &mut BytesMut) {
    out.put_i32(header.correlation_id);
    let old = matches!(kind, Peer::Old);
    let max = if old { 0 } else { 4 };
    if header.api_version > max || header.api_version == 0 {
        out.put_i16(if header.api_version > max { 35 } else { 0 });
        out.put_i32(2);
        for (key, max) in [(ApiKey::API_VERSIONS, max), (KEY, 1)] {
            out.put_slice(&[&key.to_be_bytes()[..], &[0, 0], &max.to_be_bytes()].concat());
        }
        return;
    }
    // The compact encoding: error, two APIs, throttle time, tagged fields with the supported features.
    out.put_i16(0);
    out.put_u8(3);
    for (key, max) in [(ApiKey::API_VERSIONS, 4_i16), (KEY, 1)] {
        out.put_slice(&[&key.to_be_bytes()[..], &[0, 0], &max.to_be_bytes(), &[0]].concat());
    }
    out.put_i32(0);
    let feature = [&[2, 14][..], b"kraft.version", &[0, 0, 0, 1, 0]].concat();
    out.put_slice(&[1, 0, feature.len() as u8]);
    out.put_slice(&feature);
}

#[tokio::test]
async fn concurrent_callers_each_get_their_own_response() {
    let port = peer(Peer::Echo).await;
    let connection = Connection::open("localhost", port, limits()).await.unwrap();
    assert_eq!(connection.versions().best(KEY, 0..=5), Some(1));
    assert_eq!(connection.versions().best(KEY, 2..=5), None);
    assert_eq!(connection.versions().best(ApiKey::VOTE, 0..=2), None);
    assert_eq!(connection.versions().feature("kraft.version"), Some((0, 1)));
    let calls = (0..200u32).map(|i| {
        let connection = connection.clone();
        let body = vec![i as u8; i as usize * 100];
        tokio::spawn(async move { connection.call(KEY, 0, &body).await.unwrap() == body })
    });
    for call in calls.collect::<Vec<_>>() {
        assert!(call.await.unwrap());
    }
    // If one caller gives up, the others still get their answers.
    tokio::select! {
        biased;
        _ = connection.call(KEY, 0, b"given up") => panic!("answered before it was sent"),
        () = std::future::ready(()) => {}
    }
    assert_eq!(&connection.call(KEY, 0, b"next").await.unwrap()[..], b"next");
}

#[tokio::test]
async fn api_versions_is_retried_with_a_lower_version_for_an_old_peer() {
    let port = peer(Peer::Old).await;
    let connection = Connection::open("127.0.0.1", port, limits()).await.unwrap();
    assert_eq!(connection.versions().best(KEY, 0..=5), Some(1));
}

#[tokio::test]
async fn invalid_or_missing_response_closes_the_connection() {
    for kind in [Peer::Confused, Peer::Huge, Peer::Ends] {
        let port = peer(kind).await;
        let connection = Connection::open("127.0.0.1", port, limits()).await.unwrap();
        let failed = connection.call(KEY, 0, b"x").await.unwrap_err();
        assert!(matches!(failed, ClientError::Disconnected), "{failed}");
        connection.closed().await;
        assert!(!connection.is_open());
        assert!(connection.call(KEY, 0, b"x").await.is_err());
    }
}

#[tokio::test]
async fn request_timeout_closes_the_connection() {
    let port = peer(Peer::Silent).await;
    let limits =
        ClientLimits { request_timeout: Duration::from_millis(200), ..ClientLimits::clone(&limits()) };
    let connection = Connection::open("127.0.0.1", port, Arc::new(limits)).await.unwrap();
    let failed = connection.call(KEY, 0, b"x").await.unwrap_err();
    assert!(matches!(failed, ClientError::TimedOut), "{failed}");
    connection.closed().await;
}

#[tokio::test]
async fn silent_connection_closes_even_if_every_caller_gives_up_before_the_request_timeout() {
    let connection = Connection::open("127.0.0.1", peer(Peer::Silent).await, limits()).await.unwrap();
    let connection = connection.with_timeout(Duration::from_millis(200));
    for _ in 0..50 {
        let _ = tokio::time::timeout(Duration::from_millis(20), connection.call(KEY, 0, b"x")).await;
    }
    assert!(!connection.is_open());
}

/// The peer accepts only one connection, and responds only after the first caller has given up.
#[tokio::test]
async fn connection_setup_outlives_the_caller_that_began_it() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let (port, connector) = (listener.local_addr().unwrap().port(), Connector::new(limits()));
    let stream = tokio::select! {
        opened = connector.connection("127.0.0.1", port) => panic!("{opened:?}"),
        accepted = listener.accept() => accepted.unwrap().0,
    };
    drop(listener);
    tokio::spawn(serve(stream, Peer::Echo));

    let connection = connector.connection("127.0.0.1", port).await.unwrap();

    assert_eq!(connection.call(KEY, 0, b"x").await.unwrap(), &b"x"[..]);
}

#[tokio::test]
async fn connector_replaces_a_connection_that_is_closed_or_discarded() {
    let (port, connector) = (peer(Peer::Echo).await, Connector::new(limits()));
    connector.connection("127.0.0.1", port).await.unwrap().close();
    assert!(connector.current().is_none());

    let second = connector.connection("127.0.0.1", port).await.unwrap();
    connector.discard(&second).await;
    assert!(second.is_open() && connector.current().is_none());

    connector.connection("127.0.0.1", port).await.unwrap();
    connector.discard(&second).await;
    assert!(connector.current().is_some(), "a late caller must not discard the newer connection");
}

/// Otherwise the system would go on to send it, and it could arrive after a newer request.
#[tokio::test]
async fn timed_out_request_is_not_delivered_later() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let port = listener.local_addr().unwrap().port();
    let peer = tokio::spawn(async move {
        let (mut stream, _) = listener.accept().await.unwrap();
        let size = stream.read_i32().await.unwrap();
        let mut frame = vec![0; size as usize];
        stream.read_exact(&mut frame).await.unwrap();
        let mut response = BytesMut::new();
        api_versions(&RequestHeader::parse(&frame).unwrap(), Peer::Silent, &mut response);
        stream.write_i32(response.len() as i32).await.unwrap();
        stream.write_all(&response).await.unwrap();
        stream
    });
    let limits =
        ClientLimits { request_timeout: Duration::from_millis(200), ..ClientLimits::clone(&limits()) };
    let connection = Connection::open("127.0.0.1", port, Arc::new(limits)).await.unwrap();
    let mut stream = peer.await.unwrap();
    // More than fits into the buffers of both sockets.
    let body = vec![0; 64 << 20];
    assert!(matches!(connection.call(KEY, 0, &body).await, Err(ClientError::TimedOut)));
    let mut received = Vec::new();
    let ended = stream.read_to_end(&mut received).await;
    assert!(ended.is_err() && received.len() < body.len(), "{ended:?} after {} bytes", received.len());
}

#[tokio::test]
async fn connecting_to_a_closed_port_or_unknown_host_fails() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let port = listener.local_addr().unwrap().port();
    drop(listener);
    let failed = Connection::open("127.0.0.1", port, limits()).await.unwrap_err();
    assert!(matches!(failed, ClientError::Connect { .. }), "{failed}");
    assert!(Connection::open("no.such.host.invalid", port, limits()).await.is_err());
}

#[test]
fn backoff_grows_to_its_maximum_with_jitter_and_can_be_reset() {
    let millis = Duration::from_millis;
    let mut backoff = Backoff::new(millis(50), millis(400));
    let middle = u32::MAX / 2;
    let pauses: Vec<u128> = (0..5).map(|_| (backoff.pause(middle).as_micros() + 500) / 1000).collect();
    assert_eq!(pauses, [50, 100, 200, 400, 400]);
    assert!(backoff.pause(0) < backoff.pause(u32::MAX));
    backoff.reset();
    assert!(backoff.pause(middle) <= millis(50));
}
