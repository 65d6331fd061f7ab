//! Drives [`Membership`] for the classic protocol, in which the group leader assigns the partitions.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use bytes::{BufMut, Bytes, BytesMut};
use protocol::guard::{self, Embedded};
use protocol::messages::consumer_protocol_assignment::TopicPartition as AssignedTopic;
use protocol::messages::consumer_protocol_subscription::TopicPartition as OwnedTopic;
use protocol::messages::join_group_request::JoinGroupRequestProtocol;
use protocol::messages::join_group_response::JoinGroupResponseMember;
use protocol::messages::leave_group_request::MemberIdentity;
use protocol::messages::sync_group_request::SyncGroupRequestAssignment;
use protocol::messages::{
    ConsumerProtocolAssignment, ConsumerProtocolSubscription, GroupId, HeartbeatRequest, JoinGroupRequest,
    LeaveGroupRequest, SyncGroupRequest,
};
use protocol::{Encodable, ErrorCode, StrBytes};
use tokio_util::sync::CancellationToken;

use super::sticky::{decode, encode};
use super::{Command, ConsumerChannel, REBALANCE_MARGIN};
use crate::admin::assignment;
use crate::assignor::{Assignment, Assignor, Member};
use crate::client::{Client, timeout_ms};
use crate::consumer::membership::{Credentials, Membership, Settings, Step};
use crate::error::{Error, Result};
use crate::partition::{TopicPartition, by_topic};
use crate::target::Target;
use crate::text::{text, topic_name};

/// The protocol type of consumer groups.
const PROTOCOL_TYPE: &str = "consumer";
/// The highest version of the consumer protocol's subscription and assignment formats, used to encode both.
const EMBEDDED_VERSION: i16 = 3;
const NO_COMMON_ASSIGNOR: &str = "the group's members use another protocol or assignor. Set \
    partition.assignment.strategy to one that they have, such as range for librdkafka's default";

pub(super) struct Task {
    client: Client,
    membership: Membership,
    channel: ConsumerChannel,
}

impl Task {
    pub(super) fn new(client: Client, channel: ConsumerChannel) -> Self {
        let config = client.config();
        let settings = Settings {
            assignors: config.partition_assignment_strategy.0.clone(),
            heartbeat_interval: config.heartbeat_interval,
            max_poll_interval: config.max_poll_interval,
            recount_interval: config.metadata_max_age,
        };
        Self { client, membership: Membership::new(settings, Instant::now()), channel }
    }

    pub(super) async fn run(mut self, closed: CancellationToken) {
        let ended = closed.run_until_cancelled(self.work()).await;
        match ended {
            Some(Err(error)) => self.channel.fail(error),
            Some(Ok(())) => {}
            // A pending JoinGroup would block LeaveGroup on the same connection.
            None => self.client = self.client.with_own_connections(),
        }

        // Leave explicitly, so that the other members need not wait for the session timeout.
        let _ = tokio::time::timeout(REBALANCE_MARGIN, self.leave()).await;
        self.membership.left();
    }

    /// Runs the state machine until a fatal error occurs.
    async fn work(&mut self) -> Result<()> {
        loop {
            if let Err(error) = self.step().await {
                self.channel.back_off(error).await?;
                self.membership.failed();
            }
        }
    }

    async fn step(&mut self) -> Result<()> {
        // A member that cannot join must still hear of a new subscription.
        while self.membership.is_joining()
            && let Some(command) = self.channel.next_command()
        {
            self.obey(command);
        }

        let now = Instant::now();
        let polled = self.channel.exchange(now, self.membership.credentials.clone());
        self.membership.polled(polled);

        match self.membership.next(now) {
            Step::List => {
                let names = self.list().await?;
                self.membership.listed(names);
            }
            Step::Join => self.join().await?,
            Step::Count(topics) => {
                let counts = self.count(&topics).await?;
                self.membership.counted(counts, Instant::now());
            }
            Step::Sync(assignment) => self.sync(assignment).await?,
            Step::Heartbeat => self.heartbeat_in_session().await?,
            Step::Leave => {
                self.channel.leaves();
                self.leave().await;
                self.membership.left();
            }
            Step::Release(partitions, release) => self.channel.release(partitions, release),
            Step::Assign(partitions) => self.channel.assign(partitions),
            Step::Wait(until) => {
                self.channel.wait(until).await.into_iter().for_each(|command| self.obey(command))
            }
        }
        Ok(())
    }

    fn obey(&mut self, command: Command) {
        match command {
            Command::Subscribe(subscription) => self.membership.subscribe(subscription),
            Command::Released => self.membership.released(),
            Command::Recount => self.membership.recount(Instant::now()),
        }
    }

    /// Lists the topics that a pattern may match, honoring `exclude.internal.topics`.
    async fn list(&self) -> Result<Vec<String>> {
        let topics = self.client.admin().list_topics().await?;
        let excludes = self.client.config().exclude_internal_topics;
        Ok(topics
            .into_iter()
            .filter(|topic| !(excludes && topic.is_internal))
            .map(|topic| topic.name)
            .collect())
    }

    /// The timeout for JoinGroup and SyncGroup. The coordinator may hold these for the whole rebalance
    /// timeout while it waits for other members.
    fn response_timeout(&self) -> Duration {
        let config = self.client.config();
        config.request_timeout.max(config.max_poll_interval + REBALANCE_MARGIN)
    }

    fn group(&self) -> GroupId {
        GroupId(text(&self.client.config().group_id))
    }

    fn instance(&self) -> Option<StrBytes> {
        Some(&self.client.config().group_instance_id).filter(|id| !id.is_empty()).map(|id| text(id))
    }

    async fn join(&mut self) -> Result<()> {
        let config = self.client.config();
        let strategies = &config.partition_assignment_strategy.0;
        let protocols = strategies.iter().map(|assignor| {
            JoinGroupRequestProtocol::default()
                .with_name(StrBytes::from_static_str(assignor.name()))
                .with_metadata(self.subscription(*assignor))
        });
        let protocols: Vec<_> = protocols.collect();

        let request = |version: i16| {
            JoinGroupRequest::default()
                .with_group_id(self.group())
                .with_session_timeout_ms(timeout_ms(config.session_timeout))
                .with_rebalance_timeout_ms(if version < 1 {
                    -1
                } else {
                    timeout_ms(config.max_poll_interval)
                })
                .with_member_id(text(&self.membership.credentials.member_id))
                .with_group_instance_id(self.instance().filter(|_| version >= 5))
                .with_protocol_type(StrBytes::from_static_str(PROTOCOL_TYPE))
                .with_protocols(protocols.clone())
        };
        let response = self
            .client
            .call_within(Target::Group(&config.group_id), self.response_timeout(), request)
            .await?;

        let (node, body) = (response.node, response.body);
        let credentials =
            Credentials { member_id: body.member_id.to_string(), generation: body.generation_id };
        let protocol = body.protocol_name.unwrap_or_default();
        let is_sticky = protocol.as_str() == Assignor::Sticky.name();

        // A restarted static leader may skip the assignment (KIP-814), but must still watch the members'
        // topics. It computes one anyway, which the coordinator of a stable group ignores.
        let members = body.members.into_iter().filter_map(|found| member(found, is_sticky)).collect();
        let joined = self.membership.joined(ErrorCode(body.error_code), credentials, &protocol, members);
        joined.map_err(|code| {
            let message =
                (code == ErrorCode::INCONSISTENT_GROUP_PROTOCOL).then(|| NO_COMMON_ASSIGNOR.to_owned());
            Error::Refused { api: "JoinGroup", node, code, message }
        })
    }

    /// Encodes this member's subscription for the group leader.
    fn subscription(&self, assignor: Assignor) -> Bytes {
        let owned = self.membership.owned().iter().map(|partition| (partition, ()));
        let owned = by_topic(owned).into_iter().map(|(topic, partitions)| {
            let partitions = partitions.into_iter().map(|(index, ())| index).collect();
            OwnedTopic::default().with_topic(topic_name(topic)).with_partitions(partitions)
        });
        let subscription = ConsumerProtocolSubscription::default()
            .with_topics(self.membership.topics().iter().map(|topic| text(topic)).collect())
            .with_owned_partitions(owned.collect())
            .with_generation_id(self.membership.credentials.generation)
            .with_user_data(
                self.membership.last_assignment().filter(|_| assignor == Assignor::Sticky).map(encode),
            )
            .with_rack_id(Some(&self.client.config().client_rack).filter(|r| !r.is_empty()).map(|r| text(r)));
        embedded(&subscription)
    }

    /// Fetches the partition counts of these topics.
    async fn count(&self, topics: &BTreeSet<String>) -> Result<BTreeMap<String, i32>> {
        let names: Vec<&str> = topics.iter().map(String::as_str).collect();
        let described = self.client.admin().describe_topics(&names).await?;

        // Report authorization failures here. An unauthorized topic is never assigned, so no fetch would
        // report the failure.
        for (name, topic) in &described {
            if let Err(error) = topic
                && error.code() == Some(ErrorCode::TOPIC_AUTHORIZATION_FAILED)
                && self.membership.topics().contains(name)
            {
                self.channel.report(error.clone())?;
            }
        }

        // A topic that does not exist has no partitions yet.
        let existing = described.into_iter().filter_map(|(name, topic)| Some((name, topic.ok()?)));
        Ok(existing.map(|(name, topic)| (name, topic.partitions.len() as i32)).collect())
    }

    async fn sync(&mut self, assignment: Assignment) -> Result<()> {
        let assignments = assignment.iter().map(|(member, partitions)| {
            let topics = by_topic(partitions.iter().map(|partition| (partition, ()))).into_iter();
            let topics = topics.map(|(topic, partitions)| {
                let partitions = partitions.into_iter().map(|(index, ())| index).collect();
                AssignedTopic::default().with_topic(topic_name(topic)).with_partitions(partitions)
            });
            let assignment = ConsumerProtocolAssignment::default().with_assigned_partitions(topics.collect());
            SyncGroupRequestAssignment::default()
                .with_member_id(text(member))
                .with_assignment(embedded(&assignment))
        });
        let assignments: Vec<_> = assignments.collect();

        let Credentials { member_id, generation } = &self.membership.credentials;
        let request = |version: i16| {
            SyncGroupRequest::default()
                .with_group_id(self.group())
                .with_generation_id(*generation)
                .with_member_id(text(member_id))
                .with_group_instance_id(self.instance().filter(|_| version >= 3))
                .with_protocol_type((version >= 5).then(|| StrBytes::from_static_str(PROTOCOL_TYPE)))
                .with_protocol_name((version >= 5).then(|| text(&self.membership.protocol)))
                .with_assignments(assignments.clone())
        };
        let target = Target::Group(&self.client.config().group_id);
        let response = self.client.call_within(target, self.response_timeout(), request).await?;

        let (node, body) = (response.node, response.body);
        let assigned = self::assignment(body.assignment).unwrap_or_default().into_iter().collect();
        self.channel.unconfirmed_since = None;
        let synced = self.membership.synced(ErrorCode(body.error_code), assigned, Instant::now());
        synced.map_err(|code| Error::Refused { api: "SyncGroup", node, code, message: None })
    }

    async fn heartbeat_in_session(&mut self) -> Result<()> {
        let left = self.channel.session_left(Instant::now());
        match tokio::time::timeout(left, self.heartbeat()).await {
            Ok(beaten) => beaten.inspect(|()| self.channel.unconfirmed_since = None),
            Err(_) => {
                self.channel.session_expired();
                self.client.invalidate(Target::Group(&self.client.config().group_id));
                self.membership.lose_partitions();
                Ok(())
            }
        }
    }

    async fn heartbeat(&mut self) -> Result<()> {
        let Credentials { member_id, generation } = &self.membership.credentials;
        let target = Target::Group(&self.client.config().group_id);
        let request = |version: i16| {
            HeartbeatRequest::default()
                .with_group_id(self.group())
                .with_generation_id(*generation)
                .with_member_id(text(member_id))
                .with_group_instance_id(self.instance().filter(|_| version >= 3))
        };

        // Rediscover the coordinator if it does not respond within the session timeout.
        let limit = self.client.config().session_timeout.min(self.client.config().request_timeout);
        let response = self.client.call_within(target, limit, request).await?;
        let (node, code) = (response.node, ErrorCode(response.body.error_code));
        let beaten = self.membership.beaten(code);
        beaten.map_err(|code| Error::Refused { api: "Heartbeat", node, code, message: None })
    }

    /// Builds LeaveGroup for a version. `None` for no member, and for a static one, which is expected to return.
    fn leave_request(&self) -> Option<impl Fn(i16) -> LeaveGroupRequest + use<>> {
        let member = text(&self.membership.credentials.member_id);
        if member.is_empty() || self.instance().is_some() {
            return None;
        }

        let request = LeaveGroupRequest::default().with_group_id(self.group());
        Some(move |version: i16| match version {
            ..3 => request.clone().with_member_id(member.clone()),
            _ => request.clone().with_members(vec![MemberIdentity::default().with_member_id(member.clone())]),
        })
    }

    async fn leave(&self) {
        let Some(request) = self.leave_request() else { return };
        let left = self.client.call_as(Target::Group(&self.client.config().group_id), request).await;
        if let Err(error) = left {
            tracing::debug!(
                "cannot leave the group; the member will be removed when its session times out: {error}"
            );
        }
    }
}

impl Drop for Task {
    fn drop(&mut self) {
        if let Some(request) = self.leave_request() {
            crate::client::leave::without_runtime(&self.client, request);
        }
    }
}

/// Encodes a subscription or assignment, prefixed with its version.
fn embedded(message: &impl Encodable) -> Bytes {
    let mut out = BytesMut::new();
    out.put_i16(EMBEDDED_VERSION);
    if let Err(error) = message.encode(&mut out, EMBEDDED_VERSION) {
        // Encoding fails only for a name longer than 32 KiB, and no topic name is that long.
        tracing::error!("a subscription cannot be encoded: {error}");
    }
    out.freeze()
}

/// Decodes a member's subscription for the assignor, or returns `None` if it is malformed. With the eager
/// `sticky` assignor, the member owns nothing by now, so its previous assignment comes from the user data.
fn member(member: JoinGroupResponseMember, is_sticky: bool) -> Option<Member> {
    let decoded = guard::decode_embedded::<ConsumerProtocolSubscription>(
        Embedded::ConsumerSubscription,
        member.metadata,
    );
    let subscription = decoded.ok()?;

    let owned = subscription.owned_partitions.iter();
    let owned =
        owned.flat_map(|t| t.partitions.iter().map(|index| TopicPartition::new(t.topic.to_string(), *index)));
    let now = (owned.collect(), subscription.generation_id);
    let before = subscription.user_data.as_ref().filter(|_| is_sticky).and_then(|data| decode(data));
    let (owned, generation) = before.unwrap_or(now);

    Some(Member {
        id: member.member_id.to_string(),
        instance: member.group_instance_id.map(|id| id.to_string()),
        topics: subscription.topics.iter().map(ToString::to_string).collect(),
        owned,
        generation,
    })
}
