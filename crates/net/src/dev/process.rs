//! Emulates a process for each node of an in-process cluster: a group of threads that are frozen and killed
//! together.
//!
//! A node creates its runtimes and threads through this module, and they join the [`Process`] of the creating
//! thread. Under `minikafka start` there is no emulated process, so each function just calls tokio or the
//! standard library.
//!
//! A process is frozen by giving each worker a task that blocks. Other tasks need not cooperate, and polling
//! has no extra cost.

use std::cell::RefCell;
use std::future::{Future, poll_fn};
use std::io;
use std::pin::pin;
use std::sync::{Arc, LazyLock};
use std::thread::JoinHandle;
use std::time::Duration;

use parking_lot::{Condvar, Mutex};
use tokio::runtime::{Builder, Handle, Runtime};
use tokio_util::sync::CancellationToken;

use crate::dev::network::Node;

/// How long a freeze waits for a worker that is blocked, for example on a disk. That worker freezes once it
/// is unblocked.
const FREEZE_TIMEOUT: Duration = Duration::from_secs(1);

thread_local! {
    static CURRENT: RefCell<Option<Member>> = const { RefCell::new(None) };
}

/// The emulated process of a node. Each start of the node creates a new process.
pub struct Process {
    node: Node,
    state: Mutex<State>,
    changed: Condvar,
    killed: CancellationToken,
}

#[derive(Default)]
struct State {
    is_frozen: bool,
    runtimes: Vec<Handle>,
    /// The number of workers that are frozen, or suspended as spares.
    still: usize,
    threads: usize,
}

/// A guard that counts a thread as part of a process until the guard is dropped.
struct Member(Arc<Process>);

impl Member {
    fn of(process: &Arc<Process>) -> Self {
        process.state.lock().threads += 1;
        Self(process.clone())
    }
}

impl Drop for Member {
    fn drop(&mut self) {
        self.0.change(|state| state.threads -= 1);
    }
}

impl Process {
    /// Creates a process for this node, with no threads yet.
    pub fn new(node: Node) -> Arc<Self> {
        Arc::new(Self {
            node,
            state: Mutex::default(),
            changed: Condvar::new(),
            killed: CancellationToken::new(),
        })
    }

    /// Returns the process of this thread.
    pub fn current() -> Option<Arc<Self>> {
        CURRENT.try_with(|member| member.borrow().as_ref().map(|member| member.0.clone())).ok().flatten()
    }

    /// Returns the id of the node that this process runs.
    pub fn node(&self) -> i32 {
        self.node.id
    }

    /// Returns this process's node in the cluster's network.
    pub fn place(&self) -> &Node {
        &self.node
    }

    /// Starts a thread of this process.
    pub fn spawn<T: Send + 'static>(
        self: &Arc<Self>,
        name: &str,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> io::Result<JoinHandle<T>> {
        let member = Member::of(self);
        std::thread::Builder::new().name(name.to_owned()).spawn(move || {
            CURRENT.set(Some(member));
            let result = work();
            CURRENT.set(None);
            result
        })
    }

    /// Freezes the process, like SIGSTOP. Sockets stay open, and timers fire only after [`Process::thaw`].
    /// Blocks until all workers have stopped, for at most one second.
    pub fn freeze(self: &Arc<Self>) {
        let mut state = self.state.lock();
        state.is_frozen = true;
        let runtimes = state.runtimes.clone();
        drop(state);

        let mut workers = 0;
        for runtime in runtimes {
            for _ in 0..runtime.metrics().num_workers() {
                let process = self.clone();
                runtime.spawn(async move { process.stand_still(|| ()) });
                workers += 1;
            }
        }

        self.changed.wait_while_for(&mut self.state.lock(), |state| state.still < workers, FREEZE_TIMEOUT);
    }

    /// Resumes a frozen process, like SIGCONT.
    pub fn thaw(&self) {
        self.change(|state| state.is_frozen = false);
    }

    /// Kills the process, like SIGKILL. Each [`block_on`] drops its future, and its caller then drops the
    /// runtime with all its tasks.
    pub fn kill(&self) {
        self.killed.cancel();
        self.thaw();
    }

    /// Returns whether the process was killed. If so, the results and errors of its remaining threads are
    /// meaningless.
    pub fn is_killed(&self) -> bool {
        self.killed.is_cancelled()
    }

    /// Blocks until all threads have ended. Returns false if some are left after `timeout`.
    pub fn wait_for_end(&self, timeout: Duration) -> bool {
        let mut state = self.state.lock();
        self.changed.wait_while_for(&mut state, |state| state.threads > 0, timeout);
        state.runtimes.clear();
        state.threads == 0
    }

    fn change(&self, change: impl FnOnce(&mut State)) {
        change(&mut self.state.lock());
        self.changed.notify_all();
    }

    /// Runs `wait`, and then blocks for as long as the process is frozen. The worker counts as stopped
    /// throughout.
    fn stand_still(&self, wait: impl FnOnce()) {
        self.change(|state| state.still += 1);
        wait();
        let mut state = self.state.lock();
        self.changed.wait_while(&mut state, |state| state.is_frozen);
        state.still -= 1;
    }
}

/// Builds a runtime with all drivers enabled, as part of the current thread's process. The runtime must live
/// as long as that process.
pub fn runtime(builder: &mut Builder) -> io::Result<Runtime> {
    builder.enable_all();
    let Some(process) = Process::current() else { return builder.build() };
    let joined = Arc::downgrade(&process);
    let runtime = builder
        .on_thread_start(move || CURRENT.set(joined.upgrade().as_ref().map(Member::of)))
        .on_thread_stop(|| CURRENT.set(None))
        .build()?;
    process.state.lock().runtimes.push(runtime.handle().clone());
    Ok(runtime)
}

/// Starts a thread in the same process as the current thread.
pub fn thread<T: Send + 'static>(
    name: &str,
    work: impl FnOnce() -> T + Send + 'static,
) -> io::Result<JoinHandle<T>> {
    match Process::current() {
        Some(process) => process.spawn(name, work),
        None => std::thread::Builder::new().name(name.to_owned()).spawn(work),
    }
}

/// Runs the main future of a thread. Returns `None` if its process is killed.
pub fn block_on<F: Future>(runtime: &Runtime, work: F) -> Option<F::Output> {
    let Some(process) = Process::current() else { return Some(runtime.block_on(work)) };
    // A current-thread runtime is frozen by the blocking task that `freeze` spawns. In a multi-thread
    // runtime, this thread is not a worker, so it must check for a freeze itself.
    let is_worker = runtime.handle().runtime_flavor() == tokio::runtime::RuntimeFlavor::CurrentThread;
    let (mut work, mut killed) = (pin!(work), pin!(process.killed.cancelled()));
    runtime.block_on(poll_fn(|cx| {
        if !is_worker {
            process.changed.wait_while(&mut process.state.lock(), |state| state.is_frozen);
        }
        if killed.as_mut().poll(cx).is_ready() {
            return std::task::Poll::Ready(None);
        }
        work.as_mut().poll(cx).map(Some)
    }))
}

/// Returns the number of CPUs that this program may use. The result is cached, because the lookup reads
/// several files.
pub fn processors() -> usize {
    static PROCESSORS: LazyLock<usize> =
        LazyLock::new(|| std::thread::available_parallelism().map_or(1, usize::from));
    *PROCESSORS
}

/// Suspends a spare worker until `wait` returns. A freeze treats the worker as already stopped.
pub(crate) fn rest(wait: impl FnOnce()) {
    match Process::current() {
        Some(process) => process.stand_still(wait),
        None => wait(),
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicUsize, Ordering};
    use std::sync::mpsc;

    use super::*;

    #[test]
    fn in_process_node_with_a_busy_task_can_be_frozen_thawed_and_killed() {
        let (process, iterations) =
            (Process::new(Node { id: 1, ..Node::default() }), Arc::new(AtomicUsize::new(0)));
        let (counted, (begun, has_begun)) = (iterations.clone(), mpsc::channel());
        let node = process.spawn("node", move || {
            let runtime = runtime(Builder::new_multi_thread().worker_threads(3)).unwrap();
            runtime.spawn(async move {
                begun.send(Process::current().unwrap().node()).unwrap();
                loop {
                    counted.fetch_add(1, Ordering::Relaxed);
                    tokio::task::yield_now().await;
                }
            });
            block_on(&runtime, std::future::pending::<()>())
        });
        assert_eq!(has_begun.recv(), Ok(1));
        process.freeze();
        assert_eq!(process.state.lock().still, 3);
        let frozen = iterations.load(Ordering::Relaxed);
        process.thaw();
        while iterations.load(Ordering::Relaxed) == frozen {
            std::thread::yield_now();
        }
        process.freeze();
        process.kill();
        assert_eq!(node.unwrap().join().unwrap(), None);
        assert!(process.wait_for_end(Duration::from_secs(30)));
        assert_eq!(Arc::strong_count(&iterations), 1, "the task is dropped");
    }
}
