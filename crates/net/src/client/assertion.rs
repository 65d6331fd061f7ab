//! Reads the properties and files of JWT assertions (RFC 7523), which serve as a grant or replace a client
//! secret.

use security::sasl::assertion::Assertion;

use super::nonce::nonce;
use crate::tls::read_small_file;
use crate::{Lookup, wall_ms};

const PREFIX: &str = "sasl.oauthbearer.assertion.";

/// The source of JWT assertions. Its files are read again for each token, so they can be rotated.
pub(super) enum AssertionSource {
    File(String),
    Signed(Box<Signer>),
}

pub(super) struct Signer {
    key_file: String,
    passphrase: Option<String>,
    template_file: Option<String>,
    algorithm: String,
    claims: Vec<(&'static str, String)>,
    valid_before_s: u32,
    valid_after_s: u32,
    has_id: bool,
}

impl AssertionSource {
    /// Returns the assertions for the JWT bearer grant, if Kafka's `JwtBearerJwtRetriever` is configured.
    pub(super) fn of_grant(get: Lookup<'_>) -> Result<Option<Self>, String> {
        let class = get("sasl.oauthbearer.jwt.retriever.class");
        let is_selected = class.is_some_and(|class| class.trim().ends_with(".JwtBearerJwtRetriever"));
        is_selected.then(|| Self::read(get, "JwtBearerJwtRetriever")).transpose()
    }

    /// Returns the assertions that replace the client secret (KIP-1258). As in Kafka, an assertion file or an
    /// issuer selects them, but a private key alone does not.
    pub(super) fn of_client(get: Lookup<'_>) -> Result<Option<Self>, String> {
        let is_selected = ["file", "claim.iss"].into_iter().any(|key| property(get, key).is_some());
        is_selected.then(|| Self::read(get, "A client assertion")).transpose()
    }

    /// Reads the `sasl.oauthbearer.assertion.*` properties. Errors name the `purpose`.
    fn read(get: Lookup<'_>, purpose: &str) -> Result<Self, String> {
        let get = |key: &str| property(get, key);
        let seconds = |key: &str, default| {
            get(key).map_or(Ok(default), |text| {
                text.parse().map_err(|_| format!("{PREFIX}{key}: {text} is not a number"))
            })
        };
        if let Some(path) = get("file") {
            return Ok(Self::File(path));
        }

        let missing = || format!("{purpose} needs {PREFIX}file or {PREFIX}private.key.file");
        let claim = |name| Some((name, get(&format!("claim.{name}"))?));
        Ok(Self::Signed(Box::new(Signer {
            key_file: get("private.key.file").ok_or_else(missing)?,
            passphrase: get("private.key.passphrase"),
            template_file: get("template.file"),
            algorithm: get("algorithm").map_or_else(|| "RS256".to_owned(), |name| name.to_uppercase()),
            claims: ["aud", "iss", "sub"].into_iter().filter_map(claim).collect(),
            valid_before_s: seconds("claim.nbf.seconds", 60)?,
            valid_after_s: seconds("claim.exp.seconds", 300)?,
            has_id: get("claim.jti.include").is_some_and(|value| value.eq_ignore_ascii_case("true")),
        })))
    }

    /// Reads the assertion from its file, or signs a new one. This does blocking file I/O.
    pub(super) fn create(&self) -> Result<String, String> {
        let signer = match self {
            Self::File(path) => return read_text(path),
            Self::Signed(signer) => signer,
        };

        let template = signer.template_file.as_deref().map(read_text).transpose()?;
        let now_s = wall_ms() / 1000;
        let assertion = Assertion {
            algorithm: &signer.algorithm,
            claims: signer.claims.clone(),
            template: template.as_deref().unwrap_or("{}"),
            times: [now_s, now_s - i64::from(signer.valid_before_s), now_s + i64::from(signer.valid_after_s)],
            id: signer.has_id.then(nonce).transpose().map_err(|error| error.to_string())?,
        };
        assertion.sign(read_text(&signer.key_file)?.as_bytes(), signer.passphrase.as_deref())
    }
}

fn property(get: Lookup<'_>, key: &str) -> Option<String> {
    get(&format!("{PREFIX}{key}")).map(|text| text.trim().to_owned()).filter(|text| !text.is_empty())
}

/// Reads a small text file in any common encoding, and trims the surrounding whitespace.
pub(super) fn read_text(path: &str) -> Result<String, String> {
    let text = read_small_file(path).and_then(|bytes| text::decode(&bytes).map_err(std::io::Error::other));
    text.map(|text| text.trim().to_owned()).map_err(|error| format!("{path}: {error}"))
}
