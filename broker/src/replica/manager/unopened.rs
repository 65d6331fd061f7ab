//! Logs that are opened lazily after startup, so that a node with very many logs can serve clients quickly.
//!
//! A log is left unopened only if it is the only replica of its partition and was closed by a clean shutdown
//! ([`may_wait`]). The first request for it opens and checks it. A background task, which starts once the
//! broker serves clients, opens the rest.
//!
//! An unopened log has no [`Partition`], metadata changes skip it, and the checkpoints keep its offsets. So a
//! shutdown or a crash leaves it unchanged.
//!
//! Invariants:
//! - A request gets a replica only after its log has passed the same checks as at startup.
//! - The broker opens a log before it applies a change that deletes the partition or gives it a second
//!   replica.

use std::collections::{BTreeMap, HashMap};
use std::ops::Bound;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use metadata::delta::MetadataDelta;
use metadata::image::{MetadataImage, TopicImage};
use metadata::local::{LocalChanges, LocalPartition};
use parking_lot::{Mutex, MutexGuard};
use protocol::ErrorCode;
use storage::TopicPartition;
use storage::dirs::Checkpoint;

use super::load::{ClosedLog, LoadError, may_wait};
use super::settings::SettingsOfTopics;
use super::{ReplicaError, ReplicaManager};
use crate::blocking::lock;
use crate::replica::partition::Partition;

/// The index of the log directory. It is always 0, because only a node with a single directory has unopened
/// logs.
const DIR: usize = 0;

/// The unopened logs of a node.
pub(super) struct Unopened {
    /// Held while a log is being opened, so that no log is opened twice or with outdated metadata.
    state: Mutex<State>,
    len: AtomicUsize,
}

struct State {
    logs: BTreeMap<TopicPartition, ClosedLog>,
    /// The topic settings for the latest metadata image that this broker has started to apply. No log is
    /// opened while this is `None`.
    settings: Option<SettingsOfTopics>,
}

#[derive(Debug, thiserror::Error)]
enum Failure {
    #[error(transparent)]
    Load(#[from] LoadError),
    #[error(transparent)]
    Replica(#[from] ReplicaError),
}

impl Unopened {
    pub(super) fn new(logs: BTreeMap<TopicPartition, ClosedLog>) -> Self {
        Self { len: AtomicUsize::new(logs.len()), state: Mutex::new(State { logs, settings: None }) }
    }

    pub(super) fn len(&self) -> usize {
        self.len.load(Ordering::Acquire)
    }
}

impl ReplicaManager {
    /// Whether there are unopened logs in an online directory.
    pub(crate) fn has_unopened(&self) -> bool {
        self.unopened.len() > 0 && !self.dirs[DIR].is_offline()
    }

    /// Called when a lookup finds no replica for an existing partition. Opens its log if it is still closed.
    #[cold]
    pub(super) fn first_use(&self, topic: &TopicImage, partition: i32) -> Result<Arc<Partition>, ErrorCode> {
        let mut is_closed = false;
        if self.unopened.len() > 0 && is_assigned(topic, partition, self.node_id) {
            let name = TopicPartition::new(&topic.name, partition);
            let _inside = self.stall_detector().enter(DIR);
            let open = |mut state: MutexGuard<'_, State>| self.open_lazily(&mut state, &name);
            let is_open = match self.unopened.state.try_lock() {
                Some(state) => self.stall_detector().write_inside(DIR, || open(state)),
                None => self.stall_detector().hand_over(DIR, || self.lock_unopened().is_some_and(open)),
            };
            is_closed = !is_open;
        }

        // Look again in any case, because another thread may have opened the log since the first lookup.
        match self.by_id.get(&topic.id).and_then(|hosted| hosted.partition(partition)) {
            Some(hosted) => Ok(hosted),
            None if is_closed => Err(ErrorCode::KAFKA_STORAGE_ERROR),
            None => Err(self.why_not_hosted(topic.id, partition)),
        }
    }

    /// Opens the logs one at a time, as long as `should_continue` returns true. A log that fails for lack of
    /// file descriptors or memory stays unopened. This blocks.
    pub(crate) fn open_unopened(&self, should_continue: impl Fn() -> bool) {
        let mut after = Bound::Unbounded;
        while self.has_unopened() && should_continue() {
            let Some(mut state) = self.lock_unopened() else { return };
            let next = state.logs.range((after, Bound::Unbounded)).next();
            let Some(name) = next.map(|(name, _)| name.clone()) else { return };
            self.open_lazily(&mut state, &name);

            // Let a request that is waiting for the lock go first.
            MutexGuard::unlock_fair(state);
            after = Bound::Excluded(name);
        }
    }

    /// Removes the partitions with unopened logs from `local_changes`, so that the caller does not apply
    /// their changes. Such a replica gets its role from the latest image when its log is opened.
    ///
    /// Logs that must not stay closed after this delta are opened first, so this blocks.
    pub(super) fn leave_out_unopened(&self, local_changes: &mut LocalChanges, delta: &MetadataDelta) {
        if self.unopened.len() == 0 {
            return;
        }
        let Some(mut state) = self.lock_unopened() else { return };
        let name_of = |local: &LocalPartition| TopicPartition::new(&local.topic, local.partition);
        let with_new_image = || Some(SettingsOfTopics::new(&self.settings, delta.after()));

        // Open the logs that must not stay closed, because their partitions gain a replica or are deleted.
        let urgent: Vec<_> = if state.settings.is_some() {
            let changed = local_changes.leads.iter().chain(&local_changes.follows);
            let shared = changed.filter(|local| local.state.replicas.len() > 1).map(name_of);
            shared
                .chain(
                    local_changes.deletes.iter().map(|gone| TopicPartition::new(&gone.topic, gone.partition)),
                )
                .collect()
        } else {
            // This is the first metadata delta since startup. An earlier image was used to decide which logs
            // may stay unopened, so check each of them again against the new image.
            let urgent = state.logs.keys().filter(|name| !may_wait(delta.after(), name, self.node_id));
            let urgent = urgent.cloned().collect();
            state.settings = with_new_image();
            urgent
        };
        for name in &urgent {
            self.open_lazily(&mut state, name);
        }

        // Drop the changes to the logs that stay closed. Nothing is lost, because these logs will be opened
        // with the new image, which includes the changes.
        state.settings = with_new_image().filter(|_| !state.logs.is_empty());
        for changed in [&mut local_changes.leads, &mut local_changes.follows] {
            changed.retain(|local| !state.logs.contains_key(&name_of(local)));
        }
    }

    /// The entries of the unopened logs for a checkpoint file. Returns `None` if the list of these logs stays
    /// locked for `timeout`, because another thread is opening one of them.
    pub(super) fn unopened_offsets(
        &self,
        kind: Checkpoint,
        timeout: Duration,
    ) -> Option<HashMap<TopicPartition, i64>> {
        if self.unopened.len() == 0 {
            return Some(HashMap::new());
        }
        let state = self.unopened.state.try_lock_for(timeout)?;
        Some(
            state.logs.iter().filter_map(|(name, log)| Some((name.clone(), log.checkpoint(kind)?))).collect(),
        )
    }

    /// Stops opening logs at shutdown, and waits for the one that is being opened.
    pub(crate) fn stop_opening(&self) {
        if let Some(mut state) = self.lock_unopened() {
            state.settings = None;
        }
    }

    fn lock_unopened(&self) -> Option<MutexGuard<'_, State>> {
        lock::late(&self.unopened.state, || !self.dirs[DIR].is_offline())
    }

    /// Opens a log if it is still unopened. Returns false if it could not be opened.
    fn open_lazily(&self, state: &mut State, name: &TopicPartition) -> bool {
        let Some(closed) = state.logs.get(name) else { return true };
        let Some(settings) = state.settings.as_mut().filter(|_| !self.dirs[DIR].is_offline()) else {
            return false;
        };

        // Make the log a replica, or a stray if the metadata does not assign its partition to this broker.
        let _work = self.stall_detector().work(DIR);
        match local_partition(&settings.image, name, self.node_id) {
            Some(local) => {
                if let Err(error) = self.open_as(&local, closed, settings) {
                    self.io_failed(DIR, &error);
                    return false;
                }
            }
            None => {
                self.mark_stray(name, DIR, &closed.path);
                self.checkpoints.invalidate();
            }
        }

        state.logs.remove(name);
        self.unopened.len.store(state.logs.len(), Ordering::Release);
        if state.logs.is_empty() {
            state.settings = None;
        }
        true
    }

    fn open_as(
        &self,
        local: &LocalPartition,
        closed: &ClosedLog,
        settings: &mut SettingsOfTopics,
    ) -> Result<(), Failure> {
        let of_topic = settings.of(&local.topic);
        self.open_as_unclaimed(closed, &of_topic.log)?;
        let partition = self.new_replica(local, of_topic)?;
        if local.state.replicas.len() == 1 && self.awaited_epoch(&partition, &local.state).is_none() {
            // Give the replica its role before `host` makes it visible. Otherwise a request could find it
            // without a role and fail.
            partition.apply(&local.state).map_err(ReplicaError::from)?;
        }

        self.host(partition);
        // The result can be ignored. `apply_partition` has already reported any error, and the log is open in
        // either case. The leadership change that it returns matters only for the topics of coordinators, and
        // those logs are never opened lazily.
        let _ = self.apply_partition(local, settings);
        Ok(())
    }
}

/// Whether this node has a replica of the partition.
fn is_assigned(topic: &TopicImage, partition: i32, node_id: i32) -> bool {
    topic.partition(partition).is_some_and(|state| state.replicas.contains(&node_id))
}

/// The partition with this name, if this node has a replica of it.
fn local_partition(image: &MetadataImage, name: &TopicPartition, node_id: i32) -> Option<LocalPartition> {
    let topic =
        image.topics.by_name(&name.topic).filter(|topic| is_assigned(topic, name.partition, node_id))?;
    let state = topic.partitions.get(&name.partition)?.clone();
    Some(LocalPartition {
        topic: topic.name.clone(),
        topic_id: topic.id,
        partition: name.partition,
        state,
        before: None,
        is_created: false,
    })
}
