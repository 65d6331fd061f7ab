//! The gauges that Apache Kafka averages over the recent past, such as rates.
//!
//! They are computed from the totals at earlier scrapes, so they cost nothing between scrapes.

use std::time::{Duration, Instant};

use controller::ControllerSnapshot;

use super::process_metrics::cpu_seconds;
use super::text::Text;

/// The length of a sample window, which is Kafka's default for `metrics.sample.window.ms`. With frequent
/// scrapes, an average covers one to two windows.
const WINDOW: Duration = Duration::from_secs(30);

/// The values of the cumulative counters at one instant.
#[derive(Clone, Copy, Debug)]
pub(super) struct Totals {
    at: Instant,
    cpu_seconds: f64,
    controller: ControllerSnapshot,
}

impl Totals {
    /// Captures the current totals. Until the controller has started, pass a default `controller`.
    pub(super) fn now(controller: ControllerSnapshot) -> Self {
        Self { at: Instant::now(), cpu_seconds: cpu_seconds(), controller }
    }
}

/// The totals at the start of the previous window and of the current one.
pub(super) struct Windows {
    previous: Totals,
    current: Totals,
}

impl Windows {
    pub(super) fn new(start: Totals) -> Self {
        Self { previous: start, current: start }
    }

    /// Starts a new window if one is due, and returns the totals at which the averages begin.
    pub(super) fn advance(&mut self, now: Totals) -> Totals {
        if now.at.duration_since(self.current.at) >= WINDOW {
            self.previous = std::mem::replace(&mut self.current, now);
        }
        self.previous
    }
}

/// Writes the averages over the period from `since` to `now`.
pub(super) fn write(text: &mut Text, since: &Totals, now: &Totals, processors: usize) {
    let seconds = now.at.duration_since(since.at).as_secs_f64().max(1e-3);

    let idle = 1.0 - (now.cpu_seconds - since.cpu_seconds) / (seconds * processors as f64);
    for name in [
        "kafka_network_socketserver_networkprocessoravgidle_percent",
        "kafka_server_kafkarequesthandlerpool_requesthandleravgidle_percent",
    ] {
        let help = "Recent share of the processors' time that this process did not use, from 0 to 1. The same threads \
             serve the network and handle requests.";
        text.gauge(name, help, idle.clamp(0.0, 1.0));
    }

    let (before, after) = (&since.controller, &now.controller);
    if after.raft.is_none() {
        return;
    }
    let commits = after.commits.count.saturating_sub(before.commits.count);
    let commit_ms = after.commits.sum.saturating_sub(before.commits.sum).as_secs_f64() * 1e3;
    for (name, help, value) in [
        (
            "append_records_rate",
            "Metadata records per second that this node recently appended as the leader.",
            after.appended_records.saturating_sub(before.appended_records) as f64 / seconds,
        ),
        (
            "fetch_records_rate",
            "Metadata records per second that this node recently fetched from the leader.",
            after.fetched_records.saturating_sub(before.fetched_records) as f64 / seconds,
        ),
        (
            "commit_latency_avg",
            "Recent average time from the append of metadata to its commit, in ms; 0 if there was none.",
            commit_ms / commits.max(1) as f64,
        ),
    ] {
        text.gauge(&format!("kafka_server_raftmetrics_{name}"), help, value);
    }
}

#[cfg(test)]
mod tests {
    use controller::RaftSnapshot;

    use super::*;

    #[test]
    fn averages_forget_what_happened_before_the_previous_window() {
        let start = Instant::now();
        let totals = |second, cpu_seconds, appended_records| Totals {
            at: start + Duration::from_secs(second),
            cpu_seconds,
            controller: ControllerSnapshot {
                raft: Some(RaftSnapshot::default()),
                appended_records,
                ..ControllerSnapshot::default()
            },
        };
        let mut windows = Windows::new(totals(0, 0.0, 0));
        let mut scrape = |now: Totals| {
            let mut text = Text::default();
            write(&mut text, &windows.advance(now), &now, 2);
            let text = text.finish();
            let samples = Vec::from_iter(text.lines().filter(|line| !line.starts_with('#')));
            [samples[0], samples[2]].map(|line| line.split_once(' ').unwrap().1.to_owned())
        };

        assert_eq!(scrape(totals(10, 10.0, 100)), ["0.5", "10"]);
        assert_eq!(scrape(totals(40, 20.0, 100)), ["0.75", "2.5"]);
        assert_eq!(scrape(totals(70, 20.0, 100)), ["1", "0"]);
    }
}
