//! Request targets, and the error codes that mean a request reached the wrong node or a node that is not
//! ready.

use protocol::ErrorCode;

/// The node to which [`Client::call`](crate::Client::call) sends a request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Target<'a> {
    /// Any broker, or any controller if `bootstrap.controllers` is set.
    Any,
    /// The node with this id.
    Node(i32),
    /// The active controller, or a broker that forwards the request to it.
    Controller,
    /// The leader of a partition.
    Leader(&'a str, i32),
    /// The coordinator of a group.
    Group(&'a str),
    /// The coordinator of a transactional id.
    Transaction(&'a str),
}

impl Target<'_> {
    /// Whether this code means that the request must go to another node, or to the same one a little later.
    pub(crate) fn is_missed(self, code: ErrorCode) -> bool {
        match self {
            Target::Any | Target::Node(_) => false,
            Target::Controller => code == ErrorCode::NOT_CONTROLLER,
            Target::Leader(..) => is_elsewhere(code),
            Target::Group(_) | Target::Transaction(_) => matches!(
                code,
                ErrorCode::NOT_COORDINATOR
                    | ErrorCode::COORDINATOR_NOT_AVAILABLE
                    | ErrorCode::COORDINATOR_LOAD_IN_PROGRESS
            ),
        }
    }
}

/// Whether a partition's error code means that its leader has moved, or is not ready yet.
pub(crate) fn is_elsewhere(code: ErrorCode) -> bool {
    matches!(
        code,
        ErrorCode::NOT_LEADER_OR_FOLLOWER
            | ErrorCode::LEADER_NOT_AVAILABLE
            | ErrorCode::REPLICA_NOT_AVAILABLE
            | ErrorCode::OFFSET_NOT_AVAILABLE
            | ErrorCode::FENCED_LEADER_EPOCH
            | ErrorCode::UNKNOWN_LEADER_EPOCH
            | ErrorCode::KAFKA_STORAGE_ERROR
            | ErrorCode::UNKNOWN_TOPIC_OR_PARTITION
    )
}
