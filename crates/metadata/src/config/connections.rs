//! The limits for connections from one address: `max.connections.per.ip.overrides`.

use super::ConfigError;
use super::text::split_csv;

/// Parses pairs of `host:count`, separated by commas. The host is a name or an address without brackets.
///
/// # Errors
///
/// The error names the malformed pair.
pub fn parse_per_ip_overrides(text: &str) -> Result<Vec<(String, i32)>, ConfigError> {
    let parse = |pair: &String| {
        let (host, count) = pair.rsplit_once(':')?;
        let host = host.trim_end();
        // Apache Kafka allows the same characters (`Utils.validHostPattern`).
        let is_host = |host: &str| host.chars().all(|c| c.is_ascii_alphanumeric() || "-%._:".contains(c));
        (!host.is_empty() && is_host(host)).then_some(())?;
        Some((host.to_owned(), count.trim_start().parse().ok()?))
    };
    let reject = |pair: &String| {
        ConfigError::Invalid(format!(
            "Error parsing configuration property 'max.connections.per.ip.overrides': {pair} is not in the form \
             {{host}}:{{count}}"
        ))
    };
    split_csv(text).iter().map(|pair| parse(pair).ok_or_else(|| reject(pair))).collect()
}
