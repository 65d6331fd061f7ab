//! Finds checkpoints and `meta.properties` of an unknown version, before anything in a log directory is changed.
//!
//! A damaged checkpoint is built again from the logs. One that another release has written must stay as it is.

use std::fs::{self, File};
use std::io::Read;
use std::path::Path;

use super::{CLUSTER_METADATA_DIR, Checkpoint, DirError, MetaProperties};
use crate::leader_epochs::LEADER_EPOCH_FILE;

/// What to do with files that this release cannot read.
pub const UNKNOWN_REMEDY: &str = "Nothing was changed: start the release that wrote this directory";

/// A release writes the same version for all replicas. So a start with many of them need not read each file twice.
const REPLICAS_MAX: usize = 100;

/// Checks the versions of the small files in a log directory. Files that cannot be read are passed over.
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
    let mut start = Vec::new();
    // Opening anything else may block.
    path.is_file().then(|| File::open(path))?.ok()?.take(8).read_to_end(&mut start).ok()?;
    String::from_utf8_lossy(&start).split_once('\n')?.0.trim().parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn another_version_is_refused_and_damage_is_not() {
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
            let refusal = check_versions(dir.path()).unwrap_err().to_string();
            assert!(refusal.contains(&format!("{name}: version 1 is not known")), "{refusal}");
        }
    }
}
