//! The identifiers in a quorum: replicas, endpoints, and positions in the log.

use std::fmt;

use uuid::Uuid;

/// A replica of the metadata log: its node id, and if known the id of its metadata log directory (KIP-853).
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ReplicaKey {
    /// `node.id`.
    pub id: i32,
    /// `directory.id` of `metadata.log.dir`. A zero uuid in a message is `None` here.
    pub directory_id: Option<Uuid>,
}

impl ReplicaKey {
    /// The key of the replica `id` in `directory`. A zero uuid means that the directory is unknown.
    pub fn new(id: i32, directory: Uuid) -> ReplicaKey {
        ReplicaKey { id, directory_id: (!directory.is_nil()).then_some(directory) }
    }

    /// The directory id for a message: zero if it is unknown.
    pub fn directory_or_zero(&self) -> Uuid {
        self.directory_id.unwrap_or_default()
    }
}

/// Formats the key as in Apache Kafka's messages.
impl fmt::Display for ReplicaKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let directory = self.directory_id.map_or_else(|| "<undefined>".to_owned(), protocol::base64_id);
        write!(f, "ReplicaKey(id={}, directoryId={directory})", self.id)
    }
}

/// A host and a port to connect to.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Address {
    /// Host name or IP address.
    pub host: String,
    /// TCP port.
    pub port: u16,
}

/// A controller's listener. Peers look up endpoints by name, so the name is part of the protocol.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Endpoint {
    /// Listener name in upper case, such as `CONTROLLER`.
    pub name: String,
    /// Host name or IP address.
    pub host: String,
    /// TCP port.
    pub port: u16,
}

impl Endpoint {
    /// The address to connect to.
    pub fn address(&self) -> Address {
        Address { host: self.host.clone(), port: self.port }
    }
}

/// A position in the log, with the epoch of the record before it. It also serves as the id of a snapshot that
/// ends at this position.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct OffsetAndEpoch {
    /// The offset after the last record.
    pub offset: i64,
    /// The epoch of the last record below `offset`.
    pub epoch: i32,
}
