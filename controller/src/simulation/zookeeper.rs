//! A candidate of ZooKeeper mode without threads and sockets: the controller's loop over its store, and the senders of control
//! requests. The decisions come from the same code as in a running node. A simulation provides ZooKeeper, the brokers and
//! the clock.
//!
//! Invariant: nothing here waits, and the time is that of the clock given to [`Candidate::start`].

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use metadata::MetadataImage;
use metadata::zookeeper::control_requests::plan::ControlRequest;
use net::Clock;
use tokio::sync::{oneshot, watch};

use super::requests::PendingRequests;
use crate::controller::{Command, Controller, Periods, Senders, Setup};
use crate::decide::Rules;
use crate::entropy::Entropy;
use crate::event::{Request, Response};
use crate::handle::Leaving;
use crate::liveness::probe::BrokerConnection;
use crate::publisher::{Publisher, Subscription};
use crate::store::MetadataStore as _;
use crate::store::zookeeper::keeper::Keeper;
use crate::store::zookeeper::keeper::rules::Input;
pub use crate::store::zookeeper::keeper::rules::{KeeperRequest, Reply};
pub use crate::store::zookeeper::session::FOLDERS;
use crate::store::zookeeper::session::watcher::Target;
pub use crate::store::zookeeper::session::watcher::{ReadResult, Watch, ZnodeRead};
use crate::store::zookeeper::session::{Ensemble, Sessions};
use crate::store::zookeeper::{Links, Settings, ZooKeeperStore};
use crate::zookeeper::control_requests::queue::{ControlQueue, ControlResponse, ControlRoute};

/// The backoff before a control request is retried.
const RETRY_BACKOFF_MS: i64 = 100;

/// The settings of a candidate.
#[derive(Debug)]
pub struct CandidateArgs {
    /// Settings of the controller.
    pub rules: Rules,
    /// The name of the inter-broker listener.
    pub listener: String,
    /// Seed of the random choices and ids.
    pub seed: [u8; 32],
    /// Brokers that always count as connected, so the controller never probes them.
    pub brokers: Vec<i32>,
    /// Time between two elections of preferred leaders, in ms; `None` for never.
    pub rebalance_ms: Option<i64>,
}

/// What the caller has to do for the candidate.
#[derive(Debug)]
#[expect(clippy::large_enum_variant, reason = "each one is moved once or twice, and none is kept")]
pub enum Output {
    /// Send a request to ZooKeeper. The caller passes the response to [`Candidate::answered`].
    Ask(KeeperRequest),
    /// Send a control request. The caller passes the response to [`Candidate::heard`] with the same id.
    Tell {
        /// Id of the request.
        id: u64,
        /// The broker.
        broker: i32,
        /// The request.
        request: Arc<ControlRequest>,
    },
    /// The response to [`Candidate::request`]. `None` if this is not the active controller, or lost the leadership before the
    /// commit.
    Reply {
        /// Id that the caller gave to the request.
        id: u64,
        /// The response.
        response: Option<Response>,
    },
}

/// Sends the control requests to one broker.
struct Sender {
    queue: ControlQueue,
    committed: Subscription,
    /// The id of the request that was sent.
    sent: Option<u64>,
    /// When the next request may be sent.
    due: i64,
    /// Whether the broker has reported a stale controller epoch or broker epoch.
    is_replaced: bool,
    /// The offset that was last reported to the controller's loop.
    reported: i64,
}

/// One candidate.
pub struct Candidate {
    node_id: i32,
    listener: String,
    controller: Controller<ZooKeeperStore>,
    keeper: Keeper,
    links: Links,
    /// The epoch of the controller that the senders belong to.
    epoch: Option<i32>,
    /// Reports the changes to the broker registrations.
    registered: Subscription,
    senders: BTreeMap<(i32, i64), Sender>,
    last_id: u64,
    leaving: Leaving,
    waiting: PendingRequests,
    publisher: Arc<Publisher>,
    clock: Clock,
    // The other ends of the loop's channels. They only have to stay open.
    _open: Vec<BrokerConnection>,
    _senders: Senders,
}

impl Candidate {
    /// Starts a candidate without a session, like a new process. `clock` is its monotonic clock.
    pub fn start(args: CandidateArgs, clock: Clock) -> Self {
        let node_id = args.rules.node_id;
        let periods = Periods { rebalance_ms: args.rebalance_ms, ..Periods::NEVER };
        let (mut setup, senders) =
            Setup::new(args.rules.in_zookeeper_mode(), periods, Entropy::from_seed(args.seed));
        setup.clock = clock.clone();
        let publisher = Arc::clone(&setup.publisher);
        let open = args.brokers.iter().map(|broker| BrokerConnection::new(&setup.brokers, *broker)).collect();
        let ensemble = Ensemble { connect: String::new(), session_timeout: Duration::ZERO };
        let (settings, links) = Settings::new(Sessions::new(ensemble), node_id, watch::channel(0).1);
        let seed = args.seed.iter().fold(0, |seed: u64, byte| seed.rotate_left(8) ^ u64::from(*byte));
        let (store, keeper) = ZooKeeperStore::with_keeper(settings, Entropy::from_seed(args.seed), seed);
        Self {
            node_id,
            listener: args.listener,
            controller: Controller::new(setup, store),
            keeper,
            links,
            epoch: None,
            registered: publisher.subscribe(),
            senders: BTreeMap::new(),
            last_id: 0,
            leaving: Leaving::default(),
            waiting: PendingRequests::default(),
            publisher,
            clock,
            _open: open,
            _senders: senders,
        }
    }

    /// The candidate has this session. After [`Candidate::disconnected`], it can be the same one.
    pub fn connected(&mut self, session: i64) -> Result<(), String> {
        self.step(Input::Connected(session))
    }

    /// The client has abandoned its session, or the session has expired. The request in flight gets no response.
    pub fn disconnected(&mut self) -> Result<(), String> {
        self.step(Input::Disconnected)
    }

    /// A watch has fired: the data or the children of this znode have changed.
    pub fn fired(&mut self, path: &str, at_children: bool) -> Result<(), String> {
        self.step(Input::Fired(Target::new(path, at_children)))
    }

    /// The response to the last [`Output::Ask`]. `None` means that the connection was lost, and the outcome is unknown.
    pub fn answered(&mut self, reply: Option<Reply>) -> Result<(), String> {
        self.step(reply.map_or(Input::ConnectionLost, Input::Replied))
    }

    /// The response to an [`Output::Tell`]. `None`: the connection has ended.
    pub fn heard(&mut self, id: u64, response: Option<&ControlResponse>) -> Result<(), String> {
        let now = self.clock.now_ms();
        let Some(sender) = self.senders.values_mut().find(|sender| sender.sent == Some(id)) else {
            return Ok(());
        };
        sender.sent = None;
        match response {
            None => {
                sender.queue.on_connection_lost();
                sender.due = now + RETRY_BACKOFF_MS;
            }
            Some(response) => match sender.queue.take(response) {
                Ok(report) => {
                    // The store lives as long as `self`, so sending cannot fail.
                    report.into_iter().for_each(|report| drop(self.links.reports.send(report)));
                    sender.due = if response.is_accepted() { now } else { now + RETRY_BACKOFF_MS };
                }
                Err(_) => sender.is_replaced = true,
            },
        }
        self.settle()
    }

    /// Passes a request to the controller. [`Output::Reply`] is the response, at once or later.
    pub fn request(&mut self, id: u64, version: i16, request: Request) -> Result<(), String> {
        if let Request::BrokerHeartbeat(heartbeat) = &request
            && heartbeat.want_shut_down
        {
            self.leaving.lock().insert((heartbeat.broker_id.0, heartbeat.broker_epoch));
        }
        self.controller.on_commands(self.waiting.add(id, version, request))?;
        self.settle()
    }

    /// Does all work that is due.
    pub fn tick(&mut self) -> Result<(), String> {
        self.keeper.step(Input::Tick, self.clock.now_ms());
        if self.controller.next_deadline().is_some_and(|at| at <= self.clock.now_ms()) {
            self.controller.on_timer()?;
        }
        self.settle()
    }

    /// When to call [`Candidate::tick`].
    pub fn next_deadline(&self) -> Option<i64> {
        let senders = self.senders.values().filter(|sender| sender.sent.is_none() && !sender.is_replaced);
        let senders = senders.map(|sender| sender.due).filter(|due| *due > self.clock.now_ms());
        senders.chain(self.keeper.rules.next_deadline()).chain(self.controller.next_deadline()).min()
    }

    /// The outputs since the last call, in order.
    pub fn outputs(&mut self) -> Vec<Output> {
        let mut outputs: Vec<Output> = self.keeper.rules.ask().map(Output::Ask).into_iter().collect();
        let now = self.clock.now_ms();
        for ((broker, _), sender) in &mut self.senders {
            if sender.sent.is_some() || sender.is_replaced || sender.due > now {
                continue;
            }
            if let Some(request) = sender.queue.next() {
                self.last_id += 1;
                sender.sent = Some(self.last_id);
                outputs.push(Output::Tell { id: self.last_id, broker: *broker, request });
            }
        }
        self.waiting.take_responses(|id, response| outputs.push(Output::Reply { id, response }));
        outputs
    }

    /// The committed metadata that this node knows.
    pub fn image(&self) -> Arc<MetadataImage> {
        self.publisher.image()
    }

    /// The broker id of the active controller, while this node is on standby.
    pub fn waits_for(&self) -> Option<i32> {
        self.keeper.rules.waits_for()
    }

    /// The process of the controller looks dead: this candidate deletes `/controller`.
    pub fn outlive_controller(&mut self) -> Result<(), String> {
        self.step(Input::ControllerLooksDead)
    }

    /// The controller epoch while this node is the active controller.
    pub fn leads(&self) -> Option<i32> {
        *self.links.leading.borrow()
    }

    fn step(&mut self, input: Input) -> Result<(), String> {
        self.keeper.step(input, self.clock.now_ms());
        self.settle()
    }

    /// Runs the controller, the keeper and the senders until none has any work left.
    fn settle(&mut self) -> Result<(), String> {
        loop {
            self.controller.store.flush();
            while let Some(event) = self.controller.store.pop() {
                self.controller.on_store_event(event)?;
                self.controller.store.flush();
            }
            // The keeper picks up the store's commands.
            self.keeper.step(Input::Tick, self.clock.now_ms());
            if !self.run_senders()? {
                return Ok(());
            }
        }
    }

    /// Runs a sender for every registration. Returns whether any heartbeats were passed to the loop.
    fn run_senders(&mut self) -> Result<bool, String> {
        let leads = self.leads();
        if self.epoch != leads {
            self.epoch = leads;
            self.senders.clear();
            self.registered = self.publisher.subscribe();
        }
        let Some(epoch) = leads else { return Ok(false) };

        // Start and stop senders as brokers register and leave.
        while let Some(delta) = next_of(&mut self.registered, epoch) {
            let brokers = &delta.after().cluster.brokers;
            let is_registered = |(id, epoch): &(i32, i64)| brokers.get(id).is_some_and(|b| b.epoch == *epoch);
            self.leaving.lock().retain(is_registered);
            self.senders.retain(|registration, _| is_registered(registration));
            for broker in brokers.values() {
                let route = ControlRoute {
                    controller_id: self.node_id,
                    controller_epoch: epoch,
                    listener: self.listener.clone(),
                    broker: broker.id,
                    broker_epoch: broker.epoch,
                };
                self.senders.entry((broker.id, broker.epoch)).or_insert_with(|| Sender {
                    queue: ControlQueue::new(route, self.links.deletions.clone()),
                    committed: self.publisher.subscribe(),
                    sent: None,
                    due: i64::MIN,
                    is_replaced: false,
                    reported: i64::MIN,
                });
            }
        }

        // Give each idle sender its next delta, and report the brokers that have made progress.
        let mut heartbeats = Vec::new();
        for (registration, sender) in &mut self.senders {
            while sender.sent.is_none() && !sender.is_replaced && sender.queue.next().is_none() {
                let Some(delta) = next_of(&mut sender.committed, epoch) else { break };
                sender.queue.begin(&delta);
            }
            let heartbeat = sender.queue.heartbeat();
            if sender.reported != heartbeat.current_metadata_offset
                && !self.leaving.lock().contains(registration)
            {
                sender.reported = heartbeat.current_metadata_offset;
                heartbeats.push(heartbeat);
            }
        }

        let has_heartbeats = !heartbeats.is_empty();
        for heartbeat in heartbeats {
            // Nobody reads the response.
            let (reply, _) = oneshot::channel();
            self.controller.on_commands(Command { version: 0, request: heartbeat.into(), reply })?;
        }
        Ok(has_heartbeats)
    }
}

/// The next delta of this controller epoch. Earlier deltas are superseded by the metadata loaded at the election.
fn next_of(committed: &mut Subscription, epoch: i32) -> Option<Arc<metadata::MetadataDelta>> {
    loop {
        let delta = committed.try_next()?;
        if delta.after().provenance.last_epoch == epoch {
            return Some(delta);
        }
    }
}
