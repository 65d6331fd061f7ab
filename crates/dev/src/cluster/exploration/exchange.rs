//! The files through which `minikafka explore` and the clusters of one run communicate.
//!
//! The files are in one directory, which contains the [`Plan`] and one log of [`Entry`] lines for each
//! cluster. A running cluster holds a file lock on its log.
//!
//! The `explore` command and the clusters are from the same release, so these types are not a stable
//! interface. The exception is [`Event::Failed`], because test kits write it too. If a test fails after its
//! cluster has stopped, its kit writes that event to a separate log.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::cluster::rules::Rule;

/// The environment variable that names the directory.
pub const VARIABLE: &str = "MINIKAFKA_EXPLORE";
/// The file name of the plan.
pub const PLAN_FILE: &str = "plan.json";
/// The name of a marker file. If it exists, a shared cluster ignores the beginning and end of individual
/// tests, and treats the whole test command as one test.
pub const WHOLE_COMMAND_FILE: &str = "whole-command";
/// The file extension of the logs.
pub const LOG_EXTENSION: &str = "jsonl";
/// The test name that a cluster uses until a test kit reports one.
pub const WHOLE_COMMAND: &str = "(whole command)";
/// The maximum time that an application gets to recover from a fault.
pub const LONG_RECOVERY: Duration = Duration::from_secs(15);

/// The fault to inject into each test, by test name.
pub type Plan = BTreeMap<String, Injection>;

/// The fault to inject into one test in one run.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Injection {
    /// The rule to add when the test begins.
    pub rule: Rule,
    /// How much extra time the application gets once the rule has fired.
    pub recovery: Duration,
    /// How much work the test does in a run without a fault.
    pub baseline: Progress,
    /// What the consumers reach in a run without a fault: the commits of all groups, and the members of the
    /// groups that are still running when the test ends. `records` is 0, and so is everything else if no
    /// group is still running.
    pub running: Progress,
}

/// How much work a test has done.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Progress {
    /// The records written to all topics.
    pub records: i64,
    /// How far the committed offsets of all groups have advanced.
    pub committed: i64,
    /// The number of members in all groups.
    pub members: i64,
}

impl Progress {
    /// Whether any of the three counts is lower than the same count in `goal`.
    pub fn is_behind(self, goal: Self) -> bool {
        self.records < goal.records || self.committed < goal.committed || self.members < goal.members
    }
}

/// A line in a cluster's log: the name of a test, and what happened to it.
pub type Entry = (String, Event);

/// A step in the life of a test.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Event {
    /// The test began. The value is the programming language of its test kit.
    Began(String),
    /// The test's fault fired for a request with this client id.
    Fired(String),
    /// After its fault had fired, the test inspected the affected topic through the control API.
    Checked,
    /// The test uses a cluster that was started separately.
    Shared,
    /// The test injected a fault itself.
    OwnFault,
    /// Another test used the cluster at the same time.
    Overlapped,
    /// The test's activity since it began, or since the last reset.
    Observed(Observation),
    /// The application finished its work only after the test had failed.
    CaughtUp,
    /// The test passed.
    Passed,
    /// The test failed with this message, which may be empty.
    Failed(String),
}

/// The activity of a test, as observed by its cluster.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Observation {
    /// The broker ids, in the order of the bootstrap addresses.
    pub nodes: Vec<i32>,
    /// The request log.
    pub requests: Vec<Request>,
    /// The topics, except for internal ones.
    pub topics: BTreeMap<String, Written>,
    /// The groups.
    pub groups: BTreeMap<String, Consumed>,
}

impl Observation {
    /// The totals of all topics and groups.
    pub fn progress(&self) -> Progress {
        Progress {
            records: self.topics.values().map(|topic| topic.records).sum(),
            committed: self.groups.values().map(|group| group.committed).sum(),
            members: self.groups.values().map(|group| group.members).sum(),
        }
    }
}

/// A group's progress during a test, and its state at the end.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Consumed {
    /// How far its committed offsets have advanced.
    pub committed: i64,
    /// The number of its members.
    pub members: i64,
    /// Whether any member is still fetching: its client id has sent a fetch on a connection that is still
    /// open.
    pub is_running: bool,
    /// Its lag, if that is known.
    pub lag: Option<i64>,
    /// The topics in which its committed offset is beyond the end of a partition.
    #[serde(default)]
    pub beyond_end: BTreeSet<String>,
}

/// An entry of the request log.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Request {
    /// The name of the API.
    pub api: String,
    /// The client id.
    pub client: String,
    /// The first group named in the request.
    pub group: Option<String>,
    /// The first transactional id named in the request.
    pub transactional_id: Option<String>,
    /// The topics, each with the known offsets by partition.
    pub topics: BTreeMap<String, BTreeMap<i32, i64>>,
    /// The `acks` of a Produce request. `None` for `acks=all` and for other APIs.
    pub weak_acks: Option<i16>,
    /// Whether it is a Fetch request with `isolation.level=read_uncommitted`.
    pub reads_uncommitted: bool,
    /// Identifies the request's connection.
    pub connection: usize,
    /// When it arrived, in milliseconds.
    pub time: i64,
    /// The node that received it.
    pub node: i32,
    /// Whether a rule fired for it.
    pub is_hit: bool,
    /// Whether the response had an error.
    pub has_failed: bool,
}

/// A summary of the records that a test wrote to a topic.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Written {
    /// The number of committed records.
    pub records: i64,
    /// The number of committed records that repeat the key and value of another record.
    pub duplicates: i64,
    /// Whether a transaction is still open.
    pub has_open_transaction: bool,
    /// Whether any record belongs to a transaction.
    pub has_transactions: bool,
    /// The partition and base offset of each batch that has no producer id. Only the first 1,000 are listed.
    pub without_idempotence: BTreeSet<(i32, i64)>,
    /// Whether the partitions have followers.
    pub is_replicated: bool,
}
