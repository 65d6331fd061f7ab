//! Encodes responses and watch events.

use bytes::Bytes;

use super::Server;
use crate::code::Code;
use crate::jute::Writer;
use crate::request::EVENT_XID;
use crate::sessions;
use crate::tree::EventKind;

/// The state of a session in an event: the client is connected.
const CONNECTED: i32 = 3;

/// The response to a request.
#[derive(Debug)]
pub(super) struct Response {
    /// The number that the client gave to its request.
    pub(super) xid: i32,
    /// The last transaction that the response shows.
    pub(super) zxid: i64,
    /// The result. After an error there is no record.
    pub(super) result: Result<Writer, Code>,
}

impl Response {
    /// The frame with its length.
    pub(super) fn encode(&self) -> Bytes {
        let mut frame =
            header(self.xid, self.zxid, self.result.as_ref().err().map_or(0, |code| *code as i32));
        if let Ok(record) = &self.result {
            frame.raw(record.bytes());
        }
        framed(frame)
    }
}

impl Server {
    /// A response without a record.
    pub(super) fn empty_response(&self, xid: i32) -> Response {
        self.response_with(xid, Writer::new())
    }

    /// A response with a record.
    pub(super) fn response_with(&self, xid: i32, record: Writer) -> Response {
        Response { xid, zxid: self.database.last_zxid, result: Ok(record) }
    }

    /// An error.
    pub(super) fn error_response(&self, xid: i32, code: Code) -> Response {
        Response { xid, zxid: self.database.last_zxid, result: Err(code) }
    }
}

fn header(xid: i32, zxid: i64, error: i32) -> Writer {
    let mut frame = Writer::new();
    // The length is known at the end.
    frame.int(0).int(xid).long(zxid).int(error);
    frame
}

fn framed(frame: Writer) -> Bytes {
    let mut bytes = frame.into_bytes();
    let length = (bytes.len() - 4) as u32;
    bytes[..4].copy_from_slice(&length.to_be_bytes());
    bytes.into()
}

/// An event.
pub(super) fn event(zxid: i64, kind: EventKind, path: &str) -> Bytes {
    let mut frame = header(EVENT_XID, zxid, 0);
    frame.int(kind as i32).int(CONNECTED).string(path);
    framed(frame)
}

/// The response to the first request of a connection. A client without a session learns that its own has
/// expired.
pub(super) fn connected(session: Option<i64>, timeout: i32, has_read_only: bool) -> Bytes {
    let mut frame = Writer::new();
    frame.int(0).int(0);
    match session {
        Some(session) => frame.int(timeout).long(session).buffer(Some(&sessions::password(session))),
        None => frame.int(0).long(0).buffer(Some(&[0; 16])),
    };
    if has_read_only {
        frame.boolean(false);
    }
    framed(frame)
}
