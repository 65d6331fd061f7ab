//! Each fault for each API that ApiVersions lists, so that a new API cannot be forgotten.

use std::time::{Duration, Instant};

use bytes::{Bytes, BytesMut};
use minikafka_tests::dev::Dev;
use protocol::messages::*;
use protocol::request::{RequestHeader, parse_response_header};
use protocol::versions::{self, ApiKey};
use protocol::{ErrorCode, guard};
use serde_json::{Value, json};

use super::{add, hits, until, wire};
use crate::request_log::requests;

/// No handler gives this error by itself.
const CODE: ErrorCode = ErrorCode::REASSIGNMENT_IN_PROGRESS;

/// The newest version of a request, with one element in each list and one byte in each string. All other bytes are 0.
fn request(key: i16, version: i16) -> Vec<u8> {
    let mut body = vec![0; 400];
    let mut before = guard::check(key, version, &body).unwrap();
    for at in 0..300 {
        if at == before.body_len {
            break;
        }
        // A byte is a length if it makes the request a little longer. Tagged fields would take much memory. A compact length
        // of one element is 2.
        let longer = [1, 2].into_iter().find_map(|byte| {
            body[at] = byte;
            guard::check(key, version, &body).ok().filter(|now| {
                (before.body_len + 1..before.body_len + 100).contains(&now.body_len)
                    && now.decoded_bytes < before.decoded_bytes + 500
            })
        });
        match longer {
            Some(now) => before = now,
            None => body[at] = 0,
        }
    }
    if key == ApiKey::PRODUCE {
        // The acks, behind the transactional id.
        body[3] = 1;
    }
    let mut frame = BytesMut::new();
    RequestHeader::put(key, version, 7, Some("table"), &mut frame);
    [&frame, &body[..before.body_len]].concat()
}

/// The fields of a response as text.
fn shown(key: i16, version: i16, response: &[u8]) -> String {
    let (_, start) = parse_response_header(key, version, response).unwrap();
    let body = Bytes::copy_from_slice(&response[start..]);
    macro_rules! show {
        ($($key:ident => $request:ident,)+) => {
            match key {
                $(ApiKey::$key => format!("{:?}", guard::decode_response::<$request>(version, body).unwrap()),)+
                _ => panic!("API {key} is unknown"),
            }
        };
    }
    protocol::each_request!(show)
}

fn has_error(response: &str) -> bool {
    response.split("error_code: ").skip(1).any(|code| !code.starts_with('0'))
}

struct Table<'a> {
    kafka: &'a Dev,
    /// The name, the key, the version and a request of each API.
    apis: Vec<(&'static str, i16, i16, Vec<u8>)>,
}

impl Table<'_> {
    /// Sends all requests at once, each on its own connection. Returns the name of each API, its response and its time.
    fn send(&self, meanwhile: impl FnOnce()) -> Vec<(&'static str, Option<String>, Duration)> {
        std::thread::scope(|scope| {
            let send = |(name, key, version, frame): &(&'static str, i16, i16, Vec<u8>)| {
                let (mut wire, began) = (wire(self.kafka, 1), Instant::now());
                let response = wire.exchange(frame).ok();
                (*name, response.map(|response| shown(*key, *version, &response)), began.elapsed())
            };
            let threads: Vec<_> = self.apis.iter().map(|api| scope.spawn(move || send(api))).collect();
            meanwhile();
            threads.into_iter().map(|thread| thread.join().unwrap()).collect()
        })
    }

    /// Adds a rule that must hit every API once, and lets `check` judge each response and its time. A rule at `answer` may
    /// spare only requests that fail.
    fn check(&self, then: Value, at: &str, check: impl Fn(Option<&str>, Duration) -> bool) {
        let path = format!("requests?since={}", self.kafka.get("requests")["next"]);
        let rule = add(self.kafka, json!({"when": {"client": "table"}, "then": then, "at": at}));
        let mut deleted = None;
        let responses = self.send(|| {
            if then["hold"] == true {
                until(self.kafka, &path, |log| {
                    let entries = log["requests"].as_array().unwrap();
                    let held = entries.iter().filter(|entry| entry["rule"] == rule).count();
                    entries.len() == self.apis.len()
                        && entries
                            .iter()
                            .all(|entry| (entry["state"] == "waiting") == (entry["rule"] == rule))
                        && hits(self.kafka, &rule) == held
                });
                deleted = Some(self.kafka.delete("rules"));
            }
        });
        let is_slow = then["delay"].is_string() || then["throttle"].is_string();
        let hit = requests(self.kafka, &format!("rule={rule}"));
        for (name, response, took) in &responses {
            let is_right = match hit.iter().find(|entry| entry["api"] == *name) {
                Some(entry) => {
                    check(response.as_deref(), *took)
                        && (at == "arrival"
                            || is_slow
                            || then["hold"] == true
                            || entry["error"] == then["error"])
                }
                None => at == "answer" && !is_slow && response.as_deref().is_some_and(has_error),
            };
            assert!(is_right, "{then} at {at}: {name} after {took:?}: {response:?}");
        }
        assert_eq!(deleted.unwrap_or_else(|| self.kafka.delete("rules"))["rules"][0]["hits"], hit.len());
    }
}

pub(super) fn answers_each_fault(mode: &[&str]) {
    let kafka = Dev::start(mode);
    let listed = wire(&kafka, 1).call(2, &ApiVersionsRequest::default()).unwrap().api_keys;
    let row = |key, version| (versions::api(key).unwrap().name, key, version, request(key, version));
    let table =
        Table { kafka: &kafka, apis: listed.iter().map(|api| row(api.api_key, api.max_version)).collect() };
    assert!(table.apis.len() > 50);

    for (name, ..) in &table.apis {
        add(&kafka, json!({"when": {"api": name}, "then": {"error": CODE.name()}, "times": 1}));
    }
    let code = format!("error_code: {}", CODE.code());
    for (name, response, _) in table.send(|| ()) {
        assert!(response.as_ref().is_some_and(|response| response.contains(&code)), "{name}: {response:?}");
    }
    let rules = kafka.delete("rules");
    assert!(rules["rules"].as_array().unwrap().iter().all(|rule| rule["hits"] == 1), "{rules}");

    let is_served = |response: Option<&str>| response.is_some_and(|response| !response.contains(&code));
    table.check(json!({"error": CODE.name()}), "answer", |response, _| {
        response.is_some() && !is_served(response)
    });
    for at in ["arrival", "answer"] {
        table.check(json!({"delay": "100ms"}), at, |response, took| {
            is_served(response) && took.as_millis() >= 100
        });
        table.check(json!({"hold": true}), at, |response, _| is_served(response));
        table.check(json!({"close": true}), at, |response, _| response.is_none());
    }
}
