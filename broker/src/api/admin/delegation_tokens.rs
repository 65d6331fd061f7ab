//! CreateDelegationToken, RenewDelegationToken, ExpireDelegationToken and DescribeDelegationToken (keys 38 to 41), KIP-48.
//!
//! The controller changes tokens. This broker first checks how the client has authenticated: a controller of Apache Kafka
//! does not.

use std::sync::Arc;

use metadata::tokens::{self, TokenLogins, TokenRequest, may_ask};
use protocol::messages::{DescribeDelegationTokenRequest, DescribeDelegationTokenResponse};
use protocol::{Encodable, ErrorCode};

use crate::api::Client;
use crate::cluster::controller_channel::{ControllerChannel, Origin, send};
use crate::context::Context;
use crate::metadata_cache::MetadataCache;

/// The parts of the broker that a change of a token needs.
pub(crate) struct TokenChanges {
    controller: Arc<dyn ControllerChannel>,
    metadata: Arc<MetadataCache>,
}

impl TokenChanges {
    pub(crate) fn of(ctx: &Context) -> Self {
        Self { controller: ctx.controller.clone(), metadata: ctx.metadata.clone() }
    }
}

/// Lets the controller change a token.
pub(crate) async fn change<Q>(parts: TokenChanges, client: Client, request: Q) -> Q::Response
where
    Q: TokenRequest + Encodable,
{
    let version = client.version;
    let principal = client.access.requester().map(|requester| (*requester.principal).clone()).unwrap_or_default();
    let Some(requester) = client.access.requester().cloned().filter(|_| may_ask(&principal)) else {
        return request.refused(version, &principal, ErrorCode::DELEGATION_TOKEN_REQUEST_NOT_ALLOWED);
    };
    let TokenChanges { controller, metadata } = parts;
    match send(&*controller, Origin::Client(requester), version, &client.client_id, &request).await {
        Ok((response, committed_offset)) => {
            metadata.wait_for(committed_offset).await;
            response
        }
        Err(error) => request.refused(version, &principal, error.code()),
    }
}

/// Shows the tokens that the client may see.
pub(crate) fn describe(
    ctx: &Context,
    client: &Client,
    request: &DescribeDelegationTokenRequest,
) -> DescribeDelegationTokenResponse {
    let settings = ctx.tokens.as_ref().map(TokenLogins::settings);
    tokens::describe((settings, &ctx.metadata.image()), &client.access, client.version, request)
}
