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
    let text = text.into();
    let mut pending = PENDING.lock();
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
    let length = wrong.chars().count();
    let limit = length.div_ceil(3);
    let distances = known.into_iter().filter(|word| !word.is_empty()).map(|word| {
        let is_begun = length >= 3 && word != wrong && word.starts_with(wrong);
        (if is_begun { 1 } else { strsim::osa_distance(wrong, word) }, word)
    });
    distances.filter(|(distance, _)| (1..=limit).contains(distance)).min().map(|(_, word)| word)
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
