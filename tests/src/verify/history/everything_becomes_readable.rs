//! After the repair of all faults, every acknowledged record can be read from every replica.

use std::collections::{BTreeMap, BTreeSet};

use super::facts::{Facts, Whole};
use super::{PartitionId, Rule, Value};

/// The rule.
pub const RULE: Rule = Rule {
    name: "everything becomes readable",
    statement: "after the repair, every replica returns each record that was acknowledged or read before, \
                at its offset, unless an operator removed it",
    source: "Jepsen, jepsen.tests.kafka: unseen; TLA+ of KIP-966: NoCommittedRecordLostGlobally",
    check,
};

fn check(facts: &Facts) -> Vec<String> {
    let mut seen: BTreeMap<&PartitionId, BTreeSet<(i64, Value)>> = BTreeMap::new();
    for poll in &facts.polls {
        let records = poll.records.iter().filter_map(|(offset, value)| Some((*offset, (*value)?)));
        seen.entry(poll.place).or_default().extend(records);
    }
    facts.wholes.iter().flat_map(|whole| missing(facts, whole, &seen)).collect()
}

fn missing(
    facts: &Facts,
    whole: &Whole,
    seen: &BTreeMap<&PartitionId, BTreeSet<(i64, Value)>>,
) -> Vec<String> {
    // A removal excuses only a later log start, and neither a hole nor another value.
    let start = whole.records.first_key_value().map_or(i64::MAX, |(offset, _)| *offset);
    let is_excused = |offset: i64| offset < start && facts.is_removed(whole.place, offset);
    let (excused, seen): (Vec<&(i64, Value)>, Vec<_>) =
        seen.get(whole.place).into_iter().flatten().partition(|(offset, _)| is_excused(*offset));

    let mut there: BTreeSet<Value> = whole.records.values().flatten().copied().collect();
    there.extend(excused.iter().map(|(_, value)| value));
    let on = format!("on node {} of {:?}", whole.node, whole.place);
    let mut broken = Vec::new();
    for (value, send) in &facts.sends {
        let was_before = send.answered.is_some_and(|at| at <= whole.began);
        if send.place != *whole.place || !send.is_acknowledged() || !was_before {
            continue;
        }
        match send.offset {
            Some(offset) if is_excused(offset) => {}
            Some(offset) if whole.records.get(&offset) != Some(&Some(*value)) => {
                let instead = whole.records.get(&offset);
                broken.push(format!("{value:?} was acknowledged at {offset}; {instead:?} is there {on}"));
            }
            None if !there.contains(value) => {
                broken.push(format!("{value:?} was acknowledged and is not there {on}"));
            }
            _ => {}
        }
    }
    for (offset, value) in seen {
        // A later reader may have read records that came after this read.
        let is_past = whole.records.last_key_value().is_none_or(|(last, _)| last < offset);
        let came_later =
            facts.sends.get(value).is_some_and(|send| send.answered.is_none_or(|at| at > whole.began));
        if whole.records.get(offset) != Some(&Some(*value)) && !(is_past && came_later) {
            broken.push(format!("{value:?} was read at {offset} and is not there {on}"));
        }
    }
    broken.sort();
    broken
}

#[cfg(test)]
mod tests {
    use super::super::made_up::*;
    use super::*;

    #[test]
    fn checker_finds_an_acknowledged_write_missing_from_the_end_of_the_log() {
        let (a, b) = (value(1, 0), value(1, 1));
        let events = [written(0, a, 0), written(20, b, 1)].concat();
        assert_kept(&RULE, &[events.clone(), whole(40, &[(0, a), (1, b)]).to_vec()].concat());
        assert_broken(&RULE, &[events, whole(40, &[(0, a)]).to_vec()].concat(), "1.0.1 was acknowledged");
    }

    #[test]
    fn checker_finds_a_record_at_another_offset_than_was_acknowledged() {
        let (a, b) = (value(1, 0), value(1, 1));
        let events = [written(0, a, 0), written(20, b, 1), whole(40, &[(0, b), (1, a)])].concat();
        assert_eq!(found(&RULE, &events).len(), 2);
    }

    #[test]
    fn checker_finds_a_consumed_record_that_is_missing_from_the_final_log() {
        let (a, b) = (value(1, 0), value(2, 0));
        let mut events = vec![sent(0, a), sent(0, b), polled(10, 0, &[(0, a)])];
        events.extend(whole(40, &[(0, b)]));
        assert_broken(&RULE, &events, "1.0.0 was read");
    }

    /// Any other missing record is reported.
    #[test]
    fn records_deleted_from_the_start_of_the_log_are_not_reported_as_lost() {
        let (a, b, c) = (value(1, 0), value(1, 1), value(1, 2));
        let history = |removal, left: &[(i64, Value)]| {
            let mut events =
                [written(0, a, 0), written(20, b, 1), written(40, c, 2), whole(60, left)].concat();
            events.push(removal);
            events
        };

        assert_kept(&RULE, &history(removed(0, 0..2), &[(2, c)]));
        assert_kept(&RULE, &history(removed(0, 0..2), &[(0, a), (1, b), (2, c)]));

        assert_broken(&RULE, &history(removed(0, 0..1), &[(2, c)]), "1.0.1 was acknowledged");
        assert_broken(&RULE, &history(removed(0, 1..2), &[(2, c)]), "1.0.0 was acknowledged");
        assert_broken(&RULE, &history(removed(0, 0..1), &[(1, b)]), "1.0.2 was acknowledged");
        assert_broken(&RULE, &history(removed(0, 0..2), &[(0, a), (2, c)]), "1.0.1 was acknowledged");
        assert_broken(&RULE, &history(removed(1, 0..1), &[(1, b), (2, c)]), "1.0.0 was acknowledged");
    }

    #[test]
    fn write_without_a_response_may_be_missing_from_the_log() {
        assert_kept(&RULE, &[vec![sent(0, value(1, 0))], whole(40, &[]).to_vec()].concat());
    }
}
