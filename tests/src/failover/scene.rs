//! A cluster with a replicated topic and a prober for each partition, and the faults that happen to it.

use std::time::{Duration, Instant};

use protocol::ErrorCode;
use protocol::messages::ElectLeadersRequest;
use serde_json::json;

use super::prober::Prober;
use super::times::Times;
use super::view::View;
use crate::clients::CLIENTS;
use crate::clients::program::Program;
use crate::cluster::{Cluster, Mode, Role, create_topic};
use crate::node::{Target, WAIT_TIMEOUT};
use crate::wait::until_ok;
use crate::wire::Wire;

/// The topic that the probers write to.
pub const TOPIC: &str = "probed";
/// The number of partitions.
pub const PARTITIONS: usize = 6;
/// Pause between two checks while the test waits for a state.
const LOOK_AGAIN: Duration = Duration::from_millis(2);
/// How long everything runs without a fault before each fault.
const UNDISTURBED: Duration = Duration::from_millis(300);

/// The sessions and lag limits of the nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Settings {
    /// The defaults of Apache Kafka.
    Default,
    /// Short ones, like those of `minikafka dev --brokers 3`.
    Dev,
}

impl Settings {
    /// The properties in addition to those that all test clusters have.
    pub fn properties(self) -> Vec<(&'static str, &'static str)> {
        let mut properties = vec![
            ("min.insync.replicas", "2"),
            ("default.replication.factor", "3"),
            ("offsets.topic.replication.factor", "3"),
        ];
        if self == Settings::Dev {
            properties.extend([
                ("broker.session.timeout.ms", "1000"),
                ("broker.heartbeat.interval.ms", "200"),
                ("replica.lag.time.max.ms", "1000"),
                ("controller.quorum.election.timeout.ms", "300"),
                ("controller.quorum.fetch.timeout.ms", "700"),
            ]);
        }
        properties
    }
}

/// The fault of a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fault {
    /// The node is killed with SIGKILL, and started again later.
    Kill,
    /// The node is stopped with SIGSTOP, and continues later with SIGCONT.
    Freeze,
}

/// How long partitions could not be written because of a broker's fault.
#[derive(Clone, Debug, Default)]
pub struct StoodStill {
    /// Partitions that the broker led: time from the fault until a write through another broker.
    pub led: Times,
    /// Partitions that the broker followed: the longest pause of each.
    pub followed: Times,
    /// Time from the broker's restart, or from the end of its freeze, until it is in every in-sync set again.
    pub returned: Times,
}

/// The effects of losing the active controller.
#[derive(Clone, Debug, Default)]
pub struct Headless {
    /// Time from the loss until a topic could be created.
    pub created: Times,
    /// The longest pause of each partition.
    pub pauses: Times,
}

/// The effects of restarting all nodes one after the other.
#[derive(Clone, Debug, Default)]
pub struct Rolled {
    /// The longest pause of each partition, measured by the probers.
    pub raw: Times,
    /// The longest pause of each partition, measured by librdkafka with its default settings.
    pub librdkafka: Times,
    /// Errors that librdkafka reported to its user.
    pub errors: Vec<String>,
    /// Time from each start until the node was in every in-sync set again.
    pub returned: Times,
}

/// The cluster with its observers.
pub struct Scene {
    /// The nodes: three with both roles, or three controllers followed by three brokers.
    pub cluster: Cluster,
    view: View,
    probers: Vec<Prober>,
    brokers: Vec<usize>,
}

impl Scene {
    /// Starts the cluster, creates the topic and starts the probers.
    pub fn start(target: Target, roles: &[Role], mode: Mode, properties: &[(&str, &str)]) -> Scene {
        Scene::of(Cluster::start(target, roles, mode, properties))
    }

    /// Creates the topic in a running cluster, and starts the probers.
    pub fn of(cluster: Cluster) -> Scene {
        let brokers = cluster.brokers();
        let error = create_topic(&mut cluster.admin(brokers[0]), TOPIC, PARTITIONS as i32, 3);
        assert_eq!(error.expect("an answer to CreateTopics"), ErrorCode::NONE);
        let addresses = brokers.iter().map(|id| (*id, cluster.node(*id).bootstrap())).collect();
        let view = View::start(addresses, TOPIC);
        let probers = (0..PARTITIONS).map(|at| Prober::start(view.leaders(), at)).collect();
        let scene = Scene { cluster, view, probers, brokers };
        scene.settle();
        scene
    }

    /// Ids of the brokers.
    pub fn brokers(&self) -> &[usize] {
        &self.brokers
    }

    /// Waits until all replicas are in sync, the preferred replicas lead, and every partition accepts writes.
    pub fn settle(&self) {
        self.wait_in_sync();
        let preferred = |at: usize| {
            let views = self.view.newest();
            let count = self.brokers.len();
            let led = self.brokers.iter().filter(|id| views.iter().any(|view| view.leader == Some(**id)));
            views.len() == PARTITIONS && led.count() == count && at > 0
        };
        let mut elected = 0;
        until_ok("every broker leads a partition", || {
            if preferred(elected) {
                return Ok(());
            }
            self.elect_preferred();
            elected += 1;
            Err(format!("{:?}", self.view.newest()))
        });
        self.wait_written(Instant::now());
        std::thread::sleep(UNDISTURBED);
        self.probers.iter().for_each(Prober::forget);
    }

    fn elect_preferred(&self) {
        let request = ElectLeadersRequest::default().with_election_type(0).with_timeout_ms(10_000);
        let request = request.with_topic_partitions(None);
        for id in &self.brokers[..self.cluster.administrators(self.brokers.len())] {
            // The caller asks again if this fails.
            let _ = Wire::connect(&self.cluster.node(*id).bootstrap())
                .and_then(|mut wire| wire.call(2, &request));
        }
    }

    fn wait_for(&self, what: &str, is_so: impl Fn() -> bool) {
        let deadline = Instant::now() + WAIT_TIMEOUT;
        while !is_so() {
            assert!(Instant::now() < deadline, "not {what}: {:?}", self.view.newest());
            std::thread::sleep(LOOK_AGAIN);
        }
    }

    fn wait_in_sync(&self) {
        self.wait_for("in sync", || {
            self.view.all_say(|view| view.isr == self.brokers && view.leader.is_some())
        });
    }

    fn wait_written(&self, since: Instant) {
        self.wait_for("written to", || {
            self.probers.iter().all(|prober| prober.trace().acks.iter().any(|ack| ack.at > since))
        });
    }

    fn hit(&mut self, node: usize, fault: Fault) -> Instant {
        let at = Instant::now();
        match fault {
            Fault::Kill => self.cluster.node_mut(node).kill(),
            Fault::Freeze => self.cluster.node(node).freeze(),
        }
        at
    }

    /// Causes a fault of a broker, waits until all partitions work without it, and ends the fault.
    pub fn strike(&mut self, victim: usize, fault: Fault, times: &mut StoodStill) {
        let before = self.view.newest();
        let struck = self.hit(victim, fault);
        self.wait_for("without the broker", || {
            let views = self.view.newest();
            let goes_on = |view: &crate::cluster::PartitionView| {
                !view.isr.contains(&victim) && view.leader.is_some_and(|leader| leader != victim)
            };
            views.len() == PARTITIONS && views.iter().all(goes_on)
        });
        self.wait_written(Instant::now());
        for (prober, before) in self.probers.iter().zip(&before) {
            let trace = prober.trace();
            if before.leader == Some(victim) {
                times.led.extend(trace.first_by_another(struck, victim));
            } else {
                times.followed.add(trace.longest_pause(struck));
            }
        }
        let back = Instant::now();
        match fault {
            Fault::Kill => drop(self.cluster.node_mut(victim).spawn()),
            Fault::Freeze => self.cluster.node(victim).thaw(),
        }
        self.wait_in_sync();
        times.returned.add(back.elapsed());
        self.settle();
    }

    /// Causes a fault of the active controller, waits until a topic can be created, and ends the fault.
    pub fn behead(&mut self, fault: Fault, topic: &str, times: &mut Headless) {
        let victim = self.cluster.controller();
        let mut others: Vec<usize> = self.brokers.iter().copied().filter(|id| *id != victim).collect();
        others.truncate(self.cluster.administrators(others.len()));
        let mut wires: Vec<Wire> = others.iter().map(|id| self.cluster.wire(*id)).collect();
        let struck = self.hit(victim, fault);
        let deadline = struck + WAIT_TIMEOUT;
        let mut create =
            |wire: &mut Wire| match create_topic(wire, topic, 1, 2).expect("an answer to CreateTopics") {
                ErrorCode::NONE | ErrorCode::TOPIC_ALREADY_EXISTS => true,
                error => {
                    assert!(Instant::now() < deadline, "CreateTopics: {error:?}");
                    false
                }
            };
        while !wires.iter_mut().any(&mut create) {}
        times.created.add(struck.elapsed());
        self.wait_written(Instant::now());
        times.pauses.extend(self.probers.iter().map(|prober| prober.trace().longest_pause(struck)));
        match fault {
            Fault::Kill => self.cluster.start_all(),
            Fault::Freeze => self.cluster.node(victim).thaw(),
        }
        if !self.cluster.has_zookeeper() {
            self.cluster.wait_quorum(others[0], |state| state.is_caught_up());
        }
        self.settle();
    }

    /// Restarts every broker in order, while a producer and a consumer of librdkafka are running.
    pub fn roll(&mut self, times: &mut Rolled) {
        let client =
            CLIENTS.iter().find(|client| client.name == "confluent-kafka").expect("a row of the table");
        let addresses: Vec<String> =
            self.brokers.iter().map(|id| self.cluster.node(*id).bootstrap()).collect();
        let mut client = Program::start((client.command)(), &addresses.join(","));
        client
            .call("pace", json!({"topic": TOPIC, "partitions": PARTITIONS}))
            .expect("librdkafka writes and reads");
        self.settle();
        let began = Instant::now();
        for id in self.brokers.clone() {
            self.cluster.node_mut(id).stop();
            let back = Instant::now();
            let from = self.cluster.node_mut(id).spawn();
            self.wait_in_sync();
            times.returned.add(back.elapsed());
            self.cluster.node(id).wait_ready(from);
            // Operators also do this before the next restart.
            self.elect_preferred();
            std::thread::sleep(UNDISTURBED);
        }
        self.wait_written(Instant::now());
        times.raw.extend(self.probers.iter().map(|prober| prober.trace().longest_pause(began)));
        let told = client.call("paced", json!({})).expect("librdkafka ends");
        let seconds = |pause: &serde_json::Value| Duration::from_secs_f64(pause.as_f64().unwrap_or(1e6));
        times.librdkafka.extend(told["pauses"].as_array().into_iter().flatten().map(seconds));
        let errors = told["errors"].as_array().into_iter().flatten();
        times.errors.extend(errors.map(|error| error.as_str().unwrap_or("an error").to_owned()));
        self.settle();
    }

    /// The errors that the probers got since the last call of [`Scene::settle`], with their counts.
    pub fn errors(&self) -> Vec<(i16, usize)> {
        self.probers.iter().flat_map(|prober| prober.trace().errors).collect()
    }
}
