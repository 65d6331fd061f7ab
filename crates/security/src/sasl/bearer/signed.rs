//! Signed tokens: parses the issuer's keys (JWK, RFC 7517) and verifies signatures (RFC 7515).

use std::fmt;
use std::sync::Arc;

use aws_lc_rs::signature::{
    ECDSA_P256_SHA256_FIXED, ECDSA_P384_SHA384_FIXED, ECDSA_P521_SHA512_FIXED, ED25519,
    EcdsaVerificationAlgorithm, RSA_PKCS1_2048_8192_SHA256, RSA_PKCS1_2048_8192_SHA384,
    RSA_PKCS1_2048_8192_SHA512, RSA_PSS_2048_8192_SHA256, RSA_PSS_2048_8192_SHA384, RSA_PSS_2048_8192_SHA512,
    RsaParameters, RsaPublicKeyComponents, UnparsedPublicKey,
};
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use serde_json::Value;

/// The public keys of a token issuer (a JWKS).
#[derive(Clone, Debug, Default)]
pub struct KeySet(Vec<Key>);

#[derive(Clone, Debug)]
struct Key {
    id: Option<String>,
    material: Material,
}

#[derive(Clone, Debug)]
enum Material {
    Rsa { n: Vec<u8>, e: Vec<u8> },
    P256(Vec<u8>),
    P384(Vec<u8>),
    P521(Vec<u8>),
    Ed25519(Vec<u8>),
}

/// Provides the issuer's current key set.
pub trait KeySource: Send + Sync {
    /// The current keys.
    fn keys(&self) -> Arc<KeySet>;

    /// Called when a token names a key that is not in the set. The issuer may have added the key since the
    /// set was loaded.
    fn lacks(&self, _id: &str) {}
}

/// The requirements for a signed token: its signing key, audience and issuer.
#[derive(Clone)]
pub struct SignedTokens {
    /// The issuer's keys.
    pub keys: Arc<dyn KeySource>,
    /// `sasl.oauthbearer.expected.audience`: the token must name one of these. If the list is empty, the
    /// token must have no audience.
    pub audience: Vec<String>,
    /// `sasl.oauthbearer.allow.unverified.audience`: if `audience` is empty, accept a token with any
    /// audience.
    pub allows_any_audience: bool,
    /// `sasl.oauthbearer.expected.issuer`.
    pub issuer: Option<String>,
}

impl fmt::Debug for SignedTokens {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "tokens for {:?} of {:?}", self.audience, self.issuer)
    }
}

/// Why a JWKS cannot be parsed.
#[derive(Debug, thiserror::Error)]
pub enum KeySetError {
    /// The encoding is not supported.
    #[error(transparent)]
    Text(#[from] text::TextError),
    /// The text is not JSON.
    #[error("invalid JSON: {0}")]
    Json(#[from] serde_json::Error),
    /// The member `keys` is missing.
    #[error("the JWKS has no list of keys")]
    NoKeys,
}

impl KeySet {
    /// Parses a JWKS. Keys of unsupported types, and keys that are not for signatures, are skipped. An empty
    /// set is valid, because an issuer publishes one to revoke all its keys.
    ///
    /// # Errors
    ///
    /// The text is not a JWKS.
    pub fn parse(text: &[u8]) -> Result<Self, KeySetError> {
        let text = text::decode(text)?;
        let set: Value = serde_json::from_str(&text)?;
        let keys = set["keys"].as_array().ok_or(KeySetError::NoKeys)?;
        Ok(Self(keys.iter().filter_map(Key::parse).collect()))
    }

    /// The number of keys.
    pub fn len(&self) -> usize {
        self.0.len()
    }

    /// Whether there is no key.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    fn has(&self, id: &str) -> bool {
        self.0.iter().any(|key| key.id.as_deref() == Some(id))
    }

    /// Whether the signature was made with the key `id`. Without an id, any key that supports the algorithm
    /// is accepted.
    fn is_signed(&self, id: Option<&str>, algorithm: &str, message: &[u8], signature: &[u8]) -> bool {
        let named = self.0.iter().filter(|key| id.is_none() || key.id.as_deref() == id);
        named.into_iter().any(|key| key.material.has_signed(algorithm, message, signature))
    }
}

impl Key {
    fn parse(key: &Value) -> Option<Self> {
        // Skip a key that the issuer has restricted to other purposes, such as encryption.
        let may_verify = key["key_ops"].as_array().is_none_or(|all| all.iter().any(|one| *one == "verify"));
        if !may_verify || key["use"].as_str().is_some_and(|purpose| purpose != "sig") {
            return None;
        }

        // Kafka also accepts the standard base64 alphabet, which some issuers use.
        let url_safe = |text: &str| text.replace('+', "-").replace('/', "_").replace(['=', '\n', '\r'], "");
        let bytes = |name: &str| URL_SAFE_NO_PAD.decode(url_safe(key[name].as_str()?)).ok();

        // Normalize leading zeros. Some issuers add a zero as a sign byte, and others omit the leading zeros
        // of a coordinate. An EC point is encoded in uncompressed form: the byte 4, then both coordinates at
        // full length.
        let number =
            |name: &str| Some(bytes(name)?.into_iter().skip_while(|byte| *byte == 0).collect::<Vec<u8>>());
        let padded =
            |digits: Vec<u8>, len: usize| Some([vec![0; len.checked_sub(digits.len())?], digits].concat());
        let point = |len| Some([vec![4], padded(number("x")?, len)?, padded(number("y")?, len)?].concat());

        let material = match (key["kty"].as_str()?, key["crv"].as_str()) {
            ("RSA", _) => Material::Rsa { n: number("n")?, e: number("e")? },
            ("EC", Some("P-256")) => Material::P256(point(32)?),
            ("EC", Some("P-384")) => Material::P384(point(48)?),
            ("EC", Some("P-521")) => Material::P521(point(66)?),
            ("OKP", Some("Ed25519")) => Material::Ed25519(bytes("x")?),
            _ => return None,
        };
        Some(Self { id: key["kid"].as_str().map(str::to_owned), material })
    }
}

impl Material {
    fn has_signed(&self, algorithm: &str, message: &[u8], signature: &[u8]) -> bool {
        let by_point = |kind: &'static EcdsaVerificationAlgorithm, point: &[u8]| {
            UnparsedPublicKey::new(kind, point).verify(message, signature).is_ok()
        };
        match (self, algorithm) {
            (Self::Rsa { n, e }, algorithm) => rsa(algorithm).is_some_and(|parameters| {
                RsaPublicKeyComponents { n, e }.verify(parameters, message, signature).is_ok()
            }),
            (Self::P256(point), "ES256") => by_point(&ECDSA_P256_SHA256_FIXED, point),
            (Self::P384(point), "ES384") => by_point(&ECDSA_P384_SHA384_FIXED, point),
            (Self::P521(point), "ES512") => by_point(&ECDSA_P521_SHA512_FIXED, point),
            (Self::Ed25519(key), "EdDSA") => {
                UnparsedPublicKey::new(&ED25519, key).verify(message, signature).is_ok()
            }
            _ => false,
        }
    }
}

fn rsa(algorithm: &str) -> Option<&'static RsaParameters> {
    match algorithm {
        "RS256" => Some(&RSA_PKCS1_2048_8192_SHA256),
        "RS384" => Some(&RSA_PKCS1_2048_8192_SHA384),
        "RS512" => Some(&RSA_PKCS1_2048_8192_SHA512),
        "PS256" => Some(&RSA_PSS_2048_8192_SHA256),
        "PS384" => Some(&RSA_PSS_2048_8192_SHA384),
        "PS512" => Some(&RSA_PSS_2048_8192_SHA512),
        _ => None,
    }
}

impl SignedTokens {
    /// Checks the token's signature, audience and issuer. `token` is the whole token, and `signature` is its
    /// last part. The error is meant for the log.
    pub(super) fn check(
        &self,
        token: &str,
        signature: &str,
        header: &Value,
        claims: &Value,
    ) -> Result<(), String> {
        self.check_signature(token, signature, header)?;

        // The audience shows that the token was issued for this cluster. It is either an array or a single
        // string.
        let audience: Vec<&str> = match &claims["aud"] {
            Value::Array(all) => all.iter().filter_map(Value::as_str).collect(),
            one => one.as_str().into_iter().collect(),
        };
        let is_for_us = match self.audience.as_slice() {
            [] => self.allows_any_audience || claims["aud"].is_null(),
            expected => expected.iter().any(|expected| audience.contains(&expected.as_str())),
        };
        if !is_for_us {
            let (found, expected) = (for_log(&claims["aud"]), &self.audience);
            return Err(format!(
                "its audience is {found}, but sasl.oauthbearer.expected.audience is {expected:?}"
            ));
        }

        match self.issuer.as_deref().filter(|issuer| claims["iss"] != *issuer) {
            Some(expected) => Err(format!(
                "its issuer is {}, but sasl.oauthbearer.expected.issuer is {expected:?}",
                for_log(&claims["iss"])
            )),
            None => Ok(()),
        }
    }

    fn check_signature(&self, token: &str, signature: &str, header: &Value) -> Result<(), String> {
        // `crit` lists the extensions that a verifier must understand, and none are supported here.
        if !header["crit"].is_null() {
            return Err("its header has critical extensions".to_owned());
        }

        // If the key is unknown, notify the key source so that it can reload the set. This attempt still
        // fails.
        let (id, keys) = (header["kid"].as_str(), self.keys.keys());
        if id.map_or(keys.is_empty(), |id| !keys.has(id)) {
            self.keys.lacks(id.unwrap_or_default());
            return Err(format!(
                "its key {} is not among the {} keys of the issuer",
                for_log(&header["kid"]),
                keys.len()
            ));
        }

        // The signature covers the token up to its last dot.
        let is_signed = || {
            let bytes = URL_SAFE_NO_PAD.decode(signature).ok()?;
            let message = token.strip_suffix(signature)?.strip_suffix('.')?;
            Some(keys.is_signed(id, header["alg"].as_str()?, message.as_bytes(), &bytes))
        };
        match is_signed() {
            Some(true) => Ok(()),
            _ => Err(format!("its signature with the algorithm {} is not valid", for_log(&header["alg"]))),
        }
    }
}

/// Formats a value for the log. It is truncated, because it may come from an unauthenticated client.
fn for_log(value: &Value) -> String {
    if value.is_null() { "(none)".to_owned() } else { format!("{:.100}", value.to_string()) }
}

#[cfg(test)]
mod tests {
    use aws_lc_rs::rand::SystemRandom;
    use aws_lc_rs::signature::{
        ECDSA_P256_SHA256_FIXED_SIGNING, ECDSA_P384_SHA384_FIXED_SIGNING, ECDSA_P521_SHA512_FIXED_SIGNING,
        EcdsaKeyPair, KeyPair,
    };
    use serde_json::json;

    use super::*;

    #[test]
    fn jwks_keys_that_are_not_for_signing_are_ignored() {
        let counts = |name: &str, value: Value| {
            let mut key = json!({ "kty": "RSA", "n": "AQAB", "e": "AQAB" });
            key[name] = value;
            Key::parse(&key).is_some()
        };
        assert!(counts("use", json!("sig")) && counts("key_ops", json!(["sign", "verify"])));
        assert!(!counts("use", json!("enc")) && !counts("key_ops", json!(["encrypt"])));
    }

    #[test]
    fn each_curve_verifies_only_with_its_own_algorithm() {
        let curves = [
            ("P-256", "ES256", &ECDSA_P256_SHA256_FIXED_SIGNING),
            ("P-384", "ES384", &ECDSA_P384_SHA384_FIXED_SIGNING),
            ("P-521", "ES512", &ECDSA_P521_SHA512_FIXED_SIGNING),
        ];
        for (curve, algorithm, signing) in curves {
            let pair = EcdsaKeyPair::generate(signing).unwrap();
            let point = &pair.public_key().as_ref()[1..];
            let [x, y] =
                <[_; 2]>::from(point.split_at(point.len() / 2)).map(|half| URL_SAFE_NO_PAD.encode(half));
            let keys =
                KeySet(vec![Key::parse(&json!({ "kty": "EC", "crv": curve, "x": x, "y": y })).unwrap()]);
            let signature = pair.sign(&SystemRandom::new(), b"token").unwrap();
            for (_, named, _) in curves {
                let is_signed = keys.is_signed(None, named, b"token", signature.as_ref());
                assert_eq!(is_signed, named == algorithm, "{curve} as {named}");
            }
            assert!(!keys.is_signed(None, algorithm, b"other", signature.as_ref()), "{curve}");
        }
    }

    #[test]
    fn key_parameters_may_have_extra_or_missing_leading_zeros() {
        let key = Key::parse(&json!({ "kty": "RSA", "n": "AP8A", "e": "AAEAAQ" })).unwrap();
        let Material::Rsa { n, e } = key.material else { panic!("another kind of key") };
        assert_eq!((n, e), (vec![255, 0], vec![1, 0, 1]));
        let (long, short) =
            (URL_SAFE_NO_PAD.encode([&[0][..], &[255; 32]].concat()), URL_SAFE_NO_PAD.encode([7; 31]));
        let key = Key::parse(&json!({ "kty": "EC", "crv": "P-256", "x": long, "y": short })).unwrap();
        let Material::P256(point) = key.material else { panic!("another kind of key") };
        assert_eq!(point, [&[4][..], &[255; 32], &[0], &[7; 31]].concat());
    }

    #[test]
    fn key_can_be_in_either_base64_alphabet() {
        for text in ["-_8", "+/8="] {
            let key = Key::parse(&serde_json::json!({"kty": "RSA", "n": text, "e": "AQAB"})).unwrap();
            assert!(matches!(key.material, Material::Rsa { n, .. } if n == [0xfb, 0xff]));
        }
    }
}
