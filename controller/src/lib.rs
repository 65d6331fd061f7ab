//! The controller, which makes the cluster-wide decisions about topics, partitions, brokers and
//! configurations.
//!
//! ```text
//!   ControllerHandle ──requests──▶ loop ──records──▶ store (Raft log, or ZooKeeper)
//!          ▲                        │ decide: pure        │
//!          └─responses, committed deltas◀─────────────────┘
//! ```
//!
//! In KRaft mode, the controller has two threads: one makes the decisions, and the other runs the Raft node.
//! A node without the controller role runs the same code to follow the metadata, but its Raft node is an
//! observer and never becomes the leader.
//!
//! | modules | purpose |
//! |---|---|
//! | `start`, `handle` | [`fn@start`] returns a [`ControllerHandle`] |
//! | `channel` | [`ActiveController`] sends requests to the active controller, on whichever node it is |
//! | `api` | the APIs of the controller listener |
//! | `controller`, `publisher` | the loop, and the publication of committed metadata |
//! | [`event`], [`decide`] | what the controller reacts to, and the decisions, which are pure |
//! | [`liveness`] | which brokers are alive |
//! | [`store`] | makes records durable, in the Raft log or in ZooKeeper |
//! | [`kraft`] | the rest of KRaft mode: formatting, the quorum's connections, the registration of controllers |
//! | [`zookeeper`] | the rest of ZooKeeper mode: the registration of brokers, control requests, migration |

mod api;
mod api_error;
mod channel;
mod controller;
pub mod decide;
pub mod entropy;
mod error_response;
pub mod event;
mod handle;
pub mod kraft;
pub mod liveness;
mod metrics;
mod mutation_quotas;
mod publisher;
mod reset;
mod start;
pub mod store;
pub mod zookeeper;

pub use api_error::ApiError;
pub use channel::{ActiveController, Unavailable};
pub use handle::{ControllerError, ControllerHandle, EncodedResponse, InvalidRequest};
pub use kraft::bootstrap::{BootstrapError, read_bootstrap};
pub use kraft::newer_format::{Unreadable, check_readable, has_metadata};
pub use liveness::connections::BrokerConnection;
pub use metrics::{ControllerSnapshot, RaftSnapshot, TimesSnapshot};
pub use publisher::Subscription;
pub use raft::Address;
pub use reset::ResetEpochs;
pub use start::{StartArgs, StartError, start};
pub use store::LeaderAndEpoch;
pub use store::kraft::log::OpenError;
pub use store::kraft::snapshot_file::SnapshotError;
pub use store::kraft::stored::{StoredEnd, StoredLog};
pub use store::zookeeper::session::Ensemble;
pub use zookeeper::broker::{
    DIRECTORIES_PATH, Known, MissingLogs, Observer, RegistrationError, Unusable, ZkBroker, Znodes,
};
pub use zookeeper::channel::ZkChannel;
pub use zookeeper::start::{JoinError, Joining, ZooKeeperArgs};
