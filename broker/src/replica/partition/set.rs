//! Some of the replicas of a node: those that a periodic task must visit.

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};

use parking_lot::Mutex;
use tokio::sync::watch;

/// A set of replicas. It keeps none of them alive.
pub(crate) struct ReplicaSet<P> {
    /// By address, because a replica may be deleted and come again under the same name.
    members: Mutex<BTreeMap<usize, Weak<P>>>,
    has_members: watch::Sender<bool>,
}

impl<P> Default for ReplicaSet<P> {
    fn default() -> Self {
        Self { members: Mutex::default(), has_members: watch::Sender::new(false) }
    }
}

impl<P> ReplicaSet<P> {
    /// Adds the replica, or removes it.
    pub(crate) fn set(&self, replica: &Weak<P>, is_member: bool) {
        let mut members = self.members.lock();
        let was_empty = members.is_empty();
        if is_member {
            members.insert(replica.as_ptr().addr(), replica.clone());
        } else {
            members.remove(&replica.as_ptr().addr());
        }
        if members.is_empty() != was_empty {
            self.has_members.send_replace(was_empty);
        }
    }

    /// The members, in no order. Those that nobody holds any more are forgotten.
    pub(crate) fn members(&self) -> Vec<Arc<P>> {
        let mut members = self.members.lock();
        let (was_empty, mut alive) = (members.is_empty(), Vec::with_capacity(members.len()));
        members.retain(|_, member| member.upgrade().map(|member| alive.push(member)).is_some());
        if members.is_empty() && !was_empty {
            self.has_members.send_replace(false);
        }
        alive
    }

    /// Completes when the set has a member.
    pub(crate) async fn filled(&self) {
        // The sender lives as long as `self`.
        let _ = self.has_members.subscribe().wait_for(|has_members| *has_members).await;
    }
}
