//! When this broker becomes the leader of a partition of a coordinator's topic, it reads the
//! log into memory. Each partition has its own thread. So a long log or a slow disk delays
//! neither the metadata, which drives the fail-over of everything else, nor other partitions.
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

/// The loads of all coordinators.
pub(crate) struct Loader {
    tasks: Tasks,
    /// Locked while records are applied. So all loads together use at most one processor, and the others serve clients.
    apply_lock: Arc<Mutex<()>>,
    running: watch::Sender<usize>,
}

impl Loader {
    pub(crate) fn new() -> Self {
        Self { tasks: Tasks::new(), apply_lock: Arc::default(), running: watch::Sender::new(0) }
    }

    /// Reads the log of a partition on another thread. An empty log
    /// finishes at once, so that a new topic is ready immediately.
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
        let (partition, apply_lock, cancelled) = (partition.clone(), self.apply_lock.clone(), self.tasks.cancelled());
        self.tasks.spawn_blocking(move || {
            read(&partition, &coordinator, load, &apply_lock, &cancelled);
            drop(running);
        });
    }

    /// Waits until no load is running, but not longer than `limit`.
    pub(crate) async fn idle(&self, limit: Duration) {
        // A load that takes longer continues.
        let _ = tokio::time::timeout(limit, self.running.subscribe().wait_for(|running| *running == 0)).await;
    }

    /// Stops all loads.
    pub(crate) async fn stop(&self, grace: Duration) {
        self.tasks.stop(grace).await;
    }
}

/// A load in progress.
struct Running(watch::Sender<usize>);

impl Drop for Running {
    fn drop(&mut self) {
        self.0.send_modify(|running| *running -= 1);
    }
}

fn read<S: Shard>(
    partition: &Arc<Partition>,
    coordinator: &Coordinator<S>,
    mut load: Load<S>,
    apply_lock: &Mutex<()>,
    cancelled: &CancellationToken,
) {
    for piece in pieces(partition) {
        if cancelled.is_cancelled() || !coordinator.is_wanted(&load) {
            return;
        }
        let _guard = apply_lock.lock();
        let result = piece
            .map_err(|error| error.to_string())
            .and_then(|piece| load.batches(&piece).map_err(|error| error.to_string()));
        if let Err(error) = result {
            // If this broker has lost the replica, the log may be deleted during the read. This is not an error.
            if coordinator.is_wanted(&load) {
                tracing::error!("{}: the log cannot be loaded: {error}", partition.name);
            }
            return coordinator.give_up(&load);
        }
    }
    coordinator.finish_load(load, partition.high_watermark());
}

/// The records of a log from its start to its end, in pieces of whole batches.
fn pieces(partition: &Arc<Partition>) -> impl Iterator<Item = Result<Vec<u8>, ReadError>> + '_ {
    let mut next = partition.enter().map_or(0, |state| state.log.log_start_offset());
    std::iter::from_fn(move || {
        let slice = {
            // The iterator ends if the log hangs in a directory that has failed.
            let state = partition.enter().ok()?;
            partition.read(&state, next, PIECE_BYTES, ReadBound::LogEnd, true)
        };
        let piece = match slice {
            Ok(slice) if slice.len == 0 => return None,
            Ok(slice) => slice.read().map_err(|source| {
                let path = TopicPartition::to_string(&partition.name).into();
                ReadError::Io(storage::StorageError { operation: "read", path, source })
            }),
            Err(error) => return Some(Err(error)),
        };
        Some(piece.and_then(|mut bytes| {
            let whole = whole_batches(&bytes, &mut next);
            if whole == 0 {
                // Otherwise the loop would read from the same offset forever.
                let base_offset =
                    partition.enter().map_or(next, |state| state.log.active_segment_base_offset());
                return Err(ReadError::Corrupt { base_offset, position: 0 });
            }
            bytes.truncate(whole);
            Ok(bytes)
        }))
    })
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
