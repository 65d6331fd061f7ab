//! The server operations that only the control API uses.

use net::dev::links::Node;

use super::{Now, Output, Server};
use crate::database::Database;
use crate::sessions::Deadlines;
use crate::watches::ConnectionId;

impl Server {
    /// Notes which node has opened a connection, before its first frame.
    pub(crate) fn record_node(&mut self, id: ConnectionId, node: Node) {
        if let Some(connection) = self.connections.get_mut(&id) {
            connection.node = Some(node);
        }
    }

    /// Ends the sessions of a node as if their time-out had passed.
    pub(crate) fn end_sessions_of(&mut self, node: &Node, now: Now, out: &mut Output) {
        let own = self.owners.iter().filter(|(_, owner)| *owner == node);
        let mut own: Vec<i64> = own.map(|(session, _)| *session).collect();
        // A node that lost one session after the other could act on the first loss with the second session.
        for id in own.iter().filter_map(|session| self.connection_of(*session)).collect::<Vec<_>>() {
            self.close(id, out);
        }
        own.sort_unstable();
        for session in own {
            tracing::info!("Expiring session 0x{session:x} of node {}", node.id);
            self.end_session(session, 0, now, out);
        }
    }

    /// Keeps the sessions of nodes whose cluster waits for slow nodes.
    pub(super) fn renew_sessions_of_slow_nodes(&mut self, now: Now) {
        for (session, _) in self.owners.iter().filter(|(_, owner)| owner.network.waits().for_slow_nodes) {
            self.deadlines.heard_of(*session, now.monotonic);
        }
    }

    /// Closes all connections. Their sessions stay.
    pub(crate) fn close_all(&mut self, out: &mut Output) {
        for id in self.connections.keys().copied().collect::<Vec<_>>() {
            self.close(id, out);
        }
    }

    /// Gives each session its whole time-out again.
    pub(crate) fn renew_sessions(&mut self, now: Now) {
        self.deadlines = Deadlines::default();
        for (session, timeout) in &self.database.sessions {
            self.deadlines.set(*session, *timeout, now.monotonic);
        }
        self.next_tick = now.monotonic;
    }

    /// Goes on with a database that has no sessions.
    pub(crate) fn replace(&mut self, database: Database, out: &mut Output) {
        self.close_all(out);
        self.owners.clear();
        (self.database, self.deadlines) = (database, Deadlines::default());
    }
}
