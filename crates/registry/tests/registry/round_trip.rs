//! Producing what is shown for a record gives the same record, for generated schemas of each format.
//!
//! The generators write the bytes themselves, so that the encoder under test does not choose a branch for them.

use minikafka_registry::{Codec, EncodeOptions, Format, Style};
use proptest::collection::vec;
use proptest::prelude::*;
use proptest::sample::Index;
use proptest::test_runner::RngSeed;
use serde_json::{Map, Value, json};

use crate::codec::codec;

fn varint(mut number: u64) -> Vec<u8> {
    let mut bytes = Vec::new();
    while number >= 0x80 {
        bytes.push(number as u8 | 0x80);
        number >>= 7;
    }
    bytes.push(number as u8);
    bytes
}

fn zigzag(number: i64) -> Vec<u8> {
    varint(((number << 1) ^ (number >> 63)) as u64)
}

fn avro_bytes(bytes: &[u8]) -> Vec<u8> {
    [&zigzag(bytes.len() as i64), bytes].concat()
}

/// Encodes what the dashboard shows for a payload, with the message that it names.
fn produced_again(codec: &Codec, payload: &[u8]) -> Result<Vec<u8>, String> {
    let shown = codec.decode(payload, Style::Readable)?;
    let options = EncodeOptions { message: codec.message_of(payload), ..EncodeOptions::new(Style::Readable) };
    codec.encode(&shown, &options).map_err(|why| format!("{shown}: {why}"))
}

/// A schema or a type, and the bytes of a value of it.
type Typed = (Value, Vec<u8>);

/// Many of the values also look like those of another type.
fn avro_leaf() -> impl Strategy<Value = Typed> {
    let logical = |of, name| json!({"type": of, "logicalType": name, "scale": 2});
    let text = prop_oneof!["0x([0-9a-f]{2}){0,2}", "A|NaN|1970-01-0[1-3]", ".{0,4}"];
    let number = || prop_oneof![(-3..3).prop_map(f64::from), Just(f64::INFINITY), -1e9..1e9];
    prop_oneof![
        Just((json!("null"), Vec::new())),
        any::<bool>().prop_map(|value| (json!("boolean"), vec![value.into()])),
        any::<i32>().prop_map(|value| (json!("int"), zigzag(value.into()))),
        (any::<i64>(), 0..64).prop_map(|(value, shift)| (json!("long"), zigzag(value >> shift))),
        number().prop_map(|value| (json!("float"), (value as f32).to_le_bytes().into())),
        number().prop_map(|value| (json!("double"), value.to_le_bytes().into())),
        text.prop_map(|text| (json!("string"), avro_bytes(text.as_bytes()))),
        vec(any::<u8>(), 0..3).prop_map(|bytes| (json!("bytes"), avro_bytes(&bytes))),
        any::<u8>().prop_map(move |byte| (logical("bytes", "decimal"), avro_bytes(&[byte]))),
        (0..3_i64).prop_map(move |day| (logical("int", "date"), zigzag(day))),
        any::<i32>().prop_map(move |time| (logical("long", "timestamp-millis"), zigzag(time.into()))),
        any::<[u8; 2]>().prop_map(|bytes| (json!({"type": "fixed", "name": "?", "size": 2}), bytes.into())),
        Just((json!({"type": "enum", "name": "?", "symbols": ["A"]}), vec![0])),
    ]
}

/// A union has no union in it, and each type without a name only once.
fn avro_union(candidates: Vec<Typed>, chosen: Index) -> Typed {
    let kind = |of: &Value| of.get("type").unwrap_or(of).clone();
    let mut branches: Vec<Typed> = Vec::new();
    for (of, bytes) in candidates.into_iter().filter(|(of, _)| !of.is_array()) {
        if of.get("name").is_some() {
            // A twin has the same fields under another name.
            branches.extend([(of.clone(), bytes.clone()), (of, bytes)]);
        } else if branches.iter().all(|(other, _)| kind(other) != kind(&of)) {
            branches.push((of, bytes));
        }
    }
    if branches.is_empty() {
        return (json!("null"), Vec::new());
    }

    let index = chosen.index(branches.len());
    let bytes = [zigzag(index as i64), branches[index].1.clone()].concat();
    (branches.into_iter().map(|(of, _)| of).collect(), bytes)
}

fn avro_value() -> impl Strategy<Value = Typed> {
    // These names make an object look like the label of a branch.
    let key = || prop::sample::select(&["a", "long", "double", "string", "map"][..]);
    avro_leaf().prop_recursive(3, 24, 4, move |inner| {
        prop_oneof![
            3 => (vec(inner.clone(), 2..6), any::<Index>()).prop_map(|(all, chosen)| avro_union(all, chosen)),
            1 => inner.clone().prop_map(|(of, bytes)| {
                (json!({"type": "array", "items": of}), [&[4], &bytes[..], &bytes, &[0]].concat())
            }),
            1 => (inner.clone(), key()).prop_map(|((of, bytes), key)| {
                let entry = [avro_bytes(key.as_bytes()), bytes].concat();
                (json!({"type": "map", "values": of}), [&[2], &entry[..], &[0]].concat())
            }),
            1 => (inner, key()).prop_map(|((of, bytes), key)| {
                (json!({"type": "record", "name": "?", "fields": [{"name": key, "type": of}]}), bytes)
            }),
        ]
    })
}

/// Replaces each `?` by a name of its own.
fn with_names(schema: &str) -> String {
    let mut pieces = schema.split('?');
    let first = pieces.next().unwrap().to_owned();
    pieces.enumerate().fold(first, |text, (number, piece)| format!("{text}N{number}{piece}"))
}

/// The type, the wire type and the bytes of a Protobuf value.
fn protobuf_scalar() -> impl Strategy<Value = (&'static str, u64, Vec<u8>)> {
    let delimited = |bytes: &[u8]| [&varint(bytes.len() as u64), bytes].concat();
    prop_oneof![
        any::<i32>().prop_map(|value| ("int32", 0, varint(i64::from(value) as u64))),
        any::<u64>().prop_map(|value| ("uint64", 0, varint(value))),
        any::<i64>().prop_map(|value| ("sint64", 0, zigzag(value))),
        any::<bool>().prop_map(|value| ("bool", 0, vec![value.into()])),
        (0..4_u64).prop_map(|value| ("Kind", 0, varint(value))),
        any::<f64>().prop_map(|value| ("double", 1, value.to_le_bytes().into())),
        any::<f32>().prop_map(|value| ("float", 5, value.to_le_bytes().into())),
        ".{0,4}".prop_map(move |text| ("string", 2, delimited(text.as_bytes()))),
        vec(any::<u8>(), 0..4).prop_map(move |bytes| ("bytes", 2, delimited(&bytes))),
    ]
}

/// The fields of a message, and a value in which all are set.
fn protobuf_fields() -> impl Strategy<Value = (String, Vec<u8>)> {
    vec((protobuf_scalar(), 0..3), 0..4).prop_map(|fields| {
        let mut text = String::new();
        let mut bytes = Vec::new();
        for (number, ((of, wire_type, value), shape)) in (1_u64..).zip(fields) {
            text += &match shape {
                0 => format!("optional {of} f_{number} = {number};"),
                1 => format!("repeated {of} f_{number} = {number};"),
                _ => format!("oneof o{number} {{ {of} g{number} = 1{number}; {of} f_{number} = {number}; }}"),
            };

            let is_packed = shape == 1 && wire_type != 2;
            if is_packed {
                bytes.extend([varint(number << 3 | 2), varint(value.len() as u64), value].concat());
            } else {
                bytes.extend([varint(number << 3 | wire_type), value].concat());
            }
        }
        (text, bytes)
    })
}

/// A file whose messages each have a nested one, and a record of any of them.
fn protobuf_value() -> impl Strategy<Value = (String, Vec<u8>)> {
    (vec([protobuf_fields(), protobuf_fields()], 1..4), any::<Index>(), any::<bool>()).prop_map(
        |(messages, chosen, is_nested)| {
            let mut file = "syntax = 'proto3'; package shop; enum Kind { A = 0; B = 1; }".to_owned();
            for (number, [(outer, _), (nested, _)]) in messages.iter().enumerate() {
                file += &format!("message M{number} {{ {outer} message Inner {{ {nested} }} }}");
            }

            let index = chosen.index(messages.len());
            let indexes = match (index, is_nested) {
                (0, false) => vec![0],
                (_, false) => vec![2, 2 * index as u8],
                (_, true) => vec![4, 2 * index as u8, 0],
            };
            (file, [&indexes[..], &messages[index][usize::from(is_nested)].1].concat())
        },
    )
}

/// A JSON Schema, and a value of it.
fn json_value() -> impl Strategy<Value = (Value, Value)> {
    let leaf = prop_oneof![
        Just((json!({"type": "null"}), Value::Null)),
        any::<i64>().prop_map(|value| (json!({"type": "integer"}), json!(value))),
        (-1e9..1e9).prop_map(|value| (json!({"type": "number"}), json!(value))),
        ".{0,6}".prop_map(|value| (json!({"type": "string"}), json!(value))),
    ];
    leaf.prop_recursive(3, 12, 3, |inner| {
        prop_oneof![
            inner.clone().prop_map(|(of, value)| (json!({"type": "array", "items": of}), json!([value]))),
            (inner.clone(), inner.clone())
                .prop_map(|((other, _), (of, value))| (json!({"anyOf": [other, of]}), value)),
            vec(("[a-c]", inner), 0..3).prop_map(|fields| {
                let (properties, object): (Map<_, _>, Map<_, _>) =
                    fields.into_iter().map(|(name, (of, value))| ((name.clone(), of), (name, value))).unzip();
                (json!({"type": "object", "properties": properties}), object.into())
            }),
        ]
    })
}

fn seeded(cases: u32) -> ProptestConfig {
    ProptestConfig {
        cases,
        rng_seed: RngSeed::Fixed(1),
        failure_persistence: None,
        ..ProptestConfig::default()
    }
}

proptest! {
    #![proptest_config(seeded(1500))]

    #[test]
    fn shown_avro_value_gives_the_same_bytes((of, payload) in avro_value()) {
        let schema = json!({"type": "record", "name": "Root", "fields": [{"name": "value", "type": of}]});
        let codec = codec(Format::Avro, with_names(&schema.to_string()));
        prop_assert_eq!(produced_again(&codec, &payload), Ok(payload));
    }
}

proptest! {
    #![proptest_config(seeded(60))]

    #[test]
    fn shown_protobuf_value_gives_the_same_bytes((file, payload) in protobuf_value()) {
        prop_assert_eq!(produced_again(&codec(Format::Protobuf, file), &payload), Ok(payload));
    }

    #[test]
    fn shown_json_value_gives_the_same_bytes((schema, value) in json_value()) {
        let payload = value.to_string().into_bytes();
        prop_assert_eq!(produced_again(&codec(Format::Json, schema), &payload), Ok(payload));
    }
}

#[test]
fn label_of_a_branch_is_not_taken_for_a_map() {
    let codec = codec(Format::Avro, json!(["int", {"type": "map", "values": "int"}, "long"]));
    let long = vec![4, 10];
    let map = [&[2, 2], &avro_bytes(b"long")[..], &[10, 0]].concat();
    for payload in [long, map] {
        assert_eq!(produced_again(&codec, &payload), Ok(payload));
    }
}

#[test]
fn string_must_be_valid_for_its_logical_type() {
    let codec = codec(Format::Avro, json!({"type": "string", "logicalType": "uuid"}));
    for style in [Style::Readable, Style::Console] {
        let encode = |text| codec.encode(text, &EncodeOptions::new(style));
        assert_eq!(encode(r#""nope""#), Err(r#"expected uuid, but found "nope""#.to_owned()));
        assert!(encode(r#""123e4567-e89b-12d3-a456-426614174000""#).is_ok());
    }
}

const MAPS: &str =
    "syntax = 'proto3'; import 'google/protobuf/any.proto'; import 'google/protobuf/struct.proto';
    message M { map<string, int32> counts = 1; double ratio = 2; repeated M parts = 3;
                google.protobuf.Struct free = 4; google.protobuf.Any any = 5; }";

#[test]
fn protobuf_map_keeps_its_order_at_any_depth() {
    let codec = codec(Format::Protobuf, MAPS);
    let map = r#"{"e":1,"a":0,"d":3,"":4,"b":5}"#;
    let fields = format!(r#""counts":{map},"ratio":0.0,"parts":[]"#);
    let free = r#"{"z":"1","y":[{"c":true,"a":null,"b":"2"}],"x":{}}"#;
    let text = format!(
        r#"{{"counts":{map},"ratio":0.0,"parts":[{{{fields}}}],"free":{free},"any":{{"@type":"a/M",{fields}}}}}"#
    );

    let bytes = codec.encode(&text, &EncodeOptions::new(Style::Readable)).unwrap();
    assert!(bytes.starts_with(b"\0\x0a\x05\x0a\x01e\x10\x01\x0a\x05\x0a\x01a\x10\0"), "{bytes:?}");
    assert_eq!(codec.decode(&bytes, Style::Readable).unwrap(), text);
}

#[test]
fn protobuf_negative_zero_is_no_default() {
    let codec = codec(Format::Protobuf, MAPS);
    let bytes = b"\0\x11\0\0\0\0\0\0\0\x80";
    let shown = codec.decode(bytes, Style::Readable).unwrap();
    assert_eq!(codec.encode(&shown, &EncodeOptions::new(Style::Readable)).unwrap(), bytes);
}

#[test]
fn unknown_protobuf_field_is_found_at_any_depth() {
    let codec = codec(Format::Protobuf, MAPS);
    assert!(codec.has_unknown_fields(b"\0\x48\x01"));
    assert!(codec.has_unknown_fields(b"\0\x1a\x02\x48\x01"));
    assert!(!codec.has_unknown_fields(b"\0\x1a\x07\x0a\x05\x0a\x01e\x10\x01"));
}

#[test]
fn decimal_beyond_its_precision_is_shown_as_bytes() {
    let decimal = json!({"type": "bytes", "logicalType": "decimal", "precision": 4, "scale": 2});
    let codec = codec(Format::Avro, json!(["null", decimal]));
    let bytes = b"\x02\x06\x7f\xff\xff";
    let shown = codec.decode(bytes, Style::Readable).unwrap();
    assert_eq!(codec.encode(&shown, &EncodeOptions::new(Style::Readable)).unwrap(), bytes);
}
