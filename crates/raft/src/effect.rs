//! The effects of a step: what the driver must do for the node.

use crate::log::LogError;
use crate::message::{Request, Response};
use crate::quorum_state::QuorumState;
use crate::replica::{Address, OffsetAndEpoch};

/// An action for the driver. The driver completes each effect before it starts the next one, and all of them
/// before the next step. `Send` and `Reply` are complete once the message is queued.
#[derive(Debug)]
pub enum Effect {
    /// Write the `quorum-state` file durably: temporary file, fsync, rename, fsync of the directory.
    PersistQuorumState(QuorumState),
    /// Send a request, and return its response as [`Input::Response`](crate::Input::Response).
    Send {
        /// The id that the response must have.
        id: u64,
        /// The connection to use. There is one per peer.
        to: Peer,
        /// The address of the peer.
        address: Address,
        /// The request.
        request: Request,
    },
    /// Respond to an earlier [`Input::Request`](crate::Input::Request).
    Reply {
        /// The request's id.
        id: u64,
        /// The response.
        response: Response,
    },
    /// The result of an [`Input::Append`](crate::Input::Append). The records are durable on this node, but
    /// not yet committed. They are committed if the high watermark passes their last offset within the same
    /// epoch.
    Appended {
        /// The id of the append.
        id: u64,
        /// Offset of the last record.
        result: Result<i64, AppendError>,
    },
    /// The result of an [`Input::UpgradeKRaftVersion`](crate::Input::UpgradeKRaftVersion).
    Upgraded {
        /// The id of the input.
        id: u64,
        /// The offset of the last written record. If nothing had to be written, the log end.
        result: Result<i64, UpgradeError>,
    },
    /// The leader or the epoch has changed. If this node was the leader, its uncommitted appends may still be
    /// committed, or may be lost.
    LeaderChanged {
        /// The leader, if it is known.
        leader_id: Option<i32>,
        /// The epoch.
        epoch: i32,
    },
    /// Records below this offset are committed. The offset never decreases while the node runs.
    HighWatermark(i64),
    /// This node is the leader of `epoch`, and the last `HighWatermark` effect covers everything that earlier
    /// leaders committed. From now on the state machine may generate records and append them.
    Leading {
        /// The epoch.
        epoch: i32,
    },
    /// The state machine must drop its state and load this snapshot. It then continues from the
    /// end offset of the snapshot.
    LoadSnapshot(OffsetAndEpoch),
    /// This voter refused its vote to a candidate, because this voter does not have the quorum's log yet.
    /// Reported only once until a leader is found.
    ///
    /// If no leader is elected, the quorum is waiting for voters that are down. The election can also proceed
    /// once so many voters lack the log that the others cannot form a majority.
    VoteWithheld {
        /// The candidate.
        candidate_id: i32,
    },
    /// The result of [`Input::Shutdown`](crate::Input::Shutdown).
    ShutdownComplete,
    /// The node has failed and ignores all further input. The driver must end the process.
    Fault(Fault),
}

/// The other end of a connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Peer {
    /// A node whose id is known.
    Node(i32),
    /// A bootstrap server whose id is not known, given by its index.
    Bootstrap(usize),
}

/// Why records were not appended.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum AppendError {
    /// This node is not the leader of that epoch, or has not emitted [`Effect::Leading`] yet.
    #[error("not the leader of that epoch")]
    Fenced,
    /// A batch would exceed 8 MiB.
    #[error("batch too large")]
    TooLarge,
}

/// Why the level of `kraft.version` did not change.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum UpgradeError {
    /// This node is not the leader of that epoch.
    #[error("not the leader of that epoch")]
    Fenced,
    /// Nothing is committed in this epoch yet, or a change of the voters is in progress. The
    /// caller can try again later.
    #[error("the leader is not ready")]
    NotReady,
    /// The level is below the current one, or this node or a voter does not support it.
    #[error("level {level} is not supported by all voters, or is below the current one")]
    Unsupported {
        /// The requested level.
        level: i16,
    },
    /// A voter has not sent its directory id in this epoch.
    #[error("voter {voter_id} has not sent its directory id")]
    UnknownVoter {
        /// The voter.
        voter_id: i32,
    },
}

/// Explains how two quorums can end up with the same cluster id, and how to recover.
pub const TWO_QUORUMS: &str = "Two quorums have the same cluster id: new voters in controller.quorum.voters were started without the \
     old ones, or most controllers have lost their disks. To keep the old metadata, stop all nodes, format \
     the new controllers again, and start the old controllers first. To discard the metadata of a node, \
     remove its directory __cluster_metadata-0";

/// Why a node stopped.
#[derive(Debug, thiserror::Error)]
pub enum Fault {
    /// The log could not be read or written.
    #[error("metadata log: {0}")]
    Log(#[from] LogError),
    /// The bytes are not a valid log: a wrong CRC, a gap in the offsets, or an unknown control record.
    #[error("metadata log content: {0}")]
    Content(#[from] crate::batch::BatchError),
    /// The leader's log lacks records that this node knows to be committed.
    #[error(
        "node {leader_id} leads the quorum, but lacks committed metadata that this node has, at offset {offset}. \
         {TWO_QUORUMS}"
    )]
    LeaderLacksRecords {
        /// The leader.
        leader_id: i32,
        /// An offset at which the logs differ.
        offset: i64,
    },
    /// Two nodes have won the same epoch.
    #[error(
        "node {other} leads the quorum in epoch {epoch}, but lacks the committed metadata of node {known}, which \
         has led the same epoch. {TWO_QUORUMS}"
    )]
    TwoLeaders {
        /// The epoch.
        epoch: i32,
        /// The leader that this node knows.
        known: i32,
        /// The other node that claims to lead the epoch.
        other: i32,
    },
    /// The epoch has reached its maximum. Elections alone never get there, so a peer must have sent such an
    /// epoch.
    #[error("cannot start another election: epoch {} is the maximum", i32::MAX)]
    NoEpochLeft,
}
