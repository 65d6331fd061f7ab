//! A standalone ZooKeeper server for clusters that have no ensemble, and a [`client`]. To Apache Kafka 3.9,
//! its tools, kazoo, Curator and go-zookeeper, the server looks like ZooKeeper 3.9.
//!
//! `server::Server` is the server without sockets, files and clocks, and [`Service`] runs it. It uses
//! ZooKeeper's file formats, so a data directory can move to Apache ZooKeeper and back.

mod acl;
pub mod client;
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
