//! The state machine that fetches from one leading broker. It has one connection, one fetch session, and
//! usually one request in flight. [`super::task`] does its network IO and its waiting.
//!
//! A second request is sent while the first is in flight only if a partition has just been added, or if a
//! partition's backoff has ended. (Backoffs are common, because a follower may fetch before the new leader
//! knows that it leads.) The leader responds to the first request as soon as the second arrives. So the
//! partition does not have to wait until the long poll for the other partitions ends.
//!
//! Before each request, the fetcher recomputes the fetch position only for the partitions that are *due*. A
//! partition is due if it was in the last response, or if something other than the fetcher has changed it.
//!
//! The request that opens a fetch session does not wait for records.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use net::client::Backoff;
use net::{LogPause, monotonic_ms};
use protocol::ErrorCode;
use protocol::messages::{FetchRequest, FetchResponse};
use storage::TopicPartition;

use super::Key;
use super::catch_up::CatchUp;
use super::response::{self, FetcherStep};
use super::session::{FetchSettings, FollowerSession, Position};
use crate::clock::millis;
use crate::context::Context;
use crate::replica::acks::{AckEntry, PendingAck};
use crate::replica::partition::Partition;
use crate::replica::rules::{self, Acks};
use crate::replica::waiters::{IdlePartitions, IdleRegistration, WaitsFor};
use crate::wire::TopicKey;

/// The initial backoff for reconnecting to a leader. It doubles up to `replica.fetch.backoff.ms`.
const RETRY_MIN_MS: i64 = 10;
/// The initial backoff for a partition after an error. It is short because a follower often learns of a new
/// partition just before its leader does. The follower's first fetch then fails, and no record can be
/// committed until it has retried.
const PARTITION_RETRY_MIN_MS: i64 = 1;
/// The pause before a throttled partition is checked again.
const THROTTLE_PAUSE_MS: i64 = 100;
/// The pause before a partition is checked again if its directory is stalled or its sync is slow.
const STALL_PAUSE_MS: i64 = 100;
/// The pause for a partition whose next batch does not fit in memory. It is long because each failed attempt
/// closes the connection, which interrupts the other partitions.
const MEMORY_PAUSE_MS: i64 = 3_000;
/// The maximum number of requests in flight.
const IN_FLIGHT_MAX: usize = 2;

/// An event for the fetcher.
pub(super) enum Input {
    /// Start fetching this partition, in this leader epoch.
    Follow { partition: Arc<Partition>, leader_epoch: i32 },
    /// Stop fetching this partition.
    Remove(Key),
    /// The connection is open, and uses this version of Fetch.
    Connected(i16),
    /// The connection has failed, or could not be opened.
    Disconnected,
    /// The connection was closed because a response did not fit in memory. The key identifies the partition
    /// with the oversized batch, if it is known.
    Oversized(Option<Key>),
    /// The response to the oldest Fetch.
    Fetched(FetchResponse),
    /// The leader's earliest and latest offsets. `None` if it returned an error.
    Offsets(Option<(i64, i64)>),
    /// The result of writing the checkpoints. The set lists the log directories whose checkpoints could not
    /// be written.
    LogStartsPersisted(BTreeSet<usize>),
}

/// What the caller, which does the IO, must do next. It must complete each action before it passes in another
/// input. The exception is `Fetch`, whose response may come later.
pub(super) enum Action {
    Connect,
    /// Closes the connection. Requests in flight get no response.
    Disconnect,
    Fetch(FetchRequest),
    /// Asks the leader for the partition's earliest and latest offsets. The result comes back as
    /// [`Input::Offsets`].
    ListOffsets {
        name: TopicPartition,
        leader_epoch: i32,
    },
    /// Writes the checkpoints of these log directories, to make new log start offsets and truncations
    /// durable.
    PersistLogStarts(BTreeSet<usize>),
    /// Waits briefly for these log syncs. If a partition's sync is still running afterwards, the next request
    /// omits that partition.
    AwaitSyncs(Arc<PendingAck>),
}

#[derive(Clone, Copy)]
enum Link {
    /// There is no connection, and none is opened before this time.
    Down(i64),
    Connecting,
    Up {
        version: i16,
        /// Whether the next request is a long poll, which the leader may hold until records arrive. The
        /// request that opens the fetch session is not. Without a session, the fetcher cannot interrupt a
        /// long poll by sending a second request, so newly added partitions would have to wait for the poll
        /// to end.
        may_wait: bool,
    },
    /// The connection must be closed.
    Failed,
}

struct Followed {
    partition: Arc<Partition>,
    leader_epoch: i32,
    backoff: Backoff,
    paused_until_ms: i64,
    /// See [`Position::is_behind`].
    is_behind: bool,
    /// Notifies the fetcher when something else, such as retention, changes the partition.
    idle: Option<IdleRegistration>,
    /// Set once the fetcher has started waiting for a sync of this log. The fetcher waits only once for each
    /// sync, so that a hung disk does not delay the other partitions.
    sync: Option<AckEntry>,
}

/// How the next request treats a partition.
enum NextFetch {
    /// Fetch from this position. It stays valid until the partition appears in a response, or until something
    /// other than the fetcher changes the partition.
    At(Position),
    /// Fetch from this position, but compute the position again before every request. It may change without
    /// the fetcher being notified.
    AtForNow(Position),
    /// Omit the partition until this time.
    Paused(i64),
    /// The replica has stopped following this leader.
    Gone,
}

/// Replicates the partitions that one broker leads.
pub(super) struct Fetcher {
    leader: i32,
    link: Link,
    backoff: Backoff,
    followed: BTreeMap<Key, Followed>,
    /// The partitions whose fetch position may differ from the position stored in the session.
    due: BTreeSet<Key>,
    idle: Arc<IdlePartitions>,
    session: FollowerSession,
    catch_up: CatchUp,
    /// When the last request was sent, unless it was sent beside another one.
    sent_ms: Option<i64>,
    /// Whether a partition was added since the last request.
    has_new: bool,
    /// Whether the log directory's free space had shrunk to its reserve when the last request was built.
    was_short_of_space: bool,
    /// The earliest time at which a paused partition may be fetched again.
    resume_ms: Option<i64>,
    /// The indexes of the log directories whose checkpoints do not have the current log start offsets yet.
    trimmed: BTreeSet<usize>,
    /// Whether the fetcher has tried to write the checkpoints of the directories in `trimmed` since the last
    /// response. It tries only once per response, even if a disk was too slow to complete the write.
    has_tried_trimmed: bool,
    /// The partitions whose fetch offset was out of range. Each needs a ListOffsets request before the next
    /// Fetch. The last one in the list is handled first.
    out_of_range: Vec<Key>,
}

impl Fetcher {
    pub(super) fn new(leader: i32, ctx: &Context) -> Self {
        Self {
            leader,
            link: Link::Down(0),
            backoff: Backoff::new(millis(RETRY_MIN_MS), backoff_max(ctx)),
            followed: BTreeMap::new(),
            due: BTreeSet::new(),
            idle: Arc::default(),
            session: FollowerSession::default(),
            catch_up: CatchUp::default(),
            sent_ms: None,
            has_new: false,
            was_short_of_space: false,
            resume_ms: None,
            trimmed: BTreeSet::new(),
            has_tried_trimmed: false,
            out_of_range: Vec::new(),
        }
    }

    /// Processes an input. Call [`Fetcher::poll`] afterwards for the resulting actions.
    pub(super) fn step(&mut self, input: Input, now_ms: i64, ctx: &Context) {
        match input {
            Input::Follow { partition, leader_epoch } => {
                let key = (partition.topic_id, partition.name.partition);
                let backoff = Backoff::new(millis(PARTITION_RETRY_MIN_MS), backoff_max(ctx));
                let followed = Followed {
                    partition,
                    leader_epoch,
                    backoff,
                    paused_until_ms: 0,
                    is_behind: false,
                    idle: None,
                    sync: None,
                };
                self.followed.insert(key, followed);
                self.due.insert(key);
                self.out_of_range.retain(|other| *other != key);
                self.has_new = true;
            }
            Input::Remove(key) => {
                self.followed.remove(&key);
                self.due.insert(key);
            }
            Input::Connected(version) => {
                self.link = Link::Up { version, may_wait: false };
                self.session.reset();
                self.catch_up = CatchUp::default();
                self.due = self.followed.keys().copied().collect();
            }
            Input::Disconnected => self.link = Link::Failed,
            Input::Oversized(key) => self.handle_oversized(key, now_ms),
            Input::Fetched(response) => self.fetched(&response, now_ms, ctx),
            Input::Offsets(range) => self.handle_out_of_range(range, now_ms, ctx),
            Input::LogStartsPersisted(unwritten) => self.trimmed = unwritten,
        }
    }

    /// Returns the next action. After `None`, the caller waits for an input or for
    /// [`Fetcher::next_deadline`].
    pub(super) fn poll(&mut self, now_ms: i64, ctx: &Context) -> Option<Action> {
        // Persist new log start offsets first, because the next request reports them to the leader.
        if !self.trimmed.is_empty() && !std::mem::replace(&mut self.has_tried_trimmed, true) {
            return Some(Action::PersistLogStarts(std::mem::take(&mut self.trimmed)));
        }

        // Connect, or send a request. If the connection has failed or has no partitions left, close it
        // instead. `until_ms` is then the earliest time to reconnect.
        let until_ms = match self.link {
            Link::Down(until_ms) if until_ms <= now_ms && !self.followed.is_empty() => {
                self.link = Link::Connecting;
                return Some(Action::Connect);
            }
            Link::Down(_) | Link::Connecting => return None,
            Link::Up { version, may_wait } => {
                let request = self.list_offsets().or_else(|| self.fetch(version, may_wait, now_ms, ctx));
                if request.is_some() || !self.followed.is_empty() {
                    return request;
                }
                // Nothing is left to fetch from this leader.
                now_ms
            }
            Link::Failed => now_ms + pause_ms(&mut self.backoff),
        };

        self.link = Link::Down(until_ms);
        self.out_of_range.clear();
        Some(Action::Disconnect)
    }

    /// The time at which [`Fetcher::poll`] may have an action even without a new input.
    pub(super) fn next_deadline(&self) -> Option<i64> {
        match self.link {
            Link::Down(until_ms) if !self.followed.is_empty() => Some(until_ms),
            Link::Up { .. } if self.session.in_flight() == 0 || self.may_pipeline() => self.resume_ms,
            _ => None,
        }
    }

    /// Whether a second request may be sent while the first is still in flight.
    fn may_pipeline(&self) -> bool {
        self.session.is_open() && self.session.in_flight() < IN_FLIGHT_MAX
    }

    fn list_offsets(&mut self) -> Option<Action> {
        self.out_of_range.retain(|key| self.followed.contains_key(key));
        let key = *self.out_of_range.last()?;
        let Followed { partition, leader_epoch, .. } = self.followed.get(&key)?;
        Some(Action::ListOffsets { name: partition.name.clone(), leader_epoch: *leader_epoch })
    }

    fn fetch(&mut self, version: i16, may_wait: bool, now_ms: i64, ctx: &Context) -> Option<Action> {
        // While a request is in flight, send a second one only if a partition is new or its pause has ended.
        let is_urgent = self.has_new || self.resume_ms.is_some_and(|at| at <= now_ms);
        if self.session.in_flight() > 0 && !(is_urgent && self.may_pipeline()) {
            return None;
        }

        // If logs must be synced first, wait for that, and then try again immediately.
        if let Some(syncs) = self.update_positions(now_ms, ctx) {
            self.resume_ms = Some(now_ms);
            return Some(Action::AwaitSyncs(syncs));
        }
        if self.session.is_empty() {
            return None;
        }

        // Limit the response to this fetcher's share of the memory. There can be one fetcher for each other
        // broker and log directory.
        self.link = Link::Up { version, may_wait: true };
        let mut settings = FetchSettings::new(ctx.config.node_id, ctx.lifecycle.epoch(), &ctx.settings());
        let leaders = ctx.metadata.image().cluster.brokers.len().saturating_sub(1);
        let share = ctx.memory_shares.bytes_per_replica_fetch(leaders * ctx.replicas.dirs().len());
        settings.max_bytes = settings.max_bytes.min(share);
        if ctx.memory_shares.raises_replica_fetches {
            settings.catch_up_bytes =
                self.catch_up.partition_bytes(settings.partition_max_bytes, settings.max_bytes);
        }
        if !may_wait {
            settings.max_wait_ms = 0;
        }

        self.sent_ms = (self.session.in_flight() == 0).then_some(now_ms);
        Some(Action::Fetch(self.session.request(version, &settings)))
    }

    /// Updates the session with the current positions of the partitions in `due`, and records when the first
    /// paused partition may be fetched again. Returns the log syncs that the next request should wait for, if
    /// any.
    fn update_positions(&mut self, now_ms: i64, ctx: &Context) -> Option<Arc<PendingAck>> {
        // Partitions that were changed by something other than this fetcher are due too.
        for (topic, index) in self.idle.take_changed(None) {
            if let TopicKey::Id(id) = topic
                && let Some(followed) = self.followed.get_mut(&(id, index))
            {
                followed.idle = None;
                self.due.insert((id, index));
            }
        }

        // When the log directory runs short of space, or has space again, every partition must report that to
        // the leader, even an idle one. All partitions of a fetcher share one directory, so checking one is
        // enough.
        let is_short = self
            .followed
            .values()
            .next()
            .is_some_and(|any| ctx.replicas.reserve_of(&any.partition).is_reached());
        if std::mem::replace(&mut self.was_short_of_space, is_short) != is_short {
            self.due.extend(self.followed.keys());
        }

        // Recompute the positions. A partition stays due while it is paused, or while its position may change
        // without a notification.
        self.has_new = false;
        self.resume_ms = None;
        let mut syncs = None;
        self.due.retain(|key| {
            let next = self
                .followed
                .get_mut(key)
                .map(|followed| followed.next_fetch(&self.idle, &mut syncs, now_ms, ctx));
            let (position, stays_due) = match next.unwrap_or(NextFetch::Gone) {
                NextFetch::At(position) => (Some(position), false),
                NextFetch::AtForNow(position) => (Some(position), true),
                NextFetch::Paused(until) => {
                    self.resume_ms = sooner(self.resume_ms, until);
                    (None, true)
                }
                NextFetch::Gone => {
                    self.followed.remove(key);
                    (None, false)
                }
            };
            self.session.set(*key, position);
            stays_due
        });
        syncs
    }

    fn fetched(&mut self, response: &FetchResponse, now_ms: i64, ctx: &Context) {
        match ErrorCode(response.error_code) {
            ErrorCode::NONE => self.session.opened(response.session_id),
            code => {
                // The leader does not know the session, or the session epoch is wrong. Reconnect, which
                // starts a new session.
                tracing::debug!("leader {}: {}", self.leader, code.name());
                self.link = Link::Failed;
                return;
            }
        }

        let default_bytes = ctx.settings().replica_fetch_max_bytes;
        let mut received = self.catch_up.receive(default_bytes);
        for topic in &response.responses {
            for data in &topic.partitions {
                let key = (topic.topic_id, data.partition_index);
                let Some(requested) = self.session.requested_position(&key) else { continue };

                self.due.insert(key);
                let Some(followed) = self.followed.get_mut(&key) else { continue };
                // The request was sent for an earlier leader epoch, so its result is stale.
                if requested.leader_epoch != followed.leader_epoch {
                    continue;
                }

                let bytes = data.records.as_ref().map_or(0, |records| records.len());
                followed.is_behind = received.add(bytes, default_bytes);
                match response::take(ctx, &followed.partition, requested, data) {
                    FetcherStep::Fetch => followed.backoff.reset(),
                    FetcherStep::WriteCheckpoints => {
                        followed.backoff.reset();
                        self.trimmed.insert(followed.partition.log_dir());
                    }
                    FetcherStep::Pause => self.resume_ms = sooner(self.resume_ms, followed.pause(now_ms)),
                    // This partition's part of the response was discarded. Reconnect to start a new fetch
                    // session, because the current session would not send the discarded high watermark again.
                    FetcherStep::Dropped => self.link = Link::Failed,
                    FetcherStep::OutOfRange => self.out_of_range.push(key),
                    FetcherStep::Stop => drop(self.followed.remove(&key)),
                }
            }
        }

        if let Some(sent_ms) = self.sent_ms.take() {
            self.catch_up.on_response(&received, now_ms - sent_ms, default_bytes);
        }
        self.has_tried_trimmed = false;
        self.session.complete_request();
        if !matches!(self.link, Link::Failed) {
            self.backoff.reset();
        }
    }

    /// Pauses the partition with the oversized batch, so that the other partitions can continue in the next
    /// session.
    #[cold]
    fn handle_oversized(&mut self, key: Option<Key>, now_ms: i64) {
        static WARNINGS: LogPause = LogPause::new();
        self.link = Link::Failed;
        let Some(followed) = key.and_then(|key| self.followed.get_mut(&key)) else { return };
        followed.paused_until_ms = now_ms + MEMORY_PAUSE_MS;

        if WARNINGS.is_over(tokio::time::Instant::now()) {
            tracing::warn!(
                "{}: the next batch does not fit in memory, so replication is paused. Only {} MiB of the node's {} MiB are \
                 free. If this lasts, give the node more memory",
                followed.partition.name,
                protocol::memory::free_bytes() >> 20,
                protocol::memory::limit_bytes() >> 20
            );
        }
    }

    /// Applies the response to ListOffsets. After an error, the partition is fetched again a little later.
    fn handle_out_of_range(&mut self, range: Option<(i64, i64)>, now_ms: i64, ctx: &Context) {
        let Some(key) = self.out_of_range.pop() else { return };
        let Some(followed) = self.followed.get_mut(&key) else { return };

        let step = followed.partition.lock_unless_stalled().and_then(|mut state| {
            if !response::is_followed(&state, followed.leader_epoch) {
                return Some(FetcherStep::Stop);
            }
            response::handle_out_of_range(ctx, &followed.partition, &mut state, range?)
        });

        match step {
            None | Some(FetcherStep::Pause) => {
                self.resume_ms = sooner(self.resume_ms, followed.pause(now_ms))
            }
            Some(FetcherStep::WriteCheckpoints) => _ = self.trimmed.insert(followed.partition.log_dir()),
            Some(FetcherStep::Stop) => drop(self.followed.remove(&key)),
            Some(_) => {}
        }
    }
}

impl Followed {
    /// Determines how the next request treats this partition.
    fn next_fetch(
        &mut self,
        idle: &Arc<IdlePartitions>,
        syncs: &mut Option<Arc<PendingAck>>,
        now_ms: i64,
        ctx: &Context,
    ) -> NextFetch {
        if self.paused_until_ms > now_ms {
            return NextFetch::Paused(self.paused_until_ms);
        }

        let partition = &self.partition;
        let Some(mut state) = partition.lock_unless_stalled() else {
            // The directory does not respond, or has failed.
            return if partition.is_offline() {
                NextFetch::Gone
            } else {
                NextFetch::Paused(now_ms + STALL_PAUSE_MS)
            };
        };

        let me = ctx.config.node_id;
        let index = partition.name.partition;
        let key = (TopicKey::Id(partition.topic_id), index);

        // Register to be notified when something else changes the partition. Otherwise the fetcher would not
        // know that it must recompute the position.
        self.idle.get_or_insert_with(|| partition.waiters.add_idle(idle, key, WaitsFor::LogStarts));
        if !response::is_followed(&state, self.leader_epoch) || partition.is_offline() {
            return NextFetch::Gone;
        }

        // Do not fetch before a required sync: the leader takes the fetch offset as an acknowledgement of all
        // earlier records.
        if state.needs_sync() {
            partition.step(&mut state, rules::Input::Changed);
            if self.sync.is_none() {
                self.sync = partition.await_write(&state, Acks::Leader, state.log.log_end_offset(), syncs);
            }
            return NextFetch::Paused(now_ms + STALL_PAUSE_MS);
        }
        self.sync = None;

        // The replication throttle applies only to replicas outside the ISR.
        let is_throttled = state.settings.follower_throttled.has(index, me) && !state.isr.contains(&me);
        if is_throttled && is_over_quota(ctx) {
            return NextFetch::Paused(now_ms + THROTTLE_PAUSE_MS);
        }

        // Report the log start offset that is on disk, not the one in memory. The leader completes
        // DeleteRecords when the followers report the new offset, and a crash must not bring the records back
        // after that.
        let position = Position::of(
            &state,
            partition.log_start_on_disk(&state),
            response::is_short_of_space(ctx, partition),
        );
        // A large response would exceed a throttle by many seconds' worth.
        let has_throttle = is_throttled || state.settings.leader_throttled.has(index, state.leader);
        let position = Position { is_behind: self.is_behind && !has_throttle, ..position };
        let may_change =
            is_throttled || position.is_short_of_space || position.log_start < state.log.log_start_offset();
        if may_change { NextFetch::AtForNow(position) } else { NextFetch::At(position) }
    }

    /// Pauses the partition. Returns the end of the pause.
    fn pause(&mut self, now_ms: i64) -> i64 {
        self.paused_until_ms = now_ms + pause_ms(&mut self.backoff);
        self.paused_until_ms
    }
}

/// Whether `follower.replication.throttled.rate` is currently exceeded.
fn is_over_quota(ctx: &Context) -> bool {
    ctx.throttles.follower.is_exceeded(ctx.settings().follower_replication_throttled_rate, monotonic_ms())
}

fn backoff_max(ctx: &Context) -> Duration {
    millis(ctx.settings().replica_fetch_backoff_ms.into())
}

fn pause_ms(backoff: &mut Backoff) -> i64 {
    let random = getrandom::u32().expect("the system has a random source");
    i64::try_from(backoff.pause(random).as_millis()).unwrap_or(i64::MAX).max(1)
}

fn sooner(resume: Option<i64>, until: i64) -> Option<i64> {
    Some(resume.map_or(until, |earliest| earliest.min(until)))
}
