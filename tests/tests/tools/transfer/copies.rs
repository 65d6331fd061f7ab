//! Exporting and importing records.

use std::collections::BTreeMap;

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use client::{Client, IsolationLevel, OffsetAt, Record, TopicPartition};
use minikafka_tests::dev::Dev;
use minikafka_tests::random::Random;
use minikafka_tests::schema_registry::{call, get, register};
use serde_json::{Value, json};

use super::{Files, ORDER, records, run, run_with, values};

type Bytes = Option<Vec<u8>>;
/// The timestamp, the key, the value and the headers.
type Stored = (i64, Bytes, Bytes, Vec<(Vec<u8>, Bytes)>);

fn framed(bytes: &[u8]) -> Value {
    json!({"valueBase64": BASE64_STANDARD.encode(bytes)})
}

fn block_on<T>(work: impl Future<Output = T>) -> T {
    tokio::runtime::Runtime::new().unwrap().block_on(work)
}

fn bytes(random: &mut Random) -> Bytes {
    let length = random.between(1, 12) as usize;
    match random.between(0, 6) {
        0 => None,
        1 => Some(Vec::new()),
        2 => Some("ü\n\"\\{}\0".chars().cycle().skip(length).take(length).collect::<String>().into()),
        // These start like schema 1, but do not fit it.
        3 => Some([&[0, 0, 0, 0, 1, 2][..], &vec![0; length]].concat()),
        _ => Some((0..length).map(|_| random.number() as u8).collect()),
    }
}

/// Writes records in transactions, of which some are aborted.
async fn fill(bootstrap: &str, topic: &str, seed: u64) {
    let client = Client::builder().bootstrap_servers(bootstrap).transactional_id(topic).build().unwrap();
    let (producer, mut random) = (client.producer().unwrap(), Random::new(seed));
    let now = std::time::UNIX_EPOCH.elapsed().unwrap().as_millis() as i64;
    producer.init_transactions().await.unwrap();
    for _ in 0..12 {
        producer.begin().unwrap();
        for _ in 0..random.between(1, 30) {
            let key = bytes(&mut random).or((topic == "compacted").then(|| b"key".to_vec()));
            let value = bytes(&mut random);
            let headers = Vec::from_iter(
                (0..random.between(0, 3))
                    .map(|_| (bytes(&mut random).unwrap_or_default(), bytes(&mut random))),
            );
            let headers = Vec::from_iter(headers.iter().map(|(key, value)| (&key[..], value.as_deref())));

            let timestamp = now - random.between(0, 1_000_000) as i64;
            let record = Record::to(topic)
                .partition(random.between(0, 3) as i32)
                .timestamp(timestamp)
                .headers(&headers);
            let record = value.iter().fold(key.iter().fold(record, Record::key), Record::value);
            drop(producer.send(record).await.unwrap());
        }
        producer.flush().await.unwrap();
        match random.between(0, 3) {
            0 => producer.abort().await.unwrap(),
            _ => producer.commit().await.unwrap(),
        }
    }
}

/// What a consumer of committed records reads, by partition.
async fn consume(bootstrap: &str, topic: &str) -> BTreeMap<i32, Vec<Stored>> {
    let client = Client::builder()
        .bootstrap_servers(bootstrap)
        .isolation_level(IsolationLevel::ReadCommitted)
        .build()
        .unwrap();
    let partitions = (0..3).map(|index| TopicPartition::new(topic, index));
    let ends = client
        .admin()
        .list_offsets(partitions.clone().map(|name| (name, OffsetAt::Latest)))
        .await
        .all()
        .unwrap();
    let mut consumer = client.consumer().unwrap();
    consumer.assign(partitions);

    let mut found: BTreeMap<i32, Vec<Stored>> = BTreeMap::new();
    while ends.iter().any(|(name, end)| consumer.position(name.clone()) < end.offset) {
        for record in consumer.poll(std::time::Duration::from_millis(20)).await.unwrap() {
            let headers =
                record.headers().map(|header| (header.key.to_vec(), header.value.map(Vec::from))).collect();
            let [key, value] = [&record.key, &record.value].map(|part| part.as_deref().map(Vec::from));
            found.entry(record.partition).or_default().push((record.timestamp, key, value, headers));
        }
    }
    found
}

#[test]
fn copy_of_random_records_has_the_same_bytes_headers_timestamps_and_partitions() {
    let (source, target) = (Dev::start(&[]), Dev::start(&[]));
    // Bytes that only look as if they named this schema must stay as they are.
    call(source.schema_registry_url(), "POST /subjects/elsewhere-value/versions", &json!({"schema": ORDER}))
        .unwrap();
    register(target.schema_registry_url(), "elsewhere-value", 2).unwrap();

    for (seed, topic, policy) in [(1, "plain", "delete"), (2, "other", "delete"), (3, "compacted", "compact")]
    {
        source
            .put(&format!("topics/{topic}"), json!({"partitions": 3, "configs": {"cleanup.policy": policy}}));
        block_on(fill(source.bootstrap(), topic, seed));
        if policy == "compact" {
            source.post("topics/compacted/records", json!([{"key": "gone", "value": "a"}, {"key": "gone"}]));
            assert!(
                source.post("topics/compacted/compact", json!({}))["recordsRemoved"].as_i64().unwrap() > 0
            );
        }

        let export = run(source.bootstrap(), &["export", "--topic", topic]).unwrap();
        run_with(target.bootstrap(), &["import", "-"], &export).unwrap();
        let expected = block_on(consume(source.bootstrap(), topic));
        assert!(expected.values().flatten().any(|record| record.2.is_none()), "{topic} has tombstones");
        assert_eq!(block_on(consume(target.bootstrap(), topic)), expected);

        let copied = run(target.bootstrap(), &["export", "--topic", topic, "--last", "0"]).unwrap();
        assert_eq!(copied.lines().next(), export.lines().next(), "the settings");
    }
}

/// Ten records with the values 0 to 9, a minute apart, in two partitions.
fn numbered() -> Dev {
    let kafka = Dev::start(&[]);
    let now = std::time::UNIX_EPOCH.elapsed().unwrap().as_millis() as i64;
    let record = |n: i64| json!({"value": n.to_string(), "timestamp": now - (10 - n) * 60_000 + 30_000});
    kafka.put("topics/t", json!({"partitions": 2}));
    kafka.post("topics/t/records", (0..10).map(record).collect());
    kafka
}

#[test]
fn options_select_a_slice() {
    let kafka = numbered();
    let export = |options: &str| {
        run(
            kafka.bootstrap(),
            &Vec::from_iter(["export", "--topic", "t"].into_iter().chain(options.split(' '))),
        )
        .unwrap()
    };
    let digits = |records: Vec<Value>| {
        records.iter().map(|record| record["value"].as_str().unwrap()).collect::<String>()
    };

    for (options, expected) in [
        ("--partition 1", "13579"),
        ("--since 3m", "879"),
        ("--until 8m", "01"),
        ("--from-offset 1 --to-offset 2", "2435"),
        ("--partition 0 --until 3m --last 2", "46"),
        ("--since 1s", ""),
    ] {
        assert_eq!(digits(records(&export(options))), expected, "{options}");
    }

    let in_order = export("--last 3 --decode");
    assert_eq!(digits(in_order.lines().map(|line| serde_json::from_str(line).unwrap()).collect()), "789");
}

#[test]
fn damaged_export_is_refused_before_anything_changes() {
    let kafka = numbered();
    let export = run(kafka.bootstrap(), &["export", "--topic", "t"]).unwrap();
    let without = |number| {
        export
            .lines()
            .enumerate()
            .filter(|(at, _)| *at != number)
            .map(|(_, line)| format!("{line}\n"))
            .collect::<String>()
    };

    for (input, expected) in [
        (without(11), "line 11: the file was cut off"),
        (export[..export.len() - 30].to_owned(), "line 11: the file was cut off"),
        (without(4), "line 11: the export had 10 records, but the file has 9"),
        (export.repeat(2), "line 13: it follows the last line"),
        (export.replacen("\"key\"", "\"kye\"", 1), "line 2: unknown field `kye`"),
        (String::new(), "it has no records"),
    ] {
        let error = run_with(kafka.bootstrap(), &["import", "-", "--topic", "copy"], input).unwrap_err();
        assert!(error.contains(expected), "{expected}: {error}");
    }
    assert_eq!(run(kafka.bootstrap(), &["kafka-topics", "--list"]).unwrap().trim(), "t");

    assert!(run_with(kafka.bootstrap(), &["import", "-"], &export).unwrap_err().contains("--append"));
    assert_eq!(values(kafka.bootstrap(), "t").len(), 10);
}

#[test]
fn file_gives_the_same_records_in_every_encoding() {
    let (kafka, files) = (Dev::start(&[]), Files::new(&[]));
    for (index, saved) in
        text::as_saved("{\"value\":\"für\"}\r\n\r\n  {\"value\":\"€\"}").into_iter().enumerate()
    {
        std::fs::write(files.path("records"), saved).unwrap();
        let (topic, path) = (format!("t{index}"), files.path("records").display().to_string());
        run(kafka.bootstrap(), &["import", &path, "--topic", &topic]).unwrap();
        assert_eq!(values(kafka.bootstrap(), &topic), ["für", "€"]);
    }
}

#[test]
fn import_that_fails_half_way_says_what_was_written() {
    let kafka = numbered();
    let export = run(kafka.bootstrap(), &["export", "--topic", "t"]).unwrap();
    kafka.post("rules", json!({"when": {"api": "Produce", "topic": "copy*", "partition": 1}, "then": {"error": "INVALID_RECORD"}}));

    let error = run_with(kafka.bootstrap(), &["import", "-", "--topic", "copy"], export).unwrap_err();
    let lines = Vec::from_iter(error.lines().skip(1));
    assert_eq!(lines[0], "5 of 10 records were written.", "{error}");
    assert!(
        lines[1].starts_with("  Partition 0, its 5 records")
            && lines[1].ends_with("written at offsets 0 to 4"),
        "{error}"
    );
    assert!(
        lines[2].starts_with("  Partition 1, its 5 records") && lines[2].ends_with("not written"),
        "{error}"
    );
    assert_eq!(values(kafka.bootstrap(), "copy"), ["0", "2", "4", "6", "8"]);
}

#[test]
fn old_records_keep_their_timestamps_and_are_not_handed_to_retention() {
    let kafka = Dev::start(&[]);
    let export = r#"{"topic":{"name":"t","partitions":1,"replicas":3,"config":{"message.timestamp.type":"LogAppendTime"}}}
{"partition":0,"offset":7,"timestamp":1000,"value":"old"}
{"end":{"records":1}}"#;
    assert!(run_with(kafka.bootstrap(), &["import", "-"], export).unwrap_err().contains("retention.ms"));

    run_with(kafka.bootstrap(), &["import", "-", "--config", "retention.ms=-1"], export).unwrap();
    let copy = run(kafka.bootstrap(), &["export", "--topic", "t"]).unwrap();
    assert!(copy.contains("LogAppendTime"), "{copy}");
    assert_eq!(records(&copy)[0]["timestamp"], 1000);
}

#[test]
fn record_above_the_topics_limit_is_compressed_if_that_makes_it_fit() {
    let kafka = Dev::start(&[]);
    let value = "a".repeat(3 << 20);
    run_with(kafka.bootstrap(), &["import", "-", "--topic", "t"], json!({"value": value}).to_string())
        .unwrap();
    assert!(values(kafka.bootstrap(), "t") == [value]);
}

#[test]
fn schemas_are_registered_in_the_order_of_their_versions_and_their_ids_are_translated() {
    let (source, target) = (Dev::start(&[]), Dev::start(&[]));
    (0..3).for_each(|number| _ = register(target.schema_registry_url(), "earlier", number).unwrap());
    let add = |subject, body| add(&source, subject, body);
    add("order", json!({"schema": ORDER}));
    call(source.schema_registry_url(), "PUT /config/t-value", &json!({"compatibility": "NONE"})).unwrap();
    let old = add("t-value", json!({"schema": "\"string\""}));
    let new = add(
        "t-value",
        json!({"schema": "[\"null\",\"Order\"]", "references": [{"name": "Order", "subject": "order", "version": 1}]}),
    );

    source.put("topics/t", json!({}));
    source.post(
        "topics/t/records",
        json!([framed(&[0, 0, 0, 0, new, 2, 24]), framed(&[0, 0, 0, 0, old, 2, b'a']), {"value": "poison"}]),
    );
    let export = run(source.bootstrap(), &["export", "--topic", "t"]).unwrap();
    run_with(target.bootstrap(), &["import", "-", "--topic", "copy"], export).unwrap();

    assert_eq!(values(target.bootstrap(), "copy"), [json!({"total": 12}), json!("a"), json!("poison")]);
    let latest = get(target.schema_registry_url(), "/subjects/copy-value/versions/latest");
    assert_eq!((&latest["version"], &latest["references"][0]["subject"]), (&json!(2), &json!("order")));
}

#[test]
fn decoded_records_are_written_again_with_the_same_branch_and_message() {
    let kafka = Dev::start(&[]);
    let money = |name| json!({"type": "record", "name": name, "fields": [{"name": "sum", "type": "long"}]});
    let union = json!({"schema": json!([money("Deposit"), money("Withdrawal")]).to_string()});
    let proto = json!({"schemaType": "PROTOBUF", "schema": "syntax = \"proto3\"; message A { int32 a = 1; } message B { int32 a = 1; }"});
    for (topic, schema, record, bytes) in [
        ("avro", union, json!({"value": {"Withdrawal": {"sum": 1}}}), "AAAAAAECAg=="),
        ("proto", proto, json!({"value": {"a": 1}, "valueMessage": "B"}), "AAAAAAICAggB"),
    ] {
        call(kafka.schema_registry_url(), &format!("POST /subjects/{topic}-value/versions"), &schema)
            .unwrap();
        run_with(kafka.bootstrap(), &["import", "-", "--topic", topic], record.to_string()).unwrap();

        // Each of the three writers is read by another reader.
        let decoded = run(kafka.bootstrap(), &["export", "--topic", topic, "--decode"]).unwrap();
        let page = minikafka_tests::dev::call(
            kafka.address(1),
            "GET",
            &format!("topics/{topic}/records"),
            &Value::Null,
        )
        .unwrap()
        .1;
        let download = get(
            &format!("http://{}", kafka.address(1)),
            &format!("/page/api/records?topic={topic}&download=true"),
        );
        assert_eq!(download["page"]["records"][0]["line"], decoded);
        kafka.post(&format!("topics/{topic}/records"), records(&decoded).into());
        run_with(
            kafka.bootstrap(),
            &["import", "-", "--topic", topic, "--append"],
            format!("{decoded}{}", page["records"][0]),
        )
        .unwrap();

        let exact = run(kafka.bootstrap(), &["export", "--topic", topic]).unwrap();
        assert_eq!(Vec::from_iter(records(&exact).iter().map(|record| &record["valueBase64"])), [bytes; 4]);
    }
}

#[test]
fn group_resumes_at_the_first_record_that_it_had_not_consumed() {
    let (source, target) = (numbered(), Dev::start(&[]));
    let offsets = [(0, 3), (1, 5)]
        .map(|(partition, offset)| json!({"topic": "t", "partition": partition, "offset": offset}));
    source.put("groups/billing/offsets", json!({"offsets": offsets}));
    let export =
        run(source.bootstrap(), &["export", "--topic", "t", "--from-offset", "2", "--all-groups"]).unwrap();
    let without = run_with(target.bootstrap(), &["import", "-", "--topic", "plain", "--no-groups"], &export);
    assert!(!without.unwrap().contains("billing"));
    run_with(target.bootstrap(), &["import", "-"], export).unwrap();

    let consume = "kafka-console-consumer --topic t --group billing --max-messages 2 --timeout-ms 60000";
    assert_eq!(run(target.bootstrap(), &Vec::from_iter(consume.split(' '))).unwrap(), "6\n8\n");
    target.post(
        "expect",
        json!({"that": [{"group": "billing", "topic": "t", "partition": 1, "committed": 3}]}),
    );
}

/// Registers a schema, and returns its id.
fn add(kafka: &Dev, subject: &str, body: Value) -> u8 {
    let line = format!("POST /subjects/{subject}/versions");
    call(kafka.schema_registry_url(), &line, &body).unwrap().1["id"].as_u64().unwrap() as u8
}

/// Copies a new topic with these records, and returns the record lines of the copy.
fn copy(source: &Dev, target: &Dev, topic: &str, written: Value) -> Vec<Value> {
    source.put(&format!("topics/{topic}"), json!({}));
    source.post(&format!("topics/{topic}/records"), written);
    let export = run(source.bootstrap(), &["export", "--topic", topic]).unwrap();
    run_with(target.bootstrap(), &["import", "-"], export).unwrap();
    records(&run(target.bootstrap(), &["export", "--topic", topic]).unwrap())
}

#[test]
fn eight_bytes_that_fit_a_schema_of_another_topic_are_translated_unless_they_stand_among_longs() {
    let (source, target) = (Dev::start(&[]), Dev::start(&[]));
    add(&source, "Order", json!({"schema": ORDER}));
    add(&target, "other", json!({"schema": "\"int\""}));
    let with_id = |id| framed(&[0, 0, 0, 0, id, 128, 128, 1]);

    assert_eq!(
        copy(&source, &target, "orders", json!([with_id(1)]))[0]["valueBase64"],
        with_id(2)["valueBase64"]
    );
    let counts = json!([framed(&7_i64.to_be_bytes()), with_id(1)]);
    assert_eq!(copy(&source, &target, "counts", counts)[1]["valueBase64"], with_id(1)["valueBase64"]);
}

#[test]
fn guid_in_a_header_is_translated() {
    let (source, target) = (Dev::start(&[]), Dev::start(&[]));
    add(&source, "order", json!({"schema": ORDER.replace("long", "int")}));
    add(&source, "order", json!({"schema": ORDER}));
    let references = json!([{"name": "Order", "subject": "order", "version": 2}]);
    let id = add(&source, "t-value", json!({"schema": "[\"null\",\"Order\"]", "references": references}));
    let guid = get(source.schema_registry_url(), &format!("/schemas/ids/{id}"))["guid"].take();

    let header = BASE64_STANDARD
        .encode([&[1], &hex::decode(guid.as_str().unwrap().replace('-', "")).unwrap()[..]].concat());
    let record =
        json!({"value": "\u{2}\u{18}", "headers": [{"key": "__value_schema_id", "valueBase64": header}]});
    copy(&source, &target, "t", json!([record]));
    assert_eq!(values(target.bootstrap(), "t"), [json!({"total": 12})]);
}

#[test]
fn import_leaves_the_latest_version_of_an_existing_subject_alone() {
    let (source, target) = (Dev::start(&[]), Dev::start(&[]));
    add(&source, "t-value", json!({"schema": "\"string\""}));
    add(&target, "t-value", json!({"schema": ORDER}));
    copy(&source, &target, "t", json!([framed(&[0, 0, 0, 0, 1, 2, b'a'])]));

    assert_eq!(values(target.bootstrap(), "t"), ["a"]);
    assert_eq!(get(target.schema_registry_url(), "/subjects/t-value/versions"), json!([1]));
}

#[test]
fn export_fails_if_the_registry_has_the_schema_of_no_record() {
    let (source, other) = (Dev::start(&[]), Dev::start(&[]));
    add(&source, "t-value", json!({"schema": ORDER}));
    source.put("topics/t", json!({}));
    source.post("topics/t/records", json!([{"value": {"total": 1}}]));
    let error = run(
        source.bootstrap(),
        &["export", "--topic", "t", "--schema-registry", other.schema_registry_url()],
    );
    assert!(error.unwrap_err().contains("schema 1: this Schema Registry does not have it"));

    // The control API takes a record's line in the cluster that has its schema.
    let lines = Value::from(records(&run(source.bootstrap(), &["export", "--topic", "t"]).unwrap()));
    other.put("topics/t", json!({}));
    assert_eq!([&source, &other].map(|kafka| kafka.call("POST", "topics/t/records", &lines).0), [200, 400]);
}

#[test]
fn import_refuses_more_bytes_than_the_topic_retains() {
    let kafka = Dev::start(&[]);
    let input = format!("{}\n", json!({"value": "a".repeat(100)})).repeat(100);
    let error = run_with(
        kafka.bootstrap(),
        &["import", "-", "--topic", "t", "--config", "retention.bytes=5000"],
        input,
    );
    assert!(error.unwrap_err().contains("Raise its retention.bytes from 5000"));
}

#[test]
fn appended_key_goes_to_the_partition_of_its_earlier_records() {
    let kafka = Dev::start(&[]);
    kafka.put("topics/t", json!({"partitions": 6}));
    let input = Vec::from_iter(
        (0..12).map(|number| json!({"key": format!("user-{number}"), "value": "a"}).to_string()),
    );
    let import = |options: &[&str]| {
        run_with(kafka.bootstrap(), &[&["import", "-", "--topic", "t"], options].concat(), input.join("\n"))
            .unwrap()
    };
    import(&["--partitioner", "crc32"]);
    assert!(import(&["--append"]).contains("Hash keys with crc32"));

    for record in records(&run(kafka.bootstrap(), &["export", "--topic", "t"]).unwrap()) {
        let key = record["key"].as_str().unwrap();
        assert_eq!(
            record["partition"],
            client::KeyHash::Crc32.partition(key.as_bytes(), 6).unwrap(),
            "{key}"
        );
    }
}
