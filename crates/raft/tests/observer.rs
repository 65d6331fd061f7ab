//! How an observer finds its leader, and fetches from it.

use bytes::Bytes;
use minikafka_raft::memory_log::MemoryLog;
use minikafka_raft::message::{CurrentLeader, FetchResponse, Request, Response};
use minikafka_raft::{Config, Effect, Endpoint, Input, Node, OffsetAndEpoch, Peer, SendError};
use minikafka_raft::{Log, QuorumState, ReplicaKey, Voter, VoterSet, control};
use protocol::ErrorCode;
use uuid::Uuid;

fn endpoint(port: u16) -> Endpoint {
    Endpoint { name: "CONTROLLER".into(), host: "localhost".into(), port }
}

/// The settings of an observer, and the response of its bootstrap servers.
fn observer() -> (Config, FetchResponse) {
    let mut config = Config::new(9, Uuid::from_u128(9), "cluster", 1);
    config.can_be_voter = false;
    config.bootstrap_servers = vec![endpoint(1).address(), endpoint(2).address()];
    let redirect = FetchResponse {
        top_level_error: ErrorCode::NONE,
        error: ErrorCode::NOT_LEADER_OR_FOLLOWER,
        leader: CurrentLeader { id: Some(3), epoch: 1, endpoint: Some(endpoint(3)) },
        high_watermark: -1,
        log_start_offset: -1,
        diverging_epoch: None,
        snapshot_id: None,
        records: Bytes::new(),
    };
    (config, redirect)
}

/// The leader is not a bootstrap server, and those respond more slowly than the retry backoff, so one is always ready.
#[test]
fn observer_fetches_from_its_leader_again_after_a_fetch_timeout() {
    let (config, redirect) = observer();
    let (mut node, mut effects) = Node::start(config, MemoryLog::default(), None, 0).unwrap();
    let mut leader_asked_ms = 0;
    for now_ms in (50..10_000).step_by(50) {
        let input = effects.iter().find_map(|effect| match effect {
            Effect::Send { id, to: Peer::Node(3), .. } => {
                leader_asked_ms = now_ms;
                Some(Input::Response { id: *id, result: Err(SendError::TimedOut) })
            }
            Effect::Send { id, .. } => {
                Some(Input::Response { id: *id, result: Ok(Response::Fetch(redirect.clone())) })
            }
            _ => None,
        });
        effects = node.step(input.unwrap_or(Input::Tick), now_ms);
    }
    assert!(leader_asked_ms > 5_000, "the last fetch from the leader was at {leader_asked_ms} ms");
}

#[test]
fn fetch_and_fetch_snapshot_requests_use_their_configured_max_bytes() {
    let (config, mut response) = observer();
    let config = Config { fetch_request_bytes: 500, snapshot_request_bytes: 70, ..config };
    let (mut node, mut effects) = Node::start(config, MemoryLog::default(), None, 0).unwrap();
    for now_ms in (50..1000).step_by(50) {
        let mut input = Input::Tick;
        for effect in effects {
            match effect {
                Effect::Send { id, to, request: Request::Fetch(fetch), .. } => {
                    assert_eq!(fetch.max_bytes, 500);
                    if to == Peer::Node(3) {
                        response.error = ErrorCode::NONE;
                        response.snapshot_id = Some(OffsetAndEpoch { offset: 10, epoch: 1 });
                    }
                    input = Input::Response { id, result: Ok(Response::Fetch(response.clone())) };
                }
                Effect::Send { request: Request::FetchSnapshot(fetch), .. } => {
                    assert_eq!(fetch.max_bytes, 70);
                    return;
                }
                _ => {}
            }
        }
        effects = node.step(input, now_ms);
    }
    panic!("the observer did not fetch the snapshot");
}

/// A log of epoch 0 with the voters 1 to 3. Each listens on the port with its id.
fn log_with_three_voters() -> MemoryLog {
    let voters = VoterSet::new((1..=3).map(|id: u16| Voter {
        key: ReplicaKey::new(id.into(), Uuid::from_u128(id.into())),
        endpoints: vec![endpoint(id)],
        min_kraft_version: 0,
        max_kraft_version: 1,
    }));
    let records = [control::kraft_version(1), control::voters(&voters)];

    let mut log = MemoryLog::default();
    log.append(&control::encode_batch(0, 0, 0, &records)).expect("the log is in memory");
    log
}

/// The node is a broker, or a controller that is not a voter. It has last followed node 1, or no leader.
#[test]
fn observer_asks_the_voters_of_its_log_while_its_only_bootstrap_server_is_down() {
    for (can_be_voter, leader_id) in [(false, Some(1)), (false, None), (true, Some(1)), (true, None)] {
        let (config, redirect) = observer();
        let config = Config { can_be_voter, bootstrap_servers: vec![endpoint(1).address()], ..config };
        let state = QuorumState { leader_id, ..QuorumState::default() };
        let (mut node, mut effects) = Node::start(config, log_with_three_voters(), Some(state), 0).unwrap();

        for now_ms in (10..1000).step_by(10) {
            let input = effects.iter().find_map(|effect| {
                let Effect::Send { id, address, .. } = effect else { return None };
                let result = match address.port {
                    1 => Err(SendError::Disconnected),
                    _ => Ok(Response::Fetch(redirect.clone())),
                };
                Some(Input::Response { id: *id, result })
            });
            effects = node.step(input.unwrap_or(Input::Tick), now_ms);
        }

        assert_eq!(node.leader_id(), Some(3), "{can_be_voter} {leader_id:?}");
    }
}
