//! Tests of offsets that are committed in transactions.

use super::*;
use crate::runtime::TransactionWriter;
use crate::runtime::marker::TransactionMarker;

fn in_transaction(producer_id: i64, offset: i64) -> CommitRequest<'static> {
    let transaction = Some(TransactionWriter { producer_id, producer_epoch: 0, guard: None });
    CommitRequest { transaction, ..commit_of("t", offset) }
}

impl World {
    fn write(&mut self, producer_id: i64, offset: i64) {
        let token = self.token();
        self.run(|shard, cx| shard.commit("g", in_transaction(producer_id, offset), token, cx)).unwrap();
    }

    fn end(&mut self, producer_id: i64, is_commit: bool) -> Result<Wait, ErrorCode> {
        let marker = TransactionMarker {
            producer_id,
            producer_epoch: 0,
            coordinator_epoch: 0,
            is_commit,
            has_own_epoch: false,
        };
        let token = self.token();
        self.run(|shard, cx| shard.end_transaction(marker, token, cx))
    }

    /// What a fetch shows now.
    fn fetched(&mut self, is_stable: bool) -> Result<i64, ErrorCode> {
        let token = self.token();
        let fetch_request = FetchRequest { group_id: "g", topics: Some(&[("t", &[0])]), is_stable };
        let (fetched, _) = self.run(|shard, cx| shard.fetch(fetch_request, token, cx.now));
        let shown = &fetched.late.unwrap_or(fetched.in_time)[0].1[0];
        if shown.error == ErrorCode::NONE { Ok(shown.offset) } else { Err(shown.error) }
    }
}

#[test]
fn offsets_become_visible_when_the_transaction_commits() {
    let mut world = World::new();
    world.commit("g", "t", 3).unwrap();
    world.write(7, 5);
    assert_eq!((world.fetched(false), world.fetched(true)), (Ok(3), Err(ErrorCode::UNSTABLE_OFFSET_COMMIT)));
    assert_eq!(world.end(7, true), Ok(Wait::No));
    assert_eq!((world.fetched(false), world.fetched(true)), (Ok(5), Ok(5)));
    world.write(7, 9);
    assert_eq!(world.end(7, false), Ok(Wait::No));
    assert_eq!(world.fetched(true), Ok(5));
    assert_eq!(world.replayed().offsets, world.shard.offsets);
}

#[test]
fn group_does_not_expire_while_an_open_transaction_has_offsets_for_it() {
    let mut world = World::new();
    world.write(7, 5);
    world.run(|shard, cx| shard.expire(cx));
    assert_eq!(world.shard.list().len(), 1);
    world.end(7, false).unwrap();
    world.run(|shard, cx| shard.expire(cx));
    assert!(world.shard.list().is_empty());
}

#[test]
fn transaction_marker_takes_effect_only_once_it_is_below_the_high_watermark() {
    let mut world = World::new();
    world.write(7, 5);
    world.log.held_at.replace(Some(1));
    assert_eq!(world.end(7, true), Ok(Wait::Yes));
    assert_eq!((world.fetched(false), world.fetched(true)), (Ok(-1), Err(ErrorCode::UNSTABLE_OFFSET_COMMIT)));
    // The request times out, but the marker still takes effect once it is committed.
    world.pass(5_000);
    assert!(world.responses.values().any(|response| matches!(response, ShardResponse::Done(Err(_)))));
    world.log.held_at.replace(None);
    world.run(|_, _| ());
    assert_eq!((world.fetched(false), world.fetched(true)), (Ok(5), Ok(5)));
}

#[test]
fn a_repeated_marker_does_not_end_the_next_transaction() {
    for is_commit in [true, false] {
        let mut world = World::new();
        world.write(7, 5);
        world.end(7, is_commit).unwrap();
        world.log.held_at.replace(Some(2));
        world.end(7, is_commit).unwrap();
        world.write(7, 9);
        world.log.held_at.replace(None);
        world.run(|_, _| ());
        assert_eq!(world.fetched(true), Err(ErrorCode::UNSTABLE_OFFSET_COMMIT));
        world.end(7, !is_commit).unwrap();
        assert_eq!(world.fetched(true), Ok(if is_commit { 5 } else { 9 }));
        assert_eq!(world.replayed().offsets, world.shard.offsets);
    }
}

#[test]
fn later_commit_overrides_a_transactional_offset_once_it_is_replicated() {
    let mut world = World::new();
    world.write(7, 5);
    world.log.held_at.replace(Some(2));
    world.end(7, true).unwrap();
    // Written before the marker is committed, and itself not committed yet.
    world.log.held_at.replace(Some(1));
    world.commit("g", "t", 9).unwrap();
    world.log.held_at.replace(Some(2));
    world.run(|_, _| ());
    assert_eq!(world.fetched(false), Ok(5));
    world.log.held_at.replace(None);
    world.run(|_, _| ());
    assert_eq!(world.fetched(false), Ok(9));
}

#[test]
fn transactional_commit_is_rejected_if_it_names_a_wrong_member_or_generation() {
    let mut world = with_member();
    let mut commit = |generation, member_id| {
        let request = CommitRequest { generation, member_id, ..in_transaction(7, 5) };
        world.run(|shard, cx| shard.commit("g", request, Token(50), cx))
    };
    assert_eq!(commit(2, "m"), Err(ErrorCode::ILLEGAL_GENERATION));
    assert_eq!(commit(1, "x"), Err(ErrorCode::UNKNOWN_MEMBER_ID));
    assert_eq!(commit(1, "m"), Ok(Wait::No));
    // Old producers send neither.
    assert_eq!(commit(-1, ""), Ok(Wait::No));
}
