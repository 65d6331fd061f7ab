//! The optional response fields for `minikafka cluster`: reserved space, damage, stray logs (logs on disk that the
//! metadata no longer assigns to this broker), the peers that this broker cannot reach, and its
//! certificates that are invalid or about to expire.
//!
//! The metadata does not reveal unreachable peers: a follower that cannot reach its leader stays in the ISR
//! of an idle partition, and a broker that has lost its ZooKeeper connection stays registered until its
//! session expires.

use std::collections::HashSet;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use net::tls::{Store, now_seconds};
use protocol::ErrorCode;
use protocol::diagnosis::{self, CertificateNotices, Depth, DirDetails, Peer};
use protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use protocol::messages::{BrokerId, DescribeLogDirsResponse, FetchRequest, TopicName};
use tokio::task::JoinSet;
use tokio::time::timeout;

use crate::cluster::peers::Peers;
use crate::config::certificates::certificates_by_listener;
use crate::context::Context;
use crate::metadata_cache::MetadataCache;
use crate::metadata_source::zookeeper::ZkMetadata;
use crate::replica::manager::ReplicaManager;

/// How long a peer has to respond. This must be shorter than the request timeout of `minikafka cluster`.
const TIMEOUT: Duration = Duration::from_secs(3);

pub(super) struct DiagnosisFields {
    replicas: Arc<ReplicaManager>,
    zookeeper: Option<ZkMetadata>,
    certificates: CertificateNotices,
    unreachable: Option<Pin<Box<dyn Future<Output = Vec<Peer>> + Send>>>,
}

impl DiagnosisFields {
    pub(super) fn new(ctx: &Context, depth: Depth) -> Self {
        let unreachable = (depth == Depth::Peers).then(|| Box::pin(unreachable_peers(ctx)) as _);
        let certificates = certificate_notices(ctx);
        Self { replicas: ctx.replicas.clone(), zookeeper: ctx.zk_metadata.clone(), certificates, unreachable }
    }

    pub(super) async fn write(self, response: &mut DescribeLogDirsResponse) {
        // In ZooKeeper mode, also report logs as stray (no longer assigned to this broker) if their topic was
        // deleted while this broker was down. Such logs keep their normal directory names, so only a lookup
        // in ZooKeeper can identify them. A topic whose znode exists but is damaged does not count as
        // deleted.
        let mut deleted = HashSet::new();
        if let Some(source) = self.zookeeper {
            let topics: HashSet<_> =
                self.replicas.unclaimed().into_iter().map(|log| log.name.topic).collect();
            let responds = !topics.is_empty() && source.responds().await;
            for topic in topics.into_iter().filter(|_| responds) {
                if source.is_deleted(&topic).await {
                    deleted.insert(topic);
                }
            }
        }

        add_details(&self.replicas, &deleted, response).await;
        self.certificates.write(response);
        if let Some(unreachable) = self.unreachable {
            diagnosis::write_unreachable(response, &unreachable.await);
        }
    }
}

fn certificate_notices(ctx: &Context) -> CertificateNotices {
    let now = now_seconds();
    let mut notices = CertificateNotices::default();
    for (listener, certificates) in
        certificates_by_listener(&ctx.config.stores, ctx.config.source_tls.as_ref())
    {
        for certificate in certificates {
            // Java and minikafka still trust a CA in the truststore after it has expired.
            let is_rejected = certificate.store == Store::Keystore && !certificate.lifetime.is_valid(now);
            let list = if is_rejected { &mut notices.invalid } else { &mut notices.expiring };
            list.extend(certificate.notice(now).map(|notice| format!("listener {listener}: {notice}")));
        }
    }
    notices
}

/// Adds the reserved space, the damage and the stray logs (those no longer assigned to this broker) to each online
/// directory's result. The `deleted` topics are removed from the result's topic list, and their non-empty
/// logs are listed as stray logs instead.
async fn add_details(
    replicas: &ReplicaManager,
    deleted: &HashSet<Arc<str>>,
    response: &mut DescribeLogDirsResponse,
) {
    let results = replicas.dirs().iter().zip(&mut response.results).enumerate();
    for (at, (dir, result)) in results.filter(|(_, (_, result))| result.error_code == 0) {
        // The user may have deleted a stray directory since it was found, so check that each still exists.
        let mut paths = replicas.stray_paths(at);
        if !paths.is_empty() {
            let existing = move || paths.into_iter().filter(|path| path.exists()).collect();
            paths = replicas.read_blocking(at, existing).await.unwrap_or_default();
        }

        let mut strays: Vec<String> =
            paths.iter().filter_map(|path| Some(path.file_name()?.to_str()?.to_owned())).collect();
        for topic in result.topics.extract_if(.., |topic| deleted.contains(topic.name.as_str())) {
            let logs = topic.partitions.iter().filter(|log| log.partition_size > 0);
            strays.extend(logs.map(|log| format!("{}-{}", topic.name.as_str(), log.partition_index)));
        }

        let reserved_bytes = dir.reserve.bytes_of(u64::try_from(result.total_bytes).unwrap_or(0));
        let damaged = replicas.damage_in(at).into_iter();
        let damaged =
            damaged.map(|(name, at)| format!("{name} at offsets {} to {}", at.start, at.end - 1)).collect();
        DirDetails { reserved_bytes, strays, damaged }.write(result);
    }
}

/// Returns a future that probes all peers concurrently, and lists those that are unreachable.
fn unreachable_peers(ctx: &Context) -> impl Future<Output = Vec<Peer>> + use<> {
    let peers = Arc::new(Peers::new(
        ctx.config.peer_identity(),
        "health",
        ctx.settings.clone(),
        ctx.metadata.clone(),
    ));
    let ids: Vec<i32> = MetadataCache::alive(&ctx.metadata.image()).map(|broker| broker.id).collect();
    let endpoints = ctx.metadata.inter_broker_endpoints(&ids);
    let (zookeeper, has_acls) = (ctx.zk_metadata.clone(), ctx.authorizer.is_some());

    async move {
        let mut probes = JoinSet::new();
        for id in ids.into_iter().filter(|id| *id != peers.node_id) {
            // If two brokers advertise the same address, a connection would succeed but reach only one of
            // them. Treat both as unreachable.
            let own = endpoints.iter().find(|endpoint| endpoint.node_id == id);
            let users = endpoints
                .iter()
                .filter(|other| own.is_some_and(|own| (&own.host, own.port) == (&other.host, other.port)));
            let (is_unique, peers) = (users.count() == 1, peers.clone());
            probes.spawn(async move {
                (
                    Peer::Broker(id),
                    is_unique && timeout(TIMEOUT, can_follow(&peers, id, has_acls)).await == Ok(true),
                )
            });
        }
        if let Some(zookeeper) = zookeeper {
            probes.spawn(async move { (Peer::ZooKeeper, zookeeper.responds().await) });
        }

        let results = probes.join_all().await.into_iter();
        results.filter(|(_, has_responded)| !has_responded).map(|(peer, _)| peer).collect()
    }
}

/// Whether this broker can authenticate to broker `id`, and is authorized to fetch from it as a follower.
async fn can_follow(peers: &Peers, id: i32, has_acls: bool) -> bool {
    // A new connection is ready only after the broker has responded to ApiVersions.
    let Ok(peer) = peers.acquire(id).await else { return false };
    if !has_acls {
        return true;
    }

    // Probe the ACLs with an invalid topic name. The fetch returns no data, and its error shows whether it
    // was authorized.
    let topic = FetchTopic::default()
        .with_topic(TopicName("health check".into()))
        .with_partitions(vec![FetchPartition::default()]);
    let request = FetchRequest::default().with_replica_id(BrokerId(peers.node_id)).with_topics(vec![topic]);
    let Ok((_, response)) = peer.connection.request(4..=12, |_| request).await else { return false };
    let mut results = response.responses.iter().flat_map(|topic| &topic.partitions);
    results.all(|result| ErrorCode(result.error_code) != ErrorCode::TOPIC_AUTHORIZATION_FAILED)
}
