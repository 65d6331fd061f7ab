//! Runs many seeds in parallel, and reports the results.

use std::process::Command;
use std::sync::Mutex;
use std::thread;
use std::time::Instant;

use planted::Bug;

use crate::kind::Kind;
use crate::options::Options;
use crate::outcome::{Outcome, Totals};
use crate::quorum;

const SEEDS: u64 = 1_000;
/// A planted bug must be found within this many seeds.
const BUG_SEEDS: u64 = 2_000;

/// These are searched for in the much quicker simulation of Raft alone.
const RAFT_BUGS: [Bug; 4] =
    [Bug::VoteWithoutLogCheck, Bug::NewcomerVotes, Bug::EarlierEpochCommitted, Bug::MinorityCommits];

/// These break an internal rule, and clients rarely notice. Unit tests check the rules, so a search needs `--bug`.
const INTERNAL_BUGS: [Bug; 14] = [
    Bug::FencedLeader,
    Bug::UncleanRestartForgiven,
    Bug::StaleAlterPartition,
    Bug::EarlyIsrExpansion,
    Bug::MinimalIsrCommits,
    Bug::StaleIsrAnswer,
    Bug::LossForgotten,
    Bug::AckAfterResignation,
    Bug::FollowerWaitsForCommit,
    Bug::ProducersForgotten,
    Bug::HighWatermarkBeyondLog,
    Bug::ControllerEpochUnchecked,
    Bug::StaleControllerObeyed,
    Bug::ControlRequestForgotten,
];

/// The state of a search.
#[derive(Default)]
struct Search {
    next: u64,
    end: u64,
    runs: u64,
    crashes: u64,
    is_out_of_time: bool,
    /// Each with its kind and seed.
    violations: Vec<(Kind, u64, String)>,
}

fn arguments(kind: Kind, seed: u64, options: &Options) -> String {
    let bug = options.bug.map_or(String::new(), |bug| format!(" --bug {}", bug.name()));
    let fault = options.fault.map_or(String::new(), |fault| format!(" --fault {}", fault.name()));
    format!("--only {} --seed {seed}{bug}{fault}", kind.name())
}

/// A cluster runs in a new process.
fn run(kind: Kind, seed: u64, options: &Options) -> Outcome {
    if kind == Kind::Quorum {
        return quorum::outcome(seed, options.bug, false);
    }

    let mut command = Command::new(std::env::current_exe().unwrap());
    command.args(arguments(kind, seed, options).split(' ')).arg("--quiet");
    let output = command.output().unwrap();
    let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).trim_end().to_owned();
    let totals = Totals::parse(&text).filter(|_| output.status.success());
    totals.ok_or_else(|| {
        if output.status.code().is_some() { text } else { format!("{text}\n{}", output.status) }
    })
}

/// Runs each seed with each of the kinds, until all have run or one has a violation.
fn search(kinds: &[Kind], seeds: u64, options: &Options) -> Search {
    let search = Mutex::new(Search {
        next: options.first,
        end: options.first.saturating_add(seeds),
        ..Search::default()
    });
    let began = Instant::now();
    let take_seed = || {
        let is_in_time = options.seconds.is_none_or(|seconds| began.elapsed().as_secs() < seconds);
        let mut search = search.lock().unwrap();
        search.is_out_of_time |= !is_in_time && search.next < search.end;
        search.next += 1;
        Some(search.next - 1).filter(|seed| *seed < search.end && is_in_time)
    };
    let work = || {
        for (seed, &kind) in
            std::iter::from_fn(take_seed).flat_map(|seed| kinds.iter().map(move |kind| (seed, kind)))
        {
            let outcome = run(kind, seed, options);
            let mut search = search.lock().unwrap();
            if outcome.as_ref().map_or(!options.keep_going, |totals| totals.is_past_the_end) {
                search.end = search.end.min(seed);
            }
            match outcome {
                Ok(totals) if totals.is_past_the_end => continue,
                Ok(totals) => search.crashes += totals.crashes,
                Err(report) if options.keep_going => {
                    println!("{}: {}", arguments(kind, seed, options), last_line(&report));
                    search.violations.push((kind, seed, report));
                }
                Err(report) => search.violations.push((kind, seed, report)),
            }
            search.runs += 1;
        }
    };

    let threads = options
        .threads
        .unwrap_or_else(|| thread::available_parallelism().map_or(1, |count| count.get() as u64));
    thread::scope(|scope| (0..threads).for_each(|_| drop(scope.spawn(work))));
    let mut search = search.into_inner().unwrap();
    search.violations.sort_by_key(|(_, seed, _)| *seed);
    search
}

fn last_line(report: &str) -> &str {
    report.lines().last().unwrap_or_default().trim_start()
}

/// Returns whether any seed has run, and none had a violation.
pub(crate) fn run_seeds(kind: Kind, options: &Options) -> bool {
    let unit = if kind.has_crash_points() { "crash points" } else { "seeds" };
    let seeds = if kind.has_crash_points() || options.seconds.is_some() { u64::MAX } else { SEEDS };
    let began = Instant::now();
    let Search { runs, crashes, violations, is_out_of_time, .. } =
        search(&[kind], options.seeds.unwrap_or(seeds), options);

    let crashes = if crashes > 0 { format!(" with {crashes} crashes") } else { String::new() };
    let (name, seconds) = (kind.name(), began.elapsed().as_secs_f64());
    let stop = if is_out_of_time { " (stopped at the time limit)" } else { "" };
    println!("{name}: {runs} {unit}{crashes} in {seconds:.1} s{stop}, violations: {}", violations.len());
    if let Some((_, seed, report)) = violations.first() {
        println!("\nseed {seed}\n{report}\n\nreplay: cargo xtask sim {}", arguments(kind, *seed, options));
    }
    runs > 0 && violations.is_empty()
}

/// Plants one bug after the other. Returns whether the simulation has found all.
pub(crate) fn find_bugs(options: &Options) -> bool {
    let (seeds, mut has_found_all) = (options.seeds.unwrap_or(BUG_SEEDS), true);
    let of_clusters = Bug::ALL.iter().copied().filter(|bug| !Bug::OF_COORDINATORS.contains(bug));
    for bug in of_clusters.filter(|bug| options.bug.map_or(!INTERNAL_BUGS.contains(bug), |only| only == *bug))
    {
        let began = Instant::now();

        let mut kinds = options.kinds();
        kinds.retain(|kind| options.only.is_some() || (*kind == Kind::Quorum) == RAFT_BUGS.contains(&bug));
        let found = search(&kinds, seeds, &Options { bug: Some(bug), ..options.clone() });

        // A seed that fails without the bug too shows nothing.
        let (name, seconds) = (bug.name(), began.elapsed().as_secs_f64());
        let without_bug = Options { bug: None, ..options.clone() };
        let violation =
            found.violations.iter().find(|(kind, seed, _)| run(*kind, *seed, &without_bug).is_ok());
        match (violation, found.violations.first()) {
            (Some((kind, seed, report)), _) => {
                println!("{name:28} {} seed {seed} ({seconds:.1} s): {}", kind.name(), last_line(report))
            }
            (None, Some((kind, seed, _))) => {
                println!("{name:28} {} seed {seed} FAILS WITHOUT THE BUG TOO", kind.name())
            }
            (None, None) => println!("{name:28} NOT FOUND in {} runs ({seconds:.1} s)", found.runs),
        }
        has_found_all &= violation.is_some();
    }
    has_found_all
}
