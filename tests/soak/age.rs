//! Checks that brokers do not grow with age: `cargo xtask soak age`.

use std::process::ExitCode;
use std::time::Duration;

use minikafka_tests::age::{Deployment, Limits, Soak, WAVES_FOR_A_VERDICT};

pub(crate) const USAGE: &str = "\
cargo xtask soak age [OPTIONS]
  --mode kraft|zookeeper|dev   default: one after the other
  --minutes N                  for each mode, at six waves a minute; default: 15; a verdict on growth needs 10
  --memory MIB, --cpus N       limits for each broker, which need permission to create cgroups
  --rest SECONDS               idle time before the resting heap is measured; default: 90
MINIKAFKA_BIN names the server to test.";

struct Options {
    soak: Soak,
    deployments: Vec<Deployment>,
}

/// Runs with the given options, and returns `None` if they are invalid.
pub(crate) fn run(words: &[String]) -> Option<ExitCode> {
    let Options { soak, deployments } = options(words)?;

    let mut code = ExitCode::SUCCESS;
    for deployment in deployments {
        println!("{deployment:?}: each value is the largest among the processes");
        if let Err(error) = soak.run(deployment) {
            eprintln!("{deployment:?} FAILED: {error}");
            code = ExitCode::FAILURE;
        }
    }
    Some(code)
}

fn options(words: &[String]) -> Option<Options> {
    let mut deployments = vec![Deployment::KRaft, Deployment::ZooKeeper, Deployment::Dev];
    let mut soak = Soak {
        duration: Duration::from_mins(15),
        min_waves: 1,
        period: Duration::from_secs(10),
        size: 5,
        rest: Duration::from_secs(90),
        limits: Limits::default(),
    };

    let mut words = words.iter().map(String::as_str);
    while let Some(word) = words.next() {
        match (word, words.next()?) {
            ("--mode", "kraft") => deployments = vec![Deployment::KRaft],
            ("--mode", "zookeeper") => deployments = vec![Deployment::ZooKeeper],
            ("--mode", "dev") => deployments = vec![Deployment::Dev],
            ("--minutes", minutes) => soak.duration = Duration::from_mins(minutes.parse().ok()?),
            ("--memory", mib) => soak.limits.memory_mib = Some(mib.parse().ok()?),
            ("--cpus", cpus) => soak.limits.cpus = Some(cpus.parse().ok()?),
            ("--rest", seconds) => soak.rest = Duration::from_secs(seconds.parse().ok()?),
            _ => return None,
        }
    }

    // A busy machine slows the waves down, which must not let a run pass without a verdict.
    if soak.duration >= soak.period * WAVES_FOR_A_VERDICT as u32 {
        soak.min_waves = WAVES_FOR_A_VERDICT;
    }
    Some(Options { soak, deployments })
}
