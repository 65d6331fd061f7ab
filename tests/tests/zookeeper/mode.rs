//! Clusters in ZooKeeper mode during ZooKeeper outages, session expirations and controller changes.
//!
//! The tests of replication, reassignments, failover and chaos also run in this mode: see `in_both_modes!`.

use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::Duration;

use minikafka_tests::cluster::{Cluster, Mode, Role, create_topic};
use minikafka_tests::faults::relay::Relay;
use minikafka_tests::kafka_tools::run_ours;
use minikafka_tests::needs::Need;
use minikafka_tests::node::Target;
use minikafka_tests::wait::within;
use minikafka_tests::wire::{Wire, batch};
use minikafka_tests::zookeeper::Ensemble;
use protocol::ErrorCode;
use protocol::messages::UpdateMetadataRequest;

/// The longest time until a cluster works again after ZooKeeper has returned. On a quiet machine it is a second or two.
const SOON: Duration = Duration::from_secs(20);
/// The replicas of a topic of which each broker leads a partition.
const SPREAD: &[&[usize]] = &[&[1, 2, 3], &[2, 3, 1], &[3, 1, 2]];
/// The longest wait for an answer to CreateTopics.
const AT_ONCE: Duration = Duration::from_millis(500);
/// The length of a session in the settings.
const SESSION: Duration = Duration::from_secs(2);

/// Three brokers with short sessions, not started. Leaderships do not move by themselves.
fn prepared(ensemble: Ensemble) -> Cluster {
    let extra = [
        ("broker.session.timeout.ms", "2000"),
        ("replica.lag.time.max.ms", "3000"),
        ("auto.leader.rebalance.enable", "false"),
        ("min.insync.replicas", "2"),
        ("offsets.topic.replication.factor", "3"),
    ];
    Cluster::prepared(&[Target::from_env(); 3], &[Role::Combined; 3], Mode::ZooKeeper(ensemble), &extra)
}

fn wait_soon(what: &str, is_so: impl FnMut() -> bool) {
    let took = within(SOON).wait_for(what, is_so);
    println!("{what} after {took:?}");
}

/// Whether a topic is created at once. Without ZooKeeper there is an error, or no answer.
fn creates(cluster: &Cluster, topic: &str) -> bool {
    cluster.brokers().into_iter().any(|id| {
        let wire = Wire::connect_within(&cluster.node(id).bootstrap(), AT_ONCE, AT_ONCE);
        let created = wire.and_then(|mut wire| create_topic(&mut wire, topic, 1, 2));
        created.is_ok_and(|error| matches!(error, ErrorCode::NONE | ErrorCode::TOPIC_ALREADY_EXISTS))
    })
}

/// Writes to the leaders of some partitions of `load`, and reads each record back. Returns the number of records.
fn load(leaders: &[(i32, String)], stop: &AtomicBool) -> usize {
    let connect = |(partition, leader): &(i32, String)| {
        (*partition, Wire::connect(leader).expect("the leader listens"))
    };
    let mut wires: Vec<(i32, Wire)> = leaders.iter().map(connect).collect();
    let mut written = 0;
    while !stop.load(Ordering::Relaxed) {
        for (partition, wire) in &mut wires {
            let sent = batch(&[format!("record {written}")]);
            let (error, offset) = wire.produce("load", *partition, sent).expect("an answer to Produce");
            assert_eq!(error, ErrorCode::NONE, "Produce to partition {partition}");
            let fetched = wire.fetch("load", *partition, offset, 1 << 20).expect("an answer to Fetch");
            assert!(
                fetched.0 == ErrorCode::NONE && !fetched.2.is_empty(),
                "{partition}, {offset}: {fetched:?}"
            );
            written += 1;
        }
        thread::sleep(Duration::from_millis(5));
    }
    written
}

/// Ends the load when it is dropped, also after a panic.
struct AtEnd<'a>(&'a AtomicBool);

impl Drop for AtEnd<'_> {
    fn drop(&mut self) {
        self.0.store(true, Ordering::Relaxed);
    }
}

/// Runs `meanwhile` under a load on these partitions of a new topic. Not one request of the load may fail.
fn under_load(cluster: &mut Cluster, partitions: &[i32], meanwhile: impl FnOnce(&mut Cluster)) {
    cluster.create_assigned(1, "load", SPREAD);
    let leader = |partition: &i32| {
        let view = cluster.wait_partition(1, "load", *partition, |view| view.isr == [1, 2, 3]);
        (*partition, cluster.node(view.leader.expect("it is in sync")).bootstrap())
    };
    let leaders: Vec<(i32, String)> = partitions.iter().map(leader).collect();
    let stop = AtomicBool::new(false);
    thread::scope(|scope| {
        let load = scope.spawn(|| load(&leaders, &stop));
        {
            let _end = AtEnd(&stop);
            meanwhile(cluster);
        }
        println!("{} records", load.join().expect("not one request fails"));
    });
}

#[test]
fn partitions_stay_available_while_zookeeper_is_down() {
    let mut cluster = prepared(Ensemble::BuiltIn);
    cluster.start_all();
    under_load(&mut cluster, &[0, 1, 2], |cluster| {
        cluster.zookeeper().kill_all();
        // ZooKeeper decides whether a session has ended, however long it was away.
        thread::sleep(3 * SESSION);
        assert!(!creates(cluster, "without"));
        cluster.zookeeper().start_all();
        wait_soon("a topic is created", || creates(cluster, "afterwards"));
    });
    // A broker dies while ZooKeeper is away, and another one after that.
    cluster.zookeeper().kill_all();
    cluster.node_mut(3).kill();
    thread::sleep(SESSION);
    cluster.zookeeper().start_all();
    let leads = |cluster: &Cluster, partition, old| {
        cluster.partition(1, "load", partition).is_some_and(|view| view.leader.is_some_and(|id| id != old))
    };
    wait_soon("another broker leads", || leads(&cluster, 2, 3));
    cluster.start_all();
    (0..3).for_each(|p| drop(cluster.wait_partition(1, "load", p, |view| view.isr == [1, 2, 3])));
    cluster.node_mut(2).kill();
    wait_soon("another broker leads", || leads(&cluster, 1, 2));
}

#[test]
#[ignore = "needs Apache ZooKeeper"]
fn clients_are_not_affected_by_the_loss_of_zookeeper_servers() {
    let mut cluster = prepared(Ensemble::Apache(3));
    cluster.start_all();
    under_load(&mut cluster, &[0, 1, 2], |cluster| {
        let first = cluster.zookeeper().leader().expect("the ensemble has a leader");
        cluster.zookeeper().kill(first);
        wait_soon("a topic is created with two servers", || creates(cluster, "two"));
        cluster.zookeeper().kill((first + 1) % 3);
        assert!(!creates(cluster, "one"));
        cluster.zookeeper().start_all();
        wait_soon("a topic is created with three servers", || creates(cluster, "three"));
    });
}

#[test]
fn a_broker_registers_again_after_its_session_expires() {
    let mut cluster = prepared(Ensemble::BuiltIn);
    let server = cluster.zookeeper().address();
    let relays = [(); 3].map(|()| Relay::start(&server));
    for (id, relay) in (1..).zip(&relays) {
        cluster.node(id).set("zookeeper.connect", Some(&format!("{}/kafka", relay.address())));
    }
    cluster.start_all();
    cluster.create_assigned(1, "t", SPREAD);
    let mut znodes = cluster.znodes();
    let controller = cluster.controller();
    let other = controller % 3 + 1;
    for (round, cut) in [other, other, controller].into_iter().enumerate() {
        let asked = cut % 3 + 1;
        let all = |view: &_| view == &[1, 2, 3];
        (0..3).for_each(|p| drop(cluster.wait_partition(asked, "t", p, |view| all(&view.isr))));
        let led = (0..3).find(|p| cluster.partition(asked, "t", *p).expect("it exists").leader == Some(cut));
        let path = format!("/brokers/ids/{cut}");
        let epoch = znodes.get(&path).expect("the broker is registered").czxid;
        relays[cut - 1].cut();
        znodes.wait(&path, |znode| znode.is_none().then_some(()));
        // The others go on without the broker.
        if let Some(led) = led {
            let view =
                cluster.wait_partition(asked, "t", led, |view| view.leader.is_some_and(|id| id != cut));
            let mut wire = cluster.wire(view.leader.expect("waited for"));
            wait_soon("a record is written", || {
                wire.produce("t", led, batch(&["x"])).expect("an answer to Produce").0 == ErrorCode::NONE
            });
        }
        relays[cut - 1].mend();
        let new = znodes.wait(&path, |znode| Some(znode?.czxid));
        assert!(new > epoch, "{new} after {epoch}");
        wait_soon("a topic is created", || creates(&cluster, &format!("after-{round}")));
    }
    for p in 0..3 {
        (1..=3).for_each(|id| drop(cluster.wait_partition(id, "t", p, |view| view.isr == [1, 2, 3])));
        cluster.wait_identical(&[1, 2, 3], "t", p);
    }
}

#[test]
fn a_controller_that_was_frozen_is_fenced_by_its_epoch() {
    let mut cluster = prepared(Ensemble::BuiltIn);
    cluster.start_all();
    cluster.create_assigned(1, "t", SPREAD);
    let mut znodes = cluster.znodes();
    let old = cluster.controller();
    let epoch = znodes.json("/controller_epoch").and_then(|epoch| epoch.as_i64()).expect("a number");
    let asked = old % 3 + 1;
    cluster.node(old).freeze();
    let led = (0..3).find(|p| SPREAD[*p as usize][0] == old).expect("each broker leads one");
    cluster.wait_partition(asked, "t", led, |view| view.leader.is_some_and(|id| id != old));
    let new = cluster.controller();
    assert_ne!(new, old);
    wait_soon("a topic is created", || creates(&cluster, "by-the-new"));
    cluster.node(old).thaw();

    for (topic, partitions, replicas) in [("t", 3, 3), ("by-the-new", 1, 2)] {
        for (p, id) in (0..partitions).flat_map(|p| [1, 2, 3].map(|id| (p, id))) {
            cluster.wait_partition(id, topic, p, |view| view.isr.len() == replicas && view.leader.is_some());
        }
    }
    assert_eq!(cluster.controller(), new);
    let refused =
        create_topic(&mut cluster.wire(old), "by-the-old", 1, 2).expect("an answer to CreateTopics");
    assert_eq!(refused, ErrorCode::NOT_CONTROLLER);
    // What the old controller has sent too late comes with its epoch.
    for id in 1..=3 {
        let late = UpdateMetadataRequest {
            controller_id: old as i32,
            controller_epoch: epoch as i32,
            broker_epoch: -1,
            ..UpdateMetadataRequest::default()
        };
        let answer = cluster.wire(id).call(8, &late).expect("an answer to UpdateMetadata");
        assert_eq!(ErrorCode(answer.error_code), ErrorCode::STALE_CONTROLLER_EPOCH, "{id}");
    }
}

/// The test plays a controller that has given up on a request, and has continued on a new connection.
#[test]
fn a_control_request_that_arrives_late_on_an_abandoned_connection_is_rejected() {
    Need::Minikafka.require();
    let mut cluster = prepared(Ensemble::BuiltIn);
    cluster.start_all();
    let request = UpdateMetadataRequest {
        controller_id: 9,
        controller_epoch: 1_000,
        broker_epoch: -1,
        ..UpdateMetadataRequest::default()
    };
    let send = |wire: &mut Wire| ErrorCode(wire.call(8, &request).expect("a response").error_code);

    let mut abandoned = cluster.wire(1);
    assert_eq!(send(&mut abandoned), ErrorCode::NONE);
    let mut current = cluster.wire(1);
    assert_eq!(send(&mut current), ErrorCode::NONE);

    assert_eq!(send(&mut abandoned), ErrorCode::REQUEST_TIMED_OUT);
    assert_eq!(send(&mut current), ErrorCode::NONE);
}

/// Runs a command of our `zookeeper-shell`, and returns its last line.
fn shell(cluster: &mut Cluster, command: &str) -> String {
    let ran = run_ours("zookeeper-shell", &[&format!("{}/kafka", cluster.zookeeper().address())], command);
    assert_eq!(ran.code, 0, "{}", ran.text);
    ran.text.lines().last().unwrap_or_default().to_owned()
}

/// The controller sends no StopReplica to a broker that is not registered.
#[test]
fn a_returning_broker_stops_leading_a_partition_that_was_reassigned() {
    let mut cluster = prepared(Ensemble::BuiltIn);
    cluster.start_all();
    let stays = cluster.controller();
    let (away, other) = (stays % 3 + 1, (stays + 1) % 3 + 1);
    cluster.create_assigned(stays, "t", &[&[away, stays]]);
    assert_eq!(cluster.produce("t", 0, "old"), 0);
    cluster.node(away).freeze();
    let mut znodes = cluster.znodes();
    znodes.wait(&format!("/brokers/ids/{away}"), |znode| znode.is_none().then_some(()));
    let order = format!(
        r#"{{"version":1,"partitions":[{{"topic":"t","partition":0,"replicas":[{stays},{other}]}}]}}"#
    );
    shell(&mut cluster, &format!("create /admin/reassign_partitions {order}"));
    znodes.wait("/admin/reassign_partitions", |znode| znode.is_none().then_some(()));
    cluster.node(away).thaw();
    cluster.wait_partition(away, "t", 0, |view| view.isr.contains(&other));
    let refused = cluster.wire(away).produce("t", 0, batch(&["lost"])).expect("an answer to Produce");
    assert_eq!(refused.0, ErrorCode::NOT_LEADER_OR_FOLLOWER);

    assert_eq!(cluster.wire(stays).delete_topic("t").expect("an answer to DeleteTopics"), ErrorCode::NONE);
    wait_soon("the topic is gone", || shell(&mut cluster, "ls /brokers/topics") == "[]");
    cluster.create_assigned(stays, "t", &[&[away, stays]]);
    assert_eq!(cluster.produce("t", 0, "new"), 0);
    cluster.wait_identical(&[away, stays], "t", 0);
}

#[test]
fn a_restarted_broker_sets_aside_a_replica_that_was_reassigned_while_it_was_down() {
    let mut cluster = prepared(Ensemble::BuiltIn);
    cluster.start_all();
    let stays = cluster.controller();
    let away = stays % 3 + 1;
    for topic in ["moved", "kept"] {
        cluster.create_assigned(stays, topic, &[&[stays, away]]);
        assert_eq!(cluster.produce(topic, 0, "old"), 0);
    }

    cluster.node_mut(away).stop();
    let plan =
        format!(r#"{{"version":1,"partitions":[{{"topic":"moved","partition":0,"replicas":[{stays}]}}]}}"#);
    shell(&mut cluster, &format!("create /admin/reassign_partitions {plan}"));
    cluster.znodes().wait("/admin/reassign_partitions", |znode| znode.is_none().then_some(()));

    cluster.node_mut(away).start();
    let exists = |folder| cluster.node(away).data().join(folder).exists();
    assert_eq!(["moved-0", "kept-0"].map(exists), [false, true]);
}

#[test]
fn partitions_cannot_be_added_to_the_topic_of_a_coordinator() {
    let cluster = Cluster::start(Target::Ours, &[Role::Combined], Mode::ZooKeeper(Ensemble::BuiltIn), &[]);
    cluster.wire(1).create_by_metadata("__consumer_offsets");

    let server = cluster.node(1).bootstrap();
    let words =
        ["--bootstrap-server", &server, "--alter", "--topic", "__consumer_offsets", "--partitions", "99"];
    let said = run_ours("kafka-topics", &words, "").text;
    assert!(said.contains("its coordinator would lose its state"), "{said}");
}

#[test]
fn changes_that_cannot_be_stored_in_znodes_fail_instead_of_hanging() {
    let extra = [
        ("authorizer.class.name", "kafka.security.authorizer.AclAuthorizer"),
        ("super.users", "User:ANONYMOUS"),
    ];
    let mut cluster =
        Cluster::start(Target::Ours, &[Role::Combined], Mode::ZooKeeper(Ensemble::BuiltIn), &extra);
    let server = cluster.node(1).bootstrap();
    let tool = |name: &str, words: &str| {
        let words: Vec<&str> = ["--bootstrap-server", &server].into_iter().chain(words.split(' ')).collect();
        run_ours(name, &words, "").text
    };
    let said = tool("kafka-acls", "--add --group team/ --allow-principal User:a --operation Read");
    assert!(said.contains("Failed to create ACL"), "{said}");
    let said =
        tool("kafka-configs", "--alter --broker 1 --add-config listener.name.s.ssl.key.password=secret");
    assert!(said.contains("cannot be encrypted"), "{said}");
    tool("kafka-configs", "--alter --user u --add-config SCRAM-SHA-256=[password=secret]");
    shell(&mut cluster, "create /config/users/u/clients\ncreate /config/users/u/clients/c");
    tool("kafka-configs", "--alter --user u --delete-config SCRAM-SHA-256");
    assert_eq!(shell(&mut cluster, "get /config/users/u"), r#"{"version":1,"config":{}}"#);
}
