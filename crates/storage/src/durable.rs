//! Syncs files and directories, and replaces files atomically.
//!
//! All syncs of this crate are controlled by this module, which skips them inside a [`ThrowAway`] directory.
//!
//! What this module creates gives other users no rights. The umask decides about the group, because
//! containers run as any user of group 0.

use std::fs::{self, DirBuilder, File};
use std::io::{self, Write};
use std::os::fd::AsFd;
use std::os::unix::fs::{DirBuilderExt, FileExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::sync::{PoisonError, RwLock};

use crate::error::StorageError;
use crate::platform;

/// The size of the chunks that [`sync_and_verify`] evicts and compares. The kernel evicts only whole folios
/// (groups of pages), so this is a multiple of the folio size.
const VERIFY_CHUNK_BYTES: u64 = 4 << 20;

const DIR_MODE: u32 = 0o770;
const FILE_MODE: u32 = 0o660;

static THROW_AWAY: RwLock<Vec<PathBuf>> = RwLock::new(Vec::new());

/// Marks a temporary directory that does not outlive the process. While this value exists, syncs of files in
/// that directory are skipped.
#[derive(Debug)]
pub struct ThrowAway(PathBuf);

impl ThrowAway {
    /// Disables syncs for all paths that start with `root`. Paths are compared literally, without resolving
    /// links.
    pub fn at(root: &Path) -> Self {
        THROW_AWAY.write().unwrap_or_else(PoisonError::into_inner).push(root.to_owned());
        Self(root.to_owned())
    }
}

impl Drop for ThrowAway {
    fn drop(&mut self) {
        THROW_AWAY.write().unwrap_or_else(PoisonError::into_inner).retain(|root| *root != self.0);
    }
}

/// Whether the file or directory at `path` must survive a machine crash, that is, whether it is outside all
/// [`ThrowAway`] directories.
pub fn is_persistent(path: &Path) -> bool {
    !THROW_AWAY.read().unwrap_or_else(PoisonError::into_inner).iter().any(|root| path.starts_with(root))
}

/// Calls [`File::sync_all`], unless `path` (the file or its directory) is in a throwaway directory.
pub fn sync_all(file: &File, path: &Path) -> io::Result<()> {
    if is_persistent(path) { file.sync_all() } else { Ok(()) }
}

/// Calls [`File::sync_data`], unless `path` (the file or its directory) is in a throwaway directory.
pub fn sync_data(file: &File, path: &Path) -> io::Result<()> {
    if is_persistent(path) { file.sync_data() } else { Ok(()) }
}

/// Syncs a file written by an earlier process, and makes sure that the disk matches the page cache from the
/// position `from` on.
///
/// After a failed sync, Linux marks the unwritten pages as clean but keeps them in the page cache, so later
/// syncs skip them. To find such pages, this function reads each chunk from the cache, evicts it, and reads
/// it again from the disk. If the two differ, it writes the cached copy to the file again. Evicting the pages
/// without this comparison would lose their data.
pub fn sync_and_verify(path: &Path, from: u64) -> io::Result<()> {
    if !is_persistent(path) {
        return Ok(());
    }

    // Sync first, because dirty pages cannot be evicted. Retry once after an error, because it may only be
    // the delayed report of an earlier failed write. The comparison below finds and repairs such a write.
    let file = File::open(path)?;
    file.sync_data().or_else(|_| file.sync_data())?;

    let size = file.metadata()?.len();
    let mut cached = Vec::new();
    let mut on_disk = Vec::new();
    for position in (from - from % VERIFY_CHUNK_BYTES..size).step_by(VERIFY_CHUNK_BYTES as usize) {
        let length = (size - position).min(VERIFY_CHUNK_BYTES) as usize;
        cached.resize(length, 0);
        on_disk.resize(length, 0);
        file.read_exact_at(&mut cached, position)?;
        platform::evict(file.as_fd(), position, VERIFY_CHUNK_BYTES)?;

        // Depending on the file system, a lost write reads as zeros or fails.
        if file.read_exact_at(&mut on_disk, position).is_err() || on_disk != cached {
            tracing::warn!(path = %path.display(), position, "writing data again that a failed sync left only in the page cache");
            let writable = File::options().write(true).open(path)?;
            writable.write_all_at(&cached, position)?;
            writable.sync_data()?;
        }
    }
    Ok(())
}

/// The options for opening a file that may have to be created.
pub fn options() -> fs::OpenOptions {
    let mut options = File::options();
    options.write(true).mode(FILE_MODE);
    options
}

/// Like [`File::create`].
pub fn create(path: impl AsRef<Path>) -> io::Result<File> {
    options().create(true).truncate(true).open(path)
}

/// Replaces the file at `path`: writes `<path>.tmp`, syncs it, renames it, and syncs the directory.
///
/// After a crash the file has either the old or the new content.
pub fn replace(path: &Path, content: &[u8]) -> Result<(), StorageError> {
    let mut temporary = path.as_os_str().to_owned();
    temporary.push(".tmp");
    let temporary = PathBuf::from(temporary);

    let mut file = create(&temporary).map_err(StorageError::of("create", &temporary))?;
    file.write_all(content).map_err(StorageError::of("write", &temporary))?;
    sync_all(&file, path).map_err(StorageError::of("sync", &temporary))?;
    drop(file);

    fs::rename(&temporary, path).map_err(StorageError::of("rename", &temporary))?;
    match path.parent() {
        Some(parent) => sync_dir(parent),
        None => Ok(()),
    }
}

/// Creates one directory, without a sync.
pub fn create_dir(path: &Path) -> io::Result<()> {
    DirBuilder::new().mode(DIR_MODE).create(path)
}

/// Creates a directory and its missing parents, and syncs the parent of each one that it creates.
pub fn create_dir_all(path: &Path) -> io::Result<()> {
    let missing: Vec<&Path> = path.ancestors().take_while(|dir| !dir.is_dir()).collect();
    DirBuilder::new().recursive(true).mode(DIR_MODE).create(path)?;

    // The parent of a relative path like `data` is the empty path, which cannot be opened. Joining it to `.`
    // fixes that.
    let mut parents = missing.iter().filter(|dir| is_persistent(dir)).filter_map(|dir| dir.parent());
    parents.try_for_each(|parent| File::open(Path::new(".").join(parent))?.sync_all())
}

/// Syncs a directory, so that creations, renames and deletions in it survive a crash.
pub fn sync_dir(path: &Path) -> Result<(), StorageError> {
    if !is_persistent(path) {
        return Ok(());
    }

    // The parent of a bare file name is the empty path, which cannot be opened.
    let path = if path.as_os_str().is_empty() { Path::new(".") } else { path };
    let dir = File::open(path).map_err(StorageError::of("open", path))?;
    dir.sync_all().map_err(|e| StorageError::of("sync", path)(e).lasting())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parent_of_a_bare_file_name_can_be_synced() {
        sync_dir(Path::new("server.properties").parent().unwrap()).unwrap();
    }

    #[test]
    fn syncs_are_skipped_only_inside_a_throw_away_directory() {
        let persistence =
            || ["/gone/a", "/gone/a/1/x.log", "/gone/ab", "/gone"].map(|path| is_persistent(Path::new(path)));
        let root = ThrowAway::at(Path::new("/gone/a"));
        assert_eq!(persistence(), [false, false, true, true]);
        drop(root);
        assert_eq!(persistence(), [true; 4]);
    }
}
