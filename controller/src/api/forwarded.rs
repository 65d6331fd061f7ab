//! Authorizes a client's request on the broker that forwards it. The controller does the same again, but a
//! dedicated controller has its own properties file, which may lack the authorizer.

use bytes::{Bytes, BytesMut};
use metadata::authorizer::{Checked, Requester};
use protocol::guard;
use protocol::request::{RequestHeader, parse_response_header};

use super::{Check, Guarded, TokenChange, attribute, check, decode, encode, invalid, screen};
use crate::event::Response;
use crate::handle::{ControllerHandle, EncodedResponse, InvalidRequest};

/// Adds the errors for the unauthorized parts of a request to the controller's response.
type Completion = Box<dyn FnOnce(&RequestHeader, Bytes) -> Result<Bytes, InvalidRequest> + Send>;

/// What the broker does with a request.
pub(crate) enum Screened {
    /// It sends this response itself.
    Denied(EncodedResponse),
    /// It forwards this body, which has only the authorized parts.
    Forwarded { body: Bytes, complete: Completion },
}

impl Screened {
    pub(super) fn whole(body: Bytes) -> Self {
        Self::Forwarded { body, complete: Box::new(|_, response| Ok(response)) }
    }

    /// Authorizes a request with the ACLs that this node has.
    pub(crate) fn of(
        node: &ControllerHandle,
        client: Requester,
        header: &RequestHeader,
        body: Bytes,
    ) -> Result<Self, InvalidRequest> {
        let access = &node.access(client, header.api_key);
        if !access.is_limited() {
            return Ok(Self::whole(body));
        }

        guard::check(header.api_key, header.api_version, &body).map_err(|error| invalid(header, error))?;
        let image = &node.image();
        let check = Check { access, image, version: header.api_version, cluster_right_deletes_topics: true };
        screen(&check, header, body)
    }
}

pub(super) fn decided<Q>(
    context: &Check<'_>,
    header: &RequestHeader,
    body: Bytes,
) -> Result<Screened, InvalidRequest>
where
    Q: Guarded + Clone,
    Q::Response: TryFrom<Response> + 'static,
{
    let mut request: Q = decode(header, body.clone())?;
    let add_errors = match check(context, &mut request) {
        Checked::Allowed => return Ok(Screened::whole(body)),
        Checked::Rejected(response) => return encode(header, &response).map(Screened::Denied),
        Checked::Partly(add_errors) => add_errors,
    };

    let mut rest = BytesMut::new();
    request.encode(&mut rest, header.api_version).map_err(|error| invalid(header, error))?;

    let complete = move |header: &RequestHeader, frame: Bytes| {
        let version = header.api_version;
        let (_, start) = parse_response_header(Q::KEY, version, &frame).map_err(|e| invalid(header, e))?;
        let response = guard::decode_response::<Q>(version, frame.slice(start..));
        let mut response = response.map_err(|error| invalid(header, error))?;
        add_errors(&mut response);
        Ok(encode(header, &response)?.bytes)
    };
    Ok(Screened::Forwarded { body: rest.freeze(), complete: Box::new(complete) })
}

pub(super) fn token_change<Q: TokenChange>(
    context: &Check<'_>,
    header: &RequestHeader,
    body: Bytes,
) -> Result<Screened, InvalidRequest> {
    match attribute::<Q>(context.access, header.api_version, decode(header, body.clone())?) {
        Ok(_) => Ok(Screened::whole(body)),
        Err(response) => encode(header, &response).map(Screened::Denied),
    }
}
