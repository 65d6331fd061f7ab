//! Tracks uncommitted offsets and commits them.
//!
//! Each commit cancels the retries of the previous auto-commit, which would move the group back to older offsets.

use std::collections::BTreeSet;
use std::time::Instant;

use super::group::{Command, Group};
use super::listener::{Rebalance, RebalanceEvent};
use super::membership::{Credentials, Release};
use super::offsets::{Offsets, is_outdated, store, with_epochs};
use super::{Consumer, Event};
use crate::error::{Error, Result};
use crate::partition::TopicPartition;

/// A consumer as its group knows it. A transaction with offsets needs it
/// ([`Producer::send_offsets`](crate::Producer::send_offsets)).
///
/// [`Producer::send_offsets`](crate::Producer::send_offsets) has an example.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct GroupCredentials {
    /// The group.
    pub group_id: String,
    /// The id that the coordinator has given to the consumer. Empty if it has not joined.
    pub member_id: String,
    /// The generation of the group, or the epoch of the member. -1 if the consumer has not joined.
    pub generation: i32,
    /// `group.instance.id`.
    pub instance_id: Option<String>,
}

impl Consumer {
    /// Commits the offsets of all records that were returned, and waits for the result.
    ///
    /// ```no_run
    /// # async fn example(mut consumer: minikafka_client::Consumer) -> minikafka_client::Result<()> {
    /// let orders = consumer.poll(std::time::Duration::from_secs(1)).await?;
    /// // Everything is done with them. Then:
    /// consumer.commit().await?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    ///
    /// The coordinator refuses, or does not answer in time. After a rebalance, another member may have the partitions:
    /// then it reads these records again.
    pub async fn commit(&mut self) -> Result<()> {
        let offsets = self.uncommitted();
        self.commit_now(offsets).await
    }

    /// This consumer as its group knows it now. It changes with each rebalance.
    ///
    /// [`Producer::send_offsets`](crate::Producer::send_offsets) has an example.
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

    /// Commits these offsets, and waits for the result. Each is that of the next record that the group shall read. This is
    /// for a consumer without `enable.auto.commit` that has several records in work at the same time.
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
    /// The consumer does not read one of the partitions. Also the errors of [`Consumer::commit`].
    pub async fn commit_offsets<P: Into<TopicPartition>>(
        &mut self,
        offsets: impl IntoIterator<Item = (P, i64)>,
    ) -> Result<()> {
        self.note();
        let offsets = with_epochs(offsets, |partition| self.positions.mark(partition));
        match self.missing(&offsets) {
            // Another member may have committed more.
            Some(missing) => Err(Error::NotAssigned(missing.clone())),
            None => self.commit_now(offsets).await,
        }
    }

    fn missing<'a>(&self, offsets: &'a Offsets) -> Option<&'a TopicPartition> {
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
            // This consumer has not heard of the change.
            while self.credentials == credentials {
                let is_over =
                    self.group.as_ref().is_none_or(Group::is_over) || self.missing(&offsets).is_some();
                if is_over || tokio::time::timeout_at(deadline.into(), self.step()).await.is_err() {
                    return Err(error);
                }
            }
            if self.missing(&offsets).is_some() {
                return Err(error);
            }
        }
    }

    /// The positions that were not committed yet.
    fn uncommitted(&mut self) -> Offsets {
        self.note();
        let all = self.positions.assignment();
        let positions = all.filter_map(|p| Some((p.clone(), self.positions.mark(p)?))).collect();
        self.without_committed(&positions)
    }

    /// These partitions with the offsets after the records that the caller has got.
    pub(super) fn share_of(&mut self, partitions: BTreeSet<TopicPartition>) -> Rebalance {
        self.note();
        let positions = partitions.iter().filter_map(|p| Some((p.clone(), self.positions.mark(p)?)));
        let positions = positions.collect();
        self.rebalance(partitions, positions)
    }

    /// What a listener hears of these partitions.
    pub(super) fn rebalance(&self, partitions: BTreeSet<TopicPartition>, positions: Offsets) -> Rebalance {
        let pulse = self.group.as_ref().map(|group| group.pulse.clone());
        Rebalance::new(&self.client, pulse, partitions, positions)
    }

    /// Leaves out the offsets that the group has already.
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

    /// Commits what is new, tells the listener, and then the group, which may give the partitions to others.
    pub(super) fn let_go(&mut self, rebalance: Rebalance, release: Release) {
        self.stop_automatic_commit();
        self.changes += 1;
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
                let news =
                    if release == Release::InOrder { RebalanceEvent::Revoked } else { RebalanceEvent::Lost };
                listener.hear(news, &rebalance).await;
            }
            if let Some(group) = group {
                // The task of the group has ended if nobody takes this.
                let _ = group.send(Command::Released);
            }
            Event::Released
        });
    }

    /// From now on the group may have these offsets or the old ones. So a seek back to the old ones needs a commit too.
    fn begin_commit(&mut self, offsets: &Offsets) {
        self.stop_automatic_commit();
        self.committed.retain(|partition, _| !offsets.contains_key(partition));
    }

    /// Ends the attempts of an automatic commit. What it has sent already comes before everything that follows.
    fn stop_automatic_commit(&mut self) {
        self.commits += 1;
        if let Some(task) = self.automatic_commit.take() {
            task.abort();
        }
    }
}
