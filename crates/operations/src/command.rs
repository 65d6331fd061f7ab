//! The options of `minikafka cluster`, its JSON output and its exit codes.

use std::collections::BTreeSet;
use std::io::{Write, stdout};
use std::time::{Duration, Instant};

use clap::{Args, Subcommand, value_parser};
use client::Admin;
use serde_json::{Value, json};

use crate::execute::{Failure, Pace, move_replicas, show_plan};
use crate::health::{self, Finding, Kind};
use crate::plan::Goal;
use crate::report::Output;
use crate::space;
use crate::survey::survey;

const YES: u8 = 0;
const NO: u8 = 1;
const UNKNOWN: u8 = 2;
const CHECK_INTERVAL: Duration = Duration::from_millis(500);

const MOVE_HELP: &str = "Exits with 0 when it has finished, 1 if the request is impossible, and 2 after an error. After an \
                         interruption, run it again to continue.";

/// How to reach the cluster, and how to print the result.
#[derive(Clone, Debug, Args)]
pub struct Connection {
    /// Addresses of some brokers; default: those in --command-config, or localhost:9092
    #[arg(long, global = true, value_name = "HOST:PORT,...")]
    pub bootstrap_server: Option<String>,
    /// Client properties, for TLS and SASL
    #[arg(long, global = true, value_name = "FILE")]
    pub command_config: Option<String>,
    /// Print the result as one JSON object, and progress to standard error
    #[arg(long, global = true)]
    pub json: bool,
}

/// The subcommands.
#[derive(Clone, Debug, Subcommand)]
pub enum Command {
    /// Check the brokers, controllers and partitions, or whether a node can be stopped
    #[command(after_help = "Exits with 0 for yes, 1 for no, and 2 if the answer is unknown.\n\n\
                            Example: minikafka cluster health --without 2 --wait 5m")]
    Health {
        /// Check whether these nodes can be stopped together
        #[arg(long, value_name = "ID,...", value_delimiter = ',')]
        without: Vec<i32>,
        /// Repeat the check until the answer is yes, for at most this long, such as 30s or 5m
        #[arg(long, value_name = "DURATION", value_parser = humantime::parse_duration)]
        wait: Option<Duration>,
    },
    /// Spread replicas and leaders evenly, or change a replication factor
    #[command(after_help = format!("{MOVE_HELP}\n\nExample: minikafka cluster balance --throttle 20M --execute"))]
    Balance {
        /// Move only these topics; default: all
        #[arg(long, value_name = "NAME,...", value_delimiter = ',')]
        topic: Vec<String>,
        /// The new replication factor of those topics
        #[arg(long, value_name = "N", requires = "topic", value_parser = value_parser!(u16).range(1..))]
        replicas: Option<u16>,
        /// Raise every smaller replication factor to this one, also those of the internal topics
        #[arg(long, value_name = "N", conflicts_with = "replicas", value_parser = value_parser!(u16).range(1..))]
        min_replicas: Option<u16>,
        /// Put cordoned brokers back into use, for example after a drain
        #[arg(long)]
        uncordon: bool,
        /// The options that `drain` has too.
        #[command(flatten)]
        options: MoveOptions,
    },
    /// Move all replicas off brokers, and unregister those that are stopped
    #[command(after_help = format!("{MOVE_HELP}\n\nExample: minikafka cluster drain 4,5 --execute"))]
    Drain {
        /// The brokers to empty
        #[arg(value_name = "ID,...", value_delimiter = ',', required = true)]
        brokers: Vec<i32>,
        /// Allow partitions to end up in fewer racks
        #[arg(long)]
        allow_rack_loss: bool,
        /// The options that `balance` has too.
        #[command(flatten)]
        options: MoveOptions,
    },
}

/// The common options of `balance` and `drain`.
#[derive(Clone, Debug, Args)]
pub struct MoveOptions {
    /// Carry out the plan, instead of only showing it
    #[arg(long)]
    execute: bool,
    /// Limit each broker's copying to this many bytes per second, such as 500K or 20M
    #[arg(long, value_name = "RATE", value_parser = parse_rate)]
    throttle: Option<i64>,
    /// The most partitions that are copied at once
    #[arg(long, value_name = "N", default_value_t = Pace::default().max_moves, value_parser = value_parser!(u16).range(1..=200))]
    max_moves: u16,
    /// Exit with 2 after this long, and leave the running moves to the next run; default: no limit
    #[arg(long, value_name = "DURATION", value_parser = humantime::parse_duration)]
    timeout: Option<Duration>,
    /// Exit with 2 if no move has made progress for this long
    #[arg(long, value_name = "DURATION", value_parser = humantime::parse_duration, default_value = "2m")]
    stall_timeout: Duration,
    /// Assume that no two log directories share a disk, even if they report the same free space
    #[arg(long)]
    separate_disks: bool,
    /// Ignore the racks of the brokers
    #[arg(long)]
    disable_rack_aware: bool,
}

/// Parses bytes per second, with an optional binary unit.
///
/// # Errors
///
/// The text is not a positive rate.
pub fn parse_rate(text: &str) -> Result<i64, &'static str> {
    const EXPECTED: &str = "expected a whole number of bytes per second, such as 1000000, 500K or 20M";
    let (digits, unit) = text.split_at(text.find(|c: char| !c.is_ascii_digit()).unwrap_or(text.len()));
    let factor: i64 = match unit.trim_end_matches("/s").to_lowercase().as_str() {
        "" | "b" => 1,
        "k" | "kb" | "ki" | "kib" => 1 << 10,
        "m" | "mb" | "mi" | "mib" => 1 << 20,
        "g" | "gb" | "gi" | "gib" => 1 << 30,
        _ => return Err(EXPECTED),
    };
    digits.parse().ok().and_then(|number| factor.checked_mul(number)).filter(|rate| *rate > 0).ok_or(EXPECTED)
}

impl Command {
    /// Runs the command with a client, or reports why there is none. Returns the exit code.
    pub async fn run(self, admin: Result<Admin, String>, is_json: bool) -> u8 {
        let output = &mut Output::new(is_json);
        let (code, result) = match (admin, self) {
            (Err(error), _) => failed(&Failure::Unavailable(error)),
            (Ok(admin), Self::Health { without, wait }) => {
                check_health(&admin, &without.into_iter().collect(), wait.unwrap_or_default(), is_json).await
            }
            (Ok(admin), Self::Balance { topic, replicas, min_replicas, uncordon, options }) => {
                let goal = Goal {
                    topics: topic.into_iter().collect(),
                    replicas: replicas.map(usize::from),
                    min_replicas: min_replicas.map_or_default(usize::from),
                    uncordons: uncordon,
                    ..Goal::default()
                };
                options.run(&admin, goal, output).await
            }
            (Ok(admin), Self::Drain { brokers, allow_rack_loss, options }) => {
                let drained = brokers.into_iter().collect();
                options
                    .run(
                        &admin,
                        Goal { drained, allows_rack_loss: allow_rack_loss, ..Goal::default() },
                        output,
                    )
                    .await
            }
        };

        if is_json {
            let _ = writeln!(stdout(), "{result}");
        }
        code
    }
}

impl MoveOptions {
    async fn run(self, admin: &Admin, goal: Goal, output: &mut Output) -> (u8, Value) {
        let goal =
            &Goal { ignores_racks: self.disable_rack_aware, has_separate_disks: self.separate_disks, ..goal };
        let pace = Pace {
            throttle: self.throttle,
            max_moves: self.max_moves,
            timeout: self.timeout,
            stall_timeout: Some(self.stall_timeout),
        };
        let result = if self.execute {
            move_replicas(admin, goal, pace, output).await
        } else {
            show_plan(admin, goal, output).await.map(|(_, plan)| plan)
        };

        let plan = match result {
            Ok(plan) => plan,
            Err(failure) => return failed(&failure),
        };
        if !self.execute && !plan.moves.is_empty() {
            output.line("Nothing has changed yet. Add --execute to carry out this plan.");
        }
        (
            YES,
            json!({"executed": self.execute, "brokers": plan.brokers, "moves": plan.moves, "notes": plan.notes}),
        )
    }
}

fn failed(failure: &Failure) -> (u8, Value) {
    Output::new(true).line(failure);
    let code = if matches!(failure, Failure::Rejected(_)) { NO } else { UNKNOWN };
    (code, json!({"error": failure.to_string()}))
}

async fn check_health(admin: &Admin, without: &BTreeSet<i32>, wait: Duration, is_json: bool) -> (u8, Value) {
    let began = Instant::now();
    let mut progress = Output::new(true);
    let (snapshot, findings) = loop {
        let snapshot = survey(admin).await;
        let findings = match &snapshot {
            Ok(snapshot) => health::check(snapshot, without),
            Err(error) => vec![Finding::new(Kind::NoResponse, vec![error.to_string()])],
        };
        if health::overall_health(&findings) == Some(true) || began.elapsed() >= wait {
            break (snapshot.ok(), findings);
        }

        progress.once(format!("Waiting. {}", findings[0].message));
        tokio::time::sleep(CHECK_INTERVAL).await;
    };

    if !is_json {
        let output = Output::default();
        snapshot.iter().for_each(|snapshot| output.summary(snapshot));
        output.findings(&findings, without);
    }

    let is_healthy = health::overall_health(&findings);
    let snapshot = snapshot.unwrap_or_default();
    let disks = space::disks(&snapshot.brokers, false);
    let brokers = snapshot.brokers.iter().map(|(id, broker)| {
        let room = space::of_broker(&disks, *id).map(|space| space.room);
        json!({"id": id, "rack": broker.rack, "running": snapshot.is_running(*id), "roomBytes": room})
    });
    let result = json!({"ok": is_healthy, "findings": findings, "brokers": Value::from_iter(brokers), "quorum": snapshot.quorum});
    (is_healthy.map_or(UNKNOWN, |is_ok| if is_ok { YES } else { NO }), result)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rate_is_a_positive_number_with_a_binary_unit() {
        assert_eq!(["1000", "500K", "20MiB/s"].map(parse_rate), [Ok(1000), Ok(500 << 10), Ok(20 << 20)]);
        for wrong in ["", "0", "-1", "M", "1.5M", "20Mbit", "99999999999G"] {
            assert!(parse_rate(wrong).is_err(), "{wrong}");
        }
    }
}
