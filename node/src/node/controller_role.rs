//! The controller inside a node: the service for its listeners, and the broker's channel to the active
//! controller.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use broker::{
    ControllerCall, ControllerChannel, ControllerResponse, ControllerUnavailable, ListenerStores, LogRules,
    MetadataSource, Origin, SourceRules,
};
use bytes::Bytes;
use controller::{ActiveController, BrokerConnection, ControllerHandle, Subscription};
use metadata::MetadataDelta;
use metadata::authorizer::Requester;
use metadata::config::StaticConfig;
use metadata::image::ConfigResource;
use net::dev::Leniency;
use net::lifeline::Lifeline;
use net::tasks::Tasks;
use net::tcp::Handshake;
use net::{ConnectionInfo, ConnectionSetup, Outbox, RequestOutcome, RetainedMemory, Service};
use protocol::old_versions::{Translation, is_old};
use protocol::records::UserScramCredentialRecord;
use protocol::request::{HeaderView, RequestHeader};
use protocol::scram::{ScramMechanism, TokenLogin};
use protocol::versions::{self, ApiKey, Listener};
use protocol::{Principal, api_versions, guard};
use security::sasl::server::Credentials;

/// Serves the connections of the controller listeners.
pub(crate) struct ControllerService {
    pub(crate) handle: ControllerHandle,
}

/// The state of one connection.
pub(crate) struct ControllerConnectionState {
    /// Name of the listener that accepted the connection.
    listener: Arc<str>,
    /// The broker that sends its heartbeats on this connection, if any.
    broker: Option<BrokerConnection>,
    /// The addresses of the peer and of the listener.
    ends: [SocketAddr; 2],
    handshake: Handshake,
    lifeline: Option<Lifeline>,
    /// The principal and host of the peer.
    requester: Requester,
    /// The memory that the current request holds until its response is ready.
    retained_bytes: usize,
}

impl ConnectionSetup for ControllerService {
    fn open(&self, info: &ConnectionInfo) -> ControllerConnectionState {
        let requester = Requester { principal: info.principal.clone(), host: info.peer.ip() };
        ControllerConnectionState {
            listener: info.listener.clone(),
            broker: None,
            ends: [info.peer, info.local],
            handshake: info.handshake,
            lifeline: None,
            requester,
            retained_bytes: 0,
        }
    }

    fn logged_in(&self, state: &mut ControllerConnectionState, principal: &Arc<Principal>) {
        state.requester.principal = principal.clone();
    }

    fn credentials(&self) -> &dyn Credentials {
        self
    }
}

impl Credentials for ControllerService {
    fn scram(&self, mechanism: ScramMechanism, user: &str) -> Option<Arc<UserScramCredentialRecord>> {
        self.handle.image().scram.get(&(mechanism.code(), user.to_owned())).cloned()
    }

    fn token(&self, mechanism: ScramMechanism, id: &str) -> Option<TokenLogin> {
        self.handle.token(mechanism, id)
    }
}

impl Service for ControllerService {
    type ConnectionState = ControllerConnectionState;

    fn call(
        &self,
        state: &mut ControllerConnectionState,
        frame: &mut [u8],
        out: &mut Outbox,
    ) -> RequestOutcome {
        // Translate a request in an old API version, and later its response. If the request is malformed, it
        // is left unchanged, and the handler rejects it.
        let id_of = |name: &str| self.handle.image().topics.by_name(name).map(|topic| topic.id);
        let is_old = |header: HeaderView| is_old(Listener::Controller, header.api_key, header.api_version);
        let translated =
            HeaderView::parse(frame).is_ok_and(is_old).then(|| Translation::of_request(frame, &id_of));
        let (translation, translated) = translated.and_then(Result::ok).unzip();
        let frame = translated.as_deref().unwrap_or(frame);
        let Ok(header) = RequestHeader::parse(frame) else {
            return RequestOutcome::Close("undecodable request header".to_owned());
        };

        // Respond to an unsupported ApiVersions version instead of closing, so that the client can retry with
        // an older one.
        let is_supported = versions::is_taken(Listener::Controller, header.api_key, header.api_version);
        if header.api_key == ApiKey::API_VERSIONS && !is_supported {
            let mut response = bytes::BytesMut::new();
            api_versions::put_api_versions_unsupported(
                Listener::Controller,
                header.correlation_id,
                &mut response,
            );
            push_frame(out, &response);
            return RequestOutcome::Responded;
        }

        // Authentication, if the listener requires any, has already completed, so a SASL request is an error
        // here.
        if [ApiKey::SASL_HANDSHAKE, ApiKey::SASL_AUTHENTICATE].contains(&header.api_key) {
            return reject_sasl_request(frame, out);
        }

        // Charge the request's memory to the connection. A malformed body adds no decoded bytes, and the
        // handler rejects it.
        let body = &frame[header.body_start..];
        let decoded = guard::check(header.api_key, header.api_version, body).map_or(0, |c| c.decoded_bytes);
        state.retained_bytes = frame.len() + decoded;

        // Track the connections that show whether another node is alive.
        state.broker = self.handle.record_heartbeat(&header, body, state.broker.take());
        if header.api_key == ApiKey::API_VERSIONS {
            state.lifeline =
                self.handle.accept_lifeline(&header, body, state.ends, state.handshake, &state.requester);
            if state.lifeline.is_some() {
                return RequestOutcome::NoResponse;
            }
        }

        // Handle the request asynchronously. If the handler fails, returning `None` closes the connection.
        let body = Bytes::copy_from_slice(body);
        let (handle, listener) = (self.handle.clone(), state.listener.clone());
        let requester = state.requester.clone();
        let principal = requester.principal.clone();
        RequestOutcome::Exclusive(Box::pin(async move {
            let response = handle.handle((&listener, requester), &header, body).await;
            match response {
                Ok(response) => {
                    let mut out = Outbox::new();
                    match translation {
                        Some(translation) => {
                            push_frame(&mut out, &translation.response(&response.bytes).ok()?)
                        }
                        None => push_frame(&mut out, &response.bytes),
                    }
                    Some(out)
                }
                Err(e) => {
                    tracing::info!(%principal, "connection closed: {e}");
                    None
                }
            }
        }))
    }

    fn peer_closed(&self, state: &ControllerConnectionState) {
        state.lifeline.iter().for_each(Lifeline::peer_closed);
    }

    fn retained(&self, state: &mut ControllerConnectionState) -> RetainedMemory {
        RetainedMemory::bytes(state.retained_bytes)
    }
}

/// Responds to a SASL request on a connection that needs no further authentication.
fn reject_sasl_request(frame: &[u8], out: &mut Outbox) -> RequestOutcome {
    let header = HeaderView::parse(frame).ok();
    match header.as_ref().and_then(security::sasl::server::illegal_state_response) {
        Some(response) => {
            push_frame(out, &response);
            RequestOutcome::Responded
        }
        None => RequestOutcome::Close("cannot respond to a SASL request".to_owned()),
    }
}

fn push_frame(out: &mut Outbox, bytes: &[u8]) {
    let mark = out.begin_frame();
    out.buffer().extend_from_slice(bytes);
    out.end_frame(mark);
}

/// The broker's channel to the active controller in KRaft mode.
pub(crate) struct ControllerLink {
    pub(crate) active: ActiveController,
    /// The timeout for the broker's own requests.
    pub(crate) own_timeout: Duration,
    /// The timeout for requests that are forwarded on behalf of a client.
    pub(crate) forward_timeout: Duration,
    pub(crate) leniency: Leniency,
}

impl ControllerChannel for ControllerLink {
    fn call(&self, origin: Origin, request: Bytes) -> ControllerCall {
        let active = self.active.clone();
        let forward_timeout = self.forward_timeout;
        // With the `dev` setting `wait_for_slow_nodes`, the broker's own requests also get the timeout of
        // forwarded requests. Timing out sooner and retrying would only add to a slow controller's load.
        let own_timeout =
            if self.leniency.waits_for_slow_nodes() { forward_timeout } else { self.own_timeout };
        Box::pin(async move {
            let encoded = match origin {
                Origin::Broker => active.call(request, own_timeout).await,
                Origin::Client(client) | Origin::BrokerFor(client) => {
                    active.forward(request, client, forward_timeout).await
                }
            };
            let encoded = encoded.map_err(|_| ControllerUnavailable)?;
            Ok(ControllerResponse { response: encoded.bytes, committed_offset: encoded.committed_offset })
        })
    }

    fn connection_lost(&self) -> std::pin::Pin<Box<dyn Future<Output = ()> + Send + '_>> {
        Box::pin(self.active.connection_lost())
    }
}

/// Applies dynamic certificate changes to a controller listener, and to this node's connections to that
/// listener.
pub(crate) async fn renew_certificates(
    stores: ListenerStores,
    node_id: i32,
    fixed: Arc<StaticConfig>,
    mut deltas: Subscription,
    tasks: Tasks,
) {
    let (own, cancel) = (ConfigResource::broker(node_id), tasks.cancelled());
    while let Some(delta) = cancel.run_until_cancelled(deltas.next()).await.flatten() {
        if delta.changes.configs.contains(&own) {
            let (stores, fixed) = (stores.clone(), fixed.clone());
            // Read the files on a blocking thread, so that the control runtime never waits for a disk.
            let _ = tasks.spawn_blocking(move || stores.follow(node_id, &fixed, &delta)).await;
        }
    }
}

/// The committed metadata that the Raft node of this process replicates.
pub(crate) struct LocalMetadata(pub(crate) Subscription);

impl MetadataSource for LocalMetadata {
    fn rules(&self) -> Arc<dyn SourceRules> {
        Arc::new(LogRules)
    }

    fn next(&mut self) -> std::pin::Pin<Box<dyn Future<Output = Option<Arc<MetadataDelta>>> + Send + '_>> {
        Box::pin(self.0.next())
    }
}
