//! The API-specific parts of fault injection and of the request log: finding the resources that a request
//! names, and responding with an injected error.

mod keys;

use std::collections::{HashMap, HashSet};
use std::sync::Arc;

use net::{Outbox, PendingResponse, RequestOutcome, Service};
use protocol::request::HeaderView;
use protocol::versions::{self, ApiKey};
use protocol::{ErrorCode, throttle};

pub use crate::connection_state::Release;
use crate::connection_state::{ConnectionState, InjectedError, WHOLE_TOPIC};
pub use crate::dev_hooks::results::{Observer, observe, report_part};
pub use crate::metrics::error_codes::with_first_error;
pub use crate::server::subjects::{Subject, SubjectKinds, subject_kinds};
use crate::server::{BrokerService, subjects};
use crate::wire::TopicKey;

/// The APIs for which an error can be injected for individual partitions or topics.
const PARTIAL_FAILURE_APIS: [i16; 5] =
    [ApiKey::PRODUCE, ApiKey::FETCH, ApiKey::LIST_OFFSETS, ApiKey::OFFSET_COMMIT, ApiKey::METADATA];

/// A predicate that selects partitions by topic name and index. The index is -1 if the request names only the
/// topic.
pub type Partitions<'a> = &'a dyn Fn(&str, i32) -> bool;

/// See [`BrokerService::deferred_error`].
pub type DeferredError = Box<dyn FnOnce(ErrorCode) -> PendingResponse + Send>;

impl BrokerService {
    /// Calls `found` with each resource that a request names. `frame` is the request without its size field,
    /// and must not have been handled yet. `found` must not call the broker.
    ///
    /// Topic ids are translated to names, and unknown ids are omitted. An incremental fetch also names all
    /// partitions of its session. A partition may be reported twice, in which case its first offset applies.
    /// For a malformed request, some or all resources are missing.
    pub fn subjects(&self, frame: &[u8], found: &mut dyn FnMut(Subject<'_>)) {
        if let Ok(header) = HeaderView::parse(frame) {
            self.subjects_with_header(&header, frame, found);
        }
    }

    /// Like [`Self::subjects`], for a caller that has already parsed the header.
    pub(super) fn subjects_with_header(
        &self,
        header: &HeaderView,
        frame: &[u8],
        found: &mut dyn FnMut(Subject<'_>),
    ) {
        // A malformed request needs no handling here, because the broker closes its connection.
        let _ = subjects::find(&self.ctx, header, frame, found);
    }

    /// Like [`net::Service::call`], but responds with the error `code` instead of executing the request.
    ///
    /// With `only`, a Produce, Fetch, ListOffsets or OffsetCommit request fails just for the selected
    /// partitions, and a Metadata request just for the selected topics. The rest of the request is handled
    /// normally. All other APIs fail as a whole.
    ///
    /// A Produce request with acks=0 closes the connection. After [`RequestOutcome::Early`], the caller must
    /// pass the same frame to this method again.
    ///
    /// `code` may be NONE only for a Produce without a transactional id, whose records are then silently
    /// discarded.
    pub fn inject_error(
        &self,
        connection: &mut ConnectionState,
        frame: &mut [u8],
        out: &mut Outbox,
        code: ErrorCode,
        only: Option<Partitions<'_>>,
    ) -> RequestOutcome {
        let can_be_split =
            frame.first_chunk().is_some_and(|key| PARTIAL_FAILURE_APIS.contains(&i16::from_be_bytes(*key)));
        // REBOOTSTRAP_REQUIRED always fails the whole request. It concerns the connection, and clients do not
        // look for it in the result of a topic.
        let can_be_split = can_be_split && code != ErrorCode::REBOOTSTRAP_REQUIRED;

        // Store the error in the connection's state, where the handlers check for it. If `only` selects
        // nothing, the request is handled normally.
        let only =
            only.filter(|_| can_be_split).map(|is_selected| self.selected_partitions(frame, is_selected));
        if only.as_ref().is_none_or(|only| !only.is_empty()) {
            connection.injected_error = Some(Arc::new(InjectedError { code, only }));
        }

        // Use the normal entry point, so that quotas, metrics and the translation of old versions apply as
        // usual.
        let outcome = self.call(connection, frame, out);
        connection.injected_error = None;
        outcome
    }

    /// Returns a function that builds an error response to this request. The caller can use it later to
    /// replace the real response.
    ///
    /// Quotas and metrics do not see the request a second time.
    pub fn deferred_error(&self, connection: &ConnectionState, frame: &[u8]) -> DeferredError {
        let (ctx, mut connection, mut frame) =
            (self.ctx.clone(), connection.without_connection(), frame.to_vec());

        Box::new(move |code| {
            connection.injected_error = Some(Arc::new(InjectedError { code, only: None }));

            // Dispatch a copy of the request directly, which bypasses quotas and metrics. If the future
            // returns `None`, the connection is closed.
            Box::pin(async move {
                loop {
                    let mut out = Outbox::new();
                    match crate::api::dispatch(&ctx, &mut connection, &mut frame, &mut out) {
                        RequestOutcome::Responded | RequestOutcome::NoResponse => return Some(out),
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

    /// The selected partitions of a request. Each topic is listed under both its name and its id, because the
    /// key that a handler uses depends on the API version.
    fn selected_partitions(
        &self,
        frame: &[u8],
        is_selected: Partitions<'_>,
    ) -> HashMap<TopicKey, HashSet<i32>> {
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

/// Raises the throttle time in a response to at least `throttle_ms`. Returns `false` if this version has no
/// throttle time. The connection is not muted.
///
/// `response` is the part of [`Outbox::buffer`] that starts at the response's size field. It must not contain
/// any other response.
pub fn set_throttle(api_key: i16, version: i16, response: &mut [u8], throttle_ms: i32) -> bool {
    // Skip the size and the correlation id. A flexible header has one more byte, for its tagged fields.
    let start = 8 + usize::from(versions::response_header_version(api_key, version) == 1);
    let body = response.get_mut(start..).unwrap_or_default();
    let at = throttle::position(api_key, version, body);
    let Some(field) = at.and_then(|at| body.get_mut(at..)?.first_chunk_mut()) else { return false };
    *field = i32::from_be_bytes(*field).max(throttle_ms).to_be_bytes();
    true
}

/// The key and name of each API that a broker serves in at least one mode.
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

/// All error codes except NONE. [`ErrorCode::name`] returns their names.
pub fn errors() -> impl Iterator<Item = ErrorCode> {
    ErrorCode::ALL.iter().copied().filter(|code| code.is_error())
}

/// The error code with this name, such as `NOT_ENOUGH_REPLICAS`. Returns `None` for the name `NONE`.
pub fn error_code(name: &str) -> Option<ErrorCode> {
    errors().find(|code| code.name() == name)
}
