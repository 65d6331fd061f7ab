//! How clock advances and cluster resets under `minikafka dev` affect transactions and transactional ids.

use std::sync::Arc;

use storage::Advances;

use super::super::state::{Producer, Transaction};
use super::super::survivors::Survivors;
use super::{Cx, TransactionShard};
use crate::dev::{DevClock, ExpiredId};
use crate::runtime::Coordinator;

impl Coordinator<TransactionShard> {
    /// Makes the coordinator observe the clock advances and cluster resets of `minikafka dev`. Call this
    /// before the first shard is loaded.
    pub fn set_dev_clock(&self, clock: Arc<dyn DevClock>, survivors: Arc<Survivors>) {
        self.shared.dev_clock.get_or_init(|| clock);
        self.shared.survivors.get_or_init(|| survivors);
    }

    /// Waits until all markers are written for the transactions that are currently in PrepareCommit or
    /// PrepareAbort.
    pub async fn markers_written(&self) {
        self.in_each_shard(|shard, _| Some(shard.ending()), |shard, ids| shard.has_ended(ids)).await;
    }

    /// Aborts the transactions and deletes the transactional ids that a clock advance has expired, and waits
    /// until the abort markers are written.
    ///
    /// The result has one entry per shard. It holds the ids whose transactions were aborted, the ids that
    /// were deleted, and the time until the shard's next transaction times out.
    pub async fn end_aged(&self) -> Vec<([Vec<Arc<str>>; 2], Option<i64>)> {
        // The transactional ids that have not been used since the last cluster reset are kept in `survivors`
        // rather than in a shard, so expire them there.
        if let (Some(dev_clock), Some(survivors)) = (self.shared.dev_clock.get(), self.shared.survivors.get())
            && dev_clock.expires_producers()
            && dev_clock.advanced_ms() >= self.shared.config.id_expiration_ms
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
        self.common.dev_clock.get().map(|dev_clock| dev_clock.advances()).unwrap_or_default()
    }

    /// Aborts the transactions and deletes the transactional ids that a clock advance has expired. Returns
    /// the ids of the aborted transactions, and the deleted ids.
    ///
    /// Returns `None` if the caller must try again later. That happens while the shard is loading, or while a
    /// timed-out transaction has an uncommitted write.
    pub(super) fn end_aged(&mut self, cx: &mut Cx<'_>) -> Option<[Vec<Arc<str>>; 2]> {
        self.check_loaded().ok()?;
        let advances = self.advances();
        let is_blocked_by_write = |open: &Transaction| {
            let now_ms = cx.now.wall_ms.saturating_add(advances.older_by(open.started_ms));
            open.is_changing && Transaction { is_changing: false, ..open.clone() }.has_timed_out(now_ms)
        };
        if self.open.iter().filter_map(|id| self.transactions.get(id)).any(is_blocked_by_write) {
            return None;
        }

        Some([self.abort_timed_out(cx), self.delete_expired(cx)])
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

    /// Whether these ids have no uncommitted writes and no missing markers.
    fn has_ended(&self, ids: &[Arc<str>]) -> bool {
        let mut known = ids.iter().filter_map(|id| self.transactions.get(id));
        known.all(|current| !current.is_changing && !current.state.is_ending())
    }

    /// Remembers the producer of a deleted id, if the id expired only because of a clock advance.
    pub(super) fn record_expired(&self, id: &str, now_ms: i64) {
        let (Some(dev_clock), Some(last)) = (self.common.dev_clock.get(), self.transactions.get(id)) else {
            return;
        };
        let is_early = last.updated_ms.saturating_add(self.common.config.id_expiration_ms) > now_ms;
        let Producer { id: producer_id, epoch } = last.producer;
        let timeout_ms = last.timeout_ms;
        dev_clock.id_expired(id, is_early.then_some(ExpiredId { producer_id, epoch, timeout_ms }));
    }

    /// Restores the state that a transactional id had before the last reset of a `dev` cluster, because a
    /// producer is using the id again. Nothing happens outside `minikafka dev`, if the shard has a newer
    /// state, or if the saved state has expired.
    pub(super) fn revive(&mut self, id: &str, now_ms: i64) {
        let Some(survivors) = self.common.survivors.get() else { return };
        let last = survivors.newer_than(id, self.transactions.get(id));
        if let Some(last) =
            last.filter(|last| !last.is_unused_for(self.common.config.id_expiration_ms, now_ms))
        {
            self.transactions.insert(id.into(), Transaction { updated_ms: now_ms, ..last });
        }
    }

    /// Restores a transactional id that a clock advance has expired, if this request shows that its producer
    /// is still running. The producer only looked idle because of the advance, and could not continue without
    /// its id.
    pub(super) fn restore_expired_id(&mut self, id: &str, producer: Producer, now_ms: i64) {
        let Some(dev_clock) = self.common.dev_clock.get() else { return };
        if self.transactions.contains_key(id) {
            return;
        }
        let Some(last) = dev_clock.expired_id(id).filter(|last| last.producer_id == producer.id) else {
            return;
        };

        let restored = Transaction {
            producer: Producer { id: last.producer_id, epoch: last.epoch },
            timeout_ms: last.timeout_ms,
            updated_ms: now_ms,
            ..Transaction::new(last.producer_id)
        };
        self.transactions.insert(id.into(), restored);
    }
}
