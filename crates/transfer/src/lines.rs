//! A file of records. Each line is a record, except for the lines with which an export describes its records:
//!
//! ```text
//!   {"topic":{…}}     first
//!   {"group":{…}}     for each group
//!   {"schema":{…}}    before the first record that uses it
//!   {"end":{…}}       last, so that a file that was cut off is recognized
//! ```

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, BufRead, BufReader, Read, Seek, Write};
use std::path::Path;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::record::JsonRecord;
use crate::schemas::Schema;
use crate::topics::Topic;
use crate::{Error, Result};

/// The longest line.
const LINE_BYTES: u64 = 512 << 20;
const BUFFER_BYTES: usize = 256 << 10;
const UTF_16_MARKS: [[u8; 2]; 2] = [[0xff, 0xfe], [0xfe, 0xff]];

/// A line that is not a record.
#[derive(Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub(crate) enum Description {
    Topic(Topic),
    Group(Group),
    Schema(Schema),
    End { records: u64 },
}

/// The committed offsets of a group, by partition.
#[derive(Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Group {
    pub(crate) name: String,
    pub(crate) offsets: BTreeMap<i32, i64>,
    /// What the consumer has stored with an offset.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) metadata: BTreeMap<i32, String>,
}

impl Description {
    pub(crate) fn write(&self, out: &mut impl Write) -> io::Result<()> {
        serde_json::to_writer(&mut *out, self)?;
        out.write_all(b"\n")
    }
}

pub(crate) enum Line {
    Record(Box<JsonRecord>),
    Description(Box<Description>),
}

/// A file that can be read several times.
pub(crate) struct Lines {
    name: String,
    file: BufReader<File>,
    line: Vec<u8>,
    /// The number of the last line that was read, and the bytes up to its end.
    pub(crate) number: u64,
    pub(crate) position: u64,
    pub(crate) size: u64,
}

impl Lines {
    /// Opens a file, or standard input for `-`.
    pub(crate) fn open(path: &Path) -> Result<Self> {
        let is_stdin = path == Path::new("-");
        let name = if is_stdin { "standard input".to_owned() } else { path.display().to_string() };
        let open = || {
            let file = if is_stdin { copy(io::stdin().lock()) } else { seekable(File::open(path)?) };
            let file = in_utf_8(file?)?;
            io::Result::Ok((file.metadata()?.len(), file))
        };

        let (size, file) = open().map_err(|error| Error::from(error).at(&name))?;
        Ok(Self {
            name,
            file: BufReader::with_capacity(BUFFER_BYTES, file),
            line: Vec::new(),
            number: 0,
            position: 0,
            size,
        })
    }

    pub(crate) fn name(&self) -> &str {
        &self.name
    }

    pub(crate) fn place(&self, line: u64) -> String {
        format!("{}, line {line}", self.name)
    }

    /// An error about the last line that was read.
    pub(crate) fn error(&self, why: impl ToString) -> Error {
        Error::from(why.to_string()).at(self.place(self.number))
    }

    pub(crate) fn rewind(&mut self) -> Result<()> {
        self.number = 0;
        self.position = 0;
        Ok(self.file.rewind()?)
    }

    /// Reads the next line that is not blank.
    pub(crate) fn next(&mut self) -> Result<Option<Line>> {
        loop {
            // Lines that were appended after the file was opened have not been checked.
            let limit = LINE_BYTES.min(self.size - self.position);
            self.line.clear();
            let read = (&mut self.file).take(limit).read_until(b'\n', &mut self.line);
            let bytes = read.map_err(|error| self.error(error))? as u64;
            if bytes == 0 {
                return Ok(None);
            }

            self.number += 1;
            self.position += bytes;
            if bytes == LINE_BYTES {
                return Err(self.error(format!("it is longer than {} MiB", LINE_BYTES >> 20)));
            }

            // Files that were concatenated each bring their byte-order mark.
            let text = str::from_utf8(&self.line).map_err(|_| self.error(NOT_UTF_8))?;
            let text = text.trim_start_matches('\u{feff}').trim_end();
            if !text.is_empty() {
                return parse(text, self.line.ends_with(b"\n")).map(Some).map_err(|why| self.error(why));
            }
        }
    }
}

const NOT_UTF_8: &str = "it is not UTF-8. Save the file as UTF-8, or decompress it if it is compressed";

fn parse(text: &str, is_terminated: bool) -> std::result::Result<Line, String> {
    const ONE_EACH: &str = "Each line must be one JSON object, such as {\"key\":\"ada\",\"value\":\"hello\"}";

    // Serde would also read a struct from an array.
    let start = text.trim_start().strip_prefix('{').map(str::trim_start);
    let is_description = |start: &str| {
        ["\"topic\"", "\"group\"", "\"schema\"", "\"end\""].iter().any(|key| {
            start.strip_prefix(key).is_some_and(|rest| rest.trim_start_matches([':', ' ']).starts_with('{'))
        })
    };
    let parsed = match start {
        _ if text.contains('\0') => return Err(NOT_UTF_8.to_owned()),
        None => return Err(ONE_EACH.to_owned()),
        Some(start) if is_description(start) => from_json(text).map(Line::Description),
        Some(_) => from_json(text).map(Line::Record),
    };

    parsed.map_err(|(field, error)| {
        let why = error.to_string().replace(" at line 1 column ", " at column ");
        match error.classify() {
            serde_json::error::Category::Eof if !is_terminated => {
                "the file was cut off within this line".to_owned()
            }
            serde_json::error::Category::Data if field == "." || why.contains(" field `") => why,
            serde_json::error::Category::Data => format!("{field}: {why}"),
            _ if text.contains(text::CURLY_QUOTES) => format!("{why}. JSON needs straight quotes"),
            _ => format!("{why}. {ONE_EACH}"),
        }
    })
}

/// Tracking the field takes time, so it is looked for only after an error.
fn from_json<T: DeserializeOwned>(text: &str) -> std::result::Result<T, (String, serde_json::Error)> {
    serde_json::from_str(text).map_err(|error| {
        let tracked = serde_path_to_error::deserialize::<_, T>(&mut serde_json::Deserializer::from_str(text));
        (tracked.err().map_or_else(|| ".".to_owned(), |tracked| tracked.path().to_string()), error)
    })
}

/// A pipe can be read only once, so it is copied.
fn seekable(file: File) -> io::Result<File> {
    let kind = file.metadata()?.file_type();
    if kind.is_dir() {
        return Err(io::ErrorKind::IsADirectory.into());
    }
    if kind.is_file() { Ok(file) } else { copy(file) }
}

fn copy(mut input: impl Read) -> io::Result<File> {
    let mut copy = || {
        let mut file = tempfile::tempfile()?;
        io::copy(&mut input, &mut file)?;
        file.rewind().map(|()| file)
    };
    let failed = |error| format!("cannot copy it to {} (TMPDIR): {error}", std::env::temp_dir().display());
    copy().map_err(|error| io::Error::other(failed(error)))
}

/// PowerShell writes a command's output as UTF-16.
fn in_utf_8(mut file: File) -> io::Result<File> {
    let mut mark = [0; 2];
    let is_utf_16 = file.read_exact(&mut mark).is_ok() && UTF_16_MARKS.contains(&mark);
    file.rewind()?;
    if !is_utf_16 {
        return Ok(file);
    }
    copy(text::decode(&text::read_file(file)?).map_err(io::Error::other)?.as_bytes())
}
