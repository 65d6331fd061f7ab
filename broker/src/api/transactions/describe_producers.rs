//! DescribeProducers (key 61), version 0 (KIP-664): the producer state in this broker's replica of a
//! partition.

use metadata::config::alter::validate_topic_name;
use metadata::image::MetadataImage;
use protocol::guard::repeats::Repeats;
use protocol::long_response::{self, List};
use protocol::memory::Shortage;
use protocol::messages::describe_producers_response::{PartitionResponse, ProducerState, TopicResponse};
use protocol::messages::{DescribeProducersRequest, DescribeProducersResponse, ProducerId};
use protocol::{ErrorCode, StrBytes};

use crate::replica::manager::ReplicaManager;

/// Lists the producers of each partition.
pub(crate) fn handle(
    replicas: &ReplicaManager,
    image: &MetadataImage,
    request: &DescribeProducersRequest,
) -> Result<DescribeProducersResponse, Shortage> {
    let mut repeats = Repeats::new();
    let mut topics = List::with_capacity(request.topics.len());
    for topic in &request.topics {
        let known = image.topics.by_name(&topic.name.0).is_some();
        let partitions = topic.partition_indexes.iter().map(|index| {
            let response = PartitionResponse::default().with_partition_index(*index);
            if let Err(invalid_name) = validate_topic_name(&topic.name.0) {
                return response
                    .with_error_code(invalid_name.code())
                    .with_error_message(Some(StrBytes::from_string(invalid_name.to_string())));
            }

            // Each entry can be large, so limit how often the request may repeat a partition.
            if !repeats.allow((topic.name.as_str(), *index)) {
                return response.with_error_code(ErrorCode::INVALID_REQUEST.code());
            }

            match producers(replicas, &topic.name.0, *index) {
                Ok(producers) => response.with_active_producers(producers),
                // Include an error message only if the topic does not exist.
                Err(error) if !known => response
                    .with_error_code(error.code())
                    .with_error_message(Some(StrBytes::from_static_str(error.message()))),
                Err(error) => response.with_error_code(error.code()),
            }
        });

        let partitions = long_response::collect(partitions)?;
        let described = TopicResponse::default().with_name(topic.name.clone()).with_partitions(partitions);
        let heap_bytes = long_response::heap_bytes(&described);
        topics.push(described, heap_bytes)?;
    }
    Ok(DescribeProducersResponse::default().with_topics(topics.into_vec()))
}

fn producers(replicas: &ReplicaManager, topic: &str, index: i32) -> Result<Vec<ProducerState>, ErrorCode> {
    let partition = replicas.by_name(topic, index)?;
    let state = partition.lock_unless_hung().ok_or(ErrorCode::KAFKA_STORAGE_ERROR)?;

    // A producer without an open transaction has the start offset -1.
    let open = |offset: Option<i64>| offset.unwrap_or(-1);
    Ok(state
        .log
        .producers()
        .producers()
        .into_iter()
        .map(|(id, producer)| {
            ProducerState::default()
                .with_producer_id(ProducerId(id))
                .with_producer_epoch(i32::from(producer.producer_epoch))
                .with_last_sequence(producer.last_sequence())
                .with_last_timestamp(producer.last_timestamp)
                .with_coordinator_epoch(producer.coordinator_epoch)
                .with_current_txn_start_offset(open(producer.current_txn_first_offset))
        })
        .collect())
}
