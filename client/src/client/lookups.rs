//! The task that fetches a client's metadata.
//!
//! Callers only add their topics to the next round. The task sends one request for all of them, and stores
//! the response in the cache whether or not anybody still waits. It runs only while there is something to
//! look up.

use std::collections::BTreeSet;
use std::pin::pin;
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures_util::StreamExt;
use futures_util::future::BoxFuture;
use futures_util::stream::FuturesUnordered;
use protocol::ErrorCode;
use protocol::messages::{DescribeClusterRequest, MetadataResponse};
use tokio::sync::watch;
use tokio::time::timeout;

use super::{Absent, Answer, Client, Endpoint, accepted};
use crate::answers::Ask;
use crate::error::{Error, Result};

/// How long a node may take before a lookup also asks another one.
const HEDGE_DELAY: Duration = Duration::from_secs(1);

/// A task that has not run for this long is in a runtime that nobody drives, and is replaced.
const LEASE: Duration = Duration::from_secs(3);

type Outcome = Result<Arc<Answer<MetadataResponse>>>;

#[derive(Debug, Default)]
pub(super) struct Lookups {
    /// The rounds that have not started, oldest first. There is at most one for each value of [`Absent`].
    rounds: Vec<Round>,
    /// The number of the latest task.
    task: u64,
    /// When that task last ran. `None` if it has ended.
    ran_at: Option<Instant>,
}

#[derive(Debug)]
struct Round {
    absent: Absent,
    topics: BTreeSet<String>,
    outcome: watch::Sender<Option<Outcome>>,
}

impl Lookups {
    /// Adds topics to the next round, and returns the channel for its outcome.
    fn join(&mut self, topics: &[&str], absent: Absent) -> watch::Receiver<Option<Outcome>> {
        let at = self.rounds.iter().position(|round| round.absent == absent).unwrap_or_else(|| {
            self.rounds.push(Round { absent, topics: BTreeSet::new(), outcome: watch::Sender::new(None) });
            self.rounds.len() - 1
        });
        self.rounds[at].topics.extend(topics.iter().map(|topic| (*topic).to_owned()));
        self.rounds[at].outcome.subscribe()
    }

    fn is_running(&self, task: u64, now: Instant) -> bool {
        task == self.task && self.ran_at.is_some_and(|at| now < at + LEASE)
    }

    /// Returns the number of the task that serves the rounds, and whether the caller must start it.
    fn start(&mut self, now: Instant) -> (u64, bool) {
        let must_start = !self.is_running(self.task, now);
        if must_start {
            (self.task, self.ran_at) = (self.task + 1, Some(now));
        }
        (self.task, must_start)
    }

    fn renew(&mut self, task: u64, now: Instant) {
        if task == self.task {
            self.ran_at = Some(now);
        }
    }

    /// Takes the next round for this task. If there is none, the task must end.
    fn next(&mut self, task: u64, now: Instant) -> Option<Round> {
        if task != self.task {
            return None;
        }
        self.ran_at = (!self.rounds.is_empty()).then_some(now);
        self.ran_at.map(|_| self.rounds.remove(0))
    }

    /// Records the end of a task. If that is early, the waiting callers retry, and start another one.
    fn ended(&mut self, task: u64) {
        if task == self.task && self.ran_at.take().is_some() {
            self.rounds.clear();
        }
    }
}

struct Task {
    client: Client,
    number: u64,
}

impl Drop for Task {
    fn drop(&mut self) {
        self.client.shared.lookups.lock().ended(self.number);
    }
}

impl Task {
    async fn run(self) {
        let lookups = &self.client.shared.lookups;
        loop {
            let Some(round) = lookups.lock().next(self.number, Instant::now()) else { break };
            let topics: Vec<&str> = round.topics.iter().map(String::as_str).collect();

            let mut fetched = pin!(self.client.fetch_metadata(&topics, round.absent));
            let outcome = loop {
                match timeout(HEDGE_DELAY, &mut fetched).await {
                    Ok(outcome) => break outcome,
                    Err(_) => lookups.lock().renew(self.number, Instant::now()),
                }
            };
            round.outcome.send_replace(Some(outcome.map(Arc::new)));
        }
    }
}

impl Client {
    /// Refreshes the nodes and these topics with a request that is sent after this call. Cancelling the call
    /// does not cancel the refresh.
    pub(super) fn look_up<'a>(&'a self, topics: &'a [&'a str], absent: Absent) -> BoxFuture<'a, Outcome> {
        Box::pin(async move {
            loop {
                let (mut outcome, (number, must_start)) = {
                    let mut lookups = self.shared.lookups.lock();
                    (lookups.join(topics, absent), lookups.start(Instant::now()))
                };
                if must_start {
                    let client =
                        Client { connections: self.shared.connections.clone(), pinned: None, ..self.clone() };
                    net::tasks::spawn(Task { client, number }.run());
                }

                // Wait for as long as the task runs.
                while timeout(HEDGE_DELAY, outcome.changed()).await.is_err()
                    && self.shared.lookups.lock().is_running(number, Instant::now())
                {}
                if let Some(outcome) = &*outcome.borrow() {
                    return outcome.clone();
                }
                if outcome.has_changed().is_err() {
                    let what = "the runtime of the metadata lookup has ended";
                    return Err(Error::missing(ErrorCode::BROKER_NOT_AVAILABLE, what));
                }
            }
        })
    }

    async fn fetch_metadata(&self, topics: &[&str], absent: Absent) -> Result<Answer<MetadataResponse>> {
        if self.shared.endpoint == Endpoint::Brokers || !topics.is_empty() {
            let response = self.send_to_any(&|version| absent.about(version, topics)).await?;
            self.metadata().learn(&response.body, Instant::now());
            return Ok(response);
        }

        let request = DescribeClusterRequest::default().with_endpoint_type(Endpoint::Controllers as i8);
        let Answer { node, version, body } = self.send_to_any(&|_| request.clone()).await?;
        accepted("DescribeCluster", &node, body.error_code, body.error_message.as_deref())?;
        self.metadata().learn_cluster(&body, Instant::now());
        Ok(Answer { node, version, body: MetadataResponse::default() })
    }

    /// Sends a request that is safe to repeat to any node, and to further ones while all are silent. Returns
    /// the first response.
    pub(super) async fn send_to_any<Q: Ask>(
        &self,
        request: &(impl Fn(i16) -> Q + Sync),
    ) -> Result<Answer<Q::Response>> {
        let (mut tried, mut failed, mut pending) = (Vec::new(), Vec::new(), FuturesUnordered::new());
        loop {
            if let Some(node) = self.any(&tried) {
                tried.push(node.clone());
                pending.push(async move { (self.send_once(&node, request).await, node) });
            }

            match timeout(HEDGE_DELAY, pending.next()).await {
                Ok(Some((Err(error), node))) if error.is_retriable() && !pending.is_empty() => {
                    failed.push(node)
                }
                Ok(response) => return response.map_or(Err(Error::Closed), |(response, _)| response),
                Err(_) => {
                    // A node that has refused may be back before a silent one times out.
                    tried.retain(|node| !failed.contains(node));
                    failed.clear();
                    tried.iter().for_each(|node| self.health().is_slow(node, Instant::now()));
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lookups_that_arrive_during_a_round_are_merged_into_the_next() {
        let (mut lookups, now) = (Lookups::default(), Instant::now());
        lookups.join(&["a"], Absent::Stays);
        let (task, _) = lookups.start(now);
        assert_eq!(lookups.next(task, now).unwrap().topics.len(), 1);

        for (topic, absent) in [("a", Absent::Stays), ("new", Absent::IsCreated), ("b", Absent::Stays)] {
            lookups.join(&[topic], absent);
            assert_eq!(lookups.start(now), (task, false));
        }
        let rounds = std::iter::from_fn(|| lookups.next(task, now));
        assert_eq!(
            Vec::from_iter(rounds.map(|round| Vec::from_iter(round.topics).join(" "))),
            ["a b", "new"]
        );
        assert!(lookups.start(now).1);
    }

    #[test]
    fn task_that_no_longer_runs_is_replaced() {
        let (mut lookups, now) = (Lookups::default(), Instant::now());
        lookups.join(&["a"], Absent::Stays);
        let [old, new] = [now, now + LEASE].map(|now| lookups.start(now).0);

        assert!(lookups.next(old, now).is_none());
        lookups.ended(old);
        assert!(lookups.next(new, now).is_some());
    }
}
