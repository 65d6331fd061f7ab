//! A client of the REST API, which fetches and registers schemas as a serializer does.
//!
//! Invariant: an id is only looked up together with a subject. In a registry with contexts, each context has
//! its own ids, and the subject selects the context.

use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use parking_lot::Mutex;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use uuid::Uuid;

use crate::api::{MEDIA_TYPE, Request, Response};
use crate::limits::{Budget, REFERENCES, TOO_LARGE_SCHEMA};
use crate::record::{Reference, is_set};
use crate::schema::{Feature, Format, Import, Parsed, Style};
use crate::wire::{Codec, Codecs, Decoded, SchemaId};

/// The start of the error of a [`Transport`].
pub const UNREACHABLE: &str = "cannot reach the Schema Registry";
const PATH_SEGMENT: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_').remove(b'.');

/// The ends of the errors for an id and for a subject that the registry does not have.
const NOT_FOUND: &str = "error code: 40403";
const SUBJECT_NOT_FOUND: &str = "error code: 40401";

/// Any bytes that start with a zero look like an id, so a decoder gives up on new ids after this many
/// failures.
const MAX_FAILED_IDS: usize = 50;

type IdInSubject = (SchemaId, String);

/// The ids that a decoder could not load.
#[derive(Default)]
struct FailedIds {
    reasons: HashMap<IdInSubject, String>,
    outage: Option<String>,
}

impl FailedIds {
    /// Returns the error for an id that is not worth a request.
    fn without_asking(&self, id: &IdInSubject) -> Option<String> {
        let has_given_up = self.reasons.len() >= MAX_FAILED_IDS;
        let given_up =
            || has_given_up.then(|| format!("{MAX_FAILED_IDS} other ids on this page have failed"));
        self.reasons.get(id).or(self.outage.as_ref()).cloned().or_else(given_up)
    }

    fn add(&mut self, id: IdInSubject, why: &str) {
        self.reasons.insert(id, why.to_owned());
        if why.starts_with(UNREACHABLE) {
            self.outage = Some(why.to_owned());
        }
    }
}

/// The way to a registry.
pub trait Transport: Send + Sync {
    /// Fails only if there is no response.
    fn send(&self, request: Request) -> BoxFuture<'_, Result<Response, String>>;

    /// The status of the last response, if that was a reason to try again.
    fn busy_status(&self) -> Option<u16> {
        None
    }
}

/// A client that remembers the schemas of ids. Its errors are messages for the user.
pub struct Schemas {
    transport: Arc<dyn Transport>,
    codecs: Mutex<Codecs<IdInSubject>>,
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
    /// The subject in whose context the references are resolved.
    #[serde(default, skip_serializing)]
    subject: Option<String>,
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
        Ok(Self { schema, schema_type: Some(format), references, rule_set: Value::Null, subject: None })
    }
}

/// The path of a subject in the REST API.
pub fn subject_path(subject: &str) -> String {
    format!("/subjects/{}", utf8_percent_encode(subject, PATH_SEGMENT))
}

/// The query parameter that makes a registry look for an id in the context of a subject.
pub fn subject_query(subject: &str) -> String {
    format!("subject={}", utf8_percent_encode(subject, PATH_SEGMENT))
}

/// Splits `:.shop:orders-value` into `:.shop:` and `orders-value`. The default context is empty.
pub fn split_context(subject: &str) -> (&str, &str) {
    let end = subject.strip_prefix(":.").and_then(|rest| rest.find(':'));
    subject.split_at(end.map_or(0, |end| end + ":.:".len()))
}

/// The subject that a schema of `owner` means when it refers to `subject`.
pub fn in_context_of(owner: &str, subject: &str) -> String {
    match split_context(subject) {
        ("", name) => format!("{}{name}", split_context(owner).0),
        _ => subject.to_owned(),
    }
}

/// The path of the schema that the records of a subject name by this id.
pub fn schema_path(id: SchemaId, subject: &str) -> String {
    match id {
        SchemaId::Number(id) => format!("/schemas/ids/{id}?{}", subject_query(subject)),
        SchemaId::Guid(guid) => format!("/schemas/guids/{guid}"),
    }
}

impl Schemas {
    /// A client that knows no schema yet.
    pub fn new(transport: Arc<dyn Transport>) -> Self {
        Self { transport, codecs: Mutex::default() }
    }

    /// The schema that a record names. `subject` need not exist, and is usually `TOPIC-key` or `TOPIC-value`.
    pub async fn for_reading(&self, id: SchemaId, subject: &str) -> Result<Arc<Codec>, String> {
        let key = (id, subject.to_owned());
        if let Some(known) = self.codecs.lock().get(&key) {
            return known;
        }

        // Failures are not kept, because the registry may come back.
        let codec = self.parse(self.text_of(id, subject).await?).await?;
        self.codecs.lock().keep(key, Ok(codec))
    }

    async fn text_of(&self, id: SchemaId, subject: &str) -> Result<SchemaText, String> {
        let mut text: SchemaText = self.get(&schema_path(id, subject)).await?;
        text.subject = Some(in_context_of(subject, text.subject.as_deref().unwrap_or(subject)));
        Ok(text)
    }

    /// A decoder like [`Decoder`](crate::Decoder), for a blocking thread of the current runtime. Its first
    /// argument is the subject. The id of a GUID is 0.
    pub fn into_decoder(
        self,
        style: Style,
    ) -> impl FnMut(&str, &[u8], Option<&[u8]>) -> Option<Decoded> + Send {
        let (runtime, mut failures) = (tokio::runtime::Handle::current(), FailedIds::default());
        move |subject, data, header| {
            let (id, payload) =
                SchemaId::split(data, header).filter(|(id, _)| !matches!(id, SchemaId::Number(..=0)))?;

            let key = (id, subject.to_owned());
            let known = self.codecs.lock().get(&key).or_else(|| failures.without_asking(&key).map(Err));
            let codec = known.unwrap_or_else(|| {
                runtime.block_on(self.for_reading(id, subject)).inspect_err(|why| failures.add(key, why))
            });
            if codec.as_ref().is_err_and(|why| why.ends_with(NOT_FOUND)) {
                return None;
            }

            let format = codec.as_ref().map_or("", |codec| codec.format().name());
            Some(Decoded {
                id: id.number(),
                format,
                message: codec.as_ref().ok().and_then(|codec| codec.message_of(&payload)),
                has_unknown_fields: codec.as_ref().is_ok_and(|codec| codec.has_unknown_fields(&payload)),
                json: codec.and_then(|codec| codec.decode(&payload, style)),
            })
        }
    }

    /// The schema with an id, unless it has rules. Ignoring those could write a field in clear that must be
    /// encrypted.
    pub async fn for_writing(&self, id: i32, subject: &str) -> Result<Arc<Codec>, String> {
        let text = self.text_of(SchemaId::Number(id), subject).await?;
        if is_set(&text.rule_set) {
            return Err(format!("schema {id} has a ruleSet, and data contracts are not supported"));
        }
        self.parse(text).await
    }

    /// Whether a subject has a version that is not deleted.
    pub async fn has_subject(&self, subject: &str) -> Result<bool, String> {
        match self.get::<Vec<i32>>(&format!("{}/versions", subject_path(subject))).await {
            Err(why) if why.ends_with(SUBJECT_NOT_FOUND) => Ok(false),
            found => found.map(|_| true),
        }
    }

    /// The subjects that a name such as `TOPIC-value` can mean: that of the default context, or else those of the others.
    pub async fn subjects_named(&self, name: &str) -> Result<Vec<String>, String> {
        let versions = format!("{}/versions", subject_path(name));
        if self.call::<Value>("GET", &versions, None).await?.is_some() {
            return Ok(vec![name.to_owned()]);
        }

        // Not every registry lets every user list its subjects.
        let response =
            self.transport.send(Request::new("GET", "/subjects", MEDIA_TYPE, Bytes::new())).await?;
        if matches!(response.status, 401 | 403 | 404) {
            return Ok(Vec::new());
        }
        let mut subjects: Vec<String> = parse_response(response)?;
        subjects.retain(|subject| split_context(subject).1 == name);
        Ok(subjects)
    }

    /// The id of a subject's latest version.
    pub async fn latest(&self, subject: &str) -> Result<i32, String> {
        self.id_of_version(subject, None).await
    }

    /// The id of a version of a subject, or else of its latest one.
    pub async fn id_of_version(&self, subject: &str, version: Option<i32>) -> Result<i32, String> {
        let version = version.map_or_else(|| "latest".to_owned(), |version| version.to_string());
        Ok(self.get::<WithId>(&format!("{}/versions/{version}", subject_path(subject))).await?.id)
    }

    /// The GUID of a schema.
    pub async fn guid_of(&self, id: i32, subject: &str) -> Result<Uuid, String> {
        let schema: Value = self.get(&schema_path(SchemaId::Number(id), subject)).await?;
        let guid = schema["guid"].as_str().and_then(|guid| guid.parse().ok());
        guid.ok_or_else(|| format!("the registry has no GUID for schema {id}"))
    }

    /// The id of the schema with a GUID in a subject.
    pub async fn id_of_guid(&self, subject: &str, guid: Uuid) -> Result<i32, String> {
        let text = self.get(&schema_path(SchemaId::Guid(guid), subject)).await?;
        self.id_of(subject, &text, false, false).await
    }

    /// The subject that the registry associates with the `key` or the `value` of a topic.
    pub async fn associated_subject(
        &self,
        cluster_id: &str,
        topic: &str,
        part: &str,
    ) -> Result<Option<String>, String> {
        let [cluster_id, name] = [cluster_id, topic].map(|text| utf8_percent_encode(text, PATH_SEGMENT));
        let target =
            format!("/associations/resources/{cluster_id}/{name}?resourceType=topic&associationType={part}");
        let response = self.transport.send(Request::new("GET", &target, MEDIA_TYPE, Bytes::new())).await?;

        // Older registries do not have this route.
        if response.status == 404 {
            return Ok(None);
        }
        match &parse_response::<Vec<Value>>(response)?[..] {
            [] => Ok(None),
            [association] => Ok(association["subject"].as_str().map(str::to_owned)),
            _ => Err(format!("several subjects are associated with the {part} of {topic}")),
        }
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
        let references = text.references.take().unwrap_or_default();
        let imports = self.imports(text.subject.as_deref().unwrap_or_default(), references).await?;
        Self::parse_with(text, imports).await
    }

    /// Parses a schema without a registry. `imports` has the names and texts of all its references, each after
    /// those that it refers to.
    pub async fn parse_with(text: SchemaText, imports: Vec<(String, String)>) -> Result<Arc<Codec>, String> {
        let parse = move || {
            let imports = Vec::from_iter(imports.iter().map(|(name, text)| Import { name, text }));
            let (format, budget) = (text.schema_type.unwrap_or_default(), Budget::new());
            let parsed = budget.for_stored(|| Parsed::new(format, &text.schema, &imports, &budget));
            let parsed = parsed.map_err(|why| format!("invalid schema: {why}"))?;

            let texts = imports.iter().map(|import| import.text).chain([&*text.schema]);
            let annotations = texts.flat_map(|text| Feature::annotations(format, text));
            let contract = annotations.chain(is_set(&text.rule_set).then_some(Feature::RuleSet));
            Ok(Codec::new(parsed, contract.collect(), &budget))
        };
        tokio::task::spawn_blocking(parse).await.map_err(|error| error.to_string())?
    }

    /// The names and texts of all references, each after those that it refers to.
    async fn imports(
        &self,
        owner: &str,
        references: Vec<Reference>,
    ) -> Result<Vec<(String, String)>, String> {
        let unfetched = |owner: &str, references: Vec<Reference>| {
            let qualified = |one: Reference| Reference { subject: in_context_of(owner, &one.subject), ..one };
            Vec::from_iter(references.into_iter().rev().map(|reference| (qualified(reference), None)))
        };
        let mut stack = unfetched(owner, references);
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
                let its_own = unfetched(&reference.subject, references.unwrap_or_default());
                stack.push((reference, Some(schema)));
                stack.extend(its_own);
            }
        }
        Ok(imports)
    }

    /// Makes any call of the REST API. `None` means that the registry has no such subject, version or schema.
    pub async fn call<T: DeserializeOwned>(
        &self,
        method: &str,
        target: &str,
        body: Option<Value>,
    ) -> Result<Option<T>, String> {
        let body = body.map(|body| body.to_string()).unwrap_or_default();
        let response = self.transport.send(Request::new(method, target, MEDIA_TYPE, body.into())).await?;

        // Any other 404 comes from a wrong URL.
        let code = || serde_json::from_slice::<Value>(&response.body).ok()?["error_code"].as_i64();
        if response.status == 404 && code().is_some_and(|code| code / 100 == 404) {
            return Ok(None);
        }
        parse_response(response).map(Some)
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
        parse_response(self.transport.send(Request::new(method, target, MEDIA_TYPE, body)).await?)
    }
}

fn parse_response<T: DeserializeOwned>(Response { status, body }: Response) -> Result<T, String> {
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
