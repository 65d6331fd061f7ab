//! Decodes a Protobuf record into JSON.

use std::io::{self, Write};

use prost_reflect::{DynamicMessage, MessageDescriptor, SerializeOptions};
use serde_json::ser::Formatter;

use super::{Schema, print, scan, size};
use crate::limits::{NESTING, TOO_LARGE_VALUE};
use crate::schema::notation::Style;
use crate::schema::varint::read_zigzag;

/// The most strings and messages in a record for the dashboard. A decoded message takes most of a KiB.
const READABLE_PARTS: usize = 20_000;

/// Output that fails once it reaches its limit.
struct Output {
    bytes: Vec<u8>,
    limit: usize,
}

/// Counts the open objects. The library limits the nesting of a message, but starts anew in each `Any`.
struct Depth(usize);

impl Schema {
    /// A record starts with the indexes of its message within the file. None at all stands for the first message.
    pub(crate) fn take_message(&self, payload: &mut &[u8]) -> Result<MessageDescriptor, String> {
        let count = read_zigzag(payload)?;
        let mut index = || usize::try_from(read_zigzag(payload).ok()?).ok();
        let mut message =
            if count == 0 { Some(0) } else { index() }.and_then(|at| self.linked.messages().nth(at));
        for _ in 1..count.min(NESTING as i64) {
            message = message.and_then(|outer| outer.child_messages().nth(index()?));
        }
        message.ok_or_else(|| "the schema does not have the record's message".to_owned())
    }

    pub(crate) fn has_unknown_fields(&self, mut payload: &[u8]) -> bool {
        self.take_message(&mut payload).is_ok_and(|message| scan::has_unknown_fields(&message, payload, 0))
    }

    pub(in crate::schema) fn decode(&self, mut payload: &[u8], style: Style) -> Result<String, String> {
        let message = self.take_message(&mut payload)?;

        let mut parts = 0;
        if style == Style::Readable {
            size::count_parts(payload, 0, &mut parts);
        }
        if parts > READABLE_PARTS {
            return Err(TOO_LARGE_VALUE.to_owned());
        }

        let value = DynamicMessage::decode(message, payload).map_err(|error| error.to_string())?;

        let limit = style.output_limit(payload.len());
        if style != Style::Compact {
            return print::message(&value, payload, style, limit);
        }

        let output = Output { bytes: Vec::new(), limit };
        let mut json = serde_json::Serializer::with_formatter(output, Depth(0));
        let options = SerializeOptions::new().use_proto_field_name(true).stringify_64_bit_integers(false);
        value.serialize_with_options(&mut json, &options).map_err(|error| error.to_string())?;
        String::from_utf8(json.into_inner().bytes).map_err(|error| error.to_string())
    }
}

impl Write for Output {
    fn write(&mut self, more: &[u8]) -> io::Result<usize> {
        if self.bytes.len() > self.limit {
            return Err(io::Error::other(TOO_LARGE_VALUE));
        }
        self.bytes.write(more)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl Formatter for Depth {
    fn begin_object<W: Write + ?Sized>(&mut self, output: &mut W) -> io::Result<()> {
        self.0 += 1;
        if self.0 > NESTING {
            return Err(io::Error::other(TOO_LARGE_VALUE));
        }
        output.write_all(b"{")
    }

    fn end_object<W: Write + ?Sized>(&mut self, output: &mut W) -> io::Result<()> {
        self.0 -= 1;
        output.write_all(b"}")
    }
}
