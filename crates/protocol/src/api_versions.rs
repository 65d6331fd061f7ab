//! The ApiVersions response, and the checks of the request.

use std::ops::RangeInclusive;

use bytes::BytesMut;
use kafka_protocol::protocol::{Encodable, StrBytes};

use crate::ErrorCode;
use crate::features::{Feature, FinalizedFeature};
use crate::messages::api_versions_response::{ApiVersion, FinalizedFeatureKey, SupportedFeatureKey};
use crate::messages::{ApiVersionsRequest, ApiVersionsResponse};
use crate::old_versions::advertised;
use crate::request::put_response_header;
use crate::versions::{APIS, ApiKey, Listener, range};

/// The part of an ApiVersions response about features.
#[derive(Debug, Clone, Default)]
pub struct FeatureLevels<'a> {
    /// The features that this software knows.
    pub supported: &'a [Feature],
    /// The levels that the cluster has finalized.
    pub finalized: &'a [FinalizedFeature],
    /// The offset of the metadata that `finalized` comes from; -1 if there is none yet.
    pub finalized_epoch: i64,
}

/// Appends a whole ApiVersions response with its header. It lists the APIs of the listener for which
/// `is_served` is true. The listener must accept this `version` of the request.
pub fn put_api_versions(
    listener: Listener,
    version: i16,
    correlation_id: i32,
    is_served: impl Fn(i16) -> bool,
    features: &FeatureLevels<'_>,
    out: &mut BytesMut,
) {
    let api_keys = APIS.iter().filter(|api| is_served(api.key)).filter_map(|api| {
        let range = advertised(listener, api.key)?;
        Some(api_version(api.key, range))
    });
    let mut response = ApiVersionsResponse::default().with_api_keys(api_keys.collect());
    if version >= 3 {
        let supported = features.supported.iter().filter(|feature| version >= 4 || feature.min > 0);
        response.supported_features = supported.map(supported_feature).collect();
        response.finalized_features_epoch = features.finalized_epoch;
        response.finalized_features = features.finalized.iter().map(finalized_feature).collect();
    }
    put_response(&response, version, correlation_id, out);
}

/// Appends the whole response to an ApiVersions request whose version is not accepted.
pub fn put_api_versions_unsupported(listener: Listener, correlation_id: i32, out: &mut BytesMut) {
    let range = range(listener, ApiKey::API_VERSIONS);
    let response = ApiVersionsResponse::default()
        .with_error_code(ErrorCode::UNSUPPORTED_VERSION.code())
        .with_api_keys(range.map(|range| api_version(ApiKey::API_VERSIONS, range)).into_iter().collect());
    put_response(&response, 0, correlation_id, out);
}

/// Appends a whole ApiVersions response that has only an error, for example for a malformed software name
/// (KIP-511).
pub fn put_api_versions_error(version: i16, correlation_id: i32, error: ErrorCode, out: &mut BytesMut) {
    put_response(&ApiVersionsResponse::default().with_error_code(error.code()), version, correlation_id, out);
}

/// Whether a request is well formed. It names both the cluster and the node that it is meant for, or neither
/// (KIP-1242).
pub fn is_valid(version: i16, request: &ApiVersionsRequest) -> bool {
    let names = [&request.client_software_name, &request.client_software_version];
    (version < 3 || names.into_iter().all(|name| is_software_name(name)))
        && request.cluster_id.is_some() == (request.node_id != -1)
}

/// Whether a client's software name or version is well formed (KIP-511). It has letters, digits, `-` and `.`.
/// Its first and last characters are letters or digits.
pub fn is_software_name(name: &str) -> bool {
    let inner = |byte: u8| byte.is_ascii_alphanumeric() || byte == b'-' || byte == b'.';
    let ends = [name.bytes().next(), name.bytes().next_back()];
    name.bytes().all(inner) && ends.iter().all(|end| end.is_some_and(|byte| byte.is_ascii_alphanumeric()))
}

fn put_response(response: &ApiVersionsResponse, version: i16, correlation_id: i32, out: &mut BytesMut) {
    put_response_header(ApiKey::API_VERSIONS, version, correlation_id, out);
    response.encode(out, version).expect("every field is set only in versions that have it");
}

fn api_version(key: i16, range: RangeInclusive<i16>) -> ApiVersion {
    ApiVersion::default().with_api_key(key).with_min_version(*range.start()).with_max_version(*range.end())
}

fn supported_feature(feature: &Feature) -> SupportedFeatureKey {
    SupportedFeatureKey::default()
        .with_name(StrBytes::from_static_str(feature.name))
        .with_min_version(feature.min)
        .with_max_version(feature.max)
}

fn finalized_feature(feature: &FinalizedFeature) -> FinalizedFeatureKey {
    FinalizedFeatureKey::default()
        .with_name(StrBytes::from_string(feature.name.clone()))
        .with_min_version_level(feature.level)
        .with_max_version_level(feature.level)
}
