//! Decides whether a group is reading, so that it cannot miss the next record even with `auto.offset.reset=latest`.
//!
//! A member of a stable group must still look up its positions. A successful fetch after the assignment shows that it has.
//! Fetch requests name no group, so they are matched by client id. Unrelated consumers often share a default client id: if
//! N groups have assigned a partition to the same client id, N open connections must have fetched it.

use std::collections::{BTreeMap, BTreeSet};

use broker::journal::{Entry, Query};
use broker::reads::SeenGroup;
use broker::refusals::Subject;
use broker::selector::Selector;
use protocol::versions::ApiKey;

use crate::cluster::Cluster;
use crate::cluster::topics::asking::aside;
use crate::problem::Problem;

/// A number for each topic, partition and client id.
type Readers = BTreeMap<(String, i32, String), usize>;

impl Cluster {
    /// Why a group is not reading all its topics, or the given topic or partition. `None` if it is.
    pub(in crate::cluster) async fn why_not_reading(
        &self,
        id: &str,
        topic: Option<&str>,
        partition: Option<i32>,
    ) -> Result<Option<String>, Problem> {
        let (coordinator, mut seen) = self.seen_group(id).await?;
        if seen.state != "Stable" {
            return Ok(Some(format!("the group is {}", seen.state)));
        }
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
                    return Ok(Some(format!("{name}-{index} is not assigned to any member")));
                };
                needed.insert((name.to_owned(), index, client.clone()), 1);
            }
        }
        if needed.is_empty() {
            return Ok(Some("the group subscribes to no existing topic".to_owned()));
        }
        if seen.kind != "share" {
            return self.why_not_fetched(id, needed, seen.assigned_at).await;
        }
        // The broker keeps the positions of a share group.
        let described = self.share_offsets(coordinator, id, &mut seen).await;
        described.ok_or_else(|| Problem::conflict("a share coordinator is unavailable"))?;
        let unset = needed
            .into_keys()
            .map(|(topic, index, _)| (topic, index))
            .find(|key| !seen.committed.contains_key(key));
        Ok(unset.map(|(topic, index)| format!("{topic}-{index} has no start offset yet")))
    }

    async fn why_not_fetched(
        &self,
        id: &str,
        mut needed: Readers,
        since: u64,
    ) -> Result<Option<String>, Problem> {
        for other in self.group_ids().await.into_iter().filter(|other| other != id) {
            let seen = self.seen_group(&other).await.ok().filter(|(_, seen)| seen.kind != "share");
            for reader in seen.iter().flat_map(|(_, seen)| assigned(seen)) {
                needed.entry(reader).and_modify(|count| *count += 1);
            }
        }
        let selector = Selector { apis: Some(vec![ApiKey::FETCH]), ..Selector::default() };
        let (journal, query) = (self.journal.clone(), Query { selector, since, ..Query::default() });
        aside(move || {
            let (fetches, _) = journal.find(&query);
            let found = connections(&fetches);
            let missing = needed.iter().find(|(reader, count)| found.get(*reader) < Some(count));
            let Some(((topic, index, client), count)) = missing else { return Ok(None) };
            let why = match count {
                1 => format!("client {client} has not fetched {topic}-{index} since it was assigned"),
                _ => format!(
                    "{count} groups read {topic}-{index} as client {client}, and not all have fetched it"
                ),
            };
            let is_cut = fetches.iter().any(|fetch| fetch.is_cut() && fetch.client() == client);
            if is_cut || journal.count(&query).1.is_some() {
                let doubt = "reading is unknown, because the request log has dropped or truncated entries";
                return Err(Problem::conflict(format!("{doubt}; in the others, {why}")));
            }
            Ok(Some(why))
        })
        .await?
    }
}

fn assigned(group: &SeenGroup) -> impl Iterator<Item = (String, i32, String)> {
    group.members.iter().flat_map(|member| {
        member.assignment.iter().flat_map(|(topic, partitions)| {
            partitions.iter().map(|index| (topic.clone(), *index, member.client.clone()))
        })
    })
}

/// Counts the open connections that have fetched each partition without an error. A consumer has a connection to each
/// node, and leaders move, so the counts of different nodes are not added up.
fn connections(fetches: &[Entry]) -> Readers {
    let has_succeeded =
        |fetch: &Entry| fetch.ending.map_or(fetch.is_parked(), |ending| !ending.error.is_error());
    let mut by_node = BTreeMap::<_, BTreeSet<_>>::new();
    for fetch in fetches.iter().filter(|fetch| fetch.connection.strong_count() > 0 && has_succeeded(fetch)) {
        fetch.subjects(&mut |subject| {
            if let Subject::Partition(topic, index) = subject {
                let key = (topic.to_owned(), index, fetch.client(), fetch.node);
                by_node.entry(key).or_default().insert(fetch.connection.as_ptr());
            }
        });
    }
    let mut readers = Readers::new();
    for ((topic, index, client, _), connections) in by_node {
        let most = readers.entry((topic, index, client.to_owned())).or_default();
        *most = connections.len().max(*most);
    }
    readers
}
