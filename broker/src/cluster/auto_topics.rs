//! Creates topics through the controller: missing topics that clients name, and the broker's internal topics.
//!
//! Topics that a Metadata request names are created by a separate task, which keeps running after the
//! response is sent.

use std::collections::{HashMap, HashSet};
use std::sync::{Arc, OnceLock};

use arc_swap::ArcSwap;
use metadata::authorizer::Requester;
use metadata::config::StaticConfig;
use metadata::config::alter::validate_topic_name;
use net::LogPause;
use parking_lot::Mutex;
use protocol::messages::create_topics_request::{CreatableTopic, CreatableTopicConfig};
use protocol::messages::create_topics_response::CreatableTopicResult;
use protocol::messages::{CreateTopicsRequest, TopicName};
use protocol::{ErrorCode, StrBytes};
use tokio::time::{Instant, timeout_at};
use tokio_util::sync::CancellationToken;

use crate::cluster::controller_channel::{ControllerChannel, Origin, send};
use crate::cluster::own_settings;
use crate::config::{BrokerConfig, BrokerSettings};
use crate::metadata_cache::{
    GROUP_METADATA_TOPIC, MetadataCache, SHARE_STATE_TOPIC, TRANSACTION_STATE_TOPIC,
};

const CREATE_TOPICS_VERSION: i16 = 7;
/// The maximum number of topics being created at a time. Further topics are skipped, and the client must
/// retry.
const MAX_PENDING_TOPICS: usize = 10_000;
/// For each internal topic: its name, the property for its replication factor, and the clients that depend on
/// it.
const INTERNAL_TOPICS: [(&str, &str, &str); 3] = [
    (GROUP_METADATA_TOPIC, "offsets.topic.replication.factor", "Group consumers"),
    (TRANSACTION_STATE_TOPIC, "transaction.state.log.replication.factor", "Transactional producers"),
    (SHARE_STATE_TOPIC, "share.coordinator.state.topic.replication.factor", "Consumers of share groups"),
];

/// Creates topics, and tracks the pending ones. A topic is pending from the request to the controller until
/// this broker can serve it or its creation has failed.
pub(crate) struct AutoTopics {
    node_id: i32,
    fixed: Arc<StaticConfig>,
    /// Whether a request waits for the topics that it auto-creates
    /// ([`BrokerConfig::waits_for_auto_created_topics`]).
    waits: bool,
    settings: Arc<ArcSwap<BrokerSettings>>,
    controller: Arc<dyn ControllerChannel>,
    metadata: Arc<MetadataCache>,
    pending: Mutex<HashMap<String, Creation>>,
    /// Rate limits for the warning about an internal topic's replication factor, one for each topic in
    /// [`INTERNAL_TOPICS`]. Clients look up their coordinator several times a second, and each lookup could
    /// cause this warning.
    factor_warnings: [LogPause; INTERNAL_TOPICS.len()],
    lost_topic_warnings: LogPause,
}

/// One CreateTopics request to the controller.
#[derive(Clone)]
struct Creation {
    began: Instant,
    /// Cancelled when this broker can serve the topics, or when their creation has failed.
    ended: CancellationToken,
    /// The topics that the controller has rejected.
    rejected: Arc<OnceLock<Vec<CreatableTopicResult>>>,
}

/// Kafka's rule for topic names (`Topic.validate`).
pub(crate) fn is_valid_name(name: &str) -> bool {
    validate_topic_name(name).is_ok()
}

impl AutoTopics {
    pub(crate) fn new(
        config: &BrokerConfig,
        settings: Arc<ArcSwap<BrokerSettings>>,
        controller: Arc<dyn ControllerChannel>,
        metadata: Arc<MetadataCache>,
    ) -> Self {
        let (pending, factor_warnings, lost_topic_warnings) = Default::default();
        Self {
            node_id: config.node_id,
            fixed: config.properties.clone(),
            waits: config.waits_for_auto_created_topics,
            settings,
            controller,
            metadata,
            pending,
            factor_warnings,
            lost_topic_warnings,
        }
    }

    /// `auto.create.topics.enable`: whether the broker creates a missing topic that a client names.
    pub(crate) fn are_enabled(&self) -> bool {
        self.settings.load().auto_create_topics_enable
    }

    /// Creates the topics that have valid names, and waits briefly until this broker can serve them. `client`
    /// is the requester and its client id. It must have the permission to create the topics, and they count
    /// against its quota. If `client` is `None`, the broker creates them on its own behalf.
    ///
    /// If the wait times out, the creation continues, and later requests for the same topics do not wait
    /// again. If a topic cannot be created, the reason is logged, and the client sees the topic as missing.
    pub(crate) async fn create(self: &Arc<Self>, client: Option<(&Requester, &str)>, names: &[String]) {
        let wait = self.metadata.leniency.request_wait();
        for creation in self.begin_named(client, names) {
            let ended = timeout_at(creation.began + wait, creation.ended.cancelled());
            if ended.await.is_err() {
                tracing::debug!("some of {} topics are not created yet", names.len());
            }
        }
    }

    /// Creates the topics that a client's request needs, and returns whether it has waited for them. If
    /// waiting is disabled, this starts the creation and returns false immediately. The caller must then
    /// respond with the error that Kafka returns for a topic that is being created, even if the topics exist
    /// by then.
    pub(crate) async fn create_for_request(
        self: &Arc<Self>,
        client: Option<(&Requester, &str)>,
        names: &[String],
    ) -> bool {
        let waits = self.metadata.leniency.waits_for_auto_created_topics().unwrap_or(self.waits);
        if waits {
            self.create(client, names).await;
        } else {
            self.begin_named(client, names);
        }
        waits
    }

    fn begin_named(self: &Arc<Self>, client: Option<(&Requester, &str)>, names: &[String]) -> Vec<Creation> {
        let settings = self.settings.load_full();
        let valid = names.iter().filter(|name| is_valid_name(name));
        self.begin(client, valid.map(|name| creatable(&settings, name)))
    }

    /// Creates these topics, and waits until this broker can serve them or their creation has failed. If the
    /// controller rejects any, returns the first error.
    pub(crate) async fn create_these(
        self: &Arc<Self>,
        client: Option<(&Requester, &str)>,
        topics: Vec<CreatableTopic>,
    ) -> Option<ErrorCode> {
        self.create_or_explain(client, topics).await.first().map(|topic| ErrorCode(topic.error_code))
    }

    /// Like [`Self::create_these`], but returns the controller's result for each rejected topic.
    pub(crate) async fn create_or_explain(
        self: &Arc<Self>,
        client: Option<(&Requester, &str)>,
        topics: Vec<CreatableTopic>,
    ) -> Vec<CreatableTopicResult> {
        // A creation that is already in progress may include other clients' topics, so filter its results by
        // name.
        let mut names: HashSet<TopicName> = topics.iter().map(|topic| topic.name.clone()).collect();

        // Several topics may share one creation. Wait for each creation only once.
        let mut creations = self.begin(client, topics.into_iter());
        let mut seen = HashSet::new();
        creations.retain(|creation| seen.insert(Arc::as_ptr(&creation.rejected).addr()));

        let mut own = Vec::new();
        for creation in creations {
            creation.ended.cancelled().await;
            let rejected = creation.rejected.get().into_iter().flatten();
            own.extend(rejected.filter(|topic| names.remove(&topic.name)).cloned());
        }
        own
    }

    /// Starts one CreateTopics request for those topics that are not being created yet. Returns the
    /// [`Creation`] of that request, and those of the earlier requests that are creating the other topics.
    fn begin(
        self: &Arc<Self>,
        client: Option<(&Requester, &str)>,
        topics: impl Iterator<Item = CreatableTopic>,
    ) -> Vec<Creation> {
        let mut pending = self.pending.lock();
        let mut creations = Vec::new();
        let mut missing = Vec::new();
        for topic in topics {
            match pending.get(topic.name.as_str()) {
                Some(creation) => creations.push(creation.clone()),
                None if pending.len() + missing.len() < MAX_PENDING_TOPICS => missing.push(topic),
                None => {}
            }
        }

        // Create the missing topics in a separate task, which continues even if the caller stops waiting.
        if !missing.is_empty() {
            let creation =
                Creation { began: Instant::now(), ended: CancellationToken::new(), rejected: Arc::default() };
            pending.extend(missing.iter().map(|topic| (topic.name.to_string(), creation.clone())));
            let task =
                CreationTask { auto_topics: self.clone(), topics: missing, creation: creation.clone() };
            let (origin, client_id) = match client {
                Some((requester, client_id)) => (Origin::BrokerFor(requester.clone()), client_id.to_owned()),
                None => (Origin::Broker, self.node_id.to_string()),
            };
            net::tasks::spawn(async move { task.run(origin, &client_id).await });
            creations.push(creation);
        }
        creations
    }
}

/// The task that sends one CreateTopics request. Dropping it removes its topics from `pending` and wakes the
/// waiters, whether or not it has succeeded.
struct CreationTask {
    auto_topics: Arc<AutoTopics>,
    topics: Vec<CreatableTopic>,
    creation: Creation,
}

impl Drop for CreationTask {
    fn drop(&mut self) {
        let mut pending = self.auto_topics.pending.lock();
        self.topics.iter().for_each(|topic| drop(pending.remove(topic.name.as_str())));
        drop(pending);
        self.creation.ended.cancel();
    }
}

impl CreationTask {
    async fn run(&self, origin: Origin, client_id: &str) {
        let AutoTopics { settings, fixed, controller, metadata, .. } = &*self.auto_topics;
        let mut topics = self.without_lost_topics().await;
        if topics.is_empty() {
            return;
        }
        for topic in &mut topics {
            own_settings::complete_topic(topic, &settings.load(), fixed);
        }

        let request = CreateTopicsRequest::default()
            .with_topics(topics)
            .with_timeout_ms(settings.load().request_timeout_ms);
        let sent = send(&**controller, origin, CREATE_TOPICS_VERSION, client_id, &request);
        match sent.await {
            Ok((response, committed_offset)) => {
                let mut results = response.topics;
                self.creation.rejected.get_or_init(|| results.iter().filter(is_failure).cloned().collect());
                results.retain(|result| !self.explain_replication_factor(result));
                log_failures(&results);

                // The topics stay pending until this broker's metadata includes them.
                metadata.wait_for(committed_offset).await;
            }
            Err(e) => tracing::warn!("Auto topic creation failed for {} topics: {e}", self.topics.len()),
        }
    }

    /// Returns the topics to create. A topic whose metadata was lost is left out, because an operator may
    /// still restore that metadata.
    async fn without_lost_topics(&self) -> Vec<CreatableTopic> {
        let names = self.topics.iter().map(|topic| topic.name.to_string()).filter(|name| is_valid_name(name));
        let gaps = self.auto_topics.metadata.image().gaps.clone();
        let lost = self.auto_topics.metadata.rules.lost_topics(names.collect(), gaps).await;

        if let Some(name) =
            lost.first().filter(|_| self.auto_topics.lost_topic_warnings.is_over(Instant::now()))
        {
            tracing::error!(
                "Topic {name} is not created automatically, because /config/topics/{name} exists without the znode \
                 /brokers/topics/{name}. Restore that znode, or delete the configuration's to start a new topic"
            );
        }
        self.topics
            .iter()
            .filter(|topic| !lost.iter().any(|name| name == topic.name.as_str()))
            .cloned()
            .collect()
    }

    /// Returns whether an internal topic was rejected because of its replication factor. If so, logs a
    /// rate-limited warning that explains the fix.
    fn explain_replication_factor(&self, result: &CreatableTopicResult) -> bool {
        let name = result.name.as_str();
        let Some(at) = INTERNAL_TOPICS.iter().position(|(topic, ..)| *topic == name) else { return false };
        if ErrorCode(result.error_code) != ErrorCode::INVALID_REPLICATION_FACTOR {
            return false;
        }

        if self.auto_topics.factor_warnings[at].is_over(Instant::now()) {
            let (_, key, clients) = INTERNAL_TOPICS[at];
            let factor = creatable(&self.auto_topics.settings.load(), name).replication_factor;
            let why = result.error_message.as_deref().unwrap_or_default();
            tracing::warn!(
                "{clients} are blocked because the topic {name} cannot be created with {key}={factor}. \
                 Start {factor} brokers, or set {key} to the number of brokers and restart this one. \
                 Controller error: {why}"
            );
        }
        true
    }
}

fn is_failure(topic: &&CreatableTopicResult) -> bool {
    !matches!(ErrorCode(topic.error_code), ErrorCode::NONE | ErrorCode::TOPIC_ALREADY_EXISTS)
}

/// Logs one line for each of the first 10 failed topics, and one line with the number of remaining failures.
fn log_failures(topics: &[CreatableTopicResult]) {
    const LINES: usize = 10;
    for topic in topics.iter().filter(is_failure).take(LINES) {
        let (name, code) = (topic.name.as_str(), ErrorCode(topic.error_code).name());
        let why = topic.error_message.as_deref().unwrap_or_default();
        tracing::warn!("Auto topic creation failed for {name}: {code} {why}");
    }
    let more = topics.iter().filter(is_failure).count().saturating_sub(LINES);
    if more > 0 {
        tracing::warn!("Auto topic creation failed for {more} more topics of the same request");
    }
}

/// Builds the CreateTopics entry for a new topic. Internal topics have their own configuration. Other topics
/// get the defaults ([`own_settings`]).
fn creatable(settings: &BrokerSettings, name: &str) -> CreatableTopic {
    let (partitions, replication, configs): (i32, i16, Vec<(&'static str, String)>) = match name {
        GROUP_METADATA_TOPIC => (
            settings.offsets_topic_num_partitions,
            settings.offsets_topic_replication_factor,
            vec![
                ("cleanup.policy", "compact".to_owned()),
                ("compression.type", "producer".to_owned()),
                ("segment.bytes", settings.offsets_topic_segment_bytes.to_string()),
            ],
        ),
        TRANSACTION_STATE_TOPIC => (
            settings.transaction_state_log_num_partitions,
            settings.transaction_state_log_replication_factor,
            vec![
                ("cleanup.policy", "compact".to_owned()),
                ("compression.type", "uncompressed".to_owned()),
                ("segment.bytes", settings.transaction_state_log_segment_bytes.to_string()),
                ("min.insync.replicas", settings.transaction_state_log_min_isr.to_string()),
                ("unclean.leader.election.enable", "false".to_owned()),
            ],
        ),
        SHARE_STATE_TOPIC => (
            settings.share_coordinator_state_topic_num_partitions,
            settings.share_coordinator_state_topic_replication_factor,
            vec![
                ("cleanup.policy", "delete".to_owned()),
                ("compression.type", "producer".to_owned()),
                ("segment.bytes", settings.share_coordinator_state_topic_segment_bytes.to_string()),
                ("min.insync.replicas", settings.share_coordinator_state_topic_min_isr.to_string()),
                ("retention.ms", "-1".to_owned()),
            ],
        ),
        _ => (own_settings::DEFAULT.into(), own_settings::DEFAULT, Vec::new()),
    };

    CreatableTopic::default()
        .with_name(TopicName(StrBytes::from_string(name.to_owned())))
        .with_num_partitions(partitions)
        .with_replication_factor(replication)
        .with_configs(
            configs
                .into_iter()
                .map(|(key, value)| {
                    CreatableTopicConfig::default()
                        .with_name(StrBytes::from_static_str(key))
                        .with_value(Some(StrBytes::from_string(value)))
                })
                .collect(),
        )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn topic_names_are_validated_as_in_kafka() {
        for good in ["a", "A.b_c-9", "...", &"x".repeat(249)] {
            assert!(is_valid_name(good), "{good}");
        }
        for bad in ["", ".", "..", "a b", "a/b", "ä", "a\0", &"x".repeat(250)] {
            assert!(!is_valid_name(bad), "{bad}");
        }
    }
}
