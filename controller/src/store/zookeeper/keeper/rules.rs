//! The state machine of the keeper, the task that talks to ZooKeeper for the controller. It chooses the next
//! ZooKeeper request. It does no IO.
//!
//! One request is in flight at a time. New work begins only at [`Input::Tick`], so the driver can first
//! deliver all pending inputs.

use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;

use metadata::zookeeper::znode::{ControllerEpochZnode, ControllerZnode, FeatureZnode};
use metadata::zookeeper::{Op, OpError, Tree, op};
use raft::rng::Rng;

use super::election::{Epoch, Holder, Step, next_step};
use crate::store::zookeeper::multis::MultiBuilder;
use crate::store::zookeeper::session::survey::Survey;
use crate::store::zookeeper::session::watcher::{Found, Notifications, ReadResult, Target, Watch, ZnodeRead};

/// The backoff before the election is restarted after a failure.
const RETRY_BACKOFF_MS: i64 = 100;

const MIGRATED: &str = "a KRaft controller has taken over this cluster: /controller is persistent. If that was `minikafka \
     migrate`, start this node in KRaft mode, or roll back with `minikafka migrate --undo`";

/// A command from the store.
#[derive(Debug)]
pub(crate) enum Command {
    /// Sends the multis in order. [`KeeperEvent::Written`] follows.
    Write(Arc<[Vec<Op>]>),
    /// Reads these targets in one batch. [`KeeperEvent::Found`] follows.
    Read(Vec<Target>),
}

/// An event for the store.
pub(crate) enum KeeperEvent {
    /// This node is the controller.
    Elected(Box<Elected>),
    /// The oldest write is durable.
    Written,
    /// The results of one batch of reads, caused by watches or by a command.
    Found(Vec<(Target, Found)>),
    /// This node is no longer the controller. Remaining commands from its epoch are dropped.
    SteppedBack,
    /// An ACL forbids writing to this path. [`KeeperEvent::SteppedBack`] follows.
    Denied(String),
    /// The session is closed.
    Stopped,
    /// This node can never be the controller.
    Failed(String),
}

/// The result of an election that this node has won.
pub(crate) struct Elected {
    pub(in crate::store::zookeeper) multi_builder: MultiBuilder,
    /// All metadata.
    pub(crate) tree: Tree,
    /// The change notification znodes that already existed when the metadata was read. They need not be
    /// processed.
    pub(crate) notifications: Notifications,
}

/// An input to the state machine.
pub(crate) enum Input {
    /// A new client is connected with this session id. It has no watches yet.
    Connected(i64),
    /// The client has abandoned its session, or the session has expired. The request in flight gets no reply.
    Disconnected,
    /// The watch on this target has fired.
    Fired(Target),
    /// The reply to the request in flight.
    Replied(Reply),
    /// The connection was lost, so the outcome of the request in flight is unknown.
    ConnectionLost,
    /// The request in flight has failed for this reason.
    Failed(String),
    /// A command from the store, with its controller epoch.
    Command(i32, Command),
    /// The active controller, which this node monitors while on standby, seems to have died
    /// ([`KeeperRules::waits_for`]).
    ControllerLooksDead,
    /// Starts any work that is due.
    Tick,
}

/// A request to ZooKeeper.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum KeeperRequest {
    /// Performs the reads in order.
    Read(Vec<ZnodeRead>),
    /// Applies all operations or none. `/controller` and `/brokers/ids/N` are created as ephemeral znodes.
    Write(Vec<Op>),
}

/// The reply to a [`KeeperRequest`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Reply {
    /// One result for each read.
    Read(Vec<ReadResult>),
    /// On failure, the index of the first rejected operation and its error.
    Written(Result<(), (usize, OpError)>),
}

/// The stages of the election, in the order in which a winning candidate goes through them.
#[derive(Debug)]
enum Stage {
    /// There is no session, or this node can never be the controller.
    Inactive,
    /// Waiting until this time before the election is restarted.
    BackingOff(i64),
    /// Reading `/controller`.
    ReadingHolder,
    /// Reading `/controller_epoch`.
    ReadingEpoch(Holder),
    /// Waiting for `/controller` to change. The fields are the current controller's epoch and broker id.
    Standby(Epoch, Option<i32>),
    /// Deleting `/controller`, because its owner's process has ended.
    DeletingController,
    CreatingEpoch,
    /// Writing the multi that wins the election.
    Claiming(Epoch),
    CreatingFeatures(Epoch),
    /// Reading `/controller` again, to set a watch and to confirm that this session still owns it.
    ConfirmingClaim(Epoch),
    /// Loading all metadata. The last field has the targets of the read that is in flight.
    Loading(Epoch, Survey, Vec<Target>),
    Leading(Epoch, Work),
}

/// The active controller's request in flight.
#[derive(Debug)]
enum Work {
    Idle,
    /// Writing a sequence of multis. The first one in the queue is in flight.
    Writing(VecDeque<Vec<Op>>),
    /// Listing the children of the znode that the first multi could not delete with the operation at this
    /// index.
    Listing(VecDeque<Vec<Op>>, usize),
    Reading(Vec<Target>),
}

/// The state of a candidate, or of the active controller.
pub(crate) struct KeeperRules {
    broker_id: i32,
    session: i64,
    stage: Stage,
    commands: VecDeque<Command>,
    /// The events for the store. The task that runs this state machine takes them from here, and forwards
    /// them.
    pub(super) events: Vec<KeeperEvent>,
    /// Why this node has just stepped down or restarted the election. The task that runs this state machine
    /// must take the value, and then discard all ZooKeeper watches.
    pub(super) restart_reason: Option<String>,
    /// The watches that are set and have not fired.
    armed: BTreeSet<Target>,
    /// The targets whose watch has fired, and that have not been read again yet.
    fired: BTreeSet<Target>,
    /// Whether `/controller` has changed since this node last read it.
    has_holder_changed: bool,
    /// The broker that `/controller` names.
    holder: Option<i32>,
    /// The session that owns `/controller`.
    owner: i64,
    /// The session id of a controller whose process has ended. It is kept until `/controller` has been read again, so
    /// that the deletion of that znode can be retried.
    dead_owner: Option<i64>,
    request: Option<KeeperRequest>,
    /// The watch mode of each read in flight.
    watches: Vec<Watch>,
    /// Chooses at random what the active controller does next, if several kinds of work are due.
    rng: Rng,
}

impl KeeperRules {
    pub(super) fn new(broker_id: i32, seed: u64) -> Self {
        Self {
            broker_id,
            session: 0,
            stage: Stage::Inactive,
            commands: VecDeque::new(),
            events: Vec::new(),
            restart_reason: None,
            armed: BTreeSet::new(),
            fired: BTreeSet::new(),
            has_holder_changed: false,
            holder: None,
            owner: 0,
            dead_owner: None,
            request: None,
            watches: Vec::new(),
            rng: Rng::new(seed),
        }
    }

    /// Handles an input. Afterwards, [`KeeperRules::next_request`] returns the next ZooKeeper request, and
    /// `events` has any new events for the store.
    pub(super) fn step(&mut self, input: Input, now: i64) {
        match (input, &self.stage) {
            (Input::Connected(session), _) => {
                self.session = session;
                self.start_election();
            }
            (Input::Disconnected, _) => {
                self.back_off(now, "the session has expired, or may have expired");
                self.stage = Stage::Inactive;
                self.request = None;
            }
            (Input::Fired(target), _) if target.path() == ControllerZnode::PATH => {
                self.has_holder_changed = true
            }
            (Input::Fired(target), _) => self.fired.extend(self.armed.take(&target)),
            (Input::Replied(Reply::Read(results)), _) => self.on_read_reply(now, results),
            (Input::Replied(Reply::Written(result)), _) => self.on_write_reply(now, result),
            // If the connection was lost during a read, simply repeat the read. A write cannot be repeated,
            // because it may already have been applied. The following match arms handle that case by backing
            // off or waiting.
            (Input::ConnectionLost, Stage::Leading(_, Work::Reading(targets))) => self.read(&targets.clone()),
            (Input::ConnectionLost | Input::Failed(_), Stage::DeletingController) => {
                self.stage = Stage::Standby(Epoch::default(), None);
            }
            (Input::ConnectionLost, _) => self.back_off(now, "the connection has ended"),
            (Input::Failed(why), _) => self.back_off(now, &why),
            // Queue a command only if it is from the current controller epoch. The last match arm drops all
            // other commands.
            (Input::Command(of_epoch, command), Stage::Leading(epoch, _)) if of_epoch == epoch.epoch => {
                self.commands.push_back(command);
            }
            (Input::ControllerLooksDead, &Stage::Standby(epoch, Some(_))) => {
                self.dead_owner = Some(self.owner);
                self.delete_dead_controller(epoch);
            }
            (Input::Tick, Stage::BackingOff(until)) if *until <= now => self.start_election(),
            (Input::Tick, Stage::Standby(..)) if self.has_holder_changed => self.start_election(),
            (Input::Tick, Stage::Leading(epoch, Work::Idle)) => self.work(now, *epoch),
            (Input::Command(..) | Input::ControllerLooksDead | Input::Tick, _) => {}
        }
    }

    /// When [`Input::Tick`] is due.
    pub(crate) fn next_deadline(&self) -> Option<i64> {
        match &self.stage {
            Stage::BackingOff(until) => Some(*until),
            _ => None,
        }
    }

    /// The broker id of the active controller, if this node is on standby. This node monitors that broker, so
    /// that it can take over if the broker dies.
    pub(crate) fn waits_for(&self) -> Option<i32> {
        if let Stage::Standby(_, holder) = self.stage { holder } else { None }
    }

    /// Deletes the `/controller` znode of a controller whose process has ended. The multi also checks the version of
    /// `/controller_epoch`, so it fails if another node has become the controller in the meantime.
    fn delete_dead_controller(&mut self, epoch: Epoch) {
        let check = Op::Check { path: ControllerEpochZnode::PATH.to_owned(), version: epoch.version };
        let delete = Op::Delete { path: ControllerZnode::PATH.to_owned(), version: None };
        self.request = Some(KeeperRequest::Write(vec![check, delete]));
        self.stage = Stage::DeletingController;
    }

    /// Takes the next request to send, if there is one.
    pub(crate) fn next_request(&mut self) -> Option<KeeperRequest> {
        self.request.take()
    }

    fn start_election(&mut self) {
        self.stage = Stage::ReadingHolder;
        self.request = Some(read_znode(ControllerZnode::PATH, Watch::Always));
    }

    /// Steps down if this node had won the election, and restarts the election after a backoff.
    fn back_off(&mut self, now: i64, why: &str) {
        let has_won = matches!(
            self.stage,
            Stage::CreatingFeatures(_) | Stage::ConfirmingClaim(_) | Stage::Loading(..) | Stage::Leading(..)
        );
        if has_won {
            self.events.push(KeeperEvent::SteppedBack);
        }

        self.armed.clear();
        self.fired.clear();
        self.commands.clear();
        self.restart_reason = Some(why.to_owned());
        self.stage = Stage::BackingOff(now + RETRY_BACKOFF_MS);
    }

    /// Starts the active controller's next piece of work. There are three kinds: stepping down because
    /// `/controller` has changed, reading znodes whose watches have fired, and running a command from the
    /// store. If several kinds are due, one is chosen at random, so that none can starve the others.
    fn work(&mut self, now: i64, epoch: Epoch) {
        while self.request.is_none()
            && (self.has_holder_changed || !self.fired.is_empty() || !self.commands.is_empty())
        {
            match self.rng.below(3) {
                0 if self.has_holder_changed => return self.back_off(now, "/controller has changed"),
                1 if !self.fired.is_empty() => {
                    // A list of children or an admin znode must be read on its own, so take one of those
                    // first. If there is none, read all changed znodes in one batch, because thousands of
                    // topics may have changed together.
                    let alone = self.fired.extract_if(.., |target| !target.is_plain()).next();
                    let targets = match alone {
                        Some(alone) => vec![alone],
                        None => Vec::from_iter(std::mem::take(&mut self.fired)),
                    };
                    self.begin_read(epoch, targets);
                }
                _ => match self.commands.pop_front() {
                    Some(Command::Read(targets)) => self.begin_read(epoch, targets),
                    Some(Command::Write(multis)) => self.write_next(epoch, multis.iter().cloned().collect()),
                    None => {}
                },
            }
        }
    }

    fn begin_read(&mut self, epoch: Epoch, targets: Vec<Target>) {
        self.read(&targets);
        self.stage = Stage::Leading(epoch, Work::Reading(targets));
    }

    /// Sends the first of the remaining multis, or reports the write as complete if there are none.
    fn write_next(&mut self, epoch: Epoch, multis: VecDeque<Vec<Op>>) {
        if let Some(multi) = multis.front() {
            self.request = Some(KeeperRequest::Write(multi.clone()));
            self.stage = Stage::Leading(epoch, Work::Writing(multis));
        } else {
            self.events.push(KeeperEvent::Written);
            self.stage = Stage::Leading(epoch, Work::Idle);
        }
    }

    fn read(&mut self, targets: &[Target]) {
        let looks: Vec<_> = targets.iter().map(|target| target.look(!self.armed.contains(target))).collect();
        self.watches = looks.iter().map(|look| look.watch).collect();
        self.request = Some(KeeperRequest::Read(looks));
    }

    /// Converts the results of a batch of reads, and adds each target that got a new watch to `armed`.
    ///
    /// A target that already had a watch did not get a new one, so it is not added. Adding it would be wrong,
    /// because its older watch may have fired while the read was in flight.
    fn found(&mut self, targets: &[Target], results: Vec<ReadResult>) -> Vec<Found> {
        let reads = targets.iter().zip(&self.watches).zip(results);
        let found = reads.map(|((target, watch), result)| {
            if watch.is_set(&result) {
                self.armed.insert(target.clone());
            }
            target.found(result)
        });
        found.collect()
    }

    fn on_read_reply(&mut self, now: i64, results: Vec<ReadResult>) {
        let first = results.first().cloned().unwrap_or_default();
        match std::mem::replace(&mut self.stage, Stage::Inactive) {
            Stage::ReadingHolder => {
                self.has_holder_changed = false;
                let named = first.znode.as_ref().and_then(|znode| ControllerZnode::decode(&znode.data).ok());
                self.owner = first.owner;
                self.holder = named.map(|controller| controller.broker_id);
                let holder = first
                    .znode
                    .map_or(Holder::Nobody, |znode| Holder::of(first.owner, znode.version, self.session));

                self.stage = Stage::ReadingEpoch(holder);
                self.request = Some(read_znode(ControllerEpochZnode::PATH, Watch::No));
            }
            Stage::ReadingEpoch(holder) => {
                let epoch = first.znode.map(|znode| {
                    ControllerEpochZnode::decode(&znode.data)
                        .map(|known| Epoch { epoch: known.0, version: znode.version })
                });
                match epoch.transpose() {
                    Ok(epoch) => self.take_step(now, next_step(holder, epoch), epoch.unwrap_or_default()),
                    Err(error) => self.back_off(now, &error.to_string()),
                }
            }
            Stage::ConfirmingClaim(epoch) => {
                self.has_holder_changed = false;
                self.stage = Stage::ConfirmingClaim(epoch);
                if first.owner != self.session {
                    return self.back_off(now, "/controller has changed");
                }
                self.continue_loading(epoch, Survey::of_everything());
            }
            Stage::Loading(epoch, mut survey, targets) => {
                let found = self.found(&targets, results);
                survey.take(targets, found);
                self.continue_loading(epoch, survey);
            }
            Stage::Leading(epoch, Work::Reading(targets)) => {
                let found = self.found(&targets, results);
                self.events.push(KeeperEvent::Found(targets.into_iter().zip(found).collect()));
                self.stage = Stage::Leading(epoch, Work::Idle);
            }
            Stage::Leading(epoch, Work::Listing(mut multis, at)) => {
                if let Some(multi) = multis.front_mut() {
                    let parent = multi[at].path().to_owned();
                    let delete = |name| Op::Delete { path: format!("{parent}/{name}"), version: None };
                    multi.splice(at..at, first.names.iter().map(delete));
                }
                self.write_next(epoch, multis);
            }
            other => self.stage = other,
        }
    }

    fn take_step(&mut self, now: i64, step: Step, epoch: Epoch) {
        let is_dead = self.dead_owner.take() == Some(self.owner);
        match step {
            // The session of the ended process still owns `/controller`, so try to delete that znode again. The
            // first deletion failed its check of `/controller_epoch`, because the controller had claimed a
            // new epoch. This node had missed the new epoch, since it watches only `/controller`, which had
            // not changed.
            Step::Wait if is_dead => self.delete_dead_controller(epoch),
            Step::Wait => self.stage = Stage::Standby(epoch, self.holder),
            Step::Reject => self.events.push(KeeperEvent::Failed(MIGRATED.to_owned())),
            Step::CreateEpoch => {
                self.stage = Stage::CreatingEpoch;
                self.request = Some(create(ControllerEpochZnode::PATH, ControllerEpochZnode(0).encode()));
            }
            Step::Claim { held, before, after } => {
                let path = ControllerZnode::PATH.to_owned();
                let znode = ControllerZnode { broker_id: self.broker_id, timestamp_ms: now, kraft_epoch: -1 };
                let take = match held {
                    Some(version) => Op::Check { path, version },
                    None => Op::Create { path, data: znode.encode() },
                };
                let raise = Op::Set {
                    path: ControllerEpochZnode::PATH.to_owned(),
                    data: ControllerEpochZnode(after.epoch).encode(),
                    version: Some(before.version),
                };

                self.stage = Stage::Claiming(after);
                self.request = Some(KeeperRequest::Write(vec![take, raise]));
            }
        }
    }

    /// Reads the next part of the metadata. After the last part, this node becomes the active controller.
    fn continue_loading(&mut self, epoch: Epoch, mut survey: Survey) {
        if let Some(targets) = survey.next() {
            self.read(&targets);
            self.stage = Stage::Loading(epoch, survey, targets);
            return;
        }

        let (tree, notifications) = survey.end();
        let multi_builder = MultiBuilder::new(self.broker_id, epoch.epoch, epoch.version, &tree);
        self.events.push(KeeperEvent::Elected(Box::new(Elected { multi_builder, tree, notifications })));
        self.stage = Stage::Leading(epoch, Work::Idle);
    }

    fn on_write_reply(&mut self, now: i64, result: Result<(), (usize, OpError)>) {
        match std::mem::replace(&mut self.stage, Stage::Inactive) {
            stage @ (Stage::CreatingEpoch | Stage::CreatingFeatures(_))
                if result == Err((0, OpError::NoNode)) =>
            {
                self.stage = stage;
                self.back_off(now, "the chroot does not exist");
            }
            // Restart the election whether or not the write has succeeded. The election begins by reading the
            // znodes, so it continues from their actual state.
            Stage::CreatingEpoch | Stage::DeletingController => self.start_election(),
            Stage::Claiming(epoch) if result.is_ok() => {
                self.stage = Stage::CreatingFeatures(epoch);
                self.request = Some(create(FeatureZnode::PATH, FeatureZnode::default().encode()));
            }
            // Another candidate has won the election first.
            Stage::Claiming(_) => self.start_election(),
            Stage::CreatingFeatures(epoch) => {
                self.stage = Stage::ConfirmingClaim(epoch);
                self.request = Some(read_znode(ControllerZnode::PATH, Watch::Always));
            }
            Stage::Leading(epoch, Work::Writing(mut multis)) => {
                if let Err((at, error)) = result
                    && let Some(multi) = multis.front_mut()
                {
                    // A multi sometimes has to guess whether a znode exists. If it was rejected for a wrong
                    // guess, correct it and send it again. Any other rejection usually means that another
                    // node is the controller, so step down.
                    let path = multi.get(at).map(|op| op.path().to_owned()).unwrap_or_default();
                    if error == OpError::NotEmpty && path.starts_with("/brokers/topics/") {
                        // A deleted topic can have znodes that the metadata lacks, for example after an edit
                        // by hand.
                        let children = ZnodeRead { path, at_children: true, watch: Watch::No };
                        self.request = Some(KeeperRequest::Read(vec![children]));
                        self.stage = Stage::Leading(epoch, Work::Listing(multis, at));
                        return;
                    }
                    if !op::correct(multi, at, error) {
                        self.stage = Stage::Leading(epoch, Work::Idle);
                        return self.back_off(now, &format!("{path}: {error}"));
                    }
                } else {
                    multis.pop_front();
                }
                self.write_next(epoch, multis);
            }
            other => self.stage = other,
        }
    }
}

fn read_znode(path: &str, watch: Watch) -> KeeperRequest {
    KeeperRequest::Read(vec![ZnodeRead { path: path.to_owned(), at_children: false, watch }])
}

fn create(path: &str, data: bytes::Bytes) -> KeeperRequest {
    KeeperRequest::Write(vec![Op::Create { path: path.to_owned(), data }])
}

#[cfg(test)]
mod tests {
    use metadata::zookeeper::Znode;

    use super::*;

    const EPOCH: Epoch = Epoch { epoch: 1, version: 1 };

    fn reply(rules: &mut KeeperRules, result: ReadResult) -> Option<KeeperRequest> {
        rules.step(Input::Replied(Reply::Read(vec![result])), 0);
        rules.step(Input::Tick, 0);
        rules.next_request()
    }

    /// Replies that broker 2 is the controller, with session 7 and this version of the epoch. Returns the
    /// candidate's next request.
    fn find_controller(rules: &mut KeeperRules, version: i32) -> Option<KeeperRequest> {
        let data = ControllerZnode { broker_id: 2, timestamp_ms: 0, kraft_epoch: -1 }.encode();
        reply(
            rules,
            ReadResult { znode: Some(Znode { data, ..Znode::default() }), owner: 7, names: Vec::new() },
        );
        let data = ControllerEpochZnode(version).encode();
        reply(
            rules,
            ReadResult { znode: Some(Znode { data, version, ..Znode::default() }), ..ReadResult::default() },
        )
    }

    #[test]
    fn watch_that_fires_during_a_read_is_set_again() {
        let (mut rules, topics) = (KeeperRules::new(1, 0), Target::new("/brokers/topics", true));
        rules.stage = Stage::Leading(EPOCH, Work::Idle);
        rules.armed.insert(topics.clone());
        rules.step(Input::Command(1, Command::Read(vec![topics.clone()])), 0);
        rules.step(Input::Tick, 0);
        assert_eq!(rules.next_request(), Some(KeeperRequest::Read(vec![topics.look(false)])));
        rules.step(Input::Fired(topics.clone()), 0);
        assert_eq!(
            reply(&mut rules, ReadResult::default()),
            Some(KeeperRequest::Read(vec![topics.look(true)]))
        );
    }

    #[test]
    fn znode_of_a_dead_controller_is_deleted_even_if_the_controller_epoch_has_changed() {
        let mut rules = KeeperRules::new(1, 0);
        rules.step(Input::Connected(5), 0);
        assert_eq!(find_controller(&mut rules, 1), None);
        rules.step(Input::ControllerLooksDead, 0);
        rules.step(Input::Replied(Reply::Written(Err((0, OpError::BadVersion)))), 0);
        let Some(KeeperRequest::Write(multi)) = find_controller(&mut rules, 2) else { panic!("it waits") };
        assert_eq!(multi[0], Op::Check { path: ControllerEpochZnode::PATH.to_owned(), version: 2 });
    }

    #[test]
    fn controller_election_is_retried_after_a_backoff_if_the_chroot_is_missing() {
        let mut rules = KeeperRules::new(1, 0);
        rules.step(Input::Connected(5), 0);
        reply(&mut rules, ReadResult::default());
        reply(&mut rules, ReadResult::default());
        rules.step(Input::Replied(Reply::Written(Err((0, OpError::NoNode)))), 0);
        assert_eq!((rules.next_request(), rules.next_deadline()), (None, Some(RETRY_BACKOFF_MS)));
    }
}
