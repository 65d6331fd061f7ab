//! Cuts the records out of a Produce request that does not fit in memory, while it arrives.
//!
//! What remains is a valid request for the same partitions, so the broker can respond with an error that the
//! producer understands. A closed connection would only make the producer send the request again.

use bytes::BytesMut;

use crate::batch::HEADER_SIZE;
use crate::request::HeaderView;
use crate::versions::{ApiKey, is_flexible};
use crate::wire::{DecodeError, FieldWriter, Form, Reader};

/// Marks records that do not fit in memory. Only the header of their batch remains, with this mark in the place
/// of its base offset. The header tells the broker which batch its producer will send again.
pub const DISCARDED_RECORDS: &[u8; 8] = b"discard!";
/// The same for records that would fit without those before them in the request, or without other work.
pub const POSTPONED_RECORDS: &[u8; 8] = b"postpone";

/// However little memory is free, batches stay in the request until they add up to this size.
const MIN_RETAINED_BYTES: usize = 2 * 1024 * 1024;
/// The most bytes that a step examines. Each call repeats an incomplete step, so this bounds the work for a
/// malformed request.
const STEP_BYTES: usize = 128 * 1024;
const SIZE_FIELD: usize = 4;

/// The state of one request whose records are being cut out.
#[derive(Debug)]
pub struct RecordCutter {
    /// The bytes at the front of the frame that are final.
    done: usize,
    /// The bytes of the original frame that have been neither kept nor dropped yet.
    left: usize,
    /// How many of the next bytes are kept or dropped without being examined.
    pending: Pending,
    retained_record_bytes: usize,
    max_record_bytes: usize,
    later_bytes: usize,
    form: Form,
    next: Part,
    topics_left: usize,
    partitions_left: usize,
}

#[derive(Clone, Copy, Debug)]
enum Pending {
    Keep(usize),
    Drop(usize),
}

/// The parts of a Produce request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Part {
    /// Everything up to the number of topics.
    Head,
    /// A topic up to its number of partitions, or the end of the request.
    Topic,
    /// A partition up to its records, or the end of the topic.
    Partition,
    EndOfPartition,
}

impl RecordCutter {
    /// A cutter for the frame that begins with these bytes, including its size field. `None` unless it is a
    /// Produce request. It keeps batches while they add up to at most `max_record_bytes`. A batch of up to
    /// `later_bytes` may fit when other work has ended.
    pub fn of(frame: &[u8], max_record_bytes: usize, later_bytes: usize) -> Option<Self> {
        let mut fields = Reader::new(frame);
        let left = usize::try_from(fields.i32().ok()?).ok()?;
        let (api_key, version) = (fields.i16().ok()?, fields.i16().ok()?);

        (api_key == ApiKey::PRODUCE).then(|| Self {
            done: SIZE_FIELD,
            left,
            pending: Pending::Keep(0),
            retained_record_bytes: 0,
            max_record_bytes: max_record_bytes.max(MIN_RETAINED_BYTES),
            later_bytes,
            form: Form { version, flexible: is_flexible(api_key, version) },
            next: Part::Head,
            topics_left: 0,
            partitions_left: 0,
        })
    }

    /// Whether the whole request has passed through.
    pub fn is_finished(&self) -> bool {
        self.left == 0
    }

    /// Cuts the records out of `bytes` in place, lowers the size field to match, and returns how many bytes
    /// remain.
    ///
    /// `bytes` is what remained after the last call, followed by what has arrived since. That may include
    /// later requests. A malformed request is left as it is from the malformed part on.
    pub fn cut(&mut self, bytes: &mut [u8]) -> usize {
        let mut from = self.done;
        while self.left > 0 {
            // Keep or drop the bytes whose fate is known.
            let (Pending::Keep(count) | Pending::Drop(count)) = &mut self.pending;
            let step = (*count).min(bytes.len() - from);
            *count -= step;
            let is_incomplete = *count > 0;
            if let Pending::Keep(_) = self.pending {
                bytes.copy_within(from..from + step, self.done);
                self.done += step;
            }
            (from, self.left) = (from + step, self.left - step);
            if is_incomplete || self.left == 0 {
                break;
            }

            let end = bytes.len().min(from + self.left.min(STEP_BYTES));
            let Ok(replacement) = self.read_part(&bytes[from..end]) else { break };

            // The replacement is shorter than the bytes that it replaces, and these have been read already.
            if let Some((read, replacement)) = replacement {
                bytes[self.done..self.done + replacement.len()].copy_from_slice(&replacement);
                self.done += replacement.len();
                (from, self.left) = (from + read, self.left - read);
            }
        }

        let dropping = if let Pending::Drop(count) = self.pending { count } else { 0 };
        let size = self.done - SIZE_FIELD + self.left - dropping;
        bytes[..SIZE_FIELD].copy_from_slice(&(size as u32).to_be_bytes());

        bytes.copy_within(from.., self.done);
        self.done + bytes.len() - from
    }

    /// Reads the next part, and decides about its bytes. If they are replaced, returns their number and the
    /// replacement. Changes nothing if the part is incomplete.
    fn read_part(&mut self, bytes: &[u8]) -> Result<Option<(usize, BytesMut)>, DecodeError> {
        let (mut fields, form) = (Reader::new(bytes), self.form);
        let count =
            |fields: &mut Reader<'_>| Ok(usize::try_from(fields.length_field(form, false)?).unwrap_or(0));

        match self.next {
            Part::Head => {
                fields.bytes(HeaderView::parse(bytes)?.body_start)?;
                if form.version >= 3 {
                    let _transactional_id = fields.nullable_string(form)?;
                }
                let (_acks, _timeout) = (fields.i16()?, fields.i32()?);
                (self.topics_left, self.next) = (count(&mut fields)?, Part::Topic);
            }
            Part::Topic if self.topics_left == 0 => {
                self.pending = Pending::Keep(self.left);
                return Ok(None);
            }
            Part::Topic => {
                match form.version {
                    13.. => fields.uuid().map(drop)?,
                    _ => fields.nullable_string(form).map(drop)?,
                }
                (self.partitions_left, self.next) = (count(&mut fields)?, Part::Partition);
            }
            Part::Partition if self.partitions_left == 0 => {
                fields.end_struct(form)?;
                (self.topics_left, self.next) = (self.topics_left - 1, Part::Topic);
            }
            Part::Partition => {
                let (index, size) = (fields.i32()?, count(&mut fields)?);
                return self.read_records(index, size, bytes.len() - fields.left(), fields);
            }
            Part::EndOfPartition => {
                fields.end_struct(form)?;
                (self.partitions_left, self.next) = (self.partitions_left - 1, Part::Partition);
            }
        }

        self.pending = Pending::Keep(bytes.len() - fields.left());
        Ok(None)
    }

    /// Decides about the `size` bytes of records for a partition. `read` is the size of the fields before
    /// them.
    fn read_records(
        &mut self,
        index: i32,
        size: usize,
        read: usize,
        mut records: Reader<'_>,
    ) -> Result<Option<(usize, BytesMut)>, DecodeError> {
        if size > self.left - read {
            return Err(DecodeError::Length(size as i64));
        }
        if size <= HEADER_SIZE || self.retained_record_bytes + size <= self.max_record_bytes {
            self.retained_record_bytes += size;
            (self.pending, self.next) = (Pending::Keep(read + size), Part::EndOfPartition);
            return Ok(None);
        }

        // The replacement overwrites the first bytes of the records, so they must have arrived.
        let header = records.bytes(HEADER_SIZE)?;
        let mut replacement = BytesMut::from(&index.to_be_bytes()[..]);
        FieldWriter::new(&mut replacement, self.form.flexible).length(Some(HEADER_SIZE), false);
        replacement.extend_from_slice(if size <= self.max_record_bytes.max(self.later_bytes) {
            POSTPONED_RECORDS
        } else {
            DISCARDED_RECORDS
        });
        replacement.extend_from_slice(&header[DISCARDED_RECORDS.len()..]);

        (self.pending, self.next) = (Pending::Drop(size - HEADER_SIZE), Part::EndOfPartition);
        Ok(Some((read + HEADER_SIZE, replacement)))
    }
}

#[cfg(test)]
mod tests {
    use bytes::BufMut;
    use proptest::prelude::*;

    use super::*;
    use crate::request::RequestHeader;

    /// A Produce request with two topics, which both have these records in their partitions.
    fn frame(version: i16, records: &[Option<&[u8]>]) -> Vec<u8> {
        let flexible = version >= 9;
        let length = |out: &mut BytesMut, len, short| {
            FieldWriter::new(out, flexible).length(len, short);
        };
        // One tagged field of two bytes.
        let tags: &[u8] = if flexible { &[1, 5, 2, 7, 7] } else { &[] };

        let mut out = BytesMut::new();
        RequestHeader::put(ApiKey::PRODUCE, version, 7, Some("client"), &mut out);
        if version >= 3 {
            length(&mut out, None, true);
        }
        out.put_slice(&[0xff, 0xff, 0, 0, 0, 9]);
        length(&mut out, Some(2), false);
        for name in [[b'a'; 16], [b'b'; 16]] {
            if version < 13 {
                length(&mut out, Some(name.len()), true);
            }
            out.put_slice(&name);
            length(&mut out, Some(records.len()), false);
            for (index, records) in (0..).zip(records) {
                out.put_i32(index);
                length(&mut out, records.map(<[u8]>::len), false);
                out.put_slice(records.unwrap_or_default());
                out.put_slice(tags);
            }
            out.put_slice(tags);
        }
        out.put_slice(tags);
        [&(out.len() as u32).to_be_bytes()[..], &out].concat()
    }

    /// Passes `sent` through a cutter in pieces. Returns what remains, and whether the cutter has finished.
    fn cut(sent: &[u8], piece: usize) -> (Vec<u8>, bool) {
        let mut cutter = RecordCutter::of(sent, 0, 0).unwrap();
        let mut buffer = sent[..8].to_vec();
        for piece in sent[8..].chunks(piece) {
            buffer.extend_from_slice(piece);
            let len = cutter.cut(&mut buffer);
            buffer.truncate(len);
        }
        (buffer, cutter.is_finished())
    }

    #[test]
    fn large_batches_are_cut_to_their_header_and_small_ones_and_later_requests_stay() {
        let large = vec![1; MIN_RETAINED_BYTES + 1];
        let header = [&DISCARDED_RECORDS[..], &large[DISCARDED_RECORDS.len()..HEADER_SIZE]].concat();
        for version in [0, 3, 8, 9, 13] {
            let with = |batch| frame(version, &[Some(b"a small batch"), Some(batch), None, Some(batch)]);
            let next = frame(version, &[Some(b"the next request")]);
            let (sent, expected) =
                ([with(&large[..]), next.clone()].concat(), [with(&header[..]), next].concat());

            for piece in [17, 100_000, sent.len()] {
                assert_eq!(cut(&sent, piece), (expected.clone(), true), "v{version} in pieces of {piece}");
            }
        }
    }

    #[test]
    fn request_is_not_finished_before_its_last_dropped_byte() {
        let sent = frame(8, &[Some(&vec![1; MIN_RETAINED_BYTES + 1])]);
        assert!(!cut(&sent[..sent.len() - 1], 100_000).1);
    }

    proptest! {
        #[test]
        fn damaged_request_with_small_batches_is_left_as_it_is(at in 8..150_usize, byte: u8, piece in 1..20_usize) {
            let mut sent = frame(9, &[Some(b"a small batch"), None, Some(b"another small batch")]);
            sent[at] = byte;
            prop_assert_eq!(cut(&sent, piece).0, sent);
        }
    }
}
