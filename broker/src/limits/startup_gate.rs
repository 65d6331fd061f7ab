//! Delays requests until the broker is ready for clients.
//!
//! In KRaft mode, the listeners open when the broker is ready. In ZooKeeper mode they must open earlier,
//! because the metadata arrives in requests from the controller.

use std::sync::atomic::{AtomicBool, Ordering};

use net::RequestOutcome;
use tokio_util::sync::CancellationToken;

/// Holds back client requests until the broker is ready.
#[derive(Default)]
pub(crate) struct Gate {
    /// Mirrors `opened`, but is cheaper to read for every request.
    is_open: AtomicBool,
    opened: CancellationToken,
}

impl Gate {
    pub(crate) fn is_open(&self) -> bool {
        self.is_open.load(Ordering::Relaxed)
    }

    pub(crate) fn open(&self) {
        self.is_open.store(true, Ordering::Relaxed);
        self.opened.cancel();
    }

    /// Makes a request wait until the gate is open.
    pub(crate) fn hold(&self) -> RequestOutcome {
        let opened = self.opened.clone();
        RequestOutcome::Early(Box::pin(async move { opened.cancelled().await }))
    }

    /// Waits until the gate is open.
    pub(crate) async fn opened(&self) {
        self.opened.cancelled().await;
    }
}
