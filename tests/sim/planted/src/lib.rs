//! Bugs that the simulation plants into the running code, to show that it would find them.
//!
//! Bugs exist only in builds with debug assertions. In a release build, [`is`] is always false and the compiler removes them.
//! A Cargo feature would not do, because the simulation would enable it for every build of the whole workspace.
//! At most one bug is active at a time, and only on one thread.

use std::cell::Cell;

thread_local! {
    static PLANTED: Cell<Option<Bug>> = const { Cell::new(None) };
}

/// Activates a bug on this thread; `None` removes it.
pub fn plant(bug: Option<Bug>) {
    assert!(bug.is_none() || cfg!(debug_assertions), "bugs can be planted only with debug assertions");
    PLANTED.set(bug);
}

/// Whether this bug is active on this thread.
#[inline]
pub fn is(bug: Bug) -> bool {
    cfg!(debug_assertions) && PLANTED.get() == Some(bug)
}

macro_rules! bugs {
    ($($(#[doc = $doc:literal])+ $name:ident = $text:literal,)+) => {
        /// A bug that can be planted.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum Bug {
            $($(#[doc = $doc])+ $name,)+
        }

        impl Bug {
            /// All bugs.
            pub const ALL: &[Bug] = &[$(Bug::$name,)+];

            /// The name of the bug on the command line.
            pub fn name(self) -> &'static str {
                match self { $(Bug::$name => $text,)+ }
            }
        }
    };
}

bugs! {
    /// A voter grants its vote to every candidate, even if the candidate's log is behind.
    VoteWithoutLogCheck = "vote-without-log-check",
    /// A static voter whose disk was replaced votes like any other, although it has forgotten what it acknowledged.
    NewcomerVotes = "newcomer-votes",
    /// A leader commits entries of earlier epochs by counting replicas, before a majority
    /// has an entry of its own epoch.
    EarlierEpochCommitted = "earlier-epoch-committed",
    /// The leader's high watermark is the highest log end of any voter, not the one that a majority has reached.
    MinorityCommits = "minority-commits",
    /// Requests and answers are sent before the metadata log is synced to the disk.
    MetadataNotSynced = "metadata-not-synced",
    /// The controller answers a request when it has decided, and does not wait for the commit.
    AnswerBeforeCommit = "answer-before-commit",
    /// A replica outside of the ISR and the ELR can be elected.
    UncleanElection = "unclean-election",
    /// In an election, the replica of any active broker counts as in sync, even if it is behind. Fencing is ignored.
    FencedLeader = "fenced-leader",
    /// A broker that restarts after a crash stays in the ISR and the ELR.
    UncleanRestartForgiven = "unclean-restart-forgiven",
    /// The partition epoch and the leader epoch of an AlterPartition request are not checked.
    StaleAlterPartition = "stale-alter-partition",
    /// A new leader does not get a new leader epoch.
    LeaderEpochKept = "leader-epoch-kept",
    /// A fenced broker stays in the ISR.
    FencedStaysInIsr = "fenced-stays-in-isr",
    /// A follower joins the ISR before it has all committed records.
    EarlyIsrExpansion = "early-isr-expansion",
    /// The high watermark does not wait for replicas that are proposed for the ISR or will soon be.
    MinimalIsrCommits = "minimal-isr-commits",
    /// The high watermark does not wait for the slowest member of the ISR.
    HighWatermarkPastIsr = "high-watermark-past-isr",
    /// The high watermark rises while the ISR is smaller than `min.insync.replicas`.
    CommitBelowMinIsr = "commit-below-min-isr",
    /// A starting broker applies old metadata to its replicas before it applies the newest.
    StaleStart = "stale-start",
    /// A follower truncates to its high watermark when the leader changes (before KIP-101).
    TruncateToHighWatermark = "truncate-to-high-watermark",
    /// A leader does not compare the epochs of a follower's log with its own.
    NoDivergingEpoch = "no-diverging-epoch",
    /// The answer to an old ISR proposal of a leader also cancels its newer proposal.
    StaleIsrAnswer = "stale-isr-answer",
    /// A leader does not resign when the metadata names another leader.
    LeaderForEver = "leader-for-ever",
    /// A write with acks=all is acknowledged as soon as the leader has appended it.
    AckAtAppend = "ack-at-append",
    /// A replica with damage in the middle of its log keeps the records after the damage, although
    /// other replicas have all records.
    TailAfterDamage = "tail-after-damage",
    /// A leader that was elected from outside the in-sync set leads before it has heard what others have.
    LeaderUnheard = "leader-unheard",
    /// A broker that lost records after a clean stop registers as if it still had them.
    LossForgotten = "loss-forgotten",
    /// After a leader lost its leadership and got it back, a batch still waits for its commit. The log may have other
    /// records at its offsets by then.
    AckAfterResignation = "ack-after-resignation",
    /// A follower that searches for its position in the log must wait for the high watermark. The high watermark may
    /// in turn wait for this follower.
    FollowerWaitsForCommit = "follower-waits-for-commit",
    /// After a restart, or after a log has moved to another directory, only the last batch of each producer is known.
    ProducersForgotten = "producers-forgotten",
    /// Consumers can read above the high watermark.
    UncommittedRead = "uncommitted-read",
    /// A follower adopts the leader's high watermark although its own log does not reach it, and
    /// serves consumers up to there.
    HighWatermarkBeyondLog = "high-watermark-beyond-log",
    /// In ZooKeeper mode, a controller writes without a look at `/controller_epoch`.
    ControllerEpochUnchecked = "controller-epoch-unchecked",
    /// In ZooKeeper mode, a broker follows the control requests of an old controller.
    StaleControllerObeyed = "stale-controller-obeyed",
    /// In ZooKeeper mode, a controller does not repeat a control request whose connection has ended.
    ControlRequestForgotten = "control-request-forgotten",
    /// A member of a consumer group gets a partition that another member may still read.
    HeldPartitionGiven = "held-partition-given",
    /// The group does not wait until a member says that it has given up partitions.
    RevocationAssumed = "revocation-assumed",
    /// When a classic group becomes a consumer group, what its members told when they joined does not count.
    ClaimsForgotten = "claims-forgotten",
    /// When a consumer group becomes a classic group, its members seem to read what they should read.
    TargetsTakenForHeld = "targets-taken-for-held",
    /// A classic member that was removed from a consumer group comes back with its old partitions.
    RemovedMemberForgiven = "removed-member-forgiven",
    /// A member that has not joined in time stays in the classic group.
    AbsentMemberKept = "absent-member-kept",
    /// The end of a transaction does not give the producer a new epoch.
    ProducerEpochKept = "producer-epoch-kept",
    /// The client hears how its transaction ended before the decision is committed.
    DecisionToldEarly = "decision-told-early",
    /// A transaction ends when the markers of an earlier one are written.
    StaleOrderFinishes = "stale-order-finishes",
    /// A transaction without a client never ends.
    LateTransactionForgotten = "late-transaction-forgotten",
    /// When a partition is added to a transaction, the coordinator forgets the others.
    EarlierPartitionsForgotten = "earlier-partitions-forgotten",
}

#[cfg(all(test, debug_assertions))]
mod tests {
    use super::*;

    #[test]
    fn planting_a_bug_activates_only_that_bug() {
        assert!(!is(Bug::StaleIsrAnswer));
        plant(Some(Bug::StaleIsrAnswer));
        assert!(is(Bug::StaleIsrAnswer) && !is(Bug::AckAtAppend));
        plant(None);
        assert!(Bug::ALL.iter().all(|bug| !is(*bug)));
    }
}
