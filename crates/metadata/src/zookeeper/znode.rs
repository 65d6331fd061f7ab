//! Defines the path and codec of each kind of znode. The data format is exactly that of Apache Kafka 3.9.
//!
//! Most znodes contain JSON, whose keys Kafka writes in the iteration order of a Scala or Java hash map. The
//! codecs write the fixed keys in the same order. Config names keep the order in which they were decoded or
//! supplied, and partition numbers are written in ascending order. No reader depends on the order.
//!
//! The decoders are as strict as Kafka's: they do not convert between JSON numbers and JSON strings. Unknown
//! keys are ignored, except where Kafka rejects them.

mod acl;
mod admin;
mod broker;
mod cluster_id;
mod config;
mod controller;
mod delegation_token;
mod feature;
mod kind;
mod notification;
mod ordered;
mod partition_state;
mod producer_ids;
mod quota_value;
mod sanitized;
mod topic;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

pub use acl::{AclChange, AclEntry, AclsZnode, ResourcePattern};
pub use admin::{PartitionsZnode, ReassignPartitionsZnode, TopicPartition};
pub use broker::BrokerZnode;
pub use cluster_id::ClusterIdZnode;
pub use config::{ConfigChange, ConfigEntity, ConfigZnode};
pub use controller::{ControllerEpochZnode, ControllerZnode};
pub use delegation_token::DelegationTokenZnode;
pub use feature::FeatureZnode;
pub use kind::ZnodeKind;
pub use notification::LogDirEventZnode;
pub use partition_state::PartitionStateZnode;
pub use producer_ids::ProducerIdBlockZnode;
pub use quota_value::{parse_quota, quota_text};
pub use topic::{Assignment, TopicZnode};

use crate::replay::ReplayError;

/// The parent znodes that every broker creates at startup, each listed before its children. They have no
/// data.
///
/// Apache Kafka also creates `/latest_producer_id_block`, with null data. A ZooKeeper client that cannot
/// write null must not create this znode until the first block is allocated: see [`ProducerIdBlockZnode`].
pub const PARENT_PATHS: [&str; 16] = [
    "/admin",
    "/admin/delete_topics",
    "/brokers",
    "/brokers/ids",
    "/brokers/seqid",
    "/brokers/topics",
    "/config",
    "/config/brokers",
    "/config/changes",
    "/config/clients",
    "/config/ips",
    "/config/topics",
    "/config/users",
    "/consumers",
    "/isr_change_notification",
    "/log_dir_event_notification",
];

/// The error for a znode whose data is malformed or contradicts other znodes.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{kind}: {reason}")]
pub struct ZnodeError {
    /// The kind of znode.
    pub kind: &'static str,
    /// What is wrong with the data.
    pub reason: String,
}

impl ZnodeError {
    pub(super) fn new(kind: &'static str, reason: impl ToString) -> Self {
        Self { kind, reason: reason.to_string() }
    }

    /// Creates the error for data that is well formed but contradicts other znodes.
    pub(super) fn contradiction(error: ReplayError) -> Self {
        Self::new("contradiction", error)
    }
}

fn to_json(value: &impl Serialize) -> Bytes {
    serde_json::to_vec(value).expect("every key is a string or a number").into()
}

fn from_json<'a, T: Deserialize<'a>>(kind: &'static str, data: &'a [u8]) -> Result<T, ZnodeError> {
    serde_json::from_slice(data).map_err(|error| ZnodeError::new(kind, error))
}

fn utf8<'a>(kind: &'static str, data: &'a [u8]) -> Result<&'a str, ZnodeError> {
    std::str::from_utf8(data).map_err(|error| ZnodeError::new(kind, error))
}

fn number<T: std::str::FromStr>(kind: &'static str, text: &str) -> Result<T, ZnodeError> {
    text.parse().map_err(|_| ZnodeError::new(kind, format!("{text:?} is not a number in range")))
}
