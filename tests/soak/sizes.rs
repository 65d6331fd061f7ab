//! Finds the largest work that two builds can do in a small container: `cargo xtask soak sizes`.
//!
//! Each step runs on a fresh process. It passes if the work succeeds, and the process then still takes a record from a new client.

pub(crate) mod work;

use std::path::{Path, PathBuf};
use std::process::ExitCode;

use minikafka_tests::dev::Dev;
use minikafka_tests::node::cgroup::{Container, Limits};
use minikafka_tests::node::process::raise_open_files;
use minikafka_tests::setup;

use self::work::{KINDS, Kind, Outcome, SETTINGS, still_serves};

pub(crate) const USAGE: &str = "\
cargo xtask soak sizes --baseline PROGRAM [OPTIONS]
  --baseline PROGRAM   the build to compare with
  --memory MIB         default: 128, 256 and 512, one after the other
  --only TEXT          only the rows whose name contains this text
It needs permission to create cgroups. MINIKAFKA_BIN names the server to test.";

struct Options {
    baseline: PathBuf,
    memories: Vec<u64>,
    only: String,
}

/// Runs with the given options, and returns `None` if they are invalid.
pub(crate) fn run(words: &[String]) -> Option<ExitCode> {
    let Options { baseline, memories, only } = options(words)?;
    raise_open_files();

    println!("The largest size that passed. A + means that no step failed.\n");
    println!("| Work | MiB | Baseline | This build | |\n|---|--:|--:|--:|---|");
    let mut code = ExitCode::SUCCESS;
    for kind in KINDS.iter().filter(|kind| kind.name.contains(&only)) {
        for &memory_mib in &memories {
            let [old, new] =
                [&baseline, &setup::minikafka()].map(|program| passed_steps(program, kind, memory_mib));

            // A comparison means nothing if the work itself is broken.
            let verdict = match old {
                0 => "FAILED: the baseline passed no step",
                _ if new < old => "FAILED",
                _ => "",
            };
            println!(
                "| {} | {memory_mib} | {} | {} | {verdict} |",
                kind.name,
                largest(kind, old),
                largest(kind, new)
            );
            if !verdict.is_empty() {
                code = ExitCode::FAILURE;
            }
        }
    }
    Some(code)
}

/// Raises the size until a step fails, and returns how many have passed.
fn passed_steps(program: &Path, kind: &Kind, memory_mib: u64) -> usize {
    let passes = |size: &&usize| {
        let outcome = step(program, kind, memory_mib, **size);
        let shown = program.display();
        outcome
            .inspect_err(|why| eprintln!("  {shown} in {memory_mib} MiB, {} {size}: {why}", kind.name))
            .is_ok()
    };
    kind.sizes.iter().take_while(passes).count()
}

fn step(program: &Path, kind: &Kind, memory_mib: u64, size: usize) -> Outcome {
    let container = Container::new(1, Limits { memory_mib: Some(memory_mib), cpus: None }, 1)?;
    let brokers = kind.brokers.to_string();
    let words = [&["--brokers", &brokers], SETTINGS].concat();
    let mut dev = container.start(|| Dev::of_build(program, &words))?;

    let outcome = (kind.work)(&dev, size).and_then(|_connections| still_serves(&dev));
    match dev.child.try_wait()? {
        Some(status) => Err(format!("the process ended ({status})").into()),
        None => outcome,
    }
}

fn largest(kind: &Kind, passed: usize) -> String {
    let size = passed.checked_sub(1).map_or(0, |last| kind.sizes[last]);
    format!("{size}{}", if passed == kind.sizes.len() { "+" } else { "" })
}

fn options(words: &[String]) -> Option<Options> {
    let (mut baseline, mut memories, mut only) = (None, vec![128, 256, 512], String::new());
    for pair in words.chunks(2) {
        let [option, value] = pair else { return None };
        match option.as_str() {
            "--baseline" => baseline = Some(value.into()),
            "--memory" => memories = vec![value.parse().ok()?],
            "--only" => only.clone_from(value),
            _ => return None,
        }
    }

    let has_rows = KINDS.iter().any(|kind| kind.name.contains(&only));
    has_rows.then_some(Options { baseline: baseline?, memories, only })
}
