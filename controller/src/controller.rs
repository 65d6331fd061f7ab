//! The controller's loop: one task that owns the tip image, makes the decisions, and publishes what is committed.
//!
//! ```text
//!   requests ─┐                                     ┌─▶ tip image (decide here)
//!   timers ───┼─▶ Event ─▶ decide(tip, event) ─▶ records
//!   store ────┘                                     └─▶ store.append ─▶ Committed ─▶ publish, then answer
//! ```
//!
//! Invariants:
//!
//! - The controller decides on the tip, which includes uncommitted records. It publishes only committed metadata.
//! - A response leaves after all records that it depends on are committed and published.
//! - A controller that loses the leadership drops the tip and everything that waits.
//!
//! Group commit: the loop decides all requests that have arrived, appends their records, and flushes once.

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

use metadata::loader::Loader;
use metadata::{MetadataDelta, MetadataImage};
use net::Clock;
use protocol::ErrorCode;
use protocol::messages::ControllerRegistrationRequest;
use protocol::records::Record;
use tokio::sync::{mpsc, oneshot};

use self::delayed_responses::{Held, Progress};
use crate::api_error::ApiError;
use crate::decide::{Rules, UNCLEAN_ELECTION};
use crate::entropy::Entropy;
use crate::error_response::refuse;
use crate::event::{DecidedResponse, Event, Request, Response};
use crate::liveness::probe::{BrokerConnections, LivenessProbes, Probe};
use crate::liveness::{Liveness, LivenessUpdate};
use crate::metrics::Metrics;
use crate::publisher::Publisher;
use crate::store::{CommittedBatch, KraftQuorum, MetadataStore, StoreEvent};

/// Requests that can wait for the controller. When the queue is full, further requests wait at their connections.
pub(crate) const COMMANDS_MAX: usize = 4_096;
/// Health checks that can wait for the controller.
pub(crate) const PINGS_MAX: usize = 4;
/// The most requests that are decided before one flush.
const GROUP_MAX: usize = 1_024;
/// A timer that fires this late shows that the process was stopped for a while.
const PROCESS_PAUSE_MIN_MS: i64 = 500;
/// How often the controller looks for partitions without a leader that need an unclean election.
const UNCLEAN_CHECK_MS: i64 = 300_000;

/// A request for the loop.
#[derive(Debug)]
pub(crate) struct Command {
    /// Version of the request.
    pub(crate) version: i16,
    /// The request.
    pub(crate) request: Request,
    /// Takes the response. The caller may have stopped waiting.
    pub(crate) reply: oneshot::Sender<DecidedResponse>,
}

/// The periods of what the controller does without a request, in ms. `None` means never.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Periods {
    /// Between two elections of preferred leaders.
    pub(crate) rebalance_ms: Option<i64>,
    /// Between two NoOp records.
    pub(crate) idle_ms: Option<i64>,
    /// The controller looks at a broker after this time without a sign of life.
    pub(crate) quiet_ms: Option<i64>,
    /// The longest time between two snapshots, if there are new records.
    pub(crate) snapshot_ms: Option<i64>,
    /// Bytes of new records after which a snapshot is written.
    pub(crate) snapshot_bytes: u64,
}

#[cfg(any(test, feature = "simulation"))]
impl Periods {
    pub(crate) const NEVER: Self = Self {
        rebalance_ms: None,
        idle_ms: None,
        quiet_ms: None,
        snapshot_ms: None,
        snapshot_bytes: u64::MAX,
    };
}

/// Everything the loop needs.
pub(crate) struct Setup {
    pub(crate) rules: Rules,
    pub(crate) periods: Periods,
    pub(crate) leniency: net::Leniency,
    pub(crate) entropy: Entropy,
    /// The records for an empty log, which `storage format` wrote.
    pub(crate) bootstrap: Vec<Record>,
    /// This controller's own registration.
    pub(crate) registration: ControllerRegistrationRequest,
    pub(crate) publisher: Arc<Publisher>,
    pub(crate) metrics: Arc<Metrics>,
    pub(crate) commands: mpsc::Receiver<Command>,
    /// The connections of brokers to this controller.
    pub(crate) brokers: Arc<BrokerConnections>,
    pub(crate) departures: mpsc::Receiver<i32>,
    /// Requests of the health check. A loop that is not stuck answers them.
    pub(crate) pings: mpsc::Receiver<oneshot::Sender<()>>,
    /// Asks the loop to stop in good order.
    pub(crate) stop: oneshot::Receiver<()>,
    /// A steady clock in ms.
    pub(crate) clock: Clock,
}

/// The sending ends of the channels in a [`Setup`].
pub(crate) struct Senders {
    pub(crate) commands: mpsc::Sender<Command>,
    pub(crate) pings: mpsc::Sender<oneshot::Sender<()>>,
    pub(crate) stop: oneshot::Sender<()>,
}

impl Setup {
    /// A setup with the system clock, and without the bootstrap records and registration that KRaft mode adds.
    pub(crate) fn new(rules: Rules, periods: Periods, entropy: Entropy) -> (Self, Senders) {
        let (command_sender, commands) = mpsc::channel(COMMANDS_MAX);
        let (ping_sender, pings) = mpsc::channel(PINGS_MAX);
        let (stop_sender, stop) = oneshot::channel();
        let (brokers, departures) = BrokerConnections::new();
        let setup = Self {
            rules,
            periods,
            leniency: net::Leniency::default(),
            entropy,
            bootstrap: Vec::new(),
            registration: ControllerRegistrationRequest::default(),
            publisher: Arc::new(Publisher::new()),
            metrics: Arc::default(),
            commands,
            brokers,
            departures,
            pings,
            stop,
            clock: Clock::System(net::steady_ms),
        };
        (setup, Senders { commands: command_sender, pings: ping_sender, stop: stop_sender })
    }
}

/// Records that were appended and not committed yet, or a response that waits for earlier records.
struct Pending {
    last_offset: i64,
    deltas: Vec<MetadataDelta>,
    answer: Option<(oneshot::Sender<DecidedResponse>, Response)>,
    /// When the records were appended; `None` if there are none.
    appended_at: Option<Instant>,
}

/// The state that only the active controller has.
struct Active {
    epoch: i32,
    tip: Loader,
    liveness: Liveness,
    pending: VecDeque<Pending>,
    /// The remaining steps of large changes, each with the request that waits for its end. One change ends before the
    /// next begins: one may elect the very leaders that another takes away.
    unfinished: VecDeque<(Event, Option<oneshot::Sender<DecidedResponse>>)>,
    /// See [`crate::decide::View::resume_at`].
    resume_at: Option<(uuid::Uuid, i32)>,
    held: Held,
    probes: LivenessProbes,
    /// When the controller looks for silent brokers.
    quiet_at: Option<i64>,
    rebalance_at: Option<i64>,
    unclean_at: i64,
    idle_at: Option<i64>,
    /// When the controller looks for delegation tokens that have expired.
    tokens_at: Option<i64>,
}

/// The loop and its state.
pub(crate) struct Controller<S> {
    pub(crate) setup: Setup,
    pub(crate) store: S,
    committed: Loader,
    active: Option<Active>,
    snapshot_offset: i64,
    snapshot_bytes: u64,
    snapshot_due_at: Option<i64>,
}

/// Runs the controller until it is stopped or fails.
///
/// # Errors
/// The store failed, or the log contradicts itself. The process should end.
pub(crate) async fn run<S: MetadataStore>(setup: Setup, store: S) -> Result<(), String> {
    let mut controller = Controller::new(setup, store);
    let result = controller.run().await;
    controller.drop_active();
    controller.setup.publisher.close();
    result
}

enum Wake {
    Stop,
    Store(StoreEvent),
    Command(Command),
    Ping(oneshot::Sender<()>),
    /// The last connection of this broker has ended.
    Departure(i32),
    /// A look at a broker has ended.
    Probed(Probe),
    Timer,
    NoMoreCommands,
}

impl<S: MetadataStore> Controller<S> {
    /// A controller before the first event.
    pub(crate) fn new(setup: Setup, store: S) -> Self {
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

    /// The image for decisions, while this node is the active controller.
    #[cfg(feature = "simulation")]
    pub(crate) fn tip(&self) -> Option<&MetadataImage> {
        self.active.as_ref().map(|active| active.tip.image())
    }

    async fn run(&mut self) -> Result<(), String> {
        let mut stopping = false;
        let mut commands_open = true;
        loop {
            let deadline = self.next_deadline();
            let now_ms = self.setup.clock.now_ms();
            let wake = tokio::select! {
                biased;
                _ = &mut self.setup.stop, if !stopping => Wake::Stop,
                event = self.store.next() => Wake::Store(event),
                command = self.setup.commands.recv(), if commands_open && !stopping => {
                    command.map_or(Wake::NoMoreCommands, Wake::Command)
                }
                Some(reply) = self.setup.pings.recv() => Wake::Ping(reply),
                Some(broker) = self.setup.departures.recv() => Wake::Departure(broker),
                probe = next_probe(&mut self.active) => Wake::Probed(probe),
                () = wait_until(deadline, now_ms) => Wake::Timer,
            };
            self.note_sleep(deadline.map(|at| at.max(now_ms)));
            // Due work gets its turn even under constant load.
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
                // The health check may have stopped waiting.
                Wake::Ping(reply) => drop(reply.send(())),
                Wake::Departure(broker) => self.start_probe(|id| id == broker),
                Wake::Probed(probe) => self.on_probe_result(probe)?,
                Wake::Timer => {}
                Wake::NoMoreCommands => commands_open = false,
            }
            if is_due {
                // A heartbeat may be waiting in the queue: it counts before its broker's session can end.
                if let Ok(command) = self.setup.commands.try_recv() {
                    self.on_commands(command)?;
                }
                self.on_timer()?;
            }
            self.store.flush();
            self.setup.metrics.processing.add(woken.elapsed());
        }
    }

    /// Detects that the process was stopped for a while. It heard no heartbeats during that time, so
    /// every session gets longer.
    fn note_sleep(&mut self, deadline: Option<i64>) {
        let late_ms = deadline.map_or(0, |at| self.now_ms() - at);
        if let Some(active) = self.active.as_mut().filter(|_| late_ms > PROCESS_PAUSE_MIN_MS) {
            tracing::warn!(
                late_ms,
                "The process was paused: extending all broker sessions by the length of the pause"
            );
            active.liveness.excuse(late_ms);
        }
    }

    /// The finalized `kraft.version`, and the ids of the voters: level 0 and nobody without a Raft quorum.
    fn quorum(&self) -> (i16, Vec<i32>) {
        self.store.kraft().map(KraftQuorum::quorum).unwrap_or_default()
    }

    /// When a broker last asked for metadata, as far as the store knows.
    fn heard_at(&self, broker: i32) -> i64 {
        self.store.kraft().map_or(i64::MIN, |quorum| quorum.heard_at(broker))
    }

    fn now_ms(&self) -> i64 {
        self.setup.clock.now_ms()
    }

    /// Handles one event of the metadata log.
    pub(crate) fn on_store_event(&mut self, event: StoreEvent) -> Result<(), String> {
        match event {
            StoreEvent::Observed(batches) if self.active.is_some() => self.on_foreign(batches)?,
            StoreEvent::Observed(batches) => {
                for batch in batches {
                    self.committed
                        .replay_batch(batch.base_offset, batch.epoch, batch.timestamp_ms, &batch.records)
                        .map_err(|error| format!("metadata log: {error}"))?;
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
            StoreEvent::Asked(event) => self.decide(&event, None)?,
            StoreEvent::Leading { epoch } => self.activate(epoch)?,
            StoreEvent::Committed(high_watermark) => {
                self.note_control_records();
                self.on_committed(high_watermark);
            }
            StoreEvent::Heard => self.release_held(),
            StoreEvent::Fenced => self.drop_active(),
            StoreEvent::Stopped => {}
            StoreEvent::Failed(reason) => return Err(reason),
        }
        let publisher = &self.setup.publisher;
        if !publisher.is_caught_up() && self.store.kraft().is_some_and(KraftQuorum::has_reported_all) {
            publisher.caught_up();
        }
        Ok(())
    }

    /// Takes in records of somebody else while this node is the active controller: a tool or a broker has written to the
    /// store. They are durable, and follow everything that was decided before. Partitions may need a leader afterwards.
    fn on_foreign(&mut self, batches: Vec<CommittedBatch>) -> Result<(), String> {
        let now_ms = self.now_ms();
        let Some(active) = &mut self.active else { return Ok(()) };
        let mut concerns_leaders = false;
        for batch in batches {
            for (offset, record) in (batch.base_offset..).zip(&batch.records) {
                let replayed = active.tip.replay(offset, batch.epoch, batch.timestamp_ms, record);
                replayed.map_err(|error| format!("external metadata change: {error}"))?;
                if let Record::RegisterBroker(record) = record {
                    // The last process of this broker may have looked dead. This one has just begun.
                    active.liveness.update(LivenessUpdate::Register(record.broker_id), now_ms, offset);
                }
                // Apache Kafka elects at once in ZooKeeper mode, and with its next periodic check in KRaft mode.
                concerns_leaders |=
                    matches!(record, Record::Config(config) if config.name == UNCLEAN_ELECTION);
            }
            let deltas = active.tip.publish();
            let changes = deltas.iter().map(|delta| &delta.changes);
            concerns_leaders |=
                changes.into_iter().any(|all| !all.brokers.is_empty() || !all.partitions.is_empty());
            let last_offset = batch.last_offset;
            active.pending.push_back(Pending { last_offset, deltas, answer: None, appended_at: None });
        }
        if concerns_leaders { self.decide(&Event::ElectionDue, None) } else { Ok(()) }
    }

    fn publish_committed(&mut self) {
        self.committed.set_kraft_version(self.quorum().0);
        for delta in self.committed.publish() {
            self.setup.publisher.publish(delta);
        }
        self.maybe_snapshot();
    }

    fn activate(&mut self, epoch: i32) -> Result<(), String> {
        let now_ms = self.now_ms();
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
            held: Held::default(),
            probes: LivenessProbes::default(),
            quiet_at: self.setup.periods.quiet_ms.map(|period| now_ms + period),
            rebalance_at: self.setup.periods.rebalance_ms.map(|period| now_ms + period),
            unclean_at: now_ms + UNCLEAN_CHECK_MS,
            idle_at: self.setup.periods.idle_ms.map(|period| now_ms + period),
            tokens_at: self.tokens_at(now_ms),
        });
        let bootstrap = self.setup.bootstrap.clone();
        self.decide(&Event::Activated { bootstrap, in_transaction }, None)?;
        self.register_itself()?;
        // Some brokers may have died together with the last controller.
        self.start_probe(|_| true);
        // Requests that arrived during the start share the first flush, such as the registration of this node's broker.
        match self.setup.commands.try_recv() {
            Ok(command) => self.on_commands(command),
            Err(_) => Ok(()),
        }
    }

    /// Registers this controller. Every controller registers; the active one needs no request over the network for it.
    fn register_itself(&mut self) -> Result<(), String> {
        let registration = self.setup.registration.clone();
        let Some(active) = &self.active else { return Ok(()) };
        let image = active.tip.image();
        let known = image.cluster.controllers.get(&registration.controller_id);
        let done = known.is_some_and(|known| known.incarnation_id == registration.incarnation_id);
        if done || !image.features.metadata_version().is_controller_registration_supported() {
            return Ok(());
        }
        self.decide(&Event::Request { version: 0, request: registration.into() }, None)
    }

    /// Decides `command` and all others that have arrived. One flush follows for all of them.
    pub(crate) fn on_commands(&mut self, command: Command) -> Result<(), String> {
        let mut next = Some(command);
        for left in (0..GROUP_MAX).rev() {
            let Some(Command { version, request, reply }) = next.take() else { break };
            if let Some(active) = &mut self.active {
                if matches!(request, Request::SteerPartition(_)) {
                    // The election of preferred leaders must not undo it in the middle of the test.
                    let now_ms = self.setup.clock.now_ms();
                    active.rebalance_at = self.setup.periods.rebalance_ms.map(|period| now_ms + period);
                }
                self.note_successor(&request)?;
                if matches!(request, Request::CreateTopics(_)) {
                    self.setup.rules.names_in_deletion = self.store.names_in_deletion();
                }
                self.decide(&Event::Request { version, request }, Some(reply))?;
            } else {
                // The caller may have stopped waiting.
                let _ = reply.send(refusal(version, &request));
            }
            if left > 0 {
                next = self.setup.commands.try_recv().ok();
            }
        }
        Ok(())
    }

    /// Takes note of the records that the store wrote itself, such as a change of the voters: they use offsets too.
    fn note_control_records(&mut self) {
        let (now_ms, quorum) = (self.now_ms(), self.quorum());
        let Some(active) = &mut self.active else { return };
        let Some(end_offset) = self.store.end_offset() else { return };
        if active.tip.image().next_offset() >= end_offset {
            return;
        }
        let rules = &mut self.setup.rules;
        (rules.kraft_version, rules.quorum) = quorum;
        active.tip.set_kraft_version(rules.kraft_version);
        active.tip.skip(end_offset - 1, active.epoch, now_ms);
        let deltas = active.tip.publish();
        active.pending.push_back(Pending {
            last_offset: end_offset - 1,
            deltas,
            answer: None,
            appended_at: None,
        });
    }

    /// Publishes the records below `high_watermark` and sends their responses.
    fn on_committed(&mut self, high_watermark: i64) {
        let now_ms = self.now_ms();
        let Some(active) = &mut self.active else { return };
        while let Some(pending) = active.pending.pop_front_if(|pending| pending.last_offset < high_watermark)
        {
            if let Some(last) = pending.deltas.last() {
                self.committed = Loader::new(last.after().clone());
            }
            for delta in pending.deltas {
                if delta.adds_or_removes_partitions() {
                    active.held.partitions_changed(pending.last_offset);
                }
                self.setup.metrics.committed(&delta);
                self.setup.publisher.publish(delta);
            }
            if let Some(appended_at) = pending.appended_at {
                self.setup.metrics.commits.add(appended_at.elapsed());
            }
            match pending.answer {
                Some((reply, response)) if Held::concerns(&response) => {
                    let grace_ms = dead_brokers::grace_ms(&self.setup.leniency);
                    active.held.keep(now_ms + grace_ms, pending.last_offset, reply, response);
                }
                Some((reply, response)) => send(reply, response, pending.last_offset),
                None => {}
            }
        }
        self.release_held();
        self.maybe_snapshot();
    }

    /// Sends the held answers that every live broker can act on.
    ///
    /// In KRaft mode, this node's own broker always knows what is committed. If it is the only live broker, nothing waits
    /// here: it applies the records before its client gets the response.
    fn release_held(&mut self) {
        let now_ms = self.now_ms();
        let Some(active) = self.active.as_mut().filter(|active| !active.held.is_empty()) else { return };
        let (store, own) = (&mut self.store, self.setup.rules.node_id);
        let brokers = active.tip.image().cluster.brokers.values();
        let mut live: Vec<i32> = brokers.filter(|b| !b.fenced).map(|b| b.id).collect();
        if live == [own] && store.kraft().is_some() {
            live.clear();
        }
        let liveness = &active.liveness;
        if store.kraft().is_none() {
            active.held.forget_lateness(|broker| liveness.metadata_offset(broker));
        }
        active.held.release(now_ms, &live, |broker, offset| {
            if liveness.metadata_offset(broker) >= offset {
                Progress::Applied
            } else if broker == own
                || store.kraft_mut().is_none_or(|quorum| quorum.is_known_to(broker, offset + 1))
            {
                Progress::Known
            } else {
                Progress::Unheard
            }
        });
    }

    /// Ends this node's time as the active controller. The tip and everything that waits are void.
    pub(crate) fn drop_active(&mut self) {
        let Some(mut active) = self.active.take() else { return };
        // Held answers depend only on committed records, so they are still right.
        active.held.release_all();
        self.setup.metrics.set_active(false);
        tracing::info!(epoch = active.epoch, "No longer the active controller");
        // The callers see their channels close, and answer NOT_CONTROLLER.
        drop(active.pending);
    }

    /// When [`Controller::on_timer`] is due.
    pub(crate) fn next_deadline(&self) -> Option<i64> {
        let active = self.active.as_ref()?;
        if !active.unfinished.is_empty() {
            return Some(self.now_ms());
        }
        let timeout_ms = self.setup.rules.session_timeout_ms;
        let expiry = active.liveness.next_expiry(active.tip.image(), timeout_ms).map(|(at, _)| at);
        let several_brokers = active.tip.image().cluster.brokers.len() > 1;
        // With a single broker no leader can move, so these timers need not wake the loop.
        let periodic = [active.rebalance_at, Some(active.unclean_at), active.quiet_at]
            .into_iter()
            .filter(|_| several_brokers);
        let all = periodic.chain([
            expiry,
            active.tokens_at.filter(|_| !active.tip.image().tokens.is_empty()),
            active.idle_at,
            self.snapshot_due_at,
            active.held.next_deadline(self.now_ms()),
        ]);
        all.flatten().min()
    }

    /// When the controller looks for expired tokens the next time.
    fn tokens_at(&self, now_ms: i64) -> Option<i64> {
        self.setup.rules.tokens.as_ref().map(|tokens| now_ms.saturating_add(tokens.check_interval_ms))
    }

    /// Does all work that is due.
    pub(crate) fn on_timer(&mut self) -> Result<(), String> {
        self.release_held();
        self.renew_connected_sessions();
        self.probe_silent_brokers();
        let now_ms = self.now_ms();
        let unfinished = self.active.as_mut().and_then(|active| active.unfinished.pop_front());
        match unfinished {
            Some((event, reply)) => self.decide(&event, reply)?,
            None => self.decide(&Event::SessionsDue, None)?,
        }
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
            due.push(Event::TokensDue);
        }
        if active.idle_at.is_some_and(|at| at <= now_ms) {
            due.push(Event::Idle);
        }
        for event in due {
            self.decide(&event, None)?;
        }
        self.maybe_snapshot();
        Ok(())
    }

    /// Whether a broker comes or goes, and clients wait for new leaders. A snapshot would delay them.
    fn is_moving_leaders(&self, now_ms: i64) -> bool {
        let Some(active) = &self.active else { return false };
        let expiry = active.liveness.next_expiry(active.tip.image(), self.setup.rules.session_timeout_ms);
        let mut uncommitted = active.pending.iter().flat_map(|pending| &pending.deltas);
        !active.unfinished.is_empty()
            || expiry.is_some_and(|(at_ms, _)| at_ms <= now_ms)
            || uncommitted.any(|delta| !delta.changes.brokers.is_empty())
    }

    /// Writes a snapshot of the committed image if there are enough new records.
    fn maybe_snapshot(&mut self) {
        let image = self.committed.image();
        let new_records = image.next_offset() > self.snapshot_offset;
        if !new_records
            || self.committed.in_transaction()
            || image.features.finalized_metadata_version.is_none()
        {
            return;
        }
        let now_ms = self.setup.clock.now_ms();
        if self.snapshot_due_at.is_none() {
            self.snapshot_due_at = self.setup.periods.snapshot_ms.map(|period| now_ms + period);
        }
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

async fn next_probe(active: &mut Option<Active>) -> Probe {
    match active {
        Some(active) => active.probes.next().await,
        None => std::future::pending().await,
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
    // The caller may have stopped waiting.
    let _ = reply.send(DecidedResponse { response, committed_offset, is_refused: false });
}

/// The response of a controller that is not the active one.
pub(crate) fn refusal(version: i16, request: &Request) -> DecidedResponse {
    let response = refuse(version, request, &not_controller());
    DecidedResponse { response, committed_offset: -1, is_refused: true }
}

/// The error for a request that only the active controller may decide.
fn not_controller() -> ApiError {
    ApiError::new(ErrorCode::NOT_CONTROLLER, "This controller is not the active controller.")
}
