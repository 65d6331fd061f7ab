//! Delays a response until every live broker has the metadata that it reports.
//!
//! A client that has created a topic may ask any broker for it. A broker reports its high watermark of the metadata log in
//! Fetch requests, and its applied offset in heartbeats. minikafka brokers send a heartbeat right after applying such a
//! change.
//!
//! Every wait is bounded:
//!
//! - A broker that does not fetch the records, because it is dead or cut off, delays a response for [`FETCH_TIMEOUT_MS`].
//! - A broker that knows the records and has not applied them, because it creates many logs or its disk is slow, delays
//!   a response for [`APPLY_TIMEOUT_MS`]. Later responses wait only until this broker knows the records. Brokers of Apache Kafka
//!   are like this: they send a heartbeat every two seconds. In ZooKeeper mode every broker reports at once, so responses wait
//!   for it again when it has caught up.

use std::collections::{BTreeMap, VecDeque};

use tokio::sync::oneshot;

use crate::event::{DecidedResponse, Response};

/// How long a response waits for brokers that do not fetch the metadata. They sync their log first, which a busy disk can
/// stretch beyond 100 ms.
const FETCH_TIMEOUT_MS: i64 = 500;
/// How long a response waits for brokers that know its records but have not applied them.
const APPLY_TIMEOUT_MS: i64 = 2_000;

/// How far a broker is with the records of a response.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Progress {
    /// It does not know yet that they are committed.
    Unheard,
    /// It knows that they are committed.
    Known,
    /// It has applied them, so its clients see them.
    Applied,
}

/// A response that waits.
struct HeldResponse {
    last_offset: i64,
    since_ms: i64,
    reply: oneshot::Sender<DecidedResponse>,
    response: Response,
}

impl HeldResponse {
    fn send(self) {
        let Self { last_offset, reply, response, .. } = self;
        // The caller may have stopped waiting.
        let _ = reply.send(DecidedResponse { response, committed_offset: last_offset, is_refused: false });
    }
}

/// The held answers, in the order of their records.
#[derive(Default)]
pub(crate) struct Held {
    answers: VecDeque<HeldResponse>,
    /// The last record that added or removed partitions. Brokers do not hurry to report that they have applied others.
    last_change: i64,
    /// Brokers that once did not apply in time, with the offset that they were late with. Answers wait only until
    /// they know the records.
    late: BTreeMap<i32, i64>,
}

impl Held {
    /// Whether the client may take this answer to another broker.
    pub(crate) fn concerns(response: &Response) -> bool {
        matches!(
            response,
            Response::CreateTopics(_) | Response::DeleteTopics(_) | Response::CreatePartitions(_)
        )
    }

    /// Partitions were added or removed by the records up to this offset, which are committed.
    pub(crate) fn partitions_changed(&mut self, last_offset: i64) {
        self.last_change = last_offset;
    }

    /// Keeps a response. It depends on the records up to `last_offset`, which are committed.
    pub(crate) fn keep(
        &mut self,
        now_ms: i64,
        last_offset: i64,
        reply: oneshot::Sender<DecidedResponse>,
        response: Response,
    ) {
        let last_offset = last_offset.min(self.last_change);
        self.answers.push_back(HeldResponse { last_offset, since_ms: now_ms, reply, response });
    }

    /// Sends the responses that need not wait any more. `progress` tells how far a live broker is with
    /// the records up to an offset.
    pub(crate) fn release(
        &mut self,
        now_ms: i64,
        live: &[i32],
        mut progress: impl FnMut(i32, i64) -> Progress,
    ) {
        self.late.retain(|broker, _| live.contains(broker));
        while let Some(answer) = self.answers.front() {
            let waited_ms = now_ms - answer.since_ms;
            let mut is_due = true;
            for broker in live {
                match progress(*broker, answer.last_offset) {
                    Progress::Unheard if waited_ms < FETCH_TIMEOUT_MS => is_due = false,
                    Progress::Known if waited_ms < APPLY_TIMEOUT_MS && !self.late.contains_key(broker) => {
                        is_due = false
                    }
                    Progress::Known => {
                        self.late.entry(*broker).or_insert(answer.last_offset);
                    }
                    Progress::Unheard | Progress::Applied => {}
                }
            }
            if !is_due {
                return;
            }
            self.answers.pop_front().into_iter().for_each(HeldResponse::send);
        }
    }

    /// Answers wait again for the brokers that have applied what they were late with. `applied` gives the offset of a broker.
    pub(crate) fn forget_lateness(&mut self, applied: impl Fn(i32) -> i64) {
        self.late.retain(|broker, offset| applied(*broker) < *offset);
    }

    /// Sends all answers, because this controller is no longer the active one. Their records are committed.
    pub(crate) fn release_all(&mut self) {
        self.answers.drain(..).for_each(HeldResponse::send);
    }

    /// When to call [`Held::release`] again, at the latest.
    pub(crate) fn next_deadline(&self, now_ms: i64) -> Option<i64> {
        let since_ms = self.answers.front()?.since_ms;
        let timeout_ms =
            if now_ms < since_ms + FETCH_TIMEOUT_MS { FETCH_TIMEOUT_MS } else { APPLY_TIMEOUT_MS };
        Some(since_ms + timeout_ms)
    }

    /// Whether no response waits.
    pub(crate) fn is_empty(&self) -> bool {
        self.answers.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use protocol::messages::CreateTopicsResponse;

    use super::*;

    /// Whether a response leaves after `waited_ms`. Broker 1 has applied its records, broker 2 has made this `progress`.
    fn goes(held: &mut Held, waited_ms: i64, progress: Progress) -> bool {
        let (reply, mut answer) = oneshot::channel();
        held.partitions_changed(7);
        held.keep(0, 7, reply, CreateTopicsResponse::default().into());
        let of = |broker, _| if broker == 1 { Progress::Applied } else { progress };
        held.release(waited_ms, &[1, 2], of);
        held.answers.clear();
        answer.try_recv().is_ok()
    }

    #[test]
    fn every_wait_has_an_end() {
        let mut held = Held::default();
        assert!(goes(&mut held, 0, Progress::Applied));
        assert!(!goes(&mut held, FETCH_TIMEOUT_MS - 1, Progress::Unheard));
        assert!(goes(&mut held, FETCH_TIMEOUT_MS, Progress::Unheard));
        assert!(!goes(&mut held, APPLY_TIMEOUT_MS - 1, Progress::Known));
        assert!(goes(&mut held, APPLY_TIMEOUT_MS, Progress::Known));
        assert!(goes(&mut held, 0, Progress::Known), "it was late once");
        held.release(0, &[1], |_, _| Progress::Applied);
        assert!(!goes(&mut held, 0, Progress::Known), "it was away since");
    }

    #[test]
    fn a_late_broker_that_has_caught_up_is_awaited_again() {
        let mut held = Held::default();
        assert!(goes(&mut held, APPLY_TIMEOUT_MS, Progress::Known));
        held.forget_lateness(|_| 6);
        assert!(goes(&mut held, 0, Progress::Known), "it is still behind");
        held.forget_lateness(|_| 7);
        assert!(!goes(&mut held, 0, Progress::Known));
    }

    #[test]
    fn a_refusal_does_not_wait_for_other_records() {
        let mut held = Held::default();
        held.partitions_changed(7);
        let (reply, mut answer) = oneshot::channel();
        held.keep(0, 9, reply, CreateTopicsResponse::default().into());
        let applied = 8;
        let progress = |_, offset| if offset <= applied { Progress::Applied } else { Progress::Known };
        held.release(0, &[1, 2], progress);
        assert!(answer.try_recv().is_ok());
    }
}
