//! Brokers in the process of the test, spoken to over sockets.

mod compaction;
mod fetching;
mod injection;
mod one_broker;
mod parked_joins;
mod readiness;
mod replicas;
mod support;
mod transactions;
mod zookeeper_mode;
