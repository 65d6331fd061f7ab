//! The state of a cluster, as far as admin requests show it.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use client::{Reassignment, TopicPartition};
use protocol::diagnosis::{CertificateNotices, DirDetails, Peer};
use protocol::messages::DescribeLogDirsResponse;
use serde::Serialize;

/// The topic properties that select the throttled replicas.
pub(crate) const THROTTLED_REPLICAS: [&str; 2] =
    ["leader.replication.throttled.replicas", "follower.replication.throttled.replicas"];
/// The broker property that keeps new replicas away from log directories.
pub(crate) const CORDONED_DIRS: &str = "cordoned.log.dirs";
pub(crate) const MIN_ISR: &str = "min.insync.replicas";
/// Each internal topic, the property for its replication factor, and the clients that need it.
pub(crate) const INTERNAL_TOPICS: [(&str, &str, &str); 3] = [
    (OFFSETS_TOPIC, "offsets.topic.replication.factor", "consumer groups"),
    ("__transaction_state", "transaction.state.log.replication.factor", "transactions"),
    (SHARE_TOPIC, "share.coordinator.state.topic.replication.factor", "share groups"),
];
pub(crate) const OFFSETS_TOPIC: &str = "__consumer_offsets";
pub(crate) const SHARE_TOPIC: &str = "__share_group_state";
/// The prefix of the broker properties that record which throttles `balance` or `drain` still has to remove.
pub(crate) const TEMPORARY: &str = "minikafka.temporary.";

/// What one survey has found.
#[derive(Clone, Debug, Default)]
pub struct Snapshot {
    /// The brokers that are registered or assigned a replica.
    pub brokers: BTreeMap<i32, Broker>,
    /// The visible topics, by name.
    pub topics: BTreeMap<String, Topic>,
    /// The running reassignments.
    pub moving: BTreeMap<TopicPartition, Reassignment>,
    /// `None` in ZooKeeper mode, or if the controller does not respond.
    pub quorum: Option<Quorum>,
    /// Why the controller has not responded.
    pub controller_error: Option<String>,
    /// What this client was not allowed to see, one sentence each.
    pub gaps: BTreeSet<String>,
    /// What the cluster does not tell any client.
    pub unsupported: BTreeSet<Unsupported>,
    /// The broker whose metadata this is.
    pub view_of: Option<i32>,
}

/// A request that a cluster does not offer, as is common with managed services.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Unsupported {
    /// DescribeLogDirs.
    LogDirs,
    /// ListPartitionReassignments.
    Reassignments,
    /// DescribeQuorum.
    Quorum,
    /// DescribeConfigs for a broker.
    BrokerConfigs,
    /// DescribeConfigs for a topic.
    TopicConfigs,
}

impl fmt::Display for Unsupported {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::LogDirs => "disks and sizes (DescribeLogDirs)",
            Self::Reassignments => "reassignments (ListPartitionReassignments)",
            Self::Quorum => "the controllers (DescribeQuorum)",
            Self::BrokerConfigs => "the configuration of brokers (DescribeConfigs)",
            Self::TopicConfigs => "the configuration of topics (DescribeConfigs)",
        })
    }
}

/// A broker.
#[derive(Clone, Debug, Default)]
pub struct Broker {
    /// Whether it is running.
    pub state: BrokerState,
    /// `HOST:PORT`, if it is registered.
    pub address: Option<String>,
    /// `broker.rack`.
    pub rack: Option<String>,
    /// Its online log directories. Empty if it could not be asked.
    pub log_dirs: Vec<LogDir>,
    /// The paths of its offline log directories.
    pub failed_dirs: Vec<String>,
    /// Its default for `min.insync.replicas`.
    pub min_isr: Option<usize>,
    /// Whether all its log directories are cordoned.
    pub is_cordoned: bool,
    /// The names of the dynamic properties that are set for this broker alone.
    pub overrides: BTreeSet<String>,
    /// The replication factor with which it would create each internal topic.
    pub internal_factors: BTreeMap<&'static str, usize>,
    /// The brokers and the ZooKeeper ensemble that it cannot reach.
    pub unreachable_peers: Vec<Peer>,
    /// Its certificates that are invalid or about to expire.
    pub certificates: CertificateNotices,
    /// Whether it fails to forward a request to the active controller, although other brokers can.
    pub has_lost_controller: bool,
    /// Where its metadata or its logs keep differing from the snapshot.
    pub mismatches: BTreeSet<Mismatch>,
}

/// An online log directory.
#[derive(Clone, Debug, Default)]
pub struct LogDir {
    /// The path on the broker.
    pub path: String,
    /// Brokers before Kafka 3.3 do not report it.
    pub space: Option<Space>,
    /// Whether it gets no new replicas.
    pub is_cordoned: bool,
    /// The size of each log.
    pub logs: BTreeMap<TopicPartition, u64>,
    /// The names of its stray folders that contain records.
    pub strays: Vec<String>,
    /// Its damaged records.
    pub damaged: Vec<String>,
    /// Whether the broker tells strays from other logs. Apache Kafka lists the leftovers of deleted topics as
    /// logs.
    pub lists_strays: bool,
}

/// The size of the disk that a log directory is on, in bytes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Space {
    /// The capacity.
    pub total: u64,
    /// The free space, including the reserve.
    pub usable: u64,
    /// `log.dir.reserved.space`.
    pub reserved: u64,
}

/// A difference between one broker and the snapshot.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Mismatch {
    /// It belongs to another cluster.
    ClusterId,
    /// Only one of the two lists this broker as running.
    Broker(i32),
    /// Only one of the two has this partition, or they differ about its leader, replicas or ISR.
    Partition(TopicPartition),
    /// It is in the ISR of this partition, but has no log for it.
    MissingLog(TopicPartition),
    /// It has records of a partition that the metadata lacks.
    UnknownLog(TopicPartition),
    /// It has records of a partition that is assigned to other brokers, or may have been deleted.
    UnassignedLog(TopicPartition),
}

impl Mismatch {
    /// Whether the broker's metadata differs, rather than its logs.
    pub(crate) fn is_disagreement(&self) -> bool {
        matches!(self, Self::ClusterId | Self::Broker(_) | Self::Partition(_))
    }
}

impl fmt::Display for Mismatch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::ClusterId => write!(f, "the cluster id"),
            Self::Broker(id) => write!(f, "broker {id}"),
            Self::Partition(name)
            | Self::MissingLog(name)
            | Self::UnknownLog(name)
            | Self::UnassignedLog(name) => {
                write!(f, "{name}")
            }
        }
    }
}

/// Whether a broker is running.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum BrokerState {
    /// It is in service, and responds.
    #[default]
    Live,
    /// The cluster lists it, but a request failed with this error.
    Unreachable(String),
    /// It is in service, but its advertised address does not lead to it. The text says how that shows.
    Misadvertised(String),
    /// It is fenced or not registered.
    Absent,
}

/// A topic.
#[derive(Clone, Debug, Default)]
pub struct Topic {
    /// Whether it belongs to a coordinator.
    pub is_internal: bool,
    /// `min.insync.replicas`.
    pub min_isr: usize,
    /// The lists of throttled replicas that are set, by property.
    pub throttled: BTreeMap<String, String>,
    /// Its partitions, by index.
    pub partitions: BTreeMap<i32, Partition>,
}

/// A partition.
#[derive(Clone, Debug, Default)]
pub struct Partition {
    /// `None` if it is offline.
    pub leader: Option<i32>,
    /// The preferred leader comes first. During a reassignment, this has both the old and the new replicas.
    pub replicas: Vec<i32>,
    /// The in-sync replicas.
    pub isr: Vec<i32>,
    /// The size of its largest replica.
    pub bytes: u64,
}

/// The KRaft quorum.
#[derive(Clone, Debug, Default, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Quorum {
    /// The active controller.
    pub leader: i32,
    /// The ids of the voters.
    pub voters: Vec<i32>,
    /// The voters that have caught up with the leader during the survey.
    pub caught_up: Vec<i32>,
    /// The other nodes that follow the metadata log.
    pub observers: Vec<i32>,
}

impl Snapshot {
    /// Whether this broker is in service, and responds.
    pub fn is_live(&self, id: i32) -> bool {
        self.brokers.get(&id).is_some_and(|broker| broker.state == BrokerState::Live)
    }

    pub(crate) fn live_brokers(&self) -> impl Iterator<Item = (i32, &Broker)> {
        self.brokers.iter().map(|(id, broker)| (*id, broker)).filter(|(id, _)| self.is_live(*id))
    }

    /// Whether this broker is in service, and responds at some address.
    pub(crate) fn is_running(&self, id: i32) -> bool {
        let state = self.brokers.get(&id).map(|broker| &broker.state);
        matches!(state, Some(BrokerState::Live | BrokerState::Misadvertised(_)))
    }

    /// The number of running reassignments, unless the controller has not told.
    pub(crate) fn reassignment_count(&self) -> Option<usize> {
        let is_unknown =
            self.controller_error.is_some() || self.unsupported.contains(&Unsupported::Reassignments);
        (!is_unknown).then_some(self.moving.len())
    }

    /// Whether the metadata of any broker differs from the snapshot.
    pub fn has_disagreement(&self) -> bool {
        self.brokers.values().flat_map(|broker| &broker.mismatches).any(Mismatch::is_disagreement)
    }

    pub(crate) fn is_voter(&self, id: i32) -> bool {
        self.quorum.as_ref().is_some_and(|quorum| quorum.voters.contains(&id))
    }

    /// All partitions, sorted by topic and index.
    pub fn partitions(&self) -> impl Iterator<Item = (TopicPartition, &Topic, &Partition)> {
        self.topics.iter().flat_map(|(name, topic)| {
            let partitions = topic.partitions.iter();
            partitions.map(move |(index, partition)| (TopicPartition::new(name, *index), topic, partition))
        })
    }

    /// Sets the size of each partition from the brokers' logs.
    pub fn measure_partitions(&mut self) {
        for (name, size) in
            self.brokers.values().flat_map(|broker| &broker.log_dirs).flat_map(|dir| &dir.logs)
        {
            let topic = self.topics.get_mut(&name.topic);
            if let Some(partition) = topic.and_then(|topic| topic.partitions.get_mut(&name.partition)) {
                partition.bytes = partition.bytes.max(*size);
            }
        }
    }

    /// Whether any partition is assigned to this broker.
    pub fn has_replicas(&self, id: i32) -> bool {
        let mut partitions = self.topics.values().flat_map(|topic| topic.partitions.values());
        partitions.any(|partition| partition.replicas.contains(&id))
    }

    /// The number of racks that these brokers are in. Brokers without a known rack count as one.
    pub(crate) fn rack_count(&self, ids: &[i32]) -> usize {
        let rack = |id: &i32| self.brokers.get(id)?.rack.as_ref();
        ids.iter().map(rack).collect::<BTreeSet<_>>().len()
    }
}

impl Broker {
    /// Takes the log directories from a response.
    pub fn set_log_dirs(&mut self, response: &DescribeLogDirsResponse) {
        let (online, failed): (Vec<_>, Vec<_>) = response.results.iter().partition(|dir| dir.error_code == 0);
        self.failed_dirs = failed.iter().map(|dir| dir.log_dir.to_string()).collect();

        let dirs = online.into_iter().map(|dir| {
            let details = DirDetails::read(dir);
            let lists_strays = details.is_some();
            let DirDetails { reserved_bytes: reserved, strays, damaged } = details.unwrap_or_default();
            let sizes = u64::try_from(dir.total_bytes).ok().zip(u64::try_from(dir.usable_bytes).ok());
            let space = sizes.filter(|(total, _)| *total > 0).map(|(total, usable)| Space {
                total,
                usable,
                reserved,
            });
            let logs = dir.topics.iter().flat_map(|topic| {
                topic.partitions.iter().filter(|log| !log.is_future_key).map(|log| {
                    let name = TopicPartition::new(topic.name.as_str(), log.partition_index);
                    (name, u64::try_from(log.partition_size).unwrap_or(0))
                })
            });
            LogDir {
                path: dir.log_dir.to_string(),
                space,
                is_cordoned: dir.is_cordoned,
                logs: logs.collect(),
                strays,
                damaged,
                lists_strays,
            }
        });
        self.log_dirs = dirs.collect();
        self.certificates = CertificateNotices::read(response);
    }

    /// The size of its logs, or `None` if it has not reported them.
    pub fn log_bytes(&self) -> Option<u64> {
        let sizes = self.log_dirs.iter().flat_map(|dir| dir.logs.values());
        (!self.log_dirs.is_empty()).then(|| sizes.fold(0, |sum: u64, size| sum.saturating_add(*size)))
    }

    /// The directory that has the log of this partition.
    pub(crate) fn dir_of(&self, name: &TopicPartition) -> Option<&LogDir> {
        self.log_dirs.iter().find(|dir| dir.logs.contains_key(name))
    }

    /// The partitions of which it has records, although the metadata lacks them.
    pub(crate) fn unknown_logs(&self) -> impl Iterator<Item = &Mismatch> {
        self.mismatches.iter().filter(|mismatch| matches!(mismatch, Mismatch::UnknownLog(_)))
    }

    /// Whether `balance` or `drain` has set throttles, and has not removed them yet.
    pub(crate) fn has_temporary_throttle(&self) -> bool {
        self.overrides.iter().any(|name| name.starts_with(TEMPORARY))
    }
}

impl Topic {
    /// The properties that throttle individual replicas. Unlike `*`, such a list belongs to one reassignment.
    pub(crate) fn throttle_lists(&self) -> impl Iterator<Item = &str> {
        self.throttled.iter().filter(|(_, list)| *list != "*").map(|(name, _)| name.as_str())
    }
}

#[cfg(test)]
impl Snapshot {
    /// A healthy cluster with a broker for each letter of `racks`, from id 1. `-` stands for no rack.
    pub(crate) fn with_racks(racks: &str) -> Self {
        let broker = |rack: char| Broker { rack: (rack != '-').then(|| rack.into()), ..Broker::default() };
        Self { brokers: (1..).zip(racks.chars().map(broker)).collect(), ..Self::default() }
    }

    pub(crate) fn with_topic(mut self, name: &str, assignment: &[impl AsRef<[i32]>]) -> Self {
        let partition =
            |ids: &[i32]| Partition { leader: Some(ids[0]), replicas: ids.into(), isr: ids.into(), bytes: 0 };
        let partitions = (0..).zip(assignment.iter().map(|ids| partition(ids.as_ref()))).collect();
        self.topics.insert(name.to_owned(), Topic { min_isr: 2, partitions, ..Topic::default() });
        self
    }

    pub(crate) fn broker_mut(&mut self, id: i32) -> &mut Broker {
        self.brokers.get_mut(&id).unwrap()
    }

    /// Gives a broker an empty log directory on a disk of 1,000 MiB.
    pub(crate) fn add_dir(&mut self, id: i32, usable_mib: u64) -> &mut LogDir {
        let dirs = &mut self.broker_mut(id).log_dirs;
        let space = Some(Space { total: 1000 << 20, usable: usable_mib << 20, reserved: 0 });
        dirs.push(LogDir { path: format!("/{}", dirs.len()), space, ..LogDir::default() });
        dirs.last_mut().unwrap()
    }

    pub(crate) fn partition_mut(&mut self, topic: &str, index: i32) -> &mut Partition {
        self.topics.get_mut(topic).unwrap().partitions.get_mut(&index).unwrap()
    }
}
