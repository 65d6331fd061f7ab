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
/// Returns whether that happened in time.
pub(crate) async fn wait_for_acknowledged(partitions: impl IntoIterator<Item = Arc<Partition>>) -> bool {
    let mut ack = None;
    let _registrations: Vec<_> =
        partitions.into_iter().filter_map(|it| it.await_acknowledged(&mut ack)).collect();
    let Some(ack) = ack else { return true };
    tokio::time::timeout(SYNC_WAIT, ack.completed()).await.is_ok()
}
