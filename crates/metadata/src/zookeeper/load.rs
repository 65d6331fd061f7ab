//! Builds an image from all znodes, for a new controller or a migration.

use uuid::Uuid;

use super::tree::Tree;
use super::znode::{ConfigEntity, ZnodeError, ZnodeKind};
use super::{damage, diff};
use crate::delta::MetadataDelta;
use crate::image::{ConfigResource, MetadataImage};

/// The result of [`load`].
#[derive(Clone, Debug)]
pub struct Loaded {
    /// The loaded metadata. The image's `provenance` field is left empty.
    pub image: MetadataImage,
    /// The path and error of each unreadable znode. The image contains substitutes for these znodes (see
    /// [`damage`]).
    pub unreadable: Vec<(String, ZnodeError)>,
}

/// Builds the image from the znodes.
///
/// A topic created before Kafka 2.8 has no id, so `new_topic_id` is called with the topic's name to assign
/// one. The caller must write this id to ZooKeeper before sending it to any broker.
pub fn load(tree: &Tree, new_topic_id: &mut dyn FnMut(&str) -> Uuid) -> Loaded {
    let empty_image = MetadataImage::empty();
    let mut delta = MetadataDelta::new(MetadataImage::empty());
    let mut unreadable = Vec::new();
    for (path, znode) in tree.iter() {
        // Partition states and topic configs are only applied to a known topic, so compare them with the
        // image built so far. The topic's own znode sorts earlier and has already been loaded.
        let known = match ZnodeKind::of(path) {
            ZnodeKind::PartitionState(..) | ZnodeKind::Config(ConfigEntity::Resource(_)) => delta.after(),
            _ => &empty_image,
        };
        let mut records = match diff::data(known, path, Some(znode), new_topic_id) {
            Ok(difference) => difference.records,
            Err(error) => {
                unreadable.push((path.to_owned(), error));
                damage::substitute(known, path, znode)
            }
        };

        // Treat a topic's missing config znode like an unreadable one.
        if let (ZnodeKind::Topic(name), false) = (ZnodeKind::of(path), records.is_empty())
            && tree.get(&format!("/config/topics/{name}")).is_none()
        {
            records.extend(damage::config(&empty_image, &ConfigResource::topic(name), &[]));
        }

        if let Err(error) = delta.replay_all(&records) {
            unreadable.push((path.to_owned(), ZnodeError::contradiction(error)));
        }
    }

    Loaded { image: delta.after().clone(), unreadable }
}
