//! Closes a consumer: waits for the records in progress, commits the processed ones, and leaves the group.

use super::state::State;
use super::{Consumer, poll_timer};
use crate::error::{Error, Result};
use crate::retry::closing_time;

impl Consumer {
    /// Commits the offsets of the processed records if `enable.auto.commit` is set, and leaves the group.
    /// Dropping a consumer also leaves the group, but does not commit.
    ///
    /// The records of the last [`Consumer::recv`] or [`Consumer::poll`] do not count as processed, because
    /// their handler may have failed or been cancelled. The group gets them again, and a warning names them.
    /// If they are done, call [`Consumer::commit`] first.
    ///
    /// It waits for brokers for at most 30 seconds, or `request.timeout.ms` if that is less, and as long again
    /// for any [`PendingRecord`](crate::PendingRecord). The rebalance listener always runs to completion.
    ///
    /// ```no_run
    /// # async fn example(mut consumer: minikafka_client::Consumer) -> minikafka_client::Result<()> {
    /// println!("{:?}", consumer.recv().await?.value);
    /// consumer.commit().await?;
    /// consumer.close().await?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    ///
    /// Fails if the final commit is rejected or times out. Returns [`Error::Unfinished`] if pending records
    /// were neither marked nor dropped in time, and any [`Error::Gap`] that no other call has returned.
    pub async fn close(mut self) -> Result<()> {
        let finished = self.wait_for_records().await;

        let limit = closing_time(self.shared.client.config());
        let close_timed_out = self.shared.close_timed_out.clone();
        let mut closed = std::pin::pin!(self.commit_and_leave());
        if let Ok(closed) = tokio::time::timeout(limit, &mut closed).await {
            return closed.and(finished);
        }

        // Stop waiting for brokers, but let the listener finish.
        close_timed_out.cancel();
        closed.await.and(finished)
    }

    async fn wait_for_records(&self) -> Result<()> {
        let drained = async {
            let _waiting = poll_timer::Waiting::new(&self.shared.poll_timer);
            while self.shared.update(State::drain_all) > 0 {
                self.shared.changed().await;
            }
        };
        let _ = tokio::time::timeout(closing_time(self.shared.client.config()), drained).await;

        match self.shared.update(State::drain_all) {
            0 => Ok(()),
            count => Err(Error::Unfinished(count)),
        }
    }

    async fn commit_and_leave(&mut self) -> Result<()> {
        let (offsets, tenure) = self.update(|state| (state.last_offsets(), state.tenure()));
        if !offsets.is_empty() {
            self.start();
        }
        let committed = self.shared.commit(offsets, tenure).await;

        // Finish any rebalance in progress, then revoke the remaining partitions.
        self.finish_rebalance().await;
        self.update(State::release_all);
        self.finish_rebalance().await;

        self.shared.closed.cancel();
        let task = self.starter.task.lock().take();
        if let Some(task) = task {
            self.shared.close_timed_out.run_until_cancelled(task).await;
        }
        self.update(State::take_gaps).and(committed)
    }

    async fn finish_rebalance(&mut self) {
        while self.update(|state| state.is_rebalancing()) {
            self.shared.changed().await;
        }
        self.update(State::resume_panic);
    }
}
