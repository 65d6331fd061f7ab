//! Replica logs in Apache Kafka's file formats.
//!
//! Each replica of a partition has one [`Log`]. A log consists of segments (`.log`, `.index`, `.timeindex`,
//! `.txnindex`), producer snapshots and the leader epoch checkpoint. [`dirs`] handles the files that exist
//! once per log directory: the lock, `meta.properties`, offset checkpoints and the clean shutdown marker.
//! [`compaction`] cleans compacted logs.
//!
//! Invariants: this crate does blocking file IO and nothing else. It has no clock and no random source, so
//! times and ids are passed in as arguments. Its internal locks are only held briefly. Callers need one lock
//! around each `Log`, and no other.

mod advances;
mod cold;
pub mod compaction;
pub mod config;
pub mod dirs;
pub mod durable;
pub mod error;
mod index;
pub mod leader_epochs;
pub mod log;
pub mod names;
mod open_files;
mod own_file;
mod platform;
pub mod producer_state;
mod scan;
pub mod segment;
mod segment_file;
pub mod txn_index;
pub mod validate;

pub use advances::Advances;
pub use cold::ColdPart;
pub use config::LogConfig;
pub use error::{ReadError, StorageError, is_memory_shortage, is_shortage};
pub use log::{
    AppendArgs, AppendError, AppendInfo, ExpiredSegments, FlushJob, Log, LogSlice, OpenArgs, OpenError,
    PendingDeletion, RecoveryReport, SegmentCheck,
};
pub use names::TopicPartition;
pub use open_files::limit_open_files;
pub use producer_state::{AppendOrigin, ProducerArgs, VerificationGuard};
pub use scan::is_unknown_format;
pub use segment_file::SegmentFile;
