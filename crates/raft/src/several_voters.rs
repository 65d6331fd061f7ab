//! Tests of one voter in a quorum of several: votes, pre-votes, the high watermark and check quorum.
//!
//! The node under test has id 1, and each test plays the other replicas. The rules are those of KIP-595
//! (Raft), KIP-853 (directory ids) and KIP-996 (pre-vote).

mod election;
mod follower;
mod leader;

use std::collections::BTreeMap;

use protocol::ErrorCode;
use uuid::Uuid;

use crate::memory_log::MemoryLog;
use crate::message::{CurrentLeader, Request, Response, VoteResponse};
use crate::{Config, Effect, Endpoint, Input, Log, Node, Peer, QuorumState, ReplicaKey, RoleName, SendError};
use crate::{Voter, VoterSet, control};

/// The epoch in which the node starts.
const EPOCH: i32 = 5;
/// The epoch of the records that the node starts with.
const LAST_EPOCH: i32 = 2;
/// The log end offset that the node starts with.
const LOG_END: i64 = 3;

fn key(id: i32) -> ReplicaKey {
    ReplicaKey::new(id, Uuid::from_u128(100 + id as u128))
}

fn endpoint(id: i32) -> Endpoint {
    Endpoint { name: "CONTROLLER".into(), host: format!("node-{id}"), port: 9093 }
}

/// Kafka's defaults for node 1.
fn config() -> Config {
    Config { listeners: vec![endpoint(1)], ..Config::new(1, key(1).directory_or_zero(), "cluster", 1) }
}

/// The `quorum-state` of a node that has not voted and knows no leader.
fn unattached() -> QuorumState {
    QuorumState { leader_epoch: EPOCH, ..QuorumState::default() }
}

/// Drives node 1, and holds its clock.
struct Driver {
    node: Node<MemoryLog>,
    now_ms: i64,
    /// For each peer, the id of the request that it has not responded to yet.
    in_flight: BTreeMap<i32, u64>,
}

impl Driver {
    /// Starts an unattached node in a quorum of the voters `1..=voters`.
    fn new(voters: i32) -> Self {
        Self::start(voters, config(), unattached())
    }

    fn start(voters: i32, config: Config, state: QuorumState) -> Self {
        let ids: Vec<i32> = (1..=voters).collect();
        let voters = VoterSet::new(ids.iter().map(|&id| Voter {
            key: key(id),
            endpoints: vec![endpoint(id)],
            min_kraft_version: 0,
            max_kraft_version: 1,
        }));
        let records =
            [control::leader_change(2, &ids, &ids), control::kraft_version(1), control::voters(&voters)];
        let mut log = MemoryLog::default();
        log.append(&control::encode_batch(0, LAST_EPOCH, 0, &records)).unwrap();

        let now_ms = 10_000;
        let (node, effects) = Node::start(config, log, Some(state), now_ms).unwrap();
        let mut driver = Self { node, now_ms, in_flight: BTreeMap::new() };
        driver.apply(effects);
        driver
    }

    /// Records the requests that the node sends, and returns its response if there is one.
    fn apply(&mut self, effects: Vec<Effect>) -> Option<Response> {
        let mut reply = None;
        for effect in effects {
            match effect {
                Effect::Send { id, to: Peer::Node(peer), .. } => drop(self.in_flight.insert(peer, id)),
                Effect::Reply { response, .. } => reply = Some(response),
                Effect::Fault(fault) => panic!("{fault}"),
                _ => {}
            }
        }
        reply
    }

    fn step(&mut self, input: Input) -> Option<Response> {
        let effects = self.node.step(input, self.now_ms);
        self.apply(effects)
    }

    fn wait(&mut self, ms: i64) {
        self.now_ms += ms;
        self.step(Input::Tick);
    }

    /// Lets time pass until the node changes its role, and returns how long that took.
    fn wait_for_next_role(&mut self) -> i64 {
        let role = self.node.role();
        let start_ms = self.now_ms;
        while self.node.role() == role {
            assert!(self.now_ms - start_ms < 10_000, "the node is still {role:?}");
            self.wait(self.node.next_deadline().unwrap() - self.now_ms);
        }
        self.now_ms - start_ms
    }

    fn request(&mut self, request: Request) -> Option<Response> {
        self.step(Input::Request { id: 0, listener: "CONTROLLER".into(), request })
    }

    /// Completes the node's request to `peer`.
    fn respond(&mut self, peer: i32, result: Result<Response, SendError>) {
        let id = self.in_flight.remove(&peer).expect("a request is in flight");
        self.step(Input::Response { id, result });
    }

    fn vote_response(&self, vote_granted: bool) -> VoteResponse {
        let leader = CurrentLeader { id: None, epoch: self.node.epoch(), endpoint: None };
        VoteResponse { top_level_error: ErrorCode::NONE, error: ErrorCode::NONE, leader, vote_granted }
    }

    fn respond_to_vote(&mut self, peer: i32, vote_granted: bool) {
        self.respond(peer, Ok(Response::Vote(self.vote_response(vote_granted))));
    }

    /// Grants the node the smallest majority in its current pre-vote or election.
    fn grant_majority(&mut self) {
        for peer in (2..).take(self.node.voters().len() / 2) {
            self.respond_to_vote(peer, true);
        }
    }

    fn into_candidate(mut self) -> Self {
        self.wait_for_next_role();
        self.grant_majority();
        assert_eq!(self.node.role(), RoleName::Candidate);
        self
    }

    /// The leader's epoch starts with one record, at the offset `LOG_END`.
    fn into_leader(self) -> Self {
        let mut driver = self.into_candidate();
        driver.grant_majority();
        assert_eq!(driver.node.role(), RoleName::Leader);
        driver
    }
}
