//! A write to the coordinator's log takes long, and holds the lock of the shard.

use std::sync::Barrier;
use std::sync::atomic::{AtomicBool, AtomicI64, Ordering};

use bytes::BytesMut;

use super::*;
use crate::runtime::TopicLog;
use crate::transaction::TransactionCoordinator;

/// A log that commits at once. While `is_slow` is set, an append waits twice on `barrier`, so that a test can
/// hold it.
struct SlowLog {
    end: AtomicI64,
    is_slow: AtomicBool,
    barrier: Barrier,
}

impl TopicLog for SlowLog {
    fn append(&self, _partition: i32, _leader_epoch: i32, _batch: BytesMut) -> Result<Appended, ErrorCode> {
        if self.is_slow.load(Ordering::SeqCst) {
            self.barrier.wait();
            self.barrier.wait();
        }
        let base_offset = self.end.fetch_add(1, Ordering::SeqCst);
        Ok(Appended { base_offset, end_offset: base_offset + 1, high_watermark: base_offset + 1 })
    }

    fn is_stalled(&self, _partition: i32) -> bool {
        self.is_slow.load(Ordering::SeqCst)
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn pending_markers_are_not_dropped_while_a_slow_append_blocks_the_coordinator() {
    let log = Arc::new(SlowLog {
        end: AtomicI64::new(0),
        is_slow: AtomicBool::new(false),
        barrier: Barrier::new(2),
    });
    let (coordinator, mut pending) = TransactionCoordinator::new(CONFIG, log.clone());
    let load = coordinator.begin_load(0, 0).unwrap();
    coordinator.finish_load(load, 0);
    let init = |fresh_id| Init { timeout_ms: 60_000, expected: None, fresh_id: Some(fresh_id) };
    let TransactionResponse::Done(producer) = coordinator.init("id", init(1)).await else {
        panic!("it was refused")
    };
    let version = TransactionVersion::V2;
    let by = Adding { producer, version, may_wait: true };
    assert_eq!(coordinator.add("id", by, &set(&[("t", 0)])).await, ErrorCode::NONE);
    let end = End { producer, outcome: Outcome::Commit, version, fresh_id: None };
    assert!(matches!(coordinator.end("id", end).await, TransactionResponse::Done(_)));
    let mut markers = pending.recv().await.unwrap();

    log.is_slow.store(true, Ordering::SeqCst);
    let other = coordinator.clone();
    let writer = std::thread::spawn(move || drop(other.init("other", init(2))));
    log.barrier.wait();
    let (is_needed, is_finished) = (coordinator.renew(&mut markers), coordinator.finish(&markers));
    log.is_slow.store(false, Ordering::SeqCst);
    log.barrier.wait();
    writer.join().unwrap();
    assert!(is_needed && is_finished.is_err(), "nobody gives the order again");

    coordinator.resign(0, Some(1));
    assert!(
        !coordinator.renew(&mut markers) && coordinator.finish(&markers).is_ok(),
        "the next coordinator goes on"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn resent_markers_carry_the_current_coordinator_epoch() {
    let log = SlowLog { end: AtomicI64::new(0), is_slow: AtomicBool::new(false), barrier: Barrier::new(2) };
    let (coordinator, mut pending) = TransactionCoordinator::new(CONFIG, Arc::new(log));
    let load = coordinator.begin_load(0, 0).unwrap();
    coordinator.finish_load(load, 0);
    let init = Init { timeout_ms: 60_000, expected: None, fresh_id: Some(1) };
    let TransactionResponse::Done(producer) = coordinator.init("id", init).await else {
        panic!("it was refused")
    };
    let end = End { producer, outcome: Outcome::Abort, version: TransactionVersion::V2, fresh_id: None };
    assert!(matches!(coordinator.end("id", end).await, TransactionResponse::Done(_)));
    let mut markers = pending.recv().await.unwrap();

    // This broker was too slow to see epoch 1, in which another one has written the markers.
    assert!(coordinator.begin_load(0, 2).is_none());
    assert!(coordinator.renew(&mut markers));
    assert_eq!(markers.coordinator_epoch, 2);
}
