//! Reports the errors and offsets in a response to the request log and the fault injection rules, while the
//! response is being written.
//!
//! Parsing the finished response would not work. Parts of it may be file ranges instead of bytes in memory,
//! and a Produce with acks=0 has no response at all.

use std::cell::RefCell;
use std::sync::Arc;

use metadata::MetadataImage;
use protocol::ErrorCode;
use protocol::response_parts::{self, Part};

use crate::metrics::error_codes::{record_first, with_first_error};
use crate::wire::{PartitionKey, TopicKey};

/// Receives the results of one request.
pub trait Observer: Send + Sync {
    /// Called for each part of the request, such as a partition or a group, whose result has an error or an
    /// offset. Topics are identified by name.
    fn observe(&self, part: &Part<'_>);

    /// Called with each message that the response gives for an error.
    fn observe_message(&self, _message: &str) {}
}

struct Observation {
    observer: Arc<dyn Observer>,
    image: Arc<MetadataImage>,
    has_error: bool,
}

thread_local! {
    /// One element for each call of [`observe`] on this thread's stack.
    static OBSERVATIONS: RefCell<Vec<Observation>> = const { RefCell::new(Vec::new()) };
}

/// Ends an observation even if the handler panics.
struct Observing;

impl Drop for Observing {
    fn drop(&mut self) {
        OBSERVATIONS.with_borrow_mut(Vec::pop);
    }
}

/// Runs `write`, which calls the broker or polls a pending response, and reports the results to `observer`.
/// Also returns the first error in the response.
///
/// `image` is used to translate topic ids to names. It should be the image from when the request arrived,
/// because a topic may be deleted before the response is written.
pub fn observe<T>(
    observer: Arc<dyn Observer>,
    image: Arc<MetadataImage>,
    write: impl FnOnce() -> T,
) -> (T, ErrorCode) {
    OBSERVATIONS.with_borrow_mut(|all| all.push(Observation { observer, image, has_error: false }));
    let _observing = Observing;
    let (written, error) = with_first_error(write);

    // If no part has reported the error, report it for the request as a whole.
    if error.is_error() && OBSERVATIONS.with_borrow(|all| all.last().is_some_and(|own| !own.has_error)) {
        report_part(Part { error, ..Part::default() });
    }
    record_first(error);
    (written, error)
}

/// Whether the response that this thread is writing has an observer.
pub(crate) fn is_observed() -> bool {
    OBSERVATIONS.with_borrow(|all| !all.is_empty())
}

/// Reports a part of the response that this thread is writing. A negative offset is treated as absent.
pub fn report_part(part: Part<'_>) {
    let offset = part.offset.filter(|offset| *offset >= 0);
    if offset.is_none() && !part.error.is_error() {
        return;
    }

    record_first(part.error);
    OBSERVATIONS.with_borrow_mut(|all| {
        for Observation { observer, image, has_error } in all {
            let mut part = Part { offset, ..part };
            if let (None | Some(""), Some(id)) = (part.scope.topic, part.topic_id) {
                part.scope.topic = Some(image.topics.by_id(id).map_or("", |topic| &topic.name));
            }
            *has_error |= part.error.is_error();
            observer.observe(&part);
        }
    });
}

/// Reports the message for an error in the response that this thread is writing.
pub(crate) fn report_message(message: &str) {
    OBSERVATIONS.with_borrow(|all| all.iter().for_each(|one| one.observer.observe_message(message)));
}

/// Reports the result for a partition of a fetch.
pub(crate) fn report_partition((topic, index): &PartitionKey, error: ErrorCode, offset: Option<i64>) {
    let mut part = Part { error, offset, ..Part::default() };
    part.scope.partition = Some(*index);
    match topic {
        TopicKey::Name(name) => part.scope.topic = Some(name),
        TopicKey::Id(id) => part.topic_id = Some(*id),
    }
    report_part(part);
}

/// Reports all parts of an encoded response.
pub(crate) fn report_body(api_key: i16, version: i16, body: &[u8]) {
    if is_observed() {
        response_parts::find(api_key, version, body, &mut report_part);
    }
}
