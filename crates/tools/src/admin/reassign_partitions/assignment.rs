//! The reassignment JSON file.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use client::TopicPartition;
use serde::Deserialize;

use crate::java::exception::{Exception, Thrown};
use crate::java::numbers::id_list;
use crate::output::json;

/// Stands for any log directory of a broker.
const ANY: &str = "any";

/// The brokers and the log directories of partitions.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Assignment {
    /// The brokers of each partition. A partition can occur twice, which only some actions allow.
    pub(super) replicas: Vec<(TopicPartition, Vec<i32>)>,
    /// The directories of those replicas that need a certain one.
    pub(super) dirs: BTreeMap<Replica, String>,
}

/// A replica on a broker.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Replica {
    pub(super) broker: i32,
    pub(super) partition: TopicPartition,
}

impl fmt::Display for Replica {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{}", self.partition, self.broker)
    }
}

#[derive(Deserialize)]
struct File {
    #[serde(default)]
    partitions: Vec<Entry>,
}

#[derive(Deserialize)]
struct Entry {
    topic: String,
    partition: i32,
    replicas: Vec<i32>,
    log_dirs: Option<Vec<String>>,
}

impl Assignment {
    /// Reads a file.
    pub(super) fn read(path: &str) -> Thrown<Self> {
        json::file::<File>(path)?.try_into()
    }

    /// Refuses what cannot be meant.
    pub(super) fn check(&self) -> Thrown<()> {
        let reject = |message: String| Err(Exception::command_failed(message));
        if self.replicas.is_empty() {
            return reject("Partition reassignment list cannot be empty".to_owned());
        }
        if self.replicas.iter().any(|(_, replicas)| replicas.is_empty()) {
            return reject("Partition replica list cannot be empty".to_owned());
        }

        let repeated = repeated(self.replicas.iter().map(|(partition, _)| partition));
        if !repeated.is_empty() {
            return reject(format!("Partition reassignment contains duplicate topic partitions: {repeated}"));
        }

        let repeated = self.replicas.iter().filter_map(|(partition, replicas)| {
            let repeated = self::repeated(replicas);
            (!repeated.is_empty()).then(|| format!("{partition} contains multiple entries for {repeated}"))
        });
        let repeated: Vec<String> = repeated.collect();
        if !repeated.is_empty() {
            let partitions = repeated.join(". ");
            return reject(format!(
                "Partition replica lists may not contain duplicate entries: {partitions}"
            ));
        }

        Ok(())
    }

    /// The topics of the partitions.
    pub(super) fn topics(&self) -> BTreeSet<&str> {
        self.replicas.iter().map(|(partition, _)| partition.topic.as_str()).collect()
    }
}

/// Those things that occur more than once, with commas between them.
pub(crate) fn repeated<T: Ord + ToString>(all: impl IntoIterator<Item = T>) -> String {
    let mut seen = BTreeSet::new();
    let repeated: BTreeSet<T> = all.into_iter().filter_map(|thing| seen.replace(thing)).collect();
    repeated.iter().map(T::to_string).collect::<Vec<_>>().join(",")
}

impl TryFrom<File> for Assignment {
    type Error = Exception;

    fn try_from(file: File) -> Thrown<Self> {
        let mut assignment = Assignment { replicas: Vec::new(), dirs: BTreeMap::new() };
        for Entry { topic, partition, replicas, log_dirs } in file.partitions {
            let partition = TopicPartition::new(topic, partition);
            let dirs = log_dirs.unwrap_or_else(|| vec![ANY.to_owned(); replicas.len()]);
            if dirs.len() != replicas.len() {
                return Err(Exception::command_failed(format!(
                    "Size of replicas list {replicas:?} is different from size of log dirs list [{}] for partition \
                     {partition}",
                    dirs.join(", ")
                )));
            }
            for (broker, dir) in replicas.iter().zip(dirs).filter(|(_, dir)| dir != ANY) {
                assignment.dirs.insert(Replica { broker: *broker, partition: partition.clone() }, dir);
            }
            assignment.replicas.push((partition, replicas));
        }
        Ok(assignment)
    }
}

/// The JSON for these replicas, in the form that [`Assignment::read`] takes.
pub(super) fn to_json(
    replicas: &BTreeMap<TopicPartition, Vec<i32>>,
    dirs: &BTreeMap<Replica, String>,
) -> String {
    let partitions = replicas.iter().map(|(key @ TopicPartition { topic, partition }, replicas)| {
        let dir = |broker| dirs.get(&Replica { broker, partition: key.clone() }).map_or(ANY, String::as_str);
        let topic = json::text(topic);
        let dirs = json::array(replicas.iter().map(|id| json::text(dir(*id))));
        let replicas = id_list(replicas);
        format!(r#"{{"topic":{topic},"partition":{partition},"replicas":[{replicas}],"log_dirs":{dirs}}}"#)
    });
    format!(r#"{{"version":1,"partitions":{}}}"#, json::array(partitions))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(text: &str) -> Thrown<Assignment> {
        json::parse::<File>(text)?.try_into()
    }

    #[test]
    fn assignment_round_trips_through_json() {
        let replicas = BTreeMap::from([(("orders", 0).into(), vec![1, 2]), (("orders", 1).into(), vec![2])]);
        let assignment = read(&to_json(&replicas, &BTreeMap::new())).unwrap();
        assert_eq!(
            assignment,
            Assignment { replicas: replicas.into_iter().collect(), dirs: BTreeMap::new() }
        );
    }

    #[test]
    fn plan_assigns_log_dirs_and_rejects_duplicate_partitions() {
        let one = r#"{"topic":"orders","partition":0,"replicas":[1,2],"log_dirs":["any","/d"]}"#;
        let assignment = read(&format!(r#"{{"partitions":[{one}]}}"#)).unwrap();
        let replica = Replica { broker: 2, partition: ("orders", 0).into() };
        assert_eq!(assignment.dirs, BTreeMap::from([(replica, "/d".to_owned())]));
        let twice =
            read(&format!(r#"{{"partitions":[{one},{one}]}}"#)).unwrap().check().unwrap_err().message();
        assert_eq!(twice, "Partition reassignment contains duplicate topic partitions: orders-0");
        assert!(read(&format!(r#"{{"partitions":[{}]}}"#, one.replace("[1,2]", "[1]"))).is_err());
    }
}
