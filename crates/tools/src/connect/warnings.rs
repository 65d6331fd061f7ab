//! Warnings about client properties that a tool ignores. The value of an unknown property is never shown,
//! because it may be a secret. Neither is a name that may be a line of a multi-line secret.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{Write, stderr};

use client::{Config, ConfigError};
use metadata::config::{broker_key, zookeeper_keys};
use parking_lot::Mutex;
use text::secrets::hide_arguments;

use crate::output::advice::nearest;

/// What was printed. Some tools make several clients from one file.
static PRINTED: Mutex<BTreeSet<String>> = Mutex::new(BTreeSet::new());

/// Keys of librdkafka, which kcat and most clients outside Java use, with what Java's clients take instead.
const OF_LIBRDKAFKA: &[(&str, &str)] = &[
    ("auto.commit.enable", "enable.auto.commit"),
    ("compression.codec", "compression.type"),
    ("compression.level", "compression.gzip.level or compression.zstd.level"),
    ("enable.ssl.certificate.verification", "ssl.truststore.location"),
    ("fetch.message.max.bytes", "max.partition.fetch.bytes"),
    ("fetch.wait.max.ms", "fetch.max.wait.ms"),
    ("max.in.flight", "max.in.flight.requests.per.connection"),
    ("message.send.max.retries", "retries"),
    ("message.timeout.ms", "delivery.timeout.ms"),
    ("metadata.broker.list", "bootstrap.servers"),
    ("partitioner", "partitioner.class"),
    ("queue.buffering.max.kbytes", "buffer.memory"),
    ("queue.buffering.max.messages", "buffer.memory"),
    ("queue.buffering.max.ms", "linger.ms"),
    ("request.required.acks", "acks"),
    ("sasl.mechanisms", "sasl.mechanism"),
    ("sasl.oauthbearer.client.id", "sasl.oauthbearer.client.credentials.client.id"),
    ("sasl.oauthbearer.client.secret", "sasl.oauthbearer.client.credentials.client.secret"),
    ("sasl.oauthbearer.config", "sasl.jaas.config"),
    ("sasl.oauthbearer.method", "sasl.oauthbearer.token.endpoint.url"),
    ("sasl.password", "sasl.jaas.config"),
    ("sasl.username", "sasl.jaas.config"),
    ("socket.timeout.ms", "request.timeout.ms"),
    ("ssl.ca.location", "ssl.truststore.location with ssl.truststore.type=PEM"),
    ("ssl.ca.pem", "ssl.truststore.certificates with ssl.truststore.type=PEM"),
    ("ssl.certificate.location", "ssl.keystore.location with ssl.keystore.type=PEM"),
    ("ssl.certificate.pem", "ssl.keystore.certificate.chain with ssl.keystore.type=PEM"),
    ("ssl.key.location", "ssl.keystore.location with ssl.keystore.type=PEM"),
    ("ssl.key.pem", "ssl.keystore.key with ssl.keystore.type=PEM"),
    ("topic.metadata.refresh.interval.ms", "metadata.max.age.ms"),
];

/// Empties an unknown key that does not look like one. Where a backslash is missing at the end of a line,
/// each further line of a private key or of a password is read as a key.
pub(super) fn without_secrets(left_out: ConfigError, properties: &BTreeMap<String, String>) -> ConfigError {
    let ConfigError::UnknownKey(key) = &left_out else { return left_out };
    // Base64 ends with `=`.
    let value = properties.get(key).map_or("", |value| value.trim().trim_matches('='));
    let is_key = key.chars().all(|c| c.is_ascii_alphanumeric() || "._-".contains(c))
        && !value.is_empty()
        && (key.contains(['.', '_']) || !value.contains(' '));
    if is_key || is_of_nodes(key) { left_out } else { ConfigError::UnknownKey(String::new()) }
}

/// Prints the warning, once.
pub(super) fn print(left_out: &ConfigError) {
    if let Some(text) = warning(left_out).filter(|text| PRINTED.lock().insert(text.clone())) {
        // Not through `screen`, which would take it for the cause of a later failure.
        let _ = stderr().write_all(format!("WARNING: {}\n", hide_arguments(text)).as_bytes());
    }
}

fn warning(left_out: &ConfigError) -> Option<String> {
    let ConfigError::UnknownKey(key) = left_out else {
        return Some(format!("{left_out}. The property is ignored."));
    };
    if is_of_nodes(key) {
        return None;
    }
    if key.is_empty() {
        let text = "Lines without a known property name are ignored. They are not shown, because they may belong \
             to a multi-line secret. To continue a value on the next line, end the line with a backslash.";
        return Some(text.to_owned());
    }

    let usual = key.to_lowercase().replace(['_', '-'], ".");
    let usual = usual.strip_prefix("kafka.").unwrap_or(&usual);
    // Files of Kafka Connect and of frameworks have the keys of clients behind a prefix.
    let behind = |known: &&str| usual.strip_suffix(*known).is_some_and(|prefix| prefix.ends_with('.'));
    let near = Config::names().find(|known| *known == usual).or_else(|| nearest(usual, Config::names()));

    let hint = match (OF_LIBRDKAFKA.iter().find(|(theirs, _)| *theirs == usual), near) {
        (Some((_, ours)), _) => format!(" It is a librdkafka property. Use {ours}."),
        (None, near) => {
            let near = near.or_else(|| Config::names().filter(behind).max_by_key(|known| known.len()));
            near.map(|near| format!(" Did you mean {near}?")).unwrap_or_default()
        }
    };
    Some(format!("The property {} is unknown and is ignored.{hint}", key.escape_debug()))
}

/// Some tools take the file of a node, such as `kafka-metadata-quorum add-controller`.
fn is_of_nodes(key: &str) -> bool {
    key.starts_with("listener.name.")
        || broker_key(key).is_some()
        || zookeeper_keys().any(|known| known.name == key)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unknown_property_warning_suggests_the_correct_name() {
        let warning = |key: &str| warning(&ConfigError::UnknownKey(key.to_owned()));
        for (key, end) in [
            ("security.protocoll", "Did you mean security.protocol?"),
            ("Security.Protocol", "Did you mean security.protocol?"),
            ("KAFKA_GROUP_ID", "Did you mean group.id?"),
            ("spring.kafka.consumer.group-id", "Did you mean group.id?"),
            ("sasl.username", "Use sasl.jaas.config."),
            ("schema.registry.url", "is ignored."),
        ] {
            let text = warning(key).unwrap();
            assert!(text.contains(key) && text.ends_with(end), "{text}");
        }
        assert_eq!(
            ["log.dirs", "zookeeper.connect", "listener.name.a.ssl.key.password"].map(warning),
            [None, None, None]
        );
    }
}
