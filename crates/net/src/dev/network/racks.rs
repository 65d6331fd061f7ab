//! Which rack each node and client of an in-process cluster is in, and how far apart the racks are. It does
//! no IO.

use std::collections::BTreeMap;
use std::time::Duration;

/// What separates two racks. Both values hold for each direction.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Distance {
    /// The one-way delay.
    pub delay: Duration,
    /// The rate that all connections share, or 0 for no limit.
    pub bytes_per_second: u64,
}

/// Who has opened a connection to a node.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Peer {
    /// A node of the same cluster.
    Node(i32),
    /// A Kafka client.
    Client {
        /// `client.id`.
        id: String,
        /// `client.rack`, if the client has sent it on this connection.
        rack: Option<String>,
    },
}

/// The racks of a cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Racks {
    /// The rack of each node.
    pub nodes: BTreeMap<i32, String>,
    /// Maps a client id, or a prefix followed by `*`, to the rack of those clients.
    pub clients: BTreeMap<String, String>,
    /// The delay between two racks that have no entry in `distances`.
    pub delay: Duration,
    /// Keyed by the two names in ascending order.
    distances: BTreeMap<[String; 2], Distance>,
}

impl Racks {
    /// Creates racks that are all `delay` apart.
    pub fn new(nodes: BTreeMap<i32, String>, delay: Duration) -> Self {
        Self { nodes, delay, ..Self::default() }
    }

    /// Returns the rack that a peer is in.
    pub fn of<'a>(&'a self, peer: &'a Peer) -> Option<&'a str> {
        match peer {
            Peer::Node(id) => self.nodes.get(id).map(String::as_str),
            Peer::Client { id, rack } => self.of_client_id(id).or(rack.as_deref()),
        }
    }

    /// Returns the rack of the most specific pattern that matches a client id.
    fn of_client_id(&self, id: &str) -> Option<&str> {
        let by_prefix = self.clients.iter().filter_map(|(pattern, rack)| {
            let prefix = pattern.strip_suffix('*')?;
            id.starts_with(prefix).then_some((prefix.len(), rack))
        });
        self.clients.get(id).or_else(|| Some(by_prefix.max()?.1)).map(String::as_str)
    }

    /// Returns the distance between two racks.
    pub fn between(&self, one: &str, other: &str) -> Distance {
        if one == other {
            return Distance::default();
        }
        let configured = self.distances.get(&pair(one, other)).copied();
        configured.unwrap_or(Distance { delay: self.delay, bytes_per_second: 0 })
    }

    /// Sets the distance between two racks.
    pub fn set_between(&mut self, one: &str, other: &str, distance: Distance) {
        self.distances.insert(pair(one, other), distance);
    }

    /// Returns the racks of `node` and of `peer`, and their distance. Returns `None` if nothing separates
    /// them, which includes a peer that is in no rack.
    pub fn path<'a>(&'a self, node: i32, peer: &'a Peer) -> Option<([&'a str; 2], Distance)> {
        let (own, other) = (self.nodes.get(&node)?.as_str(), self.of(peer)?);
        let distance = self.between(own, other);
        (distance != Distance::default()).then_some(([own, other], distance))
    }
}

fn pair(one: &str, other: &str) -> [String; 2] {
    [one.min(other), one.max(other)].map(str::to_owned)
}

#[cfg(test)]
mod tests {
    use super::*;

    const DELAY: Duration = Duration::from_millis(20);

    fn racks() -> Racks {
        Racks::new([(1, "a"), (2, "b"), (3, "a")].map(|(id, rack)| (id, rack.to_owned())).into(), DELAY)
    }

    fn client(id: &str, rack: Option<&str>) -> Peer {
        Peer::Client { id: id.to_owned(), rack: rack.map(str::to_owned) }
    }

    #[test]
    fn only_a_peer_in_another_rack_is_at_a_distance() {
        let delay_to = |peer: Peer| racks().path(1, &peer).map(|(_, distance)| distance.delay);
        assert_eq!(delay_to(Peer::Node(2)), Some(DELAY));
        assert_eq!(delay_to(client("app", Some("rack-without-brokers"))), Some(DELAY));
        for near in [Peer::Node(1), Peer::Node(3), client("app", Some("a")), client("app", None)] {
            assert_eq!(delay_to(near), None);
        }
    }

    #[test]
    fn most_specific_client_pattern_wins_and_overrides_client_rack() {
        let mut racks = racks();
        let patterns = [("*", "c"), ("billing*", "a"), ("billing", "b")];
        racks.clients = patterns.map(|(pattern, rack)| (pattern.to_owned(), rack.to_owned())).into();

        for (id, rack) in [("billing", "b"), ("billing-1", "a"), ("other", "c")] {
            assert_eq!(racks.of(&client(id, Some("claimed"))), Some(rack));
        }
    }

    #[test]
    fn distance_of_a_pair_holds_in_both_directions() {
        let (mut racks, slow) = (racks(), Distance { delay: Duration::ZERO, bytes_per_second: 10_000 });
        racks.set_between("b", "a", slow);
        assert_eq!([racks.between("a", "b"), racks.between("b", "a")], [slow; 2]);
        assert_eq!(racks.between("a", "c").delay, DELAY);
    }
}
