//! Predicts what stopping some nodes would do to the quorum and to each partition.

use std::collections::BTreeSet;

use super::{Kind, Replicas, Subjects, factor_to_create};
use crate::snapshot::{BrokerState, INTERNAL_TOPICS, Snapshot};
use crate::words::list;

/// What a stop does to the replicas of a partition, or to the voters.
enum Impact {
    Harmless,
    /// The loss of any one member has this effect, so waiting does not help.
    Unavoidable,
    Harmful {
        remaining: usize,
    },
}

fn impact(members: usize, in_sync: &[i32], required: usize, stopped: &BTreeSet<i32>) -> Impact {
    let remaining = in_sync.iter().filter(|id| !stopped.contains(id)).count();
    if remaining == in_sync.len() || remaining >= required {
        Impact::Harmless
    } else if remaining + 1 >= members {
        Impact::Unavoidable
    } else {
        Impact::Harmful { remaining }
    }
}

pub(super) fn check_stop(snapshot: &Snapshot, stopped: &BTreeSet<i32>) -> Subjects {
    let mut found = Subjects::default();
    for id in stopped {
        let is_observer = snapshot.quorum.as_ref().is_some_and(|quorum| quorum.observers.contains(id));
        let is_known = snapshot.brokers.contains_key(id) || snapshot.is_voter(*id) || is_observer;
        if !is_known && snapshot.controller_error.is_none() {
            found.add(Kind::UnknownNode, id);
        }
    }

    if let Some(quorum) = &snapshot.quorum {
        let voters = quorum.voters.len();
        match impact(voters, &quorum.caught_up, voters / 2 + 1, stopped) {
            Impact::Harmless => {}
            Impact::Unavoidable => {
                found.add(Kind::SmallQuorum, list(quorum.voters.iter().map(|id| format!("node {id}"))))
            }
            Impact::Harmful { remaining } => {
                found.add(Kind::WouldLoseQuorum, format!("{remaining} of {voters} voters would be left"))
            }
        }
    }

    // In ZooKeeper mode, a new topic gets replicas only on running brokers.
    let running = || snapshot.live_brokers().map(|(id, _)| id);
    let remaining = running().filter(|id| !stopped.contains(id)).count();
    for (topic, ..) in INTERNAL_TOPICS.iter().filter(|_| snapshot.quorum.is_none()) {
        if factor_to_create(snapshot, topic)
            .is_some_and(|factor| (remaining + 1..=running().count()).contains(&factor))
        {
            found.add(Kind::WouldLackBrokers, topic);
        }
    }

    check_partitions(snapshot, stopped, &mut found);
    found
}

fn check_partitions(snapshot: &Snapshot, stopped: &BTreeSet<i32>, found: &mut Subjects) {
    for (name, topic, partition) in snapshot.partitions() {
        let Replicas { assigned, mut in_sync, writable, min_isr } =
            Replicas::of(snapshot, &name, topic, partition);
        // A broker that only this client cannot reach may well be serving the others.
        let is_unreachable = |id: &&i32| {
            snapshot.brokers.get(id).is_some_and(|broker| matches!(broker.state, BrokerState::Unreachable(_)))
        };
        in_sync.extend(partition.isr.iter().filter(|id| stopped.contains(id)).filter(is_unreachable));

        // A reassignment can complete at any moment, and leave the partition with fewer replicas.
        let moving = snapshot.moving.get(&name);
        let is_staying = |id: &i32| moving.is_none_or(|moving| !moving.removing.contains(id));
        let target: Vec<i32> = partition.replicas.iter().copied().filter(is_staying).collect();
        let later = impact(target.len(), &target, min_isr.min(target.len()), stopped);

        match [&in_sync, &writable].map(|replicas| impact(assigned.len(), replicas, min_isr, stopped)) {
            [Impact::Harmful { remaining: 0 }, _] => found.add(Kind::WouldBeOffline, &name),
            [Impact::Harmful { .. }, _] | [Impact::Harmless, Impact::Harmful { .. }] => {
                found.add(Kind::WouldBeUnderMinIsr, &name);
            }
            [Impact::Unavoidable, _] => found.add(Kind::NoSpareReplica, &name.topic),
            _ => match later {
                Impact::Harmful { .. } if moving.is_some() => found.add(Kind::WouldBeUnderMinIsr, &name),
                Impact::Unavoidable if moving.is_some() => found.add(Kind::NoSpareReplica, &name.topic),
                _ => {}
            },
        }
    }
}
