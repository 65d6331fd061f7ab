//! Log directories, leader elections and partition reassignments.

use std::collections::BTreeMap;

use protocol::messages::alter_partition_reassignments_request::{ReassignablePartition, ReassignableTopic};
use protocol::messages::alter_replica_log_dirs_request::{AlterReplicaLogDir, AlterReplicaLogDirTopic};
use protocol::messages::describe_topic_partitions_request::{Cursor, TopicRequest};
use protocol::messages::elect_leaders_request::TopicPartitions;
use protocol::messages::list_partition_reassignments_request::ListPartitionReassignmentsTopics;
use protocol::messages::{
    AlterPartitionReassignmentsRequest, AlterReplicaLogDirsRequest, DescribeLogDirsRequest,
    DescribeTopicPartitionsRequest, ElectLeadersRequest, ListPartitionReassignmentsRequest,
};

use super::topics::ids;
use super::{Admin, Each};
use crate::client::{accepted, timeout_ms};
use crate::error::Result;
use crate::metadata;
use crate::partition::{TopicPartition, by_topic, indexes};
use crate::target::Target;
use crate::text::{text, topic_name};

/// A log directory of a broker.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct LogDir {
    /// The path on the broker.
    pub path: String,
    /// The size of its disk in bytes. `None` before Kafka 3.3.
    pub total_bytes: Option<i64>,
    /// The free bytes of its disk.
    pub usable_bytes: Option<i64>,
    /// The replicas in it.
    pub replicas: Vec<ReplicaInDir>,
}

/// A replica in a log directory.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct ReplicaInDir {
    /// The partition.
    pub partition: TopicPartition,
    /// The size of its log in bytes.
    pub size: i64,
    /// The number of offsets by which the replica lags.
    pub offset_lag: i64,
    /// Whether it is a future replica, which will replace the one in another directory.
    pub is_future: bool,
}

/// The type of a leader election.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Election {
    /// Elects the preferred replica (the first in the assignment), if it is in the ISR.
    Preferred = 0,
    /// Elects a live out-of-sync replica if no in-sync replica is available. Records may be lost.
    Unclean = 1,
}

/// A partition reassignment in progress.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Reassignment {
    /// All current replicas, including those being added or removed.
    pub replicas: Vec<i32>,
    /// The replicas being added.
    pub adding: Vec<i32>,
    /// The replicas being removed.
    pub removing: Vec<i32>,
}

impl Reassignment {
    /// A move of a partition that has `replicas` meanwhile.
    pub fn new(replicas: Vec<i32>, adding: Vec<i32>, removing: Vec<i32>) -> Self {
        Self { replicas, adding, removing }
    }
}

/// Replicas outside the ISR that can become the leader (KIP-966).
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct EligibleLeaders {
    /// The eligible leader replicas (ELR), which have all committed records.
    pub eligible: Vec<i32>,
    /// The last known ELR: replicas that were eligible until they shut down uncleanly.
    pub last_known: Vec<i32>,
}

impl Admin {
    /// Describes the log directories of a broker. A directory that failed has an error.
    ///
    /// ```no_run
    /// # async fn example(admin: minikafka_client::Admin) -> minikafka_client::Result<()> {
    /// for (path, dir) in admin.describe_log_dirs(1).await?.all()? {
    ///     println!("{path}: {} bytes", dir.replicas.iter().map(|replica| replica.size).sum::<i64>());
    /// }
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    ///
    /// The broker rejects the request, or does not respond in time.
    pub async fn describe_log_dirs(&self, broker: i32) -> Result<Each<String, LogDir>> {
        let request = DescribeLogDirsRequest::default().with_topics(None);
        let response = self.client.send(Target::Node(broker), &request).await?;
        accepted("DescribeLogDirs", &response.node, response.body.error_code, None)?;

        let each = response.body.results.into_iter().map(|dir| {
            let replicas = dir.topics.iter().flat_map(|topic| {
                topic.partitions.iter().map(|p| ReplicaInDir {
                    partition: TopicPartition::new(topic.name.to_string(), p.partition_index),
                    size: p.partition_size,
                    offset_lag: p.offset_lag,
                    is_future: p.is_future_key,
                })
            });
            let described = LogDir {
                path: dir.log_dir.to_string(),
                total_bytes: Some(dir.total_bytes).filter(|bytes| *bytes >= 0),
                usable_bytes: Some(dir.usable_bytes).filter(|bytes| *bytes >= 0),
                replicas: replicas.collect(),
            };
            let result = accepted("DescribeLogDirs", &response.node, dir.error_code, None);
            (dir.log_dir.to_string(), result.map(|()| described))
        });
        Ok(each.collect())
    }

    /// Begins to move the replica of a partition to another log directory of its broker.
    ///
    /// ```no_run
    /// # async fn example(admin: minikafka_client::Admin) -> minikafka_client::Result<()> {
    /// admin.alter_log_dir(1, &("orders", 0).into(), "/mnt/second/kafka").await?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    ///
    /// The broker has no such directory or replica, or does not respond in time.
    pub async fn alter_log_dir(&self, broker: i32, partition: &TopicPartition, path: &str) -> Result<()> {
        let topic = AlterReplicaLogDirTopic::default()
            .with_name(topic_name(&partition.topic))
            .with_partitions(vec![partition.partition]);
        let dir = AlterReplicaLogDir::default().with_path(text(path)).with_topics(vec![topic]);
        let request = AlterReplicaLogDirsRequest::default().with_dirs(vec![dir]);
        self.client.call_checked(Target::Node(broker), &request).await.map(drop)
    }

    /// Returns the eligible leader replicas of each partition of a topic, keyed by partition index.
    ///
    /// ```no_run
    /// # async fn example(admin: minikafka_client::Admin) -> minikafka_client::Result<()> {
    /// for (partition, leaders) in admin.eligible_leaders("orders").await? {
    ///     println!("{partition}: {:?}", leaders.eligible);
    /// }
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    ///
    /// The topic does not exist, or no broker responds in time.
    pub async fn eligible_leaders(&self, topic: &str) -> Result<BTreeMap<i32, EligibleLeaders>> {
        let topics = vec![TopicRequest::default().with_name(topic_name(topic))];
        let mut request = DescribeTopicPartitionsRequest::default().with_topics(topics);
        let mut found = BTreeMap::new();
        loop {
            let response = self.client.call_checked(Target::Any, &request).await?;
            let before = found.len();
            found.extend(response.topics.iter().flat_map(|topic| &topic.partitions).map(|p| {
                let eligible = metadata::ids(p.eligible_leader_replicas.as_deref().unwrap_or_default());
                let last_known = metadata::ids(p.last_known_elr.as_deref().unwrap_or_default());
                (p.partition_index, EligibleLeaders { eligible, last_known })
            }));

            let Some(next) = response.next_cursor.filter(|_| found.len() > before) else { return Ok(found) };
            let cursor = Cursor::default().with_topic_name(next.topic_name);
            request.cursor = Some(cursor.with_partition_index(next.partition_index));
        }
    }

    /// Elects leaders for the given partitions, or with `None` for all that need an election.
    ///
    /// ```no_run
    /// # async fn example(admin: minikafka_client::Admin) -> minikafka_client::Result<()> {
    /// use minikafka_client::Election;
    ///
    /// admin.elect_leaders(Election::Preferred, Some(&[("orders", 0).into()])).await?.all()?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    ///
    /// The controller rejects the request, or does not respond in time.
    pub async fn elect_leaders(
        &self,
        election: Election,
        partitions: Option<&[TopicPartition]>,
    ) -> Result<Each<TopicPartition, ()>> {
        let topics = partitions.map(|partitions| {
            let topics = indexes(partitions).into_iter().map(|(topic, partitions)| {
                TopicPartitions::default().with_topic(topic_name(topic)).with_partitions(partitions)
            });
            topics.collect()
        });
        let timeout = timeout_ms(self.client.config().request_timeout);
        let request = ElectLeadersRequest::default()
            .with_election_type(election as i8)
            .with_topic_partitions(topics)
            .with_timeout_ms(timeout);

        let response = self.client.send(Target::Controller, &request).await?;
        accepted("ElectLeaders", &response.node, response.body.error_code, None)?;

        let topics = response.body.replica_election_results.iter();
        let each = topics.flat_map(|t| t.partition_result.iter().map(move |p| (t, p))).map(|(t, p)| {
            let partition = TopicPartition::new(t.topic.to_string(), p.partition_id);
            (partition, accepted("ElectLeaders", &response.node, p.error_code, p.error_message.as_deref()))
        });
        Ok(each.collect())
    }

    /// Starts reassigning partitions to the given replicas. `None` cancels a partition's reassignment.
    ///
    /// ```no_run
    /// # async fn example(admin: minikafka_client::Admin) -> minikafka_client::Result<()> {
    /// let to_nodes_2_and_3 = [(("orders", 0).into(), Some(vec![2, 3]))];
    /// admin.alter_reassignments(&to_nodes_2_and_3.into()).await?.all()?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    ///
    /// The controller rejects the request, or does not respond in time.
    pub async fn alter_reassignments(
        &self,
        replicas: &BTreeMap<TopicPartition, Option<Vec<i32>>>,
    ) -> Result<Each<TopicPartition, ()>> {
        let topics = by_topic(replicas).into_iter().map(|(topic, partitions)| {
            let partitions = partitions.into_iter().map(|(partition, replicas)| {
                ReassignablePartition::default()
                    .with_partition_index(partition)
                    .with_replicas(replicas.as_deref().map(ids))
            });
            ReassignableTopic::default().with_name(topic_name(topic)).with_partitions(partitions.collect())
        });
        let request = AlterPartitionReassignmentsRequest::default()
            .with_timeout_ms(timeout_ms(self.client.config().request_timeout))
            .with_topics(topics.collect());

        let response = self.client.send(Target::Controller, &request).await?;
        let (api, body) = ("AlterPartitionReassignments", response.body);
        accepted(api, &response.node, body.error_code, body.error_message.as_deref())?;

        let each = body.responses.iter().flat_map(|t| t.partitions.iter().map(move |p| (t, p)));
        let each = each.map(|(t, p)| {
            let partition = TopicPartition::new(t.name.to_string(), p.partition_index);
            (partition, accepted(api, &response.node, p.error_code, p.error_message.as_deref()))
        });
        Ok(each.collect())
    }

    /// Lists the reassignments in progress for the given partitions, or for all with `None`.
    ///
    /// ```no_run
    /// # async fn example(admin: minikafka_client::Admin) -> minikafka_client::Result<()> {
    /// for (partition, moving) in admin.list_reassignments(None).await? {
    ///     println!("{partition} moves to {:?}", moving.adding);
    /// }
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    ///
    /// The controller rejects the request, or does not respond in time.
    pub async fn list_reassignments(
        &self,
        partitions: Option<&[TopicPartition]>,
    ) -> Result<BTreeMap<TopicPartition, Reassignment>> {
        let topics = partitions.map(|partitions| {
            let topics = indexes(partitions).into_iter().map(|(topic, partitions)| {
                ListPartitionReassignmentsTopics::default()
                    .with_name(topic_name(topic))
                    .with_partition_indexes(partitions)
            });
            topics.collect()
        });
        let request = ListPartitionReassignmentsRequest::default()
            .with_timeout_ms(timeout_ms(self.client.config().request_timeout))
            .with_topics(topics);

        let response = self.client.send(Target::Controller, &request).await?;
        let (api, body) = ("ListPartitionReassignments", response.body);
        accepted(api, &response.node, body.error_code, body.error_message.as_deref())?;

        let moving = body.topics.iter().flat_map(|t| t.partitions.iter().map(move |p| (t, p)));
        let moving = moving.map(|(topic, p)| {
            let reassignment = Reassignment {
                replicas: metadata::ids(&p.replicas),
                adding: metadata::ids(&p.adding_replicas),
                removing: metadata::ids(&p.removing_replicas),
            };
            (TopicPartition::new(topic.name.to_string(), p.partition_index), reassignment)
        });
        Ok(moving.collect())
    }
}
