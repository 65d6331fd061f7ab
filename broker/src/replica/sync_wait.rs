//! Lets requests that use the end of a log see the writes that were acknowledged before them.
//!
//! A write with acks=1 is acknowledged before its sync, which holds back the high watermark. In Kafka, the
//! only replica of a partition commits such a write at once, and programs rely on that.

use std::sync::Arc;
use std::time::Duration;

use crate::replica::partition::Partition;

/// How long a request waits for syncs. On a slower disk, it continues without them.
const SYNC_WAIT: Duration = Duration::from_secs(1);

/// Waits briefly until the records that these partitions have acknowledged with acks=1 are synced.
pub(crate) async fn wait_for_acknowledged(partitions: impl IntoIterator<Item = Arc<Partition>>) {
    let mut ack = None;
    let _registrations: Vec<_> =
        partitions.into_iter().filter_map(|it| it.await_acknowledged(&mut ack)).collect();
    if let Some(ack) = ack {
        let _ = tokio::time::timeout(SYNC_WAIT, ack.completed()).await;
    }
}

/// Returns the offset from which a reader gets all records that are written after this call. It is never
/// above the high watermark, so on a slow disk the reader also gets some earlier ones.
pub(crate) async fn current_end(partition: &Arc<Partition>) -> i64 {
    // Note the end before waiting, because the same sync may also commit later writes.
    let acknowledged = partition.lock_unless_stalled().map(|state| partition.acknowledged_end(&state));
    let Some(acknowledged) = acknowledged else { return partition.high_watermark() };

    wait_for_acknowledged([partition.clone()]).await;
    acknowledged.min(partition.high_watermark())
}

#[cfg(test)]
mod tests {
    use std::pin::pin;
    use std::task::{Context, Waker};

    use super::*;
    use crate::replica::partition::tests::{append, partition};

    fn write_with_acks_1(partition: &Partition) {
        let mut state = partition.lock();
        append(partition, &mut state).unwrap();
        state.acknowledge_unsynced();
    }

    #[tokio::test(start_paused = true)]
    async fn current_end_is_before_a_later_write_that_shares_the_sync() {
        let dir = tempfile::tempdir().unwrap();
        let partition = Arc::new(partition(&dir.path().join("t-0"), 1));
        write_with_acks_1(&partition);
        let mut end = pin!(current_end(&partition));
        assert!(end.as_mut().poll(&mut Context::from_waker(Waker::noop())).is_pending());

        write_with_acks_1(&partition);
        partition.lock().log.flush(i64::MAX).unwrap();
        partition.end_sync(2, Duration::ZERO);

        assert_eq!((end.await, partition.high_watermark()), (1, 2));
    }

    #[tokio::test(start_paused = true)]
    async fn current_end_stays_at_the_high_watermark_while_the_sync_hangs() {
        let dir = tempfile::tempdir().unwrap();
        let partition = Arc::new(partition(&dir.path().join("t-0"), 1));
        write_with_acks_1(&partition);

        assert_eq!(current_end(&partition).await, 0);
    }
}
