//! What a tool lists or describes: lines for people, or with `--json` one array for programs.
//!
//! Apache Kafka's tools have no such option. With it, standard output has nothing but the array, so that a
//! program can read it: every remark goes to standard error. A tool that fails prints `{"error": "…"}`
//! instead.

use std::fmt::Display;

use serde_json::Value;

use crate::output::screen;
use crate::output::table::Table;

/// The option that asks for an array.
pub(crate) const JSON: &str = "json";
/// The same in the tools that have commands.
pub(crate) const JSON_OPTION: &str = "--json";

/// Prints what is listed, or collects it.
#[derive(Debug)]
pub(crate) enum Listing {
    /// Everything is printed at once.
    Lines,
    /// What is printed at the end.
    Rows(Vec<Value>),
}

impl Listing {
    /// Begins with nothing.
    pub(crate) fn new(is_json: bool) -> Self {
        if is_json { Listing::Rows(Vec::new()) } else { Listing::Lines }
    }

    /// Adds an entry.
    pub(crate) fn add(&mut self, line: impl Display, row: impl FnOnce() -> Value) {
        match self {
            Listing::Lines => screen::out(line),
            Listing::Rows(rows) => rows.push(row()),
        }
    }

    /// Adds several entries at once.
    pub(crate) fn all(&mut self, text: impl FnOnce() -> String, rows: impl FnOnce() -> Vec<Value>) {
        match self {
            Listing::Lines => screen::out_text(&text()),
            Listing::Rows(all) => all.extend(rows()),
        }
    }

    /// Adds names, one a line.
    pub(crate) fn names<'a>(&mut self, names: impl IntoIterator<Item = &'a String>) {
        let names: Vec<&String> = names.into_iter().collect();
        self.all(
            || names.iter().map(|name| format!("{name}\n")).collect(),
            || names.iter().map(|name| name.as_str().into()).collect(),
        );
    }

    /// Adds the rows of a table. People see `before` above it, and `between` between its columns.
    pub(crate) fn table(&mut self, before: &str, table: &Table, between: &str) {
        self.all(|| format!("{before}{}", table.lines(between)), || table.rows());
    }

    /// Says something that is no entry.
    pub(crate) fn remark(&self, line: impl Display) {
        match self {
            Listing::Lines => screen::out(line),
            Listing::Rows(_) => screen::remark_on_stderr(line),
        }
    }

    /// Prints what was collected.
    pub(crate) fn end(self) {
        if let Listing::Rows(rows) = self {
            screen::out(Value::Array(rows));
        }
    }
}
