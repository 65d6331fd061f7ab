//! The fetch requests of a follower. With a session, a request leaves out the partitions that have not
//! changed.
//!
//! The code is pure. Source: Kafka's `FetchSessionHandler`, KIP-227.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::mem;

use protocol::messages::fetch_request::{FetchPartition, FetchTopic, ForgottenTopic, ReplicaState};
use protocol::messages::{BrokerId, FetchRequest};
use uuid::Uuid;

use super::Key;
use crate::config::BrokerSettings;
use crate::replica::partition::PartitionState;
use crate::replica::reserve::FETCH_BYTES_WITHOUT_SPACE;

/// The versions of Fetch that a follower supports: with topic ids and diverging epochs.
pub(super) const FETCH_VERSIONS: std::ops::RangeInclusive<i16> = 13..=17;

/// The position of a follower in one partition, for a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Position {
    pub(super) leader_epoch: i32,
    /// The fetch offset. This is normally the end of the follower's log (see [`Position::of`]).
    pub(super) offset: i64,
    /// The epoch of the last batch. -1 if the log is empty.
    pub(super) last_epoch: i32,
    pub(super) log_start: i64,
    /// Whether the follower would discard the records for lack of disk space. It signals this to the leader
    /// by requesting only [`FETCH_BYTES_WITHOUT_SPACE`] bytes of the partition.
    pub(super) is_short_of_space: bool,
    /// Whether the leader probably has more than the usual limit of the partition.
    pub(super) is_behind: bool,
}

impl Position {
    /// The current fetch position of a replica. `log_start` is its log start offset on disk. If the log has a
    /// hole (a range of lost records), the position is the start of the hole instead of the log end.
    pub(super) fn of(state: &PartitionState, log_start: i64, is_short_of_space: bool) -> Self {
        let (offset, last_epoch) = match state.hole() {
            // Send the epoch of the last record before the hole. If the hole is at the log start, there is no
            // such record, so send the epoch of the records after the hole. A leader whose own log is empty
            // can then see that this follower has records.
            Some(hole) => (hole, state.log.epoch_for_offset(state.log.log_start_offset().max(hole - 1))),
            None => (state.log.log_end_offset(), state.log.latest_epoch()),
        };
        Self {
            leader_epoch: state.leader_epoch,
            offset,
            last_epoch: last_epoch.unwrap_or(-1),
            log_start: log_start.min(offset),
            is_short_of_space,
            is_behind: false,
        }
    }

    /// The entry for partition `index` in a request.
    pub(super) fn in_request(&self, index: i32, max_bytes: i32) -> FetchPartition {
        FetchPartition::default()
            .with_partition(index)
            .with_current_leader_epoch(self.leader_epoch)
            .with_fetch_offset(self.offset)
            .with_last_fetched_epoch(self.last_epoch)
            .with_log_start_offset(self.log_start)
            .with_partition_max_bytes(max_bytes)
    }
}

/// The limits and the wait time of every request.
#[derive(Clone, Copy, Debug)]
pub(super) struct FetchSettings {
    pub(super) broker_id: i32,
    pub(super) broker_epoch: i64,
    pub(super) max_wait_ms: i32,
    pub(super) min_bytes: i32,
    pub(super) max_bytes: i32,
    pub(super) partition_max_bytes: i32,
    /// Replaces `partition_max_bytes` for a partition that is behind.
    pub(super) catch_up_bytes: i32,
}

impl FetchSettings {
    pub(super) fn new(broker_id: i32, broker_epoch: i64, settings: &BrokerSettings) -> Self {
        let partition_max_bytes = settings.replica_fetch_max_bytes.max(FETCH_BYTES_WITHOUT_SPACE + 1);
        Self {
            broker_id,
            broker_epoch,
            max_wait_ms: settings.replica_fetch_wait_max_ms,
            min_bytes: settings.replica_fetch_min_bytes,
            max_bytes: settings.replica_fetch_response_max_bytes,
            partition_max_bytes,
            catch_up_bytes: partition_max_bytes,
        }
    }

    /// Sets this follower's replica id in a request, and from version 15 also its broker epoch.
    pub(super) fn identify(&self, request: &mut FetchRequest, version: i16) {
        if version >= 15 {
            request.replica_state = ReplicaState::default()
                .with_replica_id(BrokerId(self.broker_id))
                .with_replica_epoch(self.broker_epoch);
        } else {
            request.replica_id = BrokerId(self.broker_id);
        }
    }
}

/// The follower's side of the session with a leader.
#[derive(Debug, Default)]
pub(super) struct FollowerSession {
    id: i32,
    epoch: i32,
    positions: BTreeMap<Key, Position>,
    /// The partitions that the next request must add, update or remove from the session.
    unsent: BTreeSet<Key>,
    /// The positions that were sent in each request in flight, oldest request first. They are needed to
    /// interpret the responses. Each map goes from a partition to its position in that request, or to `None`
    /// if the request did not fetch it. A partition is in the map only if its entry in `positions` has
    /// changed since the request was sent.
    in_flight: VecDeque<BTreeMap<Key, Option<Position>>>,
}

impl FollowerSession {
    /// Whether the leader has created this session. Only then may a second request be sent while the response
    /// to the previous one is outstanding.
    pub(super) fn is_open(&self) -> bool {
        self.id != 0
    }

    /// The number of requests in flight.
    pub(super) fn in_flight(&self) -> usize {
        self.in_flight.len()
    }

    /// Whether there is no partition to fetch.
    pub(super) fn is_empty(&self) -> bool {
        self.positions.is_empty()
    }

    /// Sets the position for the next requests. `None` leaves the partition out.
    pub(super) fn set(&mut self, key: Key, position: Option<Position>) {
        let before = match position {
            Some(position) => self.positions.insert(key, position),
            None => self.positions.remove(&key),
        };
        if before != position {
            self.unsent.insert(key);
            self.in_flight.iter_mut().for_each(|sent| _ = sent.entry(key).or_insert(before));
        }
    }

    /// The partition's position in the oldest request in flight.
    pub(super) fn requested_position(&self, key: &Key) -> Option<Position> {
        let earlier = self.in_flight.front()?.get(key).copied();
        earlier.unwrap_or_else(|| self.positions.get(key).copied())
    }

    /// Forgets the oldest request in flight, once its response has been processed.
    pub(super) fn complete_request(&mut self) {
        self.in_flight.pop_front();
    }

    /// Builds the next request. `version` must be at least 13, because the request identifies topics by id.
    pub(super) fn request(&mut self, version: i16, settings: &FetchSettings) -> FetchRequest {
        // A full fetch lists every partition, and an incremental one only those that have changed.
        let is_full = self.id == 0;
        let unsent = mem::take(&mut self.unsent);
        let named = if is_full { self.positions.keys().copied().collect() } else { unsent };

        let mut topics: BTreeMap<Uuid, Vec<FetchPartition>> = BTreeMap::new();
        let mut forgotten: BTreeMap<Uuid, Vec<i32>> = BTreeMap::new();
        for key @ (topic, index) in &named {
            let Some(position) = self.positions.get(key) else {
                forgotten.entry(*topic).or_default().push(*index);
                continue;
            };
            let max_bytes = if position.is_short_of_space {
                FETCH_BYTES_WITHOUT_SPACE
            } else if position.is_behind {
                settings.catch_up_bytes
            } else {
                settings.partition_max_bytes
            };
            topics.entry(*topic).or_default().push(position.in_request(*index, max_bytes));
        }
        self.in_flight.push_back(BTreeMap::new());

        let topic = |(id, partitions)| FetchTopic::default().with_topic_id(id).with_partitions(partitions);
        let gone = |(id, partitions)| ForgottenTopic::default().with_topic_id(id).with_partitions(partitions);
        let mut request = FetchRequest::default()
            .with_max_wait_ms(settings.max_wait_ms)
            .with_min_bytes(settings.min_bytes)
            .with_max_bytes(settings.max_bytes)
            .with_session_id(self.id)
            .with_session_epoch(self.epoch)
            .with_topics(topics.into_iter().map(topic).collect())
            .with_forgotten_topics_data(forgotten.into_iter().map(gone).collect());
        settings.identify(&mut request, version);

        // The session epoch wraps around to 1, because 0 requests a new session.
        if !is_full {
            self.epoch = if self.epoch == i32::MAX { 1 } else { self.epoch + 1 };
        }
        request
    }

    /// Records the session id from the response to a full fetch. 0 means that the leader has not created a
    /// session.
    pub(super) fn opened(&mut self, id: i32) {
        if self.id == 0 && id != 0 {
            self.id = id;
            self.epoch = 1;
        }
    }

    /// Discards the session, so that the next request is a full fetch.
    pub(super) fn reset(&mut self) {
        *self = Self::default();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TERMS: FetchSettings = FetchSettings {
        broker_id: 2,
        broker_epoch: 9,
        max_wait_ms: 500,
        min_bytes: 1,
        max_bytes: 1000,
        partition_max_bytes: 100,
        catch_up_bytes: 100,
    };

    fn at(offset: i64) -> Position {
        Position {
            leader_epoch: 1,
            offset,
            last_epoch: 1,
            log_start: 0,
            is_short_of_space: false,
            is_behind: false,
        }
    }

    fn key(index: i32) -> Key {
        (Uuid::from_u128(1), index)
    }

    /// The request for exactly these partitions, each with its offset.
    fn request(session: &mut FollowerSession, offsets: &[(i32, i64)]) -> FetchRequest {
        for index in 0..3 {
            session.set(key(index), offsets.iter().find(|of| of.0 == index).map(|of| at(of.1)));
        }
        session.request(17, &TERMS)
    }

    fn named(request: &FetchRequest) -> (i32, Vec<(i32, i64)>, Vec<i32>) {
        let named = request.topics.iter().flat_map(|t| &t.partitions);
        let forgotten = request.forgotten_topics_data.iter().flat_map(|t| t.partitions.clone());
        let named = named.map(|p| (p.partition, p.fetch_offset)).collect();
        (request.session_epoch, named, forgotten.collect())
    }

    #[test]
    fn incremental_fetch_lists_only_changed_partitions() {
        let mut session = FollowerSession::default();
        let full = request(&mut session, &[(0, 5), (1, 6)]);
        assert_eq!(named(&full), (0, vec![(0, 5), (1, 6)], vec![]));
        assert_eq!((full.replica_state.replica_id.0, full.replica_state.replica_epoch), (2, 9));
        session.opened(77);
        assert_eq!(named(&request(&mut session, &[(0, 5), (1, 9)])), (1, vec![(1, 9)], vec![]));
        assert_eq!(named(&request(&mut session, &[(1, 9), (2, 0)])), (2, vec![(2, 0)], vec![0]));
        session.reset();
        assert_eq!(named(&request(&mut session, &[(1, 9)])), (0, vec![(1, 9)], vec![]));
    }

    #[test]
    fn every_fetch_is_full_without_a_session() {
        let mut session = FollowerSession::default();
        for _ in 0..2 {
            assert_eq!(named(&request(&mut session, &[(0, 5)])), (0, vec![(0, 5)], vec![]));
            session.opened(0);
        }
    }

    #[test]
    fn response_is_matched_with_the_positions_of_its_own_request() {
        let mut session = FollowerSession::default();
        request(&mut session, &[(0, 5)]);
        session.opened(77);
        // The second request overtakes the first one for partition 1. The third
        // one follows after the first response had records for partition 0.
        request(&mut session, &[(0, 5), (1, 0)]);
        request(&mut session, &[(0, 9), (1, 0), (2, 0)]);
        let requested_position = [(); 3].map(|()| {
            let requested_position =
                [0, 1].map(|index| session.requested_position(&key(index)).map(|position| position.offset));
            session.complete_request();
            requested_position
        });
        assert_eq!(requested_position, [[Some(5), None], [Some(5), Some(0)], [Some(9), Some(0)]]);
    }
}
