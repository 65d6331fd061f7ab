//! The planner's properties on random clusters, and its refusals.

use proptest::prelude::*;
use proptest::sample::subsequence;

use super::*;
use crate::snapshot::BrokerState;

fn applied(snapshot: &Snapshot, plan: &Plan) -> Snapshot {
    let mut after = snapshot.clone();
    plan.moves
        .iter()
        .for_each(|step| after.partition_mut(&step.topic, step.partition).replicas = step.to.clone());
    after
}

fn copies(plan: &Plan) -> usize {
    plan.moves.iter().map(|step| step.added().count()).sum()
}

fn draining(ids: &[i32]) -> Goal {
    Goal { drained: ids.iter().copied().collect(), ..Goal::default() }
}

/// A cluster with random racks and replicas, and a goal that may drain broker 1 or change the replication
/// factor.
fn clusters(brokers: usize, topics: usize, partitions: usize) -> impl Strategy<Value = (Snapshot, Goal)> {
    (4..=brokers).prop_flat_map(move |brokers| {
        let racks =
            proptest::string::string_regex(&format!("-{{{brokers}}}|[ab]{{{brokers}}}|[a-d]{{{brokers}}}"));
        let topic = (1..=3_usize, 3..=brokers as i32).prop_flat_map(move |(factor, used)| {
            prop::collection::vec(
                subsequence(Vec::from_iter(1..=used), factor).prop_shuffle(),
                1..=partitions,
            )
        });
        (racks.unwrap(), prop::collection::vec(topic, 1..=topics), 0..4_usize).prop_map(
            |(racks, topics, kind)| {
                let add = |snapshot: Snapshot, (number, topic): (usize, &Vec<_>)| {
                    snapshot.with_topic(&number.to_string(), topic)
                };
                let snapshot = topics.iter().enumerate().fold(Snapshot::with_racks(&racks), add);
                let goal = match kind {
                    1 if snapshot.has_replicas(1) => Goal { allows_rack_loss: true, ..draining(&[1]) },
                    2 | 3 => Goal { replicas: Some(kind), ..Goal::default() },
                    _ => Goal::default(),
                };
                (snapshot, goal)
            },
        )
    })
}

/// Whether no replica could move to a rack that has two fewer.
fn is_spread(snapshot: &Snapshot, replicas: &[i32]) -> bool {
    let in_rack = |id: &i32| {
        replicas.iter().filter(|other| snapshot.brokers[other].rack == snapshot.brokers[id].rack).count()
    };
    let mut others = snapshot.brokers.keys().filter(|id| !replicas.contains(id));
    others.all(|other| replicas.iter().all(|id| in_rack(id) <= in_rack(other) + 1))
}

/// The fewest copies for any assignment that is as even as possible, by an exhaustive search that knows
/// nothing of shares.
fn fewest_copies(snapshot: &Snapshot, goal: &Goal) -> usize {
    type Options = BTreeMap<Vec<usize>, usize>;
    fn combined(first: Options, second: Options) -> Options {
        let mut all = Options::new();
        for ((a, a_copies), (b, b_copies)) in first.iter().flat_map(|a| second.iter().map(move |b| (a, b))) {
            let least = all.entry(a.iter().zip(b).map(|(a, b)| a + b).collect()).or_insert(usize::MAX);
            *least = (a_copies + b_copies).min(*least);
        }
        all
    }
    fn most_even(options: impl Iterator<Item = Options>) -> Options {
        let squares = |counts: &Vec<usize>| counts.iter().map(|count| count * count).sum::<usize>();
        let all = options.reduce(combined).unwrap();
        let least = all.keys().map(squares).min();
        all.into_iter().filter(|(counts, _)| Some(squares(counts)) == least).collect()
    }

    let ids: Vec<i32> = snapshot.brokers.keys().copied().collect();
    let options = |from: &[i32]| -> Options {
        let subsets = (0..2 << ids[ids.len() - 1])
            .map(|mask| Vec::from_iter(ids.iter().copied().filter(|id| mask >> id & 1 == 1)));
        let valid =
            subsets.filter(|to| to.len() == goal.replicas.unwrap_or(from.len()) && is_spread(snapshot, to));
        let counts = |to: &[i32]| ids.iter().map(|id| usize::from(to.contains(id))).collect();
        valid.map(|to| (counts(&to), to.iter().filter(|id| !from.contains(id)).count())).collect()
    };
    let topics = snapshot
        .topics
        .values()
        .map(|topic| most_even(topic.partitions.values().map(|p| options(&p.replicas))));
    most_even(topics).into_values().min().unwrap()
}

fn without_drained(mut snapshot: Snapshot, goal: &Goal) -> Snapshot {
    snapshot.brokers.retain(|id, _| !goal.drained.contains(id));
    snapshot
}

proptest! {
    #[test]
    fn plan_respects_racks_and_evens_out_each_topic_and_the_totals((snapshot, goal) in clusters(9, 5, 12)) {
        let after = without_drained(applied(&snapshot, &plan(&snapshot, &goal).unwrap()), &goal);
        for ((_, _, old), (_, _, new)) in snapshot.partitions().zip(after.partitions()) {
            let distinct = after.brokers.keys().filter(|id| new.replicas.contains(id)).count();
            prop_assert_eq!([distinct, new.replicas.len()], [goal.replicas.unwrap_or(old.replicas.len()); 2]);
            prop_assert!(is_spread(&after, &new.replicas));
        }

        for topic in after.topics.keys().map(Some).chain([None]) {
            let partitions = || after.partitions().filter(|(name, ..)| topic.is_none_or(|topic| name.topic == *topic));
            let held = |id| partitions().filter(|(_, _, partition)| partition.replicas.contains(id)).count();
            let counts: Vec<_> = after.brokers.iter().map(|(id, broker)| (&broker.rack, held(id))).collect();
            prop_assert!(counts.iter().all(|a| counts.iter().all(|b| a.0 != b.0 || a.1 <= b.1 + 1)), "{counts:?}");
        }
    }

    #[test]
    fn second_plan_moves_nothing((snapshot, goal) in clusters(9, 5, 12)) {
        let after = without_drained(applied(&snapshot, &plan(&snapshot, &goal).unwrap()), &goal);
        prop_assert_eq!(plan(&after, &Goal::default()).unwrap().moves, []);
    }

    #[test]
    fn interrupted_plan_is_finished_without_extra_copies((snapshot, goal) in clusters(9, 5, 12)) {
        let mut first = plan(&snapshot, &goal).unwrap();
        let planned = copies(&first);
        first.moves.truncate(first.moves.len() / 2);
        prop_assert!(copies(&first) + copies(&plan(&applied(&snapshot, &first), &goal).unwrap()) <= planned);
    }

    #[test]
    fn plan_copies_at_most_a_tenth_more_than_an_exhaustive_search((snapshot, goal) in clusters(5, 3, 3)) {
        let planned = copies(&plan(&snapshot, &goal).unwrap());
        let fewest = fewest_copies(&without_drained(snapshot, &goal), &goal);
        prop_assert!(planned * 10 <= fewest * 11, "{planned} copies instead of {fewest}");
    }
}

#[test]
fn new_broker_gets_half_of_its_rack_and_its_share_of_the_leaders() {
    let plan =
        plan(&Snapshot::with_racks("abca").with_topic("t", &[[1, 2, 3]; 12]), &Goal::default()).unwrap();
    let after: Vec<_> =
        plan.brokers.iter().map(|broker| (broker.after.replicas, broker.after.leaders)).collect();
    assert_eq!((after, copies(&plan)), (vec![(6, 3), (12, 3), (12, 3), (6, 3)], 6));
    assert!(plan.notes[0].ends_with("add brokers to: b, c."), "{:?}", plan.notes);
}

#[test]
fn small_replicas_move_instead_of_large_ones() {
    let mut snapshot =
        Snapshot::with_racks("--").with_topic("t", &[[1]; 4]).with_topic("u", &[[1]]).with_topic("v", &[[1]]);
    for (topic, index) in [("t", 0), ("t", 3), ("u", 0)] {
        snapshot.partition_mut(topic, index).bytes = 1000;
    }
    let moved: BTreeSet<_> =
        plan(&snapshot, &Goal::default()).unwrap().moves.iter().map(|step| step.name().to_string()).collect();
    assert_eq!(Vec::from_iter(moved), ["t-1", "t-2", "v-0"]);
}

#[test]
fn running_reassignment_does_not_raise_the_replication_factor() {
    let mut snapshot = Snapshot::with_racks("---").with_topic("t", &[[3, 2, 1]]);
    let moving = client::Reassignment::new(vec![3, 2, 1], vec![3], vec![1]);
    snapshot.moving.insert(("t", 0).into(), moving);
    assert_eq!(plan(&snapshot, &draining(&[2])).unwrap().moves[0].to, [3, 1]);
}

#[test]
fn minimum_of_replicas_raises_smaller_factors_and_keeps_larger_ones() {
    let snapshot = Snapshot::with_racks("---").with_topic("small", &[[1]]).with_topic("large", &[[1, 2, 3]]);

    let moves = plan(&snapshot, &Goal { min_replicas: 2, ..Goal::default() }).unwrap().moves;

    let resized = moves.iter().filter(|step| step.to.len() != step.from.len());
    assert_eq!(Vec::from_iter(resized.map(|step| (step.topic.as_str(), step.to.len()))), [("small", 2)]);
}

#[test]
fn only_the_named_topics_move() {
    let snapshot = Snapshot::with_racks("---").with_topic("t", &[[1]]).with_topic("u", &[[2]; 6]);
    let goal = Goal { topics: ["t".into()].into(), replicas: Some(2), ..Goal::default() };
    let moves = plan(&snapshot, &goal).unwrap().moves;
    assert_eq!(
        moves,
        [Move { topic: "t".into(), partition: 0, from: vec![1], to: vec![1, 3], ..Move::default() }]
    );
}

#[test]
fn unsafe_or_impossible_goals_are_refused() {
    let rejection = |goal: Goal, change: fn(&mut Snapshot)| {
        let mut snapshot = Snapshot::with_racks("abca").with_topic("t", &[[1, 2, 3]]);
        snapshot.partition_mut("t", 0).bytes = 2;
        change(&mut snapshot);
        plan(&snapshot, &goal).unwrap_err()
    };
    assert!(matches!(rejection(draining(&[1, 4]), |_| {}), Rejection::TooFewBrokers { .. }));
    assert!(matches!(rejection(draining(&[2]), |_| {}), Rejection::RackLoss(_)));
    assert!(matches!(
        rejection(Goal { replicas: Some(1), ..Goal::default() }, |_| {}),
        Rejection::BelowMinIsr { .. }
    ));
    assert!(matches!(
        rejection(draining(&[1]), |s| s.partition_mut("t", 0).leader = None),
        Rejection::Offline(_)
    ));
    assert!(matches!(rejection(draining(&[1]), |s| _ = s.add_dir(4, 50)), Rejection::NoSpace(_)));
    assert_eq!(
        rejection(draining(&[1]), |s| s.broker_mut(2).state = BrokerState::Absent),
        Rejection::BrokerDown(2)
    );
    assert_eq!(rejection(Goal::default(), |s| s.broker_mut(2).is_cordoned = true), Rejection::Cordoned(2));
    assert_eq!(rejection(Goal::default(), |s| s.broker_mut(4).rack = None), Rejection::MissingRack(4));
}

#[test]
fn copy_that_would_block_writes_is_refused() {
    let mut snapshot = Snapshot::with_racks("--").with_topic("t", &[[1]]);
    snapshot.partition_mut("t", 0).bytes = 1;
    assert!(matches!(plan(&snapshot, &draining(&[1])), Err(Rejection::BlockedWhileCopied { factor: 1, .. })));
}

#[test]
fn lower_replication_factor_drops_the_replica_on_a_dead_broker() {
    let mut snapshot = Snapshot::with_racks("---").with_topic("t", &[[1, 2, 3]]);
    snapshot.broker_mut(2).state = BrokerState::Absent;
    assert_eq!(plan(&snapshot, &Goal { replicas: Some(2), ..Goal::default() }).unwrap().moves[0].to, [1, 3]);
}

#[test]
fn copies_to_brokers_that_may_share_a_disk_must_fit_on_it_together() {
    let mut snapshot = Snapshot::with_racks("---").with_topic("t", &[[1]]);
    snapshot.topics.get_mut("t").unwrap().min_isr = 1;
    snapshot.partition_mut("t", 0).bytes = 300 << 20;
    (1..=3).for_each(|id| _ = snapshot.add_dir(id, 450));
    let goal = Goal { replicas: Some(3), ..Goal::default() };

    let rejection = plan(&snapshot, &goal).unwrap_err().to_string();
    assert!(rejection.contains("seem to share that disk: 1, 2, 3"), "{rejection}");
    assert!(plan(&snapshot, &Goal { has_separate_disks: true, ..goal }).is_ok());
}
