//! The tree of znodes. It applies transactions and returns their events. It knows nothing of requests.
//!
//! A copy of a tree costs nothing, because copies share their nodes. So a multi works on a copy, and a
//! snapshot is written from one.

mod quota;

use std::sync::Arc;

use bytes::Bytes;
use imbl::{OrdMap, OrdSet};

use crate::acl::{self, Acl};
use crate::jute::{Malformed, Reader, Writer};
use crate::path;
use crate::transaction::{Create, Lifetime};

/// What clients hear of a change.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[repr(i32)]
pub enum EventKind {
    /// A node was created.
    Created = 1,
    /// A node was deleted.
    Deleted = 2,
    /// The data of a node was changed.
    DataChanged = 3,
    /// A node has one child more or less.
    ChildrenChanged = 4,
}

impl EventKind {
    pub(crate) fn from_code(code: i32) -> Option<Self> {
        let all = [Self::Created, Self::Deleted, Self::DataChanged, Self::ChildrenChanged];
        all.into_iter().find(|kind| *kind as i32 == code)
    }
}

/// A change of one node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Event {
    /// What has happened.
    pub(crate) kind: EventKind,
    /// The node.
    pub(crate) path: String,
    /// The ACL of the node. A client that may not read the node does not get the event.
    pub(crate) acl: Arc<[Acl]>,
}

/// What clients see of a node besides its data.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Stat {
    /// The zxid of the creation.
    pub czxid: i64,
    /// The zxid of the last change of the data.
    pub mzxid: i64,
    /// The time of the creation.
    pub ctime: i64,
    /// The time of the last change of the data.
    pub mtime: i64,
    /// How often the data was changed.
    pub version: i32,
    /// How often a child was created or deleted.
    pub cversion: i32,
    /// How often the ACL was changed.
    pub aversion: i32,
    /// The session of an ephemeral node, else 0.
    pub ephemeral_owner: i64,
    /// The length of the data.
    pub data_length: i32,
    /// The number of children.
    pub num_children: i32,
    /// The zxid of the last creation or deletion of a child.
    pub pzxid: i64,
}

impl Stat {
    /// Reads all fields.
    pub(crate) fn read(reader: &mut Reader) -> Result<Self, Malformed> {
        Ok(Self {
            czxid: reader.long()?,
            mzxid: reader.long()?,
            ctime: reader.long()?,
            mtime: reader.long()?,
            version: reader.int()?,
            cversion: reader.int()?,
            aversion: reader.int()?,
            ephemeral_owner: reader.long()?,
            data_length: reader.int()?,
            num_children: reader.int()?,
            pzxid: reader.long()?,
        })
    }

    /// Writes all fields.
    pub(crate) fn write(&self, writer: &mut Writer) {
        writer.long(self.czxid).long(self.mzxid).long(self.ctime).long(self.mtime);
        writer.int(self.version).int(self.cversion).int(self.aversion);
        writer.long(self.ephemeral_owner).int(self.data_length).int(self.num_children).long(self.pzxid);
    }
}

/// A node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Node {
    /// The data. Null is not the same as empty.
    pub(crate) data: Option<Bytes>,
    /// The ACL.
    pub(crate) acl: Arc<[Acl]>,
    /// How long the node lives.
    pub(crate) lifetime: Lifetime,
    /// The zxid of the creation.
    pub(crate) czxid: i64,
    /// The zxid of the last change of the data.
    pub(crate) mzxid: i64,
    /// The time of the creation.
    pub(crate) ctime: i64,
    /// The time of the last change of the data.
    pub(crate) mtime: i64,
    /// How often the data was changed.
    pub(crate) version: i32,
    /// The number of children that the node ever had. It is also the next sequence number.
    pub(crate) creates: i32,
    /// How often the ACL was changed.
    pub(crate) aversion: i32,
    /// The zxid of the last creation or deletion of a child.
    pub(crate) pzxid: i64,
    children: OrdSet<Arc<str>>,
}

impl Node {
    /// A node without children that was created by this transaction.
    pub(crate) fn new(data: Option<Bytes>, acl: Arc<[Acl]>, lifetime: Lifetime, at: Moment) -> Self {
        let Moment { zxid, time } = at;
        Self {
            data,
            acl,
            lifetime,
            czxid: zxid,
            mzxid: zxid,
            ctime: time,
            mtime: time,
            version: 0,
            creates: 0,
            aversion: 0,
            pzxid: zxid,
            children: OrdSet::new(),
        }
    }

    /// The names of the children, sorted.
    pub(crate) fn children(&self) -> impl ExactSizeIterator<Item = &str> {
        self.children.iter().map(|name| &**name)
    }

    /// What clients see of the node.
    pub(crate) fn stat(&self) -> Stat {
        let num_children = self.children.len() as i32;
        Stat {
            czxid: self.czxid,
            mzxid: self.mzxid,
            ctime: self.ctime,
            mtime: self.mtime,
            version: self.version,
            // Each creation and each deletion counts. The deletions are the children that are no longer
            // there.
            cversion: self.creates.wrapping_mul(2).wrapping_sub(num_children),
            aversion: self.aversion,
            ephemeral_owner: match self.lifetime {
                Lifetime::Ephemeral(session) => session,
                _ => 0,
            },
            data_length: self.data.as_ref().map_or(0, |data| data.len() as i32),
            num_children,
            pzxid: self.pzxid,
        }
    }
}

/// The number and the time of a transaction.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Moment {
    /// The number of the transaction.
    pub(crate) zxid: i64,
    /// The wall clock, in milliseconds since 1970.
    pub(crate) time: i64,
}

/// All nodes, by their paths.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Tree {
    nodes: OrdMap<Arc<str>, Arc<Node>>,
    /// The ephemeral nodes of each session.
    ephemerals: OrdMap<i64, OrdSet<Arc<str>>>,
    /// The nodes that the server deletes by itself: containers and nodes with a time to live.
    transient: OrdSet<Arc<str>>,
}

impl Default for Tree {
    /// The tree of a new server.
    fn default() -> Self {
        let mut tree = Self::empty();
        let start = Moment { zxid: 0, time: 0 };
        let open: Arc<[Acl]> = [Acl::world(acl::ALL)].into();
        let node = |acl: &Arc<[Acl]>| Node::new(Some(Bytes::new()), acl.clone(), Lifetime::Persistent, start);
        for path in [path::ROOT, "/zookeeper", quota::TOP] {
            tree.insert(path, node(&open));
        }
        let config = Node { aversion: -1, ..node(&[Acl::world(acl::READ)].into()) };
        tree.insert("/zookeeper/config", config);
        tree
    }
}

impl Tree {
    /// A tree without any node, for a snapshot to fill.
    pub(crate) fn empty() -> Self {
        Self { nodes: OrdMap::new(), ephemerals: OrdMap::new(), transient: OrdSet::new() }
    }

    /// The node of this path. An empty path means the root.
    pub(crate) fn get(&self, path: &str) -> Option<&Node> {
        self.nodes.get(if path.is_empty() { path::ROOT } else { path }).map(|node| &**node)
    }

    /// All nodes, sorted by their paths, so that a parent comes before its children.
    pub(crate) fn nodes(&self) -> impl ExactSizeIterator<Item = (&str, &Node)> {
        self.nodes.iter().map(|(path, node)| (&**path, &**node))
    }

    /// The nodes below this one, with their paths.
    pub(crate) fn descendants(&self, path: &str) -> impl Iterator<Item = (&str, &Node)> {
        let start = if path == path::ROOT { path.to_owned() } else { format!("{path}/") };
        let below = self
            .nodes
            .range::<_, str>((std::ops::Bound::Excluded(start.as_str()), std::ops::Bound::Unbounded));
        let end = start.clone();
        below.map(|(path, node)| (&**path, &**node)).take_while(move |(path, _)| path.starts_with(&end))
    }

    /// The ephemeral nodes of a session, sorted.
    pub(crate) fn ephemerals(&self, session: i64) -> impl Iterator<Item = &str> {
        self.ephemerals.get(&session).into_iter().flatten().map(|path| &**path)
    }

    /// The sessions that have ephemeral nodes, and the number of nodes of each.
    pub(crate) fn owners(&self) -> impl ExactSizeIterator<Item = (i64, usize)> {
        self.ephemerals.iter().map(|(session, paths)| (*session, paths.len()))
    }

    /// The nodes that the server must delete: containers that had children and have none now, and nodes
    /// without children whose time to live is over.
    pub(crate) fn outlived(&self, time: i64) -> Vec<String> {
        let is_outlived = |path: &Arc<str>| {
            self.get(path).is_some_and(|node| match node.lifetime {
                Lifetime::Container => node.children.is_empty() && node.creates > 0,
                Lifetime::Ttl(ttl) => node.children.is_empty() && time - node.mtime > ttl,
                _ => false,
            })
        };
        self.transient.iter().filter(|path| is_outlived(path)).map(|path| path.to_string()).collect()
    }

    /// Puts a node into the tree, and its name into its parent.
    pub(crate) fn insert(&mut self, path: &str, node: Node) {
        let path: Arc<str> = path.into();
        match node.lifetime {
            Lifetime::Persistent => {}
            Lifetime::Ephemeral(session) => {
                self.ephemerals.entry(session).or_default().insert(path.clone());
            }
            Lifetime::Container | Lifetime::Ttl(_) => {
                self.transient.insert(path.clone());
            }
        }
        if &*path != path::ROOT
            && let Some(parent) = path::parent(&path).and_then(|parent| self.get_mut(parent))
        {
            parent.children.insert(path::name(&path).into());
        }
        self.nodes.insert(path, Arc::new(node));
    }

    fn get_mut(&mut self, path: &str) -> Option<&mut Node> {
        self.nodes.get_mut(path).map(Arc::make_mut)
    }

    /// Creates a node. After a start, the log can contain creations that the snapshot of a real server has
    /// already. Then the node stays as it is.
    pub(crate) fn create(&mut self, create: &Create, at: Moment) -> Vec<Event> {
        let above = path::parent(&create.path).unwrap_or(path::ROOT);
        let Some(parent) = self.get_mut(above) else { return Vec::new() };
        parent.creates = parent.creates.max(create.parent_creates);
        parent.pzxid = parent.pzxid.max(at.zxid);
        let parent_acl = parent.acl.clone();
        if self.get(&create.path).is_some() {
            return Vec::new();
        }
        self.insert(&create.path, Node::new(create.data.clone(), create.acl.clone(), create.lifetime, at));
        self.count_for_quota(&create.path, quota::Usage::of(create.data.as_ref()), quota::Usage::default());
        vec![
            Event { kind: EventKind::Created, path: create.path.clone(), acl: create.acl.clone() },
            Event { kind: EventKind::ChildrenChanged, path: above.to_owned(), acl: parent_acl },
        ]
    }

    /// Deletes a node and its descendants. A request cannot delete a node with children. But the snapshot of
    /// a real server can have newer nodes than its name says, and the log then deletes a node that has
    /// children.
    pub(crate) fn delete(&mut self, path: &str, at: Moment) -> Vec<Event> {
        let below: Vec<String> = self.descendants(path).map(|(path, _)| path.to_owned()).collect();
        for path in below {
            self.remove(&path);
        }
        let Some(node) = self.remove(path) else { return Vec::new() };
        self.count_for_quota(path, quota::Usage::default(), quota::Usage::of(node.data.as_ref()));
        let mut events =
            vec![Event { kind: EventKind::Deleted, path: path.to_owned(), acl: node.acl.clone() }];
        let above = path::parent(path).unwrap_or(path::ROOT);
        if let Some(parent) = self.get_mut(above) {
            parent.children.remove(path::name(path));
            parent.pzxid = parent.pzxid.max(at.zxid);
            let acl = parent.acl.clone();
            events.push(Event { kind: EventKind::ChildrenChanged, path: above.to_owned(), acl });
        }
        events
    }

    fn remove(&mut self, path: &str) -> Option<Arc<Node>> {
        let node = self.nodes.remove(path)?;
        match node.lifetime {
            Lifetime::Persistent => {}
            Lifetime::Ephemeral(session) => {
                if let Some(own) = self.ephemerals.get_mut(&session) {
                    own.remove(path);
                    if own.is_empty() {
                        self.ephemerals.remove(&session);
                    }
                }
            }
            Lifetime::Container | Lifetime::Ttl(_) => {
                self.transient.remove(path);
            }
        }
        Some(node)
    }

    /// Changes the data of a node.
    pub(crate) fn set_data(
        &mut self,
        path: &str,
        data: Option<&Bytes>,
        version: i32,
        at: Moment,
    ) -> Vec<Event> {
        let Some(node) = self.get_mut(path) else { return Vec::new() };
        let before = quota::Usage::of(node.data.as_ref());
        node.data = data.cloned();
        node.version = version;
        (node.mzxid, node.mtime) = (at.zxid, at.time);
        let acl = node.acl.clone();
        self.count_for_quota(path, quota::Usage::of(data), before);
        vec![Event { kind: EventKind::DataChanged, path: path.to_owned(), acl }]
    }

    /// Changes the ACL of a node. This causes no event.
    pub(crate) fn set_acl(&mut self, path: &str, acl: &Arc<[Acl]>, version: i32) {
        if let Some(node) = self.get_mut(path) {
            node.acl = acl.clone();
            node.aversion = version;
        }
    }
}
