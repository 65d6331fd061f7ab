//! Tracks each request until its response is ready: measures its duration, updates the metrics, and writes a
//! line to the request log.
//!
//! In this module, "request log" means Kafka's `kafka.request.logger` at level DEBUG, and not the request log
//! of the control API.

use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{self, Poll};
use std::time::{Duration, Instant};

use net::{Outbox, PendingResponse, RequestOutcome};
use protocol::versions;

use crate::api;
use crate::connection_state::ConnectionState;
use crate::context::Context;
use crate::metrics::error_codes;

/// The `tracing` target of the request log, named after Kafka's logger.
const LOG: &str = "kafka.request.logger";
/// The maximum length of a client id in the request log, in bytes. Longer ids are truncated.
const CLIENT_ID_BYTES: usize = 256;

/// Whether the request log is on.
pub(crate) fn is_logged() -> bool {
    tracing::enabled!(target: LOG, tracing::Level::DEBUG)
}

/// A request in progress.
struct Watch {
    api_key: i16,
    version: i16,
    started: Instant,
    line: Option<Box<Line>>,
}

/// Additional data for the request log.
struct Line {
    correlation_id: i32,
    client_id: String,
    connection: ConnectionState,
    request_bytes: usize,
}

/// Handles one request, and records it in the metrics and the request log.
pub(crate) fn call(
    ctx: &Arc<Context>,
    connection: &mut ConnectionState,
    frame: &mut [u8],
    out: &mut Outbox,
) -> RequestOutcome {
    let watch = Watch::begin(connection, frame);
    error_codes::begin();
    let before = out.len();

    // A parked request is recorded when its response is ready. A request that closes the connection, or that
    // will be handled again later, is not recorded.
    match api::dispatch(ctx, connection, frame, out) {
        outcome @ (RequestOutcome::Responded | RequestOutcome::NoResponse) => {
            if matches!(outcome, RequestOutcome::Responded) {
                out.label(watch.api_key);
            }
            watch.end(ctx, watch.started.elapsed(), Duration::ZERO, out.len().saturating_sub(before));
            outcome
        }
        RequestOutcome::Pending(pending) => RequestOutcome::Pending(Waiting::begin(ctx, watch, pending)),
        RequestOutcome::Exclusive(pending) => RequestOutcome::Exclusive(Waiting::begin(ctx, watch, pending)),
        RequestOutcome::Last(pending) => RequestOutcome::Last(Waiting::begin(ctx, watch, pending)),
        outcome @ (RequestOutcome::Close(_) | RequestOutcome::Early(_)) => {
            error_codes::end();
            outcome
        }
    }
}

impl Watch {
    fn begin(connection: &ConnectionState, frame: &[u8]) -> Self {
        let i16_at = |at: usize| frame.get(at..at + 2).map_or(-1, |b| i16::from_be_bytes([b[0], b[1]]));
        let (api_key, version) = (i16_at(0), i16_at(2));
        let line = is_logged().then(|| Box::new(Line::of(connection, frame)));
        Self { api_key, version, started: Instant::now(), line }
    }

    /// Records a finished request. `local` is the time spent processing it, and `remote` the time spent
    /// waiting.
    fn end(&self, ctx: &Context, local: Duration, remote: Duration, response_bytes: usize) {
        ctx.metrics.finished(self.api_key, self.version, local, remote);
        let tally = error_codes::end();
        ctx.metrics.count_codes(self.api_key, &tally);

        let Some(line) = &self.line else { return };
        let milliseconds = |time: Duration| time.as_secs_f64() * 1e3;
        tracing::debug!(
            target: LOG,
            api = versions::api(self.api_key).map_or("Unknown", |api| api.name),
            version = self.version,
            correlation_id = line.correlation_id,
            client_id = %line.client_id,
            peer = %line.connection.peer,
            listener = %line.connection.listener,
            total_ms = milliseconds(local + remote),
            local_ms = milliseconds(local),
            remote_ms = milliseconds(remote),
            error = tally.first().name(),
            request_bytes = line.request_bytes,
            response_bytes,
            "Completed request"
        );
    }
}

impl Line {
    /// Reads the header fields from the raw frame, which has not been validated yet.
    fn of(connection: &ConnectionState, frame: &[u8]) -> Self {
        let correlation_id = frame.get(4..8).map_or(-1, |b| i32::from_be_bytes([b[0], b[1], b[2], b[3]]));
        let length = frame.get(8..10).map_or(-1, |b| i16::from_be_bytes([b[0], b[1]]));
        let length = usize::try_from(length).unwrap_or(0).min(CLIENT_ID_BYTES);
        let client_id = frame.get(10..10 + length).unwrap_or_default();
        Self {
            correlation_id,
            client_id: String::from_utf8_lossy(client_id).into_owned(),
            connection: connection.without_connection(),
            request_bytes: frame.len(),
        }
    }
}

/// A parked request. Time spent inside `poll` counts as processing time, and the rest as waiting time.
struct Waiting {
    ctx: Arc<Context>,
    watch: Watch,
    local: Duration,
    pending: PendingResponse,
}

impl Waiting {
    fn begin(ctx: &Arc<Context>, watch: Watch, pending: PendingResponse) -> PendingResponse {
        error_codes::end();
        ctx.metrics.wait(watch.api_key, 1);
        let local = watch.started.elapsed();
        Box::pin(Self { ctx: ctx.clone(), watch, local, pending })
    }
}

impl Future for Waiting {
    type Output = Option<Outbox>;

    fn poll(mut self: Pin<&mut Self>, cx: &mut task::Context<'_>) -> Poll<Self::Output> {
        error_codes::begin();
        let began = Instant::now();
        let mut polled = self.pending.as_mut().poll(cx);
        let ended = Instant::now();
        self.local += ended - began;
        if let Poll::Ready(Some(out)) = &mut polled {
            out.label(self.watch.api_key);
            let total = ended - self.watch.started;
            self.watch.end(&self.ctx, self.local, total.saturating_sub(self.local), out.len());
        } else {
            error_codes::end();
        }
        polled
    }
}

impl Drop for Waiting {
    fn drop(&mut self) {
        self.ctx.metrics.wait(self.watch.api_key, -1);
    }
}
