//! Routes a request to its node: a partition leader, a coordinator, the controller or any broker.
//!
//! Nodes and partition leaders are cached in [`Metadata`]. This module asks [`lookups`] for missing entries,
//! and invalidates stale ones.

mod call;
pub(crate) mod leave;
mod lookups;

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::{Duration, Instant};

use futures_util::future::BoxFuture;
use net::client::ClientSecurity;
use parking_lot::Mutex;
use protocol::ErrorCode;
use protocol::messages::metadata_request::MetadataRequestTopic;
use protocol::messages::{FindCoordinatorRequest, MetadataRequest};
use protocol::versions;

use self::lookups::Lookups;
use crate::answers::Ask;
use crate::config::java_keys::Scope;
use crate::config::{self, ClientBuilder, Config, ConfigError};
use crate::connections::Connections;
use crate::connections::health::Health;
use crate::error::{Error, Result};
use crate::inputs::Inputs;
use crate::metadata::{self, Metadata, Topic};
use crate::node::Node;
use crate::retry::{Attempts, random};
use crate::target::Target;
use crate::text::{text, topic_name};

/// How long broker discovery may delay a call that already has its response.
const DISCOVERY_TIMEOUT: Duration = Duration::from_secs(1);

/// A client for one cluster. Clones share their connections and metadata cache.
///
/// All producers and consumers of a client use its configuration, so two transactional producers of one
/// client fence each other. For another `group.id` or `transactional.id`, clone the [`ClientBuilder`] and
/// build another client.
///
/// ```no_run
/// # async fn example() -> minikafka_client::Result<()> {
/// use minikafka_client::Client;
///
/// let client = Client::builder().bootstrap_servers("127.0.0.1:9092").set("client.id", "orders")?.build()?;
/// for topic in client.admin().list_topics().await? {
///     println!("{}", topic.name);
/// }
/// # Ok(())
/// # }
/// ```
#[derive(Debug, Clone)]
pub struct Client {
    shared: Arc<Shared>,
    connections: Arc<Connections>,
    /// How many times to resend a request that got no response, and so may have taken effect.
    retries: u32,
    /// The node that gets every request, whatever its target.
    pinned: Option<Arc<Node>>,
}

#[derive(Debug)]
struct Shared {
    config: Config,
    security: ClientSecurity,
    endpoint: Endpoint,
    bootstrap: Vec<Arc<Node>>,
    /// The connections of the original client, which metadata lookups use.
    connections: Arc<Connections>,
    health: Arc<Health>,
    metadata: Mutex<Metadata>,
    lookups: Mutex<Lookups>,
    coordinators: Mutex<HashMap<(i8, String), Arc<Node>>>,
    /// Set once a node has responded to a request other than ApiVersions, which proves that
    /// `security.protocol` is correct.
    is_understood: AtomicBool,
    inputs: Mutex<Inputs>,
}

/// The kind of node that the client connects to. The values are DescribeCluster's endpoint types.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Endpoint {
    Brokers = 1,
    Controllers = 2,
}

/// Whether a Metadata request may auto-create a missing topic.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Absent {
    Stays,
    /// The topic is auto-created, provided that the brokers have `auto.create.topics.enable=true`.
    IsCreated,
}

impl Absent {
    /// Builds a Metadata request for these topics. Versions before 4 cannot disable auto-creation.
    pub(crate) fn about(self, version: i16, topics: &[&str]) -> MetadataRequest {
        about(version, Some(topics)).with_allow_auto_topic_creation(self == Absent::IsCreated || version < 4)
    }
}

impl ClientBuilder {
    /// Creates the client. It connects on first use.
    ///
    /// ```
    /// # fn example() -> minikafka_client::Result<()> {
    /// let client = minikafka_client::Client::builder().bootstrap_servers("127.0.0.1:9092").build()?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    ///
    /// There is no valid bootstrap address, or the TLS or SASL configuration is invalid.
    pub fn build(self) -> Result<Client> {
        Client::new(self.config)
    }
}

/// A response, with its API version and the node that sent the response.
#[derive(Debug)]
pub struct Answer<T> {
    /// The node that responded.
    pub node: Arc<Node>,
    /// The version of the request and of its response.
    pub version: i16,
    /// The response itself.
    pub body: T,
}

impl Client {
    /// Returns a builder with the default configuration.
    pub fn builder() -> ClientBuilder {
        ClientBuilder::default()
    }

    /// Creates a client. It connects on first use.
    ///
    /// ```
    /// use minikafka_client::{Client, Config};
    ///
    /// let mut config = Config::default();
    /// for line in ["bootstrap.servers=127.0.0.1:9092", "client.id=orders"] {
    ///     let (key, value) = line.split_once('=').unwrap_or_default();
    ///     config.set(key, value)?;
    /// }
    /// let client = Client::new(config)?;
    /// # Ok::<(), minikafka_client::Error>(())
    /// ```
    ///
    /// # Errors
    ///
    /// There is no valid bootstrap address, the TLS or SASL configuration is invalid, or [`Config::set_all`]
    /// deferred an error that affects every connection.
    pub fn new(config: Config) -> Result<Client> {
        Self::with_security(config, None)
    }

    /// Creates a client with other settings than this one, but with the same keystores and tokens.
    #[doc(hidden)]
    pub fn reconfigured(&self, config: Config) -> Result<Client> {
        Self::with_security(config, Some(self.shared.security.clone()))
    }

    /// A client that runs in a broker's process, with the broker's credentials. It reaches the brokers in
    /// `local_addresses` there, because an advertised address may only work from outside a container.
    #[doc(hidden)]
    pub fn inside_node(
        config: Config,
        security: ClientSecurity,
        local_addresses: std::collections::BTreeMap<i32, (String, u16)>,
    ) -> Result<Client> {
        Self::with_security(Config { local_addresses, ..config }, Some(security))
    }

    fn with_security(config: Config, security: Option<ClientSecurity>) -> Result<Client> {
        let (endpoint, key, list) = match (&*config.bootstrap_servers, &*config.bootstrap_controllers) {
            (servers, "") => (Endpoint::Brokers, "bootstrap.servers", servers),
            ("", controllers) => (Endpoint::Controllers, "bootstrap.controllers", controllers),
            (_, controllers) => {
                let reason = "bootstrap.servers is also set, and only one of them can be used".to_owned();
                let value = controllers.to_owned();
                return Err(ConfigError::Value { key: "bootstrap.controllers", value, reason }.into());
            }
        };

        let addresses = config::addresses(key, list)?.into_iter();
        let node = |(host, port)| Arc::new(Node { id: -1, host, port, rack: None });
        config.check_connections()?;
        let security = security.map_or_else(|| config.security.read(), Ok).map_err(ConfigError::Security)?;

        let health = Arc::<Health>::default();
        let connections = Arc::new(Connections::new(&config, security.clone()).reporting_to(health.clone()));
        let shared = Shared {
            connections: connections.clone(),
            health,
            lookups: Mutex::default(),
            endpoint,
            bootstrap: addresses.map(node).collect(),
            security,
            metadata: Mutex::new(Metadata::new(config.metadata_max_age)),
            coordinators: Mutex::default(),
            is_understood: AtomicBool::new(false),
            inputs: Mutex::default(),
            config,
        };
        Ok(Client { connections, shared: Arc::new(shared), retries: u32::MAX, pinned: None })
    }

    /// Returns a clone with its own connections, for requests that may block for a long time. The clone
    /// shares the cached metadata and coordinators, because the bootstrap brokers may no longer be available.
    pub(crate) fn with_own_connections(&self) -> Client {
        Client { connections: Arc::new(self.new_connections()), ..self.clone() }
    }

    /// Returns an empty set of connections with this client's settings.
    pub(crate) fn new_connections(&self) -> Connections {
        Connections::new(self.config(), self.shared.security.clone()).reporting_to(self.shared.health.clone())
    }

    /// The consumers that an abort rewinds.
    pub(crate) fn inputs(&self) -> parking_lot::MutexGuard<'_, Inputs> {
        self.shared.inputs.lock()
    }

    /// Which nodes have failed to respond.
    pub(crate) fn health(&self) -> &Health {
        &self.shared.health
    }

    /// Returns a clone that resends a request at most `retries` times if no response arrives.
    pub(crate) fn with_retries(&self, retries: u32) -> Client {
        Client { retries, ..self.clone() }
    }

    /// Returns a clone that sends every request to this address, to compare what different brokers say. This
    /// method is intended only for minikafka's own crates.
    #[doc(hidden)]
    pub fn pinned_to(&self, node: Arc<Node>) -> Client {
        Client { pinned: Some(node), ..self.clone() }
    }

    /// The bootstrap addresses. This method is intended only for minikafka's own crates.
    #[doc(hidden)]
    pub fn bootstrap_nodes(&self) -> &[Arc<Node>] {
        &self.shared.bootstrap
    }

    /// Returns a clone with unlimited retries for a new producer or consumer. Fails if [`Config::set_all`]
    /// deferred an error for a property in `scope`.
    pub(crate) fn for_scope(&self, scope: Scope) -> Result<Client> {
        self.config().deferred_errors.check(scope)?;
        Ok(self.with_retries(u32::MAX))
    }

    /// The configuration.
    ///
    /// ```no_run
    /// # async fn example(client: minikafka_client::Client) -> minikafka_client::Result<()> {
    /// println!("{:?}", client.config().request_timeout);
    /// # Ok(())
    /// # }
    /// ```
    pub fn config(&self) -> &Config {
        &self.shared.config
    }

    /// Sends a raw request to `target`, in the highest version that both sides support, up to
    /// [`Ask::DEFAULT_MAX_VERSION`].
    ///
    /// Retries while the target is unknown, unreachable or not ready. The caller must check the response for
    /// other error codes.
    ///
    /// ```no_run
    /// # async fn example(client: minikafka_client::Client) -> minikafka_client::Result<()> {
    /// use minikafka_client::{Target, messages::DescribeQuorumRequest};
    ///
    /// let answer = client.call(Target::Controller, &DescribeQuorumRequest::default()).await?;
    /// println!("{:?}", answer.topics);
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    ///
    /// There is no response within `default.api.timeout.ms`, or the node does not support the request.
    pub async fn call<Q: Ask>(&self, target: Target<'_>, request: &Q) -> Result<Q::Response> {
        Ok(self.send(target, request).await?.body)
    }

    /// Like [`Client::call`], but builds the request for the negotiated API version.
    ///
    /// ```no_run
    /// # async fn example(client: minikafka_client::Client) -> minikafka_client::Result<()> {
    /// use minikafka_client::{Target, messages::DescribeClusterRequest};
    ///
    /// // Fenced brokers can be requested from version 2.
    /// let request = |version| DescribeClusterRequest::default().with_include_fenced_brokers(version >= 2);
    /// let answer = client.call_as(Target::Any, request).await?;
    /// println!("{} answers in version {}: {:?}", answer.node, answer.version, answer.body.brokers);
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    ///
    /// The same as for [`Client::call`].
    pub async fn call_as<Q: Ask>(
        &self,
        target: Target<'_>,
        request: impl Fn(i16) -> Q,
    ) -> Result<Answer<Q::Response>> {
        let response = self.call_in(target, i16::MAX, None, request).await?;
        self.discover_nodes(target).await;
        Ok(response)
    }

    /// Like [`Client::call`], but also returns the node that responded.
    pub(crate) async fn send<Q: Ask>(&self, target: Target<'_>, request: &Q) -> Result<Answer<Q::Response>> {
        self.call_as(target, |_| request.clone()).await
    }

    /// After a call to [`Target::Any`], discovers the cluster's nodes if none is known yet, so that later
    /// calls do not depend on the bootstrap broker. If discovery fails, the next such call tries again.
    async fn discover_nodes(&self, target: Target<'_>) {
        if target == Target::Any && self.pinned.is_none() && self.metadata().nodes().next().is_none() {
            let _ = tokio::time::timeout(DISCOVERY_TIMEOUT, self.learn(&[], Absent::Stays)).await;
        }
    }

    /// Sends a request like [`Client::call_as`], except that `limit` replaces `request.timeout.ms` and is
    /// added to the overall timeout.
    pub(crate) async fn call_within<Q: Ask>(
        &self,
        target: Target<'_>,
        limit: Duration,
        request: impl Fn(i16) -> Q,
    ) -> Result<Answer<Q::Response>> {
        self.call_in(target, i16::MAX, Some(limit), request).await
    }

    /// Sends a request like [`Client::call`], with the API version capped at `version`.
    pub(crate) async fn call_up_to<Q: Ask>(
        &self,
        target: Target<'_>,
        version: i16,
        request: &Q,
    ) -> Result<Answer<Q::Response>> {
        self.call_in(target, version, None, |_| request.clone()).await
    }

    /// Like [`Client::call`], but fails with the first error code in the response.
    pub(crate) async fn call_checked<Q: Ask>(&self, target: Target<'_>, request: &Q) -> Result<Q::Response> {
        let response = self.send(target, request).await?;
        checked::<Q>(&response)?;
        Ok(response.body)
    }

    /// Sends a request with the API version capped at `max`, and retries on every retriable error code until
    /// `default.api.timeout.ms` has passed. For example, a transaction coordinator briefly rejects changes
    /// while it completes the previous transaction.
    pub(crate) async fn call_until_accepted<Q: Ask>(
        &self,
        target: Target<'_>,
        max: i16,
        request: &Q,
    ) -> Result<Answer<Q::Response>> {
        let mut attempts = self.attempts();
        loop {
            let response = self.call_up_to(target, max, request).await?;
            match checked::<Q>(&response) {
                Ok(()) => return Ok(response),
                Err(error) => self.pause(&mut attempts, error).await?,
            }
        }
    }

    /// Creates the retry state for a call that starts now.
    pub(crate) fn attempts(&self) -> Attempts {
        Attempts::new(self.config(), self.config().default_api_timeout, Instant::now())
    }

    /// Sleeps for the retry backoff. Returns an error instead if `error` cannot be retried or the call has
    /// run out of time.
    pub(crate) async fn pause(&self, attempts: &mut Attempts, error: Error) -> Result<()> {
        tokio::time::sleep(attempts.after(error, Instant::now(), random())?).await;
        Ok(())
    }

    /// Resolves a target to a node, and queries the cluster on a cache miss.
    pub(crate) async fn find(&self, target: Target<'_>) -> Result<Arc<Node>> {
        if let Some(node) = &self.pinned {
            return Ok(node.clone());
        }

        match target {
            Target::Any => self.any(&[]).ok_or(Error::Closed),
            Target::Node(id) => {
                let known = || self.metadata().node(id);
                let missing = || {
                    Error::missing(ErrorCode::BROKER_ID_NOT_REGISTERED, format!("no node has the id {id}"))
                };
                self.learn_until(&[], known, missing).await
            }
            Target::Controller => {
                let known = || self.metadata().controller(Instant::now());
                let missing = || Error::missing(ErrorCode::NOT_CONTROLLER, "the cluster has no controller");
                self.learn_until(&[], known, missing).await
            }
            Target::Leader(topic, partition) => {
                let known = || self.metadata().leader(topic, partition, Instant::now());
                let missing = || self.metadata().no_leader(topic, partition);
                Ok(self.learn_until(&[topic], known, missing).await?.0)
            }
            Target::Group(group) => self.coordinator(0, group).await,
            Target::Transaction(id) => self.coordinator(1, id).await,
        }
    }

    /// Returns the current connection to a target, for requests that must not be retried on a different
    /// connection. This method is intended only for minikafka's own crates.
    #[doc(hidden)]
    pub async fn connection(&self, target: Target<'_>) -> Result<net::client::Connection> {
        self.connections.to(&self.find(target).await?).await
    }

    /// Returns the finalized level of a feature, or 0 if the cluster does not have the feature.
    pub(crate) async fn feature_level(&self, target: Target<'_>, name: &str) -> Result<i16> {
        Ok(self.connection(target).await?.versions().finalized(name))
    }

    /// Invalidates the cached node for this target, so that the next attempt looks the target up again.
    pub(crate) fn invalidate(&self, target: Target<'_>) {
        let forget = |kind: i8, name: &str| {
            self.shared.coordinators.lock().remove(&(kind, name.to_owned()));
        };
        match target {
            Target::Any => {}
            Target::Node(_) | Target::Controller => self.metadata().invalidate_controller(),
            Target::Leader(topic, _) => self.metadata().invalidate(topic),
            Target::Group(group) => forget(0, group),
            Target::Transaction(id) => forget(1, id),
        }
    }

    /// Picks a node for [`Target::Any`], other than those that were `tried`. The bootstrap addresses remain
    /// candidates, because all discovered nodes may be gone.
    fn any(&self, tried: &[Arc<Node>]) -> Option<Arc<Node>> {
        let mut nodes: Vec<Arc<Node>> =
            self.metadata().nodes().chain(&self.shared.bootstrap).cloned().collect();
        nodes.retain(|node| tried.iter().all(|other| (&other.host, other.port) != (&node.host, node.port)));
        self.health().choose(nodes, |node| self.connections.has(node), random())
    }

    /// Runs the cache lookup `known`. On a miss, refreshes the metadata of `topics` and repeats the lookup.
    /// Returns the error from `missing` if that also finds nothing.
    async fn learn_until<T>(
        &self,
        topics: &[&str],
        known: impl Fn() -> Option<T>,
        missing: impl Fn() -> Error,
    ) -> Result<T> {
        if let Some(found) = known() {
            return Ok(found);
        }

        self.learn(topics, Absent::Stays).await?;
        known().ok_or_else(missing)
    }

    /// Fetches metadata for the topics that are not cached.
    pub(crate) async fn learn_topics(&self, topics: impl Iterator<Item = &str>) -> Result<()> {
        let (mut missing, now) = (Vec::new(), Instant::now());
        for topic in topics {
            if missing.last() != Some(&topic) && self.metadata().topic(topic, now).is_none() {
                missing.push(topic);
            }
        }
        if missing.is_empty() { Ok(()) } else { self.learn(&missing, Absent::Stays).await }
    }

    /// Refreshes the metadata of all `topics` once. Called when a partition's leader is unknown. Cached
    /// entries stay valid during the refresh, so that other partitions are not blocked.
    ///
    /// Also sleeps for `retry.backoff.ms` in two cases:
    /// - before the refresh, if every topic is already cached;
    /// - after the refresh, if a topic was missing from the cache and one is still missing.
    pub(crate) async fn find_leaders(&self, topics: &[impl AsRef<str> + Sync], absent: Absent) -> Result<()> {
        let names: Vec<&str> = topics.iter().map(AsRef::as_ref).collect();
        let are_known = || names.iter().all(|topic| self.metadata().topic(topic, Instant::now()).is_some());
        // Refresh cached topics too, because they may have gained partitions or been recreated.
        let was_known = are_known();
        if was_known {
            tokio::time::sleep(self.config().retry_backoff).await;
        }

        let last_known = || {
            let (metadata, now) = (self.metadata(), Instant::now());
            Vec::from_iter(
                names.iter().map(|name| metadata.last_known(name, now).map(|(topic, _)| topic.clone())),
            )
        };
        let before = last_known();
        let learnt = self.look_up(&names, absent).await.map(|response| {
            self.health().refreshed(&response.node, last_known() != before, Instant::now());
        });

        if !was_known && !are_known() {
            tokio::time::sleep(self.config().retry_backoff).await;
        }
        learnt
    }

    /// Refreshes the list of nodes and the metadata of these topics.
    pub(crate) async fn learn(&self, topics: &[&str], absent: Absent) -> Result<()> {
        self.look_up(topics, absent).await.map(drop)
    }

    /// Returns the metadata of a topic, from the cache if possible.
    ///
    /// ```no_run
    /// # async fn example(client: minikafka_client::Client) -> minikafka_client::Result<()> {
    /// let topic = client.topic("orders").await?;
    /// println!("{} partitions", topic.partitions.len());
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    ///
    /// The topic does not exist, or no broker responds in time.
    pub async fn topic(&self, name: &str) -> Result<Arc<Topic>> {
        let known = self.metadata().topic(name, Instant::now());
        match known {
            Some(topic) => Ok(topic),
            None => self.read_topic(name, Absent::Stays, self.attempts()).await,
        }
    }

    /// Fetches a topic's metadata, bypassing the cache and allowing auto-creation. Waits for the topic to
    /// exist until `max.block.ms` has passed.
    pub(crate) async fn topic_to_write(&self, name: &str) -> Result<Arc<Topic>> {
        let attempts =
            Attempts::new(self.config(), self.config().max_block, Instant::now()).awaiting_topics();
        self.read_topic(name, Absent::IsCreated, attempts).await
    }

    async fn read_topic(&self, name: &str, absent: Absent, mut attempts: Attempts) -> Result<Arc<Topic>> {
        loop {
            let response = match within(&attempts, self.look_up(&[name], absent)).await {
                Ok(response) => response,
                Err(error) => {
                    self.pause(&mut attempts, error).await?;
                    continue;
                }
            };

            let found = response
                .body
                .topics
                .iter()
                .find(|topic| topic.name.as_ref().is_some_and(|found| found.as_str() == name));
            let error = match found {
                Some(found) if found.error_code == 0 => return Ok(Arc::new(metadata::topic(found))),
                Some(found) => rejection("Metadata", &response.node, found.error_code, None),
                None => {
                    rejection("Metadata", &response.node, ErrorCode::UNKNOWN_TOPIC_OR_PARTITION.code(), None)
                }
            };
            match absent {
                Absent::Stays => return Err(error),
                Absent::IsCreated => self.pause(&mut attempts, error).await?,
            }
        }
    }

    fn coordinator<'a>(&'a self, kind: i8, name: &'a str) -> BoxFuture<'a, Result<Arc<Node>>> {
        Box::pin(async move {
            let key = (kind, name.to_owned());
            if let Some(node) = self.shared.coordinators.lock().get(&key) {
                return Ok(node.clone());
            }

            // Discover the other brokers even if only coordinators are used: the bootstrap broker may go
            // away.
            if !self.metadata().has_nodes(Instant::now()) {
                self.learn(&[], Absent::Stays).await?;
            }

            let name = text(name);
            let request = |version| {
                let request = FindCoordinatorRequest::default().with_key_type(kind);
                if version < 4 {
                    request.with_key(name.clone())
                } else {
                    request.with_coordinator_keys(vec![name.clone()])
                }
            };
            let response = self.send_to_any(&request).await?;

            let (body, api) = (response.body, "FindCoordinator");
            let node = match body.coordinators.first() {
                Some(found) => {
                    accepted(api, &response.node, found.error_code, found.error_message.as_deref())?;
                    metadata::node(found.node_id, &found.host, found.port, None)
                }
                None => {
                    accepted(api, &response.node, body.error_code, body.error_message.as_deref())?;
                    metadata::node(body.node_id, &body.host, body.port, None)
                }
            };

            let node = Arc::new(node);
            self.shared.coordinators.lock().insert(key, node.clone());
            Ok(node)
        })
    }

    /// The endpoint type for DescribeCluster.
    pub(crate) fn endpoint_type(&self) -> i8 {
        self.shared.endpoint as i8
    }

    /// Whether the client connects to brokers, rather than to controllers.
    pub(crate) fn is_for_brokers(&self) -> bool {
        self.shared.endpoint == Endpoint::Brokers
    }

    /// Locks the metadata cache.
    pub(crate) fn metadata(&self) -> parking_lot::MutexGuard<'_, Metadata> {
        self.shared.metadata.lock()
    }
}

/// Runs one attempt, and cancels it with an error if the call's deadline passes first.
async fn within<T>(attempts: &Attempts, attempt: impl Future<Output = Result<T>>) -> Result<T> {
    let late = |_| Err(attempts.cut_short());
    tokio::time::timeout_at(attempts.deadline().into(), attempt).await.unwrap_or_else(late)
}

/// Builds a Metadata request for these topics, or for all topics with `None`. Version 0 encodes "all topics"
/// as an empty list, and later versions encode it as null.
pub(crate) fn about(version: i16, topics: Option<&[&str]>) -> MetadataRequest {
    let named = |name: &&str| MetadataRequestTopic::default().with_name(Some(topic_name(name)));
    let topics = topics.map(|topics| topics.iter().map(named).collect());
    let topics = if version == 0 { Some(topics.unwrap_or_default()) } else { topics };
    MetadataRequest::default().with_topics(topics).with_allow_auto_topic_creation(version < 4)
}

/// Fails with the first nonzero error code in the response, if there is one.
fn checked<Q: Ask>(response: &Answer<Q::Response>) -> Result<()> {
    let mut first = 0;
    Q::each_error(&response.body, &mut |code| first = if first == 0 { code } else { first });
    accepted(api_name::<Q>(), &response.node, first, None)
}

/// The name of the request's API.
pub(crate) fn api_name<Q: Ask>() -> &'static str {
    versions::api(Q::KEY).map_or("request", |api| api.name)
}

/// Converts the error code of a response into a `Result`.
pub(crate) fn accepted(api: &'static str, node: &Arc<Node>, code: i16, message: Option<&str>) -> Result<()> {
    if code == 0 { Ok(()) } else { Err(rejection(api, node, code, message)) }
}

fn rejection(api: &'static str, node: &Arc<Node>, code: i16, message: Option<&str>) -> Error {
    let message = message.map(ToOwned::to_owned);
    Error::Refused { api, node: node.clone(), code: ErrorCode(code), message }
}

/// Converts a duration for the `timeout_ms` field of a request, saturating at `i32::MAX`.
pub(crate) fn timeout_ms(limit: Duration) -> i32 {
    i32::try_from(limit.as_millis()).unwrap_or(i32::MAX)
}
