//! A listening port, and the loop that accepts its connections.

use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::select_all;
use protocol::Principal;
use tokio::net::{TcpListener, TcpSocket, TcpStream};
use tokio::sync::Semaphore;

use crate::connection::{self, Bounds, ListenerContext};
use crate::dev::backlog::{Backlog, Recalled};
use crate::dev::links;
use crate::dns::{Bind, LOOPBACK, bind_first, bind_loopback, resolve_to_bind, unmapped};
use crate::http::site::HttpHandler;
use crate::login::Protection;
use crate::platform;
use crate::quotas::{Admission, Rejection};
use crate::service::{ConnectionInfo, ConnectionSetup};
use crate::tasks::{Tasks, contained};
use crate::transport::tcp::Handshake;

/// The length of the kernel's accept queue. With the usual 128, clients waited a second when many connected
/// at once. The OS may apply a lower limit: macOS allows 128 unless `kern.ipc.somaxconn` is raised.
const BACKLOG: u32 = 4096;
/// The backoff after a failed accept, caused for example by "too many open files".
const ACCEPT_BACKOFF: Duration = Duration::from_millis(100);

/// The maximum number of throttled connections whose close is delayed. Any more are closed at once, since
/// each holds a file descriptor.
const MAX_DELAYED_CLOSES: usize = 100;

/// Why a listener could not be bound.
#[derive(Debug, thiserror::Error)]
#[error("Socket server failed to bind to {host}:{port}: {source}.")]
pub struct BindError {
    /// The configured host.
    pub host: String,
    /// The configured port.
    pub port: u16,
    /// The error of the operating system.
    pub source: io::Error,
}

/// A bound socket. It accepts nothing until [`Listener::serve`] is called.
pub struct Listener {
    source: Source,
    /// The address of each socket. There are two for [`LOOPBACK`], and otherwise one.
    addresses: Vec<SocketAddr>,
    /// The first address, as the user would write it.
    address: SocketAddr,
    protection: Protection,
    http_handler: Option<Arc<dyn HttpHandler>>,
}

/// Where the connections of a listener come from.
enum Source {
    /// Connections are refused until [`Listener::open`] is called.
    Reserved(Reserved),
    Sockets(Sockets),
    Backlog(Arc<Backlog>),
}

/// Listening sockets.
struct Sockets(Vec<TcpListener>);

impl Drop for Sockets {
    /// A child process that is being started has copies of them, which would go on accepting connections.
    fn drop(&mut self) {
        for socket in &self.0 {
            let _ = socket2::SockRef::from(socket).shutdown(std::net::Shutdown::Read);
        }
    }
}

impl Listener {
    fn of(source: Source, addresses: Vec<SocketAddr>) -> Self {
        let address = addresses[0];
        Self { source, addresses, address, protection: Protection::default(), http_handler: None }
    }

    /// Keeps reporting 0.0.0.0 for that host, although its socket is bound to the IPv6 wildcard.
    fn configured_as(mut self, host: &str) -> Self {
        if host.parse() == Ok(Ipv4Addr::UNSPECIFIED) {
            self.address.set_ip(Ipv4Addr::UNSPECIFIED.into());
        }
        self
    }

    /// Binds `host:port`. An empty host or 0.0.0.0 means all addresses, `localhost` means both loopback
    /// addresses, and port 0 means a free port.
    pub async fn bind(host: &str, port: u16) -> Result<Self, BindError> {
        let (addresses, sockets) = bind_with(host, port, |address| {
            let socket = bound(address)?.listen(BACKLOG)?;
            Ok((socket.local_addr()?, socket))
        })
        .await?;
        Ok(Self::of(Source::Sockets(Sockets(sockets)), addresses).configured_as(host))
    }

    /// Listens again at the [`Listener::addresses`] of an earlier listener.
    pub fn at(addresses: &[SocketAddr]) -> io::Result<Self> {
        let sockets = addresses.iter().map(|address| bound(*address)?.listen(BACKLOG));
        Ok(Self::of(Source::Sockets(Sockets(sockets.collect::<Result<_, _>>()?)), addresses.to_vec()))
    }

    /// Like [`Listener::bind`], but the port refuses connections until [`Listener::open`] is called. Health
    /// checks take an open port for a ready server.
    pub async fn reserve(host: &str, port: u16) -> Result<Self, BindError> {
        let (addresses, sockets) = bind_with(host, port, |address| {
            // With SO_REUSEADDR, a second node could bind the port too, and would fail only after it has
            // registered. Linux remembers the option from the time of the bind, so use it only if
            // connections of an earlier process still linger at the port.
            let socket = unbound(address)?;
            let socket = socket.bind(address).map(|()| socket).or_else(|_| bound(address))?;
            socket.set_reuseaddr(false)?;
            Ok((socket.local_addr()?, socket))
        })
        .await?;
        Ok(Self::of(Source::Reserved(Reserved::of(sockets)), addresses).configured_as(host))
    }

    /// Starts to listen, if the port is only reserved. Fails if another process has opened it first.
    pub fn open(&mut self) -> Result<(), BindError> {
        let Source::Reserved(reserved) = &mut self.source else { return Ok(()) };
        let mut reserved = std::mem::take(&mut reserved.sockets).into_iter();

        let sockets = self.addresses.iter().map(|&address| {
            let socket = match reserved.next() {
                Some(socket) => platform::reuse_port(&socket, address).map(|()| socket),
                None => bound(address),
            };
            let failed =
                |source| BindError { host: self.address.ip().to_string(), port: address.port(), source };
            socket.and_then(|socket| socket.listen(BACKLOG)).map_err(failed)
        });
        self.source = Source::Sockets(Sockets(sockets.collect::<Result<_, _>>()?));
        Ok(())
    }

    /// Creates a listener that takes its connections from `backlog`. Whoever owns the socket at `address`
    /// must accept connections and put them into the backlog.
    pub fn of_backlog(address: SocketAddr, backlog: Arc<Backlog>) -> Self {
        Self::of(Source::Backlog(backlog), vec![address])
    }

    /// Sets the TLS and SASL configuration.
    #[must_use]
    pub fn protected(self, protection: Protection) -> Self {
        Self { protection, ..self }
    }

    /// Sets the handler for HTTP clients, such as browsers.
    #[must_use]
    pub fn with_http_handler(self, http_handler: Option<Arc<dyn HttpHandler>>) -> Self {
        Self { http_handler, ..self }
    }

    /// Returns the backlog that supplies this listener's connections, or `None` if the listener has its own
    /// socket.
    pub fn backlog(&self) -> Option<Arc<Backlog>> {
        match &self.source {
            Source::Reserved(_) | Source::Sockets(_) => None,
            Source::Backlog(backlog) => Some(backlog.clone()),
        }
    }

    /// Returns the address of the first socket.
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// Returns the addresses of all sockets.
    pub fn addresses(&self) -> &[SocketAddr] {
        &self.addresses
    }

    /// Waits for the next connection. A failed attempt is logged, and tried again after a pause. An IPv4 peer
    /// has its IPv4 address, also on a socket for both families.
    pub async fn accept(&self, name: &str) -> (TcpStream, SocketAddr) {
        let (socket, peer) = match &self.source {
            Source::Reserved(_) => std::future::pending().await,
            Source::Sockets(Sockets(sockets)) => {
                let first = || select_all(sockets.iter().map(|socket| Box::pin(socket.accept())));
                retrying(name, || async { first().await.0 }).await
            }
            Source::Backlog(backlog) => retrying(name, || backlog.accept()).await,
        };
        (socket, unmapped(peer))
    }

    /// Takes the next connection from `resumed`, or accepts a new one if none is left. Also returns any bytes
    /// already read from the connection.
    async fn next(&self, name: &str, resumed: &mut Vec<Recalled>) -> ((TcpStream, Vec<u8>), SocketAddr) {
        while let Some(Recalled { peer, socket, unread }) = resumed.pop() {
            if let Ok(socket) = TcpStream::from_std(socket) {
                return ((socket, unread), peer);
            }
        }
        let (socket, peer) = self.accept(name).await;
        ((socket, Vec::new()), peer)
    }

    /// Accepts connections until `tasks` is cancelled. Each connection has its own task, which
    /// passes requests to `service`.
    pub async fn serve<S: ConnectionSetup>(
        self,
        name: Arc<str>,
        service: Arc<S>,
        bounds: Arc<Bounds>,
        tasks: Tasks,
    ) {
        let cancelled = tasks.cancelled();
        let (protection, http_handler, cancel) =
            (self.protection.clone(), self.http_handler.clone(), cancelled.clone());
        let mut resumed = self.backlog().map(|backlog| backlog.served_by(&tasks)).unwrap_or_default();
        // TLS and SASL state cannot be handed to a restarted node, so only plaintext connections are
        // recalled.
        let backlog = self.backlog().filter(|_| protection.tls.is_none() && protection.sasl.is_none());
        let context = Arc::new(ListenerContext {
            service,
            bounds: bounds.clone(),
            protection,
            http_handler,
            cancel,
            backlog,
        });
        let nobody = Arc::new(Principal::anonymous());
        let delayed = Arc::new(Semaphore::new(MAX_DELAYED_CLOSES));

        loop {
            let (stream, peer) = tokio::select! {
                biased;
                () = cancelled.cancelled() => return,
                accepted = self.next(&name, &mut resumed) => accepted,
            };

            let admitted = tokio::select! {
                biased;
                admitted = bounds.quotas.admit(&name, peer.ip()) => admitted,
                () = cancelled.cancelled() => return,
            };
            let admission = match admitted {
                Ok(admission) => admission,
                Err(Rejection::TooFast(pause)) => {
                    // Delay the close, or the client would reconnect immediately.
                    if let Ok(permit) = delayed.clone().try_acquire_owned() {
                        tasks.spawn(async move {
                            tokio::time::sleep(pause).await;
                            drop((stream, permit));
                        });
                    }
                    continue;
                }
                Err(e) => {
                    tracing::info!("Rejected connection from {}, {e}.", peer.ip());
                    continue;
                }
            };

            let started = links::local_address(&stream.0).map(unmapped).and_then(|local| {
                let handshake = Handshake::of(&stream.0);
                let info = ConnectionInfo {
                    listener: name.clone(),
                    peer,
                    local,
                    handshake,
                    principal: nobody.clone(),
                };
                start(stream, info, admission, &context, &tasks)
            });
            if let Err(e) = started {
                tracing::debug!(%peer, "connection lost before its first request: {e}");
            }
        }
    }
}

async fn retrying<T, F: Future<Output = io::Result<T>>>(name: &str, accept: impl Fn() -> F) -> T {
    loop {
        match accept().await {
            Ok(accepted) => return accepted,
            Err(e) => {
                tracing::warn!(listener = %name, "accept failed: {e}");
                tokio::time::sleep(ACCEPT_BACKOFF).await;
            }
        }
    }
}

/// Binds the sockets for a host, and returns their addresses with them.
async fn bind_with<T>(host: &str, port: u16, bind: Bind<T>) -> Result<(Vec<SocketAddr>, Vec<T>), BindError> {
    let sockets = match host {
        LOOPBACK => bind_loopback(port, bind),
        host => resolve_to_bind(host, port).await.and_then(|found| Ok(vec![bind_first(&found, bind)?])),
    };
    let sockets = sockets.map_err(|source| BindError { host: host.to_owned(), port, source })?;
    Ok(sockets.into_iter().unzip())
}

/// Listens at one address. The socket is not registered with a tokio runtime.
pub fn listen(address: SocketAddr) -> io::Result<std::net::TcpListener> {
    bound(address)?.listen(BACKLOG)?.into_std()
}

fn bound(address: SocketAddr) -> io::Result<TcpSocket> {
    let socket = unbound(address)?;
    platform::reuse_port(&socket, address)?;
    socket.bind(address)?;
    Ok(socket)
}

fn unbound(address: SocketAddr) -> io::Result<TcpSocket> {
    let socket = match address {
        SocketAddr::V4(_) => TcpSocket::new_v4()?,
        SocketAddr::V6(_) => TcpSocket::new_v6()?,
    };
    if let SocketAddr::V6(v6) = address
        && v6.ip().is_unspecified()
    {
        // A wildcard socket serves IPv4 too, as in a JVM.
        socket2::SockRef::from(&socket).set_only_v6(false)?;
    }

    // Accepted sockets inherit this option.
    socket.set_keepalive(true)?;
    Ok(socket)
}

/// Reserves a port: connections are refused, and the OS does not assign it as an ephemeral port.
/// [`Listener::at`] can still bind it.
pub struct Reserved {
    sockets: Vec<TcpSocket>,
}

impl Reserved {
    /// On Linux, binds the addresses without listening, so that they stay reserved and connections are
    /// refused. Elsewhere, this does nothing.
    pub fn at(addresses: &[SocketAddr]) -> Self {
        Self::of(addresses.iter().filter_map(|address| bound(*address).ok()).collect())
    }

    /// Other systems ignore a connection to a socket that is only bound, instead of refusing it.
    fn of(sockets: Vec<TcpSocket>) -> Self {
        Self { sockets: if cfg!(target_os = "linux") { sockets } else { Vec::new() } }
    }
}

fn start<S: ConnectionSetup>(
    (stream, unread): (TcpStream, Vec<u8>),
    info: ConnectionInfo,
    admission: Admission,
    context: &Arc<ListenerContext<S>>,
    tasks: &Tasks,
) -> io::Result<()> {
    stream.set_nodelay(true)?;
    let activity = admission.activity();
    let task = tasks.spawn(contained(connection::run(stream, unread, info, admission, context.clone())));
    activity.served_by(task.abort_handle());
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_reserved_wildcard_port_opens_and_reports_ipv4_addresses_as_such() {
        let mut listener = Listener::reserve("0.0.0.0", 0).await.unwrap();
        listener.open().unwrap();
        assert_eq!(listener.address().ip(), Ipv4Addr::UNSPECIFIED);

        let client = TcpStream::connect(("127.0.0.1", listener.address().port())).await.unwrap();
        assert_eq!(listener.accept("test").await.1, client.local_addr().unwrap());
    }
}
