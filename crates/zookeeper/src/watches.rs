//! Watches: which client wants to hear of which nodes. They belong to a connection. A client that connects
//! again sets its watches again.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use crate::path;
use crate::tree::{Event, EventKind};

/// Names a connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub(crate) struct ConnectionId(pub(crate) u64);

/// The kinds of watches. A connection can have each kind on a path, and they do not touch each other.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[repr(u8)]
pub(crate) enum WatchKind {
    /// One event when the node is created, changed or deleted.
    Data = 1,
    /// One event when the node gets or loses a child, or is deleted.
    Children = 2,
    /// All events of the node.
    Persistent = 4,
    /// All events of the node and of its descendants, except that children have changed.
    Recursive = 8,
}

/// The kinds of one connection on one path, as a sum.
type Kinds = u8;

/// All watches.
#[derive(Debug, Default)]
pub(crate) struct Watches {
    paths: HashMap<String, BTreeMap<ConnectionId, Kinds>>,
    connections: HashMap<ConnectionId, BTreeSet<String>>,
    /// The number of recursive watches. If there is none, an event does not look at the ancestors of its
    /// node.
    recursive: usize,
}

impl Watches {
    /// Adds a watch.
    pub(crate) fn add(&mut self, connection: ConnectionId, path: &str, kind: WatchKind) {
        let kinds = self.paths.entry(path.to_owned()).or_default().entry(connection).or_default();
        if kind == WatchKind::Recursive && *kinds & WatchKind::Recursive as Kinds == 0 {
            self.recursive += 1;
        }
        *kinds |= kind as Kinds;
        self.connections.entry(connection).or_default().insert(path.to_owned());
    }

    /// Whether the connection has a watch of this kind, or any, on the path.
    pub(crate) fn has(&self, connection: ConnectionId, path: &str, kind: Option<WatchKind>) -> bool {
        let kinds = self.paths.get(path).and_then(|watchers| watchers.get(&connection)).copied().unwrap_or(0);
        kinds & kind.map_or(Kinds::MAX, |kind| kind as Kinds) != 0
    }

    /// Removes the watch of this kind, or all, from the path.
    pub(crate) fn remove(&mut self, connection: ConnectionId, path: &str, kind: Option<WatchKind>) {
        self.take(connection, path, kind.map_or(Kinds::MAX, |kind| kind as Kinds));
    }

    fn take(&mut self, connection: ConnectionId, path: &str, taken: Kinds) {
        let Some(watchers) = self.paths.get_mut(path) else { return };
        let Some(kinds) = watchers.get_mut(&connection) else { return };
        if *kinds & taken & WatchKind::Recursive as Kinds != 0 {
            self.recursive -= 1;
        }
        *kinds &= !taken;
        if *kinds != 0 {
            return;
        }
        watchers.remove(&connection);
        if watchers.is_empty() {
            self.paths.remove(path);
        }
        if let Some(own) = self.connections.get_mut(&connection) {
            own.remove(path);
            if own.is_empty() {
                self.connections.remove(&connection);
            }
        }
    }

    /// Forgets a connection.
    pub(crate) fn forget(&mut self, connection: ConnectionId) {
        for path in self.connections.get(&connection).cloned().unwrap_or_default() {
            self.take(connection, &path, Kinds::MAX);
        }
    }

    /// The connections that must hear of an event. Each is in the list once. This removes their one-shot
    /// watches.
    pub(crate) fn fire(&mut self, event: &Event) -> Vec<ConnectionId> {
        let data = WatchKind::Data as Kinds;
        let children = WatchKind::Children as Kinds;
        let once = match event.kind {
            EventKind::Created | EventKind::DataChanged => data,
            EventKind::Deleted => data | children,
            EventKind::ChildrenChanged => children,
        };
        let mut heard = BTreeSet::new();
        let mut watch = |path: &str, triggered: Kinds| {
            let watchers = self.paths.get(path).into_iter().flatten();
            heard.extend(
                watchers.filter(|(_, kinds)| **kinds & triggered != 0).map(|(connection, _)| *connection),
            );
        };
        watch(&event.path, once | WatchKind::Persistent as Kinds);
        if self.recursive > 0 && event.kind != EventKind::ChildrenChanged {
            path::upwards(&event.path).for_each(|path| watch(path, WatchKind::Recursive as Kinds));
        }
        for connection in &heard {
            self.take(*connection, &event.path, once);
        }
        heard.into_iter().collect()
    }

    /// The watched paths of each connection.
    pub(crate) fn by_connection(&self) -> impl Iterator<Item = (ConnectionId, &BTreeSet<String>)> {
        self.connections.iter().map(|(connection, paths)| (*connection, paths))
    }

    /// The connections that watch each path.
    pub(crate) fn by_path(
        &self,
    ) -> impl ExactSizeIterator<Item = (&str, impl Iterator<Item = ConnectionId>)> {
        self.paths.iter().map(|(path, watchers)| (path.as_str(), watchers.keys().copied()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const A: ConnectionId = ConnectionId(1);
    const B: ConnectionId = ConnectionId(2);

    fn event(kind: EventKind, path: &str) -> Event {
        Event { kind, path: path.to_owned(), acl: [].into() }
    }

    #[test]
    fn watch_fires_only_once() {
        let mut watches = Watches::default();
        watches.add(A, "/n", WatchKind::Data);
        watches.add(A, "/n", WatchKind::Children);
        assert_eq!(watches.fire(&event(EventKind::ChildrenChanged, "/n")), [A]);
        assert_eq!(watches.fire(&event(EventKind::ChildrenChanged, "/n")), []);
        assert_eq!(watches.fire(&event(EventKind::Deleted, "/n")), [A]);
        assert_eq!(watches.fire(&event(EventKind::Deleted, "/n")), []);
        assert!(watches.paths.is_empty() && watches.connections.is_empty());
    }

    #[test]
    fn recursive_watch_fires_for_all_descendants() {
        let mut watches = Watches::default();
        watches.add(A, "/", WatchKind::Recursive);
        watches.add(B, "/n", WatchKind::Recursive);
        watches.add(B, "/n", WatchKind::Data);
        assert_eq!(watches.fire(&event(EventKind::DataChanged, "/n")), [A, B]);
        assert_eq!(watches.fire(&event(EventKind::Created, "/n/x")), [A, B]);
        assert_eq!(watches.fire(&event(EventKind::ChildrenChanged, "/n")), []);
        assert!(!watches.has(B, "/n", Some(WatchKind::Data)) && watches.has(B, "/n", None));
        watches.forget(B);
        assert_eq!(watches.fire(&event(EventKind::Deleted, "/n")), [A]);
        watches.forget(A);
        assert_eq!((watches.recursive, watches.paths.len()), (0, 0));
    }
}
