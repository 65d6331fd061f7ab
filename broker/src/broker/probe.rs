//! A broker's status for monitoring: its startup progress, its readiness for clients, and its metrics.
//!
//! A probe outlives its broker, and does not keep any part of the broker alive. It computes every value on
//! request.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU8, Ordering};
use std::sync::{Arc, OnceLock, Weak};

use coordinator::group::SelectedOffsets;
use metadata::MetadataImage;
use protocol::versions::ApiKey;

use crate::clock;
use crate::context::Context;
use crate::metrics::{
    ApiSnapshot, CleaningCounts, ClientCounts, ConnectionCounts, FlowCounts, Metrics, RackBytes,
    ShareSnapshot, TransactionSnapshot,
};
use crate::replica::manager::DirState;
use crate::replica::partition::Partition;
use crate::server::request_metrics;

/// A stage in the lifecycle of a broker.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[repr(u8)]
pub enum Stage {
    /// The startup has not begun.
    Starting,
    /// The broker is opening its logs, and recovering them after an unclean shutdown.
    LoadingLogs,
    /// The broker is registering with the controller.
    Registering,
    /// The broker is applying the metadata log up to the record of its own registration.
    CatchingUp,
    /// The broker is waiting for the controller to unfence it.
    Unfencing,
    /// The broker is serving clients.
    Running,
    /// The broker is shutting down.
    Stopping,
}

/// An open transaction counts as late once its producer has written nothing to the partition for
/// `transaction.max.timeout.ms` plus this time.
const LATE_TRANSACTION_MS: i64 = 5 * 60 * 1_000;

const STAGES: [Stage; 7] = [
    Stage::Starting,
    Stage::LoadingLogs,
    Stage::Registering,
    Stage::CatchingUp,
    Stage::Unfencing,
    Stage::Running,
    Stage::Stopping,
];

/// Observes one broker. A probe exists before its broker starts, and remains usable after it stops.
pub struct Probe {
    stage: AtomicU8,
    ctx: OnceLock<Weak<Context>>,
    metrics: Arc<Metrics>,
}

/// A snapshot of a broker's metrics.
#[derive(Clone, Debug, Default)]
pub struct Snapshot {
    /// The replicas on this node, sorted by topic and partition.
    pub partitions: Vec<PartitionSnapshot>,
    /// The traffic of the replicas on this node, by topic.
    pub topics: BTreeMap<Arc<str>, FlowCounts>,
    /// The total traffic, including that of replicas that have been removed from this node.
    pub traffic: FlowCounts,
    /// The bytes that were sent to followers and consumers, by their racks.
    pub racks: Vec<RackBytes>,
    /// The number of partitions that this broker leads and that are being reassigned.
    pub reassigning: usize,
    /// The log directories.
    pub dirs: Vec<DirSnapshot>,
    /// The log cleaner's counters.
    pub cleaning: CleaningCounts,
    /// The number of fetch sessions, and the number of partitions in them.
    pub fetch_sessions: (usize, usize),
    /// Fetch sessions that were evicted for new ones.
    pub fetch_session_evictions: u64,
    /// The number of fetch sessions that were not created because the cache was full.
    pub fetch_session_rejections: u64,
    /// Maps a group type and a group state to the number of such groups. Groups in a partition of
    /// `__consumer_offsets` that is still being loaded are not counted.
    pub groups: BTreeMap<(&'static str, &'static str), u64>,
    /// The metrics of transactions.
    pub transactions: TransactionSnapshot,
    /// The metrics of share groups.
    pub shares: ShareSnapshot,
    /// The number of Produce requests that are waiting for replication.
    pub waiting_produces: u64,
    /// The number of Fetch requests that are waiting for records.
    pub waiting_fetches: u64,
    /// The request memory budget: the bytes in use, and the limit.
    pub request_memory: (usize, usize),
    /// The last metadata offset that was applied.
    pub applied_offset: i64,
    /// The timestamp of the last applied metadata record, in ms since 1970.
    pub applied_timestamp_ms: i64,
}

/// One replica.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PartitionSnapshot {
    /// The topic.
    pub topic: Arc<str>,
    /// The partition.
    pub partition: i32,
    /// Whether this node is the leader.
    pub is_leader: bool,
    /// Whether the replica's log directory has failed.
    pub is_offline: bool,
    /// Whether the log has damaged records.
    pub is_damaged: bool,
    /// The size of the ISR.
    pub in_sync: usize,
    /// The number of replicas.
    pub replicas: usize,
    /// `min.insync.replicas`, but not more than the number of replicas.
    pub min_in_sync: usize,
    /// The log start offset.
    pub log_start: i64,
    /// The high watermark.
    pub high_watermark: i64,
    /// The log end offset.
    pub log_end: i64,
    /// For a follower, how many committed records it was missing at its last fetch.
    pub lag: i64,
    /// The size of the `.log` files, in bytes.
    pub bytes: u64,
    /// The number of segments.
    pub segments: usize,
    /// The number of known producers.
    pub producers: usize,
    /// When the producer with the oldest open transaction last wrote, in ms since 1970.
    pub oldest_transaction_ms: Option<i64>,
}

/// One log directory.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DirSnapshot {
    /// The absolute path.
    pub path: String,
    /// Whether the directory has failed.
    pub is_offline: bool,
    /// Whether its free space is below `log.dir.reserved.space`.
    pub is_below_reserve: bool,
}

impl Stage {
    /// A description of the stage.
    pub fn name(self) -> &'static str {
        match self {
            Stage::Starting => "starting",
            Stage::LoadingLogs => "loading logs",
            Stage::Registering => "registering",
            Stage::CatchingUp => "catching up with the metadata",
            Stage::Unfencing => "waiting to be unfenced",
            Stage::Running => "running",
            Stage::Stopping => "stopping",
        }
    }

    /// The value of Kafka's `BrokerState` that corresponds to this stage.
    pub fn code(self) -> u8 {
        match self {
            Stage::Starting | Stage::LoadingLogs | Stage::Registering => 1,
            Stage::CatchingUp | Stage::Unfencing => 2,
            Stage::Running => 3,
            Stage::Stopping => 7,
        }
    }
}

impl Probe {
    /// Creates a probe for a broker that is about to start. `is_scraped` says whether anything will read its
    /// metrics.
    pub fn new(is_scraped: bool) -> Arc<Self> {
        Arc::new(Self {
            stage: AtomicU8::new(0),
            ctx: OnceLock::new(),
            metrics: Arc::new(Metrics::new(is_scraped || request_metrics::is_logged())),
        })
    }

    pub(crate) fn metrics(&self) -> &Arc<Metrics> {
        &self.metrics
    }

    pub(crate) fn enter(&self, stage: Stage) {
        self.stage.store(stage as u8, Ordering::Release);
    }

    pub(crate) fn attach(&self, ctx: &Arc<Context>) {
        // A probe belongs to one broker, so the context is not set yet.
        let _ = self.ctx.set(Arc::downgrade(ctx));
        self.enter(Stage::CatchingUp);
    }

    fn ctx(&self) -> Option<Arc<Context>> {
        self.ctx.get()?.upgrade()
    }

    /// The current stage of the broker.
    pub fn stage(&self) -> Stage {
        STAGES[usize::from(self.stage.load(Ordering::Acquire))]
    }

    /// Waits until the metadata up to `offset` is applied. Returns at once if there is no broker.
    pub async fn wait_for_metadata(&self, offset: i64) {
        if let Some(ctx) = self.ctx() {
            ctx.metadata.wait_for(offset).await;
        }
    }

    /// The reasons why the broker is not ready for clients, or an empty list. Metadata lag is checked
    /// separately, with [`Probe::wait_for_metadata`].
    ///
    /// Once the broker is running, it stays ready even if it cannot reach the controllers. Otherwise, an
    /// outage of the controllers would take all brokers out of service at once.
    pub fn unready(&self) -> Vec<String> {
        let stage = self.stage();
        let mut reasons = Vec::new();
        if stage != Stage::Running {
            reasons.push(format!("the broker is {}", stage.name()));
        }

        // Check that the registration in the metadata is the one that this process made.
        let Some(ctx) = self.ctx() else { return reasons };
        let image = ctx.metadata.image();
        match image.cluster.broker(ctx.config.node_id) {
            None => reasons.push("the broker is not registered".to_owned()),
            Some(broker) if broker.epoch != ctx.lifecycle.epoch() => {
                reasons.push("another process is registered as this broker".to_owned());
            }
            Some(_) => {}
        }

        // Every replica that is assigned to this broker must be loaded.
        let loaded = ctx.replicas.count();
        let assigned = image.topics.counts().of(ctx.config.node_id).replicas;
        match ctx.replicas.unavailable() {
            0 if loaded < assigned => reasons.push(format!("{loaded} of {assigned} replicas are loaded")),
            0 => {}
            missing => reasons.push(format!("{missing} replicas could not be opened")),
        }

        for (at, dir) in ctx.replicas.dirs().iter().enumerate() {
            let path = dir.absolute_path();
            if dir.is_offline() {
                reasons.push(format!("log directory {path} is offline"));
            } else if ctx.replicas.is_unresponsive(at) {
                reasons.push(format!("log directory {path} does not respond"));
            }
        }
        reasons
    }

    /// The number of this broker's replicas that are not in the ISR. Partitions without a leader are not
    /// counted. Neither are replicas that a reassignment is adding, because the partition does not depend on
    /// them yet.
    pub fn replicas_out_of_sync(&self) -> usize {
        let Some(ctx) = self.ctx() else { return 0 };
        let (image, id) = (ctx.metadata.image(), ctx.config.node_id);

        let partitions = image.topics.iter().flat_map(|topic| topic.partitions.values());
        partitions
            .filter(|p| p.replicas.contains(&id) && !p.adding_replicas.contains(&id))
            .filter(|p| p.leader >= 0 && !p.isr.contains(&id))
            .count()
    }

    /// The broker's metadata. `None` if there is no broker.
    pub fn image(&self) -> Option<MetadataImage> {
        self.ctx().map(|ctx| MetadataImage::clone(&ctx.metadata.image()))
    }

    /// The request metrics of each API.
    pub fn apis(&self) -> Vec<ApiSnapshot> {
        self.metrics.apis()
    }

    /// The number of error responses, as tuples of API key, error code and count.
    pub fn errors(&self) -> Vec<(i16, i16, u64)> {
        self.metrics.errors()
    }

    /// The connection counts of each listener.
    pub fn connections(&self) -> Vec<ConnectionCounts> {
        self.metrics.connections()
    }

    /// At most `limit` committed offsets of the groups that this broker coordinates.
    pub fn committed_offsets(&self, limit: usize) -> SelectedOffsets {
        self.ctx().map(|ctx| ctx.groups.committed_offsets(limit)).unwrap_or_default()
    }

    /// The traffic of each user and client id.
    pub fn clients(&self) -> Vec<ClientCounts> {
        self.metrics.clients.counts(net::monotonic_ms())
    }

    /// The metrics of the replicas, log directories, fetch sessions and coordinators. `None` until the broker
    /// has registered, and after it has stopped. Briefly locks every replica.
    pub fn snapshot(&self) -> Option<Snapshot> {
        let ctx = self.ctx()?;

        // The total starts with the traffic of removed replicas and of requests for partitions that are not
        // on this node. The loop adds the traffic of the current replicas.
        let mut snapshot = Snapshot { traffic: ctx.replicas.elsewhere.counts(), ..Snapshot::default() };
        for partition in ctx.replicas.all() {
            let counts = partition.traffic.counts();
            snapshot.traffic.add(&counts);
            snapshot.topics.entry(partition.name.topic.clone()).or_default().add(&counts);
            snapshot.partitions.extend(PartitionSnapshot::of(&partition));
        }

        snapshot.partitions.sort_unstable_by(|a, b| (&a.topic, a.partition).cmp(&(&b.topic, b.partition)));
        snapshot.dirs = ctx.replicas.dirs().iter().map(DirSnapshot::of).collect();
        snapshot.dirs.extend(ctx.replicas.unreadable_dirs.iter().cloned().map(DirSnapshot::unreadable));

        snapshot.fetch_sessions = ctx.sessions.size();
        snapshot.fetch_session_evictions = ctx.sessions.evictions();
        snapshot.fetch_session_rejections = ctx.sessions.rejections();
        snapshot.groups = ctx.groups.counts();
        snapshot.transactions = transactions(&ctx, &snapshot.partitions);
        snapshot.shares = ctx.shares.snapshot();
        snapshot.waiting_produces = self.metrics.waiting(ApiKey::PRODUCE);
        snapshot.waiting_fetches = self.metrics.waiting(ApiKey::FETCH);
        snapshot.request_memory = (ctx.config.memory.used(), ctx.config.memory.limit());
        snapshot.cleaning = self.metrics.cleaning.counts();

        let image = ctx.metadata.image();
        snapshot.racks = self.metrics.racks.counts(ctx.config.rack.as_deref(), &image);
        snapshot.reassigning = image.topics.counts().of(ctx.config.node_id).reassigning;
        snapshot.applied_offset = image.provenance.last_offset;
        snapshot.applied_timestamp_ms = image.provenance.last_timestamp_ms;
        Some(snapshot)
    }
}

fn transactions(ctx: &Context, partitions: &[PartitionSnapshot]) -> TransactionSnapshot {
    let limit_ms = i64::from(ctx.transactions.max_timeout_ms()) + LATE_TRANSACTION_MS;
    let late_before_ms = clock::now_ms() - limit_ms;
    let is_late = |p: &&PartitionSnapshot| {
        p.is_leader && p.oldest_transaction_ms.is_some_and(|at| at > 0 && at < late_before_ms)
    };
    TransactionSnapshot {
        producers: partitions.iter().map(|partition| partition.producers).sum(),
        late: partitions.iter().filter(is_late).count(),
        backlog: ctx.metrics.marker_backlog.counts(),
        verifications: ctx.verifier.verifications.counts(),
    }
}

impl PartitionSnapshot {
    /// Returns `None` while the partition's log directory is stalled.
    fn of(partition: &Partition) -> Option<Self> {
        let state = partition.lock_unless_stalled()?;
        Some(Self {
            topic: partition.name.topic.clone(),
            partition: partition.name.partition,
            is_leader: state.is_leader(),
            is_offline: partition.is_offline(),
            is_damaged: state.damaged_offsets().next().is_some(),
            in_sync: state.isr.len(),
            replicas: state.replicas.len(),
            min_in_sync: state.min_isr(),
            log_start: state.log.log_start_offset(),
            high_watermark: partition.high_watermark(),
            log_end: state.log.log_end_offset(),
            lag: partition.lag(&state),
            bytes: state.log.size(),
            segments: state.log.segment_count(),
            producers: state.log.producers().len(),
            oldest_transaction_ms: state.log.producers().oldest_txn_timestamp(),
        })
    }
}

impl DirSnapshot {
    fn unreadable(path: String) -> Self {
        Self { path, is_offline: true, is_below_reserve: false }
    }

    fn of(dir: &DirState) -> Self {
        Self {
            path: dir.absolute_path(),
            is_offline: dir.is_offline(),
            is_below_reserve: dir.reserve.is_reached(),
        }
    }
}
