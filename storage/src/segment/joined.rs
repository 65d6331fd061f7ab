//! Remembers that a segment ended where the next one began, so that a gap after it is no work of compaction.
//!
//! Kafka's files have no field for that, and Apache Kafka's cleaner does leave gaps. So the sign is a time that Kafka never
//! reads: the offset index has the modification time 0. Whoever replaces or changes the index removes the sign with it: another
//! cleaner, a truncation, a copy without times. A sign that is missing hides a loss, but never invents one.

use std::fs::{self, File};
use std::path::Path;
use std::time::SystemTime;

use crate::names::FileKind;

/// Gives the sign to the offset index at this path. Only the owner of a file can do that.
pub(crate) fn mark(index: &Path) {
    let marked = File::open(index).and_then(|file| {
        let has_sign = file.metadata()?.modified()? == SystemTime::UNIX_EPOCH;
        if has_sign { Ok(()) } else { file.set_modified(SystemTime::UNIX_EPOCH) }
    });
    if let Err(error) = marked {
        tracing::debug!(index = %index.display(), %error, "cannot set the time of an index");
    }
}

/// Whether the segment has the sign. Some archives give the time 0 to all files, and that is none.
pub(crate) fn is_marked(dir: &Path, base_offset: i64) -> bool {
    let has_no_time = |kind: FileKind| {
        let modified = fs::metadata(dir.join(kind.name(base_offset))).and_then(|file| file.modified());
        modified.is_ok_and(|time| time == SystemTime::UNIX_EPOCH)
    };
    has_no_time(FileKind::Index) && !has_no_time(FileKind::TimeIndex)
}
