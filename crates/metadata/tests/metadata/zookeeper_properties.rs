//! Random histories of a cluster in ZooKeeper mode. The image of the controller and the znodes must always agree,
//! whoever has made a change, and a new controller must be able to go on from every point.
//!
//! `PROPTEST_CASES=100000` runs as many histories.
#![allow(clippy::unwrap_used, reason = "a test may panic")]

use std::collections::BTreeMap;

use bytes::Bytes;
use minikafka_metadata::image::{ConfigResource, Endpoint, MetadataImage, resource_type};
use minikafka_metadata::partition::PartitionRegistration;
use minikafka_metadata::zookeeper::control_requests::plan::{self, ControlRequest};
use minikafka_metadata::zookeeper::control_requests::{decode, seen_by};
use minikafka_metadata::zookeeper::znode::*;
use minikafka_metadata::zookeeper::{Op, Tree, diff, load, op, ops};
use minikafka_metadata::{MetadataDelta, directory};
use proptest::prelude::*;
use protocol::records::*;
use uuid::Uuid;

const WRITER: (i32, i32) = (1, 7);

/// ZooKeeper with the folders that every broker creates, and the image of the controller.
struct World {
    tree: Tree,
    image: MetadataImage,
    last_id: u64,
    /// The image of each broker, with the epoch of its registration.
    views: BTreeMap<i32, (i64, MetadataImage)>,
}

/// One change. The numbers choose among what exists.
#[derive(Clone, Copy, Debug)]
struct Action {
    kind: u8,
    a: u8,
    b: u8,
    c: u8,
}

fn base_tree() -> Tree {
    let mut tree = Tree::default();
    let others = [
        "/controller_epoch",
        "/delegation_token",
        "/delegation_token/token_changes",
        "/delegation_token/tokens",
        "/kafka-acl-changes",
        "/kafka-acl-extended-changes",
    ];
    let create = |path: &str| Op::Create { path: path.to_owned(), data: Bytes::new() };
    tree.apply(&PARENT_PATHS.into_iter().chain(others).map(create).collect::<Vec<_>>()).unwrap();
    tree
}

/// The multis that write the changes from `before` to `after`.
fn multis(tree: &Tree, before: &MetadataImage, after: &MetadataImage) -> Vec<Vec<Op>> {
    let shared =
        tree.iter().filter(|(path, _)| path.starts_with("/kafka-acl") || path.starts_with("/latest"));
    let versions: BTreeMap<_, _> = shared.map(|(path, znode)| (path.to_owned(), znode.version)).collect();
    let (broker_id, controller_epoch) = WRITER;
    let writer = ops::Writer {
        broker_id,
        controller_epoch,
        epoch_version: 0,
        versions: &versions,
        deletion: ops::Deletion::Complete,
    };
    ops::ops(&MetadataDelta::between(before.clone(), after.clone()), &writer)
}

/// Does what the controller's store does: it corrects a multi until ZooKeeper takes it.
fn send(tree: &mut Tree, mut multi: Vec<Op>) {
    while let Err((at, error)) = tree.apply(&multi) {
        let rejected_op = multi[at].clone();
        assert!(op::correct(&mut multi, at, error), "{error}: {rejected_op:?}");
    }
}

fn loaded(tree: &Tree) -> MetadataImage {
    let loaded = load::load(tree, &mut |name| panic!("{name} has an id"));
    assert_eq!(loaded.unreadable, []);
    loaded.image
}

#[track_caller]
fn assert_same(left: &MetadataImage, right: &MetadataImage) {
    assert_eq!(left.cluster, right.cluster);
    assert_eq!(left.topics, right.topics);
    assert_eq!(left.configs, right.configs);
    assert_eq!(left.quotas, right.quotas);
    assert!(left.same_metadata(right), "{left:?}\n{right:?}");
}

/// The data of all znodes but notifications. What stays without content after a deletion is left out: folders, and
/// configurations of deleted topics or without any key.
fn content(tree: &Tree) -> BTreeMap<&str, &Bytes> {
    let is_shown = |path: &str, data: &[u8]| match ZnodeKind::of(path) {
        ZnodeKind::ConfigChange | ZnodeKind::AclChange | ZnodeKind::DelegationTokenChange => false,
        ZnodeKind::ProducerIdBlock => false,
        ZnodeKind::Config(entity) => {
            let of_deleted_topic = matches!(entity, ConfigEntity::Resource(resource)
                if resource.kind == resource_type::TOPIC && tree.get(&TopicZnode::path(&resource.name)).is_none());
            !of_deleted_topic && !ConfigZnode::decode(data).unwrap().0.is_empty()
        }
        _ => !data.is_empty(),
    };
    let shown = tree.iter().filter(|(path, znode)| is_shown(path, &znode.data));
    shown.map(|(path, znode)| (path, &znode.data)).collect()
}

/// The image of a broker after it got the requests.
fn received(mut view: MetadataImage, broker: i32, requests: &[ControlRequest]) -> MetadataImage {
    for request in requests {
        let records = match request {
            ControlRequest::UpdateMetadata(request) => decode::update_metadata(&view, broker, request),
            ControlRequest::LeaderAndIsr(_) | ControlRequest::StopReplica(_) => continue,
        };
        let mut delta = MetadataDelta::new(view);
        delta.replay_all(&records).unwrap();
        view = delta.after().clone();
    }
    view
}

/// Checks that the roles of replicas are those in the image.
fn check_roles(image: &MetadataImage, requests: &[ControlRequest]) {
    for request in requests {
        let ControlRequest::LeaderAndIsr(request) = request else { continue };
        for topic in &request.topic_states {
            for state in &topic.partition_states {
                let partition = image.topics.partition(topic.topic_id, state.partition_index).unwrap();
                let directories = partition.directories.clone();
                assert_eq!(PartitionRegistration { directories, ..decode::role(state) }, *partition);
            }
        }
    }
}

impl World {
    fn new() -> Self {
        Self { tree: base_tree(), image: MetadataImage::empty(), last_id: 0, views: BTreeMap::new() }
    }

    /// Tells the brokers what has changed since `before`. One that has restarted knows nothing.
    fn tell(&mut self, before: &MetadataImage) {
        let delta = MetadataDelta::between(before.clone(), self.image.clone());
        let (controller_id, controller_epoch) = WRITER;
        let sender = plan::Sender { controller_id, controller_epoch, listener: "IN" };
        let mut views = BTreeMap::new();
        for broker in self.image.cluster.brokers.values() {
            let known = self.views.remove(&broker.id).filter(|(epoch, _)| *epoch == broker.epoch);
            let view = known.map(|(_, view)| view).unwrap_or_default();
            let everything = plan::everything(&self.image, sender, broker.id);
            let missed_changes = received(view.clone(), broker.id, &everything);
            let requests = plan::plan(&delta, sender, broker.id, &[]);
            check_roles(&self.image, &requests);
            let view = received(view, broker.id, &requests);
            assert_same(&view, &seen_by(&self.image, broker.id));
            assert_same(&view, &missed_changes);
            assert_same(&view, &received(view.clone(), broker.id, &everything));
            views.insert(broker.id, (broker.epoch, view));
        }
        self.views = views;
    }

    fn new_id(&mut self) -> Uuid {
        self.last_id += 1;
        Uuid::from_u64_pair(7, self.last_id)
    }

    /// The controller decides, dies after `cut` operations, and the next one goes on.
    fn decide(&mut self, actions: &[Action], cut: usize) {
        let mut delta = MetadataDelta::new(self.image.clone());
        for action in actions {
            let records = self.records(delta.after(), *action);
            delta.replay_all(&records).unwrap();
        }
        let after = delta.after().clone();
        let all: Vec<Op> = multis(&self.tree, &self.image, &after).into_iter().flatten().collect();
        for op in all.into_iter().take(cut) {
            send(&mut self.tree, vec![op]);
        }
        let found = loaded(&self.tree);
        for topic in found.topics.iter() {
            for partition in topic.partitions.values() {
                assert!(partition.isr.iter().all(|id| partition.replicas.contains(id)), "{partition:?}");
            }
        }
        for multi in multis(&self.tree, &found, &after) {
            send(&mut self.tree, multi);
        }
        self.image = after;
    }

    /// Somebody else writes, and the controller looks.
    fn observe(&mut self, action: Action) {
        let Action { kind, a, b, c } = action;
        let read = match kind % 4 {
            0 => {
                let (path, id) = (BrokerZnode::path((a % 3).into()), a % 3);
                let _ = self.tree.apply(&[Op::Delete { path: path.clone(), version: None }]);
                if b % 3 > 0 {
                    self.tree.apply(&[Op::Create { path, data: broker(id, c).encode() }]).unwrap();
                }
                "/brokers/ids"
            }
            1 => {
                let path = TopicZnode::path(&format!("auto-{}", a % 3));
                let old = self.tree.get(&path).map(|znode| TopicZnode::decode(&znode.data).unwrap());
                let exists = old.is_some();
                if !exists {
                    let config = ConfigZnode(vec![("key.0".to_owned(), b.to_string())]);
                    let path = format!("/config/topics/auto-{}", a % 3);
                    send(&mut self.tree, vec![Op::Set { path, data: config.encode(), version: None }]);
                }
                let mut topic =
                    old.unwrap_or_else(|| TopicZnode { topic_id: Some(self.new_id()), ..Default::default() });
                let next = topic.partitions.len() as i32;
                topic.partitions.insert(next, Assignment { replicas: vec![1, 2], ..Default::default() });
                let data = topic.encode();
                let op = match exists {
                    true => Op::Set { path: path.clone(), data, version: None },
                    false => Op::Create { path: path.clone(), data },
                };
                self.tree.apply(&[op]).unwrap();
                self.look(vec![path]);
                "/brokers/topics"
            }
            _ => {
                let entities =
                    ["users/ann", "clients/<default>", "brokers/1", "brokers/<default>", "ips/10.0.0.1"];
                let entity_path = entities[usize::from(a) % entities.len()].to_owned();
                let value = if kind % 4 == 2 { f64::from(b) } else { 0.5 };
                let key = ["producer_byte_rate", "request_percentage"][usize::from(kind % 4 == 3)];
                let config = ConfigZnode(vec![(key.to_owned(), quota_text(key, value))]);
                let path = format!("/config/{entity_path}");
                send(
                    &mut self.tree,
                    vec![
                        Op::Set { path, data: config.encode(), version: None },
                        Op::CreateSequential {
                            path: ConfigChange::PATH.to_owned(),
                            data: ConfigChange { entity_path }.encode(),
                        },
                    ],
                );
                "/config/changes"
            }
        };
        let children = diff::children(&self.image, read, &self.tree.children(read));
        self.replay(&children.records);
        self.look(children.read);
    }

    fn replay(&mut self, records: &[Record]) {
        let mut delta = MetadataDelta::new(self.image.clone());
        delta.replay_all(records).unwrap();
        self.image = delta.after().clone();
    }

    /// Reads the paths, and what their data leads to.
    fn look(&mut self, mut read: Vec<String>) {
        while let Some(path) = read.pop() {
            let found = diff::data(&self.image, &path, self.tree.get(&path), &mut |_| panic!("has an id"));
            let found = found.unwrap();
            self.replay(&found.records);
            read.extend(found.read);
        }
    }

    /// The records of one decision.
    fn records(&mut self, image: &MetadataImage, Action { kind, a, b, c }: Action) -> Vec<Record> {
        match kind % 10 {
            0 => create_topic(image, self.new_id(), a % 4, b % 3 + 1),
            1 => {
                let topic = image.topics.iter().nth((a % 4).into());
                topic.map(|topic| RemoveTopicRecord { topic_id: topic.id }.into()).into_iter().collect()
            }
            2..=4 => change_partition(&self.image, image, a, b, c),
            5 => {
                let resource = match a % 5 {
                    0 => ConfigResource::cluster_default(),
                    1 => ConfigResource::broker((b % 3).into()),
                    _ => match image.topics.iter().nth((b % 4).into()) {
                        Some(topic) => ConfigResource::topic(topic.name.as_str()),
                        None => return Vec::new(),
                    },
                };
                let (resource_type, resource_name) = (resource.kind, resource.name);
                let (name, value) = (format!("key.{}", c % 2), (c > 100).then(|| c.to_string()));
                vec![ConfigRecord { resource_type, resource_name, name, value }.into()]
            }
            6 => quota(a, b, c),
            7 => {
                let credential = (1 + (b % 2) as i8, format!("u{}", a % 2));
                if image.scram.contains_key(&credential) && c % 2 == 0 {
                    let (mechanism, name) = credential;
                    return vec![RemoveUserScramCredentialRecord { name, mechanism }.into()];
                }
                let bytes = Bytes::from(vec![c; 5]);
                let (mechanism, name) = credential;
                let (salt, stored_key, server_key) = (bytes.clone(), bytes.clone(), bytes);
                vec![
                    UserScramCredentialRecord {
                        name,
                        mechanism,
                        salt,
                        stored_key,
                        server_key,
                        iterations: 4096,
                    }
                    .into(),
                ]
            }
            8 => {
                let name = format!("r{}", a % 2);
                let pattern = ResourcePattern {
                    resource_type: 2 + (a % 6) as i8,
                    pattern_type: 3 + (b % 2) as i8,
                    name,
                };
                let (principal, host) = (format!("User:{}", c % 3), "*".to_owned());
                let acl = AclEntry { principal, permission_type: 3, host, operation: 2 + (c % 4) as i8 };
                let acl = acl.to_record(&pattern);
                match image.acls.contains_key(&acl.id) {
                    true => vec![RemoveAccessControlEntryRecord { id: acl.id }.into()],
                    false => vec![acl.into()],
                }
            }
            _ => {
                let token_id = format!("token-{}", a % 3);
                let next_producer_id = image.next_producer_id + 1000;
                let ids = ProducerIdsRecord { broker_id: 1, broker_epoch: 5, next_producer_id };
                if image.tokens.contains_key(&token_id) && b % 2 == 0 {
                    return vec![ids.into(), RemoveDelegationTokenRecord { token_id }.into()];
                }
                let (owner, requester) = ("User:ann".to_owned(), "User:b b".to_owned());
                let expiration_timestamp = c.into();
                let token = DelegationTokenRecord {
                    owner,
                    requester,
                    token_id,
                    expiration_timestamp,
                    ..Default::default()
                };
                vec![ids.into(), token.into()]
            }
        }
    }
}

fn broker(id: u8, port: u8) -> BrokerZnode {
    let end = |name: &str, security_protocol| Endpoint {
        name: name.to_owned(),
        host: format!("b{id}"),
        port: 9000 + u16::from(port),
        security_protocol,
    };
    let rack = port.is_multiple_of(2).then(|| "r".to_owned());
    BrokerZnode {
        listeners: vec![end("IN", 3), end("OUT", 0)],
        features: Vec::new(),
        rack,
        jmx_port: -1,
        timestamp_ms: 1,
    }
}

fn create_topic(image: &MetadataImage, topic_id: Uuid, name: u8, partitions: u8) -> Vec<Record> {
    let name = format!("topic-{name}");
    if image.topics.by_name(&name).is_some() {
        return Vec::new();
    }
    let partition = |partition_id: u8| {
        let partition = PartitionRegistration {
            replicas: vec![1, 2, 3],
            directories: vec![directory::MIGRATING; 3],
            isr: vec![1, 2],
            leader: 1,
            ..Default::default()
        };
        Record::Partition(partition.to_record(topic_id, partition_id.into(), 0))
    };
    let topic = TopicRecord { name, topic_id }.into();
    std::iter::once(topic).chain((0..partitions).map(partition)).collect()
}

/// An election, a new ISR, or the begin or the end of a reassignment. One decision never has both.
fn change_partition(committed: &MetadataImage, image: &MetadataImage, a: u8, b: u8, c: u8) -> Vec<Record> {
    let Some(topic) = image.topics.iter().nth((a % 5).into()) else { return Vec::new() };
    let Some((id, old)) = topic.partitions.iter().nth((a / 5 % 3).into()) else { return Vec::new() };
    if committed.topics.partition(topic.id, *id).is_some_and(|committed| committed.replicas != old.replicas) {
        return Vec::new();
    }
    let mut change =
        PartitionChangeRecord { partition_id: *id, topic_id: topic.id, ..PartitionChangeRecord::default() };
    match b % 4 {
        0 => change.leader = old.isr.get(usize::from(c % 3)).copied().unwrap_or(-1),
        1 => {
            change.leader = old.replicas[0];
            change.isr = Some(vec![old.replicas[0]]);
            change.leader_recovery_state = (c % 2) as i8;
        }
        _ if old.adding_replicas.is_empty() => {
            let added = i32::from(c % 3) + 10;
            if old.replicas.contains(&added) {
                return Vec::new();
            }
            change.replicas = Some([vec![added], old.replicas.clone()].concat());
            change.adding_replicas = Some(vec![added]);
            change.removing_replicas = Some(old.replicas.clone());
            change.leader = old.leader;
        }
        _ => {
            let target = old.adding_replicas.clone();
            change.leader = target[0];
            change.isr = Some(target.clone());
            change.replicas = Some(target);
            change.adding_replicas = Some(Vec::new());
            change.removing_replicas = Some(Vec::new());
        }
    }
    vec![change.into()]
}

fn quota(a: u8, b: u8, c: u8) -> Vec<Record> {
    let part = |entity_type: &str, name: u8| QuotaEntity {
        entity_type: entity_type.to_owned(),
        entity_name: (name > 0).then(|| format!("u{}", name - 1)),
    };
    let entity = match a % 4 {
        0 => vec![part("user", b % 3)],
        1 => vec![part("client-id", b % 3)],
        2 => vec![part("user", b % 3), part("client-id", b / 3 % 3)],
        _ => vec![part("ip", b % 3)],
    };
    let key = if a % 4 == 3 {
        "connection_creation_rate"
    } else {
        ["producer_byte_rate", "request_percentage"][usize::from(c % 2)]
    };
    vec![
        ClientQuotaRecord { entity, key: key.to_owned(), value: c.into(), remove: c.is_multiple_of(3) }
            .into(),
    ]
}

fn action() -> impl Strategy<Value = Action> {
    any::<(u8, u8, u8, u8)>().prop_map(|(kind, a, b, c)| Action { kind, a, b, c })
}

#[test]
fn reassignment_completes_after_an_interruption_at_any_zookeeper_write() {
    let [create, reassign] = [0, 2].map(|kind| Action { kind, a: 0, b: 2, c: 0 });
    for cut in 0..8 {
        let mut world = World::new();
        world.decide(&[create], 0);
        world.decide(&[reassign], cut);
        world.decide(&[reassign], cut);
        assert_eq!(world.image.topics.iter().next().unwrap().partition(0).unwrap().replicas, [10]);
        assert_same(&loaded(&world.tree), &world.image);
    }
}

#[test]
fn topic_can_be_deleted_and_recreated_in_one_metadata_update() {
    let mut world = World::new();
    let [create, delete] = [0, 1].map(|kind| Action { kind, a: 0, b: 0, c: 0 });
    // Broker 1 has replicas, broker 0 has none.
    [0, 1].into_iter().for_each(|a| world.observe(Action { kind: 0, a, b: 1, c: 0 }));
    world.tell(&MetadataImage::empty());
    for actions in [&[create][..], &[delete, create]] {
        let before = world.image.clone();
        world.decide(actions, 0);
        world.tell(&before);
    }
}

proptest! {
    #[test]
    fn metadata_image_matches_the_znodes_after_random_changes(
        steps in proptest::collection::vec((any::<bool>(), proptest::collection::vec(action(), 1..4), 0..8usize), 1..14)
    ) {
        let mut world = World::new();
        for (is_outside, actions, cut) in steps {
            let before = world.image.clone();
            match is_outside {
                true => actions.iter().for_each(|action| world.observe(*action)),
                false => world.decide(&actions, cut),
            }
            assert_same(&loaded(&world.tree), &world.image);
            world.tell(&before);
        }

        // The same image, written at once into an empty ZooKeeper with the same brokers.
        let mut fresh = base_tree();
        for (path, znode) in world.tree.iter().filter(|(path, _)| path.starts_with("/brokers/ids/")) {
            fresh.put(path, znode.clone());
        }
        for multi in multis(&fresh, &loaded(&fresh), &world.image) {
            send(&mut fresh, multi);
        }
        assert_same(&loaded(&fresh), &world.image);
        prop_assert_eq!(content(&fresh), content(&world.tree));
    }
}

/// Otherwise a crash between two multis leaves changes that no broker reads.
#[test]
fn each_multi_of_a_large_quota_change_has_its_own_notifications() {
    let mut delta = MetadataDelta::new(MetadataImage::default());
    for number in 0..1000 {
        let entity = QuotaEntity {
            entity_type: ["user", "client-id"][number % 2].to_owned(),
            entity_name: Some(format!("{number:01000}")),
        };
        let key = "producer_byte_rate".to_owned();
        let record = ClientQuotaRecord { entity: vec![entity], key, value: 1024.0, remove: false };
        delta.replay_all(&[record.into()]).unwrap();
    }

    let multis = multis(&base_tree(), delta.before(), delta.after());
    assert!(multis.len() > 1);
    for multi in multis {
        let writes = multi.iter().filter(|op| matches!(op, Op::Create { .. })).count();
        let notifications = multi.iter().filter(|op| matches!(op, Op::CreateSequential { .. })).count();
        assert_eq!(writes, notifications);
    }
}
