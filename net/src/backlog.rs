//! Connections that somebody else has accepted for a listener. With it, a port can outlive the node that serves it.

use std::io;
use std::net::{SocketAddr, TcpStream};

use tokio::sync::{Mutex, mpsc};

/// A connection that belongs to no runtime, and the address of its peer.
pub type Accepted = (TcpStream, SocketAddr);

/// Passes connections to one [`Listener`](crate::Listener) at a time. It holds one, so that a listener at its limit leaves the
/// others to the system.
pub struct Backlog {
    sender: mpsc::Sender<Accepted>,
    receiver: Mutex<mpsc::Receiver<Accepted>>,
}

impl Default for Backlog {
    fn default() -> Self {
        let (sender, receiver) = mpsc::channel(1);
        Self { sender, receiver: Mutex::new(receiver) }
    }
}

impl Backlog {
    /// Waits for the place of one connection. This method is cancel safe.
    pub async fn reserve(&self) -> mpsc::Permit<'_, Accepted> {
        self.sender.reserve().await.expect("the backlog has the receiver")
    }

    /// Closes the connection that waits, if no listener takes it.
    pub fn clear(&self) {
        if let Ok(mut receiver) = self.receiver.try_lock() {
            while receiver.try_recv().is_ok() {}
        }
    }

    pub(crate) async fn accept(&self) -> io::Result<(tokio::net::TcpStream, SocketAddr)> {
        let (socket, peer) = self.receiver.lock().await.recv().await.expect("the backlog has a sender");
        Ok((tokio::net::TcpStream::from_std(socket)?, peer))
    }
}
