//! Parses JAAS configurations, which name a login module and its options.
//!
//! ```text
//!   org.apache.kafka.common.security.plain.PlainLoginModule required username="a" password="b";
//! ```
//!
//! There are two grammars. The value of a property such as `sasl.jaas.config` is a single entry
//! ([`parse_entry`]). A file consists of named blocks of entries ([`parse_file`]), and does not allow single
//! quotes. Both are tokenized with the rules of Java's `StreamTokenizer`, so a value that begins with a digit
//! or a minus sign must be quoted.

use std::collections::BTreeMap;
use std::{fmt, io};

mod words;

use text::{CURLY_QUOTES, Warning};
use words::{Token, Tokenizer};

use crate::java_options;

/// A login module with its options. The options contain passwords, so `Debug` shows only their names.
#[derive(Clone, PartialEq, Eq)]
pub struct JaasEntry {
    /// The class name of the module.
    pub module: String,
    /// `required`, `requisite`, `sufficient` or `optional`.
    pub flag: &'static str,
    /// The options, by name.
    pub options: BTreeMap<String, String>,
}

impl fmt::Debug for JaasEntry {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let names: Vec<&String> = self.options.keys().collect();
        f.debug_struct("JaasEntry").field("module", &self.module).field("options", &names).finish()
    }
}

impl JaasEntry {
    /// The value of an option, if it is set.
    pub fn option(&self, name: &str) -> Option<&str> {
        self.options.get(name).map(String::as_str)
    }

    /// Formats the entry, including its secrets, as a property value that [`parse_entry`] can read.
    pub fn to_text(&self) -> String {
        let quoted = |text: &str| {
            let text = text.replace('\\', "\\\\").replace('"', "\\\"");
            format!("\"{}\"", text.replace('\n', "\\n").replace('\r', "\\r"))
        };
        let options: Vec<String> =
            self.options.iter().map(|(name, value)| format!("{}={}", quoted(name), quoted(value))).collect();
        format!("{} {} {};", quoted(&self.module), self.flag, options.join(" "))
    }
}

/// Why a JAAS configuration is invalid. Unlike Kafka's messages, this one does not include the offending
/// token, because after a missing quote that token may be part of a password.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct JaasError(pub String);

fn reject<T>(why: impl Into<String>) -> Result<T, JaasError> {
    Err(JaasError(why.into()))
}

const FLAGS: [&str; 4] = ["required", "requisite", "sufficient", "optional"];

fn flag(name: Option<&str>) -> Result<&'static str, JaasError> {
    let known = name.and_then(|name| FLAGS.into_iter().find(|flag| flag.eq_ignore_ascii_case(name)));
    known.ok_or_else(|| JaasError("Invalid login module control flag in JAAS config".to_owned()))
}

/// The login modules that Kafka disallows, because they can make the server load remote code.
const DISALLOWED_MODULES: [&str; 2] =
    ["com.sun.security.auth.module.JndiLoginModule", "com.sun.security.auth.module.LdapLoginModule"];

/// Parses the value of a property such as `sasl.jaas.config`, which must contain exactly one entry.
///
/// # Errors
///
/// The text is invalid. The message follows Kafka's wording.
pub fn parse_entry(text: &str) -> Result<JaasEntry, JaasError> {
    let mut tokenizer = Tokenizer::new(text);
    let mut entries = Vec::new();
    loop {
        match tokenizer.next() {
            Token::End => break,
            module => entries.push(entry(&module, &mut tokenizer)?),
        }
    }

    // A property configures exactly one login module, which must not be a disallowed one.
    let count = entries.len();
    match entries.pop() {
        None => reject("Login module not specified in JAAS config"),
        Some(_) if count > 1 => {
            reject(format!("JAAS config property contains {count} login modules, should be 1 module"))
        }
        Some(entry) if DISALLOWED_MODULES.contains(&entry.module.as_str()) => reject(format!(
            "{0} is not allowed. Update System property 'org.apache.kafka.disallowed.login.modules' to allow {0}",
            entry.module
        )),
        Some(entry) => Ok(entry),
    }
}

/// Parses the rest of an entry in a property value: the control flag, the options and the final semicolon.
fn entry(module: &Token, tokenizer: &mut Tokenizer<'_>) -> Result<JaasEntry, JaasError> {
    let flag_token = tokenizer.next();
    if flag_token == Token::End {
        return reject("Login module control flag not specified in JAAS config");
    }
    let flag = flag(flag_token.text())?;

    // Read `key=value` pairs up to the semicolon. An error identifies a key by its position, because the
    // token may be part of a password.
    let mut options = BTreeMap::new();
    loop {
        let key = match tokenizer.next() {
            Token::Sign(';') => break,
            Token::End => return reject("JAAS config entry not terminated by semi-colon"),
            key => key.text().unwrap_or("null").to_owned(),
        };
        let value = match tokenizer.next() {
            Token::Sign('=') => tokenizer.next(),
            _ => Token::End,
        };
        let Some(value) = value.text() else {
            return reject(format!(
                "Value not specified for key number {} in JAAS config",
                options.len() + 1
            ));
        };
        options.insert(key, value.to_owned());
    }

    match module.text().filter(|module| !module.is_empty()) {
        Some(module) => Ok(JaasEntry { module: module.to_owned(), flag, options }),
        None => reject("Login module not specified in JAAS config"),
    }
}

/// The blocks of a JAAS file, by name. Blocks without entries are omitted.
pub type JaasFile = BTreeMap<String, Vec<JaasEntry>>;

/// Parses a JAAS file. `property` looks up the system property for a `${name}` placeholder.
///
/// # Errors
///
/// The text is invalid. For a syntax error, the message includes the line number.
pub fn parse_file(text: &str, property: &dyn Fn(&str) -> Option<String>) -> Result<JaasFile, JaasError> {
    let mut file = FileReader { tokenizer: Tokenizer::new(text), property };
    let mut blocks = JaasFile::new();
    loop {
        // Each block has the form `name { entry... };`.
        let name = match file.tokenizer.next() {
            Token::End => return Ok(blocks),
            Token::Word(name) | Token::Quoted('"', name) => name,
            found => return file.reject("the name of a block", &found),
        };
        file.sign('{')?;
        let mut entries = Vec::new();
        while let Some(entry) = file.entry()? {
            entries.push(entry);
        }
        file.sign(';')?;

        if blocks.contains_key(&name) {
            return reject(format!("Configuration Error: Can not specify multiple entries for {name}"));
        }
        if !entries.is_empty() {
            blocks.insert(name, entries);
        }
    }
}

/// Returns a warning for each line that uses curly quotes instead of `"`. Java treats them as letters, so
/// they become part of the password.
pub fn warnings(text: &str) -> Vec<Warning> {
    let (mut tokenizer, mut warnings) = (Tokenizer::new(text), Vec::new());
    loop {
        match tokenizer.next() {
            Token::End => break,
            Token::Word(word) if word.contains(CURLY_QUOTES) => {
                let cause =
                    "curly quotes are treated as part of the name or password. Use \" instead".to_owned();
                warnings.push(Warning { line: tokenizer.line(), cause });
            }
            _ => {}
        }
    }
    warnings.dedup();
    warnings
}

/// The system property that specifies the path of the JAAS file.
const FILE_PROPERTY: &str = "java.security.auth.login.config";

/// Reads the JAAS file that JVM options such as `KAFKA_OPTS` specify. `read` returns the contents of a path.
/// If the options specify no file, the result is empty.
///
/// # Errors
///
/// The file cannot be read or is invalid. The message includes its path.
pub fn named_file(options: &str, read: impl Fn(&str) -> io::Result<String>) -> Result<JaasFile, JaasError> {
    let properties = java_options::system_properties(options);

    // If the option is repeated, the last one takes precedence.
    let named = java_options::split(options).into_iter().rev().find_map(java_options::jaas_paths);
    let Some([whole, first]) = named else { return Ok(JaasFile::new()) };

    // The path may contain spaces, so first try the option's whole value as the path, and then only its first
    // word. If neither can be read, report the error for the whole value.
    let (path, text) = match read(whole) {
        Err(error) if first != whole => read(first).map_or((whole, Err(error)), |text| (first, Ok(text))),
        text => (whole, text),
    };
    let text = text.map_err(|error| JaasError(format!("{FILE_PROPERTY}: {path}: {error}")))?;

    let property = |name: &str| properties.get(name).map(|value| (*value).to_owned());
    parse_file(&text, &property).map_err(|error| JaasError(format!("{FILE_PROPERTY}: {path}: {error}")))
}

struct FileReader<'a> {
    tokenizer: Tokenizer<'a>,
    property: &'a dyn Fn(&str) -> Option<String>,
}

impl FileReader<'_> {
    /// Fails with a syntax error, and adds a hint if `found` suggests a common mistake.
    fn reject<T>(&self, expected: &str, found: &Token) -> Result<T, JaasError> {
        let cause = match found {
            Token::Sign('#') => ". Comments begin with //, not with #",
            Token::Sign('}') => ". A semicolon may be missing before the }",
            Token::Quoted('\'', _) => ". Single quotes are not recognized in a JAAS file: use double quotes",
            Token::Number => ". A value that begins with a digit needs double quotes",
            Token::End => ", but the file ends",
            _ => "",
        };
        reject(format!("Configuration Error: Line {}: expected [{expected}]{cause}", self.tokenizer.line()))
    }

    fn sign(&mut self, sign: char) -> Result<(), JaasError> {
        match self.tokenizer.next() {
            Token::Sign(found) if found == sign => Ok(()),
            found => self.reject(&sign.to_string(), &found),
        }
    }

    /// The next entry, or `None` at the end of the block.
    fn entry(&mut self) -> Result<Option<JaasEntry>, JaasError> {
        let module = match self.tokenizer.next() {
            Token::Sign('}') => return Ok(None),
            Token::Word(name) | Token::Quoted('"', name) => name,
            found => return self.reject("module class name", &found),
        };
        let flag_token = self.tokenizer.next();
        let flag = flag(flag_token.text())
            .or_else(|_| self.reject("control flag, such as required", &flag_token))?;

        // Read `key=value` pairs up to the semicolon. Unlike in a property value, placeholders are expanded.
        let mut options = BTreeMap::new();
        loop {
            let key = match self.tokenizer.next() {
                Token::Sign(';') => break,
                Token::Word(key) | Token::Quoted('"', key) => key,
                found => return self.reject("option key", &found),
            };
            self.sign('=')?;
            match self.tokenizer.next() {
                Token::Word(value) | Token::Quoted('"', value) => options.insert(key, self.expand(&value)?),
                found => return self.reject("option value", &found),
            };
        }
        Ok(Some(JaasEntry { module, flag, options }))
    }

    /// Replaces each `${name}` with the value of that system property.
    fn expand(&self, value: &str) -> Result<String, JaasError> {
        let (mut expanded, mut rest) = (String::new(), value);
        while let Some((before, after)) = rest.split_once("${") {
            let Some((name, after)) = after.split_once('}') else { break };
            let Some(property) = (self.property)(name) else {
                return reject(format!("Configuration Error: unable to expand the property {name}"));
            };
            expanded += before;
            expanded += &property;
            rest = after;
        }
        Ok(expanded + rest)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::Value;

    use super::*;

    fn shown(entry: &JaasEntry) -> Value {
        serde_json::json!({ "module": entry.module, "flag": entry.flag, "options": entry.options })
    }

    /// What Apache Kafka 4.1 and Java 17 make of these texts.
    #[test]
    fn jaas_configurations_are_parsed_as_in_java() {
        let property = |name: &str| (name == "java.specification.version").then(|| "17".to_owned());
        for line in include_str!("../testdata/jaas.jsonl").lines() {
            let case: Value = serde_json::from_str(line).unwrap();
            if let Some(text) = case["property"].as_str() {
                match parse_entry(text) {
                    Ok(entry) => assert_eq!(case["answer"], Value::from(vec![shown(&entry)]), "{text}"),
                    Err(error) => {
                        let words = case["error"].as_str().unwrap();
                        match words.split_once(" '") {
                            Some((before_quote, _)) => assert!(error.0.starts_with(before_quote), "{text}"),
                            None => assert_eq!(words, error.0, "{text}"),
                        }
                    }
                }
            } else {
                let text = case["file"].as_str().unwrap();
                let blocks = parse_file(text, &property).ok().map(|file| {
                    file.iter().map(|(name, all)| (name.clone(), all.iter().map(shown).collect())).collect()
                });
                assert_eq!(case["answer"], blocks.map_or(Value::Null, Value::Object), "{text}");
            }
        }
    }

    #[test]
    fn syntax_errors_report_their_line() {
        for (entry, cause) in [
            ("# a.B required;", "not with #"),
            ("a.B required a='b';", "double quotes"),
            ("a.B required a=1;", "digit"),
            ("a.B required a=b }", "semicolon"),
            ("a.B requird;", "control flag"),
        ] {
            for end in ["\n", "\r\n", "\r"] {
                let error = parse_file(&format!("A {{{end}{entry}{end}}};"), &|_| None).unwrap_err().0;
                assert!(error.contains("Line 2") && error.contains(cause), "{error}");
            }
        }
        let found = warnings("// “x”\nA { a.B required a=\"it’s\"\nb=“x” c=“y”; };");
        assert!(matches!(&found[..], [one] if one.line == 3), "{found:?}");
    }

    #[test]
    fn debug_output_and_errors_hide_passwords() {
        let entry = parse_entry("a.B required password=\"swordfish\";").unwrap();
        assert!(!format!("{entry:?}").contains("swordfish"));
        for wrong in
            ["a=my swordfish;", "a=\"x b=\"swordfish\";", "a=\"x b=\"swordfish==\";", "a=x;y swordfish;"]
        {
            let error = parse_entry(&format!("a.B required {wrong}")).unwrap_err();
            assert!(!error.0.contains("swordfish"), "{error}");
        }
    }
}
