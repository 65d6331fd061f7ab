//! Loads a coordinator's state from a partition of its internal topic when this broker becomes the leader.
//!
//! Each partition is loaded on its own thread. A long log or a slow disk therefore delays neither other
//! partitions nor the metadata applier, on which every other failover depends.
//!
//! Until a partition is loaded, requests for it fail with COORDINATOR_LOAD_IN_PROGRESS.

use std::sync::Arc;
use std::time::Duration;

use coordinator::{Coordinator, Load, Shard};
use net::tasks::Tasks;
use parking_lot::Mutex;
use storage::{ReadError, TopicPartition};
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use crate::replica::partition::{Partition, ReadBound};

/// The size of one read. During a load, each partition has one piece of this size in memory.
const PIECE_BYTES: usize = 256 << 10;

/// Runs the partition loads of all coordinators.
pub(crate) struct Loader {
    tasks: Tasks,
    /// Held while records are applied, so that all loads together use at most one CPU and leave the others
    /// for clients.
    apply_lock: Arc<Mutex<()>>,
    running: watch::Sender<usize>,
}

impl Loader {
    pub(crate) fn new() -> Self {
        Self { tasks: Tasks::new(), apply_lock: Arc::default(), running: watch::Sender::new(0) }
    }

    /// Loads a partition on another thread. If the log is empty, the load completes before this call returns,
    /// so that a new topic is ready immediately.
    pub(crate) fn load<S: Shard>(
        &self,
        partition: &Arc<Partition>,
        coordinator: Arc<Coordinator<S>>,
        load: Load<S>,
    ) {
        let offsets = partition.offsets(&partition.lock());
        if offsets.log_start == offsets.log_end {
            return coordinator.finish_load(load, offsets.high_watermark);
        }

        self.running.send_modify(|running| *running += 1);
        let running = Running(self.running.clone());
        let (partition, apply_lock, cancelled) =
            (partition.clone(), self.apply_lock.clone(), self.tasks.cancelled());
        self.tasks.spawn_blocking(move || {
            read(&partition, &coordinator, load, &apply_lock, &cancelled);
            drop(running);
        });
    }

    /// Waits until no load is running, but not longer than `limit`.
    pub(crate) async fn idle(&self, limit: Duration) {
        // Loads that are still running at the timeout continue in the background.
        let _ = tokio::time::timeout(limit, self.running.subscribe().wait_for(|running| *running == 0)).await;
    }

    /// Stops all loads.
    pub(crate) async fn stop(&self, grace: Duration) {
        self.tasks.stop(grace).await;
    }
}

/// Keeps a load in the count of running loads until it is dropped.
struct Running(watch::Sender<usize>);

impl Drop for Running {
    fn drop(&mut self) {
        self.0.send_modify(|running| *running -= 1);
    }
}

/// Replays a partition's log into `load`, and hands the result to the coordinator.
fn read<S: Shard>(
    partition: &Arc<Partition>,
    coordinator: &Coordinator<S>,
    mut load: Load<S>,
    apply_lock: &Mutex<()>,
    cancelled: &CancellationToken,
) {
    for piece in pieces(partition) {
        // Stop early if the broker is shutting down or has lost the leadership.
        if cancelled.is_cancelled() || !coordinator.is_current(&load) {
            return;
        }

        let _guard = apply_lock.lock();
        let result = piece
            .map_err(|error| error.to_string())
            .and_then(|piece| load.batches(&piece).map_err(|error| error.to_string()));
        if let Err(error) = result {
            // If the replica was removed from this broker, its log may be deleted during the read. Do not log
            // that as an error.
            if coordinator.is_current(&load) {
                tracing::error!("{}: the log cannot be loaded: {error}", partition.name);
            }
            return coordinator.give_up(&load);
        }
    }
    coordinator.finish_load(load, partition.high_watermark());
}

/// The records of a log from its start to its end, in pieces of whole batches.
fn pieces(partition: &Arc<Partition>) -> impl Iterator<Item = Result<bytes::Bytes, ReadError>> + '_ {
    let mut next = partition.lock_unless_offline().map_or(0, |state| state.log.log_start_offset());
    std::iter::from_fn(move || {
        let slice = {
            // If the log directory has failed, return an error. Simply ending the iteration would make the
            // coordinator treat a partly loaded log as complete.
            let Ok(mut state) = partition.lock_unless_offline() else {
                let error = std::io::Error::other("the log directory is offline");
                return Some(Err(read_error(partition, error)));
            };
            partition.read(&mut state, next, PIECE_BYTES, ReadBound::LogEnd, true)
        };

        // Read the bytes after the partition's lock has been released.
        let piece = match slice {
            Ok(slice) if slice.len == 0 => return None,
            Ok(slice) => {
                protocol::memory::essential(|| slice.read()).map_err(|source| read_error(partition, source))
            }
            Err(error) => return Some(Err(error)),
        };

        // The read may end in the middle of a batch. Cut that batch off, and start the next piece with it.
        Some(piece.and_then(|mut bytes| {
            let whole = whole_batches(&bytes, &mut next);
            if whole == 0 {
                // The piece has no complete batch. Report corruption, because the iterator would otherwise
                // read from the same offset forever.
                let base_offset = partition
                    .lock_unless_offline()
                    .map_or(next, |state| state.log.active_segment_base_offset());
                return Err(ReadError::Corrupt { base_offset, position: 0 });
            }
            bytes.truncate(whole);
            Ok(bytes)
        }))
    })
}

fn read_error(partition: &Partition, source: std::io::Error) -> ReadError {
    let path = TopicPartition::to_string(&partition.name).into();
    ReadError::Io(storage::StorageError { operation: "read", path, source })
}

/// The length of the whole batches at the start of `bytes`. Sets `next` to the offset after them.
fn whole_batches(bytes: &[u8], next: &mut i64) -> usize {
    let mut end = 0;
    let mut batches = protocol::batch::batches(bytes);
    while let Some(Ok(batch)) = batches.next() {
        let Ok(header) = batch.header() else { break };
        end = batches.position();
        *next = header.next_offset();
    }
    end
}
