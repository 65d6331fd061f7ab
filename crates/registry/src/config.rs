//! The properties of `minikafka schema-registry`, which have the names of Confluent's server.

use std::collections::BTreeMap;
use std::sync::Arc;

use client::Client;
use net::tls::{TlsClient, TlsListener, TlsSettings};
use security::jaas::{self, JaasFile};

use crate::access::{self, Access};
use crate::kafka::KafkaTopic;
use crate::limits::{MAX_DECLARATIONS, SizeLimit};
use crate::server::Server;
use crate::service::Registry;

const LISTENERS: &str = "listeners";
const BOOTSTRAP_SERVERS: &str = "kafkastore.bootstrap.servers";
const TOPIC: &str = "kafkastore.topic";
const REPLICAS: &str = "kafkastore.topic.replication.factor";
const CLIENT_AUTHENTICATION: &str = "ssl.client.authentication";
const RELOAD: &str = "ssl.keystore.reload";
const PROTOCOL: &str = "kafkastore.security.protocol";
const LOGIN: &str = "kafkastore.sasl.jaas.config";
const LEVEL: &str = "schema.compatibility.level";

/// Each property with its default and its description.
pub const KEYS: &[(&str, &str, &str)] = &[
    (
        LISTENERS,
        "http://0.0.0.0:8081",
        "The addresses to listen on, separated by commas. Outside of the container images, the default host is localhost. https:// takes ssl.keystore.* and the other ssl.* properties of a broker.",
    ),
    (BOOTSTRAP_SERVERS, "", "The brokers of the cluster that stores the schemas. Required."),
    (TOPIC, crate::TOPIC, "The topic that stores the schemas. It is created if it does not exist."),
    (
        REPLICAS,
        "3",
        "The least number of replicas of the topic. In a smaller cluster, it gets one on each broker as they start.",
    ),
    (PROTOCOL, "PLAINTEXT", "As for a Kafka client, and so are kafkastore.ssl.* and kafkastore.sasl.*."),
    (LEVEL, "backward", "The compatibility level that applies until another one is set through the API."),
    (
        MAX_DECLARATIONS,
        "",
        "The size limit for a schema, in Protobuf declarations. Ten JSON values count as one. If unset, it follows the memory.",
    ),
    (
        "memory.limit.bytes",
        "",
        "The memory that the process may use. If unset, the container's limit or the machine's memory.",
    ),
    (CLIENT_AUTHENTICATION, "NONE", "Whether HTTPS clients need a certificate: NONE, REQUESTED or REQUIRED."),
    (
        RELOAD,
        "true",
        "Whether HTTPS listeners load their keystore and truststore again when the files change.",
    ),
    (
        "certificate.reload.interval.ms",
        "5000",
        "How often to check those files, and the ones of kafkastore.ssl.*. Disabled if 0.",
    ),
    (access::METHOD, "NONE", "BASIC requires a user name and a password."),
    (
        access::REALM,
        "",
        "The JAAS section that names the password file. SCHEMA_REGISTRY_OPTS names the JAAS file.",
    ),
    (access::ROLES, "*", "A user needs one of these roles. * stands for any role, and ** for any user."),
    (access::OPEN_PATHS, "", "The paths that need no login, such as /schemas/*."),
    (access::CORS_ORIGINS, "", "The origins of web pages that may use the API, or * for all."),
    (access::CORS_METHODS, "GET,POST,HEAD", "The methods that they may use."),
    (access::CORS_HEADERS, "X-Requested-With,Content-Type,Accept,Origin", "The headers that they may send."),
];

/// Former names, and the properties that they stand for.
const ALIASES: [(&str, &str); 1] = [("avro.compatibility.level", LEVEL)];
/// These only matter to instances that elect a leader, or to a JVM.
const HARMLESS: [&str; 8] = [
    "host.name",
    "inter.instance.",
    "schema.registry.inter.instance.",
    "debug",
    "log4j.",
    "schema.registry.group.id",
    "kafkastore.group.id",
    "heap.opts",
];
/// Settings that restrict access or changes, each with the value that does not. Ignoring another value would
/// lift the restriction.
const RESTRICTIONS: [(&str, &str); 8] = [
    ("rest.servlet.initializor.classes", ""),
    ("resource.extension.class", ""),
    ("resource.extension.classes", ""),
    ("schema.registry.resource.extension.class", ""),
    ("confluent.schema.registry.authorizer.class", ""),
    ("mode.mutability", "true"),
    ("leader.eligibility", "true"),
    ("master.eligibility", "true"),
];
/// Kafka may be away for longer, but each attempt must end so that its error is reported.
const API_TIMEOUT_MS: &str = "5000";

/// A registry that has not connected yet, and where to serve it.
pub struct Config {
    /// The registry.
    pub server: Server,
    /// How the registry connects to Kafka.
    pub client: client::Config,
    /// The TLS stores of every client with that configuration. `None` without TLS.
    pub client_tls: Option<TlsClient>,
    /// The addresses to listen on.
    pub listeners: Vec<Listener>,
    /// What the user should be told.
    pub warnings: Vec<String>,
}

/// An entry of `listeners`.
pub struct Listener {
    /// The name in front of the address, such as `https`.
    pub name: String,
    /// The host name or address.
    pub host: String,
    /// The port.
    pub port: u16,
    /// `None` for plain HTTP.
    pub tls: Option<Arc<TlsListener>>,
    /// `ssl.keystore.reload`.
    pub reloads: bool,
}

impl Config {
    /// `java_options` may name a JAAS file, which is read only if it is needed. The caller derives `memory`
    /// from `memory.limit.bytes`, as for a broker.
    ///
    /// # Errors
    ///
    /// A property is missing or invalid, asks for something that is not supported, or names a file that
    /// cannot be used.
    pub fn new(
        supplied: &BTreeMap<String, String>,
        java_options: &str,
        memory: usize,
    ) -> Result<Self, String> {
        let mut properties: BTreeMap<_, _> =
            KEYS.iter().map(|(key, default, _)| (key.to_string(), default.to_string())).collect();
        // Kubernetes sets this one to `tcp://ADDRESS` if there is a Service with the registry's name.
        let port = supplied.get("port").filter(|port| port.parse::<u16>().is_ok());
        properties.extend(port.map(|port| (LISTENERS.to_owned(), format!("http://0.0.0.0:{port}"))));
        properties.extend(
            ALIASES.iter().filter_map(|(alias, key)| Some((key.to_string(), supplied.get(*alias)?.clone()))),
        );
        properties.extend(supplied.iter().map(|(key, value)| (key.clone(), value.trim().to_owned())));

        properties.entry(LISTENERS.to_owned()).and_modify(|list| {
            *list =
                Some(list.trim_matches(',')).filter(|list| !list.is_empty()).unwrap_or(KEYS[0].1).to_owned();
        });

        for (key, neutral) in RESTRICTIONS {
            if properties
                .get(key)
                .is_some_and(|value| !value.is_empty() && !value.eq_ignore_ascii_case(neutral))
            {
                return Err(format!(
                    "{key} is not supported. Remove it to run the registry without that restriction"
                ));
            }
        }

        let read = |path: &str| text::read(path);
        let jaas = || jaas::named_file(java_options, read).map_err(|error| error.to_string());
        if properties[PROTOCOL].to_uppercase().starts_with("SASL_") && !properties.contains_key(LOGIN) {
            properties.extend(kafka_login(&jaas()?).map(|login| (LOGIN.to_owned(), login)));
        }

        let listeners = properties[LISTENERS]
            .split(',')
            .map(|text| listener(text, &properties))
            .collect::<Result<Vec<_>, _>>()?;
        let (mut client, mut warnings) = client_config(&properties)?;
        let access = Access::new(&properties, jaas, &mut warnings)?;

        let has_tls = listeners.iter().any(|listener| listener.tls.is_some());
        check_protections(supplied, has_tls)?;

        let client_tls = client.security.share_tls().map_err(|error| format!("kafkastore: {error}"))?;

        let is_used = |key: &str| {
            KEYS.iter()
                .map(|(known, ..)| known)
                .chain(RESTRICTIONS.iter().chain(&ALIASES).map(|(known, _)| known))
                .any(|known| *known == key)
                || HARMLESS
                    .iter()
                    .chain(&["port", "listener.protocol.map", "mounted.conf.dir"])
                    .any(|start| key.starts_with(start))
                || client_key(key).is_some()
                || has_tls
                    && (key.starts_with("ssl.") || key.starts_with("listener.name.") && key.contains(".ssl."))
        };
        let unused = supplied.iter().filter(|(key, _)| !is_used(key));
        let unused: Vec<&str> = unused.map(|(key, value)| text::secrets::shown_key(key, value)).collect();
        warnings.extend(
            (!unused.is_empty())
                .then(|| format!("Properties that have no effect here: {}", unused.join(", "))),
        );
        Ok(Self {
            server: Server { registry: registry(&properties, client.clone(), memory)?, access },
            client,
            client_tls,
            listeners,
            warnings,
        })
    }
}

/// Rejects properties that ask for a protection which would be off.
fn check_protections(supplied: &BTreeMap<String, String>, has_tls: bool) -> Result<(), String> {
    for (key, value) in supplied.iter().map(|(key, value)| (key.as_str(), value.trim().to_lowercase())) {
        let reason = match (key, value.as_str()) {
            (CLIENT_AUTHENTICATION, "required") | ("ssl.client.auth", "true") if !has_tls => {
                format!("no listener uses HTTPS. Change {LISTENERS}")
            }
            (_, "") => continue,
            _ if key.starts_with("authentication.") && !supplied.contains_key(access::METHOD) => {
                format!("{} is not set. Set it to BASIC", access::METHOD)
            }
            _ => continue,
        };
        return Err(format!("{key} would not be enforced, because {reason}, or remove the property"));
    }
    Ok(())
}

fn registry(
    properties: &BTreeMap<String, String>,
    client: client::Config,
    memory: usize,
) -> Result<Registry, String> {
    let invalid = |key: &str| format!("Invalid value {} for configuration {key}", properties[key]);
    let replicas = properties[REPLICAS]
        .parse()
        .ok()
        .filter(|replicas| *replicas > 0)
        .ok_or_else(|| invalid(REPLICAS))?;
    let size_limit = match properties[MAX_DECLARATIONS].parse() {
        Ok(declarations @ 1..) => SizeLimit::Declarations(declarations),
        _ if properties[MAX_DECLARATIONS].is_empty() => SizeLimit::Memory(memory),
        _ => return Err(invalid(MAX_DECLARATIONS)),
    };
    let client = Client::new(client).map_err(|error| format!("kafkastore: {error}"))?;

    let mut registry =
        Registry::new(KafkaTopic::new(client, &properties[TOPIC], replicas)).with_size_limit(size_limit);
    if let Some(id) = properties.get("schema.registry.group.id") {
        registry.cluster_id.clone_from(id);
    }
    registry.with_default_level(&properties[LEVEL]).ok_or_else(|| invalid(LEVEL))
}

fn kafka_login(file: &JaasFile) -> Option<String> {
    Some(file.get("KafkaClient")?.first()?.to_text())
}

fn listener(text: &str, properties: &BTreeMap<String, String>) -> Result<Listener, String> {
    let invalid = || {
        format!(
            "Invalid value {text} for configuration {LISTENERS}: expected http://HOST:PORT or https://HOST:PORT"
        )
    };
    let (scheme, address) = text.trim().trim_end_matches('/').split_once("://").ok_or_else(invalid)?;
    let (host, port) = address.rsplit_once(':').ok_or_else(invalid)?;

    let mut names = properties
        .get("listener.protocol.map")
        .into_iter()
        .flat_map(|map| map.split(','))
        .filter_map(|pair| pair.trim().split_once(':'));
    let protocol =
        names.find(|(name, _)| name.eq_ignore_ascii_case(scheme)).map_or(scheme, |(_, protocol)| protocol);
    let tls = match &*protocol.to_lowercase() {
        "http" => None,
        "https" => {
            let tls = https_settings(scheme, properties).and_then(|settings| crate::http::tls(&settings));
            Some(tls.map_err(|why| format!("{LISTENERS}: {}: {why}", text.trim()))?)
        }
        _ => return Err(invalid()),
    };

    let reload = of_listener(scheme, RELOAD, properties).unwrap_or_default();
    let reloads = reload.to_lowercase().parse();
    Ok(Listener {
        name: scheme.to_owned(),
        reloads: reloads.map_err(|_| format!("Invalid value {reload} for configuration {RELOAD}"))?,
        host: host.trim_matches(['[', ']']).to_owned(),
        port: port.parse().map_err(|_| invalid())?,
        tls,
    })
}

fn of_listener(listener: &str, key: &str, properties: &BTreeMap<String, String>) -> Option<String> {
    let own = properties.get(&format!("listener.name.{}.{key}", listener.to_lowercase()));
    own.or(properties.get(key)).map(|value| value.trim().to_owned())
}

/// The TLS settings of the listener with this name.
///
/// # Errors
///
/// A property is invalid.
pub fn https_settings(listener: &str, properties: &BTreeMap<String, String>) -> Result<TlsSettings, String> {
    let get = |key: &str| of_listener(listener, key, properties);

    // The second property is the older one, and a boolean. If they disagree, the stricter one applies.
    let values =
        [CLIENT_AUTHENTICATION, "ssl.client.auth"].map(|key| get(key).unwrap_or_default().to_lowercase());
    let client_auth = match values.each_ref().map(String::as_str) {
        ["required", _] | [_, "true" | "required"] => "required",
        ["requested", "" | "false"] => "requested",
        ["" | "none", "" | "false" | "none"] => "none",
        _ => {
            return Err(format!(
                "{CLIENT_AUTHENTICATION} must be NONE, REQUESTED or REQUIRED, and ssl.client.auth true or false"
            ));
        }
    };
    TlsSettings::read(&|key| if key == "ssl.client.auth" { Some(client_auth.to_owned()) } else { get(key) })
}

/// The name of a property for the Kafka client, if it is one.
fn client_key(key: &str) -> Option<&str> {
    key.strip_prefix("kafkastore.")
        .filter(|key| ["security.", "ssl.", "sasl."].iter().any(|start| key.starts_with(start)))
}

/// Returns the client's warnings too.
fn client_config(properties: &BTreeMap<String, String>) -> Result<(client::Config, Vec<String>), String> {
    // Each address may start with its security protocol, and only those with the configured one are used.
    let protocol = &properties[PROTOCOL];
    let servers = properties[BOOTSTRAP_SERVERS].split(',').map(str::trim).filter(|server| !server.is_empty());
    let servers = servers.map(|server| server.split_once("://").unwrap_or((protocol, server)));
    let servers: Vec<_> = servers
        .filter(|(named, _)| named.eq_ignore_ascii_case(protocol))
        .map(|(_, address)| address)
        .collect();
    if servers.is_empty() {
        return Err(format!("{BOOTSTRAP_SERVERS} must have an address for the security protocol {protocol}"));
    }

    let servers = servers.join(",");
    let own = [
        ("bootstrap.servers", &*servers),
        ("client.id", "schema-registry"),
        ("request.timeout.ms", API_TIMEOUT_MS),
        ("default.api.timeout.ms", API_TIMEOUT_MS),
    ];
    let supplied = properties.iter().filter_map(|(key, value)| Some((client_key(key)?, value.as_str())));

    let mut config = client::Config::default();
    let warnings = config.set_all(own.into_iter().chain(supplied));
    Ok((config, warnings.iter().map(|warning| format!("kafkastore: {warning}")).collect()))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn config(pairs: &[(&str, &str)]) -> Result<Config, String> {
        let all = [(BOOTSTRAP_SERVERS, "PLAINTEXT://kafka:9092")].iter().chain(pairs);
        Config::new(&all.map(|(key, value)| (key.to_string(), value.to_string())).collect(), "", usize::MAX)
    }

    #[tokio::test]
    async fn usual_compose_settings_need_no_warning_and_unknown_ones_are_named() {
        let usual =
            config(&[("host.name", "registry"), ("port", "tcp://10.0.0.1:8081"), ("debug", "true")]).unwrap();
        assert_eq!(
            (&*usual.listeners[0].host, usual.listeners[0].port, usual.warnings),
            ("0.0.0.0", 8081, vec![])
        );
        assert_eq!(
            config(&[("listners", "x")]).unwrap().warnings,
            ["Properties that have no effect here: listners"]
        );
        assert_eq!(
            config(&[("swordfish", "")]).unwrap().warnings,
            ["Properties that have no effect here: [hidden]"]
        );
    }

    #[tokio::test]
    async fn protection_that_cannot_be_enforced_is_refused() {
        for (key, value) in [
            ("authentication.method", "BASIC"),
            (LISTENERS, "https://0.0.0.0:8081"),
            ("mode.mutability", "false"),
        ] {
            assert!(config(&[(key, value)]).err().unwrap().contains(key));
        }
        assert!(config(&[("authentication.method", "none")]).is_ok());
    }

    #[tokio::test]
    async fn address_for_tls_is_not_used_in_plaintext() {
        assert!(
            config(&[(BOOTSTRAP_SERVERS, "SSL://kafka:9093")]).err().unwrap().ends_with("protocol PLAINTEXT")
        );
    }
}
