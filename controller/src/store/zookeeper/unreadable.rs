//! The znodes that the active controller cannot use, and that wait for an operator ([`damage`]).

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Display;

use metadata::zookeeper::znode::ZnodeKind;
use metadata::zookeeper::{Znode, damage};
use tokio::time::Instant;

use super::session::watcher::Target;

/// The unreadable znodes.
#[derive(Default)]
pub(super) struct Unreadable {
    /// The zxid of the write that was rejected, by path.
    znodes: BTreeMap<String, i64>,
    reread_at: Option<Instant>,
}

impl Unreadable {
    /// Remembers a znode that cannot be used. The error is logged once for each version.
    pub(super) fn add(&mut self, path: &str, znode: &Znode, error: &dyn Display) {
        if self.znodes.insert(path.to_owned(), znode.mzxid) != Some(znode.mzxid) {
            tracing::error!("The controller cannot use the znode {path} until it is corrected: {error}");
        }
    }

    /// Forgets a znode that has been corrected or removed.
    pub(super) fn remove(&mut self, path: &str) {
        self.znodes.remove(path);
    }

    /// Whether `path` has ACLs that a write would replace with their substitutes.
    pub(super) fn has_acls_at(&self, path: &str) -> bool {
        self.znodes.contains_key(path) && matches!(ZnodeKind::of(path), ZnodeKind::Acls(_))
    }

    /// The names of the topics whose own znode is unreadable.
    pub(super) fn topics(&self) -> BTreeSet<String> {
        let name = |path: &String| match ZnodeKind::of(path) {
            ZnodeKind::Topic(name) => Some(name),
            _ => None,
        };
        self.znodes.keys().filter_map(name).collect()
    }

    /// Waits until the znodes must be read again. This method is cancel safe.
    pub(super) async fn due(&mut self) -> Vec<Target> {
        if self.znodes.is_empty() {
            return std::future::pending().await;
        }

        tokio::time::sleep_until(
            *self.reread_at.get_or_insert_with(|| Instant::now() + damage::REREAD_INTERVAL),
        )
        .await;
        self.reread_at = None;
        self.znodes.keys().cloned().map(Target::Data).collect()
    }
}
