//! Implements [`Source`] for the cluster. The views that the control API shares with the dashboard get their
//! data through that trait.

mod brokers;
mod changes;
mod survey;

use std::collections::{BTreeMap, BTreeSet};

use broker::reads::GROUPS_TOPIC;
use client::{
    Acl, ConfigEntry, Operation, Partition, PatternType, Permission, ResourceType, Topic, TopicPartition,
};
use dashboard::source::{
    Change, ClientTraffic, Decode, GroupState, GroupStates, LogDirs, Logs, Source, SourceFuture, Written,
};
use futures_util::future::BoxFuture;
use metadata::image::TopicImage;
use protocol::ErrorCode;
use protocol::messages::DescribeAclsRequest;
use protocol::messages::describe_acls_response::DescribeAclsResource;
use registry::{Request, Response, Style, Transport};
use transfer::record::Content;

use super::topics::asking::topic_in;
use super::topics::check_code;
use super::{Cluster, NodeState};
use crate::problem::Problem;

/// The wildcard value for the resource type, pattern type, operation and permission type of an ACL filter.
const ANY: i8 = 1;

impl Transport for Cluster {
    fn send(&self, request: Request) -> BoxFuture<'_, Result<Response, String>> {
        Box::pin(async { Ok(self.schemas.registry.respond(request).await) })
    }
}

impl Source for Cluster {
    fn list_topics(&self, names: Option<BTreeSet<String>>) -> SourceFuture<'_, Vec<Topic>> {
        Box::pin(async {
            let topics = &self.newest_metadata()?.topics;
            Ok(match names {
                Some(names) => names.iter().filter_map(|name| Some(topic(topics.by_name(name)?))).collect(),
                None => topics.iter().map(|image| topic(image)).collect(),
            })
        })
    }

    fn find_topic<'a>(&'a self, name: &'a str) -> SourceFuture<'a, Topic> {
        Box::pin(async { Ok(topic(&*topic_in(&*self.newest_metadata()?, name)?)) })
    }

    fn logs<'a>(&'a self, topics: &'a [Topic]) -> BoxFuture<'a, Logs> {
        let names = BTreeMap::from_iter(topics.iter().map(|topic| (topic.id, &topic.name)));
        let partitions = Vec::from_iter(
            topics.iter().flat_map(|topic| topic.partitions.iter().map(|one| (topic.id, one.index))),
        );
        Box::pin(async move {
            let logs = self.partition_logs(&partitions).await;
            logs.into_iter().map(|((id, index), log)| (TopicPartition::new(names[&id], index), log)).collect()
        })
    }

    fn configs<'a>(&'a self, topic: &'a str) -> SourceFuture<'a, Vec<ConfigEntry>> {
        Box::pin(async {
            Ok(self.newest_broker()?.topic_configs(topic).into_iter().map(brokers::entry).collect())
        })
    }

    fn broker_configs(&self, broker: i32) -> SourceFuture<'_, Vec<ConfigEntry>> {
        Box::pin(brokers::configs(self, broker))
    }

    fn log_dirs(&self, broker: i32) -> SourceFuture<'_, LogDirs> {
        Box::pin(brokers::log_dirs(self, broker))
    }

    fn clients(&self, broker: i32) -> Option<Vec<ClientTraffic>> {
        let counts = self.slot(broker).ok()?.running()?.broker.clients()?;
        let clients = counts.into_iter().map(|counts| ClientTraffic {
            user: counts.user,
            client: counts.client_id,
            requests: counts.requests,
            produced_bytes: counts.produced_bytes,
            fetched_bytes: counts.fetched_bytes,
            throttled_ms: counts.throttled_ms,
        });
        Some(clients.collect())
    }

    fn group_states(&self) -> SourceFuture<'_, GroupStates> {
        Box::pin(async {
            let mut groups = Vec::new();
            for id in self.group_ids().await {
                match self.group_state(&id).await {
                    Ok(group) => groups.push(group),
                    // It was deleted meanwhile.
                    Err(Problem { status: 404, .. }) => {}
                    Err(why) => {
                        groups.push(GroupState { id, why_unknown: Some(why.detail), ..GroupState::default() })
                    }
                }
            }

            let image = self.newest_metadata()?;
            let is_running = |id| self.slot(id).is_ok_and(|slot| slot.state() == NodeState::Running);
            let mut partitions =
                image.topics.by_name(GROUPS_TOPIC).into_iter().flat_map(|topic| topic.partitions.values());
            let lacks_coordinator = partitions.any(|partition| !partition.leader().is_some_and(is_running));
            Ok(GroupStates {
                groups,
                gap: lacks_coordinator.then(|| "a group coordinator is down".to_owned()),
            })
        })
    }

    fn survey(&self) -> SourceFuture<'_, operations::Snapshot> {
        Box::pin(survey::read(self))
    }

    fn acls(&self) -> SourceFuture<'_, Option<Vec<Acl>>> {
        let request = DescribeAclsRequest::default()
            .with_resource_type_filter(ANY)
            .with_resource_name_filter(None)
            .with_pattern_type_filter(ANY)
            .with_principal_filter(None)
            .with_host_filter(None)
            .with_operation(ANY)
            .with_permission_type(ANY);
        let node = self.brokers().next().map(|(slot, _)| slot.id());

        Box::pin(async move {
            let response = self
                .request_at(node.ok_or_else(|| Problem::conflict("no node is running"))?, 3, request)
                .await?;
            if ErrorCode(response.error_code) == ErrorCode::SECURITY_DISABLED {
                return Ok(None);
            }
            check_code(response.error_code, response.error_message.as_ref())?;
            Ok(Some(response.resources.iter().flat_map(acls_of).collect()))
        })
    }

    fn decoder(&self, style: Style) -> BoxFuture<'_, Decode> {
        Box::pin(async move {
            let mut decoder = self.schemas.registry.decoder(style).await;
            Box::new(move |_subject: &str, data: &[u8], header: Option<&[u8]>| decoder.decode(data, header))
                as Decode
        })
    }

    fn produce<'a>(&'a self, topic: &'a str, content: Content) -> SourceFuture<'a, Written> {
        Box::pin(async move {
            let produced = Cluster::produce(self, topic, &[content]).await?;
            let place = produced.records.first().ok_or_else(|| Problem::new(500, "no record was written"))?;
            Ok(Written { partition: place.partition, offset: Some(place.offset) })
        })
    }

    fn apply(&self, change: Change) -> SourceFuture<'_, ()> {
        Box::pin(changes::apply(self, change))
    }
}

fn topic(image: &TopicImage) -> Topic {
    let partitions = image.partitions.iter().map(|(index, partition)| Partition {
        index: *index,
        leader: partition.leader(),
        leader_epoch: partition.leader_epoch,
        replicas: partition.replicas.clone(),
        isr: partition.isr.clone(),
        offline: Vec::new(),
    });
    Topic {
        name: image.name.to_string(),
        id: image.id,
        is_internal: broker::reads::is_internal(&image.name),
        partitions: partitions.collect(),
    }
}

fn acls_of(resource: &DescribeAclsResource) -> impl Iterator<Item = Acl> {
    resource.acls.iter().filter_map(|acl| {
        Some(Acl {
            resource_type: ResourceType::from_code(resource.resource_type)?,
            name: resource.resource_name.to_string(),
            pattern: PatternType::from_code(resource.pattern_type)?,
            principal: acl.principal.to_string(),
            host: acl.host.to_string(),
            operation: Operation::from_code(acl.operation)?,
            permission: Permission::from_code(acl.permission_type)?,
        })
    })
}
