//! The text form of Kafka's ids: 128 bits in URL-safe base64 without padding, 22 characters.

use base64::Engine;
use base64::alphabet::URL_SAFE;
use base64::engine::general_purpose::{GeneralPurpose, NO_PAD, URL_SAFE_NO_PAD};
use uuid::Uuid;

/// Formats the id of a topic, directory or incarnation. Many cluster ids have the same form.
pub fn base64_id(id: Uuid) -> String {
    URL_SAFE_NO_PAD.encode(id.as_bytes())
}

/// Parses the text form of an id; `None` if the text is not base64 or has not 16 bytes.
///
/// Like Kafka's `Uuid.fromString`, this accepts padding characters at the end, and ignores the four bits that
/// the last character has too many. Bitnami's chart makes its ids of 22 random letters and digits.
pub fn parse_base64_id(text: &str) -> Option<Uuid> {
    const LENIENT: GeneralPurpose =
        GeneralPurpose::new(&URL_SAFE, NO_PAD.with_decode_allow_trailing_bits(true));
    let bytes = LENIENT.decode(text.trim_end_matches('=')).ok()?;
    Uuid::from_slice(&bytes).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ids_use_kafkas_base64_format() {
        let id = parse_base64_id("Z29sZGVuLW1pbmlrYWZrYQ").unwrap();
        assert_eq!(id.as_bytes(), b"golden-minikafka");
        assert_eq!(base64_id(id), "Z29sZGVuLW1pbmlrYWZrYQ");
        assert_eq!(base64_id(Uuid::nil()), "AAAAAAAAAAAAAAAAAAAAAA");
        assert_eq!(parse_base64_id("Z29sZGVuLW1pbmlrYWZrYZ"), Some(id));
        assert_eq!(parse_base64_id("too short"), None);
        assert_eq!(parse_base64_id("Z29sZGVuLW1pbmlrYWZrYWZrYQ"), None);
    }
}
