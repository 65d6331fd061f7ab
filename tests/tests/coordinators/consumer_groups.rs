//! Consumer groups of KIP-848 with real clients on three brokers: the coordinator is killed, and a group changes
//! between the two protocols while it runs.
//!
//! After each change, every partition has exactly one reader, and every record was read.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use minikafka_tests::clients::CLIENTS;
use minikafka_tests::clients::program::{Event, Program};
use minikafka_tests::cluster::{Cluster, Mode, Role, create_topic, text};
use minikafka_tests::node::{Target, WAIT_TIMEOUT};
use minikafka_tests::wait::{until_accepted, within};
use minikafka_tests::wire::name;
use protocol::ErrorCode;
use protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use protocol::messages::{BrokerId, FetchRequest, FindCoordinatorRequest};
use serde_json::json;

const PARTITIONS: i32 = 6;

const SETTINGS: [(&str, &str); 6] = [
    ("broker.session.timeout.ms", "2000"),
    ("broker.heartbeat.interval.ms", "300"),
    ("offsets.topic.replication.factor", "3"),
    ("group.consumer.min.heartbeat.interval.ms", "300"),
    ("group.consumer.heartbeat.interval.ms", "300"),
    ("min.insync.replicas", "2"),
];

/// The members of one group, which run in several programs.
struct Readers {
    programs: Vec<Program>,
    topic: &'static str,
    owners: BTreeMap<String, BTreeSet<i32>>,
    read: BTreeSet<(i32, i64)>,
    written: BTreeSet<(i32, i64)>,
}

impl Readers {
    /// Starts one program for each client of the table.
    fn new(cluster: &Cluster, topic: &'static str, clients: &[&str]) -> Self {
        let created =
            create_topic(&mut cluster.admin(1), topic, PARTITIONS, 3).expect("an answer to CreateTopics");
        assert_eq!(created, ErrorCode::NONE);
        let bootstrap: Vec<String> =
            cluster.brokers().iter().map(|id| cluster.node(*id).bootstrap()).collect();
        let start = |name: &&str| {
            let client = CLIENTS.iter().find(|client| client.name == *name).expect("a row of the table");
            Program::start((client.command)(), &bootstrap.join(","))
        };
        let programs = clients.iter().map(start).collect();
        Self { programs, topic, owners: BTreeMap::new(), read: BTreeSet::new(), written: BTreeSet::new() }
    }

    fn write(&mut self, cluster: &Cluster) {
        for partition in 0..PARTITIONS {
            let offset = cluster.produce(self.topic, partition, "value");
            self.written.insert((partition, offset));
        }
    }

    fn join(&mut self, program: usize, member: &str) {
        let request = json!({"member": member, "group": self.topic, "topic": self.topic});
        self.programs[program].call("join", request).expect("a member joins");
        self.owners.insert(member.to_owned(), BTreeSet::new());
    }

    fn leave(&mut self, program: usize, member: &str) {
        self.programs[program].call("leave", json!({"member": member})).expect("a member leaves");
        self.owners.remove(member);
    }

    /// Waits until the members share all partitions, and have read everything.
    fn settle(&mut self, what: &str) {
        within(2 * WAIT_TIMEOUT).until_ok(what, || {
            if self.is_settled() {
                return Ok(());
            }
            for at in 0..self.programs.len() {
                while let Ok(event) = self.programs[at].event(Duration::from_millis(50)) {
                    self.note(event);
                }
            }
            let missing = self.written.difference(&self.read).count();
            Err(format!("owners {:?}, {missing} records missing", self.owners))
        });
    }

    fn is_settled(&self) -> bool {
        let shares: Vec<usize> = self.owners.values().map(BTreeSet::len).collect();
        let balanced = shares.iter().max().zip(shares.iter().min()).is_some_and(|(max, min)| max - min <= 1);
        let all: BTreeSet<i32> = self.owners.values().flatten().copied().collect();
        let has_one_reader = all.len() == PARTITIONS as usize && shares.iter().sum::<usize>() == all.len();
        balanced && has_one_reader && self.written.is_subset(&self.read)
    }

    fn note(&mut self, event: Event) {
        match event {
            Event::Record { partition, offset, .. } => drop(self.read.insert((partition, offset))),
            // The last events of a member that has left.
            Event::Assigned { member, .. } if !self.owners.contains_key(&member) => {}
            Event::Assigned { member, partitions } => {
                self.owners.insert(member, partitions.into_iter().collect());
            }
        }
    }
}

fn coordinator(cluster: &Cluster, group: &str) -> usize {
    until_accepted(&format!("FindCoordinator of {group}"), || {
        let request = FindCoordinatorRequest::default().with_coordinator_keys(vec![text(group)]);
        let answer = cluster.wire(1).call(4, &request).expect("an answer to FindCoordinator");
        (ErrorCode(answer.coordinators[0].error_code), answer.coordinators[0].node_id.0 as usize)
    })
}

fn cluster() -> Cluster {
    Cluster::start(Target::from_env(), &[Role::Combined; 3], Mode::KRAFT, &SETTINGS)
}

#[test]
#[ignore = "needs Java"]
fn groups_keep_consuming_after_their_coordinator_is_killed() {
    let mut cluster = cluster();
    for (topic, client) in [("java", "java-848"), ("librdkafka", "confluent-kafka-848")] {
        let mut readers = Readers::new(&cluster, topic, &[client, client]);
        readers.write(&cluster);
        readers.join(0, "one");
        readers.settle("one member");
        readers.join(1, "two");
        readers.write(&cluster);
        readers.settle("two members");
        let killed = coordinator(&cluster, topic);
        cluster.node_mut(killed).kill();
        readers.leave(0, "one");
        readers.settle("one member, with another coordinator");
        cluster.node_mut(killed).start();
        readers.write(&cluster);
        readers.join(0, "three");
        readers.settle("two members, with all brokers");
    }
}

#[test]
#[ignore = "needs Java"]
fn a_running_group_migrates_between_the_classic_and_consumer_protocols() {
    let cluster = cluster();
    let mut readers = Readers::new(&cluster, "changes", &["java", "java-848"]);
    readers.write(&cluster);
    readers.join(0, "classic");
    readers.settle("a classic group");
    readers.join(1, "new");
    readers.write(&cluster);
    readers.settle("both protocols");
    readers.leave(0, "classic");
    readers.settle("the newer protocol");
    readers.join(0, "classic again");
    readers.write(&cluster);
    readers.settle("both protocols again");
    readers.leave(1, "new");
    readers.write(&cluster);
    readers.settle("the classic protocol again");
}

/// If a Java consumer learns of a new leader after its last poll, it commits nothing for that partition when it closes.
/// Apache Kafka's tests rely on a broker that stops without announcing the new leader.
#[test]
fn stopping_without_controlled_shutdown_returns_no_error_to_a_waiting_fetch() {
    let settings = [("controlled.shutdown.enable", "false")];
    let mut cluster = Cluster::start(Target::from_env(), &[Role::Combined; 3], Mode::KRAFT, &settings);
    cluster.create_assigned(1, "t", &[&[2, 3]]);
    cluster.produce("t", 0, "value");
    let partition = FetchPartition::default().with_fetch_offset(1).with_partition_max_bytes(1_000);
    let topic = FetchTopic::default().with_topic(name("t")).with_partitions(vec![partition]);
    let request = FetchRequest::default()
        .with_replica_id(BrokerId(-1))
        .with_max_wait_ms(60_000)
        .with_min_bytes(1)
        .with_session_epoch(-1)
        .with_topics(vec![topic]);
    let mut wire = cluster.wire(2);
    let sent = wire.send(12, &request).expect("the fetch is sent");
    cluster.node_mut(2).stop();
    if let Ok(answer) = wire.receive::<FetchRequest>(12, sent) {
        assert_eq!(ErrorCode(answer.responses[0].partitions[0].error_code), ErrorCode::NONE);
    }
}
