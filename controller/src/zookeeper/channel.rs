//! A broker's channel to the active controller in ZooKeeper mode. It takes the same requests as in KRaft
//! mode, and translates those that ZooKeeper mode does not have.
//!
//! | request of the broker | becomes |
//! |---|---|
//! | BrokerRegistration | the znode `/brokers/ids/N` |
//! | BrokerHeartbeat | a read of that znode, which shows that the broker's session is alive |
//! | BrokerHeartbeat that wants a shutdown | ControlledShutdown |
//! | AssignReplicasToDirs | nothing: ZooKeeper does not store log directories |
//! | AssignReplicasToDirs that reports a lost replica | a new registration, which removes the broker from every ISR |
//! | changes of configurations, quotas and delegation tokens | znodes, which this broker writes |
//! | all others | the same request, to the controller that UpdateMetadata named |
//!
//! Invariant: the response to a client is sent only after this broker has applied the change. If that takes
//! too long, for example because ZooKeeper is down, the response is REQUEST_TIMED_OUT.

mod acls;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};
use std::time::Duration;

use bytes::Bytes;
use metadata::MetadataImage;
use metadata::authorizer::{Access, Checked, Requester, Resource};
use metadata::change_log::{Author, Quoted};
use metadata::directory::LOST;
use metadata::image::Endpoint;
use metadata::zookeeper::znode::BrokerZnode;
use net::monotonic_ms;
use parking_lot::Mutex;
use protocol::acl::Operation;
use protocol::messages::{
    AlterClientQuotasRequest, AlterConfigsRequest, AlterUserScramCredentialsRequest,
    AssignReplicasToDirsRequest, AssignReplicasToDirsResponse, BrokerHeartbeatRequest,
    BrokerHeartbeatResponse, BrokerRegistrationRequest, BrokerRegistrationResponse,
    ControlledShutdownRequest, CreateDelegationTokenRequest, CreateTopicsRequest,
    ExpireDelegationTokenRequest, IncrementalAlterConfigsRequest, RenewDelegationTokenRequest,
};
use protocol::request::{RequestHeader, parse_response_header};
use protocol::versions::ApiKey;
use protocol::{Decodable, Encodable, ErrorCode, Request, guard};
use tokio::runtime::Handle;
use tokio::time::{Instant, timeout_at};
use uuid::Uuid;
use zookeeper::client::Error;

use crate::api::{self, Check, Guarded, TokenChange};
use crate::channel::{ActiveController, Unavailable};
use crate::decide::{Rules, View, decide};
use crate::event::{self, Attributed, Event, Response};
use crate::handle::{ControllerHandle, EncodedResponse};
use crate::liveness::Liveness;
use crate::start::entropy;
use crate::zookeeper::broker::{Known, RegistrationError, ZkBroker, writer};

/// The version of ControlledShutdown that brokers of Kafka 3.x send.
const CONTROLLED_SHUTDOWN_VERSION: i16 = 3;

/// The client requests that only the active controller handles. Other brokers respond with NOT_CONTROLLER,
/// and the client retries at the controller.
const ONLY_CONTROLLER: [i16; 7] = [
    ApiKey::CREATE_TOPICS,
    ApiKey::DELETE_TOPICS,
    ApiKey::CREATE_PARTITIONS,
    ApiKey::ELECT_LEADERS,
    ApiKey::ALTER_PARTITION_REASSIGNMENTS,
    ApiKey::LIST_PARTITION_REASSIGNMENTS,
    ApiKey::UPDATE_FEATURES,
];

/// A change that any broker may write to ZooKeeper.
struct Write<'a> {
    /// The permissions of the request's sender.
    access: Access,
    header: &'a RequestHeader,
    body: Bytes,
    timeout: Duration,
}

/// The response to a request whose change ZooKeeper has rejected, for example because `..` is not a valid
/// znode name.
fn rejected(header: &RequestHeader, body: Bytes, error: Error) -> Result<EncodedResponse, Unavailable> {
    tracing::warn!(%error, api_key = header.api_key, "A change cannot be stored in ZooKeeper");
    let code = match error {
        Error::BadArguments(_) => ErrorCode::INVALID_REQUEST,
        _ => ErrorCode::UNKNOWN_SERVER_ERROR,
    };
    api::failed(header, body, code).map_err(|_| Unavailable::Rejected)
}

/// A broker's channel to the controller. Clones share its connections.
#[derive(Clone)]
pub struct ZkChannel {
    known: Known,
    member: ZkBroker,
    handle: ControllerHandle,
    active: ActiveController,
    runtime: Handle,
    /// The broker epoch in the last heartbeat.
    heartbeat_epoch: Arc<AtomicI64>,
    /// The failed log directories that were reported to the controller.
    reported: Arc<Mutex<BTreeSet<Uuid>>>,
}

impl ZkChannel {
    /// Creates the channel. Requests run on `runtime`, and `request_timeout` limits each attempt.
    pub fn new(
        (member, known): (ZkBroker, Known),
        handle: ControllerHandle,
        runtime: Handle,
        request_timeout: Duration,
    ) -> Self {
        let active =
            ActiveController::new(handle.clone(), runtime.clone(), request_timeout).without_envelopes();
        Self {
            known,
            member,
            handle,
            active,
            runtime,
            heartbeat_epoch: Arc::new(AtomicI64::new(-1)),
            reported: Arc::default(),
        }
    }

    /// The session timeout that ZooKeeper has granted. `None` while there is no session.
    pub fn session_timeout_ms(&self) -> Option<i64> {
        self.member.session_timeout()?.as_millis().try_into().ok()
    }

    /// Sends a request of this broker.
    ///
    /// # Errors
    /// No controller responded within `timeout`, or its response cannot be decoded.
    pub async fn call(&self, request: Bytes, timeout: Duration) -> Result<EncodedResponse, Unavailable> {
        let header = RequestHeader::parse(&request).map_err(|_| Unavailable::Rejected)?;
        let body = request.slice(header.body_start..);

        match header.api_key {
            ApiKey::BROKER_REGISTRATION => {
                let request = decode(&header, body)?;
                let response = self.on_runtime(|this| async move { this.register(request).await }).await?;
                // Make the broker wait until it has received its first metadata from the controller. In
                // ZooKeeper mode, the broker gives that metadata the offset 0.
                Ok(EncodedResponse { committed_offset: 0, ..encode(&header, &response)? })
            }
            ApiKey::BROKER_HEARTBEAT => {
                let request = decode(&header, body)?;
                let response =
                    self.on_runtime(move |this| async move { this.heartbeat(request, timeout).await });
                encode(&header, &response.await?)
            }
            ApiKey::ASSIGN_REPLICAS_TO_DIRS => {
                let request = decode(&header, body)?;
                let code = self.on_runtime(|this| async move { this.assign(&request).await }).await?;
                encode(&header, &AssignReplicasToDirsResponse::default().with_error_code(code.code()))
            }
            _ => self.active.call(request, timeout).await,
        }
    }

    /// Forwards a client's request. If only the controller may handle it and this node is not the controller,
    /// the response is NOT_CONTROLLER.
    ///
    /// # Errors
    /// See [`ZkChannel::call`].
    pub async fn forward(
        &self,
        request: Bytes,
        client: Requester,
        timeout: Duration,
    ) -> Result<EncodedResponse, Unavailable> {
        let header = RequestHeader::parse(&request).map_err(|_| Unavailable::Rejected)?;
        let body = request.slice(header.body_start..);

        match self.route(request, &header, client, timeout).await {
            Err(Unavailable::TimedOut) => {
                api::failed(&header, body, ErrorCode::REQUEST_TIMED_OUT).map_err(|_| Unavailable::TimedOut)
            }
            response => response,
        }
    }

    async fn route(
        &self,
        request: Bytes,
        header: &RequestHeader,
        client: Requester,
        timeout: Duration,
    ) -> Result<EncodedResponse, Unavailable> {
        if ONLY_CONTROLLER.contains(&header.api_key) {
            return self.handle_as_controller(request, client, timeout).await;
        }

        let body = request.slice(header.body_start..);
        let access = self.access(client.clone(), header.api_key);
        let write = Write { access, header, body, timeout };
        match header.api_key {
            ApiKey::ALTER_CONFIGS => self.write::<AlterConfigsRequest>(write).await,
            ApiKey::INCREMENTAL_ALTER_CONFIGS => self.write::<IncrementalAlterConfigsRequest>(write).await,
            ApiKey::ALTER_CLIENT_QUOTAS => self.write::<AlterClientQuotasRequest>(write).await,
            // Only the active controller accepts changes to SCRAM credentials. A user's credentials share a
            // znode with the user's quotas, which any broker may write. The controller therefore updates the
            // znode in the same way as a broker: it reads the znode, and writes it only if it is still
            // unchanged.
            ApiKey::ALTER_USER_SCRAM_CREDENTIALS if self.handle.metrics().is_active => {
                self.write::<AlterUserScramCredentialsRequest>(write).await
            }
            ApiKey::ALTER_USER_SCRAM_CREDENTIALS => self.handle_as_controller(request, client, timeout).await,
            ApiKey::CREATE_DELEGATION_TOKEN => self.change_token::<CreateDelegationTokenRequest>(write).await,
            ApiKey::RENEW_DELEGATION_TOKEN => self.change_token::<RenewDelegationTokenRequest>(write).await,
            ApiKey::EXPIRE_DELEGATION_TOKEN => self.change_token::<ExpireDelegationTokenRequest>(write).await,
            // Authorize ACL changes before forwarding them. They are forwarded without an Envelope, so a
            // controller on another node sees this broker's principal instead of the client's.
            ApiKey::CREATE_ACLS | ApiKey::DELETE_ACLS
                if !write.access.may(Operation::Alter, Resource::CLUSTER) =>
            {
                api::failed(header, write.body, ErrorCode::CLUSTER_AUTHORIZATION_FAILED)
                    .map_err(|_| Unavailable::Rejected)
            }
            ApiKey::CREATE_ACLS | ApiKey::DELETE_ACLS => self.change_acls(request, client, write).await,
            _ => self.forward_to_controller(request, client, timeout).await,
        }
    }

    /// Forwards an ACL change to the controller. Before responding, this reads the changed ACL znodes, so
    /// that this broker already enforces the new ACLs when the client gets the response.
    async fn change_acls(
        &self,
        request: Bytes,
        client: Requester,
        write: Write<'_>,
    ) -> Result<EncodedResponse, Unavailable> {
        let Write { access, header, body, timeout } = write;
        let deadline = Instant::now() + timeout;
        let before = (self.known)();
        let response = self.forward_to_controller(request, client, timeout).await?;

        let changed = acls::changed(header, body, &response.bytes).ok_or(Unavailable::Rejected)?;
        if !self.handle.metrics().is_active {
            // A controller on another node logs this broker as the author.
            api::author(&access, header).log(acls::describe(header, &changed, &before));
        }

        let paths = acls::paths(&changed);
        if paths.is_empty() {
            return Ok(response);
        }

        let read = self
            .on_runtime(move |this| async move { timeout_at(deadline, this.member.refresh(&paths)).await });
        Ok(EncodedResponse { committed_offset: read.await?.map_err(|_| Unavailable::TimedOut)?, ..response })
    }

    /// The client's permissions, according to the ACLs that this broker has read from ZooKeeper.
    fn access(&self, client: Requester, api_key: i16) -> Access {
        let authorizer = self.handle.shared().authorizer.as_ref();
        Access::new(authorizer.map(|authorizer| authorizer.at(&(self.known)())), client, api_key)
    }

    /// Handles a request that only the controller may handle. Other nodes return NOT_CONTROLLER.
    async fn handle_as_controller(
        &self,
        request: Bytes,
        client: Requester,
        timeout: Duration,
    ) -> Result<EncodedResponse, Unavailable> {
        if self.handle.metrics().is_active {
            return self.handle_locally(request, Some(client), timeout).await;
        }

        let header = RequestHeader::parse(&request).map_err(|_| Unavailable::Rejected)?;
        let body = request.slice(header.body_start..);
        api::failed(&header, body, ErrorCode::NOT_CONTROLLER).map_err(|_| Unavailable::Rejected)
    }

    /// Handles a change that does not need the controller, such as a configuration change. This broker
    /// authorizes and validates the request, and writes the change to ZooKeeper itself.
    async fn write<Q>(&self, write: Write<'_>) -> Result<EncodedResponse, Unavailable>
    where
        Q: Guarded + Clone,
        Q::Response: TryFrom<Response> + Encodable,
    {
        let Write { access, header, body, timeout } = write;
        let mut request: Q = decode(header, body.clone())?;

        let check = Check {
            access: &access,
            image: &(self.known)(),
            version: header.api_version,
            cluster_right_deletes_topics: false,
        };
        let complete = match api::check(&check, &mut request) {
            Checked::Allowed => None,
            Checked::Partly(complete) => Some(complete),
            Checked::Rejected(response) => return encode(header, &response),
        };

        let (response, committed_offset) = match self
            .decide_and_write(header.api_version, request.into(), api::author(&access, header), timeout)
            .await?
        {
            Ok(written) => written,
            Err(error) => return rejected(header, body, error),
        };

        // Add the errors for the parts of the request that were not authorized.
        let mut response = Q::Response::try_from(response).map_err(|_| Unavailable::Rejected)?;
        if let Some(complete) = complete {
            complete(&mut response);
        }
        Ok(EncodedResponse { committed_offset, ..encode(header, &response)? })
    }

    /// Creates, renews or expires a delegation token, which any broker may do.
    async fn change_token<Q>(&self, write: Write<'_>) -> Result<EncodedResponse, Unavailable>
    where
        Q: TokenChange,
        Attributed<Q>: Into<event::Request>,
        Q::Response: TryFrom<Response> + Encodable,
    {
        let Write { access, header, body, timeout } = write;
        let version = header.api_version;
        let attributed = match api::attribute::<Q>(&access, version, decode(header, body.clone())?) {
            Ok(attributed) => attributed,
            Err(response) => return encode(header, &response),
        };

        let (response, committed_offset) = match self
            .decide_and_write(version, attributed.into(), api::author(&access, header), timeout)
            .await?
        {
            Ok(written) => written,
            Err(error) => return rejected(header, body, error),
        };
        let response = Q::Response::try_from(response).map_err(|_| Unavailable::Rejected)?;
        Ok(EncodedResponse { committed_offset, ..encode(header, &response)? })
    }

    /// Validates a request on this broker instead of the controller, and writes the change to ZooKeeper. The
    /// inner result has the response and the offset of the change in the broker's metadata. It is an error if
    /// ZooKeeper has rejected the change permanently.
    async fn decide_and_write(
        &self,
        version: i16,
        request: event::Request,
        author: Author,
        timeout: Duration,
    ) -> Result<Result<(Response, i64), Error>, Unavailable> {
        let shared = self.handle.shared();
        let rules = Rules {
            node_id: shared.node_id,
            fixed: Arc::clone(&shared.properties),
            tokens: shared.tokens.as_ref().map(|tokens| tokens.settings().clone()),
            ..Rules::default()
        };
        let rules = rules.in_zookeeper_mode();

        let paths = writer::paths(&request);
        let event = Event::Request { version, request };
        let entropy = entropy().map_err(|_| Unavailable::Rejected)?;
        let changed = self.on_runtime(move |this| async move {
            let decide = |image: &MetadataImage| {
                let liveness = Liveness::default();
                let view = View {
                    image,
                    liveness: &liveness,
                    rules: &rules,
                    now_ms: monotonic_ms(),
                    resume_at: None,
                };
                let decision = decide(view, &mut entropy.clone(), &event);
                (decision.records, decision.response)
            };
            tokio::time::timeout(timeout, this.member.change(&this.known, &paths, &author, decide)).await
        });

        Ok(match changed.await?.map_err(|_| Unavailable::TimedOut)? {
            Ok((reply, committed_offset)) => Ok((reply.ok_or(Unavailable::Rejected)?, committed_offset)),
            Err(error) => Err(error),
        })
    }

    /// Sends a request to the controller on a client's behalf, for example a CreateTopics request that
    /// creates a topic automatically.
    ///
    /// # Errors
    /// See [`ZkChannel::call`].
    pub async fn forward_to_controller(
        &self,
        request: Bytes,
        client: Requester,
        timeout: Duration,
    ) -> Result<EncodedResponse, Unavailable> {
        let header = RequestHeader::parse(&request).map_err(|_| Unavailable::Rejected)?;
        let author = api::author(&Access::new(None, client.clone(), header.api_key), &header);
        let response = self.active.forward_authorized(request, client, timeout).await?;

        if header.api_key == ApiKey::CREATE_TOPICS && !self.handle.metrics().is_active {
            // A controller on another node logs this broker as the author.
            author.log(created_topics(&header, &response.bytes).unwrap_or_default());
        }
        Ok(response)
    }

    /// Passes a request to the controller in this process, whether or not that controller is the active one.
    /// If it does not respond within `timeout`, for example because ZooKeeper is down, the response is
    /// REQUEST_TIMED_OUT.
    ///
    /// # Errors
    /// The controller has stopped, or does not know the request.
    pub async fn call_local(
        &self,
        request: Bytes,
        timeout: Duration,
    ) -> Result<EncodedResponse, Unavailable> {
        self.handle_locally(request, None, timeout).await
    }

    async fn handle_locally(
        &self,
        request: Bytes,
        client: Option<Requester>,
        timeout: Duration,
    ) -> Result<EncodedResponse, Unavailable> {
        let header = RequestHeader::parse(&request).map_err(|_| Unavailable::Rejected)?;
        let body = request.slice(header.body_start..);

        // If a client has asked for a change, delay the response until this broker has applied the change, so
        // that the client's later requests see it. The response to a broker's own request is not delayed.
        let is_awaited = client.is_some() && header.api_key != ApiKey::LIST_PARTITION_REASSIGNMENTS;
        let response = async {
            let response = self.handle.handle_local(client, &header, body.clone()).await?;
            if is_awaited {
                self.wait_until_applied(response.committed_offset).await;
            }
            Ok(response)
        };

        let response = tokio::time::timeout(timeout, response).await;
        let response = response.unwrap_or_else(|_| api::failed(&header, body, ErrorCode::REQUEST_TIMED_OUT));
        let response =
            response.inspect_err(|error| tracing::warn!("The controller refused a request: {error}"));

        // In ZooKeeper mode, the controller's metadata offsets are unrelated to the broker's. Remove the
        // offset from the response, so that the broker does not wait to reach it.
        response
            .map(|response| EncodedResponse { committed_offset: -1, ..response })
            .map_err(|_| Unavailable::Rejected)
    }

    /// Waits until this broker has applied the local controller's records up to `offset`.
    async fn wait_until_applied(&self, offset: i64) {
        let offset = offset.min(self.handle.image().provenance.last_offset);
        // This cannot fail, because `self` keeps the sender alive.
        let _ = self.member.applied_offset().subscribe().wait_for(|applied| *applied >= offset).await;
    }

    /// The epoch of this broker's newest registration; -1 before the first.
    pub fn broker_epoch(&self) -> i64 {
        *self.member.epoch().borrow()
    }

    /// Completes when the broker epoch differs from that of the last heartbeat, which means that the broker
    /// has registered again.
    pub async fn connection_lost(&self) {
        let mut epoch = self.member.epoch();
        let is_new = |epoch: &i64| *epoch >= 0 && *epoch != self.heartbeat_epoch.load(Ordering::Relaxed);
        if epoch.wait_for(is_new).await.is_err() {
            std::future::pending::<()>().await;
        }
    }

    async fn on_runtime<T: Send + 'static, F: Future<Output = T> + Send + 'static>(
        &self,
        work: impl FnOnce(Self) -> F,
    ) -> Result<T, Unavailable> {
        self.runtime.spawn(work(self.clone())).await.map_err(|_| Unavailable::Rejected)
    }

    async fn register(self, request: BrokerRegistrationRequest) -> BrokerRegistrationResponse {
        let listeners = request.listeners.iter().map(|listener| Endpoint {
            name: listener.name.to_string(),
            host: listener.host.to_string(),
            port: listener.port,
            security_protocol: listener.security_protocol,
        });
        let znode = BrokerZnode {
            listeners: listeners.collect(),
            features: Vec::new(),
            rack: request.rack.as_ref().map(ToString::to_string),
            jmx_port: -1,
            timestamp_ms: monotonic_ms(),
        };

        let id = request.broker_id.0;
        // If this broker has registered before, return its current epoch. After a session expiry, a
        // background task creates the new registration, so there is nothing to do here.
        let known = *self.member.epoch().borrow();
        let registered = if known >= 0 { Ok(known) } else { self.member.register(id, znode).await };
        match registered {
            Ok(epoch) => BrokerRegistrationResponse::default().with_broker_epoch(epoch),
            Err(error) => {
                let code = match error {
                    // INVALID_REQUEST makes the broker give up. For a ZooKeeper error,
                    // DUPLICATE_BROKER_REGISTRATION makes it retry.
                    RegistrationError::IdTaken { .. } | RegistrationError::AddressTaken { .. } => {
                        tracing::error!("Broker {id} cannot register: {error}");
                        ErrorCode::INVALID_REQUEST
                    }
                    RegistrationError::ZooKeeper(ref cause) if cause.is_permanent() => {
                        tracing::error!("Broker {id} cannot register: {error}");
                        ErrorCode::INVALID_REQUEST
                    }
                    RegistrationError::ZooKeeper(_) => {
                        tracing::warn!("Broker {id} is not registered yet: {error}");
                        ErrorCode::DUPLICATE_BROKER_REGISTRATION
                    }
                };
                BrokerRegistrationResponse::default().with_error_code(code.code()).with_broker_epoch(-1)
            }
        }
    }

    /// Handles AssignReplicasToDirs. ZooKeeper mode supports only one use of it: the broker reports that a
    /// replica has lost records, and must leave the ISR.
    ///
    /// To achieve that, the broker registers again. The controller then removes it from every ISR, and elects
    /// other leaders.
    async fn assign(self, request: &AssignReplicasToDirsRequest) -> ErrorCode {
        if !request.directories.iter().any(|directory| directory.id == LOST) {
            return ErrorCode::UNSUPPORTED_VERSION;
        }
        if request.broker_epoch < *self.member.epoch().borrow() {
            // The report has an old broker epoch, so the broker has registered again in the meantime. The new
            // registration has already removed the broker from every ISR, so there is nothing left to do.
            return ErrorCode::NONE;
        }
        match self.member.register_anew().await {
            Ok(()) => ErrorCode::NONE,
            Err(error) => {
                tracing::debug!(%error, "The broker cannot re-register yet");
                ErrorCode::NOT_CONTROLLER
            }
        }
    }

    async fn heartbeat(self, request: BrokerHeartbeatRequest, timeout: Duration) -> BrokerHeartbeatResponse {
        self.heartbeat_epoch.store(request.broker_epoch, Ordering::Relaxed);
        if request.broker_epoch != *self.member.epoch().borrow() {
            let code = ErrorCode::STALE_BROKER_EPOCH.code();
            return BrokerHeartbeatResponse::default().with_error_code(code);
        }

        // Report newly failed log directories. If that times out, the next heartbeat tries again.
        let offline: BTreeSet<Uuid> = request.offline_log_dirs.iter().copied().collect();
        let is_new = !offline.is_subset(&self.reported.lock());
        if is_new {
            let reported = tokio::time::timeout(timeout, self.member.log_dir_failed(request.broker_id.0));
            if reported.await.is_ok() {
                *self.reported.lock() = offline;
            }
        }

        let may_stop = request.want_shut_down && self.may_shut_down(&request, timeout).await;
        let is_registered = self.member.is_registered(request.broker_id.0);
        let is_alive =
            !request.want_shut_down && tokio::time::timeout(timeout, is_registered).await == Ok(true);
        BrokerHeartbeatResponse::default()
            .with_is_caught_up(true)
            .with_is_fenced(!is_alive)
            .with_should_shut_down(may_stop)
    }

    /// Asks the controller to move this broker's leaderships. Returns true if none remain.
    async fn may_shut_down(&self, heartbeat: &BrokerHeartbeatRequest, timeout: Duration) -> bool {
        let request = ControlledShutdownRequest {
            broker_id: heartbeat.broker_id.0,
            broker_epoch: heartbeat.broker_epoch,
        };
        let response = self.active.request(CONTROLLED_SHUTDOWN_VERSION, &request, timeout).await;
        response.is_ok_and(|response| response.error_code == 0 && response.remaining_partitions.is_empty())
    }
}

/// The sentences for the change log. `response` includes its header.
fn created_topics(header: &RequestHeader, response: &Bytes) -> Option<Vec<String>> {
    let version = header.api_version;
    let (_, start) = parse_response_header(header.api_key, version, response).ok()?;
    let topics = guard::decode_response::<CreateTopicsRequest>(version, response.slice(start..)).ok()?.topics;

    let created = topics.iter().filter(|topic| topic.error_code == 0);
    Some(created.map(|topic| format!("Created topic {}", Quoted(&topic.name))).collect())
}

fn decode<Q: Request + Decodable>(header: &RequestHeader, mut body: Bytes) -> Result<Q, Unavailable> {
    Q::decode(&mut body, header.api_version).map_err(|_| Unavailable::Rejected)
}

fn encode<R: Encodable + protocol::Message>(
    header: &RequestHeader,
    response: &R,
) -> Result<EncodedResponse, Unavailable> {
    api::encode(header, response).map_err(|_| Unavailable::Rejected)
}
