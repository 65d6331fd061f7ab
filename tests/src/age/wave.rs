//! The work of one wave. All waves do the same under new names, and leave behind only what a broker must expire by itself.

use client::{Client, NewTopic, Record, ScramCredential, ScramMechanism, Target};
use futures_util::future::try_join_all;
use protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use protocol::messages::{FetchRequest, MetadataRequest};

use super::brokers::Brokers;
use super::calls::{call, retry, step, write};
use super::leaders::Leaders;
use super::topics::{self, COMPACTED, ELECTED, EVENTS, LARGE, PARTITIONS, SHORT_LIVED};
use super::{Deployment, Result, groups};
use crate::wire::name;

const PASSWORD: &str = "password-of-the-soak";

pub(super) struct Waves<'a> {
    brokers: &'a Brokers,
    size: usize,
    /// The only client that outlives a wave.
    operator: Client,
    leaders: Leaders,
    /// Share groups never expire, so they are deleted once they are empty.
    share_groups: Vec<String>,
}

impl<'a> Waves<'a> {
    pub(super) async fn prepare(brokers: &'a Brokers, size: usize) -> Result<Self> {
        let operator = brokers.client("operator", &[])?;
        topics::create(&operator).await?;
        Ok(Self { brokers, size, operator, leaders: Leaders::default(), share_groups: Vec::new() })
    }

    pub(super) async fn run(&mut self, wave: usize) -> Result {
        let names = |kind: &str, count: usize| -> Vec<String> {
            (0..count).map(|index| format!("{kind}-{wave}-{index}")).collect()
        };
        let size = self.size;

        step("logins", self.log_in(&format!("user-{wave}"))).await?;
        step("topics", self.create_and_delete(&names(SHORT_LIVED, size.div_ceil(2)))).await?;
        step("elections", self.leaders.rotate(&self.operator, wave)).await?;
        step("large batches", self.write_large_batches(&names("large", 12 * size))).await?;
        step("small records", self.write_small_records(&format!("small-{wave}"))).await?;

        let ids = names("transactional", 2 * size);
        step("transactions", try_join_all(ids.iter().map(|id| self.transact(id)))).await?;
        let ids = names("fetcher", 2 * size);
        step("fetch sessions", try_join_all(ids.iter().map(|id| self.abandon_sessions(id)))).await?;

        let brokers = self.brokers;
        let ids = names("classic", size);
        step("classic groups", try_join_all(ids.iter().map(|id| groups::classic(brokers, id)))).await?;
        if brokers.deployment == Deployment::ZooKeeper {
            return Ok(());
        }

        let ids = names("consumer", size);
        step("consumer groups", try_join_all(ids.iter().map(|id| groups::consumer(brokers, id)))).await?;
        let ids = names("streams", size);
        step("streams groups", try_join_all(ids.iter().map(|id| groups::streams(brokers, id)))).await?;
        let ids = names("share", size);
        step("share groups", try_join_all(ids.iter().map(|id| groups::share(brokers, id)))).await?;
        self.delete_empty_share_groups().await;
        self.share_groups.extend(ids);
        Ok(())
    }

    pub(super) async fn check_leaders(&mut self) -> Result {
        self.leaders.check(&self.operator, self.brokers.deployment).await
    }

    /// Creates a user, connects to each broker with TLS and SCRAM, and deletes the user.
    async fn log_in(&self, user: &str) -> Result {
        let (admin, mechanism) = (self.operator.admin(), ScramMechanism::Sha256);
        admin.set_scram_credential(user, ScramCredential { mechanism, iterations: 4096 }, PASSWORD).await?;

        // There are few clients, because hashing the password is the load generator's most expensive work.
        for _ in 0..self.size.div_ceil(3) {
            // A broker refuses the user until the credential has reached it.
            retry(async || {
                let client = self.brokers.scram_client(user, PASSWORD)?;
                for broker in 1..=3 {
                    call(&client, Target::Node(broker), &MetadataRequest::default()).await?;
                }
                Ok(())
            })
            .await?;
        }
        Ok(admin.delete_scram_credential(user, mechanism).await?)
    }

    async fn create_and_delete(&self, names: &[String]) -> Result {
        let names: Vec<&str> = names.iter().map(String::as_str).collect();
        let topics: Vec<_> = names.iter().map(|name| NewTopic::new(*name, 3, 3)).collect();
        self.operator.admin().create_topics(&topics).await?.all()?;

        let producer = self.brokers.client(names[0], &[])?.producer()?;
        write(&producer, names.iter().map(|topic| Record::to(topic).value("value"))).await?;
        self.operator.admin().delete_topics(&names).await?.all()?;
        Ok(())
    }

    /// All producers send a batch of 0.3 to 0.9 MB at once. Their different sizes fragment a heap.
    async fn write_large_batches(&self, ids: &[String]) -> Result {
        let bytes = &vec![b'x'; 900_000];
        let writes = ids.iter().enumerate().map(|(index, id)| async move {
            let value = &bytes[..300_000 + 600_000 * index / (ids.len() - 1)];
            let record = Record::to(LARGE).partition(index as i32 % PARTITIONS).value(value);
            write(&self.brokers.client(id, &[])?.producer()?, [record]).await
        });
        try_join_all(writes).await.map(drop)
    }

    async fn write_small_records(&self, id: &str) -> Result {
        let producer = self.brokers.client(id, &[])?.producer()?;
        for topic in [EVENTS, ELECTED] {
            let record = |partition| Record::to(topic).partition(partition).value(id);
            write(&producer, (0..PARTITIONS).map(record)).await?;
        }

        // The cleaner must remove both the older values of these keys and the tombstones of keys that never return.
        let keys: Vec<_> = (0..400 * self.size).map(|key| format!("key-{key}")).collect();
        write(&producer, keys.iter().map(|key| Record::to(COMPACTED).key(key).value(id))).await?;
        let keys: Vec<_> = (0..100 * self.size).map(|key| format!("{id}-{key}")).collect();
        write(&producer, keys.iter().map(|key| Record::to(COMPACTED).key(key))).await
    }

    /// Commits a transaction with offsets, aborts one, and leaves a third to time out.
    async fn transact(&self, id: &str) -> Result {
        let properties = [("transactional.id", id), ("transaction.timeout.ms", "15000"), ("group.id", id)];
        let client = self.brokers.client(id, &properties)?;
        let producer = client.producer()?;
        let begin = async || {
            producer.begin()?;
            write(&producer, [EVENTS, COMPACTED].map(|topic| Record::to(topic).key("key").value(id))).await
        };
        producer.init_transactions().await?;

        begin().await?;
        producer.send_offsets([((EVENTS, 0), 0)], &client.consumer()?.credentials()).await?;
        producer.commit().await?;

        begin().await?;
        producer.abort().await?;

        begin().await
    }

    /// Opens a fetch session on each broker, and disconnects without closing it.
    async fn abandon_sessions(&self, id: &str) -> Result {
        let client = self.brokers.client(id, &[])?;
        let partitions = (0..PARTITIONS).map(|index| FetchPartition::default().with_partition(index));
        let topic = FetchTopic::default()
            .with_topic(name(COMPACTED))
            .with_topic_id(client.topic(COMPACTED).await?.id)
            .with_partitions(partitions.collect());
        let request = FetchRequest::default().with_session_epoch(0).with_topics(vec![topic]);

        // Partitions that a broker does not lead get an error, but are part of the session too.
        for broker in 1..=3 {
            client.call(Target::Node(broker), &request).await?;
        }
        Ok(())
    }

    async fn delete_empty_share_groups(&mut self) {
        let groups: Vec<&str> = self.share_groups.iter().map(String::as_str).collect();
        let results = self.operator.admin().delete_groups(&groups).await;
        let remaining = results.iter().filter(|(_, result)| result.is_err());
        self.share_groups = remaining.map(|(group, _)| group.clone()).collect();
    }
}
