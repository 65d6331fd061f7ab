//! Finds out whether a broker that has lost a log directory may join the cluster.
//!
//! A broker creates an empty log for each replica that it does not find on its disks. If the replica is in the
//! ISR, it can be elected, and would then serve the partition as empty. So the broker joins only once each such
//! partition has another in-sync replica on a running broker.

use std::collections::{BTreeSet, HashSet};
use std::time::Duration;

use futures_util::future::join_all;
use metadata::zookeeper::znode::{BrokerZnode, PartitionStateZnode, TopicZnode};
use net::LogPause;
use net::probe::Reach;
use storage::TopicPartition;
use tokio::time::Instant;
use zookeeper::client::{Client, Error};

use super::registration::probe;
use super::{Unusable, ZkBroker};
use crate::store::zookeeper::session::reader::Reader;

/// Each child has the ids of one broker's log directories, one on each line. Apache Kafka ignores these znodes.
pub const DIRECTORIES_PATH: &str = "/cluster/minikafka-directories";
const CHECK_INTERVAL: Duration = Duration::from_millis(500);

/// An in-sync replica of this broker that is on none of its disks.
#[derive(Debug)]
struct MissingLog {
    name: TopicPartition,
    /// The other members of the ISR.
    others: Vec<i32>,
}

/// Some partitions that a broker must not serve as empty.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error("{example}{}", match .count - 1 { 0 => String::new(), more => format!(" and {more} more partitions") })]
pub struct MissingLogs {
    example: TopicPartition,
    count: usize,
}

#[derive(Debug, PartialEq, Eq)]
enum Verdict {
    Join,
    /// The other in-sync replicas of these partitions are on brokers that do not run.
    Wait(MissingLogs),
    /// These partitions have no other in-sync replica.
    Refuse(MissingLogs),
}

fn judge(missing: &[MissingLog], running: &BTreeSet<i32>) -> Verdict {
    let select = |is_selected: &dyn Fn(&MissingLog) -> bool| {
        let names: BTreeSet<_> = missing.iter().filter(|log| is_selected(log)).map(|log| &log.name).collect();
        // Users know their own topics best, and the names of the internal ones sort first.
        names.last().map(|name| MissingLogs { example: (*name).clone(), count: names.len() })
    };

    if let Some(logs) = select(&|log| log.others.is_empty()) {
        return Verdict::Refuse(logs);
    }
    select(&|log| !log.others.iter().any(|id| running.contains(id))).map_or(Verdict::Join, Verdict::Wait)
}

impl ZkBroker {
    /// The ids of the log directories that broker `id` has last run with.
    pub(crate) async fn directories(&self, id: i32) -> Result<BTreeSet<String>, Unusable> {
        let path = &format!("{DIRECTORIES_PATH}/{id}");
        let data = self.retry_unless_rejected(|client| async move {
            client.sync().await?;
            match client.get_data(path).await {
                Err(Error::NoNode) => Ok(Vec::new()),
                read => read.map(|(data, _)| data),
            }
        });
        Ok(String::from_utf8_lossy(&data.await?).lines().map(str::to_owned).collect())
    }

    /// Stores the ids of the log directories that broker `id` runs with.
    pub(crate) async fn set_directories(&self, id: i32, ids: &BTreeSet<String>) -> Result<(), Unusable> {
        let path = format!("{DIRECTORIES_PATH}/{id}");
        let lines = Vec::from_iter(ids.iter().map(String::as_str)).join("\n");
        self.retry_unless_rejected(|_| self.write(&path, lines.as_bytes())).await
    }

    /// Waits until broker `id`, whose disks have the logs in `found`, may join the cluster.
    ///
    /// # Errors
    /// The broker lacks the only in-sync replica of a partition.
    pub(crate) async fn check_logs(
        &self,
        id: i32,
        found: &HashSet<TopicPartition>,
    ) -> Result<(), MissingLogs> {
        let warned = LogPause::default();
        loop {
            let missing = self.retry(|client| missing_logs(client, id, found)).await;
            let others = missing.iter().flat_map(|log| log.others.iter().copied()).collect();
            let running = self.retry(|client| running_brokers(client, &others)).await;

            match judge(&missing, &running) {
                Verdict::Join => return Ok(()),
                Verdict::Refuse(logs) => return Err(logs),
                Verdict::Wait(logs) if warned.is_over(Instant::now()) => tracing::warn!(
                    "The log directories lack {logs}. Waiting for a broker with another in-sync replica. If a disk \
                     is not mounted, stop this broker and mount it. If the records are gone from all brokers, start \
                     once with recreate.lost.partitions=true"
                ),
                Verdict::Wait(_) => {}
            }
            tokio::time::sleep(CHECK_INTERVAL).await;
        }
    }
}

/// Reads which in-sync replicas broker `id` lacks. A partition without a readable state has no leader, and is
/// left out. So is a topic that is being deleted.
async fn missing_logs(
    client: Client,
    id: i32,
    found: &HashSet<TopicPartition>,
) -> Result<Vec<MissingLog>, Error> {
    client.sync().await?;
    let deleted: HashSet<String> = client.get_children("/admin/delete_topics").await?.0.into_iter().collect();
    let mut topics = client.get_children("/brokers/topics").await?.0;
    topics.retain(|topic| !deleted.contains(topic));

    let mut reader = Reader::without_watches(client);
    let paths: Vec<_> = topics.iter().map(|topic| TopicZnode::path(topic)).collect();
    let mut names = Vec::new();
    for (topic, znode) in topics.iter().zip(reader.data(&paths).await?) {
        let Some(Ok(znode)) = znode.map(|znode| TopicZnode::decode(&znode.data)) else { continue };
        let own = znode.partitions.iter().filter(|(_, assignment)| assignment.replicas.contains(&id));
        names.extend(own.map(|(partition, _)| TopicPartition::new(topic, *partition)));
    }
    names.retain(|name| !found.contains(name));

    let paths: Vec<_> =
        names.iter().map(|name| PartitionStateZnode::path(&name.topic, name.partition)).collect();
    let missing = names.into_iter().zip(reader.data(&paths).await?).filter_map(|(name, znode)| {
        let isr = PartitionStateZnode::decode(&znode?.data).ok()?.isr;
        let others = isr.iter().copied().filter(|other| *other != id).collect();
        isr.contains(&id).then_some(MissingLog { name, others })
    });
    Ok(missing.collect())
}

/// Those of `ids` that respond. A registration is not enough, because it outlives a crash for a while.
async fn running_brokers(client: Client, ids: &BTreeSet<i32>) -> Result<BTreeSet<i32>, Error> {
    let paths: Vec<_> = ids.iter().copied().map(BrokerZnode::path).collect();
    let znodes = Reader::without_watches(client).data(&paths).await?;

    let checks = ids.iter().zip(znodes).map(async |(id, znode)| {
        let listeners = BrokerZnode::decode(&znode?.data).ok()?.listeners;
        join_all(listeners.iter().map(probe)).await.contains(&Reach::Responding).then_some(*id)
    });
    Ok(join_all(checks).await.into_iter().flatten().collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn broker_joins_only_if_each_missing_log_has_another_running_in_sync_replica() {
        let judge = |others: &[&[i32]], running: &[i32]| {
            let log = |(at, others): (i32, &&[i32])| MissingLog {
                name: TopicPartition::new("t", at),
                others: others.to_vec(),
            };
            judge(&(0..).zip(others).map(log).collect::<Vec<_>>(), &running.iter().copied().collect())
        };
        let only = |at| MissingLogs { example: TopicPartition::new("t", at), count: 1 };

        assert_eq!(judge(&[], &[]), Verdict::Join);
        assert_eq!(judge(&[&[2, 3], &[3]], &[3]), Verdict::Join);
        assert_eq!(judge(&[&[2, 3], &[3]], &[2]), Verdict::Wait(only(1)));
        assert_eq!(judge(&[&[], &[3]], &[2]), Verdict::Refuse(only(0)));
    }
}
