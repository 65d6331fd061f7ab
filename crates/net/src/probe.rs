//! Probes whether a process is alive, by checking whether it responds at its address.
//!
//! If a process has exited, the OS refuses connections to its port. If the process hangs, the OS still
//! accepts connections, but no response comes. So the probe sends ApiVersions, which every Kafka listener
//! serves before authentication. A TLS listener gets a ClientHello instead.
//!
//! A response proves that a process is alive. A refusal or silence does not prove the opposite, so a failover
//! uses the [lifeline](crate::lifeline) instead.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::{BufMut, BytesMut};
use protocol::request::RequestHeader;
use protocol::versions::ApiKey;
use rustls::pki_types::ServerName;
use rustls::{ClientConfig, ClientConnection, RootCertStore};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

use crate::dev::links::{self, Link};
use crate::dns;
use crate::transport::tcp;

/// The retry backoffs for a connection that is accepted but closed without a response. A dying node may close
/// its listener slightly later than its connections.
const RETRY_BACKOFFS_MS: [u64; 3] = [1, 10, 50];

/// The result of a probe.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reach {
    /// The process responded.
    Responding,
    /// The host refuses connections at this port, so no process listens there.
    Refused,
    /// No response came in time. The process hangs, or the network does not reach it.
    Silent,
    /// The probe was inconclusive, for example because the host name is unknown or connections are closed
    /// immediately.
    Unknown,
}

/// Checks the process that listens at `host:port`. Takes at most `timeout`.
pub async fn look_at(host: &str, port: u16, timeout: Duration) -> Reach {
    let mut question = BytesMut::new();
    RequestHeader::put(ApiKey::API_VERSIONS, 0, 0, None, &mut question);
    let mut frame = BytesMut::new();
    frame.put_u32(question.len() as u32);
    frame.unsplit(question);
    probe(host, port, &frame, timeout).await
}

/// Like [`look_at`], for a TLS listener. The handshake is not completed, so this needs no keystore or
/// truststore.
pub async fn look_at_tls(host: &str, port: u16, timeout: Duration) -> Reach {
    match client_hello(host) {
        Some(hello) => probe(host, port, &hello, timeout).await,
        None => look_at(host, port, timeout).await,
    }
}

/// Builds a ClientHello. Returns `None` if `host` is not a valid TLS server name.
fn client_hello(host: &str) -> Option<Vec<u8>> {
    let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
    let config = ClientConfig::builder_with_provider(provider).with_safe_default_protocol_versions().ok()?;
    let config = config.with_root_certificates(RootCertStore::empty()).with_no_client_auth();
    let name = ServerName::try_from(host.to_owned()).ok()?;
    let mut hello = Vec::new();
    ClientConnection::new(Arc::new(config), name).ok()?.write_tls(&mut hello).ok()?;
    Some(hello)
}

async fn probe(host: &str, port: u16, question: &[u8], timeout: Duration) -> Reach {
    let looked = async {
        let Ok(Ok(addresses)) = tokio::time::timeout(timeout / 2, dns::resolve(host, port)).await else {
            return Reach::Unknown;
        };

        let mut backoffs = RETRY_BACKOFFS_MS.into_iter();
        loop {
            if links::may_connect(port).await.is_err() {
                return Reach::Refused;
            }
            match connect(&addresses).await {
                Ok(mut stream) => {
                    let _link = Link::of(&stream);
                    if gets_response(&mut stream, question).await {
                        return Reach::Responding;
                    }
                }
                Err(reach) => return reach,
            }

            let Some(backoff_ms) = backoffs.next() else { return Reach::Unknown };
            tokio::time::sleep(Duration::from_millis(backoff_ms)).await;
        }
    };

    tokio::time::timeout(timeout, looked).await.unwrap_or(Reach::Silent)
}

async fn connect(addresses: &[SocketAddr]) -> Result<TcpStream, Reach> {
    let mut reach = Err(Reach::Unknown);
    for (at, address) in addresses.iter().enumerate() {
        match tcp::connect_to(*address).await {
            Ok(stream) => return Ok(stream),
            Err(error) if error.kind() == io::ErrorKind::ConnectionRefused => {
                if at == 0 {
                    reach = Err(Reach::Refused);
                }
            }
            Err(_) => reach = Err(Reach::Unknown),
        }
    }
    reach
}

/// Sends a request, and returns whether any byte comes back before the connection is closed. Has no timeout.
async fn gets_response(stream: &mut TcpStream, question: &[u8]) -> bool {
    stream.write_all(question).await.is_ok() && stream.read(&mut [0; 4]).await.is_ok_and(|read| read > 0)
}

#[cfg(test)]
mod tests {
    use tokio::net::TcpListener;

    use super::*;

    const PROBE_TIMEOUT: Duration = Duration::from_secs(30);
    const MAX_ATTEMPTS: usize = RETRY_BACKOFFS_MS.len() + 1;

    #[tokio::test]
    async fn probe_distinguishes_responding_hung_and_stopped_peers() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let port = listener.local_addr().unwrap().port();
        let hung = look_at("127.0.0.1", port, Duration::from_millis(50)).await;
        assert_eq!(hung, Reach::Silent, "the system accepts the connection, and the process does not answer");
        let answering = async {
            // The first connection comes from the previous check.
            let _hung = listener.accept().await.unwrap();
            let (mut stream, _) = listener.accept().await.unwrap();
            let mut question = [0; 14];
            stream.read_exact(&mut question).await.unwrap();
            assert_eq!(question[..6], [0, 0, 0, 10, 0, 18]);
            stream.write_all(b"anything").await.unwrap();
            stream
        };
        let (reach, _stream) = tokio::join!(look_at("127.0.0.1", port, PROBE_TIMEOUT), answering);
        assert_eq!(reach, Reach::Responding);
        drop(listener);
        assert_eq!(look_at("127.0.0.1", port, PROBE_TIMEOUT).await, Reach::Refused);
    }

    #[tokio::test]
    async fn probe_reports_unknown_for_a_peer_that_closes_every_connection() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let port = listener.local_addr().unwrap().port();
        let closing = tokio::spawn(async move {
            let mut accepted = 0;
            while accepted < MAX_ATTEMPTS && listener.accept().await.is_ok() {
                accepted += 1;
            }
            (accepted, listener)
        });
        let began = tokio::time::Instant::now();
        assert_eq!(look_at("127.0.0.1", port, PROBE_TIMEOUT).await, Reach::Unknown);
        assert!(began.elapsed() >= Duration::from_millis(50), "the listener must get time to close");
        assert_eq!(closing.await.unwrap().0, MAX_ATTEMPTS);
    }

    #[tokio::test]
    async fn probe_reports_unknown_for_an_unresolvable_host() {
        assert_eq!(look_at("no such host", 1, PROBE_TIMEOUT).await, Reach::Unknown);
    }
}
