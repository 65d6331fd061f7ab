//! Iterates over the records of a log. Reading blocks, so it runs within [`read_blocking`].
//!
//! Invariants: transaction markers are skipped. Only one chunk of the log and one decompressed batch are in
//! memory at a time.

use std::ops::{ControlFlow, Range};
use std::sync::Arc;

use bytes::Bytes;
use protocol::batch::{BatchHeader, MAGIC, RawBatch, RecordRef, batches};
use protocol::compress::{LOG_RATIO, max_decompressed};
use serde::Serialize;
use tokio::sync::Semaphore;
use utoipa::ToSchema;

use crate::problem::Problem;

/// The first read of a walk is small, because most walks end soon. Each further one is twice as large.
const PIECE_BYTES: Range<usize> = 8 * 1024..1024 * 1024;

/// The state of a record's transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, ToSchema)]
#[serde(rename_all = "lowercase")]
pub enum RecordFate {
    /// The transaction was committed.
    Committed,
    /// The transaction was aborted.
    Aborted,
    /// The transaction is still open.
    Open,
}

/// The log of a partition's leader.
#[derive(Clone)]
pub struct Log {
    /// The log start offset.
    pub start: i64,
    /// The high watermark.
    pub end: i64,
    /// The way to its batches.
    pub reader: Arc<dyn ReadLog>,
}

/// Blocking access to a log. `None` means that it cannot be read.
pub trait ReadLog: Send + Sync {
    /// The batches from the one with `offset` on.
    fn read(&self, offset: i64, max_bytes: usize) -> Option<Piece>;

    /// The offset of the first record from this time on, or at least the end.
    fn offset_at(&self, timestamp: i64) -> Option<i64>;

    /// Whether each read is a request. Such logs are read sparingly for lags and counts.
    fn is_remote(&self) -> bool {
        false
    }

    /// Why a read has failed, if that is known.
    fn failure(&self) -> Option<Problem> {
        None
    }
}

/// The result of a read.
pub struct Piece {
    /// At least one whole batch, unless the log has no more.
    pub batches: Bytes,
    /// Records below this offset are deleted, though their batch may be there.
    pub log_start: i64,
    /// The last stable offset. It may be `None` if no transaction is open.
    pub last_stable: Option<i64>,
    /// What has become of a transactional batch.
    pub fate: Box<dyn Fn(&BatchHeader) -> RecordFate>,
}

/// A batch on the way.
pub struct Batch<'a> {
    /// Its header.
    pub header: BatchHeader,
    /// `None` outside of a transaction.
    pub fate: Option<RecordFate>,
    /// Whether `read_committed` consumers will get it, but must first wait for another transaction to end.
    pub(crate) is_held: bool,
    raw: RawBatch<'a>,
    log_start: i64,
}

impl Batch<'_> {
    /// Visits the records that are not deleted, with their offsets. Returns the decompressed size of the batch.
    pub fn each_record(&self, mut visit: impl FnMut(i64, &RecordRef<'_>)) -> Option<usize> {
        self.records_while(|offset, record| {
            visit(offset, record);
            true
        })
    }

    /// Like [`Self::each_record`], but stops when `visit` returns false.
    pub(crate) fn records_while(&self, mut visit: impl FnMut(i64, &RecordRef<'_>) -> bool) -> Option<usize> {
        if self.header.is_control() {
            return Some(self.raw.bytes.len());
        }
        let mut unpacked = Vec::new();
        let limit = max_decompressed(self.raw.bytes.len(), LOG_RATIO);
        for record in self.raw.open_records(limit, &mut unpacked).ok()? {
            let record = record.ok()?;
            let offset = self.header.base_offset.saturating_add(record.offset_delta.into());
            if offset >= self.log_start && !visit(offset, &record) {
                break;
            }
        }
        Some(unpacked.len().max(self.raw.bytes.len()))
    }

    /// The number of records from `offset` on. Mostly the header tells it.
    pub(crate) fn count_from(&self, offset: i64) -> Option<i64> {
        let (header, offset) = (&self.header, offset.max(self.log_start));
        let has_gaps = i64::from(header.records_count) != header.next_offset() - header.base_offset;
        match header.magic {
            _ if header.is_control() => Some(0),
            MAGIC if offset <= header.base_offset => Some(header.records_count.into()),
            MAGIC if !has_gaps => Some(header.next_offset() - offset),
            _ => {
                let mut count = 0;
                self.each_record(|at, _| count += i64::from(at >= offset)).map(|_| count)
            }
        }
    }
}

/// Visits the batches that contain any of these offsets. Returns `None` if the log cannot be read, or if
/// `visit` returns `None` because a batch cannot be read.
pub fn walk(
    log: &Log,
    offsets: Range<i64>,
    mut visit: impl FnMut(&Batch<'_>) -> Option<ControlFlow<()>>,
) -> Option<()> {
    let (mut next, mut piece_bytes) = (offsets.start, PIECE_BYTES.start);
    while next < offsets.end {
        let (piece, before) = (log.reader.read(next, piece_bytes)?, next);
        if piece.batches.is_empty() {
            break;
        }

        for raw in batches(&piece.batches) {
            let raw = raw.ok()?;
            let header = raw.header().ok()?;
            // The header of a wrapper has only its last offset.
            let is_behind = header.base_offset >= offsets.end && !header.is_wrapper();
            let fate = header.is_transactional().then(|| (piece.fate)(&header));
            let is_unstable = piece.last_stable.is_some_and(|stable| header.base_offset >= stable);
            let is_held = is_unstable && matches!(fate, None | Some(RecordFate::Committed));
            let batch = Batch { header, fate, is_held, raw, log_start: piece.log_start };
            if is_behind || visit(&batch)?.is_break() || header.next_offset() >= offsets.end {
                return Some(());
            }
            next = header.next_offset();
        }
        if next <= before {
            return None;
        }
        piece_bytes = PIECE_BYTES.end.min(2 * piece_bytes);
    }
    Some(())
}

/// The number of records, without those of aborted and open transactions.
pub fn count_committed(log: &Log) -> Option<i64> {
    let mut count = 0;
    walk(log, log.start..log.end, |batch| {
        if matches!(batch.fate, None | Some(RecordFate::Committed)) {
            count += batch.count_from(log.start)?;
        }
        Some(ControlFlow::Continue(()))
    })?;
    Some(count)
}

/// Whether a consumer at `offset` has a record before it that is not aborted.
pub fn has_records_from(log: &Log, offset: i64) -> Option<bool> {
    let mut is_found = false;
    walk(log, offset..log.end, |batch| {
        is_found = batch.fate != Some(RecordFate::Aborted) && batch.count_from(offset)? > 0;
        Some(if is_found { ControlFlow::Break(()) } else { ControlFlow::Continue(()) })
    })?;
    Some(is_found)
}

/// Runs work that reads logs, so that the runtime goes on meanwhile. Work that has begun goes on if its caller leaves, so only a
/// few run at a time. Each may hold a decompressed batch of 64 MiB.
pub async fn read_blocking<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<T, Problem> {
    static PERMITS: Semaphore = Semaphore::const_new(2);
    let permit = PERMITS.acquire().await;
    let work = move || {
        let _permit = permit;
        work()
    };
    tokio::task::spawn_blocking(work).await.map_err(|error| Problem::new(500, error.to_string()))
}
