//! This node as a member of the quorum: the Raft node with its log, its election state and its peers.
//!
//! Invariants:
//!
//! - The effects of a step are carried out in order, and before the next step.
//! - The election state and the log are on the disk before anything that depends on them leaves this node: a request,
//!   a response, or committed records.
//! - The records that the controller queued enter the log before any record that the Raft node writes itself. So every
//!   record gets the offset that the controller expects.
//!
//! IO: blocking.

use std::collections::{HashMap, VecDeque};
use std::io;
use std::sync::Arc;
use std::time::Instant;

use bytes::Bytes;
use net::Clock;
use raft::message::Response;
use raft::{Address, Effect, Input, Node, OffsetAndEpoch, Peer, SendError};
use tokio::sync::{Notify, oneshot, watch};

use super::leaderless::{self, Reminder};
use super::{MetadataLog, RaftCommand};
use crate::metrics::{Metrics, RaftSnapshot};
use crate::store::{AppendError, LeaderAndEpoch, UpgradeError};

/// The longest time that a stop waits for the peers to learn of it.
const RESIGN_TIMEOUT_MS: i64 = 1_000;

/// The id of a request to a peer, and its response or error.
pub(crate) type PeerResponse = (u64, Result<Response, SendError>);

/// Sends requests to other nodes.
pub(crate) trait Peers {
    /// Sends a request.
    fn send(&mut self, id: u64, to: Peer, address: Address, request: raft::message::Request);
}

/// QuorumEvent for the controller's loop.
#[derive(Debug)]
pub(crate) enum QuorumEvent {
    /// Committed records that this node did not write in its current epoch.
    Records {
        /// Whole batches from the requested offset on. The last ones may lie behind `end`.
        bytes: Bytes,
        /// Everything below this offset is committed.
        end: i64,
    },
    /// The committed state starts anew with this snapshot.
    Snapshot(OffsetAndEpoch),
    /// This node is the active controller now.
    Leading {
        /// Raft epoch.
        epoch: i32,
    },
    /// All appended records below this offset are committed.
    Committed(i64),
    /// Another node fetched again, after [`Quorum::is_known_to`] was false.
    Heard,
    /// This node is no longer the active controller.
    Fenced,
    /// The log is closed.
    Stopped,
    /// The process has to end.
    Failed(String),
}

/// QuorumEvent that waits for the controller's loop. Committed records are read only when the loop asks for them.
#[derive(Debug)]
enum Waiting {
    /// The log is committed up to this offset.
    Grown(i64),
    Other(QuorumEvent),
}

/// The arguments of [`Quorum::start`].
pub(crate) struct QuorumArgs<L, P> {
    pub(crate) config: raft::Config,
    pub(crate) log: L,
    pub(crate) peers: P,
    pub(crate) leader: watch::Sender<LeaderAndEpoch>,
    pub(crate) clock: Clock,
    pub(crate) metrics: Arc<Metrics>,
}

/// The Raft node with its log, its peers and the news for the controller's loop.
pub(crate) struct Quorum<L, P> {
    node: Node<L>,
    peers: P,
    leader: watch::Sender<LeaderAndEpoch>,
    clock: Clock,
    waiting: HashMap<u64, oneshot::Sender<raft::message::Response>>,
    last_id: u64,
    queued: Vec<Vec<Bytes>>,
    /// Offset after the last queued record.
    queued_end: i64,
    leading: Option<i32>,
    news: VecDeque<Waiting>,
    news_wake: Arc<Notify>,
    /// The loop waits until another node fetches again.
    is_hearing: bool,
    metrics: Arc<Metrics>,
    /// Start of the time without a leader.
    leaderless_since: Option<Instant>,
    reminder: Reminder,
    /// Result of the last upgrade of `kraft.version`.
    upgraded: Option<Result<(), UpgradeError>>,
    /// Nothing happens any more: the log is closed, or a write failed and the process is about to end.
    is_over: bool,
    /// Latest end of a stop, even if the peers have not answered.
    leave_by: Option<i64>,
    /// When the Raft thread wakes up by itself.
    sleeps_until: i64,
    tick_wake: Arc<Notify>,
}

impl<L: MetadataLog, P: Peers> Quorum<L, P> {
    /// Starts the Raft node on its log. If it is the only voter, it elects itself at once.
    ///
    /// # Errors
    /// The log cannot be used.
    pub(crate) fn start(args: QuorumArgs<L, P>) -> Result<Self, String> {
        let QuorumArgs { config, log, peers, leader, clock, metrics } = args;
        let leaderless_since = Some(Instant::now());
        let quorum_state = log.read_quorum_state().map_err(|error| error.to_string())?;
        let (node, effects) =
            Node::start(config, log, quorum_state, clock.now_ms()).map_err(|error| error.to_string())?;
        let mut quorum = Self {
            node,
            peers,
            leader,
            clock,
            waiting: HashMap::new(),
            last_id: 0,
            queued: Vec::new(),
            queued_end: 0,
            leading: None,
            news: VecDeque::new(),
            news_wake: Arc::default(),
            is_hearing: false,
            metrics,
            leaderless_since,
            reminder: Reminder::default(),
            upgraded: None,
            is_over: false,
            leave_by: None,
            sleeps_until: i64::MAX,
            tick_wake: Arc::default(),
        };
        quorum.perform(effects);
        Ok(quorum)
    }

    /// Gives the Raft node one input, after the queued records, and carries out the effects.
    pub(crate) fn step(&mut self, input: Input) {
        self.append_queued();
        self.step_once(input);
    }

    fn step_once(&mut self, input: Input) {
        if self.is_over {
            return;
        }
        let effects = self.node.step(input, self.clock.now_ms());
        self.perform(effects);
    }

    fn append_queued(&mut self) {
        let batches = std::mem::take(&mut self.queued);
        if let Some(epoch) = self.leading.filter(|_| !batches.is_empty()) {
            self.last_id += 1;
            self.step_once(Input::Append { id: self.last_id, epoch, batches });
        }
    }

    /// Carries out the effects in order.
    fn perform(&mut self, effects: Vec<Effect>) {
        let mut left = VecDeque::from(effects);
        while let Some(effect) = left.pop_front() {
            if let Err(reason) = self.perform_one(effect, &left) {
                self.fail(reason);
                if planted::is(planted::Bug::FailedWriteForgotten) {
                    self.is_over = false;
                    continue;
                }
                return;
            }
        }
        self.tell_leader();
        self.show();
    }

    /// Stops everything after a failed write. Nothing may leave this node any more: the records that it depends
    /// on may not be on the disk.
    pub(super) fn fail(&mut self, reason: String) {
        self.is_over = true;
        self.news.clear();
        self.tell(QuorumEvent::Failed(reason));
        self.reschedule();
    }

    /// Updates the metrics with the state of the Raft node and the length of a finished election. Says if one takes long.
    fn show(&mut self) {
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

    fn perform_one(&mut self, effect: Effect, left: &VecDeque<Effect>) -> Result<(), String> {
        match effect {
            Effect::PersistQuorumState(_) if is_superseded(left) => {}
            Effect::PersistQuorumState(state) => {
                self.node.log_mut().write_quorum_state(&state).map_err(|error| error.to_string())?;
            }
            Effect::Send { id, to, address, request } => {
                self.sync()?;
                self.peers.send(id, to, address, request);
            }
            Effect::Reply { id, response } => {
                self.sync()?;
                if let Some(reply) = self.waiting.remove(&id) {
                    // The caller may have stopped waiting.
                    let _ = reply.send(response);
                }
            }
            Effect::Appended { result: Ok(last), .. } if last + 1 == self.queued_end => {}
            Effect::Appended { result: Ok(last), .. } => {
                return Err(format!("appended up to {last} where {} was expected", self.queued_end - 1));
            }
            Effect::Appended { result: Err(error), .. } => {
                tracing::warn!(%error, "Records were not appended");
                self.stop_leading();
            }
            Effect::LeaderChanged { leader_id, epoch } => {
                tracing::info!(leader_id, epoch, "The quorum has a new leader or epoch");
                if self.leading.is_some_and(|leading| leading != epoch || leader_id.is_none()) {
                    self.stop_leading();
                }
            }
            Effect::HighWatermark(offset) if self.leading.is_some() => {
                self.tell(QuorumEvent::Committed(offset))
            }
            Effect::HighWatermark(offset) => self.grown(offset),
            Effect::Leading { epoch } => {
                self.leading = Some(epoch);
                self.queued_end = self.node.log().log_end_offset();
                self.tell(QuorumEvent::Leading { epoch });
            }
            Effect::LoadSnapshot(id) => {
                // All waiting news is about a log that no longer exists.
                self.news.clear();
                self.tell(QuorumEvent::Fenced);
                self.tell(QuorumEvent::Snapshot(id));
            }
            Effect::VoteWithheld { candidate_id } => tracing::warn!(
                candidate_id,
                "This controller has no metadata log yet, and does not vote for a candidate that may not have all \
                 committed records. If no leader is elected, start the controllers that are down. If a controller has \
                 lost its disk, start it with an empty one"
            ),
            Effect::ShutdownComplete => self.leave(),
            Effect::Upgraded { result, .. } => self.upgraded = Some(result.map(|_| ())),
            Effect::Fault(fault) => return Err(fault.to_string()),
        }
        Ok(())
    }

    /// Publishes the leader and its address, if one of them changed.
    fn tell_leader(&mut self) {
        let (leader_id, endpoint) = match self.node.leader() {
            Some((id, endpoint)) => (Some(id), endpoint.map(|endpoint| endpoint.address())),
            None => (None, None),
        };
        let news = LeaderAndEpoch { leader_id, epoch: self.node.epoch(), address: endpoint };
        self.leader.send_if_modified(|known| {
            let changed = *known != news;
            *known = news;
            changed
        });
    }

    fn sync(&mut self) -> Result<(), String> {
        if planted::is(planted::Bug::MetadataNotSynced) {
            return Ok(());
        }
        self.node.log_mut().sync().map_err(|error| error.to_string())
    }

    fn leave(&mut self) {
        self.is_over = true;
        let left = match self.node.log_mut().close() {
            Ok(()) => QuorumEvent::Stopped,
            Err(error) => QuorumEvent::Failed(error.to_string()),
        };
        self.tell(left);
        self.reschedule();
    }

    fn stop_leading(&mut self) {
        self.queued.clear();
        if self.leading.take().is_some() {
            self.tell(QuorumEvent::Fenced);
        }
    }

    fn tell(&mut self, news: QuorumEvent) {
        self.news.push_back(Waiting::Other(news));
        self.news_wake.notify_one();
    }

    /// The log is committed up to `offset`, with records that other nodes wrote.
    fn grown(&mut self, offset: i64) {
        match self.news.back_mut() {
            Some(Waiting::Grown(end)) => *end = offset,
            _ => self.news.push_back(Waiting::Grown(offset)),
        }
        self.news_wake.notify_one();
    }

    /// The next news. Committed records come from the offset `observed` on, at most `max_bytes` or one batch.
    pub(super) fn next_news(&mut self, observed: i64, max_bytes: usize) -> Option<QuorumEvent> {
        loop {
            let news = match self.news.front()? {
                Waiting::Grown(end) if observed < *end => self.read_committed(observed, *end, max_bytes),
                Waiting::Grown(_) => {
                    self.news.pop_front();
                    continue;
                }
                // The controller acts on this news, so its records must be on the disk.
                Waiting::Other(QuorumEvent::Committed(_)) => self.sync().map(|()| None),
                Waiting::Other(_) => Ok(None),
            };
            match news {
                Ok(Some(news)) => return Some(news),
                Err(reason) => self.fail(reason),
                Ok(None) => match self.news.pop_front()? {
                    Waiting::Other(news) => return Some(news),
                    Waiting::Grown(_) => {}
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
        let has_records = raft::batch::batches(&bytes).flatten().any(|batch| !batch.is_control());
        if has_records {
            self.sync()?;
        }
        Ok(Some(QuorumEvent::Records { bytes, end }))
    }

    /// Passes a request to the Raft node.
    pub(crate) fn on_command(&mut self, command: RaftCommand) {
        match command {
            RaftCommand::Request { listener, request, reply } => {
                self.last_id += 1;
                self.waiting.insert(self.last_id, reply);
                let is_fetch = matches!(request, raft::message::Request::Fetch(_));
                self.step(Input::Request { id: self.last_id, listener, request });
                if is_fetch && std::mem::take(&mut self.is_hearing) {
                    self.tell(QuorumEvent::Heard);
                }
            }
            RaftCommand::Describe(reply) => {
                // The caller may have stopped waiting.
                let _ = reply.send(self.node.describe_quorum());
            }
        }
    }

    /// Queues batches of the epoch behind all records that were appended before. The first record must get
    /// `first_offset`, which its decision expects.
    pub(super) fn queue(
        &mut self,
        epoch: i32,
        first_offset: i64,
        batches: Vec<Vec<Bytes>>,
    ) -> Result<(), AppendError> {
        if self.leading != Some(epoch) {
            return Err(AppendError::Fenced);
        }
        if self.end_offset(epoch) != Some(first_offset) {
            return Err(AppendError::Overtaken);
        }
        self.queued_end = first_offset + batches.iter().map(|values| values.len() as i64).sum::<i64>();
        self.queued.extend(batches);
        Ok(())
    }

    /// Offset after all records in the log and in the queue; `None` if the epoch is over.
    pub(super) fn end_offset(&self, epoch: i32) -> Option<i64> {
        let is_queue_empty = self.queued.is_empty();
        let end = if is_queue_empty { self.node.log().log_end_offset() } else { self.queued_end };
        (self.leading == Some(epoch)).then_some(end)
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
        if self.is_over || self.node.log().snapshots().last().is_some_and(|known| known.id >= id) {
            // A newer snapshot came from the leader meanwhile. The next start deletes this one.
            return Ok(());
        }
        self.node.log_mut().adopt_snapshot(id, bytes, last_time_ms)?;
        self.step(Input::SnapshotWritten(id));
        self.reschedule();
        Ok(())
    }

    /// Whether another snapshot is waiting for the loop.
    pub(super) fn has_other_snapshot(&self, id: OffsetAndEpoch) -> bool {
        let is_other =
            |news: &Waiting| matches!(news, Waiting::Other(QuorumEvent::Snapshot(other)) if *other != id);
        self.news.iter().any(is_other)
    }

    /// Whether `node_id` has told that it knows everything below `offset` to be committed. If not, the next Fetch of
    /// any node gives [`QuorumEvent::Heard`].
    pub(super) fn is_known_to(&mut self, node_id: i32, offset: i64) -> bool {
        let is_known = self.node.high_watermark_known_to(node_id).is_some_and(|known| known >= offset);
        self.is_hearing |= !is_known;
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
        // The step above has set the result.
        self.upgraded.take().unwrap_or(Err(UpgradeError::Fenced))
    }

    /// Starts an orderly stop, which ends with [`QuorumEvent::Stopped`].
    pub(super) fn shutdown(&mut self) {
        self.leave_by = Some(self.clock.now_ms() + RESIGN_TIMEOUT_MS);
        self.step(Input::Shutdown);
        self.reschedule();
    }

    /// Ends at once, without any further write.
    pub(crate) fn end(&mut self) {
        self.is_over = true;
        self.reschedule();
    }

    /// The Raft node.
    pub(crate) fn node(&self) -> &Node<L> {
        &self.node
    }

    /// The log of the Raft node.
    pub(super) fn log(&self) -> &L {
        self.node.log()
    }

    /// The log of the Raft node.
    #[cfg(feature = "simulation")]
    pub(crate) fn log_mut(&mut self) -> &mut L {
        self.node.log_mut()
    }

    /// The connections to the peers.
    #[cfg(feature = "simulation")]
    pub(crate) fn peers_mut(&mut self) -> &mut P {
        &mut self.peers
    }

    /// The clock of the Raft node.
    pub(super) fn now_ms(&self) -> i64 {
        self.clock.now_ms()
    }

    /// Is notified when there is news.
    pub(super) fn news_wake(&self) -> Arc<Notify> {
        Arc::clone(&self.news_wake)
    }

    /// Is notified when the Raft thread has to wake up earlier than [`Quorum::sleep`] said.
    pub(super) fn tick_wake(&self) -> Arc<Notify> {
        Arc::clone(&self.tick_wake)
    }

    /// How many milliseconds the Raft thread may sleep; `None` if there is no work left.
    pub(super) fn sleep(&mut self) -> Option<i64> {
        self.sleeps_until = self.next_deadline();
        (!self.is_over).then(|| self.sleeps_until.saturating_sub(self.now_ms()).max(0))
    }

    /// Does the work that is due.
    pub(super) fn tick(&mut self) {
        if self.leave_by.take_if(|at| *at <= self.clock.now_ms()).is_some() {
            self.leave();
        } else {
            self.step(Input::Tick);
        }
    }

    fn next_deadline(&self) -> i64 {
        self.node.next_deadline().into_iter().chain(self.leave_by).min().unwrap_or(i64::MAX)
    }

    /// Wakes the Raft thread if it would sleep for too long.
    fn reschedule(&mut self) {
        if self.is_over || self.next_deadline() < self.sleeps_until {
            self.tick_wake.notify_one();
        }
    }
}

/// True if a later effect replaces the election state before anything leaves this node. Then this write can be skipped.
fn is_superseded(left: &VecDeque<Effect>) -> bool {
    let decisive = left.iter().find(|effect| {
        matches!(effect, Effect::PersistQuorumState(_) | Effect::Send { .. } | Effect::Reply { .. })
    });
    matches!(decisive, Some(Effect::PersistQuorumState(_)))
}
