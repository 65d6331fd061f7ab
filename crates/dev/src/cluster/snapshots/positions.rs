//! Keeps a consumer that uses `assign()` from committing its old position after a reset.
//!
//! Such a consumer has no member id to reject, but its commit carries the leader epoch of the last record
//! that it read. That epoch shows whether the record was written before the reset. If the reset has removed
//! the record, the committed offset is lowered to the end of the snapshot's log, where the consumer resumes
//! (KIP-320). Returning an error instead would also fail the commit's other partitions, on every retry.
//!
//! If a commit has no leader epoch, its client id is used instead. The offset is lowered if that client was
//! reading beyond the end of the snapshot's log at the reset, and has not fetched the partition successfully
//! since.

use std::collections::{HashMap, HashSet};
use std::net::SocketAddr;
use std::sync::Arc;

use broker::request_log::{Entry, Query, RequestLog};
use broker::selector::Selector;
use parking_lot::Mutex;
use protocol::request::HeaderView;
use protocol::versions::{ApiKey, is_flexible};
use protocol::wire::{DecodeError, Form, Reader};
use storage::TopicPartition;

use super::snapshot::Snapshot;

/// In earlier versions of OffsetCommit, clients may send 0 for an unknown leader epoch.
const FIRST_VERSION_WITH_RELIABLE_EPOCH: i16 = 8;
const FIRST_VERSION_WITH_TOPIC_IDS: i16 = 10;

/// The latest fetch offset by client id, topic and partition.
pub(super) type Fetched = HashMap<(String, String, i32), i64>;

/// Returns the latest offsets that open connections have fetched successfully, according to the request log.
pub(super) fn fetched(request_log: &RequestLog) -> Fetched {
    let selector = Selector { apis: Some(vec![ApiKey::FETCH]), ..Selector::default() };
    let (fetches, _) = request_log.find(&Query { selector, ..Query::default() });
    let is_served =
        |fetch: &&Entry| fetch.connection.strong_count() > 0 && (fetch.ending.is_some() || fetch.is_parked());
    let mut latest = HashMap::new();
    for fetch in fetches.iter().filter(is_served) {
        let parts = fetch.parts().filter(|part| !part.error.is_error());
        latest.extend(parts.filter_map(|part| {
            Some(((fetch.client(), part.scope.topic?, part.scope.partition?), part.offset?))
        }));
    }
    latest
        .into_iter()
        .map(|((client, topic, index), at)| ((client.to_owned(), topic.to_owned(), index), at))
        .collect()
}

/// The state that the last reset has restored.
pub(super) struct Restored {
    pub(super) snapshot: Arc<Snapshot>,
    /// Every record written since the reset has at least this leader epoch.
    pub(super) leader_epoch: i32,
    /// The connections that stayed open across the reset.
    pub(super) peers: HashSet<SocketAddr>,
    /// Whether clients use TLS or SASL, and so had to reconnect.
    pub(super) has_closed_connections: bool,
    /// The clients' fetch offsets before the reset. An entry is removed once the request log shows that its
    /// client has fetched the partition again.
    pub(super) fetched: Fetched,
}

#[derive(Default)]
pub(in crate::cluster) struct Positions(Mutex<Option<Restored>>);

impl Positions {
    pub(super) fn reset(&self, restored: Restored) {
        *self.0.lock() = Some(restored);
    }

    /// Lowers committed offsets that point at records removed by the reset, in place. This applies only to an
    /// OffsetCommit without a member id.
    pub(in crate::cluster) fn truncate(&self, peer: SocketAddr, frame: &mut [u8], request_log: &RequestLog) {
        if frame.starts_with(&ApiKey::OFFSET_COMMIT.to_be_bytes())
            && let Ok(header @ HeaderView { api_version: 2.., .. }) = HeaderView::parse(frame)
            && let Some(restored) = self.0.lock().as_mut()
            && (restored.has_closed_connections || restored.peers.contains(&peer))
        {
            for (at, end) in restored.removed_offsets(&header, frame, request_log).unwrap_or_default() {
                frame[at..at + 8].copy_from_slice(&end.to_be_bytes());
            }
        }
    }
}

impl Restored {
    /// Returns the byte position in the frame of each offset to lower, and its new value. The request is
    /// parsed by hand, because the decoder does not report byte positions.
    fn removed_offsets(
        &mut self,
        header: &HeaderView,
        frame: &[u8],
        request_log: &RequestLog,
    ) -> Result<Vec<(usize, i64)>, DecodeError> {
        let version = header.api_version;
        let client = header.client_id(frame).unwrap_or_default();
        let form = Form { version, flexible: is_flexible(header.api_key, version) };
        let mut body = Reader::new(&frame[header.body_start..]);
        let (_group, _generation) = (body.nullable_string(form)?, body.i32()?);
        if body.nullable_string(form)?.is_some_and(|member| !member.is_empty()) {
            return Ok(Vec::new());
        }
        let _instance = if version >= 7 { body.nullable_string(form)? } else { None };
        let _retention_ms = if version <= 4 { body.i64()? } else { -1 };

        // A client that has fetched a partition since the reset has a valid position for it.
        if self.fetched.keys().any(|(reader, ..)| *reader == client) {
            let since = fetched(request_log);
            self.fetched.retain(|reader, _| !since.contains_key(reader));
        }

        let mut removed = Vec::new();
        for _ in 0..body.count(form)? {
            let topic = if version >= FIRST_VERSION_WITH_TOPIC_IDS {
                let id = body.uuid()?;
                self.snapshot.image.topics.by_id(id).map_or("", |topic| topic.name.as_str())
            } else {
                body.nullable_string(form)?.unwrap_or_default()
            };
            for _ in 0..body.count(form)? {
                let (index, at, offset) = (body.i32()?, frame.len() - body.left(), body.i64()?);
                let (epoch, _metadata) =
                    (if version >= 6 { body.i32()? } else { -1 }, body.nullable_string(form)?);

                // An epoch below `self.leader_epoch` shows that the offset is from before the reset. Without
                // a reliable epoch, the offset counts as old unless it is beyond the client's last fetch
                // offset before the reset.
                let end = self.snapshot.logs.get(&TopicPartition::new(topic, index)).map_or(0, |log| log.end);
                let is_old = if version >= FIRST_VERSION_WITH_RELIABLE_EPOCH && epoch >= 0 {
                    epoch < self.leader_epoch
                } else {
                    self.fetched
                        .get(&(client.to_string(), topic.to_owned(), index))
                        .is_some_and(|old| offset <= *old)
                };
                if is_old && offset > end {
                    removed.push((at, end));
                }
                body.end_struct(form)?;
            }
            body.end_struct(form)?;
        }
        Ok(removed)
    }
}
