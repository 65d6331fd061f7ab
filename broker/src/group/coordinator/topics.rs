//! Keeps what the coordinator knows of topics up to date ([`topic_identity`](super::super::topic_identity)). In ZooKeeper
//! mode, it reads there when they were created, and whether they are deleted.

use std::sync::{Arc, Weak};
use std::time::Duration;

use metadata::delta::MetadataDelta;
use metadata::image::MetadataImage;
use metadata::zookeeper::Znode;
use metadata::zookeeper::znode::TopicZnode;
use tokio::sync::mpsc;

use crate::clock;
use crate::told_metadata::ZnodeReader;

use super::super::OFFSETS_TOPIC;
use super::GroupCoordinator;

/// How long a change of the metadata waits until ZooKeeper has told when its new topics were created.
const ZOOKEEPER_PATIENCE: Duration = Duration::from_secs(5);

impl GroupCoordinator {
    /// The metadata is about to change. This must be complete before a shard is loaded because of the change.
    pub(crate) async fn metadata_coming(
        self: &Arc<Self>,
        delta: &MetadataDelta,
        image: Arc<MetadataImage>,
        zookeeper: Option<Arc<dyn ZnodeReader>>,
    ) {
        let cluster = &self.shared.cluster;
        let undated = cluster.known.write().follow(delta, image, clock::now_ms());
        let Some(zookeeper) = zookeeper else { return };
        cluster.missing.get_or_init(|| {
            let (sender, names) = mpsc::unbounded_channel();
            tokio::spawn(look_for_missing(Arc::downgrade(self), zookeeper.clone(), names));
            sender
        });
        if undated.is_empty() {
            return;
        }
        let dated = tokio::spawn(date(Arc::downgrade(self), zookeeper, undated));
        if tokio::time::timeout(ZOOKEEPER_PATIENCE, dated).await.is_err() {
            tracing::warn!(
                "ZooKeeper has not told when the new topics were created. Until it does, groups may show the offsets of \
                 deleted topics with the same names"
            );
        }
    }

    /// The metadata has changed, and the API handlers see it already.
    pub(crate) fn metadata_changed(&self, delta: &MetadataDelta) {
        self.shared.cluster.note(delta);
    }
}

/// Reads when these topics were created.
async fn date(groups: Weak<GroupCoordinator>, zookeeper: Arc<dyn ZnodeReader>, names: Vec<Arc<str>>) {
    let znodes = zookeeper.read(names.iter().map(|name| TopicZnode::path(name)).collect()).await;
    let Some(groups) = groups.upgrade() else { return };
    for (name, (_, znode)) in names.iter().zip(znodes) {
        let Some(Znode { data, ctime, .. }) = znode else { continue };
        if let Ok(topic) = TopicZnode::decode(&data) {
            groups.shared.cluster.known.write().created(name, topic.topic_id, ctime);
        }
    }
}

/// Finds out whether the topics are deleted that have offsets and are not in the metadata.
async fn look_for_missing(
    groups: Weak<GroupCoordinator>,
    zookeeper: Arc<dyn ZnodeReader>,
    mut missing: mpsc::UnboundedReceiver<Vec<Arc<str>>>,
) {
    while let Some(names) = missing.recv().await {
        // The order to delete a topic goes after its znode, so it is read before.
        let paths =
            names.iter().flat_map(|name| [format!("/admin/delete_topics/{name}"), TopicZnode::path(name)]);
        let mut znodes = zookeeper.read(paths.chain([TopicZnode::path(OFFSETS_TOPIC)]).collect()).await;
        let Some(groups) = groups.upgrade() else { return };
        // A ZooKeeper that has lost everything has not deleted anything.
        if znodes.pop().is_none_or(|(_, offsets_topic)| offsets_topic.is_none()) {
            continue;
        }
        let mut has_news = false;
        for (name, [(_, order), (_, topic)]) in names.iter().zip(znodes.as_chunks().0) {
            if order.is_some() || topic.is_none() {
                has_news |= groups.shared.cluster.known.write().confirm_deleted(name);
            }
        }
        if has_news {
            groups.topics_deleted();
        }
    }
}
