//! Reads from the bytes of a message what a decoded one does not tell: the order of its maps, and unknown fields.

use std::collections::HashMap;

use prost_reflect::MessageDescriptor;
use prost_reflect::prost::encoding::{DecodeContext, WireType, decode_key, decode_varint, skip_field};

use super::ANY;
use crate::limits::NESTING;

/// The contents of the length-delimited fields of a message.
pub(super) struct Contents<'a>(HashMap<u32, Vec<&'a [u8]>>);

impl<'a> Contents<'a> {
    /// A message that occurs several times is merged from all its pieces.
    pub(super) fn of(pieces: &[&'a [u8]]) -> Self {
        let mut contents = HashMap::<_, Vec<_>>::new();
        for (number, content) in pieces.iter().flat_map(|piece| fields(piece)) {
            contents.entry(number).or_default().extend(content);
        }
        Self(contents)
    }

    /// Each occurrence of a field, in order.
    pub(super) fn get(&self, number: u32) -> &[&'a [u8]] {
        self.0.get(&number).map_or(&[], Vec::as_slice)
    }
}

/// The number of each field, and its content if it has a length. It ends where the bytes are invalid.
fn fields(mut bytes: &[u8]) -> impl Iterator<Item = (u32, Option<&[u8]>)> {
    std::iter::from_fn(move || {
        let (number, wire_type) = decode_key(&mut bytes).ok()?;
        if wire_type != WireType::LengthDelimited {
            skip_field(wire_type, number, &mut bytes, DecodeContext::default()).ok()?;
            return Some((number, None));
        }

        let length = usize::try_from(decode_varint(&mut bytes).ok()?).ok()?;
        Some((number, Some(bytes.split_off(..length)?)))
    })
}

/// The type that the URL of an `Any` names.
pub(super) fn packed_type(any: &MessageDescriptor, url: &str) -> Option<MessageDescriptor> {
    any.parent_pool().get_message_by_name(url.rsplit('/').next()?)
}

/// Whether the bytes have a field, at any depth, that the schema does not declare.
pub(super) fn has_unknown_fields(message: &MessageDescriptor, bytes: &[u8], depth: usize) -> bool {
    if depth > NESTING {
        return false;
    }
    if message.full_name() == ANY {
        let contents = Contents::of(&[bytes]);
        let packed = contents.get(1).last().and_then(|url| packed_type(message, str::from_utf8(url).ok()?));
        let packed = packed.zip(contents.get(2).last());
        return packed.is_some_and(|(inner, bytes)| has_unknown_fields(&inner, bytes, depth + 1));
    }

    fields(bytes).any(|(number, content)| {
        let of_field = message.get_field(number).map(|field| field.kind());
        let Some(kind) = of_field.or_else(|| Some(message.get_extension(number)?.kind())) else {
            return true;
        };
        kind.as_message()
            .zip(content)
            .is_some_and(|(inner, bytes)| has_unknown_fields(inner, bytes, depth + 1))
    })
}
