//! Compiles the regular expressions that clients send, for topic subscriptions (KIP-848) and transactional
//! ids (KIP-1152). The syntax is RE2's, and a pattern must match a whole name.
//!
//! Like RE2, the `regex` crate matches in linear time. To keep compilation fast as well, patterns are limited
//! in length and size, and are at first compiled only for ASCII names ([`re2`]). The slower Unicode version
//! is compiled when the first non-ASCII name is matched.

mod re2;

use std::cell::OnceCell;

use regex::bytes::{Regex, RegexBuilder};

use self::re2::Alphabet;

/// The largest size of a compiled expression, in bytes.
const MAX_COMPILED: usize = 1 << 20;
/// The largest length of a pattern, in bytes. Apache Kafka cannot read a longer string.
const MAX_LENGTH: usize = 32_767;

/// Why a pattern is invalid, or too large.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct PatternError(String);

/// A compiled pattern.
pub struct Pattern<'a> {
    text: &'a str,
    ascii: Regex,
    unicode: OnceCell<Result<Regex, PatternError>>,
}

impl<'a> Pattern<'a> {
    /// Compiles a pattern.
    pub fn compile(text: &'a str) -> Result<Self, PatternError> {
        if text.len() > MAX_LENGTH {
            return Err(PatternError("it is too long".to_owned()));
        }
        Ok(Self { text, ascii: build(text, Alphabet::Ascii)?, unicode: OnceCell::new() })
    }

    /// Whether the pattern matches the whole name. A non-ASCII name needs the Unicode version of the pattern,
    /// so this fails if that version is too large to compile.
    pub fn matches(&self, name: &str) -> Result<bool, &PatternError> {
        let regex = if name.is_ascii() {
            &self.ascii
        } else {
            self.unicode.get_or_init(|| build(self.text, Alphabet::Unicode)).as_ref()?
        };
        Ok(regex.is_match(name.as_bytes()))
    }
}

fn build(text: &str, alphabet: Alphabet) -> Result<Regex, PatternError> {
    let translated = re2::translate(text, alphabet).map_err(|reason| PatternError(reason.to_owned()))?;
    let mut builder = RegexBuilder::new(&format!("^(?:{translated})$"));
    let built = builder.unicode(alphabet == Alphabet::Unicode).size_limit(MAX_COMPILED).build();
    // Keep only the last line of the error. The other lines quote the translated pattern, which the client
    // has never seen.
    built.map_err(|error| PatternError(error.to_string().lines().last().unwrap_or_default().to_owned()))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn matches(pattern: &str, name: &str) -> bool {
        Pattern::compile(pattern).unwrap().matches(name).unwrap()
    }

    #[test]
    fn the_whole_name_must_match() {
        assert!(matches("foo|bar", "bar") && !matches("foo|bar", "bars") && !matches("o+", "foo"));
        assert!(matches("(?i)FOO.*", "foo-1"));
        assert!(matches("", ""));
    }

    #[test]
    fn quoted_text_matches_literally() {
        assert!(matches(r"\Qa.b\E.", "a.bc") && !matches(r"\Qa.b\E.", "axbc"));
        assert!(matches(r"\d\Q+", "1+"));
        assert!(matches(r"\\Q", r"\Q"));
    }

    /// Apache Kafka 4.1.2 accepts all of these, and matches the same.
    #[test]
    fn patterns_are_parsed_with_re2_syntax() {
        let classes = [r"[\w-.]+", r"[\w-_]+", "[t~~]", "[]t]", "[a-c-t]", "[[:alpha:]]", r"\p{^Greek}"];
        let others = [r"\w{1,64}", r"\S{1,249}", r"\164", r"\x{74}", r"\At", "(?P<n>t)", "(?)t", "(?U)t+"];
        for pattern in classes.into_iter().chain(others) {
            assert!(matches(pattern, "t"), "{pattern}");
        }
        for pattern in ["t{", "${env}.t", "t{,3}", "t{ 1}", "[[]t", "[^]t]", r"\<t", r"\pL{30}", r"[\d-z]+"] {
            assert!(!matches(pattern, "t"), "{pattern}");
        }
    }

    #[test]
    fn oversized_patterns_are_rejected() {
        assert!(matches(&r"\w".repeat(249), &"a".repeat(249)));
        assert!(Pattern::compile(&r"\p{Any}".repeat(33)).is_err());
        assert!(Pattern::compile(&"()".repeat(MAX_LENGTH)).is_err());
    }

    #[test]
    fn patterns_match_non_ascii_names() {
        for pattern in [
            "é",
            ".",
            r"\W",
            r"\S",
            "[^a]",
            "(?i)É",
            "[à-ü]",
            r"\pL",
            r"\p{^Greek}",
            r"\x{e9}",
            r"\Qé\E",
            r"[\D]",
        ] {
            assert!(matches(pattern, "é"), "{pattern}");
        }
        for pattern in ["è", "..", r"\w", "[^é]", r"\PL", r"\p{Greek}", r"\bé", "[[:alpha:]]"] {
            assert!(!matches(pattern, "é"), "{pattern}");
        }
        assert!(!matches("é", "e") && !matches(r"\d", "٣"));
    }

    #[test]
    fn pattern_too_costly_for_unicode_still_matches_ascii_names() {
        for text in
            [format!("(?i){}", r"[\s\S]".repeat(100)), format!("(?i){}", r"[a-\x{10ffff}]".repeat(100))]
        {
            let pattern = Pattern::compile(&text).unwrap();
            assert_eq!(pattern.matches(&"b".repeat(100)), Ok(true));
            assert!(pattern.matches("é").is_err());
        }
    }

    #[test]
    fn invalid_patterns_are_rejected() {
        for pattern in ["[", "a)(b", "*", "(?<=a)b", r"(a)\1", "(?x)a # b", "a{100000}{100000}"] {
            assert!(Pattern::compile(pattern).is_err(), "{pattern}");
        }
    }
}
