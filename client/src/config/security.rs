//! The TLS and SASL properties. `Debug` shows only which ones are set.

use std::collections::BTreeMap;
use std::fmt;

use net::client::{ClientSecurity, Supplied};
#[cfg(feature = "tls")]
use net::tls::{TlsClient, TlsSettings};

use crate::config::java_keys::DeferredErrors;

/// The name and description of each property.
pub(crate) const KEYS: &[(&str, &str)] = &[
    ("sasl.jaas.config", "the JAAS login module with username and password, in the Java client's format."),
    ("sasl.login.connect.timeout.ms", "the connect timeout for the OAuth token endpoint."),
    (
        "sasl.login.read.timeout.ms",
        "the read timeout for the token endpoint. It is added to the connect timeout to give one deadline.",
    ),
    ("sasl.login.refresh.buffer.seconds", "a token is refreshed at least this long before it expires."),
    ("sasl.login.refresh.min.period.seconds", "the minimum time before a token is refreshed."),
    ("sasl.login.refresh.window.factor", "the fraction of a token's lifetime after which it is refreshed."),
    ("sasl.login.retry.backoff.max.ms", "how long to retry an unresponsive token endpoint."),
    ("sasl.login.retry.backoff.ms", "the initial backoff between requests to the token endpoint."),
    ("sasl.mechanism", "PLAIN, SCRAM-SHA-256, SCRAM-SHA-512 or OAUTHBEARER."),
    ("sasl.oauthbearer.assertion.algorithm", "RS256 or ES256, for signing an assertion."),
    ("sasl.oauthbearer.assertion.claim.aud", "the audience of an assertion."),
    ("sasl.oauthbearer.assertion.claim.exp.seconds", "how long an assertion is valid."),
    (
        "sasl.oauthbearer.assertion.claim.iss",
        "the issuer of an assertion. If set, assertions replace the client secret.",
    ),
    ("sasl.oauthbearer.assertion.claim.jti.include", "whether each assertion has a unique id."),
    ("sasl.oauthbearer.assertion.claim.nbf.seconds", "how long before its creation an assertion is valid."),
    ("sasl.oauthbearer.assertion.claim.sub", "the subject of an assertion."),
    ("sasl.oauthbearer.assertion.file", "a file with a signed assertion, which replaces the client secret."),
    ("sasl.oauthbearer.assertion.private.key.file", "the PEM key that signs assertions."),
    ("sasl.oauthbearer.assertion.private.key.passphrase", "the passphrase of that key."),
    (
        "sasl.oauthbearer.assertion.template.file",
        "a JSON file with more `header` and `payload` fields for assertions.",
    ),
    ("sasl.oauthbearer.client.credentials.client.id", "the OAuth client ID."),
    ("sasl.oauthbearer.client.credentials.client.secret", "the OAuth client secret."),
    (
        "sasl.oauthbearer.header.urlencode",
        "whether the client ID and secret are URL-encoded in the token request.",
    ),
    ("sasl.oauthbearer.scope", "the scope to request from the token endpoint."),
    (
        "sasl.oauthbearer.token.endpoint.url",
        "the URL of the OAuth token endpoint, or a `file:` URL of a token.",
    ),
    ("security.protocol", "PLAINTEXT, SSL, SASL_PLAINTEXT or SASL_SSL."),
    ("ssl.cipher.suites", "the enabled TLS cipher suites; all by default."),
    ("ssl.enabled.protocols", "TLSv1.2 and TLSv1.3, or one of them."),
    ("ssl.endpoint.identification.algorithm", "an empty value disables hostname verification."),
    ("ssl.key.password", "the password of the private key."),
    ("ssl.keystore.certificate.chain", "the client's certificate chain, in PEM format."),
    ("ssl.keystore.key", "the client's private key, in PEM format."),
    ("ssl.keystore.location", "the keystore file with the client's certificate and private key."),
    ("ssl.keystore.password", "the keystore password."),
    ("ssl.keystore.type", "JKS, PKCS12 or PEM."),
    ("ssl.truststore.certificates", "the trusted CA certificates, in PEM format."),
    ("ssl.truststore.location", "the truststore file. By default, the system's CA certificates are trusted."),
    ("ssl.truststore.password", "the truststore password."),
    ("ssl.truststore.type", "JKS, PKCS12 or PEM."),
];

/// The TLS and SASL properties of a client. `Debug` prints their names, but not their values.
///
/// Set them by name, or copy them with [`Config::set_security`](crate::Config::set_security).
///
/// ```
/// use minikafka_client::Client;
///
/// let login = "org.apache.kafka.common.security.plain.PlainLoginModule required \
///              username=\"ada\" password=\"secret\";";
/// let builder = Client::builder()
///     .set("security.protocol", "SASL_SSL")?
///     .set("sasl.mechanism", "PLAIN")?
///     .set("sasl.jaas.config", login)?;
/// # Ok::<(), minikafka_client::ConfigError>(())
/// ```
#[derive(Clone, Default)]
pub struct SecurityConfig {
    values: BTreeMap<&'static str, String>,
    pub(crate) supplied: Supplied,
    pub(crate) deferred_errors: DeferredErrors,
}

impl fmt::Debug for SecurityConfig {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_set().entries(self.values.keys()).finish()
    }
}

impl SecurityConfig {
    /// Sets a property. Returns false if it is not in [`KEYS`].
    pub(crate) fn set(&mut self, key: &str, value: &str) -> bool {
        // Store the JWT retriever class, but return false so that `java_keys` still warns if the class is
        // unknown.
        const RETRIEVER: &str = "sasl.oauthbearer.jwt.retriever.class";
        if key == RETRIEVER {
            self.values.insert(RETRIEVER, value.to_owned());
            return false;
        }

        let known = KEYS.iter().find(|(known, _)| *known == key);
        known.is_some_and(|(key, _)| {
            self.values.insert(key, value.to_owned());
            true
        })
    }

    /// Stores one of librdkafka's properties, which [`SecurityConfig::read`] translates.
    pub(super) fn insert(&mut self, key: &'static str, value: &str) {
        self.values.insert(key, value.to_owned());
    }

    /// `security.protocol` in capital letters; empty if it is not set.
    pub(crate) fn protocol(&self) -> String {
        self.values
            .get("security.protocol")
            .map_or_else(String::new, |protocol| protocol.trim().to_uppercase())
    }

    /// Loads the keystore, truststore and SASL credentials. The error names the invalid property.
    pub(crate) fn read(&self) -> Result<ClientSecurity, String> {
        // Credentials without SASL would be ignored silently, and the client would be anonymous.
        let has_credentials = self.values.contains_key("sasl.username") || self.supplied.token.is_some();
        if has_credentials && !self.protocol().starts_with("SASL") {
            let needed = "security.protocol=SASL_SSL or SASL_PLAINTEXT";
            return Err(format!("sasl.username and a token callback need {needed}"));
        }

        let mut values = self.values.clone();
        if self.protocol().ends_with("SSL") {
            PEM_PROPERTIES.iter().try_for_each(|pem| pem.translate(&mut values))?;
        }
        ClientSecurity::read_with(&|key| values.get(key).cloned(), &self.supplied)
    }

    /// Loads the keystore and truststore once for all clients with this configuration, so that a server can
    /// renew them through the returned handle. `None` without TLS.
    #[doc(hidden)]
    #[cfg(feature = "tls")]
    pub fn share_tls(&mut self) -> Result<Option<TlsClient>, String> {
        if self.protocol().ends_with("SSL") {
            self.supplied.tls = self.read()?.tls().cloned();
        }
        Ok(self.supplied.tls.clone())
    }

    /// The TLS properties, under Java's or librdkafka's names.
    #[doc(hidden)]
    #[cfg(feature = "tls")]
    pub fn tls_settings(&self) -> Result<TlsSettings, String> {
        let mut values = self.values.clone();
        PEM_PROPERTIES.iter().try_for_each(|pem| pem.translate(&mut values))?;
        TlsSettings::read(&|key| values.get(key).cloned())
    }
}

/// A PEM text that librdkafka takes from a file or from a property, and where the Java client expects it.
struct PemProperty {
    location: &'static str,
    inline: &'static str,
    java: &'static str,
    store_type: &'static str,
}

const PEM_PROPERTIES: [PemProperty; 3] = [
    PemProperty {
        location: "ssl.ca.location",
        inline: "ssl.ca.pem",
        java: "ssl.truststore.certificates",
        store_type: "ssl.truststore.type",
    },
    PemProperty {
        location: "ssl.certificate.location",
        inline: "ssl.certificate.pem",
        java: "ssl.keystore.certificate.chain",
        store_type: "ssl.keystore.type",
    },
    PemProperty {
        location: "ssl.key.location",
        inline: "ssl.key.pem",
        java: "ssl.keystore.key",
        store_type: "ssl.keystore.type",
    },
];

impl PemProperty {
    fn translate(&self, values: &mut BTreeMap<&'static str, String>) -> Result<(), String> {
        let get = |key: &str| values.get(key).map(|value| value.trim()).filter(|value| !value.is_empty());
        let set: Vec<&str> =
            [self.location, self.inline, self.java].into_iter().filter(|key| get(key).is_some()).collect();
        if let [first, second, ..] = set[..] {
            return Err(format!("{first} and {second} are both set"));
        }

        let pem = match (get(self.location), get(self.inline)) {
            // librdkafka's word for the system's CA certificates, which are the default here.
            (Some("probe"), _) if self.location == "ssl.ca.location" => return Ok(()),
            // The next error would print this value, which may be a private key.
            (Some(pem), _) if pem.contains("-----BEGIN") => {
                return Err(format!("{} takes a path. Put PEM text into {}", self.location, self.inline));
            }
            (Some(path), _) => {
                let file = ::text::read(path);
                file.map_err(|error| format!("{}: cannot read the PEM file {path}: {error}", self.location))?
            }
            (None, Some(pem)) => pem.to_owned(),
            (None, None) => return Ok(()),
        };
        if pem.trim().is_empty() {
            // An empty value would count as unset, and so trust the system's CAs in place of the intended
            // one.
            return Err(format!("{}: the file is empty", self.location));
        }

        values.extend([(self.java, pem), (self.store_type, "PEM".to_owned())]);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn debug_output_hides_passwords() {
        let mut config = SecurityConfig::default();
        assert!(config.set("ssl.key.password", "swordfish") && !config.set("linger.ms", "1"));
        assert!(!format!("{config:?}").contains("swordfish"));
        assert!(
            config.set("security.protocol", "SSL") && config.set("ssl.truststore.location", "/no/such/file")
        );
        assert!(config.read().unwrap_err().contains("/no/such/file"));
    }
}
