//! Members whose workers mark records as processed, or fail: nothing is committed before it is processed.

use std::collections::BTreeMap;
use std::sync::Mutex;

use client::{Consumer, ConsumerHandle, Error, ErrorCode, PartitionStream, PendingRecord};

use super::*;

#[test]
fn concurrent_workers_never_commit_past_an_unprocessed_record() {
    for_each_seed(async |run| {
        let processed = Processed::default();
        let member = |builder, random, stop| concurrent_member(builder, random, stop, processed.clone());
        check_commits(run, &consumer_faults(), member, &processed).await;
    });
}

#[test]
fn each_partition_has_one_worker_at_a_time_which_gets_its_records_in_order() {
    for_each_seed(async |run| {
        // A member that is expelled may still be working on a record.
        let mut faults = consumer_faults();
        faults.retain(|(_, then)| then.get("removeMember").is_none());

        let (processed, busy) = (Processed::default(), Busy::default());
        let member = |builder, random, stop| {
            partitioned_member(builder, random, stop, processed.clone(), busy.clone())
        };
        check_commits(run, &faults, member, &processed).await;
    });
}

/// The partitions that have a record in progress, each with its offset.
type Busy = Arc<Mutex<BTreeMap<i32, i64>>>;

/// Runs the members until all offsets are committed, and checks each commit that it sees on the way.
pub(super) async fn check_commits<F: Future<Output = ()> + Send + 'static>(
    run: &mut Run,
    faults: &[(&str, Value)],
    member: impl Fn(ClientBuilder, Random, CancellationToken) -> F,
    processed: &Processed,
) {
    run.produce().await;
    let admin = run.observer().admin();
    let is_committed = async || {
        let committed = admin.committed(GROUP, None).await.unwrap_or_default();
        let processed = processed.lock().unwrap();
        for (partition, committed) in &committed {
            let mut numbers =
                (partition.partition as u64..).step_by(PARTITIONS as usize).take(committed.offset as usize);
            assert_eq!(numbers.find(|number| !processed.contains(number)), None, "skipped in {partition}");
        }
        committed.values().map(|committed| committed.offset).sum::<i64>() == RECORDS as i64
    };
    let watch = async {
        loop {
            is_committed().await;
            sleep(Duration::from_millis(20)).await;
        }
    };

    tokio::select! {
        () = run.run_members(faults, member, &is_committed) => {}
        () = watch => {}
    }
}

fn subscribed(builder: ClientBuilder) -> Consumer {
    let mut consumer = builder.build().unwrap().consumer().unwrap();
    consumer.subscribe([INPUT]).unwrap();
    consumer
}

/// Receives with a short timeout, and ignores the injected error.
async fn receive<T>(random: &mut Random, next: impl Future<Output = Result<T, Error>>) -> Option<T> {
    let result = timeout(Duration::from_millis(random.between(0, 30)), next).await.ok()?;
    result
        .inspect_err(|error| assert_eq!(error.code(), Some(ErrorCode::GROUP_AUTHORIZATION_FAILED), "{error}"))
        .ok()
}

/// Pauses, resumes, seeks back and commits from another task.
async fn fidget(handle: ConsumerHandle, mut random: Random, stop: CancellationToken) {
    while !stop.is_cancelled() {
        // Each call can fail, because the partition can be revoked at any moment.
        for (partition, statistics) in handle.statistics().partitions {
            let _ = match (random.between(0, 100), statistics.processed_offset) {
                (0, Some(offset)) => handle.seek(partition, (offset - 3).max(0)),
                (1..20, _) => handle.pause(partition),
                _ => handle.resume(partition),
            };
        }
        let _ = timeout(Duration::from_millis(random.between(0, 5)), handle.commit()).await;
        sleep(Duration::from_millis(random.between(5, 30))).await;
    }
}

/// One record in twenty fails.
fn finish(record: PendingRecord, random: &mut Random, processed: &Processed) {
    if random.between(0, 20) > 0 {
        processed.lock().unwrap().insert(number(&record));
        record.mark_processed();
    }
}

async fn concurrent_member(
    builder: ClientBuilder,
    mut random: Random,
    stop: CancellationToken,
    processed: Processed,
) {
    let (mut consumer, mut workers) = (subscribed(builder).concurrent(), JoinSet::new());
    workers.spawn(fidget(consumer.handle(), random.fork(), stop.clone()));

    while !stop.is_cancelled() {
        let Some(record) = receive(&mut random, consumer.recv()).await else { continue };
        let (mut random, processed) = (random.fork(), processed.clone());
        workers.spawn(async move {
            // Slow enough that the work outlasts the disturbances.
            sleep(Duration::from_millis(random.between(0, 100))).await;
            finish(record, &mut random, &processed);
        });
    }

    // Half of the members crash instead of closing. The final commit can meet an injected fault.
    if random.between(0, 2) == 0 {
        let _ = consumer.close().await;
        workers.join_all().await;
    }
}

async fn partitioned_member(
    builder: ClientBuilder,
    mut random: Random,
    stop: CancellationToken,
    processed: Processed,
    busy: Busy,
) {
    let (mut consumer, mut workers) = (subscribed(builder).by_partition(), JoinSet::new());
    workers.spawn(fidget(consumer.handle(), random.fork(), stop.clone()));

    while !stop.is_cancelled() {
        let Some(partition) = receive(&mut random, consumer.recv()).await else { continue };
        workers.spawn(ordered_worker(partition, random.fork(), processed.clone(), busy.clone()));
    }

    // All streams must end.
    let _ = consumer.close().await;
    workers.join_all().await;
}

async fn ordered_worker(
    mut partition: PartitionStream,
    mut random: Random,
    processed: Processed,
    busy: Busy,
) {
    while let Some(record) = partition.recv().await {
        let other = busy.lock().unwrap().insert(record.partition, record.offset);
        assert_eq!(other, None, "two workers have {record:?}");
        let previous = number(&record).checked_sub(PARTITIONS);
        assert!(
            previous.is_none_or(|previous| processed.lock().unwrap().contains(&previous)),
            "{record:?} is early"
        );

        work(&mut random).await;
        busy.lock().unwrap().remove(&record.partition);
        finish(record, &mut random, &processed);

        // Now and then, a worker gives up its stream.
        if random.between(0, 50) == 0 {
            return;
        }
    }
}
