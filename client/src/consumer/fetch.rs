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

/// The versions of Fetch that identify topics by name.
const VERSIONS: std::ops::RangeInclusive<i16> = 4..=12;
/// Version 13 identifies topics by id, which keeps a recreated topic from being read at the old one's offset.
const VERSIONS_WITH_IDS: std::ops::RangeInclusive<i16> = 4..=13;
/// The first version with `last_fetched_epoch`.
const FIRST_VERSION_WITH_LAST_EPOCH: i16 = 12;
/// The session epoch that closes a session, or fetches without one.
const FINAL_EPOCH: i32 = -1;

impl Consumer {
    /// Sends a Fetch request to a broker in the background.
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
            let response = async {
                let connection = connections.to(&node).await?;
                let response = connection.request(versions, |version| in_version(request, version)).await;
                response.map(|(_, response)| response).map_err(|error| Error::connection(&node, error))
            };
            let response = response.await;
            Event::Fetched(node, wanted, response)
        });
    }

    /// Closes the fetch sessions without waiting for the responses.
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
                    // A failure is harmless, because the broker can evict an idle session.
                    let _ = connection.request(VERSIONS, |_| request).await;
                }
            });
        }
    }

    /// Handles the result of a Fetch request.
    pub(super) fn fetched(&mut self, node: &Arc<Node>, wanted: Vec<Wanted>, response: Result<FetchResponse>) {
        self.positions.answered(node.id);
        let refused = |code| Error::Refused { api: "Fetch", node: node.clone(), code, message: None };
        let response = response.and_then(|response| match ErrorCode(response.error_code) {
            ErrorCode::NONE => Ok(response),
            code => Err(refused(code)),
        });

        let session = self.sessions.entry(node.id).or_default();
        let response = match response {
            Ok(response) => {
                session.answered(response.session_id);
                response
            }
            // The session was evicted or is out of sync. The next request starts a new one.
            Err(error) if error.code().is_some_and(is_session_error) => {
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

        // From version 13 on, the response has only topic ids, so map them back to names.
        let mut names: Vec<_> = wanted.iter().map(|w| (w.topic, w.asked.partition.topic.as_str())).collect();
        names.dedup_by_key(|(id, _)| *id);
        let names: BTreeMap<_, _> = names.into_iter().filter(|(id, _)| !id.is_nil()).collect();
        let parts = response.responses.into_iter().flat_map(|topic| {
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
                // An incremental response omits unchanged partitions.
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
                // A broker never truncates the first batch, so an incomplete one means corruption.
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
            // A follower may be lagging, so ask the leader before resetting the offset.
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

    /// Handles a corrupt batch. The error is reported only after the application has read the earlier
    /// records.
    fn corrupt(&mut self, node: &Arc<Node>, wanted: &Wanted) {
        let asked = &wanted.asked;
        // The leader's copy may be intact.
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

    /// Handles log divergence: from `offset` on, the broker's log differs from the records already fetched,
    /// for example after an unclean leader election.
    fn diverged(&mut self, wanted: &Wanted, offset: i64, epoch: i32) {
        let asked = &wanted.asked;
        // A follower may be lagging, so ask the leader before truncating.
        if self.positions.return_to_leader(asked) {
            return;
        }

        let why = format!("the log was truncated at offset {offset}, before offset {}", wanted.offset);
        // Without a leader election, the log can diverge only if the topic was recreated.
        let had_election = wanted.leader_epoch > wanted.last_epoch;
        if !had_election || self.client.config().auto_offset_reset == OffsetReset::None {
            return self.reset(asked, &why);
        }

        tracing::warn!("{}: {why}", asked.partition);
        self.sync_position();
        self.positions.truncate(asked, offset, epoch);
    }
}

/// Clears the fields that this version does not support.
fn in_version(mut request: FetchRequest, version: i16) -> FetchRequest {
    if version < FIRST_VERSION_WITH_LAST_EPOCH {
        let partitions = request.topics.iter_mut().flat_map(|topic| &mut topic.partitions);
        partitions.for_each(|partition| partition.last_fetched_epoch = NO_EPOCH);
    }
    request
}

fn is_session_error(code: ErrorCode) -> bool {
    matches!(code, ErrorCode::FETCH_SESSION_ID_NOT_FOUND | ErrorCode::INVALID_FETCH_SESSION_EPOCH)
}
