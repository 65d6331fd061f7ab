//! Compares the metrics, the health and the log lines of a real node with what the test did. Only minikafka has them.

use std::collections::BTreeSet;
use std::fs;
use std::io::{Read, Write};
use std::net::TcpStream;
use std::process::Stdio;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use minikafka_tests::cluster::{Cluster, Quorum, Role};
use minikafka_tests::compare::parity;
use minikafka_tests::kafka_tools::run_ours;
use minikafka_tests::needs::Need;
use minikafka_tests::node::output::Output;
use minikafka_tests::node::ports::free_port;
use minikafka_tests::node::process::dying_with_the_test;
use minikafka_tests::node::{Node, Target, WAIT_TIMEOUT, is_ready};
use minikafka_tests::scrape::{Scrape, get};
use minikafka_tests::setup;
use minikafka_tests::wait::{until_accepted, until_ok, until_value};
use minikafka_tests::wire::http::exchange;
use minikafka_tests::wire::{Wire, batch, produce_request};
use protocol::batch::BatchBuilder;
use protocol::messages::add_partitions_to_txn_request::AddPartitionsToTxnTopic;
use protocol::messages::offset_fetch_request::OffsetFetchRequestGroup;
use protocol::messages::share_groups::describe_share_group_offsets::DescribeShareGroupOffsetsRequestGroup;
use protocol::messages::share_groups::{self};
use protocol::messages::{
    self, AddPartitionsToTxnRequest, AddRaftVoterRequest, AlterShareGroupOffsetsRequest, ApiVersionsRequest,
    ConsumerGroupHeartbeatRequest, DeleteShareGroupOffsetsRequest, DeleteTopicsRequest,
    DescribeShareGroupOffsetsRequest, FindCoordinatorRequest, GroupId, HeartbeatRequest,
    InitProducerIdRequest, OffsetFetchRequest, RemoveRaftVoterRequest, ShareAcknowledgeRequest,
    ShareFetchRequest, ShareGroupDescribeRequest, ShareGroupHeartbeatRequest, TransactionalId,
};
use protocol::{ErrorCode, StrBytes, versions};
use serde_json::Value;

/// A node with metrics, and their address. Skips the test if the target is Apache Kafka.
fn observed(extra: &[(&str, &str)]) -> (Node, String) {
    Need::Minikafka.require();
    let port = free_port();
    let listener = format!("http://127.0.0.1:{port}");
    let node = Node::prepared(Target::Ours, &[extra, &[("metrics.listener", &listener)]].concat());
    node.format_as(&["--standalone", "--release-version", "4.4"]);
    (node, format!("127.0.0.1:{port}"))
}

/// Repeats a request until the answer is as expected.
fn wait_for(address: &str, path: &str, status: u16, word: &str) -> Value {
    let answer = until_ok(&format!("{path} returns {status} with {word}"), || match get(address, path) {
        Ok(answer) if answer.status == status && answer.body.contains(word) => Ok(answer),
        other => Err(format!("{other:?}")),
    });
    assert_eq!(answer.headers["content-type"], "application/json");
    serde_json::from_str(&answer.body).expect("the body is JSON")
}

const REQUESTS: &str = "kafka_network_requestmetrics_requests_total";
const ERRORS: &str = "kafka_network_requestmetrics_errors_total";

#[test]
fn metrics_match_the_requests_that_were_sent() {
    let (node, address) = observed(&[]);
    let node = node.started();
    let mut wire = Wire::connect(&node.bootstrap()).expect("it listens");
    assert_eq!(wire.create_topic("t", 2).expect("an answer"), ErrorCode::NONE);
    assert_eq!(wire.create_topic("other", 1).expect("an answer"), ErrorCode::NONE);
    let mut bytes_in = 0;
    for n in 1..=20 {
        let records = batch(&vec![vec![b'x'; 100 * n]; n]);
        bytes_in += records.len();
        assert_eq!(wire.produce("t", 0, records).expect("an answer").0, ErrorCode::NONE);
    }
    let (error, ..) = wire.produce("t", 9, batch(&["lost"])).expect("an answer");
    assert_eq!(error, ErrorCode::UNKNOWN_TOPIC_OR_PARTITION);
    let mut bytes_out = 0;
    for _ in 0..3 {
        bytes_out += wire.fetch("t", 0, 0, 1 << 20).expect("an answer").2.len();
    }
    let heartbeat = HeartbeatRequest::default().with_member_id(StrBytes::from_static_str("nobody"));
    let code = wire.call(4, &heartbeat.with_group_id(GroupId("g".into()))).expect("one");
    assert_ne!(code.error_code, 0);

    let scrape = Scrape::of(&address);
    assert_eq!(bytes_out, 3 * bytes_in);
    let of_topic = |flow: &str, topic: &str| {
        scrape.value(&format!("kafka_server_brokertopicmetrics_{flow}_total"), &[("topic", topic)])
    };
    assert_eq!(of_topic("bytesin", "t"), bytes_in as f64);
    assert_eq!(of_topic("bytesout", "t"), bytes_out as f64);
    assert_eq!(of_topic("messagesin", "t"), (1..=20).sum::<usize>() as f64);
    assert_eq!(of_topic("totalproducerequests", "t"), 20.0);
    assert_eq!(of_topic("totalfetchrequests", "t"), 3.0);
    assert_eq!(of_topic("bytesin", "other"), 0.0);
    let all = |flow: &str| scrape.value(&format!("kafka_server_brokertopicmetrics_{flow}_total"), &[]);
    assert_eq!((all("bytesin"), all("totalproducerequests")), (bytes_in as f64, 21.0));

    let requests =
        |name: &str, version: &str| scrape.find(REQUESTS, &[("request", name), ("version", version)]);
    assert_eq!(requests("Produce", "9"), Some(21.0));
    assert_eq!(requests("Fetch", "12"), Some(3.0));
    assert_eq!(requests("CreateTopics", "7"), Some(2.0));
    assert_eq!(requests("Heartbeat", "4"), Some(1.0));
    assert_eq!(scrape.sum(REQUESTS), 27.0, "nothing else was sent");
    let count = |request: &str| {
        scrape.value("kafka_network_requestmetrics_totaltimems_count", &[("request", request)])
    };
    assert_eq!((count("Produce"), count("Fetch")), (21.0, 3.0));
    let sent = |what: &str| {
        let name = format!("kafka_network_requestmetrics_responsesendtimems_{what}");
        scrape.value(&name, &[("request", "Produce")])
    };
    // The last answer on a connection is counted only after the client has received it.
    assert!(sent("count") >= 19.0 && sent("sum") > 0.0);
    let errors = |name: &str, error: &str| scrape.find(ERRORS, &[("request", name), ("error", error)]);
    assert_eq!(errors("Produce", "NONE"), Some(20.0));
    assert_eq!(errors("Produce", "UNKNOWN_TOPIC_OR_PARTITION"), Some(1.0));
    assert_eq!(errors("CreateTopics", "NONE"), Some(2.0));
    assert_eq!(errors("Heartbeat", ErrorCode(code.error_code).name()), Some(1.0));
    assert_eq!(scrape.kind("kafka_network_requestmetrics_totaltimems"), Some("histogram"));

    let of_partition = |name: &str, partition: &str| {
        scrape.value(&format!("kafka_log_log_{name}"), &[("topic", "t"), ("partition", partition)])
    };
    assert_eq!(of_partition("size", "0"), bytes_in as f64);
    assert_eq!((of_partition("logendoffset", "0"), of_partition("logendoffset", "1")), (210.0, 0.0));
    let plain = |name: &str| scrape.value(name, &[]);
    assert_eq!(plain("kafka_server_replicamanager_partitioncount"), 3.0);
    assert_eq!(plain("kafka_server_replicamanager_leadercount"), 3.0);
    assert_eq!(plain("kafka_server_replicamanager_underreplicatedpartitions"), 0.0);
    assert_eq!(plain("kafka_server_kafkaserver_brokerstate"), 3.0);
    assert_eq!(plain("kafka_controller_kafkacontroller_activecontrollercount"), 1.0);
    assert_eq!(plain("kafka_controller_kafkacontroller_activebrokercount"), 1.0);
    assert_eq!(plain("kafka_controller_kafkacontroller_globalpartitioncount"), 3.0);
    assert_eq!(plain("kafka_server_raftmetrics_current_leader"), 1.0);
    assert!(plain("kafka_server_raftmetrics_high_watermark") > 5.0);
    assert!(plain("process_resident_memory_bytes") > 1e6 && plain("process_cpu_seconds_total") > 0.0);
    let listener = [("listener", "PLAINTEXT")];
    assert_eq!(scrape.value("kafka_server_socket_server_metrics_connection_count", &listener), 1.0);

    let delete = DeleteTopicsRequest::default()
        .with_topic_names(vec![minikafka_tests::wire::name("t")])
        .with_timeout_ms(30_000);
    assert_eq!(wire.call(5, &delete).expect("an answer").responses[0].error_code, 0);
    let scrape = Scrape::of(&address);
    assert_eq!(scrape.labelled("topic", "t"), [""; 0], "a topic that is gone has no samples");
    assert_eq!(
        scrape.value("kafka_server_brokertopicmetrics_bytesin_total", &[]),
        bytes_in as f64,
        "a counter never falls"
    );
    assert!(!node.output().text(0).contains("Completed request"), "the request log is off");
}

/// The names of Apache Kafka's metrics, from `tests/clients/java/MBeans.java`, in the form in which the JMX exporter writes them.
fn names_of_apache_kafka() -> BTreeSet<String> {
    let names = include_str!("../../testdata/mbeans-4.1.2.txt").lines();
    let written = |name: &str| {
        let name = name.trim_end_matches("PerSec").replace(['.', ' ', '-'], "_");
        name.to_lowercase()
    };
    names.map(written).collect()
}

/// Repeats a request until its coordinator is ready.
fn until_ready<T>(mut ask: impl FnMut() -> (i16, T)) -> T {
    until_accepted("the request succeeds", || {
        let (code, answer) = ask();
        (ErrorCode(code), answer)
    })
}

#[test]
fn group_and_transaction_metrics_have_kafkas_names_and_correct_values() {
    let (node, address) = observed(&[]);
    let node = node.started();
    let mut wire = Wire::connect(&node.bootstrap()).expect("it listens");
    assert_eq!(wire.create_topic("t", 1).expect("an answer"), ErrorCode::NONE);

    let id = TransactionalId(StrBytes::from_static_str("payer"));
    let find = FindCoordinatorRequest::default().with_key_type(1).with_coordinator_keys(vec![id.0.clone()]);
    let init = InitProducerIdRequest::default()
        .with_transactional_id(Some(id.clone()))
        .with_transaction_timeout_ms(60_000);
    let producer = until_ready(|| {
        wire.call(4, &find).expect("an answer");
        let answer = wire.call(4, &init).expect("an answer");
        (answer.error_code, answer)
    });
    let (producer_id, epoch) = (producer.producer_id, producer.producer_epoch);
    let mut records = BatchBuilder::new(0).producer(producer_id.0, epoch, 0).transactional(true);
    let now = SystemTime::now().duration_since(UNIX_EPOCH).expect("a clock");
    records.push_pair(now.as_millis() as i64, None, Some(b"paid"));
    let produce = produce_request("t", 0, records.build().freeze()).with_transactional_id(Some(id.clone()));
    let write = |wire: &mut Wire| {
        let answer = wire.call(9, &produce).expect("an answer");
        ErrorCode(answer.responses[0].partition_responses[0].error_code)
    };
    assert_eq!(write(&mut wire), ErrorCode::INVALID_TXN_STATE, "the partition is not in the transaction");
    let topic = AddPartitionsToTxnTopic::default()
        .with_name(minikafka_tests::wire::name("t"))
        .with_partitions(vec![0]);
    let add = AddPartitionsToTxnRequest::default()
        .with_v3_and_below_transactional_id(id.clone())
        .with_v3_and_below_producer_id(producer_id)
        .with_v3_and_below_producer_epoch(epoch)
        .with_v3_and_below_topics(vec![topic]);
    let added = wire.call(3, &add).expect("an answer").results_by_topic_v3_and_below;
    assert_eq!(added[0].results_by_partition[0].partition_error_code, 0);
    assert_eq!(write(&mut wire), ErrorCode::NONE);

    let join = ConsumerGroupHeartbeatRequest::default()
        .with_group_id(GroupId("readers".into()))
        .with_member_id("one".into())
        .with_rebalance_timeout_ms(60_000)
        .with_subscribed_topic_names(Some(vec![minikafka_tests::wire::name("t")]))
        .with_topic_partitions(Some(Vec::new()));
    let find = FindCoordinatorRequest::default().with_coordinator_keys(vec!["readers".into()]);
    until_ready(|| {
        wire.call(4, &find).expect("an answer");
        (wire.call(1, &join).expect("an answer").error_code, ())
    });

    // A scrape leaves out the logs of a disk that is slow at that moment.
    minikafka_tests::wait::wait_for("one producer is counted", || {
        Scrape::of(&address).value("kafka_server_replicamanager_produceridcount", &[]) == 1.0
    });
    let scrape = Scrape::of(&address);
    let plain = |name: &str| scrape.value(name, &[]);
    assert_eq!(plain("kafka_server_replicamanager_partitionswithlatetransactionscount"), 0.0);
    assert_eq!(plain("kafka_server_addpartitionstotxnmanager_verificationfailurerate_total"), 1.0);
    assert_eq!(plain("kafka_server_addpartitionstotxnmanager_verificationtimems_count"), 2.0);
    let markers = "kafka_coordinator_transaction_transactionmarkerchannelmanager";
    assert_eq!(plain(&format!("{markers}_unknowndestinationqueuesize")), 0.0);
    assert_eq!(plain(&format!("{markers}_logappendretryqueuesize")), 0.0);
    let groups = "kafka_server_group_coordinator_metrics";
    let of = |name: &str, label, value| scrape.value(&format!("{groups}_{name}"), &[(label, value)]);
    assert_eq!(of("group_count", "protocol", "consumer"), 1.0);
    assert_eq!(scrape.sum(&format!("{groups}_consumer_group_count")), 1.0);
    assert_eq!(of("consumer_group_count", "state", "Empty"), 0.0);

    let known = names_of_apache_kafka();
    let parts = ["_coordinator_", "transaction", "txn", "share", "producerid"];
    let ours = scrape.families().filter(|name| parts.iter().any(|part| name.contains(part)));
    let unknown: Vec<_> = ours.filter(|name| !known.contains(name.trim_end_matches("_total"))).collect();
    assert_eq!(unknown, [""; 0], "Apache Kafka has no such metrics");
}

/// `dev` has metrics by default. Its log lines can be JSON, with one line for each request.
#[test]
fn json_logging_writes_one_line_for_each_request() {
    Need::Minikafka.require();
    let mut child = dying_with_the_test(setup::minikafka())
        .args(["dev", "--port", "0", "--log-format", "json"])
        .args(["--log-level", "info,kafka.request.logger=debug"])
        .stdout(Stdio::piped())
        .spawn()
        .expect("the node's program starts");
    let output = Output::default();
    output.follow(child.stdout.take().expect("stdout is piped"));
    let address_in = |from: usize, start: &str, end: char| {
        let rest = |line: &str| {
            let at = line.find(start)? + start.len();
            line[at..].split(end).next().map(str::to_owned)
        };
        output.wait(from, WAIT_TIMEOUT, rest).expect("the line comes").1
    };
    let metrics = address_in(0, "Metrics: http://", '/');
    let bootstrap = address_in(0, "Bootstrap address: localhost:", '"');
    let mut wire = Wire::connect(&format!("127.0.0.1:{bootstrap}")).expect("it listens");
    assert_eq!(wire.create_topic("t", 1).expect("an answer"), ErrorCode::NONE);
    assert_eq!(wire.produce("t", 0, batch(&["x"])).expect("an answer").0, ErrorCode::NONE);
    assert_ne!(wire.produce("t", 7, batch(&["x"])).expect("an answer").0, ErrorCode::NONE);
    assert_eq!(Scrape::of(&metrics).value(REQUESTS, &[("request", "Produce"), ("version", "9")]), 2.0);
    let failed = |line: &str| line.contains("UNKNOWN_TOPIC_OR_PARTITION").then_some(());
    output.wait(0, WAIT_TIMEOUT, failed).expect("the request is logged");
    let pid = rustix::process::Pid::from_child(&child);
    rustix::process::kill_process(pid, rustix::process::Signal::TERM).expect("the node can be signalled");
    assert!(child.wait().expect("it ends").success());
    assert!(output.wait_end(WAIT_TIMEOUT));

    let text = output.text(0);
    let lines: Vec<Value> = text
        .lines()
        .map(|line| serde_json::from_str(line).unwrap_or_else(|e| panic!("{e}: {line}")))
        .collect();
    for line in &lines {
        let is_text = |name: &str| line[name].as_str().is_some_and(|text| !text.is_empty());
        assert!(["timestamp", "level", "target", "message"].into_iter().all(is_text), "{line}");
    }
    let requests: Vec<&Value> =
        lines.iter().filter(|line| line["target"] == "kafka.request.logger").collect();
    let [create, produce, refused] = &requests[..] else { panic!("one line for each request: {requests:?}") };
    assert_eq!((&create["api"], &create["version"]), (&"CreateTopics".into(), &7.into()));
    assert_eq!((&produce["correlation_id"], &refused["correlation_id"]), (&2.into(), &3.into()));
    for line in [produce, refused] {
        assert_eq!((&line["api"], &line["client_id"]), (&"Produce".into(), &"wire".into()));
        assert_eq!((&line["principal"], &line["topics"]), (&"User:ANONYMOUS".into(), &"t".into()));
        assert_eq!((&line["level"], &line["listener"]), (&"DEBUG".into(), &"PLAINTEXT".into()));
        assert!(line["request_bytes"].as_u64().is_some_and(|n| n > 70), "{line}");
        assert!(line["response_bytes"].as_u64().is_some_and(|n| n > 40), "{line}");
        assert!(line["total_ms"].as_f64().is_some_and(|ms| ms > 0.0), "{line}");
    }
    assert_eq!(
        (&produce["error"], &refused["error"]),
        (&"NONE".into(), &"UNKNOWN_TOPIC_OR_PARTITION".into())
    );
}

#[test]
fn traffic_and_throttling_are_counted_by_user_and_client() {
    let (node, address) = observed(&[]);
    let node = node.started();
    let mut wire = Wire::connect(&node.bootstrap()).expect("it listens");
    wire.create_topic("t", 1).expect("an answer");
    let record = batch(&[vec![b'x'; 10_000]]);
    wire.produce("t", 0, record.clone()).expect("an answer");
    let bootstrap = node.bootstrap();
    let consume = ["--bootstrap-server", &bootstrap, "--topic", "t", "--partition", "0", "--offset", "0"];
    let as_reader = ["--max-messages", "1", "--consumer-property", "client.id=a \"reader\""];
    assert_eq!(run_ours("kafka-console-consumer", &[&consume[..], &as_reader].concat(), "").code, 0);

    let quota = [
        "--bootstrap-server",
        &bootstrap,
        "--alter",
        "--client",
        "wire",
        "--add-config",
        "producer_byte_rate=100",
    ];
    assert_eq!(run_ours("kafka-configs", &quota, "").code, 0);
    let throttle_ms = wire.call(9, &produce_request("t", 0, record)).expect("an answer").throttle_time_ms;
    assert!(throttle_ms > 0);

    let scrape = Scrape::of(&address);
    let of = |client, metric| {
        scrape.value(
            &format!("minikafka_client_{metric}_total"),
            &[("user", "ANONYMOUS"), ("client_id", client)],
        )
    };
    assert!((20_000.0..20_400.0).contains(&of("wire", "produced_bytes")));
    assert!((10_000.0..10_400.0).contains(&of("a \"reader\"", "fetched_bytes")));
    assert_eq!([of("wire", "requests"), of("wire", "fetched_bytes")], [3.0, 0.0]);
    assert_eq!(of("wire", "throttled_seconds"), f64::from(throttle_ms) / 1e3);

    let line = r#"exceeds its quota principal="User:ANONYMOUS" client_id="wire" request="Produce""#;
    node.output().wait(0, WAIT_TIMEOUT, |logged| logged.contains(line).then_some(())).expect("a line");
}

#[test]
fn a_waiting_fetch_is_counted_as_remote_time() {
    use protocol::messages::FetchRequest;
    use protocol::messages::fetch_request::{FetchPartition, FetchTopic};

    let (node, address) = observed(&[]);
    let node = node.started();
    let mut wire = Wire::connect(&node.bootstrap()).expect("it listens");
    assert_eq!(wire.create_topic("t", 1).expect("an answer"), ErrorCode::NONE);
    let partition = FetchPartition::default().with_partition_max_bytes(1 << 20);
    let topic = FetchTopic::default().with_topic(minikafka_tests::wire::name("t"));
    let fetch = FetchRequest::default()
        .with_max_wait_ms(20_000)
        .with_min_bytes(1)
        .with_max_bytes(1 << 20)
        .with_session_epoch(-1)
        .with_topics(vec![topic.with_partitions(vec![partition])]);
    let waits = wire.send(12, &fetch).expect("it is sent");
    let purgatory = || {
        let name = "kafka_server_delayedoperationpurgatory_purgatorysize";
        Scrape::of(&address).value(name, &[("delayedOperation", "Fetch")])
    };
    until_value("the fetch waits", purgatory, |waiting| *waiting == 1.0);
    let mut other = Wire::connect(&node.bootstrap()).expect("it listens");
    assert_eq!(other.produce("t", 0, batch(&["x"])).expect("an answer").0, ErrorCode::NONE);
    wire.receive::<FetchRequest>(12, waits).expect("an answer");
    assert_eq!(purgatory(), 0.0);
    let scrape = Scrape::of(&address);
    let time = |kind: &str| {
        scrape.value(&format!("kafka_network_requestmetrics_{kind}timems_sum"), &[("request", "Fetch")])
    };
    assert!((time("total") - time("local") - time("remote")).abs() < 1e-6);
    assert!(time("remote") > 0.0 && time("local") > 0.0);
}

#[test]
fn the_metrics_listener_rejects_bad_requests_and_limits_connections() {
    let (node, address) = observed(&[]);
    let _node = node.started();
    let status = |request: &str| exchange(&address, request.as_bytes()).expect("an answer").status;
    assert_eq!(status("GET / HTTP/1.1\r\nHost: x\r\n\r\n"), 404);
    assert_eq!(status("POST /metrics HTTP/1.1\r\nHost: x\r\nContent-Length: 0\r\n\r\n"), 405);
    assert_eq!(status("GET /metrics?x=1 HTTP/1.0\r\n\r\n"), 200);
    assert_eq!(status("nonsense\r\n\r\n"), 400);
    assert_eq!(status(&format!("GET /metrics HTTP/1.1\r\nX: {}\r\n\r\n", "x".repeat(20_000))), 431);
    let many: String = (0..200).map(|n| format!("X-{n}: y\r\n")).collect();
    assert_eq!(status(&format!("GET /metrics HTTP/1.1\r\n{many}\r\n")), 431);
    let head = exchange(&address, b"HEAD /health/live HTTP/1.1\r\nHost: x\r\n\r\n").expect("an answer");
    assert_eq!((head.status, &*head.body), (200, ""));

    // Idle connections within the limit stay open for a while. Further ones are closed at once.
    let idle: Vec<TcpStream> = (0..100).map(|_| TcpStream::connect(&address).expect("it listens")).collect();
    let closed = idle.iter().rev().take(30).filter(|stream| {
        stream.set_read_timeout(Some(Duration::from_secs(30))).expect("a socket takes a timeout");
        let mut stream: &TcpStream = stream;
        !matches!(stream.read(&mut [0; 1]), Err(e) if e.kind() == std::io::ErrorKind::WouldBlock)
    });
    assert_eq!(closed.count(), 30);
    drop(idle);
    wait_for(&address, "/health/live", 200, "live");
}

/// One of the partition's files is a named pipe, so its log cannot be loaded until the test writes to it.
#[test]
fn a_node_is_not_ready_while_it_loads_its_logs() {
    let (mut node, address) = observed(&[]);
    node.start();
    let mut wire = Wire::connect(&node.bootstrap()).expect("it listens");
    assert_eq!(wire.create_topic("t", 1).expect("an answer"), ErrorCode::NONE);
    assert_eq!(wire.produce("t", 0, batch(&["x"])).expect("an answer").0, ErrorCode::NONE);
    wait_for(&address, "/health/ready", 200, "\"ready\"");
    node.stop();
    assert!(get(&address, "/health/ready").is_err(), "nobody answers for a node that has stopped");

    let held = node.data().join("t-0/leader-epoch-checkpoint");
    let text = fs::read(&held).expect("the node keeps leader epochs");
    fs::remove_file(&held).expect("it can be removed");
    let made = std::process::Command::new("mkfifo").arg(&held).status().expect("mkfifo runs");
    assert!(made.success());
    let from = node.spawn();
    let verdict = wait_for(&address, "/health/ready", 503, "loading logs");
    assert_eq!(verdict["status"], "not ready");
    assert_eq!(get(&address, "/health/live").expect("an answer").status, 200, "slow is not dead");
    assert_eq!(Scrape::of(&address).value("kafka_server_kafkaserver_brokerstate", &[]), 1.0);
    fs::OpenOptions::new().write(true).open(&held).and_then(|mut f| f.write_all(&text)).expect("it is read");
    node.output()
        .wait(from, WAIT_TIMEOUT, |line| is_ready(line).then_some(()))
        .expect("the node starts once it can");
    wait_for(&address, "/health/ready", 200, "\"ready\"");
    assert!(!Scrape::of(&address).labelled("topic", "t").is_empty());
}

#[test]
fn a_node_with_a_failed_log_directory_is_not_ready() {
    let second = tempfile::tempdir().expect("a temporary directory");
    let first = tempfile::tempdir().expect("a temporary directory");
    let path = |dir: &tempfile::TempDir, name: &str| dir.path().join(name);
    let dirs = format!("{},{}", path(&first, "a").display(), path(&second, "b").display());
    let metadata_dir = path(&first, "m").display().to_string();
    let extra = [("log.dirs", &*dirs), ("metadata.log.dir", &*metadata_dir)];
    let (mut node, address) = observed(&extra);
    node.start();
    wait_for(&address, "/health/ready", 200, "\"ready\"");
    // The test replaces the directory by a file, so every new file in it fails.
    fs::rename(path(&second, "b"), path(&second, "away")).expect("it can be renamed");
    fs::write(path(&second, "b"), "").expect("a file can be made");
    let mut wire = Wire::connect(&node.bootstrap()).expect("it listens");
    for n in 0..2 {
        wire.create_topic(&format!("t{n}"), 1).expect("an answer");
    }
    let verdict = wait_for(&address, "/health/ready", 503, "is offline");
    let reasons = verdict["reasons"].as_array().expect("a list").clone();
    let b = path(&second, "b").display().to_string();
    assert!(reasons.iter().any(|r| *r == *format!("log directory {b} is offline")), "{reasons:?}");
    assert_eq!(get(&address, "/health/live").expect("an answer").status, 200);
    let scrape = Scrape::of(&address);
    assert_eq!(scrape.value("kafka_log_logmanager_offlinelogdirectorycount", &[]), 1.0);
    assert_eq!(scrape.value("kafka_log_logmanager_logdirectoryoffline", &[("logDirectory", &b)]), 1.0);
    node.kill();
}

/// If a broker were not ready here, a readiness probe would take all brokers of the cluster out of service at once.
#[test]
fn a_broker_stays_ready_without_controllers() {
    Need::Minikafka.require();
    let extra = [
        ("metrics.listener", "http://127.0.0.1:0"),
        ("broker.session.timeout.ms", "500"),
        ("broker.heartbeat.interval.ms", "100"),
        ("controller.quorum.election.timeout.ms", "200"),
        ("controller.quorum.fetch.timeout.ms", "400"),
    ];
    let mut cluster = Cluster::start(Target::Ours, &[Role::Controller, Role::Broker], Quorum::Static, &extra);
    let mut wire = cluster.wire(2);
    assert_eq!(wire.create_topic("t", 1).expect("an answer"), ErrorCode::NONE);
    let address = cluster.node(2).output().wait(0, WAIT_TIMEOUT, |line| {
        let (_, rest) = line.split_once("Metrics: http://")?;
        Some(rest.split_once('/')?.0.to_owned())
    });
    let (_, address) = address.expect("the node says where its metrics are");
    wait_for(&address, "/health/ready", 200, "\"ready\"");

    cluster.node_mut(1).kill();
    let killed = Instant::now();
    while killed.elapsed() < Duration::from_secs(3) {
        assert_eq!(wire.produce("t", 0, batch(&["x"])).expect("an answer").0, ErrorCode::NONE);
        let answer = get(&address, "/health/ready").expect("an answer");
        assert_eq!(answer.status, 200, "after {:?}: {}", killed.elapsed(), answer.body);
    }
}

/// Sends requests of share groups that fail.
fn ask_for_share_groups(wire: &mut Wire) {
    let group = || GroupId("g".into());
    /// A request about the state of one partition.
    macro_rules! about_state {
        ($request:ident, $topic:path) => {{
            let mut topic = <$topic>::default();
            topic.partitions.push(Default::default());
            let mut request = messages::$request::default();
            (request.group_id, request.topics) = ("g".into(), vec![topic]);
            wire.call(0, &request).expect("an answer");
        }};
    }
    about_state!(
        InitializeShareGroupStateRequest,
        messages::initialize_share_group_state_request::InitializeStateData
    );
    about_state!(ReadShareGroupStateRequest, messages::read_share_group_state_request::ReadStateData);
    about_state!(WriteShareGroupStateRequest, share_groups::write_share_group_state::WriteStateData);
    about_state!(DeleteShareGroupStateRequest, messages::delete_share_group_state_request::DeleteStateData);
    about_state!(
        ReadShareGroupStateSummaryRequest,
        share_groups::read_share_group_state_summary::ReadStateSummaryData
    );
    let described = DescribeShareGroupOffsetsRequestGroup { group_id: "absent".to_owned(), topics: None };
    wire.call(0, &DescribeShareGroupOffsetsRequest { groups: vec![described] }).expect("an answer");
    wire.call(0, &AlterShareGroupOffsetsRequest::default().with_group_id(group())).expect("an answer");
    wire.call(0, &DeleteShareGroupOffsetsRequest::default().with_group_id(group())).expect("an answer");
    wire.call(1, &ShareGroupHeartbeatRequest::default().with_group_id(group())).expect("an answer");
    wire.call(1, &ShareGroupDescribeRequest::default().with_group_ids(vec![group()])).expect("an answer");
    let group = Some("g".to_owned());
    wire.call(1, &ShareAcknowledgeRequest { group_id: group.clone(), ..Default::default() })
        .expect("an answer");
    wire.call(1, &ShareFetchRequest { group_id: group, ..Default::default() }).expect("an answer");
}

/// These APIs have no errors on a healthy node.
const NEVER_FAIL: [&str; 4] =
    ["ListGroups", "DescribeLogDirs", "ListPartitionReassignments", "DescribeShareGroupOffsets"];

#[test]
fn error_metrics_are_recorded_for_every_supported_api() {
    let (node, address) = observed(&[]);
    let mut node = node.started();
    parity::answers(&node);
    let software = StrBytes::from_static_str("test");
    let hello = ApiVersionsRequest::default().with_client_software_name(software.clone());
    let mut wire = Wire::connect(&node.bootstrap()).expect("it listens");
    let served = wire.call(4, &hello.with_client_software_version(software)).expect("an answer").api_keys;
    // Errors of the APIs that the script does not cause.
    let too_often = vec![OffsetFetchRequestGroup::default().with_group_id(GroupId("g".into())); 102];
    let unknown_voter = AddRaftVoterRequest::default().with_voter_id(-1);
    wire.call(9, &OffsetFetchRequest::default().with_groups(too_often)).expect("an answer");
    wire.call(0, &unknown_voter).expect("an answer");
    let nameless = ConsumerGroupHeartbeatRequest::default().with_member_epoch(1);
    wire.call(0, &nameless).expect("an answer");
    wire.call(0, &RemoveRaftVoterRequest::default().with_voter_id(-1)).expect("an answer");
    ask_for_share_groups(&mut wire);
    wire.call(0, &messages::StreamsGroupHeartbeatRequest::default()).expect("an answer");
    let absent =
        messages::StreamsGroupDescribeRequest { group_ids: vec!["absent".to_owned()], ..Default::default() };
    wire.call(0, &absent).expect("an answer");
    wire.call(2, &messages::CreateDelegationTokenRequest::default()).expect("an answer");
    wire.call(2, &messages::RenewDelegationTokenRequest::default()).expect("an answer");
    wire.call(2, &messages::ExpireDelegationTokenRequest::default()).expect("an answer");
    wire.call(2, &messages::DescribeDelegationTokenRequest::default()).expect("an answer");
    let scrape = Scrape::of(&address);
    let counted = |request: &str| {
        let errors = scrape.values_of(ERRORS, "error", ("request", request));
        errors.iter().any(|error| *error != "NONE")
    };
    let names = served.iter().filter_map(|api| versions::api(api.api_key)).map(|api| api.name);
    let silent: Vec<_> = names.filter(|name| !counted(name)).collect();
    assert_eq!(silent, NEVER_FAIL, "each of the others was made to fail");
    node.stop();
}
