//! CreateDelegationToken, RenewDelegationToken, ExpireDelegationToken and DescribeDelegationToken (keys 38 to
//! 41).
//!
//! [`crate::decide`] has the rules for creating, renewing and expiring tokens, and [`metadata::tokens`]
//! describes them. This module authorizes the requests. It also attaches the sender's principal and the
//! wall-clock time, which the decisions need.

use bytes::Bytes;
use metadata::authorizer::Access;
use metadata::tokens::{
    TokenLogins, TokenRequest, describe as describe_tokens, may_create, may_use_token_apis, owner,
};
use net::wall_ms;
use protocol::messages::{
    CreateDelegationTokenRequest, DescribeDelegationTokenRequest, ExpireDelegationTokenRequest,
    RenewDelegationTokenRequest,
};
use protocol::request::RequestHeader;
use protocol::{ErrorCode, Principal};

use super::{author, decode, encode, invalid};
use crate::event::{Attributed, DecidedResponse, Request, Response};
use crate::handle::{ControllerHandle, EncodedResponse, InvalidRequest};

/// A request that changes a token.
pub(crate) trait Change: TokenRequest {
    /// Whether the ACLs allow the request.
    fn is_allowed(&self, _access: &Access, _by: &Principal) -> bool {
        true
    }
}

impl Change for CreateDelegationTokenRequest {
    fn is_allowed(&self, access: &Access, by: &Principal) -> bool {
        may_create(access, by, &owner(self, by))
    }
}

impl Change for RenewDelegationTokenRequest {}

impl Change for ExpireDelegationTokenRequest {}

/// Authorizes a request, and adds its principal and the current time.
///
/// # Errors
/// The error response for an unauthorized request.
pub(crate) fn attribute<Q: Change>(
    access: &Access,
    version: i16,
    request: Q,
) -> Result<Attributed<Q>, Q::Response> {
    let by = access.requester().map_or_else(Principal::anonymous, |client| (*client.principal).clone());
    if !may_use_token_apis(&by) {
        return Err(request.rejection(version, &by, ErrorCode::DELEGATION_TOKEN_REQUEST_NOT_ALLOWED));
    }
    if !request.is_allowed(access, &by) {
        return Err(request.rejection(version, &by, ErrorCode::DELEGATION_TOKEN_AUTHORIZATION_FAILED));
    }
    Ok(Attributed { request, by, at_ms: wall_ms() })
}

/// Passes a token change to the controller's loop.
pub(super) async fn change<Q>(
    controller: &ControllerHandle,
    access: &Access,
    header: &RequestHeader,
    body: Bytes,
) -> Result<EncodedResponse, InvalidRequest>
where
    Q: Change,
    Attributed<Q>: Into<Request>,
    Q::Response: TryFrom<Response>,
{
    let version = header.api_version;
    let attributed = match attribute::<Q>(access, version, decode(header, body)?) {
        Ok(attributed) => attributed,
        Err(response) => return encode(header, &response),
    };
    let DecidedResponse { response, committed_offset, is_rejected } =
        controller.decide(version, attributed.into(), Some(author(access, header))).await;
    let response = Q::Response::try_from(response)
        .map_err(|_| invalid(header, "the response belongs to a different API"))?;
    Ok(EncodedResponse { committed_offset, is_rejected, ..encode(header, &response)? })
}

/// Describes the tokens that the client may see.
pub(super) fn describe(
    controller: &ControllerHandle,
    access: &Access,
    header: &RequestHeader,
    body: Bytes,
) -> Result<EncodedResponse, InvalidRequest> {
    let request: DescribeDelegationTokenRequest = decode(header, body)?;
    let settings = controller.shared().tokens.as_ref().map(TokenLogins::settings);
    encode(header, &describe_tokens((settings, &controller.image()), access, header.api_version, &request))
}
