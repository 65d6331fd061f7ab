//! ShareFetch (key 78), versions 1-2 (KIP-932): a member of a share group acquires records.
//!
//! As with Fetch, the records go directly from the file to the socket. The response consists of whole
//! batches, so the broker reads only the batch headers. If no records are available, the request waits until
//! new ones arrive or other members release theirs. v2 adds a strict record limit (KIP-1206) and the renewal
//! of acquisition locks (KIP-1222).

mod response;
mod scan;

use std::collections::HashSet;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use coordinator::share::ShareKey;
use metadata::authorizer::{Access, Resource, split_off};
use net::{Outbox, RequestOutcome};
use protocol::acl::Operation;
use protocol::messages::ShareFetchRequest;
use protocol::{Decodable, ErrorCode, StrBytes};
use tokio::task::JoinSet;
use tokio::time::{Instant, timeout_at};

use self::response::{PartitionResult, encode, encode_error};
use super::share_acknowledge::{
    PartitionAcknowledgements, apply_acknowledgements, decode_acknowledgements, reject_unreadable,
    validate_member,
};
use super::share_group_heartbeat::is_enabled;
use crate::api::Request;
use crate::api::fetch::read::{Limits, ReadResult, read_loaded};
use crate::api::fetch::recipient::FetchRecipient;
use crate::api::fetch::{MAX_RESPONSE_RECORD_BYTES, count};
use crate::clock::millis;
use crate::context::Context;
use crate::fetch_session::PartitionRequest;
use crate::limits::client_quotas::QuotaClient;
use crate::replica::partition::ReadBound;
use crate::replica::waiters::{IdlePartitions, IdleRegistration, Wait, Waiters, WaitsFor};
use crate::share::{
    AcquireLimit, AcquireRequest, FINAL_EPOCH, Fetching, INITIAL_EPOCH, Member, SessionRequest,
    SharePartition, TopicPartition, log_start,
};
use crate::wire::TopicKey;

/// The acquire mode in which `max_records` is a strict limit.
const EXACT: i8 = 1;

/// The maximum number of unknown partitions in a session. A partition is unknown if it is missing from this
/// broker's metadata. Some are allowed, because the client's metadata may be newer.
const MAX_UNKNOWN_PARTITIONS: usize = 1_000;

/// A fetch in progress.
struct ShareFetch {
    ctx: Arc<Context>,
    member: Member,
    /// The session's partitions that are not idle.
    partitions: Vec<TopicPartition>,
    /// See [`Fetching::changes`].
    changes: Option<Arc<IdlePartitions>>,
    limits: Limits,
    min_bytes: usize,
    /// Whether the request opens a session. If so, the response also lists the partitions that have no
    /// records.
    is_first: bool,
    acquisition: AcquireRequest,
    deadline: Instant,
    wait: Arc<Wait>,
}

/// Handles a ShareFetch request.
pub(crate) fn handle_request(request: Request<'_>, out: &mut Outbox) -> RequestOutcome {
    let Request { ctx, connection, header, frame } = request;
    let mut body = Bytes::copy_from_slice(&frame[header.body_start..]);
    let request = match <ShareFetchRequest as Decodable>::decode(&mut body, header.api_version) {
        Ok(request) => request,
        Err(e) => return RequestOutcome::Close(format!("undecodable ShareFetch request: {e}")),
    };
    let correlation_id = header.correlation_id;

    // Authorize the group first, so that an unauthorized client cannot occupy a session.
    let access = ctx.access(connection, header.api_key);
    if !access.may(Operation::Read, Resource::group(request.group_id.as_deref().unwrap_or_default())) {
        encode_error(correlation_id, ErrorCode::GROUP_AUTHORIZATION_FAILED, out);
        return RequestOutcome::Responded;
    }

    // A member that renews its locks is still processing its records. A renewal must not fetch more, so all
    // four limits must be 0. An unknown acquire mode is rejected too.
    let limits = [request.max_wait_ms, request.min_bytes, request.max_bytes, request.max_records];
    if (request.is_renew_ack && limits != [0; 4]) || !(0..=EXACT).contains(&request.share_acquire_mode) {
        encode_error(correlation_id, ErrorCode::INVALID_REQUEST, out);
        return RequestOutcome::Responded;
    }

    // Open or update the session, which determines the partitions to fetch.
    let mut acks = acknowledgements(&request);
    let opened = open_session(ctx, &request, !acks.is_empty());
    let (member, Fetching { mut partitions, woken, changes, guard }) = match opened {
        Ok(opened) => opened,
        Err(ErrorCode::SHARE_SESSION_LIMIT_REACHED) => {
            let wait = Wait::for_bytes(0);
            connection.retained.wait = Some(wait.clone());
            return reject_session(correlation_id, request.max_wait_ms, wait);
        }
        Err(error) => {
            encode_error(correlation_id, error, out);
            return RequestOutcome::Responded;
        }
    };

    // Tie a new session to this connection, so that the member's records are released when the connection
    // closes.
    if let Some(guard) = guard {
        connection.share_session = Some(guard);
    }

    // An idle partition was in use all the time.
    for partition in woken.iter().filter_map(|key| loaded(ctx, &member, *key)) {
        ctx.shares.record_use(&partition);
    }

    // Authorize the topics on every request, because the ACLs may have changed since the session was opened.
    let forbidden = forbidden(ctx, &access, &mut partitions);
    reject_unreadable(&ctx.metadata.image(), &access, &mut acks);

    // Limit the response to the number of bytes that the client's quota allows in one window.
    let max_response_bytes = match ctx.client_quotas.is_on() {
        true => {
            let client_id = header.client_id(frame).unwrap_or_default();
            let client = QuotaClient { user: &connection.principal.name, client_id: &client_id };
            ctx.client_quotas.max_fetch_bytes(&ctx.metadata.image(), client).min(MAX_RESPONSE_RECORD_BYTES)
        }
        false => MAX_RESPONSE_RECORD_BYTES,
    };

    // Apply the acknowledgements before fetching. A share partition limits its number of unacknowledged
    // records, so the acknowledgements may allow this fetch to acquire more.
    let fetch = ShareFetch::new(ctx, &request, member, (partitions, changes), max_response_bytes);
    let acknowledged = apply_acknowledgements(&ctx.shares, &fetch.member, fetch.acquisition.lock_ms, acks);
    let is_last = request.share_session_epoch == FINAL_EPOCH;

    // The connection keeps a clone of `wait`, with which it ends the fetch if the client disconnects.
    connection.retained.wait = Some(fetch.wait.clone());
    let listener = connection.listener.clone();
    let recipient = FetchRecipient::new(connection, None, StrBytes::default());
    RequestOutcome::Exclusive(Box::pin(async move {
        let mut found = fetch.run().await;
        found.extend(
            forbidden
                .into_iter()
                .map(|key| PartitionResult::failed(key, ErrorCode::TOPIC_AUTHORIZATION_FAILED)),
        );

        // Respond only when the acknowledgements are persisted. The final request then ends the session,
        // which releases the records that the member still holds.
        let acknowledged = acknowledged.await;
        if is_last {
            fetch.ctx.shares.end_session(&fetch.member, None);
        }

        found.iter().for_each(|found| count(&fetch.ctx, &found.read));
        recipient.count(&fetch.ctx, found.iter().map(|found| &found.read));
        let mut out = Outbox::new();
        let leaders = fetch.ctx.metadata.leaders(&listener);
        encode(&leaders, (correlation_id, fetch.acquisition.lock_ms), &found, &acknowledged, &mut out);
        Some(out)
    }))
}

/// Responds with SHARE_SESSION_LIMIT_REACHED after `max_wait_ms`. Without the delay, clients would retry in a
/// tight loop.
fn reject_session(correlation_id: i32, max_wait_ms: i32, wait: Arc<Wait>) -> RequestOutcome {
    RequestOutcome::Exclusive(Box::pin(async move {
        // The wait ends early if the connection closes.
        let _ = tokio::time::timeout(millis(max_wait_ms.into()), wait.woken()).await;
        let mut out = Outbox::new();
        encode_error(correlation_id, ErrorCode::SHARE_SESSION_LIMIT_REACHED, &mut out);
        Some(out)
    }))
}

/// Removes and returns the partitions of topics on which the client lacks the Read permission.
fn forbidden(ctx: &Context, access: &Access, partitions: &mut Vec<TopicPartition>) -> Vec<TopicPartition> {
    if !access.is_limited() {
        return Vec::new();
    }
    let image = ctx.metadata.image();
    split_off(partitions, |(id, _)| {
        let topic = image.topics.by_id(*id);
        topic.is_none_or(|topic| access.may(Operation::Read, Resource::topic(&topic.name)))
    })
}

/// The group's share partition, if it is loaded.
fn loaded(ctx: &Context, member: &Member, (topic, partition): TopicPartition) -> Option<Arc<SharePartition>> {
    ctx.shares.get(&ShareKey { group: member.group.clone(), topic, partition })
}

/// Opens or updates the member's session.
fn open_session(
    ctx: &Context,
    request: &ShareFetchRequest,
    has_acknowledgements: bool,
) -> Result<(Member, Fetching), ErrorCode> {
    if !is_enabled(ctx) {
        return Err(ErrorCode::UNSUPPORTED_VERSION);
    }
    let member = validate_member(request.group_id.as_deref(), request.member_id.as_deref())?;

    // A request lists only the changes to the session's partitions.
    let added = request.topics.iter().flat_map(|topic| {
        topic.partitions.iter().map(|partition| (topic.topic_id, partition.partition_index))
    });
    let forgotten = request.forgotten_topics_data.iter();
    let forgotten = forgotten.flat_map(|topic| topic.partitions.iter().map(|index| (topic.topic_id, *index)));
    let fetching = ctx.shares.sessions.fetch(SessionRequest {
        member: member.clone(),
        epoch: request.share_session_epoch,
        added: added.collect(),
        forgotten: forgotten.collect(),
        has_acknowledgements,
        metadata_offset: ctx.metadata.image().provenance.last_offset,
    })?;

    // Limit the memory that a session can occupy with partitions that do not exist.
    if has_too_many_unknown(ctx, &fetching.partitions) {
        // This error makes the client open a new session, with only its current partitions.
        ctx.shares.end_session(&member, None);
        return Err(ErrorCode::SHARE_SESSION_NOT_FOUND);
    }
    Ok((member, fetching))
}

fn has_too_many_unknown(ctx: &Context, partitions: &[TopicPartition]) -> bool {
    partitions.len() > MAX_UNKNOWN_PARTITIONS && {
        let image = ctx.metadata.image();
        let is_known = |(id, index): &TopicPartition| {
            image.topics.by_id(*id).is_some_and(|topic| topic.partition(*index).is_some())
        };
        partitions.iter().filter(|partition| !is_known(partition)).count() > MAX_UNKNOWN_PARTITIONS
    }
}

/// Decodes the acknowledgements that are piggybacked on the fetch.
fn acknowledgements(request: &ShareFetchRequest) -> PartitionAcknowledgements {
    let partitions =
        request.topics.iter().flat_map(|topic| topic.partitions.iter().map(|p| (topic.topic_id, p)));
    let acks = partitions.filter(|(_, partition)| !partition.acknowledgement_batches.is_empty());
    let acks = acks.map(|(topic, partition)| {
        let acks = decode_acknowledgements(&partition.acknowledgement_batches, request.is_renew_ack);
        ((topic, partition.partition_index), acks)
    });
    acks.collect()
}

impl ShareFetch {
    fn new(
        ctx: &Arc<Context>,
        request: &ShareFetchRequest,
        member: Member,
        (partitions, changes): (Vec<TopicPartition>, Option<Arc<IdlePartitions>>),
        max_response_bytes: usize,
    ) -> Self {
        // The isolation level and the lock duration are properties of the group, and not part of the request.
        let config = ctx.shares.group_config(&ctx.metadata.image(), &member.group);
        let bytes = |n: i32| usize::try_from(n).unwrap_or(0);
        let max_bytes =
            bytes(request.max_bytes).min(bytes(ctx.settings().fetch_max_bytes)).min(max_response_bytes);
        let bound = match config.is_read_committed {
            true => ReadBound::LastStableOffset,
            false => ReadBound::HighWatermark,
        };
        let wait = Duration::from_millis(u64::try_from(request.max_wait_ms).unwrap_or(0));

        // A request for no records or no bytes only acknowledges, or changes the session. It does not wait.
        let (records, min_bytes) = match request.max_records <= 0 || request.max_bytes <= 0 {
            true => (0, 0),
            false => (i64::from(request.max_records), bytes(request.min_bytes).min(max_bytes)),
        };

        Self {
            ctx: ctx.clone(),
            partitions,
            changes,
            // Only the leader may hand out records. Setting `version` to 0 enforces that, because the read is
            // then treated as a Fetch of version 0, which followers do not serve.
            limits: Limits { max_bytes, bound, version: 0, follower: None, rack: None, wants_records: true },
            min_bytes,
            is_first: request.share_session_epoch == INITIAL_EPOCH,
            acquisition: AcquireRequest {
                member: member.id.clone(),
                // `batch_size` is the size of the ranges into which the acquired records are split. In
                // `EXACT` mode, it is ignored.
                portion: match request.share_acquire_mode {
                    EXACT => AcquireLimit { records, is_exact: true, range: i64::MAX },
                    _ => AcquireLimit { records, is_exact: false, range: request.batch_size.into() },
                },
                lock_ms: config.record_lock_ms,
            },
            member,
            deadline: Instant::now() + wait,
            wait: Wait::for_bytes(0),
        }
    }

    /// Runs the fetch. Returns the records that the member has acquired, and the partitions that have an
    /// error.
    async fn run(&self) -> Vec<PartitionResult> {
        // Unload stale share partitions first, so that `open` reloads them.
        self.confirm().await;
        let (mut opened, mut found) = self.open().await;
        if let Some(changes) = &self.changes {
            self.wait_and_take(changes, &mut opened, &mut found).await;

            self.end_fetch(changes, &opened, &found);
        }

        // Update each partition's time of last use again, so that the time spent waiting does not count as
        // idle time.
        for (_, partition) in &opened {
            self.ctx.shares.record_use(partition);
        }

        // The first response of a session lists every loaded partition, even if it has no records.
        if self.is_first {
            let named: HashSet<_> = found.iter().map(|found| found.read.key.clone()).collect();
            let rest =
                opened.iter().filter(|((topic, index), _)| !named.contains(&(TopicKey::Id(*topic), *index)));
            found.extend(rest.map(|(key, _)| PartitionResult::failed(*key, ErrorCode::NONE)));
        }
        found
    }

    /// Tells the session which partitions have had their turn, and which are idle.
    fn end_fetch(
        &self,
        changes: &Arc<IdlePartitions>,
        opened: &[(TopicPartition, Arc<SharePartition>)],
        found: &[PartitionResult],
    ) {
        let (mut served, mut failed) = (HashSet::new(), HashSet::new());
        for PartitionResult { read, .. } in found {
            let (TopicKey::Id(topic), index) = read.key else { continue };
            if read.error == ErrorCode::NONE { &mut served } else { &mut failed }.insert((topic, index));
        }

        // A partition with an error stays active, so that the next fetch reports it again.
        let healthy = opened.iter().filter(|(key, _)| !failed.contains(key));
        let idle = healthy
            .filter_map(|(key, partition)| Some((*key, self.register_if_idle(changes, *key, partition)?)));
        self.ctx.shares.sessions.end_fetch(&self.member, changes, &served, idle.collect());
    }

    /// If all of a partition's records have been handed out, makes it notify the session of its next change.
    fn register_if_idle(
        &self,
        changes: &Arc<IdlePartitions>,
        (topic, index): TopicPartition,
        partition: &SharePartition,
    ) -> Option<[IdleRegistration; 2]> {
        let log = self.ctx.replicas.by_id(topic, index).ok()?;
        let is_idle = || partition.next_offset() == Ok(Some(log.high_watermark()));
        let register = |waiters: &Arc<Waiters>| {
            waiters.add_idle(changes, (TopicKey::Id(topic), index), WaitsFor::Commits)
        };

        // The second check sees any change that came too early for the registration.
        is_idle().then(|| [&log.waiters, &partition.waiters].map(register)).filter(|_| is_idle())
    }

    /// Compares the loaded share partitions with the share coordinator's state, and unloads those that are
    /// stale. The state can go stale while a group is empty, because an administrator may then change its
    /// offsets. So a partition is checked only if the group may have been empty: if the session is new, or if
    /// nobody has fetched from the partition for a while.
    async fn confirm(&self) {
        let (shares, mut checks) = (&self.ctx.shares, JoinSet::new());
        for key in &self.partitions {
            if let Some(known) = loaded(&self.ctx, &self.member, *key)
                .filter(|known| shares.record_use(known) || self.is_first)
            {
                checks.spawn(shares.clone().confirm(known));
            }
        }

        while let Ok(Some(_)) = timeout_at(self.deadline, checks.join_next()).await {}
        // If the coordinator is unavailable, fetch with the loaded state. The checks continue in the
        // background.
        checks.detach_all();
    }

    /// Waits until `min_bytes` are available or the fetch must respond, and acquires records into `found`.
    async fn wait_and_take(
        &self,
        changes: &Arc<IdlePartitions>,
        opened: &mut Vec<(TopicPartition, Arc<SharePartition>)>,
        found: &mut Vec<PartitionResult>,
    ) {
        let wait = &self.wait;
        let (mut registrations, mut registered, mut has_lost_partition) = (Vec::new(), 0, false);

        loop {
            // From here on, any change wakes this fetch, so nothing is missed between the read and the sleep.
            wait.expect(0);
            for key in self.ctx.shares.sessions.wake_changed(&self.member, changes, wait) {
                let partition = loaded(&self.ctx, &self.member, key);
                has_lost_partition |= partition.is_none();
                opened.extend(partition.map(|partition| (key, partition)));
            }

            // Records become available when the log commits new ones, or when the share partition releases some.
            // Register for both events.
            for (key, partition) in &opened[registered..] {
                let log = self.ctx.replicas.by_id(key.0, key.1).ok();
                registrations.extend(log.map(|log| log.waiters.add(wait, WaitsFor::Commits)));
                registrations.push(partition.waiters.add(wait, WaitsFor::Commits));
            }
            registered = opened.len();

            // Stop waiting if a partition has an error, so that the member learns of it at once. Also stop if
            // a share partition was unloaded: it will never have records again, and the next fetch reloads it
            // or reports the error.
            let has_news = has_lost_partition
                || found.iter().any(PartitionResult::has_records_or_error)
                || opened.iter().any(|(_, partition)| partition.is_unloaded());
            let must_respond =
                has_news || self.min_bytes == 0 || wait.is_ended() || Instant::now() >= self.deadline;

            let read = self.read(opened).await;
            if wait.is_abandoned() {
                // The client has disconnected. Acquiring records now would waste one of their delivery
                // attempts.
                return;
            }

            // Acquire records only when the response is about to be sent. Otherwise their acquisition locks
            // could expire while the fetch is still waiting.
            let bytes: usize = read.iter().map(|(_, _, read)| read.len()).sum();
            let has_enough = bytes >= self.min_bytes || read.iter().any(|(_, _, read)| read.is_urgent());
            if has_enough || must_respond {
                let mut has_moved = false;
                for (partition, from, read) in read {
                    has_moved |= self.take(&partition, from, read, found);
                }
                if must_respond || found.iter().any(PartitionResult::has_records_or_error) {
                    return;
                }
                if has_moved {
                    // Skipping a long aborted transaction takes many iterations without a wait, so let other
                    // tasks run.
                    tokio::task::yield_now().await;
                    continue;
                }
            }

            // When the deadline passes, the loop runs once more and acquires whatever is available.
            let _ = timeout_at(self.deadline, wait.woken()).await;
        }
    }

    /// Returns the session's share partitions, loading them if necessary, and the errors of those that
    /// failed. A partition that is not loaded by the deadline is left for a later fetch.
    async fn open(&self) -> (Vec<(TopicPartition, Arc<SharePartition>)>, Vec<PartitionResult>) {
        // Load the missing share partitions concurrently, because each needs a request to the share
        // coordinator.
        let mut loads = JoinSet::new();
        let mut opened = Vec::with_capacity(self.partitions.len());
        for (at, (topic, partition)) in self.partitions.iter().copied().enumerate() {
            let key = ShareKey { group: self.member.group.clone(), topic, partition };
            match self.ctx.shares.get(&key) {
                Some(known) => opened.push((at, (topic, partition), Ok(known))),
                None => match self.ctx.replicas.by_id(topic, partition) {
                    // This broker has no usable replica. Report that at once, without contacting the
                    // coordinator.
                    Err(error) => opened.push((at, (topic, partition), Err(error))),
                    Ok(_) => {
                        let shares = self.ctx.shares.clone();
                        loads.spawn(async move { (at, (topic, partition), shares.load(&key).await) });
                    }
                },
            }
        }

        while let Ok(Some(loaded)) = timeout_at(self.deadline, loads.join_next()).await {
            opened.extend(loaded.ok());
        }
        // Let the remaining loads finish in the background, so that the next fetch can use them.
        loads.detach_all();

        // Restore the session's order, in which no partition is starved.
        opened.sort_by_key(|(at, _, _)| *at);
        let mut found = Vec::new();
        let mut ready = Vec::with_capacity(opened.len());
        for (_, key, partition) in opened {
            match partition {
                Ok(partition) => ready.push((key, partition)),
                Err(error) => found.push(PartitionResult::failed(key, error)),
            }
        }
        (ready, found)
    }

    /// Reads each partition's log from the first offset that the member could acquire. Returns that offset
    /// with each result.
    async fn read(
        &self,
        opened: &[(TopicPartition, Arc<SharePartition>)],
    ) -> Vec<(Arc<SharePartition>, i64, ReadResult)> {
        // Skip share partitions that are unloaded, or have reached their limit of unacknowledged records.
        let positions = opened.iter().filter_map(|(key, partition)| {
            let from = partition.next_offset().ok().flatten()?;
            Some((*key, partition.clone(), from))
        });
        let positions: Vec<_> = positions.collect();

        // Divide the byte limit evenly, so that the first partition cannot use all of it.
        let part = self.limits.max_bytes / positions.len().max(1);
        let requests = positions.iter().map(|((topic, partition), _, from)| PartitionRequest {
            key: (TopicKey::Id(*topic), *partition),
            current_leader_epoch: -1,
            fetch_offset: *from,
            last_fetched_epoch: -1,
            log_start_offset: -1,
            max_bytes: i32::try_from(part).unwrap_or(i32::MAX),
        });
        let requests: Vec<_> = requests.collect();

        let read = read_loaded(&self.ctx, &requests, &self.limits).await;
        positions.into_iter().zip(read).map(|((_, partition, from), read)| (partition, from, read)).collect()
    }

    /// Acquires records from one partition's read, and adds them to `found`. Returns whether the caller
    /// should read again at once, because the records were deleted, skipped or acquired by another member.
    fn take(
        &self,
        partition: &Arc<SharePartition>,
        from: i64,
        mut read: ReadResult,
        found: &mut Vec<PartitionResult>,
    ) -> bool {
        // If the records were deleted from the log, skip to the log start offset, because a member cannot
        // seek by itself.
        if read.error == ErrorCode::OFFSET_OUT_OF_RANGE {
            let log = self.ctx.replicas.find(&read.key.0, read.key.1);
            return log
                .and_then(|log| log_start(&log))
                .is_ok_and(|start| self.ctx.shares.log_starts_at(partition, start));
        }

        // `max_records` applies to the whole response, so subtract the records from earlier partitions.
        let taken: i64 = found.iter().map(PartitionResult::records).sum();
        let mut acquisition = self.acquisition.clone();
        acquisition.portion.records -= taken;
        if read.error != ErrorCode::NONE {
            found.push(PartitionResult { read, acquired: Vec::new() });
            return false;
        }

        // Read the batch headers, to find the offsets in the slice and the batches that must not be
        // delivered.
        let Some(slice) = &read.slice else { return false };
        let batches = match scan::batches(slice, from, acquisition.portion.records, read.aborted.as_deref()) {
            Ok(batches) => batches,
            Err(error) => {
                let error =
                    read.owner.as_ref().map_or(ErrorCode::KAFKA_STORAGE_ERROR, |owner| owner.failed(error));
                found.push(PartitionResult::failed_read(read, error));
                return false;
            }
        };
        if batches.is_empty() || acquisition.portion.records <= 0 {
            return false;
        }

        // The share partition was not locked during the read, so some of these records may no longer be
        // available.
        let fetched: Vec<_> = batches.iter().map(|batch| batch.offsets).collect();
        let acquired = self.ctx.shares.acquire(partition, from, &fetched, &acquisition);
        if acquired.is_empty() {
            return true;
        }

        // Send only the part of the slice that contains the acquired records.
        read.slice = read.slice.map(|slice| scan::narrow(slice, &batches, &acquired));
        found.push(PartitionResult { read, acquired });
        false
    }
}
