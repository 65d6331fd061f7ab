//! The image variants, called families here, and what differs between them.
//!
//! Each variant has a tag, which sets `MINIKAFKA_IMAGE`. Like the original image, it ignores the variables of
//! other variants. Only the plain tag accepts all variables, and guesses the variant from them.

use super::variables::{Meaning, Pairs, Rank, matches, meaning};

/// The variable in which a tag names its family.
const TAG: &str = "MINIKAFKA_IMAGE";

/// A family of images.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Family {
    Apache,
    Confluent,
    Bitnami,
    Wurstmeister,
    /// It has no tag.
    Debezium,
}

const TAGS: [(&str, Family); 4] = [
    ("apache", Family::Apache),
    ("bitnami", Family::Bitnami),
    ("confluent", Family::Confluent),
    ("wurstmeister", Family::Wurstmeister),
];

/// Variables that only one family has. The first that fits is the guess.
const MARKS: [(Family, &[&str]); 3] = [
    (Family::Bitnami, &["KAFKA_CFG_*", "ALLOW_PLAINTEXT_LISTENER", "BITNAMI_DEBUG"]),
    (
        Family::Wurstmeister,
        &["KAFKA_CREATE_TOPICS", "HOSTNAME_COMMAND", "PORT_COMMAND", "BROKER_ID_COMMAND", "RACK_COMMAND"],
    ),
    (Family::Debezium, &["NODE_ROLE", "NODE_ID", "BROKER_ID", "ZOOKEEPER_CONNECT", "CREATE_TOPICS"]),
];

/// The keys that Bitnami's image also takes from a variable without `CFG_`.
const WITHOUT_CFG: [&str; 35] = [
    "advertised.listeners",
    "auto.create.topics.enable",
    "broker.id",
    "controller.listener.names",
    "controller.quorum.bootstrap.servers",
    "controller.quorum.voters",
    "default.replication.factor",
    "delete.topic.enable",
    "inter.broker.listener.name",
    "listeners",
    "log.dirs",
    "log.flush.interval.messages",
    "log.flush.interval.ms",
    "log.message.format.version",
    "log.retention.bytes",
    "log.retention.hours",
    "log.segment.bytes",
    "message.max.bytes",
    "node.id",
    "num.io.threads",
    "num.network.threads",
    "num.partitions",
    "num.recovery.threads.per.data.dir",
    "offsets.topic.replication.factor",
    "process.roles",
    "socket.receive.buffer.bytes",
    "socket.request.max.bytes",
    "socket.send.buffer.bytes",
    "transaction.state.log.min.isr",
    "transaction.state.log.replication.factor",
    "zookeeper.connect",
    "zookeeper.connection.timeout.ms",
    // Not keys of Kafka, but the checks of a start read them.
    "zookeeper.password",
    "zookeeper.protocol",
    "zookeeper.user",
];

/// Parts of the keys that protect something. Their variables count in every family: nobody would notice a
/// missing protection.
const PROTECTIONS: [&str; 10] =
    ["allow.everyone", "auth", "jaas", "pass", "sasl", "security", "ssl", "super.users", "tls", "user"];

pub(super) fn is_protection(key: &str) -> bool {
    PROTECTIONS.iter().any(|part| key.contains(part))
}

impl Family {
    /// The family that the tag names. `None` in the plain tag.
    pub(super) fn of_tag(variables: &Pairs) -> Option<Self> {
        let tag = variables.get(TAG)?;
        TAGS.iter().find(|(name, _)| name == tag).map(|(_, family)| *family)
    }

    /// The family of the tag, or else the guess. The variables of Apache and Confluent are alike.
    pub(super) fn of(variables: &Pairs) -> Self {
        let is_set = |mark: &&str| variables.keys().any(|name| matches(mark, name));
        let guess = || MARKS.iter().find(|(_, marks)| marks.iter().any(is_set)).map(|(family, _)| *family);
        Self::of_tag(variables).or_else(guess).unwrap_or(Self::Confluent)
    }

    /// Whether the properties file in the image counts if there are variables too.
    pub(super) fn keeps_file(self) -> bool {
        !matches!(self, Self::Apache | Self::Confluent)
    }

    /// The directory for the data if nobody names one.
    pub(super) fn data_dir(self, variables: &Pairs) -> String {
        let sets_key =
            |(name, value): (&String, &String)| matches!(meaning(name, value), Some(Meaning::Key(..)));
        match self {
            Self::Apache if variables.iter().any(sets_key) => "/tmp/kafka-logs".to_owned(),
            Self::Apache => "/tmp/kraft-combined-logs".to_owned(),
            Self::Confluent => "/var/lib/kafka/data".to_owned(),
            Self::Bitnami => "/bitnami/kafka/data".to_owned(),
            Self::Wurstmeister => {
                format!("/kafka/kafka-logs-{}", variables.get("HOSTNAME").map_or("", String::as_str))
            }
            Self::Debezium => {
                let id = variables.get("NODE_ID").or(variables.get("BROKER_ID"));
                format!("/kafka/data/{}", id.map_or("1", String::as_str))
            }
        }
    }

    /// Whether the original image reads this variable.
    fn reads(self, name: &str, value: &str) -> bool {
        let is_own = |key: &str| metadata::config::broker_key(key).is_some_and(|key| key.is_own);
        match meaning(name, value) {
            Some(Meaning::Key(key, _)) if is_protection(&key) => true,
            Some(Meaning::Key(_, Rank::Bitnami)) => self == Self::Bitnami,
            Some(Meaning::Key(key, Rank::Kafka)) => {
                self != Self::Bitnami || WITHOUT_CFG.contains(&key.as_str()) || is_own(&key)
            }
            Some(Meaning::Key(_, Rank::Bare) | Meaning::Role) => false,
            _ => match name {
                "CREATE_TOPICS" => false,
                "CLUSTER_ID" => !self.keeps_file(),
                "KAFKA_CREATE_TOPICS" | "KAFKA_CREATE_TOPICS_SEPARATOR" => self == Self::Wurstmeister,
                "KAFKA_CUB_ZK_TIMEOUT" => self == Self::Confluent,
                _ => true,
            },
        }
    }
}

/// Takes out the variables that the original of this tag does not read. Returns their names.
///
/// # Errors
///
/// There is no such tag.
pub(super) fn remove_foreign(variables: &mut Pairs) -> Result<Vec<String>, String> {
    let Some(family) = Family::of_tag(variables) else {
        return match variables.get(TAG).filter(|tag| !tag.is_empty()) {
            Some(tag) => {
                Err(format!("{TAG}: {tag} is not one of apache, bitnami, confluent or wurstmeister"))
            }
            None => Ok(Vec::new()),
        };
    };
    let foreign = variables.extract_if(.., |name, value| !family.reads(name, value));
    Ok(foreign.map(|(name, _)| name).collect())
}

/// What the log says if the guess of the plain tag has decided about replication factors or users.
pub(super) fn advice(guess: Family, is_zookeeper_mode: bool) -> Option<String> {
    let (image, result, tags) = match guess {
        Family::Debezium => return None,
        Family::Bitnami => ("bitnami/kafka", "Bitnami's defaults apply", "minikafka:bitnami"),
        Family::Wurstmeister => {
            ("wurstmeister/kafka", "internal topics get one replica", "minikafka:wurstmeister")
        }
        Family::Apache | Family::Confluent if is_zookeeper_mode => (
            "confluentinc/cp-kafka",
            "consumer groups need three brokers",
            "minikafka:confluent, or minikafka:wurstmeister, where one broker is enough",
        ),
        Family::Apache | Family::Confluent => (
            "apache/kafka or confluentinc/cp-kafka",
            "consumer groups need three brokers",
            "minikafka:apache or minikafka:confluent, or minikafka:bitnami, where one broker is enough",
        ),
    };
    Some(format!(
        "The environment variables look like those of {image}, so {result}. To avoid this auto-detection, \
         use the tag that matches your previous image: {tags}"
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn variables(names: &str) -> Pairs {
        let pair = |word: &str| word.split_once('=').map(|(name, value)| (name.to_owned(), value.to_owned()));
        names.split(' ').map(|word| pair(word).unwrap_or((word.to_owned(), "1".to_owned()))).collect()
    }

    #[test]
    fn only_the_default_image_infers_its_variant_from_variables() {
        let family = |names| Family::of(&variables(names));
        assert_eq!(family("PATH KAFKA_CFG_NODE_ID"), Family::Bitnami);
        assert_eq!(family("KAFKA_CREATE_TOPICS KAFKA_ZOOKEEPER_CONNECT"), Family::Wurstmeister);
        assert_eq!(family("NODE_ROLE"), Family::Debezium);
        assert_eq!(family("KAFKA_NODE_ID CLUSTER_ID"), Family::Confluent);
        assert_eq!(family("MINIKAFKA_IMAGE=apache KAFKA_CFG_NODE_ID"), Family::Apache);
    }

    /// Security settings are an exception: they always apply.
    #[test]
    fn variables_of_other_image_variants_are_ignored() {
        let all = "CLUSTER_ID KAFKA_AUTHORIZER_CLASS_NAME KAFKA_CFG_NUM_PARTITIONS KAFKA_CFG_SSL_CLIENT_AUTH \
                   KAFKA_CREATE_TOPICS KAFKA_LISTENERS KAFKA_METRICS_LISTENER KAFKA_MIN_INSYNC_REPLICAS NODE_ID";
        let dropped = |tag: &str| {
            remove_foreign(&mut variables(&format!("{all} MINIKAFKA_IMAGE={tag}")))
                .map(|names| names.join(" "))
        };
        assert_eq!(dropped("").unwrap(), "");
        assert_eq!(dropped("confluent").unwrap(), "KAFKA_CFG_NUM_PARTITIONS KAFKA_CREATE_TOPICS NODE_ID");
        assert_eq!(
            dropped("bitnami").unwrap(),
            "CLUSTER_ID KAFKA_CREATE_TOPICS KAFKA_MIN_INSYNC_REPLICAS NODE_ID"
        );
        assert_eq!(dropped("wurstmeister").unwrap(), "CLUSTER_ID KAFKA_CFG_NUM_PARTITIONS NODE_ID");
        assert!(dropped("other").unwrap_err().starts_with("MINIKAFKA_IMAGE: other"));
    }
}
