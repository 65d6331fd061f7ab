//! The link from a transactional producer to the consumers whose records are its input.

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};
use std::time::Instant;

use super::Consumer;
use super::membership::Credentials;
use super::offsets::recreated;
use super::shared::Shared;
use super::state::State;
use crate::client::Client;
use crate::error::{Error, Result};
use crate::inputs::Input;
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
    pub(crate) consumer: Link,
}

impl GroupCredentials {
    /// The credentials of no member, for offsets that do not come from a [`Consumer`].
    pub fn new(group_id: impl Into<String>) -> Self {
        let group_id = group_id.into();
        Self {
            group_id,
            member_id: String::new(),
            generation: -1,
            instance_id: None,
            consumer: Link::default(),
        }
    }
}

/// The consumer that some credentials came from. Once it is gone, no call has an effect.
#[derive(Debug, Clone, Default)]
pub(crate) struct Link(Weak<Shared>);

impl PartialEq for Link {
    fn eq(&self, other: &Self) -> bool {
        self.0.ptr_eq(&other.0)
    }
}

impl Eq for Link {}

impl Link {
    /// Makes the consumer an input of this client's transactions. Fails if one with these offsets could repeat or
    /// skip records.
    pub(crate) async fn check(&self, client: &Client, offsets: &BTreeMap<TopicPartition, i64>) -> Result<()> {
        let Some(shared) = self.0.upgrade() else { return Ok(()) };
        client.inputs().add(shared.clone());

        let offsets = shared.update_with_progress(|state| state.check_transaction(offsets))?;
        recreated(&shared.client, &offsets)
            .await
            .pop_first()
            .map_or(Ok(()), |old| Err(Error::NotAssigned(old)))
    }

    /// Records that the coordinator has added these offsets to the transaction.
    pub(crate) fn sent(&self, client: &Client, offsets: &BTreeMap<TopicPartition, i64>) {
        match self.0.upgrade() {
            Some(shared) => shared.update_with_progress(|state| state.sent_in_transaction(offsets)),
            None => client.inputs().sent_without_consumer(offsets),
        }
    }
}

impl Input for Shared {
    fn sent_without_consumer(&self, offsets: &BTreeMap<TopicPartition, i64>) {
        self.update_with_progress(|state| state.sent_without_consumer(offsets));
    }

    fn committed(&self) {
        self.update_with_progress(State::transaction_committed);
    }

    fn aborted(&self, may_be_committed: bool) {
        self.update_with_progress(|state| state.transaction_aborted(may_be_committed));
    }

    fn aborted_earlier(&self, at: Instant) {
        if at > self.created {
            self.update_with_progress(State::rewind_to_first_record);
        }
    }
}

impl Consumer {
    /// Returns the group metadata for [`Producer::send_offsets`](crate::Producer::send_offsets). It changes
    /// with every rebalance, so get it again for each transaction. The first call ends auto-commit.
    ///
    /// A consumer that has lost its partitions keeps the old member id and generation until it has a new
    /// assignment, so its transactions are refused.
    pub fn credentials(&self) -> GroupCredentials {
        let Credentials { member_id, generation } = self.shared.update(|state| {
            state.is_transactional = true;
            state.credentials()
        });

        let config = self.shared.client.config();
        let instance_id = Some(&config.group_instance_id).filter(|id| !id.is_empty() && generation >= 0);
        GroupCredentials {
            group_id: config.group_id.clone(),
            member_id,
            generation,
            instance_id: instance_id.cloned(),
            consumer: Link(Arc::downgrade(&self.shared)),
        }
    }

    /// The positions that no transaction has committed. They can be ahead of the last record, because of
    /// transaction markers and aborted records.
    pub(crate) fn unsent_positions(&mut self) -> BTreeMap<TopicPartition, i64> {
        self.update(|state| state.unsent_positions())
    }
}
