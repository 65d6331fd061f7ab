//! Serves the request versions that Apache Kafka 3.9 has and Kafka 4 has removed.
//!
//! Most of these requests are translated to a newer version ([`protocol::old_versions`]). They then take the
//! normal path: the request guard, authorization, and the handler or the controller. Quotas, metrics and the
//! request log see the request and the response in the client's version.

pub(super) mod list_offsets;
pub(super) mod zookeeper_offsets;

use std::sync::Arc;

use net::{Outbox, PendingResponse, RequestOutcome};
use protocol::old_versions::Translation;
use protocol::request::{HeaderView, parse_response_header};
use protocol::throttle;

use crate::api::Request;
use crate::context::Context;
use crate::limits::client_quotas::Muting;

/// Translates a request to a newer version, passes it to `serve`, and translates the response back.
pub(super) fn translated(
    request: Request<'_>,
    out: &mut Outbox,
    serve: impl FnOnce(Request<'_>, &mut Outbox) -> RequestOutcome,
) -> RequestOutcome {
    let Request { ctx, connection, header, frame } = request;
    let id_of = |name: &str| ctx.metadata.image().topics.by_name(name).map(|topic| topic.id);
    let (translation, mut frame) = match Translation::of_request(frame, &id_of) {
        Ok(translated) => translated,
        Err(e) => return malformed(header, e),
    };

    let header = HeaderView::parse(&frame).unwrap_or_else(|_| header.clone());
    let muting = connection.muting.clone();
    let translator = ResponseTranslator {
        ctx: ctx.clone(),
        muting,
        key: header.api_key,
        version: header.api_version,
        translation,
    };

    // Collect the response in a separate outbox, because it must be translated before it is sent.
    let mut response = Outbox::new();
    match serve(Request { ctx, connection, header: &header, frame: &mut frame }, &mut response) {
        RequestOutcome::Responded => match translator.put(response, out) {
            Some(()) => RequestOutcome::Responded,
            None => RequestOutcome::Close("cannot convert the response to the requested version".to_owned()),
        },
        RequestOutcome::Pending(pending) => RequestOutcome::Pending(translator.translate_later(pending)),
        RequestOutcome::Exclusive(pending) => RequestOutcome::Exclusive(translator.translate_later(pending)),
        RequestOutcome::Last(pending) => RequestOutcome::Last(translator.translate_later(pending)),
        other @ (RequestOutcome::NoResponse | RequestOutcome::Early(_) | RequestOutcome::Close(_)) => other,
    }
}

/// The outcome for a malformed request: its connection is closed.
pub(super) fn malformed(header: &HeaderView, cause: impl std::fmt::Display) -> RequestOutcome {
    let (key, version) = (header.api_key, header.api_version);
    RequestOutcome::Close(format!("malformed request: API key {key} version {version}: {cause}"))
}

/// Translates a response back to the version that the client used.
struct ResponseTranslator {
    ctx: Arc<Context>,
    muting: Arc<Muting>,
    key: i16,
    /// The version of the translated request.
    version: i16,
    translation: Translation,
}

impl ResponseTranslator {
    fn translate_later(self, pending: PendingResponse) -> PendingResponse {
        Box::pin(async move {
            let (response, mut out) = (pending.await?, Outbox::new());
            self.put(response, &mut out).map(|()| out)
        })
    }

    /// Translates `response` and appends it to `out`. `response` must be a single frame without file ranges.
    fn put(self, mut response: Outbox, out: &mut Outbox) -> Option<()> {
        let frame = response.buffer().get(size_of::<i32>()..)?;

        // Enforce the controller's throttle time here, because the client's version may have no field for it.
        if let Some(throttle_ms) = self.throttle_ms(frame).filter(|ms| *ms > 0) {
            self.ctx.client_quotas.mute(&self.muting, throttle_ms);
        }

        let translated = self.translation.response(frame);
        let translated = translated.inspect_err(|e| tracing::error!("API key {}: {e}", self.key)).ok()?;
        let mark = out.begin_frame();
        out.buffer().extend_from_slice(&translated);
        out.end_frame(mark);
        Some(())
    }

    fn throttle_ms(&self, frame: &[u8]) -> Option<u64> {
        let (_, body_start) = parse_response_header(self.key, self.version, frame).ok()?;
        let body = &frame[body_start..];
        let field = body.get(throttle::position(self.key, self.version, body)?..)?.first_chunk()?;
        u64::try_from(i32::from_be_bytes(*field)).ok()
    }
}
