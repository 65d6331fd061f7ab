//! Converts a `dev` data directory with three voters, as earlier releases created, to one in which the first node is the only
//! voter.
//!
//! Any of the three may lack committed records. So the first node gets the best metadata log of all ([`choice`]), and the
//! other nodes fetch it from there. Their old logs are kept in `metadata.old`.
//!
//! The process may end at any moment:
//!
//! 1. The new log is written to `metadata.tmp`. The next start removes that.
//! 2. The directory is renamed to `metadata.new`. From now on, the next start goes on with step 3.
//! 3. The logs of all nodes move to `metadata.old`.
//! 4. The new log moves to the first node.

mod choice;

use std::ops::ControlFlow;
use std::path::{Path, PathBuf};
use std::{fs, io};

use controller::StoredLog;
use metadata::{MetadataDelta, MetadataImage};
use protocol::records::Record;
use raft::QuorumState;
use storage::StorageError;
use storage::dirs::{CLUSTER_METADATA_DIR, DirError, LogDir, remove_dir};
use storage::names::PartitionDir;

use self::choice::{Entry, History, Rival};

/// How many of the first nodes were voters.
const VOTERS: usize = 3;

/// Why the directory cannot be used with one voter.
#[derive(Debug, thiserror::Error)]
pub(super) enum MigrationError {
    /// A directory is in use, or cannot be read.
    #[error(transparent)]
    Dir(#[from] DirError),
    /// A file cannot be read, written or moved.
    #[error(transparent)]
    Storage(#[from] StorageError),
    /// Another release has written the metadata.
    #[error(transparent)]
    Unreadable(#[from] controller::Unreadable),
    /// Whichever log is chosen, changes of clients are lost.
    #[error(
        "The metadata in {first} and {other} has diverged, and both contain changes made by clients. An \
         earlier release ran the first node as the only controller although it was missing committed \
         records. Nothing was changed. Choose the node whose metadata to keep, and move \
         {CLUSTER_METADATA_DIR} out of the directories of all other nodes. Topics that exist only in the \
         discarded metadata stay on disk, in directories ending in -stray"
    )]
    Conflict { first: PathBuf, other: PathBuf },
}

/// Migrates `data` if it needs that. `nodes` are the directories of its nodes, beginning with node `first_id`.
///
/// # Errors
///
/// See [`MigrationError`]. No records are lost.
pub(super) fn migrate(data: &Path, nodes: &[PathBuf], first_id: i32) -> Result<(), MigrationError> {
    let (staged, ready) = (data.join("metadata.tmp"), data.join("metadata.new"));
    let is_log_ready = || ready.join(CLUSTER_METADATA_DIR).exists();
    if !is_log_ready() && !nodes.iter().take(VOTERS).any(|node| had_several_voters(node)) {
        return Ok(());
    }
    let dirs = nodes.iter().map(|node| LogDir::open(node)).collect::<Result<Vec<_>, _>>()?;
    if !is_log_ready() {
        remove_dir(&staged)?;
        remove_dir(&ready)?;
        if !stage(&dirs, first_id, &staged)? {
            return Ok(());
        }
        rename(&staged, &ready)?;
    }
    let old = data.join("metadata.old");
    fs::create_dir_all(&old).map_err(StorageError::of("create", &old))?;
    storage::durable::sync_dir(data)?;
    for node in nodes.iter().filter(|node| node.join(CLUSTER_METADATA_DIR).exists()) {
        let mut to = old.join(node.file_name().unwrap_or_default());
        while to.exists() {
            to.as_mut_os_string().push("+");
        }
        rename(&node.join(CLUSTER_METADATA_DIR), &to)?;
    }
    rename(&ready.join(CLUSTER_METADATA_DIR), &nodes[0].join(CLUSTER_METADATA_DIR))?;
    remove_dir(&ready)?;
    tracing::info!(
        "The first node is now the only controller, because --controllers was not given. The previous metadata logs are in {}",
        old.display()
    );
    Ok(())
}

/// Renames durably.
fn rename(from: &Path, to: &Path) -> Result<(), StorageError> {
    fs::rename(from, to).map_err(StorageError::of("rename", from))?;
    [to, from].into_iter().filter_map(Path::parent).try_for_each(storage::durable::sync_dir)
}

/// Whether a node has last run as the only voter. After a migration, its log still begins with several.
pub(super) fn is_only_voter(node: &Path) -> bool {
    let log = StoredLog::list(&node.join(CLUSTER_METADATA_DIR)).ok();
    let voters = log.and_then(|log| log.quorum_state().ok()??.current_voters);
    voters.is_some_and(|voters| voters.len() == 1) || !had_several_voters(node)
}

/// Whether the election state or the first epoch in the log of a node has several voters. This is all that other directories
/// pay. What cannot be read here is reported by the node.
fn had_several_voters(node: &Path) -> bool {
    let Ok(log) = StoredLog::list(&node.join(CLUSTER_METADATA_DIR)) else { return false };
    let mut voters = None;
    let read = log.each(0, |batch| {
        voters = choice::voters_of(batch);
        if voters.is_some() { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
    });
    read.is_ok() && voters > Some(1)
        || log.quorum_state().is_ok_and(|state| choice::has_several(state.as_ref()))
}

/// Writes the log that the first node must have into `staged`. Returns false if all logs can stay as they are.
fn stage(dirs: &[LogDir], first_id: i32, staged: &Path) -> Result<bool, MigrationError> {
    let (mut logs, mut histories) = (Vec::new(), Vec::new());
    for dir in dirs {
        let log_path = dir.path().join(CLUSTER_METADATA_DIR);
        let log = StoredLog::list(&log_path).map_err(StorageError::of("list", &log_path))?;
        histories.push(history(&log, first_id).map_err(StorageError::of("read", &log_path))?);
        logs.push(log);
    }
    if choice::is_settled(&histories) {
        return Ok(false);
    }
    for dir in dirs {
        storage::dirs::check_versions(dir.path())?;
        controller::check_readable(dir.path(), false)?;
    }
    let (node, end) = match choice::rival(&histories) {
        Some(rival) if rival_wins(&rival, dirs, &logs[0])? => {
            // The first node may have sent it records that do not fit its own.
            (rival.node, replay(&logs[rival.node], rival.end)?.1)
        }
        _ => (0, histories[0].end()),
    };
    let from = logs[node].folder();
    tracing::info!(
        "This cluster had several controllers. Continuing with the metadata in {}",
        from.display()
    );
    let leader_epoch = histories.iter().map(History::epoch).max().unwrap_or(0);
    let state = QuorumState { leader_epoch, current_voters: Some(vec![first_id]), ..QuorumState::default() };
    logs[node].copy(end, &state, staged).map_err(StorageError::of("copy", from))?;
    Ok(true)
}

fn history(log: &StoredLog, first_id: i32) -> io::Result<History> {
    let mut entries = Vec::new();
    log.each(0, |batch| {
        entries.push(Entry::of(batch, first_id));
        ControlFlow::Continue(())
    })?;
    Ok(History::new(entries, log.snapshot_before(i64::MAX), log.quorum_state()?))
}

/// Whether the log of the rival replaces that of the first node. If the first node has gone on alone, the log wins
/// under which clients have done something.
fn rival_wins(rival: &Rival, dirs: &[LogDir], first: &StoredLog) -> Result<bool, MigrationError> {
    let Some(alone) = rival.first_alone else { return Ok(true) };
    let (common, _) = replay(first, rival.common_end)?;
    if !alone.has_changes && !alone.has_followers && !has_newer_records(&dirs[..1], &common)? {
        return Ok(true);
    }
    // Brokers that have followed the first node have its newer records.
    if rival.has_changes || !alone.has_followers && has_newer_records(&dirs[1..], &common)? {
        let (first, other) = (dirs[0].path().to_owned(), dirs[rival.node].path().to_owned());
        return Err(MigrationError::Conflict { first, other });
    }
    Ok(false)
}

/// Whether a replica in these directories has records of a later leader epoch than `image` knows.
fn has_newer_records(dirs: &[LogDir], image: &MetadataImage) -> Result<bool, MigrationError> {
    let mut has_newer = false;
    for dir in dirs {
        for (log_path, kind) in dir.partition_dirs()? {
            let PartitionDir::Current(name) = kind else { continue };
            let known = image.topics.by_name(&name.topic).and_then(|topic| topic.partition(name.partition));
            let Some(known) = known else { continue };
            let read = StoredLog::list(&log_path).and_then(|log| {
                log.each(0, |batch| {
                    has_newer |= batch.epoch() > known.leader_epoch;
                    if has_newer { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
                })
            });
            read.map_err(StorageError::of("read", &log_path))?;
        }
    }
    Ok(has_newer)
}

/// Replays the records below `end`, up to the first batch that contradicts the earlier ones. Returns the metadata, and the
/// offset after the last good batch.
fn replay(log: &StoredLog, end: i64) -> Result<(MetadataImage, i64), StorageError> {
    let replayed = || {
        let (mut delta, mut reached) = (MetadataDelta::new(MetadataImage::empty()), 0);
        if let Some(id) = log.snapshot_before(end) {
            let records = log.snapshot_records(id).map_err(io::Error::other)?;
            delta.replay_all(&records).map_err(io::Error::other)?;
            reached = id.offset;
        }
        log.each(reached, |batch| {
            let records: Vec<Record> = choice::records_of(batch).collect();
            if batch.next_offset() > end || delta.replay_all(&records).is_err() {
                return ControlFlow::Break(());
            }
            reached = batch.next_offset();
            ControlFlow::Continue(())
        })?;
        Ok((delta.after().clone(), reached))
    };
    replayed().map_err(StorageError::of("read", log.folder()))
}
