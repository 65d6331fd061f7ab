//! Warns about what the client keeps retrying, so that a tool does not wait in silence.
//!
//! The client logs each failed attempt. A failure that lasts is printed once: a failed connection always, as
//! in Apache Kafka's tools, and anything else only on a terminal.

use std::collections::HashMap;
use std::fmt::Debug;
use std::io::{IsTerminal, stderr};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use tracing::field::{Field, Visit};
use tracing::{Event, Metadata, Subscriber, span};

use super::probe;
use crate::output::screen;
use crate::remedy;

/// The target of the client's log events about failed attempts.
const TARGET: &str = "minikafka_client::retry";
/// Shorter failures are normal while a broker starts or a leader moves.
pub(crate) const QUIET_PERIOD: Duration = Duration::from_secs(2);

/// Starts to watch the clients of this process.
pub(super) fn watch() {
    // This fails for a tool's second client, which is watched already.
    let _ = tracing::subscriber::set_global_default(Retries::default());
}

/// When each failure was first seen. `None` once it has been reported.
#[derive(Default)]
struct Retries(Mutex<HashMap<String, Option<Instant>>>);

impl Retries {
    fn is_due(&self, failure: &Failure, now: Instant) -> bool {
        let mut seen = self.0.lock();
        let first = seen.entry(failure.error.clone()).or_insert(Some(now));
        first.take_if(|first| now - *first + failure.waited >= QUIET_PERIOD).is_some()
    }
}

/// The fields of an event. Only a failed connection has more than the error.
#[derive(Default)]
struct Failure {
    error: String,
    host: Option<String>,
    port: u16,
    is_advertised: bool,
    waited: Duration,
}

impl Failure {
    async fn report(self) {
        let Self { error, host, port, is_advertised, .. } = self;
        let Some(host) = host else { return screen::warn(format!("Retrying: {error}")) };
        let cause = match probe::identify(&host, port).await {
            Some(server) => format!("This is the port of {server}, not of a Kafka broker."),
            None => remedy::of_unreachable(is_advertised).to_owned(),
        };
        screen::warn(format!("Cannot connect to {error}. {cause} Retrying."));
    }
}

impl Visit for Failure {
    fn record_debug(&mut self, field: &Field, value: &dyn Debug) {
        let value = format!("{value:?}");
        match field.name() {
            "error" => self.error = value,
            "host" => self.host = Some(value),
            "port" => self.port = value.parse().unwrap_or_default(),
            "is_advertised" => self.is_advertised = value == "true",
            "waited_ms" => self.waited = Duration::from_millis(value.parse().unwrap_or_default()),
            _ => {}
        }
    }
}

impl Subscriber for Retries {
    fn enabled(&self, metadata: &Metadata<'_>) -> bool {
        metadata.target() == TARGET && (metadata.fields().field("host").is_some() || stderr().is_terminal())
    }

    fn event(&self, event: &Event<'_>) {
        let mut failure = Failure::default();
        event.record(&mut failure);
        if self.is_due(&failure, Instant::now()) {
            net::tasks::spawn(failure.report());
        }
    }

    // The target has no spans.
    fn new_span(&self, _: &span::Attributes<'_>) -> span::Id {
        span::Id::from_u64(1)
    }
    fn record(&self, _: &span::Id, _: &span::Record<'_>) {}
    fn record_follows_from(&self, _: &span::Id, _: &span::Id) {}
    fn enter(&self, _: &span::Id) {}
    fn exit(&self, _: &span::Id) {}
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn persistent_connection_failure_is_reported_once() {
        let (retries, start) = (Retries::default(), Instant::now());
        let due = [0, 1, 2, 9].map(|at| retries.is_due(&Failure::default(), start + Duration::from_secs(at)));
        assert_eq!(due, [false, false, true, false]);
        let slow = Failure { error: "timeout".to_owned(), waited: QUIET_PERIOD, ..Failure::default() };
        assert!(retries.is_due(&slow, start));
    }
}
