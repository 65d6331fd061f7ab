//! The transaction coordinator's random histories find its planted bugs.

use planted::Bug;
use proptest::test_runner::TestRunner;

use super::*;

#[test]
fn planted_bugs_are_found() {
    let bugs = [
        Bug::ProducerEpochKept,
        Bug::DecisionToldEarly,
        Bug::StaleOrderFinishes,
        Bug::LateTransactionForgotten,
        Bug::EarlierPartitionsForgotten,
    ];
    for bug in bugs {
        planted::plant(Some(bug));
        let config = ProptestConfig {
            cases: 5_000,
            max_shrink_iters: 0,
            failure_persistence: None,
            ..ProptestConfig::default()
        };
        let found = TestRunner::new(config).run(&histories(), |(version, steps)| run_history(version, steps));
        planted::plant(None);
        assert!(found.is_err(), "{} was not found", bug.name());
    }
}
