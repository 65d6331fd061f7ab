//! Tests controllers whose disk, process or network fails: how the quorum reacts, and with which
//! messages it refuses requests.

use std::fs;
use std::time::{Duration, Instant};

use minikafka_tests::cluster::{Cluster, Quorum, Role, create_topic, metadata, text};
use minikafka_tests::needs::Need;
use minikafka_tests::node::ports::free_ports;
use minikafka_tests::node::process::Strace;
use minikafka_tests::node::{LOOPBACK, Target, WAIT_TIMEOUT};
use minikafka_tests::wait::until_value;
use protocol::messages::add_raft_voter_request::Listener;
use protocol::messages::{AddRaftVoterRequest, RemoveRaftVoterRequest, UnregisterControllerRequest};
use protocol::{ErrorCode, parse_base64_id};
use uuid::Uuid;

const QUORUM: [Role; 4] = [Role::Controller, Role::Controller, Role::Controller, Role::Broker];

/// Creates a topic with a request to broker 4.
fn create(cluster: &Cluster, topic: &str) {
    let error = create_topic(&mut cluster.wire(4), topic, 1, 1).expect("an answer to CreateTopics");
    assert_eq!(error, ErrorCode::NONE, "{topic}");
}

/// The two controllers that are not the leader.
fn followers(leader: usize) -> [usize; 2] {
    match leader {
        1 => [2, 3],
        2 => [1, 3],
        _ => [1, 2],
    }
}

/// Of three controllers, one is behind, one has a new disk, and the third is down. No controller may become the leader,
/// and no record may be lost.
#[test]
fn a_voter_with_a_new_disk_does_not_elect_a_lagging_voter() {
    let target = Target::from_env();
    let mut cluster = Cluster::start(target, &QUORUM, Quorum::Static, &[]);
    let leader = cluster.quorum(4).leader;
    let [lagging, replaced] = followers(leader);
    cluster.node_mut(lagging).kill();
    let topics: Vec<String> = (0..20).map(|n| format!("acknowledged-{n}")).collect();
    topics.iter().for_each(|topic| create(&cluster, topic));
    cluster.node_mut(leader).kill();
    cluster.node_mut(replaced).kill();
    fs::remove_dir_all(cluster.node(replaced).data()).expect("the data can be removed");
    cluster.format_node(replaced);
    cluster.node_mut(lagging).start();
    // The result must be the same after several restarts.
    for _ in 0..3 {
        cluster.node_mut(replaced).kill();
        let from = cluster.node_mut(replaced).spawn();
        if target == Target::Ours {
            let leads = [lagging, replaced].map(|id| format!("leader_id=Some({id})"));
            let decides = |line: &str| {
                let votes = leads.iter().any(|leads| line.contains(leads));
                (votes || line.contains("does not vote")).then_some(votes)
            };
            let (_, votes) =
                cluster.node(replaced).output().wait(from, WAIT_TIMEOUT, decides).expect("a decision");
            assert!(!votes, "it makes a leader of one that lags");
        }
    }
    cluster.node_mut(leader).start();
    cluster.wait_quorum(4, |state| state.is_caught_up());
    for topic in &topics {
        let answer = metadata(&mut cluster.wire(4), topic).expect("an answer to Metadata");
        assert_eq!(answer.topics[0].error_code, 0, "{topic}");
    }
    create(&cluster, "afterwards");
    // The replaced controller has the log now, so its vote counts.
    cluster.node_mut(leader).kill();
    create(&cluster, "by-the-others");
}

fn directory(id: u128) -> Uuid {
    Uuid::from_u128(0x4d4b_5445_5354_4000_8000_0000_0000_0000 + id - 1)
}

fn addition(id: i32, directory_id: Uuid, listener: &str, port: u16) -> AddRaftVoterRequest {
    let listener = Listener::default()
        .with_name(text(listener))
        .with_host(LOOPBACK.ip().to_string().into())
        .with_port(port);
    AddRaftVoterRequest::default()
        .with_cluster_id(None)
        .with_timeout_ms(40_000)
        .with_voter_id(id)
        .with_voter_directory_id(directory_id)
        .with_listeners(vec![listener])
}

fn removal(id: i32, directory_id: Uuid) -> RemoveRaftVoterRequest {
    RemoveRaftVoterRequest::default()
        .with_cluster_id(None)
        .with_voter_id(id)
        .with_voter_directory_id(directory_id)
}

type Answer = (ErrorCode, Option<String>);

fn add(cluster: &Cluster, request: &AddRaftVoterRequest) -> Answer {
    let answer = cluster.wire(1).call(0, request).expect("an answer to AddRaftVoter");
    (ErrorCode(answer.error_code), answer.error_message.map(|message| message.to_string()))
}

fn remove(cluster: &Cluster, request: &RemoveRaftVoterRequest) -> Answer {
    let answer = cluster.wire(1).call(0, request).expect("an answer to RemoveRaftVoter");
    (ErrorCode(answer.error_code), answer.error_message.map(|message| message.to_string()))
}

/// All cases in which a quorum with one voter refuses AddRaftVoter and RemoveRaftVoter.
fn refusals(target: Target, quorum: Quorum) -> Vec<(&'static str, Answer)> {
    let cluster = Cluster::start(target, &[Role::Combined], quorum, &[]);
    let stranger = Uuid::from_u128(0x1234_5678_9abc_4def_8000_0000_0000_0000);
    let own_port = cluster.node(1).controller_port();
    let [nobody] = free_ports();
    let add = |id, directory, listener, port| add(&cluster, &addition(id, directory, listener, port));
    let other = "another-cluster";
    vec![
        ("a voter that is one", add(1, stranger, "CONTROLLER", nobody)),
        ("no directory", add(5, Uuid::nil(), "CONTROLLER", nobody)),
        ("no such listener", add(5, stranger, "OTHER", 1)),
        ("nobody listens", add(5, stranger, "CONTROLLER", nobody)),
        ("it never fetched", add(6, stranger, "CONTROLLER", own_port)),
        ("no such voter", remove(&cluster, &removal(9, stranger))),
        ("another directory", remove(&cluster, &removal(1, stranger))),
        ("the last one", remove(&cluster, &removal(1, directory(1)))),
        ("no directory to remove", remove(&cluster, &removal(1, Uuid::nil()))),
        ("another cluster", remove(&cluster, &removal(1, stranger).with_cluster_id(Some(text(other))))),
    ]
}

#[test]
#[ignore = "needs Apache Kafka as a node"]
fn voter_changes_are_rejected_with_the_errors_of_apache_kafka() {
    for quorum in [Quorum::Dynamic(1), Quorum::Static] {
        let (ours, theirs) = (refusals(Target::Ours, quorum), refusals(Target::Apache, quorum));
        for (what, answer) in &theirs {
            println!("{quorum:?}, {what}: {answer:?}");
        }
        let differ: Vec<_> = ours.iter().zip(&theirs).filter(|(ours, theirs)| ours != theirs).collect();
        assert!(differ.is_empty(), "{quorum:?}: ours and Apache Kafka's: {differ:#?}");
    }
}

/// The `directory.id` of a node's only directory.
fn directory_of(cluster: &Cluster, id: usize) -> Uuid {
    let path = cluster.node(id).data().join("meta.properties");
    let text = fs::read_to_string(path).expect("the directory is formatted");
    let line = text.lines().find_map(|line| line.strip_prefix("directory.id="));
    parse_base64_id(line.expect("every directory has an id")).expect("it is an id")
}

/// Adding a controller that is down fails quickly, and a running controller is added at the first attempt.
#[test]
fn adding_an_unreachable_voter_does_not_block_adding_others() {
    let roles = [Role::Combined; 4];
    let mut cluster = Cluster::prepared(&[Target::from_env(); 4], &roles, Quorum::Dynamic(1), &[]);
    cluster.format();
    (1..=3).for_each(|id| cluster.node_mut(id).start());
    let voter = |cluster: &Cluster, id: usize| {
        addition(id as i32, directory_of(cluster, id), "CONTROLLER", cluster.node(id).controller_port())
    };
    // Observers start to fetch by themselves. After that, adding one succeeds at the first attempt.
    cluster.wait_quorum(1, |state| {
        state.observers.len() == 2 && state.observers.iter().all(|(_, end)| *end >= state.high_watermark)
    });
    let began = Instant::now();
    let (error, message) = add(&cluster, &voter(&cluster, 4));
    let took = began.elapsed();
    assert_eq!(error, ErrorCode::REQUEST_TIMED_OUT, "{message:?}");
    assert!(took < Duration::from_secs(5), "it took {took:?} of the 40 s that the client allows");
    let before = cluster.quorum(1);
    for id in [2, 3] {
        let (error, message) = add(&cluster, &voter(&cluster, id));
        assert_eq!(error, ErrorCode::NONE, "controller {id}: {message:?}");
    }
    // The first voter stays the leader, for longer than a leader may be without the others.
    let deadline = Instant::now() + Duration::from_secs(4);
    while Instant::now() < deadline {
        let state = cluster.quorum(1);
        assert_eq!((state.leader, state.epoch), (before.leader, before.epoch));
        assert_eq!(state.voter_ids(), [1, 2, 3]);
        std::thread::sleep(Duration::from_millis(200));
    }
}

/// When the metadata log is truncated after a leader change, the next startup must not conclude that it has lost
/// records, even after a power loss. So the recovery point must be lowered and synced before the truncation.
#[test]
#[ignore = "needs strace"]
fn the_recovery_point_is_lowered_before_the_metadata_log_is_truncated() {
    // Apache Kafka keeps no recovery point for its metadata log.
    Need::Minikafka.require();
    let extra = [("metadata.max.idle.interval.ms", "20")];
    let mut cluster = Cluster::start(Target::Ours, &QUORUM, Quorum::Static, &extra);
    let leader = cluster.quorum(4).leader;
    let others = followers(leader);
    others.iter().for_each(|id| cluster.node(*id).freeze());
    // The old leader continues to write records that no other node gets.
    let log = cluster.node(leader).data().join("__cluster_metadata-0/00000000000000000000.log");
    let size = || fs::metadata(&log).map_or(0, |file| file.len());
    let before = size();
    until_value("the leader's log grows", size, |size| *size >= before + 500);
    cluster.node_mut(leader).kill();
    // With the longest log it could be elected again, and nothing would be cut.
    cluster.node(leader).set("controller.quorum.election.timeout.ms", Some("60000"));
    cluster.node_mut(leader).start();
    let strace = Strace::attach(cluster.node(leader).pid());
    others.iter().for_each(|id| cluster.node(*id).thaw());
    create(&cluster, "by-the-new-leader");
    // The quorum state shows the old leader when its log matches that of the new leader.
    cluster.wait_quorum(4, |state| {
        state.leader != leader && state.voters.iter().any(|(id, end)| *id == leader && *end > 0)
    });
    let calls = strace.finish();
    let cut = calls.iter().position(|call| call.name == "ftruncate").expect("the log is cut");
    let lowered = calls[..cut].iter().rposition(|call| call.line.contains("\"0\\n1\\n__cluster_me"));
    let lowered = lowered.expect("the synced end is lowered first");
    // The line of an interrupted call ends with ` <unfinished ...>`.
    let file = |line: &str| line.split(['(', ',', ')', ' ']).nth(1).map(str::to_owned);
    let synced = calls[lowered..cut]
        .iter()
        .any(|call| call.name == "fdatasync" && file(&call.line) == file(&calls[lowered].line));
    assert!(synced, "{:#?}", &calls[lowered..=cut]);
}

/// KIP-1186 and KIP-1312.
///
/// The controller joins again after losing its disk, and can be unregistered once it is stopped and removed.
#[test]
fn a_controller_joins_the_quorum_automatically() {
    let extra = [("controller.quorum.auto.join.enable", "true")];
    let mut cluster = Cluster::prepared(&[Target::Ours; 4], &QUORUM, Quorum::Dynamic(1), &extra);
    let format = |cluster: &Cluster, id: usize| {
        cluster.node(id).format_as(&[
            "--release-version",
            "4.4",
            if id == 1 { "--standalone" } else { "--no-initial-controllers" },
        ]);
    };
    // A node that is only a broker refuses the key.
    cluster.node(4).set(extra[0].0, None);
    (1..=4).for_each(|id| format(&cluster, id));
    cluster.start_all();
    cluster.wait_quorum(4, |state| state.voter_ids() == [1, 2, 3]);
    cluster.node_mut(3).kill();
    fs::remove_dir_all(cluster.node(3).data()).expect("the data can be removed");
    format(&cluster, 3);
    let from = cluster.node_mut(3).spawn();
    let has_joined = |line: &str| line.contains("has joined the voters").then_some(());
    cluster.node(3).output().wait(from, WAIT_TIMEOUT, has_joined).expect("it joins again");
    cluster.node_mut(3).stop();
    let meta = fs::read_to_string(cluster.node(3).data().join("meta.properties")).expect("it is formatted");
    let directory = meta.lines().find_map(|line| parse_base64_id(line.strip_prefix("directory.id=")?));
    let removed = cluster.wire(4).call(0, &removal(3, directory.expect("an id"))).expect("an answer");
    assert_eq!(ErrorCode(removed.error_code), ErrorCode::NONE);
    let unregister =
        || cluster.wire(4).call(0, &UnregisterControllerRequest { controller_id: 3 }).expect("an answer");
    let codes = [unregister(), unregister()].map(|answer| ErrorCode(answer.error_code));
    assert_eq!(codes, [ErrorCode::NONE, ErrorCode::CONTROLLER_ID_NOT_REGISTERED]);
}

/// The broker's file names only the controller that stops, as in a cluster that has grown from one controller.
#[test]
fn a_broker_finds_the_leader_while_its_only_bootstrap_server_is_down() {
    Need::Minikafka.require();
    let mut cluster = Cluster::start(Target::Ours, &QUORUM, Quorum::Dynamic(3), &[]);
    let first = cluster.quorum(4).leader;
    let only = format!("{LOOPBACK}:{}", cluster.node(first).controller_port());
    cluster.node(4).set("controller.quorum.bootstrap.servers", Some(&only));
    cluster.node_mut(4).restart();

    cluster.node_mut(first).stop();
    create(&cluster, "while-it-runs");

    cluster.node_mut(4).restart();
    create(&cluster, "after-its-restart");
}
