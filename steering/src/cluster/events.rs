//! To be written.

use super::route::Route;

pub(super) fn routes() -> Vec<Route> {
    Vec::new()
}

#[derive(Default)]
pub(super) struct Events {}

impl super::Cluster {
    /// A node is about to apply a change of the metadata.
    pub(super) fn hear(&self, node: i32, delta: &metadata::MetadataDelta) {
        if self.setup.nodes.first().is_some_and(|(first, _)| *first == node) {
            self.page.note(net::wall_ms(), delta);
        }
    }

    /// A node has a new state.
    pub(super) fn node_entered(&self, _node: i32, _state: super::NodeState) {}
}
