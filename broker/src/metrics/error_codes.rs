//! Counts the error codes in the response that a thread is writing.
//!
//! The API table lists the fields that contain error codes. Produce, Fetch and ApiVersions encode their
//! responses directly, and call [`record`] instead. If request metrics are off, recording a code costs only
//! the reads of two thread-local cells.

use std::cell::{Cell, RefCell};

use bytes::Bytes;
use protocol::{Decodable, ErrorCode, request};

/// Counts how often each error code occurs in one response.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Tally {
    /// The number of error code fields in the response that contain NONE.
    pub(crate) none: u64,
    /// Each error code other than NONE, with the number of fields that contain it, in order of first
    /// occurrence.
    pub(crate) errors: Vec<(i16, u64)>,
}

impl Tally {
    fn add(&mut self, code: i16) {
        match self.errors.iter_mut().find(|(known, _)| *known == code) {
            _ if code == ErrorCode::NONE.code() => self.none += 1,
            Some((_, count)) => *count += 1,
            None => self.errors.push((code, 1)),
        }
    }

    /// The first error, or NONE.
    pub(crate) fn first(&self) -> ErrorCode {
        ErrorCode(self.errors.first().map_or(0, |(code, _)| *code))
    }
}

thread_local! {
    /// The codes of the response that this thread is writing. `None` if they are not being counted.
    static TALLY: RefCell<Option<Tally>> = const { RefCell::new(None) };
    /// The first error so far. `None` outside of [`with_first_error`].
    static FIRST: Cell<Option<ErrorCode>> = const { Cell::new(None) };
}

/// Runs `write`. Returns its result, and the first error code in the response that it wrote, or NONE.
///
/// `write` is a call into the broker, or one poll of a pending response. If a response takes several polls,
/// only the poll that completes it returns the error.
pub fn with_first_error<T>(write: impl FnOnce() -> T) -> (T, ErrorCode) {
    let outer = FIRST.replace(Some(ErrorCode::NONE));
    let written = write();
    (written, FIRST.replace(outer).unwrap_or(ErrorCode::NONE))
}

/// Records a code for [`with_first_error`] only, without counting it in the metrics.
pub(crate) fn record_first(code: ErrorCode) {
    if code.is_error() && FIRST.get() == Some(ErrorCode::NONE) {
        FIRST.set(Some(code));
    }
}

/// Starts counting the codes in the response that this thread writes next.
pub(crate) fn begin() {
    TALLY.set(Some(Tally::default()));
}

/// Stops counting, and returns the codes recorded since [`begin`].
pub(crate) fn end() -> Tally {
    TALLY.take().unwrap_or_default()
}

/// Records a code in the response that this thread is writing.
pub(crate) fn record(code: ErrorCode) {
    record_first(code);
    TALLY.with_borrow_mut(|tally| {
        if let Some(tally) = tally {
            tally.add(code.code());
        }
    });
}

fn is_watched() -> bool {
    TALLY.with_borrow(Option::is_some) || FIRST.get().is_some()
}

/// A function that passes each error code of a response to a callback. The API table has one for each API.
pub(crate) type CodesOf<R> = fn(&R, &mut dyn FnMut(i16));

/// Records all codes of a response.
pub(crate) fn record_response<R>(response: &R, codes: CodesOf<R>) {
    if is_watched() {
        codes(response, &mut |code| record(ErrorCode(code)));
    }
}

/// Records the codes of a response that the controller has encoded. `frame` excludes the size field.
pub(crate) fn record_frame<R: Decodable>(api_key: i16, version: i16, frame: &Bytes, codes: CodesOf<R>) {
    if is_watched()
        && let Ok((_, body)) = request::parse_response_header(api_key, version, frame)
        && let Ok(response) = protocol::guard::decode_checked(version, frame.slice(body..))
    {
        record_response(&response, codes);
    }
}

#[cfg(test)]
mod tests {
    use bytes::BytesMut;
    use protocol::Encodable;
    use protocol::messages::CreateTopicsResponse;
    use protocol::messages::create_topics_response::CreatableTopicResult;
    use protocol::versions::ApiKey;

    use super::*;

    #[test]
    fn error_codes_are_counted_in_decoded_and_encoded_responses() {
        let codes: CodesOf<CreateTopicsResponse> =
            |a, found| a.topics.iter().for_each(|t| found(t.error_code));
        let topic = |code| CreatableTopicResult::default().with_error_code(code);
        let response = CreateTopicsResponse::default().with_topics(vec![topic(5), topic(0), topic(9)]);
        record_response(&response, codes);
        assert_eq!(end(), Tally::default(), "the request is not watched");
        begin();
        record_response(&response, codes);
        record(ErrorCode(9));
        let tally = end();
        assert_eq!((tally.none, &tally.errors[..]), (1, &[(5, 1), (9, 2)][..]));
        assert_eq!(tally.first(), ErrorCode(5));

        let mut frame = BytesMut::new();
        request::put_response_header(ApiKey::CREATE_TOPICS, 7, 1, &mut frame);
        CreateTopicsResponse::default().with_topics(vec![topic(36)]).encode(&mut frame, 7).unwrap();
        begin();
        record_frame(ApiKey::CREATE_TOPICS, 7, &frame.freeze(), codes);
        assert_eq!(end().errors, [(36, 1)]);
    }
}
