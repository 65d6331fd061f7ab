//! Plays recorded exchanges with ZooKeeper 3.9.6 against the server, and compares every response. Only
//! session ids, passwords, times and the order of some lists may differ. The clock of the test jumps where
//! the recording waits.

use std::collections::{HashMap, VecDeque};

use serde_json::Value;

use super::*;

/// Requests whose responses are lists without a certain order.
const ANY_ORDER: [i32; 5] = [8, 12, 22, 103, 107];

/// What a client got: a frame, or `None` when the connection was closed.
type Got = Option<Vec<u8>>;

struct Replay {
    server: Server,
    now: Now,
    next_id: u64,
    clients: HashMap<String, ConnectionId>,
    queues: HashMap<ConnectionId, VecDeque<Got>>,
    /// The recorded session ids and passwords, and those of this server.
    ours: Vec<(Vec<u8>, Vec<u8>)>,
}

fn replaced(bytes: &[u8], from: &[u8], to: &[u8]) -> Vec<u8> {
    let (mut result, mut at) = (Vec::new(), 0);
    while at < bytes.len() {
        if bytes[at..].starts_with(from) {
            result.extend_from_slice(to);
            at += from.len();
        } else {
            result.push(bytes[at]);
            at += 1;
        }
    }
    result
}

/// Replaces the times, which are 8 bytes that begin like those of the years from 2024 to 2029.
fn without_times(bytes: &[u8]) -> Vec<u8> {
    let (mut result, mut at) = (Vec::new(), 0);
    while at < bytes.len() {
        if at + 8 <= bytes.len() && matches!(bytes[at..], [0, 0, 1, 0x8b..=0xaf, ..]) {
            result.extend_from_slice(b"TTTTTTTT");
            at += 8;
        } else {
            result.push(bytes[at]);
            at += 1;
        }
    }
    result
}

fn unhex(text: &str) -> Vec<u8> {
    let digits = (0..text.len()).step_by(2);
    digits.map(|at| u8::from_str_radix(&text[at..at + 2], 16).unwrap()).collect()
}

fn responses(list: &Value) -> Vec<Got> {
    list.as_array().unwrap().iter().map(|frame| frame.as_str().map(unhex)).collect()
}

/// The same frames in a form that does not depend on any order.
fn sorted(frames: &[Got]) -> Vec<Got> {
    let mut frames: Vec<Got> = frames.to_vec();
    frames.sort();
    frames
}

fn with_sorted_bytes(frames: &[Got]) -> Vec<Got> {
    let sorted = |frame: &Vec<u8>| {
        let mut bytes = frame.clone();
        bytes.sort_unstable();
        bytes
    };
    frames.iter().map(|frame| frame.as_ref().map(sorted)).collect()
}

impl Replay {
    fn new(settings: Settings) -> Self {
        let now = Now { wall: 1_797_500_000_000, monotonic: 0 };
        Self {
            server: Server::new(settings, Database::default(), now),
            now,
            next_id: 0,
            clients: HashMap::new(),
            queues: HashMap::new(),
            ours: Vec::new(),
        }
    }

    fn keep(&mut self, out: Output) {
        for (id, delivery) in out.deliveries {
            let got = match delivery {
                // The length is not in the recording.
                Delivery::Response(frame) | Delivery::Event(frame) => Some(frame[4..].to_vec()),
                Delivery::Close => None,
            };
            self.queues.entry(id).or_default().push_back(got);
        }
    }

    fn wait(&mut self, millis: i64) {
        let end = self.now.monotonic + millis;
        while self.now.monotonic < end {
            let step = (self.server.next_tick() - self.now.monotonic).clamp(1, end - self.now.monotonic);
            self.now = Now { wall: self.now.wall + step, monotonic: self.now.monotonic + step };
            if self.now.monotonic >= self.server.next_tick() {
                let mut out = Output::default();
                self.server.tick(self.now, &mut out);
                self.keep(out);
            }
        }
    }

    fn connect(&mut self, client: &str) {
        self.next_id += 1;
        let (id, mut out) = (ConnectionId(self.next_id), Output::default());
        self.server.open(id, "127.0.0.1:4000".parse().unwrap(), self.now, &mut out);
        self.clients.insert(client.to_owned(), id);
        self.keep(out);
    }

    /// Sends a request, and returns its opcode, or `None` if it was the first of its connection.
    fn send(&mut self, client: &str, what: &str, request: &str) -> Option<i32> {
        let request =
            self.ours.iter().fold(unhex(request), |request, (old, new)| replaced(&request, old, new));
        let comes_back = ["connect", "a comes", "a's session", "the same session"]
            .iter()
            .any(|start| what.starts_with(start));
        let is_first = comes_back || !self.clients.contains_key(client);
        if is_first {
            self.connect(client);
        }
        let opcode = (!is_first).then(|| i32::from_be_bytes(request[4..8].try_into().unwrap()));
        let mut out = Output::default();
        self.server.handle(self.clients[client], Input::Frame(request.into()), self.now, &mut out);
        self.keep(out);
        opcode
    }

    fn take(&mut self, client: &str, count: usize) -> Vec<Got> {
        let queue = self.queues.entry(self.clients[client]).or_default();
        queue.drain(..count.min(queue.len())).collect()
    }

    fn normal(&self, frames: &[Got]) -> Vec<Got> {
        let to_old = |frame: &Vec<u8>| {
            without_times(
                &self.ours.iter().fold(frame.clone(), |frame, (old, new)| replaced(&frame, new, old)),
            )
        };
        frames.iter().map(|frame| frame.as_ref().map(to_old)).collect()
    }

    /// Plays one line. The error shows the responses.
    fn play(&mut self, line: &Value) -> Result<(), String> {
        let (client, what) = (line["client"].as_str().unwrap(), line["what"].as_str().unwrap());
        self.wait(line["wait"].as_f64().map_or(1, |seconds| (seconds * 1000.0) as i64));
        let expected = responses(&line["answers"]);
        let request = line["request"].as_str();
        let opcode = request.and_then(|request| self.send(client, what, request));
        if request.is_none() {
            // What comes without a request comes by itself, some time later.
            self.wait(2_500);
        }
        let got = self.take(client, expected.len());
        if let (Some(_), None, Some(Some(old)), Some(Some(new))) =
            (request, opcode, expected.first(), got.first())
            && old[8..16] != [0; 8]
        {
            self.ours.push((old[8..16].to_vec(), new[8..16].to_vec()));
            self.ours.push((old[20..36].to_vec(), new[20..36].to_vec()));
        }
        let (want, have) = (self.normal(&expected), self.normal(&got));
        let is_list = opcode.is_some_and(|opcode| ANY_ORDER.contains(&opcode));
        let mut is_same = want == have
            || is_list && with_sorted_bytes(&want) == with_sorted_bytes(&have)
            || request.is_none() && sorted(&want) == sorted(&have);
        for (other, expected) in line["others"].as_object().into_iter().flatten() {
            let expected = responses(expected);
            let got = self.take(other, expected.len());
            is_same &= sorted(&self.normal(&expected)) == sorted(&self.normal(&got));
        }
        if is_same { Ok(()) } else { Err(format!("{what}:\n  want {want:x?}\n  have {have:x?}")) }
    }
}

fn settings(max_session_timeout: i32) -> Settings {
    Settings {
        rules: Rules::default(),
        min_session_timeout: 1000,
        max_session_timeout,
        max_client_connections: 0,
        keeps_stored_sessions: true,
        container_interval: 60_000,
        commands: None,
        super_digest: None,
        description: String::new(),
    }
}

fn replay(recording: &str, settings: Settings) {
    let mut replay = Replay::new(settings);
    let mut count = 0;
    for line in recording.lines().map(|line| serde_json::from_str::<Value>(line).unwrap()) {
        // The lengths of frames are the business of the connection.
        if line["client"].is_null() || !line["raw"].is_null() {
            continue;
        }
        count += 1;
        if let Err(difference) = replay.play(&line) {
            panic!("line {count}: {difference}");
        }
    }
    assert!(count > 10);
}

#[test]
fn every_opcode_behaves_as_in_apache_zookeeper() {
    replay(include_str!("../../testdata/3.9.6-session.jsonl"), settings(60_000));
}

#[test]
fn sessions_expire_as_in_apache_zookeeper() {
    replay(include_str!("../../testdata/3.9.6-expiry.jsonl"), settings(10_000));
}

#[test]
fn container_and_ttl_znodes_behave_as_in_apache_zookeeper() {
    let rules = Rules { extended_types: true, skip_acl: false };
    replay(
        include_str!("../../testdata/3.9.6-ttl.jsonl"),
        Settings { rules, container_interval: 500, ..settings(10_000) },
    );
}

/// A client can send anything. The server answers or closes, and goes on.
#[test]
fn corrupt_requests_never_panic() {
    let mut replay = Replay::new(settings(60_000));
    let lines = include_str!("../../testdata/3.9.6-session.jsonl").lines();
    let requests =
        lines.filter_map(|line| serde_json::from_str::<Value>(line).unwrap()["request"].as_str().map(unhex));
    let mut connect = vec![0; 45];
    connect[27] = 16;
    for request in requests {
        for at in 0..request.len() {
            let mut changed = request.clone();
            changed[at] ^= [0x01, 0x80, 0xff][at % 3];
            for frame in [request[..at].to_vec(), changed] {
                replay.connect("any");
                let inputs =
                    [Input::Frame(connect.clone().into()), Input::Frame(frame.into()), Input::Closed];
                for input in inputs {
                    let (id, now) = (replay.clients["any"], replay.now);
                    replay.server.handle(id, input, now, &mut Output::default());
                }
            }
        }
    }
    assert!(replay.server.database().tree.get("/zookeeper").is_some());
}
