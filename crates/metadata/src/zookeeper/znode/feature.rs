//! `/feature`: the finalized features (KIP-584).
//!
//! A Kafka 3.9 broker in ZooKeeper mode supports no features, and exits if the znode lists one. The
//! controller therefore writes [`FeatureZnode::default`], which lists none.

use std::collections::BTreeMap;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::{ZnodeError, from_json, to_json};

/// The finalized features.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FeatureZnode {
    /// Whether feature versioning is enabled. It is disabled before Kafka 2.7.
    pub enabled: bool,
    /// The level of each feature.
    pub levels: BTreeMap<String, i16>,
}

#[derive(Serialize, Deserialize)]
struct Json {
    features: BTreeMap<String, Levels>,
    version: i32,
    status: i32,
}

// Version 1 (Kafka 2.7 to 3.2) also has a `min_version_level` field, which is ignored.
#[derive(Serialize, Deserialize)]
struct Levels {
    max_version_level: i16,
}

impl Default for FeatureZnode {
    fn default() -> Self {
        Self { enabled: true, levels: BTreeMap::new() }
    }
}

impl FeatureZnode {
    /// The path.
    pub const PATH: &str = "/feature";

    /// Encodes the data of the znode.
    pub fn encode(&self) -> Bytes {
        let levels =
            self.levels.iter().map(|(name, level)| (name.clone(), Levels { max_version_level: *level }));
        to_json(&Json { features: levels.collect(), version: 2, status: i32::from(self.enabled) })
    }

    /// Decodes the data of the znode.
    pub fn decode(data: &[u8]) -> Result<Self, ZnodeError> {
        let json: Json = from_json(Self::PATH, data)?;
        let enabled = match json.status {
            0 => false,
            1 => true,
            other => return Err(ZnodeError::new(Self::PATH, format!("unknown status {other}"))),
        };
        let levels = json.features.into_iter().map(|(name, levels)| (name, levels.max_version_level));
        Ok(Self { enabled, levels: levels.collect() })
    }
}
