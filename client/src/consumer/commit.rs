//! Tracks uncommitted offsets and commits them.
//!
//! Each commit cancels the previous auto-commit, because a retry of that auto-commit would move the group
//! back to older offsets.

use std::collections::BTreeSet;
use std::time::Instant;

use super::group::{Command, Group};
use super::listener::{Rebalance, RebalanceEvent};
use super::membership::{Credentials, Release};
use super::offsets::{Offsets, is_outdated, store, with_epochs};
use super::{Consumer, Event};
use crate::error::{Error, Result};
use crate::partition::TopicPartition;

/// A consumer's group metadata, from [`Consumer::credentials`].
/// [`Producer::send_offsets`](crate::Producer::send_offsets) passes it to the coordinator, which uses it to
/// reject commits from stale members.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct GroupCredentials {
    /// The consumer's `group.id`.
    pub group_id: String,
    /// The member id. Empty if the consumer has not joined.
    pub member_id: String,
    /// The generation of the group, or the epoch of the member. -1 if the consumer has not joined.
    pub generation: i32,
    /// The `group.instance.id` of a static member that has joined.
    pub instance_id: Option<String>,
}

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
    /// partitions, their new owner reads the uncommitted records again. The consumer remains usable, so you can
    /// log the error and keep polling.
    pub async fn commit(&mut self) -> Result<()> {
        let offsets = self.uncommitted();
        self.commit_now(offsets).await
    }

    /// Returns the group metadata for [`Producer::send_offsets`](crate::Producer::send_offsets). It changes
    /// with every rebalance, so get it again for each transaction.
    pub fn credentials(&self) -> GroupCredentials {
        let config = self.client.config();
        let Credentials { member_id, generation } = self.credentials.clone();
        let instance_id = Some(&config.group_instance_id).filter(|id| !id.is_empty() && generation >= 0);
        GroupCredentials {
            group_id: config.group_id.clone(),
            member_id,
            generation,
            instance_id: instance_id.cloned(),
        }
    }

    /// Commits the given offsets, and waits for the result. Each is the offset of the next record to read.
    /// Use this with `enable.auto.commit=false` when you process several records concurrently.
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
    /// Returns [`Error::NotAssigned`] if a partition is not assigned to this consumer, and otherwise fails
    /// like [`Consumer::commit`].
    pub async fn commit_offsets<P: Into<TopicPartition>>(
        &mut self,
        offsets: impl IntoIterator<Item = (P, i64)>,
    ) -> Result<()> {
        self.sync_position();
        let offsets = with_epochs(offsets, |partition| self.positions.mark(partition));
        match self.unassigned(&offsets) {
            // The partition's new owner may have committed a later offset.
            Some(unassigned) => Err(Error::NotAssigned(unassigned.clone())),
            None => self.commit_now(offsets).await,
        }
    }

    fn unassigned<'a>(&self, offsets: &'a Offsets) -> Option<&'a TopicPartition> {
        offsets.keys().find(|partition| !self.positions.is_assigned(partition))
    }

    async fn commit_now(&mut self, offsets: Offsets) -> Result<()> {
        self.begin_commit(&offsets);
        let deadline = Instant::now() + self.client.config().default_api_timeout;
        loop {
            let credentials = self.credentials.clone();
            let error = match store(&self.client, &credentials, &offsets).await {
                Ok(()) => {
                    self.committed.extend(offsets);
                    return Ok(());
                }
                Err(error) => error,
            };
            if credentials.generation < 0 || !is_outdated(&error) {
                return Err(error);
            }

            // Wait for the new generation or epoch, and retry if the partitions are still assigned.
            while self.credentials == credentials {
                let is_over =
                    self.group.as_ref().is_none_or(Group::is_over) || self.unassigned(&offsets).is_some();
                if is_over || tokio::time::timeout_at(deadline.into(), self.step()).await.is_err() {
                    return Err(error);
                }
            }
            if self.unassigned(&offsets).is_some() {
                return Err(error);
            }
        }
    }

    /// Returns the positions that have not been committed yet.
    fn uncommitted(&mut self) -> Offsets {
        self.sync_position();
        let all = self.positions.assignment();
        let positions = all.filter_map(|p| Some((p.clone(), self.positions.mark(p)?))).collect();
        self.without_committed(&positions)
    }

    /// Builds a [`Rebalance`] for these partitions with their current positions.
    pub(super) fn rebalance_with_positions(&mut self, partitions: BTreeSet<TopicPartition>) -> Rebalance {
        self.sync_position();
        let positions = partitions.iter().filter_map(|p| Some((p.clone(), self.positions.mark(p)?)));
        let positions = positions.collect();
        self.rebalance(partitions, positions)
    }

    /// Builds the argument for a listener callback.
    pub(super) fn rebalance(&self, partitions: BTreeSet<TopicPartition>, positions: Offsets) -> Rebalance {
        let pulse = self.group.as_ref().map(|group| group.pulse.clone());
        Rebalance::new(&self.client, pulse, partitions, positions)
    }

    /// Filters out the offsets that are already committed.
    fn without_committed(&self, offsets: &Offsets) -> Offsets {
        let committed = |partition| self.committed.get(partition).map(|mark| mark.offset);
        let new = offsets.iter().filter(|&(partition, mark)| committed(partition) != Some(mark.offset));
        new.map(|(partition, mark)| (partition.clone(), *mark)).collect()
    }

    /// Commits without waiting for the result.
    pub(super) fn commit_automatically(&mut self) {
        let offsets = self.uncommitted();
        if offsets.is_empty() {
            return;
        }

        self.begin_commit(&offsets);
        let (client, credentials, number) = (self.client.clone(), self.credentials.clone(), self.commits);
        let task = self.tasks.spawn(async move {
            let stored = store(&client, &credentials, &offsets).await;
            Event::Stored(number, offsets, stored)
        });
        self.automatic_commit = Some(task);
    }

    /// Releases partitions in the background: auto-commits their offsets unless they were lost, calls the
    /// listener, and then tells the group task that they can be reassigned.
    pub(super) fn release_partitions(&mut self, rebalance: Rebalance, release: Release) {
        self.stop_automatic_commit();
        self.pending_rebalances += 1;

        let is_automatic = self.client.config().enable_auto_commit && release == Release::InOrder;
        let offsets =
            if is_automatic { self.without_committed(rebalance.positions()) } else { Offsets::new() };
        for partition in rebalance.partitions() {
            self.committed.remove(partition);
        }

        let group = self.group.as_ref().map(|group| group.commands.clone());
        let listener = self.listener.clone().filter(|_| rebalance.partitions().next().is_some());
        self.tasks.spawn(async move {
            if let Err(error) = rebalance.store(&offsets).await {
                tracing::warn!("offsets were not committed before the rebalance: {error}");
            }

            if let Some(listener) = listener {
                let event =
                    if release == Release::InOrder { RebalanceEvent::Revoked } else { RebalanceEvent::Lost };
                listener.notify(event, &rebalance).await;
            }

            if let Some(group) = group {
                // Sending fails only if the group task has ended.
                let _ = group.send(Command::Released);
            }
            Event::Released
        });
    }

    /// Cancels any running auto-commit, and clears the cached committed offsets of these partitions. Until
    /// the new commit succeeds, the coordinator may hold either the old or the new offset, so a later commit
    /// of the old offset must not be skipped.
    fn begin_commit(&mut self, offsets: &Offsets) {
        self.stop_automatic_commit();
        self.committed.retain(|partition, _| !offsets.contains_key(partition));
    }

    /// Cancels the running auto-commit. A request that it has already sent is ordered before later commits.
    fn stop_automatic_commit(&mut self) {
        self.commits += 1;
        if let Some(task) = self.automatic_commit.take() {
            task.abort();
        }
    }
}
