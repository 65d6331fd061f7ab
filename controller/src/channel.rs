//! The channel to the active controller, which is either in this process or on another node.
//!
//! ```text
//!   request ─▶ who leads? ─┬─ this node ─▶ handle
//!                 ▲        └─ another ──▶ connection (one for this node's own requests, and one for forwarded ones)
//!                 └── NOT_CONTROLLER, connection lost, new leader: retry until the deadline
//! ```
//!
//! This corresponds to Kafka's `NodeToControllerChannelManager` and `ForwardingManager` (KIP-590). As in
//! Kafka, a request is retried after a lost connection, even though the controller may have applied the first
//! attempt.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::{BufMut, Bytes, BytesMut};
use metadata::authorizer::Requester;
use net::client::{Backoff, ClientError, ClientLimits, Connection, Connector};
use protocol::messages::describe_quorum_request::{PartitionData, TopicData};
use protocol::messages::{CreateTopicsResponse, DescribeQuorumRequest, EnvelopeRequest};
use protocol::request::{RequestHeader, parse_response_header, put_response_header};
use protocol::versions::ApiKey;
use protocol::{Decodable as _, ErrorCode, Request, guard};
use raft::Address;
use tokio::runtime::Handle;
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio::time::Instant;
use tokio_util::task::AbortOnDropHandle;

use crate::api;
use crate::api::forwarded::Screened;
use crate::api::raft::topic_name;
use crate::handle::{ControllerHandle, EncodedResponse};
use crate::store::LeaderAndEpoch;

/// The range of the retry backoff. Kafka's channel uses 50 ms (`reconnect.backoff.ms`).
const RETRY_MIN: Duration = Duration::from_millis(10);
const RETRY_MAX: Duration = Duration::from_millis(50);
/// The least time that a heartbeat waits on its connection, which is two of Kafka's default intervals. A
/// response can be that late on a link that replication keeps full, and a new connection would wait in the
/// same queue.
const HEARTBEAT_TIMEOUT_MIN: Duration = Duration::from_secs(4);
/// The maximum size of a controller's response.
const RESPONSE_BYTES: usize = 100 * 1024 * 1024;

/// Why there is no response from the active controller.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Unavailable {
    /// No active controller responded in time.
    #[error("the active controller cannot be reached")]
    TimedOut,
    /// The active controller does not know this version of the request.
    #[error("the active controller does not support this version of the request")]
    UnsupportedVersion,
    /// The active controller rejected the whole request, or its response cannot be decoded.
    #[error("the active controller refused the request")]
    Rejected,
}

impl Unavailable {
    /// The error code for the client whose request was forwarded. `None` means that the client's connection
    /// must be closed instead, which makes the client negotiate the API versions again.
    fn code(self) -> Option<ErrorCode> {
        match self {
            Self::TimedOut => Some(ErrorCode::REQUEST_TIMED_OUT),
            Self::UnsupportedVersion => None,
            Self::Rejected => Some(ErrorCode::UNKNOWN_SERVER_ERROR),
        }
    }
}

/// A channel to the active controller. Clones share its connections.
#[derive(Clone, Debug)]
pub struct ActiveController {
    handle: ControllerHandle,
    runtime: Handle,
    /// The connection for this node's own requests. It is separate from `forwarded`, so that heartbeats do
    /// not wait behind client requests.
    own: Arc<Connector>,
    forwarded: Arc<Connector>,
    forwarding: Forwarding,
    /// The id and epoch of the controller that responded to the last heartbeat.
    last_heartbeat_to: Arc<parking_lot::Mutex<Option<(i32, i32)>>>,
}

/// How client requests are sent to a controller on another node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Forwarding {
    /// In an Envelope request, to a controller listener.
    Enveloped,
    /// Without an Envelope. This is for ZooKeeper mode, where the controller's listener also serves clients.
    Plain,
}

/// A request to send.
#[derive(Clone, Debug)]
enum Message {
    /// A request of this node itself.
    Own(Bytes),
    /// A request of a client.
    Forwarded(Bytes, Requester),
}

impl Message {
    fn is_own(&self, api_key: i16) -> bool {
        let Self::Own(request) = self else { return false };
        RequestHeader::parse(request).is_ok_and(|header| header.api_key == api_key)
    }
}

/// Why one attempt gave no response.
enum Failed {
    /// Try again: the leader may have changed.
    Retry,
    /// Give up: no attempt can succeed.
    Final(Unavailable),
}

impl ActiveController {
    /// Creates the channel. Requests run on `runtime`, and `request_timeout` limits each attempt.
    pub fn new(handle: ControllerHandle, runtime: Handle, request_timeout: Duration) -> Self {
        let limits = ClientLimits {
            client_id: handle.node_id().to_string(),
            request_timeout,
            response_bytes: RESPONSE_BYTES,
            ..handle.shared().limits.clone()
        };
        let limits = Arc::new(limits);
        let link = || Arc::new(Connector::to_peer("The active controller", limits.clone()));
        let forwarding = Forwarding::Enveloped;
        Self {
            handle,
            runtime,
            own: link(),
            forwarded: link(),
            forwarding,
            last_heartbeat_to: Arc::default(),
        }
    }

    /// Makes the channel forward requests without an Envelope. In ZooKeeper mode, the controller does not
    /// accept Envelope requests.
    pub(crate) fn without_envelopes(self) -> Self {
        Self { forwarding: Forwarding::Plain, ..self }
    }

    /// Completes when a heartbeat should be sent immediately, because the active controller may assume that
    /// this node is dead. That is the case if, since the last heartbeat, the quorum's leader has changed or
    /// the connection to the leader has closed.
    pub async fn connection_lost(&self) {
        let mut leader = self.handle.leader();
        let last_heartbeat_to = *self.last_heartbeat_to.lock();
        let is_local = last_heartbeat_to.is_some_and(|(id, _)| id == self.handle.node_id());

        let ended = async {
            match self.own.current() {
                Some(connection) if !is_local => connection.closed().await,
                None if !is_local => {}
                _ => std::future::pending().await,
            }
        };

        let is_new = |leader: &LeaderAndEpoch| {
            self.is_reachable(leader) && leader.leader_id.map(|id| (id, leader.epoch)) != last_heartbeat_to
        };
        let another = async {
            if leader.wait_for(is_new).await.is_err() {
                std::future::pending::<()>().await;
            }
        };

        tokio::select! {
            () = another => {}
            () = ended => {}
        }
    }

    /// Sends one of this node's own requests. Both the request and the response include their header.
    /// Dropping the future stops the retries.
    ///
    /// # Errors
    /// No controller responded within `timeout`, or its response cannot be decoded.
    pub async fn call(&self, request: Bytes, timeout: Duration) -> Result<EncodedResponse, Unavailable> {
        AbortOnDropHandle::new(self.spawn(Message::Own(request), timeout))
            .await
            .unwrap_or(Err(Unavailable::Rejected))
    }

    /// Like [`ActiveController::call`], but encodes the request and decodes the response.
    pub(crate) async fn request<Q: Request>(
        &self,
        version: i16,
        request: &Q,
        timeout: Duration,
    ) -> Result<Q::Response, Unavailable> {
        let mut frame = BytesMut::new();
        RequestHeader::put(Q::KEY, version, 0, Some(&self.handle.node_id().to_string()), &mut frame);
        request.encode(&mut frame, version).map_err(|_| Unavailable::UnsupportedVersion)?;

        let response = self.call(frame.freeze(), timeout).await?.bytes;
        let (_, start) =
            parse_response_header(Q::KEY, version, &response).map_err(|_| Unavailable::Rejected)?;
        guard::decode_response::<Q>(version, response.slice(start..)).map_err(|_| Unavailable::Rejected)
    }

    /// Authorizes a client's request, and forwards the authorized parts to the active controller. Everything
    /// that the request changed is at or below the response's `committed_offset`. If the controller does not
    /// respond, this returns an error response for the client.
    ///
    /// # Errors
    /// The controller does not support the version, or this API's response cannot carry an error.
    pub async fn forward(
        &self,
        request: Bytes,
        client: Requester,
        timeout: Duration,
    ) -> Result<EncodedResponse, Unavailable> {
        let header = RequestHeader::parse(&request).map_err(|_| Unavailable::Rejected)?;
        let screened =
            Screened::of(&self.handle, client.clone(), &header, request.slice(header.body_start..));
        let (body, complete) = match screened.map_err(|_| Unavailable::Rejected)? {
            Screened::Denied(response) => return Ok(response),
            Screened::Forwarded { body, complete } => (body, complete),
        };

        let authorized = [&request[..header.body_start], &body].concat();
        let response = self.forward_authorized(authorized.into(), client, timeout).await?;
        let bytes = complete(&header, response.bytes).map_err(|_| Unavailable::Rejected)?;
        Ok(EncodedResponse { bytes, ..response })
    }

    /// Like [`ActiveController::forward`], for a request that the caller has authorized.
    pub(crate) async fn forward_authorized(
        &self,
        request: Bytes,
        client: Requester,
        timeout: Duration,
    ) -> Result<EncodedResponse, Unavailable> {
        let sent = self.spawn(Message::Forwarded(request.clone(), client), timeout);
        sent.await.unwrap_or(Err(Unavailable::Rejected)).or_else(|unavailable| {
            let code = unavailable.code().ok_or(unavailable)?;
            let header = RequestHeader::parse(&request).map_err(|_| unavailable)?;
            let body = request.slice(header.body_start..);
            api::failed(&header, body, code).map_err(|_| unavailable)
        })
    }

    fn spawn(&self, message: Message, timeout: Duration) -> JoinHandle<Result<EncodedResponse, Unavailable>> {
        let this = self.clone();
        let deadline = Instant::now() + timeout;

        let attempt_timeout =
            if message.is_own(ApiKey::BROKER_HEARTBEAT) { self.heartbeat_timeout(timeout) } else { timeout };

        // Send the request on the channel's own runtime, which client traffic cannot block.
        self.runtime.spawn(async move {
            tokio::time::timeout_at(deadline, this.attempts(message, attempt_timeout))
                .await
                .unwrap_or(Err(Unavailable::TimedOut))
        })
    }

    fn heartbeat_timeout(&self, session_timeout: Duration) -> Duration {
        let shared = self.handle.shared();
        if shared.leniency.waits_for_slow_nodes() {
            // It is the open connection that keeps the session.
            return session_timeout / 2;
        }
        heartbeat_timeout(shared.heartbeat_interval, session_timeout)
    }

    async fn attempts(&self, message: Message, timeout: Duration) -> Result<EncodedResponse, Unavailable> {
        let mut leader = self.handle.leader();
        let mut backoff = Backoff::new(RETRY_MIN, RETRY_MAX);
        loop {
            let known = leader.wait_for(|leader| self.is_reachable(leader)).await;
            let known = known.map_err(|_| Unavailable::TimedOut)?.clone();
            let attempt = tokio::select! {
                attempt = self.attempt(&known, &message, timeout) => attempt,
                () = is_replaced(&mut leader, &known) => continue,
            };

            match attempt {
                Ok(response) => {
                    if message.is_own(ApiKey::BROKER_HEARTBEAT) {
                        *self.last_heartbeat_to.lock() = known.leader_id.map(|id| (id, known.epoch));
                    }
                    return Ok(response);
                }
                Err(Failed::Final(why)) => return Err(why),
                // A new leader ends the backoff early.
                Err(Failed::Retry) => {
                    let pause = tokio::time::sleep(backoff.pause(known.epoch.unsigned_abs() << 16));
                    tokio::select! {
                        () = pause => {}
                        () = is_replaced(&mut leader, &known) => {}
                    }
                }
            }
        }
    }

    fn is_reachable(&self, leader: &LeaderAndEpoch) -> bool {
        leader.leader_id == Some(self.handle.node_id())
            || (leader.leader_id.is_some() && leader.address.is_some())
    }

    async fn attempt(
        &self,
        leader: &LeaderAndEpoch,
        message: &Message,
        timeout: Duration,
    ) -> Result<EncodedResponse, Failed> {
        let result = match &leader.address {
            Some(address) if leader.leader_id != Some(self.handle.node_id()) => {
                self.attempt_remote(address, message, timeout).await
            }
            _ => return self.attempt_local(message).await,
        };
        result.map_err(|error| {
            tracing::debug!(leader = leader.leader_id, "request to the active controller: {error}");
            match error {
                // The controller is too old, or it does not speak Kafka's protocol.
                ClientError::Malformed { .. } | ClientError::UnsupportedVersion { .. } => {
                    Failed::Final(Unavailable::Rejected)
                }
                _ => Failed::Retry,
            }
        })?
    }

    async fn attempt_local(&self, message: &Message) -> Result<EncodedResponse, Failed> {
        let (request, client) = match message {
            Message::Own(request) => (request, None),
            Message::Forwarded(request, client) => (request, Some(client.clone())),
        };
        let header = RequestHeader::parse(request).map_err(|_| Failed::Final(Unavailable::Rejected))?;
        match self.handle.handle_local(client, &header, request.slice(header.body_start..)).await {
            Ok(response) if response.is_rejected => Err(Failed::Retry),
            // In ZooKeeper mode, the controller's metadata offsets are unrelated to the broker's. Remove the
            // offset from the response, so that the broker does not wait to reach it.
            Ok(response) if self.forwarding == Forwarding::Plain => {
                Ok(EncodedResponse { committed_offset: -1, ..response })
            }
            Ok(response) => Ok(response),
            Err(error) => {
                tracing::warn!("the controller refused a request: {error}");
                Err(Failed::Final(Unavailable::UnsupportedVersion))
            }
        }
    }

    async fn attempt_remote(
        &self,
        address: &Address,
        message: &Message,
        timeout: Duration,
    ) -> Result<Result<EncodedResponse, Failed>, ClientError> {
        let link = match message {
            // Send this node's own CreateTopics requests on the connection for forwarded requests. The
            // controller delays a CreateTopics response until it gets this node's next heartbeat. On the same
            // connection, that heartbeat would be stuck behind the request.
            Message::Own(_) if !message.is_own(ApiKey::CREATE_TOPICS) => &self.own,
            Message::Own(_) | Message::Forwarded(..) => &self.forwarded,
        };
        let connection = link.connection(&address.host, address.port).await?;
        let connection = connection.with_timeout(timeout.min(link.limits().request_timeout));

        let result = match message {
            Message::Own(request) => send_own(&connection, request).await,
            Message::Forwarded(request, _) if self.forwarding == Forwarding::Plain => {
                send_own(&connection, request).await
            }
            Message::Forwarded(request, client) => send_envelope(&connection, request, client).await,
        };

        let is_stale = match &result {
            Ok(result) => matches!(result, Err(Failed::Retry)),
            Err(_) => true,
        };
        if is_stale {
            // As in Kafka, reconnect after an error or NOT_CONTROLLER.
            link.discard(&connection).await;
        }
        result
    }
}

/// How long a heartbeat waits on a silent connection before it is sent on a new one. That must leave enough
/// of the session for the new connection.
fn heartbeat_timeout(interval: Duration, session_timeout: Duration) -> Duration {
    (interval * 2).max(HEARTBEAT_TIMEOUT_MIN).min(session_timeout / 2)
}

/// Completes when the leader or its address differs from `known`.
///
/// A new epoch with the same leader does not count. That node may already have been leading in the new epoch
/// when it received the request, so there is no reason to retry.
async fn is_replaced(leader: &mut watch::Receiver<LeaderAndEpoch>, known: &LeaderAndEpoch) {
    let is_other = |leader: &LeaderAndEpoch| {
        leader.leader_id.is_some()
            && (leader.leader_id != known.leader_id
                || (leader.address.is_some() && leader.address != known.address))
    };
    if leader.wait_for(is_other).await.is_err() {
        std::future::pending::<()>().await;
    }
}

/// Sends a request without an envelope, and checks the response for NOT_CONTROLLER.
///
/// The check reads the top-level error code, which directly follows the throttle time. CreateTopics has no
/// top-level error code, so the error of its first topic is checked instead.
async fn send_own(
    connection: &Connection,
    request: &Bytes,
) -> Result<Result<EncodedResponse, Failed>, ClientError> {
    let Ok(header) = RequestHeader::parse(request) else {
        return Ok(Err(Failed::Final(Unavailable::Rejected)));
    };
    let key = header.api_key;
    let version = header.api_version;
    if connection.versions().best(key, version..=version).is_none() {
        return Err(ClientError::UnsupportedVersion { key });
    }

    let sent = connection.call(key, version, &request[header.body_start..]);
    let is_creation = key == ApiKey::CREATE_TOPICS;
    let (body, committed_offset) = tokio::join!(biased; sent, committed_offset(connection, is_creation));
    let body = body?;

    let error = match is_creation {
        true => CreateTopicsResponse::decode(&mut body.clone(), version)
            .ok()
            .and_then(|response| response.topics.first().map(|topic| topic.error_code)),
        false => body.get(4..6).and_then(|code| code.try_into().ok()).map(i16::from_be_bytes),
    };
    let error = error.unwrap_or(0);
    if error == ErrorCode::NOT_CONTROLLER.code() {
        return Ok(Err(Failed::Retry));
    }

    let mut bytes = BytesMut::new();
    put_response_header(key, version, header.correlation_id, &mut bytes);
    bytes.put_slice(&body);
    Ok(Ok(EncodedResponse { bytes: bytes.freeze(), committed_offset, is_rejected: false }))
}

/// Sends DescribeQuorum to learn the last committed offset. The controller handles the requests of a
/// connection in order, so this offset includes the changes of the request that was sent just before. Returns
/// -1 if `may_write` is false, or if the offset is not available.
async fn committed_offset(connection: &Connection, may_write: bool) -> i64 {
    let version = connection.versions().best(DescribeQuorumRequest::KEY, 0..=2);
    let Some(version) = version.filter(|_| may_write) else { return -1 };

    let partition = PartitionData::default().with_partition_index(0);
    let topic = TopicData::default().with_topic_name(topic_name()).with_partitions(vec![partition]);
    let quorum = DescribeQuorumRequest::default().with_topics(vec![topic]);
    let quorum = connection.request_in(version, &quorum).await.ok();
    let partition = quorum.as_ref().and_then(|quorum| quorum.topics.first()?.partitions.first());
    partition.map_or(-1, |partition| partition.high_watermark - 1).max(-1)
}

/// Sends a client's request in an envelope. The Envelope response has no offset, so a DescribeQuorum request
/// follows on the same connection, to learn an offset that covers the client's changes.
async fn send_envelope(
    connection: &Connection,
    request: &Bytes,
    client: &Requester,
) -> Result<Result<EncodedResponse, Failed>, ClientError> {
    let host: Bytes = match client.host.to_canonical() {
        IpAddr::V4(ip) => Bytes::copy_from_slice(&ip.octets()),
        IpAddr::V6(ip) => Bytes::copy_from_slice(&ip.octets()),
    };
    let envelope = EnvelopeRequest::default()
        .with_request_data(request.clone())
        .with_request_principal(Some(client.principal.to_envelope()))
        .with_client_host_address(host);

    let sent = connection.request_in(0, &envelope);
    // The envelope is sent first, because `join!` polls it first.
    let described = committed_offset(connection, may_write(request));
    let (response, committed_offset) = tokio::join!(biased; sent, described);
    let response = response?;

    match ErrorCode(response.error_code) {
        ErrorCode::NONE => {}
        ErrorCode::NOT_CONTROLLER => return Ok(Err(Failed::Retry)),
        ErrorCode::UNSUPPORTED_VERSION => return Ok(Err(Failed::Final(Unavailable::UnsupportedVersion))),
        // Any other error is about this broker and not about the client, for example because the broker lacks
        // a permission. It is logged, and is not passed on to the client.
        code => {
            tracing::warn!("the controller refused a forwarded request: {}", code.name());
            return Ok(Err(Failed::Final(Unavailable::Rejected)));
        }
    }
    let Some(bytes) = response.response_data else { return Ok(Err(Failed::Final(Unavailable::Rejected))) };
    Ok(Ok(EncodedResponse { bytes, committed_offset, is_rejected: false }))
}

/// Whether this request can change the metadata.
fn may_write(request: &[u8]) -> bool {
    let key = RequestHeader::parse(request).map(|header| header.api_key);
    !matches!(key, Ok(ApiKey::DESCRIBE_QUORUM | ApiKey::LIST_PARTITION_REASSIGNMENTS))
}

#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;

    use protocol::Encodable;
    use protocol::messages::api_versions_response::ApiVersion;
    use protocol::messages::{
        ApiVersionsResponse, CreateTopicsRequest, CreateTopicsResponse, EnvelopeResponse,
    };
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio::net::TcpListener;

    use super::*;

    #[test]
    fn heartbeat_timeout_does_not_grow_with_the_session() {
        for (interval_ms, session_ms, timeout_ms) in
            [(2_000, 9_000, 4_000), (2_000, 60_000, 4_000), (200, 1_000, 500)]
        {
            let [interval, session, timeout] =
                [interval_ms, session_ms, timeout_ms].map(Duration::from_millis);
            assert_eq!(heartbeat_timeout(interval, session), timeout);
        }
    }

    /// A controller that refuses every envelope with this error.
    async fn reject_envelopes(listener: TcpListener, code: ErrorCode) -> std::io::Result<()> {
        let (mut stream, _) = listener.accept().await?;
        loop {
            let mut frame = vec![0; stream.read_i32().await? as usize];
            stream.read_exact(&mut frame).await?;
            let header = RequestHeader::parse(&frame).unwrap();
            let (key, version) = (header.api_key, header.api_version);
            let mut out = BytesMut::new();
            put_response_header(key, version, header.correlation_id, &mut out);
            let encoded = if key == ApiKey::API_VERSIONS {
                let envelope = ApiVersion::default().with_api_key(ApiKey::ENVELOPE);
                ApiVersionsResponse::default().with_api_keys(vec![envelope]).encode(&mut out, version)
            } else {
                EnvelopeResponse::default().with_error_code(code.code()).encode(&mut out, version)
            };
            encoded.unwrap();
            stream.write_i32(out.len() as i32).await?;
            stream.write_all(&out).await?;
        }
    }

    /// UNSUPPORTED_VERSION closes the client's connection. An authorization error becomes
    /// UNKNOWN_SERVER_ERROR.
    #[tokio::test]
    async fn envelope_errors_are_not_passed_on_to_the_client() {
        let mut request = BytesMut::new();
        RequestHeader::put(CreateTopicsRequest::KEY, 7, 1, Some("client"), &mut request);
        let topic = protocol::messages::create_topics_request::CreatableTopic::default();
        CreateTopicsRequest::default().with_topics(vec![topic]).encode(&mut request, 7).unwrap();
        let request = request.freeze();
        for (error, heard) in [
            // The connection is closed, so that the client asks for the versions again.
            (ErrorCode::UNSUPPORTED_VERSION, None),
            (ErrorCode::CLUSTER_AUTHORIZATION_FAILED, Some(ErrorCode::UNKNOWN_SERVER_ERROR)),
        ] {
            let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
            let port = listener.local_addr().unwrap().port();
            let serving = tokio::spawn(reject_envelopes(listener, error));
            let connection = Connection::open("127.0.0.1", port, Arc::default()).await.unwrap();
            let result =
                send_envelope(&connection, &request, &Requester::anonymous(Ipv4Addr::LOCALHOST.into()))
                    .await
                    .unwrap();
            let Err(Failed::Final(why)) = result else { panic!("an envelope with an error has no response") };
            assert_eq!(why.code(), heard);
            drop(connection);
            assert!(serving.await.unwrap().is_err(), "the connection has ended");
        }
        let header = RequestHeader::parse(&request).unwrap();
        let body = request.slice(header.body_start..);
        let response = api::failed(&header, body, ErrorCode::UNKNOWN_SERVER_ERROR).unwrap();
        let (_, start) =
            protocol::request::parse_response_header(header.api_key, 7, &response.bytes).unwrap();
        let response =
            protocol::guard::decode_response::<CreateTopicsRequest>(7, response.bytes.slice(start..))
                .unwrap();
        let response: CreateTopicsResponse = response;
        assert_eq!(response.topics[0].error_code, ErrorCode::UNKNOWN_SERVER_ERROR.code());
    }
}
