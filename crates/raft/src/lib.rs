//! KRaft: the consensus protocol of Kafka's metadata log, as a state machine without IO.
//!
//! ```text
//!   requests, responses,        ┌──────────┐   ordered effects: persist quorum-state,
//!   appends, ticks  ──────────▶ │   Node   │ ─────────────────▶ send, reply, high watermark, ...
//!                               └────┬─────┘
//!                                    │ blocking calls: append, flush, read, truncate
//!                               ┌────▼─────┐
//!                               │ impl Log │
//!                               └──────────┘
//! ```
//!
//! Invariants:
//! - There is no clock, random source or tokio. `now_ms` is an argument, and the seed is part of [`Config`].
//! - [`Node::step`] returns ordered effects. The driver completes each one before the next, and all of them
//!   before the next step. A request or response always comes after the `PersistQuorumState` that it depends
//!   on.
//! - The whole log is flushed when `step` returns, so every offset that this node reports to others is
//!   durable.
//! - Everything on disk is in Kafka's formats: record batches, control records and the `quorum-state` file.
//!
//! The scripts in `tests/scripts` show three nodes at work, message by message.
//!
//! Sources: KIP-595 (Raft), KIP-630 (snapshots), KIP-853 (dynamic voters), KIP-996 (pre-vote), and the
//! behaviour of Apache Kafka 4.1.

pub mod batch;
pub mod config;
pub mod control;
pub mod effect;
pub mod fetched;
pub mod input;
pub mod log;
pub mod message;
pub mod node;
pub mod quorum_state;
pub mod replica;
pub mod rng;
pub mod snapshot;
pub mod voters;

#[cfg(test)]
mod golden;
#[cfg(any(test, feature = "memory-log"))]
pub mod memory_log;
#[cfg(test)]
mod robustness;
#[cfg(test)]
mod scripts;
#[cfg(test)]
mod several_voters;
#[cfg(test)]
mod sole_voter;

pub use config::Config;
pub use effect::{AppendError, Effect, Fault, Peer, UpgradeError};
pub use input::{Input, SendError};
pub use log::{Log, LogError, SnapshotChunk, SnapshotInfo};
pub use node::{Node, QuorumDescription, ReplicaDescription, RoleName, StartError};
pub use quorum_state::QuorumState;
pub use replica::{Address, Endpoint, OffsetAndEpoch, ReplicaKey};
pub use voters::{Voter, VoterSet};
