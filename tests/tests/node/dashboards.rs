//! The metrics that the panels of Grafana dashboards need, and the alert rules.

use minikafka_tests::cluster::{Cluster, Mode, Role};
use minikafka_tests::kafka_tools::run_ours;
use minikafka_tests::needs::Need;
use minikafka_tests::node::Target;
use minikafka_tests::node::ports::free_port;
use minikafka_tests::scrape::Scrape;
use minikafka_tests::wait::wait_for;

/// Three nodes with the topic `t`, and the addresses of their metrics.
fn observed_cluster() -> (Cluster, [String; 3]) {
    Need::Minikafka.require();
    let mut cluster = Cluster::prepared(&[Target::Ours; 3], &[Role::Combined; 3], Mode::KRAFT, &[]);
    let addresses = [(); 3].map(|()| format!("127.0.0.1:{}", free_port()));
    for (node, address) in cluster.nodes.iter().zip(&addresses) {
        node.set("metrics.listener", Some(&format!("http://{address}")));
    }

    cluster.format();
    cluster.start_all();
    cluster.create_assigned(1, "t", &[&[1]]);
    (cluster, addresses)
}

#[test]
fn committed_offset_and_high_watermark_give_the_lag_of_a_group() {
    let (cluster, addresses) = observed_cluster();
    for _ in 0..5 {
        cluster.produce("t", 0, "a");
    }
    let group = "say \"hi\"\n";
    let reset = ["--reset-offsets", "--to-offset", "2", "--topic", "t", "--execute", "--group", group];
    let bootstrap = cluster.node(1).bootstrap();
    let ran =
        run_ours("kafka-consumer-groups", &[&["--bootstrap-server", &bootstrap], &reset[..]].concat(), "");
    assert_eq!(ran.code, 0, "{}", ran.text);

    let scrapes = addresses.each_ref().map(|address| Scrape::of(address));
    let labels = [("group", group), ("topic", "t"), ("partition", "0")];
    let committed =
        scrapes.iter().filter_map(|scrape| scrape.find("minikafka_group_committed_offset", &labels));
    assert_eq!(Vec::from_iter(committed), [2.0]);
    // A scrape leaves out the logs of a disk that is slow at that moment.
    wait_for("the high watermark is exported", || {
        Scrape::of(&addresses[0]).find("minikafka_partition_high_watermark", &labels[1..]) == Some(5.0)
    });
}

#[test]
fn raft_metrics_tell_the_leader_from_its_followers() {
    let (cluster, addresses) = observed_cluster();
    let leader = cluster.controller();

    for (id, address) in (1..).zip(&addresses) {
        let scrape = Scrape::of(address);
        let value = |name: &str| scrape.value(&format!("kafka_server_{name}"), &[]);
        let of_all = ["raftchannelmetrics_request_total", "raftchannelmetrics_outgoing_byte_total"];
        let of_role = if id == leader {
            assert_eq!(value("raftmetrics_current_vote"), leader as f64);
            ["raftmetrics_append_records_rate", "raftmetrics_commit_latency_avg"]
        } else {
            ["raftmetrics_fetch_records_rate", "raftchannelmetrics_incoming_byte_total"]
        };
        for name in of_all.into_iter().chain(of_role) {
            assert!(value(name) > 0.0, "node {id}: {name}");
        }
        assert!((0.0..=1.0).contains(&value("kafkarequesthandlerpool_requesthandleravgidle_percent")));
    }
}

#[test]
#[ignore = "needs promtool"]
fn alert_rules_pass_their_tests() {
    Need::Promtool.require();
    let tests = minikafka_tests::setup::root().join("docker/monitoring/alerts.test.yml");

    let output = std::process::Command::new("promtool").args(["test", "rules"]).arg(tests).output().unwrap();

    let printed = [output.stdout, output.stderr].concat();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&printed));
}
