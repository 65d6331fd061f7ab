//! Faults of nodes, producers and ZooKeeper.

use std::time::Duration;

use minikafka::{LinkState, NodeState};
use serde_json::{Value, json};

use crate::cluster::Cluster;
use crate::error::Result;
use crate::http::span;
use crate::views::NodeInfo;

impl Cluster {
    /// Returns a handle for the node with this id. Node ids start at 1.
    pub fn node(&self, id: i32) -> Node<'_> {
        Node { cluster: self, id }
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

/// A handle for inspecting a node and injecting process, network and disk faults.
#[derive(Debug)]
pub struct Node<'a> {
    cluster: &'a Cluster,
    id: i32,
}

impl Node<'_> {
    async fn put(&self, part: &str, body: Value) -> Result<()> {
        self.cluster.api.order("PUT", &format!("nodes/{}{part}", self.id), body).await
    }

    /// Returns the node's current state and address.
    pub async fn info(&self) -> Result<NodeInfo> {
        self.cluster.api.get(&format!("nodes/{}", self.id)).await
    }

    /// Stops the node abruptly, like kill -9.
    pub async fn kill(&self) -> Result<()> {
        self.put("", json!({"state": NodeState::Killed})).await
    }

    /// Shuts the node down gracefully, moving its partition leaderships first.
    pub async fn stop(&self) -> Result<()> {
        self.put("", json!({"state": NodeState::Stopped})).await
    }

    /// Suspends the node, like SIGSTOP. Its connections stay open, but it does not respond.
    pub async fn freeze(&self) -> Result<()> {
        self.put("", json!({"state": NodeState::Frozen})).await
    }

    /// Restarts a killed or stopped node, or resumes a frozen one.
    pub async fn start(&self) -> Result<()> {
        self.put("", json!({"state": NodeState::Running})).await
    }

    /// Blocks the node's traffic with clients and other nodes.
    pub async fn cut_off(&self) -> Result<()> {
        self.put("/link", json!({"clients": LinkState::Drop, "nodes": LinkState::Drop})).await
    }

    /// Clears all of the node's network faults.
    pub async fn reconnect(&self) -> Result<()> {
        self.put("/link", json!({"clients": LinkState::Up, "nodes": LinkState::Up, "to": {}})).await
    }

    /// Sets the state of the node's network link to clients.
    pub async fn link_clients(&self, state: LinkState) -> Result<()> {
        self.put("/link", json!({"clients": state})).await
    }

    /// Sets the state of the node's network links to all other nodes.
    pub async fn link_nodes(&self, state: LinkState) -> Result<()> {
        self.put("/link", json!({"nodes": state})).await
    }

    /// Sets one-way faults on traffic from this node to the given node ids, replacing any earlier ones.
    pub async fn link_to(&self, nodes: impl IntoIterator<Item = (i32, LinkState)>) -> Result<()> {
        let to: Value = nodes.into_iter().map(|(id, state)| (id.to_string(), json!(state))).collect();
        self.put("/link", json!({"to": to})).await
    }

    /// Adds this latency to every disk write.
    pub async fn disk_latency(&self, latency: Duration) -> Result<()> {
        self.put("/disk", json!({"latency": span(latency)})).await
    }

    /// Simulates a full disk, on which writes fail. Clearing the fault restarts the node if it has failed.
    pub async fn disk_full(&self, full: bool) -> Result<()> {
        self.put("/disk", json!({"full": full})).await
    }

    /// Makes disk reads and writes fail. Clearing the fault restarts the node if it has failed.
    pub async fn disk_failing(&self, failing: bool) -> Result<()> {
        self.put("/disk", json!({"failing": failing})).await
    }
}

/// A handle for injecting faults into the built-in ZooKeeper server.
#[derive(Debug)]
pub struct ZooKeeper<'a>(&'a Cluster);

impl ZooKeeper<'_> {
    /// Stops the built-in ZooKeeper server. Producing and consuming continue, but metadata changes fail.
    pub async fn down(&self) -> Result<()> {
        self.0.api.order("PUT", "zookeeper", json!({"state": "down"})).await
    }

    /// Restarts the built-in ZooKeeper server.
    pub async fn up(&self) -> Result<()> {
        self.0.api.order("PUT", "zookeeper", json!({"state": "up"})).await
    }

    /// Expires a node's ZooKeeper session.
    pub async fn expire(&self, node: i32) -> Result<()> {
        self.0.api.order("POST", "zookeeper/expire", json!({"node": node})).await
    }
}
