//! Fault injection for the server that is built into `dev`: stops it, expires a node's sessions, and replaces
//! its data.

use std::io;

use bytes::Bytes;
use net::Listener;
use net::dev::links::Node;
use tokio::sync::{mpsc, oneshot};

use super::{Core, Port};
use crate::database::Database;
use crate::server::Output;
use crate::snapshot;

/// Steers a running server. Each method returns when it has had its effect, and does nothing after the end of
/// the server.
#[derive(Clone, Debug)]
pub struct Control(pub(super) mpsc::Sender<(ControlCommand, Done)>);

/// Gets the snapshot for [`ControlCommand::Save`], and nothing for the other orders.
pub(super) type Done = oneshot::Sender<io::Result<Vec<u8>>>;

#[derive(Debug)]
pub(super) enum ControlCommand {
    Down,
    Up,
    EndSessions(Node),
    Save,
    Restore(Database),
}

impl Control {
    /// Closes the port and all connections, or opens the port again. As after a restart, the data is still
    /// there, and each session has its whole time-out again.
    ///
    /// # Errors
    ///
    /// The port cannot be bound again.
    pub async fn set_up(&self, is_up: bool) -> io::Result<()> {
        self.send_command(if is_up { ControlCommand::Up } else { ControlCommand::Down }).await.map(drop)
    }

    /// Ends the sessions of a node as if their time-out had passed, also while the server is down.
    pub async fn end_sessions(&self, node: Node) {
        // A server that has ended has no sessions.
        let _ = self.send_command(ControlCommand::EndSessions(node)).await;
    }

    /// A snapshot file without sessions and ephemeral znodes.
    ///
    /// # Errors
    ///
    /// The server has ended.
    pub async fn save(&self) -> io::Result<Vec<u8>> {
        self.send_command(ControlCommand::Save).await
    }

    /// Replaces all znodes with the persistent ones of a snapshot file, and ends all sessions. The zxid does
    /// not go back.
    ///
    /// # Errors
    ///
    /// The file is no snapshot, or cannot be written. Then nothing has changed.
    pub async fn restore(&self, file: &[u8]) -> io::Result<()> {
        let invalid =
            || io::Error::new(io::ErrorKind::InvalidData, "this is not a complete ZooKeeper snapshot");
        let mut database = snapshot::decode(Bytes::copy_from_slice(file), 0).map_err(|_| invalid())?;
        let zxids = database.tree.nodes().flat_map(|(_, node)| [node.czxid, node.mzxid, node.pzxid]);
        // This is no transaction: see `Znodes::renew`.
        let zxids = zxids.filter(|zxid| *zxid != i64::MAX);
        // There must be room for the transactions to come.
        database.last_zxid = zxids.max().filter(|zxid| *zxid < i64::MAX - (1 << 48)).ok_or_else(invalid)?;
        self.send_command(ControlCommand::Restore(database.without_sessions())).await.map(drop)
    }

    async fn send_command(&self, command: ControlCommand) -> io::Result<Vec<u8>> {
        let (done, result) = oneshot::channel();
        // If the server has ended, `done` is dropped with the order.
        let _ = self.0.send((command, done)).await;
        result.await.unwrap_or_else(|_| Err(io::Error::other("the server has stopped")))
    }
}

impl Core {
    pub(super) async fn obey(&mut self, command: ControlCommand, out: &mut Output) -> io::Result<Vec<u8>> {
        let now = self.clock.now();

        match (command, &mut self.port) {
            (ControlCommand::Down, Port::Open(accepting)) => {
                accepting.abort();
                // The socket is closed when its task has ended.
                let _ = accepting.await;
                self.port = Port::Closed { _reserved: net::Reserved::at(&self.acceptor.addresses) };
                self.server.close_all(out);
            }
            (ControlCommand::Up, Port::Closed { .. }) => {
                self.port = self.acceptor.open(Listener::at(&self.acceptor.addresses)?);
                self.server.renew_sessions(now);
            }
            (ControlCommand::Down | ControlCommand::Up, _) => {}
            (ControlCommand::EndSessions(node), _) => self.server.end_sessions_of(&node, now, out),
            (ControlCommand::Save, _) => {
                return Ok(snapshot::encode(&self.server.database().clone().without_sessions()));
            }
            (ControlCommand::Restore(mut database), _) => {
                database.last_zxid = database.last_zxid.max(self.server.database().last_zxid) + 1;
                if let Some(data) = &mut self.data {
                    data.replace(&database).map_err(io::Error::other)?;
                }
                self.server.replace(database, out);
            }
        }

        Ok(Vec::new())
    }
}
