//! The group coordinator's random histories find its planted bugs.

use planted::Bug;

use super::*;

#[test]
fn planted_bugs_are_found() {
    let bugs = [
        (Bug::HeldPartitionGiven, Kind::Newer),
        (Bug::RevocationAssumed, Kind::Newer),
        (Bug::ClaimsForgotten, Kind::Cooperative),
        (Bug::TargetsTakenForHeld, Kind::Cooperative),
        (Bug::RemovedMemberForgiven, Kind::Cooperative),
        (Bug::AbsentMemberKept, Kind::Eager),
    ];
    for (bug, kind) in bugs {
        let kinds = if bug == Bug::AbsentMemberKept { vec![kind] } else { vec![kind, Kind::Newer] };
        planted::plant(Some(bug));
        let found = (0..3_000).any(|seed| run_history(seed, &kinds).is_err());
        planted::plant(None);
        assert!(found, "{} was not found", bug.name());
    }
}
