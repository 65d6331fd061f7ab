//! The interface through which a broker checks for injected faults. Under `minikafka start` it has no
//! implementation.

use std::io;

use uuid::Uuid;

/// The faults that are injected into a node between one start and the next stop.
pub trait Faults: Send + Sync {
    /// Called before records are written or a log is created. It blocks for as long as the disk is slow.
    ///
    /// # Errors
    ///
    /// The injected disk error.
    fn before_write(&self) -> io::Result<()>;

    /// Called before the logs are opened, and before records are read.
    ///
    /// # Errors
    ///
    /// The injected disk error.
    fn before_read(&self) -> io::Result<()>;

    /// Whether the node keeps running when all its log directories have failed. Its broker then leaves the
    /// cluster, but the node does not stop.
    fn spares_node(&self) -> bool;

    /// Whether the replica of a partition on `node` must not join the ISR.
    fn is_kept_out(&self, topic_id: Uuid, partition: i32, node: i32) -> bool;
}
