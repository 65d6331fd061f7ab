//! Per-API support for rules and the request log: the resources that a request names, and injected error responses.

mod keys;
mod subjects;

use std::collections::{HashMap, HashSet};
use std::sync::Arc;

use net::{Outbox, PendingResponse, RequestOutcome, Service};
use protocol::request::HeaderView;
use protocol::versions::{self, ApiKey};
use protocol::{ErrorCode, throttle};

pub use self::subjects::{Subject, SubjectKinds, subject_kinds};
pub use crate::connection_state::Release;
use crate::connection_state::{ConnectionState, Refusal, WHOLE_TOPIC};
pub use crate::hooks::results::{Observer, note_part, observe};
pub use crate::metrics::error_codes::with_first_error;
use crate::server::BrokerService;
use crate::wire::TopicKey;

/// The APIs that can fail for single partitions or topics.
const PARTIAL_FAILURE_APIS: [i16; 5] =
    [ApiKey::PRODUCE, ApiKey::FETCH, ApiKey::LIST_OFFSETS, ApiKey::OFFSET_COMMIT, ApiKey::METADATA];

/// Whether a partition of a topic is meant. A request that names only the topic has the partition -1.
pub type Partitions<'a> = &'a dyn Fn(&str, i32) -> bool;

/// See [`BrokerService::refuse_later`].
pub type LateRefusal = Box<dyn FnOnce(ErrorCode) -> PendingResponse + Send>;

impl BrokerService {
    /// Passes all that a request is about to `found`. `frame` is the request without its size field, before it is served.
    ///
    /// Topic ids become names, and unknown ids are left out. A fetch in a session is also about the partitions of the
    /// session. A partition may come twice; its first offset counts. A malformed request gives some or none. `found` must not call the broker.
    pub fn subjects(&self, frame: &[u8], found: &mut dyn FnMut(Subject<'_>)) {
        if let Ok(header) = HeaderView::parse(frame) {
            self.subjects_behind(&header, frame, found);
        }
    }

    /// [`Self::subjects`] for a caller that has read the header.
    pub(super) fn subjects_behind(
        &self,
        header: &HeaderView,
        frame: &[u8],
        found: &mut dyn FnMut(Subject<'_>),
    ) {
        // The broker closes the connection of a malformed request.
        let _ = subjects::find(&self.ctx, header, frame, found);
    }

    /// Takes the place of [`net::Service::call`]: answers a request with the error `code`, and does nothing for it.
    ///
    /// With `only`, a Produce, Fetch, ListOffsets or OffsetCommit fails for those partitions, a Metadata for those topics,
    /// and each is served for the others. All other APIs fail as a whole. A Produce with acks=0 closes the connection. After
    /// [`RequestOutcome::Early`], the same frame must be refused again.
    ///
    /// `code` may be NONE only for a Produce without a transactional id, whose records are then silently discarded.
    pub fn refuse(
        &self,
        connection: &mut ConnectionState,
        frame: &mut [u8],
        out: &mut Outbox,
        code: ErrorCode,
        only: Option<Partitions<'_>>,
    ) -> RequestOutcome {
        let can_be_split = frame.first_chunk().is_some_and(|key| PARTIAL_FAILURE_APIS.contains(&i16::from_be_bytes(*key)));
        // This error is about the connection, and clients do not look for it at a topic.
        let can_be_split = can_be_split && code != ErrorCode::REBOOTSTRAP_REQUIRED;
        let only = only.filter(|_| can_be_split).map(|is_selected| self.selected_partitions(frame, is_selected));
        if only.as_ref().is_none_or(|only| !only.is_empty()) {
            connection.refusal = Some(Arc::new(Refusal { code, only }));
        }
        // Quotas, metrics and the translation of old versions treat it like any other request.
        let outcome = self.call(connection, frame, out);
        connection.refusal = None;
        outcome
    }

    /// Returns a function that builds the error response to this request, to replace its real response later.
    ///
    /// Quotas and metrics do not see the request a second time.
    pub fn refuse_later(&self, connection: &ConnectionState, frame: &[u8]) -> LateRefusal {
        let (ctx, mut connection, mut frame) =
            (self.ctx.clone(), connection.without_connection(), frame.to_vec());
        Box::new(move |code| {
            connection.refusal = Some(Arc::new(Refusal { code, only: None }));
            Box::pin(async move {
                loop {
                    let mut out = Outbox::new();
                    match crate::api::dispatch(&ctx, &mut connection, &mut frame, &mut out) {
                        RequestOutcome::Answered | RequestOutcome::Unanswered => return Some(out),
                        RequestOutcome::Early(wait) => wait.await,
                        RequestOutcome::Pending(response) | RequestOutcome::Exclusive(response) => {
                            return response.await;
                        }
                        RequestOutcome::Last(_) | RequestOutcome::Close(_) => return None,
                    }
                }
            })
        })
    }

    /// The partitions of a request that are meant, by the name and by the id of their topic.
    fn selected_partitions(&self, frame: &[u8], is_selected: Partitions<'_>) -> HashMap<TopicKey, HashSet<i32>> {
        let (image, mut selected_partitions) = (self.image(), HashMap::<_, HashSet<_>>::new());
        self.subjects(frame, &mut |subject| {
            let (name, index) = match subject {
                Subject::Partition(name, index) => (name, index),
                Subject::Topic(name) => (name, WHOLE_TOPIC),
                _ => return,
            };
            if is_selected(name, index) {
                let id = image.topics.by_name(name).map(|topic| TopicKey::Id(topic.id));
                for key in id.into_iter().chain([TopicKey::Name(name.into())]) {
                    selected_partitions.entry(key).or_default().insert(index);
                }
            }
        });
        selected_partitions
    }
}

/// Raises the throttle time in a response to `throttle_ms`. `response` is the part of [`Outbox::buffer`] from the size field
/// of the response on, and has no other response. Returns `false` if this version has no throttle time.
///
/// It does not mute the connection.
pub fn set_throttle(api_key: i16, version: i16, response: &mut [u8], throttle_ms: i32) -> bool {
    // The size and the correlation id, and in flexible versions a byte for tagged fields.
    let start = 8 + usize::from(versions::response_header_version(api_key, version) == 1);
    let body = response.get_mut(start..).unwrap_or_default();
    let at = throttle::position(api_key, version, body);
    let Some(field) = at.and_then(|at| body.get_mut(at..)?.first_chunk_mut()) else { return false };
    *field = i32::from_be_bytes(*field).max(throttle_ms).to_be_bytes();
    true
}

/// The key and Kafka's name of each API that a broker serves in some mode.
pub fn apis() -> impl Iterator<Item = (i16, &'static str)> {
    crate::api::APIS.iter().filter_map(|api| Some((api.key, api_name(api.key)?)))
}

/// Kafka's name of an API, such as `Produce`.
pub fn api_name(key: i16) -> Option<&'static str> {
    versions::api(key).map(|api| api.name)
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
