//! Repeats 35 steps that were recorded with three brokers of Apache Kafka 3.9.2, and compares every znode after each
//! step with the recording (`crates/metadata/testdata/zookeeper-3.9.2.jsonl`).
//!
//! Ids, times, ports and salts are not compared. [`DIFFERENCES`] lists everything else that minikafka writes
//! differently. Three things were random in the recording, so the steps force the same outcome: the placement of
//! replicas, the broker that is asked for producer ids, and the broker that is elected controller.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use minikafka_tests::cluster::{Cluster, Mode, Role, text};
use minikafka_tests::kafka_tools::Tools;
use minikafka_tests::node::Target;
use minikafka_tests::setup;
use minikafka_tests::wait::within;
use minikafka_tests::wire::{batch, name};
use minikafka_tests::znodes::Znodes;
use protocol::ErrorCode;
use protocol::messages::create_topics_request::{
    CreatableReplicaAssignment, CreatableTopic, CreatableTopicConfig,
};
use protocol::messages::{BrokerId, CreateTopicsRequest};
use serde_json::{Value, json};

const GOLDEN: &str = include_str!("../../../crates/metadata/testdata/zookeeper-3.9.2.jsonl");
/// The longest time until the znodes are those of a step.
const LIMIT: Duration = Duration::from_secs(40);

const TOPICS: &str = "org.apache.kafka.tools.TopicCommand";
const CONFIGS: &str = "kafka.admin.ConfigCommand";
const ACLS: &str = "kafka.admin.AclCommand";
const REASSIGN: &str = "org.apache.kafka.tools.reassign.ReassignPartitionsCommand";
const ELECTION: &str = "org.apache.kafka.tools.LeaderElectionCommand";
const SHELL: &str = "org.apache.zookeeper.ZooKeeperMainWithTlsSupportForKafka";

/// The epoch of the last controller of Apache Kafka. Here it may need another one: see `controllers`.
const LAST_EPOCH: i32 = 4;

/// A part of what Apache Kafka left, which minikafka leaves out or writes otherwise.
enum Part {
    /// The complete znode.
    Znode,
    /// The number of writes, and of a partition the leader epoch.
    Writes,
    /// A field of the data.
    Field(&'static str),
}

/// Where minikafka differs from Apache Kafka: the beginning of the paths, the first and the last step, the part, and why
/// nobody notices.
const DIFFERENCES: &[(&str, (&str, &str), Part, &str)] = &[
    (
        "/latest_producer_id_block",
        ("02", "16"),
        Part::Znode,
        "Kafka reads a znode without data, but not one with empty data, and the client library can only write the latter. \
         So the znode comes with the first block of ids.",
    ),
    ("/latest_producer_id_block", ("17", "35"), Part::Writes, "The first write was the creation."),
    (
        "/latest_producer_id_block",
        ("17", "35"),
        Part::Field("broker"),
        "The controller writes its own id, not that of the broker with the block. Nobody reads it.",
    ),
    ("/brokers/topics/bytes", ("19", "35"), Part::Writes, "A reassignment takes fewer changes."),
    ("/brokers/topics/fixed", ("21", "35"), Part::Writes, "A reassignment takes fewer changes."),
    (
        "/brokers/topics/fixed/partitions/",
        ("28", "28"),
        Part::Field("leader"),
        "The leaderships of a topic that waits for its deletion are not ended in ZooKeeper. Brokers hear of the deletion.",
    ),
    ("/brokers/topics/fixed/partitions/", ("28", "28"), Part::Field("isr"), "See above."),
    (
        "/config/",
        ("19", "35"),
        Part::Writes,
        "A change of a configuration is not written if it has no effect.",
    ),
    ("/config/changes/", ("19", "35"), Part::Znode, "Nobody is notified of a change without an effect."),
    ("/config/brokers/3", ("19", "35"), Part::Znode, "There was only a change without an effect."),
    (
        "/brokers/topics/__",
        ("31", "35"),
        Part::Writes,
        "A new controller of Apache Kafka first removes a dead broker from the ISR, and then elects a leader.",
    ),
    (
        "/brokers/topics/",
        ("33", "35"),
        Part::Field("controller_epoch"),
        "A controller that stops ends the leaderships of partitions without another replica itself, not its successor.",
    ),
    ("/brokers/topics/", ("35", "35"), Part::Field("leader"), "The same, for the last broker."),
    ("/brokers/topics/", ("35", "35"), Part::Writes, "The same, for the last broker."),
];

/// What is compared of a znode.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Facts {
    data: Value,
    version: i32,
    is_ephemeral: bool,
}

impl Facts {
    fn of(path: &str, data: Option<&str>, mut version: i32, is_ephemeral: bool) -> Facts {
        // See the first of the `DIFFERENCES`.
        let data = data.filter(|data| !data.is_empty() || path == "/latest_producer_id_block");
        let json = data.and_then(|data| serde_json::from_str::<Value>(data).ok());
        let mut data = json.or_else(|| data.map(Value::from)).unwrap_or_default();
        let last =
            |epoch: &mut Value| *epoch = epoch.as_i64().map(|epoch| epoch.min(LAST_EPOCH.into())).into();
        if path == "/controller_epoch" {
            last(&mut data);
            version = version.min(LAST_EPOCH);
        }
        if let Some(object) = data.as_object_mut() {
            object.entry("controller_epoch").and_modify(last);
            for key in ["timestamp", "topic_id", "port", "endpoints"] {
                object.entry(key).and_modify(|value| *value = Value::Null);
            }
            if path == "/cluster/id" {
                object.remove("id");
            }
            for (key, value) in object.get_mut("config").and_then(Value::as_object_mut).into_iter().flatten()
            {
                if key.starts_with("SCRAM") {
                    *value = Value::Null;
                }
            }
        }
        Facts { data, version, is_ephemeral }
    }
}

/// The znodes by their paths.
type Tree = BTreeMap<String, Facts>;

/// The steps that are left, and the znodes after those that are done.
struct Golden {
    lines: std::str::Lines<'static>,
    tree: Tree,
}

impl Golden {
    /// Goes one step on. Returns the paths that the step has made or changed.
    fn next(&mut self, step: &str) -> Vec<String> {
        let line = self.lines.next().expect("a step is left");
        let line: Value = serde_json::from_str(line).expect("a line is JSON");
        assert_eq!(line["step"], step);
        for path in line["deleted"].as_array().into_iter().flatten() {
            self.tree.remove(path.as_str().unwrap_or_default());
        }
        let mut put = Vec::new();
        for znode in line["put"].as_array().into_iter().flatten() {
            let path = znode[0].as_str().unwrap_or_default().to_owned();
            let is_ephemeral = path.starts_with("/brokers/ids/") || path == "/controller";
            let version = znode[2].as_i64().unwrap_or(-1) as i32;
            self.tree.insert(path.clone(), Facts::of(&path, znode[1].as_str(), version, is_ephemeral));
            put.push(path);
        }
        put
    }
}

/// Several brokers write notifications at the same time, so their order is chance.
fn sort_notifications(tree: &mut Tree) {
    let is_one = |path: &String| path.starts_with("/config/changes/");
    let mut found: Vec<Value> =
        tree.iter().filter(|(path, _)| is_one(path)).map(|(_, facts)| facts.data.clone()).collect();
    found.sort_by_key(Value::to_string);
    let notes = tree.iter_mut().filter(|(path, _)| is_one(path));
    notes.zip(found).for_each(|((_, facts), data)| facts.data = data);
}

/// Leaves out of both trees in which minikafka differs from Apache Kafka after this step.
fn forgive(step: &str, expected: &mut Tree, found: &mut Tree) {
    for (paths, (first, last), part, _) in DIFFERENCES {
        if !(*first..=*last).contains(&&step[..2]) {
            continue;
        }
        if let Part::Znode = part {
            expected.retain(|path, _| !path.starts_with(paths));
            found.retain(|path, _| !path.starts_with(paths));
            continue;
        }
        for (_, facts) in expected.iter_mut().chain(&mut *found).filter(|(path, _)| path.starts_with(paths)) {
            let mut forget = |field: &str| {
                if let Some(value) = facts.data.get_mut(field) {
                    *value = Value::Null;
                }
            };
            match part {
                Part::Field(field) => forget(field),
                _ => {
                    forget("leader_epoch");
                    facts.version = 0;
                }
            }
        }
    }
}

/// The cluster, the tools, and what is expected.
struct Bench {
    cluster: Cluster,
    tools: Tools,
    znodes: Znodes,
    golden: Golden,
    dir: tempfile::TempDir,
    started: Instant,
}

impl Bench {
    fn start() -> Bench {
        let extra = [
            ("num.partitions", "2"),
            ("offsets.topic.replication.factor", "3"),
            ("transaction.state.log.replication.factor", "3"),
            ("auto.leader.rebalance.enable", "false"),
            ("controlled.shutdown.retry.backoff.ms", "500"),
            ("replica.lag.time.max.ms", "8000"),
            ("log.retention.ms", "-1"),
            ("broker.session.timeout.ms", "6000"),
        ];
        let cluster = Cluster::prepared(&[Target::from_env(); 3], &[Role::Combined; 3], mode(), &extra);
        for id in 1..=3 {
            cluster.node(id).set("broker.rack", Some(&format!("rack-{id}")));
        }
        Bench {
            tools: Tools::of(setup::KAFKA_WITH_ZOOKEEPER),
            znodes: cluster.znodes(),
            cluster,
            golden: Golden { lines: GOLDEN.lines(), tree: Tree::new() },
            dir: tempfile::tempdir().expect("a temporary directory"),
            started: Instant::now(),
        }
    }

    /// Ends a step: waits until every znode is as Apache Kafka left it. Returns the paths that the step has changed.
    fn after(&mut self, step: &str) -> Vec<String> {
        let put = self.golden.next(step);
        within(LIMIT).every(Duration::from_millis(20)).until_ok(&format!("the znodes after {step}"), || {
            let (mut expected, mut found) = (self.golden.tree.clone(), self.tree());
            if Target::from_env() == Target::Ours {
                forgive(step, &mut expected, &mut found);
            }
            sort_notifications(&mut expected);
            sort_notifications(&mut found);
            let differences = differences(&expected, &found);
            if differences.is_empty() { Ok(()) } else { Err(differences.join("\n")) }
        });
        println!("{step} after {:?}", self.started.elapsed());
        put
    }

    fn tree(&mut self) -> Tree {
        let found = self.znodes.tree().into_iter().map(|(path, znode)| {
            let facts = Facts::of(&path, znode.data.as_deref(), znode.version, znode.is_ephemeral);
            (path, facts)
        });
        found.collect()
    }

    /// Runs a tool with `--bootstrap-server` and these arguments, which are separated by spaces.
    fn run(&mut self, class: &str, words: &str) {
        self.run_on(class, words, &[]);
    }

    /// Like [`Bench::run`], with arguments that may have spaces.
    fn run_on(&mut self, class: &str, words: &str, more: &[&str]) {
        let brokers = self.cluster.brokers().into_iter();
        let bootstrap = brokers.map(|id| self.cluster.node(id).bootstrap()).collect::<Vec<_>>().join(",");
        let mut all = vec!["--bootstrap-server", &bootstrap];
        all.extend(words.split_whitespace());
        all.extend(more);
        self.tools.must(class, &all, "");
    }

    /// The value of `zookeeper.connect`.
    fn connect(&mut self) -> String {
        format!("{}/kafka", self.cluster.zookeeper().address())
    }

    /// Runs kafka-acls as it works without a broker.
    fn acls(&mut self, words: &str) {
        let connect = format!("zookeeper.connect={}", self.connect());
        let mut all = vec!["--authorizer-properties", &connect];
        all.extend(words.split_whitespace());
        self.tools.must(ACLS, &all, "");
    }

    /// Runs a command in zookeeper-shell.
    fn shell(&mut self, words: &[&str]) {
        let connect = self.connect();
        self.tools.must(SHELL, &[&["-server", connect.as_str()], words].concat(), "");
    }

    /// Writes the plan of a reassignment of `bytes-0`.
    fn plan(&self, replicas: &[usize]) -> String {
        let path = self.dir.path().join("plan.json");
        let plan =
            json!({"version": 1, "partitions": [{"topic": "bytes", "partition": 0, "replicas": replicas}]});
        std::fs::write(&path, plan.to_string()).expect("the file can be written");
        path.display().to_string()
    }

    /// Makes `winner` the controller, which `election` begins. The others stand still meanwhile.
    fn elect(&mut self, winner: usize, election: impl FnOnce(&mut Bench)) {
        let others = || (1..=3).filter(|id| *id != winner);
        let frozen: Vec<usize> = others().filter(|id| self.cluster.node(*id).is_running()).collect();
        frozen.iter().for_each(|id| self.cluster.node(*id).freeze());
        election(self);
        self.znodes.wait("/controller", |znode| {
            let data: Value = serde_json::from_str(znode?.data.as_ref()?).ok()?;
            (data["brokerid"] == json!(winner)).then_some(())
        });
        frozen.iter().for_each(|id| self.cluster.node(*id).thaw());
    }
}

/// The ZooKeeper mode of the environment, or the usual one.
fn mode() -> Mode {
    match Mode::from_env() {
        Mode::KRaft(_) => Mode::ZOOKEEPER,
        mode => mode,
    }
}

/// One line for each znode that is not as expected.
fn differences(expected: &Tree, found: &Tree) -> Vec<String> {
    let missing = expected.keys().filter(|path| !found.contains_key(*path));
    let mut lines: Vec<String> = missing.map(|path| format!("{path} is missing")).collect();
    for (path, facts) in found {
        match expected.get(path) {
            None => lines.push(format!("{path} should not be there: {facts:?}")),
            Some(wanted) if wanted != facts => {
                lines.push(format!("{path}\n    is     {facts:?}\n    not    {wanted:?}"));
            }
            Some(_) => {}
        }
    }
    lines
}

#[test]
#[ignore = "needs Java"]
fn every_znode_matches_apache_kafka_after_each_administrative_operation() {
    let mut b = Bench::start();
    b.golden.next("01-empty");
    b.cluster.node_mut(1).start();
    // Apache Kafka's brokers had an authorizer, which made the folders for ACLs.
    b.acls("--list");
    b.after("02-start-1");
    b.cluster.node_mut(2).start();
    b.after("03-start-2");
    b.cluster.node_mut(3).start();
    b.after("04-start-3");
    topics_and_configurations(&mut b);
    users_and_acls(&mut b);
    many_topics(&mut b);
    reassignments(&mut b);
    restarts_and_deletions(&mut b);
    controllers(&mut b);
    assert_eq!(b.golden.lines.next(), None, "a step is left");
}

fn topics_and_configurations(b: &mut Bench) {
    b.run(TOPICS, "--create --topic orders --replica-assignment 3:1,1:2,2:3 --config retention.ms=86400000");
    b.after("05-create-topic");
    b.run(TOPICS, "--create --topic fixed --replica-assignment 1:2,2:3");
    b.after("06-create-topic-assigned");
    let orders = "--alter --entity-type topics --entity-name orders";
    b.run(CONFIGS, &format!("{orders} --add-config max.message.bytes=100000"));
    b.after("07-alter-topic-config");
    b.run(CONFIGS, &format!("{orders} --delete-config max.message.bytes,retention.ms"));
    b.after("08-delete-topic-config");
    b.run(CONFIGS, "--alter --entity-type brokers --entity-name 1 --add-config log.cleaner.threads=2");
    b.after("09-alter-broker-config");
    b.run(CONFIGS, "--alter --entity-type brokers --entity-default --add-config message.max.bytes=1000000");
    b.after("10-alter-broker-default");
    b.run(TOPICS, "--alter --topic fixed --partitions 4 --replica-assignment 1:2,2:3,3:1,1:3");
    b.after("11-add-partitions");
}

fn users_and_acls(b: &mut Bench) {
    let connect = b.connect();
    let words = "--alter --entity-type users --entity-name ann --add-config";
    let mut all = vec!["--zookeeper", &connect];
    all.extend(words.split(' ').chain(["SCRAM-SHA-256=[iterations=4096,password=secret]"]));
    b.tools.must(CONFIGS, &all, "");
    b.after("12-scram");

    let strange = ["--entity-type", "users", "--entity-name", "b ob*+/ü"];
    b.run_on(CONFIGS, "--alter --add-config producer_byte_rate=1024,request_percentage=50", &strange);
    let quota = |b: &mut Bench, quota: &str, of: &str| {
        b.run(CONFIGS, &format!("--alter --add-config {quota} {of}"));
    };
    let client_of_ann = "--entity-type users --entity-name ann --entity-type clients --entity-default";
    quota(b, "consumer_byte_rate=2048000", client_of_ann);
    quota(b, "controller_mutation_rate=1000", "--entity-type clients --entity-default");
    quota(b, "connection_creation_rate=5", "--entity-type ips --entity-name 127.0.0.9");
    quota(b, "producer_byte_rate=77000000", "--entity-type users --entity-default");
    b.after("13-quotas");
    b.run_on(CONFIGS, "--alter --delete-config producer_byte_rate,request_percentage", &strange);
    let ip = "--entity-type ips --entity-name 127.0.0.9";
    b.run(CONFIGS, &format!("--alter --delete-config connection_creation_rate {ip}"));
    b.after("14-quota-removed");

    let prefixed =
        "--allow-principal User:ann --operation Write --topic pre- --resource-pattern-type prefixed";
    b.acls("--add --allow-principal User:ann --operation Read --topic orders");
    b.acls("--add --allow-principal User:ann --operation All --cluster");
    b.acls(&format!("--add {prefixed}"));
    b.acls("--add --allow-principal User:* --operation Read --group *");
    b.acls("--add --allow-principal User:ann --operation Write --transactional-id t1");
    b.acls("--add --deny-principal User:eve --deny-host 10.0.0.1 --operation Read --topic orders");
    b.after("15-acls");
    b.acls(&format!("--remove --force {prefixed}"));
    b.after("16-acl-removed");
}

/// A Java program made these topics for Apache Kafka, and two producers got ids.
fn many_topics(b: &mut Bench) {
    let mut next = Golden { lines: b.golden.lines.clone(), tree: b.golden.tree.clone() };
    let topics = next.next("17-producer-id").into_iter().filter_map(|path| {
        let topic = path.strip_prefix("/brokers/topics/").filter(|topic| !topic.contains('/'))?.to_owned();
        let config = next.tree[&format!("/config/topics/{topic}")].data["config"].clone();
        Some(topic_of(&topic, &next.tree[&path].data["partitions"], &config))
    });
    let request = CreateTopicsRequest::default().with_topics(topics.collect()).with_timeout_ms(60_000);
    let answer = b.cluster.admin(1).call(7, &request).expect("an answer to CreateTopics");
    for topic in answer.topics {
        assert_eq!(topic.error_code, 0, "{:?}", topic.name);
    }
    // Two brokers take a block of ids each.
    for broker in [1, 2] {
        let mut wire = b.cluster.wire(broker);
        let init = || wire.init_producer_id().expect("an answer to InitProducerId").error_code;
        within(LIMIT).until_value(&format!("{broker} has producer ids"), init, |error| *error == 0);
    }
    b.after("17-producer-id");
}

fn topic_of(topic: &str, partitions: &Value, config: &Value) -> CreatableTopic {
    let ids = |replicas: &Value| {
        replicas
            .as_array()
            .into_iter()
            .flatten()
            .map(|id| BrokerId(id.as_i64().unwrap_or(-1) as i32))
            .collect()
    };
    let partitions = partitions.as_object().into_iter().flatten().map(|(index, replicas)| {
        let index = index.parse().expect("a partition is a number");
        CreatableReplicaAssignment::default().with_partition_index(index).with_broker_ids(ids(replicas))
    });
    let config = config.as_object().into_iter().flatten().map(|(key, value)| {
        CreatableTopicConfig::default().with_name(text(key)).with_value(value.as_str().map(text))
    });
    CreatableTopic::default()
        .with_name(name(topic))
        .with_num_partitions(-1)
        .with_replication_factor(-1)
        .with_assignments(partitions.collect())
        .with_configs(config.collect())
}

fn reassignments(b: &mut Bench) {
    let mut wire = b.cluster.wire(2);
    let value = "x".repeat(100_000);
    for _ in 0..30 {
        assert_eq!(wire.produce("bytes", 0, batch(&[&value])).expect("an answer").0, ErrorCode::NONE);
    }
    let execute = |b: &mut Bench, replicas: &[usize], more: &str| {
        let plan = b.plan(replicas);
        b.run(REASSIGN, &format!("--reassignment-json-file {plan} {more}"));
    };
    execute(b, &[1], "--execute --throttle 60000");
    b.after("18-reassigning");
    execute(b, &[1], "--execute --additional --throttle 100000000");
    b.znodes.wait("/brokers/topics/bytes", |znode| {
        let data: Value = serde_json::from_str(znode?.data.as_ref()?).ok()?;
        (data["adding_replicas"] == json!({})).then_some(())
    });
    execute(b, &[1], "--verify");
    b.after("19-reassigned");
    execute(b, &[2], "--execute --throttle 2000");
    execute(b, &[2], "--cancel");
    b.after("20-reassignment-cancelled");
    let plan = json!({"version": 1, "partitions": [{"topic": "fixed", "partition": 0, "replicas": [2, 1]}]});
    b.shell(&["create", "/admin/reassign_partitions", &plan.to_string()]);
    b.after("21-legacy-reassign");
}

fn restarts_and_deletions(b: &mut Bench) {
    b.cluster.node_mut(2).stop();
    b.after("22-controlled-shutdown");
    b.cluster.node_mut(2).start();
    b.after("23-restart");
    b.run(ELECTION, "--election-type preferred --all-topic-partitions");
    b.after("24-preferred-election");
    let partitions = json!({"version": 1, "partitions": [{"topic": "orders", "partition": 0}]});
    b.shell(&["create", "/admin/preferred_replica_election", &partitions.to_string()]);
    b.znodes.wait("/admin/preferred_replica_election", |znode| znode.is_none().then_some(()));
    b.after("25-legacy-election");
    b.run(TOPICS, "--delete --topic orders");
    b.after("26-delete-topic");
    b.cluster.node_mut(2).kill();
    b.after("27-killed");
    b.run(TOPICS, "--delete --topic fixed");
    b.after("28-delete-while-down");
    b.cluster.node_mut(2).start();
    b.after("29-back");
}

fn controllers(b: &mut Bench) {
    b.elect(1, |b| assert!(b.znodes.delete("/controller")));
    b.after("30-controller-deleted");
    // The others stand still until both znodes are gone. The end of the session deletes them too, but that takes long.
    [2, 3].iter().for_each(|id| b.cluster.node(*id).freeze());
    b.cluster.node_mut(1).kill();
    b.elect(2, |b| {
        b.znodes.delete("/brokers/ids/1");
        b.znodes.delete("/controller");
        b.cluster.node(2).thaw();
    });
    b.after("31-controller-killed");
    b.cluster.node_mut(1).start();
    b.after("32-controller-back");
    b.cluster.node_mut(2).stop();
    if b.cluster.controller() != 3 {
        b.elect(3, |b| assert!(b.znodes.delete("/controller")));
    }
    b.after("33-controller-stops");
    b.after("34-end");
    b.cluster.node_mut(1).stop();
    b.cluster.node_mut(3).stop();
    b.after("35-all-stopped");
}
