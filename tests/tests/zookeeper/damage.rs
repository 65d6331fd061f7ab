//! A znode that is missing or unreadable deletes nothing and lets nobody in, and correcting it is enough to recover.
#![allow(clippy::unwrap_used, reason = "a test")]

use std::collections::BTreeMap;
use std::path::Path;

use minikafka_tests::cluster::{Cluster, Mode, Role, create_assigned, text};
use minikafka_tests::kafka_tools::run_ours;
use minikafka_tests::node::Target;
use minikafka_tests::wait::{until, wait_for};
use minikafka_tests::wire::{batch, name};
use protocol::ErrorCode;
use protocol::messages::offset_commit_request::{OffsetCommitRequestPartition, OffsetCommitRequestTopic};
use protocol::messages::{GroupId, OffsetCommitRequest, OffsetFetchRequest};

const TOPIC: i8 = 2;
const BROKER: i8 = 4;
const OFFSETS: &str = "__consumer_offsets";
const LEDGER: &str = "/brokers/topics/ledger";
const LEDGER_CONFIG: &str = "/config/topics/ledger";
const ACLS: &str = "/kafka-acl/Topic/secret";

#[derive(Clone, Copy, Debug, PartialEq)]
enum Damage {
    Empty,
    CutShort,
    WrongType,
    Missing,
}

const ALL: &[Damage] = &[Damage::Empty, Damage::CutShort, Damage::WrongType, Damage::Missing];
/// For znodes whose absence only means that nothing is set.
const UNREADABLE: &[Damage] = &[Damage::Empty, Damage::CutShort, Damage::WrongType];

/// The data of some znodes, by path.
type Backup = BTreeMap<String, String>;

/// Two brokers with the topic `ledger`. All records are years old, so the default retention deletes them at once.
struct Ledger {
    cluster: Cluster,
    records: i64,
}

impl Ledger {
    fn start() -> Self {
        Self::kept_by((TOPIC, "ledger"), "retention.ms")
    }

    /// Only this setting keeps the records.
    fn kept_by(resource: (i8, &str), key: &str) -> Self {
        let settings = [
            ("log.retention.ms", "604800000"),
            ("log.retention.check.interval.ms", "20"),
            ("log.initial.task.delay.ms", "0"),
            // A follower applies retention only below the high watermark, which its next fetch brings.
            ("replica.fetch.wait.max.ms", "50"),
            ("controlled.shutdown.enable", "false"),
            ("authorizer.class.name", "kafka.security.authorizer.AclAuthorizer"),
            ("allow.everyone.if.no.acl.found", "true"),
        ];
        let cluster =
            Cluster::start(Target::Ours, &[Role::Combined, Role::Broker], Mode::ZOOKEEPER, &settings);
        for topic in [OFFSETS, "ledger", "canary", "secret"] {
            cluster.create_assigned(1, topic, &[&[1, 2]]);
        }
        for id in [1, 2] {
            assert_eq!(cluster.wire(id).set_config(resource, key, Some("-1")), ErrorCode::NONE);
        }
        assert_eq!(cluster.wire(1).set_config((TOPIC, "canary"), "retention.ms", Some("1")), ErrorCode::NONE);
        wait_for("a producer id", || cluster.wire(1).init_producer_id().unwrap().error_code == 0);

        let partition = OffsetCommitRequestPartition::default().with_committed_offset(1);
        let topic =
            OffsetCommitRequestTopic::default().with_name(name("ledger")).with_partitions(vec![partition]);
        let commit =
            OffsetCommitRequest::default().with_group_id(GroupId(text("g"))).with_topics(vec![topic]);
        wait_for("a commit", || {
            cluster.wire(1).call(8, &commit).unwrap().topics[0].partitions[0].error_code == 0
        });

        let mut ledger = Self { cluster, records: 0 };
        ledger.assert_whole();
        ledger
    }

    fn tool(&self, line: &str) -> String {
        let line = format!("{line} --bootstrap-server {}", self.cluster.node(1).bootstrap());
        let words = Vec::from_iter(line.split(' '));
        run_ours(words[0], &words[1..], "").text
    }

    fn damage(&self, path: &str, damage: Damage) -> Backup {
        println!("{path}: {damage:?}");
        let mut znodes = self.cluster.znodes();
        let is_hit =
            |other: &str| other == path || (damage == Damage::Missing && Path::new(other).starts_with(path));
        let hit = znodes.tree().into_iter().filter(|(other, _)| is_hit(other));
        let backup: Backup = hit.map(|(path, znode)| (path, znode.data.unwrap_or_default())).collect();

        let data = &backup[path];
        match damage {
            Damage::Empty => znodes.put(path, ""),
            Damage::CutShort => znodes.put(path, &data[..data.len() - 1]),
            Damage::WrongType => {
                znodes.put(path, &with_wrong_types(serde_json::from_str(data).unwrap()).to_string())
            }
            Damage::Missing => backup.keys().rev().for_each(|path| assert!(znodes.delete(path))),
        }
        backup
    }

    /// Writes the znode back, without a change notification. The controller recreates the znodes below a topic.
    fn correct(&self, backup: &Backup) {
        let (path, data) = backup.first_key_value().unwrap();
        self.cluster.znodes().put(path, data);
    }

    /// Returns when both brokers have the new controller's metadata.
    fn change_controller(&self) {
        let epoch = || self.cluster.znodes().get("/controller_epoch").unwrap().version;
        let before = epoch();
        wait_for("a controller", || self.cluster.znodes().delete("/controller"));
        wait_for("a new controller", || epoch() > before);

        let witness = format!("after-{before}");
        wait_for("both brokers know a new topic", || {
            create_assigned(&mut self.cluster.admin(1), &witness, &[&[1]]).unwrap();
            [1, 2].iter().all(|id| self.cluster.wire(*id).all_topics().unwrap().contains_key(&witness))
        });
    }

    fn stop(&mut self) {
        [2, 1].into_iter().for_each(|id| self.cluster.node_mut(id).stop());
    }

    fn restart(&mut self) {
        self.stop();
        self.cluster.start_all();
    }

    /// The second record is deleted only after a whole pass of retention.
    fn wait_for_retention(&self) {
        for _ in 0..2 {
            self.cluster.wait_partition(1, "canary", 0, |view| view.isr.len() == 2);
            let offset = self.cluster.produce("canary", 0, "old");
            let segment = |id| self.cluster.node(id).data().join(format!("canary-0/{:020}.log", offset + 1));
            wait_for("retention", || segment(1).exists() && segment(2).exists());
        }
    }

    fn wait_for_error_about(&self, path: &str) {
        wait_for("an error that names the znode", || {
            let log = self.cluster.node(1).output().text(0) + &self.cluster.node(2).output().text(0);
            log.lines().any(|line| line.contains("ERROR") && line.contains(path))
        });
    }

    /// The topic takes another record, and has all earlier ones and its committed offset.
    fn assert_whole(&mut self) {
        assert!(self.cluster.produce("ledger", 0, &format!("<{}>", self.records)) >= self.records);
        self.records += 1;
        self.wait_for_retention();

        let log = self.cluster.wait_identical(&[1, 2], "ledger", 0);
        let log = String::from_utf8_lossy(&log);
        assert!((0..self.records).all(|record| log.contains(&format!("<{record}>"))), "{log:?}");

        let fetch = OffsetFetchRequest::default().with_group_id(GroupId(text("g"))).with_topics(None);
        let from = |id| self.cluster.wire(id).call(7, &fetch).ok().filter(|fetched| fetched.error_code == 0);
        let fetched = until("the coordinator", || from(1).or_else(|| from(2)));
        assert_eq!(fetched.topics.first().map(|topic| topic.partitions[0].committed_offset), Some(1));

        for topic in [OFFSETS, "ledger"] {
            self.cluster.wait_partition(1, topic, 0, |view| view.isr.len() == 2);
        }
    }

    /// Damages a znode in each way, changes the controller, restarts the brokers and corrects the znode. `check` runs after the
    /// change of the controller, and after the restart.
    fn survives(&mut self, path: &str, damages: &[Damage], check: impl Fn(&Self)) {
        for damage in damages {
            let backup = self.damage(path, *damage);
            self.change_controller();
            check(self);
            self.restart();
            check(self);
            self.wait_for_error_about(path);

            // The controller itself replaces some missing znodes.
            if *damage != Damage::Missing || self.cluster.znodes().get(path).is_none() {
                self.correct(&backup);
            }
            self.assert_whole();
        }
    }
}

/// Swaps strings and numbers.
fn with_wrong_types(json: serde_json::Value) -> serde_json::Value {
    use serde_json::Value::{Array, Object, String};
    match json {
        Object(fields) => fields.into_iter().map(|(key, value)| (key, with_wrong_types(value))).collect(),
        Array(items) => items.into_iter().map(with_wrong_types).collect(),
        String(text) => text.parse().unwrap_or(0).into(),
        other => other.to_string().into(),
    }
}

macro_rules! deletes_nothing {
    ($($name:ident: $path:expr,)*) => {$(
        #[test]
        fn $name() {
            Ledger::start().survives($path, ALL, Ledger::wait_for_retention);
        }
    )*};
}

deletes_nothing! {
    damaged_topic_deletes_nothing: LEDGER,
    damaged_topic_config_deletes_nothing: LEDGER_CONFIG,
    damaged_partition_state_deletes_nothing: "/brokers/topics/ledger/partitions/0/state",
    damaged_offsets_topic_deletes_nothing: "/brokers/topics/__consumer_offsets",
    damaged_offsets_topic_config_deletes_nothing: "/config/topics/__consumer_offsets",
    damaged_producer_id_block_deletes_nothing: "/latest_producer_id_block",
}

#[test]
fn damaged_default_broker_config_deletes_nothing() {
    // Retention is suspended for every topic, so no pass can be observed. The restart includes the first one.
    Ledger::kept_by((BROKER, ""), "log.retention.ms").survives(
        "/config/brokers/<default>",
        UNREADABLE,
        |_| {},
    );
}

#[test]
fn damaged_registrations_requests_and_credentials_delete_nothing() {
    let mut ledger = Ledger::start();
    ledger.tool("kafka-configs --alter --user ann --add-config SCRAM-SHA-256=[password=secret]");
    let mut znodes = ledger.cluster.znodes();

    for damage in ALL {
        let lasting = ["/feature", "/config/users/ann"].map(|path| ledger.damage(path, *damage));
        for path in ["/brokers/ids/2", "/controller"] {
            ledger.damage(path, *damage);
        }
        for path in [
            "/admin/reassign_partitions",
            "/admin/preferred_replica_election",
            "/config/changes/config_change_9",
        ] {
            znodes.put(path, "{");
        }
        znodes.delete("/controller");
        ledger.restart();
        ledger.wait_for_retention();

        lasting.iter().for_each(|backup| ledger.correct(backup));
        ledger.assert_whole();
    }
}

#[test]
fn damaged_cluster_id_or_controller_epoch_deletes_nothing() {
    let mut ledger = Ledger::start();
    for damage in ALL {
        ledger.stop();
        let backup = ledger.damage("/cluster/id", *damage);
        let (_, log) = ledger.cluster.node_mut(1).try_start().unwrap_err();
        let cause = if *damage == Damage::Missing {
            "ZooKeeper has lost its data"
        } else {
            "/cluster/id cannot be read"
        };
        assert!(log.contains(cause), "{log}");
        ledger.correct(&backup);

        let backup = ledger.damage("/controller_epoch", *damage);
        let from = ledger.cluster.node_mut(1).spawn();
        ledger.cluster.znodes().wait("/brokers/ids/1", |znode| znode.map(drop));
        ledger.correct(&backup);
        ledger.cluster.node(1).wait_ready(from);
        ledger.cluster.start_all();
        ledger.assert_whole();
    }
}

#[test]
fn damaged_acls_let_nobody_in_and_are_not_overwritten() {
    let mut ledger = Ledger::start();
    ledger.tool("kafka-acls --add --allow-principal User:ANONYMOUS --operation Describe --topic secret");

    ledger.survives(ACLS, UNREADABLE, |ledger| {
        let damaged = ledger.cluster.znodes().get(ACLS);
        ledger.tool("kafka-acls --add --allow-principal User:ann --operation Read --topic secret");
        assert_eq!(ledger.cluster.znodes().get(ACLS), damaged);
        for id in [1, 2] {
            let (error, _) = ledger.cluster.wire(id).produce("secret", 0, batch(&["intruder"])).unwrap();
            assert_eq!(error, ErrorCode::TOPIC_AUTHORIZATION_FAILED);
        }
    });
    wait_for("the corrected ACL applies", || {
        ledger.cluster.wire(1).all_topics().unwrap().contains_key("secret")
    });
}

#[test]
fn running_brokers_serve_a_topic_again_once_its_znode_is_corrected() {
    let mut ledger = Ledger::start();
    // This raises the epochs above those of a topic that is written back.
    ledger.restart();
    ledger.assert_whole();

    for topic in ["ledger", OFFSETS] {
        for damage in [Damage::CutShort, Damage::Missing] {
            let path = format!("/brokers/topics/{topic}");
            let backup = ledger.damage(&path, damage);
            let damaged = ledger.cluster.znodes().get(&path);
            ledger.change_controller();

            // Clients that still use the topic must not cause it to be created anew.
            ledger.cluster.wire(1).metadata(topic).unwrap();
            ledger.wait_for_retention();
            assert_eq!(ledger.cluster.znodes().get(&path), damaged);

            ledger.correct(&backup);
            ledger.assert_whole();
        }
    }
}

#[test]
fn unreadable_topic_and_its_config_are_not_overwritten() {
    let ledger = Ledger::start();
    ledger.damage(LEDGER_CONFIG, Damage::WrongType);
    let changed = ledger.cluster.wire(1).set_config((TOPIC, "ledger"), "segment.ms", Some("1000"));
    assert_eq!(changed, ErrorCode::INVALID_REQUEST);

    ledger.damage(LEDGER, Damage::CutShort);
    ledger.change_controller();
    let created = create_assigned(&mut ledger.cluster.admin(1), "ledger", &[&[1]]).unwrap();
    assert_eq!(created, ErrorCode::TOPIC_ALREADY_EXISTS);
}

#[test]
fn retention_resumes_once_an_invalid_value_is_corrected() {
    let mut ledger = Ledger::start();
    let config = |retention: &str| format!(r#"{{"version":1,"config":{{"retention.ms":"{retention}"}}}}"#);
    ledger.cluster.znodes().put(LEDGER_CONFIG, &config("1 day"));
    ledger.restart();
    ledger.wait_for_error_about(LEDGER_CONFIG);
    ledger.assert_whole();

    ledger.cluster.znodes().put(LEDGER_CONFIG, &config("86400000"));
    wait_for("retention", || {
        !ledger.cluster.node(1).data().join("ledger-0/00000000000000000000.log").exists()
    });
}

#[test]
fn missing_topic_is_created_automatically_only_once_its_config_is_gone_too() {
    let mut ledger = Ledger::start();
    ledger.damage(LEDGER, Damage::Missing);
    ledger.restart();

    ledger.cluster.wire(1).metadata("ledger").unwrap();
    ledger.wait_for_error_about(LEDGER);
    assert_eq!(ledger.cluster.znodes().get(LEDGER), None);

    ledger.damage(LEDGER_CONFIG, Damage::Missing);
    ledger.cluster.wire(1).create_by_metadata("ledger");
}

#[test]
fn missing_config_is_replaced_only_by_one_that_chooses_a_cleanup() {
    let ledger = Ledger::start();
    ledger.damage(LEDGER_CONFIG, Damage::Missing);

    let set = |key, value| ledger.cluster.wire(1).set_config((TOPIC, "ledger"), key, Some(value));
    assert_eq!(set("leader.replication.throttled.replicas", "*"), ErrorCode::INVALID_REQUEST);
    assert_eq!(set("retention.ms", "-1"), ErrorCode::NONE);
}
