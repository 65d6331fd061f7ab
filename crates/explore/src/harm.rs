//! The effects of a fault without their numbers and random names, so that they can be compared between
//! explorations.

use std::collections::BTreeSet;
use std::fmt;

/// A topic is given by the pattern that stands for it in every run.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Harm {
    Redelivered,
    Duplicated(String),
    Added(String),
    Missing(String),
    DeadLetters,
    Skipped,
    LeftOpen,
    Stalled,
    Unfinished,
    NotRejoined,
    ThreadEnded,
    TestDidNotEnd,
    LaterTestFailed,
}

/// Invariant: these texts never change, because users' files of accepted findings contain them.
impl fmt::Display for Harm {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Redelivered => f.write_str("records delivered again"),
            Self::Duplicated(topic) => write!(f, "records duplicated in {topic}"),
            Self::Added(topic) => write!(f, "records added to {topic}"),
            Self::Missing(topic) => write!(f, "records missing from {topic}"),
            Self::DeadLetters => f.write_str("records in an otherwise unused topic"),
            Self::Skipped => f.write_str("records skipped"),
            Self::LeftOpen => f.write_str("transaction left open"),
            Self::Stalled => f.write_str("group stalled"),
            Self::Unfinished => f.write_str("offsets not committed"),
            Self::NotRejoined => f.write_str("consumer did not rejoin"),
            Self::ThreadEnded => f.write_str("thread ended"),
            Self::TestDidNotEnd => f.write_str("test did not end"),
            Self::LaterTestFailed => f.write_str("later test failed"),
        }
    }
}

/// Whether at-least-once delivery explains all that the cluster saw. It explains nothing if the cluster saw
/// nothing.
pub(crate) fn is_only_repeated_work(harms: &BTreeSet<Harm>) -> bool {
    !harms.is_empty()
        && harms.iter().all(|harm| matches!(harm, Harm::Redelivered | Harm::Duplicated(_) | Harm::Added(_)))
}
