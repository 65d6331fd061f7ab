//! The metadata as a tree: folders with names, and files with a text. The names and texts are those of Apache
//! Kafka's shell.

use std::sync::Arc;

use jiff::Timestamp;
use metadata::image::{BrokerRegistration, ConfigResource, QuotaEntity, TopicImage, resource_type};
use metadata::partition::LeaderRecoveryState;
use metadata::{MetadataImage, PartitionRegistration};
use protocol::acl::{Operation, PatternType, Permission, ResourceType};
use protocol::base64_id;
use protocol::records::{
    AccessControlEntryRecord, DelegationTokenRecord, RegisterControllerRecord, UserScramCredentialRecord,
};
use uuid::Uuid;

use crate::java::numbers::double;

/// A file or a folder.
pub(super) enum Node<'a> {
    /// A file with its text.
    File(String),
    /// A folder. What is in it is made when somebody looks.
    Dir(Vec<Child<'a>>),
    /// Only a name. Apache Kafka's shell has some, too.
    Nothing,
}

/// Something in a folder, with its name.
pub(super) type Child<'a> = (String, Box<dyn Fn() -> Node<'a> + 'a>);

fn child<'a>(name: impl Into<String>, node: impl Fn() -> Node<'a> + 'a) -> Child<'a> {
    (name.into(), Box::new(node))
}

fn file<'a>(name: impl Into<String>, text: impl Fn() -> String + 'a) -> Child<'a> {
    child(name, move || Node::File(text()))
}

fn dir<'a>(children: impl IntoIterator<Item = Child<'a>>) -> Node<'a> {
    let mut children: Vec<Child<'a>> = children.into_iter().collect();
    children.sort_by(|(a, _), (b, _)| a.cmp(b));
    Node::Dir(children)
}

/// The root of the tree.
pub(super) fn root(image: &MetadataImage) -> Node<'_> {
    let local = || {
        dir([file("version", || crate::KAFKA_VERSION.to_owned()), file("commitId", || COMMIT_ID.to_owned())])
    };
    dir([child("local", local), child("image", || all(image))])
}

/// The commit of Apache Kafka 4.4.0, as its tools print it.
const COMMIT_ID: &str = "1156b2752aaa28ea";

fn all(image: &MetadataImage) -> Node<'_> {
    dir([
        child("acls", || {
            let acls = || image.acls.iter().map(|(id, entry)| file(base64_id(*id), || acl(entry)));
            dir([child("byId", move || dir(acls()))])
        }),
        child("clientQuotas", || {
            dir(image.quotas.iter().map(|(entity, quotas)| {
                let quotas = || quotas.iter().map(|(key, value)| file(key, || double(*value)));
                match quota_entity(entity) {
                    // The defaults of all users and clients have no name.
                    name if name.is_empty() => child(name, || Node::Nothing),
                    name => child(name, move || dir(quotas())),
                }
            }))
        }),
        child("cluster", || cluster(image)),
        child("configs", || {
            dir(image.configs.resources.iter().map(|(resource, keys)| {
                let keys = || keys.iter().map(|(key, value)| file(key, || value.clone()));
                child(config_resource(resource), move || dir(keys()))
            }))
        }),
        child("delegationToken", || dir(image.tokens.iter().map(|(id, record)| file(id, || token(record))))),
        child("features", || features(image)),
        child("producerIds", || dir([file("nextProducerId", || image.next_producer_id.to_string())])),
        file("provenance", || provenance(image)),
        child("scram", || dir([scram(image, 1, "SCRAM-SHA-256"), scram(image, 2, "SCRAM-SHA-512")])),
        child("topics", || {
            let by = |name: fn(&TopicImage) -> String| {
                dir(image.topics.iter().map(|one| child(name(one), || topic(one))))
            };
            dir([
                child("byId", move || by(|topic| base64_id(topic.id))),
                child("byName", move || by(|topic| topic.name.to_string())),
            ])
        }),
    ])
}

fn cluster(image: &MetadataImage) -> Node<'_> {
    dir([
        child("brokers", || {
            dir(image.cluster.brokers.iter().map(|(id, found)| file(id.to_string(), || broker(found))))
        }),
        child("controllers", || {
            let all = image.cluster.controllers.iter();
            dir(all.map(|(id, found)| file(id.to_string(), || controller(found))))
        }),
    ])
}

fn features(image: &MetadataImage) -> Node<'_> {
    let version = image.features.metadata_version();
    let finalized = image.features.levels.iter();
    let finalized = finalized.map(|(name, level)| file(format!("finalized_{name}"), || level.to_string()));
    dir(finalized.chain([
        file("metadataVersion", move || format!("Optional[{}]", version.name().unwrap_or("UNKNOWN"))),
        child("zkMigrationState", || Node::Nothing),
    ]))
}

fn provenance(image: &MetadataImage) -> String {
    let last = image.provenance;
    let time = Timestamp::from_millisecond(last.last_timestamp_ms).unwrap_or_default();
    let time = time.strftime("%Y-%m-%dT%H:%M:%S%.fZ[UTC]");
    format!("offset {}, epoch {}, time {time}", last.last_offset, last.last_epoch)
}

fn scram<'a>(image: &'a MetadataImage, mechanism: i8, name: &str) -> Child<'a> {
    let users = move || {
        let own = image.scram.iter().filter(move |((of, _), _)| *of == mechanism);
        own.map(|((_, user), found)| file(user, || credential(found)))
    };
    child(name, move || dir(users()))
}

fn topic(topic: &Arc<TopicImage>) -> Node<'_> {
    let partitions = topic.partitions.iter().map(|(id, found)| file(id.to_string(), || partition(found)));
    dir(partitions.chain([file("name", || topic.name.to_string()), file("id", || base64_id(topic.id))]))
}

/// Something as Java prints a list.
fn list(all: impl IntoIterator<Item = impl ToString>) -> String {
    let all: Vec<String> = all.into_iter().map(|one| one.to_string()).collect();
    format!("[{}]", all.join(", "))
}

fn ids(all: &[Uuid]) -> String {
    list(all.iter().map(|id| base64_id(*id)))
}

fn partition(found: &PartitionRegistration) -> String {
    let state = match found.leader_recovery_state {
        LeaderRecoveryState::Recovered => "RECOVERED",
        LeaderRecoveryState::Recovering => "RECOVERING",
    };
    format!(
        "PartitionRegistration(replicas={}, directories={}, isr={}, removingReplicas={}, addingReplicas={}, elr={}, \
         lastKnownElr={}, leader={}, leaderRecoveryState={state}, leaderEpoch={}, partitionEpoch={})",
        list(&found.replicas),
        ids(&found.directories),
        list(&found.isr),
        list(&found.removing_replicas),
        list(&found.adding_replicas),
        list(&found.elr),
        list(&found.last_known_elr),
        found.leader,
        found.leader_epoch,
        found.partition_epoch
    )
}

/// The names of the protocols of listeners, by their numbers.
const PROTOCOLS: [&str; 4] = ["PLAINTEXT", "SSL", "SASL_PLAINTEXT", "SASL_SSL"];

fn endpoint(name: &str, protocol: i16, host: &str, port: u16) -> String {
    let protocol = usize::try_from(protocol).ok().and_then(|at| PROTOCOLS.get(at)).unwrap_or(&"null");
    format!("Endpoint(listenerName='{name}', securityProtocol={protocol}, host='{host}', port={port})")
}

fn range(name: &str, min: i16, max: i16) -> String {
    if min == max { format!("{name}: {min}") } else { format!("{name}: {min}-{max}") }
}

/// Texts in the order of their names, with commas between them.
fn sorted(mut texts: Vec<String>) -> String {
    texts.sort_unstable();
    texts.join(", ")
}

fn broker(found: &BrokerRegistration) -> String {
    let listeners = found.listeners.iter();
    let listeners = listeners.map(|one| endpoint(&one.name, one.security_protocol, &one.host, one.port));
    let features = found.features.iter().map(|feature| range(&feature.name, feature.min, feature.max));
    let rack = found.rack.as_ref();
    // Without a cordon, the text is that of Apache Kafka 4.1.
    let cordoned = found.cordoned_directories.as_deref().filter(|cordoned| !cordoned.is_empty());
    let cordoned = cordoned.map(|all| format!(", cordonedDirectories={}", ids(all))).unwrap_or_default();
    format!(
        "BrokerRegistration(id={}, epoch={}, incarnationId={}, listeners=[{}], supportedFeatures={{{}}}, rack={}, fenced={}, \
         inControlledShutdown={}, isMigratingZkBroker={}, directories={}{cordoned})",
        found.id,
        found.epoch,
        base64_id(found.incarnation_id),
        sorted(listeners.collect()),
        sorted(features.collect()),
        rack.map_or_else(|| "Optional.empty".to_owned(), |rack| format!("Optional[{rack}]")),
        found.fenced,
        found.in_controlled_shutdown,
        found.is_migrating_zk_broker,
        ids(&found.directories)
    )
}

fn controller(found: &RegisterControllerRecord) -> String {
    let listeners = found.end_points.iter();
    let listeners = listeners.map(|one| endpoint(&one.name, one.security_protocol, &one.host, one.port));
    let features = found.features.iter();
    let features = features.map(|one| range(&one.name, one.min_supported_version, one.max_supported_version));
    format!(
        "ControllerRegistration(id={}, incarnationId={}, zkMigrationReady={}, listeners=[{}], supportedFeatures={{{}}})",
        found.controller_id,
        base64_id(found.incarnation_id),
        found.zk_migration_ready,
        sorted(listeners.collect()),
        sorted(features.collect())
    )
}

fn acl(found: &AccessControlEntryRecord) -> String {
    format!(
        "StandardAcl(resourceType={}, resourceName={}, patternType={}, principal={}, host={}, operation={}, \
         permissionType={})",
        ResourceType::from_code(found.resource_type).map_or("UNKNOWN", ResourceType::constant),
        found.resource_name,
        PatternType::from_code(found.pattern_type).map_or("UNKNOWN", PatternType::constant),
        found.principal,
        found.host,
        Operation::from_code(found.operation).map_or("UNKNOWN", Operation::constant),
        Permission::from_code(found.permission_type).map_or("UNKNOWN", Permission::constant),
    )
}

/// The name of a quota, such as `clientId(app)_user(ann)`.
fn quota_entity(entity: &QuotaEntity) -> String {
    let escape = |name: &str| name.replace('\\', "\\\\").replace('(', "\\(").replace(')', "\\)");
    let parts = [("client-id", "clientId"), ("ip", "ip"), ("user", "user")];
    let parts = parts.iter().filter_map(|(kind, label)| {
        let (_, name) = entity.parts().iter().find(|(known, _)| known == kind)?;
        Some(format!("{label}({})", escape(name.as_deref()?)))
    });
    parts.collect::<Vec<_>>().join("_")
}

fn config_resource(resource: &ConfigResource) -> String {
    let kind = match resource.kind {
        resource_type::TOPIC => "TOPIC",
        resource_type::BROKER => "BROKER",
        resource_type::BROKER_LOGGER => "BROKER_LOGGER",
        resource_type::CLIENT_METRICS => "CLIENT_METRICS",
        resource_type::GROUP => "GROUP",
        _ => "UNKNOWN",
    };
    if resource.name.is_empty() { kind.to_owned() } else { format!("{kind}:{}", resource.name) }
}

fn credential(found: &UserScramCredentialRecord) -> String {
    let hex = |bytes: &[u8]| hex::encode(bytes);
    format!(
        "ScramCredentialData(salt={}, storedKey={}, serverKey={}, iterations={})",
        hex(&found.salt),
        hex(&found.stored_key),
        hex(&found.server_key),
        found.iterations
    )
}

/// The parentheses are those of Apache Kafka.
fn token(found: &DelegationTokenRecord) -> String {
    format!(
        "DelegationTokenDatatokenId={}(owner={}(tokenRequester={}(renewers={}, issueTimestamp={}, maxTimestamp={}), \
         expiryTimestamp={}",
        found.token_id,
        found.owner,
        found.requester,
        found.renewers.join(" "),
        found.issue_timestamp,
        found.max_timestamp,
        found.expiration_timestamp
    )
}
