//! A client of the REST API, which fetches and registers schemas as a serializer does.

use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use parking_lot::Mutex;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::api::{MEDIA_TYPE, Request, Response};
use crate::limits::{Budget, REFERENCES, TOO_LARGE_SCHEMA};
use crate::record::{Reference, is_set};
use crate::schema::{Format, Import, Parsed, Style};
use crate::wire::{Codec, Codecs, Decoded, SchemaId};

/// The start of the error of a [`Transport`].
pub(crate) const UNREACHABLE: &str = "cannot reach the Schema Registry";
const PATH_SEGMENT: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_').remove(b'.');

/// Any bytes that start with a zero look like an id, so a decoder gives up on new ids after this many
/// failures.
const MAX_FAILED_IDS: usize = 50;

/// The way to a registry.
pub trait Transport: Send + Sync {
    /// Fails only if there is no response.
    fn send(&self, request: Request) -> BoxFuture<'_, Result<Response, String>>;
}

/// A client that remembers the schemas of ids. Its errors are messages for the user.
pub struct Schemas {
    transport: Arc<dyn Transport>,
    codecs: Mutex<Codecs>,
}

/// A schema in a request or a response.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct SchemaText {
    schema: String,
    schema_type: Option<Format>,
    references: Option<Vec<Reference>>,
    #[serde(default, skip_serializing)]
    rule_set: Value,
}

#[derive(Deserialize)]
struct WithId {
    id: i32,
}

impl SchemaText {
    /// `references` is a JSON array of objects with a `name`, a `subject` and a `version`.
    ///
    /// # Errors
    ///
    /// `references` has another form.
    pub fn new(format: Format, schema: String, references: &str) -> Result<Self, String> {
        let references = serde_json::from_str(references).map_err(|error| error.to_string())?;
        Ok(Self { schema, schema_type: Some(format), references, rule_set: Value::Null })
    }
}

fn subject_path(subject: &str) -> String {
    format!("/subjects/{}", utf8_percent_encode(subject, PATH_SEGMENT))
}

fn schema_path(id: SchemaId) -> String {
    format!("/schemas/{}/{id}", if matches!(id, SchemaId::Guid(_)) { "guids" } else { "ids" })
}

impl Schemas {
    /// A client that knows no schema yet.
    pub fn new(transport: Arc<dyn Transport>) -> Self {
        Self { transport, codecs: Mutex::default() }
    }

    /// The schema that a record names.
    pub async fn for_reading(&self, id: SchemaId) -> Result<Arc<Codec>, String> {
        if let Some(known) = self.codecs.lock().get(id) {
            return known;
        }

        // Failures are not kept, because the registry may come back.
        let codec = self.parse(self.get(&schema_path(id)).await?).await?;
        self.codecs.lock().keep(id, Ok(codec))
    }

    /// A decoder like [`Decoder`](crate::Decoder), for a blocking thread of the current runtime. The id of a
    /// GUID is 0.
    pub fn into_decoder(self, style: Style) -> impl FnMut(&[u8], Option<&[u8]>) -> Option<Decoded> + Send {
        let (runtime, mut failures) = (tokio::runtime::Handle::current(), HashMap::<SchemaId, String>::new());
        move |data, header| {
            let (id, payload) =
                SchemaId::split(data, header).filter(|(id, _)| !matches!(id, SchemaId::Number(..=0)))?;
            let outage = || failures.values().find(|why| why.starts_with(UNREACHABLE));
            let known =
                self.codecs.lock().get(id).or_else(|| failures.get(&id).or_else(outage).cloned().map(Err));
            let codec = match known {
                Some(known) => known,
                None if failures.len() == MAX_FAILED_IDS => return None,
                None => runtime
                    .block_on(self.for_reading(id))
                    .inspect_err(|why| drop(failures.insert(id, why.clone()))),
            };

            let format = codec.as_ref().map_or("", |codec| codec.format().name());
            let id = if let SchemaId::Number(id) = id { id } else { 0 };
            Some(Decoded { id, format, json: codec.and_then(|codec| codec.decode(&payload, style)) })
        }
    }

    /// The schema with an id, unless it has rules. Ignoring those could write a field in clear that must be
    /// encrypted.
    pub async fn for_writing(&self, id: i32) -> Result<Arc<Codec>, String> {
        let text: SchemaText = self.get(&schema_path(SchemaId::Number(id))).await?;
        if is_set(&text.rule_set) {
            return Err(format!("schema {id} has a ruleSet, and data contracts are not supported"));
        }
        self.parse(text).await
    }

    /// The id of a subject's latest version.
    pub async fn latest(&self, subject: &str) -> Result<i32, String> {
        Ok(self.get::<WithId>(&format!("{}/versions/latest", subject_path(subject))).await?.id)
    }

    /// The id of a schema in a subject. If `may_register`, an unknown schema becomes the next version.
    pub async fn id_of(
        &self,
        subject: &str,
        text: &SchemaText,
        may_register: bool,
        normalize: bool,
    ) -> Result<i32, String> {
        let target = format!(
            "{}{}?normalize={normalize}",
            subject_path(subject),
            if may_register { "/versions" } else { "" }
        );
        let body = serde_json::to_vec(text).map_err(|error| error.to_string())?;
        Ok(self.request_json::<WithId>("POST", &target, body.into()).await?.id)
    }

    /// Fetches the references of a schema, and parses it.
    pub async fn parse(&self, mut text: SchemaText) -> Result<Arc<Codec>, String> {
        let imports = self.imports(text.references.take().unwrap_or_default()).await?;
        let parse = move || {
            let imports = Vec::from_iter(imports.iter().map(|(name, text)| Import { name, text }));
            let budget = Budget::new();
            let parsed = budget.for_stored(|| {
                Parsed::new(text.schema_type.unwrap_or_default(), &text.schema, &imports, &budget)
            });
            parsed.map(|parsed| Codec::new(parsed, &budget)).map_err(|why| format!("invalid schema: {why}"))
        };
        tokio::task::spawn_blocking(parse).await.map_err(|error| error.to_string())?
    }

    /// The names and texts of all references, each after those that it refers to.
    async fn imports(&self, references: Vec<Reference>) -> Result<Vec<(String, String)>, String> {
        let unfetched =
            |references: Vec<Reference>| references.into_iter().rev().map(|reference| (reference, None));
        let mut stack = Vec::from_iter(unfetched(references));
        let (mut imports, mut seen, budget) = (Vec::new(), BTreeSet::new(), Budget::new());

        while let Some((reference, fetched)) = stack.pop() {
            if let Some(text) = fetched {
                imports.push((reference.name, text));
            } else if seen.insert(reference.clone()) {
                if seen.len() > REFERENCES {
                    return Err(format!("{TOO_LARGE_SCHEMA}: it has more than {REFERENCES} references"));
                }
                let target = format!(
                    "{}/versions/{}?deleted=true",
                    subject_path(&reference.subject),
                    reference.version
                );
                let SchemaText { schema, references, .. } = self.get(&target).await?;

                budget.spend(schema.len())?;
                stack.push((reference, Some(schema)));
                stack.extend(unfetched(references.unwrap_or_default()));
            }
        }
        Ok(imports)
    }

    async fn get<T: DeserializeOwned>(&self, target: &str) -> Result<T, String> {
        self.request_json("GET", target, Bytes::new()).await
    }

    async fn request_json<T: DeserializeOwned>(
        &self,
        method: &str,
        target: &str,
        body: Bytes,
    ) -> Result<T, String> {
        let Response { status, body } =
            self.transport.send(Request::new(method, target, MEDIA_TYPE, body)).await?;
        if status == 200 {
            return serde_json::from_slice(&body)
                .map_err(|error| format!("the response is not from a Schema Registry: {error}"));
        }

        let error: Value = serde_json::from_slice(&body).unwrap_or_default();
        Err(match error["message"].as_str() {
            Some(message) => format!("{message}; error code: {}", error["error_code"]),
            None => format!("the Schema Registry responds with HTTP status {status}"),
        })
    }
}
