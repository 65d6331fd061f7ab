//! ShareFetch (key 78), versions 1-2 (KIP-932): a member of a share group acquires records.
//!
//! The records go from the file to the socket, as with Fetch. Only the headers of the batches are read,
//! because the response has whole batches. If there is nothing for the member, it waits for new records and
//! for those that other members release. v2 adds a strict record limit (KIP-1206) and the renewal of
//! acquisition locks (KIP-1222).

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
use protocol::{Decodable, ErrorCode};
use tokio::task::JoinSet;
use tokio::time::{Instant, timeout_at};

use self::response::{Found, encode, refuse};
use super::share_acknowledge::{PartitionAcknowledgements, begin, member, read, refuse_unreadable};
use super::share_group_heartbeat::is_on;
use crate::api::Request;
use crate::api::fetch::read::{Limits, ReadResult, read_loaded};
use crate::api::fetch::{MAX_ANSWER_BYTES, count};
use crate::clock::millis;
use crate::context::Context;
use crate::fetch_session::PartitionRequest;
use crate::limits::client_quotas::Consumer;
use crate::replica::partition::ReadBound;
use crate::replica::waiters::{Wait, WaitsFor};
use crate::share::{
    FINAL_EPOCH, INITIAL_EPOCH, Member, Portion, SessionRequest, SharePartition, TopicPartition, Wanted,
    log_start,
};
use crate::wire::TopicKey;

/// The acquire mode in which a member never gets more records than it asks for.
const EXACT: i8 = 1;

/// How many partitions that do not exist a session keeps. This broker may be about to hear of them.
const MAX_UNKNOWN_PARTITIONS: usize = 1_000;

/// A fetch in progress.
struct ShareFetch {
    ctx: Arc<Context>,
    member: Member,
    partitions: Vec<TopicPartition>,
    limits: Limits,
    min_bytes: usize,
    /// The request opens a session. The response then names the partitions that have nothing too.
    is_first: bool,
    acquisition: Wanted,
    deadline: Instant,
    wait: Arc<Wait>,
}

/// Handles a ShareFetch request.
pub(crate) fn answer(request: Request<'_>, out: &mut Outbox) -> RequestOutcome {
    let Request { ctx, connection, header, frame } = request;
    let mut body = Bytes::copy_from_slice(&frame[header.body_start..]);
    let request = match <ShareFetchRequest as Decodable>::decode(&mut body, header.api_version) {
        Ok(request) => request,
        Err(e) => return RequestOutcome::Close(format!("undecodable ShareFetch request: {e}")),
    };
    let correlation_id = header.correlation_id;
    let access = ctx.access(connection, header.api_key);
    if !access.may(Operation::Read, Resource::group(request.group_id.as_deref().unwrap_or_default())) {
        refuse(correlation_id, ErrorCode::GROUP_AUTHORIZATION_FAILED, out);
        return RequestOutcome::Answered;
    }
    let limits = [request.max_wait_ms, request.min_bytes, request.max_bytes, request.max_records];
    if request.is_renew_ack && limits != [0; 4] {
        // The member needs more time for the records that it has. So it gets no others.
        refuse(correlation_id, ErrorCode::INVALID_REQUEST, out);
        return RequestOutcome::Answered;
    }
    let mut acks = acknowledgements(&request);
    let opened = open_session(ctx, &request, !acks.is_empty());
    let (member, mut partitions, guard) = match opened {
        Ok(opened) => opened,
        Err(ErrorCode::SHARE_SESSION_LIMIT_REACHED) => {
            let wait = Wait::for_bytes(0);
            connection.kept.wait = Some(wait.clone());
            return reject_session(correlation_id, request.max_wait_ms, wait);
        }
        Err(error) => {
            refuse(correlation_id, error, out);
            return RequestOutcome::Answered;
        }
    };
    if let Some(guard) = guard {
        connection.share_session = Some(guard);
    }
    let forbidden = forbidden(ctx, &access, &mut partitions);
    refuse_unreadable(&ctx.metadata.image(), &access, &mut acks);
    let max_response_bytes = match ctx.client_quotas.is_on() {
        true => {
            let client_id = header.client_id(frame).unwrap_or_default();
            let client = Consumer { user: &connection.principal.name, client_id: &client_id };
            ctx.client_quotas.most_fetched(&ctx.metadata.image(), client).min(MAX_ANSWER_BYTES)
        }
        false => MAX_ANSWER_BYTES,
    };
    let fetch = ShareFetch::new(ctx, &request, member, partitions, max_response_bytes);
    let acknowledged = begin(&ctx.shares, &fetch.member, fetch.acquisition.lock_ms, acks);
    let is_last = request.share_session_epoch == FINAL_EPOCH;
    connection.kept.wait = Some(fetch.wait.clone());
    let listener = connection.listener.clone();
    RequestOutcome::Exclusive(Box::pin(async move {
        let mut found = fetch.run().await;
        found.extend(
            forbidden.into_iter().map(|key| Found::failed(key, ErrorCode::TOPIC_AUTHORIZATION_FAILED)),
        );
        let acknowledged = acknowledged.await;
        if is_last {
            fetch.ctx.shares.end_session(&fetch.member, None);
        }
        found.iter().for_each(|found| count(&fetch.ctx, &found.read));
        let mut out = Outbox::new();
        let leaders = fetch.ctx.metadata.leaders(&listener);
        encode(&leaders, (correlation_id, fetch.acquisition.lock_ms), &found, &acknowledged, &mut out);
        Some(out)
    }))
}

/// Responds that there is no room for a session. The response is delayed, because clients retry at once.
fn reject_session(correlation_id: i32, max_wait_ms: i32, wait: Arc<Wait>) -> RequestOutcome {
    RequestOutcome::Exclusive(Box::pin(async move {
        // The wait ends early if the connection closes.
        let _ = tokio::time::timeout(millis(max_wait_ms.into()), wait.woken()).await;
        let mut out = Outbox::new();
        refuse(correlation_id, ErrorCode::SHARE_SESSION_LIMIT_REACHED, &mut out);
        Some(out)
    }))
}

/// Takes the partitions out that the client may not read: it needs Read on each topic.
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

type Opened = (Member, Vec<TopicPartition>, Option<crate::share::SessionGuard>);

/// Finds out who fetches which partitions.
fn open_session(
    ctx: &Context,
    request: &ShareFetchRequest,
    has_acknowledgements: bool,
) -> Result<Opened, ErrorCode> {
    if !is_on(ctx) {
        return Err(ErrorCode::UNSUPPORTED_VERSION);
    }
    let member = member(request.group_id.as_deref(), request.member_id.as_deref())?;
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
    })?;
    if has_too_many_unknown(ctx, &fetching.partitions) {
        // A client then opens a new session, with the partitions that it knows now.
        ctx.shares.end_session(&member, None);
        return Err(ErrorCode::SHARE_SESSION_NOT_FOUND);
    }
    Ok((member, fetching.partitions, fetching.guard))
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

/// What the member tells of records that it got earlier.
fn acknowledgements(request: &ShareFetchRequest) -> PartitionAcknowledgements {
    let partitions =
        request.topics.iter().flat_map(|topic| topic.partitions.iter().map(|p| (topic.topic_id, p)));
    let acks = partitions.filter(|(_, partition)| !partition.acknowledgement_batches.is_empty());
    let acks = acks.map(|(topic, partition)| {
        let acks = read(&partition.acknowledgement_batches, request.is_renew_ack);
        ((topic, partition.partition_index), acks)
    });
    acks.collect()
}

impl ShareFetch {
    fn new(
        ctx: &Arc<Context>,
        request: &ShareFetchRequest,
        member: Member,
        partitions: Vec<TopicPartition>,
        max_response_bytes: usize,
    ) -> Self {
        let config = ctx.shares.group_config(&ctx.metadata.image(), &member.group);
        let bytes = |n: i32| usize::try_from(n).unwrap_or(0);
        let max_bytes = bytes(request.max_bytes).min(bytes(ctx.settings().fetch_max_bytes)).min(max_response_bytes);
        let bound = match config.is_read_committed {
            true => ReadBound::LastStableOffset,
            false => ReadBound::HighWatermark,
        };
        let wait = Duration::from_millis(u64::try_from(request.max_wait_ms).unwrap_or(0));
        let records = i64::from(request.max_records);
        Self {
            ctx: ctx.clone(),
            partitions,
            // With the version 0, only leaders answer.
            limits: Limits { max_bytes, bound, version: 0, follower: None, rack: None, wants_records: true },
            min_bytes: bytes(request.min_bytes).min(max_bytes),
            is_first: request.share_session_epoch == INITIAL_EPOCH,
            acquisition: Wanted {
                member: member.id.clone(),
                portion: match request.share_acquire_mode {
                    EXACT => Portion { records, is_exact: true, range: i64::MAX },
                    _ => Portion { records, is_exact: false, range: request.batch_size.into() },
                },
                lock_ms: config.record_lock_ms,
            },
            member,
            deadline: Instant::now() + wait,
            wait: Wait::for_bytes(0),
        }
    }

    /// Returns what the member gets, and the partitions that have an error.
    async fn run(&self) -> Vec<Found> {
        self.confirm().await;
        let (opened, mut found) = self.open().await;
        if !self.partitions.is_empty() {
            self.wait_and_take(&opened, &mut found).await;
        }
        for (_, partition) in &opened {
            self.ctx.shares.note_use(partition);
        }
        if self.is_first {
            let named: HashSet<_> = found.iter().map(|found| found.read.key.clone()).collect();
            let rest =
                opened.iter().filter(|((topic, index), _)| !named.contains(&(TopicKey::Id(*topic), *index)));
            found.extend(rest.map(|(key, _)| Found::failed(*key, ErrorCode::NONE)));
        }
        found
    }

    /// A new member, or a pause: the group may have been empty, and may have other offsets now.
    async fn confirm(&self) {
        let (shares, mut checks) = (&self.ctx.shares, JoinSet::new());
        for (topic, partition) in self.partitions.iter().copied() {
            let key = ShareKey { group: self.member.group.clone(), topic, partition };
            if let Some(known) = shares.get(&key).filter(|known| shares.note_use(known) || self.is_first) {
                checks.spawn(shares.clone().confirm(known));
            }
        }
        while let Ok(Some(_)) = timeout_at(self.deadline, checks.join_next()).await {}
        // Records need not wait for a coordinator that is away.
        checks.detach_all();
    }

    /// Takes records when there are some, or enough.
    async fn wait_and_take(&self, opened: &[(TopicPartition, Arc<SharePartition>)], found: &mut Vec<Found>) {
        let wait = &self.wait;
        let logs = opened.iter().filter_map(|(key, _)| self.ctx.replicas.by_id(key.0, key.1).ok());
        let _logs: Vec<_> = logs.map(|log| log.waiters.add(wait, WaitsFor::Commits)).collect();
        let _groups: Vec<_> =
            opened.iter().map(|(_, partition)| partition.waiters.add(wait, WaitsFor::Commits)).collect();
        loop {
            // From here on, every change wakes this fetch. So nothing is missed between the read and the
            // sleep.
            wait.expect(0);
            // The member hears of an error at once, and gets what the other partitions have.
            // A share partition that was unloaded never gets records again. The next fetch finds out why.
            let has_news = found.iter().any(Found::is_news)
                || opened.iter().any(|(_, partition)| partition.is_unloaded());
            let must_respond =
                has_news || self.min_bytes == 0 || wait.is_ended() || Instant::now() >= self.deadline;
            let read = self.read(opened).await;
            if wait.is_abandoned() {
                // Records that nobody receives would use up their deliveries.
                return;
            }
            let bytes: usize = read.iter().map(|(_, _, read)| read.len()).sum();
            let has_enough = bytes >= self.min_bytes || read.iter().any(|(_, _, read)| read.is_urgent());
            if has_enough || must_respond {
                let mut has_moved = false;
                for (partition, from, read) in read {
                    has_moved |= self.take(&partition, from, read, found);
                }
                if must_respond || found.iter().any(Found::is_news) {
                    return;
                }
                if has_moved {
                    // A long aborted transaction takes many rounds, and none of them waits.
                    tokio::task::yield_now().await;
                    continue;
                }
            }
            // After the deadline, there is one more look.
            let _ = timeout_at(self.deadline, wait.woken()).await;
        }
    }

    /// The share partitions. Those that are not loaded in time are left out, and come with a later fetch.
    async fn open(&self) -> (Vec<(TopicPartition, Arc<SharePartition>)>, Vec<Found>) {
        let mut loads = JoinSet::new();
        let mut opened = Vec::with_capacity(self.partitions.len());
        for (at, (topic, partition)) in self.partitions.iter().copied().enumerate() {
            let key = ShareKey { group: self.member.group.clone(), topic, partition };
            match self.ctx.shares.get(&key) {
                Some(known) => opened.push((at, (topic, partition), Ok(known))),
                None => match self.ctx.replicas.by_id(topic, partition) {
                    // This needs no coordinator, so the member hears of it at once.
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
        // The share coordinator goes on with those that are late.
        loads.detach_all();
        opened.sort_by_key(|(at, _, _)| *at);
        let mut found = Vec::new();
        let mut ready = Vec::with_capacity(opened.len());
        for (_, key, partition) in opened {
            match partition {
                Ok(partition) => ready.push((key, partition)),
                Err(error) => found.push(Found::failed(key, error)),
            }
        }
        (ready, found)
    }

    /// Reads each log from the first record that the member could get.
    async fn read(
        &self,
        opened: &[(TopicPartition, Arc<SharePartition>)],
    ) -> Vec<(Arc<SharePartition>, i64, ReadResult)> {
        let positions = opened.iter().filter_map(|(key, partition)| {
            let from = partition.next_offset().ok().flatten()?;
            Some((*key, partition.clone(), from))
        });
        let positions: Vec<_> = positions.collect();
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

    /// Takes records of one partition for the member. Returns whether the group can go on there at once:
    /// others were faster, or records are gone.
    fn take(
        &self,
        partition: &Arc<SharePartition>,
        from: i64,
        mut read: ReadResult,
        found: &mut Vec<Found>,
    ) -> bool {
        if read.error == ErrorCode::OFFSET_OUT_OF_RANGE {
            let log = self.ctx.replicas.find(&read.key.0, read.key.1);
            return log
                .and_then(|log| log_start(&log))
                .is_ok_and(|start| self.ctx.shares.log_starts_at(partition, start));
        }
        let taken: i64 = found.iter().map(Found::records).sum();
        let mut acquisition = self.acquisition.clone();
        acquisition.portion.records -= taken;
        if read.error != ErrorCode::NONE {
            found.push(Found { read, acquired: Vec::new() });
            return false;
        }
        let Some(slice) = &read.slice else { return false };
        let batches = match scan::batches(slice, from, acquisition.portion.records, read.aborted.as_deref()) {
            Ok(batches) => batches,
            Err(error) => {
                let error =
                    read.owner.as_ref().map_or(ErrorCode::KAFKA_STORAGE_ERROR, |owner| owner.failed(error));
                found.push(Found::failed_read(read, error));
                return false;
            }
        };
        if batches.is_empty() || acquisition.portion.records <= 0 {
            return false;
        }
        let fetched: Vec<_> = batches.iter().map(|batch| batch.offsets).collect();
        let acquired = self.ctx.shares.acquire(partition, from, &fetched, &acquisition);
        if acquired.is_empty() {
            return true;
        }
        read.slice = read.slice.map(|slice| scan::narrow(slice, &batches, &acquired));
        found.push(Found { read, acquired });
        false
    }
}
