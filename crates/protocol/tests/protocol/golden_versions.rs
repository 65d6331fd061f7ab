//! Compares ApiVersions responses and feature levels with those of a running Apache Kafka 4.4.0.

#![allow(clippy::unwrap_used, reason = "a test may fail")]

use bytes::{Bytes, BytesMut};
use minikafka_protocol::api_versions::{
    FeatureLevels, is_software_name, is_valid, put_api_versions, put_api_versions_error,
    put_api_versions_unsupported,
};
use minikafka_protocol::features::{FEATURES, FinalizedFeature, MetadataVersion, feature};
use minikafka_protocol::messages::{ApiVersionsRequest, ApiVersionsResponse};
use minikafka_protocol::records::{
    PartitionChangeRecord, PartitionRecord, Record, RegisterBrokerRecord, RegisterControllerRecord,
};
use minikafka_protocol::request::RequestHeader;
use minikafka_protocol::versions::{APIS, ApiKey, Listener, is_taken, range};
use minikafka_protocol::{Decodable, ErrorCode, guard};
use serde_json::Value;

fn unhex(text: &Value) -> Bytes {
    let text = text.as_str().unwrap();
    hex::decode(text).unwrap().into()
}

/// Our response to the request, with the finalized features of that Kafka.
fn answer(listener: Listener, request: &Bytes, theirs: &Bytes) -> BytesMut {
    let mut out = BytesMut::new();
    let header = RequestHeader::parse(request).unwrap();
    assert_eq!((header.api_key, header.client_id.as_deref()), (ApiKey::API_VERSIONS, Some("golden")));
    let (version, id) = (header.api_version, header.correlation_id);
    if !is_taken(listener, header.api_key, version) {
        put_api_versions_unsupported(listener, id, &mut out);
        return out;
    }
    let body = guard::decode(version, request.slice(header.body_start..)).unwrap();
    if !is_valid(version, &body) {
        put_api_versions_error(version, id, ErrorCode::INVALID_REQUEST, &mut out);
        return out;
    }
    let theirs = guard::decode_response::<ApiVersionsRequest>(version, theirs.slice(4..)).unwrap();
    let finalized: Vec<_> = theirs
        .finalized_features
        .iter()
        .map(|theirs| FinalizedFeature { name: theirs.name.to_string(), level: theirs.max_version_level })
        .collect();
    let features = FeatureLevels {
        supported: &FEATURES,
        finalized: &finalized,
        finalized_epoch: theirs.finalized_features_epoch,
    };
    // Apache Kafka advertises these only with a plug-in.
    let is_served = |key| ![ApiKey::GET_TELEMETRY_SUBSCRIPTIONS, ApiKey::PUSH_TELEMETRY].contains(&key);
    put_api_versions(listener, version, id, is_served, &features, &mut out);
    out
}

/// Writes the old versions of Kafka 3.9 into an answer of Kafka 4.4.
fn with_old(listener: Listener, version: i16, theirs: &Bytes) -> BytesMut {
    let mut response = guard::decode_response::<ApiVersionsRequest>(version, theirs.slice(4..)).unwrap();
    let encoded = |response: &ApiVersionsResponse| {
        let mut out = BytesMut::from(&theirs[..4]);
        minikafka_protocol::Encodable::encode(response, &mut out, version).unwrap();
        out
    };
    assert_eq!(encoded(&response), theirs, "the encoder changes nothing else");
    for api in &mut response.api_keys {
        let is_of_quorum = listener == Listener::Controller && api.api_key == ApiKey::FETCH;
        if api.api_key < ApiKey::SHARE_GROUP_HEARTBEAT && !is_of_quorum {
            api.min_version = 0;
        }
    }
    encoded(&response)
}

#[test]
fn api_versions_responses_match_kafkas_byte_for_byte() {
    for line in include_str!("../../testdata/api_versions.jsonl").lines() {
        let line: Value = serde_json::from_str(line).unwrap();
        let listener = if line["listener"] == "broker" { Listener::Broker } else { Listener::Controller };
        let (request, theirs) = (unhex(&line["request"]), unhex(&line["response"]));
        let ours = answer(listener, &request, &theirs);
        let version = RequestHeader::parse(&request).unwrap().api_version;
        let is_list = is_taken(listener, ApiKey::API_VERSIONS, version) && theirs.len() > 100;
        let theirs = if is_list { with_old(listener, version, &theirs) } else { theirs[..].into() };
        assert_eq!(ours, theirs, "{} {}", line["listener"], line["case"]);
    }
}

/// The highest version of each API that a broker of Apache Kafka 3.9.2 advertises in ZooKeeper mode, all from 0 on.
const ZOOKEEPER: &str = "0:11 1:17 2:9 3:12 4:7 5:4 6:8 7:3 8:9 9:9 10:6 11:9 12:4 13:5 14:5 15:5 16:5 17:1 18:4 19:7 20:6 \
    21:2 22:5 23:4 24:5 25:4 26:4 27:1 28:4 29:3 30:3 31:3 32:4 33:2 34:2 35:4 36:2 37:3 38:3 39:2 40:2 \
    41:3 42:2 43:2 44:1 45:0 46:0 47:0 48:1 49:1 50:0 51:0 56:3 57:1 58:0 60:1 61:0 65:0 66:1 67:0 68:0 \
    69:0";

#[test]
fn api_versions_in_zookeeper_mode_match_those_of_kafka_3_9() {
    let theirs = |key: i16| {
        let mut all = ZOOKEEPER.split(' ').map(|api| api.split_once(':').unwrap());
        all.find(|(theirs, _)| *theirs == key.to_string()).map(|(_, max)| max.parse::<i16>().unwrap())
    };
    for api in APIS {
        let ours = range(Listener::ZooKeeperBroker, api.key).map(|range| *range.end());
        assert_eq!(ours, theirs(api.key), "{}", api.name);
    }
}

#[test]
fn only_served_apis_are_advertised() {
    let mut out = BytesMut::new();
    let served = [ApiKey::METADATA, ApiKey::API_VERSIONS, ApiKey::VOTE];
    put_api_versions(
        Listener::Broker,
        0,
        1,
        |key| served.contains(&key),
        &FeatureLevels::default(),
        &mut out,
    );
    let response = ApiVersionsResponse::decode(&mut out.freeze().slice(4..), 0).unwrap();
    assert_eq!(response.api_keys.iter().map(|api| api.api_key).collect::<Vec<_>>(), [3, 18]);
    assert!(
        !is_taken(Listener::Broker, ApiKey::PRODUCE, 2) && is_taken(Listener::Broker, ApiKey::PRODUCE, 3)
    );
}

#[test]
fn invalid_client_software_names_are_rejected() {
    assert!(["apache-kafka-java", "4.1.2", "a"].into_iter().all(is_software_name));
    assert!(["", "-a", "a.", "a b", "ä"].into_iter().all(|name| !is_software_name(name)));
}

#[test]
fn metadata_versions_select_the_same_formats_as_in_kafka() {
    for line in include_str!("../../testdata/features.jsonl").lines() {
        let line: Value = serde_json::from_str(line).unwrap();
        let number = |name: &str| line[name].as_i64().map(|number| i16::try_from(number).unwrap());
        if line.get("latest_production").is_some() && line.get("feature").is_none() {
            assert_eq!(MetadataVersion::LATEST_PRODUCTION.0, number("level").unwrap());
            continue;
        }
        let Some(level) = number("level") else { continue };
        let version = MetadataVersion(level);
        assert_eq!(version.name(), line["name"].as_str());
        assert_eq!(MetadataVersion::parse(line["name"].as_str().unwrap()), Some(version));
        assert_eq!(Some(version.fetch_version()), number("fetchRequestVersion"));
        assert_eq!(Some(version.list_offsets_version()), number("listOffsetRequestVersion"));
        assert_eq!(Some(version.is_elr_supported()), line["isElrSupported"].as_bool());
        let directories = line["isDirectoryAssignmentSupported"].as_bool();
        assert_eq!(Some(version.is_directory_assignment_supported()), directories);
        let below = MetadataVersion(level - 1);
        assert_eq!(Some(below.metadata_changes_between(version)), line["didMetadataChange"].as_bool());
        let written = |record: Record| Some(record.version_for(level));
        let broker = RegisterBrokerRecord::default();
        assert_eq!(written(broker.into()), number("registerBrokerRecordVersion"));
        assert_eq!(written(PartitionRecord::default().into()), number("partitionRecordVersion"));
        assert_eq!(written(PartitionChangeRecord::default().into()), number("partitionChangeRecordVersion"));
        if version.is_controller_registration_supported() {
            let controller = RegisterControllerRecord::default();
            assert_eq!(written(controller.into()), number("registerControllerRecordVersion"));
        }
    }
    assert_eq!(MetadataVersion::parse("4.1"), Some(MetadataVersion(27)));
    assert_eq!(MetadataVersion::parse("3.7.1"), Some(MetadataVersion(19)));
    assert_eq!(MetadataVersion::parse("2.8"), None);
}

#[test]
fn default_feature_levels_match_kafka() {
    for line in include_str!("../../testdata/features.jsonl").lines() {
        let line: Value = serde_json::from_str(line).unwrap();
        let Some(name) = line["feature"].as_str() else { continue };
        let feature = feature(name).unwrap_or_else(|| panic!("{name} is unknown"));
        let levels = line["levels"].as_array().unwrap();
        assert_eq!(i64::from(feature.max), line["latest_production"]);
        for level in MetadataVersion::MINIMUM.0..=34 {
            let come = |entry: &&Value| {
                let from = MetadataVersion::parse(entry["default_from"].as_str().unwrap()).unwrap();
                from <= MetadataVersion(level)
            };
            let theirs = levels.iter().filter(come).filter_map(|entry| entry["level"].as_i64()).max();
            assert_eq!(Some(i64::from(feature.default_level(MetadataVersion(level)))), theirs);
        }
    }
}
