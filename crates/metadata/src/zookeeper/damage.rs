//! Safe substitute values that are used in place of an unreadable znode until an operator repairs it.
//!
//! Invariant: a substitute deletes no data, and grants no access that the znode may have been meant to deny.
//! Substitutes exist only in memory. The controller and the brokers reread the znode every
//! [`REREAD_INTERVAL`].

use std::collections::BTreeMap;
use std::time::Duration;

use protocol::records::{PartitionRecord, ProducerIdsRecord, Record};

use super::tree::Znode;
use super::znode::{AclsZnode, ConfigEntity, ConfigZnode, ZnodeKind};
use super::{client_config, diff};
use crate::image::{ConfigResource, MetadataImage};
use crate::partition::NO_LEADER;

/// How often unreadable znodes are polled. Polling is needed because a manual repair creates no change
/// notification.
pub const REREAD_INTERVAL: Duration = Duration::from_secs(2);

/// Returns the records to replay for a znode that [`diff::data`] has rejected.
pub fn substitute(image: &MetadataImage, path: &str, znode: &Znode) -> Vec<Record> {
    match ZnodeKind::of(path) {
        ZnodeKind::PartitionState(topic, partition) => {
            Vec::from_iter(offline_partition(image, &topic, partition, znode.version))
        }
        ZnodeKind::Config(ConfigEntity::Resource(resource)) => config(image, &resource, &znode.data),
        ZnodeKind::Config(ConfigEntity::Client(entity)) => {
            client_config::diff(image, &entity, &ConfigZnode::readable_part(&znode.data))
        }
        ZnodeKind::Acls(pattern) => diff::acls(image, &pattern, &AclsZnode::strictest_reading(&znode.data)),
        ZnodeKind::DelegationToken(id) => diff::token(image, id, None).unwrap_or_default(),
        ZnodeKind::ProducerIdBlock if image.next_producer_id == i64::MAX => Vec::new(),
        // Stop producer id allocation by setting the next id to the maximum. Restarting at 0 would reuse ids,
        // and the new producers' records would be dropped as duplicates.
        ZnodeKind::ProducerIdBlock => {
            vec![ProducerIdsRecord { broker_id: -1, broker_epoch: -1, next_producer_id: i64::MAX }.into()]
        }
        // Keep whatever the image already has for these znodes, if anything.
        ZnodeKind::Topic(_) | ZnodeKind::Broker(_) | ZnodeKind::Feature => Vec::new(),
        // These znodes are not represented in the image.
        ZnodeKind::Controller
        | ZnodeKind::ControllerEpoch
        | ZnodeKind::ClusterId
        | ZnodeKind::ConfigChange
        | ZnodeKind::DeleteTopic(_)
        | ZnodeKind::ReassignPartitions
        | ZnodeKind::PreferredElection
        | ZnodeKind::IsrChange
        | ZnodeKind::LogDirEvent
        | ZnodeKind::AclChange
        | ZnodeKind::DelegationTokenChange
        | ZnodeKind::Other => Vec::new(),
    }
}

/// Returns the substitute records for an unreadable topic or broker config. The values in the image are kept,
/// and any values that can still be read from `data` are applied on top. Unclean leader election is disabled
/// unless the resulting config explicitly enables it.
pub fn config(image: &MetadataImage, resource: &ConfigResource, data: &[u8]) -> Vec<Record> {
    let mut values = BTreeMap::from([("unclean.leader.election.enable".to_owned(), "false".to_owned())]);
    values.extend(image.configs.of(resource));
    values.extend(ConfigZnode::readable_part(data).0);
    diff::config(image, resource, &ConfigZnode(values.into_iter().collect()))
}

/// Returns a record that takes a partition offline (no leader, empty ISR) because its state znode is
/// unreadable. Otherwise the partition would look like a new one, in which any replica can be elected. Leader
/// epoch -1 lets brokers accept the real state once the znode is repaired.
fn offline_partition(
    image: &MetadataImage,
    topic: &str,
    partition: i32,
    partition_epoch: i32,
) -> Option<Record> {
    let topic = image.topics.by_name(topic)?;
    let outdated = topic.partition(partition).filter(|known| known.partition_epoch != partition_epoch)?;
    let assigned = outdated.to_record(topic.id, partition, 0);
    Some(
        PartitionRecord { isr: Vec::new(), leader: NO_LEADER, leader_epoch: -1, partition_epoch, ..assigned }
            .into(),
    )
}

#[cfg(test)]
mod tests {
    use uuid::Uuid;

    use super::*;
    use crate::MetadataDelta;

    /// Reads the versions of a znode in order. The last one must be unreadable.
    fn after(path: &str, versions: &[&str]) -> MetadataImage {
        let mut delta = MetadataDelta::new(MetadataImage::empty());
        for (version, data) in (1..).zip(versions) {
            let znode = Znode { data: data.as_bytes().to_vec().into(), version, ..Znode::default() };
            let read = diff::data(delta.after(), path, Some(&znode), &mut |_| Uuid::nil());
            assert_eq!(read.is_err(), version as usize == versions.len(), "{data}");

            let records = read.map_or_else(|_| substitute(delta.after(), path, &znode), |read| read.records);
            delta.replay_all(&records).unwrap();
        }
        delta.after().clone()
    }

    /// The principals that are allowed something (`+`), and those that are denied everything (`-`).
    fn acls_after(data: &str) -> Vec<String> {
        let image = after("/kafka-acl/Topic/t", &[data]);
        let mut acls =
            Vec::from_iter(image.acls.values().map(|acl| match (acl.permission_type, acl.operation) {
                (2, 2) => format!("-{}", acl.principal),
                _ => format!("+{}", acl.principal),
            }));
        acls.sort();
        acls
    }

    #[test]
    fn unreadable_acl_list_denies_everybody() {
        for data in
            ["", r#"{"version":1,"acls":["#, r#"{"version":1,"acls":7}"#, r#"{"version":2,"acls":[]}"#]
        {
            assert_eq!(acls_after(data), ["-User:*"], "{data}");
        }
    }

    #[test]
    fn unreadable_acl_entry_allows_nothing_and_denies_all_that_it_could_mean() {
        let entry = |principal, permission, operation| {
            format!(
                r#"{{"principal":"{principal}","permissionType":"{permission}","operation":"{operation}","host":"*"}}"#
            )
        };
        let beside_ann = |other: String| {
            acls_after(&format!(r#"{{"version":1,"acls":[{},{other}]}}"#, entry("User:ann", "ALLOW", "READ")))
        };

        assert_eq!(beside_ann(entry("User:bob", "Allow", "Reed")), ["+User:ann"]);
        assert_eq!(beside_ann(entry("User:bob", "Denny", "Read")), ["+User:ann", "-User:bob"]);
        assert_eq!(beside_ann(entry("bob", "Deny", "Read")), ["+User:ann", "-User:*"]);
    }

    #[test]
    fn credential_works_only_while_it_can_be_read() {
        let credential = r#""SCRAM-SHA-256":"salt=YQ==,stored_key=YQ==,server_key=YQ==,iterations=4096""#;
        let correct = format!(r#"{{"version":1,"config":{{{credential}}}}}"#);
        let unquoted = format!(r#"{{"version":1,"config":{{{credential},"producer_byte_rate":5}}}}"#);

        assert_eq!(after("/config/users/ann", &[&correct, &unquoted]).scram.len(), 1);
        assert_eq!(after("/config/users/ann", &[&correct, &correct[1..]]).scram.len(), 0);
    }

    #[test]
    fn unreadable_config_keeps_its_known_values_and_disables_unclean_elections() {
        for data in ["", "{", "[]", r#"{"version":1}"#, r#"{"version":1,"config":{"log.retention.ms":5}}"#] {
            let image = after("/config/brokers/1", &[r#"{"config":{"log.retention.ms":"-1"}}"#, data]);
            let value = |key| image.configs.value(&ConfigResource::broker(1), key);
            assert_eq!(
                ["log.retention.ms", "unclean.leader.election.enable"].map(value),
                ["-1", "false"].map(Some)
            );
        }
    }

    #[test]
    fn unreadable_producer_id_block_leaves_no_ids_to_allocate() {
        for data in ["", "{"] {
            assert_eq!(after("/latest_producer_id_block", &[data]).next_producer_id, i64::MAX);
        }
    }

    #[test]
    fn topic_without_a_config_znode_gets_no_unclean_election() {
        let mut tree = super::super::Tree::default();
        tree.put(
            "/brokers/topics/t",
            Znode { data: r#"{"partitions":{"0":[1]}}"#.into(), ..Znode::default() },
        );

        let image = super::super::load::load(&tree, &mut |_| Uuid::max()).image;
        assert_eq!(
            image.configs.value(&ConfigResource::topic("t"), "unclean.leader.election.enable"),
            Some("false")
        );
    }
}
