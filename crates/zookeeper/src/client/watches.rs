//! The watches of a client. A server forgets them when the connection ends, so they are sent again on the
//! next one.

use std::collections::BTreeMap;

use tokio::sync::{mpsc, oneshot};

use super::error::Error;
use crate::jute::Writer;
use crate::tree::EventKind;
use crate::{path, request};

/// The size at which a SetWatches request is split, as in the Java client. A server disconnects above
/// `jute.maxbuffer`.
const SET_WATCHES_MAX_BYTES: usize = 128 << 10;

/// What a persistent watch reports.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AddWatchMode {
    /// All events of the znode.
    Persistent = 0,
    /// The creation, change and deletion of the znode and its descendants.
    PersistentRecursive = 1,
}

/// A change that a watch reports.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WatchedEvent {
    /// What has happened.
    pub kind: EventKind,
    /// The znode, relative to the chroot.
    pub path: String,
}

/// A watch that fires once.
#[derive(Debug)]
pub struct Watcher(oneshot::Receiver<WatchedEvent>);

impl Watcher {
    pub(super) fn new() -> (oneshot::Sender<WatchedEvent>, Self) {
        let (sender, receiver) = oneshot::channel();
        (sender, Self(receiver))
    }

    /// Waits for the event. Returns `None` if the client ends first.
    pub async fn changed(self) -> Option<WatchedEvent> {
        self.0.await.ok()
    }
}

/// The kind of a watch, and where its events go.
pub(super) enum Watch {
    Data(oneshot::Sender<WatchedEvent>),
    Exists(oneshot::Sender<WatchedEvent>),
    Children(oneshot::Sender<WatchedEvent>),
    Persistent(AddWatchMode, mpsc::UnboundedSender<WatchedEvent>),
}

impl Watch {
    fn has_receiver(&self) -> bool {
        match self {
            Self::Data(sender) | Self::Exists(sender) | Self::Children(sender) => !sender.is_closed(),
            Self::Persistent(_, sender) => !sender.is_closed(),
        }
    }

    fn matches(&self, kind: EventKind, is_from_descendant: bool) -> bool {
        match self {
            Self::Persistent(AddWatchMode::PersistentRecursive, _) => kind != EventKind::ChildrenChanged,
            _ if is_from_descendant => false,
            Self::Data(_) | Self::Exists(_) => kind != EventKind::ChildrenChanged,
            Self::Children(_) => matches!(kind, EventKind::ChildrenChanged | EventKind::Deleted),
            Self::Persistent(AddWatchMode::Persistent, _) => true,
        }
    }

    /// Delivers an event. Returns the watch if it stays set.
    fn fire(self, event: WatchedEvent) -> Option<Self> {
        match self {
            Self::Data(sender) | Self::Exists(sender) | Self::Children(sender) => {
                // The receiver may have been dropped.
                let _ = sender.send(event);
                None
            }
            Self::Persistent(_, ref sender) => sender.send(event).is_ok().then_some(self),
        }
    }

    /// Which of the five lists of a SetWatches2 request has this kind.
    fn list(&self) -> usize {
        match self {
            Self::Data(_) => 0,
            Self::Exists(_) => 1,
            Self::Children(_) => 2,
            Self::Persistent(AddWatchMode::Persistent, _) => 3,
            Self::Persistent(AddWatchMode::PersistentRecursive, _) => 4,
        }
    }
}

/// The watches that are set, by their path on the server.
#[derive(Default)]
pub(super) struct Watches(BTreeMap<String, Vec<Watch>>);

impl Watches {
    /// Adds the watch of a request, if a response with this result means that the server has set it.
    pub(super) fn add(&mut self, path: String, watch: Watch, result: Result<(), Error>) {
        let watch = match (watch, result) {
            // In SetWatches, an exists watch says that the znode was missing, and would fire at once.
            (Watch::Exists(sender), Ok(())) => Watch::Data(sender),
            (watch, Ok(())) | (watch @ Watch::Exists(_), Err(Error::NoNode)) => watch,
            (_, Err(_)) => return,
        };
        let watches = self.0.entry(path).or_default();
        watches.retain(Watch::has_receiver);
        watches.push(watch);
    }

    /// Delivers an event from the server.
    pub(super) fn fire(&mut self, kind: EventKind, path: &str, chroot: &str) {
        let event = WatchedEvent { kind, path: path::without_chroot(path, chroot).to_owned() };
        for watched in path::upwards(path) {
            let Some(watches) = self.0.get_mut(watched) else { continue };
            let matching = watches.extract_if(.., |watch| watch.matches(kind, watched != path));
            let persistent: Vec<_> = matching.filter_map(|watch| watch.fire(event.clone())).collect();
            watches.extend(persistent);
            if watches.is_empty() {
                self.0.remove(watched);
            }
        }
    }

    /// The opcodes and records that restore the watches. The server fires those whose znodes have changed
    /// after `last_zxid`.
    pub(super) fn restore_requests(&mut self, last_zxid: i64) -> Vec<(i32, Writer)> {
        self.0.retain(|_, watches| {
            watches.retain(Watch::has_receiver);
            !watches.is_empty()
        });
        let mut requests = Vec::new();
        let mut remaining = self.0.iter();
        while remaining.len() > 0 {
            let mut lists: [Vec<&str>; 5] = Default::default();
            let mut bytes = 0;
            while bytes < SET_WATCHES_MAX_BYTES
                && let Some((path, watches)) = remaining.next()
            {
                watches.iter().for_each(|watch| lists[watch.list()].push(path));
                bytes += watches.len() * (4 + path.len());
            }
            requests.push(set_watches(last_zxid, &lists));
        }
        requests
    }
}

fn set_watches(last_zxid: i64, lists: &[Vec<&str>]) -> (i32, Writer) {
    // Servers before 3.6 have neither persistent watches nor SetWatches2.
    let (one_time, persistent) = lists.split_at(3);
    let (opcode, lists) = if persistent.iter().all(Vec::is_empty) {
        (request::SET_WATCHES, one_time)
    } else {
        (request::SET_WATCHES_2, lists)
    };
    let mut record = Writer::new();
    record.long(last_zxid);
    for paths in lists {
        record.count(paths.len());
        for path in paths {
            record.string(path);
        }
    }
    (opcode, record)
}
