//! The lock around a consumer's [`State`], and the channels that carry out its effects.

use std::collections::HashMap;
use std::sync::atomic::{AtomicBool, AtomicI64, Ordering};
use std::time::Instant;

use parking_lot::Mutex;
use tokio::sync::{Notify, mpsc, oneshot};
use tokio_util::sync::CancellationToken;

use super::offsets::Offsets;
use super::poll_timer::PollTimer;
use super::positions::FetchJob;
use super::state::{Command, Commit, Effect, Job, State};
use crate::client::Client;
use crate::error::{Error, Result};
use crate::retry::closed_without_response;

#[derive(Debug)]
pub(super) struct Shared {
    pub(super) client: Client,
    pub(super) created: Instant,
    locked: Mutex<Locked>,
    has_task: AtomicBool,
    pub(super) poll_timer: PollTimer,
    /// Whether the application must look at the state before it takes another record from its chunk.
    needs_attention: AtomicBool,
    wake: Notify,
    /// The position of the application's chunk when it last asked for a record. -1 if the state knows that.
    processed_up_to: AtomicI64,
    wants_sessions: AtomicBool,
    /// Cancelled when the consumer is closed or dropped.
    pub(super) closed: CancellationToken,
    /// Cancelled when the timeout of `Consumer::close` expires.
    pub(super) close_timed_out: CancellationToken,
}

#[derive(Debug)]
struct Locked {
    state: State,
    /// The channels to the consumer's task. Effects wait in the state while there is no task.
    outboxes: Option<Outboxes>,
}

#[derive(Debug)]
struct Outboxes {
    jobs: mpsc::UnboundedSender<Job>,
    fetchers: HashMap<i32, mpsc::UnboundedSender<FetchJob>>,
    new_fetchers: mpsc::UnboundedSender<mpsc::UnboundedReceiver<FetchJob>>,
    commits: mpsc::UnboundedSender<Commit>,
    commands: mpsc::UnboundedSender<Command>,
}

/// The other ends of the channels, for the consumer's task.
#[derive(Debug)]
pub(super) struct Inboxes {
    pub(super) jobs: mpsc::UnboundedReceiver<Job>,
    pub(super) new_fetchers: mpsc::UnboundedReceiver<mpsc::UnboundedReceiver<FetchJob>>,
    pub(super) commits: mpsc::UnboundedReceiver<Commit>,
}

impl Shared {
    pub(super) fn new(client: Client) -> Self {
        let created = Instant::now();
        Self {
            created,
            locked: Mutex::new(Locked { state: State::new(client.clone(), created), outboxes: None }),
            has_task: AtomicBool::new(false),
            poll_timer: PollTimer::new(client.config().max_poll_interval),
            needs_attention: AtomicBool::new(false),
            wake: Notify::new(),
            processed_up_to: AtomicI64::new(-1),
            wants_sessions: AtomicBool::new(true),
            closed: CancellationToken::new(),
            close_timed_out: CancellationToken::new(),
            client,
        }
    }

    /// Opens the channels for a new task, unless there is one.
    pub(super) fn open(&self) -> Option<(Inboxes, mpsc::UnboundedReceiver<Command>)> {
        if self.has_task.load(Ordering::Acquire) {
            return None;
        }

        let (jobs, job_inbox) = mpsc::unbounded_channel();
        let (new_fetchers, fetcher_inbox) = mpsc::unbounded_channel();
        let (commits, commit_inbox) = mpsc::unbounded_channel();
        let (commands, command_inbox) = mpsc::unbounded_channel();

        // Another thread may have been quicker.
        let mut guard = self.locked.lock();
        if self.has_task.swap(true, Ordering::AcqRel) {
            return None;
        }
        guard.outboxes = Some(Outboxes { jobs, fetchers: HashMap::new(), new_fetchers, commits, commands });
        Some((Inboxes { jobs: job_inbox, new_fetchers: fetcher_inbox, commits: commit_inbox }, command_inbox))
    }

    /// Records that the task has ended. That ends the consumer too, unless another task can take over.
    pub(super) fn task_ended(&self) {
        let mut guard = self.locked.lock();
        if !self.closed.is_cancelled() && !std::thread::panicking() && guard.state.runtime_ended() {
            guard.outboxes = None;
            self.has_task.store(false, Ordering::Release);
            return self.wake.notify_one();
        }
        drop(guard);

        self.closed.cancel();
        self.update(State::task_ended);
    }

    /// Changes the state, and passes its effects on in their order.
    pub(super) fn update<T>(&self, change: impl FnOnce(&mut State) -> T) -> T {
        let mut guard = self.locked.lock();
        let Locked { state, outboxes } = &mut *guard;
        let result = change(state);
        let Some(Outboxes { jobs, fetchers, new_fetchers, commits, commands }) = outboxes else {
            return result;
        };

        // Sending fails only if the consumer's task has ended, which the state knows.
        let mut must_wake = false;
        for effect in state.effects(Instant::now) {
            match effect {
                Effect::Wake => must_wake = true,
                Effect::WakeStream(stream) => stream.notify_one(),
                Effect::Commit(commit) => drop(commits.send(commit)),
                Effect::SendCommand(command) => drop(commands.send(command)),
                Effect::Run(job) => drop(jobs.send(job)),
                Effect::Fetch(node, targets) => {
                    let fetcher = fetchers.entry(node.id).or_insert_with(|| {
                        let (fetcher, requests) = mpsc::unbounded_channel();
                        let _ = new_fetchers.send(requests);
                        fetcher
                    });
                    let _ = fetcher.send((node, targets));
                }
            }
        }
        drop(guard);

        if must_wake {
            self.needs_attention.store(true, Ordering::Release);
            self.wake.notify_one();
        }
        result
    }

    /// Records the application's progress in its chunk. It happens for each record, so it takes no lock.
    pub(super) fn processed_up_to(&self, offset: i64) {
        self.processed_up_to.store(offset, Ordering::Release);
    }

    /// Like [`Shared::update`], but first passes that progress on to the state.
    pub(super) fn update_with_progress<T>(&self, change: impl FnOnce(&mut State) -> T) -> T {
        self.update(|state| {
            if let offset @ 0.. = self.processed_up_to.swap(-1, Ordering::AcqRel) {
                state.processed_up_to(offset);
            }
            change(state)
        })
    }

    pub(super) fn needs_attention(&self) -> bool {
        self.needs_attention.load(Ordering::Acquire)
    }

    /// Records that the application is about to look at the state.
    pub(super) fn attend(&self) {
        self.needs_attention.swap(false, Ordering::AcqRel);
    }

    /// Waits until there may be news for the application.
    pub(super) async fn changed(&self) {
        self.wake.notified().await;
    }

    pub(super) fn wants_sessions(&self) -> bool {
        self.wants_sessions.load(Ordering::Relaxed)
    }

    pub(super) fn disable_sessions(&self) {
        self.wants_sessions.store(false, Ordering::Relaxed);
    }

    /// Commits offsets of this tenure, and waits for the result or for the timeout of `Consumer::close`.
    pub(super) async fn commit(&self, offsets: Offsets, tenure: Option<u64>) -> Result<()> {
        if offsets.is_empty() {
            return Ok(());
        }

        let (reply, result) = oneshot::channel();
        self.update(|state| state.commit(offsets, tenure, Some(reply)));
        match self.close_timed_out.run_until_cancelled(result).await {
            Some(result) => result.unwrap_or(Err(Error::Closed)),
            None => Err(closed_without_response(self.client.config())),
        }
    }
}
