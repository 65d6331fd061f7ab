//! Blocks new client requests during a snapshot or a reset.

use std::sync::atomic::{AtomicBool, Ordering};

use net::RequestOutcome;
use protocol::versions::ApiKey;
use tokio::sync::watch;

#[derive(Default)]
pub(super) struct Pause {
    /// The same as `state`, but cheaper to read for every request.
    is_on: AtomicBool,
    state: watch::Sender<bool>,
}

/// The pause ends when this is dropped.
pub(super) struct Paused<'a>(&'a Pause);

impl Pause {
    /// Starts a pause. The caller must hold the cluster's `lifecycle_lock`, so that pauses do not overlap.
    pub(super) fn begin(&self) -> Paused<'_> {
        self.set(true);
        Paused(self)
    }

    pub(super) fn hold(&self, frame: &[u8]) -> Option<RequestOutcome> {
        // Let ApiVersions through, because a controller uses it to check whether a broker is alive.
        if !self.is_on.load(Ordering::Acquire) || frame.starts_with(&ApiKey::API_VERSIONS.to_be_bytes()) {
            return None;
        }
        let mut state = self.state.subscribe();
        Some(RequestOutcome::Early(Box::pin(async move {
            let _ = state.wait_for(|is_on| !is_on).await;
        })))
    }

    fn set(&self, is_on: bool) {
        self.is_on.store(is_on, Ordering::Release);
        self.state.send_replace(is_on);
    }
}

impl Drop for Paused<'_> {
    fn drop(&mut self) {
        self.0.set(false);
    }
}
