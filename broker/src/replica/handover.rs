//! The wait before a controlled shutdown, so that the next leaders have every acknowledged record.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::{Instant, sleep};

use crate::replica::manager::ReplicaManager;
use crate::replica::partition::Partition;
use crate::replica::rules::{Contact, Input};

/// How long the followers get to copy the last records.
const COPY_TIMEOUT: Duration = Duration::from_secs(3);
/// How long the controller then gets to remove the followers that are still behind.
const SHRINK_TIMEOUT: Duration = Duration::from_secs(1);
const CHECK_INTERVAL: Duration = Duration::from_millis(2);

/// A partition, and the offset below which its records may have been acknowledged with `acks=1`.
type Acknowledged = (Arc<Partition>, i64);

/// Makes `acks=1` wait for the ISR from now on, and waits until the ISR has what was acknowledged before.
pub(crate) async fn prepare(replicas: &ReplicaManager) {
    replicas.update_contact(Contact::leaving);
    let with_end = |partition: Arc<Partition>| {
        let end = partition.lock_unless_stalled()?.log.log_end_offset();
        Some((partition, end))
    };
    let mut open: Vec<Acknowledged> = replicas.all().into_iter().filter_map(with_end).collect();
    wait_for_successors(&mut open, COPY_TIMEOUT).await;

    for (partition, end) in &open {
        if let Some(mut state) = partition.lock_unless_stalled() {
            partition.step(&mut state, Input::HandoverDue(*end));
        }
    }
    wait_for_successors(&mut open, SHRINK_TIMEOUT).await;

    for acknowledged in &open {
        let (name, behind) = (&acknowledged.0.name, successors_behind(acknowledged));
        tracing::warn!(
            "{name}: the brokers {behind:?} lack the latest records, which are lost if one of them is elected"
        );
    }
}

/// Removes the partitions whose possible successors have all records, until none is left or the time is over.
async fn wait_for_successors(open: &mut Vec<Acknowledged>, timeout: Duration) {
    let deadline = Instant::now() + timeout;
    loop {
        open.retain(|acknowledged| !successors_behind(acknowledged).is_empty());
        if open.is_empty() || Instant::now() >= deadline {
            return;
        }
        sleep(CHECK_INTERVAL).await;
    }
}

fn successors_behind((partition, end): &Acknowledged) -> Vec<i32> {
    let state = partition.lock_unless_stalled().filter(|_| !partition.is_offline());
    state.map(|state| state.successors_behind(*end)).unwrap_or_default()
}
