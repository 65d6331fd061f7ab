//! Decodes keys and values with their schemas from the Schema Registry, for the control API.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;

use protocol::batch::RecordRef;
use registry::Decoded;
use serde::Serialize;
use utoipa::ToSchema;

use super::record::RecordView;
use crate::source::Decode;

/// The schemas of a record. The key or value of the record is JSON if it has a schema without an `error`.
#[derive(Clone, Debug, Serialize, ToSchema)]
pub(super) struct RecordSchemas {
    partition: i32,
    offset: i64,
    key: Option<UsedSchema>,
    value: Option<UsedSchema>,
}

/// The schema that a key or value names.
#[derive(Clone, Debug, Serialize, ToSchema)]
struct UsedSchema {
    /// The schema's id.
    id: i32,
    /// `AVRO`, `PROTOBUF` or `JSON`.
    format: &'static str,
    /// Why the bytes cannot be decoded with it.
    error: Option<String>,
}

/// The values of the headers that name the schemas of the key and the value.
pub(super) fn schema_headers<'a>(record: &RecordRef<'a>) -> [Option<&'a [u8]>; 2] {
    transfer::record::SCHEMA_HEADERS
        .map(|name| record.headers.filter(|header| header.key == name.as_bytes()).last()?.value)
}

/// The decoder of one page.
pub(super) struct Decoding {
    decoder: RefCell<Decode>,
    subjects: [String; 2],
    /// The bytes of JSON that were made since they were last counted.
    work: Cell<usize>,
    schemas: RefCell<BTreeMap<(i32, i64), RecordSchemas>>,
}

impl Decoding {
    pub(super) fn new(decoder: Decode, topic: &str) -> Self {
        let subjects = ["key", "value"].map(|part| format!("{topic}-{part}"));
        Self { decoder: decoder.into(), subjects, work: Cell::new(0), schemas: RefCell::default() }
    }

    fn decode(&self, record: &RecordRef<'_>) -> [Option<Decoded>; 2] {
        let [of_key, of_value] = schema_headers(record);
        [(&self.subjects[0], record.key, of_key), (&self.subjects[1], record.value, of_value)]
            .map(|(subject, data, header)| self.decoder.borrow_mut()(subject, data?, header))
    }

    /// The JSON of the key and the value, where they have any.
    pub(super) fn texts(&self, record: &RecordRef<'_>) -> [Option<String>; 2] {
        let texts = self.decode(record).map(|decoded| decoded?.json.ok());
        self.work.update(|work| work + texts.iter().flatten().map(String::len).sum::<usize>());
        texts
    }

    pub(super) fn take_work(&self) -> usize {
        self.work.take()
    }

    /// The record with JSON in place of its bytes.
    pub(super) fn view(&self, position: (i32, i64), record: &RecordRef<'_>, max_bytes: usize) -> RecordView {
        let decoded = self.decode(record);
        let [key, value] =
            decoded.each_ref().map(|decoded| Some(decoded.as_ref()?.json.as_ref().ok()?.as_bytes()));
        let view = RecordView::with(record, [key.or(record.key), value.or(record.value)], max_bytes);

        let [key, value] = decoded.map(|decoded| {
            decoded.map(|one| UsedSchema { id: one.id, format: one.format, error: one.json.err() })
        });
        if key.is_some() || value.is_some() {
            self.schemas
                .borrow_mut()
                .insert(position, RecordSchemas { partition: position.0, offset: position.1, key, value });
        }
        view
    }

    /// The schemas of the records that were shown.
    pub(super) fn into_schemas(self) -> Vec<RecordSchemas> {
        self.schemas.into_inner().into_values().collect()
    }
}
