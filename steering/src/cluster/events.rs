//! Human-readable cluster events: metadata changes, node states, rules and other control API calls.
//!
//! Every node eventually applies each metadata change. The change is reported once, as the difference from the last
//! reported image.

use std::collections::VecDeque;

use hyper::Method;
use metadata::{MetadataDelta, MetadataImage};
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};

use super::Cluster;
use super::node_state::NodeState;
use super::route::Route;

/// The number of events that are kept.
const EVENTS: usize = 1000;
/// A longer text is cut.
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
struct Since {
    /// Matches entries whose `seq` is at least this value.
    since: Option<u64>,
}

pub(super) fn routes() -> Vec<Route> {
    vec![Route::new(
        (Method::GET, "/v1/events"),
        "List the latest 1,000 events",
        |cluster, query: Since| async move { Ok(cluster.events(query.since.unwrap_or(0))) },
    )]
}

#[derive(Default)]
pub(super) struct Events {
    newest: Mutex<VecDeque<Event>>,
    /// The last image whose changes were told, and the node that it is from.
    told: Mutex<Option<(i32, MetadataImage)>>,
}

fn next_seq(newest: &VecDeque<Event>) -> u64 {
    newest.back().map_or(0, |event| event.seq + 1)
}

impl Cluster {
    /// The events from this `seq` on.
    pub fn events(&self, since: u64) -> EventList {
        let newest = self.events.newest.lock();
        let events = newest.iter().filter(|event| event.seq >= since).cloned().collect();
        EventList { events, next: next_seq(&newest) }
    }

    /// Adds an event.
    pub fn note_event(&self, text: impl Into<String>) {
        let text = text.into();
        let text = text[..text.floor_char_boundary(TEXT_BYTES)].to_owned();
        let mut newest = self.events.newest.lock();
        let seq = next_seq(&newest);
        if newest.len() == EVENTS {
            newest.pop_front();
        }
        newest.push_back(Event { seq, time: net::wall_ms(), text });
        self.changed.notify_waiters();
    }

    /// A node is about to apply a change of the metadata.
    pub(super) fn hear(&self, node: i32, delta: &MetadataDelta) {
        let mut told = self.events.told.lock();
        let offset = |image: &MetadataImage| image.provenance.last_offset;
        let is_news = if self.setup.has_zookeeper {
            self.speaks_for_all(node, told.as_ref().map(|(teller, _)| *teller))
        } else {
            told.as_ref().is_none_or(|(_, image)| offset(image) < offset(delta.after()))
        };
        if !is_news {
            return;
        }
        let goes_on = |(teller, image): &(i32, MetadataImage)| {
            offset(image) == offset(delta.before()) && (*teller == node || !self.setup.has_zookeeper)
        };
        let last = told.replace((node, delta.after().clone())).filter(|last| !goes_on(last));
        let step = last.map(|(_, image)| MetadataDelta::between(image, delta.after().clone()));
        let step = step.as_ref().unwrap_or(delta);
        self.page.note(net::wall_ms(), step);
        page::told(step).into_iter().for_each(|(_, text)| self.note_event(text));
    }

    /// In ZooKeeper mode, the offsets of two nodes cannot be compared. The broker beside the controller misses nothing, so
    /// only it is heard. Without a controller, the last node that was heard goes on while it runs.
    fn speaks_for_all(&self, node: i32, last: Option<i32>) -> bool {
        let runs = |node| self.slot(node).is_ok_and(|slot| slot.state() == NodeState::Running);
        let speaker = self.controller().map(|slot| slot.id()).or(last.filter(|last| runs(*last)));
        speaker.map_or(runs(node), |speaker| speaker == node)
    }

    /// A node has a new state.
    pub(super) fn node_entered(&self, node: i32, state: NodeState) {
        let news = match state {
            NodeState::Running => "is running",
            NodeState::Frozen => "is frozen",
            NodeState::Killed => "was killed",
            NodeState::Stopped => "has stopped",
            NodeState::Starting => "is starting",
            NodeState::Failed => "has failed",
        };
        self.note_event(format!("Node {node} {news}"));
        if self.slots.iter().all(|slot| slot.state().is_down()) {
            // The nodes may come back with other files, and lower offsets.
            *self.events.told.lock() = None;
        }
    }
}
