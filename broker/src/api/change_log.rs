//! Describes the changes that a broker makes without the controller, for the [change log](metadata::change_log).
//!
//! Each API has a function that reads the old values from an authorized request, before its handler runs. It
//! returns an [`Intent`], which logs the changes that the response confirms.

pub(super) mod groups;
pub(super) mod partitions;

use std::collections::HashMap;

use metadata::authorizer::Completion;
use metadata::change_log::Author;
use protocol::ErrorCode;

use super::call::Client;

/// A part of a request that has a result of its own: a name, and a partition number or [`WHOLE`].
type Part = (String, i32);
/// The number of a [`Part`] that is no partition.
const WHOLE: i32 = -1;

/// The changes that a request asks for. If the request is dropped without a response, they are logged as not
/// confirmed, so that a client cannot hide a change by disconnecting.
struct Intent {
    author: Author,
    changes: Vec<(Part, String)>,
}

/// The result of one [`Part`].
struct Outcome {
    part: Part,
    error: ErrorCode,
    /// Continues the sentence about the change.
    ending: String,
}

impl Outcome {
    fn of(name: &str, index: i32, error_code: i16) -> Self {
        Self { part: (name.to_owned(), index), error: ErrorCode(error_code), ending: String::new() }
    }
}

impl Intent {
    fn of(client: &Client) -> Self {
        Self { author: client.author(), changes: Vec::new() }
    }

    fn add(&mut self, name: &str, index: i32, change: String) {
        self.changes.push(((name.to_owned(), index), change));
    }

    /// Logs the changes once there is a response. A part that `outcomes` does not list has failed.
    fn log_after<Res: 'static>(mut self, outcomes: fn(&Res) -> Vec<Outcome>) -> Option<Completion<Res>> {
        if self.changes.is_empty() {
            return None;
        }
        Some(Box::new(move |response| self.log(&outcomes(response))))
    }

    fn log(&mut self, outcomes: &[Outcome]) {
        // A request may name a part twice, and one success is enough.
        let mut results: HashMap<&Part, &Outcome> = HashMap::new();
        for outcome in outcomes {
            let known = results.entry(&outcome.part).or_insert(outcome);
            if !outcome.error.is_error() {
                *known = outcome;
            }
        }

        let mut made = Vec::new();
        let mut unconfirmed = Vec::new();
        for (part, change) in std::mem::take(&mut self.changes) {
            match results.get(&part).map(|outcome| (outcome.error, &outcome.ending)) {
                Some((ErrorCode::NONE, ending)) => made.push(change + ending),
                // These errors can come after the change was written.
                Some((
                    ErrorCode::REQUEST_TIMED_OUT
                    | ErrorCode::COORDINATOR_NOT_AVAILABLE
                    | ErrorCode::KAFKA_STORAGE_ERROR,
                    _,
                )) => unconfirmed.push(change),
                _ => {}
            }
        }
        self.author.log(made);
        self.author.log_unconfirmed(unconfirmed);
    }
}

impl Drop for Intent {
    fn drop(&mut self) {
        self.author.log_unconfirmed(self.changes.drain(..).map(|(_, change)| change));
    }
}
