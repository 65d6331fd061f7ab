//! The text about configuration keys for `minikafka start --help` and `docs/configuration.md`. It lists the
//! keys that have an effect.

use std::fmt::Write;

use metadata::config::{ConfigDef, broker_keys, zookeeper_keys};

use crate::config::own_keys;

/// The text for `start --help`: the keys of a server.properties, each with its default and its effect.
pub(crate) fn help() -> String {
    let mut text = String::from("Keys of server.properties, and their defaults:\n");
    let mut add = |name: &str, default: &str, documentation: &str| {
        // Writing to a String never fails.
        let _ = write!(
            text,
            "\n  {name}{}{default}\n      {documentation}",
            if default.is_empty() { "" } else { "=" }
        );
    };
    own_keys::KEYS.iter().for_each(|(name, default, documentation)| add(name, default, documentation));
    for key in honoured(broker_keys().chain(zookeeper_keys())) {
        add(key.name, key.default.unwrap_or_default(), key.documentation());
    }
    text
}

/// The text for `zookeeper --help`: the keys of a zoo.cfg, each with its default and its effect.
pub(crate) fn zookeeper_help() -> String {
    let line = |(name, default, documentation): &(&str, &str, &str)| {
        format!("\n  {name}{}{default}\n      {documentation}", if default.is_empty() { "" } else { "=" })
    };
    zookeeper::KEYS
        .iter()
        .map(line)
        .fold("Keys of zoo.cfg, and their defaults:\n".to_owned(), |text, line| text + &line)
}

/// The keys that have an effect, sorted by name.
fn honoured(keys: impl Iterator<Item = &'static ConfigDef>) -> Vec<&'static ConfigDef> {
    let mut keys: Vec<_> = keys.filter(|key| key.is_honoured() && !key.internal).collect();
    keys.sort_by_key(|key| key.name);
    keys
}

#[cfg(test)]
mod tests {
    use metadata::config::{
        Effect, Scope, changed_zookeeper_keys, dynamic_only_keys, group_keys, topic_keys,
        zookeeper_topic_keys,
    };

    use super::*;

    fn page() -> String {
        let mut text = String::from(
            "# Configuration\n\n\
             These keys have an effect on minikafka. Their names are those of Apache Kafka, and so are their defaults unless it says otherwise; only\n\
             `advertise.reached.address` and `metrics.listener` are minikafka's own. Apache Kafka's other keys are allowed in a server.properties, but\n\
             have no effect: a log line at the start lists them. At run time they are accepted too, with a line in the log. Only a key that\n\
             names a Java class, or that counts only at the start, is refused then. [Security](security.md) has a few more keys, such as `super.users`.\n\n\
             A test writes this page (`cargo test -p minikafka-node keys`) from the tables in\n\
             `metadata/src/config/keys/`.\n\n\
             ## Nodes\n\n\
             Set these keys in the properties file, in the environment (`KAFKA_LOG_DIRS` sets `log.dirs`), or with\n\
             `--override log.dirs=…`. The column \"at run time\" shows which keys `kafka-configs.sh --alter` can change while\n\
             the node runs: `all` for one broker or for all brokers, `one` for one broker only.\n\n\
             | key | default | at run time | effect |\n|---|---|---|---|\n",
        );
        let shown = |default: &str| if default.is_empty() { String::new() } else { format!("`{default}` ") };
        for (name, default, documentation) in own_keys::KEYS {
            text += &format!("| `{name}` | {}| | {documentation} |\n", shown(default));
        }
        let default = |key: &ConfigDef| shown(key.default.unwrap_or_default());
        for key in honoured(broker_keys().chain(dynamic_only_keys())) {
            let scope = match (key.effect, key.scope) {
                (Effect::Acts(_), Scope::ClusterWide) => "all ",
                (Effect::Acts(_), Scope::PerBroker | Scope::PerListener) => "one ",
                _ => "",
            };
            text += &format!("| `{}` | {}| {scope}| {} |\n", key.name, default(key), key.documentation());
        }
        text += "\n### ZooKeeper mode\n\nThese keys count too if `zookeeper.connect` is set and `process.roles` is not, or have other\n\
                 rules then.\n\n| key | default | effect |\n|---|---|---|\n";
        for key in honoured(zookeeper_keys().chain(changed_zookeeper_keys())) {
            text += &format!("| `{}` | {}| {} |\n", key.name, default(key), key.documentation());
        }
        text += "\n## Topics\n\nSet these keys when you create a topic, or later.\n\n| key | default | effect |\n\
                 |---|---|---|\n";
        for key in honoured(topic_keys()) {
            text += &format!("| `{}` | {}| {} |\n", key.name, default(key), key.documentation());
        }
        text += "\n### ZooKeeper mode\n\nTopics have the keys of Apache Kafka 3.9. These are other ones, or have other rules. The topic setting\n\
                 `message.format.version` is kept and has no effect.\n\n\
                 | key | default | effect |\n|---|---|---|\n";
        for key in honoured(zookeeper_topic_keys()) {
            text += &format!("| `{}` | {}| {} |\n", key.name, default(key), key.documentation());
        }
        text += "\n## Groups\n\nSet these keys with `kafka-configs --alter --group`. Where a broker key `group.<key>` exists, it is the default.\n\n\
                 | key | default | effect |\n|---|---|---|\n";
        for key in honoured(group_keys()) {
            text += &format!("| `{}` | {}| {} |\n", key.name, default(key), key.documentation());
        }
        text
    }

    #[test]
    fn the_page_says_what_the_tables_say() {
        let file = std::path::Path::new(env!("CARGO_MANIFEST_DIR")).join("../docs/configuration.md");
        let (written, page) = (std::fs::read_to_string(&file).unwrap_or_default(), page());
        if written != page {
            std::fs::write(&file, page).unwrap();
            panic!("docs/configuration.md was not up to date. It is now.");
        }
    }

    #[test]
    fn help_names_keys_that_act() {
        let help = help();
        assert!(help.contains("\n  num.partitions=1\n      The number of partitions of a new topic"));
        assert!(!help.contains("num.io.threads"));
    }
}
