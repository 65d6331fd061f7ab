//! A fixed set of seeds. It is small, because a cluster is slow in a debug build. `cargo xtask sim` runs many more.
//!
//! `cargo test` runs one cluster seed, and `cargo xtask test` adds the ignored tests.

use std::process::Command;

/// Runs the simulation. Returns what it has printed, as an error if it has found a violation.
fn simulate(arguments: &str) -> Result<String, String> {
    let output = Command::new(env!("CARGO_BIN_EXE_minikafka-sim")).args(arguments.split(' ')).output();
    let output = output.map_err(|error| error.to_string())?;
    let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    if output.status.success() { Ok(text) } else { Err(text) }
}

#[track_caller]
fn assert_no_violation(arguments: &str) {
    if let Err(report) = simulate(arguments) {
        panic!("{report}");
    }
}

#[test]
fn raft_quorums_keep_every_invariant() {
    assert_no_violation("--only quorum --seeds 80 --threads 1");
    // An observer hears of an epoch from a candidate that then loses its disk.
    assert_no_violation("--only quorum --seed 50032531 --quiet");
}

#[test]
#[cfg(all(target_os = "linux", target_env = "gnu"))]
#[ignore = "needs more CPU time than a first test run should take"]
fn zookeeper_mode_cluster_keeps_every_invariant() {
    assert_no_violation("--only zookeeper --seed 2 --quiet");
}

#[test]
#[cfg(all(target_os = "linux", target_env = "gnu"))]
#[ignore = "needs more CPU time than a first test run should take"]
fn cluster_stays_steady_on_a_slow_network() {
    assert_no_violation("--only cluster --with slow-network --seed 1 --quiet");
}

#[test]
#[cfg(all(target_os = "linux", target_env = "gnu"))]
#[ignore = "needs more CPU time than a first test run should take"]
fn first_start_survives_a_crash_at_every_file_operation() {
    assert_no_violation("--only first-start --threads 1");
}

/// The fingerprint depends on every step of a run. Addresses differ between the two processes.
#[test]
#[cfg_attr(not(all(target_os = "linux", target_env = "gnu")), ignore = "needs Linux")]
fn kraft_cluster_keeps_every_invariant_and_its_replay_is_exact() {
    let quiet = simulate("--only cluster --seed 4 --quiet").unwrap();
    let traced = simulate("--only cluster --seed 4 --files").unwrap();
    assert!(quiet.contains("fingerprint"), "{quiet}");
    assert_eq!(traced.lines().last(), quiet.lines().last());
}

#[test]
fn build_without_deliberate_bugs_rejects_a_search_for_one() {
    let error = simulate("--only quorum --bug minority-commits --seeds 1").unwrap_err();
    assert!(error.contains("This build has no deliberate bugs"), "{error}");
}
