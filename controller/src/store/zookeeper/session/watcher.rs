//! The znodes that the controller watches, because tools and brokers may change them.
//!
//! A watch fires once, so each read of a watched znode sets it again. Nothing falls between the two. Other znodes have no
//! watch: whoever changes them creates a notification.

#![cfg_attr(
    not(feature = "simulation"),
    expect(unreachable_pub, reason = "the simulation answers the reads")
)]

use std::collections::{BTreeMap, BTreeSet};

use metadata::zookeeper::znode::ZnodeKind;
use metadata::zookeeper::{Op, Znode};

/// The folders whose children are themselves metadata or admin requests.
const MEMBERS: [&str; 4] =
    ["/brokers/ids", "/brokers/topics", "/admin/delete_topics", "/log_dir_event_notification"];

/// The folders with notifications. Each names something to read again.
pub(crate) const NOTIFICATIONS: [&str; 4] = [
    "/config/changes",
    "/kafka-acl-changes",
    "/kafka-acl-extended-changes",
    "/delegation_token/token_changes",
];

/// Something to read.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Target {
    /// The data of the znode at this path.
    Data(String),
    /// The names of its children.
    Children(String),
}

/// The result of a read.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Found {
    /// The znode; `None` if it does not exist.
    Data(Option<Znode>),
    /// The names; none if the folder does not exist.
    Children(Vec<String>),
}

/// When a read sets a watch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Watch {
    /// Never.
    No,
    /// If the znode exists.
    IfThere,
    /// Also for a znode that somebody may create.
    Always,
}

/// One read.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ZnodeRead {
    /// The path of the znode.
    pub path: String,
    /// Whether the names of its children are read, not its data.
    pub at_children: bool,
    /// Whether a watch is set.
    pub watch: Watch,
}

/// The result of one read.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ReadResult {
    /// The znode, if there is one.
    pub znode: Option<Znode>,
    /// The session that owns the ephemeral znode; 0 for none.
    pub owner: i64,
    /// The names of its children, if they were read.
    pub names: Vec<String>,
}

impl Watch {
    /// Whether a read with this result has set the watch.
    pub(crate) fn is_set(self, seen: &ReadResult) -> bool {
        self == Self::Always || self == Self::IfThere && seen.znode.is_some()
    }
}

impl Target {
    /// The data or the children of a znode.
    pub(crate) fn new(path: &str, at_children: bool) -> Self {
        if at_children { Self::Children(path.to_owned()) } else { Self::Data(path.to_owned()) }
    }

    /// The read of this. With `may_watch`, it sets the watch that this needs.
    pub(crate) fn look(&self, may_watch: bool) -> ZnodeRead {
        let at_children = matches!(self, Self::Children(_));
        let watch = match may_watch {
            true if self.is_awaited() || at_children && self.is_watched() => Watch::Always,
            true if self.is_watched() => Watch::IfThere,
            _ => Watch::No,
        };
        ZnodeRead { path: self.path().to_owned(), at_children, watch }
    }

    /// What a read of this has found.
    pub(crate) fn found(&self, seen: ReadResult) -> Found {
        match self {
            Self::Data(_) => Found::Data(seen.znode),
            Self::Children(_) => Found::Children(seen.names),
        }
    }

    pub(crate) fn path(&self) -> &str {
        match self {
            Self::Data(path) | Self::Children(path) => path,
        }
    }

    /// Whether this is data that exists before anybody reads it.
    pub(crate) fn is_plain(&self) -> bool {
        matches!(self, Self::Data(_)) && !self.is_awaited()
    }

    /// Whether the watch must fire also when the znode is created.
    pub(crate) fn is_awaited(&self) -> bool {
        match self {
            Self::Data(path) => {
                matches!(ZnodeKind::of(path), ZnodeKind::ReassignPartitions | ZnodeKind::PreferredElection)
            }
            Self::Children(_) => false,
        }
    }

    /// Whether a read sets a watch.
    pub(crate) fn is_watched(&self) -> bool {
        match self {
            Self::Data(path) => matches!(ZnodeKind::of(path), ZnodeKind::Broker(_) | ZnodeKind::Topic(_)),
            Self::Children(folder) => MEMBERS.iter().chain(&NOTIFICATIONS).any(|watched| watched == folder),
        }
    }
}

impl Found {
    /// The znode, if there is one.
    pub(crate) fn data(&self) -> Option<&Znode> {
        match self {
            Self::Data(znode) => znode.as_ref(),
            Self::Children(_) => None,
        }
    }
}

/// Whether the multis change what was read.
pub(crate) fn is_overwritten(target: &Target, multis: &[Vec<Op>]) -> bool {
    multis.iter().flatten().any(|op| match (op, target) {
        (Op::Check { .. }, _) | (Op::Set { .. }, Target::Children(_)) => false,
        (_, Target::Data(path)) => op.path() == path,
        (_, Target::Children(folder)) => {
            op.path().rsplit_once('/').is_some_and(|(parent, _)| parent == folder)
        }
    })
}

/// The notifications that this node has taken note of.
#[derive(Clone, Debug, Default)]
pub(crate) struct Notifications(BTreeMap<String, BTreeSet<String>>);

impl Notifications {
    /// The names in `folder` that a reader must look at: in a folder of notifications only the new ones.
    pub(crate) fn unread<'a>(&mut self, folder: &str, names: &'a [String]) -> Vec<&'a str> {
        let all = names.iter().map(String::as_str);
        if !NOTIFICATIONS.contains(&folder) {
            return all.collect();
        }
        let seen = self.0.insert(folder.to_owned(), names.iter().cloned().collect()).unwrap_or_default();
        all.filter(|name| !seen.contains(*name)).collect()
    }
}

/// When this node has seen each notification first. Whoever writes one leaves it there for all others.
#[derive(Debug, Default)]
pub(crate) struct NotificationAges(BTreeMap<String, i64>);

impl NotificationAges {
    /// How long a notification stays, as in Apache Kafka. A node that has missed it for longer reads everything again.
    const RETENTION_MS: i64 = 15 * 60 * 1000;

    /// The paths to delete, of the notifications that are in `folder` now.
    pub(crate) fn outdated(&mut self, folder: &str, names: &[String], now_ms: i64) -> Vec<String> {
        let paths: BTreeSet<String> = names.iter().map(|name| format!("{folder}/{name}")).collect();
        let is_of_folder = |path: &str| path.rsplit_once('/').is_some_and(|(parent, _)| parent == folder);
        self.0.retain(|path, _| !is_of_folder(path) || paths.contains(path));
        let mut outdated = Vec::new();
        for path in paths {
            let since_ms = *self.0.entry(path.clone()).or_insert(now_ms);
            if now_ms - since_ms > Self::RETENTION_MS {
                outdated.push(path);
            }
        }
        outdated
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::*;

    #[test]
    fn a_notification_is_read_once() {
        let mut notifications = Notifications::default();
        let names = ["a".to_owned(), "b".to_owned()];
        assert_eq!(notifications.unread(NOTIFICATIONS[0], &names[..1]), ["a"]);
        assert_eq!(notifications.unread(NOTIFICATIONS[0], &names), ["b"]);
        assert_eq!(notifications.unread(MEMBERS[0], &names), ["a", "b"]);
        assert_eq!(notifications.unread(MEMBERS[0], &names), ["a", "b"], "a broker may have restarted");
    }

    #[test]
    fn a_notification_stays_for_a_quarter_of_an_hour() {
        let mut age = NotificationAges::default();
        let names = ["a".to_owned(), "b".to_owned()];
        let mut outdated = |names: &[String], minute: i64| age.outdated("/changes", names, minute * 60_000);
        assert!(outdated(&names[..1], 0).is_empty());
        assert!(outdated(&names, 15).is_empty());
        assert_eq!(outdated(&names, 16), ["/changes/a"]);
        assert_eq!(outdated(&names[1..], 31), ["/changes/b"]);
        assert!(outdated(&names[..1], 32).is_empty(), "this one is new");
    }

    #[test]
    fn a_write_replaces_what_was_read_before() {
        let is_overwritten = |target: Target, op: Op| is_overwritten(&target, &[vec![op]]);
        let create = || Op::Create { path: "/brokers/topics/t".into(), data: Bytes::new() };
        let set = || Op::Set { path: "/brokers/topics/t".into(), data: Bytes::new(), version: None };
        assert!(is_overwritten(Target::Children("/brokers/topics".into()), create()));
        assert!(!is_overwritten(Target::Children("/brokers/topics".into()), set()));
        assert!(is_overwritten(Target::Data("/brokers/topics/t".into()), set()));
        assert!(!is_overwritten(Target::Data("/brokers/topics/u".into()), set()));
    }
}
