//! Starts and stops the servers, and restarts those that exit, as a supervisor does.

use std::cell::{RefCell, RefMut};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use minikafka::simulation::{self, Failure};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use super::plan::{CHANGING_TOPIC, CLUSTER_ID, Mode, Plan, ZOOKEEPER};
use super::properties::{Properties, host};
use super::world::eventually;
use super::{exits, history};
use crate::invariants::cluster::copies::Copies;
use crate::invariants::cluster::records::{Ledger, RecordId};
use crate::invariants::cluster::refetch::Refetch;
use crate::os::disk::{Disk, PowerLoss};
use crate::os::{self, Change, Crash, FileCall, Machine, MachineId, ProcessId};

const SUPERVISOR_INTERVAL: Duration = Duration::from_millis(500);

pub(super) struct Nodes {
    plan: &'static Plan,
    ledger: &'static RefCell<Ledger>,
    nodes: RefCell<BTreeMap<i32, Node>>,
    pub(super) copies: RefCell<Copies>,
}

pub(super) struct Node {
    machine: MachineId,
    process: Option<(ProcessId, CancellationToken)>,
    /// Whether the supervisor starts it when it is down.
    pub(super) should_run: bool,
    pub(super) is_formatted: Arc<AtomicBool>,
    /// Whether a fault is in progress on this node.
    pub(super) is_busy: bool,
    /// Whether its disk may have corrupt records, which it serves as Apache Kafka would.
    pub(super) is_corrupt: bool,
    /// Since when it has no link to any other node.
    pub(super) isolated_since: Option<Instant>,
    pub(super) refetch: Refetch,
    checked_changes: usize,
}

impl Nodes {
    pub(super) fn create(plan: &'static Plan, ledger: &'static RefCell<Ledger>) -> &'static Self {
        let node = |id: i32| {
            let disks = plan.mounts(id).iter().map(|mount| ((*mount).to_owned(), Disk::new())).collect();
            let node = Node {
                machine: os::add_machine(Machine::new(label(id), host(id).parse().unwrap(), disks)),
                process: None,
                should_run: false,
                // In ZooKeeper mode, the first disks need no formatting.
                is_formatted: Arc::new(AtomicBool::new(plan.mode != Mode::KRaft)),
                is_busy: false,
                is_corrupt: false,
                isolated_since: None,
                refetch: Refetch::default(),
                checked_changes: 0,
            };
            (id, node)
        };
        let nodes = RefCell::new(plan.nodes().into_iter().map(node).collect());

        let nodes = &*Box::leak(Box::new(Self { plan, ledger, nodes, copies: RefCell::default() }));
        tokio::task::spawn_local(nodes.supervise());
        nodes
    }

    async fn supervise(&self) {
        loop {
            tokio::time::sleep(SUPERVISOR_INTERVAL).await;
            for id in self.plan.nodes() {
                self.check_writes(id);
                if self.node(id).should_run {
                    self.start(id);
                }
            }
        }
    }

    pub(super) fn node(&self, id: i32) -> RefMut<'_, Node> {
        RefMut::map(self.nodes.borrow_mut(), |nodes| nodes.get_mut(&id).unwrap())
    }

    pub(super) fn machine(&self, id: i32) -> MachineId {
        self.node(id).machine
    }

    pub(super) fn with_machine<T>(&self, id: i32, work: impl FnOnce(&mut Machine) -> T) -> T {
        os::with_machine(self.machine(id), work)
    }

    pub(super) fn with_disk<T>(&self, id: i32, disk: usize, work: impl FnOnce(&mut Disk) -> T) -> T {
        self.with_machine(id, |machine| work(&mut machine.disks[disk].1))
    }

    pub(super) fn process(&self, id: i32) -> Option<ProcessId> {
        self.node(id).process.as_ref().map(|(process, _)| *process).filter(|process| os::is_running(*process))
    }

    pub(super) fn start_all(&self) {
        self.plan.nodes().into_iter().for_each(|id| self.start(id));
    }

    /// Starts a node, unless it runs. A new disk is formatted first.
    pub(super) fn start(&self, id: i32) {
        self.node(id).should_run = true;
        if self.process(id).is_some() {
            return;
        }

        self.check_writes(id);
        let (before, files) =
            self.with_machine(id, |machine| (machine.before_power_loss.take(), machine.files()));
        self.node(id).refetch.restart(before.as_ref(), &files, &self.ledger.borrow());

        history::note(format_args!("starts {}", label(id)));
        let (plan, stop, is_formatted) =
            (self.plan, CancellationToken::new(), self.node(id).is_formatted.clone());
        let signal = stop.clone();
        let machine = self.machine(id);
        os::with_machine(machine, |machine| {
            machine.disks.iter_mut().for_each(|(_, disk)| disk.has_misbehaved = false)
        });
        let process = os::spawn(machine, move || {
            if let Err(failure) = serve(plan, id, &is_formatted, signal) {
                exits::handle(machine, &failure.to_string());
            }
        });
        self.node(id).process = Some((process, stop));
    }

    /// Checks what a node has written to its logs since the last check.
    pub(super) fn check_writes(&self, id: i32) {
        let checked = self.node(id).checked_changes;
        let changes = self.with_machine(id, |machine| machine.changes[checked..].to_vec());

        let mut node = self.node(id);
        node.checked_changes += changes.len();
        for (number, Change { call, path, bytes, covered }) in (checked..).zip(&changes) {
            // A topic that is created again starts with the same offsets and epochs.
            if !path.contains(CHANGING_TOPIC) {
                node.refetch.check_write(id, path, bytes);
            }
            match call {
                FileCall::Sync => self.copies.borrow_mut().note_sync(id, *covered, path),
                _ => self.copies.borrow_mut().note_write(id, number, path, bytes),
            }
        }
    }

    /// How many changes a node has made to its disks.
    pub(super) fn change_count(&self, id: i32) -> usize {
        self.with_machine(id, |machine| machine.changes.len())
    }

    /// Whether a cleaned segment has replaced others in a node's log, after that many changes.
    pub(super) fn has_compacted(&self, id: i32, partition: &str, since: usize) -> bool {
        let folder = format!("/{partition}/");
        let is_swap = |Change { call, path, .. }: &Change| {
            *call == FileCall::Rename && path.contains(&folder) && path.ends_with(".log")
        };
        self.with_machine(id, |machine| machine.changes[since..].iter().any(is_swap))
    }

    pub(super) fn check_committed(&self, partition: &str, records: &[RecordId]) {
        // A coordinator that has lost its records assigns an epoch again, and new batches then look like retries.
        if !self.ledger.borrow().is_lossless() {
            return;
        }

        self.plan.brokers.iter().for_each(|id| self.check_writes(*id));

        // Followers skip what the operator has removed from the leader, and a retry is acknowledged all the same.
        let kept = records.iter().filter(|id| !self.ledger.borrow().is_deletable(**id));
        for id in kept {
            self.copies.borrow().check_committed(*id, partition, self.plan.min_isr());
            if self.plan.syncs_every_write() {
                self.copies.borrow().check_synced(*id, partition, self.plan.min_isr());
            }
        }
    }

    /// Checks records that `leader` has acknowledged with `acks=1`.
    pub(super) fn check_on_leaders_disk(&self, partition: &str, records: &[RecordId], leader: i32) {
        if self.plan.syncs_every_write() {
            self.check_writes(leader);
            records.iter().for_each(|id| self.copies.borrow().check_on_leaders_disk(*id, partition, leader));
        }
    }

    /// Sends SIGTERM, and waits until the node has exited.
    pub(super) async fn stop(&self, id: i32) {
        history::note(format_args!("stops {}", label(id)));
        self.node(id).should_run = false;
        self.node(id).process.iter().for_each(|(_, stop)| stop.cancel());
        eventually(async || self.process(id).map_or(Ok(()), |_| Err(format!("node {id} does not stop"))))
            .await;
    }

    /// Prepares a crash of some nodes. They stay down after it.
    pub(super) fn plan_crash(&self, ids: &[i32], power_loss: Option<PowerLoss>) -> Crash {
        ids.iter().for_each(|id| self.node(*id).should_run = false);

        Crash { machines: ids.iter().map(|id| self.machine(*id)).collect(), power_loss }
    }
}

pub(super) fn label(id: i32) -> String {
    if id == ZOOKEEPER { "ZooKeeper".to_owned() } else { format!("node {id}") }
}

/// The main function of a server.
fn serve(plan: &Plan, id: i32, is_formatted: &AtomicBool, stop: CancellationToken) -> Result<(), Failure> {
    if id == ZOOKEEPER {
        return serve_zookeeper(plan.properties(id), stop);
    }

    if plan.mode == Mode::KRaft && !is_formatted.load(Ordering::Relaxed) {
        let features = vec![format!("eligible.leader.replicas.version={}", u8::from(plan.has_elr))];
        simulation::format(plan.properties(id), CLUSTER_ID, plan.initial_controllers(id), features)?;
        is_formatted.store(true, Ordering::Relaxed);
    }

    // In ZooKeeper mode, the operator who has replaced a disk follows the broker's advice.
    const RECREATE: &str = "recreate.lost.partitions";
    let mut properties = plan.properties(id);
    match simulation::start(properties.clone(), stop.clone()) {
        Err(refusal) if !is_formatted.load(Ordering::Relaxed) && refusal.to_string().contains(RECREATE) => {
            properties.insert(RECREATE.to_owned(), "true".to_owned());
            simulation::start(properties, stop)
        }
        ended => ended,
    }
}

fn serve_zookeeper(properties: Properties, stop: CancellationToken) -> Result<(), Failure> {
    let config = zookeeper::Config::new(properties)?;
    net::tasks::block_on(async {
        let mut service = zookeeper::Service::start(config).await?;
        if let Some(failure) = stop.run_until_cancelled(service.failure()).await {
            return Err(failure.into());
        }
        service.stop().await;
        Ok(())
    })?
}
