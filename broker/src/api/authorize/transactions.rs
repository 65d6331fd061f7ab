//! Authorization of requests about transactional ids.

use metadata::authorizer::{Access, Checked, Resource, split_off};
use protocol::ErrorCode;
use protocol::acl::{Operation, ResourceType};
use protocol::messages::*;

use super::{CLUSTER, GROUP, TOPIC, TRANSACTIONAL_ID, one_permission, whole};
use crate::api::fill::fill;
use crate::metadata_cache::is_internal;

one_permission! {
    /// Requires Write on the transactional id.
    end_txn(EndTxnRequest) -> EndTxnResponse:
        Write, |request| Resource::transactional_id(&request.transactional_id), TRANSACTIONAL_ID;
}

/// Requires Write on the transactional id. An idempotent producer needs IdempotentWrite on the cluster, or
/// Write on any topic.
pub(crate) fn init_producer_id(
    access: &Access,
    _version: i16,
    request: &mut InitProducerIdRequest,
) -> Checked<InitProducerIdResponse> {
    let (is_allowed, code) = match &request.transactional_id {
        Some(id) => (access.may(Operation::Write, Resource::transactional_id(id)), TRANSACTIONAL_ID),
        None => {
            let is_allowed = access.may_also(Operation::IdempotentWrite, Resource::CLUSTER)
                || access.may_with_any(Operation::Write, ResourceType::Topic);
            (is_allowed, CLUSTER)
        }
    };
    whole(is_allowed, || InitProducerIdResponse::default().with_error_code(code).with_producer_epoch(-1))
}

/// Requires Write on the transactional id, and Read on the group.
pub(crate) fn add_offsets_to_txn(
    access: &Access,
    _version: i16,
    request: &mut AddOffsetsToTxnRequest,
) -> Checked<AddOffsetsToTxnResponse> {
    let denied = |code| Checked::Rejected(AddOffsetsToTxnResponse::default().with_error_code(code));
    if !access.may(Operation::Write, Resource::transactional_id(&request.transactional_id)) {
        return denied(TRANSACTIONAL_ID);
    }
    if !access.may(Operation::Read, Resource::group(&request.group_id)) {
        return denied(GROUP);
    }
    Checked::Allowed
}

/// Brokers (version 4 and later) need ClusterAction. Producers need Write on the transactional id and on
/// every topic, and may never add an internal topic.
pub(crate) fn add_partitions_to_txn(
    access: &Access,
    version: i16,
    request: &mut AddPartitionsToTxnRequest,
) -> Checked<AddPartitionsToTxnResponse> {
    if version >= 4 {
        let is_allowed = access.may(Operation::ClusterAction, Resource::CLUSTER);
        return whole(is_allowed, || AddPartitionsToTxnResponse::default().with_error_code(CLUSTER));
    }

    // Find the error for each topic. A denial for the transactional id applies to all of them.
    let id = Resource::transactional_id(&request.v3_and_below_transactional_id);
    let is_writer = access.may(Operation::Write, id);
    let codes = request.v3_and_below_topics.iter().map(|topic| {
        let may_write = || {
            let resource = Resource::topic(&topic.name);
            !is_internal(&topic.name) && access.may_each(Operation::Write, resource, topic.partitions.len())
        };
        if !is_writer {
            return TRANSACTIONAL_ID;
        }
        if may_write() { 0 } else { TOPIC }
    });
    let codes: Vec<i16> = codes.collect();

    // Partitions are added atomically, so one denial fails the request. Authorized topics get
    // OPERATION_NOT_ATTEMPTED.
    whole(is_writer && codes.iter().all(|code| *code == 0), || {
        let mut response = AddPartitionsToTxnResponse::default();
        let codes = codes
            .into_iter()
            .map(|code| if code == 0 { ErrorCode::OPERATION_NOT_ATTEMPTED.code() } else { code });
        fill!(response, code, results_by_topic_v3_and_below[(t, code) in request.v3_and_below_topics.iter().zip(codes)] {
            name = t.name.clone();
            results_by_partition[p in &t.partitions] { partition_index = *p; code in partition_error_code; };
        };);
        response
    })
}

/// Requires Write on the transactional id, and Read on the group and on each topic.
pub(crate) fn txn_offset_commit(
    access: &Access,
    _version: i16,
    request: &mut TxnOffsetCommitRequest,
) -> Checked<TxnOffsetCommitResponse> {
    // The response has no top-level error code, so a denial for the transactional id or the group is reported
    // in every partition. The error code is that of the first check that fails.
    let is_writer = access.may(Operation::Write, Resource::transactional_id(&request.transactional_id));
    let is_member = is_writer && access.may(Operation::Read, Resource::group(&request.group_id));
    let code = match (is_writer, is_member) {
        (false, _) => TRANSACTIONAL_ID,
        (true, false) => GROUP,
        (true, true) => TOPIC,
    };

    let denied = split_off(&mut request.topics, |topic| {
        is_member && access.may_each(Operation::Read, Resource::topic(&topic.name), topic.partitions.len())
    });
    Checked::partly(move |response: &mut TxnOffsetCommitResponse| {
        fill!(response, code, topics[t in denied] {
            name = t.name;
            partitions[p in t.partitions] { partition_index = p.partition_index; code; };
        };);
    })
}

/// Requires Alter or ClusterAction on the cluster.
pub(crate) fn write_txn_markers(
    access: &Access,
    _version: i16,
    request: &mut WriteTxnMarkersRequest,
) -> Checked<WriteTxnMarkersResponse> {
    let is_allowed = access.may_also(Operation::Alter, Resource::CLUSTER)
        || access.may(Operation::ClusterAction, Resource::CLUSTER);
    whole(is_allowed, || {
        let mut response = WriteTxnMarkersResponse::default();
        fill!(response, CLUSTER, markers[m in &request.markers] {
            producer_id = m.producer_id;
            topics[t in &m.topics] {
                name = t.name.clone();
                partitions[p in &t.partition_indexes] { partition_index = *p; code; };
            };
        };);
        response
    })
}

/// Requires Describe on each transactional id. Topics that the client may not describe are omitted.
pub(crate) fn describe_transactions(
    access: &Access,
    _version: i16,
    request: &mut DescribeTransactionsRequest,
) -> Checked<DescribeTransactionsResponse> {
    let denied = split_off(&mut request.transactional_ids, |id| {
        access.may(Operation::Describe, Resource::transactional_id(id))
    });
    let access = access.clone();
    Checked::partly(move |response: &mut DescribeTransactionsResponse| {
        for transaction in &mut response.transaction_states {
            transaction
                .topics
                .retain(|topic| access.may_also(Operation::Describe, Resource::topic(&topic.topic)));
        }
        fill!(response, TRANSACTIONAL_ID, transaction_states[id in denied] { transactional_id = id; code; };);
    })
}

/// Lists only the transactional ids on which the client has Describe.
pub(crate) fn list_transactions(
    access: &Access,
    _version: i16,
    request: &mut ListTransactionsRequest,
) -> Checked<ListTransactionsResponse> {
    // Compiling and matching a pattern is expensive, so return an empty list at once if the client may not
    // describe any transactional id. A permission for any operation in `WITH_DESCRIBE` implies Describe.
    const WITH_DESCRIBE: [Operation; 5] =
        [Operation::Describe, Operation::Read, Operation::Write, Operation::Delete, Operation::Alter];
    let has_pattern = request.transactional_id_pattern.as_ref().is_some_and(|pattern| !pattern.is_empty());
    let sees_some = |operation| access.may_with_any(operation, ResourceType::TransactionalId);
    if has_pattern && !WITH_DESCRIBE.into_iter().any(sees_some) {
        return Checked::Rejected(ListTransactionsResponse::default());
    }

    let access = access.clone();
    Checked::partly(move |response: &mut ListTransactionsResponse| {
        response.transaction_states.retain(|transaction| {
            let id = Resource::transactional_id(&transaction.transactional_id);
            access.may_also(Operation::Describe, id)
        });
    })
}
