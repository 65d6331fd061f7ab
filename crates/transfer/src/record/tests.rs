//! Tests that a line gives back the bytes that it was written from.

use futures_util::FutureExt;
use proptest::collection::vec;
use proptest::option;
use proptest::prelude::*;
use protocol::batch::HeaderRef;
use registry::SchemaId;

use super::*;

fn read(line: &str, ids: &[(i32, i32)]) -> Result<Content, String> {
    let mut encoder = Encoder::new("t", None, Texts::Encoded);
    encoder.ids =
        Some(ids.iter().map(|(from, to)| (SchemaId::Number(*from), SchemaId::Number(*to))).collect());
    let record = serde_json::from_str(line).map_err(|error| error.to_string())?;
    encoder.content(&record).now_or_never().unwrap().map_err(|invalid| invalid.to_string())
}

fn bytes() -> impl Strategy<Value = Vec<u8>> {
    prop_oneof![vec(any::<u8>(), 0..9), "(?s).{0,9}".prop_map(Vec::from), Just(br#"{"a": 1}"#.to_vec())]
}

proptest! {
    #[test]
    fn line_has_the_exact_bytes(
        key in option::of(bytes()),
        value in option::of(bytes()),
        headers in vec((bytes(), option::of(bytes())), 0..3),
        timestamp in -1..i64::MAX,
    ) {
        let mut line = Vec::new();
        let place = Place { partition: 2, offset: 7, timestamp, transaction: None };
        let refs = headers.iter().map(|(key, value)| HeaderRef { key, value: value.as_deref() });
        write(&mut line, place, [Datum::readable(key.as_deref()), Datum::Plain(value.as_deref())], refs).unwrap();

        let line = String::from_utf8(line).unwrap();
        prop_assert_eq!(line.find('\n'), Some(line.len() - 1));
        prop_assert_eq!(read(&line, &[]), Ok(Content { partition: Some(2), timestamp: Some(timestamp), key, value, headers }));
    }
}

#[test]
fn json_without_a_subject_is_written_as_it_was_typed() {
    let content = read(r#"{"key":42,"value":{"b":1.10, "a":12345678901234567890123}}"#, &[]).unwrap();
    assert_eq!(content.key.unwrap(), b"42");
    assert_eq!(content.value.unwrap(), br#"{"b":1.10, "a":12345678901234567890123}"#);
}

#[test]
fn schema_id_is_translated_only_where_the_line_marks_it() {
    let content =
        read(r#"{"keyBase64":"AAAAAAcC","valueBase64":"AAAAAAcC","valueSchema":7}"#, &[(7, 9)]).unwrap();
    assert_eq!(content.key.unwrap(), [0, 0, 0, 0, 7, 2]);
    assert_eq!(content.value.unwrap(), [0, 0, 0, 0, 9, 2]);

    let header = r#"{"key":"__value_schema_id","valueBase64":"AAAAAAc="}"#;
    let content =
        read(&format!(r#"{{"valueBase64":"Ag==","valueSchema":7,"headers":[{header}]}}"#), &[(7, 9)])
            .unwrap();
    assert_eq!(content.value.unwrap(), [2]);
    assert_eq!(content.headers[0].1.as_deref(), Some(&[0, 0, 0, 0, 9][..]));
}

#[test]
fn line_that_cannot_give_the_original_record_is_rejected() {
    for (line, why) in [
        (r#"{"value":"a","cut":true}"#, "truncated"),
        (r#"{"value":"a","transaction":"aborted"}"#, "not committed"),
        (r#"{"value":"a","valueBase64":"YQ=="}"#, "not both"),
        (r#"{"value":{"a":1},"valueSchema":7}"#, "no subject t-value"),
        (r#"{"valueBase64":"AAAAAAcC","valueSchema":7}"#, "no earlier line has schema 7"),
        (r#"{"valueBase64":"AAAAAAcC","valueSchema":8}"#, "do not start with schema id 8"),
        (r#"{"value":"\ud800"}"#, "not valid Unicode"),
        (r#"{"vaule":"a"}"#, "unknown field"),
    ] {
        let error = read(line, &[]).unwrap_err();
        assert!(error.contains(why), "{line}: {error}");
    }
}

#[tokio::test]
async fn value_that_an_import_could_not_restore_is_not_decoded() {
    let uuid = r#"{"type": "string", "logicalType": "uuid"}"#;
    let message = "syntax = 'proto3'; message M { int32 count = 1; }";
    for (format, schema, payload, is_decoded) in [
        (registry::Format::Avro, uuid, &b"\x08nope"[..], false),
        (registry::Format::Protobuf, message, b"\0\x08\x01\x10\x01", false),
        (registry::Format::Protobuf, message, b"\0\x08\x01", true),
    ] {
        let text = registry::SchemaText::new(format, schema.to_owned(), "[]").unwrap();
        let codec = registry::Schemas::parse_with(text, Vec::new()).await.unwrap();
        assert_eq!(Datum::decode(&codec, 1, payload).is_some(), is_decoded, "{payload:?}");
    }
}
