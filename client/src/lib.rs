//! A client for Apache Kafka and minikafka. It needs no librdkafka, but a C compiler: TLS and zstd are C libraries
//! (aws-lc and zstd), which cargo compiles with it.
//!
//! A [`Client`] knows one cluster: it finds brokers, the controller and the leaders of partitions, and retries
//! where that helps. [`Producer`] sends records, [`Consumer`] reads them, and [`Admin`] manages the cluster.
//!
//! The rules (what is known about the cluster, when a call tries again) are plain data types that take the time as an
//! argument. Only thin shells around them wait and send.

mod admin;
mod answers;
mod assignor;
mod client;
mod config;
mod connections;
mod consumer;
mod error;
#[cfg(test)]
mod examples;
mod leaders;
pub mod messages;
mod metadata;
mod node;
mod partition;
mod partitioner;
mod producer;
mod records;
mod retry;
mod share;
#[cfg(test)]
mod spawned;
mod target;
mod text;

pub use admin::*;
pub use answers::Ask;
pub use assignor::{Assignor, Strategies};
pub use client::{Answer, Client};
pub use config::security::SecurityConfig;
pub use config::{
    Acks, ClientBuilder, Config, ConfigError, FromText, GroupProtocol, IsolationLevel, OffsetReset,
};
pub use consumer::{Consumer, GroupCredentials, Rebalance, RebalanceListener};
pub use error::{Error, Result};
pub use metadata::{Partition, Topic};
pub use node::Node;
pub use partition::TopicPartition;
pub use partitioner::{Choose, Partitioner, partition_for_key};
pub use producer::{Delivery, Position, Producer, Record};
pub use protocol::acl::{Operation, PatternType, Permission, ResourceType};
pub use protocol::batch::HeaderRef;
pub use protocol::compress::Codec;
pub use protocol::scram::ScramMechanism;
pub use protocol::{ErrorCode, Principal};
pub use records::{Received, RecordError};
pub use share::{Acknowledge, ShareConsumer, SharedRecord};
pub use target::Target;
