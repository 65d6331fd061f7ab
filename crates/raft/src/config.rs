//! The configuration of a Raft node: its identity, peers and timeouts.

use uuid::Uuid;

use crate::replica::{Address, Endpoint, ReplicaKey};
use crate::voters::VoterSet;

/// Settings of one replica; the times are in milliseconds.
#[derive(Debug, Clone)]
pub struct Config {
    /// `node.id`.
    pub node_id: i32,
    /// `directory.id` of `metadata.log.dir` (`meta.properties`).
    pub directory_id: Uuid,
    /// The cluster id. Other nodes must have exactly the same one.
    pub cluster_id: String,
    /// `controller.quorum.voters`; empty with a dynamic quorum. Ignored once the log or a snapshot has a
    /// voter set.
    pub static_voters: VoterSet,
    /// `controller.quorum.bootstrap.servers`. The node asks these and the known voters for the leader.
    pub bootstrap_servers: Vec<Address>,
    /// The advertised controller listeners of this node. Empty if the node is only a broker.
    pub listeners: Vec<Endpoint>,
    /// The first of `controller.listener.names`: the listener for connections between controllers.
    pub listener_name: String,
    /// Whether this node has the controller role. Only such a node takes part in elections.
    pub can_be_voter: bool,
    /// `controller.quorum.election.timeout.ms`.
    pub election_timeout_ms: i64,
    /// `controller.quorum.fetch.timeout.ms`.
    pub fetch_timeout_ms: i64,
    /// `controller.quorum.election.backoff.max.ms`.
    pub election_backoff_max_ms: i64,
    /// `controller.quorum.request.timeout.ms`.
    pub request_timeout_ms: i64,
    /// `controller.quorum.retry.backoff.ms`.
    pub retry_backoff_ms: i64,
    /// How long the leader may delay the response to a Fetch if there is no new record. Apache Kafka uses 500
    /// ms.
    pub fetch_max_wait_ms: i64,
    /// Size of the largest response to Fetch and FetchSnapshot, in bytes.
    pub fetch_max_bytes: usize,
    /// `controller.quorum.fetch.max.bytes`, capped at `fetch_max_bytes`.
    pub fetch_request_bytes: i32,
    /// `controller.quorum.fetch.snapshot.max.bytes`, capped at `fetch_max_bytes`.
    pub snapshot_request_bytes: i32,
    /// `metadata.max.retention.bytes`, for the log and the snapshots together. A negative value means no
    /// limit.
    pub retention_bytes: i64,
    /// `metadata.max.retention.ms`. A negative value means no limit.
    pub retention_ms: i64,
    /// Time between two checks for old snapshots and log segments. 60 s in Apache Kafka.
    pub clean_interval_ms: i64,
    /// The seed for election timeouts and for the choice of a bootstrap server.
    pub seed: u64,
}

impl Config {
    /// Kafka's defaults, for a node that does not know any voter yet.
    pub fn new(node_id: i32, directory_id: Uuid, cluster_id: &str, seed: u64) -> Config {
        Config {
            node_id,
            directory_id,
            cluster_id: cluster_id.to_owned(),
            static_voters: VoterSet::default(),
            bootstrap_servers: Vec::new(),
            listeners: Vec::new(),
            listener_name: "CONTROLLER".to_owned(),
            can_be_voter: true,
            election_timeout_ms: 1000,
            fetch_timeout_ms: 2000,
            election_backoff_max_ms: 1000,
            request_timeout_ms: 2000,
            retry_backoff_ms: 20,
            fetch_max_wait_ms: 500,
            fetch_max_bytes: 8 * 1024 * 1024,
            fetch_request_bytes: 1024 * 1024,
            snapshot_request_bytes: 1024 * 1024,
            retention_bytes: 100 * 1024 * 1024,
            retention_ms: 7 * 24 * 3600 * 1000,
            clean_interval_ms: 60_000,
            seed,
        }
    }

    /// The key of this replica.
    pub fn replica_key(&self) -> ReplicaKey {
        ReplicaKey::new(self.node_id, self.directory_id)
    }
}
