//! Finds a page of records in all partitions of a topic.
//!
//! A cursor has one offset for each partition, so a walk by cursors shows each record once. First the
//! partitions are merged by the timestamps of their records. Only the records of the page are then read for
//! their content.
//!
//! Each partition first reads ahead only its share of the page, and more as its records are chosen. So the
//! cost of a page grows with the sum of its records and the partitions, not with their product.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ops::ControlFlow;

use protocol::batch::RecordRef;
use serde::Serialize;
use transfer::record::Place;

use crate::log::{Batch, Log, RecordFate, walk};
use crate::views::record::{RecordView, parts};

/// A page ends when its records show so many bytes, or when so many were read for it.
const PAGE_BYTES: usize = 8 * 1024 * 1024;
const WORK_BYTES: usize = 64 * 1024 * 1024;
/// What one step in a partition should read. A step back is given up at eight times as much.
const STEP_BYTES: usize = 256 * 1024;
/// The length of a control character in JSON, such as `\u0000`.
const ESCAPE_BYTES: usize = 6;

/// Decides which records come into a page, and in which form.
pub(super) trait Lens: Send + 'static {
    type View: Send + 'static;

    fn judge(&self, record: &RecordRef<'_>, limits: PageLimits) -> Judgement;

    /// Called for each record of the page.
    fn view(&self, position: Position, record: &RecordRef<'_>, max_bytes: usize) -> Self::View;

    /// Returns how many bytes the lens has decoded since the last call.
    fn take_work(&self) -> usize;
}

/// What a [`Lens`] says about a record.
pub(super) struct Judgement {
    /// About how large the record is in the response. `None` if it does not match.
    pub(super) bytes: Option<usize>,
    /// Why the record could not be decoded.
    pub(super) undecoded: Option<String>,
}

/// How many records a page has, and how many bytes of each key and value.
#[derive(Clone, Copy)]
pub(super) struct PageLimits {
    pub(super) records: usize,
    pub(super) max_bytes: usize,
}

impl PageLimits {
    /// Estimates the size of a [`RecordView`]. Escapes are counted only if such records could fill the page.
    pub(super) fn stored_bytes(self, record: &RecordRef<'_>) -> usize {
        let bytes = record.size.min(3 * self.max_bytes);
        if bytes * ESCAPE_BYTES <= PAGE_BYTES / self.records {
            return bytes;
        }
        let escapes = |part: &[u8]| part.iter().take(self.max_bytes).filter(|byte| **byte < b' ').count();
        bytes + (ESCAPE_BYTES - 1) * parts(record).map(escapes).sum::<usize>().min(bytes)
    }
}

/// What the log says about a record, beside its content.
#[derive(Clone, Copy)]
pub(super) struct Position {
    pub(super) partition: i32,
    pub(super) offset: i64,
    timestamp: i64,
    transaction: Option<RecordFate>,
    pub(super) is_held: bool,
}

impl Position {
    pub(super) fn place(self) -> Place {
        let Self { partition, offset, timestamp, transaction, .. } = self;
        let transaction = transaction.map(|fate| match fate {
            RecordFate::Committed => "committed",
            RecordFate::Aborted => "aborted",
            RecordFate::Open => "open",
        });
        Place { partition, offset, timestamp, transaction }
    }

    pub(super) fn of(self, content: RecordView) -> RecordView {
        let Self { partition, offset, timestamp, transaction, .. } = self;
        RecordView { partition, offset, timestamp, transaction, ..content }
    }
}

/// A [`RecordPage`](super::RecordPage) with any form of records, and with what it could not cover.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Page<V> {
    pub(super) records: Vec<V>,
    pub(super) older: Option<String>,
    pub(super) newer: String,
    pub(super) has_newer: bool,
    pub(super) stopped_early: bool,
    pub(super) unavailable: Vec<i32>,
    /// How many records between the two cursors could not be decoded, whether they match or not.
    undecoded: usize,
    /// The reason for one of those.
    why_undecoded: Option<String>,
}

/// A record that may come into the page.
#[derive(Clone, Copy)]
struct Hit {
    timestamp: i64,
    offset: i64,
    /// How much of it would be shown.
    bytes: usize,
}

/// One partition on the way back or forward.
struct Reader {
    partition: i32,
    log: Log,
    began: i64,
    /// All records between `began` and here are in `chosen` or `hits`, unless the search leaves them out.
    reached: i64,
    /// The next one is in front.
    hits: VecDeque<Hit>,
    chosen: Vec<i64>,
    /// The most hits that the next step collects.
    lookahead: usize,
    /// The number of offsets of the next step back. A log can only be read forward.
    stride: i64,
    has_failed: bool,
    undecoded: Undecoded,
}

/// The records of a partition that could not be decoded.
#[derive(Default)]
struct Undecoded {
    /// Their number in the earlier steps.
    passed: usize,
    /// Their offsets in the latest step, which may reach beyond the page.
    latest: Vec<i64>,
    reason: Option<String>,
}

impl Undecoded {
    /// Counts those of the latest step that lie between two offsets, and forgets the others.
    fn pass(&mut self, one: i64, other: i64) {
        let covered = one.min(other)..one.max(other);
        self.passed += self.latest.drain(..).filter(|offset| covered.contains(offset)).count();
    }
}

/// What all partitions have in common.
pub(super) struct Search<L> {
    pub(super) is_forward: bool,
    pub(super) limits: PageLimits,
    pub(super) lens: L,
}

impl<L: Lens> Search<L> {
    fn hit(
        &self,
        batch: &Batch<'_>,
        offset: i64,
        record: &RecordRef<'_>,
        undecoded: &mut Undecoded,
    ) -> Option<Hit> {
        let judgement = self.lens.judge(record, self.limits);
        if let Some(why) = judgement.undecoded {
            undecoded.latest.push(offset);
            undecoded.reason.get_or_insert(why);
        }
        Some(Hit { timestamp: batch.header.timestamp_of(record), offset, bytes: judgement.bytes? })
    }

    /// `logs` has the selected partitions, each with the offset to begin at, or `None` if it is unavailable.
    /// `cursor` has an entry for each partition of the topic.
    pub(super) fn page(
        &self,
        logs: Vec<(i32, Option<(Log, i64)>)>,
        cursor: Vec<Option<i64>>,
    ) -> Page<L::View> {
        let (mut readers, mut unavailable) = (Vec::new(), Vec::new());
        let lookahead = self.limits.records / logs.iter().filter(|(_, log)| log.is_some()).count().max(1) + 1;
        for (partition, log) in logs {
            match log {
                Some((log, began)) => readers.push(Reader::new(partition, log, began, lookahead)),
                None => unavailable.push(partition),
            }
        }

        let (order, stopped_early) = self.merge(&mut readers);

        let (mut older, mut newer, mut views) = (cursor.clone(), cursor, BTreeMap::new());
        let (mut has_older, mut has_newer) = (false, false);
        for reader in &mut readers {
            if reader.show(self, &mut views).is_none() || reader.has_failed {
                unavailable.push(reader.partition);
            }
            let [before, after] = reader.cursors(self);
            (older[reader.partition as usize], newer[reader.partition as usize]) =
                (Some(before), Some(after));
            has_older |= before > reader.log.start && !reader.has_failed;
            has_newer |= after < reader.log.end && !reader.has_failed;
            reader.undecoded.pass(before, after);
        }

        let text = |cursor: Vec<Option<i64>>| {
            let offsets =
                cursor.into_iter().map(|offset| offset.map(|at| at.to_string()).unwrap_or_default());
            offsets.collect::<Vec<_>>().join(".")
        };
        let undecoded =
            readers.iter().map(|reader| &reader.undecoded).filter(|undecoded| undecoded.passed > 0);
        Page {
            records: order.iter().filter_map(|position| views.remove(position)).collect(),
            older: has_older.then(|| text(older)),
            newer: text(newer),
            has_newer,
            stopped_early,
            unavailable,
            undecoded: undecoded.clone().map(|undecoded| undecoded.passed).sum(),
            why_undecoded: undecoded.into_iter().find_map(|undecoded| undecoded.reason.clone()),
        }
    }

    /// Chooses the records of the page. Returns them in the order of the page, and whether a limit has ended it early.
    fn merge(&self, readers: &mut [Reader]) -> (Vec<(i32, i64)>, bool) {
        let (mut order, mut shown, mut work, mut has_moved) = (Vec::new(), 0, 0, false);
        // The next record of each reader in page order, and the readers whose next record is not yet among
        // them.
        let (mut heads, mut pending) = (BTreeSet::new(), VecDeque::from_iter(0..readers.len()));
        while order.len() < self.limits.records && shown < PAGE_BYTES {
            // Partitions take turns, so that a search goes equally far in all.
            while let Some(index) = pending.pop_front() {
                let reader = &mut readers[index];
                if let Some(hit) = reader.hits.front() {
                    heads.insert((hit.timestamp, hit.offset, index));
                } else if !reader.is_done(self) && (work < WORK_BYTES || !has_moved) {
                    let before = reader.reached;
                    reader.undecoded.pass(reader.began, before);
                    let read =
                        if self.is_forward { reader.step_forward(self) } else { reader.step_back(self) };
                    reader.has_failed = read.is_none();
                    reader.lookahead = self.limits.records.min(4 * reader.lookahead);
                    work += read.unwrap_or(0) + self.lens.take_work();
                    has_moved |= reader.reached != before;
                    pending.push_back(index);
                }
            }
            let next = if self.is_forward { heads.pop_first() } else { heads.pop_last() };
            let Some((_, _, index)) = next else { break };
            let reader = &mut readers[index];
            let Some(hit) = reader.hits.pop_front() else { break };
            pending.push_back(index);
            reader.chosen.push(hit.offset);
            order.push((reader.partition, hit.offset));
            shown += hit.bytes;
        }
        if !self.is_forward {
            order.reverse();
        }
        let has_more = readers.iter().any(|reader| !reader.hits.is_empty() || !reader.is_done(self));
        let has_stopped_early = has_more && order.len() < self.limits.records;
        (order, has_stopped_early)
    }
}

impl Reader {
    fn new(partition: i32, log: Log, began: i64, lookahead: usize) -> Self {
        let began = began.min(log.end).max(log.start);
        let (hits, chosen, undecoded) = Default::default();
        let stride = lookahead.min(16) as i64;
        Self {
            partition,
            log,
            began,
            reached: began,
            hits,
            chosen,
            lookahead,
            stride,
            has_failed: false,
            undecoded,
        }
    }

    fn is_done(&self, search: &Search<impl Lens>) -> bool {
        self.has_failed || self.reached == if search.is_forward { self.log.end } else { self.log.start }
    }

    /// Both steps return how many bytes they have read.
    fn step_forward(&mut self, search: &Search<impl Lens>) -> Option<usize> {
        let (from, mut to, mut work, mut hits) = (self.reached, self.log.end, 0, VecDeque::new());
        walk(&self.log, from..to, |batch| {
            work += batch.records_while(|offset, record| {
                if offset >= from {
                    hits.extend(search.hit(batch, offset, record, &mut self.undecoded));
                }
                hits.len() < self.lookahead
            })?;
            to = match hits.back() {
                Some(last) if hits.len() == self.lookahead => last.offset + 1,
                _ if work >= STEP_BYTES => batch.header.next_offset().min(to),
                _ => return Some(ControlFlow::Continue(())),
            };
            Some(ControlFlow::Break(()))
        })?;
        (self.reached, self.hits) = (to, hits);
        Some(work)
    }

    fn step_back(&mut self, search: &Search<impl Lens>) -> Option<usize> {
        let (to, mut work, mut hits) = (self.reached, 0, VecDeque::new());
        let mut from = (to - self.stride).max(self.log.start);
        let mut given_up_at = None;
        walk(&self.log, from..to, |batch| {
            if work >= 8 * STEP_BYTES {
                given_up_at = Some(batch.header.base_offset);
                return Some(ControlFlow::Break(()));
            }
            // The whole first batch counts, so that no later step must unpack it again.
            work += batch.each_record(|offset, record| {
                if (self.log.start..to).contains(&offset) {
                    from = from.min(offset);
                    search
                        .hit(batch, offset, record, &mut self.undecoded)
                        .into_iter()
                        .for_each(|hit| hits.push_front(hit));
                    hits.truncate(self.lookahead);
                }
            })?;
            Some(ControlFlow::Continue(()))
        })?;
        if let Some(offset) = given_up_at {
            self.stride = ((to - offset) / 4).max(1);
            return Some(work);
        }
        self.stride =
            if work < STEP_BYTES { self.stride.saturating_mul(2) } else { (self.stride / 2).max(1) };
        self.reached =
            hits.back().filter(|_| hits.len() == self.lookahead).map_or(from, |oldest| oldest.offset);
        self.hits = hits;
        Some(work)
    }

    /// The offsets before and after this partition's part of the page.
    fn cursors(&self, search: &Search<impl Lens>) -> [i64; 2] {
        let next = self.hits.front().map(|hit| hit.offset);
        match search.is_forward {
            true => [self.began, next.unwrap_or(self.reached)],
            false => [next.map_or(self.reached, |offset| offset + 1), self.began],
        }
    }

    /// Reads the chosen records. Those that were deleted meanwhile are missing.
    fn show<L: Lens>(&mut self, search: &Search<L>, views: &mut BTreeMap<(i32, i64), L::View>) -> Option<()> {
        self.chosen.sort_unstable();
        let (partition, mut next) = (self.partition, 0);
        for &chosen_offset in &self.chosen {
            if chosen_offset < next {
                continue;
            }
            walk(&self.log, chosen_offset..chosen_offset + 1, |batch| {
                next = batch.header.next_offset();
                batch.records_while(|offset, record| {
                    if self.chosen.binary_search(&offset).is_ok() {
                        let (timestamp, transaction) = (batch.header.timestamp_of(record), batch.fate);
                        let position =
                            Position { partition, offset, timestamp, transaction, is_held: batch.is_held };
                        views.insert(
                            (partition, offset),
                            search.lens.view(position, record, search.limits.max_bytes),
                        );
                    }
                    Some(&offset) < self.chosen.last()
                })?;
                Some(ControlFlow::Break(()))
            })?;
        }
        Some(())
    }
}
