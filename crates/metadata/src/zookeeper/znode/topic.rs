//! `/brokers/topics/T`: a topic's id and replica assignment.
//!
//! Data without `topic_id` comes from Kafka before 2.8. Data without `adding_replicas` and
//! `removing_replicas` comes from Kafka before 2.4.

use std::collections::BTreeMap;

use bytes::Bytes;
use protocol::{base64_id, parse_base64_id};
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::{ZnodeError, from_json, to_json};

const KIND: &str = "assignment of a topic";

/// A topic: its id, and the assignment of each partition.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TopicZnode {
    /// The topic id. For a topic created before Kafka 2.8, this is `None` until a controller assigns an id.
    pub topic_id: Option<Uuid>,
    /// The replica assignments, by partition id.
    pub partitions: BTreeMap<i32, Assignment>,
}

/// The brokers that have a replica of a partition.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Assignment {
    /// The replicas, including those that a reassignment adds or removes.
    pub replicas: Vec<i32>,
    /// The replicas that a reassignment adds.
    pub adding: Vec<i32>,
    /// The replicas that a reassignment removes.
    pub removing: Vec<i32>,
}

type Brokers = BTreeMap<i32, Vec<i32>>;

#[derive(Serialize, Deserialize)]
struct Json {
    partitions: Brokers,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    topic_id: Option<String>,
    #[serde(default)]
    adding_replicas: Brokers,
    #[serde(default)]
    removing_replicas: Brokers,
    #[serde(default)]
    version: i32,
}

impl TopicZnode {
    /// Returns the path of the topic `name`.
    pub fn path(name: &str) -> String {
        format!("/brokers/topics/{name}")
    }

    /// Encodes the data of the znode.
    pub fn encode(&self) -> Bytes {
        let brokers = |list: fn(&Assignment) -> &Vec<i32>| {
            let lists = self.partitions.iter().map(|(id, assignment)| (*id, list(assignment).clone()));
            lists.collect::<Brokers>()
        };
        let changing = |list| brokers(list).into_iter().filter(|(_, list)| !list.is_empty()).collect();
        to_json(&Json {
            partitions: brokers(|assignment| &assignment.replicas),
            topic_id: self.topic_id.map(base64_id),
            adding_replicas: changing(|assignment| &assignment.adding),
            removing_replicas: changing(|assignment| &assignment.removing),
            version: 3,
        })
    }

    /// Decodes the data of the znode.
    pub fn decode(data: &[u8]) -> Result<Self, ZnodeError> {
        let mut json: Json = from_json(KIND, data)?;
        let topic_id = match &json.topic_id {
            Some(text) => {
                let id = parse_base64_id(text);
                Some(id.ok_or_else(|| ZnodeError::new(KIND, format!("{text:?} is not an id")))?)
            }
            None => None,
        };
        let partitions = std::mem::take(&mut json.partitions).into_iter().map(|(id, replicas)| {
            let adding = json.adding_replicas.remove(&id).unwrap_or_default();
            let removing = json.removing_replicas.remove(&id).unwrap_or_default();
            (id, Assignment { replicas, adding, removing })
        });
        Ok(Self { topic_id, partitions: partitions.collect() })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn version_1_topic_znode_decodes_without_a_topic_id_or_reassignment() {
        let topic = TopicZnode::decode(br#"{"version":1,"partitions":{"0":[1,2]}}"#).unwrap();
        assert_eq!(topic.topic_id, None);
        assert_eq!(topic.partitions[&0], Assignment { replicas: vec![1, 2], ..Default::default() });
        assert!(TopicZnode::decode(br#"{"version":1,"partitions":{"0":["1"]}}"#).is_err());
    }
}
