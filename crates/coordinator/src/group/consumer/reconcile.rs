//! The next step of one member from the partitions that it has to those that it should have.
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
//! - A member never gets a partition that another member may still read.
//! - The epoch of a member never goes back, and is never above that of the target.
//! - A member goes on to a new epoch only after it has given up what it must.

use std::collections::HashSet;

use planted::Bug;
use uuid::Uuid;

use super::member::Current;
use super::partitions::Partitions;
use crate::group::modern::Reconciliation;

/// The partitions that a member should have.
#[derive(Clone, Copy, Debug)]
pub(super) struct Target<'a> {
    /// The epoch of the group for which they were computed.
    pub(super) epoch: i32,
    pub(super) partitions: &'a Partitions,
}

/// The member is in a state that this broker does not know. It must join again.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct UnknownState;

/// The next state of a member. `owned` is what the member says that it has. `None` if it says nothing.
/// `is_held` tells whether any member may still read a partition.
pub(super) fn next(
    now: &Current,
    target: Target<'_>,
    owned: Option<&Partitions>,
    is_held: impl Fn(Uuid, i32) -> bool,
) -> Result<Current, UnknownState> {
    let still_has = |partitions: &Partitions| {
        !planted::is(Bug::RevocationAssumed) && owned.is_none_or(|owned| owned.meets(partitions))
    };
    let is_held = |topic, partition| !planted::is(Bug::HeldPartitionGiven) && is_held(topic, partition);
    let from_epoch = match now.state {
        Reconciliation::Stable if now.epoch == target.epoch => return Ok(now.clone()),
        Reconciliation::Unrevoked if still_has(&now.revoking) => return Ok(now.clone()),
        Reconciliation::Stable | Reconciliation::Unreleased | Reconciliation::Unrevoked => now.epoch,
        Reconciliation::Unknown if owned.is_some_and(Partitions::is_empty) => target.epoch,
        Reconciliation::Unknown => return Err(UnknownState),
    };
    let (mut assigned, revoking) =
        now.assigned.split(|topic, partition| target.partitions.contains(topic, partition));
    if !revoking.is_empty() && still_has(&revoking) {
        let state = Reconciliation::Unrevoked;
        let next = Current {
            epoch: from_epoch,
            previous_epoch: now.epoch,
            state,
            assigned,
            revoking,
            ..Current::default()
        };
        return Ok(next.dated(now, from_epoch));
    }
    let mut waits = false;
    for (topic, partition) in
        target.partitions.iter().filter(|(topic, partition)| !now.assigned.contains(*topic, *partition))
    {
        if is_held(topic, partition) && !now.revoking.contains(topic, partition) {
            waits = true;
        } else {
            assigned.insert(topic, partition);
        }
    }
    // A partition that it has given up is a new one, if it gets it back at once.
    let mut kept = now.clone();
    kept.since.retain(|(topic, partition), _| now.assigned.contains(*topic, *partition));
    let next = Current {
        epoch: target.epoch,
        previous_epoch: now.epoch,
        state: if waits { Reconciliation::Unreleased } else { Reconciliation::Stable },
        assigned,
        ..Current::default()
    };
    Ok(next.dated(&kept, target.epoch))
}

/// Revokes the partitions of all topics but `subscribed`, without waiting for a new target or for an earlier revocation.
pub(super) fn revoke_unsubscribed(
    now: Current,
    subscribed: &HashSet<Uuid>,
    owned: Option<&Partitions>,
) -> Current {
    let (assigned, mut revoking) = now.assigned.split(|topic, _| subscribed.contains(&topic));
    if revoking.is_empty() {
        return now;
    }
    revoking.extend(now.revoking.iter());
    let mut next = Current { previous_epoch: now.epoch, assigned, ..now.clone() };
    if owned.is_none_or(|owned| owned.meets(&revoking)) {
        (next.state, next.revoking) = (Reconciliation::Unrevoked, revoking);
    }
    next.dated(&now, now.epoch)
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

    fn step(now: &Current, epoch: i32, target: &[i32], owned: Option<&[i32]>, held: &[i32]) -> Current {
        let (partitions, owned, held) = (set(target), owned.map(set), set(held));
        let target = Target { epoch, partitions: &partitions };
        next(now, target, owned.as_ref(), |topic, partition| held.contains(topic, partition)).unwrap()
    }

    #[test]
    fn gives_up_before_it_gets() {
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
    fn waits_for_what_others_have() {
        let waits = step(&stable(1, &[0]), 2, &[0, 1, 2], None, &[0, 1]);
        assert_eq!((waits.state, waits.epoch), (Reconciliation::Unreleased, 2));
        assert_eq!(waits.assigned, set(&[0, 2]));
        let done = step(&waits, 2, &[0, 1, 2], None, &[0, 2]);
        assert_eq!((done.state, done.assigned), (Reconciliation::Stable, set(&[0, 1, 2])));
    }

    #[test]
    fn a_target_that_moves_on_takes_more() {
        let unrevoked = step(&stable(1, &[0, 1]), 2, &[1], None, &[0, 1]);
        let more = step(&unrevoked, 3, &[2], Some(&[1]), &[0, 1]);
        assert_eq!((more.state, more.epoch), (Reconciliation::Unrevoked, 1));
        assert_eq!((more.assigned, more.revoking), (set(&[]), set(&[1])));
    }

    #[test]
    fn gets_back_what_it_was_giving_up() {
        let unrevoked = step(&stable(1, &[0, 1]), 2, &[1], None, &[0, 1]);
        let back = step(&unrevoked, 3, &[0, 1], Some(&[1]), &[0, 1]);
        assert_eq!((back.state, back.epoch, back.assigned), (Reconciliation::Stable, 3, set(&[0, 1])));
    }

    #[test]
    fn an_unknown_state_needs_a_new_start() {
        let unknown = Current { state: Reconciliation::Unknown, ..stable(1, &[0]) };
        let partitions = set(&[1]);
        let target = Target { epoch: 2, partitions: &partitions };
        assert_eq!(next(&unknown, target, None, |_, _| false), Err(UnknownState));
        assert_eq!(next(&unknown, target, Some(&set(&[])), |_, _| false).unwrap().epoch, 2);
    }
}
