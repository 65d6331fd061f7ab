//! Random histories of a share group. Members come, leave and die, responses get lost, the share coordinator
//! fails, and the group's coordinator moves. At rest every partition has a member, and every member has a
//! partition.

use std::collections::{BTreeMap, BTreeSet};

use proptest::prelude::*;
use proptest::strategy::ValueTree;
use proptest::test_runner::TestRunner;

use super::*;
use crate::group::modern::Rejected;

const MEMBERS: [&str; 3] = ["a", "b", "c"];

#[derive(Clone, Copy, Debug)]
enum Step {
    /// The member sends a heartbeat, or joins.
    Heartbeat(&'static str),
    /// The same, but the response does not arrive, and the share coordinator fails.
    LostBeat(&'static str),
    Leave(&'static str),
    /// The member dies, and its session ends.
    Expire(&'static str),
    FailOver,
}

fn step() -> impl Strategy<Value = Step> {
    let member = || prop::sample::select(&MEMBERS[..]);
    prop_oneof![
        8 => member().prop_map(Step::Heartbeat),
        2 => member().prop_map(Step::LostBeat),
        1 => member().prop_map(Step::Leave),
        1 => member().prop_map(Step::Expire),
        1 => Just(Step::FailOver),
    ]
}

struct History {
    world: World,
    /// The epoch and the partitions that each member has heard of.
    heard: BTreeMap<&'static str, (i32, Vec<i32>)>,
    /// The members that got no response to their last request, and so send a full request next.
    unanswered: BTreeSet<&'static str>,
}

impl History {
    fn take(&mut self, step: Step) {
        match step {
            Step::Heartbeat(member) => match self.beat(member) {
                Ok((beat, _)) => {
                    let (epoch, owned) = self.heard.entry(member).or_default();
                    *epoch = beat.response.member_epoch;
                    *owned = partitions(&beat).unwrap_or_else(|| owned.clone());
                    self.world.begun(&beat.initialize, true);
                }
                Err(_) => drop(self.heard.remove(member)),
            },
            Step::LostBeat(member) => {
                if let Ok((beat, _)) = self.beat(member) {
                    self.world.begun(&beat.initialize, false);
                }
                self.unanswered.insert(member);
            }
            Step::Leave(member) => {
                let _ = self.world.beat(member, -1);
                self.heard.remove(member);
            }
            Step::Expire(member) => {
                self.heard.remove(member);
                if self.world.group.members.contains_key(member) {
                    self.world.event(|group, view| Ok(group.expired(member, view).unwrap())).unwrap();
                }
            }
            Step::FailOver => {
                self.world.group = ShareGroup::new("g".into());
                for record in &self.world.log {
                    self.world.group.apply(record.clone());
                }
            }
        }
    }

    fn beat(&mut self, member: &str) -> Result<(Heartbeat, Vec<i16>), Rejected> {
        let epoch = self.epoch(member);
        self.world.beat_with(member, epoch, self.unanswered.remove(member) || epoch == 0)
    }

    fn epoch(&self, member: &str) -> i32 {
        self.heard.get(member).map_or(0, |(epoch, _)| *epoch)
    }
}

/// Returns the number of rebalances.
fn run_history(partitions: i32, steps: &[Step]) -> i32 {
    let mut history =
        History { world: World::new(partitions), heard: BTreeMap::new(), unanswered: BTreeSet::new() };
    let rest = MEMBERS.map(Step::Heartbeat).repeat(4);
    steps.iter().chain(&rest).for_each(|step| history.take(*step));
    let read: BTreeSet<i32> = history.heard.values().flat_map(|(_, owned)| owned.clone()).collect();
    assert_eq!(read, (0..partitions).collect(), "{steps:?}");
    assert!(history.heard.values().all(|(_, owned)| !owned.is_empty()), "{steps:?}");
    history.epoch("a")
}

#[test]
fn random_rebalances_end_with_every_partition_assigned() {
    let (mut runner, histories) =
        (TestRunner::deterministic(), (1..8, prop::collection::vec(step(), 1..200)));
    let mut rebalances = 0;
    while rebalances < 10_000 {
        let (partitions, steps) = histories.new_tree(&mut runner).unwrap().current();
        rebalances += run_history(partitions, &steps);
    }
}
