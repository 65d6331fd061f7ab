//! The wait before a controlled shutdown, so that the next leaders have every acknowledged record.

use std::sync::Arc;
use std::time::Duration;

use net::monotonic_ms;

use crate::replica::manager::ReplicaManager;
use crate::replica::partition::Partition;
use crate::replica::rules::{Contact, Input};

const CHECK_INTERVAL: Duration = Duration::from_millis(2);

/// Makes `acks=1` wait for the ISR from now on, and waits until the ISR has what was acknowledged before.
pub(crate) async fn prepare(replicas: &ReplicaManager) {
    replicas.update_contact(Contact::leaving);
    let began_ms = monotonic_ms();
    let with_end = |partition: Arc<Partition>| {
        let end = partition.lock_unless_stalled()?.answered_end()?;
        Some((partition, end))
    };
    let mut open: Vec<_> = replicas.all().into_iter().filter_map(with_end).collect();

    loop {
        open.retain(|(partition, end)| {
            let state = partition.lock_unless_stalled().filter(|_| !partition.is_offline());
            let input = Input::Handover { end: *end, began_ms };
            state.is_some_and(|mut state| partition.step(&mut state, input).is_rejected)
        });
        if open.is_empty() {
            return;
        }
        tokio::time::sleep(CHECK_INTERVAL).await;
    }
}
