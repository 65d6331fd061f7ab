//! Acknowledgements, in the form of the ShareFetch and ShareAcknowledge requests.

use std::collections::BTreeMap;

use protocol::messages::share_groups::AcknowledgementBatch;

/// What a share group is told about a record.
///
/// [`ShareConsumer`](crate::ShareConsumer) has an example.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Acknowledge {
    /// The work is done.
    Accept = 1,
    /// Another member shall try. After some attempts, the group goes on without the record.
    Release = 2,
    /// Nobody can do it. The group goes on without the record.
    Reject = 3,
}

/// There is no record at this offset.
const GAP: i8 = 0;

/// The acknowledgements for one partition, by their first offsets: the last offset, and the type.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Acknowledgements(pub(super) BTreeMap<i64, (i64, i8)>);

impl Acknowledgements {
    /// Acknowledges a range of offsets. `None` if they have no records.
    pub(super) fn add_all(&mut self, first: i64, last: i64, how: Option<Acknowledge>) {
        self.0.insert(first, (last, how.map_or(GAP, |how| how as i8)));
    }

    /// Single offsets without a gap go together. One type can stand for all of them.
    pub(super) fn batches(&self) -> Vec<AcknowledgementBatch> {
        let (mut batches, mut takes_more) = (Vec::<AcknowledgementBatch>::new(), false);
        for (&first, &(last, how)) in &self.0 {
            match batches.last_mut() {
                // The offsets were given twice, and a leader refuses batches that overlap.
                Some(batch) if first <= batch.last_offset => continue,
                Some(batch) if takes_more && first == last && batch.last_offset + 1 == first => {
                    batch.last_offset = last;
                    batch.acknowledge_types.push(how);
                }
                _ => batches.push(AcknowledgementBatch {
                    first_offset: first,
                    last_offset: last,
                    acknowledge_types: vec![how],
                }),
            }
            takes_more = first == last;
        }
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
