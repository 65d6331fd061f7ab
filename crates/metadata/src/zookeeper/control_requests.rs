//! How brokers receive metadata in ZooKeeper mode: the controller sends LeaderAndIsr, UpdateMetadata and
//! StopReplica.
//!
//! On the controller, `plan` converts a metadata delta into these requests. On the broker, `decode` converts
//! the requests into records that update the broker's image. The updated image equals the part of the
//! controller's new image that `seen_by` returns for that broker.
//!
//! A broker's image contains the live brokers and all partitions. It omits reassignments, leader recovery
//! states and the epochs of other brokers. For the broker's own replicas, LeaderAndIsr provides the
//! reassignment and the leader recovery state, which are kept outside the image. Configs, quotas and ACLs are
//! not sent: each broker reads them from ZooKeeper.

pub mod decode;
pub mod plan;
mod view;

pub use view::seen_by;

/// The sentinel that marks a deleted topic's partitions. It is sent as the leader in UpdateMetadata, and as
/// the leader epoch in StopReplica.
const DELETED: i32 = -2;
/// The request type of a full UpdateMetadata, which lists all topics. Apache Kafka brokers check the type
/// only during a migration.
pub const FULL: i8 = 2;
/// The placeholder for another broker's epoch, which UpdateMetadata does not carry.
const UNKNOWN_BROKER_EPOCH: i64 = -1;
