//! ApiVersions (key 18), versions 0-5, on the controller listener.
//!
//! - A request of an unsupported version gets UNSUPPORTED_VERSION in the format of version 0.
//! - v3: adds the client's software name and version (KIP-511), and the features (KIP-584). A malformed name
//!   or version gets INVALID_REQUEST.
//! - v4: features with a minimum of 0 are included (KIP-1022).
//! - v5: the request has the cluster id and the node id that the client expects (KIP-1242). A controller does
//!   not check them.

use bytes::{Bytes, BytesMut};
use protocol::ErrorCode;
use protocol::api_versions::{
    FeatureLevels, is_valid, put_api_versions, put_api_versions_error, put_api_versions_unsupported,
};
use protocol::features::{FEATURES, FinalizedFeature};
use protocol::messages::ApiVersionsRequest;
use protocol::request::RequestHeader;
use protocol::versions::{ApiKey, Listener, is_taken};

use super::{decode, invalid, is_served};
use crate::handle::{ControllerHandle, EncodedResponse, InvalidRequest};

pub(super) fn handle(
    controller: &ControllerHandle,
    header: &RequestHeader,
    body: &Bytes,
) -> Result<EncodedResponse, InvalidRequest> {
    let version = header.api_version;
    let correlation_id = header.correlation_id;
    let mut out = BytesMut::new();
    if !is_taken(Listener::Controller, ApiKey::API_VERSIONS, version) {
        put_api_versions_unsupported(Listener::Controller, correlation_id, &mut out);
    } else if !is_well_formed(header, body)? {
        put_api_versions_error(version, correlation_id, ErrorCode::INVALID_REQUEST, &mut out);
    } else {
        let image = controller.image();
        let finalized = image.features.finalized().into_iter();
        let finalized: Vec<_> = finalized.map(|(name, level)| FinalizedFeature { name, level }).collect();
        let finalized_epoch = image.provenance.last_offset;
        let features = FeatureLevels { supported: &FEATURES, finalized: &finalized, finalized_epoch };
        // Also advertise the two SASL APIs. They are not in the API table, because the listener handles them
        // itself.
        let has = |key| is_served(key) || [ApiKey::SASL_HANDSHAKE, ApiKey::SASL_AUTHENTICATE].contains(&key);
        put_api_versions(Listener::Controller, version, correlation_id, has, &features, &mut out);
    }
    Ok(EncodedResponse { bytes: out.freeze(), committed_offset: -1, is_rejected: false })
}

/// Whether the request's fields are valid. Fails if it cannot be decoded.
fn is_well_formed(header: &RequestHeader, body: &Bytes) -> Result<bool, InvalidRequest> {
    let version = header.api_version;
    if version < 3 {
        return Ok(true);
    }
    protocol::guard::check(ApiKey::API_VERSIONS, version, body).map_err(|error| invalid(header, error))?;
    let request: ApiVersionsRequest = decode(header, body.clone())?;
    Ok(is_valid(version, &request))
}
