//! Reads the records of a topic, for the control API and for the dashboard.
//!
//! [`paging`] walks through the partitions. A [`Lens`] decides which records match, and in which form they
//! are returned: as they are stored for the control API, or [as text](shown) for the dashboard.

mod datum;
mod filter;
mod json_text;
mod paging;
pub(crate) mod shown;

use client::TopicPartition;
use protocol::batch::RecordRef;
use registry::Style;
use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};

use self::datum::SHOWN_BYTES_MAX;
use self::paging::{Judgement, Lens, Page, PageLimits, Position, Search};
use super::decoded::{Decoding, RecordSchemas};
use super::record::{RecordView, parts};
use super::topics::check_partition;
use crate::log::{Log, read_blocking};
use crate::problem::Problem;
use crate::source::Source;

/// The usual and the largest value of `limit`, and of `maxBytes`.
const LIMITS: [usize; 2] = [100, 1_000];
const SHOWN_BYTES: [usize; 2] = [16 * 1024, SHOWN_BYTES_MAX];
/// The longest text of a search.
const SEARCH_BYTES: usize = 256;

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

/// Searches and returns records as they are stored, or with JSON in place of the bytes that have a schema.
struct StoredLens {
    text: Option<String>,
    decoding: Option<Decoding>,
}

impl Lens for StoredLens {
    type View = RecordView;

    fn judge(&self, record: &RecordRef<'_>, limits: PageLimits) -> Judgement {
        let decoded = self.decoding.as_ref().map(|decoding| decoding.texts(record)).unwrap_or_default();
        let has_text = self.text.as_deref().is_none_or(|text| {
            decoded.iter().flatten().any(|json| json.contains(text))
                || parts(record).any(|part| part.utf8_chunks().any(|chunk| chunk.valid().contains(text)))
        });

        let json_bytes = decoded.iter().flatten().map(|json| 2 * json.len().min(limits.max_bytes));
        let bytes = has_text.then(|| limits.stored_bytes(record) + json_bytes.sum::<usize>());
        Judgement { bytes, undecoded: None }
    }

    fn view(&self, position: Position, record: &RecordRef<'_>, max_bytes: usize) -> RecordView {
        position.of(match &self.decoding {
            Some(decoding) => decoding.view((position.partition, position.offset), record, max_bytes),
            None => RecordView::of(record, max_bytes),
        })
    }

    fn take_work(&self) -> usize {
        self.decoding.as_ref().map_or(0, Decoding::take_work)
    }
}

impl RecordQuery {
    fn search<L>(&self, lens: L) -> Result<Search<L>, Problem> {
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
        let records = bounded("limit", self.limit, LIMITS)?;
        let limits = PageLimits { records, max_bytes: bounded("maxBytes", self.max_bytes, SHOWN_BYTES)? };
        Ok(Search { is_forward: forward_count > 0, limits, lens })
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

    /// Returns the offset at which to begin in a log. `known` is its offset in the cursor.
    fn start_in(&self, log: &Log, known: Option<i64>, is_forward: bool) -> Option<i64> {
        match self.time {
            Some(time) => log.reader.offset_at(time),
            None => Some(known.or(self.offset).unwrap_or(if is_forward { log.start } else { log.end })),
        }
    }
}

/// Reads records of a topic, up to the high watermarks. With a `style`, keys and values that have a schema
/// are returned as JSON.
pub async fn read(
    source: &dyn Source,
    query: RecordQuery,
    style: Option<Style>,
) -> Result<DecodedPage, Problem> {
    let decoding = match style {
        Some(style) => Some(Decoding::new(source.decoder(style).await, &query.topic)),
        None => None,
    };
    let lens = StoredLens { text: query.search.clone().filter(|text| !text.is_empty()), decoding };

    let (page, lens) = read_page(source, query, lens).await?;
    let Page { records, older, newer, has_newer, stopped_early, unavailable, .. } = page;
    Ok(DecodedPage {
        page: RecordPage { records, older, newer, has_newer, stopped_early, unavailable },
        schemas: lens.decoding.map(Decoding::into_schemas).unwrap_or_default(),
    })
}

async fn read_page<L: Lens>(
    source: &dyn Source,
    query: RecordQuery,
    lens: L,
) -> Result<(Page<L::View>, L), Problem> {
    let search = query.search(lens)?;
    let mut topic = source.find_topic(&query.topic).await?;
    let count = topic.partitions.len();
    if let Some(requested) = query.partition {
        check_partition(&topic.name, count, requested)?;
        topic.partitions.retain(|partition| partition.index == requested);
    }
    let cursor = query.cursor(count)?;

    let logs = source.logs(&[topic]).await;
    read_blocking(move || {
        let selected =
            (0..).zip(&cursor).filter(|(index, _)| query.partition.is_none_or(|one| one == *index));
        let starts = selected.map(|(index, known)| {
            let log = logs.get(&TopicPartition::new(&query.topic, index));
            (index, log.and_then(|log| Some((log.clone(), query.start_in(log, *known, search.is_forward)?))))
        });
        let page = search.page(starts.collect(), cursor.clone());

        // A missing permission concerns the whole topic, and is no outage.
        match logs.values().filter_map(|log| log.reader.failure()).find(|failure| failure.status == 403) {
            Some(denied) => Err(denied),
            None => Ok((page, search.lens)),
        }
    })
    .await?
}
