//! Remembers where the segment after a cleaned one begins. So a start can tell a lost segment from removed records.
//!
//! Kafka's files have no field for that, and a batch without records at the end of the segment would stop kafkajs. So the sign
//! is a time that Kafka never reads: the modification time of the offset index, in seconds since 1970, is the number of offsets
//! between the two segments. Whoever replaces or changes the index removes the sign with it: another cleaner, a truncation, a copy
//! without times. A sign that is missing hides a loss, but never invents one.

use std::fs::{self, File};
use std::path::Path;
use std::time::{Duration, SystemTime};

use crate::names::FileKind;

/// A larger gap gets no sign. As a time, this is in 1985.
const GAP_MAX: u64 = 500_000_000;

/// Gives the offset index at this path the sign for a gap of so many offsets. Only the owner of a file can do that.
pub(crate) fn mark(index: &Path, gap: i64) {
    let Some(gap) = u64::try_from(gap).ok().filter(|gap| *gap <= GAP_MAX) else { return };
    let sign = SystemTime::UNIX_EPOCH + Duration::from_secs(gap);
    let marked = File::open(index)
        .and_then(|file| if file.metadata()?.modified()? == sign { Ok(()) } else { file.set_modified(sign) });
    if let Err(error) = marked {
        tracing::debug!(index = %index.display(), %error, "cannot set the time of an index");
    }
}

/// The gap that the sign of a segment tells. Some archives and some clocks give all files an early time, and that is no sign.
pub(crate) fn marked_gap(dir: &Path, base_offset: i64) -> Option<i64> {
    let early = |kind: FileKind| {
        let modified = fs::metadata(dir.join(kind.name(base_offset))).ok()?.modified().ok()?;
        Some(modified.duration_since(SystemTime::UNIX_EPOCH).ok()?.as_secs()).filter(|at| *at <= GAP_MAX)
    };
    early(FileKind::Index).filter(|_| early(FileKind::TimeIndex).is_none()).map(u64::cast_signed)
}
