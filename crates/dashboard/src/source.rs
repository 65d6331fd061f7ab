//! What the views need from a cluster.
//!
//! There are two sources. [`Remote`](crate::Remote) sends Kafka requests to any cluster. That of `dev` asks
//! its brokers within the process, so that it still works while their links are cut, and neither fires a
//! test's rules nor fills its request log.

mod change;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use client::{Acl, ConfigEntry, LogDir, Topic, TopicPartition};
use futures_util::future::BoxFuture;
use operations::Snapshot;
use registry::{Decoded, Style, Transport};
use serde::Serialize;
use transfer::record::Content;
use utoipa::ToSchema;

pub use self::change::{Change, UNCONFIRMED, account};
use crate::log::Log;
use crate::problem::Problem;

/// The result of a call to a [`Source`].
pub type SourceFuture<'a, T> = BoxFuture<'a, Result<T, Problem>>;
/// A partition is missing if its leader does not respond.
pub type Logs = BTreeMap<TopicPartition, Log>;
/// The log directories of a broker by path. One that is offline has the name of its error.
pub type LogDirs = BTreeMap<String, Result<LogDir, String>>;
/// Decodes a key or a value, given its subject and the header that may name its schema. It may block.
pub type Decode = Box<dyn FnMut(&str, &[u8], Option<&[u8]>) -> Option<Decoded> + Send>;

/// A cluster, and its Schema Registry.
pub trait Source: Transport {
    /// All topics, or those of the named ones that exist, sorted by name.
    fn list_topics(&self, names: Option<BTreeSet<String>>) -> SourceFuture<'_, Vec<Topic>>;

    /// A topic that must exist.
    fn find_topic<'a>(&'a self, name: &'a str) -> SourceFuture<'a, Topic>;

    /// The logs of the partitions that these topics list.
    fn logs<'a>(&'a self, topics: &'a [Topic]) -> BoxFuture<'a, Logs>;

    /// The configuration of a topic.
    fn configs<'a>(&'a self, topic: &'a str) -> SourceFuture<'a, Vec<ConfigEntry>>;

    /// The configuration of a broker, with the synonyms of each property.
    fn broker_configs(&self, broker: i32) -> SourceFuture<'_, Vec<ConfigEntry>>;

    /// The log directories of a broker.
    fn log_dirs(&self, broker: i32) -> SourceFuture<'_, LogDirs>;

    /// The traffic of a broker's clients. `None` if the source cannot tell: no Kafka request returns it.
    fn clients(&self, broker: i32) -> Option<Vec<ClientTraffic>>;

    /// All groups.
    fn group_states(&self) -> SourceFuture<'_, GroupStates>;

    /// What the health of the cluster is judged by.
    fn survey(&self) -> SourceFuture<'_, Snapshot>;

    /// All ACLs, or `None` without an authorizer.
    fn acls(&self) -> SourceFuture<'_, Option<Vec<Acl>>>;

    /// A decoder for one page of records.
    fn decoder(&self, style: Style) -> BoxFuture<'_, Decode>;

    /// The registry with the short timeout that [`Self::decoder`] has. `None` if the source itself never hangs.
    fn impatient_registry(&self) -> Option<Arc<dyn Transport>> {
        None
    }

    /// Writes a record, and waits for all in-sync replicas.
    fn produce<'a>(&'a self, topic: &'a str, content: Content) -> SourceFuture<'a, Written>;

    /// Changes the cluster.
    fn apply(&self, change: Change) -> SourceFuture<'_, ()>;
}

/// Where a record was written.
#[derive(Serialize)]
pub struct Written {
    /// The partition number.
    pub partition: i32,
    /// `None` if the leader does not tell it, as after a retry.
    pub offset: Option<i64>,
}

/// What one user and client id has done on a broker.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub struct ClientTraffic {
    /// The name of the principal.
    pub user: String,
    /// `client.id`.
    pub client: String,
    /// Requests of all APIs.
    pub requests: u64,
    /// The size of its Produce requests.
    pub produced_bytes: u64,
    /// The size of the responses to its fetches.
    pub fetched_bytes: u64,
    /// The time for which its quotas have delayed it.
    pub throttled_ms: u64,
}

/// The groups that a source can list.
pub struct GroupStates {
    /// Sorted by id.
    pub groups: Vec<GroupState>,
    /// Why there may be others.
    pub gap: Option<String>,
}

/// What a coordinator knows about a group.
#[derive(Default)]
pub struct GroupState {
    /// The group id.
    pub id: String,
    /// `classic`, `consumer`, `share` or `streams`, in any case.
    pub kind: String,
    /// Such as `Stable`.
    pub state: String,
    /// The coordinator's node id.
    pub coordinator: i32,
    /// `None` if they are unknown.
    pub members: Option<Vec<MemberView>>,
    /// Whether its consumers assign their partitions themselves.
    pub is_simple: bool,
    /// The topics that its members subscribe to.
    pub subscribed: BTreeSet<String>,
    /// The topics of members that have left.
    pub former_topics: BTreeSet<String>,
    /// The committed offsets, or the start offsets of a share group. `None` if they are unknown.
    pub committed: Option<BTreeMap<TopicPartition, i64>>,
    /// Why the members or the offsets are unknown.
    pub why_unknown: Option<String>,
    /// The lags that the coordinators of a share group report.
    pub share_lags: BTreeMap<TopicPartition, i64>,
}

/// A member of a group.
#[derive(Clone, Debug, Default, Serialize, ToSchema)]
pub struct MemberView {
    /// The member id.
    pub member: String,
    /// `client.id`.
    pub client: String,
    /// `group.instance.id`.
    pub instance: Option<String>,
    /// The client's address.
    pub host: String,
    /// The assigned partitions, by topic.
    pub assignment: BTreeMap<String, Vec<i32>>,
}
