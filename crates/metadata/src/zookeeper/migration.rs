//! Converts a cluster's metadata from ZooKeeper to KRaft mode. All brokers are stopped during the migration.
//!
//! Invariant: the same znodes always produce the same records, because each controller of the new quorum
//! reads ZooKeeper on its own to bootstrap its log.

mod configs;

use std::collections::BTreeMap;

use protocol::features::{METADATA_VERSION, MetadataVersion};
use protocol::records::{
    ConfigRecord, FeatureLevelRecord, PartitionChangeRecord, Record, RemoveTopicRecord,
    UnregisterBrokerRecord,
};
use uuid::Uuid;

use self::configs::Converted;
pub use self::configs::TIMESTAMP_LIMIT;
use super::load::load;
use super::tree::Tree;
use super::znode::{ZnodeError, ZnodeKind};
use crate::delta::MetadataDelta;
use crate::image::MetadataImage;
use crate::partition::NO_LEADER;
use crate::snapshot;

/// The initial `metadata.version` of the migrated cluster: 3.9-IV0, as after a migration with Apache Kafka
/// 3.9. An administrator can upgrade it later.
pub const LEVEL: MetadataVersion = MetadataVersion(21);

/// The migrated metadata, and a report of what was dropped or changed.
#[derive(Clone, Debug)]
pub struct Migrated {
    /// The migrated metadata. Its `metadata.version` is [`LEVEL`], and it has no broker registrations.
    pub image: MetadataImage,
    /// Topics that were not migrated because they were marked for deletion.
    pub deleted: Vec<String>,
    /// Properties that were not migrated because their values are encrypted. Each entry has the form
    /// `broker 1: key`.
    pub encrypted: Vec<String>,
    /// Properties that were not migrated because they do not exist in KRaft mode, each with the number of
    /// topics or brokers that had set it.
    pub retired: BTreeMap<String, usize>,
    /// One message for each value that had to be changed or dropped for KRaft mode.
    pub adapted: Vec<String>,
}

impl Migrated {
    /// Returns the records that bootstrap the KRaft metadata log.
    pub fn records(&self) -> Vec<Record> {
        snapshot::records(&self.image)
    }
}

/// Derives an id from the name of an existing topic that has no id in ZooKeeper, so that all nodes compute
/// the same id. A topic lacks an id if it never had one (as with an `inter.broker.protocol.version` below
/// 2.8), or if an old tool has dropped the id.
pub fn derived_topic_id(name: &str) -> Uuid {
    Uuid::new_v5(&Uuid::nil(), name.as_bytes())
}

/// Returns whether `id` is the [`derived_topic_id`] of `name`. A changed topic id normally means that the
/// topic was recreated, but a change to the derived id does not.
pub fn is_derived_topic_id(name: &str, id: Uuid) -> bool {
    // Check the UUID version first, to avoid computing a hash for other ids.
    id.get_version() == Some(uuid::Version::Sha1) && id == derived_topic_id(name)
}

/// Converts the metadata in `tree` to a KRaft metadata image, and reports what was dropped or changed.
///
/// Every migrated partition starts without a leader. The KRaft controller later elects the first broker in
/// the ISR to come online.
///
/// # Errors
/// Returns the path and error of each unreadable znode, because skipping these znodes would lose data.
pub fn to_kraft(tree: &Tree) -> Result<Migrated, Vec<(String, ZnodeError)>> {
    let loaded = load(tree, &mut derived_topic_id);
    if !loaded.unreadable.is_empty() {
        return Err(loaded.unreadable);
    }

    let (deleted, encrypted) = (to_be_deleted(tree, &loaded.image), encrypted(&loaded.image));
    let Converted { records: configs, retired, adapted } = configs::convert(&loaded.image, tree);

    let mut records = vec![level(METADATA_VERSION, LEVEL.0)];
    records.extend(loaded.image.features.levels.keys().map(|name| level(name, 0)));
    let brokers = loaded.image.cluster.brokers.values();
    records
        .extend(brokers.map(|broker| {
            UnregisterBrokerRecord { broker_id: broker.id, broker_epoch: broker.epoch }.into()
        }));
    records.extend(configs.into_iter().map(Record::from));
    records.extend(deleted.iter().map(|(_, topic_id)| RemoveTopicRecord { topic_id: *topic_id }.into()));
    records.extend(encrypted.iter().cloned().map(Record::from));

    let mut delta = MetadataDelta::new(loaded.image);
    let contradiction = |error| vec![("/".to_owned(), ZnodeError::contradiction(error))];
    delta.replay_all(&records).map_err(contradiction)?;
    let leaderless = without_leaders(delta.after());
    delta.replay_all(&leaderless).map_err(contradiction)?;

    Ok(Migrated {
        image: delta.after().clone(),
        deleted: deleted.into_iter().map(|(name, _)| name).collect(),
        encrypted: encrypted
            .iter()
            .map(|key| format!("broker {}: {}", key.resource_name, key.name))
            .collect(),
        retired,
        adapted,
    })
}

fn level(name: &str, feature_level: i16) -> Record {
    FeatureLevelRecord { name: name.to_owned(), feature_level }.into()
}

fn to_be_deleted(tree: &Tree, image: &MetadataImage) -> Vec<(String, Uuid)> {
    let requested = tree.iter().filter_map(|(path, _)| match ZnodeKind::of(path) {
        ZnodeKind::DeleteTopic(name) => Some((image.topics.by_name(&name)?.id, name)),
        _ => None,
    });
    requested.map(|(id, name)| (name, id)).collect()
}

/// Returns the records that remove the passwords encrypted with `password.encoder.secret`, because KRaft mode
/// expects passwords in plain text.
fn encrypted(image: &MetadataImage) -> Vec<ConfigRecord> {
    let values = image
        .configs
        .resources
        .iter()
        .flat_map(|(resource, keys)| keys.iter().map(move |(name, value)| (resource, name, value)));
    let encrypted = values.filter(|(_, _, value)| value.contains("encryptedPassword:"));
    let removed = encrypted.map(|(resource, name, _)| ConfigRecord {
        resource_type: resource.kind,
        resource_name: resource.name.clone(),
        name: name.clone(),
        value: None,
    });
    removed.collect()
}

/// Returns the records that make every partition leaderless, as a controller does when a leader goes offline.
fn without_leaders(image: &MetadataImage) -> Vec<Record> {
    let partitions = image.topics.iter().flat_map(|topic| {
        topic.partitions.iter().map(move |(partition_id, partition)| (topic.id, *partition_id, partition))
    });
    // Include partitions without a state znode, so that the change raises their epochs from -1 to 0.
    let changed = partitions.filter(|(_, _, state)| state.leader != NO_LEADER || state.partition_epoch < 0);
    let change = |(topic_id, partition_id, _)| {
        let change = PartitionChangeRecord { topic_id, partition_id, ..PartitionChangeRecord::default() };
        PartitionChangeRecord { leader: NO_LEADER, ..change }.into()
    };
    changed.map(change).collect()
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::*;
    use crate::image::ConfigResource;
    use crate::partition::LeaderRecoveryState;
    use crate::zookeeper::Znode;
    use crate::zookeeper::znode::{Assignment, ConfigZnode, PartitionStateZnode, TopicZnode};

    fn topic(topic_id: Option<Uuid>, partitions: i32) -> Bytes {
        let assignment = Assignment { replicas: vec![1, 2], ..Assignment::default() };
        let partitions = (0..partitions).map(|partition| (partition, assignment.clone()));
        TopicZnode { topic_id, partitions: partitions.collect::<BTreeMap<_, _>>() }.encode()
    }

    fn tree() -> Tree {
        let mut tree = Tree::default();
        let mut put =
            |path: &str, data: Bytes, version| tree.put(path, Znode { data, version, czxid: 1, mzxid: 1 });
        let config = |key: &str, value: &str| ConfigZnode(vec![(key.to_owned(), value.to_owned())]).encode();
        put("/admin/delete_topics/gone", Bytes::new(), 0);
        put("/brokers/topics/gone", topic(Some(Uuid::from_u128(1 << 70)), 1), 0);
        put("/brokers/topics/old", topic(None, 1), 0);
        put("/brokers/topics/t", topic(Some(Uuid::from_u128(2 << 70)), 2), 0);
        let state = PartitionStateZnode {
            leader: 2,
            leader_epoch: 7,
            controller_epoch: 3,
            isr: vec![2],
            leader_recovery_state: LeaderRecoveryState::Recovered,
        };
        put("/brokers/topics/t/partitions/0/state", state.encode(), 9);
        put("/config/brokers/1", config("listener.name.a.ssl.key.password", "salt:x,encryptedPassword:y"), 0);
        put("/config/topics/gone", config("retention.ms", "1"), 0);
        put("/config/topics/old", ConfigZnode::default().encode(), 0);
        put("/config/topics/t", config("retention.ms", "2"), 0);
        tree
    }

    #[test]
    fn migrated_partitions_have_no_leader() {
        let migrated = to_kraft(&tree()).unwrap();
        let image = &migrated.image;
        let partition = |id| {
            let partition = image.topics.by_name("t").unwrap().partition(id).unwrap();
            (partition.leader, partition.leader_epoch, partition.partition_epoch, partition.isr.clone())
        };
        assert_eq!(partition(0), (NO_LEADER, 8, 10, vec![2]));
        assert_eq!(partition(1), (NO_LEADER, 0, 0, vec![1, 2]), "no controller has seen this partition");
        assert!(image.topics.by_name("old").is_some());
        assert_eq!(image.configs.value(&ConfigResource::topic("t"), "retention.ms"), Some("2"));
        assert_eq!(migrated.deleted, ["gone"]);
        assert_eq!(migrated.encrypted, ["broker 1: listener.name.a.ssl.key.password"]);
        assert_eq!((image.topics.iter().count(), image.configs.resources.len()), (2, 2));
    }

    #[test]
    fn topic_properties_that_kraft_lacks_are_converted_or_dropped() {
        let mut tree = tree();
        let keys = [
            ("message.format.version", "2.8"),
            ("message.timestamp.before.max.ms", "5"),
            ("message.timestamp.difference.max.ms", "7"),
            ("retention.ms", "2"),
        ];
        let config = ConfigZnode(keys.map(|(key, value)| (key.to_owned(), value.to_owned())).to_vec());
        tree.put("/config/topics/t", Znode { data: config.encode(), ..Znode::default() });
        let migrated = to_kraft(&tree).unwrap();
        let config = migrated.image.configs.of(&ConfigResource::topic("t"));
        let config: Vec<_> = config.iter().map(|(key, value)| (key.as_str(), value.as_str())).collect();
        assert_eq!(
            config,
            [
                ("message.timestamp.after.max.ms", "7"),
                ("message.timestamp.before.max.ms", "5"),
                ("retention.ms", "2")
            ]
        );
        assert_eq!(migrated.retired.into_values().collect::<Vec<_>>(), [1, 1]);
    }

    /// A value below KRaft's minimum is raised to that minimum, and a value that cannot be parsed is dropped.
    #[test]
    fn migration_adapts_config_values_that_kraft_rejects() {
        let mut tree = tree();
        let mut put = |path: &str, keys: &[(&str, &str)]| {
            let keys = keys.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned()));
            tree.put(path, Znode { data: ConfigZnode(keys.collect()).encode(), ..Znode::default() });
        };
        put("/config/topics/t", &[("retention.ms", "long"), ("segment.bytes", " 10000")]);
        put("/config/topics/old", &[("segment.bytes", "1048577")]);
        put(
            "/config/brokers/<default>",
            &[("log.message.timestamp.difference.max.ms", "7"), ("log.segment.bytes", "14"), ("plugin", "x")],
        );
        let migrated = to_kraft(&tree).unwrap();
        let config = |resource| {
            let config = migrated.image.configs.of(&resource);
            config.iter().map(|(key, value)| format!("{key}={value}")).collect::<Vec<_>>()
        };
        assert_eq!(config(ConfigResource::topic("t")), ["retention.ms=-1", "segment.bytes=1048576"]);
        assert_eq!(config(ConfigResource::topic("old")), ["segment.bytes=1048577"]);
        assert_eq!(
            config(ConfigResource::cluster_default()),
            [
                "log.message.timestamp.after.max.ms=7",
                "log.message.timestamp.before.max.ms=7",
                "log.segment.bytes=1048576",
                "plugin=x"
            ]
        );
        let [replaced, raised, of_brokers] = &migrated.adapted[..] else { panic!("{:?}", migrated.adapted) };
        assert!(replaced.starts_with(r#"retention.ms of topic t is set to "-1""#), "{replaced}");
        assert!(raised.starts_with("segment.bytes of topic t is raised from 10000 to 1048576"), "{raised}");
        assert!(of_brokers.starts_with("log.segment.bytes of all brokers is raised"), "{of_brokers}");
    }

    #[test]
    fn migrating_the_same_znodes_always_produces_the_same_records() {
        let records = to_kraft(&tree()).unwrap().records();
        assert_eq!(records[0], level(METADATA_VERSION, LEVEL.0));
        assert_eq!(records, to_kraft(&tree()).unwrap().records());
        let mut delta = MetadataDelta::new(MetadataImage::empty());
        delta.replay_all(&records).unwrap();
        assert!(delta.after().same_metadata(&to_kraft(&tree()).unwrap().image));
    }

    #[test]
    fn unreadable_znode_fails_the_migration() {
        let mut tree = tree();
        tree.put("/brokers/topics/bad", Znode { data: Bytes::from_static(b"{"), ..Znode::default() });
        assert_eq!(to_kraft(&tree).unwrap_err()[0].0, "/brokers/topics/bad");
    }

    #[test]
    fn topic_with_a_missing_or_invalid_retention_keeps_all_records() {
        let mut tree = tree();
        let invalid = ConfigZnode(vec![("retention.ms".to_owned(), "forever".to_owned())]);
        tree.put("/config/topics/t", Znode { data: invalid.encode(), ..Znode::default() });
        tree.put("/brokers/topics/bare", Znode { data: topic(None, 1), ..Znode::default() });

        let Migrated { image, adapted, .. } = to_kraft(&tree).unwrap();
        assert_eq!(image.configs.value(&ConfigResource::topic("t"), "retention.ms"), Some("-1"));
        assert_eq!(image.configs.value(&ConfigResource::topic("bare"), "cleanup.policy"), Some(""));

        let unclean = "unclean.leader.election.enable";
        assert_eq!(image.configs.value(&ConfigResource::topic("bare"), unclean), Some("false"));
        let reported: Vec<_> = adapted.iter().filter_map(|sentence| sentence.split(' ').next()).collect();
        assert_eq!(
            reported,
            ["retention.ms", "cleanup.policy", unclean, "log.message.timestamp.after.max.ms"]
        );
    }
}
