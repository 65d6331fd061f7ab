//! CreateDelegationToken, RenewDelegationToken, ExpireDelegationToken and DescribeDelegationToken (keys 38 to
//! 41), KIP-48.
//!
//! The controller creates, renews and expires tokens. Before forwarding such a request, the broker checks how
//! the client authenticated, because an Apache Kafka controller does not check that.

use std::sync::Arc;

use metadata::tokens::{self, TokenLogins, TokenRequest, may_use_token_apis};
use protocol::messages::{DescribeDelegationTokenRequest, DescribeDelegationTokenResponse};
use protocol::{Encodable, ErrorCode};

use crate::api::Client;
use crate::cluster::controller_channel::{ControllerChannel, Origin, send};
use crate::context::Context;
use crate::metadata_cache::MetadataCache;

/// The broker components that are needed to change a token.
pub(crate) struct TokenChanges {
    controller: Arc<dyn ControllerChannel>,
    metadata: Arc<MetadataCache>,
}

impl TokenChanges {
    pub(crate) fn of(ctx: &Context) -> Self {
        Self { controller: ctx.controller.clone(), metadata: ctx.metadata.clone() }
    }
}

/// Forwards a request that creates, renews or expires a token to the controller.
pub(crate) async fn change<Q>(parts: TokenChanges, client: Client, request: Q) -> Q::Response
where
    Q: TokenRequest + Encodable,
{
    // Only an authenticated client may change tokens, and only if it did not authenticate with a token.
    let version = client.version;
    let principal =
        client.access.requester().map(|requester| (*requester.principal).clone()).unwrap_or_default();
    let Some(requester) = client.access.requester().cloned().filter(|_| may_use_token_apis(&principal))
    else {
        return request.rejection(version, &principal, ErrorCode::DELEGATION_TOKEN_REQUEST_NOT_ALLOWED);
    };

    // Respond only after this broker has applied the change, so that a new token works here at once.
    let TokenChanges { controller, metadata } = parts;
    match send(&*controller, Origin::Client(requester), version, &client.client_id, &request).await {
        Ok((response, committed_offset)) => {
            metadata.wait_for(committed_offset).await;
            response
        }
        Err(error) => request.rejection(version, &principal, error.code()),
    }
}

/// Returns the tokens that the client is authorized to describe.
pub(crate) fn describe(
    ctx: &Context,
    client: &Client,
    request: &DescribeDelegationTokenRequest,
) -> DescribeDelegationTokenResponse {
    let settings = ctx.tokens.as_ref().map(TokenLogins::settings);
    tokens::describe((settings, &ctx.metadata.image()), &client.access, client.version, request)
}
