//! Deletes subjects and versions. A soft deletion hides a version and keeps its id. Only then can it be
//! deleted permanently.

use super::call::{Call, Reply, Result, reply_after};
use crate::error::Code;
use crate::record::{HIGHEST_ID_SUBJECT, Key, Record, deletion_up_to};
use crate::state::Version;

pub(super) fn subject(call: &Call<'_>) -> Result<Reply> {
    let (subject, is_permanent) = (call.subject()?, call.flag("permanent"));
    let all: Vec<&Version> = call.versions(|_| true)?.collect();
    let live: Vec<&Version> = all.iter().copied().filter(|version| !version.is_deleted).collect();

    let deleted = match (is_permanent, live.is_empty()) {
        (false, false) => &live,
        (true, true) => &all,
        (false, true) => {
            let message =
                format!("Subject '{subject}' was soft deleted. Set permanent=true to delete it permanently");
            return Err(Code::SubjectSoftDeleted.because(message));
        }
        (true, false) => {
            let message =
                format!("Subject '{subject}' must be soft deleted before it is deleted permanently");
            return Err(Code::SubjectNotSoftDeleted.because(message));
        }
    };
    call.require_writable()?;
    deleted.iter().try_for_each(|version| {
        require_unreferenced(call, version, |referrer| *referrer.subject != *subject)
    })?;

    let records = if is_permanent {
        let scope = Some(subject.to_owned());
        let config = call.state.configs.contains_key(&scope).then(|| Key::Config { subject: scope.clone() });
        let mode = call.state.modes.contains_key(&scope).then(|| Key::Mode { subject: scope.clone() });
        removal(call, all.iter().rev().map(|version| version.key()).chain(config).chain(mode))
    } else {
        vec![deletion_up_to(subject, all.last().map_or(0, |last| last.number))]
    };
    reply_after(records, &deleted.iter().map(|version| version.number).collect::<Vec<_>>())
}

pub(super) fn version(call: &Call<'_>) -> Result<Reply> {
    let (is_permanent, is_latest) = (call.flag("permanent"), call.version_number()?.is_none());
    let version = call.version(|version| is_permanent || !is_latest || !version.is_deleted)?;

    let name = format!("Version {} of subject '{}'", version.number, version.subject);
    let records = match (is_permanent, version.is_deleted) {
        (false, false) => vec![Version { is_deleted: true, ..version.clone() }.record()],
        (true, true) => removal(call, [version.key()]),
        (false, true) => {
            let message = format!("{name} was soft deleted. Set permanent=true to delete it permanently");
            return Err(Code::VersionSoftDeleted.because(message));
        }
        (true, false) => {
            let message = format!("{name} must be soft deleted before it is deleted permanently");
            return Err(Code::VersionNotSoftDeleted.because(message));
        }
    };

    call.require_writable()?;
    require_unreferenced(call, version, |_| true)?;
    reply_after(records, &version.number)
}

/// A soft-deleted schema can still be read by its id, so it prevents the permanent deletion of what it refers
/// to.
fn require_unreferenced(call: &Call<'_>, version: &Version, stays: impl Fn(&Version) -> bool) -> Result<()> {
    let mut referrers = call.state.referrers(version).filter(|referrer| stays(referrer));
    match referrers.find(|referrer| !referrer.is_deleted || call.flag("permanent")) {
        None => Ok(()),
        Some(Version { subject, number, .. }) => Err(Code::StillReferenced.because(format!(
            "Version {} of subject '{}' is referenced by version {number} of subject '{subject}'",
            version.number, version.subject
        ))),
    }
}

/// After compaction, nothing else would keep the ids of these versions from being issued again.
fn removal(call: &Call<'_>, keys: impl IntoIterator<Item = Key>) -> Vec<Record> {
    let tombstones = keys.into_iter().flat_map(|key| call.state.tombstones(&key));
    std::iter::once(deletion_up_to(HIGHEST_ID_SUBJECT, call.state.highest_id())).chain(tombstones).collect()
}
