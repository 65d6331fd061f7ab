//! Compaction changes neither the last value of a key nor the outcome of a transaction.

use std::collections::{BTreeMap, BTreeSet};

use super::facts::Facts;
use super::{Event, Rule, Value};

/// The rule.
pub const RULE: Rule = Rule {
    name: "compaction keeps outcomes",
    statement: "a reader of committed records reaches the end of each replica of a compacted topic, and finds for each \
                key what the last committed transaction wrote: a value, or none after a tombstone",
    source: "Apache Kafka: log_compaction_test; KIP-98",
    check,
};

fn check(facts: &Facts) -> Vec<String> {
    // A transaction with an unknown outcome adds to what a key may have.
    let mut possible: BTreeMap<&String, Vec<Option<Value>>> = BTreeMap::new();
    let mut broken = Vec::new();
    for event in facts.events {
        match event {
            Event::Transacted { writes, is_committed } if *is_committed != Some(false) => {
                for (key, value) in writes {
                    let values = possible.entry(key).or_insert_with(|| vec![None]);
                    values.retain(|_| is_committed.is_none());
                    values.push(*value);
                }
            }
            Event::Tabled { node, table: None } => broken.push(format!("node {node} does not serve its end")),
            Event::Tabled { node, table: Some(table) } => {
                for key in table.keys().chain(possible.keys().copied()).collect::<BTreeSet<_>>() {
                    let (found, wanted) =
                        (table.get(key).copied(), possible.get(key).map_or(&[None][..], |v| v));
                    if !wanted.contains(&found) {
                        broken.push(format!(
                            "node {node} has {found:?} for key {key}, committed is {wanted:?}"
                        ));
                    }
                }
            }
            _ => {}
        }
    }
    broken
}

#[cfg(test)]
mod tests {
    use super::super::made_up::*;
    use super::*;

    #[test]
    fn checker_finds_aborted_lost_or_resurrected_values_after_compaction() {
        let wrote = |number: Option<u32>, is_committed| Event::Transacted {
            writes: vec![("k".to_owned(), number.map(|number| value(1, number)))],
            is_committed,
        };
        let has = |number: Option<u32>| Event::Tabled {
            node: 2,
            table: Some(number.map(|number| ("k".to_owned(), value(1, number))).into_iter().collect()),
        };
        let first = || wrote(Some(1), Some(true));
        assert_kept(&RULE, &[first(), wrote(Some(2), Some(false)), has(Some(1))]);
        assert_kept(&RULE, &[first(), wrote(None, None), has(Some(1)), has(None)]);
        assert_broken(&RULE, &[wrote(Some(2), Some(false)), has(Some(2))], "has Some(1.0.2)");
        assert_broken(&RULE, &[first(), has(None)], "has None");
        assert_broken(&RULE, &[first(), wrote(None, Some(true)), has(Some(1))], "committed is [None]");
        assert_broken(&RULE, &[Event::Tabled { node: 2, table: None }], "its end");
    }
}
