//! Delegation tokens (KIP-48): an authenticated client creates a token, with which others can authenticate as
//! that client.
//!
//! A token's id is public. Its secret is the HMAC of the id, keyed with `delegation.token.secret.key`. The
//! HMAC is never stored, because every node can compute it. The SCRAM password is the HMAC in base64.
//!
//! Invariants: a client that authenticated with a token can neither create nor describe tokens. Tokens are
//! disabled if no secret key is configured.

use std::collections::HashMap;
use std::fmt;
use std::sync::{Arc, Mutex, PoisonError};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use protocol::acl::{Operation, ResourceType};
use protocol::messages::describe_delegation_token_response::{
    DescribedDelegationToken, DescribedDelegationTokenRenewer,
};
use protocol::messages::{
    CreateDelegationTokenRequest, CreateDelegationTokenResponse, DescribeDelegationTokenRequest,
    DescribeDelegationTokenResponse, ExpireDelegationTokenRequest, ExpireDelegationTokenResponse,
    RenewDelegationTokenRequest, RenewDelegationTokenResponse,
};
use protocol::records::{DelegationTokenRecord, UserScramCredentialRecord};
use protocol::scram::{ITERATIONS, ScramMechanism, TokenLogin};
use protocol::{ErrorCode, Principal, Request, StrBytes};
use subtle::ConstantTimeEq;

use crate::MetadataImage;
use crate::authorizer::{Access, Resource};
use crate::config::{StaticConfig, Value};

/// The first API version whose responses include the token requester. In earlier versions, the requester is
/// always the owner.
const WITH_REQUESTER: i16 = 3;
/// The length of a token's SCRAM salt, in bytes.
const SALT_BYTES: usize = 16;

/// The settings of delegation tokens.
#[derive(Clone, PartialEq, Eq)]
pub struct TokenSettings {
    key: Arc<str>,
    /// `delegation.token.max.lifetime.ms`: after this time, a token cannot be renewed.
    pub max_lifetime_ms: i64,
    /// `delegation.token.expiry.time.ms`: how long a token is valid without renewal.
    pub expiry_time_ms: i64,
    /// `delegation.token.expiry.check.interval.ms`.
    pub check_interval_ms: i64,
}

impl fmt::Debug for TokenSettings {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "tokens for {} ms, and {} ms at most", self.expiry_time_ms, self.max_lifetime_ms)
    }
}

impl TokenSettings {
    /// Reads the settings. Returns `None` if no secret key is set, which disables tokens.
    pub fn of(properties: &StaticConfig) -> Option<Self> {
        // `delegation.token.master.key` is the name that the property had before Kafka 2.8.
        let names = match properties.is_zookeeper_mode() {
            true => &["delegation.token.secret.key", "delegation.token.master.key"][..],
            false => &["delegation.token.secret.key"],
        };
        let mut keys = names.iter().filter_map(|name| properties.original(name)).map(str::trim);
        let key = keys.find(|key| !key.is_empty())?;

        let ms = |name: &str| match properties.value(name) {
            Some(Value::Integer(ms)) => ms,
            _ => 0,
        };
        Some(Self {
            key: key.into(),
            max_lifetime_ms: ms("delegation.token.max.lifetime.ms"),
            expiry_time_ms: ms("delegation.token.expiry.time.ms"),
            check_interval_ms: ms("delegation.token.expiry.check.interval.ms"),
        })
    }

    /// Computes the HMAC of the token with this id, which is the token's secret.
    pub fn hmac(&self, id: &str) -> Vec<u8> {
        ScramMechanism::Sha512.hmac(self.key.as_bytes(), id.as_bytes())
    }

    /// Finds the token with this HMAC. Like a DescribeDelegationToken request, the search computes the HMAC
    /// of each token in turn.
    pub fn find<'a>(&self, image: &'a MetadataImage, hmac: &[u8]) -> Option<&'a Arc<DelegationTokenRecord>> {
        image.tokens.values().find(|token| bool::from(self.hmac(&token.token_id).ct_eq(hmac)))
    }

    /// Derives the SCRAM credential of a token. This takes a few milliseconds.
    fn credential(&self, mechanism: ScramMechanism, id: &str) -> UserScramCredentialRecord {
        let password = STANDARD.encode(self.hmac(id));
        // Derive the salt from the secret key, so that it is unpredictable but the same on every node.
        let mut salt = mechanism.hmac(self.key.as_bytes(), format!("salt of {id}").as_bytes());
        salt.truncate(SALT_BYTES);
        let salted = mechanism.salted_password(password.as_bytes(), &salt, ITERATIONS.0);
        mechanism.credential(id.to_owned(), salt.into(), &salted, ITERATIONS.0)
    }
}

/// Provides the SCRAM credentials of tokens. Credentials are cached, because they are expensive to derive and
/// unauthenticated clients can trigger a lookup.
#[derive(Debug)]
pub struct TokenLogins {
    settings: TokenSettings,
    known: Mutex<HashMap<(i8, String), Arc<UserScramCredentialRecord>>>,
}

impl TokenLogins {
    /// Starts with an empty cache.
    pub fn new(settings: TokenSettings) -> Self {
        Self { settings, known: Mutex::default() }
    }

    /// The settings.
    pub fn settings(&self) -> &TokenSettings {
        &self.settings
    }

    /// Returns the delegation token with this id and its SCRAM credential, which is derived once and cached.
    pub fn find(&self, image: &MetadataImage, mechanism: ScramMechanism, id: &str) -> Option<TokenLogin> {
        let token = image.tokens.get(id)?.clone();
        let key = (mechanism.code(), id.to_owned());
        let known = || self.known.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(credential) = known().get(&key) {
            return Some((token, credential.clone()));
        }

        let credential = Arc::new(self.settings.credential(mechanism, id));
        let mut known = known();
        // A token has at most two cached credentials, one per mechanism. Any further cache entries belong to
        // removed tokens.
        if known.len() >= 2 * image.tokens.len() {
            known.retain(|(_, id), _| image.tokens.contains_key(id));
        }
        known.insert(key, credential.clone());
        Some((token, credential))
    }
}

/// Whether a client may send delegation token requests: it must have authenticated, and not with a token.
pub fn may_use_token_apis(client: &Principal) -> bool {
    !client.token_authenticated && *client != Principal::anonymous()
}

/// Returns whether the client is the token's owner or one of its renewers.
pub fn may_renew(token: &DelegationTokenRecord, client: &Principal) -> bool {
    let client = client.to_string();
    token.owner == client || token.renewers.contains(&client)
}

/// Whether the client is the token's owner, its requester or one of its renewers.
fn involves(token: &DelegationTokenRecord, client: &Principal) -> bool {
    may_renew(token, client) || token.requester == client.to_string()
}

/// Returns the owner of the requested token: the principal named in the request, or else the requester `by`.
pub fn owner(request: &CreateDelegationTokenRequest, by: &Principal) -> Principal {
    match request.owner_principal_name.as_deref().filter(|name| !name.is_empty()) {
        None => by.clone(),
        Some(name) => {
            let kind = request.owner_principal_type.as_deref().unwrap_or_default().to_owned();
            Principal { kind, ..Principal::user(name) }
        }
    }
}

/// Whether `by` may create a token for `owner`. No ACL is needed if they are the same principal.
pub fn may_create(access: &Access, by: &Principal, owner: &Principal) -> bool {
    (&owner.kind, &owner.name) == (&by.kind, &by.name) || may(access, Operation::CreateTokens, owner)
}

fn may(access: &Access, operation: Operation, owner: &Principal) -> bool {
    access.may(operation, Resource { kind: ResourceType::User, name: &owner.to_string() })
}

/// A request that creates, renews or expires a delegation token.
pub trait TokenRequest: Request {
    /// The error response for a request that is rejected before any token is looked up.
    fn rejection(&self, version: i16, by: &Principal, code: ErrorCode) -> Self::Response;
}

impl TokenRequest for CreateDelegationTokenRequest {
    fn rejection(&self, version: i16, by: &Principal, code: ErrorCode) -> CreateDelegationTokenResponse {
        created(version, &owner(self, by), by)
            .with_error_code(code.code())
            .with_issue_timestamp_ms(-1)
            .with_expiry_timestamp_ms(-1)
            .with_max_timestamp_ms(-1)
    }
}

impl TokenRequest for RenewDelegationTokenRequest {
    fn rejection(&self, _version: i16, _by: &Principal, code: ErrorCode) -> RenewDelegationTokenResponse {
        RenewDelegationTokenResponse::default().with_error_code(code.code()).with_expiry_timestamp_ms(-1)
    }
}

impl TokenRequest for ExpireDelegationTokenRequest {
    fn rejection(&self, _version: i16, _by: &Principal, code: ErrorCode) -> ExpireDelegationTokenResponse {
        ExpireDelegationTokenResponse::default().with_error_code(code.code()).with_expiry_timestamp_ms(-1)
    }
}

fn text(text: &str) -> StrBytes {
    StrBytes::from_string(text.to_owned())
}

/// Builds a CreateDelegationToken response with only the owner and requester set. The caller adds the token
/// or an error.
pub fn created(version: i16, owner: &Principal, by: &Principal) -> CreateDelegationTokenResponse {
    let response = CreateDelegationTokenResponse::default()
        .with_principal_type(text(&owner.kind))
        .with_principal_name(text(&owner.name));
    match version >= WITH_REQUESTER {
        true => response
            .with_token_requester_principal_type(text(&by.kind))
            .with_token_requester_principal_name(text(&by.name)),
        false => response,
    }
}

/// Builds the DescribeDelegationToken response: the requested tokens that the client may see, with their
/// HMACs.
pub fn describe(
    (settings, image): (Option<&TokenSettings>, &MetadataImage),
    access: &Access,
    version: i16,
    request: &DescribeDelegationTokenRequest,
) -> DescribeDelegationTokenResponse {
    let reject = |code: ErrorCode| DescribeDelegationTokenResponse::default().with_error_code(code.code());
    let Some(client) =
        access.requester().map(|requester| &*requester.principal).filter(|p| may_use_token_apis(p))
    else {
        return reject(ErrorCode::DELEGATION_TOKEN_REQUEST_NOT_ALLOWED);
    };
    let Some(settings) = settings else { return reject(ErrorCode::DELEGATION_TOKEN_AUTH_DISABLED) };

    let owners = request.owners.as_ref().map(|owners| {
        let principal = |kind: &str, name: &str| Principal { kind: kind.to_owned(), ..Principal::user(name) };
        owners.iter().map(|one| principal(&one.principal_type, &one.principal_name)).collect::<Vec<_>>()
    });
    let is_requested = |token: &DelegationTokenRecord| {
        owners.as_ref().is_none_or(|owners| owners.iter().any(|owner| involves(token, owner)))
    };
    let may_see = |token: &DelegationTokenRecord| {
        let id = Resource { kind: ResourceType::DelegationToken, name: &token.token_id };
        involves(token, client)
            || access.may(Operation::Describe, id)
            || Principal::parse(&token.owner)
                .is_some_and(|owner| may(access, Operation::DescribeTokens, &owner))
    };

    let tokens = image.tokens.values().filter(|token| is_requested(token) && may_see(token));
    let tokens = tokens.map(|token| described(settings, version, token));
    DescribeDelegationTokenResponse::default().with_tokens(tokens.collect())
}

fn described(
    settings: &TokenSettings,
    version: i16,
    token: &DelegationTokenRecord,
) -> DescribedDelegationToken {
    let principal = |text: &str| Principal::parse(text).unwrap_or_default();
    let renewers = token.renewers.iter().map(|renewer| {
        let renewer = principal(renewer);
        DescribedDelegationTokenRenewer::default()
            .with_principal_type(text(&renewer.kind))
            .with_principal_name(text(&renewer.name))
    });

    let (owner, by) = (principal(&token.owner), principal(&token.requester));
    let described = DescribedDelegationToken::default()
        .with_principal_type(text(&owner.kind))
        .with_principal_name(text(&owner.name))
        .with_issue_timestamp(token.issue_timestamp)
        .with_expiry_timestamp(token.expiration_timestamp)
        .with_max_timestamp(token.max_timestamp)
        .with_token_id(text(&token.token_id))
        .with_hmac(settings.hmac(&token.token_id).into())
        .with_renewers(renewers.collect());

    match version >= WITH_REQUESTER {
        true => described
            .with_token_requester_principal_type(text(&by.kind))
            .with_token_requester_principal_name(text(&by.name)),
        false => described,
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;
    use std::net::{IpAddr, Ipv4Addr};

    use protocol::messages::describe_delegation_token_request::DescribeDelegationTokenOwner;
    use protocol::records::AccessControlEntryRecord;

    use super::*;
    use crate::authorizer::{Authorizer, Requester};
    use crate::config::authorizer::AuthorizerSettings;

    fn settings() -> TokenSettings {
        let key = ("delegation.token.secret.key".to_owned(), "golden-secret-key".to_owned());
        TokenSettings::of(&StaticConfig::new(BTreeMap::from([key])).unwrap()).unwrap()
    }

    fn image() -> MetadataImage {
        let mut image = MetadataImage::empty();
        for (id, owner) in [("gBAU5rFiR8qiBXI43YdGJw", "User:ann"), ("b", "User:bob")] {
            let token = DelegationTokenRecord {
                owner: owner.to_owned(),
                requester: format!("{owner}-agent"),
                renewers: vec!["User:eve".to_owned()],
                token_id: id.to_owned(),
                ..DelegationTokenRecord::default()
            };
            image.tokens.insert(id.to_owned(), Arc::new(token));
        }
        image
    }

    /// Apache Kafka gave this token this secret.
    #[test]
    fn token_hmac_matches_kafka() {
        let settings = settings();
        let hmac = settings.hmac("gBAU5rFiR8qiBXI43YdGJw");
        assert_eq!(
            STANDARD.encode(&hmac),
            "DhqZeg6HWDGl0fFjjzWS+E4uqhuuJ3MO0G8QJmqEMS8aQ8AdJqKsp/yeTOL+XzMPumP/WtaYgPgrWHsiWfSozg=="
        );
        assert_eq!(settings.find(&image(), &hmac).unwrap().owner, "User:ann");
        assert!(settings.find(&image(), b"x").is_none());
        assert!(!format!("{settings:?}").contains("golden"));
        assert_eq!(TokenSettings::of(&StaticConfig::default()), None);
    }

    #[test]
    fn cached_scram_credentials_of_a_removed_token_are_dropped() {
        let (logins, mut image) = (TokenLogins::new(settings()), image());
        let find = |image: &MetadataImage, id| logins.find(image, ScramMechanism::Sha256, id);
        let (token, first) = find(&image, "b").unwrap();
        assert_eq!((&*token.owner, first.iterations), ("User:bob", 4096));
        assert!(Arc::ptr_eq(&first, &find(&image, "b").unwrap().1));
        image.tokens.remove("b");
        assert!(find(&image, "b").is_none());
        logins.find(&image, ScramMechanism::Sha256, "gBAU5rFiR8qiBXI43YdGJw");
        logins.find(&image, ScramMechanism::Sha512, "gBAU5rFiR8qiBXI43YdGJw");
        assert_eq!(logins.known.lock().unwrap().len(), 2);
    }

    fn seen(
        client: Principal,
        acls: &[(ResourceType, &str, Operation)],
        owners: Option<&[&str]>,
    ) -> Vec<String> {
        let acls = acls.iter().map(|(kind, name, operation)| {
            Arc::new(AccessControlEntryRecord {
                resource_type: kind.code(),
                resource_name: (*name).to_owned(),
                pattern_type: 3,
                principal: client.to_string(),
                host: "*".to_owned(),
                operation: operation.code(),
                permission_type: 3,
                ..AccessControlEntryRecord::default()
            })
        });
        let acls: Vec<_> = acls.collect();
        let authorizer = Authorizer::new(Arc::new(AuthorizerSettings::default()), &acls);
        let requester = Requester { principal: Arc::new(client), host: IpAddr::V4(Ipv4Addr::LOCALHOST) };
        let access = Access::new(Some(Arc::new(authorizer)), requester, 41);
        let owners = owners.map(|names| {
            let owner = |name: &&str| {
                DescribeDelegationTokenOwner::default()
                    .with_principal_type(text("User"))
                    .with_principal_name(text(name))
            };
            names.iter().map(owner).collect()
        });
        let request = DescribeDelegationTokenRequest::default().with_owners(owners);
        let response = describe((Some(&settings()), &image()), &access, 3, &request);
        match response.error_code {
            0 => response.tokens.iter().map(|token| token.principal_name.to_string()).collect(),
            code => vec![code.to_string()],
        }
    }

    #[test]
    fn describing_the_tokens_of_other_principals_requires_an_acl() {
        let (ann, dan) = (Principal::user("ann"), Principal::user("dan"));
        assert_eq!(seen(ann.clone(), &[], None), ["ann"]);
        assert_eq!(seen(ann.clone(), &[], Some(&["bob"])), [""; 0]);
        assert_eq!(seen(Principal::user("eve"), &[], Some(&["eve"])), ["bob", "ann"]);
        assert_eq!(seen(Principal::user("ann-agent"), &[], None), ["ann"]);
        assert_eq!(seen(dan.clone(), &[], None), [""; 0]);
        let by_owner = (ResourceType::User, "User:ann", Operation::DescribeTokens);
        assert_eq!(seen(dan.clone(), &[by_owner], None), ["ann"]);
        let by_id = (ResourceType::DelegationToken, "b", Operation::Describe);
        assert_eq!(seen(dan, &[by_id], None), ["bob"]);
        let with_token = Principal { token_authenticated: true, ..ann };
        assert_eq!(seen(with_token, &[], None), ["64"]);
        assert_eq!(seen(Principal::anonymous(), &[], None), ["64"]);
    }
}
