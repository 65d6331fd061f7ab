//! Delegation tokens (KIP-48).

use bytes::Bytes;
use protocol::messages::create_delegation_token_request::CreatableRenewers;
use protocol::messages::describe_delegation_token_request::DescribeDelegationTokenOwner;
use protocol::messages::{
    CreateDelegationTokenRequest, DescribeDelegationTokenRequest, ExpireDelegationTokenRequest,
    RenewDelegationTokenRequest,
};
use protocol::{Principal, StrBytes};

use super::Admin;
use crate::client::accepted;
use crate::error::Result;
use crate::target::Target;
use crate::text::text;

/// A delegation token. Times are milliseconds since 1970.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct DelegationToken {
    /// The token id, which is the username when authenticating with the token.
    pub id: String,
    /// The token's HMAC. Its Base64 encoding is the password.
    pub hmac: Bytes,
    /// The principal that the token authenticates as.
    pub owner: Principal,
    /// The principal that requested the token. Brokers before Kafka 3.3 leave it empty.
    pub requester: Principal,
    /// Who can renew it, besides the owner.
    pub renewers: Vec<Principal>,
    /// When it was issued.
    pub issued_at: i64,
    /// When it expires unless it is renewed.
    pub expires_at: i64,
    /// The end of its maximum lifetime, beyond which it cannot be renewed.
    pub ends_at: i64,
}

fn principal(kind: &StrBytes, name: &StrBytes) -> Principal {
    Principal { kind: kind.to_string(), ..Principal::user(&**name) }
}

impl Admin {
    /// Creates a token for `owner`, or by default for this client's principal. Without `lifetime_ms`, the
    /// brokers' maximum lifetime applies.
    ///
    /// ```no_run
    /// # async fn example(admin: minikafka_client::Admin) -> minikafka_client::Result<()> {
    /// let token = admin.create_delegation_token(None, &[], None).await?;
    /// println!("{} can be used until {}", token.id, token.expires_at);
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    ///
    /// Delegation tokens are disabled, or token requests are not allowed on this connection. Setting
    /// `owner` fails on brokers before Kafka 3.3.
    pub async fn create_delegation_token(
        &self,
        owner: Option<&Principal>,
        renewers: &[Principal],
        lifetime_ms: Option<i64>,
    ) -> Result<DelegationToken> {
        let all = renewers.iter().map(|renewer| {
            CreatableRenewers::default()
                .with_principal_type(text(&renewer.kind))
                .with_principal_name(text(&renewer.name))
        });
        let request = |version| {
            let request = CreateDelegationTokenRequest::default()
                .with_renewers(all.clone().collect())
                .with_max_lifetime_ms(lifetime_ms.unwrap_or(-1));
            match owner {
                // Versions before 3 have no owner fields, so encoding this request fails for those versions.
                Some(owner) => request
                    .with_owner_principal_type(Some(text(&owner.kind)))
                    .with_owner_principal_name(Some(text(&owner.name))),
                None if version >= 3 => {
                    request.with_owner_principal_type(None).with_owner_principal_name(None)
                }
                None => request,
            }
        };

        let response = self.client.call_as(Target::Any, request).await?;
        let (node, made) = (response.node, response.body);
        accepted("CreateDelegationToken", &node, made.error_code, None)?;

        Ok(DelegationToken {
            id: made.token_id.to_string(),
            hmac: made.hmac,
            owner: principal(&made.principal_type, &made.principal_name),
            requester: principal(&made.token_requester_principal_type, &made.token_requester_principal_name),
            renewers: renewers.to_vec(),
            issued_at: made.issue_timestamp_ms,
            expires_at: made.expiry_timestamp_ms,
            ends_at: made.max_timestamp_ms,
        })
    }

    /// Renews a token for `period_ms`, or for the brokers' default period. Returns the new expiry time.
    ///
    /// ```no_run
    /// # async fn example(admin: minikafka_client::Admin) -> minikafka_client::Result<()> {
    /// let token = admin.create_delegation_token(None, &[], None).await?;
    /// let ends_at = admin.renew_delegation_token(&token.hmac, Some(3_600_000)).await?;
    /// println!("{} can be used until {ends_at}", token.id);
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    ///
    /// There is no such token, or this client's principal may not renew it.
    pub async fn renew_delegation_token(&self, hmac: &[u8], period_ms: Option<i64>) -> Result<i64> {
        let request = RenewDelegationTokenRequest::default()
            .with_hmac(Bytes::copy_from_slice(hmac))
            .with_renew_period_ms(period_ms.unwrap_or(-1));
        let response = self.client.send(Target::Any, &request).await?;
        accepted("RenewDelegationToken", &response.node, response.body.error_code, None)?;
        Ok(response.body.expiry_timestamp_ms)
    }

    /// Expires a token after `period_ms`, or immediately with `None`. Returns the new expiry time.
    ///
    /// ```no_run
    /// # async fn example(admin: minikafka_client::Admin) -> minikafka_client::Result<()> {
    /// for token in admin.describe_delegation_tokens(None).await? {
    ///     admin.expire_delegation_token(&token.hmac, None).await?;
    /// }
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    ///
    /// There is no such token, or this client's principal may not expire it.
    pub async fn expire_delegation_token(&self, hmac: &[u8], period_ms: Option<i64>) -> Result<i64> {
        let request = ExpireDelegationTokenRequest::default()
            .with_hmac(Bytes::copy_from_slice(hmac))
            .with_expiry_time_period_ms(period_ms.unwrap_or(-1));
        let response = self.client.send(Target::Any, &request).await?;
        accepted("ExpireDelegationToken", &response.node, response.body.error_code, None)?;
        Ok(response.body.expiry_timestamp_ms)
    }

    /// Describes the tokens of these owners. `None` selects all tokens that this client's principal may see.
    ///
    /// # Errors
    ///
    /// Delegation tokens are disabled, or no broker responds in time.
    pub async fn describe_delegation_tokens(
        &self,
        owners: Option<&[Principal]>,
    ) -> Result<Vec<DelegationToken>> {
        let owners = owners.map(|owners| {
            let owners = owners.iter().map(|owner| {
                DescribeDelegationTokenOwner::default()
                    .with_principal_type(text(&owner.kind))
                    .with_principal_name(text(&owner.name))
            });
            owners.collect()
        });
        let request = DescribeDelegationTokenRequest::default().with_owners(owners);
        let response = self.client.send(Target::Any, &request).await?;
        accepted("DescribeDelegationToken", &response.node, response.body.error_code, None)?;

        let tokens = response.body.tokens.into_iter().map(|found| DelegationToken {
            id: found.token_id.to_string(),
            hmac: found.hmac,
            owner: principal(&found.principal_type, &found.principal_name),
            requester: principal(
                &found.token_requester_principal_type,
                &found.token_requester_principal_name,
            ),
            renewers: found
                .renewers
                .iter()
                .map(|r| principal(&r.principal_type, &r.principal_name))
                .collect(),
            issued_at: found.issue_timestamp,
            expires_at: found.expiry_timestamp,
            ends_at: found.max_timestamp,
        });
        Ok(tokens.collect())
    }
}
