//! Human-readable cluster events: metadata changes, node states, group membership, rules and other control
//! API calls.
//!
//! Every node eventually applies each metadata change, but the change must produce its events only once.
//! Events therefore describe the difference from the last metadata image that any node reported.

mod membership;
mod subscriptions;

use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;

use broker::BrokerService;
use broker::group::{ChangeCause, GroupChange, GroupObserver};
use broker::reads::{GROUPS_TOPIC, partition_of_id};
use broker::request_log::RequestLog;
use hyper::Method;
use metadata::{MetadataDelta, MetadataImage};
use net::dev::links::{Node, Way};
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};

pub(super) use self::subscriptions::Subscriptions;
use super::Cluster;
use super::node_state::NodeState;
use super::route::Route;
use super::slot::Slot;

/// The number of events that are kept.
const MAX_EVENTS: usize = 1000;
/// The maximum length of an event's text, in bytes. Longer texts are truncated.
const TEXT_BYTES: usize = 2048;

/// A cluster event, such as a leader change.
#[derive(Clone, Debug, Serialize, ToSchema)]
pub struct Event {
    /// The sequence number, which increases by one per event.
    pub seq: u64,
    /// The timestamp in milliseconds since the Unix epoch.
    pub time: i64,
    /// A human-readable description. The wording may change between releases.
    pub text: String,
    /// The group id, if the event is about a group.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub group: Option<String>,
    /// The kind of group event. It is `joined` or `left` for a member, and `rebalance` when a rebalance starts. It is `offsets` if this API set the group's offsets, and `deleted` if this API deleted the group.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub kind: Option<&'static str>,
}

/// A list of recent events.
#[derive(Clone, Debug, Serialize, ToSchema)]
pub struct EventList {
    /// The events, oldest first.
    pub events: Vec<Event>,
    /// Pass this value as `since` to get only newer entries.
    pub next: u64,
}

#[derive(Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
struct EventFilter {
    /// Matches entries whose `seq` is at least this value.
    since: Option<u64>,
    /// Matches the events of this group.
    group: Option<String>,
}

pub(super) fn routes() -> Vec<Route> {
    vec![Route::new(
        (Method::GET, "/v1/events"),
        "List the latest 1,000 events",
        |cluster, filter: EventFilter| async move {
            let mut list = cluster.events(filter.since.unwrap_or(0));
            list.events.retain(|event| filter.group.is_none() || event.group == filter.group);
            Ok(list)
        },
    )]
}

#[derive(Default)]
pub(super) struct Events {
    newest: Arc<Mutex<Ring>>,
    pub(super) subscriptions: Arc<Mutex<Subscriptions>>,
    /// The last metadata image whose changes were reported, and the node that it came from.
    last_reported: Arc<Mutex<Option<(i32, MetadataImage)>>>,
}

#[derive(Default)]
struct Ring {
    events: VecDeque<Event>,
    next: u64,
    is_muted: bool,
    /// The nodes that began to start while events were muted. Their "is running" event is dropped too, even if it comes after unmuting.
    muted_starts: BTreeSet<i32>,
}

impl Ring {
    fn push(&mut self, text: &str, group: Option<&str>, kind: Option<&'static str>) {
        if self.is_muted {
            return;
        }
        let cut = |text: &str| text[..text.floor_char_boundary(TEXT_BYTES)].to_owned();
        if self.events.len() == MAX_EVENTS {
            self.events.pop_front();
        }
        let (seq, time) = (self.next, net::wall_ms());
        self.events.push_back(Event { seq, time, text: cut(text), group: group.map(cut), kind });
        self.next += 1;
    }
}

struct Observer {
    newest: Arc<Mutex<Ring>>,
    subscriptions: Arc<Mutex<Subscriptions>>,
    request_log: Arc<RequestLog>,
    node: Node,
    last_reported: Arc<Mutex<Option<(i32, MetadataImage)>>>,
}

impl Observer {
    /// Whether this node is cut off from clients, and another one has taken over the group. It may not know
    /// that, and then expires its own copies of the members.
    fn is_replaced(&self, group: &str) -> bool {
        let coordinator = || {
            let last_reported = self.last_reported.lock();
            let offsets = last_reported.as_ref()?.1.topics.by_name(GROUPS_TOPIC)?;
            offsets.partition(partition_of_id(group, offsets.partitions.len()))?.leader()
        };
        self.node.is_cut(Way::Clients) && coordinator().is_some_and(|id| id != self.node.id)
    }
}

impl GroupObserver for Observer {
    fn changed(&self, group: &str, changes: &[GroupChange<'_>], cause: ChangeCause<'_>, topics: Vec<String>) {
        if self.is_replaced(group) {
            return;
        }

        self.subscriptions.lock().record(group, changes, topics);
        for (kind, text) in membership::describe(group, changes, cause) {
            self.newest.lock().push(&text, Some(group), Some(kind));
        }
    }

    fn next_request(&self) -> u64 {
        self.request_log.next_seq()
    }
}

impl Cluster {
    /// Returns the events whose `seq` is at least `since`.
    pub fn events(&self, since: u64) -> EventList {
        let newest = self.events.newest.lock();
        let events = newest.events.iter().filter(|event| event.seq >= since).cloned().collect();
        EventList { events, next: newest.next }
    }

    /// Adds an event.
    pub fn note_event(&self, text: impl Into<String>) {
        self.change_with_event(|| Some(text.into()));
    }

    /// Makes a change, and adds the event that `change` returns. Both happen under the lock of the events, so
    /// whoever has seen the change also finds its event.
    pub(super) fn change_with_event(&self, change: impl FnOnce() -> Option<String>) {
        let mut newest = self.events.newest.lock();
        if let Some(text) = change() {
            newest.push(&text, None, None);
        }
        drop(newest);

        self.changed.notify_waiters();
    }

    pub(super) fn record_group_event(&self, group: &str, kind: &'static str, text: &str) {
        self.events.newest.lock().push(text, Some(group), Some(kind));
        self.changed.notify_waiters();
    }

    /// Mutes or unmutes events. Muting removes all stored events, and drops new ones until unmuting. Sequence numbers are not reused.
    pub fn mute_events(&self, is_muted: bool) {
        let mut newest = self.events.newest.lock();
        newest.is_muted = is_muted;
        if is_muted {
            newest.events.clear();
        }
    }

    /// Returns the topics that departed members of a group subscribed to. Only members that left after the group's latest join count.
    pub(super) fn former_topics(&self, group: &str) -> BTreeSet<String> {
        self.events.subscriptions.lock().former(group)
    }

    /// Removes a topic from [`Self::former_topics`].
    pub(super) fn forget_former_topic(&self, group: &str, topic: &str) {
        self.events.subscriptions.lock().forget_former(group, topic);
    }

    /// Turns the joins, leaves and rebalances at a broker into events.
    pub(super) fn observe_groups(&self, node: i32, broker: &BrokerService) {
        broker.observe_groups(Arc::new(Observer {
            newest: self.events.newest.clone(),
            subscriptions: self.events.subscriptions.clone(),
            request_log: self.request_log.clone(),
            node: self.links.node(node),
            last_reported: self.events.last_reported.clone(),
        }));
    }

    /// Turns a metadata change that `node` is about to apply into events, unless another node has already reported it.
    pub(super) fn hear(&self, node: i32, delta: &MetadataDelta) {
        let mut last_reported = self.events.last_reported.lock();

        let offset = |image: &MetadataImage| image.provenance.last_offset;
        let is_new = if self.setup.has_zookeeper {
            self.is_reporter(node, last_reported.as_ref().map(|(reporter, _)| *reporter))
        } else {
            last_reported.as_ref().is_none_or(|(_, image)| offset(image) < offset(delta.after()))
        };
        if !is_new {
            return;
        }

        // If this delta does not start at the last reported image, compute the difference from that image
        // instead, so that no change is skipped or reported twice.
        let is_contiguous = |(reporter, image): &(i32, MetadataImage)| {
            offset(image) == offset(delta.before()) && (*reporter == node || !self.setup.has_zookeeper)
        };
        let last = last_reported.replace((node, delta.after().clone())).filter(|last| !is_contiguous(last));
        if self.events.newest.lock().is_muted {
            return;
        }
        let step = last.map(|(_, image)| MetadataDelta::between(image, delta.after().clone()));
        let step = step.as_ref().unwrap_or(delta);
        dashboard::events_of(step).into_iter().for_each(|(_, text)| self.note_event(text));
    }

    /// Returns whether `node` is the reporter: the one node whose metadata changes become events. ZooKeeper mode needs a single reporter, because the metadata offsets of different nodes cannot be compared.
    ///
    /// The reporter is the controller's node, because its broker misses no change. Without a controller, the previous reporter (`last`) continues while it is running, and after that any running node can take over.
    fn is_reporter(&self, node: i32, last: Option<i32>) -> bool {
        let runs = |node| self.slot(node).is_ok_and(|slot| slot.state() == NodeState::Running);
        let reporter = self.controller().map(|slot| slot.id()).or(last.filter(|last| runs(*last)));
        reporter.map_or(runs(node), |reporter| reporter == node)
    }

    /// Sets the state of a node, and reports it if it is new.
    pub(super) fn enter_state(&self, slot: &Slot, state: NodeState) {
        let description = match state {
            NodeState::Running => "is running",
            NodeState::Frozen => "is frozen",
            NodeState::Killed => "was killed",
            NodeState::Stopped => "has stopped",
            NodeState::Starting => "is starting",
            NodeState::Failed => "has failed",
        };

        // Lock the events first, so that whoever has seen the state also finds its event.
        let mut newest = self.events.newest.lock();
        if slot.state.send_replace(state) == state {
            return;
        }

        // If the node began to start while events were muted, as during a reset, omit its "is running" event
        // too.
        let node = slot.id();
        if !(newest.muted_starts.remove(&node) && state == NodeState::Running) {
            newest.push(&format!("Node {node} {description}"), None, None);
        }
        if newest.is_muted && state == NodeState::Starting {
            newest.muted_starts.insert(node);
        }
        drop(newest);

        if self.slots.iter().all(|slot| slot.state().is_down()) {
            // Forget the last reported image. The nodes may restart with different files and lower metadata
            // offsets, and their changes would then look as if they had already been reported.
            *self.events.last_reported.lock() = None;
        }
        self.changed.notify_waiters();
    }
}
