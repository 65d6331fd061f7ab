//! The server's data directories. Snapshots and the transaction log have ZooKeeper's formats, so a directory
//! can move to Apache ZooKeeper and back.
//!
//! The log is synced before any client sees its transactions. A torn write at its end was therefore never
//! acknowledged, and is truncated at the next startup. Corruption anywhere else fails the startup.
//!
//! The folders, each new log and each snapshot are synced with their directories. A start that replays
//! transactions writes a snapshot first, because a killed server may have left them unsynced.

#[cfg(test)]
mod tests;

use std::fs::{self, File, OpenOptions};
use std::io::{self, Write};
use std::path::{Path, PathBuf};

use storage::durable;

use crate::database::Database;
use crate::transaction::{Header, Transaction};
use crate::{log_file, snapshot};

/// The folder inside of `dataDir` and `dataLogDir` that has the files.
const DIR: &str = "version-2";

/// Why the data cannot be read or written.
#[derive(Debug, thiserror::Error)]
#[error("{}: {reason}", path.display())]
pub struct DataError {
    path: PathBuf,
    reason: String,
}

impl DataError {
    fn new(path: &Path, reason: impl ToString) -> Self {
        Self { path: path.to_owned(), reason: reason.to_string() }
    }

    fn of(path: &Path) -> impl Fn(io::Error) -> Self {
        move |error| Self::new(path, error)
    }
}

/// Where the data is, and how much of it to keep.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct DataSettings {
    /// The folder of the snapshots.
    pub(crate) data_dir: PathBuf,
    /// The folder of the log.
    pub(crate) log_dir: PathBuf,
    /// The number of transactions after which a snapshot is written.
    pub(crate) snap_count: usize,
    /// The number of snapshots to keep, with their logs. `None` keeps all.
    pub(crate) retained: Option<usize>,
}

/// The open folders. Only one process can have them.
#[derive(Debug)]
pub(crate) struct DataDir {
    settings: DataSettings,
    log: Option<(PathBuf, File)>,
    /// Transactions since the last snapshot.
    since_snapshot: usize,
    /// These also keep the cleaner of /tmp out of the folders.
    _locks: Vec<File>,
}

/// Locks a folder until the result is dropped.
fn lock(dir: &Path) -> Result<File, DataError> {
    let lock = File::open(dir).map_err(DataError::of(dir))?;
    lock.try_lock()
        .map_err(|_| DataError::new(dir, "another server is using this directory. Stop it first"))?;
    Ok(lock)
}

impl DataDir {
    /// Opens the folders, or makes them, and reads the database.
    ///
    /// # Errors
    ///
    /// Another process uses the folders, a file cannot be read, or the data is not complete.
    pub(crate) fn open(mut settings: DataSettings) -> Result<(Self, Database), DataError> {
        for dir in [&mut settings.data_dir, &mut settings.log_dir] {
            dir.push(DIR);
            durable::create_dir_all(dir).map_err(DataError::of(dir))?;
            // A killed server may have renamed a snapshot without syncing the folder.
            sync_dir(dir)?;
        }

        let mut locks = vec![lock(&settings.data_dir)?];
        let real_path = |dir: &Path| dir.canonicalize().map_err(DataError::of(dir));
        if real_path(&settings.log_dir)? != real_path(&settings.data_dir)? {
            locks.push(lock(&settings.log_dir)?);
        }

        let (database, replayed) = read(&settings)?;
        let is_new = files(&settings.data_dir, "snapshot")?.is_empty();
        if !is_new && files(&settings.log_dir, "log")?.is_empty() {
            // Like Apache ZooKeeper, start anyway: a server without any client leaves no log either.
            tracing::warn!(
                "{} has no transaction log, so the server starts from its last snapshot, which may be outdated or empty. If the \
                 log is in another directory or volume, stop the server and set dataLogDir to it",
                settings.log_dir.display()
            );
        }

        if is_new || replayed > 0 {
            write_snapshot(&settings, &database)?;
        }
        Ok((Self { settings, log: None, since_snapshot: 0, _locks: locks }, database))
    }

    /// Writes transactions to the log, and syncs it.
    ///
    /// # Errors
    ///
    /// The log cannot be written. Then no client may hear of the transactions.
    pub(crate) fn append(&mut self, transactions: &[(Header, Transaction)]) -> Result<(), DataError> {
        let Some((first, _)) = transactions.first() else { return Ok(()) };
        if self.log.is_none() {
            self.log = Some(self.new_log(first.zxid)?);
        }
        let Some((path, log)) = &mut self.log else { return Ok(()) };
        let entries: Vec<u8> = transactions
            .iter()
            .flat_map(|(header, transaction)| log_file::encode(header, transaction))
            .collect();
        log.write_all(&entries).and_then(|()| durable::sync_data(log, path)).map_err(DataError::of(path))?;
        self.since_snapshot += transactions.len();
        Ok(())
    }

    /// Goes on with another database. Its zxid is greater than all in the log, so the next start replays none
    /// of them.
    ///
    /// # Errors
    ///
    /// The snapshot cannot be written.
    pub(crate) fn replace(&mut self, database: &Database) -> Result<(), DataError> {
        write_snapshot(&self.settings, database)?;
        (self.log, self.since_snapshot) = (None, 0);
        Ok(())
    }

    fn new_log(&self, first: i64) -> Result<(PathBuf, File), DataError> {
        let path = self.settings.log_dir.join(format!("log.{first:x}"));
        // Testcontainers for Rust waits for this line.
        tracing::info!("Creating new log file: log.{first:x}");
        let created = durable::options().create_new(true).open(&path);
        let mut log = created.map_err(DataError::of(&path))?;
        log.write_all(log_file::START).map_err(DataError::of(&path))?;
        sync_dir(&self.settings.log_dir)?;
        Ok((path, log))
    }

    /// Whether it is time for a snapshot. If so, the log goes on in a new file, and the caller writes the
    /// snapshot of the present database with [`write_snapshot`].
    pub(crate) fn begin_snapshot(&mut self) -> Option<DataSettings> {
        if self.since_snapshot < self.settings.snap_count {
            return None;
        }
        self.since_snapshot = 0;
        self.log = None;
        Some(self.settings.clone())
    }
}

/// Writes a snapshot, and then deletes old files according to the settings.
///
/// # Errors
///
/// A file cannot be written or deleted. The log still has everything.
pub(crate) fn write_snapshot(settings: &DataSettings, database: &Database) -> Result<(), DataError> {
    let path = settings.data_dir.join(format!("snapshot.{:x}", database.last_zxid));
    durable::replace(&path, &snapshot::encode(database)).map_err(|e| DataError::new(&path, e))?;
    let Some(retained) = settings.retained else { return Ok(()) };
    let snapshots = files(&settings.data_dir, "snapshot")?;
    let superfluous = snapshots.len().saturating_sub(retained);
    let Some((oldest, _)) = snapshots.get(superfluous) else { return Ok(()) };
    let logs = files(&settings.log_dir, "log")?;
    // Only the last log can end in an interrupted write.
    let needed = first_needed(&logs, *oldest);
    for (_, path) in snapshots[..superfluous].iter().chain(&logs[..needed]) {
        fs::remove_file(path).map_err(DataError::of(path))?;
    }
    Ok(())
}

fn sync_dir(dir: &Path) -> Result<(), DataError> {
    durable::sync_dir(dir).map_err(|e| DataError::new(dir, e))
}

/// The files named `PREFIX.ZXID`, by their zxids.
fn files(dir: &Path, prefix: &str) -> Result<Vec<(i64, PathBuf)>, DataError> {
    let mut found = Vec::new();
    for entry in fs::read_dir(dir).map_err(DataError::of(dir))? {
        let path = entry.map_err(DataError::of(dir))?.path();
        let name = path.file_name().unwrap_or_default().to_string_lossy();
        let zxid = name.strip_prefix(prefix).and_then(|rest| rest.strip_prefix('.'));
        if let Some(zxid) = zxid.and_then(|zxid| i64::from_str_radix(zxid, 16).ok()) {
            found.push((zxid, path));
        }
    }
    found.sort();
    Ok(found)
}

/// The place of the first log that can have transactions after this zxid.
fn first_needed(logs: &[(i64, PathBuf)], zxid: i64) -> usize {
    logs.partition_point(|(first, _)| *first <= zxid + 1).saturating_sub(1)
}

/// Reads the newest whole snapshot and the log after it. Also returns the number of transactions from the
/// log.
fn read(settings: &DataSettings) -> Result<(Database, usize), DataError> {
    let mut database = None;
    for (zxid, path) in files(&settings.data_dir, "snapshot")?.into_iter().rev() {
        let file = read_from_disk(&path)?;
        match snapshot::decode(file.into(), zxid) {
            Ok(found) => {
                database = Some(found);
                break;
            }
            Err(e) => tracing::warn!("Skipping the incomplete snapshot {}: {e}", path.display()),
        }
    }

    let mut logs = files(&settings.log_dir, "log")?;
    let Some(mut database) = database else {
        return match logs.first() {
            None => Ok((Database::default(), 0)),
            Some((_, path)) => Err(DataError::new(
                path,
                "found a transaction log but no snapshot for it. Put the uncompressed snapshots into dataDir",
            )),
        };
    };

    let needed = first_needed(&logs, database.last_zxid);
    let last = logs.pop();
    let mut replayed = 0;
    for (_, path) in logs.iter().skip(needed) {
        replayed += replay(path, &mut database, OnTornEnd::Fail)?;
    }
    if let Some((_, path)) = last {
        replayed += replay(&path, &mut database, OnTornEnd::Cut)?;
    }
    Ok((database, replayed))
}

/// Reads a file without trusting the page cache, which may hold writes whose sync has failed.
fn read_from_disk(path: &Path) -> Result<Vec<u8>, DataError> {
    durable::sync_and_verify(path, 0).and_then(|()| fs::read(path)).map_err(DataError::of(path))
}

/// What to do with the rest of an interrupted write.
#[derive(Clone, Copy, PartialEq, Eq)]
enum OnTornEnd {
    /// The newest log: cut it off.
    Cut,
    /// An older log: it was whole when the next one began, so it is damaged.
    Fail,
}

/// Applies the transactions of a log file that the database does not have yet. Returns their number.
fn replay(path: &Path, database: &mut Database, on_torn_end: OnTornEnd) -> Result<usize, DataError> {
    let file = read_from_disk(path)?.into();
    let found = log_file::decode(&file)
        .map_err(|e| DataError::new(path, format!("it contains an unsupported transaction: {e}")))?;

    if found.is_torn && on_torn_end == OnTornEnd::Fail {
        return Err(DataError::new(
            path,
            format!("the log is damaged at byte {}. Restore this file", found.end),
        ));
    }
    if found.entries.is_empty() && on_torn_end == OnTornEnd::Cut {
        // The next transaction creates a log with the same name.
        tracing::warn!("{}: removing a log without a complete transaction", path.display());
        fs::remove_file(path).map_err(DataError::of(path))?;
        return Ok(0);
    }
    if found.is_torn {
        tracing::warn!("{}: truncated an interrupted write at byte {}", path.display(), found.end);
        let log = OpenOptions::new().write(true).open(path).map_err(DataError::of(path))?;
        log.set_len(found.end as u64)
            .and_then(|()| durable::sync_all(&log, path))
            .map_err(DataError::of(path))?;
    }

    let mut replayed = 0;
    for (header, transaction) in &found.entries {
        if header.zxid <= database.last_zxid {
            continue;
        }

        let is_next = header.zxid == database.last_zxid + 1 || header.zxid >> 32 > database.last_zxid >> 32;
        if !is_next {
            let zxid = header.zxid;
            let last = database.last_zxid;
            let reason =
                format!("transactions are missing: 0x{zxid:x} follows 0x{last:x}. Restore the log before it");
            return Err(DataError::new(path, reason));
        }

        database.apply(header, transaction);
        replayed += 1;
    }

    Ok(replayed)
}
