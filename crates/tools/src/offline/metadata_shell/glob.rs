//! Patterns for names, such as `__*` or `{one,two}`.

use regex::Regex;

/// One part of a path.
pub(super) enum Part {
    /// Exactly this name.
    Name(String),
    /// All names that fit.
    Pattern(Regex),
}

impl Part {
    /// Reads a part. What is no valid pattern is a name.
    pub(super) fn new(text: &str) -> Self {
        let pattern = expression(text).and_then(|expression| Regex::new(&expression).ok());
        pattern.map_or_else(|| Part::Name(text.to_owned()), Part::Pattern)
    }

    /// Whether the name fits.
    pub(super) fn fits(&self, name: &str) -> bool {
        match self {
            Part::Name(known) => known == name,
            Part::Pattern(pattern) => pattern.is_match(name),
        }
    }
}

/// The regular expression for a pattern. `None`: it has no special character, or is not valid.
fn expression(glob: &str) -> Option<String> {
    let mut text = "^(?:".to_owned();
    let mut is_pattern = false;
    let mut in_group = false;
    let mut chars = glob.chars();
    while let Some(c) = chars.next() {
        is_pattern |= matches!(c, '?' | '*' | '{');
        match c {
            '?' => text.push('.'),
            '*' => text.push_str(".*"),
            '{' if in_group => return None,
            '{' => {
                in_group = true;
                text.push_str("(?:");
            }
            ',' if in_group => text.push('|'),
            '}' if in_group => {
                in_group = false;
                text.push(')');
            }
            '\\' => text.push_str(&regex::escape(&chars.next().unwrap_or('\\').to_string())),
            c => text.push_str(&regex::escape(&c.to_string())),
        }
    }
    (is_pattern && !in_group).then(|| text + ")$")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn globs_match_whole_names() {
        let fits = |glob: &str, name: &str| Part::new(glob).fits(name);
        assert!(fits("__*", "__consumer_offsets") && !fits("__*", "a__b"));
        assert!(fits("{one,t?o}", "two") && !fits("{one,t?o}", "onetwo"));
        assert!(fits("a.b", "a.b") && !fits("a.?", "axb"));
        assert!(fits("{a", "{a"));
    }
}
