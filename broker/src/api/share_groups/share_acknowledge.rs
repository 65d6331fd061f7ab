//! ShareAcknowledge (key 79), versions 1-2 (KIP-932): a member accepts, releases or rejects records.
//!
//! ShareFetch can carry acknowledgements too. They take effect at once, and the response waits until they are
//! persisted. v2 lets a member renew its acquisition locks (KIP-1222).

use std::future::Future;
use std::sync::Arc;

use coordinator::ResponseFuture;
use coordinator::share::ShareKey;
use metadata::MetadataImage;
use metadata::authorizer::{Access, Resource};
use protocol::ErrorCode;
use protocol::acl::Operation;
use protocol::messages::share_groups::share_acknowledge::{PartitionData, ShareAcknowledgeTopicResponse};
use protocol::messages::share_groups::{AcknowledgementBatch, LeaderIdAndEpoch};
use protocol::messages::{ShareAcknowledgeRequest, ShareAcknowledgeResponse};

use super::share_group_heartbeat::is_enabled;
use crate::api::Write;
use crate::context::Context;
use crate::share::{
    AcknowledgeError, Acknowledgement, FINAL_EPOCH, Member, Outcome, SharePartitions, TopicPartition,
};

/// The maximum length of a member id, which is that of a UUID in its longest form.
const MAX_MEMBER_ID: usize = 36;

/// Applies a member's acknowledgements, and responds when they are persisted.
pub(crate) fn handle(
    broker: &Context,
    access: &Access,
    request: &ShareAcknowledgeRequest,
) -> Write<ShareAcknowledgeResponse> {
    let shares = broker.shares.clone();
    let member = match is_enabled(broker) {
        true => validate_member(request.group_id.as_deref(), request.member_id.as_deref()),
        false => Err(ErrorCode::UNSUPPORTED_VERSION),
    };

    // An invalid member or session epoch fails the whole request. All later errors affect only one partition.
    let (epoch, renews) = (request.share_session_epoch, request.is_renew_ack);
    let begun = member.and_then(|member| {
        shares.sessions.acknowledge(&member, epoch)?;
        let acks = request.topics.iter().flat_map(|topic| {
            topic.partitions.iter().map(|partition| {
                let acks = decode_acknowledgements(&partition.acknowledgement_batches, renews);
                ((topic.topic_id, partition.partition_index), acks)
            })
        });
        let mut acks: Vec<_> = acks.collect();

        // Apply the acknowledgements and start their writes now. The returned future only waits for the
        // results.
        let image = broker.metadata.image();
        reject_unreadable(&image, access, &mut acks);
        let lock_ms = shares.group_config(&image, &member.group).record_lock_ms;
        Ok((apply_acknowledgements(&shares, &member, lock_ms, acks), member, lock_ms))
    });

    let response = async move {
        let (results, member, lock_ms) = match begun {
            Ok(begun) => begun,
            Err(error) => return error_response(error),
        };

        // End the session only after the acknowledgements have been written. If a write fails, its records
        // are locked to the member again, and ending the session must release those records too.
        let results = results.await;
        if epoch == FINAL_EPOCH {
            // The connection resumes this request only after the earlier ones, whose writes may fail too.
            tokio::task::yield_now().await;
            shares.end_session(&member, None);
        }

        // The results are in request order, so the partitions of a topic are adjacent.
        let mut topics: Vec<ShareAcknowledgeTopicResponse> = Vec::new();
        for ((topic_id, partition), error) in results {
            let result = PartitionData {
                partition_index: partition,
                error_code: error.code.code(),
                error_message: error.message.map(str::to_owned),
                // No leader hint is given. A client that has reached the wrong broker refreshes its metadata.
                current_leader: LeaderIdAndEpoch { leader_id: -1, leader_epoch: -1 },
            };
            match topics.last_mut().filter(|topic| topic.topic_id == topic_id) {
                Some(topic) => topic.partitions.push(result),
                None => topics.push(ShareAcknowledgeTopicResponse { topic_id, partitions: vec![result] }),
            }
        }

        ShareAcknowledgeResponse {
            acquisition_lock_timeout_ms: lock_ms,
            responses: topics,
            ..ShareAcknowledgeResponse::default()
        }
    };

    if epoch == FINAL_EPOCH {
        Write::unfinished(response)
    } else {
        Write::begun(ResponseFuture::Later(Box::pin(response)))
    }
}

fn error_response(error: ErrorCode) -> ShareAcknowledgeResponse {
    ShareAcknowledgeResponse { error_code: error.code(), ..ShareAcknowledgeResponse::default() }
}

/// Validates the group id and member id of a request.
pub(crate) fn validate_member(group: Option<&str>, member: Option<&str>) -> Result<Member, ErrorCode> {
    match (group, member) {
        (Some(group), Some(id)) if !group.is_empty() && (1..=MAX_MEMBER_ID).contains(&id.chars().count()) => {
            Ok(Member { group: group.into(), id: id.into() })
        }
        _ => Err(ErrorCode::INVALID_REQUEST),
    }
}

/// A member's acknowledgements for each partition, or the error with which they were rejected.
pub(crate) type PartitionAcknowledgements = Vec<(TopicPartition, Result<Vec<Acknowledgement>, ErrorCode>)>;

/// Rejects the acknowledgements for topics that the member may not read. The member may have lost the
/// permission after it acquired the records.
pub(crate) fn reject_unreadable(
    image: &MetadataImage,
    access: &Access,
    acks: &mut PartitionAcknowledgements,
) {
    if !access.is_limited() {
        return;
    }
    for ((topic, _), acks) in acks.iter_mut().filter(|(_, acks)| acks.is_ok()) {
        let topic = image.topics.by_id(*topic);
        if topic.is_some_and(|topic| !access.may(Operation::Read, Resource::topic(&topic.name))) {
            *acks = Err(ErrorCode::TOPIC_AUTHORIZATION_FAILED);
        }
    }
}

/// Passes a member's acknowledgements to the share partitions. The result has one error code for each
/// partition. Renewed locks last for `lock_ms`.
pub(crate) fn apply_acknowledgements(
    shares: &Arc<SharePartitions>,
    member: &Member,
    lock_ms: i32,
    acks: PartitionAcknowledgements,
) -> impl Future<Output = Vec<(TopicPartition, AcknowledgeError)>> + Send + use<> {
    // Start all writes before waiting for any, so that they run concurrently.
    let begun = acks.into_iter().map(|((topic, partition), acks)| {
        let key = ShareKey { group: member.group.clone(), topic, partition };
        let done = acks.map(|acks| shares.acknowledge(&key, &member.id, lock_ms, &acks));
        ((topic, partition), done)
    });
    let begun: Vec<_> = begun.collect();

    async move {
        let mut results = Vec::with_capacity(begun.len());
        for (partition, done) in begun {
            let done = match done {
                Ok(done) => done.await,
                Err(error) => Err(error.into()),
            };
            results.push((partition, done.err().unwrap_or_default()));
        }
        results
    }
}

/// Validates and decodes the acknowledgement batches of one partition. Renewals are valid only if `renews` is
/// set, which is the request's `is_renew_ack` flag.
pub(crate) fn decode_acknowledgements(
    batches: &[AcknowledgementBatch],
    renews: bool,
) -> Result<Vec<Acknowledgement>, ErrorCode> {
    let mut acks = Vec::new();
    let mut end = -1;
    for batch in batches {
        // Batches must be in ascending order, without overlap. A batch has either one acknowledge type for
        // all its records, or one type per record.
        let (first, last, types) = (batch.first_offset, batch.last_offset, &batch.acknowledge_types);
        let count = usize::try_from(last.saturating_sub(first)).map_or(0, |more| more.saturating_add(1));
        let has_types = types.len() == 1 || types.len() == count;
        if first <= end || first > last || types.is_empty() || !has_types {
            return Err(ErrorCode::INVALID_REQUEST);
        }
        end = last;

        let outcomes = types.iter().map(|code| match code {
            0 => Ok(Outcome::Gap),
            1 => Ok(Outcome::Accepted),
            2 => Ok(Outcome::Released),
            3 => Ok(Outcome::Rejected),
            4 if renews => Ok(Outcome::Renewed),
            _ => Err(ErrorCode::INVALID_REQUEST),
        });
        acks.push(Acknowledgement { first, last, outcomes: outcomes.collect::<Result<_, _>>()? });
    }
    Ok(acks)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn acknowledgements_must_be_ordered_and_have_valid_types() {
        let acks = |batches: &[(i64, i64, &[i8])]| {
            let batch = |(first_offset, last_offset, types): &(i64, i64, &[i8])| AcknowledgementBatch {
                first_offset: *first_offset,
                last_offset: *last_offset,
                acknowledge_types: types.to_vec(),
            };
            let batches: Vec<_> = batches.iter().map(batch).collect();
            let (strict, renewing) =
                (decode_acknowledgements(&batches, false), decode_acknowledgements(&batches, true));
            if strict.is_ok() {
                assert_eq!(strict, renewing);
            }
            strict
        };
        let read = acks(&[(0, 4, &[1]), (5, 6, &[2, 0])]).unwrap();
        assert_eq!(read[1].outcomes, [Outcome::Released, Outcome::Gap]);
        for wrong in [
            &[(0, 4, &[1][..]), (4, 5, &[1])][..],
            &[(-1, 4, &[1])],
            &[(5, 4, &[1])],
            &[(0, 4, &[])],
            &[(0, 4, &[1, 1])],
            &[(0, 0, &[4])],
            &[(0, i64::MAX, &[1, 1])],
        ] {
            assert_eq!(acks(wrong), Err(ErrorCode::INVALID_REQUEST), "{wrong:?}");
        }
    }
}
