//! The effect of the Java client's properties, both in the library and in the configuration files of the tools.

use std::time::Duration;

use client::{Client, ClientBuilder, Error, NewTopic, Record};
use minikafka_tests::certificates::{Authority, STORE_PASSWORD, shown};
use minikafka_tests::kafka_tools::{Ran, run_ours};
use minikafka_tests::node::ports::free_ports;
use minikafka_tests::node::{Node, Target};
use minikafka_tests::wait::within;

use super::consumer::SOON;
use super::{client_of, create, node};

const PLAIN: &str = "org.apache.kafka.common.security.plain.PlainLoginModule required";

fn builder(node: &Node) -> ClientBuilder {
    Client::builder().bootstrap_servers(node.bootstrap())
}

#[tokio::test]
async fn requests_are_not_resent_when_retries_is_0() {
    let (node, client) = node();
    create(&client, "orders", 1).await;
    let once = builder(&node).retries(0u32).request_timeout(Duration::from_secs(1)).build().unwrap();
    let producer = once.producer().unwrap();
    producer.send(Record::to("orders")).await.unwrap().await.unwrap();
    node.freeze();
    let (sent, admin) = (producer.send(Record::to("orders")).await.unwrap(), once.admin());
    let topics = [NewTopic::new("bills", 1, 1)];
    let results =
        tokio::time::timeout(SOON, async { tokio::join!(sent, admin.create_topics(&topics)) }).await;
    node.thaw();
    let results = results.unwrap();
    assert!(matches!(results, (Err(Error::Connection { .. }), Err(Error::Connection { .. }))), "{results:?}");
}

#[tokio::test]
async fn a_consumer_creates_its_topic_only_with_allow_auto_create_topics() {
    let (node, client) = node();
    let mut consumers = [("refused", false), ("allowed", true)].map(|(topic, may)| {
        let builder = builder(&node).group_id(topic).allow_auto_create_topics(may);
        let mut consumer =
            builder.heartbeat_interval(Duration::from_millis(100)).build().unwrap().consumer().unwrap();
        consumer.subscribe([topic]).unwrap();
        consumer
    });
    let assigned = async || {
        for consumer in &mut consumers {
            consumer.poll(Duration::from_millis(20)).await.unwrap();
        }
        consumers[1].assignment().count()
    };
    within(SOON).until_async("the new topic is assigned", assigned, |count| *count > 0).await;
    assert!(client.admin().list_topics().await.unwrap().iter().all(|topic| topic.name != "refused"));
}

#[tokio::test]
async fn send_to_a_missing_topic_times_out_after_max_block() {
    let node = Node::fresh(Target::from_env(), &[("auto.create.topics.enable", "false")]);
    let builder =
        builder(&node).max_block(Duration::from_millis(2300)).retry_backoff_max(Duration::from_millis(100));
    let error = builder.build().unwrap().producer().unwrap().send(Record::to("orders")).await.unwrap_err();
    assert!(matches!(error, Error::TimedOut { .. }), "{error}");
}

#[tokio::test]
async fn describe_configs_returns_many_resources_in_request_order() {
    let (node, client) = node();
    create(&client, "t-1500", 1).await;
    let resources: Vec<_> = (0..2100).map(|number| client::Resource::Topic(format!("t-{number}"))).collect();
    let each = client_of(&node).admin().describe_configs(&resources).await.unwrap();
    let found: Vec<bool> = each.into_iter().map(|(_, entries)| entries.is_ok()).collect();
    assert!(found.into_iter().eq((0..2100).map(|number| number == 1500)));
}

/// Runs a tool whose last option takes a file with this text.
fn run(tool: &str, address: &str, words: &str, text: &str) -> Ran {
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(file.path(), text).unwrap();
    let line = format!("--bootstrap-server {address} {words} {}", file.path().display());
    run_ours(tool, &line.split(' ').collect::<Vec<_>>(), "")
}

#[test]
fn a_tool_warns_about_ignored_properties() {
    let node = Node::fresh(Target::Ours, &[]);
    let text = "client.di=me\nsasl.password=swordfish\ninterceptor.classes=a.Mine\nkey.serializer=a.Mine\n";
    let listed = run("kafka-topics", &node.bootstrap(), "--list --command-config", text);
    let warnings = "WARNING: The property client.di is unknown and is ignored. Did you mean client.id?\n\
        WARNING: interceptor.classes=a.Mine: this client loads no Java classes. The property is ignored.\n\
        WARNING: The property sasl.password is unknown and is ignored. It is a librdkafka property. Use sasl.jaas.config.";
    assert_eq!((listed.code, listed.text.trim()), (0, warnings));
    let sent = run("kafka-console-producer", &node.bootstrap(), "--topic orders --producer.config", text);
    assert!(sent.code == 0 && sent.text.contains("interceptor.classes=a.Mine"), "{sent:?}");
}

#[test]
#[ignore = "needs openssl"]
fn a_tool_suggests_the_security_protocol_that_the_listener_needs() {
    let (authority, [tls, sasl, both]) = (Authority::new(), free_ports());
    let mut node = Node::prepared(Target::from_env(), &[]);
    let [tls, sasl, both] = [tls, sasl, both].map(|port| format!("localhost:{port}"));
    let (plain, controller) = (node.bootstrap(), node.controller_port());
    let listeners = format!(
        "PLAINTEXT://{plain},CONTROLLER://127.0.0.1:{controller},TLS://{tls},SASL://{sasl},BOTH://{both}"
    );
    let users = format!("{PLAIN} user_ann=\"secret\";");
    for (key, value) in [
        ("listeners", &*listeners),
        ("advertised.listeners", &listeners),
        (
            "listener.security.protocol.map",
            "PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,TLS:SSL,SASL:SASL_PLAINTEXT,BOTH:SASL_SSL",
        ),
        ("sasl.enabled.mechanisms", "PLAIN"),
        ("listener.name.sasl.plain.sasl.jaas.config", &users),
        ("listener.name.both.plain.sasl.jaas.config", &users),
        ("ssl.keystore.location", &shown(&authority.issue("localhost").store)),
        ("ssl.keystore.password", STORE_PASSWORD),
    ] {
        node.set(key, Some(value));
    }
    node.format();
    node.start();
    let rest = format!(
        "default.api.timeout.ms=10000\nssl.truststore.type=PEM\nssl.truststore.location={}\nsasl.mechanism=PLAIN\n\
         sasl.jaas.config={PLAIN} username=\"ann\" password=\"secret\";",
        shown(&authority.certificate())
    );
    for (protocol, address, said) in [
        ("PLAINTEXT", &tls, "security.protocol=SSL or SASL_SSL"),
        ("SASL_PLAINTEXT", &both, "security.protocol=SSL or SASL_SSL"),
        ("PLAINTEXT", &sasl, "security.protocol=SASL_PLAINTEXT, sasl.mechanism (PLAIN)"),
        ("SSL", &both, "security.protocol=SASL_SSL, sasl.mechanism (PLAIN)"),
        ("SSL", &plain, "the listener has no TLS"),
        ("SASL_PLAINTEXT", &plain, "the listener has no SASL"),
    ] {
        let text = format!("security.protocol={protocol}\n{rest}");
        let ran = run("kafka-topics", address, "--list --command-config", &text);
        assert!(ran.code == 1 && ran.text.contains(said), "{protocol} at {address}: {ran:?}");
    }
    for address in [&tls, &sasl] {
        let ran =
            run("kafka-console-consumer", address, "--topic orders --timeout-ms 10000 --consumer.config", "");
        assert!(ran.text.contains("Set security.protocol="), "{ran:?}");
    }
}

#[tokio::test]
#[ignore = "needs kcat"]
async fn consistent_random_partitioner_agrees_with_librdkafka() {
    minikafka_tests::needs::Need::Kcat.require();
    let (node, client) = node();
    create(&client, "orders", 7).await;
    let mut file = tempfile::NamedTempFile::new().unwrap();
    (0..100).for_each(|key| {
        std::io::Write::write_all(&mut file, format!("key-{key}:value\n").as_bytes()).unwrap()
    });
    let args = ["-P", "-b", &node.bootstrap(), "-t", "orders", "-K", ":", "-l", &shown(file.path())];
    assert!(std::process::Command::new("kcat").args(args).status().unwrap().success());

    let producer =
        builder(&node).set("partitioner", "consistent_random").unwrap().build().unwrap().producer().unwrap();
    for theirs in super::all_records(&client, "orders", 100).await {
        let ours = producer
            .send(Record::to("orders").key(theirs.key.as_ref().unwrap()))
            .await
            .unwrap()
            .await
            .unwrap();
        assert_eq!(ours.partition, theirs.partition, "{theirs:?}");
    }
}
