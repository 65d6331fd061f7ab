//! The state machine that chooses the keeper's next ZooKeeper request. It is pure, and both the node and the simulation
//! drive it.
//!
//! One request is in flight at a time. New work begins only at [`Input::Tick`], so the driver can first deliver all pending
//! inputs.

#![cfg_attr(
    not(feature = "simulation"),
    expect(unreachable_pub, reason = "the simulation answers the questions")
)]

use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;

use metadata::zookeeper::znode::{ControllerEpochZnode, ControllerZnode, FeatureZnode};
use metadata::zookeeper::{Op, OpError, Tree, op};
use raft::rng::Rng;

use super::election::{Epoch, Holder, Step, next_step};
use crate::store::zookeeper::multis::MultiBuilder;
use crate::store::zookeeper::session::survey::Survey;
use crate::store::zookeeper::session::watcher::{Found, Notifications, ReadResult, Target, Watch, ZnodeRead};

/// The pause after a setback.
const RETRY_BACKOFF_MS: i64 = 100;

const MIGRATED: &str = "a KRaft controller has taken over this cluster: /controller is persistent. If that was `minikafka \
     migrate`, start this node in KRaft mode, or roll back with `minikafka migrate --undo`";

/// What the store wants.
#[derive(Debug)]
pub(crate) enum Command {
    /// Sends the multis in their order. [`KeeperEvent::Written`] follows.
    Write(Arc<[Vec<Op>]>),
    /// Reads these once more, all at once. [`KeeperEvent::Found`] follows.
    Read(Vec<Target>),
}

/// What the store must know.
pub(crate) enum KeeperEvent {
    /// This node is the controller.
    Elected(Box<Elected>),
    /// The oldest write is durable.
    Written,
    /// What was read together, because a watch has fired or because of a command.
    Found(Vec<(Target, Found)>),
    /// This node is no longer the controller. Commands of its epoch have no effect any more.
    SteppedBack,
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
    /// The notifications that were there before.
    pub(crate) notifications: Notifications,
}

/// What has happened.
pub(crate) enum Input {
    /// A client has this session, and no watch.
    Connected(i64),
    /// The client has given up its session, or has heard of its end. The open question gets no reply.
    Disconnected,
    /// The watch on this has fired.
    Fired(Target),
    /// The reply to the open question.
    Replied(Reply),
    /// The connection has ended, and the outcome of the open question is unknown.
    ConnectionLost,
    /// The open question has failed for this reason.
    Failed(String),
    /// What the store of this controller epoch wants.
    Command(i32, Command),
    /// The process of [`KeeperRules::waits_for`] looks dead.
    ControllerLooksDead,
    /// Time has passed, or other inputs have come.
    Tick,
}

/// A question to ZooKeeper.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum KeeperRequest {
    /// Reads, one after the other.
    Read(Vec<ZnodeRead>),
    /// Carries out all operations, or none. `/controller` and `/brokers/ids/N` are ephemeral.
    Write(Vec<Op>),
}

/// The response to a question.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Reply {
    /// One result for each read.
    Read(Vec<ReadResult>),
    /// The number of the first operation that was refused, and why.
    Written(Result<(), (usize, OpError)>),
}

#[derive(Debug)]
enum Stage {
    /// There is no session, or this node can never be the controller.
    Away,
    /// After a setback, until this time.
    Pauses(i64),
    LooksForHolder,
    ReadsEpoch(Holder),
    /// Waits until `/controller` changes. The epoch and the id are those of the controller that it names.
    Waits(Epoch, Option<i32>),
    /// Deletes `/controller`, because its process looks dead.
    Outlives,
    CreatesEpoch,
    Claims(Epoch),
    CreatesFeatures(Epoch),
    LooksAtItself(Epoch),
    Surveys(Epoch, Survey, Vec<Target>),
    Leads(Epoch, Work),
}

/// What the controller does.
#[derive(Debug)]
enum Work {
    Nothing,
    /// Writes the first of these multis.
    Writes(VecDeque<Vec<Op>>),
    Reads(Vec<Target>),
}

/// A candidate, or the controller.
pub(crate) struct KeeperRules {
    broker_id: i32,
    session: i64,
    stage: Stage,
    commands: VecDeque<Command>,
    /// What the store must hear of.
    pub(super) news: Vec<KeeperEvent>,
    /// Why the last leadership or candidacy has ended. The watches count no longer.
    pub(super) setback: Option<String>,
    /// The watches that have not fired.
    armed: BTreeSet<Target>,
    /// The watches that have fired, and were not looked at.
    fired: BTreeSet<Target>,
    /// `/controller` has changed since it was read.
    has_holder_changed: bool,
    /// The broker that `/controller` names.
    holder: Option<i32>,
    /// The session that owns `/controller`.
    owner: i64,
    /// The session of a controller that looks dead, until `/controller` is read again.
    dead_owner: Option<i64>,
    request: Option<KeeperRequest>,
    /// The watches that the last read of targets sets.
    watches: Vec<Watch>,
    /// Chooses between several things to do.
    rng: Rng,
}

impl KeeperRules {
    pub(super) fn new(broker_id: i32, seed: u64) -> Self {
        Self {
            broker_id,
            session: 0,
            stage: Stage::Away,
            commands: VecDeque::new(),
            news: Vec::new(),
            setback: None,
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

    /// Takes an input. [`KeeperRules::ask`] and `news` have what follows.
    pub(super) fn step(&mut self, input: Input, now: i64) {
        match (input, &self.stage) {
            (Input::Connected(session), _) => {
                self.session = session;
                self.stand();
            }
            (Input::Disconnected, _) => {
                self.set_back(now, "the session has expired, or may have expired");
                (self.stage, self.request) = (Stage::Away, None);
            }
            (Input::Fired(target), _) if target.path() == ControllerZnode::PATH => {
                self.has_holder_changed = true
            }
            (Input::Fired(target), _) => self.fired.extend(self.armed.take(&target)),
            (Input::Replied(Reply::Read(seen)), _) => self.has_read(now, seen),
            (Input::Replied(Reply::Written(result)), _) => self.has_written(now, result),
            // A read without a reply leaves nothing in doubt.
            (Input::ConnectionLost, Stage::Leads(_, Work::Reads(targets))) => self.read(&targets.clone()),
            (Input::ConnectionLost | Input::Failed(_), Stage::Outlives) => {
                self.stage = Stage::Waits(Epoch::default(), None);
            }
            (Input::ConnectionLost, _) => self.set_back(now, "the connection has ended"),
            (Input::Failed(why), _) => self.set_back(now, &why),
            (Input::Command(of_epoch, command), Stage::Leads(epoch, _)) if of_epoch == epoch.epoch => {
                self.commands.push_back(command);
            }
            (Input::ControllerLooksDead, &Stage::Waits(epoch, Some(_))) => {
                self.dead_owner = Some(self.owner);
                self.outlive_controller(epoch);
            }
            (Input::Tick, Stage::Pauses(until)) if *until <= now => self.stand(),
            (Input::Tick, Stage::Waits(..)) if self.has_holder_changed => self.stand(),
            (Input::Tick, Stage::Leads(epoch, Work::Nothing)) => self.work(now, *epoch),
            (Input::Command(..) | Input::ControllerLooksDead | Input::Tick, _) => {}
        }
    }

    /// When [`Input::Tick`] is due.
    pub(crate) fn next_deadline(&self) -> Option<i64> {
        match &self.stage {
            Stage::Pauses(until) => Some(*until),
            _ => None,
        }
    }

    /// The id of the controller, while this candidate waits for its end and watches over it.
    pub(crate) fn waits_for(&self) -> Option<i32> {
        if let Stage::Waits(_, holder) = self.stage { holder } else { None }
    }

    /// If another node is the controller already, the epoch has another version.
    fn outlive_controller(&mut self, epoch: Epoch) {
        let check = Op::Check { path: ControllerEpochZnode::PATH.to_owned(), version: epoch.version };
        let delete = Op::Delete { path: ControllerZnode::PATH.to_owned(), version: None };
        self.request = Some(KeeperRequest::Write(vec![check, delete]));
        self.stage = Stage::Outlives;
    }

    /// The next question, if there is a new one.
    pub(crate) fn ask(&mut self) -> Option<KeeperRequest> {
        self.request.take()
    }

    fn stand(&mut self) {
        self.stage = Stage::LooksForHolder;
        self.request = Some(look(ControllerZnode::PATH, Watch::Always));
    }

    fn set_back(&mut self, now: i64, why: &str) {
        let has_won = matches!(
            self.stage,
            Stage::CreatesFeatures(_) | Stage::LooksAtItself(_) | Stage::Surveys(..) | Stage::Leads(..)
        );
        if has_won {
            self.news.push(KeeperEvent::SteppedBack);
        }
        self.armed.clear();
        self.fired.clear();
        self.commands.clear();
        self.setback = Some(why.to_owned());
        self.stage = Stage::Pauses(now + RETRY_BACKOFF_MS);
    }

    /// Begins one of the things that are due. None of them always comes first, so none can starve the others.
    fn work(&mut self, now: i64, epoch: Epoch) {
        while self.request.is_none()
            && (self.has_holder_changed || !self.fired.is_empty() || !self.commands.is_empty())
        {
            match self.rng.below(3) {
                0 if self.has_holder_changed => return self.set_back(now, "/controller has changed"),
                1 if !self.fired.is_empty() => {
                    // Somebody may have changed thousands of topics together. They are read at once.
                    let alone = self.fired.extract_if(.., |target| !target.is_plain()).next();
                    let targets = alone
                        .map_or_else(|| Vec::from_iter(std::mem::take(&mut self.fired)), |alone| vec![alone]);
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
        self.stage = Stage::Leads(epoch, Work::Reads(targets));
    }

    fn write_next(&mut self, epoch: Epoch, multis: VecDeque<Vec<Op>>) {
        if let Some(multi) = multis.front() {
            self.request = Some(KeeperRequest::Write(multi.clone()));
            self.stage = Stage::Leads(epoch, Work::Writes(multis));
        } else {
            self.news.push(KeeperEvent::Written);
            self.stage = Stage::Leads(epoch, Work::Nothing);
        }
    }

    fn read(&mut self, targets: &[Target]) {
        let looks: Vec<_> = targets.iter().map(|target| target.look(!self.armed.contains(target))).collect();
        self.watches = looks.iter().map(|look| look.watch).collect();
        self.request = Some(KeeperRequest::Read(looks));
    }

    /// Notes the watches that this very read has set. An older one may have fired since the read was sent.
    fn found(&mut self, targets: &[Target], seen: Vec<ReadResult>) -> Vec<Found> {
        let reads = targets.iter().zip(&self.watches).zip(seen);
        let found = reads.map(|((target, watch), seen)| {
            self.armed.extend(watch.is_set(&seen).then(|| target.clone()));
            target.found(seen)
        });
        found.collect()
    }

    fn has_read(&mut self, now: i64, seen: Vec<ReadResult>) {
        let first = seen.first().cloned().unwrap_or_default();
        match std::mem::replace(&mut self.stage, Stage::Away) {
            Stage::LooksForHolder => {
                self.has_holder_changed = false;
                let named = first.znode.as_ref().and_then(|znode| ControllerZnode::decode(&znode.data).ok());
                self.owner = first.owner;
                self.holder = named.map(|controller| controller.broker_id);
                let holder = first
                    .znode
                    .map_or(Holder::Nobody, |znode| Holder::of(first.owner, znode.version, self.session));
                self.stage = Stage::ReadsEpoch(holder);
                self.request = Some(look(ControllerEpochZnode::PATH, Watch::No));
            }
            Stage::ReadsEpoch(holder) => {
                let epoch = first.znode.map(|znode| {
                    ControllerEpochZnode::decode(&znode.data)
                        .map(|known| Epoch { epoch: known.0, version: znode.version })
                });
                match epoch.transpose() {
                    Ok(epoch) => self.take_step(now, next_step(holder, epoch), epoch.unwrap_or_default()),
                    Err(error) => self.set_back(now, &error.to_string()),
                }
            }
            Stage::LooksAtItself(epoch) => {
                self.has_holder_changed = false;
                self.stage = Stage::LooksAtItself(epoch);
                if first.owner != self.session {
                    return self.set_back(now, "/controller has changed");
                }
                self.go_on(epoch, Survey::of_everything());
            }
            Stage::Surveys(epoch, mut survey, targets) => {
                let found = self.found(&targets, seen);
                survey.take(targets, found);
                self.go_on(epoch, survey);
            }
            Stage::Leads(epoch, Work::Reads(targets)) => {
                let found = self.found(&targets, seen);
                self.news.push(KeeperEvent::Found(targets.into_iter().zip(found).collect()));
                self.stage = Stage::Leads(epoch, Work::Nothing);
            }
            other => self.stage = other,
        }
    }

    fn take_step(&mut self, now: i64, step: Step, epoch: Epoch) {
        let is_dead = self.dead_owner.take() == Some(self.owner);
        match step {
            // The controller had claimed another epoch with the same znode, which fires no watch.
            Step::Wait if is_dead => self.outlive_controller(epoch),
            Step::Wait => self.stage = Stage::Waits(epoch, self.holder),
            Step::Refuse => self.news.push(KeeperEvent::Failed(MIGRATED.to_owned())),
            Step::CreateEpoch => {
                self.stage = Stage::CreatesEpoch;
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
                self.stage = Stage::Claims(after);
                self.request = Some(KeeperRequest::Write(vec![take, raise]));
            }
        }
    }

    /// Reads the next part of the metadata. After the last, this node is the controller.
    fn go_on(&mut self, epoch: Epoch, mut survey: Survey) {
        if let Some(targets) = survey.next() {
            self.read(&targets);
            self.stage = Stage::Surveys(epoch, survey, targets);
            return;
        }
        let (tree, notifications) = survey.end();
        let multi_builder = MultiBuilder::new(self.broker_id, epoch.epoch, epoch.version, &tree);
        self.news.push(KeeperEvent::Elected(Box::new(Elected { multi_builder, tree, notifications })));
        self.stage = Stage::Leads(epoch, Work::Nothing);
    }

    fn has_written(&mut self, now: i64, result: Result<(), (usize, OpError)>) {
        match std::mem::replace(&mut self.stage, Stage::Away) {
            stage @ (Stage::CreatesEpoch | Stage::CreatesFeatures(_))
                if result == Err((0, OpError::NoNode)) =>
            {
                self.stage = stage;
                self.set_back(now, "the chroot does not exist");
            }
            Stage::CreatesEpoch | Stage::Outlives => self.stand(),
            Stage::Claims(epoch) if result.is_ok() => {
                self.stage = Stage::CreatesFeatures(epoch);
                self.request = Some(create(FeatureZnode::PATH, FeatureZnode::default().encode()));
            }
            Stage::Claims(_) => self.stand(),
            Stage::CreatesFeatures(epoch) => {
                self.stage = Stage::LooksAtItself(epoch);
                self.request = Some(look(ControllerZnode::PATH, Watch::Always));
            }
            Stage::Leads(epoch, Work::Writes(mut multis)) => {
                let is_done = match (result, multis.front_mut()) {
                    (Err((at, error)), Some(multi)) => {
                        let path = multi.get(at).map(|op| op.path().to_owned()).unwrap_or_default();
                        // Mostly another node is the controller.
                        if !op::correct(multi, at, error) {
                            self.stage = Stage::Leads(epoch, Work::Nothing);
                            return self.set_back(now, &format!("{path}: {error}"));
                        }
                        false
                    }
                    _ => true,
                };
                if is_done {
                    multis.pop_front();
                }
                self.write_next(epoch, multis);
            }
            other => self.stage = other,
        }
    }
}

fn look(path: &str, watch: Watch) -> KeeperRequest {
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

    fn reply(rules: &mut KeeperRules, seen: ReadResult) -> Option<KeeperRequest> {
        rules.step(Input::Replied(Reply::Read(vec![seen])), 0);
        rules.step(Input::Tick, 0);
        rules.ask()
    }

    /// A candidate finds that the session 7 of broker 2 leads with this version of the epoch. Returns its next question.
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
    fn a_watch_that_fires_during_a_read_without_one_is_set_again() {
        let (mut rules, topics) = (KeeperRules::new(1, 0), Target::new("/brokers/topics", true));
        rules.stage = Stage::Leads(EPOCH, Work::Nothing);
        rules.armed.insert(topics.clone());
        rules.step(Input::Command(1, Command::Read(vec![topics.clone()])), 0);
        rules.step(Input::Tick, 0);
        assert_eq!(rules.ask(), Some(KeeperRequest::Read(vec![topics.look(false)])));
        rules.step(Input::Fired(topics.clone()), 0);
        assert_eq!(
            reply(&mut rules, ReadResult::default()),
            Some(KeeperRequest::Read(vec![topics.look(true)]))
        );
    }

    #[test]
    fn a_dead_controller_is_replaced_although_it_had_raised_its_epoch() {
        let mut rules = KeeperRules::new(1, 0);
        rules.step(Input::Connected(5), 0);
        assert_eq!(find_controller(&mut rules, 1), None);
        rules.step(Input::ControllerLooksDead, 0);
        rules.step(Input::Replied(Reply::Written(Err((0, OpError::BadVersion)))), 0);
        let Some(KeeperRequest::Write(multi)) = find_controller(&mut rules, 2) else { panic!("it waits") };
        assert_eq!(multi[0], Op::Check { path: ControllerEpochZnode::PATH.to_owned(), version: 2 });
    }

    #[test]
    fn a_missing_chroot_is_tried_again_after_a_pause() {
        let mut rules = KeeperRules::new(1, 0);
        rules.step(Input::Connected(5), 0);
        reply(&mut rules, ReadResult::default());
        reply(&mut rules, ReadResult::default());
        rules.step(Input::Replied(Reply::Written(Err((0, OpError::NoNode)))), 0);
        assert_eq!((rules.ask(), rules.next_deadline()), (None, Some(RETRY_BACKOFF_MS)));
    }
}
