//! Keeps a registry that hangs from delaying records.
//!
//! Decoding holds one of the few threads that read logs, so it gives up on a request early. The request goes
//! on in the background, which lets the client fail over. Invariant: while the registry is silent, at most one
//! request waits for it, and all others fail at once.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use futures_util::future::BoxFuture;
use registry::{Request, Response, Transport, UNREACHABLE};
use tokio::sync::Semaphore;

const PATIENCE: Duration = Duration::from_secs(3);

pub(super) struct Impatient {
    registry: Arc<dyn Transport>,
    is_silent: Arc<AtomicBool>,
    /// Held by the request that finds out whether a silent registry is back.
    probe: Arc<Semaphore>,
}

impl Impatient {
    pub(super) fn new(registry: Arc<dyn Transport>) -> Self {
        Self { registry, is_silent: Arc::default(), probe: Arc::new(Semaphore::new(1)) }
    }
}

fn silence() -> String {
    format!("{UNREACHABLE}: it has not responded within {} seconds", PATIENCE.as_secs())
}

impl Transport for Impatient {
    fn send(&self, request: Request) -> BoxFuture<'_, Result<Response, String>> {
        Box::pin(async move {
            let probe =
                self.is_silent.load(Ordering::Relaxed).then(|| self.probe.clone().try_acquire_owned());
            let probe = probe.transpose().map_err(|_| silence())?;

            let registry = self.registry.clone();
            let is_silent = self.is_silent.clone();
            let exchange = tokio::spawn(async move {
                let _probe = probe;
                registry.send(request).await.inspect(|_| is_silent.store(false, Ordering::Relaxed))
            });

            let Ok(finished) = tokio::time::timeout(PATIENCE, exchange).await else {
                self.is_silent.store(true, Ordering::Relaxed);
                return Err(silence());
            };
            finished.map_err(|error| error.to_string())?
        })
    }
}
