//! Decides whether a group is *reading*: its members know their positions, so the group cannot miss the next
//! record even with `auto.offset.reset=latest`.
//!
//! A stable group is not enough, because each member must still look up its positions after it gets its
//! assignment. A successful fetch after the assignment proves that it has done so.
//!
//! Fetch requests do not name a group, so they are matched to members by client id. Unrelated consumers often
//! share a default client id. If N groups have assigned a partition to the same client id, the partition must
//! therefore have been fetched on N open connections.

use std::collections::{BTreeMap, BTreeSet};

use broker::reads::SeenGroup;
use broker::request_log::{Entry, Query};
use broker::selector::Selector;
use dashboard::log::read_blocking;
use protocol::versions::ApiKey;

use crate::cluster::Cluster;
use crate::problem::Problem;

/// The number of consumers by topic, partition and client id.
type Readers = BTreeMap<(String, i32, String), usize>;

/// Whether a group is reading.
pub(in crate::cluster) enum Reading {
    Yes,
    /// The group is not reading. The text explains why.
    No(String),
    /// The group is not reading yet, but its coordinator will assign the partitions during the members' next
    /// heartbeats. The text explains what is still missing.
    Assigning(String),
    /// The group is stable, but subscribes to no existing topic.
    NoTopics,
    /// The request log is too incomplete to decide. The text explains why.
    Unknown(String),
}

impl Cluster {
    /// Returns whether a group is reading all its topics, or only the specified topic or partition.
    pub(in crate::cluster) async fn reading(
        &self,
        id: &str,
        topic: Option<&str>,
        partition: Option<i32>,
    ) -> Result<Reading, Problem> {
        let (coordinator, mut seen) = self.seen_group(id).await?;
        // Decide whether an incomplete assignment is only temporary. That is certain only if the coordinator
        // computes the assignment. In a classic group, a client's assignor may leave partitions unassigned
        // permanently, and a streams group that is `NotReady` may lack its topics.
        let will_assign = seen.kind != "classic" && seen.state != "NotReady";
        let unassigned = if will_assign { Reading::Assigning } else { Reading::No };
        if seen.state != "Stable" {
            return Ok(unassigned(format!("the group is {}", seen.state)));
        }

        // Every selected partition must be assigned. Collect the client id that has to fetch each one.
        let owners: BTreeMap<_, _> =
            assigned(&seen).map(|(topic, index, client)| ((topic, index), client)).collect();
        let names: BTreeSet<&str> = match topic {
            Some(topic) => [topic].into(),
            None => {
                owners.keys().map(|(topic, _)| topic).chain(&seen.subscribed).map(String::as_str).collect()
            }
        };
        let (image, mut needed) = (self.newest_metadata()?, Readers::new());
        for (name, topic) in names.into_iter().filter_map(|name| Some((name, image.topics.by_name(name)?))) {
            for &index in topic.partitions.keys().filter(|index| partition.is_none_or(|one| one == **index)) {
                let Some(client) = owners.get(&(name.to_owned(), index)) else {
                    return Ok(unassigned(format!("{name}-{index} is not assigned to any member")));
                };
                needed.insert((name.to_owned(), index, client.clone()), 1);
            }
        }
        if needed.is_empty() {
            return Ok(Reading::NoTopics);
        }

        if seen.kind != "share" {
            return self.fetched_since(id, needed, seen.assigned_at).await;
        }

        // The members of a share group do not look up positions, because the broker tracks them. The group is
        // therefore reading once each partition has a start offset.
        let described = self.share_offsets(coordinator, id, &mut seen).await;
        described.ok_or_else(|| Problem::conflict("a share coordinator is unavailable"))?;
        let unset = needed
            .into_keys()
            .map(|(topic, index, _)| (topic, index))
            .find(|key| !seen.committed.contains_key(key));
        Ok(unset.map_or(Reading::Yes, |(topic, index)| {
            Reading::No(format!("{topic}-{index} has no start offset yet"))
        }))
    }

    /// Checks that the consumers in `needed` have fetched their partitions since the request with the
    /// sequence number `since`.
    async fn fetched_since(&self, id: &str, mut needed: Readers, since: u64) -> Result<Reading, Problem> {
        // If another group has assigned the same partition to the same client id, its fetches look the same
        // in the request log. Require one more fetching connection for each such group.
        for other in self.group_ids().await.into_iter().filter(|other| other != id) {
            let seen = self.seen_group(&other).await.ok().filter(|(_, seen)| seen.kind != "share");
            for reader in seen.iter().flat_map(|(_, seen)| assigned(seen)) {
                needed.entry(reader).and_modify(|count| *count += 1);
            }
        }

        let selector = Selector { apis: Some(vec![ApiKey::FETCH]), ..Selector::default() };
        let (request_log, query) = (self.request_log.clone(), Query { selector, since, ..Query::default() });
        read_blocking(move || {
            let (fetches, _) = request_log.find(&query);
            let found = connections(&fetches);
            let missing = needed.iter().find(|(reader, count)| found.get(*reader) < Some(count));
            let Some(((topic, index, client), count)) = missing else { return Reading::Yes };
            let why = match count {
                1 => format!("client {client} has not fetched {topic}-{index} since it was assigned"),
                _ => format!(
                    "{count} groups read {topic}-{index} as client {client}, and not all have fetched it. Distinct client ids would tell them apart"
                ),
            };

            // A missing fetch proves nothing if the request log has lost entries.
            let is_cut = fetches.iter().any(|fetch| fetch.is_cut() && fetch.client() == client);
            if is_cut || request_log.count(&query).1.is_some() {
                let doubt = "reading is unknown, because the request log has dropped or truncated entries";
                return Reading::Unknown(format!("{doubt}; in the others, {why}"));
            }
            Reading::No(why)
        })
        .await
    }
}

fn assigned(group: &SeenGroup) -> impl Iterator<Item = (String, i32, String)> {
    group.members.iter().flat_map(|member| {
        member.assignment.iter().flat_map(|(topic, partitions)| {
            partitions.iter().map(|index| (topic.clone(), *index, member.client.clone()))
        })
    })
}

/// Counts, for each partition and client id, the open connections whose latest fetch of that partition
/// succeeded. An error cancels earlier successes, because the consumer may have to look up its position
/// again, for example after its topic was deleted.
fn connections(fetches: &[Entry]) -> Readers {
    let is_served = |fetch: &Entry| fetch.ending.is_some() || fetch.is_parked();
    let mut by_node = BTreeMap::<_, BTreeSet<_>>::new();
    for fetch in fetches.iter().filter(|fetch| fetch.connection.strong_count() > 0 && is_served(fetch)) {
        for part in fetch.parts() {
            let Some((topic, index)) = part.scope.topic.zip(part.scope.partition) else { continue };
            let connections = by_node.entry((topic, index, fetch.client(), fetch.node)).or_default();
            if part.error.is_error() {
                connections.remove(&fetch.connection.as_ptr());
            } else {
                connections.insert(fetch.connection.as_ptr());
            }
        }
    }

    // Take the maximum over the nodes, not the sum. A consumer has a connection to each node, and would be
    // counted twice after a leader change.
    let mut readers = Readers::new();
    for ((topic, index, client, _), connections) in by_node {
        let most = readers.entry((topic.to_owned(), index, client.to_owned())).or_default();
        *most = connections.len().max(*most);
    }
    readers
}
