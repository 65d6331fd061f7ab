//! Tests what a client notices when nodes die and return. `cargo xtask failover` measures the times. This test checks
//! only what does not depend on the speed of the machine.

mod doubt;

use std::net::SocketAddr;
use std::time::Duration;

use bytes::BytesMut;
use minikafka_tests::chaos::COMBINED;
use minikafka_tests::cluster::{Cluster, Mode, Role};
use minikafka_tests::failover::scene::{Fault, Rolled, Scene, Settings, StoodStill};
use minikafka_tests::faults::relay::Relay;
use minikafka_tests::node::ports::free_port;
use minikafka_tests::node::{LOOPBACK, Target, WAIT_TIMEOUT};
use minikafka_tests::wire::{batch, produce_request};
use net::tcp::Handshake;
use protocol::Encodable;
use protocol::messages::ApiVersionsRequest;
use protocol::request::RequestHeader;
use protocol::versions::ApiKey;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

/// A session timeout that never ends within a test.
const SESSION: &str = "60000";
/// Much longer than a failover on a busy machine, and much shorter than a session.
const LIMIT: Duration = Duration::from_secs(20);

minikafka_tests::in_both_modes!(
    a_killed_broker_fails_over_before_its_session_expires,
    a_lifeline_is_accepted_silently_and_only_with_the_nodes_own_handshake,
    a_frozen_broker_fails_over_when_its_session_expires,
    a_broker_behind_a_proxy_fails_over_only_when_its_session_expires,
    #[ignore = "needs Python"]
    a_rolling_restart_causes_no_client_errors,
);

fn a_killed_broker_fails_over_before_its_session_expires(mode: Mode) {
    let mut properties = Settings::Default.properties();
    properties.extend([("broker.session.timeout.ms", SESSION), ("replica.lag.time.max.ms", SESSION)]);
    let mut scene = Scene::start(Target::Ours, COMBINED, mode, &properties);
    // One of the brokers is also the active controller.
    for victim in scene.brokers().to_vec() {
        let mut times = StoodStill::default();
        scene.strike(victim, Fault::Kill, &mut times);
        println!("{victim}: {times:?}");
        assert!(times.led.max() < LIMIT, "what {victim} led stood still: {:?}", times.led);
        assert!(times.followed.max() < LIMIT, "what {victim} followed stood still: {:?}", times.followed);
        assert!(times.returned.max() < LIMIT, "{victim} came back late: {:?}", times.returned);
    }
}

/// Sends the claim of a lifeline with the connection's true addresses, and then another request. Returns whether the
/// first response is that to the other request.
#[tokio::main(flavor = "current_thread")]
async fn is_claim_accepted(address: SocketAddr, handshake: Handshake) -> bool {
    let mut stream = net::tcp::connect_with(address, handshake).await.unwrap();
    let plain = ApiVersionsRequest::default()
        .with_client_software_name("test".into())
        .with_client_software_version("1".into());
    let claim = format!("2 7 {} {address}", stream.local_addr().unwrap());

    for (correlation_id, request) in
        [(1, plain.clone().with_unknown_tagged_field(20_000, claim.into())), (2, plain)]
    {
        let mut frame = BytesMut::new();
        RequestHeader::put(ApiKey::API_VERSIONS, 3, correlation_id, None, &mut frame);
        request.encode(&mut frame, 3).unwrap();
        stream.write_u32(frame.len() as u32).await.unwrap();
        stream.write_all(&frame).await.unwrap();
    }

    let _size = stream.read_i32().await.unwrap();
    stream.read_i32().await.unwrap() == 2
}

/// If a node were killed before it has read a response, its kernel would reset the lifeline, which proves nothing.
fn a_lifeline_is_accepted_silently_and_only_with_the_nodes_own_handshake(mode: Mode) {
    let cluster = Cluster::start(Target::Ours, &[Role::Combined], mode, &[]);
    let address = match mode {
        Mode::KRaft(_) => format!("{LOOPBACK}:{}", cluster.node(1).controller_port()),
        Mode::ZooKeeper(_) => cluster.node(1).bootstrap(),
    };
    let address = address.parse().unwrap();

    assert!(is_claim_accepted(address, Handshake::Marked));

    // This is what arrives from a transparent proxy that keeps the source port. Only Linux can have one on loopback.
    if cfg!(target_os = "linux") {
        assert!(!is_claim_accepted(address, Handshake::Plain));
    }
}

/// Silence does not show that a process has ended. The controller and the broker both log why it was fenced.
fn a_frozen_broker_fails_over_when_its_session_expires(mode: Mode) {
    let properties = [("broker.session.timeout.ms", "4000"), ("broker.heartbeat.interval.ms", "200")];
    let cluster = Cluster::start(Target::Ours, COMBINED, mode, &properties);
    let controller = cluster.controller();
    let victim = controller % 3 + 1;
    cluster.create_assigned(controller, "orders", &[&[victim, controller]]);

    cluster.node(victim).freeze();
    cluster.wait_partition(controller, "orders", 0, |view| view.leader == Some(controller));
    cluster.node(victim).thaw();

    let (cause, own_view) = match mode {
        Mode::KRaft(_) => ("because its session has timed out", "The controller has fenced broker"),
        Mode::ZooKeeper(_) => {
            ("its ZooKeeper session has been closed or has expired", "has not heard from this node")
        }
    };
    wait_for_line(&cluster, controller, cause);
    wait_for_line(&cluster, victim, own_view);
    assert!(!cluster.node(controller).output().text(0).contains("process has ended"));
}

fn wait_for_line(cluster: &Cluster, id: usize, text: &str) {
    let found = cluster.node(id).output().wait(0, WAIT_TIMEOUT, |line| line.contains(text).then_some(()));
    assert!(found.is_ok(), "node {id} does not log {text:?}: {found:?}");
}

/// ZooKeeper still has the dead broker's registration, and does not store that it is fenced.
#[test]
fn a_killed_broker_stays_fenced_when_the_controller_moves_in_zookeeper_mode() {
    let properties = [("broker.session.timeout.ms", SESSION)];
    let mut cluster = Cluster::start(Target::Ours, COMBINED, Mode::ZOOKEEPER, &properties);
    let controller = cluster.controller();
    let (victim, successor) = (controller % 3 + 1, (controller + 1) % 3 + 1);
    cluster.create_assigned(controller, "orders", &[&[victim, successor]]);
    cluster.produce("orders", 0, "first");

    cluster.node_mut(victim).kill();
    wait_for_line(&cluster, controller, &format!("Fencing broker {victim}, because its process has ended"));
    cluster.node_mut(controller).stop();

    wait_for_line(&cluster, successor, &format!("Fencing broker {victim}, because its process has ended"));
}

/// The new controller has no connection to the broker that could close.
#[test]
fn a_broker_that_dies_before_the_new_controller_reaches_it_is_fenced_in_zookeeper_mode() {
    let properties = [("broker.session.timeout.ms", SESSION), ("socket.connection.setup.timeout.ms", "500")];
    let mut cluster = Cluster::start(Target::Ours, COMBINED, Mode::ZOOKEEPER, &properties);
    let controller = cluster.controller();
    let (victim, successor) = (controller % 3 + 1, (controller + 1) % 3 + 1);
    cluster.create_assigned(controller, "orders", &[&[victim, successor]]);
    cluster.produce("orders", 0, "first");

    cluster.node(victim).freeze();
    cluster.node_mut(controller).kill();
    wait_for_line(&cluster, successor, &format!("The controller cannot reach broker {victim}"));
    cluster.node_mut(victim).kill();

    wait_for_line(&cluster, successor, &format!("Fencing broker {victim}, because its process has ended"));
}

/// The pause ends just after the sessions would have expired.
#[test]
fn a_pause_of_the_controller_fences_no_broker() {
    let properties = [("broker.session.timeout.ms", "4000"), ("broker.heartbeat.interval.ms", "200")];
    let roles = [Role::Controller, Role::Broker, Role::Broker];
    let cluster = Cluster::start(Target::Ours, &roles, Mode::KRAFT, &properties);

    cluster.node(1).freeze();
    std::thread::sleep(Duration::from_millis(4_100));
    cluster.node(1).thaw();

    wait_for_line(&cluster, 1, "The process was paused");
    cluster.create_assigned(2, "orders", &[&[2, 3]]);
    assert!(!cluster.node(1).output().text(0).contains("Fencing broker"));
}

/// A proxy's restart looks like the end of the process, so no other node may draw that conclusion.
fn a_broker_behind_a_proxy_fails_over_only_when_its_session_expires(mode: Mode) {
    let properties = [("broker.session.timeout.ms", SESSION), ("broker.heartbeat.interval.ms", "200")];
    let roles = [Role::Combined, Role::Broker];
    let mut cluster = Cluster::prepared(&[Target::Ours; 2], &roles, mode, &properties);
    let proxies = [1, 2].map(|id| Relay::start(&cluster.node(id).bootstrap()));
    let to_controller = Relay::start(&format!("{LOOPBACK}:{}", cluster.node(1).controller_port()));
    for (id, proxy) in (1..).zip(&proxies) {
        cluster.node(id).set("advertised.listeners", Some(&format!("PLAINTEXT://{}", proxy.address())));
    }
    if !cluster.has_zookeeper() {
        cluster.node(2).set("controller.quorum.voters", Some(&format!("1@{}", to_controller.address())));
    }
    cluster.format();
    cluster.start_all();
    cluster.create_assigned(1, "orders", &[&[2, 1]]);
    cluster.produce("orders", 0, "first");

    let all = || proxies.iter().chain([&to_controller]);
    all().for_each(Relay::cut);
    let mut leader = cluster.wire(2);
    let request = produce_request("orders", 0, batch(&["only on the leader"])).with_acks(1);
    assert_eq!(
        leader.call(9, &request).expect("a response").responses[0].partition_responses[0].error_code,
        0
    );
    all().for_each(Relay::mend);

    assert_eq!(cluster.produce("orders", 0, "last"), 2);
    for id in [1, 2] {
        let log = cluster.node(id).output().text(0);
        assert!(!log.contains("process has ended"), "{log}");
    }
}

/// The lifeline does not need the broker's advertised address.
#[test]
fn a_killed_broker_fails_over_early_although_the_controller_cannot_reach_it() {
    let properties = [("broker.session.timeout.ms", SESSION)];
    let roles = [Role::Combined, Role::Broker];
    let mut cluster = Cluster::prepared(&[Target::Ours; 2], &roles, Mode::KRAFT, &properties);
    cluster.node(2).set("advertised.listeners", Some(&format!("PLAINTEXT://{LOOPBACK}:{}", free_port())));
    cluster.format();
    cluster.start_all();

    cluster.node_mut(2).kill();

    wait_for_line(&cluster, 1, "Fencing broker 2, because its process has ended");
}

fn a_rolling_restart_causes_no_client_errors(mode: Mode) {
    let mut scene = Scene::start(Target::Ours, COMBINED, mode, &Settings::Dev.properties());
    let mut times = Rolled::default();
    scene.roll(&mut times);
    println!("raw {:?}\nlibrdkafka {:?}", times.raw, times.librdkafka);
    assert_eq!(times.errors, Vec::<String>::new());
    assert_eq!(times.librdkafka.count(), times.raw.count(), "every partition was written to");
}
