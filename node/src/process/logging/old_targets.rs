//! The log targets of earlier releases. A filter that names an old target also applies to the module that
//! replaced it.

/// The crate, the old module, and the new one.
const MOVED: &[(&str, &str, &str)] = &[
    ("minikafka_broker", "api::produce::outside", "api::produce::stall_wait"),
    ("minikafka_broker", "api::share_group_heartbeat", "api::share_groups::share_group_heartbeat"),
    ("minikafka_broker", "applier", "tasks::applier"),
    ("minikafka_broker", "auto_topics", "cluster::auto_topics"),
    ("minikafka_broker", "bounds", "limits::connections"),
    ("minikafka_broker", "certificates", "config::certificates"),
    ("minikafka_broker", "cleaner", "tasks::cleaner"),
    ("minikafka_broker", "dir_assignments", "tasks::dir_assignments"),
    ("minikafka_broker", "follower", "tasks::replica_fetcher"),
    ("minikafka_broker", "follower::answer", "tasks::replica_fetcher::response"),
    ("minikafka_broker", "follower::fetcher", "tasks::replica_fetcher::fetcher"),
    ("minikafka_broker", "group::shard::served", "group::shard::modern"),
    ("minikafka_broker", "isr_proposals", "tasks::isr_proposals"),
    ("minikafka_broker", "lifecycle", "cluster::lifecycle"),
    ("minikafka_broker", "log_dir_moves", "tasks::log_dir_moves"),
    ("minikafka_broker", "maintenance", "tasks::maintenance"),
    ("minikafka_broker", "marker_sender", "tasks::marker_sender"),
    ("minikafka_broker", "producer_ids", "cluster::producer_ids"),
    ("minikafka_broker", "stalls", "tasks::stalled_dirs"),
    ("minikafka_broker", "told_metadata", "metadata_source::zookeeper"),
    ("minikafka_broker", "transaction_check", "verification"),
    ("minikafka_controller", "active_controller", "channel"),
    ("minikafka_controller", "control_requests", "zookeeper::control_requests"),
    ("minikafka_controller", "ensemble", "store::zookeeper::session"),
    ("minikafka_controller", "member", "zookeeper::broker"),
    ("minikafka_controller", "member_channel", "zookeeper::channel"),
    ("minikafka_controller", "raft_peers", "kraft::raft_peers"),
    ("minikafka_controller", "registration", "kraft::registration"),
    ("minikafka_controller", "start_with_zookeeper", "zookeeper::start"),
    ("minikafka_controller", "store::zookeeper::orders", "store::zookeeper::admin_znodes"),
    ("minikafka_controller", "store::zookeeper::succession", "store::zookeeper::controller_probe"),
    ("minikafka", "config_providers", "config::providers"),
    ("minikafka", "container", "commands::container"),
    ("minikafka", "controller_role", "node::controller_role"),
    ("minikafka", "dev", "commands::dev"),
    ("minikafka", "dev_dir", "commands::dev::dir"),
    ("minikafka", "machine", "process::limits"),
    ("minikafka", "panics", "process::panics"),
    ("minikafka", "protection", "listener_security"),
    ("minikafka", "start", "commands::start"),
    ("minikafka", "zookeeper", "commands::zookeeper"),
];

/// Returns the current names of the modules that the filter entry `target` matched before they were renamed,
/// but would miss now. An entry matches by prefix.
pub(super) fn successors(target: &str) -> impl Iterator<Item = String> {
    MOVED.iter().filter_map(move |(krate, old, new)| {
        let module = target.strip_prefix(krate)?.strip_prefix("::")?;
        (old.starts_with(module) && !new.starts_with(module)).then(|| format!("{krate}::{new}"))
    })
}
