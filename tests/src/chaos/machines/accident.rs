//! Disks run full or fail under load, and an operator deals with it.
//!
//! Each step waits until the fault has had its effect, so a round cannot pass because a busy machine made the fault miss.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;
use std::time::{Duration, Instant};

use protocol::ErrorCode;

use super::plan::{After, Cut, DirectoryFault, FailedDirectory, FullDisks, Remedy};
use super::{Round, TOPIC, TRANSACTIONS, ensure};
use crate::chaos::stage::second_log_dir;
use crate::chaos::{LOOK_AGAIN, compacted, limits};
use crate::faults::space::{self, segments};
use crate::verify::history::{Event, PartitionId, now};
use crate::wire::{Wire, batch};

/// The partitions of [`TOPIC`] that have a producer.
const WRITTEN: [i32; 3] = [0, 1, 2];
/// A topic with one unreplicated partition on each broker, which shows whether that broker accepts writes.
const PROBE: &str = "probe";
/// Free space that is below every reserve in the plans, but enough for metadata and offset commits.
const NEARLY_FULL_BYTES: u64 = 8 << 20;
/// How long the operator waits for a broker that may never exit or never get ready.
const OPERATOR_TIMEOUT: Duration = Duration::from_millis(700);

impl Round {
    /// Fills disks, frees them, and spawns the brokers again.
    pub(super) fn run_out_of_space(&mut self, plan: &FullDisks) {
        self.wait_for_old_segments(&plan.trimmed);
        self.history.add(Event::Faulted { at: now(), what: format!("{plan:?}"), down: 0 });

        if plan.reserve.is_some() {
            self.fall_below_reserve(plan);
        }
        if plan.runs_full {
            self.run_full(plan);
        }

        // Below the reserve, a broker stops only for the removal of segments or a power loss.
        let stopped = if plan.runs_full || plan.power_loss.is_some() { &plan.brokers } else { &plan.trimmed };
        self.stop(stopped);
        if plan.restarts_while_full {
            self.run.stage.mend(&self.history);
            if plan.runs_full {
                self.wait_briefly_for_exit(stopped);
            } else {
                self.wait_for(After::Ready);
            }
            self.take_down(stopped, Cut::Kill);
        }
        if let Some(cut) = plan.power_loss {
            self.take_down(stopped, cut);
        }

        plan.trimmed.iter().for_each(|id| self.remove_oldest_segments(*id));
        plan.brokers.iter().for_each(|id| space::free(self.disks[id - 1].path()));
        self.run.stage.mend(&self.history);

        if plan.reserve.is_some() {
            self.wait_for(After::Ready);
            plan.brokers.iter().for_each(|id| self.wait_for_probe(*id, ErrorCode::NONE));
            self.eventually("the probe topic is not deleted", limits().recovered, |stage| {
                let error = stage.cluster.admin(1).delete_topic(PROBE)?;
                ensure(matches!(error, ErrorCode::NONE | ErrorCode::UNKNOWN_TOPIC_OR_PARTITION), error)
            });
        }
    }

    /// The brokers must refuse records, stay up, and still accept offset commits. While only one of them is short of
    /// space, the others must go on taking writes.
    fn fall_below_reserve(&mut self, plan: &FullDisks) {
        self.run.stage.cluster.create_assigned(1, PROBE, &[&[1], &[2], &[3]]);
        plan.brokers.iter().for_each(|id| self.wait_for_probe(*id, ErrorCode::NONE));

        for group in plan.groups() {
            group.iter().for_each(|id| space::fill(self.disks[id - 1].path(), NEARLY_FULL_BYTES));
            group.iter().for_each(|id| self.wait_for_probe(*id, ErrorCode::KAFKA_STORAGE_ERROR));

            let since = now();
            self.wait_for_event(
                "no offset commit below the reserve",
                |event| matches!(event, Event::Committed { began, .. } if *began > since),
            );
            if group == &plan.brokers[..1] {
                self.wait_for_new_records();
            }
        }
    }

    /// Keeps the disks full until their brokers exit. The last broker of a cluster may have nothing left to write.
    fn run_full(&mut self, plan: &FullDisks) {
        for group in plan.groups() {
            group.iter().for_each(|id| self.run.stage.excuse(*id));
            self.eventually("a broker with a full disk stays up", limits().recovered, |stage| {
                // Compaction and topic deletion free some space now and then.
                group.iter().for_each(|id| space::fill(&stage.cluster.node(*id).data(), 0));
                let running = stage.cluster.brokers();
                ensure(running.len() < 2 || !group.iter().any(|id| running.contains(id)), running)
            });

            // This makes the replicas of the first broker stale.
            let accepts_writes = plan.reserve.is_none() || plan.brokers.len() == 1;
            if accepts_writes && self.run.stage.cluster.brokers().len() == 2 {
                self.wait_for_new_records();
            }
        }

        self.eventually("no broker reports ENOSPC", limits().visible, |stage| {
            let reports = |id: &usize| stage.cluster.node(*id).output().text(0).contains("No space left");
            ensure(plan.brokers.iter().any(reports), &plan.brokers)
        });
    }

    /// Waits until the operator will find something to remove on these brokers.
    fn wait_for_old_segments(&mut self, brokers: &[usize]) {
        self.eventually("the logs do not roll", limits().recovered, |stage| {
            let has_rolled = |id: &usize| {
                let folder = |partition| stage.cluster.node(*id).data().join(format!("{TOPIC}-{partition}"));
                WRITTEN.iter().all(|partition| segments(&folder(partition)).len() > 2)
            };
            ensure(brokers.iter().all(has_rolled), brokers)
        });
        self.wait_for(After::InSync);
    }

    /// Removes up to half of the segments of each partition, and records exactly which offsets they had.
    fn remove_oldest_segments(&mut self, node: usize) {
        for partition in WRITTEN {
            let place = PartitionId::new(TOPIC, partition);
            let folder = self.disks[node - 1].path().join(format!("{place:?}"));
            let bases = segments(&folder);
            // A power loss can have taken the others.
            if bases.len() < 2 {
                continue;
            }

            let offsets = bases[0]..bases[self.random.between(0, bases.len() as u64 / 2) as usize + 1];
            space::remove_segments(&folder, offsets.end);
            println!("    removed offsets {offsets:?} of {place:?} on node {node}");
            self.history.add(Event::Removed { place, node, offsets });
        }
    }

    /// Fails the second log directory of a broker, restarts the broker with it, and applies the remedy.
    pub(super) fn fail_directory(&mut self, plan: &FailedDirectory) {
        let (id, disk) = (plan.broker, self.disks.len() - 1);
        let healthy = self.run.stage.cluster.node(id).data();
        let failing = second_log_dir(&healthy);
        self.wait_for(After::InSync);
        self.wait_for_new_records();
        let (kept, offline) = (lasting_replicas(&healthy), lasting_replicas(&failing));
        assert!(!kept.is_empty() && !offline.is_empty(), "a log directory has no replicas");

        self.history.add(Event::Faulted { at: now(), what: format!("{plan:?}"), down: 0 });
        if plan.fault != DirectoryFault::Full {
            self.disks[disk].cut_power();
        }
        self.eventually("the directory stays online", limits().recovered, |stage| {
            if plan.fault == DirectoryFault::Full {
                space::fill(&failing, 0);
            }
            let dirs = Wire::connect(&stage.cluster.node(id).bootstrap())?.log_dirs()?;
            ensure(dirs.values().any(|error| *error == ErrorCode::KAFKA_STORAGE_ERROR), dirs)
        });
        self.wait_for_new_records();

        self.stop(&[id]);
        if plan.fault == DirectoryFault::ReadOnly {
            self.disks[disk].restore_power();
            self.disks[disk].make_read_only();
        }
        self.run.stage.mend(&self.history);
        self.wait_for(After::Ready);
        self.wait_in_isr(id, &kept);
        self.wait_for_new_records();

        self.stop(&[id]);
        let moved = &lasting_replicas(&healthy) & &offline;
        assert!(moved.is_empty(), "node {id} created offline replicas in its healthy directory: {moved:?}");

        match plan.remedy {
            Remedy::Repair => {
                self.disks[disk].restore_power();
                space::free(&failing);
            }
            Remedy::Replace => {
                self.disks[disk].replace();
                self.run.stage.cluster.format_node(id);
            }
            Remedy::Remove => {
                self.disks.pop();
                self.run.stage.cluster.node(id).set("log.dirs", healthy.to_str());
            }
        }
        self.run.stage.mend(&self.history);
    }

    /// Sends SIGTERM, and then SIGKILL, because a controlled shutdown needs a controller.
    fn stop(&mut self, brokers: &[usize]) {
        self.assert_alive();
        brokers.iter().for_each(|id| self.run.stage.stop(*id));
        self.wait_briefly_for_exit(brokers);
        brokers.iter().for_each(|id| self.run.stage.cluster.node_mut(*id).kill());
    }

    fn wait_briefly_for_exit(&mut self, brokers: &[usize]) {
        brokers.iter().for_each(|id| self.run.stage.excuse(*id));

        let deadline = Instant::now() + OPERATOR_TIMEOUT;
        while brokers.iter().any(|id| self.run.stage.cluster.node(*id).is_running())
            && Instant::now() < deadline
        {
            std::thread::sleep(LOOK_AGAIN);
            self.assert_alive();
        }
    }

    fn wait_in_isr(&mut self, broker: usize, places: &BTreeSet<PartitionId>) {
        for place in places {
            self.eventually(
                "a replica in the healthy directory is not in sync",
                limits().recovered,
                |stage| {
                    let view = stage.cluster.partition(broker, &place.topic, place.partition);
                    ensure(view.as_ref().is_some_and(|view| view.isr.contains(&broker)), (place, view))
                },
            );
        }
    }

    fn wait_for_probe(&mut self, broker: usize, expected: ErrorCode) {
        let failure = format!("node {broker} does not respond to a produce with {expected:?}");
        self.eventually(&failure, limits().recovered, |stage| {
            let mut wire = Wire::connect(&stage.cluster.node(broker).bootstrap())?;
            let (error, _) = wire.produce(PROBE, broker as i32 - 1, batch(&["probe"]))?;
            ensure(error == expected, error)
        });
    }

    /// Waits until each partition has committed a record that is sent from now on.
    fn wait_for_new_records(&mut self) {
        let sent = self.history.select(|event| match event {
            Event::Sent { values, .. } => Some(values.clone()),
            _ => None,
        });
        let sent: BTreeSet<_> = sent.into_iter().flatten().collect();

        for partition in WRITTEN {
            self.wait_for_event(&format!("{TOPIC}-{partition} gets no new records"), |event| match event {
                Event::Polled { place, records, .. } if place.partition == partition => {
                    matches!(records.last(), Some((_, Some(value))) if !sent.contains(value))
                }
                _ => false,
            });
        }
    }

    fn wait_for_event(&mut self, failure: &str, is_wanted: impl Fn(&Event) -> bool) {
        let history = self.history.clone();
        self.eventually(failure, limits().recovered, |_| ensure(history.contains(&is_wanted), "timed out"));
    }
}

/// The replicas in a log directory, except those of the topics that come and go.
fn lasting_replicas(log_dir: &Path) -> BTreeSet<PartitionId> {
    let lasting =
        [TOPIC, TRANSACTIONS, &compacted::topic_beside(TOPIC), "__consumer_offsets", "__transaction_state"];
    let replica = |entry: fs::DirEntry| {
        let name = entry.file_name();
        let (topic, partition) = name.to_str()?.rsplit_once('-')?;
        lasting.contains(&topic).then_some(PartitionId::new(topic, partition.parse().ok()?))
    };
    fs::read_dir(log_dir).expect("the log directory can be listed").flatten().filter_map(replica).collect()
}
