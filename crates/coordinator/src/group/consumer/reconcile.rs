//! Reconciliation: moves one member a step from its current assignment towards its target assignment.
//!
//! ```text
//!             gives up partitions ┌───────────┐ has given them up
//!           ┌────────────────────►│ Unrevoked ├──────────────┐
//!      ┌────┴───┐                 └───────────┘              ▼
//!      │ Stable │◄──────────── all partitions are free ──────┤
//!      └────┬───┘                 ┌────────────┐             │
//!           └────────────────────►│ Unreleased │◄────────────┘
//!            others have its next └────────────┘
//! ```
//!
//! Invariants:
//! - A member never gets a partition that another member still owns.
//! - The member epoch never decreases, and never exceeds the target's epoch.
//! - A member advances to a new epoch only after it has revoked the partitions that it loses.

use std::collections::HashSet;

use uuid::Uuid;

use super::member::Current;
use super::partitions::Partitions;
use crate::group::modern::Reconciliation;

/// A member's target assignment.
#[derive(Clone, Copy, Debug)]
pub(super) struct Target<'a> {
    /// The group epoch for which it was computed.
    pub(super) epoch: i32,
    pub(super) partitions: &'a Partitions,
}

/// The member is in a state that this broker does not know. It must join again.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct UnknownState;

/// Computes a member's next state. `owned` holds the partitions that the member reported as owned, or `None`
/// if its request omitted them. `is_held` tells whether any member still owns a partition.
pub(super) fn next(
    current: &Current,
    target: Target<'_>,
    owned: Option<&Partitions>,
    is_held: impl Fn(Uuid, i32) -> bool,
) -> Result<Current, UnknownState> {
    let still_has = |partitions: &Partitions| owned.is_none_or(|owned| owned.intersects(partitions));

    // Nothing changes if the member is already reconciled, or has yet to confirm a revocation.
    let from_epoch = match current.state {
        Reconciliation::Stable if current.epoch == target.epoch => return Ok(current.clone()),
        Reconciliation::Unrevoked if still_has(&current.revoking) => return Ok(current.clone()),
        Reconciliation::Stable | Reconciliation::Unreleased | Reconciliation::Unrevoked => current.epoch,
        Reconciliation::Unknown if owned.is_some_and(Partitions::is_empty) => target.epoch,
        Reconciliation::Unknown => return Err(UnknownState),
    };

    // Revoke first. The member keeps its current epoch until it has given up the partitions that are not in
    // its target assignment.
    let (mut assigned, revoking) =
        current.assigned.split(|topic, partition| target.partitions.contains(topic, partition));
    if !revoking.is_empty() && still_has(&revoking) {
        let state = Reconciliation::Unrevoked;
        let next = Current {
            epoch: from_epoch,
            previous_epoch: current.epoch,
            state,
            assigned,
            revoking,
            ..Current::default()
        };
        return Ok(next.with_assignment_epochs(current, from_epoch));
    }

    // Then assign the new partitions that have no owner. The rest are assigned once their owners have revoked
    // them.
    let mut has_unreleased = false;
    for (topic, partition) in
        target.partitions.iter().filter(|(topic, partition)| !current.assigned.contains(*topic, *partition))
    {
        if is_held(topic, partition) && !current.revoking.contains(topic, partition) {
            has_unreleased = true;
        } else {
            assigned.insert(topic, partition);
        }
    }

    // If a partition was just revoked and is now assigned to the same member again, treat it as newly
    // assigned in the target epoch.
    let mut previous = current.clone();
    previous.assigned_since.retain(|(topic, partition), _| current.assigned.contains(*topic, *partition));
    let next = Current {
        epoch: target.epoch,
        previous_epoch: current.epoch,
        state: if has_unreleased { Reconciliation::Unreleased } else { Reconciliation::Stable },
        assigned,
        ..Current::default()
    };
    Ok(next.with_assignment_epochs(&previous, target.epoch))
}

/// Revokes the partitions of the topics that the member has unsubscribed from. This happens at once, without
/// waiting for a new target assignment or for an earlier revocation to finish.
pub(super) fn revoke_unsubscribed(
    current: Current,
    subscribed: &HashSet<Uuid>,
    owned: Option<&Partitions>,
) -> Current {
    let (assigned, mut revoking) = current.assigned.split(|topic, _| subscribed.contains(&topic));
    if revoking.is_empty() {
        return current;
    }

    revoking.extend(current.revoking.iter());
    let mut next = Current { previous_epoch: current.epoch, assigned, ..current.clone() };
    if owned.is_none_or(|owned| owned.intersects(&revoking)) {
        next.state = Reconciliation::Unrevoked;
        next.revoking = revoking;
    }
    next.with_assignment_epochs(&current, current.epoch)
}

#[cfg(test)]
mod tests {
    use super::*;

    const TOPIC: Uuid = Uuid::from_u128(7);

    fn set(partitions: &[i32]) -> Partitions {
        partitions.iter().map(|partition| (TOPIC, *partition)).collect()
    }

    fn stable(epoch: i32, partitions: &[i32]) -> Current {
        Current { epoch, previous_epoch: epoch - 1, assigned: set(partitions), ..Current::default() }
    }

    fn step(current: &Current, epoch: i32, target: &[i32], owned: Option<&[i32]>, held: &[i32]) -> Current {
        let (partitions, owned, held) = (set(target), owned.map(set), set(held));
        let target = Target { epoch, partitions: &partitions };
        next(current, target, owned.as_ref(), |topic, partition| held.contains(topic, partition)).unwrap()
    }

    #[test]
    fn member_revokes_partitions_before_it_gets_new_ones() {
        let before = stable(1, &[0, 1]);
        let unrevoked = step(&before, 2, &[1, 2], None, &[0, 1]);
        assert_eq!((unrevoked.state, unrevoked.epoch), (Reconciliation::Unrevoked, 1));
        assert_eq!((&unrevoked.assigned, &unrevoked.revoking), (&set(&[1]), &set(&[0])));
        assert_eq!(step(&unrevoked, 2, &[1, 2], None, &[0, 1]), unrevoked);
        assert_eq!(step(&unrevoked, 2, &[1, 2], Some(&[0, 1]), &[0, 1]), unrevoked);
        let done = step(&unrevoked, 2, &[1, 2], Some(&[1]), &[0, 1]);
        assert_eq!((done.state, done.epoch, done.previous_epoch), (Reconciliation::Stable, 2, 1));
        assert_eq!(done.assigned, set(&[1, 2]));
    }

    #[test]
    fn member_waits_for_partitions_that_others_still_own() {
        let waiting = step(&stable(1, &[0]), 2, &[0, 1, 2], None, &[0, 1]);
        assert_eq!((waiting.state, waiting.epoch), (Reconciliation::Unreleased, 2));
        assert_eq!(waiting.assigned, set(&[0, 2]));
        let done = step(&waiting, 2, &[0, 1, 2], None, &[0, 2]);
        assert_eq!((done.state, done.assigned), (Reconciliation::Stable, set(&[0, 1, 2])));
    }

    #[test]
    fn member_must_revoke_again_if_its_target_changes_during_a_revocation() {
        let unrevoked = step(&stable(1, &[0, 1]), 2, &[1], None, &[0, 1]);
        let more = step(&unrevoked, 3, &[2], Some(&[1]), &[0, 1]);
        assert_eq!((more.state, more.epoch), (Reconciliation::Unrevoked, 1));
        assert_eq!((more.assigned, more.revoking), (set(&[]), set(&[1])));
    }

    #[test]
    fn revoked_partition_can_be_reassigned_to_the_same_member() {
        let unrevoked = step(&stable(1, &[0, 1]), 2, &[1], None, &[0, 1]);
        let back = step(&unrevoked, 3, &[0, 1], Some(&[1]), &[0, 1]);
        assert_eq!((back.state, back.epoch, back.assigned), (Reconciliation::Stable, 3, set(&[0, 1])));
    }

    #[test]
    fn member_in_an_unknown_state_must_give_up_its_partitions() {
        let unknown = Current { state: Reconciliation::Unknown, ..stable(1, &[0]) };
        let partitions = set(&[1]);
        let target = Target { epoch: 2, partitions: &partitions };
        assert_eq!(next(&unknown, target, None, |_, _| false), Err(UnknownState));
        assert_eq!(next(&unknown, target, Some(&set(&[])), |_, _| false).unwrap().epoch, 2);
    }
}
