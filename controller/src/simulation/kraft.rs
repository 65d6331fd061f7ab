//! One node of the quorum without threads, sockets and files: the controller's loop and the Raft node, with one
//! call for each input. The decisions come from the same code as in a running node. A simulation provides the
//! network, the disk and the clock.
//!
//! Invariant: nothing here waits, and the time is that of the clock given to [`Machine::start`].

use std::collections::BTreeMap;
use std::sync::Arc;

use metadata::MetadataImage;
use net::Clock;
use protocol::features::MetadataVersion;
use raft::message::{Request as RaftRequest, Response as RaftResponse};
use raft::{Address, Input, Node, Peer, SendError};
use tokio::sync::{oneshot, watch};

use super::requests::PendingRequests;
use crate::controller::{Controller, Periods, Senders, Setup};
use crate::decide::Rules;
use crate::entropy::Entropy;
use crate::event::{Request, Response};
use crate::kraft::format::bootstrap_records;
use crate::liveness::probe::BrokerConnection;
use crate::publisher::{Publisher, Subscription};
use crate::start::registration;
use crate::store::kraft::quorum::{Peers, Quorum, QuorumArgs};
use crate::store::kraft::{KraftStore, MetadataLog, RaftCommand};
use crate::store::{LeaderAndEpoch, MetadataStore as _};

/// The settings of a machine.
#[derive(Debug)]
pub struct MachineArgs {
    /// Configuration of the Raft node.
    pub raft: raft::Config,
    /// Settings of the controller.
    pub rules: Rules,
    /// Seed of the random choices and ids.
    pub seed: [u8; 32],
    /// Feature levels that the first controller writes, besides `metadata.version`.
    pub features: BTreeMap<String, i16>,
    /// Brokers that always count as connected, so the controller never probes them.
    pub brokers: Vec<i32>,
    /// Time between two elections of preferred leaders, in ms; `None` for never.
    pub rebalance_ms: Option<i64>,
    /// Bytes of new records after which a snapshot is written.
    pub snapshot_bytes: u64,
}

/// What the caller has to do for the machine.
#[derive(Debug)]
pub enum Output {
    /// Send a request to another node. The caller passes the response to [`Machine::raft_answer`] with the same id.
    Send {
        /// Id of the request.
        id: u64,
        /// Address of the other node.
        address: Address,
        /// The request.
        request: RaftRequest,
    },
    /// The response to [`Machine::raft_request`].
    RaftReply {
        /// Id that the caller gave to the request.
        id: u64,
        /// The response.
        response: RaftResponse,
    },
    /// The response to [`Machine::request`]. `None` if this is not the active controller, or lost the
    /// leadership before the commit.
    Reply {
        /// Id that the caller gave to the request.
        id: u64,
        /// The response.
        response: Option<Response>,
    },
}

/// The requests that the Raft node sent and the caller has not taken yet.
#[derive(Debug, Default)]
struct Outbox {
    sent: Vec<Output>,
}

impl Peers for Outbox {
    fn send(&mut self, id: u64, _: Peer, address: Address, request: RaftRequest) {
        self.sent.push(Output::Send { id, address, request });
    }
}

/// One node of the quorum.
pub struct Machine<L: MetadataLog> {
    controller: Controller<KraftStore<Quorum<L, Outbox>>>,
    waiting: PendingRequests,
    raft_waiting: BTreeMap<u64, oneshot::Receiver<RaftResponse>>,
    publisher: Arc<Publisher>,
    leader: watch::Receiver<LeaderAndEpoch>,
    clock: Clock,
    // The other ends of the loop's channels. They only have to stay open.
    _open: Vec<BrokerConnection>,
    _senders: Senders,
}

impl<L: MetadataLog> Machine<L> {
    /// Starts a node on its log, like a new process. `clock` is its monotonic clock.
    ///
    /// # Errors
    /// The log cannot be used.
    pub fn start(args: MachineArgs, log: L, clock: Clock) -> Result<Self, String> {
        let (leader_sender, leader) = watch::channel(LeaderAndEpoch::default());
        let periods = Periods {
            rebalance_ms: args.rebalance_ms,
            snapshot_bytes: args.snapshot_bytes,
            ..Periods::NEVER
        };
        let (mut setup, senders) = Setup::new(args.rules, periods, Entropy::from_seed(args.seed));
        setup.bootstrap = bootstrap_records(MetadataVersion::LATEST_PRODUCTION, &args.features, []);
        setup.registration = registration(setup.rules.node_id, &[], setup.entropy.id());
        setup.clock = clock.clone();
        let publisher = Arc::clone(&setup.publisher);
        let open = args.brokers.iter().map(|broker| BrokerConnection::new(&setup.brokers, *broker)).collect();
        let quorum = Quorum::start(QuorumArgs {
            config: args.raft,
            log,
            peers: Outbox::default(),
            leader: leader_sender,
            clock: clock.clone(),
            metrics: Arc::clone(&setup.metrics),
        })?;
        let mut machine = Self {
            controller: Controller::new(setup, KraftStore::new(quorum)),
            waiting: PendingRequests::default(),
            raft_waiting: BTreeMap::new(),
            publisher,
            leader,
            clock,
            _open: open,
            _senders: senders,
        };
        machine.settle()?;
        Ok(machine)
    }

    /// Passes a request of another node to the Raft node. [`Output::RaftReply`] is the response, at once or later.
    pub fn raft_request(&mut self, id: u64, listener: &str, request: RaftRequest) -> Result<(), String> {
        let (reply, answer) = oneshot::channel();
        self.raft_waiting.insert(id, answer);
        let listener = listener.to_owned();
        self.controller.store.quorum_mut().on_command(RaftCommand::Request { listener, request, reply });
        self.settle()
    }

    /// The response or the error for an [`Output::Send`].
    pub fn raft_answer(&mut self, id: u64, result: Result<RaftResponse, SendError>) -> Result<(), String> {
        self.controller.store.quorum_mut().step(Input::Response { id, result });
        self.settle()
    }

    /// Passes a request to the controller. [`Output::Reply`] is the response, at once or later.
    pub fn request(&mut self, id: u64, version: i16, request: Request) -> Result<(), String> {
        self.controller.on_commands(self.waiting.add(id, version, request))?;
        self.settle()
    }

    /// Does all work that is due.
    pub fn tick(&mut self) -> Result<(), String> {
        if self.node().next_deadline().is_some_and(|at| at <= self.clock.now_ms()) {
            self.controller.store.quorum_mut().step(Input::Tick);
            self.settle()?;
        }
        if self.controller.next_deadline().is_some_and(|at| at <= self.clock.now_ms()) {
            self.controller.on_timer()?;
            self.settle()?;
        }
        Ok(())
    }

    /// When to call [`Machine::tick`].
    pub fn next_deadline(&self) -> Option<i64> {
        self.node().next_deadline().into_iter().chain(self.controller.next_deadline()).min()
    }

    /// The outputs since the last call, in order.
    pub fn outputs(&mut self) -> Vec<Output> {
        let mut outputs = std::mem::take(&mut self.controller.store.quorum_mut().peers_mut().sent);
        self.raft_waiting.retain(|id, answer| match answer.try_recv() {
            Ok(response) => {
                outputs.push(Output::RaftReply { id: *id, response });
                false
            }
            Err(oneshot::error::TryRecvError::Empty) => true,
            Err(oneshot::error::TryRecvError::Closed) => false,
        });
        self.waiting.take_responses(|id, response| outputs.push(Output::Reply { id, response }));
        outputs
    }

    /// Subscribes to the committed metadata, like the broker of the node.
    pub fn subscribe(&self) -> Subscription {
        self.publisher.subscribe()
    }

    /// The committed metadata that this node knows.
    pub fn image(&self) -> Arc<MetadataImage> {
        self.publisher.image()
    }

    /// The image for decisions, with uncommitted records; `None` if this is not the active controller.
    pub fn tip(&self) -> Option<&MetadataImage> {
        self.controller.tip()
    }

    /// The leader of the quorum, as far as this node knows.
    pub fn leader(&self) -> LeaderAndEpoch {
        self.leader.borrow().clone()
    }

    /// The Raft node.
    pub fn node(&self) -> &Node<L> {
        self.controller.store.quorum().node()
    }

    /// The log, so that the simulation can make its disk fail.
    pub fn log_mut(&mut self) -> &mut L {
        self.controller.store.quorum_mut().log_mut()
    }

    /// Lets the controller handle all events of the store, like its loop does.
    fn settle(&mut self) -> Result<(), String> {
        self.controller.store.flush();
        while let Some(event) = self.controller.store.pop() {
            self.controller.on_store_event(event)?;
            self.controller.store.flush();
        }
        Ok(())
    }
}
