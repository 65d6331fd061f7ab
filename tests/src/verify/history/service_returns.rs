//! After the repair of all faults the cluster works again, and no node has died without a reason.

use std::collections::BTreeSet;

use super::facts::Facts;
use super::{Event, Micros, PartitionId, Rule};

/// The rule.
pub const RULE: Rule = Rule {
    name: "service returns",
    statement: "after each repair, every partition accepts writes and has all its replicas in sync within the limit; \
                no node ends, panics or stays away without having been told to",
    source: "Jepsen's final reads and writes; TLA+ of KIP-966: fenced brokers return, metadata converges",
    check,
};

fn check(facts: &Facts) -> Vec<String> {
    let mut broken = Vec::new();
    let places = facts.places();
    for (index, event) in facts.events.iter().enumerate() {
        match event {
            Event::Healed { at } => broken.extend(late(facts, &facts.events[index..], *at, &places)),
            Event::Died { node, why, .. } => broken.push(format!("node {node}: {why}")),
            _ => {}
        }
    }
    broken
}

/// The partitions that do not recover between this repair and the next fault.
fn late(facts: &Facts, after: &[Event], healed: Micros, places: &BTreeSet<&PartitionId>) -> Vec<String> {
    let limit = facts.limits.recovered.as_micros() as Micros;
    let until = after.iter().take_while(|event| !matches!(event, Event::Faulted { .. }));
    let in_time: BTreeSet<&PartitionId> = until
        .filter_map(|event| match event {
            Event::Writable { at, place } if *at <= healed.saturating_add(limit) => Some(place),
            _ => None,
        })
        .collect();
    let is_late = |place: &&&PartitionId| !in_time.contains(*place);
    places.iter().filter(is_late).map(|place| format!("{place:?} is not writable after {healed}")).collect()
}

#[cfg(test)]
mod tests {
    use super::super::made_up::*;
    use super::*;

    #[test]
    fn checker_finds_a_partition_that_stays_unwritable_after_faults_are_healed() {
        let write = written(0, value(1, 0), 0).to_vec();
        let rest = |at| vec![Event::Healed { at: 100 }, Event::Writable { at, place: place() }];
        assert_kept(&RULE, &[write.clone(), rest(1000)].concat());
        assert_broken(&RULE, &[write.clone(), rest(1200)].concat(), "t-0 is not writable");
        let fault = Event::Faulted { at: 500, what: "kill".into(), down: 1 };
        let events = [write, vec![Event::Healed { at: 100 }, fault], rest(1000)].concat();
        assert_broken(&RULE, &events, "not writable after 100");
    }

    #[test]
    fn checker_finds_a_node_that_exited_unexpectedly() {
        assert_broken(&RULE, &[Event::Died { at: 5, node: 2, why: "panicked".into() }], "node 2: panicked");
    }
}
