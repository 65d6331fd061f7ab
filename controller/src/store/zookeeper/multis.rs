//! Translates metadata changes into ZooKeeper multi requests.

use std::collections::BTreeMap;
use std::sync::Arc;

use metadata::MetadataDelta;
use metadata::image::TopicImage;
use metadata::zookeeper::znode::ZnodeKind;
use metadata::zookeeper::{Op, Tree, Znode, ops};

use crate::store::AppendError;

/// The maximum size of one operation. ZooKeeper closes the connection at 1 MiB (`jute.maxbuffer`).
const MAX_OP_BYTES: usize = 1_000_000;

/// Builds the multis for one controller epoch.
#[derive(Clone, Debug)]
pub(super) struct MultiBuilder {
    pub(super) broker_id: i32,
    /// The controller epoch.
    pub(super) epoch: i32,
    /// The version of `/controller_epoch`, which every multi checks. The next election increments it.
    pub(super) epoch_version: i32,
    /// The last known versions of the znodes that brokers write too: ACLs and the producer id block. The
    /// controller's writes to them are conditional on these versions.
    versions: Arc<BTreeMap<String, i32>>,
}

impl MultiBuilder {
    /// Creates the builder for a controller that has won an election and read `tree`.
    pub(super) fn new(broker_id: i32, epoch: i32, epoch_version: i32, tree: &Tree) -> Self {
        let shared = tree.iter().filter(|(path, _)| is_shared(path));
        let versions = shared.map(|(path, znode)| (path.to_owned(), znode.version)).collect();
        Self { broker_id, epoch, epoch_version, versions: Arc::new(versions) }
    }

    /// Records the version of a znode that was read.
    pub(super) fn record_version(&mut self, path: &str, znode: Option<&Znode>) {
        if is_shared(path) {
            self.set_version(path, znode.map(|znode| znode.version));
        }
    }

    /// Builds the multis that write `deltas`. Also updates the known znode versions as if these multis had
    /// already succeeded, so that the next write can be built before ZooKeeper responds.
    pub(super) fn multis(&mut self, deltas: &[MetadataDelta]) -> Result<Vec<Vec<Op>>, AppendError> {
        let mut multis = Vec::new();
        for delta in deltas {
            let new = ops::ops(delta, &self.writer());
            if new.iter().flatten().any(|op| op.size() > MAX_OP_BYTES) {
                return Err(AppendError::TooLarge);
            }

            new.iter().flatten().for_each(|op| self.record_write(op));
            multis.extend(new);
        }
        Ok(multis)
    }

    /// Packs independent operations into multis.
    pub(super) fn multis_of(&self, list: Vec<Op>) -> Vec<Vec<Op>> {
        ops::multis(list, &self.writer())
    }

    /// The multis that delete the znodes of deleted topics, once all their replicas are gone.
    pub(super) fn delete_topics(&self, topics: &[Arc<TopicImage>]) -> Vec<Vec<Op>> {
        ops::delete_topics(topics, &self.writer())
    }

    fn writer(&self) -> ops::Writer<'_> {
        ops::Writer {
            broker_id: self.broker_id,
            controller_epoch: self.epoch,
            epoch_version: self.epoch_version,
            versions: &self.versions,
            deletion: ops::Deletion::Begin,
        }
    }

    fn record_write(&mut self, op: &Op) {
        let version = match op {
            Op::Create { .. } => Some(0),
            Op::Set { version, .. } => version.map(|version| version + 1),
            Op::Delete { .. } => None,
            Op::Check { .. } | Op::CreateSequential { .. } => return,
        };
        if is_shared(op.path()) {
            self.set_version(op.path(), version);
        }
    }

    fn set_version(&mut self, path: &str, version: Option<i32>) {
        if self.versions.get(path).copied() == version {
            return;
        }

        let versions = Arc::make_mut(&mut self.versions);
        match version {
            Some(version) => drop(versions.insert(path.to_owned(), version)),
            None => drop(versions.remove(path)),
        }
    }
}

/// Whether brokers write the znode too.
fn is_shared(path: &str) -> bool {
    matches!(ZnodeKind::of(path), ZnodeKind::Acls(_) | ZnodeKind::ProducerIdBlock)
}
