//! Decodes and authorizes a request, calls its handler, and encodes the response.

pub(super) mod long;

use std::future::Future;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{self, Poll, Waker};

use bytes::Bytes;
use coordinator::ResponseFuture;
use coordinator::group::{ClientContext, GroupCoordinator};
use metadata::authorizer::{Access, Checked, Completion, Requester, Resource};
use metadata::change_log::{self, Author};
use metadata::image::BrokerRegistration;
use net::{Outbox, RequestOutcome};
use protocol::acl::Operation;
use protocol::request::{HeaderView, parse_response_header};
use protocol::{Decodable, Encodable, ErrorCode, guard, long_response, versions};

use crate::api::authorize;
use crate::api::control_requests::ControlContext;
use crate::api::topic_ids::TopicIds;
use crate::cluster::controller_channel::{ControllerCall, Origin};
use crate::connection_state::address::Reached;
use crate::connection_state::{ConnectionState, InjectedError};
use crate::context::Context;
use crate::dev_hooks::results;
use crate::metrics::error_codes::{self, CodesOf};
use crate::wire::begin_response;

/// The sender of a request, and the version of the request.
#[derive(Clone, Debug)]
pub(crate) struct Client {
    pub(crate) version: i16,
    pub(crate) client_id: String,
    pub(crate) peer: SocketAddr,
    /// When the connection was accepted, on the monotonic clock.
    pub(crate) connected_ms: i64,
    /// The name of the listener that received the request.
    pub(crate) listener: Arc<str>,
    /// The address that the client actually connected to. Responses report it in place of this broker's
    /// advertised address. `None` unless the listener has `advertises_reached` set.
    pub(crate) reached: Option<Arc<Reached>>,
    /// The client's principal and permissions.
    pub(crate) access: Access,
}

impl Client {
    /// Returns the requester and client id, which determine permissions and quotas, or `None` for this node's
    /// own requests.
    pub(crate) fn requester(&self) -> Option<(&Requester, &str)> {
        Some((self.access.requester()?, self.client_id.as_str()))
    }

    /// Returns the client's identity, for the change log.
    pub(crate) fn author(&self) -> Author {
        Author::of(&self.access, &self.client_id)
    }

    /// Returns the client's identity, for the group coordinator.
    pub(crate) fn context(&self) -> ClientContext<'_> {
        let principal = self.access.requester().map_or("", |requester| &requester.principal.name);
        ClientContext { client_id: &self.client_id, peer: self.peer, principal }
    }

    /// Returns the host and port at which this client reaches a broker, or `None` if the broker lacks the
    /// client's listener.
    pub(crate) fn address_of(&self, broker: &BrokerRegistration) -> Option<(String, i32)> {
        let advertised = broker.listener(&self.listener)?;
        let is_advertised =
            |(host, port): &(String, u16)| (host, *port) == (&advertised.host, advertised.port);
        let (host, port) = match &self.reached {
            Some(reached) if reached.broker == broker.id && is_advertised(&reached.replaces) => {
                (&reached.host, reached.port)
            }
            _ => (&advertised.host, advertised.port),
        };
        Some((host.clone(), i32::from(port)))
    }
}

#[cfg(test)]
impl Client {
    /// Creates a client for tests, which connects from localhost and sends requests of this version.
    pub(crate) fn of_version(version: i16) -> Self {
        let peer = SocketAddr::from(([127, 0, 0, 1], 50_000));
        Self {
            version,
            client_id: "test".to_owned(),
            peer,
            connected_ms: 0,
            listener: "PLAINTEXT".into(),
            reached: None,
            access: Access::unlimited(0),
        }
    }
}

/// A request in the connection's read buffer. [`guard`] has already validated its structure.
pub(crate) struct Request<'a> {
    pub(crate) ctx: &'a Arc<Context>,
    pub(crate) connection: &'a mut ConnectionState,
    pub(crate) header: &'a HeaderView,
    pub(crate) frame: &'a mut [u8],
}

impl Request<'_> {
    /// Copies the request out of the read buffer, so that it can be completed asynchronously.
    pub(super) fn into_call(self) -> Call {
        let Request { ctx, connection, header, frame } = self;
        Call {
            ctx: ctx.clone(),
            responder: Responder {
                key: header.api_key,
                version: header.api_version,
                correlation_id: header.correlation_id,
            },
            client: Client {
                version: header.api_version,
                client_id: header.client_id(frame).unwrap_or_default().into_owned(),
                peer: connection.peer,
                connected_ms: connection.opened_ms,
                listener: connection.listener.clone(),
                reached: connection.reached.clone(),
                access: ctx.access(connection, header.api_key),
            },
            connection_number: connection.number,
            injected_error: connection.injected_error.clone(),
            body_start: header.body_start,
            frame: Bytes::copy_from_slice(frame),
        }
    }
}

/// A request that owns a copy of its frame, and is ready to be decoded, rejected or forwarded.
#[derive(Clone)]
pub(super) struct Call {
    ctx: Arc<Context>,
    responder: Responder,
    client: Client,
    connection_number: u64,
    injected_error: Option<Arc<InjectedError>>,
    /// The whole frame: header and body.
    frame: Bytes,
    body_start: usize,
}

/// A write to a coordinator. The writes of one connection take effect in the order of their requests.
pub(crate) struct Write<Res> {
    response: ResponseFuture<Res>,
    has_taken_effect: bool,
}

impl<Res> Write<Res> {
    /// The write has taken effect, and its response waits only for the commit.
    pub(crate) fn begun(response: ResponseFuture<Res>) -> Self {
        Self { response, has_taken_effect: true }
    }

    /// The write has further steps, so later requests must wait for its response.
    pub(crate) fn unfinished(response: impl Future<Output = Res> + Send + 'static) -> Self {
        Self { response: ResponseFuture::Later(Box::pin(response)), has_taken_effect: false }
    }
}

/// A decoded request. [`Decoded::check`] removes its unauthorized parts.
pub(super) struct Decoded<Req, Res> {
    call: Call,
    /// The request and its authorization result, or a decoding error, which closes the connection.
    request: Result<(Req, Checked<Res>), String>,
}

impl Call {
    /// Decodes and authorizes the request.
    pub(super) fn check<Req: Decodable, Res>(self, check: authorize::Check<Req, Res>) -> Decoded<Req, Res> {
        self.decoded().check(check)
    }

    /// Decodes a request that may use topic ids. They are resolved to names before `then` runs, and the names
    /// in the response are mapped back to ids.
    pub(super) fn with_names<Req, Res>(
        self,
        then: impl FnOnce(Decoded<Req, Res>) -> Decoded<Req, Res>,
    ) -> Decoded<Req, Res>
    where
        Req: TopicIds<Response = Res>,
        Res: 'static,
    {
        let mut decoded = self.decoded::<Req, Res>();
        let version = decoded.call.client.version;
        let (Ok((request, _)), true) = (&mut decoded.request, version >= Req::FIRST_VERSION) else {
            return then(decoded);
        };

        let image = decoded.call.ctx.metadata.image();
        request.set_names(&image);
        then(decoded).and(|_| Box::new(move |response| Req::set_ids(response, &image)))
    }

    fn decoded<Req: Decodable, Res>(self) -> Decoded<Req, Res> {
        Decoded { request: self.decode().map(|request| (request, Checked::Allowed)), call: self }
    }

    /// Responds with an error without handling the request. `fill` gets the request, its version, an empty
    /// response and the error code.
    pub(super) fn respond_with_error<Req: protocol::Request<Response: Default>>(
        self,
        code: ErrorCode,
        out: &mut Outbox,
        fill: fn(Req, i16, &mut Req::Response, ErrorCode),
    ) -> RequestOutcome {
        let mut response = Req::Response::default();
        match self.decode() {
            Ok(request) => fill(request, self.responder.version, &mut response, code),
            Err(reason) => return RequestOutcome::Close(reason),
        }
        error_codes::record(code);
        self.responder.respond(&response, |_, _| {}, out)
    }

    pub(super) fn listener(&self) -> versions::Listener {
        self.ctx.listeners
    }

    pub(super) fn correlation_id(&self) -> i32 {
        self.responder.correlation_id
    }
}

impl<Req, Res> Decoded<Req, Res> {
    /// Authorizes the request.
    pub(super) fn check(mut self, check: authorize::Check<Req, Res>) -> Self {
        let Client { access, version, .. } = &self.call.client;
        if let (Ok((request, checked)), true) = (&mut self.request, access.is_limited()) {
            *checked = check(access, *version, request);
        }
        self
    }

    /// Removes the partitions for which a test has injected an error. `take` removes them, and returns a
    /// function that adds their errors to the response.
    pub(super) fn without(self, take: fn(&InjectedError, &mut Req) -> Completion<Res>) -> Self
    where
        Res: 'static,
    {
        let Some(injected_error) = self.call.injected_error.clone() else { return self };
        self.and(|request| take(&injected_error, request))
    }

    /// Writes the authorized part of the request to the change log. `describe` prepares the line, or returns
    /// `None` if this request needs none.
    pub(super) fn logged(self, describe: fn(&Context, &Client, &Req) -> Option<Completion<Res>>) -> Self
    where
        Res: 'static,
    {
        let log = match &self.request {
            Ok((request, Checked::Allowed | Checked::Partly(_))) if change_log::is_enabled() => {
                describe(&self.call.ctx, &self.call.client, request)
            }
            _ => None,
        };
        match log {
            Some(log) => self.and(|_| log),
            None => self,
        }
    }

    /// Calls `last` on the request. `last` returns a `Completion`: a function that modifies the response
    /// after the handler has run. Completions run in the order in which they were added. None of them runs if
    /// the whole request is denied.
    fn and(mut self, last: impl FnOnce(&mut Req) -> Completion<Res>) -> Self
    where
        Res: 'static,
    {
        self.request = self.request.map(|(mut request, checked)| {
            let last = last(&mut request);
            let checked = match checked {
                Checked::Allowed => Checked::Partly(last),
                Checked::Partly(complete) => Checked::partly(move |response| {
                    complete(response);
                    last(response);
                }),
                rejected @ Checked::Rejected(_) => rejected,
            };
            (request, checked)
        });
        self
    }
}

impl<Req, Res: Encodable> Decoded<Req, Res> {
    /// Calls a synchronous handler, and writes its response.
    pub(super) fn immediate(
        self,
        handler: impl FnOnce(&Context, &Client, Req) -> Res,
        codes: CodesOf<Res>,
        out: &mut Outbox,
    ) -> RequestOutcome {
        let Call { ctx, client, responder, .. } = &self.call;
        match self.request {
            Ok((request, checked)) => {
                responder.respond(&checked.respond_with(|| handler(ctx, client, request)), codes, out)
            }
            Err(reason) => RequestOutcome::Close(reason),
        }
    }

    /// Calls an asynchronous handler. The request is parked if the response is not ready immediately.
    pub(super) fn deferred<Fut>(
        self,
        handler: impl FnOnce(&Context, Client, Req) -> Fut,
        codes: CodesOf<Res>,
        out: &mut Outbox,
    ) -> RequestOutcome
    where
        Res: 'static,
        Fut: Future<Output = Res> + Send + 'static,
    {
        let Call { ctx, client, responder, .. } = self.call;
        match self.request {
            Ok((request, Checked::Allowed)) => {
                responder.respond_when_ready(Box::pin(handler(&ctx, client, request)), codes, out)
            }
            Ok((request, Checked::Partly(complete))) => {
                let response = handler(&ctx, client, request);
                let completed = async move {
                    let mut response = response.await;
                    complete(&mut response);
                    response
                };
                responder.respond_when_ready(Box::pin(completed), codes, out)
            }
            Ok((_, Checked::Rejected(response))) => responder.respond(&response, codes, out),
            Err(reason) => RequestOutcome::Close(reason),
        }
    }

    /// Like [`Decoded::deferred`], but later writes need not wait for a write that has taken effect.
    pub(super) fn pipelined(
        self,
        handler: impl FnOnce(&Context, Client, Req) -> Write<Res>,
        codes: CodesOf<Res>,
        out: &mut Outbox,
    ) -> RequestOutcome
    where
        Res: Send + Unpin + 'static,
    {
        let mut has_taken_effect = false;
        let begin = |ctx: &Context, client, request| {
            let write = handler(ctx, client, request);
            has_taken_effect = write.has_taken_effect;
            write.response
        };

        match self.deferred(begin, codes, out) {
            RequestOutcome::Exclusive(response) if has_taken_effect => RequestOutcome::Pending(response),
            outcome => outcome,
        }
    }

    /// Like [`Decoded::deferred`], unless `guard` returns a reason to close the connection.
    pub(super) fn guarded<Fut>(
        mut self,
        (guard, handler): (
            impl FnOnce(&Context, &Client, &Req) -> Result<(), String>,
            impl FnOnce(&Context, Client, Req) -> Fut,
        ),
        codes: CodesOf<Res>,
        out: &mut Outbox,
    ) -> RequestOutcome
    where
        Res: 'static,
        Fut: Future<Output = Res> + Send + 'static,
    {
        if let Ok((request, Checked::Allowed)) = &self.request
            && let Err(reason) = guard(&self.call.ctx, &self.call.client, request)
        {
            self.request = Err(reason);
        }
        self.deferred(handler, codes, out)
    }

    /// Passes the request to the group coordinator, which responds either immediately or later, for example
    /// once the other members have joined.
    pub(super) fn group(
        self,
        handler: fn(&GroupCoordinator, i16, ClientContext<'_>, Req) -> ResponseFuture<Res>,
        codes: CodesOf<Res>,
        out: &mut Outbox,
    ) -> RequestOutcome
    where
        Res: Send + 'static,
    {
        let Call { ctx, client, responder, .. } = self.call;

        let client_context = client.context();
        let handle = |request| handler(&ctx.groups, client.version, client_context, request);
        let reply = match self.request {
            Ok((request, Checked::Allowed)) => handle(request),
            Ok((request, Checked::Partly(complete))) => handle(request).map(move |mut response| {
                complete(&mut response);
                response
            }),
            Ok((_, Checked::Rejected(response))) => ResponseFuture::ready(response),
            Err(reason) => return RequestOutcome::Close(reason),
        };

        match reply {
            ResponseFuture::Ready(Some(response)) => responder.respond(&response, codes, out),
            ResponseFuture::Ready(None) => RequestOutcome::Close("cannot respond to the request".to_owned()),
            ResponseFuture::Later(later) => responder.respond_when_ready(later, codes, out),
        }
    }

    /// Handles a control request from the controller (only in ZooKeeper mode).
    pub(super) fn control<Fut>(
        self,
        handler: impl FnOnce(ControlContext, Req) -> Fut,
        codes: CodesOf<Res>,
        out: &mut Outbox,
    ) -> RequestOutcome
    where
        Res: 'static,
        Fut: Future<Output = Res> + Send + 'static,
    {
        match ControlContext::of(&self.call.ctx, self.call.connection_number) {
            Some(broker) => self.deferred(|_, _, request| handler(broker, request), codes, out),
            None => RequestOutcome::Close("only a broker in ZooKeeper mode accepts this request".to_owned()),
        }
    }
}

impl Call {
    /// Forwards the unchanged frame to the controller (KIP-590). The response is held until this broker has
    /// applied the metadata change, so that a client can use a topic here as soon as it has created it. If no
    /// controller can be reached, the connection is closed.
    pub(super) fn controller<Res: Decodable + 'static>(self, codes: CodesOf<Res>) -> RequestOutcome {
        let reply = self.ctx.controller.call(
            self.client.access.requester().cloned().map_or(Origin::Broker, Origin::Client),
            self.frame.clone(),
        );
        self.forwarded(reply, codes)
    }

    /// Like [`Call::controller`], after `screen` has had the chance to change the request or to respond.
    pub(super) fn screened<Req: Decodable + Encodable, Res: Decodable + Encodable + 'static>(
        mut self,
        screen: fn(&Context, i16, &mut Req) -> Option<Res>,
        codes: CodesOf<Res>,
        out: &mut Outbox,
    ) -> RequestOutcome {
        let version = self.responder.version;
        let mut request = match self.decode() {
            Ok(request) => request,
            Err(reason) => return RequestOutcome::Close(reason),
        };
        if let Some(response) = screen(&self.ctx, version, &mut request) {
            return self.responder.respond(&response, codes, out);
        }

        let mut frame = bytes::BytesMut::from(&self.frame[..self.body_start]);
        if let Err(error) = request.encode(&mut frame, version) {
            return RequestOutcome::Close(format!("cannot forward the request: {error}"));
        }
        self.frame = frame.freeze();
        self.controller(codes)
    }

    /// Passes another broker's request to the controller in this process (only in ZooKeeper mode). The sender
    /// needs the ClusterAction permission.
    pub(super) fn controller_here<Res: Decodable + Encodable + 'static>(
        self,
        error_response: fn(i16) -> Res,
        codes: CodesOf<Res>,
        out: &mut Outbox,
    ) -> RequestOutcome {
        if !self.client.access.may(Operation::ClusterAction, Resource::CLUSTER) {
            let response = error_response(ErrorCode::CLUSTER_AUTHORIZATION_FAILED.code());
            return self.responder.respond(&response, codes, out);
        }

        let reply = self.ctx.controller.call_local(self.frame.clone());
        self.forwarded(reply, codes)
    }

    fn forwarded<Res: Decodable + 'static>(
        self,
        reply: ControllerCall,
        codes: CodesOf<Res>,
    ) -> RequestOutcome {
        let Self { ctx, responder, .. } = self;
        RequestOutcome::Exclusive(Box::pin(async move {
            let reply = match reply.await {
                Ok(reply) => reply,
                Err(e) => {
                    tracing::warn!("cannot forward request {}: {e}", responder.correlation_id);
                    return None;
                }
            };

            // Wait until this broker has applied the change, so that the client's next request sees it.
            ctx.metadata.wait_for(reply.committed_offset).await;

            error_codes::record_frame(responder.key, responder.version, &reply.response, codes);
            if let Ok((_, body)) = parse_response_header(responder.key, responder.version, &reply.response) {
                results::report_body(responder.key, responder.version, &reply.response[body..]);
            }

            let mut out = Outbox::new();
            let mark = out.begin_frame();
            out.buffer().extend_from_slice(&reply.response);
            out.end_frame(mark);
            Some(out)
        }))
    }

    fn decode<Req: Decodable>(&self) -> Result<Req, String> {
        let Responder { key, version, .. } = self.responder;
        guard::decode_checked(version, self.frame.slice(self.body_start..))
            .map_err(|e| format!("undecodable request: API key {key} version {version}: {e}"))
    }
}

/// Frames and encodes the response to one request.
#[derive(Clone, Copy)]
struct Responder {
    key: i16,
    version: i16,
    correlation_id: i32,
}

impl Responder {
    /// Writes the response now.
    fn respond<R: Encodable>(self, response: &R, codes: CodesOf<R>, out: &mut Outbox) -> RequestOutcome {
        match self.encode(response, codes, out) {
            Ok(()) => RequestOutcome::Responded,
            Err(reason) => RequestOutcome::Close(reason),
        }
    }

    /// Polls the response future once, and writes the response if it is ready, as most are. Otherwise the
    /// request is parked.
    fn respond_when_ready<R: Encodable + 'static>(
        self,
        mut response: Pin<Box<dyn Future<Output = R> + Send>>,
        codes: CodesOf<R>,
        out: &mut Outbox,
    ) -> RequestOutcome {
        // A no-op waker is enough: if the future is pending, the connection polls it again with a real waker.
        match response.as_mut().poll(&mut task::Context::from_waker(Waker::noop())) {
            Poll::Ready(response) => self.respond(&response, codes, out),
            Poll::Pending => RequestOutcome::Exclusive(Box::pin(async move {
                let mut out = Outbox::new();
                let encoded = self.encode(&response.await, codes, &mut out);
                match encoded {
                    Ok(()) => Some(out),
                    Err(reason) => {
                        tracing::error!("{reason}");
                        None
                    }
                }
            })),
        }
    }

    /// Encodes a response as one frame. If encoding fails, nothing is added to `out`.
    fn encode<R: Encodable>(self, response: &R, codes: CodesOf<R>, out: &mut Outbox) -> Result<(), String> {
        let Self { key, version, correlation_id } = self;
        error_codes::record_response(response, codes);

        let flexible = versions::response_header_version(key, version) == 1;
        let mark = begin_response(out, correlation_id, flexible);
        let start = out.buffer().len();
        let encoded = response.encode(out.buffer(), version);

        let reason = match encoded {
            Ok(()) if out.buffer().len() - start <= long_response::MAX_BYTES => {
                results::report_body(key, version, &out.buffer()[start..]);
                out.end_frame(mark);
                return Ok(());
            }
            Ok(()) => "it is too large".to_owned(),
            Err(e) => e.to_string(),
        };

        out.cancel_frame(mark);
        Err(format!("API key {key} version {version}: the response cannot be encoded: {reason}"))
    }
}
