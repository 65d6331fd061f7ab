//! Classifies the znode paths that Kafka uses.

use super::{
    ClusterIdZnode, ConfigChange, ConfigEntity, ControllerEpochZnode, ControllerZnode, DelegationTokenZnode,
    FeatureZnode, LogDirEventZnode, PartitionsZnode, ProducerIdBlockZnode, ReassignPartitionsZnode,
    ResourcePattern,
};

/// The kind of a znode, together with any ids or names parsed from its path.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ZnodeKind {
    /// [`ControllerZnode`].
    Controller,
    /// [`ControllerEpochZnode`].
    ControllerEpoch,
    /// [`ClusterIdZnode`].
    ClusterId,
    /// [`FeatureZnode`].
    Feature,
    /// [`ProducerIdBlockZnode`].
    ProducerIdBlock,
    /// [`super::BrokerZnode`] of the broker with this id.
    Broker(i32),
    /// [`super::TopicZnode`] of the topic with this name.
    Topic(String),
    /// [`super::PartitionStateZnode`] of a partition.
    PartitionState(String, i32),
    /// [`super::ConfigZnode`] of an entity.
    Config(ConfigEntity),
    /// A [`ConfigChange`].
    ConfigChange,
    /// Marks the topic with this name for deletion. The znode has no data.
    DeleteTopic(String),
    /// [`ReassignPartitionsZnode`].
    ReassignPartitions,
    /// [`PartitionsZnode`] that requests a preferred leader election.
    PreferredElection,
    /// [`PartitionsZnode`] with the partitions whose ISR changed.
    IsrChange,
    /// A [`LogDirEventZnode`].
    LogDirEvent,
    /// [`super::AclsZnode`] of a resource pattern.
    Acls(ResourcePattern),
    /// An [`super::AclChange`].
    AclChange,
    /// [`DelegationTokenZnode`] of the token with this id.
    DelegationToken(String),
    /// A notification that a delegation token has changed. The data is the token id as text.
    DelegationTokenChange,
    /// A znode that only serves as a parent, or one that Kafka does not use.
    Other,
}

impl ZnodeKind {
    /// Returns the kind of the znode at `path`.
    pub fn of(path: &str) -> Self {
        match path {
            ControllerZnode::PATH => return Self::Controller,
            ControllerEpochZnode::PATH => return Self::ControllerEpoch,
            ClusterIdZnode::PATH => return Self::ClusterId,
            FeatureZnode::PATH => return Self::Feature,
            ProducerIdBlockZnode::PATH => return Self::ProducerIdBlock,
            ReassignPartitionsZnode::PATH => return Self::ReassignPartitions,
            PartitionsZnode::PREFERRED_ELECTION => return Self::PreferredElection,
            _ => {}
        }

        let sequential = [
            (ConfigChange::PATH, Self::ConfigChange),
            (PartitionsZnode::ISR_CHANGE, Self::IsrChange),
            (LogDirEventZnode::PATH, Self::LogDirEvent),
            ("/kafka-acl-changes/acl_changes_", Self::AclChange),
            ("/kafka-acl-extended-changes/acl_changes_", Self::AclChange),
            (DelegationTokenZnode::CHANGE, Self::DelegationTokenChange),
        ];
        if let Some((_, kind)) = sequential.into_iter().find(|(start, _)| path.starts_with(start)) {
            return kind;
        }

        if let Some(pattern) = ResourcePattern::parse(path) {
            return Self::Acls(pattern);
        }
        Self::named(path).unwrap_or(Self::Other)
    }

    fn named(path: &str) -> Option<Self> {
        let parts: Vec<&str> = path.split('/').skip(1).collect();
        match parts.as_slice() {
            ["brokers", "ids", id] => id.parse().ok().map(Self::Broker),
            ["brokers", "topics", topic] => Some(Self::Topic((*topic).to_owned())),
            ["brokers", "topics", topic, "partitions", partition, "state"] => {
                Some(Self::PartitionState((*topic).to_owned(), partition.parse().ok()?))
            }
            ["admin", "delete_topics", topic] => Some(Self::DeleteTopic((*topic).to_owned())),
            ["delegation_token", "tokens", id] => Some(Self::DelegationToken((*id).to_owned())),
            ["config", rest @ ..] => ConfigEntity::parse(&rest.join("/")).map(Self::Config),
            _ => None,
        }
    }
}
