//! StreamsGroupHeartbeat (key 88), versions 0-1 (KIP-1071): a member of a streams group joins, stays or
//! leaves.
//!
//! If the application's internal topics are missing, the broker creates them before the group processes the
//! heartbeat. This usually takes a few milliseconds. With Apache Kafka, the member only gets its tasks with a
//! later heartbeat.
//!
//! If a topic cannot be created, the status in the response says why, and the next heartbeat tries again.
//!
//! A member sends its topology in its first heartbeat. The topology's internal topics are created only if the
//! client is authorized to create them. If a member reports tasks that differ from its assignment, the
//! response repeats the assignment.

use std::future::Future;
use std::time::Duration;

use coordinator::group::{IfMissing, Rejected, StreamsHeartbeat, wire_text};
use metadata::authorizer::{Access, Resource};
use metadata::config::{Value, group_key};
use metadata::image::{ConfigResource, resource_type};
use protocol::ErrorCode;
use protocol::acl::Operation;
use protocol::features::STREAMS_VERSION;
use protocol::internal_topics::offsets::KeyValue;
use protocol::internal_topics::offsets::StreamsTopicInfo;
use protocol::messages::create_topics_request::{CreatableTopic, CreatableTopicConfig};
use protocol::messages::create_topics_response::CreatableTopicResult;
use protocol::messages::streams_group_heartbeat::{Status, Topology};
use protocol::messages::{StreamsGroupHeartbeatRequest, StreamsGroupHeartbeatResponse, TopicName};
use tokio::time::timeout;

use crate::api::authorize::streams::topics_of;
use crate::api::call::Client;
use crate::clock::millis;
use crate::cluster::auto_topics::is_valid_name;
use crate::context::Context;
use crate::metadata_cache::is_internal;

/// The maximum time that a response waits for new topics. The wait is also limited to a quarter of the
/// heartbeat interval.
const CREATE_TOPICS_TIMEOUT: Duration = Duration::from_millis(500);
/// The status codes for missing internal topics and for missing client tags.
const MISSING_INTERNAL_TOPICS: i8 = 3;
const MISSING_CLIENT_TAGS: i8 = 6;

/// Whether streams groups are enabled. The coordinator's configuration must allow the streams protocol, and
/// the `streams.version` feature must be on. The feature is not required if the metadata version is so old
/// that some brokers may not know the feature.
pub(crate) fn is_enabled(broker: &Context) -> bool {
    let features = &broker.metadata.image().features;
    let is_enabled =
        features.level(STREAMS_VERSION) > 0 || !features.metadata_version().is_streams_version_known();
    is_enabled && broker.groups.config().has_streams_protocol
}

/// Handles a heartbeat, with which a member joins its group, extends its session or leaves.
pub(crate) fn handle(
    broker: &Context,
    client: Client,
    request: StreamsGroupHeartbeatRequest,
) -> impl Future<Output = StreamsGroupHeartbeatResponse> + Send + use<> {
    // Pass the heartbeat to the group. If internal topics are missing, the group stays unchanged and only
    // lists them. They are then created below, and the heartbeat is passed to the group again.
    let checked =
        if is_enabled(broker) { check(&request) } else { Err(ErrorCode::UNSUPPORTED_VERSION.into()) };
    let beat = checked.map(|()| broker.groups.streams_heartbeat(client.context(), &request, IfMissing::Wait));

    // When a test advances the clock of `minikafka dev`, members with an open connection do not time out.
    // A leaving member must not get that protection, so forget its connection.
    if request.member_epoch < 0 {
        broker.groups.record_connection(&request.group_id, &request.member_id, None);
    }

    let (groups, topics) = (broker.groups.clone(), broker.auto_topics.clone());
    let tags = (client.version >= 1).then(|| required_tags(broker, &request.group_id)).flatten();
    let result = async move {
        let beat = beat?.await?;
        if beat.missing.is_empty() {
            return Ok(beat);
        }

        // Create the topics on behalf of the client. A failure does not fail the heartbeat, but is reported
        // in its status.
        let failure = match may_create(&client.access, &beat.missing) {
            Err(denied) => Some(format!("Unauthorized to CREATE on topics {}.", denied.join(", "))),
            Ok(()) => {
                let missing = beat.missing.into_iter().map(creatable).collect();
                let max_wait =
                    CREATE_TOPICS_TIMEOUT.min(millis(beat.response.heartbeat_interval_ms.into()) / 4);
                // If creating the topics takes longer than `max_wait`, the members get their tasks with a
                // later heartbeat.
                let rejected = timeout(max_wait, topics.create_or_explain(client.requester(), missing)).await;
                creation_failure(&rejected.unwrap_or_default())
            }
        };

        // Pass the heartbeat to the group again. This time the group processes it, even if some internal
        // topics are still missing.
        let mut beat = groups.streams_heartbeat(client.context(), &request, IfMissing::GoOn).await?;
        if let Some(reason) = failure {
            add_creation_failure(&mut beat.response, &reason);
        }
        Ok(beat)
    };

    // If the member lacks required client tags, report that in the status. The heartbeat still succeeds.
    async move {
        result.await.map_or_else(error_response, |StreamsHeartbeat { mut response, member, .. }| {
            let status = tags.zip(member).and_then(|(tags, member)| missing_tags(tags, &member.client_tags));
            response.status.get_or_insert_default().extend(status);
            response
        })
    }
}

/// Returns the client tags that a group's members need for rack-aware assignment.
fn required_tags(broker: &Context, group_id: &str) -> Option<Vec<String>> {
    let key = group_key("streams.rack.aware.assignment.tags")?;
    let image = broker.metadata.image();
    let own = image.configs.of(&ConfigResource { kind: resource_type::GROUP, name: group_id.to_owned() });
    match broker.settings_source.with_layers(&image, |layers| layers.resource_value(&own, key))? {
        Value::List(tags) => Some(tags),
        _ => None,
    }
}

/// The status for a member that lacks some of the required tags.
fn missing_tags(required: Vec<String>, tags: &[KeyValue]) -> Option<Status> {
    let missing: Vec<_> =
        required.into_iter().filter(|key| !tags.iter().any(|tag| tag.key == *key)).collect();
    let status_detail =
        format!("The member lacks the client tags [{}]. Set client.tag.<name> for each.", missing.join(", "));
    (!missing.is_empty()).then_some(Status { status_code: MISSING_CLIENT_TAGS, status_detail })
}

fn error_response(rejection: Rejected) -> StreamsGroupHeartbeatResponse {
    let error_message = Some(rejection.message).filter(|message| !message.is_empty());
    let error_code = rejection.error.code();
    StreamsGroupHeartbeatResponse { error_code, error_message, ..Default::default() }
}

/// Checks whether the client may create these topics. The error lists the topics that it may not create.
fn may_create(access: &Access, missing: &[StreamsTopicInfo]) -> Result<(), Vec<String>> {
    if access.may_also(Operation::Create, Resource::CLUSTER) {
        return Ok(());
    }
    let denied = missing.iter().filter(|topic| !access.may(Operation::Create, Resource::topic(&topic.name)));
    let denied: Vec<String> = denied.map(|topic| topic.name.clone()).collect();
    if denied.is_empty() { Ok(()) } else { Err(denied) }
}

/// Formats the controller's errors for the first three rejected topics. Each message is truncated, because it
/// may quote a value of any length.
fn creation_failure(rejected: &[CreatableTopicResult]) -> Option<String> {
    let reasons = rejected.iter().take(3).map(|topic| {
        let reason = topic.error_message.as_deref().unwrap_or(ErrorCode(topic.error_code).name());
        format!("{} ({reason:.1000})", topic.name.as_str())
    });
    (!rejected.is_empty()).then(|| format!("Creation failed: {}.", reasons.collect::<Vec<_>>().join(", ")))
}

/// Appends `reason` to the response's MISSING_INTERNAL_TOPICS status, if it has one.
fn add_creation_failure(response: &mut StreamsGroupHeartbeatResponse, reason: &str) {
    let mut all = response.status.iter_mut().flatten();
    if let Some(status) = all.find(|status| status.status_code == MISSING_INTERNAL_TOPICS) {
        status.status_detail = format!("{}; {reason}", status.status_detail);
    }
}

fn creatable(topic: StreamsTopicInfo) -> CreatableTopic {
    let configs = topic.topic_configs.into_iter().map(|config| {
        CreatableTopicConfig::default().with_name(config.key.into()).with_value(Some(config.value.into()))
    });
    CreatableTopic::default()
        .with_name(TopicName(wire_text(&topic.name)))
        .with_num_partitions(topic.partitions)
        .with_replication_factor(if topic.replication_factor == 0 { -1 } else { topic.replication_factor })
        .with_configs(configs.collect())
}

/// Validates the fields that do not depend on the group's state.
fn check(request: &StreamsGroupHeartbeatRequest) -> Result<(), Rejected> {
    let is_blank = |text: &Option<String>| text.as_ref().is_some_and(|text| text.trim().is_empty());
    let has_some = |tasks: &Option<Vec<_>>| tasks.as_ref().is_some_and(|tasks| !tasks.is_empty());
    let tasks = [&request.active_tasks, &request.standby_tasks, &request.warmup_tasks];
    let parts = request.topology.iter().flat_map(|topology| &topology.subtopologies);
    let (joins, reported_lists) =
        (request.member_epoch == 0, tasks.iter().filter(|tasks| tasks.is_some()).count());

    // Report only the first problem. A member sends epoch 0 to join, -1 to leave, and -2 to leave
    // temporarily.
    let problem = if parts.into_iter().any(|part| !part.source_topic_regex.is_empty()) {
        "Regular expressions for source topics are not supported yet."
    } else if request.member_id.trim().is_empty() {
        "MemberId can't be empty."
    } else if request.group_id.trim().is_empty() {
        "GroupId can't be empty."
    } else if is_blank(&request.instance_id) {
        "InstanceId can't be empty."
    } else if is_blank(&request.rack_id) {
        "RackId can't be empty."
    } else if joins && request.rebalance_timeout_ms == -1 {
        "RebalanceTimeoutMs must be provided in first request."
    } else if joins && tasks.into_iter().any(has_some) {
        "Tasks must be empty when (re-)joining."
    } else if joins && request.topology.is_none() {
        "Topology must be non-null when (re-)joining."
    } else if request.topology.as_ref().is_some_and(|topology| topology.epoch < 0) {
        "The topology epoch must not be negative."
    } else if request.member_epoch == -2 && request.instance_id.is_none() {
        "InstanceId can't be null."
    } else if request.member_epoch < -2 {
        "MemberEpoch is invalid."
    } else if reported_lists != 0 && reported_lists != tasks.len() {
        "If one task-type is non-null, all must be non-null."
    } else if !joins && request.topology.is_some() {
        "Topology can only be provided when (re-)joining."
    } else {
        ""
    };
    if !problem.is_empty() {
        return Err(Rejected { error: ErrorCode::INVALID_REQUEST, message: problem.to_owned() });
    }

    // Only a joining member sends a topology. Problems in it have their own error code.
    request.topology.as_ref().map_or(Ok(()), check_topology)
}

/// Validates a topology's topic names. Changelog topics must not specify a partition count, because the
/// coordinator derives it.
fn check_topology(topology: &Topology) -> Result<(), Rejected> {
    let named = |is_invalid: &dyn Fn(&str) -> bool| -> Option<String> {
        let names: Vec<&str> = topics_of(topology).filter(|name| is_invalid(name)).collect();
        (!names.is_empty()).then(|| names.join(","))
    };
    let mut changelogs = topology.subtopologies.iter().flat_map(|part| &part.state_changelog_topics);
    let message = if let Some(names) = named(&is_internal) {
        format!("Use of Kafka internal topics {names} in a Kafka Streams topology is prohibited.")
    } else if let Some(names) = named(&|name| !is_valid_name(name)) {
        format!("Topic names {names} are not valid topic names.")
    } else if let Some(topic) = changelogs.find(|topic| topic.partitions != 0) {
        format!(
            "Changelog topic {} must have an undefined partition count, but it is set to {}.",
            topic.name, topic.partitions
        )
    } else {
        return Ok(());
    };
    Err(Rejected { error: ErrorCode::STREAMS_INVALID_TOPOLOGY, message })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn negative_topology_epoch_is_rejected() {
        let error = |epoch| {
            let request = StreamsGroupHeartbeatRequest {
                group_id: "g".into(),
                member_id: "m".into(),
                rebalance_timeout_ms: 1_000,
                topology: Some(Topology { epoch, subtopologies: Vec::new() }),
                ..Default::default()
            };
            check(&request).err().map(|rejected| rejected.error)
        };
        assert_eq!([error(0), error(-1)], [None, Some(ErrorCode::INVALID_REQUEST)]);
    }
}
