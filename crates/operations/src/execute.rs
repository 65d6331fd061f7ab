//! Carries out a goal in rounds, each of which starts from the cluster's state alone:
//!
//! ```text
//!   survey ─┬─ reassignments are running ─▶ wait for them ──────────▶ next round
//!           ├─ the plan has moves ────────▶ run a few at a time ────▶ next round
//!           └─ remove the throttles, elect the preferred leaders, unregister stopped brokers
//! ```
//!
//! So a failover, a topic that changes meanwhile and an interrupted command all need the same thing: another
//! round.

mod mover;
mod progress;
mod throttle;
mod watchdog;

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use client::{Admin, Alteration, Election, ErrorCode, Resource, Target, TopicPartition};
use protocol::features::{METADATA_VERSION, MetadataVersion};
use protocol::messages::MetadataRequest;
use tokio::time::sleep;

use self::mover::Mover;
use self::throttle::Throttle;
use self::watchdog::Watchdog;
use crate::health::doubts;
use crate::plan::{Goal, Move, Plan, Rejection, plan};
use crate::report::Output;
use crate::snapshot::{Broker, BrokerState, CORDONED_DIRS, Snapshot, Unsupported};
use crate::space::Shortage;
use crate::survey::{FETCH_TIMEOUT, leader_time, survey};
use crate::words::{count, list};

const RETRY_BACKOFF: Duration = Duration::from_millis(250);
const ELECTIONS_PER_REQUEST: usize = 500;

/// How fast replicas are moved.
#[derive(Clone, Copy, Debug)]
pub struct Pace {
    /// Bytes per second for each broker.
    pub throttle: Option<i64>,
    /// The most partitions that are copied at once.
    pub max_moves: u16,
    /// When to give up waiting.
    pub timeout: Option<Duration>,
    /// When to give up if no move makes progress.
    pub stall_timeout: Option<Duration>,
}

impl Default for Pace {
    fn default() -> Self {
        Self { throttle: None, max_moves: 10, timeout: None, stall_timeout: None }
    }
}

/// Why a command has not reached its goal.
#[derive(Debug, thiserror::Error)]
pub enum Failure {
    /// The goal is impossible.
    #[error(transparent)]
    Rejected(#[from] Rejection),
    /// A request has failed.
    #[error(transparent)]
    Request(#[from] client::Error),
    /// The user may not see all that the plan depends on.
    #[error("{0}")]
    NotAuthorized(String),
    /// The cluster does not report all that the plan depends on.
    #[error("Replicas cannot be moved safely, because this cluster does not report {0}")]
    Unsupported(Unsupported),
    /// A part of the cluster cannot be reached.
    #[error("{0}")]
    Unavailable(String),
    /// Somebody else has cancelled a move.
    #[error("The move of {0} was cancelled. Run the command again to repeat it")]
    Cancelled(TopicPartition),
    /// A disk has run out of room during the moves.
    #[error("{0}. The remaining moves were not started")]
    OutOfSpace(Shortage),
    /// The time of `--stall-timeout` is over.
    #[error("No progress for {}: {reason}. Any running moves continue. Run the command again to finish", humantime::format_duration(*.after))]
    Stalled {
        /// The timeout.
        after: Duration,
        /// What the command was waiting for.
        reason: String,
    },
    /// A drained broker has records that cannot be moved.
    #[error(
        "Broker {0} is not empty. It has records of {1}, which the metadata does not know, so it may have their only copy. \
         `cluster health` says what to do"
    )]
    UnknownData(i32, String),
    /// The time of `--timeout` is over.
    #[error("Timed out. The running moves continue with their throttle. Run the command again to finish")]
    TimedOut,
}

impl Failure {
    /// Whether it can end by itself, for example when a node has restarted.
    fn is_temporary(&self) -> bool {
        match self {
            Self::Rejected(reason) => matches!(reason, Rejection::BrokerDown(_) | Rejection::Offline(_)),
            // A broker that the plan relies on has just stopped.
            Self::Request(error) if error.code() == Some(ErrorCode::INVALID_REPLICA_ASSIGNMENT) => true,
            Self::Request(error) => error.is_retriable(),
            Self::Unavailable(_) => true,
            Self::NotAuthorized(_)
            | Self::Cancelled(_)
            | Self::OutOfSpace(_)
            | Self::Stalled { .. }
            | Self::UnknownData(..)
            | Self::Unsupported(_)
            | Self::TimedOut => false,
        }
    }
}

/// A snapshot that is certain enough to act on. Doubts about a broker that is being drained do not matter.
async fn complete_survey(admin: &Admin, goal: &Goal) -> Result<Snapshot, Failure> {
    let snapshot = survey(admin).await?;
    if let Some(what) = snapshot.unsupported.iter().find(|what| **what != Unsupported::Quorum) {
        return Err(Failure::Unsupported(*what));
    }

    match (snapshot.gaps.first(), &snapshot.controller_error) {
        (Some(gap), _) => Err(Failure::NotAuthorized(gap.clone())),
        (None, Some(error)) => Err(Failure::Unavailable(format!("No active controller responds: {error}"))),
        (None, None) => match doubts(&snapshot, &goal.drained).next() {
            Some(doubt) => Err(Failure::Unavailable(doubt.message)),
            None => Ok(snapshot),
        },
    }
}

/// Prints the plan for a goal, and changes nothing.
pub(crate) async fn show_plan(
    admin: &Admin,
    goal: &Goal,
    output: &Output,
) -> Result<(Snapshot, Plan), Failure> {
    let snapshot = complete_survey(admin, goal).await?;

    // A drained broker can vanish from the cluster before an interrupted run has cleaned up.
    let is_unfinished =
        snapshot.moving.is_empty() && snapshot.brokers.values().any(Broker::has_temporary_throttle);
    if let Some(id) = goal.drained.iter().find(|id| !snapshot.brokers.contains_key(id) && !is_unfinished) {
        return Err(Rejection::UnknownBroker(*id).into());
    }

    let mut plan = plan(&snapshot, goal)?;
    if !snapshot.moving.is_empty() {
        plan.notes.push(format!(
            "This plan starts after {}.",
            count(snapshot.moving.len(), "running reassignment")
        ));
    }
    output.plan(&plan);
    Ok((snapshot, plan))
}

/// Prints the plan for a goal, and carries it out. Returns that plan.
///
/// # Errors
///
/// Any failure before the first change. After that, temporary failures are retried until the timeout.
pub async fn move_replicas(
    admin: &Admin,
    goal: &Goal,
    pace: Pace,
    output: &mut Output,
) -> Result<Plan, Failure> {
    let (snapshot, plan) = show_plan(admin, goal, output).await?;
    // An empty request checks the permission, so that a user without it leaves no cordon or throttle behind.
    admin.alter_reassignments(&BTreeMap::new()).await?;
    if pace.throttle.is_some() {
        throttle::check_permission(admin, &plan.moves).await?;
    }

    let watchdog = Watchdog::new(pace.stall_timeout, Instant::now());
    let mut run = Run { admin, goal, pace, output, watchdog, shown: plan.moves.clone(), has_moved: false };
    let rounds = Box::pin(run.until_finished(snapshot));
    tokio::time::timeout(pace.timeout.unwrap_or(Duration::MAX), rounds)
        .await
        .map_err(|_| Failure::TimedOut)??;
    output.line("Finished.");
    Ok(plan)
}

struct Run<'a> {
    admin: &'a Admin,
    goal: &'a Goal,
    pace: Pace,
    output: &'a mut Output,
    watchdog: Watchdog,
    /// The moves of the plan that was printed last.
    shown: Vec<Move>,
    /// Whether a whole plan has been carried out. Topics that keep appearing must not keep `balance` running.
    has_moved: bool,
}

impl Run<'_> {
    async fn until_finished(&mut self, first: Snapshot) -> Result<(), Failure> {
        let mut surveyed = Ok(first);
        loop {
            match async { self.round(&surveyed?).await }.await {
                Ok(true) => return Ok(()),
                Ok(false) => {}
                Err(failure) if failure.is_temporary() => {
                    self.output.once(format!("Waiting. {failure}"));
                    self.watchdog.waits_for(failure.to_string());
                }
                Err(failure @ Failure::OutOfSpace(_)) => {
                    self.clear_throttle_if_idle().await;
                    return Err(failure);
                }
                Err(failure) => return Err(failure),
            }

            self.watchdog.check(Instant::now())?;
            sleep(RETRY_BACKOFF).await;
            surveyed = complete_survey(self.admin, self.goal).await;
        }
    }

    /// If this fails, the next run removes the throttle.
    async fn clear_throttle_if_idle(&self) {
        if let Ok(snapshot) = complete_survey(self.admin, self.goal).await
            && snapshot.moving.is_empty()
        {
            let _ = throttle::clear(self.admin, &snapshot, self.goal).await;
        }
    }

    /// Returns whether the goal is reached.
    async fn round(&mut self, snapshot: &Snapshot) -> Result<bool, Failure> {
        self.set_cordons(snapshot).await?;
        if !snapshot.moving.is_empty() {
            if !self.cancel_moves_to_drained_brokers(snapshot).await? {
                self.mover(snapshot).await?.follow(snapshot).await?;
            }
            return Ok(false);
        }
        if let Some(id) = lagging_broker(self.admin, snapshot).await? {
            self.watchdog.waits_for(format!("broker {id} lists other replicas than the rest of the cluster"));
            return Ok(false);
        }

        if let Some(step) = self.shown.iter().find(|step| self.has_moved && is_cancelled(snapshot, step)) {
            throttle::clear(self.admin, snapshot, self.goal).await?;
            return Err(Failure::Cancelled(step.name()));
        }

        let is_balanced = self.has_moved && self.goal.drained.is_empty();
        let planned = if is_balanced { Ok(Plan::default()) } else { plan(snapshot, self.goal) };
        if let Some(plan) = planned.as_ref().ok().filter(|plan| !plan.moves.is_empty()) {
            // The sizes change with every write.
            let outline = |one: &Move| (one.name(), one.to.clone());
            if !plan.moves.iter().map(outline).eq(self.shown.iter().map(outline)) {
                self.output.line("The cluster has changed. This is the remaining plan:");
                self.output.plan(plan);
                self.shown = plan.moves.clone();
            }
            self.has_moved = false;
            self.has_moved = self.mover(snapshot).await?.run(plan.moves.clone()).await?;
            return Ok(false);
        }

        // Nothing moves now, even if the goal has become impossible.
        throttle::clear(self.admin, snapshot, self.goal).await?;
        planned?;
        if self.elect_preferred_leaders(snapshot).await? {
            return Ok(false);
        }
        self.finish(snapshot).await.map(|()| true)
    }

    async fn mover<'a>(&'a mut self, snapshot: &'a Snapshot) -> client::Result<Mover<'a>> {
        let throttle = Throttle::begin(self.admin, snapshot, self.pace.throttle, self.output).await?;
        let (admin, max_moves) = (self.admin, self.pace.max_moves.into());
        Ok(Mover {
            admin,
            throttle,
            max_moves,
            output: self.output,
            watchdog: &mut self.watchdog,
            shortage: None,
        })
    }

    /// Keeps new topics off the drained brokers, if the metadata version supports that.
    async fn set_cordons(&mut self, snapshot: &Snapshot) -> client::Result<()> {
        for (id, broker) in snapshot.live_brokers() {
            let (change, verb) =
                if self.goal.uncordons && broker.is_cordoned && broker.overrides.contains(CORDONED_DIRS) {
                    (Alteration::Delete, "Uncordoned")
                } else if self.goal.drained.contains(&id)
                    && !broker.is_cordoned
                    && supports_cordons(self.admin).await?
                {
                    (Alteration::Set("*".to_owned()), "Cordoned")
                } else {
                    continue;
                };

            self.admin
                .alter_configs(&[(Resource::Broker(Some(id)), vec![(CORDONED_DIRS.to_owned(), change)])])
                .await?
                .all()?;
            self.output.once(format!("{verb} broker {id}."));
        }
        Ok(())
    }

    /// Such a move is wasted, and never ends if the broker is dead. Returns whether there was one.
    async fn cancel_moves_to_drained_brokers(&mut self, snapshot: &Snapshot) -> client::Result<bool> {
        let is_cancelled = |name: &TopicPartition, isr: &[i32]| {
            let Some(moving) = snapshot.moving.get(name) else { return false };
            let is_wasted = |id: &i32| {
                !moving.removing.contains(id) && !isr.contains(id) && self.goal.drained.contains(id)
            };
            // Going back must not drop the last in-sync replica.
            moving.replicas.iter().any(is_wasted) && isr.iter().any(|id| !moving.adding.contains(id))
        };
        let cancelled =
            snapshot.partitions().filter(|(name, _, partition)| is_cancelled(name, &partition.isr));
        let cancelled: BTreeMap<_, _> = cancelled.map(|(name, ..)| (name, None)).collect();
        if cancelled.is_empty() {
            return Ok(false);
        }

        // If a move has ended in the meantime, the next round sees that.
        self.admin.alter_reassignments(&cancelled).await?;
        self.output.once(format!("Cancelling the moves to a drained broker: {}", list(cancelled.keys())));
        Ok(true)
    }

    /// Returns whether any election was needed.
    async fn elect_preferred_leaders(&self, snapshot: &Snapshot) -> client::Result<bool> {
        let misled = snapshot.partitions().filter(|(name, _, partition)| {
            let can_lead = |id: &i32| {
                partition.leader != Some(*id) && partition.isr.contains(id) && snapshot.is_live(*id)
            };
            self.goal.includes(&name.topic) && partition.replicas.first().is_some_and(can_lead)
        });
        let misled: Vec<TopicPartition> = misled.map(|(name, ..)| name).collect();

        let mut has_elected = false;
        for some in misled.chunks(ELECTIONS_PER_REQUEST) {
            let results = self.admin.elect_leaders(Election::Preferred, Some(some)).await?;
            has_elected |= results.iter().any(|(_, result)| result.is_ok());
        }
        Ok(has_elected)
    }

    /// Unregisters the drained brokers that have stopped, and says what is left to do.
    async fn finish(&mut self, snapshot: &Snapshot) -> Result<(), Failure> {
        for &id in &self.goal.drained {
            if let Some(broker) = snapshot.brokers.get(&id) {
                if broker.unknown_logs().next().is_some() {
                    return Err(Failure::UnknownData(id, list(broker.unknown_logs())));
                }
                let strays: Vec<&String> = broker.log_dirs.iter().flat_map(|dir| &dir.strays).collect();
                if !strays.is_empty() {
                    self.output
                        .once(format!("The stray folders of broker {id} were not moved: {}.", list(strays)));
                }
            }

            let is_listed =
                snapshot.brokers.get(&id).is_some_and(|broker| broker.state != BrokerState::Absent);
            let next = if snapshot.quorum.is_none() {
                if is_listed { "You can stop it." } else { "It has left the cluster." }
            } else if is_listed || is_following_metadata(self.admin, id).await? {
                "Stop it, and then repeat this command to unregister it."
            } else {
                match self.admin.unregister_broker(id).await {
                    Err(error) if error.code() != Some(ErrorCode::BROKER_ID_NOT_REGISTERED) => {
                        return Err(error.into());
                    }
                    _ => "It is unregistered.",
                }
            };

            self.output.once(format!("Broker {id} has no replicas. {next}"));
            if is_listed && !supports_cordons(self.admin).await? {
                self.output.once(
                    "Until it stops, it can get replicas of new topics, and from another drain.".to_owned(),
                );
            }
            if snapshot.is_voter(id) {
                self.output.once(format!(
                    "Node {id} is also a controller, and still counts as a voter of the quorum."
                ));
            }
        }

        let is_down = |id: &&i32| !snapshot.is_live(**id) && !self.goal.drained.contains(id);
        for id in snapshot.brokers.keys().filter(is_down).filter(|_| self.pace.throttle.is_some()) {
            self.output.line(format!(
                "Broker {id} is down. If it has kept a throttle rate, the next run removes that."
            ));
        }
        Ok(())
    }
}

/// Whether a move that is no longer running has left its partition where it was.
fn is_cancelled(snapshot: &Snapshot, step: &Move) -> bool {
    let partition = snapshot.topics.get(&step.topic).and_then(|topic| topic.partitions.get(&step.partition));
    step.copies()
        && partition.is_some_and(|partition| partition.replicas.iter().all(|id| step.from.contains(id)))
}

async fn supports_cordons(admin: &Admin) -> client::Result<bool> {
    let features = admin.describe_features().await?;
    Ok(features
        .get(METADATA_VERSION)
        .is_some_and(|feature| MetadataVersion(feature.level).is_cordoned_log_dirs_supported()))
}

/// A broker that reports other replicas than the snapshot. One that has not yet heard of the end of a
/// reassignment lists the old and the new replicas, which would look like a higher replication factor.
async fn lagging_broker(admin: &Admin, snapshot: &Snapshot) -> client::Result<Option<i32>> {
    for (id, _) in snapshot.live_brokers() {
        for topic in admin.call(Target::Node(id), &MetadataRequest::default().with_topics(None)).await?.topics
        {
            let Some(known) = topic.name.and_then(|name| snapshot.topics.get(name.as_str())) else {
                continue;
            };
            for partition in topic.partitions {
                let replicas: Vec<i32> = partition.replica_nodes.iter().map(|id| id.0).collect();
                if known
                    .partitions
                    .get(&partition.partition_index)
                    .is_some_and(|known| known.replicas != replicas)
                {
                    return Ok(Some(id));
                }
            }
        }
    }
    Ok(None)
}

/// Whether a fenced broker is still running, for example because it is starting. It must then stay
/// registered.
async fn is_following_metadata(admin: &Admin, id: i32) -> client::Result<bool> {
    let deadline = Instant::now() + 2 * FETCH_TIMEOUT;
    while Instant::now() < deadline {
        let quorum = admin.describe_quorum().await?;
        let own = quorum.voters.iter().chain(&quorum.observers).filter(|node| node.id == id);
        let times = own.filter_map(|node| node.last_fetch).max().zip(leader_time(&quorum));
        if times.is_none_or(|(fetched, now)| now - fetched > FETCH_TIMEOUT.as_millis() as i64) {
            return Ok(false);
        }
        sleep(RETRY_BACKOFF).await;
    }
    Ok(true)
}
