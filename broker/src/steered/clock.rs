//! Advances the time of a cluster, and runs the jobs that depend on it without waiting for their timers.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::net::Ipv4Addr;
use std::sync::{Arc, Weak};
use std::time::Duration;

use coordinator::dev::DevClock;
use coordinator::transaction::Survivors;
use metadata::authorizer::Requester;
use net::links::Way;
use net::process::Process;
use parking_lot::Mutex;
use protocol::messages::ExpireDelegationTokenRequest;
use protocol::{ErrorCode, Principal};
use tokio_util::sync::CancellationToken;
use uuid::Uuid;

use super::reads::ChangeListener;
use crate::blocking::blocking;
use crate::clock;
use crate::clock::advances::{Ages, SavedAges};
use crate::cluster::controller_channel::{Origin, send};
use crate::context::Context;
use crate::replica::manager::ReplicaManager;
use crate::replica::partition::Partition;
use crate::server::BrokerService;
use crate::tasks::{cleaner, maintenance};

/// How long a broker waits for the log starts of its leaders, which it may not reach, and for a cleaning that is under way.
const JOB_TIMEOUT: Duration = Duration::from_secs(1);

/// The time of a cluster whose brokers share a process.
#[derive(Default)]
pub struct ClusterClock {
    ages: Arc<Ages>,
    survivors: Arc<Survivors>,
    /// The replicas of each node, also while it is frozen or not ready.
    nodes: Mutex<BTreeMap<i32, Weak<ReplicaManager>>>,
}

impl ClusterClock {
    /// A broker starts. It has no replica and no group yet.
    pub(crate) fn attach(&self, ctx: &Context) {
        ctx.replicas.ages.get_or_init(|| self.ages.clone());
        ctx.groups.set_dev_clock(self.ages.clone());
        ctx.transactions.set_dev_clock(self.ages.clone(), self.survivors.clone());
        ctx.shares.age_locks(self.ages.advanced_ms());
        self.nodes.lock().insert(ctx.config.node_id, Arc::downgrade(&ctx.replicas));
    }

    /// Makes all that exists older. What is made after the return is new. This blocks.
    pub fn advance(&self, by_ms: i64) {
        self.ages.advance(clock::now_ms(), by_ms);
        let nodes: Vec<_> = self.nodes.lock().values().filter_map(Weak::upgrade).collect();
        for replicas in nodes {
            replicas.all().iter().for_each(|partition| replicas.note_ages(partition));
        }
        // All that has the millisecond of the advance counts as made before it.
        std::thread::sleep(Duration::from_millis(1));
    }

    /// Sets whether running producers lose the transactional ids that advances have expired, or will expire.
    pub fn expire_producers(&self, expires: bool) {
        self.ages.expire_producers(expires);
    }

    /// The number of advances, and their sum in ms.
    pub fn advanced(&self) -> (usize, i64) {
        (self.ages.advances().0.len(), self.ages.advanced_ms())
    }

    /// Whether members stay in their groups however late they are.
    pub fn holds_sessions(&self) -> bool {
        self.ages.holds_sessions()
    }

    /// Holds the sessions of members, or lets them run.
    pub fn hold_sessions(&self, holds: bool) {
        self.ages.hold_sessions(holds);
    }

    /// The ages, to be kept with a copy of the files.
    pub fn saved(&self) -> SavedAges {
        self.ages.saved()
    }

    /// Goes back to these ages. All nodes are down.
    pub fn restore(&self, saved: SavedAges) {
        self.nodes.lock().clear();
        self.survivors.reset();
        self.ages.restore(saved);
    }
}

/// Work after an advance. All brokers finish one job before any begins the next.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AgeJob {
    /// Waits up to this long for what would happen first: transaction markers are written, and group members reconnect.
    Prepare(Duration),
    /// Group members without a connection time out.
    Sessions,
    /// The locks of share group members on their records expire.
    ShareLocks,
    /// Logs that are due are compacted.
    Compaction,
    /// Leaders delete segments and forget producers.
    Retention,
    /// Late transactions are aborted, and unused ids are deleted.
    Transactions,
    /// Offsets expire. The aborts have ended those that were pending.
    Offsets,
    /// Followers delete segments, and deleted files go.
    Files,
    /// Delegation tokens end earlier. One broker does this for all.
    Tokens,
}

/// What the jobs have done. Only leaders count, so the numbers do not depend on the number of replicas.
#[derive(Debug, Default)]
pub struct AgeReport {
    /// Segments that retention has deleted.
    pub segments: usize,
    /// Partitions from which compaction has removed records.
    pub compacted: HashSet<(Uuid, i32)>,
    /// Producers that were forgotten, once for each of their partitions.
    pub producers: usize,
    /// Transactions that were aborted.
    pub transactions: usize,
    /// Transactional ids that were deleted.
    pub transactional_ids: usize,
    /// Committed offsets that were deleted.
    pub offsets: usize,
    /// Groups that were deleted.
    pub groups: usize,
    /// Delegation tokens that were removed.
    pub tokens: usize,
    /// For each shard, the time until its next transaction or absent member times out.
    pub timeouts_ms: Vec<i64>,
    /// The log starts that leaders have raised.
    log_starts: HashMap<(Uuid, i32), i64>,
}

type Report = Arc<Mutex<AgeReport>>;

impl BrokerService {
    /// Does this broker's part of a job, on its runtime. It waits as long as a disk, a replica or the controller takes.
    pub async fn run_age_job(self: Arc<Self>, job: AgeJob, report: Arc<Mutex<AgeReport>>) {
        let ctx = self.ctx.clone();
        match job {
            AgeJob::Retention => blocking(move || age_led_logs(&ctx.replicas, &report)).await,
            AgeJob::Prepare(limit) => {
                // Lets the runtime notice connections that were closed just before the call.
                tokio::time::sleep(Duration::from_millis(1)).await;
                let reconnected = ctx.groups.members_reconnected();
                let ended = ctx.transactions.markers_written();
                let _ = tokio::time::timeout(limit, async { tokio::join!(reconnected, ended) }).await;
            }
            AgeJob::Sessions => age_sessions(&ctx, &report).await,
            AgeJob::ShareLocks => {
                ctx.shares.age_locks(ctx.replicas.ages.get().map_or(0, |ages| ages.advanced_ms()))
            }
            AgeJob::Transactions => age_transactions(&ctx, &report).await,
            AgeJob::Offsets => {
                let count = |groups, offsets| {
                    let mut report = report.lock();
                    report.groups += groups;
                    report.offsets += offsets;
                };
                ctx.groups.expire_offsets(count).await;
            }
            AgeJob::Compaction => {
                let compacted = cancellable(move |cancel| cleaner::clean_due(ctx, cancel)).await;
                report.lock().compacted.extend(compacted);
            }
            AgeJob::Files => {
                let _ = tokio::time::timeout(JOB_TIMEOUT, wait_for_log_starts(&ctx, &report)).await;
                blocking(move || age_followed_logs(&ctx.replicas)).await;
                self.ctx.replicas.remove_now().await;
            }
            AgeJob::Tokens => age_tokens(&ctx, &report).await,
        }
    }

    /// The high watermark of a replica, whether it leads or follows.
    pub fn high_watermark(&self, (topic, index): (Uuid, i32)) -> Option<i64> {
        Some(self.ctx.replicas.by_id(topic, index).ok()?.high_watermark())
    }

    /// Rolls and compacts a replica. Returns the number of records that a leader has removed, or the reason for a failure.
    pub async fn compact(self: Arc<Self>, (topic, index): (Uuid, i32)) -> Result<u64, &'static str> {
        const UNAVAILABLE: &str = "its log is offline, damaged or being moved; see the cluster's log";
        let ctx = self.ctx.clone();
        if !ctx.settings().log_cleaner_enable {
            return Err("log.cleaner.enable is false");
        }
        let compact = move |cancel| {
            ctx.replicas.open_unopened(|| true);
            let partition = ctx.replicas.by_id(topic, index).map_err(|_| UNAVAILABLE)?;
            if !partition.settings().log.cleanup_compact {
                return Err("the topic's cleanup.policy does not include compact");
            }
            partition.waiters.complete_follower_fetches();
            cleaner::roll_and_clean(ctx, cancel, &partition).ok_or(UNAVAILABLE)
        };
        cancellable(compact).await
    }
}

/// Runs blocking work with a token that is cancelled when the caller stops waiting.
async fn cancellable<T: Send + 'static>(work: impl FnOnce(CancellationToken) -> T + Send + 'static) -> T {
    let cancel = CancellationToken::new();
    let _guard = cancel.clone().drop_guard();
    blocking(move || work(cancel)).await
}

async fn age_sessions(ctx: &Context, report: &Report) {
    let is_cut_off = Process::current().is_some_and(|process| process.place().is_cut(Way::Clients));
    ctx.groups.age_sessions(is_cut_off, |next_ms| report.lock().timeouts_ms.push(next_ms)).await;
}

async fn age_transactions(ctx: &Context, report: &Report) {
    for ([aborted, deleted], next_ms) in ctx.transactions.end_aged().await {
        let mut report = report.lock();
        report.transactions += aborted.len();
        report.transactional_ids += deleted.len();
        report.timeouts_ms.extend(next_ms);
    }
}

/// Returns the numbers of deleted segments and of forgotten producers.
fn age_log(replicas: &ReplicaManager, partition: &Partition) -> (usize, usize) {
    // Another replica may have noted more.
    replicas.note_ages(partition);
    let files = partition.files.try_lock_for(JOB_TIMEOUT);
    // The timers leave out a directory that is slow. This work has no later turn, so it waits.
    let Ok(mut state) = partition.enter() else { return (0, 0) };
    let producers = state.without_activating().log.expire_producers(clock::now_ms());
    (maintenance::apply_retention_locked(replicas, partition, files, state), producers)
}

fn age_led_logs(replicas: &ReplicaManager, report: &Report) {
    replicas.open_unopened(|| true);
    for partition in replicas.all().iter().filter(|p| p.enter().is_ok_and(|state| state.is_leader())) {
        let (segments, producers) = age_log(replicas, partition);
        report.lock().producers += producers;
        if segments > 0
            && let Ok(log_start) = partition.enter().map(|state| state.log.log_start_offset())
        {
            partition.waiters.complete_follower_fetches();
            let mut report = report.lock();
            report.segments += segments;
            report.log_starts.insert((partition.topic_id, partition.name.partition), log_start);
        }
    }
}

/// A follower may not know yet that its last records are committed. It would keep them, and show them if it leads next.
async fn wait_for_log_starts(ctx: &Context, report: &Report) {
    let listener = ChangeListener::subscribe();
    let log_starts = report.lock().log_starts.clone();
    for ((topic, index), start) in log_starts {
        let Ok(partition) = ctx.replicas.by_id(topic, index) else { continue };
        loop {
            let changed = listener.coming();
            let is_done = partition.is_offline()
                || partition.try_enter().is_some_and(|state| {
                    !state.isr.contains(&ctx.config.node_id) || state.log.log_start_offset() >= start
                });
            if is_done {
                break;
            }
            changed.await;
        }
    }
}

fn age_followed_logs(replicas: &ReplicaManager) {
    for partition in replicas.all().iter().filter(|p| p.enter().is_ok_and(|state| !state.is_leader())) {
        age_log(replicas, partition);
    }
}

/// A token does not say when it was last renewed, so its end moves in the metadata, as if its owner had asked for that.
async fn age_tokens(ctx: &Context, report: &Report) {
    let (Some(ages), Some(tokens)) = (ctx.replicas.ages.get(), &ctx.tokens) else { return };
    let image = ctx.metadata.image();
    for token in image.tokens.values() {
        let (id, older_by) = (&token.token_id, ages.advances().older_by(token.issue_timestamp));
        let earlier_by = older_by.saturating_sub(ages.token_shortened_ms(id));
        let Some(owner) = Principal::parse(&token.owner).filter(|_| earlier_by > 0) else { continue };
        let ends_ms = token.expiration_timestamp.saturating_sub(earlier_by);
        let left_ms =
            ends_ms.min(token.max_timestamp.saturating_sub(older_by)).saturating_sub(clock::now_ms());
        let request = ExpireDelegationTokenRequest::default()
            .with_hmac(tokens.settings().hmac(id).into())
            .with_expiry_time_period_ms(if left_ms > 0 { left_ms } else { -1 });
        let owner =
            Origin::Client(Requester { principal: Arc::new(owner), host: Ipv4Addr::LOCALHOST.into() });
        loop {
            if let Ok((response, offset)) = send(&*ctx.controller, owner.clone(), 2, "clock", &request).await
                && !matches!(
                    ErrorCode(response.error_code),
                    ErrorCode::NOT_CONTROLLER | ErrorCode::REQUEST_TIMED_OUT
                )
            {
                ages.token_shortened(id, older_by);
                report.lock().tokens += usize::from(response.error_code == 0 && left_ms <= 0);
                ctx.metadata.wait_for(offset).await;
                break;
            }
            tokio::time::sleep(JOB_TIMEOUT / 10).await;
        }
    }
}
