//! ZooKeeper as one server that loses nothing: znodes, sessions with their ephemeral znodes, and watches that fire once.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use controller::simulation::zookeeper::{FOLDERS, KeeperRequest, ReadResult, Reply, Watch, ZnodeRead};
use metadata::zookeeper::znode::ControllerZnode;
use metadata::zookeeper::{Op, OpError, Tree};

use crate::invariants::zookeeper::stale_write;

/// A session without a sign of life ends after this time.
pub(in crate::cluster) const SESSION_MS: i64 = 1_000;

/// A watch that has fired: the path, and whether it was on the children.
pub(in crate::cluster) type Fired = (String, bool);

#[derive(Debug, Default)]
struct Session {
    /// The connection that it uses; 0 for none.
    connection: u64,
    /// The last connection that it used. Connections have rising numbers.
    last_connection: u64,
    heard_at: i64,
    watches: BTreeSet<Fired>,
    /// The watches that have fired since the last sign of life. The client may have closed the connection before it heard of them.
    missed: BTreeSet<Fired>,
}

#[derive(Debug)]
pub(in crate::cluster) struct Ensemble {
    pub(in crate::cluster) tree: Tree,
    /// The sessions of ephemeral znodes, by path.
    owners: BTreeMap<String, i64>,
    sessions: BTreeMap<i64, Session>,
    last_session: i64,
    /// Nobody answers until this time.
    pub(in crate::cluster) away_until: i64,
    /// What the sessions must be told.
    fired: Vec<(i64, Fired)>,
}

impl Ensemble {
    pub(in crate::cluster) fn new() -> Ensemble {
        let mut tree = Tree::default();
        let create = |path: &str| Op::Create { path: path.to_owned(), data: Bytes::new() };
        tree.apply(&["/admin", "/brokers", "/config"].map(create)).unwrap();
        tree.apply(&FOLDERS.map(create)).unwrap();
        Ensemble {
            tree,
            owners: BTreeMap::new(),
            sessions: BTreeMap::new(),
            last_session: 0,
            away_until: 0,
            fired: Vec::new(),
        }
    }

    /// Goes on with a session, or begins a new one for 0. A new client has no watches. `None`: the session has expired, or its
    /// client has closed this connection and opened another one.
    pub(in crate::cluster) fn connect(
        &mut self,
        now: i64,
        connection: u64,
        session: i64,
        is_new_client: bool,
    ) -> Option<i64> {
        let id = if session == 0 {
            self.last_session += 1;
            self.sessions.insert(self.last_session, Session::default());
            self.last_session
        } else {
            session
        };
        let known = self.sessions.get_mut(&id).filter(|known| known.last_connection < connection)?;
        (known.connection, known.last_connection, known.heard_at) = (connection, connection, now);
        if is_new_client {
            known.watches.clear();
            known.missed.clear();
        }
        self.fired.extend(known.missed.iter().map(|fired| (id, fired.clone())));
        Some(id)
    }

    /// Notes a sign of life. False if no session uses this connection.
    pub(in crate::cluster) fn hear(&mut self, now: i64, connection: u64) -> bool {
        let session = self.sessions.values_mut().find(|session| session.connection == connection);
        let Some(session) = session else { return false };
        session.heard_at = now;
        session.missed.clear();
        true
    }

    /// The connection has ended. Its session lives on.
    pub(in crate::cluster) fn disconnect(&mut self, connection: u64) {
        for session in self.sessions.values_mut().filter(|session| session.connection == connection) {
            session.connection = 0;
        }
    }

    /// Answers a question; `None` if no session uses this connection.
    pub(in crate::cluster) fn answer(&mut self, connection: u64, question: &KeeperRequest) -> Option<Reply> {
        let (id, _) = self.sessions.iter().find(|(_, session)| session.connection == connection)?;
        let id = *id;
        Some(match question {
            KeeperRequest::Read(looks) => Reply::Read(looks.iter().map(|look| self.look(id, look)).collect()),
            KeeperRequest::Write(ops) => Reply::Written(self.write(id, ops)),
        })
    }

    fn look(&mut self, session: i64, look: &ZnodeRead) -> ReadResult {
        let znode = self.tree.get(&look.path).cloned();
        let sets_watch = match look.watch {
            Watch::No => false,
            Watch::IfThere => znode.is_some(),
            Watch::Always => true,
        };
        if sets_watch && let Some(session) = self.sessions.get_mut(&session) {
            session.watches.insert((look.path.clone(), look.at_children));
        }
        let owner = self.owners.get(&look.path).copied().unwrap_or(0);
        let names = if look.at_children { self.tree.children(&look.path) } else { Vec::new() };
        ReadResult { znode, owner, names: names.into_iter().map(str::to_owned).collect() }
    }

    fn write(&mut self, session: i64, ops: &[Op]) -> Result<(), (usize, OpError)> {
        self.tree.apply(ops)?;
        stale_write::check(&self.tree, ops);
        for op in ops {
            let path = op.path();
            match op {
                Op::Check { .. } => continue,
                Op::Create { .. } if is_ephemeral(path) => drop(self.owners.insert(path.to_owned(), session)),
                Op::Delete { .. } => drop(self.owners.remove(path)),
                Op::Create { .. } | Op::CreateSequential { .. } | Op::Set { .. } => {}
            }
            self.fire(path, false);
            if !matches!(op, Op::Set { .. }) {
                self.fire(path, true);
                let parent = path.rsplit_once('/').map_or("", |(parent, _)| parent).to_owned();
                self.fire(&parent, true);
            }
        }
        Ok(())
    }

    fn fire(&mut self, path: &str, at_children: bool) {
        let fired = (path.to_owned(), at_children);
        for (id, session) in &mut self.sessions {
            if session.watches.remove(&fired) {
                session.missed.insert(fired.clone());
                if session.connection != 0 {
                    self.fired.push((*id, fired.clone()));
                }
            }
        }
    }

    /// The watches that have fired since the last call, each with the session that must hear of it.
    pub(in crate::cluster) fn take_fired(&mut self) -> Vec<(i64, Fired)> {
        std::mem::take(&mut self.fired)
    }

    /// The connection of a session; 0 for none.
    pub(in crate::cluster) fn connection(&self, session: i64) -> u64 {
        self.sessions.get(&session).map_or(0, |session| session.connection)
    }

    /// A message about a watch was lost. The client hears of it on the next connection.
    pub(in crate::cluster) fn miss(&mut self, session: i64, fired: Fired) {
        if let Some(session) = self.sessions.get_mut(&session) {
            session.missed.insert(fired);
        }
    }

    /// Ends a session, and deletes its znodes. Returns its connection.
    pub(in crate::cluster) fn expire(&mut self, id: i64) -> u64 {
        let Some(session) = self.sessions.remove(&id) else { return 0 };
        let owned = self.owners.iter().filter(|(_, owner)| **owner == id).map(|(path, _)| path.clone());
        for path in owned.collect::<Vec<_>>() {
            self.write(0, &[Op::Delete { path, version: None }]).unwrap();
        }
        session.connection
    }

    /// The session that was silent for the longest time, and when it ends.
    pub(in crate::cluster) fn next_expiry(&self) -> Option<(i64, i64)> {
        let ends = |(id, session): (&i64, &Session)| (session.heard_at + SESSION_MS, *id);
        let (at, id) = self.sessions.iter().map(ends).min()?;
        Some((at.max(self.away_until), id))
    }

    /// Nobody answers until `until`. Returns the connections that end. The sessions live on, and get their whole time again.
    pub(in crate::cluster) fn go_away(&mut self, until: i64) -> Vec<u64> {
        self.away_until = until;
        let sessions = self.sessions.values_mut();
        let connections = sessions.map(|session| {
            session.heard_at = until;
            std::mem::take(&mut session.connection)
        });
        connections.filter(|connection| *connection != 0).collect()
    }

    /// The session that uses a connection.
    pub(in crate::cluster) fn session_of(&self, connection: u64) -> Option<i64> {
        let mut sessions = self.sessions.iter();
        sessions.find(|(_, session)| session.connection == connection).map(|(id, _)| *id)
    }

    /// All sessions.
    pub(in crate::cluster) fn sessions(&self) -> Vec<i64> {
        self.sessions.keys().copied().collect()
    }
}

/// What the controller and the brokers create for the time of their session.
fn is_ephemeral(path: &str) -> bool {
    path == ControllerZnode::PATH || path.starts_with("/brokers/ids/")
}
