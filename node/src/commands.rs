//! The commands of `minikafka`, a module for each.

pub(crate) mod aliases;
pub(crate) mod cluster;
pub(crate) mod completions;
pub(crate) mod container;
pub(crate) mod daemon;
pub(crate) mod dashboard;
pub(crate) mod dev;
pub(crate) mod explore;
pub(crate) mod format;
pub(crate) mod health;
pub(crate) mod layout;
pub(crate) mod migrate;
pub(crate) mod names;
pub(crate) mod schema_registry;
pub(crate) mod start;
pub(crate) mod stop;
pub(crate) mod storage;
pub(crate) mod transfer;
pub(crate) mod zookeeper;
