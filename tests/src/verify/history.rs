//! A list of the events that the clients of a cluster saw during faults, and the rules that these events must keep.
//!
//! Every value is sent once by one process, and it contains its origin. So a record that is lost, moved, duplicated or
//! invented can be recognized. Times are microseconds of a clock that all processes of this machine share. If the
//! events do not show whether a rule was broken, it counts as kept. For example, a request without an answer may or
//! may not have had its effect.
//!
//! Each rule has its own file with the statement,
//! its source, and a test that the rule finds a violation.

use std::collections::BTreeMap;
use std::fmt;
use std::io::{self, Write};
use std::ops::Range;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use rustix::time::{ClockId, clock_gettime};

pub mod acknowledged_writes_stay;
pub mod commits_stay;
pub mod compaction_keeps_outcomes;
pub mod consumers_skip_nothing;
pub mod everything_becomes_readable;
pub mod facts;
#[cfg(test)]
mod made_up;
pub mod no_duplicates;
pub mod no_phantom_reads;
pub mod offsets_go_with_their_topic;
pub mod one_leader_per_epoch;
pub mod one_value_per_offset;
pub mod producers_keep_their_order;
pub mod replicas_agree;
pub mod service_returns;
pub mod shared_records_reach_members;
pub mod the_end_never_retreats;
pub mod topics_stay;
pub mod writes_become_visible;

use facts::Facts;

/// Microseconds of the system's monotonic clock, which all processes share.
pub type Micros = u64;

/// The time now.
pub fn now() -> Micros {
    let now = clock_gettime(ClockId::Monotonic);
    now.tv_sec as u64 * 1_000_000 + now.tv_nsec as u64 / 1000
}

/// A partition.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct PartitionId {
    /// The topic.
    pub topic: Arc<str>,
    /// The index of the partition.
    pub partition: i32,
}

impl PartitionId {
    /// The partition `partition` of a topic.
    pub fn new(topic: &str, partition: i32) -> PartitionId {
        PartitionId { topic: topic.into(), partition }
    }
}

impl fmt::Debug for PartitionId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{}", self.topic, self.partition)
    }
}

/// The value of a record: its sender, the life of the sender, and a number.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Value {
    /// The number of the process.
    pub process: u32,
    /// Goes up when the process starts anew with a new producer id.
    pub life: u32,
    /// The number of the value in this life.
    pub number: u32,
}

impl Value {
    /// Parses the text of a record. The part after the third number is padding.
    pub fn parse(text: &[u8]) -> Option<Value> {
        let mut parts = std::str::from_utf8(text).ok()?.splitn(4, '.');
        let (process, life) = (parts.next()?.parse().ok()?, parts.next()?.parse().ok()?);
        let number = parts.next()?.parse().ok()?;
        parts.next()?;
        Some(Value { process, life, number })
    }

    /// The text for a record.
    pub fn text(self, padding: usize) -> String {
        format!("{self:?}.{}", "x".repeat(padding))
    }
}

impl fmt::Debug for Value {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}.{}", self.process, self.life, self.number)
    }
}

/// The result of a batch.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum BatchOutcome {
    /// The batch was acknowledged.
    Acknowledged {
        /// Offset of the first record; `None` if the broker only says that the batch exists already.
        offset: Option<i64>,
        /// The broker and its leader epoch, if the client knows them.
        leader: Option<(usize, i32)>,
    },
    /// The batch was certainly not written.
    Refused,
    /// The broker says that an earlier batch is missing, although all earlier batches were acknowledged.
    Forgotten,
    /// The batch may exist or not.
    Unknown,
}

/// The log of a partition on one node: base offset, last offset, leader epoch and checksum of each batch.
pub type Chain = Vec<(i64, i64, i32, u32)>;

/// An event that happened or was observed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Event {
    /// A client sends a batch for the first time.
    Sent {
        /// The time.
        at: Micros,
        /// The partition.
        place: PartitionId,
        /// The records, in order.
        values: Vec<Value>,
        /// Whether the client repeats the batch with the same sequence numbers until it knows the result.
        idempotent: bool,
    },
    /// The result of the batch that starts with this value. Without this event, the result of a batch is unknown.
    Answered {
        /// The time.
        at: Micros,
        /// The first value of the batch.
        first: Value,
        /// The result.
        outcome: BatchOutcome,
    },
    /// A read of a consumer.
    Polled {
        /// When the request was sent.
        began: Micros,
        /// When the answer arrived.
        at: Micros,
        /// The process number of the consumer.
        process: u32,
        /// Goes up when the consumer's partitions are assigned anew.
        generation: u32,
        /// The broker that answered, if the consumer knows it.
        source: Option<usize>,
        /// The partition.
        place: PartitionId,
        /// The requested offset, if the consumer knows it.
        position: Option<i64>,
        /// The high watermark in the answer; `None` if the consumer does not know it or the broker returned an error.
        high_watermark: Option<i64>,
        /// The records by offset. `None` is a value that no process writes.
        records: Vec<(i64, Option<Value>)>,
        /// The first offset and the leader epoch of each batch.
        epochs: Vec<(i64, i32)>,
    },
    /// All records of a replica up to its high watermark were read, after all faults were repaired.
    ReadWhole {
        /// When the first request was sent.
        began: Micros,
        /// The process number of these reads in [`Event::Polled`].
        process: u32,
        /// The partition.
        place: PartitionId,
        /// The node of the replica.
        node: usize,
    },
    /// ListOffsets of the latest offset.
    Ended {
        /// When the request was sent.
        began: Micros,
        /// When the answer arrived.
        at: Micros,
        /// The process number of the client. Its leader epochs never go down.
        process: u32,
        /// The partition.
        place: PartitionId,
        /// The leader epoch that the client asked for and the broker accepted.
        epoch: i32,
        /// The latest offset.
        latest: i64,
    },
    /// The leader of a partition, according to a broker.
    Led {
        /// The time.
        at: Micros,
        /// The broker.
        observer: usize,
        /// The partition.
        place: PartitionId,
        /// The leader epoch.
        epoch: i32,
        /// The leader of this epoch.
        leader: usize,
    },
    /// The active controller, according to a node.
    Controlled {
        /// The time.
        at: Micros,
        /// The node.
        observer: usize,
        /// The Raft epoch.
        epoch: i32,
        /// The leader of this epoch.
        leader: usize,
    },
    /// A topic was created or deleted, or the list of topics was read.
    Topics {
        /// When the request was sent.
        began: Micros,
        /// When the answer arrived.
        at: Micros,
        /// The change or the list.
        what: TopicEvent,
    },
    /// A client committed an offset of a group. The answer was a success, or there was no answer.
    Committed {
        /// When the request was sent.
        began: Micros,
        /// When the answer arrived.
        at: Micros,
        /// The partition.
        place: PartitionId,
        /// The offset.
        offset: i64,
        /// Whether the commit was acknowledged.
        acknowledged: bool,
    },
    /// A client read the committed offset of a group.
    CommitRead {
        /// When the request was sent.
        began: Micros,
        /// The partition.
        place: PartitionId,
        /// The offset; -1 if there is none.
        offset: i64,
    },
    /// The log of a replica on its disk, after all faults were repaired.
    Copied {
        /// The partition.
        place: PartitionId,
        /// The node of the replica.
        node: usize,
        /// The content of the log.
        chain: Chain,
    },
    /// A transaction in the compacted topic. It ends before the next one begins.
    Transacted {
        /// The keys with their values. `None` is a tombstone.
        writes: Vec<(String, Option<Value>)>,
        /// `None` if the outcome is unknown.
        is_committed: Option<bool>,
    },
    /// A replica of the compacted topic was read with `read_committed`, after the last transaction.
    Tabled {
        /// The node of the replica.
        node: usize,
        /// The last value of each key. `None` if the reader did not reach the end.
        table: Option<BTreeMap<String, Value>>,
    },
    /// A client read the offset of a group in the topic that is deleted again and again, and committed another one.
    Resumed {
        /// In ZooKeeper mode, the leader epoch of the group's partition of `__consumer_offsets` just before.
        coordinator_epoch: Option<i32>,
        /// The group.
        group: String,
        /// The id that the coordinator had for the topic, before and afterwards.
        topic: uuid::Uuid,
        /// The offset that was read; -1 if there was none, `None` after an error.
        found: Option<i64>,
        /// The new offset, if it was acknowledged. No other commit has it.
        committed: Option<i64>,
    },
    /// A record for the share group was acknowledged.
    Queued {
        /// When it was sent.
        began: Micros,
        /// Its offset.
        offset: i64,
    },
    /// A member of the share group got records.
    Shared {
        /// When the answer arrived.
        at: Micros,
        /// Their offsets and delivery counts.
        records: Vec<(i64, i16)>,
        /// False if the member was killed before it accepted them.
        is_processed: bool,
    },
    /// A fetch of a member of the share group failed, or the member was killed while it waited.
    ShareLost {
        /// When the request was sent.
        began: Micros,
        /// From this time on, the fetch cannot get a record any more.
        until: Micros,
    },
    /// A fault was caused.
    Faulted {
        /// When it was caused.
        at: Micros,
        /// A description.
        what: String,
        /// Number of replicas of each partition that certainly cannot copy new records until the next `Mending`.
        down: usize,
    },
    /// An operator removed the oldest segments of a replica. Followers adopt their leader's log start offset, so these
    /// offsets may then be missing on every replica.
    Removed {
        /// The partition.
        place: PartitionId,
        /// The node of the replica.
        node: usize,
        /// The offsets of the segments.
        offsets: Range<i64>,
    },
    /// The repair of faults starts.
    Mending {
        /// The time.
        at: Micros,
    },
    /// All faults are repaired. From now on the cluster must recover.
    Healed {
        /// The time.
        at: Micros,
    },
    /// A partition accepted a write and has all its replicas in sync, after a [`Event::Healed`].
    Writable {
        /// The time.
        at: Micros,
        /// The partition.
        place: PartitionId,
    },
    /// A node ended, panicked or did not start, without a fault as the reason.
    Died {
        /// When this was noticed.
        at: Micros,
        /// The id of the node.
        node: usize,
        /// The known reason.
        why: String,
    },
}

/// A change of topics, or a list of them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum TopicEvent {
    /// The topic was created with this id.
    Created(String, uuid::Uuid),
    /// The deletion of the topic was requested. It is not known yet whether it succeeds.
    Deleting(String),
    /// The topic was deleted.
    Deleted(String),
    /// The topic list of a broker, after all faults were repaired.
    Listed(BTreeMap<String, uuid::Uuid>),
}

/// The list of events. Many threads add to it.
#[derive(Clone, Default)]
pub struct History(Arc<Mutex<Vec<Event>>>);

impl History {
    /// Adds an event.
    pub fn add(&self, event: Event) {
        self.0.lock().expect("no client panicked while it wrote").push(event);
    }

    /// All events so far.
    pub fn events(&self) -> Vec<Event> {
        self.0.lock().expect("no client panicked while it wrote").clone()
    }

    /// Whether such an event has happened.
    pub fn contains(&self, is_wanted: impl Fn(&Event) -> bool) -> bool {
        self.0.lock().expect("no client panicked while it wrote").iter().rev().any(is_wanted)
    }

    /// Picks from the events so far, without copying the others.
    pub fn select<T>(&self, pick: impl Fn(&Event) -> Option<T>) -> Vec<T> {
        self.0.lock().expect("no client panicked while it wrote").iter().filter_map(pick).collect()
    }

    /// The offsets that an operator has removed from replicas of a partition.
    pub fn removed(&self, partition: &PartitionId) -> Vec<Range<i64>> {
        self.select(|event| match event {
            Event::Removed { place, offsets, .. } if place == partition => Some(offsets.clone()),
            _ => None,
        })
    }

    /// The offset from which all replicas of a partition must be equal.
    pub fn common_start(&self, partition: &PartitionId) -> i64 {
        self.removed(partition).iter().map(|offsets| offsets.end).max().unwrap_or(0)
    }

    /// Writes the events, one per line.
    pub fn write(&self, out: &mut impl Write) -> io::Result<()> {
        self.events().iter().try_for_each(|event| writeln!(out, "{event:?}"))
    }
}

/// The time limits before something counts as a violation. They are generous, because test machines can be busy.
#[derive(Clone, Copy, Debug)]
pub struct Limits {
    /// From the acknowledgement of a write, or from the end of all faults, until readers see the write.
    pub visible: Duration,
    /// From the end of all faults until every partition accepts writes and is in sync.
    pub recovered: Duration,
}

/// A rule: one property with its statement, its source, and a function that finds violations.
pub struct Rule {
    /// The name of the property, such as "no duplicates".
    pub name: &'static str,
    /// What must hold.
    pub statement: &'static str,
    /// The source of the statement.
    pub source: &'static str,
    /// Finds the violations.
    pub check: fn(&Facts) -> Vec<String>,
}

/// All rules.
pub const RULES: &[Rule] = &[
    acknowledged_writes_stay::RULE,
    everything_becomes_readable::RULE,
    one_value_per_offset::RULE,
    no_duplicates::RULE,
    no_phantom_reads::RULE,
    consumers_skip_nothing::RULE,
    producers_keep_their_order::RULE,
    writes_become_visible::RULE,
    the_end_never_retreats::RULE,
    commits_stay::RULE,
    one_leader_per_epoch::RULE,
    topics_stay::RULE,
    replicas_agree::RULE,
    compaction_keeps_outcomes::RULE,
    service_returns::RULE,
    offsets_go_with_their_topic::RULE,
    shared_records_reach_members::RULE,
];

/// The violations of all rules. Each starts with the name of its rule.
pub fn violations(events: &[Event], limits: Limits) -> Vec<String> {
    let facts = Facts::new(events, limits);
    let of = |rule: &Rule| -> Vec<String> {
        (rule.check)(&facts).into_iter().map(|what| format!("{}: {what}", rule.name)).collect()
    };
    RULES.iter().flat_map(of).collect()
}
