//! Faults that Apache Kafka has fixed in its tools, listed in `tests/compat/upstream/tools.md`.
//!
//! With `MINIKAFKA_TEST_TARGET=apache`, the tools are those of Apache Kafka. The cluster is always minikafka.

use minikafka_tests::cluster::{Cluster, Mode, Role};
use minikafka_tests::kafka_tools::{Tools, run_ours};
use minikafka_tests::node::Target;
use minikafka_tests::{setup, wait};
use protocol::internal_topics::offsets::{StreamsTopicInfo, Subtopology};
use protocol::messages::StreamsGroupHeartbeatRequest;
use protocol::messages::streams_group_heartbeat::Topology;

/// The name of a tool, and its class in Apache Kafka.
type Tool = (&'static str, &'static str);

const CONFIGS: Tool = ("kafka-configs", "ConfigCommand");
const GROUPS: Tool = ("kafka-consumer-groups", "consumer.group.ConsumerGroupCommand");
const REASSIGN: Tool = ("kafka-reassign-partitions", "reassign.ReassignPartitionsCommand");
const STREAMS: Tool = ("kafka-streams-groups", "streams.StreamsGroupCommand");

struct Bench {
    cluster: Cluster,
    apache: Option<Tools>,
}

impl Bench {
    /// Runs a tool, against broker 1 unless the line has an address. Any white space in the output counts as one space.
    #[track_caller]
    fn prints(&mut self, (name, class): Tool, line: &str, expected: &str) {
        let broker = self.cluster.node(1).bootstrap();
        let mut words: Vec<&str> = line.split(' ').collect();
        if !line.contains("--bootstrap") {
            words.extend(["--bootstrap-server", &broker]);
        }
        let ran = match &mut self.apache {
            Some(tools) => tools.run(&format!("org.apache.kafka.tools.{class}"), &words, ""),
            None => run_ours(name, &words, ""),
        };
        let text = ran.text.split_whitespace().collect::<Vec<_>>().join(" ");
        assert!(text.contains(expected), "{name} {line}: {text}");
    }
}

/// Broker 2 is down, and has the only replica of `half-1`. Broker 1 has two log directories.
#[test]
fn tools_work_while_a_broker_is_down() {
    let keys = [
        ("group.streams.initial.rebalance.delay.ms", "0"),
        ("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"),
        ("allow.everyone.if.no.acl.found", "true"),
    ];
    let mut cluster =
        Cluster::prepared(&[Target::Ours; 2], &[Role::Combined, Role::Broker], Mode::KRAFT, &keys);
    let data = cluster.node(1).data();
    cluster.node(1).set("log.dirs", Some(&format!("{0},{0}2", data.display())));
    cluster.format();
    cluster.start_all();
    cluster.create_assigned(1, "__consumer_offsets", &[&[1]]);
    cluster.create_assigned(1, "half", &[&[1], &[2]]);
    cluster.produce("half", 0, "one");
    let apache = (Target::from_env() != Target::Ours).then(|| Tools::of(setup::NEW_KAFKA));
    let b = &mut Bench { cluster, apache };
    b.prints(GROUPS, "--reset-offsets --group g --topic half --to-earliest --execute", "g half 1 0");
    b.prints(CONFIGS, "--alter --broker 2 --add-config log.retention.ms=7000000", "Completed");
    b.cluster.node_mut(2).stop();
    b.cluster.wait_partition(1, "half", 1, |partition| partition.leader.is_none());

    lag_is_shown_beside_an_offline_partition(b);
    only_the_reset_of_an_offline_partition_fails(b);
    an_offline_broker_can_be_reconfigured(b);
    a_logger_name_can_have_a_dollar_sign(b);
    the_current_assignment_has_log_directories(b);
    streams_groups_checks_its_options(b);
    repartition_topics_have_offsets(b);
    client_metrics_accepts_an_empty_interval(b);
    only_consumer_group_types_are_listed(b);
    group_configs_need_no_cluster_permission(b);
}

fn lag_is_shown_beside_an_offline_partition(b: &mut Bench) {
    b.prints(GROUPS, "--describe --all-groups", "g half 0 0 1 1 ");
    b.prints(GROUPS, "--describe --group g", "g half 1 0 - - ");
}

fn only_the_reset_of_an_offline_partition_fails(b: &mut Bench) {
    let reset = "--reset-offsets --group g --to-latest --execute --topic";
    b.prints(GROUPS, &format!("{reset} half"), "The partitions \"half-1\" have no leader");
    b.prints(GROUPS, &format!("{reset} half:0"), "g half 0 1");
    b.prints(GROUPS, &format!("{reset} half:7"), "UnknownTopicOrPartitionException");
}

fn an_offline_broker_can_be_reconfigured(b: &mut Bench) {
    let at = format!("--bootstrap-controller 127.0.0.1:{}", b.cluster.node(1).controller_port());
    b.prints(CONFIGS, &format!("{at} --alter --broker 2 --delete-config log.retention.ms"), "Completed");
}

fn a_logger_name_can_have_a_dollar_sign(b: &mut Bench) {
    b.prints(CONFIGS, "--alter --broker-logger 1 --add-config A$B=INFO", "Invalid broker logger(s): A$B");
}

fn the_current_assignment_has_log_directories(b: &mut Bench) {
    let data = b.cluster.node(1).data();
    let file = data.with_extension("json");
    std::fs::write(&file, r#"{"version":1,"topics":[{"topic":"half"}]}"#).expect("the file is written");
    let line = format!("--generate --broker-list 1 --topics-to-move-json-file {}", file.display());
    b.prints(REASSIGN, &line, &format!(r#""replicas":[1],"log_dirs":["{}"#, data.display()));
    b.prints(REASSIGN, &line, r#""replicas":[2],"log_dirs":["any"]"#);
}

fn streams_groups_checks_its_options(b: &mut Bench) {
    b.prints(
        STREAMS,
        "--reset-offsets --group s --to-latest --dry-run",
        "defined: --all-input-topics, --input-topic.",
    );
    b.prints(STREAMS, "--delete --group s --dry-run", "Only Option [reset-offsets] accepts");
    b.prints(STREAMS, "--describe --group s", "GroupIdNotFoundException");
}

fn repartition_topics_have_offsets(b: &mut Bench) {
    let topic = "app-repartition";
    b.cluster.create_assigned(1, "input", &[&[1]]);
    b.cluster.create_assigned(1, topic, &[&[1]]);
    b.cluster.produce(topic, 0, "one");
    b.prints(GROUPS, &format!("--reset-offsets --group app --topic {topic} --to-latest --execute"), " 0 1");
    let part = |id: &str| Subtopology { subtopology_id: id.into(), ..Subtopology::default() };
    let info = StreamsTopicInfo { name: topic.into(), ..StreamsTopicInfo::default() };
    let subtopologies = vec![
        Subtopology {
            source_topics: vec!["input".into()],
            repartition_sink_topics: vec![topic.into()],
            ..part("0")
        },
        Subtopology { repartition_source_topics: vec![info], ..part("1") },
    ];
    let join = StreamsGroupHeartbeatRequest {
        group_id: "app".into(),
        member_id: "one".into(),
        rebalance_timeout_ms: 30_000,
        topology: Some(Topology { epoch: 0, subtopologies }),
        process_id: Some("process".into()),
        active_tasks: Some(Vec::new()),
        standby_tasks: Some(Vec::new()),
        warmup_tasks: Some(Vec::new()),
        ..StreamsGroupHeartbeatRequest::default()
    };
    let mut wire = b.cluster.wire(1);
    wait::until("both tasks", || wire.call(0, &join).ok()?.active_tasks.filter(|tasks| tasks.len() == 2));
    b.prints(STREAMS, "--describe --group app --verbose", "app app-repartition 0 1 - 1 0");
}

fn client_metrics_accepts_an_empty_interval(b: &mut Bench) {
    let tool = ("kafka-client-metrics", "ClientMetricsCommand");
    b.prints(tool, "--alter --name m --interval 5000 --metrics a", "Altered");
    b.prints(tool, "--alter --name m --interval  --metrics a", "Altered");
}

fn only_consumer_group_types_are_listed(b: &mut Bench) {
    b.prints(GROUPS, "--list --type share", "Invalid types list 'share'");
}

fn group_configs_need_no_cluster_permission(b: &mut Bench) {
    let acl = "--add --allow-principal User:ANONYMOUS --operation ClusterAction --cluster";
    b.prints(("kafka-acls", "AclCommand"), acl, "Adding ACLs");
    b.prints(CONFIGS, "--describe --entity-type groups", "Dynamic configs for group g are:");
}
