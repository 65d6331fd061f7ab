//! Reads Kafka's `ssl.*` properties, and loads the keystores and truststores that they name.

use std::sync::Arc;

use rustls::crypto::CryptoProvider;
use rustls::pki_types::CertificateDer;
use rustls::version::{TLS12, TLS13};
use rustls::{ClientConfig, RootCertStore, SupportedProtocolVersion};
use security::key_choice::Candidate;
use security::key_usage::Purpose;
use security::lifetime::Lifetime;
use security::old_certificate::is_authority;
use security::stores::{self, KeyEntry, Passwords, StoreError};

use super::keys::{CertificateInUse, Keys, now_seconds};
use super::small_file::read_store;
use super::trust::{ServerTrust, Trusted};
use crate::Lookup;

/// Whether clients must present a certificate (`ssl.client.auth`).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default)]
pub enum ClientAuth {
    /// No certificate is requested.
    #[default]
    None,
    /// A certificate is requested, but optional.
    Requested,
    /// A certificate is required.
    Required,
}

/// The `ssl.*` properties. They include passwords, so there is no `Debug`.
#[derive(Clone, Default)]
pub struct TlsSettings {
    key_store: Option<KeyStore>,
    trust_store: Option<TrustStore>,
    protocols: Vec<String>,
    ciphers: Vec<String>,
    checks_name: bool,
    accepts_any_server: bool,
    allows_pipes: bool,
    crypto_provider: Option<Arc<CryptoProvider>>,
    /// `ssl.client.auth`.
    pub client_auth: ClientAuth,
    /// `ssl.allow.dn.changes`.
    #[cfg(feature = "server")]
    pub(super) allows_other_subject: bool,
    /// `ssl.allow.san.changes`.
    #[cfg(feature = "server")]
    pub(super) allows_other_names: bool,
}

#[derive(Clone)]
enum KeyStore {
    /// PEM text given inline in the properties.
    Texts {
        key: String,
        chain: String,
        key_password: Option<String>,
    },
    File {
        path: String,
        is_pem: bool,
        password: Option<String>,
        key_password: Option<String>,
    },
}

#[derive(Clone)]
enum TrustStore {
    Text(String),
    File { path: String, is_pem: bool, password: Option<String> },
}

impl TlsSettings {
    /// Reads the properties, with Kafka's defaults.
    ///
    /// # Errors
    ///
    /// Properties contradict each other, or have an invalid value.
    pub fn read(get: Lookup<'_>) -> Result<Self, String> {
        // Kafka trims every value, including passwords.
        let trimmed = |key: &str| get(key).map(|value| value.trim().to_owned());
        let value = |key: &str| trimmed(key).filter(|value| !value.is_empty());
        #[cfg(feature = "server")]
        let is_true = |key: &str| value(key).is_some_and(|value| value.eq_ignore_ascii_case("true"));
        let list = |key: &str| {
            let text = value(key).unwrap_or_default();
            let list = text.split(',').map(str::trim).filter(|word| !word.is_empty());
            list.map(str::to_owned).collect::<Vec<_>>()
        };

        let client_auth = match value("ssl.client.auth").as_deref() {
            None | Some("none") => ClientAuth::None,
            Some("requested") => ClientAuth::Requested,
            Some("required") => ClientAuth::Required,
            Some(other) => return Err(format!("Invalid value {other} for configuration ssl.client.auth")),
        };
        if value("ssl.engine.factory.class")
            .is_some_and(|class| class != "org.apache.kafka.common.security.ssl.DefaultSslEngineFactory")
        {
            return Err("ssl.engine.factory.class: minikafka loads no Java classes".to_owned());
        }

        Ok(Self {
            key_store: KeyStore::read(&value, trimmed("ssl.keystore.password"))?,
            trust_store: TrustStore::read(&value)?,
            protocols: list("ssl.enabled.protocols"),
            ciphers: list("ssl.cipher.suites"),
            // Host name verification is on by default, and only an empty value disables it.
            checks_name: get("ssl.endpoint.identification.algorithm")
                .is_none_or(|name| !name.trim().is_empty()),
            client_auth,
            #[cfg(feature = "server")]
            allows_other_subject: is_true("ssl.allow.dn.changes"),
            #[cfg(feature = "server")]
            allows_other_names: is_true("ssl.allow.san.changes"),
            allows_pipes: false,
            crypto_provider: None,
            accepts_any_server: false,
        })
    }

    /// Allows the keystore and truststore to be pipes. This is meant for clients, which read each file only
    /// once, from a path that their own user has supplied.
    pub(crate) fn allowing_pipes(self) -> Self {
        Self { allows_pipes: true, ..self }
    }

    /// Accepts any certificate of a server, as `curl --insecure` does. No property selects this.
    #[must_use]
    pub fn accepting_any_server(self) -> Self {
        Self { accepts_any_server: true, ..self }
    }

    /// Returns whether there is a truststore. Without one, the CAs of the machine are trusted.
    pub fn has_trust_store(&self) -> bool {
        self.trust_store.is_some()
    }

    /// Returns the same settings without the keystore, so that no client certificate is presented.
    #[cfg(feature = "oauth")]
    pub(crate) fn anonymous(&self) -> Self {
        Self { key_store: None, ..self.clone() }
    }

    /// Returns the same settings without host name verification.
    #[cfg(feature = "server")]
    pub(super) fn without_name_check(&self) -> Self {
        Self { checks_name: false, ..self.clone() }
    }

    /// Uses the application's crypto provider, if it has chosen one.
    pub(crate) fn with_provider(self, crypto_provider: Option<Arc<CryptoProvider>>) -> Self {
        Self { crypto_provider, ..self }
    }

    /// Loads this side's private keys and certificates, if there is a keystore.
    pub(super) fn open_key_store(&self) -> Result<Option<Vec<KeyEntry>>, String> {
        self.key_store.as_ref().map(|store| store.open(self.allows_pipes)).transpose()
    }

    /// Checks that the keystore, if there is one, has a certificate that is valid now. A reload that nobody
    /// has asked for must not replace a working certificate with any other. One that is already `in_use`
    /// passes, so that it does not hold up the renewal of other files.
    ///
    /// # Errors
    ///
    /// The keystore is unusable, or all its certificates are expired or not yet valid.
    pub fn check_validity(&self, in_use: &[CertificateInUse]) -> Result<(), String> {
        let Some(entries) = self.open_key_store()? else { return Ok(()) };
        let now = now_seconds();
        let passes = |one: &&Lifetime| one.is_valid(now) || in_use.iter().any(|used| used.lifetime == **one);

        // One key with a valid chain is enough.
        let candidates = entries.iter().filter_map(|entry| Candidate::of(&entry.chain, Purpose::Server));
        let flaws = candidates.map(|key| key.chain().find(|one| !passes(one)).cloned());
        match flaws
            .collect::<Option<Vec<_>>>()
            .and_then(|flaws| flaws.into_iter().max_by_key(|one| one.not_after))
        {
            Some(flaw) => Err(format!("the new {}", flaw.describe(now))),
            None => Ok(()),
        }
    }

    /// Lets a replacement certificate have another subject and other names.
    #[cfg(feature = "server")]
    #[must_use]
    pub fn allowing_other_names(self) -> Self {
        Self { allows_other_subject: true, allows_other_names: true, ..self }
    }

    /// Returns the enabled TLS versions.
    pub(super) fn versions(&self) -> Result<Vec<&'static SupportedProtocolVersion>, String> {
        let known = |name: &String| match name.as_str() {
            "TLSv1.2" => Some(&TLS12),
            "TLSv1.3" => Some(&TLS13),
            _ => None,
        };
        let versions: Vec<_> = self.protocols.iter().filter_map(known).collect();

        match (self.protocols.len(), versions.len()) {
            (0, _) => Ok(vec![&TLS13, &TLS12]),
            (_, 0) => Err(format!(
                "ssl.enabled.protocols: none of {} is supported. Use TLSv1.2 or TLSv1.3",
                self.protocols.join(", ")
            )),
            (all, some) => {
                if some < all {
                    let all = self.protocols.join(", ");
                    tracing::warn!("ssl.enabled.protocols: of {all}, only TLSv1.2 and TLSv1.3 are supported");
                }
                Ok(versions)
            }
        }
    }

    /// Returns the crypto provider, restricted to the enabled cipher suites.
    pub(super) fn provider(&self) -> Result<Arc<CryptoProvider>, String> {
        let chosen = self.crypto_provider.as_deref().cloned();
        let mut provider = chosen.or_else(default_provider).ok_or(
            "TLS needs a crypto provider. Enable the cargo feature `aws-lc` of minikafka-client, or call \
             ClientBuilder::crypto_provider",
        )?;
        if !self.ciphers.is_empty() {
            // rustls uses the prefix TLS13_ where the IANA names have TLS_.
            let name = |suite: &rustls::SupportedCipherSuite| {
                suite.suite().as_str().unwrap_or_default().replace("TLS13_", "TLS_")
            };
            let missing: Vec<&str> = self
                .ciphers
                .iter()
                .filter(|cipher| !provider.cipher_suites.iter().any(|suite| name(suite) == **cipher))
                .map(String::as_str)
                .collect();
            if !missing.is_empty() {
                tracing::warn!("ssl.cipher.suites: not supported: {}", missing.join(", "));
            }

            provider.cipher_suites.retain(|suite| self.ciphers.contains(&name(suite)));
            if provider.cipher_suites.is_empty() {
                return Err("ssl.cipher.suites: none of these ciphers is supported".to_owned());
            }
        }
        Ok(Arc::new(provider))
    }

    /// Loads the trusted certificates from the truststore, or the default CAs if there is none. `checks_name`
    /// says whether the peer's certificate must also match a host name.
    pub(super) fn trusted(&self, checks_name: bool) -> Result<Trusted, String> {
        let certificates = match &self.trust_store {
            Some(store) => store.open(self.allows_pipes)?,
            None => default_authorities(checks_name)?,
        };

        let (added, ignored) = RootCertStore::empty().add_parsable_certificates(certificates.iter().cloned());
        if added == 0 {
            return Err("the truststore contains no usable certificate".to_owned());
        }
        if ignored > 0 {
            tracing::warn!("{ignored} certificates in the truststore cannot be used");
        }

        let mut roots = RootCertStore::empty();
        roots.add_parsable_certificates(certificates.iter().filter(|one| is_authority(one)).cloned());
        let algorithms = self.provider()?.signature_verification_algorithms;
        Ok(Trusted { algorithms, roots: Arc::new(roots), certificates: certificates.into() })
    }
}

#[cfg(feature = "aws-lc")]
fn default_provider() -> Option<CryptoProvider> {
    Some(rustls::crypto::aws_lc_rs::default_provider())
}

#[cfg(not(feature = "aws-lc"))]
fn default_provider() -> Option<CryptoProvider> {
    CryptoProvider::get_default().map(|provider| CryptoProvider::clone(provider))
}

/// Loads the CAs to trust if no truststore is configured. These come from the JVM's truststore option and
/// from the system. Without host name verification, the system's CAs are only a fallback.
fn default_authorities(checks_name: bool) -> Result<Vec<CertificateDer<'static>>, String> {
    // Ignore an unusable JVM truststore, which was already reported at startup.
    let mut found = super::java_options::trusted().unwrap_or_default();
    if checks_name {
        found.extend(rustls_native_certs::load_native_certs().certs);
    } else if found.is_empty() {
        found = prefer_mounted(rustls_native_certs::load_native_certs().certs);
    }

    if found.is_empty() {
        return Err("ssl.truststore.location is not set, and this machine has no authorities (CA certificates) installed".to_owned());
    }
    Ok(found)
}

type Get<'a> = &'a dyn Fn(&str) -> Option<String>;

/// Returns whether the store type is `PEM`, in upper case. For any other type, the format is detected from
/// the file's first bytes.
fn is_pem(kind: Option<String>) -> bool {
    kind.as_deref() == Some("PEM")
}

/// Returns the error message for an unusable file, naming the property that would fix it. `store` is
/// `keystore` or `truststore`.
fn store_error(store: &str, path: &str, error: &StoreError) -> String {
    let remedy = match error {
        StoreError::IsPem => {
            format!(". Set ssl.{store}.type=PEM (in upper case) and remove ssl.{store}.password")
        }
        StoreError::IsNotPem => {
            format!(". Set ssl.{store}.type=PKCS12, which reads both formats, and ssl.{store}.password")
        }
        _ => String::new(),
    };
    format!("{}: {error}{remedy}", failed_to_load(store, path))
}

/// The start of an error about a store. After a missing line break, its path contains its password.
fn failed_to_load(store: &str, path: &str) -> String {
    format!("Failed to load SSL {store} {}", text::secrets::shown_value("", path))
}

/// Removes the public CAs of minikafka's container image if the user has mounted other CAs. Anyone can get a
/// certificate from a public CA, so trusting those CAs without host name verification would make the private
/// CAs pointless.
fn prefer_mounted(mut found: Vec<CertificateDer<'static>>) -> Vec<CertificateDer<'static>> {
    let bundle = read_store("/etc/ssl/certs/ca-certificates.crt", false).unwrap_or_default();
    // `docker/assemble.sh` writes this marker as the first line of the image's CA bundle.
    if let Some(pem) = bundle.strip_prefix(b"# Public CAs of the minikafka image\n")
        && let Ok(public) = stores::certificates_of_pem(pem)
        && public.iter().all(|one| found.contains(one))
        && found.iter().any(|one| !public.contains(one))
    {
        found.retain(|one| !public.contains(one));
    }
    found
}

impl KeyStore {
    /// Reads the keystore properties. An empty `password` is treated as unset, unless the keystore is a file
    /// that needs a password.
    fn read(value: Get<'_>, password: Option<String>) -> Result<Option<Self>, String> {
        let (key, chain) = (value("ssl.keystore.key"), value("ssl.keystore.certificate.chain"));
        let path = value("ssl.keystore.location");
        let (is_pem, key_password) = (is_pem(value("ssl.keystore.type")), value("ssl.key.password"));
        let password = password.filter(|password| !password.is_empty() || (path.is_some() && !is_pem));
        match (key, chain, path) {
            (None, None, None) if password.is_some() => {
                Err("SSL key store is not specified, but key store password is specified.".to_owned())
            }
            (None, None, None) => Ok(None),
            (None, None, Some(_)) if is_pem && password.is_some() => {
                Err("SSL key store password cannot be specified with PEM format, only key password may be specified."
                    .to_owned())
            }
            (None, None, Some(_)) if !is_pem && password.is_none() => {
                Err("SSL key store is specified, but key store password is not specified. Set ssl.keystore.password, or \
                     ssl.keystore.type=PEM for a PEM file"
                    .to_owned())
            }
            (None, None, Some(path)) => Ok(Some(Self::File { path, is_pem, password, key_password })),
            (_, _, Some(_)) => {
                Err("Both SSL key store location and separate private key are specified.".to_owned())
            }
            _ if !is_pem => Err("SSL private key can be specified only for PEM, but the keystore type is not PEM. Set \
                 ssl.keystore.type=PEM"
                .to_owned()),
            (Some(key), Some(chain), None) => Ok(Some(Self::Texts { key, chain, key_password })),
            _ => Err("ssl.keystore.key and ssl.keystore.certificate.chain must be set together".to_owned()),
        }
    }

    fn open(&self, allows_pipes: bool) -> Result<Vec<KeyEntry>, String> {
        match self {
            Self::Texts { key, chain, key_password } => {
                stores::key_of_pem(key.as_bytes(), chain.as_bytes(), key_password.as_deref())
                    .map(|entry| vec![entry])
                    .map_err(|error| format!("ssl.keystore.key: {error}"))
            }
            Self::File { path, is_pem, password, key_password } => {
                let bytes = read_store(path, allows_pipes)
                    .map_err(|error| format!("{}: {error}", failed_to_load("keystore", path)))?;
                let passwords = Passwords { store: password.as_deref(), key: key_password.as_deref() };
                match is_pem {
                    true => stores::key_of_pem(&bytes, &bytes, passwords.key).map(|entry| vec![entry]),
                    false => stores::keys_of_store(&bytes, passwords),
                }
                .map_err(|error| store_error("keystore", path, &error))
            }
        }
    }
}

impl TrustStore {
    fn read(value: Get<'_>) -> Result<Option<Self>, String> {
        let (text, path) = (value("ssl.truststore.certificates"), value("ssl.truststore.location"));
        let (is_pem, password) = (is_pem(value("ssl.truststore.type")), value("ssl.truststore.password"));
        match (text, path) {
            (None, None) if password.is_some() => {
                Err("SSL trust store is not specified, but trust store password is specified.".to_owned())
            }
            (None, None) => Ok(None),
            (Some(_), Some(_)) => {
                Err("Both SSL trust store location and separate trust certificates are specified.".to_owned())
            }
            (Some(_), None) if !is_pem => {
                Err("ssl.truststore.certificates needs ssl.truststore.type=PEM".to_owned())
            }
            (Some(text), None) => Ok(Some(Self::Text(text))),
            (None, Some(_)) if is_pem && password.is_some() => {
                Err("SSL trust store password cannot be specified for PEM format.".to_owned())
            }
            (None, Some(path)) => Ok(Some(Self::File { path, is_pem, password })),
        }
    }

    fn open(&self, allows_pipes: bool) -> Result<Vec<CertificateDer<'static>>, String> {
        match self {
            Self::Text(text) => stores::certificates_of_pem(text.as_bytes())
                .map_err(|error| format!("ssl.truststore.certificates: {error}")),
            Self::File { path, is_pem, password } => {
                let bytes = read_store(path, allows_pipes)
                    .map_err(|error| format!("{}: {error}", failed_to_load("truststore", path)))?;
                let read = match is_pem {
                    true => stores::certificates_of_pem(&bytes),
                    false => stores::certificates_of_store(&bytes, password.as_deref()),
                };
                read.map_err(|error| store_error("truststore", path, &error))
            }
        }
    }
}

/// The configuration for outgoing connections.
#[derive(Clone, Debug)]
pub(super) struct Outgoing {
    pub(super) config: Arc<ClientConfig>,
    /// The client certificates.
    pub(super) keys: Option<Arc<Keys>>,
}

/// Builds the configuration for outgoing connections.
pub(super) fn client(settings: &TlsSettings) -> Result<Outgoing, String> {
    let provider = settings.provider()?;
    let TlsSettings { checks_name, accepts_any_server, .. } = *settings;
    let trusted = if accepts_any_server {
        let algorithms = provider.signature_verification_algorithms;
        Trusted { algorithms, roots: Arc::new(RootCertStore::empty()), certificates: Arc::new([]) }
    } else {
        settings.trusted(checks_name)?
    };

    let load = |entries| Keys::load(entries, Purpose::Client, &provider, &trusted.certificates);
    let keys = settings.open_key_store()?.map(load).transpose()?;

    let trust = ServerTrust { trusted, checks_name, accepts_any_server };
    let config = ClientConfig::builder_with_provider(provider.clone())
        .with_protocol_versions(&settings.versions()?)
        .map_err(|error| format!("ssl.cipher.suites: {error}"))?
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(trust));
    let config = match &keys {
        None => config.with_no_client_auth(),
        Some(keys) => config.with_client_cert_resolver(keys.clone()),
    };
    Ok(Outgoing { config: Arc::new(config), keys })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tls::keys::certified;
    use crate::tls::listener::server;

    fn read(pairs: &[(&str, &str)]) -> TlsSettings {
        let get =
            |key: &str| pairs.iter().find(|(name, _)| *name == key).map(|(_, value)| (*value).to_owned());
        TlsSettings::read(&get).unwrap()
    }

    /// An empty password is also accepted as a setting, and is tried like any other password.
    #[test]
    fn keystore_settings_ignore_trailing_spaces() {
        let path = concat!(env!("CARGO_MANIFEST_DIR"), "/../security/testdata/stores/client.p12 ");
        let with =
            |password: &str| read(&[("ssl.keystore.location", path), ("ssl.keystore.password", password)]);
        assert_eq!(server(&with("store-pw ")).err(), None);
        assert!(server(&with("")).unwrap_err().contains("the password is wrong"));
        assert!(read(&[("ssl.keystore.password", "")]).key_store.is_none());
    }

    #[test]
    fn error_for_a_pem_file_suggests_setting_the_store_type() {
        let path = concat!(env!("CARGO_MANIFEST_DIR"), "/../security/testdata/origins/bag-attributes.pem");
        let trust = client(&read(&[("ssl.truststore.location", path)])).unwrap_err();
        assert!(trust.contains(path) && trust.contains("Set ssl.truststore.type=PEM"), "{trust}");
        let own =
            server(&read(&[("ssl.keystore.location", path), ("ssl.keystore.password", "x")])).unwrap_err();
        assert!(own.contains("Set ssl.keystore.type=PEM"), "{own}");
        let alone = TlsSettings::read(&|key| (key == "ssl.keystore.location").then(|| path.to_owned()));
        assert!(alone.err().unwrap().contains("ssl.keystore.type=PEM"));
    }

    #[test]
    fn unsupported_key_error_lists_the_supported_key_types() {
        let key = rustls::pki_types::PrivatePkcs8KeyDer::from(vec![0x30, 0]).into();
        let result = certified(KeyEntry { key, chain: Vec::new() }, &read(&[]).provider().unwrap());
        assert!(result.err().unwrap().contains("P-384 or P-521"));
    }
}
