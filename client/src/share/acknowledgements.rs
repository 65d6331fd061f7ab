//! Collects acknowledgements, and converts them to the batches that ShareFetch and ShareAcknowledge carry.

use std::collections::BTreeMap;

use protocol::messages::share_groups::AcknowledgementBatch;

/// The outcome of processing a record, for [`ShareConsumer::acknowledge`](crate::ShareConsumer::acknowledge).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Acknowledge {
    /// The record was processed successfully.
    Accept = 1,
    /// Makes the record available for redelivery to any member, unless it has reached the delivery limit.
    Release = 2,
    /// The record cannot be processed, and must not be redelivered.
    Reject = 3,
}

/// The acknowledgement type for an offset that has no record.
const GAP: i8 = 0;
/// The acknowledgement type that renews a lock (KIP-1222).
const RENEW: i8 = 4;

/// One partition's acknowledgements, as a map from a range's first offset to its last offset and type.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Acknowledgements(pub(super) BTreeMap<i64, (i64, i8)>);

impl Acknowledgements {
    /// Acknowledges the offsets `first..=last`. If `how` is `None`, marks them as a gap.
    pub(super) fn add_all(&mut self, first: i64, last: i64, how: Option<Acknowledge>) {
        self.0.insert(first, (last, how.map_or(GAP, |how| how as i8)));
    }

    pub(super) fn add_renewal(&mut self, offset: i64) {
        self.0.insert(offset, (offset, RENEW));
    }

    /// Builds the batches for a request, merging consecutive single offsets into one batch.
    pub(super) fn batches(&self) -> Vec<AcknowledgementBatch> {
        let (mut batches, mut can_extend) = (Vec::<AcknowledgementBatch>::new(), false);
        for (&first, &(last, how)) in &self.0 {
            match batches.last_mut() {
                // Skip offsets that were acknowledged twice, because the broker rejects overlapping batches.
                Some(batch) if first <= batch.last_offset => continue,
                Some(batch) if can_extend && first == last && batch.last_offset + 1 == first => {
                    batch.last_offset = last;
                    batch.acknowledge_types.push(how);
                }
                _ => batches.push(AcknowledgementBatch {
                    first_offset: first,
                    last_offset: last,
                    acknowledge_types: vec![how],
                }),
            }
            can_extend = first == last;
        }

        // If all offsets of a batch have the same type, the protocol lets one entry stand for all of them.
        for AcknowledgementBatch { acknowledge_types: types, .. } in &mut batches {
            if types.iter().all(|how| *how == types[0]) {
                types.truncate(1);
            }
        }
        batches
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn adjacent_offsets_share_an_acknowledgement_batch() {
        let mut done = Acknowledgements::default();
        for offset in [7, 4, 5, 6] {
            done.add_all(offset, offset, Some(Acknowledge::Accept));
        }
        done.add_all(9, 9, Some(Acknowledge::Reject));
        done.add_all(10, 10, None);
        let batch = |first_offset, last_offset, types: &[i8]| AcknowledgementBatch {
            first_offset,
            last_offset,
            acknowledge_types: types.to_vec(),
        };
        assert_eq!(done.batches(), [batch(4, 7, &[1]), batch(9, 10, &[3, 0])]);
    }
}
