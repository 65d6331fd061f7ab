//! Reads the few DER structures of certificates and stores that this crate looks at: type, length, value.
//!
//! Whoever uses this has a certificate that the TLS library has already accepted, or one from the operator's own files.

/// One element.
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

/// Reads elements from the front.
#[derive(Clone, Copy)]
pub(crate) struct DerReader<'a>(pub(crate) &'a [u8]);

impl<'a> DerReader<'a> {
    /// The next element. `None` at the end, or if the bytes are no DER.
    pub(crate) fn next(&mut self) -> Option<Element<'a>> {
        let [tag, first, ..] = *self.0 else { return None };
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

/// The elements inside the first element of these bytes.
pub(crate) fn inside(bytes: &[u8]) -> Vec<Element<'_>> {
    let mut reader = DerReader(DerReader(bytes).next().map_or(&[], |outer| outer.content));
    std::iter::from_fn(|| reader.next()).collect()
}

/// Writes the first element again with the lengths of DER. BER may leave a length open, and cut a string of bytes into pieces.
pub(crate) fn from_ber(mut bytes: &[u8]) -> Option<Vec<u8>> {
    const MAX_DEPTH: usize = 24;
    definite(&mut bytes, MAX_DEPTH).map(|(tag, content)| put(tag, &content))
}

/// Takes an element from the front, and returns its tag and its content.
fn definite(bytes: &mut &[u8], depth: usize) -> Option<(u8, Vec<u8>)> {
    const CONSTRUCTED: u8 = 0x20;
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
    let (is_string, mut content) = (tag == OCTET_STRING | CONSTRUCTED, Vec::new());
    while if is_open { !rest.starts_with(&[0, 0]) } else { !rest.is_empty() } {
        let (tag, inner) = definite(&mut rest, depth.checked_sub(1)?)?;
        content.extend(if is_string { inner } else { put(tag, &inner) });
    }
    if is_open {
        *bytes = &rest[2..];
    }
    Some((if is_string { OCTET_STRING } else { tag }, content))
}

/// Writes an element.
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

/// The dotted form of an object id.
pub(crate) fn dotted(id: &[u8]) -> String {
    let mut numbers = Vec::new();
    let mut number = 0u64;
    for byte in id {
        number = number << 7 | u64::from(byte & 0x7f);
        if byte & 0x80 == 0 {
            if numbers.is_empty() {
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
