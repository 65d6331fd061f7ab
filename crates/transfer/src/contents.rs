//! The first pass over a file of records. It checks each line, and keeps what the plan must know.

use std::collections::BTreeMap;
use std::time::Duration;

use client::Codec;
use protocol::batch::{BatchBuilder, HEADER_SIZE};

use crate::lines::{Description, Group, Line, Lines};
use crate::record::{Content, Encoder};
use crate::schemas::Schema;
use crate::topics::{Outline, Topic};
use crate::{Error, Result};

/// A value, and the first line that has it.
type Found<T> = Option<(T, u64)>;

/// What a file holds.
#[derive(Default)]
pub(crate) struct Contents {
    /// The topic that it was exported from.
    pub(crate) topic: Option<Topic>,
    pub(crate) groups: Vec<Group>,
    pub(crate) schemas: Vec<Schema>,
    pub(crate) records: u64,
    pub(crate) highest_partition: Found<i32>,
    oldest: Found<i64>,
    newest: Found<i64>,
    keyless_line: Option<u64>,
    /// Whether the partition of any record depends on its key.
    pub(crate) needs_partitioner: bool,
    /// About how many bytes each partition gets, or all together for the records that name none.
    bytes: BTreeMap<Option<i32>, i64>,
    /// The size of the largest record in a batch of its own.
    pub(crate) largest: usize,
}

/// Keeps the value if it is better than the one so far.
fn keep<T: Copy>(found: &mut Found<T>, value: Option<T>, line: u64, is_better: impl Fn(&T, &T) -> bool) {
    if let Some(value) = value.filter(|value| found.is_none_or(|(known, _)| is_better(value, &known))) {
        *found = Some((value, line));
    }
}

impl Contents {
    /// Reads the whole file. The schema ids that `encoder` writes meanwhile are meaningless.
    pub(crate) async fn read(lines: &mut Lines, encoder: &mut Encoder<'_>) -> Result<Self> {
        let mut contents = Self::default();
        let mut has_ended = false;
        lines.rewind()?;
        while let Some(line) = lines.next()? {
            if has_ended {
                return Err(lines.error("it follows the last line of an export"));
            }
            match line {
                Line::Record(record) => {
                    let content = encoder.content(&record).await.map_err(|why| lines.error(why))?;
                    contents.add(&content, lines.number);
                }
                Line::Description(description) => {
                    has_ended = matches!(*description, Description::End { .. });
                    contents.describe(*description, encoder).map_err(|why| lines.error(why))?;
                }
            }
        }

        if contents.topic.is_some() && !has_ended {
            return Err(
                lines.error("the file was cut off here, because an export ends with a line {\"end\":…}")
            );
        }
        Ok(contents)
    }

    fn add(&mut self, record: &Content, line: u64) {
        let timestamp = record.timestamp.filter(|timestamp| *timestamp >= 0);
        keep(&mut self.oldest, timestamp, line, i64::lt);
        keep(&mut self.newest, timestamp, line, i64::gt);
        keep(&mut self.highest_partition, record.partition, line, i32::gt);

        let size = record.size();
        self.records += 1;
        self.largest = self.largest.max(HEADER_SIZE + size);
        *self.bytes.entry(record.partition).or_default() += size as i64;
        self.needs_partitioner |= record.key.is_some() && record.partition.is_none();
        self.keyless_line = self.keyless_line.or(record.key.is_none().then_some(line));
    }

    fn describe(
        &mut self,
        description: Description,
        encoder: &mut Encoder<'_>,
    ) -> std::result::Result<(), String> {
        match description {
            Description::Topic(_) if self.topic.is_some() || self.records > 0 => {
                return Err("an export begins here, but a file can have only one topic".to_owned());
            }
            Description::Topic(topic) => self.topic = Some(topic),
            Description::Group(group) => self.groups.push(group),
            Description::Schema(schema) => {
                encoder.ids.iter_mut().for_each(|ids| ids.extend(schema.names().map(|id| (id, id))));
                self.schemas.push(schema);
            }
            Description::End { records } if records != self.records => {
                let found = self.records;
                return Err(format!(
                    "the export had {records} records, but the file has {found}. If you have edited it, correct this number"
                ));
            }
            Description::End { .. } => {}
        }
        Ok(())
    }

    pub(crate) fn has_timestamps(&self) -> bool {
        self.oldest.is_some()
    }

    pub(crate) fn has_keyless(&self) -> bool {
        self.keyless_line.is_some()
    }

    /// Checks that a topic would take all records, and keep them. Returns the compression that they need.
    pub(crate) async fn check(
        &self,
        lines: &mut Lines,
        encoder: &mut Encoder<'_>,
        topic: &Outline,
    ) -> Result<Codec> {
        if let Some((line, why)) = self.objection(topic, net::wall_ms()) {
            return Err(Error::from(why).at(lines.place(line)));
        }
        self.check_size(topic).map_err(|error| error.at(lines.name()))?;

        let Some(limit) = topic.max_batch_bytes().filter(|limit| self.largest > *limit) else {
            return Ok(Codec::None);
        };
        lines.rewind()?;
        while let Some(line) = lines.next()? {
            let Line::Record(record) = line else { continue };
            let content = encoder.content(&record).await.map_err(|why| lines.error(why))?;
            if !fits_compressed(&content, limit) {
                let size = content.size();
                return Err(lines.error(format!(
                    "the record has {size} bytes, but the topic has max.message.bytes={limit}"
                )));
            }
        }
        Ok(Codec::Zstd)
    }

    /// The producers of the source may have compressed what is written here uncompressed.
    fn check_size(&self, topic: &Outline) -> Result<()> {
        let limit = topic.number("retention.bytes").filter(|limit| *limit >= 0 && topic.has_policy("delete"));
        let spread = self.bytes.get(&None).unwrap_or(&0) / i64::from(topic.partitions.unwrap_or(1));
        let largest = self.bytes.range(Some(0)..).map(|(_, bytes)| *bytes).max().unwrap_or(0) + spread;
        match limit.filter(|limit| largest > *limit) {
            Some(limit) => Err(format!(
                "a partition gets {largest} bytes, so the topic would delete some. {}",
                remedy("retention.bytes", limit)
            )
            .into()),
            None => Ok(()),
        }
    }

    /// The line of a record that the topic would reject or delete, and the reason.
    fn objection(&self, topic: &Outline, now_ms: i64) -> Option<(u64, String)> {
        if let Some(((partition, line), count)) = self.highest_partition.zip(topic.partitions)
            && partition >= count
        {
            return Some((line, format!("the topic has no partition {partition}, but only {count} in all")));
        }
        if let Some(line) = self.keyless_line.filter(|_| topic.has_policy("compact")) {
            return Some((line, "the record has no key, which a compacted topic requires".to_owned()));
        }

        let ages =
            |found: Found<i64>, sign: i64| found.map(|(timestamp, line)| (sign * (now_ms - timestamp), line));
        let mut limits = Vec::from([
            ("message.timestamp.before.max.ms", (ages(self.oldest, 1), "old, so the topic would reject it")),
            (
                "message.timestamp.after.max.ms",
                (ages(self.newest, -1), "in the future, so the topic would reject it"),
            ),
        ]);
        if topic.has_policy("delete") {
            limits.push(("retention.ms", (ages(self.oldest, 1), "old, so the topic would delete it")));
        }
        limits.into_iter().filter(|_| !topic.sets_timestamps()).find_map(|(key, (age, consequence))| {
            let limit = topic.number(key).filter(|limit| *limit >= 0)?;
            let (age_ms, line) = age.filter(|(age_ms, _)| *age_ms > limit)?;
            let age = humantime::format_duration(Duration::from_secs(age_ms.unsigned_abs() / 1000));
            let unit = if age_ms > now_ms / 100 * 99 { "Timestamps are in milliseconds. " } else { "" };
            Some((line, format!("the record is {age} {consequence}. {unit}{}", remedy(key, limit))))
        })
    }
}

fn remedy(key: &str, limit: i64) -> String {
    format!("Raise its {key} from {limit}, with `config` in a declaration or --config for an import")
}

/// A record that its producer had compressed can be larger than its topic's limit.
fn fits_compressed(record: &Content, limit: usize) -> bool {
    if HEADER_SIZE + record.size() <= limit {
        return true;
    }

    let mut batch = BatchBuilder::new(0).codec(Codec::Zstd, None);
    record.with_data(|data| _ = batch.push(0, data));
    batch.build().len() <= limit
}
