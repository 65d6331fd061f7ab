//! The znodes that the controller watches, because tools and brokers may change them.
//!
//! A ZooKeeper watch fires only once. Each read of a watched znode therefore sets the watch again, so that no
//! change is missed.
//!
//! Configurations, ACLs and delegation tokens are not watched directly. Whoever changes one of them also
//! creates a notification znode, and the controller watches for new notifications.

use std::collections::{BTreeMap, BTreeSet};

use metadata::zookeeper::znode::ZnodeKind;
use metadata::zookeeper::{Op, Znode};

/// The znodes whose children are metadata or admin requests.
const MEMBERS: [&str; 4] =
    ["/brokers/ids", "/brokers/topics", "/admin/delete_topics", "/log_dir_event_notification"];

/// The znodes whose children are notifications. Each notification names a znode to read again.
pub(crate) const NOTIFICATIONS: [&str; 4] = [
    "/config/changes",
    "/kafka-acl-changes",
    "/kafka-acl-extended-changes",
    "/delegation_token/token_changes",
];

/// The target of a read or a watch.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Target {
    /// The data of the znode at this path.
    Data(String),
    /// The names of the children of the znode at this path.
    Children(String),
}

/// The result of a read.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Found {
    /// The znode; `None` if it does not exist.
    Data(Option<Znode>),
    /// The names of the children; empty if the znode does not exist.
    Children(Vec<String>),
}

/// The condition under which a read also sets a watch on the znode.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Watch {
    /// The read never sets a watch.
    No,
    /// The read sets a watch only if the znode exists.
    IfThere,
    /// The read sets a watch even if the znode does not exist yet.
    Always,
}

/// A request to read the data or the children of one znode.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ZnodeRead {
    /// The path of the znode.
    pub(crate) path: String,
    /// Whether to read the names of its children instead of its data.
    pub(crate) at_children: bool,
    /// Whether a watch is set.
    pub(crate) watch: Watch,
}

/// The result of one read.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct ReadResult {
    /// The znode, if there is one.
    pub(crate) znode: Option<Znode>,
    /// The session that owns the znode; 0 if it is not ephemeral.
    pub(crate) owner: i64,
    /// The names of its children, if they were read.
    pub(crate) names: Vec<String>,
}

impl Watch {
    /// Whether a read with this result has set the watch.
    pub(crate) fn is_set(self, result: &ReadResult) -> bool {
        self == Self::Always || self == Self::IfThere && result.znode.is_some()
    }
}

impl Target {
    /// The data or the children of a znode.
    pub(crate) fn new(path: &str, at_children: bool) -> Self {
        if at_children { Self::Children(path.to_owned()) } else { Self::Data(path.to_owned()) }
    }

    /// Builds the read for this target. If `may_watch` is true and the target is one that the controller
    /// watches, the read also sets a watch.
    pub(crate) fn look(&self, may_watch: bool) -> ZnodeRead {
        let at_children = matches!(self, Self::Children(_));
        let watch = if !may_watch {
            Watch::No
        } else if self.is_awaited() || (at_children && self.is_watched()) {
            Watch::Always
        } else if self.is_watched() {
            Watch::IfThere
        } else {
            Watch::No
        };
        ZnodeRead { path: self.path().to_owned(), at_children, watch }
    }

    /// Extracts the data or the child names from a read result, depending on the kind of this target.
    pub(crate) fn found(&self, result: ReadResult) -> Found {
        match self {
            Self::Data(_) => Found::Data(result.znode),
            Self::Children(_) => Found::Children(result.names),
        }
    }

    pub(crate) fn path(&self) -> &str {
        match self {
            Self::Data(path) | Self::Children(path) => path,
        }
    }

    /// Whether this target may be read in one batch with other targets. That is true for the data of a znode,
    /// except for admin znodes. It is never true for a list of children.
    pub(crate) fn is_plain(&self) -> bool {
        matches!(self, Self::Data(_)) && !self.is_awaited()
    }

    /// Whether this target is an admin znode that exists only while a request is pending, such as a request
    /// for a reassignment. The controller must watch for the creation of such a znode.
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
            Self::Children(parent) => MEMBERS.iter().chain(&NOTIFICATIONS).any(|watched| watched == parent),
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

/// Whether the multis would change the result of reading `target`.
pub(crate) fn is_overwritten(target: &Target, multis: &[Vec<Op>]) -> bool {
    multis.iter().flatten().any(|op| match (op, target) {
        (Op::Check { .. }, _) | (Op::Set { .. }, Target::Children(_)) => false,
        (_, Target::Data(path)) => op.path() == path,
        (_, Target::Children(parent_path)) => {
            op.path().rsplit_once('/').is_some_and(|(parent, _)| parent == parent_path)
        }
    })
}

/// The notifications that this node has already processed.
#[derive(Clone, Debug, Default)]
pub(crate) struct Notifications(BTreeMap<String, BTreeSet<String>>);

impl Notifications {
    /// Given the current children `names` of the znode `parent`, returns those that need to be read. If
    /// the children are change notifications, only the ones that are new since the previous call are
    /// returned. Otherwise all names are returned.
    pub(crate) fn unread<'a>(&mut self, parent: &str, names: &'a [String]) -> Vec<&'a str> {
        let all = names.iter().map(String::as_str);
        if !NOTIFICATIONS.contains(&parent) {
            return all.collect();
        }

        let known = self.0.insert(parent.to_owned(), names.iter().cloned().collect()).unwrap_or_default();
        all.filter(|name| !known.contains(*name)).collect()
    }
}

/// When this node first saw each notification znode. A notification is not deleted when it is read, because
/// other nodes must read it too. The controller deletes it once it is old enough.
#[derive(Debug, Default)]
pub(crate) struct NotificationAges(BTreeMap<String, i64>);

impl NotificationAges {
    /// How long a change notification znode is kept, as in Apache Kafka. A node that was disconnected for
    /// longer does not miss changes, because it reloads everything.
    const RETENTION_MS: i64 = 15 * 60 * 1000;

    /// Takes the current notifications in `parent_path`, and returns the paths of those that have expired.
    pub(crate) fn outdated(&mut self, parent_path: &str, names: &[String], now_ms: i64) -> Vec<String> {
        let paths: BTreeSet<String> = names.iter().map(|name| format!("{parent_path}/{name}")).collect();
        let is_parent = |path: &str| path.rsplit_once('/').is_some_and(|(parent, _)| parent == parent_path);
        self.0.retain(|path, _| !is_parent(path) || paths.contains(path));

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
    fn change_notification_znode_is_read_only_when_it_is_first_listed() {
        let mut notifications = Notifications::default();
        let names = ["a".to_owned(), "b".to_owned()];
        assert_eq!(notifications.unread(NOTIFICATIONS[0], &names[..1]), ["a"]);
        assert_eq!(notifications.unread(NOTIFICATIONS[0], &names), ["b"]);
        assert_eq!(notifications.unread(MEMBERS[0], &names), ["a", "b"]);
        assert_eq!(notifications.unread(MEMBERS[0], &names), ["a", "b"], "a broker may have restarted");
    }

    #[test]
    fn change_notification_znode_expires_15_minutes_after_it_is_first_seen() {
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
    fn pending_write_invalidates_only_the_reads_that_it_affects() {
        let is_overwritten = |target: Target, op: Op| is_overwritten(&target, &[vec![op]]);
        let create = || Op::Create { path: "/brokers/topics/t".into(), data: Bytes::new() };
        let set = || Op::Set { path: "/brokers/topics/t".into(), data: Bytes::new(), version: None };
        assert!(is_overwritten(Target::Children("/brokers/topics".into()), create()));
        assert!(!is_overwritten(Target::Children("/brokers/topics".into()), set()));
        assert!(is_overwritten(Target::Data("/brokers/topics/t".into()), set()));
        assert!(!is_overwritten(Target::Data("/brokers/topics/u".into()), set()));
    }
}
