//! Reads a node's metrics: sends the HTTP request, and parses the text format 0.0.4 strictly.
//!
//! The parser panics at the first wrong line and prints it.

use std::collections::{BTreeMap, BTreeSet};
use std::io;

use crate::wire::http::{Response, exchange};

/// Sends a GET request to the metrics listener, which must close the connection without being asked to.
pub fn get(address: &str, path: &str) -> io::Result<Response> {
    exchange(address, format!("GET {path} HTTP/1.1\r\nHost: {address}\r\n\r\n").as_bytes())
}

/// The name and the sorted labels of a sample.
type Key = (String, BTreeMap<String, String>);

/// A parsed answer to `GET /metrics`.
#[derive(Debug, Default)]
pub struct Scrape {
    samples: BTreeMap<Key, f64>,
    /// The type of each family.
    types: BTreeMap<String, String>,
}

impl Scrape {
    /// Reads the metrics of a node.
    pub fn of(address: &str) -> Scrape {
        let answer = get(address, "/metrics").expect("the node answers");
        assert_eq!(answer.status, 200, "{answer:?}");
        assert_eq!(answer.headers["content-type"], "text/plain; version=0.0.4; charset=utf-8");
        Scrape::parse(&answer.body)
    }

    /// The names of all families.
    pub fn families(&self) -> impl Iterator<Item = &str> {
        self.types.keys().map(String::as_str)
    }

    /// Parses a text. Panics if it is wrong.
    pub fn parse(text: &str) -> Scrape {
        assert!(text.ends_with('\n'), "the last line must end");
        let mut scrape = Scrape::default();
        let mut helped = BTreeSet::new();
        let mut family = String::new();
        for line in text.lines() {
            if let Some(rest) = line.strip_prefix("# HELP ") {
                let (name, _) = rest.split_once(' ').unwrap_or_else(|| panic!("{line}"));
                assert!(is_name(name) && helped.insert(name.to_owned()), "{line}");
                name.clone_into(&mut family);
            } else if let Some(rest) = line.strip_prefix("# TYPE ") {
                let (name, kind) = rest.split_once(' ').unwrap_or_else(|| panic!("{line}"));
                assert_eq!(name, family, "TYPE follows HELP");
                assert!(["counter", "gauge", "histogram", "summary"].contains(&kind), "{line}");
                assert!(scrape.types.insert(family.clone(), kind.to_owned()).is_none(), "twice: {line}");
            } else {
                scrape.add(line, &family);
            }
        }
        scrape.check_histograms();
        scrape
    }

    fn add(&mut self, line: &str, family: &str) {
        let (key, value) = parse_sample(line).unwrap_or_else(|| panic!("no sample: {line}"));
        let kind = self.types.get(family).unwrap_or_else(|| panic!("without a TYPE: {line}"));
        let suffixes: &[&str] = match kind.as_str() {
            "histogram" => &["_bucket", "_sum", "_count"],
            "summary" => &["_sum", "_count"],
            _ => &[""],
        };
        let suffix = key.0.strip_prefix(family).unwrap_or_else(|| panic!("of another family: {line}"));
        assert!(suffixes.contains(&suffix), "of another family: {line}");
        assert!(!(kind == "counter" && value < 0.0), "{line}");
        assert!(self.samples.insert(key, value).is_none(), "twice: {line}");
    }

    fn check_histograms(&self) {
        for family in self.types.iter().filter(|(_, kind)| *kind == "histogram").map(|(name, _)| name) {
            let bucket = format!("{family}_bucket");
            let mut series: BTreeMap<BTreeMap<String, String>, Vec<(f64, f64)>> = BTreeMap::new();
            for ((_, labels), value) in self.samples.iter().filter(|((name, _), _)| *name == bucket) {
                let mut labels = labels.clone();
                let end = labels.remove("le").expect("a bucket has an end");
                let end = if end == "+Inf" { f64::INFINITY } else { end.parse().expect("a number") };
                series.entry(labels).or_default().push((end, *value));
            }
            for (labels, mut buckets) in series {
                buckets.sort_by(|a, b| a.0.total_cmp(&b.0));
                assert!(buckets.is_sorted_by(|a, b| a.1 <= b.1), "{family} {labels:?}: {buckets:?}");
                let (end, all) = buckets[buckets.len() - 1];
                assert!(end.is_infinite(), "{family} {labels:?} has no last bucket");
                assert_eq!(Some(&all), self.samples.get(&(format!("{family}_count"), labels.clone())));
                assert!(self.samples.contains_key(&(format!("{family}_sum"), labels)));
            }
        }
    }

    /// The value of a sample; `None` if there is none.
    pub fn find(&self, name: &str, labels: &[(&str, &str)]) -> Option<f64> {
        let labels = labels.iter().map(|(n, v)| ((*n).to_owned(), (*v).to_owned())).collect();
        self.samples.get(&(name.to_owned(), labels)).copied()
    }

    /// The value of a sample. Panics if there is none.
    pub fn value(&self, name: &str, labels: &[(&str, &str)]) -> f64 {
        self.find(name, labels).unwrap_or_else(|| panic!("{name} {labels:?} is missing"))
    }

    /// The names of all samples with this label value.
    pub fn labelled(&self, label: &str, value: &str) -> Vec<&str> {
        let has = |labels: &BTreeMap<String, String>| labels.get(label).is_some_and(|v| v == value);
        self.samples.keys().filter(|(_, labels)| has(labels)).map(|(name, _)| name.as_str()).collect()
    }

    /// The values of `label` in the samples of this name that also have the other label value.
    pub fn values_of(&self, name: &str, label: &str, (other, value): (&str, &str)) -> Vec<&str> {
        let samples = self
            .samples
            .keys()
            .filter(|(n, labels)| n == name && labels.get(other).is_some_and(|v| v == value));
        samples.filter_map(|(_, labels)| labels.get(label)).map(String::as_str).collect()
    }

    /// The sum of all samples of a name.
    pub fn sum(&self, name: &str) -> f64 {
        self.samples.iter().filter(|((n, _), _)| n == name).map(|(_, value)| value).sum()
    }

    /// The type of a family.
    pub fn kind(&self, family: &str) -> Option<&str> {
        self.types.get(family).map(String::as_str)
    }
}

fn is_name(name: &str) -> bool {
    !name.is_empty()
        && !name.starts_with(|c: char| c.is_ascii_digit())
        && name.chars().all(|c| c.is_ascii_alphanumeric() || c == '_' || c == ':')
}

fn parse_sample(line: &str) -> Option<(Key, f64)> {
    let end = line.find(['{', ' '])?;
    let (name, mut rest) = line.split_at(end);
    let mut labels = BTreeMap::new();
    if let Some(inner) = rest.strip_prefix('{') {
        rest = inner;
        loop {
            let (label, after) = rest.split_once("=\"")?;
            let (value, after) = parse_quoted(after)?;
            let is_good = is_name(label) && !label.contains(':') && !label.starts_with("__");
            if !is_good || labels.insert(label.to_owned(), value).is_some() {
                return None;
            }
            match after.strip_prefix(',') {
                Some(next) => rest = next,
                None => {
                    rest = after.strip_prefix('}')?;
                    break;
                }
            }
        }
    }
    let value = rest.strip_prefix(' ')?;
    let is_plain = !value.is_empty() && value.chars().all(|c| c.is_ascii_digit() || "+-.eE".contains(c));
    let value = value.parse::<f64>().ok().filter(|_| is_plain)?;
    is_name(name).then(|| ((name.to_owned(), labels), value))
}

/// Parses up to the closing quote. Returns the value and the rest of the text.
fn parse_quoted(text: &str) -> Option<(String, &str)> {
    let mut value = String::new();
    let mut chars = text.char_indices();
    while let Some((at, c)) = chars.next() {
        match c {
            '"' => return Some((value, &text[at + 1..])),
            '\\' => value.push(match chars.next()?.1 {
                '\\' => '\\',
                '"' => '"',
                'n' => '\n',
                _ => return None,
            }),
            c => value.push(c),
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parser_rejects_malformed_prometheus_text() {
        let good = "# HELP a A.\n# TYPE a gauge\na{b=\"x\\\"\\\\\\n\",c=\"\"} 1.5\na 2\n";
        assert_eq!(Scrape::parse(good).value("a", &[("b", "x\"\\\n"), ("c", "")]), 1.5);
        let head = "# HELP a A.\n# TYPE a gauge\n";
        for bad in [
            "a 1\n".to_owned(),
            format!("{head}a 1"),
            format!("{head}a  1\n"),
            format!("{head}a 1 1\n"),
            format!("{head}a NaN\n"),
            format!("{head}a{{b=\"1\",}} 1\n"),
            format!("{head}a{{b=1}} 1\n"),
            format!("{head}a{{b=\"\\t\"}} 1\n"),
            format!("{head}a 1\na 1\n"),
            format!("{head}a_total 1\n"),
            format!("{head}{head}"),
            format!("{head}# HELP b B.\n# TYPE b gauge\nb 1\na 1\n"),
            "# HELP a A.\n# TYPE a histogram\na_bucket{le=\"1\"} 1\na_sum 1\na_count 1\n".to_owned(),
        ] {
            assert!(std::panic::catch_unwind(|| Scrape::parse(&bad)).is_err(), "{bad}");
        }
    }
}
