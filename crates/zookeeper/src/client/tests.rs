//! The client against the built-in server, and against servers that misbehave.

use std::collections::BTreeMap;

use tokio::io::AsyncWriteExt;
use tokio::net::{TcpListener, TcpStream};

use super::CreateMode::{Ephemeral, Persistent, PersistentSequential};
use super::*;
use crate::{Config, Service};

const LONG_TIMEOUT: Duration = Duration::from_secs(30);

async fn server(dir: &tempfile::TempDir, port: u16) -> Service {
    let (dir, port) = (dir.path().display().to_string(), port.to_string());
    let keys = [("clientPortAddress", "127.0.0.1"), ("clientPort", &port), ("dataDir", &dir)];
    let keys = keys.map(|(key, value)| (key.to_owned(), value.to_owned()));
    Service::start(Config::new(BTreeMap::from(keys)).unwrap()).await.unwrap()
}

fn servers(server: &Service) -> Arc<Servers> {
    Servers::new(&format!("{}/a/chroot", server.address()), LONG_TIMEOUT, Security::default())
}

async fn client(server: &Service) -> Client {
    let client = Client::open(servers(server), None).await.unwrap();
    client.create_all("/").await.unwrap();
    client
}

async fn expect(event: impl Future<Output = Option<WatchedEvent>>, kind: EventKind, path: &str) {
    assert_eq!(timeout(LONG_TIMEOUT, event).await, Ok(Some(WatchedEvent { kind, path: path.to_owned() })));
}

#[tokio::test]
async fn failed_multi_reports_the_failing_operation_and_changes_nothing() {
    let dir = tempfile::tempdir().unwrap();
    let server = server(&dir, 0).await;
    let client = client(&server).await;
    assert_eq!(client.create("/", b"", PersistentSequential).await.unwrap(), "/0000000000");
    let multi = |version| {
        [
            Operation::Create("/x", b"", Persistent),
            Operation::Check("/x", version),
            Operation::SetData("/x", b"new", None),
        ]
    };
    assert_eq!(client.multi(&multi(7)).await, Err(MultiError { index: Some(1), error: Error::BadVersion }));
    assert_eq!(client.exists("/x").await, Ok(None));
    let stats = client.multi(&multi(0)).await.unwrap();
    assert_eq!(client.get_data("/x").await, Ok((b"new".to_vec(), stats[0])));
    assert!(matches!(client.exists("x").await, Err(Error::BadArguments(_))), "it is outside of the chroot");
}

#[tokio::test]
async fn watches_survive_a_server_restart_and_fire_for_missed_changes() {
    let dir = tempfile::tempdir().unwrap();
    let first = server(&dir, 0).await;
    let port = first.address().port();
    let watching = client(&first).await;
    for path in ["/changed", "/unchanged"] {
        watching.create(path, b"", Ephemeral).await.unwrap();
    }
    let changed = watching.watch_data("/changed").await.unwrap().2;
    let unchanged = watching.watch_exists("/unchanged").await.unwrap().1;
    let children = watching.watch_children("/").await.unwrap().2;
    let mut recursive = watching.add_watch("/tree", AddWatchMode::PersistentRecursive).await.unwrap();
    // Together, these paths exceed the server's limit for a request.
    let long = |number: usize| format!("/{number:030000}");
    let mut missing = Vec::new();
    for number in 0..50 {
        missing.push(watching.watch_exists(&long(number)).await.unwrap().1);
    }

    first.stop().await;
    let elsewhere = server(&dir, 0).await;
    let writer = client(&elsewhere).await;
    writer.set_data("/changed", b"1", None).await.unwrap();
    writer.create(&long(49), b"", Persistent).await.unwrap();
    writer.close().await;
    elsewhere.stop().await;
    let _restarted = server(&dir, port).await;

    expect(changed.changed(), EventKind::DataChanged, "/changed").await;
    expect(children.changed(), EventKind::ChildrenChanged, "/").await;
    expect(missing.pop().unwrap().changed(), EventKind::Created, &long(49)).await;
    watching.delete("/unchanged", None).await.unwrap();
    expect(unchanged.changed(), EventKind::Deleted, "/unchanged").await;
    watching.create_all("/tree/leaf").await.unwrap();
    expect(recursive.recv(), EventKind::Created, "/tree").await;
    expect(recursive.recv(), EventKind::Created, "/tree/leaf").await;
}

#[tokio::test]
async fn closed_session_loses_its_ephemeral_znodes_and_cannot_be_resumed() {
    let dir = tempfile::tempdir().unwrap();
    let server = server(&dir, 0).await;
    let owner = client(&server).await;
    owner.create("/x", b"", Ephemeral).await.unwrap();
    let watcher = owner.watch_exists("/missing").await.unwrap().1;
    let session = owner.session().clone();
    owner.close().await;
    assert_eq!(watcher.changed().await, None);
    assert_eq!(client(&server).await.exists("/x").await, Ok(None));
    assert_eq!(Client::open(servers(&server), Some(&session)).await.err(), Some(Error::SessionExpired));
}

/// A client whose server grants a session with this timeout, and then neither responds nor accepts
/// connections.
async fn with_frozen_server(timeout_ms: i32) -> (Client, TcpStream) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let servers =
        Servers::new(&listener.local_addr().unwrap().to_string(), LONG_TIMEOUT, Security::default());
    let grant = async {
        let (mut stream, _) = listener.accept().await.unwrap();
        stream.write_all(Writer::new().int(20).int(0).int(timeout_ms).long(7).int(0).bytes()).await.unwrap();
        stream
    };
    let (client, stream) = tokio::join!(Client::open(servers, None), grant);
    (client.unwrap(), stream)
}

#[tokio::test]
async fn frozen_server_causes_connection_loss_and_then_session_expiry() {
    let (client, _stream) = with_frozen_server(1_000).await;
    assert_eq!(client.sync().await, Err(Error::ConnectionLoss));
    assert_eq!(client.sync().await, Err(Error::SessionExpired));
    assert!(client.has_ended());
}

#[tokio::test]
async fn an_invalid_response_fails_the_request() {
    let header = |length, xid, code| Writer::new().int(length).int(xid).long(0).int(code).clone();
    for (response, error) in [
        (header(-5, 1, 0), Error::ConnectionLoss),
        (header(16, 99, 0), Error::ConnectionLoss),
        (header(16, 1, 0), Error::Malformed),
        (header(16, 1, -124), Error::LoginRequired),
    ] {
        let (client, mut stream) = with_frozen_server(i32::MAX).await;
        let respond = async {
            // The handshake has 49 bytes, and the request follows.
            tokio::io::AsyncReadExt::read_exact(&mut stream, &mut [0; 50]).await.unwrap();
            stream.write_all(response.bytes()).await.unwrap();
        };
        assert_eq!(tokio::join!(timeout(LONG_TIMEOUT, client.get_data("/x")), respond).0, Ok(Err(error)));
    }
}
