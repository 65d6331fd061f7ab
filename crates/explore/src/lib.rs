//! `minikafka explore`: reruns an application's tests with one Kafka fault at a time.
//!
//! ```text
//!   two runs without faults ─▶ plan ─▶ search ─▶ report
//!                                       │  ▲
//!                  a rule for each test ▼  │ outcome, compare
//!                                      runner ─▶ the command ─▶ its clusters
//! ```
//!
//! Only this file and `runner` do IO or read the clock. The clusters' side is
//! `crates/dev/src/cluster/exploration.rs`.

mod accepted;
mod advice;
mod baseline;
mod compare;
mod coverage;
mod errors;
mod exit;
mod fault;
#[cfg(test)]
mod fixtures;
mod harm;
mod options;
mod outcome;
mod plan;
mod report;
mod runner;
mod search;
mod verdict;

use std::fs::{self, File};
use std::io::{self, Write};
use std::path::Path;
use std::process::ExitCode;
use std::sync::atomic::AtomicBool;
use std::time::{Duration, Instant};

use dev::exchange::{LONG_RECOVERY, Plan, WHOLE_COMMAND};

use self::accepted::Accepted;
use self::exit::Exit;
pub use self::options::Options;
use self::outcome::Run;
use self::report::{Report, count};
use self::runner::Runner;
use self::search::Search;

/// Longer than a consumer's default session timeout, which some recoveries wait for.
const HANG_MARGIN: Duration = Duration::from_secs(90);
/// About how much longer a run takes with faults.
const FAULT_TIME: Duration = Duration::from_secs(2);

/// Explores until all faults are tried, the budget is spent or `is_interrupted` is set, and prints the
/// report.
pub fn run(options: &Options, is_interrupted: &AtomicBool) -> io::Result<ExitCode> {
    let junit = options.junit.as_ref().map(|path| {
        File::create(path).map_err(|error| io::Error::other(format!("--junit {}: {error}", path.display())))
    });
    let junit = junit.transpose()?;
    let mut accepted = read_accepted(options)?;

    let mut runner = Runner::new(options, is_interrupted)?;
    let mut report = explore(options, &accepted, &mut runner)
        .unwrap_or_else(|error| Report::failed(&error.to_string(), ""));
    report.runs = runner.runs;

    if let Some(path) = &options.write_accepted {
        report.results().for_each(|found| accepted.add(found.clone()));
        for (test, why) in report.lasting_gaps().filter(|_| options.strict) {
            accepted.add_unexplored(test, why);
        }
        write_accepted(path, &accepted)?;
        progress(&format!("{} has {}.", path.display(), count(accepted.entries.len(), "accepted finding")));
    }
    report.conclude(&accepted, options);
    if options.write_accepted.is_some() && report.exit() != Exit::Clean {
        progress("The file may be incomplete. Run this again until it exits with 0.");
    }

    if let Some(mut file) = junit {
        file.write_all(report.junit().as_bytes())?;
    }
    let text = if options.json { serde_json::to_string_pretty(&report)? + "\n" } else { report.text() };
    io::stdout().write_all(text.as_bytes())?;
    Ok((report.exit() as u8).into())
}

fn read_accepted(options: &Options) -> io::Result<Accepted> {
    // A path that cannot be written should fail before the exploration, not after it.
    if let Some(path) = options.write_accepted.as_ref().filter(|path| !path.exists()) {
        write_accepted(path, &Accepted::default())?;
    }

    let Some(path) = options.accepted_file() else {
        return Ok(Accepted::default());
    };
    text::read(path).and_then(|text| Ok(Accepted::parse(&text)?)).map_err(|error| {
        io::Error::other(format!("cannot read the accepted findings in {}: {error}", path.display()))
    })
}

fn write_accepted(path: &Path, accepted: &Accepted) -> io::Result<()> {
    fs::write(path, serde_json::to_string_pretty(accepted)? + "\n")
        .map_err(|error| io::Error::other(format!("--write-accepted {}: {error}", path.display())))
}

fn explore(options: &Options, accepted: &Accepted, runner: &mut Runner<'_>) -> io::Result<Report> {
    // After a failure, a third run tells a flaky test from a broken one.
    let began = Instant::now();
    let (mut passed, mut failed): (Vec<Run>, Vec<Run>) = (Vec::new(), Vec::new());
    while passed.len() < 2
        && passed.len() + failed.len() < 3
        && failed.iter().filter_map(Run::why_no_baseline).count() < 2
    {
        progress(&format!("Run {}: without faults", runner.runs + 1));
        let run = runner.run(&Plan::new(), options.timeout.unwrap_or(Duration::MAX));
        if let Some(why) = runner.why_stopped() {
            return Ok(Report::stopped(why, !passed.is_empty(), run.as_ref().map_or("", |run| &run.output)));
        }
        let run = run?;
        if run.needs_whole_command() {
            return explore_whole_command(
                options,
                accepted,
                runner,
                "overlap or do all their work during setup",
            );
        }
        if run.failure.is_none() { &mut passed } else { &mut failed }.push(run);
    }
    let baseline = Vec::from_iter(passed.into_iter().chain(failed));
    let run_time = began.elapsed() / baseline.len() as u32;
    if let Some((problem, run)) = baseline[..2].iter().find_map(|run| Some((run.why_no_baseline()?, run))) {
        return Ok(Report::failed(&problem, &run.output));
    }

    let mut search = Search::new([&baseline[0], &baseline[1]], baseline.get(2), options, accepted);
    let (planned, runs) = search.remaining();
    if planned == 0 && baseline[0].has_shared_tests() {
        return explore_whole_command(options, accepted, runner, "have no such fault on their own");
    }
    if let Some(id) = options.replay.as_ref().filter(|_| planned == 0) {
        let hint = if search.left_out.is_empty() {
            ""
        } else {
            ", and tests that fail or inject faults themselves are left out"
        };
        return Err(io::Error::other(format!("no passing test of this command has the fault {id}{hint}")));
    }

    let (tests, faults) = (count(search.tests.len(), "passing test"), count(planned, "fault"));
    progress(&format!(
        "Baseline: {tests}. {faults} to try, {}",
        estimate(runs, run_time, runner.time_left())
    ));

    if search.tests.contains_key(WHOLE_COMMAND) && !options.whole_command {
        progress(
            "No test kit names the tests, so each fault needs its own run. See \"Test runners\" in docs/explore.md.",
        );
    }

    let stopped = try_faults(&mut search, runner, options, run_time);
    Ok(Report::new(search, &baseline, stopped, options))
}

/// Starts over. No test is then reported as shared, so this happens only once.
fn explore_whole_command(
    options: &Options,
    accepted: &Accepted,
    runner: &mut Runner<'_>,
    why: &str,
) -> io::Result<Report> {
    if std::mem::replace(&mut runner.is_whole_command, true) {
        return Err(io::Error::other(
            "a cluster ignores --whole-command; is it another version of minikafka?",
        ));
    }
    progress(&format!("The tests that share a cluster {why}, so they count as one test (--whole-command)."));
    explore(&Options { whole_command: true, ..options.clone() }, accepted, runner)
}

/// Returns why it has stopped early, if it has.
fn try_faults(
    search: &mut Search<'_>,
    runner: &mut Runner<'_>,
    options: &Options,
    usual_run_time: Duration,
) -> Option<String> {
    let (planned, first_run) = (search.remaining().0, runner.runs + 1);
    let (timeout, is_hung_then) = silence_limit(options, runner.longest_silence);

    // A run that confirms a failure waits for a recovery that does not come.
    let mut run_time = usual_run_time + LONG_RECOVERY;
    loop {
        search.allow_runs(runner.time_left().div_duration_f64(run_time) as usize);
        let plan = search.next_plan()?;

        let (done, found) = (planned - search.remaining().0, count(search.findings(), "finding"));
        let seconds = (options.budget - runner.time_left()).as_secs();
        progress(&format!(
            "Run {}: {done} of {} done, {found}, {seconds} s",
            runner.runs + 1,
            count(planned, "fault")
        ));

        let began = Instant::now();
        let run = match (runner.run(&plan, timeout), runner.why_stopped()) {
            (run, Some(why)) => {
                run.iter().for_each(|run| search.record_last(&plan, run));
                return Some(why.to_owned());
            }
            (Err(error), None) => return Some(error.to_string()),
            (Ok(run), None) => run,
        };
        if options.replay.is_some() && runner.runs == first_run {
            progress(&report::printable_lines(&run.output, ""));
        }

        if run.has_hung() && !is_hung_then {
            let why = format!(
                "a run made no progress for {} s, which is all that the --budget allows",
                timeout.as_secs()
            );
            search.record_cut_short(&run, &why);
        } else {
            run_time = run_time.max(began.elapsed());
            search.record(&plan, &run);
        }
    }
}

/// Returns how long a run may make no progress, and whether it then counts as hung. One run must not use up
/// the budget, but a short budget is no reason to blame a test.
fn silence_limit(options: &Options, longest_silence: Duration) -> (Duration, bool) {
    let hung_after = 2 * longest_silence + HANG_MARGIN;
    // The wait for a recovery is the exploration's own, and no sign of a hang.
    let affordable = (options.budget / 3).max(longest_silence + LONG_RECOVERY + FAULT_TIME);
    options.timeout.map_or((hung_after.min(affordable), hung_after <= affordable), |timeout| (timeout, true))
}

/// How long the runs take if no test fails, and whether the budget allows for that.
fn estimate(runs: usize, run_time: Duration, time_left: Duration) -> String {
    let total = (run_time + FAULT_TIME).saturating_mul(u32::try_from(runs).unwrap_or(u32::MAX));
    let time = match total.as_secs() {
        seconds @ ..120 => format!("{seconds} s"),
        seconds => format!("{} min", seconds.div_ceil(60)),
    };

    let warning = if total > time_left {
        " That exceeds the --budget; the most revealing faults come first."
    } else {
        ""
    };
    format!("in about {} and {time}.{warning}", count(runs, "run"))
}

fn progress(line: &str) {
    // A closed terminal must not prevent the cleanup.
    let _ = writeln!(io::stderr(), "{line}");
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixtures::options;

    #[test]
    fn a_run_without_progress_uses_at_most_a_third_of_the_budget() {
        let limit = |flag, silence| silence_limit(&options(&[flag]), Duration::from_secs(silence));
        assert_eq!(limit("--budget=10m", 5), (Duration::from_secs(100), true));
        assert_eq!(limit("--budget=10m", 120), (Duration::from_secs(200), false));
        assert_eq!(limit("--timeout=8m", 5), (Duration::from_secs(480), true));
    }

    #[test]
    fn the_estimate_warns_if_the_budget_is_too_short() {
        let [run, budget] = [58, 600].map(Duration::from_secs);
        assert_eq!(estimate(10, run, budget), "in about 10 runs and 10 min.");
        assert!(estimate(11, run, budget).contains("11 min. That exceeds the --budget"));
    }
}
