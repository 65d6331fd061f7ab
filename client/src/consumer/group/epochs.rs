//! Drives [`EpochMembership`] for the KIP-848 protocol, in which the coordinator assigns the partitions.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use net::client::{Backoff, ClientError};
use protocol::messages::consumer_group_heartbeat_request::TopicPartitions;
use protocol::messages::metadata_request::MetadataRequestTopic;
use protocol::messages::{
    ConsumerGroupHeartbeatRequest, ConsumerGroupHeartbeatResponse, GroupId, MetadataRequest,
};
use protocol::versions::ApiKey;
use protocol::{ErrorCode, StrBytes, base64_id};
use tokio_util::sync::CancellationToken;
use uuid::Uuid;

use super::{Command, ConsumerChannel, REBALANCE_MARGIN};
use crate::client::{Answer, Client, timeout_ms};
use crate::config::ConfigError;
use crate::consumer::epoch_membership::{
    EpochMembership, EpochStep, HeartbeatFields, HeartbeatResult, Partitions,
};
use crate::consumer::subscription::Subscription;
use crate::error::{Error, Result};
use crate::node::Node;
use crate::retry::random;
use crate::target::Target;
use crate::text::{text, topic_name};

/// The first version of ConsumerGroupHeartbeat that supports regex subscriptions.
const FIRST_VERSION_WITH_PATTERNS: i16 = 1;

pub(super) struct Task {
    client: Client,
    membership: EpochMembership,
    channel: ConsumerChannel,
    backoff: Backoff,
    /// Whether a pattern was ever sent. If so, a subscription by name must clear it with an empty pattern.
    has_pattern: bool,
}

impl Task {
    pub(super) fn new(client: Client, channel: ConsumerChannel, id: String) -> Self {
        let config = client.config();
        let is_static = !config.group_instance_id.is_empty();
        let membership = EpochMembership::new(id, is_static, config.max_poll_interval, Instant::now());
        let backoff = Backoff::new(config.retry_backoff, config.retry_backoff_max);
        Self { client, membership, channel, backoff, has_pattern: false }
    }

    pub(super) async fn run(mut self, closed: CancellationToken) {
        if let Some(Err(error)) = closed.run_until_cancelled(self.work()).await {
            self.channel.fail(error);
        }
        if let Some(epoch) = self.membership.leaving() {
            // Leave explicitly, so that the other members need not wait for the session timeout.
            let _ = tokio::time::timeout(REBALANCE_MARGIN, self.leave(epoch)).await;
            self.membership.left();
        }
    }

    /// Runs the state machine until a fatal error occurs.
    async fn work(&mut self) -> Result<()> {
        loop {
            let now = Instant::now();
            let polled = self.channel.exchange(now, self.membership.credentials());
            self.membership.polled(polled);

            match self.membership.next(now) {
                EpochStep::Heartbeat(beat) => self.heartbeat(beat).await?,
                EpochStep::Leave(epoch) => {
                    self.channel.leaves();
                    self.leave(epoch).await;
                    self.membership.left();
                }
                EpochStep::Name(topics) => {
                    let names = match self.names(&topics).await {
                        Ok(names) => names,
                        Err(error) => self.channel.back_off(error).await.map(|()| Vec::new())?,
                    };
                    let again_at = Instant::now() + self.client.config().retry_backoff;
                    self.membership.named(names, again_at);
                }
                EpochStep::Release(partitions, release) => self.channel.release(partitions, release),
                EpochStep::Assign(partitions) => self.channel.assign(partitions),
                EpochStep::Wait(until) => match self.channel.wait(until).await {
                    Some(Command::Subscribe(subscription)) => self.membership.subscribe(subscription),
                    Some(Command::Released) => self.membership.released(),
                    // The coordinator watches the topics itself.
                    Some(Command::Recount) | None => {}
                },
            }
        }
    }

    /// Sends one heartbeat. Retries are left to the state machine, because they may need different fields.
    async fn heartbeat(&mut self, beat: HeartbeatFields) -> Result<()> {
        // The session timeout is a setting of the brokers, so this assumes their default.
        let left = if beat.epoch > 0 { self.channel.session_left(Instant::now()) } else { Duration::MAX };
        if left.is_zero() {
            self.channel.session_expired();
            self.membership.left();
            return Ok(());
        }

        self.has_pattern |= matches!(beat.subscription, Some(Subscription::Pattern(_)));
        let target = Target::Group(&self.client.config().group_id);
        let attempt = async {
            let node = self.client.find(target).await?;
            self.client.send_once(&node, &|version| self.request(&beat, version)).await
        };

        let limit = self.client.config().request_timeout.min(left);
        let timed_out = |_| Err(Error::missing(ErrorCode::COORDINATOR_NOT_AVAILABLE, "no broker answers"));
        match tokio::time::timeout(limit, attempt).await.unwrap_or_else(timed_out) {
            Ok(response) => self.handle_response(&beat, response),
            Err(error) => self.failed(error),
        }
    }

    /// Forgets the coordinator and schedules a retry, or returns the error if it is fatal.
    fn failed(&mut self, error: Error) -> Result<()> {
        tracing::debug!("retrying the heartbeat: {error}");
        self.channel.report(error)?;
        self.client.invalidate(Target::Group(&self.client.config().group_id));
        self.membership.failed(Instant::now() + self.backoff.pause(random()));
        Ok(())
    }

    fn handle_response(
        &mut self,
        beat: &HeartbeatFields,
        response: Answer<ConsumerGroupHeartbeatResponse>,
    ) -> Result<()> {
        let Answer { node, version, body } = response;
        let code = ErrorCode(body.error_code);
        if code == ErrorCode::NONE {
            if version < FIRST_VERSION_WITH_PATTERNS
                && matches!(beat.subscription, Some(Subscription::Pattern(_)))
            {
                let source = ClientError::UnsupportedVersion { key: ApiKey::CONSUMER_GROUP_HEARTBEAT };
                return Err(Error::connection(&node, source));
            }
            self.backoff.reset();
            self.channel.unconfirmed_since = None;
            self.membership.beaten(beaten(body), Instant::now());
            return Ok(());
        }

        let message = body.error_message.map(|message| message.to_string());
        let error = rejected(&node, code, message);
        self.membership.rejected(code).or_else(|_| self.failed(error))
    }

    fn request(&self, beat: &HeartbeatFields, version: i16) -> ConsumerGroupHeartbeatRequest {
        let config = self.client.config();
        let non_empty = |value: &str| Some(value).filter(|value| !value.is_empty()).map(text);
        let mut request = self.named(beat.epoch);
        if beat.is_full {
            request = request
                .with_rack_id(non_empty(&config.client_rack))
                .with_rebalance_timeout_ms(timeout_ms(config.max_poll_interval))
                .with_server_assignor(non_empty(&config.group_remote_assignor));
        }

        if let Some(subscription) = &beat.subscription {
            let (names, pattern) = match subscription {
                Subscription::Topics(topics) => (topics.iter().map(|name| topic_name(name)).collect(), ""),
                Subscription::Pattern(pattern) => (Vec::new(), pattern.text()),
            };
            let pattern = (self.has_pattern && version >= FIRST_VERSION_WITH_PATTERNS).then(|| text(pattern));
            request = request.with_subscribed_topic_names(Some(names)).with_subscribed_topic_regex(pattern);
        }

        request.with_topic_partitions(beat.partitions.as_ref().map(|partitions| {
            let by_id = by_id(partitions).into_iter();
            by_id.map(|(id, all)| TopicPartitions::default().with_topic_id(id).with_partitions(all)).collect()
        }))
    }

    /// Builds a request with only the fields that every heartbeat carries.
    fn named(&self, epoch: i32) -> ConsumerGroupHeartbeatRequest {
        let config = self.client.config();
        let instance: Option<StrBytes> =
            Some(&config.group_instance_id).filter(|id| !id.is_empty()).map(|id| text(id));
        ConsumerGroupHeartbeatRequest::default()
            .with_group_id(GroupId(text(&config.group_id)))
            .with_member_id(text(&self.membership.credentials().member_id))
            .with_member_epoch(epoch)
            .with_instance_id(instance)
            .with_rebalance_timeout_ms(-1)
    }

    /// Resolves topic ids to names.
    async fn names(&self, topics: &BTreeSet<Uuid>) -> Result<Vec<(Uuid, String)>> {
        let topics =
            topics.iter().map(|id| MetadataRequestTopic::default().with_topic_id(*id).with_name(None));
        let request = MetadataRequest::default()
            .with_topics(Some(topics.collect()))
            .with_allow_auto_topic_creation(false);
        let response = self.client.call(Target::Any, &request).await?;
        // A broker may not know a new topic yet.
        Ok(response
            .topics
            .into_iter()
            .filter_map(|topic| Some((topic.topic_id, topic.name?.to_string())))
            .collect())
    }

    async fn leave(&self, epoch: i32) {
        let request = self.named(epoch);
        let left = self.client.call(Target::Group(&self.client.config().group_id), &request).await;
        if let Err(error) = left {
            tracing::debug!(
                "cannot leave the group; the member will be removed when its session times out: {error}"
            );
        }
    }
}

impl Drop for Task {
    fn drop(&mut self) {
        if let Some(epoch) = self.membership.leaving() {
            let request = self.named(epoch);
            crate::client::leave::without_runtime(&self.client, |_| request.clone());
        }
    }
}

/// Generates a random member id on the client (KIP-1082).
pub(super) fn new_id() -> Result<String> {
    let mut random = [0; 16];
    getrandom::fill(&mut random).map_err(|error| ConfigError::Value {
        key: "group.protocol",
        value: "consumer".to_owned(),
        reason: error.to_string(),
    })?;
    Ok(base64_id(uuid::Builder::from_random_bytes(random).into_uuid()))
}

fn rejected(node: &Arc<Node>, code: ErrorCode, message: Option<String>) -> Error {
    Error::Refused { api: "ConsumerGroupHeartbeat", node: node.clone(), code, message }
}

fn beaten(body: ConsumerGroupHeartbeatResponse) -> HeartbeatResult {
    let target = body.assignment.map(|assignment| {
        let topics = assignment.topic_partitions.into_iter();
        topics
            .flat_map(|topic| topic.partitions.into_iter().map(move |index| (topic.topic_id, index)))
            .collect()
    });
    let interval = Duration::from_millis(u64::try_from(body.heartbeat_interval_ms).unwrap_or(0));
    HeartbeatResult { epoch: body.member_epoch, interval, target }
}

fn by_id(partitions: &Partitions) -> BTreeMap<Uuid, Vec<i32>> {
    let mut topics: BTreeMap<Uuid, Vec<i32>> = BTreeMap::new();
    for (topic, index) in partitions {
        topics.entry(*topic).or_default().push(*index);
    }
    topics
}
