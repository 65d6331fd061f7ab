//! A property test: after any sequence of operations and a reset, the cluster is indistinguishable from its snapshot.
//!
//! `MINIKAFKA_SEED` chooses other operations, and `MINIKAFKA_RESETS` sets the number of rounds.

mod observe;
mod operations;

use minikafka_tests::dev::Dev;
use minikafka_tests::random::Random;
use serde_json::json;

use self::observe::observe;
use self::operations::{CHANGES, FAULTS, GROUPS, Session};
use crate::topics::column;

/// Its rounds include a write to a frozen node.
const SEED: u64 = 1_798_545_452_442_955_937;

minikafka_tests::dev_in_both_modes!(a_cluster_reset_undoes_any_sequence_of_operations);

fn a_cluster_reset_undoes_any_sequence_of_operations(mode: &[&str]) {
    let mut random = Random::new(std::env::var("MINIKAFKA_SEED").map_or(SEED, |seed| seed.parse().unwrap()));
    let topics = ["offsets.topic", "transaction.state.log", "share.coordinator.state.topic"];
    let sizes = topics.map(|topic| format!("--override={topic}.num.partitions=2"));
    // With the one second of `dev`, a follower on a busy machine could leave an ISR between the reset and the comparison.
    let lag: &[&str] = &["--override=replica.lag.time.max.ms=30000"];
    let kafka = Dev::three(&[mode, lag, &sizes.each_ref().map(String::as_str)].concat());
    kafka.put("topics/orders", json!({"partitions": 2, "replicas": 3}));
    // ZooKeeper mode has only classic groups.
    let kinds = &GROUPS[..if mode.is_empty() { GROUPS.len() } else { 1 }];
    Session::new(&kafka, random.fork(), kinds).fill_every_coordinator();
    kafka.post("snapshots", json!({"name": "warm"}));
    let wanted = observe(&kafka, kinds);

    for round in 0..std::env::var("MINIKAFKA_RESETS").map_or(5, |resets| resets.parse().unwrap()) {
        let mut session = Session::new(&kafka, random.fork(), kinds);
        // The fault comes last, because most changes would only wait for its end.
        let mut operations: Vec<_> = (0..random.between(1, 20)).map(|_| session.pick(CHANGES)).collect();
        operations.push(session.pick(FAULTS));
        for (name, operation) in operations {
            println!("round {round}: {name}");
            operation(&mut session);
        }
        kafka.post("reset", json!({"to": "warm"}));
        // A node that closes a new connection before it is served, as on a busy machine, is logged like a client.
        let requests = &kafka.get("requests")["requests"];
        assert!(column(requests, "api").iter().all(|api| api == "ApiVersions"), "{requests}");
        let differences: Vec<_> = (observe(&kafka, kinds).into_iter())
            .map(|(subject, found)| (wanted.get(&subject).map_or("nothing", String::as_str), found, subject))
            .filter(|(wanted, found, _)| wanted != found)
            .map(|(wanted, found, subject)| format!("{subject}\n  snapshot: {wanted}\n  now: {found}"))
            .collect();
        assert!(differences.is_empty(), "{}", differences.join("\n"));
        assert_eq!(column(&kafka.get("events")["events"], "text"), ["The cluster was reset to warm"]);
    }
}
