//! The rebalance listener, which tells an application about assigned, revoked and lost partitions.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;
use std::time::Instant;

use futures_util::future::BoxFuture;
use parking_lot::Mutex;

use super::group::Pulse;
use super::membership::Credentials;
use super::offsets::{Offsets, is_outdated, store, with_epochs};
use crate::client::Client;
use crate::error::{Error, Result};
use crate::partition::TopicPartition;
use crate::retry::closed_without_answer;

/// Callbacks for partitions that are assigned, revoked or lost in a rebalance. Register a listener with
/// [`Consumer::listen`](crate::Consumer::listen).
///
/// Callbacks run one at a time, in a background task. They start only while the application is receiving or
/// committing, or when it ends the subscription. If the application processes its records between those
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

/// Selects a callback of the listener.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum RebalanceEvent {
    Assigned,
    Revoked,
    Lost,
}

/// A type-erased, shared listener.
#[derive(Clone)]
pub(super) struct Listener(Arc<tokio::sync::Mutex<dyn DynListener>>);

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
#[derive(Debug)]
pub struct Rebalance {
    partitions: BTreeSet<TopicPartition>,
    positions: Offsets,
    client: Client,
    pulse: Option<Arc<Pulse>>,
    starts: Mutex<BTreeMap<TopicPartition, i64>>,
}

impl Rebalance {
    pub(super) fn new(
        client: &Client,
        pulse: Option<Arc<Pulse>>,
        partitions: BTreeSet<TopicPartition>,
        positions: Offsets,
    ) -> Self {
        Self { partitions, positions, client: client.clone(), pulse, starts: Mutex::default() }
    }

    /// Returns the partitions being assigned, revoked or lost.
    pub fn partitions(&self) -> impl Iterator<Item = &TopicPartition> {
        self.partitions.iter()
    }

    /// Returns the offset of the next record to read from a revoked or lost partition. `None` for any other
    /// partition, or if the position is unknown.
    pub fn position(&self, partition: impl Into<TopicPartition>) -> Option<i64> {
        self.positions.get(&partition.into()).map(|mark| mark.offset)
    }

    /// Commits the offsets of all records that the consumer has returned from these partitions.
    ///
    /// # Errors
    ///
    /// Fails if the coordinator rejects the commit or does not respond in time. Returns
    /// [`Error::NotAssigned`] if the consumer is no longer a member of the group.
    pub async fn commit(&self) -> Result<()> {
        self.store(&self.positions).await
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
            None => self.store(&offsets).await,
        }
    }

    /// Starts a newly assigned partition at this offset instead of the committed one. This has an effect only
    /// in [`RebalanceListener::assigned`].
    pub fn seek(&self, partition: impl Into<TopicPartition>, offset: i64) {
        self.starts.lock().insert(partition.into(), offset);
    }

    /// The offsets that [`Rebalance::commit`] commits.
    pub(super) fn positions(&self) -> &Offsets {
        &self.positions
    }

    /// Commits offsets, giving up if the consumer's close timeout expires.
    pub(super) async fn store(&self, offsets: &Offsets) -> Result<()> {
        let stored = self.store_in_any_generation(offsets);
        let Some(pulse) = self.pulse.as_ref().filter(|_| !offsets.is_empty()) else { return stored.await };
        let stored = pulse.close_timed_out.run_until_cancelled(stored).await;
        stored.unwrap_or_else(|| Err(closed_without_answer(self.client.config())))
    }

    /// Commits offsets, retrying with the latest generation or member epoch during a rebalance.
    async fn store_in_any_generation(&self, offsets: &Offsets) -> Result<()> {
        let deadline = Instant::now() + self.client.config().default_api_timeout;
        loop {
            let credentials = self.pulse.as_ref().map_or_else(Credentials::none, |pulse| pulse.credentials());
            if let Some(lost) = offsets.keys().next().filter(|_| credentials.generation < 0) {
                return Err(Error::NotAssigned(lost.clone()));
            }

            match store(&self.client, &credentials, offsets).await {
                Err(error) if is_outdated(&error) && Instant::now() < deadline => {
                    tokio::time::sleep(self.client.config().retry_backoff).await;
                }
                stored => return stored,
            }
        }
    }

    /// Returns the partitions, and the offsets that the listener set with [`Rebalance::seek`].
    pub(super) fn into_starts(self) -> (BTreeSet<TopicPartition>, BTreeMap<TopicPartition, i64>) {
        (self.partitions, self.starts.into_inner())
    }
}
