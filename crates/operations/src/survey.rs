//! Reads a [`Snapshot`] from a cluster. A broker or controller that does not respond is a result, not an
//! error.
//!
//! Any one broker may have lost its cluster and still respond with old metadata. So every broker is asked,
//! the snapshot is taken from one that is in contact with the controller, and the others are compared with
//! it.

mod agreement;
mod contact;
mod quorum;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use client::{Admin, Error, ErrorCode, Node, Reassignment, Result, Target, TopicPartition};
use futures_util::future::join_all;
use protocol::StrBytes;
use protocol::messages::DescribeConfigsRequest;
use protocol::messages::describe_configs_request::DescribeConfigsResource;

use self::agreement::View;
use self::contact::Contact;
use self::quorum::read_quorum;
pub(crate) use self::quorum::{FETCH_TIMEOUT, leader_time};
use crate::snapshot::{Broker, BrokerState, MIN_ISR, Mismatch, Snapshot, THROTTLED_REPLICAS, Unsupported};
use crate::words::list;

/// Client properties with which a broken cluster is reported within seconds.
pub const CLIENT_DEFAULTS: [(&str, &str); 3] = [
    ("default.api.timeout.ms", "5000"),
    ("request.timeout.ms", "5000"),
    ("socket.connection.setup.timeout.ms", "2000"),
];

/// A change takes a moment to reach all brokers, so a mismatch counts only if it shows in every comparison.
const COMPARISONS: usize = 10;
const QUICK_COMPARISONS: usize = 3;
const COMPARISON_INTERVAL: Duration = Duration::from_millis(200);
/// The codes in DescribeConfigs for a topic, and for a value that is set for one topic.
pub(crate) const TOPIC_RESOURCE: i8 = 2;
const TOPIC_SOURCE: i8 = 1;

/// Reads the state of a cluster.
///
/// # Errors
///
/// No broker responds.
pub async fn survey(admin: &Admin) -> Result<Snapshot> {
    Box::pin(read_all(admin, true)).await
}

/// Like [`survey`], for a display that repeats it. It notices a stopped controller a few seconds late, and
/// does not make the brokers try their connections to each other.
///
/// # Errors
///
/// No broker responds.
pub async fn quick_survey(admin: &Admin) -> Result<Snapshot> {
    Box::pin(read_all(admin, false)).await
}

async fn read_all(admin: &Admin, is_thorough: bool) -> Result<Snapshot> {
    let mut contacts = contact::with_all(admin, is_thorough).await?;
    let moving_before = contacts.reassignments().await;
    let (view_of, view) = compare(&mut contacts, is_thorough).await?;
    let Some(reference) = contacts.responding.get(&view_of).cloned() else { return Err(Error::Closed) };

    let mut snapshot = Snapshot {
        controller_error: contacts.controller_error(),
        view_of: Some(view_of),
        ..Snapshot::default()
    };
    add_brokers(&mut snapshot, &view, contacts);
    snapshot.topics = view.topics;
    add_absent_brokers(&mut snapshot);
    snapshot.measure_partitions();

    if snapshot.controller_error.is_none() {
        let result = read_reassignments(&reference, &mut snapshot, moving_before).await;
        record_controller_failure(&mut snapshot, Unsupported::Reassignments, result);
    }

    // Without ZooKeeper, a broker may not respond to these requests, and the verdict is unknown in any case.
    if !reference.is_cut_off() {
        find_hidden_topics(&reference.admin, &mut snapshot).await?;
        match read_topic_configs(&reference.admin, &mut snapshot).await {
            Err(error) if error.is_unsupported() => {
                _ = snapshot.unsupported.insert(Unsupported::TopicConfigs)
            }
            result => result?,
        }
    }
    if reference.is_kraft && snapshot.controller_error.is_none() {
        let result =
            read_quorum(&reference.admin, is_thorough).await.map(|quorum| snapshot.quorum = Some(quorum));
        record_controller_failure(&mut snapshot, Unsupported::Quorum, result);
    }
    Ok(snapshot)
}

fn record_controller_failure(snapshot: &mut Snapshot, request: Unsupported, result: Result<()>) {
    match result {
        Ok(()) => {}
        Err(error) if is_denied(&error) => snapshot.gaps.extend([lacks("DESCRIBE", "the cluster")]),
        Err(error) if error.is_unsupported() => _ = snapshot.unsupported.insert(request),
        Err(error) => snapshot.controller_error = Some(error.to_string()),
    }
}

fn is_denied(error: &Error) -> bool {
    matches!(
        error.code(),
        Some(ErrorCode::CLUSTER_AUTHORIZATION_FAILED | ErrorCode::TOPIC_AUTHORIZATION_FAILED)
    )
}

pub(crate) fn lacks(permission: &str, resource: &str) -> String {
    format!("This user lacks the {permission} permission on {resource}")
}

/// Reads the metadata and the logs of every broker, and records their lasting mismatches. Returns the id and
/// the view of the broker that the others were compared with.
async fn compare(contacts: &mut contact::Contacts, is_thorough: bool) -> Result<(i32, View)> {
    let mut comparisons_left = if is_thorough { COMPARISONS } else { QUICK_COMPARISONS };
    let mut is_first = true;
    loop {
        let reads = contacts.responding.iter_mut().map(|(id, contact)| async { (*id, contact.read().await) });
        let mut views = BTreeMap::new();
        for (id, view) in join_all(reads).await {
            match view {
                Ok(view) => _ = views.insert(id, view),
                Err(error) => contacts.give_up(id, error),
            }
        }
        let id =
            agreement::choose_reference(&views, &contacts.trusted()).ok_or_else(|| contacts.first_error())?;

        for (other, Contact { broker, .. }) in &mut contacts.responding {
            let found = agreement::mismatches(&views[&id], *other, &views[other], &broker.log_dirs);
            broker.mismatches = if is_first { found } else { &broker.mismatches & &found };
        }

        (comparisons_left, is_first) = (comparisons_left - 1, false);
        let is_stable = contacts
            .responding
            .values()
            .all(|contact| contact.broker.mismatches.is_empty() || contact.is_cut_off());
        if is_stable || comparisons_left == 0 {
            return Ok((id, views.remove(&id).unwrap_or_default()));
        }
        tokio::time::sleep(COMPARISON_INTERVAL).await;
    }
}

/// The reference view decides which brokers are in service. One that responds all the same keeps its
/// mismatches.
fn add_brokers(snapshot: &mut Snapshot, view: &View, mut contacts: contact::Contacts) {
    let listed = |node: &Node, state: BrokerState| Broker {
        state,
        address: Some(node.address()),
        rack: node.rack.clone(),
        ..Broker::default()
    };
    for node in &view.fenced {
        snapshot.brokers.insert(node.id, listed(node, BrokerState::Absent));
    }
    for (id, node) in &view.brokers {
        let state = match contacts.failed.remove(id) {
            // Each broker describes only its own configuration.
            Some(error) if error.code() == Some(ErrorCode::INVALID_REQUEST) => BrokerState::Misadvertised(
                format!("advertises {}, where another broker responds", node.address()),
            ),
            Some(error) => BrokerState::Unreachable(error.to_string()),
            None => BrokerState::Unreachable("it has only just joined".to_owned()),
        };
        snapshot.brokers.insert(*id, listed(node, state));
    }

    for (id, Contact { mut broker, gaps, unsupported, .. }) in contacts.responding {
        if !view.brokers.contains_key(&id) {
            broker.state = BrokerState::Absent;
        }
        snapshot.brokers.insert(id, broker);
        snapshot.gaps.extend(gaps);
        snapshot.unsupported.extend(unsupported);
    }
}

/// In ZooKeeper mode, a stopped broker appears only in the replica lists.
fn add_absent_brokers(snapshot: &mut Snapshot) {
    let partitions = snapshot.topics.values().flat_map(|topic| topic.partitions.values());
    for id in partitions.flat_map(|partition| &partition.replicas) {
        snapshot
            .brokers
            .entry(*id)
            .or_insert_with(|| Broker { state: BrokerState::Absent, ..Broker::default() });
    }
}

/// The log directories show all topics. One that the metadata lacks may only be hidden by ACLs.
async fn find_hidden_topics(admin: &Admin, snapshot: &mut Snapshot) -> Result<()> {
    let logs = snapshot.brokers.values().flat_map(|broker| &broker.log_dirs).flat_map(|dir| dir.logs.keys());
    let unlisted: BTreeSet<&str> =
        logs.map(|name| name.topic.as_str()).filter(|topic| !snapshot.topics.contains_key(*topic)).collect();
    if unlisted.is_empty() {
        return Ok(());
    }

    let described = admin.describe_topics(&Vec::from_iter(unlisted)).await?.into_iter();
    let hidden = described.filter(|(_, topic)| topic.as_ref().is_err_and(is_denied));
    let hidden: BTreeSet<String> = hidden.map(|(name, _)| name).collect();

    for broker in snapshot.brokers.values_mut() {
        broker
            .mismatches
            .retain(|found| !matches!(found, Mismatch::UnknownLog(name) | Mismatch::UnassignedLog(name) if hidden.contains(&name.topic)));
    }
    add_hidden_topics(snapshot, "DESCRIBE", Vec::from_iter(hidden));
    Ok(())
}

fn add_hidden_topics(snapshot: &mut Snapshot, permission: &str, names: Vec<String>) {
    if !names.is_empty() {
        snapshot.gaps.insert(lacks(permission, &format!("these topics: {}", list(names))));
    }
}

/// Asks only for the properties that are needed, because all of them take kilobytes per topic.
async fn read_topic_configs(admin: &Admin, snapshot: &mut Snapshot) -> Result<()> {
    let keys: Vec<StrBytes> =
        THROTTLED_REPLICAS.into_iter().chain([MIN_ISR]).map(StrBytes::from_static_str).collect();
    let resources = snapshot.topics.keys().map(|name| {
        DescribeConfigsResource::default()
            .with_resource_type(TOPIC_RESOURCE)
            .with_resource_name(StrBytes::from_string(name.clone()))
            .with_configuration_keys(Some(keys.clone()))
    });
    let request = DescribeConfigsRequest::default().with_resources(resources.collect());

    let mut hidden = Vec::new();
    for result in admin.call(Target::Any, &request).await?.results {
        if ErrorCode(result.error_code) == ErrorCode::TOPIC_AUTHORIZATION_FAILED {
            hidden.push(result.resource_name.to_string());
        }
        let Some(topic) = snapshot.topics.get_mut(result.resource_name.as_str()) else { continue };
        for entry in result.configs {
            let value = entry.value.as_deref().unwrap_or_default().trim();
            if entry.name.as_str() == MIN_ISR {
                // Without a value for the topic, each leader applies its own default.
                let replicas = topic.partitions.values().flat_map(|partition| &partition.replicas);
                let strictest = replicas.filter_map(|id| snapshot.brokers.get(id)?.min_isr).max();
                topic.min_isr = strictest
                    .filter(|_| entry.config_source != TOPIC_SOURCE)
                    .or(value.parse().ok())
                    .unwrap_or(1);
            } else if !value.is_empty() {
                topic.throttled.insert(entry.name.to_string(), value.to_owned());
            }
        }
    }
    add_hidden_topics(snapshot, "DESCRIBE_CONFIGS", hidden);
    Ok(())
}

/// A reassignment that has finished since the metadata was read still counts, or its new replica would seem
/// to lag.
async fn read_reassignments(
    reference: &Contact,
    snapshot: &mut Snapshot,
    mut before: BTreeMap<TopicPartition, Reassignment>,
) -> Result<()> {
    before.retain(|name, moving| {
        let partition =
            snapshot.topics.get(&name.topic).and_then(|topic| topic.partitions.get(&name.partition));
        partition.is_some_and(|partition| partition.replicas == moving.replicas)
    });
    snapshot.moving = reference.admin.list_reassignments(None).await?;
    snapshot.moving.append(&mut before);
    Ok(())
}
