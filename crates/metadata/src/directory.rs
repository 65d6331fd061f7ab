//! Directory ids, which identify the log directory that holds a replica on a broker (KIP-858).
//!
//! An id is reserved if its upper 64 bits are zero and its lower 64 bits are below 100.

use uuid::Uuid;

/// The replica exists, but its directory is unknown. Metadata from before KIP-858 has this value.
pub const MIGRATING: Uuid = Uuid::from_u64_pair(0, 0);
/// The broker may choose a directory for the replica.
pub const UNASSIGNED: Uuid = Uuid::from_u64_pair(0, 1);
/// The directory that held the replica is offline.
pub const LOST: Uuid = Uuid::from_u64_pair(0, 2);
/// The id of the topic `__cluster_metadata`. It is not a directory, but it is in the same reserved range.
pub const METADATA_TOPIC_ID: Uuid = Uuid::from_u64_pair(0, 1);

/// Returns whether the id is reserved. A reserved id is never assigned to a new directory or topic.
pub fn is_reserved(id: Uuid) -> bool {
    let (high, low) = id.as_u64_pair();
    high == 0 && low < 100
}

/// Whether a broker can serve a replica in `directory`. `online` has the directories that the broker
/// registered.
///
/// [`UNASSIGNED`] and [`MIGRATING`] are treated as online. If the broker registered no directories, every id
/// except [`LOST`] is treated as online.
pub fn is_online(directory: Uuid, online: &[Uuid]) -> bool {
    match directory {
        UNASSIGNED | MIGRATING => true,
        LOST => false,
        // Older Kafka brokers have a single log directory and do not register it.
        _ => online.is_empty() || online.contains(&directory),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn first_hundred_directory_ids_are_reserved() {
        assert!(is_reserved(MIGRATING) && is_reserved(UNASSIGNED) && is_reserved(LOST));
        assert!(is_reserved(Uuid::from_u64_pair(0, 99)));
        assert!(!is_reserved(Uuid::from_u64_pair(0, 100)));
        assert!(!is_reserved(Uuid::from_u64_pair(1, 0)));
    }

    /// If the broker registered no directories, every directory counts as online.
    #[test]
    fn registered_and_unassigned_directories_are_online() {
        let dir = Uuid::from_u64_pair(7, 7);
        assert!(is_online(dir, &[]) && is_online(dir, &[dir]) && is_online(UNASSIGNED, &[dir]));
        assert!(!is_online(LOST, &[dir]) && !is_online(dir, &[Uuid::from_u64_pair(8, 8)]));
    }
}
