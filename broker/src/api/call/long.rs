//! Serves the APIs whose response can be far larger than the request ([`protocol::long_response`]).
//!
//! If the memory for a response is not free, the whole attempt is dropped. The request then waits without a claim, and
//! is handled again from its bytes. So these handlers must be safe to repeat.

use std::future::{Future, ready};
use std::pin::Pin;
use std::task::{self, Poll, Waker};

use coordinator::ResponseFuture;
use coordinator::group::{ClientContext, GroupCoordinator};
use metadata::authorizer::Checked;
use net::{LogPause, Outbox, RequestOutcome};
use protocol::long_response::{self, ResponseError};
use protocol::memory::{Claim, Retry, Shortage};
use protocol::{Encodable, versions};
use tokio::time::Instant;

use super::{Call, Client, Decoded, Request, Responder};
use crate::context::Context;
use crate::dev_hooks::results;
use crate::metrics::error_codes::{self, CodesOf};
use crate::wire::begin_response;

/// What a handler returns: the response, or a value that produces it while it is encoded.
pub(in crate::api) trait Body<Res> {
    /// The part that the authorization completes.
    fn response(&mut self) -> &mut Res;

    /// Appends the encoded response to `out`, and records its error codes.
    fn encode_onto(&self, version: i16, codes: CodesOf<Res>, out: &mut Vec<u8>) -> Result<(), ResponseError>;
}

impl<Res: Encodable> Body<Res> for Res {
    fn response(&mut self) -> &mut Res {
        self
    }

    fn encode_onto(&self, version: i16, codes: CodesOf<Res>, out: &mut Vec<u8>) -> Result<(), ResponseError> {
        long_response::encode(self, version, out, &mut Claim::new())?;
        error_codes::record_response(self, codes);
        Ok(())
    }
}

/// One attempt to respond.
pub(in crate::api) enum Attempt {
    /// Unless it has failed, the response is in the caller's outbox.
    Ended(Result<(), ResponseError>),
    Waiting(Pin<Box<dyn Future<Output = Result<Outbox, ResponseError>> + Send>>),
}

impl Attempt {
    /// Makes this the only attempt: a shortage closes the connection.
    pub(in crate::api) fn without_retry(self) -> RequestOutcome {
        match self {
            Self::Ended(Ok(())) => RequestOutcome::Responded,
            Self::Ended(Err(error)) => RequestOutcome::Close(error.to_string()),
            Self::Waiting(response) => {
                RequestOutcome::Exclusive(Box::pin(async move { response.await.inspect_err(log).ok() }))
            }
        }
    }
}

/// Handles a request with as many attempts as its memory needs. `handling_bytes` is the memory for the request
/// itself, which the connection claims only for the first attempt.
pub(in crate::api) fn serve(
    Request { ctx, connection, header, frame }: Request<'_>,
    handler: fn(Call, &mut Outbox) -> Attempt,
    handling_bytes: usize,
    out: &mut Outbox,
) -> RequestOutcome {
    let mut new_call = || Request { ctx, connection, header, frame }.into_call();
    let mut attempt = handler(new_call(), out);
    if let Attempt::Ended(Ok(()) | Err(ResponseError::Invalid(_))) = attempt {
        return attempt.without_retry();
    }

    let call = new_call();
    RequestOutcome::Exclusive(Box::pin(async move {
        let mut retry = Retry::default();
        let mut out = Outbox::new();
        loop {
            let result = match attempt {
                Attempt::Ended(result) => result.map(|()| std::mem::take(&mut out)),
                Attempt::Waiting(response) => response.await,
            };
            if let Err(ResponseError::Shortage(_)) = result
                && let Some(pause) = retry.next_pause()
            {
                tokio::time::sleep(pause).await;
            } else {
                return result.inspect_err(log).ok();
            }

            // Retries take turns, so that they do not take the memory from each other.
            let again = || match Claim::new().cover(handling_bytes) {
                Ok(()) => handler(call.clone(), &mut out),
                Err(shortage) => Attempt::Ended(Err(shortage.into())),
            };
            attempt = call.ctx.heavy.run_with_permit(again).await;
        }
    }))
}

fn log(error: &ResponseError) {
    static WARNINGS: LogPause = LogPause::new();
    match error {
        ResponseError::Invalid(reason) => tracing::error!("{reason}"),
        ResponseError::Shortage(_) if WARNINGS.is_over(Instant::now()) => {
            tracing::warn!("Closing a connection: {error}");
        }
        ResponseError::Shortage(_) => {}
    }
}

impl<Req, Res: Encodable + Send + 'static> Decoded<Req, Res> {
    /// Calls a synchronous handler, and writes its response.
    pub(in crate::api) fn long(
        self,
        handler: impl FnOnce(&Context, &Client, Req) -> Result<Res, Shortage>,
        codes: CodesOf<Res>,
        out: &mut Outbox,
    ) -> Attempt {
        self.long_deferred(|ctx, client, request| ready(handler(ctx, &client, request)), codes, out)
    }

    /// Calls an asynchronous handler, and writes its response if that is ready.
    pub(in crate::api) fn long_deferred<Fut, B>(
        self,
        handler: impl FnOnce(&Context, Client, Req) -> Fut,
        codes: CodesOf<Res>,
        out: &mut Outbox,
    ) -> Attempt
    where
        Fut: Future<Output = Result<B, Shortage>> + Send + 'static,
        B: Body<Res> + 'static,
    {
        let Call { ctx, client, responder, .. } = self.call;
        let (request, complete) = match self.request {
            Ok((request, Checked::Allowed)) => (request, None),
            Ok((request, Checked::Partly(complete))) => (request, Some(complete)),
            Ok((_, Checked::Rejected(response))) => {
                return Attempt::Ended(responder.write::<Res>(&response, codes, out));
            }
            Err(reason) => return Attempt::Ended(Err(ResponseError::Invalid(reason))),
        };

        let finish = move |body: Result<B, Shortage>, out: &mut Outbox| {
            let mut body = body?;
            if let Some(complete) = complete {
                complete(body.response());
            }
            responder.write(&body, codes, out)
        };

        // A no-op waker is enough: if the future is pending, the connection polls it again with a real waker.
        let mut body = Box::pin(handler(&ctx, client, request));
        if let Poll::Ready(body) = body.as_mut().poll(&mut task::Context::from_waker(Waker::noop())) {
            return Attempt::Ended(finish(body, out));
        }
        Attempt::Waiting(Box::pin(async move {
            let body = body.await;
            let mut out = Outbox::new();
            finish(body, &mut out).map(|()| out)
        }))
    }

    /// Like [`Decoded::group`], for a long response to a request that must not be repeated.
    pub(in crate::api) fn long_group(
        self,
        handler: fn(&GroupCoordinator, i16, ClientContext<'_>, Req) -> ResponseFuture<Res>,
        codes: CodesOf<Res>,
        out: &mut Outbox,
    ) -> RequestOutcome
    where
        Res: Unpin,
    {
        let handle = |ctx: &Context, client: Client, request| {
            handler(&ctx.groups, client.version, client.context(), request).map(Ok)
        };
        self.long_deferred::<_, Res>(handle, codes, out).without_retry()
    }
}

impl Responder {
    /// Writes a response as one frame. If that fails, nothing is added to `out`.
    fn write<Res>(
        self,
        body: &impl Body<Res>,
        codes: CodesOf<Res>,
        out: &mut Outbox,
    ) -> Result<(), ResponseError> {
        let Self { key, version, correlation_id } = self;
        let mark = begin_response(out, correlation_id, versions::response_header_version(key, version) == 1);
        let start = out.buffer().len();

        if let Err(error) = body.encode_onto(version, codes, out.buffer()) {
            out.cancel_frame(mark);
            out.buffer().shrink_to_fit();
            return Err(error);
        }

        results::report_body(key, version, &out.buffer()[start..]);
        out.end_frame(mark);
        Ok(())
    }
}
