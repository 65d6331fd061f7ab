//! Groups of tasks that can be cancelled and awaited together, and helpers for blocking work.
//!
//! The functions here erase the type of the future or closure before they pass it to tokio. Otherwise each
//! caller would get its own copy of tokio's task machinery, which lengthens the build considerably.

#[cfg(feature = "server")]
pub mod changes;
#[cfg(feature = "server")]
pub mod lock;

use std::any::Any;
use std::cell::Cell;
use std::future::{Future, poll_fn};
use std::pin::pin;
use std::time::Duration;

use futures_util::FutureExt;
use tokio::runtime::{Builder, Handle, RuntimeFlavor};
use tokio::task::{JoinError, JoinHandle};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

thread_local! {
    static IS_CONTAINED: Cell<bool> = const { Cell::new(false) };
}

/// Starts a task that belongs to no group, like [`tokio::spawn`].
pub fn spawn<T: Send + 'static>(future: impl Future<Output = T> + Send + 'static) -> JoinHandle<T> {
    tokio::spawn(future.boxed())
}

/// Runs `work` on the blocking thread pool, and waits for its result. A panic in `work` propagates to the
/// caller.
pub async fn blocking<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> T {
    let result = spawn_erased(Box::new(|| Box::new(work()))).await;
    match result.map_err(JoinError::try_into_panic) {
        Ok(value) => *value.downcast().expect("`work` returns a `T`"),
        Err(Ok(panic)) => std::panic::resume_unwind(panic),
        // The runtime is shutting down, and this task ends with it.
        Err(Err(_)) => std::future::pending().await,
    }
}

fn spawn_erased(work: Box<dyn FnOnce() -> Box<dyn Any + Send> + Send>) -> JoinHandle<Box<dyn Any + Send>> {
    tokio::task::spawn_blocking(work)
}

/// Runs a short command on a new single-threaded runtime. It does not wait for abandoned blocking calls, such
/// as a DNS lookup that has timed out.
///
/// # Errors
///
/// The runtime cannot be started.
pub fn block_on<T>(command: impl Future<Output = T>) -> std::io::Result<T> {
    let runtime = Builder::new_current_thread().enable_all().build()?;
    let result = runtime.block_on(command);
    runtime.shutdown_background();
    Ok(result)
}

/// Runs `future`, marking it as work whose failure affects nothing else, such as one connection. A panic in
/// such work does not end the process.
pub async fn contained<F: Future>(future: F) -> F::Output {
    let mut future = pin!(future);
    poll_fn(|cx| {
        let _within = Within(IS_CONTAINED.replace(true));
        future.as_mut().poll(cx)
    })
    .await
}

/// Returns whether the code that runs on this thread is [`contained`].
pub fn is_contained() -> bool {
    IS_CONTAINED.get()
}

/// Restores the previous value of `IS_CONTAINED` on drop.
struct Within(bool);

impl Drop for Within {
    fn drop(&mut self) {
        IS_CONTAINED.set(self.0);
    }
}

/// A group of tasks that stop together. The owner cancels the group and then waits for its tasks.
#[derive(Clone, Default)]
pub struct Tasks {
    cancel: CancellationToken,
    tracker: TaskTracker,
}

impl Tasks {
    /// Creates an empty group.
    pub fn new() -> Self {
        Self::default()
    }

    /// Creates a child group, which is cancelled with this group but can also be stopped on its own.
    pub fn child(&self) -> Self {
        Self { cancel: self.cancel.child_token(), tracker: TaskTracker::new() }
    }

    /// Returns a token that is cancelled when the group must stop.
    pub fn cancelled(&self) -> CancellationToken {
        self.cancel.clone()
    }

    /// Whether the group must stop.
    pub fn is_cancelled(&self) -> bool {
        self.cancel.is_cancelled()
    }

    /// Starts a task of the group on the current tokio runtime.
    ///
    /// A cancelled task is not aborted. It must watch [`Tasks::cancelled`] and end by itself.
    pub fn spawn<F>(&self, future: F) -> JoinHandle<F::Output>
    where
        F: Future + Send + 'static,
        F::Output: Send + 'static,
    {
        self.tracker.spawn(future.boxed())
    }

    /// Like [`Tasks::spawn`], but starts the task on `runtime`.
    pub fn spawn_on<F>(&self, future: F, runtime: &Handle) -> JoinHandle<F::Output>
    where
        F: Future + Send + 'static,
        F::Output: Send + 'static,
    {
        self.tracker.spawn_on(future.boxed(), runtime)
    }

    /// Runs blocking file I/O on the runtime's blocking thread pool.
    pub fn spawn_blocking<F, T>(&self, work: F) -> JoinHandle<T>
    where
        F: FnOnce() -> T + Send + 'static,
        T: Send + 'static,
    {
        self.tracker.spawn_blocking(Box::new(work) as Box<dyn FnOnce() -> T + Send>)
    }

    /// Tells all tasks to stop, and waits for them, at most for `grace`.
    ///
    /// Returns the number of tasks that are still running after that time.
    pub async fn stop(&self, grace: Duration) -> usize {
        self.cancel.cancel();
        self.tracker.close();
        match tokio::time::timeout(grace, self.tracker.wait()).await {
            Ok(()) => 0,
            Err(_) => self.tracker.len(),
        }
    }
}

/// Calls `f`, which may block. If this thread is a worker, another thread takes over its connections
/// meanwhile.
///
/// Unlike `block_in_place`, this may also be called on a current-thread runtime, such as the one that serves
/// metrics. There, `f` simply blocks the thread.
pub fn run_blocking<T>(f: impl FnOnce() -> T) -> T {
    let (mut f, mut result) = (Some(f), None);
    block_if_possible(&mut || result = f.take().map(|f| f()));
    result.expect("the closure has been called")
}

fn block_if_possible(f: &mut dyn FnMut()) {
    match Handle::try_current().map(|handle| handle.runtime_flavor()) {
        Ok(RuntimeFlavor::MultiThread) => tokio::task::block_in_place(f),
        _ => f(),
    }
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc;

    use super::*;

    #[test]
    fn command_exits_without_waiting_for_an_abandoned_blocking_call() {
        let (release, released) = mpsc::channel();
        let (start, started) = tokio::sync::oneshot::channel();
        let command = async {
            tokio::task::spawn_blocking(move || {
                start.send(()).unwrap();
                released.recv_timeout(Duration::from_secs(30))
            });
            started.await.unwrap();
        };
        block_on(command).unwrap();
        release.send(()).expect("the call is still waiting");
    }
}
