//! ConsumerGroupHeartbeat (key 68), versions 0-1 (KIP-848). Version 1 adds subscriptions by regular
//! expression (RE2), and member ids that the clients generate (KIP-1082).
//!
//! One request does what JoinGroup, SyncGroup, Heartbeat and LeaveGroup do in the classic protocol. A field
//! that is null has not changed since the last request.
//!
//! This handler validates the request and passes it to the group's shard, which is the coordinator state of
//! one `__consumer_offsets` partition. Most heartbeats change nothing and only extend the session. For the
//! others, the group's state machine returns records. The shard writes them as one batch and applies them,
//! and the response is sent once they are committed. A member learns of a new assignment in its next
//! heartbeat.
//!
//! Subscriptions by regular expression are resolved on another thread. They are resolved again after a topic
//! is created, at most once every 10 s.

use coordinator::ResponseFuture;
use coordinator::group::{Assignor, Rejected, wire_text};
use protocol::ErrorCode;
use protocol::features::GROUP_VERSION;
use protocol::id::base64_id;
use protocol::messages::{ConsumerGroupHeartbeatRequest, ConsumerGroupHeartbeatResponse};

use crate::api::call::Client;
use crate::context::Context;

/// The epoch that a member sends to join.
const JOIN_EPOCH: i32 = 0;
/// The epoch that a member sends to leave.
const LEAVE_EPOCH: i32 = -1;
/// The epoch that a static member sends to leave temporarily.
const STATIC_LEAVE_EPOCH: i32 = -2;

/// Whether the consumer group protocol (KIP-848) is enabled.
pub(crate) fn is_enabled(broker: &Context) -> bool {
    let level = broker.metadata.image().features.level(GROUP_VERSION);
    level > 0 && broker.groups.config().has_consumer_protocol
}

/// Handles a heartbeat, with which a member joins its group, extends its session or leaves.
pub(crate) fn handle(
    broker: &Context,
    client: &Client,
    mut request: ConsumerGroupHeartbeatRequest,
) -> ResponseFuture<ConsumerGroupHeartbeatResponse> {
    // Validate before generating a member id, so that the check sees the id that the client sent.
    let checked = match is_enabled(broker) {
        true => check(&request, client.version, &broker.groups.config().assignors),
        false => Err(ErrorCode::UNSUPPORTED_VERSION.into()),
    };
    if let Err(error) = checked.and_then(|()| generate_member_id(&mut request)) {
        return ResponseFuture::ready(error_response(error));
    }

    let reply = broker.groups.consumer_heartbeat((client.context(), &client.access), &request);
    // A static member that leaves temporarily stays in the group until its session times out. Forget its
    // connection, because connected members do not time out when a test advances the clock of
    // `minikafka dev`.
    if request.member_epoch == STATIC_LEAVE_EPOCH {
        broker.groups.record_connection(&request.group_id, &request.member_id, None);
    }
    reply.map(|result| result.unwrap_or_else(error_response))
}

fn rejection(error: ErrorCode, message: &str) -> Rejected {
    Rejected { error, message: message.to_owned() }
}

fn error_response(failure: Rejected) -> ConsumerGroupHeartbeatResponse {
    let message = Some(failure.message).filter(|message| !message.is_empty());
    ConsumerGroupHeartbeatResponse::default()
        .with_error_code(failure.error.code())
        .with_error_message(message.as_deref().map(wire_text))
}

/// Generates a member id if the request has none, which only version 0 allows.
fn generate_member_id(request: &mut ConsumerGroupHeartbeatRequest) -> Result<(), Rejected> {
    if request.member_id.is_empty() {
        let mut random = [0; 16];
        getrandom::fill(&mut random).map_err(|_| {
            rejection(
                ErrorCode::UNKNOWN_SERVER_ERROR,
                "Cannot generate a member id: the random number generator failed.",
            )
        })?;
        let id = uuid::Builder::from_random_bytes(random).into_uuid();
        request.member_id = wire_text(&base64_id(id));
    }
    Ok(())
}

/// Validates the fields that do not depend on the group's state.
fn check(
    request: &ConsumerGroupHeartbeatRequest,
    version: i16,
    assignors: &[Assignor],
) -> Result<(), Rejected> {
    // A member id is required, except that in version 0 a member may join without one.
    //
    // A null field means "unchanged". A joining member has no earlier values, so it must send its rebalance
    // timeout and its subscription.
    let epoch = request.member_epoch;
    let needs_id = version >= 1 || epoch > JOIN_EPOCH || epoch == LEAVE_EPOCH;
    let is_blank = |text: &str| text.trim().is_empty();
    let is_set_to_blank =
        |text: &Option<protocol::StrBytes>| text.as_ref().is_some_and(|text| is_blank(text));
    let has_topics = request.subscribed_topic_names.is_some() || request.subscribed_topic_regex.is_some();
    let problem = if needs_id && is_blank(&request.member_id) {
        "The member id is empty."
    } else if is_blank(&request.group_id) {
        "GroupId can't be empty."
    } else if is_set_to_blank(&request.instance_id) {
        "The instance id is empty."
    } else if is_set_to_blank(&request.rack_id) {
        "The rack id is empty."
    } else if epoch == JOIN_EPOCH && request.rebalance_timeout_ms == -1 {
        "A member that joins must send its rebalance timeout."
    } else if epoch == JOIN_EPOCH && request.topic_partitions.as_ref().is_none_or(|owned| !owned.is_empty()) {
        "A member that joins must send an empty list of partitions."
    } else if epoch == JOIN_EPOCH && !has_topics {
        "A member that joins must send its topics or a regular expression for them."
    } else if epoch == STATIC_LEAVE_EPOCH && request.instance_id.is_none() {
        "Only a static member (one with an instance id) can leave temporarily."
    } else if epoch < STATIC_LEAVE_EPOCH {
        "The member epoch is invalid."
    } else {
        ""
    };
    if !problem.is_empty() {
        return Err(rejection(ErrorCode::INVALID_REQUEST, problem));
    }

    // An unknown assignor has its own error code, and the message lists the valid choices.
    match &request.server_assignor {
        Some(name) if !assignors.iter().any(|assignor| assignor.name() == name.as_str()) => {
            let names: Vec<&str> = assignors.iter().map(|assignor| assignor.name()).collect();
            let message =
                format!("ServerAssignor {name} is not supported. Supported assignors: {}.", names.join(", "));
            Err(rejection(ErrorCode::UNSUPPORTED_ASSIGNOR, &message))
        }
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use protocol::messages::GroupId;

    use super::*;

    fn join() -> ConsumerGroupHeartbeatRequest {
        ConsumerGroupHeartbeatRequest::default()
            .with_group_id(GroupId("g".into()))
            .with_member_id("m".into())
            .with_rebalance_timeout_ms(1_000)
            .with_subscribed_topic_names(Some(Vec::new()))
            .with_topic_partitions(Some(Vec::new()))
    }

    #[test]
    fn malformed_heartbeats_are_rejected() {
        let error = |request, version| {
            check(&request, version, &[Assignor::Range]).err().map(|refused| refused.error)
        };
        let invalid = Some(ErrorCode::INVALID_REQUEST);
        assert_eq!(error(join(), 1), None);
        assert_eq!(error(join().with_member_id("".into()), 0), None);
        assert_eq!(error(join().with_member_id("".into()), 1), invalid);
        assert_eq!(error(join().with_group_id(GroupId(" ".into())), 1), invalid);
        assert_eq!(error(join().with_rack_id(Some("".into())), 1), invalid);
        assert_eq!(error(join().with_rebalance_timeout_ms(-1), 1), invalid);
        assert_eq!(error(join().with_topic_partitions(None), 1), invalid);
        assert_eq!(error(join().with_subscribed_topic_names(None), 1), invalid);
        assert_eq!(error(join().with_member_epoch(-2), 1), invalid);
        assert_eq!(error(join().with_member_epoch(-2).with_instance_id(Some("i".into())), 1), None);
        assert_eq!(error(join().with_member_epoch(-3), 1), invalid);
        assert_eq!(error(join().with_server_assignor(Some("range".into())), 1), None);
        let uniform = join().with_server_assignor(Some("uniform".into()));
        assert_eq!(error(uniform, 1), Some(ErrorCode::UNSUPPORTED_ASSIGNOR));
    }
}
