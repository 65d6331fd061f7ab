//! The states of a node.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The state of a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
pub enum NodeState {
    /// It serves clients.
    Running,
    /// As after SIGSTOP: its connections stay open, and it says nothing.
    Frozen,
    /// As after kill -9.
    Killed,
    /// As after SIGTERM: it has handed over its leaderships and closed its logs.
    Stopped,
    /// It is on its way to `running`. This state cannot be set.
    Starting,
    /// It has ended by itself. This state cannot be set.
    Failed,
}

impl NodeState {
    pub(super) fn is_down(self) -> bool {
        matches!(self, Self::Killed | Self::Stopped | Self::Failed)
    }
}
