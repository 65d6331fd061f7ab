//! The metadata image: one value with all metadata of the cluster at one offset.
//!
//! Invariants: an image never changes. Cloning one only increments a few reference counts. Every topic can be
//! found both by name and by id. Only [`crate::delta`] derives a new image from an existing one.

mod cluster;
mod configs;
mod counts;
mod features;
mod gaps;
mod partitions;
mod security;
mod topics;

use std::sync::Arc;

pub use cluster::{BrokerRegistration, ClusterImage, Endpoint, FeatureRange};
pub use configs::{ConfigResource, ConfigsImage, resource_type};
pub use counts::{BrokerCounts, PartitionCounts};
pub use features::FeaturesImage;
pub use gaps::Gaps;
use imbl::OrdMap;
pub use partitions::{Partitions, PartitionsIter};
use protocol::records::{AccessControlEntryRecord, DelegationTokenRecord, UserScramCredentialRecord};
pub use security::QuotaEntity;
pub use topics::{TopicImage, TopicsImage};
use uuid::Uuid;

/// The log position and timestamp of the last record that an image contains.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Provenance {
    /// The offset of the last record, which may be a control record; -1 if the image has no records.
    pub last_offset: i64,
    /// The Raft epoch of the last record; -1 if the image has no records.
    pub last_epoch: i32,
    /// The append time of the last record, in ms since 1970; -1 if the image has no records.
    pub last_timestamp_ms: i64,
}

impl Provenance {
    /// The provenance of an image without records.
    pub const NONE: Self = Self { last_offset: -1, last_epoch: -1, last_timestamp_ms: -1 };
}

/// All metadata of the cluster at one offset.
#[derive(Clone, Debug, PartialEq)]
pub struct MetadataImage {
    /// The log position and timestamp of the last record that the image contains.
    pub provenance: Provenance,
    /// Finalized features.
    pub features: FeaturesImage,
    /// Registered brokers and controllers.
    pub cluster: ClusterImage,
    /// Topics and their partitions.
    pub topics: TopicsImage,
    /// Dynamic configurations.
    pub configs: ConfigsImage,
    /// Client quotas: for each entity, the values by quota key.
    pub quotas: OrdMap<QuotaEntity, OrdMap<String, f64>>,
    /// First id of the next block of producer ids.
    pub next_producer_id: i64,
    /// Access control entries by id.
    pub acls: OrdMap<Uuid, Arc<AccessControlEntryRecord>>,
    /// SCRAM credentials by mechanism (1 = SHA-256, 2 = SHA-512) and user.
    pub scram: OrdMap<(i8, String), Arc<UserScramCredentialRecord>>,
    /// Delegation tokens by token id.
    pub tokens: OrdMap<String, Arc<DelegationTokenRecord>>,
    /// The metadata that is known to be missing or unreadable. It is always empty in KRaft mode.
    pub gaps: Gaps,
}

impl MetadataImage {
    /// The image without any records.
    pub fn empty() -> Self {
        Self {
            provenance: Provenance::NONE,
            features: FeaturesImage::default(),
            cluster: ClusterImage::default(),
            topics: TopicsImage::default(),
            configs: ConfigsImage::default(),
            quotas: OrdMap::new(),
            next_producer_id: 0,
            acls: OrdMap::new(),
            scram: OrdMap::new(),
            tokens: OrdMap::new(),
            gaps: Gaps::default(),
        }
    }

    /// Whether both images have the same metadata. Their provenance may differ.
    pub fn same_metadata(&self, other: &Self) -> bool {
        let provenance = self.provenance;
        &Self { provenance, ..other.clone() } == self
    }

    /// The offset of the next record.
    pub fn next_offset(&self) -> i64 {
        self.provenance.last_offset + 1
    }
}

impl Default for MetadataImage {
    fn default() -> Self {
        Self::empty()
    }
}
