//! Keeps a consumer that uses `assign()` from committing its old position after a reset.
//!
//! It has no member id that could be refused, but its commit has the leader epoch of the last record that it read. If the reset
//! has removed that record, the offset is lowered to the snapshot's end, where the consumer resumes (KIP-320). An error would
//! also fail the other partitions of the commit, again with every retry.

use std::collections::HashSet;
use std::net::SocketAddr;
use std::sync::Arc;

use parking_lot::Mutex;
use protocol::request::HeaderView;
use protocol::versions::ApiKey;
use protocol::wire::Reader;
use storage::TopicPartition;
use uuid::Uuid;

use super::snapshot::Snapshot;

/// Older clients may send 0 for an unknown leader epoch.
const FIRST_VERSION: i16 = 8;
const FIRST_VERSION_WITH_TOPIC_IDS: i16 = 10;

/// What the last reset has restored.
pub(super) struct Restored {
    pub(super) snapshot: Arc<Snapshot>,
    /// Every record written since has at least this leader epoch.
    pub(super) leader_epoch: i32,
    /// The connections that have outlived it.
    pub(super) peers: HashSet<SocketAddr>,
}

#[derive(Default)]
pub(in crate::cluster) struct Positions(Mutex<Option<Restored>>);

impl Positions {
    pub(super) fn reset(&self, restored: Restored) {
        *self.0.lock() = Some(restored);
    }

    /// Lowers the offsets of removed records, if the frame is a commit without a member id.
    pub(in crate::cluster) fn truncate(&self, peer: SocketAddr, frame: &mut [u8]) {
        if frame.starts_with(&ApiKey::OFFSET_COMMIT.to_be_bytes())
            && let Some(restored) = self.0.lock().as_ref().filter(|restored| restored.peers.contains(&peer))
        {
            for (at, end) in restored.removed_offsets(frame).unwrap_or_default() {
                frame[at..at + 8].copy_from_slice(&end.to_be_bytes());
            }
        }
    }
}

impl Restored {
    /// The index in the frame of each offset to lower, and its new value.
    fn removed_offsets(&self, frame: &[u8]) -> Option<Vec<(usize, i64)>> {
        let header = HeaderView::parse(frame).ok().filter(|header| header.api_version >= FIRST_VERSION)?;
        let (body, mut removed) = (&mut Reader::new(&frame[header.body_start..]), Vec::new());
        let (_group, _generation) = (text(body)?, body.array::<4>().ok()?);
        let (_member, _instance) = (text(body).filter(|member| member.is_empty())?, text(body)?);
        let topics = &self.snapshot.image.topics;
        for _ in 1..body.uvarint().ok()? {
            let topic = if header.api_version >= FIRST_VERSION_WITH_TOPIC_IDS {
                topics.by_id(Uuid::from_bytes(body.array().ok()?))
            } else {
                topics.by_name(text(body)?)
            };
            for _ in 1..body.uvarint().ok()? {
                let index = i32::from_be_bytes(body.array().ok()?);
                let (at, offset) = (frame.len() - body.left(), i64::from_be_bytes(body.array().ok()?));
                let (epoch, _metadata) = (i32::from_be_bytes(body.array().ok()?), text(body)?);
                let log =
                    topic.and_then(|topic| self.snapshot.logs.get(&TopicPartition::new(&topic.name, index)));
                let end = log.map_or(0, |log| log.end);
                if (0..self.leader_epoch).contains(&epoch) && offset > end {
                    removed.push((at, end));
                }
                no_tagged_fields(body)?;
            }
            no_tagged_fields(body)?;
        }
        Some(removed)
    }
}

/// A compact string. Null counts as empty.
fn text<'a>(body: &mut Reader<'a>) -> Option<&'a str> {
    let len = body.uvarint().ok()?.saturating_sub(1);
    std::str::from_utf8(body.bytes(len as usize).ok()?).ok()
}

/// No version of the request defines any.
fn no_tagged_fields(body: &mut Reader<'_>) -> Option<()> {
    (body.uvarint().ok()? == 0).then_some(())
}
