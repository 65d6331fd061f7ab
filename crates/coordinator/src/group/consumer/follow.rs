//! The three steps after a heartbeat or JoinGroup: bump the group epoch if the subscriptions have changed,
//! compute a new target assignment if one is due, and reconcile the member.

use std::borrow::Cow;
use std::cell::LazyCell;
use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::sync::Arc;

use protocol::ErrorCode;
use protocol::internal_topics::offsets::OffsetsRecord;

use super::leave::stop_timers;
use super::member::{Current, Member, MemberMetadata};
use super::reconcile::{self, Target};
use super::target::UpdatedMember;
use super::{Change, ConsumerGroup, Matches, Partitions, Subscriptions, View};
use crate::group::modern::{MemberTimer, Reconciliation, Rejected, TimerUpdate, When};
use crate::pattern::Pattern;

/// The minimum time between two resolutions of a group's patterns.
const MIN_REGEX_REFRESH_INTERVAL_MS: i64 = 10_000;

/// The member that sent a request, in its state before the request.
pub(super) struct Sender<'a> {
    pub(super) id: Arc<str>,
    pub(super) member: Cow<'a, Member>,
    /// The previous member id of a static member that has restarted.
    pub(super) replaces: Option<&'a Arc<str>>,
}

impl ConsumerGroup {
    /// Runs the three steps of the module documentation for the sender of a request. `records` holds any
    /// records that must be written before those of these steps.
    #[expect(clippy::ptr_arg, reason = "owned metadata has changed, borrowed metadata has not")]
    pub(super) fn update_group_and_member<'a>(
        &self,
        sender: &'a Sender<'_>,
        metadata: &Cow<'_, MemberMetadata>,
        owned: Option<&Partitions>,
        view: &View<'_>,
        mut records: Vec<OffsetsRecord>,
    ) -> Result<Change<Cow<'a, Current>>, Rejected> {
        let before = &sender.member.metadata;
        if let Cow::Owned(metadata) = metadata {
            records.push(self.member_record(&sender.id, Some(metadata)));
        }

        // Step 1: bump the group epoch if the subscriptions, the preferred assignor or the metadata of the
        // subscribed topics have changed.
        let (has_new_pattern, look_up) = self.check_patterns(before, metadata, view, &mut records)?;
        let updated = UpdatedMember { id: &sender.id, metadata, replaces: sender.replaces };
        let has_new_assignor = before.assignor != metadata.assignor && self.changes_assignor(updated, view);
        let has_changed =
            self.epoch == 0 || before.topics != metadata.topics || has_new_pattern || has_new_assignor;

        // Most heartbeats do not need the subscriptions, so collect them lazily.
        let subscriptions = LazyCell::new(|| {
            let gone = [updated.id].into_iter().chain(updated.replaces.filter(|old| *old != updated.id));
            Subscriptions::of(self, gone, Some(updated.metadata), &self.matches)
        });
        let mut epoch = self.epoch;
        let mut soft = self.soft;
        let is_hash_current = soft.checked_at.is_some_and(|at| at >= view.topics_changed);
        if has_changed || !is_hash_current {
            // The hash visits every partition. It stays the same if a member only adds topics that the group has.
            let keeps_topics = before.topics.is_empty()
                && before.pattern().is_none()
                && metadata.pattern().is_none()
                && metadata.topics.iter().all(|topic| self.topics.contains_key(topic));
            let hash = if is_hash_current && keeps_topics {
                self.metadata_hash
            } else {
                subscriptions.hash(view.metadata)
            };
            if has_changed || hash != self.metadata_hash {
                epoch += 1;
                records.push(self.epoch_record(epoch, hash));
            }
            if self.has_old_metadata {
                records.push(self.old_metadata_tombstone());
            }
            soft.checked_at = Some(view.metadata.provenance.last_offset);
        }

        // Step 2: compute a new target assignment if the current one is out of date and the assignment
        // interval has passed.
        let empty = Partitions::default();
        let assigns = epoch > self.assignment_epoch
            && view.may_assign(soft.assigned_ms, view.settings.assignment_interval_ms, self.members.len());
        let partitions = if assigns {
            soft.assigned_ms = Some(view.now.monotonic_ms);
            Cow::Owned(self.assign(epoch, updated, subscriptions.kind(), view, &mut records))
        } else {
            Cow::Borrowed(self.target_of(&sender.id, sender.replaces).unwrap_or(&empty))
        };
        let target =
            Target { epoch: if assigns { epoch } else { self.assignment_epoch }, partitions: &partitions };

        // Step 3: move the member towards its target.
        let (response, mut timer_updates) =
            self.reconcile(sender, metadata, target, owned, view, &mut records)?;

        // Extend the member's session, and stop the timers of the id that it replaces.
        timer_updates.push(TimerUpdate {
            member: sender.id.clone(),
            timer: MemberTimer::Session,
            when: When::In(metadata.session_timeout_ms(view.settings)),
        });
        timer_updates
            .extend(sender.replaces.filter(|old| **old != sender.id).into_iter().flat_map(stop_timers));
        Ok(Change { records, timer_updates, soft, look_up, classic: None, response })
    }

    /// Moves the member one step towards its target assignment, and adds a record if its state changes.
    fn reconcile<'a>(
        &self,
        sender: &'a Sender<'_>,
        metadata: &MemberMetadata,
        target: Target<'_>,
        owned: Option<&Partitions>,
        view: &View<'_>,
        records: &mut Vec<OffsetsRecord>,
    ) -> Result<(Cow<'a, Current>, Vec<TimerUpdate>), Rejected> {
        let Member { metadata: old, current: before } = &*sender.member;
        let has_resubscribed = old.topics != metadata.topics || old.pattern != metadata.pattern;
        if !has_resubscribed && before.has_reached(target.epoch) {
            return Ok((Cow::Borrowed(before), Vec::new()));
        }

        // The target may have been computed before the member changed its subscription, so drop the topics
        // that it does not subscribe to. A pattern that is not resolved yet matches no topics.
        let topics: HashSet<_> = self.topics_of(metadata, &view.metadata.topics).iter().copied().collect();
        let (partitions, _) = target.partitions.split(|topic, _| topics.contains(&topic));
        let target = Target { epoch: target.epoch, partitions: &partitions };

        let is_held = |topic, partition| self.owners.contains_key(&(topic, partition));
        let mut next =
            reconcile::next(before, target, owned, is_held).map_err(|reconcile::UnknownState| {
                let message = "The member is in a state that this broker does not know. It must join again.";
                Rejected::new(ErrorCode::FENCED_MEMBER_EPOCH, message)
            })?;
        if has_resubscribed {
            next = reconcile::revoke_unsubscribed(next, &topics, owned);
        }

        if next == *before {
            return Ok((Cow::Borrowed(before), Vec::new()));
        }

        records.push(self.current_record(&sender.id, Some(&next)));

        // The rebalance timeout limits how long a member may take to revoke partitions.
        let when = match next.state {
            // A classic member is limited by its join timer instead of the rebalance timer.
            Reconciliation::Unrevoked if metadata.classic.is_none() => {
                When::In(metadata.rebalance_timeout_ms)
            }
            _ => When::Never,
        };
        let timer_update = TimerUpdate { member: sender.id.clone(), timer: MemberTimer::Rebalance, when };
        Ok((Cow::Owned(next), vec![timer_update]))
    }

    /// Handles a change to the member's subscription pattern. Returns whether the group epoch must be bumped,
    /// and the patterns that must now be resolved to topics. Resolving is slow, so it runs in the background
    /// and the heartbeat does not wait for it.
    fn check_patterns(
        &self,
        before: &MemberMetadata,
        now: &MemberMetadata,
        view: &View<'_>,
        records: &mut Vec<OffsetsRecord>,
    ) -> Result<(bool, BTreeSet<Arc<str>>), Rejected> {
        let old = before.pattern();
        let new = now.pattern();
        let users = |pattern: &Arc<str>| self.patterns.get(pattern).copied().unwrap_or(0);

        // Delete the old pattern's record if this member was its last user.
        let dropped = old.filter(|old| Some(*old) != new && users(old) == 1);
        if let Some(dropped) = dropped {
            records.push(self.pattern_record(dropped, None));
        }

        // If the member's new pattern is already resolved, bump the group epoch now. Otherwise the epoch is
        // bumped when the pattern has been resolved.
        let is_unknown = old != new && new.is_some_and(|new| users(new) == 0);
        let has_changed = old != new && new.is_none_or(|new| self.matches.contains_key(new));
        if is_unknown && let Some(new) = new {
            Pattern::compile(new).map_err(|error| {
                let message = format!("The regular expression `{new}` for topics is invalid: {error}");
                Rejected::new(ErrorCode::INVALID_REGULAR_EXPRESSION, message)
            })?;
        }

        // Do not resolve the patterns while an earlier resolution is still running, or if the last one was
        // very recent.
        let has_patterns = is_unknown || !self.patterns.is_empty();
        if !has_patterns || self.soft.is_looking_up {
            return Ok((has_changed, BTreeSet::new()));
        }

        let last = self.matches.values().next();
        let since_ms = last.map_or(i64::MAX, |last| view.now.wall_ms.saturating_sub(last.at_ms));
        if since_ms <= MIN_REGEX_REFRESH_INTERVAL_MS {
            return Ok((has_changed, BTreeSet::new()));
        }

        // Resolve all patterns if one is unresolved, a topic was created, or the refresh interval has passed.
        let retained = self.patterns.keys().filter(|pattern| Some(*pattern) != dropped);
        let patterns: BTreeSet<Arc<str>> = retained.chain(new).cloned().collect();
        let is_due = is_unknown
            || patterns.len() != self.matches.len()
            || last.map_or(0, |last| last.metadata_offset) < view.topics_created
            || since_ms > i64::from(view.settings.pattern_refresh_ms);
        Ok((has_changed, if is_due { patterns } else { BTreeSet::new() }))
    }

    /// Whether a member that uses `pattern` still has partitions from its previous pattern in its target
    /// assignment. Call this only if `pattern` matches no topic: every assigned topic that the member did not
    /// subscribe to by name is then a leftover.
    fn has_targets_from_old_pattern(&self, pattern: &Arc<str>, view: &View<'_>) -> bool {
        let mut users = self.members.iter().filter(|(_, member)| member.metadata.pattern() == Some(pattern));
        users.any(|(id, member)| {
            let targets = self.targets.get(id).into_iter().flat_map(Partitions::topics);
            let mut topics = targets.filter_map(|(topic, _)| view.metadata.topics.by_id(topic));
            topics.any(|topic| !member.metadata.topics.contains(topic.name.as_str()))
        })
    }

    /// Stores the resolved patterns, and bumps the group epoch if the subscribed topics have changed.
    pub(crate) fn patterns_resolved(
        &self,
        found: BTreeMap<Arc<str>, Matches>,
        view: &View<'_>,
    ) -> Change<()> {
        let mut change = self.unchanged(());
        change.soft.is_looking_up = false;

        // Skip the patterns that no member uses any more. Members may have left or resubscribed during the
        // resolution.
        let mut matches = self.matches.clone();
        let mut has_changed = false;
        for (pattern, found) in found.into_iter().filter(|(pattern, _)| self.patterns.contains_key(pattern)) {
            let found = Matches { at_ms: view.now.wall_ms, ..found };
            let topics = self.matches.get(&pattern).map(|matches| &matches.topics);
            has_changed |= match topics {
                Some(topics) => *topics != found.topics,
                None => !found.topics.is_empty() || self.has_targets_from_old_pattern(&pattern, view),
            };
            change.records.push(self.pattern_record(&pattern, Some(&found)));
            matches.insert(pattern, found);
        }

        let hash = Subscriptions::of(self, [], None, &matches).hash(view.metadata);
        if has_changed || hash != self.metadata_hash {
            change.records.push(self.epoch_record(self.epoch + 1, hash));
            change.soft.checked_at = Some(view.metadata.provenance.last_offset);
        }
        change
    }
}
