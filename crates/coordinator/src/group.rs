//! The group coordinator: consumer groups and committed offsets.
//!
//! It serves the partitions of `__consumer_offsets` that this broker leads.
//!
//! ```text
//!   api/groups ─► coordinator (on the runtime of all coordinators)            async: does the IO and waits
//!                    │
//!                  shard (groups and offsets of one partition)               ┐
//!                   ├── classic (join, sync, heartbeat, leave, timeouts)     │ pure: time is an argument,
//!                   ├── consumer (KIP-848: the coordinator assigns)          │ no waiting, no randomness
//!                   ├── share (members read partitions together)             │
//!                   ├── streams (the coordinator assigns tasks)              │
//!                   ├── offsets (committed and pending transactional)        │
//!                   └── records (written, and replayed at start)             ┘
//! ```
//!
//! A new member joins a classic group as follows. [`classic`] describes the group's states.
//!
//! 1. The JoinGroup handler calls `GroupCoordinator::join`, which locks the group's shard. `charge_and_join`
//!    reserves memory for the member, and the shard's `join` creates the group if it does not exist.
//! 2. `with_group` passes the request to `ClassicGroup::join`. The group only returns effects (responses,
//!    timers and writes), which the shard executes in `run_effects`.
//! 3. From JoinGroup version 4, `join_new` responds to a dynamic member with MEMBER_ID_REQUIRED and a member
//!    id. The client joins again with that id.
//! 4. `add_joining` adds the member and parks its request, and `prepare_rebalance` starts the join phase. The
//!    other members learn of the rebalance from their Heartbeat responses, and join again.
//! 5. `complete_join` ends the phase when all members have joined, or when the join timer expires.
//!    `begin_generation` increments the generation and responds to the parked requests. Only the response to
//!    the group's leader lists the members.
//! 6. Each member sends SyncGroup, which `ClassicGroup::sync` parks. The leader's request carries the
//!    assignment, which is written to the log.
//! 7. Once that record is committed, `ClassicGroup::written` sends each member its assignment, and the group
//!    is Stable. If the write fails, the group rebalances again.
//!
//! Offsets and the other kinds of groups change as in Kafka's coordinator runtime. The shard appends a record
//! first, under its lock. If the append fails, nothing changes. If it succeeds, the change applies at once,
//! and the response waits for the high watermark.
//!
//! Invariants:
//! - A group lives in exactly one shard, which is the state of one partition of `__consumer_offsets`.
//!   [`Coordinator::partition_for`](crate::runtime::Coordinator::partition_for) chooses it.
//! - OffsetFetch returns an offset, and a member receives an assignment, only when its record is below the
//!   high watermark, because later records can still be lost ([`uncommitted`]). Requests that list or
//!   describe groups show the state in memory, which may be ahead of the high watermark.
//! - A request that cannot be completed at once is parked until its response is ready. Every parked request
//!   gets exactly one response, which is NOT_COORDINATOR if leadership is lost.

pub mod classic;
mod cluster_view;
mod consumer;
mod coordinator;
mod member_memory;
mod modern;
mod name_counts;
mod observer;
mod offset_metrics;
mod offsets;
mod records;
mod shard;
mod share;
mod streams;
mod subscription;
mod topic_changes;
mod topic_identity;
mod uncommitted;

use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;

use metadata::image::MetadataImage;
use protocol::StrBytes;
use protocol::compress::Codec;

use crate::runtime::Now;
use crate::source_rules::{LogRules, SourceRules};
use cluster_view::ClusterView;
pub use consumer::Partitions;
pub use consumer::{Assignor, Settings as ConsumerSettings};
pub use coordinator::GroupCoordinator;
use member_memory::MemberMemory;
pub use modern::Rejected;
pub use observer::{ChangeCause, GroupChange, GroupObserver};
pub use offset_metrics::SelectedOffsets;
pub use shard::{
    CommitRequest, DescribedGroup, DescribedMember, FetchedOffset, FetchedTopics, GroupCounts, ListedGroup,
    PartitionCommit,
};
pub use share::Heartbeat;
pub use share::Settings as ShareSettings;
pub use streams::Settings as StreamsSettings;
pub use streams::{Heartbeat as StreamsHeartbeat, IfMissing};

pub use protocol::internal_topics::offsets::OFFSETS_TOPIC;

/// The broker's settings for classic groups and offsets, with Kafka's names and defaults.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GroupConfig {
    /// `group.min.session.timeout.ms`.
    pub min_session_timeout_ms: i32,
    /// `group.max.session.timeout.ms`.
    pub max_session_timeout_ms: i32,
    /// `group.initial.rebalance.delay.ms`: how long the first rebalance of an empty group waits for more
    /// members.
    pub initial_rebalance_delay_ms: i32,
    /// `group.max.size`: the largest number of members in one group.
    pub max_size: usize,
    /// `offset.metadata.max.bytes`, counted in UTF-16 units as in Kafka.
    pub offset_metadata_max: usize,
    /// `offsets.commit.timeout.ms`: how long a response waits for the high watermark.
    pub commit_timeout_ms: i64,
    /// `offsets.retention.minutes`, in milliseconds.
    pub offsets_retention_ms: i64,
    /// `offsets.retention.check.interval.ms`.
    pub retention_check_interval_ms: i64,
    /// `offsets.topic.num.partitions`. Used only until the topic exists.
    pub offsets_partitions: i32,
    /// `offsets.topic.compression.codec`: the compression of the written records.
    pub offsets_codec: Codec,
    /// The settings of consumer groups of KIP-848. A group may have its own timeouts.
    pub consumer: ConsumerSettings,
    /// The settings of share groups. A group may have its own timeouts.
    pub share: ShareSettings,
    /// The settings of streams groups. A group may have its own timeouts and its own number of standby tasks.
    pub streams: StreamsSettings,
    /// Whether `group.coordinator.rebalance.protocols` includes `consumer` (KIP-848).
    pub has_consumer_protocol: bool,
    /// Whether `group.coordinator.rebalance.protocols` includes `streams` (KIP-1071).
    pub has_streams_protocol: bool,
    /// `group.consumer.assignors`: the server-side assignors that members may choose.
    pub assignors: Vec<Assignor>,
    /// The memory limit, in bytes, for the metadata and assignments that members send. It applies to all
    /// groups together.
    pub member_bytes: usize,
}

impl Default for GroupConfig {
    fn default() -> Self {
        Self {
            min_session_timeout_ms: 6_000,
            max_session_timeout_ms: 1_800_000,
            initial_rebalance_delay_ms: 3_000,
            max_size: i32::MAX as usize,
            offset_metadata_max: 4_096,
            commit_timeout_ms: 5_000,
            offsets_retention_ms: 7 * 24 * 60 * 60 * 1_000,
            retention_check_interval_ms: 600_000,
            offsets_partitions: 50,
            offsets_codec: Codec::None,
            consumer: ConsumerSettings {
                assignment_interval_ms: 0,
                max_size: i32::MAX as usize,
                assignor: Assignor::Uniform,
                session_timeout_ms: 45_000,
                heartbeat_interval_ms: 5_000,
                pattern_refresh_ms: 600_000,
                may_upgrade: true,
                may_downgrade: true,
                classic_max_size: i32::MAX as usize,
            },
            share: ShareSettings {
                assignment_interval_ms: 0,
                max_size: 200,
                session_timeout_ms: 45_000,
                heartbeat_interval_ms: 5_000,
            },
            streams: StreamsSettings {
                assignment_interval_ms: 0,
                max_size: i32::MAX as usize,
                session_timeout_ms: 45_000,
                heartbeat_interval_ms: 5_000,
                standby_replicas: 0,
                initial_delay_ms: 3_000,
                task_offset_interval_ms: 60_000,
            },
            has_consumer_protocol: true,
            has_streams_protocol: true,
            assignors: Assignor::ALL.to_vec(),
            member_bytes: usize::MAX,
        }
    }
}

/// The client that sent a request.
#[derive(Clone, Copy, Debug)]
pub struct ClientContext<'a> {
    /// The client id of the request header. Empty if the header has none.
    pub client_id: &'a str,
    /// The client's end of the connection.
    pub peer: SocketAddr,
    /// The name of the connection's principal.
    pub principal: &'a str,
}

#[cfg(test)]
impl ClientContext<'static> {
    /// A client on this machine.
    pub(crate) const fn local(client_id: &'static str) -> Self {
        let peer = SocketAddr::new(IpAddr::V4(std::net::Ipv4Addr::LOCALHOST), 50_000);
        Self { client_id, peer, principal: "ANONYMOUS" }
    }
}

impl ClientContext<'_> {
    /// The host in the format of Java's `InetAddress.toString`, for example
    /// `/10.0.0.1`. DescribeGroups shows it, and group records store it.
    pub fn host(&self) -> String {
        match self.peer.ip().to_canonical() {
            IpAddr::V4(address) => format!("/{address}"),
            IpAddr::V6(address) => {
                let parts: Vec<String> = address.segments().iter().map(|part| format!("{part:x}")).collect();
                format!("/{}", parts.join(":"))
            }
        }
    }
}

/// The state that all shards of the group coordinator share.
pub struct Groups {
    config: Arc<GroupConfig>,
    member_memory: Arc<MemberMemory>,
    cluster: Arc<ClusterView>,
}

/// The coordinator's view of the topics.
pub trait TopicLookup: Send + Sync + 'static {
    /// The number of partitions of a topic. `None` if the topic does not exist.
    fn partition_count(&self, topic: &str) -> Option<i32>;

    /// All metadata of the cluster.
    fn metadata(&self) -> Arc<MetadataImage>;

    /// The rules of the metadata source, which differ between KRaft mode and ZooKeeper mode.
    fn rules(&self) -> Arc<dyn SourceRules> {
        Arc::new(LogRules)
    }
}

/// Copies text into the string type of responses.
pub fn wire_text(text: &str) -> StrBytes {
    StrBytes::from_string(text.to_owned())
}
