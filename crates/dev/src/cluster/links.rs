//! Injects network faults between a node and its clients, other nodes, or the built-in ZooKeeper server.
//!
//! A test sets the link states of each node and rack. This module translates them into the per-direction states in
//! [`net::dev::links`], which the connections consult.

pub(super) mod rack_checks;
pub(super) mod racks;
mod reads;

use std::collections::BTreeMap;
use std::sync::Arc;

use hyper::Method;
use net::dev::links::{Cut, Cuts, Network, Node, Way};
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

pub use self::racks::{RACK_DELAY_MAX, RackChange, RackLinkChange, RackLinkView, RackList, RackView};
pub use self::reads::{PartitionRead, RackConsumer, RackTraffic, ReadState};
use super::Cluster;
use super::nodes::NodePath;
use super::route::Route;
use crate::problem::Problem;

/// The state of a network link: `up`, `drop` (traffic stalls) or `refuse` (connections are closed). If several apply,
/// `refuse` overrides `drop`, which overrides `up`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Deserialize, Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub enum LinkState {
    /// Traffic flows normally.
    #[default]
    Up,
    /// Traffic stalls, as behind a firewall. It is delivered when the link is up again, unless the sender has given up.
    Drop,
    /// Existing and new connections are closed immediately.
    Refuse,
}

impl LinkState {
    /// The end of a sentence about a link.
    fn in_words(self) -> &'static str {
        match self {
            Self::Up => "is up",
            Self::Drop => "drops traffic",
            Self::Refuse => "refuses connections",
        }
    }
}

/// The state of a node's network links.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, ToSchema)]
pub struct LinkView {
    /// Traffic to and from Kafka clients. HTTP is never affected.
    pub clients: LinkState,
    /// Traffic to and from all other nodes and the built-in ZooKeeper server.
    pub nodes: LinkState,
    /// One-way faults, by destination node id. A fault affects everything sent there, including responses.
    #[schema(value_type = BTreeMap<String, LinkState>)]
    pub to: BTreeMap<i32, LinkState>,
}

impl LinkView {
    fn in_words(&self) -> String {
        let common = [("clients".to_owned(), self.clients), ("other nodes".to_owned(), self.nodes)];
        let one_way = self.to.iter().map(|(node, state)| (format!("node {node}"), *state));
        let links = common.into_iter().chain(one_way);
        Vec::from_iter(links.map(|(to, state)| format!("the link to {to} {}", state.in_words()))).join(", ")
    }
}

/// The network faults to inject or clear. Omitted fields are left unchanged.
#[derive(Clone, Debug, Default, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct LinkChange {
    /// Traffic to and from Kafka clients. HTTP is never affected.
    pub clients: Option<LinkState>,
    /// Traffic to and from all other nodes and the built-in ZooKeeper server.
    pub nodes: Option<LinkState>,
    /// One-way faults by destination node id. Replaces all of this node's earlier one-way faults.
    #[schema(value_type = Option<BTreeMap<String, LinkState>>)]
    pub to: Option<BTreeMap<i32, LinkState>>,
}

#[derive(Default)]
pub(super) struct Links {
    pub(super) network: Arc<Network>,
    link_states: Mutex<LinkStates>,
    reads: Arc<reads::Reads>,
}

/// The link states that a test has set.
#[derive(Default)]
struct LinkStates {
    /// The links of each node.
    nodes: BTreeMap<i32, LinkView>,
    /// The name and the link of each node's rack.
    racks: BTreeMap<i32, (String, LinkState)>,
}

impl Links {
    /// Returns the handle of a node in this cluster's network.
    pub(super) fn node(&self, id: i32) -> Node {
        Node { network: self.network.clone(), id }
    }

    fn of_rack(&self, name: &str) -> LinkState {
        let link_states = self.link_states.lock();
        link_states.racks.values().find(|(rack, _)| rack == name).map_or(LinkState::Up, |(_, link)| *link)
    }

    /// Whether a node has a fault on its link to all clients or to all nodes, or its rack is cut off.
    pub(super) fn is_cut_off(&self, node: i32) -> bool {
        let link_states = self.link_states.lock();
        let of_node = link_states.nodes.get(&node).map(|link| link.clients.max(link.nodes));
        of_node.max(link_states.racks.get(&node).map(|(_, link)| *link)).unwrap_or_default() != LinkState::Up
    }

    /// Whether the link between a node and its clients is up.
    pub(super) fn reaches_clients(&self, node: i32) -> bool {
        to_clients(&self.link_states.lock(), node) == LinkState::Up
    }

    /// Whether the link from a node to ZooKeeper is up.
    pub(super) fn reaches_zookeeper(&self, node: i32) -> bool {
        between(&self.link_states.lock(), node, None) == LinkState::Up
    }

    /// Whether the links between two nodes are up in both directions.
    pub(super) fn are_up(&self, from: i32, to: i32) -> bool {
        let link_states = self.link_states.lock();
        between(&link_states, from, Some(to)).max(between(&link_states, to, Some(from))) == LinkState::Up
    }
}

pub(super) fn routes() -> Vec<Route> {
    let mut routes = vec![
        Route::new(
            (Method::GET, "/v1/nodes/{node}/link"),
            "Get a node's network faults",
            |cluster, path: NodePath| async move { cluster.link(path.node) },
        ),
        Route::with_body(
            (Method::PUT, "/v1/nodes/{node}/link"),
            "Disconnect a node from clients or other nodes, or reconnect it",
            |cluster, path: NodePath, change: LinkChange| async move { cluster.set_link(path.node, change).await },
        ),
    ];
    routes.extend(racks::routes());
    routes
}

impl Cluster {
    /// Returns the link states of a node.
    pub fn link(&self, node: i32) -> Result<LinkView, Problem> {
        self.slot(node)?;
        Ok(self.links.link_states.lock().nodes.get(&node).cloned().unwrap_or_default())
    }

    /// Injects or clears network faults of a node. They apply to existing and new connections, and survive a restart of the node.
    ///
    /// If the change restores a link between nodes, this waits until the brokers' metadata lists the reconnected nodes again.
    pub async fn set_link(&self, node: i32, change: LinkChange) -> Result<LinkView, Problem> {
        let before = self.link(node)?;
        let link = self.change_link(node, change)?;
        let is_whole_again = before.nodes != LinkState::Up && link.nodes == LinkState::Up;
        if is_whole_again || before.to.keys().any(|other| !link.to.contains_key(other)) {
            self.wait_for_returns().await;
        }
        Ok(link)
    }

    fn change_link(&self, node: i32, change: LinkChange) -> Result<LinkView, Problem> {
        for other in change.to.iter().flat_map(BTreeMap::keys) {
            let field = format!("to.{other}");
            self.slot(*other).map_err(|problem| Problem::not_found(&field, problem.detail))?;
            if *other == node {
                return Err(Problem::invalid(&field, "a node has no link to itself"));
            }
        }

        let mut link_states = self.links.link_states.lock();
        let link = link_states.nodes.entry(node).or_default();
        link.clients = change.clients.unwrap_or(link.clients);
        link.nodes = change.nodes.unwrap_or(link.nodes);
        if let Some(to) = change.to {
            link.to = to.into_iter().filter(|(_, state)| *state != LinkState::Up).collect();
        }
        let link = link.clone();
        if link != LinkView::default() {
            self.links.network.record_fault();
        }

        self.apply_links(&link_states);
        self.note_event(format!("Node {node}: {}", link.in_words()));
        Ok(link)
    }

    fn change_rack_link(&self, rack: &str, nodes: &[i32], link: LinkState) {
        let mut link_states = self.links.link_states.lock();
        link_states.racks.extend(nodes.iter().map(|node| (*node, (rack.to_owned(), link))));
        if link != LinkState::Up {
            self.links.network.record_fault();
        }

        self.apply_links(&link_states);
        self.note_event(format!("The link of rack {rack} {}", link.in_words()));
    }

    /// A link between two nodes depends on the link states of both, so this recomputes the blocked directions
    /// for the whole network.
    fn apply_links(&self, link_states: &LinkStates) {
        let nodes: Vec<i32> = self.slots.iter().map(|slot| slot.id()).collect();
        self.links.network.set(cuts(link_states, &nodes, &self.listening_ports()));
    }

    /// Clears all network faults, and restores the racks of the start.
    pub fn reset_links(&self) {
        let mut link_states = self.links.link_states.lock();
        *link_states = LinkStates::default();
        self.reset_racks();
        self.links.network.set(Cuts::new());
        self.changed.notify_waiters();
    }

    /// Returns each listening port with the id of its node, or with `None` for ZooKeeper.
    fn listening_ports(&self) -> Vec<(u16, Option<i32>)> {
        let mut ports: Vec<_> = self.zookeeper.port().map(|port| (port, None)).into_iter().collect();
        for slot in &self.slots {
            ports.extend(slot.ports.lock().iter().map(|port| (port.address.port(), Some(slot.id()))));
        }
        ports
    }
}

/// Returns the state of the traffic from one node to another, or to ZooKeeper if `to` is `None`. A node can always reach itself.
fn between(link_states: &LinkStates, from: i32, to: Option<i32>) -> LinkState {
    let of_all = |node| link_states.nodes.get(&node).map(|link: &LinkView| link.nodes);
    let one_way = to.and_then(|to| link_states.nodes.get(&from)?.to.get(&to).copied());
    let of_nodes = [of_all(from), to.and_then(of_all), one_way].into_iter().flatten();

    // The nodes of a rack that is cut off still reach each other.
    let racks = [Some(from), to].map(|node| link_states.racks.get(&node?));
    let of_racks = racks.into_iter().flatten().map(|(_, link)| *link).filter(|_| racks[0] != racks[1]);

    of_nodes.chain(of_racks).max().filter(|_| to != Some(from)).unwrap_or_default()
}

fn to_clients(link_states: &LinkStates, node: i32) -> LinkState {
    let of_node = link_states.nodes.get(&node).map(|link| link.clients);
    let of_rack = link_states.racks.get(&node).map(|(_, link)| *link);
    of_node.max(of_rack).unwrap_or_default()
}

fn cuts(link_states: &LinkStates, nodes: &[i32], ports: &[(u16, Option<i32>)]) -> Cuts {
    let mut ways = Vec::new();
    for &node in nodes {
        ways.push(((node, Way::Clients), to_clients(link_states, node)));

        for &(port, owner) in ports {
            let out = between(link_states, node, owner);
            let back = owner.map_or(out, |owner| between(link_states, owner, Some(node)));
            ways.extend([((node, Way::Requests(port)), out), ((node, Way::Responses(port)), back)]);
        }
    }
    let cut = |(way, state)| match state {
        LinkState::Up => None,
        LinkState::Drop => Some((way, Cut::Drop)),
        LinkState::Refuse => Some((way, Cut::Refuse)),
    };
    ways.into_iter().filter_map(cut).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn cut_by(link: LinkView) -> Vec<(i32, Way)> {
        let ports = [(10, Some(1)), (20, Some(2)), (30, Some(3)), (99, None)];
        let link_states = LinkStates { nodes: BTreeMap::from([(2, link)]), ..LinkStates::default() };
        cuts(&link_states, &[1, 2, 3], &ports).into_keys().collect()
    }

    #[test]
    fn nodes_of_a_rack_that_is_cut_off_reach_only_each_other() {
        let racks = [1, 3].map(|node| (node, ("a".to_owned(), LinkState::Drop))).into();
        let link_states = LinkStates { racks, ..LinkStates::default() };
        let is_up = |from, to| between(&link_states, from, to) == LinkState::Up;

        assert!(is_up(1, Some(3)) && is_up(2, Some(4)) && is_up(2, None));
        assert!(!is_up(1, Some(2)) && !is_up(2, Some(3)) && !is_up(1, None));
        let clients = cuts(&link_states, &[1, 2, 3, 4], &[]).into_keys();
        assert!(clients.eq([(1, Way::Clients), (3, Way::Clients)]));
    }

    /// It drops both the requests and the responses that one node sends to the other.
    #[test]
    fn one_way_fault_drops_traffic_in_one_direction_only() {
        let link = LinkView { to: BTreeMap::from([(3, LinkState::Drop)]), ..LinkView::default() };
        assert_eq!(cut_by(link), [(2, Way::Requests(30)), (3, Way::Responses(20))]);
    }

    #[test]
    fn a_node_that_is_cut_off_reaches_only_itself() {
        let both = |node, port| [(node, Way::Requests(port)), (node, Way::Responses(port))];
        let mut expected = [both(1, 20), both(2, 10), both(2, 30), both(2, 99), both(3, 20)].concat();
        expected.sort_unstable();
        assert_eq!(cut_by(LinkView { nodes: LinkState::Refuse, ..LinkView::default() }), expected);
    }
}
