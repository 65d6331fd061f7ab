//! The session of a broker with ZooKeeper, and its registration there.

use std::net::TcpListener;
use std::time::{Duration, Instant};

use minikafka_tests::certificates::{Authority, STORE_PASSWORD, shown};
use minikafka_tests::cluster::{Cluster, Mode, Role};
use minikafka_tests::faults::relay::Relay;
use minikafka_tests::node::ports::free_port;
use minikafka_tests::node::{LOOPBACK, NO_SYNCS, Node, Target, WAIT_TIMEOUT};
use minikafka_tests::scrape::{self, Scrape};
use minikafka_tests::wait::until_value;
use protocol::ErrorCode;

const SHORT_SESSION: (&str, &str) = ("broker.session.timeout.ms", "2000");
const LONG_SESSION: (&str, &str) = ("broker.session.timeout.ms", "30000");

/// Brokers that are not started.
pub(crate) fn prepared(brokers: usize, extra: &[(&str, &str)]) -> Cluster {
    Cluster::prepared(&vec![Target::Ours; brokers], &vec![Role::Combined; brokers], Mode::ZOOKEEPER, extra)
}

/// Puts a relay between a broker and ZooKeeper.
pub(crate) fn behind_relay(cluster: &mut Cluster, id: usize) -> Relay {
    let relay = Relay::start(&cluster.zookeeper().address());
    cluster.node(id).set("zookeeper.connect", Some(&format!("{}/kafka", relay.address())));
    relay
}

pub(crate) fn wait_for_line(node: &Node, text: &str) {
    let found = node.output().wait(0, WAIT_TIMEOUT, |line| line.contains(text).then_some(()));
    found.unwrap_or_else(|why| panic!("no line has {text:?}: {why}"));
}

/// Waits for a status of `/health/ready`, and returns the body.
fn wait_for_health(address: &str, status: u16) -> String {
    let ask = || scrape::get(address, "/health/ready").expect("the node answers");
    until_value(&format!("/health/ready returns {status}"), ask, |answer| answer.status == status).body
}

#[test]
fn a_broker_does_not_register_in_an_emptied_zookeeper() {
    let mut cluster = prepared(1, &[SHORT_SESSION]);
    cluster.start_all();
    cluster.create_assigned(1, "t", &[&[1]]);
    assert_eq!(cluster.produce("t", 0, "first"), 0);
    cluster.zookeeper().swap_data();
    // A server refuses a client that has seen more transactions than it has.
    let mut root = cluster.zookeeper().znodes("");
    (0..100).for_each(|number| root.create(&format!("/other-{number}"), ""));
    wait_for_line(cluster.node(1), "it has no cluster id");
    assert_eq!(root.get("/kafka"), None, "nothing is written there");
    assert_eq!(cluster.produce("t", 0, "second"), 1);

    cluster.zookeeper().swap_data();
    cluster.znodes().create("/brokers/topics/later", r#"{"version":1,"partitions":{"0":[1]}}"#);
    assert_eq!(cluster.produce("later", 0, "first"), 0);
    assert_eq!(cluster.produce("t", 0, "third"), 2);
}

#[test]
fn a_broker_whose_znode_is_deleted_registers_again() {
    // A write that waits for its sync can fail when the broker is deposed, and the retry would then be a duplicate.
    let mut cluster = prepared(1, &[LONG_SESSION, NO_SYNCS]);
    cluster.start_all();
    cluster.create_assigned(1, "t", &[&[1]]);
    let mut znodes = cluster.znodes();
    for offset in 0..2 {
        assert!(znodes.delete("/brokers/ids/1"));
        znodes.wait("/brokers/ids/1", |znode| znode.map(drop));
        assert_eq!(cluster.produce("t", 0, "x"), offset);
    }
}

/// This is what `deleteall` does. The relay keeps the broker from registering between the deletions, without ending its
/// session.
#[test]
fn the_brokers_ids_znode_is_recreated_only_while_the_cluster_id_exists() {
    let mut cluster = prepared(1, &[LONG_SESSION, NO_SYNCS]);
    let relay = behind_relay(&mut cluster, 1);
    cluster.start_all();
    cluster.create_assigned(1, "t", &[&[1]]);
    let mut znodes = cluster.znodes();
    let id = znodes.json("/cluster/id").expect("the cluster has an id");
    let delete = |paths: &[&str]| {
        relay.cut();
        paths.iter().for_each(|path| assert!(cluster.znodes().delete(path), "{path}"));
        relay.mend();
    };
    delete(&["/brokers/ids/1", "/brokers/ids"]);
    znodes.wait("/brokers/ids/1", |znode| znode.map(drop));
    assert_eq!(cluster.produce("t", 0, "x"), 0);

    delete(&["/cluster/id", "/brokers/ids/1", "/brokers/ids"]);
    wait_for_line(cluster.node(1), "it has no cluster id");
    assert_eq!(znodes.get("/brokers/ids"), None, "nothing is written there");
    znodes.create("/cluster/id", &id.to_string());
    znodes.wait("/brokers/ids/1", |znode| znode.map(drop));
    assert_eq!(cluster.produce("t", 0, "x"), 1);
}

#[test]
fn health_and_metrics_show_the_zookeeper_session_state() {
    let address = format!("{LOOPBACK}:{}", free_port());
    let mut cluster = prepared(1, &[SHORT_SESSION, ("metrics.listener", &format!("http://{address}"))]);
    let relay = behind_relay(&mut cluster, 1);
    cluster.start_all();
    let metric = |name: &str, labels: &[(&str, &str)]| {
        Scrape::of(&address).value(&format!("kafka_server_sessionexpirelistener_{name}"), labels)
    };
    assert!(wait_for_health(&address, 200).contains(r#""zookeeper":"CONNECTED""#));
    relay.cut();
    wait_for_line(cluster.node(1), &format!("The ZooKeeper server {} cannot be reached", relay.address()));
    let body = wait_for_health(&address, 503);
    assert!(body.contains("no session with ZooKeeper") && body.contains("CONNECTING"), "{body}");
    assert_eq!(metric("sessionstate", &[("state", "CONNECTING")]), 1.0);
    cluster.znodes().wait("/brokers/ids/1", |znode| znode.is_none().then_some(()));
    relay.mend();
    wait_for_line(cluster.node(1), "It has registered again");
    wait_for_health(&address, 200);
    assert_eq!(metric("sessionstate", &[("state", "CONNECTED")]), 1.0);
    assert!(metric("zookeeperexpires_total", &[]) >= 1.0 && metric("zookeeperdisconnects_total", &[]) >= 1.0);
}

#[test]
fn a_second_broker_with_the_same_id_and_address_is_refused() {
    let mut cluster = prepared(2, &[LONG_SESSION]);
    cluster.node_mut(1).start();
    let epoch = |cluster: &Cluster| cluster.znodes().get("/brokers/ids/1").map(|znode| znode.czxid);
    let before = epoch(&cluster);
    cluster.node(2).set("broker.id", Some("1"));
    cluster
        .node(2)
        .set("advertised.listeners", Some(&format!("PLAINTEXT://{}", cluster.node(1).bootstrap())));
    let (_, said) = cluster.node_mut(2).try_start().expect_err("the copy ends");
    assert!(said.contains("another broker with the id 1 is running at"), "{said}");
    assert_eq!(epoch(&cluster), before);
}

/// If the backoff kept doubling, the ninth attempt would come after the session has expired.
#[test]
fn the_reconnect_backoff_stays_short() {
    let mut cluster = prepared(1, &[LONG_SESSION]);
    let closing = TcpListener::bind((LOOPBACK.ip(), 0)).expect("a port is free");
    cluster.node(1).set("zookeeper.connect", Some(&closing.local_addr().expect("it is bound").to_string()));
    let (attempt, attempts) = std::sync::mpsc::channel();
    std::thread::spawn(move || closing.incoming().try_for_each(|_| attempt.send(Instant::now())));
    cluster.node_mut(1).spawn();
    let times = [(); 9].map(|()| attempts.recv_timeout(WAIT_TIMEOUT).expect("another attempt"));
    let took = times[8] - times[0];
    assert!((2..15).contains(&took.as_secs()), "{took:?}");
}

#[test]
fn an_existing_chroot_needs_no_permissions_on_the_root() {
    let mut cluster = prepared(1, &[]);
    let mut root = cluster.zookeeper().znodes("");
    root.create("/kafka", "");
    root.make_read_only("/");
    cluster.start_all();
    assert_eq!(cluster.wire(1).create_topic("t", 1).expect("an answer"), ErrorCode::NONE);
}

#[test]
#[ignore = "needs openssl"]
fn liveness_probes_between_tls_brokers_cause_no_authentication_failures() {
    let authority = Authority::new();
    let (store, trusted) = (shown(&authority.issue("broker").store), shown(&authority.certificate()));
    let tls = [
        LONG_SESSION,
        ("security.inter.broker.protocol", "SSL"),
        ("ssl.client.auth", "required"),
        ("ssl.keystore.type", "PKCS12"),
        ("ssl.keystore.location", &store),
        ("ssl.keystore.password", STORE_PASSWORD),
        ("ssl.truststore.type", "PEM"),
        ("ssl.truststore.location", &trusted),
    ];
    let mut cluster = prepared(2, &tls);
    for id in 1..=2 {
        cluster.node(id).set("listeners", Some(&format!("SSL://{}", cluster.node(id).bootstrap())));
        cluster.node_mut(id).start();
    }
    // The controller and the candidate look at each other once a second.
    let failed = |line: &str| line.contains("Failed authentication").then_some(());
    assert!(cluster.node(2).output().wait(0, Duration::from_secs(3), failed).is_err());
    assert!(cluster.node(1).output().wait(0, Duration::ZERO, failed).is_err());
    assert_eq!(cluster.controller(), 1);
    cluster.node_mut(1).kill();
    wait_for_line(cluster.node(2), "Becoming the active controller");
    assert!(cluster.znodes().get("/brokers/ids/1").is_some(), "the session of the old one has not ended");
}

#[test]
fn the_controller_logs_that_a_registered_broker_is_unreachable() {
    let mut cluster = prepared(1, &[]);
    cluster.start_all();
    let address = format!("{LOOPBACK}:{}", free_port());
    let znode = format!(r#"{{"version":5,"jmx_port":-1,"endpoints":["PLAINTEXT://{address}"]}}"#);
    cluster.znodes().create("/brokers/ids/7", &znode);
    wait_for_line(cluster.node(1), &format!("The controller cannot reach broker 7 at {address}"));
}
