//! Only a member that lives uses up a delivery of a shared record.

use super::facts::Facts;
use super::{Event, Micros, Rule};

/// The rule.
pub const RULE: Rule = Rule {
    name: "shared records reach members",
    statement: "a share group counts no more deliveries of a record than members can have got, and gives a record up \
                only after its last delivery",
    source: "KIP-932: delivery count, group.share.delivery.count.limit",
    check,
};

/// The default of `group.share.delivery.count.limit`.
const LIMIT: usize = 5;

fn check(facts: &Facts) -> Vec<String> {
    let queued = facts.events.iter().filter_map(|event| match event {
        Event::Queued { began, offset } => Some((*began, *offset)),
        _ => None,
    });
    queued.filter_map(|(sent, offset)| violation(facts.events, sent, offset)).collect()
}

fn violation(events: &[Event], sent: Micros, offset: i64) -> Option<String> {
    let lost_before = |at: Micros| {
        let may_have_it =
            |e: &&Event| matches!(e, Event::ShareLost { began, until } if *began <= at && *until > sent);
        events.iter().filter(may_have_it).count()
    };
    let (mut received, mut is_done) = (0, false);
    for event in events {
        let Event::Shared { at, records, is_processed } = event else { continue };
        let Some((_, count)) = records.iter().find(|record| record.0 == offset) else { continue };
        received += 1;
        is_done |= is_processed;
        let most = received + lost_before(*at);
        if usize::try_from(*count).is_ok_and(|count| count > most) {
            return Some(format!(
                "offset {offset} comes as delivery {count} at {at}, and members had at most {most}"
            ));
        }
    }
    let most = received + lost_before(Micros::MAX);
    (!is_done && most < LIMIT)
        .then(|| format!("offset {offset} is never processed, and members had it at most {most} times"))
}

#[cfg(test)]
mod tests {
    use super::super::made_up::*;
    use super::*;

    #[test]
    fn checker_finds_share_records_delivered_to_dead_members_or_never_processed() {
        let queued = || Event::Queued { began: 100, offset: 7 };
        let got = |count, is_processed| Event::Shared { at: 200, records: vec![(7, count)], is_processed };
        let killed = |until| Event::ShareLost { began: 50, until };
        assert_kept(&RULE, &[queued(), got(1, false), got(2, true)]);
        assert_kept(&RULE, &[killed(150), queued(), got(2, true)]);
        assert_kept(&RULE, &[vec![queued()], vec![killed(150); LIMIT]].concat());
        assert_broken(&RULE, &[killed(90), queued(), got(2, true)], "as delivery 2");
        assert_broken(&RULE, &[queued(), got(1, false)], "never processed");
    }
}
