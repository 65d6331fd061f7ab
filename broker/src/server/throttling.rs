//! Enforces client quotas. Charges each request to the client's quotas, writes the throttle time into the
//! response, and mutes the connection for that time.
//!
//! If no quotas are configured, the cost per request is one flag check.

use std::sync::Arc;
use std::time::Instant;

use metadata::change_log::Quoted;
use net::{Outbox, PendingResponse, RequestOutcome};
use protocol::request::HeaderView;
use protocol::versions::{self, ApiKey};
use protocol::{Principal, throttle};

use crate::connection_state::ConnectionState;
use crate::context::Context;
use crate::limits::client_quotas::{Muting, QuotaClient, QuotaKind};

/// The inter-broker APIs, which are exempt from all quotas.
const INTER_BROKER_APIS: [i16; 7] = [
    ApiKey::LEADER_AND_ISR,
    ApiKey::STOP_REPLICA,
    ApiKey::UPDATE_METADATA,
    ApiKey::CONTROLLED_SHUTDOWN,
    ApiKey::ALTER_PARTITION,
    ApiKey::ALLOCATE_PRODUCER_IDS,
    ApiKey::WRITE_TXN_MARKERS,
];

/// The details of a request that are needed to charge it to the client's quotas.
struct QuotaCharge {
    ctx: Arc<Context>,
    muting: Arc<Muting>,
    principal: Arc<Principal>,
    client_id: String,
    header: HeaderView,
    request_bytes: usize,
}

/// Handles one request with `serve`, and charges it to the client's quotas.
pub(crate) fn call(
    ctx: &Arc<Context>,
    connection: &mut ConnectionState,
    frame: &mut [u8],
    out: &mut Outbox,
    serve: impl FnOnce(&mut ConnectionState, &mut [u8], &mut Outbox) -> RequestOutcome,
) -> RequestOutcome {
    // While the connection is muted, leave the request in its buffer.
    if let Some(until) = ctx.client_quotas.muted_until(&connection.muting) {
        return RequestOutcome::Early(Box::pin(tokio::time::sleep_until(until)));
    }

    // A request with a malformed header has no client id to charge. Pass it to `serve`, which rejects it.
    let Ok(header) = HeaderView::parse(frame) else { return serve(connection, frame, out) };
    let charge = QuotaCharge {
        ctx: ctx.clone(),
        muting: connection.muting.clone(),
        principal: connection.principal.clone(),
        client_id: header.client_id(frame).unwrap_or_default().into_owned(),
        header,
        request_bytes: frame.len(),
    };

    // Measure the handler's time. Remember the end of the outbox, to find the response and its size
    // afterwards.
    let (before, bytes_before) = (out.buffer().len(), out.len());
    let began = Instant::now();
    let outcome = serve(connection, frame, out);
    let nanos = began.elapsed().as_nanos() as f64;

    match outcome {
        RequestOutcome::Responded => {
            let bytes = out.len().saturating_sub(bytes_before);
            charge.complete(
                out.buffer().get_mut(before..).unwrap_or_default(),
                bytes,
                charge.count_request(nanos),
            );
            RequestOutcome::Responded
        }
        RequestOutcome::NoResponse | RequestOutcome::Close(_) => {
            // If there is no response, charge only the request's bytes, and not its processing time.
            charge.report(charge.count_request(0.0));
            outcome
        }
        RequestOutcome::Pending(pending) => RequestOutcome::Pending(charge.complete_later(pending, nanos)),
        RequestOutcome::Exclusive(pending) => {
            RequestOutcome::Exclusive(charge.complete_later(pending, nanos))
        }
        other => other,
    }
}

impl QuotaCharge {
    /// Charges the request now, and the response when it is ready. The request is charged first because the
    /// client may disconnect before it gets the response.
    fn complete_later(self, pending: PendingResponse, nanos: f64) -> PendingResponse {
        let throttle_ms = self.count_request(nanos);
        Box::pin(async move {
            let mut out = pending.await?;
            let bytes = out.len();
            self.complete(out.buffer(), bytes, throttle_ms);
            Some(out)
        })
    }

    fn is_exempt(&self) -> bool {
        let key = self.header.api_key;
        INTER_BROKER_APIS.contains(&key) || (key == ApiKey::FETCH && self.muting.is_follower())
    }

    /// Charges `amount` to a quota, and mutes the connection if the quota is exceeded. Returns the throttle
    /// time in milliseconds.
    fn count(&self, limited: QuotaKind, amount: f64) -> u64 {
        let client = QuotaClient { user: &self.principal.name, client_id: &self.client_id };
        self.mute(self.ctx.client_quotas.record(&self.ctx.metadata.image(), limited, client, amount))
    }

    fn mute(&self, throttle_ms: u64) -> u64 {
        if throttle_ms > 0 {
            self.ctx.client_quotas.mute(&self.muting, throttle_ms);
        }
        throttle_ms
    }

    /// Charges the processing time of the request, and for Produce also its size. Returns the throttle time
    /// in milliseconds.
    fn count_request(&self, nanos: f64) -> u64 {
        if self.is_exempt() {
            return 0;
        }
        let for_time = self.count(QuotaKind::RequestTime, nanos * 100.0 / 1e9);
        match self.header.api_key {
            ApiKey::PRODUCE => for_time.max(self.count(QuotaKind::ProducedBytes, self.request_bytes as f64)),
            _ => for_time,
        }
    }

    /// Charges the response, and writes the throttle time into it.
    ///
    /// `frame` is the buffered response, including its size field. `response_bytes` also includes the parts
    /// that are sent from files.
    fn complete(&self, frame: &mut [u8], response_bytes: usize, mut throttle_ms: u64) {
        if self.is_exempt() {
            return;
        }

        let (key, version) = (self.header.api_key, self.header.api_version);
        if key == ApiKey::SHARE_FETCH {
            throttle_ms = throttle_ms.max(self.count(QuotaKind::AcquiredBytes, response_bytes as f64));
        }

        // Skip the size field, the correlation id and, in flexible versions, one byte for the header's tagged
        // fields.
        let body = 8 + usize::from(versions::response_header_version(key, version) == 1);
        let body = frame.get_mut(body..).unwrap_or_default();

        // The response may already have a throttle time: the Fetch handler sets one for the fetched bytes,
        // and the controller sets one for metadata changes. Mute the connection for that time too, and report
        // either that time or `throttle_ms`, whichever is longer.
        if let Some(at) = throttle::position(key, version, body)
            && let Some(field) = body.get_mut(at..).and_then(|rest| rest.first_chunk_mut::<4>())
        {
            throttle_ms = throttle_ms.max(self.mute(u64::try_from(i32::from_be_bytes(*field)).unwrap_or(0)));
            *field = i32::try_from(throttle_ms).unwrap_or(i32::MAX).to_be_bytes();
        }
        self.report(throttle_ms);
    }

    /// Adds a request's throttle time to the client's metrics, and now and then logs it.
    fn report(&self, throttle_ms: u64) {
        if throttle_ms == 0 {
            return;
        }

        let now_ms = net::monotonic_ms();
        let counters = self.ctx.metrics.clients.counters(&self.principal.name, &self.client_id, now_ms);
        if counters.throttled(throttle_ms, now_ms) {
            let request = versions::api(self.header.api_key).map_or("Unknown", |api| api.name);
            tracing::info!(
                principal = %Quoted(&self.principal.to_string()),
                client_id = %Quoted(&self.client_id),
                request,
                throttle_ms,
                "Throttling a client that exceeds its quota"
            );
        }
    }
}
