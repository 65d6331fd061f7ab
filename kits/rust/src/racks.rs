//! Racks: the network between them, and the clients in them.

use std::time::Duration;

use minikafka::LinkState;
use serde_json::{Value, json};

use crate::cluster::Cluster;
use crate::error::Result;
use crate::http::{escaped, span};
use crate::views::{RackInfo, RackLink, RacksInfo};

impl Cluster {
    /// Returns a handle for one of the racks in [`Builder::racks`](crate::Builder::racks).
    pub fn rack(&self, name: &str) -> Rack<'_> {
        Rack { cluster: self, path: format!("racks/{}", escaped(name)) }
    }

    /// Returns the racks, the links and traffic between them, and the replicas that each consumer reads from.
    pub async fn racks(&self) -> Result<RacksInfo> {
        self.api.get("racks").await
    }
}

/// A handle for a rack's network. Each call returns the new state, with a warning if the cluster has one.
#[derive(Debug)]
pub struct Rack<'a> {
    cluster: &'a Cluster,
    path: String,
}

impl Rack<'_> {
    /// Blocks the rack's traffic with clients and other racks. The failover follows when sessions time out.
    pub async fn cut_off(&self) -> Result<RackInfo> {
        self.link(LinkState::Drop).await
    }

    /// Ends a cut, and waits until the rack's brokers are listed again. Delays and rates stay.
    pub async fn reconnect(&self) -> Result<RackInfo> {
        self.link(LinkState::Up).await
    }

    /// Sets the state of the link to everything outside the rack.
    pub async fn link(&self, state: LinkState) -> Result<RackInfo> {
        self.cluster.api.call("PUT", &self.path, json!({"link": state})).await
    }

    /// Places the clients with these ids in the rack, replacing any earlier ones. A trailing `*` matches a prefix.
    pub async fn place_clients(&self, client_ids: &[&str]) -> Result<RackInfo> {
        self.cluster.api.call("PUT", &self.path, json!({"clients": client_ids})).await
    }

    /// Sets the one-way delay between this rack and another, in both directions. The maximum is 500 ms.
    pub async fn set_delay(&self, other: &str, delay: Duration) -> Result<RackLink> {
        self.put_link(other, json!({"delay": span(delay)})).await
    }

    /// Limits each direction between this rack and another. The minimum is 10,000, and 0 removes the limit.
    pub async fn set_rate(&self, other: &str, bytes_per_second: u64) -> Result<RackLink> {
        self.put_link(other, json!({"bytesPerSecond": bytes_per_second})).await
    }

    async fn put_link(&self, other: &str, body: Value) -> Result<RackLink> {
        self.cluster.api.call("PUT", &format!("{}/links/{}", self.path, escaped(other)), body).await
    }
}
