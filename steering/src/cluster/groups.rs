//! Shows groups, ends the sessions of their members, and fences producers.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::route::Route;

/// The answer of `GET /v1/groups`.
#[derive(Clone, Debug, Serialize, ToSchema)]
pub struct GroupList {
    /// The groups whose coordinator runs, by name.
    pub groups: Vec<GroupView>,
}

/// A group.
#[derive(Clone, Debug, Serialize, ToSchema)]
pub struct GroupView {
    /// Its id.
    pub group: String,
    /// `classic`, `consumer`, `share` or `streams`.
    pub kind: String,
    /// Kafka's name of its state, such as `Stable`, `PreparingRebalance` or `Empty`.
    pub state: String,
    /// The node that coordinates it.
    pub coordinator: i32,
    /// Its members.
    pub members: Vec<MemberView>,
    /// Each partition for which it has an offset, and each of the topics that its members subscribe to or are assigned.
    pub offsets: Vec<GroupOffset>,
    /// The sum of the lags. Null if one is unknown.
    pub lag: Option<i64>,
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
    /// The address of its client.
    pub host: String,
    /// Its partitions, by topic.
    pub assignment: BTreeMap<String, Vec<i32>>,
}

/// How far a group has come in a partition.
#[derive(Clone, Debug, Serialize, ToSchema)]
pub struct GroupOffset {
    /// The topic.
    pub topic: String,
    /// The partition.
    pub partition: i32,
    /// The committed offset, or the start offset of a share group. Null if there is none.
    pub committed: Option<i64>,
    /// The high watermark. Null unless the leader runs.
    pub end: Option<i64>,
    /// The offsets from `committed`, or else from the log's start, to `end`. It is 0 if only markers and aborted records are left.
    pub lag: Option<i64>,
}

/// Whose sessions end.
#[derive(Clone, Debug, Default, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct MemberChoice {
    /// A member id, client id or instance id. `*` ends a prefix. Without it, all members.
    pub member: Option<String>,
}

/// The answer of `POST /v1/groups/{group}/expire`.
#[derive(Clone, Debug, Serialize, ToSchema)]
pub struct ExpiredMembers {
    /// The ids of the members whose sessions have ended.
    pub expired: Vec<String>,
}

/// Which producer is fenced.
#[derive(Clone, Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub struct ProducerChoice {
    /// `transactional.id`.
    pub transactional_id: String,
}

/// The answer of `POST /v1/producers/fence`.
#[derive(Clone, Debug, Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct FencedProducer {
    /// The producer id that the transactional id has now.
    pub producer_id: i64,
    /// Its epoch, which no client has.
    pub producer_epoch: i16,
}

pub(super) fn routes() -> Vec<Route> {
    Vec::new()
}
