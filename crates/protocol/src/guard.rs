//! Checks the bytes of a request before they are decoded, so that decoding cannot exhaust memory or panic.
//!
//! The guard walks through the body with the help of Kafka's schemas (`schema.rs`).
//! Every length and count must fit into the remaining bytes, and every element must really be there.
//!
//! Even a valid request can need more memory than its length. An element of two bytes may become a struct of
//! eighty, and an unknown tagged field becomes a node of a tree. The guard adds these sizes up. It refuses a
//! body whose decoding would take more than [`MAX_AMPLIFICATION`] times its length plus [`ALLOWANCE`], or
//! more than [`LARGE_AMPLIFICATION`] times its length plus [`LARGE_ALLOWANCE`]. Requests of real clients stay
//! far below that. The caller gets the sum, to count it in its memory budget. A response has only the first
//! limit: it grows with the cluster, and one about many topics is far above the second.
//!
//! Apache Kafka refuses a request with a string of more than [`MAX_STRING_LEN`] bytes, and could not send it
//! on. So the guard refuses it too, and likewise a list of more than [`MAX_ARRAY_LEN`] elements, or more than
//! [`MAX_TAGGED_FIELDS`] tagged fields in a struct.
//!
//! The guard allocates nothing. Its recursion is never deeper than the table.

pub mod repeats;

use bytes::{Buf, Bytes};
use kafka_protocol::protocol::buf::ByteBuf;
use kafka_protocol::protocol::{Decodable, Request as KafkaRequest};

use crate::memory::Shortage;
use crate::schema::field::{Field, Shape};
use crate::schema::requests;
use crate::versions::{self, Api, ApiKey};
use crate::wire::{DecodeError, Form, MAX_STRING_LEN, Reader};

#[cfg(test)]
mod tests;

/// The kind of a message that is embedded in a request as bytes. Each starts with its version. None is
/// flexible.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Embedded {
    /// The subscription that a consumer sends for each protocol in JoinGroup.
    ConsumerSubscription,
    /// The assignment that the leader of a consumer group sends in SyncGroup.
    ConsumerAssignment,
}

/// The highest known version of both embedded messages. Readers treat a higher version like this one.
const MAX_EMBEDDED_VERSION: i16 = 3;

/// The memory of a decoded request may be this many times its length.
pub const MAX_AMPLIFICATION: usize = 64;
/// Bytes of memory that a request may take in addition. This lets a small request have unknown tagged fields.
pub const ALLOWANCE: usize = 16 * 1024;
/// The memory of a large decoded request may be this many times its length.
pub const LARGE_AMPLIFICATION: usize = 4;
/// Bytes of memory that a large request may take in addition: enough for some hundred thousand short names.
pub const LARGE_ALLOWANCE: usize = 8 * 1024 * 1024;

/// The elements of the longest list in a request.
pub const MAX_ARRAY_LEN: usize = 1_000_000;
/// The tagged fields of one struct.
pub const MAX_TAGGED_FIELDS: u32 = 10_000;

// Memory of a map of unknown tagged fields: for its first node, and for each entry if the nodes are half
// full.
const TAG_NODE: usize = 512;
const TAG_ENTRY: usize = 96;

/// The result of a successful check.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Checked {
    /// The length of the body. Bytes after it are ignored, as in Apache Kafka.
    pub body_len: usize,
    /// An upper bound for the bytes that decoding allocates. The frame itself is not counted.
    pub decoded_bytes: usize,
}

impl Checked {
    /// Estimates the memory for handling the request, and for a response that has one entry for each of its entries.
    pub fn handling_bytes(&self) -> usize {
        // A request's strings and bytes are copied for decoding, into the node's state, and into the response.
        const COPIES: usize = 3;
        // A handler's state and response for an entry, such as a partition, are this many times the decoded entry.
        const ENTRY_FACTOR: usize = 7;

        COPIES * self.body_len + ENTRY_FACTOR * self.decoded_bytes
    }
}

/// Why a request must not be decoded.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum GuardError {
    /// No request with this key and version can be decoded.
    #[error("unknown request: API key {key} version {version}")]
    Unknown {
        /// The API key.
        key: i16,
        /// The API version.
        version: i16,
    },
    /// The bytes are malformed.
    #[error(transparent)]
    Malformed(#[from] DecodeError),
    /// The shape is right, but the decoder refuses a value: null where it is not allowed, or text that is not
    /// UTF-8.
    #[error("a field of the request cannot be decoded")]
    Undecodable,
    /// Decoding would take too much memory for the length of the request.
    #[error("a message of {len} bytes would take {decoded_bytes} bytes of memory")]
    Amplified {
        /// The length of the body in bytes.
        len: usize,
        /// What decoding would allocate, in bytes.
        decoded_bytes: usize,
    },
    /// The memory for the translation of an old version is not free.
    #[error(transparent)]
    Shortage(#[from] Shortage),
}

/// Checks the body of a request before it is decoded in `version`. The body is everything after the header.
pub fn check(key: i16, version: i16, body: &[u8]) -> Result<Checked, GuardError> {
    let (api, form) = find(key, version)?;
    walk(form, api.request, body, REQUEST_LIMITS)
}

/// Checks the body of a request and decodes it. Ignores bytes after the body.
///
/// If `body` is a `Bytes`, the strings and records of the request share its memory. If it
/// is a slice, they are copied.
pub fn decode<T: KafkaRequest>(version: i16, body: impl ByteBuf + AsRef<[u8]>) -> Result<T, GuardError> {
    check(T::KEY, version, body.as_ref())?;
    decode_checked(version, body)
}

/// Decodes a body that has passed its check.
pub fn decode_checked<T: Decodable>(version: i16, mut body: impl ByteBuf) -> Result<T, GuardError> {
    T::decode(&mut body, version).map_err(|_| GuardError::Undecodable)
}

/// Checks the body of a response before it is decoded in `version`.
pub fn check_response(key: i16, version: i16, body: &[u8]) -> Result<Checked, GuardError> {
    let (api, form) = find(key, version)?;
    walk(form, api.response, body, RESPONSE_LIMITS)
}

/// Checks the body of the response to a `Q` and decodes it. Ignores bytes after the body.
pub fn decode_response<Q: KafkaRequest>(
    version: i16,
    body: impl ByteBuf + AsRef<[u8]>,
) -> Result<Q::Response, GuardError> {
    check_response(Q::KEY, version, body.as_ref())?;
    decode_checked(version, body)
}

/// Checks a message that is embedded in a request as bytes, before it is decoded in `version`.
///
/// `bytes` starts after the version. If the version is higher than the highest known one, the latter is used.
pub fn check_embedded(message: Embedded, version: i16, bytes: &[u8]) -> Result<Checked, GuardError> {
    let version = version.min(MAX_EMBEDDED_VERSION);
    let fields = match message {
        Embedded::ConsumerSubscription => requests::CONSUMER_PROTOCOL_SUBSCRIPTION,
        Embedded::ConsumerAssignment => requests::CONSUMER_PROTOCOL_ASSIGNMENT,
    };
    walk(Form { version, flexible: false }, fields, bytes, REQUEST_LIMITS)
}

/// Reads the version of an embedded message, checks the bytes and decodes them.
pub fn decode_embedded<T: Decodable>(message: Embedded, mut bytes: Bytes) -> Result<T, GuardError> {
    let version = bytes.try_get_i16().map_err(|_| DecodeError::Truncated)?;
    check_embedded(message, version, &bytes)?;
    T::decode(&mut bytes, version.min(MAX_EMBEDDED_VERSION)).map_err(|_| GuardError::Undecodable)
}

/// What a message may contain.
#[derive(Clone, Copy)]
struct Limits {
    longest_string: usize,
    longest_list: usize,
    /// The memory for a body of this length.
    memory: fn(usize) -> usize,
}

const REQUEST_LIMITS: Limits =
    Limits { longest_string: MAX_STRING_LEN, longest_list: MAX_ARRAY_LEN, memory: max_decoded };
/// The message of an error may quote a long value.
const RESPONSE_LIMITS: Limits =
    Limits { longest_string: usize::MAX, longest_list: usize::MAX, memory: max_amplified };

fn walk(form: Form, fields: &[Field], bytes: &[u8], limits: Limits) -> Result<Checked, GuardError> {
    let mut walk = Walk { form, input: Reader::new(bytes), decoded_bytes: 0, limits };
    walk.fields(fields)?;
    let (len, decoded_bytes) = (bytes.len(), walk.decoded_bytes);
    if decoded_bytes > (limits.memory)(len) {
        return Err(GuardError::Amplified { len, decoded_bytes });
    }
    Ok(Checked { body_len: len - walk.input.left(), decoded_bytes })
}

/// The memory limit for a decoded request of `len` bytes.
pub fn max_decoded(len: usize) -> usize {
    max_amplified(len).min(len.saturating_mul(LARGE_AMPLIFICATION).saturating_add(LARGE_ALLOWANCE))
}

fn max_amplified(len: usize) -> usize {
    len.saturating_mul(MAX_AMPLIFICATION).saturating_add(ALLOWANCE)
}

struct Walk<'a> {
    form: Form,
    input: Reader<'a>,
    decoded_bytes: usize,
    limits: Limits,
}

impl Walk<'_> {
    fn fields(&mut self, fields: &[Field]) -> Result<(), DecodeError> {
        for field in fields {
            if field.is_untagged_in(self.form.version) {
                self.value(&field.shape)?;
            }
        }
        if self.form.flexible { self.tagged(fields) } else { Ok(()) }
    }

    fn value(&mut self, shape: &Shape) -> Result<(), DecodeError> {
        match *shape {
            Shape::Fixed(size) => self.input.bytes(size).map(drop),
            Shape::Str => self.bytes(true, self.limits.longest_string),
            Shape::Bytes => self.bytes(false, usize::MAX),
            Shape::List(element) => {
                let count = self.count(element.memory())?;
                if let Shape::Fixed(size) = *element {
                    return self.input.bytes(count.saturating_mul(size)).map(drop);
                }
                (0..count).try_for_each(|_| self.value(element))
            }
            Shape::Structs(fields, memory) => {
                let count = self.count(memory as usize)?;
                (0..count).try_for_each(|_| self.fields(fields))
            }
            Shape::Object(fields) => self.fields(fields),
            Shape::NullableObject(fields) => match self.input.array()? {
                [1] => self.fields(fields),
                _ => Ok(()),
            },
        }
    }

    fn bytes(&mut self, short: bool, longest: usize) -> Result<(), DecodeError> {
        let len = self.input.length(self.form, short)?.unwrap_or(0);
        if len > longest {
            return Err(DecodeError::Length(len as i64));
        }
        // The decoder copies the bytes if it gets a slice.
        self.decoded_bytes = self.decoded_bytes.saturating_add(len);
        self.input.bytes(len).map(drop)
    }

    fn count(&mut self, memory: usize) -> Result<usize, DecodeError> {
        let count = self.input.length(self.form, false)?.unwrap_or(0);
        if count > self.limits.longest_list {
            return Err(DecodeError::Length(count as i64));
        }
        self.decoded_bytes = self.decoded_bytes.saturating_add(count.saturating_mul(memory));
        Ok(count)
    }

    fn tagged(&mut self, fields: &[Field]) -> Result<(), DecodeError> {
        let mut unknown = 0usize;
        let count = self.input.uvarint()?;
        if count > MAX_TAGGED_FIELDS {
            return Err(DecodeError::Length(count.into()));
        }
        for _ in 0..count {
            let tag = self.input.uvarint()?;
            if i32::try_from(tag).is_err() {
                // The decoder would count this tag but lose the field. No client sends such a tag.
                return Err(DecodeError::Length(tag.into()));
            }
            let size = self.input.uvarint()? as usize;
            let Some(field) = fields.iter().find(|field| field.tag.map(u32::from) == Some(tag)) else {
                self.decoded_bytes = self.decoded_bytes.saturating_add(size);
                self.input.bytes(size)?;
                unknown += 1;
                continue;
            };
            // The decoder ignores the declared size of a known field, so that size must be right.
            let rest = self.input.left().checked_sub(size).ok_or(DecodeError::Truncated)?;
            self.value(&field.shape)?;
            if self.input.left() != rest {
                return Err(DecodeError::Length(size as i64));
            }
        }
        if unknown > 0 {
            let tree = unknown.saturating_mul(TAG_ENTRY).saturating_add(TAG_NODE);
            self.decoded_bytes = self.decoded_bytes.saturating_add(tree);
        }
        Ok(())
    }
}

fn find(key: i16, version: i16) -> Result<(&'static Api, Form), GuardError> {
    // The other old versions are translated before they are checked.
    let has_own_struct = (key, version) == (ApiKey::LIST_OFFSETS, 0);
    let api = versions::api(key).filter(|api| api.versions.contains(&version) || has_own_struct);
    let api = api.ok_or(GuardError::Unknown { key, version })?;
    Ok((api, api.form(version)))
}
