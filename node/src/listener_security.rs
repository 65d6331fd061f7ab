//! Reads the TLS and SASL properties of each listener, and of outgoing connections.
//!
//! Properties are looked up in Kafka's order:
//!
//! ```text
//!   listener.name.L.KEY  ─▶  KEY  ─▶  default            (L in lower case; M is the mechanism in lower case)
//!   sasl.oauthbearer.*, sasl.login.*:  listener.name.L.M.KEY  ─▶  as above
//!   sasl.jaas.config:  listener.name.L.M.KEY  ─▶  `L.KafkaServer` in the JAAS file  ─▶  `KafkaServer` there
//! ```
//!
//! As in Kafka, an unprefixed `ssl.client.auth` does not apply to SASL_SSL. The default SASL mechanism is
//! also Kafka's, Kerberos, although minikafka does not support it.
//!
//! Outgoing connections all use the same `ClientSecurity` type: replica fetchers, the controller channel, the
//! Raft quorum, the client library and the tools.

pub(crate) mod classes;
pub(crate) mod ignored_keys;
mod token_keys;
pub(crate) mod zookeeper;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use broker::{ListenerStores, SourceTls, StoreSources};
use metadata::config::listener_keys::ListenerKeys;
use metadata::config::listeners::SecurityProtocol;
use metadata::config::node::NodeConfig;
use metadata::config::{Layers, StaticConfig, Value};
use net::client::{Backoff, ClientSecurity, Login};
use net::http::Endpoint;
use net::tls::{TlsClient, TlsListener, TlsSettings};
use net::{Protection, SaslListener};
use security::jaas::{self, JaasEntry, JaasFile};
use security::principal_rules::PrincipalRules;
use security::sasl::server::{Offer, SaslRules, ServerMechanism};
use security::sasl::{BearerRules, KeySource, Mechanism, PlainUsers, SignedTokens};

use self::classes::{SIGNED_TOKEN_VALIDATOR, is_unsecured_validator, token_class};
use self::token_keys::{KeyFile, KeyServer};

const KERBEROS: &str = "GSSAPI";
/// The timeout of one request to the JWKS endpoint.
const JWKS_REQUEST_TIMEOUT: Duration = Duration::from_secs(10);

/// How the connections of a node are protected.
pub(crate) struct NodeSecurity {
    listeners: BTreeMap<String, Protection>,
    /// For connections to other brokers.
    pub(crate) to_brokers: ClientSecurity,
    /// For connections to controllers.
    pub(crate) to_controllers: ClientSecurity,
    /// The TLS listeners that this node serves or connects to.
    pub(crate) stores: Vec<ListenerStores>,
    /// For connections to ZooKeeper. They are open before the rest is read, so the caller sets this.
    pub(crate) zookeeper: ::zookeeper::client::Security,
}

impl NodeSecurity {
    /// Reads the properties and the files that they name. `java_options` are JVM options, as in `KAFKA_OPTS`.
    ///
    /// # Errors
    ///
    /// A listener's security properties are invalid. The message names the property, and contains no secret.
    pub(crate) fn read(config: &NodeConfig, java_options: &str) -> Result<Self, String> {
        ignored_keys::check_java_options(config, java_options)?;
        let file = jaas::named_file(java_options, settings::properties::jaas_text)
            .map_err(|error| error.to_string())
            .inspect_err(|error| tracing::warn!("The JAAS file cannot be used: {error}"));
        let reader = Reader { properties: &config.properties, jaas: file };

        let mut listeners = BTreeMap::new();
        for endpoint in &config.listeners {
            let keys = reader.listener(&endpoint.name, endpoint.protocol);
            let protection =
                keys.protection().map_err(|error| format!("Listener {}: {error}", endpoint.name))?;
            listeners.insert(endpoint.name.clone(), protection);
        }

        // An outgoing connection uses the properties of the listener that it connects to.
        let outgoing = |name: Option<&String>, mechanism: &str| {
            let protocol = name.and_then(|name| config.protocols.get(name));
            let (Some(name), Some(protocol)) = (name, protocol) else { return Ok(ClientSecurity::default()) };
            let keys = reader.listener(name, *protocol);
            keys.outgoing(mechanism).map_err(|error| format!("Connections to listener {name}: {error}"))
        };
        let brokers = config.is_broker.then_some(&config.inter_broker_listener_name);
        let security = Self {
            to_brokers: outgoing(brokers, "sasl.mechanism.inter.broker.protocol")?,
            to_controllers: outgoing(
                config.controller_listener_names.first(),
                "sasl.mechanism.controller.protocol",
            )?,
            listeners,
            stores: Vec::new(),
            zookeeper: Default::default(),
        };
        Ok(Self { stores: security.find_stores(config), ..security })
    }

    /// The certificates for ZooKeeper, if its connections use TLS.
    pub(crate) fn source_tls(&self) -> Option<SourceTls> {
        self.zookeeper.tls_client().map(|client| SourceTls { name: "zookeeper", client: client.clone() })
    }

    /// Returns the TLS and SASL settings of a listener.
    pub(crate) fn of_listener(&self, name: &str) -> Protection {
        self.listeners.get(name).cloned().unwrap_or_default()
    }

    /// Collects the TLS settings of each listener, incoming and outgoing, so that their certificates can be
    /// reloaded.
    fn find_stores(&self, config: &NodeConfig) -> Vec<ListenerStores> {
        let of = |name: &String, protocol: SecurityProtocol| {
            let incoming = self.of_listener(name).tls;
            let outgoing = if config.controller_listener_names.first() == Some(name) {
                self.to_controllers.tls().cloned()
            } else {
                self.to_brokers.tls().filter(|_| *name == config.inter_broker_listener_name).cloned()
            };
            let sources = || {
                let keys = ListenerKeys::new(Layers::of(&config.properties), name, protocol);
                let settings = TlsSettings::read(&|key| keys.get(key).map(str::to_owned));
                settings.as_ref().map(StoreSources::starting_with).unwrap_or_default()
            };
            (incoming.is_some() || outgoing.is_some()).then(|| ListenerStores {
                name: name.clone(),
                protocol,
                is_controller_listener: config.controller_listener_names.contains(name),
                incoming,
                outgoing,
                sources: Arc::new(sources().into()),
            })
        };
        config.protocols.iter().filter_map(|(name, protocol)| of(name, *protocol)).collect()
    }
}

struct Reader<'a> {
    properties: &'a StaticConfig,
    /// The JAAS file. As in Apache Kafka, an unreadable file is an error only if a listener uses SASL.
    jaas: Result<JaasFile, String>,
}

impl<'a> Reader<'a> {
    fn listener(&'a self, name: &str, protocol: SecurityProtocol) -> Listener<'a> {
        let keys = ListenerKeys::new(Layers::of(self.properties), name, protocol);
        Listener { reader: self, name: name.to_lowercase(), keys }
    }
}

/// One listener and its properties.
struct Listener<'a> {
    reader: &'a Reader<'a>,
    /// The listener's name in lower case.
    name: String,
    keys: ListenerKeys<'a>,
}

impl Listener<'_> {
    fn get(&self, key: &str) -> Option<String> {
        self.keys.get(key).map(str::to_owned)
    }

    /// Returns the value of `listener.name.L.M.KEY`, without any fallback.
    fn own(&self, mechanism: Mechanism, key: &str) -> Option<&str> {
        self.keys.own(&format!("{}.{key}", mechanism.name().to_lowercase()))
    }

    /// Returns the trimmed value of a property for a mechanism, falling back to the listener's value.
    fn of_mechanism(&self, mechanism: Mechanism, key: &str) -> Option<String> {
        self.own(mechanism, key).or_else(|| self.keys.get(key)).map(|text| text.trim().to_owned())
    }

    /// Returns a numeric property from the first level that sets it: mechanism, listener, node or default.
    fn number(&self, key: &str, mechanism: Option<Mechanism>) -> Result<i64, String> {
        let own = mechanism.and_then(|mechanism| self.own(mechanism, key));
        match own.or_else(|| self.keys.own(key)) {
            Some(text) => text.trim().parse().map_err(|_| format!("{key}: {text} is not a number")),
            None => match self.reader.properties.value(key) {
                Some(Value::Integer(number)) => Ok(number),
                _ => Ok(0),
            },
        }
    }

    fn protection(&self) -> Result<Protection, String> {
        let tls = self.keys.has_tls().then(|| self.tls()).transpose()?;
        let sasl = self.keys.has_sasl().then(|| self.sasl()).transpose()?;
        Ok(Protection { tls: tls.map(Arc::new), sasl })
    }

    fn tls(&self) -> Result<TlsListener, String> {
        let rules = self.get("ssl.principal.mapping.rules");
        let rules =
            rules.map_or_else(|| Ok(PrincipalRules::default()), |rules| PrincipalRules::parse(&rules));
        let rules = rules.map_err(|error| format!("ssl.principal.mapping.rules: {error}"))?;
        let settings = TlsSettings::read(&|key| self.get(key))?;
        TlsListener::new(&settings, rules)
    }

    /// Returns the names in `sasl.enabled.mechanisms`.
    fn mechanism_names(&self) -> impl Iterator<Item = &str> {
        let text = self.keys.get("sasl.enabled.mechanisms").unwrap_or(KERBEROS);
        text.split(',').map(str::trim).filter(|name| !name.is_empty())
    }

    /// Returns the enabled mechanisms. Kerberos is unsupported, so it is skipped, or is an error if it is the
    /// only one.
    fn mechanisms(&self) -> Result<Vec<Mechanism>, String> {
        let has_others = self.mechanism_names().any(|name| name != KERBEROS);
        let names = self.mechanism_names().filter(|name| *name != KERBEROS || !has_others);
        let mechanisms: Result<Vec<_>, _> = names.map(parse_mechanism).collect();
        let mechanisms = mechanisms.map_err(|error| format!("sasl.enabled.mechanisms: {error}"))?;
        if mechanisms.is_empty() {
            Err("sasl.enabled.mechanisms is empty".to_owned())
        } else {
            Ok(mechanisms)
        }
    }

    fn sasl(&self) -> Result<SaslListener, String> {
        let offers = self.mechanisms()?.into_iter().map(|mechanism| self.offer(mechanism));
        let rules = SaslRules { offers: offers.collect::<Result<_, _>>()? };
        if self.mechanism_names().any(|name| name == KERBEROS) {
            tracing::warn!(
                "Listener {}: {KERBEROS} (Kerberos) is not supported, so only the other mechanisms are offered",
                self.name
            );
        }

        let delay = self.number("connection.failed.authentication.delay.ms", None)?;
        let max_bytes = self.number("sasl.server.max.receive.size", None)?;
        Ok(SaslListener {
            rules: Arc::new(rules),
            failure_delay: Duration::from_millis(u64::try_from(delay).unwrap_or(0)),
            max_message_bytes: usize::try_from(max_bytes).unwrap_or(0),
        })
    }

    fn offer(&self, mechanism: Mechanism) -> Result<Offer, String> {
        let entries = self.entries(mechanism)?;
        let first = &entries[0];
        let way = match mechanism {
            Mechanism::Plain => ServerMechanism::Plain(PlainUsers::of(&entries)),
            Mechanism::Scram(scram) => ServerMechanism::Scram(scram),
            Mechanism::OauthBearer if self.has_signed_tokens(mechanism, first)? => {
                ServerMechanism::OauthBearer(self.signed_tokens(first)?)
            }
            Mechanism::OauthBearer => {
                tracing::warn!(
                    "Listener {}: OAUTHBEARER accepts unsecured tokens, which anyone can forge. Use it for tests only",
                    self.name
                );
                ServerMechanism::OauthBearer(BearerRules::of(first).map_err(|error| error.to_string())?)
            }
        };
        let max_session_ms =
            Some(self.number("connections.max.reauth.ms", Some(mechanism))?).filter(|ms| *ms > 0);
        Ok(Offer { mechanism: way, max_session_ms })
    }

    /// Whether the listener is configured with Kafka's callback handler for signed tokens.
    ///
    /// Without that handler, anyone can authenticate under any name. So the user must have asked for
    /// unsecured tokens: with their handler or, if nothing speaks of signed tokens, with one of the login
    /// module's `unsecured…` options.
    fn has_signed_tokens(&self, mechanism: Mechanism, entry: &JaasEntry) -> Result<bool, String> {
        let own = self.own(mechanism, HANDLER_KEY);
        if own.and_then(token_class) == Some(SIGNED_TOKEN_VALIDATOR) {
            return Ok(true);
        }

        let is_set = |key: &&str| self.of_mechanism(mechanism, key).is_some_and(|text| !text.is_empty());
        let ignored = SIGNED_TOKEN_PROPERTIES.into_iter().find(is_set);
        let has_option = entry.options.keys().any(|name| name.starts_with("unsecured"));
        if own.is_some_and(is_unsecured_validator) || (has_option && ignored.is_none()) {
            return Ok(false);
        }

        let key = self.keys.name_of(&format!("{}.{HANDLER_KEY}", mechanism.name().to_lowercase()));
        let remedy =
            format!("Set {key}=org.apache.kafka.common.security.oauthbearer.{SIGNED_TOKEN_VALIDATOR}");
        Err(match ignored {
            Some(ignored) => {
                format!(
                    "{ignored} would have no effect, so anyone could forge a token. {remedy}, or remove the property \
                 if the tokens are meant to be unsigned"
                )
            }
            None => format!(
                "OAUTHBEARER would accept unsigned tokens, which anyone can forge. {remedy}. In a test, give \
                 the login module the option unsecuredLoginStringClaim_sub instead"
            ),
        })
    }

    /// Opens the JWKS that verifies signed tokens. The login module's `ssl.*` options configure TLS for the
    /// endpoint.
    fn token_keys(&self, url: &str, entry: &JaasEntry) -> Result<Arc<dyn KeySource>, String> {
        if let Some(path) = url.strip_prefix("file:") {
            return Ok(Arc::new(KeyFile::open(format!("/{}", path.trim_start_matches('/')))?));
        }
        let tls = TlsSettings::read(&|key| entry.option(key).map(str::to_owned))?;
        let ms = |name: &str| {
            let key = format!("sasl.oauthbearer.jwks.endpoint.{name}.ms");
            let ms = self.number(&key, Some(Mechanism::OauthBearer))?;
            Ok::<_, String>(Duration::from_millis(u64::try_from(ms).unwrap_or(0)))
        };
        let backoff = Backoff::new(ms("retry.backoff")?, ms("retry.backoff.max")?);
        let endpoint = Endpoint::new(url, &tls, JWKS_REQUEST_TIMEOUT)?;
        Ok(Arc::new(KeyServer::open(endpoint, ms("refresh")?, backoff)?))
    }

    /// Reads the rules for validating signed tokens.
    fn signed_tokens(&self, entry: &JaasEntry) -> Result<BearerRules, String> {
        const KEYS: &str = "sasl.oauthbearer.jwks.endpoint.url";
        let get = |key: &str| self.of_mechanism(Mechanism::OauthBearer, key);
        let url = get(KEYS).ok_or_else(|| format!("{KEYS} is needed for signed tokens"))?;
        let keys = self.token_keys(&url, entry).map_err(|error| format!("{KEYS}: {error}"))?;

        let audience_list = get("sasl.oauthbearer.expected.audience").unwrap_or_default();
        let audience =
            audience_list.split(',').map(str::trim).filter(|item| !item.is_empty()).map(str::to_owned);
        let claim = |name: &str, default: &str| {
            get(&format!("sasl.oauthbearer.{name}.claim.name")).unwrap_or_else(|| default.to_owned())
        };
        let allows = |claim: &str| {
            get(&format!("sasl.oauthbearer.allow.unverified.{claim}"))
                .is_some_and(|value| value.eq_ignore_ascii_case("true"))
        };

        // A provider can sign the tokens of all its tenants with the same keys.
        let issuer = get("sasl.oauthbearer.expected.issuer").filter(|issuer| !issuer.is_empty());
        if issuer.is_none() && !allows("issuer") {
            return Err(
                "tokens from any issuer would be accepted. Set sasl.oauthbearer.expected.issuer, or \
                        sasl.oauthbearer.allow.unverified.issuer=true if only your issuer has these keys"
                    .to_owned(),
            );
        }

        Ok(BearerRules {
            user_claim: claim("sub", "sub"),
            scope_claim: claim("scope", "scope"),
            required_scope: Vec::new(),
            clock_skew_ms: 1000
                * self.number("sasl.oauthbearer.clock.skew.seconds", Some(Mechanism::OauthBearer))?,
            signed: Some(SignedTokens {
                keys,
                audience: audience.collect(),
                allows_any_audience: allows("audience"),
                issuer,
            }),
        })
    }

    /// Returns the JAAS entries for a mechanism. The list is never empty.
    fn entries(&self, mechanism: Mechanism) -> Result<Vec<JaasEntry>, String> {
        let file = self.reader.jaas.as_ref()?;

        // The listener's `sasl.jaas.config` takes precedence over the JAAS file.
        let key = format!("{}.sasl.jaas.config", mechanism.name().to_lowercase());
        let full = self.keys.name_of(&key);
        if let Some(text) = self.keys.own(&key) {
            let entry = jaas::parse_entry(text).map_err(|error| format!("{full}: {error}"))?;
            return match entry.module == mechanism.login_module() {
                true => Ok(vec![entry]),
                false => Err(format!("{full}: {mechanism} needs {}", mechanism.login_module())),
            };
        }

        // In the file, the listener's own section takes precedence over `KafkaServer`.
        let own = format!("{}.KafkaServer", self.name);
        let block = file.get(&own).or_else(|| file.get("KafkaServer"));
        let missing = || {
            format!("Could not find a 'KafkaServer' or '{own}' entry in the JAAS configuration. Set {full}")
        };
        let modules =
            block.ok_or_else(missing)?.iter().filter(|entry| entry.module == mechanism.login_module());
        let modules: Vec<JaasEntry> = modules.cloned().collect();
        if modules.is_empty() { Err(missing()) } else { Ok(modules) }
    }

    /// Returns the settings for connecting to this listener on another node. `key` is the property that names
    /// the SASL mechanism.
    fn outgoing(&self, key: &str) -> Result<ClientSecurity, String> {
        let tls = self
            .keys
            .has_tls()
            .then(|| TlsClient::new(&TlsSettings::read(&|key| self.get(key))?))
            .transpose()?;
        if !self.keys.has_sasl() {
            return Ok(ClientSecurity::new(tls, None));
        }

        let name = self.reader.properties.value(key).map(|value| value.to_string()).unwrap_or_default();
        let mechanism = parse_mechanism(&name).map_err(|error| format!("{key}: {error}"))?;
        if !self.mechanisms()?.contains(&mechanism) {
            return Err(format!(
                "{key} must be included in sasl.enabled.mechanisms when SASL is used between nodes: {mechanism}"
            ));
        }

        let login =
            Login::read(mechanism, &self.entries(mechanism)?[0], &|key| self.of_mechanism(mechanism, key));
        if let Err(reason) = &login {
            // Only warn. A single-node cluster never connects to itself, so its configuration often has no
            // inter-broker user.
            tracing::warn!(
                "This node cannot authenticate to other nodes on listener {}: {reason}",
                self.name
            );
        }
        Ok(ClientSecurity::new(tls, Some(login)))
    }
}

/// The property that names the class which validates tokens.
const HANDLER_KEY: &str = "sasl.server.callback.handler.class";

/// Properties that take effect only with signed tokens.
const SIGNED_TOKEN_PROPERTIES: [&str; 5] = [
    HANDLER_KEY,
    "sasl.oauthbearer.expected.audience",
    "sasl.oauthbearer.expected.issuer",
    "sasl.oauthbearer.jwks.endpoint.url",
    "sasl.oauthbearer.jwt.validator.class",
];

fn parse_mechanism(name: &str) -> Result<Mechanism, String> {
    Mechanism::from_name(name).ok_or_else(|| {
        format!(
            "{name} is not supported. The supported mechanisms are PLAIN, SCRAM-SHA-256, SCRAM-SHA-512 and \
             OAUTHBEARER"
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    const JAAS_FILE: &str = "java.security.auth.login.config";
    const PLAIN: &str = "org.apache.kafka.common.security.plain.PlainLoginModule";

    fn read(more: &[(&str, &str)], java_options: &str) -> Result<NodeSecurity, String> {
        let base = [
            ("process.roles", "broker,controller"),
            ("node.id", "1"),
            ("controller.listener.names", "CONTROLLER"),
            ("listeners", "OPEN://127.0.0.1:1,CLIENTS://127.0.0.1:2,CONTROLLER://127.0.0.1:3"),
            ("listener.security.protocol.map", "OPEN:PLAINTEXT,CLIENTS:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT"),
            ("inter.broker.listener.name", "OPEN"),
            ("controller.quorum.voters", "1@127.0.0.1:3"),
        ];
        let properties = base.iter().chain(more).map(|(key, value)| ((*key).to_owned(), (*value).to_owned()));
        let config = NodeConfig::new(StaticConfig::new(properties.collect()).unwrap()).unwrap();
        NodeSecurity::read(&config, java_options)
    }

    fn refusal(more: &[(&str, &str)]) -> String {
        read(more, "").err().unwrap_or_default()
    }

    #[test]
    fn a_listener_with_sasl_needs_mechanisms_and_a_login_module() {
        assert!(refusal(&[]).contains("GSSAPI is not supported"));
        let plain = ("sasl.enabled.mechanisms", "PLAIN");
        assert!(refusal(&[plain]).contains("Could not find a 'KafkaServer' or 'clients.KafkaServer' entry"));
        let text = format!("{PLAIN} required user_ann=\"swordfish\";");
        // These names do not count for a broker.
        for ignored in ["sasl.jaas.config", "listener.name.clients.sasl.jaas.config"] {
            assert!(refusal(&[plain, (ignored, &text)]).contains("Could not find"));
        }
        let own = "listener.name.clients.plain.sasl.jaas.config";
        let security = read(&[plain, (own, &text)], "").unwrap();
        assert!(
            security.of_listener("CLIENTS").sasl.is_some() && security.of_listener("OPEN").sasl.is_none()
        );
        let wrong = refusal(&[plain, (own, &text.replace(';', ""))]);
        assert!(wrong.contains(own) && !wrong.contains("swordfish"), "{wrong}");
    }

    #[test]
    fn sasl_users_can_be_defined_in_a_jaas_file() {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(file.path(), format!("KafkaServer {{ {PLAIN} required user_ann=\"x\"; }};")).unwrap();
        let options = format!("-Xmx1g -D{JAAS_FILE}={}", file.path().display());
        assert!(read(&[("sasl.enabled.mechanisms", "PLAIN")], &options).is_ok());
    }

    #[test]
    fn missing_jaas_file_is_an_error_only_if_a_listener_has_sasl() {
        let (missing, plain) = (format!("-D{JAAS_FILE}=/no/such/file"), ("sasl.enabled.mechanisms", "PLAIN"));
        assert!(read(&[plain], &missing).err().unwrap().contains("/no/such/file"));

        let without_sasl = "OPEN:PLAINTEXT,CLIENTS:PLAINTEXT,CONTROLLER:PLAINTEXT";
        assert!(read(&[("listener.security.protocol.map", without_sasl)], &missing).is_ok());
    }

    const BEARER: &str = "org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule required;";
    const VALIDATOR: &str =
        "org.apache.kafka.common.security.oauthbearer.OAuthBearerValidatorCallbackHandler";

    #[test]
    fn oauth_properties_can_have_a_mechanism_prefix() {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(file.path(), r#"{"keys": [{"kty": "OKP", "crv": "Ed25519", "x": "AAAA"}]}"#).unwrap();
        let url = format!("file:{}", file.path().display());
        let keys = [
            ("sasl.enabled.mechanisms", "OAUTHBEARER"),
            ("sasl.oauthbearer.expected.issuer", "others"),
            ("listener.name.clients.oauthbearer.sasl.jaas.config", BEARER),
            ("listener.name.clients.oauthbearer.sasl.server.callback.handler.class", VALIDATOR),
            ("listener.name.clients.oauthbearer.sasl.oauthbearer.jwks.endpoint.url", url.as_str()),
            ("listener.name.clients.oauthbearer.sasl.oauthbearer.expected.issuer", "ours "),
            ("listener.name.clients.oauthbearer.sasl.oauthbearer.sub.claim.name", "uid"),
            ("listener.name.clients.oauthbearer.sasl.oauthbearer.clock.skew.seconds", "1"),
        ];
        let sasl = read(&keys, "").unwrap().of_listener("CLIENTS").sasl.unwrap();
        let ServerMechanism::OauthBearer(rules) = &sasl.rules.offers[0].mechanism else {
            panic!("another mechanism")
        };
        assert_eq!((rules.user_claim.as_str(), rules.clock_skew_ms), ("uid", 1000));
        assert_eq!(rules.signed.as_ref().unwrap().issuer.as_deref(), Some("ours"));

        let mut keys = Vec::from_iter(keys.into_iter().filter(|(key, _)| !key.ends_with("issuer")));
        assert!(refusal(&keys).contains("sasl.oauthbearer.expected.issuer"));
        keys.push(("sasl.oauthbearer.allow.unverified.issuer", "true"));
        assert!(read(&keys, "").is_ok());
    }

    #[test]
    fn unsigned_tokens_are_accepted_only_if_the_user_has_asked_for_them() {
        let offered = ("sasl.enabled.mechanisms", "OAUTHBEARER");
        let jaas = "listener.name.clients.oauthbearer.sasl.jaas.config";
        let own = "listener.name.clients.oauthbearer.sasl.server.callback.handler.class";
        let unsecured = BEARER.replace(';', " unsecuredLoginStringClaim_sub=\"node\";");
        let module = (jaas, unsecured.as_str());
        assert!(read(&[offered, module], "").is_ok());
        assert!(refusal(&[offered, (jaas, BEARER)]).contains(own));

        let of_clients = VALIDATOR.replace("Validator", "Login");
        for handler in [
            (own, of_clients.as_str()),
            ("sasl.oauthbearer.jwks.endpoint.url", "file:/keys"),
            ("listener.name.clients.sasl.server.callback.handler.class", VALIDATOR),
            ("sasl.server.callback.handler.class", VALIDATOR),
        ] {
            assert!(refusal(&[offered, module, handler]).contains(own), "{handler:?}");
        }
    }

    #[test]
    fn listener_with_kerberos_offers_only_its_other_mechanisms() {
        let login = format!("{PLAIN} required user_ann=\"swordfish\";");
        let keys = [
            ("sasl.enabled.mechanisms", "GSSAPI, PLAIN"),
            ("listener.name.clients.plain.sasl.jaas.config", &login),
        ];
        let sasl = read(&keys, "").unwrap().of_listener("CLIENTS").sasl.unwrap();
        assert!(matches!(sasl.rules.offers[..], [Offer { mechanism: ServerMechanism::Plain(_), .. }]));
    }
}
