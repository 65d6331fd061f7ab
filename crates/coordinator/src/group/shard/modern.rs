//! The shard's code that consumer, share and streams groups have in common: storing them, writing their
//! records and running their timers.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::ops::Deref;
use std::sync::Arc;

use protocol::ErrorCode;
use protocol::internal_topics::offsets::OffsetsRecord;

use crate::runtime::{Entry, Now, Token, shrink, write_error};

use super::super::cluster_view::{ClusterSnapshot, ClusterView};
use super::super::records;
use super::super::topic_changes::Followed;
use super::{Cx, Deferred, Shard, ShardTimer, Wait, Written};
use crate::group::modern::{Applied, Change, MemberTimer, ModernGroup, Rejected, TimerUpdate, When};

/// The group types, as ListGroups names them.
pub(in crate::group) const CLASSIC: &str = "classic";
pub(in crate::group) const CONSUMER: &str = "consumer";
pub(in crate::group) const SHARE: &str = "share";
pub(in crate::group) const STREAMS: &str = "streams";

/// The delay before retrying the removal of a member after a failed write.
const REMOVAL_RETRY_BACKOFF_MS: i64 = 500;

/// A group, with the shard's bookkeeping for it.
pub(in crate::group) struct GroupEntry<G> {
    pub(in crate::group) group: G,
    /// The end offset of the group's latest write.
    end_offset: i64,
    followed: Followed,
    /// The state under which `ModernGroups::counts` currently counts this group. `None` if the group has
    /// changed since it was last counted.
    counted_as: Option<&'static str>,
}

/// All groups of one protocol, by their ids.
pub(in crate::group) struct ModernGroups<G> {
    groups: HashMap<Arc<str>, GroupEntry<G>>,
    /// The number of groups in each state, without those in `uncounted`.
    counts: BTreeMap<&'static str, u64>,
    /// The groups that have changed since they were last counted. Computing a group's state means looking at
    /// all its members, so that is put off until the counts are requested.
    uncounted: BTreeSet<Arc<str>>,
}

impl<G> Default for ModernGroups<G> {
    fn default() -> Self {
        Self { groups: HashMap::new(), counts: BTreeMap::new(), uncounted: BTreeSet::new() }
    }
}

impl<G> Deref for ModernGroups<G> {
    type Target = HashMap<Arc<str>, GroupEntry<G>>;

    fn deref(&self) -> &Self::Target {
        &self.groups
    }
}

impl<G: ModernGroup> ModernGroups<G> {
    /// Applies a record that is in the log. Returns the id of the group if the record has created it.
    pub(super) fn apply(&mut self, record: OffsetsRecord) -> Option<Arc<str>> {
        let group_id = G::id_in(&record)?;
        let (id, created) = match self.groups.get_key_value(group_id) {
            Some((id, _)) => (id.clone(), None),
            None if record.is_tombstone() => return None,
            None => {
                let id: Arc<str> = group_id.into();
                let entry = GroupEntry {
                    group: G::new(id.clone()),
                    end_offset: 0,
                    followed: Followed::default(),
                    counted_as: None,
                };
                self.groups.insert(id.clone(), entry);
                self.uncounted.insert(id.clone());
                (id.clone(), Some(id))
            }
        };

        self.uncount(&id);
        if self.groups.get_mut(&id)?.group.apply(record) == Applied::IsGone {
            self.remove(&id);
        }
        created
    }

    /// Stores the part of a group's state that is kept only in memory.
    pub(super) fn record(&mut self, id: &Arc<str>, soft: G::SoftState) {
        if self.groups.get_mut(id).is_some_and(|entry| entry.group.record(soft)) {
            self.uncount(id);
        }
    }

    pub(super) fn remove(&mut self, id: &str) {
        if let Some(state) = self.groups.remove(id).and_then(|entry| entry.counted_as) {
            self.counts.entry(state).and_modify(|count| *count -= 1);
        }
        self.uncounted.remove(id);
    }

    /// Removes a changed group from the counts by state. The next call to [`Self::counts`] counts it again.
    fn uncount(&mut self, id: &Arc<str>) {
        if let Some(state) = self.groups.get_mut(id).and_then(|entry| entry.counted_as.take()) {
            self.counts.entry(state).and_modify(|count| *count -= 1);
            self.uncounted.insert(id.clone());
        }
    }

    /// The number of groups in each state. Only the groups that have changed since the last call are
    /// recounted.
    pub(super) fn counts(
        &mut self,
        mut state_of: impl FnMut(&G) -> &'static str,
    ) -> Vec<(&'static str, u64)> {
        for id in std::mem::take(&mut self.uncounted) {
            let Some(entry) = self.groups.get_mut(&id) else { continue };
            let state = entry.counted_as.insert(state_of(&entry.group));
            *self.counts.entry(state).or_default() += 1;
        }
        self.counts.iter().map(|(state, count)| (*state, *count)).collect()
    }

    /// A snapshot of the cluster for one group, which ignores changes to topics that the group does not use.
    pub(super) fn snapshot(&mut self, id: &str, cluster: &ClusterView) -> ClusterSnapshot {
        match self.groups.get_mut(id) {
            Some(GroupEntry { group, followed, .. }) => {
                cluster.snapshot_for(followed, |topics| group.depends_on(topics))
            }
            None => cluster.snapshot(),
        }
    }

    /// Shrinks the map if most groups have been removed.
    pub(super) fn shrink(&mut self) {
        shrink(&mut self.groups);
    }

    /// Treats the end of the loaded log as the latest write of every group.
    pub(super) fn loaded(&mut self, end_offset: i64) {
        self.groups.values_mut().for_each(|entry| entry.end_offset = end_offset);
    }

    /// Records the end offset of a group's latest write.
    pub(super) fn written(&mut self, id: &str, end_offset: i64) {
        if let Some(entry) = self.groups.get_mut(id) {
            entry.end_offset = end_offset;
        }
    }

    /// The end offset of a group's latest write. `None` if the group does not exist.
    pub(super) fn end_offset(&self, id: &str) -> Option<i64> {
        self.groups.get(id).map(|entry| entry.end_offset)
    }

    /// The records that delete a group. Empty if no group of this type has the id.
    pub(super) fn tombstones(&self, id: &str) -> Result<Vec<Entry>, ErrorCode> {
        let tombstones = self.groups.get(id).into_iter().flat_map(|entry| entry.group.tombstones());
        tombstones.map(|record| records::entry(&record)).collect()
    }
}

impl Shard {
    /// Writes records as one batch and applies them. If the write fails, nothing changes. Returns the end
    /// offset, or `None` if there are no records.
    pub(super) fn write(
        &mut self,
        records: Vec<OffsetsRecord>,
        cx: &mut Cx<'_>,
    ) -> Result<Option<i64>, ErrorCode> {
        if records.is_empty() {
            return Ok(None);
        }
        let entries: Result<Vec<_>, _> = records.iter().map(records::entry).collect();
        self.append(&entries?, cx).map_err(write_error)?;

        records.into_iter().for_each(|record| self.apply(record));
        self.arm_retention(cx.now);
        Ok(Some(self.end_offset))
    }

    /// Writes and applies the records of a change, and then updates the timers. `groups` selects the shard's
    /// map for this type of group. If the write fails, nothing changes.
    pub(super) fn write_change<G: ModernGroup, T>(
        &mut self,
        groups: fn(&mut Self) -> &mut ModernGroups<G>,
        id: &Arc<str>,
        change: Change<T, G::SoftState>,
        cx: &mut Cx<'_>,
    ) -> Result<T, ErrorCode> {
        if let Some(end_offset) = self.write(change.records, cx)? {
            groups(self).written(id, end_offset);
        }

        groups(self).record(id, change.soft);
        self.update_timers(id, change.timer_updates, cx.now);
        Ok(change.response)
    }

    /// Starts the members' timers after a load. Each member has one session timeout to send a heartbeat.
    pub(super) fn start_sessions(&mut self, now: Now) {
        let seen = self.cluster.snapshot();
        let mut all = Vec::new();
        for (id, GroupEntry { group, .. }) in self.consumers.iter() {
            all.push((id.clone(), group.loaded(&seen.settings(id, self.config.consumer))));
        }
        for (id, GroupEntry { group, .. }) in self.shares.iter() {
            all.push((id.clone(), group.loaded(&seen.share_settings(id, self.config.share))));
        }
        for (id, GroupEntry { group, .. }) in self.streams.iter() {
            all.push((id.clone(), group.loaded(&seen.streams_settings(id, self.config.streams))));
        }

        for (id, timer_updates) in all {
            self.update_timers(&id, timer_updates, now);
        }
    }

    /// Parks a request until the log is committed up to `end_offset`. `None` means up to the shard's latest
    /// write.
    pub(super) fn wait_for_write(&mut self, end_offset: Option<i64>, token: Token, now: Now) -> Wait {
        let end_offset = end_offset.unwrap_or(self.end_offset);
        if end_offset <= self.high_watermark {
            return Wait::No;
        }

        let written = Written { end_offset, ..self.written(now) };
        self.defer(Deferred::Done(token), written);
        Wait::Yes
    }

    /// Sets and stops timers of members.
    pub(super) fn update_timers(&mut self, id: &Arc<str>, timer_updates: Vec<TimerUpdate>, now: Now) {
        for TimerUpdate { member, timer, when } in timer_updates {
            // A session timer is cancelled when its member leaves, so release the member's memory.
            if (timer, when) == (MemberTimer::Session, When::Never) {
                self.release(id, &member);
            }

            let timer = ShardTimer::Member(id.clone(), member, timer);
            match when {
                When::InUnlessSet(_) if self.timers.is_set(&timer) => {}
                When::In(ms) | When::InUnlessSet(ms) => {
                    self.timers.set(timer, now.monotonic_ms + i64::from(ms))
                }
                When::Never => self.timers.cancel(&timer),
            }
        }
    }

    /// Removes a member whose timer has fired. If the write fails, the timer is set again.
    pub(super) fn member_expired(
        &mut self,
        id: &Arc<str>,
        member_id: &Arc<str>,
        timer: MemberTimer,
        cx: &mut Cx<'_>,
    ) {
        let removed = if self.shares.contains_key(id) {
            let context = self.share_context(id, cx.now);
            let change =
                self.shares.get(id).and_then(|entry| entry.group.expired(member_id, &context.view()));
            change.map(|change| self.write_change(|shard| &mut shard.shares, id, change, cx))
        } else if let Some(entry) = self.streams.get(id) {
            let change = entry.group.expired(member_id);
            change.map(|change| self.write_change(|shard| &mut shard.streams, id, change, cx))
        } else {
            let context = self.consumer_context(id, cx.now);
            let entry = self.consumers.get(id);
            let change = entry.and_then(|entry| entry.group.expired(member_id, timer, &context.view()));
            change.map(|change| self.write_consumer_change(id, change, cx))
        };

        self.release(id, member_id);
        match removed {
            None => {}
            Some(Ok(())) => {
                tracing::info!(
                    target: "minikafka_broker::group::shard::modern",
                    group = &**id,
                    member = &**member_id,
                    ?timer,
                    "removing a member because it was late: its session or rebalance timeout expired"
                );
            }
            Some(Err(error)) => {
                tracing::warn!(
                    target: "minikafka_broker::group::shard::modern",
                    group = &**id, error = error.name(), "cannot remove a member yet"
                );
                let timer = ShardTimer::Member(id.clone(), member_id.clone(), timer);
                self.timers.set(timer, cx.now.monotonic_ms + REMOVAL_RETRY_BACKOFF_MS);
            }
        }
    }

    /// The error for a request to a group that does not exist or has another type.
    pub(super) fn no_group(&self, group_id: &str, kind: &str) -> Rejected {
        // Kafka names this type in the response to a heartbeat, but not when it describes a group.
        let message = match kind == STREAMS && !self.is_known(group_id) {
            true => format!("Streams group {group_id} not found."),
            false => self.why_missing(group_id, kind),
        };
        Rejected::new(ErrorCode::GROUP_ID_NOT_FOUND, message)
    }

    /// The message for GROUP_ID_NOT_FOUND.
    pub(in crate::group) fn why_missing(&self, group_id: &str, kind: &str) -> String {
        if self.is_known(group_id) {
            return format!("Group {group_id} is not a {kind} group.");
        }
        format!("Group {group_id} not found.")
    }
}
