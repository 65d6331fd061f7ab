//! The events of the verifiable producer and consumer, as one JSON object per line.

use jiff::Timestamp;

use crate::output::json::text;
use crate::output::screen;

/// Prints an event. The values are JSON already.
pub(crate) fn print(name: &str, fields: &[(&str, String)]) {
    screen::out(line(Timestamp::now().as_millisecond(), name, fields));
}

fn line(now: i64, name: &str, fields: &[(&str, String)]) -> String {
    let fields: String = fields.iter().map(|(key, value)| format!(",{}:{value}", text(key))).collect();
    format!("{{\"timestamp\":{now},\"name\":{}{fields}}}", text(name))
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
