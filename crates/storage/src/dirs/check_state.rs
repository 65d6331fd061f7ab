//! How far the background check of a directory's logs has come, in an [own file](crate::own_file).
//!
//! ```text
//! began 1800000000000      when the latest pass began
//! next orders-3 5000       where that pass goes on, unless it is complete
//! damaged orders-1 1200    any number of places that were damaged
//! ```

use std::fs;

use super::LogDir;
use crate::error::StorageError;
use crate::names::{PartitionDir, TopicPartition};
use crate::{durable, own_file};

const FILE: &str = "minikafka-log-check";

/// The state of the background check in one log directory.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CheckState {
    /// When the latest pass began, in milliseconds since the Unix epoch. 0 before the first.
    pub began_ms: i64,
    /// The log and the offset at which that pass goes on. `None` if the pass is complete.
    pub next: Option<(TopicPartition, i64)>,
    /// The logs and offsets that were damaged, so that a restart finds them again.
    pub damaged: Vec<(TopicPartition, i64)>,
}

impl CheckState {
    fn parse(lines: &str) -> Option<Self> {
        let place = |name: &str, offset: &str| match PartitionDir::parse(name)? {
            PartitionDir::Current(name) => Some((name, offset.parse().ok()?)),
            _ => None,
        };

        let mut state = Self::default();
        for line in lines.lines() {
            match line.split(' ').collect::<Vec<_>>()[..] {
                ["began", ms] => state.began_ms = ms.parse().ok()?,
                ["next", name, offset] => state.next = Some(place(name, offset)?),
                ["damaged", name, offset] => state.damaged.push(place(name, offset)?),
                _ => return None,
            }
        }
        Some(state)
    }
}

impl LogDir {
    /// The stored state of the check. It is the default if the file is missing or damaged.
    pub fn check_state(&self) -> CheckState {
        let text = fs::read_to_string(self.path().join(FILE)).unwrap_or_default();
        own_file::decode(&text).and_then(CheckState::parse).unwrap_or_default()
    }

    /// Stores the state of the check.
    pub fn write_check_state(&self, state: &CheckState) -> Result<(), StorageError> {
        let next = state.next.iter().map(|(name, offset)| format!("next {name} {offset}\n"));
        let damaged = state.damaged.iter().map(|(name, offset)| format!("damaged {name} {offset}\n"));
        let lines = format!("began {}\n{}", state.began_ms, String::from_iter(next.chain(damaged)));
        durable::replace(&self.path().join(FILE), own_file::encode(&lines).as_bytes())
    }
}
