//! Nodes and the ZooKeeper server lose power under load. The environment variables are those of [`super::chaos`].

use std::time::Instant;

use minikafka_tests::chaos::power;
use minikafka_tests::cluster::Mode;

/// The short form: one round for each kind of durability. The first also loses power at the first start.
const FEW_ROUNDS: u64 = 3;

minikafka_tests::in_both_modes!(outages_under_load);

fn outages_under_load(mode: Mode) {
    let number = |name: &str| std::env::var(name).ok().and_then(|value| value.parse::<u64>().ok());
    let seed = number("MINIKAFKA_SEED").unwrap_or(1);
    let rounds =
        number("MINIKAFKA_CHAOS_FIRST").unwrap_or(0)..number("MINIKAFKA_CHAOS_ROUNDS").unwrap_or(FEW_ROUNDS);
    let more = std::env::var("MINIKAFKA_CHAOS_SETTINGS").unwrap_or_default();
    let more: Vec<(&str, &str)> = more.split(',').filter_map(|pair| pair.split_once('=')).collect();
    let mode_name = if mode == Mode::KRAFT { "kraft" } else { "zookeeper" };
    let mut failed = Vec::new();
    for round in rounds {
        let started = Instant::now();
        match power::round(mode, seed, round, &more) {
            Ok(batches) => println!("round {round} passed: {batches} batches in {:.1?}", started.elapsed()),
            Err(kept) => {
                println!(
                    "round {round} FAILED: logs and data are in {}\nreplay: MINIKAFKA_SEED={seed} cargo xtask soak chaos \
                     --faults power --mode {mode_name} --first-round {round} --rounds {}",
                    kept.display(),
                    round + 1
                );
                failed.push(round);
            }
        }
    }
    assert!(failed.is_empty(), "these rounds failed: {failed:?}");
}
