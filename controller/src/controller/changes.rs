//! Prepares a decision's line in the [change log](metadata::change_log), which is written after the commit.

use metadata::MetadataDelta;
use metadata::change_log::{self, Author};

use crate::event::{Event, Request};

/// The changes of one decision, in sentences.
pub(super) struct Changes {
    author: Author,
    sentences: Vec<String>,
}

impl Changes {
    /// `None` for a decision without an author. Changes that were found in the store have no `event`.
    pub(super) fn of(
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
        Some(Self { author, sentences: deltas.iter().flat_map(describe).collect() })
    }

    pub(super) fn log(self) {
        self.author.log(self.sentences);
    }

    pub(super) fn log_unconfirmed(self) {
        self.author.log_unconfirmed(self.sentences);
    }
}
