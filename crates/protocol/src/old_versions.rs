//! The request versions that Apache Kafka 3.9 serves, and that Kafka 4 has removed (KIP-896).
//!
//! Such a request is translated to the lowest current version, and its response is translated back. It can
//! therefore be forwarded to a Kafka 4 controller, and the guard, authorization and handlers see only current
//! versions. The translation follows the generated schema: a field that only the source has is dropped, and
//! one that only the target has gets its default.
//!
//! Invariants: a translation keeps the header version, and its size is bounded like that of a decoded
//! request. Produce, the Fetch response and ListOffsets differ in more than their fields, so their handlers
//! know the old versions.

#[cfg(test)]
mod tests;

use std::collections::HashMap;
use std::ops::RangeInclusive;

use bytes::{BufMut, BytesMut};
use uuid::Uuid;

use crate::ErrorCode;
pub use crate::generated::apis::list_offsets_v0;
use crate::guard::{self, GuardError};
use crate::memory::Claim;
use crate::request::{HeaderView, parse_response_header};
use crate::schema::field::{Field, Shape, id_of};
use crate::versions::{Api, ApiKey, Listener, api, range};
use crate::wire::{DecodeError, Form, Reader};

const TOPIC_ID: u32 = id_of("TopicId");
const TOPIC_NAME: u32 = id_of("TopicName");
const ERROR_CODE: u32 = id_of("ErrorCode");
const IS_DEFAULT: u32 = id_of("IsDefault");
/// The config source of a property that has its default value.
const DEFAULT_CONFIG: u8 = 5;

fn has_old_version(api: &Api, version: i16) -> bool {
    (0..*api.versions.start()).contains(&version) && version <= api.highest_with_zookeeper
}

/// Whether a listener serves this version although Kafka 4 has removed it.
pub fn is_old(listener: Listener, key: i16, version: i16) -> bool {
    // The quorum needs fields that no old version of Fetch has.
    (listener, key) != (Listener::Controller, ApiKey::FETCH)
        && range(listener, key).is_some()
        && api(key).is_some_and(|api| has_old_version(api, version))
}

/// All versions of an API that a listener serves; `None` if the listener does not have the API.
pub fn advertised(listener: Listener, key: i16) -> Option<RangeInclusive<i16>> {
    range(listener, key).map(|range| if is_old(listener, key, 0) { 0..=*range.end() } else { range })
}

/// Translates one request of an old version, and then its response.
pub struct Translation {
    api: &'static Api,
    version: i16,
    /// The encoded topic names of the request, if the current version has ids instead.
    names: HashMap<Uuid, Vec<u8>>,
}

impl Translation {
    /// Translates the frame of a request, without its size field. `topic_id` looks up a topic by name. The
    /// new frame has the lowest current version in its header, and still has to pass the guard.
    pub fn of_request(
        frame: &[u8],
        topic_id: &dyn Fn(&str) -> Option<Uuid>,
    ) -> Result<(Self, BytesMut), GuardError> {
        let HeaderView { api_key: key, api_version: version, body_start, .. } = HeaderView::parse(frame)?;
        let is_translated = !matches!(key, ApiKey::PRODUCE | ApiKey::LIST_OFFSETS);
        let api = api(key).filter(|api| is_translated && has_old_version(api, version));
        let api = api.ok_or(GuardError::Unknown { key, version })?;
        let (head, body) = frame.split_at(body_start);
        let mut walk = Walk {
            key,
            from: api.form(version),
            to: *api.versions.start(),
            input: Reader::new(body),
            topic_id,
            names: HashMap::new(),
            limit: head.len().saturating_add(guard::max_decoded(body.len())),
            out: head.into(),
        };
        walk.out[2..4].copy_from_slice(&walk.to.to_be_bytes());
        walk.fields(api.request)?;
        walk.out.put_slice(walk.input.rest());
        Ok((Self { api, version, names: walk.names }, walk.out))
    }

    /// Translates the frame of the response, without its size field, to the version of the client.
    pub fn response(self, frame: &[u8]) -> Result<BytesMut, GuardError> {
        let Self { api, version, names } = self;
        let (_, body_start) = parse_response_header(api.key, version, frame)?;
        let (head, body) = frame.split_at(body_start);

        // The translation is one copy of the response, and the caller puts another into its outbox.
        let mut claim = Claim::new();
        claim.cover(2 * frame.len())?;

        let mut walk = Walk {
            key: api.key,
            from: api.form(*api.versions.start()),
            to: version,
            input: Reader::new(body),
            topic_id: &|_| None,
            names,
            limit: usize::MAX,
            out: head.into(),
        };
        walk.fields(api.response)?;
        Ok(walk.out)
    }
}

struct Walk<'a> {
    key: i16,
    from: Form,
    to: i16,
    input: Reader<'a>,
    topic_id: &'a dyn Fn(&str) -> Option<Uuid>,
    names: HashMap<Uuid, Vec<u8>>,
    /// The maximum size of `out` and `names` together.
    limit: usize,
    out: BytesMut,
}

impl<'a> Walk<'a> {
    fn fields(&mut self, fields: &[Field]) -> Result<(), GuardError> {
        let form = self.from;
        let mut dropped: &[u8] = &[];
        for field in fields {
            match (field.is_untagged_in(form.version), field.is_untagged_in(self.to)) {
                (true, true) => self.keep(field)?,
                (true, false) => dropped = field.shape.skip(form, &mut self.input)?,
                (false, true) => self.add(field, dropped)?,
                (false, false) => {}
            }
        }
        self.copy(|input| input.end_struct(form))?;
        let memory = self.out.len() + self.names.len() * size_of::<(Uuid, Vec<u8>)>();
        if memory > self.limit {
            return Err(GuardError::Amplified { len: self.out.len(), decoded_bytes: memory });
        }
        Ok(())
    }

    /// Copies a field that both versions have.
    fn keep(&mut self, field: &Field) -> Result<(), GuardError> {
        let form = self.from;
        if let Shape::Structs(fields, _) = field.shape {
            for _ in 0..self.copy(|input| input.length(form, false))?.unwrap_or(0) {
                self.fields(fields)?;
            }
        } else if (self.key, field.id) == (ApiKey::ALTER_PARTITION, ERROR_CODE) {
            let known_to_client = match ErrorCode(self.input.i16()?) {
                ErrorCode::UNKNOWN_TOPIC_ID => ErrorCode::UNKNOWN_TOPIC_OR_PARTITION,
                ErrorCode::INELIGIBLE_REPLICA => ErrorCode::OPERATION_NOT_ATTEMPTED,
                ErrorCode::NEW_LEADER_ELECTED => ErrorCode::FENCED_LEADER_EPOCH,
                other => other,
            };
            self.out.put_i16(known_to_client.code());
        } else {
            self.out.put_slice(field.shape.skip(form, &mut self.input)?);
        }
        Ok(())
    }

    /// Writes a field that the source lacks. In the schemas, an old field directly precedes the one that
    /// replaced it.
    fn add(&mut self, field: &Field, previous: &[u8]) -> Result<(), GuardError> {
        let mut next = self.input;
        match (field.id, field.shape) {
            (TOPIC_ID, _) => {
                let name = Reader::new(previous).nullable_string(self.from)?.unwrap_or_default();
                // An unknown topic gets an id that no topic has: random ids have their version in the upper
                // half.
                let id = (self.topic_id)(name).unwrap_or(Uuid::from_u64_pair(1, self.names.len() as u64));
                self.names.insert(id, previous.to_vec());
                self.out.put_slice(id.as_bytes());
            }
            (TOPIC_NAME, _) => {
                self.out.put_slice(self.names.get(&next.uuid()?).ok_or(GuardError::Undecodable)?)
            }
            (IS_DEFAULT, _) => self.out.put_u8((next.array()? == [DEFAULT_CONFIG]).into()),
            (_, Shape::Fixed(size @ ..=8)) => self.out.put_int(field.default.into(), size),
            (_, Shape::Str) if !self.from.flexible => self.out.put_i16(field.default as i16),
            // No old version lacks a field of another type.
            _ => return Err(GuardError::Undecodable),
        }
        Ok(())
    }

    /// Appends the bytes that `read` consumes.
    fn copy<T>(
        &mut self,
        read: impl FnOnce(&mut Reader<'a>) -> Result<T, DecodeError>,
    ) -> Result<T, DecodeError> {
        let before = self.input.rest();
        let value = read(&mut self.input)?;
        self.out.put_slice(&before[..before.len() - self.input.left()]);
        Ok(value)
    }
}
