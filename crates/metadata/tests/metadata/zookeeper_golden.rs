//! Reads the znodes that three brokers of Apache Kafka 3.9.2 left after each of 35 steps, and writes them again.
#![allow(clippy::unwrap_used, reason = "a test may panic")]

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use minikafka_metadata::zookeeper::control_requests::plan::{self, ControlRequest};
use minikafka_metadata::zookeeper::control_requests::{decode, seen_by};
use minikafka_metadata::zookeeper::znode::*;
use minikafka_metadata::zookeeper::{Tree, Znode, load, op, ops};
use minikafka_metadata::{MetadataDelta, MetadataImage};
use protocol::guard;
use protocol::messages::{LeaderAndIsrRequest, StopReplicaRequest, UpdateMetadataRequest};
use protocol::versions::ApiKey;
use serde_json::Value;

fn steps() -> impl Iterator<Item = Value> {
    let steps = include_str!("../../testdata/zookeeper-3.9.2.jsonl").lines();
    steps.map(|line| serde_json::from_str::<Value>(line).unwrap())
}

/// The path and the data of every znode that a step has made or changed.
fn written() -> Vec<(String, Bytes)> {
    let put = steps().flat_map(|step| step["put"].as_array().unwrap().clone());
    let text = |value: &Value| value.as_str().map(ToOwned::to_owned);
    put.filter_map(|znode| Some((text(&znode[0])?, text(&znode[1])?.into()))).collect()
}

/// Decodes the data and encodes it again. `None` if the znode is a folder.
fn again(path: &str, data: &[u8]) -> Result<Option<Bytes>, ZnodeError> {
    Ok(Some(match ZnodeKind::of(path) {
        ZnodeKind::Controller => ControllerZnode::decode(data)?.encode(),
        ZnodeKind::ControllerEpoch => ControllerEpochZnode::decode(data)?.encode(),
        ZnodeKind::ClusterId => ClusterIdZnode::decode(data)?.encode(),
        ZnodeKind::Feature => FeatureZnode::decode(data)?.encode(),
        ZnodeKind::ProducerIdBlock => ProducerIdBlockZnode::decode(data)?.encode(),
        ZnodeKind::Broker(_) => BrokerZnode::decode(data)?.encode(),
        ZnodeKind::Topic(_) => TopicZnode::decode(data)?.encode(),
        ZnodeKind::PartitionState(..) => PartitionStateZnode::decode(data)?.encode(),
        ZnodeKind::Config(_) => ConfigZnode::decode(data)?.encode(),
        ZnodeKind::ConfigChange => ConfigChange::decode(data)?.encode(),
        ZnodeKind::ReassignPartitions => ReassignPartitionsZnode::decode(data)?.encode(),
        ZnodeKind::PreferredElection | ZnodeKind::IsrChange => PartitionsZnode::decode(data)?.encode(),
        ZnodeKind::LogDirEvent => LogDirEventZnode::decode(data)?.encode(),
        ZnodeKind::Acls(_) => AclsZnode::decode(data)?.encode(),
        ZnodeKind::AclChange => AclChange::decode(path, data)?.encode(),
        ZnodeKind::DelegationToken(_) => DelegationTokenZnode::decode(data)?.encode(),
        ZnodeKind::DeleteTopic(_) | ZnodeKind::DelegationTokenChange | ZnodeKind::Other => return Ok(None),
    }))
}

#[test]
fn every_znode_recorded_from_kafka_round_trips_byte_for_byte() {
    let mut compared = 0;
    for (path, data) in written() {
        let again = again(&path, &data).unwrap_or_else(|error| panic!("{path}: {error}"));
        assert_eq!(again.as_ref(), Some(&data), "{path}");
        compared += 1;
    }
    assert!(compared > 200, "{compared}");
}

#[test]
fn znode_paths_round_trip() {
    for (path, data) in written() {
        let built = match ZnodeKind::of(&path) {
            ZnodeKind::Broker(id) => BrokerZnode::path(id),
            ZnodeKind::Topic(name) => TopicZnode::path(&name),
            ZnodeKind::PartitionState(topic, partition) => PartitionStateZnode::path(&topic, partition),
            ZnodeKind::Config(entity) => entity.path().unwrap(),
            ZnodeKind::Acls(pattern) => pattern.path().unwrap(),
            ZnodeKind::AclChange => {
                assert!(path.starts_with(AclChange::decode(&path, &data).unwrap().path()));
                continue;
            }
            _ => continue,
        };
        assert_eq!(built, path);
    }
}

/// The znodes after each step. The czxid of a znode is the number of the step that made it.
fn trees() -> impl Iterator<Item = (String, Tree)> {
    let mut znodes: BTreeMap<String, Znode> = BTreeMap::new();
    steps().zip(1..).map(move |(step, number)| {
        for path in step["deleted"].as_array().unwrap() {
            znodes.remove(path.as_str().unwrap());
        }
        for znode in step["put"].as_array().unwrap() {
            let path = znode[0].as_str().unwrap().to_owned();
            let czxid = znodes.get(&path).map_or(number, |old| old.czxid);
            let data = znode[1].as_str().unwrap_or_default().to_owned().into();
            znodes.insert(
                path,
                Znode { data, version: znode[2].as_i64().unwrap() as i32, czxid, mzxid: number },
            );
        }
        let mut tree = Tree::default();
        znodes.iter().for_each(|(path, znode)| tree.put(path.as_str(), znode.clone()));
        (step["step"].as_str().unwrap().to_owned(), tree)
    })
}

/// The znodes that an image has, as JSON without what only Kafka's controller knows. States also have their version.
fn content(tree: &Tree) -> BTreeMap<&str, (Value, Option<i32>)> {
    let shown = tree.iter().filter_map(|(path, znode)| {
        let mut data: Value = serde_json::from_slice(&znode.data).ok()?;
        let object = data.as_object_mut()?;
        let version = match ZnodeKind::of(path) {
            ZnodeKind::Topic(_) | ZnodeKind::Acls(_) | ZnodeKind::Broker(_) => None,
            ZnodeKind::PartitionState(..) => {
                object.remove("controller_epoch");
                Some(znode.version)
            }
            ZnodeKind::ProducerIdBlock => {
                object.retain(|key, _| key == "block_end");
                None
            }
            // The configuration of a broker stays without any key. The image does not have it any more.
            ZnodeKind::Config(ConfigEntity::Resource(_)) if object["config"].as_object()?.is_empty() => {
                return None;
            }
            ZnodeKind::Config(_) => None,
            _ => return None,
        };
        Some((path, (data, version)))
    });
    shown.collect()
}

#[test]
fn image_loaded_from_kafkas_znodes_is_written_back_as_the_same_znodes() {
    for (step, theirs) in trees() {
        let loaded = load::load(&theirs, &mut |name| panic!("{name} has an id"));
        assert_eq!(loaded.unreadable, [], "{step}");
        let topics = theirs.children("/brokers/topics").len();
        assert_eq!(loaded.image.topics.len(), topics, "{step}");

        let mut ours = Tree::default();
        ours.put("/controller_epoch", Znode::default());
        for (path, znode) in theirs.iter().filter(|(path, _)| path.starts_with("/brokers/ids/")) {
            ours.put(path, znode.clone());
        }
        let writer = ops::Writer {
            broker_id: 1,
            controller_epoch: 1,
            epoch_version: 0,
            versions: &BTreeMap::new(),
            deletion: ops::Deletion::Complete,
        };
        let delta = MetadataDelta::between(MetadataImage::empty(), loaded.image);
        for mut multi in ops::ops(&delta, &writer) {
            while let Err((at, error)) = ours.apply(&multi) {
                assert!(op::correct(&mut multi, at, error), "{step}: {error}: {:?}", multi[at]);
            }
        }
        assert_eq!(content(&ours), content(&theirs), "{step}");
    }
}

const BROKER: i32 = 3;

/// The control requests that broker 3 got during a step, in their order.
fn requests(step: &str) -> Vec<ControlRequest> {
    let lines = include_str!("../../testdata/zookeeper-requests-3.9.2.jsonl").lines();
    let lines = lines.map(|line| serde_json::from_str::<Value>(line).unwrap());
    let request = |line: Value| {
        let body = line["body"].as_str().unwrap();
        let body: Bytes = hex::decode(body).unwrap().into();
        match line["key"].as_i64().unwrap() as i16 {
            ApiKey::LEADER_AND_ISR => {
                ControlRequest::LeaderAndIsr(guard::decode::<LeaderAndIsrRequest>(7, body).unwrap())
            }
            ApiKey::STOP_REPLICA => {
                ControlRequest::StopReplica(guard::decode::<StopReplicaRequest>(4, body).unwrap())
            }
            _ => ControlRequest::UpdateMetadata(guard::decode::<UpdateMetadataRequest>(8, body).unwrap()),
        }
    };
    lines.filter(|line| line["step"] == step).map(request).collect()
}

/// A tree without the topics that are queued for deletion. Brokers have forgotten them already.
fn without_deleted_topics(tree: &Tree) -> Tree {
    let deleted = tree.children("/admin/delete_topics");
    let deleted: Vec<_> = deleted.into_iter().map(TopicZnode::path).collect();
    let mut rest = Tree::default();
    for (path, znode) in tree.iter() {
        if !deleted.iter().any(|topic| path == topic || path.starts_with(&format!("{topic}/"))) {
            rest.put(path, znode.clone());
        }
    }
    rest
}

fn image_of(tree: &Tree) -> MetadataImage {
    load::load(tree, &mut |name| panic!("{name} has an id")).image
}

/// Both were recorded from Apache Kafka.
#[test]
fn update_metadata_requests_and_znodes_produce_the_same_image() {
    let mut view = MetadataImage::empty();
    for (step, tree) in trees() {
        for request in requests(&step) {
            let records = match request {
                ControlRequest::UpdateMetadata(request) => decode::update_metadata(&view, BROKER, &request),
                ControlRequest::LeaderAndIsr(_) | ControlRequest::StopReplica(_) => continue,
            };
            let mut delta = MetadataDelta::new(view);
            delta.replay_all(&records).unwrap();
            view = delta.after().clone();
        }
        // Broker 3 is the third to start, and the last to stop.
        if !["01-empty", "02-start-1", "03-start-2", "35-all-stopped"].contains(&step.as_str()) {
            let mut expected = seen_by(&image_of(&without_deleted_topics(&tree)), BROKER);
            // The files do not have the transaction that created a znode, which is the epoch of a broker.
            let epoch = view.cluster.broker(BROKER).unwrap().epoch;
            Arc::make_mut(expected.cluster.brokers.get_mut(&BROKER).unwrap()).epoch = epoch;
            assert_eq!(view.cluster, expected.cluster, "{step}");
            assert_eq!(view.topics, expected.topics, "{step}");
        }
    }
}

/// The request without the epoch of the broker, and with its lists in order. Kafka sends them in any order.
fn in_order(mut request: ControlRequest) -> ControlRequest {
    match &mut request {
        ControlRequest::UpdateMetadata(request) => {
            request.broker_epoch = -1;
            // Kafka does not say whether a request names all topics.
            request.request_type = 0;
            request.live_brokers.sort_by_key(|broker| broker.id);
            request.topic_states.sort_by(|a, b| a.topic_name.cmp(&b.topic_name));
            request
                .topic_states
                .iter_mut()
                .for_each(|t| t.partition_states.sort_by_key(|p| p.partition_index));
        }
        ControlRequest::LeaderAndIsr(request) => {
            request.broker_epoch = -1;
            request.live_leaders.sort_by_key(|leader| leader.broker_id);
            request.topic_states.sort_by(|a, b| a.topic_name.cmp(&b.topic_name));
            request
                .topic_states
                .iter_mut()
                .for_each(|t| t.partition_states.sort_by_key(|p| p.partition_index));
        }
        ControlRequest::StopReplica(request) => request.broker_epoch = -1,
    }
    request
}

/// Whether Kafka stops replicas before it deletes them. One request does both.
fn only_stops(request: &ControlRequest) -> bool {
    let ControlRequest::StopReplica(request) = request else { return false };
    request.topic_states.iter().flat_map(|topic| &topic.partition_states).all(|state| !state.delete_partition)
}

#[test]
fn control_requests_match_those_that_kafka_sent() {
    // The steps in which Kafka made a single decision.
    let steps = [
        "04-start-3",
        "05-create-topic",
        "06-create-topic-assigned",
        "11-add-partitions",
        "24-preferred-election",
        "26-delete-topic",
    ];
    let mut before = MetadataImage::empty();
    for (step, tree) in trees() {
        let after = image_of(&tree);
        if steps.contains(&step.as_str()) {
            let delta = MetadataDelta::between(before, after.clone());
            let sender = plan::Sender { controller_id: 1, controller_epoch: 1, listener: "PLAINTEXT" };
            let mut ours: Vec<_> =
                plan::plan(&delta, sender, BROKER, &[]).into_iter().map(in_order).collect();
            let deleted: Vec<_> =
                delta.changes.topics_deleted.values().map(|topic| topic.0.clone()).collect();
            let deletion = plan::delete_replicas(&after, sender, BROKER, &deleted);
            ours.extend(deletion.map(|request| in_order(ControlRequest::StopReplica(request))));
            let theirs = requests(&step).into_iter().filter(|request| !only_stops(request));
            assert_eq!(ours, theirs.map(in_order).collect::<Vec<_>>(), "{step}");
        }
        before = after;
    }
}
