//! Random histories of a streams group. Members come, leave and die, responses get lost, and the coordinator
//! moves. No task is ever active in two members, and at rest every task is active in one.

use proptest::prelude::*;
use proptest::strategy::ValueTree;
use proptest::test_runner::TestRunner;

use super::*;

const MEMBERS: [&str; 3] = ["a", "b", "c"];
const PARTITIONS: i32 = 4;

#[derive(Clone, Copy, Debug)]
enum Step {
    /// The member sends a heartbeat, or joins.
    Heartbeat(&'static str),
    /// The same, but the response does not arrive.
    LostBeat(&'static str),
    Leave(&'static str),
    /// The member dies, and its session ends.
    Expire(&'static str),
    Standbys(i32),
    FailOver,
}

fn step() -> impl Strategy<Value = Step> {
    let member = || prop::sample::select(&MEMBERS[..]);
    prop_oneof![
        12 => member().prop_map(Step::Heartbeat),
        3 => member().prop_map(Step::LostBeat),
        1 => member().prop_map(Step::Leave),
        1 => member().prop_map(Step::Expire),
        1 => (0..3).prop_map(Step::Standbys),
        1 => Just(Step::FailOver),
    ]
}

struct History {
    world: World,
    /// The epoch that each member has heard of.
    epochs: HashMap<&'static str, i32>,
}

impl History {
    fn take(&mut self, step: Step) {
        match step {
            Step::Heartbeat(member) => match self.world.beat(member, self.epoch(member)) {
                Ok(beat) => drop(self.epochs.insert(member, beat.response.member_epoch)),
                Err(_) => self.forget(member),
            },
            Step::LostBeat(member) => {
                let owned = self.world.owned.clone();
                let _ = self.world.beat(member, self.epoch(member));
                self.world.owned = owned;
            }
            Step::Leave(member) => {
                let _ = self.world.beat(member, -1);
                self.forget(member);
            }
            Step::Expire(member) => {
                self.forget(member);
                if let Some(change) = self.world.group.expired(member) {
                    self.world.apply(change.records);
                }
            }
            Step::Standbys(count) => self.world.settings.standby_replicas = count,
            Step::FailOver => {
                self.world.group = StreamsGroup::new("g".into());
                for record in &self.world.log {
                    self.world.group.apply(record.clone());
                }
            }
        }
        self.world.nobody_shares_a_task();
    }

    fn epoch(&self, member: &str) -> i32 {
        self.epochs.get(member).copied().unwrap_or(0)
    }

    fn forget(&mut self, member: &str) {
        self.epochs.remove(member);
        self.world.owned.remove(member);
    }
}

/// Returns the number of rebalances.
fn run_history(steps: &[Step]) -> i32 {
    let mut history = History { world: World::ready(PARTITIONS), epochs: HashMap::new() };
    let rest = MEMBERS.map(Step::Heartbeat).repeat(6);
    steps.iter().chain(&rest).for_each(|step| history.take(*step));
    let active = history.world.owned.values().flat_map(|tasks| &tasks[0]);
    assert_eq!(active.map(|ids| ids.partitions.len()).sum::<usize>(), 2 * PARTITIONS as usize, "{steps:?}");
    assert_eq!(history.world.group.state(), "Stable", "{steps:?}");
    history.epoch("a")
}

#[test]
fn random_rebalances_never_give_a_task_two_active_owners() {
    let (mut runner, histories) = (TestRunner::deterministic(), prop::collection::vec(step(), 1..200));
    let mut rebalances = 0;
    while rebalances < 10_000 {
        rebalances += run_history(&histories.new_tree(&mut runner).unwrap().current());
    }
}
