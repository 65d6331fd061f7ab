//! The input of a step: the events that a driver reports to the node.

use bytes::Bytes;

use crate::message::{Request, Response};
use crate::replica::OffsetAndEpoch;

/// One event for [`Node::step`](crate::Node::step).
#[derive(Debug, Clone)]
pub enum Input {
    /// Only time has passed. Due at `next_deadline`.
    Tick,
    /// A request from a peer, a broker or an admin client. The response is an [`Effect::Reply`](crate::Effect::Reply)
    /// with the same id, in this step or later.
    Request {
        /// An id that the driver chooses. It must be unique among the unanswered requests.
        id: u64,
        /// The name of the listener that received the request. The response has the leader's
        /// endpoint for this listener.
        listener: String,
        /// The request.
        request: Request,
    },
    /// The result of an [`Effect::Send`](crate::Effect::Send). The node ignores late and repeated ones.
    Response {
        /// The id of the send.
        id: u64,
        /// The response of the peer, or an error.
        result: Result<Response, SendError>,
    },
    /// Append records as the leader of `epoch`. Either all or none of them are appended, with one flush.
    Append {
        /// An id that the driver chooses. [`Effect::Appended`](crate::Effect::Appended) returns it.
        id: u64,
        /// The epoch in which the caller made the records. If it is over, the append is refused.
        epoch: i32,
        /// The values of the records (framed metadata records). Each inner list becomes one atomic batch.
        batches: Vec<Vec<Bytes>>,
    },
    /// Raise the level of `kraft.version` from 0, so that the voters can be changed (KIP-853). The result is an
    /// [`Effect::Upgraded`](crate::Effect::Upgraded).
    UpgradeKRaftVersion {
        /// An id that the driver chooses.
        id: u64,
        /// The epoch in which the caller made the decision.
        epoch: i32,
        /// The new level.
        level: i16,
        /// Only check whether it would succeed.
        validate_only: bool,
    },
    /// The state machine has written a snapshot with this id.
    SnapshotWritten(OffsetAndEpoch),
    /// Give up the leadership of this epoch, for example after a failure of the state machine.
    Resign {
        /// The epoch. If it is already over, nothing happens.
        epoch: i32,
    },
    /// Stop cleanly: a leader hands its leadership over first. Ends with
    /// [`Effect::ShutdownComplete`](crate::Effect::ShutdownComplete).
    Shutdown,
}

/// Why a request got no response.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SendError {
    /// There was no connection, or it ended.
    Disconnected,
    /// No response came within the request timeout.
    TimedOut,
    /// The peer does not know the API, or supports no version that can carry the request.
    UnsupportedVersion,
}
