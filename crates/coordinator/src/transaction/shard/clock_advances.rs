//! How clock advances and resets of `dev` affect transactions and transactional ids.

use std::sync::Arc;

use storage::Advances;

use super::super::state::{Producer, Transaction};
use super::super::survivors::Survivors;
use super::{Cx, TransactionShard};
use crate::dev::{DevClock, ExpiredId};
use crate::runtime::Coordinator;

impl Coordinator<TransactionShard> {
    /// Makes the transactions follow the clock and the resets of `dev`. Call it before the first load.
    pub fn set_dev_clock(&self, clock: Arc<dyn DevClock>, survivors: Arc<Survivors>) {
        self.shared.ages.get_or_init(|| clock);
        self.shared.survivors.get_or_init(|| survivors);
    }

    /// Waits until the transactions that are ending now have all their markers.
    pub async fn markers_written(&self) {
        self.in_each_shard(|shard, _| Some(shard.ending()), |shard, ids| shard.has_ended(ids)).await;
    }

    /// Applies an advance, and waits for the markers. Returns for each shard the ids whose transactions were aborted, the ids
    /// that were deleted, and the time until the next transaction times out.
    pub async fn end_aged(&self) -> Vec<([Vec<Arc<str>>; 2], Option<i64>)> {
        // No shard has the ids that have not been used since the last reset.
        if let (Some(ages), Some(survivors)) = (self.shared.ages.get(), self.shared.survivors.get())
            && ages.expires_producers()
            && ages.advanced_ms() >= self.shared.config.id_expiration_ms
        {
            survivors.expire();
        }
        self.in_each_shard(
            |shard, cx| Some((shard.end_aged(cx)?, shard.next_timeout_ms(cx.now.wall_ms))),
            |shard, (ids, _)| ids.iter().all(|ids| shard.has_ended(ids)),
        )
        .await
    }
}

impl TransactionShard {
    pub(super) fn advances(&self) -> Advances {
        self.common.ages.get().map(|ages| ages.advances()).unwrap_or_default()
    }

    /// Aborts the transactions that an advance has made late, and deletes the ids that it has made expire. Returns both.
    /// `None` until the shard is loaded, and while it writes another state of a late transaction.
    pub(super) fn end_aged(&mut self, cx: &mut Cx<'_>) -> Option<[Vec<Arc<str>>; 2]> {
        self.check_loaded().ok()?;
        let advances = self.advances();
        let is_put_off = |open: &Transaction| {
            let now_ms = cx.now.wall_ms.saturating_add(advances.older_by(open.started_ms));
            open.is_changing && Transaction { is_changing: false, ..open.clone() }.is_late(now_ms)
        };
        let must_wait = self.open.iter().filter_map(|id| self.transactions.get(id)).any(is_put_off);
        (!must_wait).then(|| [self.abort_late(cx), self.delete_unused(cx)])
    }

    /// The ids of the transactions that are committed or aborted, but whose markers are still being written.
    fn ending(&self) -> Vec<Arc<str>> {
        self.transactions
            .iter()
            .filter(|(_, known)| known.state.is_ending())
            .map(|(id, _)| id.clone())
            .collect()
    }

    /// The time until the next open transaction times out.
    fn next_timeout_ms(&self, now_ms: i64) -> Option<i64> {
        let advances = self.advances();
        let left_ms = |open: &Transaction| {
            let age_ms =
                now_ms.saturating_sub(open.started_ms).saturating_add(advances.older_by(open.started_ms));
            i64::from(open.timeout_ms).saturating_sub(age_ms)
        };
        self.open.iter().filter_map(|id| self.transactions.get(id)).map(left_ms).filter(|ms| *ms >= 0).min()
    }

    /// Whether all that was begun for these ids is done, with the markers.
    fn has_ended(&self, ids: &[Arc<str>]) -> bool {
        let mut known = ids.iter().filter_map(|id| self.transactions.get(id));
        known.all(|current| !current.is_changing && !current.state.is_ending())
    }

    /// Keeps the producer of a deleted id, if only an advance has made it expire.
    pub(super) fn note_expired(&self, id: &str, now_ms: i64) {
        let (Some(ages), Some(last)) = (self.common.ages.get(), self.transactions.get(id)) else { return };
        let is_early = last.updated_ms.saturating_add(self.common.config.id_expiration_ms) > now_ms;
        let (Producer { id: producer_id, epoch }, timeout_ms) = (last.producer, last.timeout_ms);
        ages.id_expired(id, is_early.then_some(ExpiredId { producer_id, epoch, timeout_ms }));
    }

    /// Gives an id the state that it had before the last reset, when a producer uses it again.
    pub(super) fn revive(&mut self, id: &str, now_ms: i64) {
        let Some(survivors) = self.common.survivors.get() else { return };
        let last = survivors.newer_than(id, self.transactions.get(id));
        if let Some(last) =
            last.filter(|last| !last.is_unused_for(self.common.config.id_expiration_ms, now_ms))
        {
            self.transactions.insert(id.into(), Transaction { updated_ms: now_ms, ..last });
        }
    }

    /// A producer that has lived through an advance was not idle for that long, and could not go on without its id.
    pub(super) fn take_back(&mut self, id: &str, producer: Producer, now_ms: i64) {
        let Some(ages) = self.common.ages.get().filter(|_| !self.transactions.contains_key(id)) else {
            return;
        };
        if let Some(last) = ages.expired_id(id).filter(|last| last.producer_id == producer.id) {
            let (producer, timeout_ms) =
                (Producer { id: last.producer_id, epoch: last.epoch }, last.timeout_ms);
            let known =
                Transaction { producer, timeout_ms, updated_ms: now_ms, ..Transaction::new(producer.id) };
            self.transactions.insert(id.into(), known);
        }
    }
}
