//! Detects checkpoints and `meta.properties` with an unknown version, before anything in a log directory is
//! changed.
//!
//! A damaged checkpoint is normally rebuilt from the logs. A checkpoint with an unknown version must not be
//! rebuilt, because a newer release may have written it.

use std::fs::{self, File};
use std::io::Read;
use std::path::Path;

use super::{CLUSTER_METADATA_DIR, Checkpoint, DirError, MetaProperties};
use crate::leader_epochs::LEADER_EPOCH_FILE;

/// The advice in errors about files that this release cannot read.
pub const UNKNOWN_REMEDY: &str = "Nothing was changed: start the release that wrote this directory";

/// How many replicas to check. A release writes the same version for all of them, so a sample is enough and
/// keeps startup fast.
const REPLICAS_MAX: usize = 100;

/// Checks the versions of the small files in a log directory. Unreadable files are skipped.
pub fn check_versions(dir: &Path) -> Result<(), DirError> {
    if let Err(error @ DirError::Malformed { .. }) = MetaProperties::read(dir) {
        return Err(error);
    }

    let metadata = dir.join(CLUSTER_METADATA_DIR);
    let of_dir = Checkpoint::ALL.map(|kind| dir.join(kind.file_name()));
    let of_metadata =
        [Checkpoint::RecoveryPoint.file_name(), LEADER_EPOCH_FILE].map(|name| metadata.join(name));
    let replicas = fs::read_dir(dir).into_iter().flatten().flatten().take(REPLICAS_MAX);
    let of_replicas = replicas.map(|replica| replica.path().join(LEADER_EPOCH_FILE));

    for path in of_dir.into_iter().chain(of_metadata).chain(of_replicas) {
        if let Some(version) = version_of(&path).filter(|version| *version != 0) {
            let reason = format!(
                "version {version} is not known. {UNKNOWN_REMEDY}. If the file is damaged instead, remove it"
            );
            return Err(DirError::Malformed { path, reason });
        }
    }
    Ok(())
}

/// The number in the first line of a checkpoint.
fn version_of(path: &Path) -> Option<u16> {
    // Opening anything but a regular file could block.
    if !path.is_file() {
        return None;
    }

    let mut start = Vec::new();
    File::open(path).ok()?.take(8).read_to_end(&mut start).ok()?;
    String::from_utf8_lossy(&start).split_once('\n')?.0.trim().parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A damaged checkpoint passes the check.
    #[test]
    fn version_check_rejects_an_unknown_checkpoint_version() {
        for name in
            ["replication-offset-checkpoint", "cleaner-offset-checkpoint", "t-0/leader-epoch-checkpoint"]
        {
            let dir = tempfile::tempdir().unwrap();
            fs::create_dir(dir.path().join("t-0")).unwrap();
            for text in ["0\n0\n", "", "1", "\0\0\0\0", "x\n1\n"] {
                fs::write(dir.path().join(name), text).unwrap();
                check_versions(dir.path()).unwrap();
            }
            fs::write(dir.path().join(name), "1\n0\n").unwrap();
            let message = check_versions(dir.path()).unwrap_err().to_string();
            assert!(message.contains(&format!("{name}: version 1 is not known")), "{message}");
        }
    }
}
