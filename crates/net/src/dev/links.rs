//! Applies injected network faults to connections, and tracks which node of the process has opened each one.
//!
//! A connection checks a [`Gate`] before it transfers bytes. Between nodes, the connecting side checks one
//! gate for requests and one for responses. For a client connection, the accepting side checks the gate.
//! Under `minikafka start`, nodes are not part of a [`Network`], so there are no gates.
//!
//! The distance between racks is added by the accepting side, with a [`delay_line`].
//!
//! Invariant: when [`Network::set`] returns, every gate reports the new state, and the tasks that polled one
//! have been woken.

mod delay_line;
mod placement;

use std::collections::BTreeMap;
use std::future::{pending, poll_fn};
use std::io;
use std::net::SocketAddr;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::net::TcpStream;

pub(crate) use self::delay_line::{ends, local_address};
pub(crate) use self::placement::Placement;
use crate::cancellation::Cancellation;
pub use crate::dev::network::{Cut, Cuts, Distance, Network, Node, Peer, Racks, Way};
use crate::dev::process::Process;
use crate::transport::has_peer_closed;

/// How often a connection on a cut link checks whether its peer has disconnected. Polling is needed because a
/// socket with unread bytes is already readable, which hides the disconnect event.
const PEER_CHECK: Duration = Duration::from_secs(1);

/// The node that opened each connection, keyed by the connection's source address and the listener's address.
static OPEN: Mutex<BTreeMap<[SocketAddr; 2], Node>> = Mutex::new(BTreeMap::new());

impl PartialEq for Node {
    fn eq(&self, other: &Self) -> bool {
        self.id == other.id && Arc::ptr_eq(&self.network, &other.network)
    }
}

impl Node {
    /// Returns the node that the current thread belongs to.
    pub(crate) fn current() -> Option<Self> {
        Process::current().map(|process| process.place().clone())
    }

    /// Returns the node that opened an accepted connection. This is reliable only after the first bytes have
    /// arrived.
    pub fn behind(socket: &TcpStream) -> Option<Self> {
        OPEN.lock().get(&canonical([socket.peer_addr().ok()?, socket.local_addr().ok()?])).cloned()
    }

    /// Returns whether this direction is currently cut.
    pub fn is_cut(&self, way: Way) -> bool {
        self.network.state.lock().0.contains_key(&(self.id, way))
    }

    /// Creates a gate for this direction.
    pub fn gate(&self, way: Way) -> Gate {
        let state = self.network.state.lock();
        let (cut, changed) = (state.0.get(&(self.id, way)).copied(), Cancellation::of(state.1.clone()));
        Gate { node: self.clone(), way, cut, changed }
    }
}

/// Tells one task whether a [`Way`] is cut. While nothing changes, a check costs one atomic load.
pub struct Gate {
    node: Node,
    way: Way,
    cut: Option<Cut>,
    changed: Cancellation,
}

impl Gate {
    /// Returns the current fault, if any. The task is woken when the fault may have changed.
    pub fn poll(&mut self, cx: &mut Context<'_>) -> Option<Cut> {
        while Pin::new(&mut self.changed).poll(cx).is_ready() {
            *self = self.node.gate(self.way);
        }
        self.cut
    }

    /// Polls `work` only while the link is up. Fails on [`Cut::Refuse`].
    async fn guard<T>(&mut self, work: impl Future<Output = io::Result<T>>) -> io::Result<T> {
        let mut work = pin!(work);
        poll_fn(|cx| match self.poll(cx) {
            None => work.as_mut().poll(cx),
            Some(Cut::Drop) => Poll::Pending,
            Some(Cut::Refuse) => Poll::Ready(Err(io::ErrorKind::ConnectionRefused.into())),
        })
        .await
    }

    /// Waits until the link of an accepted connection is up.
    ///
    /// # Errors
    ///
    /// The link refuses connections, or the peer disconnected while the link was cut. Dropping the socket
    /// then resets the connection.
    pub async fn pass(&mut self, socket: &TcpStream) -> io::Result<()> {
        if poll_fn(|cx| Poll::Ready(self.poll(cx))).await.is_none() {
            return Ok(());
        }

        let passed = async {
            loop {
                let is_up =
                    tokio::time::timeout(PEER_CHECK, self.guard(async { Ok(()) })).await.ok().transpose()?;
                // Yield first, because the runtime polls for socket events only between tasks.
                tokio::task::yield_now().await;
                if has_peer_closed(socket) {
                    return Err(io::ErrorKind::TimedOut.into());
                }
                if is_up.is_some() {
                    return Ok(());
                }
            }
        };

        // Boxed, because few connections ever need this future.
        Box::pin(passed).await.inspect_err(|_| {
            // If this fails, the connection closes in the usual way.
            let _ = socket2::SockRef::from(socket).set_linger(Some(Duration::ZERO));
        })
    }
}

/// Waits until this thread's node can connect to `port`, which requires both directions to be up.
///
/// # Errors
///
/// One of the directions is refused.
pub(crate) async fn may_connect(port: u16) -> io::Result<()> {
    let Some(node) = Node::current() else { return Ok(()) };
    let mut gates = [Way::Requests(port), Way::Responses(port)].map(|way| node.gate(way));
    poll_fn(|cx| match gates.each_mut().map(|gate| gate.poll(cx)) {
        [None, None] => Poll::Ready(Ok(())),
        cuts if cuts.contains(&Some(Cut::Refuse)) => {
            Poll::Ready(Err(io::ErrorKind::ConnectionRefused.into()))
        }
        _ => Poll::Pending,
    })
    .await
}

/// Records which node opened a connection. The record is created before the first byte is sent, and removed
/// on drop.
pub struct Link {
    node: Node,
    ends: [SocketAddr; 2],
}

impl Link {
    /// Registers an outgoing connection. Returns `None` if this thread does not belong to a [`Process`].
    pub fn of(socket: &TcpStream) -> Option<Self> {
        let node = Node::current()?;
        let ends = canonical([socket.local_addr().ok()?, socket.peer_addr().ok()?]);
        OPEN.lock().insert(ends, node.clone());
        Some(Self { node, ends })
    }

    /// Runs both halves of a connection until one ends. Each is paused while its direction is cut.
    pub(crate) async fn carry(
        link: Option<&Self>,
        requests: Pin<&mut impl Future<Output = io::Result<()>>>,
        responses: Pin<&mut impl Future<Output = io::Result<()>>>,
    ) -> io::Result<()> {
        let Some(Self { node, ends: [_, listener] }) = link else {
            return tokio::select! {
                ended = requests => ended,
                ended = responses => ended,
            };
        };

        let [mut out, mut back] = [Way::Requests, Way::Responses].map(|way| node.gate(way(listener.port())));
        tokio::select! {
            ended = out.guard(requests) => ended,
            ended = back.guard(responses) => ended,
        }
    }
}

impl Drop for Link {
    fn drop(&mut self) {
        OPEN.lock().remove(&self.ends);
    }
}

/// Returns the id of the node that opened the connection from `peer` to the listener at `local`. This is
/// reliable only after the first bytes have arrived.
pub fn node_at(peer: SocketAddr, local: SocketAddr) -> Option<i32> {
    OPEN.lock().get(&canonical([peer, local])).map(|node| node.id)
}

/// Waits until the link is cut, or forever if `gate` is `None`.
pub async fn until_cut(gate: Option<&mut Gate>) {
    let Some(gate) = gate else { return pending().await };
    poll_fn(|cx| gate.poll(cx).map_or(Poll::Pending, |_| Poll::Ready(()))).await;
}

/// Normalizes the addresses, because a wildcard listener sees IPv4 addresses as IPv4-mapped IPv6.
fn canonical(ends: [SocketAddr; 2]) -> [SocketAddr; 2] {
    ends.map(|end| SocketAddr::new(end.ip().to_canonical(), end.port()))
}

#[cfg(test)]
mod tests {
    use std::task::Waker;

    use super::*;

    #[test]
    fn link_fault_applies_at_once_and_does_not_affect_other_clusters() {
        let [one, other] = [(); 2].map(|()| Node { id: 1, ..Node::default() });
        assert_ne!(one, other);
        let mut gates =
            [one.gate(Way::Requests(9)), one.gate(Way::Responses(9)), other.gate(Way::Requests(9))];
        let mut states = || gates.each_mut().map(|gate| gate.poll(&mut Context::from_waker(Waker::noop())));
        assert_eq!(states(), [None; 3]);
        one.network.set(Cuts::from([((1, Way::Requests(9)), Cut::Drop)]));
        assert_eq!(states(), [Some(Cut::Drop), None, None]);
        one.network.set(Cuts::new());
        assert_eq!(states(), [None; 3]);
    }
}
