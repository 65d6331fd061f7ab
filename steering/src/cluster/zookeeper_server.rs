//! To be written.

use super::route::Route;

pub(super) fn routes() -> Vec<Route> {
    Vec::new()
}

impl super::Cluster {
    /// The persistent znodes, as ZooKeeper's own snapshot file. `None` without the built-in server.
    pub async fn saved_zookeeper(&self) -> Option<Vec<u8>> {
        None
    }

    /// Replaces all znodes, ends all sessions, and brings the server up. All nodes must be down. The zxid never goes back.
    pub async fn restore_zookeeper(&self, _snapshot: &[u8]) -> Result<(), crate::Problem> {
        Err(crate::Problem::conflict("the cluster has no built-in ZooKeeper"))
    }
}
