//! The nodes of an in-process cluster, their racks, and the links that fault injection has cut.

mod racks;

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::runtime::Handle;
use tokio::sync::watch;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

pub use self::racks::{Distance, Peer, Racks};
use crate::cancellation::Cancellation;
use crate::clock::monotonic_ms;
use crate::dev::leniency::{Leniency, Shared, Waits};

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
    /// The current cuts, and a token that is cancelled when they or the racks change.
    pub(crate) state: Mutex<(Cuts, CancellationToken)>,
    racks: Mutex<Arc<Racks>>,
    /// Runs the delay lines. It is set if the cluster has racks.
    pub(crate) runtime: OnceLock<Handle>,
    /// Until when the link from one rack to another is occupied, if its rate is limited.
    busy_until: Mutex<BTreeMap<[String; 2], Instant>>,
    settings: watch::Sender<Shared>,
    has_faults: AtomicBool,
}

impl Network {
    /// Replaces all cuts.
    pub fn set(&self, cuts: Cuts) {
        let (_, changed) = std::mem::replace(&mut *self.state.lock(), (cuts, CancellationToken::new()));
        changed.cancel();
    }

    /// Gives the cluster racks, before its nodes start. `runtime` must belong to no node.
    pub fn add_racks(&self, racks: Racks, runtime: Handle) {
        self.runtime.get_or_init(|| runtime);
        self.change_racks(|all| *all = racks);
    }

    /// Returns whether [`Network::add_racks`] has been called.
    pub fn has_racks(&self) -> bool {
        self.runtime.get().is_some()
    }

    /// Returns the current racks.
    pub fn racks(&self) -> Arc<Racks> {
        self.racks.lock().clone()
    }

    /// Updates the racks atomically. The change also applies to open connections.
    pub fn change_racks<T>(&self, change: impl FnOnce(&mut Racks) -> T) -> T {
        let result = change(Arc::make_mut(&mut self.racks.lock()));
        let changed = std::mem::take(&mut self.state.lock().1);
        changed.cancel();
        result
    }

    /// Returns a future that completes at the next change of the cuts or the racks.
    pub(crate) fn changed(&self) -> Cancellation {
        Cancellation::of(self.state.lock().1.clone())
    }

    /// Occupies the link from one rack to another for `duration`, once it is free. Returns when that ends.
    pub(crate) fn transmit(&self, from_to: [&str; 2], duration: Duration, now: Instant) -> Instant {
        let mut links = self.busy_until.lock();
        let busy_until = links.entry(from_to.map(str::to_owned)).or_insert(now);
        *busy_until = now.max(*busy_until) + duration;
        *busy_until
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
