//! The files that options name. `text` reads them, and its warnings go to standard error.

pub(crate) mod offsets;

use std::fmt::Display;
use std::fs;
use std::io::{self, Write};

use security::jaas;
use text::latin1;
use text::properties::Pairs;

use crate::java::exception::{Exception, Thrown};

/// Prints a warning. Unlike a line of `screen`, it is never taken for the cause of a later failure.
pub(crate) fn warn(message: impl Display) {
    let _ = writeln!(io::stderr(), "WARN {}", text::secrets::hide_arguments(message));
}

/// The text of a file or a pipe.
pub(crate) fn text(path: &str) -> Thrown<String> {
    text::read(path).map_err(|error| Exception::file(path, &error))
}

/// Reads a Java properties file.
pub(crate) fn properties(path: &str) -> Thrown<Pairs> {
    Ok(properties_in_both_encodings(path)?.0)
}

/// Reads a properties file. The second map has what Java finds in it, by decoding it as ISO 8859-1.
pub(crate) fn properties_in_both_encodings(path: &str) -> Thrown<(Pairs, Pairs)> {
    let bytes = text::read_bytes(path).map_err(|error| Exception::file(path, &error))?;
    let (pairs, warnings) = text::properties::parse(&bytes)
        .map_err(|why| Exception::illegal_argument(format!("{path}: {why}")))?;
    warnings.iter().for_each(|warning| warn(warning.in_file(path)));

    let in_java = latin1(text::decode_lossy(&bytes).0.as_bytes());
    Ok((pairs, text::properties::read(in_java.as_bytes()).unwrap_or_default()))
}

/// The text of a JAAS file.
pub(crate) fn jaas_text(path: &str) -> io::Result<String> {
    let text = text::read(path)?;
    jaas::warnings(&text).iter().for_each(|warning| warn(warning.in_file(path)));
    Ok(text)
}

/// The text of a file with values of records. It may have any size.
pub(crate) fn payloads(path: &str) -> Thrown<String> {
    let text = fs::read(path).and_then(|bytes| text::decode(&bytes).map_err(io::Error::other));
    text.map_err(|error| Exception::file(path, &error))
}
