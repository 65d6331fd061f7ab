//! What the cluster tells about itself.

use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;

use minikafka::{LinkState, NodeState};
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
    /// A Kafka client's connection settings. The `Debug` output omits secrets.
    Settings {
        /// `security.protocol`.
        security_protocol: String,
        /// The SASL mechanism, if SASL is enabled.
        sasl_mechanism: Option<String>,
        /// The username, if SASL is enabled.
        username: Option<String>,
        /// The password, if SASL is enabled.
        password: Option<String>,
        /// The CA certificate to trust, in PEM format, if TLS is enabled.
        ca_pem: Option<String>,
        /// These settings and `bootstrap.servers` as properties for the Java clients and `minikafka-client`.
        java: BTreeMap<String, String>,
        /// These settings and `bootstrap.servers` as properties for librdkafka and the `rdkafka` crate.
        librdkafka: BTreeMap<String, String>,
    }

    /// The state of a cluster.
    #[derive(Debug)]
    ClusterInfo {
        /// `kraft` or `zookeeper`.
        mode: String,
        /// The node id of the active controller, if one is known and running.
        controller: Option<i32>,
        /// All nodes, including those that are down.
        nodes: Vec<NodeInfo>,
    }

    /// The state of a node.
    #[derive(Debug)]
    NodeInfo {
        /// The node id.
        id: i32,
        /// The node's current state.
        state: NodeState,
        /// `host:port` for clients.
        address: Option<String>,
        /// The node's `broker.rack`.
        rack: Option<String>,
        /// The reason for the failure, if the node has failed.
        failure: Option<String>,
    }

    /// The racks and their traffic.
    #[derive(Debug)]
    RacksInfo {
        /// The racks that have brokers.
        racks: Vec<RackInfo>,
        /// One link for each pair of racks.
        links: Vec<RackLink>,
        /// What the brokers have sent since the last reset.
        traffic: Vec<RackTraffic>,
        /// The consumers that have fetched since the last reset.
        consumers: Vec<RackConsumer>,
        /// Whether consumers were left out.
        truncated: bool,
    }

    /// The state of a rack.
    #[derive(Debug)]
    RackInfo {
        /// The rack's name.
        name: String,
        /// The ids of its nodes.
        nodes: Vec<i32>,
        /// The state of its link to everything outside it.
        link: LinkState,
        /// The client ids placed in it.
        clients: Vec<String>,
        /// Only the result of a change can have a warning, for example if the only controller was cut off.
        warning: Option<String>,
    }

    /// The network between two racks.
    #[derive(Debug)]
    RackLink {
        /// The names of the two racks.
        between: [String; 2],
        /// The one-way delay.
        #[serde(with = "duration_as_text")]
        delay: Duration,
        /// The limit for each direction, or 0 if there is none.
        bytes_per_second: u64,
        /// Only the result of a change can have a warning, for example if the delay is too long for the timeouts.
        warning: Option<String>,
    }

    /// What the brokers in one rack have sent to the readers in one rack.
    #[derive(Debug)]
    RackTraffic {
        /// `follower` or `consumer`.
        reader: String,
        /// The brokers' rack.
        from: String,
        /// The readers' rack, unless they are consumers in no rack.
        to: Option<String>,
        /// The bytes of record batches.
        bytes: u64,
    }

    /// Where a consumer is, and where it reads.
    #[derive(Debug)]
    RackConsumer {
        /// Its `client.id`.
        client: String,
        /// The rack that it is in, if any.
        rack: Option<String>,
        /// Its `client.rack` setting, if any.
        client_rack: Option<String>,
        /// Whether it is still connected.
        connected: bool,
        /// The partitions that it has fetched.
        partitions: Vec<ConsumedPartition>,
    }

    /// A partition that a consumer reads.
    #[derive(Debug)]
    ConsumedPartition {
        /// The topic name.
        topic: String,
        /// The partition number.
        partition: i32,
        /// The node id of the replica that the consumer last read from.
        node: i32,
        /// The leader's node id, or -1 if there is none.
        leader: i32,
        /// The bytes of record batches that the consumer has received.
        bytes: u64,
    }

    /// The state of a topic.
    #[derive(Debug)]
    TopicInfo {
        /// The partitions, sorted by number.
        partitions: Vec<PartitionInfo>,
        /// The topic's configuration overrides, excluding defaults.
        #[serde(default)]
        configs: BTreeMap<String, String>,
    }

    /// The state of a partition.
    #[derive(Debug)]
    PartitionInfo {
        /// The partition number.
        partition: i32,
        /// The leader's node id, if the partition has a leader.
        leader: Option<i32>,
        /// The node ids of the replicas.
        replicas: Vec<i32>,
        /// The node ids of the in-sync replicas.
        isr: Vec<i32>,
        /// The log start offset, if the leader is running.
        start: Option<i64>,
        /// The high watermark, if the leader is running.
        end: Option<i64>,
    }

    /// The partition and offset of a record.
    #[derive(Copy, Debug)]
    Position {
        /// The partition number.
        partition: i32,
        /// The record's offset.
        offset: i64,
    }

    /// An entry in the request log.
    #[derive(Debug)]
    Request {
        /// The sequence number, which increases by one per request.
        seq: u64,
        /// The node that received the request.
        node: i32,
        /// The sender's `client.id`.
        client: String,
        /// The Kafka API name, such as `Produce`.
        api: String,
        /// The version of the API.
        version: i16,
        /// The first group named in the request.
        group: Option<String>,
        /// `waiting`, `answered`, `unanswered` or `closed`.
        state: String,
        /// The first error in the response.
        error: Option<String>,
        /// The id of the rule that matched the request.
        rule: Option<String>,
        /// The request's `transactional.id`.
        transactional_id: Option<String>,
        /// The topics named in the request.
        #[serde(default)]
        topics: Vec<RequestTopic>,
    }

    /// The part of a request that concerns one topic.
    #[derive(Debug)]
    RequestTopic {
        /// The topic's name.
        topic: String,
        /// The partition numbers.
        partitions: Vec<i32>,
        /// The offsets that were produced, fetched, committed or looked up, by partition.
        #[serde(default)]
        offsets: BTreeMap<i32, i64>,
        /// The topic's first error.
        error: Option<String>,
        /// The errors by partition.
        #[serde(default)]
        errors: BTreeMap<i32, String>,
    }

    /// A cluster event, such as a leader change or a member that leaves its group.
    #[derive(Debug)]
    Event {
        /// The sequence number, which increases by one per event.
        seq: u64,
        /// The timestamp in milliseconds since the Unix epoch.
        time: i64,
        /// A description, whose wording may change between releases.
        text: String,
        /// The group that the event concerns.
        group: Option<String>,
        /// For a group's event: `joined`, `left`, `rebalance`, `offsets` or `deleted`.
        kind: Option<String>,
    }

    /// The state of a group.
    #[derive(Debug)]
    GroupInfo {
        /// `classic`, `consumer`, `share` or `streams`.
        kind: String,
        /// Kafka's name for the state, such as `Stable` or `Empty`.
        state: String,
        /// The coordinator's node id.
        coordinator: i32,
        /// The current members.
        members: Vec<MemberInfo>,
        /// The progress in each partition.
        offsets: Vec<GroupOffset>,
        /// The total lag, unless any partition's lag is unknown or negative.
        lag: Option<i64>,
    }

    /// A member of a group.
    #[derive(Debug)]
    MemberInfo {
        /// The member id.
        member: String,
        /// `client.id`.
        client: String,
        /// `group.instance.id`.
        instance: Option<String>,
        /// The client's address.
        host: String,
        /// The assigned partitions, by topic.
        assignment: BTreeMap<String, Vec<i32>>,
    }

    /// A group's progress in one partition.
    #[derive(Debug)]
    GroupOffset {
        /// The topic's name.
        topic: String,
        /// The partition number.
        partition: i32,
        /// The committed offset, if there is one.
        committed: Option<i64>,
        /// The high watermark, if the leader is running.
        end: Option<i64>,
        /// The lag, if it is known. It is negative if the committed offset is beyond the end.
        lag: Option<i64>,
    }

    /// Where a cluster is more lenient than Apache Kafka.
    #[derive(Debug)]
    ClusterSettings {
        /// Whether an unresponsive broker is treated as slow rather than dead.
        wait_for_slow_nodes: bool,
        /// Whether the first Metadata response for an auto-created topic has leaders instead of an error.
        wait_for_auto_created_topics: bool,
    }

    /// Counts of what was deleted, compacted or expired by advancing the clock.
    #[derive(Debug)]
    Advanced {
        /// The number of segments deleted by retention.
        segments_deleted: u64,
        /// The number of partitions compacted.
        partitions_compacted: u64,
        /// The number of committed offsets that expired.
        offsets_expired: u64,
        /// The number of empty groups deleted because they had no offsets left.
        groups_deleted: u64,
        /// The number of open transactions that timed out.
        transactions_aborted: u64,
        /// The number of producer ids that expired, counted once per partition.
        producers_expired: u64,
        /// The number of transactional ids that expired.
        transactional_ids_expired: u64,
        /// The number of delegation tokens that expired.
        tokens_expired: u64,
    }
}

/// The control API writes a duration as text, such as "20ms".
mod duration_as_text {
    use std::time::Duration;

    use minikafka::Span;
    use serde::{Deserialize, Deserializer, Serialize, Serializer};

    pub(super) fn serialize<S: Serializer>(duration: &Duration, serializer: S) -> Result<S::Ok, S::Error> {
        Span(*duration).serialize(serializer)
    }

    pub(super) fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Duration, D::Error> {
        Span::deserialize(deserializer).map(|span| span.0)
    }
}

impl fmt::Debug for Settings {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut shown = f.debug_struct("Settings");
        shown.field("security_protocol", &self.security_protocol).field("username", &self.username);
        shown.finish_non_exhaustive()
    }
}
