//! Places the replicas of new partitions.
//!
//! KRaft mode works like Kafka's `StripedReplicaPlacer`. Leaders are assigned round-robin across racks and
//! within each rack, from a random start. Followers go to the other racks first. Unfenced brokers are
//! preferred to fenced ones. ZooKeeper mode and the tools use [`metadata::placement`].
//!
//! Every placement has these properties:
//!
//! 1. A partition's replicas are on different brokers, and a rack gets another one only after all racks that
//!    can.
//! 2. The brokers of a rack hold about as many replicas, and lead about as many partitions.
//!
//! In ZooKeeper mode, as in Kafka 3.9, all brokers also lead as many partitions of a topic, give or take one,
//! however the topic has grown.

use std::collections::BTreeMap;

use metadata::image::BrokerRegistration;
use metadata::placement::BrokerRack;
use protocol::ErrorCode;

use super::View;
use crate::api_error::ApiError;
use crate::entropy::Entropy;

/// A circular list of either the fenced or the unfenced brokers of one rack. Each partition takes brokers
/// from it in order, and starts one position later than the previous partition did.
#[derive(Default)]
struct Ring {
    brokers: Vec<i32>,
    offset: usize,
    taken: usize,
    epoch: usize,
}

impl Ring {
    fn initialize(&mut self, entropy: &mut Entropy) {
        self.brokers.sort_unstable();
        self.offset = entropy.below(self.brokers.len());
    }

    fn shuffle(&mut self, entropy: &mut Entropy) {
        entropy.shuffle(&mut self.brokers);
        self.offset = entropy.below(self.brokers.len());
        self.taken = 0;
        self.epoch = 0;
    }

    /// The next broker for a partition, or `None` if the partition already has all brokers of this list.
    /// `epoch` identifies the partition: it increases by one for each partition that is placed.
    fn next(&mut self, epoch: usize) -> Option<i32> {
        let len = self.brokers.len();
        if len == 0 {
            return None;
        }

        // For a new partition, move the starting position forward by one broker.
        if self.epoch != epoch {
            self.epoch = epoch;
            self.taken = 0;
            self.offset = (self.offset + 1) % len;
        }

        if self.taken >= len {
            return None;
        }
        let broker = self.brokers[(self.offset + self.taken) % len];
        self.taken += 1;
        Some(broker)
    }
}

#[derive(Default)]
struct Rack {
    unfenced: Ring,
    fenced: Ring,
}

impl Rack {
    fn next(&mut self, epoch: usize) -> Option<i32> {
        self.unfenced.next(epoch).or_else(|| self.fenced.next(epoch))
    }
}

/// The racks, in the order in which partitions use them.
struct Racks {
    racks: Vec<Rack>,
    unfenced: usize,
    total: usize,
    epoch: usize,
    offset: usize,
}

impl Racks {
    fn new(unfenced: &[BrokerRack], fenced: &[BrokerRack], entropy: &mut Entropy) -> Self {
        let mut by_name: BTreeMap<&Option<String>, Rack> = BTreeMap::new();
        unfenced.iter().for_each(|(id, rack)| by_name.entry(rack).or_default().unfenced.brokers.push(*id));
        fenced.iter().for_each(|(id, rack)| by_name.entry(rack).or_default().fenced.brokers.push(*id));

        let mut racks: Vec<_> = by_name.into_values().collect();
        for rack in &mut racks {
            rack.unfenced.initialize(entropy);
            rack.fenced.initialize(entropy);
        }
        let offset = entropy.below(racks.len());
        Self { racks, unfenced: unfenced.len(), total: unfenced.len() + fenced.len(), epoch: 0, offset }
    }

    /// The replicas of the next partition. The caller has checked that there is an unfenced broker, and at
    /// least `replicas` brokers.
    fn place(&mut self, replicas: usize, entropy: &mut Entropy) -> Vec<i32> {
        // Reshuffle after placing as many partitions as there are unfenced brokers, so that the same replica
        // sets do not repeat.
        if self.epoch == self.unfenced && self.unfenced > 1 {
            self.shuffle(entropy);
        }
        self.offset %= self.racks.len();

        // The leader comes from the first rack that has an unfenced broker.
        let mut placed = Vec::with_capacity(replicas);
        let mut leader_rack = self.offset;
        while placed.is_empty() {
            placed.extend(self.racks[leader_rack].unfenced.next(self.epoch));
            if placed.is_empty() {
                leader_rack = (leader_rack + 1) % self.racks.len();
            }
        }

        // The followers come from the racks in turn. The leader's rack is skipped once, since it already has
        // a replica.
        let mut skip = Some(leader_rack);
        let mut rack = self.offset;
        while placed.len() < replicas {
            if skip == Some(rack) {
                skip = None;
            } else {
                placed.extend(self.racks[rack].next(self.epoch));
            }
            rack = (rack + 1) % self.racks.len();
        }

        self.epoch += 1;
        self.offset += 1;
        placed
    }

    fn shuffle(&mut self, entropy: &mut Entropy) {
        entropy.shuffle(&mut self.racks);
        for rack in &mut self.racks {
            rack.unfenced.shuffle(entropy);
            rack.fenced.shuffle(entropy);
        }
        self.epoch = 0;
    }
}

/// The fenced or the unfenced brokers, without those that are shutting down or have only cordoned log
/// directories.
fn usable_brokers(view: View<'_>, fenced: bool) -> Vec<BrokerRack> {
    let is_usable = |broker: &BrokerRegistration| {
        let is_leaving =
            view.liveness.is_shutting_down(broker.id) || (broker.in_controlled_shutdown && !broker.fenced);
        broker.fenced == fenced && !is_leaving && broker.has_uncordoned_directory()
    };
    let brokers = view.image.cluster.brokers.values().filter(|broker| is_usable(broker));
    brokers.map(|broker| (broker.id, broker.rack.clone())).collect()
}

/// The replicas of `partitions` new partitions, preferred leader first, for a topic that has the `existing`
/// ones.
///
/// # Errors
/// INVALID_REPLICATION_FACTOR if the brokers do not suffice.
pub(super) fn place(
    view: View<'_>,
    entropy: &mut Entropy,
    existing: &[&[i32]],
    partitions: usize,
    replication_factor: i16,
) -> Result<Vec<Vec<i32>>, ApiError> {
    let invalid = |message: String| Err(ApiError::new(ErrorCode::INVALID_REPLICATION_FACTOR, message));
    let unfenced = usable_brokers(view, false);
    let mut racks = Racks::new(&unfenced, &usable_brokers(view, true), entropy);
    let Some(replicas) = usize::try_from(replication_factor).ok().filter(|replicas| *replicas > 0) else {
        return invalid(format!(
            "Invalid replication factor {replication_factor}: the replication factor must be positive."
        ));
    };

    // The error messages mention cordoned log directories only in KRaft mode, because ZooKeeper mode has
    // none.
    let if_kraft = |reason| if view.rules.has_features { reason } else { "" };
    if racks.unfenced == 0 {
        let or = if_kraft(", or have all their log directories cordoned");
        return invalid(format!("All brokers are currently fenced{or}."));
    }
    if replicas > racks.total {
        return invalid(format!(
            "The target replication factor of {replicas} cannot be reached because only {} broker(s) are registered{}.",
            racks.total,
            if_kraft(" or some brokers have all their log directories cordoned")
        ));
    }

    if view.rules.evens_out_each_topic
        && let Some(placed) = metadata::placement::place(
            &unfenced,
            existing,
            partitions,
            replicas,
            entropy.below(unfenced.len()),
        )
    {
        return Ok(placed);
    }
    Ok((0..partitions).map(|_| racks.place(replicas, entropy)).collect())
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    /// Clusters with a letter for the rack of each broker, each with all replication factors up to 4.
    fn layouts() -> impl Iterator<Item = (Vec<BrokerRack>, usize)> {
        ["a", "aa", "aaa", "aaaaa", "aabb", "abca", "aaab", "abcab", "abcabc", "aaaabbc"]
            .into_iter()
            .flat_map(|racks| {
                let brokers: Vec<_> = (1..).zip(racks.chars().map(|rack| Some(rack.to_string()))).collect();
                (1..=brokers.len().min(4)).map(move |factor| (brokers.clone(), factor))
            })
    }

    fn led(placed: &[Vec<i32>], id: i32) -> usize {
        placed.iter().filter(|replicas| replicas[0] == id).count()
    }

    /// Checks the properties at the top of this file.
    fn assert_properties(brokers: &[BrokerRack], factor: usize, placed: &[Vec<i32>], tolerance: usize) {
        for replicas in placed {
            let (used, unused): (Vec<_>, Vec<_>) = brokers.iter().partition(|(id, _)| replicas.contains(id));
            let in_rack = |broker: &BrokerRack| used.iter().filter(|other| other.1 == broker.1).count();
            assert_eq!([used.len(), replicas.len()], [factor; 2]);
            assert!(used.iter().all(|a| unused.iter().all(|b| in_rack(a) <= in_rack(b) + 1)), "{replicas:?}");
        }

        let held = |id| placed.iter().filter(|replicas| replicas.contains(&id)).count();
        for (a, b) in brokers.iter().flat_map(|a| brokers.iter().filter(|b| a.1 == b.1).map(|b| (a.0, b.0))) {
            assert!(held(a) <= held(b) + tolerance, "{brokers:?}: {placed:?}");
            assert!(led(placed, a) <= led(placed, b) + tolerance, "{brokers:?}: {placed:?}");
        }
    }

    #[test]
    fn striped_placement_respects_racks_and_is_even_on_average() {
        let entropy = &mut Entropy::from_seed([7; 32]);
        for (brokers, factor) in layouts() {
            let mut racks = Racks::new(&brokers, &[], entropy);
            let placed: Vec<_> = (0..2000).map(|_| racks.place(factor, entropy)).collect();
            assert_properties(&brokers, factor, &placed, 100);
        }
    }

    #[test]
    fn counted_placement_stays_even_however_a_topic_grows() {
        for ((brokers, factor), step) in
            layouts().flat_map(|layout| (1..=13).map(move |step| (layout.clone(), step)))
        {
            let mut placed: Vec<Vec<i32>> = Vec::new();
            while placed.len() < 20 {
                let existing: Vec<&[i32]> = placed.iter().map(Vec::as_slice).collect();
                let tolerance = if existing.is_empty() { 1 } else { 2 };
                placed.extend(metadata::placement::place(&brokers, &existing, step, factor, step).unwrap());

                assert_properties(&brokers, factor, &placed, tolerance);
                assert!(
                    brokers
                        .iter()
                        .all(|a| brokers.iter().all(|b| led(&placed, a.0) <= led(&placed, b.0) + 1))
                );
            }
        }
    }

    #[test]
    fn added_partitions_make_up_for_an_uneven_topic_and_vary_their_successors() {
        let brokers = [(1, None), (2, None), (3, None)];
        let placed = metadata::placement::place(&brokers, &[&[1, 2, 3], &[1, 2, 3]], 4, 3, 0).unwrap();
        assert_eq!([1, 2, 3].map(|id| led(&placed, id)), [0, 2, 2]);
        assert_eq!(BTreeSet::from_iter(placed).len(), 4);
    }
}
