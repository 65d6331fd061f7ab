//! `minikafka apply`, `export` and `import`. They use only the APIs of Kafka and of the Schema Registry, and keep no
//! state of their own, so they work with any cluster.
//!
//! ```text
//!   YAML file ───▶ apply ──┐                    ┌─▶ topics, users and ACLs
//!                          ├─▶ check ─▶ plan ───┼─▶ schemas
//!   record file ─▶ import ─┘                    └─▶ records
//!        ▲                                             │
//!        └──────────────────── export ◀────────────────┘
//! ```
//!
//! [`record`] is the JSON form of a record, which the control API and the dashboard use too.
//!
//! Invariant: all input is read and checked before the first change.

pub mod apply;
mod cluster;
mod contents;
mod error;
pub mod export;
pub mod import;
mod lines;
pub mod record;
mod schemas;
pub mod topics;

pub use self::cluster::{Cluster, RegistryAccess};
pub use self::error::{Error, Result};

/// Receives each line of a plan or a result.
pub type Report<'a> = &'a mut dyn FnMut(&str);
