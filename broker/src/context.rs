//! The shared state of a broker's API handlers.

use std::sync::Arc;

use arc_swap::ArcSwap;
use coordinator::group::GroupCoordinator;
use coordinator::share::ShareCoordinator;
use coordinator::transaction::TransactionCoordinator;
use metadata::MetadataImage;
use metadata::authorizer::{Access, NodeAuthorizer, Requester};
use metadata::tokens::TokenLogins;
use protocol::versions::Listener;

use crate::cluster::auto_topics::AutoTopics;
use crate::cluster::controller_channel::ControllerChannel;
use crate::cluster::lifecycle::Lifecycle;
use crate::cluster::producer_ids::ProducerIds;
use crate::config::{BrokerConfig, BrokerSettings, SettingsSource};
use crate::connection_state::ConnectionState;
use crate::fetch_session::FetchSessions;
use crate::internal_topic::load::Loader;
use crate::limits::client_quotas::ClientQuotas;
use crate::limits::decompression::DecompressionSlots;
use crate::limits::heavy_requests::Heavy;
use crate::limits::memory::MemoryShares;
use crate::limits::startup_gate::Gate;
use crate::metadata_cache::MetadataCache;
use crate::metadata_source::zookeeper::ZkMetadata;
use crate::metrics::Metrics;
use crate::replica::awaited_commits::AwaitedCommits;
use crate::replica::manager::ReplicaManager;
use crate::replica::quota::Throttles;
use crate::share::SharePartitions;
use crate::verification::TransactionVerifier;

/// The components of a running broker.
pub(crate) struct Context {
    /// The configuration that the node was started with.
    pub(crate) config: BrokerConfig,
    /// The broker's current configuration: the static properties, overridden by the dynamic ones.
    pub(crate) settings: Arc<ArcSwap<BrokerSettings>>,
    pub(crate) settings_source: Arc<SettingsSource>,
    /// `None` if authorization is disabled, in which case every request is allowed.
    pub(crate) authorizer: Option<NodeAuthorizer>,
    /// Authenticates clients that use delegation tokens. `None` if delegation tokens are disabled.
    pub(crate) tokens: Option<TokenLogins>,
    pub(crate) client_quotas: ClientQuotas,
    /// The limits on connections and on request memory.
    pub(crate) bounds: Arc<net::Bounds>,
    /// Runs expensive requests, a few at a time.
    pub(crate) heavy: Heavy,
    /// Runs Produce requests that are expensive to decompress, a few at a time.
    pub(crate) decompressors: Heavy,
    pub(crate) decompressions: DecompressionSlots,
    /// How the node's memory is divided among its uses, including any overrides from the properties file.
    pub(crate) memory_shares: MemoryShares,
    /// Runs cheap message format conversions for old clients. It is used only while all slots of
    /// `decompressors` are taken.
    pub(crate) converters: Heavy,
    pub(crate) metadata: Arc<MetadataCache>,
    /// The state from LeaderAndIsr, UpdateMetadata and ZooKeeper. `None` in KRaft mode.
    pub(crate) zk_metadata: Option<ZkMetadata>,
    /// Whether the listeners are those of a KRaft broker or of a ZooKeeper broker. This determines the APIs
    /// and versions that they serve.
    pub(crate) listeners: Listener,
    /// Delays client requests until the broker is ready.
    pub(crate) gate: Gate,
    pub(crate) replicas: Arc<ReplicaManager>,
    pub(crate) sessions: FetchSessions,
    pub(crate) awaited_commits: AwaitedCommits,
    pub(crate) groups: Arc<GroupCoordinator>,
    pub(crate) transactions: Arc<TransactionCoordinator>,
    pub(crate) share_states: Arc<ShareCoordinator>,
    pub(crate) shares: Arc<SharePartitions>,
    pub(crate) loader: Loader,
    pub(crate) controller: Arc<dyn ControllerChannel>,
    pub(crate) producer_ids: Arc<ProducerIds>,
    pub(crate) auto_topics: Arc<AutoTopics>,
    pub(crate) lifecycle: Arc<Lifecycle>,
    pub(crate) metrics: Arc<Metrics>,
    pub(crate) throttles: Throttles,
    pub(crate) verifier: Arc<TransactionVerifier>,
}

impl Context {
    /// The broker's current configuration.
    pub(crate) fn settings(&self) -> Arc<BrokerSettings> {
        self.settings.load_full()
    }

    /// The metadata to use for authentication and authorization.
    ///
    /// In ZooKeeper mode, the controller must be authenticated and authorized before it can send the first
    /// UpdateMetadata request. Until that request arrives, this returns the credentials and ACLs that the
    /// broker has read from ZooKeeper itself.
    pub(crate) fn security_image(&self) -> Arc<MetadataImage> {
        let image = self.metadata.image();
        let has_no_metadata = image.provenance.last_offset < 0;
        let observed = self.zk_metadata.as_ref().filter(|_| has_no_metadata).and_then(ZkMetadata::observed);
        observed.map_or(image, Arc::new)
    }

    /// The permissions of a connection's client, for a request of this API. In-process requests, which are
    /// the only ones without a listener name, are not restricted.
    pub(crate) fn access(&self, connection: &ConnectionState, api_key: i16) -> Access {
        if connection.listener.is_empty() {
            return Access::unlimited(api_key);
        }
        let authorizer = self.authorizer.as_ref().map(|authorizer| authorizer.at(&self.security_image()));
        let requester = Requester { principal: connection.principal.clone(), host: connection.peer.ip() };
        Access::new(authorizer, requester, api_key)
    }

    /// Re-evaluates a client's permissions after its request has been parked for a while. Returns `None` if
    /// no ACL has changed in the meantime.
    pub(crate) fn changed_access(&self, before: &Access) -> Option<Access> {
        before.under(self.authorizer.as_ref()?.at(&self.security_image()))
    }
}
