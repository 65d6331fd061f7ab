//! The racks of a cluster: the distance between them, the clients that are in them, and cutting one off.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use hyper::Method;
use net::dev::links::{Distance, Racks};
use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};

use super::LinkState;
use super::reads::{RackConsumer, RackTraffic};
use crate::cluster::Cluster;
use crate::cluster::node_state::NodeState;
use crate::cluster::route::{NoParameters, Route};
use crate::cluster::slot::Slot;
use crate::duration::Span;
use crate::problem::{Problem, unknown};

/// The longest one-way delay between two racks.
pub const RACK_DELAY_MAX: Duration = Duration::from_millis(500);
/// How much more delay than at startup the timeouts of the nodes leave room for.
const DELAY_MARGIN: Duration = Duration::from_millis(50);
/// The lowest rate between two racks, in bytes per second. Below it, heartbeats alone could fill the link.
const RATE_MIN: u64 = 10_000;
/// The lowest rate at which a follower fetches a batch of the default maximum size before it is out of sync.
const RATE_STEADY: u64 = 2 * 1024 * 1024;
/// The maximum number of client patterns of a rack, and the maximum length of each.
const CLIENTS_MAX: usize = 100;
const PATTERN_BYTES_MAX: usize = 255;

/// The racks, and the traffic between them.
#[derive(Clone, Debug, Serialize, ToSchema)]
#[non_exhaustive]
pub struct RackList {
    /// The racks that have brokers.
    pub racks: Vec<RackView>,
    /// The link between each two racks.
    pub links: Vec<RackLinkView>,
    /// What the brokers have sent to followers and consumers since the start or the last reset.
    pub traffic: Vec<RackTraffic>,
    /// The replicas from which the consumers read.
    pub consumers: Vec<RackConsumer>,
    /// Whether `consumers` is incomplete, because it has reached its limit.
    pub truncated: bool,
}

/// A rack.
#[derive(Clone, Debug, Serialize, ToSchema)]
#[non_exhaustive]
pub struct RackView {
    /// `broker.rack`.
    pub name: String,
    /// The ids of its nodes.
    pub nodes: Vec<i32>,
    /// The traffic between its nodes and all other nodes, clients and the built-in ZooKeeper server.
    pub link: LinkState,
    /// The client ids that are placed in this rack.
    pub clients: Vec<String>,
    /// Explains why a change may not have the intended effect. It appears only in the response to that change.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub warning: Option<String>,
}

/// A change to a rack. Omitted fields are left unchanged.
#[derive(Clone, Debug, Default, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct RackChange {
    /// The traffic between its nodes and all other nodes, clients and the built-in ZooKeeper server.
    pub link: Option<LinkState>,
    /// The client ids to place in this rack, instead of the earlier ones. A trailing `*` matches a prefix.
    pub clients: Option<Vec<String>>,
}

/// The link between two racks.
#[derive(Clone, Debug, Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct RackLinkView {
    /// The names of the two racks.
    #[schema(value_type = Vec<String>)]
    pub between: [String; 2],
    /// The one-way delay.
    pub delay: Span,
    /// The rate in each direction, which all connections share, or 0 for no limit.
    pub bytes_per_second: u64,
    /// Explains why a change may not have the intended effect. It appears only in the response to that change.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub warning: Option<String>,
}

/// A change to the link between two racks. Omitted fields are left unchanged.
#[derive(Clone, Debug, Default, Deserialize, ToSchema)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
#[non_exhaustive]
pub struct RackLinkChange {
    /// The one-way delay, up to 500 ms.
    pub delay: Option<Span>,
    /// The rate in each direction, which all connections share: at least 10,000, or 0 for no limit.
    pub bytes_per_second: Option<u64>,
}

#[derive(Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
struct RackPath {
    /// The name of the rack.
    rack: String,
}

#[derive(Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
struct RackLinkPath {
    /// The name of a rack.
    rack: String,
    /// The name of the other rack.
    other: String,
}

pub(super) fn routes() -> Vec<Route> {
    vec![
        Route::new(
            (Method::GET, "/v1/racks"),
            "Get the racks, the traffic between them, and the replicas that consumers read from",
            |cluster, _: NoParameters| async move { Ok(cluster.racks()) },
        ),
        Route::with_body(
            (Method::PUT, "/v1/racks/{rack}"),
            "Cut a rack off, reconnect it, or place clients in it",
            |cluster, path: RackPath, change: RackChange| async move {
                cluster.set_rack(&path.rack, change).await
            },
        ),
        Route::with_body(
            (Method::PUT, "/v1/racks/{rack}/links/{other}"),
            "Set the delay and the rate between two racks",
            |cluster, path: RackLinkPath, change: RackLinkChange| async move {
                cluster.set_rack_link(&path.rack, &path.other, &change)
            },
        ),
    ]
}

impl Cluster {
    /// Tells the network of the racks in the setup.
    pub(in crate::cluster) fn add_racks(&self) {
        if !self.setup.racks.is_empty() {
            let racks = Racks::new(self.setup.racks.clone(), self.setup.rack_delay);
            self.links.network.add_racks(racks, self.runtime.clone());
        }
    }

    /// Returns the racks, the traffic between them, and the replicas that consumers read from.
    pub fn racks(&self) -> RackList {
        let racks = self.links.network.racks();
        let names = names_of(&racks);
        let pairs =
            names.iter().flat_map(|one| names.range::<&str, _>(one..).skip(1).map(move |other| (one, other)));

        let (consumers, truncated) = self.links.reads.consumers(
            &racks,
            &self.available_nodes(),
            self.newest_metadata().ok().as_deref(),
        );
        RackList {
            racks: names.iter().map(|name| self.rack_view(&racks, name)).collect(),
            links: pairs.map(|(one, other)| link_view(&racks, one, other)).collect(),
            traffic: self.links.reads.traffic(&racks),
            consumers,
            truncated,
        }
    }

    /// Cuts a rack off, reconnects it, or places clients in it. After a reconnection, this waits until the
    /// brokers' metadata lists the rack's nodes again.
    pub async fn set_rack(&self, name: &str, change: RackChange) -> Result<RackView, Problem> {
        let racks = self.racks_with("rack", name)?;
        let before = self.rack_view(&racks, name);
        if let Some(patterns) = &change.clients {
            self.links.network.change_racks(|racks| place_clients(racks, name, patterns))?;
            self.note_event(match patterns.as_slice() {
                [] => format!("No clients are placed in rack {name}"),
                placed => format!("The clients in rack {name} are {}", placed.join(", ")),
            });
        }

        let mut warning = None;
        if let Some(link) = change.link {
            self.change_rack_link(name, &before.nodes, link);
            if link != LinkState::Up {
                warning = self.lost_quorum(&racks, name);
            } else if before.link != LinkState::Up {
                self.wait_for_returns().await;
            }
        }
        Ok(RackView { warning, ..self.rack_view(&self.links.network.racks(), name) })
    }

    /// Sets the delay and the rate between two racks, in both directions. It also applies to open connections.
    pub fn set_rack_link(
        &self,
        one: &str,
        other: &str,
        change: &RackLinkChange,
    ) -> Result<RackLinkView, Problem> {
        self.racks_with("rack", one)?;
        self.racks_with("other", other)?;
        if one == other {
            return Err(Problem::invalid("other", "a rack has no link to itself"));
        }
        if change.delay.is_some_and(|delay| delay.0 > RACK_DELAY_MAX) {
            return Err(Problem::invalid("delay", format!("the delay must not exceed {RACK_DELAY_MAX:?}")));
        }
        if change.bytes_per_second.is_some_and(|rate| (1..RATE_MIN).contains(&rate)) {
            let why = format!("the rate must be at least {RATE_MIN}, or 0 for no limit");
            return Err(Problem::invalid("bytesPerSecond", why));
        }

        let (view, at_startup) = self.links.network.change_racks(|racks| {
            let before = racks.between(one, other);
            let delay = change.delay.map_or(before.delay, |delay| delay.0);
            let bytes_per_second = change.bytes_per_second.unwrap_or(before.bytes_per_second);
            racks.set_between(one, other, Distance { delay, bytes_per_second });
            (link_view(racks, one, other), racks.delay)
        });
        let delay = humantime::format_duration(view.delay.0);
        let limit = match view.bytes_per_second {
            0 => "no rate limit".to_owned(),
            rate => format!("a limit of {rate} bytes per second"),
        };
        self.note_event(format!(
            "The link between racks {one} and {other} has a delay of {delay} and {limit}"
        ));

        Ok(RackLinkView { warning: timeout_warning(&view, at_startup), ..view })
    }

    /// Restores the distances of the start, and forgets the placed clients and the traffic.
    pub(super) fn reset_racks(&self) {
        self.links.network.change_racks(|racks| *racks = Racks::new(racks.nodes.clone(), racks.delay));
        self.links.reads.clear();
    }

    /// Explains why no leader can be elected without this rack. Returns `None` if elections can go on.
    pub(super) fn lost_quorum(&self, racks: &Racks, lost: &str) -> Option<String> {
        let available = self.available_nodes();
        let is_elsewhere = |slot: &Slot| racks.nodes.get(&slot.id()).is_none_or(|rack| rack != lost);
        if self.could_elect(|slot| is_elsewhere(slot) && available.contains(&slot.id())) {
            return None;
        }

        Some(match self.could_elect(is_elsewhere) || self.setup.has_zookeeper {
            true => format!(
                "without rack {lost} no leaders can be elected, because a controller or ZooKeeper is already down or cut off"
            ),
            false => format!(
                "rack {lost} has a majority of the controllers, so no leaders can be elected without it. Use \
                 --controllers 3 with three racks"
            ),
        })
    }

    /// Returns the nodes that are running, and are cut off neither from the other nodes nor from clients.
    pub(super) fn available_nodes(&self) -> BTreeSet<i32> {
        let running =
            self.slots.iter().filter(|slot| slot.state() == NodeState::Running).map(|slot| slot.id());
        running.filter(|id| !self.links.is_cut_off(*id)).collect()
    }

    /// Returns the racks if `name` is one of them.
    fn racks_with(&self, field: &str, name: &str) -> Result<Arc<Racks>, Problem> {
        let racks = self.links.network.racks();
        match names_of(&racks) {
            names if names.contains(name) => Ok(racks.clone()),
            names if names.is_empty() => Err(Problem::not_found(field, NO_RACKS)),
            names => Err(Problem::not_found(field, unknown(name, "not the rack of any broker", names))),
        }
    }

    fn rack_view(&self, racks: &Racks, name: &str) -> RackView {
        let nodes = racks.nodes.iter().filter(|(_, rack)| *rack == name).map(|(id, _)| *id);
        let clients =
            racks.clients.iter().filter(|(_, rack)| *rack == name).map(|(pattern, _)| pattern.clone());
        RackView {
            name: name.to_owned(),
            nodes: nodes.collect(),
            link: self.links.of_rack(name),
            clients: clients.collect(),
            warning: None,
        }
    }
}

/// The reason for rejecting a request about racks in a cluster that has none.
pub(in crate::cluster) const NO_RACKS: &str = "the cluster has no racks. Start it with --racks";

pub(super) fn names_of(racks: &Racks) -> BTreeSet<&str> {
    racks.nodes.values().map(String::as_str).collect()
}

fn link_view(racks: &Racks, one: &str, other: &str) -> RackLinkView {
    let Distance { delay, bytes_per_second } = racks.between(one, other);
    RackLinkView {
        between: [one, other].map(str::to_owned),
        delay: Span(delay),
        bytes_per_second,
        warning: None,
    }
}

/// Explains why the short timeouts of `dev` may be too short for a link, if they are.
fn timeout_warning(link: &RackLinkView, delay_at_startup: Duration) -> Option<String> {
    if link.delay.0 > delay_at_startup + DELAY_MARGIN {
        return Some(format!(
            "the timeouts of the nodes are set for a shorter delay, so replicas may leave the ISR and leaders \
             may move. To avoid that, start the cluster with --rack-delay {}",
            humantime::format_duration(link.delay.0)
        ));
    }

    (1..RATE_STEADY).contains(&link.bytes_per_second).then(|| {
        "a follower leaves the ISR if a fetch takes longer than replica.lag.time.max.ms, which dev shortens to \
         about a second. For Kafka's default, start the cluster with --override replica.lag.time.max.ms=30000"
            .to_owned()
    })
}

/// Replaces the client patterns of a rack. A pattern that another rack had moves to this one.
fn place_clients(racks: &mut Racks, rack: &str, patterns: &[String]) -> Result<(), Problem> {
    if patterns.len() > CLIENTS_MAX {
        return Err(Problem::invalid("clients", format!("a rack can have up to {CLIENTS_MAX} client ids")));
    }
    if patterns.iter().any(|pattern| !(1..=PATTERN_BYTES_MAX).contains(&pattern.len())) {
        return Err(Problem::invalid(
            "clients",
            format!("a client id must have 1 to {PATTERN_BYTES_MAX} bytes"),
        ));
    }

    racks.clients.retain(|_, placed| placed != rack);
    racks.clients.extend(patterns.iter().map(|pattern| (pattern.clone(), rack.to_owned())));
    Ok(())
}
