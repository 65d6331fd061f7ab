//! Publishes committed metadata: every subscriber gets every delta, in order.
//!
//! Invariant: the first delta of a subscriber starts at the empty image, and each further delta starts where
//! the last one ended. If a subscriber is too slow, its waiting deltas are merged into one, so the queue is
//! bounded.

use std::collections::VecDeque;
use std::sync::{Arc, Weak};

use metadata::{MetadataDelta, MetadataImage};
use parking_lot::Mutex;
use tokio::sync::Notify;

/// The most deltas that wait for a subscriber before they are merged.
const QUEUE_MAX: usize = 1_024;

/// The committed image and its subscribers.
#[derive(Debug)]
pub(crate) struct Publisher {
    state: Mutex<State>,
}

#[derive(Debug)]
struct State {
    image: Arc<MetadataImage>,
    subscribers: Vec<Weak<Queue>>,
    closed: bool,
    is_caught_up: bool,
}

#[derive(Debug, Default)]
struct Queue {
    deltas: Mutex<QueueState>,
    wake: Notify,
}

#[derive(Debug, Default)]
struct QueueState {
    deltas: VecDeque<Arc<MetadataDelta>>,
    closed: bool,
}

/// One subscriber's stream of committed deltas.
#[derive(Debug)]
pub struct Subscription {
    queue: Arc<Queue>,
}

impl Publisher {
    pub(crate) fn new() -> Self {
        let image = Arc::new(MetadataImage::empty());
        Self {
            state: Mutex::new(State { image, subscribers: Vec::new(), closed: false, is_caught_up: false }),
        }
    }

    pub(crate) fn image(&self) -> Arc<MetadataImage> {
        Arc::clone(&self.state.lock().image)
    }

    /// Whether the published image has everything that was committed before this process started. While this
    /// is false, the image may be stale.
    pub(crate) fn is_caught_up(&self) -> bool {
        self.state.lock().is_caught_up
    }

    /// Records that everything known to be committed has been published.
    pub(crate) fn caught_up(&self) {
        self.state.lock().is_caught_up = true;
    }

    /// Gives one delta to all subscribers. It must start where the last one ended.
    pub(crate) fn publish(&self, delta: MetadataDelta) {
        let mut state = self.state.lock();
        state.image = Arc::new(delta.after().clone());

        let delta = Arc::new(delta);
        state.subscribers.retain(|subscriber| match subscriber.upgrade() {
            Some(queue) => {
                queue.push(Arc::clone(&delta));
                true
            }
            None => false,
        });
    }

    /// A stream whose first delta contains all metadata committed so far.
    pub(crate) fn subscribe(&self) -> Subscription {
        let queue = Arc::new(Queue::default());
        let mut state = self.state.lock();
        let image = MetadataImage::clone(&state.image);
        if image.provenance != MetadataImage::empty().provenance {
            queue.push(Arc::new(MetadataDelta::between(MetadataImage::empty(), image)));
        }

        if state.closed {
            queue.close();
        }
        state.subscribers.push(Arc::downgrade(&queue));
        Subscription { queue }
    }

    /// Closes all streams. Subscribers still get the deltas that wait for them.
    pub(crate) fn close(&self) {
        let mut state = self.state.lock();
        state.closed = true;
        state.subscribers.iter().filter_map(Weak::upgrade).for_each(|queue| queue.close());
    }
}

impl Queue {
    fn push(&self, delta: Arc<MetadataDelta>) {
        let mut state = self.deltas.lock();
        state.deltas.push_back(delta);

        // Bound the queue of a slow subscriber by merging all its deltas into one.
        if state.deltas.len() > QUEUE_MAX {
            let ends = state.deltas.front().cloned().zip(state.deltas.back().cloned());
            state.deltas.clear();
            let merged = ends
                .map(|(first, last)| MetadataDelta::between(first.before().clone(), last.after().clone()));
            state.deltas.extend(merged.map(Arc::new));
        }

        drop(state);
        self.wake.notify_one();
    }

    fn close(&self) {
        self.deltas.lock().closed = true;
        self.wake.notify_one();
    }
}

impl Subscription {
    /// The next committed delta; `None` when the controller has stopped. This is cancellation safe.
    pub async fn next(&mut self) -> Option<Arc<MetadataDelta>> {
        loop {
            {
                let mut state = self.queue.deltas.lock();
                if let Some(delta) = state.deltas.pop_front() {
                    return Some(delta);
                }
                if state.closed {
                    return None;
                }
            }
            self.queue.wake.notified().await;
        }
    }

    /// The next committed delta, if one is waiting.
    #[cfg(test)]
    fn try_next(&mut self) -> Option<Arc<MetadataDelta>> {
        self.queue.deltas.lock().deltas.pop_front()
    }
}

#[cfg(test)]
mod tests {
    use protocol::records::{ProducerIdsRecord, Record};

    use super::*;

    /// The deltas are merged when the subscriber's queue is full.
    #[test]
    fn slow_subscriber_receives_merged_deltas_without_gaps() {
        let publisher = Publisher::new();
        let mut slow = publisher.subscribe();
        for id in 1..=(QUEUE_MAX as i64 + 5) {
            let mut delta = MetadataDelta::new(MetadataImage::clone(&publisher.image()));
            let record = ProducerIdsRecord { next_producer_id: id, ..Default::default() };
            delta.replay(&Record::ProducerIds(record)).unwrap();
            delta.set_provenance(id, 1, 0);
            publisher.publish(delta);
        }
        let mut image = MetadataImage::empty();
        let mut count = 0;
        while let Some(delta) = slow.try_next() {
            assert_eq!(delta.before(), &image);
            image = delta.after().clone();
            count += 1;
        }
        assert_eq!(image, *publisher.image());
        assert!(count <= QUEUE_MAX);
        assert_eq!(publisher.subscribe().try_next().unwrap().after(), &image);
    }
}
