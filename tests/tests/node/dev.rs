//! Tests `minikafka dev`: how it keeps its data, how soon a cluster of several brokers is ready, and its dashboard.

use std::fs;
use std::path::Path;
use std::time::{Duration, Instant};

use minikafka_tests::dev::Dev;
use minikafka_tests::kafka_tools::run_ours;
use minikafka_tests::needs::Need;
use minikafka_tests::node::WAIT_TIMEOUT;
use minikafka_tests::scrape::Scrape;
use minikafka_tests::wait::{until_value, within};
use minikafka_tests::wire::http::exchange;
use minikafka_tests::wire::{Wire, batch};
use protocol::ErrorCode;
use serde_json::Value;

/// The offset up to which the metadata log is on the disk, from the file next to the log. `None` if
/// the log is never synced.
fn synced_end(dir: &Path) -> Option<i64> {
    let path = dir.join("__cluster_metadata-0/recovery-point-offset-checkpoint");
    let text = fs::read_to_string(path).ok()?;
    text.split_whitespace().last()?.parse().ok()
}

/// The directory below the parent, and the arguments and the environment that select it.
type Start<'a> = (&'a str, &'a [&'a str], &'a [(&'a str, &'a str)]);

/// The metadata log in a persistent data directory must be synced, however that directory was configured.
#[test]
fn a_persistent_metadata_log_is_synced() {
    Need::Minikafka.require();
    let parent = tempfile::tempdir().expect("a temporary directory");
    let path = |name: &str| parent.path().join(name).display().to_string();
    let by_option = path("option");
    let by_override = format!("log.dirs={}", path("override"));
    let by_environment = path("environment");
    let starts: [Start<'_>; 3] = [
        // Here each node has its own directory.
        ("option/1", &["--data", &by_option], &[]),
        ("override", &["--override", &by_override], &[]),
        ("environment", &[], &[("KAFKA_LOG_DIRS", &by_environment)]),
    ];
    for (name, words, environment) in starts {
        for _ in 0..2 {
            let dev = Dev::spawn(words, environment);
            let mut wire = Wire::connect(&dev.wait_for_brokers()[0]).expect("it listens");
            wire.create_by_metadata("kept");
            let end = synced_end(&parent.path().join(name));
            assert!(end.is_some_and(|end| end > 0), "{name}: {end:?}");
            dev.stop();
        }
    }
}

#[test]
fn data_is_kept_when_the_number_of_brokers_changes() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let data = dir.path().display().to_string();
    for (at, options) in
        [&[][..], &["--brokers", "3"], &["--brokers", "1"], &["--brokers", "2"], &[]].iter().enumerate()
    {
        let dev = Dev::spawn(&[&["--data", &data][..], *options].concat(), &[]);
        let mut wire = Wire::connect(&dev.wait_for_brokers()[0]).expect("it listens");
        if at == 0 {
            assert_eq!(wire.create_topic("kept", 1).expect("an answer"), ErrorCode::NONE);
        }
        // The first address belongs to node 1, which has the topic.
        let write = || wire.produce("kept", 0, batch(&["value"])).expect("an answer");
        let wait = within(Duration::from_secs(10));
        let produced = wait
            .until_value(&format!("Produce with {options:?}"), write, |(error, _)| *error == ErrorCode::NONE);
        assert_eq!(produced, (ErrorCode::NONE, at as i64), "{options:?}");
        dev.stop();
    }
}

/// The first broker shuts down last, so it has all acknowledged records of every topic with a replica on it.
#[test]
fn a_stopped_cluster_of_three_brokers_can_restart_with_one() {
    Need::Minikafka.require();
    for _ in 0..4 {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let data = dir.path().display().to_string();
        let dev = Dev::spawn(&["--data", &data, "--brokers", "3"], &[]);
        let brokers = dev.wait_for_brokers();
        let topics: Vec<String> = (0..6).map(|n| format!("topic-{n}")).collect();
        let mut wire = Wire::connect(&brokers[0]).expect("it listens");
        for topic in &topics {
            wire.create_by_metadata(topic);
        }
        dev.stop();
        let dev = Dev::spawn(&["--data", &data, "--brokers", "1"], &[]);
        let mut wire = Wire::connect(&dev.wait_for_brokers()[0]).expect("it listens");
        for topic in &topics {
            let write = || wire.produce(topic, 0, batch(&["value"])).expect("an answer").0;
            until_value(&format!("{topic} has a leader"), write, |error| *error == ErrorCode::NONE);
        }
        dev.stop();
    }
}

/// After all brokers were killed, a start without some of them is refused, because they may have the newest records.
#[test]
fn a_restart_with_fewer_brokers_is_refused_after_a_kill() {
    Need::Minikafka.require();
    let dir = tempfile::tempdir().expect("a temporary directory");
    let data = dir.path().display().to_string();
    let dev = Dev::spawn(&["--data", &data, "--brokers", "2"], &[]);
    let mut wire = Wire::connect(&dev.wait_for_brokers()[0]).expect("it listens");
    wire.create_by_metadata("kept");
    drop(dev);
    let refused = |line: &str| line.contains("with --brokers 2").then_some(());
    let dev = Dev::spawn(&["--data", &data, "--brokers", "1"], &[]);
    dev.output.wait(0, WAIT_TIMEOUT, refused).expect("it names the remedy");
    drop(dev);
    let dev = Dev::spawn(&["--data", &data], &[]);
    dev.wait_for_brokers();
    dev.stop();
    let dev = Dev::spawn(&["--data", &data, "--brokers", "1"], &[]);
    dev.wait_for_brokers();
    dev.stop();
}

#[test]
fn the_address_of_the_built_in_zookeeper_is_printed() {
    Need::Minikafka.require();
    let kafka = Dev::three(&["--zookeeper"]);
    let logged = |line: &str| Some(line.split_once("ZooKeeper address: ")?.1.split(' ').next()?.to_owned());
    let (_, address) = kafka.output.wait(0, WAIT_TIMEOUT, logged).expect("the log names the address");
    assert_eq!(kafka.ready["zookeeper"], address);
    let listed = run_ours("zookeeper-shell", &[&address], "ls /brokers/ids");
    assert_eq!(listed.text.lines().last(), Some("[1, 2, 3]"));
    assert!(Dev::start(&[]).ready["zookeeper"].is_null());
}

/// ZooKeeper's data still contains the sessions of the killed brokers. A restart on other ports must not wait for them
/// to expire.
#[test]
fn a_restart_after_a_kill_does_not_wait_for_old_zookeeper_sessions() {
    Need::Minikafka.require();
    let dir = tempfile::tempdir().expect("a temporary directory");
    let data = dir.path().display().to_string();
    let session = "zookeeper.session.timeout.ms=60000";
    let words = ["--zookeeper", "--data", &data, "--brokers", "2", "--override", session];
    let dev = Dev::spawn(&words, &[]);
    Wire::connect(&dev.wait_for_brokers()[0]).expect("it listens").create_by_metadata("kept");
    drop(dev);
    let began = Instant::now();
    let dev = Dev::spawn(&words, &[]);
    let mut wire = Wire::connect(&dev.wait_for_brokers()[0]).expect("it listens");
    assert!(began.elapsed().as_secs() < 30, "{}", dev.output.tail());
    assert!(wire.all_topics().expect("an answer").contains_key("kept"));
    dev.stop();
}

/// Three brokers must be ready without waiting for any timeout. The time is only printed, because
/// it depends on the machine.
#[test]
fn three_brokers_are_ready_without_waiting_for_a_timeout() {
    Need::Minikafka.require();
    let began = Instant::now();
    let dev = Dev::spawn(&["--brokers", "3"], &[]);
    let brokers = dev.wait_for_brokers();
    println!("ready after {:?}", began.elapsed());
    let mut wire = Wire::connect(&brokers[0]).expect("it listens");
    wire.create_by_metadata("first");
    // Like a client, the test retries while the leader does not know the topic yet.
    let takes = |broker: &String| {
        let mut wire = Wire::connect(broker).expect("it listens");
        wire.produce("first", 0, batch(&["value"])).expect("an answer to Produce").0 == ErrorCode::NONE
    };
    while !brokers.iter().any(takes) {
        assert!(began.elapsed() < WAIT_TIMEOUT, "no broker takes a record");
    }
    println!("the first record is acknowledged after {:?}", began.elapsed());
    assert!(!dev.output.text(0).contains("cannot be reached"), "{}", dev.output.tail());
    dev.stop();
}

/// The dashboard is served on the port that Kafka clients use. `dev/dashboard.rs` tests it in a real browser.
#[test]
fn the_dashboard_rejects_foreign_host_headers_and_post_requests() {
    Need::Minikafka.require();
    let dev = Dev::spawn(&[], &[]);
    let brokers = dev.wait_for_brokers();
    let own = exchange(&brokers[0], b"GET / HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n");
    assert!(own.expect("an answer").body.contains("<title>minikafka</title>"));
    let foreign = exchange(&brokers[0], b"GET / HTTP/1.1\r\nHost: a.example\r\nConnection: close\r\n\r\n");
    assert_eq!(foreign.expect("an answer").status, 403, "another site gets nothing");
    let post = exchange(&brokers[0], b"POST / HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n");
    assert_eq!(post.expect("an answer").status, 405, "only /v1 changes something");
}

/// What the page gets at this path.
fn look(broker: &str, path: &str) -> Value {
    let request = format!("GET {path} HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n");
    let answer = exchange(broker, request.as_bytes()).expect("an answer");
    serde_json::from_str(&answer.body).unwrap_or_else(|error| panic!("{error}: {answer:?}"))
}

/// A node can cache only 1,000 fetch sessions, which must remain available to Kafka clients.
#[test]
fn the_dashboard_opens_no_fetch_sessions() {
    Need::Minikafka.require();
    // Without access to the control API, the dashboard reads as a Kafka client.
    let authorizer =
        "--override=authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer";
    let dev = Dev::spawn(&[authorizer, "--override=allow.everyone.if.no.acl.found=true"], &[]);
    let broker = dev.wait_for_brokers().remove(0);
    let mut wire = Wire::connect(&broker).expect("a connection");
    wire.create_topic("orders", 1).expect("an answer");
    wire.produce("orders", 0, batch(&["value"])).expect("an answer");
    assert!(look(&broker, "/page/api/records?topic=orders").to_string().contains("\"offset\":0"));
    let address = |line: &str| Some(line.split_once("Metrics: http://")?.1.split_once('/')?.0.to_owned());
    let (_, metrics) =
        dev.output.wait(0, WAIT_TIMEOUT, address).expect("it names the address of its metrics");
    assert_eq!(Scrape::of(&metrics).sum("kafka_server_fetchsessioncache_numincrementalfetchsessions"), 0.0);
}
