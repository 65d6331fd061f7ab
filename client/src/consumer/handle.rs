//! Controls a consumer from other tasks than the one that receives.

use std::sync::Arc;
use std::time::Instant;

use super::Consumer;
use super::positions::SeekTarget;
use super::shared::Shared;
use super::starter::Starter;
use super::state::State;
use super::statistics::ConsumerStatistics;
use crate::admin::OffsetAt;
use crate::error::{Error, Result};
use crate::partition::TopicPartition;

/// Commits, pauses, seeks and reads statistics while another task receives, or while a stream borrows the
/// consumer. Get one with [`Consumer::handle`], and clone it freely. It does not keep the consumer open.
///
/// ```no_run
/// # async fn example(consumer: minikafka_client::Consumer) {
/// let handle = consumer.handle();
/// tokio::spawn(async move {
///     loop {
///         println!("lag: {:?}", handle.statistics().lag());
///         tokio::time::sleep(std::time::Duration::from_secs(10)).await;
///     }
/// });
/// # }
/// ```
#[derive(Debug, Clone)]
pub struct ConsumerHandle {
    shared: Arc<Shared>,
    starter: Arc<Starter>,
}

impl Consumer {
    /// Returns a handle for other tasks. It stays valid after [`Consumer::concurrent`] and
    /// [`Consumer::by_partition`], and during [`Consumer::run`].
    ///
    /// From now on, the consumer looks up the end of each partition that it is not fetching, twice a second.
    pub fn handle(&self) -> ConsumerHandle {
        self.shared.update(|state| state.checks.wants_lag = true);
        ConsumerHandle { shared: self.shared.clone(), starter: self.starter.clone() }
    }
}

impl ConsumerHandle {
    /// Commits the offsets of all processed records, and waits for the result.
    ///
    /// This never commits a record that is still in progress. A record of a [`Consumer`] is processed once
    /// the application has asked for the next one, so the latest is left out, unlike in [`Consumer::commit`].
    /// A [`PendingRecord`](crate::PendingRecord) is processed once it is marked.
    ///
    /// # Errors
    ///
    /// Returns [`Error::Closed`] if the consumer is closed, and otherwise fails like [`Consumer::commit`].
    pub async fn commit(&self) -> Result<()> {
        // Choose the offsets and queue the commit under one lock. Otherwise concurrent commits could be sent
        // in the wrong order, and move the group back.
        let committed = async {
            self.starter.start(&self.shared);
            match self.update(|state| state.commit_processed())? {
                Some(result) => result.await.unwrap_or(Err(Error::Closed)),
                None => Ok(()),
            }
        };
        self.shared.closed.run_until_cancelled(committed).await.unwrap_or(Err(Error::Closed))
    }

    /// Like [`Consumer::pause`]. Receive calls that start after this one return no record of the partition.
    ///
    /// # Errors
    ///
    /// Returns [`Error::NotAssigned`] if the partition is not assigned, or [`Error::Closed`].
    pub fn pause(&self, partition: impl Into<TopicPartition>) -> Result<()> {
        let partition = partition.into();
        self.update(|state| state.pause(partition, true))?
    }

    /// Like [`Consumer::resume`].
    ///
    /// # Errors
    ///
    /// Fails like [`ConsumerHandle::pause`].
    pub fn resume(&self, partition: impl Into<TopicPartition>) -> Result<()> {
        let partition = partition.into();
        self.update(|state| state.pause(partition, false))?
    }

    /// Like [`Consumer::seek`]. A [`PendingRecord`](crate::PendingRecord) from before the seek no longer holds
    /// back commits, and is not delivered again if it is dropped. So a seek can skip a record that keeps failing.
    ///
    /// # Errors
    ///
    /// Fails like [`ConsumerHandle::pause`].
    pub fn seek(&self, partition: impl Into<TopicPartition>, offset: i64) -> Result<()> {
        let partition = partition.into();
        self.update(|state| state.seek(partition, SeekTarget::Offset(offset)))?
    }

    /// Like [`Consumer::seek_to`], with the same effect on pending records as [`ConsumerHandle::seek`].
    ///
    /// # Errors
    ///
    /// Fails like [`ConsumerHandle::pause`].
    pub fn seek_to(&self, partition: impl Into<TopicPartition>, at: OffsetAt) -> Result<()> {
        let partition = partition.into();
        self.update(|state| state.seek(partition, SeekTarget::Lookup(at)))?
    }

    /// Returns the lag and the buffered bytes of each assigned partition, and the consumer's retries and
    /// throttle time. It sends no request.
    pub fn statistics(&self) -> ConsumerStatistics {
        self.shared.update_with_progress(|state| state.statistics(Instant::now()))
    }

    /// Changes the state, and makes the receiving task look at it before it returns another record.
    fn update<T>(&self, change: impl FnOnce(&mut State) -> T) -> Result<T> {
        if self.shared.closed.is_cancelled() {
            return Err(Error::Closed);
        }

        Ok(self.shared.update_with_progress(|state| {
            state.wake();
            change(state)
        }))
    }
}
