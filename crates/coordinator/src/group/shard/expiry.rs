//! Automatic deletion: expired offsets, groups without offsets, and offsets of deleted topics.

use std::collections::BTreeSet;
use std::sync::Arc;

use protocol::ErrorCode;
use storage::Advances;

use super::super::classic::{ClassicGroup, State};
use super::super::offsets::CommittedOffset;
use super::super::records::VERSION_WITH_TOPIC_ID;
use super::super::topic_identity::Named;
use super::{Cx, Shard};

impl Shard {
    /// Deletes expired offsets, and empty groups without offsets. If a write fails, the rest waits for the next round.
    /// Returns the numbers of deleted groups and offsets, and whether that was all.
    pub(crate) fn expire(&mut self, cx: &mut Cx<'_>) -> (usize, usize, bool) {
        let newer = self.consumers.keys().chain(self.streams.keys());
        let mut ids: Vec<Arc<str>> = self.groups.keys().chain(newer).cloned().collect();
        ids.sort_unstable();
        let (mut groups, mut offsets) = (0, 0);
        for id in ids {
            match self.expire_group(&id, cx) {
                Ok((removed, group_gone)) => {
                    offsets += removed;
                    groups += usize::from(group_gone);
                }
                Err(error) => {
                    tracing::warn!(
                        target: "minikafka_broker::group::shard::expiry",
                        group = &*id, error = error.name(), "cannot delete expired offsets"
                    );
                    return (groups, offsets, false);
                }
            }
        }
        if groups + offsets > 0 {
            tracing::info!(
                target: "minikafka_broker::group::shard::expiry",
                groups, offsets, "deleted expired offsets and empty groups"
            );
        }
        (groups, offsets, true)
    }

    fn expire_group(&mut self, id: &Arc<str>, cx: &mut Cx<'_>) -> Result<(usize, bool), ErrorCode> {
        let group = self.groups.get(id);
        let consumers = self.consumers.get(id).map(|served| &served.group);
        let (mut expired, advances) = (Vec::new(), self.advances());
        let mut all = true;
        for (topic, partitions) in self.offsets.group(id).into_iter().flatten() {
            let in_use = self.uses(id, topic);
            for (partition, offset) in partitions {
                let past = !in_use
                    && self.is_expired(group, offset, cx.now.wall_ms, &advances)
                    && !self.offsets.has_pending(id, topic, *partition);
                if past {
                    expired.push((topic.clone(), *partition));
                } else {
                    all = false;
                }
            }
        }
        let empty = group.is_some_and(|group| group.state() == State::Empty && !group.has_pending_members())
            || consumers.is_some_and(|group| group.is_empty())
            || self.streams.get(id).is_some_and(|served| served.group.is_empty());
        let group_goes = all && empty && !self.offsets.has_open_transactions(id);
        self.tombstone_offsets(id, &expired, cx)?;
        if group_goes {
            self.tombstone_group(id, cx)?;
        }
        Ok((expired.len(), group_goes))
    }

    fn is_expired(
        &self,
        group: Option<&ClassicGroup>,
        offset: &CommittedOffset,
        wall_ms: i64,
        advances: &Advances,
    ) -> bool {
        let since_ms = match group {
            Some(group) if group.protocol_type.is_some() => match group.state() {
                State::Empty => group.state_since_ms.unwrap_or(offset.commit_ms),
                State::Stable if group.is_consumer_type() && group.knows_subscription() => offset.commit_ms,
                State::Stable | State::PreparingRebalance | State::CompletingRebalance => return false,
            },
            _ => offset.commit_ms,
        };
        let now_for = |since_ms| wall_ms.saturating_add(advances.older_by(since_ms));
        match offset.expire_ms {
            Some(expire_ms) => now_for(offset.commit_ms) >= expire_ms,
            None => now_for(since_ms).saturating_sub(since_ms) >= self.config.offsets_retention_ms,
        }
    }

    /// Deletes the offsets of topics that no longer exist. The other offsets learn the ids of their topics.
    ///
    /// It visits only the topics in `in_doubt`. A topic stays there until all its offsets have its id, and all others are deleted.
    pub(super) fn drop_lost_offsets(&mut self, cx: &mut Cx<'_>) -> Result<(), ErrorCode> {
        let known = self.cluster.known.read();
        let stores_ids = self.cluster.rules.offset_version() >= VERSION_WITH_TOPIC_ID;
        let in_doubt = self.in_doubt.get_or_insert_with(|| self.offsets.topics().cloned().collect());
        let (mut lost, mut missing, mut undecided) = (BTreeSet::new(), BTreeSet::new(), BTreeSet::new());
        for topic in &*in_doubt {
            let named = known.named(topic);
            self.offsets.visit_topic(topic, |group, partition, offset| {
                if named.has_lost(offset) {
                    lost.insert((group.clone(), topic.clone(), partition));
                } else if let Named::Exists(id) | Named::Reidentified(id) = named {
                    if std::mem::replace(&mut offset.topic_id, id).is_nil() && stores_ids {
                        self.without_id.entry(group.clone()).or_default().push((topic.clone(), partition));
                    }
                } else if offset.topic_id.is_nil() {
                    undecided.insert(topic.clone());
                    missing.extend((named == Named::Missing).then(|| topic.clone()));
                }
            });
        }
        lost.retain(|(group, topic, partition)| {
            // A tombstone would also delete an offset that a transaction has for the next topic of this name.
            let named = known.named(topic);
            let goes = self.offsets.all_of(group, topic, *partition).all(|offset| named.has_lost(offset));
            undecided.extend((!goes).then(|| topic.clone()));
            goes
        });
        drop(known);
        if let Some(lookups) = self.cluster.missing.get().filter(|_| !missing.is_empty()) {
            // The receiver is gone only while the node stops.
            let _ = lookups.send(missing.into_iter().collect());
        }
        self.tombstone(&Vec::from_iter(lost), cx)?;
        self.in_doubt = Some(undecided);
        Ok(())
    }
}
