//! Tracks each request until its response is ready: measures its duration, updates the metrics, and writes a
//! line to the request log.
//!
//! In this module, "request log" means Kafka's `kafka.request.logger` at level DEBUG, and not the request log
//! of the control API.

use std::collections::BTreeSet;
use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{self, Poll};
use std::time::{Duration, Instant};

use net::{Outbox, PendingResponse, RequestOutcome};
use protocol::request::HeaderView;
use protocol::versions::{self, ApiKey};

use super::subjects::{self, Subject};
use crate::api;
use crate::connection_state::ConnectionState;
use crate::context::Context;
use crate::metrics::{ClientCounters, error_codes};

/// The `tracing` target of the request log, named after Kafka's logger.
const LOG: &str = "kafka.request.logger";
/// The maximum length of a client id in the request log, in bytes. Longer ids are truncated.
const CLIENT_ID_BYTES: usize = 256;
/// The most topics that a line names.
const TOPICS_MAX: usize = 20;

/// Whether the request log is on.
pub(crate) fn is_logged() -> bool {
    tracing::enabled!(target: LOG, tracing::Level::DEBUG)
}

/// A request in progress.
struct Watch {
    api_key: i16,
    version: i16,
    started: Instant,
    /// The client's counters, if the response counts as fetched bytes.
    fetcher: Option<Arc<ClientCounters>>,
    line: Option<Box<Line>>,
}

/// Additional data for the request log.
struct Line {
    correlation_id: i32,
    client_id: String,
    connection: ConnectionState,
    topics: BTreeSet<String>,
    request_bytes: usize,
}

/// Handles one request, and records it in the metrics and the request log.
pub(crate) fn call(
    ctx: &Arc<Context>,
    connection: &mut ConnectionState,
    frame: &mut [u8],
    out: &mut Outbox,
) -> RequestOutcome {
    // A request with a malformed header closes the connection.
    let Ok(header) = HeaderView::parse(frame) else { return api::dispatch(ctx, connection, frame, out) };
    let request_bytes = frame.len();
    let watch = Watch::begin(ctx, connection, &header, frame);
    error_codes::begin();
    let before = out.len();

    // A parked request is recorded when its response is ready. A request that closes the connection, or that
    // will be handled again later, is not recorded.
    let outcome = api::dispatch(ctx, connection, frame, out);
    if let Some((_, counters)) = &connection.counted
        && !matches!(outcome, RequestOutcome::Early(_))
    {
        counters.received(header.api_key, request_bytes);
    }
    match outcome {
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
    fn begin(ctx: &Context, connection: &mut ConnectionState, header: &HeaderView, frame: &[u8]) -> Self {
        let client_id = header.client_id(frame).unwrap_or_default();
        // ApiVersions comes before the login, so anybody could use up the counters with it.
        let is_counted = header.api_key != ApiKey::API_VERSIONS;
        let counters = is_counted.then(|| connection.counters(&ctx.metrics.clients, &client_id));
        let is_fetch = matches!(header.api_key, ApiKey::FETCH | ApiKey::SHARE_FETCH);
        let fetcher = counters.filter(|_| is_fetch).cloned();

        let line = is_logged().then(|| {
            Box::new(Line {
                correlation_id: header.correlation_id,
                client_id: client_id[..client_id.floor_char_boundary(CLIENT_ID_BYTES)].to_owned(),
                connection: connection.without_connection(),
                topics: topics_of(ctx, header, frame),
                request_bytes: frame.len(),
            })
        });
        Self { api_key: header.api_key, version: header.api_version, started: Instant::now(), fetcher, line }
    }

    /// Records a finished request. `local` is the time spent processing it, and `remote` the time spent
    /// waiting.
    fn end(&self, ctx: &Context, local: Duration, remote: Duration, response_bytes: usize) {
        ctx.metrics.finished(self.api_key, self.version, local, remote);
        if let Some(counters) = &self.fetcher {
            counters.fetched(response_bytes);
        }
        let tally = error_codes::end();
        ctx.metrics.count_codes(self.api_key, &tally);

        let Some(line) = &self.line else { return };
        let milliseconds = |time: Duration| time.as_secs_f64() * 1e3;
        tracing::debug!(
            target: LOG,
            api = versions::api(self.api_key).map_or("Unknown", |api| api.name),
            version = self.version,
            correlation_id = line.correlation_id,
            client_id = line.client_id,
            principal = line.connection.principal.to_string(),
            topics = topic_list(&line.topics),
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

/// The first topics that a request names, and one more if there are others.
fn topics_of(ctx: &Context, header: &HeaderView, frame: &[u8]) -> BTreeSet<String> {
    let mut topics = BTreeSet::new();
    subjects::find(ctx, header, frame, &mut |subject| {
        if let Subject::Topic(topic) | Subject::Partition(topic, _) = subject
            && topics.len() <= TOPICS_MAX
            && !topics.contains(topic)
        {
            topics.insert(topic.to_owned());
        }
    });
    topics
}

fn topic_list(topics: &BTreeSet<String>) -> String {
    let named = topics.iter().take(TOPICS_MAX).map(String::as_str);
    Vec::from_iter(named.chain((topics.len() > TOPICS_MAX).then_some("..."))).join(",")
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
