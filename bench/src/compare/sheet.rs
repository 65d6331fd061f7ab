//! The values of a comparison, as a Markdown table and as a picture.

use std::fmt::Write as _;

use serde_json::json;

use crate::picture::{colour, escape};
use crate::server::Side;

/// The products, in the order of their columns and bars.
pub(super) const SIDES: [Side; 2] = [Side::Ours, Side::Kafka];
const NAMES: [&str; 2] = ["minikafka", "Apache Kafka"];

/// What is measured: a part of the table, and a panel of the picture.
pub(crate) struct Measure {
    pub(crate) name: &'static str,
    more_is_better: bool,
}

pub(crate) const PRODUCED: Measure = Measure { name: "Producer, records/s", more_is_better: true };
pub(crate) const CONSUMED: Measure = Measure { name: "Consumer, records/s", more_is_better: true };
pub(crate) const LATENCY: Measure = Measure { name: "End-to-end latency, ms", more_is_better: false };
pub(crate) const SERVER_TIME: Measure =
    Measure { name: "Broker CPU per record written, µs", more_is_better: false };
pub(crate) const MEMORY: Measure = Measure { name: "Memory of all brokers, MiB", more_is_better: false };
pub(crate) const OTHERS: Measure = Measure { name: "Start and fail-over", more_is_better: false };
/// A case of [`OTHERS`].
pub(crate) const FAILOVER: &str = "fail-over after kill -9, ms";
const MEASURES: [Measure; 6] = [PRODUCED, CONSUMED, LATENCY, SERVER_TIME, MEMORY, OTHERS];

/// Widths and heights in the picture.
const LABELS: f64 = 175.0;
const BARS: f64 = 220.0;
const PANEL: f64 = LABELS + BARS + 75.0;
const BAR: f64 = 12.0;
const PAIR: f64 = 2.0 * BAR + 8.0;

/// A number, or why there is none.
type Value = Result<f64, String>;

struct Line {
    measure: &'static str,
    case: String,
    values: [Option<Value>; 2],
}

#[derive(Default)]
pub(super) struct Sheet(Vec<Line>);

impl Sheet {
    pub(super) fn set(&mut self, measure: &Measure, case: &str, side: Side, value: Value) {
        let known = self.0.iter().position(|line| line.measure == measure.name && line.case == case);
        let at = known.unwrap_or(self.0.len());
        if known.is_none() {
            self.0.push(Line { measure: measure.name, case: case.to_owned(), values: [None, None] });
        }
        self.0[at].values[usize::from(side == SIDES[1])] = Some(value);
    }

    fn lines(&self, measure: &Measure) -> impl Iterator<Item = &Line> {
        self.0.iter().filter(|line| line.measure == measure.name)
    }

    /// The values in the format of [`crate::results`].
    pub(super) fn json(&self, machine: &[String]) -> serde_json::Value {
        let mut rows = Vec::new();
        for line in &self.0 {
            for (side, value) in SIDES.iter().zip(&line.values) {
                let values = json!({ line.measure: value.clone().and_then(Result::ok) });
                rows.push(json!({ "cell": line.case, "side": side.to_string(), "values": values }));
            }
        }
        json!({ "machine": machine, "rows": rows })
    }

    pub(super) fn markdown(&self) -> String {
        let [ours, kafka] = NAMES;
        let mut text = format!("| | | {ours} | {kafka} | {ours} is |\n|---|---|--:|--:|---|\n");
        for measure in &MEASURES {
            for (at, line) in self.lines(measure).enumerate() {
                let name = if at == 0 { measure.name } else { "" };
                let [ours, kafka] = line.values.each_ref().map(|value| shown(value.as_ref()));
                let _ = writeln!(
                    text,
                    "| {name} | {} | {ours} | {kafka} | {} |",
                    line.case,
                    verdict(measure, line)
                );
            }
        }
        text
    }

    /// Two panels side by side in each row. Each pair of bars has its own scale, which starts at zero.
    pub(super) fn svg(&self, machine: &str) -> String {
        let mut body = String::new();
        for (at, (side, name)) in SIDES.into_iter().zip(NAMES).enumerate() {
            let x = 15.0 + 115.0 * at as f64;
            let _ = write!(
                body,
                "<rect x='{x}' y='13' width='14' height='14' fill='{}'/><text x='{}' y='25' font-size='14'>{name}</text>",
                colour(side),
                x + 20.0
            );
        }
        let note = format!("Each pair of bars has its own scale; {}", escape(machine));
        let _ = write!(body, "<text x='{}' y='25' fill='#666' text-anchor='end'>{note}</text>", 2.0 * PANEL);
        let mut y = 62.0;
        for row in MEASURES.chunks(2) {
            for (column, measure) in row.iter().enumerate() {
                self.draw(measure, 15.0 + PANEL * column as f64, y, &mut body);
            }
            y +=
                40.0 + PAIR * row.iter().map(|measure| self.lines(measure).count()).max().unwrap_or(0) as f64;
        }
        format!(
            "<svg xmlns='http://www.w3.org/2000/svg' width='{}' height='{}' font-family='sans-serif' font-size='11'>\
             <rect width='100%' height='100%' fill='white'/>{body}</svg>\n",
            2.0 * PANEL + 15.0,
            y - 20.0
        )
    }

    fn draw(&self, measure: &Measure, x: f64, top: f64, body: &mut String) {
        if self.lines(measure).next().is_none() {
            return;
        }
        let _ = write!(
            body,
            "<text x='{x}' y='{top}'><tspan font-size='13' font-weight='bold'>{}</tspan>\
             <tspan dx='8' fill='#666'>{} is better</tspan></text>",
            measure.name,
            if measure.more_is_better { "longer" } else { "shorter" }
        );
        for (at, line) in self.lines(measure).enumerate() {
            let y = top + 12.0 + PAIR * at as f64;
            let _ = write!(body, "<text x='{x}' y='{}'>{}</text>", y + BAR + 3.0, line.case);
            let longest = line.values.iter().flatten().flatten().copied().fold(f64::MIN_POSITIVE, f64::max);
            for ((side, value), y) in SIDES.into_iter().zip(&line.values).zip([y, y + BAR]) {
                let length =
                    if let Some(Ok(value)) = value { (value / longest * BARS).max(1.0) } else { 0.0 };
                let _ = write!(
                    body,
                    "<rect x='{}' y='{y}' width='{length:.1}' height='{}' fill='{colour}'/>\
                     <text x='{:.1}' y='{}' fill='{colour}'>{}</text>",
                    x + LABELS,
                    BAR - 1.0,
                    x + LABELS + length + 4.0,
                    y + BAR - 2.5,
                    escape(&shown(value.as_ref())),
                    colour = colour(side),
                );
            }
        }
    }
}

/// A value with at least three digits, and commas between its thousands.
pub(crate) fn shown(value: Option<&Value>) -> String {
    match value {
        None => String::new(),
        Some(Err(why)) => why.clone(),
        Some(Ok(value)) if *value < 10.0 => format!("{value:.2}"),
        Some(Ok(value)) if *value < 100.0 => format!("{value:.1}"),
        Some(Ok(value)) => {
            let mut text = format!("{value:.0}");
            (1..text.len()).rev().skip(2).step_by(3).for_each(|at| text.insert(at, ','));
            text
        }
    }
}

fn verdict(measure: &Measure, line: &Line) -> String {
    let [Some(Ok(ours)), Some(Ok(kafka))] = line.values else { return String::new() };
    match if measure.more_is_better { ours / kafka } else { kafka / ours } {
        times if times >= 1.05 => format!("{times:.1} times better"),
        times if times <= 1.0 / 1.05 => format!("{:.1} times worse", 1.0 / times),
        _ => "the same".to_owned(),
    }
}
