//! The znodes of a snapshot file, to read and to change them without a server.

use bytes::Bytes;

use crate::database::Database;
use crate::snapshot;

/// The content of a snapshot file. A copy costs nothing.
#[derive(Clone, Debug)]
pub struct Znodes(Database);

impl Znodes {
    /// `None` if the file is no whole snapshot.
    pub fn decode(file: Bytes) -> Option<Self> {
        snapshot::decode(file, 0).ok().map(Self)
    }

    /// The snapshot file.
    pub fn encode(&self) -> Vec<u8> {
        snapshot::encode(&self.0)
    }

    /// The paths and the data of all znodes. A parent comes before its children.
    pub fn iter(&self) -> impl Iterator<Item = (&str, Bytes)> {
        self.0.tree.nodes().map(|(path, node)| (path, node.data.clone().unwrap_or_default()))
    }

    /// Gives a znode other data, at version 0. Its last change counts as later than all transactions, until
    /// the next one.
    pub fn renew(&mut self, path: &str, data: Bytes) {
        if let Some(mut node) = self.0.tree.get(path).cloned() {
            (node.data, node.version, node.mzxid) = (Some(data), 0, i64::MAX);
            self.0.tree.insert(path, node);
        }
    }

    /// Takes the znode at `path` and all below it from `other`, as far as they exist there. Its parent must
    /// exist here.
    pub fn take_from(&mut self, other: &Self, path: &str) {
        let own = other.0.tree.get(path).map(|node| (path, node));
        for (path, node) in own.into_iter().chain(other.0.tree.descendants(path)) {
            self.0.tree.insert(path, node.clone());
        }
    }
}
