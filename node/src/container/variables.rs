//! What the environment variables of a container mean. The tables hold the names that the images for Apache Kafka know:
//! apache/kafka, confluentinc/cp-kafka, bitnami/kafka, wurstmeister/kafka and debezium/kafka.
//!
//! Most names follow a rule: `KAFKA_LOG_DIRS` sets `log.dirs`, and so does Bitnami's `KAFKA_CFG_LOG_DIRS`. The tables
//! are for the others. A variable that is in no table, and follows no rule, is none of Kafka's.

use std::collections::BTreeMap;
use std::io;

use crate::properties::{self, property_name};

/// Names and values: variables, or properties.
pub(crate) type Pairs = BTreeMap<String, String>;

/// The meaning of one variable.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Meaning {
    /// It sets this key. If several variables set one key, the highest rank wins.
    Key(String, Rank),
    /// It sets `process.roles`, as `combined`, `broker` or `controller`.
    Role,
    /// It is for the image, not for the node. Another module reads it, or it has no use here and needs no word.
    Image,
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
const OTHER_KEYS: [(&str, &str); 12] = [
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
    ("NODE_ID", "node.id"),
    ("ZOOKEEPER_CONNECT", "zookeeper.connect"),
];

/// Names that the image itself reads, and names that only say how an image for Java has to work: heap, passwords of JMX,
/// checks that are not needed here. A `*` stands for any text.
const OF_THE_IMAGE: [&str; 29] = [
    "KAFKA_BROKER_ID_COMMAND",
    "KAFKA_CERTIFICATE_PASSWORD",
    "KAFKA_CLIENT_LISTENER_NAME",
    "KAFKA_CLIENT_PASSWORDS",
    "KAFKA_CLIENT_USERS",
    "KAFKA_CLUSTER_ID",
    "KAFKA_CONTROLLER_PASSWORD",
    "KAFKA_CONTROLLER_USER",
    "KAFKA_CREATE_TOPICS",
    "KAFKA_CREATE_TOPICS_SEPARATOR",
    "KAFKA_CUB_*",
    "KAFKA_ENABLE_KRAFT",
    "KAFKA_INITIAL_CONTROLLERS",
    "KAFKA_INTER_BROKER_PASSWORD",
    "KAFKA_INTER_BROKER_USER",
    "KAFKA_JMX_*",
    "KAFKA_KRAFT_BOOTSTRAP_SCRAM_USERS",
    "KAFKA_KRAFT_CLUSTER_ID",
    "KAFKA_LOG4J_*",
    "KAFKA_CONFLUENT_SUPPORT_*",
    "KAFKA_SKIP_KRAFT_STORAGE_INIT",
    "KAFKA_DATA_DIRS",
    "KAFKA_GID",
    "KAFKA_TLS_TRUSTSTORE_FILE",
    "KAFKA_TLS_TYPE",
    "KAFKA_UID",
    "KAFKA_NATIVE_*",
    "KAFKA_CLASSPATH",
    "KAFKA_MODE",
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
    let rest = name.strip_prefix("KAFKA_").filter(|rest| !rest.is_empty())?;
    if value.starts_with("tcp://") || OF_SERVICES.iter().any(|pattern| matches(pattern, name)) {
        return Some(Meaning::Foreign);
    }
    let is_ignored = properties::NOT_PROPERTIES.contains(&name);
    if is_ignored || OF_THE_IMAGE.iter().any(|pattern| matches(pattern, name)) {
        return Some(Meaning::Image);
    }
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

/// The variables of wurstmeister/kafka that hold a command. Its output sets another variable, or replaces `_{NAME}` in
/// all values.
const COMMANDS: [(&str, Option<&str>); 5] = [
    ("BROKER_ID_COMMAND", Some("KAFKA_BROKER_ID")),
    ("HOSTNAME_COMMAND", None),
    ("KAFKA_BROKER_ID_COMMAND", Some("KAFKA_BROKER_ID")),
    ("PORT_COMMAND", None),
    ("RACK_COMMAND", Some("KAFKA_BROKER_RACK")),
];

/// Runs the commands that variables hold, and puts their output where it belongs.
pub(crate) fn evaluate(
    variables: &BTreeMap<String, String>,
    run: impl Fn(&str) -> io::Result<String>,
) -> BTreeMap<String, String> {
    let mut evaluated = variables.clone();
    for (name, target) in COMMANDS {
        let Some(command) = variables.get(name) else { continue };
        let output = match run(command) {
            Ok(output) => output,
            Err(e) => {
                tracing::warn!(target: "minikafka", "{name}: {command}: {e}");
                continue;
            }
        };
        if let Some(target) = target {
            evaluated.insert(target.to_owned(), output);
        } else {
            let place = format!("_{{{name}}}");
            if name == "HOSTNAME_COMMAND" && !variables.values().any(|value| value.contains(&place)) {
                evaluated.entry("KAFKA_ADVERTISED_HOST_NAME".to_owned()).or_insert_with(|| output.clone());
            }
            evaluated.values_mut().for_each(|value| *value = value.replace(&place, &output));
        }
    }
    evaluated
}

/// One family of images, told by variables that only it has.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Family {
    /// The image that people name most.
    pub(crate) image: &'static str,
    marks: &'static [&'static str],
    /// Whether the properties file in the image counts if there are variables too. Apache and Confluent drop it.
    pub(crate) keeps_file: bool,
    /// Whether the image makes users of its variables.
    pub(crate) has_users: bool,
}

/// The families. The last one has no marks, and is taken if no other fits.
static FAMILIES: [Family; 4] = [
    Family {
        image: "bitnami/kafka",
        marks: &["KAFKA_CFG_*", "ALLOW_PLAINTEXT_LISTENER", "BITNAMI_DEBUG"],
        keeps_file: true,
        has_users: true,
    },
    Family {
        image: "wurstmeister/kafka",
        marks: &[
            "KAFKA_CREATE_TOPICS",
            "HOSTNAME_COMMAND",
            "PORT_COMMAND",
            "BROKER_ID_COMMAND",
            "RACK_COMMAND",
        ],
        keeps_file: true,
        has_users: false,
    },
    Family {
        image: "debezium/kafka",
        marks: &["NODE_ROLE", "NODE_ID", "BROKER_ID", "ZOOKEEPER_CONNECT", "CREATE_TOPICS"],
        keeps_file: true,
        has_users: false,
    },
    Family {
        image: "apache/kafka or confluentinc/cp-kafka",
        marks: &[],
        keeps_file: false,
        has_users: false,
    },
];

impl Family {
    /// The family whose image has these variables.
    pub(crate) fn of<'a>(names: impl Iterator<Item = &'a str> + Clone) -> &'static Self {
        let is_marked =
            |family: &&Self| family.marks.iter().any(|mark| names.clone().any(|name| matches(mark, name)));
        FAMILIES.iter().find(is_marked).unwrap_or(&FAMILIES[FAMILIES.len() - 1])
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_have_meanings() {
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
            ("KAFKA_HEAP_OPTS", Some(Meaning::Image)),
            ("KAFKA_JMX_PORT", Some(Meaning::Image)),
            ("KAFKA_PORT_9092_TCP_PROTO", Some(Meaning::Foreign)),
            ("KAFKA_UI_SERVICE_HOST", Some(Meaning::Foreign)),
            ("JMX_PORT", None),
            ("KAFKA_", None),
        ] {
            assert_eq!(meaning(name, "1"), expected, "{name}");
        }
        assert_eq!(meaning("KAFKA_PORT", "9092"), key("port", Rank::Kafka));
        assert_eq!(meaning("KAFKA_PORT", "tcp://10.0.0.1:9092"), Some(Meaning::Foreign));
    }

    #[test]
    fn families_have_marks() {
        let family = |names: &[&str]| Family::of(names.iter().copied()).image;
        assert_eq!(family(&["PATH", "KAFKA_CFG_NODE_ID"]), "bitnami/kafka");
        assert_eq!(family(&["KAFKA_CREATE_TOPICS", "KAFKA_ZOOKEEPER_CONNECT"]), "wurstmeister/kafka");
        assert_eq!(family(&["NODE_ROLE"]), "debezium/kafka");
        assert!(family(&["KAFKA_NODE_ID", "CLUSTER_ID"]).starts_with("apache/kafka"));
    }
}
