//! Partition totals. They are updated with each change, so reading them needs no scan.

use std::collections::BTreeMap;

use crate::partition::PartitionRegistration;

/// Partition counts across all topics.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PartitionCounts {
    /// All partitions.
    pub all: usize,
    /// Partitions without a leader.
    pub leaderless: usize,
    /// Partitions that are not led by their preferred replica.
    pub imbalanced: usize,
    /// The totals by broker id. An entry is removed when all its counts reach zero.
    brokers: BTreeMap<i32, BrokerCounts>,
}

/// Partition counts for one broker.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct BrokerCounts {
    /// The number of replicas assigned to the broker.
    pub replicas: usize,
    /// The number of partitions whose ISR includes the broker.
    pub in_sync: usize,
    /// The number of partitions that the broker leads.
    pub leads: usize,
    /// The number of partitions that the broker leads and that are being reassigned.
    pub reassigning: usize,
}

impl PartitionCounts {
    /// Returns the counts for one broker.
    pub fn of(&self, broker: i32) -> BrokerCounts {
        self.brokers.get(&broker).copied().unwrap_or_default()
    }

    /// Returns the brokers that are in at least one ISR.
    pub fn brokers_in_sync(&self) -> impl Iterator<Item = i32> {
        self.brokers.iter().filter(|(_, counts)| counts.in_sync > 0).map(|(id, _)| *id)
    }

    /// Adds `times` partitions with this state to the counts. A negative `times` subtracts them.
    pub(super) fn add(&mut self, state: &PartitionRegistration, times: isize) {
        let add =
            |sum: &mut usize, applies: bool| *sum = sum.wrapping_add_signed(times * isize::from(applies));
        add(&mut self.all, true);
        add(&mut self.leaderless, state.leader().is_none());
        add(&mut self.imbalanced, !state.has_preferred_leader());

        let mut update = |broker: i32, change: &dyn Fn(&mut BrokerCounts)| {
            let counts = self.brokers.entry(broker).or_default();
            change(counts);
            if *counts == BrokerCounts::default() {
                self.brokers.remove(&broker);
            }
        };
        state.replicas.iter().for_each(|id| update(*id, &|counts| add(&mut counts.replicas, true)));
        state.isr.iter().for_each(|id| update(*id, &|counts| add(&mut counts.in_sync, true)));
        if let Some(leader) = state.leader() {
            update(leader, &|counts| {
                add(&mut counts.leads, true);
                add(&mut counts.reassigning, state.is_reassigning());
            });
        }
    }
}
