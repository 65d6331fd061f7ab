//! Decides what to commit, and whether a commit or a transaction is still allowed.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use tokio::sync::oneshot;

use super::{Effect, Processing, State};
use crate::config::Config;
use crate::consumer::membership::Credentials;
use crate::consumer::offsets::{Offsets, with_epochs};
use crate::consumer::positions::OffsetAndEpoch;
use crate::error::{Error, Result};
use crate::partition::TopicPartition;

/// Keeps an `auto.commit.interval.ms` of 0 from becoming a busy loop.
const MIN_INTERVAL: Duration = Duration::from_millis(1);

/// Offsets of a group without members expire, so a consumer with a manual assignment repeats them.
const REFRESH_INTERVAL: Duration = Duration::from_secs(60);

/// A request for the consumer's task, which sends commits one at a time.
#[derive(Debug)]
pub(in crate::consumer) struct Commit {
    pub(in crate::consumer) offsets: Offsets,
    /// `None` for an auto-commit.
    pub(in crate::consumer) reply: Option<oneshot::Sender<Result<()>>>,
    number: u64,
    /// The tenure that the offsets belong to. `None` for partitions that were assigned by hand.
    tenure: Option<u64>,
}

#[derive(Debug)]
pub(super) struct Commits {
    /// The offsets known to be committed, so that unchanged offsets are not committed again. A partition is
    /// absent while the result of its commit is unknown.
    committed: Offsets,
    /// The number of the latest commit.
    latest: u64,
    /// For each partition that was handed back to the group, the number of the latest commit at that time.
    released_at: BTreeMap<TopicPartition, u64>,
    /// When the next auto-commit becomes due. `None` if there are none.
    pub(super) next_at: Option<Instant>,
    is_due: bool,
    is_automatic: bool,
    /// When `committed` was last forgotten.
    refreshed_at: Instant,
}

impl Commits {
    pub(super) fn new(config: &Config, now: Instant) -> Self {
        let is_automatic = config.enable_auto_commit && !config.group_id.is_empty();
        let next_at = now.checked_add(config.auto_commit_interval).filter(|_| is_automatic);
        Self {
            committed: Offsets::new(),
            latest: 0,
            released_at: BTreeMap::new(),
            next_at,
            is_due: false,
            is_automatic,
            refreshed_at: now,
        }
    }

    pub(super) fn is_automatic(&self) -> bool {
        self.is_automatic
    }

    pub(super) fn becomes_due(&mut self, config: &Config, now: Instant) -> bool {
        if self.next_at.is_none_or(|at| now < at) {
            return false;
        }

        self.next_at = now.checked_add(config.auto_commit_interval.max(MIN_INTERVAL));
        !std::mem::replace(&mut self.is_due, true)
    }

    /// Makes the next commit include the unchanged offsets, if that is due.
    pub(super) fn refresh(&mut self, now: Instant) {
        if now >= self.refreshed_at + REFRESH_INTERVAL {
            self.refreshed_at = now;
            self.committed.clear();
        }
    }

    pub(super) fn found(&mut self, partition: &TopicPartition, at: OffsetAndEpoch) {
        self.committed.insert(partition.clone(), at);
    }

    pub(super) fn forget(&mut self, partition: &TopicPartition) {
        self.committed.remove(partition);
    }

    pub(super) fn retain(&mut self, is_assigned: impl Fn(&TopicPartition) -> bool) {
        self.committed.retain(|partition, _| is_assigned(partition));
    }

    /// No earlier commit may be retried from now on, because it could overwrite the offset of the next owner.
    pub(super) fn released(&mut self, partition: &TopicPartition) {
        self.released_at.insert(partition.clone(), self.latest);
    }

    pub(super) fn without_committed(&self, offsets: &Offsets) -> Offsets {
        let committed = |partition| self.committed.get(partition).map(|at| at.offset);
        let new = offsets.iter().filter(|&(partition, at)| committed(partition) != Some(at.offset));
        new.map(|(partition, at)| (partition.clone(), *at)).collect()
    }
}

impl State {
    /// The offsets for the application's own commit, which says that it has processed all that it has received.
    pub(in crate::consumer) fn confirmed_offsets(&mut self) -> Offsets {
        self.all_processed();
        self.processed_offsets()
    }

    /// Turns auto-commit on, if there is a group.
    pub(in crate::consumer) fn commit_automatically(&mut self, now: Instant) {
        let config = self.client.config();
        self.commits.is_automatic = !config.group_id.is_empty();
        self.commits.next_at =
            now.checked_add(config.auto_commit_interval).filter(|_| self.commits.is_automatic);
    }

    /// Whether processed records are committed without a call. The input of a transaction is not processed
    /// before that commits.
    pub(super) fn has_auto_commit(&self) -> bool {
        let waits_for_transactions = self.is_transactional && !self.client.config().is_like_java;
        self.commits.is_automatic
            && (!waits_for_transactions || matches!(self.processing, Processing::Marked(_)))
    }

    /// The offsets to commit when the consumer closes. Warns about the records that they leave out.
    pub(in crate::consumer) fn last_offsets(&mut self) -> Offsets {
        if self.client.config().is_like_java {
            self.all_processed();
        }

        for partition in self.assignment().filter(|_| self.commits.is_automatic) {
            let first = match self.has_auto_commit() {
                true => self.processing.first_unprocessed(partition).map(|at| at.offset),
                false => self.uncommitted.first_record(partition),
            };
            if let Some(first) = first.filter(|first| self.position(partition) > Some(*first)) {
                tracing::warn!(
                    "{partition}: closing with unconfirmed records. The group gets them again, from offset {first}"
                );
            }
        }

        if self.has_auto_commit() { self.processed_offsets() } else { Offsets::new() }
    }

    /// Checks offsets that the application has chosen, and adds their leader epochs.
    pub(in crate::consumer) fn chosen(&self, offsets: Vec<(TopicPartition, i64)>) -> Result<Offsets> {
        // The partition's new owner may have committed a later offset.
        let is_void = |(partition, next): &&(TopicPartition, i64)| {
            !self.positions.is_assigned(partition)
                || (self.uncommitted.is_outdated(partition, *next)
                    && self.positions.position(partition) != Some(*next))
        };
        match offsets.iter().find(is_void) {
            Some((partition, _)) => Err(Error::NotAssigned(partition.clone())),
            None => Ok(with_epochs(offsets, |partition| self.positions.position_and_epoch(partition))),
        }
    }

    /// The tenure of the assigned partitions. `None` if they were assigned by hand.
    pub(in crate::consumer) fn tenure(&self) -> Option<u64> {
        self.subscription.as_ref().map(|_| self.member.assigned_in)
    }

    pub(in crate::consumer) fn commit(
        &mut self,
        offsets: Offsets,
        tenure: Option<u64>,
        reply: Option<oneshot::Sender<Result<()>>>,
    ) {
        // Until this commit succeeds, the coordinator may hold either the old or the new offset, so a later
        // commit of the old offset must not be skipped.
        self.commits.committed.retain(|partition, _| !offsets.contains_key(partition));
        if let Some(progress) = self.progress() {
            progress.committed(&offsets);
        }

        self.commits.latest += 1;
        self.effects.push(Effect::Commit(Commit { offsets, reply, number: self.commits.latest, tenure }));
    }

    /// Commits the processed records, and returns the channel for the result. `None` if there are no new
    /// ones.
    pub(in crate::consumer) fn commit_processed(&mut self) -> Option<oneshot::Receiver<Result<()>>> {
        let offsets = Some(self.processed_offsets()).filter(|offsets| !offsets.is_empty())?;
        let (reply, result) = oneshot::channel();
        self.commit(offsets, self.tenure(), Some(reply));
        Some(result)
    }

    pub(super) fn commit_if_due(&mut self) {
        if !std::mem::take(&mut self.commits.is_due) || self.is_expelled() || !self.has_auto_commit() {
            return;
        }

        let offsets = self.processed_offsets();
        if !offsets.is_empty() {
            self.commit(offsets, self.tenure(), None);
        }
    }

    /// The credentials for the next attempt at a commit. Fails if its assignment has ended.
    pub(in crate::consumer) fn authorize(&self, commit: &Commit) -> Result<Credentials> {
        let Some(tenure) = commit.tenure else { return Ok(Credentials::none()) };
        let credentials = self.member.credentials.clone().filter(|_| tenure == self.member.tenure);

        let is_released =
            |partition| self.commits.released_at.get(partition).is_some_and(|at| *at >= commit.number);
        match commit.offsets.keys().find(|partition| credentials.is_none() || is_released(partition)) {
            Some(partition) => Err(Error::NotAssigned(partition.clone())),
            None => credentials.ok_or(Error::Closed),
        }
    }

    /// Records a successful commit.
    pub(in crate::consumer) fn committed(&mut self, commit: &Commit) {
        for (partition, at) in &commit.offsets {
            let is_assigned = self.positions.is_assigned(partition);
            self.uncommitted.committed(partition, at.offset, is_assigned);

            // A later commit may replace these offsets.
            if is_assigned && commit.number == self.commits.latest {
                self.commits.found(partition, *at);
            }
        }
    }
}
