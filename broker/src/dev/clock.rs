//! Advances a cluster's clock, and runs the time-dependent jobs without waiting for their timers.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::net::Ipv4Addr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;

use coordinator::dev::DevClock;
use coordinator::transaction::Survivors;
use metadata::authorizer::Requester;
use net::dev::links::Way;
use net::dev::process::Process;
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
use crate::tasks::{cleaner, retention};

/// How long a job waits for a log cleaning in progress, or for a follower to adopt its leader's log start
/// offset. The second wait needs a limit because the leader may be unreachable.
const JOB_TIMEOUT: Duration = Duration::from_secs(1);

/// The clock of a cluster whose brokers all run in one process.
#[derive(Default)]
pub struct ClusterClock {
    ages: Arc<Ages>,
    survivors: Arc<Survivors>,
    /// Whether the cluster has been reset to a snapshot.
    was_reset: AtomicBool,
    /// Maps each node id to the node's replica manager. With these direct references, a clock advance also
    /// reaches a node that is frozen or not ready.
    nodes: Mutex<BTreeMap<i32, Weak<ReplicaManager>>>,
}

impl ClusterClock {
    /// Connects a starting broker to this clock. Must be called before the broker has any replicas or groups.
    pub(crate) fn attach(&self, ctx: &Context) {
        ctx.replicas.ages.get_or_init(|| self.ages.clone());
        ctx.groups.set_dev_clock(self.ages.clone());
        ctx.transactions.set_dev_clock(self.ages.clone(), self.survivors.clone());
        ctx.shares.age_locks(self.ages.advanced_ms());
        if self.was_reset.load(Ordering::Relaxed) {
            ctx.replicas.rejected_batches.record_reset();
        }
        self.nodes.lock().insert(ctx.config.node_id, Arc::downgrade(&ctx.replicas));
    }

    /// Makes all existing data older by `by_ms`. Data that is created after the call returns is not affected.
    /// This blocks.
    pub fn advance(&self, by_ms: i64) {
        self.ages.advance(clock::now_ms(), by_ms);

        // Each log records its end offset, which separates the aged records from later ones.
        let nodes: Vec<_> = self.nodes.lock().values().filter_map(Weak::upgrade).collect();
        for replicas in nodes {
            replicas.all().iter().for_each(|partition| replicas.record_ages(partition));
        }

        // A timestamp from the same millisecond as the advance is treated as older too. Sleep past that
        // millisecond, so that data created after this call is not affected.
        std::thread::sleep(Duration::from_millis(1));
    }

    /// Sets whether a running producer loses its transactional id when a clock advance expires the id. This
    /// applies to past and future advances.
    pub fn expire_producers(&self, expires: bool) {
        self.ages.expire_producers(expires);
    }

    /// The number of advances, and their sum in ms.
    pub fn advanced(&self) -> (usize, i64) {
        (self.ages.advances().steps.len(), self.ages.advanced_ms())
    }

    /// Whether sessions are held, which means that members stay in their groups even after their timeouts
    /// expire.
    pub fn holds_sessions(&self) -> bool {
        self.ages.holds_sessions()
    }

    /// Sets whether members stay in their groups even after their timeouts expire. See
    /// [`Self::holds_sessions`].
    pub fn hold_sessions(&self, holds: bool) {
        self.ages.hold_sessions(holds);
    }

    /// The clock advances so far, in a form that can be stored with a snapshot of the cluster's files.
    pub fn saved(&self) -> SavedAges {
        self.ages.saved()
    }

    /// Restores the clock advances of a snapshot. All nodes must be stopped.
    pub fn restore(&self, saved: SavedAges) {
        self.nodes.lock().clear();
        self.survivors.reset();
        self.was_reset.store(true, Ordering::Relaxed);
        self.ages.restore(saved);
    }
}

/// A job that applies a clock advance. All brokers finish one job before any of them starts the next.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AgeJob {
    /// Waits up to this long for pending transaction markers to be written, and for group members to
    /// reconnect. This runs first because, if the skipped time had really passed, both would have finished
    /// before any timeout expired.
    Prepare(Duration),
    /// Expires the sessions of disconnected group members.
    Sessions,
    /// Expires the record acquisition locks of share groups.
    ShareLocks,
    /// Compacts the logs that are due for compaction.
    Compaction,
    /// Applies retention and expires producer ids on leader replicas.
    Retention,
    /// Aborts timed-out transactions, and deletes expired transactional ids.
    Transactions,
    /// Expires committed offsets. This runs after [`Self::Transactions`], because aborting a transaction
    /// discards its pending offset commits.
    Offsets,
    /// Applies retention on follower replicas, and removes the files that are scheduled for deletion.
    Files,
    /// Moves the expiry times of delegation tokens earlier. One broker does this for the whole cluster.
    Tokens,
}

/// The results of the jobs. Only leaders are counted, so the numbers do not depend on the replication factor.
#[derive(Debug, Default)]
pub struct AgeReport {
    /// Segments that retention has deleted.
    pub segments: usize,
    /// Partitions from which compaction has removed records.
    pub compacted: HashSet<(Uuid, i32)>,
    /// Producer ids that have expired, counted once per partition.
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
    /// For each coordinator shard, the milliseconds until the next timeout of a transaction or of a
    /// disconnected group member.
    pub timeouts_ms: Vec<i64>,
    /// Maps a topic id and partition index to the new log start offset, if retention has deleted segments
    /// there.
    log_starts: HashMap<(Uuid, i32), i64>,
}

type Report = Arc<Mutex<AgeReport>>;

impl BrokerService {
    /// Runs this broker's part of a job. Must be called on the broker's runtime. The job may wait
    /// indefinitely for a disk, a replica or the controller.
    pub async fn run_age_job(self: Arc<Self>, job: AgeJob, report: Arc<Mutex<AgeReport>>) {
        let ctx = self.ctx.clone();
        match job {
            AgeJob::Retention => blocking(move || age_led_logs(&ctx.replicas, &report)).await,
            AgeJob::Prepare(limit) => {
                // Give the runtime time to notice connections that were closed just before the call.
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

    /// The high watermark of this broker's replica, whether it is the leader or a follower.
    pub fn high_watermark(&self, (topic, index): (Uuid, i32)) -> Option<i64> {
        Some(self.ctx.replicas.by_id(topic, index).ok()?.high_watermark())
    }

    /// Rolls a replica's active segment and compacts its log. Returns the number of removed records, or the
    /// reason for a failure. Removed records are counted only on the leader.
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

            // Complete the delayed fetches of followers, so that they learn the current high watermark before
            // their own logs are compacted.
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

/// Applies retention and expires producer ids in one log. Returns the numbers of deleted segments and of
/// expired producer ids.
fn age_log(replicas: &ReplicaManager, partition: &Partition) -> (usize, usize) {
    // Update how old the log's records are considered to be. Another replica may have recorded a higher log
    // end offset at a clock advance, in which case that advance applies to more records.
    replicas.record_ages(partition);

    let files = partition.files.try_lock_for(JOB_TIMEOUT);
    // Wait for the partition's lock even if its directory is slow. Periodic retention can skip the partition
    // and try again later, but this job runs only once.
    let Ok(mut state) = partition.lock_unless_offline() else { return (0, 0) };
    let producers = state.without_activating().log.expire_producers(clock::now_ms());
    (retention::apply_locked(replicas, partition, files, state), producers)
}

/// Runs [`AgeJob::Retention`] on the logs that this broker leads.
fn age_led_logs(replicas: &ReplicaManager, report: &Report) {
    replicas.open_unopened(|| true);
    for partition in
        replicas.all().iter().filter(|p| p.lock_unless_offline().is_ok_and(|state| state.is_leader()))
    {
        let (segments, producers) = age_log(replicas, partition);
        report.lock().producers += producers;

        // If the log start offset has moved, complete the delayed fetches so that the followers learn it now.
        if segments > 0
            && let Ok(log_start) = partition.lock_unless_offline().map(|state| state.log.log_start_offset())
        {
            partition.waiters.complete_follower_fetches();
            let mut report = report.lock();
            report.segments += segments;
            report.log_starts.insert((partition.topic_id, partition.name.partition), log_start);
        }
    }
}

/// Waits until this broker's in-sync replicas have reached the log start offsets of their leaders.
///
/// Without this wait, a follower might not know yet that its last records are committed. Its retention
/// deletes only committed records, so the follower would keep records that the leader has deleted. They would
/// reappear if the follower became the leader.
async fn wait_for_log_starts(ctx: &Context, report: &Report) {
    let listener = ChangeListener::subscribe();
    let log_starts = report.lock().log_starts.clone();

    for ((topic, index), start) in log_starts {
        let Ok(partition) = ctx.replicas.by_id(topic, index) else { continue };
        loop {
            // Listen before checking, so that a change during the check is not missed.
            let changed = listener.coming();
            let is_done = partition.is_offline()
                || partition.lock_unless_stalled().is_some_and(|state| {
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
    for partition in
        replicas.all().iter().filter(|p| p.lock_unless_offline().is_ok_and(|state| !state.is_leader()))
    {
        age_log(replicas, partition);
    }
}

/// Moves the expiry times of delegation tokens earlier by the time that the clock has advanced.
///
/// A token does not record when it was last renewed, so its age cannot be derived from a timestamp. Instead,
/// this sends ExpireDelegationToken on behalf of each token's owner.
async fn age_tokens(ctx: &Context, report: &Report) {
    let (Some(ages), Some(tokens)) = (ctx.replicas.ages.get(), &ctx.tokens) else { return };
    let image = ctx.metadata.image();

    for token in image.tokens.values() {
        // Find by how much to shorten the token's lifetime: the clock advances since it was issued, minus
        // what earlier calls have already taken off.
        let (id, older_by) = (&token.token_id, ages.advances().older_by(token.issue_timestamp));
        let earlier_by = older_by.saturating_sub(ages.token_shortened_ms(id));
        let Some(owner) = Principal::parse(&token.owner).filter(|_| earlier_by > 0) else { continue };

        // Move both the token's expiry time and its maximum lifetime earlier, and use whichever comes first.
        // If that time has passed, a period of -1 expires the token immediately.
        let ends_ms = token.expiration_timestamp.saturating_sub(earlier_by);
        let left_ms =
            ends_ms.min(token.max_timestamp.saturating_sub(older_by)).saturating_sub(clock::now_ms());
        let request = ExpireDelegationTokenRequest::default()
            .with_hmac(tokens.settings().hmac(id).into())
            .with_expiry_time_period_ms(if left_ms > 0 { left_ms } else { -1 });
        let owner =
            Origin::Client(Requester { principal: Arc::new(owner), host: Ipv4Addr::LOCALHOST.into() });

        // Retry until the active controller responds, then wait until this broker's metadata has the change.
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
