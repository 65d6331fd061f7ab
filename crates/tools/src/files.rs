//! The files that options name. `text` reads them, and its warnings go to standard error.

pub(crate) mod offsets;

use std::fmt::Display;
use std::fs::{self, File};
use std::io::{self, Write};

use security::jaas;
use text::properties::Pairs;
use text::{Encoding, Text, latin1};

use crate::java::exception::{Exception, Thrown};

/// Prints a warning. Unlike a line of `screen`, it is never taken for the cause of a later failure.
pub(crate) fn warn(message: impl Display) {
    let _ = writeln!(io::stderr(), "WARN {message}");
}

fn read(path: &str) -> io::Result<Text> {
    Text::read(File::open(path)?)
}

/// The text of a file or a pipe.
pub(crate) fn text(path: &str) -> Thrown<String> {
    Ok(read(path).map_err(|error| Exception::file(path, &error))?.content)
}

/// Reads a Java properties file.
pub(crate) fn properties(path: &str) -> Thrown<Pairs> {
    Ok(properties_in_both_encodings(path)?.0)
}

/// Reads a properties file. If it is UTF-8, the second map has what Java finds in it, by decoding it as ISO
/// 8859-1.
pub(crate) fn properties_in_both_encodings(path: &str) -> Thrown<(Pairs, Pairs)> {
    let text = read(path).map_err(|error| Exception::file(path, &error))?;
    let (pairs, warnings) = text::properties::parse(&text)
        .map_err(|why| Exception::illegal_argument(format!("{path}: {why}")))?;
    warnings.iter().for_each(|warning| warn(warning.in_file(path)));
    let in_java = (text.encoding == Encoding::Utf8)
        .then(|| Text { content: latin1(text.content.as_bytes()), encoding: Encoding::Latin1 })
        .and_then(|text| text::properties::parse(&text).ok());
    Ok((pairs, in_java.unwrap_or_default().0))
}

/// The text of a JAAS file.
pub(crate) fn jaas_text(path: &str) -> io::Result<String> {
    let text = read(path)?.content;
    jaas::warnings(&text).iter().for_each(|warning| warn(warning.in_file(path)));
    Ok(text)
}

/// The text of a file with values of records. It may have any size.
pub(crate) fn payloads(path: &str) -> Thrown<String> {
    let text = fs::read(path).and_then(|bytes| Text::decode(&bytes).map_err(io::Error::other));
    let text = text.map_err(|error| Exception::file(path, &error))?;
    match text.encoding {
        Encoding::Utf8 => {}
        Encoding::Utf16 => warn(format!("{path} uses UTF-16 encoding. The records are sent as UTF-8")),
        Encoding::Latin1 => {
            warn(format!("{path} is read with ISO 8859-1 encoding. The records are sent as UTF-8"));
        }
    }
    Ok(text.content)
}
