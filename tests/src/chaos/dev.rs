//! Causes the faults of a plan through the control API of `minikafka dev`. Faults that need a stopped process become those that only
//! it has: lost responses, moved leaders and a shrunk ISR.

use std::path::PathBuf;

use serde_json::{Value, json};
use tempfile::TempDir;

use super::breaker::COMPLAINTS;
use super::directory::Addresses;
use super::observer::Asked;
use super::plan::{Kind, Step, Who};
use super::stage::Stage;
use crate::dev::Dev;
use crate::verify::history::{Event, History, now};

const NODES: [usize; 3] = [1, 2, 3];

/// A `dev` cluster of three, each with a controller.
pub struct DevStage {
    kafka: Dev,
    data: TempDir,
    has_zookeeper: bool,
    /// The requests that undo the faults.
    repairs: Vec<(&'static str, String, Value)>,
    lines_read: usize,
}

impl DevStage {
    /// Starts the cluster with these options of the mode, and these keys.
    pub fn start(mode: &[&str], settings: &[(&str, &str)]) -> Self {
        let data = tempfile::tempdir().expect("a directory for the data");
        let (path, has_zookeeper) = (data.path().display().to_string(), !mode.is_empty());
        let keys: Vec<String> =
            settings.iter().map(|(key, value)| format!("--override={key}={value}")).collect();
        let mut words = vec!["--data", &path, "--racks", "rack-1,rack-2,rack-3"];
        words.extend(if has_zookeeper { mode } else { &["--controllers", "3"] });
        words.extend(keys.iter().map(String::as_str));
        Self { kafka: Dev::three(&words), data, has_zookeeper, repairs: Vec::new(), lines_read: 0 }
    }

    /// An order may meet an earlier fault, and be refused for that.
    fn order(&self, method: &str, path: &str, body: &Value) -> Value {
        let (status, answer) = self.kafka.call(method, path, body);
        assert!(matches!(status, 200 | 409), "{method} {path} {body}: {answer}");
        answer
    }

    fn put(&mut self, path: String, fault: Value, repair: Value) {
        self.order("PUT", &path, &fault);
        self.repairs.push(("PUT", path, repair));
    }

    fn set(&self, nodes: &[usize], state: &str) {
        std::thread::scope(|threads| {
            for node in nodes {
                threads.spawn(move || self.order("PUT", &format!("nodes/{node}"), &json!({"state": state})));
            }
        });
    }

    fn cut(&mut self, from: usize, to: &[usize]) {
        let cuts: Value = to.iter().map(|node| (node.to_string(), "drop")).collect();
        self.put(format!("nodes/{from}/link"), json!({"to": cuts}), json!({"to": {}}));
    }

    fn resolve(&self, who: Who, partition: &str) -> usize {
        let id = |value: &Value| value.as_u64().map_or(1, |id| id as usize);
        match who {
            Who::Leader => id(&self.order("GET", partition, &Value::Null)["leader"]),
            Who::Follower => self.resolve(Who::Leader, partition) % 3 + 1,
            Who::Controller => id(&self.kafka.get("cluster")["controller"]),
            Who::Any(number) => number as usize % 3 + 1,
        }
    }

    fn not_running(&self) -> Vec<usize> {
        NODES
            .into_iter()
            .filter(|node| self.kafka.get(&format!("nodes/{node}"))["state"] != "running")
            .collect()
    }
}

impl Stage for DevStage {
    fn addresses(&self) -> Addresses {
        NODES.into_iter().map(|id| (id, self.kafka.address(id as i64).to_owned())).collect()
    }

    fn nodes(&self) -> Vec<Asked> {
        let asked = |(id, address)| Asked { id, address, is_broker: true, is_in_quorum: !self.has_zookeeper };
        self.addresses().into_iter().map(asked).collect()
    }

    fn has_zookeeper(&self) -> bool {
        self.has_zookeeper
    }

    fn is_apache(&self, _: usize) -> bool {
        false
    }

    fn data(&self, node: usize) -> PathBuf {
        self.data.path().join(node.to_string())
    }

    fn cause(&mut self, step: &Step, topic: &str, history: &History) -> String {
        let partition = format!("topics/{topic}/partitions/0");
        let hit = self.resolve(step.who, &partition);
        let (next, last, link) = (hit % 3 + 1, (hit + 1) % 3 + 1, format!("nodes/{hit}/link"));
        let all_up = json!({"nodes": "up", "clients": "up"});
        match step.kind {
            Kind::KillQuorum | Kind::LoseZooKeeper if self.has_zookeeper => {
                self.put("zookeeper".to_owned(), json!({"state": "down"}), json!({"state": "up"}));
            }
            Kind::Kill => self.set(&[hit], "killed"),
            Kind::KillTwo | Kind::KillQuorum | Kind::LoseZooKeeper => self.set(&[hit, next], "killed"),
            Kind::KillAll => self.set(&NODES, "killed"),
            Kind::Stop => self.set(&[hit], "stopped"),
            Kind::Freeze => self.set(&[hit], "frozen"),
            Kind::FreezeTwo => self.set(&[hit, next], "frozen"),
            Kind::CutPair => {
                [(hit, next), (next, hit)].into_iter().for_each(|(from, to)| self.cut(from, &[to]))
            }
            Kind::CutOut => self.cut(hit, &[next, last]),
            Kind::CutIn => [next, last].into_iter().for_each(|other| self.cut(other, &[hit])),
            Kind::CutOff => self.put(link, json!({"nodes": "drop"}), all_up),
            Kind::CutAway => self.put(link, json!({"nodes": "refuse", "clients": "drop"}), all_up),
            Kind::FillData => {
                self.put(format!("nodes/{hit}/disk"), json!({"full": true}), json!({"full": false}))
            }
            Kind::FillMetadata => {
                self.put(format!("nodes/{hit}/disk"), json!({"latency": "50ms"}), json!({"latency": "0s"}))
            }
            Kind::Wipe => {
                let lost = json!({"when": {"api": "Produce", "topic": topic}, "then": {"close": true}, "at": "answer", "times": 20});
                let rule = self.order("POST", "rules", &lost);
                self.repairs.push((
                    "DELETE",
                    format!("rules/{}", rule["id"].as_str().expect("an id")),
                    Value::Null,
                ));
            }
            Kind::KillAndDamage => {
                for leader in [next, last, hit, next] {
                    self.order("PUT", &partition, &json!({"leader": leader}));
                }
            }
            Kind::StopAndDamage => self.put(partition, json!({"isr": [hit, next]}), json!({"isr": null})),
        }
        let what = format!("{:?} of {hit}, in dev", step.kind);
        history.add(Event::Faulted { at: now(), what: what.clone(), down: self.not_running().len() });
        what
    }

    fn repair(&mut self, history: &History) {
        history.add(Event::Mending { at: now() });
        // Only running nodes return to an ISR.
        let (later, first): (Vec<_>, Vec<_>) = std::mem::take(&mut self.repairs)
            .into_iter()
            .partition(|(_, path, _)| path.starts_with("topics/"));
        first.iter().for_each(|(method, path, body)| drop(self.order(method, path, body)));
        self.set(&self.not_running(), "running");
        later.iter().for_each(|(method, path, body)| drop(self.order(method, path, body)));
    }

    fn check_nodes(&mut self, history: &History) {
        for node in self.not_running() {
            history.add(Event::Died {
                at: now(),
                node,
                why: self.kafka.get(&format!("nodes/{node}")).to_string(),
            });
        }
        let text = self.kafka.output.text(self.lines_read);
        self.lines_read += text.lines().count();
        if let Some(line) = text.lines().find(|line| COMPLAINTS.iter().any(|what| line.contains(what))) {
            history.add(Event::Died { at: now(), node: 0, why: line.to_owned() });
        }
    }

    fn outputs(&self) -> Vec<String> {
        vec![self.kafka.output.text(0)]
    }

    fn stop_all(&mut self) {
        drop(self.kafka.child.stdin.take());
        let status = self.kafka.child.wait().expect("it ends");
        assert!(status.success(), "{status}; last lines:\n{}", self.kafka.output.tail());
    }
}
