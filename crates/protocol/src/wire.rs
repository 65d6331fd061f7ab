//! The encodings of single fields, for the generated structs and for the hand-written Produce and Fetch.
//!
//! A message is read and written in a [`Form`]: its version, and whether that version is "flexible". Flexible
//! versions have compact lengths and tagged fields (KIP-482). Reading never allocates more than the remaining
//! bytes justify, whatever a count or length claims.

mod writer;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::{BufMut, Bytes, BytesMut};
use uuid::Uuid;

pub use self::writer::{FieldWriter, put_uvarint};
use crate::id::base64_id;

/// The maximum length of a string in a request, even where its length field could hold more.
pub const MAX_STRING_LEN: usize = 0x7fff;

/// Why a message cannot be decoded.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum DecodeError {
    /// The bytes end inside a field.
    #[error("unexpected end of data inside a field")]
    Truncated,
    /// A length or count is negative, or larger than the remaining bytes allow.
    #[error("length {0} is out of bounds")]
    Length(i64),
    /// A string is not UTF-8.
    #[error("a string is not UTF-8")]
    NotUtf8,
    /// A field that cannot be null is null.
    #[error("null in a field that cannot be null")]
    Null,
    /// A variable-length integer has more bytes than its type allows.
    #[error("a variable-length integer is too long")]
    VarintTooLong,
    /// The message has no such version.
    #[error("{message} has no version {version}")]
    Version {
        /// The message's name.
        message: &'static str,
        /// The requested version.
        version: i16,
    },
    /// There are bytes after the message, or after a tagged field within its declared size.
    #[error("{0} bytes are left over")]
    Trailing(usize),
}

/// Why a message cannot be encoded in the requested version.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum EncodeError {
    /// The message has no such version.
    #[error("{message} has no version {version}")]
    Version {
        /// The message's name.
        message: &'static str,
        /// The requested version.
        version: i16,
    },
    /// A field is set that the version does not have. Its value would be lost.
    #[error("version {version} cannot carry the field {field}")]
    FieldNotInVersion {
        /// The field's name.
        field: &'static str,
        /// The requested version.
        version: i16,
    },
    /// A string, byte string or list is too long for its length field.
    #[error("length {0} does not fit its length field")]
    TooLong(usize),
}

/// The layout of a message.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Form {
    /// The message's version.
    pub version: i16,
    /// Whether this version is flexible: it has compact lengths and tagged fields.
    pub flexible: bool,
}

/// A value with a Kafka encoding.
pub trait Wire {
    /// Whether a tagged field with its default value is left out.
    fn omits_default(&self) -> bool {
        true
    }
    /// Appends the value to `out`.
    fn put(&self, form: Form, out: &mut BytesMut) -> Result<(), EncodeError>;
    /// Reads the value from the front of `input`.
    fn take(form: Form, input: &mut Reader<'_>) -> Result<Self, DecodeError>
    where
        Self: Sized;
    /// Appends the value as JSON, in the form that Apache Kafka's tools print.
    fn show(&self, form: Form, out: &mut String);
}

/// Reads bytes from the front. Every read checks how many are left.
#[derive(Debug, Clone, Copy)]
pub struct Reader<'a> {
    rest: &'a [u8],
}

impl<'a> Reader<'a> {
    /// Reads from the start of `bytes`.
    pub fn new(bytes: &'a [u8]) -> Self {
        Self { rest: bytes }
    }

    /// The bytes that were not read yet.
    pub fn rest(&self) -> &'a [u8] {
        self.rest
    }

    /// The number of bytes that were not read yet.
    pub fn left(&self) -> usize {
        self.rest.len()
    }

    /// Reads the next `len` bytes.
    #[inline]
    pub fn bytes(&mut self, len: usize) -> Result<&'a [u8], DecodeError> {
        let (taken, rest) = self.rest.split_at_checked(len).ok_or(DecodeError::Truncated)?;
        self.rest = rest;
        Ok(taken)
    }

    /// Reads the next `N` bytes. Used for big-endian integers.
    #[inline]
    pub fn array<const N: usize>(&mut self) -> Result<[u8; N], DecodeError> {
        let (taken, rest) = self.rest.split_first_chunk::<N>().ok_or(DecodeError::Truncated)?;
        self.rest = rest;
        Ok(*taken)
    }

    /// Reads an INT16.
    #[inline]
    pub fn i16(&mut self) -> Result<i16, DecodeError> {
        self.array().map(i16::from_be_bytes)
    }

    /// Reads an INT32.
    #[inline]
    pub fn i32(&mut self) -> Result<i32, DecodeError> {
        self.array().map(i32::from_be_bytes)
    }

    /// Reads an INT64.
    #[inline]
    pub fn i64(&mut self) -> Result<i64, DecodeError> {
        self.array().map(i64::from_be_bytes)
    }

    /// Reads a UUID.
    #[inline]
    pub fn uuid(&mut self) -> Result<Uuid, DecodeError> {
        self.array().map(Uuid::from_bytes)
    }

    /// Reads an unsigned variable-length integer of at most 32 bits.
    #[inline]
    pub fn uvarint(&mut self) -> Result<u32, DecodeError> {
        let mut value = 0u32;
        for shift in [0, 7, 14, 21, 28] {
            let [byte] = self.array::<1>()?;
            value |= u32::from(byte & 0x7f) << shift;
            if byte & 0x80 == 0 {
                return Ok(value);
            }
        }
        Err(DecodeError::VarintTooLong)
    }

    /// Reads one tagged field: its tag and its bytes.
    pub(crate) fn tagged(&mut self) -> Result<(u32, &'a [u8]), DecodeError> {
        let (tag, size) = (self.uvarint()?, self.uvarint()?);
        Ok((tag, self.bytes(size as usize)?))
    }

    /// Reads past the tagged fields at the end of a struct or a header.
    #[inline]
    pub(crate) fn skip_tagged(&mut self) -> Result<(), DecodeError> {
        (0..self.uvarint()?).try_for_each(|_| self.tagged().map(drop))
    }

    /// Skips the tagged fields at the end of a struct, if the version has them.
    #[inline]
    pub fn end_struct(&mut self, form: Form) -> Result<(), DecodeError> {
        if form.flexible { self.skip_tagged() } else { Ok(()) }
    }

    /// Reads the number of elements of an array that cannot be null.
    #[inline]
    pub fn count(&mut self, form: Form) -> Result<usize, DecodeError> {
        self.length(form, false)?.ok_or(DecodeError::Null)
    }

    /// Reads a string of a request without copying it. As in Apache Kafka, any negative length means null.
    #[inline]
    pub fn nullable_string(&mut self, form: Form) -> Result<Option<&'a str>, DecodeError> {
        let Ok(len) = usize::try_from(self.length_field(form, true)?) else { return Ok(None) };
        if len > MAX_STRING_LEN {
            return Err(DecodeError::Length(len as i64));
        }
        str::from_utf8(self.bytes(len)?).map(Some).map_err(|_| DecodeError::NotUtf8)
    }

    /// Reads a byte string without copying it. Any negative length means null.
    #[inline]
    pub fn nullable_bytes(&mut self, form: Form) -> Result<Option<&'a [u8]>, DecodeError> {
        let Ok(len) = usize::try_from(self.length_field(form, false)?) else { return Ok(None) };
        self.bytes(len).map(Some)
    }

    /// In versions that are not flexible, the field has 2 bytes if `short` is set (strings), and otherwise 4.
    #[inline]
    pub(crate) fn length_field(&mut self, form: Form, short: bool) -> Result<i64, DecodeError> {
        Ok(match (form.flexible, short) {
            (true, _) => i64::from(self.uvarint()?) - 1,
            (false, true) => self.i16()?.into(),
            (false, false) => self.i32()?.into(),
        })
    }

    /// Reads the length of a string, byte string or list; `None` for null.
    #[inline]
    pub(crate) fn length(&mut self, form: Form, short: bool) -> Result<Option<usize>, DecodeError> {
        let len = self.length_field(form, short)?;
        match usize::try_from(len) {
            // Every element has at least one byte.
            Ok(len) if len <= self.left() => Ok(Some(len)),
            Err(_) if len == -1 => Ok(None),
            _ => Err(DecodeError::Length(len)),
        }
    }
}

fn put_length(len: Option<usize>, short: bool, form: Form, out: &mut BytesMut) -> Result<(), EncodeError> {
    let max = if short && !form.flexible { MAX_STRING_LEN } else { i32::MAX as usize };
    if let Some(len) = len.filter(|len| *len > max) {
        return Err(EncodeError::TooLong(len));
    }
    FieldWriter::new(out, form.flexible).length(len, short);
    Ok(())
}

macro_rules! integers {
    ($($type:ty),+) => {$(
        impl Wire for $type {
            fn put(&self, _: Form, out: &mut BytesMut) -> Result<(), EncodeError> {
                out.put_slice(&self.to_be_bytes());
                Ok(())
            }
            fn take(_: Form, input: &mut Reader<'_>) -> Result<Self, DecodeError> {
                Ok(Self::from_be_bytes(input.array()?))
            }
            fn show(&self, _: Form, out: &mut String) {
                // Unlike `Display`, this shows that 1.0 is a number with a fraction.
                out.push_str(&format!("{self:?}"));
            }
        }
    )+};
}
integers!(i8, i16, i32, i64, u16, f64);

impl Wire for bool {
    fn put(&self, _: Form, out: &mut BytesMut) -> Result<(), EncodeError> {
        out.put_u8(u8::from(*self));
        Ok(())
    }
    fn take(_: Form, input: &mut Reader<'_>) -> Result<Self, DecodeError> {
        Ok(input.array::<1>()? != [0])
    }
    fn show(&self, _: Form, out: &mut String) {
        out.push_str(if *self { "true" } else { "false" });
    }
}

impl Wire for Uuid {
    fn put(&self, _: Form, out: &mut BytesMut) -> Result<(), EncodeError> {
        out.put_slice(self.as_bytes());
        Ok(())
    }
    fn take(_: Form, input: &mut Reader<'_>) -> Result<Self, DecodeError> {
        Ok(Self::from_bytes(input.array()?))
    }
    fn show(&self, _: Form, out: &mut String) {
        show_text(&base64_id(*self), out);
    }
}

fn show_text(text: &str, out: &mut String) {
    out.push('"');
    for c in text.chars() {
        match c {
            '"' | '\\' => out.extend(['\\', c]),
            '\n' => out.push_str("\\n"),
            '\r' => out.push_str("\\r"),
            '\t' => out.push_str("\\t"),
            c if c < ' ' => out.push_str(&format!("\\u{:04X}", u32::from(c))),
            c => out.push(c),
        }
    }
    out.push('"');
}

/// A type whose encoding can be null. `Option<Self>` is a nullable field; `Self` is a field that must have a
/// value.
trait Nullable: Sized {
    fn put_some(value: Option<&Self>, form: Form, out: &mut BytesMut) -> Result<(), EncodeError>;
    fn take_some(form: Form, input: &mut Reader<'_>) -> Result<Option<Self>, DecodeError>;
    fn show_some(&self, form: Form, out: &mut String);
}

macro_rules! nullable {
    ($([$($generic:tt)*] $type:ty),+) => {$(
        impl $($generic)* Wire for $type {
            fn put(&self, form: Form, out: &mut BytesMut) -> Result<(), EncodeError> {
                Nullable::put_some(Some(self), form, out)
            }
            fn take(form: Form, input: &mut Reader<'_>) -> Result<Self, DecodeError> {
                <$type>::take_some(form, input)?.ok_or(DecodeError::Null)
            }
            fn show(&self, form: Form, out: &mut String) {
                self.show_some(form, out);
            }
        }
        impl $($generic)* Wire for Option<$type> {
            fn put(&self, form: Form, out: &mut BytesMut) -> Result<(), EncodeError> {
                Nullable::put_some(self.as_ref(), form, out)
            }
            fn take(form: Form, input: &mut Reader<'_>) -> Result<Self, DecodeError> {
                <$type>::take_some(form, input)
            }
            fn show(&self, form: Form, out: &mut String) {
                match self {
                    Some(value) => value.show_some(form, out),
                    None => out.push_str("null"),
                }
            }
        }
    )+};
}
nullable!([] String, [] Bytes, [<T: Wire>] Vec<T>);

impl Nullable for String {
    fn put_some(value: Option<&Self>, form: Form, out: &mut BytesMut) -> Result<(), EncodeError> {
        put_length(value.map(String::len), true, form, out)?;
        out.put_slice(value.map_or(&[], |text| text.as_bytes()));
        Ok(())
    }
    fn take_some(form: Form, input: &mut Reader<'_>) -> Result<Option<Self>, DecodeError> {
        let Some(len) = input.length(form, true)? else { return Ok(None) };
        let text = std::str::from_utf8(input.bytes(len)?).map_err(|_| DecodeError::NotUtf8)?;
        Ok(Some(text.to_owned()))
    }
    fn show_some(&self, _: Form, out: &mut String) {
        show_text(self, out);
    }
}

impl Nullable for Bytes {
    fn put_some(value: Option<&Self>, form: Form, out: &mut BytesMut) -> Result<(), EncodeError> {
        put_length(value.map(Bytes::len), false, form, out)?;
        out.put_slice(value.map_or(&[], |bytes| bytes));
        Ok(())
    }
    fn take_some(form: Form, input: &mut Reader<'_>) -> Result<Option<Self>, DecodeError> {
        let Some(len) = input.length(form, false)? else { return Ok(None) };
        Ok(Some(Bytes::copy_from_slice(input.bytes(len)?)))
    }
    fn show_some(&self, _: Form, out: &mut String) {
        show_text(&STANDARD.encode(self), out);
    }
}

impl<T: Wire> Nullable for Vec<T> {
    fn put_some(value: Option<&Self>, form: Form, out: &mut BytesMut) -> Result<(), EncodeError> {
        put_length(value.map(Vec::len), false, form, out)?;
        value.into_iter().flatten().try_for_each(|item| item.put(form, out))
    }
    fn take_some(form: Form, input: &mut Reader<'_>) -> Result<Option<Self>, DecodeError> {
        let Some(count) = input.length(form, false)? else { return Ok(None) };
        // A false count costs no more memory than there are bytes. A list of larger elements grows as they
        // are read.
        let room = (input.left() / size_of::<T>().max(1)).max(16);
        let mut items = Vec::with_capacity(count.min(room));
        for read in 0..count {
            // The guard budgets for `count` elements, so the capacity must not exceed that.
            if read == items.capacity() {
                items.reserve_exact(read.min(count - read));
            }
            items.push(T::take(form, input)?);
        }
        Ok(Some(items))
    }
    fn show_some(&self, form: Form, out: &mut String) {
        out.push('[');
        for (at, item) in self.iter().enumerate() {
            out.push_str(if at > 0 { "," } else { "" });
            item.show(form, out);
        }
        out.push(']');
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const CLASSIC: Form = Form { version: 0, flexible: false };
    const FLEXIBLE: Form = Form { version: 0, flexible: true };

    #[test]
    fn length_beyond_the_remaining_bytes_is_rejected() {
        let lie = [0x7f, 0xff, 0xff, 0xff, 1, 2];
        assert_eq!(Vec::<i8>::take(CLASSIC, &mut Reader::new(&lie)), Err(DecodeError::Length(0x7fff_ffff)));
        let lie = [0xff, 0xff, 0xff, 0xff, 0x0f];
        assert_eq!(Vec::<i8>::take(FLEXIBLE, &mut Reader::new(&lie)), Err(DecodeError::Length(0xffff_fffe)));
        assert_eq!(String::take(CLASSIC, &mut Reader::new(&[0xff, 0xfe])), Err(DecodeError::Length(-2)));
        assert_eq!(String::take(CLASSIC, &mut Reader::new(&[0xff, 0xff])), Err(DecodeError::Null));
        assert_eq!(Reader::new(&[0xff; 6]).uvarint(), Err(DecodeError::VarintTooLong));
    }

    #[test]
    fn null_is_rejected_for_a_non_nullable_array() {
        for (bytes, form, count) in [
            (&[0, 0, 0, 0][..], CLASSIC, Some(0)),
            (&[0xff, 0xff, 0xff, 0xff], CLASSIC, None),
            (&[1], FLEXIBLE, Some(0)),
            (&[0], FLEXIBLE, None),
        ] {
            assert_eq!(Reader::new(bytes).count(form).ok(), count, "{bytes:?}");
        }
    }

    #[test]
    fn null_and_empty_strings_stay_distinct_in_a_round_trip() {
        for form in [CLASSIC, FLEXIBLE] {
            for value in [None, Some(String::new()), Some("minikafka".to_owned())] {
                let mut out = BytesMut::new();
                value.put(form, &mut out).unwrap();
                assert_eq!(<Option<String> as Wire>::take(form, &mut Reader::new(&out)).unwrap(), value);
            }
        }
    }
}
