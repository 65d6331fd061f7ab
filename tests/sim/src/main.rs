//! The simulation (`cargo xtask sim`): a seed decides what the threads, the network, the disks and the clocks do.
//!
//! | Module | Purpose |
//! |---|---|
//! | `os` | A simulated operating system, on which real nodes run |
//! | `cluster` | The nodes, clients and faults of a run on that system |
//! | `quorum` | A much quicker simulation of Raft's state machine alone |
//! | `invariants` | What must hold in every run |
//! | `search` | Runs many seeds |
//! | `shrink` | Removes the parts of a failing plan that the failure does not need |
//!
//! A run depends only on its seed and on the code. So a seed that finds a violation finds it again, until the code changes.

// A failed `unwrap` ends the run, which then reports the place.
#![allow(clippy::unwrap_used)]

#[cfg(all(target_os = "linux", target_env = "gnu"))]
mod cluster;
mod fault;
mod feature;
mod invariants;
mod kind;
mod named;
mod options;
#[cfg(all(target_os = "linux", target_env = "gnu"))]
mod os;
mod outcome;
mod quorum;
#[cfg(all(target_os = "linux", target_env = "gnu"))]
mod random;
mod run;
mod search;
mod shrink;
mod situation;

use std::process::ExitCode;

use crate::kind::Kind;
use crate::options::{Options, USAGE};

fn main() -> ExitCode {
    let Some(options) = Options::parse(std::env::args().skip(1)) else {
        eprintln!("{USAGE}");
        return ExitCode::from(2);
    };

    if (options.bugs || options.bug.is_some()) && !planted::IS_APPLIED {
        eprintln!("This build has no deliberate bugs. Run `cargo xtask sim`, which plants them in a copy.");
        return ExitCode::from(2);
    }

    let has_passed = match options.only.zip(options.seed) {
        Some((kind, seed)) => replay(kind, seed, &options),
        None if options.bugs => search::find_bugs(&options),
        None if options.crash_points => {
            options.kinds().into_iter().filter(|kind| !search::run_seeds(&[*kind], &options)).count() == 0
        }
        None => search::run_seeds(&options.kinds(), &options),
    };
    if has_passed { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}

fn replay(kind: Kind, seed: u64, options: &Options) -> bool {
    let outcome = match kind {
        Kind::Quorum => quorum::outcome(seed, options.bug, !options.quiet),
        #[cfg(all(target_os = "linux", target_env = "gnu"))]
        _ => cluster::run(kind, seed, options),
        #[cfg(not(all(target_os = "linux", target_env = "gnu")))]
        _ => Err("the simulation of a cluster needs Linux with glibc".to_owned()),
    };

    match &outcome {
        Ok(totals) => println!("{totals}"),
        Err(report) => println!("{report}"),
    }
    outcome.is_ok()
}
