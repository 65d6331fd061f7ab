//! Splits a JAAS text into words, with the rules of Java's `StreamTokenizer`.

use std::iter::Peekable;
use std::str::Chars;

/// A piece of the text.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Token {
    /// A word without quotes.
    Word(String),
    /// A text in quotes, and the kind of quotes.
    Quoted(char, String),
    /// A number. Kafka does not take its value.
    Number,
    /// Any other character.
    Sign(char),
    /// The end of the text.
    End,
}

impl Token {
    /// The text of a word or of quotes.
    pub(super) fn text(&self) -> Option<&str> {
        match self {
            Self::Word(text) | Self::Quoted(_, text) => Some(text),
            _ => None,
        }
    }
}

pub(super) struct Words<'a> {
    rest: Peekable<Chars<'a>>,
    line: usize,
}

fn is_numeric(c: char) -> bool {
    c.is_ascii_digit() || c == '.' || c == '-'
}

/// Letters, also those beyond ASCII from the no-break space on.
fn begins_word(c: char) -> bool {
    c.is_ascii_alphabetic() || c == '_' || c == '$' || c >= '\u{a0}'
}

impl<'a> Words<'a> {
    pub(super) fn new(text: &'a str) -> Self {
        Self { rest: text.chars().peekable(), line: 1 }
    }

    /// The number of the current line.
    pub(super) fn line(&self) -> usize {
        self.line
    }

    fn take(&mut self) -> Option<char> {
        let taken = self.rest.next();
        let is_lone_return = taken == Some('\r') && self.rest.peek() != Some(&'\n');
        self.line += usize::from(taken == Some('\n') || is_lone_return);
        taken
    }

    pub(super) fn next(&mut self) -> Token {
        loop {
            let Some(c) = self.take() else { return Token::End };
            match c {
                '\0'..=' ' => {}
                '"' | '\'' => return Token::Quoted(c, self.quoted(c)),
                '/' => self.skip_comment(),
                '-' if !self.rest.peek().is_some_and(|c| c.is_ascii_digit() || *c == '.') => {
                    return Token::Sign('-');
                }
                c if is_numeric(c) => {
                    while self.rest.next_if(|c| c.is_ascii_digit() || *c == '.').is_some() {}
                    return Token::Number;
                }
                c if begins_word(c) => {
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

    /// Skips the comment after a slash. Even a single slash begins one, up to the end of the line.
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

    /// The text up to the closing quote, or up to the end of the line.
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
