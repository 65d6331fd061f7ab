//! Checks the number of system calls on the most frequent paths. `cargo xtask bench` measures times, because a test
//! must not depend on other work on the machine.

use minikafka_tests::needs::Need;
use minikafka_tests::node::process::{Strace, tally};
use minikafka_tests::node::{NO_SYNCS, Node, Target};
use minikafka_tests::wait::until_value;
use minikafka_tests::wire::{Wire, batch};
use protocol::ErrorCode;

use crate::alone;

#[test]
#[ignore = "needs strace"]
fn an_unsynced_produce_needs_one_file_write_and_one_socket_write() {
    check_produce(&[NO_SYNCS], &[]);
}

#[test]
#[ignore = "needs strace"]
fn a_synced_produce_also_needs_one_sync_on_another_thread() {
    check_produce(&[], &["fdatasync", "futex", "sched_yield", "write"]);
}

/// `more` are the calls that each request may need besides its reads and writes.
fn check_produce(properties: &[(&str, &str)], more: &[&str]) {
    let _alone = alone();
    let mut node = Node::fresh(Target::from_env(), properties);
    let mut wire = Wire::connect(&node.bootstrap()).expect("it listens");
    wire.create_topic("hot", 1).expect("an answer");
    let records = batch(&[vec![b'x'; 16 << 10]]);
    let mut produce = |n: usize| {
        for _ in 0..n {
            let write = || wire.produce("hot", 0, records.clone()).expect("an answer").0;
            until_value("Produce", write, |error| *error == ErrorCode::NONE);
        }
    };
    produce(50);
    let strace = Strace::attach(node.pid());
    produce(200);
    let calls = strace.finish();
    let counts = tally(&calls);
    println!("200 produces of 16 KiB: {counts:?}");

    // Apache Kafka's counts are only printed, for comparison.
    Need::Minikafka.require();
    let wanted =
        ["recvfrom", "pwritev", "pwrite64", "sendto", "writev", "sendmsg", "epoll_wait", "epoll_pwait"];
    let is_wanted = |name: &&str| wanted.contains(name) || more.contains(name) || *name == "preadv2";
    let others: Vec<_> = counts.iter().filter(|(name, n)| **n >= 50 && !is_wanted(name)).collect();
    assert!(others.is_empty(), "repeats besides: {others:?}");
    let count = |names: &[&str]| names.iter().filter_map(|n| counts.get(n)).sum::<usize>();
    assert!((190..=210).contains(&count(&["pwritev", "pwrite64"])), "one write to the file each: {counts:?}");
    assert!((190..=210).contains(&count(&["sendto", "writev", "sendmsg"])), "one answer each: {counts:?}");
    assert!(count(&["recvfrom"]) <= 620, "a few reads each: {counts:?}");
    assert!(
        count(&["preadv2"]) <= 210,
        "at most one question each whether the log's end is cached: {counts:?}"
    );
    assert!(count(&["fsync", "fdatasync"]) <= 220, "at most one sync each: {counts:?}");
    node.stop();
}

#[test]
#[ignore = "needs strace"]
fn a_fetch_sends_records_with_sendfile() {
    let _alone = alone();
    let mut node = Node::fresh(Target::from_env(), &[]);
    let mut wire = Wire::connect(&node.bootstrap()).expect("it listens");
    wire.create_topic("hot", 1).expect("an answer");
    for _ in 0..20 {
        let records = batch(&[vec![b'x'; 128 << 10]]);
        let write = || wire.produce("hot", 0, records.clone()).expect("an answer").0;
        until_value("Produce", write, |error| *error == ErrorCode::NONE);
    }
    let mut fetch = |n: usize| {
        for _ in 0..n {
            let (error, _, bytes) = wire.fetch("hot", 0, 0, 1 << 20).expect("an answer");
            assert_eq!(error, ErrorCode::NONE);
            assert!(bytes.len() > 900_000, "{} bytes", bytes.len());
        }
    };
    fetch(10);
    let strace = Strace::attach(node.pid());
    fetch(100);
    let calls = strace.finish();
    let counts = tally(&calls);
    println!("100 fetches of 1 MiB: {counts:?}");

    // Apache Kafka's counts are only printed, for comparison.
    Need::Minikafka.require();
    assert!(counts.get("sendfile").is_some_and(|n| *n >= 100), "records leave by sendfile: {counts:?}");
    assert!(!counts.contains_key("pread64") && !counts.contains_key("preadv"), "nothing is read: {counts:?}");
    node.stop();
}
