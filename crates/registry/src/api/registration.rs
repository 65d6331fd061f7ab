//! The routes that take a schema: they register it, look it up, or test its compatibility.

use std::sync::Arc;

use serde::Deserialize;
use serde_json::{Map, Value, json};

use super::call::{Call, Reply, Result, in_default_context, reply, reply_after};
use super::compatibility::incompatibilities;
use super::lookup::{find, identical};
use super::view::View;
use crate::error::{ApiError, Code};
use crate::record::{Mode, Record, Reference, contract_field};
use crate::schema::{Format, Parsed, with_map_fields};
use crate::state::{Content, Schema, Version};

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Body {
    schema: Option<String>,
    schema_type: Option<String>,
    references: Option<Vec<Reference>>,
    id: Option<i32>,
    version: Option<i32>,
    #[serde(flatten)]
    others: Map<String, Value>,
}

/// A schema from a request. An invalid one may still be found, if an older server has stored it.
struct Candidate {
    parsed: Result<Parsed>,
    /// It has the text that would be stored, or the text of the request if that cannot be parsed.
    content: Content,
}

impl Candidate {
    fn find<'a>(
        &self,
        call: &Call<'a>,
        is_candidate: impl Fn(&&Version) -> bool,
    ) -> Result<Option<&'a Version>> {
        find(call, &self.content, self.parsed.as_ref().ok(), is_candidate)
    }

    /// Fails unless the schema may become a new version.
    fn validated(self, call: &Call<'_>) -> Result<(Parsed, Content)> {
        let (parsed, subject) = (self.parsed?, call.subject()?);
        let is_new = call.state.mode(Some(subject)) != Mode::Import
            && call.state.with_content(&self.content).next().is_none();

        match parsed.flaw() {
            Some(flaw) if is_new && call.state.validates_new_schemas(subject) => {
                Err(invalid(flaw.to_owned()))
            }
            _ => Ok((parsed, self.content)),
        }
    }
}

pub(super) fn register(call: &Call<'_>) -> Result<Reply> {
    let (subject, body) = (call.subject()?, call.body::<Body>()?);
    let respond = |records, version: &Version| {
        reply_after(records, &View { subject: None, ts: None, deleted: None, ..View::of(call, version)? })
    };

    // A body without a schema stands for the latest one.
    let live = || call.state.versions(subject).rev().filter(|version| !version.is_deleted);
    if let (None, None, Some(latest)) = (&body.schema, contract_field(&body.others), live().next()) {
        return respond(Vec::new(), latest);
    }

    let candidate = candidate(call, &body)?;
    let (id, number) = (body.id.filter(|id| *id > 0), body.version.filter(|number| *number > 0));
    let is_candidate = |version: &&Version| {
        !version.is_deleted
            && id.is_none_or(|id| id == version.schema.id)
            && number.is_none_or(|number| number == version.number)
    };
    if let Some(existing) = candidate.find(call, is_candidate)? {
        return respond(Vec::new(), existing);
    }

    let (parsed, content) = candidate.validated(call)?;
    call.require_writable()?;
    let next = call.state.versions(subject).next_back().map_or(Some(1), |last| last.number.checked_add(1));
    let (id, number) = match call.state.mode(Some(subject)) {
        Mode::Import => imported(call, &content, id, number.or(next))?,
        _ if id.is_some() => {
            return Err(not_permitted(format!(
                "An id can only be chosen in import mode, and {subject} is not"
            )));
        }
        _ if next.is_none() || number.is_some_and(|number| Some(number) != next) => {
            return Err(Code::InvalidSchema.because(format!("This is not the next version of {subject}")));
        }
        _ => {
            require_compatible(call, &parsed, live())?;
            (id_for(call, &content)?, next.unwrap_or_default())
        }
    };

    drop(parsed);
    check_stored_text(call, &content)?;

    let replaced = replaced_versions(call, &content, number)?;
    let schema = Arc::new(Schema::new(id, content));
    let version = Version { subject: subject.into(), number, schema, timestamp: 0, is_deleted: false };
    respond([replaced, vec![version.record()]].concat(), &version)
}

pub(super) fn look_up(call: &Call<'_>) -> Result<Reply> {
    let body = call.body()?;
    drop(call.versions(|version| call.shows(version))?);

    let candidate = candidate(call, &body)?;
    let Some(found) = candidate.find(call, |version| call.shows(version))? else {
        candidate.validated(call)?;
        return Err(Code::UnknownSchema.because("Schema not found"));
    };
    reply(&View { ts: None, deleted: None, ..View::of(call, found)? })
}

pub(super) fn test(call: &Call<'_>) -> Result<Reply> {
    let (subject, body) = (call.subject()?, call.body()?);
    let live = call.state.versions(subject).rev().filter(|version| !version.is_deleted);
    let earlier: Vec<&Version> = match call.version_number()? {
        Some(number) => {
            let version = call.state.version(subject, number).filter(|version| !version.is_deleted);
            vec![
                version
                    .ok_or_else(|| Code::UnknownVersion.because(format!("Version {number} not found.")))?,
            ]
        }
        None if call.parameters.len() > 1 => live.take(1).collect(),
        None => live.collect(),
    };

    let messages = match candidate(call, &body).and_then(|candidate| candidate.validated(call)) {
        Ok((parsed, _)) => incompatibilities(call, &parsed, earlier.into_iter())?,
        Err(invalid) if call.flag("verbose") => vec![invalid.message],
        Err(invalid) => return Err(invalid),
    };
    match call.flag("verbose") {
        true => reply(&json!({"is_compatible": messages.is_empty(), "messages": messages})),
        false => reply(&json!({"is_compatible": messages.is_empty()})),
    }
}

fn invalid(why: String) -> ApiError {
    Code::InvalidSchema.because(format!("Invalid schema: {why}"))
}

fn not_permitted(why: String) -> ApiError {
    Code::NotPermitted.because(why)
}

fn candidate(call: &Call<'_>, body: &Body) -> Result<Candidate> {
    if let Some(field) = contract_field(&body.others) {
        return Err(invalid(format!("it has {field}, and data contracts are not supported")));
    }

    let format = match body.schema_type.as_deref() {
        None | Some("") => Format::default(),
        Some(name) => (Format::ALL.into_iter().find(|format| format.name() == name))
            .ok_or_else(|| invalid(format!("the type {name} is not AVRO, PROTOBUF or JSON")))?,
    };
    let text = body.schema.clone().filter(|text| !text.trim().is_empty());
    let text = text.ok_or_else(|| invalid("the schema is empty".to_owned()))?;

    // An import may repeat an id with the text that it has read for it.
    let stored = body.id.and_then(|id| call.state.schema(id)).map(|schema| &schema.content.text);
    let text = stored
        .filter(|stored| with_map_fields(stored, call.budget).as_ref() == Some(&text))
        .cloned()
        .unwrap_or(text);

    let references = body.references.iter().flatten().map(|reference| pinned(call, reference, format));
    let mut content = Content { format, references: references.collect::<Result<_>>()?, text };
    let parsed = call.state.parse_new(call.subject()?, &content, call.budget).map_err(invalid);

    let normalize = call.flag("normalize") || call.state.normalizes(call.subject()?);
    let parsed = parsed.and_then(|parsed| {
        content.text = parsed.render(normalize).map_err(invalid)?;
        Ok(parsed)
    });
    if normalize {
        content.references.sort();
        content.references.dedup();
    }
    Ok(Candidate { parsed, content })
}

/// The reference with a fixed version. -1 stands for the latest.
fn pinned(
    call: &Call<'_>,
    Reference { name, subject, version }: &Reference,
    format: Format,
) -> Result<Reference> {
    let subject = in_default_context(subject)?;
    let target = match version {
        -1 => call.state.versions(subject).rfind(|version| !version.is_deleted),
        _ => call.state.version(subject, *version).filter(|version| call.shows(version)),
    };

    match target.map(|target| (target.number, target.schema.content.format)) {
        Some((version, found)) if found == format => {
            Ok(Reference { name: name.clone(), subject: subject.to_owned(), version })
        }
        Some((_, found)) => Err(invalid(format!("the reference {name} is {found}, not {format}"))),
        None => Err(invalid(format!(
            "the reference {name} is to version {version} of {subject}, which does not exist"
        ))),
    }
}

/// Rendering can change the nesting and the size. A stored text that is invalid would block the next version.
fn check_stored_text(call: &Call<'_>, content: &Content) -> Result<()> {
    let subject = call.subject()?;
    call.budget.separately(|budget| call.state.parse_new(subject, content, budget)).map(drop).map_err(invalid)
}

fn require_compatible<'a>(
    call: &Call<'_>,
    new: &Parsed,
    earlier: impl Iterator<Item = &'a Version>,
) -> Result<()> {
    let (subject, messages) = (call.subject()?, incompatibilities(call, new, earlier)?);
    if messages.is_empty() {
        return Ok(());
    }

    // Users search for the start of this message, and tests match it.
    let start =
        format!("Schema being registered is incompatible with an earlier schema for subject \"{subject}\"");
    Err(Code::Incompatible.because(format!("{start}. {}", messages.join(". "))))
}

fn id_for(call: &Call<'_>, content: &Content) -> Result<i32> {
    let known = call.state.with_content(content).next().map(|schema| schema.id);
    known
        .or(call.state.highest_id().checked_add(1))
        .ok_or_else(|| not_permitted("All ids are used".to_owned()))
}

/// Checks the id and the version of an import.
fn imported(call: &Call<'_>, content: &Content, id: Option<i32>, number: Option<i32>) -> Result<(i32, i32)> {
    let subject = call.subject()?;
    let (id, number) = id
        .zip(number)
        .ok_or_else(|| not_permitted(format!("{subject} is in import mode, which needs an id")))?;

    if call.state.schema(id).is_some_and(|schema| schema.content != *content) {
        return Err(not_permitted(format!("The id {id} belongs to another schema")));
    }
    if call.state.version(subject, number).is_some_and(|version| version.schema.id != id) {
        return Err(not_permitted(format!("Version {number} of {subject} has another schema")));
    }
    Ok((id, number))
}

/// Registering a soft-deleted schema again removes its old versions.
fn replaced_versions(call: &Call<'_>, content: &Content, number: i32) -> Result<Vec<Record>> {
    let is_replaced =
        |old: &&Version| old.is_deleted && old.number < number && call.state.referrers(old).next().is_none();
    let is_import = call.state.mode(Some(call.subject()?)) == Mode::Import;

    let old = identical(call, content)?.into_iter().filter(|old| !is_import && is_replaced(old));
    Ok(old.flat_map(|old| call.state.tombstones(&old.key())).collect())
}
