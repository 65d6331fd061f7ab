//! The consumer's task. It keeps the membership, sends the commits, looks up positions, and runs the timers,
//! however fast or slowly the application receives.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Instant;

use futures_util::future::BoxFuture;
use futures_util::stream::FuturesUnordered;
use futures_util::{FutureExt, StreamExt};
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;

use super::fetcher::Fetcher;
use super::listener::{ListenerSlot, Rebalance};
use super::offsets::{is_outdated, store};
use super::positions::FetchJob;
use super::shared::{Inboxes, Shared};
use super::state::{Commit, Job, State};
use crate::admin::OffsetAt;
use crate::client::Absent;
use crate::config::IsolationLevel;
use crate::error::{Error, Result};
use crate::target::Target;

/// Tells the state when the task ends, even if that is because its runtime has ended.
struct Alive {
    shared: Arc<Shared>,
    /// Stops the fetchers, whose responses must not reach the state after another task has taken over.
    ended: CancellationToken,
}

impl Drop for Alive {
    fn drop(&mut self) {
        self.ended.cancel();
        self.shared.task_ended();
    }
}

/// Runs until the consumer is closed or dropped, and the `membership` has left its group.
pub(super) fn run(
    shared: Arc<Shared>,
    inboxes: Inboxes,
    listener: ListenerSlot,
    membership: Option<BoxFuture<'static, ()>>,
) -> impl Future<Output = ()> {
    let alive = Alive { ended: shared.closed.child_token(), shared };
    async move {
        let (Alive { shared, ended }, Inboxes { jobs, new_fetchers, commits }) = (&alive, inboxes);
        let work = async {
            tokio::join!(
                run_jobs(shared, jobs, listener),
                run_commits(shared, commits),
                start_fetchers(shared, ended, new_fetchers)
            )
        };
        let membership = async {
            if let Some(membership) = membership {
                membership.await;
            }
        };
        tokio::join!(shared.closed.run_until_cancelled(work), membership);
    }
}

async fn start_fetchers(
    shared: &Arc<Shared>,
    ended: &CancellationToken,
    mut new: mpsc::UnboundedReceiver<mpsc::UnboundedReceiver<FetchJob>>,
) {
    while let Some(requests) = new.recv().await {
        net::tasks::spawn(Fetcher::new(shared.clone(), ended.clone()).run(requests));
    }
}

async fn run_jobs(shared: &Arc<Shared>, mut jobs: mpsc::UnboundedReceiver<Job>, listener: ListenerSlot) {
    let mut lookups = FuturesUnordered::new();
    // The listener is the application's code, so it gets tasks of its own.
    let mut callbacks = JoinSet::new();
    loop {
        let timer = shared.update(|state| state.next_timer());
        let sleep = tokio::time::sleep_until(timer.into());
        tokio::select! {
            Some(job) = jobs.recv() => match job {
                Job::Rebalance(callback) => {
                    callbacks.spawn(Rebalance::run(shared.clone(), callback, listener.lock().clone()));
                }
                Job::Reschedule => {}
                job => lookups.push(look_up(shared, job).boxed()),
            },
            Some(()) = lookups.next() => {}
            Some(ended) = callbacks.join_next() => {
                if let Some(panic) = ended.err().and_then(|error| error.try_into_panic().ok()) {
                    // The rebalance can never finish.
                    shared.update(|state| state.listener_panicked(panic));
                    shared.closed.cancel();
                }
            }
            () = sleep => shared.update(|state| state.tick(Instant::now())),
        }
    }
}

async fn look_up(shared: &Shared, job: Job) {
    let client = &shared.client;
    match job {
        Job::FetchCommitted(requested) => {
            let partitions: Vec<_> =
                requested.iter().map(|requested| (*requested.partition).clone()).collect();
            let committed = match &*client.config().group_id {
                "" => Ok(BTreeMap::new()),
                group => client.admin().stable_offsets(group, &partitions).await,
            };
            shared.update(|state| state.committed_found(&requested, &committed, Instant::now()));
        }
        Job::ListOffsets(requested) => {
            let questions: Vec<_> =
                requested.iter().map(|(requested, at)| ((*requested.partition).clone(), *at)).collect();
            let found = client.admin().list_offsets(questions).await.into_iter().collect();
            shared.update(|state| state.offsets_found(&requested, found, Instant::now()));
        }
        Job::AwaitStarts(starts, result) => {
            let result = result.await.unwrap_or(Err(Error::Closed));
            shared.update(|state| state.starts_committed(&starts, &result, Instant::now()));
        }
        Job::FindEnds(partitions) => {
            let asked_at = Instant::now();
            let ends = partitions.into_iter().map(|partition| (partition, OffsetAt::Latest));
            let found = client.admin().list_offsets_as(IsolationLevel::ReadUncommitted, ends).await;
            shared.update(|state| state.ends_found(found.into_iter().collect(), asked_at));
        }
        Job::CompareFollowers(partitions) => {
            let ends = partitions.into_iter().map(|partition| (partition, OffsetAt::Latest));
            let found = client.admin().list_offsets_as(IsolationLevel::ReadUncommitted, ends).await;
            shared.update(|state| state.leader_ends_found(found, Instant::now()));
        }
        Job::FindLeaders(topics, absent) => {
            let refreshed = client.find_leaders(&topics, absent).await.and_then(|()| {
                let metadata = client.metadata();
                topics.iter().try_for_each(|topic| metadata.allowed(topic))?;
                Ok(!topics.iter().all(|topic| metadata.has_topic(topic)))
            });
            shared.update(|state| state.leaders_found(refreshed));
        }
        Job::CreateTopics(topics) => {
            let names: Vec<&str> = topics.iter().map(String::as_str).collect();
            let request = |version| Absent::IsCreated.about(version, &names);
            // Non-retriable errors are left for the membership to report.
            while client.call_as(Target::Any, request).await.is_err_and(|error| error.is_retriable()) {}
            shared.update(State::recount);
        }
        Job::Rebalance(_) | Job::Reschedule => {}
    }
}

/// Sends the commits in their order. One that nobody waits for gives way to the next, because its retry would
/// move the group back to older offsets. A request that it has already sent stays ahead on the connection.
async fn run_commits(shared: &Shared, mut commits: mpsc::UnboundedReceiver<Commit>) {
    let mut next = commits.recv().await;
    while let Some(mut commit) = next {
        let mut reply = commit.reply.take();
        let superseded = async {
            if let Some(reply) = &mut reply {
                reply.closed().await;
            }
            commits.recv().await
        };

        let result = tokio::select! {
            biased;
            result = send_commit(shared, &commit) => result,
            newer = superseded => {
                next = newer;
                continue;
            }
        };
        match (reply, result) {
            (Some(reply), result) => drop(reply.send(result)),
            (None, Err(error)) => tracing::warn!("offsets were not committed: {error}"),
            (None, Ok(())) => {}
        }
        next = commits.recv().await;
    }
}

/// During a rebalance, retries with the latest generation or member epoch for as long as the assignment
/// lasts.
async fn send_commit(shared: &Shared, commit: &Commit) -> Result<()> {
    let (config, start) = (shared.client.config(), Instant::now());
    loop {
        let credentials = shared.update(|state| state.authorize(commit))?;
        match store(&shared.client, &credentials, &commit.offsets).await {
            Ok(()) => break,
            Err(error)
                if credentials.generation >= 0
                    && is_outdated(&error)
                    && start.elapsed() < config.default_api_timeout =>
            {
                tokio::time::sleep(config.retry_backoff).await;
            }
            Err(error) => return Err(error),
        }
    }

    shared.update(|state| state.committed(commit));
    Ok(())
}
