//! ApiVersions (key 18), versions 0-5.
//!
//! The response header has no tagged fields in any version. A request of an unknown, newer version gets a
//! version 0 response, which every client can parse, so that the client can retry with a supported version.
//!
//! Changes by version:
//! - v3 adds the name and version of the client's software.
//! - v4 allows features with a minimum level of 0.
//! - v5 adds the ids of the cluster and the node that the client expects to reach (KIP-1242).

use bytes::BytesMut;
use metadata::authorizer::Resource;
use net::{Outbox, RequestOutcome};
use protocol::acl::Operation;
use protocol::api_versions::{
    FeatureLevels, is_valid, put_api_versions, put_api_versions_error, put_api_versions_unsupported,
};
use protocol::features::{FEATURES, FinalizedFeature};
use protocol::messages::ApiVersionsRequest;
use protocol::versions::Listener;
use protocol::{Encodable, ErrorCode, guard};

use crate::api::{Request, served};
use crate::connection_state::Release;
use crate::metrics::error_codes;

/// Writes the response to a request of an unsupported version.
pub(crate) fn unsupported(listener: Listener, correlation_id: i32, out: &mut Outbox) {
    error_codes::record(ErrorCode::UNSUPPORTED_VERSION);
    let mut encoded = BytesMut::new();
    put_api_versions_unsupported(listener, correlation_id, &mut encoded);
    push(&encoded, out);
}

/// Lists the APIs and features of this broker.
pub(crate) fn handle_request(request: Request<'_>, out: &mut Outbox) -> RequestOutcome {
    let Request { ctx, connection, header, frame } = request;
    let request = match guard::decode::<ApiVersionsRequest>(header.api_version, &frame[header.body_start..]) {
        Ok(request) => request,
        Err(e) => return RequestOutcome::Close(format!("undecodable ApiVersions request: {e}")),
    };

    if let Some(ended) = ctx.controller.ended_processes() {
        let is_node =
            || ctx.access(connection, header.api_key).may(Operation::ClusterAction, Resource::CLUSTER);
        let ends = [connection.peer, connection.local];
        connection.lifeline = ended.accept(&request, ends, connection.handshake, is_node).map(Box::new);
        if connection.lifeline.is_some() {
            return RequestOutcome::NoResponse;
        }
    }

    // If the client expected another cluster or node, its metadata is stale, and it must bootstrap again.
    let mut encoded = BytesMut::new();
    let error = match request.cluster_id.as_deref() {
        _ if !is_valid(header.api_version, &request) => ErrorCode::INVALID_REQUEST,
        Some(cluster) if cluster != ctx.config.cluster_id || request.node_id != ctx.config.node_id => {
            ErrorCode::REBOOTSTRAP_REQUIRED
        }
        _ => ErrorCode::NONE,
    };

    if error.is_error() {
        error_codes::record(error);
        put_api_versions_error(header.api_version, header.correlation_id, error, &mut encoded);
    } else {
        error_codes::record(ErrorCode::NONE);
        let image = ctx.metadata.image();
        let finalized: Vec<_> = image
            .features
            .finalized()
            .into_iter()
            .map(|(name, level)| FinalizedFeature { name, level })
            .collect();
        let features = match ctx.listeners {
            // Brokers in ZooKeeper mode advertise no features.
            Listener::ZooKeeperBroker => FeatureLevels::default(),
            Listener::Broker | Listener::Controller => FeatureLevels {
                supported: &FEATURES,
                finalized: &finalized,
                finalized_epoch: image.provenance.last_offset,
            },
        };

        let is_served = |key| served(key).is_some();
        let (version, id) = (header.api_version, header.correlation_id);
        put_api_versions(ctx.listeners, version, id, is_served, &features, &mut encoded);

        // With `dev --apis`, advertise only the versions of an older Kafka release.
        if connection.release.is_some_and(|release| restrict(release, version, &mut encoded).is_none()) {
            return RequestOutcome::Close(
                "cannot restrict the ApiVersions response to the versions of --apis".to_owned(),
            );
        }
    }

    push(&encoded, out);
    RequestOutcome::Responded
}

/// Restricts an encoded response to the APIs and versions of an older release. The correlation id at its
/// start is kept.
#[cold]
fn restrict(release: Release, version: i16, encoded: &mut BytesMut) -> Option<()> {
    let body = encoded.split_off(size_of::<i32>()).freeze();
    let mut response = guard::decode_response::<ApiVersionsRequest>(version, body).ok()?;
    release.narrow(&mut response);
    response.encode(encoded, version).ok()
}

fn push(encoded: &[u8], out: &mut Outbox) {
    let mark = out.begin_frame();
    out.buffer().extend_from_slice(encoded);
    out.end_frame(mark);
}
