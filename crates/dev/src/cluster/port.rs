//! A node's port, which serves both Kafka and HTTP. Connections are accepted here, outside the node, so that
//! the control API stays reachable while the node is unresponsive.
//!
//! | The node | Kafka connections | HTTP connections |
//! |---|---|---|
//! | is running | go to the node | are served; the first one goes to the node, which passes it back |
//! | is starting or frozen | wait, as in the kernel's backlog | are served |
//! | is disconnected from clients | wait, or are reset | are served |
//! | is down | are refused | are refused |
//! | is down, and so are all others | are closed at once | are served |
//!
//! Invariant: this module never closes a connection while its node is running and reachable. If too many
//! connections have sent nothing yet, the oldest one is passed to the node, which applies Kafka's limits such
//! as `max.connections.per.ip`.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use futures_util::FutureExt;
use net::dev::Backlog;
use net::dev::links::{self, Node};
use net::{HttpConnection, HttpHandler, Listener};
use tokio::io::Interest;
use tokio::net::TcpStream;
use tokio::runtime::Handle;
use tokio::sync::{Mutex, Notify, OwnedSemaphorePermit, Semaphore, mpsc, watch};
use tokio::task::JoinSet;
use tokio_util::task::AbortOnDropHandle;

use super::Setup;
use super::faults::NodeFaults;
use super::node_state::NodeState;

/// The upper bound for [`Setup::connections_per_stage`], in connections. It applies however high the file
/// descriptor limit is.
const STAGE_MAX: usize = 4096;
/// For a port that only other nodes use: the maximum number of connections that wait for their first bytes,
/// and also the maximum number that wait for the node.
const INTERNAL_STAGE_MAX: usize = 512;
/// How long a new connection may send nothing before it is treated as a Kafka connection.
const FIRST_BYTES_TIME: Duration = Duration::from_secs(2);

impl Setup {
    /// Returns how many connections may be in each stage at once. An accepted connection that no node has
    /// taken over is in one of four stages: waiting for its first bytes, waiting for a node, waiting for the
    /// HTTP server, or being served by the HTTP server. The brokers leave a sixth of the file descriptors
    /// unused, and each stage gets a quarter of those.
    pub(crate) fn connections_per_stage(&self) -> usize {
        (self.capacity.files / 6 / 4).clamp(16, STAGE_MAX)
    }
}

/// Passes connections that speak HTTP to the HTTP server.
pub(super) struct HttpQueue {
    sender: mpsc::Sender<HttpConnection>,
    /// Whether any HTTP connection has arrived.
    pub(super) has_http_clients: Arc<AtomicBool>,
    /// The maximum number of one port's connections that wait for their first bytes, and also the maximum
    /// number that wait for its node. This is the port's share of [`Setup::connections_per_stage`].
    per_port: usize,
}

impl HttpQueue {
    pub(super) fn new(sender: mpsc::Sender<HttpConnection>, setup: &Setup) -> Arc<Self> {
        let per_port = (setup.connections_per_stage() / setup.nodes.len().max(1)).max(16);
        Arc::new(Self { sender, has_http_clients: Arc::default(), per_port })
    }
}

impl HttpHandler for HttpQueue {
    fn serve(&self, connection: HttpConnection) {
        self.has_http_clients.store(true, Ordering::Relaxed);
        // If the queue is full, the connection is dropped, which closes it.
        let _ = self.sender.try_send(connection);
    }
}

/// Passes the HTTP connections of a port to the control API. Normally the node recognizes HTTP and passes the
/// connection back. The fields after `http_handler` decide when the port must instead recognize HTTP itself,
/// by peeking at the first bytes.
#[derive(Clone)]
pub(super) struct HttpHandoff {
    pub(super) http_handler: Arc<HttpQueue>,
    /// Always peek if the node uses TLS or SASL, because it would treat HTTP as a failed login.
    pub(super) peeks_first: bool,
    /// Peek while the node has a disk fault, because the node may exit at any moment, which would close an
    /// HTTP connection that it still holds.
    pub(super) faults: Arc<NodeFaults>,
    /// Peek once the control API is in use. From then on, a call may kill or freeze any node, which would
    /// break another call's connection if that node still held it.
    pub(super) has_http_clients: Arc<AtomicBool>,
}

/// A bound port.
pub(super) struct Port {
    pub(super) address: SocketAddr,
    /// `address`, and its IPv6 counterpart if the port is on both loopback addresses.
    addresses: Vec<SocketAddr>,
    dispatcher: Dispatcher,
    runtime: Handle,
    socket: Mutex<Socket>,
}

/// Passes the connections of a port to its node or to the HTTP server.
#[derive(Clone)]
struct Dispatcher {
    /// The name of the listener.
    name: Arc<str>,
    backlog: Arc<Backlog>,
    http: Option<HttpHandoff>,
    state: watch::Receiver<NodeState>,
    node: Node,
}

/// The state shared by the connections that a port has accepted, but not yet passed on.
struct Held {
    /// Makes the connection that has waited longest for its first bytes stop waiting.
    hurry: Notify,
    /// Limits the number of Kafka connections that wait for the node.
    waiting: Semaphore,
    /// Held by a connection that has sent nothing while it waits for room in the node's backlog. Only one
    /// such connection queues at a time, so a client that has sent a request overtakes the rest.
    silent: Mutex<()>,
}

enum Socket {
    Open(AbortOnDropHandle<()>),
    Closed { _reserved: net::Reserved },
}

impl Port {
    /// `listener` must belong to `runtime`.
    pub(super) fn new(
        name: &str,
        listener: Listener,
        http: Option<HttpHandoff>,
        (node, state): (Node, watch::Receiver<NodeState>),
        runtime: &Handle,
    ) -> Arc<Self> {
        let (address, addresses) = (listener.address(), listener.addresses().to_vec());
        let dispatcher = Dispatcher { name: name.into(), backlog: Arc::default(), http, state, node };
        let socket = Mutex::new(dispatcher.clone().open(listener, runtime));
        Arc::new(Self { address, addresses, dispatcher, runtime: runtime.clone(), socket })
    }

    pub(super) fn name(&self) -> &str {
        &self.dispatcher.name
    }

    pub(super) fn http(&self) -> Option<&HttpHandoff> {
        self.dispatcher.http.as_ref()
    }

    /// Returns the listener for one run of the node.
    pub(super) fn listener(&self) -> Listener {
        let http_handler = self.http().map(|http| http.http_handler.clone() as Arc<dyn HttpHandler>);
        Listener::of_backlog(self.address, self.dispatcher.backlog.clone()).with_http_handler(http_handler)
    }

    pub(super) async fn set_open(&self, is_open: bool) -> io::Result<()> {
        let mut socket = self.socket.lock().await;
        match (&mut *socket, is_open) {
            (Socket::Open(accepting), false) => {
                accepting.abort();
                // The task owns the socket, so wait for it to end before reserving the address.
                let _ = accepting.await;
                *socket = Socket::Closed { _reserved: net::Reserved::at(&self.addresses) };
            }
            (Socket::Closed { .. }, true) => {
                let _entered = self.runtime.enter();
                *socket = self.dispatcher.clone().open(Listener::at(&self.addresses)?, &self.runtime);
            }
            (Socket::Open(_), true) | (Socket::Closed { .. }, false) => {}
        }
        if self.dispatcher.state.borrow().is_down() {
            self.dispatcher.backlog.clear();
        }
        Ok(())
    }
}

impl Dispatcher {
    fn open(self, listener: Listener, runtime: &Handle) -> Socket {
        Socket::Open(AbortOnDropHandle::new(runtime.spawn(self.accept(listener))))
    }

    async fn accept(mut self, listener: Listener) {
        let limit = self.http.as_ref().map_or(INTERNAL_STAGE_MAX, |http| http.http_handler.per_port);
        let (mut tasks, unclassified) = (JoinSet::new(), Arc::new(Semaphore::new(limit)));
        let held =
            Arc::new(Held { hurry: Notify::new(), waiting: Semaphore::new(limit), silent: Mutex::default() });
        loop {
            let (stream, peer) = listener.accept(&self.name).await;
            let peeks_first = self.http.as_ref().is_some_and(|http| {
                http.peeks_first
                    || http.faults.may_end_node()
                    || http.has_http_clients.load(Ordering::Relaxed)
            });
            while tasks.try_join_next().is_some() {}

            // The fast path: pass the connection straight to a running node, without waiting for its first
            // bytes.
            if !peeks_first && !self.node.is_cut(links::Way::Clients) {
                let permit = tokio::select! {
                    biased;
                    _ = self.state.wait_for(|state| *state != NodeState::Running) => None,
                    permit = self.backlog.reserve() => Some(permit),
                };
                if let Some(permit) = permit {
                    stream.into_std().map(|stream| permit.send((stream, peer))).unwrap_or_default();
                    continue;
                }
            }

            // Otherwise classify the connection in its own task. If too many are waiting for their first
            // bytes, make the oldest one stop waiting.
            if unclassified.available_permits() == 0 {
                held.hurry.notify_one();
            }
            let Ok(permit) = unclassified.clone().acquire_owned().await else { return };
            // If no connection consumed the `hurry` notification, discard it, so that it does not cut short
            // the wait of a later connection.
            held.hurry.notified().now_or_never();
            tasks.spawn(self.clone().classify((stream, peer), permit, held.clone()));
        }
    }

    /// Determines whether a connection is HTTP or Kafka, from its first bytes, and whether it comes from a
    /// node or a client. Then passes it on. If a network fault disconnects the node from clients, a client's
    /// connection is held here, so that not even a handshake succeeds.
    async fn classify(
        mut self,
        (stream, peer): (TcpStream, SocketAddr),
        permit: OwnedSemaphorePermit,
        held: Arc<Held>,
    ) -> io::Result<()> {
        let mut first = [0; 4];
        tokio::select! {
            _ = tokio::time::timeout(FIRST_BYTES_TIME, stream.peek(&mut first)) => {}
            () = held.hurry.notified() => {}
        }

        // Peek at the socket directly, because during a burst the runtime may not have noticed yet that bytes
        // have arrived.
        let stream = stream.into_std()?;
        let peeked = stream.peek(&mut first);
        let is_http = matches!(peeked, Ok(4)) && net::is_http(first);
        let stream = TcpStream::from_std(stream)?;
        if let Some(http) = self.http.as_ref().filter(|_| is_http) {
            return HttpConnection::new(stream).map(|connection| http.http_handler.serve(connection));
        }

        let is_client = Node::behind(&stream).is_none();
        // `permit` counts this connection among those that wait for their first bytes. If too many
        // connections are already waiting for the node, keep the permit, so that the port stops accepting and
        // further connections stay in the kernel's backlog. That blocks HTTP connections too. So if the node
        // is not running or is disconnected from this client, and the wait could be long, close the
        // connection instead.
        let waiting = held.waiting.try_acquire();
        let retained_permit = waiting.is_err().then_some(permit);
        if is_client {
            if retained_permit.is_some() && self.node.is_cut(links::Way::Clients) {
                return Ok(());
            }
            self.node.gate(links::Way::Clients).pass(&stream).await?;
        }

        // Wait for room in the node's backlog.
        let was_starting = *self.state.borrow() == NodeState::Starting;
        let reserved = async {
            let _queued = if peeked.is_err() { Some(held.silent.lock().await) } else { None };
            self.backlog.reserve().await
        };
        let backlog_permit = tokio::select! {
            biased;
            _ = self.state.wait_for(|state| state.is_down() || retained_permit.is_some() && *state != NodeState::Running) => return Ok(()),
            backlog_permit = reserved => backlog_permit,
        };

        // During a reset, the node is down so briefly that the wait above may miss it, and the connection
        // would reach the restarted node. If the peer has already closed the connection, drop it, so that the
        // restarted node gets no stale requests from the old nodes or from a disconnected client.
        let is_new_run = was_starting || *self.state.borrow() == NodeState::Starting;
        if !(is_new_run && peeked.is_ok() && stream.ready(Interest::READABLE).await?.is_read_closed()) {
            backlog_permit.send((stream.into_std()?, peer));
        }
        Ok(())
    }
}
