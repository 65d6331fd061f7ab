//! The long runs that are programs rather than tests. `cargo xtask soak` and `cargo xtask failover` build and start them.

mod age;
mod failover;
mod network;
mod overload;
mod sizes;

use std::process::ExitCode;

type Run = fn(&[String]) -> Option<ExitCode>;

/// The name, usage and entry point of each run.
const RUNS: [(&str, &str, Run); 5] = [
    ("age", age::USAGE, age::run),
    ("failover", failover::USAGE, failover::run),
    ("network", network::USAGE, network::run),
    ("overload", overload::USAGE, overload::run),
    ("sizes", sizes::USAGE, sizes::run),
];

fn main() -> ExitCode {
    let name = std::env::args().nth(1).unwrap_or_default();
    let options: Vec<String> = std::env::args().skip(2).collect();

    let Some((_, usage, run)) = RUNS.iter().find(|(known, ..)| *known == name) else {
        eprintln!("soak {} [OPTIONS]", RUNS.map(|(name, ..)| name).join("|"));
        return ExitCode::from(2);
    };

    run(&options).unwrap_or_else(|| {
        eprintln!("{usage}");
        ExitCode::from(2)
    })
}
