//! The range assignor.
//!
//! Each topic is divided into as many ranges as it has subscribers. Static members come first and are sorted
//! by instance id, so that they get the same ranges after a restart.

use std::collections::HashMap;

use uuid::Uuid;

use super::{Candidate, PartitionCounts, Partitions};

/// The part of a topic that is still unassigned.
struct Unassigned {
    next: i32,
    end: i32,
    subscribers: i32,
}

impl Unassigned {
    /// Takes the next subscriber's range. If the partitions do not divide evenly, the first subscribers get
    /// one more.
    fn take(&mut self) -> std::ops::Range<i32> {
        let left = self.end - self.next;
        let size = (left + self.subscribers - 1) / self.subscribers.max(1);
        let range = self.next..self.next + size;
        self.next = range.end;
        self.subscribers -= 1;
        range
    }
}

/// See [`super::assign`].
pub(super) fn assign(members: &mut [Candidate<'_>], counts: &PartitionCounts) -> Vec<Partitions> {
    // Compare by UTF-16 units, as Java does.
    let name = |member: &Candidate<'_>| -> (bool, Vec<u16>) {
        let name = member.instance_id.unwrap_or(member.id);
        (member.instance_id.is_none(), name.encode_utf16().collect())
    };
    members.sort_by_cached_key(name);

    let mut unassigned: HashMap<Uuid, Unassigned> = HashMap::new();
    for topic in members.iter().flat_map(|member| member.topics.iter()) {
        let end = counts.get(topic).copied().unwrap_or(0);
        unassigned.entry(*topic).or_insert(Unassigned { next: 0, end, subscribers: 0 }).subscribers += 1;
    }

    let mut assign_one = |member: &Candidate<'_>| {
        let mut assigned = Partitions::default();
        for topic in member.topics.iter() {
            if let Some(rest) = unassigned.get_mut(topic) {
                assigned.extend(rest.take().map(|partition| (*topic, partition)));
            }
        }
        assigned
    };
    members.iter().map(&mut assign_one).collect()
}
