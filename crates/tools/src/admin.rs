//! The tools that administer topics, configurations, security and the cluster.

pub(crate) mod acls;
pub(crate) mod broker_api_versions;
pub(crate) mod client_metrics;
pub(crate) mod cluster;
pub(crate) mod configs;
pub(crate) mod delegation_tokens;
pub(crate) mod delete_records;
pub(crate) mod features;
pub(crate) mod get_offsets;
pub(crate) mod leader_election;
pub(crate) mod log_dirs;
pub(crate) mod metadata_quorum;
pub(crate) mod preferred_replica_election;
pub(crate) mod reassign_partitions;
pub(crate) mod replica_verification;
pub(crate) mod topics;
pub(crate) mod transactions;
