//! The part of the consumer's task that maintains its group membership.
//!
//! ```text
//!   State ── Command ──▶ classic.rs or epochs.rs ──▶ coordinator
//!         ◀─ GroupEvent ─
//! ```
//! It has connections of its own, because brokers respond in order and JoinGroup may take long.

mod classic;
mod epochs;
mod sticky;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use net::LogPause;
use tokio::sync::mpsc;

use super::membership::{Credentials, Release};
use super::shared::Shared;
use super::state::{Command, GroupEvent};
use crate::config::GroupProtocol;
use crate::error::{Error, Result, ends_membership};
use crate::partition::TopicPartition;

/// How long JoinGroup and SyncGroup may take beyond the rebalance timeout. Also the timeout for leaving the
/// group on close.
const REBALANCE_MARGIN: Duration = Duration::from_secs(5);

/// The future that keeps the membership until the consumer is closed, and then leaves the group.
pub(super) fn membership(
    shared: &Arc<Shared>,
    inbox: mpsc::UnboundedReceiver<Command>,
) -> BoxFuture<'static, ()> {
    let (client, closed) = (shared.client.with_own_connections(), shared.closed.clone());
    let channel = ConsumerChannel {
        inbox,
        shared: shared.clone(),
        open_releases: 0,
        warnings: LogPause::new(),
        unconfirmed_since: None,
    };
    match shared.client.config().group_protocol {
        GroupProtocol::Classic => classic::Task::new(client, channel).run(closed).boxed(),
        GroupProtocol::Consumer => match epochs::new_id() {
            Ok(id) => epochs::Task::new(client, channel, id).run(closed).boxed(),
            Err(error) => async move { channel.fail(error) }.boxed(),
        },
    }
}

/// The membership's link to the state.
struct ConsumerChannel {
    inbox: mpsc::UnboundedReceiver<Command>,
    shared: Arc<Shared>,
    /// A member that is expelled during a release starts another. It may go on only when all have finished.
    open_releases: usize,
    warnings: LogPause,
    /// When the first heartbeat was sent that the coordinator has not confirmed.
    unconfirmed_since: Option<Instant>,
}

impl ConsumerChannel {
    fn assign(&self, partitions: BTreeSet<TopicPartition>) {
        self.shared.update(|state| state.hear(GroupEvent::Assign(partitions)));
    }

    /// Asks the consumer to give up partitions.
    fn release(&mut self, partitions: BTreeSet<TopicPartition>, release: Release) {
        self.open_releases += 1;
        self.shared.update(|state| state.hear(GroupEvent::Release(partitions, release)));
    }

    /// Stops the delivery of records, before the coordinator can give their partitions to others.
    fn leaves(&self) {
        let now = Instant::now();
        let idle = now.saturating_duration_since(self.shared.poll_timer.last_poll(now));
        self.shared.update_with_progress(|state| {
            if idle >= self.shared.client.config().max_poll_interval {
                state.poll_timed_out();
            }
            state.expel();
        });
    }

    /// How long the next heartbeat may take before the session must be assumed to have expired. A member that
    /// is cut off would otherwise go on with partitions that others have.
    fn session_left(&mut self, now: Instant) -> Duration {
        let since = *self.unconfirmed_since.get_or_insert(now);
        let config = self.shared.client.config();
        if config.is_like_java { Duration::MAX } else { config.session_timeout.saturating_sub(now - since) }
    }

    fn session_expired(&mut self) {
        tracing::warn!(
            "the consumer gives up its partitions: no heartbeat has succeeded for a whole session"
        );
        self.unconfirmed_since = None;
    }

    /// Passes an error on to the application, unless it is retriable. Returns it if it ends the membership.
    fn report(&self, error: Error) -> Result<()> {
        if ends_membership(&error) {
            return Err(error);
        }
        if !error.is_retriable() {
            self.shared.update(|state| state.report(None, error));
        }
        Ok(())
    }

    /// Like [`Self::report`], and then sleeps. There is no retry limit, so a member survives an outage of any
    /// length.
    async fn back_off(&self, error: Error) -> Result<()> {
        self.report(error.clone())?;
        if self.warnings.is_over(tokio::time::Instant::now()) {
            tracing::warn!("a request to the group coordinator has failed, retrying: {error}");
        }
        tokio::time::sleep(self.shared.client.config().retry_backoff_max).await;
        Ok(())
    }

    /// Ends the consumer with a fatal error.
    fn fail(&self, error: Error) {
        tracing::error!("the consumer's membership has ended: {error}");
        self.shared.update(|state| {
            state.report(None, error);
            state.end();
        });
    }

    /// Publishes the member's credentials, and returns the time of the last poll.
    fn exchange(&self, now: Instant, credentials: Credentials) -> Instant {
        self.shared.update(|state| state.identify(credentials));
        self.shared.poll_timer.last_poll(now)
    }

    /// A command that has already arrived.
    fn next_command(&mut self) -> Option<Command> {
        self.inbox.try_recv().ok().and_then(|command| self.filter(command))
    }

    fn filter(&mut self, command: Command) -> Option<Command> {
        let is_release = matches!(command, Command::Released);
        self.open_releases -= usize::from(is_release);
        (!is_release || self.open_releases == 0).then_some(command)
    }

    /// Waits for a command. Returns `None` at `until`, or when polling resumes after a long gap.
    async fn wait(&mut self, until: Option<Instant>) -> Option<Command> {
        let long = Duration::from_secs(3600);
        let until = until.unwrap_or_else(|| Instant::now() + long);
        tokio::select! {
            Some(command) = self.inbox.recv() => self.filter(command),
            () = self.shared.poll_timer.polling_resumed.notified() => None,
            () = tokio::time::sleep_until(until.into()) => None,
        }
    }
}
