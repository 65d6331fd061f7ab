//! Reads the command line of a tool, with the rules and messages of the libraries that Apache Kafka's tools
//! use.
//!
//! Each tool declares its options in one table of [`Opt`]s. The parsers ([`jopt`] and [`argparse`]), `--help`
//! and shell completion all read that table, so they cannot disagree.

pub(crate) mod argparse;
mod help;
pub(crate) mod jopt;
pub(crate) mod older_options;
pub(crate) mod option;
#[cfg(test)]
mod tests;
pub(crate) mod topic_filter;

use self::argparse::Commands;
use self::jopt::Usage;
use self::option::Opt;

/// How a tool reads its arguments.
#[derive(Clone, Copy)]
pub(crate) enum Syntax {
    /// Options, parsed like joptsimple.
    Options(Usage),
    /// Options and possibly subcommands, parsed like argparse4j.
    Commands(Commands),
    /// Positional arguments that the tool parses itself.
    Positional,
}

impl Syntax {
    /// The tool's table of options, without those of its subcommands.
    pub(crate) fn options(self) -> &'static [Opt] {
        match self {
            Syntax::Options(usage) => usage.options,
            Syntax::Commands(commands) => commands.options,
            Syntax::Positional => &[],
        }
    }
}
