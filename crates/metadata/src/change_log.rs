//! The change log: an INFO line for each request that changes the cluster, with its sender and the old and
//! new values. The node that makes a change logs it.
//!
//! Invariants:
//!
//! - No change is left out. The changes of one request share lines, so a large request does not flood the log.
//! - No line has a password, a credential, or the value of a property that is not known to be harmless.
//! - Text that a client has chosen is quoted and escaped. Names are cut too ([`Quoted`]).

mod describe;

use std::fmt;

pub use self::describe::{Acl, definitions, departures, leaders};
use crate::authorizer::{Access, Requester};

/// The `tracing` target of the change log.
pub const LOGGER: &str = "minikafka.changes";
/// A line ends with the change that takes it beyond this length. Docker splits lines at 16 KiB.
const LINE_BYTES: usize = 8 * 1024;
/// Longer names are cut. The longest name of a topic has 249 characters.
const TEXT_CHARS: usize = 256;

/// Whether the change log is on.
pub fn is_enabled() -> bool {
    tracing::enabled!(target: LOGGER, tracing::Level::INFO)
}

/// Where a change comes from.
#[derive(Clone, Debug, PartialEq)]
pub enum Author {
    /// A client, or another node.
    Client {
        /// Its principal and address.
        requester: Requester,
        /// Its `client.id`.
        client_id: String,
        /// The name of the API that it has called.
        request: &'static str,
    },
    /// This node, for example to create an internal topic, or for the control API of `dev`.
    Node {
        /// The name of the API that it has called.
        request: &'static str,
    },
    /// Whoever has written to ZooKeeper directly, which does not record who that was.
    External,
}

impl Author {
    /// The sender of the request that `access` belongs to.
    pub fn of(access: &Access, client_id: &str) -> Self {
        let request = access.request_name();
        match access.requester() {
            Some(requester) => Self::Client {
                requester: requester.clone(),
                client_id: client_id.chars().take(TEXT_CHARS).collect(),
                request,
            },
            None => Self::Node { request },
        }
    }

    /// Logs changes that were made. Each is a sentence without a full stop.
    pub fn log(&self, changes: impl IntoIterator<Item = String>) {
        self.log_lines("", changes);
    }

    /// Logs changes that were begun, and may or may not have been completed.
    pub fn log_unconfirmed(&self, changes: impl IntoIterator<Item = String>) {
        self.log_lines("Not confirmed: ", changes);
    }

    /// Logs the changes of one node's log levels. Each is a logger with its old and its new level.
    pub fn log_levels(&self, changes: Vec<[String; 3]>) {
        self.log(changes.iter().map(|[logger, old, new]| {
            format!("Changed the level of logger {} from {old} to {new}", Quoted(logger))
        }));
    }

    fn log_lines(&self, prefix: &str, changes: impl IntoIterator<Item = String>) {
        for line in lines(changes) {
            match self {
                Self::Client { requester, client_id, request } => tracing::info!(
                    target: LOGGER,
                    principal = requester.principal.to_string(),
                    host = %requester.host.to_canonical(),
                    client_id,
                    request,
                    "{prefix}{line}"
                ),
                Self::Node { request } => {
                    tracing::info!(target: LOGGER, principal = "this node", request, "{prefix}{line}");
                }
                Self::External => tracing::info!(target: LOGGER, "Found in ZooKeeper: {prefix}{line}"),
            }
        }
    }
}

/// Joins sentences into lines of about [`LINE_BYTES`].
fn lines(changes: impl IntoIterator<Item = String>) -> Vec<String> {
    let mut lines: Vec<String> = Vec::new();
    for change in changes {
        match lines.last_mut().filter(|line| line.len() < LINE_BYTES) {
            Some(line) => *line += &format!(" {change}."),
            None => lines.push(change + "."),
        }
    }
    lines
}

/// Shows a name in quotes, so that it cannot pass for another part of the line.
#[derive(Clone, Copy, Debug)]
pub struct Quoted<'a>(pub &'a str);

impl fmt::Display for Quoted<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.0.char_indices().nth(TEXT_CHARS) {
            Some((end, _)) => write!(f, "{:?}... ({} bytes)", &self.0[..end], self.0.len()),
            None => write!(f, "{:?}", self.0),
        }
    }
}

/// Shows a topic and a partition number as Kafka does: `"orders-0"`.
pub fn partition(topic: &str, index: i32) -> String {
    Quoted(&format!("{topic}-{index}")).to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_thousand_changes_take_few_lines_and_none_is_lost() {
        let changes = Vec::from_iter((0..1_000).map(|n| format!("Deleted topic \"topic-{n}\"")));
        let lines = lines(changes.clone());
        assert_eq!(lines.len(), 4);
        assert_eq!(lines.join(" "), changes.join(". ") + ".");
    }

    #[test]
    fn chosen_text_stays_inside_its_quotes() {
        assert_eq!(Quoted("a\" principal=\"b\n\u{202e}").to_string(), r#""a\" principal=\"b\n\u{202e}""#);
        assert_eq!(Quoted(&"é".repeat(300)).to_string(), format!("\"{}\"... (600 bytes)", "é".repeat(256)));
    }
}
