//! Both sides of a follower's fetch, with their sessions, for the simulation.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use protocol::ErrorCode;
use protocol::messages::fetch_response::{FetchableTopicResponse, PartitionData};
use protocol::messages::{FetchRequest, FetchResponse};
use storage::{AppendError, DoomedFiles, StorageError};

use super::{Broker, Key, Proposal, ReadableLog, Replica};
use crate::api::fetch::read::{Limits, reader};
use crate::api::fetch::{follower, idle, session_request};
use crate::fetch_session::{FetchContext, FoundInPartition};
use crate::replica::partition::{Partition, ReadBound};
use crate::replica::waiters::Wait;
use crate::tasks::replica_fetcher::fetcher::{Action, Fetcher, Input};
use crate::tasks::replica_fetcher::response::Host;
use crate::tasks::replica_fetcher::session::FetchSettings;
use crate::wire::{PartitionKey, TopicKey};

const VERSION: i16 = 17;

/// The fetcher for one leader.
pub struct ReplicaFetcher<L>(Fetcher<L>);

/// What has happened to a fetcher.
pub enum FetcherInput<'a, L> {
    /// The replica follows the fetcher's leader in this epoch.
    Follow(&'a Replica<L>, i32),
    /// It does not any more.
    Remove(Key),
    /// The response to the oldest Fetch.
    Fetched(FetchResponse),
    /// The first and the next offset of the leader, unless it has returned an error.
    Offsets(Option<(i64, i64)>),
    /// The connection has ended.
    Disconnected,
}

/// What the simulation does for a fetcher.
pub enum FetcherAction {
    /// Sends this request.
    Fetch(FetchRequest),
    /// Asks for the offsets of the leader in this epoch. The fetcher gets nothing else before the outcome.
    ListOffsets(Key, i32),
    /// Writes the log starts and the recovery points of all replicas. See [`Replica::checkpointed`].
    KeepLogStarts,
    /// Forgets the open requests.
    Disconnect,
}

/// A broker at one moment, as its fetchers see it.
pub struct Turn<'a> {
    broker: &'a Broker,
    epoch: i64,
    random: u32,
    failure: RefCell<Option<String>>,
}

impl Broker {
    /// The broker with this epoch, and a random number for the pauses.
    pub fn turn(&self, epoch: i64, random: u32) -> Turn<'_> {
        Turn { broker: self, epoch, random, failure: RefCell::default() }
    }

    /// Finds the session of a follower's request. This ends the wait of the request before it.
    ///
    /// # Errors
    /// The error of the whole response.
    pub fn receive(&self, request: &FetchRequest) -> Result<FollowerRequest, ErrorCode> {
        let follower = follower(request, VERSION);
        let limits = Limits {
            max_bytes: usize::MAX,
            bound: ReadBound::LogEnd,
            version: VERSION,
            follower,
            rack: None,
        };
        let context =
            self.sessions.resolve(session_request(request, &limits, None), self.clocks.steady.now_ms())?;
        Ok(FollowerRequest { context, limits, wait: None })
    }
}

impl<L: ReadableLog> ReplicaFetcher<L> {
    /// A fetcher without partitions.
    pub fn new(leader: i32, turn: &Turn<'_>) -> Self {
        Self(Fetcher::new(leader, turn))
    }

    /// Takes an input.
    ///
    /// # Errors
    /// The disk failed, or the leader's records do not fit.
    pub fn step(&mut self, input: FetcherInput<'_, L>, turn: &Turn<'_>) -> Result<(), String> {
        let input = match input {
            FetcherInput::Follow(replica, leader_epoch) => {
                Input::Follow { partition: replica.0.clone(), leader_epoch }
            }
            FetcherInput::Remove(key) => Input::Remove(key),
            FetcherInput::Fetched(response) => Input::Fetched(response),
            FetcherInput::Offsets(range) => Input::Offsets(range),
            FetcherInput::Disconnected => Input::Disconnected,
        };
        self.0.step(input, turn.broker.clocks.steady.now_ms(), turn);
        turn.failure.take().map_or(Ok(()), Err)
    }

    /// The next thing to do. A connection opens at once, and every checkpoint can be written.
    pub fn poll(&mut self, turn: &Turn<'_>) -> Option<FetcherAction> {
        let now_ms = turn.broker.clocks.steady.now_ms();
        match self.0.poll(now_ms, turn)? {
            Action::Connect => {
                self.0.step(Input::Connected(VERSION), now_ms, turn);
                self.poll(turn)
            }
            Action::KeepLogStarts(_) => {
                self.0.step(Input::LogStartsKept(BTreeSet::new()), now_ms, turn);
                Some(FetcherAction::KeepLogStarts)
            }
            Action::AwaitSyncs(_) => unreachable!("no simulated topic has `flush.messages`"),
            Action::Disconnect => Some(FetcherAction::Disconnect),
            Action::Fetch(request) => Some(FetcherAction::Fetch(request)),
            Action::ListOffsets { key, leader_epoch, .. } => {
                Some(FetcherAction::ListOffsets(key, leader_epoch))
            }
        }
    }

    /// When [`ReplicaFetcher::poll`] has something to do without an input.
    pub fn next_deadline(&self) -> Option<i64> {
        self.0.next_deadline()
    }
}

impl<L: ReadableLog> Host<L> for Turn<'_> {
    fn node_id(&self) -> i32 {
        self.broker.config.node_id
    }

    fn terms(&self) -> FetchSettings {
        FetchSettings::new(self.broker.config.node_id, self.epoch, &self.broker.settings)
    }

    fn backoff_max_ms(&self) -> i64 {
        self.broker.settings.replica_fetch_backoff_ms.into()
    }

    fn wall_ms(&self) -> i64 {
        self.broker.clocks.wall.now_ms()
    }

    fn random(&self) -> u32 {
        self.random
    }

    fn is_over_quota(&self) -> bool {
        false
    }

    // No replica is throttled, and a log in memory has no segments.
    fn record_throttled(&self, _: usize) {}
    fn is_short_of_space(&self, _: &Partition<L>) -> bool {
        false
    }

    fn record_write(&self, _: &Partition<L>, _: usize) {}

    fn flush_later(&self, partition: &Arc<Partition<L>>, up_to: i64) {
        if let Err(error) = partition.lock().log.flush(up_to) {
            self.truncation_failed(partition, &error);
        }
    }

    fn remove_later(&self, _: DoomedFiles, _: i64) {}

    fn append_failed(&self, _: &Partition<L>, error: &AppendError) -> ErrorCode {
        self.failure.replace(Some(error.to_string()));
        ErrorCode::KAFKA_STORAGE_ERROR
    }

    fn truncation_failed(&self, _: &Partition<L>, error: &StorageError) {
        self.failure.replace(Some(error.to_string()));
    }
}

/// The request of a follower, at its leader.
pub struct FollowerRequest {
    context: FetchContext,
    limits: Limits,
    /// `None` before the first read.
    wait: Option<Arc<Wait>>,
}

impl FollowerRequest {
    /// Reads the partitions that are not idle. Returns the response, unless the request `may_wait` and finds nothing new.
    pub fn read<L: ReadableLog>(
        &mut self,
        replicas: &BTreeMap<Key, Replica<L>>,
        may_wait: bool,
        proposals: &mut Vec<Proposal<L>>,
    ) -> Option<FetchResponse> {
        let is_first = self.wait.is_none();
        if let Some(wait) = &self.wait {
            self.context.add_changed(wait);
        }
        let mut results = Vec::new();
        for request in &self.context.partitions {
            let (data, proposal) = match replicas.get(&key_of(&request.key)) {
                Some(replica) => {
                    let log_start = is_first.then_some(request.log_start_offset);
                    replica.serve(&reader(request, &self.limits), self.limits.follower, log_start)
                }
                None => {
                    let data =
                        PartitionData::default().with_partition_index(request.key.1).with_high_watermark(-1);
                    (data.with_error_code(ErrorCode::NOT_LEADER_OR_FOLLOWER.code()), None)
                }
            };
            proposals.extend(proposal);
            results.push((request.key.clone(), data));
        }
        let is_ended = self.wait.as_ref().is_some_and(|wait| wait.is_ended());
        if !may_wait || is_ended || results.iter().any(|(_, data)| found(data).is_noteworthy) {
            return Some(self.respond(replicas, results));
        }
        if is_first {
            let wait = self.wait.insert(Wait::for_bytes(0));
            self.context.session.iter().for_each(|session| drop(session.lock().park(wait)));
        }
        None
    }

    fn respond<L: ReadableLog>(
        &self,
        replicas: &BTreeMap<Key, Replica<L>>,
        mut results: Vec<(PartitionKey, PartitionData)>,
    ) -> FetchResponse {
        let mut quiet = Vec::new();
        if let Some(mut session) = self.context.session.as_ref().map(|session| session.lock()) {
            results.retain(|(key, data)| {
                session.keep(key, found(data), &mut quiet) || !self.context.incremental
            });
        }
        let places = quiet.iter().filter_map(|quiet| {
            let replica = replicas.get(&key_of(&quiet.request.key))?;
            Some((
                &quiet.request.key,
                idle::place(&replica.0, &self.context, &self.limits, quiet, |_| false)?,
            ))
        });
        self.context.set_idle(places.collect());
        let topics = results.into_iter().map(|(key, data)| {
            FetchableTopicResponse::default().with_topic_id(key_of(&key).0).with_partitions(vec![data])
        });
        FetchResponse::default().with_session_id(self.context.session_id).with_responses(topics.collect())
    }
}

fn key_of((topic, index): &PartitionKey) -> Key {
    match topic {
        TopicKey::Id(id) => (*id, *index),
        TopicKey::Name(_) => (uuid::Uuid::nil(), *index),
    }
}

fn found(data: &PartitionData) -> FoundInPartition {
    let has_records = data.records.as_ref().is_some_and(|records| !records.is_empty());
    let is_void = data.error_code != 0 || data.diverging_epoch.epoch >= 0;
    let (high_watermark, log_start) = (data.high_watermark, data.log_start_offset);
    FoundInPartition {
        high_watermark,
        log_start,
        has_records,
        is_noteworthy: has_records || is_void,
        is_void,
    }
}
