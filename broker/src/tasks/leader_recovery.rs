//! Completes the recovery of leaders whose log may lack records, such as those from outside the ISR
//! ([`crate::replica::recovery`]).

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;

use crate::blocking::blocking;
use crate::context::Context;
use crate::replica::partition::{Partition, RecoveryStep};
use crate::tasks::applier;

/// The pause between two checks of the followers' responses.
const CHECK_INTERVAL: Duration = Duration::from_millis(20);
/// The largest number of partitions that are received at once.
const MAX_PARTITIONS_PER_RECEIVE: usize = 10_000;

/// Runs until cancelled. It waits while no leader has to recover.
pub(crate) async fn run(
    ctx: Arc<Context>,
    mut elected: mpsc::UnboundedReceiver<Arc<Partition>>,
    cancel: CancellationToken,
) {
    let mut recovering: Vec<Arc<Partition>> = Vec::new();
    loop {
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
        Ok(RecoveryStep::Propose(proposal)) => ctx.replicas.propose_isr(proposal),
        Ok(RecoveryStep::Leave) => ctx.replicas.report_lost(partition),
        Ok(RecoveryStep::Lead) => {
            applier::recovered_leader(ctx, partition);
            return true;
        }
        Err(error) => {
            ctx.replicas.storage_failed(partition, &error);
            return true;
        }
    }
    false
}
