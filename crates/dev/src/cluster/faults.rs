//! The injected disk and ISR faults that a broker consults. They are stored in the node's `Slot`, the state
//! that survives restarts of the node.

use std::collections::HashMap;
use std::io;
use std::sync::Arc;
use std::time::{Duration, Instant};

use net::dev::process::Process;
use parking_lot::{Condvar, Mutex};
use tokio_util::sync::CancellationToken;
use uuid::Uuid;

/// The `errno` values of disk errors, which are the same on Linux and macOS.
const EIO: i32 = 5;
const ENOSPC: i32 = 28;

/// The injected faults of one node.
#[derive(Default)]
pub(super) struct NodeFaults {
    pub(super) disk: Mutex<DiskFaults>,
    /// Writes to a slow disk wait here.
    writers: Condvar,
    /// The nodes that may not join the ISR, by topic id and partition. Every node has an identical copy of
    /// this map.
    pub(super) kept_out: Mutex<HashMap<(Uuid, i32), Vec<i32>>>,
}

#[derive(Clone, Copy, Default)]
pub(super) struct DiskFaults {
    pub(super) is_full: bool,
    pub(super) is_failing: bool,
    pub(super) latency: Duration,
    /// Whether a read or write has returned an injected error since the node last started. If so, a log
    /// directory has failed or is about to.
    pub(super) has_injected_error: bool,
    /// See [`broker::Faults::spares_node`].
    pub(super) spares_node: bool,
}

/// A node's faults as its broker sees them during one run, from a start of the node until its exit.
struct Run {
    faults: Arc<NodeFaults>,
    process: Option<Arc<Process>>,
    stop: CancellationToken,
}

impl DiskFaults {
    pub(super) fn is_healthy(&self) -> bool {
        !self.is_full && !self.is_failing && self.latency.is_zero()
    }
}

impl NodeFaults {
    /// Wakes the writes that are waiting for a slow disk. Call this after changing the latency, and after
    /// stopping or killing the node.
    pub(super) fn wake_writers(&self) {
        let _disk = self.disk.lock();
        self.writers.notify_all();
    }

    /// Whether a disk fault is active, which can make the node lose its log directories and exit.
    pub(super) fn may_end_node(&self) -> bool {
        !self.disk.lock().is_healthy()
    }

    /// Returns the faults for the node that is starting on this thread. `stop` is its signal for a graceful
    /// shutdown.
    pub(super) fn of_run(self: &Arc<Self>, stop: CancellationToken) -> Arc<dyn broker::Faults> {
        self.disk.lock().has_injected_error = false;
        Arc::new(Run { faults: self.clone(), process: Process::current(), stop })
    }
}

impl Run {
    /// Blocks for the injected latency. The wait ends early if the latency is lowered, or if the node is
    /// stopped or killed.
    fn wait_for_disk(&self) {
        let began = Instant::now();
        let mut disk = self.faults.disk.lock();
        while !self.stop.is_cancelled() && !self.process.as_ref().is_some_and(|process| process.is_killed()) {
            let Some(left) = disk.latency.checked_sub(began.elapsed()) else { return };
            self.faults.writers.wait_for(&mut disk, left);
        }
    }

    fn error(&self, writes: bool) -> io::Result<()> {
        let mut disk = self.faults.disk.lock();
        if !(disk.is_failing || writes && disk.is_full) {
            return Ok(());
        }
        disk.has_injected_error = true;
        Err(io::Error::from_raw_os_error(if disk.is_failing { EIO } else { ENOSPC }))
    }
}

impl broker::Faults for Run {
    fn before_write(&self) -> io::Result<()> {
        if self.faults.disk.lock().is_healthy() {
            return Ok(());
        }
        if !self.faults.disk.lock().latency.is_zero() {
            tokio::task::block_in_place(|| self.wait_for_disk());
        }
        self.error(true)
    }

    fn before_read(&self) -> io::Result<()> {
        self.error(false)
    }

    fn spares_node(&self) -> bool {
        self.faults.disk.lock().spares_node
    }

    fn is_kept_out(&self, topic_id: Uuid, partition: i32, node: i32) -> bool {
        self.faults.kept_out.lock().get(&(topic_id, partition)).is_some_and(|nodes| nodes.contains(&node))
    }
}
