//! The cluster's Schema Registry. Like the rest of the control API, it accesses its topic in-process. The
//! topic is created when the first schema or setting is written.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock, Weak};

use bytes::Bytes;
use dashboard::log::read_blocking;
use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use metadata::config::Overrides;
use metadata::image::{ConfigResource, TopicImage};
use net::{HttpConnection, HttpHandler, Listener};
use protocol::messages::{ProduceRequest, ProduceResponse};
use registry::{
    Fetched, Registry, Request, Response, SYNC_CONFIG, Syncs, TOPIC, Topic, TopicDescription, TopicError,
};
use tokio_util::task::AbortOnDropHandle;
use uuid::Uuid;

use super::Cluster;
use super::node_state::NodeState;
use super::rules::RegistryApi;
use super::topics::TopicWish;

/// The path of the registry on each broker's port.
pub(crate) const REGISTRY_PATH: &str = "/schema-registry";
/// The replication factor of the topic, if there are enough brokers. It is the default of Confluent's server.
const REPLICAS: usize = 3;
const FETCH_BYTES: usize = 1024 * 1024;
const PRODUCE_VERSION: i16 = 9;

pub(super) struct SchemaRegistry {
    pub(super) registry: Registry,
    /// The number of requests for a schema by its id. `minikafka explore` uses it to decide whether to plan a
    /// registry outage.
    pub(super) reads: AtomicU64,
    /// The port that belongs to no node, and the task that accepts its connections.
    port: OnceLock<(u16, AbortOnDropHandle<()>)>,
}

struct OwnTopic(Weak<Cluster>);

impl SchemaRegistry {
    pub(super) fn new(cluster: Weak<Cluster>, memory: usize) -> Self {
        let registry = Registry::new(OwnTopic(cluster)).within_memory(memory);
        Self { registry, reads: AtomicU64::new(0), port: OnceLock::new() }
    }
}

impl Cluster {
    /// The value for `schema.registry.url`.
    pub fn schema_registry_url(&self) -> String {
        let bootstrap = self.bootstrap();
        let first = bootstrap.split(',').next().unwrap_or_default();
        match self.schemas.port.get().zip(first.rsplit_once(':')) {
            Some(((port, _), (host, _))) => format!("http://{host}:{port}{REGISTRY_PATH}"),
            None => format!("http://{first}{REGISTRY_PATH}"),
        }
    }

    /// Serves HTTP on a free port of `host`, which stays open whichever broker is down. A single broker needs
    /// none, because the last port of a cluster stays open.
    pub async fn open_registry_port(&self, host: &str) -> Result<(), String> {
        let host = host.to_owned();
        let bound = self.runtime.spawn(async move { Listener::bind(&host, 0).await }).await;
        let listener = bound.map_err(|error| error.to_string())?.map_err(|error| error.to_string())?;

        let port = listener.address().port();
        let http_handler = self.http_handler.clone();
        let accept = async move {
            loop {
                let (stream, _) = listener.accept("schema-registry").await;
                let _ = HttpConnection::new(stream).map(|connection| http_handler.serve(connection));
            }
        };
        let _ = self.schemas.port.set((port, AbortOnDropHandle::new(self.runtime.spawn(accept))));
        Ok(())
    }

    /// Handles a request, and applies the rules to it. `None` means that its connection must be closed.
    pub(crate) async fn handle_registry_request(&self, request: Request) -> Option<Response> {
        let api = RegistryApi::of(&request);
        self.schemas.reads.fetch_add((api == RegistryApi::GetSchema).into(), Ordering::Relaxed);
        self.with_registry_rules(api, Box::pin(self.schemas.registry.respond(request))).await
    }
}

fn unavailable(why: impl ToString) -> TopicError {
    TopicError::new(why, None)
}

fn owned((key, value): (&str, &str)) -> (String, String) {
    (key.to_owned(), value.to_owned())
}

impl OwnTopic {
    fn cluster(&self) -> Result<Arc<Cluster>, TopicError> {
        self.0.upgrade().ok_or_else(|| unavailable("the cluster has stopped"))
    }

    /// The configs that are set for the topic itself.
    fn own_configs(&self) -> Result<BTreeMap<String, String>, TopicError> {
        let image = self.cluster()?.newest_metadata().map_err(unavailable)?;
        let mut configs = BTreeMap::new();
        image.configs.of(&ConfigResource::topic(TOPIC)).each(&mut |key, value| {
            configs.insert(key.to_owned(), value.to_owned());
        });
        Ok(configs)
    }

    fn image(&self) -> Result<Option<Arc<TopicImage>>, TopicError> {
        Ok(self.cluster()?.newest_metadata().map_err(unavailable)?.topics.by_name(TOPIC).cloned())
    }
}

impl Topic for OwnTopic {
    fn name(&self) -> &str {
        TOPIC
    }

    fn cluster_id(&self) -> BoxFuture<'_, Result<String, TopicError>> {
        async { Ok(self.cluster()?.newest_broker().map_err(unavailable)?.cluster_id().to_owned()) }.boxed()
    }

    fn describe(&self) -> BoxFuture<'_, Result<Option<TopicDescription>, TopicError>> {
        let describe = async {
            let Some(topic) = self.image()? else { return Ok(None) };

            let configs = self.cluster()?.newest_broker().map_err(unavailable)?.topic_configs(TOPIC);
            let config = |key: &str| configs.iter().find(|config| *config.name == *key);
            let policy = config("cleanup.policy").and_then(|config| config.value.as_deref());
            let policy = policy.unwrap_or_default().to_owned();
            let syncs = config(SYNC_CONFIG.0)
                .map_or(Syncs::No, |config| Syncs::of(config.value.as_deref(), config.config_source));

            // Report 0 as the start offset. That is safe, because a read from offset 0 begins at the log
            // start offset.
            Ok(Some(TopicDescription::new(topic.id, topic.partitions.len(), policy, 0, syncs)))
        };
        describe.boxed()
    }

    fn create(&self) -> BoxFuture<'_, Result<(), TopicError>> {
        let create = async {
            let cluster = self.cluster()?;
            // The first broker accepts requests while the others are still starting. Wait for them, so that
            // the topic gets all its replicas.
            for slot in cluster.slots().iter().filter(|slot| slot.state() == NodeState::Starting) {
                cluster.wait_until_started(slot).await.map_err(unavailable)?;
            }

            let spec = TopicWish {
                partitions: Some(1),
                replicas: Some(cluster.brokers().count().clamp(1, REPLICAS) as i16),
                configs: Some([("cleanup.policy", "compact"), SYNC_CONFIG].map(owned).into()),
            };
            cluster.create_unless_exists(TOPIC, &spec).await.map_err(unavailable)
        };
        create.boxed()
    }

    fn set_sync_config(&self) -> BoxFuture<'_, Result<(), TopicError>> {
        let set = async {
            // An update replaces all of the topic's configs.
            let mut configs = self.own_configs()?;
            configs.extend([owned(SYNC_CONFIG)]);
            let spec = TopicWish { partitions: None, replicas: None, configs: Some(configs) };
            self.cluster()?.create_or_update_topic(TOPIC, &spec).await.map_err(unavailable)
        };
        set.boxed()
    }

    fn fetch(&self, id: Uuid, offset: i64) -> BoxFuture<'_, Result<Option<Fetched>, TopicError>> {
        let fetch = async move {
            if self.image()?.is_none_or(|topic| topic.id != id) {
                return Ok(None);
            }

            let logs = self.cluster()?.partition_logs(&[(id, 0)]).await;
            let log = logs.into_values().next().ok_or_else(|| unavailable("its leader is not running"))?;
            if offset >= log.end {
                return Ok((offset == log.end).then(|| Fetched::new(Bytes::new(), log.end)));
            }

            let read = move || Some(Fetched::new(log.reader.read(offset, FETCH_BYTES)?.batches, log.end));
            let fetched = read_blocking(read).await.map_err(unavailable)?;
            fetched.map(Some).ok_or_else(|| unavailable("its log cannot be read"))
        };
        fetch.boxed()
    }

    fn produce(
        &self,
        request: ProduceRequest,
        _end: i64,
    ) -> BoxFuture<'_, Result<ProduceResponse, TopicError>> {
        let produce = async {
            let leader = self.image()?.and_then(|topic| topic.partition(0)?.leader());
            let leader = leader.ok_or_else(|| unavailable("it has no leader"))?;
            self.cluster()?.request_at(leader, PRODUCE_VERSION, request).await.map_err(unavailable)
        };
        produce.boxed()
    }
}
