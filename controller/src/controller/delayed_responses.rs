//! Delays the response to a topic change until every live broker has the new metadata.
//!
//! A client that has created a topic may ask any broker for it next. A broker reports its metadata high
//! watermark in Fetch requests, and its applied offset in heartbeats. minikafka brokers send a heartbeat
//! right after applying a topic change.
//!
//! Every wait is bounded:
//!
//! - If a broker does not fetch the records, because it is dead or partitioned, the response waits for
//!   [`FETCH_TIMEOUT_MS`].
//! - If a broker has fetched the records but not applied them, for example because its disk is slow, the
//!   response waits for [`APPLY_TIMEOUT_MS`]. The broker is then marked as late. Later responses wait for a
//!   late broker to fetch the records, but not to apply them.
//!
//! Apache Kafka brokers usually end up marked as late, because they send a heartbeat only every two seconds.
//! In ZooKeeper mode, all brokers report their progress promptly, so the mark is cleared when a broker
//! catches up.

use std::collections::{BTreeMap, VecDeque};

use tokio::sync::oneshot;

use crate::event::{DecidedResponse, Response};

/// How long a response waits for a broker to fetch the records that the response depends on. A broker syncs
/// its metadata log before its next fetch, which can take more than 100 ms on a busy disk.
const FETCH_TIMEOUT_MS: i64 = 500;
/// How long a response waits for a broker to apply the records that it has fetched.
const APPLY_TIMEOUT_MS: i64 = 2_000;

/// A broker's progress with the records that a response depends on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Progress {
    /// The broker does not know yet that the records are committed.
    Unheard,
    /// The broker knows that the records are committed.
    Known,
    /// The broker has applied the records, so its clients see them.
    Applied,
}

/// A response that is waiting for the brokers.
struct DelayedResponse {
    last_offset: i64,
    since_ms: i64,
    reply: oneshot::Sender<DecidedResponse>,
    response: Response,
}

impl DelayedResponse {
    fn send(self) {
        let Self { last_offset, reply, response, .. } = self;
        // Sending fails only if the caller has stopped waiting, which is harmless.
        let _ = reply.send(DecidedResponse { response, committed_offset: last_offset, is_rejected: false });
    }
}

/// The delayed responses, in offset order.
#[derive(Default)]
pub(crate) struct DelayedResponses {
    responses: VecDeque<DelayedResponse>,
    /// The offset of the last change that added or removed partitions. Brokers send a heartbeat immediately
    /// after they apply such a change, but not after other records. Responses therefore never wait for a
    /// later offset than this one.
    last_change: i64,
    /// The brokers that are marked as late, because they took longer than [`APPLY_TIMEOUT_MS`] to apply some
    /// records. The value is the offset of those records. Responses do not wait for a late broker to apply
    /// records.
    late: BTreeMap<i32, i64>,
}

impl DelayedResponses {
    /// Whether this kind of response is delayed, because the client may contact another broker next.
    pub(crate) fn concerns(response: &Response) -> bool {
        matches!(
            response,
            Response::CreateTopics(_) | Response::DeleteTopics(_) | Response::CreatePartitions(_)
        )
    }

    /// Records that a committed change ending at `last_offset` added or removed partitions.
    pub(crate) fn partitions_changed(&mut self, last_offset: i64) {
        self.last_change = last_offset;
    }

    /// Delays a response that depends on the committed records up to `last_offset`.
    pub(crate) fn keep(
        &mut self,
        now_ms: i64,
        last_offset: i64,
        reply: oneshot::Sender<DecidedResponse>,
        response: Response,
    ) {
        let last_offset = last_offset.min(self.last_change);
        self.responses.push_back(DelayedResponse { last_offset, since_ms: now_ms, reply, response });
    }

    /// Sends the delayed responses whose records have reached the live brokers, or whose wait has timed out.
    /// `progress(broker, offset)` says whether a broker has fetched or applied the records up to `offset`.
    pub(crate) fn release(
        &mut self,
        now_ms: i64,
        live: &[i32],
        mut progress: impl FnMut(i32, i64) -> Progress,
    ) {
        // Responses do not wait for a broker that is marked as late. Clear that mark once the broker is
        // fenced, so that responses wait for the broker again when it comes back.
        self.late.retain(|broker, _| live.contains(broker));

        // Responses are sent in order, so the first one that must wait holds back the rest.
        while let Some(response) = self.responses.front() {
            let waited_ms = now_ms - response.since_ms;
            let mut is_due = true;
            for broker in live {
                match progress(*broker, response.last_offset) {
                    Progress::Unheard if waited_ms < FETCH_TIMEOUT_MS => is_due = false,
                    Progress::Known if waited_ms < APPLY_TIMEOUT_MS && !self.late.contains_key(broker) => {
                        is_due = false
                    }
                    Progress::Known => {
                        self.late.entry(*broker).or_insert(response.last_offset);
                    }
                    Progress::Unheard | Progress::Applied => {}
                }
            }

            if !is_due {
                return;
            }
            self.responses.pop_front().into_iter().for_each(DelayedResponse::send);
        }
    }

    /// Removes the brokers that have caught up from the late brokers, so that responses wait for them again.
    /// `applied` returns a broker's applied offset.
    pub(crate) fn forget_lateness(&mut self, applied: impl Fn(i32) -> i64) {
        self.late.retain(|broker, offset| applied(*broker) < *offset);
    }

    /// Sends all responses when the controller steps down. This is safe, because their records are committed.
    pub(crate) fn release_all(&mut self) {
        self.responses.drain(..).for_each(DelayedResponse::send);
    }

    /// When to call [`DelayedResponses::release`] again, at the latest.
    pub(crate) fn next_deadline(&self, now_ms: i64) -> Option<i64> {
        let since_ms = self.responses.front()?.since_ms;
        let timeout_ms =
            if now_ms < since_ms + FETCH_TIMEOUT_MS { FETCH_TIMEOUT_MS } else { APPLY_TIMEOUT_MS };
        Some(since_ms + timeout_ms)
    }

    /// Whether no response is delayed.
    pub(crate) fn is_empty(&self) -> bool {
        self.responses.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use protocol::messages::CreateTopicsResponse;

    use super::*;

    /// Whether a response is sent after `waited_ms`, if broker 1 has applied its records and broker 2 has
    /// made `progress`.
    fn is_sent(delayed: &mut DelayedResponses, waited_ms: i64, progress: Progress) -> bool {
        let (reply, mut response) = oneshot::channel();
        delayed.partitions_changed(7);
        delayed.keep(0, 7, reply, CreateTopicsResponse::default().into());
        let of = |broker, _| if broker == 1 { Progress::Applied } else { progress };
        delayed.release(waited_ms, &[1, 2], of);
        delayed.responses.clear();
        response.try_recv().is_ok()
    }

    #[test]
    fn create_topics_response_waits_for_a_slow_broker_only_until_the_timeout() {
        let mut delayed = DelayedResponses::default();
        assert!(is_sent(&mut delayed, 0, Progress::Applied));
        assert!(!is_sent(&mut delayed, FETCH_TIMEOUT_MS - 1, Progress::Unheard));
        assert!(is_sent(&mut delayed, FETCH_TIMEOUT_MS, Progress::Unheard));
        assert!(!is_sent(&mut delayed, APPLY_TIMEOUT_MS - 1, Progress::Known));
        assert!(is_sent(&mut delayed, APPLY_TIMEOUT_MS, Progress::Known));
        assert!(is_sent(&mut delayed, 0, Progress::Known), "it was late once");
        delayed.release(0, &[1], |_, _| Progress::Applied);
        assert!(!is_sent(&mut delayed, 0, Progress::Known), "it was away since");
    }

    #[test]
    fn responses_resume_waiting_for_a_broker_that_is_no_longer_slow() {
        let mut delayed = DelayedResponses::default();
        assert!(is_sent(&mut delayed, APPLY_TIMEOUT_MS, Progress::Known));
        delayed.forget_lateness(|_| 6);
        assert!(is_sent(&mut delayed, 0, Progress::Known), "it is still behind");
        delayed.forget_lateness(|_| 7);
        assert!(!is_sent(&mut delayed, 0, Progress::Known));
    }

    #[test]
    fn unrelated_records_do_not_delay_a_create_topics_response() {
        let mut delayed = DelayedResponses::default();
        delayed.partitions_changed(7);
        let (reply, mut response) = oneshot::channel();
        delayed.keep(0, 9, reply, CreateTopicsResponse::default().into());
        let applied = 8;
        let progress = |_, offset| if offset <= applied { Progress::Applied } else { Progress::Known };
        delayed.release(0, &[1, 2], progress);
        assert!(response.try_recv().is_ok());
    }
}
