//! Converts a `dev` data directory with three voters, so that the first node is the only voter
//! (`--controllers 1`).
//!
//! Any of the three voters may lack committed records. The first node therefore gets the most complete
//! metadata log ([`choice`]), and the other nodes fetch it from the first. The old logs are kept in
//! `metadata.old`.
//!
//! The steps are ordered so that the process can be killed at any point:
//!
//! 1. Write the new log to `metadata.tmp`. After an interruption, the next run deletes it and starts over.
//! 2. Rename that directory to `metadata.new`. After an interruption from here on, the next run resumes at
//!    step 3.
//! 3. Move the logs of all nodes to `metadata.old`.
//! 4. Move the new log to the first node.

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

/// The number of voters in the old quorum. They were the first nodes.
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
    /// The metadata was written by an incompatible release.
    #[error(transparent)]
    Unreadable(#[from] controller::Unreadable),
    /// The logs have diverged, and choosing either would lose changes made by clients.
    #[error(
        "The metadata in {first} and {other} has diverged, and both contain changes made by clients. An \
         earlier release ran the first node as the only controller although it was missing committed \
         records. Nothing was changed. Choose the node whose metadata to keep, and move \
         {CLUSTER_METADATA_DIR} out of the directories of all other nodes. Topics that exist only in the \
         discarded metadata stay on disk, in directories ending in -stray"
    )]
    Conflict { first: PathBuf, other: PathBuf },
}

/// Migrates `data` if necessary. `nodes` are the directories of its nodes, starting with node `first_id`.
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

    // Lock the directories, so that no running node has its log moved.
    let dirs = nodes.iter().map(|node| LogDir::open(node)).collect::<Result<Vec<_>, _>>()?;

    // Steps 1 and 2: stage the new log. The rename commits the migration.
    if !is_log_ready() {
        remove_dir(&staged)?;
        remove_dir(&ready)?;
        if !stage(&dirs, first_id, &staged)? {
            return Ok(());
        }
        rename(&staged, &ready)?;
    }

    // Step 3: move the old logs away, without overwriting those of an earlier migration.
    let old = data.join("metadata.old");
    storage::durable::create_dir_all(&old).map_err(StorageError::of("create", &old))?;
    storage::durable::sync_dir(data)?;
    for node in nodes.iter().filter(|node| node.join(CLUSTER_METADATA_DIR).exists()) {
        let mut to = old.join(node.file_name().unwrap_or_default());
        while to.exists() {
            to.as_mut_os_string().push("+");
        }
        rename(&node.join(CLUSTER_METADATA_DIR), &to)?;
    }

    // Step 4: give the first node the new log.
    rename(&ready.join(CLUSTER_METADATA_DIR), &nodes[0].join(CLUSTER_METADATA_DIR))?;
    remove_dir(&ready)?;
    tracing::info!(
        "The first node is now the only controller. The previous metadata logs are in {}",
        old.display()
    );
    Ok(())
}

/// Renames durably.
fn rename(from: &Path, to: &Path) -> Result<(), StorageError> {
    fs::rename(from, to).map_err(StorageError::of("rename", from))?;
    [to, from].into_iter().filter_map(Path::parent).try_for_each(storage::durable::sync_dir)
}

/// Whether the cluster in `data` last ran with three voters, and no conversion has been committed since. If
/// only one voter still has its log, the other two could elect a leader without it, so it must be converted.
pub(super) fn has_three_voters(data: &Path, nodes: &[PathBuf]) -> bool {
    let first = &nodes[0];
    let has_converted =
        first.join(CLUSTER_METADATA_DIR).join("quorum-state").exists() && is_only_voter(first);
    let is_converting = data.join("metadata.new").join(CLUSTER_METADATA_DIR).exists();
    !has_converted
        && !is_converting
        && nodes.iter().take(VOTERS).filter(|node| !is_only_voter(node)).count() > VOTERS / 2
}

/// Whether a node last ran as the only voter. If its quorum state lists one voter, the log is not consulted,
/// because the first epoch of a migrated log still has several voters.
pub(super) fn is_only_voter(node: &Path) -> bool {
    let log = StoredLog::list(&node.join(CLUSTER_METADATA_DIR)).ok();
    let voters = log.and_then(|log| log.quorum_state().ok()??.current_voters);
    voters.is_some_and(|voters| voters.len() == 1) || !had_several_voters(node)
}

/// Whether a node's quorum state, or the first epoch in its log, has several voters. If no migration is
/// needed, [`migrate`] reads nothing beyond this check. Read errors are ignored, because the node reports
/// them at startup.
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

/// Writes the first node's new log to `staged`. Returns false if no log has to change.
fn stage(dirs: &[LogDir], first_id: i32, staged: &Path) -> Result<bool, MigrationError> {
    let (mut logs, mut histories) = (Vec::new(), Vec::new());
    for dir in dirs {
        let log_path = dir.path().join(CLUSTER_METADATA_DIR);
        let log = StoredLog::list(&log_path).map_err(StorageError::of("list", &log_path))?;
        histories.push(history(&log, first_id).map_err(StorageError::of("read", &log_path))?);
        logs.push(log);
    }
    if choice::is_converged(&histories) {
        return Ok(false);
    }

    // Do not rewrite files whose format this release may misread.
    for dir in dirs {
        storage::dirs::check_versions(dir.path())?;
        controller::check_readable(dir.path(), false)?;
    }

    // Choose the log to keep, and the offset to copy it up to. The candidates are the first node and the
    // rival, another node with possibly committed records that the first node lacks.
    let (node, end) = match choice::rival(&histories) {
        Some(rival) if rival_wins(&rival, dirs, &logs[0])? => {
            // Stop before any records that the rival fetched from the first node and that contradict its own.
            (rival.node, replay(&logs[rival.node], rival.end)?.1)
        }
        _ => (0, histories[0].end()),
    };
    let from = logs[node].dir();
    tracing::info!(
        "This cluster had several controllers. Continuing with the metadata in {}",
        from.display()
    );

    // Use the highest epoch of any node, so that the next election's epoch is new to all of them.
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

/// Whether the rival's log replaces the first node's. If the first node has already run as the only voter,
/// the logs have diverged, and the log with client activity wins. Fails if both have client activity.
fn rival_wins(rival: &Rival, dirs: &[LogDir], first: &StoredLog) -> Result<bool, MigrationError> {
    let Some(alone) = rival.first_alone else { return Ok(true) };
    let (common, _) = replay(first, rival.common_end)?;
    if !alone.has_changes && !alone.has_followers && !has_newer_records(&dirs[..1], &common)? {
        return Ok(true);
    }

    // The first node's log has client activity, so check whether the rival's has any too. Partition data from
    // a newer leader epoch on another broker counts as such activity, unless other brokers have followed the
    // first node. In that case, they may have just replicated the data from the first node.
    if rival.has_changes || !alone.has_followers && has_newer_records(&dirs[1..], &common)? {
        let (first, other) = (dirs[0].path().to_owned(), dirs[rival.node].path().to_owned());
        return Err(MigrationError::Conflict { first, other });
    }
    Ok(false)
}

/// Whether a replica in these directories has records from a later leader epoch than the one in `image`.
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

/// Replays the records below `end`, up to the first batch that contradicts the earlier ones. Returns the
/// metadata, and the offset after the last good batch.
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
    replayed().map_err(StorageError::of("read", log.dir()))
}
