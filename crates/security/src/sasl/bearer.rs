//! OAUTHBEARER (RFC 7628): the client presents a token from an identity provider.
//!
//! ```text
//!   n,,^A auth=Bearer TOKEN ^A ^A        ^A is the byte 1
//! ```
//!
//! A token is either signed or unsecured, with the same claims in both cases. Anyone can create an unsecured
//! token, so those are only suitable for tests.

#[cfg(feature = "server")]
mod signed;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use serde_json::Value;

#[cfg(feature = "server")]
pub use self::signed::{KeySet, KeySetError, KeySource, SignedTokens};
#[cfg(feature = "server")]
use super::{AuthFailure, Proof, Reply};
#[cfg(feature = "server")]
use crate::jaas::{JaasEntry, JaasError};

/// A listener's requirements for tokens.
#[derive(Clone, Debug)]
#[cfg(feature = "server")]
pub struct BearerRules {
    /// The name of the claim that contains the user name.
    pub user_claim: String,
    /// The name of the claim that contains the scope.
    pub scope_claim: String,
    /// The required scope values. A token must have all of them.
    pub required_scope: Vec<String>,
    /// The allowed clock skew between the issuer and this node.
    pub clock_skew_ms: i64,
    /// The requirements for signed tokens. `None` if the listener accepts unsecured tokens instead.
    pub signed: Option<SignedTokens>,
}

#[cfg(feature = "server")]
impl BearerRules {
    /// The rules for unsecured tokens, from the options of the login module.
    ///
    /// # Errors
    ///
    /// The allowed clock skew is not a number, or is negative.
    pub fn of(entry: &JaasEntry) -> Result<Self, JaasError> {
        let option = |name: &str| entry.option(&format!("unsecuredValidator{name}"));
        let skew = option("AllowableClockSkewMs").unwrap_or("0").parse().ok().filter(|skew| *skew >= 0);
        Ok(Self {
            user_claim: option("PrincipalClaimName").unwrap_or("sub").to_owned(),
            scope_claim: option("ScopeClaimName").unwrap_or("scope").to_owned(),
            required_scope: split_scope(option("RequiredScope").unwrap_or_default()),
            clock_skew_ms: skew.ok_or_else(|| {
                JaasError("unsecuredValidatorAllowableClockSkewMs must be a number".to_owned())
            })?,
            signed: None,
        })
    }
}

#[cfg(feature = "server")]
fn split_scope(text: &str) -> Vec<String> {
    text.split_whitespace().map(str::to_owned).collect()
}

/// A rejected token. The client first receives `status` as a challenge, and must acknowledge it with one byte
/// before the exchange fails.
#[derive(Debug)]
#[cfg(feature = "server")]
pub(super) struct BadToken {
    /// The JSON error for the client.
    pub(super) status: String,
    /// The reason for the log. It never contains the token.
    pub(super) reason: String,
}

/// Validates the client's message. An [`AuthFailure`] ends the exchange at once. A [`BadToken`] ends it only
/// after one more round trip, in which the client receives the error status.
#[cfg(feature = "server")]
pub(super) fn check(
    rules: &BearerRules,
    message: &[u8],
    now_ms: i64,
) -> Result<Result<Reply, BadToken>, AuthFailure> {
    let (authorization_id, token) =
        parse(message).ok_or(AuthFailure::LogOnly("invalid OAUTHBEARER message"))?;

    // RFC 7628 reports an invalid token or scope to the client as a JSON status. The details are only logged.
    let (user, scope, expires_ms) = match read(rules, token, now_ms) {
        Ok(read) => read,
        Err(reason) => {
            return Ok(Err(BadToken { status: r#"{"status":"invalid_token"}"#.to_owned(), reason }));
        }
    };
    if !rules.required_scope.iter().all(|required| scope.contains(required)) {
        let required = rules.required_scope.join(" ");
        let status = format!(r#"{{"status":"insufficient_scope", "scope":"{required}"}}"#);
        return Ok(Err(BadToken {
            status,
            reason: format!("its scope does not include all of \"{required}\""),
        }));
    }

    // A client may not act on behalf of another user.
    if !authorization_id.is_empty() && authorization_id != user {
        return Err(super::other_authorization_id());
    }
    Ok(Ok(Reply::Proven(Vec::new(), Proof { expires_ms: Some(expires_ms), ..Proof::of(user) })))
}

/// Extracts the authorization id and the token from the client's message.
#[cfg(feature = "server")]
fn parse(message: &[u8]) -> Option<(&str, &str)> {
    let (header, rest) = str::from_utf8(message).ok()?.strip_prefix("n,")?.split_once(",\u{1}")?;
    let authorization_id = if header.is_empty() { header } else { header.strip_prefix("a=")? };
    let pairs = rest.strip_suffix("\u{1}\u{1}")?.split('\u{1}');
    let pairs: Option<Vec<_>> = pairs.map(|pair| pair.split_once('=')).collect();
    let (_, token) = pairs?.into_iter().find(|(name, _)| *name == "auth")?;
    let (kind, token) = token.split_once(' ')?;
    kind.eq_ignore_ascii_case("bearer").then_some((authorization_id, token.trim()))
}

/// Validates a token, and returns its user name, scope and expiry time. The error says why the token is
/// invalid.
#[cfg(feature = "server")]
fn read(rules: &BearerRules, token: &str, now_ms: i64) -> Result<(String, Vec<String>, i64), String> {
    // A JWT has the form `header.claims.signature`. An unsecured one has an empty signature.
    let mut parts = token.split('.');
    let (header, claims) = (parts.next().and_then(json), parts.next().and_then(json));
    let signature = parts.next().unwrap_or_default();
    let (Some(header), Some(claims), None) = (header, claims, parts.next()) else {
        return Err("it is not a JSON Web Token".to_owned());
    };

    // Verify the signature before trusting the claims. The listener's configuration decides whether one is
    // required, so a token cannot opt out with `"alg": "none"`.
    match &rules.signed {
        Some(signed) => signed.check(token, signature, &header, &claims)?,
        None if signature.is_empty() && header["alg"] == "none" => {}
        None => return Err("it is signed, but this listener accepts only unsecured tokens".to_owned()),
    }

    let expires_ms = lifetime_end(rules, &claims, now_ms)?;

    // The scope is either an array or a space-separated string.
    let scope = match &claims[&rules.scope_claim] {
        Value::Array(items) => items.iter().filter_map(Value::as_str).map(str::to_owned).collect(),
        other => split_scope(other.as_str().unwrap_or_default()),
    };

    let user = claims[&rules.user_claim].as_str().filter(|user| !user.trim().is_empty());
    let user =
        user.ok_or_else(|| format!("its claim {} does not contain a principal name", rules.user_claim))?;
    Ok((user.to_owned(), scope, expires_ms))
}

/// Checks that `now_ms` is within the token's validity period, allowing for clock skew, and returns the
/// expiry time.
#[cfg(feature = "server")]
fn lifetime_end(rules: &BearerRules, claims: &Value, now_ms: i64) -> Result<i64, String> {
    let time = |claim: &str| {
        time_ms(claims, claim).ok_or_else(|| format!("its claim {claim} does not contain a timestamp"))
    };
    let expires_ms = time("exp")?;
    if expires_ms <= now_ms.saturating_sub(rules.clock_skew_ms) {
        return Err(format!("it expired {} s ago", now_ms.saturating_sub(expires_ms) / 1000));
    }

    // Choose the claim that says when the token becomes valid. For an unsecured token, that is `iat` (issued
    // at). For a signed token, it is `nbf` (not before): `iat` must be present, but may be in the future.
    let begin = if rules.signed.is_some() { time("iat").map(|_| "nbf")? } else { "iat" };
    if !claims[begin].is_null() && time(begin)? > now_ms.saturating_add(rules.clock_skew_ms) {
        return Err(format!("it is not valid yet: its claim {begin} is in the future"));
    }
    Ok(expires_ms)
}

/// Decodes the header or the claims of a token from base64url JSON.
fn json(part: &str) -> Option<Value> {
    serde_json::from_slice(&URL_SAFE_NO_PAD.decode(part.trim_end_matches('=')).ok()?).ok()
}

fn time_ms(claims: &Value, claim: &str) -> Option<i64> {
    claims[claim].as_f64().map(|seconds| (seconds * 1000.0) as i64)
}

/// The expiry time of a token. The token is not validated.
pub(super) fn end_ms(token: &str) -> Option<i64> {
    time_ms(&json(token.split('.').nth(1)?)?, "exp")
}

/// Builds the client's first message.
pub(super) fn message(token: &str, extensions: &[(String, String)]) -> Vec<u8> {
    let mut message = format!("n,,\u{1}auth=Bearer {token}\u{1}");
    message.extend(extensions.iter().map(|(name, value)| format!("{name}={value}\u{1}")));
    message.push('\u{1}');
    message.into_bytes()
}

/// Creates an unsecured token with these claims.
pub(super) fn unsecured_token(claims: &Value) -> String {
    let part = |value: &Value| URL_SAFE_NO_PAD.encode(value.to_string());
    format!("{}.{}.", part(&serde_json::json!({ "alg": "none" })), part(claims))
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use serde_json::json;

    use super::*;

    fn answer(options: &str, claims: &Value) -> Result<Option<String>, String> {
        let text = format!("a.B required {options};");
        let rules = BearerRules::of(&crate::jaas::parse_entry(&text).unwrap()).unwrap();
        let message = format!("n,,\u{1}auth=Bearer {}\u{1}\u{1}", unsecured_token(claims));
        match check(&rules, message.as_bytes(), 100_000) {
            Ok(Ok(Reply::Proven(_, proof))) => Ok(Some(proof.user)),
            Ok(Err(token)) => Err(token.status),
            _ => Ok(None),
        }
    }

    struct Fixed(Arc<KeySet>);

    impl KeySource for Fixed {
        fn keys(&self) -> Arc<KeySet> {
            self.0.clone()
        }
    }

    /// What Apache Kafka 4.1 makes of these tokens.
    #[test]
    fn signed_tokens_are_validated_as_in_kafka() {
        let mut keys = Arc::default();
        for line in include_str!("../../testdata/jwt.jsonl").lines() {
            let case: Value = serde_json::from_str(line).unwrap();
            if !case["jwks"].is_null() {
                keys = Arc::new(KeySet::parse(case["jwks"].to_string().as_bytes()).unwrap());
                continue;
            }
            let config = |key: &str| &case["config"][format!("sasl.oauthbearer.{key}")];
            let audience = config("expected.audience").as_array().cloned().unwrap_or_default();
            let rules = BearerRules {
                user_claim: config("sub.claim.name").as_str().unwrap_or("sub").to_owned(),
                scope_claim: config("scope.claim.name").as_str().unwrap_or("scope").to_owned(),
                required_scope: Vec::new(),
                clock_skew_ms: 30_000,
                signed: Some(SignedTokens {
                    keys: Arc::new(Fixed(keys.clone())),
                    audience: audience.iter().map(|one| one.as_str().unwrap().to_owned()).collect(),
                    allows_any_audience: false,
                    issuer: config("expected.issuer").as_str().map(str::to_owned),
                }),
            };
            let read = read(&rules, case["token"].as_str().unwrap(), 1_800_000_000_000);
            let read = read.ok().map(|(user, _, ends)| json!([user, ends]));
            let response = &case["answer"];
            let expected =
                (!response.is_null()).then(|| json!([response["principal"], response["lifetime_ms"]]));
            assert_eq!(read, expected, "{}", case["case"]);
        }
    }

    #[test]
    fn tokens_need_a_subject_a_valid_lifetime_and_the_required_scope() {
        let good = json!({ "sub": "ann", "exp": 101, "scope": ["a", "b"] });
        assert_eq!(answer("", &good), Ok(Some("ann".to_owned())));
        assert_eq!(answer("unsecuredValidatorRequiredScope=\"a b\"", &good), Ok(Some("ann".to_owned())));
        let narrow = answer("unsecuredValidatorRequiredScope=\"a c\"", &good).unwrap_err();
        assert!(narrow.starts_with(r#"{"status":"insufficient_scope""#));
        let invalid = Err(r#"{"status":"invalid_token"}"#.to_owned());
        for wrong in [
            json!({ "sub": "ann", "exp": 100 }),
            json!({ "exp": 101 }),
            json!({ "sub": "ann", "exp": 200, "iat": 101 }),
            json!({ "sub": "ann" }),
            json!(7),
        ] {
            assert_eq!(answer("", &wrong), invalid, "{wrong}");
        }
        let skewed = json!({ "sub": "ann", "exp": 100 });
        let skew = "unsecuredValidatorAllowableClockSkewMs=\"1000\"";
        assert_eq!(answer(skew, &skewed), Ok(Some("ann".to_owned())));
    }

    #[test]
    fn error_for_a_rejected_token_includes_the_reason() {
        let rules = BearerRules::of(&crate::jaas::parse_entry("a.B required;").unwrap()).unwrap();
        let reason = |token: &str| read(&rules, token, 100_000).unwrap_err();
        assert_eq!(reason("opaque"), "it is not a JSON Web Token");
        for (claims, expected) in [
            (json!({ "sub": "ann", "exp": 40 }), "it expired 60 s ago"),
            (json!({ "sub": "ann" }), "its claim exp does not contain a timestamp"),
            (
                json!({ "sub": "ann", "exp": 200, "iat": 101 }),
                "it is not valid yet: its claim iat is in the future",
            ),
            (json!({ "exp": 101 }), "its claim sub does not contain a principal name"),
        ] {
            assert_eq!(reason(&unsecured_token(&claims)), expected);
        }
    }
}
