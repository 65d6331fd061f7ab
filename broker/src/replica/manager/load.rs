//! Opens a node's logs at startup, on several threads.
//!
//! A node with many logs may open some of them lazily ([`super::unopened`]).

use std::collections::{BTreeMap, HashMap, HashSet};
use std::convert::Infallible;
use std::path::PathBuf;
use std::sync::{Arc, Mutex};
use std::time::Instant;

use metadata::image::MetadataImage;
use metadata::partition::{LeaderRecoveryState, NO_LEADER, PartitionRegistration};
use storage::dirs::{Checkpoint, read_partition_metadata, remove_dir};
use storage::names::PartitionDir;
use storage::{Log, LogConfig, OpenArgs, OpenError, RecoveryReport, StorageError, TopicPartition};
use uuid::Uuid;

use crate::blocking::disk_wait::DiskWait;
use crate::blocking::on_threads;
use crate::clock;
use crate::metadata_cache::{GROUP_METADATA_TOPIC, SHARE_STATE_TOPIC, TRANSACTION_STATE_TOPIC};
use crate::replica::dir_state::{DirState, LastState};
use crate::replica::loss::Loss;
use crate::replica::manager::ReplicaManager;
use crate::replica::manager::stray_folders::{Stray, Strays};
use crate::replica::partition::FoundLog;

/// The topic of the metadata log, whose partition directory belongs to the controller.
const METADATA_TOPIC: &str = "__cluster_metadata";
/// One thread is used to open each group of this many logs, up to one thread per CPU.
const LOGS_PER_THREAD: usize = 64;
/// Startup opens at least this many logs, even if all of them could be opened lazily. This takes little time,
/// and it makes the startup fail if a newer release has written these logs in an unknown format.
pub(super) const OPENED_AT_ONCE: usize = 500;

type Logs = HashMap<TopicPartition, Vec<FoundLog>>;

/// The logs that were found in the log directories at startup.
#[derive(Default)]
pub(crate) struct Loaded {
    /// The opened logs, by partition. A partition can have several ([`super::duplicates`]).
    pub(crate) logs: Logs,
    /// The logs that have not been opened yet. This is empty unless the node has a single log directory and
    /// was shut down cleanly.
    pub(crate) unopened: BTreeMap<TopicPartition, ClosedLog>,
    /// The future logs of interrupted moves between log directories.
    pub(crate) copies: HashMap<TopicPartition, ClosedLog>,
    pub(super) strays: Strays,
    /// The directories of deleted replicas.
    pub(super) deleted: Vec<PathBuf>,
    /// The broker epoch at the last stop, if it was clean in every directory.
    pub(super) clean_epoch: Option<i64>,
    /// Whether any log has lost records that had already been synced to disk.
    pub(super) has_lost: bool,
    /// The error message for a log that has a valid batch in a format that this release cannot read. If this
    /// is set, the broker must not start.
    pub(crate) unknown_format: Option<String>,
}

impl Loaded {
    /// Whether the metadata image contains the partition of every log that is still unopened.
    pub(crate) fn is_known_to(&self, image: &MetadataImage) -> bool {
        self.unopened.keys().rev().all(|name| registration(image, name).is_some())
    }

    /// Opens the unopened logs, except those that can wait until their first use ([`may_wait`]).
    pub(crate) fn open_urgent(
        &mut self,
        dirs: &[DirState],
        config: &Arc<LogConfig>,
        image: &MetadataImage,
        node_id: i32,
    ) {
        let urgent = self.unopened.extract_if(.., |name, _| !may_wait(image, name, node_id));
        let urgent: Vec<_> = urgent.map(|(_, log)| log).collect();
        self.open(dirs, &urgent, config);
    }

    fn open(&mut self, dirs: &[DirState], closed: &[ClosedLog], config: &Arc<LogConfig>) {
        let opened = open_all(closed, config);
        for (log_dir, error) in &opened.failed {
            if storage::is_unknown_format(&**error) {
                self.unknown_format.get_or_insert_with(|| error.to_string());
            } else {
                take_offline(&dirs[*log_dir], error);
            }
        }

        self.logs.extend(opened.logs);
        self.has_lost |= opened.has_lost;
    }

    /// The broker epoch at the last shutdown, if that was clean in every directory and no records have gone
    /// missing since. Otherwise -1 (KIP-966).
    pub(crate) fn previous_broker_epoch(&self) -> i64 {
        if self.clean_epoch.is_some() && self.has_lost {
            tracing::error!(
                "records have gone missing since the last clean shutdown, so other replicas must take over leadership"
            );
        }
        previous_epoch(self.clean_epoch, self.has_lost)
    }
}

/// A log on the disk that is not open, with the arguments to open it.
#[derive(Clone, Debug)]
pub(crate) struct ClosedLog {
    pub(crate) name: TopicPartition,
    pub(crate) path: PathBuf,
    pub(crate) log_dir: usize,
    pub(crate) args: OpenArgs,
}

impl ClosedLog {
    /// The offset that the given checkpoint file had for this log at startup.
    pub(super) fn checkpoint(&self, kind: Checkpoint) -> Option<i64> {
        match kind {
            Checkpoint::RecoveryPoint => Some(self.args.recovery_point),
            Checkpoint::HighWatermark => Some(self.args.high_watermark),
            Checkpoint::LogStart => Some(self.args.log_start_offset).filter(|offset| *offset > 0),
            Checkpoint::Cleaner => Some(self.args.clean_offset).filter(|offset| *offset > 0),
        }
    }
}

fn registration<'a>(image: &'a MetadataImage, name: &TopicPartition) -> Option<&'a PartitionRegistration> {
    image.topics.by_name(&name.topic)?.partition(name.partition)
}

/// Whether a log may stay closed until its first use.
///
/// A replicated log must be opened at startup, because the controller must learn of any lost records before
/// it elects a leader. The log of a coordinator must be opened too, because it is read right away.
pub(super) fn may_wait(image: &MetadataImage, name: &TopicPartition, node_id: i32) -> bool {
    ![GROUP_METADATA_TOPIC, TRANSACTION_STATE_TOPIC, SHARE_STATE_TOPIC].contains(&&*name.topic)
        && registration(image, name).is_some_and(|state| state.replicas[..] == [node_id])
}

/// The results of opening several logs.
#[derive(Default)]
struct Opened {
    logs: Logs,
    failed: Vec<(usize, Box<dyn std::error::Error + Send>)>,
    /// Whether any of these logs has lost records that had already been synced to disk.
    has_lost: bool,
    /// The number of logs that were checked after a crash.
    recovered: usize,
    /// When the progress was last logged, in whole seconds since the recovery began.
    logged_second: u64,
}

impl Opened {
    /// Logs the progress at most once a second, and at the end.
    fn count_recovered(&mut self, total: usize, began: Instant) {
        self.recovered += 1;
        let elapsed = began.elapsed();
        if self.recovered == total || elapsed.as_secs() > self.logged_second {
            self.logged_second = elapsed.as_secs();
            tracing::info!("Recovered {} of {total} logs in {} ms", self.recovered, elapsed.as_millis());
        }
    }
}

/// Opens the logs in the directories. A directory in which that fails is taken offline.
///
/// `is_metadata_early` says whether the broker can read metadata before it registers. If so, some logs may be
/// left unopened, and the caller must call [`Loaded::open_urgent`] once it has the metadata.
pub(crate) fn load_logs(dirs: &[DirState], config: &Arc<LogConfig>, is_metadata_early: bool) -> Loaded {
    let mut found_dirs = FoundDirs::default();
    let mut epochs = Vec::new();
    let mut has_lost = false;

    // List the partition directories, and read each log directory's checkpoints and clean shutdown marker.
    for (log_dir, dir) in dirs.iter().enumerate() {
        let _wait = DiskWait::at(dir.dir.path());
        match dir.last_state().and_then(|last| Ok((last, dir.dir.partition_dirs()?))) {
            Ok((last, found)) => {
                epochs.push(last.clean_shutdown);
                has_lost |= lacks_partition_dirs(&last, &found);
                found.into_iter().for_each(|(path, kind)| found_dirs.add(path, kind, log_dir, &last));
            }
            Err(error) => {
                epochs.push(None);
                take_offline(dir, &error);
            }
        }
    }

    // The shutdown was clean only if every directory has a marker with the same broker epoch.
    let clean_epoch = epochs.into_iter().reduce(|a, b| if a == b { a } else { None }).flatten();
    let FoundDirs { mut replicas, copies, strays, deleted } = found_dirs;

    // Logs are opened lazily only if there is a single log directory and no interrupted move. Then each
    // partition has exactly one log, and a slow open cannot delay the replicas on another disk.
    let may_open_lazily = is_metadata_early && clean_epoch.is_some() && dirs.len() == 1 && copies.is_empty();
    let opened_now = if may_open_lazily { OPENED_AT_ONCE.min(replicas.len()) } else { replicas.len() };
    let unopened = replicas.drain(opened_now..).map(|log| (log.name.clone(), log)).collect();

    let mut loaded = Loaded { unopened, copies, strays, deleted, clean_epoch, has_lost, ..Loaded::default() };
    loaded.open(dirs, &replicas, config);
    loaded
}

/// The previous broker epoch to send in the broker's registration (KIP-966). `clean` is the broker epoch at
/// the last shutdown, or `None` if that shutdown was unclean.
///
/// Returns -1, which reports an unclean shutdown, if `clean` is `None` or if a log has lost records since the
/// shutdown (`has_lost`).
fn previous_epoch(clean: Option<i64>, has_lost: bool) -> i64 {
    if has_lost { -1 } else { clean.unwrap_or(-1) }
}

fn take_offline(dir: &DirState, error: &dyn std::fmt::Display) {
    if dir.set_offline() {
        tracing::error!("Stopping serving logs in dir {}: {error}", dir.absolute_path());
    }
}

/// Whether a log that had records at the last clean shutdown has lost its partition directory.
fn lacks_partition_dirs(last: &LastState, found: &[(PathBuf, PartitionDir)]) -> bool {
    if last.clean_shutdown.is_none() {
        return false;
    }

    let here: HashSet<_> = found
        .iter()
        .filter_map(|(_, kind)| match kind {
            PartitionDir::Current(name) | PartitionDir::Future(name) => Some(name),
            PartitionDir::Deleted | PartitionDir::Stray(_) => None,
        })
        .collect();
    let missing: Vec<_> = last.with_records().filter(|name| !here.contains(name)).collect();
    for name in &missing {
        tracing::error!("{name}: its directory has gone missing since the last shutdown");
    }
    !missing.is_empty()
}

/// The partition directories found in all log directories, grouped by kind: replicas, strays and future logs.
/// No log is open yet.
#[derive(Default)]
struct FoundDirs {
    replicas: Vec<ClosedLog>,
    strays: Strays,
    deleted: Vec<PathBuf>,
    copies: HashMap<TopicPartition, ClosedLog>,
}

impl FoundDirs {
    fn add(&mut self, path: PathBuf, kind: PartitionDir, log_dir: usize, last: &LastState) {
        let now_ms = clock::now_ms();
        match kind {
            PartitionDir::Current(name) if &*name.topic == METADATA_TOPIC => {}
            PartitionDir::Current(name) => {
                let args = last.open_args(&name, now_ms);
                self.replicas.push(ClosedLog { name, path, log_dir, args });
            }
            PartitionDir::Future(name) if !self.copies.contains_key(&name) => {
                let args = last.copy_args(&name, now_ms);
                let copy = ClosedLog { name: name.clone(), path, log_dir, args };
                self.copies.insert(name, copy);
            }
            // A deleted replica keeps its delay, unless the broker needs the space to start.
            PartitionDir::Deleted if !is_nearly_full(&path) => self.deleted.push(path),
            // A second future log of a partition is dropped.
            PartitionDir::Deleted | PartitionDir::Future(_) => {
                if let Err(error) = remove_dir(&path) {
                    tracing::warn!("{error}");
                }
            }
            PartitionDir::Stray(name) => {
                tracing::warn!(
                    "Keeping the stray folder {}: delete it if you do not need its records",
                    path.display()
                );
                if let Some(stray) = Stray::read(log_dir, path, name.partition) {
                    self.strays.add(stray);
                }
            }
        }
    }
}

fn is_nearly_full(path: &std::path::Path) -> bool {
    const NEEDED_BYTES: u64 = 64 << 20;
    storage::dirs::VolumeSpace::of(path).is_some_and(|volume| volume.usable < NEEDED_BYTES)
}

fn open_all(closed: &[ClosedLog], config: &Arc<LogConfig>) -> Opened {
    let opened = Mutex::new(Opened::default());
    let unclean = closed.iter().filter(|log| !log.args.clean_shutdown).count();
    if unclean > 0 {
        tracing::info!(
            "Recovering {unclean} logs after an unclean shutdown: checking all records above their recovery points"
        );
    }

    let began = Instant::now();
    let threads = closed.len().div_ceil(LOGS_PER_THREAD).min(net::dev::process::processors());
    let Ok(()) = on_threads(closed, threads, |log| {
        let result = open(log, config);
        let mut opened = opened.lock().unwrap_or_else(|e| e.into_inner());
        if !log.args.clean_shutdown {
            opened.count_recovered(unclean, began);
        }
        match result {
            Ok((found, has_lost)) => {
                opened.has_lost |= has_lost;
                opened.logs.entry(log.name.clone()).or_insert_with(|| Vec::with_capacity(1)).push(found);
            }
            Err(error) => opened.failed.push((log.log_dir, Box::new(error))),
        }
        Ok::<(), Infallible>(())
    });
    opened.into_inner().unwrap_or_else(|e| e.into_inner())
}

#[derive(Debug, thiserror::Error)]
pub(super) enum LoadError {
    #[error(transparent)]
    Open(#[from] OpenError),
    #[error(transparent)]
    Dir(#[from] storage::dirs::DirError),
}

/// Opens a log. Also returns whether it has lost records that had already been synced to disk.
fn open(closed: &ClosedLog, config: &Arc<LogConfig>) -> Result<(FoundLog, bool), LoadError> {
    let ClosedLog { name, path, log_dir, args } = closed;
    let _wait = DiskWait::at(path);
    let topic_id = read_partition_metadata(path)?;
    let (mut log, report) = Log::open(path, config.clone(), *args)?;
    log_damage(name, log.log_end_offset(), &report);

    let high_watermark = log.high_watermark();
    let end = log.log_end_offset();
    if report.proved_loss && report.missing_from.is_none() {
        // Record on disk that the log has lost its tail. The only evidence so far is in the checkpoint files,
        // which are about to be overwritten.
        log.remember_lost_tail().map_err(OpenError::from)?;
    }

    // `loss` describes this log, and decides how its replica recovers. `has_lost` affects the whole broker:
    // if it is true for any log, the broker reports an unclean shutdown when it registers.
    let loss = match report.missing_from {
        Some(offset) => Loss::at(offset, end),
        None if report.proved_loss => Loss::Tail,
        None if args.clean_shutdown => Loss::None,
        None => Loss::Possible,
    };
    let has_lost = report.proved_loss
        || args.recovery_point > end
        || matches!(loss, Loss::Hole(_))
        || !report.quarantined.is_empty();
    Ok((FoundLog { topic_id, log_dir: *log_dir, log, high_watermark, loss }, has_lost))
}

impl FoundLog {
    /// Compares the leader epochs of the log with the partition's leader epoch in the metadata. If that
    /// reveals damaged records, the log is marked as having a hole.
    pub(super) fn check_epochs(&mut self, leader_epoch: i32, is_restored: bool) -> Result<(), StorageError> {
        if let Some(damaged) = self.log.check_epochs(leader_epoch, is_restored)? {
            let known = self.loss.first_offset(self.log.log_end_offset());
            self.loss = Loss::Hole(known.unwrap_or(damaged).min(damaged));
        }
        Ok(())
    }
}

fn log_damage(name: &TopicPartition, end: i64, report: &RecoveryReport) {
    if report.proved_loss {
        tracing::error!("{name}: the log ends at offset {end}, but it was longer when the node stopped");
    }
    for damage in &report.quarantined {
        tracing::error!(
            "{name}: the damaged records from offset {} on are not served; their bytes are in {}",
            damage.first_offset,
            damage.file.display()
        );
    }
}

/// Whether the metadata shows that other replicas have all committed records. That is so if the controller
/// can elect other replicas, but not this one.
///
/// This is called for a replica whose log is missing, after the broker has reported an unclean shutdown in
/// its registration. The controller therefore does not consider the replica electable, unless it was the
/// last electable one.
fn others_have_records(state: &PartitionRegistration, node_id: i32) -> bool {
    let is_among = |ids: &[i32]| ids.contains(&node_id);
    match (&state.isr[..], &state.elr[..], &state.last_known_elr[..]) {
        ([], [], last_known) => !last_known.is_empty() && !is_among(last_known),
        // The last known ELR matters only if the ISR and the ELR are both empty.
        (isr, elr, _) => !is_among(isr) && !is_among(elr),
    }
}

/// Whether a replica whose log directory is missing may get a new, empty log.
///
/// An empty replica must not be elected. So the new log is allowed only if another replica leads, or if the
/// controller can elect other replicas but not this one. If this replica is still a candidate for election,
/// it stops being one when the broker reports the new log's directory to the controller.
pub(super) fn may_get_new_log(state: &PartitionRegistration, node_id: i32) -> bool {
    let others_lead = !state.isr.is_empty() && !state.isr.contains(&node_id);
    others_lead || others_have_records(state, node_id)
}

/// Returns the loss to assume for a replica that gets a new, empty log, and whether that loss must be
/// recorded on disk.
///
/// If the partition has changed since its creation, this replica may once have had records, so the log counts
/// as having lost its tail. Normally the replica refetches the records as a follower before it can be
/// elected. But if no other replica leads, this one may be elected with its empty log, possibly after another
/// restart. The loss must then be recorded on disk, so that it is still known after that restart.
pub(crate) fn loss_of_new_log(state: &PartitionRegistration, node_id: i32) -> (Loss, bool) {
    // The log has lost nothing if the partition has never changed, or if a reassignment is adding this
    // replica and it has never been in sync. Being in the ISR does not prove that it was in sync, because an
    // unclean election also puts a replica into the ISR. The RECOVERING state reveals such an election.
    let is_candidate = state.may_elect(node_id) || state.last_known_elr.contains(&node_id);
    let was_in_sync = is_candidate && state.leader_recovery_state != LeaderRecoveryState::Recovering;
    if state.partition_epoch == 0 || (state.adding_replicas.contains(&node_id) && !was_in_sync) {
        return (Loss::None, false);
    }

    (Loss::Tail, is_candidate && [NO_LEADER, node_id].contains(&state.leader))
}

impl ReplicaManager {
    /// Opens a log that was left closed at startup, and adds it to the unclaimed logs.
    pub(super) fn open_as_unclaimed(
        &self,
        closed: &ClosedLog,
        config: &Arc<LogConfig>,
    ) -> Result<(), LoadError> {
        let (found, _) = open(closed, config)?;
        self.unclaimed_logs.lock().insert(closed.name.clone(), vec![found]);
        Ok(())
    }
}

/// Reads the topic id from the partition directory of a future log. `None` if the id is missing or
/// unreadable.
pub(super) fn topic_id_of(copy: &ClosedLog) -> Option<Uuid> {
    read_partition_metadata(&copy.path).ok().flatten()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn state(isr: &[i32], elr: &[i32], last_known_elr: &[i32]) -> PartitionRegistration {
        PartitionRegistration {
            isr: isr.to_vec(),
            elr: elr.to_vec(),
            last_known_elr: last_known_elr.to_vec(),
            ..PartitionRegistration::default()
        }
    }

    #[test]
    fn missing_log_is_not_recreated_if_it_may_have_been_the_only_copy() {
        let may = |isr: &[i32], elr: &[i32], known: &[i32]| may_get_new_log(&state(isr, elr, known), 1);
        assert!(!may(&[1], &[], &[]));
        assert!(!may(&[1, 2], &[], &[]));
        assert!(!may(&[], &[1], &[1]), "it stopped cleanly");
        assert!(!may(&[], &[1, 2], &[]), "there is no leader yet");
        assert!(!may(&[], &[], &[1]), "it was killed");
        assert!(may(&[2], &[1], &[]), "its disk was replaced, and another one leads");
        assert!(may(&[], &[2], &[1]));
    }

    #[test]
    fn new_log_of_an_added_replica_has_lost_nothing_unless_the_replica_was_in_sync() {
        let loss = |isr: &[i32], leader_recovery_state| {
            let adding_replicas = vec![1];
            let state = state(isr, &[], &[]);
            let state =
                PartitionRegistration { adding_replicas, leader_recovery_state, partition_epoch: 3, ..state };
            loss_of_new_log(&state, 1).0
        };
        assert_eq!(loss(&[2], LeaderRecoveryState::Recovered), Loss::None);
        assert_eq!(loss(&[1], LeaderRecoveryState::Recovering), Loss::None);
        assert_eq!(loss(&[1, 2], LeaderRecoveryState::Recovered), Loss::Tail);
    }

    #[test]
    fn recreated_log_of_an_electable_replica_is_marked_incomplete_on_disk() {
        let remembers = |leader, isr: &[i32], elr: &[i32], known: &[i32]| {
            let state = PartitionRegistration { leader, partition_epoch: 3, ..state(isr, elr, known) };
            let (loss, remembers) = loss_of_new_log(&state, 1);
            assert_eq!(loss, Loss::Tail);
            remembers
        };
        assert!(remembers(NO_LEADER, &[], &[], &[1]));
        assert!(remembers(NO_LEADER, &[], &[2], &[1]), "broker 2 may be dead too, and then is not eligible");
        assert!(remembers(1, &[1], &[], &[]));
        assert!(!remembers(2, &[2], &[1], &[]));
        assert!(!remembers(NO_LEADER, &[], &[2], &[2]));
    }

    #[test]
    fn other_replicas_are_assumed_complete_if_only_they_are_electable() {
        let others_have_records =
            |isr: &[i32], elr: &[i32], known: &[i32]| others_have_records(&state(isr, elr, known), 1);
        assert!(others_have_records(&[2, 3], &[], &[]));
        assert!(others_have_records(&[], &[3], &[]));
        assert!(others_have_records(&[], &[], &[2]), "another replica was the last one");
        assert!(
            others_have_records(&[], &[3], &[1]),
            "it was the last known replica, but another one has all records"
        );
        assert!(!others_have_records(&[], &[], &[1]));
        assert!(!others_have_records(&[1], &[2], &[]), "it leads");
        assert!(!others_have_records(&[], &[], &[]), "no replica is known to have the records");
    }
}
