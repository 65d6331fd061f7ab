//! Any cluster as a [`Source`], through Kafka's requests and with the rights of one login.

mod changes;
mod groups;
mod impatient;
mod log;
mod produce;

use std::collections::BTreeSet;
use std::sync::Arc;

use client::{Acl, AclFilter, Admin, Client, Config, ConfigEntry, ErrorCode, Resource, Topic};
use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use operations::Snapshot;
use registry::{Decoded, Request, Response, Schemas, Style, Transport};
use transfer::record::Content;

use self::impatient::Impatient;
use crate::problem::Problem;
use crate::source::{
    Change, ClientTraffic, Decode, GroupStates, LogDirs, Logs, Source, SourceFuture, Written,
};

/// Client properties with which a dead broker delays the page only briefly, and leaves time to ask another
/// one.
pub const CLIENT_DEFAULTS: [(&str, &str); 5] = [
    ("client.id", "minikafka-dashboard"),
    ("default.api.timeout.ms", "4500"),
    ("request.timeout.ms", "2000"),
    ("socket.connection.setup.timeout.ms", "2000"),
    ("fetch.max.bytes", "1048576"),
];
/// A file of properties may be shared with an application, but looking at a topic must not create it or hide
/// records.
const FIXED: [(&str, &str); 3] =
    [("allow.auto.create.topics", "false"), ("isolation.level", "read_uncommitted"), ("acks", "all")];

const NO_REGISTRY: &str = "no Schema Registry is configured";

/// The clients of a cluster and of its registry. They send nothing on their own.
pub struct Remote {
    pub(crate) admin: Admin,
    /// It has its own connections, because a request that waits for a missing controller blocks one.
    surveyor: Admin,
    registry: Option<Arc<dyn Transport>>,
    /// The same registry, for decoding.
    impatient: Option<Arc<dyn Transport>>,
}

impl Remote {
    /// It does not connect yet.
    ///
    /// # Errors
    ///
    /// The configuration is invalid.
    pub fn new(mut config: Config, registry: Option<Arc<dyn Transport>>) -> client::Result<Self> {
        config.set_all(FIXED);
        config.transactional_id.clear();
        Ok(Self {
            admin: Client::new(config.clone())?.admin(),
            surveyor: Client::new(config)?.admin(),
            impatient: registry.clone().map(|registry| Arc::new(Impatient::new(registry)) as _),
            registry,
        })
    }

    pub(crate) fn has_registry(&self) -> bool {
        self.registry.is_some()
    }
}

/// A broker's own message does not say which permission on the cluster is missing.
fn name_permission(error: client::Error, permission: &str) -> Problem {
    if error.code() != Some(ErrorCode::CLUSTER_AUTHORIZATION_FAILED) {
        return error.into();
    }
    Problem::new(403, format!("this login lacks the {permission} permission on the cluster"))
}

impl Transport for Remote {
    fn send(&self, request: Request) -> BoxFuture<'_, Result<Response, String>> {
        match &self.registry {
            Some(registry) => registry.send(request),
            None => async { Err(NO_REGISTRY.to_owned()) }.boxed(),
        }
    }
}

impl Source for Remote {
    fn list_topics(&self, names: Option<BTreeSet<String>>) -> SourceFuture<'_, Vec<Topic>> {
        Box::pin(async move {
            let mut topics = self.admin.list_topics().await?;
            topics.retain(|topic| names.as_ref().is_none_or(|names| names.contains(&topic.name)));
            Ok(topics)
        })
    }

    fn find_topic<'a>(&'a self, name: &'a str) -> SourceFuture<'a, Topic> {
        Box::pin(async move {
            match self.admin.describe_topics(&[name]).await?.into_iter().next() {
                Some((_, Ok(topic))) => Ok(topic),
                Some((_, Err(error))) if error.code() != Some(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION) => {
                    Err(error.into())
                }
                _ => Err(Problem::not_found("topic", format!("{name:.256} is not a known topic"))),
            }
        })
    }

    fn logs<'a>(&'a self, topics: &'a [Topic]) -> BoxFuture<'a, Logs> {
        log::find(&self.admin, topics).boxed()
    }

    fn configs<'a>(&'a self, topic: &'a str) -> SourceFuture<'a, Vec<ConfigEntry>> {
        Box::pin(async {
            let described = self.admin.describe_configs(&[Resource::Topic(topic.to_owned())]).await?.all()?;
            Ok(described.into_iter().flat_map(|(_, entries)| entries).collect())
        })
    }

    fn broker_configs(&self, broker: i32) -> SourceFuture<'_, Vec<ConfigEntry>> {
        Box::pin(async move {
            let described = self.admin.describe_configs(&[Resource::Broker(Some(broker))]).await;
            let described = described.and_then(|each| each.all());
            let described = described.map_err(|error| name_permission(error, "DESCRIBE_CONFIGS"))?;
            Ok(described.into_iter().flat_map(|(_, entries)| entries).collect())
        })
    }

    fn log_dirs(&self, broker: i32) -> SourceFuture<'_, LogDirs> {
        let name = |error: client::Error| {
            error.code().map_or_else(|| error.to_string(), |code| code.name().to_owned())
        };
        Box::pin(async move {
            let described = self.admin.describe_log_dirs(broker).await;
            let dirs = described.map_err(|error| name_permission(error, "DESCRIBE"))?;
            Ok(dirs.into_iter().map(|(path, dir)| (path, dir.map_err(name))).collect())
        })
    }

    fn clients(&self, _broker: i32) -> Option<Vec<ClientTraffic>> {
        None
    }

    fn group_states(&self) -> SourceFuture<'_, GroupStates> {
        Box::pin(async { Ok(groups::read_all(&self.admin).await?) })
    }

    fn survey(&self) -> SourceFuture<'_, Snapshot> {
        Box::pin(async { Ok(operations::quick_survey(&self.surveyor).await?) })
    }

    fn acls(&self) -> SourceFuture<'_, Option<Vec<Acl>>> {
        Box::pin(async {
            match self.admin.describe_acls(&AclFilter::default()).await {
                Err(error) if error.code() == Some(ErrorCode::SECURITY_DISABLED) => Ok(None),
                described => Ok(Some(described.map_err(|error| name_permission(error, "DESCRIBE"))?)),
            }
        })
    }

    /// Schemas are fetched again for each page, because a registry that was recreated reuses its ids.
    fn decoder(&self, style: Style) -> BoxFuture<'_, Decode> {
        let decode: Decode = match &self.impatient {
            Some(registry) => Box::new(Schemas::new(registry.clone()).into_decoder(style)),
            None => Box::new(|_, data, header| Decoded::without_registry(data, header, NO_REGISTRY)),
        };
        async { decode }.boxed()
    }

    fn impatient_registry(&self) -> Option<Arc<dyn Transport>> {
        self.impatient.clone()
    }

    fn produce<'a>(&'a self, topic: &'a str, content: Content) -> SourceFuture<'a, Written> {
        produce::send(self.admin.client().config().clone(), topic, content).boxed()
    }

    fn apply(&self, change: Change) -> SourceFuture<'_, ()> {
        changes::apply(self.admin.client().config().clone(), change).boxed()
    }
}
