//! JSON becomes records, and comes back.

use std::sync::{Arc, LazyLock};

use minikafka_registry::{Codec, EncodeOptions, Format, Remote, SchemaText, Schemas, Style};
use proptest::prelude::*;
use serde_json::{Value, json};

pub(crate) fn codec(format: Format, schema: impl ToString) -> Arc<Codec> {
    // Without references, nothing is fetched.
    let schemas = Schemas::new(Arc::new(Remote::new(&|_| None).unwrap()));
    let parsed = schemas.parse(SchemaText::new(format, schema.to_string(), "[]").unwrap());
    tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(parsed).unwrap()
}

fn converted(codec: &Codec, json: &str, [from, to]: [Style; 2]) -> Result<String, String> {
    codec.decode(&codec.encode(json, &EncodeOptions::new(from))?, to)
}

static PROTOBUF: LazyLock<Arc<Codec>> = LazyLock::new(|| {
    codec(
        Format::Protobuf,
        "syntax = 'proto3'; import 'google/protobuf/any.proto'; import 'confluent/type/decimal.proto';
         message M { google.protobuf.Any any = 1; sint64 net_weight = 2; double ratio = 3; map<int32, string> names = 4;
                     repeated M parts = 5; confluent.type.Decimal price = 6; message N { bool ok = 1; } }",
    )
});

/// An Avro type, and a value of it in Avro's JSON encoding.
fn avro_values() -> impl Strategy<Value = (Value, Value)> {
    let logical = |of, name| json!({"type": of, "logicalType": name, "scale": 3});
    let times = prop::sample::select(
        &["time-micros", "timestamp-millis", "timestamp-nanos", "local-timestamp-micros"][..],
    );
    let leaf = prop_oneof![
        any::<bool>().prop_map(|value| (json!("boolean"), json!(value))),
        any::<String>().prop_map(|value| (json!("string"), json!(value))),
        any::<f32>().prop_map(|value| (json!("float"), json!(value))),
        any::<f64>().prop_map(|value| (json!("double"), json!(value))),
        "[\\x00-\\xff]*".prop_map(|value| (json!("bytes"), json!(value))),
        "[\\x01-\\xfe][\\x00-\\xff]*".prop_map(move |value| (logical("bytes", "decimal"), json!(value))),
        (any::<i32>(), 0..32).prop_map(move |(value, shift)| (logical("int", "date"), json!(value >> shift))),
        (any::<i64>(), 0..64, times)
            .prop_map(move |(value, shift, name)| (logical("long", name), json!(value >> shift))),
    ];

    leaf.prop_recursive(4, 16, 2, |inner| {
        (inner, 0..3).prop_map(|((of, value), kind)| match kind {
            0 => (json!(["null", {"type": "array", "items": of}]), json!({"array": [value, value]})),
            1 => (json!({"type": "map", "values": of}), json!({"key": value})),
            _ => {
                let name = format!("R{}", of.to_string().len());
                (
                    json!({"type": "record", "name": name, "fields": [{"name": "f", "type": of}]}),
                    json!({"f": value}),
                )
            }
        })
    })
}

proptest! {
    #[test]
    fn avro_record_keeps_its_bytes_through_both_styles((schema, value) in avro_values()) {
        let codec = codec(Format::Avro, schema);
        let bytes = codec.encode(&value.to_string(), &EncodeOptions::new(Style::Console)).unwrap();
        for style in [Style::Console, Style::Readable] {
            prop_assert_eq!(&codec.encode(&codec.decode(&bytes, style).unwrap(), &EncodeOptions::new(style)).unwrap(), &bytes);
        }
        prop_assert_eq!(codec.encode(&codec.example(), &EncodeOptions::new(Style::Readable)).err(), None);
    }

    #[test]
    fn protobuf_value_is_unchanged_by_both_styles(weight: i64, ratio in prop::num::f64::NORMAL, key: i32, name: String, price in "-?[1-9][0-9]{0,30}\\.[0-9]{1,9}") {
        let json = format!(r#"{{"net_weight":{weight},"ratio":{ratio:?},"names":{{"{key}":{}}},"parts":[],"price":{price}}}"#, json!(name));
        let console = converted(&PROTOBUF, &json, [Style::Readable, Style::Console]).unwrap();
        prop_assert_eq!(converted(&PROTOBUF, &console, [Style::Console, Style::Readable]).unwrap(), json);
    }
}

#[test]
fn avro_logical_types_are_readable() {
    for (schema, standard, readable) in [
        (json!({"type": "bytes", "logicalType": "decimal", "scale": 2}), r#""\u0007Ï""#, "19.99"),
        (
            json!({"type": "fixed", "name": "F", "size": 2, "logicalType": "decimal", "scale": 2}),
            r#""ÿû""#,
            "-0.05",
        ),
        (json!(["null", {"type": "int", "logicalType": "date"}]), r#"{"int":20574}"#, r#""2026-05-01""#),
        (json!({"type": "long", "logicalType": "timestamp-millis"}), "-1", r#""1969-12-31T23:59:59.999Z""#),
    ] {
        let codec = codec(Format::Avro, schema);
        assert_eq!(converted(&codec, standard, [Style::Console, Style::Readable]).unwrap(), readable);
        assert_eq!(converted(&codec, readable, [Style::Readable, Style::Console]).unwrap(), standard);
    }
}

#[test]
fn protobuf_shows_defaults_and_an_unknown_any() {
    let expected =
        r#"{"any":{"@type":"x/Y","value":"AQ=="},"netWeight":"0","ratio":0.0,"names":{},"parts":[]}"#;
    assert_eq!(PROTOBUF.decode(b"\0\x0a\x08\x0a\x03x/Y\x12\x01\x01", Style::Console).unwrap(), expected);
}

#[test]
fn nested_protobuf_message_is_written_with_its_indexes() {
    let options = EncodeOptions { message: Some("M.N".to_owned()), ..EncodeOptions::new(Style::Console) };
    assert_eq!(PROTOBUF.encode(r#"{"ok": true}"#, &options).unwrap(), b"\x04\x00\x02\x08\x01");
}

#[test]
fn value_that_does_not_fit_is_refused_with_its_field() {
    let avro = codec(
        Format::Avro,
        json!({"type": "record", "name": "R", "fields": [{"name": "a", "type": ["null", "int"]}]}),
    );
    let json = codec(Format::Json, json!({"properties": {"a": {"items": {"minimum": 1}}}}));
    let proto2 = codec(Format::Protobuf, "message M { required int32 a = 1; }");

    for (codec, value, start) in [
        (&avro, r#"{"a": 1}"#, r#"a: expected null or {"int": ...}, but found 1"#),
        (&avro, r#"{"a": {"int": 3000000000}}"#, "a: expected int"),
        (&avro, r#"{"a": {"int": 1.5}}"#, "a: expected int"),
        (&avro, r#"{"a": null, "b": 1}"#, "b: the schema has no such field"),
        (&avro, "{}", "a: the field is missing"),
        (&json, r#"{"a": [1, 0]}"#, "a.1: "),
        (&PROTOBUF, r#"{"net_weight": -9223372036854775809}"#, "net_weight: "),
        (&proto2, "{}", "a: the required field"),
        (&PROTOBUF, r#"{"parts": [{"ratio": true}]}"#, "parts[0].ratio: "),
    ] {
        let message = converted(codec, value, [Style::Console; 2]).unwrap_err();
        assert!(message.starts_with(start), "{message}");
        assert_eq!(converted(codec, &codec.example(), [Style::Readable; 2]).err(), None);
    }
}

#[test]
fn numbers_at_the_edges_keep_their_value() {
    let wrapper = "syntax = 'proto3'; import 'google/protobuf/wrappers.proto'; message M { repeated google.protobuf.DoubleValue a = 1; }";
    for (format, schema, value) in [
        (Format::Protobuf, wrapper, r#"{"a":["NaN",0.9999999999999999]}"#),
        (Format::Json, r#"{"multipleOf": 0.01}"#, "19.99"),
        (
            Format::Avro,
            r#"{"type": "long", "logicalType": "timestamp-millis"}"#,
            r#""9999-12-31T23:59:59.999Z""#,
        ),
    ] {
        assert_eq!(converted(&codec(format, schema), value, [Style::Readable; 2]).as_deref(), Ok(value));
    }
    assert!(
        converted(&codec(Format::Json, r#"{"multipleOf": 0.01}"#), "19.995", [Style::Console; 2]).is_err()
    );
}
