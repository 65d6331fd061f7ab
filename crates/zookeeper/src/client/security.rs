//! How a client protects its connections and znodes, read from the settings that Apache Kafka 3.9 has for
//! that.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use net::tls::{Lookup, TlsClient, TlsSettings, read_small_file};
use parking_lot::Mutex;
use security::jaas::{self, JaasEntry, JaasFile};
use security::java_options::system_properties;
use security::sasl::digest_md5::Credentials;

use crate::acl::{self, Acl, Id};

/// Kafka's properties, each with ZooKeeper's own system property, which counts if the property is not set.
const SYSTEM_PROPERTIES: [(&str, &str); 12] = [
    ("zookeeper.ssl.cipher.suites", "zookeeper.ssl.ciphersuites"),
    ("zookeeper.ssl.client.enable", "zookeeper.client.secure"),
    ("zookeeper.ssl.crl.enable", "zookeeper.ssl.crl"),
    ("zookeeper.ssl.enabled.protocols", "zookeeper.ssl.enabledProtocols"),
    ("zookeeper.ssl.keystore.location", "zookeeper.ssl.keyStore.location"),
    ("zookeeper.ssl.keystore.password", "zookeeper.ssl.keyStore.password"),
    ("zookeeper.ssl.keystore.type", "zookeeper.ssl.keyStore.type"),
    ("zookeeper.ssl.ocsp.enable", "zookeeper.ssl.ocsp"),
    ("zookeeper.ssl.protocol", "zookeeper.ssl.protocol"),
    ("zookeeper.ssl.truststore.location", "zookeeper.ssl.trustStore.location"),
    ("zookeeper.ssl.truststore.password", "zookeeper.ssl.trustStore.password"),
    ("zookeeper.ssl.truststore.type", "zookeeper.ssl.trustStore.type"),
];

/// Paths with one of these prefixes hold credentials.
const SECRET_PATHS: [&str; 3] = ["/config/users", "/config/brokers", "/delegation_token/tokens"];
/// Consumers of Kafka 0.8 create their groups here, without a login.
const OPEN_PATH: &str = "/consumers";

/// Whether new znodes get an ACL that lets only their creator change them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum SetAcl {
    /// Everyone has all permissions.
    #[default]
    Never,
    /// Only if the client has logged in. This is the rule of `kafka-acls`.
    IfLoggedIn,
    /// Only if the client has logged in or has a certificate. This is the rule of `kafka-configs`.
    IfAuthenticated,
    /// Creating a znode fails unless the client is authenticated.
    Always,
}

/// The TLS settings, login and ACLs of a client. The default has none of them.
#[derive(Clone, Default)]
pub struct Security {
    pub(super) tls: Option<Tls>,
    pub(super) has_certificate: bool,
    pub(super) credentials: Option<Credentials>,
    pub(super) set_acl: SetAcl,
}

/// The TLS configuration, with the settings that it was loaded from.
#[derive(Clone)]
pub(super) struct Tls {
    client: TlsClient,
    settings: Arc<Mutex<TlsSettings>>,
}

impl Tls {
    /// Reads the stores again, as ZooKeeper's client does for each connection. While they are unusable, the
    /// old ones stay.
    pub(super) fn reloaded(&self) -> &TlsClient {
        if let Err(error) = self.client.replace(&self.settings.lock()) {
            tracing::warn!("The old certificates for ZooKeeper stay in use: {error}");
        }
        &self.client
    }
}

impl fmt::Debug for Security {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let user = self.credentials.as_ref().map(|credentials| &credentials.user);
        write!(f, "TLS: {}, user: {user:?}, ACLs: {:?}", self.has_tls(), self.set_acl)
    }
}

/// The places where the settings can be.
pub struct Sources<'a> {
    /// Kafka's `zookeeper.*` properties.
    pub properties: Lookup<'a>,
    /// The options for a JVM, as in `KAFKA_OPTS`.
    pub java_options: &'a str,
    /// The JAAS file that they name.
    pub jaas: &'a JaasFile,
}

impl Security {
    /// Reads the settings, and the files that they name. `default_acl` applies unless `zookeeper.set.acl` is
    /// set.
    ///
    /// # Errors
    ///
    /// A keystore or truststore cannot be used, or the settings ask for a protection that the client would
    /// not have.
    pub fn read(sources: &Sources<'_>, default_acl: SetAcl) -> Result<Self, String> {
        let mut settings = Settings::of(sources);

        let tls = settings.is_true("zookeeper.ssl.client.enable").then(|| settings.tls()).transpose()?;
        let has_keystore = ["zookeeper.ssl.keystore.location", "zookeeper.ssl.keystore.key"]
            .iter()
            .any(|key| settings.get(key).is_some());
        let has_certificate = tls.is_some() && has_keystore;
        let credentials = settings.credentials()?;

        let set_acl = match settings.get("zookeeper.set.acl") {
            None => default_acl,
            Some(_) if settings.is_true("zookeeper.set.acl") => SetAcl::Always,
            Some(_) => SetAcl::Never,
        };
        if set_acl == SetAcl::Always && !has_certificate && credentials.is_none() {
            return Err(
                "zookeeper.set.acl=true needs an identity in ZooKeeper: either a Client section with a \
                 username and a password in the JAAS file, or zookeeper.ssl.client.enable=true with \
                 zookeeper.ssl.keystore.location"
                    .to_owned(),
            );
        }

        Ok(Self { tls, has_certificate, credentials, set_acl })
    }

    /// Whether connections use TLS.
    pub fn has_tls(&self) -> bool {
        self.tls.is_some()
    }

    /// The certificates of the connections, if they use TLS.
    pub fn tls_client(&self) -> Option<&TlsClient> {
        self.tls.as_ref().map(|tls| &tls.client)
    }

    /// Reads only the TLS settings, for [`Security::renew_tls`].
    ///
    /// # Errors
    ///
    /// The settings are invalid.
    pub fn read_tls(sources: &Sources<'_>) -> Result<TlsSettings, String> {
        let mut settings = Settings::of(sources);
        settings.read_password_files();
        TlsSettings::read(&|key| settings.as_listener_property(key))
    }

    /// Uses these settings for the new connections of all clones. It does nothing without TLS.
    ///
    /// # Errors
    ///
    /// A store is unusable. The old settings stay in use.
    pub fn renew_tls(&self, settings: TlsSettings) -> Result<(), String> {
        let Some(tls) = &self.tls else { return Ok(()) };
        let mut current = tls.settings.lock();
        tls.client.replace(&settings)?;
        *current = settings;
        Ok(())
    }

    /// Whether the client logs in with SASL.
    pub fn has_login(&self) -> bool {
        self.credentials.is_some()
    }

    /// Whether `zookeeper.set.acl` is true.
    pub fn always_sets_acl(&self) -> bool {
        self.set_acl == SetAcl::Always
    }

    /// The ACL of a new znode. `path` is without the chroot.
    pub(super) fn acl(&self, path: &str) -> Vec<Acl> {
        // A connection is used only if the server has accepted its login.
        let has_logged_in = self.credentials.is_some();
        let is_protected = match self.set_acl {
            SetAcl::Never => false,
            SetAcl::IfLoggedIn => has_logged_in,
            SetAcl::IfAuthenticated => has_logged_in || self.has_certificate,
            SetAcl::Always => true,
        };
        if !is_protected || path == OPEN_PATH {
            return vec![Acl::world(acl::ALL)];
        }

        let creator = Acl { permissions: acl::ALL, id: Id::new("auth", "") };
        let is_secret = SECRET_PATHS.iter().any(|prefix| path.starts_with(prefix));
        if is_secret { vec![creator] } else { vec![creator, Acl::world(acl::READ)] }
    }
}

struct Settings<'a> {
    sources: &'a Sources<'a>,
    system: BTreeMap<&'a str, &'a str>,
    /// The passwords from the `passwordPath` files. As in ZooKeeper's client, they win over the properties.
    from_files: BTreeMap<&'static str, String>,
}

impl<'a> Settings<'a> {
    fn of(sources: &'a Sources<'a>) -> Self {
        Self { sources, system: system_properties(sources.java_options), from_files: BTreeMap::new() }
    }

    /// The value of a property, unless it is empty.
    fn get(&self, key: &str) -> Option<String> {
        let of_system = || {
            let (_, name) = SYSTEM_PROPERTIES.iter().find(|(property, _)| *property == key)?;
            self.system.get(name).map(|value| (*value).to_owned())
        };
        let value = self
            .from_files
            .get(key)
            .cloned()
            .or_else(|| (self.sources.properties)(key))
            .or_else(of_system)?;
        Some(value.trim().to_owned()).filter(|value| !value.is_empty())
    }

    fn is_true(&self, key: &str) -> bool {
        self.get(key).is_some_and(|value| value.eq_ignore_ascii_case("true"))
    }

    fn is_system_property_false(&self, name: &str) -> bool {
        self.system.get(name).is_some_and(|value| value.eq_ignore_ascii_case("false"))
    }

    fn read_password_files(&mut self) {
        for (key, name) in SYSTEM_PROPERTIES.into_iter().filter(|(key, _)| key.ends_with(".password")) {
            let Some(path) = self.system.get(format!("{name}Path").as_str()) else { continue };
            match read_small_file(path) {
                Ok(bytes) => self.from_files.extend([(key, String::from_utf8_lossy(&bytes).into_owned())]),
                Err(error) => tracing::warn!("Ignoring -D{name}Path={path}: {error}"),
            }
        }
    }

    fn tls(&mut self) -> Result<Tls, String> {
        self.read_password_files();
        for key in ["zookeeper.ssl.crl.enable", "zookeeper.ssl.ocsp.enable"] {
            if self.is_true(key) {
                return Err(format!("{key}=true is not supported: certificate revocation is not checked"));
            }
        }

        let settings = TlsSettings::read(&|key| self.as_listener_property(key));
        let tls = settings.and_then(|settings| {
            Ok(Tls { client: TlsClient::new(&settings)?, settings: Arc::new(Mutex::new(settings)) })
        });
        tls.map_err(|error| format!("TLS to ZooKeeper: {error}").replace(" ssl.", " zookeeper.ssl."))
    }

    /// The value that an `ssl.*` property of a listener would have with the same effect.
    fn as_listener_property(&self, key: &str) -> Option<String> {
        let own = || self.get(&format!("zookeeper.{key}"));
        let is_pem_keystore = self.is_pem("keystore");
        let is_pem_truststore = self.is_pem("truststore");
        match key {
            "ssl.keystore.type" => is_pem_keystore.then(|| "PEM".to_owned()),
            "ssl.truststore.type" => is_pem_truststore.then(|| "PEM".to_owned()),
            // ZooKeeper has one password for a store and its key.
            "ssl.key.password" => self.get("zookeeper.ssl.keystore.password"),
            "ssl.keystore.password" => {
                let is_used = !is_pem_keystore && self.get("zookeeper.ssl.keystore.location").is_some();
                is_used.then(|| own().unwrap_or_default())
            }
            "ssl.truststore.password" => own()
                .filter(|_| !is_pem_truststore && self.get("zookeeper.ssl.truststore.location").is_some()),
            "ssl.enabled.protocols" => {
                own().or_else(|| self.get("zookeeper.ssl.protocol").filter(|version| version == "TLSv1.3"))
            }
            "ssl.endpoint.identification.algorithm" => (!self.verifies_host_name()).then(String::new),
            _ => own(),
        }
    }

    /// Without a type, the file name decides.
    fn is_pem(&self, store: &str) -> bool {
        match self.get(&format!("zookeeper.ssl.{store}.type")) {
            Some(kind) => kind.eq_ignore_ascii_case("PEM"),
            None if self.get(&format!("zookeeper.ssl.{store}.key")).is_some() => true,
            None => self
                .get(&format!("zookeeper.ssl.{store}.location"))
                .is_some_and(|path| path.ends_with(".pem")),
        }
    }

    fn verifies_host_name(&self) -> bool {
        match (self.sources.properties)("zookeeper.ssl.endpoint.identification.algorithm") {
            Some(algorithm) => algorithm.trim().eq_ignore_ascii_case("HTTPS"),
            None => !self.is_system_property_false("zookeeper.ssl.hostnameVerification"),
        }
    }

    fn credentials(&self) -> Result<Option<Credentials>, String> {
        const JAAS_CONFIG: &str = "zookeeper.sasl.jaas.config";
        if self.is_system_property_false("zookeeper.sasl.client") {
            return Ok(None);
        }

        let section = self.system.get("zookeeper.sasl.clientconfig").copied().unwrap_or("Client");
        let entries = match self.get(JAAS_CONFIG) {
            Some(text) => vec![jaas::parse_entry(&text).map_err(|error| format!("{JAAS_CONFIG}: {error}"))?],
            None => self.sources.jaas.get(section).cloned().unwrap_or_default(),
        };

        // As in ZooKeeper's client, any login module with these two options will do.
        let credentials = entries.iter().find_map(|entry: &JaasEntry| {
            let user = entry.option("username").filter(|user| !user.is_empty())?;
            let password = entry.option("password")?;
            Some(Credentials { user: user.to_owned(), password: password.to_owned() })
        });
        // An empty user name is an unset variable in a template, and asks for no login.
        if credentials.is_none() && entries.iter().any(|entry| entry.option("username") != Some("")) {
            return Err(format!(
                "The {section} section of the JAAS configuration needs a username and a password, because Kerberos \
                 is not supported. If ZooKeeper needs no login, remove the section"
            ));
        }
        Ok(credentials)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const STORES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../security/testdata");
    const JAAS: &str = r#"Client { Digest required username="kafka" password="a"; };
        Other { Digest required username="other" password="b"; };
        Unset { Digest required username="" password=""; };
        Tickets { Krb5LoginModule required principal="kafka"; };"#;

    fn read(properties: &str, java_options: &str) -> Result<Security, String> {
        let lookup = |key: &str| {
            let mut values = properties.split_whitespace().filter_map(|pair| pair.split_once('='));
            values
                .find(|(name, _)| format!("zookeeper.{name}") == key)
                .map(|(_, value)| value.replace('~', STORES))
        };
        let jaas = jaas::parse_file(JAAS, &|_| None).unwrap();
        Security::read(&Sources { properties: &lookup, java_options, jaas: &jaas }, SetAcl::Never)
    }

    #[test]
    fn system_properties_select_or_disable_the_login() {
        let user = |options| read("", options).unwrap().credentials.map(|credentials| credentials.user);
        assert_eq!(user("").as_deref(), Some("kafka"));
        assert_eq!(user("-Dzookeeper.sasl.clientconfig=Other").as_deref(), Some("other"));
        assert!(read("", "-Dzookeeper.sasl.clientconfig=Tickets").unwrap_err().contains("Kerberos"));
        assert_eq!(user("-Dzookeeper.sasl.clientconfig=Unset"), None);
        assert_eq!(user("-Dzookeeper.sasl.client=false"), None);
    }

    #[test]
    fn setting_acls_needs_a_login_or_a_certificate() {
        let anonymous = "-Dzookeeper.sasl.client=false";
        let tls = "set.acl=true ssl.client.enable=true ssl.truststore.location=~/origins/bag-attributes.pem";
        let keystore = "ssl.keystore.location=~/stores/client.p12 ssl.keystore.password=store-pw";

        assert!(read("set.acl=true", "").is_ok());
        assert!(read(&format!("{tls} {keystore}"), anonymous).is_ok());
        for properties in [tls, &format!("set.acl=true {keystore}")] {
            assert!(read(properties, anonymous).unwrap_err().contains("needs an identity"), "{properties}");
        }
    }

    #[test]
    fn tls_errors_name_the_zookeeper_property() {
        let error = |properties: &str| read(properties, "-Dzookeeper.client.secure=true").unwrap_err();
        let mistyped = error("ssl.truststore.location=~/origins/bag-attributes.pem ssl.truststore.type=JKS");
        assert!(mistyped.contains("Set zookeeper.ssl.truststore.type=PEM"), "{mistyped}");
        assert!(error("ssl.ocsp.enable=true").starts_with("zookeeper.ssl.ocsp.enable=true is not supported"));
    }

    #[test]
    fn only_the_creator_may_read_znodes_with_credentials() {
        let security = read("set.acl=true", "").unwrap();
        let of_everyone = |path| {
            let acl = security.acl(path);
            acl.iter().find(|entry| entry.id.scheme == "world").map(|entry| entry.permissions)
        };
        assert_eq!(of_everyone("/config/users/ann"), None);
        assert_eq!(of_everyone("/config/topics/orders"), Some(acl::READ));
        assert_eq!(of_everyone("/consumers"), Some(acl::ALL));
        assert_eq!(of_everyone("/consumers/billing"), Some(acl::READ));
    }
}
