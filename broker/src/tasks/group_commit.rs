//! Runs the syncs that `flush.messages` requires. The rules are in `replica/rules/syncs.rs`.
//!
//! Each log directory has a queue of the partitions that need a sync, and blocking threads that take turns at
//! it. A thread completes the waiting requests itself, so a synced write changes threads only twice. It ends
//! when the queue is empty.

use std::collections::VecDeque;
use std::future::poll_fn;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::{Duration, Instant};

use net::tasks::Tasks;
use parking_lot::Mutex;
use tokio::runtime::Handle;
use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;

use crate::replica::manager::ReplicaManager;
use crate::replica::partition::Partition;
use crate::replica::rules::{Acks, NextSync};

/// The maximum number of concurrent syncs in one log directory. The file system lets concurrent syncs share
/// their journal commits and cache flushes.
const SYNCS_PER_DIR: usize = 128;
/// The maximum number of concurrent syncs in all directories, which is half of tokio's blocking threads. Each
/// directory gets an equal share, so that a hung disk cannot take the threads of the others.
const SYNCS_PER_NODE: usize = 256;
/// After this time, a thread that serves a queue goes back to tokio's pool. If a limit on processes keeps the
/// pool from growing, its other jobs would otherwise never get a thread.
const TURN: Duration = Duration::from_millis(20);
/// The backoff after a sync has failed for a temporary reason, such as too many open files.
const RETRY_BACKOFF: Duration = Duration::from_millis(100);

struct GroupCommit {
    replicas: Arc<ReplicaManager>,
    tasks: Tasks,
    /// The partitions that have requested a sync.
    requests: Mutex<mpsc::UnboundedReceiver<Arc<Partition>>>,
    /// One queue for each log directory.
    queues: Vec<Mutex<Queue>>,
    threads_per_dir: usize,
}

#[derive(Default)]
struct Queue {
    waiting: VecDeque<Arc<Partition>>,
    /// The number of threads that serve this queue. It is positive while a partition is waiting.
    threads: usize,
}

/// Keeps a task on the `data` runtime that schedules the requested syncs, until `tasks` are cancelled. This
/// function must run on another runtime.
///
/// That task usually runs on the thread that has appended, once that connection has handled its buffered
/// requests. So pipelined requests share their first sync. If that thread hangs on a disk first, no other
/// thread can take the task over, so it is replaced whenever a directory stalls.
pub(crate) async fn run(
    replicas: Arc<ReplicaManager>,
    requests: mpsc::UnboundedReceiver<Arc<Partition>>,
    data: Handle,
    tasks: Tasks,
) {
    let cancel = tasks.cancelled();
    let queues: Vec<_> = replicas.dirs().iter().map(|_| Mutex::default()).collect();
    let threads_per_dir = (SYNCS_PER_NODE / queues.len().max(1)).clamp(1, SYNCS_PER_DIR);
    let requests = Mutex::new(requests);
    let group_commit = Arc::new(GroupCommit { replicas, tasks, requests, queues, threads_per_dir });

    while !cancel.is_cancelled() {
        let stop = cancel.child_token();
        group_commit.tasks.spawn_on(group_commit.clone().schedule_requested(stop.clone()), &data);
        cancel.run_until_cancelled(group_commit.replicas.stall_detector().next_stall()).await;
        stop.cancel();
    }
}

/// Waits until the leaders' present records are on the disk.
pub(crate) async fn wait_for_syncs(replicas: &ReplicaManager) {
    let mut ack = None;
    let wait = |partition: &Arc<Partition>| {
        let state = partition.lock_unless_stalled().filter(|state| state.is_leader())?;
        partition.await_write(&state, Acks::Leader, state.log.log_end_offset(), &mut ack)
    };
    let _registrations: Vec<_> =
        replicas.all().iter().filter(|it| !it.is_offline()).filter_map(wait).collect();
    if let Some(ack) = ack {
        ack.completed().await;
    }
}

impl GroupCommit {
    /// Schedules each partition that requests a sync, until `stop` is cancelled.
    async fn schedule_requested(self: Arc<Self>, stop: CancellationToken) {
        // The channel wakes only the task that polled it last, so a task that was replaced must not poll it.
        let next = |context: &mut Context<'_>| {
            let mut requests = self.requests.lock();
            if stop.is_cancelled() { Poll::Ready(None) } else { requests.poll_recv(context) }
        };
        let schedule_all = async {
            while let Some(partition) = poll_fn(next).await {
                self.schedule(partition);
            }
        };
        stop.run_until_cancelled(schedule_all).await;
    }

    /// Queues a partition, and starts a thread for it unless its directory has the maximum.
    fn schedule(self: &Arc<Self>, partition: Arc<Partition>) {
        let log_dir = partition.log_dir();
        let mut queue = self.queues[log_dir].lock();
        if queue.threads == self.threads_per_dir {
            queue.waiting.push_back(partition);
            return;
        }
        queue.threads += 1;
        drop(queue);
        self.spawn(log_dir, partition);
    }

    fn spawn(self: &Arc<Self>, log_dir: usize, first: Arc<Partition>) {
        let group_commit = self.clone();
        self.tasks.spawn_blocking(move || group_commit.serve(log_dir, first));
    }

    /// Syncs `first`, and then the partitions in the directory's queue until it is empty.
    fn serve(self: &Arc<Self>, log_dir: usize, first: Arc<Partition>) {
        let began = Instant::now();
        let mut next = Some(first);
        while let Some(partition) = next.filter(|_| !self.tasks.is_cancelled()) {
            if began.elapsed() > TURN {
                return self.spawn(log_dir, partition);
            }
            let mut again = self.sync(log_dir, &partition).then_some(partition);

            // A replica that has moved goes on in the queue of its new directory.
            if let Some(moved) = again.take_if(|partition| partition.log_dir() != log_dir) {
                self.schedule(moved);
            }

            let mut queue = self.queues[log_dir].lock();
            queue.waiting.extend(again);
            next = queue.waiting.pop_front();
            if next.is_none() {
                queue.threads -= 1;
            }
        }
    }

    /// Syncs a partition once, and completes its requests. Returns whether it needs another turn.
    fn sync(&self, log_dir: usize, partition: &Partition) -> bool {
        if partition.is_offline() || partition.is_deleted() {
            return false;
        }

        let Ok(next) = partition.sync_requested(&*self.replicas) else {
            std::thread::sleep(RETRY_BACKOFF);
            return true;
        };

        // If other partitions are queued, this one waits behind them anyway.
        if let NextSync::Linger(timeout) = next
            && self.queues[log_dir].lock().waiting.is_empty()
        {
            partition.linger(timeout);
        }
        next != NextSync::None
    }
}
