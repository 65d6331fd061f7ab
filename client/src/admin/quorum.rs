//! The KRaft quorum and its voters, broker unregistration, and feature levels.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use protocol::messages::add_raft_voter_request::Listener;
use protocol::messages::describe_quorum_request::{PartitionData, TopicData};
use protocol::messages::describe_quorum_response::ReplicaState;
use protocol::messages::update_features_request::FeatureUpdateKey;
use protocol::messages::{
    AddRaftVoterRequest, BrokerId, DescribeQuorumRequest, RemoveRaftVoterRequest, UnregisterBrokerRequest,
    UpdateFeaturesRequest,
};
use uuid::Uuid;

use super::Admin;
use super::cluster::versions_request;
use crate::client::{accepted, timeout_ms};
use crate::error::Result;
use crate::target::Target;
use crate::text::{text, topic_name};

/// The topic of the metadata log.
const METADATA: &str = "__cluster_metadata";

/// The state of the KRaft quorum.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Quorum {
    /// The active controller.
    pub leader: i32,
    /// The leader epoch, which increases with each election.
    pub leader_epoch: i32,
    /// The high watermark of the metadata log. All records before this offset are committed.
    pub high_watermark: i64,
    /// The nodes that elect the leader.
    pub voters: Vec<QuorumReplica>,
    /// The nodes that replicate the log but do not vote.
    pub observers: Vec<QuorumReplica>,
}

/// A replica of the metadata log.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct QuorumReplica {
    /// The id of the node.
    pub id: i32,
    /// The id of its metadata log directory; zero if unknown.
    pub directory: Uuid,
    /// Its log end offset; -1 if the leader does not know it.
    pub log_end_offset: i64,
    /// When it last fetched (ms since 1970).
    pub last_fetch: Option<i64>,
    /// When it was last caught up with the leader (ms since 1970).
    pub last_caught_up: Option<i64>,
    /// Its listeners: name, host and port.
    pub listeners: Vec<(String, String, u16)>,
}

/// A feature, such as `metadata.version`.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Feature {
    /// The levels that the responding node supports.
    pub supported: RangeInclusive<i16>,
    /// The finalized level; 0 if the feature is disabled.
    pub level: i16,
}

/// The kind of change that [`Admin::update_features`] may make.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FeatureChange {
    /// Raises the level.
    Upgrade = 1,
    /// Lowers the level, unless that would lose metadata.
    SafeDowngrade = 2,
    /// Lowers the level, even if that loses metadata.
    UnsafeDowngrade = 3,
}

impl Admin {
    /// Describes the quorum of the controllers.
    ///
    /// ```no_run
    /// # async fn example(admin: minikafka_client::Admin) -> minikafka_client::Result<()> {
    /// let quorum = admin.describe_quorum().await?;
    /// for voter in &quorum.voters {
    ///     println!("{} is {} records behind", voter.id, quorum.high_watermark - voter.log_end_offset);
    /// }
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    ///
    /// The cluster uses ZooKeeper, or the controller does not respond in time.
    pub async fn describe_quorum(&self) -> Result<Quorum> {
        let topic = TopicData::default().with_topic_name(topic_name(METADATA));
        let topics = vec![topic.with_partitions(vec![PartitionData::default()])];
        let request = DescribeQuorumRequest::default().with_topics(topics);
        let response = self.client.send(Target::Controller, &request).await?;
        let (api, body) = ("DescribeQuorum", response.body);
        accepted(api, &response.node, body.error_code, body.error_message.as_deref())?;
        let found = body.topics.into_iter().flat_map(|topic| topic.partitions).next().unwrap_or_default();
        accepted(api, &response.node, found.error_code, found.error_message.as_deref())?;

        let replica = |state: &ReplicaState| {
            let nodes = body.nodes.iter().filter(|node| node.node_id == state.replica_id);
            let listeners = nodes.flat_map(|node| &node.listeners);
            QuorumReplica {
                id: state.replica_id.0,
                directory: state.replica_directory_id,
                log_end_offset: state.log_end_offset,
                last_fetch: Some(state.last_fetch_timestamp).filter(|ms| *ms >= 0),
                last_caught_up: Some(state.last_caught_up_timestamp).filter(|ms| *ms >= 0),
                listeners: listeners.map(|l| (l.name.to_string(), l.host.to_string(), l.port)).collect(),
            }
        };

        Ok(Quorum {
            leader: found.leader_id.0,
            leader_epoch: found.leader_epoch,
            high_watermark: found.high_watermark,
            voters: found.current_voters.iter().map(replica).collect(),
            observers: found.observers.iter().map(replica).collect(),
        })
    }

    /// Promotes a controller from observer to voter. Each listener is a name, a host and a port.
    ///
    /// ```no_run
    /// # async fn example(admin: minikafka_client::Admin) -> minikafka_client::Result<()> {
    /// let quorum = admin.describe_quorum().await?;
    /// let (new, old) = (&quorum.observers[0], &quorum.voters[0]);
    /// admin.add_voter(new.id, new.directory, &[("CONTROLLER", "controller-4", 9093)]).await?;
    /// admin.remove_voter(old.id, old.directory).await?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    ///
    /// The controller rejects the request, or does not respond in time.
    pub async fn add_voter(&self, id: i32, directory: Uuid, listeners: &[(&str, &str, u16)]) -> Result<()> {
        let listeners = listeners.iter().map(|(name, host, port)| {
            Listener::default().with_name(text(name)).with_host(text(host)).with_port(*port)
        });
        let request = AddRaftVoterRequest::default()
            .with_cluster_id(None)
            .with_timeout_ms(timeout_ms(self.client.config().request_timeout))
            .with_voter_id(id)
            .with_voter_directory_id(directory)
            .with_listeners(listeners.collect());
        let response = self.client.send(Target::Controller, &request).await?;
        accepted(
            "AddRaftVoter",
            &response.node,
            response.body.error_code,
            response.body.error_message.as_deref(),
        )
    }

    /// Removes a controller from the set of voters.
    ///
    /// # Errors
    ///
    /// The controller rejects the request, or does not respond in time.
    pub async fn remove_voter(&self, id: i32, directory: Uuid) -> Result<()> {
        let request = RemoveRaftVoterRequest::default()
            .with_cluster_id(None)
            .with_voter_id(id)
            .with_voter_directory_id(directory);
        let response = self.client.send(Target::Controller, &request).await?;
        accepted(
            "RemoveRaftVoter",
            &response.node,
            response.body.error_code,
            response.body.error_message.as_deref(),
        )
    }

    /// Unregisters a broker that has been permanently removed.
    ///
    /// ```no_run
    /// # async fn example(admin: minikafka_client::Admin) -> minikafka_client::Result<()> {
    /// admin.unregister_broker(4).await?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    ///
    /// The controller does not know the broker, or does not respond in time.
    pub async fn unregister_broker(&self, id: i32) -> Result<()> {
        let request = UnregisterBrokerRequest::default().with_broker_id(BrokerId(id));
        let response = self.client.send(Target::Controller, &request).await?;
        accepted(
            "UnregisterBroker",
            &response.node,
            response.body.error_code,
            response.body.error_message.as_deref(),
        )
    }

    /// Returns the supported and finalized levels of each feature, by name.
    ///
    /// ```no_run
    /// # async fn example(admin: minikafka_client::Admin) -> minikafka_client::Result<()> {
    /// use minikafka_client::FeatureChange;
    ///
    /// if admin.describe_features().await?.get("share.version").is_some_and(|share| share.level == 0) {
    ///     admin.update_features(&[("share.version", 1)], FeatureChange::Upgrade).await?;
    /// }
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    ///
    /// No node responds in time.
    pub async fn describe_features(&self) -> Result<BTreeMap<String, Feature>> {
        let response = self.client.call_checked(Target::Any, &versions_request()).await?;
        let features = response.supported_features.iter().map(|feature| {
            let agreed = response.finalized_features.iter().find(|agreed| agreed.name == feature.name);
            let level = agreed.map_or(0, |agreed| agreed.max_version_level);
            (
                feature.name.to_string(),
                Feature { supported: feature.min_version..=feature.max_version, level },
            )
        });
        Ok(features.collect())
    }

    /// Sets the levels of features.
    ///
    /// # Errors
    ///
    /// The controller rejects one of the changes, or does not respond in time.
    pub async fn update_features(&self, levels: &[(&str, i16)], change: FeatureChange) -> Result<()> {
        let request = |version: i16| {
            let updates = levels.iter().map(|(name, level)| {
                let update =
                    FeatureUpdateKey::default().with_feature(text(name)).with_max_version_level(*level);
                match version {
                    0 => update.with_allow_downgrade(change != FeatureChange::Upgrade),
                    _ => update.with_upgrade_type(change as i8),
                }
            });
            UpdateFeaturesRequest::default().with_feature_updates(updates.collect())
        };

        let response = self.client.call_as(Target::Controller, request).await?;
        let (api, node, body) = ("UpdateFeatures", response.node, response.body);
        accepted(api, &node, body.error_code, body.error_message.as_deref())?;
        body.results.iter().try_for_each(|r| accepted(api, &node, r.error_code, r.error_message.as_deref()))
    }
}
