//! Producers with `acks=all` and with `acks=1`, and the sending of batches, which transactional producers share.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use protocol::ErrorCode;
use protocol::messages::describe_producers_request::TopicRequest;
use protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use protocol::messages::{DescribeProducersRequest, InitProducerIdRequest, ProduceRequest, TransactionalId};
use tokio::time::Instant;

use super::consumer;
use crate::cluster::client::{Attempt, Client, Coordinator, TIMEOUT_MS, check, send, text, topic_name};
use crate::cluster::history;
use crate::cluster::plan::CHANGING_TOPIC;
use crate::cluster::world::{EIGHT_DAYS, Partition, TIMESTAMP_JITTER_MS, World, name, now_ms};
use crate::feature::Feature;
use crate::invariants::cluster::batches::{self, Content, Producer};
use crate::invariants::cluster::codec::Codec;
use crate::invariants::cluster::records::{RecordId, TransactionId, Write};
use crate::os;
use crate::situation::Situation;

pub(super) const TRANSACTION_TIMEOUT: Duration = Duration::from_millis(3_000);
/// With old records, this many of each partition are old.
const OLD_RECORDS: u64 = 60;
/// Longer than a leader can go on without noticing that it has been replaced.
const STALE_LEADER_TIME: Duration = Duration::from_secs(20);

/// A broker that is cut off doubts its leaderships after this time, even if it was the controller too.
const DOUBT_TIME: Duration = Duration::from_secs(3);

/// After these errors, a producer needs a new id or epoch.
pub(super) const FATAL_ERRORS: [ErrorCode; 8] = [
    ErrorCode::OUT_OF_ORDER_SEQUENCE_NUMBER,
    ErrorCode::DUPLICATE_SEQUENCE_NUMBER,
    ErrorCode::UNKNOWN_PRODUCER_ID,
    ErrorCode::INVALID_PRODUCER_EPOCH,
    ErrorCode::INVALID_PRODUCER_ID_MAPPING,
    ErrorCode::INVALID_TXN_STATE,
    ErrorCode::PRODUCER_FENCED,
    ErrorCode::TRANSACTION_ABORTABLE,
];

/// A producer, from one `InitProducerId` to the next.
#[derive(Clone)]
pub(in crate::cluster) struct Session {
    pub(super) id: i64,
    pub(super) epoch: i16,
    pub(super) transactional_id: Option<TransactionalId>,
    /// The next sequence number of each partition.
    pub(super) sequences: BTreeMap<usize, i32>,
}

#[derive(Clone)]
pub(in crate::cluster) struct Batch {
    bytes: Bytes,
    records: Vec<RecordId>,
}

impl Session {
    pub(in crate::cluster) async fn begin(client: &mut Client, transactional_id: Option<&str>) -> Self {
        Self::without_id(transactional_id).renew(client).await
    }

    fn without_id(transactional_id: Option<&str>) -> Self {
        let transactional_id = transactional_id.map(|id| TransactionalId(text(id)));
        Self { id: -1, epoch: -1, transactional_id, sequences: BTreeMap::new() }
    }

    /// Gets a new epoch for the same producer (KIP-360), or a new producer if this one has been fenced.
    pub(super) async fn renew(mut self, client: &mut Client) -> Self {
        loop {
            match self.init(client).await {
                Ok(session) => return session,
                Err(error) if FATAL_ERRORS.contains(&error) => (self.id, self.epoch) = (-1, -1),
                Err(_) => {}
            }
            client.back_off().await;
        }
    }

    /// Succeeds only if the client's transaction coordinator can still replicate its log.
    pub(super) async fn confirm_coordinator(client: &mut Client) -> Attempt<()> {
        Self::without_id(Some("barrier")).init(client).await.map(drop)
    }

    async fn init(&self, client: &mut Client) -> Attempt<Self> {
        let broker = match self.transactional_id {
            Some(_) => client.coordinator(Coordinator::Transaction).await?,
            None => client.any_broker(),
        };
        let request = InitProducerIdRequest::default()
            .with_transactional_id(self.transactional_id.clone())
            .with_producer_id(self.id.into())
            .with_producer_epoch(self.epoch)
            .with_transaction_timeout_ms(TRANSACTION_TIMEOUT.as_millis() as i32);

        let response = client.call(broker, 4, &request).await;
        let result =
            response.and_then(|own| check(own.error_code).map(|()| (own.producer_id.0, own.producer_epoch)));
        if let Some(id) = &self.transactional_id {
            history::response(
                id,
                format_args!("broker {broker} initializes {}:{}: {result:?}", self.id, self.epoch),
            );
            if result == Err(ErrorCode::NETWORK_EXCEPTION) {
                client.world.ledger.borrow_mut().allow_fencing(id);
            }
        }

        let (id, epoch) = result?;
        client.world.ledger.borrow_mut().check_new_producer(id, epoch);
        Ok(Self { id, epoch, transactional_id: self.transactional_id.clone(), sequences: BTreeMap::new() })
    }

    /// Makes a batch of new records, and enters them in the ledger.
    pub(in crate::cluster) fn batch(
        &mut self,
        client: &mut Client,
        partition: usize,
        transaction: Option<TransactionId>,
    ) -> Batch {
        let (world, random, time_ms) = (client.world, &mut client.random, now_ms());
        let (mut ledger, mut records) = (world.ledger.borrow_mut(), Vec::new());
        for _ in 0..random.pick(&[1, 1, 2, 4]) {
            let written = ledger.written_count(partition);
            let is_old = world.plan.has(Feature::OldRecords) && written < OLD_RECORDS;
            let age_ms =
                random.skewed(TIMESTAMP_JITTER_MS) + if is_old { EIGHT_DAYS.as_millis() as u64 } else { 0 };

            // The keys move on, so no later record hides the wrong state of an older key. A record that arrives after its
            // topic was created again has a key of its own.
            let first_key = if partition < world.partitions.len() { 0 } else { 1_000 * partition as u64 };
            let content = Content {
                key: first_key + written / 6 + random.within(0..=5),
                value_bytes: (!random.one_in(4)).then(|| random.skewed(120) as usize),
                timestamp: (time_ms - age_ms).cast_signed(),
            };
            let write = Write { partition, content, producer: (self.id, self.epoch), transaction, time_ms };
            records.push((ledger.send(write), content));
        }

        let next = self.sequences.entry(partition).or_default();
        let producer = Producer {
            id: self.id,
            epoch: self.epoch,
            sequence: if self.id < 0 { -1 } else { *next },
            is_transactional: transaction.is_some(),
        };
        *next += records.len() as i32;

        let codec =
            if world.plan.has(Feature::Compression) { random.pick(&Codec::ALL) } else { Codec::Uncompressed };
        let bytes = batches::encode(producer, codec, &records).into();
        Batch { bytes, records: records.iter().map(|(id, _)| *id).collect() }
    }

    /// Sends batches together, and retries until all are acknowledged or one has a fatal error.
    pub(in crate::cluster) async fn deliver(
        &self,
        client: &mut Client,
        partition: usize,
        mut batches: Vec<Batch>,
    ) -> Attempt<()> {
        loop {
            match self.try_deliver(client, partition, &mut batches).await {
                Err(error) if !FATAL_ERRORS.contains(&error) => client.back_off().await,
                result => return result,
            }
        }
    }

    /// Removes the acknowledged batches. Returns the first error.
    pub(super) async fn try_deliver(
        &self,
        client: &mut Client,
        partition: usize,
        batches: &mut Vec<Batch>,
    ) -> Attempt<()> {
        let (topic, index) = client.world.partition(partition);
        let leader = client.leader((topic, index)).await?;
        if topic == CHANGING_TOPIC {
            consumer::check_topic_id(client, leader, (topic, index)).await?;
        }
        let connection = client.connect(leader).await?;

        // From version 12 on, a request adds its partition to the transaction.
        let version = if client.world.plan.work.has_transactions_v2 { 12 } else { 11 };
        let leader_changes = os::occurrences(Situation::LeaderAndIsr);
        let sent = Instant::now();
        let mut in_flight = Vec::new();
        for batch in std::mem::take(batches) {
            let data =
                PartitionProduceData::default().with_index(index).with_records(Some(batch.bytes.clone()));
            let request = ProduceRequest::default()
                .with_transactional_id(self.transactional_id.clone())
                .with_acks(if self.id < 0 { 1 } else { -1 })
                .with_timeout_ms(TIMEOUT_MS)
                .with_topic_data(vec![
                    TopicProduceData::default().with_name(topic_name(topic)).with_partition_data(vec![data]),
                ]);
            let connection = connection.clone();
            in_flight.push((
                batch,
                tokio::task::spawn_local(async move { send(&connection, version, &request).await }),
            ));
        }

        let mut result = Ok(());
        for (batch, response) in in_flight {
            let offset = response.await.unwrap().and_then(|response| {
                let own = &response.responses[0].partition_responses[0];
                check(own.error_code).map(|()| own.base_offset)
            });

            let records = &batch.records;
            history::response(
                &name((topic, index)),
                format_args!(
                    "{}:{} sends records {records:?} to broker {leader}: {offset:?}",
                    self.id, self.epoch
                ),
            );
            match offset {
                Ok(_) if self.id < 0 => {
                    check_leader_ack(client.world, &name((topic, index)), records, leader, sent)
                }
                Ok(offset) => acknowledge(client.world, (topic, index), records, offset, leader_changes),
                Err(error) => {
                    if error == ErrorCode::NOT_ENOUGH_REPLICAS {
                        client.observe(Situation::TooFewReplicas, leader);
                    }
                    client.world.ledger.borrow_mut().doubt(records);
                    batches.push(batch);
                }
            }
            result = result.and(offset.map(drop));
        }
        result
    }
}

/// With `acks=1`, the records are on the leader's disk. A leader that was cut off and replaced acknowledges none.
fn check_leader_ack(world: &World, partition: &str, records: &[RecordId], leader: i32, sent: Instant) {
    world.nodes.check_on_leaders_disk(partition, records, leader);

    let is_cut_off = world.nodes.node(leader).isolated_since.is_some_and(|since| sent > since + DOUBT_TIME);
    if is_cut_off && !world.plan.has(Feature::UncleanElections) && !world.plan.has(Feature::SlowNetwork) {
        world.nodes.check_writes(leader);
        let epoch = world.nodes.copies.borrow().leader_epoch(records[0]).unwrap();
        assert!(
            !world.leaders.borrow().is_replaced(partition, leader, epoch),
            "broker {leader} has acknowledged record {} of {partition} long after it was cut off and replaced",
            records[0]
        );
    }
}

/// `leader_changes` is the number of LeaderAndIsr requests before the batch was sent.
fn acknowledge(world: &World, partition: Partition, records: &[RecordId], offset: i64, leader_changes: u64) {
    let name = name(partition);
    world.ledger.borrow_mut().acknowledge(records, offset, now_ms());
    world.nodes.check_committed(&name, records);

    // In ZooKeeper mode, a leader can miss another broker's epoch, be elected again, and commit the batch only then.
    if os::occurrences(Situation::LeaderAndIsr) > leader_changes {
        return;
    }

    // Without a retry, the leader that has appended the batch has also committed it.
    let leader_epoch = world.nodes.copies.borrow().leader_epoch(records[0]);
    if let Some(epoch) = leader_epoch.filter(|_| !world.ledger.borrow().is_in_doubt(records[0])) {
        world.high_watermarks.borrow_mut().note(&name, epoch, offset + records.len() as i64);
    }
}

/// Returns the epoch and the last sequence number of each producer id.
pub(in crate::cluster) async fn describe_producers(
    client: &mut Client,
    broker: i32,
    (topic, index): (&str, i32),
) -> Attempt<BTreeMap<i64, (i16, i32)>> {
    let topic = TopicRequest::default().with_name(topic_name(topic)).with_partition_indexes(vec![index]);
    let response =
        client.call(broker, 0, &DescribeProducersRequest::default().with_topics(vec![topic])).await?;

    let partition = &response.topics[0].partitions[0];
    check(partition.error_code)?;
    let producers = partition.active_producers.iter();
    Ok(producers.map(|own| (own.producer_id.0, (own.producer_epoch as i16, own.last_sequence))).collect())
}

/// Sends each batch once, without idempotence.
pub(super) async fn run_with_leader_acks(mut client: Client) {
    let (mut session, partition) =
        (Session::without_id(None), client.random.index(client.world.partitions.len()));
    while client.world.has_faults() {
        if client.leader(client.world.partitions[partition]).await.is_err() {
            client.back_off().await;
            continue;
        }

        let mut batches =
            (0..client.random.within(1..=3)).map(|_| session.batch(&mut client, partition, None)).collect();
        if session.try_deliver(&mut client, partition, &mut batches).await.is_err() {
            client.back_off().await;
        }
        client.pause().await;
    }
}

pub(super) async fn run(mut client: Client, partition: usize) {
    while client.world.is_working() {
        let mut session = Session::begin(&mut client, None).await;

        // A broker accepts any sequence number from an unknown producer. So the first batch goes alone, as in Kafka's clients.
        let mut in_flight = 1;
        while client.world.is_working() && !client.random.one_in(40) {
            let batches: Vec<Batch> =
                (0..in_flight).map(|_| session.batch(&mut client, partition, None)).collect();
            let mut result = deliver_or_fail(&mut client, &session, partition, &batches).await;
            client.pause().await;

            // Sometimes act as if the responses had been lost.
            if result.is_ok() && client.misbehaves(8) {
                tokio::time::sleep(client.random.millis(0..=1_500)).await;
                result = deliver_or_fail(&mut client, &session, partition, &batches).await;
            }
            if result.is_err() {
                break;
            }
            in_flight = client.random.pick(&[1, 1, 1, 2, 5]);
        }
    }
}

/// Delivers batches. If the partition cannot have forgotten the producer, only a stale leader may refuse them.
async fn deliver_or_fail(
    client: &mut Client,
    session: &Session,
    partition: usize,
    batches: &[Batch],
) -> Attempt<()> {
    let (world, mut first_refusal) = (client.world, None);
    let (mut pending, mut may_be_truncated) = (batches.to_vec(), false);
    loop {
        let Err(error) = session.try_deliver(client, partition, &mut pending).await else { return Ok(()) };
        if !FATAL_ERRORS.contains(&error) {
            may_be_truncated = true;
            client.back_off().await;
            continue;
        }
        let name = name(world.partitions[partition]);
        pending = batches.to_vec();

        // As in Apache Kafka, compaction keeps only the producer's last batch, even if that is not committed. A replica
        // that copies the compacted log knows no earlier batch, and none at all if it then truncates the last one.
        let may_forget_batches =
            (batches.len() > 1 || may_be_truncated) && world.ledger.borrow().is_compacted(&name);
        if may_forget_batches || world.ledger.borrow().may_forget_producers(&name) {
            return Err(error);
        }

        let refused_for = first_refusal.get_or_insert_with(tokio::time::Instant::now).elapsed();
        assert!(
            refused_for < STALE_LEADER_TIME,
            "{name} has forgotten producer {}, which gets {error:?}",
            session.id
        );
        client.back_off().await;
    }
}
