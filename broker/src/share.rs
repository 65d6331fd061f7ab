//! Share groups (KIP-932): several members consume the same partition, and each record is delivered to one
//! member at a time.
//!
//! ```text
//!   ShareFetch, ShareAcknowledge ──► partitions (of all groups that read here)         leader of the partition
//!                                        ├── in_flight (record states, no I/O)
//!                                        ├── dead_letters ──► Produce
//!                                        │
//!                                     persister ──► InitializeShareGroupState, Read…, Write…, Delete…
//!                                                        │
//!                                                   coordinator ──► shard (pure)       leader of a partition of
//!                                                                                      `__share_group_state`
//! ```
//!
//! The members of a group and their assignment belong to the group coordinator ([`coordinator::group`]).
//!
//! Invariants:
//! - A record is acquired by one member at a time, until it is acknowledged or its lock expires.
//! - When a member accepts a record, the new state is in the share coordinator's log before the member gets
//!   its response. So the next leader of the partition does not deliver the record again.
//!
//! A record becomes available again when its member releases it, when the member's session or connection
//! ends, or when its acquisition lock expires. Each of these counts as a delivery attempt, as in Apache Kafka
//! 4.2 and later. After `group.share.delivery.count.limit` attempts, the group skips the record.
//!
//! If the group has a dead-letter queue, a record that is rejected or reaches the delivery limit is first
//! persisted as *archiving*, then produced to the queue, and only then archived. If the leader fails in
//! between, the next leader writes the dead-letter record.

mod dead_letters;
mod in_flight;
mod partitions;
mod persister;
mod sessions;

pub(crate) use dead_letters::DeadLetterQueues;
pub(crate) use in_flight::{
    AcknowledgeError, Acknowledgement, AcquireLimit, AcquiredRange, FetchedBatch, Outcome,
};
pub(crate) use partitions::{AcquireRequest, Dependencies, SharePartition, SharePartitions, log_start};
pub(crate) use persister::{EndOffsets, Persister};
pub(crate) use sessions::{
    FINAL_EPOCH, Fetching, INITIAL_EPOCH, Member, SessionGuard, SessionRequest, TopicPartition,
};
