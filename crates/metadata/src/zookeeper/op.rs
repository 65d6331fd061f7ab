//! The operations of a ZooKeeper "multi", which happen all or not at all.

use std::collections::BTreeSet;

use bytes::Bytes;

use super::znode::ConfigZnode;

/// One operation. A version of `None` fits every version of the znode.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Op {
    /// Fails if the znode has another version.
    Check {
        /// The path.
        path: String,
        /// The expected version.
        version: i32,
    },
    /// Creates a persistent znode, with version 0. Its parent must exist.
    Create {
        /// The path.
        path: String,
        /// The data.
        data: Bytes,
    },
    /// Creates a persistent znode whose name ends in a number that ZooKeeper chooses.
    CreateSequential {
        /// The start of the path.
        path: String,
        /// The data.
        data: Bytes,
    },
    /// Replaces the data. The version rises by one.
    Set {
        /// The path.
        path: String,
        /// The new data.
        data: Bytes,
        /// The expected version.
        version: Option<i32>,
    },
    /// Deletes a znode without children.
    Delete {
        /// The path.
        path: String,
        /// The expected version.
        version: Option<i32>,
    },
}

/// Why ZooKeeper refuses an operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum OpError {
    /// The znode, or the parent of a new znode, does not exist.
    #[error("no such znode")]
    NoNode,
    /// The znode exists already.
    #[error("the znode exists")]
    NodeExists,
    /// The znode has another version.
    #[error("the znode version does not match")]
    BadVersion,
    /// The znode has children.
    #[error("the znode has children")]
    NotEmpty,
}

impl Op {
    /// The path. For a sequential znode: its start.
    pub fn path(&self) -> &str {
        match self {
            Self::Check { path, .. }
            | Self::Create { path, .. }
            | Self::CreateSequential { path, .. }
            | Self::Set { path, .. }
            | Self::Delete { path, .. } => path,
        }
    }

    /// About the number of bytes in a request.
    pub fn size(&self) -> usize {
        // Type, version, lengths and the ACL.
        const FRAME: usize = 64;
        let data = match self {
            Self::Create { data, .. } | Self::CreateSequential { data, .. } | Self::Set { data, .. } => {
                data.len()
            }
            Self::Check { .. } | Self::Delete { .. } => 0,
        };
        FRAME + self.path().len() + data
    }
}

/// Writes the znodes in `existing` instead of creating them. ZooKeeper would refuse the multi once for each of them.
pub fn expect(existing: &BTreeSet<&str>, multis: &mut [Vec<Op>]) {
    for op in multis.iter_mut().flatten() {
        if let Op::Create { path, data } = op
            && existing.contains(path.as_str())
        {
            *op = Op::Set { path: std::mem::take(path), data: std::mem::take(data), version: None };
        }
    }
}

/// Corrects a multi whose operation `at` was refused. Returns whether it can be sent again.
///
/// An image does not say whether some znodes exist: a folder that a dead controller has left, or a configuration
/// without keys. [`super::ops`] guesses, and this function corrects the guess. Partitions are never guessed: their
/// operations name a version. If one of them is refused, somebody else is the controller, and this one must read
/// everything again.
pub fn correct(multi: &mut Vec<Op>, at: usize, error: OpError) -> bool {
    let Some(op) = multi.get_mut(at) else { return false };
    match (error, &mut *op) {
        (OpError::NodeExists, Op::Create { data, .. }) if data.is_empty() => drop(multi.remove(at)),
        (OpError::NodeExists, Op::Create { path, data }) if !is_partition_state(path) => {
            *op = Op::Set { path: std::mem::take(path), data: std::mem::take(data), version: None };
        }
        (OpError::NoNode, Op::Set { path, data, version: None }) => {
            *op = Op::Create { path: std::mem::take(path), data: std::mem::take(data) };
        }
        (OpError::NoNode, Op::Create { path, .. } | Op::CreateSequential { path, .. }) => {
            let Some((parent, _)) = path.rsplit_once('/').filter(|(parent, _)| !parent.is_empty()) else {
                return false;
            };
            let path = parent.to_owned();
            multi.insert(at, Op::Create { path, data: Bytes::new() });
        }
        // An empty configuration of one of its clients is still below that of a user.
        (OpError::NotEmpty, Op::Delete { path, version }) if path.starts_with("/config/") => {
            *op = Op::Set {
                path: std::mem::take(path),
                data: ConfigZnode::default().encode(),
                version: *version,
            };
        }
        (OpError::NoNode, Op::Delete { version: None, .. }) => drop(multi.remove(at)),
        _ => return false,
    }
    true
}

fn is_partition_state(path: &str) -> bool {
    path.starts_with("/brokers/topics/") && path.ends_with("/state")
}
