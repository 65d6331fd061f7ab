//! Replaces the parts of a tool's output that differ in every run.

use serde_json::Value;

use crate::compare::parity::normal::{find_uuid, numbers};

/// Texts before an id of 22 characters.
const BEFORE_ID: &[&str] =
    &["TopicId: ", "topicId: ", "directoryId\": \"", "ClusterId: ", "Cluster ID: ", "directoryId="];
/// Texts before a number that depends on the machine or on chance.
const BEFORE_NUMBER: &[&str] = &[
    "\"size\":",
    " crc: ",
    "HighWatermark: ",
    "MaxFollowerLagTimeMs: ",
    "\"avg_throughput\":",
    "FinalizedVersionEpoch: ",
    "Epoch: ",
    "console-consumer-",
    "perf-consumer-",
    "clientId=adminclient-",
    "tries=",
    " timed out at <now> after ",
    "__consumer_offsets:",
];
/// The first line of a tool's table of options, with single spaces.
const TABLE_HEADINGS: &[&str] = &["Option Description", "Option (* = required) Description"];
/// Tools whose output is only measurements.
const MEASURING: &[&str] = &["producer-perf", "consumer-perf", "end-to-end"];

/// Replaces the addresses and directories of a node by their names.
pub(super) struct Normal {
    fixed: Vec<(String, String)>,
}

impl Normal {
    /// `places` has the names and their values.
    pub(super) fn new(places: &[(&str, String)]) -> Normal {
        let whole = places.iter().map(|(name, value)| (value.clone(), (*name).to_owned()));
        // Tables have the host and the port in two columns. A port without its host could be any other number.
        let in_columns = places.iter().filter_map(|(name, value)| {
            let (host, port) = value.rsplit_once(':')?;
            Some((format!("{host} {port}"), format!("{host} {}", name.replace('}', "-port}"))))
        });
        Normal { fixed: whole.chain(in_columns).collect() }
    }

    /// The lines of a tool's output in comparable form.
    pub(super) fn lines(&self, tool: &str, text: &str) -> Vec<String> {
        let of_trace = |line: &&str| line.starts_with("\tat ") || line.starts_with("\t... ");
        // Apache Kafka's metadata shell logs this for every snapshot.
        let is_noise = |line: &&str| line.contains("ERROR Ignoring control record with type SNAPSHOT_");
        let lines =
            text.lines().filter(|line| !of_trace(line) && !is_noise(line)).map(|line| self.line(tool, line));
        without_help(lines.filter(|line| !line.is_empty()))
    }

    fn line(&self, tool: &str, line: &str) -> String {
        let mut line = line.split_whitespace().collect::<Vec<_>>().join(" ");
        line = self.fixed.iter().fold(line, |line, (value, name)| line.replace(value, name));
        while let Some(start) = find_uuid(&line) {
            line.replace_range(start..start + 36, "<uuid>");
        }
        // These defaults differ on purpose.
        line = line.replace("messages=9223372036854775807", "messages=1");
        line = numbers(&line).replace("assignment.interval.ms=1000", "assignment.interval.ms=0");
        if tool == "log-dirs" {
            line = sorted_partitions(&line);
        }
        if line.contains(r#""name":"producer_send_success""#) {
            line = sorted_fields(&line);
        }
        for before in BEFORE_ID {
            line = after(&line, before, "<id>", |c| c.is_ascii_alphanumeric() || "_-".contains(c));
        }
        for before in BEFORE_NUMBER {
            line = after(&line, before, "<n>", |c| c.is_ascii_digit() || ".:".contains(c));
        }
        if let Some(rest) = line.strip_prefix('[').and_then(|l| l.split_once("] ")).map(|(_, rest)| rest)
            && ["ERROR", "WARN"].iter().any(|level| rest.starts_with(level))
        {
            line = format!("[<time>] {rest}");
        }
        let of_producer = tool == "transactions" && line.starts_with(|c: char| c.is_ascii_digit());
        match line.split_once(' ') {
            Some((_, rest)) if of_producer => format!("<producer id> {rest}"),
            _ if MEASURING.contains(&tool) => measured(&line, &[]),
            // For this tool, 0 and 1 are ids, epochs or lags, so they stay.
            _ if tool == "quorum" => measured(&line, &["0", "1"]),
            _ => line,
        }
    }
}

/// Removes the help that a tool prints together with an error message.
///
/// minikafka's tools have their own wording, so the help is neither compared nor recorded.
fn without_help(lines: impl Iterator<Item = String>) -> Vec<String> {
    // Tools that use joptsimple print their table of options after the message.
    let mut lines: Vec<String> = lines.take_while(|line| !TABLE_HEADINGS.contains(&line.as_str())).collect();

    // Tools that use argparse4j print a synopsis before it.
    let synopsis = lines.iter().position(|line| line.starts_with("usage: "));
    let message = lines.iter().position(|line| line.contains(": error: "));
    if let (Some(synopsis), Some(message)) = (synopsis, message)
        && synopsis < message
    {
        lines.drain(synopsis..message);
    }
    lines
}

/// Replaces the characters that match `of_it` directly after `before`.
fn after(line: &str, before: &str, by: &str, of_it: impl Fn(char) -> bool) -> String {
    let mut parts = line.split(before);
    let mut out = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        let rest = part.trim_start_matches(&of_it);
        out.push_str(before);
        out.push_str(if rest.len() < part.len() { by } else { "" });
        out.push_str(rest);
    }
    out
}

/// Sorts the partitions in the JSON of `kafka-log-dirs` by name.
fn sorted_partitions(line: &str) -> String {
    let Ok(mut all) = serde_json::from_str::<Value>(line) else { return line.to_owned() };
    for broker in all["brokers"].as_array_mut().into_iter().flatten() {
        for dir in broker["logDirs"].as_array_mut().into_iter().flatten() {
            if let Some(partitions) = dir["partitions"].as_array_mut() {
                partitions.sort_by_key(|partition| partition["partition"].to_string());
            }
        }
    }
    all.to_string()
}

/// Java prints the fields of this event in the order in which its JVM lists their methods, which can change from run to run.
fn sorted_fields(line: &str) -> String {
    const ORDER: [&str; 7] = ["timestamp", "name", "key", "value", "offset", "topic", "partition"];
    let mut fields: Vec<&str> = line.trim_matches(['{', '}']).split(',').collect();
    fields.sort_by_key(|field| ORDER.iter().position(|name| field.starts_with(&format!("\"{name}\":"))));
    format!("{{{}}}", fields.join(","))
}

/// Replaces numbers by `<n>`, except those in `kept`, and words of 22 characters by `<id>`.
fn measured(line: &str, kept: &[&str]) -> String {
    let word = |word: &str| {
        // An id may start or end with `_` or `-`.
        let of_id = |c: char| c.is_ascii_alphanumeric() || "_-".contains(c);
        let id = word.trim_matches(|c: char| !of_id(c));
        if id.len() == 22 && id.chars().all(of_id) {
            return word.replace(id, "<id>");
        }
        let core = word.trim_matches(|c: char| !c.is_alphanumeric());
        if core == "NaN" {
            return word.replace(core, "<n>");
        }
        if !core.is_empty()
            && !kept.contains(&core)
            && core.chars().all(|c| c.is_ascii_digit() || ".-:".contains(c))
        {
            return word.replace(core, "<n>");
        }
        word.to_owned()
    };
    line.split(' ').map(word).collect::<Vec<_>>().join(" ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn help_around_an_error_message_is_removed() {
        let lines = |text| Normal::new(&[]).lines("topics", text);
        assert_eq!(lines("Wrong\nOption     Description\n--list  Lists.\n"), ["Wrong"]);
        assert_eq!(lines("Wrong\nOption (* = required)   Description\n* --id  An ID.\n"), ["Wrong"]);
        assert_eq!(lines("usage: tool [-h]\n   [--id ID]\ntool: error: wrong\n"), ["tool: error: wrong"]);
    }

    #[test]
    fn ids_are_masked_regardless_of_their_first_character() {
        let line = "1 _D9aT1bYQ2yXcVfWq0mNzA 0 [AbCdEfGhIjKlMnOpQrStU-], -5 7";
        assert_eq!(measured(line, &["0", "1"]), "1 <id> 0 [<id>], -<n> <n>");
    }

    #[test]
    fn port_is_masked_only_where_it_follows_its_host() {
        let normal = Normal::new(&[("{broker}", "127.0.0.1:29201".to_owned())]);
        let line = "1  127.0.0.1   29201  at 127.0.0.1:29201";
        assert_eq!(normal.line("cluster", line), "1 127.0.0.1 {broker-port} at {broker}");
        let recorded = r#"position: 29201 offset: 3129201 {"host":"127.0.0.1","port":29201}"#;
        assert_eq!(normal.line("dump-log", recorded), recorded);
    }
}
