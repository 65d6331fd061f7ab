//! The headers of requests and responses.
//!
//! The API key, the version and the correlation id have the same place in every header. So they can be read
//! even if the version is unknown. This is needed for an ApiVersions request of a future version, which must
//! get a response.

use std::borrow::Cow;
use std::ops::Range;

use bytes::{BufMut, BytesMut};

use crate::versions::{ApiKey, is_flexible, response_header_version};
use crate::wire::{DecodeError, Reader};

/// The header of a request: header version 1, or 2 with tagged fields if the version of the API is flexible.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RequestHeader {
    /// The API key, which may be unknown.
    pub api_key: i16,
    /// The version of the API, which may be unknown.
    pub api_version: i16,
    /// The number that the response must repeat.
    pub correlation_id: i32,
    /// The client id. Invalid UTF-8 is replaced, as in Apache Kafka.
    pub client_id: Option<String>,
    /// Position in the frame where the body begins.
    pub body_start: usize,
}

/// A [`RequestHeader`] that does not copy the client id.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct HeaderView {
    /// The API key, which may be unknown.
    pub api_key: i16,
    /// The version of the API, which may be unknown.
    pub api_version: i16,
    /// The number that the response must repeat.
    pub correlation_id: i32,
    /// The position of the client id in the frame.
    client_id: Option<Range<usize>>,
    /// Position in the frame where the body begins.
    pub body_start: usize,
}

impl HeaderView {
    /// Reads the header at the start of a frame (without its size field).
    pub fn parse(frame: &[u8]) -> Result<Self, DecodeError> {
        let mut input = Reader::new(frame);
        let api_key = input.i16()?;
        let api_version = input.i16()?;
        let correlation_id = input.i32()?;
        if !has_client_id(api_key, api_version) {
            let body_start = frame.len() - input.left();
            return Ok(Self { api_key, api_version, correlation_id, client_id: None, body_start });
        }
        // The client id has no compact length, not even in header version 2. Any negative length means null.
        let client_id = match usize::try_from(input.i16()?) {
            Ok(len) => {
                input.bytes(len)?;
                let end = frame.len() - input.left();
                Some(end - len..end)
            }
            Err(_) => None,
        };
        if is_flexible(api_key, api_version) {
            input.skip_tagged()?;
        }
        Ok(Self { api_key, api_version, correlation_id, client_id, body_start: frame.len() - input.left() })
    }

    /// The client id. `frame` must be the frame that was parsed. Invalid UTF-8 is replaced.
    pub fn client_id<'f>(&self, frame: &'f [u8]) -> Option<Cow<'f, str>> {
        let id = frame.get(self.client_id.clone()?)?;
        // The plain check is several times faster.
        Some(str::from_utf8(id).map_or_else(|_| String::from_utf8_lossy(id), Cow::Borrowed))
    }
}

impl RequestHeader {
    /// Reads the header at the start of a frame (without its size field).
    pub fn parse(frame: &[u8]) -> Result<Self, DecodeError> {
        let view = HeaderView::parse(frame)?;
        Ok(Self {
            api_key: view.api_key,
            api_version: view.api_version,
            correlation_id: view.correlation_id,
            client_id: view.client_id(frame).map(Cow::into_owned),
            body_start: view.body_start,
        })
    }

    /// Appends the header of a request that this node sends.
    ///
    /// A client id of more than 32767 bytes is cut.
    pub fn put(
        api_key: i16,
        api_version: i16,
        correlation_id: i32,
        client_id: Option<&str>,
        out: &mut BytesMut,
    ) {
        out.put_i16(api_key);
        out.put_i16(api_version);
        out.put_i32(correlation_id);
        if !has_client_id(api_key, api_version) {
            return;
        }
        match client_id {
            Some(id) => {
                let id = &id[..id.floor_char_boundary(i16::MAX as usize)];
                out.put_i16(id.len() as i16);
                out.put_slice(id.as_bytes());
            }
            None => out.put_i16(-1),
        }
        if is_flexible(api_key, api_version) {
            out.put_u8(0);
        }
    }
}

/// Appends the header of the response to a request with this API key and version.
pub fn put_response_header(api_key: i16, api_version: i16, correlation_id: i32, out: &mut BytesMut) {
    out.put_i32(correlation_id);
    if response_header_version(api_key, api_version) == 1 {
        out.put_u8(0);
    }
}

/// Reads the header of a response. Returns the correlation id and the position of the body in the frame.
pub fn parse_response_header(
    api_key: i16,
    api_version: i16,
    frame: &[u8],
) -> Result<(i32, usize), DecodeError> {
    let mut input = Reader::new(frame);
    let correlation_id = input.i32()?;
    if response_header_version(api_key, api_version) == 1 {
        input.skip_tagged()?;
    }
    Ok((correlation_id, frame.len() - input.left()))
}

/// Only the oldest ControlledShutdown has header version 0, without a client id.
fn has_client_id(api_key: i16, api_version: i16) -> bool {
    (api_key, api_version) != (ApiKey::CONTROLLED_SHUTDOWN, 0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn header_with_an_unknown_api_or_version_is_still_parsed() {
        let mut frame = BytesMut::new();
        RequestHeader::put(ApiKey::API_VERSIONS, 99, 7, Some("golden"), &mut frame);
        frame.put_slice(b"whatever follows");
        let header = RequestHeader::parse(&frame).unwrap();
        assert_eq!((header.api_key, header.api_version, header.correlation_id), (18, 99, 7));
        assert_eq!(&frame[header.body_start..], b"whatever follows");
        let mut frame = BytesMut::new();
        RequestHeader::put(4711, 0, 8, None, &mut frame);
        assert_eq!(RequestHeader::parse(&frame).unwrap().client_id, None);
    }

    #[test]
    fn client_id_may_be_invalid_utf8_or_have_a_negative_length() {
        let frame = [0, 3, 0, 0, 0, 0, 0, 1, 0, 2, 0xc3, 0x28];
        assert_eq!(RequestHeader::parse(&frame).unwrap().client_id.as_deref(), Some("\u{fffd}("));
        let frame = [0, 3, 0, 0, 0, 0, 0, 1, 0x80, 0];
        assert_eq!(RequestHeader::parse(&frame).unwrap().client_id, None);
        let frame = [0, 3, 0, 0, 0, 0, 0, 1, 0x7f, 0xff, b'a'];
        assert_eq!(RequestHeader::parse(&frame), Err(DecodeError::Truncated));
    }

    #[test]
    fn response_headers_round_trip() {
        for (key, version) in [(ApiKey::METADATA, 8), (ApiKey::METADATA, 9), (ApiKey::API_VERSIONS, 4)] {
            let mut frame = BytesMut::new();
            put_response_header(key, version, 4711, &mut frame);
            assert_eq!(parse_response_header(key, version, &frame), Ok((4711, frame.len())));
            assert_eq!(frame.len(), if (key, version) == (ApiKey::METADATA, 9) { 5 } else { 4 });
        }
    }
}
