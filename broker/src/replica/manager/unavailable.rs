//! The replicas that should be on this node but could not be opened.

use std::collections::HashMap;
use std::error::Error;

use storage::is_shortage;
use uuid::Uuid;

use crate::replica::manager::ReplicaError;

/// The replicas that could not be opened, by topic id and partition number, each with the reason.
#[derive(Default)]
pub(super) struct Unavailable {
    replicas: HashMap<(Uuid, i32), Reason>,
}

/// Why a replica could not be opened.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Reason {
    /// The process ran out of file descriptors or memory while it opened the replica. A retry may succeed.
    Shortage,
    /// The replica's log directory is missing. The replica may get a new, empty log once enough other brokers
    /// that have its records are alive.
    NoDir,
    /// Another topic's partition directory has the same name, except for case.
    NameClash,
    /// The name clashed with another topic's partition directory, but some directories have been removed
    /// since, so another attempt may succeed.
    NameMayBeFree,
    Other,
}

impl Unavailable {
    pub(super) fn insert(&mut self, topic: Uuid, partition: i32, error: &(dyn Error + 'static)) {
        let reason = match error.downcast_ref() {
            Some(ReplicaError::DirectoryMissing(_)) => Reason::NoDir,
            Some(ReplicaError::NameClash(_)) => Reason::NameClash,
            _ if is_shortage(error) => Reason::Shortage,
            _ => Reason::Other,
        };
        self.replicas.insert((topic, partition), reason);
    }

    pub(super) fn remove(&mut self, topic: Uuid, partition: i32) {
        self.replicas.remove(&(topic, partition));
    }

    pub(super) fn contains(&self, topic: Uuid, partition: i32) -> bool {
        self.replicas.contains_key(&(topic, partition))
    }

    pub(super) fn len(&self) -> usize {
        self.replicas.len()
    }

    /// Allows a retry for every replica that failed because another topic's partition directory had the same
    /// name except for case. Called after partition directories were deleted or renamed, which may have freed
    /// the name.
    pub(super) fn retry_name_clashes(&mut self) {
        let clashes = self.replicas.values_mut().filter(|reason| **reason == Reason::NameClash);
        clashes.for_each(|reason| *reason = Reason::NameMayBeFree);
    }

    /// Whether another attempt to open some replica may succeed.
    pub(super) fn is_worth_a_retry(&self) -> bool {
        self.replicas.values().any(|reason| matches!(reason, Reason::Shortage | Reason::NameMayBeFree))
    }

    /// The replicas whose log directory is missing.
    pub(super) fn without_dir(&self) -> Vec<(Uuid, i32)> {
        let without = self.replicas.iter().filter(|(_, reason)| **reason == Reason::NoDir);
        without.map(|(replica, _)| *replica).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn replica_that_hit_the_open_file_limit_is_retried_until_it_opens() {
        let (topic, other) = (Uuid::from_u128(1), Uuid::from_u128(2));
        let too_many_files = std::io::Error::from_raw_os_error(24);
        let mut unavailable = Unavailable::default();
        unavailable.insert(topic, 0, &too_many_files);
        unavailable.insert(other, 0, &std::io::Error::other("the disk has failed"));
        unavailable.remove(other, 1);
        assert!(unavailable.is_worth_a_retry(), "another change of the metadata does not end the shortage");
        unavailable.remove(topic, 0);
        assert!(!unavailable.is_worth_a_retry() && unavailable.contains(other, 0));
    }
}
