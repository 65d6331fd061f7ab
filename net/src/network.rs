//! The nodes of a cluster in one process, and the ways between them that a test has cut.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio_util::sync::CancellationToken;

/// What happens to the bytes on a way that is cut.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Cut {
    /// They wait, and no side hears of it.
    Drop,
    /// Their connection ends.
    Refuse,
}

/// A way of bytes, as a node sees it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Way {
    /// Between the node and its clients, in both directions.
    Clients,
    /// From the node to the listener at this port.
    Requests(u16),
    /// From the listener at this port back to the node.
    Responses(u16),
}

/// The ways that are cut, each with the id of its node.
pub type Cuts = BTreeMap<(i32, Way), Cut>;

/// The links of one cluster.
#[derive(Debug, Default)]
pub struct Network {
    /// The token is cancelled when the cuts change.
    pub(crate) state: Mutex<(Cuts, CancellationToken)>,
    pub(crate) first_fault: CancellationToken,
}

impl Network {
    /// Replaces all cuts.
    pub fn set(&self, cuts: Cuts) {
        let (_, changed) = std::mem::replace(&mut *self.state.lock(), (cuts, CancellationToken::new()));
        changed.cancel();
    }

    /// A test has ordered a fault of a node, a link, a disk or ZooKeeper.
    pub fn note_fault(&self) {
        self.first_fault.cancel();
    }

    /// Whether a test has ever ordered such a fault.
    pub fn has_faults(&self) -> bool {
        self.first_fault.is_cancelled()
    }

    /// How long a client's request waits for news from another node, rather than get a retriable error. Without a fault the
    /// news is sure to come, however busy the machine is, and a test must not see errors that it has not asked for.
    pub fn patience(&self) -> Duration {
        Duration::from_secs(if self.has_faults() { 2 } else { 25 })
    }
}

/// A node in a network.
#[derive(Clone, Debug, Default)]
pub struct Node {
    /// The links of its cluster.
    pub network: Arc<Network>,
    /// `node.id`.
    pub id: i32,
}
