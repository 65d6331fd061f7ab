//! Configuration values: converts text to values, with Kafka's checks and messages, and formats values like
//! Kafka.

use std::fmt;

use super::def::{Check, ConfigDef, Kind};
use super::reserved_space::ReservedSpace;
use super::text::{split_list, trim};
use super::{ConfigError, connections, quorum};

/// A parsed value.
#[derive(Debug, Clone, PartialEq)]
pub enum Value {
    /// The value of a boolean key.
    Boolean(bool),
    /// The value of an int, short or long key.
    Integer(i64),
    /// The value of a double key.
    Double(f64),
    /// The value of a string, class or password key.
    Text(String),
    /// The value of a list key.
    List(Vec<String>),
}

impl fmt::Display for Value {
    /// Formats the value like `ConfigDef.convertToString`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Boolean(value) => write!(f, "{value}"),
            Self::Integer(value) => write!(f, "{value}"),
            Self::Double(value) => write_double(*value, f),
            Self::Text(value) => f.write_str(value),
            Self::List(values) => f.write_str(&values.join(",")),
        }
    }
}

/// Parses and checks `text` as a value of `key`.
///
/// # Errors
///
/// `Invalid value X for configuration K: ...` with Kafka's reason.
pub fn parse(key: &ConfigDef, text: &str) -> Result<Value, ConfigError> {
    let value = parse_type(key, text)?;
    ensure_valid(key, &value)?;
    Ok(value)
}

/// Parses and validates `text` as a dynamically set value of `key`.
///
/// # Errors
///
/// The errors of [`parse`], or a value below the key's minimum for dynamic updates.
pub fn parse_dynamic(key: &ConfigDef, text: &str) -> Result<Value, ConfigError> {
    let value = parse(key, text)?;
    match (key.dynamic_min, &value) {
        (Some(min), Value::Integer(number)) if *number < min => {
            Err(ConfigError::Invalid(format!("Invalid {} {number}", key.name)))
        }
        _ => Ok(value),
    }
}

/// Parses the text by the type of the key, without further checks (`ConfigDef.parseType`).
fn parse_type(key: &ConfigDef, text: &str) -> Result<Value, ConfigError> {
    let trimmed = trim(text);
    let not_a_number =
        || ConfigError::invalid_value(key.name, text, &format!("Not a number of type {}", key.kind.name()));
    match key.kind {
        Kind::Boolean if trimmed.eq_ignore_ascii_case("true") => Ok(Value::Boolean(true)),
        Kind::Boolean if trimmed.eq_ignore_ascii_case("false") => Ok(Value::Boolean(false)),
        Kind::Boolean => {
            Err(ConfigError::invalid_value(key.name, text, "Expected value to be either true or false"))
        }
        Kind::String | Kind::Class | Kind::Password => Ok(Value::Text(trimmed.to_owned())),
        Kind::Int => trimmed.parse::<i32>().map(|n| Value::Integer(n.into())).map_err(|_| not_a_number()),
        Kind::Short => trimmed.parse::<i16>().map(|n| Value::Integer(n.into())).map_err(|_| not_a_number()),
        Kind::Long => trimmed.parse::<i64>().map(Value::Integer).map_err(|_| not_a_number()),
        Kind::Double => trimmed.parse::<f64>().map(Value::Double).map_err(|_| not_a_number()),
        Kind::List => Ok(Value::List(split_list(trimmed))),
    }
}

fn ensure_valid(key: &ConfigDef, value: &Value) -> Result<(), ConfigError> {
    match (&key.check, value) {
        (Check::AtLeast(min), _) => range(key, value, Some(*min), None),
        (Check::Between(min, max), _) => range(key, value, Some(*min), Some(*max)),
        (Check::OneOf(allowed), Value::Text(text)) => one_of(key, text, allowed),
        (Check::ListOf(allowed), Value::List(items)) => {
            items.iter().try_for_each(|item| one_of(key, item, allowed))
        }
        (Check::OneOfAnyCase(allowed), Value::Text(text)) => {
            if allowed.iter().any(|word| word.eq_ignore_ascii_case(text)) {
                return Ok(());
            }
            let names = allowed.iter().map(|word| word.to_uppercase()).collect::<Vec<_>>().join(", ");
            let why = format!("String must be one of (case insensitive): {names}");
            Err(ConfigError::invalid_value(key.name, text, &why))
        }
        (Check::GzipLevel, Value::Integer(level)) if *level != -1 && !(1..=9).contains(level) => {
            let why = "Value must be between 1 and 9 or equal to -1";
            Err(ConfigError::invalid_value(key.name, &level.to_string(), why))
        }
        (Check::NonEmpty, Value::Text(text)) if text.is_empty() => {
            Err(ConfigError::invalid_value(key.name, text, "String must be non-empty"))
        }
        (Check::NonEmpty, Value::List(items)) if items.iter().any(String::is_empty) => {
            Err(ConfigError::invalid_value(key.name, &value.to_string(), "The list has an empty entry"))
        }
        (Check::ThrottledReplicas, Value::List(items)) => throttled_replicas(key, items),
        (Check::Voters, Value::List(items)) => quorum::parse_voters(items).map(drop),
        (Check::BootstrapServers, Value::List(items)) => quorum::parse_bootstrap_servers(items).map(drop),
        (Check::PerIpOverrides, Value::Text(text)) => connections::parse_per_ip_overrides(text).map(drop),
        (Check::KafkaVersion, Value::Text(text)) if !is_kafka_version(text) => {
            let why = format!("Version {text} is not a valid version");
            Err(ConfigError::invalid_value(key.name, text, &why))
        }
        (Check::ReservedSpace, Value::Text(text)) => text
            .parse::<ReservedSpace>()
            .map(drop)
            .map_err(|why| ConfigError::invalid_value(key.name, text, why)),
        (Check::OnlyFalse(why), Value::Boolean(true)) => Err(ConfigError::Invalid((*why).to_owned())),
        _ => Ok(()),
    }
}

fn range(key: &ConfigDef, value: &Value, min: Option<i64>, max: Option<i64>) -> Result<(), ConfigError> {
    let below = |limit: i64| match value {
        Value::Integer(number) => *number < limit,
        Value::Double(number) => *number < limit as f64,
        _ => false,
    };
    let above = |limit: i64| match value {
        Value::Integer(number) => *number > limit,
        Value::Double(number) => *number > limit as f64,
        _ => false,
    };

    let reject = |why: String| Err(ConfigError::invalid_value(key.name, &value.to_string(), &why));
    match (min, max) {
        (Some(min), _) if below(min) => reject(format!("Value must be at least {min}")),
        (_, Some(max)) if above(max) => reject(format!("Value must be no more than {max}")),
        _ => Ok(()),
    }
}

fn one_of(key: &ConfigDef, text: &str, allowed: &[&str]) -> Result<(), ConfigError> {
    if allowed.contains(&text) {
        return Ok(());
    }
    let why = format!("String must be one of: {}", allowed.join(", "));
    Err(ConfigError::invalid_value(key.name, text, &why))
}

fn throttled_replicas(key: &ConfigDef, items: &[String]) -> Result<(), ConfigError> {
    let is_number = |part: &str| !part.is_empty() && part.bytes().all(|b| b.is_ascii_digit());
    let is_replica = |item: &String| {
        item.split_once(':').is_some_and(|(partition, broker)| is_number(partition) && is_number(broker))
    };
    if items.is_empty() || (items.len() == 1 && items[0] == "*") || items.iter().all(is_replica) {
        return Ok(());
    }
    let why = format!(
        "{} must be the literal '*' or a list of replicas in the following format: \
         [partitionId]:[brokerId],[partitionId]:[brokerId],...",
        key.name
    );
    Err(ConfigError::invalid_value(key.name, &format!("[{}]", items.join(", ")), &why))
}

/// Whether Apache Kafka 3.9 knows the version (`MetadataVersion.fromVersionString`). A patch number, as in
/// `2.8.1`, is ignored.
fn is_kafka_version(text: &str) -> bool {
    // Each release is listed with its number of `-IV<n>` versions. Releases before 0.10 have no such suffix.
    const RELEASES: [(&str, usize); 29] = [
        ("0.8.0", 0),
        ("0.8.1", 0),
        ("0.8.2", 0),
        ("0.9.0", 0),
        ("0.10.0", 2),
        ("0.10.1", 3),
        ("0.10.2", 1),
        ("0.11.0", 3),
        ("1.0", 1),
        ("1.1", 1),
        ("2.0", 2),
        ("2.1", 3),
        ("2.2", 2),
        ("2.3", 2),
        ("2.4", 2),
        ("2.5", 1),
        ("2.6", 1),
        ("2.7", 3),
        ("2.8", 2),
        ("3.0", 2),
        ("3.1", 1),
        ("3.2", 1),
        ("3.3", 4),
        ("3.4", 1),
        ("3.5", 3),
        ("3.6", 3),
        ("3.7", 5),
        ("3.8", 1),
        ("3.9", 1),
    ];

    let parts = if text.starts_with("0.") { 3 } else { 2 };
    let end = text.match_indices('.').nth(parts - 1).map_or(text.len(), |(at, _)| at);
    let (release, version) =
        text[..end].split_once("-IV").map_or((&text[..end], None), |(a, b)| (a, Some(b)));

    let count = RELEASES.iter().find(|(known, _)| *known == release).map(|(_, count)| *count);
    count.is_some_and(|count| {
        version.is_none_or(|version| (0..count).any(|known| known.to_string() == version))
    })
}

/// Formats a number like Java's `Double.toString`. The result always has a fractional part, and has no
/// exponent if the magnitude is at least 10^-3 and below 10^7.
fn write_double(value: f64, f: &mut fmt::Formatter<'_>) -> fmt::Result {
    let size = value.abs();
    if value == 0.0 || (1e-3..1e7).contains(&size) {
        let plain = value.to_string();
        return write!(f, "{plain}{}", if plain.contains('.') { "" } else { ".0" });
    }
    let text = format!("{value:e}");
    match text.split_once('e') {
        Some((digits, exponent)) => {
            write!(f, "{digits}{}E{exponent}", if digits.contains('.') { "" } else { ".0" })
        }
        None => f.write_str(&text),
    }
}
