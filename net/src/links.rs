//! The connections between the nodes of one process. A listener can ask which node has opened a connection.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use parking_lot::Mutex;
use tokio::net::TcpStream;

use crate::process::Process;

/// The node of each open connection, by the addresses of its own end and of the listener.
static OPEN: Mutex<BTreeMap<[SocketAddr; 2], i32>> = Mutex::new(BTreeMap::new());

/// A connection that a node has opened. It is known from before its first byte until this is dropped.
pub(crate) struct Link([SocketAddr; 2]);

impl Link {
    /// `None` if this thread belongs to no [`Process`].
    pub(crate) fn of(socket: &TcpStream) -> Option<Self> {
        let node = Process::current()?.node();
        let ends = canonical([socket.local_addr().ok()?, socket.peer_addr().ok()?]);
        OPEN.lock().insert(ends, node);
        Some(Self(ends))
    }
}

impl Drop for Link {
    fn drop(&mut self) {
        OPEN.lock().remove(&self.0);
    }
}

/// The node that has opened the connection from `peer` to the listener at `local`. Ask after its first bytes have come.
pub fn node_at(peer: SocketAddr, local: SocketAddr) -> Option<i32> {
    OPEN.lock().get(&canonical([peer, local])).copied()
}

/// A listener on all interfaces sees an IPv4 address as one of IPv6.
fn canonical(ends: [SocketAddr; 2]) -> [SocketAddr; 2] {
    ends.map(|end| SocketAddr::new(end.ip().to_canonical(), end.port()))
}
