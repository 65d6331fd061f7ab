//! The controller election. The node that creates `/controller` wins, and increments `/controller_epoch` in
//! the same multi.

/// The owner of `/controller`, from a candidate's point of view.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Holder {
    /// The znode does not exist.
    Nobody,
    /// This candidate's own session owns the znode. Either the candidate won the election but lost the
    /// response, or it has stepped down because the outcome of a write is unknown.
    ThisNode {
        /// The version of the znode.
        version: i32,
    },
    /// Another broker is the controller.
    Other,
    /// The znode is persistent: a KRaft controller has taken over the cluster.
    KraftQuorum,
}

/// The data and the version of the znode `/controller_epoch`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Epoch {
    /// The controller epoch, which is the znode's data.
    pub(super) epoch: i32,
    /// The znode's version.
    pub(super) version: i32,
}

/// What a candidate does next.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Step {
    /// Waits until `/controller` changes.
    Wait,
    /// Creates `/controller_epoch` with the epoch 0.
    CreateEpoch,
    /// Tries to win the election, with a multi that takes ownership of `/controller` and changes
    /// `/controller_epoch` from `before` to `after`.
    Claim {
        /// The version of `/controller` if this node already owns that znode. `None` if the znode must be
        /// created.
        held: Option<i32>,
        before: Epoch,
        after: Epoch,
    },
    /// Leaves the election permanently, because a KRaft controller has taken over the cluster.
    Reject,
}

impl Holder {
    /// Classifies the znode by its ephemeral owner, which is 0 for a persistent znode.
    pub(super) fn of(owner: i64, version: i32, own_session: i64) -> Self {
        match owner {
            0 => Self::KraftQuorum,
            owner if owner == own_session => Self::ThisNode { version },
            _ => Self::Other,
        }
    }
}

/// Chooses a candidate's next step in the election.
///
/// A node claims a new controller epoch even if it already owns `/controller`. It may have sent writes in the
/// old epoch whose outcome is unknown. Those writes check the epoch, so they cannot be applied any more once
/// it has changed.
pub(super) fn next_step(holder: Holder, epoch: Option<Epoch>) -> Step {
    let held = match holder {
        Holder::Other => return Step::Wait,
        Holder::KraftQuorum => return Step::Reject,
        Holder::Nobody => None,
        Holder::ThisNode { version } => Some(version),
    };
    let Some(before) = epoch else { return Step::CreateEpoch };
    Step::Claim { held, before, after: Epoch { epoch: before.epoch + 1, version: before.version + 1 } }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn candidate_claims_the_next_epoch_unless_another_controller_exists() {
        let before = Epoch { epoch: 7, version: 9 };
        let after = Epoch { epoch: 8, version: 10 };
        let step = |owner| next_step(Holder::of(owner, 3, 42), Some(before));
        assert_eq!(step(41), Step::Wait);
        assert_eq!(step(0), Step::Reject);
        assert_eq!(step(42), Step::Claim { held: Some(3), before, after });
        assert_eq!(next_step(Holder::Nobody, Some(before)), Step::Claim { held: None, before, after });
        assert_eq!(next_step(Holder::Nobody, None), Step::CreateEpoch);
    }
}
