//! Share sessions, which track the partitions that each member fetches from this broker, so that a request
//! only has to list the changes.
//!
//! Invariant: a session ends when the connection that opened it closes, and the member's acquired records in
//! the session's partitions are released to other members. Records in a partition that the member has removed
//! from its session stay acquired until they are acknowledged or their lock expires.

use std::collections::{BTreeMap, HashSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use net::LogPause;
use parking_lot::Mutex;
use protocol::ErrorCode;
use tokio::sync::mpsc;
use uuid::Uuid;

/// The epoch of a request that opens a session.
pub(crate) const INITIAL_EPOCH: i32 = 0;
/// The epoch of the last request of a session.
pub(crate) const FINAL_EPOCH: i32 = -1;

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
}

/// The partitions that a ShareFetch should read, according to its session.
pub(crate) struct Fetching {
    pub(crate) partitions: Vec<TopicPartition>,
    /// Set if the request has opened the session.
    pub(crate) guard: Option<SessionGuard>,
}

#[derive(Debug)]
struct Session {
    number: u64,
    /// The epoch of the next request.
    epoch: i32,
    /// The number of ShareFetch requests in this session, not counting the first. It is used to rotate the
    /// order of the partitions. The session epoch cannot be used for that, because ShareAcknowledge requests
    /// also advance it.
    fetches: usize,
    partitions: Vec<TopicPartition>,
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
        let SessionRequest { member, epoch, mut added, forgotten, has_acknowledgements } = request;
        // Deduplicate before taking the lock, which all sessions share.
        let mut new = HashSet::new();
        added.retain(|partition| new.insert(*partition));
        let forgotten: HashSet<_> = forgotten.into_iter().collect();

        let mut open = self.open.lock();
        if epoch == INITIAL_EPOCH {
            // A new session has not acquired any records that it could acknowledge.
            if has_acknowledgements {
                return Err(ErrorCode::INVALID_REQUEST);
            }

            // Remove the member's old session first, so that replacing it succeeds even at the limit.
            open.remove(&member);
            if open.len() >= self.limit {
                if self.rejection_warnings.is_over(tokio::time::Instant::now()) {
                    tracing::warn!(
                        "Refusing a share session: group.share.max.share.sessions is {}",
                        self.limit
                    );
                }
                return Err(ErrorCode::SHARE_SESSION_LIMIT_REACHED);
            }

            let number = self.next_number.fetch_add(1, Ordering::Relaxed);
            open.insert(member.clone(), Session { number, epoch: 1, fetches: 0, partitions: added.clone() });
            let guard = SessionGuard { member, number, abandoned: self.abandoned.clone() };
            return Ok(Fetching { partitions: added, guard: Some(guard) });
        }

        let session = next(&mut open, &member, epoch)?;
        if epoch == FINAL_EPOCH {
            return Ok(Fetching { partitions: Vec::new(), guard: None });
        }

        // Apply the incremental changes.
        for known in &session.partitions {
            new.remove(known);
        }
        session.partitions.extend(added.into_iter().filter(|partition| new.contains(partition)));
        // Remove the forgotten partitions last. A request may list a partition both as forgotten and as
        // added, in order to send its final acknowledgements.
        session.partitions.retain(|partition| !forgotten.contains(partition));

        let mut partitions = session.partitions.clone();
        if !partitions.is_empty() {
            // Rotate the order, so that no partition is starved.
            session.fetches = session.fetches.wrapping_add(1);
            let first = session.fetches % partitions.len();
            partitions.rotate_left(first);
        }
        Ok(Fetching { partitions, guard: None })
    }

    /// Returns the partitions in the session of a member.
    pub(crate) fn partitions(&self, member: &Member) -> Vec<TopicPartition> {
        self.open.lock().get(member).map(|session| session.partitions.clone()).unwrap_or_default()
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
        ended.map(|session| session.partitions).unwrap_or_default()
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
        }
    }

    /// A ShareAcknowledge between two fetches does not affect the rotation.
    #[test]
    fn each_share_fetch_rotates_the_partition_order() {
        let (sessions, _abandoned) = ShareSessions::new(1);
        let _opened = sessions.fetch(request("m", 0, &[A, B], &[])).unwrap();
        let firsts = [1, 3, 5, 7].map(|epoch| {
            sessions.acknowledge(&member("m"), epoch).unwrap();
            sessions.fetch(request("m", epoch + 1, &[], &[])).unwrap().partitions[0]
        });
        assert_eq!(firsts, [B, A, B, A]);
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
        assert_eq!(fetch(request("m", 1, &[B], &[])), Ok(vec![B, A]));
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
