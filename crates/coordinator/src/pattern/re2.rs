//! Translates RE2 syntax into the syntax of the `regex` crate.
//!
//! The two look alike, but RE2 treats many things as literal text that the crate rejects or reads as an
//! operator: `[\w-.]`, `${env}`, `[a&&b]`. Every literal ASCII character other than a letter or digit is
//! therefore escaped.
//!
//! Invariants:
//! - `\w`, `\d`, `\s` and `\b` match only ASCII, as in RE2. With Unicode, `\w` alone compiles to 50 KB.
//! - The parentheses of the result are balanced, so it can be wrapped in a group.
//! - A pattern may contain only a limited number of the constructs that are slow to compile.

use regex::Regex;

/// In a translation for ASCII names, this byte represents every non-ASCII character.
const NOT_ASCII: u8 = 0x80;
/// The maximum number of classes like `\pL` in one pattern. Each is slow to compile.
const MAX_UNICODE_CLASSES: usize = 32;
/// The maximum number of non-ASCII ranges in a case-insensitive pattern. They are slow to compile, because
/// the `regex` crate case-folds every character in a range.
const MAX_FOLDED_RANGES: usize = 16;
/// The classes of Perl, as RE2 defines them.
const PERL_CLASSES: [(&str, &str); 6] = [
    (r"\d", "[0-9]"),
    (r"\D", "[^0-9]"),
    (r"\s", r"[\t\n\f\r ]"),
    (r"\S", r"[^\t\n\f\r ]"),
    (r"\w", "[0-9A-Za-z_]"),
    (r"\W", "[^0-9A-Za-z_]"),
];

/// Whether a translated pattern will be matched only against ASCII names, or against any names.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Alphabet {
    Ascii,
    Unicode,
}

/// Why a pattern is invalid.
type Invalid = &'static str;

struct Translation<'a> {
    rest: &'a str,
    out: String,
    alphabet: Alphabet,
    open_groups: usize,
    unicode_classes: usize,
    /// The number of ranges and classes that may reach far beyond ASCII.
    wide_ranges: usize,
    ignores_case: bool,
}

/// Translates a pattern for [`regex::bytes::Regex`]. Repetitions and ranges are not validated here, because
/// the `regex` crate does that.
pub(super) fn translate(pattern: &str, alphabet: Alphabet) -> Result<String, Invalid> {
    let mut translation = Translation {
        rest: pattern,
        out: String::new(),
        alphabet,
        open_groups: 0,
        unicode_classes: 0,
        wide_ranges: 0,
        ignores_case: false,
    };
    while !translation.rest.is_empty() {
        translation.item()?;
    }

    if translation.open_groups > 0 {
        return Err("missing closing )");
    }
    if alphabet == Alphabet::Unicode
        && translation.ignores_case
        && translation.wide_ranges > MAX_FOLDED_RANGES
    {
        return Err("too many large case-insensitive character classes");
    }
    Ok(translation.out)
}

impl<'a> Translation<'a> {
    /// Translates the next element outside a character class.
    fn item(&mut self) -> Result<(), Invalid> {
        const OPERATORS: [&str; 9] = ["|", "*", "+", "?", ".", "^", "$", r"\A", r"\z"];
        if self.skip("(?") {
            self.group()?;
        } else if self.copy(&["("]) {
            self.open_groups += 1;
        } else if self.copy(&[")"]) {
            self.open_groups = self.open_groups.checked_sub(1).ok_or("unexpected )")?;
        } else if let Some(boundary) = [r"\b", r"\B"].into_iter().find(|boundary| self.skip(boundary)) {
            self.out.extend(["(?-u:", boundary, ")"]);
        } else if self.skip("[") {
            self.class()?;
        } else if self.skip(r"\Q") {
            let (text, after) = self.rest.split_once(r"\E").unwrap_or((self.rest, ""));
            self.rest = after;
            text.chars().for_each(|character| self.literal(character.into()));
        } else if !(self.copy(&OPERATORS) || self.repetition() || self.named_class()?) {
            let character = self.character()?;
            self.literal(character);
        }
        Ok(())
    }

    /// Translates what follows `(?`: a named group, or flags.
    fn group(&mut self) -> Result<(), Invalid> {
        if self.skip("P<") || self.skip("<") {
            let name = self.take(usize::MAX, |byte| byte.is_ascii_alphanumeric() || byte == b'_');
            if name.is_empty() || !self.skip(">") {
                return Err("invalid capture group name");
            }

            // Drop the group's name, which does not affect matching.
            self.out.push('(');
            self.open_groups += 1;
            return Ok(());
        }

        let flags = self.take(usize::MAX, |byte| b"imsU-".contains(&byte));
        if flags.is_empty() && self.skip(")") {
            return Ok(());
        }
        self.ignores_case |= flags.contains('i');
        self.open_groups += usize::from(self.rest.starts_with(':'));
        self.out.extend(["(?", flags]);
        if self.copy(&[":", ")"]) { Ok(()) } else { Err("invalid or unsupported Perl syntax") }
    }

    /// Translates a character class whose opening `[` has been consumed. A `]` in the first position is a
    /// literal.
    fn class(&mut self) -> Result<(), Invalid> {
        self.out.push('[');
        self.copy(&["^"]);
        loop {
            if !(self.posix_class() || self.named_class()?) {
                let first = self.character()?;
                self.literal(first);
                if !self.rest.starts_with("-]") && self.copy(&["-"]) {
                    let last = self.character()?;
                    self.literal(last);
                    self.wide_ranges += usize::from(last >= NOT_ASCII.into());
                }
            }
            if self.copy(&["]"]) {
                return Ok(());
            }
        }
    }

    /// Copies `{2}`, `{2,}` or `{2,5}`, if it comes next. Any other brace is a literal.
    fn repetition(&mut self) -> bool {
        let start = self.rest;
        let digits = |this: &mut Self| this.take(usize::MAX, |byte| byte.is_ascii_digit());
        let begins = self.skip("{") && !digits(self).is_empty();
        if begins && self.skip(",") {
            digits(self);
        }
        let is_whole = begins && self.skip("}");
        self.copy_or_go_back(start, is_whole)
    }

    /// Copies a class such as `[:alpha:]`, if it comes next.
    fn posix_class(&mut self) -> bool {
        let start = self.rest;
        let is_whole = self.skip("[:")
            && !self.take(usize::MAX, |byte| byte.is_ascii_lowercase() || byte == b'^').is_empty()
            && self.skip(":]");
        self.wide_ranges += usize::from(is_whole && start.starts_with("[:^"));
        self.copy_or_go_back(start, is_whole)
    }

    /// Translates a class such as `\w` or `\pL`, if it comes next.
    fn named_class(&mut self) -> Result<bool, Invalid> {
        let mut is_negated = self.skip(r"\P");
        if !is_negated && !self.skip(r"\p") {
            let Some((_, class)) = PERL_CLASSES.into_iter().find(|(name, _)| self.skip(name)) else {
                return Ok(false);
            };
            self.wide_ranges += usize::from(class.starts_with("[^"));
            self.out.push_str(class);
            return Ok(true);
        }

        self.wide_ranges += 1;
        self.unicode_classes += 1;
        if self.unicode_classes > MAX_UNICODE_CLASSES {
            return Err("too many Unicode classes");
        }

        let has_braces = self.skip("{");
        is_negated ^= has_braces && self.skip("^");
        let longest = if has_braces { usize::MAX } else { 1 };
        let name = self.take(longest, |byte| byte.is_ascii_alphabetic() || byte == b'_');
        let class = Regex::new(&format!(r"\p{{{name}}}")).ok().filter(|_| !has_braces || self.skip("}"));
        let class = class.ok_or("unknown Unicode class")?;

        self.out.push_str(if is_negated { "[^" } else { "[" });
        if self.alphabet == Alphabet::Unicode {
            self.out.push_str(class.as_str());
        } else {
            // For ASCII names, list the class's ASCII characters explicitly. Also add `NOT_ASCII`, which no
            // such name contains, so that the class is never empty.
            let members = (0..NOT_ASCII).filter(|byte| class.is_match(&char::from(*byte).to_string()));
            members.chain([NOT_ASCII]).for_each(|byte| self.literal(byte.into()));
        }
        self.out.push(']');
        Ok(true)
    }

    /// Consumes the next character or escape sequence, and returns its code point.
    fn character(&mut self) -> Result<u32, Invalid> {
        const INVALID: Invalid = "invalid escape sequence";
        let is_escaped = self.skip(r"\");
        let octal = if is_escaped { self.take(3, |byte| matches!(byte, b'0'..=b'7')) } else { "" };
        if !octal.is_empty() {
            // A single digit other than 0 is a backreference, which RE2 does not support.
            let code = u32::from_str_radix(octal, 8).ok();
            return code.filter(|_| octal == "0" || octal.len() > 1).ok_or(INVALID);
        }

        let mut characters = self.rest.chars();
        let character = characters.next().ok_or("the expression ends too early")?;
        self.rest = characters.as_str();
        match character {
            _ if !is_escaped || !character.is_ascii_alphanumeric() => Ok(character.into()),
            'a' => Ok(0x07),
            't' => Ok(0x09),
            'n' => Ok(0x0a),
            'v' => Ok(0x0b),
            'f' => Ok(0x0c),
            'r' => Ok(0x0d),
            'x' => {
                let has_braces = self.skip("{");
                let digits = self.take(if has_braces { 8 } else { 2 }, |byte| byte.is_ascii_hexdigit());
                let is_whole = if has_braces { self.skip("}") } else { digits.len() == 2 };
                u32::from_str_radix(digits, 16).ok().filter(|_| is_whole).ok_or(INVALID)
            }
            _ => Err(INVALID),
        }
    }

    fn literal(&mut self, code: u32) {
        let byte = u8::try_from(code).map_or(NOT_ASCII, |byte| byte.min(NOT_ASCII));
        if byte.is_ascii_alphanumeric() {
            self.out.push(char::from(byte));
        } else if byte == NOT_ASCII && self.alphabet == Alphabet::Unicode {
            // Replace a surrogate code point with U+FFFD. The `regex` crate rejects surrogates, and no name
            // contains one.
            self.out.push(char::from_u32(code).unwrap_or(char::REPLACEMENT_CHARACTER));
        } else {
            self.out.push_str(r"\x");
            let digits = [byte / 16, byte % 16];
            self.out.extend(digits.into_iter().filter_map(|digit| char::from_digit(digit.into(), 16)));
        }
    }

    /// Consumes `text`, if it comes next.
    fn skip(&mut self, text: &str) -> bool {
        let Some(rest) = self.rest.strip_prefix(text) else { return false };
        self.rest = rest;
        true
    }

    /// Copies one of these texts, if it comes next.
    fn copy(&mut self, texts: &[&str]) -> bool {
        let start = self.rest;
        let is_next = texts.iter().any(|text| self.skip(text));
        self.copy_or_go_back(start, is_next)
    }

    /// Copies what was consumed since `start` if `copies` is set, or else rewinds to `start`.
    fn copy_or_go_back(&mut self, start: &'a str, copies: bool) -> bool {
        if copies {
            self.out.push_str(&start[..start.len() - self.rest.len()]);
        } else {
            self.rest = start;
        }
        copies
    }

    /// Consumes and returns up to `longest` bytes, for as long as `predicate` accepts them. `predicate` must
    /// accept only ASCII bytes.
    fn take(&mut self, longest: usize, predicate: impl Fn(u8) -> bool) -> &'a str {
        let length = self.rest.bytes().take(longest).take_while(|byte| predicate(*byte)).count();
        let (taken, rest) = self.rest.split_at(length);
        self.rest = rest;
        taken
    }
}
