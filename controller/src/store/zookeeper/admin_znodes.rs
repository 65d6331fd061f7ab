//! Admin znodes are the znodes under `/admin`, which are requests to the controller. Tools older than Kafka
//! 2.4 write them. Brokers also write them, to mark topics for deletion.
//!
//! This module translates each admin znode into the request that a newer tool would send. The controller
//! deletes the znode after it has decided on that request. Reassignments differ, and are in
//! [`super::reassignment_plan`].

use metadata::zookeeper::znode::{
    LogDirEventZnode, PartitionsZnode, ReassignPartitionsZnode, TopicPartition, ZnodeKind,
};
use protocol::StrBytes;
use protocol::messages::elect_leaders_request::TopicPartitions;
use protocol::messages::{DeleteTopicsRequest, ElectLeadersRequest, TopicName};

use crate::event::{Event, Request};
use crate::store::zookeeper::session::watcher::{Found, Target};

/// The parent znode of the topic deletion markers.
pub(super) const DELETIONS: &str = "/admin/delete_topics";

/// The admin request that is equivalent to one or more znodes under `/admin`.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct AdminRequest {
    /// The event for the controller's loop.
    pub(super) event: Event,
    /// The znodes to delete afterwards.
    pub(super) paths: Vec<String>,
}

/// The parent znode of the notifications about failed log directories.
const LOG_DIR_EVENTS: &str = "/log_dir_event_notification";

/// If the read found a log directory event, returns its broker id and its path.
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

/// The znodes that a new controller reads first, because they may have been written while there was no
/// controller.
pub(super) fn initial_reads() -> [Target; 4] {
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

/// Translates the result of a read into an admin request. Returns `None` if the read found no new admin
/// znode. `is_known` returns true for topics that are already being deleted, whose deletion markers are
/// skipped.
pub(super) fn admin_request(
    target: &Target,
    found: &Found,
    is_known: impl Fn(&str) -> bool,
) -> Option<AdminRequest> {
    match (target, found) {
        (Target::Children(parent), Found::Children(names)) if parent == DELETIONS => {
            let names: Vec<&String> = names.iter().filter(|name| !is_known(name)).collect();
            if names.is_empty() {
                return None;
            }

            let topic_names = names.iter().map(|name| topic_name(name)).collect();
            let request = DeleteTopicsRequest::default().with_topic_names(topic_names);
            let paths = names.iter().map(|name| format!("{parent}/{name}")).collect();
            Some(AdminRequest { event: event(request), paths })
        }
        (Target::Data(path), Found::Data(Some(znode))) if path == PartitionsZnode::PREFERRED_ELECTION => {
            Some(AdminRequest { event: event(election(&znode.data)), paths: vec![path.clone()] })
        }
        _ => None,
    }
}

/// Wraps a request in an event with request version 5, the last version in which DeleteTopics has a plain
/// list of topic names. The version does not matter for the other requests.
fn event(request: impl Into<Request>) -> Event {
    Event::Request { version: 5, request: request.into() }
}

pub(super) fn topic_name(name: &str) -> TopicName {
    TopicName(StrBytes::from_string(name.to_owned()))
}

/// Translates the preferred replica election znode into an ElectLeaders request.
///
/// If the data is invalid, the request has no partitions. The znode is then still deleted after the decision.
/// That matters because tools cannot request another election while the znode exists.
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

    /// A tool writes this znode only if it does not exist, so an unreadable one must not stay.
    #[test]
    fn invalid_preferred_election_znode_is_deleted() {
        let path = PartitionsZnode::PREFERRED_ELECTION;
        let found = Found::Data(Some(Znode { data: b"{broken".as_slice().into(), ..Znode::default() }));
        let request = admin_request(&Target::Data(path.to_owned()), &found, |_| false).unwrap();
        assert_eq!(request.paths, [path]);
        let nobody = ElectLeadersRequest::default().with_topic_partitions(Some(Vec::new()));
        assert_eq!(request.event, event(nobody));
    }
}
