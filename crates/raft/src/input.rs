//! The input of a step: the events that a driver reports to the node.

use bytes::Bytes;

use crate::message::{Request, Response};
use crate::replica::OffsetAndEpoch;

/// One event for [`Node::step`](crate::Node::step).
#[derive(Debug, Clone)]
pub enum Input {
    /// Time has passed, and nothing else has happened. The driver sends this input at `next_deadline`.
    Tick,
    /// A request from a peer, a broker or an admin client. The response is an
    /// [`Effect::Reply`](crate::Effect::Reply) with the same id, in this step or later.
    Request {
        /// Chosen by the driver. It must be unique among the requests that have no response yet.
        id: u64,
        /// The name of the listener that received the request. The response has the leader's
        /// endpoint for this listener.
        listener: String,
        /// The request.
        request: Request,
    },
    /// The result of an [`Effect::Send`](crate::Effect::Send). Late and duplicate results are ignored.
    Response {
        /// The id from the `Send` effect.
        id: u64,
        /// The response of the peer, or an error.
        result: Result<Response, SendError>,
    },
    /// A part of the response to an [`Effect::Send`](crate::Effect::Send) has arrived, so its timeout starts
    /// again.
    Receiving {
        /// The id from the `Send` effect.
        id: u64,
    },
    /// Append records as the leader of `epoch`. Either all or none of them are appended, with one flush.
    Append {
        /// An id that the driver chooses. [`Effect::Appended`](crate::Effect::Appended) returns it.
        id: u64,
        /// The epoch in which the caller generated the records. The append is rejected if that epoch has
        /// ended.
        epoch: i32,
        /// The values of the records (framed metadata records). Each inner list becomes one atomic batch.
        batches: Vec<Vec<Bytes>>,
    },
    /// Raise the level of `kraft.version` from 0, so that the voters can be changed (KIP-853). The result is
    /// an [`Effect::Upgraded`](crate::Effect::Upgraded).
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
        /// The epoch to resign from. Nothing happens if it has already ended.
        epoch: i32,
    },
    /// Shut down gracefully, resigning first if this node is the leader. Ends with
    /// [`Effect::ShutdownComplete`](crate::Effect::ShutdownComplete).
    Shutdown,
}

/// Why a request got no response.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SendError {
    /// The connection could not be established, or was closed.
    Disconnected,
    /// The peer's address refuses connections, and the caller has reason to think that its process has ended.
    Refused,
    /// No response came within the request timeout.
    TimedOut,
    /// The peer does not support the API, or any version of it that can express the request.
    UnsupportedVersion,
}
