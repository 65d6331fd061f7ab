//! Commit, fetch and deletion of offsets, and deletion of whole groups.

use std::sync::Arc;

use protocol::ErrorCode;
use uuid::Uuid;

use super::super::classic::{State, Token};
use super::super::offsets::{CommittedOffset, GroupOffsets};
use super::super::streams::Committer;
use super::super::uncommitted::{Change, Written};
use super::super::{Now, records};
use super::{Cx, Deferred, Shard, Wait};
use crate::runtime::{TransactionWriter, TransactionalBatch};

/// An OffsetCommit request.
#[derive(Clone, Debug, PartialEq)]
pub struct CommitRequest<'a> {
    /// Empty for a client outside of a group.
    pub member_id: &'a str,
    /// `group.instance.id` of a static member.
    pub instance_id: Option<&'a str>,
    /// Negative for a client outside of a group.
    pub generation: i32,
    /// The error to return if a member commits to a group that does not exist. It is GROUP_ID_NOT_FOUND from
    /// version 9, and ILLEGAL_GENERATION in older versions.
    pub unknown_group: ErrorCode,
    /// How long to keep the offsets, if the client sets it (versions 2 to 4).
    pub retention_ms: Option<i64>,
    /// Set if the offsets belong to a transaction. They become visible only when that transaction commits.
    pub transaction: Option<TransactionWriter>,
    /// The offsets to commit. The caller has checked that their topics exist, and that their metadata is not
    /// too long.
    pub offsets: Vec<PartitionCommit<'a>>,
}

/// The offset to commit for one partition.
#[derive(Clone, Debug, PartialEq)]
pub struct PartitionCommit<'a> {
    /// The topic.
    pub topic: &'a str,
    /// The partition.
    pub partition: i32,
    /// The offset of the next record to read.
    pub offset: i64,
    /// The leader epoch of the last record that was read. -1 if unknown.
    pub leader_epoch: i32,
    /// Free text from the client.
    pub metadata: &'a str,
}

/// One partition in an OffsetFetch response. The offset is -1 if nothing is committed.
#[derive(Clone, Debug, PartialEq)]
pub struct FetchedOffset {
    /// The partition.
    pub partition: i32,
    /// The offset of the next record to read.
    pub offset: i64,
    /// The leader epoch of the last record that was read. -1 if unknown.
    pub leader_epoch: i32,
    /// Free text from the client.
    pub metadata: Box<str>,
    /// UNSTABLE_OFFSET_COMMIT or NONE.
    pub error: ErrorCode,
}

/// The result of an OffsetFetch for one group. Topics are in request order, or sorted by name if the request
/// asks for all.
pub type FetchedTopics = Vec<(Arc<str>, Vec<FetchedOffset>)>;

/// An OffsetFetch request for one group.
#[derive(Clone, Copy)]
pub(in crate::group) struct FetchRequest<'a> {
    pub(in crate::group) group_id: &'a str,
    /// Topics with their partitions. `None` means all committed offsets of the group.
    pub(in crate::group) topics: Option<&'a [(&'a str, &'a [i32])]>,
    /// Whether the fetch waits for offsets that are being written.
    pub(in crate::group) is_stable: bool,
}

/// The result of an OffsetFetch. If the fetch waits for pending writes, the response depends on whether they
/// commit in time, so both results are prepared in advance.
pub(in crate::group) struct Fetched {
    /// The result if the awaited writes are committed in time.
    pub(in crate::group) in_time: FetchedTopics,
    /// The result if the awaited writes time out. `None` if the fetch does not wait, or if the shard was just
    /// loaded and does not know which offsets are committed.
    pub(in crate::group) late: Option<FetchedTopics>,
}

impl CommitRequest<'_> {
    /// Whether the request has version 9 or later, which supports member epochs. The version is inferred from
    /// `unknown_group`, since only those versions use GROUP_ID_NOT_FOUND.
    fn has_member_epochs(&self) -> bool {
        self.unknown_group == ErrorCode::GROUP_ID_NOT_FOUND
    }

    fn is_anonymous(&self) -> bool {
        self.generation == -1 && self.member_id.is_empty() && self.instance_id.is_none()
    }
}

impl FetchedOffset {
    fn of(partition: i32, committed: &CommittedOffset) -> Self {
        Self {
            partition,
            offset: committed.offset,
            leader_epoch: committed.leader_epoch,
            metadata: committed.metadata.clone(),
            error: ErrorCode::NONE,
        }
    }

    fn nothing(partition: i32, error: ErrorCode) -> Self {
        Self { partition, offset: -1, leader_epoch: -1, metadata: "".into(), error }
    }
}

/// The maximum number of tombstones in one batch. Tombstones need not be written atomically, so they can be
/// split into several batches.
pub(super) const TOMBSTONES_PER_BATCH: usize = 1_000;

impl Shard {
    /// Commits offsets atomically. Errors are not yet mapped by [`super::write_error`].
    pub(in crate::group) fn commit(
        &mut self,
        group_id: &str,
        request: CommitRequest<'_>,
        token: Token,
        cx: &mut Cx<'_>,
    ) -> Result<Wait, ErrorCode> {
        self.check_committer(group_id, &request, cx)?;

        // Store the topic id with each offset. If the topic is later deleted and recreated, the id shows that
        // the offset belongs to the old topic.
        let mut committed = Vec::with_capacity(request.offsets.len());
        let image = self.cluster.topics.metadata();
        for of_topic in request.offsets.chunk_by(|a, b| a.topic == b.topic) {
            let topic_id = match image.topics.by_name(of_topic[0].topic) {
                Some(topic) => topic.id,
                // The topic was deleted while the request was waiting, so its offsets are dropped.
                None if image.provenance.last_offset >= 0 => continue,
                // This broker has no metadata yet. The id is filled in later.
                None => Uuid::nil(),
            };

            let expire_ms = request.retention_ms.map(|retention| cx.now.wall_ms.saturating_add(retention));
            for &PartitionCommit { topic, partition, offset, leader_epoch, metadata } in of_topic {
                let metadata = metadata.into();
                let value = CommittedOffset {
                    offset,
                    leader_epoch,
                    metadata,
                    commit_ms: cx.now.wall_ms,
                    expire_ms,
                    record_offset: 0,
                    topic_id,
                };
                committed.push((topic, partition, value));
            }
        }
        if committed.is_empty() {
            return Ok(Wait::No);
        }

        let newest = self.cluster.rules.offset_version();
        let mut append =
            |version| self.append_offsets(group_id, &mut committed, version, request.transaction, cx);
        let appended = match append(newest) {
            // An offset with a retention time is written as two records, one of which carries the topic id.
            // If that makes the batch too large, retry with the older format, which has no topic id and needs
            // only one record.
            Err(ErrorCode::MESSAGE_TOO_LARGE) if request.retention_ms.is_some() => {
                append(newest.min(records::VERSION_WITH_TOPIC_ID - 1))
            }
            appended => appended,
        };
        appended.map_err(|error| match error {
            ErrorCode::MESSAGE_TOO_LARGE | ErrorCode::RECORD_LIST_TOO_LARGE => {
                ErrorCode::INVALID_COMMIT_OFFSET_SIZE
            }
            error => error,
        })?;

        // Apply the offsets now. Transactional ones stay pending until their marker is committed.
        let id = self.get_or_create_simple_group(group_id);
        for (topic, partition, value) in committed {
            match request.transaction {
                None => self.set_offset(&id, (topic, partition), Some(value), cx.now),
                Some(by) => self.offsets.commit_pending(by.producer_id, &id, topic, partition, value),
            }
        }

        self.arm_retention(cx.now);
        Ok(self.wait_committed(token, cx))
    }

    /// Appends offsets in one batch, and sets the `record_offset` of each.
    fn append_offsets(
        &mut self,
        group_id: &str,
        offsets: &mut [(&str, i32, CommittedOffset)],
        newest_version: i16,
        transaction: Option<TransactionWriter>,
        cx: &Cx<'_>,
    ) -> Result<(), ErrorCode> {
        let mut entries = Vec::with_capacity(offsets.len());
        for (topic, partition, value) in offsets.iter_mut() {
            records::offset((group_id, topic, *partition), value, newest_version, &mut entries)?;
            value.record_offset = entries.len() as i64 - 1;
        }

        let appended = match transaction {
            None => self.append(&entries, cx)?,
            Some(writer) => self.append_transactional(TransactionalBatch::Records(writer, &entries), cx)?,
        };

        offsets.iter_mut().for_each(|(_, _, value)| value.record_offset += appended.base_offset);
        Ok(())
    }

    /// Checks whether the sender may commit. For a classic member, a commit counts as a heartbeat.
    fn check_committer(
        &mut self,
        group_id: &str,
        request: &CommitRequest<'_>,
        cx: &mut Cx<'_>,
    ) -> Result<(), ErrorCode> {
        let is_transactional = request.transaction.is_some();
        if let Some(group) = self.groups.get(group_id) {
            let member = request.member_id;
            group.check_commit(member, request.instance_id, request.generation, is_transactional)?;
            if !is_transactional {
                self.with_group(group_id, cx, |group, now, _, out| group.committed(member, now, out));
            }
            return Ok(());
        }

        // A transactional commit may omit the member id and epoch, in which case they are not checked.
        let must_be_member = !is_transactional || !request.is_anonymous();
        let knows_epochs = is_transactional || request.has_member_epochs();

        if let Some(entry) = self.consumers.get(group_id) {
            if must_be_member {
                let partitions = request.offsets.iter().map(|commit| {
                    let topic =
                        self.cluster.topics.metadata().topics.by_name(commit.topic).map(|topic| topic.id);
                    (topic.unwrap_or_default(), commit.partition)
                });
                entry.group.check_commit(request.member_id, request.generation, knows_epochs, partitions)?;
            }
            return Ok(());
        }

        // Share groups do not commit offsets. Partition leaders track their progress.
        if self.shares.contains_key(group_id) {
            return Err(ErrorCode::GROUP_ID_NOT_FOUND);
        }

        if let Some(entry) = self.streams.get(group_id) {
            if must_be_member {
                let by = Committer { member_id: request.member_id, epoch: request.generation, knows_epochs };
                let partitions = request.offsets.iter().map(|commit| (commit.topic, commit.partition));
                entry.group.check_commit(by, partitions)?;
            }
            return Ok(());
        }

        // The group does not exist. A client that does not claim to be a member may still commit, which
        // creates the group.
        if request.generation >= 0 { Err(request.unknown_group) } else { Ok(()) }
    }

    /// Stores a committed offset, or removes it if `to` is `None`. If the write is not below the high
    /// watermark yet, the previous value is kept for OffsetFetch.
    fn set_offset(
        &mut self,
        group: &Arc<str>,
        (topic, partition): (&str, i32),
        to: Option<CommittedOffset>,
        now: Now,
    ) {
        let before = match to {
            Some(offset) => self.offsets.commit(group, topic, partition, offset),
            None => self.offsets.remove(group, topic, partition),
        };
        if self.end_offset > self.high_watermark {
            let change = Change { topic: topic.into(), partition, before, written: self.written(now) };
            self.uncommitted.record(group, change);
        }
    }

    /// OffsetFetch: returns the offsets of a group that are below the high watermark.
    ///
    /// A fetch of stable offsets first waits until the group's pending writes are committed or have timed
    /// out. The client may be about to take over partitions from the member that made those writes, and needs
    /// its latest offsets. A fetch never waits for the writes of other groups.
    pub(in crate::group) fn fetch(
        &mut self,
        fetch_request: FetchRequest<'_>,
        token: Token,
        now: Now,
    ) -> (Fetched, Wait) {
        // The offsets in memory include writes that are not committed yet. If the group has such writes, undo
        // them in a copy of its offsets.
        let last = self.uncommitted.last_of(fetch_request.group_id);
        let latest = self.offsets.group(fetch_request.group_id);
        let committed = last.map(|_| self.uncommitted.rolled_back(fetch_request.group_id, latest));
        let visible = |offsets: Option<&GroupOffsets>| self.visible_offsets(fetch_request, offsets);

        // If the fetch waits, prepare both results: the latest offsets in case the pending writes commit in
        // time, and the previous offsets in case they do not.
        let awaited =
            last.filter(|written| fetch_request.is_stable && written.deadline_ms > now.monotonic_ms);
        let fetched = match (&committed, awaited) {
            (None, _) => Fetched { in_time: visible(latest), late: None },
            (Some(committed), None) => Fetched { in_time: visible(Some(committed)), late: None },
            (Some(committed), Some(_)) => {
                Fetched { in_time: visible(latest), late: Some(visible(Some(committed))) }
            }
        };

        // Right after a load, any of the loaded offsets may still be uncommitted, so no older value is known
        // to be safe. Every fetch then waits for the high watermark, and fails if that times out.
        if self.loaded_end > self.high_watermark {
            let end_offset = awaited.map_or(self.loaded_end, |written| written.end_offset);
            let deadline_ms = now.monotonic_ms + self.config.commit_timeout_ms;
            self.defer(Deferred::Done(token), Written { end_offset, deadline_ms });
            return (Fetched { late: None, ..fetched }, Wait::Yes);
        }

        let Some(written) = awaited else { return (fetched, Wait::No) };
        self.defer(Deferred::Done(token), written);
        (fetched, Wait::Yes)
    }

    /// Selects the requested offsets. Offsets of deleted topics are left out, even if their tombstones are
    /// not committed yet.
    fn visible_offsets(
        &self,
        fetch_request: FetchRequest<'_>,
        offsets: Option<&GroupOffsets>,
    ) -> FetchedTopics {
        let FetchRequest { group_id, topics, is_stable } = fetch_request;
        let topics_now = self.cluster.known.read();
        let fetch_one = |topic: &str, partition: i32, committed: Option<&CommittedOffset>| {
            if is_stable && self.offsets.has_pending(group_id, topic, partition) {
                return FetchedOffset::nothing(partition, ErrorCode::UNSTABLE_OFFSET_COMMIT);
            }
            committed.map_or_else(
                || FetchedOffset::nothing(partition, ErrorCode::NONE),
                |committed| FetchedOffset::of(partition, committed),
            )
        };

        // Without a list of topics, return every offset of the group.
        let Some(topics) = topics else {
            let all = offsets.into_iter().flatten().map(|(topic, partitions)| {
                let status = topics_now.status(topic);
                let live = partitions.iter().filter(|(_, committed)| !status.is_stale(committed));
                let fetched =
                    live.map(|(partition, committed)| fetch_one(topic, *partition, Some(committed)));
                (topic.clone(), fetched.collect::<Vec<_>>())
            });
            return all.filter(|(_, fetched)| !fetched.is_empty()).collect();
        };

        let requested = topics.iter().map(|(topic, partitions)| {
            let known = offsets.and_then(|offsets| offsets.get(*topic));
            let status = topics_now.status(topic);
            let live_offset =
                |partition| known?.get(partition).filter(|committed| !status.is_stale(committed));
            let fetched =
                partitions.iter().map(|partition| fetch_one(topic, *partition, live_offset(partition)));
            (Arc::from(*topic), fetched.collect())
        });
        requested.collect()
    }

    /// Deletes committed offsets, and returns one error code per partition. If the whole request fails, the
    /// error has not yet been converted into the code for clients by [`super::write_error`].
    pub(in crate::group) fn delete_offsets(
        &mut self,
        group_id: &str,
        partitions: &[(&str, i32)],
        token: Token,
        cx: &mut Cx<'_>,
    ) -> Result<(Vec<ErrorCode>, Wait), ErrorCode> {
        let group = self.groups.get(group_id);
        match group {
            // The members are not consumers, so their subscriptions cannot be parsed, and any offset may be
            // in use.
            Some(group) if group.state() != State::Empty && !group.is_consumer_type() => {
                return Err(ErrorCode::NON_EMPTY_GROUP);
            }
            None if !self.is_modern(group_id) => return Err(ErrorCode::GROUP_ID_NOT_FOUND),
            _ => {}
        }

        let code = |(topic, _): &(&str, i32)| {
            if self.uses(group_id, topic) { ErrorCode::GROUP_SUBSCRIBED_TO_TOPIC } else { ErrorCode::NONE }
        };
        let codes: Vec<ErrorCode> = partitions.iter().map(code).collect();

        // Only offsets that exist need a tombstone.
        let known = self.offsets.partitions(group_id);
        let mut to_delete: Vec<(Arc<str>, i32)> = Vec::new();
        for (&(topic, partition), code) in partitions.iter().zip(&codes) {
            if *code != ErrorCode::NONE {
                continue;
            }
            let key = (Arc::from(topic), partition);
            if known.contains(&key) {
                to_delete.push(key);
            }
        }

        self.tombstone_offsets(group_id, &to_delete, cx)?;

        // Wait for the group's last uncommitted write, even if this request wrote nothing. An earlier request
        // may have deleted the same offsets, and its tombstones can still be lost.
        let Some(last) = self.uncommitted.last_of(group_id) else { return Ok((codes, Wait::No)) };
        let deadline_ms = cx.now.monotonic_ms + self.config.commit_timeout_ms;
        self.defer(Deferred::Done(token), Written { deadline_ms, ..last });
        Ok((codes, Wait::Yes))
    }

    /// Writes and applies tombstones for offsets of a group.
    pub(super) fn tombstone_offsets(
        &mut self,
        group_id: &str,
        partitions: &[(Arc<str>, i32)],
        cx: &mut Cx<'_>,
    ) -> Result<(), ErrorCode> {
        let key = |(topic, partition): &(Arc<str>, i32)| (Arc::from(group_id), topic.clone(), *partition);
        self.tombstone(&partitions.iter().map(key).collect::<Vec<_>>(), cx)
    }

    /// Writes and applies tombstones for the offsets in `keys`, each given as group, topic and partition. One
    /// batch can hold tombstones of several groups.
    pub(super) fn tombstone(
        &mut self,
        keys: &[(Arc<str>, Arc<str>, i32)],
        cx: &mut Cx<'_>,
    ) -> Result<(), ErrorCode> {
        // If a batch is too large for the log, only part of it is appended. The following batches then use
        // that smaller size.
        let mut left = keys;
        let mut batch_size = TOMBSTONES_PER_BATCH;
        while !left.is_empty() {
            let entries: Result<Vec<_>, _> = left
                .iter()
                .take(batch_size)
                .map(|(group, topic, partition)| records::offset_tombstone(group, topic, *partition))
                .collect();
            let (appended, count) = cx.append_prefix(&entries?)?;
            self.record_append(appended);

            let (chunk, rest) = left.split_at(count);
            left = rest;
            batch_size = count;
            for (group, topic, partition) in chunk {
                self.set_offset(group, (topic, *partition), None, cx.now);
            }
        }
        Ok(())
    }

    /// Deletes a group and its offsets. Errors are not yet mapped by [`super::write_error`].
    pub(in crate::group) fn delete_group(
        &mut self,
        group_id: &str,
        token: Token,
        cx: &mut Cx<'_>,
    ) -> Result<Wait, ErrorCode> {
        let has_members = self.groups.get(group_id).is_some_and(|group| group.state() != State::Empty);
        let has_share_members = self.shares.get(group_id).is_some_and(|entry| !entry.group.is_empty());
        let is_running = self.streams.get(group_id).is_some_and(|entry| !entry.group.is_empty());
        if has_members || has_share_members || is_running || self.is_consumer_group(group_id) {
            return Err(ErrorCode::NON_EMPTY_GROUP);
        }
        if !self.is_known(group_id) {
            return Err(ErrorCode::GROUP_ID_NOT_FOUND);
        }

        // Delete the offsets before the group, because a group must exist for as long as it has offsets.
        let offsets: Vec<_> = self.offsets.partitions(group_id).into_iter().collect();
        self.tombstone_offsets(group_id, &offsets, cx)?;
        self.tombstone_group(group_id, cx)?;
        Ok(self.wait_committed(token, cx))
    }

    /// Writes and applies the tombstone of a group. The group must have no offsets.
    pub(super) fn tombstone_group(&mut self, group_id: &str, cx: &mut Cx<'_>) -> Result<(), ErrorCode> {
        let mut entries = self.consumers.tombstones(group_id)?;
        entries.append(&mut self.shares.tombstones(group_id)?);
        entries.append(&mut self.streams.tombstones(group_id)?);
        if entries.is_empty() {
            // It is a classic group.
            entries.push(records::group_tombstone(group_id)?);
        }
        self.append(&entries, cx)?;

        self.streams.remove(group_id);
        self.consumers.remove(group_id);
        self.shares.remove(group_id);
        self.groups.remove(group_id);
        self.release_group(group_id);
        Ok(())
    }

    /// Whether members of the group need the offsets of a topic.
    pub(super) fn uses(&self, group_id: &str, topic: &str) -> bool {
        self.groups.get(group_id).is_some_and(|group| group.is_subscribed_to(topic))
            || self.consumers.get(group_id).is_some_and(|entry| entry.group.is_subscribed_to(topic))
            || self.streams.get(group_id).is_some_and(|entry| entry.group.is_subscribed_to(topic))
    }
}
