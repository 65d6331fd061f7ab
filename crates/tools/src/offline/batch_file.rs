//! Reads the batches of a segment or a snapshot one at a time, so that the file need not fit in memory.

use std::fs::File;
use std::io::{self, BufReader, Read};

use protocol::batch::{BatchError, BatchHeader, Checksum, HEADER_SIZE, RawBatch, batch_size};
use protocol::memory::SMALL_BYTES;

use crate::java::exception::{Exception, Thrown};

const READ_BYTES: usize = 64 * 1024;

/// An open file, and a position in it.
pub(super) struct BatchFile {
    name: String,
    reader: BufReader<File>,
    /// Where `reader` is.
    read_to: u64,
    /// Where the next batch begins.
    next: u64,
    end: u64,
    /// The bytes of the last batch that have been read.
    bytes: Vec<u8>,
    /// Why the bytes after the last batch are not the beginning of another one.
    pub(super) damage: Option<BatchError>,
}

/// A batch whose header has been read.
pub(super) struct Found {
    pub(super) position: u64,
    pub(super) header: BatchHeader,
}

impl BatchFile {
    /// Opens a file. Anything beyond its first `limit` bytes is ignored.
    pub(super) fn open(name: &str, limit: u64) -> Thrown<Self> {
        let failed = |error| Exception::file(name, &error);
        let file = File::open(name).map_err(failed)?;
        let end = file.metadata().map_err(failed)?.len().min(limit);

        let reader = BufReader::with_capacity(READ_BYTES, file);
        Ok(Self { name: name.to_owned(), reader, read_to: 0, next: 0, end, bytes: Vec::new(), damage: None })
    }

    /// Continues at another position.
    pub(super) fn seek(&mut self, position: u64) {
        self.next = position;
    }

    /// The bytes after the last batch.
    pub(super) fn trailing(&self) -> u64 {
        self.end.saturating_sub(self.next)
    }

    /// Reads the next header. `None` if no whole batch follows.
    pub(super) fn next_batch(&mut self) -> Thrown<Option<Found>> {
        let (position, left) = (self.next, self.trailing());
        self.read(position, left.min(HEADER_SIZE as u64) as usize)?;

        let size = batch_size(&self.bytes).map_err(|error| self.damage = Some(error));
        let size = size.ok().flatten().filter(|size| *size as u64 <= left);
        let Some(size) = size else { return Ok(None) };
        let header = BatchHeader::parse(&self.bytes[..size.min(self.bytes.len())]).map_err(corrupt)?;

        self.next += size as u64;
        Ok(Some(Found { position, header }))
    }

    /// Whether the batch has the CRC that its header says.
    pub(super) fn is_valid(&mut self, Found { position, header }: &Found) -> Thrown<bool> {
        let (mut checksum, start) = Checksum::begin(header.magic);
        for at in (start..header.size()).step_by(READ_BYTES) {
            self.read(position + at as u64, READ_BYTES.min(header.size() - at))?;
            checksum.update(&self.bytes);
        }
        Ok(checksum.sum() == header.crc)
    }

    /// Reads the whole batch. A damaged length can claim most of the file, so a large batch must be valid, or end
    /// where the file does or another batch begins.
    pub(super) fn load(&mut self, found: &Found) -> Thrown<RawBatch<'_>> {
        if found.header.size() > SMALL_BYTES && !self.is_valid(found)? && !self.ends_plausibly(found)? {
            return Err(corrupt(format!("The batch at position {} has a damaged length", found.position)));
        }

        self.read(found.position, found.header.size())?;
        Ok(RawBatch { position: found.position as usize, bytes: &self.bytes })
    }

    fn ends_plausibly(&mut self, Found { position, header }: &Found) -> Thrown<bool> {
        let end = position + header.size() as u64;
        self.read(end, (self.end - end).min(HEADER_SIZE as u64) as usize)?;
        Ok(end == self.end || BatchHeader::parse(&self.bytes).is_ok())
    }

    fn read(&mut self, position: u64, len: usize) -> Thrown<()> {
        self.bytes.resize(len, 0);
        let distance = position.cast_signed() - self.read_to.cast_signed();
        let read: io::Result<()> =
            self.reader.seek_relative(distance).and_then(|()| self.reader.read_exact(&mut self.bytes));

        self.read_to = position + len as u64;
        read.map_err(|error| Exception::file(&self.name, &error))
    }
}

/// The exception for bytes that are not what a log may hold.
pub(super) fn corrupt(error: impl ToString) -> Exception {
    Exception::new("org.apache.kafka.common.errors.CorruptRecordException", error.to_string())
}

#[cfg(test)]
mod tests {
    use protocol::batch::BatchBuilder;

    use super::*;

    #[test]
    fn large_batch_is_checked_in_pieces_and_loaded_unless_its_length_is_damaged() {
        let mut builder = BatchBuilder::new(0);
        builder.push_pair(0, None, Some(&vec![7; 3 << 20]));
        let batch = builder.build();
        let mut bytes = batch.repeat(4);
        bytes[batch.len() + 1000] ^= 1;
        bytes[2 * batch.len() + 10] ^= 0x10;

        let temp = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&temp, bytes).unwrap();
        let mut file = BatchFile::open(temp.path().to_str().unwrap(), u64::MAX).unwrap();
        let [good, bad_value, bad_length] = [(); 3].map(|()| file.next_batch().unwrap().unwrap());
        assert!(file.next_batch().unwrap().is_none() && file.damage.is_some());

        assert_eq!([&good, &bad_value].map(|found| file.is_valid(found).unwrap()), [true, false]);
        assert!(file.load(&bad_length).is_err() && file.bytes.capacity() <= 2 * READ_BYTES);
        assert_eq!(file.load(&bad_value).unwrap().bytes.len(), batch.len());
        assert_eq!(file.load(&good).unwrap().bytes, batch);
    }
}
