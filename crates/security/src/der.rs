//! A minimal reader and writer for the DER elements (tag, length, value) of certificates and keystores.
//!
//! It validates only the lengths, so it is not suitable for arbitrary input. The input must be one of the
//! operator's own files, or a certificate that the TLS library or the X.509 parser has already parsed.

/// A DER element.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Element<'a> {
    pub(crate) tag: u8,
    pub(crate) content: &'a [u8],
    /// The element with its tag and length.
    pub(crate) whole: &'a [u8],
}

pub(crate) const SEQUENCE: u8 = 0x30;
pub(crate) const SET: u8 = 0x31;
pub(crate) const BIT_STRING: u8 = 0x03;
pub(crate) const OBJECT_ID: u8 = 0x06;
pub(crate) const OCTET_STRING: u8 = 0x04;

/// Reads consecutive elements from a slice.
#[derive(Clone, Copy)]
pub(crate) struct DerReader<'a>(pub(crate) &'a [u8]);

impl<'a> DerReader<'a> {
    /// The next element. `None` at the end, or if the bytes are not valid DER.
    pub(crate) fn next(&mut self) -> Option<Element<'a>> {
        let [tag, first, ..] = *self.0 else { return None };
        // A length below 128 takes one byte. Otherwise, the first byte says how many bytes of length follow.
        let (len, start) = match first {
            0..=0x7f => (usize::from(first), 2),
            0x81..=0x84 => {
                let end = 2 + usize::from(first & 0x7f);
                let len = self.0.get(2..end)?.iter().fold(0usize, |len, byte| len << 8 | usize::from(*byte));
                (len, end)
            }
            _ => return None,
        };

        let end = start.checked_add(len)?;
        let (whole, rest) = self.0.split_at_checked(end)?;
        self.0 = rest;
        Some(Element { tag, content: &whole[start..], whole })
    }

    /// The next element, if it has this tag.
    pub(crate) fn expect(&mut self, tag: u8) -> Option<Element<'a>> {
        self.next().filter(|element| element.tag == tag)
    }
}

/// Parses the first element of `bytes`, and returns the elements that are nested directly inside it.
pub(crate) fn inside(bytes: &[u8]) -> Vec<Element<'_>> {
    let mut reader = DerReader(DerReader(bytes).next().map_or(&[], |outer| outer.content));
    std::iter::from_fn(|| reader.next()).collect()
}

/// Re-encodes the first element with definite lengths, as in DER. BER also allows indefinite lengths, and
/// octet strings that are split into pieces.
pub(crate) fn from_ber(mut bytes: &[u8]) -> Option<Vec<u8>> {
    const MAX_DEPTH: usize = 24;
    definite(&mut bytes, MAX_DEPTH).map(|(tag, content)| put(tag, &content))
}

/// Consumes one BER element, and returns its tag and its content with definite lengths. `depth` limits the
/// nesting.
fn definite(bytes: &mut &[u8], depth: usize) -> Option<(u8, Vec<u8>)> {
    const CONSTRUCTED: u8 = 0x20;

    // The length byte 0x80 means an indefinite length. Such content ends with two zero bytes.
    let (tag, is_open, mut rest) = match **bytes {
        [tag, 0x80, ..] if tag & CONSTRUCTED != 0 => (tag, true, &bytes[2..]),
        _ => {
            let mut reader = DerReader(bytes);
            let element = reader.next()?;
            *bytes = reader.0;
            (element.tag, false, element.content)
        }
    };
    if tag & CONSTRUCTED == 0 {
        return Some((tag, rest.to_vec()));
    }

    // Convert the nested elements. The pieces of a split octet string are joined into one primitive string.
    let (is_string, mut content) = (tag == OCTET_STRING | CONSTRUCTED, Vec::new());
    while if is_open { !rest.starts_with(&[0, 0]) } else { !rest.is_empty() } {
        let (tag, inner) = definite(&mut rest, depth.checked_sub(1)?)?;
        content.extend(if is_string { inner } else { put(tag, &inner) });
    }

    // With an indefinite length, the end of the element is known only now.
    if is_open {
        *bytes = &rest[2..];
    }
    Some((if is_string { OCTET_STRING } else { tag }, content))
}

/// Encodes an element.
pub(crate) fn put(tag: u8, content: &[u8]) -> Vec<u8> {
    let mut out = vec![tag];
    match content.len() {
        len @ 0..=0x7f => out.push(len as u8),
        len => {
            let bytes = len.to_be_bytes();
            let bytes = &bytes[bytes.iter().take_while(|byte| **byte == 0).count()..];
            out.push(0x80 | bytes.len() as u8);
            out.extend_from_slice(bytes);
        }
    }
    out.extend_from_slice(content);
    out
}

/// Formats an object id in dotted notation, such as `1.2.840.113549`.
pub(crate) fn dotted(id: &[u8]) -> String {
    let mut numbers = Vec::new();
    let mut number = 0u64;

    // Each number is stored in groups of seven bits. The high bit is set in all its bytes except the last.
    for byte in id {
        number = number << 7 | u64::from(byte & 0x7f);
        if byte & 0x80 == 0 {
            if numbers.is_empty() {
                // The first number encodes the first two components, as 40 * first + second.
                let first = (number / 40).min(2);
                numbers.extend([first, number - 40 * first]);
            } else {
                numbers.push(number);
            }
            number = 0;
        }
    }
    numbers.iter().map(u64::to_string).collect::<Vec<_>>().join(".")
}
