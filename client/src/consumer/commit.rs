//! The application's commits, and the link through which a transaction is checked against its consumer.

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};

use parking_lot::Mutex;

use super::Consumer;
use super::membership::Credentials;
use super::shared::Shared;
use crate::error::Result;
use crate::partition::TopicPartition;

/// The consumers that have handed out credentials, by member id.
///
/// [`GroupCredentials`] has only public fields and must keep them, and the producer often belongs to another
/// client. So the member id is the only thing that leads from a transaction to its consumer.
static MEMBERS: Mutex<BTreeMap<String, Weak<Shared>>> = Mutex::new(BTreeMap::new());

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

/// The consumer that some credentials came from, if it is in this process.
pub(crate) struct Member(Option<Arc<Shared>>);

impl Member {
    pub(crate) fn of(credentials: &GroupCredentials) -> Self {
        Self(MEMBERS.lock().get(&credentials.member_id).and_then(Weak::upgrade))
    }

    fn register(member_id: &str, shared: &Arc<Shared>) {
        let (mut members, own) = (MEMBERS.lock(), Arc::downgrade(shared));
        if !member_id.is_empty() && !members.get(member_id).is_some_and(|known| known.ptr_eq(&own)) {
            // The coordinator itself rejects an earlier id of this consumer.
            members.retain(|_, known| known.strong_count() > 0 && !known.ptr_eq(&own));
            members.insert(member_id.to_owned(), own);
        }
    }

    /// Fails if a transaction with these offsets may contain records of an assignment that has ended.
    pub(crate) fn check(&self, offsets: &BTreeMap<TopicPartition, i64>) -> Result<()> {
        self.0.iter().try_for_each(|shared| shared.update(|state| state.check_transaction(offsets)))
    }

    /// Records that the coordinator has added these offsets to the transaction.
    pub(crate) fn sent(&self, offsets: &BTreeMap<TopicPartition, i64>) {
        self.0.iter().for_each(|shared| shared.update(|state| state.sent_in_transaction(offsets)));
    }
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
    /// partitions, their new owner reads the uncommitted records again. The consumer remains usable, so you
    /// can log the error and keep polling.
    pub async fn commit(&mut self) -> Result<()> {
        self.start();
        let (offsets, tenure) = self.update(|state| (state.uncommitted_positions(), state.tenure()));
        self.shared.commit(offsets, tenure).await
    }

    /// Returns the group metadata for [`Producer::send_offsets`](crate::Producer::send_offsets). It changes
    /// with every rebalance, so get it again for each transaction.
    ///
    /// A consumer that has lost its partitions keeps the old member id and generation until it has a new
    /// assignment, so its transactions are refused.
    pub fn credentials(&self) -> GroupCredentials {
        let Credentials { member_id, generation } = self.shared.update(|state| {
            state.is_transactional = true;
            state.credentials()
        });
        Member::register(&member_id, &self.shared);

        let config = self.shared.client.config();
        let instance_id = Some(&config.group_instance_id).filter(|id| !id.is_empty() && generation >= 0);
        GroupCredentials {
            group_id: config.group_id.clone(),
            member_id,
            generation,
            instance_id: instance_id.cloned(),
        }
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
