//! Reads a log with ListOffsets and Fetch, without a group or a fetch session.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::{Arc, OnceLock};

use client::{Admin, ErrorCode, OffsetAt, Target, Topic, TopicPartition};
use protocol::batch::{BatchHeader, batches};
use protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use protocol::messages::fetch_response::PartitionData;
use protocol::messages::{FetchRequest, TopicName};
use tokio::runtime::Handle;
use uuid::Uuid;

use crate::log::{Log, Piece, ReadLog, RecordFate};
use crate::problem::Problem;
use crate::source::Logs;

/// From this version on, Fetch identifies a topic by its id.
const FETCH_WITH_IDS: i16 = 13;
/// A round trip costs more than these bytes.
const MIN_FETCH_BYTES: usize = 64 * 1024;

struct RemoteLog {
    admin: Admin,
    runtime: Handle,
    name: TopicPartition,
    topic_id: Uuid,
    failure: OnceLock<Problem>,
}

pub(super) async fn find(admin: &Admin, topics: &[Topic]) -> Logs {
    let mut ids = BTreeMap::new();
    for topic in topics {
        let led = topic.partitions.iter().filter(|partition| partition.leader.is_some());
        ids.extend(led.map(|partition| (TopicPartition::new(&topic.name, partition.index), topic.id)));
    }

    let [starts, ends] = [OffsetAt::Earliest, OffsetAt::Latest]
        .map(|at| Vec::from_iter(ids.keys().map(|name| (name.clone(), at))));
    let (starts, ends) = tokio::join!(admin.list_offsets(starts), admin.list_offsets(ends));
    let [starts, ends] = [starts, ends].map(|found| {
        BTreeMap::from_iter(found.into_iter().filter_map(|(name, found)| Some((name, found.ok()?.offset?))))
    });

    let logs = ids.into_iter().filter_map(|(name, topic_id)| {
        let (start, end) = (*starts.get(&name)?, *ends.get(&name)?);
        let reader = RemoteLog {
            admin: admin.clone(),
            runtime: Handle::current(),
            name: name.clone(),
            topic_id,
            failure: OnceLock::new(),
        };
        Some((name, Log { start, end: end.max(start), reader: Arc::new(reader) }))
    });
    logs.collect()
}

impl RemoteLog {
    fn fetch(&self, offset: i64, max_bytes: usize, only_decided: bool) -> Result<PartitionData, Problem> {
        let TopicPartition { topic: name, partition: index } = &self.name;
        let request = |version| {
            let max_bytes = max_bytes.max(MIN_FETCH_BYTES) as i32;
            let partition = FetchPartition::default()
                .with_partition(*index)
                .with_fetch_offset(offset)
                .with_partition_max_bytes(max_bytes);
            let topic = FetchTopic::default().with_partitions(vec![partition]);
            FetchRequest::default().with_isolation_level(only_decided.into()).with_topics(vec![
                match version {
                    FETCH_WITH_IDS.. => topic.with_topic_id(self.topic_id),
                    _ => topic.with_topic(TopicName(name.clone().into())),
                },
            ])
        };
        let response =
            self.runtime.block_on(self.admin.client().call_as(Target::Leader(name, *index), request))?.body;

        let partition = response.responses.into_iter().flat_map(|topic| topic.partitions).next();
        match (
            ErrorCode(partition.as_ref().map_or(response.error_code, |partition| partition.error_code)),
            partition,
        ) {
            (ErrorCode::NONE, Some(partition)) => Ok(partition),
            (ErrorCode::TOPIC_AUTHORIZATION_FAILED, _) => {
                Err(Problem::new(403, format!("this login lacks the READ permission on {name}")))
            }
            (code, _) => Err(Problem::new(502, code.message())),
        }
    }
}

impl ReadLog for RemoteLog {
    fn read(&self, offset: i64, max_bytes: usize) -> Option<Piece> {
        // Only a fetch with read_committed lists the aborted transactions, but it ends at the last stable
        // offset.
        let fetched =
            self.fetch(offset, max_bytes, true).and_then(|decided| match decided.records.as_deref() {
                None | Some([]) => Ok(piece(self.fetch(offset, max_bytes, false)?, RecordFate::Open)),
                Some(_) => Ok(piece(decided, RecordFate::Committed)),
            });
        fetched.map_err(|failure| self.failure.set(failure)).ok()
    }

    fn offset_at(&self, timestamp: i64) -> Option<i64> {
        let found = self
            .runtime
            .block_on(self.admin.list_offsets([(self.name.clone(), OffsetAt::Time(timestamp.max(0)))]));
        Some(found.all().ok()?.pop()?.1.offset.unwrap_or(i64::MAX))
    }

    fn is_remote(&self) -> bool {
        true
    }

    fn failure(&self) -> Option<Problem> {
        self.failure.get().cloned()
    }
}

/// `unless_aborted` is the fate of the transactions that the response does not list.
fn piece(fetched: PartitionData, unless_aborted: RecordFate) -> Piece {
    let mut bytes = fetched.records.unwrap_or_default();
    let headers = Vec::from_iter(batches(&bytes).map_while(|batch| batch.ok()?.header().ok()));
    // A response may end within a batch. Without any whole batch it is damaged, which the walk reports.
    if !headers.is_empty() {
        bytes.truncate(headers.iter().map(BatchHeader::size).sum());
    }

    // An aborted transaction lasts until its producer's next marker.
    let aborted = fetched.aborted_transactions.into_iter().flatten().map(|aborted| {
        let (producer, first) = (aborted.producer_id.0, aborted.first_offset);
        let later = &headers[headers.partition_point(|batch| batch.base_offset < first)..];
        let marker = later.iter().find(|batch| batch.is_control() && batch.producer_id == producer);
        (producer, first..marker.map_or(i64::MAX, |marker| marker.base_offset))
    });
    let aborted: Vec<(i64, Range<i64>)> = aborted.collect();

    let fate = move |batch: &BatchHeader| {
        let is_aborted = aborted.iter().any(|(producer, offsets)| {
            *producer == batch.producer_id && offsets.contains(&batch.last_offset())
        });
        if is_aborted { RecordFate::Aborted } else { unless_aborted }
    };
    let last_stable = Some(fetched.last_stable_offset).filter(|offset| *offset >= 0);
    Piece { batches: bytes, log_start: fetched.log_start_offset, last_stable, fate: Box::new(fate) }
}
