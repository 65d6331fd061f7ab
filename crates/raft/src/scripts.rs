//! Runs the scripts in `tests/scripts` against a quorum of three voters. Each node has its own clock, so a script
//! decides whose timeout comes first.

use std::collections::{BTreeMap, VecDeque};

use bytes::Bytes;
use uuid::Uuid;

use crate::memory_log::MemoryLog;
use crate::message::{Request, Response};
use crate::{Config, Effect, Endpoint, Input, Log, Node, Peer, ReplicaKey, SendError, Voter, VoterSet};

const IDS: [i32; 3] = [1, 2, 3];

enum Message {
    Request(Request),
    Response(Response),
}

#[derive(Default)]
struct Quorum {
    /// Each node, with its time.
    nodes: BTreeMap<i32, (Node<MemoryLog>, i64)>,
    /// The messages on their way, each with the number of its request.
    network: VecDeque<(usize, Message)>,
    /// For each request so far: its sender, its id there, and its receiver.
    requests: Vec<(i32, u64, i32)>,
    isolated: Option<i32>,
    output: Vec<String>,
}

fn endpoint(id: i32) -> Endpoint {
    Endpoint { name: "CONTROLLER".into(), host: format!("node-{id}"), port: 9093 }
}

impl Quorum {
    fn new() -> Self {
        let voter = |id| Voter {
            key: ReplicaKey::new(id, Uuid::nil()),
            endpoints: vec![endpoint(id)],
            min_kraft_version: 0,
            max_kraft_version: 1,
        };

        let mut quorum = Self::default();
        for id in IDS {
            let config = Config {
                static_voters: VoterSet::new(IDS.map(voter)),
                listeners: vec![endpoint(id)],
                ..Config::new(id, Uuid::from_u128(100 + id as u128), "cluster", id as u64)
            };
            let (node, effects) = Node::start(config, MemoryLog::default(), None, 0).unwrap();
            quorum.nodes.insert(id, (node, 0));
            quorum.apply(id, effects);
        }
        quorum
    }

    fn step(&mut self, id: i32, input: Input) {
        let (node, now_ms) = self.nodes.get_mut(&id).unwrap();
        let before = (node.role(), node.epoch());
        let effects = node.step(input, *now_ms);

        if (node.role(), node.epoch()) != before {
            self.output.push(format!("n{id} is {:?} in epoch {}", node.role(), node.epoch()));
        }
        self.apply(id, effects);
    }

    fn apply(&mut self, node: i32, effects: Vec<Effect>) {
        for effect in effects {
            match effect {
                Effect::Send { id, to: Peer::Node(to), request, .. } => {
                    self.network.push_back((self.requests.len(), Message::Request(request)));
                    self.requests.push((node, id, to));
                }
                Effect::Reply { id, response } => {
                    self.network.push_back((id as usize, Message::Response(response)))
                }
                Effect::HighWatermark(offset) => {
                    self.output.push(format!("n{node} has the high watermark {offset}"))
                }
                Effect::Appended { result, .. } => self.output.push(format!("n{node} appends: {result:?}")),
                Effect::Fault(fault) => panic!("{fault}"),
                _ => {}
            }
        }
    }

    /// Delivers messages until there are none. Those of an isolated node fail.
    fn deliver(&mut self) {
        while let Some((number, message)) = self.network.pop_front() {
            let (sender, id, receiver) = self.requests[number];
            match message {
                _ if [Some(sender), Some(receiver)].contains(&self.isolated) => {
                    self.step(sender, Input::Response { id, result: Err(SendError::Disconnected) });
                }
                Message::Request(request) => {
                    self.output.push(format!("  n{sender} → n{receiver}: {}", describe_request(&request)));
                    self.step(
                        receiver,
                        Input::Request { id: number as u64, listener: "CONTROLLER".into(), request },
                    );
                }
                Message::Response(response) => {
                    self.output.extend(
                        describe_response(&response).map(|it| format!("  n{sender} ← n{receiver}: {it}")),
                    );
                    self.step(sender, Input::Response { id, result: Ok(response) });
                }
            }
        }
    }

    /// Lets a node's time pass, without any messages, until its role changes.
    fn time_out(&mut self, id: i32) {
        let role = self.nodes[&id].0.role();
        while self.nodes[&id].0.role() == role {
            let (node, now_ms) = self.nodes.get_mut(&id).unwrap();
            *now_ms = node.next_deadline().unwrap().max(*now_ms + 1);
            self.step(id, Input::Tick);
        }
    }
}

fn describe_request(request: &Request) -> String {
    match request {
        Request::Vote(vote) => {
            let kind = if vote.pre_vote { "pre-vote" } else { "vote" };
            format!(
                "{kind} in epoch {}? My log ends at {} in epoch {}",
                vote.epoch, vote.last_offset, vote.last_epoch
            )
        }
        Request::BeginQuorumEpoch(begin) => format!("I lead epoch {}", begin.leader_epoch),
        Request::EndQuorumEpoch(end) => format!("I resign from epoch {}", end.leader_epoch),
        Request::Fetch(fetch) => {
            format!("fetch from {} after epoch {}", fetch.fetch_offset, fetch.last_fetched_epoch)
        }
        Request::UpdateVoter(_) => "these are my addresses".to_owned(),
        other => format!("{other:?}"),
    }
}

fn describe_response(response: &Response) -> Option<String> {
    Some(match response {
        Response::Vote(vote) => if vote.vote_granted { "yes" } else { "no" }.to_owned(),
        Response::Fetch(fetch) if fetch.error.is_error() => fetch.error.name().to_owned(),
        Response::Fetch(fetch) => match fetch.diverging_epoch {
            Some(end) => format!("our logs diverge: epoch {} ends at {}", end.epoch, end.offset),
            None if fetch.records.is_empty() => format!("high watermark {}", fetch.high_watermark),
            None => format!("records, and high watermark {}", fetch.high_watermark),
        },
        _ => return None,
    })
}

impl ::scripts::World for Quorum {
    fn run(&mut self, line: &str) -> Vec<String> {
        let (command, rest) = line.split_once(' ').unwrap_or((line, ""));
        let id = || rest.parse::<i32>().unwrap();
        match command {
            "timeout" => self.time_out(id()),
            "deliver" => self.deliver(),
            "settle" => {
                self.deliver();
                self.output.clear();
            }
            "backoff" => {
                self.nodes.get_mut(&id()).unwrap().1 += 200;
                self.step(id(), Input::Tick);
            }
            "append" => {
                let epoch = self.nodes[&id()].0.epoch();
                self.step(
                    id(),
                    Input::Append { id: 0, epoch, batches: vec![vec![Bytes::from_static(b"record")]] },
                );
            }
            "isolate" => self.isolated = Some(id()),
            "heal" => self.isolated = None,
            "shut-down" => self.step(id(), Input::Shutdown),
            "status" => self.output.extend(self.nodes.iter().map(|(id, (node, _))| {
                format!(
                    "n{id}: {:?} in epoch {}, log end {}",
                    node.role(),
                    node.epoch(),
                    node.log().log_end_offset()
                )
            })),
            _ => panic!("unknown command: {line}"),
        }
        std::mem::take(&mut self.output)
    }
}

#[test]
fn quorum_matches_the_recorded_traces() {
    ::scripts::check("tests/scripts", Quorum::new);
}
