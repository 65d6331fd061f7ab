//! A common view of classic, consumer, share and streams groups.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use coordinator::group::classic::CONSUMER_PROTOCOL_TYPE;
use coordinator::group::{GroupCoordinator, GroupObserver};
use protocol::ErrorCode;
use protocol::guard::{self, Embedded};
use protocol::messages::ConsumerProtocolAssignment;

use crate::server::BrokerService;

/// The state of a group at its coordinator.
#[derive(Clone, Debug, Default)]
pub struct SeenGroup {
    /// `classic`, `consumer`, `share` or `streams`.
    pub kind: &'static str,
    /// Kafka's name for the group's state.
    pub state: String,
    /// Whether the group has never had members, because its consumers assign their partitions manually.
    pub is_simple: bool,
    /// The members.
    pub members: Vec<SeenMember>,
    /// The topics that the members subscribe to.
    pub subscribed: BTreeSet<String>,
    /// Maps a topic name and partition index to the committed offset. The offsets of a share group are not
    /// included, because the share coordinator stores them.
    pub committed: BTreeMap<(String, i32), i64>,
    /// The time of the latest offset commit, in milliseconds since 1970.
    pub last_commit_ms: Option<i64>,
    /// When the group last changed, expressed as a position in the request log: the sequence number of the
    /// first request that arrived after the change.
    pub assigned_at: u64,
}

/// A member of a group.
#[derive(Clone, Debug)]
pub struct SeenMember {
    /// The member id.
    pub id: String,
    /// `client.id`.
    pub client: String,
    /// `group.instance.id`.
    pub instance: Option<String>,
    /// The client's host, in the format of DescribeGroups.
    pub host: String,
    /// The assigned partitions. A topic may occur more than once.
    pub assignment: Vec<(String, Vec<i32>)>,
}

type Described = Result<SeenGroup, (ErrorCode, Option<String>)>;

impl BrokerService {
    /// The ids of the groups that this broker coordinates and has loaded.
    pub fn group_ids(&self) -> Vec<String> {
        self.ctx.groups.loaded_group_ids()
    }

    /// The state of a group. `None` if no group has this id.
    ///
    /// # Errors
    ///
    /// This broker is not currently the group's coordinator, or the group's type changed during the call.
    pub async fn seen_group(&self, id: &str) -> Result<Option<SeenGroup>, ErrorCode> {
        let groups = &*self.ctx.groups;
        let (kind, subscribed) = groups.kind_and_topics(id)?;
        let Some(kind) = kind else { return Ok(None) };

        // Each type of group has its own description, which is converted to the common view.
        let described = match kind {
            "classic" => classic(groups, id),
            "consumer" => consumer(groups, id),
            "share" => share(groups, id),
            _ => streams(groups, id),
        };
        let mut group = SeenGroup { kind, ..described.map_err(|(error, _)| error)? };
        group.subscribed.extend(subscribed);

        // Read `assigned_at` after the assignment. If the group changes between the two reads, `assigned_at`
        // then refers to a later change than the returned assignment, and never to an earlier one.
        group.assigned_at = groups.assigned_at(id)?;
        group.last_commit_ms = groups.last_commit_ms(id)?;

        // A negative offset means that nothing is committed.
        for (topic, offsets) in groups.fetch(id, None, false).await? {
            let offsets = offsets.into_iter().filter(|fetched| fetched.offset >= 0);
            group
                .committed
                .extend(offsets.map(|fetched| ((topic.to_string(), fetched.partition), fetched.offset)));
        }
        Ok(Some(group))
    }

    /// Reports all further joins, leaves and rebalances to `observer`. Only the first call has an effect.
    pub fn observe_groups(&self, observer: Arc<dyn GroupObserver>) {
        self.ctx.groups.set_observer(observer);
    }

    /// Starts a rebalance.
    ///
    /// # Errors
    ///
    /// This broker is not currently the group's coordinator, or cannot commit the change.
    pub async fn rebalance_group(&self, group: &str) -> Result<(), ErrorCode> {
        self.ctx.groups.rebalance(group).await
    }

    /// Removes members from a group, as if their sessions had expired.
    ///
    /// # Errors
    ///
    /// This broker is not currently the group's coordinator, or cannot commit the change.
    pub async fn expire_members(&self, group: &str, member_ids: &[String]) -> Result<(), ErrorCode> {
        self.ctx.groups.end_sessions(group, member_ids).await
    }
}

fn classic(groups: &GroupCoordinator, id: &str) -> Described {
    let group = groups.describe(id)?;

    // An assignment is opaque to the coordinator. It can be decoded only if the members are consumers.
    let has_consumers = &*group.protocol_type == CONSUMER_PROTOCOL_TYPE;
    let members = group.members.into_iter().map(|member| {
        let assignment = has_consumers.then_some(member.assignment).and_then(|bytes| {
            guard::decode_embedded::<ConsumerProtocolAssignment>(Embedded::ConsumerAssignment, bytes).ok()
        });
        let topics = assignment.into_iter().flat_map(|assignment| assignment.assigned_partitions);
        SeenMember {
            id: member.member_id.to_string(),
            client: member.client_id.to_string(),
            instance: member.instance_id.map(|id| id.to_string()),
            host: member.client_host.to_string(),
            assignment: topics.map(|topic| (topic.topic.to_string(), topic.partitions)).collect(),
        }
    });

    let (state, is_simple) = (group.state.to_owned(), group.protocol_type.is_empty());
    Ok(SeenGroup { state, is_simple, members: members.collect(), ..SeenGroup::default() })
}

fn consumer(groups: &GroupCoordinator, id: &str) -> Described {
    let group = groups.describe_consumer(id)?;
    let members = group.members.into_iter().map(|member| {
        let topics = member.assignment.topic_partitions.into_iter();
        SeenMember {
            id: member.member_id.to_string(),
            client: member.client_id.to_string(),
            instance: member.instance_id.map(|id| id.to_string()),
            host: member.client_host.to_string(),
            assignment: topics.map(|topic| (topic.topic_name.to_string(), topic.partitions)).collect(),
        }
    });
    Ok(SeenGroup { state: group.group_state.to_string(), members: members.collect(), ..SeenGroup::default() })
}

fn share(groups: &GroupCoordinator, id: &str) -> Described {
    let group = groups.describe_share(id)?;
    let subscribed = group.members.iter().flat_map(|member| &member.subscribed_topic_names);
    let subscribed = subscribed.map(|name| name.to_string()).collect();
    let members = group.members.into_iter().map(|member| {
        let topics = member.assignment.topic_partitions.into_iter();
        SeenMember {
            id: member.member_id.to_string(),
            client: member.client_id.to_string(),
            instance: None,
            host: member.client_host.to_string(),
            assignment: topics.map(|topic| (topic.topic_name.to_string(), topic.partitions)).collect(),
        }
    });
    let state = group.group_state.to_string();
    Ok(SeenGroup { state, members: members.collect(), subscribed, ..SeenGroup::default() })
}

/// Describes a streams group. A member's assignment consists of the partitions that its active tasks read.
fn streams(groups: &GroupCoordinator, id: &str) -> Described {
    let group = groups.describe_streams(id)?;

    // Collect the input topics of each subtopology, including its repartition topics.
    let parts = group.topology.and_then(|topology| topology.subtopologies).unwrap_or_default();
    let sources: BTreeMap<String, Vec<String>> = (parts.into_iter())
        .map(|mut part| {
            part.source_topics.extend(part.repartition_source_topics.into_iter().map(|topic| topic.name));
            (part.subtopology_id, part.source_topics)
        })
        .collect();

    // A task reads the same partition of every input topic of its subtopology.
    let members = group.members.into_iter().map(|member| {
        let assignment = member.assignment.active_tasks.iter().flat_map(|tasks| {
            let topics = sources.get(&tasks.subtopology_id).into_iter().flatten();
            topics.map(|topic| (topic.clone(), tasks.partitions.clone()))
        });
        SeenMember {
            assignment: assignment.collect(),
            id: member.member_id,
            client: member.client_id,
            instance: member.instance_id,
            host: member.client_host,
        }
    });

    let (members, subscribed) = (members.collect(), sources.values().flatten().cloned().collect());
    Ok(SeenGroup { state: group.group_state, members, subscribed, ..SeenGroup::default() })
}
