//! The simulation's report of a failure, which only a planted bug can provoke.

use super::*;

#[test]
fn planted_bug_is_reported_with_a_smaller_plan_its_evidence_and_a_command_that_replays_it() {
    let report = simulate("--only cluster --bug ack-at-append --first 2 --seeds 50 --threads 1 --shrink 3")
        .unwrap_err();
    let (history, replay) = report.split_once("\n\nreplay: cargo xtask sim ").unwrap();
    for part in ["operator   starts node", "sends records [", "/logs/orders-", "offsets 0 to"] {
        assert!(history.contains(part), "{part}: {history}");
    }
    assert!(replay.contains("--without"), "{replay}");

    let replayed = simulate(&format!("{} --quiet", replay.trim())).unwrap_err();
    assert!(history.ends_with(replayed.trim()), "{history}\n\n{replayed}");
}
