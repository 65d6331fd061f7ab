//! A snapshot: the metadata, and one copy of each log that has ever had records. It is kept in memory, and is
//! immutable.
//!
//! Each log is copied from its leader, so a snapshot does not wait for followers, and all replicas are
//! identical after a reset.

use std::collections::BTreeMap;
use std::error::Error;
use std::sync::{Arc, OnceLock};

use broker::group::OFFSETS_TOPIC;
use broker::reads::TRANSACTIONS_TOPIC;
use broker::{BrokerService, SavedAges};
use bytes::Bytes;
use metadata::MetadataImage;
use serde::{Deserialize, Serialize};
use storage::{Log, TopicPartition};
use zookeeper::Znodes;

use super::saved_log::SavedLog;
use super::{stored_members, stored_transactions};
use crate::cluster::Settings;
use crate::cluster::events::Subscriptions;
use crate::problem::Problem;

/// The maximum total size of the logs in all snapshots.
pub(super) const BYTES_MAX: u64 = 256 * 1024 * 1024;
/// The version of the archive format.
pub(super) const VERSION: u32 = 1;

/// The information about a snapshot that is not in Kafka's own files.
#[derive(Clone, Debug, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Manifest {
    pub(super) version: u32,
    pub(super) time: i64,
    pub(super) cluster_id: String,
    pub(super) nodes: Vec<i32>,
    #[serde(default)]
    pub(super) settings: Settings,
}

/// The data of a cluster at one time.
#[derive(Clone)]
pub struct Snapshot {
    pub(super) manifest: Manifest,
    /// In ZooKeeper mode, only the topics of this image are used.
    pub(super) image: MetadataImage,
    pub(super) znodes: Option<Znodes>,
    pub(super) clock: Vec<u8>,
    pub(super) logs: BTreeMap<TopicPartition, SavedLog>,
    /// The topics that each group's members had subscribed to, remembered even after the members have left.
    /// They are not stored in the archive.
    pub(super) subscriptions: Subscriptions,
    /// The archive, which is built at the first download and shared by all later ones.
    pub(super) tar: OnceLock<Result<Bytes, String>>,
}

/// Why no snapshot was taken.
pub(super) enum CaptureError {
    /// The cause may be temporary, such as an open transaction.
    Retriable(String),
    Fatal(String),
}

impl From<CaptureError> for Problem {
    fn from((CaptureError::Retriable(why) | CaptureError::Fatal(why)): CaptureError) -> Self {
        Self::conflict(why)
    }
}

impl Snapshot {
    /// Copies the logs from the running brokers, and the metadata from `newest`. Fails if the logs have more
    /// than `room` bytes. This blocks.
    pub(super) fn of(
        brokers: &BTreeMap<i32, Arc<BrokerService>>,
        newest: &BrokerService,
        nodes: Vec<i32>,
        znodes: Option<Znodes>,
        (clock, settings): (Vec<u8>, Settings),
        mut room: u64,
    ) -> Result<Self, CaptureError> {
        let known: Vec<_> = brokers.values().map(|broker| broker.image()).collect();
        let (image, mut logs) = (MetadataImage::clone(&newest.image()), BTreeMap::new());
        for topic in image.topics.iter() {
            for (index, partition) in &topic.partitions {
                let name = TopicPartition::new(&topic.name, *index);
                let copy = |log: &mut Log, leader_epoch| copy(&name, log, leader_epoch, room);

                // If any broker knows a newer leader epoch, the leader in `image` has been replaced, and may
                // lack the newest records. Treat the partition as having no leader, so that the caller
                // retries.
                let mut states = known.iter().filter_map(|image| image.topics.partition(topic.id, *index));
                let is_replaced = states.any(|state| state.leader_epoch > partition.leader_epoch);
                let leader = brokers.get(&partition.leader).filter(|_| !is_replaced);
                let copied =
                    leader.and_then(|leader| leader.with_locked_log((&topic.name, *index), copy).ok());
                let no_leader = || {
                    format!(
                        "{name} has no working leader. Start its replicas' nodes and clear any disk faults"
                    )
                };
                if let Some(log) = copied.ok_or_else(|| CaptureError::Retriable(no_leader()))?? {
                    room = room.saturating_sub(log.bytes());
                    logs.insert(name, log);
                }
            }
        }

        let cluster_id = newest.cluster_id().to_owned();
        let manifest = Manifest { version: VERSION, time: net::wall_ms(), cluster_id, nodes, settings };
        Ok(Self {
            manifest,
            image,
            znodes,
            clock,
            logs,
            subscriptions: Subscriptions::default(),
            tar: OnceLock::new(),
        })
    }

    /// Returns the number of brokers.
    pub fn brokers(&self) -> usize {
        self.manifest.nodes.len()
    }

    /// Returns the id of the first broker.
    pub fn first_broker_id(&self) -> Option<i32> {
        self.manifest.nodes.first().copied()
    }

    /// Whether the snapshot was taken in ZooKeeper mode.
    pub fn has_zookeeper(&self) -> bool {
        self.znodes.is_some()
    }

    /// Keeps the time since the snapshot was taken from counting toward any retention.
    pub(super) fn resume(&mut self, now_ms: i64) -> serde_json::Result<()> {
        let ends = self.logs.iter().filter_map(|(name, log)| {
            Some(((self.image.topics.by_name(&name.topic)?.id, name.partition), log.end))
        });

        let mut ages: SavedAges = serde_json::from_slice(&self.clock)?;
        ages.pause(self.manifest.time, now_ms, ends);
        self.clock = serde_json::to_vec(&ages)?;
        Ok(())
    }

    pub(super) fn bytes(&self) -> u64 {
        self.logs.values().map(SavedLog::bytes).sum()
    }
}

/// Copies one log. Returns `None` if it has never had a record, because its replicas will recreate it.
fn copy(
    name: &TopicPartition,
    log: &mut Log,
    leader_epoch: i32,
    room: u64,
) -> Result<Option<SavedLog>, CaptureError> {
    if log.log_end_offset() == 0 {
        return Ok(None);
    }
    // If the snapshot had an open transaction, its producer would never complete it after a reset, because
    // the producer will have moved on to later transactions by then.
    if log.producers().first_undecided_offset().is_some() {
        return Err(CaptureError::Retriable(format!(
            "{name} has an open transaction. Commit or abort it first"
        )));
    }
    if log.size() > room {
        let most = BYTES_MAX >> 20;
        let why = format!(
            "snapshots are limited to {most} MiB of logs in total, or a quarter of the memory if that is less. \
             Delete snapshots or topics"
        );
        return Err(CaptureError::Fatal(why));
    }

    // Remove the state that belongs to running clients: group members, unfinished transactions and producer
    // sequence numbers.
    let mut copy = || {
        let mut saved = SavedLog::of(log)?;
        match &*name.topic {
            OFFSETS_TOPIC => stored_members::remove(&mut saved, leader_epoch, net::wall_ms())?,
            TRANSACTIONS_TOPIC => stored_transactions::complete(&mut saved, leader_epoch, net::wall_ms())?,
            _ => {}
        }
        if saved.has_producers() {
            saved.forget_producers();
        }
        Ok::<_, Box<dyn Error>>(Some(saved))
    };
    copy().map_err(|error| CaptureError::Retriable(format!("{name} cannot be copied: {error}")))
}
