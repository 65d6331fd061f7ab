//! The share session with one broker: chooses the next request, and handles failed acknowledgements. No IO.
//!
//! Each request increments the session epoch, and lists only the partitions that have changed. After a failed
//! request, the next one opens a new session.
//!
//! Invariants:
//! - An acknowledgement goes to the broker that delivered the record, even if the assignment has changed.
//! - A failed acknowledgement is either retried while its lock may still be held, or reported.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use protocol::ErrorCode;

use super::Partition;
use super::locks::{Locks, Outgoing};
use crate::error::{Error, Result};
use crate::target::is_elsewhere;

/// The epoch of the request that opens a session. That request cannot carry acknowledgements.
const INITIAL_EPOCH: i32 = 0;
/// The epoch of the request that closes a session.
const FINAL_EPOCH: i32 = -1;
/// The maximum fetch wait while the member holds records, whose acknowledgements cannot be sent until the
/// fetch returns.
const WAIT_WHILE_HOLDING: Duration = Duration::from_millis(500);

/// The next request: a ShareFetch, or a ShareAcknowledge if there is no `fetch`.
#[derive(Debug)]
pub(super) struct Request {
    pub(super) epoch: i32,
    pub(super) acknowledgements: Outgoing,
    /// Whether the acknowledgements only renew locks.
    pub(super) is_renewal: bool,
    pub(super) fetch: Option<Fetch>,
}

#[derive(Debug)]
pub(super) struct Fetch {
    pub(super) added: BTreeSet<Partition>,
    pub(super) forgotten: BTreeSet<Partition>,
    /// An upper limit on the fetch wait, which applies in addition to `fetch.max.wait.ms`. `None` if the
    /// request only reopens the session and acquires no records.
    pub(super) max_wait: Option<Duration>,
    pub(super) max_records: usize,
}

#[derive(Debug, Default)]
pub(super) struct Session {
    epoch: i32,
    partitions: BTreeSet<Partition>,
    /// The partitions of a fetch that the consumer has requested, but that has not been sent yet.
    pub(super) pending_fetch: Option<BTreeSet<Partition>>,
    /// How many records that fetch may acquire.
    pub(super) max_records: usize,
    pub(super) locks: Locks,
    /// The first permanent acknowledgement failure since the consumer last ran out of records.
    pub(super) failure: Option<Error>,
}

impl Session {
    /// Returns the next request, if one is needed. The caller must report the request's result before calling
    /// this again.
    pub(super) fn next(&mut self, is_closing: bool, now: Instant) -> Option<Request> {
        if is_closing {
            self.pending_fetch = None;
        }

        self.locks.release_waiting(now);
        let renewals = if is_closing { Outgoing::new() } else { self.locks.due_renewals(now) };

        // Acknowledgements need an open session, so open one first without acquiring records.
        let mut request =
            Request { epoch: self.epoch, acknowledgements: Outgoing::new(), is_renewal: false, fetch: None };
        if self.epoch == INITIAL_EPOCH && (self.locks.has_unsent() || !renewals.is_empty()) {
            request.fetch = Some(self.fetch(self.partitions.clone(), None));
            return Some(request);
        }
        if !renewals.is_empty() {
            return Some(Request { acknowledgements: renewals, is_renewal: true, ..request });
        }

        // If the acknowledgements need several requests, do not delay them with a fetch.
        request.acknowledgements = self.locks.take();
        if self.locks.has_unsent() {
            return Some(request);
        }

        // Piggyback the acknowledgements on a fetch only if the fetch includes all their partitions, because
        // every partition listed in a ShareFetch is added to the session.
        let covers = |partitions: &mut BTreeSet<_>| {
            request.acknowledgements.keys().all(|key| partitions.contains(key))
        };
        if let Some(partitions) = self.pending_fetch.take_if(covers) {
            let max_wait = if self.locks.holds_any(now) { WAIT_WHILE_HOLDING } else { Duration::MAX };
            request.fetch = Some(self.fetch(partitions, Some(max_wait)));
        } else if request.acknowledgements.is_empty() {
            // The request that closes the session carries no acknowledgements. Closing releases the
            // acquisition locks, so a failed acknowledgement could not be retried.
            return (is_closing && self.epoch != INITIAL_EPOCH)
                .then_some(Request { epoch: FINAL_EPOCH, ..request });
        }
        Some(request)
    }

    fn fetch(&mut self, partitions: BTreeSet<Partition>, max_wait: Option<Duration>) -> Fetch {
        let mut known = std::mem::replace(&mut self.partitions, partitions);
        if self.epoch == INITIAL_EPOCH {
            known.clear();
        }

        let max_records = max_wait.map_or(0, |_| self.max_records);
        Fetch {
            added: &self.partitions - &known,
            forgotten: &known - &self.partitions,
            max_wait,
            max_records,
        }
    }

    /// Handles a response, given the `result` of each partition's acknowledgements. Returns whether any
    /// acknowledgements will be retried.
    pub(super) fn succeeded(
        &mut self,
        request: Request,
        result: impl Fn(&Partition) -> Result<()>,
        now: Instant,
    ) -> bool {
        // The epoch wraps to 1, because 0 would open a new session.
        self.epoch = request.epoch.checked_add(1).unwrap_or(1);
        if !request.is_renewal {
            return self.complete_acknowledgements(request.acknowledgements, result, now);
        }

        let mut retries = false;
        for (partition, (expiry, renewals)) in &request.acknowledgements {
            match result(partition) {
                Ok(()) => self.locks.renewed(*partition, renewals, true, now),
                Err(error) if may_keep_locks(&error) && Some(now) < *expiry => retries = true,
                Err(error) if error.code().is_some_and(has_moved) => {
                    self.locks.lose(|lost| lost == partition)
                }
                Err(error) => {
                    tracing::warn!(
                        "the locks of records of partition {} cannot be renewed: {error}",
                        partition.1
                    );
                    self.locks.renewed(*partition, renewals, false, now);
                }
            }
        }
        retries
    }

    /// Handles the failure of a whole request.
    pub(super) fn failed(&mut self, request: Request, error: &Error, now: Instant) {
        self.epoch = INITIAL_EPOCH;
        self.locks.lose(|_| !may_keep_locks(error));
        if request.is_renewal {
            return;
        }

        // A request that opens a session carries no acknowledgements, so apply its error to those that would
        // have been sent next.
        let failed =
            if request.epoch == INITIAL_EPOCH { self.locks.take() } else { request.acknowledgements };
        self.complete_acknowledgements(failed, |_| Err(error.clone()), now);
    }

    /// Requeues the failed acknowledgements that can be retried, and reports the rest. Returns whether any
    /// were requeued.
    fn complete_acknowledgements(
        &mut self,
        sent: Outgoing,
        result: impl Fn(&Partition) -> Result<()>,
        now: Instant,
    ) -> bool {
        let mut retries = false;
        for (partition, (expiry, acknowledgements)) in sent {
            let Err(error) = result(&partition) else { continue };
            if let Some(expiry) = expiry.filter(|expiry| now < *expiry && may_keep_locks(&error)) {
                self.locks.queue(partition, expiry, acknowledgements);
                retries = true;
            } else {
                tracing::warn!(
                    "acknowledged records of partition {} may be redelivered: {error}",
                    partition.1
                );
                self.failure.get_or_insert(error);
            }
        }
        retries
    }
}

/// Returns whether the member may still hold its acquisition locks after this error, so that a retry can
/// succeed. A broker releases the locks when the connection closes or the partition's leadership moves.
fn may_keep_locks(error: &Error) -> bool {
    matches!(error, Error::Refused { code, .. } if code.is_retriable() && !has_moved(*code))
}

/// Returns whether a partition's error code means that the cached metadata of the topic is out of date.
pub(super) fn has_moved(code: ErrorCode) -> bool {
    is_elsewhere(code) || code == ErrorCode::UNKNOWN_TOPIC_ID
}

#[cfg(test)]
mod tests {
    use uuid::Uuid;

    use super::*;

    #[test]
    fn share_session_lists_only_changed_partitions() {
        let partitions =
            |indexes: &[i32]| BTreeSet::from_iter(indexes.iter().map(|index| (Uuid::nil(), *index)));
        let now = Instant::now();
        let fetch = |session: &mut Session, selected: &[i32]| {
            session.pending_fetch = Some(partitions(selected));
            let mut request = session.next(false, now).unwrap();
            let (epoch, fetch) = (request.epoch, request.fetch.take().unwrap());
            session.succeeded(request, |_| Ok(()), now);
            (epoch, fetch.added, fetch.forgotten)
        };
        let mut session = Session::default();
        assert_eq!(fetch(&mut session, &[0, 1]), (0, partitions(&[0, 1]), partitions(&[])));
        session.epoch = i32::MAX;
        assert_eq!(fetch(&mut session, &[1, 2]), (i32::MAX, partitions(&[2]), partitions(&[0])));
        assert_eq!(session.epoch, 1);
        assert!(session.next(false, now).is_none());
        let last = session.next(true, now).unwrap();
        assert_eq!(last.epoch, FINAL_EPOCH);
        session.failed(last, &Error::Closed, now);
        assert_eq!(fetch(&mut session, &[1]), (0, partitions(&[1]), partitions(&[])));
    }
}
