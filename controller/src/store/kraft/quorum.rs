//! This node as a member of the quorum: the Raft node with its log, its election state and its peers.
//!
//! Invariants:
//!
//! - Each input to the Raft node (a step) returns a list of effects. They are executed in order, and before
//!   the next step.
//! - The election state and the log are durable before anything that depends on them leaves this node: a
//!   request, a response, or committed records.
//! - Records that the controller has queued are appended before any record that the Raft node writes itself,
//!   so every record gets the offset that the controller expects.
//!
//! IO: blocking.

use std::collections::{HashMap, VecDeque};
use std::io;
use std::sync::Arc;
use std::time::Instant;

use bytes::Bytes;
use net::monotonic_ms;
use raft::{Address, Effect, Input, Log as _, Node, OffsetAndEpoch, Peer};
use tokio::sync::{Notify, oneshot, watch};

use super::RaftCommand;
use super::leaderless::{self, Reminder};
use super::log::KraftLog;
use crate::metrics::{Metrics, RaftSnapshot};
use crate::store::{AppendError, LeaderAndEpoch, UpgradeError};

/// How long a shutdown waits for the peers to acknowledge this node's resignation.
const RESIGN_TIMEOUT_MS: i64 = 1_000;

/// Sends requests to other nodes.
pub(crate) trait Peers {
    /// Sends a request.
    fn send(&mut self, id: u64, to: Peer, address: Address, request: raft::message::Request);

    /// Reports the current voters, after each step of the Raft node.
    fn set_voters(&mut self, _voters: &raft::VoterSet) {}
}

/// An event for the controller's loop.
#[derive(Debug)]
pub(crate) enum QuorumEvent {
    /// Committed records that this node did not write in its current epoch.
    Records {
        /// Whole batches, starting at the requested offset. The last ones may extend beyond `end`.
        bytes: Bytes,
        /// Everything below this offset is committed.
        end: i64,
    },
    /// This snapshot replaces the committed state.
    Snapshot(OffsetAndEpoch),
    /// This node is the active controller now.
    Leading {
        /// Raft epoch.
        epoch: i32,
    },
    /// All appended records below this offset are committed.
    Committed(i64),
    /// Another node has fetched since [`Quorum::is_known_to`] returned false.
    Heard,
    /// This node is no longer the active controller.
    Fenced,
    /// The log is closed.
    Stopped,
    /// A fatal error. The process must exit.
    Failed(String),
}

/// An entry in the queue of events for the controller's loop. The queue does not hold committed records: they
/// are read from the log only when the loop asks for them.
#[derive(Debug)]
enum QueuedEvent {
    /// The high watermark has advanced to this offset, past records that the loop has not seen.
    Observable(i64),
    Other(QuorumEvent),
}

/// The arguments of [`Quorum::start`].
pub(crate) struct QuorumArgs<P> {
    pub(crate) config: raft::Config,
    pub(crate) log: KraftLog,
    pub(crate) peers: P,
    pub(crate) leader: watch::Sender<LeaderAndEpoch>,
    pub(crate) metrics: Arc<Metrics>,
}

/// The Raft node with its log, its peers, and the queue of events for the controller's loop.
pub(crate) struct Quorum<P> {
    node: Node<KraftLog>,
    peers: P,
    leader: watch::Sender<LeaderAndEpoch>,
    /// The response channels of the requests that the Raft node has not responded to yet.
    pending_replies: HashMap<u64, oneshot::Sender<raft::message::Response>>,
    last_id: u64,
    /// Encoded batches from the controller that are not in the log yet.
    queued: Vec<Vec<Bytes>>,
    /// Offset after the last queued record.
    queued_end: i64,
    /// The epoch in which this node is the active controller.
    leading: Option<i32>,
    events: VecDeque<QueuedEvent>,
    event_wake: Arc<Notify>,
    /// Whether the next Fetch request from any node triggers a [`QuorumEvent::Heard`].
    reports_next_fetch: bool,
    metrics: Arc<Metrics>,
    /// When the quorum became leaderless; `None` while it has a leader.
    leaderless_since: Option<Instant>,
    reminder: Reminder,
    /// Result of the last upgrade of `kraft.version`.
    upgraded: Option<Result<(), UpgradeError>>,
    /// Whether the node has stopped, because the log is closed or a write has failed.
    is_stopped: bool,
    /// During a shutdown, the time at which the log is closed even if the peers have not acknowledged this
    /// node's resignation.
    shutdown_deadline: Option<i64>,
    /// When the Raft thread's current sleep ends.
    sleeps_until: i64,
    tick_wake: Arc<Notify>,
}

impl<P: Peers> Quorum<P> {
    /// Starts the Raft node on its log. If it is the only voter, it elects itself at once.
    ///
    /// # Errors
    /// The log cannot be used.
    pub(crate) fn start(args: QuorumArgs<P>) -> Result<Self, String> {
        let QuorumArgs { config, log, peers, leader, metrics } = args;
        let leaderless_since = Some(Instant::now());
        let quorum_state = log.read_quorum_state().map_err(|error| error.to_string())?;
        let (node, effects) =
            Node::start(config, log, quorum_state, monotonic_ms()).map_err(|error| error.to_string())?;

        let mut quorum = Self {
            node,
            peers,
            leader,
            pending_replies: HashMap::new(),
            last_id: 0,
            queued: Vec::new(),
            queued_end: 0,
            leading: None,
            events: VecDeque::new(),
            event_wake: Arc::default(),
            reports_next_fetch: false,
            metrics,
            leaderless_since,
            reminder: Reminder::default(),
            upgraded: None,
            is_stopped: false,
            shutdown_deadline: None,
            sleeps_until: i64::MAX,
            tick_wake: Arc::default(),
        };

        quorum.perform(effects);
        Ok(quorum)
    }

    /// Appends the queued records, then passes one input to the Raft node and executes the effects.
    pub(super) fn step(&mut self, input: Input) {
        self.append_queued();
        self.step_once(input);
    }

    fn step_once(&mut self, input: Input) {
        if self.is_stopped {
            return;
        }
        let effects = self.node.step(input, monotonic_ms());
        self.perform(effects);
    }

    fn append_queued(&mut self) {
        let batches = std::mem::take(&mut self.queued);
        if let Some(epoch) = self.leading.filter(|_| !batches.is_empty()) {
            self.last_id += 1;
            self.step_once(Input::Append { id: self.last_id, epoch, batches });
        }
    }

    /// Executes the effects in order, and stops at the first one that fails.
    fn perform(&mut self, effects: Vec<Effect>) {
        let mut remaining = VecDeque::from(effects);
        while let Some(effect) = remaining.pop_front() {
            if let Err(reason) = self.perform_one(effect, &remaining) {
                self.fail(reason);
                return;
            }
        }

        self.publish_leader();
        self.peers.set_voters(self.node.voters());
        self.update_metrics();
    }

    /// Stops the Raft node after a fatal error, such as a failed write. The node must not send any further
    /// message, because a message could depend on records that are not durable.
    pub(super) fn fail(&mut self, reason: String) {
        self.is_stopped = true;
        self.events.clear();
        self.emit(QuorumEvent::Failed(reason));
        self.reschedule();
    }

    /// Updates the Raft metrics, and warns if the quorum has been leaderless for a long time.
    fn update_metrics(&mut self) {
        let raft = RaftSnapshot::of(&self.node);
        match (raft.leader_id, self.leaderless_since) {
            (None, None) => self.leaderless_since = Some(Instant::now()),
            (Some(_), Some(since)) => {
                self.metrics.elections.add(since.elapsed());
                self.leaderless_since = None;
            }
            _ => {}
        }
        self.metrics.set_raft(raft);

        let waited = self.leaderless_since.map(|since| since.elapsed());
        if let Some(seconds) = self.reminder.due(waited) {
            let remedy = leaderless::remedy(self.node.voters());
            tracing::warn!("This node has waited {seconds} s for a leader of the quorum. {remedy}");
        }
    }

    fn perform_one(&mut self, effect: Effect, remaining: &VecDeque<Effect>) -> Result<(), String> {
        match effect {
            Effect::PersistQuorumState(_) if is_superseded(remaining) => {}
            Effect::PersistQuorumState(state) => {
                self.node.log_mut().write_quorum_state(&state).map_err(|error| error.to_string())?;
            }
            // Sync the log before sending a request or a response, because the message may acknowledge
            // records.
            Effect::Send { id, to, address, request } => {
                self.sync()?;
                self.peers.send(id, to, address, request);
            }
            Effect::Reply { id, response } => {
                self.sync()?;
                if let Some(reply) = self.pending_replies.remove(&id) {
                    // Sending fails only if the caller has stopped waiting, which is harmless.
                    let _ = reply.send(response);
                }
            }
            // The records must end at exactly the expected offset, because the controller has already
            // replayed them at those offsets. Any other offset is a fatal error.
            Effect::Appended { result: Ok(last), .. } if last + 1 == self.queued_end => {}
            Effect::Appended { result: Ok(last), .. } => {
                return Err(format!("appended up to {last} where {} was expected", self.queued_end - 1));
            }
            Effect::Appended { result: Err(error), .. } => {
                tracing::warn!(%error, "Records were not appended");
                self.stop_leading();
            }
            Effect::LeaderChanged { leader_id, epoch } => {
                match leader_id {
                    Some(_) => tracing::info!(leader_id, epoch, "The quorum has a leader"),
                    None => tracing::info!(epoch, "The quorum has no known leader"),
                }
                if self.leading.is_some_and(|leading| leading != epoch || leader_id.is_none()) {
                    self.stop_leading();
                }
            }
            // The active controller wrote the newly committed records itself, so it needs only the offset.
            // Any other node must read the records from the log.
            Effect::HighWatermark(offset) if self.leading.is_some() => {
                self.emit(QuorumEvent::Committed(offset))
            }
            Effect::HighWatermark(offset) => self.emit_observable(offset),
            Effect::Leading { epoch } => {
                self.leading = Some(epoch);
                self.queued_end = self.node.log().log_end_offset();
                self.emit(QuorumEvent::Leading { epoch });
            }
            Effect::LoadSnapshot(id) => {
                // The snapshot has replaced the log, so drop the queued events, which refer to the old log.
                self.events.clear();
                self.emit(QuorumEvent::Fenced);
                self.emit(QuorumEvent::Snapshot(id));
            }
            Effect::VoteWithheld { candidate_id } => tracing::warn!(
                candidate_id,
                "This controller has no metadata log yet, and does not vote for a candidate that may not have all \
                 committed records. If no leader is elected, start the controllers that are down. If a controller has \
                 lost its disk, start it with an empty one"
            ),
            Effect::ShutdownComplete => self.close_log(),
            Effect::Upgraded { result, .. } => self.upgraded = Some(result.map(|_| ())),
            Effect::Fault(fault) => return Err(fault.to_string()),
        }
        Ok(())
    }

    /// Publishes the leader and its address, if one of them changed.
    fn publish_leader(&mut self) {
        let (leader_id, endpoint) = match self.node.leader() {
            Some((id, endpoint)) => (Some(id), endpoint.map(|endpoint| endpoint.address())),
            None => (None, None),
        };
        let current = LeaderAndEpoch { leader_id, epoch: self.node.epoch(), address: endpoint };
        self.leader.send_if_modified(|known| {
            let changed = *known != current;
            *known = current;
            changed
        });
    }

    fn sync(&mut self) -> Result<(), String> {
        self.node.log_mut().sync().map_err(|error| error.to_string())
    }

    fn close_log(&mut self) {
        self.is_stopped = true;
        let event = match self.node.log_mut().close() {
            Ok(()) => QuorumEvent::Stopped,
            Err(error) => QuorumEvent::Failed(error.to_string()),
        };
        self.emit(event);
        self.reschedule();
    }

    fn stop_leading(&mut self) {
        self.queued.clear();
        if self.leading.take().is_some() {
            self.emit(QuorumEvent::Fenced);
        }
    }

    fn emit(&mut self, event: QuorumEvent) {
        self.events.push_back(QueuedEvent::Other(event));
        self.event_wake.notify_one();
    }

    /// Queues a note that records are committed up to `offset`, and that the loop must read them from the
    /// log. If the last queued entry is such a note too, it is updated instead.
    fn emit_observable(&mut self, offset: i64) {
        match self.events.back_mut() {
            Some(QueuedEvent::Observable(end)) => *end = offset,
            _ => self.events.push_back(QueuedEvent::Observable(offset)),
        }
        self.event_wake.notify_one();
    }

    /// Returns the next event for the controller's loop. `observed` is the offset of the first record that
    /// the loop has not seen. If the event has committed records, they start at that offset. They are limited
    /// to `max_bytes`, but at least one batch is returned.
    pub(super) fn next_event(&mut self, observed: i64, max_bytes: usize) -> Option<QuorumEvent> {
        loop {
            // `Observable` stands for committed records that the loop has not read yet. The entry stays at
            // the front of the queue until the loop has read all of them.
            let records = match self.events.front()? {
                QueuedEvent::Observable(end) if observed < *end => {
                    self.read_committed(observed, *end, max_bytes)
                }
                QueuedEvent::Observable(_) => {
                    self.events.pop_front();
                    continue;
                }
                // Sync the log before reporting a commit, because the controller then publishes the committed
                // records.
                QueuedEvent::Other(QuorumEvent::Committed(_)) => self.sync().map(|()| None),
                QueuedEvent::Other(_) => Ok(None),
            };

            match records {
                Ok(Some(records)) => return Some(records),
                Err(reason) => self.fail(reason),
                Ok(None) => match self.events.pop_front()? {
                    QueuedEvent::Other(event) => return Some(event),
                    QueuedEvent::Observable(_) => {}
                },
            }
        }
    }

    fn read_committed(
        &mut self,
        from: i64,
        end: i64,
        max_bytes: usize,
    ) -> Result<Option<QuorumEvent>, String> {
        let bytes = self.node.log().read(from, max_bytes).map_err(|error| error.to_string())?;

        // Metadata must be durable before the loop publishes it. Control batches contain none, so they need
        // no sync.
        let has_records = raft::batch::batches(&bytes).flatten().any(|batch| !batch.is_control());
        if has_records {
            self.sync()?;
        }
        Ok(Some(QuorumEvent::Records { bytes, end }))
    }

    /// Passes a request to the Raft node.
    pub(super) fn on_command(&mut self, command: RaftCommand) {
        match command {
            RaftCommand::Request { listener, request, reply } => {
                self.last_id += 1;
                self.pending_replies.insert(self.last_id, reply);
                let is_fetch = matches!(request, raft::message::Request::Fetch(_));
                self.step(Input::Request { id: self.last_id, listener, request });

                if is_fetch && std::mem::take(&mut self.reports_next_fetch) {
                    self.emit(QuorumEvent::Heard);
                }
            }
            RaftCommand::Describe(reply) => {
                // Sending fails only if the caller has stopped waiting, which is harmless.
                let _ = reply.send(self.node.describe_quorum());
            }
        }
    }

    /// Queues batches after all earlier records. Fails if this node is no longer the leader in `epoch`, or if
    /// the first record would not get the offset `first_offset`.
    pub(super) fn queue(
        &mut self,
        epoch: i32,
        first_offset: i64,
        batches: Vec<Vec<Bytes>>,
    ) -> Result<(), AppendError> {
        match self.end_offset(epoch) {
            Some(end) if end == first_offset => {}
            Some(end) if end > first_offset => return Err(AppendError::Overtaken),
            // A lower end means that earlier records were dropped, because the node has stopped or resigned.
            // Trying again would never succeed.
            _ => return Err(AppendError::Fenced),
        }

        self.queued_end = first_offset + batches.iter().map(|values| values.len() as i64).sum::<i64>();
        self.queued.extend(batches);
        Ok(())
    }

    /// The offset after all records in the log and the queue; `None` if this node no longer leads in `epoch`.
    pub(super) fn end_offset(&self, epoch: i32) -> Option<i64> {
        if self.leading != Some(epoch) {
            return None;
        }
        Some(if self.queued.is_empty() { self.node.log().log_end_offset() } else { self.queued_end })
    }

    /// Moves the queued records into the log.
    pub(super) fn flush(&mut self) {
        if !self.queued.is_empty() {
            self.append_queued();
            self.reschedule();
        }
    }

    /// Adds a snapshot that was written next to the log.
    pub(super) fn adopt_snapshot(
        &mut self,
        id: OffsetAndEpoch,
        bytes: &[u8],
        last_time_ms: i64,
    ) -> io::Result<()> {
        if self.is_stopped || self.node.log().snapshots().last().is_some_and(|known| known.id >= id) {
            // The node has stopped, or a newer snapshot has arrived from the leader in the meantime. Ignore
            // this snapshot. The next startup deletes its file.
            return Ok(());
        }

        self.node.log_mut().adopt_snapshot(id, bytes, last_time_ms)?;
        self.step(Input::SnapshotWritten(id));
        self.reschedule();
        Ok(())
    }

    /// Whether a snapshot other than `id` is queued for the loop.
    pub(super) fn has_other_snapshot(&self, id: OffsetAndEpoch) -> bool {
        self.events.iter().any(|event| match event {
            QueuedEvent::Other(QuorumEvent::Snapshot(other)) => *other != id,
            _ => false,
        })
    }

    /// Whether `node_id` has reported a high watermark of at least `offset`. If it has not, the next Fetch
    /// request from any node triggers [`QuorumEvent::Heard`], so that the caller can check again.
    pub(super) fn is_known_to(&mut self, node_id: i32, offset: i64) -> bool {
        let is_known = self.node.high_watermark_known_to(node_id).is_some_and(|known| known >= offset);
        self.reports_next_fetch |= !is_known;
        is_known
    }

    pub(super) fn upgrade_kraft_version(
        &mut self,
        epoch: i32,
        level: i16,
        validate_only: bool,
    ) -> Result<(), UpgradeError> {
        if self.leading != Some(epoch) {
            return Err(UpgradeError::Fenced);
        }

        self.last_id += 1;
        self.step(Input::UpgradeKRaftVersion { id: self.last_id, epoch, level, validate_only });
        self.reschedule();

        // The call to `step` above has stored the result of the upgrade in `upgraded`.
        self.upgraded.take().unwrap_or(Err(UpgradeError::Fenced))
    }

    /// Starts a graceful shutdown, which ends with [`QuorumEvent::Stopped`].
    pub(super) fn shutdown(&mut self) {
        self.shutdown_deadline = Some(monotonic_ms() + RESIGN_TIMEOUT_MS);
        self.step(Input::Shutdown);
        self.reschedule();
    }

    /// Stops immediately, without any further write.
    pub(crate) fn end(&mut self) {
        self.is_stopped = true;
        self.reschedule();
    }

    /// The Raft node.
    pub(super) fn node(&self) -> &Node<KraftLog> {
        &self.node
    }

    /// The log of the Raft node.
    pub(super) fn log(&self) -> &KraftLog {
        self.node.log()
    }

    /// Notified when an event is queued.
    pub(super) fn event_wake(&self) -> Arc<Notify> {
        Arc::clone(&self.event_wake)
    }

    /// Wakes the Raft thread early, before the end of the sleep that [`Quorum::sleep`] has allowed.
    pub(super) fn tick_wake(&self) -> Arc<Notify> {
        Arc::clone(&self.tick_wake)
    }

    /// How many milliseconds the Raft thread may sleep; `None` if the node has stopped.
    pub(super) fn sleep(&mut self) -> Option<i64> {
        self.sleeps_until = self.next_deadline();
        if self.is_stopped {
            return None;
        }
        Some(self.sleeps_until.saturating_sub(monotonic_ms()).max(0))
    }

    /// Does the work that is due.
    pub(super) fn tick(&mut self) {
        if self.shutdown_deadline.take_if(|at| *at <= monotonic_ms()).is_some() {
            self.close_log();
        } else {
            self.step(Input::Tick);
        }
    }

    fn next_deadline(&self) -> i64 {
        self.node.next_deadline().into_iter().chain(self.shutdown_deadline).min().unwrap_or(i64::MAX)
    }

    /// Wakes the Raft thread if the node has stopped, or if its next deadline is now earlier than the end of
    /// the thread's sleep.
    fn reschedule(&mut self) {
        if self.is_stopped || self.next_deadline() < self.sleeps_until {
            self.tick_wake.notify_one();
        }
    }
}

/// Whether the current write of the election state can be skipped. It can if one of the `remaining` effects
/// overwrites that state before any message is sent.
fn is_superseded(remaining: &VecDeque<Effect>) -> bool {
    let decisive = remaining.iter().find(|effect| {
        matches!(effect, Effect::PersistQuorumState(_) | Effect::Send { .. } | Effect::Reply { .. })
    });
    matches!(decisive, Some(Effect::PersistQuorumState(_)))
}
