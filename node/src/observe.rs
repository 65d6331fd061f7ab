//! Monitoring over HTTP: metrics, and whether the node is live and ready.
//!
//! ```text
//!   GET /metrics       Prometheus text 0.0.4, computed for each request
//!   GET /health/live   200 while every event loop of the node responds, else 503
//!   GET /health/ready  200 while clients can use the node, else 503; both with the reasons as JSON
//!       ?caught-up     also 503 until the replicas have rejoined their ISRs after startup
//!       ?peers         also 503 until this node and its peers have accepted each other after startup
//! ```
//!
//! The listeners run on their own thread, so they respond while other threads are stuck, and do not slow
//! those down.

mod broker_metrics;
mod certificate_metrics;
mod controller_metrics;
mod coordination_metrics;
mod health;
pub(crate) mod http;
mod peer_access;
mod process_metrics;
mod recent_metrics;
mod text;

use std::net::SocketAddr;
use std::os::unix::fs::FileTypeExt;
use std::os::unix::net::{UnixListener, UnixStream};
use std::path::{Path, PathBuf};
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, OnceLock};
use std::time::SystemTime;
use std::{fmt, io};

use broker::{ListenerStores, Probe, SourceTls};
use container::HEALTH_ADDRESS;
use controller::{ControllerHandle, ControllerSnapshot};
use metadata::config::node::NodeConfig;
use parking_lot::Mutex;
use tokio::runtime::Handle;
use tokio_util::sync::CancellationToken;

use self::peer_access::PeerAccess;
use self::recent_metrics::{Totals, Windows};
use crate::listener_security::NodeSecurity;

/// The property with the addresses for metrics and health.
pub(crate) const KEY: &str = "metrics.listener";

/// Why the metrics listener does not start.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ObserveError {
    /// The property's value is not a valid address.
    #[error("Invalid value {0} for configuration {KEY}: expected http://host:port, unix:/path or off")]
    Address(String),
    /// The address cannot be bound.
    #[error("{KEY}: failed to bind to {address}: {source}")]
    Bind {
        /// The address as configured.
        address: String,
        /// The operating system's error.
        source: io::Error,
    },
    /// The listener's thread or runtime cannot be created.
    #[error("{KEY}: {0}")]
    Thread(io::Error),
}

/// The address of a metrics listener.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum MetricsListener {
    /// `http://host:port`.
    Http { host: String, port: u16 },
    /// `unix:/path`: a socket for programs on this machine.
    Unix(PathBuf),
}

impl MetricsListener {
    /// Parses one address.
    pub(crate) fn parse(text: &str) -> Option<Self> {
        if let Some(path) = text.strip_prefix("unix:") {
            return path.starts_with('/').then(|| Self::Unix(path.into()));
        }
        let (host, port) = text.strip_prefix("http://")?.trim_end_matches('/').rsplit_once(':')?;
        let host = host.strip_prefix('[').and_then(|host| host.strip_suffix(']')).unwrap_or(host);
        let is_host = host.is_empty() || !host.contains(['/', '@', '?', ' ']);
        is_host.then_some(Self::Http { host: host.to_owned(), port: port.parse().ok()? })
    }
}

impl fmt::Display for MetricsListener {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Http { host, port } => write!(f, "{host}:{port}"),
            Self::Unix(path) => write!(f, "{}", path.display()),
        }
    }
}

/// Parses the value of `metrics.listener`.
///
/// # Errors
///
/// A part of the value is not an address.
pub(crate) fn parse_listeners(value: &str) -> Result<Vec<MetricsListener>, ObserveError> {
    let addresses =
        value.split(',').map(str::trim).filter(|address| !address.is_empty() && *address != "off");
    let parse = |address| {
        MetricsListener::parse(address)
            .ok_or_else(|| ObserveError::Address(::text::secrets::shown_value(KEY, value)))
    };
    addresses.map(parse).collect()
}

/// The parts of the node that metrics and health checks read.
pub(crate) struct Observed {
    probe: Arc<Probe>,
    /// False if the node is only a controller.
    is_broker: bool,
    /// The hosts of the quorum's voters, if this node is a controller.
    voters: Vec<String>,
    controller: OnceLock<ControllerHandle>,
    data: Handle,
    control: Handle,
    started: SystemTime,
    windows: Mutex<Windows>,
    /// Whether a check has found all replicas in sync.
    has_caught_up: AtomicBool,
    peer_access: OnceLock<PeerAccess>,
    stores: OnceLock<Vec<ListenerStores>>,
    source_tls: OnceLock<Option<SourceTls>>,
    /// Whether a check has found that no peer rejects this node.
    is_accepted: AtomicBool,
}

/// The running listeners, which stop when this is dropped.
pub(crate) struct Observer {
    observed: Arc<Observed>,
    address: Option<SocketAddr>,
    stop: CancellationToken,
}

impl Observed {
    /// Creates the state for a node whose controller has not started yet.
    pub(crate) fn new(probe: Arc<Probe>, is_broker: bool, data: Handle, control: Handle) -> Self {
        Self {
            probe,
            is_broker,
            voters: Vec::new(),
            controller: OnceLock::new(),
            data,
            control,
            started: SystemTime::now(),
            windows: Mutex::new(Windows::new(Totals::now(ControllerSnapshot::default()))),
            has_caught_up: AtomicBool::new(false),
            peer_access: OnceLock::new(),
            stores: OnceLock::new(),
            source_tls: OnceLock::new(),
            is_accepted: AtomicBool::new(false),
        }
    }

    /// Records the voters' hosts, so that a controller's readiness response can list the hosts that it is
    /// waiting for.
    pub(crate) fn with_voters(mut self, config: &NodeConfig) -> Self {
        if config.is_controller {
            let fixed = config.voters.iter().map(|voter| &voter.host);
            self.voters =
                fixed.chain(config.bootstrap_servers.iter().map(|(host, _)| host)).cloned().collect();
        }
        self
    }

    /// The response to `GET /metrics`.
    fn metrics(&self) -> String {
        let mut text = text::Text::default();
        process_metrics::write(&mut text, self.started);
        broker_metrics::write(&mut text, &self.probe);
        let listeners = self.stores.get().map_or(&[][..], Vec::as_slice);
        certificate_metrics::write(&mut text, listeners, self.source_tls.get().and_then(Option::as_ref));

        let mut snapshot = ControllerSnapshot::default();
        if let Some(controller) = self.controller.get() {
            snapshot = controller.metrics();
            controller_metrics::write(&mut text, &snapshot, &controller.image());
        }

        let now = Totals::now(snapshot);
        let since = self.windows.lock().advance(now);
        recent_metrics::write(&mut text, &since, &now, net::dev::process::processors());
        text.finish()
    }
}

impl Observer {
    /// Binds the addresses and starts serving.
    ///
    /// # Errors
    ///
    /// An address cannot be bound, or the thread cannot be created.
    pub(crate) fn start(listeners: &[MetricsListener], observed: Observed) -> Result<Self, ObserveError> {
        let runtime = net::dev::process::runtime(&mut tokio::runtime::Builder::new_current_thread());
        let runtime = runtime.map_err(ObserveError::Thread)?;
        let (observed, stop) = (Arc::new(observed), CancellationToken::new());

        // Bind on the caller's thread, so that a failure is returned. The tasks run once the HTTP thread
        // starts.
        let mut address = None;
        for listener in listeners {
            let failed = |source| ObserveError::Bind { address: listener.to_string(), source };
            let (observed, stop) = (observed.clone(), stop.clone());
            let _entered = runtime.enter();
            match listener {
                MetricsListener::Http { host, port } => {
                    let socket = bind(host, *port).map_err(failed)?;
                    // A socket for 0.0.0.0 reports itself as IPv6, because it serves both families.
                    let as_given =
                        |bound: SocketAddr| SocketAddr::new(host.parse().unwrap_or(bound.ip()), bound.port());
                    address = address.or(socket.local_addr().ok().map(as_given));
                    runtime.spawn(http::serve(socket, observed, stop));
                }
                MetricsListener::Unix(path) => {
                    let is_of_image = HEALTH_ADDRESS.strip_prefix("unix:") == path.to_str();
                    match bind_path(path) {
                        Ok(socket) => drop(runtime.spawn(http::serve(socket, observed, stop))),
                        // Not an error: several nodes in one container may use copies of the image's
                        // `server.properties`, which all name this socket. The first node to bind it serves
                        // the health check.
                        Err(error) if is_of_image && error.kind() == io::ErrorKind::AddrInUse => {
                            tracing::info!("Another node of this container responds to `minikafka health`");
                        }
                        Err(error) => return Err(failed(error)),
                    }
                }
            }
        }

        let stopped = stop.clone();
        let serve = move || net::dev::process::block_on(&runtime, stopped.cancelled_owned());
        net::dev::process::thread("minikafka-http", serve).map_err(ObserveError::Thread)?;
        Ok(Self { observed, address, stop })
    }

    /// The bound address of the first TCP listener.
    pub(crate) fn address(&self) -> Option<SocketAddr> {
        self.address
    }

    /// Adds the controller once it has started, and the settings for connecting to peers.
    pub(crate) fn set_controller(
        &self,
        controller: ControllerHandle,
        config: &NodeConfig,
        security: &NodeSecurity,
    ) {
        // This method is called only once, so `set` cannot fail.
        let _ = self.observed.peer_access.set(PeerAccess::new(config, security));
        let _ = self.observed.stores.set(security.stores.clone());
        let _ = self.observed.source_tls.set(security.source_tls());
        let _ = self.observed.controller.set(controller);
    }
}

fn bind(host: &str, port: u16) -> io::Result<tokio::net::TcpListener> {
    let socket = net::bind_first(&net::addresses_to_bind(host, port)?, net::listen)?;
    tokio::net::TcpListener::from_std(socket)
}

/// Binds a Unix socket, replacing a stale socket that a killed process has left behind.
fn bind_path(path: &Path) -> io::Result<tokio::net::UnixListener> {
    // A socket is stale if it refuses connections. A regular file refuses them too, so check the file type
    // before deleting.
    let is_socket = path.metadata().is_ok_and(|file| file.file_type().is_socket());
    if is_socket && UnixStream::connect(path).is_err_and(|e| e.kind() == io::ErrorKind::ConnectionRefused) {
        std::fs::remove_file(path)?;
    }
    let socket = UnixListener::bind(path)?;
    socket.set_nonblocking(true)?;
    tokio::net::UnixListener::from_std(socket)
}

impl Drop for Observer {
    fn drop(&mut self) {
        self.stop.cancel();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn binding_a_unix_socket_fails_instead_of_replacing_a_regular_file() {
        let file = tempfile::NamedTempFile::new().unwrap();
        assert_eq!(bind_path(file.path()).unwrap_err().kind(), io::ErrorKind::AddrInUse);
        assert!(file.path().is_file());
    }

    #[test]
    fn metrics_listener_is_a_list_of_addresses_or_off() {
        let parse = |value: &str| parse_listeners(value).map_err(|e| e.to_string());
        let at = |host: &str, port| MetricsListener::Http { host: host.to_owned(), port };
        assert_eq!(parse("http://127.0.0.1:9644"), Ok(vec![at("127.0.0.1", 9644)]));
        assert_eq!(parse("http://[::1]:0/"), Ok(vec![at("::1", 0)]));
        assert_eq!(
            parse("http://:9644, unix:/a"),
            Ok(vec![at("", 9644), MetricsListener::Unix("/a".into())])
        );
        assert_eq!(parse("off"), Ok(Vec::new()));
        assert_eq!(parse(""), Ok(Vec::new()));
        for wrong in ["9644", "https://h:1", "http://h", "http://h:70000", "http://h:1/metrics", "unix:a"] {
            assert!(parse(wrong).unwrap_err().contains("expected http://host:port"), "{wrong}");
        }
    }
}
