//! Shows, rebalances and deletes groups, ends the sessions of their members, and fences producers.

mod offsets;
mod reading;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use broker::BrokerService;
use broker::reads::{
    GROUPS_TOPIC, SeenGroup, SeenMember, SeenTransaction, TRANSACTIONS_TOPIC, partition_of_id,
};
use broker::selector::NamePattern;
use dashboard::source::GroupState;
pub use dashboard::source::MemberView;
use dashboard::views::groups::describe;
pub use dashboard::views::groups::{GroupList, GroupOffset, GroupView};
use futures_util::future::join_all;
use hyper::Method;
use protocol::messages::share_groups::describe_share_group_offsets::DescribeShareGroupOffsetsRequestGroup;
use protocol::messages::{
    DeleteGroupsRequest, DescribeShareGroupOffsetsRequest, GroupId, InitProducerIdRequest, TransactionalId,
};
use protocol::{ErrorCode, StrBytes};
use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};

pub use self::offsets::{LogPosition, NewOffset, NewOffsets, TargetOffset};
pub(super) use self::reading::Reading;
use super::Cluster;
use super::changes::Changes;
use super::route::{NoParameters, Route};
use super::topics::asking::{QUERY_TIMEOUT, WRITE_TIMEOUT};
use super::topics::check_code;
use crate::problem::{Problem, unknown};

/// How long a query waits for a coordinator that is loading its log.
const LOAD_TIMEOUT: Duration = Duration::from_secs(1);
const NO_MEMBERS: &str = "the group has no members; wait for one with /v1/expect";

/// Selects the members whose sessions to expire.
#[derive(Clone, Debug, Default, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct MemberChoice {
    /// A member id, client id or instance id. A trailing `*` matches a prefix. If omitted, all members expire.
    pub member: Option<String>,
}

/// The response to `POST /v1/groups/{group}/expire`.
#[derive(Clone, Debug, Serialize, ToSchema)]
pub struct ExpiredMembers {
    /// The ids of the expired members.
    pub expired: Vec<String>,
}

/// Selects the producer to fence.
#[derive(Clone, Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub struct ProducerChoice {
    /// `transactional.id`.
    pub transactional_id: String,
}

/// The response to `POST /v1/producers/fence`.
#[derive(Clone, Debug, Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct FencedProducer {
    /// The producer id now assigned to the transactional id.
    pub producer_id: i64,
    /// The new producer epoch, which no client holds.
    pub producer_epoch: i16,
}

#[derive(Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
struct GroupInPath {
    /// The id of the group.
    group: String,
}

/// The response to `GET /v1/groups/{group}/last-commit`.
#[derive(Serialize, ToSchema)]
struct LastCommit {
    /// The time in milliseconds since the Unix epoch. Null if the group has no committed offsets.
    time: Option<i64>,
}

/// The body of a rebalance request, which has no fields.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct Rebalance {}

pub(super) fn routes() -> Vec<Route> {
    vec![
        Route::new((Method::GET, "/v1/groups"), "List groups", |cluster, _: NoParameters| async move {
            Ok(cluster.groups().await)
        }),
        Route::new(
            (Method::GET, "/v1/groups/{group}"),
            "Get a group",
            |cluster, path: GroupInPath| async move { cluster.group(&path.group).await },
        ),
        Route::new(
            (Method::DELETE, "/v1/groups/{group}"),
            "Delete an empty group and its offsets",
            |cluster, path: GroupInPath| async move { cluster.delete_group(&path.group).await },
        ),
        Route::new(
            (Method::GET, "/v1/groups/{group}/last-commit"),
            "Get the time of a group's latest offset commit",
            |cluster, path: GroupInPath| async move {
                Ok(LastCommit { time: cluster.seen_group(&path.group).await?.1.last_commit_ms })
            },
        ),
        Route::with_body(
            (Method::PUT, "/v1/groups/{group}/offsets"),
            "Set the committed offsets of a group",
            |cluster, path: GroupInPath, new: NewOffsets| async move {
                cluster.set_offsets(&path.group, &new).await
            },
        ),
        Route::with_body(
            (Method::POST, "/v1/groups/{group}/rebalance"),
            "Start a rebalance",
            |cluster, path: GroupInPath, _: Rebalance| async move { cluster.rebalance(&path.group).await },
        ),
        Route::with_body(
            (Method::POST, "/v1/groups/{group}/expire"),
            "Expire the sessions of group members",
            |cluster, path: GroupInPath, choice: MemberChoice| async move {
                cluster.expire(&path.group, choice.member.as_deref()).await
            },
        ),
        Route::with_body(
            (Method::POST, "/v1/producers/fence"),
            "Fence the producer of a transactional id, and abort its transaction",
            |cluster, _: NoParameters, choice: ProducerChoice| async move {
                cluster.fence(&choice.transactional_id).await
            },
        ),
    ]
}

impl Cluster {
    /// Returns the groups whose coordinator is running.
    pub async fn groups(&self) -> GroupList {
        dashboard::views::groups::list(self).await.unwrap_or(GroupList { groups: Vec::new() })
    }

    /// Returns the group with this id.
    pub async fn group(&self, id: &str) -> Result<GroupView, Problem> {
        Ok(describe(self, vec![self.group_state(id).await?]).await?.remove(0))
    }

    pub(super) async fn group_state(&self, id: &str) -> Result<GroupState, Problem> {
        let (coordinator, mut seen) = self.seen_group(id).await?;
        let share_lags = match seen.kind {
            "share" => self.share_offsets(coordinator, id, &mut seen).await,
            _ => Some(BTreeMap::new()),
        };

        let by_partition = |numbers: BTreeMap<(String, i32), i64>| {
            numbers
                .into_iter()
                .map(|((topic, index), number)| (client::TopicPartition::new(topic, index), number))
                .collect()
        };
        Ok(GroupState {
            id: id.to_owned(),
            kind: seen.kind.to_owned(),
            state: seen.state,
            coordinator,
            members: Some(seen.members.into_iter().map(member_view).collect()),
            is_simple: seen.is_simple,
            subscribed: seen.subscribed,
            former_topics: self.former_topics(id),
            committed: share_lags.is_some().then(|| by_partition(seen.committed)),
            why_unknown: share_lags.is_none().then(|| "a share coordinator is unavailable".to_owned()),
            share_lags: by_partition(share_lags.unwrap_or_default()),
        })
    }

    /// Starts a rebalance. The members learn of it with their next heartbeats.
    pub async fn rebalance(&self, id: &str) -> Result<GroupView, Problem> {
        let (coordinator, seen) = self.seen_group(id).await?;
        if seen.members.is_empty() {
            return Err(Problem::conflict(NO_MEMBERS));
        }
        let group = id.to_owned();
        let pending = self.run_on_node(coordinator, WRITE_TIMEOUT, |broker| async move {
            broker.rebalance_group(&group).await
        });
        pending.await?.or_else(|error| check_code(error.code(), None))?;
        self.changed.notify_waiters();
        self.group(id).await
    }

    /// Deletes a group that has no members, with its offsets. Returns the group as it was.
    pub async fn delete_group(&self, id: &str) -> Result<GroupView, Problem> {
        let group = self.group(id).await?;
        if !group.members.is_empty() {
            return Err(Problem::conflict("the group has members; stop its consumers first"));
        }
        let request = DeleteGroupsRequest::default().with_groups_names(vec![GroupId(id.to_owned().into())]);
        for result in self.request_at(group.coordinator, 2, request).await?.results {
            check_code(result.error_code, None)?;
        }
        self.record_group_event(id, "deleted", &format!("Group {id} was deleted"));
        Ok(group)
    }

    /// Removes members from a group, as if their sessions had timed out. See [`MemberChoice`].
    pub async fn expire(&self, group: &str, member: Option<&str>) -> Result<ExpiredMembers, Problem> {
        let (coordinator, seen) = self.seen_group(group).await?;
        let pattern = member.unwrap_or("*");
        let selected = NamePattern(pattern.to_owned());
        let matching = seen.members.iter().filter(|member| names(member).any(|name| selected.matches(name)));
        let expired: Vec<String> = matching.map(|member| member.id.clone()).collect();

        if seen.members.is_empty() {
            return Err(Problem::conflict(NO_MEMBERS));
        }
        if expired.is_empty() {
            return Err(Problem::not_found(
                "member",
                unknown(pattern, "not a member of the group", seen.members.iter().flat_map(names)),
            ));
        }

        // Notify waiters before returning any error, because some members may have been removed.
        let (group, ids) = (group.to_owned(), expired.clone());
        let pending = self.run_on_node(coordinator, WRITE_TIMEOUT, |broker| async move {
            broker.expire_members(&group, &ids).await
        });
        let done = pending.await;
        self.changed.notify_waiters();
        done?.or_else(|error| check_code(error.code(), None))?;
        Ok(ExpiredMembers { expired })
    }

    /// Fences a producer, just as starting a second producer with the same transactional id would. This aborts any open transaction, and bumps the epoch.
    pub async fn fence(&self, transactional_id: &str) -> Result<FencedProducer, Problem> {
        let (coordinator, seen) = self.seen_transaction("transactionalId", transactional_id).await?;
        let request = InitProducerIdRequest::default()
            .with_transactional_id(Some(TransactionalId(StrBytes::from_string(transactional_id.to_owned()))))
            .with_transaction_timeout_ms(seen.timeout_ms);

        // The coordinator returns CONCURRENT_TRANSACTIONS until the open transaction has been completed, so
        // retry.
        let mut changes = Changes::within(self, WRITE_TIMEOUT);
        loop {
            let response = self.request_at(coordinator, 4, request.clone()).await?;
            if response.error_code != ErrorCode::CONCURRENT_TRANSACTIONS.code() {
                check_code(response.error_code, None)?;
                return Ok(FencedProducer {
                    producer_id: response.producer_id.0,
                    producer_epoch: response.producer_epoch,
                });
            }
            if !changes.next().await {
                return Err(Problem::conflict(
                    "the transaction could not be completed: each of its partitions needs a leader and enough in-sync replicas",
                ));
            }
        }
    }

    pub(super) async fn group_ids(&self) -> BTreeSet<String> {
        let pending = (self.slots.iter()).map(|slot| {
            self.run_on_node(slot.id(), QUERY_TIMEOUT, |broker| async move { broker.group_ids() })
        });
        join_all(pending).await.into_iter().flatten().flatten().collect()
    }

    /// Returns the node id of a group's coordinator, and the group's state there.
    pub(super) async fn seen_group(&self, id: &str) -> Result<(i32, SeenGroup), Problem> {
        let seen = self
            .query_coordinator(GROUPS_TOPIC, id, |broker, id| async move { broker.seen_group(&id).await });
        match seen.await? {
            Some(seen) => Ok(seen),
            None => {
                Err(Problem::not_found("group", unknown(id, "not a known group", self.group_ids().await)))
            }
        }
    }

    /// Returns the node id of a transactional id's coordinator, and the transaction's state there.
    pub(super) async fn seen_transaction(
        &self,
        field: &str,
        id: &str,
    ) -> Result<(i32, SeenTransaction), Problem> {
        let seen = self.query_coordinator(TRANSACTIONS_TOPIC, id, |broker, id| async move {
            broker.seen_transaction(&id)
        });
        let missing = || unknown(id, "not a transactional id that a producer has initialized", [""; 0]);
        // A transactional id has no timeout until the coordinator has committed its first InitProducerId.
        // Until then, treat the id as unknown.
        let begun = seen.await?.filter(|(_, seen)| seen.timeout_ms > 0);
        begun.ok_or_else(|| Problem::not_found(field, missing()))
    }

    /// Runs `query` on the coordinator of `id`, which is a group id or a transactional id. `topic` is the coordinator's internal topic, and the coordinator is the leader of the partition that `id` hashes to. Returns `None` if the topic does not exist, or the coordinator does not know the id.
    async fn query_coordinator<T, F>(
        &self,
        topic: &str,
        id: &str,
        query: fn(Arc<BrokerService>, String) -> F,
    ) -> Result<Option<(i32, T)>, Problem>
    where
        T: Send + 'static,
        F: Future<Output = Result<Option<T>, ErrorCode>> + Send + 'static,
    {
        let mut changes = Changes::within(self, LOAD_TIMEOUT);
        loop {
            let Some(topic) = self.newest_metadata()?.topics.by_name(topic).cloned() else { return Ok(None) };
            let index = partition_of_id(id, topic.partitions.len());
            let missing = |why: &str| {
                Problem::conflict(format!(
                    "the coordinator (the leader of {}-{index}) is unavailable: {why}",
                    &*topic.name
                ))
            };
            let node = topic.partition(index).and_then(metadata::PartitionRegistration::leader);
            let node = node.ok_or_else(|| missing("start a node that is in the ISR"))?;

            // The coordinator may still be loading or may have moved, so look it up again after an error
            // code.
            let seen = self.run_on_node(node, QUERY_TIMEOUT, |broker| query(broker, id.to_owned())).await;
            match seen.map_err(|problem| missing(&problem.detail))? {
                Ok(seen) => return Ok(seen.map(|seen| (node, seen))),
                Err(_) if changes.next().await => {}
                Err(error) => return Err(missing(error.name())),
            }
        }
    }

    /// Adds the start offsets of a share group to `seen`. Returns the known lags, or `None` if the share coordinators are unavailable.
    async fn share_offsets(
        &self,
        node: i32,
        id: &str,
        seen: &mut SeenGroup,
    ) -> Option<BTreeMap<(String, i32), i64>> {
        let groups = vec![DescribeShareGroupOffsetsRequestGroup { group_id: id.to_owned(), topics: None }];
        let request = DescribeShareGroupOffsetsRequest { groups };
        let pending =
            self.run_on_node(node, LOAD_TIMEOUT, |broker| async move { broker.request(1, request).await });
        let group = pending.await.ok()?.ok()?.groups.pop().filter(|group| group.error_code == 0)?;
        let mut lags = BTreeMap::new();
        for topic in group.topics {
            for partition in topic.partitions.into_iter().filter(|partition| partition.start_offset >= 0) {
                let key = (topic.topic_name.clone(), partition.partition_index);
                lags.extend((partition.lag >= 0).then(|| (key.clone(), partition.lag)));
                seen.committed.insert(key, partition.start_offset);
            }
        }
        Some(lags)
    }
}

fn names(member: &SeenMember) -> impl Iterator<Item = &String> {
    [&member.id, &member.client].into_iter().chain(&member.instance)
}

fn member_view(member: SeenMember) -> MemberView {
    let mut assignment: BTreeMap<String, Vec<i32>> = BTreeMap::new();
    for (topic, partitions) in member.assignment {
        let all = assignment.entry(topic).or_default();
        all.extend(partitions);
        all.sort_unstable();
        all.dedup();
    }
    let host = member.host.trim_start_matches('/').to_owned();
    MemberView { member: member.id, client: member.client, instance: member.instance, host, assignment }
}
