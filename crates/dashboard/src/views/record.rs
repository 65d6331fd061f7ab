//! A record as JSON.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use protocol::batch::RecordRef;
use serde::Serialize;
use transfer::record::RecordHeader;
use utoipa::ToSchema;

use crate::log::RecordFate;

/// The most headers of a record that are shown.
pub(super) const HEADERS_MAX: usize = 100;

/// A record. Keys and values are returned as text if they are valid UTF-8, and as base64 otherwise. If neither field has a
/// value, the key or value is null.
#[derive(Clone, Debug, Default, Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct RecordView {
    /// The partition number.
    pub partition: i32,
    /// The record's offset.
    pub offset: i64,
    /// The timestamp in milliseconds since the Unix epoch, or -1 if there is none.
    pub timestamp: i64,
    /// The key, if it is valid UTF-8.
    pub key: Option<String>,
    /// The key as base64, if it is not valid UTF-8.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub key_base64: Option<String>,
    /// The value, if it is valid UTF-8.
    pub value: Option<String>,
    /// The value as base64, if it is not valid UTF-8.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub value_base64: Option<String>,
    /// The size of the value in bytes, before truncation.
    pub value_bytes: usize,
    /// The record's headers, in order.
    pub headers: Vec<RecordHeader>,
    /// Whether the key, value or headers were truncated.
    pub cut: bool,
    /// The state of the record's transaction. Omitted for non-transactional records.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub transaction: Option<RecordFate>,
}

impl RecordView {
    /// The content of a record. Its key, its value, and all its headers together have at most `max_bytes` each.
    pub(super) fn of(record: &RecordRef<'_>, max_bytes: usize) -> Self {
        Self::with(record, [record.key, record.value], max_bytes)
    }

    /// Like [`Self::of`], with another form of the key and the value.
    pub(super) fn with(record: &RecordRef<'_>, [key, value]: [Option<&[u8]>; 2], max_bytes: usize) -> Self {
        let mut cut = record.headers.len() > HEADERS_MAX;
        let (key, key_base64) = shown(key, &mut { max_bytes }, &mut cut);
        let (value, value_base64) = shown(value, &mut { max_bytes }, &mut cut);
        let mut room = max_bytes;
        let headers = record.headers.take(HEADERS_MAX).map(|header| {
            let (key, _) = shown(Some(String::from_utf8_lossy(header.key).as_bytes()), &mut room, &mut cut);
            let (value, value_base64) = shown(header.value, &mut room, &mut cut);
            let key_base64 =
                str::from_utf8(header.key).is_err().then(|| shown(Some(header.key), &mut room, &mut cut).1);
            RecordHeader {
                key: key.unwrap_or_default(),
                key_base64: key_base64.flatten(),
                value,
                value_base64,
            }
        });
        let (headers, value_bytes) = (headers.collect(), record.value.map_or(0, <[u8]>::len));
        Self { key, key_base64, value, value_base64, value_bytes, headers, cut, ..Self::default() }
    }
}

/// The key, the value, and the keys and values of the headers.
pub(super) fn parts<'a>(record: &RecordRef<'a>) -> impl Iterator<Item = &'a [u8]> {
    let headers = record.headers.flat_map(|header| [Some(header.key), header.value]);
    [record.key, record.value].into_iter().chain(headers).flatten()
}

/// The bytes that fit into `room`, as text or else as base64.
fn shown(bytes: Option<&[u8]>, room: &mut usize, is_cut: &mut bool) -> (Option<String>, Option<String>) {
    let Some(bytes) = bytes else { return (None, None) };
    let length = bytes.len().min(*room);
    *is_cut |= length < bytes.len();
    *room -= length;
    match std::str::from_utf8(bytes) {
        Ok(text) => (Some(text[..text.floor_char_boundary(length)].to_owned()), None),
        Err(_) => (None, Some(STANDARD.encode(&bytes[..length]))),
    }
}
