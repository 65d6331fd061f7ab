//! The states of a node.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The state of a node. `starting` and `failed` are reported but cannot be set.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
pub enum NodeState {
    /// The node is serving clients.
    Running,
    /// The node is suspended, as after SIGSTOP. Its connections stay open, but it does not respond.
    Frozen,
    /// The node was stopped abruptly, as after kill -9.
    Killed,
    /// The node shut down gracefully, as after SIGTERM, moving its leaderships and closing its logs.
    Stopped,
    /// The node is starting up. This state cannot be set.
    Starting,
    /// The node exited because of an error. This state cannot be set.
    Failed,
}

impl NodeState {
    pub(super) fn is_down(self) -> bool {
        matches!(self, Self::Killed | Self::Stopped | Self::Failed)
    }
}
