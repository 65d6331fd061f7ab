//! Parses JVM options, such as those in `KAFKA_OPTS`.
//!
//! No shell has processed the text, so quotes may surround a value, an option or the whole text. Quotes are
//! therefore no reliable sign of where a path with spaces ends. Such a path is assumed to extend to the next
//! option.

use std::collections::BTreeMap;

const QUOTES: [char; 2] = ['"', '\''];

/// The option that names a JAAS file.
pub const JAAS_OPTION: &str = "-Djava.security.auth.login.config=";

/// Splits the text into options. Each option includes the words that follow it, up to the next word that
/// starts with `-`.
pub fn split(text: &str) -> Vec<&str> {
    let is_option = |rest: &str| {
        let name = rest.trim_start_matches(QUOTES).strip_prefix('-');
        name.is_some_and(|name| name.starts_with(|c: char| !c.is_whitespace()))
    };
    let (mut options, mut start) = (Vec::new(), 0);
    for (at, space) in text.match_indices(char::is_whitespace) {
        if is_option(&text[at + space.len()..]) {
            options.push(text[start..at].trim());
            start = at;
        }
    }
    options.push(text[start..].trim());
    options.retain(|option| !option.is_empty());
    options
}

/// The system properties (`-Dname=value`). A value ends at the first space.
pub fn system_properties(text: &str) -> BTreeMap<&str, &str> {
    let words = text.split_whitespace().map(|option| option.trim_matches(QUOTES));
    let pairs = words.filter_map(|option| option.strip_prefix("-D")?.split_once('='));
    pairs.map(|(name, value)| (name, value.trim_matches(QUOTES))).collect()
}

/// If the option specifies a JAAS file, returns two candidates for its path: the whole value, and only its
/// first word. The second is a fallback for a path that is followed by unrelated text, such as a backslash
/// that continues the line.
pub fn jaas_paths(option: &str) -> Option<[&str; 2]> {
    let whole = option.trim_matches(QUOTES).strip_prefix(JAAS_OPTION)?.trim_matches(QUOTES);
    Some([whole, whole.split_whitespace().next().unwrap_or_default().trim_matches(QUOTES)])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn jaas_path_with_spaces_ends_at_the_next_java_option() {
        let path = "/My Files - old/jaas.conf";
        for text in [
            format!("-Xmx1g  {JAAS_OPTION}{path}\n-Da=b"),
            format!("-Xmx1g {JAAS_OPTION}\"{path}\" -Da=b"),
            format!(" '-Xmx1g' '{JAAS_OPTION}{path}' '-Da=b' "),
            format!("\"-Xmx1g -Da=b {JAAS_OPTION}{path}\""),
        ] {
            let options = split(&text);
            assert_eq!(options.len(), 3, "{text}");
            assert_eq!(options.into_iter().find_map(jaas_paths), Some([path, "/My"]), "{text}");
        }
    }
}
