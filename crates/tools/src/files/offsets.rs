//! CSV files with new offsets, as `--export` writes them, and as spreadsheets and people save them.
//!
//! Fields are divided by commas, semicolons or tabs. Spaces around them, empty rows and columns, and lines
//! that begin with `#` do not count. A header may name the columns in any order, and may have a title above
//! it.
//!
//! Invariant: no other line is left out, and no number is guessed. `1.000` is refused.

use std::collections::BTreeMap;

use client::TopicPartition;
use text::lines;

/// The new offsets of each group.
pub(crate) type Plan = BTreeMap<String, BTreeMap<TopicPartition, i64>>;

/// The comma is tried first, because `--export` writes a name with a semicolon without quotes.
const SEPARATORS: [char; 4] = [',', ';', '\t', '|'];

/// Which field of a row has what.
#[derive(Clone, Copy)]
struct Columns {
    group: Option<usize>,
    topic: usize,
    partition: usize,
    offset: usize,
    /// All columns, also those that mean nothing here.
    count: usize,
}

impl Columns {
    fn of_header(line: &str) -> Option<Self> {
        SEPARATORS.into_iter().find_map(|separator| {
            let names = fields(&line.to_lowercase(), separator)?;
            let letters = |name: &String| name.replace(|c: char| !c.is_alphabetic(), "");
            let find = |known: &[&str]| names.iter().position(|name| known.contains(&&*letters(name)));
            Some(Self {
                group: names.iter().position(|name| name.contains("group")),
                topic: find(&["topic", "topicname"])?,
                partition: find(&["partition", "partitionid"])?,
                offset: find(&["newoffset"]).or_else(|| find(&["offset"]))?,
                count: names.len(),
            })
        })
    }

    /// The columns of a row in a file without a header.
    fn of_row(fields: &[String], has_only_group: bool) -> Option<Self> {
        let first = fields.iter().position(|field| !field.is_empty())?;
        let end = fields.iter().rposition(|field| !field.is_empty())? + 1;
        let group = match end - first {
            3 if has_only_group => None,
            // The name of a group can be empty.
            3 | 4 => Some(end.checked_sub(4)?),
            _ => return None,
        };
        Some(Self { group, topic: end - 3, partition: end - 2, offset: end - 1, count: end })
    }
}

/// Reads `group,topic,partition,offset`, or `topic,partition,offset` for the only group that was named.
///
/// # Errors
///
/// A line is no such row. The text names the file and the line.
pub(crate) fn read(text: &str, path: &str, only: Option<&str>) -> Result<Plan, String> {
    let mut plan = Plan::new();
    let mut header = None;
    // A line before the first row is a title only if a header follows it.
    let mut wrong = None;

    for (number, line) in lines(text).filter(|(_, line)| counts(line)) {
        let found = SEPARATORS.into_iter().find_map(|separator| row(&fields(line, separator)?, header, only));
        if let Some((group, partition, offset)) = found {
            let earlier = plan.entry(group).or_default().insert(partition.clone(), offset);
            if earlier.is_some_and(|earlier| earlier != offset) {
                super::warn(format!(
                    "{path}, line {number}: {partition} is listed twice. The offset on this line is used"
                ));
            }
        } else if let Some(columns) = Columns::of_header(line) {
            (header, wrong) = (Some(columns), None);
        } else {
            wrong = wrong.or(Some((number, line)));
        }

        if wrong.is_some() && (header.is_some() || !plan.is_empty()) {
            break;
        }
    }

    let Some((number, line)) = wrong else { return Ok(plan) };
    let form = if only.is_some() { "topic,partition,offset" } else { "group,topic,partition,offset" };
    let shown: String = line.chars().take(300).map(|c| if c.is_control() { ' ' } else { c }).collect();
    Err(format!("{path}: Line {number} is not {form}: {shown}"))
}

/// A plan may have groups that do not move. These are the ones that differ from a group that does only in
/// letter case or signs, as after a spreadsheet's correction. Each comes with that group.
pub(crate) fn misspelled<'a>(plan: &'a Plan, moving: &[&'a str]) -> Vec<(&'a str, &'a str)> {
    let plain = |name: &str| name.to_lowercase().replace(|c: char| !c.is_alphanumeric(), "");
    let by_letters: BTreeMap<String, &str> = moving.iter().map(|name| (plain(name), *name)).collect();
    let others = plan.keys().map(String::as_str).filter(|name| !moving.contains(name));
    others.filter_map(|name| Some((name, *by_letters.get(&plain(name))?))).collect()
}

/// Whether a line is more than an empty row, a comment, or the line that tells Excel the separator.
fn counts(line: &str) -> bool {
    let is_empty = line.chars().all(|c| c.is_whitespace() || c == '"' || SEPARATORS.contains(&c));
    let is_hint = line.strip_prefix("sep=").is_some_and(|separator| separator.len() == 1);
    !is_empty && !is_hint && !line.trim_start().starts_with('#')
}

fn row(
    fields: &[String],
    header: Option<Columns>,
    only: Option<&str>,
) -> Option<(String, TopicPartition, i64)> {
    let columns = header.or_else(|| Columns::of_row(fields, only.is_some()))?;
    let field = |column: usize| fields.get(column).map(String::as_str);
    let group = columns.group.map_or(only, field)?;
    let partition = whole(field(columns.partition)?)?.try_into().ok()?;
    let topic = field(columns.topic).filter(|topic| !topic.is_empty())?;
    // `orders,0,1,234` is an offset with a comma in it, and no row of the group `orders` for the topic `0`.
    let is_shifted = header.is_none() && only.is_some_and(|only| only != group) && whole(topic).is_some();
    if is_shifted || fields.iter().skip(columns.count).any(|field| !field.is_empty()) {
        return None;
    }
    Some((group.to_owned(), TopicPartition::new(topic, partition), whole(field(columns.offset)?)?))
}

/// A whole number. A spreadsheet may give it one or two zeros as decimals. Three could be a thousand.
fn whole(text: &str) -> Option<i64> {
    let text = text.trim();
    [".0", ".00", ",0", ",00"].iter().find_map(|zeros| text.strip_suffix(zeros)).unwrap_or(text).parse().ok()
}

/// The fields of a line, or `None` if a quote is not closed. Two quotes inside of quotes stand for one.
fn fields(line: &str, separator: char) -> Option<Vec<String>> {
    let mut is_quoted = false;
    let written = line.split(|c| {
        is_quoted ^= c == '"';
        c == separator && !is_quoted
    });
    let unquoted = |field: &str| match field.strip_prefix('"').and_then(|rest| rest.strip_suffix('"')) {
        Some(inside) => inside.replace("\"\"", "\""),
        None => field.to_owned(),
    };
    let fields = written.map(str::trim).map(unquoted).collect();
    (!is_quoted).then_some(fields)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn csv_dialects_parse_to_the_same_plan() {
        let offsets = BTreeMap::from([(("orders", 0).into(), 4), (("bills", 1).into(), 7)]);
        let expected = Plan::from([("g".to_owned(), offsets)]);
        for text in [
            "g,orders,0,4\r\ng,bills,1,7",
            "\ng, orders , 0, 4\n \n,,,\ng, \"bills\",1,\"7\"\n\n",
            "sep=;\rg;orders;0;4;;\rg;bills;1;7,00;;\r",
            "\tg\torders\t0\t4.0\n\tg\tbills\t1\t7\n",
            "# saved on Monday\ng,orders,0,4\n#g,orders,1,9\ng,bills,1,7\n",
            "Plan of 2026,,,\n\nTopic,Group ID,NEW-OFFSET,Partition,Note\norders,g,4,0,x\nbills,g,7,1\n",
        ] {
            assert_eq!(read(text, "f", None).as_ref(), Ok(&expected), "{text:?}");
            assert_eq!(read(text, "f", Some("g")).as_ref(), Ok(&expected), "{text:?}");
        }
        assert_eq!(read("topic;partition;offset\norders;0;4\nbills;1;7", "f", Some("g")), Ok(expected));
    }

    #[test]
    fn group_that_differs_only_in_case_is_reported_as_misspelled() {
        let plan = read("Billing,t,0,1\nbilling,t,1,1\naudit,t,0,1", "f", None).unwrap();
        assert_eq!(misspelled(&plan, &["billing"]), [("Billing", "billing")]);
    }

    #[test]
    fn group_names_keep_special_characters() {
        let plan = read("a;b,t,0,1\n\" c\",t,0,1\n\"#d\",t,0,1\n,t,0,1", "f", None).unwrap();
        assert_eq!(plan.keys().collect::<Vec<_>>(), ["", " c", "#d", "a;b"]);
    }

    #[test]
    fn ambiguous_row_is_rejected_with_its_line_number() {
        for wrong in ["t;1;1.000", "t;1;1,000", "t,1,1,000", "t,1,1.2E+11", "t,1,", "\"t,1,1", "t,1"] {
            for first in ["t,0,1", "topic,partition,offset"] {
                let error = read(&format!("{first}\n\n{wrong}"), "f", Some("g")).unwrap_err();
                assert!(error.starts_with("f: Line 3 is not"), "{error}");
            }
        }
    }
}
