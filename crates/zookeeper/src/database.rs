//! The server's durable state: the tree, the sessions with their timeouts, and the last zxid. It is the
//! result of applying all transactions.

#[cfg(test)]
mod tests;

use imbl::OrdMap;

use crate::transaction::{Header, Transaction};
use crate::tree::{Event, Moment, Tree};

/// The state of the server. A copy costs nothing.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Database {
    /// The nodes.
    pub(crate) tree: Tree,
    /// The time-out of each session, in milliseconds.
    pub(crate) sessions: OrdMap<i64, i32>,
    /// The zxid of the last transaction.
    pub(crate) last_zxid: i64,
}

impl Database {
    /// The database after the end of all sessions, at the same zxid.
    pub(crate) fn without_sessions(mut self) -> Self {
        let owners: Vec<i64> = self.tree.owners().map(|(session, _)| session).collect();
        for session in owners {
            let header = Header { session, xid: 0, zxid: self.last_zxid, time: 0 };
            self.apply(&header, &Transaction::CloseSession(Vec::new()));
        }
        self.sessions.clear();
        self
    }

    /// Applies a transaction that was found to be right, and returns what clients hear of it.
    pub(crate) fn apply(&mut self, header: &Header, transaction: &Transaction) -> Vec<Event> {
        self.last_zxid = header.zxid;
        let at = Moment { zxid: header.zxid, time: header.time };

        match transaction {
            Transaction::CreateSession(timeout) => {
                self.sessions.insert(header.session, *timeout);
                Vec::new()
            }
            // The list of the transaction is not needed, and older servers wrote none.
            Transaction::CloseSession(_) => {
                self.sessions.remove(&header.session);
                let paths: Vec<String> = self.tree.ephemerals(header.session).map(str::to_owned).collect();
                paths.iter().flat_map(|path| self.tree.delete(path, at)).collect()
            }
            Transaction::Create(create) => self.tree.create(create, at),
            Transaction::Delete(path) => self.tree.delete(path, at),
            Transaction::SetData(path, data, version) => {
                self.tree.set_data(path, data.as_ref(), *version, at)
            }
            Transaction::SetAcl(path, acl, version) => {
                self.tree.set_acl(path, acl, *version);
                Vec::new()
            }
            Transaction::Multi(parts) => parts.iter().flat_map(|part| self.apply(header, part)).collect(),
            Transaction::Check(..) | Transaction::Error(_) => Vec::new(),
        }
    }
}
