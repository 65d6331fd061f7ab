//! Reads the properties and files of the JWT bearer grant, which Kafka's `JwtBearerJwtRetriever` selects.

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
    /// Reads the `sasl.oauthbearer.assertion.*` properties. Returns `None` if another grant type is
    /// configured.
    pub(super) fn read(get: Lookup<'_>) -> Result<Option<Self>, String> {
        if !get("sasl.oauthbearer.jwt.retriever.class")
            .is_some_and(|class| class.trim().ends_with(".JwtBearerJwtRetriever"))
        {
            return Ok(None);
        }

        let get = |key: &str| {
            get(&format!("{PREFIX}{key}")).map(|text| text.trim().to_owned()).filter(|text| !text.is_empty())
        };
        let seconds = |key: &str, default| {
            get(key).map_or(Ok(default), |text| {
                text.parse().map_err(|_| format!("{PREFIX}{key}: {text} is not a number"))
            })
        };
        if let Some(path) = get("file") {
            return Ok(Some(Self::File(path)));
        }

        let missing = || format!("JwtBearerJwtRetriever needs {PREFIX}file or {PREFIX}private.key.file");
        let claim = |name| Some((name, get(&format!("claim.{name}"))?));
        Ok(Some(Self::Signed(Box::new(Signer {
            key_file: get("private.key.file").ok_or_else(missing)?,
            passphrase: get("private.key.passphrase"),
            template_file: get("template.file"),
            algorithm: get("algorithm").map_or_else(|| "RS256".to_owned(), |name| name.to_uppercase()),
            claims: ["aud", "iss", "sub"].into_iter().filter_map(claim).collect(),
            valid_before_s: seconds("claim.nbf.seconds", 60)?,
            valid_after_s: seconds("claim.exp.seconds", 300)?,
            has_id: get("claim.jti.include").is_some_and(|value| value.eq_ignore_ascii_case("true")),
        }))))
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

/// Reads a small text file in any common encoding, and trims the surrounding whitespace.
pub(super) fn read_text(path: &str) -> Result<String, String> {
    let text = read_small_file(path).and_then(|bytes| text::decode(&bytes).map_err(std::io::Error::other));
    text.map(|text| text.trim().to_owned()).map_err(|error| format!("{path}: {error}"))
}
