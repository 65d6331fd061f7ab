//! The servers of `zookeeper.connect`, and the search for one that responds.
//!
//! As in Apache Kafka, the search tries every address of every name, looks the names up again each time, and never pauses for
//! much more than a second.

use std::io;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicI64, AtomicUsize, Ordering};
use std::time::Duration;

use net::client::Backoff;
use net::links::Link;
use net::{LogPause, steady_ms};
use tokio::io::AsyncWriteExt;
use tokio::net::{TcpStream, lookup_host};
use tokio::time::{Instant, sleep, timeout};

use super::handshake::{ConnectRequest, ConnectResponse};

const DEFAULT_PORT: u16 = 2181;
/// The pauses between two rounds over all servers.
const PAUSE_MIN: Duration = Duration::from_millis(50);
const PAUSE_MAX: Duration = Duration::from_secs(1);
/// How long a connection may take. The system repeats a lost attempt with growing pauses, so a new one is faster.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);

/// The servers, as all sessions of this node know them.
#[derive(Debug)]
pub(super) struct Servers {
    all: Vec<Server>,
    /// Counts the attempts. It moves on before each, so one that is given up does not hide the other servers.
    turn: AtomicUsize,
    session_timeout: Duration,
    /// The newest transaction that this node is known to have seen. A server that lacks it refuses the connection.
    last_zxid: AtomicI64,
}

#[derive(Debug)]
struct Server {
    /// `host:port`.
    name: String,
    /// Counts the attempts since the last success, for the same reason as [`Servers::turn`].
    turn: AtomicUsize,
    warned: LogPause,
}

impl Servers {
    /// `list` is `host:port,host:port`. Ports may be missing.
    pub(super) fn new(list: &str, session_timeout: Duration) -> Self {
        let server = |name: &str| {
            let has_port = name.rsplit_once(':').is_some_and(|(_, port)| !port.ends_with(']'));
            let name = if has_port { name.to_owned() } else { format!("{name}:{DEFAULT_PORT}") };
            Server { name, turn: AtomicUsize::new(0), warned: LogPause::default() }
        };
        // The brokers of a cluster begin with different servers.
        let turn = AtomicUsize::new(steady_ms().rem_euclid(1 << 16) as usize);
        Self {
            all: list.split(',').map(server).collect(),
            turn,
            session_timeout,
            last_zxid: AtomicI64::new(0),
        }
    }

    /// No session of this node goes back behind this transaction from now on.
    pub(super) fn has_seen(&self, zxid: i64) {
        self.last_zxid.fetch_max(zxid, Ordering::Relaxed);
    }

    /// Sends the request to one server after the other, until one responds.
    pub(super) async fn search(&self, request: ConnectRequest) -> (TcpStream, ConnectResponse) {
        let request = request.having_seen(self.last_zxid.load(Ordering::Relaxed));
        let mut backoff = Backoff::new(PAUSE_MIN, PAUSE_MAX.min(self.session_timeout / 8).max(PAUSE_MIN));
        loop {
            let first = self.turn.load(Ordering::Relaxed);
            for turn in first..first + self.all.len() {
                self.turn.store(turn + 1, Ordering::Relaxed);
                let server = &self.all[turn % self.all.len()];
                let addresses = server.addresses(self.patience(1)).await;
                if let Some(found) = server.ask(&addresses, &request, self.patience(addresses.len())).await {
                    return found;
                }
            }
            sleep(backoff.pause(u32::MAX / 2)).await;
        }
    }

    /// The timeout for one address of a name. Silent servers leave a part of the session for the others.
    fn patience(&self, addresses: usize) -> Duration {
        self.session_timeout / u32::try_from(self.all.len() * addresses).unwrap_or(u32::MAX).clamp(3, 9)
    }
}

impl Server {
    /// The addresses of the name, IPv4 first.
    async fn addresses(&self, patience: Duration) -> Vec<SocketAddr> {
        let found = within(patience, lookup_host(&self.name)).await;
        let found = found.inspect_err(|error| self.warn("an unknown address", error));
        let mut addresses: Vec<SocketAddr> = found.into_iter().flatten().collect();
        addresses.sort_by_key(SocketAddr::is_ipv6);
        addresses
    }

    async fn ask(
        &self,
        addresses: &[SocketAddr],
        request: &ConnectRequest,
        patience: Duration,
    ) -> Option<(TcpStream, ConnectResponse)> {
        let first = self.turn.load(Ordering::Relaxed);
        for turn in first..first + addresses.len() {
            self.turn.store(turn + 1, Ordering::Relaxed);
            let address = addresses[turn % addresses.len()];
            match within(patience, exchange(address, request)).await {
                Ok(found) => {
                    self.turn.store(0, Ordering::Relaxed);
                    return Some(found);
                }
                Err(error) => self.warn(&address.to_string(), &error),
            }
        }
        None
    }

    fn warn(&self, address: &str, error: &io::Error) {
        if self.warned.is_over(Instant::now()) {
            let at = if address == self.name { String::new() } else { format!(" at {address}") };
            tracing::warn!("The ZooKeeper server {} cannot be reached{at}: {error}", self.name);
        }
    }
}

async fn exchange(address: SocketAddr, request: &ConnectRequest) -> io::Result<(TcpStream, ConnectResponse)> {
    let mut stream = within(CONNECT_TIMEOUT, TcpStream::connect(address)).await?;
    stream.set_nodelay(true)?;
    // The server that is built into `dev` asks at the first request which node has connected.
    let _link = Link::of(&stream);
    stream.write_all(request.bytes()).await?;
    match ConnectResponse::read(&mut stream).await {
        Ok(response) => Ok((stream, response)),
        Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => Err(io::Error::other(format!(
            "it closed the connection. A server does that if it has no quorum, has too many clients, or has \
             lost its data and is behind zxid 0x{:x}, which this node has seen",
            request.last_zxid()
        ))),
        Err(error) => Err(error),
    }
}

async fn within<T>(patience: Duration, work: impl Future<Output = io::Result<T>>) -> io::Result<T> {
    let late = |_| io::Error::new(io::ErrorKind::TimedOut, format!("no response within {patience:?}"));
    timeout(patience, work).await.map_err(late)?
}

#[cfg(test)]
mod tests {
    use tokio::net::TcpListener;

    use super::*;

    #[test]
    fn a_name_without_a_port_gets_that_of_zookeeper() {
        let servers = Servers::new("a,b:1,[::1],[::1]:2", Duration::from_secs(18));
        let names: Vec<&str> = servers.all.iter().map(|server| server.name.as_str()).collect();
        assert_eq!(names, ["a:2181", "b:1", "[::1]:2181", "[::1]:2"]);
    }

    #[tokio::test]
    async fn every_address_of_a_name_is_tried() {
        let bind = async || TcpListener::bind("127.0.0.1:0").await.unwrap();
        let listeners = [bind().await, bind().await, bind().await, bind().await];
        let addresses = listeners.each_ref().map(|listener| listener.local_addr().unwrap());
        let [refusing, _silent, closing, working] = listeners;
        drop(refusing);
        let frame = [&[0, 0, 0, 44][..], &[7; 44]].concat();
        let request = ConnectRequest::read(&mut &frame[..]).await.unwrap();
        let serving = async {
            drop(closing.accept().await);
            let (mut stream, _) = working.accept().await.unwrap();
            stream.write_all(&frame).await.unwrap();
            stream
        };
        let servers = Servers::new("zookeeper", Duration::from_secs(18));
        let asking = servers.all[0].ask(&addresses, &request, Duration::from_secs(1));
        let (found, _stream) = tokio::join!(asking, serving);
        assert_eq!(found.unwrap().0.peer_addr().unwrap(), addresses[3]);
    }
}
