//! `ssl.principal.mapping.rules`: maps a certificate's subject to a principal name.
//!
//! ```text
//!   RULE:^CN=(.*?),.*$/$1/L,DEFAULT
//! ```
//!
//! The first rule whose pattern matches the whole subject applies. Patterns have Java's syntax, including
//! lookahead.

use fancy_regex::{Captures, Regex};

/// The maximum number of backtracking steps for one match. An expensive pattern then fails the connection
/// instead of stalling the server.
const BACKTRACK_LIMIT: usize = 100_000;

/// Java's character classes, with their ASCII-only equivalents. In Java these classes match only ASCII, but
/// in the regex library they match Unicode. Without a translation, a subject with a look-alike letter could
/// be mapped to another user's name.
const CLASSES: [(&str, &str); 13] = [
    ("w", "[[:word:]]"),
    ("W", "[[:^word:]]"),
    ("d", "[[:digit:]]"),
    ("D", "[[:^digit:]]"),
    ("s", "[[:space:]]"),
    ("S", "[[:^space:]]"),
    ("p{Alnum}", "[[:alnum:]]"),
    ("p{Alpha}", "[[:alpha:]]"),
    ("p{Digit}", "[[:digit:]]"),
    ("p{Lower}", "[[:lower:]]"),
    ("p{Upper}", "[[:upper:]]"),
    ("p{Punct}", "[[:punct:]]"),
    ("p{XDigit}", "[[:xdigit:]]"),
];

/// The Kelvin sign and the long s. In a case-insensitive pattern, the regex library treats them as equal to
/// `k` and `s`, but Java does not. A subject that contains one is therefore rejected at such a pattern.
const LIKE_ASCII: [char; 2] = ['\u{212a}', '\u{17f}'];

/// The rules of a listener.
#[derive(Clone, Debug)]
pub struct PrincipalRules(Vec<Rule>);

#[derive(Clone, Debug)]
enum Rule {
    /// Uses the whole subject as the name.
    Default,
    Pattern {
        pattern: Box<Regex>,
        ignores_case: bool,
        replacement: String,
        case: Case,
    },
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Case {
    Unchanged,
    Lower,
    Upper,
}

/// A rule that cannot be parsed.
#[derive(Debug, thiserror::Error)]
#[error("Invalid rule: {0}")]
pub struct InvalidRule(String);

impl Default for PrincipalRules {
    fn default() -> Self {
        Self(vec![Rule::Default])
    }
}

impl PrincipalRules {
    /// Parses the value of `ssl.principal.mapping.rules`.
    ///
    /// # Errors
    ///
    /// A rule is invalid. The error contains the text from that rule onwards.
    pub fn parse(text: &str) -> Result<Self, InvalidRule> {
        let mut rules = Vec::new();
        let mut rest = text.trim();
        while !rest.is_empty() {
            let (rule, after) = rule(rest).ok_or_else(|| InvalidRule(format!("`{rest}`")))?;
            rules.push(rule);
            let after = after.trim_start();
            rest = match after.strip_prefix(',') {
                Some(next) => next.trim_start(),
                None if after.is_empty() => after,
                None => return Err(InvalidRule(format!("`{rest}`, unmatched substring: `{after}`"))),
            };
        }
        Ok(Self(rules))
    }

    /// Maps a subject to a principal name. Returns `None` if no rule applies, in which case the connection
    /// must be closed.
    pub fn name(&self, subject: &str) -> Option<String> {
        for rule in &self.0 {
            let Rule::Pattern { pattern, ignores_case, replacement, case } = rule else {
                return Some(subject.to_owned());
            };

            // Fail if it is unclear whether this rule would match in Java, or if the match exceeds the
            // backtracking limit. Trying the next rule could yield the wrong name.
            if *ignores_case && subject.contains(LIKE_ASCII) {
                return None;
            }
            let Some(groups) = pattern.captures(subject).ok()? else { continue };
            let name = expanded(replacement, &groups);
            return Some(match case {
                Case::Unchanged => name,
                Case::Lower => name.to_lowercase(),
                Case::Upper => name.to_uppercase(),
            });
        }
        None
    }
}

/// Parses one rule, and also returns the remaining text.
fn rule(text: &str) -> Option<(Rule, &str)> {
    if let Some(rest) = text.strip_prefix("DEFAULT") {
        return Some((Rule::Default, rest));
    }

    // The syntax is `RULE:pattern/replacement/`, optionally followed by `L` or `U` to change the case of the
    // result.
    let (pattern, rest) = up_to_slash(text.strip_prefix("RULE:")?)?;
    let (replacement, rest) = up_to_slash(rest)?;
    let (case, rest) = match rest.as_bytes().first() {
        Some(b'L') => (Case::Lower, &rest[1..]),
        Some(b'U') => (Case::Upper, &rest[1..]),
        _ => (Case::Unchanged, rest),
    };

    // Look for an inline flag such as `(?i)`. See `LIKE_ASCII` for why it matters.
    let has_flag = |group: &str| group.chars().take_while(char::is_ascii_alphabetic).any(|flag| flag == 'i');
    let ignores_case = pattern.split("(?").skip(1).any(has_flag);

    // Anchor the pattern, because it must match the whole subject.
    let whole = format!(r"\A(?:{})\z", translated(pattern));
    let pattern = fancy_regex::RegexBuilder::new(&whole).backtrack_limit(BACKTRACK_LIMIT).build().ok()?;
    Some((
        Rule::Pattern { pattern: Box::new(pattern), ignores_case, replacement: replacement.to_owned(), case },
        rest,
    ))
}

/// Translates a Java pattern into one with the same meaning for the regex library.
fn translated(pattern: &str) -> String {
    let mut output = String::new();
    let mut rest = pattern;
    while let Some((before, escaped)) = rest.split_once('\\') {
        output += before;
        if let Some((name, class)) = CLASSES.into_iter().find(|(name, _)| escaped.starts_with(*name)) {
            output += class;
            rest = &escaped[name.len()..];
        } else if let Some(quoted) = escaped.strip_prefix('Q') {
            // In Java, `\Q...\E` quotes literal text. Write each of its characters as a code point.
            let (text, after) = quoted.split_once(r"\E").unwrap_or((quoted, ""));
            output.extend(text.chars().map(|c| format!(r"\u{{{:x}}}", u32::from(c))));
            rest = after;
        } else {
            // Copy any other escape together with its next character, so that `\\w` is not mistaken for a
            // class.
            let mut after = escaped.chars();
            output.push('\\');
            output.extend(after.next());
            rest = after.as_str();
        }
    }
    output + rest
}

/// Splits at the first slash that is not escaped with a backslash.
fn up_to_slash(text: &str) -> Option<(&str, &str)> {
    let mut is_escaped = false;
    let at = text.find(|c| {
        let ends = c == '/' && !is_escaped;
        is_escaped = c == '\\' && !is_escaped;
        ends
    })?;
    Some((&text[..at], &text[at + 1..]))
}

/// Substitutes the captured groups into a replacement, with Java's rules: if there is no group 12, `$12`
/// means group 1 followed by the digit 2.
fn expanded(replacement: &str, groups: &Captures<'_, str>) -> String {
    let mut name = String::new();
    let mut rest = replacement.chars().peekable();
    let text = |at: usize| groups.get(at).map_or("", |group| group.as_str());
    while let Some(c) = rest.next() {
        match c {
            '\\' => name.extend(rest.next()),
            '$' if rest.next_if_eq(&'{').is_some() => {
                let group: String = rest.by_ref().take_while(|c| *c != '}').collect();
                name += groups.name(&group).map_or("", |group| group.as_str());
            }
            '$' => {
                match rest.peek().and_then(|c| c.to_digit(10)).filter(|at| (*at as usize) < groups.len()) {
                    Some(digit) => {
                        rest.next();
                        // Take further digits as long as they still form the number of an existing group.
                        let mut at = digit as usize;
                        while let Some(longer) = rest.peek().and_then(|c| c.to_digit(10)) {
                            let longer = at * 10 + longer as usize;
                            if longer >= groups.len() {
                                break;
                            }
                            at = longer;
                            rest.next();
                        }
                        name += text(at);
                    }
                    None => name.push('$'),
                }
            }
            c => name.push(c),
        }
    }
    name
}

#[cfg(test)]
mod tests {
    use serde_json::Value;

    use super::*;

    /// What Apache Kafka 4.1 makes of these rules.
    #[test]
    fn principal_mapping_rules_produce_the_same_names_as_in_kafka() {
        for line in include_str!("../testdata/principal-rules.jsonl").lines() {
            let case: Value = serde_json::from_str(line).unwrap();
            let rules = case["rules"].as_str().map_or(Ok(PrincipalRules::default()), PrincipalRules::parse);
            let name = rules.ok().and_then(|rules| rules.name(case["name"].as_str().unwrap()));
            assert_eq!(name.as_deref(), case["answer"].as_str(), "{}", case["rules"]);
        }
    }

    #[test]
    fn rule_with_catastrophic_backtracking_fails_instead_of_hanging() {
        let rules = PrincipalRules::parse("RULE:^(?=(a+)+$)b$/$1/").unwrap();
        assert_eq!(rules.name(&format!("{}!", "a".repeat(40))), None);
    }

    #[test]
    fn patterns_follow_javas_regex_semantics() {
        let name = |rules: &str, subject: &str| PrincipalRules::parse(rules).unwrap().name(subject);
        for rules in [r"RULE:^CN=(\w+)$/$1/L", r"RULE:CN=(\p{Alpha}+)/$1/L", "RULE:(?i)cn=kafka/kafka/"] {
            assert_eq!(name(rules, "CN=Kafka").as_deref(), Some("kafka"), "{rules}");
            assert_eq!(name(rules, "CN=\u{212a}afka"), None, "{rules}");
        }
        assert_eq!(name(r"RULE:^CN=([\w-.]+)$/$1/", "CN=a-1.b").as_deref(), Some("a-1.b"));
        let quoted = r"RULE:\QCN=a.\E(\\w)/$1/";
        assert_eq!(name(quoted, r"CN=a.\w").as_deref(), Some(r"\w"));
        assert_eq!(name(quoted, r"CN=ab\w"), None);
    }
}
