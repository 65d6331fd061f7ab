//! The rebalance listener, which tells an application about assigned, revoked and lost partitions.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;

use futures_util::future::BoxFuture;
use parking_lot::Mutex;

use super::offsets::{Offsets, with_epochs};
use super::shared::Shared;
use super::state::{Callback, RebalanceEvent};
use crate::error::{Error, Result};
use crate::partition::TopicPartition;

/// Callbacks for partitions that are assigned, revoked or lost in a rebalance. Register a listener with
/// [`Consumer::listen`](crate::Consumer::listen).
///
/// Callbacks run one at a time, in a background task. They start only while the application is receiving, or
/// when it ends the subscription. If the application processes its records between those
/// calls, all returned records have therefore been processed when a callback starts.
///
/// ```no_run
/// use minikafka_client::{Consumer, Rebalance, RebalanceListener};
///
/// struct Totals;
///
/// impl RebalanceListener for Totals {
///     async fn revoked(&mut self, rebalance: &Rebalance) {
///         // Write down what was counted so far, and then commit the offsets that belong to it.
///         if let Err(error) = rebalance.commit().await {
///             eprintln!("the next member counts again: {error}");
///         }
///     }
/// }
///
/// # fn example(mut consumer: Consumer) {
/// consumer.listen(Totals);
/// # }
/// ```
pub trait RebalanceListener: Send + 'static {
    /// Called with newly assigned partitions. The consumer starts fetching them when this returns.
    fn assigned(&mut self, rebalance: &Rebalance) -> impl Future<Output = ()> + Send {
        let _ = rebalance;
        async {}
    }

    /// Called when partitions are revoked, while their offsets can still be committed. They are reassigned
    /// when this returns, or after the rebalance timeout (`max.poll.interval.ms`).
    fn revoked(&mut self, rebalance: &Rebalance) -> impl Future<Output = ()> + Send;

    /// Called when partitions were lost without a revocation, for example after a session timeout. Their
    /// offsets can no longer be committed. By default, this calls [`RebalanceListener::revoked`].
    fn lost(&mut self, rebalance: &Rebalance) -> impl Future<Output = ()> + Send {
        self.revoked(rebalance)
    }
}

/// A type-erased, shared listener.
#[derive(Clone)]
pub(super) struct Listener(Arc<tokio::sync::Mutex<dyn DynListener>>);

/// Where the consumer leaves its listener for its task.
pub(super) type ListenerSlot = Arc<Mutex<Option<Listener>>>;

impl Listener {
    pub(super) fn new(listener: impl RebalanceListener) -> Self {
        Self(Arc::new(tokio::sync::Mutex::new(listener)))
    }

    /// Runs the callback for this event to completion.
    pub(super) async fn notify(&self, event: RebalanceEvent, rebalance: &Rebalance) {
        self.0.lock().await.notify(event, rebalance).await;
    }
}

impl fmt::Debug for Listener {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Listener")
    }
}

/// A dyn-compatible form of [`RebalanceListener`].
trait DynListener: Send {
    fn notify<'a>(&'a mut self, event: RebalanceEvent, rebalance: &'a Rebalance) -> BoxFuture<'a, ()>;
}

impl<L: RebalanceListener> DynListener for L {
    fn notify<'a>(&'a mut self, event: RebalanceEvent, rebalance: &'a Rebalance) -> BoxFuture<'a, ()> {
        match event {
            RebalanceEvent::Assigned => Box::pin(self.assigned(rebalance)),
            RebalanceEvent::Revoked => Box::pin(self.revoked(rebalance)),
            RebalanceEvent::Lost => Box::pin(self.lost(rebalance)),
        }
    }
}

/// The argument of a [`RebalanceListener`] callback: the affected partitions, with methods to commit their
/// offsets or seek.
///
/// ```no_run
/// use minikafka_client::{Rebalance, RebalanceListener};
///
/// /// Keeps the offsets beside the results, and not in Kafka.
/// struct Ledger(std::collections::BTreeMap<(String, i32), i64>);
///
/// impl RebalanceListener for Ledger {
///     async fn assigned(&mut self, rebalance: &Rebalance) {
///         for partition in rebalance.partitions() {
///             let next = self.0.get(&(partition.topic.clone(), partition.partition));
///             rebalance.seek(partition, *next.unwrap_or(&0));
///         }
///     }
///
///     async fn revoked(&mut self, rebalance: &Rebalance) {
///         for partition in rebalance.partitions() {
///             if let Some(next) = rebalance.position(partition) {
///                 self.0.insert((partition.topic.clone(), partition.partition), next);
///             }
///         }
///     }
/// }
/// ```
pub struct Rebalance {
    partitions: BTreeSet<TopicPartition>,
    positions: Offsets,
    shared: Arc<Shared>,
    tenure: u64,
    starts: Mutex<BTreeMap<TopicPartition, i64>>,
}

impl fmt::Debug for Rebalance {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Rebalance")
            .field("partitions", &self.partitions)
            .field("positions", &self.positions)
            .finish_non_exhaustive()
    }
}

impl Rebalance {
    /// Makes the last auto-commit, calls the listener, and tells the state.
    pub(super) async fn run(shared: Arc<Shared>, callback: Callback, listener: Option<Listener>) {
        let Callback { event, partitions, positions, to_commit, tenure, is_awaited } = callback;
        if let Err(error) = shared.commit(to_commit, Some(tenure)).await {
            tracing::warn!("offsets were not committed before the rebalance: {error}");
        }

        let rebalance = Self { partitions, positions, shared, tenure, starts: Mutex::default() };
        if let Some(listener) = listener.filter(|_| !rebalance.partitions.is_empty()) {
            listener.notify(event, &rebalance).await;
        }

        let Self { partitions, shared, starts, .. } = rebalance;
        shared.update(|state| match event {
            RebalanceEvent::Assigned => state.prepared(partitions, starts.into_inner()),
            RebalanceEvent::Revoked | RebalanceEvent::Lost => state.released(&partitions, is_awaited),
        });
    }

    /// Returns the partitions being assigned, revoked or lost.
    pub fn partitions(&self) -> impl Iterator<Item = &TopicPartition> {
        self.partitions.iter()
    }

    /// Returns the offset after the processed records of a revoked or lost partition. `None` for any other
    /// partition, or if the position is unknown.
    pub fn position(&self, partition: impl Into<TopicPartition>) -> Option<i64> {
        self.positions.get(&partition.into()).map(|at| at.offset)
    }

    /// Commits the offsets of the processed records of these partitions.
    ///
    /// # Errors
    ///
    /// Fails if the coordinator rejects the commit or does not respond in time. Returns
    /// [`Error::NotAssigned`] if the consumer is no longer a member of the group.
    pub async fn commit(&self) -> Result<()> {
        self.shared.commit(self.positions.clone(), Some(self.tenure)).await
    }

    /// Commits the given offsets. Each is the offset of the next record to read.
    ///
    /// ```no_run
    /// # async fn example(rebalance: &minikafka_client::Rebalance) -> minikafka_client::Result<()> {
    /// // Only the first hundred records are done.
    /// rebalance.commit_offsets([(("orders", 0), 100)]).await?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    ///
    /// Returns [`Error::NotAssigned`] if a partition is not in [`Rebalance::partitions`], and otherwise fails
    /// like [`Rebalance::commit`].
    pub async fn commit_offsets<P: Into<TopicPartition>>(
        &self,
        offsets: impl IntoIterator<Item = (P, i64)>,
    ) -> Result<()> {
        let offsets = with_epochs(offsets, |partition| self.positions.get(partition).copied());
        match offsets.keys().find(|partition| !self.partitions.contains(partition)) {
            Some(other) => Err(Error::NotAssigned(other.clone())),
            None => self.shared.commit(offsets, Some(self.tenure)).await,
        }
    }

    /// Starts a newly assigned partition at this offset instead of the committed one. This has an effect only
    /// in [`RebalanceListener::assigned`].
    pub fn seek(&self, partition: impl Into<TopicPartition>, offset: i64) {
        self.starts.lock().insert(partition.into(), offset);
    }
}
