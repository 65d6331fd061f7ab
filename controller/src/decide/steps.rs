//! Splits a change that may affect all partitions, such as fencing a broker, into steps. A step is one
//! decision that changes a limited number of partitions.
//!
//! Each step resumes at the partition where the previous step stopped, and wraps around at the end. The last
//! step is the one that gets through all partitions without reaching the limit. It has seen all partitions in
//! a single image, so it also catches any that other events changed between the steps. In total, each
//! partition is visited about twice.

use std::collections::BTreeMap;
use std::sync::Arc;

use metadata::image::{TopicImage, TopicsImage};
use metadata::partition::PartitionRegistration;
use protocol::records::Record;
use uuid::Uuid;

use super::View;
use super::partition_change::{PartitionChange, Transition};
use super::topic_rules::{Resolver, TopicRules};

/// The maximum size of a step's cache, which maps a partition state to the change record that was built for
/// it.
const CACHED_CHANGES_MAX: usize = 4_096;

/// The records of one step, which is one decision of a change that may need several.
#[derive(Debug)]
pub(super) struct Changes {
    pub(super) records: Vec<Record>,
    /// Whether the whole change is complete with these records.
    pub(super) is_last: bool,
}

impl Default for Changes {
    fn default() -> Self {
        Self { records: Vec::new(), is_last: true }
    }
}

/// Computes the leader and ISR changes that a broker's `transition` causes in the partitions that
/// `is_affected` selects. The result covers at most `partitions_per_step` partitions, and says whether more
/// may remain.
pub(super) fn leader_and_isr_updates(
    view: View<'_>,
    transition: Transition,
    is_affected: impl Fn(&PartitionRegistration) -> bool,
) -> Changes {
    step(view, view.rules.partitions_per_step, is_affected, |rules, mut change| {
        change.election = rules.election();
        Some(change.with_transition(transition))
    })
}

/// Builds change records for up to `limit` of the partitions that `is_affected` selects. `adjust` specifies
/// the change for one partition, or returns `None` to skip it.
///
/// `adjust` must not depend on the topic name or the partition id. Its result is cached, and reused for other
/// partitions with the same state and the same topic configuration.
pub(super) fn step<'a>(
    view: View<'a>,
    limit: usize,
    is_affected: impl Fn(&PartitionRegistration) -> bool,
    adjust: impl Fn(&TopicRules<'_>, PartitionChange<'a>) -> Option<PartitionChange<'a>>,
) -> Changes {
    let resolver = Resolver::new(view);
    let mut records = Vec::new();
    let mut cache = BTreeMap::new();

    for (topic, first, last) in round(&view.image.topics, view.resume_at) {
        let mut rules = None;
        for (id, state) in topic.partitions.range(first..) {
            if *id > last {
                break;
            }
            if !is_affected(state) {
                continue;
            }

            // Partitions with equal states can share one `Arc`. Build the change only once for all of them.
            let rules = &*rules.get_or_insert_with(|| resolver.rules(topic));
            let build = || adjust(rules, PartitionChange::new(view, rules, *id, state))?.build();
            if cache.len() == CACHED_CHANGES_MAX {
                cache.clear();
            }
            let mut record = match Arc::strong_count(state) {
                1 => build(),
                _ => cache.entry((Arc::as_ptr(state), rules.values)).or_insert_with(build).clone(),
            };

            // A record from the cache was built for another partition, so set this partition's ids.
            if let Some(Record::PartitionChange(change)) = &mut record {
                change.topic_id = topic.id;
                change.partition_id = *id;
            }
            records.extend(record);

            if records.len() >= limit {
                return Changes { records, is_last: false };
            }
        }
    }
    Changes { records, is_last: true }
}

/// Iterates over all partitions once. It starts with the partition that follows `after`, and wraps around at
/// the end. Each item is a topic, with the first and the last partition id to visit in it.
fn round(topics: &TopicsImage, after: Option<(Uuid, i32)>) -> impl Iterator<Item = (&TopicImage, i32, i32)> {
    let split = after.and_then(|(topic, id)| Some((&**topics.by_id(topic)?, id)));
    let name = split.map_or("", |(topic, _)| topic.name.as_str());
    let later = topics.iter_from(name).skip(usize::from(split.is_some()));
    let earlier = topics.iter().take_while(move |topic| topic.name.as_str() < name);

    // The topic that contains `after` is visited twice. Its partitions above `after` come at the very start,
    // and its other partitions at the very end.
    let rest = split.and_then(|(topic, id)| Some((topic, id.checked_add(1)?, i32::MAX)));
    let others = later.chain(earlier).map(|topic| (&**topic, i32::MIN, i32::MAX));
    rest.into_iter().chain(others).chain(split.map(|(topic, id)| (topic, i32::MIN, id)))
}

/// The last partition that these records change.
pub(crate) fn last_changed(batches: &[Vec<Record>]) -> Option<(Uuid, i32)> {
    batches.iter().flatten().rev().find_map(|record| match record {
        Record::PartitionChange(change) => Some((change.topic_id, change.partition_id)),
        _ => None,
    })
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use metadata::{MetadataDelta, MetadataImage};
    use protocol::records::{ConfigRecord, PartitionRecord, TopicRecord};

    use super::*;
    use crate::decide::{Rules, UNCLEAN_ELECTION};
    use crate::liveness::Liveness;

    /// Ten topics with 300 partitions each, all with the same state.
    fn cluster() -> MetadataDelta {
        let mut records = Vec::<Record>::new();
        for topic_id in (1..=10).map(Uuid::from_u128) {
            records.push(TopicRecord { name: topic_id.to_string(), topic_id }.into());
            let (replicas, isr) = (vec![1, 2], vec![1, 2]);
            let state = PartitionRecord { topic_id, replicas, isr, leader: 1, ..Default::default() };
            records.extend(
                (0..300).map(|partition_id| PartitionRecord { partition_id, ..state.clone() }.into()),
            );
        }
        let config = ConfigRecord {
            resource_type: metadata::image::resource_type::TOPIC,
            resource_name: Uuid::from_u128(1).to_string(),
            name: UNCLEAN_ELECTION.to_owned(),
            value: Some("true".to_owned()),
        };
        records.push(config.into());
        let mut delta = MetadataDelta::new(MetadataImage::empty());
        delta.replay_all(&records).unwrap();
        delta
    }

    /// Within a batch, the change is computed only once for partitions with the same state and configuration.
    #[test]
    fn change_to_many_partitions_resumes_where_the_previous_batch_ended() {
        let (mut delta, rules) = (cluster(), Rules::default());
        let liveness = Liveness::new(delta.after(), 0);
        let (visits, decisions, mut steps) = (Cell::new(0), Cell::new(0), 0);
        let mut resume_at = Some((Uuid::from_u128(4), 17));
        loop {
            let view =
                View { image: delta.after(), liveness: &liveness, rules: &rules, now_ms: 0, resume_at };
            let is_affected = |state: &PartitionRegistration| {
                visits.set(visits.get() + 1);
                state.isr.contains(&2)
            };
            let Changes { records, is_last } = step(view, 70, is_affected, |_, mut change| {
                decisions.set(decisions.get() + 1);
                change.isr.retain(|id| *id != 2);
                Some(change)
            });
            delta.replay_all(&records).unwrap();
            (resume_at, steps) = (last_changed(&[records]), steps + 1);
            if is_last {
                break;
            }
        }
        let mut states = delta.after().topics.iter().flat_map(|topic| topic.partitions.values());
        assert!(states.all(|state| state.isr == [1] && state.partition_epoch == 0), "each was changed once");
        assert_eq!((steps, visits.get()), (43, 42 * 70 + 3_000));
        assert_eq!(decisions.get(), steps + 2, "two steps have topics with different rules");
    }
}
