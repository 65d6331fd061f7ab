//! Checks that this node and the other nodes accept each other, for `/health/ready?peers`.
//!
//! A node that has just restarted leads no partition, so it connects to its peers, but they do not connect to
//! it. It can therefore look healthy although it would reject every peer, and a rolling upgrade would then go
//! on until the cluster is down. The nodes of a cluster usually share their credentials, so the node tests
//! its own listeners by connecting to them as a peer would.
//!
//! Only a definite rejection fails the check. If an unreachable peer failed it too, nodes that start together
//! could wait for each other.

use std::sync::Arc;
use std::time::Duration;

use metadata::MetadataImage;
use metadata::config::node::NodeConfig;
use net::client::{ClientError, ClientLimits, ClientSecurity, Connection};
use protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use protocol::messages::{BrokerId, FetchRequest, TopicName};
use protocol::{ErrorCode, StrBytes};
use tokio::task::JoinSet;

use crate::listener_security::NodeSecurity;

/// The timeout for checking one listener.
const TIMEOUT: Duration = Duration::from_secs(2);
/// No topic can have this name, so fetching it changes nothing.
const NO_TOPIC: &str = "readiness check";
/// The last version of Fetch that has topic names.
const FETCH_VERSION: i16 = 12;

/// A host and a port.
type Address = (String, u16);

/// How this node reaches its peers.
pub(crate) struct PeerAccess {
    node_id: i32,
    inter_broker_listener: String,
    to_brokers: Arc<ClientLimits>,
    to_controllers: Arc<ClientLimits>,
    /// This node's controller listener, if it has one.
    own_controller: Option<Address>,
    is_broker: bool,
}

/// The result of connecting to a listener as a peer.
#[derive(Debug, PartialEq, Eq)]
enum Outcome {
    Accepted,
    Rejected(String),
    Unknown,
}

impl PeerAccess {
    pub(crate) fn new(config: &NodeConfig, security: &NodeSecurity) -> Self {
        let limits = |security: &ClientSecurity| {
            let client_id = format!("readiness-{}", config.node_id);
            Arc::new(ClientLimits { client_id, security: security.clone(), ..ClientLimits::default() })
        };
        let as_voter = config.voters.iter().find(|voter| voter.id == config.node_id);
        let advertised =
            || config.advertised_controller_listeners.first().map(|own| (own.host.clone(), own.port));

        Self {
            node_id: config.node_id,
            inter_broker_listener: config.inter_broker_listener_name.clone(),
            to_brokers: limits(&security.to_brokers),
            to_controllers: limits(&security.to_controllers),
            own_controller: as_voter.map(|voter| (voter.host.clone(), voter.port)).or_else(advertised),
            is_broker: config.is_broker,
        }
    }

    /// Returns the reasons why this node cannot work with its peers, if any. `leader` is the quorum's leader.
    pub(super) async fn rejections(&self, image: &MetadataImage, leader: Option<i32>) -> Vec<String> {
        let cluster = &image.cluster;
        let is_other = |id: &i32| *id != self.node_id;
        let has_other_brokers = cluster.brokers.keys().any(is_other);
        // Count the quorum's leader as a peer too, because the controllers of a new cluster may not have
        // registered yet.
        let has_peers = has_other_brokers || cluster.controllers.keys().chain(&leader).any(is_other);

        // Check this node's own listeners and the other unfenced brokers concurrently. The results are kept
        // apart, because a rejection by another broker may be that broker's fault.
        let (mut own, mut others) = (JoinSet::new(), JoinSet::new());
        if let Some(address) = self.own_controller.clone().filter(|_| has_peers) {
            let name = "its own controller listener".to_owned();
            own.spawn(try_listener(name, address, Arc::clone(&self.to_controllers), FetchRequest::default()));
        }
        for broker in
            cluster.brokers.values().filter(|broker| self.is_broker && has_other_brokers && !broker.fenced)
        {
            let Some(listener) = broker.listeners.iter().find(|one| one.name == self.inter_broker_listener)
            else {
                continue;
            };
            let (checks, name) = match is_other(&broker.id) {
                true => (&mut others, format!("broker {}", broker.id)),
                false => (&mut own, "its own inter-broker listener".to_owned()),
            };
            let address = (listener.host.clone(), listener.port);
            checks.spawn(try_listener(name, address, Arc::clone(&self.to_brokers), self.follower_fetch()));
        }

        let (own, others) = tokio::join!(own.join_all(), others.join_all());
        reasons(own, others)
    }

    fn follower_fetch(&self) -> FetchRequest {
        let topic = FetchTopic::default()
            .with_topic(TopicName(StrBytes::from_static_str(NO_TOPIC)))
            .with_partitions(vec![FetchPartition::default()]);
        FetchRequest::default().with_replica_id(BrokerId(self.node_id)).with_topics(vec![topic])
    }
}

/// Collects the rejections by this node's `own` listeners and by the `others`. If any other broker accepts
/// this node, the brokers that reject it are assumed to be at fault, and are ignored.
fn reasons(own: Vec<Outcome>, mut others: Vec<Outcome>) -> Vec<String> {
    if others.contains(&Outcome::Accepted) {
        others.clear();
    }

    let rejection = |outcome| if let Outcome::Rejected(reason) = outcome { Some(reason) } else { None };
    let mut reasons: Vec<_> = own.into_iter().chain(others).filter_map(rejection).collect();
    reasons.sort();
    reasons
}

/// Tests a listener by sending a request that needs the ClusterAction permission.
async fn try_listener(
    name: String,
    (host, port): Address,
    limits: Arc<ClientLimits>,
    request: FetchRequest,
) -> Outcome {
    let send =
        async { Connection::open(&host, port, limits).await?.request_in(FETCH_VERSION, &request).await };
    let rejected = |why: &str| Outcome::Rejected(format!("{name} at {host}:{port} refuses this node: {why}"));

    match tokio::time::timeout(TIMEOUT, Box::pin(send)).await {
        Ok(Ok(response)) => {
            let partitions = response.responses.iter().flat_map(|topic| &topic.partitions);
            let mut codes =
                partitions.map(|partition| partition.error_code).chain([response.error_code]).map(ErrorCode);
            let denials = [ErrorCode::CLUSTER_AUTHORIZATION_FAILED, ErrorCode::TOPIC_AUTHORIZATION_FAILED];
            match codes.any(|code| denials.contains(&code)) {
                true => rejected("its principal is not a super user, and has no ACL for ClusterAction"),
                false => Outcome::Accepted,
            }
        }
        Ok(Err(error @ (ClientError::Tls(_) | ClientError::Authentication(_)))) => {
            rejected(&error.to_string())
        }
        Ok(Err(ClientError::Disconnected)) => {
            rejected("it closed the connection. It may use another security protocol")
        }
        Ok(Err(_)) | Err(_) => Outcome::Unknown,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn refusal_by_another_broker_counts_only_if_none_accepts_this_node() {
        let rejected = |reason: &str| Outcome::Rejected(reason.to_owned());
        assert_eq!(reasons(vec![Outcome::Accepted], vec![rejected("a"), Outcome::Unknown]), ["a"]);
        assert_eq!(reasons(vec![rejected("own")], vec![rejected("a"), Outcome::Accepted]), ["own"]);
        assert!(reasons(vec![Outcome::Unknown], vec![Outcome::Unknown]).is_empty());
    }
}
