//! The handle to a running controller in this process.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use metadata::MetadataImage;
use metadata::authorizer::NodeAuthorizer;
use metadata::authorizer::{Requester, Resource};
use metadata::change_log::Author;
use metadata::config::node::NodeConfig;
use metadata::config::{BrokerConfig, StaticConfig};
use metadata::tokens::TokenLogins;
use net::client::ClientLimits;
use net::lifeline::{EndedProcesses, Lifeline};
use net::tcp::Handshake;
use parking_lot::Mutex;
use protocol::ErrorCode;
use protocol::acl::Operation;
use protocol::request::RequestHeader;
use protocol::scram::{ScramMechanism, TokenLogin};
use protocol::versions::ApiKey;
use tokio::sync::{mpsc, oneshot, watch};

use crate::api_error::ApiError;
use crate::controller::{Command, Senders, Setup, rejection};
use crate::error_response::reject;
use crate::event::{DecidedResponse, Request, Response};
use crate::liveness::connections::{BrokerConnection, BrokerConnections};
use crate::metrics::{ControllerSnapshot, Metrics};
use crate::mutation_quotas::MutationQuotas;
use crate::publisher::{Publisher, Subscription};
use crate::store::LeaderAndEpoch;
use crate::store::kraft::RaftCommand;

/// An encoded response, ready to be sent.
#[derive(Clone, Debug)]
pub struct EncodedResponse {
    /// Response header and body, without the size.
    pub bytes: Bytes,
    /// The offset of the last metadata record that the response depends on; -1 if there is none.
    ///
    /// A broker applies the metadata up to this offset before it passes the response on to its client. The
    /// client then sees the change in all later responses from that broker.
    pub committed_offset: i64,
    /// True if the request was rejected because this controller is not the active one.
    pub is_rejected: bool,
}

/// A request that gets no response. The server closes its connection instead.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("API {api_key} version {api_version}: {reason}")]
pub struct InvalidRequest {
    /// Key of the API.
    pub api_key: i16,
    /// Version of the API.
    pub api_version: i16,
    /// Why the request is invalid.
    pub reason: String,
}

/// Why the controller has failed: its store cannot continue, or the metadata is inconsistent.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct ControllerError(String);

/// Tells the handles how the controller has ended.
pub(crate) struct EndReporter(watch::Sender<Option<Result<(), ControllerError>>>);

impl EndReporter {
    pub(crate) fn report(self, result: Result<(), String>) {
        self.0.send_replace(Some(result.map_err(ControllerError)));
    }
}

/// A health check. Responding to it shows that a thread is not stuck.
pub(crate) type Ping = oneshot::Sender<()>;

/// The brokers, with their epochs, that have asked for a controlled shutdown in ZooKeeper mode.
pub(crate) type Leaving = Arc<Mutex<BTreeSet<(i32, i64)>>>;

/// The state that all handles share.
#[derive(Debug)]
pub(crate) struct Shared {
    pub(crate) node_id: i32,
    pub(crate) cluster_id: String,
    /// The configuration that the node was started with.
    pub(crate) properties: Arc<StaticConfig>,
    /// First of `controller.listener.names`.
    pub(crate) listener_name: String,
    /// `None` if all requests are allowed.
    pub(crate) authorizer: Option<NodeAuthorizer>,
    /// Whether the Delete permission on the cluster is enough to delete any topic. This is false in ZooKeeper
    /// mode, where Apache Kafka checks only the permission on the topic.
    pub(crate) cluster_right_deletes_topics: bool,
    /// How clients log in with delegation tokens; `None` if tokens are disabled.
    pub(crate) tokens: Option<TokenLogins>,
    pub(crate) mutations: MutationQuotas,
    /// How this node connects to controllers.
    pub(crate) limits: ClientLimits,
    /// `broker.heartbeat.interval.ms`.
    pub(crate) heartbeat_interval: Duration,
    pub(crate) leniency: net::dev::Leniency,
    pub(crate) commands: mpsc::Sender<Command>,
    pub(crate) brokers: Arc<BrokerConnections>,
    pub(crate) ended_processes: EndedProcesses,
    pub(crate) leaving: Leaving,
    pub(crate) raft: mpsc::Sender<RaftCommand>,
    /// The health check channels, one for each of the controller's threads.
    pub(crate) pings: Vec<mpsc::Sender<Ping>>,
    pub(crate) publisher: Arc<Publisher>,
    pub(crate) metrics: Arc<Metrics>,
    pub(crate) leader: watch::Receiver<LeaderAndEpoch>,
    pub(crate) stop: Mutex<Option<oneshot::Sender<()>>>,
    pub(crate) ended: watch::Receiver<Option<Result<(), ControllerError>>>,
}

impl Shared {
    /// Creates the state without a channel to a Raft node. In KRaft mode, the caller sets `raft` afterwards.
    pub(crate) fn new(
        node: &NodeConfig,
        config: &BrokerConfig,
        setup: &Setup,
        senders: Senders,
        limits: ClientLimits,
        leader: watch::Receiver<LeaderAndEpoch>,
    ) -> (Self, EndReporter) {
        let (reporter, ended) = watch::channel(None);
        let shared = Self {
            node_id: node.node_id,
            cluster_id: setup.rules.cluster_id.clone(),
            properties: Arc::clone(&setup.rules.fixed),
            listener_name: String::new(),
            authorizer: node.authorizer.clone().map(NodeAuthorizer::new),
            cluster_right_deletes_topics: false,
            tokens: setup.rules.tokens.clone().map(TokenLogins::new),
            mutations: MutationQuotas::new(config),
            limits,
            heartbeat_interval: Duration::from_millis(
                config.broker_heartbeat_interval_ms.unsigned_abs().into(),
            ),
            leniency: setup.leniency.clone(),
            commands: senders.commands,
            brokers: Arc::clone(&setup.brokers),
            ended_processes: setup.ended.clone(),
            leaving: Leaving::default(),
            raft: mpsc::channel(1).0,
            pings: vec![senders.pings],
            publisher: Arc::clone(&setup.publisher),
            metrics: Arc::clone(&setup.metrics),
            leader,
            stop: Mutex::new(Some(senders.stop)),
            ended,
        };
        (shared, EndReporter(reporter))
    }
}

/// A cheap handle to the controller of this node. The controller runs until [`ControllerHandle::stop`].
#[derive(Clone, Debug)]
pub struct ControllerHandle {
    shared: Arc<Shared>,
}

impl ControllerHandle {
    pub(crate) fn new(shared: Shared) -> Self {
        Self { shared: Arc::new(shared) }
    }

    pub(crate) fn shared(&self) -> &Shared {
        &self.shared
    }

    /// Tracks which connections carry a broker's heartbeats. The server calls this for each request.
    ///
    /// The server must keep the returned value with the connection, pass it as `known` with the next request,
    /// and drop it when the connection closes.
    pub fn record_heartbeat(
        &self,
        header: &RequestHeader,
        body: &[u8],
        known: Option<BrokerConnection>,
    ) -> Option<BrokerConnection> {
        // In every version of BrokerHeartbeat, the first field is the broker id.
        let id = body.first_chunk::<4>().map(|id| i32::from_be_bytes(*id));
        match id.filter(|_| header.api_key == ApiKey::BROKER_HEARTBEAT) {
            Some(id) if known.as_ref().is_none_or(|known| known.broker() != id) => {
                Some(BrokerConnection::new(&self.shared.brokers, id))
            }
            _ => known,
        }
    }

    /// The lifeline that an ApiVersions request claims its connection to be, if it counts as one. `ends` has
    /// the addresses of the peer and of the listener.
    pub fn accept_lifeline(
        &self,
        header: &RequestHeader,
        body: &[u8],
        ends: [SocketAddr; 2],
        handshake: Handshake,
        requester: &Requester,
    ) -> Option<Lifeline> {
        let request = protocol::guard::decode(header.api_version, body).ok()?;
        let access = || self.access(requester.clone(), header.api_key);
        self.ended_processes()
            .accept(&request, ends, handshake, || access().may(Operation::ClusterAction, Resource::CLUSTER))
    }

    /// The processes of other nodes that are known to have ended.
    pub fn ended_processes(&self) -> &EndedProcesses {
        &self.shared.ended_processes
    }

    /// `node.id`.
    pub fn node_id(&self) -> i32 {
        self.shared.node_id
    }

    /// Sends a typed request to the loop. A controller that is not active responds with NOT_CONTROLLER.
    ///
    /// Waits until all records that the response depends on are committed. Returns the response, and the
    /// offset of the last of those records.
    pub async fn submit(&self, version: i16, request: Request) -> (Response, i64) {
        let DecidedResponse { response, committed_offset, .. } = self.decide(version, request, None).await;
        (response, committed_offset)
    }

    /// The changes are logged if the request has an `author`.
    pub(crate) async fn decide(
        &self,
        version: i16,
        request: Request,
        author: Option<Author>,
    ) -> DecidedResponse {
        if request.timeout_ms().is_some_and(|timeout| timeout <= 0) {
            let error = ApiError { code: ErrorCode::REQUEST_TIMED_OUT, message: None };
            let response = reject(version, &request, &error);
            return DecidedResponse { response, committed_offset: -1, is_rejected: false };
        }

        // If the loop stops or steps down before it responds, the response is NOT_CONTROLLER.
        let rejection = rejection(version, &request);
        let (reply, receiver) = oneshot::channel();
        // Sending waits while the queue is full. That applies backpressure, because the caller's connection
        // stops reading requests.
        if self.shared.commands.send(Command { version, request, author, reply }).await.is_err() {
            return rejection;
        }
        receiver.await.unwrap_or(rejection)
    }

    /// Subscribes to the committed metadata: deltas in order and without gaps. The first delta leads from the
    /// empty image to the metadata that is committed now, if there is any.
    pub fn subscribe(&self) -> Subscription {
        self.shared.publisher.subscribe()
    }

    /// The metadata that is committed now.
    pub fn image(&self) -> Arc<MetadataImage> {
        self.shared.publisher.image()
    }

    /// The delegation token with this id, and the SCRAM credential for logging in with it.
    pub fn token(&self, mechanism: ScramMechanism, id: &str) -> Option<TokenLogin> {
        self.shared.tokens.as_ref()?.find(&self.image(), mechanism, id)
    }

    /// The leader of the quorum, as a receiver that also reports changes.
    pub fn leader(&self) -> watch::Receiver<LeaderAndEpoch> {
        self.shared.leader.clone()
    }

    /// How the controller ended; `None` while it runs. After an error the process should end too.
    pub fn ended(&self) -> watch::Receiver<Option<Result<(), ControllerError>>> {
        self.shared.ended.clone()
    }

    /// State of the quorum; `None` on a node that does not lead it.
    pub async fn describe_quorum(&self) -> Option<raft::QuorumDescription> {
        let (reply, response) = oneshot::channel();
        self.shared.raft.send(RaftCommand::Describe(reply)).await.ok()?;
        response.await.ok().flatten()
    }

    /// The metrics of the controller.
    pub fn metrics(&self) -> ControllerSnapshot {
        self.shared.metrics.snapshot()
    }

    /// Pings every thread of the controller, and waits for the responses. Returns false if a thread has
    /// stopped.
    pub async fn ping(&self) -> bool {
        for thread in &self.shared.pings {
            let (reply, response) = oneshot::channel();
            if thread.send(reply).await.is_err() || response.await.is_err() {
                return false;
            }
        }
        true
    }

    /// Sends a request of the Raft protocol to this node; `None` if the node has stopped.
    pub(crate) async fn raft(
        &self,
        listener: &str,
        request: raft::message::Request,
    ) -> Option<raft::message::Response> {
        let (reply, response) = oneshot::channel();
        let listener = listener.to_owned();
        self.shared.raft.send(RaftCommand::Request { listener, request, reply }).await.ok()?;
        response.await.ok()
    }

    /// Shuts the controller down gracefully, and waits until it has stopped.
    ///
    /// # Errors
    /// The controller had failed.
    pub async fn stop(&self) -> Result<(), ControllerError> {
        if let Some(stop) = self.shared.stop.lock().take() {
            // Sending fails only if the controller has already ended, which is harmless.
            let _ = stop.send(());
        }

        let mut ended = self.shared.ended.clone();
        match ended.wait_for(Option::is_some).await {
            Ok(result) => result.clone().unwrap_or(Ok(())),
            Err(_) => Err(ControllerError("the controller's thread panicked".to_owned())),
        }
    }
}
