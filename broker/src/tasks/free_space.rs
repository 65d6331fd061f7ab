//! Measures the free space of a log directory that has a [reserve](crate::replica::reserve), and logs an
//! error when the free space has shrunk to the reserve.
//!
//! Each directory has its own task, so a hung disk delays no other.

use std::fs;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use tokio_util::sync::CancellationToken;

use crate::blocking::blocking;
use crate::replica::manager::ReplicaManager;

/// The time between two measurements while the free space does not change.
const IDLE_INTERVAL: Duration = Duration::from_secs(1);
/// The time between two measurements while the free space is changing. The free space has to be measured, and
/// not just computed from the appended bytes, because other programs may write to the same volume.
const BUSY_INTERVAL: Duration = Duration::from_millis(100);
/// The maximum number of stray directories that one log message lists. A stray directory holds the log of a
/// removed replica, and is kept until an administrator deletes it.
const NAMED_STRAYS_MAX: usize = 10;

/// Runs until it is cancelled or the directory fails. Returns immediately if the directory has no reserve.
pub(crate) async fn run(replicas: Arc<ReplicaManager>, log_dir: usize, cancel: CancellationToken) {
    cancel.run_until_cancelled(watch(replicas, log_dir)).await;
}

async fn watch(replicas: Arc<ReplicaManager>, log_dir: usize) {
    let dir = &replicas.dirs()[log_dir];
    let mut last_space = None;
    // The stray directories listed in the last error message. `None` while the reserve is not reached.
    let mut reported: Option<Vec<String>> = None;
    while dir.reserve.is_enabled() && !dir.is_offline() {
        let shared = replicas.clone();
        let measured = blocking(move || shared.dirs()[log_dir].update_reserve()).await;

        if let Some(space) = measured.filter(|space| space.usable <= dir.reserve.bytes(*space)) {
            // The message lists the stray directories, because deleting them frees space. More may appear
            // later, so look them up each time, and log again if the list has changed.
            let path = dir.dir.path().to_owned();
            let strays = blocking(move || stray_dirs(&path)).await;
            if reported.as_ref() != Some(&strays) {
                tracing::error!(
                    "Log directory {} has {} bytes free, and log.dir.reserved.space reserves {}. Its replicas take no \
                     records until space is freed: delete records or topics, lower the retention, or enlarge the volume{}",
                    dir.absolute_path(),
                    space.usable,
                    dir.reserve.bytes(space),
                    advice_about(&strays)
                );
            }
            reported = Some(strays);
        } else if measured.is_some() && reported.take().is_some() {
            tracing::info!("Log directory {} has free space again, and takes records", dir.absolute_path());
        }

        let is_idle = reported.is_some() || measured == last_space;
        last_space = measured;
        tokio::time::sleep(if is_idle { IDLE_INTERVAL } else { BUSY_INTERVAL }).await;
    }
}

/// Returns the sorted names of the stray replica directories in a log directory. This blocks.
fn stray_dirs(log_dir: &Path) -> Vec<String> {
    let entries = fs::read_dir(log_dir).into_iter().flatten().flatten();
    let names = entries.filter_map(|entry| entry.file_name().into_string().ok());
    let mut strays: Vec<String> = names.filter(|name| name.ends_with("-stray")).collect();
    strays.sort();
    strays
}

fn advice_about(strays: &[String]) -> String {
    if strays.is_empty() {
        return String::new();
    }

    let (named, others) = strays.split_at(strays.len().min(NAMED_STRAYS_MAX));
    let others = if others.is_empty() { String::new() } else { format!(" and {} more", others.len()) };
    format!(". Stray folders hold space until you delete them: {named:?}{others}")
}
