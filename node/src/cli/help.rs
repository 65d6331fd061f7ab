//! The lists in `--help`: the tools, and the configuration properties of `start` and `zookeeper`.

use std::fmt::Write;

use metadata::config::{ConfigDef, broker_keys, zookeeper_keys};

/// The end of `minikafka --help`.
pub(crate) fn overview() -> String {
    let others = [
        "kafka-server-start",
        "kafka-server-stop",
        "kafka-storage",
        "zookeeper-server-start",
        "zookeeper-server-stop",
        "zookeeper-shell",
    ];
    let mut names = [tools::NAMES, &others].concat();
    names.sort_unstable();
    let row = |pair: &[&str]| format!("  {:36}{}", pair[0], pair.get(1).unwrap_or(&"")).trim_end().to_owned();
    let rows = names.chunks(2).map(row).collect::<Vec<_>>().join("\n");
    format!(
        "The default command is dev. Kafka's tools are also commands, and `minikafka help TOOL` shows their options:\n\
         {rows}\n\nExamples:\n  minikafka --port 0\n  minikafka start server.properties\n  \
         minikafka kafka-topics --bootstrap-server 127.0.0.1:9092 --list"
    )
}

/// The text for `start --help`: the properties of `server.properties`, with their defaults and descriptions.
pub(crate) fn help() -> String {
    let mut text = String::from("Properties in server.properties, with their defaults:\n");
    let mut add = |name: &str, default: &str, documentation: &str| {
        // Writing to a String never fails.
        let _ = write!(
            text,
            "\n  {name}{}{default}\n      {documentation}",
            if default.is_empty() { "" } else { "=" }
        );
    };
    for key in honoured(broker_keys().chain(zookeeper_keys())) {
        add(key.name, key.default.unwrap_or_default(), key.documentation());
    }
    text
}

/// The text for `zookeeper --help`: the properties of `zoo.cfg`, with their defaults and descriptions.
pub(crate) fn zookeeper_help() -> String {
    listed("Properties in zoo.cfg, with their defaults:\n", zookeeper::KEYS)
}

/// The text for `schema-registry --help`: its properties, with their defaults and descriptions.
pub(crate) fn schema_registry_help() -> String {
    listed("Properties, with their defaults:\n", registry::KEYS)
}

fn listed(title: &str, keys: &[(&str, &str, &str)]) -> String {
    let line = |(name, default, documentation): &(&str, &str, &str)| {
        format!("\n  {name}{}{default}\n      {documentation}", if default.is_empty() { "" } else { "=" })
    };
    keys.iter().map(line).fold(title.to_owned(), |text, line| text + &line)
}

/// Returns the non-internal properties that have an effect, sorted by name.
pub(crate) fn honoured(keys: impl Iterator<Item = &'static ConfigDef>) -> Vec<&'static ConfigDef> {
    let mut keys: Vec<_> = keys.filter(|key| key.is_honoured() && !key.internal).collect();
    keys.sort_by_key(|key| key.name);
    keys
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn help_lists_only_properties_that_have_an_effect() {
        let help = help();
        assert!(help.contains("\n  num.partitions=1\n      Default number of partitions"));
        assert!(!help.contains("num.io.threads"));
    }
}
