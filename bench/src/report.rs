//! Evaluates the rounds: medians, ratios with their intervals, and the table as text and JSON.

use std::fmt::Write as _;

use serde_json::{Value, json};

use crate::section::Section;
use crate::server::Side;
use crate::turns::Rounds;

/// Number of samples of the bootstrap.
const SAMPLES: usize = 1000;

/// A line of the table: the results of a cell for one side.
pub struct Row {
    /// The section of the table.
    pub section: &'static Section,
    /// Name of the cell, with the placement.
    pub cell: String,
    /// The measured server.
    pub side: Side,
    /// Whether this is the first side, with which the others are compared.
    pub is_first: bool,
    /// The medians of all columns.
    pub values: Vec<f64>,
    /// The ratio of minikafka to this side, for the columns that are compared.
    pub ratios: Vec<Option<Ratio>>,
}

/// The median of the ratios between rounds that ran side by side.
#[derive(Clone, Copy, Debug)]
pub struct Ratio {
    /// The median.
    pub median: f64,
    /// Start of the interval. In nine of ten runs, the median is inside it.
    pub low: f64,
    /// End of the interval.
    pub high: f64,
}

/// The median of some numbers; NaN if there are none.
pub fn median(mut numbers: Vec<f64>) -> f64 {
    numbers.sort_by(f64::total_cmp);
    match numbers.len() {
        0 => f64::NAN,
        n if n % 2 == 1 => numbers[n / 2],
        n => f64::midpoint(numbers[n / 2 - 1], numbers[n / 2]),
    }
}

impl Ratio {
    /// The ratio of `ours` to `other`, round by round.
    pub fn of(ours: &[f64], other: &[f64]) -> Ratio {
        let ratios: Vec<f64> = ours.iter().zip(other).map(|(a, b)| a / b).collect();
        // Any evenly distributed sequence works. It is always the same one, so that reports can be repeated.
        let mut state = 0x2545_f491_4f6c_dd1d_u64;
        let mut pick = |_| {
            state ^= state << 13;
            state ^= state >> 7;
            state ^= state << 17;
            ratios[(state % ratios.len() as u64) as usize]
        };
        let mut medians: Vec<f64> =
            (0..SAMPLES).map(|_| median((0..ratios.len()).map(&mut pick).collect())).collect();
        medians.sort_by(f64::total_cmp);
        Ratio { median: median(ratios), low: medians[SAMPLES / 20], high: medians[SAMPLES - SAMPLES / 20] }
    }
}

/// The rows of one cell. The first side is minikafka.
pub fn rows(section: &'static Section, cell: &str, sides: &[Side], rounds: &Rounds) -> Vec<Row> {
    let column = |side: usize, i: usize| -> Vec<f64> { rounds[side].iter().map(|round| round[i]).collect() };
    let row = |(n, side): (usize, &Side)| {
        let columns = section.columns.iter().enumerate();
        let ratio = |(i, c): (usize, &crate::section::Column)| {
            (n > 0 && c.ratio).then(|| Ratio::of(&column(0, i), &column(n, i)))
        };
        Row {
            section,
            cell: cell.to_owned(),
            side: *side,
            is_first: n == 0,
            values: section.columns.iter().enumerate().map(|(i, c)| summary(c.least, column(n, i))).collect(),
            ratios: columns.map(ratio).collect(),
        }
    };
    sides.iter().enumerate().map(row).collect()
}

fn summary(least: bool, numbers: Vec<f64>) -> f64 {
    if least { numbers.into_iter().fold(f64::INFINITY, f64::min) } else { median(numbers) }
}

/// The heading of a section, as text.
pub fn heading(section: &Section) -> String {
    let mut line = format!("{:<32} {:<12}", section.name, "");
    for column in section.columns {
        let _ = write!(line, "{:>1$}", column.name, width(column.name));
    }
    line + "   ours / it"
}

/// A row as text.
pub fn line(row: &Row) -> String {
    let cell = if row.is_first { row.cell.as_str() } else { "" };
    let mut line = format!("{cell:<32} {:<12}", row.side);
    for (value, column) in row.values.iter().zip(row.section.columns) {
        let width = width(column.name);
        if value.is_nan() {
            let _ = write!(line, "{:>width$}", "-");
        } else {
            let _ = write!(line, "{value:>width$.0$}", column.digits);
        }
    }
    for (ratio, column) in row.ratios.iter().zip(row.section.columns) {
        if let Some(Ratio { median, low, high }) = ratio
            && median.is_finite()
        {
            let unit = column.name;
            let _ = write!(line, "   {unit} {} [{} {}]", times(*median), times(*low), times(*high));
        }
    }
    line
}

/// Formats a ratio with about three digits.
fn times(ratio: f64) -> String {
    let digits = match ratio {
        r if r < 0.1 => 4,
        r if r < 10.0 => 2,
        _ => 0,
    };
    format!("{ratio:.digits$}")
}

fn width(heading: &str) -> usize {
    heading.len().max(6) + 2
}

/// The complete table as text: the sections one after the other.
pub fn text(rows: &[Row]) -> String {
    let mut text = String::new();
    let mut before = "";
    for row in rows {
        if row.section.name != before {
            before = row.section.name;
            let _ = writeln!(text, "{}{}", if text.is_empty() { "" } else { "\n" }, heading(row.section));
        }
        let _ = writeln!(text, "{}", line(row));
    }
    text
}

/// A row as JSON.
pub fn to_json(row: &Row) -> Value {
    let finite = |value: f64| if value.is_finite() { json!(value) } else { Value::Null };
    let columns = row.section.columns.iter().map(|c| c.name.to_owned());
    let values: serde_json::Map<String, Value> = columns.zip(row.values.iter().map(|v| finite(*v))).collect();
    let mut ratios = serde_json::Map::new();
    for (ratio, column) in row.ratios.iter().zip(row.section.columns) {
        if let Some(Ratio { median, low, high }) = ratio {
            ratios.insert(column.name.to_owned(), json!([finite(*median), finite(*low), finite(*high)]));
        }
    }
    json!({
        "section": row.section.name,
        "cell": row.cell,
        "side": row.side.to_string(),
        "values": values,
        "ours_to_it": ratios,
    })
}
