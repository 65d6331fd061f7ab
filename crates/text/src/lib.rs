//! The one reader of text, for every file that people write: properties, JAAS, PEM, secrets, JSON and CSV.
//!
//! A text is UTF-8, or UTF-16 if it starts with that byte-order mark.
//!
//! Invariants: a value is never changed silently. No error and no warning quotes a value, which may be a
//! secret.

pub mod properties;
pub mod secrets;

use std::fmt;
use std::fs::File;
use std::io::{self, Read};
use std::path::Path;

/// The longest text. It ends the reading of a device, or of a segment that was named by mistake.
const MAX_FILE_BYTES: u64 = 256 << 20;

/// The quotes that word processors and web pages put in the place of `"` and `'`.
pub const CURLY_QUOTES: [char; 8] = ['“', '”', '„', '‘', '’', '‚', '«', '»'];

/// Why a file cannot be decoded or parsed. Line numbers start at 1.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum TextError {
    /// This line has bytes that are not in the file's encoding.
    #[error("line {0} is not UTF-8. Save the file as UTF-8")]
    NotUtf8(usize),
    /// The property on this line has an incomplete Unicode escape.
    #[error("line {0}: Malformed \\uxxxx encoding. In a path, write / or \\\\ for each backslash")]
    MalformedEscape(usize),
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

/// Reads a file or a pipe to its end.
///
/// # Errors
///
/// It cannot be read, or is too long.
pub fn read_bytes(path: impl AsRef<Path>) -> io::Result<Vec<u8>> {
    read_file(File::open(path)?)
}

/// Like [`read_bytes`], for a file that is open.
///
/// # Errors
///
/// It cannot be read, or is too long.
pub fn read_file(file: File) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();

    // A pipe or a device has no size, so the reading has the limit too.
    let is_too_long = file.metadata()?.len() > MAX_FILE_BYTES
        || file.take(MAX_FILE_BYTES + 1).read_to_end(&mut bytes)? as u64 > MAX_FILE_BYTES;
    if is_too_long {
        return Err(io::Error::other(format!("it is larger than {} MiB", MAX_FILE_BYTES >> 20)));
    }
    Ok(bytes)
}

/// Reads a file or a pipe as text. Line ends stay as they are.
///
/// # Errors
///
/// It cannot be read, is too long, or is no text.
pub fn read(path: impl AsRef<Path>) -> io::Result<String> {
    decode(&read_bytes(path)?).map_err(io::Error::other)
}

/// Decodes a text.
///
/// # Errors
///
/// It is in another encoding, or damaged.
pub fn decode(bytes: &[u8]) -> Result<String, TextError> {
    let (text, is_damaged) = decode_lossy(bytes);
    let unreadable = lines(&text).find(|(_, line)| is_unreadable(line, is_damaged)).map(|(number, _)| number);
    unreadable.map_or_else(|| Ok(text), |line| Err(TextError::NotUtf8(line)))
}

/// Decodes a text whose comments may be in any encoding. Returns whether any bytes have become U+FFFD.
pub fn decode_lossy(bytes: &[u8]) -> (String, bool) {
    let (text, _, is_damaged) = encoding_rs::UTF_8.decode(bytes);

    // Files that were concatenated each bring their byte-order mark.
    (text.replace("\n\u{feff}", "\n"), is_damaged)
}

/// Whether a part of a decoded text was in another encoding. UTF-32, and UTF-16 without a mark, leave NULs.
fn is_unreadable(part: &str, is_damaged: bool) -> bool {
    part.contains('\0') || is_damaged && part.contains(char::REPLACEMENT_CHARACTER)
}

/// Takes each byte for one character.
pub fn latin1(bytes: &[u8]) -> String {
    bytes.iter().copied().map(char::from).collect()
}

/// The lines of a text with their numbers. A line ends with LF, CR LF or CR.
pub fn lines(text: &str) -> impl Iterator<Item = (usize, &str)> {
    let lines = text.split_terminator('\n').map(|line| line.strip_suffix('\r').unwrap_or(line));
    (1..).zip(lines.flat_map(|line| line.split('\r')))
}

/// Encodes a text in each encoding that editors offer, for the tests of code that reads files.
pub fn as_saved(text: &str) -> Vec<Vec<u8>> {
    let marked = format!("\u{feff}{text}");
    let utf16 = |bytes: fn(u16) -> [u8; 2]| marked.encode_utf16().flat_map(bytes).collect();
    vec![text.into(), utf16(u16::to_le_bytes), utf16(u16::to_be_bytes), marked.clone().into()]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_supported_encoding_decodes_to_the_same_text() {
        for bytes in as_saved("a=grün\r\nb=2\n") {
            assert_eq!(decode(&bytes).unwrap(), "a=grün\r\nb=2\n", "{bytes:?}");
        }
    }

    #[test]
    fn text_in_another_encoding_is_refused_with_its_line() {
        for (bytes, line) in
            [(&b"a\ngr\xfcn"[..], 2), (b"a\0b\0", 1), (b"\xff\xfe\0\0a\0\0\0", 1), (b"\xff\xfea\0\n\0b", 2)]
        {
            assert_eq!(decode(bytes), Err(TextError::NotUtf8(line)));
        }
    }

    #[test]
    fn concatenated_files_decode_without_their_marks() {
        assert_eq!(decode("\u{feff}a=1\r\n\u{feff}b=2\n".as_bytes()).unwrap(), "a=1\r\nb=2\n");
    }

    #[test]
    fn lines_end_with_lf_cr_or_crlf() {
        let all: Vec<_> = lines("a\r\nb\r\rc\n\nd\n").collect();
        assert_eq!(all, [(1, "a"), (2, "b"), (3, ""), (4, "c"), (5, ""), (6, "d")]);
    }
}
