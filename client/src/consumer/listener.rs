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

/// Hears which partitions a consumer gets and loses in its group: see [`Consumer::listen`](crate::Consumer::listen).
///
/// The calls come one after the other, in a task of their own. They begin only while somebody asks the consumer for
/// records, or when its subscription ends. So the records that it has returned before are done.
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
    /// The consumer gets these partitions. It begins to read them when this returns.
    fn assigned(&mut self, rebalance: &Rebalance) -> impl Future<Output = ()> + Send {
        let _ = rebalance;
        async {}
    }

    /// The consumer gives these partitions away. Another member gets them when this returns, or when the group does not wait
    /// any longer (`max.poll.interval.ms`).
    fn revoked(&mut self, rebalance: &Rebalance) -> impl Future<Output = ()> + Send;

    /// The group has taken these partitions away without waiting, and does not accept offsets from here any more. By default,
    /// this does the same as [`RebalanceListener::revoked`].
    fn lost(&mut self, rebalance: &Rebalance) -> impl Future<Output = ()> + Send {
        self.revoked(rebalance)
    }
}

/// What a listener hears.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum RebalanceEvent {
    Assigned,
    Revoked,
    Lost,
}

/// A listener of any type.
#[derive(Clone)]
pub(super) struct Listener(Arc<tokio::sync::Mutex<dyn Hear>>);

impl Listener {
    pub(super) fn new(listener: impl RebalanceListener) -> Self {
        Self(Arc::new(tokio::sync::Mutex::new(listener)))
    }

    /// Tells the listener, and waits until it has done what it wants.
    pub(super) async fn hear(&self, news: RebalanceEvent, rebalance: &Rebalance) {
        self.0.lock().await.hear(news, rebalance).await;
    }
}

impl fmt::Debug for Listener {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Listener")
    }
}

trait Hear: Send {
    fn hear<'a>(&'a mut self, news: RebalanceEvent, rebalance: &'a Rebalance) -> BoxFuture<'a, ()>;
}

impl<L: RebalanceListener> Hear for L {
    fn hear<'a>(&'a mut self, news: RebalanceEvent, rebalance: &'a Rebalance) -> BoxFuture<'a, ()> {
        match news {
            RebalanceEvent::Assigned => Box::pin(self.assigned(rebalance)),
            RebalanceEvent::Revoked => Box::pin(self.revoked(rebalance)),
            RebalanceEvent::Lost => Box::pin(self.lost(rebalance)),
        }
    }
}

/// The partitions that a [`RebalanceListener`] hears of, and what it can do with them.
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

    /// The partitions that the consumer gets or loses.
    ///
    /// [`Rebalance`] has an example.
    pub fn partitions(&self) -> impl Iterator<Item = &TopicPartition> {
        self.partitions.iter()
    }

    /// The offset after the last record that the consumer has returned from a partition which it loses.
    ///
    /// [`Rebalance`] has an example.
    pub fn position(&self, partition: impl Into<TopicPartition>) -> Option<i64> {
        self.positions.get(&partition.into()).map(|mark| mark.offset)
    }

    /// Commits the offsets of all records that the consumer has returned from these partitions.
    ///
    /// [`RebalanceListener`] has an example.
    ///
    /// # Errors
    ///
    /// The coordinator refuses, or does not answer in time.
    pub async fn commit(&self) -> Result<()> {
        self.store(&self.positions).await
    }

    /// Commits these offsets. Each is that of the next record that the group shall read.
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
    /// One of the partitions is not part of this change. Also the errors of [`Rebalance::commit`].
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

    /// Begins to read a partition at this offset, and not where the group was. Only for partitions that the consumer gets.
    ///
    /// [`Rebalance`] has an example.
    pub fn seek(&self, partition: impl Into<TopicPartition>, offset: i64) {
        self.starts.lock().insert(partition.into(), offset);
    }

    /// The offsets that [`Rebalance::commit`] commits.
    pub(super) fn positions(&self) -> &Offsets {
        &self.positions
    }

    /// Commits offsets of these partitions, unless the consumer closes and its time is over.
    pub(super) async fn store(&self, offsets: &Offsets) -> Result<()> {
        let stored = self.store_in_any_generation(offsets);
        let Some(pulse) = self.pulse.as_ref().filter(|_| !offsets.is_empty()) else { return stored.await };
        let stored = pulse.too_late.run_until_cancelled(stored).await;
        stored.unwrap_or_else(|| Err(closed_without_answer(self.client.config())))
    }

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

    /// The partitions, and where the listener wants to begin.
    pub(super) fn into_starts(self) -> (BTreeSet<TopicPartition>, BTreeMap<TopicPartition, i64>) {
        (self.partitions, self.starts.into_inner())
    }
}
