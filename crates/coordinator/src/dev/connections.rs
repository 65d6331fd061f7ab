//! The open connections of a `dev` broker. A clock advance uses them to tell running group members from those
//! that are gone.

use std::collections::HashMap;
use std::net::SocketAddr;
use std::sync::{Arc, Weak};

use parking_lot::Mutex;

/// The open connections, by the address of the client.
#[derive(Default)]
pub(crate) struct Connections(Mutex<HashMap<SocketAddr, Weak<Connected>>>);

/// A guard that lives for as long as its connection is open.
pub struct Connected {
    all: Arc<Connections>,
    peer: SocketAddr,
}

impl Connections {
    /// Registers a connection, until the returned guard is dropped. If one client address is connected to
    /// several listeners, those connections share one guard.
    pub(crate) fn open(self: &Arc<Self>, peer: SocketAddr) -> Arc<Connected> {
        let mut open = self.0.lock();
        let entry = open.entry(peer).or_default();
        let connected = entry.upgrade().unwrap_or_else(|| Arc::new(Connected { all: self.clone(), peer }));
        *entry = Arc::downgrade(&connected);
        connected
    }

    pub(crate) fn get(&self, peer: SocketAddr) -> Weak<Connected> {
        self.0.lock().get(&peer).cloned().unwrap_or_default()
    }
}

impl Drop for Connected {
    fn drop(&mut self) {
        // Remove the entry only if its guard is gone. A new connection from the same address may already have
        // replaced the entry.
        let mut open = self.all.0.lock();
        if open.get(&self.peer).is_some_and(|entry| entry.strong_count() == 0) {
            open.remove(&self.peer);
        }
    }
}
