//! Runs Apache Kafka's three performance tools, each in a new JVM, and reads their results.

use std::io::{self, Read, Seek};
use std::process::Stdio;
use std::time::{Duration, Instant};

use minikafka_tests::node::process::dying_with_the_test;
use minikafka_tests::{node, setup};

/// Bytes of a record's value.
const VALUE: &str = "1024";

/// The tools for one topic.
pub(super) struct Tools {
    pub(super) bootstrap: String,
    pub(super) topic: String,
    pub(super) records: u64,
    pub(super) round_trips: u64,
    pub(super) limit: Duration,
}

impl Tools {
    /// `kafka-producer-perf-test`: records per second.
    pub(super) fn produce(&self) -> io::Result<f64> {
        let Tools { bootstrap, topic, records, .. } = self;
        let words = format!(
            "--topic {topic} --num-records {records} --record-size {VALUE} --throughput -1 \
             --producer-props bootstrap.servers={bootstrap} acks=all"
        );
        self.run("ProducerPerformance", &words, |text| text.lines().find_map(|line| produced(line, *records)))
    }

    /// `kafka-consumer-perf-test`: records per second, without the time to join the group.
    pub(super) fn consume(&self) -> io::Result<f64> {
        let Tools { bootstrap, topic, records, limit, .. } = self;
        let timeout = limit.as_millis();
        let words = format!(
            "--bootstrap-server {bootstrap} --topic {topic} --group {topic} --messages {records} --timeout {timeout}"
        );
        self.run("ConsumerPerformance", &words, |text| text.lines().find_map(|line| consumed(line, *records)))
    }

    /// `kafka-e2e-latency`: the average, in milliseconds. Its percentiles are whole milliseconds.
    pub(super) fn latency(&self) -> io::Result<f64> {
        let Tools { bootstrap, topic, round_trips, .. } = self;
        self.run("EndToEndLatency", &format!("{bootstrap} {topic} {round_trips} all {VALUE}"), |text| {
            average(text, *round_trips)
        })
    }

    /// Returns the value that `value` finds in the tool's output.
    fn run(&self, class: &str, words: &str, value: impl Fn(&str) -> Option<f64>) -> io::Result<f64> {
        let (java, mut output) = (node::java(setup::NEW_KAFKA), tempfile::tempfile()?);
        let mut command = dying_with_the_test(&java[0]);
        // The language decides how numbers are printed.
        command.arg("-Duser.language=en").args(&java[1..]).arg(format!("org.apache.kafka.tools.{class}"));
        command.args(words.split(' ')).stdin(Stdio::null());
        let mut child = command.stdout(output.try_clone()?).stderr(output.try_clone()?).spawn()?;
        let deadline = Instant::now() + self.limit;
        while child.try_wait()?.is_none() {
            if Instant::now() > deadline {
                child.kill()?;
                child.wait()?;
                return Err(io::Error::other(format!("not done in {} s", self.limit.as_secs())));
            }
            std::thread::sleep(Duration::from_millis(20));
        }
        let mut text = String::new();
        output.rewind()?;
        output.read_to_string(&mut text)?;
        value(&text).ok_or_else(|| {
            text.lines().take(20).for_each(|line| eprintln!("{class}: {line}"));
            io::Error::other("the tool failed")
        })
    }
}

/// Only the summary has percentiles. It counts the records that were acknowledged.
fn produced(line: &str, records: u64) -> Option<f64> {
    let rest = line.strip_prefix(&format!("{records} records sent, ")).filter(|_| line.contains("99th"))?;
    rest.split(' ').next()?.parse().ok()
}

fn consumed(line: &str, records: u64) -> Option<f64> {
    let columns: Vec<&str> = line.split(", ").collect();
    let [_, _, _, _, count, _, _, _, _, rate] = columns[..] else { return None };
    rate.parse().ok().filter(|_| count.parse().is_ok_and(|count: u64| count >= records))
}

/// The first record does not count. It waits for the start of the producer, which can take as long as all others together.
fn average(text: &str, count: u64) -> Option<f64> {
    let after = |start| {
        text.lines().find_map(|line| line.strip_prefix(start)?.split(' ').next()?.parse::<f64>().ok())
    };
    Some((after("Avg latency: ")? * count as f64 - after("0\t")?) / (count - 1) as f64)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tool_output_is_accepted_only_if_all_records_were_transferred() {
        let window =
            "500 records sent, 99.5 records/sec (0.10 MB/sec), 4.0 ms avg latency, 9.0 ms max latency.";
        let summary = format!("{window}, 3 ms 50th, 8 ms 95th, 9 ms 99th, 9 ms 99.9th.");
        assert_eq!(
            [produced(window, 500), produced(&summary, 500), produced(&summary, 501)],
            [None, Some(99.5), None]
        );
        let read =
            "2026-01-01 10:00:00:000, 2026-01-01 10:00:02:000, 0.5, 0.2, 500, 250.0, 1000, 1000, 0.5, 500.0";
        assert_eq!([consumed(read, 500), consumed(read, 501)], [Some(500.0), None]);
        assert_eq!(average("0\t92.0\nAvg latency: 20.0000 ms\n", 5), Some(2.0));
    }
}
