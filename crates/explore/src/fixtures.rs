//! Builds request logs and observations for the unit tests.

use clap::Parser;
use dev::exchange::{Consumed, Observation, Request, Written};

use crate::options::Options;

pub(crate) fn options(flags: &[&str]) -> Options {
    Options::parse_from([&["explore"], flags, &["--", "true"]].concat())
}

pub(crate) fn request(api: &str, topic: &str, offset: i64) -> Request {
    let topics = [(topic.to_owned(), [(0, offset)].into())].into();
    Request { api: api.to_owned(), client: "app".to_owned(), topics, ..Request::default() }
}

pub(crate) fn produce(topic: &str) -> Request {
    request("Produce", topic, 0)
}

pub(crate) fn commit(topic: &str, offset: i64) -> Request {
    Request { group: Some("billing".to_owned()), ..request("OffsetCommit", topic, offset) }
}

pub(crate) fn observation(requests: &[Request]) -> Observation {
    Observation { nodes: vec![1, 2, 3], requests: requests.to_vec(), ..Observation::default() }
}

/// One Produce request, which left this many records in the topic `orders`.
pub(crate) fn orders(records: i64, duplicates: i64) -> Observation {
    let written = Written { records, duplicates, is_replicated: true, ..Written::default() };
    Observation { topics: [("orders".to_owned(), written)].into(), ..observation(&[produce("orders")]) }
}

/// One offset commit, after which the group `billing` is in this state.
pub(crate) fn billing(committed: i64, members: i64) -> Observation {
    let group = Consumed {
        committed,
        members,
        is_running: members > 0,
        lag: Some(1 - committed),
        ..Consumed::default()
    };
    Observation { groups: [("billing".to_owned(), group)].into(), ..observation(&[commit("in", 1)]) }
}

/// The configuration of a property test that tries the same cases in every run.
pub(crate) fn seeded(cases: u32) -> proptest::test_runner::Config {
    let rng_seed = proptest::test_runner::RngSeed::Fixed(1);
    proptest::test_runner::Config { cases, rng_seed, failure_persistence: None, ..Default::default() }
}
