//! Tests of the configuration rules that differ between KRaft mode and ZooKeeper mode.

use std::collections::BTreeMap;

use super::node::NodeConfig;
use super::{Layers, StaticConfig, describe};

fn map(pairs: &[(&str, &str)]) -> BTreeMap<String, String> {
    pairs.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned())).collect()
}

/// KAFKA-20380.
#[test]
fn a_controller_listener_without_a_host_is_advertised_as_the_voters_list_it() {
    for (listener, voters, expected) in [
        (":9093", "1@10.0.0.1:19093,2@10.0.0.2:9093", "10.0.0.1:19093"),
        ("0.0.0.0:9093", "1@one:9093", "one:9093"),
        (":9093", "1@localhost:9093,2@localhost:9094", "localhost:9093"),
        ("0.0.0.0:9093", "1@127.0.0.21:9093", "127.0.0.21:9093"),
        ("[::]:9093", "1@[fd00::1]:9093", "[fd00::1]:9093"),
        ("own:9093", "1@one:9093", "own:9093"),
        // These tell other machines nothing, so the host name is advertised.
        (":9093", "1@localhost:9093", ":9093"),
        (":9093", "1@localhost:9093,2@two:9093", ":9093"),
        (":9093", "1@0.0.0.0:9093,2@two:9093", ":9093"),
    ] {
        let properties = map(&[
            ("process.roles", "controller"),
            ("node.id", "1"),
            ("controller.listener.names", "CONTROLLER"),
            ("listeners", &format!("CONTROLLER://{listener}")),
            ("controller.quorum.voters", voters),
        ]);
        let config = StaticConfig::new(properties).and_then(NodeConfig::new).unwrap();
        assert_eq!(config.advertised_controller_listeners[0].address(), expected, "{listener} {voters}");
    }
}

/// KAFKA-19851.
#[test]
fn topic_settings_that_kafka_4_has_removed_are_listed_only_in_zookeeper_mode() {
    let overrides = map(&[("message.format.version", "3.0"), ("of.a.newer.release", "1")]);
    let listed = |node: (&str, &str)| {
        let fixed = StaticConfig::new(map(&[node])).unwrap();
        let entries = describe::topic(&overrides, &Layers::of(&fixed), None);
        entries
            .into_iter()
            .map(|entry| entry.name)
            .filter(|name| overrides.contains_key(name))
            .collect::<Vec<_>>()
    };

    assert_eq!(listed(("process.roles", "broker")), ["of.a.newer.release"]);
    assert_eq!(listed(("zookeeper.connect", "z:1")), ["message.format.version", "of.a.newer.release"]);
}
