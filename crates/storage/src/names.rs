//! The names of Kafka's files and directories.

mod file_path;

use std::ffi::OsStr;
use std::fmt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use uuid::Uuid;

pub(crate) use file_path::FilePath;

/// The maximum log end offset and segment base offset. It leaves room to add 1 without overflow.
pub(crate) const MAX_END_OFFSET: i64 = i64::MAX - 1;
/// The maximum length of a directory name.
const MAX_NAME: usize = 255;

/// The path of the quarantined copy of the bytes at `position` in the segment at `path`.
pub fn quarantine_path(path: &Path, position: u64) -> PathBuf {
    let mut name = path.as_os_str().to_owned();
    name.push(format!(".{position}.quarantined"));
    PathBuf::from(name)
}

/// Extracts the segment's base offset and the position from the file name of a [`quarantine_path`].
pub(crate) fn parse_quarantine_name(name: &OsStr) -> Option<(i64, u64)> {
    let (segment, position) = name.to_str()?.strip_suffix(".quarantined")?.rsplit_once('.')?;
    let (_, base_offset) = FileKind::parse(segment)?;
    Some((base_offset, position.parse().ok()?))
}

/// A topic's name with a partition number.
#[derive(Debug, Clone, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct TopicPartition {
    /// Topic name.
    pub topic: Arc<str>,
    /// Partition number, not negative.
    pub partition: i32,
}

impl TopicPartition {
    /// Combines a topic name and a partition number.
    pub fn new(topic: &str, partition: i32) -> Self {
        TopicPartition { topic: topic.into(), partition }
    }
}

impl fmt::Display for TopicPartition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{}", self.topic, self.partition)
    }
}

/// The kind of a subdirectory of a log directory.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum PartitionDir {
    /// `<topic>-<partition>`: a replica.
    Current(TopicPartition),
    /// `<topic>-<partition>.<id>-delete`: a deleted replica whose files are removed soon.
    Deleted,
    /// `<topic>-<partition>.<id>-stray`: a replica that is not assigned to this broker.
    Stray(TopicPartition),
    /// `<topic>-<partition>.<id>-future`: a copy of a replica that moves to this log directory.
    Future(TopicPartition),
}

impl PartitionDir {
    /// Parses a directory name. Returns `None` if it does not follow Kafka's naming.
    pub fn parse(name: &str) -> Option<PartitionDir> {
        let marked = |suffix: &str| {
            let rest = name.strip_suffix(suffix)?;
            let (partition, id) = rest.rsplit_once('.')?;
            (id.len() == 32 && id.bytes().all(|b| b.is_ascii_hexdigit())).then_some(partition)
        };

        if marked("-delete").is_some() {
            return Some(PartitionDir::Deleted);
        }
        if let Some(partition) = marked("-stray") {
            return parse_topic_partition(partition).map(PartitionDir::Stray);
        }
        if let Some(partition) = marked("-future") {
            return parse_topic_partition(partition).map(PartitionDir::Future);
        }
        parse_topic_partition(name).map(PartitionDir::Current)
    }
}

/// Splits at the last dash, since a topic name may contain dashes.
fn parse_topic_partition(name: &str) -> Option<TopicPartition> {
    let (topic, partition) = name.rsplit_once('-')?;
    let plain = !partition.is_empty() && partition.bytes().all(|b| b.is_ascii_digit());
    if !plain || topic.is_empty() {
        return None;
    }
    Some(TopicPartition::new(topic, partition.parse().ok()?))
}

/// The name of a replica's directory with the suffix `mark`: `delete` for a deleted replica, `stray` for a
/// stray one, or `future` for one that is being moved. As in Kafka, the topic name is shortened if the result
/// would be too long.
pub fn marked_dir_name(partition: &TopicPartition, id: Uuid, mark: &str) -> String {
    let tail = format!("-{}.{}-{mark}", partition.partition, id.simple());
    let mut end = partition.topic.len().min(MAX_NAME.saturating_sub(tail.len()));
    while !partition.topic.is_char_boundary(end) {
        end -= 1;
    }
    format!("{}{tail}", &partition.topic[..end])
}

/// The name of a log's manifest, a file that Apache Kafka does not have.
///
/// Apache Kafka and earlier minikafka releases would not update the manifest when they change the log. The
/// name therefore ends in `.deleted`, which makes them remove the file when they open the log.
pub const MANIFEST_FILE: &str = "minikafka-manifest.may-be.deleted";

/// A file that an operator creates in a replica's directory. The next startup then validates the whole log, and
/// removes its damaged batches.
pub const SKIP_DAMAGE_FILE: &str = "skip-damage";

/// Parses a file name of the form `<offset>.missing`, and returns the offset. Older releases (data formats 2
/// and 3) created such a file to record that the records from this offset on were lost.
pub(crate) fn missing_offset(name: &OsStr) -> Option<i64> {
    name.to_str()?.strip_suffix(".missing")?.parse().ok()
}

/// The kinds of files in a replica's directory that are named after an offset.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum FileKind {
    /// `.log`
    Log,
    /// `.index`
    Index,
    /// `.timeindex`
    TimeIndex,
    /// `.txnindex`
    TxnIndex,
    /// `.snapshot`: the state of the producers.
    Snapshot,
}

impl FileKind {
    /// The files of a segment. The producer snapshot at its base offset is not among them.
    pub const SEGMENT: [FileKind; 4] =
        [FileKind::Log, FileKind::Index, FileKind::TimeIndex, FileKind::TxnIndex];

    /// The suffix with its dot.
    pub fn suffix(self) -> &'static str {
        match self {
            FileKind::Log => ".log",
            FileKind::Index => ".index",
            FileKind::TimeIndex => ".timeindex",
            FileKind::TxnIndex => ".txnindex",
            FileKind::Snapshot => ".snapshot",
        }
    }

    /// The name of the file of this kind for `offset`: twenty digits and the suffix.
    pub fn name(self, offset: i64) -> String {
        format!("{offset:020}{}", self.suffix())
    }

    /// Parses the name of a file into its kind and offset; `None` if it is another file.
    pub fn parse(name: &str) -> Option<(FileKind, i64)> {
        let dot = name.find('.')?;
        let kind =
            [FileKind::Log, FileKind::Index, FileKind::TimeIndex, FileKind::TxnIndex, FileKind::Snapshot]
                .into_iter()
                .find(|kind| kind.suffix() == &name[dot..])?;

        let digits = &name[..dot];
        let plain = !digits.is_empty() && digits.bytes().all(|b| b.is_ascii_digit());
        let offset = digits.parse().ok().filter(|offset| plain && *offset <= MAX_END_OFFSET)?;
        Some((kind, offset))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn partition_directory_names_match_kafka() {
        let orders = TopicPartition::new("my-orders", 12);
        assert_eq!(PartitionDir::parse("my-orders-12"), Some(PartitionDir::Current(orders.clone())));
        let deleted = marked_dir_name(&orders, Uuid::from_u128(0x0b1c_788f), "delete");
        assert_eq!(deleted, "my-orders-12.0000000000000000000000000b1c788f-delete");
        assert_eq!(PartitionDir::parse(&deleted), Some(PartitionDir::Deleted));
        let future = marked_dir_name(&orders, Uuid::nil(), "future");
        assert_eq!(PartitionDir::parse(&future), Some(PartitionDir::Future(orders.clone())));
        for bad in ["orders", "orders-", "-1", "orders--", "orders-x", "orders-99999999999"] {
            assert_eq!(PartitionDir::parse(bad), None, "{bad}");
        }
        let long = TopicPartition::new(&"t".repeat(249), 3);
        assert_eq!(marked_dir_name(&long, Uuid::nil(), "stray").len(), 255);
    }

    /// Also checks that the names of other files are not parsed.
    #[test]
    fn segment_file_names_have_a_twenty_digit_offset() {
        assert_eq!(FileKind::TimeIndex.name(34), "00000000000000000034.timeindex");
        assert_eq!(FileKind::parse("00000000000000000034.timeindex"), Some((FileKind::TimeIndex, 34)));
        for other in [
            "leader-epoch-checkpoint",
            "0.log.deleted",
            "x.log",
            "9223372036854775807.log",
            "9223372036854775808.log",
            "00000000000000000100-0000000001.checkpoint",
        ] {
            assert_eq!(FileKind::parse(other), None, "{other}");
        }
    }
}
