//! Finds records that a consumer has passed over.

use std::collections::BTreeMap;

use dev::exchange::Observation;

/// What the requests of one client say about one partition.
#[derive(Default)]
struct Position {
    fetched: Option<i64>,
    /// Its last attempt to commit. Clients fetch ahead, so this tells better how far the application has got.
    processed: Option<i64>,
    /// Whether its group had no committed offset when it last asked.
    must_reset: bool,
    /// The results of ListOffsets since then. Some clients look up both ends of the log.
    lookups: Vec<i64>,
}

/// Finds a consumer that returned to a partition without a committed offset, and reset its position forwards.
pub(super) fn by_reset(seen: &Observation) -> Option<String> {
    let mut topics = BTreeMap::<_, BTreeMap<i32, Position>>::new();
    for request in &seen.requests {
        for (topic, offsets) in &request.topics {
            let positions = topics.entry((&request.client, topic)).or_default();
            if request.api == "OffsetFetch" {
                // The request log has an offset only where one is committed.
                for (partition, at) in positions.iter_mut() {
                    at.must_reset = !offsets.contains_key(partition);
                    // It may have lost the partition before its first fetch.
                    at.fetched = at.fetched.or(at.lookups.drain(..).max());
                }
            }

            for (partition, &offset) in offsets {
                let position = positions.entry(*partition).or_default();
                if let Some(count) = position.advance(&request.api, offset) {
                    return Some(format!(
                        "a consumer without a committed offset restarted {topic}-{partition} at offset {offset}, \
                         and skipped up to {count} of its records"
                    ));
                }
            }
        }
    }
    None
}

impl Position {
    /// Takes in a request, and returns how many records it skips.
    fn advance(&mut self, api: &str, offset: i64) -> Option<i64> {
        match api {
            "OffsetCommit" => self.processed = Some(offset),
            "ListOffsets" => self.lookups.push(offset),
            "Fetch" => {
                let reached = self.processed.or(self.fetched.replace(offset));
                if self.lookups.contains(&offset) && std::mem::take(&mut self.must_reset) {
                    return Some(offset.saturating_sub(reached?)).filter(|count| *count > 0);
                }
            }
            _ => {}
        }
        None
    }
}

pub(super) fn by_commit(seen: &Observation) -> Option<String> {
    let (group, topic) = seen.groups.iter().find_map(|(id, group)| Some((id, group.beyond_end.first()?)))?;
    Some(format!(
        "group \"{group}\" has committed an offset beyond the end of \"{topic}\", so it will skip records"
    ))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixtures::{commit, observation, request};

    #[test]
    fn only_a_reset_beyond_the_processed_records_skips_any() {
        let start = |committed, at| {
            let mut lookup = request("OffsetFetch", "in", committed);
            lookup.topics.get_mut("in").unwrap().retain(|_, offset| *offset >= 0);
            [
                lookup,
                request("ListOffsets", "in", at),
                request("ListOffsets", "in", 0),
                request("Fetch", "in", at),
            ]
        };
        let work = [request("Fetch", "in", 200), commit("in", 111)];
        let skipped = |committed, at| {
            by_reset(&observation(&[&start(-1, 5)[..], &work, &start(committed, at)].concat()))
        };

        assert!(skipped(-1, 200).unwrap().contains("up to 89 "));
        assert_eq!([skipped(-1, 0), skipped(-1, 111), skipped(200, 200)], [None, None, None]);
    }
}
