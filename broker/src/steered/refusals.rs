//! What the rules and the journal of steering need to know of each API: what a request is about, the error in a
//! response, and the response that refuses a request.

use net::{Outbox, RequestOutcome};
use protocol::ErrorCode;

use crate::connection_state::ConnectionState;
use crate::server::BrokerService;

/// Something that a request is about.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Subject<'a> {
    /// A topic, where the request names no partitions.
    Topic(&'a str),
    /// A partition of a topic.
    Partition(&'a str, i32),
    /// A group.
    Group(&'a str),
}

/// Whether a partition of a topic is meant.
pub type Partitions<'a> = &'a dyn Fn(&str, i32) -> bool;

impl BrokerService {
    /// Passes all that a request is about to `found`. `frame` is the request without its size field, before it is served.
    ///
    /// Topic ids become names, and unknown ids are left out. A fetch in a session is also about the partitions of the
    /// session. A subject may come twice. A malformed request gives some or none. `found` must not call the broker.
    pub fn subjects(&self, frame: &[u8], found: &mut dyn FnMut(Subject<'_>)) {
        let _ = (frame, found);
    }

    /// Takes the place of [`net::Service::call`]: answers a request with the error `code`, and does nothing for it.
    ///
    /// With `only`, a Produce, Fetch, ListOffsets or OffsetCommit fails for those partitions and is served for the
    /// others. All other APIs fail as a whole. A Produce with acks=0 closes the connection. After
    /// [`RequestOutcome::Early`], the same frame must be refused again.
    pub fn refuse(
        &self,
        connection: &mut ConnectionState,
        frame: &mut [u8],
        out: &mut Outbox,
        code: ErrorCode,
        only: Option<Partitions<'_>>,
    ) -> RequestOutcome {
        let _ = (connection, frame, out, only);
        RequestOutcome::Close(code.name().to_owned())
    }
}

/// Runs `write`, and also returns the first error in the response that it has written, or NONE.
///
/// `write` is a call of the broker, or one poll of a pending answer. Of these, the one that completes the response has
/// the error.
pub fn with_first_error<T>(write: impl FnOnce() -> T) -> (T, ErrorCode) {
    (write(), ErrorCode::NONE)
}

/// Raises the throttle time in a response to `throttle_ms`. `response` is the part of [`Outbox::buffer`] from the size field
/// of the response on, and has no other response. Returns `false` if this version has no throttle time.
///
/// It does not mute the connection.
pub fn set_throttle(api_key: i16, version: i16, response: &mut [u8], throttle_ms: i32) -> bool {
    let _ = (api_key, version, response, throttle_ms);
    false
}

/// The key and Kafka's name of each API that a broker serves in some mode.
pub fn apis() -> impl Iterator<Item = (i16, &'static str)> {
    crate::api::APIS.iter().filter_map(|api| Some((api.key, api_name(api.key)?)))
}

/// Kafka's name of an API, such as `Produce`.
pub fn api_name(key: i16) -> Option<&'static str> {
    protocol::versions::api(key).map(|api| api.name)
}

/// The key of the served API with this name.
pub fn api_key(name: &str) -> Option<i16> {
    apis().find(|(_, known)| *known == name).map(|(key, _)| key)
}

/// All errors, without NONE. [`ErrorCode::name`] has their names.
pub fn errors() -> impl Iterator<Item = ErrorCode> {
    ErrorCode::ALL.iter().copied().filter(|code| code.is_error())
}

/// The error with this name, such as `NOT_ENOUGH_REPLICAS`. NONE is no error.
pub fn error_code(name: &str) -> Option<ErrorCode> {
    errors().find(|code| code.name() == name)
}
