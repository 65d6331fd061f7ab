//! Sets a partition's leader and ISR on request of minikafka's control API, which tests use. The result is an
//! ordinary partition change.
//!
//! Invariant: unless the request asks for an unclean election, no replica joins the ISR and the leader comes
//! from the ISR, so no committed record is lost.

use metadata::partition::{NO_LEADER, PartitionRegistration};
use protocol::ErrorCode;
use protocol::records::{PartitionChangeRecord, Record};

use super::View;
use super::partition_change::PartitionChange;
use super::topic_rules::{Election, TopicRules};
use crate::api_error::ApiError;
use crate::event::{Decision, SteerPartitionRequest, SteerPartitionResponse};

pub(super) fn steer(view: View<'_>, request: &SteerPartitionRequest) -> Decision {
    match change(view, request) {
        Ok((record, after)) => Decision::write(Vec::from_iter(record), SteerPartitionResponse(Ok(after))),
        Err(error) => Decision::response(SteerPartitionResponse(Err(error))),
    }
}

/// Returns the change record, if one is needed, and the partition's state after the change.
fn change(
    view: View<'_>,
    request: &SteerPartitionRequest,
) -> Result<(Option<Record>, PartitionRegistration), ApiError> {
    let deleted = || ApiError::new(ErrorCode::UNKNOWN_TOPIC_ID, "the topic has been deleted");
    let not_eligible = |why| ApiError::new(ErrorCode::ELIGIBLE_LEADERS_NOT_AVAILABLE, why);
    let topic = view.image.topics.by_id(request.topic_id).ok_or_else(deleted)?;
    let state = topic.partition(request.partition).ok_or_else(deleted)?;

    // Every replica in the request must be in the ISR, except the leader of an unclean election.
    let forced = request.leader.filter(|id| request.is_unclean && state.replicas.contains(id));
    let mut named = request.leader.iter().filter(|_| forced.is_none()).chain(request.isr.iter().flatten());
    if let Some(id) = named.find(|id| !state.isr.contains(id)) {
        return Err(not_eligible(format!("node {id} has just left the ISR, which is {:?}", state.isr)));
    }

    let mut change = PartitionChange::new(view, &TopicRules::of(view, topic), request.partition, state);
    change.election =
        forced.map(Election::Forced).or(request.leader.map(Election::Chosen)).unwrap_or(Election::Online);
    change.isr.retain(|id| request.isr.as_ref().is_none_or(|isr| isr.contains(id)));

    // If the requested ISR excludes some replicas, write a record even if the ISR stays the same. The record
    // bumps the partition epoch. That fences any AlterPartition request in flight, which might add an
    // excluded replica to the ISR.
    let keeps_out = request.isr.as_ref().is_some_and(|isr| isr.len() < state.replicas.len());
    let record = change.build().or_else(|| keeps_out.then(|| bump_partition_epoch(view, request, state)));
    let after = match &record {
        Some(Record::PartitionChange(change)) => {
            state.merge(change).map_err(|e| not_eligible(e.to_string()))?
        }
        _ => state.clone(),
    };

    // The election falls back to another replica if the requested one cannot lead. Report that as an error.
    if after.leader == NO_LEADER || request.leader.is_some_and(|leader| leader != after.leader) {
        return Err(not_eligible(
            "that replica cannot become leader: its broker is shutting down, or its disk has failed".into(),
        ));
    }
    Ok((record, after))
}

/// Rewrites the same ISR with a new partition epoch, which fences any ISR expansion that the leader has in
/// flight.
fn bump_partition_epoch(
    view: View<'_>,
    request: &SteerPartitionRequest,
    state: &PartitionRegistration,
) -> Record {
    let mut record = PartitionChangeRecord {
        topic_id: request.topic_id,
        partition_id: request.partition,
        isr: Some(state.isr.clone()),
        ..PartitionChangeRecord::default()
    };
    if !view.rules.leaders_see_every_change {
        record.leader = state.leader;
    }
    Record::PartitionChange(record)
}
