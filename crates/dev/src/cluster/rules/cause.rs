//! The changes to the cluster that a rule can cause just before a request is processed.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use broker::injection::{Subject, subject_kinds};
use broker::reads::{GROUPS_TOPIC, TRANSACTIONS_TOPIC, partition_of_id};
use broker::request_log::Query;
use broker::selector::{RequestInfo, Selector};
use protocol::versions::ApiKey;
use serde::{Deserialize, Serialize};
use tokio_util::sync::CancellationToken;
use utoipa::ToSchema;

use crate::cluster::Cluster;
use crate::cluster::node_state::NodeState;

/// How long a broker stays frozen. This exceeds the session timeout of a `dev` broker, so that its partitions fail over.
const FREEZE_TIME: Duration = Duration::from_secs(3);

/// An incident in the cluster, just before a request is processed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub enum Cause {
    /// The leadership of the matching partitions moves to another in-sync replica.
    LeaderMove,
    /// The coordinator of the request's group or transactional id moves to another broker.
    CoordinatorMove,
    /// The leader is lost before it has replicated the records of a Produce request.
    LeaderLoss,
    /// The node resets a client's connections, unless that client has already requested metadata from another node.
    BootstrapOutage,
    /// Another producer takes over the request's transactional id.
    ProducerFencing,
    /// The clock advances beyond the timeout of the request's transaction.
    TransactionTimeout,
    /// The node freezes for three seconds.
    BrokerFreeze,
    /// A Fetch response keeps only its first record, and the next request on its connection waits for two seconds.
    ShortFetch,
    /// Like `bootstrapOutage`, but each client id is affected only at the first node that it contacts.
    FirstContactOutage,
    /// The Schema Registry responds with 503 to this request, and to all others for five seconds.
    RegistryOutage,
}

impl Cause {
    /// Whether this incident can be triggered by requests of an API. For example, a leader move needs a request that names partitions.
    pub(super) fn applies_to(self, api: i16) -> bool {
        let kinds = subject_kinds(api);
        match self {
            Self::LeaderMove => kinds.partitions,
            Self::CoordinatorMove => kinds.groups || kinds.transactions,
            Self::LeaderLoss => api == ApiKey::PRODUCE,
            Self::BootstrapOutage | Self::FirstContactOutage => {
                matches!(api, ApiKey::API_VERSIONS | ApiKey::METADATA)
            }
            Self::ProducerFencing | Self::TransactionTimeout => kinds.transactions,
            Self::BrokerFreeze => true,
            Self::ShortFetch => api == ApiKey::FETCH,
            Self::RegistryOutage => false,
        }
    }
}

/// The parts of a request that an incident can affect.
#[derive(Default)]
pub(super) struct Affected {
    partitions: BTreeSet<(String, i32)>,
    group: Option<String>,
    transaction: Option<String>,
}

impl Affected {
    pub(super) fn record(&mut self, subject: Subject<'_>, is_selected: impl Fn(&str, i32) -> bool) {
        match subject {
            Subject::Partition(topic, index) if is_selected(topic, index) => {
                self.partitions.insert((topic.to_owned(), index));
            }
            Subject::Group(id) => self.group = Some(id.to_owned()),
            Subject::Transaction(id) => self.transaction = Some(id.to_owned()),
            _ => {}
        }
    }
}

impl Cluster {
    /// Causes an incident for a request that `node` has received. Returns `None` if the cluster's state does not allow it.
    pub(super) async fn cause(
        self: &Arc<Self>,
        cause: Cause,
        node: i32,
        affected: Affected,
        rule_deleted: &CancellationToken,
    ) -> Option<()> {
        match cause {
            Cause::LeaderMove | Cause::LeaderLoss => {
                let mut moved = None;
                for (topic, index) in &affected.partitions {
                    moved = self.move_leader_on(topic, *index).await.or(moved);
                }
                moved
            }
            Cause::CoordinatorMove => {
                let (topic, id) = match affected.group {
                    Some(group) => (GROUPS_TOPIC, group),
                    None => (TRANSACTIONS_TOPIC, affected.transaction?),
                };
                let partitions = self.image_now()?.topics.by_name(topic)?.partitions.len();
                self.move_leader_on(topic, partition_of_id(&id, partitions)).await
            }
            Cause::ProducerFencing => self.fence(&affected.transaction?).await.ok().map(drop),
            Cause::TransactionTimeout => {
                let (_, seen) =
                    self.seen_transaction("transactionalId", &affected.transaction?).await.ok()?;
                let timeout = Duration::from_millis(u64::try_from(seen.timeout_ms).ok()? + 1);
                self.advance(timeout, crate::IdleProducers::Keep).await.ok().map(drop)
            }
            Cause::BrokerFreeze => {
                self.set_state(node, NodeState::Frozen).await.ok()?;
                self.runtime.spawn(self.clone().thaw_later(node, rule_deleted.clone()));
                Some(())
            }
            // These causes do not change the cluster. The caller applies them to the request or its
            // connection.
            Cause::BootstrapOutage | Cause::FirstContactOutage | Cause::ShortFetch => Some(()),
            Cause::RegistryOutage => None,
        }
    }

    async fn thaw_later(self: Arc<Self>, node: i32, rule_deleted: CancellationToken) {
        let _ = tokio::time::timeout(FREEZE_TIME, rule_deleted.cancelled()).await;
        if self.node(node).is_ok_and(|node| node.state == NodeState::Frozen) {
            let _ = self.set_state(node, NodeState::Running).await;
        }
    }

    /// Whether a request is exempt from a simulated outage of a bootstrap server. It is exempt if its client has requested metadata from another node, or, for `FirstContactOutage`, if the client contacted another node first.
    pub(super) fn escapes_outage(&self, cause: Cause, request: RequestInfo<'_>) -> bool {
        if !matches!(cause, Cause::BootstrapOutage | Cause::FirstContactOutage) {
            return false;
        }

        let apis = Some(vec![ApiKey::API_VERSIONS, ApiKey::METADATA]);
        let (entries, _) = self
            .request_log
            .find(&Query { selector: Selector { apis, ..Selector::default() }, ..Query::default() });
        let mut own = entries.iter().filter(|entry| entry.client() == request.client).peekable();
        let began_elsewhere = own.peek().is_some_and(|first| first.node != request.node);
        cause == Cause::FirstContactOutage && began_elsewhere
            || own.any(|entry| entry.node != request.node && entry.api == ApiKey::METADATA)
    }
}
