//! Logs warnings if a disk hangs while a node starts or stops. In a running broker,
//! [`crate::tasks::stalled_dirs`] detects hung disks instead.
//!
//! A blocked thread cannot log, so it registers the path before it starts the work, and a watchdog thread
//! logs the warnings. The watchdog runs only while paths are registered.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use parking_lot::Mutex;

/// The delay before the first warning. Each further warning comes when the total wait has doubled.
const FIRST_WARNING: Duration = Duration::from_secs(3);
/// The longest pause between two warnings.
const MAX_WARNING_INTERVAL: Duration = Duration::from_secs(300);
const CHECK_INTERVAL: Duration = Duration::from_millis(250);

static WAITS: Mutex<Waits> = Mutex::new(Waits { next: 0, active: BTreeMap::new(), is_watched: false });

struct Waits {
    next: u64,
    active: BTreeMap<u64, Wait>,
    is_watched: bool,
}

struct Wait {
    path: PathBuf,
    began: Instant,
    warn_after: Duration,
}

impl Wait {
    /// Returns whether a warning is due after waiting this long, and if so schedules the next one.
    fn is_due(&mut self, waited: Duration) -> bool {
        let is_due = waited >= self.warn_after;
        if is_due {
            self.warn_after = waited + waited.min(MAX_WARNING_INTERVAL);
        }
        is_due
    }
}

/// A guard for disk work under a path. If the guard is held for a long time, warnings that name the path are
/// logged.
#[must_use = "the work ends when this is dropped"]
pub struct DiskWait(u64);

impl DiskWait {
    /// Starts monitoring disk work under `path`.
    pub fn at(path: impl AsRef<Path>) -> Self {
        let wait = Wait { path: path.as_ref().to_owned(), began: Instant::now(), warn_after: FIRST_WARNING };
        let mut waits = WAITS.lock();
        let id = waits.next;
        waits.next += 1;
        waits.active.insert(id, wait);

        if !waits.is_watched {
            // If the watchdog thread cannot be started, the work continues without warnings.
            waits.is_watched =
                std::thread::Builder::new().name("minikafka-disks".into()).spawn(watch).is_ok();
        }
        Self(id)
    }
}

impl Drop for DiskWait {
    fn drop(&mut self) {
        WAITS.lock().active.remove(&self.0);
    }
}

fn watch() {
    loop {
        std::thread::sleep(CHECK_INTERVAL);
        let mut waits = WAITS.lock();
        if waits.active.is_empty() {
            waits.is_watched = false;
            return;
        }
        for wait in waits.active.values_mut() {
            let waited = wait.began.elapsed();
            if wait.is_due(waited) {
                let (seconds, path) = (waited.as_secs(), wait.path.display());
                tracing::warn!(
                    "This node has waited {seconds} s for {path}: the disk is unresponsive, or there is a \
                     lot of data to read"
                );
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn slow_disk_warnings_repeat_at_growing_intervals_up_to_a_maximum() {
        let mut wait = Wait { path: PathBuf::new(), began: Instant::now(), warn_after: FIRST_WARNING };
        let warned: Vec<u64> = (0..1_000).filter(|at| wait.is_due(Duration::from_secs(*at))).collect();
        assert_eq!(warned, [3, 6, 12, 24, 48, 96, 192, 384, 684, 984]);
    }
}
