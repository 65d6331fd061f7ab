//! Tables as Apache Kafka's tools print them: each column is as wide as its longest cell. `--json` prints the
//! same rows as objects.

use std::iter::once;

use serde_json::{Map, Value};

/// What stands in a cell: a text for people, a value for programs.
pub(crate) trait Cell {
    /// The text.
    fn text(&self) -> String;
    /// The value.
    fn value(&self) -> Value;
}

macro_rules! cells {
    ($($type:ty),+) => {
        $(impl Cell for $type {
            fn text(&self) -> String {
                self.to_string()
            }

            fn value(&self) -> Value {
                self.to_owned().into()
            }
        })+
    };
}

cells! { str, String, bool, i16, i32, i64, u16, usize }

impl<T: Cell + ?Sized> Cell for &T {
    fn text(&self) -> String {
        (**self).text()
    }

    fn value(&self) -> Value {
        (**self).value()
    }
}

/// Without a value, a dash stands in the cell.
impl<T: Cell> Cell for Option<T> {
    fn text(&self) -> String {
        self.as_ref().map_or_else(|| "-".to_owned(), Cell::text)
    }

    fn value(&self) -> Value {
        self.as_ref().map_or(Value::Null, Cell::value)
    }
}

/// A cell whose text is not the text of its value.
pub(crate) struct Shown<T>(pub(crate) String, pub(crate) T);

impl<T: Clone + Into<Value>> Cell for Shown<T> {
    fn text(&self) -> String {
        self.0.clone()
    }

    fn value(&self) -> Value {
        self.1.clone().into()
    }
}

/// A table, built column by column. All columns have the same number of cells.
#[derive(Debug, Default)]
pub(crate) struct Table(Vec<Column>);

#[derive(Debug)]
struct Column {
    width: usize,
    /// The name comes first.
    cells: Vec<String>,
    values: Vec<Value>,
}

impl Table {
    /// Adds a column that is at least so wide.
    pub(crate) fn column(&mut self, name: &str, least: usize, cells: impl IntoIterator<Item = impl Cell>) {
        let (texts, values): (Vec<String>, _) =
            cells.into_iter().map(|cell| (cell.text(), cell.value())).unzip();
        let cells: Vec<String> = once(name.to_owned()).chain(texts).collect();
        let longest = cells.iter().map(|cell| cell.chars().count()).max().unwrap_or_default();
        self.0.push(Column { width: longest.max(least), cells, values });
    }

    /// The lines of the table, with this text between the columns.
    pub(crate) fn lines(&self, between: &str) -> String {
        let count = self.0.first().map_or(0, |column| column.cells.len());
        let mut text = String::new();
        for line in 0..count {
            let cells = self.0.iter().enumerate().map(|(at, column)| {
                let width = if at + 1 < self.0.len() { column.width } else { 0 };
                format!("{:width$}", column.cells.get(line).map_or("", String::as_str))
            });
            text.push_str(&cells.collect::<Vec<_>>().join(between));
            text.push('\n');
        }
        text
    }

    /// The rows as objects.
    pub(crate) fn rows(&self) -> Vec<Value> {
        let count = self.0.first().map_or(0, |column| column.values.len());
        let row = |line: usize| {
            let fields =
                self.0.iter().map(|column: &Column| (key(&column.cells[0]), column.values[line].clone()));
            Value::Object(fields.collect::<Map<_, _>>())
        };
        (0..count).map(row).collect()
    }
}

/// The key of a column in JSON: `LOG-END-OFFSET` becomes `logEndOffset`.
fn key(name: &str) -> String {
    let name = name.split(" (").next().unwrap_or(name);
    let words = name.split(|c: char| !c.is_alphanumeric()).filter(|word| !word.is_empty());
    let mut key = String::new();
    for (at, word) in words.enumerate() {
        let is_loud = word.chars().all(|c| !c.is_lowercase());
        let (first, rest) = word.split_at(word.chars().next().map_or(0, char::len_utf8));
        key.push_str(&if at == 0 { first.to_lowercase() } else { first.to_uppercase() });
        key.push_str(&if is_loud { rest.to_lowercase() } else { rest.to_owned() });
    }
    key
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn table() -> Table {
        let mut table = Table::default();
        table.column("ID", 4, [1, 20_000]);
        table.column("HOST-NAME", 0, [Some("a"), None]);
        table
    }

    #[test]
    fn table_prints_a_header_and_a_line_per_row() {
        assert_eq!(table().lines(" "), "ID    HOST-NAME\n1     a\n20000 -\n");
    }

    #[test]
    fn json_rows_are_objects_with_camel_case_keys() {
        let expected = [json!({"id": 1, "hostName": "a"}), json!({"id": 20_000, "hostName": null})];
        assert_eq!(table().rows(), expected);
        let keys = ["#PARTITIONS", "COORDINATOR (ID)", "ENDPOINT_TYPE", "TransactionalId", "Duration(min)"];
        let expected = ["partitions", "coordinator", "endpointType", "transactionalId", "durationMin"];
        assert_eq!(keys.map(key), expected);
    }
}
