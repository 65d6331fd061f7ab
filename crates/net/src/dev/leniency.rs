//! The settings that make a `dev` cluster more lenient than Apache Kafka. The control API changes them while
//! the nodes run.

use std::time::Duration;

use tokio::sync::watch;

/// The situations in which nodes wait, whereas Apache Kafka would fail over or return a retriable error.
#[derive(Clone, Copy, Debug, Default)]
pub struct Waits {
    /// A node that is connected but silent is assumed to be short of CPU time, and keeps its session.
    pub for_slow_nodes: bool,
    /// A request that auto-creates a topic gets its response when the topic is ready.
    pub for_auto_created_topics: bool,
}

/// The leniency state that all nodes of a cluster share.
#[derive(Debug, Default)]
pub(crate) struct Shared {
    pub(crate) waits: Waits,
    /// When [`Waits::for_slow_nodes`] was last turned off, on the monotonic clock.
    turned_off_ms: Option<i64>,
}

impl Shared {
    pub(crate) fn set(&mut self, waits: Waits, now_ms: i64) {
        if self.waits.for_slow_nodes && !waits.for_slow_nodes {
            self.turned_off_ms = Some(now_ms);
        }
        self.waits = waits;
    }
}

/// A node's view of its cluster's [`Waits`]. The default value has the fixed settings of `minikafka start`.
#[derive(Clone, Debug, Default)]
pub struct Leniency(pub(crate) Option<watch::Receiver<Shared>>);

impl Leniency {
    /// See [`Waits::for_slow_nodes`].
    pub fn waits_for_slow_nodes(&self) -> bool {
        self.0.as_ref().is_some_and(|shared| shared.borrow().waits.for_slow_nodes)
    }

    /// See [`Waits::for_auto_created_topics`]. `None` outside of `dev`, where a broker property decides.
    pub fn waits_for_auto_created_topics(&self) -> Option<bool> {
        self.0.as_ref().map(|shared| shared.borrow().waits.for_auto_created_topics)
    }

    /// Returns the time up to which missed heartbeats do not count against a broker's session. Brokers send
    /// few heartbeats while [`Waits::for_slow_nodes`] is on, so they need a full session timeout after it is
    /// turned off.
    pub fn silence_excused_until(&self, now_ms: i64) -> Option<i64> {
        let shared = self.0.as_ref()?.borrow();
        if shared.waits.for_slow_nodes { Some(now_ms) } else { shared.turned_off_ms }
    }

    /// Sleeps for `limit`, or until the cluster stops waiting for slow nodes.
    pub async fn sleep_while_waiting_for_slow_nodes(&self, limit: Duration) {
        if let Some(mut shared) = self.0.clone() {
            let _ = tokio::time::timeout(limit, shared.wait_for(|shared| !shared.waits.for_slow_nodes)).await;
        }
    }

    /// Returns how long a client's request may wait for another node before failing with a retriable error.
    /// The wait also blocks later requests on the connection, so it is short in production, where an
    /// unresponsive controller must not stall a producer.
    pub fn request_wait(&self) -> Duration {
        match self.0 {
            None => Duration::from_millis(100),
            Some(_) if self.waits_for_slow_nodes() => Duration::from_secs(25),
            Some(_) => Duration::from_secs(2),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn missed_heartbeats_are_excused_while_the_cluster_waits_for_slow_nodes() {
        let (sender, receiver) = watch::channel(Shared::default());
        let leniency = Leniency(Some(receiver));
        for (now_ms, for_slow_nodes, excused) in
            [(10, false, None), (20, true, Some(25)), (30, false, Some(30)), (40, false, Some(30))]
        {
            sender.send_modify(|shared| shared.set(Waits { for_slow_nodes, ..Waits::default() }, now_ms));
            assert_eq!(leniency.silence_excused_until(now_ms + 5), excused);
        }
        assert_eq!(Leniency::default().silence_excused_until(50), None);
    }
}
