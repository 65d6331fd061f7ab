//! ElectLeaders, and automatic leader elections.

use metadata::directory::{UNASSIGNED, is_reserved};
use metadata::partition::{NO_LEADER, PartitionRegistration};
use protocol::messages::elect_leaders_response::{PartitionResult, ReplicaElectionResult};
use protocol::messages::{ElectLeadersRequest, ElectLeadersResponse};
use protocol::records::Record;
use protocol::{ErrorCode, StrBytes};

use super::View;
use super::partition_change::PartitionChange;
use super::steps::{Changes, step};
use super::topic_rules::{Election, Resolver, TopicRules};
use super::topics::topic_name;
use crate::api_error::{ApiError, code_and_message};
use crate::error_response::reject_elections;
use crate::event::{Decision, Event};

/// The maximum number of preferred leader elections in one decision, so that a large cluster is rebalanced
/// gradually.
const MAX_ELECTIONS_PER_ROUND: usize = 1_000;

pub(super) fn elect_leaders(view: View<'_>, request: &ElectLeadersRequest) -> Decision {
    let election = match request.election_type {
        0 => Election::Preferred,
        1 => Election::Unclean,
        other => {
            let error = ApiError::new(ErrorCode::INVALID_REQUEST, format!("Unknown election type {other}"));
            // Build the error response as for version 1, which has a top-level error code. Version 0 cannot
            // get here, because it has no election type.
            return Decision::response(reject_elections(1, request, &error));
        }
    };

    let resolver = Resolver::new(view);
    let mut records = Vec::new();
    let mut elect = |rules: &TopicRules<'_>, partition: i32| {
        elect(view, rules, partition, election).map(|record| records.push(record))
    };

    let mut response = ElectLeadersResponse::default();
    match &request.topic_partitions {
        // The request is for all partitions. The response leaves out those that need no election.
        None => {
            for topic in view.image.topics.iter() {
                let rules = resolver.rules(topic);
                let mut results = Vec::new();
                for partition in topic.partitions.keys() {
                    let result = elect(&rules, *partition);
                    let not_needed = |error: &ApiError| error.code == ErrorCode::ELECTION_NOT_NEEDED;
                    if !result.as_ref().is_err_and(not_needed) {
                        results.push(partition_result(*partition, &result));
                    }
                }
                response.replica_election_results.push(topic_result(&topic.name, results));
            }
        }
        Some(topics) => {
            for requested in topics {
                let known = view.image.topics.by_name(&requested.topic).map(|topic| resolver.rules(topic));
                let unknown = || unknown(format!("No such topic as {}", requested.topic.as_str()));
                let results = requested.partitions.iter().map(|partition| {
                    let rules = known.as_ref().ok_or_else(unknown);
                    partition_result(*partition, &rules.and_then(|rules| elect(rules, *partition)))
                });
                let results = results.collect();
                response.replica_election_results.push(topic_result(&requested.topic, results));
            }
        }
    }

    Decision::write(records, response)
}

fn unknown(message: String) -> ApiError {
    ApiError::new(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION, message)
}

fn topic_result(topic: &str, results: Vec<PartitionResult>) -> ReplicaElectionResult {
    ReplicaElectionResult::default().with_topic(topic_name(topic)).with_partition_result(results)
}

fn partition_result(partition: i32, result: &Result<(), ApiError>) -> PartitionResult {
    let (code, message): (i16, Option<StrBytes>) = code_and_message(result);
    PartitionResult::default().with_partition_id(partition).with_error_code(code).with_error_message(message)
}

fn elect(
    view: View<'_>,
    rules: &TopicRules<'_>,
    partition: i32,
    election: Election,
) -> Result<Record, ApiError> {
    let topic = rules.topic;
    let state = topic
        .partition(partition)
        .ok_or_else(|| unknown(format!("No such partition as {}-{partition}", topic.name.as_str())))?;

    let preferred = election == Election::Preferred;
    let is_needed = if preferred { !state.has_preferred_leader() } else { state.leader == NO_LEADER };
    if !is_needed {
        let message = "Leader election not needed for topic partition.";
        return Err(ApiError::new(ErrorCode::ELECTION_NOT_NEEDED, message));
    }

    let mut change = PartitionChange::new(view, rules, partition, state);
    change.election = election;
    if !preferred && let Some(broker) = replica_to_recreate(view, state) {
        tracing::warn!(
            "{}-{partition}: the log directories of all replicas are gone. Broker {broker} is elected with an empty log",
            topic.name.as_str()
        );
        change = change.with_directory(broker, UNASSIGNED);
    }

    change.build().ok_or_else(|| {
        if preferred {
            let message = "The preferred leader was not available.";
            ApiError::new(ErrorCode::PREFERRED_LEADER_NOT_AVAILABLE, message)
        } else {
            let message = "Eligible topic partition leaders are not available.";
            ApiError::new(ErrorCode::ELIGIBLE_LEADERS_NOT_AVAILABLE, message)
        }
    })
}

/// Chooses a broker to lead the partition with an empty log, if the partition's data is gone everywhere. That
/// is the case if all of the partition's brokers are active, and none of them has the log directory that held
/// its replica.
///
/// Only an explicit ElectLeaders request does this. `unclean.leader.election.enable` is not enough, because
/// the disks may simply not be mounted.
fn replica_to_recreate(view: View<'_>, state: &PartitionRegistration) -> Option<i32> {
    let has_lost_directory = |id: &i32| {
        let known = view.image.cluster.broker(*id).zip(state.directory(*id));
        known.is_some_and(|(broker, dir)| {
            broker.is_active() && !is_reserved(dir) && !broker.has_online_directory(dir)
        })
    };
    if !state.replicas.iter().all(has_lost_directory) {
        return None;
    }
    state.replicas.first().copied()
}

/// Moves leaders back to the preferred replicas.
pub(super) fn elect_preferred_everywhere(view: View<'_>) -> Decision {
    if view.image.topics.counts().imbalanced == 0 {
        return Decision::default();
    }

    let is_imbalanced = |state: &PartitionRegistration| !state.has_preferred_leader();
    let most = view.rules.partitions_per_step.min(MAX_ELECTIONS_PER_ROUND);
    let changes =
        step(view, most, is_imbalanced, |_, change| Some(with_election(view, change, Election::Preferred)));
    one_round(changes, Event::RebalanceDue)
}

/// Gives leaderless partitions a leader from outside the ISR where the topic allows it.
pub(super) fn elect_uncleanly_where_allowed(view: View<'_>) -> Decision {
    if view.image.topics.counts().leaderless == 0 {
        return Decision::default();
    }

    let is_leaderless = |state: &PartitionRegistration| state.leader == NO_LEADER;
    let changes = step(view, view.rules.partitions_per_step, is_leaderless, |rules, change| {
        rules.values.is_unclean_allowed.then(|| with_election(view, change, Election::Unclean))
    });
    one_round(changes, Event::UncleanElectionDue)
}

/// Elects leaders for leaderless partitions, and removes unregistered brokers from every ISR. In ZooKeeper
/// mode, a broker's registration can disappear without the broker being fenced first.
pub(super) fn elect_where_there_is_no_leader(view: View<'_>) -> Decision {
    let counts = view.image.topics.counts();
    let gone: Vec<i32> = counts.brokers_in_sync().filter(|id| !is_registered(view, *id)).collect();
    if counts.leaderless == 0 && gone.is_empty() {
        return Decision::default();
    }

    let concerned = |state: &PartitionRegistration| {
        state.leader == NO_LEADER || gone.iter().any(|id| state.isr.contains(id))
    };
    let changes = step(view, view.rules.partitions_per_step, concerned, |rules, change| {
        Some(with_election(view, change, rules.election()))
    });
    one_round(changes, Event::ElectionDue)
}

fn is_registered(view: View<'_>, broker: i32) -> bool {
    view.image.cluster.broker(broker).is_some() || view.rules.awaits_all_brokers()
}

/// Sets the election type of a change, and removes unregistered brokers from its ISR.
fn with_election<'a>(
    view: View<'_>,
    mut change: PartitionChange<'a>,
    election: Election,
) -> PartitionChange<'a> {
    change.election = election;
    change.isr.retain(|id| is_registered(view, *id));
    change
}

/// Builds the decision for one batch of elections. If more partitions need an election, `again` becomes the
/// follow-up event, which the controller's loop handles later to elect the next batch.
fn one_round(Changes { records, is_last }: Changes, again: Event) -> Decision {
    Decision { records, rest: (!is_last).then_some(again), ..Decision::default() }
}
