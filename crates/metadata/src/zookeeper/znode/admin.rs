//! `/admin/…`: requests to the controller. Tools before Kafka 2.4 write them directly.
//!
//! `/admin/delete_topics/T` has no data. Its existence marks the topic `T` for deletion.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::{ZnodeError, from_json, to_json};

/// A topic partition, as listed in the JSON data of a znode.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TopicPartition {
    /// The name of the topic.
    pub topic: String,
    /// The number of the partition.
    pub partition: i32,
}

/// A list of partitions. In `/admin/preferred_replica_election`, the list requests a preferred leader
/// election. In `/isr_change_notification/isr_change_…`, it reports ISR changes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PartitionsZnode(pub Vec<TopicPartition>);

#[derive(Serialize, Deserialize)]
struct Partitions {
    #[serde(default)]
    version: i32,
    partitions: Vec<TopicPartition>,
}

impl PartitionsZnode {
    /// The path of the znode that requests a preferred leader election.
    pub const PREFERRED_ELECTION: &str = "/admin/preferred_replica_election";
    /// The path prefix of an ISR change notification. ZooKeeper appends a sequence number.
    pub const ISR_CHANGE: &str = "/isr_change_notification/isr_change_";

    /// Encodes the data of the znode.
    pub fn encode(&self) -> Bytes {
        to_json(&Partitions { version: 1, partitions: self.0.clone() })
    }

    /// Decodes the data of the znode.
    pub fn decode(data: &[u8]) -> Result<Self, ZnodeError> {
        from_json("list of partitions", data).map(|json: Partitions| Self(json.partitions))
    }
}

/// `/admin/reassign_partitions`: the target replicas of each partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReassignPartitionsZnode(pub Vec<(TopicPartition, Vec<i32>)>);

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Reassignment {
    version: i32,
    partitions: Vec<Target>,
}

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Target {
    topic: String,
    partition: i32,
    replicas: Vec<i32>,
}

impl ReassignPartitionsZnode {
    /// The path.
    pub const PATH: &str = "/admin/reassign_partitions";

    /// Encodes the data of the znode.
    pub fn encode(&self) -> Bytes {
        let targets = self.0.iter().cloned();
        let targets = targets.map(|(TopicPartition { topic, partition }, replicas)| Target {
            topic,
            partition,
            replicas,
        });
        to_json(&Reassignment { version: 1, partitions: targets.collect() })
    }

    /// Decodes the znode's data. Unlike in most other znodes, an unknown key is an error.
    pub fn decode(data: &[u8]) -> Result<Self, ZnodeError> {
        let json: Reassignment = from_json(Self::PATH, data)?;
        let targets = json.partitions.into_iter();
        let targets = targets
            .map(|Target { topic, partition, replicas }| (TopicPartition { topic, partition }, replicas));
        Ok(Self(targets.collect()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn admin_znodes_round_trip() {
        let text = r#"{"version":1,"partitions":[{"topic":"T","partition":1,"replicas":[8,9]}]}"#;
        assert_eq!(ReassignPartitionsZnode::decode(text.as_bytes()).unwrap().encode(), text);
        assert!(ReassignPartitionsZnode::decode(br#"{"version":1,"partitions":[],"more":1}"#).is_err());
        let text = r#"{"version":1,"partitions":[{"topic":"T","partition":0}]}"#;
        assert_eq!(PartitionsZnode::decode(text.as_bytes()).unwrap().encode(), text);
    }
}
