//! The application's commits.

use super::Consumer;
use crate::error::Result;
use crate::partition::TopicPartition;

impl Consumer {
    /// Commits the offsets of all records returned so far, and waits for the result. If the future is
    /// dropped, the commit may or may not take effect, and it is safe to commit again.
    ///
    /// ```no_run
    /// # async fn example(mut consumer: minikafka_client::Consumer) -> minikafka_client::Result<()> {
    /// let orders = consumer.poll(std::time::Duration::from_secs(1)).await?;
    /// // Process the records, and then commit their offsets.
    /// consumer.commit().await?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    ///
    /// Fails if the coordinator rejects the commit or does not respond in time. If a rebalance has moved the
    /// partitions, their new owner reads the uncommitted records again. The consumer remains usable, so you
    /// can log the error and keep polling.
    pub async fn commit(&mut self) -> Result<()> {
        self.start();
        let (offsets, tenure) = self.update(|state| (state.confirmed_offsets(), state.tenure()));
        self.shared.commit(offsets, tenure).await
    }

    /// Commits the given offsets, and waits for the result. Each is the offset of the next record to read.
    /// Use this with `enable.auto.commit=false`. [`Consumer::concurrent`] works out these offsets for you.
    ///
    /// ```no_run
    /// # async fn example(mut consumer: minikafka_client::Consumer) -> minikafka_client::Result<()> {
    /// let record = consumer.recv().await?;
    /// consumer.commit_offsets([((&*record.topic, record.partition), record.offset + 1)]).await?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    ///
    /// Returns [`Error::NotAssigned`](crate::Error::NotAssigned) if a partition is not assigned to this
    /// consumer, or if an offset follows a record that was returned before the partition was revoked or lost.
    /// Otherwise fails like [`Consumer::commit`].
    pub async fn commit_offsets<P: Into<TopicPartition>>(
        &mut self,
        offsets: impl IntoIterator<Item = (P, i64)>,
    ) -> Result<()> {
        self.start();
        let offsets = offsets.into_iter().map(|(partition, offset)| (partition.into(), offset)).collect();
        let (offsets, tenure) = self.update(|state| (state.chosen(offsets), state.tenure()));
        self.shared.commit(offsets?, tenure).await
    }
}
