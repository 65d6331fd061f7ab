//! Cluster startup: a ready cluster serves requests without retries, temporary data is not synced, and a cluster exits
//! with its parent process.

use std::fs::File;
use std::io::{BufRead, BufReader};
use std::process::{Child, Command, Stdio};

use minikafka_tests::dev::Dev;
use minikafka_tests::node::process::{Strace, dying_with_the_test};
use minikafka_tests::setup;
use minikafka_tests::wait::wait_for;
use minikafka_tests::wire::{Wire, batch};
use protocol::messages::join_group_request::JoinGroupRequestProtocol;
use protocol::messages::{
    FindCoordinatorRequest, GroupId, InitProducerIdRequest, JoinGroupRequest, TransactionalId,
};
use protocol::{ErrorCode, StrBytes};
use serde_json::{Value, json};

use crate::links::wire;

minikafka_tests::dev_in_both_modes!(
    #[ignore = "needs strace"]
    only_a_persistent_data_directory_is_synced,
    clusters_are_usable_when_ready_and_exit_with_their_parent
);

/// The first record, join and transaction. Nothing is tried twice.
fn use_at_once(addresses: &[&str]) {
    let to = |node: i32| Wire::connect(addresses[node as usize - 1]).expect("it listens");
    let (mut bootstrap, key) = (to(3), StrBytes::from_static_str("first"));
    assert!(bootstrap.metadata("first").unwrap().iter().all(|error| *error == ErrorCode::NONE));
    let (_, leader, _) = bootstrap.partition("first", 0).unwrap();
    assert_eq!(to(leader).produce("first", 0, batch(&["first"])).unwrap(), (ErrorCode::NONE, 0));
    let mut coordinator = |key_type| {
        let request = FindCoordinatorRequest::default().with_key(key.clone()).with_key_type(key_type);
        let found = bootstrap.call(3, &request).unwrap();
        assert_eq!(found.error_code, 0, "FindCoordinator");
        to(found.node_id.0)
    };
    let join = JoinGroupRequest::default()
        .with_group_id(GroupId(key.clone()))
        .with_session_timeout_ms(30_000)
        .with_rebalance_timeout_ms(30_000)
        .with_protocol_type(key.clone())
        .with_protocols(vec![JoinGroupRequestProtocol::default().with_name(key.clone())]);
    assert_eq!(coordinator(0).call(3, &join).unwrap().error_code, 0, "JoinGroup");
    let init = InitProducerIdRequest::default()
        .with_transactional_id(Some(TransactionalId(key.clone())))
        .with_transaction_timeout_ms(30_000);
    assert_eq!(coordinator(1).call(2, &init).unwrap().error_code, 0, "InitProducerId");
}

fn only_a_persistent_data_directory_is_synced(mode: &[&str]) {
    let syncs = |kafka: Dev, topics: usize| {
        let strace = Strace::attach(kafka.child.id());
        let mut first = wire(&kafka, 1);
        (0..topics).for_each(|topic| first.create_by_metadata(&format!("topic-{topic}")));
        first.delete_topic("topic-0").unwrap();
        kafka.put("nodes/2", json!({"state": "stopped"}));
        kafka.put("nodes/2", json!({"state": "running"}));
        let calls = strace.finish().into_iter();
        calls.filter(|call| call.name.contains("sync")).map(|call| call.line).collect::<Vec<_>>()
    };
    assert_eq!(syncs(Dev::three(mode), 10), [""; 0]);
    let dir = tempfile::tempdir().unwrap();
    let kept = Dev::start(&[mode, &["--brokers", "2", "--data", dir.path().to_str().unwrap()]].concat());
    assert!(!syncs(kept, 1).is_empty());
}

/// If a follower's first fetch waited for records, it could not start to fetch another partition in the meantime.
#[test]
fn replication_of_a_new_topic_does_not_wait_for_the_long_poll_of_an_idle_topic() {
    let timers = ["replica.fetch.wait.max.ms", "replica.lag.time.max.ms", "replica.socket.timeout.ms"];
    let timers = timers.map(|key| format!("--override={key}=60000"));
    let timers = timers.each_ref().map(String::as_str);
    let kafka = Dev::three(&[&timers[..], &["--override=num.partitions=3"]].concat());
    let mut first = wire(&kafka, 1);
    first.create_by_metadata("idle");
    first.create_by_metadata("second");
    let mut leader = wire(&kafka, first.partition("second", 0).unwrap().1.into());
    assert_eq!(leader.produce("second", 0, batch(&["first"])).unwrap(), (ErrorCode::NONE, 0));
}

/// Is killed when the test ends in any way.
struct Owned(Child);

impl Drop for Owned {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// `MINIKAFKA_TEST_CLUSTERS` sets the number of clusters.
fn clusters_are_usable_when_ready_and_exit_with_their_parent(mode: &[&str]) {
    let count = std::env::var("MINIKAFKA_TEST_CLUSTERS").map_or(4, |count| count.parse().unwrap());
    // Only this process has the other end of the clusters' standard input.
    let mut parent = Owned(dying_with_the_test("sleep").arg("600").stdout(Stdio::piped()).spawn().unwrap());
    let input = std::os::fd::OwnedFd::from(parent.0.stdout.take().unwrap());
    let temporary = tempfile::tempdir().unwrap();
    let logs = tempfile::tempdir().unwrap();
    let log = |number: usize| logs.path().join(number.to_string());
    let start = |number| {
        let mut dev = Command::new(setup::minikafka());
        dev.args(["dev", "--brokers", "3", "--port", "0", "--host", "127.0.0.1"]).args(mode);
        dev.args(["--ready-json", "--until-stdin-closes"]).env("TMPDIR", temporary.path());
        dev.stdin(input.try_clone().unwrap()).stdout(Stdio::piped());
        Owned(dev.stderr(File::create(log(number)).unwrap()).spawn().unwrap())
    };
    let mut clusters: Vec<Owned> = (0..count).map(start).collect();
    std::thread::scope(|scope| {
        let users = clusters.iter_mut().map(|cluster| {
            scope.spawn(|| {
                let line = BufReader::new(cluster.0.stdout.take().unwrap()).lines().next().unwrap().unwrap();
                let ready: Value = serde_json::from_str(&line).unwrap();
                use_at_once(&ready["bootstrap"].as_str().unwrap().split(',').collect::<Vec<_>>());
            })
        });
        for (number, user) in users.collect::<Vec<_>>().into_iter().enumerate() {
            assert!(user.join().is_ok(), "{}", std::fs::read_to_string(log(number)).unwrap());
        }
    });
    drop(parent);
    wait_for("all have ended", || clusters.iter_mut().all(|cluster| cluster.0.try_wait().unwrap().is_some()));
    assert_eq!(std::fs::read_dir(temporary.path()).unwrap().count(), 0, "their data is gone");
}
