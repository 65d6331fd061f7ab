//! Authorizes requests, with one function for each API, named in the table of [`crate::api`].
//!
//! Each function removes the unauthorized parts from the request, and adds their errors to the response
//! afterwards, so most handlers need not know about ACLs. Produce, Fetch, Metadata and the APIs that describe
//! topics use [`Access`] directly.
//!
//! The required permissions follow Kafka's `KafkaApis`.
//!
//! Invariants:
//! - Nothing is opened, compiled or stored for a request before it is authorized. For example, a broker
//!   authorizes a change to its own configuration before it opens a keystore, instead of leaving that to the
//!   controller. And a Fetch with an unauthorized partition gets no session.
//! - A transactional Produce is authorized before the coordinator is contacted, so an unauthorized client
//!   cannot add a partition to a transaction.
//!
//! The channel to the controller authorizes a request before it forwards it. The request carries the client's
//! principal and address, and the controller authorizes that client again.
//! The broker needs ClusterAction for the Envelope, unless it runs in the same process as the controller.
//! Until a controller has read all committed ACLs, it authorizes only super users.
//!
//! ACLs are indexed by principal and resource, so a decision reads only the relevant ones. Without an
//! authorizer, the cost per request is one flag check.

pub(crate) mod cluster;
pub(crate) mod groups;
pub(crate) mod offsets;
pub(crate) mod shares;
pub(crate) mod streams;
pub(crate) mod topics;
pub(crate) mod transactions;

use metadata::authorizer::{Access, Checked};
use protocol::ErrorCode;

pub(crate) const TOPIC: i16 = ErrorCode::TOPIC_AUTHORIZATION_FAILED.code();
const GROUP: i16 = ErrorCode::GROUP_AUTHORIZATION_FAILED.code();
const CLUSTER: i16 = ErrorCode::CLUSTER_AUTHORIZATION_FAILED.code();
const TRANSACTIONAL_ID: i16 = ErrorCode::TRANSACTIONAL_ID_AUTHORIZATION_FAILED.code();

/// An authorization function. Its arguments are the client's permissions, the request version and the
/// request.
pub(crate) type Check<Req, Res> = fn(&Access, i16, &mut Req) -> Checked<Res>;

/// Allows or denies a request as a whole. `denied` builds the error response.
fn whole<R>(is_allowed: bool, denied: impl FnOnce() -> R) -> Checked<R> {
    if is_allowed { Checked::Allowed } else { Checked::Rejected(denied()) }
}

/// Defines authorization functions for requests that need one permission, and have a top-level error code.
macro_rules! one_permission {
    ($($(#[$doc:meta])* $name:ident($request:ty) -> $response:ty: $operation:ident,
        |$parameter:ident| $resource:expr, $code:ident;)+) => {$(
        $(#[$doc])*
        pub(crate) fn $name(access: &Access, _version: i16, $parameter: &mut $request) -> Checked<$response> {
            whole(access.may(Operation::$operation, $resource), || {
                let mut denied = <$response>::default();
                denied.error_code = $code;
                denied
            })
        }
    )+};
}
use one_permission;
