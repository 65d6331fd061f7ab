//! Writes a decision's line to the [change log](metadata::change_log).
//!
//! The line comes before the commit. Another controller may commit the records if this process dies, and that
//! one would not know their author.

use metadata::MetadataDelta;
use metadata::change_log::{self, Author};

use crate::event::{Event, Request};

/// The changes of one decision, in sentences.
pub(super) struct Changes {
    author: Author,
    sentences: Vec<String>,
}

impl Changes {
    /// Logs the changes. `None` for a decision without an author. Changes that were found in the store have no `event`.
    pub(super) fn log(
        author: Option<&Author>,
        event: Option<&Event>,
        deltas: &[MetadataDelta],
    ) -> Option<Self> {
        let author = author.filter(|_| change_log::is_enabled())?.clone();

        // Leaders move and brokers leave as a consequence of other changes too, which is not worth a line.
        let describe = match event {
            Some(Event::Request { request: Request::ElectLeaders(_), .. }) => change_log::leaders,
            Some(Event::Request {
                request: Request::UnregisterBroker(_) | Request::UnregisterController(_),
                ..
            }) => change_log::departures,
            _ => change_log::definitions,
        };
        let sentences = Vec::from_iter(deltas.iter().flat_map(describe));
        author.log(sentences.iter().cloned());
        Some(Self { author, sentences })
    }

    /// Repeats the line, to say that the records may never be committed.
    pub(super) fn log_unconfirmed(self) {
        self.author.log_unconfirmed(self.sentences);
    }
}
