//! Finds the schema of a request among the versions of its subject.

use uuid::Uuid;

use super::call::{Call, Result};
use crate::record::Mode;
use crate::schema::{Format, Parsed};
use crate::state::{Content, Schema, Version};

/// The subject's versions that have exactly this content.
pub(super) fn identical<'a>(call: &Call<'a>, content: &Content) -> Result<Vec<&'a Version>> {
    let (state, subject) = (call.state, call.subject()?);
    let mut versions =
        Vec::from_iter(state.with_content(content).flat_map(|schema| state.uses_in(schema.id, subject)));
    versions.sort_by_key(|version| version.number);
    Ok(versions)
}

/// The newest wanted version with this content, or else with another spelling of it. So each id that was
/// issued for a spelling stays the answer to that spelling.
pub(super) fn find<'a>(
    call: &Call<'a>,
    content: &Content,
    parsed: Option<&Parsed>,
    is_candidate: impl Fn(&&Version) -> bool,
) -> Result<Option<&'a Version>> {
    let (subject, found) = (call.subject()?, identical(call, content)?.into_iter().rfind(&is_candidate));
    if found.is_some() || content.format == Format::Json || call.state.mode(Some(subject)) == Mode::Import {
        return Ok(found);
    }

    // A generated Java class has the types of its references written out.
    let may_be_inlined = content.format == Format::Avro && content.references.is_empty();
    let Some(expected) = parsed.and_then(fingerprint) else { return Ok(None) };
    Ok(call.state.versions(subject).filter(is_candidate).rfind(|Version { schema, .. }| {
        schema.content.format == content.format
            && (may_be_inlined || schema.content.references == content.references)
            && stored_fingerprint(call, schema) == Some(expected)
    }))
}

fn fingerprint(parsed: &Parsed) -> Option<Uuid> {
    Some(Uuid::new_v5(&Uuid::nil(), parsed.canonical().ok()?.as_bytes()))
}

fn stored_fingerprint(call: &Call<'_>, schema: &Schema) -> Option<Uuid> {
    if let Some(known) = schema.fingerprint.get() {
        return *known;
    }

    let parsed = call.budget.separately(|budget| call.state.parse(&schema.content, budget));
    call.budget.check().ok()?;
    *schema.fingerprint.get_or_init(|| fingerprint(&parsed.ok()?))
}
