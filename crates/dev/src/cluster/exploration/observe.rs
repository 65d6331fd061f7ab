//! Summarizes what a test has done to the cluster: its requests, records and committed offsets.

use std::collections::{BTreeMap, HashSet};
use std::hash::{BuildHasher, RandomState};
use std::ops::ControlFlow;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use broker::reads::is_internal;
use broker::request_log::{Entry, Query};
use broker::selector::Selector;
use dashboard::log::{RecordFate, read_blocking, walk};
use metadata::image::TopicImage;
use protocol::versions::ApiKey;
use uuid::Uuid;

use super::exchange::{Consumed, Observation, Request, Written};
use crate::cluster::Cluster;
use crate::cluster::groups::GroupView;
use crate::cluster::request_log::RequestView;
use crate::cluster::rules::RegistryApi;
use crate::cluster::topics::asking::Logs;

/// How many batches of a topic are listed in [`Written::without_idempotence`].
const MAX_LISTED_BATCHES: usize = 1000;

/// The state of the cluster when a test began.
#[derive(Clone, Default)]
pub(super) struct Origin {
    next_request: u64,
    schema_reads: u64,
    end_offsets: BTreeMap<(Uuid, i32), i64>,
    committed: BTreeMap<String, i64>,
}

/// What a test has written to each topic, and committed in each group.
#[derive(Clone, Default)]
pub(super) struct Work {
    topics: BTreeMap<(String, Uuid), Written>,
    groups: BTreeMap<String, Consumed>,
}

impl Work {
    /// Merges in a later measurement. Topics and groups may have been deleted in between, which makes the
    /// later numbers too low, so the higher of the two numbers is kept.
    pub(super) fn update(&mut self, later: Self) {
        for (topic, written) in later.topics {
            if self.topics.get(&topic).is_none_or(|earlier| earlier.records <= written.records) {
                self.topics.insert(topic, written);
            }
        }

        // Reset the members of all groups first. A group that is missing from `later` has been deleted, and
        // the loop overwrites the others.
        self.groups.values_mut().for_each(|group| (group.members, group.is_running) = (0, false));
        for (id, group) in later.groups {
            let earlier = self.groups.get(&id).map_or(group.committed, |earlier| earlier.committed);
            self.groups.insert(id, Consumed { committed: group.committed.max(earlier), ..group });
        }
    }
}

impl Cluster {
    pub(super) async fn origin(&self) -> Origin {
        let logs = self.logs_of(&self.user_topics()).await;
        Origin {
            end_offsets: logs.into_iter().map(|(partition, log)| (partition, log.end)).collect(),
            committed: self
                .groups()
                .await
                .groups
                .iter()
                .map(|group| (group.group.clone(), committed(group)))
                .collect(),
            next_request: self.request_log.next_seq(),
            schema_reads: self.schemas.reads.load(Ordering::Relaxed),
        }
    }

    pub(super) async fn work_since(&self, origin: &Origin) -> Work {
        let fetching = self.fetching_clients();
        let consumed = |group: GroupView| {
            let beyond_end = group.offsets.iter().filter(|at| at.lag.is_some_and(i64::is_negative));
            let consumed = Consumed {
                committed: committed(&group) - origin.committed.get(&group.group).unwrap_or(&0),
                members: group.members.len() as i64,
                is_running: group.members.iter().any(|member| fetching.contains(&member.client)),
                lag: group.lag,
                beyond_end: beyond_end.map(|at| at.topic.clone()).collect(),
            };
            (group.group, consumed)
        };
        let groups = self.groups().await.groups.into_iter().map(consumed).collect();

        let (topics, from) = (self.user_topics(), origin.clone());
        let logs = self.logs_of(&topics).await;
        let count = move || {
            topics
                .iter()
                .map(|topic| ((topic.name.to_string(), topic.id), written(topic, &logs, &from)))
                .collect()
        };
        Work { topics: read_blocking(count).await.unwrap_or_default(), groups }
    }

    /// Summarizes the test's activity since `origin`. `work` holds the counts that were taken just before
    /// topics or groups were deleted, so that their records and commits are included.
    pub(super) async fn observe_since(&self, origin: &Origin, mut work: Work) -> Observation {
        work.update(self.work_since(origin).await);

        // A topic that was deleted and recreated has several ids, so add up the counts by name.
        let mut topics = BTreeMap::<_, Written>::new();
        for ((name, _), written) in work.topics {
            let sum = topics.entry(name).or_insert(Written { is_replicated: true, ..Written::default() });
            sum.records += written.records;
            sum.duplicates += written.duplicates;
            sum.has_open_transaction |= written.has_open_transaction;
            sum.has_transactions |= written.has_transactions;
            sum.without_idempotence.extend(written.without_idempotence);
            sum.is_replicated &= written.is_replicated;
        }

        let query = Query { since: origin.next_request, ..Query::default() };
        let (entries, _) = self.request_log.find(&query);

        // The request log has only Kafka requests. Add one entry that stands for all schema reads from the
        // Schema Registry.
        let has_read_schema = self.schemas.reads.load(Ordering::Relaxed) > origin.schema_reads;
        let read = has_read_schema
            .then(|| Request { api: RegistryApi::GetSchema.name().to_owned(), ..Request::default() });
        let requests =
            entries.iter().map(|entry| request(entry, RequestView::new(&self.request_log, entry, &query)));
        Observation {
            nodes: self.slots.iter().map(|slot| slot.id()).collect(),
            topics,
            requests: read.into_iter().chain(requests).collect(),
            groups: work.groups,
        }
    }

    fn user_topics(&self) -> Vec<Arc<TopicImage>> {
        let Ok(image) = self.newest_metadata() else { return Vec::new() };
        image
            .topics
            .iter()
            .filter(|topic| !is_internal(&topic.name) && &*topic.name != registry::TOPIC)
            .cloned()
            .collect()
    }

    /// The client ids that have fetched on a connection that is still open.
    fn fetching_clients(&self) -> HashSet<String> {
        let apis = Some(vec![ApiKey::FETCH, ApiKey::SHARE_FETCH]);
        let query = Query { selector: Selector { apis, ..Selector::default() }, ..Query::default() };
        let (fetches, _) = self.request_log.find(&query);
        let open = fetches.iter().filter(|fetch| fetch.connection.strong_count() > 0);
        open.map(|fetch| fetch.client().to_owned()).collect()
    }
}

/// Returns the sum of a group's committed offsets. A client can commit any number, so each is capped at the
/// end of its log.
fn committed(group: &GroupView) -> i64 {
    group.offsets.iter().filter_map(|at| Some(at.committed?.min(at.end?).max(0))).sum()
}

fn request(entry: &Entry, view: RequestView) -> Request {
    let RequestView { api, client, group, transactional_id, topics, time, node, rule, error, .. } = view;
    Request {
        api,
        client,
        group,
        transactional_id,
        topics: topics.into_iter().map(|topic| (topic.topic, topic.offsets)).collect(),
        weak_acks: entry.weak_acks,
        reads_uncommitted: entry.reads_uncommitted,
        // The connection's memory address serves as its id. The request log holds weak references to the
        // connection, so no other connection can get the same address.
        connection: entry.connection.as_ptr().addr(),
        time,
        node,
        is_hit: rule.is_some(),
        has_failed: error.is_some(),
    }
}

fn written(topic: &TopicImage, logs: &Logs, origin: &Origin) -> Written {
    let is_replicated = topic.partitions.values().all(|partition| partition.replicas.len() > 1);
    let mut written = Written { is_replicated, ..Written::default() };
    let (hasher, mut seen) = (RandomState::new(), HashSet::new());
    for (partition, log) in logs.range((topic.id, 0)..=(topic.id, i32::MAX)) {
        // Records that retention has deleted since the test began still count as written.
        let first = origin.end_offsets.get(partition).copied().unwrap_or(0);
        let from = log.start.max(first);
        written.records += from - first;

        walk(log, from..log.end, |batch| {
            written.has_open_transaction |= batch.fate == Some(RecordFate::Open);
            written.has_transactions |= batch.fate.is_some();
            if !batch.header.has_producer_id() && written.without_idempotence.len() < MAX_LISTED_BATCHES {
                written.without_idempotence.insert((partition.1, batch.header.base_offset));
            }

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
