//! The errors that a group member may get: those that the Java consumer recovers from, and those that say
//! that its group is gone or its instance id is taken. The consumer throws any other error to the
//! application, even one that is retriable in other responses.

use protocol::ErrorCode;

use crate::cluster::client::{self, Attempt};
use crate::invariants::cluster::groups::GROUP;

const IN_ALL_RESPONSES: [ErrorCode; 5] = [
    ErrorCode::NONE,
    ErrorCode::COORDINATOR_NOT_AVAILABLE,
    ErrorCode::NOT_COORDINATOR,
    ErrorCode::UNKNOWN_MEMBER_ID,
    ErrorCode::FENCED_INSTANCE_ID,
];

#[derive(Clone, Copy, Debug)]
pub(super) enum Api {
    JoinGroup,
    SyncGroup,
    Heartbeat,
    ConsumerGroupHeartbeat,
}

impl Api {
    /// Like [`client::check`], but an unexpected error is a violation.
    pub(super) fn check(self, error_code: i16) -> Attempt<()> {
        let error = ErrorCode(error_code);
        assert!(
            IN_ALL_RESPONSES.contains(&error) || self.expected_errors().contains(&error),
            "{self:?} for {GROUP} fails with {error:?}, which stops a Java consumer"
        );
        client::check(error_code)
    }

    fn expected_errors(self) -> &'static [ErrorCode] {
        match self {
            Self::JoinGroup => &[
                ErrorCode::COORDINATOR_LOAD_IN_PROGRESS,
                ErrorCode::MEMBER_ID_REQUIRED,
                ErrorCode::REBALANCE_IN_PROGRESS,
            ],
            Self::SyncGroup | Self::Heartbeat => {
                &[ErrorCode::ILLEGAL_GENERATION, ErrorCode::REBALANCE_IN_PROGRESS]
            }
            Self::ConsumerGroupHeartbeat => &[
                ErrorCode::COORDINATOR_LOAD_IN_PROGRESS,
                ErrorCode::FENCED_MEMBER_EPOCH,
                ErrorCode::GROUP_ID_NOT_FOUND,
                ErrorCode::UNRELEASED_INSTANCE_ID,
            ],
        }
    }
}
