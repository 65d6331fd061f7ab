//! The idle partitions of a fetch session. The session's requests skip such a partition until the partition
//! notifies the session of a change.
//!
//! A partition unregisters a session when it notifies it. So a session that its client has abandoned costs at
//! most one notification.

use std::mem;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use parking_lot::Mutex;

use super::{Wait, Waiters, WaitsFor};
use crate::wire::PartitionKey;

/// The change notifications that the idle partitions of one session have sent.
#[derive(Default)]
pub(crate) struct IdlePartitions(Mutex<Changes>);

#[derive(Default)]
struct Changes {
    changed: Vec<PartitionKey>,
    /// The session's waiting fetch, if there is one. It is woken when an idle partition changes.
    parked: Option<Arc<Wait>>,
}

impl IdlePartitions {
    /// Returns the partitions that have changed since the last call, and so are not idle any more. Also
    /// registers `parked` as the fetch that the next change wakes.
    pub(crate) fn take_changed(&self, parked: Option<&Arc<Wait>>) -> Vec<PartitionKey> {
        let mut changes = self.0.lock();
        changes.parked = parked.cloned();
        mem::take(&mut changes.changed)
    }
}

/// A session's entry in the waiters of a partition.
pub(super) struct IdleIn {
    session: Arc<IdlePartitions>,
    key: PartitionKey,
    waits_for: WaitsFor,
}

/// A guard that keeps a partition registered as idle in a session. The registration ends when the partition
/// changes, or when the guard is dropped.
pub(crate) struct IdleRegistration {
    waiters: Arc<Waiters>,
    entry: Arc<IdleIn>,
}

impl Waiters {
    /// Makes the partition notify `session` of the next event. Call this under the partition's lock, so that
    /// no event is missed.
    pub(crate) fn add_idle(
        self: &Arc<Self>,
        session: &Arc<IdlePartitions>,
        key: PartitionKey,
        waits_for: WaitsFor,
    ) -> IdleRegistration {
        let entry = Arc::new(IdleIn { session: session.clone(), key, waits_for });
        self.idle.lock().push(entry.clone());
        self.count.fetch_add(1, Ordering::SeqCst);
        IdleRegistration { waiters: self.clone(), entry }
    }

    /// Whether a session waits for `event`.
    pub(super) fn has_idle(&self, event: WaitsFor) -> bool {
        self.idle.lock().iter().any(|entry| entry.waits_for == event)
    }

    /// Notifies the sessions that wait for `event`, or all sessions if it is `None`, and unregisters them.
    /// Calls `wake` for each of these sessions that has a waiting fetch.
    pub(super) fn notify_idle(&self, event: Option<WaitsFor>, mut wake: impl FnMut(&Arc<Wait>)) {
        let is_waiting = |entry: &mut Arc<IdleIn>| event.is_none_or(|event| event == entry.waits_for);
        for entry in self.idle.lock().extract_if(.., is_waiting) {
            self.count.fetch_sub(1, Ordering::SeqCst);

            let mut changes = entry.session.0.lock();
            changes.changed.push(entry.key.clone());
            changes.parked.iter().for_each(&mut wake);
        }
    }
}

impl Drop for IdleRegistration {
    fn drop(&mut self) {
        let mut idle = self.waiters.idle.lock();
        if let Some(at) = idle.iter().position(|entry| Arc::ptr_eq(entry, &self.entry)) {
            idle.swap_remove(at);
            self.waiters.count.fetch_sub(1, Ordering::SeqCst);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::tests::is_woken;
    use super::*;
    use crate::wire::TopicKey;

    fn key(index: i32) -> PartitionKey {
        (TopicKey::Name("t".into()), index)
    }

    /// A follower's session is notified of an append, and a consumer's session of a new high watermark.
    #[test]
    fn idle_partition_notifies_each_fetch_session_once() {
        let (waiters, wait) = (Arc::new(Waiters::default()), Wait::for_bytes(100));
        let [consumer, follower] = [(); 2].map(|()| Arc::new(IdlePartitions::default()));
        let _places = [(&consumer, WaitsFor::Commits), (&follower, WaitsFor::Appends)]
            .map(|(session, waits_for)| waiters.add_idle(session, key(3), waits_for));
        assert_eq!(follower.take_changed(Some(&wait)), []);
        waiters.appended();
        waiters.appended();
        assert!(is_woken(&wait));
        assert_eq!((follower.take_changed(None), consumer.take_changed(None)), (vec![key(3)], vec![]));
        waiters.readable(1);
        assert_eq!(consumer.take_changed(None), [key(3)]);
        assert_eq!(waiters.count.load(Ordering::SeqCst), 0);
    }

    #[test]
    fn dropping_an_old_idle_registration_does_not_remove_a_newer_one() {
        let (waiters, session) = (Arc::new(Waiters::default()), Arc::new(IdlePartitions::default()));
        let old = waiters.add_idle(&session, key(0), WaitsFor::Commits);
        waiters.wake_all();
        let _new = waiters.add_idle(&session, key(0), WaitsFor::Commits);
        drop((old, waiters.add_idle(&session, key(1), WaitsFor::Commits)));
        waiters.wake_all();
        assert_eq!(session.take_changed(None), [key(0), key(0)]);
    }
}
