//! Reads the command line of a tool, with the rules and messages of the libraries that Apache Kafka's tools use.

pub(crate) mod argparse;
pub(crate) mod jopt;
pub(crate) mod newer_options;
pub(crate) mod older_options;
pub(crate) mod topic_filter;
pub(crate) mod usage;

use self::argparse::Commands;
use self::usage::Usage;

/// How a tool reads its arguments.
#[derive(Clone, Copy)]
pub(crate) enum Syntax {
    /// Options.
    Options(Usage),
    /// Options, and perhaps commands with more options.
    Commands(Commands),
    /// Only words, in a fixed order.
    Words,
}
