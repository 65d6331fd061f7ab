//! Measures every figure of `docs/performance.md`, and replaces the tables on that page.
//!
//! Each run is a child process with an ordinary command line of this program, so it can also be repeated by hand.

mod tables;

use std::fmt::Write as _;
use std::path::Path;
use std::process::Command;
use std::time::Instant;
use std::{fs, io};

use minikafka_tests::setup;
use serde_json::Value;

use self::tables::{TABLES, Table};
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
        // One failure should not waste the rest of a long run.
        if let Err(e) = rows.and_then(|rows| update(table.heading, &markdown(table, &rows)?)) {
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
    let names: Vec<_> = table.sides.iter().map(|side| name(*side)).collect();
    let mut text = format!("| | {} |\n|---|{}\n", names.join(" | "), "--:|".repeat(names.len()));
    for (label, cell, column) in table.rows {
        let _ = write!(text, "| {label} |");
        for side in table.sides.iter().map(Side::to_string) {
            let is_cell = |name: &str| name.trim_end_matches("-free") == *cell;
            let value = rows
                .iter()
                .filter(|row| row["side"] == side && row["cell"].as_str().is_some_and(is_cell))
                .find_map(|row| row["values"][column].as_f64())
                .ok_or_else(|| io::Error::other(format!("{side} has no {column:?} for {cell}")))?;
            let _ = write!(text, " {} |", shown(Some(&Ok(value))));
        }
        text.push('\n');
    }
    Ok(text)
}

fn name(side: Side) -> String {
    match side {
        Side::Ours => "minikafka".to_owned(),
        Side::Floor => "Baseline".to_owned(),
        Side::Kafka => format!("Apache Kafka {}", setup::NEW_KAFKA),
        other => other.to_string(),
    }
}

/// Replaces the first table in the section with this heading.
fn replace_table(page: &str, heading: &str, table: &str) -> Option<String> {
    let section = page.find(&format!("# {heading}\n"))?;
    let start = section + page[section..].split("\n#").next()?.find("\n|")? + 1;
    let old = page[start..].split_inclusive('\n').take_while(|line| line.starts_with('|'));
    let end = start + old.map(str::len).sum::<usize>();
    Some([&page[..start], table, &page[end..]].concat())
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
    fn performance_page_has_every_generated_table() {
        let page = fs::read_to_string(setup::root().join(PAGE)).unwrap();
        for table in TABLES {
            assert!(replace_table(&page, table.heading, "").is_some(), "{}", table.heading);
        }
    }
}
