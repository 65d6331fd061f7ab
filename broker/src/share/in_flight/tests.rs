//! Golden scripts for single rules, and random histories for the promises of the module.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;

use proptest::prelude::*;
use protocol::internal_topics::share_state::ShareUpdateValue;

use super::*;

const LIMITS: Limits = Limits { records: 20, deliveries: 3, has_dead_letter_queue: false };
const LOCK_MS: i64 = 100;

/// A share partition with its log, its clock and its share coordinator.
struct World {
    records: InFlight,
    /// The batches of the log.
    log: Vec<FetchedBatch>,
    retained: PartitionState,
    now_ms: i64,
    /// Writes in progress.
    writes: Vec<Write>,
}

impl World {
    fn new(log: Vec<FetchedBatch>) -> Self {
        let retained = PartitionState::default();
        Self { records: InFlight::new(&retained, 0, LIMITS), log, retained, now_ms: 0, writes: Vec::new() }
    }

    fn fetch(&mut self, member: &str, most: i64) -> Vec<AcquiredRange> {
        let Some(from) = self.records.next_offset() else { return Vec::new() };
        let read: Vec<_> = self.log.iter().filter(|batch| batch.last >= from).copied().collect();
        let (lock, is_exact) = (self.lock(member), member.starts_with("exact"));
        let acquired =
            self.records.acquire(from, &read, &lock, AcquireLimit { records: most, is_exact, range: 1 });
        let count: i64 = acquired.iter().map(|range| range.last - range.first + 1).sum();
        assert!(!is_exact || count <= most, "{acquired:?} for {most}");
        if acquired.is_empty() {
            let write = self.records.progress();
            self.keep(&write);
        }
        acquired
    }

    fn lock(&self, member: &str) -> Lock {
        Lock { member: member.into(), until_ms: self.now_ms + LOCK_MS }
    }

    /// The share coordinator commits a write.
    fn keep(&mut self, write: &Write) {
        self.retained.take(&ShareUpdateValue {
            snapshot_epoch: 0,
            leader_epoch: 1,
            start_offset: write.start_offset,
            state_batches: write.batches.clone(),
            delivery_complete_count: write.finished,
        });
    }

    fn acknowledge(
        &mut self,
        member: &str,
        first: i64,
        last: i64,
        outcome: Outcome,
    ) -> Result<(), ErrorCode> {
        let told = Acknowledgement { first, last, outcomes: vec![outcome] };
        self.writes.push(self.records.acknowledge(&self.lock(member), &[told])?);
        Ok(())
    }

    /// The share coordinator answers to a write.
    fn complete_write(&mut self, at: usize, is_committed: bool) {
        let write = self.writes.remove(at);
        if is_committed {
            self.keep(&write);
        }
        self.records.complete_write(&write, is_committed);
    }

    fn tick(&mut self, ms: i64) {
        self.now_ms += ms;
        if let Some(write) = self.records.expire(self.now_ms) {
            self.keep(&write);
        }
    }

    /// Another broker leads from now on.
    fn fail_over(&mut self) {
        self.writes.clear();
        self.records = InFlight::new(&self.retained, self.retained.start_offset, LIMITS);
    }

    fn run(&mut self, command: &str) -> String {
        let words: Vec<&str> = command.split_whitespace().collect();
        let number = |at: usize| words[at].parse::<i64>().unwrap();
        let mut out = String::new();
        match words[0] {
            "fetch" => {
                for AcquiredRange { first, last, deliveries } in self.fetch(words[1], number(2)) {
                    write!(out, "{first}-{last}x{deliveries} ").unwrap();
                }
            }
            "leave" => {
                let write = self.records.release(words[1]);
                self.writes.push(write);
            }
            "tick" => self.tick(number(1)),
            "commit" => self.complete_write(0, true),
            "fail" => self.complete_write(0, false),
            "failover" => self.fail_over(),
            "delete" => self.records.log_starts_at(number(1)),
            outcome => {
                let outcome = match outcome {
                    "accept" => Outcome::Accepted,
                    "release" => Outcome::Released,
                    "reject" => Outcome::Rejected,
                    "renew" => Outcome::Renewed,
                    other => panic!("unknown command {other}"),
                };
                if let Err(error) = self.acknowledge(words[1], number(2), number(3), outcome) {
                    out.push_str(error.name());
                }
            }
        }
        let next = self.records.next_offset().map_or("none".to_owned(), |next| next.to_string());
        format!("{} start={} next={next}", out.trim(), self.records.start).trim().to_owned()
    }
}

fn batch(first: i64, last: i64) -> FetchedBatch {
    FetchedBatch { first, last, is_skipped: false }
}

/// Each line has a command and what must come of it. Empty lines begin a new partition.
#[test]
fn share_partition_scripts_produce_the_expected_output() {
    let script = include_str!("tests/scripts.txt");
    let log = || {
        let aborted = FetchedBatch { is_skipped: true, ..batch(15, 19) };
        // The records from 20 to 24 were compacted.
        vec![batch(0, 4), batch(5, 9), batch(10, 14), aborted, batch(25, 29), batch(30, 34)]
    };
    let mut world = World::new(log());
    let mut seen = String::new();
    for line in script.lines() {
        match line.split_once("=>") {
            None if line.is_empty() => world = World::new(log()),
            None => {}
            Some((command, _)) => {
                let outcome = world.run(command);
                writeln!(seen, "{:<18}=> {outcome}", command.trim()).unwrap();
                continue;
            }
        }
        writeln!(seen, "{line}").unwrap();
    }
    assert_eq!(seen, script, "\n{seen}");
}

/// The reduction starts once half of the delivery limit is used.
#[test]
fn repeated_redeliveries_acquire_fewer_and_fewer_records() {
    let mut world = World::new(vec![batch(0, 15)]);
    world.records = InFlight::new(&world.retained, 0, Limits { deliveries: 6, ..LIMITS });
    let sizes = [(); 6].map(|()| {
        let first = world.fetch("a", 100)[0];
        world.tick(LOCK_MS);
        (first.first, first.last + 1)
    });
    assert_eq!(sizes, [(0, 16), (0, 16), (0, 16), (0, 8), (0, 4), (0, 1)]);
}

#[test]
fn acquired_batches_are_merged_into_ranges() {
    let batches: Vec<_> = (0..10).map(|at| batch(2 * at, 2 * at + 1)).collect();
    let lock = Lock { member: "a".into(), until_ms: LOCK_MS };
    let ranges = |range| {
        let mut records = World::new(Vec::new()).records;
        let acquired =
            records.acquire(0, &batches, &lock, AcquireLimit { records: 15, is_exact: false, range });
        acquired.iter().map(|acquired| (acquired.first, acquired.last)).collect::<Vec<_>>()
    };
    assert_eq!(ranges(100), [(0, 15)]);
    assert_eq!(ranges(5), [(0, 5), (6, 11), (12, 15)]);
}

#[test]
fn released_record_beyond_the_in_flight_limit_is_redelivered() {
    let mut world = World::new(vec![batch(0, 49)]);
    assert_eq!(world.run("fetch a 25"), "0-49x1 start=0 next=none");
    world.run("release a 22 22");
    assert_eq!(world.run("commit"), "start=0 next=22");
    assert_eq!(world.run("fetch b 10"), "22-22x2 start=0 next=none");
}

#[test]
fn long_offset_gap_is_skipped_instead_of_acquired() {
    let mut world = World::new(vec![batch(0, 0), batch(8_000, 8_001)]);
    assert_eq!(world.run("fetch a 10"), "0-0x1 start=0 next=1");
    world.run("accept a 0 0");
    world.run("commit");
    assert_eq!(world.run("fetch a 10"), "start=8000 next=8000");
    assert_eq!(world.run("fetch a 10"), "8000-8001x1 start=8000 next=8002");
}

#[derive(Clone, Debug)]
enum Step {
    Fetch { member: u8, most: i64 },
    Finish { member: u8, at: usize, outcome: Outcome },
    Renew { member: u8, at: usize },
    Settle { at: usize, is_committed: bool },
    Leave { member: u8 },
    Tick { ms: i64 },
    FailOver,
}

fn step() -> impl Strategy<Value = Step> {
    let outcome = prop_oneof![Just(Outcome::Accepted), Just(Outcome::Released), Just(Outcome::Rejected)];
    prop_oneof![
        4 => (0_u8..3, 1_i64..8).prop_map(|(member, most)| Step::Fetch { member, most }),
        4 => (0_u8..3, 0_usize..50, outcome).prop_map(|(member, at, outcome)| Step::Finish { member, at, outcome }),
        4 => (0_usize..5, prop::bool::weighted(0.8)).prop_map(|(at, is_committed)| Step::Settle { at, is_committed }),
        2 => (0_u8..3, 0_usize..50).prop_map(|(member, at)| Step::Renew { member, at }),
        1 => (0_u8..3).prop_map(|member| Step::Leave { member }),
        2 => (0_i64..60).prop_map(|ms| Step::Tick { ms }),
        1 => Just(Step::FailOver),
    ]
}

/// What the members and the share coordinator know, record by record.
#[derive(Default)]
struct Model {
    holders: BTreeMap<i64, (u8, i64)>,
    /// What was told of each record in the writes that are in progress.
    told: BTreeMap<i64, Outcome>,
    accepted: BTreeSet<i64>,
    rejected: BTreeSet<i64>,
    deliveries: BTreeMap<i64, i16>,
}

impl Model {
    fn acquired(&mut self, member: u8, now_ms: i64, ranges: &[AcquiredRange]) {
        for offset in ranges.iter().flat_map(|range| range.first..=range.last) {
            let holder = self.holders.insert(offset, (member, now_ms + LOCK_MS));
            assert!(holder.is_none_or(|(_, until_ms)| until_ms <= now_ms), "{offset} has two holders");
            assert!(!self.accepted.contains(&offset), "{offset} was accepted, and came again");
            assert!(!self.rejected.contains(&offset), "{offset} was rejected, and came again");
            *self.deliveries.entry(offset).or_default() += 1;
        }
        assert!(ranges.iter().all(|range| range.deliveries <= LIMITS.deliveries), "{ranges:?}");
    }

    fn settled(&mut self, write: &Write, is_committed: bool) {
        for offset in write.batches.iter().flat_map(|batch| batch.first_offset..=batch.last_offset) {
            let told = self.told.remove(&offset);
            if is_committed {
                self.holders.remove(&offset);
                match told {
                    Some(Outcome::Accepted) => drop(self.accepted.insert(offset)),
                    Some(Outcome::Rejected) => drop(self.rejected.insert(offset)),
                    _ => {}
                }
            }
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(1_000))]

    /// Also checks that every record is eventually processed.
    #[test]
    fn accepted_records_are_never_redelivered(
        sizes in prop::collection::vec(1_i64..6, 1..8),
        steps in prop::collection::vec(step(), 0..80),
    ) {
        let mut end = 0;
        let log = sizes.iter().map(|size| { end += size; batch(end - size, end - 1) }).collect();
        let (mut world, mut model) = (World::new(log), Model::default());
        // One of the members never gets more records than it asks for.
        let name = |member: u8| format!("{}-{member}", if member == 0 { "exact" } else { "member" });
        for step in steps {
            match step {
                Step::Fetch { member, most } => {
                    let ranges = world.fetch(&name(member), most);
                    model.acquired(member, world.now_ms, &ranges);
                }
                Step::Finish { member, at, outcome } => {
                    let own: Vec<i64> = model.holders.iter().filter(|(_, holder)| holder.0 == member).map(|(at, _)| *at).collect();
                    let Some(offset) = own.get(at % own.len().max(1)).copied() else { continue };
                    if offset < world.records.start {
                        // The group has given this record up. Like Apache Kafka, we do not mind.
                        prop_assert!(world.acknowledge(&name(member), offset, offset, outcome).is_ok());
                        continue;
                    }
                    let is_told = model.told.contains_key(&offset);
                    let done = world.acknowledge(&name(member), offset, offset, outcome);
                    let is_late = model.holders[&offset].1 <= world.now_ms;
                    prop_assert_eq!(done.is_ok(), !is_told && !is_late);
                    if done.is_ok() {
                        model.told.insert(offset, outcome);
                    }
                }
                Step::Renew { member, at } => {
                    let own: Vec<i64> = model.holders.iter().filter(|(_, holder)| holder.0 == member).map(|(at, _)| *at).collect();
                    let Some(offset) = own.get(at % own.len().max(1)).copied() else { continue };
                    let is_told = model.told.contains_key(&offset) || offset < world.records.start;
                    let is_late = model.holders[&offset].1 <= world.now_ms;
                    if !is_told && world.acknowledge(&name(member), offset, offset, Outcome::Renewed).is_ok() {
                        prop_assert!(!is_late);
                        model.holders.insert(offset, (member, world.now_ms + LOCK_MS));
                        // There is nothing to write.
                        prop_assert_eq!(world.writes.pop().map(|write| write.batches.len()), Some(0));
                    }
                }
                Step::Settle { at, is_committed } => {
                    let Some(write) = world.writes.get(at).cloned() else { continue };
                    world.complete_write(at, is_committed);
                    model.settled(&write, is_committed);
                    world.tick(0);
                }
                Step::Leave { member } => {
                    let write = world.records.release(&name(member));
                    for offset in write.batches.iter().flat_map(|batch| batch.first_offset..=batch.last_offset) {
                        model.told.insert(offset, Outcome::Released);
                    }
                    world.writes.push(write);
                }
                Step::Tick { ms } => world.tick(ms),
                Step::FailOver => {
                    world.fail_over();
                    model.holders.clear();
                    model.told.clear();
                }
            }
        }
        while let Some(write) = world.writes.first().cloned() {
            world.complete_write(0, true);
            model.settled(&write, true);
        }
        world.tick(LOCK_MS);
        model.holders.clear();
        for _ in 0..end {
            let ranges = world.fetch("last", i64::MAX);
            model.acquired(9, world.now_ms, &ranges);
            for AcquiredRange { first, last, .. } in ranges {
                world.acknowledge("last", first, last, Outcome::Accepted).unwrap();
                model.accepted.extend(first..=last);
                world.complete_write(0, true);
            }
        }
        prop_assert_eq!((world.records.start, world.retained.start_offset), (end, end));
        prop_assert_eq!(world.retained.finished, 0);
        for offset in 0..end {
            let is_done = model.accepted.contains(&offset) || model.rejected.contains(&offset);
            prop_assert!(is_done || model.deliveries[&offset] >= LIMITS.deliveries, "{} was lost", offset);
        }
    }
}
