//! Checks a schema against earlier versions, as a compatibility level demands.

use super::call::{Call, Result};
use crate::error::Code;
use crate::record::Level;
use crate::schema::Parsed;
use crate::state::Version;

/// Returns a message for each direction in which the newest incompatible version fails. `earlier` starts with
/// the newest.
pub(super) fn incompatibilities<'a>(
    call: &Call<'_>,
    new: &Parsed,
    earlier: impl Iterator<Item = &'a Version>,
) -> Result<Vec<String>> {
    let (is_backward, is_forward, versions) = match call.state.level(Some(call.subject()?)) {
        Level::None => (false, false, 0),
        Level::Backward => (true, false, 1),
        Level::BackwardTransitive => (true, false, usize::MAX),
        Level::Forward => (false, true, 1),
        Level::ForwardTransitive => (false, true, usize::MAX),
        Level::Full => (true, true, 1),
        Level::FullTransitive => (true, true, usize::MAX),
    };

    let mut messages = Vec::new();
    for Version { number, schema, .. } in earlier.take(versions) {
        let invalid = |why| {
            Code::InvalidSchema.because(format!("Cannot compare the schema with version {number}: {why}. The compatibility level NONE skips this check"))
        };
        let old = call.state.parse(&schema.content, call.budget).map_err(invalid)?;

        if is_backward && let Err(mismatch) = new.can_read(&old, call.budget) {
            messages
                .push(format!("The new schema cannot read data written with version {number}: {mismatch}"));
        }
        if is_forward && let Err(mismatch) = old.can_read(new, call.budget) {
            messages
                .push(format!("Version {number} cannot read data written with the new schema: {mismatch}"));
        }

        call.budget.check().map_err(invalid)?;
        if !messages.is_empty() {
            break;
        }
    }
    Ok(messages)
}
