//! Starts the moves of a plan a few at a time, and waits for them. Cancels those that run out of space.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::{Duration, Instant};

use client::{Admin, ErrorCode, Partition, Result, Target, TopicPartition};
use futures_util::future::join_all;
use protocol::diagnosis::Depth;
use protocol::messages::describe_log_dirs_request::DescribableLogDirTopic;
use protocol::{StrBytes, messages::TopicName};

use super::Failure;
use super::progress::{Progress, ReplicaSizes};
use super::throttle::Throttle;
use super::watchdog::Watchdog;
use crate::plan::Move;
use crate::report::Output;
use crate::snapshot::{Broker, Snapshot};
use crate::space::{self, Allotment, Shortage};

/// Small moves end within milliseconds, so polling starts quickly and then slows down.
const MIN_POLL_INTERVAL: Duration = Duration::from_millis(20);
const MAX_POLL_INTERVAL: Duration = Duration::from_millis(500);
/// How often the running moves and their disks are measured.
const MEASURE_INTERVAL: Duration = Duration::from_millis(500);
/// Limits the moves that copy nothing, and only reorder or remove replicas.
const MAX_BATCH: usize = 500;

pub(super) struct Mover<'a> {
    pub(super) admin: &'a Admin,
    pub(super) throttle: Option<Throttle<'a>>,
    pub(super) max_moves: usize,
    pub(super) output: &'a mut Output,
    pub(super) watchdog: &'a mut Watchdog,
    /// The first copy that did not fit. No further move starts after it.
    pub(super) shortage: Option<Shortage>,
}

/// The brokers that have responded, with their disks and the logs of some moves.
type Measured = BTreeMap<i32, Broker>;

impl Mover<'_> {
    /// Waits for the reassignments that were already running.
    pub(super) async fn follow(self, snapshot: &Snapshot) -> std::result::Result<(), Failure> {
        let running = snapshot.partitions().filter_map(|(name, _, partition)| {
            let moving = snapshot.moving.get(&name)?;
            let without =
                |ids: &[i32]| moving.replicas.iter().copied().filter(|id| !ids.contains(id)).collect();
            let (from, to) = (without(&moving.adding), without(&moving.removing));
            Some(Move {
                topic: name.topic,
                partition: name.partition,
                from,
                to,
                bytes: partition.bytes,
                ..Move::default()
            })
        });
        let running: Vec<Move> = running.collect();

        self.output.once("Waiting for the running reassignments.".to_owned());
        if let Some(throttle) = &self.throttle {
            throttle.cover(self.admin, running.iter()).await?;
        }
        self.drive(running, VecDeque::new()).await.map(drop)
    }

    /// Returns whether all moves were started. The others no longer fitted the cluster.
    pub(super) async fn run(self, moves: Vec<Move>) -> std::result::Result<bool, Failure> {
        self.drive(Vec::new(), moves.into()).await
    }

    async fn drive(
        mut self,
        mut running: Vec<Move>,
        mut pending: VecDeque<Move>,
    ) -> std::result::Result<bool, Failure> {
        let mut progress = Progress::new(running.iter().chain(&pending), Instant::now());
        progress.resume(&running, &sizes(&self.measure(running.iter()).await?));

        let mut has_started_all = true;
        let mut interval = MIN_POLL_INTERVAL;
        let mut measured_at = Instant::now();
        while !running.is_empty() || (!pending.is_empty() && self.shortage.is_none()) {
            let batch = if self.shortage.is_none() {
                next_batch(&mut pending, &running, self.max_moves)
            } else {
                Vec::new()
            };
            if !batch.is_empty() {
                let batch_size = batch.len();
                let started = self.start(batch, &running).await?;
                has_started_all &= started.len() == batch_size;
                running.extend(started);
                interval = MIN_POLL_INTERVAL;
            }

            tokio::time::sleep(interval).await;
            interval = (interval * 2).min(MAX_POLL_INTERVAL);
            let moving = self.admin.list_reassignments(None).await?;
            for step in running.extract_if(.., |step| !moving.contains_key(&step.name())) {
                progress.finish(&step);
                self.watchdog.progressed(Instant::now());
            }

            if measured_at.elapsed() >= MEASURE_INTERVAL {
                self.supervise(&mut running, &mut progress).await?;
                measured_at = Instant::now();
            }
        }

        self.shortage.map_or(Ok(has_started_all), |shortage| Err(Failure::OutOfSpace(shortage)))
    }

    /// Measures the running moves, reports their progress, and cancels those that no longer fit.
    async fn supervise(
        &mut self,
        running: &mut Vec<Move>,
        progress: &mut Progress,
    ) -> std::result::Result<(), Failure> {
        let measured = self.measure(running.iter()).await?;
        let (mut sizes, now) = (sizes(&measured), Instant::now());
        if progress.is_due(now) {
            progress.report(running, &sizes, now).iter().for_each(|line| self.output.line(line));
        }

        for (name, shortage) in shortages(running.iter(), &measured) {
            let step = running.iter().find(|step| step.name() == name);
            if let Some(step) = step
                && self.cancel(step).await?
            {
                self.output.line(format!("Cancelled the move of {name}, because it no longer fits."));
                running.retain(|step| step.name() != name);
                self.shortage.get_or_insert(shortage);
            }
        }

        // A copy that is already in sync grows with every write, but that brings its move no nearer to the
        // end.
        let present = self.describe(running.iter()).await?;
        sizes.retain(|(name, id), _| present.get(name).is_some_and(|partition| !partition.isr.contains(id)));
        self.watchdog.observe(sizes, now);
        if let Some(step) = running.first() {
            self.watchdog.waits_for(stall_reason(step, &measured));
        }
        self.watchdog.check(now)
    }

    /// Returns whether the move was cancelled. Going back must not drop the last in-sync replica.
    async fn cancel(&self, step: &Move) -> Result<bool> {
        let present = self.describe([step]).await?;
        let Some(Partition { isr, .. }) = present.get(&step.name()) else { return Ok(false) };
        if !isr.iter().any(|id| step.from.contains(id)) || step.added().all(|id| isr.contains(&id)) {
            return Ok(false);
        }

        let results = self.admin.alter_reassignments(&[(step.name(), None)].into()).await?;
        Ok(results.all().is_ok())
    }

    /// Starts the moves that are still safe, and returns them.
    async fn start(&mut self, mut batch: Vec<Move>, running: &[Move]) -> Result<Vec<Move>> {
        let live = self.live_brokers().await?;
        let present = self.describe(&batch).await?;
        batch.retain(|step| {
            let Some(partition) =
                present.get(&step.name()).filter(|partition| partition.replicas == step.from)
            else {
                return false;
            };
            let Some(reason) = obstacle(step, partition, &live) else { return true };
            self.output.once(format!("Postponing moves of {}: {reason}.", step.topic));
            self.watchdog.waits_for(format!("the move of {} cannot start, because {reason}", step.name()));
            false
        });

        // The partitions may have grown since they were planned, and other programs may have used the disks.
        if batch.iter().any(Move::copies) {
            let measured = self.measure(running.iter().chain(&batch)).await?;
            for (name, shortage) in shortages(running.iter().chain(&batch), &measured) {
                if batch.extract_if(.., |step| step.name() == name).count() > 0 {
                    self.shortage.get_or_insert(shortage);
                }
            }
        }
        if batch.is_empty() {
            return Ok(batch);
        }

        if let Some(throttle) = &self.throttle {
            throttle.cover(self.admin, running.iter().chain(&batch)).await?;
        }
        for step in &batch {
            self.choose_dirs(step).await?;
        }
        let targets = batch.iter().map(|step| (step.name(), Some(step.to.clone())));
        self.admin.alter_reassignments(&targets.collect()).await?.all()?;
        Ok(batch)
    }

    /// A broker that does not have the replica yet responds with an error, but remembers the directory
    /// (KIP-113).
    async fn choose_dirs(&self, step: &Move) -> Result<()> {
        const REMEMBERED: [ErrorCode; 3] = [
            ErrorCode::REPLICA_NOT_AVAILABLE,
            ErrorCode::NOT_LEADER_OR_FOLLOWER,
            ErrorCode::UNKNOWN_TOPIC_OR_PARTITION,
        ];
        for (id, path) in &step.log_dirs {
            match self.admin.alter_log_dir(*id, &step.name(), path).await {
                Err(error) if !error.code().is_some_and(|code| REMEMBERED.contains(&code)) => {
                    return Err(error);
                }
                _ => {}
            }
        }
        Ok(())
    }

    async fn describe(
        &self,
        moves: impl IntoIterator<Item = &Move>,
    ) -> Result<BTreeMap<TopicPartition, Partition>> {
        let topics: BTreeSet<&str> = moves.into_iter().map(|step| step.topic.as_str()).collect();
        let mut present = BTreeMap::new();
        for (name, topic) in self.admin.describe_topics(&Vec::from_iter(topics)).await? {
            let partitions = topic.into_iter().flat_map(|topic| topic.partitions);
            present
                .extend(partitions.map(|partition| (TopicPartition::new(&name, partition.index), partition)));
        }
        Ok(present)
    }

    async fn live_brokers(&self) -> Result<Vec<i32>> {
        Ok(self.admin.describe_cluster().await?.nodes.iter().map(|node| node.id).collect())
    }

    /// Asks the brokers that take part in these moves.
    async fn measure(&mut self, moves: impl Iterator<Item = &Move> + Clone) -> Result<Measured> {
        let mut brokers = self.live_brokers().await?;
        for id in moves.clone().flat_map(Move::added).filter(|id| !brokers.contains(id)) {
            self.output.once(format!(
                "Waiting for broker {id}, which is down. `cluster drain {id}` cancels the moves to it."
            ));
        }
        brokers.retain(|id| moves.clone().any(|step| step.from.contains(id) || step.to.contains(id)));

        let mut topics: BTreeMap<&String, Vec<i32>> = BTreeMap::new();
        moves.for_each(|step| topics.entry(&step.topic).or_default().push(step.partition));
        let topics = topics.into_iter().map(|(name, partitions)| {
            let name = TopicName(StrBytes::from_string(name.clone()));
            DescribableLogDirTopic::default().with_topic(name).with_partitions(partitions)
        });
        let request = Depth::Dirs.request().with_topics(Some(topics.collect()));
        let responses = join_all(brokers.iter().map(|id| self.admin.call(Target::Node(*id), &request))).await;

        let mut measured = Measured::new();
        for (id, response) in brokers.into_iter().zip(responses) {
            response.iter().for_each(|response| measured.entry(id).or_default().set_log_dirs(response));
        }
        Ok(measured)
    }
}

fn sizes(measured: &Measured) -> ReplicaSizes {
    let dirs = measured.iter().flat_map(|(id, broker)| broker.log_dirs.iter().map(move |dir| (*id, dir)));
    dirs.flat_map(|(id, dir)| dir.logs.iter().map(move |(name, size)| ((name.clone(), id), *size))).collect()
}

/// The moves whose copies do not fit after the earlier ones.
///
/// The plan has already allowed for disks that may be shared. A move is stopped only by what its own
/// directory reports.
fn shortages<'a>(
    moves: impl Iterator<Item = &'a Move>,
    measured: &Measured,
) -> Vec<(TopicPartition, Shortage)> {
    let mut allotment = Allotment::new(space::disks(measured, true));
    let shortage = |step: &Move| {
        let name = step.name();
        let size_on = |id: &i32| measured.get(id)?.dir_of(&name)?.logs.get(&name).copied();
        let bytes = step.from.iter().filter_map(size_on).max().unwrap_or(step.bytes);
        let shortage = step.added().find_map(|id| {
            allotment.take(id, &name, bytes, step.log_dirs.get(&id).map(String::as_str)).err()
        })?;
        Some((name, shortage))
    };
    moves.filter_map(shortage).collect()
}

/// Why a running move makes no progress, if it does not.
fn stall_reason(step: &Move, measured: &Measured) -> String {
    let name = step.name();
    if let Some(id) = step.to.iter().find(|id| !measured.contains_key(id)) {
        format!("the move of {name} needs broker {id}, which is down or does not respond")
    } else if !step.from.iter().any(|id| measured.contains_key(id)) {
        format!("no broker that has {name} responds")
    } else {
        format!(
            "the new replicas of {name} do not catch up. Check that the throttle is above its write rate, and look at the logs of their brokers"
        )
    }
}

fn next_batch(pending: &mut VecDeque<Move>, running: &[Move], max_moves: usize) -> Vec<Move> {
    let mut copying = running.iter().filter(|step| step.copies()).count();
    let fitting = pending.iter().take(MAX_BATCH).take_while(|step| {
        copying += usize::from(step.copies());
        copying <= max_moves
    });
    pending.drain(..fitting.count()).collect()
}

/// Why a move must not start now.
fn obstacle(step: &Move, partition: &Partition, live: &[i32]) -> Option<String> {
    if let Some(id) = step.to.iter().find(|id| !live.contains(id)) {
        return Some(format!("broker {id} is down"));
    }
    if partition.leader.is_none() {
        return Some("a partition is offline".to_owned());
    }

    // A partition that shrinks must not give up in-sync replicas in favour of lagging ones.
    let lagging = step.to.iter().find(|id| step.from.contains(id) && !partition.isr.contains(id));
    lagging.filter(|_| step.to.len() < step.from.len()).map(|id| format!("broker {id} is not in sync"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn step(to: &[i32]) -> Move {
        Move { topic: "t".into(), partition: 0, from: vec![1, 2], to: to.into(), ..Move::default() }
    }

    #[test]
    fn only_moves_that_copy_count_towards_the_limit() {
        let mut pending = [step(&[2, 1]), step(&[1]), step(&[1, 3]), step(&[1, 4])].into();
        assert_eq!(next_batch(&mut pending, &[step(&[3, 4])], 2).len(), 3);
        assert_eq!(pending, [step(&[1, 4])]);
    }

    #[test]
    fn move_waits_for_its_brokers_and_never_drops_the_in_sync_replica() {
        let partition = Partition {
            index: 0,
            leader: Some(1),
            leader_epoch: 0,
            replicas: vec![1, 2],
            isr: vec![1],
            offline: vec![],
        };
        let obstacle = |to: &[i32]| obstacle(&step(to), &partition, &[1, 2, 3]);
        assert_eq!(obstacle(&[2]).unwrap(), "broker 2 is not in sync");
        assert_eq!(obstacle(&[1, 4]).unwrap(), "broker 4 is down");
        assert_eq!([obstacle(&[1]), obstacle(&[1, 3])], [None, None]);
    }
}
