//! Reconciliation: moves one member a step from its current tasks towards its target assignment.
//!
//! The member first revokes the tasks that it loses, and confirms that in a heartbeat. It then gets those of
//! its new tasks that no other member owns. The rules are those of Apache Kafka's `CurrentAssignmentBuilder`.
//!
//! When a task switches between active and standby on the same member, it stays in the member's assignment
//! throughout. Otherwise the member would close the task, and have to restore any in-memory store from the
//! changelog.

use protocol::ErrorCode;

use super::{Current, Role, StreamsGroup, TaskId, Tasks};
use crate::group::modern::{Reconciliation, Rejected};

/// A member's target assignment, and its epoch.
pub(super) struct Target<'a> {
    pub(super) epoch: i32,
    pub(super) tasks: &'a Tasks,
}

impl StreamsGroup {
    /// Computes a member's next state. `sender` is its member id and process id. `owned` holds the tasks that
    /// it reported as owned, or `None` if its request omitted them.
    pub(super) fn step(
        &self,
        sender: (&str, &str),
        current: &Current,
        target: &Target<'_>,
        owned: Option<&Tasks>,
    ) -> Result<Current, Rejected> {
        // Nothing changes if the member is already reconciled, or has yet to confirm a revocation.
        let epoch = match current.progress {
            Reconciliation::Stable if current.epoch == target.epoch => return Ok(current.clone()),
            Reconciliation::Stable | Reconciliation::Unreleased => current.epoch,
            Reconciliation::Unrevoked if owned.is_none_or(|owned| owned.intersects(&current.revoking)) => {
                return Ok(current.clone());
            }
            Reconciliation::Unrevoked => current.epoch + 1,
            Reconciliation::Unknown if owned.is_some_and(Tasks::is_empty) => target.epoch,
            Reconciliation::Unknown => {
                let message = "The state of the member is unknown. It must give up its tasks and join again.";
                return Err(Rejected::new(ErrorCode::FENCED_MEMBER_EPOCH, message));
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
        // Sort the tasks into those to keep, those to revoke, and the new ones that are free.
        let mut retained = Tasks::default();
        let mut revoking = Tasks::default();
        let mut new = Tasks::default();
        let mut has_unreleased = false;
        for role in Role::ALL {
            let has = from.assigned.of(role);
            let target_tasks = target.tasks.of(role);
            for task in has {
                // If a standby or warm-up task is to become active on this member, do not revoke it. It keeps
                // its current role until it is promoted.
                let is_promoted = target.tasks.of(Role::Active).contains(task);
                let into =
                    if target_tasks.contains(task) || is_promoted { &mut retained } else { &mut revoking };
                into.of_mut(role).insert(task.clone());
            }
            for task in target_tasks.difference(has) {
                if self.is_taken(role, task, sender) {
                    has_unreleased = true;
                } else if role == Role::Standby && from.assigned.of(Role::Active).contains(task) {
                    // When an active task is demoted, assign it as a standby in the same response that
                    // revokes it as an active task.
                    retained.of_mut(role).insert(task.clone());
                } else {
                    new.of_mut(role).insert(task.clone());
                }
            }
        }

        // Revocation comes first. The member gets new tasks and the target epoch only once it has nothing
        // left to revoke.
        let must_revoke = !revoking.is_empty() && owned.is_none_or(|owned| owned.intersects(&revoking));
        let mut next = if must_revoke {
            Current { progress: Reconciliation::Unrevoked, assigned: retained, revoking, ..from.clone() }
        } else {
            for role in Role::ALL {
                retained.of_mut(role).retain(|task| !new.of(Role::Active).contains(task));
                retained.of_mut(role).extend(new.of(role).iter().cloned());
            }
            let progress = if has_unreleased { Reconciliation::Unreleased } else { Reconciliation::Stable };
            Current {
                progress,
                epoch: target.epoch,
                assigned: retained,
                revoking: Tasks::default(),
                ..from.clone()
            }
        };
        next.previous_epoch = previous_epoch;

        // Record the epoch in which each active task was assigned. Offset commits with an older member epoch
        // are checked against it.
        let held = next.assigned.of(Role::Active).union(next.revoking.of(Role::Active));
        next.assigned_since = held
            .map(|task| (task.clone(), from.assigned_since.get(task).copied().unwrap_or(target.epoch)))
            .collect();
        next
    }

    /// Whether a member must wait before it gets a task in this role. There are two reasons to wait:
    /// - The role is active, and another member still runs the task as active.
    /// - Another member of the same process still has the task, in any role.
    fn is_taken(&self, role: Role, task: &TaskId, (id, process): (&str, &str)) -> bool {
        self.members.iter().filter(|(other, _)| ***other != *id).any(|(_, member)| {
            let is_active_there = role == Role::Active && member.current.holds(Role::Active, task);
            if is_active_there {
                return true;
            }
            member.metadata.process_id == process
                && Role::ALL.into_iter().any(|role| member.current.holds(role, task))
        })
    }
}
