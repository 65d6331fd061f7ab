//! The simulated clock, which ages existing data and can suspend the timeouts of group members.
//!
//! Heartbeats and timestamps are unaffected, because clients keep their own clocks. Ages are kept in memory,
//! and are lost when the process exits unless they were saved in a snapshot.
//!
//! One timeout can start another: a group's offsets begin to age once its last member has timed out, and a
//! transactional id begins to age once its transaction is aborted. An advance therefore moves in steps, and
//! pauses wherever a session or a transaction times out.

mod compact;

use std::sync::Arc;
use std::time::Duration;

use broker::{AgeJob, AgeReport, ClusterClock};
use futures_util::future::join_all;
use hyper::Method;
use metadata::MetadataImage;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use tokio::task::spawn_blocking;
use tokio::time::{Instant, timeout_at};
use tokio_util::task::AbortOnDropHandle;
use utoipa::ToSchema;

pub use self::compact::Compacted;
use super::Cluster;
use super::node_state::NodeState;
use super::route::{NoParameters, Route};
use crate::duration::Span;
use crate::problem::Problem;

/// The maximum number of steps that all advances together may take until the next reset. The limit bounds memory, because each step may store an entry for every partition.
const ADVANCES_MAX: usize = 10_000;
/// How long an advance waits for its jobs: the brokers' work that depends on age, such as retention.
const ADVANCE_TIMEOUT: Duration = Duration::from_secs(15);
/// The timeout for short waits: for a restarted or unfrozen node to catch up with the clock, and for a broker that may be disconnected.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(2);

/// How long an advance waits for disconnected group members to reconnect before it ages their sessions. This is longer than the default heartbeat interval of every group protocol.
const RECONNECT_TIMEOUT: Duration = Duration::from_secs(6);

/// The jobs whose effects can start another timeout, such as aborting a transaction. They run before each step of an advance.
const STEP_JOBS: [AgeJob; 3] = [AgeJob::Transactions, AgeJob::Compaction, AgeJob::Sessions];
/// The jobs that run at the end of an advance, in this order.
const JOBS: [AgeJob; 8] = [
    AgeJob::Retention,
    AgeJob::ShareLocks,
    AgeJob::Transactions,
    AgeJob::Sessions,
    AgeJob::Offsets,
    AgeJob::Compaction,
    AgeJob::Files,
    AgeJob::Tokens,
];

type Report = Arc<Mutex<AgeReport>>;

#[derive(Default)]
pub(super) struct Clock {
    pub(super) of_brokers: Arc<ClusterClock>,
    /// Held while the jobs run, so that each response counts only the effects of its own advance.
    jobs_lock: tokio::sync::Mutex<()>,
}

/// Whether group members can time out (`running`) or not (`held`).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub enum Sessions {
    /// Sessions time out as in Kafka.
    Running,
    /// Sessions never time out, and a rebalance waits for every member.
    Held,
}

/// What happens to a running producer if advancing the clock expires its transactional id: it can still use the id (`keep`), or it gets an error (`expire`).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub enum IdleProducers {
    /// The producer carries on, as if it had been active during the skipped time.
    #[default]
    Keep,
    /// The producer gets `INVALID_PRODUCER_ID_MAPPING`, as an idle one does in Kafka.
    Expire,
}

/// The state of the simulated clock.
#[derive(Clone, Debug, Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct ClockView {
    /// The total time by which the clock has been advanced.
    pub advanced: Span,
    /// The value of `advanced` in milliseconds.
    pub advanced_ms: i64,
    /// Whether group members can time out (`running`) or not (`held`).
    pub sessions: Sessions,
}

/// Counts of what was deleted, compacted or expired by advancing the clock. Each item counts once, however many replicas it had.
#[derive(Clone, Debug, Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct Advanced {
    /// The number of segments deleted by retention.
    pub segments_deleted: usize,
    /// The number of partitions from which compaction removed records.
    pub partitions_compacted: usize,
    /// The number of committed offsets that expired.
    pub offsets_expired: usize,
    /// The number of empty groups deleted because they had no offsets left.
    pub groups_deleted: usize,
    /// The number of open transactions that timed out.
    pub transactions_aborted: usize,
    /// The number of transactional ids that expired.
    pub transactional_ids_expired: usize,
    /// The number of producer ids that expired, counted once per partition.
    pub producers_expired: usize,
    /// The number of delegation tokens that expired.
    pub tokens_expired: usize,
}

#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct ClockChange {
    sessions: Sessions,
}

#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct Advance {
    by: Span,
    #[serde(default)]
    producers: IdleProducers,
}

pub(super) fn routes() -> Vec<Route> {
    vec![
        Route::new((Method::GET, "/v1/clock"), "Get the clock", |cluster, _: NoParameters| async move {
            Ok(cluster.clock())
        }),
        Route::with_body(
            (Method::PUT, "/v1/clock"),
            "Suspend or resume the timeouts of group members",
            |cluster, _: NoParameters, change: ClockChange| async move {
                Ok(cluster.set_sessions(change.sessions))
            },
        ),
        Route::with_body(
            (Method::POST, "/v1/clock/advance"),
            "Advance the clock, aging existing records, offsets and transactions",
            |cluster, _: NoParameters, advance: Advance| async move {
                cluster.advance(advance.by.0, advance.producers).await
            },
        ),
        compact::route(),
    ]
}

impl Cluster {
    /// Returns the state of the clock.
    pub fn clock(&self) -> ClockView {
        let clock = &self.clock.of_brokers;
        let (_, advanced_ms) = clock.advanced();
        let sessions = if clock.holds_sessions() { Sessions::Held } else { Sessions::Running };
        ClockView { advanced: Span(Duration::from_millis(advanced_ms.unsigned_abs())), advanced_ms, sessions }
    }

    /// Suspends or resumes the session timeouts of all group members.
    pub fn set_sessions(&self, sessions: Sessions) -> ClockView {
        self.clock.of_brokers.hold_sessions(sessions == Sessions::Held);
        self.changed.notify_waiters();
        self.clock()
    }

    /// Ages all existing data by `by`, and runs the jobs that depend on age. An advance by zero only runs the jobs.
    pub async fn advance(&self, by: Duration, producers: IdleProducers) -> Result<Advanced, Problem> {
        let by_ms =
            i64::try_from(by.as_millis()).ok().filter(|_| by.subsec_nanos().is_multiple_of(1_000_000));
        let by_ms = by_ms.ok_or_else(|| Problem::invalid("by", "must be a whole number of milliseconds"))?;

        let deadline = Instant::now() + ADVANCE_TIMEOUT;
        let is_busy =
            |_| Problem::conflict("the clock was not advanced: an earlier call is still in progress");
        let _jobs = timeout_at(deadline, self.clock.jobs_lock.lock()).await.map_err(is_busy)?;

        let (clock, report) = (&self.clock.of_brokers, Report::default());
        if by_ms > 0 && clock.advanced().0 >= ADVANCES_MAX {
            let detail = format!("the limit of {ADVANCES_MAX} clock advances is reached. Reset the cluster");
            return Err(Problem::conflict(detail));
        }

        // Callers advance by zero to finish the work of the previous advance. In that case, leave the
        // previous `producers` option in force, unless this call specifies `Expire`.
        if by_ms > 0 || producers == IdleProducers::Expire {
            clock.expire_producers(producers == IdleProducers::Expire);
        }

        // If a job does not finish by the deadline, carry on, so that the clock still advances by the full
        // amount. The jobs that run after the loop report what is stuck.
        let _ = self.run_age_jobs(&[AgeJob::Prepare(by.min(RECONNECT_TIMEOUT))], &report, deadline).await;
        let mut passed_ms = 0;
        while passed_ms < by_ms {
            // Step to the next session or transaction timeout that the jobs report.
            let done = self.run_age_jobs(&STEP_JOBS, &report, deadline).await;
            let timeout_ms = report.lock().timeouts_ms.drain(..).min().filter(|_| done.is_ok());
            let step_ms = next_step_ms(passed_ms, by_ms, timeout_ms);

            // Hold `lifecycle_lock`, so that no node restarts while this step records the ages of that node's
            // replicas.
            let (clock, limit) = (clock.clone(), deadline.max(Instant::now() + CATCH_UP_TIMEOUT));
            let _nodes = timeout_at(limit, self.lifecycle_lock.lock()).await.map_err(|_| {
                Problem::conflict(format!(
                    "the clock was advanced by only {passed_ms}ms: another call is still in progress"
                ))
            })?;
            let step_result = timeout_at(limit, spawn_blocking(move || clock.advance(step_ms))).await;
            passed_ms += step_ms;
            if step_result.is_err() && passed_ms == by_ms {
                return Err(unfinished(AgeJob::Retention));
            }
        }

        // The final jobs get some time even if the steps have used up the deadline.
        self.run_age_jobs(&JOBS, &report, deadline.max(Instant::now() + CATCH_UP_TIMEOUT)).await?;
        let report = report.lock();
        Ok(Advanced {
            segments_deleted: report.segments,
            partitions_compacted: report.compacted.len(),
            offsets_expired: report.offsets,
            groups_deleted: report.groups,
            transactions_aborted: report.transactions,
            transactional_ids_expired: report.transactional_ids,
            producers_expired: report.producers,
            tokens_expired: report.tokens,
        })
    }

    /// Runs the jobs that a node may have missed because it was down or frozen during an advance. Without this call, the node would run them only at their next regular interval.
    pub(super) async fn catch_up_with_clock(&self) {
        if self.clock.of_brokers.advanced().0 > 0 {
            // Wait for leaders first, because only a leader knows which records are committed and may be
            // deleted.
            let is_up = |node: &i32| self.slot(*node).is_ok_and(|slot| slot.state() == NodeState::Running);
            let has_leaders = |image: &MetadataImage| {
                let mut partitions = image.topics.iter().flat_map(|topic| topic.partitions.values());
                partitions.all(|partition| partition.leader >= 0 || !partition.isr.iter().any(is_up))
            };
            let leaders_elected =
                join_all(self.brokers().map(|(_, broker)| broker.wait_for_image(has_leaders)));
            let _ = tokio::time::timeout(CATCH_UP_TIMEOUT, leaders_elected).await;

            let deadline = Instant::now() + 2 * CATCH_UP_TIMEOUT;
            if let Ok(_jobs) = timeout_at(deadline, self.clock.jobs_lock.lock()).await {
                // Ignore errors: the node has started, even if the jobs are stuck waiting for another node.
                let _ = self.run_age_jobs(&JOBS, &Report::default(), deadline).await;
            }
        }
    }

    /// Runs the jobs in order. All running brokers finish one job before the next one begins.
    async fn run_age_jobs(&self, jobs: &[AgeJob], report: &Report, deadline: Instant) -> Result<(), Problem> {
        for &job in jobs {
            // Only one broker changes the delegation tokens. Prefer the one on the controller's node, which
            // cannot be disconnected from the controller.
            let slots = match self.controller().filter(|_| job == AgeJob::Tokens) {
                Some(slot) => std::slice::from_ref(slot),
                None => &self.slots,
            };
            let running = slots.iter().filter_map(|slot| slot.running());
            let parts = running.take(if job == AgeJob::Tokens { 1 } else { usize::MAX }).map(|node| {
                AbortOnDropHandle::new(node.runtime.spawn(node.broker.run_age_job(job, report.clone())))
            });
            let done = timeout_at(deadline, join_all(parts.collect::<Vec<_>>())).await;
            self.changed.notify_waiters();
            done.map_err(|_| unfinished(job))?;
            if job == AgeJob::Tokens {
                self.wait_for_tokens().await;
            }
        }
        Ok(())
    }

    /// Waits until the running brokers have the same delegation tokens as the broker on the controller's node.
    async fn wait_for_tokens(&self) {
        let Some(image) = self.controller().and_then(|slot| Some(slot.running()?.broker.image())) else {
            return;
        };
        let is_known = |other: &MetadataImage| other.tokens == image.tokens;
        let known = join_all(self.brokers().map(|(_, broker)| broker.wait_for_image(is_known)));
        // A disconnected broker never receives the change, so a timeout is not an error.
        let _ = tokio::time::timeout(CATCH_UP_TIMEOUT, known).await;
    }

    /// Serializes the ages of all stored data, for a snapshot.
    pub fn saved_clock(&self) -> Vec<u8> {
        serde_json::to_vec(&self.clock.of_brokers.saved()).expect("ages are numbers, texts and maps of them")
    }

    /// Restores the ages from [`Cluster::saved_clock`], and resumes session timeouts. All nodes must be down.
    pub fn restore_clock(&self, saved: &[u8]) -> Result<(), Problem> {
        let saved = serde_json::from_slice(saved)
            .map_err(|error| Problem::conflict(format!("cannot read the snapshot's clock: {error}")))?;
        self.clock.of_brokers.restore(saved);
        Ok(())
    }
}

/// Returns the length of the next step. It ends at the next session or transaction timeout, if there is one. To keep the number of steps small, a step is at least one second and at least an eighth of `passed_ms`, unless less than that remains.
fn next_step_ms(passed_ms: i64, by_ms: i64, timeout_ms: Option<i64>) -> i64 {
    timeout_ms.unwrap_or(i64::MAX).max(passed_ms / 8).max(1_000).min(by_ms - passed_ms)
}

fn unfinished(job: AgeJob) -> Problem {
    let waits = match job {
        AgeJob::Retention => "retention is still waiting for a disk",
        AgeJob::Prepare(_) | AgeJob::ShareLocks => "a broker has still not responded",
        AgeJob::Transactions => "a transaction is still waiting for its partitions' leaders and ISRs",
        AgeJob::Sessions | AgeJob::Offsets => {
            "a group is still waiting for the in-sync replicas of __consumer_offsets"
        }
        AgeJob::Compaction | AgeJob::Files => "compaction or file deletion is still waiting for a disk",
        AgeJob::Tokens => "delegation token expiration is still waiting for the controller",
    };
    Problem::conflict(format!(
        "the clock has advanced, but after {ADVANCE_TIMEOUT:?} {waits}. Clear the fault, then advance by 0s to finish the work"
    ))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::Setup;

    #[tokio::test]
    async fn clock_advances_are_saved_restored_and_reset() {
        let (connections, _) = tokio::sync::mpsc::channel(1);
        let cluster = Cluster::new(Setup::default(), tokio::runtime::Handle::current(), connections);
        let first = cluster.saved_clock();
        let log = format!(r#""{}":{{"0":{{"noted_at":{{"1":5}},"ends":[[[0,9],0]]}}}}"#, u128::MAX);
        let saved = format!(r#"{{"advances":[[100,5]],"logs":{{{log}}},"expired_ids":{{}},"tokens":{{}}}}"#);
        cluster.restore_clock(saved.as_bytes()).unwrap();
        assert_eq!(cluster.saved_clock(), saved.as_bytes());
        cluster.advance(Duration::from_millis(2), IdleProducers::Keep).await.unwrap();
        assert_eq!(cluster.restore_clock(b"{}").unwrap_err().status, 409);
        assert_eq!(cluster.set_sessions(Sessions::Held).advanced_ms, 7);
        cluster.restore_clock(&first).unwrap();
        assert_eq!((cluster.clock().advanced_ms, cluster.clock().sessions), (0, Sessions::Running));
    }
}
