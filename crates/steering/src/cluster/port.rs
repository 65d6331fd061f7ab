//! A node's port. The control API accepts the connections, so it stays reachable while the node is unresponsive.
//!
//! | the node | Kafka's clients | HTTP |
//! |---|---|---|
//! | runs | go to the node | is served; the first connection goes to the node, which passes it back |
//! | starts, or is frozen | wait, as in the backlog of the system | is served |
//! | is cut off from clients | wait, or are reset | is served |
//! | is down | are refused | is refused |
//! | is down, and so are all others | are closed at once | is served |
//!
//! Invariant: no connection is closed here while its node is running and reachable. If too many are silent, the oldest one
//! is passed to the node, which applies Kafka's limits such as `max.connections.per.ip`.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use futures_util::FutureExt;
use net::links::{self, Node};
use net::{Backlog, Listener, Site, Visit};
use tokio::io::Interest;
use tokio::net::{TcpListener, TcpStream};
use tokio::runtime::Handle;
use tokio::sync::{Mutex, Notify, OwnedSemaphorePermit, Semaphore, mpsc, watch};
use tokio::task::JoinSet;
use tokio_util::task::AbortOnDropHandle;

use super::Setup;
use super::faults::NodeFaults;
use super::node_state::NodeState;

/// The most connections in one stage, however many files the process may open.
const STAGE_MAX: usize = 4096;
/// The same for a port that only other nodes use.
const INTERNAL_STAGE_MAX: usize = 512;
/// How long a new connection may be silent before it counts as one of Kafka.
const FIRST_BYTES_TIME: Duration = Duration::from_secs(2);

impl Setup {
    /// The brokers leave a sixth of the files for connections to four stages: waiting for the first bytes, waiting for a
    /// node, waiting for the HTTP server, and being served by it.
    pub(crate) fn connections_per_stage(&self) -> usize {
        (self.capacity.files / 6 / 4).clamp(16, STAGE_MAX)
    }
}

/// Passes connections that speak HTTP to the HTTP server.
pub(super) struct Visits {
    sender: mpsc::Sender<Visit>,
    /// Whether one has come.
    pub(super) is_visited: Arc<AtomicBool>,
    /// One port's share of each stage.
    per_port: usize,
}

impl Visits {
    pub(super) fn new(sender: mpsc::Sender<Visit>, setup: &Setup) -> Arc<Self> {
        let per_port = (setup.connections_per_stage() / setup.nodes.len().max(1)).max(16);
        Arc::new(Self { sender, is_visited: Arc::default(), per_port })
    }
}

impl Site for Visits {
    fn welcome(&self, visit: Visit) {
        self.is_visited.store(true, Ordering::Relaxed);
        // If too many wait, the connection is closed.
        let _ = self.sender.try_send(visit);
    }
}

/// The way of HTTP from a port to steering.
#[derive(Clone)]
pub(super) struct HttpHandoff {
    pub(super) site: Arc<Visits>,
    /// A node with TLS or SASL would take HTTP for a failed login. So its connections are looked at here.
    pub(super) peeks_first: bool,
    /// So are those of a node that may end at any moment. It would take them with it.
    pub(super) faults: Arc<NodeFaults>,
    /// Once somebody speaks HTTP, an order may end or freeze any node, and must not take the connection of another order along.
    pub(super) is_visited: Arc<AtomicBool>,
}

/// A bound port.
pub(super) struct Port {
    pub(super) address: SocketAddr,
    dispatcher: Dispatcher,
    runtime: Handle,
    socket: Mutex<Socket>,
}

/// Where the connections of a port go.
#[derive(Clone)]
struct Dispatcher {
    /// The name of the listener.
    name: Arc<str>,
    backlog: Arc<Backlog>,
    http: Option<HttpHandoff>,
    state: watch::Receiver<NodeState>,
    node: Node,
}

/// What the connections that a port holds share.
struct Held {
    /// Ends the wait for the first bytes of the oldest silent connection.
    hurry: Notify,
    /// The places of Kafka connections that wait for the node.
    waiting: Semaphore,
    /// Silent connections queue for the node one at a time, so that a client with a request overtakes them.
    silent: Mutex<()>,
}

enum Socket {
    Open(AbortOnDropHandle<()>),
    Closed { _reserved: net::Reserved },
}

impl Port {
    pub(super) fn new(
        name: &str,
        socket: std::net::TcpListener,
        http: Option<HttpHandoff>,
        (node, state): (Node, watch::Receiver<NodeState>),
        runtime: &Handle,
    ) -> io::Result<Arc<Self>> {
        let (address, dispatcher) = (
            socket.local_addr()?,
            Dispatcher { name: name.into(), backlog: Arc::default(), http, state, node },
        );
        let socket = Mutex::new(dispatcher.clone().open(socket, runtime)?);
        Ok(Arc::new(Self { address, dispatcher, runtime: runtime.clone(), socket }))
    }

    pub(super) fn name(&self) -> &str {
        &self.dispatcher.name
    }

    pub(super) fn http(&self) -> Option<&HttpHandoff> {
        self.dispatcher.http.as_ref()
    }

    /// The listener for one run of the node.
    pub(super) fn listener(&self) -> Listener {
        let site = self.http().map(|http| http.site.clone() as Arc<dyn Site>);
        Listener::of_backlog(self.address, self.dispatcher.backlog.clone()).with_site(site)
    }

    pub(super) async fn set_open(&self, is_open: bool) -> io::Result<()> {
        let mut socket = self.socket.lock().await;
        match (&mut *socket, is_open) {
            (Socket::Open(accepting), false) => {
                accepting.abort();
                // The socket is closed when its task has ended.
                let _ = accepting.await;
                *socket = Socket::Closed { _reserved: net::Reserved::at(self.address) };
            }
            (Socket::Closed { .. }, true) => {
                *socket = self.dispatcher.clone().open(net::listen(self.address)?, &self.runtime)?;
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
    fn open(self, socket: std::net::TcpListener, runtime: &Handle) -> io::Result<Socket> {
        let _entered = runtime.enter();
        let socket = TcpListener::from_std(socket)?;
        Ok(Socket::Open(AbortOnDropHandle::new(runtime.spawn(self.accept(socket)))))
    }

    async fn accept(mut self, socket: TcpListener) {
        let limit = self.http.as_ref().map_or(INTERNAL_STAGE_MAX, |http| http.site.per_port);
        let (mut tasks, unclassified) = (JoinSet::new(), Arc::new(Semaphore::new(limit)));
        let held =
            Arc::new(Held { hurry: Notify::new(), waiting: Semaphore::new(limit), silent: Mutex::default() });
        loop {
            let (stream, peer) = net::accept(&socket, &self.name).await;
            let peeks_first = self.http.as_ref().is_some_and(|http| {
                http.peeks_first || http.faults.may_end_node() || http.is_visited.load(Ordering::Relaxed)
            });
            while tasks.try_join_next().is_some() {}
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
            if unclassified.available_permits() == 0 {
                held.hurry.notify_one();
            }
            let Ok(permit) = unclassified.clone().acquire_owned().await else { return };
            // An unused notification must not hit a later connection.
            held.hurry.notified().now_or_never();
            tasks.spawn(self.clone().classify((stream, peer), permit, held.clone()));
        }
    }

    /// Tells HTTP from Kafka, and nodes from clients, by the first bytes. A client that is cut off gets no handshake either.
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
        // The socket is asked directly, because in a burst the runtime may not have noticed the bytes that are there.
        let stream = stream.into_std()?;
        let peeked = stream.peek(&mut first);
        let is_http = matches!(peeked, Ok(4)) && net::is_http(first);
        let stream = TcpStream::from_std(stream)?;
        if let Some(http) = self.http.as_ref().filter(|_| is_http) {
            return Visit::new(stream).map(|visit| http.site.welcome(visit));
        }
        let is_client = Node::behind(&stream).is_none();
        // Without room to wait, the connection keeps its place, so further ones stay in the system's backlog. That also
        // holds up HTTP, and is therefore only done while the node takes connections.
        let waiting = held.waiting.try_acquire();
        let retained_permit = waiting.is_err().then_some(permit);
        if is_client {
            if retained_permit.is_some() && self.node.is_cut(links::Way::Clients) {
                return Ok(());
            }
            self.node.gate(links::Way::Clients).pass(&stream).await?;
        }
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
        // In a reset, a node is down too briefly for every waiting connection to notice. What the old nodes or a departed
        // client have sent must not reach the new node.
        let is_new_run = was_starting || *self.state.borrow() == NodeState::Starting;
        if !(is_new_run && peeked.is_ok() && stream.ready(Interest::READABLE).await?.is_read_closed()) {
            backlog_permit.send((stream.into_std()?, peer));
        }
        Ok(())
    }
}
