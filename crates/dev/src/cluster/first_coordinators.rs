//! Delays client requests until the first group or transaction coordinators are ready.
//!
//! `__consumer_offsets` and `__transaction_state` are created on first use. A broker names the coordinator in
//! its FindCoordinator response as soon as that broker knows the new topic. The coordinator's own node may
//! receive the metadata later, and would respond with NOT_COORDINATOR until then. The setting
//! `waitForAutoCreatedTopics` controls the delay.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use broker::reads::{GROUPS_TOPIC, TRANSACTIONS_TOPIC};
use metadata::MetadataDelta;
use net::RequestOutcome;
use parking_lot::Mutex;
use protocol::versions::ApiKey;
use tokio::time::Instant;

use super::Cluster;

/// The APIs that a client may use for its first request to a coordinator.
const FIRST_REQUESTS: [i16; 7] = [
    ApiKey::JOIN_GROUP,
    ApiKey::CONSUMER_GROUP_HEARTBEAT,
    ApiKey::SHARE_GROUP_HEARTBEAT,
    ApiKey::STREAMS_GROUP_HEARTBEAT,
    ApiKey::OFFSET_FETCH,
    ApiKey::OFFSET_COMMIT,
    ApiKey::INIT_PRODUCER_ID,
];

#[derive(Default)]
struct State {
    /// The internal topics that are in the metadata of at least one node.
    topics: BTreeSet<&'static str>,
    /// When the latest of these topics appeared. `None` while requests are not being delayed.
    since: Option<Instant>,
}

#[derive(Default)]
pub(super) struct FirstCoordinators {
    /// Whether [`State::since`] is set. Every request checks this flag, which is cheaper than locking
    /// `state`.
    is_holding: AtomicBool,
    state: Mutex<State>,
}

impl FirstCoordinators {
    /// Starts delaying requests if this metadata change creates the groups or transactions topic. A node
    /// calls this method before its clients can see the change.
    pub(super) fn record(&self, delta: &MetadataDelta) {
        let mut state = self.state.lock();
        for topic in [GROUPS_TOPIC, TRANSACTIONS_TOPIC] {
            if delta.after().topics.by_name(topic).is_some() && state.topics.insert(topic) {
                state.since = Some(Instant::now());
                self.is_holding.store(true, Ordering::Release);
            }
        }
    }

    /// Forgets the internal topics, which a reset may remove. All nodes must be down.
    pub(super) fn reset(&self) {
        *self.state.lock() = State::default();
    }
}

impl Cluster {
    /// Delays a client's request if its coordinator may not be ready yet.
    pub(super) fn hold_for_coordinators(self: &Arc<Self>, frame: &[u8]) -> Option<RequestOutcome> {
        let is_early = self.first_coordinators.is_holding.load(Ordering::Acquire)
            && FIRST_REQUESTS.iter().any(|api| frame.starts_with(&api.to_be_bytes()))
            && !self.are_coordinators_up();
        is_early.then(|| {
            let cluster = self.clone();
            let timeout = self.links.network.leniency().request_wait();
            RequestOutcome::Early(Box::pin(async move {
                cluster.wait_until(timeout, || cluster.are_coordinators_up()).await;
            }))
        })
    }

    fn are_coordinators_up(&self) -> bool {
        let first = &self.first_coordinators;
        // Copy the state, so that `first.state` is unlocked while the brokers are queried. Brokers call
        // `record`, which locks it, while they hold their own locks, so holding it here could deadlock.
        let (topics, since) = {
            let state = first.state.lock();
            (state.topics.clone(), state.since)
        };

        let leniency = self.links.network.leniency();
        let is_up = leniency.waits_for_auto_created_topics() == Some(false)
            || since.is_none_or(|since| since.elapsed() >= leniency.request_wait())
            || self.brokers().all(|(_, broker)| {
                let image = broker.image();
                topics.iter().all(|topic| image.topics.by_name(topic).is_some())
                    && broker.serves_all_it_leads()
            });

        // Stop delaying requests, unless another internal topic has appeared in the meantime.
        let mut state = first.state.lock();
        if is_up && state.since == since {
            state.since = None;
            first.is_holding.store(false, Ordering::Release);
        }
        is_up
    }
}
