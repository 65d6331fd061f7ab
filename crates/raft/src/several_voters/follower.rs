//! When a follower gives up on its leader.

use super::{Driver, config, unattached};
use crate::{Input, QuorumState, RoleName, SendError};

/// A follower of node 2, with a Fetch in flight. There is no other node to ask who leads.
fn follower() -> Driver {
    let driver = Driver::start(2, config(), QuorumState { leader_id: Some(2), ..unattached() });
    assert_eq!(driver.node.role(), RoleName::Follower);
    driver
}

/// How long the node stays a follower if every Fetch fails with `error`.
fn stays_for(error: SendError) -> i64 {
    let mut driver = follower();
    let start_ms = driver.now_ms;
    while driver.node.role() == RoleName::Follower {
        if driver.in_flight.contains_key(&2) {
            driver.respond(2, Err(error));
        }
        driver.wait(1);
    }
    driver.now_ms - start_ms
}

#[test]
fn follower_starts_an_early_election_only_if_its_leader_refuses_connections() {
    assert!(stays_for(SendError::Refused) <= config().election_timeout_ms / 10 + 1);
    assert_eq!(stays_for(SendError::Disconnected), config().fetch_timeout_ms);
    assert_eq!(stays_for(SendError::TimedOut), config().fetch_timeout_ms);
}

#[test]
fn follower_waits_for_a_response_that_is_still_arriving() {
    let mut driver = follower();
    let id = driver.in_flight[&2];

    for _ in 0..10 {
        driver.wait(config().fetch_timeout_ms - 1);
        driver.step(Input::Receiving { id });
    }

    assert_eq!((driver.node.role(), driver.in_flight[&2]), (RoleName::Follower, id));
    assert_eq!(driver.wait_for_next_role(), config().fetch_timeout_ms);
}
