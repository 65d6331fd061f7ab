//! How a voter grants votes and pre-votes, and how it runs its own election.

use bytes::Bytes;
use protocol::ErrorCode;

use super::{Driver, EPOCH, LAST_EPOCH, LOG_END, config, key, unattached};
use crate::message::{CurrentLeader, FetchResponse, Request, Response, VoteRequest, VoteResponse};
use crate::{Config, QuorumState, ReplicaKey, RoleName, SendError};

/// A request in the node's epoch, from a candidate that has the same log as the node.
fn vote(candidate: i32) -> VoteRequest {
    VoteRequest {
        cluster_id: Some("cluster".into()),
        voter: Some(key(1)),
        epoch: EPOCH,
        candidate: key(candidate),
        last_epoch: LAST_EPOCH,
        last_offset: LOG_END,
        pre_vote: false,
    }
}

fn pre_vote(candidate: i32) -> VoteRequest {
    VoteRequest { pre_vote: true, ..vote(candidate) }
}

/// The key of replica `id` after its disk was replaced.
fn with_another_directory(id: i32) -> ReplicaKey {
    ReplicaKey { id, ..key(99) }
}

/// Returns whether the node grants the vote, or the error in its response.
fn request_vote(driver: &mut Driver, request: VoteRequest) -> Result<bool, ErrorCode> {
    let Some(Response::Vote(response)) = driver.request(Request::Vote(request)) else {
        panic!("no response")
    };
    if response.error == ErrorCode::NONE { Ok(response.vote_granted) } else { Err(response.error) }
}

/// A follower of node 2 that has fetched from it once.
fn follower() -> Driver {
    let mut driver = Driver::start(3, config(), QuorumState { leader_id: Some(2), ..unattached() });
    let response = FetchResponse {
        top_level_error: ErrorCode::NONE,
        error: ErrorCode::NONE,
        leader: CurrentLeader { id: Some(2), epoch: EPOCH, endpoint: None },
        high_watermark: -1,
        log_start_offset: 0,
        diverging_epoch: None,
        snapshot_id: None,
        records: Bytes::new(),
    };
    driver.respond(2, Ok(Response::Fetch(response)));
    driver
}

#[test]
fn malformed_vote_request_is_rejected() {
    for request in [
        VoteRequest { last_offset: -1, ..vote(2) },
        VoteRequest { last_epoch: -1, ..vote(2) },
        VoteRequest { last_epoch: EPOCH, ..vote(2) },
        VoteRequest { last_epoch: EPOCH + 1, ..pre_vote(2) },
        VoteRequest { epoch: i32::MAX, ..vote(2) },
        VoteRequest { candidate: ReplicaKey { id: -1, directory_id: None }, ..vote(2) },
    ] {
        assert_eq!(
            request_vote(&mut Driver::new(3), request.clone()),
            Err(ErrorCode::INVALID_REQUEST),
            "{request:?}"
        );
    }
    assert_eq!(request_vote(&mut Driver::new(3), vote(0)), Ok(true), "0 is a valid node id");
}

#[test]
fn vote_request_from_an_older_epoch_is_fenced() {
    let request = VoteRequest { epoch: EPOCH - 1, ..vote(2) };
    assert_eq!(request_vote(&mut Driver::new(3), request), Err(ErrorCode::FENCED_LEADER_EPOCH));
}

#[test]
fn leader_steps_down_for_a_higher_epoch_even_if_it_rejects_the_candidate() {
    let driver = &mut Driver::new(3).into_leader();
    assert_eq!(request_vote(driver, VoteRequest { epoch: EPOCH + 2, ..vote(2) }), Ok(false));
    assert_eq!((driver.node.role(), driver.node.epoch()), (RoleName::Unattached, EPOCH + 2));
}

#[test]
fn vote_request_for_another_voter_key_is_rejected() {
    let request_from_voter =
        |voter| request_vote(&mut Driver::new(3), VoteRequest { voter: Some(voter), ..vote(2) });
    assert_eq!(request_from_voter(with_another_directory(1)), Err(ErrorCode::INVALID_VOTER_KEY));
    assert_eq!(
        request_from_voter(ReplicaKey { id: 3, directory_id: None }),
        Err(ErrorCode::INVALID_VOTER_KEY)
    );
    assert_eq!(request_from_voter(ReplicaKey { id: 1, directory_id: None }), Ok(true));
}

/// Logs are compared by their last epochs first, and then by their lengths.
#[test]
fn vote_and_pre_vote_require_a_log_that_is_at_least_as_up_to_date() {
    for pre_vote in [false, true] {
        for (last_epoch, last_offset, is_granted) in [
            (LAST_EPOCH - 1, LOG_END + 1, false),
            (LAST_EPOCH, LOG_END - 1, false),
            (LAST_EPOCH, LOG_END, true),
            (LAST_EPOCH + 1, LOG_END - 1, true),
        ] {
            let request = VoteRequest { last_epoch, last_offset, pre_vote, ..vote(2) };
            assert_eq!(request_vote(&mut Driver::new(3), request.clone()), Ok(is_granted), "{request:?}");
        }
    }
}

#[test]
fn voter_votes_for_only_one_candidate_per_epoch() {
    let driver = &mut Driver::new(3);
    assert_eq!(request_vote(driver, pre_vote(3)), Ok(true), "a pre-vote is not binding");
    assert_eq!(request_vote(driver, vote(2)), Ok(true));
    assert_eq!(request_vote(driver, vote(2)), Ok(true), "a retry gets the same response");
    assert_eq!(request_vote(driver, vote(3)), Ok(false));
    assert_eq!(
        request_vote(driver, VoteRequest { candidate: with_another_directory(2), ..vote(2) }),
        Ok(false)
    );
    assert_eq!(request_vote(driver, VoteRequest { epoch: EPOCH + 1, ..vote(3) }), Ok(true));
}

/// Version 0 of `quorum-state` stores only the candidate's id.
#[test]
fn restored_vote_without_a_directory_id_is_matched_by_node_id() {
    let voted = Some(ReplicaKey { id: 2, directory_id: None });
    let driver = &mut Driver::start(3, config(), QuorumState { voted, ..unattached() });
    assert_eq!(request_vote(driver, vote(3)), Ok(false));
    assert_eq!(request_vote(driver, vote(2)), Ok(true));
}

#[test]
fn voter_that_knows_the_leader_of_an_epoch_does_not_vote_in_it() {
    let driver = &mut follower();
    assert_eq!(request_vote(driver, vote(3)), Ok(false));

    driver.wait_for_next_role();
    assert_eq!(driver.node.role(), RoleName::Prospective);
    assert_eq!(request_vote(driver, vote(3)), Ok(false));
}

#[test]
fn leader_rejects_pre_votes() {
    let driver = &mut Driver::new(3).into_leader();
    let epoch = driver.node.epoch();
    let request = VoteRequest { epoch, last_epoch: epoch, last_offset: LOG_END + 1, ..pre_vote(2) };
    assert_eq!(request_vote(driver, request), Ok(false));
    assert_eq!(driver.node.role(), RoleName::Leader);
}

#[test]
fn follower_rejects_pre_votes_until_its_fetch_timeout() {
    let driver = &mut follower();
    driver.now_ms += config().fetch_timeout_ms - 1;
    assert_eq!(request_vote(driver, pre_vote(3)), Ok(false));

    // The timeout has a random extension, which is shorter than the election timeout.
    driver.now_ms += config().election_timeout_ms;
    assert_eq!(request_vote(driver, pre_vote(3)), Ok(true));
}

#[test]
fn voter_without_pre_vote_support_makes_the_node_skip_the_pre_vote() {
    let driver = &mut Driver::new(3);
    driver.wait_for_next_role();
    driver.respond(2, Err(SendError::UnsupportedVersion));
    assert_eq!((driver.node.role(), driver.node.epoch()), (RoleName::Candidate, EPOCH + 1));

    // The same error in the election itself does not start another one.
    driver.respond(2, Err(SendError::UnsupportedVersion));
    assert_eq!((driver.node.role(), driver.node.epoch()), (RoleName::Candidate, EPOCH + 1));
}

#[test]
fn vote_in_a_response_with_an_error_is_not_counted() {
    let driver = &mut Driver::new(3).into_candidate();
    let top_level_error = ErrorCode::INCONSISTENT_CLUSTER_ID;
    driver.respond(2, Ok(Response::Vote(VoteResponse { top_level_error, ..driver.vote_response(true) })));
    assert_eq!(driver.node.role(), RoleName::Candidate);
}

/// Both other voters reject the node in `count` consecutive elections. Returns the backoff after each.
fn backoffs(config: Config, count: usize) -> Vec<i64> {
    let mut driver = Driver::start(3, config, unattached()).into_candidate();
    let mut backoffs = Vec::new();
    for _ in 0..count {
        driver.respond_to_vote(2, false);
        driver.respond_to_vote(3, false);
        backoffs.push(driver.wait_for_next_role());
        driver.grant_majority();
    }
    backoffs
}

/// The backoff is random, so the test looks at the longest one of many seeds.
#[test]
fn backoff_doubles_with_each_lost_election_up_to_the_configured_maximum() {
    let config = Config { election_backoff_max_ms: 500, ..config() };
    let runs: Vec<_> = (0..20).map(|seed| backoffs(Config { seed, ..config.clone() }, 5)).collect();
    for (election, limit) in [100, 200, 400, 500, 500].into_iter().enumerate() {
        let longest = runs.iter().map(|run| run[election]).max().unwrap();
        assert!(limit / 2 < longest && longest <= limit, "election {election}: {longest} ms");
    }

    assert_eq!(backoffs(Config { election_backoff_max_ms: 1, ..config }, 2), [1, 1]);
}

#[test]
fn rejected_candidate_does_not_wait_for_an_unreachable_voter() {
    let driver = &mut Driver::new(3).into_candidate();
    driver.respond_to_vote(2, false);
    driver.respond(3, Err(SendError::Disconnected));
    assert!(driver.wait_for_next_role() <= 100);
}

#[test]
fn candidate_that_can_still_win_waits_for_the_election_timeout() {
    let driver = &mut Driver::new(3).into_candidate();
    driver.respond_to_vote(2, false);
    assert!(driver.wait_for_next_role() >= config().election_timeout_ms);
}
