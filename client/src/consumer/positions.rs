//! The consumer's position in each partition, and the lookup or fetch that it needs next. No IO.
//!
//! Invariants:
//! - The position is the offset after the last record that the caller got. Only it is committed.
//! - A response counts only if the partition is still in the same round. A seek, a pause and a new assignment begin
//!   a new round.
//! - An offset belongs to one history of one topic. A fetch names the id of the topic, and the leader epoch of the record
//!   before the offset. So the leader can tell if its log is another one from some offset on (KIP-320).

use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use uuid::Uuid;

use crate::admin::OffsetAt;
use crate::node::Node;
use crate::partition::TopicPartition;

/// Answers of a partition that wait for the caller. While he reads one, the next is on its way.
const MAX_BUFFERED_RESPONSES: usize = 2;
/// The epoch before an offset that the consumer has not reached by reading.
pub(super) const NO_EPOCH: i32 = -1;

/// A question about one partition.
#[derive(Debug, Clone)]
pub(super) struct Asked {
    pub(super) partition: Arc<TopicPartition>,
    pub(super) round: u64,
}

/// A partition in a fetch.
#[derive(Debug, Clone)]
pub(super) struct Wanted {
    pub(super) asked: Asked,
    /// The id of the topic that the offset belongs to; zero if the brokers have no ids.
    pub(super) topic: Uuid,
    pub(super) offset: i64,
    pub(super) leader_epoch: i32,
    /// The leader epoch of the record before the offset.
    pub(super) last_epoch: i32,
}

/// What must be asked now.
#[derive(Debug, Default)]
pub(super) struct Questions {
    /// Offsets that the group has committed.
    pub(super) committed: Vec<Asked>,
    /// Offsets to begin with.
    pub(super) places: Vec<(Asked, OffsetAt)>,
    /// Records, by node. The partitions of each node are sorted.
    pub(super) records: BTreeMap<i32, (Arc<Node>, Vec<Wanted>)>,
    /// Topics without a known leader.
    pub(super) lost: BTreeSet<String>,
    /// Partitions whose topic was deleted and made again. Their offsets mean nothing there.
    pub(super) replaced: Vec<Asked>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum FetchState {
    /// The group may have committed an offset.
    Unknown,
    /// The offset of this place must be found.
    Find(OffsetAt),
    At {
        position: Mark,
        fetch_from: Mark,
        /// The id of the topic; zero until the first fetch.
        topic: Uuid,
    },
}

impl FetchState {
    fn of(at: Result<i64, OffsetAt>) -> Self {
        at.map_or_else(FetchState::Find, |offset| FetchState::at(offset.into()))
    }

    fn at(mark: Mark) -> Self {
        FetchState::At { position: mark, fetch_from: mark, topic: Uuid::nil() }
    }
}

/// An offset, and the leader epoch of the record before it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Mark {
    pub(super) offset: i64,
    pub(super) epoch: i32,
}

impl From<i64> for Mark {
    fn from(offset: i64) -> Self {
        Mark { offset, epoch: NO_EPOCH }
    }
}

impl Mark {
    /// Without an epoch, no batch was read since the last mark.
    fn advance(&mut self, (offset, epoch): (i64, Option<i32>)) {
        *self = Mark { offset, epoch: epoch.unwrap_or(self.epoch) };
    }
}

#[derive(Debug)]
struct Tracked {
    name: Arc<TopicPartition>,
    round: u64,
    place: FetchState,
    is_paused: bool,
    /// A question is on its way.
    is_asked: bool,
    /// Answers that wait for the caller.
    ahead: usize,
    /// A replica that is nearer than the leader, and until when it is used.
    nearer: Option<(i32, Instant)>,
    not_before: Option<Instant>,
}

/// See the module.
#[derive(Debug, Default)]
pub(super) struct Positions {
    partitions: BTreeMap<TopicPartition, Tracked>,
    next_round: u64,
    /// Nodes with a fetch on its way.
    busy: HashSet<i32>,
}

/// A node that takes fetches for a partition.
pub(super) struct Leader {
    pub(super) node: Arc<Node>,
    pub(super) epoch: i32,
    /// The id of the topic.
    pub(super) topic: Uuid,
}

impl Positions {
    /// Reads these partitions, and no others. Those that stay keep their positions.
    pub(super) fn assign(&mut self, partitions: impl IntoIterator<Item = TopicPartition>) {
        let mut old = std::mem::take(&mut self.partitions);
        self.next_round += 1;
        for name in partitions {
            self.next_round += 1;
            let new = || Tracked {
                name: Arc::new(name.clone()),
                round: self.next_round,
                place: FetchState::Unknown,
                is_paused: false,
                is_asked: false,
                ahead: 0,
                nearer: None,
                not_before: None,
            };
            let tracked = old.remove(&name).unwrap_or_else(new);
            self.partitions.insert(name, tracked);
        }
    }

    /// Changes whenever answers may have become worthless.
    pub(super) fn rounds(&self) -> u64 {
        self.next_round
    }

    /// Stops reading these partitions.
    pub(super) fn release<'a>(&mut self, partitions: impl IntoIterator<Item = &'a TopicPartition>) {
        self.next_round += 1;
        partitions.into_iter().for_each(|name| drop(self.partitions.remove(name)));
    }

    /// The partitions that are read.
    pub(super) fn assignment(&self) -> impl Iterator<Item = &TopicPartition> {
        self.partitions.keys()
    }

    /// Whether this partition is read.
    pub(super) fn is_assigned(&self, partition: &TopicPartition) -> bool {
        self.partitions.contains_key(partition)
    }

    /// The offset of the next record that the caller gets, if it is known.
    pub(super) fn position(&self, partition: &TopicPartition) -> Option<i64> {
        self.mark(partition).map(|mark| mark.offset)
    }

    /// The position with its epoch.
    pub(super) fn mark(&self, partition: &TopicPartition) -> Option<Mark> {
        match self.partitions.get(partition)?.place {
            FetchState::At { position, .. } => Some(position),
            _ => None,
        }
    }

    /// Goes on from another place. False if the partition is not read.
    pub(super) fn seek(&mut self, partition: &TopicPartition, to: Result<i64, OffsetAt>) -> bool {
        self.restart(partition, |tracked| tracked.place = FetchState::of(to))
    }

    /// The leader's log has this epoch only before this offset. The partition goes on there, or where the caller is if that
    /// comes first.
    pub(super) fn truncate(&mut self, asked: &Asked, offset: i64, epoch: i32) {
        if self.is_current(asked) {
            self.restart(&asked.partition, |tracked| {
                if let FetchState::At { position, .. } = &mut tracked.place {
                    *position =
                        Mark { offset: position.offset.min(offset), epoch: position.epoch.min(epoch) };
                }
            });
        }
    }

    /// Pauses a partition, or goes on with it. False if the partition is not read.
    pub(super) fn pause(&mut self, partition: &TopicPartition, is_paused: bool) -> bool {
        self.restart(partition, |tracked| tracked.is_paused = is_paused)
    }

    /// Begins a new round.
    fn restart(&mut self, partition: &TopicPartition, change: impl FnOnce(&mut Tracked)) -> bool {
        let Some(tracked) = self.partitions.get_mut(partition) else { return false };
        self.next_round += 1;
        (tracked.round, tracked.is_asked, tracked.ahead) = (self.next_round, false, 0);
        change(tracked);
        if let FetchState::At { position, fetch_from, .. } = &mut tracked.place {
            *fetch_from = *position;
        }
        true
    }

    /// What must be asked now. `leader` returns the leader of a partition, or another node with this id.
    pub(super) fn ask(
        &mut self,
        now: Instant,
        leader: impl Fn(&TopicPartition, Option<i32>) -> Option<Leader>,
    ) -> Questions {
        let mut questions = Questions::default();
        let leader = |tracked: &Tracked| {
            let nearer = tracked.nearer.filter(|(_, until)| now < *until).map(|(node, _)| node);
            leader(&tracked.name, nearer)
        };
        // A fetch may wait for new records. Without the partitions that have enough at the moment, it would hold them up.
        let full = self
            .partitions
            .values()
            .filter(|tracked| tracked.ahead >= MAX_BUFFERED_RESPONSES && !tracked.is_paused);
        let full: HashSet<i32> = full.filter_map(|tracked| Some(leader(tracked)?.node.id)).collect();
        for tracked in self.partitions.values_mut() {
            // A time in the past would wake the consumer again and again.
            tracked.not_before.take_if(|at| *at <= now);
            if tracked.is_asked
                || tracked.is_paused
                || tracked.not_before.is_some()
                || tracked.ahead >= MAX_BUFFERED_RESPONSES
            {
                continue;
            }
            let asked = Asked { partition: tracked.name.clone(), round: tracked.round };
            match tracked.place {
                FetchState::Unknown => questions.committed.push(asked),
                // Places are found together, so this one would hold up all others.
                FetchState::Find(_) if leader(tracked).is_none() => {
                    questions.lost.insert(tracked.name.topic.clone());
                    continue;
                }
                FetchState::Find(at) => questions.places.push((asked, at)),
                FetchState::At { mut position, mut fetch_from, topic: known } => {
                    let Some(Leader { node, epoch, topic }) = leader(tracked) else {
                        questions.lost.insert(tracked.name.topic.clone());
                        continue;
                    };
                    if !known.is_nil() && !topic.is_nil() && known != topic {
                        // The caller first gets what is here of the old topic.
                        questions.replaced.extend(Some(asked).filter(|_| tracked.ahead == 0));
                        continue;
                    }
                    if self.busy.contains(&node.id) || full.contains(&node.id) {
                        continue;
                    }
                    // A committed epoch that this leader has not reached is of another history, as after a copy from
                    // another cluster. The leader would call a valid offset out of range.
                    if known.is_nil() && fetch_from.epoch > epoch {
                        (position.epoch, fetch_from.epoch) = (NO_EPOCH, NO_EPOCH);
                    }
                    tracked.place = FetchState::At { position, fetch_from, topic };
                    let Mark { offset, epoch: last_epoch } = fetch_from;
                    let wanted = Wanted { asked, topic, offset, leader_epoch: epoch, last_epoch };
                    questions.records.entry(node.id).or_insert_with(|| (node, Vec::new())).1.push(wanted);
                }
            }
            tracked.is_asked = true;
        }
        self.busy.extend(questions.records.keys());
        questions
    }

    /// When a partition that waits after an error can be asked again.
    pub(super) fn rested_at(&self) -> Option<Instant> {
        self.partitions
            .values()
            .filter(|tracked| !tracked.is_asked)
            .filter_map(|tracked| tracked.not_before)
            .min()
    }

    /// A node can get the next fetch.
    pub(super) fn answered(&mut self, node: i32) {
        self.busy.remove(&node);
    }

    fn current(&mut self, asked: &Asked) -> Option<&mut Tracked> {
        self.partitions.get_mut(&*asked.partition).filter(|tracked| tracked.round == asked.round)
    }

    /// Whether records of this question are still wanted.
    pub(super) fn is_current(&self, asked: &Asked) -> bool {
        self.partitions.get(&*asked.partition).is_some_and(|tracked| tracked.round == asked.round)
    }

    /// The partition goes on from this offset, or from this place.
    pub(super) fn found(&mut self, asked: &Asked, at: Result<i64, OffsetAt>) {
        if let Some(tracked) = self.current(asked) {
            tracked.is_asked = false;
            tracked.place = FetchState::of(at);
        }
    }

    /// The partition goes on where its group has committed.
    pub(super) fn resume(&mut self, asked: &Asked, committed: Mark) {
        if let Some(tracked) = self.current(asked) {
            (tracked.is_asked, tracked.place) = (false, FetchState::at(committed));
        }
    }

    /// Whether the caller has got all records before the offset of this question.
    pub(super) fn is_reached(&mut self, asked: &Asked) -> bool {
        self.current(asked).is_some_and(|tracked| tracked.ahead == 0)
    }

    /// A fetch ended; records up to `end` wait for the caller. False if nobody wants them any more.
    pub(super) fn fetched(&mut self, asked: &Asked, end: Option<(i64, Option<i32>)>) -> bool {
        let Some(tracked) = self.current(asked) else { return false };
        tracked.is_asked = false;
        if let (Some(end), FetchState::At { fetch_from, .. }) = (end, &mut tracked.place) {
            fetch_from.advance(end);
            tracked.ahead += 1;
        }
        true
    }

    /// The question got no useful answer. It is asked again after a pause.
    pub(super) fn failed(&mut self, asked: &Asked, now: Instant, pause: Duration) {
        if let Some(tracked) = self.current(asked) {
            (tracked.is_asked, tracked.not_before, tracked.nearer) = (false, Some(now + pause), None);
        }
    }

    /// The leader names a replica that is nearer.
    pub(super) fn prefer(&mut self, asked: &Asked, node: i32, until: Instant) {
        if let Some(tracked) = self.current(asked) {
            (tracked.is_asked, tracked.nearer) = (false, Some((node, until)));
        }
    }

    /// Forgets a nearer replica. False if there was none.
    pub(super) fn return_to_leader(&mut self, asked: &Asked) -> bool {
        let Some(tracked) = self.current(asked) else { return true };
        let had_one = tracked.nearer.take().is_some();
        if had_one {
            tracked.is_asked = false;
        }
        had_one
    }

    /// The caller has got the records before this offset. `is_end` if a response is used up.
    pub(super) fn passed(&mut self, asked: &Asked, next: (i64, Option<i32>), is_end: bool) {
        if let Some(tracked) = self.current(asked) {
            if let FetchState::At { position, .. } = &mut tracked.place {
                position.advance(next);
            }
            tracked.ahead -= usize::from(is_end);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn name() -> TopicPartition {
        TopicPartition::new("orders", 0)
    }

    fn ask(positions: &mut Positions, now: Instant) -> Questions {
        positions.ask(now, |_, nearer| {
            let node = Node { id: nearer.unwrap_or(1), host: String::new(), port: 1, rack: None };
            Some(Leader { node: Arc::new(node), epoch: 3, topic: Uuid::from_u128(1) })
        })
    }

    fn fetching(positions: &mut Positions, now: Instant) -> Wanted {
        let mut questions = ask(positions, now);
        questions.records.pop_first().unwrap().1.1.remove(0)
    }

    #[test]
    fn newly_assigned_partition_looks_up_its_offset_before_fetching() {
        let (mut positions, now) = (Positions::default(), Instant::now());
        positions.assign([name()]);
        let asked = ask(&mut positions, now).committed.remove(0);
        assert!(ask(&mut positions, now).committed.is_empty(), "it is asked once");
        positions.found(&asked, Err(OffsetAt::Earliest));
        let (asked, at) = ask(&mut positions, now).places.remove(0);
        assert_eq!(at, OffsetAt::Earliest);
        positions.found(&asked, Ok(5));
        assert_eq!(fetching(&mut positions, now).offset, 5);
        assert_eq!(positions.position(&name()), Some(5));
    }

    #[test]
    fn prefetching_does_not_advance_the_position() {
        let (mut positions, now) = (Positions::default(), Instant::now());
        positions.assign([name()]);
        positions.seek(&name(), Ok(0));
        let first = fetching(&mut positions, now);
        positions.answered(1);
        assert!(positions.fetched(&first.asked, Some((10, None))));
        let second = fetching(&mut positions, now);
        positions.answered(1);
        assert_eq!((second.offset, positions.position(&name())), (10, Some(0)));
        assert!(positions.fetched(&second.asked, Some((20, None))));
        assert!(ask(&mut positions, now).records.is_empty(), "two answers wait");
        positions.passed(&first.asked, (10, None), true);
        assert_eq!((fetching(&mut positions, now).offset, positions.position(&name())), (20, Some(10)));
    }

    #[test]
    fn response_from_before_a_seek_is_ignored() {
        let (mut positions, now) = (Positions::default(), Instant::now());
        positions.assign([name()]);
        positions.seek(&name(), Ok(0));
        let old = fetching(&mut positions, now);
        positions.seek(&name(), Ok(100));
        positions.answered(1);
        assert!(!positions.fetched(&old.asked, Some((10, None))));
        assert_eq!(fetching(&mut positions, now).offset, 100);
        positions.assign([]);
        positions.assign([name()]);
        assert!(!positions.is_current(&old.asked));
    }

    #[test]
    fn preferred_read_replica_is_used_until_it_fails() {
        let (mut positions, now) = (Positions::default(), Instant::now());
        positions.assign([name()]);
        positions.seek(&name(), Ok(0));
        let wanted = fetching(&mut positions, now);
        positions.answered(1);
        positions.prefer(&wanted.asked, 2, now + Duration::from_secs(1));
        assert_eq!(ask(&mut positions, now).records.into_keys().collect::<Vec<_>>(), [2]);
        positions.answered(2);
        positions.failed(&wanted.asked, now, Duration::ZERO);
        assert_eq!(ask(&mut positions, now).records.into_keys().collect::<Vec<_>>(), [1]);
    }

    #[test]
    fn expired_backoff_of_a_paused_partition_schedules_no_wakeup() {
        let (mut positions, now, pause) = (Positions::default(), Instant::now(), Duration::from_secs(1));
        positions.assign([name()]);
        positions.seek(&name(), Ok(0));
        let wanted = fetching(&mut positions, now);
        positions.failed(&wanted.asked, now, pause);
        assert_eq!(positions.rested_at(), Some(now + pause));
        positions.pause(&name(), true);
        ask(&mut positions, now + pause);
        assert_eq!(positions.rested_at(), None);
    }

    /// The caller has read up to offset 10, in epoch 2.
    fn at_ten(now: Instant) -> Positions {
        let mut positions = Positions::default();
        positions.assign([name()]);
        positions.seek(&name(), Ok(0));
        let first = fetching(&mut positions, now);
        assert_eq!(first.last_epoch, NO_EPOCH);
        positions.answered(1);
        positions.fetched(&first.asked, Some((10, Some(2))));
        positions.passed(&first.asked, (10, Some(2)), true);
        positions
    }

    #[test]
    fn fetching_resumes_at_the_diverging_offset_after_truncation() {
        let now = Instant::now();
        for (end, next) in [(6, 6), (15, 10)] {
            let mut positions = at_ten(now);
            let wanted = fetching(&mut positions, now);
            assert_eq!((wanted.offset, wanted.last_epoch), (10, 2));
            positions.answered(1);
            positions.truncate(&wanted.asked, end, 1);
            let wanted = fetching(&mut positions, now);
            assert_eq!(
                (wanted.offset, wanted.last_epoch, positions.position(&name())),
                (next, 1, Some(next))
            );
        }
    }

    #[test]
    fn committed_epoch_is_sent_unless_it_is_newer_than_the_leader_epoch() {
        for (epoch, sent_epoch) in [(2, 2), (3, 3), (4, NO_EPOCH)] {
            let (mut positions, now) = (Positions::default(), Instant::now());
            positions.assign([name()]);
            let asked = ask(&mut positions, now).committed.remove(0);
            positions.resume(&asked, Mark { offset: 10, epoch });
            let wanted = fetching(&mut positions, now);
            assert_eq!((wanted.offset, wanted.last_epoch), (10, sent_epoch));
        }
    }

    #[test]
    fn position_is_not_reused_for_a_recreated_topic() {
        let now = Instant::now();
        let node = Arc::new(Node { id: 1, host: String::new(), port: 1, rack: None });
        let new =
            |_: &TopicPartition, _| Some(Leader { node: node.clone(), epoch: 0, topic: Uuid::from_u128(2) });
        let questions = at_ten(now).ask(now, new);
        assert_eq!((questions.replaced.len(), questions.records.len()), (1, 0));
    }

    #[test]
    fn offset_lookup_waits_for_a_leader() {
        let (mut positions, now) = (Positions::default(), Instant::now());
        positions.assign([name()]);
        positions.seek(&name(), Err(OffsetAt::Earliest));
        let questions = positions.ask(now, |_, _| None);
        assert_eq!((questions.places.len(), questions.lost.len()), (0, 1));
        assert_eq!(ask(&mut positions, now).places.len(), 1);
    }
}
