//! Members that copy their input in transactions, and are expelled in the middle of them: exactly once.

use client::{Consumer, OffsetAt, Producer, Result};

use super::*;

#[test]
fn each_input_is_written_exactly_once() {
    for_each_seed(async |run| check_exactly_once(run, member).await);
}

#[test]
fn processor_writes_each_input_exactly_once_even_if_its_calls_fail_or_are_cancelled() {
    for_each_seed(async |run| check_exactly_once(run, processor_member).await);
}

pub(super) async fn check_exactly_once<F: Future<Output = ()> + Send + 'static>(
    run: &mut Run,
    member: impl Fn(ClientBuilder, Random, CancellationToken) -> F,
) {
    run.produce().await;
    let mut faults = consumer_faults();
    faults.extend([
        ("Heartbeat,ConsumerGroupHeartbeat", json!({"removeMember": true})),
        ("Produce,TxnOffsetCommit,EndTxn", json!({"close": true})),
    ]);

    let observer = run.observer();
    let admin = observer.admin();
    let is_committed = async || {
        let committed = admin.committed(GROUP, None).await.unwrap_or_default();
        committed.values().map(|committed| committed.offset).sum::<i64>() == RECORDS as i64
    };
    run.run_members(&faults, member, is_committed).await;

    // A last record marks the end of each partition.
    let (producer, mut consumer) = (observer.producer().unwrap(), observer.consumer().unwrap());
    consumer.assign((0..PARTITIONS as i32).map(|partition| ("output", partition)));
    for partition in 0..PARTITIONS as i32 {
        producer.send(Record::to("output").partition(partition)).await.unwrap().await.unwrap();
        consumer.seek_to(("output", partition), OffsetAt::Earliest).unwrap();
    }
    let (mut written, mut open) = (vec![Vec::new(); PARTITIONS as usize], PARTITIONS);
    while open > 0 {
        let record = timeout(TIME_LIMIT, consumer.recv()).await.unwrap().unwrap();
        if record.value.is_some() {
            written[record.partition as usize].push(number(&record))
        } else {
            open -= 1
        }
    }

    for (first, written) in (0..).zip(written) {
        assert_eq!(written, Vec::from_iter((first..RECORDS).step_by(PARTITIONS as usize)));
    }
}

async fn member(builder: ClientBuilder, mut random: Random, stop: CancellationToken) {
    // Half of the members leave the rewind to the abort.
    let seeks_back = random.between(0, 2) == 0;
    let builder = builder.enable_auto_commit(false);
    let producer =
        builder.clone().transactional_id(random.number().to_string()).build().unwrap().producer().unwrap();
    producer.init_transactions().await.unwrap();
    let mut consumer = builder.build().unwrap().consumer().unwrap();
    consumer.subscribe([INPUT]).unwrap();

    while !stop.is_cancelled() {
        // A transaction gathers several polls, so a rebalance can fall between them.
        let mut records = Vec::new();
        for _ in 0..random.between(1, 4) {
            records.extend(
                consumer.poll(Duration::from_millis(random.between(0, 200))).await.unwrap_or_default(),
            );
            work(&mut random).await;
        }
        if records.is_empty() {
            continue;
        }

        producer.begin().unwrap();
        if copy(&producer, &consumer, &records, &mut random).await.is_err() {
            producer.abort().await.unwrap();
            for record in records.iter().rev().filter(|_| seeks_back) {
                // The partition may be gone.
                let _ = consumer.seek((INPUT, record.partition), record.offset);
            }
        }
    }
    consumer.close().await.unwrap();
}

async fn copy(
    producer: &Producer,
    consumer: &Consumer,
    records: &[Received],
    random: &mut Random,
) -> Result<()> {
    for record in records {
        drop(
            producer
                .send(Record::to("output").partition(record.partition).value(record.value.as_ref().unwrap()))
                .await?,
        );
        work(random).await;
    }

    let offsets = records.iter().map(|record| ((INPUT, record.partition), record.offset + 1));
    producer.send_offsets(offsets, &consumer.credentials()).await?;
    if random.between(0, 10) == 0 {
        return Err(client::Error::Transaction("the application changes its mind"));
    }
    producer.commit().await
}

async fn processor_member(builder: ClientBuilder, mut random: Random, stop: CancellationToken) {
    const FAILURE: &str = "the application fails";
    let client = builder.transactional_id(random.number().to_string()).build().unwrap();
    let mut processor = client.processor([INPUT]).unwrap();

    while !stop.is_cancelled() {
        // Some calls get any time that they need, or a busy machine would finish no transaction.
        let is_patient = random.between(0, 5) == 0;
        let limit = if is_patient { TIME_LIMIT } else { Duration::from_millis(random.between(0, 400)) };
        let mut own_random = random.fork();
        let write = async move |records: &[Received], producer: &Producer| {
            for record in records {
                let copy =
                    Record::to("output").partition(record.partition).value(record.value.as_ref().unwrap());
                drop(producer.send(copy).await?);
                work(&mut own_random).await;
            }
            if own_random.between(0, 10) == 0 { Err(client::Error::Transaction(FAILURE)) } else { Ok(()) }
        };

        if let Some(Ok(Err(error))) = stop.run_until_cancelled(timeout(limit, processor.process(write))).await
        {
            let is_injected = error.code() == Some(client::ErrorCode::GROUP_AUTHORIZATION_FAILED);
            assert!(is_injected || error.to_string() == FAILURE, "{error}");
        }
    }
    processor.close().await.unwrap();
}
