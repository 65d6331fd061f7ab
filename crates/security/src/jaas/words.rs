//! Splits a JAAS configuration into tokens, with the rules of Java's `StreamTokenizer`.

use std::iter::Peekable;
use std::str::Chars;

/// A token of a JAAS configuration.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Token {
    /// A word without quotes.
    Word(String),
    /// A quoted string: the quote character, and the contents.
    Quoted(char, String),
    /// A number. Its value is not stored, because Kafka does not accept a number as a name or a value.
    Number,
    /// Any other character.
    Sign(char),
    /// The end of the text.
    End,
}

impl Token {
    /// The text of a word or of a quoted string.
    pub(super) fn text(&self) -> Option<&str> {
        match self {
            Self::Word(text) | Self::Quoted(_, text) => Some(text),
            _ => None,
        }
    }
}

pub(super) struct Tokenizer<'a> {
    rest: Peekable<Chars<'a>>,
    line: usize,
}

fn is_numeric(c: char) -> bool {
    c.is_ascii_digit() || c == '.' || c == '-'
}

/// Whether `c` can start a word. Every character from U+00A0 (no-break space) upwards counts as a letter.
fn begins_word(c: char) -> bool {
    c.is_ascii_alphabetic() || c == '_' || c == '$' || c >= '\u{a0}'
}

impl<'a> Tokenizer<'a> {
    pub(super) fn new(text: &'a str) -> Self {
        Self { rest: text.chars().peekable(), line: 1 }
    }

    /// The number of the current line.
    pub(super) fn line(&self) -> usize {
        self.line
    }

    /// Consumes a character, and counts the lines. LF, CR and CRLF each end one line.
    fn take(&mut self) -> Option<char> {
        let taken = self.rest.next();
        let is_lone_return = taken == Some('\r') && self.rest.peek() != Some(&'\n');
        self.line += usize::from(taken == Some('\n') || is_lone_return);
        taken
    }

    /// Returns the next token, skipping whitespace and comments.
    pub(super) fn next(&mut self) -> Token {
        loop {
            let Some(c) = self.take() else { return Token::End };
            match c {
                '\0'..=' ' => {}
                '"' | '\'' => return Token::Quoted(c, self.quoted(c)),
                '/' => self.skip_comment(),
                // A minus sign starts a number only if a digit or a dot follows.
                '-' if !self.rest.peek().is_some_and(|c| c.is_ascii_digit() || *c == '.') => {
                    return Token::Sign('-');
                }
                c if is_numeric(c) => {
                    while self.rest.next_if(|c| c.is_ascii_digit() || *c == '.').is_some() {}
                    return Token::Number;
                }
                c if begins_word(c) => {
                    // After its first character, a word may also contain digits, dots and hyphens.
                    let mut word = String::from(c);
                    while let Some(c) = self.rest.next_if(|c| begins_word(*c) || is_numeric(*c)) {
                        word.push(c);
                    }
                    return Token::Word(word);
                }
                sign => return Token::Sign(sign),
            }
        }
    }

    /// Skips the comment that follows a slash. Unless it is a `/* */` comment, it runs to the end of the
    /// line, even after a single slash.
    fn skip_comment(&mut self) {
        if self.rest.next_if_eq(&'*').is_some() {
            let mut before = ' ';
            while let Some(c) = self.take() {
                if before == '*' && c == '/' {
                    return;
                }
                before = c;
            }
        } else {
            while self.rest.next_if(|c| *c != '\n' && *c != '\r').is_some() {}
        }
    }

    /// Reads a quoted string, which ends at the closing quote or at the end of the line.
    fn quoted(&mut self, quote: char) -> String {
        let mut text = String::new();
        while let Some(c) = self.rest.next_if(|c| *c != '\n' && *c != '\r') {
            match c {
                '\\' => match self.take() {
                    Some(escaped) => text.push(self.unescaped(escaped)),
                    None => break,
                },
                c if c == quote => break,
                c => text.push(c),
            }
        }
        text
    }

    /// Decodes the escape sequence whose first character after the backslash is `escaped`.
    fn unescaped(&mut self, escaped: char) -> char {
        match escaped {
            'a' => '\u{7}',
            'b' => '\u{8}',
            'f' => '\u{c}',
            'n' => '\n',
            'r' => '\r',
            't' => '\t',
            'v' => '\u{b}',
            '0'..='7' => {
                // An octal escape has up to three digits, or up to two if a third would make it exceed 255.
                let max_more_digits = if escaped <= '3' { 2 } else { 1 };
                let mut code = escaped.to_digit(8).unwrap_or(0);
                for _ in 0..max_more_digits {
                    match self.rest.next_if(|c| c.is_digit(8)) {
                        Some(digit) => code = code * 8 + digit.to_digit(8).unwrap_or(0),
                        None => break,
                    }
                }
                char::from_u32(code).unwrap_or('\0')
            }
            other => other,
        }
    }
}
