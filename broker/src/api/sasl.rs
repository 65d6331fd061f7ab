//! SaslHandshake (key 17) and SaslAuthenticate (key 36) on a connection that is already established. The
//! `net` crate handles these requests during authentication, so one that reaches this module was sent at the
//! wrong time.

use net::{Outbox, RequestOutcome};
use protocol::ErrorCode;

use crate::api::Request;
use crate::metrics::error_codes;

/// Responds with ILLEGAL_SASL_STATE, and keeps the connection open.
pub(super) fn illegal_state(request: Request<'_>, out: &mut Outbox) -> RequestOutcome {
    let Some(response) = security::sasl::server::illegal_state_response(request.header) else {
        return RequestOutcome::Close("the response to a SASL request cannot be encoded".to_owned());
    };
    error_codes::record(ErrorCode::ILLEGAL_SASL_STATE);
    let mark = out.begin_frame();
    out.buffer().extend_from_slice(&response);
    out.end_frame(mark);
    RequestOutcome::Responded
}
