//! Checks that a cluster stays steady on a slow and lossy network: `cargo xtask soak network`.

use std::process::ExitCode;
use std::time::Duration;

use minikafka_tests::cluster::Mode;
use minikafka_tests::failover::slow_network::Soak;
use minikafka_tests::faults::router::Conditions;
use minikafka_tests::node::Target;
use minikafka_tests::zookeeper::Ensemble;

pub(crate) const USAGE: &str = "\
cargo xtask soak network [OPTIONS]
  --mode kraft|zookeeper|ensemble   default: one after the other; `ensemble` has three servers of Apache ZooKeeper
  --minutes N                       for each mode, with one outage a minute; default: 10
  --round-trip MS                   default: 200
  --loss PERCENT                    in each direction; default: 5
  --outage MS                       default: 3000
  --seed N                          chooses the nodes for the outages; default: 1
  --only kafka                      runs Apache Kafka instead of minikafka
It needs root. MINIKAFKA_BIN names the server to test.";

const MODES: [(&str, Mode); 3] = [
    ("kraft", Mode::KRAFT),
    ("zookeeper", Mode::ZOOKEEPER),
    ("ensemble", Mode::ZooKeeper(Ensemble::Apache(3))),
];

struct Options {
    soak: Soak,
    modes: Vec<(&'static str, Mode)>,
    target: Target,
}

/// Runs with the given options, and returns `None` if they are invalid.
pub(crate) fn run(words: &[String]) -> Option<ExitCode> {
    let Options { soak, modes, target } = options(words)?;

    let mut code = ExitCode::SUCCESS;
    for (name, mode) in modes {
        let report = soak.run(target, mode);
        let has_passed = report.is_lossless() && report.is_steady();
        println!("{name} {}: {report}", if has_passed { "passed" } else { "FAILED" });
        if !has_passed {
            code = ExitCode::FAILURE;
        }
    }
    Some(code)
}

fn options(words: &[String]) -> Option<Options> {
    let conditions =
        Conditions { round_trip: Duration::from_millis(200), loss_percent: 5, ..Conditions::default() };
    let mut soak = Soak {
        conditions,
        outages: 10,
        outage: Duration::from_secs(3),
        period: Duration::from_mins(1),
        seed: 1,
    };
    let (mut modes, mut target) = (MODES.to_vec(), Target::Ours);

    let mut words = words.iter().map(String::as_str);
    while let Some(word) = words.next() {
        match (word, words.next()?) {
            ("--mode", mode) => modes = vec![*MODES.iter().find(|(name, _)| *name == mode)?],
            ("--minutes", minutes) => soak.outages = minutes.parse().ok().filter(|minutes| *minutes > 0)?,
            ("--round-trip", ms) => soak.conditions.round_trip = Duration::from_millis(ms.parse().ok()?),
            ("--loss", percent) => soak.conditions.loss_percent = percent.parse().ok()?,
            ("--outage", ms) => soak.outage = Duration::from_millis(ms.parse().ok()?),
            ("--seed", seed) => soak.seed = seed.parse().ok()?,
            ("--only", "kafka") => target = Target::Apache,
            _ => return None,
        }
    }
    Some(Options { soak, modes, target })
}
