//! TxnOffsetCommit (key 28), versions 0-6: commits offsets of a group within a transaction.
//!
//! The offsets become visible when the transaction is committed. Before a transaction's first offsets are
//! written, the transaction coordinator must confirm that the group's partition of `__consumer_offsets` is in
//! the transaction (KIP-890).
//!
//! Changes by version:
//! - v2 adds the leader epoch.
//! - v3 adds the member id and the generation (KIP-447).
//! - v4 adds the error TRANSACTION_ABORTABLE.
//! - From v5, the broker adds the partition to the transaction on the producer's behalf.
//! - v6 adds topic ids, and the error codes of the newer group protocols (KIP-1319).

use std::sync::Arc;

use coordinator::group::{CommitRequest, GroupCoordinator, OFFSETS_TOPIC, PartitionCommit};
use coordinator::{ResponseFuture, TransactionWriter, write_error};
use protocol::ErrorCode;
use protocol::batch::NO_SEQUENCE;
use protocol::messages::txn_offset_commit_request::TxnOffsetCommitRequestPartition;
use protocol::messages::txn_offset_commit_response::{
    TxnOffsetCommitResponsePartition, TxnOffsetCommitResponseTopic,
};
use protocol::messages::{TxnOffsetCommitRequest, TxnOffsetCommitResponse};
use storage::VerificationGuard;

use crate::api::Write;
use crate::context::Context;
use crate::replica::partition::Partition;
use crate::verification::{OpenTransaction, Protocol, TransactionVerifier};

/// Commits offsets of a group within a transaction.
pub(crate) fn handle(
    broker: &Context,
    version: i16,
    request: TxnOffsetCommitRequest,
) -> Write<TxnOffsetCommitResponse> {
    // Validate each partition. If none of them exists, neither coordinator needs to be involved.
    let groups = broker.groups.clone();
    let codes = codes(&groups, &request);
    if codes.iter().all(|code| *code == ErrorCode::UNKNOWN_TOPIC_OR_PARTITION) {
        return Write::begun(ResponseFuture::ready(response(&request, &codes)));
    }

    // Verify the transaction before writing. If the partition were not in the transaction, it would never get
    // a transaction marker, and the offsets would stay pending.
    let verification = match Verification::of(broker, version, &request) {
        Ok(verification) => verification,
        Err(error) => {
            return Write::begun(ResponseFuture::ready(completed(version, &request, codes, Err(error))));
        }
    };

    // The transaction coordinator is not needed if verification is disabled, or the transaction is already open in
    // this partition.
    let committed = match verification.begin() {
        Ok(guard) if is_verified(guard) => commit(&groups, version, &request, &codes, guard),
        Err(error) => ResponseFuture::ready(Err(error)),
        Ok(guard) => {
            return Write::unfinished(async move {
                let committed = match verification.ask_coordinator(guard).await {
                    Ok(guard) => commit(&groups, version, &request, &codes, guard).await,
                    Err(error) => Err(error),
                };
                completed(version, &request, codes, committed)
            });
        }
    };
    Write::begun(committed.map(move |committed| completed(version, &request, codes, committed)))
}

/// The response after the write has ended.
fn completed(
    version: i16,
    request: &TxnOffsetCommitRequest,
    mut codes: Vec<ErrorCode>,
    committed: Result<(), ErrorCode>,
) -> TxnOffsetCommitResponse {
    // The offsets are written together, so a failure applies to all partitions that exist. Older versions get
    // error codes that their clients can handle.
    if let Err(error) = committed {
        let error = match error {
            // Producers older than Apache Kafka 2.3 may treat this error as fatal.
            ErrorCode::COORDINATOR_LOAD_IN_PROGRESS if version < 2 => ErrorCode::COORDINATOR_NOT_AVAILABLE,
            ErrorCode::GROUP_ID_NOT_FOUND | ErrorCode::STALE_MEMBER_EPOCH if version < 6 => {
                ErrorCode::ILLEGAL_GENERATION
            }
            error => error,
        };
        let known = codes.iter_mut().filter(|code| **code != ErrorCode::UNKNOWN_TOPIC_OR_PARTITION);
        known.for_each(|code| *code = error);
    }
    response(request, &codes)
}

/// Validates each partition of the request, in order. NONE means that its offset can be committed.
fn codes(groups: &GroupCoordinator, request: &TxnOffsetCommitRequest) -> Vec<ErrorCode> {
    let max_metadata_len = groups.config().offset_metadata_max;
    let of_topic = request.topics.iter().flat_map(|topic| {
        let count = groups.topics().partition_count(&topic.name).unwrap_or(0);
        topic.partitions.iter().map(move |partition| {
            let metadata = partition.committed_metadata.as_ref().map_or("", |text| text.as_str());
            if !(0..count).contains(&partition.partition_index) {
                ErrorCode::UNKNOWN_TOPIC_OR_PARTITION
            } else if metadata.encode_utf16().count() > max_metadata_len {
                ErrorCode::OFFSET_METADATA_TOO_LARGE
            } else {
                ErrorCode::NONE
            }
        })
    });
    of_topic.collect()
}

/// The check that the group's partition of `__consumer_offsets` is in the transaction. It yields a guard, with which
/// the append detects that the transaction has ended since then.
struct Verification {
    verifier: Arc<TransactionVerifier>,
    partition: Arc<Partition>,
    transaction: OpenTransaction,
    protocol: Protocol,
}

fn is_verified(guard: Option<VerificationGuard>) -> bool {
    guard.is_none_or(|guard| guard == VerificationGuard::NONE)
}

impl Verification {
    fn of(broker: &Context, version: i16, request: &TxnOffsetCommitRequest) -> Result<Self, ErrorCode> {
        if request.group_id.is_empty() {
            return Err(ErrorCode::INVALID_GROUP_ID);
        }

        let index = broker.groups.partition_for(&request.group_id);
        let partition = broker.replicas.by_name(OFFSETS_TOPIC, index).map_err(write_error)?;
        let transaction = OpenTransaction {
            transactional_id: request.transactional_id.to_string(),
            producer_id: request.producer_id.0,
            producer_epoch: request.producer_epoch,
        };
        Ok(Self {
            verifier: broker.verifier.clone(),
            partition,
            transaction,
            protocol: Protocol::of_offset_commit(version),
        })
    }

    fn begin(&self) -> Result<Option<VerificationGuard>, ErrorCode> {
        self.verifier
            .begin(&self.partition, &self.transaction, NO_SEQUENCE, self.protocol)
            .map_err(write_error)
    }

    /// Asks the transaction coordinator to confirm the `guard` that [`Verification::begin`] has returned.
    async fn ask_coordinator(
        &self,
        mut guard: Option<VerificationGuard>,
    ) -> Result<Option<VerificationGuard>, ErrorCode> {
        let protocol = self.protocol;

        // With transactions v2, the producer's previous transaction may still be completing. Retry for a
        // while, instead of returning CONCURRENT_TRANSACTIONS at once.
        let retries = self.verifier.retries(protocol);
        let codes = loop {
            let partitions = vec![self.partition.name.clone()];
            let codes = self.verifier.verify(self.transaction.clone(), partitions, protocol).await;
            if !retries.should_retry(&codes) {
                break codes;
            }

            retries.pause().await;
            guard = self.begin()?;
            if is_verified(guard) {
                return Ok(guard);
            }
        };

        match codes.first() {
            Some(&ErrorCode::NONE) => Ok(protocol.guard_after_verification(guard)),
            // Old producers do not expect NETWORK_EXCEPTION here, but they retry after
            // COORDINATOR_LOAD_IN_PROGRESS.
            Some(&ErrorCode::NETWORK_EXCEPTION) | None => Err(ErrorCode::COORDINATOR_LOAD_IN_PROGRESS),
            Some(error) => Err(write_error(*error)),
        }
    }
}

/// Writes the offsets whose entry in `codes` is NONE. The result is ready when the write is committed.
fn commit(
    groups: &GroupCoordinator,
    version: i16,
    request: &TxnOffsetCommitRequest,
    codes: &[ErrorCode],
    guard: Option<VerificationGuard>,
) -> ResponseFuture<Result<(), ErrorCode>> {
    let all = request.topics.iter().flat_map(|topic| topic.partitions.iter().map(move |p| (topic, p)));
    let valid = all.zip(codes).filter(|(_, code)| **code == ErrorCode::NONE);
    let leader_epoch = |partition: &TxnOffsetCommitRequestPartition| match version {
        2.. => partition.committed_leader_epoch,
        _ => -1,
    };
    let offsets = valid.map(|((topic, partition), _)| PartitionCommit {
        topic: &topic.name.0,
        partition: partition.partition_index,
        offset: partition.committed_offset,
        leader_epoch: leader_epoch(partition),
        metadata: partition.committed_metadata.as_ref().map_or("", |text| text.as_str()),
    });

    // The append checks the guard, in case the transaction has ended since it was verified.
    let commit = CommitRequest {
        member_id: &request.member_id,
        instance_id: request.group_instance_id.as_ref().map(|id| id.as_str()),
        generation: request.generation_id_or_member_epoch,
        unknown_group: ErrorCode::GROUP_ID_NOT_FOUND,
        retention_ms: None,
        transaction: Some(TransactionWriter {
            producer_id: request.producer_id.0,
            producer_epoch: request.producer_epoch,
            guard,
        }),
        offsets: offsets.collect(),
    };
    groups.commit(&request.group_id, commit)
}

/// Builds the response from `codes`, which has one code per partition in request order.
fn response(request: &TxnOffsetCommitRequest, codes: &[ErrorCode]) -> TxnOffsetCommitResponse {
    let mut codes = codes.iter();
    let topics = request.topics.iter().map(|topic| {
        let partitions = topic.partitions.iter().zip(codes.by_ref()).map(|(partition, code)| {
            TxnOffsetCommitResponsePartition::default()
                .with_partition_index(partition.partition_index)
                .with_error_code(code.code())
        });
        let partitions = partitions.collect();
        TxnOffsetCommitResponseTopic::default().with_name(topic.name.clone()).with_partitions(partitions)
    });
    TxnOffsetCommitResponse::default().with_topics(topics.collect())
}
