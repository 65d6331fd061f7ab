//! A Kafka cluster and its Schema Registry.

use std::collections::BTreeMap;

use client::{Client, Config, ErrorCode, IsolationLevel, OffsetAt, Topic, TopicPartition};
use registry::Schemas;

use crate::Result;

/// What the commands work on.
pub struct Cluster {
    /// The connection to the brokers.
    pub(crate) client: Client,
    /// The connection to the registry.
    registry: RegistryAccess,
}

/// How to reach the Schema Registry.
pub enum RegistryAccess {
    /// At an address that is known to be right.
    Named(Schemas),
    /// At a default address, which is used only if there is a sign that the cluster has a registry.
    Default(Schemas),
    /// Not from this process, which is a broker. The registry starts after the brokers.
    Elsewhere,
    /// Schemas are ignored, and the ids in records stay as they are.
    Off,
}

impl Cluster {
    /// Uses the credentials and the settings of `client`.
    ///
    /// # Errors
    ///
    /// Those settings are invalid.
    pub fn new(client: &Client, registry: RegistryAccess) -> Result<Self> {
        // The end of a log includes its open transactions.
        let mut config = client.config().clone();
        config.isolation_level = IsolationLevel::ReadUncommitted;
        Ok(Self { client: client.reconfigured(config)?, registry })
    }

    /// The registry, for work that cannot be done without it.
    pub(crate) fn schemas(&self) -> Result<&Schemas> {
        match &self.registry {
            RegistryAccess::Named(schemas) | RegistryAccess::Default(schemas) => Ok(schemas),
            RegistryAccess::Elsewhere => Err(
                "a broker has no Schema Registry. Give the file to the registry's container, or run `dev`"
                    .into(),
            ),
            RegistryAccess::Off => Err("this needs a Schema Registry, so remove --no-schemas".into()),
        }
    }

    pub(crate) fn ignores_schemas(&self) -> bool {
        matches!(self.registry, RegistryAccess::Off)
    }

    /// The registry, if it was named or the cluster has its topic.
    pub(crate) async fn known_schemas(&self) -> Result<Option<&Schemas>> {
        Ok(match &self.registry {
            RegistryAccess::Named(schemas) => Some(schemas),
            RegistryAccess::Default(schemas) => {
                // A user who may not describe the topic learns nothing about it.
                let found = self.client.admin().describe_topics(&[registry::TOPIC]).await?;
                found.all().is_ok().then_some(schemas)
            }
            RegistryAccess::Elsewhere | RegistryAccess::Off => None,
        })
    }

    /// A client with the same credentials and other settings.
    pub(crate) fn client_with(&self, change: impl FnOnce(&mut Config)) -> Result<Client> {
        let mut config = self.client.config().clone();
        change(&mut config);
        Ok(self.client.reconfigured(config)?)
    }

    /// The offset at a position in each of these partitions, by index. A partition is missing if it has no record
    /// at or after a time.
    pub(crate) async fn offsets(
        &self,
        topic: &str,
        partitions: impl IntoIterator<Item = i32>,
        at: OffsetAt,
    ) -> Result<BTreeMap<i32, i64>> {
        offsets(&self.client, topic, partitions, at).await
    }

    /// Like [`Cluster::offsets`], for the offsets up to which no transaction is open.
    pub(crate) async fn stable_ends(
        &self,
        topic: &str,
        partitions: impl IntoIterator<Item = i32>,
    ) -> Result<BTreeMap<i32, i64>> {
        let client = self.client_with(|config| config.isolation_level = IsolationLevel::ReadCommitted)?;
        offsets(&client, topic, partitions, OffsetAt::Latest).await
    }
}

async fn offsets(
    client: &Client,
    topic: &str,
    partitions: impl IntoIterator<Item = i32>,
    at: OffsetAt,
) -> Result<BTreeMap<i32, i64>> {
    let positions = partitions.into_iter().map(|index| (TopicPartition::new(topic, index), at));
    let found = client.admin().list_offsets(positions).await.all()?;
    Ok(found.into_iter().filter_map(|(name, found)| Some((name.partition, found.offset?))).collect())
}

/// Turns the error for an unknown topic into `None`.
pub(crate) fn if_exists(found: client::Result<Topic>) -> Result<Option<Topic>> {
    match found {
        Err(error) if error.code() == Some(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION) => Ok(None),
        found => Ok(Some(found?)),
    }
}
