//! The changes that the dashboard can make to a cluster.

use std::collections::BTreeMap;

use client::{NewTopic, Topic, TopicPartition};

use crate::problem::Problem;

/// A change that the dashboard has validated.
#[expect(missing_docs, reason = "the names describe the variants")]
pub enum Change {
    CreateTopic(NewTopic),
    DeleteTopic(String),
    /// Without a value, the default applies again.
    SetConfig {
        topic: String,
        name: String,
        value: Option<String>,
    },
    GrowTopic {
        topic: String,
        partitions: i32,
    },
    EmptyTopic(Topic),
    SetOffsets {
        group: String,
        offsets: BTreeMap<TopicPartition, i64>,
    },
    /// Deletes the group's offsets for all partitions of the topic.
    DeleteOffsets {
        group: String,
        topic: Topic,
    },
    DeleteGroup(String),
}

/// What a timeout means: a leader makes a change before it waits for its followers.
pub const UNCONFIRMED: &str = "The change may have happened, or may still happen";

/// The outcome of a change that Kafka's protocol applies to each partition separately.
///
/// # Errors
///
/// A partition has failed. The message says which ones have changed all the same.
pub fn account(
    results: impl IntoIterator<Item = (TopicPartition, Result<(), Problem>)>,
) -> Result<(), Problem> {
    let mut changed = Vec::new();
    let mut failed: Vec<(Problem, Vec<String>)> = Vec::new();
    for (name, result) in results {
        let Err(problem) = result else {
            changed.push(name.to_string());
            continue;
        };
        match failed.iter_mut().find(|(known, _)| *known == problem) {
            Some((_, names)) => names.push(name.to_string()),
            None => failed.push((problem, vec![name.to_string()])),
        }
    }

    match &failed[..] {
        [] => Ok(()),
        [(only, _)] if changed.is_empty() => Err(only.clone()),
        _ => {
            let changed = if changed.is_empty() { "none".to_owned() } else { changed.join(", ") };
            let failures = failed.iter().map(|(why, names)| format!("{} ({})", names.join(", "), why.detail));
            let failures = Vec::from_iter(failures).join("; ");
            Err(Problem::conflict(format!("Changed: {changed}. Failed or not confirmed: {failures}")))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_change_that_fails_in_part_lists_what_has_changed() {
        let late = || Err(Problem::new(502, "it timed out"));
        let account_of =
            |results: [_; 3]| account((0..).map(|index| TopicPartition::new("t", index)).zip(results));

        assert_eq!(account_of([Ok(()), Ok(()), Ok(())]), Ok(()));
        assert_eq!(account_of([late(), late(), late()]), late());
        let detail = account_of([late(), Ok(()), late()]).unwrap_err().detail;
        assert_eq!(detail, "Changed: t-1. Failed or not confirmed: t-0, t-2 (it timed out)");
    }
}
