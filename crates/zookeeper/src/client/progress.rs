//! Recognizes an ensemble that has come back with older data.
//!
//! Its zxid does not show that, because the election after a restore raises the zxid's epoch. But the number
//! of changes to a znode's children only grows, and a child can disappear only by a deletion.

use std::io;

use super::error::Error;
use super::handshake::Connection;
use crate::jute::Writer;
use crate::request;
use crate::tree::Stat;

/// What a node has seen of one znode.
#[derive(Clone, Debug)]
pub(super) struct Progress {
    /// With the chroot.
    pub(super) path: String,
    pub(super) stat: Stat,
    pub(super) newest: Option<Child>,
}

/// The newest child that a node has seen. It shows older data even after other changes have made up for the
/// lost ones.
#[derive(Clone, Debug)]
pub(super) struct Child {
    /// With the chroot.
    pub(super) path: String,
    pub(super) czxid: i64,
    /// The [`deletions`] of its parent at a time before it was seen.
    pub(super) deletions: i32,
}

/// How many children of a znode have ever been deleted. `cversion` counts creations and deletions.
pub(super) fn deletions(stat: &Stat) -> i32 {
    (stat.cversion - stat.num_children) / 2
}

impl Progress {
    /// Takes in what another request has seen, which may be older.
    pub(super) fn merge(&mut self, other: Self) {
        if other.stat.czxid != self.stat.czxid {
            *self = other;
            return;
        }

        if other.stat.cversion > self.stat.cversion {
            self.stat = other.stat;
        }
        self.newest = self.newest.take().into_iter().chain(other.newest).max_by_key(|child| child.czxid);
    }

    /// `child` was read before `parent`. A parent that was created again belongs to other data, not to older
    /// data.
    fn is_ahead_of(&self, parent: &Stat, child: Option<&Stat>) -> bool {
        let has_lost_child = self.newest.as_ref().is_some_and(|seen| {
            child.is_none_or(|child| child.czxid != seen.czxid) && deletions(parent) <= seen.deletions
        });
        parent.czxid == self.stat.czxid && (parent.cversion < self.stat.cversion || has_lost_child)
    }

    /// Checks a new connection before it carries other requests. If the ensemble is behind, this closes the
    /// session, so that its ephemeral znodes do not block the nodes that have accepted the older data.
    pub(super) async fn has_seen_data(&self, connection: &mut Connection) -> io::Result<bool> {
        // A follower may merely be lagging.
        connection.call(request::SYNC, Writer::new().string(&self.path)).await?.map_err(io::Error::other)?;

        let child = match &self.newest {
            Some(child) => exists(connection, &child.path).await?,
            None => None,
        };
        let parent = exists(connection, &self.path).await?;
        let is_behind = parent.is_some_and(|parent| self.is_ahead_of(&parent, child.as_ref()));
        if is_behind {
            // The session expires anyway if this fails.
            let _ = connection.call(request::CLOSE_SESSION, &Writer::new()).await;
        }
        Ok(!is_behind)
    }
}

async fn exists(connection: &mut Connection, path: &str) -> io::Result<Option<Stat>> {
    let response = connection.call(request::EXISTS, Writer::new().string(path).boolean(false)).await?;
    match response.and_then(|mut response| Ok(Stat::read(&mut response)?)) {
        Err(Error::NoNode) => Ok(None),
        stat => stat.map(Some).map_err(|error| io::Error::other(error.at(path))),
    }
}
