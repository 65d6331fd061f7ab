//! The five APIs of the share coordinator (keys 83 to 87), which partition leaders and group coordinators
//! call: InitializeShareGroupState, ReadShareGroupState, WriteShareGroupState, DeleteShareGroupState and
//! ReadShareGroupStateSummary.
//!
//! Version 1 of the write and summary APIs adds the number of finished records, which is needed to compute
//! the lag (KIP-1226).

use std::future::Future;
use std::sync::Arc;

use coordinator::share::{PartitionState, ShareCoordinator, ShareKey, StateRequest};
use protocol::ErrorCode;
use protocol::internal_topics::share_state::StateBatch;
use protocol::messages::share_groups::{read_share_group_state_summary, write_share_group_state};
use protocol::messages::{
    DeleteShareGroupStateRequest, DeleteShareGroupStateResponse, InitializeShareGroupStateRequest,
    InitializeShareGroupStateResponse, ReadShareGroupStateRequest, ReadShareGroupStateResponse,
    ReadShareGroupStateSummaryRequest, ReadShareGroupStateSummaryResponse, WriteShareGroupStateRequest,
    WriteShareGroupStateResponse, delete_share_group_state_response, initialize_share_group_state_response,
    read_share_group_state_response,
};

/// Passes each partition of a request to the coordinator, and collects the results. `$to_request` converts a
/// partition into a `StateRequest`, or `None` if it is invalid. `$fill` copies the returned state into the
/// partition's result.
macro_rules! handle_each {
    (
        $coordinator:ident, $request:ident => $response:ty, $topic:ty, $result:ty,
        |$partition:ident| $to_request:expr, |$filled:ident, $state:ident| $fill:block
    ) => {{
        // Submit all partitions before waiting for any, so that their writes run concurrently. A request with
        // an empty group id gets an empty response.
        let group: Arc<str> = Arc::from(&*$request.group_id);
        let topics = $request.topics.iter().filter(|_| !group.is_empty());
        let pending =
            topics.flat_map(|topic| topic.partitions.iter().map(|partition| (topic.topic_id, partition)));
        let pending = pending.map(|(topic, $partition)| {
            let key = ShareKey { group: group.clone(), topic, partition: $partition.partition };
            let reply = match $to_request {
                Some(state_request) => $coordinator.handle(&key, &state_request),
                None => coordinator::ResponseFuture::ready(Err(ErrorCode::INVALID_REQUEST)),
            };
            (key, reply)
        });
        let pending: Vec<_> = pending.collect();

        async move {
            let mut topics: Vec<$topic> = Vec::new();
            for (key, reply) in pending {
                let reply = reply.await;
                let error = reply.as_ref().err().copied().unwrap_or_default();
                let mut $filled = <$result>::default();
                $filled.partition = key.partition;
                $filled.error_code = error.code();
                $filled.error_message = reply.is_err().then(|| error.message().into());
                let $state: PartitionState = reply.unwrap_or_default();
                $fill

                // The results are in request order, so the partitions of a topic are adjacent.
                match topics.last_mut().filter(|topic| topic.topic_id == key.topic) {
                    Some(topic) => topic.partitions.push($filled),
                    None => {
                        let mut topic = <$topic>::default();
                        (topic.topic_id, topic.partitions) = (key.topic, vec![$filled]);
                        topics.push(topic);
                    }
                }
            }
            let mut response = <$response>::default();
            response.results = topics;
            response
        }
    }};
}

/// Initializes the state of share partitions.
pub(crate) fn initialize(
    coordinator: &ShareCoordinator,
    request: &InitializeShareGroupStateRequest,
) -> impl Future<Output = InitializeShareGroupStateResponse> + use<> {
    handle_each!(
        coordinator, request => InitializeShareGroupStateResponse,
        initialize_share_group_state_response::InitializeStateResult,
        initialize_share_group_state_response::PartitionResult,
        |partition| (partition.state_epoch >= 0).then_some(StateRequest::Initialize {
            state_epoch: partition.state_epoch,
            start_offset: partition.start_offset,
        }),
        |result, _state| {}
    )
}

/// Returns the state of share partitions to their leader, and fences earlier leaders.
pub(crate) fn read(
    coordinator: &ShareCoordinator,
    request: &ReadShareGroupStateRequest,
) -> impl Future<Output = ReadShareGroupStateResponse> + use<> {
    let batch = |batch: &StateBatch| {
        read_share_group_state_response::StateBatch::default()
            .with_first_offset(batch.first_offset)
            .with_last_offset(batch.last_offset)
            .with_delivery_state(batch.delivery_state)
            .with_delivery_count(batch.delivery_count)
    };
    handle_each!(
        coordinator, request => ReadShareGroupStateResponse,
        read_share_group_state_response::ReadStateResult,
        read_share_group_state_response::PartitionResult,
        |partition| (partition.leader_epoch >= 0).then_some(StateRequest::Read { leader_epoch: partition.leader_epoch }),
        |result, state| {
            (result.state_epoch, result.start_offset) = (state.state_epoch, state.start_offset);
            result.state_batches = state.batches.iter().map(batch).collect();
        }
    )
}

/// Persists changes to the delivery state of records.
pub(crate) fn write(
    coordinator: &ShareCoordinator,
    request: &WriteShareGroupStateRequest,
) -> impl Future<Output = WriteShareGroupStateResponse> + use<> {
    handle_each!(
        coordinator, request => WriteShareGroupStateResponse,
        write_share_group_state::WriteStateResult,
        write_share_group_state::PartitionResult,
        |partition| {
            let has_epochs = partition.state_epoch >= 0 && partition.leader_epoch >= 0;
            (has_epochs && partition.state_batches.iter().all(is_valid)).then(|| StateRequest::Write {
                epochs: (partition.state_epoch, partition.leader_epoch),
                start_offset: partition.start_offset,
                finished: partition.delivery_complete_count,
                batches: partition.state_batches.clone(),
            })
        },
        |result, _state| {}
    )
}

/// Deletes the state of share partitions.
pub(crate) fn delete(
    coordinator: &ShareCoordinator,
    request: &DeleteShareGroupStateRequest,
) -> impl Future<Output = DeleteShareGroupStateResponse> + use<> {
    handle_each!(
        coordinator, request => DeleteShareGroupStateResponse,
        delete_share_group_state_response::DeleteStateResult,
        delete_share_group_state_response::PartitionResult,
        |_partition| Some(StateRequest::Delete),
        |result, _state| {}
    )
}

/// Returns the start offset, epochs and number of finished records of share partitions, without fencing any
/// leader.
pub(crate) fn read_summary(
    coordinator: &ShareCoordinator,
    request: &ReadShareGroupStateSummaryRequest,
) -> impl Future<Output = ReadShareGroupStateSummaryResponse> + use<> {
    handle_each!(
        coordinator, request => ReadShareGroupStateSummaryResponse,
        read_share_group_state_summary::ReadStateSummaryResult,
        read_share_group_state_summary::PartitionResult,
        |_partition| Some(StateRequest::Summary),
        |result, state| {
            (result.state_epoch, result.leader_epoch) = (state.state_epoch, state.leader_epoch);
            (result.start_offset, result.delivery_complete_count) = (state.start_offset, state.finished);
        }
    )
}

/// Whether a batch has a range of offsets, a delivery count and one of the five delivery states.
fn is_valid(batch: &StateBatch) -> bool {
    (0..=batch.last_offset).contains(&batch.first_offset)
        && batch.delivery_count >= 0
        && (0..=4).contains(&batch.delivery_state)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn state_batch_needs_a_range_a_count_and_a_known_state() {
        let valid = StateBatch { first_offset: 3, last_offset: 3, delivery_state: 4, delivery_count: 0 };
        assert!(is_valid(&valid));
        assert!(!is_valid(&StateBatch { last_offset: 2, ..valid }));
        assert!(!is_valid(&StateBatch { delivery_count: -1, ..valid }));
        assert!(!is_valid(&StateBatch { delivery_state: 5, ..valid }));
    }
}
