//! Waits for a state of the cluster, by checking it again after each change.
//!
//! Brokers report changes to their metadata, logs and coordinators. The cluster reports requests, node states
//! and faults.

use std::pin::Pin;
use std::time::Duration;

use broker::reads::ChangeListener;
use tokio::sync::futures::Notified;
use tokio::time::{Instant, sleep_until};

use super::Cluster;

/// The shortest and the longest pause that is enforced between two checks of the state.
const MIN_CHECK_INTERVAL: Duration = Duration::from_millis(1);
const MAX_CHECK_INTERVAL: Duration = Duration::from_secs(2);
/// How often to poll for changes that send no notification, for example when a stalled disk responds again or
/// an elected controller becomes active.
const UNREPORTED_CHANGE_DELAY: Duration = Duration::from_millis(100);

impl Cluster {
    /// Waits until a condition holds. Returns false if it does not within `timeout`.
    pub(super) async fn wait_until(&self, timeout: Duration, holds: impl Fn() -> bool) -> bool {
        let mut changes = Changes::within(self, timeout);
        while !holds() {
            if !changes.next_or_unreported().await {
                return false;
            }
        }
        true
    }
}

/// A subscription to changes in the cluster. Check the state, call [`Changes::next`], and repeat. The
/// subscription sees every change that happens after it was created.
pub(super) struct Changes<'a> {
    cluster: &'a Cluster,
    listener: ChangeListener,
    coming: [Pin<Box<Notified<'a>>>; 2],
    check_began: Instant,
    deadline: Instant,
}

impl<'a> Changes<'a> {
    pub(super) fn within(cluster: &'a Cluster, timeout: Duration) -> Self {
        let listener = ChangeListener::subscribe();
        let coming = [listener.coming(), cluster.changed.notified()].map(Box::pin);
        let now = Instant::now();
        Self { cluster, listener, coming, check_began: now, deadline: now + timeout }
    }

    /// Waits until the state should be checked again. Returns true one last time at the deadline, and false
    /// after it.
    pub(super) async fn next(&mut self) -> bool {
        self.next_by(self.deadline).await
    }

    /// Like [`Self::next`], but also returns after [`UNREPORTED_CHANGE_DELAY`] if nothing was reported. Use
    /// it for a state that depends on a disk or on the controller, whose changes may send no notification.
    pub(super) async fn next_or_unreported(&mut self) -> bool {
        self.next_by(self.deadline.min(Instant::now() + UNREPORTED_CHANGE_DELAY)).await
    }

    async fn next_by(&mut self, latest: Instant) -> bool {
        let now = Instant::now();
        if now >= self.deadline {
            return false;
        }

        // Under load, changes arrive constantly. Pause for three times as long as the last check took, so
        // that checks use at most a quarter of the time.
        let earliest = now + (3 * (now - self.check_began)).clamp(MIN_CHECK_INTERVAL, MAX_CHECK_INTERVAL);
        let [of_brokers, of_cluster] = &mut self.coming;
        tokio::select! {
            () = of_brokers => {}
            () = of_cluster => {}
            () = sleep_until(latest) => {}
        }
        sleep_until(earliest.min(latest)).await;

        // Subscribe again before the caller checks, so that a change during the check is not missed.
        self.coming = [self.listener.coming(), self.cluster.changed.notified()].map(Box::pin);
        self.check_began = Instant::now();
        true
    }
}
