//! Converts a controller decision (a metadata delta) to ZooKeeper operations.
//!
//! A decision can span several multis (atomic ZooKeeper transactions), and the controller can crash between
//! them. The operations are ordered so that the next controller can resume from any point:
//!
//! 1. Topic deletions. The request in `/admin/delete_topics` is removed last, so an interrupted deletion is
//!    resumed. A crash may leave the topic's config behind. Such a config is ignored, and is overwritten if
//!    the topic is created again.
//! 2. Topic and broker configs, because a broker reads them when it creates a log.
//! 3. Topics and their assignments, followed by partition states. If replicas leave the ISR and the
//!    assignment together, the state is written first. A single decision either starts or completes a
//!    partition's reassignment, never both.
//! 4. Quotas, credentials, ACLs, delegation tokens and producer ids, which depend on nothing else.
//!
//! Each multi checks the version of `/controller_epoch`, which fences a controller that has been replaced.
//!
//! Brokers write their registrations themselves.

mod configs;
mod security;
mod topics;

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use imbl::ordmap::{DiffItem, OrdMap};

use super::op::Op;
use super::znode::{ControllerEpochZnode, ProducerIdBlockZnode};
use crate::delta::MetadataDelta;
use crate::image::TopicImage;

/// The maximum size of a multi, excluding notifications. ZooKeeper closes the connection if a request reaches
/// 1 MiB (`jute.maxbuffer`).
const MAX_MULTI_BYTES: usize = 512 * 1024;

/// The maximum number of topics that one multi deletes. The multi is resent for each znode that is already
/// missing.
const TOPICS_PER_MULTI: usize = 100;

/// The identity and settings of the controller that writes to ZooKeeper.
#[derive(Clone, Debug)]
pub struct Writer<'a> {
    /// The controller's broker id.
    pub broker_id: i32,
    /// The controller epoch, as stored in `/controller_epoch`.
    pub controller_epoch: i32,
    /// The znode version of `/controller_epoch` after this controller was elected.
    pub epoch_version: i32,
    /// The expected versions, by path, of the znodes that brokers also write: ACL lists and the producer id
    /// block. If such a znode is not in this map, it is written without a version check.
    pub versions: &'a BTreeMap<String, i32>,
    /// Whether the znodes of a deleted topic are removed immediately or later.
    pub deletion: Deletion,
}

/// When the znodes of a deleted topic are removed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Deletion {
    /// The znodes are removed immediately.
    Complete,
    /// The topic is only marked in `/admin/delete_topics`, because brokers still have replicas of it.
    /// [`delete_topics`] removes the znodes later.
    Begin,
}

/// Returns the multis that write the changes in `delta`, in the order in which they must be sent.
///
/// The image does not always show whether a znode exists. If ZooKeeper rejects a multi for this reason,
/// [`super::op::correct`] repairs the multi.
pub fn ops(delta: &MetadataDelta, writer: &Writer<'_>) -> Vec<Vec<Op>> {
    let mut ops = Ops { writer, list: Vec::new() };
    for deleted in delta.changes.topics_deleted.values() {
        match writer.deletion {
            Deletion::Complete => topics::delete(&deleted.0, &mut ops),
            Deletion::Begin => ops.create_parent(format!("/admin/delete_topics/{}", deleted.0.name)),
        }
    }

    configs::resources(delta, &mut ops);
    topics::write(delta, &mut ops);

    if delta.changes.quotas || delta.changes.scram {
        configs::clients(delta, &mut ops);
    }
    if delta.changes.acls {
        security::acls(delta, &mut ops);
    }
    if delta.changes.tokens {
        security::tokens(delta, &mut ops);
    }
    producer_ids(delta, &mut ops);

    ops.into_multis()
}

/// Returns the entries that were added, changed or removed. Subtrees that the two maps share are skipped, so
/// the cost is proportional to the change.
fn changed<'a, K: Ord, V: PartialEq>(
    before: &'a OrdMap<K, V>,
    after: &'a OrdMap<K, V>,
) -> impl Iterator<Item = (&'a K, &'a V)> {
    before.diff(after).map(|difference| match difference {
        DiffItem::Add(key, value)
        | DiffItem::Remove(key, value)
        | DiffItem::Update { new: (key, value), .. } => (key, value),
    })
}

fn producer_ids(delta: &MetadataDelta, ops: &mut Ops<'_>) {
    let (before, after) = (delta.before().next_producer_id, delta.after().next_producer_id);
    if before != after {
        // Limit the block size, which Apache Kafka stores in 32 bits. A metadata restore skips many producer
        // ids at once.
        let first = before.max(after.saturating_sub(i32::MAX.into()));
        let block = ProducerIdBlockZnode { broker_id: ops.writer.broker_id, first, last: after - 1 };
        ops.set(ProducerIdBlockZnode::PATH.to_owned(), block.encode());
    }
}

/// Returns the multis that delete the znodes of topics whose replicas are gone.
pub fn delete_topics(topics: &[Arc<TopicImage>], writer: &Writer<'_>) -> Vec<Vec<Op>> {
    let multis = topics.chunks(TOPICS_PER_MULTI).flat_map(|chunk| {
        let mut ops = Ops { writer, list: Vec::new() };
        chunk.iter().for_each(|topic| topics::delete(topic, &mut ops));
        ops.into_multis()
    });
    multis.collect()
}

/// Packs the operations in `list` into multis, preserving their order.
pub fn multis(list: Vec<Op>, writer: &Writer<'_>) -> Vec<Vec<Op>> {
    Ops { writer, list }.into_multis()
}

/// Collects operations before they are packed into multis.
struct Ops<'a> {
    writer: &'a Writer<'a>,
    list: Vec<Op>,
}

impl Ops<'_> {
    fn create(&mut self, path: String, data: Bytes) {
        self.list.push(Op::Create { path, data });
    }

    fn create_parent(&mut self, path: impl Into<String>) {
        self.create(path.into(), Bytes::new());
    }

    fn set(&mut self, path: String, data: Bytes) {
        let version = self.writer.versions.get(&path).copied();
        self.list.push(Op::Set { path, data, version });
    }

    /// Updates the znode if it is expected to exist, and creates it otherwise.
    fn put(&mut self, path: String, data: Bytes, exists: bool) {
        if exists { self.set(path, data) } else { self.create(path, data) }
    }

    fn delete(&mut self, path: impl Into<String>) {
        let path = path.into();
        let version = self.writer.versions.get(&path).copied();
        self.list.push(Op::Delete { path, version });
    }

    fn notify(&mut self, path: &str, data: Bytes) {
        self.list.push(Op::CreateSequential { path: path.to_owned(), data });
    }

    /// Packs the operations into multis. A notification always stays in the same multi as the preceding
    /// operation, because brokers only read a change when they are notified of it.
    fn into_multis(self) -> Vec<Vec<Op>> {
        let check =
            Op::Check { path: ControllerEpochZnode::PATH.to_owned(), version: self.writer.epoch_version };

        let mut multis: Vec<Vec<Op>> = Vec::new();
        let mut room = 0;
        for op in self.list {
            let size = op.size();
            let is_notification = matches!(op, Op::CreateSequential { .. });
            match multis.last_mut().filter(|_| size <= room || is_notification) {
                Some(multi) => multi.push(op),
                None => {
                    multis.push(vec![check.clone(), op]);
                    room = MAX_MULTI_BYTES;
                }
            }
            room = room.saturating_sub(size);
        }
        multis
    }
}
