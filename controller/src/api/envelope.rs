//! Envelope (key 58), version 0: a request that a broker forwards for a client (KIP-590).
//!
//! - The sender needs ClusterAction. The inner request is authorized with the client's principal and address.
//! - The inner request is handled as if the client had sent it directly. The inner response, including its
//!   header, is returned in the data field of the Envelope response.
//! - If the inner request fails with NOT_CONTROLLER, the Envelope response has that error and no data. This
//!   makes the broker look for the active controller and retry.
//! - An inner request that cannot be read gets UNSUPPORTED_VERSION. The broker then closes the client's
//!   connection.

use std::net::IpAddr;
use std::sync::Arc;

use bytes::Bytes;
use metadata::authorizer::Requester;
use protocol::messages::{EnvelopeRequest, EnvelopeResponse};
use protocol::old_versions::Translation;
use protocol::request::RequestHeader;
use protocol::{ErrorCode, Principal, guard, versions};

use super::{Incoming, decode, encode, is_enveloped};
use crate::handle::{ControllerHandle, EncodedResponse, InvalidRequest};

pub(super) async fn handle(
    controller: &ControllerHandle,
    listener: &str,
    header: &RequestHeader,
    body: Bytes,
) -> Result<EncodedResponse, InvalidRequest> {
    let request: EnvelopeRequest = decode(header, body)?;
    let reject = |code: ErrorCode| encode(header, &EnvelopeResponse::default().with_error_code(code.code()));

    let shared = controller.shared();
    // Respond with NOT_CONTROLLER unless this node is the leader and has loaded its ACLs. Without the ACLs,
    // the client would be denied, whereas NOT_CONTROLLER makes the broker retry.
    let lacks_acls = shared.authorizer.is_some() && !shared.publisher.is_caught_up();
    if lacks_acls || shared.leader.borrow().leader_id != Some(shared.node_id) {
        return reject(ErrorCode::NOT_CONTROLLER);
    }

    let principal = request.request_principal.as_deref().map(Principal::from_envelope);
    let Some(Ok(principal)) = principal else {
        return reject(ErrorCode::PRINCIPAL_DESERIALIZATION_FAILURE);
    };
    let Some(host) = address(&request.client_host_address) else { return reject(ErrorCode::INVALID_REQUEST) };

    // If the inner request has an old version, translate it to a current one. Then validate it.
    let (translation, frame) = match Translation::of_request(&request.request_data, &|_| None) {
        Ok((translation, frame)) => (Some(translation), frame.freeze()),
        // The request was not translated, so use it as it is. The checks below reject it if it is invalid.
        Err(_) => (None, request.request_data),
    };
    let Ok(inner) = RequestHeader::parse(&frame) else { return reject(ErrorCode::UNSUPPORTED_VERSION) };
    let inner_body = frame.slice(inner.body_start..);
    let key = inner.api_key;
    let version = inner.api_version;
    let is_taken = versions::is_taken(versions::Listener::Controller, key, version);
    if !is_taken || !is_enveloped(key) || guard::check(key, version, &inner_body).is_err() {
        return reject(ErrorCode::UNSUPPORTED_VERSION);
    }

    let client = Requester { principal: Arc::new(principal), host };
    let access = &controller.access(client, key);
    let incoming = Incoming { listener, access, header: &inner, body: inner_body };
    let outcome = super::dispatch(controller, incoming).await;
    let Ok(outcome) = outcome else { return reject(ErrorCode::UNSUPPORTED_VERSION) };
    if outcome.is_rejected {
        return reject(ErrorCode::NOT_CONTROLLER);
    }

    let bytes = match translation.map(|translation| translation.response(&outcome.bytes)) {
        None => outcome.bytes,
        Some(Ok(translated)) => translated.freeze(),
        Some(Err(_)) => return reject(ErrorCode::UNSUPPORTED_VERSION),
    };
    let response = EnvelopeResponse::default().with_response_data(Some(bytes));
    Ok(EncodedResponse { committed_offset: outcome.committed_offset, ..encode(header, &response)? })
}

/// Parses an IPv4 or IPv6 address.
fn address(bytes: &[u8]) -> Option<IpAddr> {
    let v4 = <[u8; 4]>::try_from(bytes).map(IpAddr::from);
    v4.or_else(|_| <[u8; 16]>::try_from(bytes).map(IpAddr::from)).ok()
}
