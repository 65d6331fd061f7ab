//! Keeps a registry that hangs from delaying records.
//!
//! Decoding holds one of the few threads that read logs, so it gives up on a request early. The request goes
//! on in the background, which lets the client fail over, and its late response serves the next pages.
//! Invariant: while the registry is silent, at most one request waits for it, and all others fail at once.

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use futures_util::future::BoxFuture;
use parking_lot::Mutex;
use registry::{Request, Response, Transport, UNREACHABLE};
use tokio::sync::{Semaphore, oneshot};
use tokio::time::Instant;

const PATIENCE: Duration = Duration::from_secs(3);
/// How long a late response is used. It is short, because a registry that was recreated reuses its ids.
const RETENTION: Duration = Duration::from_secs(30);

pub(super) struct Impatient {
    registry: Arc<dyn Transport>,
    is_silent: Arc<AtomicBool>,
    /// Held by the request that finds out whether a silent registry is back.
    probe: Arc<Semaphore>,
    /// The responses that nobody waited for any more, by path and query.
    late: Arc<Mutex<HashMap<String, Late>>>,
}

struct Late {
    response: Response,
    arrived: Instant,
}

impl Impatient {
    pub(super) fn new(registry: Arc<dyn Transport>) -> Self {
        Self { registry, is_silent: Arc::default(), probe: Arc::new(Semaphore::new(1)), late: Arc::default() }
    }

    fn late_response(&self, target: &str) -> Option<Response> {
        let mut late = self.late.lock();
        late.retain(|_, late| late.arrived.elapsed() < RETENTION);
        Some(late.get(target)?.response.clone())
    }

    /// The client of a busy registry is silent too, while it waits to try again.
    fn silence(&self) -> String {
        match self.registry.busy_status() {
            Some(status) => format!("{UNREACHABLE}: it responds with HTTP status {status}"),
            None => format!("{UNREACHABLE}: it has not responded within {} seconds", PATIENCE.as_secs()),
        }
    }
}

impl Transport for Impatient {
    fn send(&self, request: Request) -> BoxFuture<'_, Result<Response, String>> {
        Box::pin(async move {
            let target = request.read_target();
            if let Some(response) = target.as_ref().and_then(|target| self.late_response(target)) {
                return Ok(response);
            }

            let probe =
                self.is_silent.load(Ordering::Relaxed).then(|| self.probe.clone().try_acquire_owned());
            let probe = probe.transpose().map_err(|_| self.silence())?;

            let registry = self.registry.clone();
            let is_silent = self.is_silent.clone();
            let late = self.late.clone();
            let (sender, receiver) = oneshot::channel();
            tokio::spawn(async move {
                let _probe = probe;
                let outcome =
                    registry.send(request).await.inspect(|_| is_silent.store(false, Ordering::Relaxed));
                if let Err(Ok(response)) = sender.send(outcome)
                    && matches!(response.status, 200 | 404)
                    && let Some(target) = target
                {
                    late.lock().insert(target, Late { response, arrived: Instant::now() });
                }
            });

            let Ok(finished) = tokio::time::timeout(PATIENCE, receiver).await else {
                self.is_silent.store(true, Ordering::Relaxed);
                return Err(self.silence());
            };
            finished.map_err(|error| error.to_string())?
        })
    }
}

#[cfg(test)]
mod tests {
    use registry::Schemas;

    use super::*;

    /// A registry that takes a little too long, and the status for which its client tries again.
    struct Slow(Option<u16>);

    impl Transport for Slow {
        fn send(&self, _: Request) -> BoxFuture<'_, Result<Response, String>> {
            Box::pin(async {
                tokio::time::sleep(PATIENCE + Duration::from_millis(500)).await;
                let mut response = Response::error(200, "");
                response.body = r#"{"id":7}"#.into();
                Ok(response)
            })
        }

        fn busy_status(&self) -> Option<u16> {
            self.0
        }
    }

    fn client(registry: Slow) -> Schemas {
        Schemas::new(Arc::new(Impatient::new(Arc::new(registry))))
    }

    #[tokio::test(start_paused = true)]
    async fn late_response_serves_the_next_pages_for_a_while() {
        let schemas = client(Slow(None));
        assert!(schemas.latest("orders-value").await.is_err());

        tokio::time::advance(Duration::from_secs(1)).await;
        tokio::task::yield_now().await;
        assert_eq!(schemas.latest("orders-value").await, Ok(7));

        tokio::time::advance(RETENTION).await;
        assert!(schemas.latest("orders-value").await.is_err());
    }

    #[tokio::test(start_paused = true)]
    async fn busy_registry_is_named_with_its_status() {
        let why = client(Slow(Some(503))).latest("orders-value").await.unwrap_err();
        assert!(why.ends_with("it responds with HTTP status 503"), "{why}");
    }
}
