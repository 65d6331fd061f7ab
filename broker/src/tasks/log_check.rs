//! Slowly verifies all logs of a directory, so that damage is found while other replicas are still intact.
//!
//! A pass visits the logs in the order of their names. Its position is stored, so a restart does not begin again.
//! Between passes, the task only sleeps.

use std::sync::Arc;
use std::time::Duration;

use storage::TopicPartition;
use storage::dirs::CheckState;
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;

use crate::clock::{self, millis};
use crate::context::Context;
use crate::replica::manager::ReplicaManager;
use crate::replica::partition::Partition;

/// A starting broker has enough to read, so a pass waits this long, or for its interval if that is shorter.
const STARTUP_DELAY_MS: i64 = 600_000;
const SAVE_INTERVAL: Duration = Duration::from_secs(60);
/// A read of fewer bytes costs a disk about as much as one of this size.
const MIN_READ_BYTES: u64 = 64 << 10;

/// How long a starting or idle check waits before it goes on.
fn wait_ms(state: &CheckState, interval_ms: i64, now_ms: i64) -> i64 {
    let since_ms = now_ms.saturating_sub(state.began_ms).max(0);
    if state.next.is_some() { 0 } else { (interval_ms - since_ms).max(0) }
}

/// The pause after a read. The check uses the disk for at most a tenth of the time, so it slows down when clients
/// keep the disk busy.
fn pause(bytes: u64, took: Duration, bytes_per_second: i64) -> Duration {
    Duration::from_secs_f64(bytes.max(MIN_READ_BYTES) as f64 / bytes_per_second as f64).max(took * 9)
}

/// Runs until it is cancelled or the directory fails.
pub(crate) async fn run(ctx: Arc<Context>, log_dir: usize, cancel: CancellationToken) {
    let settings = ctx.settings();
    let (interval_ms, bytes_per_second) =
        (settings.log_check_interval_ms, settings.log_check_bytes_per_second);
    let (replicas, state) = (ctx.replicas.clone(), CheckState::default());
    let mut check =
        Check { replicas, log_dir, bytes_per_second, saved: state.clone(), state, saved_at: Instant::now() };

    if check.load().await.is_some() {
        cancel.run_until_cancelled(check.repeat(interval_ms)).await;
        check.save().await;
    }
}

struct Check {
    replicas: Arc<ReplicaManager>,
    log_dir: usize,
    bytes_per_second: i64,
    /// Its `damaged` list has the places of the last run that are not checked yet.
    state: CheckState,
    saved: CheckState,
    saved_at: Instant,
}

// Each method returns `None` if the directory has failed.
impl Check {
    async fn on_disk<T: Send + 'static>(
        &self,
        work: impl FnOnce(&ReplicaManager) -> T + Send + 'static,
    ) -> Option<T> {
        let replicas =
            Some(self.replicas.clone()).filter(|replicas| !replicas.dirs()[self.log_dir].is_offline())?;
        self.replicas.read_blocking(self.log_dir, move || work(&replicas)).await
    }

    async fn load(&mut self) -> Option<()> {
        let at = self.log_dir;
        self.state = self.on_disk(move |replicas| replicas.dirs()[at].dir.check_state()).await?;
        self.saved = self.state.clone();
        Some(())
    }

    async fn save(&mut self) -> Option<()> {
        let at = self.log_dir;
        let mut state = self.state.clone();
        state
            .damaged
            .extend(self.replicas.damage_in(at).into_iter().map(|(name, offsets)| (name, offsets.start)));
        self.saved_at = Instant::now();
        if state == self.saved {
            return Some(());
        }

        self.saved = state.clone();
        let written = self.on_disk(move |replicas| replicas.dirs()[at].dir.write_check_state(&state)).await?;
        if let Err(error) = written {
            tracing::warn!("The position of the log check is not saved: {error}");
        }
        Some(())
    }

    async fn repeat(&mut self, interval_ms: i64) -> Option<()> {
        while let Some((name, offset)) = self.state.damaged.last().cloned() {
            if let Some(partition) = self.find(&name) {
                self.segment(&partition, offset).await?;
            }
            self.state.damaged.pop();
        }
        if interval_ms == 0 {
            return std::future::pending().await;
        }

        sleep(millis(STARTUP_DELAY_MS.min(interval_ms))).await;
        loop {
            sleep(millis(wait_ms(&self.state, interval_ms, clock::now_ms()))).await;
            self.pass().await?;
        }
    }

    fn find(&self, name: &TopicPartition) -> Option<Arc<Partition>> {
        let partition = self.replicas.by_name(&name.topic, name.partition).ok();
        partition.filter(|partition| partition.log_dir() == self.log_dir)
    }

    async fn pass(&mut self) -> Option<()> {
        let resumed = self.state.next.clone();
        if resumed.is_none() {
            self.state.began_ms = clock::now_ms();
        }
        let mut names: Vec<_> = self.replicas.all().iter().map(|partition| partition.name.clone()).collect();
        names.retain(|name| resumed.as_ref().is_none_or(|(first, _)| first <= name));
        names.sort_unstable();

        for name in names {
            let Some(partition) = self.find(&name) else { continue };
            let end = partition.log_end_offset();
            let mut offset =
                resumed.as_ref().filter(|(first, _)| *first == name).map_or(0, |(_, offset)| *offset);
            while offset < end {
                self.state.next = Some((name.clone(), offset));
                if self.saved_at.elapsed() >= SAVE_INTERVAL {
                    self.save().await?;
                }
                offset = self.segment(&partition, offset).await?;
            }
        }

        self.state.next = None;
        self.save().await
    }

    /// Checks the segment that contains `offset`, and returns the offset at which to go on.
    async fn segment(&self, partition: &Arc<Partition>, offset: i64) -> Option<i64> {
        let checked = partition.clone();
        let check = self.on_disk(move |replicas| replicas.begin_check(&checked, offset)).await?;
        let Some(mut check) = check.filter(|check| check.offsets().end > offset) else {
            return Some(i64::MAX);
        };

        loop {
            let (checked, began) = (partition.clone(), Instant::now());
            let step =
                move |replicas: &ReplicaManager| (replicas.continue_check(&checked, &mut check), check);
            let (bytes, rest) = self.on_disk(step).await?;
            check = rest;

            let Some(bytes) = bytes else { return Some(check.offsets().end) };
            sleep(pause(bytes, began.elapsed(), self.bytes_per_second)).await;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pass_is_due_one_interval_after_the_last_one_began_or_at_once_if_that_is_incomplete() {
        let complete = CheckState { began_ms: 5_000, ..CheckState::default() };
        let incomplete = CheckState { next: Some((TopicPartition::new("t", 0), 7)), ..complete.clone() };

        assert_eq!([4_000, 5_300, 9_000].map(|now_ms| wait_ms(&complete, 1_000, now_ms)), [1_000, 700, 0]);
        assert_eq!(wait_ms(&incomplete, 1_000, 5_300), 0);
    }

    #[test]
    fn check_keeps_to_its_rate_and_slows_down_on_a_busy_disk() {
        let pause_ms = |took_ms| pause(1 << 20, Duration::from_millis(took_ms), 8 << 20).as_millis();

        assert_eq!([1, 100].map(pause_ms), [125, 900]);
    }
}
