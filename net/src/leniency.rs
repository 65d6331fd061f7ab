//! The settings that make a `dev` cluster more lenient than Apache Kafka. The control API changes them while the nodes run.

use std::time::Duration;

use tokio::sync::watch;

/// What the nodes wait for, where Apache Kafka would fail over or return a retriable error.
#[derive(Clone, Copy, Debug, Default)]
pub struct Waits {
    /// A node that is connected but silent is assumed to be short of CPU time, and keeps its session.
    pub for_slow_nodes: bool,
    /// A request that auto-creates a topic gets its response when the topic is ready.
    pub for_auto_created_topics: bool,
}

/// A node's view of its cluster's [`Waits`]. The default is that of `minikafka start`, and never changes.
#[derive(Clone, Debug, Default)]
pub struct Leniency(pub(crate) Option<watch::Receiver<Waits>>);

impl Leniency {
    /// See [`Waits::for_slow_nodes`].
    pub fn waits_for_slow_nodes(&self) -> bool {
        self.0.as_ref().is_some_and(|waits| waits.borrow().for_slow_nodes)
    }

    /// See [`Waits::for_auto_created_topics`].
    pub fn waits_for_auto_created_topics(&self) -> bool {
        self.0.as_ref().is_none_or(|waits| waits.borrow().for_auto_created_topics)
    }

    /// Sleeps for `limit`, or until the cluster stops waiting for slow nodes.
    pub async fn sleep_while_waiting_for_slow_nodes(&self, limit: Duration) {
        if let Some(mut waits) = self.0.clone() {
            let _ = tokio::time::timeout(limit, waits.wait_for(|waits| !waits.for_slow_nodes)).await;
        }
    }

    /// How long a client's request waits for another node before it gets a retriable error. Later requests on its connection
    /// wait too, so this is short in production: a producer must not stop because no controller responds.
    pub fn request_wait(&self) -> Duration {
        match self.0 {
            None => Duration::from_millis(100),
            Some(_) if self.waits_for_slow_nodes() => Duration::from_secs(25),
            Some(_) => Duration::from_secs(2),
        }
    }
}
