//! Snapshot file names, validation of fetched snapshots, and snapshot retention.

use crate::log::SnapshotInfo;
use crate::replica::OffsetAndEpoch;
use crate::{batch, control};

/// The id of the snapshot that `format` writes. It only contains the initial voters, and is never replicated.
pub const BOOTSTRAP_ID: OffsetAndEpoch = OffsetAndEpoch { offset: 0, epoch: 0 };

/// Suffix of a complete snapshot.
pub const SUFFIX: &str = ".checkpoint";
/// Suffix of a snapshot that is being written.
pub const PARTIAL_SUFFIX: &str = ".checkpoint.part";
/// Suffix of a snapshot that will be deleted soon.
pub const DELETED_SUFFIX: &str = ".checkpoint.deleted";

/// The name of the file of a complete snapshot: `%020d-%010d.checkpoint`.
pub fn file_name(id: OffsetAndEpoch) -> String {
    format!("{:020}-{:010}{SUFFIX}", id.offset, id.epoch)
}

/// Validates a snapshot chunk by chunk while it is fetched. It must consist of complete batches with valid
/// CRCs and decodable control records.
#[derive(Debug, Default)]
pub(crate) struct SnapshotCheck {
    /// The start of a batch whose end has not arrived yet.
    rest: Vec<u8>,
}

impl SnapshotCheck {
    /// Validates the next chunk. Returns false if the snapshot is invalid.
    pub(crate) fn take(&mut self, chunk: &[u8]) -> bool {
        self.rest.extend_from_slice(chunk);

        let mut checked = 0;
        for batch in batch::batches(&self.rest) {
            let Ok(batch) = batch else { return false };
            if batch.is_control() && control::decode_batch(&batch).is_err() {
                return false;
            }
            checked += batch.bytes().len();
        }

        // Keep the partial batch for the next chunk, unless it is already too large to be valid.
        self.rest.drain(..checked);
        self.rest.len() <= batch::MAX_BATCH_BYTES
    }

    /// Whether the chunks so far end on a batch boundary.
    pub(crate) fn is_whole(&self) -> bool {
        self.rest.is_empty()
    }
}

/// The id in the file name of a complete snapshot; `None` for every other name.
pub fn parse_file_name(name: &str) -> Option<OffsetAndEpoch> {
    let (offset, epoch) = name.strip_suffix(SUFFIX)?.split_once('-')?;
    let digits = |text: &str, width| text.len() == width && text.bytes().all(|byte| byte.is_ascii_digit());
    if !digits(offset, 20) || !digits(epoch, 10) {
        return None;
    }
    Some(OffsetAndEpoch { offset: offset.parse().ok()?, epoch: epoch.parse().ok()? })
}

/// If the oldest snapshot can be deleted, returns the next one, where the log should then start. That
/// requires at least two snapshots. In addition, the log and the snapshots together must exceed
/// `retention_bytes`, or the oldest snapshot must be older than `retention_ms`.
///
/// `snapshots` must be sorted by id. A negative limit means no limit. The caller asks again after each
/// deletion, since that may have deleted log segments too.
pub fn next_start(
    snapshots: &[SnapshotInfo],
    log_size: u64,
    retention_bytes: i64,
    retention_ms: i64,
    now_ms: i64,
) -> Option<OffsetAndEpoch> {
    let [oldest, next, ..] = snapshots else { return None };

    let total = log_size + snapshots.iter().map(|snapshot| snapshot.size).sum::<u64>();
    let too_large = u64::try_from(retention_bytes).is_ok_and(|limit| total > limit);
    let too_old = retention_ms >= 0
        && oldest.last_contained_log_timestamp_ms.is_some_and(|time| now_ms - time > retention_ms);
    (too_large || too_old).then_some(next.id)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn truncated_or_corrupt_snapshot_is_detected_with_any_chunk_size() {
        let data = [(None, bytes::Bytes::from_static(b"value"))];
        let voters = control::leader_change(1, &[1], &[1]);
        let mut bytes = control::encode_batch(0, 3, 0, &[voters]).to_vec();
        bytes.extend_from_slice(&batch::encode(1, 3, 0, false, &data));
        let check = |bytes: &[u8], chunk: usize| {
            let mut check = SnapshotCheck::default();
            bytes.chunks(chunk).all(|chunk| check.take(chunk)) && check.is_whole()
        };
        for chunk in [1, 7, 61, bytes.len()] {
            assert!(check(&bytes, chunk));
            assert!(!check(&bytes[..bytes.len() - 1], chunk), "the end is missing");
            for damaged in [20, bytes.len() - 1] {
                let mut other = bytes.clone();
                other[damaged] ^= 1;
                assert!(!check(&other, chunk), "byte {damaged} is another");
            }
        }
    }
}
