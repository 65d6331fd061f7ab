//! Splits a request for many partitions by leader, and retries the partitions whose leader has moved.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::time::Instant;

use futures_util::future::join_all;
use protocol::ErrorCode;

use crate::answers::Ask;
use crate::client::{Client, api_name};
use crate::error::{Error, Result};
use crate::node::Node;
use crate::partition::TopicPartition;
use crate::target::{Target, is_elsewhere};

/// The request parameter for each partition, such as a timestamp or an offset.
pub(crate) type Questions = BTreeMap<TopicPartition, i64>;

/// The part of a response about one partition.
pub(crate) type Part<T> = (TopicPartition, ErrorCode, T);

impl Client {
    /// Queries the leader of each partition. `request` builds the request for one leader, and `parts` splits
    /// its response by partition.
    pub(crate) async fn send_to_leaders<Q: Ask, T>(
        &self,
        mut open: Questions,
        request: impl Fn(&Questions) -> Q,
        parts: impl Fn(Q::Response) -> Vec<Part<T>>,
    ) -> Vec<(TopicPartition, Result<T>)> {
        let mut attempts = self.attempts();
        let mut results = Vec::with_capacity(open.len());
        loop {
            let mut failed: Vec<(TopicPartition, Error)> = Vec::new();
            let by_leader = self.by_leader(&open, &mut failed).await;
            let requests = by_leader.into_values().map(|(node, questions)| async {
                let response = self.send_once(&node, &|_| request(&questions)).await;
                (node, questions, response)
            });

            for (node, questions, response) in join_all(requests).await {
                let response = match response {
                    Ok(response) => response.body,
                    Err(error) => {
                        failed.extend(questions.into_keys().map(|partition| (partition, error.clone())));
                        continue;
                    }
                };

                for (partition, part) in match_parts(questions, parts(response)) {
                    let Some((code, part)) = part else {
                        let what = format!("the response has no result for {partition}");
                        open.remove(&partition);
                        results.push((partition, Err(Error::missing(ErrorCode::UNKNOWN_SERVER_ERROR, what))));
                        continue;
                    };

                    let error =
                        || Error::Refused { api: api_name::<Q>(), node: node.clone(), code, message: None };
                    if is_elsewhere(code) {
                        failed.push((partition, error()));
                        continue;
                    }
                    open.remove(&partition);
                    let part = if code == ErrorCode::NONE { Ok(part) } else { Err(error()) };
                    results.push((partition, part));
                }
            }

            // A non-retriable error in one partition does not stop the retries of the others.
            let hopeful = failed.iter().rfind(|(_, error)| error.is_retriable());
            let Some((_, last)) = hopeful.or(failed.last()) else { return results };
            let pause = self.pause(&mut attempts, last.clone()).await;

            let now = Instant::now();
            for (partition, error) in failed {
                self.invalidate(Target::Leader(&partition.topic, partition.partition));
                match &pause {
                    Ok(()) if !attempts.is_final(&error, now) => {}
                    _ => {
                        open.remove(&partition);
                        results.push((partition, Err(error)));
                    }
                }
            }
            if open.is_empty() {
                return results;
            }
        }
    }

    /// Groups partitions by their leaders. Puts those without a leader into `failed`.
    async fn by_leader(
        &self,
        open: &Questions,
        failed: &mut Vec<(TopicPartition, Error)>,
    ) -> BTreeMap<i32, (Arc<Node>, Questions)> {
        let mut by_leader: BTreeMap<i32, (Arc<Node>, Questions)> = BTreeMap::new();
        let learnt = self.learn_topics(open.keys().map(|partition| partition.topic.as_str())).await;
        for (partition, question) in open {
            let metadata = self.metadata();
            match metadata.leader(&partition.topic, partition.partition, Instant::now()) {
                Some((node, _)) => {
                    let entry = by_leader.entry(node.id).or_insert_with(|| (node, Questions::new()));
                    entry.1.insert(partition.clone(), *question);
                }
                None => {
                    let missing = || metadata.no_leader(&partition.topic, partition.partition);
                    failed.push((partition.clone(), learnt.clone().err().unwrap_or_else(missing)));
                }
            }
        }
        by_leader
    }
}

/// Pairs each requested partition with its part of the response, or with `None` if the broker has omitted it.
fn match_parts<T>(
    questions: Questions,
    parts: Vec<Part<T>>,
) -> impl Iterator<Item = (TopicPartition, Option<(ErrorCode, T)>)> {
    let mut parts: HashMap<_, _> =
        parts.into_iter().map(|(partition, code, part)| (partition, (code, part))).collect();
    questions.into_keys().map(move |partition| {
        let part = parts.remove(&partition);
        (partition, part)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_requested_partition_gets_a_result_and_no_other_does() {
        let [answered, omitted, unasked] = [0, 1, 2].map(|index| TopicPartition::new("orders", index));
        let questions = Questions::from([(answered.clone(), 0), (omitted.clone(), 0)]);
        let parts = vec![(unasked, ErrorCode::NONE, 9), (answered.clone(), ErrorCode::NONE, 7)];

        let matched: Vec<_> = match_parts(questions, parts).collect();
        assert_eq!(matched, [(answered, Some((ErrorCode::NONE, 7))), (omitted, None)]);
    }
}
