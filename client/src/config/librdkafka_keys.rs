//! Translates librdkafka's common property names and values into those of the Java client.
//!
//! Only `Config::set` does that. `Config::set_all` reads files for Java programs, which ignore these names.

use super::{Config, ConfigError};
use crate::partitioner::KeyHash;

#[derive(Clone, Copy)]
enum Rule {
    /// Another name for this property.
    Alias(&'static str),
    /// Another name for this property, whose value the function converts. The error says what is expected.
    Converted(&'static str, fn(&str) -> Result<String, &'static str>),
    /// Kept under its own name until the security properties are read.
    Security,
    Partitioner,
    /// Only this value is supported, because it is what this client does anyway. The text explains that.
    Only(&'static str, &'static str),
    /// A tuning option that this client does not need. It is ignored, with this explanation as a warning.
    Ignored(&'static str),
}

const TABLE: &[(&str, Rule)] = &[
    ("api.version.request", Rule::Ignored("this client always asks brokers for their versions")),
    ("batch.num.messages", Rule::Ignored("only batch.size limits a batch")),
    ("broker.address.family", Rule::Ignored("this client tries IPv4 first, and then IPv6")),
    ("compression.codec", Rule::Alias("compression.type")),
    (
        "enable.auto.offset.store",
        Rule::Only("true", "use Consumer::concurrent, and mark each record as processed"),
    ),
    ("enable.partition.eof", Rule::Only("false", "use the lag in ConsumerHandle::statistics")),
    ("enable.ssl.certificate.verification", Rule::Only("true", "this client always verifies certificates")),
    ("fetch.message.max.bytes", Rule::Alias("max.partition.fetch.bytes")),
    ("fetch.wait.max.ms", Rule::Alias("fetch.max.wait.ms")),
    ("max.in.flight", Rule::Alias("max.in.flight.requests.per.connection")),
    ("message.max.bytes", Rule::Alias("max.request.size")),
    ("message.send.max.retries", Rule::Alias("retries")),
    ("message.timeout.ms", Rule::Converted("delivery.timeout.ms", zero_as_unlimited)),
    ("metadata.broker.list", Rule::Alias("bootstrap.servers")),
    ("partitioner", Rule::Partitioner),
    ("queue.buffering.max.kbytes", Rule::Converted("buffer.memory", kibibytes)),
    ("queue.buffering.max.messages", Rule::Ignored("only buffer.memory limits the producer's buffer")),
    ("queue.buffering.max.ms", Rule::Converted("linger.ms", whole_ms)),
    ("request.required.acks", Rule::Alias("acks")),
    ("sasl.mechanisms", Rule::Alias("sasl.mechanism")),
    ("sasl.oauthbearer.client.id", Rule::Alias("sasl.oauthbearer.client.credentials.client.id")),
    ("sasl.oauthbearer.client.secret", Rule::Alias("sasl.oauthbearer.client.credentials.client.secret")),
    ("sasl.oauthbearer.method", Rule::Only("oidc", "for other tokens, use ClientBuilder::oauth_token")),
    ("sasl.password", Rule::Security),
    ("sasl.username", Rule::Security),
    ("socket.keepalive.enable", Rule::Only("true", "this client always uses TCP keepalive")),
    ("socket.timeout.ms", Rule::Alias("request.timeout.ms")),
    ("ssl.ca.location", Rule::Security),
    ("ssl.ca.pem", Rule::Security),
    ("ssl.certificate.location", Rule::Security),
    ("ssl.certificate.pem", Rule::Security),
    ("ssl.key.location", Rule::Security),
    ("ssl.key.pem", Rule::Security),
    ("topic.metadata.refresh.interval.ms", Rule::Converted("metadata.max.age.ms", negative_as_never)),
];

/// Sets one of librdkafka's properties. Returns `None` if the Java client's rules apply to it.
pub(super) fn set(config: &mut Config, key: &str, value: &str) -> Option<Result<(), ConfigError>> {
    match (key, value.trim()) {
        ("auto.offset.reset", "smallest" | "beginning") => return Some(config.set_java(key, "earliest")),
        ("auto.offset.reset", "largest" | "end") => return Some(config.set_java(key, "latest")),
        ("auto.offset.reset", "error") => return Some(config.set_java(key, "none")),
        ("delivery.timeout.ms", "0") => return set(config, "message.timeout.ms", value),
        ("linger.ms", ms) if ms.contains('.') && whole_ms(ms).is_ok() => {
            return set(config, "queue.buffering.max.ms", ms);
        }
        _ => {}
    }

    let &(key, rule) = TABLE.iter().find(|(known, _)| *known == key)?;
    let invalid = |reason: &str| ConfigError::value(key, value, reason);
    // An error must name the property that the user has written.
    let renamed = |error| match error {
        ConfigError::Value { reason, .. } => invalid(&reason),
        error => error,
    };

    Some(match rule {
        Rule::Alias(java) => config.set_java(java, value).map_err(renamed),
        Rule::Converted(java, convert) => convert(value.trim())
            .map_err(invalid)
            .and_then(|value| config.set_java(java, &value).map_err(renamed)),
        Rule::Security => {
            config.security.insert(key, value);
            Ok(())
        }
        Rule::Partitioner => key_hash(value.trim()).map(|hash| config.key_hash = hash).map_err(invalid),
        Rule::Ignored(reason) => {
            tracing::warn!("{key} is ignored: {reason}");
            Ok(())
        }
        Rule::Only(supported, _) if value.trim().eq_ignore_ascii_case(supported) => Ok(()),
        Rule::Only(supported, reason) => Err(invalid(&format!("only {supported} is supported: {reason}"))),
    })
}

/// For one of librdkafka's aliases, that name and the Java client's.
pub(super) fn java_name(key: &str) -> Option<(&'static str, &'static str)> {
    TABLE.iter().find_map(|&(known, rule)| match rule {
        Rule::Alias(java) | Rule::Converted(java, _) if known == key => Some((known, java)),
        _ => None,
    })
}

fn negative_as_never(ms: &str) -> Result<String, &'static str> {
    Ok(if ms == "-1" { i32::MAX.to_string() } else { ms.to_owned() })
}

fn key_hash(partitioner: &str) -> Result<KeyHash, &'static str> {
    match partitioner {
        "consistent_random" => Ok(KeyHash::Crc32),
        "murmur2_random" => Ok(KeyHash::Murmur2),
        _ => Err("consistent_random or murmur2_random is expected; set other partitioners in code"),
    }
}

fn zero_as_unlimited(ms: &str) -> Result<String, &'static str> {
    Ok(if ms == "0" { i32::MAX.to_string() } else { ms.to_owned() })
}

fn kibibytes(text: &str) -> Result<String, &'static str> {
    let kibibytes: u32 = text.parse().map_err(|_| "a number of kibibytes is expected")?;
    Ok((u64::from(kibibytes) * 1024).to_string())
}

/// librdkafka accepts fractions of a millisecond.
fn whole_ms(text: &str) -> Result<String, &'static str> {
    let ms = text.parse::<f64>().ok().filter(|ms| (0.0..=900_000.0).contains(ms));
    Ok(ms.ok_or("a number of milliseconds up to 900000 is expected")?.ceil().to_string())
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::config::OffsetReset;

    #[test]
    fn names_and_units_of_librdkafka_set_the_matching_properties() {
        let mut config = Config::default();
        for (key, value) in [
            ("metadata.broker.list", "kafka:9092"),
            ("message.timeout.ms", "0"),
            ("queue.buffering.max.ms", "0.5"),
            ("queue.buffering.max.kbytes", "2"),
            ("auto.offset.reset", "smallest"),
            ("partitioner", "consistent_random"),
        ] {
            config.set(key, value).unwrap();
        }

        assert_eq!(config.bootstrap_servers, "kafka:9092");
        assert_eq!(config.delivery_timeout.as_millis(), i32::MAX as u128);
        assert_eq!((config.linger, config.buffer_memory), (Duration::from_millis(1), 2048));
        assert_eq!((config.auto_offset_reset, config.key_hash), (OffsetReset::Earliest, KeyHash::Crc32));
    }

    #[test]
    fn every_alias_leads_to_a_property() {
        for (key, rule) in TABLE {
            assert!(!Config::names().any(|java| java == *key), "{key} hides a property of Java");
            if let Rule::Alias(java) | Rule::Converted(java, _) = rule {
                assert!(Config::names().any(|known| known == *java), "{java}");
            }
        }
    }

    #[test]
    fn error_names_the_property_as_it_was_written() {
        let error = |key, value| Config::default().set(key, value).unwrap_err().to_string();

        assert_eq!(
            error("fetch.wait.max.ms", "soon"),
            "fetch.wait.max.ms=soon: a number of milliseconds is expected"
        );
        assert_eq!(error("queued.min.messages", "1"), "unknown configuration key queued.min.messages");
        assert!(error("enable.auto.offset.store", "false").contains("Consumer::concurrent"));
    }

    #[test]
    fn file_for_java_programs_still_ignores_these_names() {
        let mut config = Config::default();

        let warnings = config.set_all([("message.max.bytes", "100")]);

        assert_eq!(warnings, [ConfigError::UnknownKey("message.max.bytes".to_owned())]);
        assert_eq!(config.max_request_size, Config::default().max_request_size);
    }
}
