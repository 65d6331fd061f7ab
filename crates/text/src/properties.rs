//! Reads and writes the files of `java.util.Properties`: the configuration of nodes and clients, `zoo.cfg`,
//! `meta.properties`.
//!
//! Invariant: a text has the keys and values that Java finds in the same characters. What is probably a
//! mistake keeps that meaning, and gets a warning.

mod mistakes;

use std::collections::BTreeMap;

use super::{TextError, Warning, decode_lossy, is_unreadable, lines};

/// What Java skips around keys.
const SPACES: [char; 3] = [' ', '\t', '\u{c}'];

/// Keys with their values.
pub type Pairs = BTreeMap<String, String>;

/// A key with its value. Both are as they were written, with their escapes.
struct Entry<'a> {
    key: &'a str,
    value: &'a str,
    /// Whether a line that continues the value looks like a comment.
    has_comment_line: bool,
}

/// Reads a file that a program has written, which needs no warnings.
///
/// # Errors
///
/// The bytes are no text, or have an invalid escape sequence. The error names the line.
pub fn read(bytes: &[u8]) -> Result<Pairs, TextError> {
    Ok(parse(bytes)?.0)
}

/// Reads the keys and their values. If a key occurs twice, the last value counts.
///
/// # Errors
///
/// A key or a value is not UTF-8, or has an invalid escape sequence. The error names the line.
pub fn parse(bytes: &[u8]) -> Result<(Pairs, Vec<Warning>), TextError> {
    let (text, is_damaged) = decode_lossy(bytes);
    let (mut pairs, mut warnings, mut seen) = (Pairs::new(), Vec::new(), BTreeMap::new());
    let mut lines = lines(&text).map(|(number, line)| (number, line.trim_start_matches(SPACES))).peekable();
    while let Some((line, first)) = lines.next() {
        // After a backslash alone, Java is still at the start of an entry. At the end of the text, that is an
        // empty key.
        let is_before_entry = first == "\\" && (lines.peek().is_some() || text.ends_with("\r\n"));
        if first.is_empty() || first.starts_with(['#', '!']) || is_before_entry {
            continue;
        }

        let (mut whole, mut has_comment_line) = (first.to_owned(), false);
        let mut last = first;
        while is_continued(last) {
            whole.pop();
            last = lines.next().map_or("", |(_, next)| next);
            has_comment_line |= last.starts_with('#');
            whole.push_str(last);
        }
        if is_unreadable(&whole, is_damaged) {
            return Err(TextError::NotUtf8(line));
        }

        let (key, value) = split(&whole);
        let entry = Entry { key, value, has_comment_line };
        let (Some(key), Some(value)) = (unescaped(key), unescaped(value)) else {
            return Err(TextError::MalformedEscape(line));
        };

        let mut causes = mistakes::of(&entry);
        if let Some(earlier) = seen.insert(key.clone(), line).filter(|_| pairs.get(&key) != Some(&value)) {
            let name = mistakes::name(entry.key);
            causes.push(format!("{name} is set twice. This value overrides the one on line {earlier}"));
        }
        warnings.extend(causes.into_iter().map(|cause| Warning { line, cause }));
        pairs.insert(key, value);
    }
    Ok((pairs, warnings))
}

/// Whether the text ends with a backslash that is not escaped itself.
fn is_continued(text: &str) -> bool {
    (text.len() - text.trim_end_matches('\\').len()) % 2 == 1
}

/// A key ends at the first `=`, `:` or space that is not escaped. Spaces and one such sign stand before the
/// value.
fn split(line: &str) -> (&str, &str) {
    let mut is_escaped = false;
    let end = line.find(|c| {
        let ends = !is_escaped && (c == '=' || c == ':' || SPACES.contains(&c));
        is_escaped = !is_escaped && c == '\\';
        ends
    });
    let (key, rest) = line.split_at(end.unwrap_or(line.len()));
    let rest = rest.trim_start_matches(SPACES);
    (key, rest.strip_prefix(['=', ':']).unwrap_or(rest).trim_start_matches(SPACES))
}

/// `None` if `\u` lacks its four digits, or is one half of a character without the other.
fn unescaped(written: &str) -> Option<String> {
    let (mut units, mut rest) = (Vec::new(), written.chars());
    while let Some(c) = rest.next() {
        let meant = match (c, (c == '\\').then(|| rest.next()).flatten()) {
            (_, Some('u')) => {
                let unit = (0..4).try_fold(0, |unit, _| Some(unit * 16 + rest.next()?.to_digit(16)?))?;
                units.push(unit as u16);
                continue;
            }
            (_, Some('t')) => '\t',
            (_, Some('n')) => '\n',
            (_, Some('r')) => '\r',
            (_, Some('f')) => '\u{c}',
            (_, Some(other)) | (other, None) => other,
        };
        units.extend_from_slice(meant.encode_utf16(&mut [0; 2]));
    }
    String::from_utf16(&units).ok()
}

/// Writes the keys and their values, so that [`read`] and Java return the same. All characters of the text
/// are ASCII.
pub fn write(pairs: &Pairs) -> String {
    let mut text = String::new();
    for (key, value) in pairs {
        key.chars().for_each(|c| escape(c, " :=#!".contains(c), &mut text));
        text.push('=');
        let spaces = value.len() - value.trim_start_matches(' ').len();
        value.char_indices().for_each(|(at, c)| escape(c, at < spaces, &mut text));
        text.push('\n');
    }
    text
}

fn escape(c: char, is_special: bool, text: &mut String) {
    match c {
        ' '..='~' => {
            if is_special || c == '\\' {
                text.push('\\');
            }
            text.push(c);
        }
        _ => c.encode_utf16(&mut [0; 2]).iter().for_each(|unit| text.push_str(&format!("\\u{unit:04x}"))),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::Value;

    use super::*;
    use crate::as_saved;

    /// What Java 17 makes of these texts. `Record.java` beside them writes the file.
    #[test]
    fn properties_files_are_parsed_as_in_java() {
        for line in include_str!("../testdata/properties/java.jsonl").lines() {
            let (text, pairs): (String, Value) = serde_json::from_str(line).unwrap();

            // Java keeps half of a surrogate pair, which the file shows as U+FFFD. No Rust string can hold it.
            let pairs =
                if pairs.to_string().contains(char::REPLACEMENT_CHARACTER) { Value::Null } else { pairs };
            assert_eq!(serde_json::json!(read(text.as_bytes()).ok()), pairs, "{text:?}");
        }
    }

    #[test]
    fn half_of_a_surrogate_pair_is_refused() {
        assert_eq!(read(br"rack=a\ud83db"), Err(TextError::MalformedEscape(1)));
    }

    /// A byte order mark must not become part of the first key, and accented letters must be preserved.
    #[test]
    fn properties_parse_the_same_in_every_encoding_and_line_ending() {
        let expected = Pairs::from([("a".into(), "-1".into()), ("b".into(), "données,x".into())]);
        for end in ["\n", "\r\n", "\r"] {
            for bytes in as_saved(&"a=-1\nb=données,\\\n  x\n".replace('\n', end)) {
                assert_eq!(read(&bytes).unwrap(), expected, "{bytes:?}");
            }
        }
    }

    #[test]
    fn properties_round_trip() {
        let pairs =
            [("a", "  x y "), ("b:=#! c", "\\d\\\n\te\r"), ("é", "ÿ€𝄞"), ("empty", ""), ("f", "a=b:c#d")];
        let pairs: Pairs = pairs.into_iter().map(|(key, value)| (key.to_owned(), value.to_owned())).collect();
        assert!(write(&pairs).is_ascii());
        assert_eq!(read(write(&pairs).as_bytes()).unwrap(), pairs);
    }

    #[test]
    fn only_comments_may_be_in_another_encoding() {
        assert_eq!(read(b"# gr\xfcn\na=1").unwrap()["a"], "1");
        assert_eq!(read(b"a=1\nb=gr\xfcn"), Err(TextError::NotUtf8(2)));
        assert_eq!(read(b"a=1\nb\0=\x002\0"), Err(TextError::NotUtf8(2)));
    }

    #[test]
    fn malformed_escape_reports_its_line() {
        assert!(
            read(b"a=1\r\nlog.dirs=C:\\users")
                .unwrap_err()
                .to_string()
                .starts_with("line 2: Malformed \\uxxxx")
        );
    }

    fn warnings(bytes: &[u8]) -> Vec<Warning> {
        parse(bytes).unwrap().1
    }

    #[test]
    fn probable_mistake_causes_a_warning_that_hides_the_value() {
        let cases: [(&[u8], &str); 13] = [
            (b"a=swordfish # the big disk", "comment"),
            (b"a=swordfish // the big disk", "comment"),
            (b"a= # swordfish", "comment"),
            (b"a=swordfish,\\\n  #b,\\\n  c", "comment"),
            (b"a=\"swordfish\" ", "quotes"),
            (b"a='swordfish'", "quotes"),
            ("a=M required p=“swordfish”;".as_bytes(), "curly quotes"),
            (b"a=/x, ~/swordfish", "~"),
            (b"a=C:\\temp\\swordfish", "backslash"),
            (b"a=swordfish \\ ", "space after"),
            (b"first=swordfish", "first is set twice. This value overrides the one on line 1"),
            ("a\u{a0}=swordfish".as_bytes(), "U+00A0"),
            ("ssl.key.password=swordfishü".as_bytes(), "UTF-8"),
        ];
        for (text, cause) in cases {
            let found = warnings(&[b"first=1\n\n", text].concat());
            assert!(matches!(&found[..], [one] if one.line == 3 && one.cause.contains(cause)), "{found:?}");
            assert!(!found[0].cause.contains("swordfish"));
        }
    }

    #[test]
    fn correct_syntax_causes_no_warning() {
        let text = r#"
            # a "comment" # with ~
            a=x#y
            a=x#y
            b=x \# y
            c=\"x\"
            d=\~/x
            e=C:\\kafka\\données
            f=PLAINTEXT://:9092, SSL://:9093
            g=RULE:^CN=(.*?)\\.x$/$1/
            h=-----BEGIN X-----\nAAAA\n\
              -----END X-----
            sasl.jaas.config="M" required p="a # b" q="gr\u00fcn"; // as in Java
        "#;
        assert_eq!(warnings(text.as_bytes()), []);
    }
}
