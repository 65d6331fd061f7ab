//! The temporary data directory of `minikafka dev`, which is deleted on exit.
//!
//! A killed process leaves its directory behind, and the next process to start deletes it. A directory is
//! locked while it is in use, so the directory of a running process is never deleted. Three more rules make
//! this safe:
//!
//! - A directory is deleted only if it has a generated name and a marker file, because users may choose
//!   similar names for their own directories.
//! - A process locks its new directory before writing to it. If another process deletes the directory before
//!   it is locked, the process creates a new one.
//! - A directory is renamed before it is deleted, so the remains of an interrupted deletion are recognizable.

use std::fs::{self, DirBuilder};
use std::io;
use std::os::unix::fs::DirBuilderExt;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::thread::{self, JoinHandle};

use storage::StorageError;
use storage::dirs::{DirError, LogDir};
use storage::durable::ThrowAway;
use uuid::Uuid;

const PREFIX: &str = "minikafka-dev-";
/// An empty file that marks a directory as created by `dev`.
const MARKER: &str = ".temporary";
/// The name suffix of a directory that is being deleted.
const REMOVED: &str = ".removed";

/// A directory that is deleted on drop. Its files are never synced to disk.
pub(crate) struct TemporaryDir {
    path: PathBuf,
    _unsynced: ThrowAway,
    /// The thread that deletes the leftovers of killed processes.
    sweeper: Option<JoinHandle<()>>,
    /// See [`TemporaryDir::remove_after_a_kill`].
    remover: Option<Child>,
}

impl TemporaryDir {
    /// Creates a directory in the system's temporary directory, and returns it with its lock. The leftovers
    /// of killed processes are deleted in the background, so that they do not delay the startup.
    ///
    /// # Errors
    ///
    /// The directory cannot be created.
    pub(crate) fn create(random_id: impl Fn() -> Uuid) -> Result<(Self, LogDir), DirError> {
        let parent = std::env::temp_dir();
        loop {
            let path = parent.join(format!("{PREFIX}{}", random_id().simple()));
            // `LogDir::open` would also create the directory, but with an fsync that takes milliseconds.
            let made = DirBuilder::new().mode(0o700).create(&path);
            made.map_err(|source| {
                DirError::Io(StorageError { operation: "create", path: path.clone(), source })
            })?;

            match LogDir::open(&path) {
                Ok(lock) if path.join(".lock").exists() => {
                    let marker = path.join(MARKER);
                    let mut dir = Self::at(path);
                    fs::write(&marker, "").map_err(StorageError::of("create", &marker))?;
                    // If the thread cannot be spawned, the next run deletes the leftovers.
                    dir.sweeper = thread::Builder::new().spawn(move || remove_leftovers(&parent)).ok();
                    return Ok((dir, lock));
                }
                // Another process mistook the new directory for a leftover. Retry with a new name.
                Ok(_) | Err(DirError::Locked(_)) => {}
                Err(e) => return Err(e),
            }
        }
    }

    fn at(path: PathBuf) -> Self {
        Self { _unsynced: ThrowAway::at(&path), path, sweeper: None, remover: None }
    }

    /// Starts a shell that deletes the directory if this process exits without doing so, as a test does on
    /// Ctrl-C. The shell detects the exit when its pipe from this process closes. It runs in its own process
    /// group, so that Ctrl-C does not reach it. If no shell is available, the next run deletes the directory.
    pub(crate) fn remove_after_a_kill(&mut self) {
        let mut shell = Command::new("sh");
        shell.args(["-c", r#"read -r line; rm -rf -- "$0""#]).arg(&self.path).process_group(0);
        self.remover = shell.stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::null()).spawn().ok();
    }

    /// The path of the directory.
    pub(crate) fn path(&self) -> &Path {
        &self.path
    }
}

impl Drop for TemporaryDir {
    fn drop(&mut self) {
        drop(self.sweeper.take().map(JoinHandle::join));
        if let Err(e) = remove(&self.path)
            && self.path.exists()
        {
            tracing::warn!("The temporary directory {} could not be removed: {e}", self.path.display());
        }
        if let Some(mut remover) = self.remover.take() {
            // These calls fail only if the shell has already exited.
            let _ = remover.kill().and_then(|()| remover.wait());
        }
    }
}

/// Deletes an unused directory. Renaming it first lets a later run finish an interrupted deletion.
fn remove(path: &Path) -> io::Result<()> {
    let mut removed = path.as_os_str().to_owned();
    removed.push(REMOVED);
    fs::rename(path, &removed)?;
    fs::remove_dir_all(removed)
}

/// Whether [`TemporaryDir::create`] could have chosen this name.
fn is_generated(name: &str) -> bool {
    let id = name.strip_suffix(REMOVED).unwrap_or(name).strip_prefix(PREFIX);
    id.is_some_and(|id| id.len() == uuid::fmt::Simple::LENGTH && Uuid::try_parse(id).is_ok())
}

/// Deletes the directories of killed processes.
fn remove_leftovers(parent: &Path) {
    let Ok(entries) = fs::read_dir(parent) else { return };
    for entry in entries.flatten() {
        let (name, path) = (entry.file_name(), entry.path());
        let Some(name) = name.to_str().filter(|name| is_generated(name)) else { continue };
        // Ignore errors, such as for another user's directory. A later run tries again.
        if name.ends_with(REMOVED) {
            drop(fs::remove_dir_all(path));
        } else if path.join(MARKER).is_file()
            && let Ok(_lock) = LogDir::open(&path)
        {
            drop(remove(&path));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cleanup_deletes_only_abandoned_temporary_directories_of_dev() {
        let parent = tempfile::tempdir().unwrap();
        let generated = |id: u8, end: &str| parent.path().join(format!("{PREFIX}{id:032x}{end}"));
        let [leftover, live, unmarked] = [1, 2, 3].map(|id| generated(id, ""));
        let [renamed, similar] =
            ["logs", "logs.removed"].map(|end| parent.path().join(format!("{PREFIX}{end}")));
        // An interrupted deletion may already have deleted the marker.
        let half_removed = generated(4, REMOVED);
        fs::create_dir_all(half_removed.join("topic-0")).unwrap();
        for marked in [&leftover, &live, &renamed, &similar] {
            drop(LogDir::open(marked).unwrap());
            fs::write(marked.join(MARKER), "").unwrap();
        }
        drop(LogDir::open(&unmarked).unwrap());
        let lock = LogDir::open(&live).unwrap();
        remove_leftovers(parent.path());
        assert!(!half_removed.exists() && !leftover.exists() && live.exists());
        drop(lock);
        drop(TemporaryDir::at(live.clone()));
        assert!(unmarked.exists() && renamed.exists() && similar.exists());
        assert_eq!(fs::read_dir(parent.path()).unwrap().count(), 3, "only those of the user are left");
    }
}
