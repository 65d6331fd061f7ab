//! Choosing topics by a regular expression, as several tools do. It is one of Java, which can look ahead.

use fancy_regex::Regex;

use crate::java::exception::{Exception, Thrown};

/// The topics that Kafka itself uses.
const INTERNAL: [&str; 3] = ["__consumer_offsets", "__transaction_state", "__share_group_state"];

/// Whether Kafka itself uses this topic.
pub(crate) fn is_internal(topic: &str) -> bool {
    INTERNAL.contains(&topic)
}

/// The topics whose whole name fits an expression.
#[derive(Debug)]
pub(crate) struct TopicFilter(Regex);

impl TopicFilter {
    /// Reads an expression. Several names or expressions can stand in it, with commas between them.
    pub(crate) fn new(text: &str) -> Thrown<Self> {
        let text = text.trim().replace(',', "|").replace(' ', "");
        Self::single(text.trim_matches(['"', '\'']))
    }

    /// Reads one expression, in which commas and spaces mean what they always mean.
    pub(crate) fn single(text: &str) -> Thrown<Self> {
        let invalid = |_| Exception::runtime(format!("{text} is an invalid regex."));
        let ours = from_java(text);
        // It must be valid alone: between our brackets, `a)|(.*` would choose every topic.
        Regex::new(&ours).map_err(invalid)?;
        Regex::new(&format!("^(?:{ours})$")).map(Self).map_err(invalid)
    }

    /// Whether the expression fits the name.
    pub(crate) fn fits(&self, topic: &str) -> bool {
        self.0.is_match(topic).unwrap_or(false)
    }
}

/// Rewrites what only Java knows: a quotation such as `\Qa.b\E`, and a dash that begins no range, as in
/// `[\w-.]`.
fn from_java(text: &str) -> String {
    let unquoted = |text: &str| text.replace(r"\w-", r"[\w]-").replace(r"\d-", r"[\d]-");
    let mut ours = String::new();
    let mut rest = text;
    while let Some((before, quotation)) = rest.split_once(r"\Q") {
        let (quoted, after) = quotation.split_once(r"\E").unwrap_or((quotation, ""));
        ours.push_str(&unquoted(before));
        ours.push_str(&fancy_regex::escape(quoted));
        rest = after;
    }
    ours + &unquoted(rest)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn comma_separated_patterns_match_whole_topic_names() {
        let filter = TopicFilter::new("\"o.*, two\"").unwrap();
        assert!(filter.fits("one") && filter.fits("two"));
        assert!(!filter.fits("two2") && !filter.fits("no"));
        assert!(TopicFilter::new("a(").is_err());
    }

    #[test]
    fn patterns_use_java_regex_syntax() {
        let fits = |text: &str| ["_a", "a.b", "a-b"].map(|topic| TopicFilter::new(text).unwrap().fits(topic));
        assert_eq!(fits("^(?!_).*"), [false, true, true]);
        assert_eq!(fits(r"\Qa.b\E"), [false, true, false]);
        assert_eq!(fits(r"[\w-.]+"), [true, true, true]);
        assert!(TopicFilter::new("a)|(.*").is_err() && TopicFilter::new(".**").is_err());
    }
}
