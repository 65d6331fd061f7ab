//! The wait before a controlled shutdown, so that the next leaders have every acknowledged record.

use std::time::Duration;

use net::monotonic_ms;

use crate::clock::millis;
use crate::replica::manager::ReplicaManager;
use crate::replica::partition::Partition;
use crate::replica::rules::{Contact, Input};

const CHECK_INTERVAL: Duration = Duration::from_millis(2);

/// Makes `acks=1` wait for the ISR from now on, and waits until the ISR has what was acknowledged before.
pub(crate) async fn prepare(replicas: &ReplicaManager) {
    replicas.update_contact(Contact::leaving);
    let began_ms = monotonic_ms();
    let mut open: Vec<_> = replicas.all().into_iter().map(|partition| (partition, None)).collect();

    loop {
        open.retain_mut(|(partition, end)| {
            !partition.is_offline() && must_wait(replicas, partition, end, began_ms)
        });
        if open.is_empty() {
            return;
        }
        tokio::time::sleep(CHECK_INTERVAL).await;
    }
}

/// Whether a partition still holds the handover back. `end` keeps its [`Replica::answered_end`] from the first call.
///
/// [`Replica::answered_end`]: crate::replica::rules::Replica::answered_end
fn must_wait(replicas: &ReplicaManager, partition: &Partition, end: &mut Option<i64>, began_ms: i64) -> bool {
    let Some(mut state) = partition.lock_unless_stalled() else {
        // The disk may respond again in time. Without the lock, every uncommitted record counts.
        let has_time = millis(monotonic_ms() - began_ms) < replicas.lag_max();
        return has_time && partition.high_watermark() < partition.log_end_offset();
    };

    *end = end.or(state.answered_end());
    end.is_some_and(|end| {
        partition.step(state.without_activating(), Input::Handover { end, began_ms }).is_rejected
    })
}
