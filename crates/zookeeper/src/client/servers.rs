//! The servers of a connect string, and the search for one that accepts this client.
//!
//! As in Apache Kafka, the search tries every address of every name, looks the names up again each time, and
//! never pauses for much more than a second.

use std::io;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicI64, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use net::client::Backoff;
use net::{LogPause, monotonic_ms};
use tokio::time::{Instant, sleep, timeout};

use super::error::Error;
use super::handshake::{Connection, Login, Session, within};
use super::progress::Progress;
use super::security::Security;
use crate::acl::Acl;
use crate::path;
use crate::request::Connect;

/// The name by which existing log filters select the warning about an unreachable server.
const LOG_TARGET: &str = "minikafka_controller::store::zookeeper::session::servers";
const DEFAULT_PORT: &str = "2181";
/// The pauses between two rounds over all servers.
pub(super) const RECONNECT_BACKOFF_MIN: Duration = Duration::from_millis(50);
const RECONNECT_BACKOFF_MAX: Duration = Duration::from_secs(1);

/// The servers of an ensemble. Several clients can share them.
#[derive(Debug)]
pub struct Servers {
    all: Vec<Server>,
    chroot: String,
    /// Counts the attempts. It moves on before each, so one that is given up does not hide the other servers.
    attempt: AtomicUsize,
    pub(super) session_timeout: Duration,
    /// Limits [`Servers::attempt_timeout`].
    max_attempt_timeout: Duration,
    /// The newest transaction that this node is known to have seen. A server that lacks it refuses the
    /// connection.
    last_zxid: AtomicI64,
    progress: Mutex<Option<Progress>>,
    security: Security,
    warned: LogPause,
}

#[derive(Debug)]
struct Server {
    /// `host:port`.
    name: String,
    /// Counts the attempts since the last success, for the same reason as [`Servers::attempt`].
    attempt: AtomicUsize,
    /// The result of the last lookup, which stands in once for a lookup that is slow.
    last_addresses: Mutex<Vec<SocketAddr>>,
    warned: LogPause,
}

impl Servers {
    /// `connect` is `HOST[:PORT],…[/CHROOT]`.
    pub fn new(connect: &str, session_timeout: Duration, security: Security) -> Arc<Self> {
        Self::with_attempt_timeout(connect, session_timeout, security, Duration::MAX)
    }

    /// Like [`Servers::new`], but gives up on a silent server after at most `max_attempt_timeout`.
    pub(super) fn with_attempt_timeout(
        connect: &str,
        session_timeout: Duration,
        security: Security,
        max_attempt_timeout: Duration,
    ) -> Arc<Self> {
        let connect = connect.trim().replace("tcp://", "");
        let (list, chroot) = connect.split_at(connect.find('/').unwrap_or(connect.len()));
        // The brokers of a cluster begin with different servers.
        let attempt = AtomicUsize::new(monotonic_ms().rem_euclid(1 << 16) as usize);
        Arc::new(Self {
            all: list.split(',').map(str::trim).filter(|name| !name.is_empty()).map(Server::new).collect(),
            chroot: chroot.trim_end_matches('/').to_owned(),
            attempt,
            session_timeout,
            max_attempt_timeout,
            last_zxid: AtomicI64::new(0),
            progress: Mutex::default(),
            security,
            warned: LogPause::default(),
        })
    }

    /// The prefix of all paths, which may be empty.
    pub fn chroot(&self) -> &str {
        &self.chroot
    }

    /// The ACL of a new znode. `path` includes the chroot, or is one of the chroot's ancestors.
    pub(super) fn acl(&self, path: &str) -> Vec<Acl> {
        let below_chroot = path.strip_prefix(&self.chroot).filter(|rest| rest.starts_with('/'));
        self.security.acl(below_chroot.unwrap_or(path))
    }

    /// From now on, only a server that has this transaction can be used.
    pub(super) fn require_zxid(&self, zxid: i64) {
        self.last_zxid.fetch_max(zxid, Ordering::Relaxed);
    }

    pub(super) fn require_progress(&self, progress: Progress) {
        match &mut *self.progress.lock().unwrap_or_else(PoisonError::into_inner) {
            Some(known) => known.merge(progress),
            unknown => *unknown = Some(progress),
        }
    }

    /// Whether the server of a new connection has all that [`Servers::require_progress`] asks for.
    async fn has_progress(&self, server: &Server, connection: &mut Connection) -> bool {
        let progress = self.progress.lock().unwrap_or_else(PoisonError::into_inner).clone();
        let Some(progress) = progress else { return true };

        let has_data = within(self.attempt_timeout(1), progress.has_seen_data(connection)).await;
        match &has_data {
            Ok(false) if self.warned.is_over(Instant::now()) => tracing::error!(
                "ZooKeeper at {} has older data: it lacks changes to {} that this node has seen. The metadata cannot \
                 change until that data is back, or until this node restarts and accepts the older data",
                server.name,
                progress.path
            ),
            Ok(_) => {}
            Err(error) => server.warn(&server.name, error),
        }
        has_data.unwrap_or(false)
    }

    /// Resumes `session`, or opens a new one. Keeps trying until a server accepts or rejects this client.
    pub(super) async fn connect(
        &self,
        session: Option<&Session>,
        last_zxid: i64,
    ) -> Result<Connection, Error> {
        let longest = (self.session_timeout / 8).clamp(RECONNECT_BACKOFF_MIN, RECONNECT_BACKOFF_MAX);
        let mut backoff = Backoff::new(RECONNECT_BACKOFF_MIN, longest);
        loop {
            match self.try_each(session, last_zxid).await {
                Err(Error::NoHosts) => sleep(backoff.pause(u32::MAX / 2)).await,
                result => return result,
            }
        }
    }

    /// One round of [`Servers::connect`].
    pub(super) async fn try_each(
        &self,
        session: Option<&Session>,
        last_zxid: i64,
    ) -> Result<Connection, Error> {
        if !self.all.iter().any(Server::is_valid) {
            return Err(Error::BadArguments("invalid address"));
        }
        if !self.chroot.is_empty() && !path::is_valid(&self.chroot) {
            return Err(Error::BadArguments("the chroot is not a valid path"));
        }

        let request = self.request(session, last_zxid);
        let first = self.attempt.load(Ordering::Relaxed);
        let mut failure = Error::NoHosts;
        for attempt in first..first + self.all.len() {
            self.attempt.store(attempt + 1, Ordering::Relaxed);
            let server = &self.all[attempt % self.all.len()];
            let addresses = server.addresses(self.attempt_timeout(1)).await;
            match self.try_addresses(server, &addresses, &request).await {
                Ok(expired) if expired.session.timeout.is_zero() => return Err(Error::SessionExpired),
                Ok(mut connection) => {
                    if self.has_progress(server, &mut connection).await {
                        return Ok(connection);
                    }
                }
                Err(Error::NoHosts) => {}
                Err(rejection) => failure = rejection,
            }
        }
        Err(failure)
    }

    async fn try_addresses(
        &self,
        server: &Server,
        addresses: &[SocketAddr],
        request: &Connect,
    ) -> Result<Connection, Error> {
        let first = server.attempt.load(Ordering::Relaxed);
        let mut failure = Error::NoHosts;

        for attempt in first..first + addresses.len() {
            server.attempt.store(attempt + 1, Ordering::Relaxed);
            let address = addresses[attempt % addresses.len()];
            // Boxed, because TLS makes this future large.
            let opening = Box::pin(self.open(server, address, request));

            match within(self.attempt_timeout(addresses.len()), opening).await {
                Ok(Ok(connection)) => {
                    server.attempt.store(0, Ordering::Relaxed);
                    return Ok(connection);
                }
                Ok(Err(rejection)) => failure = rejection,
                Err(error) if error.kind() == io::ErrorKind::InvalidData => {
                    failure =
                        Error::Rejected(format!("the TLS handshake with {} failed: {error}", server.name));
                }
                Err(error) => server.warn(&address.to_string(), &error),
            }
        }

        Err(failure)
    }

    /// Connects to one address, and logs in.
    ///
    /// Many JAAS files have a `Client` section although their server has no logins. Without
    /// `zookeeper.set.acl`, a login would protect nothing there, so this client goes on without it.
    async fn open(
        &self,
        server: &Server,
        address: SocketAddr,
        request: &Connect,
    ) -> io::Result<Result<Connection, Error>> {
        let Security { tls, credentials, .. } = &self.security;
        let mut connection = Connection::open((server.host(), address), tls.as_ref(), request).await?;
        let Some(credentials) = credentials.as_ref().filter(|_| !connection.session.timeout.is_zero()) else {
            return Ok(Ok(connection));
        };

        let login = connection.log_in(credentials).await?;
        let name = &server.name;
        let user = &credentials.user;
        let failure = match login {
            Login::Accepted => return Ok(Ok(connection)),
            Login::Ignored => format!(
                "the server {name} has ignored the SASL login of user {user}, so it admits anyone. Enable SASL in \
                 ZooKeeper. If it needs no login, remove the Client section of the JAAS configuration, or add \
                 -Dzookeeper.sasl.client=false to KAFKA_OPTS"
            ),
            Login::Rejected => format!(
                "the server {name} has rejected the SASL login of user {user}: the username or the password in \
                 the Client section of the JAAS configuration is wrong"
            ),
        };
        Ok(Err(Error::Rejected(failure)))
    }

    fn request(&self, session: Option<&Session>, last_zxid: i64) -> Connect {
        Connect {
            last_zxid: last_zxid.max(self.last_zxid.load(Ordering::Relaxed)),
            timeout: i32::try_from(self.session_timeout.as_millis()).unwrap_or(i32::MAX),
            session: session.map_or(0, |session| session.id),
            password: session.map_or(Bytes::from_static(&[0; 16]), |session| session.password.clone()),
            has_read_only: true,
        }
    }

    /// The timeout for one address of a name. Silent servers leave a part of the session for the others.
    fn attempt_timeout(&self, addresses: usize) -> Duration {
        let attempts = u32::try_from(self.all.len() * addresses).unwrap_or(u32::MAX).clamp(3, 9);
        (self.session_timeout / attempts).min(self.max_attempt_timeout)
    }
}

impl Server {
    /// As in ZooKeeper's own client, the port can be empty, and any host can be in brackets.
    fn new(address: &str) -> Self {
        let (host, port) =
            address.rsplit_once(':').filter(|(_, port)| !port.ends_with(']')).unwrap_or((address, ""));
        let host = if host.contains(':') { host } else { host.trim_matches(['[', ']']) };
        let port = if port.is_empty() { DEFAULT_PORT } else { port };
        Self {
            name: format!("{host}:{port}"),
            attempt: AtomicUsize::new(0),
            last_addresses: Mutex::default(),
            warned: LogPause::default(),
        }
    }

    fn is_valid(&self) -> bool {
        !self.host().is_empty() && self.port().is_some()
    }

    fn port(&self) -> Option<u16> {
        self.name.rsplit_once(':')?.1.parse().ok()
    }

    /// The name that the server's certificate must have.
    fn host(&self) -> &str {
        self.name.rsplit_once(':').map_or("", |(host, _)| host.trim_matches(['[', ']']))
    }

    /// The addresses of the name, in order of preference.
    ///
    /// A slow name server must not cost the session, so the last addresses are used after `limit`. Without
    /// those, only the resolver limits the lookup, or it might never finish.
    async fn addresses(&self, limit: Duration) -> Vec<SocketAddr> {
        let last_addresses = || self.last_addresses.lock().unwrap_or_else(PoisonError::into_inner);
        let last = std::mem::take(&mut *last_addresses());
        let limit = if last.is_empty() { Duration::MAX } else { limit };
        let Some(port) = self.port() else { return last };
        let Ok(found) = timeout(limit, net::resolve(self.host(), port)).await else { return last };

        let found = found.inspect_err(|error| self.warn("an unknown address", error));
        let addresses = found.unwrap_or_default();
        last_addresses().clone_from(&addresses);
        addresses
    }

    fn warn(&self, address: &str, error: &io::Error) {
        if self.warned.is_over(Instant::now()) {
            let at = if address == self.name { String::new() } else { format!(" at {address}") };
            tracing::warn!(target: LOG_TARGET, "The ZooKeeper server {} cannot be reached{at}: {error}", self.name);
        }
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::AsyncWriteExt;
    use tokio::net::TcpListener;

    use super::*;

    #[test]
    fn port_defaults_to_2181() {
        let servers = Servers::new(
            "a , b:1,,[::1],[::1]:2,c:,[d]:3,[::1]:",
            Duration::from_secs(18),
            Security::default(),
        );
        let names: Vec<&str> = servers.all.iter().map(|server| server.name.as_str()).collect();
        assert_eq!(names, ["a:2181", "b:1", "[::1]:2181", "[::1]:2", "c:2181", "d:3", "[::1]:2181"]);
    }

    #[tokio::test]
    async fn client_tries_every_address_of_a_host_name_until_one_responds() {
        let bind = async || TcpListener::bind("127.0.0.1:0").await.unwrap();
        let listeners = [bind().await, bind().await, bind().await, bind().await];
        let addresses = listeners.each_ref().map(|listener| listener.local_addr().unwrap());
        let [refusing, _silent, closing, working] = listeners;
        drop(refusing);
        let frame = [&[0, 0, 0, 20][..], &[7; 16], &[0; 4]].concat();
        let serving = async {
            drop(closing.accept().await);
            let (mut stream, _) = working.accept().await.unwrap();
            stream.write_all(&frame).await.unwrap();
            stream
        };
        let servers = Servers::new("zookeeper", Duration::from_secs(4), Security::default());
        let request = servers.request(None, 0);
        let connecting = servers.try_addresses(&servers.all[0], &addresses, &request);
        let (found, _stream) = tokio::join!(connecting, serving);
        assert_eq!(found.unwrap().session.id, 0x0707_0707_0707_0707);
    }
}
