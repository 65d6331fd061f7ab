//! Converts between this crate's metadata types and the znodes that Apache Kafka 3.9 keeps in ZooKeeper.
//!
//! - [`load`] builds a metadata image from a copy of all znodes (a [`Tree`]) when a broker becomes the
//!   controller.
//! - [`diff`] converts a znode that a broker or a tool has changed into metadata records.
//! - [`ops`] converts a controller decision (a metadata delta) into ZooKeeper operations.
//! - [`control_requests`] converts the same delta into the requests that the controller sends to brokers.
//! - [`migration`] converts all znodes into metadata records when the cluster moves to KRaft mode.
//!
//! This module only converts data and performs no I/O. Paths never include the chroot of `zookeeper.connect`.
//!
//! | in the image | in ZooKeeper |
//! |---|---|
//! | epoch of a broker | czxid of `/brokers/ids/N` |
//! | epoch of a partition | version of `/brokers/topics/T/partitions/P/state`; -1 if that znode is missing |
//! | id of an ACL | computed from its content |
//!
//! ZooKeeper does not store fenced brokers, replica directories, eligible leader replicas, or the configs of
//! groups and client metrics. Feature levels are read from `/feature`, but `ops` never writes them.
//!
//! `znode` encodes and decodes the data of each kind of znode, in Kafka's exact format. `ops` orders its
//! operations so that a controller crash after any of them is safe. A partition's state znode is written
//! exactly once per change, because the znode's version is the partition epoch.

pub mod control_requests;
pub mod damage;
pub mod diff;
pub mod load;
pub mod migration;
pub mod op;
pub mod ops;
pub mod scram_text;
pub mod tree;
pub mod znode;

mod client_config;

pub use op::{Op, OpError};
pub use tree::{Tree, Znode};
