//! Measures the generated figures of `docs/performance.md`, and replaces their tables and some rows of the README.
//!
//! Each run is a child process with an ordinary command line of this program, so it can also be repeated by hand.

mod tables;

use std::fmt::Write as _;
use std::ops::Range;
use std::path::Path;
use std::process::Command;
use std::time::Instant;
use std::{fs, io};

use minikafka_tests::setup;
use serde_json::Value;

use self::tables::{Figure, HEADLINES, TABLES, Table};
use crate::compare::sheet::shown;
use crate::results::Results;
use crate::server::Side;

const PAGE: &str = "docs/performance.md";

/// Measures the tables whose heading contains one of `only`, or all. A trial has minimal rounds and only prints the tables.
pub fn run(results: &Results, only: &[String], is_trial: bool) -> io::Result<()> {
    let path = setup::root().join(PAGE);
    let update = |heading: &str, table: &str| {
        println!("\n## {heading}\n\n{table}");
        let page = replace_table(&fs::read_to_string(&path)?, heading, table);
        let page = page.ok_or_else(|| io::Error::other(format!("{PAGE} has no table under {heading:?}")))?;
        if is_trial { Ok(()) } else { fs::write(&path, page) }
    };
    if only.is_empty() {
        let facts =
            results.machine()[1..].iter().map(|line| format!("| {} |\n", line.replacen(':', " |", 1)));
        update("Performance", &format!("| The run | |\n|---|---|\n{}", facts.collect::<String>()))?;
    }
    let mut failures = Vec::new();
    for table in TABLES.iter().filter(|t| only.is_empty() || only.iter().any(|part| t.heading.contains(part)))
    {
        let rows = measure(table, &results.stem().join(table.heading), is_trial);
        let published = rows.and_then(|rows| {
            update(table.heading, &markdown(table, &rows)?)?;
            update_readme(table, &rows, is_trial)
        });
        // One failure should not waste the rest of a long run.
        if let Err(e) = published {
            failures.push(format!("{:?} was not updated: {e}", table.heading));
        }
    }
    if failures.is_empty() { Ok(()) } else { Err(io::Error::other(failures.join("\n"))) }
}

/// Runs the commands of a table, and returns the rows of their JSON results.
fn measure(table: &Table, dir: &Path, is_trial: bool) -> io::Result<Vec<Value>> {
    for words in table.runs {
        let mut command = Command::new(std::env::current_exe()?);
        command.args(words.split_whitespace()).arg("--results").arg(dir);
        if is_trial && words.starts_with("compare") {
            command.args(["--records=1000", "--round-trips=10"]);
        } else if is_trial {
            command.args(["--rounds=1", "--seconds=0.1", "--jvm-warm=0", "--restart-gb=0.02"]);
        }
        let started = Instant::now();
        let status = command.status()?;
        println!("`cargo xtask bench {words}` took {} s", started.elapsed().as_secs());
        if !status.success() {
            return Err(io::Error::other(format!("`{words}` failed with {status}")));
        }
    }
    let mut rows = Vec::new();
    for entry in fs::read_dir(dir)? {
        let path = entry?.path();
        if path.extension().is_some_and(|extension| extension == "json") {
            let results: Value = serde_json::from_slice(&fs::read(path)?)?;
            rows.extend(results["rows"].as_array().into_iter().flatten().cloned());
        }
    }
    Ok(rows)
}

fn markdown(table: &Table, rows: &[Value]) -> io::Result<String> {
    let names: Vec<_> = table.sides.iter().map(|side| name(*side, table.sides)).collect();
    let mut text = format!("| | {} |\n|---|{}\n", names.join(" | "), "--:|".repeat(names.len()));
    for figure in table.rows {
        text.push_str(&markdown_row(figure, table.sides, rows)?);
    }
    Ok(text)
}

fn markdown_row((label, cell, column): &Figure, sides: &[Side], rows: &[Value]) -> io::Result<String> {
    let mut text = format!("| {label} |");
    for side in sides.iter().map(Side::to_string) {
        let is_cell = |name: &str| name.trim_end_matches("-free") == *cell;
        let value = rows
            .iter()
            .filter(|row| row["side"] == side && row["cell"].as_str().is_some_and(is_cell))
            .find_map(|row| row["values"][column].as_f64())
            .ok_or_else(|| io::Error::other(format!("{side} has no {column:?} for {cell}")))?;
        let _ = write!(text, " {} |", shown(Some(&Ok(value))));
    }
    Ok(text + "\n")
}

/// Writes the headline figures that this table has measured.
fn update_readme(table: &Table, rows: &[Value], is_trial: bool) -> io::Result<()> {
    let path = setup::root().join("README.md");
    let mut page = fs::read_to_string(&path)?;

    for (figure @ (label, cell, column), sides) in HEADLINES {
        if table.rows.iter().any(|row| (row.1, row.2) == (cell, column)) {
            let row = markdown_row(figure, sides, rows)?;
            page = set_row(&page, "Performance", label, &row)
                .ok_or_else(|| io::Error::other("README.md has no table under \"Performance\""))?;
        }
    }
    if is_trial { Ok(()) } else { fs::write(&path, page) }
}

/// The heading of a column. It says whether the side syncs only in a table that has both kinds.
fn name(side: Side, all: &[Side]) -> String {
    let kafka = format!("Apache Kafka {}", setup::NEW_KAFKA);
    let has_both = all.contains(&Side::Synced);
    match side {
        Side::Synced => "minikafka, synced (default)".to_owned(),
        Side::KafkaSynced => format!("{kafka}, synced"),
        Side::Ours if has_both => "minikafka, unsynced".to_owned(),
        Side::Kafka if has_both => format!("{kafka}, unsynced (default)"),
        Side::Ours => "minikafka".to_owned(),
        Side::Kafka => kafka,
        Side::Floor => "Baseline".to_owned(),
        other => other.to_string(),
    }
}

/// Replaces the first table in the section with this heading.
fn replace_table(page: &str, heading: &str, table: &str) -> Option<String> {
    let old = find_table(page, heading)?;
    Some([&page[..old.start], table, &page[old.end..]].concat())
}

/// Replaces the row with this label in the first table of a section, or appends it.
fn set_row(page: &str, heading: &str, label: &str, row: &str) -> Option<String> {
    let mut lines: Vec<&str> = page[find_table(page, heading)?].split_inclusive('\n').collect();
    match lines.iter().position(|line| line.starts_with(&format!("| {label} |"))) {
        Some(at) => lines[at] = row,
        None => lines.push(row),
    }
    replace_table(page, heading, &lines.concat())
}

fn find_table(page: &str, heading: &str) -> Option<Range<usize>> {
    let section = page.find(&format!("# {heading}\n"))?;
    let start = section + page[section..].split("\n#").next()?.find("\n|")? + 1;
    let old = page[start..].split_inclusive('\n').take_while(|line| line.starts_with('|'));
    let end = start + old.map(str::len).sum::<usize>();
    Some(start..end)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn publishing_replaces_only_the_table_under_the_given_heading() {
        let page = "# A\n\n## B\n\n| 1 |\n| 2 |\n\ntext\n\n## C\n\n| 3 |\n";
        assert_eq!(replace_table(page, "A", "| 4 |\n"), None);
        assert_eq!(replace_table(page, "B", "| 4 |\n"), Some(page.replace("1 |\n| 2", "4")));
    }

    #[test]
    fn headline_replaces_the_row_with_its_label_or_is_appended() {
        let page = "# A\n\n| a | 1 |\n| b | 2 |\n\ntext\n";
        assert_eq!(set_row(page, "A", "a", "| a | 3 |\n"), Some(page.replace('1', "3")));
        assert_eq!(set_row(page, "A", "c", "| c | 3 |\n"), Some(page.replace("2 |", "2 |\n| c | 3 |")));
    }

    #[test]
    fn performance_page_has_every_generated_table() {
        let page = fs::read_to_string(setup::root().join(PAGE)).unwrap();
        for table in TABLES {
            assert!(replace_table(&page, table.heading, "").is_some(), "{}", table.heading);
        }
    }
}
