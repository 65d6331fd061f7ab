//! The link from a transactional producer to the consumers whose records are its input.

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};
use std::time::Instant;

use super::Consumer;
use super::membership::Credentials;
use super::offsets::recreated;
use super::shared::Shared;
use super::state::State;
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
    pub(crate) input: Input,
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
            input: Input::default(),
        }
    }
}

/// A consumer, as a transaction sees it. Once the consumer is gone, no call has an effect.
#[derive(Debug, Clone, Default)]
pub(crate) struct Input(Weak<Shared>);

impl PartialEq for Input {
    fn eq(&self, other: &Self) -> bool {
        self.0.ptr_eq(&other.0)
    }
}

impl Eq for Input {}

impl Input {
    pub(super) fn of(shared: &Arc<Shared>) -> Self {
        Self(Arc::downgrade(shared))
    }

    /// Fails if a transaction with these offsets could repeat or skip records.
    pub(crate) async fn check(&self, offsets: &BTreeMap<TopicPartition, i64>) -> Result<()> {
        let Some(shared) = self.0.upgrade() else { return Ok(()) };
        let offsets = shared.update_with_progress(|state| state.check_transaction(offsets))?;

        recreated(&shared.client, &offsets)
            .await
            .pop_first()
            .map_or(Ok(()), |old| Err(Error::NotAssigned(old)))
    }

    /// Records that the coordinator has added these offsets to the transaction.
    pub(crate) fn sent(&self, offsets: &BTreeMap<TopicPartition, i64>) {
        self.update(|state| state.sent_in_transaction(offsets));
    }

    fn update<T>(&self, change: impl FnOnce(&mut State) -> T) -> Option<T> {
        self.0.upgrade().map(|shared| shared.update_with_progress(change))
    }
}

/// The consumers that feed the transactions of one `transactional.id`: those of the same client if it has a group, and those
/// whose offsets a transaction has had.
#[derive(Debug, Default)]
pub(crate) struct Inputs {
    consumers: Vec<Input>,
    is_open: bool,
    aborted_at: Option<Instant>,
}

impl Inputs {
    pub(crate) fn add(&mut self, input: &Input) {
        let Some(shared) = input.0.upgrade().filter(|_| !self.consumers.contains(input)) else { return };
        self.consumers.retain(|known| known.0.strong_count() > 0);
        self.consumers.push(input.clone());

        // An earlier transaction may have had its records, and been aborted before it sent their offsets.
        if self.aborted_at.is_some_and(|at| at > shared.created) {
            input.update(State::rewind_to_first_record);
        }
    }

    pub(crate) fn begun(&mut self) {
        self.is_open = true;
    }

    /// Records that a producer has taken over the transactional id, which ends an open transaction.
    pub(crate) fn initialized(&mut self, now: Instant) {
        if self.is_open {
            self.aborted(true, now);
        }
    }

    pub(crate) fn committed(&mut self) {
        self.is_open = false;
        self.consumers.iter().for_each(|input| _ = input.update(State::transaction_committed));
    }

    /// Rewinds the consumers. `may_be_committed` says that a commit was sent, but has got no result.
    pub(crate) fn aborted(&mut self, may_be_committed: bool, now: Instant) {
        self.is_open = false;
        self.aborted_at = Some(now);
        for input in &self.consumers {
            input.update(|state| state.transaction_aborted(may_be_committed));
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
            input: Input::of(&self.shared),
        }
    }

    /// The positions that no transaction has committed. They can be ahead of the last record, because of
    /// transaction markers and aborted records.
    pub(crate) fn unsent_positions(&mut self) -> BTreeMap<TopicPartition, i64> {
        self.update(|state| state.unsent_positions())
    }
}
