//! A node's port. The control API accepts the connections, so it stays reachable while the node is unresponsive.
//!
//! | the node | Kafka's clients | HTTP |
//! |---|---|---|
//! | runs | go to the node | is served; the first connection goes to the node, which passes it back |
//! | starts, or is frozen | wait, as in the backlog of the system | is served |
//! | is cut off from clients | wait, or are reset | is served |
//! | is down | are refused | is refused |
//! | is down, and so are all others | are closed at once | is served |

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use net::links::{self, Node};
use net::{Backlog, Listener, Site, Visit};
use tokio::net::{TcpListener, TcpStream};
use tokio::runtime::Handle;
use tokio::sync::{Mutex, Semaphore, watch};
use tokio::task::JoinSet;
use tokio_util::task::AbortOnDropHandle;

use super::faults::NodeFaults;
use super::node_state::NodeState;

/// The most connections that wait here for a node. Any more are closed.
const WAITING_MAX: usize = 1024;
/// How long a new connection may be silent before it counts as one of Kafka.
const FIRST_BYTES_TIME: Duration = Duration::from_secs(2);

/// The way of HTTP from a port to steering.
#[derive(Clone)]
pub(super) struct Door {
    pub(super) site: Arc<dyn Site>,
    /// A node with TLS or SASL would take HTTP for a failed login. So its connections are looked at here.
    pub(super) looks_first: bool,
    /// So are those of a node that may end at any moment. It would take them with it.
    pub(super) faults: Arc<NodeFaults>,
    /// Once somebody speaks HTTP, an order may end or freeze any node, and must not take the connection of another order along.
    pub(super) is_visited: Arc<AtomicBool>,
}

/// A bound port.
pub(super) struct Port {
    pub(super) address: SocketAddr,
    way: Way,
    runtime: Handle,
    socket: Mutex<Socket>,
}

/// Where the connections of a port go.
#[derive(Clone)]
struct Way {
    /// The name of the listener.
    name: Arc<str>,
    backlog: Arc<Backlog>,
    door: Option<Door>,
    state: watch::Receiver<NodeState>,
    node: Node,
}

enum Socket {
    Open(AbortOnDropHandle<()>),
    Closed { _reserved: net::Reserved },
}

impl Port {
    pub(super) fn new(
        name: &str,
        socket: std::net::TcpListener,
        door: Option<Door>,
        (node, state): (Node, watch::Receiver<NodeState>),
        runtime: &Handle,
    ) -> io::Result<Arc<Self>> {
        let (address, way) =
            (socket.local_addr()?, Way { name: name.into(), backlog: Arc::default(), door, state, node });
        let socket = Mutex::new(way.clone().open(socket, runtime)?);
        Ok(Arc::new(Self { address, way, runtime: runtime.clone(), socket }))
    }

    pub(super) fn name(&self) -> &str {
        &self.way.name
    }

    pub(super) fn door(&self) -> Option<&Door> {
        self.way.door.as_ref()
    }

    /// The listener for one run of the node.
    pub(super) fn listener(&self) -> Listener {
        let site = self.door().map(|door| door.site.clone());
        Listener::of_backlog(self.address, self.way.backlog.clone()).with_site(site)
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
                *socket = self.way.clone().open(net::listen(self.address)?, &self.runtime)?;
            }
            (Socket::Open(_), true) | (Socket::Closed { .. }, false) => {}
        }
        if self.way.state.borrow().is_down() {
            self.way.backlog.clear();
        }
        Ok(())
    }
}

impl Way {
    fn open(self, socket: std::net::TcpListener, runtime: &Handle) -> io::Result<Socket> {
        let _entered = runtime.enter();
        let socket = TcpListener::from_std(socket)?;
        Ok(Socket::Open(AbortOnDropHandle::new(runtime.spawn(self.accept(socket)))))
    }

    async fn accept(mut self, socket: TcpListener) {
        let (mut waiting, places) = (JoinSet::new(), Arc::new(Semaphore::new(WAITING_MAX)));
        loop {
            let (stream, peer) = net::accept(&socket, &self.name).await;
            let looks_first = self.door.as_ref().is_some_and(|door| {
                // Many silent connections must not keep a client from a node that runs.
                let has_room = places.available_permits() > WAITING_MAX / 2;
                door.looks_first
                    || door.faults.may_end_node()
                    || has_room && door.is_visited.load(Ordering::Relaxed)
            });
            while waiting.try_join_next().is_some() {}
            if !looks_first && !self.node.is_cut(links::Way::Clients) {
                let place = tokio::select! {
                    biased;
                    _ = self.state.wait_for(|state| *state != NodeState::Running) => None,
                    place = self.backlog.reserve() => Some(place),
                };
                if let Some(place) = place {
                    stream.into_std().map(|stream| place.send((stream, peer))).unwrap_or_default();
                    continue;
                }
            }
            if let Ok(place) = places.clone().try_acquire_owned() {
                let sorted = self.clone().sort(stream, peer);
                waiting.spawn(async move {
                    sorted.await;
                    drop(place);
                });
            }
        }
    }

    /// Tells HTTP from Kafka, and nodes from clients, by the first bytes. A client that is cut off gets no handshake either.
    async fn sort(mut self, stream: TcpStream, peer: SocketAddr) {
        let mut first = [0; 4];
        let seen = tokio::time::timeout(FIRST_BYTES_TIME, stream.peek(&mut first)).await;
        if let Some(door) = self.door.as_ref().filter(|_| matches!(seen, Ok(Ok(4))) && net::is_http(first)) {
            Visit::new(stream).map(|visit| door.site.welcome(visit)).unwrap_or_default();
            return;
        }
        if Node::behind(&stream).is_none() && self.node.gate(links::Way::Clients).pass(&stream).await.is_err()
        {
            return;
        }
        tokio::select! {
            biased;
            _ = self.state.wait_for(|state| state.is_down()) => {}
            place = self.backlog.reserve() => stream.into_std().map(|stream| place.send((stream, peer))).unwrap_or_default(),
        }
    }
}
