//! What the environment variables of a container mean. The tables hold the names that the images for Apache
//! Kafka know: apache/kafka, confluentinc/cp-kafka, bitnami/kafka, wurstmeister/kafka and debezium/kafka.
//!
//! Most names follow a rule: `KAFKA_LOG_DIRS` sets `log.dirs`, and so does Bitnami's `KAFKA_CFG_LOG_DIRS`.
//! The tables are for the others. A variable that is in no table, and follows no rule, is none of Kafka's.

use std::collections::BTreeMap;
use std::io;

use settings::properties::{self, property_name};

/// Names and values: variables, or properties.
pub type Pairs = BTreeMap<String, String>;

/// The meaning of one variable.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Meaning {
    /// It sets this key. If several variables set one key, the highest rank wins.
    Key(String, Rank),
    /// It sets `process.roles`, as `combined`, `broker` or `controller`.
    Role,
    /// It is for the image, not for the node. Another module reads it.
    Image,
    /// It is for a JVM, its logging or JMX. The log names it.
    Java,
    /// It means something in another image, and nothing here. The log names it.
    Useless,
    /// The program that started the container knows it, not Kafka.
    Foreign,
}

/// Which variable wins if several set the same key.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Rank {
    /// A name without `KAFKA_`, as debezium/kafka has it, or one that is not made of its key.
    Bare,
    /// Bitnami's `KAFKA_CFG_…`.
    Bitnami,
    /// `KAFKA_…`.
    Kafka,
}

/// Names that set another key than the rule says.
const OTHER_KEYS: [(&str, &str); 13] = [
    ("ADVERTISED_HOST_NAME", "advertised.host.name"),
    ("ADVERTISED_PORT", "advertised.port"),
    ("BROKER_ID", "broker.id"),
    ("HOST_NAME", "host.name"),
    ("KAFKA_CFG_LOGS_DIRS", "log.dirs"),
    ("KAFKA_CFG_MAX_MESSAGE_BYTES", "message.max.bytes"),
    ("KAFKA_CFG_SEGMENT_BYTES", "log.segment.bytes"),
    ("KAFKA_LOGS_DIRS", "log.dirs"),
    ("KAFKA_MAX_MESSAGE_BYTES", "message.max.bytes"),
    ("KAFKA_SEGMENT_BYTES", "log.segment.bytes"),
    ("KAFKA_ZOOKEEPER_CONNECT_TIMEOUT_MS", "zookeeper.connection.timeout.ms"),
    ("NODE_ID", "node.id"),
    ("ZOOKEEPER_CONNECT", "zookeeper.connect"),
];

/// Names that the image itself reads or sets. No pattern belongs here: the log says nothing about these.
const OF_THE_IMAGE: [&str; 18] = [
    "KAFKA_BROKER_ID_COMMAND",
    "KAFKA_CERTIFICATE_PASSWORD",
    "KAFKA_CLUSTER_ID",
    "KAFKA_CONTROLLER_QUORUM_VOTERS_COMMAND",
    "KAFKA_CREATE_TOPICS",
    "KAFKA_CREATE_TOPICS_SEPARATOR",
    "KAFKA_CUB_ZK_TIMEOUT",
    "KAFKA_ENABLE_KRAFT",
    "KAFKA_EXTRA_FLAGS",
    "KAFKA_HOME",
    "KAFKA_INITIAL_CONTROLLERS",
    "KAFKA_KRAFT_CLUSTER_ID",
    "KAFKA_NODE_ID_COMMAND",
    "KAFKA_OPTS",
    "KAFKA_SKIP_KRAFT_STORAGE_INIT",
    "KAFKA_TLS_TRUSTSTORE_FILE",
    "KAFKA_TLS_TYPE",
    "KAFKA_VERSION",
];

/// The same, for Bitnami's users. They have no effect in another family.
pub(super) const USER_VARIABLES: [&str; 9] = [
    "KAFKA_CLIENT_LISTENER_NAME",
    "KAFKA_CLIENT_PASSWORDS",
    "KAFKA_CLIENT_SASL_MECHANISM",
    "KAFKA_CLIENT_USERS",
    "KAFKA_CONTROLLER_PASSWORD",
    "KAFKA_CONTROLLER_USER",
    "KAFKA_INTER_BROKER_PASSWORD",
    "KAFKA_INTER_BROKER_USER",
    "KAFKA_KRAFT_BOOTSTRAP_SCRAM_USERS",
];

/// Names that have a fixed value in the images, mostly from Bitnami's `kafka-env.sh`. Another value has no
/// effect.
const FIXED: [(&str, &str); 12] = [
    ("KAFKA_BASE_DIR", "/opt/bitnami/kafka"),
    ("KAFKA_CERTS_DIR", "/opt/bitnami/kafka/config/certs"),
    ("KAFKA_CONF_DIR", "/opt/bitnami/kafka/config"),
    ("KAFKA_CONF_FILE", "/opt/bitnami/kafka/config/server.properties"),
    ("KAFKA_DAEMON_GROUP", "kafka"),
    ("KAFKA_DAEMON_USER", "kafka"),
    ("KAFKA_DATA_DIR", "/bitnami/kafka/data"),
    ("KAFKA_DATA_DIRS", "/var/lib/kafka/data"),
    ("KAFKA_INITSCRIPTS_DIR", "/docker-entrypoint-initdb.d"),
    ("KAFKA_MOUNTED_CONF_DIR", "/bitnami/kafka/config"),
    ("KAFKA_USER", "kafka"),
    ("KAFKA_VOLUME_DIR", "/bitnami/kafka"),
];

/// Names for a JVM, its logging and Confluent's own services, besides those of Kafka's scripts. A `*` stands
/// for any text.
const FOR_JAVA: [&str; 17] = [
    "CLASSPATH",
    "CONFLUENT_*",
    "EXTRA_ARGS",
    "HEAP_OPTS",
    "JAVA_*OPTIONS",
    "JAVA_OPTS",
    "JMXHOST",
    "JMXPORT",
    "JMX_PORT",
    "KAFKA_CLASSPATH",
    "KAFKA_CONFLUENT_SUPPORT_*",
    "KAFKA_JMX_*",
    "KAFKA_LOG4J_*",
    "KAFKA_NATIVE_*",
    "LOG4J_*",
    "LOG_DIR",
    "LOG_LEVEL",
];

/// The names that Kubernetes and old versions of Docker give to a container beside a service `kafka…`.
const OF_SERVICES: [&str; 6] = [
    "KAFKA_*SERVICE_HOST",
    "KAFKA_*SERVICE_PORT",
    "KAFKA_*SERVICE_PORT_*",
    "KAFKA_*PORT_*_TCP",
    "KAFKA_*PORT_*_TCP_*",
    "KAFKA_ENV_*",
];

/// Compose files write `" "` for an empty value, because some images skip empty variables. A password may
/// consist of spaces.
pub(super) fn empty_if_blank((name, value): (String, String)) -> (String, String) {
    let is_blank = value.trim().is_empty() && !name.ends_with("_PASSWORD");
    (name, if is_blank { String::new() } else { value })
}

/// The meaning of a variable. `None` if it is not about Kafka.
pub(crate) fn meaning(name: &str, value: &str) -> Option<Meaning> {
    if let Some((_, key)) = OTHER_KEYS.iter().find(|(other, _)| *other == name) {
        return Some(Meaning::Key((*key).to_owned(), rank(name)));
    }
    if name == "NODE_ROLE" {
        return Some(Meaning::Role);
    }
    if let Some(listener) = name.strip_prefix("KAFKA_TLS_").and_then(|rest| rest.strip_suffix("CLIENT_AUTH"))
    {
        // Bitnami's way, for all listeners or for one. The name of the listener is written as it is.
        let key = match listener.trim_end_matches('_') {
            "" => "ssl.client.auth".to_owned(),
            listener => format!("listener.name.{}.ssl.client.auth", listener.to_lowercase()),
        };
        return Some(if value.is_empty() { Meaning::Image } else { Meaning::Key(key, Rank::Bare) });
    }

    if OF_THE_IMAGE.contains(&name) || USER_VARIABLES.contains(&name) {
        return Some(Meaning::Image);
    }
    if let Some((_, fixed)) = FIXED.iter().find(|(other, _)| *other == name) {
        return Some(if value.trim_end_matches('/') == *fixed { Meaning::Image } else { Meaning::Useless });
    }

    let is_link = value.starts_with("tcp://") && matches("KAFKA_*PORT", name);
    if is_link || OF_SERVICES.iter().any(|pattern| matches(pattern, name)) {
        return Some(Meaning::Foreign);
    }
    if properties::NOT_PROPERTIES.contains(&name) || FOR_JAVA.iter().any(|pattern| matches(pattern, name)) {
        return Some(Meaning::Java);
    }

    let rest = name.strip_prefix("KAFKA_").filter(|rest| !rest.is_empty())?;
    let key = match rest.strip_prefix("CFG_") {
        Some(rest) => bitnami_name(&property_name(&format!("KAFKA_{rest}"))?),
        None => property_name(name)?,
    };
    Some(Meaning::Key(key, rank(name)))
}

fn rank(name: &str) -> Rank {
    match name {
        _ if name.starts_with("KAFKA_CFG_") => Rank::Bitnami,
        _ if name.starts_with("KAFKA_") => Rank::Kafka,
        _ => Rank::Bare,
    }
}

/// Bitnami has no way to write an underscore, so the image puts it into the names of listeners that need one.
fn bitnami_name(key: &str) -> String {
    key.replace("sasl.ssl", "sasl_ssl").replace("sasl.plaintext", "sasl_plaintext")
}

/// Whether a name has the form of a pattern. Each `*` stands for any text, also for none.
pub(crate) fn matches(pattern: &str, name: &str) -> bool {
    let Some((start, rest)) = pattern.split_once('*') else { return pattern == name };
    let Some(name) = name.strip_prefix(start) else { return false };
    (0..=name.len()).filter(|at| name.is_char_boundary(*at)).any(|at| matches(rest, &name[at..]))
}

/// The variables of wurstmeister and Bitnami that hold a command. Its output sets another variable, or
/// replaces `_{NAME}` in all values.
const COMMANDS: [(&str, Option<&str>); 7] = [
    ("BROKER_ID_COMMAND", Some("KAFKA_BROKER_ID")),
    ("HOSTNAME_COMMAND", None),
    ("KAFKA_BROKER_ID_COMMAND", Some("KAFKA_BROKER_ID")),
    ("KAFKA_CONTROLLER_QUORUM_VOTERS_COMMAND", Some("KAFKA_CONTROLLER_QUORUM_VOTERS")),
    ("KAFKA_NODE_ID_COMMAND", Some("KAFKA_NODE_ID")),
    ("PORT_COMMAND", None),
    ("RACK_COMMAND", Some("KAFKA_BROKER_RACK")),
];

/// Runs the commands that variables hold, and puts their output where it belongs. With `set_wins`, a variable
/// that is set stays, as in wurstmeister's image. `run` gets the name and the command.
pub(crate) fn evaluate(
    variables: &BTreeMap<String, String>,
    set_wins: bool,
    run: impl Fn(&str, &str) -> io::Result<String>,
) -> BTreeMap<String, String> {
    let mut evaluated = variables.clone();
    for (name, target) in COMMANDS {
        let Some(command) = variables.get(name).filter(|command| !command.trim().is_empty()) else {
            continue;
        };
        if set_wins && target.and_then(|target| variables.get(target)).is_some_and(|value| !value.is_empty())
        {
            continue;
        }

        let output = match run(name, command) {
            Ok(output) => output,
            Err(e) => {
                tracing::warn!(target: "minikafka", "{name}: {command}: {e}");
                continue;
            }
        };

        if let Some(target) = target {
            if output.is_empty() {
                tracing::warn!(target: "minikafka", "{name} has no effect, because it printed nothing");
            } else {
                evaluated.insert(target.to_owned(), output);
            }
        } else {
            let placeholder = format!("_{{{name}}}");
            if name == "HOSTNAME_COMMAND" && !variables.values().any(|value| value.contains(&placeholder)) {
                evaluated.entry("KAFKA_ADVERTISED_HOST_NAME".to_owned()).or_insert_with(|| output.clone());
            }
            evaluated.values_mut().for_each(|value| *value = value.replace(&placeholder, &output));
        }
    }

    evaluated
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn variable_names_are_classified_and_mapped_to_properties() {
        let key = |key: &str, rank| Some(Meaning::Key(key.to_owned(), rank));
        for (name, expected) in [
            ("KAFKA_LOG_DIRS", key("log.dirs", Rank::Kafka)),
            ("KAFKA_CFG_LOG_DIRS", key("log.dirs", Rank::Bitnami)),
            ("KAFKA_CFG_LISTENER_NAME_SASL_SSL_X", key("listener.name.sasl_ssl.x", Rank::Bitnami)),
            ("KAFKA_LISTENER_NAME_A__B_X___Y", key("listener.name.a_b.x-y", Rank::Kafka)),
            ("NODE_ID", key("node.id", Rank::Bare)),
            ("KAFKA_TLS_CLIENT_AUTH", key("ssl.client.auth", Rank::Bare)),
            ("KAFKA_TLS_SASL_SSL_CLIENT_AUTH", key("listener.name.sasl_ssl.ssl.client.auth", Rank::Bare)),
            ("KAFKA_TLS_OTHER", key("tls.other", Rank::Kafka)),
            ("KAFKA_HEAP_OPTS", Some(Meaning::Java)),
            ("KAFKA_JMX_PORT", Some(Meaning::Java)),
            ("KAFKA_CUB_OTHER", key("cub.other", Rank::Kafka)),
            ("KAFKA_DATA_DIR", Some(Meaning::Useless)),
            ("KAFKA_PORT_9092_TCP_PROTO", Some(Meaning::Foreign)),
            ("KAFKA_UI_SERVICE_HOST", Some(Meaning::Foreign)),
            ("JMX_PORT", Some(Meaning::Java)),
            ("PATH", None),
            ("KAFKA_", None),
        ] {
            assert_eq!(meaning(name, "1"), expected, "{name}");
        }
        assert_eq!(meaning("KAFKA_PORT", "9092"), key("port", Rank::Kafka));
        assert_eq!(meaning("KAFKA_PORT", "tcp://10.0.0.1:9092"), Some(Meaning::Foreign));
    }

    #[test]
    fn kafka_variable_can_be_set_from_the_output_of_a_command() {
        let names = [
            "KAFKA_BROKER_ID",
            "BROKER_ID_COMMAND",
            "KAFKA_NODE_ID_COMMAND",
            "KAFKA_CONTROLLER_QUORUM_VOTERS_COMMAND",
        ];
        let variables: Pairs = names.into_iter().map(|name| (name.to_owned(), "set".to_owned())).collect();
        let evaluated = |set_wins| evaluate(&variables, set_wins, |name, _| Ok(name.to_owned()));
        assert_eq!(evaluated(false)["KAFKA_NODE_ID"], names[2]);
        assert_eq!(evaluated(false)["KAFKA_CONTROLLER_QUORUM_VOTERS"], names[3]);
        assert_eq!(evaluated(false)["KAFKA_BROKER_ID"], names[1]);
        assert_eq!(evaluated(true)["KAFKA_BROKER_ID"], "set");
    }
}
