//! The settings that decisions depend on, including the differences between KRaft mode and ZooKeeper mode.

use std::collections::BTreeSet;
use std::sync::Arc;

use metadata::config::StaticConfig;
use metadata::tokens::TokenSettings;
use uuid::Uuid;

use super::client_quotas::{self, AcceptedQuotas};
use crate::reset::ResetEpochs;
use crate::store::MAX_RECORDS_PER_BATCH;

/// The maximum number of partitions that one decision changes when a change affects many of them. It is below
/// the record limit of a batch, to leave room for a final record such as a broker's registration.
const PARTITIONS_PER_STEP: usize = 9_000;

/// A session timeout that never expires, for ZooKeeper mode. In that mode, broker sessions are expired by
/// ZooKeeper. The controller itself fences a broker only if its process has ended.
const NO_SESSION_TIMEOUT_MS: i64 = i64::MAX / 4;

/// The maximum number of records in an atomic write in ZooKeeper mode. That mode has no log whose batch size
/// would limit a write, so this limit only bounds the memory and the duration of a decision.
const ATOMIC_RECORDS_WITHOUT_A_LOG: usize = 100_000;

/// The settings that decisions depend on. The differences between KRaft mode and ZooKeeper mode are expressed
/// as fields here, so that the decisions never check the mode itself.
#[derive(Clone, Debug)]
pub struct Rules {
    /// Id of this node.
    pub node_id: i32,
    /// The incarnation id of the broker in this process, if there is one.
    ///
    /// This broker may register even if a previous process with its broker id still has a session. It holds
    /// the locks on the log directories, so that process must be gone. This lets a killed node restart
    /// without waiting for the session to expire.
    pub local_incarnation: Option<Uuid>,
    /// Cluster id, compared exactly.
    pub cluster_id: String,
    /// The ids of the quorum's voters, including this node.
    pub quorum: Vec<i32>,
    /// Finalized `kraft.version`, which the Raft layer holds.
    pub kraft_version: i16,
    /// `num.partitions`.
    pub num_partitions: i32,
    /// `default.replication.factor`.
    pub default_replication_factor: i16,
    /// `delete.topic.enable`.
    pub delete_topic_enable: bool,
    /// `broker.session.timeout.ms`.
    pub session_timeout_ms: i64,
    /// Whether there is an authorizer. Without one, ACLs would have no effect, and are refused.
    pub has_authorizer: bool,
    /// The settings for delegation tokens; `None` if tokens are disabled.
    pub tokens: Option<TokenSettings>,
    /// The node's static configuration, from its properties file. It takes precedence over the defaults, but
    /// not over dynamic configuration.
    pub fixed: Arc<StaticConfig>,
    /// Whether a leader learns of every change to its partition, even if the leader epoch stays the same.
    ///
    /// This is false in ZooKeeper mode, where brokers ignore a LeaderAndIsr request without a new leader
    /// epoch. Every change must then bump the leader epoch. Otherwise an Apache Kafka leader would keep a
    /// stale partition epoch, and could never change the ISR again. Only an ISR change that the leader
    /// proposed needs no bump, because the leader gets the result in the AlterPartition response.
    pub leaders_see_every_change: bool,
    /// The names of deleted topics that still have replicas. In KRaft mode there are none.
    pub names_in_deletion: BTreeSet<String>,
    /// The names of topics whose znodes cannot be read. In KRaft mode there are none.
    pub unreadable_topics: BTreeSet<String>,
    /// Whether this node's broker has a log directory on a case-insensitive file system, where the topics `a`
    /// and `A` would share their directories.
    pub dirs_ignore_case: bool,
    /// Whether a broker epoch is the offset of the broker's registration record, as in KRaft mode. A broker
    /// is then unfenced only after it has applied that offset. In ZooKeeper mode this is false, and any
    /// heartbeat unfences the broker.
    pub broker_epochs_are_offsets: bool,
    /// Whether replicas may be on unregistered brokers: a new topic may place them there, and a reassignment
    /// may keep them there. This is true in ZooKeeper mode, where a broker has no registration while it is
    /// down.
    pub replicas_on_absent_brokers: bool,
    /// Whether a reassignment completes only when all target replicas are in sync, as in Apache Kafka 3.9. If
    /// this is false, it can be enough that the added replicas are in sync.
    pub reassignments_await_all_replicas: bool,
    /// Whether a new target may keep replicas that the reassignment in progress removes. In KRaft mode, as in
    /// Apache Kafka, they are removed anyway unless the new target removes others.
    pub new_targets_replace_old_ones: bool,
    /// Whether the brokers lead equally many partitions of a topic, even after it has grown, as in Apache
    /// Kafka 3.9 with ZooKeeper. Otherwise the racks take turns, from a random start.
    pub evens_out_each_topic: bool,
    /// Whether partitions can be added to a topic while one of its partitions is being reassigned.
    pub grows_during_reassignment: bool,
    /// Whether a DeleteTopics request may list the same topic more than once.
    pub deletes_repeated_topics: bool,
    /// The quotas that clients can set.
    pub accepted_quotas: &'static AcceptedQuotas,
    /// Whether the resource name of an ACL must be a valid znode name.
    pub acl_names_are_znodes: bool,
    /// Whether dynamic configurations may contain passwords. They may not in ZooKeeper mode, where anyone can
    /// read a znode.
    pub keeps_passwords: bool,
    /// Whether the cluster has finalized feature levels, which only KRaft mode does.
    pub has_features: bool,
    /// `feature.accept.outdated.upgrades`.
    pub accepts_4_1_upgrades: bool,
    /// The maximum number of partitions that one decision changes. A larger change is split into several
    /// decisions, called steps, so that other requests never wait for more than one step.
    pub partitions_per_step: usize,
    /// The maximum number of records in an atomic write. It also limits the partitions that one request can
    /// create.
    pub atomic_records: usize,
    /// The leader epoch and the topic ids that clients may remember from before the cluster was reset.
    pub reset_epochs: ResetEpochs,
}

impl Rules {
    /// Returns these rules with the incarnation id of the broker that runs in this process.
    pub(crate) fn with_incarnation(self, incarnation: Option<Uuid>) -> Self {
        Self { local_incarnation: incarnation, ..self }
    }

    /// Returns these rules with the leader epoch and the topic ids that must be preserved across a cluster
    /// reset.
    pub(crate) fn with_floors(self, reset_epochs: &ResetEpochs) -> Self {
        Self { reset_epochs: reset_epochs.clone(), ..self }
    }

    /// Whether all brokers are about to register, so that an unregistered broker must not lose its
    /// leaderships or be removed from ISRs. This is true in KRaft mode after a cluster reset that restarts
    /// all brokers together, because the metadata log then has no registrations yet.
    pub(crate) fn awaits_all_brokers(&self) -> bool {
        self.broker_epochs_are_offsets && self.reset_epochs.together.is_some()
    }

    /// Returns these rules with the values of ZooKeeper mode.
    #[must_use]
    pub fn in_zookeeper_mode(self) -> Self {
        Self {
            session_timeout_ms: NO_SESSION_TIMEOUT_MS,
            leaders_see_every_change: false,
            broker_epochs_are_offsets: false,
            replicas_on_absent_brokers: true,
            reassignments_await_all_replicas: true,
            new_targets_replace_old_ones: true,
            evens_out_each_topic: true,
            grows_during_reassignment: false,
            deletes_repeated_topics: true,
            accepted_quotas: &client_quotas::OF_IPV4_ADDRESSES,
            acl_names_are_znodes: true,
            keeps_passwords: false,
            has_features: false,
            atomic_records: ATOMIC_RECORDS_WITHOUT_A_LOG,
            ..self
        }
    }
}

impl Default for Rules {
    fn default() -> Self {
        Self {
            node_id: 1,
            local_incarnation: None,
            cluster_id: String::new(),
            quorum: vec![1],
            kraft_version: 0,
            num_partitions: 1,
            default_replication_factor: 1,
            delete_topic_enable: true,
            session_timeout_ms: 9_000,
            has_authorizer: false,
            tokens: None,
            fixed: Arc::default(),
            leaders_see_every_change: true,
            names_in_deletion: BTreeSet::new(),
            unreadable_topics: BTreeSet::new(),
            dirs_ignore_case: false,
            broker_epochs_are_offsets: true,
            replicas_on_absent_brokers: false,
            reassignments_await_all_replicas: false,
            new_targets_replace_old_ones: false,
            evens_out_each_topic: false,
            grows_during_reassignment: true,
            deletes_repeated_topics: false,
            accepted_quotas: &client_quotas::OF_ANY_HOST,
            acl_names_are_znodes: false,
            keeps_passwords: true,
            has_features: true,
            accepts_4_1_upgrades: false,
            partitions_per_step: PARTITIONS_PER_STEP,
            atomic_records: MAX_RECORDS_PER_BATCH,
            reset_epochs: ResetEpochs::default(),
        }
    }
}
