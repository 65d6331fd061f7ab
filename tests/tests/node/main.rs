//! Tests of a single node: startup, configuration, metrics, and its responses compared with Apache Kafka's.

mod configured;
mod dashboards;
mod dev;
mod dynamic_configs;
mod few_threads;
mod first_messages;
mod golden_wire;
mod kafka_4_4;
mod kubernetes;
mod listeners;
mod log_dirs;
mod observability;
mod operations;
mod release_name;
mod releases;
mod saved_files;
mod shell_sessions;
mod side_by_side;
mod startup;
mod static_lookups;
