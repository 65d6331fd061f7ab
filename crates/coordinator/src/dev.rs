//! What the coordinators need to know about the clock of `minikafka dev`. Under `minikafka start` there is no
//! such clock.

pub(crate) mod connections;

use serde::{Deserialize, Serialize};
use storage::Advances;

pub use self::connections::Connected;

/// The clock that the control API advances. All brokers of a cluster share one clock, which keeps its state
/// when a broker restarts.
pub trait DevClock: Send + Sync {
    /// All clock advances so far, with the time at which each was made.
    fn advances(&self) -> Advances;

    /// The total time by which the clock has been advanced.
    fn advanced_ms(&self) -> i64 {
        self.advances().total_ms()
    }

    /// Records the deletion of a transactional id. If the id expired only because of a clock advance, `last`
    /// is the producer that last used it. Otherwise `last` is `None`.
    fn id_expired(&self, id: &str, last: Option<ExpiredId>);

    /// The last producer of an expired transactional id, if [`DevClock::id_expired`] has recorded one.
    fn expired_id(&self, id: &str) -> Option<ExpiredId>;

    /// Whether a transactional id that a clock advance has expired stays deleted, even if its producer is
    /// still running.
    fn expires_producers(&self) -> bool;

    /// Whether sessions are held: the control API has asked to keep members in their groups even after their
    /// timeouts have expired.
    fn holds_sessions(&self) -> bool;

    /// How much longer a member must be kept although its timeout has expired. `None` if it may be removed
    /// now.
    ///
    /// While sessions are held, this is always `grace_ms`. Once the hold is lifted, it counts down from
    /// `grace_ms`, so that the member has time to send a heartbeat.
    fn spared_ms(&self, grace_ms: i64) -> Option<i64>;
}

/// The last producer of a transactional id.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct ExpiredId {
    pub(crate) producer_id: i64,
    pub(crate) epoch: i16,
    pub(crate) timeout_ms: i32,
}
