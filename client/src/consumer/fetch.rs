//! Builds Fetch requests, and interprets the response for each partition.
//!
//! Within a fetch session, the broker omits partitions that have not changed.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Instant;

use protocol::ErrorCode;
use protocol::batch::batch_size;
use protocol::messages::fetch_request::{FetchPartition, FetchTopic, ForgottenTopic};
use protocol::messages::fetch_response::PartitionData;
use protocol::messages::{BrokerId, FetchRequest, FetchResponse};

use super::positions::{NO_EPOCH, Wanted};
use super::{Consumer, Event};
use crate::client::timeout_ms;
use crate::config::OffsetReset;
use crate::error::{Error, Result};
use crate::node::Node;
use crate::partition::{TopicPartition, by_topic};
use crate::records::{Chunk, Reading};
use crate::target::{Target, is_elsewhere};
use crate::text::{text, topic_name};

/// The versions of Fetch in which topics have names.
const VERSIONS: std::ops::RangeInclusive<i16> = 4..=12;
/// In version 13 they have ids. With a name, a topic that was made again would be read from the offset of the old one.
const VERSIONS_WITH_IDS: std::ops::RangeInclusive<i16> = 4..=13;
/// The first version with the epoch of the last record.
const WITH_LAST_EPOCH: i16 = 12;
/// The number of the request that ends a session.
const FINAL_EPOCH: i32 = -1;

impl Consumer {
    /// Asks a node for records.
    pub(super) fn fetch(&mut self, node: Arc<Node>, wanted: Vec<Wanted>) {
        let config = self.client.config();
        let changes = self.sessions.entry(node.id).or_default().next(&wanted);
        let updated = changes.updated.iter().map(|at| (&*wanted[*at].asked.partition, &wanted[*at]));
        let topics = by_topic(updated).into_iter().map(|(topic, partitions)| {
            let id = partitions.first().map(|(_, wanted)| wanted.topic).unwrap_or_default();
            let partitions = partitions.into_iter().map(|(index, wanted)| {
                FetchPartition::default()
                    .with_partition(index)
                    .with_current_leader_epoch(wanted.leader_epoch)
                    .with_fetch_offset(wanted.offset)
                    .with_last_fetched_epoch(wanted.last_epoch)
                    .with_partition_max_bytes(config.max_partition_fetch_bytes)
            });
            FetchTopic::default()
                .with_topic(topic_name(topic))
                .with_topic_id(id)
                .with_partitions(partitions.collect())
        });
        let forgotten = by_topic(changes.forgotten.iter().map(|(partition, id)| (&**partition, *id)));
        let forgotten = forgotten.into_iter().map(|(topic, partitions)| {
            ForgottenTopic::default()
                .with_topic_id(partitions.first().map(|(_, id)| *id).unwrap_or_default())
                .with_topic(topic_name(topic))
                .with_partitions(partitions.into_iter().map(|(index, _)| index).collect())
        });
        let request = FetchRequest::default()
            .with_replica_id(BrokerId(-1))
            .with_max_wait_ms(timeout_ms(config.fetch_max_wait))
            .with_min_bytes(config.fetch_min_bytes)
            .with_max_bytes(config.fetch_max_bytes)
            .with_isolation_level(config.isolation_level as i8)
            .with_session_id(changes.id)
            .with_session_epoch(if self.wants_sessions { changes.epoch } else { FINAL_EPOCH })
            .with_rack_id(text(&config.client_rack))
            .with_topics(topics.collect())
            .with_forgotten_topics_data(forgotten.collect());
        let connections = self.connections.clone();
        let versions = if changes.has_ids { VERSIONS_WITH_IDS } else { VERSIONS };
        self.tasks.spawn(async move {
            let answer = async {
                let connection = connections.to(&node).await?;
                let answer = connection.request(versions, |version| in_version(request, version)).await;
                answer.map(|(_, answer)| answer).map_err(|error| Error::connection(&node, error))
            };
            let answer = answer.await;
            Event::Fetched(node, wanted, answer)
        });
    }

    /// Lets the nodes forget their sessions, and does not wait for them.
    pub(super) fn end_sessions(&mut self) {
        for (node, session) in self.sessions.drain() {
            let Some((id, node)) = session.id().zip(self.client.metadata().node(node)) else { continue };
            let connections = self.connections.clone();
            let request = FetchRequest::default()
                .with_replica_id(BrokerId(-1))
                .with_session_id(id)
                .with_session_epoch(FINAL_EPOCH);
            tokio::spawn(async move {
                if let Ok(connection) = connections.to(&node).await {
                    // A node also forgets a session that nobody uses.
                    let _ = connection.request(VERSIONS, |_| request).await;
                }
            });
        }
    }

    /// Takes the records of a response.
    pub(super) fn fetched(&mut self, node: &Arc<Node>, wanted: Vec<Wanted>, answer: Result<FetchResponse>) {
        self.positions.answered(node.id);
        let refused = |code| Error::Refused { api: "Fetch", node: node.clone(), code, message: None };
        let answer = answer.and_then(|answer| match ErrorCode(answer.error_code) {
            ErrorCode::NONE => Ok(answer),
            code => Err(refused(code)),
        });
        let session = self.sessions.entry(node.id).or_default();
        let answer = match answer {
            Ok(answer) => {
                session.answered(answer.session_id);
                answer
            }
            // The node has given its place to somebody else. The next request begins a new one.
            Err(error) if error.code().is_some_and(is_about_session) => {
                session.is_gone();
                for wanted in wanted {
                    self.positions.fetched(&wanted.asked, None);
                }
                return;
            }
            Err(error) => {
                session.failed();
                for wanted in wanted {
                    self.client.invalidate(Target::Leader(
                        &wanted.asked.partition.topic,
                        wanted.asked.partition.partition,
                    ));
                    self.failed(&wanted.asked, error.clone());
                }
                return;
            }
        };
        let mut names: Vec<_> = wanted.iter().map(|w| (w.topic, w.asked.partition.topic.as_str())).collect();
        names.dedup_by_key(|(id, _)| *id);
        let names: BTreeMap<_, _> = names.into_iter().filter(|(id, _)| !id.is_nil()).collect();
        let parts = answer.responses.into_iter().flat_map(|topic| {
            let name = names.get(&topic.topic_id).copied().unwrap_or(topic.topic.as_str()).to_owned();
            topic
                .partitions
                .into_iter()
                .map(move |part| (TopicPartition::new(&*name, part.partition_index), part))
        });
        let mut parts: BTreeMap<TopicPartition, PartitionData> = parts.collect();
        for wanted in wanted {
            match parts.remove(&*wanted.asked.partition) {
                Some(part) => self.fetched_part(node, wanted, part),
                // There is nothing new.
                None => drop(self.positions.fetched(&wanted.asked, None)),
            }
        }
    }

    fn fetched_part(&mut self, node: &Arc<Node>, wanted: Wanted, part: PartitionData) {
        let asked = &wanted.asked;
        let Node { id, .. } = **node;
        match ErrorCode(part.error_code) {
            ErrorCode::NONE if part.preferred_read_replica.0 >= 0 && part.preferred_read_replica.0 != id => {
                let until = Instant::now() + self.client.config().metadata_max_age;
                self.positions.prefer(asked, part.preferred_read_replica.0, until);
            }
            ErrorCode::NONE if part.diverging_epoch.end_offset >= 0 => {
                self.diverged(&wanted, part.diverging_epoch.end_offset, part.diverging_epoch.epoch);
            }
            ErrorCode::NONE => {
                let records = part.records.unwrap_or_default();
                if records.is_empty() {
                    self.positions.fetched(asked, None);
                    return;
                }
                // A node sends the first batch whole or not at all.
                if batch_size(&records).is_ok_and(|size| size.is_none_or(|size| size > records.len())) {
                    return self.corrupt(node, &wanted);
                }
                let aborted = part.aborted_transactions.unwrap_or_default();
                let aborted = aborted.iter().map(|aborted| (aborted.first_offset, aborted.producer_id.0));
                let reading = Reading { check_crcs: self.client.config().check_crcs };
                let topic: Arc<str> = asked.partition.topic.as_str().into();
                let chunk = Chunk::new(
                    asked.partition.clone(),
                    topic,
                    wanted.offset,
                    records,
                    aborted.collect(),
                    reading,
                );
                if self.positions.fetched(asked, Some(chunk.end())) {
                    self.chunks.push_back((wanted.asked, chunk));
                }
            }
            // A replica that lags behind may not have what the leader has.
            ErrorCode::OFFSET_OUT_OF_RANGE if self.positions.return_to_leader(asked) => {}
            ErrorCode::OFFSET_OUT_OF_RANGE => {
                self.reset(asked, &format!("offset {} is out of range", wanted.offset));
            }
            ErrorCode::CORRUPT_MESSAGE => self.corrupt(node, &wanted),
            code => {
                if is_elsewhere(code)
                    || matches!(code, ErrorCode::UNKNOWN_TOPIC_ID | ErrorCode::INCONSISTENT_TOPIC_ID)
                {
                    self.client.invalidate(Target::Leader(&asked.partition.topic, asked.partition.partition));
                }
                self.failed(asked, Error::Refused { api: "Fetch", node: node.clone(), code, message: None });
            }
        }
    }

    /// The node cannot read the batch at this offset. The caller hears of it after the records before it.
    fn corrupt(&mut self, node: &Arc<Node>, wanted: &Wanted) {
        let asked = &wanted.asked;
        // The copy of the leader may be sound.
        if self.positions.return_to_leader(asked) {
            return;
        }
        let mut pause = self.client.config().retry_backoff;
        if self.positions.is_reached(asked) {
            let (partition, offset) = (&asked.partition, wanted.offset);
            let message = Some(format!("the log of {partition} is corrupt at offset {offset}"));
            let code = ErrorCode::CORRUPT_MESSAGE;
            self.failures.push_back(Error::Refused { api: "Fetch", node: node.clone(), code, message });
            pause = self.client.config().retry_backoff_max;
        }
        self.positions.failed(asked, Instant::now(), pause);
    }

    /// The log of the node is another one from this offset on, as after an unclean election.
    fn diverged(&mut self, wanted: &Wanted, offset: i64, epoch: i32) {
        let asked = &wanted.asked;
        // A replica that lags behind may not have what the leader has.
        if self.positions.return_to_leader(asked) {
            return;
        }
        let why = format!("the log was truncated at offset {offset}, before offset {}", wanted.offset);
        // Without an election, records are only lost together with their topic.
        let is_elected = wanted.leader_epoch > wanted.last_epoch;
        if !is_elected || self.client.config().auto_offset_reset == OffsetReset::None {
            return self.reset(asked, &why);
        }
        tracing::warn!("{}: {why}", asked.partition);
        self.note();
        self.positions.truncate(asked, offset, epoch);
    }
}

/// Leaves out what an old node does not know.
fn in_version(mut request: FetchRequest, version: i16) -> FetchRequest {
    if version < WITH_LAST_EPOCH {
        let partitions = request.topics.iter_mut().flat_map(|topic| &mut topic.partitions);
        partitions.for_each(|partition| partition.last_fetched_epoch = NO_EPOCH);
    }
    request
}

fn is_about_session(code: ErrorCode) -> bool {
    matches!(code, ErrorCode::FETCH_SESSION_ID_NOT_FOUND | ErrorCode::INVALID_FETCH_SESSION_EPOCH)
}
