//! The scenarios of `docs/testing-your-application.md`, run with unmodified third-party clients.

use std::io::Write;
use std::process::Stdio;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use minikafka_tests::clients::program::{Event, Program};
use minikafka_tests::clients::{CLIENTS, kcat};
use minikafka_tests::dev::Dev;
use minikafka_tests::node::WAIT_TIMEOUT;
use serde_json::{Value, json};

minikafka_tests::dev_in_both_modes!(
    #[ignore = "needs Python"]
    librdkafka_handles_every_documented_scenario,
    #[ignore = "needs Go"]
    franz_go_handles_every_documented_scenario,
    #[ignore = "needs Java"]
    java_handles_every_documented_scenario,
    #[ignore = "needs kcat"]
    a_transactional_kcat_producer_fails_after_the_control_api_fences_it
);

fn librdkafka_handles_every_documented_scenario(mode: &[&str]) {
    all_situations("confluent-kafka", mode);
}

fn franz_go_handles_every_documented_scenario(mode: &[&str]) {
    all_situations("franz-go", mode);
}

fn java_handles_every_documented_scenario(mode: &[&str]) {
    all_situations("java", mode);
}

/// An application that writes to partition 0 of `orders`, and reads it in the group `billing`.
struct Application {
    kafka: Dev,
    program: Program,
    /// The offset of the next record.
    end: i64,
}

fn all_situations(client: &str, mode: &[&str]) {
    let command = CLIENTS.iter().find(|known| known.name == client).map(|client| (client.command)()).unwrap();
    let kafka = Dev::three(mode);
    let program = Program::start(command, kafka.address(1));
    let mut app = Application { kafka, program, end: 0 };
    let situations: [fn(&mut Application); 11] = [
        Application::seeded_records_are_read,
        Application::errors_are_retried,
        Application::a_delay_is_waited_for,
        Application::a_lost_response_leaves_one_copy,
        Application::leaders_and_coordinators_move,
        Application::a_small_isr_refuses_records,
        Application::an_expired_member_joins_again,
        Application::another_node_takes_over,
        Application::zookeeper_is_lost,
        Application::a_week_passes,
        Application::a_reset_brings_the_snapshot_back,
    ];
    for (number, situation) in situations.into_iter().enumerate() {
        let began = Instant::now();
        situation(&mut app);
        println!("step {number} took {:?}", began.elapsed());
    }
}

const PARTITION: &str = "topics/orders/partitions/0";

impl Application {
    fn expect(&self, that: Value) {
        expect(&self.kafka, that);
    }

    fn rule(&self, rule: Value) -> Value {
        self.kafka.post("rules", rule)["id"].clone()
    }

    fn produce(program: &mut Program) -> Value {
        let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_millis() as u64;
        let record = json!({"p": 0, "k": null, "v": "b3JkZXI=", "h": [], "t": now});
        program.call("produce", json!({"topic": "orders", "codec": "none", "records": [record]})).unwrap()["offsets"][0].clone()
    }

    /// The next record is acknowledged with the next offset, and the member gets it.
    fn order(&mut self) {
        assert_eq!(Self::produce(&mut self.program), self.end);
        self.receives();
    }

    /// A member that has lost its partition reads again what it has not committed.
    fn receives(&mut self) {
        loop {
            if let Event::Record { offset, .. } = self.program.event(WAIT_TIMEOUT).unwrap() {
                assert!(offset <= self.end, "the member has skipped offset {}", self.end);
                if offset == self.end {
                    break;
                }
            }
        }
        self.end += 1;
    }

    fn commit(&mut self) {
        self.program.call("commit", json!({"member": "app"})).unwrap();
        self.expect(json!({"group": "billing", "lag": 0}));
    }

    fn lead(&self, node: i64) {
        self.expect(json!({"topic": "orders", "partition": 0, "isr": [1, 2, 3]}));
        self.kafka.put(PARTITION, json!({"leader": node}));
    }

    fn seeded_records_are_read(&mut self) {
        self.kafka.put(
            "topics/orders",
            json!({"partitions": 1, "replicas": 3, "configs": {"min.insync.replicas": "2"}}),
        );
        self.kafka.post("topics/orders/records", json!([{"key": "7", "value": "12 EUR"}]));
        let read =
            self.program.call("consume", json!({"topic": "orders", "partitions": 1, "count": 1})).unwrap();
        assert_eq!(
            (&read["records"][0]["k"], &read["records"][0]["v"]),
            (&json!("Nw=="), &json!("MTIgRVVS"))
        );
        self.program.call("join", json!({"member": "app", "group": "billing", "topic": "orders"})).unwrap();
        self.receives();
        self.commit();
        self.kafka.post("snapshots", json!({"name": "warm"}));
    }

    fn errors_are_retried(&mut self) {
        let when = json!({"api": "Produce", "topic": "orders"});
        let rule = self.rule(json!({"when": when, "then": {"error": "NOT_ENOUGH_REPLICAS"}, "times": 3}));
        self.order();
        let that = json!([{"topic": "orders", "records": 2}, {"requests": when, "count": 4}, {"rule": rule, "hits": 3}]);
        self.kafka.post("expect", json!({"that": that}));
        let log = self.kafka.get("requests?api=Produce&topic=orders&since=0");
        let errors: Vec<_> =
            log["requests"].as_array().unwrap().iter().map(|request| request["error"].as_str()).collect();
        assert_eq!(
            errors,
            [Some("NOT_ENOUGH_REPLICAS"), Some("NOT_ENOUGH_REPLICAS"), Some("NOT_ENOUGH_REPLICAS"), None]
        );
    }

    fn a_delay_is_waited_for(&mut self) {
        let when = json!({"api": "Fetch", "topic": "orders"});
        let rule = self.rule(json!({"when": when, "then": {"delay": "800ms"}, "at": "answer"}));
        self.expect(json!({"rule": rule, "hits": {"atLeast": 1}}));
        let began = Instant::now();
        self.order();
        assert!(began.elapsed() >= Duration::from_millis(800));
        self.kafka.delete(&format!("rules/{}", rule.as_str().unwrap()));
    }

    fn a_lost_response_leaves_one_copy(&mut self) {
        let rule = self
            .rule(json!({"when": {"api": "Produce"}, "then": {"close": true}, "at": "answer", "times": 1}));
        self.order();
        self.expect(json!({"rule": rule, "hits": 1}));
        self.expect(json!({"topic": "orders", "records": self.end}));
    }

    fn leaders_and_coordinators_move(&mut self) {
        for node in [3, 1] {
            self.lead(node);
            self.order();
            assert_ne!(self.kafka.get(&format!("requests?api=Produce&node={node}"))["requests"], json!([]));
            self.kafka.put("groups/billing", json!({"coordinator": node}));
            // A commit that is queued while librdkafka changes its coordinator can make it drop each new
            // connection until its session ends. So the member finds the coordinator first.
            let since = self.kafka.get("requests")["next"].clone();
            let heartbeats = json!({"api": "Heartbeat", "node": node, "since": since});
            self.expect(json!({"requests": heartbeats, "count": {"atLeast": 1}}));
            self.commit();
            assert_ne!(
                self.kafka.get(&format!("requests?api=OffsetCommit&node={node}"))["requests"],
                json!([])
            );
        }
    }

    fn a_small_isr_refuses_records(&mut self) {
        let since = self.kafka.get("requests")["next"].clone();
        self.kafka.put(PARTITION, json!({"isr": [1]}));
        let Self { kafka, program, end } = self;
        std::thread::scope(|threads| {
            threads.spawn(|| assert_eq!(Self::produce(program), *end));
            let refused = json!({"api": "Produce", "error": "NOT_ENOUGH_REPLICAS", "since": since});
            expect(kafka, json!({"requests": refused, "count": {"atLeast": 1}}));
            kafka.put(PARTITION, json!({"isr": null}));
        });
        self.receives();
    }

    fn an_expired_member_joins_again(&mut self) {
        self.commit();
        self.kafka.post("groups/billing/expire", json!({}));
        for wanted in [vec![], vec![0]] {
            while !matches!(self.program.event(WAIT_TIMEOUT).unwrap(), Event::Assigned { partitions, .. } if partitions == wanted)
            {
            }
        }
        self.order();
    }

    fn another_node_takes_over(&mut self) {
        for (path, fault, repair) in [
            (
                "nodes/2/link",
                json!({"clients": "refuse", "nodes": "refuse"}),
                json!({"clients": "up", "nodes": "up"}),
            ),
            ("nodes/2", json!({"state": "killed"}), json!({"state": "running"})),
            ("nodes/2/disk", json!({"full": true}), json!({"full": false})),
        ] {
            self.lead(2);
            self.kafka.put(path, fault);
            self.order();
            assert_ne!(self.kafka.get(PARTITION)["leader"], 2, "{path}");
            self.kafka.put(path, repair);
            self.kafka.put("nodes/2", json!({"state": "running"}));
        }
        self.lead(2);
        self.kafka.put("nodes/2", json!({"state": "frozen"}));
        self.expect(json!({"topic": "orders", "partition": 0, "isr": [1, 3]}));
        self.kafka.put("nodes/2", json!({"state": "running"}));
        self.order();
    }

    fn zookeeper_is_lost(&mut self) {
        if self.kafka.get("cluster")["mode"] == "zookeeper" {
            self.lead(1);
            // A broker gets its producer ids from ZooKeeper, and the client may ask any for one.
            (1..=3).for_each(|node| drop(crate::links::wire(&self.kafka, node).init_producer_id().unwrap()));
            self.kafka.put("zookeeper", json!({"state": "down"}));
            self.order();
            self.kafka.put("zookeeper", json!({"state": "up"}));
            self.kafka.post("zookeeper/expire", json!({"node": 1}));
            self.order();
        }
    }

    fn a_week_passes(&mut self) {
        self.lead(1);
        assert_ne!(self.kafka.post("clock/advance", json!({"by": "8d"}))["segmentsDeleted"], 0);
        self.kafka.post(
            "expect",
            json!({"that": [{"topic": "orders", "records": 0}, {"group": "billing", "members": 1}]}),
        );
        self.order();
        self.kafka.post("clock/advance", json!({"by": "1s"}));
        self.kafka.post("expect", json!({"that": [{"topic": "orders", "records": 1}]}));
    }

    fn a_reset_brings_the_snapshot_back(&mut self) {
        self.kafka.post("reset", json!({"to": "warm"}));
        self.end = 1;
        self.order();
        self.expect(json!({"topic": "orders", "records": 2}));
    }
}

fn expect(kafka: &Dev, that: Value) {
    kafka.post("expect", json!({"that": [that], "within": "50s"}));
}

fn a_transactional_kcat_producer_fails_after_the_control_api_fences_it(mode: &[&str]) {
    let (mut command, kafka) = (kcat(), Dev::three(mode));
    kafka.put("topics/orders", json!({"partitions": 1}));
    command.args(["-P", "-b", kafka.bootstrap(), "-t", "orders", "-X", "transactional.id=tx-1"]);
    let mut producer = command.stdin(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    expect(&kafka, json!({"transaction": "tx-1", "state": "Empty"}));
    kafka.post("producers/fence", json!({"transactionalId": "tx-1"}));
    producer.stdin.take().unwrap().write_all(b"order\n").unwrap();
    let ended = producer.wait_with_output().unwrap();
    let said = String::from_utf8_lossy(&ended.stderr).to_lowercase();
    assert!(!ended.status.success() && said.contains("fenced"), "{said}");
    expect(&kafka, json!({"topic": "orders", "records": 0}));
}
