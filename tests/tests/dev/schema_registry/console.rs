//! The console tools for schemas, and the protections of a standalone registry.

use std::io::Write;
use std::process::{Command, Stdio};

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use minikafka_tests::certificates::{Authority, STORE_PASSWORD, shown};
use minikafka_tests::dev::Dev;
use minikafka_tests::schema_registry::{Standalone, get};
use minikafka_tests::setup;
use minikafka_tests::wire::http::exchange;
use serde_json::{Value, json};

const ORDER: &str = "{\"id\":7,\"sizes\":{\"teapot\":2}}\n";
const SCHEMAS: [(&str, &str); 3] = [
    (
        "avro",
        r#"value.schema={"type": "record", "name": "Order", "fields": [
            {"name": "id", "type": "int"}, {"name": "sizes", "type": {"type": "map", "values": "int"}}]}"#,
    ),
    (
        "protobuf",
        "value.schema=syntax = 'proto3'; package shop; message Order { int32 id = 1; map<string, int32> sizes = 2; }",
    ),
    ("json-schema", r#"value.schema={"properties": {"id": {"type": "integer"}}}"#),
];

/// Runs a tool on the topic `FORMAT-orders`. Returns its output, or its errors if it fails.
fn run(kafka: &Dev, format: &str, words: &str, properties: &[&str], input: &str) -> Result<String, String> {
    let mut command = Command::new(setup::minikafka());
    command.args(
        format!(
            "kafka-{format}-console-{words} --topic {format}-orders --bootstrap-server {}",
            kafka.bootstrap()
        )
        .split(' '),
    );
    let url = format!("schema.registry.url={}", kafka.schema_registry_url());
    command.args([&*url].iter().chain(properties).flat_map(|property| ["--property", property]));

    let mut child =
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    child.stdin.take().unwrap().write_all(input.as_bytes()).unwrap();
    let output = child.wait_with_output().unwrap();
    let [out, errors] = [output.stdout, output.stderr].map(|bytes| String::from_utf8(bytes).unwrap());
    if output.status.success() { Ok(out) } else { Err(errors) }
}

fn consume(kafka: &Dev, format: &str, count: usize, properties: &[&str]) -> Result<String, String> {
    run(
        kafka,
        format,
        &format!("consumer --partition 0 --from-beginning --timeout-ms 60000 --max-messages {count}"),
        properties,
        "",
    )
}

#[test]
fn line_that_does_not_fit_is_named_and_the_others_are_written() {
    let kafka = Dev::start(&[]);
    for (format, schema) in SCHEMAS {
        let errors = run(&kafka, format, "producer", &[schema], &format!("{ORDER}{{\"id\": true}}\n{ORDER}"))
            .unwrap_err();
        assert!(errors.contains("Line 2 was not written, because its value is invalid: id: "), "{errors}");
        assert_eq!(consume(&kafka, format, 2, &[]).unwrap(), ORDER.repeat(2));
    }
}

#[test]
fn keys_have_a_schema_or_a_plain_serializer() {
    let kafka = Dev::start(&[]);
    let produce =
        |key, line| run(&kafka, "avro", "producer", &["parse.key=true", key, "value.schema=\"int\""], line);
    assert!(produce("key.schema=\"long\"", "\"a\"\t1").is_err());
    assert_eq!(get(kafka.schema_registry_url(), "/subjects"), json!([]), "a mistake registers nothing");

    produce("key.schema=\"string\"", "\"a\"\t5").unwrap();
    produce("key.serializer=org.apache.kafka.common.serialization.StringSerializer", "b\t6").unwrap();
    assert_eq!(
        consume(&kafka, "avro", 1, &["print.key=true", "print.schema.ids=true"]).unwrap(),
        "\"a\"\t1\t5\t2\n"
    );
    assert!(consume(&kafka, "avro", 2, &["print.key=true"]).unwrap_err().contains("--key-deserializer"));
}

#[test]
fn null_key_and_null_value_keep_their_id_columns() {
    let kafka = Dev::start(&[]);
    let properties = ["parse.key=true", "null.marker=N", "key.schema=\"string\"", "value.schema=\"int\""];
    run(&kafka, "avro", "producer", &properties, "N\t8\n\"a\"\tN\n").unwrap();

    let printed = consume(&kafka, "avro", 2, &["print.key=true", "print.schema.ids=true", "null.literal=-"]);
    assert_eq!(printed.unwrap(), "-\t-\t8\t2\n\"a\"\t1\t-\tnull\n");
    let as_long = "key.deserializer=org.apache.kafka.common.serialization.LongDeserializer";
    assert_eq!(consume(&kafka, "avro", 1, &["print.key=true", as_long]).unwrap(), "null\t8\n");
}

#[test]
fn header_has_the_guid_and_the_data_has_no_prefix() {
    let kafka = Dev::start(&[]);
    let class = |name: &str| format!("io.confluent.kafka.serializers.schema.id.{name}");
    let in_header = format!("value.schema.id.serializer={}", class("HeaderSchemaIdSerializer"));
    let reader = |name: &str| format!("value.schema.id.deserializer={}", class(name));

    for (id, (format, schema)) in (1..).zip(SCHEMAS) {
        run(&kafka, format, "producer", &[schema, &in_header], ORDER).unwrap();
        let guid = get(kafka.schema_registry_url(), &format!("/schemas/ids/{id}"))["guid"].clone();
        let expected = format!("{}\t{}\n", ORDER.trim(), guid.as_str().unwrap());
        assert_eq!(consume(&kafka, format, 1, &["print.schema.ids=true"]).unwrap(), expected);

        let configured = [&*reader("ConfigSchemaIdDeserializer"), &format!("use.schema.id={id}")];
        assert_eq!(consume(&kafka, format, 1, &configured).unwrap(), ORDER);
        let errors = consume(&kafka, format, 1, &[&reader("PrefixSchemaIdDeserializer")]).unwrap_err();
        assert!(errors.contains("Unknown magic byte"), "{errors}");
    }
}

#[test]
fn use_schema_id_selects_a_compatible_schema_unless_the_supplied_one_is_registered() {
    let kafka = Dev::start(&[]);
    let produce = |properties: &[&str]| run(&kafka, "avro", "producer", properties, "5\n");
    let (int, double) = ("value.schema=\"int\"", "value.schema=\"double\"");
    produce(&[int]).unwrap();
    produce(&["value.schema=\"long\"", "use.schema.id=1"]).unwrap();
    produce(&[int, "auto.register=false", "use.schema.id=2"]).unwrap();
    produce(&["value.schema.id=1", "auto.register=false", "use.latest.version=true"]).unwrap();

    let errors = produce(&[double, "auto.register=false", "use.schema.id=1"]).unwrap_err();
    assert!(errors.contains("id.compatibility.strict=false"), "{errors}");
    produce(&[double, "auto.register=false", "use.schema.id=1", "id.compatibility.strict=false"]).unwrap();

    let guid = get(kafka.schema_registry_url(), "/schemas/ids/2")["guid"].clone();
    produce(&[&format!("use.schema.guid={}", guid.as_str().unwrap())]).unwrap();
    let printed = consume(&kafka, "avro", 6, &["print.schema.ids=true"]).unwrap();
    assert_eq!(printed, "5\t1\n5\t2\n5\t2\n5\t2\n5\t1\n5\t2\n");
}

#[test]
fn consumer_refuses_use_latest_version_only_for_a_record_that_it_would_change() {
    let kafka = Dev::start(&[]);
    run(&kafka, "avro", "producer", &["value.schema=\"int\""], "5\n").unwrap();
    assert_eq!(consume(&kafka, "avro", 1, &["use.latest.version=true"]).unwrap(), "5\n");

    run(&kafka, "avro", "producer", &["value.schema=\"double\""], "6\n").unwrap();
    let errors = consume(&kafka, "avro", 1, &["use.latest.version=true"]).unwrap_err();
    assert!(errors.contains("use.latest.version"), "{errors}");
}

#[test]
fn latest_version_that_only_adds_a_doc_prints_older_records() {
    let kafka = Dev::start(&[]);
    let documented = SCHEMAS[0].1.replace(r#""name": "Order""#, r#""name": "Order", "doc": "An order""#);
    for schema in [SCHEMAS[0].1, &documented] {
        run(&kafka, "avro", "producer", &[schema], ORDER).unwrap();
    }
    assert_eq!(get(kafka.schema_registry_url(), "/subjects/avro-orders-value/versions"), json!([1, 2]));
    assert_eq!(consume(&kafka, "avro", 2, &["use.latest.version=true"]).unwrap(), ORDER.repeat(2));

    let without_subject = ["use.latest.version=true", "value.subject.name.strategy=RecordNameStrategy"];
    assert_eq!(consume(&kafka, "avro", 2, &without_subject).unwrap(), ORDER.repeat(2));
}

#[test]
fn property_without_an_effect_on_the_schema_and_the_part_is_accepted() {
    let kafka = Dev::start(&[]);
    let of_producer = [
        "skip.known.types=false",
        "reference.subject.name.strategy=com.example.Own",
        "schema.format=ignore_extensions",
        "key.subject.name.strategy=com.example.Own",
        "key.schema.id.serializer=com.example.Own",
        "key.rule.set={}",
        "key.serializer.serializer.encoding=UTF-16",
        "rule.executors=x",
        "use.latest.with.metadata=major=2",
        "propagate.schema.tags=true",
        "validation.rules.execution=AFTER_DOMAIN_RULES",
    ];
    let of_consumer = [
        "avro.use.logical.type.converters=true",
        "rule.executors=x",
        "key.schema.id.deserializer=com.example.Own",
        "json.key.type=com.example.Own",
        "specific.protobuf.key.type=com.example.Own",
        "subject.name.strategy.fallback.type=OTHER",
        "headers.deserializer.deserializer.encoding=UTF-16",
    ];
    for (format, schema) in SCHEMAS {
        run(&kafka, format, "producer", &[&[schema], &of_producer[..]].concat(), ORDER).unwrap();
        assert_eq!(consume(&kafka, format, 1, &of_consumer).unwrap(), ORDER);
    }

    let by_id = ["value.schema.id=1", "value.subject.name.strategy=com.example.Own"];
    run(&kafka, "avro", "producer", &by_id, ORDER).unwrap();
}

#[test]
fn property_with_an_effect_is_refused_by_name_before_a_schema_is_registered() {
    let kafka = Dev::start(&[]);
    let int = "value.schema=\"int\"";
    let import = "value.schema=syntax = 'proto3'; import 'google/protobuf/empty.proto'; message M {}";
    let extensible = "value.schema=syntax = 'proto2'; message M { extensions 5 to 9; }";
    let rules = r#"value.schema={"type": "int", "confluent:rules": [{"expr": "this > 1"}]}"#;
    let text_key = [int, "parse.key=true", "key.serializer=StringSerializer"];

    for (format, others, property, line) in [
        ("protobuf", &[import][..], "skip.known.types=false", ""),
        ("protobuf", &[extensible], "schema.format=ignore_extensions", ""),
        ("avro", &[rules], "validation.rules.execution=AFTER_DOMAIN_RULES", ""),
        ("avro", &[int, "auto.register=false"], "use.latest.with.metadata=major=2", ""),
        ("avro", &[int, "parse.key=true", "key.schema=\"int\""], "key.subject.name.strategy=a.Own", ""),
        ("avro", &text_key, "key.serializer.serializer.encoding=ISO-8859-1", "é\t1"),
        ("json-schema", &[SCHEMAS[2].1], "json.indent.output=true", ORDER),
    ] {
        let errors = run(&kafka, format, "producer", &[others, &[property]].concat(), line).unwrap_err();
        let name = property.split('=').next().unwrap();
        assert!(errors.contains(name) && errors.contains("is not supported"), "{errors}");
    }
    assert_eq!(get(kafka.schema_registry_url(), "/subjects"), json!([]));

    let latin = [&text_key[..], &["key.serializer.serializer.encoding=ISO-8859-1"]].concat();
    run(&kafka, "avro", "producer", &latin, "e\t1").unwrap();
}

#[test]
fn logical_type_and_tags_make_their_properties_an_error() {
    let kafka = Dev::start(&[]);
    let schema = r#"value.schema={"type": "record", "name": "Day", "fields": [
        {"name": "on", "type": ["null", {"type": "int", "logicalType": "date"}], "confluent:tags": ["PII"]}]}"#;
    run(&kafka, "avro", "producer", &[schema], r#"{"on": {"int": 1}}"#).unwrap();

    let errors = consume(&kafka, "avro", 1, &["avro.use.logical.type.converters=true"]).unwrap_err();
    assert!(errors.contains("avro.use.logical.type.converters=true is not supported"), "{errors}");
    let errors = run(&kafka, "avro", "producer", &[schema, "propagate.schema.tags=true"], "").unwrap_err();
    assert!(errors.contains("propagate.schema.tags=true is not supported"), "{errors}");
}

#[test]
fn protobuf_field_names_and_fallback_subjects_follow_their_properties() {
    let kafka = Dev::start(&[]);
    let properties = [
        "value.schema=syntax = 'proto3'; message Pot { int64 cup_count = 1; }",
        "value.subject.name.strategy=io.confluent.kafka.serializers.subject.AssociatedNameStrategy",
        "subject.name.strategy.fallback.type=RECORD",
    ];
    run(&kafka, "protobuf", "producer", &properties, "{\"cupCount\": 2}\n").unwrap();
    assert_eq!(get(kafka.schema_registry_url(), "/subjects"), json!(["Pot"]));

    assert_eq!(consume(&kafka, "protobuf", 1, &[]).unwrap(), "{\"cupCount\":\"2\"}\n");
    let printed = consume(&kafka, "protobuf", 1, &["preserve.json.field.name=true"]);
    assert_eq!(printed.unwrap(), "{\"cup_count\":\"2\"}\n");
}

#[test]
#[ignore = "needs Python"]
fn console_tools_and_python_serializers_read_each_other() {
    let kafka = Dev::start(&[]);
    let python = |action: &str, records: &[String]| {
        let mut command = Command::new(setup::fetched("python/bin/python"));
        command
            .arg(setup::client("python/registry.py"))
            .args([action, kafka.schema_registry_url()])
            .args(records);
        String::from_utf8(command.stderr(Stdio::inherit()).output().unwrap().stdout).unwrap()
    };

    let mut ours = Vec::new();
    for ((format, schema), theirs) in SCHEMAS.into_iter().zip(python("write", &[]).split_whitespace()) {
        let path = format!("topics/{format}-orders/records");
        run(&kafka, format, "producer", &[schema], ORDER).unwrap();
        ours.push(
            kafka.get(&path)["records"][0]["value"]
                .as_str()
                .unwrap()
                .bytes()
                .map(|byte| format!("{byte:02x}"))
                .collect(),
        );

        let bytes =
            (0..theirs.len()).step_by(2).map(|at| u8::from_str_radix(&theirs[at..at + 2], 16).unwrap());
        kafka.post(&path, json!([{"valueBase64": STANDARD.encode(Vec::from_iter(bytes))}]));
        assert_eq!(consume(&kafka, format, 2, &[]).unwrap(), ORDER.repeat(2));
    }

    let order: Value = ORDER.parse().unwrap();
    assert_eq!(python("read", &ours).parse::<Value>().unwrap(), json!([order, order, order]));
}

#[test]
#[ignore = "needs openssl"]
fn protected_registry_needs_a_certificate_a_password_and_a_role() {
    let (kafka, authority, dir) = (Dev::start(&[]), Authority::new(), tempfile::tempdir().unwrap());
    let [users, jaas] = ["users", "jaas"].map(|name| shown(&dir.path().join(name)));
    std::fs::write(&users, "ann: secret,admin\nbob: secret,guest\n").unwrap();
    std::fs::write(
        &jaas,
        format!(
            "Registry {{ org.eclipse.jetty.jaas.spi.PropertyFileLoginModule required file={users:?}; }};"
        ),
    )
    .unwrap();

    let (store, trusted) = (shown(&authority.issue("localhost").store), shown(&authority.certificate()));
    let tls = [
        ("ssl.truststore.type", "PEM"),
        ("ssl.truststore.location", &trusted),
        ("ssl.keystore.location", &store),
        ("ssl.keystore.password", STORE_PASSWORD),
    ];
    let protections = [
        ("listeners", "https://127.0.0.1:0"),
        ("ssl.client.auth", "true"),
        ("authentication.method", "BASIC"),
        ("authentication.realm", "Registry"),
        ("authentication.roles", "admin"),
        ("SCHEMA_REGISTRY_OPTS", &format!("-Djava.security.auth.login.config={jaas}")),
    ];
    let registry = Standalone::spawn(kafka.bootstrap(), &[&tls[..], &protections].concat());

    let produce = |tls: &[(&str, &str)], login: &str| {
        let own = [("url", &*registry.url()), ("basic.auth.user.info", login)];
        let all = Vec::from_iter(
            tls.iter().chain(&own).map(|(key, value)| format!("schema.registry.{key}={value}")),
        );
        run(
            &kafka,
            "avro",
            "producer",
            &Vec::from_iter(all.iter().map(String::as_str).chain([SCHEMAS[0].1])),
            ORDER,
        )
    };
    produce(&tls, "ann:secret").unwrap();
    for (tls, login, reason) in [
        (&tls[..2], "ann:secret", "cannot reach"),
        (&tls, "", "401"),
        (&tls, "ann:wrong", "401"),
        (&tls, "bob:secret", "403"),
    ] {
        let errors = produce(tls, login).unwrap_err();
        assert!(errors.contains(reason), "{errors}");
    }

    // The health checks of a container use the image's curl.
    let client = authority.issue("client");
    let url = registry.url().replace("://", "://ann:secret@") + "/subjects";
    for (trust, is_trusted) in [(&["--cacert", &trusted][..], true), (&["-k"], true), (&[], false)] {
        let mut curl = std::process::Command::new(minikafka_tests::setup::minikafka());
        curl.args(["curl", "-f", "--cert", &shown(&client.certificate), "--key", &shown(&client.key), &url]);
        let output = curl.args(trust).output().unwrap();
        assert_eq!(output.status.success(), is_trusted, "{output:?}");
    }
}

#[test]
fn only_a_listed_origin_passes_the_cors_preflight() {
    let kafka = Dev::start(&[]);
    let registry = Standalone::spawn(kafka.bootstrap(), &[("access.control.allow.origin", "http://ui.test")]);
    let preflight = |origin| {
        let request = format!(
            "OPTIONS /subjects HTTP/1.1\r\nHost: localhost\r\nOrigin: {origin}\r\nConnection: close\r\n\r\n"
        );
        exchange(registry.url().trim_start_matches("http://"), request.as_bytes()).unwrap().status
    };
    assert_eq!(["http://ui.test", "http://ui.test.example"].map(preflight), [200, 405]);
}

#[test]
fn nested_protobuf_message_is_numbered_as_in_the_stored_schema() {
    let kafka = Dev::start(&[]);
    let schema = "value.schema=syntax = 'proto3'; message K { message B { string b = 1; } map<string, string> m = 1; }";
    run(&kafka, "protobuf", "producer", &[schema, "value.schema.full.name=K.B"], r#"{"b":"x"}"#).unwrap();
    assert_eq!(consume(&kafka, "protobuf", 1, &[]).unwrap(), "{\"b\":\"x\"}\n");
}
