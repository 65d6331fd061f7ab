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

use client::TopicPartition;
use protocol::batch::RecordRef;
use registry::Style;
use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};

use super::decoded::{Decoding, RecordSchemas};
use super::record::RecordView;
use super::topics::check_partition;
use crate::log::{Batch, Log, read_blocking, walk};
use crate::problem::Problem;
use crate::source::Source;

/// The usual and the largest value of `limit`, and of `maxBytes`.
const LIMITS: [usize; 2] = [100, 1_000];
const SHOWN_BYTES: [usize; 2] = [16 * 1024, 1024 * 1024];
/// The longest text of a search.
const SEARCH_BYTES: usize = 256;
/// A page ends when its records show so many bytes, or when so many were read for it.
const PAGE_BYTES: usize = 8 * 1024 * 1024;
const WORK_BYTES: usize = 64 * 1024 * 1024;
/// What one step in a partition should read. A step back is given up at eight times as much.
const STEP_BYTES: usize = 256 * 1024;
/// The length of a control character in JSON, such as `\u0000`.
const ESCAPE_BYTES: usize = 6;

/// Selects records. Use at most one of `before`, `after`, `offset` and `time`; the default is the newest records.
#[derive(Clone, Debug, Default, Deserialize, IntoParams)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub struct RecordQuery {
    /// The name of the topic.
    pub topic: String,
    /// Reads only this partition.
    pub partition: Option<i32>,
    /// The maximum number of records, from 1 to 1,000. Defaults to 100.
    pub limit: Option<usize>,
    /// Reads the page before this cursor, taken from `older` in a previous response.
    pub before: Option<String>,
    /// Reads the page after this cursor, taken from `newer` in a previous response.
    pub after: Option<String>,
    /// Reads each partition starting at this offset.
    pub offset: Option<i64>,
    /// Reads starting at this timestamp, in milliseconds since the Unix epoch.
    pub time: Option<i64>,
    /// Returns only records whose key, value or headers contain this text (case-sensitive).
    pub search: Option<String>,
    /// Truncates keys, values and headers to this many bytes, up to 1,048,576. Defaults to 16,384.
    pub max_bytes: Option<usize>,
}

/// The response to `GET /v1/topics/{topic}/records`.
#[derive(Clone, Debug, Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct RecordPage {
    /// The records, oldest first. Each partition is in offset order, and partitions are merged by timestamp.
    pub records: Vec<RecordView>,
    /// Pass this cursor as `before` to get the previous page. Null if there are no older records.
    pub older: Option<String>,
    /// Pass this cursor as `after` to get the next page or to poll for new records.
    pub newer: String,
    /// Whether the log continues after `newer`.
    pub has_newer: bool,
    /// Whether a scan or size limit ended the page before it had `limit` records. Use the cursor to continue.
    pub stopped_early: bool,
    /// The partitions that were skipped because their leader is not running or their log is unreadable.
    pub unavailable: Vec<i32>,
}

/// The response to `GET /v1/topics/{topic}/decoded-records`.
#[derive(Serialize, ToSchema)]
pub struct DecodedPage {
    /// The records. A key or value that has a schema is JSON.
    pub page: RecordPage,
    /// An entry for each of those records that names a known schema.
    schemas: Vec<RecordSchemas>,
}

/// What a [`RecordQuery`] does not say.
#[derive(Default)]
pub struct ReadOptions {
    /// How to show keys and values that have a schema. `None` leaves their bytes.
    pub style: Option<Style>,
    /// Selects the records whose value is JSON, and has this text in the field with this path.
    pub field: Option<(String, String)>,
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
}

/// What all partitions have in common.
struct Search {
    is_forward: bool,
    limit: usize,
    max_bytes: usize,
    text: Option<String>,
    field: Option<(String, String)>,
    decoding: Option<Decoding>,
}

/// The key, the value, and the keys and values of the headers.
fn parts<'a>(record: &RecordRef<'a>) -> impl Iterator<Item = &'a [u8]> {
    let headers = record.headers.flat_map(|header| [Some(header.key), header.value]);
    [record.key, record.value].into_iter().chain(headers).flatten()
}

impl Search {
    fn hit(&self, batch: &Batch<'_>, offset: i64, record: &RecordRef<'_>) -> Option<Hit> {
        let decoded = self.decoding.as_ref().map(|decoding| decoding.texts(record)).unwrap_or_default();
        let has_text = self.text.as_deref().is_none_or(|text| {
            decoded.iter().flatten().any(|json| json.contains(text))
                || parts(record).any(|part| part.utf8_chunks().any(|chunk| chunk.valid().contains(text)))
        });
        let has_field = |(path, expected): &(String, String)| {
            let value = decoded[1].as_deref().or_else(|| str::from_utf8(record.value?).ok());
            value.is_some_and(|json| registry::has_field(json, path, expected))
        };

        (has_text && self.field.as_ref().is_none_or(has_field)).then(|| Hit {
            timestamp: batch.header.timestamp_of(record),
            offset,
            bytes: self.shown_bytes(record)
                + decoded.iter().flatten().map(|json| 2 * json.len().min(self.max_bytes)).sum::<usize>(),
        })
    }

    /// Estimates the size of a record in the response. Escapes are counted only if such records could fill the page.
    fn shown_bytes(&self, record: &RecordRef<'_>) -> usize {
        let bytes = record.size.min(3 * self.max_bytes);
        if bytes * ESCAPE_BYTES <= PAGE_BYTES / self.limit {
            return bytes;
        }
        let escapes = |part: &[u8]| part.iter().take(self.max_bytes).filter(|byte| **byte < b' ').count();
        bytes + (ESCAPE_BYTES - 1) * parts(record).map(escapes).sum::<usize>().min(bytes)
    }

    /// Chooses the records of the page. Returns them in the order of the page, and whether a limit has ended it early.
    fn merge(&self, readers: &mut [Reader]) -> (Vec<(i32, i64)>, bool) {
        let (mut order, mut shown, mut work, mut has_moved) = (Vec::new(), 0, 0, false);
        // The next record of each reader in page order, and the readers whose next record is not yet among
        // them.
        let (mut heads, mut pending) = (BTreeSet::new(), VecDeque::from_iter(0..readers.len()));
        while order.len() < self.limit && shown < PAGE_BYTES {
            // Partitions take turns, so that a search goes equally far in all.
            while let Some(index) = pending.pop_front() {
                let reader = &mut readers[index];
                if let Some(hit) = reader.hits.front() {
                    heads.insert((hit.timestamp, hit.offset, index));
                } else if !reader.is_done(self) && (work < WORK_BYTES || !has_moved) {
                    let before = reader.reached;
                    let read =
                        if self.is_forward { reader.step_forward(self) } else { reader.step_back(self) };
                    reader.has_failed = read.is_none();
                    reader.lookahead = self.limit.min(4 * reader.lookahead);
                    work += read.unwrap_or(0) + self.decoding.as_ref().map_or(0, Decoding::take_work);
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
        let has_stopped_early = has_more && order.len() < self.limit;
        (order, has_stopped_early)
    }
}

impl Reader {
    fn is_done(&self, search: &Search) -> bool {
        self.has_failed || self.reached == if search.is_forward { self.log.end } else { self.log.start }
    }

    /// Both steps return how many bytes they have read.
    fn step_forward(&mut self, search: &Search) -> Option<usize> {
        let (from, mut to, mut work, mut hits) = (self.reached, self.log.end, 0, VecDeque::new());
        walk(&self.log, from..to, |batch| {
            work += batch.records_while(|offset, record| {
                if offset >= from {
                    hits.extend(search.hit(batch, offset, record));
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

    fn step_back(&mut self, search: &Search) -> Option<usize> {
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
                    search.hit(batch, offset, record).into_iter().for_each(|hit| hits.push_front(hit));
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
    fn cursors(&self, search: &Search) -> [i64; 2] {
        let next = self.hits.front().map(|hit| hit.offset);
        match search.is_forward {
            true => [self.began, next.unwrap_or(self.reached)],
            false => [next.map_or(self.reached, |offset| offset + 1), self.began],
        }
    }

    /// Reads the chosen records. Those that were deleted meanwhile are missing.
    fn show(&mut self, search: &Search, views: &mut BTreeMap<(i32, i64), RecordView>) -> Option<()> {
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
                        let content = match &search.decoding {
                            Some(decoding) => decoding.view((partition, offset), record, search.max_bytes),
                            None => RecordView::of(record, search.max_bytes),
                        };
                        let view = RecordView { partition, offset, timestamp, transaction, ..content };
                        views.insert((partition, offset), view);
                    }
                    Some(&offset) < self.chosen.last()
                })?;
                Some(ControlFlow::Break(()))
            })?;
        }
        Some(())
    }
}

impl RecordQuery {
    fn search(&self) -> Result<Search, Problem> {
        let forward = [self.after.is_some(), self.offset.is_some(), self.time.is_some()];
        let forward_count = forward.into_iter().filter(|is_set| *is_set).count();
        if forward_count + usize::from(self.before.is_some()) > 1 {
            return Err(Problem::new(400, "only one of before, after, offset and time can be given"));
        }
        if self.search.as_ref().is_some_and(|text| text.len() > SEARCH_BYTES) {
            return Err(Problem::invalid("search", format!("search must not exceed {SEARCH_BYTES} bytes")));
        }
        let bounded =
            |field, requested: Option<usize>, [usual, most]: [usize; 2]| match requested.unwrap_or(usual) {
                value if (1..=most).contains(&value) => Ok(value),
                _ => Err(Problem::invalid(field, format!("{field} must be between 1 and {most}"))),
            };
        Ok(Search {
            is_forward: forward_count > 0,
            limit: bounded("limit", self.limit, LIMITS)?,
            max_bytes: bounded("maxBytes", self.max_bytes, SHOWN_BYTES)?,
            text: self.search.clone().filter(|text| !text.is_empty()),
            field: None,
            decoding: None,
        })
    }

    /// A cursor is the offsets of the partitions, with dots between them. An offset that is not known is left out.
    fn cursor(&self, partitions: usize) -> Result<Vec<Option<i64>>, Problem> {
        let (field, text) = match (&self.before, &self.after) {
            (Some(text), _) => ("before", text),
            (_, Some(text)) => ("after", text),
            _ => return Ok(vec![None; partitions]),
        };
        let offsets = text.split('.').map(|part| (!part.is_empty()).then(|| part.parse()).transpose());
        match offsets.collect::<Result<Vec<Option<i64>>, _>>() {
            Ok(mut cursor) if cursor.len() <= partitions => {
                cursor.resize(partitions, None);
                Ok(cursor)
            }
            _ => Err(Problem::invalid(
                field,
                "invalid cursor; use older or newer from a previous response for this topic",
            )),
        }
    }

    /// `logs` and `cursor` have an entry for each partition.
    fn page(&self, search: &Search, logs: Vec<Option<Log>>, cursor: Vec<Option<i64>>) -> RecordPage {
        let (mut readers, mut unavailable) = (Vec::new(), Vec::new());
        let lookahead = search.limit / logs.iter().flatten().count().max(1) + 1;
        for ((partition, log), known) in (0..).zip(logs).zip(&cursor) {
            if self.partition.is_some_and(|requested| requested != partition) {
                continue;
            }
            let reader = log.and_then(|log| {
                let usual = if search.is_forward { log.start } else { log.end };
                let began = self
                    .time
                    .map_or(known.or(self.offset).or(Some(usual)), |time| log.reader.offset_at(time))?;
                let began = began.min(log.end).max(log.start);
                let (hits, chosen) = Default::default();
                Some(Reader {
                    partition,
                    log,
                    began,
                    reached: began,
                    hits,
                    chosen,
                    lookahead,
                    stride: lookahead.min(16) as i64,
                    has_failed: false,
                })
            });
            match reader {
                Some(reader) => readers.push(reader),
                None => unavailable.push(partition),
            }
        }
        let (order, stopped_early) = search.merge(&mut readers);
        let (mut older, mut newer, mut views) = (cursor.clone(), cursor, BTreeMap::new());
        let (mut has_older, mut has_newer) = (false, false);
        for reader in &mut readers {
            if reader.show(search, &mut views).is_none() || reader.has_failed {
                unavailable.push(reader.partition);
            }
            let [before, after] = reader.cursors(search);
            (older[reader.partition as usize], newer[reader.partition as usize]) =
                (Some(before), Some(after));
            has_older |= before > reader.log.start && !reader.has_failed;
            has_newer |= after < reader.log.end && !reader.has_failed;
        }
        let text = |cursor: Vec<Option<i64>>| {
            let offsets =
                cursor.into_iter().map(|offset| offset.map(|at| at.to_string()).unwrap_or_default());
            offsets.collect::<Vec<_>>().join(".")
        };
        let records = order.iter().filter_map(|position| views.remove(position)).collect();
        let (older, newer) = (has_older.then(|| text(older)), text(newer));
        RecordPage { records, older, newer, has_newer, stopped_early, unavailable }
    }
}

/// Reads records of a topic, up to the high watermarks.
pub async fn read(
    source: &dyn Source,
    query: RecordQuery,
    options: ReadOptions,
) -> Result<DecodedPage, Problem> {
    let mut search = Search { field: options.field, ..query.search()? };
    if let Some(style) = options.style {
        search.decoding = Some(Decoding::new(source.decoder(style).await));
    }

    let mut topic = source.find_topic(&query.topic).await?;
    let count = topic.partitions.len();
    if let Some(requested) = query.partition {
        check_partition(&topic.name, count, requested)?;
        topic.partitions.retain(|partition| partition.index == requested);
    }
    let cursor = query.cursor(count)?;

    let logs = source.logs(&[topic]).await;
    read_blocking(move || {
        let in_order =
            (0..).take(count).map(|index| logs.get(&TopicPartition::new(&query.topic, index)).cloned());
        let page = query.page(&search, in_order.collect(), cursor);

        // A missing permission concerns the whole topic, and is no outage.
        match logs.values().filter_map(|log| log.reader.failure()).find(|failure| failure.status == 403) {
            Some(denied) => Err(denied),
            None => Ok(DecodedPage {
                page,
                schemas: search.decoding.map(Decoding::into_schemas).unwrap_or_default(),
            }),
        }
    })
    .await?
}
