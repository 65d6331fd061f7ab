//! `minikafka explore`: reruns an application's tests with one Kafka fault at a time.
//!
//! ```text
//!   two runs without faults ─▶ plan ─▶ search ─▶ report
//!                                       │  ▲
//!                  a rule for each test ▼  │ outcome, compare
//!                                      runner ─▶ the command ─▶ its clusters
//! ```
//!
//! Only this file and `runner` do IO or read the clock. The clusters' side is `crates/steering/src/cluster/exploration.rs`.

mod compare;
mod fault;
#[cfg(test)]
mod fixtures;
mod options;
mod outcome;
mod plan;
mod report;
mod runner;
mod search;

use std::fs::File;
use std::io::{self, Write};
use std::process::ExitCode;
use std::sync::atomic::AtomicBool;
use std::time::{Duration, Instant};

use steering::exchange::Plan;

pub use self::options::Options;
use self::report::{Report, count};
use self::runner::Runner;
use self::search::Search;

/// Longer than a consumer's default session timeout, which some recoveries wait for.
const HANG_MARGIN: Duration = Duration::from_secs(90);

/// Explores until all faults are tried, the budget is spent or `is_interrupted` is set, and prints the report.
pub fn run(options: &Options, is_interrupted: &AtomicBool) -> io::Result<ExitCode> {
    let junit = options.junit.as_ref().map(|path| {
        File::create(path).map_err(|error| io::Error::other(format!("--junit {}: {error}", path.display())))
    });
    let junit = junit.transpose()?;
    let mut runner = Runner::new(options, is_interrupted)?;
    let mut report =
        explore(options, &mut runner).unwrap_or_else(|error| Report::failed(&error.to_string(), ""));
    report.runs = runner.runs;
    if let Some(mut file) = junit {
        file.write_all(report.junit().as_bytes())?;
    }
    let text = if options.json { serde_json::to_string_pretty(&report)? + "\n" } else { report.text() };
    io::stdout().write_all(text.as_bytes())?;
    Ok(report.exit_code().into())
}

fn explore(options: &Options, runner: &mut Runner<'_>) -> io::Result<Report> {
    let (began, mut baseline) = (Instant::now(), Vec::new());
    for number in 1..=2 {
        progress(&format!("Run {number}: without faults"));
        let run = runner.run(&Plan::new(), options.timeout.unwrap_or(Duration::MAX))?;
        let stopped =
            runner.why_stopped().map(|why| format!("{why} before the command had run twice without faults"));
        if let Some(problem) = stopped.or_else(|| run.why_no_baseline()) {
            return Ok(Report::failed(&problem, &run.output));
        }
        baseline.push(run);
    }
    let timeout = options.timeout.unwrap_or(began.elapsed() + HANG_MARGIN);
    let mut search = Search::new([&baseline[0], &baseline[1]], options);
    let (planned, runs) = search.remaining();
    if let Some(id) = options.replay.as_ref().filter(|_| planned == 0) {
        return Err(io::Error::other(format!("no passing test of this command has the fault {id}")));
    }
    let (tests, faults) = (count(search.tests.len(), "passing test"), count(planned, "fault"));
    progress(&format!("Baseline: {tests}. {faults} to try, in about {}.", count(runs, "run")));
    let mut stopped = None;
    while let Some(plan) = search.next_plan() {
        let (done, found) = (planned - search.remaining().0, count(search.findings(), "finding"));
        let seconds = began.elapsed().as_secs();
        progress(&format!("Run {}: {done} of {faults} done, {found}, {seconds} s", runner.runs + 1));
        let run = runner.run(&plan, timeout);
        stopped = runner.why_stopped().map(str::to_owned).or(run.as_ref().err().map(ToString::to_string));
        let (Ok(run), None) = (run, &stopped) else { break };
        if options.replay.is_some() && runner.runs == baseline.len() + 1 {
            progress(&report::printable_lines(&run.output, ""));
        }
        search.record(&plan, &run);
    }
    Ok(Report::new(search, &baseline, stopped, options))
}

fn progress(line: &str) {
    // A closed terminal must not prevent the cleanup.
    let _ = writeln!(io::stderr(), "{line}");
}
