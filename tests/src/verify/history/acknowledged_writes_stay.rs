//! No acknowledged write is lost.

use std::collections::{BTreeMap, BTreeSet};

use super::facts::Facts;
use super::{BatchOutcome, Event, Micros, PartitionId, Rule, Value};

/// The rule.
pub const RULE: Rule = Rule {
    name: "acknowledged writes stay",
    statement: "if a write was acknowledged or read once, every later read of its offset finds it, unless an operator removed it; \
                no write is acknowledged while fewer than min.insync.replicas can store it",
    source: "Jepsen, jepsen.tests.kafka: lost-write; Apache Kafka, min.insync.replicas",
    check,
};

/// Replicas of a partition, and how many must have a record before it is acknowledged.
const REPLICAS: usize = 3;
const MIN_IN_SYNC: usize = 2;

fn check(facts: &Facts) -> Vec<String> {
    let mut highest: BTreeMap<&PartitionId, i64> = BTreeMap::new();
    let mut read: BTreeSet<(&PartitionId, Value)> = BTreeSet::new();
    for poll in &facts.polls {
        for (offset, value) in poll.records {
            let highest = highest.entry(poll.place).or_insert(*offset);
            *highest = (*highest).max(*offset);
            read.extend(value.map(|value| (poll.place, value)));
        }
    }
    let mut broken = Vec::new();
    for (value, send) in &facts.sends {
        let passed = send.offset.is_some_and(|offset| highest.get(&send.place).is_some_and(|h| *h > offset));
        let is_removed = send.offset.is_some_and(|offset| facts.is_removed(&send.place, offset));
        if passed && !is_removed && !read.contains(&(&send.place, *value)) {
            broken.push(format!("{value:?} was acknowledged: {send:?}, and passed by readers unseen"));
        }
        if send.outcome == BatchOutcome::Forgotten {
            broken.push(format!("{value:?}: the broker misses what it acknowledged before: {send:?}"));
        }
    }
    broken.sort();
    broken.extend(acknowledged_alone(facts));
    broken
}

/// Finds batches that were sent and acknowledged while too few replicas were running.
fn acknowledged_alone(facts: &Facts) -> Vec<String> {
    let mut broken = Vec::new();
    for (from, to) in too_few(facts.events) {
        let alone = |send: &&super::facts::Send| {
            send.is_acknowledged() && send.sent >= from && send.answered.is_some_and(|at| at <= to)
        };
        if let Some(send) = facts.sends.values().find(alone) {
            broken.push(format!("{send:?} while only one replica ran"));
        }
    }
    broken
}

fn too_few(events: &[Event]) -> Vec<(Micros, Micros)> {
    let mut times = Vec::new();
    let mut since = None;
    for event in events {
        match event {
            Event::Faulted { at, down, .. } if REPLICAS - down < MIN_IN_SYNC => since = since.or(Some(*at)),
            Event::Mending { at } => times.extend(since.take().map(|since| (since, *at))),
            _ => {}
        }
    }
    times
}

#[cfg(test)]
mod tests {
    use super::super::made_up::*;
    use super::*;

    #[test]
    fn checker_finds_an_acknowledged_write_that_a_consumer_skipped() {
        let (a, b, c) = (value(1, 0), value(1, 1), value(1, 2));
        let mut events = [written(0, a, 0), written(20, b, 1), written(40, c, 2)].concat();
        events.push(polled(60, 0, &[(0, a), (1, b), (2, c)]));
        assert_kept(&RULE, &events);
        events.pop();
        events.push(polled(60, 0, &[(0, a), (2, c)]));
        assert_broken(&RULE, &events, "1.0.1 was acknowledged");
    }

    #[test]
    fn consumers_may_skip_only_offsets_that_were_deleted() {
        let (a, b, c) = (value(1, 0), value(1, 1), value(1, 2));
        let mut events = [written(0, a, 0), written(20, b, 1), written(40, c, 2)].concat();
        events.extend([removed(0, 0..1), polled(60, 2, &[(2, c)])]);
        assert_broken(&RULE, &events, "1.0.1 was acknowledged");
    }

    #[test]
    fn write_is_not_reported_lost_until_a_consumer_passes_its_offset() {
        let (a, b) = (value(1, 0), value(1, 1));
        let mut events = [written(0, a, 0), written(20, b, 1)].concat();
        events.push(polled(60, 0, &[(0, a)]));
        assert_kept(&RULE, &events);
    }

    #[test]
    fn checker_finds_an_out_of_order_sequence_error_after_acknowledged_batches() {
        let a = value(1, 0);
        assert_broken(&RULE, &[sent(0, a), answered(5, a, BatchOutcome::Forgotten)], "misses");
    }

    #[test]
    fn checker_finds_a_write_acknowledged_while_only_one_replica_was_running() {
        let fault = |down| Event::Faulted { at: 10, what: "kill".into(), down };
        let history = |down, sent| [vec![fault(down)], written(sent, value(1, 0), 0).to_vec()].concat();
        for (down, sent, end, broken) in
            [(2, 20, 40, true), (1, 20, 40, false), (2, 5, 40, false), (2, 20, 25, false)]
        {
            let events = [history(down, sent), vec![Event::Mending { at: end }]].concat();
            assert_eq!(!found(&RULE, &events).is_empty(), broken, "{down} {sent} {end}");
        }
    }
}
