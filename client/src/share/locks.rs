//! Tracks the records that one broker has locked for this member, and the acknowledgements that have not been
//! sent yet. This module does no I/O.
//!
//! A broker rejects all of a request's acknowledgements for a partition if the member has lost the
//! acquisition lock on any of the records. Records from the same ShareFetch response lose their locks
//! together, so for each partition a request acknowledges records from only one response.

use std::collections::BTreeMap;
use std::time::Instant;

use super::Partition;
use super::acknowledgements::{Acknowledge, Acknowledgements};

/// The time by which the acquisition locks from one ShareFetch response have certainly expired. `None` marks
/// a late or repeated acknowledgement, for a record that the member no longer holds.
type Expiry = Option<Instant>;

/// The acknowledgements of one request.
pub(super) type Outgoing = BTreeMap<Partition, (Expiry, Acknowledgements)>;

#[derive(Debug, Default)]
pub(super) struct Locks {
    /// The lock expiry of each record that the application has yet to acknowledge, by partition and offset.
    held: BTreeMap<(Partition, i64), Instant>,
    /// The acknowledgements waiting to be sent, grouped by partition and lock expiry. No entry is empty.
    unsent: BTreeMap<(Partition, Expiry), Acknowledgements>,
}

impl Locks {
    /// Tracks the lock on a newly acquired record, and discards any unsent acknowledgement of the record's
    /// previous delivery.
    pub(super) fn acquired(&mut self, partition: Partition, offset: i64, expiry: Instant) {
        self.take_unsent(partition, offset);
        self.held.insert((partition, offset), expiry);
    }

    /// Queues an acknowledgement, replacing any unsent acknowledgement of the same record.
    pub(super) fn acknowledge(&mut self, partition: Partition, offset: i64, how: Acknowledge) {
        let expiry = self.held.remove(&(partition, offset)).or_else(|| self.take_unsent(partition, offset));
        self.unsent.entry((partition, expiry)).or_default().add_all(offset, offset, Some(how));
    }

    fn take_unsent(&mut self, partition: Partition, offset: i64) -> Expiry {
        let mut unsent = self.unsent.range_mut((partition, None)..).take_while(|(key, _)| key.0 == partition);
        let (&key, acknowledgements) = unsent.find(|(_, found)| found.0.contains_key(&offset))?;
        acknowledgements.0.remove(&offset);
        if acknowledgements.0.is_empty() {
            self.unsent.remove(&key);
        }
        key.1
    }

    /// Queues acknowledgements that must be retried, or that the consumer generated for gaps and unreadable
    /// records.
    pub(super) fn queue(
        &mut self,
        partition: Partition,
        expiry: Instant,
        acknowledgements: Acknowledgements,
    ) {
        if !acknowledgements.0.is_empty() {
            self.unsent.entry((partition, Some(expiry))).or_default().0.extend(acknowledgements.0);
        }
    }

    /// Takes the acknowledgements for the next request: for each partition, those whose locks expire first.
    pub(super) fn take(&mut self) -> Outgoing {
        let mut previous = None;
        let first =
            self.unsent.extract_if(.., |(partition, _), _| previous.replace(*partition) != Some(*partition));
        first.map(|((partition, expiry), acknowledgements)| (partition, (expiry, acknowledgements))).collect()
    }

    pub(super) fn has_unsent(&self) -> bool {
        !self.unsent.is_empty()
    }

    /// Removes the expired locks, and returns whether any unacknowledged record is still locked.
    pub(super) fn holds_any(&mut self, now: Instant) -> bool {
        self.held.retain(|_, expiry| now < *expiry);
        !self.held.is_empty()
    }
}
