//! The background task that maintains a consumer's group membership, and its channels to the consumer.
//!
//! ```text
//!   Consumer ── Command ──▶ task: classic.rs or epochs.rs ──▶ coordinator
//!            ◀─ GroupEvent ─
//! ```
//! The task has connections of its own, because brokers respond in order and JoinGroup may take long.

mod classic;
mod epochs;
mod sticky;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use tokio::sync::{Notify, mpsc};
use tokio_util::sync::CancellationToken;

use super::membership::{Credentials, Release};
use super::subscription::Subscription;
use crate::client::Client;
use crate::config::{Config, GroupProtocol};
use crate::error::{Error, Result};
use crate::partition::TopicPartition;

/// How long JoinGroup and SyncGroup may take beyond the rebalance timeout. Also the timeout for leaving the
/// group on close.
const REBALANCE_MARGIN: Duration = Duration::from_secs(5);

/// A message from the consumer to the group task.
#[derive(Debug)]
pub(super) enum Command {
    Subscribe(Subscription),
    Released,
    /// A topic was created or deleted, so partition counts may have changed.
    Recount,
}

/// A message from the group task to the consumer.
#[derive(Debug)]
pub(super) enum GroupEvent {
    /// The member has a new generation or epoch, and still owns its partitions.
    Credentials(Credentials),
    /// Partitions are revoked or lost. The credentials are for their final commit.
    Release(BTreeSet<TopicPartition>, Release, Credentials),
    Assign(BTreeSet<TopicPartition>, Credentials),
    Failed(Error),
}

/// State shared by the consumer and the group task: the time of the last poll, and the latest credentials.
#[derive(Debug)]
pub(super) struct Pulse {
    credentials: Mutex<Credentials>,
    start: Instant,
    /// A poll after a gap of this length wakes the group task, which may have left the group and must rejoin.
    idle_threshold_ms: u64,
    last_poll_ms: AtomicU64,
    is_polling: AtomicBool,
    polling_resumed: Notify,
    /// Cancelled when the timeout of `Consumer::close` expires.
    pub(super) close_timed_out: CancellationToken,
}

impl Pulse {
    fn new(max_poll_interval: Duration) -> Self {
        Self {
            credentials: Mutex::new(Credentials::none()),
            start: Instant::now(),
            idle_threshold_ms: max_poll_interval.as_millis() as u64 / 2,
            last_poll_ms: AtomicU64::new(0),
            is_polling: AtomicBool::new(false),
            polling_resumed: Notify::new(),
            close_timed_out: CancellationToken::new(),
        }
    }

    /// The latest credentials, which may be newer than the consumer's copy.
    pub(super) fn credentials(&self) -> Credentials {
        self.credentials.lock().clone()
    }

    /// Records a poll by the application.
    pub(super) fn beat(&self, now: Instant) {
        let now_ms = now.saturating_duration_since(self.start).as_millis() as u64;
        let before = self.last_poll_ms.load(Ordering::Relaxed);
        self.last_poll_ms.store(now_ms, Ordering::Relaxed);
        if now_ms >= before + self.idle_threshold_ms {
            self.polling_resumed.notify_one();
        }
    }

    /// Records that the application starts or stops waiting for records.
    fn wait(&self, is_polling: bool) {
        self.beat(Instant::now());
        self.is_polling.store(is_polling, Ordering::Relaxed);
    }

    fn last_poll(&self, now: Instant) -> Instant {
        if self.is_polling.load(Ordering::Relaxed) {
            return now;
        }
        self.start + Duration::from_millis(self.last_poll_ms.load(Ordering::Relaxed))
    }
}

/// While this guard exists, the application is waiting for records, so `max.poll.interval.ms` cannot expire.
pub(super) struct Waiting<'a>(&'a Pulse);

impl<'a> Waiting<'a> {
    pub(super) fn new(pulse: &'a Pulse) -> Self {
        pulse.wait(true);
        Self(pulse)
    }
}

impl Drop for Waiting<'_> {
    fn drop(&mut self) {
        self.0.wait(false);
    }
}

/// The consumer's handle to the group task. Dropping it ends the membership.
#[derive(Debug)]
pub(super) struct Group {
    pub(super) commands: mpsc::UnboundedSender<Command>,
    pub(super) events: mpsc::UnboundedReceiver<GroupEvent>,
    pub(super) pulse: Arc<Pulse>,
    closed: CancellationToken,
    task: tokio::task::JoinHandle<()>,
}

impl Group {
    /// Starts the task.
    pub(super) fn start(client: &Client) -> Result<Self> {
        let (config, client) = (client.config(), client.with_own_connections());
        config.check_group()?;
        let (commands, inbox) = mpsc::unbounded_channel();
        let (outbox, events) = mpsc::unbounded_channel();
        let (pulse, closed) = (Arc::new(Pulse::new(config.max_poll_interval)), CancellationToken::new());
        let channel = ConsumerChannel { inbox, outbox, pulse: pulse.clone() };
        let task = match config.group_protocol {
            GroupProtocol::Classic => tokio::spawn(classic::Task::new(client, channel).run(closed.clone())),
            GroupProtocol::Consumer => tokio::spawn(epochs::Task::new(client, channel)?.run(closed.clone())),
        };
        Ok(Self { commands, events, pulse, closed, task })
    }

    /// Whether the group task has ended and all its events have been received.
    pub(super) fn is_over(&self) -> bool {
        self.events.is_closed() && self.events.is_empty()
    }

    /// Leaves the group.
    pub(super) async fn leave(mut self) {
        self.closed.cancel();
        // Ignore a join error, which only means that the task panicked or the runtime is shutting down.
        let _ = (&mut self.task).await;
    }
}

impl Drop for Group {
    fn drop(&mut self) {
        self.closed.cancel();
    }
}

/// Sleeps after a retriable error, and returns any other error. There is no retry limit, so a member survives
/// an outage of any length.
async fn back_off_if_retriable(error: Error, config: &Config) -> Result<()> {
    if !error.is_retriable() {
        return Err(error);
    }
    tracing::warn!("cannot reach the group coordinator, retrying: {error}");
    tokio::time::sleep(config.retry_backoff_max).await;
    Ok(())
}

/// The group task's end of the channels to the consumer.
struct ConsumerChannel {
    inbox: mpsc::UnboundedReceiver<Command>,
    outbox: mpsc::UnboundedSender<GroupEvent>,
    pulse: Arc<Pulse>,
}

impl ConsumerChannel {
    fn tell(&self, event: GroupEvent) {
        // Sending fails only if the consumer was dropped, in which case this task is about to be cancelled.
        let _ = self.outbox.send(event);
    }

    /// Asks the consumer to give up partitions.
    fn release(&self, partitions: BTreeSet<TopicPartition>, release: Release, credentials: Credentials) {
        // Send the credentials first, so that a commit that is waiting for the new generation can retry
        // before its partitions are revoked.
        if release == Release::InOrder {
            self.tell(GroupEvent::Credentials(credentials.clone()));
        }
        self.tell(GroupEvent::Release(partitions, release, credentials));
    }

    /// Publishes the member's credentials, and returns the time of the last poll.
    fn exchange(&self, now: Instant, credentials: Credentials) -> Instant {
        *self.pulse.credentials.lock() = credentials;
        self.pulse.last_poll(now)
    }

    /// Waits for a command. Returns `None` at `until`, or when polling resumes after a long gap.
    async fn wait(&mut self, until: Option<Instant>) -> Option<Command> {
        let long = Duration::from_secs(3600);
        let until = until.unwrap_or_else(|| Instant::now() + long);
        tokio::select! {
            Some(command) = self.inbox.recv() => Some(command),
            () = self.pulse.polling_resumed.notified() => None,
            () = tokio::time::sleep_until(until.into()) => None,
        }
    }
}
