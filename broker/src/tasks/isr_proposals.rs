//! Sends the ISR changes of leaders to the controller in AlterPartition requests, and passes the results
//! back.
//!
//! A proposal becomes invalid when the partition's leader epoch or partition epoch changes.
//!
//! Source: Kafka's `AlterPartitionManager`, `Partition.handleAlterPartitionError`.

use std::collections::BTreeMap;
use std::sync::Arc;

use metadata::partition::LeaderRecoveryState;
use protocol::ErrorCode;
use protocol::messages::alter_partition_request::{BrokerState, PartitionData, TopicData};
use protocol::messages::alter_partition_response::PartitionData as PartitionResponse;
use protocol::messages::{AlterPartitionRequest, AlterPartitionResponse, BrokerId};
use tokio_util::sync::CancellationToken;
use uuid::Uuid;

use crate::blocking::blocking;
use crate::clock::millis;
use crate::cluster::request_queue::Queued;
use crate::context::Context;
use crate::replica::partition::IsrProposal;
use crate::replica::rules::{CommittedIsr, Input, IsrChange};

/// The number of checks for lagging followers per `replica.lag.time.max.ms`.
const CHECKS_PER_LAG: i64 = 4;

/// Checks for lagging followers four times per `replica.lag.time.max.ms`, until cancelled. Apache Kafka
/// checks only twice in that time, so it takes longer to remove a hung follower that is blocking writes.
pub(crate) async fn watch_lag(ctx: Arc<Context>, cancel: CancellationToken) {
    loop {
        let period = millis(ctx.settings().replica_lag_time_max_ms / CHECKS_PER_LAG);
        tokio::select! {
            () = cancel.cancelled() => return,
            () = tokio::time::sleep(period) => {}
        }

        let replicas = ctx.replicas.clone();
        blocking(move || replicas.active().iter().for_each(|partition| partition.check_lag())).await;
    }
}

impl Queued for IsrProposal {
    type Request = AlterPartitionRequest;
    /// Version 3 includes the broker epoch of every ISR member.
    const VERSION: i16 = 3;
    const MAX_PER_REQUEST: usize = 2000;
    const RETRY_MIN_MS: i64 = 50;
    const RETRY_MAX_MS: i64 = 50;

    fn request(node_id: i32, epoch_of_broker: i64, batch: &[Self]) -> AlterPartitionRequest {
        let mut topics: BTreeMap<Uuid, Vec<PartitionData>> = BTreeMap::new();
        for proposal in batch {
            let isr = proposal.change.isr.iter().map(|(id, epoch)| {
                // Use this broker's current epoch, because it may have registered again since the proposal.
                let broker_epoch = if *id == node_id { epoch_of_broker } else { *epoch };
                BrokerState::default().with_broker_id(BrokerId(*id)).with_broker_epoch(broker_epoch)
            });

            let data = PartitionData::default()
                .with_partition_index(proposal.partition.name.partition)
                .with_leader_epoch(proposal.change.leader_epoch)
                .with_new_isr_with_epochs(isr.collect())
                // This is always `Recovered`, because a leader that was elected from outside the ISR proposes
                // nothing before it has recovered.
                .with_leader_recovery_state(LeaderRecoveryState::Recovered.code())
                .with_partition_epoch(proposal.change.partition_epoch);
            topics.entry(proposal.partition.topic_id).or_default().push(data);
        }

        let topic = |(id, partitions)| TopicData::default().with_topic_id(id).with_partitions(partitions);
        AlterPartitionRequest::default()
            .with_broker_id(BrokerId(node_id))
            .with_broker_epoch(epoch_of_broker)
            .with_topics(topics.into_iter().map(topic).collect())
    }

    fn handle_response(batch: &mut Vec<Self>, response: &AlterPartitionResponse) -> Result<(), String> {
        let code = ErrorCode(response.error_code);
        if code.is_error() {
            // Retry the whole batch. Do so even after STALE_BROKER_EPOCH, because the retry uses the new
            // epoch once the broker has registered again.
            return Err(code.name().to_owned());
        }

        let results: BTreeMap<(Uuid, i32), &PartitionResponse> = response
            .topics
            .iter()
            .flat_map(|topic| topic.partitions.iter().map(|p| ((topic.topic_id, p.partition_index), p)))
            .collect();

        // Keep the proposals that must be sent again.
        batch.retain(|proposal| {
            let key = (proposal.partition.topic_id, proposal.partition.name.partition);
            results.get(&key).is_none_or(|result| !handle_result(proposal, result))
        });
        if batch.is_empty() { Ok(()) } else { Err("the response does not have all partitions".to_owned()) }
    }

    fn log_retry(count: usize, _: i64, why: &str) {
        tracing::debug!("cannot propose {count} ISR changes, retrying: {why}");
    }
}

/// Passes the controller's result to the partition. Returns false if the proposal must be sent again.
fn handle_result(proposal: &IsrProposal, result: &PartitionResponse) -> bool {
    let partition = &proposal.partition;
    let IsrChange { leader_epoch, partition_epoch, .. } = proposal.change;
    if partition.is_stalled() {
        // The log directory is stalled, so locking the partition could block. Retry later, or drop the
        // proposal if the directory has gone offline.
        return partition.is_offline();
    }

    match ErrorCode(result.error_code) {
        ErrorCode::NONE => {
            let committed = CommittedIsr {
                isr: result.isr.iter().map(|id| id.0).collect(),
                partition_epoch: result.partition_epoch,
            };
            partition.notify(Input::IsrResponse {
                leader_epoch,
                partition_epoch,
                committed: Some(committed),
            });
            true
        }
        // The controller rejected the change. The committed ISR stays, and the follower can try to join
        // again.
        ErrorCode::OPERATION_NOT_ATTEMPTED | ErrorCode::INELIGIBLE_REPLICA => {
            partition.notify(Input::IsrResponse { leader_epoch, partition_epoch, committed: None });
            true
        }
        // The change was committed. The metadata with the new leader will arrive soon.
        ErrorCode::NEW_LEADER_ELECTED => {
            tracing::info!("{}: the controller has elected another leader", partition.name);
            true
        }
        // The partition has changed since the proposal. The metadata with
        // this change will arrive soon, and it cancels the proposal.
        code @ (ErrorCode::FENCED_LEADER_EPOCH
        | ErrorCode::INVALID_UPDATE_VERSION
        | ErrorCode::INVALID_REQUEST
        | ErrorCode::UNKNOWN_TOPIC_OR_PARTITION
        | ErrorCode::UNKNOWN_TOPIC_ID) => {
            tracing::info!("{}: the controller refused the new ISR: {}", partition.name, code.name());
            true
        }
        // Retry after any other error, unless the partition has changed meanwhile.
        _ => !proposal.is_current(),
    }
}
