//! The retry backoff and the deadline of a call.
//!
//! The command-line tools turn the log events of this module into warnings, and depend on the names of their
//! fields.

use std::sync::Arc;
use std::time::{Duration, Instant};

use net::client::{Backoff, ClientError};
use protocol::ErrorCode;
use protocol::versions::{self, ApiKey, Listener};

use crate::config::Config;
use crate::error::Error;
use crate::node::Node;
use crate::target::Target;

/// How long to retry an unknown topic, because a new topic takes a moment to reach all brokers.
const NEW_TOPIC_GRACE: Duration = Duration::from_secs(2);

/// The upper limit on a consumer's close timeout, which matches the default of Java's consumers.
const MAX_CLOSE_TIMEOUT: Duration = Duration::from_secs(30);

/// How long a broker may be silent beyond `fetch.max.wait.ms`, before other brokers are tried.
pub(crate) const MAX_SILENCE: Duration = Duration::from_secs(2);
/// How often a consumer then looks for such brokers.
pub(crate) const SILENCE_INTERVAL: Duration = Duration::from_secs(1);

/// The total time that a closing consumer waits for brokers.
pub(crate) fn closing_time(config: &Config) -> Duration {
    MAX_CLOSE_TIMEOUT.min(config.request_timeout)
}

/// The error for an operation that did not finish within [`closing_time`].
pub(crate) fn closed_without_response(config: &Config) -> Error {
    let last = Error::missing(
        ErrorCode::BROKER_NOT_AVAILABLE,
        "the consumer is closing, and no broker is responding",
    );
    Error::TimedOut { after: closing_time(config), last: Arc::new(last) }
}

/// The pause after this many failed attempts at a record.
pub(crate) fn backoff(config: &Config, failures: u32) -> Duration {
    doubled(config.retry_backoff, config.retry_backoff_max, failures)
}

/// A backoff that is `first` after one failure, and doubles with each further one.
pub(crate) fn doubled(first: Duration, max: Duration, failures: u32) -> Duration {
    first.saturating_mul(1 << failures.saturating_sub(1).min(16)).min(max.max(first))
}

/// Logs a failed connection attempt if the error is retriable. Any other error fails the call instead.
pub(crate) fn log_failed_connection(node: &Node, error: &Error, waited: Duration) {
    if error.is_retriable() {
        let (is_advertised, waited_ms) = (node.id >= 0, waited.as_millis());
        tracing::debug!(%error, host = %node.host, port = node.port, is_advertised, waited_ms, "cannot connect");
    }
}

/// The retry state of one call.
#[derive(Debug)]
pub(crate) struct Attempts {
    backoff: Backoff,
    start: Instant,
    limit: Duration,
    deadline: Instant,
    /// Whether an unknown topic is retried until the deadline, because it may be created in the meantime.
    awaits_topics: bool,
    /// Why the previous attempt failed.
    last: Option<Error>,
}

impl Attempts {
    /// Creates the retry state for a call that starts at `now` and times out after `limit`.
    pub(crate) fn new(config: &Config, limit: Duration, now: Instant) -> Self {
        let backoff = Backoff::new(config.retry_backoff, config.retry_backoff_max);
        Self { backoff, start: now, limit, deadline: now + limit, awaits_topics: false, last: None }
    }

    /// Retries an unknown topic until the deadline, instead of only during the grace period.
    pub(crate) fn awaiting_topics(self) -> Self {
        Self { awaits_topics: true, ..self }
    }

    /// When the call times out.
    pub(crate) fn deadline(&self) -> Instant {
        self.deadline
    }

    /// Returns the error for an attempt that was interrupted by the deadline. Prefers the previous attempt's
    /// error, because that error names a cause.
    pub(crate) fn cut_short(&self) -> Error {
        self.last
            .clone()
            .unwrap_or_else(|| Error::missing(ErrorCode::BROKER_NOT_AVAILABLE, "no broker answers"))
    }

    /// Returns the error to report for a request that `node` did not respond to. A timeout may be replaced
    /// with a message that names the request, and says if the request needs the active controller.
    pub(crate) fn unanswered(
        &self,
        error: Error,
        node: &Node,
        target: Target<'_>,
        key: i16,
        now: Instant,
    ) -> Error {
        let name = versions::api(key).map_or("the request", |api| api.name);
        // Brokers forward write requests to the controller.
        let is_read = name.starts_with("Describe") || matches!(key, ApiKey::API_VERSIONS | ApiKey::FETCH);
        let needs_controller = target == Target::Controller
            || (!is_read && versions::range(Listener::Controller, key).is_some());

        let is_cut_short = now >= self.deadline && self.last.is_none();
        let has_timed_out =
            matches!(&error, Error::Connection { source, .. } if matches!(**source, ClientError::TimedOut));

        let what = match needs_controller {
            true if is_cut_short || has_timed_out => format!(
                "{node} is connected, but did not respond to {name}, which needs the active controller. Check that a \
                 majority of the controllers (or ZooKeeper servers) is running"
            ),
            false if is_cut_short => format!("{node} is connected, but did not respond to {name}"),
            _ => return error,
        };
        Error::missing(ErrorCode::REQUEST_TIMED_OUT, what)
    }

    /// Returns whether to stop retrying: either the error is not retriable, or a topic is still unknown after
    /// the grace period and the call is not waiting for its creation.
    pub(crate) fn is_final(&self, error: &Error, now: Instant) -> bool {
        let is_unknown = error.code() == Some(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION);
        !error.is_retriable() || (is_unknown && !self.awaits_topics && now >= self.start + NEW_TOPIC_GRACE)
    }

    /// Handles a failed attempt. Returns the backoff before the next one, or the final error of the call.
    pub(crate) fn after(&mut self, error: Error, now: Instant, random: u32) -> Result<Duration, Error> {
        if self.is_final(&error, now) {
            return Err(error);
        }

        let pause = self.backoff.pause(random);
        if now + pause >= self.deadline {
            let last = match error {
                Error::TimedOut { last, .. } => last,
                error => Arc::new(error),
            };
            return Err(Error::TimedOut { after: self.limit, last });
        }

        tracing::debug!(%error, "retrying");
        self.last = Some(error);
        Ok(pause)
    }
}

/// A random number, for example for backoff jitter.
pub(crate) fn random() -> u32 {
    getrandom::u32().unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn retry_backoff_grows_until_the_call_times_out() {
        let start = Instant::now();
        let mut attempts = Attempts::new(&Config::default(), Duration::from_secs(1), start);
        let missing = || Error::missing(ErrorCode::BROKER_NOT_AVAILABLE, "no broker");
        let pause = |attempts: &mut Attempts, at| attempts.after(missing(), start + at, u32::MAX / 2);
        let first = pause(&mut attempts, Duration::ZERO).unwrap();
        let second = pause(&mut attempts, Duration::ZERO).unwrap();
        assert!(second > first * 3 / 2, "{first:?} {second:?}");
        let over = pause(&mut attempts, Duration::from_millis(900)).unwrap_err();
        assert_eq!(over.to_string(), "timed out after 1000 ms: no broker");
    }

    #[test]
    fn unknown_topic_is_retried_only_during_the_grace_period() {
        let start = Instant::now();
        let mut attempts = Attempts::new(&Config::default(), Duration::from_secs(60), start);
        let mut unknown = |at| {
            let error = Error::missing(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION, "no topic");
            attempts.after(error, start + at, 0)
        };
        assert!(unknown(NEW_TOPIC_GRACE / 2).is_ok());
        assert!(matches!(unknown(NEW_TOPIC_GRACE), Err(Error::Missing { .. })));
    }

    #[test]
    fn non_retriable_error_is_returned_at_once() {
        let now = Instant::now();
        let mut attempts = Attempts::new(&Config::default(), Duration::from_secs(1), now);
        let error = Error::Config(crate::ConfigError::UnknownKey("x".to_owned()));
        assert!(matches!(attempts.after(error, now, 0), Err(Error::Config(_))));
    }
}
