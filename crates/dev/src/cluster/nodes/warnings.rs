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
        Some(format!("No leaders can be elected{}.", self.why_no_elections()?))
    }

    /// Whether the nodes that clients reach can have a controller.
    pub(in crate::cluster) fn can_elect(&self) -> bool {
        self.why_no_elections().is_none()
    }

    fn why_no_elections(&self) -> Option<String> {
        let mut serving = Vec::from_iter(self.running_nodes().filter(|id| !self.is_isolated(*id)));
        if serving.is_empty() {
            serving.extend(self.running_nodes());
        }

        // To a node that is cut off itself, all others seem to be.
        let witness = *serving.iter().min_by_key(|id| self.links.is_cut_off(**id))?;
        if self.setup.has_zookeeper {
            let is_reached = serving.iter().any(|id| self.links.reaches_zookeeper(*id));
            return match (self.zookeeper.is_down(), is_reached) {
                (true, _) => Some(", because ZooKeeper is down".to_owned()),
                (false, false) => Some(", because the nodes are cut off from ZooKeeper".to_owned()),
                (false, true) => None,
            };
        }

        let hindrance = |node: i32, voter: &Slot| match voter.state() {
            NodeState::Frozen => Some("frozen"),
            state if state.is_down() => Some("down"),
            _ => (!self.links.are_up(node, voter.id())).then_some("cut off"),
        };
        if serving.iter().any(|node| self.could_elect(|voter| hindrance(*node, voter).is_none())) {
            return None;
        }

        let voters = self.slots.iter().take(self.setup.controllers);
        let causes =
            voters.filter_map(|voter| Some(format!("node {} is {}", voter.id(), hindrance(witness, voter)?)));
        let needed = match self.setup.controllers {
            1 => "the only controller".to_owned(),
            all => format!("a majority of the {all} controllers"),
        };
        Some(format!(" without {needed}: {}", Vec::from_iter(causes).join(", ")))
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
