//! Variable-length integers with zigzag encoding, as in records.
//!
//! Like Kafka's `ByteUtils`, the decoder accepts at most 5 bytes for a varint and 10 for a varlong. Bits of
//! the last byte that do not fit into the integer type are dropped.

use bytes::BufMut;

/// The maximum size of a varint in bytes.
pub(super) const MAX_VARINT: u32 = 5;
/// The maximum size of a varlong in bytes.
pub(super) const MAX_VARLONG: u32 = 10;

/// Decodes a zigzag-encoded integer.
pub(super) fn unzigzag(value: u64) -> i64 {
    (value >> 1).cast_signed() ^ -((value & 1).cast_signed())
}

/// Decodes a zigzag-encoded integer of 32 bits. Higher bits are dropped.
pub(super) fn unzigzag32(value: u64) -> i32 {
    let value = value as u32;
    (value >> 1).cast_signed() ^ -((value & 1).cast_signed())
}

/// Reads an integer from the front of `bytes`, without zigzag decoding. Returns `None` if the encoding is
/// incomplete or longer than `max` bytes.
///
/// Encodings of one or two bytes have a fast path, because they are the most common in records.
#[inline(always)]
pub(super) fn take(bytes: &mut &[u8], max: u32) -> Option<u64> {
    match **bytes {
        [first, ref rest @ ..] if first < 0x80 => {
            *bytes = rest;
            Some(u64::from(first))
        }
        [first, second, ref rest @ ..] if second < 0x80 => {
            *bytes = rest;
            Some(u64::from(first & 0x7f) | u64::from(second) << 7)
        }
        _ => {
            let (value, len) = take_long(bytes, max);
            *bytes = bytes.get(len..)?;
            (len > 0).then_some(value)
        }
    }
}

/// Decodes an integer of up to `max` bytes, and returns it with its encoded length. The length is 0 if the
/// encoding is too long or incomplete.
#[cold]
#[inline(never)]
fn take_long(bytes: &[u8], max: u32) -> (u64, usize) {
    let mut value = 0u64;
    for (i, byte) in (0..max).zip(bytes) {
        value |= u64::from(byte & 0x7f).wrapping_shl(7 * i);
        if byte & 0x80 == 0 {
            return (value, i as usize + 1);
        }
    }
    (0, 0)
}

#[inline(always)]
pub(super) fn take_varint(bytes: &mut &[u8]) -> Option<i32> {
    take(bytes, MAX_VARINT).map(unzigzag32)
}

#[inline(always)]
pub(super) fn take_varlong(bytes: &mut &[u8]) -> Option<i64> {
    take(bytes, MAX_VARLONG).map(unzigzag)
}

/// Reads a length that is encoded as a varint. Returns `Some(Err(value))` if the value is negative, and
/// `None` if the varint is malformed.
#[inline(always)]
pub(super) fn take_length(bytes: &mut &[u8]) -> Option<Result<usize, i32>> {
    // The lowest bit is the sign.
    take(bytes, MAX_VARINT)
        .map(|n| if n & 1 == 0 { Ok((n as u32 >> 1) as usize) } else { Err(unzigzag32(n)) })
}

/// Appends a varint.
pub fn put_varint(value: i32, out: &mut impl BufMut) {
    put(u64::from(((value << 1) ^ (value >> 31)).cast_unsigned()), out);
}

/// Appends a varlong.
pub fn put_varlong(value: i64, out: &mut impl BufMut) {
    put(((value << 1) ^ (value >> 63)).cast_unsigned(), out);
}

fn put(mut value: u64, out: &mut impl BufMut) {
    while value >= 0x80 {
        out.put_u8((value as u8) | 0x80);
        value >>= 7;
    }
    out.put_u8(value as u8);
}

/// Returns the number of bytes that [`put_varint`] appends.
pub fn varint_size(value: i32) -> usize {
    size(u64::from(((value << 1) ^ (value >> 31)).cast_unsigned()))
}

/// Returns the number of bytes that [`put_varlong`] appends.
pub fn varlong_size(value: i64) -> usize {
    size(((value << 1) ^ (value >> 63)).cast_unsigned())
}

fn size(value: u64) -> usize {
    (70 - (value | 1).leading_zeros() as usize) / 7
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn varints_round_trip_with_the_predicted_size() {
        for value in [0, -1, 1, 63, -64, 64, 8191, i32::MAX, i32::MIN] {
            let mut bytes = Vec::new();
            put_varint(value, &mut bytes);
            assert_eq!(bytes.len(), varint_size(value), "{value}");
            assert_eq!(take_varint(&mut &bytes[..]), Some(value));
        }
        for value in [0, -1, 1 << 34, -(1 << 41), i64::MAX, i64::MIN] {
            let mut bytes = Vec::new();
            put_varlong(value, &mut bytes);
            assert_eq!(bytes.len(), varlong_size(value), "{value}");
            assert_eq!(take_varlong(&mut &bytes[..]), Some(value));
        }
        assert_eq!(take_varint(&mut &[0x80; 5][..]), None);
        assert_eq!(take_varint(&mut &[0x80][..]), None);
        assert_eq!(take_varlong(&mut &[0xff; 11][..]), None);
    }
}
