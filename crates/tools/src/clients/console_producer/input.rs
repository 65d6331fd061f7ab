//! Cuts standard input into lines. A thread of its own reads it, because reading may block for ever.
//!
//! Invariants:
//!
//! - The bytes of a line stay as they are. Only input with the byte-order mark of UTF-16 becomes UTF-8, with
//!   a warning. A mark and the line ends belong to no line.
//! - The thread is at most two reads ahead of the producer, and keeps no line that is too long to be sent.

use std::io::{ErrorKind, IsTerminal, Read, stdin, stdout};
use std::mem::take;

use bytes::{Bytes, BytesMut};
use encoding_rs::{Decoder, DecoderResult, Encoding, UTF_8};
use tokio::sync::mpsc;

use crate::output::screen;

/// The most bytes of one read.
const READ_SIZE: usize = 64 * 1024;

/// What the input holds.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Piece {
    Line(Bytes),
    /// A line with so many bytes, which were not kept.
    TooLong(usize),
    Warning(String),
    /// Why the rest cannot be read. What follows means nothing.
    Unreadable(String),
}

/// Reads standard input, with lines of at most `longest` bytes. With a terminal, a prompt says that the tool
/// waits.
pub(super) fn read(longest: usize) -> mpsc::Receiver<Vec<Piece>> {
    let (sender, receiver) = mpsc::channel(1);
    std::thread::spawn(move || {
        let mut input = stdin().lock();
        let has_prompt = input.is_terminal() && stdout().is_terminal();
        let (mut cutter, mut buffer) = (Cutter::new(longest), vec![0; READ_SIZE]);
        loop {
            if has_prompt {
                screen::out_text(">");
            }
            let (pieces, is_end) = match input.read(&mut buffer) {
                Ok(size) => (cutter.push(&buffer[..size]), size == 0),
                Err(error) if error.kind() == ErrorKind::Interrupted => continue,
                Err(error) => (vec![Piece::Unreadable(format!("The input cannot be read: {error}"))], true),
            };
            if sender.blocking_send(pieces).is_err() || is_end {
                return;
            }
        }
    });
    receiver
}

/// The size of the longest byte-order mark.
const MARK_BYTES: usize = 3;

/// Makes pieces of the bytes, however the reads divide them.
#[derive(Default)]
struct Cutter {
    longest: usize,
    /// The first bytes, while they may still become a byte-order mark.
    start: Vec<u8>,
    is_past_start: bool,
    /// For input that has the mark of UTF-16.
    decoder: Option<Decoder>,
    line: BytesMut,
    /// The size of the present line, also if it is not kept.
    size: usize,
    /// The number of whole lines.
    count: usize,
    /// Whether a carriage return has ended the last line. A line feed right after it belongs to the same end.
    is_after_return: bool,
    has_warned: bool,
    pieces: Vec<Piece>,
}

impl Cutter {
    fn new(longest: usize) -> Self {
        Self { longest, ..Self::default() }
    }

    /// Takes the bytes of one read. None at all are the end.
    fn push(&mut self, bytes: &[u8]) -> Vec<Piece> {
        let is_end = bytes.is_empty();
        if self.is_past_start {
            self.decode(bytes, is_end);
        } else {
            self.start.extend_from_slice(bytes);
            self.find_mark(is_end);
        }

        if is_end && self.size > 0 {
            self.end_line();
        }
        take(&mut self.pieces)
    }

    fn find_mark(&mut self, is_end: bool) {
        // No mark starts with ASCII, so a typed line is never held back.
        if !is_end && self.start.len() < MARK_BYTES && !self.start.is_ascii() && !self.start.ends_with(b"\n")
        {
            return;
        }

        let start = take(&mut self.start);
        let (encoding, mark_bytes) = Encoding::for_bom(&start).unwrap_or((UTF_8, 0));
        if encoding != UTF_8 {
            self.decoder = Some(encoding.new_decoder_without_bom_handling());
            self.pieces.push(Piece::Warning("The input is UTF-16. Its lines are sent as UTF-8".to_owned()));
        }
        self.is_past_start = true;
        self.decode(&start[mark_bytes..], is_end);
    }

    fn decode(&mut self, bytes: &[u8], is_end: bool) {
        let Some(decoder) = &mut self.decoder else { return self.cut(bytes) };
        let capacity = decoder.max_utf8_buffer_length_without_replacement(bytes.len());
        let mut text = String::with_capacity(capacity.unwrap_or_default());
        let (result, _) = decoder.decode_to_string_without_replacement(bytes, &mut text, is_end);

        // UTF-32 starts with the same mark, and decodes to NULs.
        let readable = text.split('\0').next().unwrap_or_default();
        self.cut(readable.as_bytes());
        if result != DecoderResult::InputEmpty || readable.len() < text.len() {
            let line = self.count + 1;
            let message =
                format!("The input begins as UTF-16, but line {line} is not UTF-16. Save it as UTF-8");
            self.pieces.push(Piece::Unreadable(message));
        }
    }

    /// As in Java, a carriage return alone ends a line too.
    fn cut(&mut self, mut bytes: &[u8]) {
        // The lines of one read share an allocation.
        self.line.reserve(bytes.len());

        while !bytes.is_empty() {
            let size = memchr::memchr2(b'\n', b'\r', bytes).map_or(bytes.len(), |end| end + 1);
            let part;
            (part, bytes) = bytes.split_at(size);

            let was_after_return = std::mem::replace(&mut self.is_after_return, part.ends_with(b"\r"));
            if was_after_return && part == b"\n" {
                continue;
            }
            let ended = part.strip_suffix(b"\n").or(part.strip_suffix(b"\r"));
            let text = ended.unwrap_or(part);
            self.size += text.len();
            if self.size <= self.longest {
                self.line.extend_from_slice(text);
            }
            if ended.is_some() {
                self.end_line();
            }
        }
    }

    fn end_line(&mut self) {
        let line = self.line.split().freeze();
        let size = take(&mut self.size);
        self.count += 1;
        if size > self.longest {
            self.pieces.push(Piece::TooLong(size));
            return;
        }
        if !self.has_warned
            && let Some(doubt) = doubt(&line, self.count)
        {
            self.has_warned = true;
            self.pieces.push(Piece::Warning(doubt));
        }
        self.pieces.push(Piece::Line(line));
    }
}

/// Why readers of the topic may not see the text that was meant.
fn doubt(line: &[u8], number: usize) -> Option<String> {
    let is_wide = || {
        let (pairs, _) = line.as_chunks::<2>();
        pairs.len() > 1 && 2 * pairs.iter().filter(|[a, b]| (*a == 0) != (*b == 0)).count() > pairs.len()
    };
    let what = if number == 1 && is_wide() {
        "looks like UTF-16 without a byte-order mark"
    } else if str::from_utf8(line).is_err() {
        "is not UTF-8: its encoding may be Windows-1252"
    } else {
        return None;
    };
    Some(format!(
        "Line {number} of the input {what}. All lines are sent with their bytes unchanged. If they are text, save it as UTF-8"
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The pieces of the input, which are the same for reads of every size.
    fn pieces(input: &[u8]) -> Vec<Piece> {
        let with = |size: usize| {
            let mut cutter = Cutter::new(20);
            let mut all: Vec<Piece> =
                input.chunks(size).chain([&[][..]]).flat_map(|read| cutter.push(read)).collect();
            all.truncate(
                all.iter()
                    .position(|piece| matches!(piece, Piece::Unreadable(_)))
                    .map_or(all.len(), |at| at + 1),
            );
            all
        };
        (2..=input.len()).for_each(|size| assert_eq!(with(size), with(1), "reads of {size}"));
        with(1)
    }

    fn line(text: impl AsRef<[u8]>) -> Piece {
        Piece::Line(Bytes::copy_from_slice(text.as_ref()))
    }

    fn says(piece: &Piece, expected: &str) -> bool {
        matches!(piece, Piece::Warning(text) | Piece::Unreadable(text) if text.contains(expected))
    }

    #[test]
    fn byte_order_mark_and_line_endings_are_stripped() {
        assert_eq!(pieces("\u{feff}ä\r\n\nb\rc\r\r\nd".as_bytes()), ["ä", "", "b", "c", "", "d"].map(line));
        assert_eq!(pieces("\u{feff}".as_bytes()), []);
        assert_eq!(pieces(b"\0"), [line("\0")]);
    }

    #[test]
    fn utf_16_becomes_utf_8_with_a_warning() {
        for bytes in [u16::to_le_bytes, u16::to_be_bytes] {
            let input: Vec<u8> = "\u{feff}ü\u{10a}\r\n😀".encode_utf16().flat_map(bytes).collect();
            let found = pieces(&input);
            assert!(says(&found[0], "UTF-16"));
            assert_eq!(found[1..], ["ü\u{10a}", "😀"].map(line));
            for cut_off in 1..4 {
                assert!(says(&pieces(&input[..input.len() - cut_off])[2], "line 2 is not UTF-16"));
            }
        }
        assert!(says(&pieces(b"\xff\xfe\0\xdca\0\n\0")[1], "line 1 is not UTF-16"));
        assert!(says(&pieces(b"\xff\xfe\0\0a\0\0\0")[1], "line 1 is not UTF-16"));
    }

    #[test]
    fn invalid_utf_8_is_passed_through_with_one_warning() {
        let found = pieces(b"a\nM\xfcller\n\xff\n");
        assert!(says(&found[1], "Line 2 of the input is not UTF-8"));
        assert_eq!(found[2..], [line(b"M\xfcller"), line(b"\xff")]);
        assert!(says(&pieces(b"a\0b\0\n\0")[0], "UTF-16 without"));
    }

    #[test]
    fn oversized_line_is_reported_and_discarded() {
        let input = format!("{}\n{}\nb", "x".repeat(21), "x".repeat(20));
        assert_eq!(pieces(input.as_bytes()), [Piece::TooLong(21), line("x".repeat(20)), line("b")]);
    }
}
