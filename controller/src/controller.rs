//! The controller's event loop: one task that makes the decisions and publishes committed metadata.
//!
//! The active controller keeps two metadata images. The committed image has only committed records. The "tip"
//! is the latest image, which also has the records that are appended but not committed yet.
//!
//! ```text
//!   requests ─┐                                     ┌─▶ tip image (decide here)
//!   timers ───┼─▶ Event ─▶ decide(tip, event) ─▶ records
//!   store ────┘                                     └─▶ store.append ─▶ Committed ─▶ publish, then respond
//! ```
//!
//! A CreateTopics request takes this path:
//!
//! 1. The API handler authorizes the request. `ControllerHandle::decide` then queues it as a [`Command`], and
//!    waits for the response.
//! 2. The loop in `Controller::run` wakes up and calls `on_commands`. If this node is not the active
//!    controller, the response is NOT_CONTROLLER.
//! 3. `Controller::decide` passes the tip and the request to the pure function [`crate::decide::decide`].
//!    There, `topics::create` validates the topics, and returns their records together with the response.
//! 4. `append` queues the records in the store. `apply_decision` replays them on the tip, so a second request
//!    for the same name already sees the topic. It holds the response back in a [`Pending`] entry.
//! 5. The loop decides the other requests that have arrived in the same way, and then flushes the store once
//!    for all of them (group commit).
//! 6. When the records are committed, the store reports [`StoreEvent::Committed`]. `on_committed` updates the
//!    committed image and publishes the delta.
//! 7. Most responses are sent at this point. After a topic change, however, the client may contact any broker
//!    next. `release_delayed_responses` therefore sends this response only when the live brokers have the new
//!    metadata, or after a timeout ([`delayed_responses`]).
//!
//! Invariants:
//!
//! - Decisions are based on the tip, which includes uncommitted records. Only committed metadata is
//!   published.
//! - The response of a decision is sent only after all records that it depends on are committed and
//!   published. If the decision cannot be written, an error is sent at once instead.
//! - A controller that loses leadership discards the tip, and its pending requests fail with NOT_CONTROLLER
//!   (`drop_active`). Responses that were waiting only for brokers are still sent.

mod changes;
mod dead_brokers;
mod decision;
pub(crate) mod delayed_responses;
#[cfg(test)]
mod tests;
#[cfg(test)]
mod zookeeper_tests;

use std::collections::VecDeque;
use std::future::Future;
use std::sync::Arc;
use std::time::Instant;

use metadata::change_log::Author;
use metadata::loader::Loader;
use metadata::{MetadataDelta, MetadataImage};
use net::lifeline::EndedProcesses;
use net::monotonic_ms;
use protocol::ErrorCode;
use protocol::messages::ControllerRegistrationRequest;
use protocol::records::Record;
use tokio::sync::{mpsc, oneshot};

use self::changes::Changes;
use self::delayed_responses::{DelayedResponses, Progress};
use crate::api_error::ApiError;
use crate::decide::{Rules, UNCLEAN_ELECTION};
use crate::entropy::Entropy;
use crate::error_response::reject;
use crate::event::{DecidedResponse, Event, Request, Response};
use crate::liveness::connections::BrokerConnections;
use crate::liveness::{Liveness, LivenessUpdate};
use crate::metrics::Metrics;
use crate::publisher::Publisher;
use crate::store::{CommittedBatch, KraftQuorum, MetadataStore, StoreEvent};

/// Capacity of the request queue. When it is full, further requests wait on their connections.
pub(crate) const COMMANDS_MAX: usize = 4_096;
/// Capacity of the health check queue.
pub(crate) const PINGS_MAX: usize = 4;
/// The maximum number of requests that share one flush.
const GROUP_MAX: usize = 1_024;
/// A timer that fires this late indicates that the process was paused.
const PROCESS_PAUSE_MIN_MS: i64 = 500;
/// The shortest interval between two checks for such a pause.
const PAUSE_CHECK_MIN_MS: i64 = 100;
/// How often the controller checks for leaderless partitions that need an unclean election.
const UNCLEAN_CHECK_MS: i64 = 300_000;

/// A request for the loop.
#[derive(Debug)]
pub(crate) struct Command {
    /// Version of the request.
    pub(crate) version: i16,
    /// The request.
    pub(crate) request: Request,
    /// The sender of an administrative request.
    pub(crate) author: Option<Author>,
    /// The channel for the response. The caller may have stopped waiting.
    pub(crate) reply: oneshot::Sender<DecidedResponse>,
}

/// The intervals of the controller's periodic work, in ms. `None` disables the work.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Periods {
    /// The interval between preferred leader elections.
    pub(crate) rebalance_ms: Option<i64>,
    /// A NoOp record is written after this long without any other record.
    pub(crate) idle_ms: Option<i64>,
    /// The longest time that new records may wait to be included in a snapshot.
    pub(crate) snapshot_ms: Option<i64>,
    /// Bytes of new records after which a snapshot is written.
    pub(crate) snapshot_bytes: u64,
}

#[cfg(test)]
impl Periods {
    pub(crate) const NEVER: Self =
        Self { rebalance_ms: None, idle_ms: None, snapshot_ms: None, snapshot_bytes: u64::MAX };
}

/// Everything the loop needs.
pub(crate) struct Setup {
    pub(crate) rules: Rules,
    pub(crate) periods: Periods,
    pub(crate) leniency: net::dev::Leniency,
    pub(crate) entropy: Entropy,
    /// The bootstrap records from `storage format`, which are appended if the log is empty.
    pub(crate) bootstrap: Vec<Record>,
    /// This controller's own registration.
    pub(crate) registration: ControllerRegistrationRequest,
    pub(crate) publisher: Arc<Publisher>,
    pub(crate) metrics: Arc<Metrics>,
    pub(crate) commands: mpsc::Receiver<Command>,
    /// The connections of brokers to this controller.
    pub(crate) brokers: Arc<BrokerConnections>,
    /// The processes whose lifelines to this node have shown their end.
    pub(crate) ended: EndedProcesses,
    /// Health checks. Responding to one shows that the loop is not stuck.
    pub(crate) pings: mpsc::Receiver<oneshot::Sender<()>>,
    /// Asks the loop to shut down gracefully.
    pub(crate) stop: oneshot::Receiver<()>,
}

/// The sending ends of the channels in a [`Setup`].
pub(crate) struct Senders {
    pub(crate) commands: mpsc::Sender<Command>,
    pub(crate) pings: mpsc::Sender<oneshot::Sender<()>>,
    pub(crate) stop: oneshot::Sender<()>,
}

impl Setup {
    /// Creates a setup without bootstrap records and without a controller registration. KRaft mode fills them
    /// in afterwards.
    pub(crate) fn new(rules: Rules, periods: Periods, entropy: Entropy) -> (Self, Senders) {
        let (command_sender, commands) = mpsc::channel(COMMANDS_MAX);
        let (ping_sender, pings) = mpsc::channel(PINGS_MAX);
        let (stop_sender, stop) = oneshot::channel();
        let setup = Self {
            rules,
            periods,
            leniency: net::dev::Leniency::default(),
            entropy,
            bootstrap: Vec::new(),
            registration: ControllerRegistrationRequest::default(),
            publisher: Arc::new(Publisher::new()),
            metrics: Arc::default(),
            commands,
            brokers: Arc::default(),
            ended: EndedProcesses::default(),
            pings,
            stop,
        };
        (setup, Senders { commands: command_sender, pings: ping_sender, stop: stop_sender })
    }
}

/// A decision that is waiting for the high watermark to pass `last_offset`. Its deltas are then published,
/// and its response is sent. A decision without records of its own waits for the records before it.
struct Pending {
    last_offset: i64,
    deltas: Vec<MetadataDelta>,
    response: Option<(oneshot::Sender<DecidedResponse>, Response)>,
    /// What the change log has got for these records.
    changes: Option<Changes>,
    /// When the records were appended, for the commit latency metric. `None` if this controller has appended
    /// none.
    appended_at: Option<Instant>,
}

/// Who has caused an event, and who waits for its response. The controller's own events have neither.
#[derive(Default)]
struct Caller {
    author: Option<Author>,
    reply: Option<oneshot::Sender<DecidedResponse>>,
}

/// The state that only the active controller has.
struct Active {
    epoch: i32,
    tip: Loader,
    liveness: Liveness,
    pending: VecDeque<Pending>,
    /// The changes in progress that affect too many partitions to be written at once. Such a change is made
    /// in steps. Each entry has the event that triggers the next step, and its caller.
    ///
    /// The changes are completed one at a time. If their steps were interleaved, one change could elect a
    /// broker as leader while another change is removing that broker's leaderships.
    unfinished: VecDeque<(Event, Caller)>,
    /// See [`crate::decide::View::resume_at`].
    resume_at: Option<(uuid::Uuid, i32)>,
    delayed: DelayedResponses,
    rebalance_at: Option<i64>,
    unclean_at: i64,
    idle_at: Option<i64>,
    /// When to check for expired delegation tokens next.
    tokens_at: Option<i64>,
}

/// The loop and its state.
struct Controller<S> {
    setup: Setup,
    store: S,
    committed: Loader,
    active: Option<Active>,
    snapshot_offset: i64,
    snapshot_bytes: u64,
    snapshot_due_at: Option<i64>,
}

/// Runs the controller until it is stopped or fails.
///
/// # Errors
/// The store failed, or the log cannot be replayed. The process should exit.
pub(crate) async fn run<S: MetadataStore>(setup: Setup, store: S) -> Result<(), String> {
    let mut controller = Controller::new(setup, store);
    let result = controller.run().await;
    controller.drop_active();
    controller.setup.publisher.close();
    result
}

/// The reason why the loop woke up.
enum Wake {
    Stop,
    Store(StoreEvent),
    Command(Command),
    Ping(oneshot::Sender<()>),
    /// A process has ended, or a broker's last connection has closed.
    Evidence,
    Timer,
    NoMoreCommands,
}

impl<S: MetadataStore> Controller<S> {
    /// Creates an inactive controller with an empty image.
    fn new(setup: Setup, store: S) -> Self {
        let committed = Loader::new(MetadataImage::empty());
        Self {
            setup,
            store,
            committed,
            active: None,
            snapshot_offset: 0,
            snapshot_bytes: 0,
            snapshot_due_at: None,
        }
    }

    async fn run(&mut self) -> Result<(), String> {
        let mut stopping = false;
        let mut commands_open = true;
        let mut endings = self.setup.ended.subscribe();

        loop {
            // Wait for the next input. The branches are polled in order, so store events come before new
            // requests.
            let deadline = self.next_deadline();
            let now_ms = monotonic_ms();
            let wake = tokio::select! {
                biased;
                _ = &mut self.setup.stop, if !stopping => Wake::Stop,
                event = self.store.next() => Wake::Store(event),
                command = self.setup.commands.recv(), if commands_open && !stopping => {
                    command.map_or(Wake::NoMoreCommands, Wake::Command)
                }
                Some(reply) = self.setup.pings.recv() => Wake::Ping(reply),
                Ok(()) = endings.changed() => Wake::Evidence,
                () = self.setup.brokers.last_closed() => Wake::Evidence,
                () = wait_until(deadline, now_ms) => Wake::Timer,
            };

            self.detect_process_pause(now_ms, deadline);

            // Check the deadline after every input, and not only when the timer fires. The timer is the last
            // branch of the `select!`, so under constant load it would never be chosen.
            let is_due = matches!(wake, Wake::Timer) || deadline.is_some_and(|at| at <= now_ms);
            let woken = Instant::now();

            match wake {
                Wake::Stop => {
                    stopping = true;
                    self.store.shutdown();
                }
                Wake::Store(StoreEvent::Stopped) => return Ok(()),
                Wake::Store(event) => self.on_store_event(event)?,
                Wake::Command(command) => self.on_commands(command)?,
                // Responding fails only if the health check has stopped waiting, which is harmless.
                Wake::Ping(reply) => drop(reply.send(())),
                Wake::Evidence => self.check_lifelines()?,
                Wake::Timer => {}
                Wake::NoMoreCommands => commands_open = false,
            }

            if is_due {
                // Handle queued requests first: one of them may be the heartbeat that keeps a session from
                // expiring.
                if let Ok(command) = self.setup.commands.try_recv() {
                    self.on_commands(command)?;
                }
                self.on_timer()?;
            }

            // Group commit: one flush covers everything that this iteration has appended.
            self.store.flush();
            self.setup.metrics.processing.add(woken.elapsed());
        }
    }

    /// Extends all broker sessions if the loop woke up long after `deadline`. That indicates that this
    /// process was paused and could not receive heartbeats, which must not count against the brokers. The
    /// pause may have begun at any time since `waiting_since_ms`.
    fn detect_process_pause(&mut self, waiting_since_ms: i64, deadline: Option<i64>) {
        let now_ms = monotonic_ms();
        let late_ms = deadline.map_or(0, |at| now_ms - at.max(waiting_since_ms));
        if late_ms > PROCESS_PAUSE_MIN_MS
            && let Some(active) = &mut self.active
        {
            let extended_ms = now_ms - waiting_since_ms;
            tracing::warn!(
                late_ms,
                extended_ms,
                "The process was paused: extending all broker sessions by the length of the pause"
            );
            active.liveness.extend_sessions(extended_ms);
        }
    }

    /// The finalized `kraft.version` and the voter ids. Without a Raft quorum, these are 0 and an empty list.
    fn quorum(&self) -> (i16, Vec<i32>) {
        self.store.kraft().map(KraftQuorum::quorum).unwrap_or_default()
    }

    /// Handles one event from the store.
    fn on_store_event(&mut self, event: StoreEvent) -> Result<(), String> {
        match event {
            StoreEvent::Observed(batches) if self.active.is_some() => self.on_external_records(batches)?,
            StoreEvent::Observed(batches) => {
                for batch in batches {
                    self.committed
                        .replay_batch(batch.base_offset, batch.epoch, batch.timestamp_ms, &batch.records)
                        .map_err(|error| format!("metadata log: {error}"))?;
                    // A control batch has no metadata records to replay, but the image must still advance
                    // past its offsets.
                    if batch.records.is_empty() {
                        self.committed.skip(batch.last_offset, batch.epoch, batch.timestamp_ms);
                    }
                }
                self.publish_committed();
            }
            StoreEvent::Snapshot(image) => {
                let mut image = MetadataDelta::new(*image);
                image.set_kraft_version(self.quorum().0);
                let image = image.after().clone();
                let before = MetadataImage::clone(&self.setup.publisher.image());

                self.snapshot_offset = image.next_offset();
                self.setup.metrics.set_snapshot_offset(self.snapshot_offset);
                self.committed = Loader::new(image.clone());
                self.setup.publisher.publish(MetadataDelta::between(before, image));
            }
            StoreEvent::Requested(event) => {
                // A tool has asked for these through an admin znode. The other events are reports of brokers.
                let is_administrative =
                    matches!(event, Event::Request { .. } | Event::ReassignmentPlanned(_));
                let author = is_administrative.then_some(Author::External);
                self.decide_for(&event, Caller { author, reply: None })?;
            }
            StoreEvent::Leading { epoch } => self.activate(epoch)?,
            StoreEvent::Committed(high_watermark) => {
                self.skip_control_records();
                self.on_committed(high_watermark);
            }
            StoreEvent::Heard => self.release_delayed_responses(),
            StoreEvent::Fenced => self.drop_active(),
            StoreEvent::Stopped => {}
            StoreEvent::Failed(reason) => return Err(reason),
        }

        // The metadata is caught up once the store has reported everything below the high watermark.
        let publisher = &self.setup.publisher;
        if !publisher.is_caught_up() && self.store.kraft().is_some_and(KraftQuorum::has_reported_all) {
            publisher.caught_up();
        }
        Ok(())
    }

    /// Applies records that a tool or a broker wrote directly to the store, while this node is the active
    /// controller. The records are already durable, but they are published only after the records of all
    /// earlier decisions.
    fn on_external_records(&mut self, batches: Vec<CommittedBatch>) -> Result<(), String> {
        let now_ms = monotonic_ms();
        let Some(active) = &mut self.active else { return Ok(()) };

        let mut needs_election = false;
        for batch in batches {
            for (offset, record) in (batch.base_offset..).zip(&batch.records) {
                let replayed = active.tip.replay(offset, batch.epoch, batch.timestamp_ms, record);
                replayed.map_err(|error| format!("external metadata change: {error}"))?;

                if let Record::RegisterBroker(record) = record {
                    // Give the newly registered broker a fresh session. Otherwise it would inherit the
                    // shortened session of a previous process that has ended.
                    active.liveness.update(LivenessUpdate::Register(record.broker_id), now_ms, offset);
                }

                // A change to `unclean.leader.election.enable` triggers an election immediately, as in Apache
                // Kafka's ZooKeeper mode. (In KRaft mode, Kafka waits for its next periodic check.)
                needs_election |= matches!(record, Record::Config(config) if config.name == UNCLEAN_ELECTION);
            }

            // Changes to brokers or partitions can leave a partition without a leader.
            let deltas = active.tip.publish();
            needs_election |= deltas
                .iter()
                .any(|delta| !delta.changes.brokers.is_empty() || !delta.changes.partitions.is_empty());

            let last_offset = batch.last_offset;
            let changes = Changes::log(Some(&Author::External), None, &deltas);
            active.pending.push_back(Pending {
                last_offset,
                deltas,
                changes,
                response: None,
                appended_at: None,
            });
        }

        if needs_election { self.decide(&Event::ElectionDue) } else { Ok(()) }
    }

    fn publish_committed(&mut self) {
        self.committed.set_kraft_version(self.quorum().0);
        for delta in self.committed.publish() {
            self.setup.publisher.publish(delta);
        }
        self.maybe_snapshot();
    }

    /// Makes this node the active controller for `epoch`.
    fn activate(&mut self, epoch: i32) -> Result<(), String> {
        // The tip, which is the image that decisions are based on, starts as a copy of the committed image.
        // The store has already reported all committed records.
        let now_ms = monotonic_ms();
        let mut tip = self.committed.clone();
        let quorum = self.quorum();
        let rules = &mut self.setup.rules;
        (rules.kraft_version, rules.quorum) = quorum;
        tip.set_kraft_version(rules.kraft_version);
        let in_transaction = tip.in_transaction();

        tracing::info!(epoch, next_offset = tip.image().next_offset(), "Becoming the active controller");
        self.setup.publisher.caught_up();
        self.setup.metrics.set_active(true);
        self.active = Some(Active {
            epoch,
            liveness: Liveness::new(tip.image(), now_ms),
            tip,
            pending: VecDeque::new(),
            unfinished: VecDeque::new(),
            resume_at: None,
            delayed: DelayedResponses::default(),
            rebalance_at: self.setup.periods.rebalance_ms.map(|period| now_ms + period),
            unclean_at: now_ms + UNCLEAN_CHECK_MS,
            idle_at: self.setup.periods.idle_ms.map(|period| now_ms + period),
            tokens_at: self.tokens_at(now_ms),
        });

        // Bootstrap an empty log, or clean up after the previous controller.
        let bootstrap = self.setup.bootstrap.clone();
        self.decide(&Event::Activated { bootstrap, in_transaction })?;
        self.register_itself()?;

        // Some brokers may have died together with the previous controller.
        self.check_lifelines()?;

        // Handle the requests that arrived during startup, such as the registration of this node's broker.
        // Their records then share one flush with the activation records.
        match self.setup.commands.try_recv() {
            Ok(command) => self.on_commands(command),
            Err(_) => Ok(()),
        }
    }

    /// Writes this controller's own registration, unless the metadata already has it. Controllers that are
    /// not active register by sending a request instead.
    fn register_itself(&mut self) -> Result<(), String> {
        let registration = self.setup.registration.clone();
        let Some(active) = &self.active else { return Ok(()) };
        let image = active.tip.image();
        let known = image.cluster.controllers.get(&registration.controller_id);
        let is_registered = known.is_some_and(|known| known.incarnation_id == registration.incarnation_id);
        if is_registered || !image.features.metadata_version().is_controller_registration_supported() {
            return Ok(());
        }

        self.decide(&Event::Request { version: 0, request: registration.into() })
    }

    /// Handles `command` and the other queued requests, up to [`GROUP_MAX`] in total. The caller then flushes
    /// the records of all of them at once.
    fn on_commands(&mut self, command: Command) -> Result<(), String> {
        let mut next = Some(command);
        for left in (0..GROUP_MAX).rev() {
            let Some(Command { version, request, author, reply }) = next.take() else { break };
            if let Some(active) = &mut self.active {
                if matches!(request, Request::SteerPartition(_)) {
                    // A test is setting a leader through the control API. Postpone the next preferred leader
                    // election, which would move the leadership back.
                    let now_ms = monotonic_ms();
                    active.rebalance_at = self.setup.periods.rebalance_ms.map(|period| now_ms + period);
                }

                self.check_previous_process(&request)?;
                if matches!(request, Request::CreateTopics(_)) {
                    self.setup.rules.names_in_deletion = self.store.names_in_deletion();
                    self.setup.rules.unreadable_topics = self.store.unreadable_topics();
                }
                self.decide_for(&Event::Request { version, request }, Caller { author, reply: Some(reply) })?;
            } else {
                // This node is not the active controller, so respond with NOT_CONTROLLER. The caller may have
                // stopped waiting.
                let _ = reply.send(rejection(version, &request));
            }

            if left > 0 {
                next = self.setup.commands.try_recv().ok();
            }
        }
        Ok(())
    }

    /// Advances the latest image (the tip) past control records that the store wrote itself, such as a voter
    /// change. They contain no metadata, but they take up offsets, and the next decision must know the offset
    /// of its first record.
    fn skip_control_records(&mut self) {
        let (now_ms, quorum) = (monotonic_ms(), self.quorum());
        let Some(active) = &mut self.active else { return };
        let Some(end_offset) = self.store.end_offset() else { return };
        if active.tip.image().next_offset() >= end_offset {
            return;
        }

        // The control records may have changed `kraft.version` or the voters.
        let rules = &mut self.setup.rules;
        (rules.kraft_version, rules.quorum) = quorum;
        active.tip.set_kraft_version(rules.kraft_version);

        active.tip.skip(end_offset - 1, active.epoch, now_ms);
        let deltas = active.tip.publish();
        active.pending.push_back(Pending {
            last_offset: end_offset - 1,
            deltas,
            changes: None,
            response: None,
            appended_at: None,
        });
    }

    /// Publishes the records below `high_watermark` and sends their responses.
    fn on_committed(&mut self, high_watermark: i64) {
        let now_ms = monotonic_ms();
        let Some(active) = &mut self.active else { return };

        while let Some(pending) = active.pending.pop_front_if(|pending| pending.last_offset < high_watermark)
        {
            if let Some(last) = pending.deltas.last() {
                debug_assert!(
                    last.after().next_offset() <= high_watermark,
                    "only committed metadata is published"
                );
                self.committed = Loader::new(last.after().clone());
            }

            for delta in pending.deltas {
                if delta.adds_or_removes_partitions() {
                    active.delayed.partitions_changed(pending.last_offset);
                }
                self.setup.metrics.committed(&delta);
                self.setup.publisher.publish(delta);
            }

            if let Some(appended_at) = pending.appended_at {
                self.setup.metrics.commits.add(appended_at.elapsed());
            }

            // Delay the response to a topic change until the brokers have the new metadata too, because the
            // client may contact any broker next. Other responses are sent now.
            match pending.response {
                Some((reply, response)) if DelayedResponses::concerns(&response) => {
                    let grace_ms = dead_brokers::grace_ms(&self.setup.leniency);
                    active.delayed.keep(now_ms + grace_ms, pending.last_offset, reply, response);
                }
                Some((reply, response)) => send(reply, response, pending.last_offset),
                None => {}
            }
        }

        self.release_delayed_responses();
        self.maybe_snapshot();
    }

    /// Sends the delayed responses whose metadata has reached every live broker.
    ///
    /// In KRaft mode, no response is delayed if this node's own broker is the only live one. That broker
    /// learns of commits without fetching, and applies the records before it passes a response on to its
    /// client.
    fn release_delayed_responses(&mut self) {
        let now_ms = monotonic_ms();
        let Some(active) = self.active.as_mut().filter(|active| !active.delayed.is_empty()) else { return };
        let store = &mut self.store;
        let own_id = self.setup.rules.node_id;

        let brokers = active.tip.image().cluster.brokers.values();
        let mut live: Vec<i32> = brokers.filter(|b| !b.fenced).map(|b| b.id).collect();
        if live == [own_id] && store.kraft().is_some() {
            live.clear();
        }

        // A broker that was too slow to apply metadata is marked as late, and responses stop waiting for it.
        // In ZooKeeper mode, clear that mark as soon as the broker has caught up, because all brokers report
        // their progress promptly in this mode.
        let liveness = &active.liveness;
        if store.kraft().is_none() {
            active.delayed.forget_lateness(|broker| liveness.metadata_offset(broker));
        }

        active.delayed.release(now_ms, &live, |broker, offset| {
            if liveness.metadata_offset(broker) >= offset {
                Progress::Applied
            } else if broker == own_id
                || store.kraft_mut().is_none_or(|quorum| quorum.is_known_to(broker, offset + 1))
            {
                Progress::Known
            } else {
                Progress::Unheard
            }
        });
    }

    /// Steps down as the active controller, and discards the uncommitted metadata and all pending requests.
    fn drop_active(&mut self) {
        let Some(mut active) = self.active.take() else { return };

        // Send the responses that were waiting only for brokers. Their records are committed, so they are
        // still valid.
        active.delayed.release_all();
        self.setup.metrics.set_active(false);
        tracing::info!(epoch = active.epoch, "No longer the active controller");

        // Dropping the pending requests closes their response channels, and the callers then respond with
        // NOT_CONTROLLER. The next controller may still commit their records.
        active.pending.into_iter().filter_map(|pending| pending.changes).for_each(Changes::log_unconfirmed);
    }

    /// When [`Controller::on_timer`] is due.
    fn next_deadline(&self) -> Option<i64> {
        let active = self.active.as_ref()?;
        // If a change to many partitions is in progress, wake up immediately to process its next batch of
        // partitions.
        if !active.unfinished.is_empty() {
            return Some(monotonic_ms());
        }

        let timeout_ms = self.setup.rules.session_timeout_ms;
        let expiry = active.liveness.next_expiry(active.tip.image(), timeout_ms).map(|(at, _)| at);

        let several_brokers = active.tip.image().cluster.brokers.len() > 1;
        // Ignore these timers if there is only one broker, because no leadership could move anyway.
        let periodic = [active.rebalance_at, Some(active.unclean_at), self.pause_check_at()]
            .into_iter()
            .filter(|_| several_brokers);
        let all = periodic.chain([
            expiry,
            active.tokens_at.filter(|_| !active.tip.image().tokens.is_empty()),
            active.idle_at,
            self.snapshot_due_at,
            active.delayed.next_deadline(monotonic_ms()),
        ]);
        all.flatten().min()
    }

    /// When the loop must wake up to check whether this process was paused. `detect_process_pause` notices a
    /// pause only because a timer fires late, so a timer must be due well before any broker session expires.
    /// `None` while the cluster waits for slow nodes instead of fencing them.
    fn pause_check_at(&self) -> Option<i64> {
        let can_expire = !self.setup.leniency.waits_for_slow_nodes();
        can_expire.then(|| monotonic_ms() + (self.setup.rules.session_timeout_ms / 4).max(PAUSE_CHECK_MIN_MS))
    }

    /// When to check for expired delegation tokens next.
    fn tokens_at(&self, now_ms: i64) -> Option<i64> {
        self.setup.rules.tokens.as_ref().map(|tokens| now_ms.saturating_add(tokens.check_interval_ms))
    }

    /// Does all work that is due.
    fn on_timer(&mut self) -> Result<(), String> {
        self.release_delayed_responses();
        self.renew_connected_sessions();

        // If a change to many partitions is in progress, process its next batch of partitions. Otherwise
        // check for expired broker sessions.
        let now_ms = monotonic_ms();
        let unfinished = self.active.as_mut().and_then(|active| active.unfinished.pop_front());
        match unfinished {
            Some((event, caller)) => self.decide_for(&event, caller)?,
            None => self.decide(&Event::SessionsDue)?,
        }

        // Collect the periodic work that is due, and schedule its next run.
        let tokens_at = self.tokens_at(now_ms);
        let Some(active) = &mut self.active else { return Ok(()) };
        let mut due = Vec::new();
        if active.rebalance_at.is_some_and(|at| at <= now_ms) {
            active.rebalance_at = self.setup.periods.rebalance_ms.map(|period| now_ms + period);
            due.push(Event::RebalanceDue);
        }
        if active.unclean_at <= now_ms {
            active.unclean_at = now_ms + UNCLEAN_CHECK_MS;
            due.push(Event::UncleanElectionDue);
        }
        if active.tokens_at.is_some_and(|at| at <= now_ms) {
            active.tokens_at = tokens_at;
            due.push(Event::TokensDue { wall_ms: net::wall_ms() });
        }
        if active.idle_at.is_some_and(|at| at <= now_ms) {
            due.push(Event::Idle);
        }

        for event in due {
            self.decide(&event)?;
        }
        self.maybe_snapshot();
        Ok(())
    }

    /// Whether a change that moves leaderships is due, in progress or not committed yet, typically because a
    /// broker is joining or leaving. Clients may be waiting for the new leaders.
    fn is_moving_leaders(&self, now_ms: i64) -> bool {
        let Some(active) = &self.active else { return false };
        let expiry = active.liveness.next_expiry(active.tip.image(), self.setup.rules.session_timeout_ms);
        let mut uncommitted = active.pending.iter().flat_map(|pending| &pending.deltas);
        !active.unfinished.is_empty()
            || expiry.is_some_and(|(at_ms, _)| at_ms <= now_ms)
            || uncommitted.any(|delta| !delta.changes.brokers.is_empty())
    }

    /// Writes a snapshot of the committed image, if enough bytes have been written or enough time has passed
    /// since the previous snapshot.
    fn maybe_snapshot(&mut self) {
        let image = self.committed.image();
        let has_new_records = image.next_offset() > self.snapshot_offset;
        let is_bootstrapped = image.features.finalized_metadata_version.is_some();
        if !has_new_records || self.committed.in_transaction() || !is_bootstrapped {
            return;
        }

        // The snapshot interval starts with the first record after the previous snapshot.
        let now_ms = monotonic_ms();
        if self.snapshot_due_at.is_none() {
            self.snapshot_due_at = self.setup.periods.snapshot_ms.map(|period| now_ms + period);
        }

        // Writing a snapshot blocks the loop. If it is due only because of the number of new bytes, postpone
        // it while leaderships are moving, so that it does not delay a failover.
        let new_bytes = self.store.bytes_written().saturating_sub(self.snapshot_bytes);
        let too_old = self.snapshot_due_at.is_some_and(|at| at <= now_ms);
        if !too_old && (new_bytes < self.setup.periods.snapshot_bytes || self.is_moving_leaders(now_ms)) {
            return;
        }

        let end = image.next_offset();
        self.store.write_snapshot(image);
        self.snapshot_offset = end;
        self.setup.metrics.set_snapshot_offset(end);
        self.snapshot_bytes = self.store.bytes_written();
        self.snapshot_due_at = None;
    }
}

fn wait_until(deadline: Option<i64>, now_ms: i64) -> impl Future<Output = ()> {
    let wait = deadline.map(|at| std::time::Duration::from_millis(at.saturating_sub(now_ms).max(0) as u64));
    async move {
        match wait {
            Some(wait) => tokio::time::sleep(wait).await,
            None => std::future::pending().await,
        }
    }
}

fn send(reply: oneshot::Sender<DecidedResponse>, response: Response, committed_offset: i64) {
    // Sending fails only if the caller has stopped waiting, which is harmless.
    let _ = reply.send(DecidedResponse { response, committed_offset, is_rejected: false });
}

/// The response of a controller that is not the active one.
pub(crate) fn rejection(version: i16, request: &Request) -> DecidedResponse {
    let response = reject(version, request, &not_controller());
    DecidedResponse { response, committed_offset: -1, is_rejected: true }
}

/// The error for a request that only the active controller may handle.
fn not_controller() -> ApiError {
    ApiError::new(ErrorCode::NOT_CONTROLLER, "This controller is not the active controller.")
}
