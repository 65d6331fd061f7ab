//! A schema in a response. Each route shows other fields.

use std::borrow::Cow;

use serde::Serialize;

use super::call::{Call, Result};
use crate::error::Code;
use crate::record::Reference;
use crate::schema::{Format, with_map_fields};
use crate::state::{Schema, Version};

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct View<'a> {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) subject: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) version: Option<i32>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) id: Option<i32>,
    pub(super) guid: String,
    pub(super) schema_type: Format,
    #[serde(skip_serializing_if = "<[_]>::is_empty")]
    pub(super) references: &'a [Reference],
    pub(super) schema: Cow<'a, str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) ts: Option<i64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) deleted: Option<bool>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) max_id: Option<i32>,
}

impl<'a> View<'a> {
    /// All fields, with the schema in the `format` that the request asks for. After a reset, a schema may be
    /// in no version.
    pub(super) fn new(call: &Call<'_>, schema: &'a Schema, version: Option<&'a Version>) -> Result<Self> {
        let converted = match (call.text("format"), schema.content.format) {
            ("", Format::Protobuf) if call.is_get => with_map_fields(&schema.content.text, call.budget),
            ("", _) | (_, Format::Json) => None,
            (format, _) => {
                let parsed = call.state.parse(&schema.content, call.budget);
                let converted = parsed.and_then(|parsed| parsed.convert(format).transpose());
                converted
                    .map_err(|why| Code::InvalidSchema.because(format!("Cannot convert the schema: {why}")))?
            }
        };

        Ok(Self {
            subject: version.map(|version| &*version.subject),
            version: version.map(|version| version.number),
            id: Some(schema.id),
            guid: schema.guid.to_string(),
            schema_type: schema.content.format,
            references: &schema.content.references,
            schema: converted.map_or(Cow::Borrowed(&*schema.content.text), Cow::Owned),
            ts: version.map(|version| version.timestamp),
            deleted: version.map(|version| version.is_deleted),
            max_id: call.flag("fetchMaxId").then(|| call.state.highest_id()),
        })
    }

    pub(super) fn of(call: &Call<'_>, version: &'a Version) -> Result<Self> {
        Self::new(call, &version.schema, Some(version))
    }
}
