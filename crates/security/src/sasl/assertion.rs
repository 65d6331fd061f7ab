//! Builds the signed JWT that a client exchanges for a token in the JWT bearer grant (RFC 7523).

use std::error::Error;

use aws_lc_rs::digest::{SHA256, digest};
use aws_lc_rs::signature::{ECDSA_P256_SHA256_FIXED_SIGNING, EcdsaKeyPair, RSA_PKCS1_SHA256, RsaKeyPair};
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use serde_json::{Map, Value};

use crate::stores::pem;

/// The contents of one assertion.
pub struct Assertion<'a> {
    /// `RS256` or `ES256`.
    pub algorithm: &'a str,
    /// Claims such as `iss`. As in Kafka, the template overrides them.
    pub claims: Vec<(&'static str, String)>,
    /// JSON with optional `header` and `payload` objects.
    pub template: &'a str,
    /// The claims `iat`, `nbf` and `exp`, in seconds since 1970.
    pub times: [i64; 3],
    /// The claim `jti`.
    pub id: Option<String>,
}

impl Assertion<'_> {
    /// Signs the assertion with a private key in PEM format.
    ///
    /// # Errors
    ///
    /// The template is not JSON, or the key cannot be used with the algorithm.
    pub fn sign(self, key: &[u8], passphrase: Option<&str>) -> Result<String, String> {
        let template: Value = serde_json::from_str(self.template)
            .map_err(|error| format!("the template is not JSON: {error}"))?;
        let section = |name: &str| template[name].as_object().cloned().unwrap_or_default();

        // Later values override earlier ones. The template can therefore replace the configured claims, but
        // not the algorithm, the times or the id.
        let mut header = section("header");
        header.extend([("alg".to_owned(), self.algorithm.into()), ("typ".to_owned(), "JWT".into())]);
        let mut payload: Map<String, Value> =
            self.claims.into_iter().map(|(name, value)| (name.to_owned(), value.into())).collect();
        payload.extend(section("payload"));
        payload.extend(["iat", "nbf", "exp"].map(str::to_owned).into_iter().zip(self.times.map(Value::from)));
        payload.extend(self.id.map(|id| ("jti".to_owned(), id.into())));

        let message =
            [header, payload].map(|part| URL_SAFE_NO_PAD.encode(Value::Object(part).to_string())).join(".");
        let signature = signature(self.algorithm, key, passphrase, &message)
            .map_err(|error| format!("the private key cannot sign with {}: {error}", self.algorithm))?;
        Ok(format!("{message}.{}", URL_SAFE_NO_PAD.encode(signature)))
    }
}

fn signature(
    algorithm: &str,
    key: &[u8],
    passphrase: Option<&str>,
    message: &str,
) -> Result<Vec<u8>, Box<dyn Error>> {
    let key = pem::key(key, passphrase)?;
    let (key, digest) = (key.secret_der(), digest(&SHA256, message.as_bytes()));
    match algorithm {
        "RS256" => {
            let pair = RsaKeyPair::from_pkcs8(key).or_else(|_| RsaKeyPair::from_der(key))?;
            let mut signature = vec![0; pair.public_modulus_len()];
            pair.sign_digest(&RSA_PKCS1_SHA256, &digest, &mut signature)?;
            Ok(signature)
        }
        "ES256" => Ok(EcdsaKeyPair::from_private_key_der(&ECDSA_P256_SHA256_FIXED_SIGNING, key)?
            .sign_digest(&digest)?
            .as_ref()
            .to_vec()),
        _ => Err("the supported algorithms are RS256 and ES256".into()),
    }
}

#[cfg(test)]
mod tests {
    use aws_lc_rs::signature::{KeyPair, RSA_PKCS1_2048_8192_SHA256, UnparsedPublicKey};
    use serde_json::json;

    use super::*;
    use crate::sasl::client::parse_token_response;

    #[test]
    fn assertion_layers_its_claims_and_has_a_valid_signature() {
        let key = include_bytes!("../../testdata/old/key.pem");
        let claims = vec![("iss", "us".to_owned()), ("sub", "overridden".to_owned())];
        let template = r#"{"header": {"kid": "a", "alg": "none"}, "payload": {"sub": "ann", "exp": 1}}"#;
        let signed = Assertion { algorithm: "RS256", claims, template, times: [70, 10, 370], id: None }
            .sign(key, None)
            .unwrap();

        let parts: Vec<_> = signed.split('.').map(|part| URL_SAFE_NO_PAD.decode(part).unwrap()).collect();
        let [header, payload] = [0, 1].map(|at| serde_json::from_slice::<Value>(&parts[at]).unwrap());
        assert_eq!(header, json!({"alg": "RS256", "kid": "a", "typ": "JWT"}));
        assert_eq!(payload, json!({"iss": "us", "sub": "ann", "iat": 70, "nbf": 10, "exp": 370}));

        let pair = RsaKeyPair::from_pkcs8(pem::key(key, None).unwrap().secret_der()).unwrap();
        let public = UnparsedPublicKey::new(&RSA_PKCS1_2048_8192_SHA256, pair.public_key());
        assert!(public.verify(signed.rsplit_once('.').unwrap().0.as_bytes(), &parts[2]).is_ok());
    }

    #[test]
    fn id_token_is_used_only_without_an_access_token() {
        assert_eq!(parse_token_response(br#"{"id_token": "i"}"#).unwrap().0, "i");
        assert_eq!(parse_token_response(br#"{"id_token": "i", "access_token": "a"}"#).unwrap().0, "a");
    }
}
