//! The writes that are waiting for their records to be committed or synced.
//!
//! A batch's result is stored as soon as its wait ends. It would be too late to compute the result when the
//! response is sent: by then the broker may have lost and regained the leadership, and the log may have other
//! records at the same offsets.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use parking_lot::Mutex;
use protocol::ErrorCode;
use smallvec::SmallVec;
use tokio::sync::Notify;
use tokio::time::{Instant, timeout_at};

/// The results of the batches of one Produce request, which are filled in as the batches are committed or
/// fail.
#[derive(Debug, Default)]
pub(crate) struct PendingAck {
    results: Mutex<BatchResults>,
    all_complete: Notify,
}

#[derive(Debug, Default)]
struct BatchResults {
    /// The result of each batch, in the order of the request. `None` while a batch is still waiting.
    by_index: SmallVec<Option<ErrorCode>, 4>,
    /// The number of batches that have no result yet.
    pending: usize,
    /// Whether the request's timeout applies to any batch.
    times_out: bool,
}

impl PendingAck {
    /// Waits until every batch has its result.
    pub(crate) async fn completed(&self) {
        while self.results.lock().pending > 0 {
            self.all_complete.notified().await;
        }
    }

    /// Like [`PendingAck::completed`], but gives up at the deadline if a timeout applies to any batch.
    pub(crate) async fn completed_or_late(&self, deadline: Instant) {
        let times_out = self.results.lock().times_out;
        if times_out {
            let _ = timeout_at(deadline, self.completed()).await;
        } else {
            self.completed().await;
        }
    }

    fn add(&self, times_out: bool) -> usize {
        let mut results = self.results.lock();
        results.times_out |= times_out;
        results.by_index.push(None);
        results.pending += 1;
        results.by_index.len() - 1
    }

    fn complete(&self, index: usize, result: ErrorCode) {
        let mut results = self.results.lock();
        results.by_index[index] = Some(result);
        results.pending -= 1;
        let is_last = results.pending == 0;
        drop(results);

        if is_last {
            self.all_complete.notify_one();
        }
    }
}

/// The waiting batches of one partition. Batches are added and committed under the partition's lock. They may
/// be failed or removed without it.
#[derive(Debug, Default)]
pub(crate) struct AckQueue {
    /// The number of waiting batches. If it is 0, a new high watermark costs only one atomic load.
    len: AtomicUsize,
    waiting: Mutex<Waiting>,
}

#[derive(Debug, Default)]
struct Waiting {
    next: u64,
    /// The key is the offset that the batch waits for, plus a sequence number that keeps the
    /// keys unique. The value is the request and the index of the batch in it.
    batches: BTreeMap<(i64, u64), (Arc<PendingAck>, usize)>,
}

impl AckQueue {
    /// Adds a batch. It is complete when `offset` is reached.
    pub(crate) fn add(self: &Arc<Self>, offset: i64, times_out: bool, ack: &Arc<PendingAck>) -> AckEntry {
        let index = ack.add(times_out);

        let mut waiting = self.waiting.lock();
        let key = (offset, waiting.next);
        waiting.next += 1;
        waiting.batches.insert(key, (ack.clone(), index));
        self.len.store(waiting.batches.len(), Ordering::Release);

        AckEntry { queue: self.clone(), key, ack: ack.clone(), index }
    }

    /// Completes the batches that wait for `offset` or a lower one.
    pub(crate) fn reached(&self, offset: i64) {
        if self.len.load(Ordering::Acquire) > 0 {
            self.complete(offset, ErrorCode::NONE);
        }
    }

    /// Fails all waiting batches with `error`.
    pub(crate) fn fail(&self, error: ErrorCode) {
        self.complete(i64::MAX, error);
    }

    fn complete(&self, up_to: i64, result: ErrorCode) {
        let mut waiting = self.waiting.lock();
        while let Some(first) = waiting.batches.first_entry().filter(|first| first.key().0 <= up_to) {
            let (ack, index) = first.remove();
            ack.complete(index, result);
        }

        self.len.store(waiting.batches.len(), Ordering::Release);
    }
}

/// A batch's entry in the queue of its partition. Dropping it removes the batch from the queue.
#[derive(Debug)]
pub(crate) struct AckEntry {
    queue: Arc<AckQueue>,
    key: (i64, u64),
    ack: Arc<PendingAck>,
    index: usize,
}

impl AckEntry {
    /// The batch's error code for the Produce response. `None` while the batch is waiting.
    pub(crate) fn result(&self) -> Option<ErrorCode> {
        self.ack.results.lock().by_index[self.index]
    }
}

impl Drop for AckEntry {
    fn drop(&mut self) {
        let mut waiting = self.queue.waiting.lock();
        if waiting.batches.remove(&self.key).is_some() {
            self.queue.len.store(waiting.batches.len(), Ordering::Release);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::future::Future;
    use std::pin::pin;
    use std::task::{Context, Waker};

    use super::*;

    fn is_settled(ack: &PendingAck) -> bool {
        pin!(ack.completed()).poll(&mut Context::from_waker(Waker::noop())).is_ready()
    }

    #[test]
    fn produce_result_of_a_batch_is_not_changed_by_later_leader_changes() {
        let (slow, moving) = (Arc::new(AckQueue::default()), Arc::new(AckQueue::default()));
        let ack = Arc::new(PendingAck::default());
        let (first, second, third) =
            (slow.add(5, true, &ack), moving.add(7, true, &ack), moving.add(9, true, &ack));
        moving.reached(8);
        assert_eq!((second.result(), third.result()), (Some(ErrorCode::NONE), None));
        // While the first partition still waits, the second one loses its
        // leadership and gets it back. Its offsets then belong to other records.
        moving.fail(ErrorCode::NOT_LEADER_OR_FOLLOWER);
        moving.reached(20);
        assert!(!is_settled(&ack));
        slow.reached(5);
        assert!(is_settled(&ack));
        let verdicts = [&first, &second, &third].map(|entry| entry.result());
        assert_eq!(
            verdicts.map(Option::unwrap),
            [ErrorCode::NONE, ErrorCode::NONE, ErrorCode::NOT_LEADER_OR_FOLLOWER]
        );
    }

    #[test]
    fn dropped_request_is_removed_from_the_queue() {
        let queue = Arc::new(AckQueue::default());
        let (early, late) = (Arc::new(PendingAck::default()), Arc::new(PendingAck::default()));
        let places = [queue.add(3, true, &early), queue.add(3, true, &late)];
        assert_eq!(queue.len.load(Ordering::Relaxed), 2);
        let [first, second] = places;
        drop(first);
        queue.reached(2);
        assert_eq!((second.result(), queue.len.load(Ordering::Relaxed)), (None, 1));
        queue.reached(3);
        assert!(is_settled(&late) && !is_settled(&early));
        assert_eq!(queue.len.load(Ordering::Relaxed), 0);
    }
}
