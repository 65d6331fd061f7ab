//! Moves of replicas between the log directories of a broker.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use client::{Admin, Error, ErrorCode, TopicPartition};

use super::assignment::Replica;
use crate::java::exception::{Exception, Thrown};
use crate::output::screen;

/// How long the tool waits before it tries again.
const RETRY_BACKOFF: Duration = Duration::from_millis(100);
/// How long the tool waits for log directories that it can do without.
const DESCRIBE_TIMEOUT: Duration = Duration::from_secs(10);

/// The place of a replica.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct ReplicaDirs {
    /// The directory that has the replica.
    pub(super) current: Option<String>,
    /// The directory that it moves to.
    pub(super) future: Option<String>,
}

impl ReplicaDirs {
    /// Whether no move is in progress. A replica that is missing can still be on its way.
    pub(super) fn is_stationary(&self) -> bool {
        self.current.is_some() && self.future.is_none()
    }

    /// Says how far the move of a replica to a directory is.
    pub(super) fn describe(&self, replica: &Replica, target_dir: &str) -> String {
        let Replica { broker, partition } = replica;
        match (&self.current, &self.future) {
            (None, _) => format!(
                "Partition {partition} is not found in any live log dir on broker {broker}. There is likely an offline log \
                 directory on the broker."
            ),
            (_, Some(future)) if future == target_dir => {
                format!("Reassignment of replica {replica} is still in progress.")
            }
            (_, Some(future)) => {
                format!(
                    "Partition {partition} on broker {broker} is being moved to log dir {future} instead of {target_dir}."
                )
            }
            (Some(current), None) if current == target_dir => {
                format!("Reassignment of replica {replica} completed successfully.")
            }
            (Some(current), None) => {
                format!(
                    "Partition {partition} on broker {broker} is not being moved from log dir {current} to {target_dir}."
                )
            }
        }
    }
}

/// Finds the directories of these replicas.
pub(super) async fn find_dirs<'a>(
    admin: &Admin,
    replicas: impl Iterator<Item = &'a Replica>,
) -> Thrown<BTreeMap<&'a Replica, ReplicaDirs>> {
    let mut by_replica: BTreeMap<&Replica, ReplicaDirs> =
        replicas.map(|replica| (replica, ReplicaDirs::default())).collect();
    let brokers: BTreeSet<i32> = by_replica.keys().map(|replica| replica.broker).collect();
    for broker in brokers {
        let dirs = admin.describe_log_dirs(broker).await?;
        for dir in dirs.into_iter().filter_map(|(_, dir)| dir.ok()) {
            for found in dir.replicas {
                let Some(replica_dirs) = by_replica.get_mut(&Replica { broker, partition: found.partition })
                else {
                    continue;
                };
                let part = if found.is_future { &mut replica_dirs.future } else { &mut replica_dirs.current };
                *part = Some(dir.path.clone());
            }
        }
    }
    Ok(by_replica)
}

/// The directories of the replicas on brokers that have several, so that a rollback restores them. A broker
/// that is down or refuses the request is left out, because it must not block a reassignment.
pub(super) async fn current_dirs(
    admin: &Admin,
    replicas: &BTreeMap<TopicPartition, Vec<i32>>,
) -> Thrown<BTreeMap<Replica, String>> {
    let mut brokers: Vec<i32> = admin.describe_cluster().await?.nodes.iter().map(|node| node.id).collect();
    brokers.retain(|broker| replicas.values().any(|ids| ids.contains(broker)));
    let mut current = BTreeMap::new();
    for broker in brokers {
        let Ok(Ok(dirs)) = tokio::time::timeout(DESCRIBE_TIMEOUT, admin.describe_log_dirs(broker)).await
        else {
            continue;
        };
        if dirs.len() == 1 {
            continue;
        }
        for dir in dirs.into_iter().filter_map(|(_, dir)| dir.ok()) {
            let found = dir.replicas.into_iter().filter(|found| !found.is_future);
            current.extend(
                found.map(|found| (Replica { broker, partition: found.partition }, dir.path.clone())),
            );
        }
    }
    Ok(current)
}

/// Starts the moves. A broker must have a replica before it can move it, so the tool tries again for some
/// time.
pub(super) async fn start(
    admin: &Admin,
    mut dirs: BTreeMap<Replica, String>,
    timeout: Duration,
) -> Thrown<()> {
    let start = Instant::now();
    loop {
        for replica in try_to_start(admin, &dirs).await? {
            let Replica { broker, partition } = &replica;
            let dir = dirs.remove(&replica).unwrap_or_default();
            screen::out(format!(
                "Successfully started moving log directory to {dir} for replica {partition} with broker {broker} "
            ));
        }

        if dirs.is_empty() {
            return Ok(());
        }
        if start.elapsed() >= timeout {
            let ending = if dirs.len() == 1 { "" } else { "s" };
            let replicas = dirs.keys().map(Replica::to_string).collect::<Vec<_>>().join(",");
            let message =
                format!("Timed out before log directory move{ending} could be started for: {replicas}");
            return Err(Exception::terse(message));
        }

        tokio::time::sleep(RETRY_BACKOFF).await;
    }
}

/// Returns the replicas whose moves have started.
async fn try_to_start(admin: &Admin, dirs: &BTreeMap<Replica, String>) -> Thrown<Vec<Replica>> {
    let mut started = Vec::new();
    for (replica, dir) in dirs {
        match admin.alter_log_dir(replica.broker, &replica.partition, dir).await {
            Ok(()) => started.push(replica.clone()),
            Err(Error::Refused { code: ErrorCode::REPLICA_NOT_AVAILABLE, .. }) => {}
            Err(Error::Refused { code, .. }) => {
                let reason = Exception::of_code(code, None);
                return Err(Exception::command_failed(format!(
                    "Failed to alter dir for {replica}: {reason}"
                )));
            }
            Err(error) => return Err(error.into()),
        }
    }
    Ok(started)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn log_dir_move_status_depends_on_the_current_and_future_directory() {
        let replica = Replica { broker: 1, partition: ("orders", 0).into() };
        let state = |current: Option<&str>, future: Option<&str>| {
            let dirs = ReplicaDirs { current: current.map(str::to_owned), future: future.map(str::to_owned) };
            dirs.describe(&replica, "/new")
        };
        assert_eq!(state(Some("/new"), None), "Reassignment of replica orders-0-1 completed successfully.");
        assert_eq!(
            state(Some("/old"), Some("/new")),
            "Reassignment of replica orders-0-1 is still in progress."
        );
        assert!(state(Some("/old"), None).contains("is not being moved from log dir /old to /new"));
        assert!(state(Some("/old"), Some("/other")).contains("to log dir /other instead of /new"));
        assert!(state(None, None).contains("is not found in any live log dir on broker 1"));
    }

    #[test]
    fn log_dir_move_is_not_finished_if_the_replica_is_missing() {
        assert!(!ReplicaDirs::default().is_stationary());
        assert!(ReplicaDirs { current: Some("/old".to_owned()), future: None }.is_stationary());
    }
}
