//! Sets and removes replication throttles.
//!
//! Invariant: a rate that the operator has set for a broker is never changed. To tell the two apart after an
//! interruption, each of our rates is set and removed together with a marker: the same name, prefixed with
//! [`TEMPORARY`].

use std::collections::{BTreeMap, BTreeSet};

use client::{Admin, Alteration, ErrorCode, Resource, Result, Target};
use protocol::messages::IncrementalAlterConfigsRequest;
use protocol::messages::incremental_alter_configs_request::AlterConfigsResource;

use super::Failure;
use crate::plan::{Goal, Move};
use crate::report::Output;
use crate::snapshot::{Broker, Snapshot, TEMPORARY, THROTTLED_REPLICAS};
use crate::survey::{TOPIC_RESOURCE, lacks};

const RATES: [&str; 2] = ["leader.replication.throttled.rate", "follower.replication.throttled.rate"];

type Changes = Vec<(Resource, Vec<(String, Alteration)>)>;

/// The throttle of one round.
pub(super) struct Throttle<'a> {
    snapshot: &'a Snapshot,
}

impl<'a> Throttle<'a> {
    /// Sets the rate on the live brokers. Without a rate, this lifts the throttle of an interrupted run.
    pub(super) async fn begin(
        admin: &Admin,
        snapshot: &'a Snapshot,
        rate: Option<i64>,
        output: &mut Output,
    ) -> Result<Option<Self>> {
        let Some(rate) = rate else {
            if snapshot.brokers.values().any(Broker::has_temporary_throttle) {
                output.once(
                    "Lifting the throttle of an earlier run, because --throttle is not given.".to_owned(),
                );
            }
            return apply(admin, removed_rates(snapshot)).await.map(|()| None);
        };

        let mut changes = Changes::new();
        for (id, broker) in snapshot.live_brokers() {
            let mut values = Vec::new();
            for name in RATES {
                if broker.overrides.contains(name) && !is_temporary(broker, name) {
                    output.once(format!(
                        "Broker {id} keeps its own {name}, which applies instead of --throttle."
                    ));
                } else {
                    values.extend(with_marker(name, &Alteration::Set(rate.to_string())));
                }
            }
            changes.push((Resource::Broker(Some(id)), values));
        }
        apply(admin, changes).await.map(|()| Some(Self { snapshot }))
    }

    /// Subjects these moves to the rate, in place of earlier moves of their topics.
    pub(super) async fn cover(&self, admin: &Admin, moves: impl Iterator<Item = &Move>) -> Result<()> {
        let mut topics: BTreeMap<&String, [Vec<String>; 2]> = BTreeMap::new();
        for step in moves.filter(|step| step.copies()) {
            let [sources, destinations] = topics.entry(&step.topic).or_default();
            sources.extend(step.from.iter().map(|id| format!("{}:{id}", step.partition)));
            destinations.extend(step.added().map(|id| format!("{}:{id}", step.partition)));
        }

        let changes = topics.into_iter().map(|(topic, lists)| {
            let stored = |name: &str| Some(self.snapshot.topics.get(topic)?.throttled.get(name)?.as_str());
            let lists =
                THROTTLED_REPLICAS.into_iter().zip(lists).filter(|(name, _)| stored(name) != Some("*"));
            let values = lists.map(|(name, list)| (name.to_owned(), Alteration::Set(list.join(","))));
            (Resource::Topic(topic.clone()), values.collect())
        });
        apply(admin, changes.collect()).await
    }
}

/// Fails unless the user may throttle the topics of these moves.
pub(super) async fn check_permission(admin: &Admin, moves: &[Move]) -> std::result::Result<(), Failure> {
    let topics =
        BTreeSet::from_iter(moves.iter().filter(|step| step.copies()).map(|step| step.topic.clone()));
    let resource = |topic: String| {
        AlterConfigsResource::default().with_resource_type(TOPIC_RESOURCE).with_resource_name(topic.into())
    };
    let request = IncrementalAlterConfigsRequest::default()
        .with_validate_only(true)
        .with_resources(topics.into_iter().map(resource).collect());

    let results = admin.call(Target::Any, &request).await?.responses;
    match results.iter().find(|result| ErrorCode(result.error_code) == ErrorCode::TOPIC_AUTHORIZATION_FAILED)
    {
        Some(denied) => {
            Err(Failure::NotAuthorized(lacks("ALTER_CONFIGS", &format!("topic {}", denied.resource_name))))
        }
        None => Ok(()),
    }
}

/// Removes our rates, and the lists of individual replicas of the goal's topics. No reassignment may be
/// running.
pub(super) async fn clear(admin: &Admin, snapshot: &Snapshot, goal: &Goal) -> Result<()> {
    // A run also throttles the reassignments of other topics that it waits for.
    let has_throttled = snapshot.brokers.values().any(Broker::has_temporary_throttle);
    let lists = snapshot.topics.iter().filter(|(name, _)| has_throttled || goal.includes(name)).map(
        |(name, topic)| {
            let deleted = topic.throttle_lists().map(|name| (name.to_owned(), Alteration::Delete));
            (Resource::Topic(name.clone()), deleted.collect())
        },
    );
    apply(admin, lists.chain(removed_rates(snapshot)).collect()).await
}

fn removed_rates(snapshot: &Snapshot) -> Changes {
    let changes = snapshot.live_brokers().map(|(id, broker)| {
        let ours = RATES.into_iter().filter(|name| is_temporary(broker, name));
        (Resource::Broker(Some(id)), ours.flat_map(|name| with_marker(name, &Alteration::Delete)).collect())
    });
    changes.collect()
}

fn is_temporary(broker: &Broker, name: &str) -> bool {
    broker.overrides.contains(&format!("{TEMPORARY}{name}"))
}

fn with_marker(name: &str, change: &Alteration) -> [(String, Alteration); 2] {
    [name.to_owned(), format!("{TEMPORARY}{name}")].map(|name| (name, change.clone()))
}

async fn apply(admin: &Admin, mut changes: Changes) -> Result<()> {
    changes.retain(|(_, values)| !values.is_empty());
    admin.alter_configs(&changes).await?.all().map(drop)
}
