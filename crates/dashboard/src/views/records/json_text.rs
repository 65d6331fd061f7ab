//! Lays out valid JSON for people. It works on the text, so numbers keep their digits, and keys keep their
//! order and their duplicates.

use std::borrow::Cow;

/// Deeper JSON is not indented further, or its text would grow with the square of its depth.
const DEPTH_MAX: usize = 16;

/// Removes the white space between tokens, and replaces escapes such as `\u00fc` with their characters.
pub(super) fn compact(json: &str) -> Cow<'_, str> {
    if !json.bytes().any(|byte| byte == b'\\' || byte.is_ascii_whitespace()) {
        return json.into();
    }

    let (mut out, mut rest, mut is_in_string) = (String::with_capacity(json.len()), json, false);
    while let Some(at) =
        rest.find(|c: char| matches!(c, '"' | '\\') || !is_in_string && c.is_ascii_whitespace())
    {
        out.push_str(&rest[..at]);
        rest = &rest[at..];

        let length = match (rest.as_bytes()[0], unescaped(rest)) {
            (_, Some((character, length))) => {
                out.push(character);
                length
            }
            (b'\\', None) => {
                out.push_str(rest.get(..2).unwrap_or("\\"));
                rest.get(..2).map_or(1, str::len)
            }
            (b'"', None) => {
                out.push('"');
                is_in_string = !is_in_string;
                1
            }
            _ => 1,
        };
        rest = &rest[length..];
    }
    out.push_str(rest);
    out.into()
}

/// Returns the character of an escape at the start of `text`, and the escape's length. Returns `None` for a
/// character that must stay escaped.
fn unescaped(text: &str) -> Option<(char, usize)> {
    if text.starts_with("\\/") {
        return Some(('/', 2));
    }

    let unit = |at: usize| u16::from_str_radix(text.get(at..at + 6)?.strip_prefix("\\u")?, 16).ok();
    let character = char::decode_utf16([unit(0)?].into_iter().chain(unit(6))).next()?.ok()?;
    (!character.is_control() && !matches!(character, '"' | '\\'))
        .then(|| (character, 6 * character.len_utf16()))
}

/// Puts each item of compact JSON, or of its beginning, on a line of its own. Returns `None` if that takes
/// more than `max_bytes`.
pub(super) fn indented(json: &str, max_bytes: usize) -> Option<String> {
    let new_line = |out: &mut String, depth: usize| {
        out.push('\n');
        out.extend(std::iter::repeat_n("  ", depth.min(DEPTH_MAX)));
    };

    let (mut out, mut depth, mut is_in_string) = (String::new(), 0_usize, false);
    let mut characters = json.chars().peekable();
    while let Some(character) = characters.next() {
        if out.len() > max_bytes {
            return None;
        }
        if !is_in_string && matches!(character, '}' | ']') {
            depth = depth.saturating_sub(1);
            new_line(&mut out, depth);
        }
        out.push(character);

        match character {
            '"' => is_in_string = !is_in_string,
            '\\' => out.extend(characters.next()),
            _ if is_in_string => {}
            ':' => out.push(' '),
            ',' => new_line(&mut out, depth),
            '{' | '[' => match characters.next_if(|next| matches!(next, '}' | ']')) {
                Some(end) => out.push(end),
                None => {
                    depth += 1;
                    new_line(&mut out, depth);
                }
            },
            _ => {}
        }
    }

    // If the text is cut off after `[`, the line break may not belong there.
    out.truncate(out.trim_end().len());
    Some(out)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_escapes_that_json_does_not_need_are_replaced() {
        let json = r#"[ "M\u00fc \ud83d\ude00 a\/b", "\u0022\n\u0000\ud83d\\u00fc" ]"#;
        assert_eq!(compact(json), r#"["Mü 😀 a/b","\u0022\n\u0000\ud83d\\u00fc"]"#);
    }

    #[test]
    fn indenting_changes_only_white_space_outside_strings() {
        let json = r#"{"id":12345678901234567890,"id":[],"a":["{,:\"]"]}"#;
        let lines = [
            "{",
            r#"  "id": 12345678901234567890,"#,
            r#"  "id": [],"#,
            r#"  "a": ["#,
            r#"    "{,:\"]""#,
            "  ]",
            "}",
        ];
        assert_eq!([indented(json, 100), indented(json, 20)], [Some(lines.join("\n")), None]);
    }
}
