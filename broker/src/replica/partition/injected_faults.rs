//! The fault injection hooks of a replica. Without the control API, each costs one memory load.

use std::io;

use storage::StorageError;

use super::Partition;

impl Partition {
    /// Runs the injected faults for a write. It is called under the partition's lock, so that an injected
    /// delay stalls the directory as a slow disk would.
    pub(super) fn before_write(&self) -> Result<(), StorageError> {
        let Some(faults) = self.shared.stall_detector.faults.get() else { return Ok(()) };
        faults.before_write().map_err(|error| self.disk_error("append to", error))
    }

    pub(super) fn before_read(&self) -> Result<(), StorageError> {
        let Some(faults) = self.shared.stall_detector.faults.get() else { return Ok(()) };
        faults.before_read().map_err(|error| self.disk_error("read", error))
    }

    fn disk_error(&self, operation: &'static str, error: io::Error) -> StorageError {
        StorageError::of(operation, self.name.to_string())(error)
    }

    /// Whether fault injection has paused this follower. The pause takes effect only once the follower has
    /// left the ISR, because until then the high watermark waits for it.
    pub(crate) fn is_paused(&self) -> bool {
        let me = self.shared.node_id;
        if !self.is_kept_out(me) {
            return false;
        }

        // Use the metadata cache, because in ZooKeeper mode a follower's own copy of the ISR may be stale.
        let image = self.shared.metadata.image();
        let state = image.topics.partition(self.topic_id, self.name.partition);
        state.is_none_or(|state| !state.isr.contains(&me))
    }

    pub(super) fn is_kept_out(&self, id: i32) -> bool {
        let faults = self.shared.stall_detector.faults.get();
        faults.is_some_and(|faults| faults.is_kept_out(self.topic_id, self.name.partition, id))
    }
}
