//! Suggestions for the user: a spelling correction, or a remedy for an error.
//!
//! Apache Kafka's tools print none, so they follow the normal output and appear only on a terminal.

use std::io::{IsTerminal, stderr};

use parking_lot::Mutex;

use crate::java::exception::Exception;
use crate::output::screen;

/// What is said at the end. A process runs one tool, so there is one list.
static PENDING: Mutex<Vec<String>> = Mutex::new(Vec::new());

/// Notes what to do about an error that is printed.
pub(crate) fn on(exception: &Exception) {
    if let Some(remedy) = exception.remedy() {
        note(remedy);
    }
}

/// Notes a word that is near to a wrong one, if there is one.
pub(crate) fn did_you_mean<'a>(wrong: &str, known: impl IntoIterator<Item = &'a str>) {
    if let Some(near) = nearest(wrong, known) {
        note(format!("Did you mean {near}?"));
    }
}

/// Notes a line to print at the end.
pub(crate) fn note(text: impl Into<String>) {
    let (text, mut pending) = (text.into(), PENDING.lock());
    if !pending.contains(&text) {
        pending.push(text);
    }
}

/// Prints what was noted.
pub(crate) fn print() {
    let pending = std::mem::take(&mut *PENDING.lock());
    if stderr().is_terminal() {
        pending.into_iter().for_each(screen::err);
    }
}

/// The known word that needs the fewest changes, or that begins with the wrong one. `None`: all are far away.
pub(crate) fn nearest<'a>(wrong: &str, known: impl IntoIterator<Item = &'a str>) -> Option<&'a str> {
    let wrong: Vec<char> = wrong.chars().collect();
    let limit = wrong.len().div_ceil(3);
    let distances = known.into_iter().filter(|word| !word.is_empty()).map(|word| {
        let word_chars: Vec<char> = word.chars().collect();
        let is_begun = (3..word_chars.len()).contains(&wrong.len()) && word_chars.starts_with(&wrong);
        (if is_begun { 1 } else { distance(&wrong, &word_chars) }, word)
    });
    distances.filter(|(distance, _)| (1..=limit).contains(distance)).min().map(|(_, word)| word)
}

/// How many letters must be added, removed, replaced, or swapped with their neighbour.
fn distance(a: &[char], b: &[char]) -> usize {
    let mut rows: Vec<Vec<usize>> = vec![(0..=b.len()).collect()];
    for i in 1..=a.len() {
        let mut row = vec![i];
        for j in 1..=b.len() {
            let replaced = rows[i - 1][j - 1] + usize::from(a[i - 1] != b[j - 1]);
            let mut least = replaced.min(rows[i - 1][j] + 1).min(row[j - 1] + 1);
            if i > 1 && j > 1 && a[i - 1] == b[j - 2] && a[i - 2] == b[j - 1] {
                least = least.min(rows[i - 2][j - 2] + 1);
            }
            row.push(least);
        }
        rows.push(row);
    }
    rows[a.len()][b.len()]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn typo_suggests_the_nearest_known_word() {
        let options = ["bootstrap-server", "topic", "topic-id", "partitions", "list"];
        let near = |wrong| nearest(wrong, options);
        assert_eq!(near("boostrap-servers"), Some("bootstrap-server"));
        assert_eq!(near("part"), Some("partitions"));
        assert_eq!(near("lsit"), Some("list"));
        assert_eq!(near("tpoic"), Some("topic"));
        assert_eq!(near("zookeeper"), None);
        assert_eq!(near("list"), None);
        assert_eq!(nearest("2", [""]), None);
        assert_eq!(nearest("", options), None);
    }
}
