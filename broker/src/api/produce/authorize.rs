//! Authorizes the partitions of a Produce request. The client needs Write on each topic, and on the
//! transactional id if the request has one. A partition that is denied, or has an injected error, gets a
//! `Permit::Forbidden`.

use metadata::authorizer::{Access, Resource};
use protocol::ErrorCode;
use protocol::acl::Operation;

use super::{ProducedTopic, Received};
use crate::connection_state::InjectedError;
use crate::context::Context;
use crate::verification::permits::{Permit, Permits};
use crate::wire::TopicKey;

/// An internal code for a partition whose injected error is NONE. Injecting NONE makes the broker acknowledge
/// the records without writing them. A separate code is needed, because in this module NONE means that the
/// append is allowed.
const DISCARDED: ErrorCode = ErrorCode(i16::MIN);

/// The error code for each partition of a request, in order. Empty if there is neither an authorizer nor an
/// injected error.
pub(super) fn decide(
    ctx: &Context,
    access: Option<&Access>,
    injected_error: Option<&InjectedError>,
    received: &Received<'_>,
) -> Vec<ErrorCode> {
    let codes = access.map(|access| check_acls(ctx, access, received)).unwrap_or_default();
    let Some(injected_error) = injected_error else { return codes };

    // An injected error replaces the result of the authorization. The exception is an injected NONE, which
    // discards the records and reports success. It applies only to authorized partitions, and the others keep
    // their authorization error.
    let mut acl_codes = codes.into_iter();
    let mut codes = Vec::new();
    for topic in &received.request.topics {
        let key = match &topic.topic {
            ProducedTopic::Name(name) => TopicKey::Name(name.as_str().into()),
            ProducedTopic::Id(id) => TopicKey::Id(*id),
        };
        for partition in &topic.partitions {
            let code = acl_codes.next().unwrap_or(ErrorCode::NONE);
            codes.push(match injected_error.affects(&key, partition.index) {
                true if injected_error.code.is_error() => injected_error.code,
                true if !code.is_error() => DISCARDED,
                _ => code,
            });
        }
    }
    codes
}

fn check_acls(ctx: &Context, access: &Access, received: &Received<'_>) -> Vec<ErrorCode> {
    let Received { frame, request, .. } = received;
    let id = request.transactional_id(frame);
    let is_writer = id.is_none_or(|id| access.may(Operation::Write, Resource::transactional_id(id)));

    let image = ctx.metadata.image();
    let mut codes = Vec::new();
    for topic in &request.topics {
        let may_write =
            |name| access.may_each(Operation::Write, Resource::topic(name), topic.partitions.len());
        let name = match &topic.topic {
            ProducedTopic::Name(name) => Some(name.as_str()),
            ProducedTopic::Id(id) => image.topics.by_id(*id).map(|topic| &*topic.name),
        };
        let code = match name {
            _ if !is_writer => ErrorCode::TRANSACTIONAL_ID_AUTHORIZATION_FAILED,
            Some(name) if !may_write(name) => ErrorCode::TOPIC_AUTHORIZATION_FAILED,
            // An unknown topic id is reported later, by the handler.
            Some(_) | None => ErrorCode::NONE,
        };
        codes.extend(topic.partitions.iter().map(|_| code));
    }
    codes
}

/// Converts the error codes of a request without a transactional id to permits, which say for each partition
/// whether its batch may be appended. Returns `None` if all batches may be appended.
pub(super) fn permits(codes: Vec<ErrorCode>) -> Option<Permits> {
    let is_limited = codes.iter().any(|code| *code != ErrorCode::NONE);
    if !is_limited {
        return None;
    }

    let each = codes.into_iter().map(|code| forbidden(code).unwrap_or(Permit::Append(None)));
    Some(Permits { each: each.collect(), pending: None })
}

/// The permit for a partition with this code from [`decide`]. `None` if the partition may be written.
pub(super) fn forbidden(code: ErrorCode) -> Option<Permit> {
    match code {
        ErrorCode::NONE => None,
        DISCARDED => Some(Permit::Forbidden(ErrorCode::NONE)),
        code => Some(Permit::Forbidden(code)),
    }
}
