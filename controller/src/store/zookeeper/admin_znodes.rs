//! Admin znodes: requests to the controller under `/admin`. Tools before Kafka 2.4 write them, and brokers mark deleted
//! topics there.
//!
//! Each becomes the request that a newer tool would send. The controller deletes the znode after it has decided.

use metadata::zookeeper::znode::{
    LogDirEventZnode, PartitionsZnode, ReassignPartitionsZnode, TopicPartition, ZnodeError, ZnodeKind,
};
use protocol::StrBytes;
use protocol::messages::alter_partition_reassignments_request::{ReassignablePartition, ReassignableTopic};
use protocol::messages::elect_leaders_request::TopicPartitions;
use protocol::messages::{
    AlterPartitionReassignmentsRequest, BrokerId, DeleteTopicsRequest, ElectLeadersRequest, TopicName,
};

use crate::event::{Event, Request};
use crate::store::zookeeper::session::watcher::{Found, Target};

/// The folder with the names of topics to delete.
pub(super) const DELETIONS: &str = "/admin/delete_topics";

/// The request that admin znodes stand for.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct AdminRequest {
    /// What the controller decides on.
    pub(super) event: Event,
    /// The znodes to delete afterwards.
    pub(super) paths: Vec<String>,
}

/// The folder with the failures of log directories.
const LOG_DIR_EVENTS: &str = "/log_dir_event_notification";

/// The broker that has lost a log directory, and the path that says so.
pub(super) fn failed_dir(target: &Target, found: &Found) -> Option<(i32, String)> {
    let path = target.path();
    let znode = found.data().filter(|_| ZnodeKind::of(path) == ZnodeKind::LogDirEvent)?;
    match LogDirEventZnode::decode(&znode.data) {
        Ok(LogDirEventZnode(broker)) => Some((broker, path.to_owned())),
        Err(error) => {
            tracing::error!(%error, path, "Ignoring an invalid log directory event");
            None
        }
    }
}

/// What the controller reads after its election: these znodes may have been written while there was no controller.
pub(super) fn places() -> [Target; 4] {
    [
        Target::Children(LOG_DIR_EVENTS.to_owned()),
        Target::Children(DELETIONS.to_owned()),
        Target::Data(ReassignPartitionsZnode::PATH.to_owned()),
        Target::Data(PartitionsZnode::PREFERRED_ELECTION.to_owned()),
    ]
}

/// The topic that a deletion marker at this path names.
pub(super) fn deleted_topic(path: &str) -> Option<&str> {
    path.strip_prefix(DELETIONS)?.strip_prefix('/')
}

/// The request in what was read, if any. `is_known` is true for topics whose deletion has already begun.
pub(super) fn order(target: &Target, found: &Found, is_known: impl Fn(&str) -> bool) -> Option<AdminRequest> {
    match (target, found) {
        (Target::Children(folder), Found::Children(names)) if folder == DELETIONS => {
            let names: Vec<&String> = names.iter().filter(|name| !is_known(name)).collect();
            if names.is_empty() {
                return None;
            }
            let topic_names = names.iter().map(|name| topic_name(name)).collect();
            let request = DeleteTopicsRequest::default().with_topic_names(topic_names);
            let paths = names.iter().map(|name| format!("{folder}/{name}")).collect();
            Some(AdminRequest { event: event(request), paths })
        }
        (Target::Data(path), Found::Data(Some(znode))) => {
            let request = match ZnodeKind::of(path) {
                ZnodeKind::ReassignPartitions => reassignment(&znode.data),
                ZnodeKind::PreferredElection => Ok(election(&znode.data)),
                _ => return None,
            };
            match request {
                Ok(request) => Some(AdminRequest { event: event(request), paths: vec![path.clone()] }),
                Err(error) => {
                    tracing::error!(%error, path, "Ignoring an invalid admin request in ZooKeeper");
                    None
                }
            }
        }
        _ => None,
    }
}

/// Topics are named by their names, as in version 5 of DeleteTopics. The other requests are the same in all versions.
fn event(request: impl Into<Request>) -> Event {
    Event::Request { version: 5, request: request.into() }
}

fn topic_name(name: &str) -> TopicName {
    TopicName(StrBytes::from_string(name.to_owned()))
}

fn reassignment(data: &[u8]) -> Result<Request, ZnodeError> {
    let targets = ReassignPartitionsZnode::decode(data)?.0.into_iter();
    let topics = targets.map(|(TopicPartition { topic, partition }, replicas)| {
        let replicas = replicas.into_iter().map(BrokerId).collect();
        let partition =
            ReassignablePartition::default().with_partition_index(partition).with_replicas(Some(replicas));
        ReassignableTopic::default().with_name(topic_name(&topic)).with_partitions(vec![partition])
    });
    Ok(AlterPartitionReassignmentsRequest::default().with_topics(topics.collect()).into())
}

/// An invalid znode elects nobody, and is deleted like any other. Otherwise no tool could write the next one.
fn election(data: &[u8]) -> Request {
    let partitions = PartitionsZnode::decode(data).unwrap_or_else(|error| {
        tracing::error!(%error, "Deleting an invalid preferred replica election request");
        PartitionsZnode(Vec::new())
    });
    let partitions = partitions.0.into_iter().map(|TopicPartition { topic, partition }| {
        TopicPartitions::default().with_topic(topic_name(&topic)).with_partitions(vec![partition])
    });
    ElectLeadersRequest::default().with_topic_partitions(Some(partitions.collect())).into()
}

#[cfg(test)]
mod tests {
    use metadata::zookeeper::Znode;

    use super::*;

    /// A tool writes its znode only if there is none. So one that cannot be read must not stay.
    #[test]
    fn a_broken_order_to_elect_is_deleted() {
        let path = PartitionsZnode::PREFERRED_ELECTION;
        let found = Found::Data(Some(Znode { data: b"{broken".as_slice().into(), ..Znode::default() }));
        let order = order(&Target::Data(path.to_owned()), &found, |_| false).unwrap();
        assert_eq!(order.paths, [path]);
        let nobody = ElectLeadersRequest::default().with_topic_partitions(Some(Vec::new()));
        assert_eq!(order.event, event(nobody));
    }
}
