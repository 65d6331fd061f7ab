//! Creates, renews and expires delegation tokens (KIP-48, KIP-373). [`metadata::tokens`] computes their
//! HMACs, and defines who may use them.

use metadata::tokens::{TokenSettings, created, may_renew, owner};
use protocol::messages::{
    CreateDelegationTokenRequest, ExpireDelegationTokenRequest, ExpireDelegationTokenResponse,
    RenewDelegationTokenRequest, RenewDelegationTokenResponse,
};
use protocol::records::{DelegationTokenRecord, Record, RemoveDelegationTokenRecord};
use protocol::{ErrorCode, Principal, StrBytes, base64_id};

use super::View;
use crate::entropy::Entropy;
use crate::event::{Attributed, Decision, Event};

/// The only type of principals that may renew a token.
const USER: &str = "User";
/// The maximum number of expired tokens that one decision removes.
const REMOVED_AT_ONCE: usize = 1_000;

/// Creates a token.
pub(super) fn create(
    view: View<'_>,
    entropy: &mut Entropy,
    version: i16,
    attributed: &Attributed<CreateDelegationTokenRequest>,
) -> Decision {
    let owner = owner(&attributed.request, &attributed.by);
    let response = created(version, &owner, &attributed.by);

    let new =
        settings(view).and_then(|settings| Ok((settings, new_token(settings, entropy, attributed, &owner)?)));
    match new {
        Ok((settings, token)) => {
            let response = response
                .with_issue_timestamp_ms(token.issue_timestamp)
                .with_expiry_timestamp_ms(token.expiration_timestamp)
                .with_max_timestamp_ms(token.max_timestamp)
                .with_token_id(StrBytes::from_string(token.token_id.clone()))
                .with_hmac(settings.hmac(&token.token_id).into());
            Decision::atomic(vec![token.into()], response)
        }
        Err(code) => Decision::response(response.with_error_code(code.code())),
    }
}

/// The token settings, or an error if tokens are disabled or the metadata version does not support them.
fn settings(view: View<'_>) -> Result<&TokenSettings, ErrorCode> {
    let settings = view.rules.tokens.as_ref().ok_or(ErrorCode::DELEGATION_TOKEN_AUTH_DISABLED)?;
    let version = view.image.features.metadata_version();
    if version.is_delegation_token_supported() { Ok(settings) } else { Err(ErrorCode::UNSUPPORTED_VERSION) }
}

fn new_token(
    settings: &TokenSettings,
    entropy: &mut Entropy,
    attributed: &Attributed<CreateDelegationTokenRequest>,
    owner: &Principal,
) -> Result<DelegationTokenRecord, ErrorCode> {
    let renewers = attributed.request.renewers.iter().map(|renewer| match &*renewer.principal_type {
        USER => Ok(Principal::user(&*renewer.principal_name).to_string()),
        _ => Err(ErrorCode::INVALID_PRINCIPAL_TYPE),
    });

    let lifetime = capped(settings.max_lifetime_ms, attributed.request.max_lifetime_ms);
    let max_timestamp = attributed.at_ms.saturating_add(lifetime);
    Ok(DelegationTokenRecord {
        owner: owner.to_string(),
        requester: attributed.by.to_string(),
        renewers: renewers.collect::<Result<_, _>>()?,
        issue_timestamp: attributed.at_ms,
        max_timestamp,
        expiration_timestamp: max_timestamp.min(attributed.at_ms.saturating_add(settings.expiry_time_ms)),
        token_id: base64_id(entropy.id()),
    })
}

/// The requested duration, capped at `limit`. If `requested` is zero or negative, this returns `limit`.
fn capped(limit: i64, requested: i64) -> i64 {
    if requested > 0 { limit.min(requested) } else { limit }
}

/// Extends a token's expiry time.
pub(super) fn renew(view: View<'_>, attributed: &Attributed<RenewDelegationTokenRequest>) -> Decision {
    let renewed = find(view, attributed, &attributed.request.hmac).map(|(settings, token)| {
        let period = capped(settings.expiry_time_ms, attributed.request.renew_period_ms);
        with_expiry(token, attributed.at_ms.saturating_add(period))
    });

    let response = RenewDelegationTokenResponse::default();
    match renewed {
        Ok(token) => {
            let response = response.with_expiry_timestamp_ms(token.expiration_timestamp);
            Decision::atomic(vec![token.into()], response)
        }
        Err(code) => Decision::response(response.with_error_code(code.code())),
    }
}

/// Sets a token's expiry time, or removes the token immediately if the period is negative.
pub(super) fn expire(view: View<'_>, attributed: &Attributed<ExpireDelegationTokenRequest>) -> Decision {
    let period = attributed.request.expiry_time_period_ms;
    let response = ExpireDelegationTokenResponse::default();
    match find(view, attributed, &attributed.request.hmac) {
        Ok((_, token)) if period < 0 => {
            Decision::atomic(vec![removed(token)], response.with_expiry_timestamp_ms(period))
        }
        Ok((_, token)) => {
            let token = with_expiry(token, attributed.at_ms.saturating_add(period));
            let response = response.with_expiry_timestamp_ms(token.expiration_timestamp);
            Decision::atomic(vec![token.into()], response)
        }
        Err(code) => Decision::response(response.with_error_code(code.code())),
    }
}

/// The token with this HMAC, if it has not expired and the principal may change it.
fn find<'a, Q>(
    view: View<'a>,
    attributed: &Attributed<Q>,
    hmac: &[u8],
) -> Result<(&'a TokenSettings, &'a DelegationTokenRecord), ErrorCode> {
    let settings = settings(view)?;
    let token = settings.find(view.image, hmac).ok_or(ErrorCode::DELEGATION_TOKEN_NOT_FOUND)?;
    if has_expired(token, attributed.at_ms) {
        return Err(ErrorCode::DELEGATION_TOKEN_EXPIRED);
    }
    if may_renew(token, &attributed.by) {
        Ok((settings, token))
    } else {
        Err(ErrorCode::DELEGATION_TOKEN_OWNER_MISMATCH)
    }
}

fn has_expired(token: &DelegationTokenRecord, now_ms: i64) -> bool {
    token.max_timestamp.min(token.expiration_timestamp) < now_ms
}

/// The token with a new expiry time, capped at its maximum lifetime.
fn with_expiry(token: &DelegationTokenRecord, expiry_ms: i64) -> DelegationTokenRecord {
    DelegationTokenRecord { expiration_timestamp: expiry_ms.min(token.max_timestamp), ..token.clone() }
}

fn removed(token: &DelegationTokenRecord) -> Record {
    RemoveDelegationTokenRecord { token_id: token.token_id.clone() }.into()
}

/// Removes the tokens that have expired by the system clock.
pub(super) fn remove_expired(view: View<'_>, wall_ms: i64) -> Decision {
    let expired = view.image.tokens.values().filter(|token| has_expired(token, wall_ms));
    let records: Vec<Record> = expired.take(REMOVED_AT_ONCE).map(|token| removed(token)).collect();
    let rest = (records.len() == REMOVED_AT_ONCE).then_some(Event::TokensDue { wall_ms });
    Decision { records, rest, ..Decision::default() }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use metadata::config::StaticConfig;
    use metadata::{MetadataDelta, MetadataImage};
    use protocol::features::MetadataVersion;
    use protocol::messages::CreateDelegationTokenResponse;
    use protocol::messages::create_delegation_token_request::CreatableRenewers;

    use super::*;
    use crate::decide::{Rules, decide};
    use crate::event::{Request, Response};
    use crate::kraft::format::bootstrap_records;
    use crate::liveness::Liveness;

    /// A minimal controller that replays each decision on its image.
    struct Bench {
        image: MetadataImage,
        rules: Rules,
        entropy: Entropy,
    }

    impl Bench {
        fn new(version: MetadataVersion) -> Self {
            let properties = [
                ("delegation.token.secret.key", "secret"),
                ("delegation.token.max.lifetime.ms", "1000"),
                ("delegation.token.expiry.time.ms", "100"),
            ];
            let properties = properties.map(|(key, value)| (key.to_owned(), value.to_owned()));
            let tokens = TokenSettings::of(&StaticConfig::new(properties.into()).unwrap());
            let mut delta = MetadataDelta::new(MetadataImage::empty());
            delta.replay_all(&bootstrap_records(version, &BTreeMap::new(), [])).unwrap();
            let rules = Rules { tokens, ..Rules::default() };
            Self { image: delta.after().clone(), rules, entropy: Entropy::from_seed([7; 32]) }
        }

        fn event(&mut self, event: &Event, now_ms: i64) -> Decision {
            let liveness = Liveness::default();
            let view =
                View { image: &self.image, liveness: &liveness, rules: &self.rules, now_ms, resume_at: None };
            let decision = decide(view, &mut self.entropy, event);
            let mut delta = MetadataDelta::new(self.image.clone());
            delta.replay_all(&decision.records).unwrap();
            self.image = delta.after().clone();
            decision
        }

        fn ask<Q, R: TryFrom<Response>>(&mut self, by: &str, at_ms: i64, request: Q) -> R
        where
            Attributed<Q>: Into<Request>,
        {
            let attributed = Attributed { request, by: Principal::user(by), at_ms };
            let event = Event::Request { version: 3, request: attributed.into() };
            let reply = self.event(&event, 0).response.unwrap();
            R::try_from(reply).unwrap_or_else(|_| panic!("another answer"))
        }
    }

    fn renewer(kind: &'static str) -> CreateDelegationTokenRequest {
        let renewer = CreatableRenewers::default()
            .with_principal_type(StrBytes::from_static_str(kind))
            .with_principal_name(StrBytes::from_static_str("bob"));
        CreateDelegationTokenRequest::default().with_renewers(vec![renewer]).with_max_lifetime_ms(-1)
    }

    #[test]
    fn renewer_can_extend_a_token_until_it_expires() {
        let mut bench = Bench::new(MetadataVersion::LATEST_PRODUCTION);
        let made: CreateDelegationTokenResponse = bench.ask("ann", 1, renewer("User"));
        assert_eq!((made.error_code, made.expiry_timestamp_ms, made.max_timestamp_ms), (0, 101, 1001));
        let mut renew = |by, at_ms, hmac: &[u8]| {
            let request = RenewDelegationTokenRequest::default()
                .with_hmac(hmac.to_vec().into())
                .with_renew_period_ms(-1);
            let renewed: RenewDelegationTokenResponse = bench.ask(by, at_ms, request);
            (renewed.error_code, renewed.expiry_timestamp_ms)
        };
        assert_eq!(renew("bob", 51, &made.hmac), (0, 151));
        assert_eq!(renew("eve", 51, &made.hmac), (63, 0));
        assert_eq!(renew("ann", 51, b"?"), (62, 0));
        assert_eq!(renew("ann", 152, &made.hmac), (66, 0));
        // Only the system clock counts, whether the monotonic clock is ahead of it or behind.
        assert!(bench.event(&Event::TokensDue { wall_ms: 151 }, 1_000_000).records.is_empty());
        assert_eq!(bench.event(&Event::TokensDue { wall_ms: 152 }, 0).records.len(), 1);
        assert!(bench.image.tokens.is_empty());
    }

    #[test]
    fn expire_request_sets_the_expiry_time_or_removes_the_token() {
        let mut bench = Bench::new(MetadataVersion::LATEST_PRODUCTION);
        let made: CreateDelegationTokenResponse = bench.ask("ann", 0, renewer("User"));
        let expire = |period| {
            ExpireDelegationTokenRequest::default()
                .with_hmac(made.hmac.clone())
                .with_expiry_time_period_ms(period)
        };
        for (period, expiry) in [(5, 5), (i64::MAX, 1000), (-1, -1)] {
            let ended: ExpireDelegationTokenResponse = bench.ask("ann", 0, expire(period));
            assert_eq!((ended.error_code, ended.expiry_timestamp_ms), (0, expiry));
        }
        assert!(bench.image.tokens.is_empty());
    }

    /// The cases are a renewer that is not a user, a missing secret key, and an old `metadata.version`.
    #[test]
    fn invalid_or_unsupported_token_creation_is_rejected() {
        let mut bench = Bench::new(MetadataVersion::LATEST_PRODUCTION);
        let code = |bench: &mut Bench, kind| {
            let made: CreateDelegationTokenResponse = bench.ask("ann", 0, renewer(kind));
            made.error_code
        };
        assert_eq!(code(&mut bench, "Group"), ErrorCode::INVALID_PRINCIPAL_TYPE.code());
        bench.rules.tokens = None;
        assert_eq!(code(&mut bench, "User"), ErrorCode::DELEGATION_TOKEN_AUTH_DISABLED.code());
        let mut old = Bench::new(MetadataVersion::MINIMUM);
        assert_eq!(code(&mut old, "User"), ErrorCode::UNSUPPORTED_VERSION.code());
    }
}
