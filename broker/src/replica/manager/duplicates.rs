//! Chooses between two logs of one partition in different log directories.
//!
//! A move between log directories ends with two renames: the copy gets the replica's name, and the old log is
//! marked as deleted. A crash between the renames leaves two logs with the same name. One of them then has
//! every record of the other, so it can be chosen without asking anyone. The other log becomes a stray.

use std::cmp::Reverse;
use std::path::PathBuf;

use storage::{Log, TopicPartition};

use crate::replica::manager::load::Loaded;
use crate::replica::partition::FoundLog;

/// Two logs of a partition, each of which may have records that the other lacks.
pub(crate) struct Conflict {
    pub(crate) name: TopicPartition,
    pub(crate) paths: [PathBuf; 2],
}

impl Loaded {
    /// Puts the longest log of each partition first, so that its replica claims that one unless the metadata
    /// names a directory. Returns a partition for which that choice could lose records.
    pub(crate) fn order_duplicates(&mut self) -> Option<Conflict> {
        let mut conflict = None;
        for (name, logs) in self.logs.iter_mut().filter(|(_, logs)| logs.len() > 1) {
            logs.sort_by_key(|found| {
                Reverse((found.log.log_end_offset(), !found.loss.is_known(), found.log.log_start_offset()))
            });

            for (at, first) in logs.iter().enumerate() {
                if let Some(second) = logs[at + 1..].iter().find(|second| !may_prefer(first, second)) {
                    let paths = [first, second].map(|found| found.log.dir().to_owned());
                    conflict = Some(Conflict { name: name.clone(), paths });
                }
            }
        }
        conflict
    }
}

/// Whether nothing is lost if a replica prefers `first` to `second`.
fn may_prefer(first: &FoundLog, second: &FoundLog) -> bool {
    match (first.topic_id, second.topic_id) {
        // The replica claims the log with its topic's id.
        (Some(one), Some(other)) if one != other => true,
        (Some(_), Some(_)) => continues(&first.log, &second.log),
        _ => false,
    }
}

/// Whether `longer` has the last batch of `shorter`, byte for byte. A batch has its offset, its leader epoch
/// and its timestamps, so the two logs have the same history up to that batch.
fn continues(longer: &Log, shorter: &Log) -> bool {
    let end = shorter.log_end_offset();
    if shorter.log_start_offset() == end {
        return true;
    }

    let last_batch = |log: &Log| log.read(end - 1, 0, end, true).ok()?.read().ok();
    last_batch(shorter).is_some_and(|batch| !batch.is_empty() && Some(batch) == last_batch(longer))
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use protocol::batch::BatchBuilder;
    use storage::{LogConfig, OpenArgs};
    use uuid::Uuid;

    use super::*;
    use crate::replica::loss::Loss;

    /// A log with one record for each letter.
    fn found(root: &Path, log_dir: usize, letters: &str) -> FoundLog {
        let dir = root.join(format!("t-{log_dir}"));
        let (mut log, _) = Log::open(&dir, LogConfig::default(), OpenArgs::new_log(0)).unwrap();
        for (offset, letter) in (0..).zip(letters.bytes()) {
            let mut batch = BatchBuilder::new(offset).leader_epoch(0);
            batch.push_pair(0, None, Some(&[letter]));
            log.append_as_follower(&batch.build(), 0).unwrap();
        }
        FoundLog { topic_id: Some(Uuid::max()), log_dir, log, high_watermark: 0, loss: Loss::None }
    }

    /// The index of the chosen log, or `None` for a conflict.
    fn choice(logs: [&str; 2]) -> Option<usize> {
        let root = tempfile::tempdir().unwrap();
        let name = TopicPartition::new("t", 0);
        let mut loaded = Loaded::default();
        loaded.logs.insert(name.clone(), [0, 1].map(|at| found(root.path(), at, logs[at])).into());
        loaded.order_duplicates().is_none().then(|| loaded.logs[&name][0].log_dir)
    }

    #[test]
    fn log_that_continues_the_other_is_chosen() {
        assert_eq!(choice(["abc", "abc"]), Some(0));
        assert_eq!(choice(["ab", "abc"]), Some(1));
        assert_eq!(choice(["", "a"]), Some(1));
    }

    #[test]
    fn logs_with_different_records_are_a_conflict() {
        assert_eq!(choice(["abc", "abd"]), None);
        assert_eq!(choice(["x", "abc"]), None);
    }
}
