//! What people write into a properties file out of habits from shells, YAML and word processors.
//!
//! These rules look at the text as it was written. So a backslash before a sign says that the sign is meant.

use super::super::CURLY_QUOTES;
use super::{Entry, SPACES, is_continued};

/// A key for a message. What does not look like a key may be a piece of a secret.
pub(super) fn name(key: &str) -> &str {
    let is_usual = key.len() < 120 && key.chars().all(|c| c.is_ascii_alphanumeric() || "._-".contains(c));
    if is_usual && !key.is_empty() { key } else { "this key" }
}

/// The causes of all warnings about an entry.
pub(super) fn of(entry: &Entry<'_>) -> Vec<String> {
    if let Some(odd) = entry.key.chars().find(|c| !c.is_ascii()) {
        return vec![format!("the property name contains the unexpected character U+{:04X}", u32::from(odd))];
    }
    let causes = [comment(entry), quotes(entry), tilde(entry), backslash(entry), accents(entry)];
    // A password on a line of its own, with a comment behind it, looks like a key whose value is that
    // comment.
    let is_alone = entry.value.starts_with("# ") && !entry.key.contains('.');
    let name = name(if is_alone { "" } else { entry.key });
    causes.into_iter().flatten().map(|cause| format!("the value of {name} {cause}")).collect()
}

/// The parts of a value that are not between double quotes, as the passwords of a JAAS text are.
fn unquoted(value: &str) -> impl Iterator<Item = &str> {
    value.split('"').step_by(2)
}

fn comment(entry: &Entry<'_>) -> Option<&'static str> {
    // JAAS has comments of its own, and ends with a semicolon.
    let signs: &[&str] = if entry.key.ends_with("jaas.config") { &["#"] } else { &["#", "//", ";", "! "] };
    let has_comment = |part: &str| {
        part.match_indices(SPACES).any(|(at, _)| signs.iter().any(|sign| part[at + 1..].starts_with(sign)))
    };
    (entry.has_comment_line || entry.value.starts_with("# ") || unquoted(entry.value).any(has_comment))
        .then_some("includes the trailing comment. Move the comment to its own line")
}

fn quotes(entry: &Entry<'_>) -> Option<&'static str> {
    let value = entry.value.trim_end();
    if unquoted(value).any(|part| part.contains(CURLY_QUOTES)) {
        return Some(
            "contains curly quotes, which are treated as ordinary characters. Remove them, or use \" in a \
             JAAS configuration",
        );
    }
    let is_around = |quote| value.strip_prefix(quote).is_some_and(|rest| rest.ends_with(quote));
    (is_around('"') || is_around('\'')).then_some("includes the quotes around it. Remove them")
}

fn tilde(entry: &Entry<'_>) -> Option<&'static str> {
    let mut paths = entry.value.split(',').map(str::trim);
    paths
        .any(|path| path == "~" || path.starts_with("~/"))
        .then_some("contains ~, which is not expanded to the home directory. Use the full path")
}

fn backslash(entry: &Entry<'_>) -> Option<&'static str> {
    if is_continued(entry.value.trim_end_matches(SPACES)) {
        return Some("does not continue on the next line, because there is a space after the backslash");
    }
    let single = entry.value.replace("\\\\", "/");
    let is_lost = |after: &str| after.starts_with(|c: char| c.is_alphanumeric() && !"tnrfu".contains(c));
    (matches!(single.as_bytes(), [b'A'..=b'Z' | b'a'..=b'z', b':', b'\\', ..])
        || single.split('\\').skip(1).any(is_lost))
    .then_some("loses a backslash, because it starts an escape sequence. Write \\\\ instead, or / in a path")
}

fn accents(entry: &Entry<'_>) -> Option<&'static str> {
    let value = entry.value;
    if value.is_ascii() || quotes(entry).is_some() {
        return None;
    }
    let is_secret = ["password", "secret", "jaas"].iter().any(|word| entry.key.contains(word));
    let is_name = entry.key.ends_with(".id") || ["zookeeper.connect", "super.users"].contains(&entry.key);

    if value.contains(['\u{a0}', '\u{200b}', '\u{feff}']) {
        Some("contains an invisible character, such as a no-break space from a web page")
    } else if is_secret {
        // Both sides of a login must agree, and a refused login does not tell why.
        Some(
            "is read as UTF-8. Java uses the encoding ISO 8859-1, so its password will not match. An escape \
             such as \\u00fc means the same to both",
        )
    } else {
        // A group under another name begins without its offsets, and nothing else tells of that.
        is_name.then_some(
            "is read as UTF-8. Java uses the encoding ISO 8859-1, which gives a \
             different name with its own offsets, permissions or data. Escapes are read the same \
             everywhere: write \\u00fc for ü, or \\u00c3\\u00bc to keep the name that Java reads",
        )
    }
}
