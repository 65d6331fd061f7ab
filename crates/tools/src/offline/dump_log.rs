//! `kafka-dump-log`: prints the files of a partition: its records, and its indexes.
//!
//! It only reads files, so the node need not be running.

mod indexes;

use std::fs;
use std::path::Path;

use protocol::batch::control::ControlRecord;
use protocol::batch::{self, BatchHeader, NO_TIMESTAMP, RawBatch, TimestampType};
use protocol::compress::{LOG_RATIO, max_decompressed};
use storage::producer_state::ProducerStates;

use super::batch_file::{BatchFile, Found, corrupt};
use crate::args::jopt::{Exit, Options, Usage, parts};
use crate::args::option::{Arity, Opt};
use crate::java::exception::{Exception, Thrown};
use crate::output::screen;
use crate::record_decoder::Decoder;

pub(crate) const USAGE: Usage = Usage {
    about: "Prints log segments, indexes and snapshots from a data directory. It needs no running \
            node. For a segment, it prints one line per batch by default.",
    options: &[
        Opt::text(
            "files",
            "FILE,...",
            "Files that end in .log, .index, .timeindex, .txnindex, .snapshot or .checkpoint.",
        )
        .required(),
        Opt::flag("deep-iteration", "Also print a line for each record."),
        Opt::flag("print-data-log", "Also print each record with its key and value, as text."),
        Opt::flag(
            "skip-record-metadata",
            "Omit the offset, timestamp, sizes and header keys of each record.",
        ),
        Opt::int(
            "max-bytes",
            "BYTES",
            "Print only the batches within this many bytes from the start of each segment.",
        )
        .default("2147483647"),
        Opt::flag("offsets-decoder", "Decode the records of __consumer_offsets."),
        Opt::flag("transaction-log-decoder", "Decode the records of __transaction_state."),
        Opt::flag("share-group-state-decoder", "Decode the records of __share_group_state."),
        Opt::flag("cluster-metadata-decoder", "Decode the records of the KRaft metadata log."),
        Opt::flag("verify-index-only", "Compare indexes with their segments, and print only the mismatches."),
        Opt::flag(
            "index-sanity-check",
            "Check only the size of an index and its first and last entries, without printing them.",
        ),
        Opt::int("max-message-size", "BYTES", "Accepted and ignored."),
        Opt::text("key-decoder-class", "CLASS", "Not supported: the tool fails.").arity(Arity::ZeroOrOne),
        Opt::text("value-decoder-class", "CLASS", "Not supported: the tool fails.").arity(Arity::ZeroOrOne),
        Opt::flag("remote-log-metadata-decoder", "Not supported: the tool fails."),
        Opt::HELP,
        Opt::VERSION,
    ],
    examples: &[
        "kafka-dump-log --files data/orders-0/00000000000000000000.log --print-data-log",
        "kafka-dump-log --files data/__cluster_metadata-0/00000000000000000000.log \
         --cluster-metadata-decoder",
    ],
};

/// What needs Java classes, and the records of a topic that minikafka does not have.
const NOT_YET: [&str; 3] = ["key-decoder-class", "remote-log-metadata-decoder", "value-decoder-class"];

/// The output is written once this much is waiting.
const BUFFER_BYTES: usize = 64 * 1024;

/// Runs the tool.
pub(crate) async fn run(arguments: &[String]) -> Result<(), Exit> {
    dump(arguments).map_err(|exit| exit.reported(|exception| screen::err(exception.trace())))
}

fn dump(arguments: &[String]) -> Result<(), Exit> {
    let options = Options::read(USAGE, arguments)?;
    options.require(&["files"])?;
    if let Some(option) = NOT_YET.into_iter().find(|option| options.has(option)) {
        return Err(Exit::Terse(format!("minikafka's kafka-dump-log does not support --{option} yet.")));
    }

    let decoder = Decoder::new(&options);
    let with_content = options.has("print-data-log") || decoder != Decoder::Text;
    let dump = Dump {
        with_records: options.has("deep-iteration") || with_content,
        with_content,
        decoder,
        with_metadata: !options.has("skip-record-metadata"),
        limit: options.number("max-bytes")?.unwrap_or(i32::MAX),
    };

    let mut complaints = String::new();
    for file in options.values("files").into_iter().flat_map(parts) {
        screen::out(format!("Dumping {file}"));
        match Path::new(file).extension().and_then(|extension| extension.to_str()) {
            Some("log" | "checkpoint") => complaints.push_str(&dump.log(file)?),
            Some("index") => complaints.push_str(&indexes::offsets(file, &options)?),
            Some("timeindex") => complaints.push_str(&indexes::times(file, &options)?),
            Some("txnindex") => indexes::transactions(file)?,
            Some("snapshot") => producers(file)?,
            _ => {
                screen::mark_failed();
                screen::err(format!("Ignoring unknown file {file}"));
            }
        }
    }

    if !complaints.is_empty() {
        screen::err(complaints.trim_end_matches('\n'));
    }
    Ok(())
}

/// The offset in the name of a file, at which the file begins.
fn base_offset(file: &str) -> Thrown<i64> {
    let name = Path::new(file).file_name().unwrap_or_default().to_string_lossy();
    let number = name.split('.').next().unwrap_or_default();
    number.parse().map_err(|_| {
        Exception::new("java.lang.NumberFormatException", format!("For input string: \"{number}\""))
    })
}

/// Prints the producers in a snapshot of their states.
fn producers(file: &str) -> Thrown<()> {
    // Nobody is too old to be shown.
    let mut states = ProducerStates::new(0, i64::MAX);
    states.load_snapshot(&read(file)?, base_offset(file)?, 0).map_err(corrupt)?;
    let mut producers = states.producers();
    producers.sort_unstable_by_key(|(id, _)| *id);

    for (id, producer) in producers {
        let first = producer.current_txn_first_offset;
        let first =
            first.map_or_else(|| "OptionalLong.empty".to_owned(), |offset| format!("OptionalLong[{offset}]"));
        let last = producer.batches().last().map(|last| {
            format!(
                "firstSequence: {} lastSequence: {} lastOffset: {} offsetDelta: {} timestamp: {}",
                last.first_sequence(),
                last.last_sequence,
                last.last_offset,
                last.offset_delta,
                last.timestamp
            )
        });

        screen::out(format!(
            "producerId: {id} producerEpoch: {} coordinatorEpoch: {} currentTxnFirstOffset: {first} lastTimestamp: {} {}",
            producer.producer_epoch,
            producer.coordinator_epoch,
            producer.last_timestamp,
            last.unwrap_or_default()
        ));
    }

    Ok(())
}

/// The end and the epoch of a snapshot of the metadata log, from its name.
fn snapshot_end(file: &str) -> Option<(i64, i32)> {
    let name = Path::new(file).file_name()?.to_str()?.strip_suffix(".checkpoint")?;
    let (offset, epoch) = name.split_once('-')?;
    Some((offset.parse().ok()?, epoch.parse().ok()?))
}

fn read(file: &str) -> Thrown<Vec<u8>> {
    fs::read(file).map_err(|error| Exception::file(file, &error))
}

/// What is printed of a log.
struct Dump {
    with_records: bool,
    with_content: bool,
    decoder: Decoder,
    with_metadata: bool,
    /// The number of bytes that are read.
    limit: i32,
}

impl Dump {
    /// Prints the batches of a file. Returns what is wrong with their offsets.
    fn log(&self, file: &str) -> Thrown<String> {
        screen::out(match snapshot_end(file) {
            Some((offset, epoch)) => format!("Snapshot end offset: {offset}, epoch: {epoch}"),
            None if file.ends_with("bootstrap.checkpoint") => "KRaft bootstrap snapshot".to_owned(),
            None => format!("Log starting offset: {}", base_offset(file)?),
        });

        let mut batches = BatchFile::open(file, u64::try_from(self.limit).unwrap_or_default())?;
        let mut text = String::new();
        let complaints = self.batches(file, &mut batches, &mut text);
        screen::out_text(&text);
        let complaints = complaints?;

        if batches.trailing() > 0 && self.limit == i32::MAX {
            let name = Path::new(file).file_name().unwrap_or_default().to_string_lossy();
            screen::mark_failed();
            screen::out(format!("Found {} invalid bytes at the end of {name}", batches.trailing()));
        }
        Ok(complaints)
    }

    /// Prints the batches through the buffer `text`. Returns the complaints that it has not printed yet.
    fn batches(&self, file: &str, batches: &mut BatchFile, text: &mut String) -> Thrown<String> {
        let (mut last, mut complaints) = (None::<i64>, String::new());
        let mut title = Some(format!("Non-consecutive offsets in {file}\n"));

        while let Some(found) = batches.next_batch()? {
            let is_valid = batches.is_valid(&found)?;
            if !is_valid {
                screen::mark_failed();
            }
            text.push_str(&batch_line(&found, is_valid));

            if self.with_records {
                self.records(&batches.load(&found)?, &found.header, text, &mut |offset| {
                    if let Some(last) = last.filter(|last| last + 1 != offset) {
                        complaints.extend(title.take());
                        complaints.push_str(&format!("  {last} is followed by {offset}\n"));
                    }
                    last = Some(offset);
                })?;
            }

            // A compacted segment can have millions of gaps.
            if text.len() >= BUFFER_BYTES {
                screen::out_text(&std::mem::take(text));
            }
            if complaints.len() >= 16 * BUFFER_BYTES {
                screen::err(std::mem::take(&mut complaints).trim_end_matches('\n'));
            }
        }
        Ok(complaints)
    }

    fn records(
        &self,
        batch: &RawBatch<'_>,
        header: &BatchHeader,
        text: &mut String,
        see_offset: &mut dyn FnMut(i64),
    ) -> Thrown<()> {
        let mut scratch = Vec::new();
        let records = batch.open_records(max_decompressed(batch.bytes.len(), LOG_RATIO), &mut scratch);
        for record in records.map_err(corrupt)? {
            let record = record.map_err(corrupt)?;
            let offset = header.base_offset + i64::from(record.offset_delta);
            see_offset(offset);

            if self.with_metadata {
                text.push('|');
                let size = |part: Option<&[u8]>| {
                    part.map_or(-1, |bytes| i64::try_from(bytes.len()).unwrap_or(i64::MAX))
                };
                let keys: Vec<_> = record.headers.map(|header| String::from_utf8_lossy(header.key)).collect();
                let sequence = if header.base_sequence < 0 {
                    -1
                } else {
                    batch::increment_sequence(header.base_sequence, record.offset_delta)
                };
                text.push_str(&format!(
                    " offset: {offset} {}: {} keySize: {} valueSize: {}",
                    time_name(header),
                    header.timestamp_of(&record),
                    size(record.key),
                    size(record.value),
                ));
                if header.magic == batch::MAGIC {
                    text.push_str(&format!(" sequence: {sequence} headerKeys: [{}]", keys.join(",")));
                }
            }

            if header.is_control() && !self.with_metadata {
                // Apache Kafka's tool counts what they say as metadata.
            } else if header.is_control() {
                let control =
                    ControlRecord::decode(record.key.unwrap_or_default(), record.value.unwrap_or_default());
                text.push_str(&control.map_or_else(
                    |error| format!(" controlType: {error}"),
                    |control| control_text(&control, record.value.unwrap_or_default()),
                ));
            } else if self.with_content {
                let (key, value) = self.decoder.show(record.key, record.value);
                if !self.with_metadata && key.is_some() {
                    text.push('|');
                }
                for (name, part) in [("key", key), ("payload", value)] {
                    if let Some(part) = part {
                        text.push_str(&format!(" {name}: {part}"));
                    }
                }
            }

            text.push('\n');
        }
        Ok(())
    }
}

fn time_name(header: &BatchHeader) -> &'static str {
    match header.timestamp_type() {
        _ if header.magic == 0 => "NoTimestampType",
        TimestampType::CreateTime => "CreateTime",
        TimestampType::LogAppendTime => "LogAppendTime",
    }
}

fn control_text(control: &ControlRecord, value: &[u8]) -> String {
    // The value begins with its version.
    let version = value.first_chunk().map_or(0, |bytes| i16::from_be_bytes(*bytes));
    let fields = |json: String| {
        let comma = if json == "{}" { "" } else { "," };
        format!("{{\"version\":{version}{comma}{}", &json[1..]).replace("\"kraft", "\"kRaft")
    };

    match control {
        ControlRecord::Abort(marker) => {
            format!(" endTxnMarker: ABORT coordinatorEpoch: {}", marker.coordinator_epoch)
        }
        ControlRecord::Commit(marker) => {
            format!(" endTxnMarker: COMMIT coordinatorEpoch: {}", marker.coordinator_epoch)
        }
        ControlRecord::LeaderChange(record) => format!(" LeaderChange: {}", fields(record.to_json(version))),
        ControlRecord::SnapshotHeader(record) => {
            format!(" SnapshotHeader {}", fields(record.to_json(version)))
        }
        ControlRecord::SnapshotFooter(record) => {
            format!(" SnapshotFooter {}", fields(record.to_json(version)))
        }
        ControlRecord::KRaftVersion(record) => format!(" KRaftVersion {}", fields(record.to_json(version))),
        ControlRecord::KRaftVoters(record) => format!(" KRaftVoters {}", fields(record.to_json(version))),
        ControlRecord::Unknown(kind) => format!(" controlType: UNKNOWN({kind})"),
    }
}

fn batch_line(Found { position, header }: &Found, is_valid: bool) -> String {
    let horizon = header.delete_horizon_ms();
    let horizon =
        horizon.map_or_else(|| "OptionalLong.empty".to_owned(), |time| format!("OptionalLong[{time}]"));
    let codec = header.codec().map_or_else(|| "unknown".to_owned(), |codec| codec.name().to_owned());

    let front = if header.magic < batch::MAGIC {
        format!("offset: {}", header.last_offset())
    } else {
        format!(
            "baseOffset: {} lastOffset: {} count: {} baseSequence: {} lastSequence: {} producerId: {} producerEpoch: {} \
             partitionLeaderEpoch: {} isTransactional: {} isControl: {} deleteHorizonMs: {horizon}",
            header.base_offset,
            header.last_offset(),
            header.records_count,
            header.base_sequence,
            header.last_sequence(),
            header.producer_id,
            header.producer_epoch,
            header.partition_leader_epoch,
            header.is_transactional(),
            header.is_control(),
        )
    };

    format!(
        "{front} position: {position} {}: {} size: {} magic: {} compresscodec: {codec} crc: {} isvalid: {is_valid}\n",
        time_name(header),
        header.max_timestamp,
        header.size(),
        header.magic,
        header.crc,
    )
}

/// The largest timestamp in a batch; -1 if there is none.
fn max_timestamp(batch: &RawBatch<'_>) -> Thrown<i64> {
    let header = batch.header().map_err(corrupt)?;
    let mut scratch = Vec::new();
    let records = batch.open_records(max_decompressed(batch.bytes.len(), LOG_RATIO), &mut scratch);
    let mut times = records.map_err(corrupt)?.map(|record| record.map(|record| header.timestamp_of(&record)));
    times.try_fold(NO_TIMESTAMP, |max, time| Ok(max.max(time.map_err(corrupt)?)))
}
