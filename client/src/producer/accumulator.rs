//! The producer's record accumulator: appends records to batches, and decides which batches are ready to
//! send.
//!
//! The caller supplies the time, the leaders and the random numbers. Nothing here waits, compresses or sends.
//!
//! Invariant: a batch is either in its [`PartitionQueue`], or held by the caller as a [`Taken`] until
//! [`Accumulator::complete_batch`].

mod turns;

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::time::{Duration, Instant};

use protocol::batch::{HEADER_SIZE, RecordData};

use self::turns::WaitingSends;
use super::delivery::{Delivery, Position, Receiver};
use super::failures::Failures;
use super::lane::{Batch, BatchResult, Identity, Pace, PartitionQueue};
use crate::metadata::Partition;
use crate::partitioner::{Chooser, KeyHash, Partitioner};

/// An upper bound on a record's encoded size, excluding its key, value and headers.
const RECORD_OVERHEAD: usize = 32;

/// The producer settings that the accumulator needs.
#[derive(Debug)]
pub(super) struct Rules {
    pub(super) pace: Pace,
    /// The maximum time from a batch's creation until it succeeds or fails (`delivery.timeout.ms`).
    pub(super) delivery_timeout: Duration,
    /// The maximum size of a request, in bytes.
    pub(super) max_request_size: usize,
    /// The maximum number of in-flight requests per broker.
    pub(super) max_in_flight: usize,
    /// Whether batches carry sequence numbers, which let the broker discard duplicates.
    pub(super) is_idempotent: bool,
    pub(super) partitioner: Partitioner,
    pub(super) key_hash: KeyHash,
    /// Whether the default partitioner ignores keys.
    pub(super) ignores_keys: bool,
}

/// An index into [`Accumulator::queues`].
type QueueId = usize;

#[derive(Debug)]
struct Topic {
    name: Arc<str>,
    partitions: usize,
    /// Indexed by partition. Longer than `partitions` if the topic was recreated with fewer partitions.
    queues: Vec<QueueId>,
    chooser: Chooser,
}

#[derive(Debug)]
struct QueueEntry {
    topic: Arc<str>,
    partition: i32,
    queue: PartitionQueue,
}

/// The batch queues of all partitions that the producer knows.
#[derive(Debug)]
pub(super) struct Accumulator {
    pub(super) failures: Arc<Failures>,
    rules: Rules,
    topics: HashMap<Arc<str>, Topic, foldhash::fast::RandomState>,
    queues: Vec<QueueEntry>,
    /// The number of in-flight requests, by broker id.
    in_flight: HashMap<i32, usize>,
    identity: Option<Identity>,
    /// The sender's next scheduled wakeup.
    planned: Option<Instant>,
    /// The number of callers, such as `flush`, that need batches to be sent without waiting for `linger.ms`.
    pub(super) skip_linger_count: usize,
    pub(super) waiting_sends: WaitingSends,
}

/// A record with its destination and timestamp.
#[derive(Debug, Clone, Copy)]
pub(super) struct Addressed<'a> {
    pub(super) topic: &'a str,
    pub(super) partition: Option<i32>,
    pub(super) timestamp: i64,
    pub(super) data: RecordData<'a>,
}

/// The result of [`Accumulator::append`].
#[derive(Debug)]
pub(super) struct Appended {
    pub(super) delivery: Delivery,
    /// Whether to wake the sender, because a batch is ready before its scheduled wakeup.
    pub(super) wake: bool,
}

/// Why a record could not be appended.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum NotTaken {
    /// The topic is not known yet: see [`Accumulator::know`].
    UnknownTopic,
    /// The partition does not exist. Holds the topic's partition count.
    UnknownPartition(i32),
}

/// A batch that was removed from its queue, to be sent or expired.
#[derive(Debug)]
pub(super) struct Taken {
    queue: QueueId,
    pub(super) topic: Arc<str>,
    pub(super) partition: i32,
    pub(super) batch: Batch,
}

/// The sender's next actions.
#[derive(Debug, Default)]
pub(super) struct Plan {
    /// The batches to send, keyed by broker id. Each entry becomes one Produce request.
    pub(super) requests: BTreeMap<i32, Vec<Taken>>,
    /// Batches whose delivery timeout has expired.
    pub(super) expired: Vec<Taken>,
    /// Topics that have a ready batch for a partition with no known leader.
    pub(super) lost: Vec<Arc<str>>,
    /// Whether a batch is waiting for a producer id.
    pub(super) needs_identity: bool,
    /// Whether more batches may be ready, so that the sender should plan again immediately.
    pub(super) again: bool,
}

/// Returns the number of bytes of `buffer.memory` to reserve for a record.
pub(super) fn memory_of(record: &RecordData<'_>) -> usize {
    let length = |field: Option<&[u8]>| field.map_or(0, <[u8]>::len);
    let headers = record.headers.iter().map(|(key, value)| key.len() + length(*value) + 10);
    length(record.key) + length(record.value) + headers.sum::<usize>() + RECORD_OVERHEAD
}

impl Accumulator {
    pub(super) fn new(rules: Rules) -> Self {
        Self {
            failures: Arc::default(),
            rules,
            topics: HashMap::default(),
            queues: Vec::new(),
            in_flight: HashMap::new(),
            identity: None,
            planned: None,
            skip_linger_count: 0,
            waiting_sends: WaitingSends::default(),
        }
    }

    /// Sets a topic's partition count, and creates lanes for new partitions.
    pub(super) fn know(&mut self, name: &str, partitions: usize, random: u32) {
        let name: Arc<str> =
            self.topics.get_key_value(name).map_or_else(|| name.into(), |(name, _)| name.clone());
        let topic = self.topics.entry(name.clone()).or_insert_with(|| Topic {
            name: name.clone(),
            partitions,
            queues: Vec::new(),
            chooser: Chooser::new(random),
        });
        topic.partitions = partitions;
        for partition in topic.queues.len()..partitions {
            topic.queues.push(self.queues.len());
            self.queues.push(QueueEntry {
                topic: name.clone(),
                partition: partition as i32,
                queue: PartitionQueue::default(),
            });
        }
    }

    /// Updates a topic's partitions, and makes the partitioner prefer those that have a leader.
    pub(super) fn learn(&mut self, name: &str, partitions: &[Partition], random: u32) {
        self.know(name, partitions.len(), random);
        if let Some(topic) = self.topics.get_mut(name) {
            let with_leader = partitions.iter().filter(|partition| partition.leader.is_some());
            topic.chooser.prefer(with_leader.map(|partition| partition.index).collect());
        }
    }

    /// The topics that records were sent to.
    pub(super) fn topics(&self) -> impl Iterator<Item = &Arc<str>> {
        self.topics.keys()
    }

    /// Puts the topic's waiting records up to the turn `last` into batches. Returns whether to wake the
    /// sender, and whether the last of them was taken.
    pub(super) fn append_waiting(
        &mut self,
        topic: &str,
        last: u64,
        now: Instant,
    ) -> (bool, Result<(), NotTaken>) {
        if !self.topics.contains_key(topic) {
            return (false, Err(NotTaken::UnknownTopic));
        }

        let (mut waiting_sends, mut wake, mut taken) =
            (std::mem::take(&mut self.waiting_sends), false, Ok(()));
        waiting_sends.serve(topic, last, |record| match self.append(record, now) {
            Ok(appended) => {
                (wake, taken) = (wake || appended.wake, Ok(()));
                Some(appended.delivery)
            }
            Err(why) => {
                taken = Err(why);
                None
            }
        });
        self.waiting_sends = waiting_sends;
        (wake, taken)
    }

    /// Puts a record into a batch.
    pub(super) fn append(&mut self, record: &Addressed<'_>, now: Instant) -> Result<Appended, NotTaken> {
        let topic = self.topics.get_mut(record.topic).ok_or(NotTaken::UnknownTopic)?;
        let size = memory_of(&record.data);
        let partition = record.partition.unwrap_or_else(|| choose(&self.rules, topic, &record.data, size));
        let queue = usize::try_from(partition).ok().and_then(|at| topic.queues[..topic.partitions].get(at));
        let queue = *queue.ok_or(NotTaken::UnknownPartition(topic.partitions as i32))?;

        let pace = &self.rules.pace;
        let queue = &mut self.queues[queue].queue;
        let full_size = queue.full_size(pace);
        let (batch, is_new) = queue.open(size, pace, now);
        let outcome = batch.outcome.clone();
        let index = batch.count;
        batch.count += 1;
        batch.reserved += size;
        if let Some(builder) = batch.builder() {
            builder.push(record.timestamp, &record.data);
        }
        let is_full = batch.size() >= full_size;

        // A new or full batch may be ready before the sender's next wakeup. Starting a new batch also makes
        // the previous one ready.
        let ready_at =
            (is_new || is_full).then(|| queue.ready_at(pace, self.skip_linger_count > 0)).flatten();
        let wake = ready_at.is_some_and(|at| self.planned.is_none_or(|planned| at < planned));
        if wake {
            // The next records need not wake the sender again.
            self.planned = ready_at;
        }

        let position =
            Position { topic: topic.name.clone(), partition, offset: None, timestamp: record.timestamp };
        Ok(Appended { delivery: Delivery { outcome, index, position }, wake })
    }

    /// Takes the batches to send now, at most one per partition, and schedules the next wakeup.
    ///
    /// `leader` returns the broker id of a partition's leader, `Some(None)` if the leader is known but cannot
    /// be sent to yet, or `None` if it is unknown.
    pub(super) fn plan(
        &mut self,
        now: Instant,
        mut leader: impl FnMut(&str, i32) -> Option<Option<i32>>,
    ) -> Plan {
        let mut plan = Plan::default();
        let mut sizes: HashMap<i32, usize> = HashMap::new();
        let skip_linger = self.skip_linger_count > 0;
        let mut next = None::<Instant>;
        let mut wake_at = |at: Instant| next = Some(next.map_or(at, |next| next.min(at)));

        for (id, QueueEntry { topic, partition, queue }) in self.queues.iter_mut().enumerate() {
            let taken = |batch| Taken { queue: id, topic: topic.clone(), partition: *partition, batch };
            let Some(oldest) = queue.oldest() else { continue };
            if let Some(limit) = now.checked_sub(self.rules.delivery_timeout).filter(|limit| oldest <= *limit)
            {
                plan.expired.extend(queue.expire(limit).into_iter().map(taken));
            }
            if let Some(oldest) = queue.oldest() {
                wake_at(oldest + self.rules.delivery_timeout);
            }

            let Some(ready_at) = queue.ready_at(&self.rules.pace, skip_linger) else { continue };
            if ready_at > now {
                wake_at(ready_at);
                continue;
            }

            if self.rules.is_idempotent && queue.needs_identity() && self.identity.is_none() {
                plan.needs_identity = true;
                continue;
            }

            let node = match leader(topic, *partition) {
                Some(Some(node)) => node,
                Some(None) => continue,
                None => {
                    if plan.lost.last() != Some(topic) {
                        plan.lost.push(topic.clone());
                    }
                    continue;
                }
            };

            // A request's first batch is exempt from the size limit, or a large batch would never be sent.
            let (size, in_flight) =
                (sizes.entry(node).or_default(), self.in_flight.get(&node).copied().unwrap_or(0));
            let batch_size = queue.next_size();
            let is_request_full = *size > 0 && *size + batch_size > self.rules.max_request_size;
            if in_flight >= self.rules.max_in_flight || is_request_full {
                plan.again |= is_request_full;
                continue;
            }

            *size += batch_size;
            plan.requests.entry(node).or_default().extend(queue.take(self.identity).map(taken));
            plan.again |= queue.ready_at(&self.rules.pace, skip_linger).is_some_and(|at| at <= now);
        }

        for node in plan.requests.keys() {
            *self.in_flight.entry(*node).or_default() += 1;
        }
        self.planned = next;
        plan
    }

    /// The sender's next scheduled wakeup, if any.
    pub(super) fn planned(&self) -> Option<Instant> {
        self.planned
    }

    /// Records that a request to this broker has completed or failed.
    pub(super) fn on_response(&mut self, node: i32) {
        if let Some(in_flight) = self.in_flight.get_mut(&node) {
            *in_flight = in_flight.saturating_sub(1);
        }
    }

    /// Adjusts a verdict for the state of the batch and its partition. See [`PartitionQueue::explain`].
    pub(super) fn explain(&self, taken: &Taken, batch_result: BatchResult) -> BatchResult {
        self.queues[taken.queue].queue.explain(&taken.batch, batch_result, &self.rules.pace)
    }

    /// Completes a sent batch, or keeps it for a retry. Returns the bytes of `buffer.memory` that this frees.
    pub(super) fn complete_batch(&mut self, taken: Taken, batch_result: BatchResult, now: Instant) -> usize {
        let queue = &mut self.queues[taken.queue].queue;
        let finished = queue.complete_batch(taken.batch, batch_result, &self.rules.pace, now);
        if queue.needs_identity() {
            // The partition has exhausted its epochs, so a new producer id is needed.
            self.identity = None;
        }
        finished.map_or(0, |(batch, result)| {
            let reserved = batch.reserved;
            batch.finish(result, &self.failures);
            reserved
        })
    }

    /// Sets the producer id and epoch for partitions that have none yet.
    pub(super) fn identify(&mut self, identity: Identity) {
        self.identity = Some(identity);
    }

    /// Sets a new producer id and epoch, and resets all sequence numbers. No batches may be pending.
    pub(super) fn renew(&mut self, identity: Identity) {
        self.queues.iter_mut().for_each(|slot| slot.queue.renew());
        self.identity = Some(identity);
    }

    /// Removes all batches that are not in flight.
    pub(super) fn abandon(&mut self) -> Vec<Batch> {
        self.queues.iter_mut().flat_map(|slot| slot.queue.abandon()).collect()
    }

    /// Returns a receiver for the result of each incomplete batch.
    pub(super) fn unfinished(&self) -> Vec<Receiver> {
        self.queues.iter().flat_map(|slot| slot.queue.unfinished()).collect()
    }

    /// Whether no batch is queued or in flight.
    pub(super) fn is_idle(&self) -> bool {
        self.queues.iter().all(|slot| slot.queue.is_idle())
    }
}

/// Runs the partitioner for a record without an explicit partition.
fn choose(rules: &Rules, topic: &mut Topic, record: &RecordData<'_>, size: usize) -> i32 {
    let partitions = topic.partitions as i32;
    match &rules.partitioner {
        Partitioner::Default => {
            let key = record.key.filter(|_| !rules.ignores_keys);
            let hashed = key.and_then(|key| rules.key_hash.partition(key, partitions));
            hashed.unwrap_or_else(|| {
                topic.chooser.sticky(partitions, size, rules.pace.batch_size.max(HEADER_SIZE))
            })
        }
        Partitioner::RoundRobin => topic.chooser.next(partitions),
        Partitioner::Custom(choose) => {
            choose(&topic.name, record.key, record.value, partitions).rem_euclid(partitions.max(1))
        }
    }
}
