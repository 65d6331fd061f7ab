//! Brokers in the process of the test, spoken to over sockets.

mod compaction;
mod fetching;
mod one_broker;
mod parked_joins;
mod readiness;
mod refusals;
mod replicas;
mod support;
mod transactions;
mod zookeeper_mode;
