//! URL-encodes user names and client ids (as UTF-8) for use in znode paths, like Kafka's `Sanitizer`.

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};

/// The znode name of the default entity.
const DEFAULT: &str = "<default>";

/// Encodes an entity name as a znode name. `None` stands for the default entity.
pub(super) fn entity(name: Option<&str>) -> String {
    name.map_or_else(|| DEFAULT.to_owned(), sanitize)
}

/// Decodes a znode name to an entity name. Returns `Some(None)` for the default entity, and `None` if the
/// encoding is invalid.
pub(super) fn parse_entity(text: &str) -> Option<Option<String>> {
    if text == DEFAULT { Some(None) } else { desanitize(text).map(Some) }
}

/// Encodes every byte except letters, digits, `.`, `-` and `_`.
pub(super) fn sanitize(name: &str) -> String {
    const ENCODED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'.').remove(b'-').remove(b'_');
    utf8_percent_encode(name, ENCODED).to_string()
}

/// Decodes URL-encoded text. Returns `None` if the encoding is invalid.
pub(super) fn desanitize(text: &str) -> Option<String> {
    let mut out = Vec::with_capacity(text.len());
    let mut bytes = text.bytes();
    while let Some(byte) = bytes.next() {
        out.push(match byte {
            b'+' => b' ',
            b'%' => {
                let mut digit = || char::from(bytes.next()?).to_digit(16);
                (digit()? * 16 + digit()?) as u8
            }
            other => other,
        });
    }
    String::from_utf8(out).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn entity_names_are_url_encoded_as_in_kafka() {
        assert_eq!(sanitize("b ob*+/ü"), "b%20ob%2A%2B%2F%C3%BC");
        assert_eq!(desanitize("b%20ob%2A%2B%2F%C3%BC").as_deref(), Some("b ob*+/ü"));
        assert_eq!((desanitize("%"), desanitize("%4"), desanitize("%zz")), (None, None, None));
        assert_eq!(
            (parse_entity("<default>"), entity(Some("<default>"))),
            (Some(None), "%3Cdefault%3E".into())
        );
    }
}
