//! Finalized feature levels.

use imbl::OrdMap;

use protocol::features::{KRAFT_VERSION, METADATA_VERSION, MetadataVersion};

/// The `metadata.version` that is assumed if the log does not set one (Kafka's 3.0-IV1).
const OLDEST: MetadataVersion = MetadataVersion(1);

/// The finalized features: `metadata.version`, and all features above level 0.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct FeaturesImage {
    /// The level of `metadata.version`; `None` until a record in the log sets it.
    pub finalized_metadata_version: Option<MetadataVersion>,
    /// The level of `kraft.version`, copied from the log's control records.
    pub kraft_version: i16,
    /// The levels of the other features. A feature at level 0 is not in the map.
    pub levels: OrdMap<String, i16>,
    /// The state of a migration from ZooKeeper, if the log records one. Kafka 3.4 to 3.9 write this state.
    pub zk_migration_state: Option<i8>,
}

impl FeaturesImage {
    /// Returns the finalized `metadata.version`, or 3.0-IV1 (level 1) if no record has set the version yet.
    pub fn metadata_version(&self) -> MetadataVersion {
        self.finalized_metadata_version.unwrap_or(OLDEST)
    }

    /// The level of a feature; 0 if it is off.
    pub fn level(&self, name: &str) -> i16 {
        if name == KRAFT_VERSION {
            return self.kraft_version;
        }
        if name == METADATA_VERSION {
            return self.finalized_metadata_version.map_or(0, |version| version.0);
        }
        self.levels.get(name).copied().unwrap_or(0)
    }

    /// All finalized features above level 0, including `metadata.version` and `kraft.version`, sorted by
    /// name.
    pub fn finalized(&self) -> Vec<(String, i16)> {
        let mut all: Vec<_> = self.levels.iter().map(|(name, level)| (name.clone(), *level)).collect();
        all.extend(self.finalized_metadata_version.map(|version| (METADATA_VERSION.to_owned(), version.0)));
        all.extend((self.kraft_version > 0).then(|| (KRAFT_VERSION.to_owned(), self.kraft_version)));
        all.sort();
        all
    }
}
