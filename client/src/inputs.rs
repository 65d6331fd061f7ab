//! Tells consumers how the transactions end whose input they deliver.

use std::collections::BTreeMap;
use std::fmt::Debug;
use std::sync::{Arc, Weak};
use std::time::Instant;

use crate::partition::TopicPartition;

/// A consumer, as a transaction's end concerns it.
pub(crate) trait Input: Debug + Send + Sync {
    /// The transaction has offsets whose credentials name no consumer.
    fn sent_without_consumer(&self, offsets: &BTreeMap<TopicPartition, i64>);

    fn committed(&self);

    /// `may_be_committed` says that a commit was sent, but has got no result.
    fn aborted(&self, may_be_committed: bool);

    /// A transaction was aborted before the consumer was known as an input. It may have had its records.
    fn aborted_earlier(&self, at: Instant);
}

/// The consumers that feed the transactions of one `transactional.id`: those of the same client, and those
/// whose offsets a transaction has had.
#[derive(Debug, Default)]
pub(crate) struct Inputs {
    consumers: Vec<Weak<dyn Input>>,
    is_open: bool,
    aborted_at: Option<Instant>,
}

impl Inputs {
    pub(crate) fn add(&mut self, input: Arc<dyn Input>) {
        let new = Arc::downgrade(&input);
        if self.consumers.iter().any(|known| known.ptr_eq(&new)) {
            return;
        }

        self.consumers.retain(|known| known.strong_count() > 0);
        self.consumers.push(new);
        self.aborted_at.into_iter().for_each(|at| input.aborted_earlier(at));
    }

    pub(crate) fn begun(&mut self) {
        self.is_open = true;
    }

    /// Records that a producer has taken over the transactional id, which ends an open transaction.
    pub(crate) fn initialized(&mut self, now: Instant) {
        if self.is_open {
            self.aborted(true, now);
        }
    }

    pub(crate) fn sent_without_consumer(&self, offsets: &BTreeMap<TopicPartition, i64>) {
        self.consumers
            .iter()
            .filter_map(Weak::upgrade)
            .for_each(|input| input.sent_without_consumer(offsets));
    }

    pub(crate) fn committed(&mut self) {
        self.is_open = false;
        self.consumers.iter().filter_map(Weak::upgrade).for_each(|input| input.committed());
    }

    pub(crate) fn aborted(&mut self, may_be_committed: bool, now: Instant) {
        self.is_open = false;
        self.aborted_at = Some(now);
        self.consumers.iter().filter_map(Weak::upgrade).for_each(|input| input.aborted(may_be_committed));
    }
}
