//! Tests of the log through its public interface: with Kafka's own files, with a model,
//! with crashes and failing disks.

#![allow(clippy::unwrap_used, reason = "a test that cannot go on fails")]

#[path = "log/checks.rs"]
mod checks;
#[path = "log/damage.rs"]
mod damage;
#[path = "log/directories.rs"]
mod directories;
#[path = "log/epochs.rs"]
mod epochs;
#[path = "log/failures.rs"]
mod failures;
#[path = "log/golden.rs"]
mod golden;
#[path = "log/lost_writes.rs"]
mod lost_writes;
#[path = "log/model.rs"]
mod model;
#[path = "log/producing.rs"]
mod producing;
#[path = "log/reading.rs"]
mod reading;
#[path = "log/recovery.rs"]
mod recovery;
#[path = "log/replaced.rs"]
mod replaced;
#[path = "log/syncs.rs"]
mod syncs;
#[path = "log/trimming.rs"]
mod trimming;
#[path = "log/whole.rs"]
mod whole;

use std::path::Path;

use bytes::BytesMut;
use minikafka_storage::{AppendArgs, AppendInfo, AppendOrigin, Log, LogConfig, OpenArgs, RecoveryReport};
use protocol::batch::BatchBuilder;

/// A folder, in memory if possible, since the tests sync often.
fn temp_dir() -> tempfile::TempDir {
    tempfile::tempdir_in("/dev/shm").unwrap_or_else(|_| tempfile::tempdir().unwrap())
}

/// The current time in all tests.
const NOW: i64 = 1_700_000_000_000;

const LEADER: AppendArgs =
    AppendArgs { leader_epoch: 0, now_ms: NOW, origin: AppendOrigin::Client, guard: None };

/// A batch of `count` records with values of `size` bytes and timestamps from `timestamp` on.
fn batch(count: usize, size: usize, timestamp: i64) -> BytesMut {
    let mut builder = BatchBuilder::new(0);
    let value = vec![b'v'; size];
    for i in 0..count {
        builder.push_pair(timestamp + i as i64, Some(format!("k{i}").as_bytes()), Some(&value));
    }
    builder.build()
}

fn append(log: &mut Log, count: usize, size: usize) -> AppendInfo {
    let mut bytes = batch(count, size, NOW);
    log.append_as_leader(&mut bytes, LEADER).unwrap()
}

fn open(dir: &Path, config: &LogConfig, args: OpenArgs) -> (Log, RecoveryReport) {
    Log::open(dir, config.clone(), args).unwrap()
}

/// Reads everything from `from` to the log end, at most `max_bytes` at a time.
fn read_all(log: &Log, from: i64, max_bytes: usize) -> Vec<u8> {
    let mut bytes = Vec::new();
    let mut offset = from;
    while offset < log.log_end_offset() {
        let slice = log.read(offset, max_bytes, i64::MAX, true).unwrap();
        let chunk = slice.read().unwrap();
        assert_eq!(chunk.len(), slice.len);
        let mut whole = 0;
        for batch in protocol::batch::batches(&chunk) {
            let batch = batch.unwrap();
            let header = batch.header().unwrap();
            protocol::batch::verify_crc(batch.bytes).unwrap();
            assert!(header.last_offset() >= offset);
            assert!(
                header.base_offset < slice.upper_offset,
                "{} >= {}",
                header.base_offset,
                slice.upper_offset
            );
            offset = header.next_offset();
            whole = batch.position + batch.bytes.len();
        }
        if whole == 0 {
            break;
        }
        bytes.extend_from_slice(&chunk[..whole]);
    }
    bytes
}
