//! A consumer reads all records in order, without a gap.

use std::collections::HashMap;

use super::Rule;
use super::facts::Facts;

/// The rule.
pub const RULE: Rule = Rule {
    name: "consumers skip nothing",
    statement: "while a consumer keeps its partitions, the offsets that it reads, within an answer and across answers, \
                rise by one, starting at the requested position",
    source: "Jepsen, jepsen.tests.kafka: poll-skip, nonmonotonic-poll, int-poll-skip, int-nonmonotonic-poll",
    check,
};

fn check(facts: &Facts) -> Vec<String> {
    let mut next: HashMap<_, i64> = HashMap::new();
    let mut broken = Vec::new();
    for poll in &facts.polls {
        let consumer = (poll.process, poll.generation, poll.place);
        let mut expected = poll.position.or(next.get(&consumer).copied());
        for (offset, _) in poll.records {
            if expected.is_some_and(|expected| expected != *offset) {
                let who = format!("{consumer:?} at {} from {:?}", poll.at, poll.source);
                broken.push(format!("{who}: offset {offset} instead of {expected:?}"));
            }
            expected = Some(offset + 1);
        }
        if let Some(expected) = expected {
            next.insert(consumer, expected);
        }
    }
    broken
}

#[cfg(test)]
mod tests {
    use super::super::Event;
    use super::super::made_up::*;
    use super::*;

    #[test]
    fn checker_finds_a_consumer_that_skips_or_rereads_offsets() {
        let (a, b) = (value(1, 0), value(1, 1));
        let foreign = |mut event: Event| {
            if let Event::Polled { position, .. } = &mut event {
                *position = None;
            }
            event
        };
        assert_kept(&RULE, &[polled(0, 0, &[(0, a)]), foreign(polled(20, 0, &[(1, b)]))]);
        assert_broken(&RULE, &[polled(0, 0, &[(0, a), (2, b)])], "offset 2 instead of Some(1)");
        assert_broken(&RULE, &[polled(0, 3, &[(4, b)])], "offset 4 instead of Some(3)");
        assert_broken(&RULE, &[polled(0, 0, &[(0, a)]), foreign(polled(20, 0, &[(0, a)]))], "offset 0");
    }

    #[test]
    fn consumer_may_resume_at_another_offset_after_a_rebalance() {
        let mut again = polled(20, 0, &[(0, value(1, 0))]);
        if let Event::Polled { position, generation, .. } = &mut again {
            (*position, *generation) = (None, 1);
        }
        assert_kept(&RULE, &[polled(0, 0, &[(0, value(1, 0))]), again]);
    }
}
