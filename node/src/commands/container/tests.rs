//! Checks that a node accepts the properties translated from typical environments. The inputs are the files
//! in `docker/tests/compose`, which are modelled on popular compose files, and which `cargo xtask
//! docker-test` starts.

use std::path::Path;

use container::Pairs;
use container::translate::{ContainerFiles, Translation, translate};
use container::translate_with_mounts;

use crate::commands::start::check;
use crate::listener_security::{NodeSecurity, ignored_keys};

fn pairs(pairs: &[(&str, &str)]) -> Pairs {
    pairs.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned())).collect()
}

fn in_container(variables: &Pairs) -> Translation {
    let container_files = ContainerFiles {
        data_dir: "/data".to_owned(),
        health: "unix:/health".to_owned(),
        ..ContainerFiles::default()
    };
    translate(variables, &container_files).unwrap()
}

/// The environment of a service. Knows only the YAML of these files: two spaces for each level, and one line
/// for each value.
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
fn common_compose_files_translate_to_valid_configurations() {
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
    crate::commands::start::prepare(&mut properties, None).unwrap();
    if let Err(e) = check(properties) {
        panic!("{what}: {e}");
    }
}

#[test]
fn compose_files_with_sasl_translate_to_valid_configurations() {
    starts(in_container(&environment("10-apache-sasl.yml", "broker")).properties, "SASL");
    let bitnami = in_container(&environment("13-bitnami-sasl.yml", "kafka"));
    assert!(bitnami.without_effect.is_empty(), "{:?}", bitnami.without_effect);
    starts(bitnami.properties, "SASL with Bitnami's variables");
    // The keystores are read before.
    let tls = environment("14-confluent-tls.yml", "broker");
    let tls = tls.into_iter().filter(|(name, _)| !name.starts_with("KAFKA_SSL_"));
    starts(in_container(&tls.collect()).properties, "SASL and TLS");
}

#[test]
fn node_without_cluster_variables_runs_standalone() {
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
fn multi_node_cluster_keeps_the_default_offsets_replication_factor() {
    let variables = environment("02-apache-cluster.yml", "kafka-1");
    assert!(!in_container(&variables).properties.contains_key("offsets.topic.replication.factor"));
}

/// The translation of variables that are written as `NAME=VALUE`, with spaces between them.
fn of_line(line: &str) -> Translation {
    in_container(&pairs(&line.split_whitespace().filter_map(|word| word.split_once('=')).collect::<Vec<_>>()))
}

/// The default image also suggests the variant that matches the variables.
#[test]
fn each_image_variant_applies_its_own_defaults() {
    let file = "KAFKA_ZOOKEEPER_CONNECT=z:1 KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://k:9092";
    let with = |more: &str| of_line(&format!("{file} {more}"));
    let factor = |more| with(more).properties.remove("offsets.topic.replication.factor");
    assert_eq!(factor("MINIKAFKA_IMAGE=wurstmeister").as_deref(), Some("1"));
    assert_eq!(factor("MINIKAFKA_IMAGE=bitnami").as_deref(), Some("1"));
    assert_eq!(factor("MINIKAFKA_IMAGE=confluent ALLOW_PLAINTEXT_LISTENER=yes"), None);
    assert!(with("").advice.unwrap().contains("minikafka:wurstmeister"));
    assert!(with("ALLOW_PLAINTEXT_LISTENER=yes").advice.unwrap().contains("minikafka:bitnami"));
    assert_eq!(with("MINIKAFKA_IMAGE=confluent").advice, None);
    assert_eq!(with("KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR=1").advice, None);
    let wait = |more| with(more).properties["zookeeper.connection.timeout.ms"].clone();
    assert_eq!(wait("MINIKAFKA_IMAGE=confluent KAFKA_ZOOKEEPER_CONNECTION_TIMEOUT_MS=6000"), "40000");
    assert_eq!(wait("KAFKA_CUB_ZK_TIMEOUT=120"), "120000");
}

#[test]
fn bitnami_variables_take_effect_or_are_reported_as_ignored() {
    let cluster = of_line(
        "MINIKAFKA_IMAGE=bitnami KAFKA_CFG_NODE_ID=0 KAFKA_CFG_CONTROLLER_QUORUM_VOTERS=0@a:9093,1@b:9093 \
         KAFKA_EXTRA_FLAGS=--override=num.partitions=7 KAFKA_DATA_DIR=/other KAFKA_ENABLE_KRAFT=no",
    );
    assert_eq!(cluster.properties["num.partitions"], "7");
    assert_eq!(cluster.without_effect, ["KAFKA_DATA_DIR", "KAFKA_ENABLE_KRAFT"]);
    starts(cluster.properties, "a cluster without roles");
    let single = "KAFKA_CFG_NODE_ID=0 KAFKA_CFG_PROCESS_ROLES=controller,broker \
                  KAFKA_CFG_LISTENERS=PLAINTEXT://:9092,CONTROLLER://:9093";
    starts(of_line(single).properties, "a controller without voters");
    assert_eq!(of_line("MINIKAFKA_IMAGE=apache KAFKA_CLIENT_USERS=a").without_effect, ["KAFKA_CLIENT_USERS"]);
    let sasl = "MINIKAFKA_IMAGE=bitnami KAFKA_ZOOKEEPER_CONNECT=z:1 KAFKA_LISTENERS=CLIENT://:9092 \
                KAFKA_LISTENER_SECURITY_PROTOCOL_MAP=CLIENT:SASL_PLAINTEXT";
    let keys = of_line(sasl).client_properties;
    assert_eq!((&*keys["security.protocol"], &*keys["sasl.mechanism"]), ("SASL_PLAINTEXT", "SCRAM-SHA-512"));
    assert!(keys["sasl.jaas.config"].ends_with(r#"username="user" password="bitnami";"#));
    let variables: Vec<_> = sasl.split_whitespace().filter_map(|word| word.split_once('=')).collect();
    let forgotten = ContainerFiles { lacks_jaas_file: true, ..ContainerFiles::default() };
    let Translation { properties, warnings, .. } = translate(&pairs(&variables), &forgotten).unwrap();
    assert!(warnings[0].contains("uses SASL but has no users"), "{warnings:?}");
    assert!(!properties.values().any(|text| text.contains("bitnami")));
}

#[test]
fn kubernetes_service_variables_are_ignored() {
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
fn variables_override_a_mounted_properties_file() {
    let file = pairs(&[("process.roles", "broker"), ("num.partitions", "3"), ("log.dirs", "/x")]);
    let container_files = ContainerFiles { file: Some(file), ..ContainerFiles::default() };
    let variables = pairs(&[("KAFKA_NUM_PARTITIONS", "5"), ("KAFKA_CFG_NUM_PARTITIONS", "4")]);
    let properties = translate(&variables, &container_files).unwrap().properties;
    assert_eq!((&*properties["num.partitions"], &*properties["log.dirs"]), ("5", "/x"));
    assert!(!properties.contains_key("offsets.topic.replication.factor"));
}

#[test]
fn minimal_variables_translate_to_valid_configurations() {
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
    let container_files = ContainerFiles { file, data_dir: "/data".to_owned(), ..ContainerFiles::default() };
    let properties = translate(&pairs(&variables), &container_files).map_err(|e| e.to_string())?.properties;
    check(properties.clone()).map(|_| properties).map_err(|e| e.to_string())
}

#[test]
fn variables_about_client_certificates_take_effect_or_stop_the_node() {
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
    ] {
        assert!(with(lost).unwrap_err().contains("would not enforce"), "{lost}");
    }
    let both = with("KAFKA_TLS_CLIENT_AUTH=required KAFKA_CFG_SSL_CLIENT_AUTH=none");
    assert_eq!(both.unwrap()["ssl.client.auth"], "required");
    assert_eq!(with("KAFKA_TLS_CLIENT_AUTH=true").unwrap()["ssl.client.auth"], "required");
    for truststore in ["", "KAFKA_CFG_SSL_TRUSTSTORE_LOCATION="] {
        let properties =
            judged(&format!("{base} KAFKA_TLS_CLIENT_AUTH=required {truststore}"), None).unwrap();
        let error = container::client_auth::check_truststores(&check(properties).unwrap()).unwrap_err();
        assert!(
            error.contains("has no truststore") && error.contains("KAFKA_TLS_CLIENT_AUTH=none"),
            "{error}"
        );
    }
}

/// These are misspelled variables and variables of other images. A mounted properties file has the same
/// effect.
#[test]
fn unexpected_variables_disable_bitnamis_default_password() {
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
        assert!(!has_default(with(lines.clone(), file.clone()).unwrap()), "{lines}");
        let named = format!(
            "{lines} KAFKA_CLIENT_USERS=a KAFKA_CLIENT_PASSWORDS=b KAFKA_CFG_INTER_BROKER_LISTENER_NAME=SASL_PLAINTEXT"
        );
        assert!(!has_default(with(named, file).unwrap()), "{lines}");
    }
}

/// The mechanisms of the listeners `ONE` and `TWO` beside a JAAS file with this text, or why the node does
/// not start.
fn mechanisms_beside(text: &str, more: &[(&str, &str)]) -> Result<[String; 2], String> {
    let package = "org.apache.kafka.common.security";
    let text = text.replace("PLAIN", &format!("{package}.plain.PlainLoginModule required user_a=\"b\";"));
    let text = text.replace("SCRAM", &format!("{package}.scram.ScramLoginModule required;"));
    let text = text.replace(
        "BEARER",
        &format!("{package}.oauthbearer.OAuthBearerLoginModule required unsecuredLoginStringClaim_sub=a;"),
    );
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(file.path(), &text).unwrap();
    let options = format!("-Djava.security.auth.login.config={}", file.path().display());
    let variables = [
        ("KAFKA_OPTS", options.as_str()),
        ("KAFKA_CFG_ZOOKEEPER_CONNECT", "z:1"),
        ("KAFKA_CFG_LISTENERS", "PLAINTEXT://:1,ONE://:2,TWO://:3"),
        (
            "KAFKA_CFG_LISTENER_SECURITY_PROTOCOL_MAP",
            "PLAINTEXT:PLAINTEXT,ONE:SASL_PLAINTEXT,TWO:SASL_PLAINTEXT",
        ),
    ];
    let jaas = security::jaas::parse_file(&text, &|_| None).unwrap();
    let container_files = ContainerFiles { jaas, data_dir: "/data".to_owned(), ..ContainerFiles::default() };
    let properties = translate(&pairs(&[&variables, more].concat()), &container_files).unwrap().properties;
    NodeSecurity::read(&check(properties.clone()).unwrap(), &options)?;
    let own = |name| properties.get(&format!("listener.name.{name}.sasl.enabled.mechanisms"));
    Ok(["one", "two"].map(|name| own(name).unwrap_or(&properties["sasl.enabled.mechanisms"]).clone()))
}

#[test]
fn bitnami_sasl_mechanisms_default_to_those_in_the_jaas_file() {
    let (scram, all) = ("SCRAM-SHA-256,SCRAM-SHA-512", "PLAIN,SCRAM-SHA-256,SCRAM-SHA-512");
    for (text, expected) in [
        ("KafkaServer { PLAIN };", ["PLAIN", "PLAIN"]),
        ("KafkaServer { SCRAM }; KafkaClient { PLAIN };", [scram, scram]),
        ("KafkaServer { PLAIN SCRAM BEARER };", [all, all]),
        ("KafkaServer { PLAIN }; two.KafkaServer { SCRAM };", ["PLAIN", scram]),
    ] {
        assert_eq!(mechanisms_beside(text, &[]).unwrap(), expected, "{text}");
    }
    let named = [("KAFKA_CFG_SASL_ENABLED_MECHANISMS", "PLAIN")];
    assert_eq!(mechanisms_beside("KafkaServer { PLAIN SCRAM };", &named).unwrap(), ["PLAIN", "PLAIN"]);
    assert!(mechanisms_beside("KafkaServer { SCRAM };", &named).unwrap_err().contains("Could not find"));
    // Everybody can make an unsecured token, so OAUTHBEARER is never a default.
    assert!(mechanisms_beside("KafkaServer { BEARER };", &[]).unwrap_err().contains("Could not find"));
}

#[test]
fn mounted_certificates_are_ignored_without_tls() {
    let with = |lines: &str| {
        let variables: Vec<_> = lines.split_whitespace().filter_map(|line| line.split_once('=')).collect();
        let read = |path: &str| match path.ends_with(".jks") {
            true => Err(std::io::ErrorKind::InvalidData.into()),
            false => Err(std::io::ErrorKind::NotFound.into()),
        };
        let container_files = ContainerFiles { data_dir: "/data".to_owned(), ..ContainerFiles::default() };
        translate_with_mounts(&pairs(&variables), &container_files, read).unwrap().properties
    };
    let verdict = |properties: Pairs| ignored_keys::check(&check(properties).unwrap());
    let base = "KAFKA_CFG_ZOOKEEPER_CONNECT=z:1 KAFKA_CFG_LISTENERS=PLAINTEXT://:9092";
    assert!(!with(base).keys().any(|key| key.starts_with("ssl.")));
    verdict(with(base)).unwrap();
    for own in ["KAFKA_TLS_CLIENT_AUTH", "KAFKA_SSL_CLIENT_AUTH", "KAFKA_CFG_SSL_CLIENT_AUTH"] {
        let refusal = check(with(&format!("{base} {own}=required"))).unwrap_err().to_string();
        assert!(refusal.contains("no listener uses TLS"), "{own}");
    }
    for listener in ["SSL", "ssl"] {
        assert_eq!(with(&format!("{base},{listener}://:9093"))["ssl.client.auth"], "required");
    }
    verdict(with(&format!("{base},SASL_SSL://:9093"))).unwrap();
    let broker = with(
        "KAFKA_CFG_PROCESS_ROLES=broker KAFKA_CFG_NODE_ID=1 KAFKA_CFG_CONTROLLER_QUORUM_VOTERS=2@c:1 \
         KAFKA_CFG_LISTENERS=PLAINTEXT://:9092 KAFKA_CFG_LISTENER_SECURITY_PROTOCOL_MAP=PLAINTEXT:PLAINTEXT,CONTROLLER:SSL",
    );
    assert!(broker.contains_key("ssl.keystore.location"), "it reaches the controllers with TLS");
}

#[test]
fn variable_values_are_unescaped_as_in_a_properties_file() {
    let read = |tag: &str, value: &str| {
        let variables = pairs(&[("MINIKAFKA_IMAGE", tag), ("KAFKA_SASL_JAAS_CONFIG", value)]);
        in_container(&variables).properties["sasl.jaas.config"].clone()
    };
    for tag in ["", "apache", "bitnami", "confluent", "wurstmeister"] {
        assert_eq!(read(tag, "M required \\\n  a=\"b\";\n").trim_end(), "M required a=\"b\";");
        assert_eq!(read(tag, "M required \\\n a=b\nc=d;"), "M required a=b\nc=d;");
    }
    let escaped = r#"M required a=\"b\\c\";"#;
    assert_eq!(read("confluent", escaped), r#"M required a="b\c";"#);
    assert_eq!(read("", escaped), escaped);
}

#[test]
fn old_wurstmeister_protocol_name_variables_define_the_listeners() {
    let mut variables = pairs(&[
        ("MINIKAFKA_IMAGE", "wurstmeister"),
        ("KAFKA_ZOOKEEPER_CONNECT", "z:2181"),
        ("KAFKA_LISTENER_SECURITY_PROTOCOL_MAP", "IN:PLAINTEXT,OUT:SSL"),
        ("KAFKA_ADVERTISED_PROTOCOL_NAME", "OUT"),
        ("KAFKA_ADVERTISED_HOST_NAME", "host"),
        ("KAFKA_ADVERTISED_PORT", "9094"),
    ]);
    let listeners = |variables: &Pairs| {
        let Translation { properties, without_effect, .. } = in_container(variables);
        assert!(without_effect.is_empty(), "{without_effect:?}");
        ["listeners", "advertised.listeners", "inter.broker.listener.name"].map(|key| properties[key].clone())
    };
    assert_eq!(listeners(&variables), ["OUT://:9092", "OUT://host:9094", "OUT"]);
    variables.insert("KAFKA_PROTOCOL_NAME".to_owned(), "IN".to_owned());
    assert_eq!(listeners(&variables), ["OUT://:9094,IN://:9092", "OUT://host:9094,IN://:9092", "IN"]);
}

#[test]
fn the_manual_shows_the_tested_replacements_for_redpanda_and_strimzi() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
    let read = |path: &str| std::fs::read_to_string(root.join(path)).unwrap();
    for file in ["15-redpanda.yml", "16-strimzi.yml"] {
        assert!(
            read("docs/containers.md").contains(&read(&format!("docker/tests/compose/{file}"))),
            "{file}"
        );
    }
}

#[test]
fn internal_topics_get_as_many_replicas_as_the_settings_show_brokers() {
    let factor = |more: &[(&str, &str)]| {
        let variables = pairs(
            &[&[("KAFKA_ZOOKEEPER_CONNECT", "zookeeper:2181"), ("KAFKA_CREATE_TOPICS", "a:1:1")], more]
                .concat(),
        );
        in_container(&variables).properties.get("transaction.state.log.replication.factor").cloned()
    };

    assert_eq!(factor(&[]).as_deref(), Some("1"));
    assert_eq!(factor(&[("KAFKA_DEFAULT_REPLICATION_FACTOR", "2")]).as_deref(), Some("2"));
    assert_eq!(
        factor(&[("KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR", "3")]),
        None,
        "Kafka's default of 3 applies"
    );
    assert_eq!(factor(&[("KAFKA_CREATE_TOPICS", "orders:3:3")]), None);
}
