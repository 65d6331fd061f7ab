//! The commands against Apache Kafka, with the serializers of confluent-kafka.

use std::process::{Command, Stdio};

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use minikafka_tests::dev::Dev;
use minikafka_tests::needs::Need;
use minikafka_tests::node::{Node, Target};
use minikafka_tests::schema_registry::{Standalone, register};
use minikafka_tests::setup;
use serde_json::{Value, json};

use super::{Files, ORDER, records, run, run_with};

/// The topics whose subjects the Python program uses.
const TOPICS: [&str; 3] = ["avro", "protobuf", "json"];

fn python(words: &[&str]) -> String {
    let mut command = Command::new(setup::fetched("python/bin/python"));
    let output =
        command.arg(setup::client("python/registry.py")).args(words).stderr(Stdio::inherit()).output();
    String::from_utf8(output.unwrap().stdout).unwrap()
}

fn apache() -> Node {
    Need::Java.require();
    Node::as_recorded(Target::Apache, setup::NEW_KAFKA, &[])
}

#[test]
#[ignore = "needs Python"]
fn records_go_from_apache_kafka_to_minikafka_and_back_between_registries_with_other_ids() {
    let (apache, ours) = (apache(), Dev::start(&[]));
    let registries = ["_first", "_last"]
        .map(|topic| Standalone::spawn(&apache.bootstrap(), &[("kafkastore.topic", topic)]));
    let [first_url, last_url] = registries.each_ref().map(Standalone::url);
    (0..3).for_each(|number| _ = register(ours.schema_registry_url(), "other", number).unwrap());
    (0..6).for_each(|number| _ = register(&last_url, "other", number).unwrap());
    let at_apache = |url: &str, words: &[&str], input: &str| {
        run_with(&apache.bootstrap(), &[words, &["--schema-registry", url]].concat(), input).unwrap()
    };

    let (mut here, mut back) = (Vec::new(), Vec::new());
    for (topic, hex) in TOPICS.into_iter().zip(python(&["write", &first_url]).split_whitespace()) {
        let line = |key| json!({"partition": 0, "key": key, "valueBase64": BASE64_STANDARD.encode(hex::decode(hex).unwrap())});
        at_apache(
            &first_url,
            &["import", "-", "--topic", topic],
            &format!("{}\n{}\n{}", line("a"), line("b"), line("c")),
        );
        let reset = format!(
            "kafka-consumer-groups --group g --topic {topic} --reset-offsets --to-offset 2 --execute"
        );
        run(&apache.bootstrap(), &Vec::from_iter(reset.split(' '))).unwrap();

        let export =
            at_apache(&first_url, &["export", "--topic", topic, "--group", "g", "--from-offset", "1"], "");
        run_with(ours.bootstrap(), &["import", "-"], export).unwrap();
        let export = run(ours.bootstrap(), &["export", "--topic", topic, "--group", "g"]).unwrap();
        let copy = format!("{topic}-copy");
        at_apache(&last_url, &["import", "-", "--topic", &copy], &export);

        let in_hex = |export: &str| {
            hex::encode(BASE64_STANDARD.decode(records(export)[0]["valueBase64"].as_str().unwrap()).unwrap())
        };
        here.push(in_hex(&export));
        back.push(in_hex(&at_apache(&last_url, &["export", "--topic", &copy], "")));
        assert!(here.last().unwrap() != hex && here.last() != back.last(), "the ids differ");

        let consume = format!(
            "kafka-console-consumer --topic {copy} --group g --max-messages 1 --timeout-ms 60000 --property print.key=true --property print.value=false"
        );
        assert_eq!(run(&apache.bootstrap(), &Vec::from_iter(consume.split(' '))).unwrap(), "c\n");
    }

    for (url, records) in [(ours.schema_registry_url(), here), (&last_url, back)] {
        let read =
            python(&Vec::from_iter(["read", url].into_iter().chain(records.iter().map(String::as_str))));
        assert_eq!(
            serde_json::from_str::<Value>(&read).unwrap(),
            json!(vec![json!({"id": 7, "sizes": {"teapot": 2}}); 3])
        );
    }
}

#[test]
#[ignore = "needs Java"]
fn file_is_applied_to_apache_kafka_once() {
    let apache = apache();
    let registry = Standalone::spawn(&apache.bootstrap(), &[]);
    let stack =
        "topics: [{name: t, partitions: 2, config: {cleanup.policy: 'compact, delete'}, records: t.jsonl}]
schemas: [{subject: t-value, file: order.avsc}]
users: [{name: billing, password: secret}]";
    let seed = "{\"key\":\"ada\",\"value\":{\"total\":1}}\n";
    let files = Files::new(&[("stack.yaml", stack), ("order.avsc", ORDER), ("t.jsonl", seed)]);
    let with_registry = |words: &[&str]| {
        run(&apache.bootstrap(), &[words, &["--schema-registry", &registry.url()]].concat()).unwrap()
    };

    assert!(with_registry(&["apply", &files.stack()]).ends_with("4 changes made\n"));
    files.write("t.jsonl", &seed.repeat(2));
    assert!(with_registry(&["apply", &files.stack()]).starts_with("Write 1 record to topic t"));
    assert!(with_registry(&["apply", &files.stack()]).ends_with("Nothing to change\n"));
    assert_eq!(
        with_registry(&["export", "--topic", "t", "--decode"]).matches(r#""value":{"total":1}"#).count(),
        2
    );
}
