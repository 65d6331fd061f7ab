//! Overloads a broker in 128 MiB and 1,024 files in every way at once: `cargo xtask soak overload`.
//!
//! The broker must survive, and a small producer, a group member and a transaction must never fail. They use raw
//! requests, so that no client hides an error by retrying. Heavy work may be refused, but each kind must also succeed.

mod heavy;
mod neighbours;

use std::process::ExitCode;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use minikafka_tests::dev::Dev;
use minikafka_tests::node::cgroup::{Container, Limits};
use minikafka_tests::node::process::{peak_kib, raise_open_files};
use minikafka_tests::random::Random;

use crate::sizes::work::Outcome;

pub(crate) const USAGE: &str = "\
cargo xtask soak overload [OPTIONS]
  --minutes N   default: 20
  --seed N      default: 1
It needs permission to create cgroups. MINIKAFKA_BIN names the server to test.";

const SETTINGS: &[&str] = &[
    "--override=message.max.bytes=104857600",
    "--override=log.cleaner.backoff.ms=1000",
    "--override=log.segment.bytes=104857600",
    "--override=log.retention.bytes=200000000",
    "--override=log.retention.check.interval.ms=2000",
    "--override=log.segment.delete.delay.ms=1000",
];

/// One round of a client's work, which includes its pause.
type Round = Box<dyn FnMut() -> Outcome + Send>;

/// How a client's rounds have ended.
#[derive(Default)]
struct Tally {
    succeeded: usize,
    failed: usize,
    last_error: String,
}

/// Runs with the given options, and returns `None` if they are invalid.
pub(crate) fn run(words: &[String]) -> Option<ExitCode> {
    let (mut minutes, mut seed) = (20, 1);
    for pair in words.chunks(2) {
        match pair {
            [option, value] if option == "--minutes" => minutes = value.parse().ok()?,
            [option, value] if option == "--seed" => seed = value.parse().ok()?,
            _ => return None,
        }
    }

    let outcome = soak(Duration::from_secs(60 * minutes), Random::new(seed));
    Some(
        outcome
            .inspect_err(|why| eprintln!("FAILED: {why}"))
            .map_or(ExitCode::FAILURE, |()| ExitCode::SUCCESS),
    )
}

fn soak(duration: Duration, random: Random) -> Outcome {
    raise_open_files();
    let container = Container::new(1, Limits { memory_mib: Some(128), cpus: None }, 1)?;
    let mut dev = container.start(|| Dev::with_open_files(1024, SETTINGS))?;

    // The neighbours are at work before the overload begins.
    let neighbours = neighbours::start(dev.address(1))?;
    let neighbour_count = neighbours.len();
    let clients = neighbours.into_iter().chain(heavy::start(dev.address(1), random)?);

    let is_over = Arc::new(AtomicBool::new(false));
    let spawn = |(name, round)| {
        let is_over = Arc::clone(&is_over);
        (name, thread::spawn(move || repeat(round, &is_over)))
    };
    let threads: Vec<_> = clients.map(spawn).collect();

    let end = Instant::now() + duration;
    while Instant::now() < end && dev.child.try_wait()?.is_none() {
        thread::sleep(Duration::from_secs(1));
    }
    is_over.store(true, Ordering::Relaxed);

    println!("| Client | Succeeded | Failed | Last error |\n|---|--:|--:|---|");
    let mut failed = Vec::new();
    for (index, (name, thread)) in threads.into_iter().enumerate() {
        let tally = thread.join().map_err(|_| format!("{name} has panicked"))?;
        println!("| {name} | {} | {} | {} |", tally.succeeded, tally.failed, tally.last_error);
        if tally.succeeded == 0 || index < neighbour_count && tally.failed > 0 {
            failed.push(name);
        }
    }

    if let Some(status) = dev.child.try_wait()? {
        return Err(format!("the broker has ended ({status})").into());
    }
    println!("\nThe broker's peak was {} MiB, with its code.", peak_kib(dev.child.id()) >> 10);
    if failed.is_empty() { Ok(()) } else { Err(failed.join(", ").into()) }
}

fn repeat(mut round: Round, is_over: &AtomicBool) -> Tally {
    let mut tally = Tally::default();
    while !is_over.load(Ordering::Relaxed) {
        match round() {
            Ok(()) => tally.succeeded += 1,
            Err(error) => (tally.failed, tally.last_error) = (tally.failed + 1, error.to_string()),
        }
    }
    tally
}
