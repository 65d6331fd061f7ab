//! Groups: their members, committed offsets and coordinators.

use serde_json::{Value, json};

use crate::cluster::Cluster;
use crate::error::Result;
use crate::http::escaped;
use crate::views::GroupInfo;

impl Cluster {
    /// Returns a handle for the group with this id.
    pub fn group(&self, id: &str) -> Group<'_> {
        Group { cluster: self, path: format!("groups/{}", escaped(id)) }
    }
}

/// A handle for inspecting and changing a group.
#[derive(Debug)]
pub struct Group<'a> {
    cluster: &'a Cluster,
    path: String,
}

impl Group<'_> {
    /// Returns the group's current state, members and offsets.
    pub async fn info(&self) -> Result<GroupInfo> {
        self.cluster.api.get(&self.path).await
    }

    /// Starts a rebalance without removing any member.
    pub async fn rebalance(&self) -> Result<GroupInfo> {
        self.cluster.api.call("POST", &format!("{}/rebalance", self.path), json!({})).await
    }

    /// Sets committed offsets. As in Kafka, this fails while the group has members.
    pub async fn set_offsets(&self, offsets: &[NewOffset]) -> Result<GroupInfo> {
        self.put_offsets(offsets, false).await
    }

    /// Removes all members and sets committed offsets. Running consumers rejoin and continue from there.
    pub async fn remove_members_and_set_offsets(&self, offsets: &[NewOffset]) -> Result<GroupInfo> {
        self.put_offsets(offsets, true).await
    }

    async fn put_offsets(&self, offsets: &[NewOffset], remove_members: bool) -> Result<GroupInfo> {
        let offsets: Vec<_> = offsets.iter().map(|offset| &offset.fields).collect();
        let body = json!({"offsets": offsets, "removeMembers": remove_members});
        self.cluster.api.call("PUT", &format!("{}/offsets", self.path), body).await
    }

    /// Deletes the group with its offsets. This fails while it has members.
    pub async fn delete(&self) -> Result<()> {
        self.cluster.api.order("DELETE", &self.path, Value::Null).await
    }

    /// Moves the group's coordinator to this node. Groups in the same offsets topic partition move too.
    pub async fn move_coordinator(&self, to: i32) -> Result<()> {
        self.cluster.api.order("PUT", &self.path, json!({"coordinator": to})).await
    }

    /// Expires the sessions of all members, which forces a rebalance.
    pub async fn expire(&self) -> Result<()> {
        self.cluster.api.order("POST", &format!("{}/expire", self.path), json!({})).await
    }

    /// Expires the sessions of the members with this member id, client id or instance id.
    pub async fn expire_member(&self, member: &str) -> Result<()> {
        self.cluster.api.order("POST", &format!("{}/expire", self.path), json!({"member": member})).await
    }
}

/// An offset to commit. It applies to all partitions of the topic, unless you add [`NewOffset::partition`].
#[derive(Clone, Debug)]
#[must_use = "pass it to `Group::set_offsets`"]
pub struct NewOffset {
    fields: Value,
}

impl NewOffset {
    /// This offset in a topic.
    pub fn at(topic: &str, offset: i64) -> Self {
        Self { fields: json!({"topic": topic, "offset": offset}) }
    }

    /// The start of a topic.
    pub fn earliest(topic: &str) -> Self {
        Self { fields: json!({"topic": topic, "offset": "earliest"}) }
    }

    /// The end of a topic.
    pub fn latest(topic: &str) -> Self {
        Self { fields: json!({"topic": topic, "offset": "latest"}) }
    }

    setters! {
        /// Restricts the offset to one partition.
        partition: i32 => "partition";
    }
}
