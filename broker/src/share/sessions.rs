//! Share sessions, which track the partitions that each member fetches from this broker, so that a request
//! only has to list the changes.
//!
//! A fetch skips the session's *idle* partitions, whose records have all been handed out. Such a partition notifies
//! the session when that changes. After a change of the metadata or a pause of the member, no partition is idle.
//!
//! Invariant: a session ends when the connection that opened it closes, and the member's acquired records in
//! the session's partitions are released to other members. Records in a partition that the member has removed
//! from its session stay acquired until they are acknowledged or their lock expires.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use net::LogPause;
use parking_lot::Mutex;
use protocol::ErrorCode;
use tokio::sync::mpsc;
use tokio::time::Instant;
use uuid::Uuid;

use crate::replica::waiters::{IdlePartitions, IdleRegistration, Wait};
use crate::wire::TopicKey;

/// The epoch of a request that opens a session.
pub(crate) const INITIAL_EPOCH: i32 = 0;
/// The epoch of the last request of a session.
pub(crate) const FINAL_EPOCH: i32 = -1;

/// After this long without a fetch, a share partition's state is checked against the share coordinator. The
/// group may have been empty in the meantime, which allows an administrator to change its offsets.
pub(super) const PAUSE_BEFORE_RECHECK: Duration = Duration::from_secs(1);

/// A partition of a topic.
pub(crate) type TopicPartition = (Uuid, i32);

/// A member of a share group.
#[derive(Clone, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub(crate) struct Member {
    pub(crate) group: Arc<str>,
    pub(crate) id: Arc<str>,
}

/// The part of a ShareFetch that concerns the session.
#[derive(Clone, Debug)]
pub(crate) struct SessionRequest {
    pub(crate) member: Member,
    pub(crate) epoch: i32,
    pub(crate) added: Vec<TopicPartition>,
    pub(crate) forgotten: Vec<TopicPartition>,
    pub(crate) has_acknowledgements: bool,
    /// The offset of the broker's metadata.
    pub(crate) metadata_offset: i64,
}

/// The partitions that a ShareFetch should read, according to its session.
pub(crate) struct Fetching {
    /// The partitions that are not idle.
    pub(crate) partitions: Vec<TopicPartition>,
    /// Those of them that were idle until now, while the member kept fetching.
    pub(crate) woken: Vec<TopicPartition>,
    /// Collects the changes of idle partitions, and identifies the session. `None` if it has no partitions.
    pub(crate) changes: Option<Arc<IdlePartitions>>,
    /// Set if the request has opened the session.
    pub(crate) guard: Option<SessionGuard>,
}

struct Session {
    number: u64,
    /// The epoch of the next request.
    epoch: i32,
    partitions: HashSet<TopicPartition>,
    /// The partitions that are not idle. The one that has waited longest for its turn is first.
    active: Vec<TopicPartition>,
    /// The others, each registered with its log and with its share partition.
    idle: HashMap<TopicPartition, [IdleRegistration; 2]>,
    changes: Arc<IdlePartitions>,
    /// The metadata that the last fetch has seen.
    metadata_offset: i64,
    last_fetch_end: Instant,
}

impl Session {
    fn new(number: u64, metadata_offset: i64) -> Self {
        Self {
            number,
            epoch: 1,
            partitions: HashSet::new(),
            active: Vec::new(),
            idle: HashMap::new(),
            changes: Arc::default(),
            metadata_offset,
            last_fetch_end: Instant::now(),
        }
    }

    fn change(&mut self, added: Vec<TopicPartition>, forgotten: &[TopicPartition]) {
        self.active.extend(added.into_iter().filter(|partition| self.partitions.insert(*partition)));

        // Remove the forgotten partitions last. A request may list a partition both as forgotten and as
        // added, in order to send its final acknowledgements.
        for partition in forgotten {
            self.partitions.remove(partition);
            self.idle.remove(partition);
        }
        if !forgotten.is_empty() {
            self.active.retain(|partition| self.partitions.contains(partition));
        }
    }

    /// Makes the idle partitions that have changed active, and returns them. The next change wakes `wait`.
    fn wake_changed(&mut self, wait: Option<&Arc<Wait>>) -> Vec<TopicPartition> {
        let changed = self.changes.take_changed(wait).into_iter().filter_map(|key| match key {
            (TopicKey::Id(topic), index) => Some((topic, index)),
            (TopicKey::Name(_), _) => None,
        });
        let woken: Vec<_> = changed.filter(|partition| self.idle.remove(partition).is_some()).collect();
        self.active.extend(&woken);
        woken
    }

    fn wake_all(&mut self) -> Vec<TopicPartition> {
        let mut woken: Vec<_> = self.idle.drain().map(|(partition, _)| partition).collect();
        woken.sort_unstable();
        self.active.extend(&woken);
        woken
    }

    fn fetching(&self, woken: Vec<TopicPartition>, guard: Option<SessionGuard>) -> Fetching {
        let changes = (!self.partitions.is_empty()).then(|| self.changes.clone());
        Fetching { partitions: self.active.clone(), woken, changes, guard }
    }

    /// All partitions, in a fixed order.
    fn listed(&self) -> Vec<TopicPartition> {
        let mut partitions: Vec<_> = self.partitions.iter().copied().collect();
        partitions.sort_unstable();
        partitions
    }
}

/// All share sessions of this broker.
pub(crate) struct ShareSessions {
    /// The maximum number of open sessions (`group.share.max.share.sessions`).
    limit: usize,
    rejection_warnings: LogPause,
    open: Mutex<BTreeMap<Member, Session>>,
    /// The number that will identify the next session. Numbers are never reused.
    next_number: AtomicU64,
    abandoned: mpsc::UnboundedSender<(Member, u64)>,
}

/// Ends a session when dropped. The connection that opened the session owns this guard.
pub(crate) struct SessionGuard {
    member: Member,
    number: u64,
    abandoned: mpsc::UnboundedSender<(Member, u64)>,
}

impl Drop for SessionGuard {
    fn drop(&mut self) {
        // Sending fails only if the broker has shut down.
        let _ = self.abandoned.send((self.member.clone(), self.number));
    }
}

impl ShareSessions {
    /// Creates an empty session cache. Also returns a channel that reports the member and the session number
    /// of each session whose connection has closed.
    pub(crate) fn new(limit: usize) -> (Self, mpsc::UnboundedReceiver<(Member, u64)>) {
        let (abandoned, receiver) = mpsc::unbounded_channel();
        (
            Self {
                limit,
                rejection_warnings: LogPause::default(),
                open: Mutex::default(),
                next_number: AtomicU64::new(0),
                abandoned,
            },
            receiver,
        )
    }

    /// Opens or updates the session of a ShareFetch, and returns the partitions to fetch. The final request
    /// of a session fetches none.
    pub(crate) fn fetch(&self, request: SessionRequest) -> Result<Fetching, ErrorCode> {
        let SessionRequest { member, epoch, added, forgotten, has_acknowledgements, metadata_offset } =
            request;
        let mut open = self.open.lock();
        if epoch == INITIAL_EPOCH {
            // A new session has not acquired any records that it could acknowledge.
            if has_acknowledgements {
                return Err(ErrorCode::INVALID_REQUEST);
            }

            // Remove the member's old session first, so that replacing it succeeds even at the limit.
            open.remove(&member);
            if open.len() >= self.limit {
                if self.rejection_warnings.is_over(Instant::now()) {
                    tracing::warn!(
                        "Refusing a share session: group.share.max.share.sessions is {}",
                        self.limit
                    );
                }
                return Err(ErrorCode::SHARE_SESSION_LIMIT_REACHED);
            }

            let number = self.next_number.fetch_add(1, Ordering::Relaxed);
            let mut session = Session::new(number, metadata_offset);
            session.change(added, &[]);

            let guard = SessionGuard { member: member.clone(), number, abandoned: self.abandoned.clone() };
            let fetching = session.fetching(Vec::new(), Some(guard));
            open.insert(member, session);
            return Ok(fetching);
        }

        let session = next(&mut open, &member, epoch)?;
        if epoch == FINAL_EPOCH {
            return Ok(Fetching { partitions: Vec::new(), woken: Vec::new(), changes: None, guard: None });
        }
        session.change(added, &forgotten);

        // ACLs, group settings and leaders change without a notification from a partition.
        let has_paused = session.last_fetch_end.elapsed() >= PAUSE_BEFORE_RECHECK;
        let has_new_metadata =
            std::mem::replace(&mut session.metadata_offset, metadata_offset) != metadata_offset;
        let mut woken = session.wake_changed(None);
        if has_paused || has_new_metadata {
            woken.extend(session.wake_all());
        }

        Ok(session.fetching(if has_paused { Vec::new() } else { woken }, None))
    }

    /// Returns the idle partitions that have changed during a fetch, which are active from now on. The next change
    /// wakes `wait`.
    pub(crate) fn wake_changed(
        &self,
        member: &Member,
        changes: &Arc<IdlePartitions>,
        wait: &Arc<Wait>,
    ) -> Vec<TopicPartition> {
        let mut open = self.open.lock();
        let session = open.get_mut(member).filter(|session| Arc::ptr_eq(&session.changes, changes));
        session.map(|session| session.wake_changed(Some(wait))).unwrap_or_default()
    }

    /// Ends a fetch, which has handed out records of the partitions in `served`, and found those in `idle` to be idle.
    pub(crate) fn end_fetch(
        &self,
        member: &Member,
        changes: &Arc<IdlePartitions>,
        served: &HashSet<TopicPartition>,
        idle: Vec<(TopicPartition, [IdleRegistration; 2])>,
    ) {
        let mut open = self.open.lock();
        let Some(session) = open.get_mut(member).filter(|session| Arc::ptr_eq(&session.changes, changes))
        else {
            return;
        };

        session.idle.extend(idle.into_iter().filter(|(partition, _)| session.partitions.contains(partition)));
        session.active.retain(|partition| !session.idle.contains_key(partition));
        session.active.sort_by_key(|partition| served.contains(partition));
        session.last_fetch_end = Instant::now();
    }

    /// Returns the partitions in the session of a member.
    pub(crate) fn partitions(&self, member: &Member) -> Vec<TopicPartition> {
        self.open.lock().get(member).map(Session::listed).unwrap_or_default()
    }

    /// Calls `then` if the group has no session. No session can be opened during the call.
    pub(super) fn if_unused(&self, group: &str, then: impl FnOnce()) {
        let open = self.open.lock();
        let first = Member { group: group.into(), id: "".into() };
        if open.range(first..).next().is_none_or(|(member, _)| *member.group != *group) {
            then();
        }
    }

    /// Returns the number of sessions, and the total number of partitions in those sessions.
    pub(super) fn size(&self) -> (usize, usize) {
        let open = self.open.lock();
        (open.len(), open.values().map(|session| session.partitions.len()).sum())
    }

    /// Validates and advances the session epoch for a ShareAcknowledge, which cannot open a session.
    pub(crate) fn acknowledge(&self, member: &Member, epoch: i32) -> Result<(), ErrorCode> {
        match epoch {
            INITIAL_EPOCH => Err(ErrorCode::INVALID_SHARE_SESSION_EPOCH),
            _ => next(&mut self.open.lock(), member, epoch).map(|_| ()),
        }
    }

    /// Ends a member's session, and returns its partitions. If `number` is given, only that session is ended,
    /// not a newer one.
    pub(crate) fn end(&self, member: &Member, number: Option<u64>) -> Vec<TopicPartition> {
        let mut open = self.open.lock();
        let is_meant =
            open.get(member).is_some_and(|session| number.is_none_or(|number| number == session.number));
        let ended = is_meant.then(|| open.remove(member)).flatten();
        ended.as_ref().map(Session::listed).unwrap_or_default()
    }
}

/// Looks up a member's session. Unless `epoch` is [`FINAL_EPOCH`], also validates and advances the session
/// epoch.
fn next<'a>(
    open: &'a mut BTreeMap<Member, Session>,
    member: &Member,
    epoch: i32,
) -> Result<&'a mut Session, ErrorCode> {
    let session = open.get_mut(member).ok_or(ErrorCode::SHARE_SESSION_NOT_FOUND)?;
    if epoch == FINAL_EPOCH {
        return Ok(session);
    }
    if session.epoch != epoch {
        return Err(ErrorCode::INVALID_SHARE_SESSION_EPOCH);
    }
    session.epoch = epoch.checked_add(1).unwrap_or(1);
    Ok(session)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::replica::waiters::{Waiters, WaitsFor};

    const A: TopicPartition = (Uuid::from_u128(1), 0);
    const B: TopicPartition = (Uuid::from_u128(1), 1);

    fn member(id: &str) -> Member {
        Member { group: "g".into(), id: id.into() }
    }

    fn request(
        id: &str,
        epoch: i32,
        added: &[TopicPartition],
        forgotten: &[TopicPartition],
    ) -> SessionRequest {
        SessionRequest {
            member: member(id),
            epoch,
            added: added.to_vec(),
            forgotten: forgotten.to_vec(),
            has_acknowledgements: false,
            metadata_offset: 0,
        }
    }

    #[test]
    fn partition_with_a_backlog_takes_turns_with_one_that_drains_and_refills() {
        let (sessions, _abandoned) = ShareSessions::new(1);
        let opened = sessions.fetch(request("m", 0, &[A, B], &[])).unwrap();
        let (changes, waiters) = (opened.changes.unwrap(), Arc::<Waiters>::default());
        let register = |()| waiters.add_idle(&changes, (TopicKey::Id(B.0), B.1), WaitsFor::Commits);

        let served = [1, 2, 3, 4].map(|epoch| {
            let first = sessions.fetch(request("m", epoch, &[], &[])).unwrap().partitions[0];
            let idle = (first == B).then(|| (B, [(); 2].map(register)));
            sessions.end_fetch(&member("m"), &changes, &[first].into(), idle.into_iter().collect());
            waiters.readable(1);
            first
        });
        assert_eq!(served, [A, B, A, B]);
    }

    #[test]
    fn idle_partition_is_skipped_until_it_or_the_metadata_changes() {
        let (sessions, _abandoned) = ShareSessions::new(1);
        let opened = sessions.fetch(request("m", 0, &[A, B], &[])).unwrap();
        let (changes, waiters) = (opened.changes.unwrap(), [(); 2].map(|()| Arc::<Waiters>::default()));
        let idle = |(topic, index), waiters: &Arc<Waiters>| {
            let register = |()| waiters.add_idle(&changes, (TopicKey::Id(topic), index), WaitsFor::Commits);
            ((topic, index), [(); 2].map(register))
        };

        sessions.end_fetch(
            &member("m"),
            &changes,
            &HashSet::new(),
            vec![idle(A, &waiters[0]), idle(B, &waiters[1])],
        );
        assert_eq!(sessions.fetch(request("m", 1, &[A], &[])).unwrap().partitions, []);

        waiters[1].readable(1);
        assert_eq!(sessions.fetch(request("m", 2, &[], &[])).unwrap().partitions, [B]);

        let newer = SessionRequest { metadata_offset: 1, ..request("m", 3, &[], &[]) };
        assert_eq!(sessions.fetch(newer).unwrap().partitions, [B, A]);
    }

    /// This takes minutes if each partition is compared with each other one.
    #[test]
    fn large_session_deduplicates_its_partitions_quickly() {
        let (sessions, _abandoned) = ShareSessions::new(1);
        assert_eq!(sessions.fetch(request("m", 0, &[A, A], &[])).unwrap().partitions, [A]);
        let many: Vec<_> = (0..300_000).map(|partition| (A.0, partition)).collect();
        assert_eq!(sessions.fetch(request("m", 1, &many, &[])).unwrap().partitions.len(), many.len());
        assert_eq!(sessions.fetch(request("m", 2, &[], &many[1..])).unwrap().partitions, [A]);
    }

    #[test]
    fn share_session_keeps_its_partitions_between_fetches() {
        let (sessions, mut abandoned) = ShareSessions::new(1);
        let fetch = |request| sessions.fetch(request).map(|fetching| fetching.partitions);
        let opened = sessions.fetch(request("m", 0, &[A], &[])).unwrap();
        assert_eq!(opened.partitions, [A]);
        assert_eq!(fetch(request("m", 1, &[B], &[])), Ok(vec![A, B]));
        assert_eq!(fetch(request("m", 1, &[], &[])), Err(ErrorCode::INVALID_SHARE_SESSION_EPOCH));
        assert_eq!(fetch(request("m", 2, &[], &[A])), Ok(vec![B]));
        assert_eq!(sessions.acknowledge(&member("m"), 3), Ok(()));
        assert_eq!(fetch(request("n", 0, &[A], &[])), Err(ErrorCode::SHARE_SESSION_LIMIT_REACHED));
        assert_eq!(fetch(request("n", 1, &[], &[])), Err(ErrorCode::SHARE_SESSION_NOT_FOUND));

        let again = sessions.fetch(request("m", 0, &[A], &[])).unwrap();
        drop(opened.guard);
        let (of, number) = abandoned.try_recv().unwrap();
        assert_eq!(sessions.end(&of, Some(number)), [], "the member has a newer session");
        assert_eq!(sessions.end(&member("m"), None), [A]);
        let third = sessions.fetch(request("m", 0, &[A], &[])).unwrap();
        drop(again.guard);
        let (of, number) = abandoned.try_recv().unwrap();
        assert_eq!(sessions.end(&of, Some(number)), [], "the member has a newer session");
        drop(third.guard);
        let (of, number) = abandoned.try_recv().unwrap();
        assert_eq!(sessions.end(&of, Some(number)), [A]);
    }
}
