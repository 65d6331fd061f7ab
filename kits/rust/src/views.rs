//! What the cluster tells about itself.

use std::collections::BTreeMap;
use std::fmt;

use minikafka::steering::NodeState;
use serde::{Deserialize, Serialize};

/// Structs that are read from JSON. Later versions may add fields.
macro_rules! views {
    ($($(#[$meta:meta])+ $name:ident { $($(#[$field_meta:meta])+ $field:ident: $type:ty,)+ })+) => {
        $(#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
        #[serde(rename_all = "camelCase")]
        #[non_exhaustive]
        $(#[$meta])+
        pub struct $name { $($(#[$field_meta])+ pub $field: $type,)+ })+
    };
}

views! {
    /// What a client needs to get in. `Debug` leaves out the secrets.
    Settings {
        /// `security.protocol`.
        security_protocol: String,
        /// `PLAIN`, with SASL.
        sasl_mechanism: Option<String>,
        /// The user, with SASL.
        username: Option<String>,
        /// Its password.
        password: Option<String>,
        /// The certificate to trust, with TLS.
        ca_pem: Option<String>,
        /// All of it and `bootstrap.servers`, as the properties of Java's clients and of `minikafka-client`.
        java: BTreeMap<String, String>,
        /// The same for librdkafka, and so for the crate `rdkafka`.
        librdkafka: BTreeMap<String, String>,
    }

    /// The state of a cluster.
    #[derive(Debug)]
    ClusterInfo {
        /// `kraft` or `zookeeper`.
        mode: String,
        /// The node with the active controller.
        controller: Option<i32>,
        /// All nodes, also those that are down.
        nodes: Vec<NodeInfo>,
    }

    /// The state of a node.
    #[derive(Debug)]
    NodeInfo {
        /// Its id.
        id: i32,
        /// Whether it runs.
        state: NodeState,
        /// `host:port` for clients.
        address: Option<String>,
        /// Its rack.
        rack: Option<String>,
        /// Why it has failed.
        failure: Option<String>,
    }

    /// The state of a topic.
    #[derive(Debug)]
    TopicInfo {
        /// In the order of their numbers.
        partitions: Vec<PartitionInfo>,
        /// The keys that are set for it.
        #[serde(default)]
        configs: BTreeMap<String, String>,
    }

    /// The state of a partition.
    #[derive(Debug)]
    PartitionInfo {
        /// Its number.
        partition: i32,
        /// The node that leads it.
        leader: Option<i32>,
        /// The nodes that have it.
        replicas: Vec<i32>,
        /// Those that are in sync.
        isr: Vec<i32>,
        /// Its first offset, if its leader runs.
        start: Option<i64>,
        /// The offset behind its log, if its leader runs.
        end: Option<i64>,
    }

    /// Where a record was written.
    #[derive(Copy, Debug)]
    Position {
        /// Its partition.
        partition: i32,
        /// Its offset.
        offset: i64,
    }

    /// A request in the journal.
    #[derive(Debug)]
    Request {
        /// Grows by one with each request.
        seq: u64,
        /// The node that has received it.
        node: i32,
        /// Its `client.id`.
        client: String,
        /// Kafka's name of its API.
        api: String,
        /// The version of the API.
        version: i16,
        /// Its first group.
        group: Option<String>,
        /// `waiting`, `answered`, `unanswered` or `closed`.
        state: String,
        /// The first error in its response.
        error: Option<String>,
        /// The id of the rule that has matched it.
        rule: Option<String>,
    }

    /// What has gone because time has passed.
    #[derive(Debug)]
    Advanced {
        /// Segments beyond their retention.
        segments_deleted: u64,
        /// Logs that were cleaned.
        partitions_compacted: u64,
        /// Committed offsets.
        offsets_expired: u64,
        /// Groups that had nothing left.
        groups_deleted: u64,
        /// Transactions beyond their timeout.
        transactions_aborted: u64,
        /// Producer ids.
        producers_expired: u64,
        /// Transactional ids.
        transactional_ids_expired: u64,
        /// Delegation tokens.
        tokens_expired: u64,
    }
}

impl fmt::Debug for Settings {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut shown = f.debug_struct("Settings");
        shown.field("security_protocol", &self.security_protocol).field("username", &self.username);
        shown.finish_non_exhaustive()
    }
}
