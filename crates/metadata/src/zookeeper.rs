//! The metadata of a cluster as Apache Kafka 3.9 keeps it in ZooKeeper.
//!
//! ```text
//!   tree ──load──▶ image        read everything: a broker becomes the controller
//!   znode ──diff──▶ records     somebody else has changed a znode: a broker, or a tool
//!   delta ──ops──▶ operations   the controller has decided
//!   delta ──plan─▶ requests     the controller tells the brokers (`control_requests`)
//!   tree ──▶ records            the cluster leaves ZooKeeper (`migration`)
//! ```
//!
//! This module only converts data and performs no I/O. Paths never include the chroot of `zookeeper.connect`.
//!
//! | in the image | in ZooKeeper |
//! |---|---|
//! | epoch of a broker | czxid of `/brokers/ids/N` |
//! | epoch of a partition | version of `/brokers/topics/T/partitions/P/state`; -1 if it is missing |
//! | id of an ACL | computed from its content |
//!
//! ZooKeeper does not store fenced brokers, replica directories, eligible leader replicas, or the configs of
//! groups and client metrics. Feature levels are read from `/feature`, but `ops` never writes them.
//!
//! `znode` converts between a znode's data and a typed value, byte for byte. `ops` orders its operations so
//! that the controller can crash after any of them. It writes a partition's state znode exactly once per
//! change, because the znode's version is the partition epoch.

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
