//! Warns when a broker's own properties set a value that only the active controller's copy decides, and the
//! two differ.
//!
//! Apache Kafka ignores such a value silently, so a cluster can have fewer replicas than its brokers' files
//! say.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use metadata::config::StaticConfig;
use metadata::image::{ConfigResource, MetadataImage, resource_type};
use protocol::messages::DescribeConfigsRequest;
use protocol::messages::describe_configs_request::DescribeConfigsResource;
use uuid::Uuid;

use crate::channel::ActiveController;
use crate::handle::ControllerHandle;

/// The version of DescribeConfigs that every controller since Kafka 3.7 has.
const DESCRIBE_CONFIGS_VERSION: i16 = 4;
const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);

/// Who decides a key, unless the cluster has a dynamic default for it.
#[derive(Clone, Copy)]
enum Decider {
    /// The active controller's properties, for the purpose that the text names.
    Controller(&'static str),
    /// The broker's properties. With eligible leader replicas, the first controller stores its value as a
    /// dynamic default.
    Broker,
}

const KEYS: [(&str, Decider); 8] = [
    ("auto.leader.rebalance.enable", Decider::Controller("whether preferred leaders are restored")),
    ("broker.session.timeout.ms", Decider::Controller("when a silent broker is fenced")),
    ("default.replication.factor", Decider::Controller("the replicas of topics that are not auto-created")),
    ("delete.topic.enable", Decider::Controller("whether topics can be deleted")),
    ("leader.imbalance.check.interval.seconds", Decider::Controller("when preferred leaders are restored")),
    ("min.insync.replicas", Decider::Broker),
    ("num.partitions", Decider::Controller("the partitions of topics that are not auto-created")),
    (
        "unclean.leader.election.enable",
        Decider::Controller("whether a replica outside the ISR can be elected"),
    ),
];

/// Compares a broker's properties with those of each new active controller, and logs each difference once.
pub async fn warn_of_overruled_settings(
    handle: ControllerHandle,
    active: ActiveController,
    own: Arc<StaticConfig>,
    incarnation_id: Uuid,
) {
    let keys: Vec<&str> =
        KEYS.iter().map(|(key, _)| *key).filter(|key| own.original(key).is_some()).collect();
    if keys.is_empty() {
        return;
    }

    // A controller that has registered this process has also stored or replayed the cluster's dynamic
    // defaults.
    let is_registered = |image: &MetadataImage| {
        image.cluster.broker(handle.node_id()).is_some_and(|broker| broker.incarnation_id == incarnation_id)
    };
    let mut deltas = handle.subscribe();
    while deltas.next().await.is_some_and(|delta| !is_registered(delta.after())) {}
    drop(deltas);

    let mut leader = handle.leader();
    let mut logged = BTreeSet::new();
    loop {
        let leader_id = leader.borrow_and_update().leader_id;
        if let Some(id) = leader_id {
            let of_controller = describe(&active, id, &keys).await;
            let defaults = handle.image().configs.of(&ConfigResource::cluster_default());
            for key in &keys {
                let warning = warning(&own, key, defaults.get(*key), of_controller.get(*key));
                if let Some(warning) = warning.filter(|warning| logged.insert(warning.clone())) {
                    tracing::warn!("{warning}");
                }
            }
        }

        if leader.changed().await.is_err() {
            return;
        }
    }
}

/// The controller's values. Empty if it is no longer active, or if this node may not describe its
/// configuration.
async fn describe(active: &ActiveController, id: i32, keys: &[&'static str]) -> BTreeMap<String, String> {
    let resource = DescribeConfigsResource::default()
        .with_resource_type(resource_type::BROKER)
        .with_resource_name(id.to_string().into())
        .with_configuration_keys(Some(keys.iter().map(|key| (*key).into()).collect()));
    let request = DescribeConfigsRequest::default().with_resources(vec![resource]);

    let response = active.request(DESCRIBE_CONFIGS_VERSION, &request, REQUEST_TIMEOUT).await;
    let entries =
        response.into_iter().flat_map(|response| response.results).flat_map(|result| result.configs);
    entries.filter_map(|entry| Some((entry.name.to_string(), entry.value?.to_string()))).collect()
}

/// The warning about a key, if the cluster's dynamic default or the controller's value overrules the
/// broker's.
fn warning(
    own: &StaticConfig,
    key: &str,
    dynamic: Option<&String>,
    of_controller: Option<&String>,
) -> Option<String> {
    let (_, decider) = KEYS.into_iter().find(|(known, _)| *known == key)?;
    let own = own.value(key)?.to_string();
    let decided = dynamic.or(of_controller).filter(|decided| !decided.trim().eq_ignore_ascii_case(&own))?;

    match (dynamic, decider) {
        (Some(_), _) => Some(format!(
            "{key}={own} in this broker's properties has no effect, because the cluster has the dynamic default \
             {decided}. If that default is intended, correct the properties. Otherwise run kafka-configs \
             --bootstrap-server HOST:PORT --alter --entity-type brokers --entity-default --add-config {key}={own}"
        )),
        (None, Decider::Controller(purpose)) => Some(format!(
            "This broker's properties have {key}={own}, but the active controller has {decided}, and it decides \
             {purpose}. Give all nodes the same value"
        )),
        (None, Decider::Broker) => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn warning_for(
        key: &str,
        own: &str,
        dynamic: Option<&str>,
        of_controller: Option<&str>,
    ) -> Option<String> {
        let own = StaticConfig::new([(key.to_owned(), own.to_owned())].into()).unwrap();
        warning(&own, key, dynamic.map(str::to_owned).as_ref(), of_controller.map(str::to_owned).as_ref())
    }

    #[test]
    fn equal_values_in_another_spelling_cause_no_warning() {
        assert_eq!(warning_for("delete.topic.enable", "TRUE ", None, Some("true")), None);
        assert!(warning_for("delete.topic.enable", "false", None, Some("true")).is_some());
    }

    #[test]
    fn min_insync_replicas_is_overruled_only_by_a_dynamic_default() {
        assert_eq!(warning_for("min.insync.replicas", "2", None, Some("1")), None);
        let warning = warning_for("min.insync.replicas", "2", Some("1"), None).unwrap();
        assert!(warning.ends_with("--entity-default --add-config min.insync.replicas=2"), "{warning}");
    }
}
