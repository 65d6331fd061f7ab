//! Extracts the subject and the alternative names from a certificate. The subject is formatted as in Java,
//! because a client's principal is derived from it.
//!
//! The format is that of RFC 2253, with the most specific attribute first. Only nine attribute types have a
//! keyword. All others, including the email address, are written as an object id with the value in
//! hexadecimal.

use crate::der::{self, DerReader, Element, OBJECT_ID, OCTET_STRING, SEQUENCE, SET};

const KEYWORDS: [(&[u8], &str); 9] = [
    (&[0x55, 4, 3], "CN"),
    (&[0x55, 4, 6], "C"),
    (&[0x55, 4, 7], "L"),
    (&[0x55, 4, 8], "ST"),
    (&[0x55, 4, 9], "STREET"),
    (&[0x55, 4, 10], "O"),
    (&[0x55, 4, 11], "OU"),
    (&[0x09, 0x92, 0x26, 0x89, 0x93, 0xf2, 0x2c, 0x64, 1, 25], "DC"),
    (&[0x09, 0x92, 0x26, 0x89, 0x93, 0xf2, 0x2c, 0x64, 1, 1], "UID"),
];

/// The subject of a certificate. `None` if the bytes are not a certificate.
pub fn subject(certificate: &[u8]) -> Option<String> {
    let (subject, _) = subject_and_rest(certificate)?;
    format_name(subject.whole)
}

/// The subject alternative names of a certificate, DER-encoded and sorted.
pub fn alternative_names(certificate: &[u8]) -> Vec<Vec<u8>> {
    let mut names = find_alternative_names(certificate).unwrap_or_default();
    names.sort();
    names
}

fn find_alternative_names(certificate: &[u8]) -> Option<Vec<Vec<u8>>> {
    const EXTENSIONS: u8 = 0xa3;
    const SUBJECT_ALTERNATIVE_NAME: [u8; 3] = [0x55, 0x1d, 17];

    let (_, mut rest) = subject_and_rest(certificate)?;
    let extensions = std::iter::from_fn(|| rest.next()).find(|element| element.tag == EXTENSIONS)?;
    let mut extensions = DerReader(DerReader(extensions.content).expect(SEQUENCE)?.content);
    while let Some(extension) = extensions.next() {
        let mut parts = DerReader(extension.content);
        if parts.expect(OBJECT_ID)?.content == SUBJECT_ALTERNATIVE_NAME {
            let value = std::iter::from_fn(|| parts.next()).find(|part| part.tag == OCTET_STRING)?;
            let mut names = DerReader(DerReader(value.content).expect(SEQUENCE)?.content);
            return Some(std::iter::from_fn(|| names.next()).map(|name| name.whole.to_vec()).collect());
        }
    }
    None
}

/// Returns the subject, and a reader for the fields after it. The subject follows the optional version, the
/// serial number, the algorithm, the issuer and the validity period.
fn subject_and_rest(certificate: &[u8]) -> Option<(Element<'_>, DerReader<'_>)> {
    const VERSION: u8 = 0xa0;
    let signed = DerReader(certificate).expect(SEQUENCE)?;
    let mut parts = DerReader(DerReader(signed.content).expect(SEQUENCE)?.content);
    if parts.0.first() == Some(&VERSION) {
        parts.next()?;
    }
    for _ in 0..4 {
        parts.next()?;
    }
    Some((parts.expect(SEQUENCE)?, parts))
}

/// Formats a DER-encoded distinguished name.
fn format_name(name: &[u8]) -> Option<String> {
    let mut parts = DerReader(DerReader(name).expect(SEQUENCE)?.content);
    let mut texts = Vec::new();
    while !parts.0.is_empty() {
        let mut attributes = DerReader(parts.expect(SET)?.content);
        let mut joined = Vec::new();
        while !attributes.0.is_empty() {
            let mut attribute = DerReader(attributes.expect(SEQUENCE)?.content);
            joined.push(attribute_text(attribute.expect(OBJECT_ID)?.content, attribute.next()?));
        }
        texts.push(joined.join("+"));
    }

    // The certificate stores the most specific attribute last.
    texts.reverse();
    Some(texts.join(","))
}

fn attribute_text(kind: &[u8], value: Element<'_>) -> String {
    let keyword = KEYWORDS.iter().find(|(id, _)| *id == kind);
    match (keyword, string(value)) {
        (Some((_, keyword)), Some(text)) => format!("{keyword}={}", escaped(&text)),
        (keyword, _) => {
            let name = keyword.map_or_else(|| der::dotted(kind), |(_, keyword)| (*keyword).to_owned());
            let hex = hex::encode(value.whole);
            format!("{name}=#{hex}")
        }
    }
}

/// Decodes an attribute value. `None` if it is not a valid string of a supported ASN.1 type.
fn string(value: Element<'_>) -> Option<String> {
    const UTF8: u8 = 0x0c;
    const LATIN: [u8; 4] = [0x12, 0x13, 0x14, 0x16];
    const UTF16: u8 = 0x1e;
    match value.tag {
        UTF8 => String::from_utf8(value.content.to_vec()).ok(),
        tag if LATIN.contains(&tag) => Some(value.content.iter().map(|byte| char::from(*byte)).collect()),
        UTF16 => {
            let units = value.content.as_chunks().0.iter().copied().map(u16::from_be_bytes);
            char::decode_utf16(units).collect::<Result<_, _>>().ok()
        }
        _ => None,
    }
}

/// Escapes the special characters of an attribute value, and its leading and trailing spaces.
fn escaped(text: &str) -> String {
    let inner = text.trim_matches(' ');
    let before = text.len() - text.trim_start_matches(' ').len();
    let after = if inner.is_empty() { 0 } else { text.len() - text.trim_end_matches(' ').len() };
    let mut escaped = "\\ ".repeat(before);
    for c in inner.chars() {
        if ",=+<>#;\"\\".contains(c) {
            escaped.push('\\');
        }
        escaped.push(c);
    }
    escaped + &"\\ ".repeat(after)
}

#[cfg(test)]
mod tests {
    use serde_json::Value;

    use super::*;

    /// What Java 17 makes of these names.
    #[test]
    fn distinguished_names_are_formatted_as_in_java() {
        for line in include_str!("../testdata/names.jsonl").lines() {
            let case: Value = serde_json::from_str(line).unwrap();
            let Some(hex) = case["der"].as_str() else { continue };
            let der: Vec<u8> = (0..hex.len())
                .step_by(2)
                .map(|at| u8::from_str_radix(&hex[at..at + 2], 16).unwrap())
                .collect();
            assert_eq!(format_name(&der).as_deref(), case["answer"].as_str(), "{}", case["subject"]);
        }
    }

    #[test]
    fn truncated_distinguished_names_are_rejected() {
        let name = [0x30, 0x0e, 0x31, 0x0c, 0x30, 0x0a, 6, 3, 0x55, 4, 3, 0x13, 3, b'a', b'b', b'c'];
        assert_eq!(format_name(&name).as_deref(), Some("CN=abc"));
        for end in 0..name.len() {
            assert_eq!(format_name(&name[..end]), None);
        }
        assert_eq!((subject(&name), alternative_names(&name)), (None, Vec::new()));
    }
}
