//! The nodes of an in-process cluster, and the links between them that fault injection has cut.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use parking_lot::Mutex;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use crate::clock::monotonic_ms;
use crate::leniency::{Leniency, Shared, Waits};

/// What happens to the traffic on a link that is cut.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Cut {
    /// The traffic stalls, and neither side gets an error.
    Drop,
    /// Connections are closed or refused.
    Refuse,
}

/// One direction of a link, from a node's point of view.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Way {
    /// Between the node and its clients, in both directions.
    Clients,
    /// From the node to the listener at this port.
    Requests(u16),
    /// From the listener at this port back to the node.
    Responses(u16),
}

/// The cut links, by node id and direction.
pub type Cuts = BTreeMap<(i32, Way), Cut>;

/// The links of one cluster.
#[derive(Debug, Default)]
pub struct Network {
    /// The current cuts, and a token that is cancelled when they change.
    pub(crate) state: Mutex<(Cuts, CancellationToken)>,
    settings: watch::Sender<Shared>,
    has_faults: AtomicBool,
}

impl Network {
    /// Replaces all cuts.
    pub fn set(&self, cuts: Cuts) {
        let (_, changed) = std::mem::replace(&mut *self.state.lock(), (cuts, CancellationToken::new()));
        changed.cancel();
    }

    /// Records that a test has injected a node, link, disk or ZooKeeper fault. The test expects a failover,
    /// so the cluster stops waiting for slow nodes.
    pub fn record_fault(&self) {
        self.has_faults.store(true, Ordering::SeqCst);
        self.change_waits(|waits| Waits { for_slow_nodes: false, ..waits });
    }

    /// Returns whether [`Network::record_fault`] has been called since the last [`Network::restore`].
    pub fn has_faults(&self) -> bool {
        self.has_faults.load(Ordering::SeqCst)
    }

    /// Replaces the leniency settings, and clears the flag that records an injected fault.
    pub fn restore(&self, waits: Waits) {
        self.has_faults.store(false, Ordering::SeqCst);
        self.change_waits(|_| waits);
    }

    /// Returns the leniency settings that all nodes share.
    pub fn waits(&self) -> Waits {
        self.settings.borrow().waits
    }

    /// Updates the leniency settings atomically.
    pub fn change_waits(&self, change: impl FnOnce(Waits) -> Waits) {
        self.settings.send_modify(|shared| shared.set(change(shared.waits), monotonic_ms()));
    }

    /// Returns a live view of the leniency settings.
    pub fn leniency(&self) -> Leniency {
        Leniency(Some(self.settings.subscribe()))
    }
}

/// A node in a network.
#[derive(Clone, Debug, Default)]
pub struct Node {
    /// The links of the node's cluster.
    pub network: Arc<Network>,
    /// `node.id`.
    pub id: i32,
}
