//! Passes connections that were accepted elsewhere to a listener. This lets `minikafka dev` keep a port open
//! after the node that serves it has stopped.
//!
//! Client connections can outlive the node too: they are taken back (*recalled*) from the stopping node, and
//! resumed by the restarted one.

use std::io;
use std::net::{SocketAddr, TcpStream};
use std::time::Duration;

use tokio::sync::{Mutex, mpsc};

use crate::tasks::Tasks;

/// A socket that is not registered with any tokio runtime, and the address of its peer.
pub type Accepted = (TcpStream, SocketAddr);

/// A connection that is waiting for its node to restart. The responses to all handled requests have been
/// sent.
pub struct Recalled {
    /// The address of the client.
    pub peer: SocketAddr,
    pub(crate) socket: TcpStream,
    /// The bytes that were read from the socket but not yet handled.
    pub(crate) unread: Vec<u8>,
}

/// The state that a stopping node hands over to the restarted node.
#[derive(Default)]
struct Handover {
    /// The tasks of the most recent listener.
    serving: Option<Tasks>,
    /// The connections recalled so far, or `None` if no recall is in progress.
    recalled: Option<Vec<Recalled>>,
    resumed: Vec<Recalled>,
}

/// Passes connections to one [`Listener`](crate::Listener) at a time. It buffers only one connection, so
/// while a listener is at its limit, the others stay in the kernel's accept queue.
pub struct Backlog {
    sender: mpsc::Sender<Accepted>,
    receiver: Mutex<mpsc::Receiver<Accepted>>,
    between: parking_lot::Mutex<Handover>,
}

impl Default for Backlog {
    fn default() -> Self {
        let (sender, receiver) = mpsc::channel(1);
        Self { sender, receiver: Mutex::new(receiver), between: parking_lot::Mutex::default() }
    }
}

impl Backlog {
    /// Waits until there is room for one connection. This method is cancel safe.
    pub async fn reserve(&self) -> mpsc::Permit<'_, Accepted> {
        self.sender.reserve().await.expect("the backlog has the receiver")
    }

    /// Closes the buffered connection, unless a listener is waiting to accept it.
    pub fn clear(&self) {
        if let Ok(mut receiver) = self.receiver.try_lock() {
            while receiver.try_recv().is_ok() {}
        }
    }

    /// Stops the listener's tasks, and returns its plaintext client connections. A connection is lost if its
    /// parked requests do not complete within `grace`. If several listeners share one task group, call this
    /// on all of their backlogs before polling any of the returned futures.
    pub fn recall(&self, grace: Duration) -> impl Future<Output = Vec<Recalled>> + '_ {
        let mut between = self.between.lock();
        between.recalled = Some(Vec::new());
        let serving = between.serving.take();
        async move {
            if let Some(tasks) = serving {
                tasks.stop(grace).await;
            }
            self.between.lock().recalled.take().unwrap_or_default()
        }
    }

    /// Stores recalled connections for the next listener, which resumes them before it accepts new ones.
    pub fn resume(&self, connections: Vec<Recalled>) {
        self.between.lock().resumed = connections;
    }

    /// Registers the tasks of a starting listener. Returns the connections that it must resume.
    pub(crate) fn served_by(&self, tasks: &Tasks) -> Vec<Recalled> {
        let mut between = self.between.lock();
        between.serving = Some(tasks.clone());
        std::mem::take(&mut between.resumed)
    }

    pub(crate) fn is_recalling(&self) -> bool {
        self.between.lock().recalled.is_some()
    }

    pub(crate) fn keep(&self, connection: Recalled) {
        if let Some(recalled) = &mut self.between.lock().recalled {
            recalled.push(connection);
        }
    }

    pub(crate) async fn accept(&self) -> io::Result<(tokio::net::TcpStream, SocketAddr)> {
        let (socket, peer) = self.receiver.lock().await.recv().await.expect("the backlog has a sender");
        Ok((tokio::net::TcpStream::from_std(socket)?, peer))
    }
}
