//! Automatic deletion: expired offsets, groups without offsets, and offsets of deleted topics.

use std::collections::BTreeSet;
use std::sync::Arc;

use protocol::ErrorCode;
use storage::Advances;

use super::super::classic::{ClassicGroup, State};
use super::super::offsets::CommittedOffset;
use super::super::records::VERSION_WITH_TOPIC_ID;
use super::super::topic_identity::TopicStatus;
use super::{Cx, Shard};

/// The result of one check for expired offsets.
pub(super) struct Expiry {
    /// The number of deleted groups.
    pub(super) groups: usize,
    /// The number of deleted offsets.
    pub(super) offsets: usize,
    /// False if a write failed before all groups were checked.
    pub(super) is_complete: bool,
}

impl Shard {
    /// Deletes expired offsets, and empty groups without offsets. If a write fails, the remaining groups are
    /// left for the next periodic check.
    pub(super) fn expire(&mut self, cx: &mut Cx<'_>) -> Expiry {
        let newer = self.consumers.keys().chain(self.streams.keys());
        let mut ids: Vec<Arc<str>> = self.groups.keys().chain(newer).cloned().collect();
        ids.sort_unstable();

        let mut groups = 0;
        let mut offsets = 0;
        for id in ids {
            match self.expire_group(&id, cx) {
                Ok((removed, group_deleted)) => {
                    offsets += removed;
                    groups += usize::from(group_deleted);
                }
                Err(error) => {
                    tracing::warn!(
                        target: "minikafka_broker::group::shard::expiry",
                        group = &*id, error = error.name(), "cannot delete expired offsets"
                    );
                    return Expiry { groups, offsets, is_complete: false };
                }
            }
        }

        if groups + offsets > 0 {
            tracing::info!(
                target: "minikafka_broker::group::shard::expiry",
                groups, offsets, "deleted expired offsets and empty groups"
            );
        }
        Expiry { groups, offsets, is_complete: true }
    }

    /// Deletes the expired offsets of one group. Returns their number, and whether the group was deleted too.
    fn expire_group(&mut self, id: &Arc<str>, cx: &mut Cx<'_>) -> Result<(usize, bool), ErrorCode> {
        let group = self.groups.get(id);
        let consumers = self.consumers.get(id).map(|entry| &entry.group);

        // An offset does not expire while the group subscribes to its topic, or while an open transaction has
        // a newer offset for its partition.
        let mut expired = Vec::new();
        let advances = self.advances();
        let mut all_expired = true;
        for (topic, partitions) in self.offsets.group(id).into_iter().flatten() {
            let in_use = self.uses(id, topic);
            for (partition, offset) in partitions {
                let has_expired = !in_use
                    && self.is_expired(group, offset, cx.now.wall_ms, &advances)
                    && !self.offsets.has_pending(id, topic, *partition);
                if has_expired {
                    expired.push((topic.clone(), *partition));
                } else {
                    all_expired = false;
                }
            }
        }

        // An empty group is deleted together with its last offset.
        let empty = group.is_some_and(|group| group.state() == State::Empty && !group.has_pending_members())
            || consumers.is_some_and(|group| group.is_empty())
            || self.streams.get(id).is_some_and(|entry| entry.group.is_empty());
        let delete_group = all_expired && empty && !self.offsets.has_open_transactions(id);

        self.tombstone_offsets(id, &expired, cx)?;
        if delete_group {
            self.tombstone_group(id, cx)?;
        }
        Ok((expired.len(), delete_group))
    }

    fn is_expired(
        &self,
        group: Option<&ClassicGroup>,
        offset: &CommittedOffset,
        wall_ms: i64,
        advances: &Advances,
    ) -> bool {
        // Find when the retention period began (KIP-211). For an empty classic group, that is when it became
        // empty. Otherwise it is the time of the commit. No offset expires while a classic group is
        // rebalancing, or while its subscriptions are unknown.
        let since_ms = match group {
            Some(group) if group.protocol_type.is_some() => match group.state() {
                State::Empty => group.state_since_ms.unwrap_or(offset.commit_ms),
                State::Stable if group.is_consumer_type() && group.knows_subscription() => offset.commit_ms,
                State::Stable | State::PreparingRebalance | State::CompletingRebalance => return false,
            },
            _ => offset.commit_ms,
        };

        // A retention time from the commit request overrides the broker's. Clock advances count as elapsed
        // time.
        let now_for = |since_ms| wall_ms.saturating_add(advances.older_by(since_ms));
        match offset.expire_ms {
            Some(expire_ms) => now_for(offset.commit_ms) >= expire_ms,
            None => now_for(since_ms).saturating_sub(since_ms) >= self.config.offsets_retention_ms,
        }
    }

    /// Deletes the offsets of deleted topics, and fills in the topic id of the other offsets.
    ///
    /// Only the topics in `topics_to_check` are checked. A topic stays in that set, to be checked again
    /// later, until each of its offsets has either been deleted or been given the current topic id.
    pub(super) fn drop_stale_offsets(&mut self, cx: &mut Cx<'_>) -> Result<(), ErrorCode> {
        let known = self.cluster.known.read();
        let stores_ids = self.cluster.rules.offset_version() >= VERSION_WITH_TOPIC_ID;
        let topics_to_check =
            self.topics_to_check.get_or_insert_with(|| self.offsets.topics().cloned().collect());

        // Find the offsets that belong to deleted topics. Also collect the topics for which the metadata does
        // not show yet whether their offsets are valid.
        let mut stale = BTreeSet::new();
        let mut undecided = BTreeSet::new();
        for topic in &*topics_to_check {
            let status = known.status(topic);
            self.offsets.visit_topic(topic, |group, partition, offset| {
                if status.is_stale(offset) {
                    stale.insert((group.clone(), topic.clone(), partition));
                } else if let TopicStatus::Exists(id) | TopicStatus::Reidentified(id) = status {
                    if std::mem::replace(&mut offset.topic_id, id).is_nil() && stores_ids {
                        self.without_id.entry(group.clone()).or_default().push((topic.clone(), partition));
                    }
                } else {
                    undecided.insert(topic.clone());
                }
            });
        }

        // A partition can have both a stale offset and a valid one, for example if an open transaction has
        // committed an offset for the recreated topic. A tombstone would delete both, so skip the partition
        // and check its topic again later.
        stale.retain(|(group, topic, partition)| {
            let status = known.status(topic);
            let all_stale =
                self.offsets.all_of(group, topic, *partition).all(|offset| status.is_stale(offset));
            if !all_stale {
                undecided.insert(topic.clone());
            }
            all_stale
        });
        drop(known);

        self.tombstone(&Vec::from_iter(stale), cx)?;
        self.topics_to_check = Some(undecided);
        Ok(())
    }
}
