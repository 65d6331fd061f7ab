//! The changes that a broker writes itself in ZooKeeper mode: configurations, quotas, SCRAM credentials and
//! delegation tokens.
//!
//! ```text
//!   read the znodes ─▶ decide on them ─▶ write them, if nobody has changed them ─▶ the broker observes them
//!         ▲                                      │ conflict
//!         └──────────────────────────────────────┘
//! ```
//!
//! The broker always reads the znodes before it decides. Its cached copy may lack another broker's recent
//! change, and one znode holds all keys of an entity, so a write based on that copy could undo the other
//! change.
//!
//! As in Apache Kafka, each write also checks the version of `/controller`, so that a KRaft controller that
//! takes over the cluster misses no change.

use std::collections::BTreeMap;

use metadata::change_log::{self, Author};
use metadata::image::{ConfigResource, QuotaEntity};
use metadata::zookeeper::znode::{ConfigEntity, ControllerZnode, ZnodeKind};
use metadata::zookeeper::{Op, Znode, damage, diff, ops};
use metadata::{MetadataDelta, MetadataImage};
use protocol::records::Record;
use uuid::Uuid;
use zookeeper::client::{Client, Error};

use super::configs;
use crate::decide::quota_entity;
use crate::event::Request;
use crate::store::zookeeper::LEVEL;
use crate::store::zookeeper::session::writer::{WriteError, write_unless_changed};

const CONFLICT: &str = "the change conflicts with the current metadata";

/// The znodes that a request may change.
pub(crate) fn paths(request: &Request) -> Vec<String> {
    let resource =
        |kind: i8, name: &str| ConfigEntity::Resource(ConfigResource { kind, name: name.to_owned() });
    let user =
        |name: &str| ConfigEntity::Client(QuotaEntity::new(vec![("user".to_owned(), Some(name.to_owned()))]));

    let entities: Vec<ConfigEntity> = match request {
        Request::AlterConfigs(request) => {
            request.resources.iter().map(|r| resource(r.resource_type, &r.resource_name)).collect()
        }
        Request::IncrementalAlterConfigs(request) => {
            request.resources.iter().map(|r| resource(r.resource_type, &r.resource_name)).collect()
        }
        Request::AlterClientQuotas(request) => {
            request.entries.iter().map(|entry| ConfigEntity::Client(quota_entity(entry))).collect()
        }
        Request::AlterUserScramCredentials(request) => {
            let deleted = request.deletions.iter().map(|deletion| user(&deletion.name));
            deleted.chain(request.upsertions.iter().map(|upsertion| user(&upsertion.name))).collect()
        }
        _ => Vec::new(),
    };
    entities.iter().filter_map(ConfigEntity::path).collect()
}

/// Reads the znodes at `paths`, calls the decision function on their current state, and writes the resulting
/// changes to ZooKeeper. Returns the response, and the paths of the affected znodes.
///
/// # Errors
/// ZooKeeper does not respond, there is no controller, or another writer has changed one of the znodes
/// concurrently.
pub(super) async fn change<T>(
    client: &Client,
    mut image: MetadataImage,
    paths: &[String],
    author: &Author,
    decide: impl Fn(&MetadataImage) -> (Vec<Record>, T),
) -> Result<(T, Vec<String>), WriteError> {
    // Bring the broker's image up to date with the znodes that the request may change.
    let read = configs::read(client.clone(), paths.to_vec()).await?;
    // Set the metadata version, which the decision needs. The broker's image has none, because control
    // requests do not carry one.
    image.features.finalized_metadata_version = Some(LEVEL);
    let mut delta = MetadataDelta::new(image);
    for (path, znode) in &read {
        let records = match (diff::data(delta.after(), path, znode.as_ref(), &mut |_| Uuid::nil()), znode) {
            (Ok(found), _) => found.records,
            // Losing a credential or a quota deletes nothing, so setting it again may repair the znode.
            (Err(_), Some(znode))
                if matches!(ZnodeKind::of(path), ZnodeKind::Config(ConfigEntity::Client(_))) =>
            {
                damage::substitute(delta.after(), path, znode)
            }
            // The keys that the change does not name would fall back to their defaults, such as the
            // retention.
            (Err(error), _) => {
                tracing::error!(
                    "Refusing to overwrite the znode {path}, which must be corrected first: {error}"
                );
                return Err(Error::BadArguments("the stored configuration cannot be read").into());
            }
        };
        delta.replay_all(&records).map_err(|_| Error::BadArguments(CONFLICT))?;
    }

    let image = delta.after().clone();
    let (records, response) = decide(&image);
    if records.is_empty() {
        return Ok((response, paths.to_vec()));
    }

    let mut delta = MetadataDelta::new(image);
    if let Err(error) = delta.replay_all(&records) {
        tracing::error!(%error, "A change by the controller conflicts with the current metadata");
        return Err(Error::BadArguments(CONFLICT).into());
    }

    check_missing_topic_configs(&delta, &read)?;

    // Make every operation conditional on the version that was read.
    let controller = ControllerZnode::PATH.to_owned();
    let version = client.get_data(&controller).await?.1.version;
    let read: BTreeMap<String, Option<Znode>> = read.into_iter().collect();
    let mut paths = paths.to_vec();
    for mut multi in multis(&delta) {
        for op in &mut multi {
            // If the operation writes a delegation token's znode, add its path to the affected paths. The
            // caller could not list it in advance, because the token's id is known only after the request has
            // been processed.
            if matches!(ZnodeKind::of(op.path()), ZnodeKind::DelegationToken(_)) {
                paths.push(op.path().to_owned());
            }
            *op = match std::mem::replace(op, Op::Check { path: controller.clone(), version }) {
                // The multi contains a check of the version of `/controller_epoch`. A broker does not know
                // the expected version, so replace that operation with a check of the version of
                // `/controller`.
                Op::Check { .. } => Op::Check { path: controller.clone(), version },
                op => conditional(op, &read),
            };
        }
        write_unless_changed(client, multi).await?;
    }

    author.log(change_log::definitions(&delta));
    Ok((response, paths))
}

/// Refuses to create a topic's missing znode with values that say nothing about its cleanup, such as a
/// reassignment's throttle. The default retention would then delete records without anybody having chosen it.
fn check_missing_topic_configs(delta: &MetadataDelta, read: &[(String, Option<Znode>)]) -> Result<(), Error> {
    for (path, _) in read.iter().filter(|(_, znode)| znode.is_none()) {
        let Some(topic) = path.strip_prefix("/config/topics/") else { continue };
        let values = delta.after().configs.of(&ConfigResource::topic(topic));
        if !values.is_empty()
            && !values.contains_key("cleanup.policy")
            && !values.contains_key("retention.ms")
        {
            tracing::error!(
                "The znode {path} is missing. Restore it, or set the topic's cleanup.policy or retention.ms"
            );
            return Err(Error::BadArguments("the stored configuration is missing"));
        }
    }
    Ok(())
}

fn multis(delta: &MetadataDelta) -> Vec<Vec<Op>> {
    let writer = ops::Writer {
        broker_id: -1,
        controller_epoch: -1,
        epoch_version: 0,
        versions: &BTreeMap::new(),
        deletion: ops::Deletion::Begin,
    };
    ops::ops(delta, &writer)
}

/// Makes an operation succeed only if the znode is unchanged since it was read.
fn conditional(op: Op, read: &BTreeMap<String, Option<Znode>>) -> Op {
    let known = read.get(op.path()).cloned();
    match (op, known) {
        (Op::Create { path, data } | Op::Set { path, data, .. }, Some(Some(znode))) => {
            Op::Set { path, data, version: Some(znode.version) }
        }
        (Op::Create { path, data } | Op::Set { path, data, .. }, Some(None)) => Op::Create { path, data },
        (Op::Delete { path, .. }, Some(Some(znode))) => Op::Delete { path, version: Some(znode.version) },
        (op, _) => op,
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;
    use std::sync::Arc;
    use std::time::Duration;

    use ::zookeeper::{Config, Service};
    use metadata::zookeeper::znode::ConfigZnode;
    use protocol::records::ConfigRecord;
    use zookeeper::client::CreateMode;

    use super::*;
    use crate::store::zookeeper::session::Ensemble;
    use crate::zookeeper::broker::{Known, ZkBroker};

    fn set(name: &str, value: i32) -> Vec<Record> {
        let resource = ConfigResource { kind: 4, name: "1".to_owned() };
        vec![
            ConfigRecord {
                resource_type: resource.kind,
                resource_name: resource.name,
                name: name.to_owned(),
                value: Some(value.to_string()),
            }
            .into(),
        ]
    }

    #[tokio::test]
    async fn concurrent_config_changes_from_two_brokers_are_both_kept() {
        let keys = [("clientPortAddress", "127.0.0.1"), ("clientPort", "0")];
        let keys = keys.map(|(key, value)| (key.to_owned(), value.to_owned()));
        let server = Service::start(Config::new(BTreeMap::from(keys)).unwrap()).await.unwrap();
        let connect = server.address().to_string();
        let tool = Client::connect(&connect).await.unwrap();
        let ephemeral = CreateMode::Ephemeral;
        tool.create(ControllerZnode::PATH, b"{}", ephemeral).await.unwrap();
        let member = async || {
            let ensemble = Ensemble::open(connect.clone(), Duration::from_secs(5));
            ZkBroker::connect(ensemble, Duration::from_secs(5)).await.unwrap()
        };
        let known: Known = Arc::new(MetadataImage::empty);
        let paths = ["/config/brokers/1".to_owned()];
        let write = async |member: &ZkBroker, key: &str| {
            for value in 0..20 {
                member.change(&known, &paths, &Author::External, |_| (set(key, value), ())).await.unwrap();
            }
        };
        let (first, second) = (member().await, member().await);
        tokio::join!(write(&first, "a"), write(&second, "b"));
        let (data, _) = tool.get_data(&paths[0]).await.unwrap();
        let mut config = ConfigZnode::decode(&data).unwrap().0;
        config.sort();
        assert_eq!(config, [("a", "19"), ("b", "19")].map(|(key, value)| (key.to_owned(), value.to_owned())));
    }
}
