//! A log of the floor: one file, and the position of each batch in it.

use std::cell::RefCell;
use std::fs::{File, OpenOptions};
use std::io;
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::sync::{Condvar, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use protocol::batch::{patch_base_offset, patch_leader_epoch, verify_crc};
use protocol::compress::Codec;

use super::codecs::{AT_CODEC, Compressor, Decompressor};

/// Position of the record count in a batch.
const AT_COUNT: usize = 57;

thread_local! {
    static CODECS: RefCell<(Decompressor, Compressor)> = RefCell::default();
}

/// One partition.
pub(crate) struct Partition {
    file: File,
    /// `compression.type`, unless it is `producer`.
    codec: Option<Codec>,
    log: Mutex<Log>,
    grown: Condvar,
}

#[derive(Default)]
struct Log {
    end: End,
    /// Consumers read up to here.
    committed: End,
    /// Base offset and position of each batch.
    batches: Vec<(u32, u32)>,
    /// Number of threads that wait for a record.
    waiting: usize,
}

/// The end of a batch in a log.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct End {
    offset: i64,
    position: u64,
}

/// The part of the file that answers a fetch.
#[derive(Clone, Copy)]
pub(crate) struct Slice {
    pub(crate) position: u64,
    pub(crate) length: usize,
    pub(crate) end_offset: i64,
}

impl Partition {
    pub(crate) fn create(path: &Path, codec: Option<Codec>) -> io::Result<Partition> {
        let file = OpenOptions::new().read(true).write(true).create(true).truncate(true).open(path)?;
        Ok(Partition { file, codec, log: Mutex::default(), grown: Condvar::new() })
    }

    pub(crate) fn file(&self) -> &File {
        &self.file
    }

    /// Checks and writes one batch as the leader. Returns its base offset and its end. Without followers, it is
    /// committed at once.
    pub(crate) fn append(&self, batch: &mut [u8], is_alone: bool) -> io::Result<(i64, End)> {
        verify_crc(batch).map_err(io::Error::other)?;
        if batch[AT_CODEC] & 7 == 0 {
            return self.store(batch, is_alone);
        }

        CODECS.with_borrow_mut(|(decompressor, compressor)| {
            let records = decompressor.open(batch)?;
            match self.codec {
                Some(codec) => self.store(compressor.batch(batch, records, codec)?, is_alone),
                None => self.store(batch, is_alone),
            }
        })
    }

    fn store(&self, batch: &mut [u8], is_alone: bool) -> io::Result<(i64, End)> {
        patch_leader_epoch(batch, 0);
        let mut log = self.lock();
        let base = log.end.offset;
        patch_base_offset(batch, base);
        let end = self.write(&mut log, batch)?;
        if is_alone {
            self.publish(&mut log, end);
        }
        Ok((base, end))
    }

    /// Checks and writes one batch as a follower. The batches before it may still be on another connection.
    pub(crate) fn copy(&self, batch: &[u8]) -> io::Result<()> {
        verify_crc(batch).map_err(io::Error::other)?;
        let base = i64::from_be_bytes(*batch.first_chunk().ok_or(io::ErrorKind::InvalidData)?);
        let mut log = self.lock();
        while log.end.offset < base {
            log.waiting += 1;
            log = self.grown.wait(log).unwrap_or_else(PoisonError::into_inner);
            log.waiting -= 1;
        }
        let end = self.write(&mut log, batch)?;
        self.publish(&mut log, end);
        Ok(())
    }

    /// All followers have the log up to `end`.
    pub(crate) fn commit(&self, end: End) {
        self.publish(&mut self.lock(), end);
    }

    fn write(&self, log: &mut Log, batch: &[u8]) -> io::Result<End> {
        let count = batch.get(AT_COUNT..).and_then(<[u8]>::first_chunk).ok_or(io::ErrorKind::InvalidData)?;
        self.file.write_all_at(batch, log.end.position)?;
        log.batches.push((log.end.offset as u32, log.end.position as u32));
        log.end.position += batch.len() as u64;
        log.end.offset += i64::from(i32::from_be_bytes(*count));
        Ok(log.end)
    }

    fn publish(&self, log: &mut Log, end: End) {
        log.committed = log.committed.max(end);
        if log.waiting > 0 {
            self.grown.notify_all();
        }
    }

    /// Finds the records from the batch with `offset` on: at most `max_bytes`, but at least that batch. At the end of
    /// the log, waits up to `max_wait` for a record.
    pub(crate) fn read(&self, offset: i64, max_bytes: usize, max_wait: Duration) -> Slice {
        let mut log = self.lock();
        let deadline = Instant::now() + max_wait;
        while offset >= log.committed.offset {
            let left = deadline.saturating_duration_since(Instant::now());
            if left.is_zero() {
                return Slice {
                    position: log.committed.position,
                    length: 0,
                    end_offset: log.committed.offset,
                };
            }
            log.waiting += 1;
            log = self.grown.wait_timeout(log, left).unwrap_or_else(PoisonError::into_inner).0;
            log.waiting -= 1;
        }
        let after = log.batches.partition_point(|(base, _)| i64::from(*base) <= offset);
        let position = log.batches.get(after.wrapping_sub(1)).map_or(0, |(_, at)| u64::from(*at));
        let next = log.batches.get(after).map_or(log.committed.position, |(_, at)| u64::from(*at));
        let end = log.committed.position.min(position + max_bytes as u64).max(next);
        Slice { position, length: (end - position) as usize, end_offset: log.committed.offset }
    }

    fn lock(&self) -> MutexGuard<'_, Log> {
        self.log.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
