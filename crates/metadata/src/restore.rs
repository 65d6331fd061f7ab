//! Chooses leader epochs and producer ids for a cluster whose metadata was restored from a backup.
//!
//! The highest leader epoch and producer id in use are unknown while any broker is offline. Restores are
//! therefore numbered, and each gets its own range of leader epochs and producer ids, above the ranges of all
//! earlier restores.

const EPOCHS: i32 = 1_000_000;
const MAX_NUMBER: i32 = 1_000;
const PRODUCER_IDS: i64 = 1_000_000_000_000;

/// The sequence number of a restore from backup. It is 0 for a cluster that was never restored.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Restore(i32);

impl Restore {
    /// The first restore of a cluster.
    pub const FIRST: Self = Self(1);

    /// Parses a number from 1 to 1000. An empty text means 1.
    pub fn parse(text: &str) -> Option<Self> {
        match text.trim() {
            "" => Some(Self::FIRST),
            number => number.parse().ok().filter(|number| (1..=MAX_NUMBER).contains(number)).map(Self),
        }
    }

    /// Returns the restore whose range contains this leader epoch.
    pub fn of_epoch(epoch: i32) -> Self {
        Self(epoch / EPOCHS)
    }

    /// Returns the restore whose range contains this producer id.
    pub fn of_producer_id(id: i64) -> Self {
        Self((id / PRODUCER_IDS).clamp(0, MAX_NUMBER.into()) as i32)
    }

    /// The first restore whose range is above this leader epoch.
    pub fn after_epoch(epoch: i32) -> Self {
        Self(epoch / EPOCHS + 1)
    }

    /// Returns the first leader epoch in this restore's range.
    pub fn first_epoch(self) -> i32 {
        self.0.saturating_mul(EPOCHS)
    }

    /// Returns the first producer id in this restore's range.
    pub fn first_producer_id(self) -> i64 {
        i64::from(self.0) * PRODUCER_IDS
    }
}
