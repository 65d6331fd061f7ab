//! Every replica that can be elected, from the ISR or the eligible leader replicas, has all committed records.
//!
//! There are two exceptions:
//! - A replica on a broker that has lost power, until the controller learns that the broker has restarted.
//!   The simulation allows only one such broker at a time.
//! - A recovering replica. It serves no clients, and hands over the leadership if another replica has more
//!   records.
//!
//! Source: LeaderCandidateCompleteness and NoCommittedRecordLostGlobally of the TLA+ models of Kafka 3.5 and
//! KIP-966.

use metadata::partition::{LeaderRecoveryState, PartitionRegistration};
use metadata::{MetadataImage, directory};

use super::{Held, leader_completeness};
use crate::cluster::{Key, World};

pub(super) fn check(
    world: &World,
    image: &MetadataImage,
    key: Key,
    registration: &PartitionRegistration,
    committed: &[Held],
) {
    for id in registration.isr.iter().chain(&registration.elr) {
        let lacks = leader_completeness::lacks(world, *id, key, committed);
        assert!(
            lacks.is_none() || world.may_have_lost(*id, image) || gives_way(world, *id, key, registration),
            "{key:?}: replica {id} can be elected, but lacks committed records: {lacks:?}; {registration:?}"
        );
    }
}

/// Whether it is known that the replica's log may be incomplete. If elected, such a replica compares its log
/// with those of the other replicas before it serves clients.
fn gives_way(world: &World, id: i32, key: Key, registration: &PartitionRegistration) -> bool {
    let replica_knows = || world.replicas(id).iter().any(|(of, replica)| *of == key && replica.gives_way);
    registration.leader_recovery_state == LeaderRecoveryState::Recovering
        || registration.directory(id) == Some(directory::LOST)
        || replica_knows()
}
