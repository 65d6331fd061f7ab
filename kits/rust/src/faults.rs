//! Faults of nodes, groups, producers and ZooKeeper.

use std::time::Duration;

use minikafka::steering::{LinkState, NodeState};
use serde_json::{Value, json};

use crate::cluster::Cluster;
use crate::error::Result;
use crate::http::{escaped, span};
use crate::views::NodeInfo;

impl Cluster {
    /// A node. The first one is 1.
    pub fn node(&self, id: i32) -> Node<'_> {
        Node { cluster: self, id }
    }

    /// A group.
    pub fn group(&self, id: &str) -> Group<'_> {
        Group { cluster: self, path: format!("groups/{}", escaped(id)) }
    }

    /// The built-in ZooKeeper server.
    pub fn zookeeper(&self) -> ZooKeeper<'_> {
        ZooKeeper(self)
    }

    /// Fences the producer with this `transactional.id`, and aborts its open transaction.
    pub async fn fence(&self, transactional_id: &str) -> Result<()> {
        self.api.order("POST", "producers/fence", json!({"transactionalId": transactional_id})).await
    }
}

/// Steers a node, its links and its disk.
#[derive(Debug)]
pub struct Node<'a> {
    cluster: &'a Cluster,
    id: i32,
}

impl Node<'_> {
    async fn put(&self, part: &str, body: Value) -> Result<()> {
        self.cluster.api.order("PUT", &format!("nodes/{}{part}", self.id), body).await
    }

    /// Its state and address, as they are now.
    pub async fn info(&self) -> Result<NodeInfo> {
        self.cluster.api.get(&format!("nodes/{}", self.id)).await
    }

    /// As kill -9.
    pub async fn kill(&self) -> Result<()> {
        self.put("", json!({"state": NodeState::Killed})).await
    }

    /// As SIGTERM: it hands over its leaderships first.
    pub async fn stop(&self) -> Result<()> {
        self.put("", json!({"state": NodeState::Stopped})).await
    }

    /// As SIGSTOP: its connections stay open, and it says nothing.
    pub async fn freeze(&self) -> Result<()> {
        self.put("", json!({"state": NodeState::Frozen})).await
    }

    /// Lets it run again, after any of the three.
    pub async fn start(&self) -> Result<()> {
        self.put("", json!({"state": NodeState::Running})).await
    }

    /// Drops all that passes between it and clients or other nodes.
    pub async fn cut_off(&self) -> Result<()> {
        self.put("/link", json!({"clients": LinkState::Drop, "nodes": LinkState::Drop})).await
    }

    /// Mends all its links.
    pub async fn reconnect(&self) -> Result<()> {
        self.put("/link", json!({"clients": LinkState::Up, "nodes": LinkState::Up, "to": {}})).await
    }

    /// Sets its link with clients.
    pub async fn link_clients(&self, state: LinkState) -> Result<()> {
        self.put("/link", json!({"clients": state})).await
    }

    /// Sets its link with all other nodes.
    pub async fn link_nodes(&self, state: LinkState) -> Result<()> {
        self.put("/link", json!({"nodes": state})).await
    }

    /// Sets what becomes of all that it sends to these nodes. This replaces its earlier cuts of one way.
    pub async fn link_to(&self, nodes: impl IntoIterator<Item = (i32, LinkState)>) -> Result<()> {
        let to: Value = nodes.into_iter().map(|(id, state)| (id.to_string(), json!(state))).collect();
        self.put("/link", json!({"to": to})).await
    }

    /// Each write takes so long.
    pub async fn disk_latency(&self, latency: Duration) -> Result<()> {
        self.put("/disk", json!({"latency": span(latency)})).await
    }

    /// Whether writes fail.
    pub async fn disk_full(&self, full: bool) -> Result<()> {
        self.put("/disk", json!({"full": full})).await
    }

    /// Whether reads and writes fail.
    pub async fn disk_failing(&self, failing: bool) -> Result<()> {
        self.put("/disk", json!({"failing": failing})).await
    }
}

/// Steers a group.
#[derive(Debug)]
pub struct Group<'a> {
    cluster: &'a Cluster,
    path: String,
}

impl Group<'_> {
    /// Makes this node its coordinator. Other groups may move along.
    pub async fn move_coordinator(&self, to: i32) -> Result<()> {
        self.cluster.api.order("PUT", &self.path, json!({"coordinator": to})).await
    }

    /// Ends the sessions of all its members.
    pub async fn expire(&self) -> Result<()> {
        self.cluster.api.order("POST", &format!("{}/expire", self.path), json!({})).await
    }

    /// Ends the sessions with this member id, client id or instance id.
    pub async fn expire_member(&self, member: &str) -> Result<()> {
        self.cluster.api.order("POST", &format!("{}/expire", self.path), json!({"member": member})).await
    }
}

/// Steers the built-in ZooKeeper server.
#[derive(Debug)]
pub struct ZooKeeper<'a>(&'a Cluster);

impl ZooKeeper<'_> {
    /// Takes it away: records flow, and nothing can be created.
    pub async fn down(&self) -> Result<()> {
        self.0.api.order("PUT", "zookeeper", json!({"state": "down"})).await
    }

    /// Brings it back.
    pub async fn up(&self) -> Result<()> {
        self.0.api.order("PUT", "zookeeper", json!({"state": "up"})).await
    }

    /// Ends the session of a node.
    pub async fn expire(&self, node: i32) -> Result<()> {
        self.0.api.order("POST", "zookeeper/expire", json!({"node": node})).await
    }
}
