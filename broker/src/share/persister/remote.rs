//! The persister's requests to other brokers: share state requests, each for one partition, and ListOffsets.

use coordinator::share::{PartitionState, ShareKey, StateRequest};
use net::client::{ClientError, Connection};
use protocol::internal_topics::share_state::StateBatch;
use protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use protocol::messages::share_groups::{read_share_group_state_summary, write_share_group_state};
use protocol::messages::{
    BrokerId, DeleteShareGroupStateRequest, InitializeShareGroupStateRequest, ListOffsetsRequest,
    ReadShareGroupStateRequest, ReadShareGroupStateSummaryRequest, TopicName, WriteShareGroupStateRequest,
    delete_share_group_state_request, initialize_share_group_state_request, read_share_group_state_request,
    read_share_group_state_response,
};
use protocol::{ErrorCode, Message};

use super::EndOffsets;

/// The versions of ListOffsets that are used to fetch end offsets.
const LIST_OFFSETS: std::ops::RangeInclusive<i16> = 1..=9;
/// The ListOffsets timestamp that selects the latest offset.
const LATEST: i64 = -1;

/// Sends a request of type `$request` that has one partition, `$partition`. On success, binds `$result` to
/// that partition's entry in the response, and evaluates to `Ok($state)`. Otherwise evaluates to an error
/// code.
macro_rules! exchange {
    ($connection:ident, $key:ident, $request:ty, $topic:ty, $partition:expr, |$result:ident| $state:expr) => {{
        let mut partition = $partition;
        partition.partition = $key.partition;
        let mut topic = <$topic>::default();
        (topic.topic_id, topic.partitions) = ($key.topic, vec![partition]);
        let mut request = <$request>::default();
        (request.group_id, request.topics) = ($key.group.to_string().into(), vec![topic]);

        let versions = <$request as Message>::VERSIONS;
        let (_, response) = $connection.request(versions.min..=versions.max, |_| request).await?;
        let result = response.results.into_iter().flat_map(|topic| topic.partitions).next();
        match result {
            Some($result) if $result.error_code == 0 => Ok($state),
            Some(result) => Err(ErrorCode(result.error_code)),
            None => Err(ErrorCode::UNKNOWN_SERVER_ERROR),
        }
    }};
}

/// Sends a state request. The outer error comes from the connection, and the inner one from the coordinator.
pub(super) async fn send(
    connection: &Connection,
    key: &ShareKey,
    request: &StateRequest,
) -> Result<Result<PartitionState, ErrorCode>, ClientError> {
    let nothing = PartitionState::default;
    Ok(match request {
        StateRequest::Initialize { state_epoch, start_offset } => exchange!(
            connection,
            key,
            InitializeShareGroupStateRequest,
            initialize_share_group_state_request::InitializeStateData,
            initialize_share_group_state_request::PartitionData::default()
                .with_state_epoch(*state_epoch)
                .with_start_offset(*start_offset),
            |_result| nothing()
        ),
        StateRequest::Read { leader_epoch } => exchange!(
            connection,
            key,
            ReadShareGroupStateRequest,
            read_share_group_state_request::ReadStateData,
            read_share_group_state_request::PartitionData::default().with_leader_epoch(*leader_epoch),
            |result| PartitionState {
                state_epoch: result.state_epoch,
                leader_epoch: *leader_epoch,
                start_offset: result.start_offset,
                finished: -1,
                batches: result.state_batches.into_iter().map(stored).collect(),
            }
        ),
        StateRequest::Write { epochs, start_offset, finished, batches } => exchange!(
            connection,
            key,
            WriteShareGroupStateRequest,
            write_share_group_state::WriteStateData,
            write_share_group_state::PartitionData {
                partition: key.partition,
                state_epoch: epochs.0,
                leader_epoch: epochs.1,
                start_offset: *start_offset,
                delivery_complete_count: *finished,
                state_batches: batches.clone(),
            },
            |_result| nothing()
        ),
        StateRequest::Delete => exchange!(
            connection,
            key,
            DeleteShareGroupStateRequest,
            delete_share_group_state_request::DeleteStateData,
            delete_share_group_state_request::PartitionData::default(),
            |_result| nothing()
        ),
        StateRequest::Summary => exchange!(
            connection,
            key,
            ReadShareGroupStateSummaryRequest,
            read_share_group_state_summary::ReadStateSummaryData,
            read_share_group_state_summary::PartitionData { partition: key.partition, leader_epoch: -1 },
            |result| PartitionState {
                state_epoch: result.state_epoch,
                leader_epoch: result.leader_epoch,
                start_offset: result.start_offset,
                finished: result.delivery_complete_count,
                batches: Vec::new(),
            }
        ),
    })
}

fn stored(batch: read_share_group_state_response::StateBatch) -> StateBatch {
    StateBatch {
        first_offset: batch.first_offset,
        last_offset: batch.last_offset,
        delivery_state: batch.delivery_state,
        delivery_count: batch.delivery_count,
    }
}

/// Fetches the end offsets of partitions from their leader, with the `read_uncommitted` isolation level.
pub(super) async fn ends(
    connection: &Connection,
    partitions: &[(TopicName, i32)],
) -> Result<EndOffsets, ClientError> {
    let mut topics: Vec<ListOffsetsTopic> = Vec::new();
    for (name, partition) in partitions {
        let requested =
            ListOffsetsPartition::default().with_partition_index(*partition).with_timestamp(LATEST);
        match topics.last_mut().filter(|topic| topic.name == *name) {
            Some(topic) => topic.partitions.push(requested),
            None => {
                topics.push(
                    ListOffsetsTopic::default().with_name(name.clone()).with_partitions(vec![requested]),
                );
            }
        }
    }

    let request = ListOffsetsRequest::default().with_replica_id(BrokerId(-1)).with_topics(topics);
    let (_, response) = connection.request(LIST_OFFSETS, |_| request).await?;

    // Omit the partitions that have an error. Their lag is reported as unknown.
    let found = response.topics.into_iter().flat_map(|topic| {
        let found = topic.partitions.into_iter().filter(|partition| partition.error_code == 0);
        let name = topic.name;
        found.map(move |partition| ((name.clone(), partition.partition_index), partition.offset))
    });
    Ok(found.collect())
}
