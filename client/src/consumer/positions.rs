//! Where the consumer is in each of its partitions, and what it must ask next. No IO.
//!
//! Invariants:
//! - The position is the offset after the last record that the caller got. Only it is committed.
//! - An answer counts only if the partition is still in the same round. A seek, a pause and a new assignment begin
//!   a new round.

use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use crate::admin::OffsetAt;
use crate::node::Node;
use crate::partition::TopicPartition;

/// Answers of a partition that wait for the caller. While he reads one, the next is on its way.
const AHEAD: usize = 2;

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
    pub(super) offset: i64,
    pub(super) leader_epoch: i32,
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
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Place {
    /// The group may have committed an offset.
    Unknown,
    /// The offset of this place must be found.
    Find(OffsetAt),
    At {
        position: i64,
        fetch_from: i64,
    },
}

#[derive(Debug)]
struct Tracked {
    name: Arc<TopicPartition>,
    round: u64,
    place: Place,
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
                place: Place::Unknown,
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
        match self.partitions.get(partition)?.place {
            Place::At { position, .. } => Some(position),
            _ => None,
        }
    }

    /// Goes on from another place. False if the partition is not read.
    pub(super) fn seek(&mut self, partition: &TopicPartition, to: Result<i64, OffsetAt>) -> bool {
        let place = to.map_or_else(Place::Find, |offset| Place::At { position: offset, fetch_from: offset });
        self.restart(partition, |tracked| tracked.place = place)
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
        if let Place::At { position, fetch_from } = &mut tracked.place {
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
        let full = self.partitions.values().filter(|tracked| tracked.ahead >= AHEAD && !tracked.is_paused);
        let full: HashSet<i32> = full.filter_map(|tracked| Some(leader(tracked)?.node.id)).collect();
        for tracked in self.partitions.values_mut() {
            // A time in the past would wake the consumer again and again.
            tracked.not_before.take_if(|at| *at <= now);
            if tracked.is_asked || tracked.is_paused || tracked.not_before.is_some() || tracked.ahead >= AHEAD
            {
                continue;
            }
            let asked = Asked { partition: tracked.name.clone(), round: tracked.round };
            match tracked.place {
                Place::Unknown => questions.committed.push(asked),
                Place::Find(at) => questions.places.push((asked, at)),
                Place::At { fetch_from, .. } => {
                    let Some(Leader { node, epoch }) = leader(tracked) else {
                        questions.lost.insert(tracked.name.topic.clone());
                        continue;
                    };
                    if self.busy.contains(&node.id) || full.contains(&node.id) {
                        continue;
                    }
                    let wanted = Wanted { asked, offset: fetch_from, leader_epoch: epoch };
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
            tracked.place =
                at.map_or_else(Place::Find, |offset| Place::At { position: offset, fetch_from: offset });
        }
    }

    /// A fetch ended; records up to `end` wait for the caller. False if nobody wants them any more.
    pub(super) fn fetched(&mut self, asked: &Asked, end: Option<i64>) -> bool {
        let Some(tracked) = self.current(asked) else { return false };
        tracked.is_asked = false;
        if let (Some(end), Place::At { fetch_from, .. }) = (end, &mut tracked.place) {
            *fetch_from = end;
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

    /// The caller has got the records before this offset. `is_end` if an answer is used up.
    pub(super) fn passed(&mut self, asked: &Asked, next: i64, is_end: bool) {
        if let Some(tracked) = self.current(asked) {
            if let Place::At { position, .. } = &mut tracked.place {
                *position = next;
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
            Some(Leader { node: Arc::new(node), epoch: 3 })
        })
    }

    fn fetching(positions: &mut Positions, now: Instant) -> Wanted {
        let mut questions = ask(positions, now);
        questions.records.pop_first().unwrap().1.1.remove(0)
    }

    #[test]
    fn a_new_partition_asks_for_its_offset_first() {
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
    fn the_next_fetch_does_not_wait_for_the_caller_but_the_position_does() {
        let (mut positions, now) = (Positions::default(), Instant::now());
        positions.assign([name()]);
        positions.seek(&name(), Ok(0));
        let first = fetching(&mut positions, now);
        positions.answered(1);
        assert!(positions.fetched(&first.asked, Some(10)));
        let second = fetching(&mut positions, now);
        positions.answered(1);
        assert_eq!((second.offset, positions.position(&name())), (10, Some(0)));
        assert!(positions.fetched(&second.asked, Some(20)));
        assert!(ask(&mut positions, now).records.is_empty(), "two answers wait");
        positions.passed(&first.asked, 10, true);
        assert_eq!((fetching(&mut positions, now).offset, positions.position(&name())), (20, Some(10)));
    }

    #[test]
    fn an_answer_from_before_a_seek_does_not_count() {
        let (mut positions, now) = (Positions::default(), Instant::now());
        positions.assign([name()]);
        positions.seek(&name(), Ok(0));
        let old = fetching(&mut positions, now);
        positions.seek(&name(), Ok(100));
        positions.answered(1);
        assert!(!positions.fetched(&old.asked, Some(10)));
        assert_eq!(fetching(&mut positions, now).offset, 100);
        positions.assign([]);
        positions.assign([name()]);
        assert!(!positions.is_current(&old.asked));
    }

    #[test]
    fn a_nearer_replica_is_used_until_it_fails() {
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
    fn a_pause_that_is_over_wakes_nobody() {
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
}
