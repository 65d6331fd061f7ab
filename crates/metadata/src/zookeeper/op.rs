//! The operations that make up a multi, which is an atomic ZooKeeper transaction.

use std::collections::BTreeSet;

use bytes::Bytes;

use super::znode::ConfigZnode;

/// One operation. A version of `None` matches any version of the znode.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Op {
    /// Fails unless the znode has the expected version.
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
    /// Creates a persistent sequential znode: ZooKeeper appends a sequence number to the path.
    CreateSequential {
        /// The path prefix.
        path: String,
        /// The data.
        data: Bytes,
    },
    /// Replaces the data and increments the znode's version.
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
    /// The znode's version differs from the expected version.
    #[error("the znode version does not match")]
    BadVersion,
    /// The znode has children.
    #[error("the znode has children")]
    NotEmpty,
}

impl Op {
    /// Returns the path, or the path prefix for a sequential znode.
    pub fn path(&self) -> &str {
        match self {
            Self::Check { path, .. }
            | Self::Create { path, .. }
            | Self::CreateSequential { path, .. }
            | Self::Set { path, .. }
            | Self::Delete { path, .. } => path,
        }
    }

    /// Estimates the size of this operation in a request, in bytes.
    pub fn size(&self) -> usize {
        // The overhead of the operation type, the version, the length prefixes and the ACL.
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

/// Turns `Create` into `Set` for the znodes in `existing`. Otherwise each such `Create` would fail its multi
/// and force a retry.
pub fn expect(existing: &BTreeSet<&str>, multis: &mut [Vec<Op>]) {
    for op in multis.iter_mut().flatten() {
        if let Op::Create { path, data } = op
            && existing.contains(path.as_str())
        {
            *op = Op::Set { path: std::mem::take(path), data: std::mem::take(data), version: None };
        }
    }
}

/// Corrects a multi after ZooKeeper has rejected the operation at index `at`. Returns whether the multi can
/// be retried.
///
/// The image does not show whether certain znodes exist, such as an empty config or a parent znode left by a
/// crashed controller. [`super::ops`] guesses, and this function corrects a wrong guess. Writes to partition
/// states are never corrected, because they are conditional on a version. If such a write fails, another
/// broker has become the controller, and this broker must reload all metadata.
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
        // A user's znode may still have empty client configs as children. Clear its data instead of deleting
        // the znode.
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
