//! The committed offsets of a deleted topic do not count for its successor.
//!
//! In ZooKeeper mode the records have no topic id, so this holds only until a coordinator loads the offset from the log.

use std::collections::HashMap;

use super::facts::Facts;
use super::{Event, Rule};

/// The rule.
pub const RULE: Rule = Rule {
    name: "offsets go with their topic",
    statement: "a coordinator never returns an offset that was committed for another topic of the same name",
    source: "Apache Kafka: GroupCoordinator.onPartitionsDeleted; KIP-516",
    check,
};

fn check(facts: &Facts) -> Vec<String> {
    let mut topics = HashMap::new();
    let mut broken = Vec::new();
    let mut suspected = HashMap::new();
    for event in facts.events {
        let Event::Resumed { coordinator_epoch, group, topic, found, committed } = event else { continue };
        // The epoch may have changed during a visit. Only a later visit shows that it has not.
        broken.extend(suspected.remove(&(group, coordinator_epoch)));
        if let Some(offset) = found
            && let Some(&(other, epoch)) = topics.get(offset)
            && other != topic
            && epoch == coordinator_epoch
        {
            let text = format!("{group} has the offset {offset} in {topic}, and committed it in {other}");
            match coordinator_epoch {
                Some(_) => drop(suspected.insert((group, coordinator_epoch), text)),
                None => broken.push(text),
            }
        }
        topics.extend(committed.map(|offset| (offset, (topic, coordinator_epoch))));
    }
    broken
}

#[cfg(test)]
mod tests {
    use super::super::made_up::*;
    use super::*;

    #[test]
    fn checker_finds_a_committed_offset_carried_over_to_a_recreated_topic() {
        let resumed = |topic, found, committed| Event::Resumed {
            coordinator_epoch: None,
            group: "g".to_owned(),
            topic: uuid::Uuid::from_u128(topic),
            found: Some(found),
            committed,
        };
        assert_kept(&RULE, &[resumed(1, -1, Some(5)), resumed(1, 5, Some(6)), resumed(2, -1, None)]);
        assert_kept(&RULE, &[resumed(1, -1, None), resumed(2, 5, None)]);
        assert_broken(&RULE, &[resumed(1, -1, Some(5)), resumed(2, 5, Some(6))], "offset 5");
    }

    /// Without a coordinator change, the surviving offset is reported as a violation.
    #[test]
    fn offset_without_a_topic_id_may_outlive_its_topic_after_a_coordinator_change() {
        let visits = |epochs: [i32; 3]| {
            [(0, -1, Some(5)), (1, 5, None), (2, -1, None)].map(|(turn, found, committed)| Event::Resumed {
                coordinator_epoch: Some(epochs[turn]),
                group: "g".to_owned(),
                topic: uuid::Uuid::from_u128(turn as u128),
                found: Some(found),
                committed,
            })
        };
        assert_kept(&RULE, &visits([1, 2, 2]));
        assert_kept(&RULE, &visits([1, 1, 2]));
        assert_broken(&RULE, &visits([1, 1, 1]), "offset 5");
    }
}
