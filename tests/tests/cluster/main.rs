//! Several nodes: the quorum, replication, fail-over and reassignment.

mod acknowledged;
mod age;
#[allow(clippy::unwrap_used, reason = "clippy does not see a test in a function that a macro calls")]
mod balance;
mod beside_apache;
mod chaos;
mod configs;
mod failover;
mod fetch_and_retention;
mod fetch_sessions;
mod first_start;
mod follower_reads;
#[allow(clippy::unwrap_used, reason = "clippy does not see a test in a function that a macro calls")]
mod health;
mod idle_partitions;
mod large_cluster;
mod log_dirs;
mod old_versions;
mod power_loss;
mod quorum;
mod ready;
mod reassignment;
mod replica_changes;
mod replication;
mod slow_network;
mod two_quorums;
mod voters;
mod waits;
