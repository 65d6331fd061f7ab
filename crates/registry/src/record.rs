//! The records of the `_schemas` topic, in the format of Confluent's server. The order of each struct's
//! fields is theirs.

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use crate::schema::Format;

/// The `DELETE_SUBJECT` record of this subject has the highest id that was ever issued, in place of a
/// version. It outlives the schema with that id, and has no effect on Confluent's server, because the subject
/// has no versions.
pub(crate) const HIGHEST_ID_SUBJECT: &str = "__minikafka_highest_id";

/// A record as it is written.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Record {
    pub(crate) key: Vec<u8>,
    pub(crate) value: Option<Vec<u8>>,
}

/// A key without a subject is for the global setting.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(tag = "keytype", rename_all = "SCREAMING_SNAKE_CASE")]
pub(crate) enum Key {
    Schema {
        subject: String,
        version: i32,
    },
    Config {
        #[serde(skip_serializing_if = "Option::is_none")]
        subject: Option<String>,
    },
    Mode {
        #[serde(skip_serializing_if = "Option::is_none")]
        subject: Option<String>,
    },
    DeleteSubject {
        subject: String,
    },
    /// Removes the soft-deleted versions. Confluent's server writes it before an import.
    ClearSubject {
        subject: Option<String>,
    },
    Noop {},
}

/// Another schema that a schema uses.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Reference {
    /// What the schema calls it: a type, an imported file or a URL.
    pub name: String,
    /// Its subject.
    pub subject: String,
    /// Its version in that subject.
    pub version: i32,
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct SchemaValue {
    pub(crate) subject: String,
    pub(crate) version: i32,
    pub(crate) id: i32,
    pub(crate) schema_type: Option<Format>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) references: Option<Vec<Reference>>,
    pub(crate) schema: String,
    #[serde(default)]
    pub(crate) deleted: bool,
    #[serde(flatten)]
    pub(crate) others: Map<String, Value>,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct ConfigValue {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) subject: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) normalize: Option<bool>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) validate_new_schemas: Option<bool>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) compatibility_level: Option<Level>,
    #[serde(flatten)]
    pub(crate) others: Map<String, Value>,
}

#[derive(Serialize, Deserialize)]
pub(crate) struct ModeValue {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) subject: Option<String>,
    pub(crate) mode: Mode,
}

/// Soft-deletes all versions up to this one.
#[derive(Serialize, Deserialize)]
pub(crate) struct DeleteSubjectValue {
    pub(crate) subject: String,
    pub(crate) version: i32,
}

/// A compatibility level.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
pub(crate) enum Level {
    None,
    #[default]
    Backward,
    BackwardTransitive,
    Forward,
    ForwardTransitive,
    Full,
    FullTransitive,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "UPPERCASE")]
pub(crate) enum Mode {
    #[default]
    ReadWrite,
    ReadOnly,
    Import,
}

impl Key {
    pub(crate) fn encode(&self) -> Vec<u8> {
        #[derive(Serialize)]
        struct WithMagic<'a> {
            #[serde(flatten)]
            key: &'a Key,
            magic: u8,
        }

        to_json(&WithMagic { key: self, magic: matches!(self, Self::Schema { .. }).into() })
    }

    pub(crate) fn with(&self, value: &impl Serialize) -> Record {
        Record { key: self.encode(), value: Some(to_json(value)) }
    }
}

pub(crate) fn deletion_up_to(subject: &str, version: i32) -> Record {
    Key::DeleteSubject { subject: subject.to_owned() }
        .with(&DeleteSubjectValue { subject: subject.to_owned(), version })
}

fn to_json(value: &impl Serialize) -> Vec<u8> {
    serde_json::to_vec(value).expect("these types have only strings as keys")
}

/// Parses the name of a level or a mode, in any case.
pub(crate) fn from_name<T: for<'de> Deserialize<'de>>(name: &str) -> Option<T> {
    serde_json::from_value(name.to_uppercase().into()).ok()
}

/// Whether the value of an unsupported field asks for something. Clients send such fields empty, too.
pub(crate) fn is_set(value: &Value) -> bool {
    match value {
        Value::Null | Value::Bool(false) => false,
        Value::String(text) => !text.is_empty(),
        Value::Array(items) => !items.is_empty(),
        Value::Object(fields) => fields.values().any(is_set),
        Value::Bool(true) | Value::Number(_) => true,
    }
}

/// The field of a schema that belongs to a data contract, if it has one.
pub(crate) fn contract_field(others: &Map<String, Value>) -> Option<&'static str> {
    let fields = ["metadata", "ruleSet", "schemaTagsToAdd", "schemaTagsToRemove"];
    fields.into_iter().find(|name| others.get(*name).is_some_and(is_set))
}
