//! The events of the verifiable producer and consumer, as one JSON object per line.

use jiff::Timestamp;

use crate::output::json::text;
use crate::output::screen;

/// Prints an event. The values are JSON already.
pub(crate) fn print(name: &str, fields: &[(&str, String)]) {
    screen::out(line(Timestamp::now().as_millisecond(), name, fields));
}

/// Like [`print()`], for a caller that prints `buffer` later.
pub(crate) fn append(buffer: &mut String, name: &str, fields: &[(&str, String)]) {
    buffer.push_str(&line(Timestamp::now().as_millisecond(), name, fields));
    buffer.push('\n');
}

fn line(now: i64, name: &str, fields: &[(&str, String)]) -> String {
    // Names and keys are our own, and need no escaping.
    let mut line = String::with_capacity(256);
    line.extend(["{\"timestamp\":", &now.to_string(), ",\"name\":\"", name, "\""]);
    line.extend(fields.iter().flat_map(|(key, value)| [",\"", key, "\":", value]));
    line + "}"
}

/// A text, or null.
pub(crate) fn text_or_null(bytes: Option<&[u8]>) -> String {
    bytes.map_or_else(|| "null".to_owned(), |bytes| text(&String::from_utf8_lossy(bytes)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn event_is_printed_on_a_single_line() {
        let fields = [("key", text_or_null(None)), ("value", text_or_null(Some(b"a\"b")))];
        let expected = r#"{"timestamp":5,"name":"sent","key":null,"value":"a\"b"}"#;
        assert_eq!(line(5, "sent", &fields), expected);
    }
}
