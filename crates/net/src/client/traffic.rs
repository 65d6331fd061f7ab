//! Request and response counters for metrics. An outgoing connection opts in with
//! [`Connection::counting`](super::Connection::counting).

use std::sync::atomic::{AtomicU64, Ordering};

/// The counters that several connections share.
#[derive(Debug, Default)]
pub struct Traffic {
    pub(super) requests: Messages,
    pub(super) responses: Messages,
}

#[derive(Debug, Default)]
pub(super) struct Messages {
    count: AtomicU64,
    bytes: AtomicU64,
}

/// A number of messages, and the size of their bodies.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct MessageCounts {
    /// The number of messages.
    pub count: u64,
    /// The total size of the messages in bytes, excluding their headers.
    pub bytes: u64,
}

impl Traffic {
    /// Returns the number and total size of the requests sent so far.
    pub fn requests(&self) -> MessageCounts {
        self.requests.counts()
    }

    /// Returns the number and total size of the responses received so far.
    pub fn responses(&self) -> MessageCounts {
        self.responses.counts()
    }
}

impl Messages {
    pub(super) fn add(&self, bytes: usize) {
        self.count.fetch_add(1, Ordering::Relaxed);
        self.bytes.fetch_add(bytes as u64, Ordering::Relaxed);
    }

    fn counts(&self) -> MessageCounts {
        MessageCounts { count: self.count.load(Ordering::Relaxed), bytes: self.bytes.load(Ordering::Relaxed) }
    }
}
