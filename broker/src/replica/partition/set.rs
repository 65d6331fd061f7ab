//! A subset of a node's replicas, such as those that a periodic task must process.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Weak};

use parking_lot::Mutex;
use tokio::sync::watch;

/// A set of weak references to replicas.
pub(crate) struct ReplicaSet<P> {
    /// The key is the replica's memory address, because a replica may be deleted and recreated under the same
    /// name. The value is a sequence number, which gives the order in which members were added, and the
    /// replica.
    members: Mutex<BTreeMap<usize, (u64, Weak<P>)>>,
    joined: AtomicU64,
    has_members: watch::Sender<bool>,
}

impl<P> Default for ReplicaSet<P> {
    fn default() -> Self {
        Self { members: Mutex::default(), joined: AtomicU64::new(0), has_members: watch::Sender::new(false) }
    }
}

impl<P> ReplicaSet<P> {
    /// Adds the replica if `is_member` is true, and otherwise removes it.
    pub(crate) fn set(&self, replica: &Weak<P>, is_member: bool) {
        let mut members = self.members.lock();
        let was_empty = members.is_empty();

        if is_member {
            let number = self.joined.fetch_add(1, Ordering::Relaxed);
            members.insert(replica.as_ptr().addr(), (number, replica.clone()));
        } else {
            members.remove(&replica.as_ptr().addr());
        }

        if members.is_empty() != was_empty {
            self.has_members.send_replace(was_empty);
        }
    }

    /// Returns the members in the order in which they have joined, and removes those that have been dropped.
    pub(crate) fn members(&self) -> Vec<Arc<P>> {
        let mut members = self.members.lock();
        let was_empty = members.is_empty();

        let mut alive = Vec::with_capacity(members.len());
        members.retain(|_, (number, member)| {
            let Some(member) = member.upgrade() else { return false };
            alive.push((*number, member));
            true
        });

        if members.is_empty() && !was_empty {
            self.has_members.send_replace(false);
        }
        drop(members);

        // Sort by the order in which the members were added. The map is ordered by memory address, which
        // differs from run to run, and a simulation must be repeatable.
        alive.sort_unstable_by_key(|(number, _)| *number);
        alive.into_iter().map(|(_, member)| member).collect()
    }

    /// Completes when the set has a member.
    pub(crate) async fn wait_for_member(&self) {
        // The sender lives as long as `self`.
        let _ = self.has_members.subscribe().wait_for(|has_members| *has_members).await;
    }
}
