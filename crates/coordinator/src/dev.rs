//! What the coordinators need to know about the clock of `minikafka dev`. Under `minikafka start` there is no such clock.

pub(crate) mod connections;

use serde::{Deserialize, Serialize};
use storage::Advances;

pub use self::connections::Connected;

/// The clock that the control API advances. All brokers of a cluster share it, and it outlives each of them.
pub trait DevClock: Send + Sync {
    /// The advances so far.
    fn advances(&self) -> Advances;

    /// The sum of all advances.
    fn advanced_ms(&self) -> i64 {
        self.advances().older_by(i64::MIN)
    }

    /// Records the deletion of a transactional id. `last` is its producer, if the id expired only because of
    /// a clock advance.
    fn id_expired(&self, id: &str, last: Option<ExpiredId>);

    /// The producer that [`DevClock::id_expired`] has recorded.
    fn expired_id(&self, id: &str) -> Option<ExpiredId>;

    /// Whether running producers lose the transactional ids that an advance expires.
    fn expires_producers(&self) -> bool;

    /// Whether members stay in their groups even after their timeouts.
    fn holds_sessions(&self) -> bool;

    /// The minimum time for which an overdue member must still be kept. When sessions stop being held, it
    /// gets `grace_ms` to come back.
    fn spared_ms(&self, grace_ms: i64) -> Option<i64>;
}

/// The last producer of a transactional id.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct ExpiredId {
    pub(crate) producer_id: i64,
    pub(crate) epoch: i16,
    pub(crate) timeout_ms: i32,
}
