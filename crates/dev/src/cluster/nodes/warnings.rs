//! What keeps the cluster as a whole from working. It is derived from the present states of the nodes and
//! their links, so it holds exactly as long as its cause.

use crate::cluster::Cluster;
use crate::cluster::node_state::NodeState;
use crate::cluster::slot::Slot;

impl Cluster {
    /// Returns a sentence for each warning.
    pub(super) fn warnings(&self) -> Vec<String> {
        self.election_warning().into_iter().chain(self.view_warning()).collect()
    }

    /// Whether clients reach neither this node nor any running node that it is linked to.
    pub(in crate::cluster) fn is_isolated(&self, node: i32) -> bool {
        let passes_on = |other: i32| self.links.reaches_clients(other) && self.links.are_up(node, other);
        !self.links.reaches_clients(node) && !self.running_nodes().any(passes_on)
    }

    fn running_nodes(&self) -> impl Iterator<Item = i32> {
        self.slots.iter().filter(|slot| slot.state() == NodeState::Running).map(|slot| slot.id())
    }

    fn election_warning(&self) -> Option<String> {
        let serving = Vec::from_iter(self.running_nodes().filter(|id| !self.is_isolated(*id)));
        let first = *serving.first()?;
        let hindrance = |node: i32, voter: &Slot| match voter.state() {
            NodeState::Frozen => Some("frozen"),
            state if state.is_down() => Some("down"),
            _ => (!self.links.are_up(node, voter.id())).then_some("cut off"),
        };
        if serving.iter().any(|node| self.could_elect(|voter| hindrance(*node, voter).is_none())) {
            return None;
        }
        if self.setup.has_zookeeper {
            return Some("No leaders can be elected, because ZooKeeper is down.".to_owned());
        }

        let voters = self.slots.iter().take(self.setup.controllers);
        let causes =
            voters.filter_map(|voter| Some(format!("node {} is {}", voter.id(), hindrance(first, voter)?)));
        let needed = match self.setup.controllers {
            1 => "the only controller".to_owned(),
            all => format!("a majority of the {all} controllers"),
        };
        Some(format!("No leaders can be elected without {needed}: {}.", Vec::from_iter(causes).join(", ")))
    }

    fn view_warning(&self) -> Option<String> {
        let (shown, _) = self.newest_node().ok()?;
        let apart = self.running_nodes().filter(|id| !self.links.are_up(shown, *id));
        let apart = Vec::from_iter(apart.map(|id| format!("node {id}"))).join(" and ");
        (!apart.is_empty()).then(|| {
            format!("Leaders and replicas are shown as node {shown} sees them. It is cut off from {apart}, whose view may differ.")
        })
    }
}
