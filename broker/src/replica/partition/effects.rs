//! Passes inputs to the replica's [rules](crate::replica::rules), and carries out their effects.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use metadata::directory;
use net::monotonic_ms;
use protocol::ErrorCode;
use storage::{Log, StorageError, is_shortage};
use uuid::Uuid;

use super::{Partition, PartitionState};
use crate::config::TopicSettings;
use crate::replica::rules::{ClusterView, Contact, Effects, Input, IsrChange, LogView, Notice};

/// The log directory of a replica, for a report to the controller.
pub(crate) struct DirAssignment {
    pub(crate) topic_id: Uuid,
    pub(crate) partition: i32,
    pub(crate) dir: Uuid,
}

/// An ISR change to send to the controller.
pub(crate) struct IsrProposal {
    pub(crate) partition: Arc<Partition>,
    pub(crate) change: IsrChange,
}

impl IsrProposal {
    /// Whether this proposal is still valid, because the partition has not changed since it was made.
    pub(crate) fn is_current(&self) -> bool {
        let Some(state) = self.partition.lock_unless_stalled() else { return !self.partition.is_offline() };
        let IsrChange { leader_epoch, partition_epoch, .. } = self.change;
        (state.leader_epoch, state.partition_epoch) == (leader_epoch, partition_epoch) && state.is_elected()
    }
}

pub(super) fn view<'a>(log: &Log, settings: &'a TopicSettings) -> LogView<'a> {
    let end = log.log_end_offset();
    let newest = log.leader_epochs().iter().rfind(|epoch| epoch.start_offset < end);
    let epoch_start = newest.filter(|epoch| epoch.epoch > 0).map_or(-1, |epoch| epoch.start_offset);
    LogView { start: log.log_start_offset(), end, synced: log.synced_offset(), epoch_start, settings }
}

impl ClusterView for Partition {
    fn may_join_isr(&self, broker: i32, broker_epoch: i64) -> bool {
        self.shared.metadata.may_join_isr(broker, broker_epoch) && !self.is_kept_out(broker)
    }

    // A handover goes through the ISR.
    fn can_hand_over_to(&self, broker: i32) -> bool {
        self.shared.metadata.can_hand_over() && !self.is_kept_out(broker)
    }

    fn has_elr(&self) -> bool {
        self.shared.metadata.has_elr()
    }

    fn is_zookeeper_mode(&self) -> bool {
        self.shared.metadata.is_zookeeper_mode()
    }

    fn contact(&self) -> Contact {
        **self.shared.contact.load()
    }
}

impl Partition {
    /// Passes an input to the rules, and carries out the effects that cannot fail.
    pub(crate) fn step(&self, state: &mut PartitionState, input: Input<'_>) -> Effects {
        // An appender wakes the fetches itself, after it has released the lock.
        let wakes_fetches = !matches!(input, Input::Appended { .. });
        let log = view(&state.log, &state.settings);
        self.log_end_offset.store(log.end, Ordering::Release);
        let mut effects = state.replica.step(input, log, self, monotonic_ms());

        // Complete the waiting writes. The `on_commit` callback must wait until the lock is released.
        if let Some(error) = effects.fail_writes {
            self.fail_writes(error);
        }
        if let Some(offset) = effects.synced_to {
            self.awaiting_sync.reached(offset);
        }
        if let Some(offset) = effects.high_watermark {
            self.high_watermark.store(offset, Ordering::Release);
            state.log.set_high_watermark(offset);
            if state.is_leader() {
                self.awaiting_commit.reached(offset);
                state.unreported_commit = Some(offset);
            }
        }

        // Wake the waiting requests.
        if wakes_fetches && effects.high_watermark.is_some() {
            self.waiters.readable(i64::MAX);
        }
        if wakes_fetches && effects.wake_followers {
            self.waiters.appended();
        }
        if effects.wake_deletions {
            self.waiters.log_start_moved();
        }
        if effects.wake_all {
            self.waiters.wake_all();
        }

        // Give the background tasks their work. Their receivers are dropped only at shutdown.
        if let Some(notice) = effects.notice {
            self.log_notice(notice, effects.propose.as_ref());
        }
        if effects.end_linger {
            self.enough_appends.notify_one();
        }
        if effects.start_sync {
            self.send(|tasks, partition| drop(tasks.syncs.send(partition)));
        }
        if effects.report_lost {
            self.report_lost();
        }
        if let Some(change) = effects.propose.take() {
            self.send(|tasks, partition| drop(tasks.isr_proposals.send(IsrProposal { partition, change })));
        }

        self.debug_check_offsets(state);
        effects
    }

    /// Like [`Partition::step`], for an input whose effects may change the log's files.
    pub(super) fn step_with_files(
        &self,
        state: &mut PartitionState,
        input: Input<'_>,
    ) -> Result<Effects, StorageError> {
        let effects = self.step(state, input);

        if effects.begin_epoch {
            let (epoch, start) = (state.leader_epoch, state.log.log_end_offset());
            if state.replicas.len() == 1 {
                // With a single replica, record the epoch only in memory, and write it to disk with the next
                // append. An epoch without records matters only when several replicas compare their logs after
                // a crash.
                state.log.record_leader_epoch(epoch, start);
            } else if let Err(error) = state.log.assign_leader_epoch(epoch, start)
                && !is_shortage(&error)
            {
                // Only a disk failure is fatal. After a shortage of file descriptors or memory, the next append
                // retries the write.
                return Err(error);
            }
        }
        if effects.forget_missing {
            state.log.forget_missing()?;
        }
        Ok(effects)
    }

    /// Reports to the controller that the replica is missing records, by assigning it to the special directory
    /// `LOST`. The controller then moves the leadership away and removes the replica from the ISR. When this
    /// broker applies that change, it reports the real directory again.
    pub(crate) fn report_lost(&self) {
        let lost =
            DirAssignment { topic_id: self.topic_id, partition: self.name.partition, dir: directory::LOST };
        self.send(|tasks, _| drop(tasks.assignments.send(lost)));
    }

    /// Fails all writes that wait for a commit or a sync. This needs no lock.
    pub(super) fn fail_writes(&self, error: ErrorCode) {
        self.awaiting_commit.fail(error);
        self.awaiting_sync.fail(error);
    }

    #[cold]
    fn log_notice(&self, notice: Notice, proposed: Option<&IsrChange>) {
        let name = &self.name;
        let isr: Vec<i32> = proposed.iter().flat_map(|change| &change.isr).map(|(id, _)| *id).collect();
        match notice {
            Notice::FollowersLag => tracing::info!("{name}: shrinking the ISR to {isr:?}"),
            Notice::HandsOverDespiteLag => tracing::warn!(
                "{name}: a follower in the ISR lacks the latest records, which are lost if that follower is elected"
            ),
            Notice::OffersLeadership => {
                tracing::info!("{name}: offering the leadership to {isr:?}, which have free space");
            }
            Notice::WaitsForAnyReplica => tracing::warn!(
                "{name}: this replica has lost all its records, so it serves no clients until another replica is back"
            ),
            Notice::LeadsDespiteLoss => tracing::warn!(
                "{name}: becoming leader although records may be missing: no live replica has a more complete log"
            ),
            Notice::Damaged(start, end) => tracing::error!(
                "{name}: the records at offsets {start} to {} are damaged on this broker's disk, and are not served. \
                 They are copied again if another replica has them",
                end - 1
            ),
            Notice::NoIntactCopy(offset) => {
                tracing::error!(
                    "{name}: the record at offset {offset} is damaged on the leader too, and stays unavailable"
                );
            }
            Notice::HandsOverTo(id) => {
                tracing::warn!("{name}: broker {id} must lead: it has records that are missing here");
            }
        }
    }

    /// Asserts the order of the offsets, in debug builds.
    fn debug_check_offsets(&self, state: &PartitionState) {
        if cfg!(debug_assertions) && !self.is_offline() {
            let offsets = self.offsets(state);
            let in_order = [offsets.log_start, offsets.last_stable, offsets.high_watermark, offsets.log_end];
            debug_assert!(in_order.is_sorted(), "{}: {offsets:?}", self.name);
        }
    }
}
