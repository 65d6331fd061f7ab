//! `kafka-reassign-partitions --execute` and `--cancel`: starts and cancels reassignments.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use client::{Admin, ErrorCode, Reassignment, TopicPartition};

use super::assignment::{Assignment, to_json};
use super::{moves, throttles};
use crate::args::jopt::Options;
use crate::java::exception::{Exception, Thrown};
use crate::output::screen;

const IS_MOVING: &str = "Cannot execute because there is an existing partition assignment.  Use --additional to override \
                         this and create a new partition assignment in addition to the existing one. The --additional flag \
                         can also be used to change the throttle by resubmitting the current reassignment.";
const MUST_VERIFY: &str = "Warning: You must run --verify periodically, until the reassignment completes, to ensure the \
                           throttle is removed.";

/// How replicas are moved.
pub(super) struct ExecuteOptions {
    /// Whether other moves may be in progress.
    is_additional: bool,
    /// Whether each partition must keep its number of replicas.
    keeps_count: bool,
    /// The limit for the traffic between brokers, in bytes per second.
    rate: Option<i64>,
    /// The same between the log directories of a broker.
    dirs_rate: Option<i64>,
    timeout: Duration,
}

impl ExecuteOptions {
    /// Reads the options.
    pub(super) fn read(options: &Options) -> Thrown<Self> {
        let rate = |name| Thrown::Ok(options.number::<i64>(name)?.filter(|rate| *rate >= 0));
        Ok(Self {
            is_additional: options.has("additional"),
            keeps_count: options.has("disallow-replication-factor-change"),
            rate: rate("throttle")?,
            dirs_rate: rate("replica-alter-log-dirs-throttle")?,
            timeout: timeout(options)?,
        })
    }
}

/// How long the tool waits until moves between log directories can start.
pub(super) fn timeout(options: &Options) -> Thrown<Duration> {
    let ms = options.number::<i64>("timeout")?.and_then(|ms| u64::try_from(ms).ok());
    Ok(Duration::from_millis(ms.unwrap_or_default()))
}

/// Starts the moves.
pub(super) async fn execute(admin: &Admin, assignment: &Assignment, how: &ExecuteOptions) -> Thrown<()> {
    assignment.check()?;
    let moving = admin.list_reassignments(None).await?;
    if !how.is_additional && !moving.is_empty() {
        return Err(Exception::terse(IS_MOVING));
    }

    check_brokers(admin, assignment).await?;
    let current = current_replicas(admin, assignment).await?;
    check_partitions(assignment, &after_moves(&current, &moving), how.keeps_count)?;

    screen::out(format!(
        "Current partition replica assignment\n\n{}\n\nSave this to use as the --reassignment-json-file option during \
         rollback",
        to_json(&current, &moves::current_dirs(admin, &current).await?)
    ));

    // The throttles are set before the moves start, so that no replica is copied at full speed.
    if how.rate.is_some() || how.dirs_rate.is_some() {
        screen::out(MUST_VERIFY);
    }
    if let Some(rate) = how.rate {
        throttles::limit_moves(admin, &moving, &current, &assignment.replicas, rate).await?;
    }
    if let Some(rate) = how.dirs_rate {
        let brokers = assignment.dirs.keys().map(|replica| replica.broker).collect();
        throttles::limit_dirs(admin, brokers, rate).await?;
    }

    let targets =
        assignment.replicas.iter().map(|(partition, replicas)| (partition.clone(), Some(replicas.clone())));
    alter(admin, &targets.collect(), "Error reassigning partition(s):").await?;
    let (ending, partitions) = named(current.keys());
    screen::out(format!("Successfully started partition reassignment{ending} for {partitions}"));

    moves::start(admin, assignment.dirs.clone(), how.timeout).await
}

/// Takes back those of the moves that are in progress.
pub(super) async fn cancel(admin: &Admin, assignment: &Assignment, timeout: Duration) -> Thrown<()> {
    let partitions: Vec<TopicPartition> = assignment.replicas.iter().map(|(p, _)| p.clone()).collect();
    let mut moving = admin.list_reassignments(Some(&partitions)).await?;
    moving.retain(|_, change| !change.adding.is_empty() || !change.removing.is_empty());
    if moving.is_empty() {
        screen::out("None of the specified partition reassignments are active.");
    } else {
        let (ending, partitions) = named(moving.keys());
        let failed = format!("Error cancelling partition reassignment{ending} for:");
        alter(admin, &moving.into_keys().map(|partition| (partition, None)).collect(), &failed).await?;
        screen::out(format!("Successfully cancelled partition reassignment{ending} for: {partitions}"));
    }
    let replica_dirs = moves::find_dirs(admin, assignment.dirs.keys()).await?.into_iter();
    let moving = replica_dirs.filter(|(_, dirs)| dirs.future.is_some());
    let back: BTreeMap<_, _> =
        moving.filter_map(|(replica, dirs)| Some((replica.clone(), dirs.current?))).collect();
    if back.is_empty() {
        screen::out_text("None of the specified partition moves are active.");
        return Ok(());
    }
    moves::start(admin, back, timeout).await
}

/// Partitions in a message, and the ending of the word before them.
fn named<'a>(partitions: impl Iterator<Item = &'a TopicPartition>) -> (&'static str, String) {
    let names: Vec<String> = partitions.map(TopicPartition::to_string).collect();
    (if names.len() == 1 { "" } else { "s" }, names.join(","))
}

async fn alter(
    admin: &Admin,
    targets: &BTreeMap<TopicPartition, Option<Vec<i32>>>,
    failed: &str,
) -> Thrown<()> {
    let results: BTreeMap<TopicPartition, _> =
        admin.alter_reassignments(targets).await?.into_iter().collect();
    let errors = results.into_iter().filter_map(|(partition, result)| Some((partition, result.err()?)));
    let errors =
        errors.map(|(partition, error)| format!("\n{partition}: {}", Exception::from(error).message()));
    let errors: String = errors.collect();
    if errors.is_empty() { Ok(()) } else { Err(Exception::terse(format!("{failed}{errors}"))) }
}

async fn check_brokers(admin: &Admin, assignment: &Assignment) -> Thrown<()> {
    let live: BTreeSet<i32> = admin.describe_cluster().await?.nodes.iter().map(|node| node.id).collect();
    let mut broker_ids = assignment.replicas.iter().flat_map(|(_, replicas)| replicas);
    match broker_ids.find(|id| !live.contains(id)) {
        Some(unknown) => Err(Exception::command_failed(format!("Unknown broker id {unknown}"))),
        None => Ok(()),
    }
}

/// The replicas that the partitions have now. Those that do not exist are left out.
pub(super) async fn current_replicas(
    admin: &Admin,
    assignment: &Assignment,
) -> Thrown<BTreeMap<TopicPartition, Vec<i32>>> {
    let topics: Vec<&str> = assignment.topics().into_iter().collect();
    let mut current = BTreeMap::new();
    for (name, topic) in admin.describe_topics(&topics).await? {
        let topic = match topic {
            Ok(topic) => topic,
            Err(error) if error.code() == Some(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION) => continue,
            Err(error) => return Err(error.into()),
        };
        current
            .extend(topic.partitions.into_iter().map(|p| (TopicPartition::new(&*name, p.index), p.replicas)));
    }
    current.retain(|partition, _| assignment.replicas.iter().any(|(requested, _)| requested == partition));
    Ok(current)
}

/// The replicas that stay. During a move, a partition has the old ones and the new ones.
fn after_moves(
    current: &BTreeMap<TopicPartition, Vec<i32>>,
    moving: &BTreeMap<TopicPartition, Reassignment>,
) -> BTreeMap<TopicPartition, Vec<i32>> {
    let mut staying = current.clone();
    for (partition, replicas) in &mut staying {
        replicas.retain(|id| moving.get(partition).is_none_or(|change| !change.removing.contains(id)));
    }
    staying
}

/// Checks that all partitions exist, and perhaps that they keep their number of replicas.
fn check_partitions(
    assignment: &Assignment,
    current: &BTreeMap<TopicPartition, Vec<i32>>,
    keeps_count: bool,
) -> Thrown<()> {
    for (partition, replicas) in &assignment.replicas {
        let Some(current) = current.get(partition) else {
            let topic = &partition.topic;
            let message = if current.keys().any(|known| known.topic == *topic) {
                format!("Unable to find partition: {partition}")
            } else {
                format!("Topic {topic} not found.")
            };
            return Err(Exception::of_code(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION, Some(&message)));
        };
        if keeps_count && current.len() != replicas.len() {
            let old = current.len();
            let new = replicas.len();
            return Err(Exception::terse(format!(
                "Error reassigning partition(s):\n{partition}: The replication factor is changed from {old} to {new}"
            )));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unknown_partition_and_disallowed_replication_factor_change_are_rejected() {
        let assignment =
            Assignment { replicas: vec![(("orders", 1).into(), vec![1, 2])], dirs: BTreeMap::new() };
        let check = |partition: i32, keeps_count| {
            let current = BTreeMap::from([(("orders", partition).into(), vec![1])]);
            check_partitions(&assignment, &current, keeps_count).map_err(|error| error.message())
        };
        assert_eq!(check(1, false), Ok(()));
        assert_eq!(check(0, false).unwrap_err(), "Unable to find partition: orders-1");
        assert!(check(1, true).unwrap_err().ends_with("The replication factor is changed from 1 to 2"));
    }

    #[test]
    fn replicas_being_removed_are_excluded_from_the_final_assignment() {
        let partition = TopicPartition::new("orders", 0);
        let change = Reassignment::new(vec![2, 1], vec![2], vec![1]);
        let current = BTreeMap::from([(partition.clone(), vec![2, 1])]);
        assert_eq!(after_moves(&current, &BTreeMap::from([(partition.clone(), change)]))[&partition], [2]);
    }
}
