//! Spare worker threads, beyond the usual one per CPU, which serve clients while other workers hang.
//!
//! A tokio runtime has a fixed number of workers, and only one of them polls the sockets. A worker that
//! hangs in a system call is lost until the call returns. If it is the one that polls, the other workers
//! sleep, and no client is served. So a runtime gets more workers than there are processors.
//!
//! Running more threads than CPUs is slow, because the OS preempts a thread that holds a lock while the
//! others wait for that lock. So as long as no worker hangs, each spare worker is suspended by a task that
//! blocks. Before blocking, the worker hands over the tasks that other workers cannot steal.

use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{Receiver, Sender, channel};
use std::task::{Context, Wake, Waker};

use tokio::runtime::Handle;
use tokio::sync::oneshot;
use tokio::task::{block_in_place, yield_now};

/// The workers count as hung after this many calls of [`SpareWorkers::workers_hang`] without progress. Until
/// then they may just be busy, or waiting for a processor.
const MAX_MISSED_PROBES: u32 = 10;

/// The spare workers of a runtime. Dropping this resumes them.
pub struct SpareWorkers {
    runtime: Handle,
    count: usize,
    /// One sender per suspended worker, which resumes when its sender is dropped. Empty while the spare
    /// workers are active.
    resting: Vec<Sender<()>>,
    /// Whether the runtime has run the last probe task.
    is_alive: Arc<AtomicBool>,
    missed: u32,
    /// How often the workers had parked, as of the last check.
    parks: u64,
}

impl SpareWorkers {
    /// Treats the workers of `runtime` in excess of the CPU count as spares. They are initially active.
    pub fn of(runtime: Handle) -> Self {
        let count = runtime.metrics().num_workers().saturating_sub(crate::dev::process::processors());
        Self {
            runtime,
            count,
            resting: Vec::new(),
            is_alive: Arc::new(AtomicBool::new(true)),
            missed: 0,
            parks: 0,
        }
    }

    /// Suspends the spare workers. Call this from another runtime, and only while no worker hangs.
    pub fn rest(&mut self) {
        if !self.resting.is_empty() {
            return;
        }

        for _ in 0..self.count {
            let (wake, woken) = channel();
            let (begins, begun) = oneshot::channel();
            self.runtime.spawn(rest(begins, woken));
            let runtime = self.runtime.clone();
            tokio::spawn(async move {
                // The suspended worker may have been polling the sockets, so wake another one to take over.
                let _ = begun.await;
                nudge(&runtime);
            });
            self.resting.push(wake);
        }
    }

    /// Resumes the spare workers, and wakes one worker to look for work immediately.
    pub fn serve(&mut self) {
        self.resting.clear();
        nudge(&self.runtime);
    }

    /// Returns whether all active workers seem to hang. Call this periodically, at intervals longer than a
    /// worker is usually busy.
    pub fn workers_hang(&mut self) -> bool {
        let metrics = self.runtime.metrics();
        let parks = (0..metrics.num_workers()).map(|worker| metrics.worker_park_count(worker)).sum();
        if std::mem::replace(&mut self.parks, parks) != parks {
            // A worker has parked since the last check, so it is not hung. A probe task would wake another
            // worker needlessly.
            self.missed = 0;
        } else if self.is_alive.swap(false, Ordering::Relaxed) {
            let is_alive = self.is_alive.clone();
            self.runtime.spawn(async move { is_alive.store(true, Ordering::Relaxed) });
            self.missed = 0;
        } else {
            self.missed += 1;
        }
        self.missed >= MAX_MISSED_PROBES
    }

    /// Returns whether the probe task of [`SpareWorkers::workers_hang`] has not run yet.
    pub fn may_be_missed(&self) -> bool {
        !self.is_alive.load(Ordering::Relaxed)
    }
}

/// Blocks a worker until the sender of `woken` is dropped.
async fn rest(begins: oneshot::Sender<()>, woken: Receiver<()>) {
    // Some of this worker's tasks cannot be stolen by other workers. `block_in_place` makes them available.
    block_in_place(|| ());
    while !is_worker() {
        // Another thread took over the worker during the call. Yield to get back onto a worker.
        yield_now().await;
        block_in_place(|| ());
    }

    drop(begins);
    // Nobody sends anything. The call returns when the sender is dropped.
    crate::dev::process::rest(|| woken.recv().unwrap_or_default());
}

/// Returns whether this thread is a worker. After [`block_in_place`], another thread may be the worker.
fn is_worker() -> bool {
    struct Woken(AtomicBool);
    impl Wake for Woken {
        fn wake(self: Arc<Self>) {
            self.0.store(true, Ordering::Relaxed);
        }
    }

    let woken = Arc::new(Woken(AtomicBool::new(false)));
    let waker = Waker::from(woken.clone());
    // On a worker, `yield_now` defers the wakeup until the current poll has finished. On any other thread, it
    // wakes the task immediately.
    let _ = pin!(yield_now()).poll(&mut Context::from_waker(&waker));
    !woken.0.load(Ordering::Relaxed)
}

/// Wakes a free worker. It takes over waiting tasks, and polls the sockets if no other worker does.
fn nudge(runtime: &Handle) {
    runtime.spawn(async {});
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::AtomicUsize;
    use std::time::Duration;

    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio::net::{TcpListener, TcpStream};
    use tokio::runtime::{Builder, Runtime};
    use tokio::time::{Instant, sleep, timeout};

    use super::*;

    const LIMIT: Duration = Duration::from_secs(20);

    fn runtime(workers: usize) -> Runtime {
        Builder::new_multi_thread().worker_threads(workers).enable_all().build().unwrap()
    }

    fn processors() -> usize {
        std::thread::available_parallelism().unwrap().get()
    }

    /// As many workers hang as there are processors. One of them is the worker that polls the sockets.
    #[test]
    fn spare_worker_threads_serve_requests_while_the_regular_workers_hang() {
        let (data, control) = (runtime(2 * processors()), runtime(1));
        let listener = data.block_on(TcpListener::bind("127.0.0.1:0")).unwrap();
        let address = listener.local_addr().unwrap();
        data.spawn(async move {
            loop {
                let (mut client, _) = listener.accept().await.unwrap();
                tokio::spawn(async move {
                    let byte = client.read_u8().await.unwrap();
                    client.write_u8(byte + 1).await.unwrap();
                });
            }
        });
        let ask = || async {
            let mut stream = TcpStream::connect(address).await.unwrap();
            stream.write_u8(1).await.unwrap();
            stream.read_u8().await.unwrap()
        };
        control.block_on(async {
            let mut spares = SpareWorkers::of(data.handle().clone());
            spares.rest();
            assert_eq!(timeout(LIMIT, ask()).await, Ok(2), "the other workers serve");
            let releases: Vec<_> = (0..processors())
                .map(|_| {
                    let (release, released) = channel::<()>();
                    data.spawn(async move {
                        let _ = released.recv();
                    });
                    release
                })
                .collect();
            let began = Instant::now();
            while !spares.workers_hang() {
                assert!(began.elapsed() < LIMIT, "nobody notices that the workers hang");
                sleep(Duration::from_millis(20)).await;
            }
            spares.serve();
            assert_eq!(timeout(LIMIT, ask()).await, Ok(2), "the spare workers serve");
            drop(releases);
        });
    }

    #[test]
    fn thread_stops_being_a_worker_after_block_in_place() {
        let data = runtime(1);
        let task = data.spawn(async {
            assert!(is_worker());
            let (serves, served) = channel();
            tokio::spawn(async move { serves.send(()) });
            // The other task runs, so another thread is the worker.
            block_in_place(|| served.recv()).unwrap();
            let was_worker = is_worker();
            yield_now().await;
            (was_worker, is_worker())
        });
        assert_eq!(data.block_on(task).unwrap(), (false, true));
    }

    /// A task that has yielded waits in a place that belongs to its worker.
    #[test]
    fn tasks_keep_running_when_spare_workers_are_parked() {
        let (data, control) = (runtime(2 * processors()), runtime(1));
        let iterations: Arc<Vec<AtomicUsize>> =
            Arc::new((0..8 * processors()).map(|_| AtomicUsize::new(0)).collect());
        for task in 0..iterations.len() {
            let iterations = iterations.clone();
            data.spawn(async move {
                loop {
                    iterations[task].fetch_add(1, Ordering::Relaxed);
                    tokio::task::yield_now().await;
                }
            });
        }
        control.block_on(async {
            let mut spares = SpareWorkers::of(data.handle().clone());
            for _ in 0..100 {
                spares.rest();
                sleep(Duration::from_millis(1)).await;
                let before: Vec<usize> =
                    iterations.iter().map(|count| count.load(Ordering::Relaxed)).collect();
                let began = Instant::now();
                while iterations
                    .iter()
                    .zip(&before)
                    .any(|(count, before)| count.load(Ordering::Relaxed) == *before)
                {
                    assert!(began.elapsed() < LIMIT, "a task does not go on");
                    sleep(Duration::from_millis(1)).await;
                }
                spares.serve();
            }
        });
        data.shutdown_background();
    }
}
