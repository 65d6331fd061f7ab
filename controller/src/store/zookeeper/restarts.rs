//! Finds brokers that have restarted while there was no active controller.
//!
//! A restarted broker may have lost acknowledged records, so the active controller removes it from the ISRs
//! when it sees the broker register again. If there was no controller at that time, the next controller has
//! to detect the restart afterwards. The sign is a broker registration that is newer than a partition state
//! with that broker in its ISR.

use std::collections::BTreeMap;

use metadata::MetadataImage;
use metadata::zookeeper::Tree;
use metadata::zookeeper::znode::PartitionStateZnode;
use uuid::Uuid;

use crate::event::Event;

/// Returns an event for each broker that has restarted without a controller noticing. The event lists the
/// partitions whose ISR the broker must leave.
///
/// If all live members of an ISR have restarted, one of them stays in the ISR, preferably the last leader.
/// That broker may have lost records, so it checks which replica has the most records before it acts as the
/// leader.
pub(super) fn unnoticed(image: &MetadataImage, tree: &Tree) -> Vec<Event> {
    let mut restarted: BTreeMap<i32, Vec<(Uuid, i32)>> = BTreeMap::new();
    for topic in image.topics.iter() {
        for (id, partition) in &topic.partitions {
            let Some(state) = tree.get(&PartitionStateZnode::path(&topic.name, *id)) else { continue };

            // A broker has restarted if it registered after the partition state was last written. The broker
            // epoch is the zxid of its registration, so the two zxids can be compared directly.
            let has_restarted =
                |member: &i32| image.cluster.broker(*member).is_some_and(|broker| broker.epoch > state.mzxid);
            let (newer, older): (Vec<i32>, Vec<i32>) =
                partition.isr.iter().partition(|member| has_restarted(member));

            // If the ISR has a live member that has not restarted, remove all restarted members from the ISR.
            // Otherwise keep one restarted member, so that the partition can have a leader.
            let has_intact_member = older.iter().any(|member| image.cluster.broker(*member).is_some());
            let preferred = newer.iter().find(|member| **member == partition.leader).or(newer.first());
            let survivor = if has_intact_member { None } else { preferred };
            for member in &newer {
                if Some(member) != survivor {
                    restarted.entry(*member).or_default().push((topic.id, *id));
                }
            }
        }
    }

    let event = |(broker, replicas)| Event::RestartedUnnoticed { broker, replicas };
    restarted.into_iter().map(event).collect()
}

#[cfg(test)]
mod tests {
    use metadata::zookeeper::{Op, load};

    use super::*;

    /// Three brokers and a partition with all of them in sync. Those in `after` have registered after the
    /// state was written.
    fn found(after: &[i32]) -> Vec<Event> {
        let mut tree = Tree::default();
        let mut put = |path: &str, data: &str| {
            let data = data.to_owned().into();
            tree.apply(&[Op::Create { path: path.to_owned(), data }]).unwrap();
        };
        for parent in ["/brokers", "/brokers/ids", "/brokers/topics"] {
            put(parent, "");
        }
        let broker = r#"{"version":5,"jmx_port":-1,"endpoints":["PLAINTEXT://h:1"]}"#;
        let register = |put: &mut dyn FnMut(&str, &str), ids: &mut dyn Iterator<Item = i32>| {
            ids.for_each(|id| put(&format!("/brokers/ids/{id}"), broker));
        };
        register(&mut put, &mut (1..=3).filter(|id| !after.contains(id)));
        put(
            "/brokers/topics/t",
            r#"{"version":3,"topic_id":"mD3fYz1uR2CqVtXk0bEoPw","partitions":{"0":[1,2,3]}}"#,
        );
        put("/brokers/topics/t/partitions", "");
        put("/brokers/topics/t/partitions/0", "");
        let state = r#"{"version":1,"leader":1,"leader_epoch":0,"controller_epoch":1,"isr":[1,2,3]}"#;
        put("/brokers/topics/t/partitions/0/state", state);
        register(&mut put, &mut after.iter().copied());
        unnoticed(&load::load(&tree, &mut |_| Uuid::nil()).image, &tree)
    }

    /// An ISR member has restarted if its registration is newer than the partition's state znode.
    #[test]
    fn broker_restart_is_detected_from_its_registration_zxid() {
        assert_eq!(found(&[]), []);
        let who = |after: &[i32]| -> Vec<i32> {
            let found = found(after);
            let broker = |event: &Event| match event {
                Event::RestartedUnnoticed { broker, .. } => *broker,
                other => panic!("{other:?}"),
            };
            found.iter().map(broker).collect()
        };
        assert_eq!(who(&[1, 3]), [1, 3]);
        assert_eq!(who(&[1, 2, 3]), [2, 3], "nobody is better, so the leader stays");
    }
}
