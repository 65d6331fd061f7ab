//! Changes of a replica's role: by the metadata, by a recovery, or because the replica goes out of service.

use std::sync::atomic::Ordering;

use metadata::partition::PartitionRegistration;
use protocol::ErrorCode;
use storage::StorageError;

use super::{Partition, PartitionState};
use crate::metrics::Flow;
use crate::replica::rules::{Applied, Effects, Input, Role};

/// The next task for a leader in recovery.
pub(crate) enum RecoveryStep {
    /// The replica is not recovering.
    Over,
    Wait,
    /// The replica has just started leading.
    Lead,
}

impl Partition {
    /// Applies the partition's state from the metadata, and returns how the replica's role has changed.
    pub(crate) fn apply(&self, registration: &PartitionRegistration) -> Result<Applied, StorageError> {
        let Ok(mut state) = self.lock_unless_offline() else {
            // The lock's holder is hung on a failed disk, so the state cannot be updated. The replica is out
            // of service in any case.
            let leads = registration.leader == self.shared.node_id;
            return Ok(if leads { Applied::Unchanged } else { Applied::Resigned });
        };

        let led_isr = state.is_leader().then(|| state.isr.clone());
        let effects = self.change_role(&mut state, Input::Registration(registration))?;

        if let Some(before) = led_isr.filter(|_| state.is_elected()) {
            self.traffic.add(Flow::IsrShrinks, before.iter().any(|id| !state.isr.contains(id)).into());
            self.traffic.add(Flow::IsrExpands, state.isr.iter().any(|id| !before.contains(id)).into());
        }
        Ok(effects.applied)
    }

    /// Takes the next step of a recovery.
    pub(crate) fn recover(&self) -> Result<RecoveryStep, StorageError> {
        let Some(mut state) = self.lock_unless_stalled() else {
            return Ok(if self.is_offline() { RecoveryStep::Over } else { RecoveryStep::Wait });
        };

        let effects = self.change_role(&mut state, Input::RecoveryCheck)?;
        Ok(match state.role {
            Role::Recovering(_) => RecoveryStep::Wait,
            _ if effects.applied == Applied::Leads => RecoveryStep::Lead,
            _ => RecoveryStep::Over,
        })
    }

    /// If the log cannot be prepared for the new role, the replica has none until the metadata is applied again.
    fn change_role(&self, state: &mut PartitionState, input: Input<'_>) -> Result<Effects, StorageError> {
        self.step_with_files(state, input).inspect_err(|_| drop(self.step(state, Input::Resign)))
    }

    /// Passes an input to the rules. Does nothing if the lock's holder is hung on a failed disk, because the
    /// replica is out of service then.
    pub(crate) fn notify(&self, input: Input<'_>) {
        if let Ok(mut state) = self.lock_unless_offline() {
            self.step(&mut state, input);
        }
    }

    /// Gives up the role, fails the waiting writes, and wakes all delayed requests.
    pub(crate) fn resign(&self) {
        self.notify(Input::Resign);
        self.complete_delayed_requests();
    }

    /// Completes all delayed requests of a replica that has no role any more.
    pub(crate) fn complete_delayed_requests(&self) {
        self.fail_writes(ErrorCode::NOT_LEADER_OR_FOLLOWER);
        self.waiters.wake_all();
    }

    /// Takes the replica out of service, because its directory has failed.
    pub(crate) fn set_offline(&self) {
        self.offline.store(true, Ordering::Release);
        self.fail_writes(ErrorCode::KAFKA_STORAGE_ERROR);
        self.waiters.wake_all();
    }

    /// Marks the replica as deleted from this node.
    ///
    /// This also removes the replica's role, but not if its directory is stalled. To be sure that appends
    /// have stopped, the caller must pass [`Input::Resign`] before it removes the files.
    ///
    /// Delayed requests are not completed here. That happens once the deletion is visible in the metadata
    /// cache ([`Partition::complete_delayed_requests`]).
    pub(crate) fn mark_deleted(&self) {
        self.is_marked_deleted.store(true, Ordering::Release);
        if let Some(mut state) = self.lock_unless_stalled() {
            self.step(&mut state, Input::Resign);
        }
    }
}
