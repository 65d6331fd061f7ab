//! A page of records as the dashboard shows and searches it.

use std::cell::{Cell, OnceCell, RefCell};
use std::sync::Arc;

use protocol::batch::RecordRef;
use registry::{Decoded, SchemaId, Schemas, Style};
use serde::{Deserialize, Serialize};
use tokio::runtime::Handle;
use transfer::record;

use super::datum::{Datum, Decoder, Form, Registry};
use super::filter::{DecodedRecord, Filter};
use super::paging::{Judgement, Lens, Page, PageLimits, Position};
use super::{RecordQuery, read_page};
use crate::problem::Problem;
use crate::source::{Decode, Source};
use crate::views::decoded::schema_headers;
use crate::views::record::{HEADERS_MAX, RecordView};

/// The longest text of a filter.
const FILTER_BYTES: usize = 4096;
/// The size of a record in the response, beside its content.
const RECORD_OVERHEAD: usize = 64;

/// The parameters that the dashboard adds to a [`RecordQuery`].
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct ShownQuery {
    search: String,
    ignore_case: bool,
    key: String,
    field: String,
    equals: String,
    tombstones: bool,
    key_as: Decoder,
    value_as: Decoder,
    /// Whether each record is returned whole, as a line of a file.
    download: bool,
}

impl ShownQuery {
    /// The names of the parameters.
    pub(crate) const NAMES: [&str; 9] =
        ["search", "ignoreCase", "key", "field", "equals", "tombstones", "keyAs", "valueAs", "download"];
}

/// The response to the dashboard's request for records.
#[derive(Serialize)]
pub(crate) struct ShownPage {
    page: Page<ShownRecord>,
}

#[derive(Serialize)]
#[serde(untagged)]
enum ShownRecord {
    Row {
        /// A key or value that has a schema is JSON, and others are as they are stored.
        #[serde(flatten)]
        stored: Box<RecordView>,
        shown: Box<ShownParts>,
        /// Whether an open transaction before it keeps it from `read_committed` consumers.
        held: bool,
    },
    Download {
        line: String,
    },
}

#[derive(Serialize)]
struct ShownParts {
    key: Option<Shown>,
    value: Option<Shown>,
    headers: Vec<(String, Option<Shown>)>,
}

/// A [`Datum`] in the response.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Shown {
    form: Form,
    #[serde(skip_serializing_if = "Option::is_none")]
    label: Option<&'static str>,
    text: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    expanded: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    schema: Option<(i32, &'static str)>,
    #[serde(skip_serializing_if = "Option::is_none")]
    message: Option<String>,
    /// The id or the GUID by which a header names the schema.
    #[serde(skip_serializing_if = "Option::is_none")]
    in_header: Option<String>,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    has_unknown_fields: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    error: Option<String>,
}

impl Shown {
    fn of(datum: Datum<'_>, max_bytes: usize) -> Self {
        let (text, expanded) = (beginning(&datum.text, max_bytes), datum.expanded(max_bytes));
        let Datum { form, schema, message, has_unknown_fields, error, in_header, .. } = datum;
        let in_header = in_header.map(|id| id.to_string());
        Self {
            form,
            label: form.label(),
            text,
            expanded,
            schema,
            message,
            in_header,
            has_unknown_fields,
            error,
        }
    }

    fn len(&self) -> usize {
        self.text.len() + self.expanded.as_ref().map_or(0, String::len)
    }
}

fn beginning(text: &str, max_bytes: usize) -> String {
    text[..text.floor_char_boundary(max_bytes)].to_owned()
}

struct ShownLens {
    filter: Filter,
    is_download: bool,
    /// For the key and the value.
    decoders: [Decoder; 2],
    /// The subjects of the key and the value. Whether they exist is looked up when it first matters.
    subjects: [(String, OnceCell<Result<bool, String>>); 2],
    /// `None` if no registry is configured.
    schemas: Option<Schemas>,
    decode: RefCell<Decode>,
    /// The bytes of text that were made since they were last counted.
    work: Cell<usize>,
}

/// The registry for the key (0) or the value (1). It blocks.
struct PartRegistry<'a>(&'a ShownLens, usize);

impl Registry for PartRegistry<'_> {
    fn has_subject(&self) -> Result<bool, String> {
        let (Some(schemas), (subject, exists)) = (&self.0.schemas, &self.0.subjects[self.1]) else {
            return Ok(false);
        };
        let look_up = || Ok(!Handle::current().block_on(schemas.subjects_named(subject))?.is_empty());
        exists.get_or_init(look_up).clone()
    }

    fn decode(&self, bytes: &[u8], header: Option<&[u8]>) -> Option<Decoded> {
        self.0.decode.borrow_mut()(&self.0.subjects[self.1].0, bytes, header)
    }
}

impl ShownLens {
    fn decode<'a>(&self, record: &RecordRef<'a>) -> DecodedRecord<'a> {
        let (parts, schema_headers) = ([record.key, record.value], schema_headers(record));
        let [key, value] = [0, 1].map(|part| {
            Some(Datum::decode(
                parts[part]?,
                schema_headers[part],
                self.decoders[part],
                &PartRegistry(self, part),
            ))
        });

        // A header takes two bytes in the log, so a record can have millions.
        let headers = record.headers.take(HEADERS_MAX);
        let headers =
            headers.map(|header| (String::from_utf8_lossy(header.key), header.value.map(Datum::plain)));
        DecodedRecord { key, value, headers: headers.collect() }
    }

    /// The record as `minikafka export --decode` writes it.
    fn line(&self, position: Position, record: &RecordRef<'_>) -> String {
        let DecodedRecord { key, value, .. } = self.decode(record);
        let decoded = |datum: Datum<'_>, header, subject: &str| {
            let (number, _) = datum.schema.filter(|_| datum.error.is_none())?;
            let (id, payload) = SchemaId::split(datum.bytes, header)?;
            let codec = Handle::current().block_on(self.schemas.as_ref()?.for_reading(id, subject)).ok()?;
            record::Datum::decode(&codec, number, &payload)
        };
        let [of_key, of_value] = schema_headers(record);
        let [(key_subject, _), (value_subject, _)] = &self.subjects;
        let parts = [(key, of_key, record.key, key_subject), (value, of_value, record.value, value_subject)];
        let parts = parts.map(|(datum, header, bytes, subject)| {
            datum
                .and_then(|datum| decoded(datum, header, subject))
                .unwrap_or_else(|| record::Datum::readable(bytes))
        });

        let mut line = Vec::new();
        record::write(&mut line, position.place(), parts, record.headers).expect("a vector takes any bytes");
        String::from_utf8(line).expect("JSON is UTF-8")
    }
}

/// Returns the parts of a record for the response. The key, the value, and all headers together show about
/// `max_bytes` each.
fn shown_parts(DecodedRecord { key, value, headers }: DecodedRecord<'_>, max_bytes: usize) -> ShownParts {
    let [key, value] = [key, value].map(|datum| Some(Shown::of(datum?, max_bytes)));

    let mut room = max_bytes;
    let headers = headers.into_iter().map(|(name, value)| {
        let name = beginning(&name, room);
        room -= name.len();
        let length = value.as_ref().map_or(0, |value| value.bytes.len());
        let value = value.map(|value| Shown::of(value, room));
        room = room.saturating_sub(length);
        (name, value)
    });
    ShownParts { key, value, headers: headers.collect() }
}

impl Lens for ShownLens {
    type View = ShownRecord;

    fn judge(&self, record: &RecordRef<'_>, limits: PageLimits) -> Judgement {
        let decoded = self.decode(record);
        let parts = || decoded.key.iter().chain(&decoded.value);
        let text_bytes: usize = parts().map(|datum| datum.text.len()).sum();
        self.work.update(|work| work + text_bytes);
        if self.filter.rules_out(&decoded) {
            return Judgement { bytes: None, undecoded: None };
        }

        let too_many = || format!("it has more than {HEADERS_MAX} headers");
        let undecoded = parts().find_map(|datum| datum.error.clone());
        let undecoded = undecoded.or_else(|| (record.headers.len() > HEADERS_MAX).then(too_many));

        let matches = self.filter.matches(&decoded);
        let undecoded =
            undecoded.or_else(|| matches.is_none().then(|| "it is invalid or too large as JSON".to_owned()));
        let bytes = (matches == Some(true)).then(|| {
            if self.is_download {
                return 2 * (record.size + text_bytes);
            }
            let ShownParts { key, value, headers } = shown_parts(decoded, limits.max_bytes);
            let values = headers.iter().filter_map(|(_, value)| value.as_ref());
            let shown = key.iter().chain(&value).chain(values).map(|shown| shown.len() + RECORD_OVERHEAD);
            limits.stored_bytes(record) + shown.sum::<usize>()
        });
        Judgement { bytes, undecoded }
    }

    fn view(&self, position: Position, record: &RecordRef<'_>, max_bytes: usize) -> ShownRecord {
        if self.is_download {
            return ShownRecord::Download { line: self.line(position, record) };
        }

        let decoded = self.decode(record);
        let content = [&decoded.key, &decoded.value].map(|datum| {
            let datum = datum.as_ref()?;
            Some(if datum.schema.is_some() && datum.error.is_none() {
                datum.text.as_bytes()
            } else {
                datum.bytes
            })
        });
        let stored = position.of(RecordView::with(record, content, max_bytes));
        ShownRecord::Row {
            stored: Box::new(stored),
            shown: Box::new(shown_parts(decoded, max_bytes)),
            held: position.is_held,
        }
    }

    fn take_work(&self) -> usize {
        self.work.take()
    }
}

/// Reads the records of a topic that match the filters.
pub(crate) async fn read(
    source: Arc<dyn Source>,
    has_registry: bool,
    query: RecordQuery,
    shown: ShownQuery,
) -> Result<ShownPage, Problem> {
    let ShownQuery { search, ignore_case, key, field, equals, tombstones, key_as, value_as, download } =
        shown;
    for (name, text) in [("search", &search), ("key", &key), ("field", &field), ("equals", &equals)] {
        if text.len() > FILTER_BYTES {
            return Err(Problem::invalid(name, format!("{name} must not exceed {FILTER_BYTES} bytes")));
        }
    }

    let filter = Filter::new(&search, ignore_case).with_key(key).with_field(field, equals);
    let lens = ShownLens {
        filter: filter.with_only_tombstones(tombstones),
        is_download: download,
        decoders: [key_as, value_as],
        subjects: ["key", "value"].map(|part| (format!("{}-{part}", query.topic), OnceCell::new())),
        schemas: has_registry
            .then(|| Schemas::new(source.impatient_registry().unwrap_or_else(|| source.clone()))),
        decode: source.decoder(Style::Readable).await.into(),
        work: Cell::new(0),
    };
    Ok(ShownPage { page: read_page(&*source, query, lens).await?.0 })
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use proptest::sample::{Index, select};
    use proptest::test_runner::RngSeed;
    use serde_json::{Value, json};

    use super::super::datum::EmptyRegistry;
    use super::*;

    /// Bytes of the kinds that topics have: text, JSON in several layouts, numbers, and anything.
    fn content() -> impl Strategy<Value = Vec<u8>> {
        let text = "[ \\t\\na-cA-Cß-üΣς😀\"\\\\/{:,]{0,12}";
        let leaf =
            prop_oneof![any::<i64>().prop_map(Value::from), text.prop_map(Value::from), Just(json!([]))];
        let value = leaf.prop_recursive(3, 12, 3, move |inner| {
            prop_oneof![
                prop::collection::vec(inner.clone(), 0..3).prop_map(Value::from),
                prop::collection::vec((text, inner), 0..3).prop_map(Value::from_iter),
            ]
        });
        let like_python = |json: String| -> String {
            let escaped = |unit: u16| {
                char::from_u32(unit.into())
                    .filter(char::is_ascii)
                    .map_or(format!("\\u{unit:04x}"), String::from)
            };
            json.encode_utf16().map(escaped).collect()
        };

        prop_oneof![
            text.prop_map(String::into_bytes),
            value.clone().prop_map(|value| value.to_string().into_bytes()),
            value.prop_map(move |value| like_python(format!("{value:#}")).into_bytes()),
            select(vec![2, 4, 8, 16]).prop_flat_map(|length| prop::collection::vec(any::<u8>(), length)),
            prop::collection::vec(any::<u8>(), 0..40),
        ]
    }

    fn decoder() -> impl Strategy<Value = Decoder> {
        use Decoder::{Auto, Float, Hex, Integer, Json, Registry, Text, Uuid};
        select(vec![Auto, Auto, Auto, Text, Json, Integer, Float, Uuid, Registry, Hex])
    }

    proptest! {
        #![proptest_config(ProptestConfig { cases: 2000, rng_seed: RngSeed::Fixed(1), failure_persistence: None, ..ProptestConfig::default() })]

        #[test]
        fn any_text_that_is_shown_for_a_record_finds_it(
            (key, value, header) in (content(), content(), content()),
            (key_as, value_as) in (decoder(), decoder()),
            (which, from, to) in any::<(Index, Index, Index)>(),
            (max_bytes, ignores_case, is_pasted) in (1..200_usize, any::<bool>(), any::<bool>()),
        ) {
            let decoded = || DecodedRecord {
                key: Some(Datum::decode(&key, None, key_as, &EmptyRegistry)),
                value: Some(Datum::decode(&value, None, value_as, &EmptyRegistry)),
                headers: vec![("Trace Id".into(), Some(Datum::plain(&header)))],
            };

            // Collect what the scripts put on the page, and copy a part of it.
            let ShownParts { key, value, headers } = shown_parts(decoded(), max_bytes);
            let (names, header_values): (Vec<_>, Vec<_>) = headers.into_iter().unzip();
            let (mut texts, mut copied) = (names, Vec::new());
            for shown in key.into_iter().chain(value).chain(header_values.into_iter().flatten()) {
                copied.extend(shown.label.map(|label| format!("{label} {}", shown.text)));
                texts.extend([shown.text].into_iter().chain(shown.expanded));
            }
            let text = Vec::from_iter(which.get(&texts).chars());
            let [from, to] = [from, to].map(|at| at.index(text.len() + 1));
            copied.push(text[from.min(to)..from.max(to)].iter().collect());

            for search in copied {
                let search = if is_pasted { search.replace('\n', " ") } else { search };
                let search = if ignores_case { search.to_uppercase() } else { search };
                prop_assert!(Filter::new(&search, ignores_case).matches(&decoded()) == Some(true), "{search:?}");
            }
        }
    }
}
