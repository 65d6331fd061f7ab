//! The one reader of text, for every file that people write: properties, JAAS, PEM, secrets, JSON and CSV.
//!
//! ```text
//!   a byte-order mark of UTF-16, or ASCII with a zero beside each byte  ─▶  UTF-16
//!   valid UTF-8, with or without a mark                                 ─▶  UTF-8
//!   anything else                                                       ─▶  ISO 8859-1, as Java reads properties
//! ```
//!
//! Invariants: a byte-order mark is never part of a text. No error and no warning quotes a value, which may
//! be a secret.

pub mod properties;

use std::fmt;
use std::io::{self, Read};

/// The longest text. It ends the reading of a device, or of a segment that was named by mistake.
const MAX_FILE_BYTES: u64 = 256 << 20;
const BYTE_ORDER_MARK: char = '\u{feff}';

/// The quotes that word processors and web pages put in the place of `"` and `'`. The last four are those of
/// Windows-1252.
pub const CURLY_QUOTES: [char; 12] =
    ['“', '”', '„', '‘', '’', '‚', '«', '»', '\u{91}', '\u{92}', '\u{93}', '\u{94}'];

/// Why a file cannot be decoded or parsed. Line numbers start at 1.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum TextError {
    /// UTF-32 is not supported.
    #[error("the text is in UTF-32. Save it as UTF-8")]
    Utf32,
    /// This line is not valid UTF-16.
    #[error("line {0}: the file starts as UTF-16, but this line is not valid UTF-16. Save it as UTF-8")]
    InvalidUtf16(usize),
    /// The property on this line has an incomplete Unicode escape.
    #[error("line {0}: Malformed \\uxxxx encoding. In a path, write / or \\\\ for each backslash")]
    MalformedEscape(usize),
}

/// How the characters of a file were stored.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Encoding {
    /// ASCII is part of it.
    Utf8,
    /// With either order of bytes.
    Utf16,
    /// One character for each byte.
    Latin1,
}

/// The content of a file. It may have secrets, so there is no `Debug`.
pub struct Text {
    /// The characters. Line ends are as in the file.
    pub content: String,
    /// How they were stored.
    pub encoding: Encoding,
}

/// Something in a file that has a meaning, but probably not the one that its author had in mind.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Warning {
    /// The first line is 1.
    pub line: usize,
    /// What is there, what it means, and the remedy.
    pub cause: String,
}

impl Warning {
    /// The warning with the name of its file.
    pub fn in_file(&self, path: impl fmt::Display) -> String {
        format!("{path}, line {}: {}", self.line, self.cause)
    }
}

impl Text {
    /// Reads a file or a pipe to its end.
    ///
    /// # Errors
    ///
    /// The source fails, is too long, or is no text.
    pub fn read(source: impl Read) -> io::Result<Self> {
        let mut bytes = Vec::new();
        if source.take(MAX_FILE_BYTES + 1).read_to_end(&mut bytes)? as u64 > MAX_FILE_BYTES {
            return Err(io::Error::other(format!("it is larger than {} MiB", MAX_FILE_BYTES >> 20)));
        }
        Self::decode(&bytes).map_err(io::Error::other)
    }

    /// Finds the encoding, and decodes the bytes.
    ///
    /// # Errors
    ///
    /// They are UTF-32, or damaged UTF-16.
    pub fn decode(bytes: &[u8]) -> Result<Self, TextError> {
        match bytes {
            [0xff, 0xfe, 0, 0, ..] | [0, 0, 0xfe, 0xff, ..] => Err(TextError::Utf32),
            [0xff, 0xfe, ..] | [1..=0x7f, 0, 1..=0x7f, 0, ..] => utf16(bytes, u16::from_le_bytes),
            [0xfe, 0xff, ..] | [0, 1..=0x7f, 0, 1..=0x7f, ..] => utf16(bytes, u16::from_be_bytes),
            [0xef, 0xbb, 0xbf, bytes @ ..] | bytes => Ok(match str::from_utf8(bytes) {
                Ok(content) => Self::new(content, Encoding::Utf8),
                Err(_) => Self::new(&latin1(bytes), Encoding::Latin1),
            }),
        }
    }

    /// A file that was joined from several has their marks at the starts of lines.
    fn new(content: &str, encoding: Encoding) -> Self {
        let lines =
            content.split_inclusive(['\n', '\r']).map(|line| line.trim_start_matches(BYTE_ORDER_MARK));
        Self { content: lines.collect(), encoding }
    }
}

/// Takes each byte for one character.
pub fn latin1(bytes: &[u8]) -> String {
    bytes.iter().copied().map(char::from).collect()
}

fn utf16(bytes: &[u8], unit: fn([u8; 2]) -> u16) -> Result<Text, TextError> {
    let damaged = |before: &str| TextError::InvalidUtf16(before.matches('\n').count() + 1);
    let (units, rest) = bytes.as_chunks();
    let mut content = String::new();
    for decoded in char::decode_utf16(units.iter().copied().map(unit)) {
        let character = decoded.map_err(|_| damaged(&content))?;
        content.push(character);
    }
    if rest.is_empty() { Ok(Text::new(&content, Encoding::Utf16)) } else { Err(damaged(&content)) }
}

/// The lines of a text with their numbers. A line ends with LF, CR LF or CR.
pub fn lines(text: &str) -> impl Iterator<Item = (usize, &str)> {
    let lines = text.split_terminator('\n').map(|line| line.strip_suffix('\r').unwrap_or(line));
    (1..).zip(lines.flat_map(|line| line.split('\r')))
}

/// Encodes a text in each encoding that editors offer, for the tests of code that reads files.
pub fn as_saved(text: &str) -> Vec<Vec<u8>> {
    let mut all = vec![text.chars().map(|c| c as u8).collect()];
    for text in [text.to_owned(), format!("{BYTE_ORDER_MARK}{text}")] {
        all.push(text.encode_utf16().flat_map(u16::to_le_bytes).collect());
        all.push(text.encode_utf16().flat_map(u16::to_be_bytes).collect());
        all.push(text.into_bytes());
    }
    all
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_supported_encoding_decodes_to_the_same_text() {
        for bytes in as_saved("a=grün\r\nb=2\n") {
            assert_eq!(Text::read(&*bytes).unwrap().content, "a=grün\r\nb=2\n", "{bytes:?}");
        }
        assert_eq!(Text::decode("\u{feff}a\n\u{feff}b".as_bytes()).unwrap().content, "a\nb");
    }

    #[test]
    fn decoding_error_names_the_encoding() {
        let error = |bytes| Text::decode(bytes).err().unwrap().to_string();
        assert!(error(b"\xff\xfe\0\0a\0\0\0").contains("UTF-32"));
        assert!(error(b"\xff\xfea\0\n\0b").starts_with("line 2: the file starts as UTF-16"));
        assert!(error(b"\xff\xfea\0\0\xd8b\0").starts_with("line 1: the file starts as UTF-16"));
    }

    #[test]
    fn lines_end_with_lf_cr_or_crlf() {
        let all: Vec<_> = lines("a\r\nb\r\rc\n\nd\n").collect();
        assert_eq!(all, [(1, "a"), (2, "b"), (3, ""), (4, "c"), (5, ""), (6, "d")]);
    }
}
