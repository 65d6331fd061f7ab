//! The next step of a member towards the tasks that it should have.
//!
//! The member first gives up what it should not have, and says so with a heartbeat. Then it gets the new tasks that nobody has
//! any more. The rules are those of Apache Kafka's `CurrentAssignmentBuilder`.
//!
//! A task that stays with its member but changes its role is never missing from the assignment in between. Otherwise the member
//! would close it, and have to restore an in-memory store from the changelog.

use protocol::ErrorCode;

use super::{Current, Role, StreamsGroup, TaskId, Tasks};
use crate::group::modern::{Reconciliation, Refused};

/// The tasks that a member should have, and their epoch.
pub(super) struct Target<'a> {
    pub(super) epoch: i32,
    pub(super) tasks: &'a Tasks,
}

impl StreamsGroup {
    /// What the sender, given by its member id and process id, has after a heartbeat. `owned` are the tasks that it says it has.
    pub(super) fn step(
        &self,
        sender: (&str, &str),
        current: &Current,
        target: &Target<'_>,
        owned: Option<&Tasks>,
    ) -> Result<Current, Refused> {
        let epoch = match current.progress {
            Reconciliation::Stable if current.epoch == target.epoch => return Ok(current.clone()),
            Reconciliation::Stable | Reconciliation::Unreleased => current.epoch,
            Reconciliation::Unrevoked if owned.is_none_or(|owned| owned.meets(&current.revoking)) => {
                return Ok(current.clone());
            }
            Reconciliation::Unrevoked => current.epoch + 1,
            Reconciliation::Unknown if owned.is_some_and(Tasks::is_empty) => target.epoch,
            Reconciliation::Unknown => {
                let message = "The state of the member is unknown. It must give up its tasks and join again.";
                return Err(Refused::new(ErrorCode::FENCED_MEMBER_EPOCH, message));
            }
        };
        Ok(self.advance(sender, &Current { epoch, ..current.clone() }, target, owned, current.epoch))
    }

    fn advance(
        &self,
        sender: (&str, &str),
        from: &Current,
        target: &Target<'_>,
        owned: Option<&Tasks>,
        previous_epoch: i32,
    ) -> Current {
        let (mut kept, mut revoking, mut new) = (Tasks::default(), Tasks::default(), Tasks::default());
        let mut waits = false;
        for role in Role::ALL {
            let (has, wanted) = (from.assigned.of(role), target.tasks.of(role));
            for task in has {
                let is_promoted = target.tasks.of(Role::Active).contains(task);
                let into = if wanted.contains(task) || is_promoted { &mut kept } else { &mut revoking };
                into.of_mut(role).insert(task.clone());
            }
            for task in wanted.difference(has) {
                if self.is_taken(role, task, sender) {
                    waits = true;
                } else if role == Role::Standby && from.assigned.of(Role::Active).contains(task) {
                    kept.of_mut(role).insert(task.clone());
                } else {
                    new.of_mut(role).insert(task.clone());
                }
            }
        }
        let must_give_up = !revoking.is_empty() && owned.is_none_or(|owned| owned.meets(&revoking));
        let mut next = if must_give_up {
            Current { progress: Reconciliation::Unrevoked, assigned: kept, revoking, ..from.clone() }
        } else {
            for role in Role::ALL {
                kept.of_mut(role).retain(|task| !new.of(Role::Active).contains(task));
                kept.of_mut(role).extend(new.of(role).iter().cloned());
            }
            let progress = if waits { Reconciliation::Unreleased } else { Reconciliation::Stable };
            Current {
                progress,
                epoch: target.epoch,
                assigned: kept,
                revoking: Tasks::default(),
                ..from.clone()
            }
        };
        next.previous_epoch = previous_epoch;
        let held = next.assigned.of(Role::Active).union(next.revoking.of(Role::Active));
        next.since =
            held.map(|task| (task.clone(), from.since.get(task).copied().unwrap_or(target.epoch))).collect();
        next
    }

    /// Whether a member has to wait for a task: another member runs it, or has it in the same process.
    fn is_taken(&self, role: Role, task: &TaskId, (id, process): (&str, &str)) -> bool {
        self.members.iter().filter(|(other, _)| ***other != *id).any(|(_, member)| {
            let is_run = role == Role::Active && member.current.holds(Role::Active, task);
            is_run
                || member.metadata.process_id == process
                    && Role::ALL.into_iter().any(|role| member.current.holds(role, task))
        })
    }
}
