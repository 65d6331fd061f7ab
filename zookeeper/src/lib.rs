//! A ZooKeeper server in one process, for clusters that have no ensemble: Apache Kafka 3.9, its tools, kazoo, Curator
//! and go-zookeeper take it for ZooKeeper 3.9.
//!
//! `server::Server` is the server without sockets, files and clocks. [`Service`] runs it. Data is in ZooKeeper's own
//! files, so a folder can move to a real server and back.

mod acl;
mod code;
mod config;
mod connection;
mod data_dir;
mod database;
mod jute;
mod log_file;
mod path;
mod request;
mod rules;
mod server;
mod service;
mod sessions;
mod snapshot;
mod transaction;
mod tree;
mod watches;
mod znodes;

pub use config::{Config, ConfigError, KEYS};
pub use data_dir::DataError;
pub use service::{Control, Service, StartError};
pub use znodes::Znodes;
