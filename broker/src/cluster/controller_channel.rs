//! The broker's connection to the active controller.
//!
//! Requests are passed as Kafka frames (header and body). So the interface is the same whether the controller
//! is in this process or on another node, and an admin request is forwarded with exactly the bytes that the
//! client sent.

use std::future::Future;
use std::pin::Pin;

use bytes::{Bytes, BytesMut};
use metadata::authorizer::Requester;
use protocol::request::{RequestHeader, parse_response_header};
use protocol::{Encodable, ErrorCode, Request, guard};

/// The response of the controller.
#[derive(Clone, Debug)]
pub struct ControllerResponse {
    /// The response header and body.
    pub response: Bytes,
    /// The metadata offset of the change that the request has made, or -1 if it has changed nothing.
    pub committed_offset: i64,
}

/// No controller can be reached now.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the active controller cannot be reached")]
pub struct ControllerUnavailable;

/// A future that completes with the controller's response.
pub type ControllerCall =
    Pin<Box<dyn Future<Output = Result<ControllerResponse, ControllerUnavailable>> + Send>>;

/// The sender of a request.
#[derive(Clone, Debug, PartialEq)]
pub enum Origin {
    /// The broker itself, for example for its registration and its heartbeats.
    Broker,
    /// A client whose request is forwarded. The controller checks this client's permissions (Envelope,
    /// KIP-590).
    Client(Requester),
    /// The broker, on behalf of a client, as in automatic topic creation. The client did not send this
    /// request, but must have the permission for it.
    BrokerFor(Requester),
}

/// A connection to the active controller. It finds the controller by itself, and follows controller
/// failovers.
pub trait ControllerChannel: Send + Sync + 'static {
    /// Sends one request, header and body.
    fn call(&self, origin: Origin, request: Bytes) -> ControllerCall;

    /// Passes another broker's request to the controller in this process, which may not be the active one.
    /// This is used only in ZooKeeper mode, where ControlledShutdown, AlterPartition and AllocateProducerIds
    /// arrive on a broker listener.
    fn call_local(&self, _request: Bytes) -> ControllerCall {
        Box::pin(async { Err(ControllerUnavailable) })
    }

    /// Completes when the active controller may not know that this broker is alive: either the controller has
    /// changed since the last heartbeat, or the connection has ended. If a channel cannot detect these
    /// events, the future never completes.
    fn connection_lost(&self) -> Pin<Box<dyn Future<Output = ()> + Send + '_>> {
        Box::pin(std::future::pending())
    }

    /// Where the other brokers' lifelines report. Only a channel in ZooKeeper mode has this, because only
    /// there does a controller use the broker's listeners.
    fn ended_processes(&self) -> Option<&net::lifeline::EndedProcesses> {
        None
    }

    /// The broker epoch of this broker's newest registration. Only a channel in ZooKeeper mode has one,
    /// because it registers the broker again by itself, for example after a session expiry. Other channels
    /// return `None`.
    fn registered_epoch(&self) -> Option<i64> {
        None
    }

    /// In ZooKeeper mode, the timeout of this broker's session, which replaces `broker.session.timeout.ms`.
    fn session_timeout_ms(&self) -> Option<i64> {
        None
    }
}

/// The reason why a call has no usable response.
#[derive(Debug, thiserror::Error)]
pub(crate) enum CallError {
    #[error(transparent)]
    Unavailable(#[from] ControllerUnavailable),
    #[error("the controller's response cannot be read: {0}")]
    Malformed(String),
}

impl CallError {
    /// The error code for the client's response when the call failed.
    pub(crate) fn code(&self) -> ErrorCode {
        match self {
            Self::Unavailable(_) => ErrorCode::REQUEST_TIMED_OUT,
            Self::Malformed(_) => ErrorCode::UNKNOWN_SERVER_ERROR,
        }
    }
}

/// Sends a request to the controller and decodes the response. Also returns the metadata offset of the change
/// that the request has made ([`ControllerResponse::committed_offset`]).
pub(crate) async fn send<Req>(
    channel: &dyn ControllerChannel,
    origin: Origin,
    version: i16,
    client_id: &str,
    request: &Req,
) -> Result<(Req::Response, i64), CallError>
where
    Req: Request + Encodable,
{
    let malformed = |e: &dyn std::fmt::Display| CallError::Malformed(e.to_string());
    let mut bytes = BytesMut::new();
    RequestHeader::put(Req::KEY, version, 0, Some(client_id), &mut bytes);
    request.encode(&mut bytes, version).map_err(|e| malformed(&e))?;

    let reply = channel.call(origin, bytes.freeze()).await?;

    let (_, start) = parse_response_header(Req::KEY, version, &reply.response).map_err(|e| malformed(&e))?;
    let decoded = guard::decode_response::<Req>(version, reply.response.slice(start..));
    Ok((decoded.map_err(|e| malformed(&e))?, reply.committed_offset))
}
