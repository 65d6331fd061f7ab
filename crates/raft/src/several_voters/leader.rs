//! What a leader derives from fetches: the high watermark, each replica's progress, and whether it still has
//! a quorum.

use bytes::Bytes;

use protocol::ErrorCode;

use super::{Driver, LAST_EPOCH, LOG_END, endpoint, key};
use crate::message::{
    CurrentLeader, FetchRequest, QuorumEpochResponse, RemoveVoterRequest, Request, Response,
    UpdateVoterRequest,
};
use crate::{Input, ReplicaKey, RoleName, SendError};

/// The leader's log end offset after it has written the first record of its epoch.
const ELECTED_END: i64 = LOG_END + 1;
/// 1.5 times the default of `controller.quorum.fetch.timeout.ms`.
const CHECK_QUORUM_MS: i64 = 3_000;

fn fetch(driver: &mut Driver, replica: ReplicaKey, fetch_offset: i64) {
    let epoch = driver.node.epoch();
    driver.request(Request::Fetch(FetchRequest {
        cluster_id: None,
        replica,
        max_wait_ms: 0,
        max_bytes: 1024,
        current_leader_epoch: epoch,
        fetch_offset,
        last_fetched_epoch: if fetch_offset > LOG_END { epoch } else { LAST_EPOCH },
        high_watermark: -1,
    }));
}

fn append_one_record(driver: &mut Driver) {
    let batches = vec![vec![Bytes::from("value")]];
    driver.step(Input::Append { id: 0, epoch: driver.node.epoch(), batches });
}

/// Raft paper, section 5.4.2.
#[test]
fn high_watermark_advances_only_when_a_majority_has_a_record_of_the_leaders_epoch() {
    let driver = &mut Driver::new(4).into_leader();
    fetch(driver, key(2), LOG_END);
    fetch(driver, key(3), LOG_END);
    assert_eq!(driver.node.high_watermark(), None, "the majority has only records of an earlier epoch");

    fetch(driver, key(2), ELECTED_END);
    fetch(driver, key(9), ELECTED_END);
    assert_eq!(driver.node.high_watermark(), None, "two of four voters and an observer are no majority");

    fetch(driver, key(3), ELECTED_END);
    assert_eq!(driver.node.high_watermark(), Some(ELECTED_END));
}

#[test]
fn leader_resigns_unless_a_majority_fetches_within_the_check_quorum_timeout() {
    for (fetching, has_quorum) in [(&[2, 3], true), (&[2, 2], false), (&[2, 9], false)] {
        let driver = &mut Driver::new(5).into_leader();
        driver.wait(1_000);
        for id in fetching {
            fetch(driver, key(*id), ELECTED_END);
        }

        let remaining_ms = if has_quorum { CHECK_QUORUM_MS } else { CHECK_QUORUM_MS - 1_000 };
        assert_eq!(driver.wait_for_next_role(), remaining_ms, "{fetching:?}");
        assert_eq!(driver.node.role(), RoleName::Resigned);
    }
}

/// The leader stays in office until its removal is committed (KIP-853).
#[test]
fn leader_that_is_being_removed_does_not_count_itself_for_check_quorum() {
    let driver = &mut Driver::new(3).into_leader();
    fetch(driver, key(2), ELECTED_END);
    driver.request(Request::RemoveVoter(RemoveVoterRequest { cluster_id: None, voter: key(1) }));
    assert!(!driver.node.is_voter());

    driver.wait(1_000);
    fetch(driver, key(2), ELECTED_END);
    assert_eq!(driver.wait_for_next_role(), CHECK_QUORUM_MS - 1_000);
}

#[test]
fn fetch_without_a_replica_id_is_not_tracked_as_an_observer() {
    let driver = &mut Driver::new(3).into_leader();
    fetch(driver, ReplicaKey { id: -1, directory_id: None }, ELECTED_END);
    fetch(driver, key(0), ELECTED_END);
    let observers = driver.node.describe_quorum().unwrap().observers;
    assert_eq!(observers.iter().map(|observer| observer.key).collect::<Vec<_>>(), [key(0)]);
}

/// DescribeQuorum reports this time (KIP-836).
#[test]
fn replica_was_last_caught_up_when_the_leaders_log_ended_at_its_fetch_offset() {
    let driver = &mut Driver::new(3).into_leader();
    let start_ms = driver.now_ms;
    let last_caught_up_after_fetch = |driver: &mut Driver, offset| {
        driver.wait(10);
        fetch(driver, key(2), offset);
        driver.node.describe_quorum().unwrap().voters[1].last_caught_up_timestamp_ms
    };
    assert_eq!(last_caught_up_after_fetch(driver, LOG_END), -1);
    assert_eq!(last_caught_up_after_fetch(driver, LOG_END), -1);
    assert_eq!(last_caught_up_after_fetch(driver, ELECTED_END), start_ms + 30);

    // The log grows, and the replica stays one record behind. It then has what the leader had at its previous
    // fetch.
    append_one_record(driver);
    assert_eq!(last_caught_up_after_fetch(driver, ELECTED_END), start_ms + 30);
    append_one_record(driver);
    assert_eq!(last_caught_up_after_fetch(driver, ELECTED_END + 1), start_ms + 40);
    assert_eq!(last_caught_up_after_fetch(driver, ELECTED_END + 1), start_ms + 40);
}

#[test]
fn a_new_address_is_stored_only_after_its_voter_has_responded_there() {
    let driver = &mut Driver::new(3).into_leader();
    fetch(driver, key(2), ELECTED_END);
    let epoch = driver.node.epoch();
    let response = |error| {
        let leader = CurrentLeader { id: Some(1), epoch, endpoint: None };
        Ok(Response::BeginQuorumEpoch(QuorumEpochResponse {
            top_level_error: ErrorCode::NONE,
            error,
            leader,
        }))
    };
    driver.respond(2, response(ErrorCode::NONE));

    for (result, stored) in [
        (Err(SendError::Disconnected), endpoint(2)),
        (response(ErrorCode::INVALID_VOTER_KEY), endpoint(2)),
        (response(ErrorCode::NONE), endpoint(7)),
    ] {
        driver.wait(100);
        driver.request(Request::UpdateVoter(UpdateVoterRequest {
            cluster_id: None,
            current_leader_epoch: epoch,
            voter: key(2),
            endpoints: vec![endpoint(7)],
            min_kraft_version: 0,
            max_kraft_version: 1,
        }));
        driver.respond(2, result);

        assert_eq!(driver.node.voters().get(2).unwrap().endpoints, [stored]);
    }
}
