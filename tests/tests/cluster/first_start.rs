//! A first cluster of three nodes, with the mistakes that people make in its properties.

mod ipv6_only;
mod unreachable;

use std::net::TcpStream;

use minikafka_tests::cluster::{Cluster, Layout, Mode, Quorum, Role, metadata};
use minikafka_tests::faults::network::Network;
use minikafka_tests::needs::Need;
use minikafka_tests::node::ports::free_port;
use minikafka_tests::node::{LOOPBACK, Node, Target, WAIT_TIMEOUT};
use minikafka_tests::wait::wait_for;
use minikafka_tests::wire::{Wire, name};
use protocol::ErrorCode;
use protocol::messages::create_topics_request::{CreatableTopic, CreatableTopicConfig};
use protocol::messages::{CreateTopicsRequest, UnregisterControllerRequest};

minikafka_tests::in_both_modes!(
    #[ignore = "needs root"]
    nodes_need_not_resolve_each_others_host_names,
    a_property_selects_kafkas_first_response_about_an_auto_created_topic,
);

fn wait_for_line(node: &Node, from: usize, text: &str) {
    node.output().wait(from, WAIT_TIMEOUT, |line| line.contains(text).then_some(())).expect(text);
}

/// The network has no name server, and the listeners have no host.
fn nodes_need_not_resolve_each_others_host_names(mode: Mode) {
    const OWN_HOST_NAME: &[&str] =
        &["unshare", "--uts", "sh", "-c", "echo server-$$ > /proc/sys/kernel/hostname && exec \"$@\"", "-"];
    Need::Root.require();
    let network = Network::new(3).expect("root can make a network");
    network.enter();
    let layout = Layout { targets: &[Target::from_env(); 3], roles: &[Role::Combined; 3], mode };
    let mut cluster = Cluster::in_network(&network, layout, &[]);
    let listeners =
        if mode == Mode::KRAFT { "PLAINTEXT://:9092,CONTROLLER://:9093" } else { "PLAINTEXT://:9092" };
    for id in 1..=3 {
        let node = cluster.node_mut(id);
        node.set_launcher(OWN_HOST_NAME);
        node.set("listeners", Some(listeners));
        node.set("advertised.listeners", Some(&format!("PLAINTEXT://{}:9092", Network::address(id))));
    }

    cluster.format();
    cluster.start_all();
    let first = cluster.controller();
    cluster.create_assigned(first, "orders", &[&[first, first % 3 + 1, (first + 1) % 3 + 1]]);
    assert_eq!(cluster.produce("orders", 0, "before"), 0);

    cluster.node_mut(first).stop();
    assert_eq!(cluster.produce("orders", 0, "after"), 1);
}

fn a_property_selects_kafkas_first_response_about_an_auto_created_topic(mode: Mode) {
    let settings = [("auto.create.topics.enable", "true"), ("auto.create.topics.wait.enable", "false")];
    let cluster = Cluster::start(Target::Ours, &[Role::Combined], mode, &settings);
    let error = if mode == Mode::KRAFT {
        ErrorCode::UNKNOWN_TOPIC_OR_PARTITION
    } else {
        ErrorCode::LEADER_NOT_AVAILABLE
    };

    assert_eq!(cluster.wire(1).metadata("orders").expect("a response"), [error]);
    cluster.wait_partition(1, "orders", 0, |view| view.leader == Some(1));
}

#[test]
fn the_client_port_refuses_connections_until_there_is_a_quorum() {
    let mut cluster = Cluster::prepared(&[Target::Ours; 2], &[Role::Combined; 2], Mode::KRAFT, &[]);
    cluster.format();
    let from = cluster.node_mut(1).spawn();

    // The client port is bound before the controller's.
    let controller = (LOOPBACK.ip(), cluster.node(1).controller_port());
    wait_for("the controller's port", || TcpStream::connect(controller).is_ok());
    let refused = TcpStream::connect(cluster.node(1).bootstrap()).expect_err("there is no quorum");
    assert_eq!(refused.kind(), std::io::ErrorKind::ConnectionRefused);

    cluster.node_mut(2).start();
    cluster.node(1).wait_ready(from);
    assert!(metadata(&mut cluster.wire(1), "orders").is_ok());
}

#[test]
fn a_brokers_file_holds_for_the_requests_that_it_forwards_to_a_dedicated_controller() {
    let roles = [Role::Controller, Role::Broker, Role::Broker];
    let mut cluster = Cluster::prepared(&[Target::Ours; 3], &roles, Mode::KRAFT, &[]);
    let own = [
        ("num.partitions", "3"),
        ("default.replication.factor", "2"),
        ("min.insync.replicas", "2"),
        ("delete.topic.enable", "false"),
    ];
    for (key, value) in own {
        cluster.node(1).set(key, None);
        cluster.node(2).set(key, Some(value));
    }
    cluster.format();
    cluster.start_all();

    let mut wire = cluster.wire(2);
    let mut create = |topic: CreatableTopic| {
        let request = CreateTopicsRequest::default().with_topics(vec![topic]).with_timeout_ms(30_000);
        let created = wire.call(7, &request).expect("a response").topics.remove(0);
        let minimum =
            created.configs.iter().flatten().find(|config| config.name.as_str() == "min.insync.replicas");
        (created.num_partitions, created.replication_factor, minimum.and_then(|config| config.value.clone()))
    };
    let by_default = CreatableTopic::default()
        .with_name(name("orders"))
        .with_num_partitions(-1)
        .with_replication_factor(-1);
    assert_eq!(create(by_default), (3, 2, Some("2".into())));

    let minimum =
        CreatableTopicConfig::default().with_name("min.insync.replicas".into()).with_value(Some("1".into()));
    let explicit =
        CreatableTopic::default().with_name(name("logs")).with_num_partitions(1).with_replication_factor(1);
    assert_eq!(create(explicit.with_configs(vec![minimum])), (1, 1, Some("1".into())));

    assert_eq!(wire.delete_topic("orders").expect("a response"), ErrorCode::TOPIC_DELETION_DISABLED);
}

/// The operator sets the value that the controller would use without any setting.
#[test]
fn an_operators_minimum_isr_stays_until_the_operator_edits_a_brokers_file() {
    let roles = [Role::Controller, Role::Broker, Role::Broker];
    let mut cluster = Cluster::prepared(&[Target::Ours; 3], &roles, Mode::KRAFT, &[]);
    for id in [2, 3] {
        cluster.node(id).set("min.insync.replicas", Some("2"));
    }
    cluster.format();
    cluster.node_mut(1).start();
    cluster.node_mut(2).start();

    let bootstrap = cluster.node(2).bootstrap();
    let configs = |words: &str| {
        let line = format!(
            "kafka-configs --bootstrap-server {bootstrap} --entity-type brokers --entity-default {words}"
        );
        let output =
            std::process::Command::new(minikafka_tests::setup::minikafka()).args(line.split(' ')).output();
        String::from_utf8(output.expect("the tool runs").stdout).expect("text")
    };
    assert!(configs("--describe").contains(" min.insync.replicas=2 "));
    configs("--alter --add-config min.insync.replicas=1");

    cluster.node_mut(3).start();
    cluster.node_mut(2).restart();

    assert!(configs("--describe").contains(" min.insync.replicas=1 "));
    wait_for_line(cluster.node(3), 0, "min.insync.replicas=1 overrides the 2 in this broker's file");

    cluster.node(2).set("min.insync.replicas", Some("3"));
    cluster.node_mut(2).restart();
    assert!(configs("--describe").contains(" min.insync.replicas=3 "));
}

/// Tutorials edit the voters of a sample file, and leave its `advertised.listeners`.
#[test]
fn a_static_quorum_ignores_wrong_advertised_addresses() {
    let roles = [Role::Combined, Role::Combined, Role::Broker];
    let mut cluster = Cluster::prepared(&[Target::Ours; 3], &roles, Mode::KRAFT, &[]);
    let closed = free_port();
    for node in [cluster.node(1), cluster.node(2)] {
        let listeners = format!("PLAINTEXT://{},CONTROLLER://{LOOPBACK}:{closed}", node.bootstrap());
        node.set("advertised.listeners", Some(&listeners));
    }

    cluster.format();
    cluster.start_all();

    cluster.create_assigned(3, "orders", &[&[1, 2, 3]]);
    assert_eq!(cluster.produce("orders", 0, "replicated"), 0);
}

/// Node 3 stays down, and the vote requests of node 2 do not reach node 1. So only node 1 can be elected.
#[test]
fn a_static_quorum_follows_a_leader_whose_listed_address_is_outdated() {
    let mut cluster = Cluster::prepared(&[Target::Ours; 3], &[Role::Combined; 3], Mode::KRAFT, &[]);
    let ports = [free_port(), cluster.node(2).controller_port(), cluster.node(3).controller_port()];
    let voters: Vec<_> = (1..).zip(ports).map(|(id, port)| format!("{id}@{LOOPBACK}:{port}")).collect();
    cluster.node(2).set("controller.quorum.voters", Some(&voters.join(",")));

    cluster.format();
    for id in [1, 2] {
        cluster.node_mut(id).spawn();
    }

    [1, 2].into_iter().for_each(|id| wait_for_line(cluster.node(id), 0, "Kafka Server started"));
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
fn a_port_that_a_waiting_broker_has_reserved_cannot_be_bound_again() {
    Need::Linux.require();
    let mut cluster = Cluster::prepared(&[Target::Ours; 3], &[Role::Combined; 3], Mode::KRAFT, &[]);
    let listeners =
        format!("PLAINTEXT://{},CONTROLLER://{LOOPBACK}:{}", cluster.node(1).bootstrap(), free_port());
    cluster.node(2).set("listeners", Some(&listeners));
    cluster.format();
    cluster.node_mut(1).spawn();
    // The broker logs this after it has reserved its ports. The controller's port opens before that.
    wait_for_line(cluster.node(1), 0, "is not registered yet");

    let (_, output) = cluster.node_mut(2).try_start().expect_err("the port is taken");

    assert!(output.contains("failed to bind") && !output.contains("egistered"), "{output}");
}

/// KAFKA-20661. One wrong address has no listener, and the other belongs to the leader.
#[test]
fn voters_elect_a_leader_after_their_wrong_addresses_are_corrected() {
    let mut cluster = Cluster::start(Target::Ours, &[Role::Combined; 3], Quorum::Dynamic(3), &[]);
    let leader = cluster.controller();
    let others = [leader % 3 + 1, (leader + 1) % 3 + 1];
    let advertise = |node: &Node, port: u16| {
        let listeners = format!("PLAINTEXT://{},CONTROLLER://{LOOPBACK}:{port}", node.bootstrap());
        node.set("advertised.listeners", Some(&listeners));
    };

    // A voter reports its address before its first fetch, and so before its broker is ready.
    for (id, wrong) in others.into_iter().zip([free_port(), cluster.node(leader).controller_port()]) {
        advertise(cluster.node(id), wrong);
        cluster.node_mut(id).restart();
    }
    for id in [leader, others[0], others[1]] {
        cluster.node_mut(id).kill();
    }

    let from = others.map(|id| {
        advertise(cluster.node(id), cluster.node(id).controller_port());
        cluster.node_mut(id).spawn()
    });
    others.into_iter().zip(from).for_each(|(id, from)| cluster.node(id).wait_ready(from));
    assert!(others.contains(&cluster.controller()));
}

#[test]
fn a_voter_that_moves_to_another_port_gets_its_new_address_stored() {
    let roles = [Role::Combined, Role::Controller, Role::Controller];
    let mut cluster = Cluster::start(Target::Ours, &roles, Quorum::Dynamic(3), &[]);
    let moved = if cluster.controller() == 2 { 3 } else { 2 };
    let port = free_port();
    for key in ["listeners", "advertised.listeners"] {
        cluster.node(moved).set(key, Some(&format!("CONTROLLER://{LOOPBACK}:{port}")));
    }
    cluster.node_mut(moved).restart();

    // DescribeQuorum would show the address of the controller's registration instead.
    let log = cluster.node(1).data().join("__cluster_metadata-0/00000000000000000000.log");
    wait_for("a voters record with the new address", || {
        let mut tool = std::process::Command::new(minikafka_tests::setup::minikafka());
        let dump = tool.args(["kafka-dump-log", "--cluster-metadata-decoder", "--files"]).arg(&log).output();
        let dump = String::from_utf8(dump.expect("the tool runs").stdout).expect("it prints text");
        dump.lines().any(|line| line.contains("KRaftVoters") && line.contains(&format!("\"port\":{port}")))
    });
}

/// KAFKA-20865.
#[test]
fn a_voter_cannot_be_unregistered() {
    let cluster = Cluster::start(Target::Ours, &[Role::Combined; 2], Mode::KRAFT, &[]);
    let controller_id = if cluster.controller() == 1 { 2 } else { 1 };

    let mut wire = Wire::connect(&cluster.node(1).bootstrap()).expect("the broker listens");
    let response = wire.call(0, &UnregisterControllerRequest { controller_id }).expect("a response");

    assert_eq!(ErrorCode(response.error_code), ErrorCode::INVALID_REQUEST);
    assert!(response.error_message.is_some_and(|message| message.ends_with("it is part of the voter set.")));
}
