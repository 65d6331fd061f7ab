//! The invariants of the chaos harness hold under faults that are injected through the control API. The environment
//! variables are those of `cluster/chaos.rs`.

use minikafka_tests::chaos::Run;

/// Number of rounds on one cluster.
const ROUNDS_EACH: usize = 10;

minikafka_tests::dev_in_both_modes!(
    #[ignore = "needs Python"]
    injected_faults_under_load_violate_no_invariant
);

fn injected_faults_under_load_violate_no_invariant(mode: &[&str]) {
    let number = |name: &str| std::env::var(name).ok().and_then(|value| value.parse::<u64>().ok());
    let first = number("MINIKAFKA_CHAOS_FIRST").unwrap_or(0);
    let rounds: Vec<u64> = number("MINIKAFKA_CHAOS_ROUNDS").map_or(vec![81], |end| (first..end).collect());
    for rounds in rounds.chunks(ROUNDS_EACH) {
        let mut run = Run::in_dev(number("MINIKAFKA_SEED").unwrap_or(1), mode);
        for round in rounds {
            run.round(*round);
        }
        run.finish();
    }
}
