//! The admin APIs that a broker handles or validates itself. It forwards the other admin APIs to the
//! controller.

pub(crate) mod alter_configs;
pub(crate) mod alter_replica_log_dirs;
pub(crate) mod alter_requests;
pub(crate) mod delegation_tokens;
pub(crate) mod delete_records;
pub(crate) mod describe_acls;
pub(crate) mod describe_client_quotas;
pub(crate) mod describe_cluster;
pub(crate) mod describe_configs;
pub(crate) mod describe_log_dirs;
pub(crate) mod describe_topic_partitions;
pub(crate) mod describe_user_scram_credentials;
pub(crate) mod list_config_resources;
pub(crate) mod topics;
