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

/// The longest time for leaving a group, and what JoinGroup may take longer than the rebalance.
const REBALANCE_MARGIN: Duration = Duration::from_secs(5);

/// What the consumer tells its group.
#[derive(Debug)]
pub(super) enum Command {
    Subscribe(Subscription),
    Released,
    /// A topic was deleted or made again, so it may have other partitions.
    Recount,
}

/// What the group tells its consumer.
#[derive(Debug)]
pub(super) enum GroupEvent {
    /// The credentials are for the last commit of these partitions.
    Release(BTreeSet<TopicPartition>, Release, Credentials),
    Assign(BTreeSet<TopicPartition>, Credentials),
    Failed(Error),
}

/// Whether somebody still asks for records, and who the consumer is in its group.
#[derive(Debug)]
pub(super) struct Pulse {
    credentials: Mutex<Credentials>,
    start: Instant,
    /// After a longer silence, the group may have given the consumer up. So it must hear that somebody is back.
    long_ms: u64,
    last_ms: AtomicU64,
    is_polling: AtomicBool,
    is_back: Notify,
    /// Cancelled when a consumer that closes has waited long enough for brokers.
    pub(super) too_late: CancellationToken,
}

impl Pulse {
    fn new(max_poll_interval: Duration) -> Self {
        Self {
            credentials: Mutex::new(Credentials::none()),
            start: Instant::now(),
            long_ms: max_poll_interval.as_millis() as u64 / 2,
            last_ms: AtomicU64::new(0),
            is_polling: AtomicBool::new(false),
            is_back: Notify::new(),
            too_late: CancellationToken::new(),
        }
    }

    /// The newest credentials. The consumer may not have heard of them.
    pub(super) fn credentials(&self) -> Credentials {
        self.credentials.lock().clone()
    }

    /// Somebody takes a record.
    pub(super) fn beat(&self, now: Instant) {
        let now_ms = now.saturating_duration_since(self.start).as_millis() as u64;
        let before = self.last_ms.load(Ordering::Relaxed);
        self.last_ms.store(now_ms, Ordering::Relaxed);
        if now_ms >= before + self.long_ms {
            self.is_back.notify_one();
        }
    }

    /// Somebody begins or ends to wait for records.
    fn wait(&self, is_polling: bool) {
        self.beat(Instant::now());
        self.is_polling.store(is_polling, Ordering::Relaxed);
    }

    fn last(&self, now: Instant) -> Instant {
        if self.is_polling.load(Ordering::Relaxed) {
            return now;
        }
        self.start + Duration::from_millis(self.last_ms.load(Ordering::Relaxed))
    }
}

/// Somebody waits for records while this exists.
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

/// The consumer's side. Dropping it ends the membership.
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
        let line = Line { inbox, outbox, pulse: pulse.clone() };
        let task = match config.group_protocol {
            GroupProtocol::Classic => tokio::spawn(classic::Task::new(client, line).run(closed.clone())),
            GroupProtocol::Consumer => tokio::spawn(epochs::Task::new(client, line)?.run(closed.clone())),
        };
        Ok(Self { commands, events, pulse, closed, task })
    }

    /// Whether the group has refused this consumer, and said everything about it.
    pub(super) fn is_over(&self) -> bool {
        self.events.is_closed() && self.events.is_empty()
    }

    /// Leaves the group.
    pub(super) async fn leave(mut self) {
        self.closed.cancel();
        // The task only ends early if it panics or the runtime ends.
        let _ = (&mut self.task).await;
    }
}

impl Drop for Group {
    fn drop(&mut self) {
        self.closed.cancel();
    }
}

/// Waits a moment if another attempt may help, and returns the error if not. A member outlasts a cluster that is away,
/// however long that takes.
async fn outlast(error: Error, config: &Config) -> Result<()> {
    if !error.is_retriable() {
        return Err(error);
    }
    tracing::warn!("cannot reach the group coordinator, retrying: {error}");
    tokio::time::sleep(config.retry_backoff_max).await;
    Ok(())
}

/// The side of the task.
struct Line {
    inbox: mpsc::UnboundedReceiver<Command>,
    outbox: mpsc::UnboundedSender<GroupEvent>,
    pulse: Arc<Pulse>,
}

impl Line {
    fn tell(&self, event: GroupEvent) {
        // Without a consumer, the task is about to be cancelled.
        let _ = self.outbox.send(event);
    }

    /// Notes who the consumer is now. Returns when it last asked for records.
    fn exchange(&self, now: Instant, credentials: Credentials) -> Instant {
        *self.pulse.credentials.lock() = credentials;
        self.pulse.last(now)
    }

    /// Waits until the consumer says something or is back after a long silence, at most until this time.
    async fn wait(&mut self, until: Option<Instant>) -> Option<Command> {
        let long = Duration::from_secs(3600);
        let until = until.unwrap_or_else(|| Instant::now() + long);
        tokio::select! {
            Some(command) = self.inbox.recv() => Some(command),
            () = self.pulse.is_back.notified() => None,
            () = tokio::time::sleep_until(until.into()) => None,
        }
    }
}
