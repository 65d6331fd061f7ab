//! Summarizes what a test has done to the cluster: its requests, records and committed offsets.

use std::collections::{BTreeMap, HashSet};
use std::hash::{BuildHasher, RandomState};
use std::ops::ControlFlow;
use std::sync::Arc;

use broker::journal::Query;
use broker::reads::is_internal;
use metadata::image::TopicImage;
use uuid::Uuid;

use super::exchange::{Observation, Request, Written};
use crate::cluster::Cluster;
use crate::cluster::journal::{RequestFilter, RequestView};
use crate::cluster::records::walk::{RecordFate, walk};
use crate::cluster::topics::asking::{Logs, read_blocking};

/// The state in which a test found the cluster.
#[derive(Clone, Default)]
pub(super) struct Origin {
    next_request: u64,
    end_offsets: BTreeMap<(Uuid, i32), i64>,
    committed: BTreeMap<String, i64>,
}

/// What a test has written to each topic, and committed in each group.
#[derive(Clone, Default)]
pub(super) struct Work {
    topics: BTreeMap<(String, Uuid), Written>,
    committed: BTreeMap<String, i64>,
}

impl Work {
    /// Takes in a later count, which lacks whatever has been deleted meanwhile.
    pub(super) fn update(&mut self, later: Self) {
        for (topic, written) in later.topics {
            if self.topics.get(&topic).is_none_or(|earlier| earlier.records <= written.records) {
                self.topics.insert(topic, written);
            }
        }
        for (group, sum) in later.committed {
            self.committed.entry(group).and_modify(|earlier| *earlier = sum.max(*earlier)).or_insert(sum);
        }
    }
}

impl Cluster {
    pub(super) async fn origin(&self) -> Origin {
        let logs = self.logs_of(&self.user_topics()).await;
        Origin {
            end_offsets: logs.into_iter().map(|(partition, log)| (partition, log.end)).collect(),
            committed: self.committed_sums().await,
            next_request: self.journal.find(&Query { since: u64::MAX, ..Query::default() }).1,
        }
    }

    pub(super) async fn work_since(&self, origin: &Origin) -> Work {
        let mut committed = self.committed_sums().await;
        committed.iter_mut().for_each(|(group, sum)| *sum -= origin.committed.get(group).unwrap_or(&0));
        let (topics, from) = (self.user_topics(), origin.clone());
        let logs = self.logs_of(&topics).await;
        let count = move || {
            topics
                .iter()
                .map(|topic| ((topic.name.to_string(), topic.id), written(topic, &logs, &from)))
                .collect()
        };
        Work { topics: read_blocking(count).await.unwrap_or_default(), committed }
    }

    /// `work` is what was counted before deletions.
    pub(super) async fn observe_since(&self, origin: &Origin, mut work: Work) -> Observation {
        work.update(self.work_since(origin).await);
        let mut topics = BTreeMap::<_, Written>::new();
        for ((name, _), written) in work.topics {
            let sum = topics.entry(name).or_insert(Written { is_replicated: true, ..Written::default() });
            sum.records += written.records;
            sum.duplicates += written.duplicates;
            sum.has_open_transaction |= written.has_open_transaction;
            sum.is_replicated &= written.is_replicated;
        }
        let filter = RequestFilter { since: Some(origin.next_request), ..RequestFilter::default() };
        let views = self.requests(&filter).into_iter().flat_map(|log| log.requests);
        let (entries, _) = self.journal.find(&Query { since: origin.next_request, ..Query::default() });
        let acks = entries.iter().filter_map(|entry| Some((entry.seq, entry.weak_acks?))).collect();
        Observation {
            nodes: self.slots.iter().map(|slot| slot.id()).collect(),
            topics,
            requests: views.map(|view| request(view, &acks)).collect(),
            committed: work.committed,
        }
    }

    fn user_topics(&self) -> Vec<Arc<TopicImage>> {
        let Ok(image) = self.newest_metadata() else { return Vec::new() };
        image.topics.iter().filter(|topic| !is_internal(&topic.name)).cloned().collect()
    }

    async fn committed_sums(&self) -> BTreeMap<String, i64> {
        let groups = self.groups().await.groups.into_iter();
        // A client can commit any number, so the end of the log bounds the sum.
        groups
            .map(|group| {
                (
                    group.group,
                    group.offsets.iter().filter_map(|at| Some(at.committed?.min(at.end?).max(0))).sum(),
                )
            })
            .collect()
    }
}

fn request(view: RequestView, acks: &BTreeMap<u64, i16>) -> Request {
    let RequestView { seq, api, client, group, transactional_id, topics, error, .. } = view;
    let topics = topics.into_iter().map(|topic| (topic.topic, topic.offsets)).collect();
    Request {
        api,
        client,
        group,
        transactional_id,
        topics,
        weak_acks: acks.get(&seq).copied(),
        has_failed: error.is_some(),
    }
}

fn written(topic: &TopicImage, logs: &Logs, origin: &Origin) -> Written {
    let is_replicated = topic.partitions.values().all(|partition| partition.replicas.len() > 1);
    let mut written = Written { is_replicated, ..Written::default() };
    let (hasher, mut seen) = (RandomState::new(), HashSet::new());
    for (partition, log) in logs.range((topic.id, 0)..=(topic.id, i32::MAX)) {
        let from = origin.end_offsets.get(partition).map_or(log.start, |end| log.start.max(*end));
        walk(log, from..log.end, |batch| {
            written.has_open_transaction |= batch.fate == Some(RecordFate::Open);
            if matches!(batch.fate, None | Some(RecordFate::Committed)) {
                batch.each_record(|_, record| {
                    written.records += 1;
                    written.duplicates +=
                        i64::from(!seen.insert(hasher.hash_one((record.key, record.value))));
                })?;
            }
            Some(ControlFlow::Continue(()))
        });
    }
    written
}
