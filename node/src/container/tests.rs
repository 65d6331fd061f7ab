//! What the node of a container gets from the environments that people have. The compose files in `docker/tests/compose`
//! are the data: written after twelve that many people use, and started by `cargo xtask docker-test`.

use std::path::Path;

use super::translate::{Surroundings, Translation, translate};
use super::variables::Pairs;
use crate::start::check;

fn pairs(pairs: &[(&str, &str)]) -> Pairs {
    pairs.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned())).collect()
}

fn in_container(variables: &Pairs) -> Translation {
    let around = Surroundings {
        data_dir: "/data".to_owned(),
        health: "unix:/health".to_owned(),
        ..Surroundings::default()
    };
    translate(variables, &around).unwrap()
}

/// The environment of a service. Knows only the YAML of these files: two spaces for each level, and one line for each value.
fn environment(file: &str, service: &str) -> Pairs {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../docker/tests/compose").join(file);
    let text = std::fs::read_to_string(path).unwrap();
    let of_service = text.lines().skip_while(|line| *line != format!("  {service}:")).skip(1);
    let of_service = of_service.take_while(|line| line.starts_with("   "));
    let lines = of_service.skip_while(|line| *line != "    environment:").skip(1);
    let lines = lines.take_while(|line| line.starts_with("      ")).map(str::trim);
    let value = |text: &str| text.trim().trim_matches(['"', '\'']).to_owned();
    let variables: Pairs = lines
        .filter(|line| !line.starts_with('#'))
        .map(|line| match line.strip_prefix("- ") {
            Some(item) => item.split_once('=').unwrap(),
            None => line.split_once(": ").unwrap(),
        })
        .map(|(name, text)| (name.to_owned(), value(text)))
        .collect();
    assert!(!variables.is_empty(), "{file}: {service}");
    variables
}

#[test]
fn the_compose_files_that_people_use() {
    type Expected = &'static [(&'static str, &'static str)];
    let files: [(&str, &str, Expected, &[&str]); 11] = [
        ("01-apache-single.yml", "broker", &[("log.dirs", "/tmp/kraft-combined-logs")], &[]),
        ("02-apache-cluster.yml", "kafka-2", &[("node.id", "2")], &[]),
        ("03-confluent-kraft.yml", "broker", &[("node.id", "1"), ("broker.id", "1")], &[]),
        (
            "04-conduktor-zookeeper.yml",
            "kafka1",
            &[("listeners", "INTERNAL://:19092,EXTERNAL://:9092,DOCKER://:29092")],
            &[],
        ),
        ("05-sentry.yml", "kafka", &[("message.max.bytes", "50000000")], &["KAFKA_MAX_REQUEST_SIZE"]),
        (
            "06-bitnami-kraft.yml",
            "kafka",
            &[("process.roles", "controller,broker"), ("offsets.topic.replication.factor", "1")],
            &[],
        ),
        (
            "07-bitnami-zookeeper.yml",
            "kafka",
            &[("zookeeper.connect", "zookeeper:2181"), ("offsets.topic.replication.factor", "1")],
            &[],
        ),
        (
            "08-wurstmeister.yml",
            "kafka",
            &[("listeners", "PLAINTEXT://:9092"), ("advertised.listeners", "PLAINTEXT://127.0.0.1:9092")],
            &[],
        ),
        ("09-kafka-ui.yml", "kafka0", &[("listeners", "PLAINTEXT://:29092,PLAINTEXT_HOST://:9092")], &[]),
        ("11-debezium.yml", "kafka", &[("process.roles", "broker,controller"), ("node.id", "1")], &[]),
        (
            "12-akhq.yml",
            "kafka",
            &[("num.partitions", "12"), ("authorizer.class.name", "kafka.security.authorizer.AclAuthorizer")],
            &[],
        ),
    ];
    for (file, service, expected, without_effect) in files {
        let translated = in_container(&environment(file, service));
        for (key, value) in expected {
            assert_eq!(translated.properties.get(*key).map(String::as_str), Some(*value), "{file}: {key}");
        }
        assert_eq!(translated.without_effect, without_effect, "{file}");
        starts(translated.properties, file);
    }
}

/// The node accepts the properties.
fn starts(mut properties: Pairs, what: &str) {
    crate::start::prepare(&mut properties, None).unwrap();
    if let Err(e) = check(properties) {
        panic!("{what}: {e}");
    }
}

#[test]
fn listeners_with_sasl_are_taken() {
    starts(in_container(&environment("10-apache-sasl.yml", "broker")).properties, "SASL");
    let bitnami = in_container(&environment("13-bitnami-sasl.yml", "kafka"));
    assert!(bitnami.without_effect.is_empty(), "{:?}", bitnami.without_effect);
    starts(bitnami.properties, "SASL with Bitnami's variables");
    // The key stores are read before.
    let tls = environment("14-confluent-tls.yml", "broker");
    let tls = tls.into_iter().filter(|(name, _)| !name.starts_with("KAFKA_SSL_"));
    starts(in_container(&tls.collect()).properties, "SASL and TLS");
}

#[test]
fn without_a_cluster_the_node_is_one() {
    let translated = in_container(&pairs(&[
        ("PATH", "/bin"),
        ("KAFKA_AUTO_CREATE_TOPICS_ENABLE", "false"),
        ("KAFKA_ADVERTISED_LISTENERS", ""),
    ]));
    let properties = translated.properties;
    assert_eq!(properties["listeners"], "PLAINTEXT://:9092,CONTROLLER://127.0.0.1:0");
    assert_eq!(properties["auto.create.topics.enable"], "false");
    assert_eq!(properties["offsets.topic.replication.factor"], "1");
    assert_eq!(properties["metrics.listener"], "unix:/health");
    starts(properties, "a node alone");
    // .NET Aspire names all listeners, and no role.
    let aspire = pairs(&[
        (
            "KAFKA_LISTENERS",
            "PLAINTEXT://localhost:29092,CONTROLLER://localhost:29093,PLAINTEXT_HOST://0.0.0.0:9092",
        ),
        (
            "KAFKA_LISTENER_SECURITY_PROTOCOL_MAP",
            "CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,PLAINTEXT_HOST:PLAINTEXT",
        ),
        ("KAFKA_ADVERTISED_LISTENERS", "PLAINTEXT://localhost:29092,PLAINTEXT_HOST://localhost:41000"),
    ]);
    let properties = in_container(&aspire).properties;
    assert_eq!(properties["controller.quorum.voters"], "1@localhost:29093");
    starts(properties, "Aspire");
}

#[test]
fn a_cluster_keeps_three_replicas() {
    let variables = environment("02-apache-cluster.yml", "kafka-1");
    assert!(!in_container(&variables).properties.contains_key("offsets.topic.replication.factor"));
}

#[test]
fn kubernetes_sets_variables_that_mean_nothing() {
    let translated = in_container(&pairs(&[
        ("KAFKA_PORT", "tcp://10.0.0.1:9092"),
        ("KAFKA_PORT_9092_TCP_ADDR", "10.0.0.1"),
        ("KAFKA_SERVICE_HOST", "10.0.0.1"),
        ("KAFKA_SERVICE_PORT_CLIENTS", "9092"),
        ("KAFKA_HEAP_OPTS", "-Xmx1G"),
        ("KAFKA_ZOO", "1"),
    ]));
    assert_eq!(translated.without_effect, ["KAFKA_ZOO"]);
    assert!(!translated.properties.contains_key("port"));
}

#[test]
fn a_file_is_the_base_of_the_variables() {
    let file = pairs(&[("process.roles", "broker"), ("num.partitions", "3"), ("log.dirs", "/x")]);
    let around = Surroundings { file: Some(file), ..Surroundings::default() };
    let variables = pairs(&[("KAFKA_NUM_PARTITIONS", "5"), ("KAFKA_CFG_NUM_PARTITIONS", "4")]);
    let properties = translate(&variables, &around).unwrap().properties;
    assert_eq!((&*properties["num.partitions"], &*properties["log.dirs"]), ("5", "/x"));
    assert!(!properties.contains_key("offsets.topic.replication.factor"));
}

#[test]
fn the_smallest_files_work() {
    let old = pairs(&[("KAFKA_ZOOKEEPER_CONNECT", "z:2181"), ("KAFKA_ADVERTISED_HOST_NAME", "localhost")]);
    assert_eq!(in_container(&old).properties["offsets.topic.replication.factor"], "1");
    starts(
        in_container(&pairs(&[("KAFKA_LISTENERS", "PLAINTEXT://0.0.0.0:9092")])).properties,
        "all addresses",
    );
}

/// What a node with these variables gets, or why it does not start.
fn judged(lines: &str, file: Option<Pairs>) -> Result<Pairs, String> {
    let variables: Vec<_> = lines.split_whitespace().filter_map(|line| line.split_once('=')).collect();
    let around = Surroundings { file, data_dir: "/data".to_owned(), ..Surroundings::default() };
    let properties = translate(&pairs(&variables), &around).map_err(|e| e.to_string())?.properties;
    check(properties.clone()).map(|_| properties).map_err(|e| e.to_string())
}

#[test]
fn variables_about_certificates_of_clients_count_or_end_the_start() {
    let base = "KAFKA_CFG_LISTENERS=PLAINTEXT://:9092,SECURE://:9094 KAFKA_CFG_ZOOKEEPER_CONNECT=z:1 \
                KAFKA_CFG_LISTENER_SECURITY_PROTOCOL_MAP=PLAINTEXT:PLAINTEXT,SECURE:SSL";
    let with = |more: &str| judged(&format!("{base} KAFKA_CFG_SSL_TRUSTSTORE_LOCATION=/ca {more}"), None);
    let one = with("KAFKA_TLS_CLIENT_AUTH=none KAFKA_TLS_SECURE_CLIENT_AUTH=required").unwrap();
    assert_eq!(
        (&*one["ssl.client.auth"], &*one["listener.name.secure.ssl.client.auth"]),
        ("none", "required")
    );
    assert_eq!(with("KAFKA_TLS_CLIENT_AUTH=required").unwrap()["ssl.client.auth"], "required");
    for lost in [
        "KAFKA_TLS_SECRUE_CLIENT_AUTH=required",
        "KAFKA_TLS_PLAINTEXT_CLIENT_AUTH=required",
        "KAFKA_TLS_CLIENTAUTH=required",
        "KAFKA_ZOOKEEPER_PROTOCOL=SSL",
    ] {
        assert!(with(lost).unwrap_err().contains("asks for a protection"), "{lost}");
    }
    let both = with("KAFKA_TLS_CLIENT_AUTH=required KAFKA_CFG_SSL_CLIENT_AUTH=none");
    assert!(both.unwrap_err().contains("contradict each other"));
    let trusts_all = judged(&format!("{base} KAFKA_TLS_CLIENT_AUTH=required"), None);
    assert!(trusts_all.unwrap_err().contains("has no trust store"));
}

#[test]
fn only_what_is_clearly_bitnamis_gets_the_default_login() {
    let listeners = "LISTENERS=PLAINTEXT://:9092,SASL_PLAINTEXT://:9094";
    let with = |lines: String, file| judged(&format!("KAFKA_ZOOKEEPER_CONNECT=z:1 {lines}"), file);
    let has_default = |properties: Pairs| properties.values().any(|text| text.contains("bitnami"));
    assert!(has_default(with(format!("KAFKA_CFG_{listeners}"), None).unwrap()));
    for (lines, file) in [
        (format!("KAFKA_{listeners} KAFKA_CFG_NUM_PARTITIONS=2"), None),
        (format!("KAFKA_{listeners} ALLOW_PLAINTEXT_LISTENER=yes"), None),
        (format!("KAFKA_CFG_{listeners} KAFKA_SASL_ENABLED_MECHANISMS=PLAIN"), None),
        (format!("KAFKA_CFG_{listeners} KAFKA_CLIENTS_PASSWORD=secret"), None),
        (format!("KAFKA_CFG_{listeners}"), Some(Pairs::new())),
    ] {
        assert!(with(lines.clone(), file.clone()).unwrap_err().contains("has SASL and no user"), "{lines}");
        let named = format!(
            "{lines} KAFKA_CLIENT_USERS=a KAFKA_CLIENT_PASSWORDS=b KAFKA_CFG_INTER_BROKER_LISTENER_NAME=SASL_PLAINTEXT"
        );
        assert!(!has_default(with(named, file).unwrap()), "{lines}");
    }
}
