//! Completes the recovery of leaders whose log may be missing records, such as leaders elected from outside
//! the ISR ([`crate::replica::recovery`]).

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;

use crate::blocking::blocking;
use crate::context::Context;
use crate::replica::partition::{Partition, RecoveryStep};
use crate::tasks::applier;

/// The pause between two checks of whether the followers have fetched from a recovering leader.
const CHECK_INTERVAL: Duration = Duration::from_millis(20);
/// The maximum number of partitions that [`run`] takes from its `elected` channel at once.
const MAX_PARTITIONS_PER_RECEIVE: usize = 10_000;

/// Advances the recovery of each partition received from `elected`, until cancelled.
pub(crate) async fn run(
    ctx: Arc<Context>,
    mut elected: mpsc::UnboundedReceiver<Arc<Partition>>,
    cancel: CancellationToken,
) {
    let mut recovering: Vec<Arc<Partition>> = Vec::new();
    loop {
        // Poll only while some partition is recovering.
        let next_check = async {
            if recovering.is_empty() {
                elected.recv_many(&mut recovering, MAX_PARTITIONS_PER_RECEIVE).await;
            }
            tokio::time::sleep(CHECK_INTERVAL).await;
        };
        tokio::select! {
            () = cancel.cancelled() => return,
            () = next_check => {}
        }

        while let Ok(partition) = elected.try_recv() {
            recovering.push(partition);
        }

        // A step may access the disk, so it runs on a blocking thread. Keep the partitions that are still
        // recovering.
        let (thread_ctx, mut partitions) = (ctx.clone(), std::mem::take(&mut recovering));
        recovering = blocking(move || {
            partitions.retain(|partition| !take_step(&thread_ctx, partition));
            partitions
        })
        .await;
    }
}

/// Takes the next step in the recovery of a leader. Returns true if the recovery has ended.
fn take_step(ctx: &Context, partition: &Arc<Partition>) -> bool {
    match partition.recover() {
        Ok(RecoveryStep::Over) => return true,
        Ok(RecoveryStep::Wait) => {}
        Ok(RecoveryStep::Lead) => {
            applier::on_leader_recovered(ctx, partition);
            return true;
        }
        Err(error) => {
            ctx.replicas.storage_failed(partition, &error);
            return true;
        }
    }
    false
}
