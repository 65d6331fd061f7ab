//! Programs that set nothing but the address and the group, and leave the loop to the library. They exit by a
//! signal or an error, and are started again after an error.

use std::sync::Mutex;

use client::{Error, ErrorCode, Order, Producer, Result};

use super::*;

const FAILURE: &str = "the handler fails";

#[test]
fn worker_with_default_settings_commits_only_processed_records() {
    for_each_seed_with_defaults(async |run| {
        let handler = Arc::<Handler>::default();
        let member = |builder, mut random: Random, stop| {
            let handler = handler.clone();
            let order = [Order::Partition, Order::Any][random.between(0, 2) as usize];
            let concurrency = random.between(1, 4) as usize;
            restarting(builder, stop, move |client, stop| {
                let handler = handler.clone();
                async move {
                    let mut consumer = client.consumer()?;
                    consumer.subscribe([INPUT])?;
                    let worker = consumer.worker().concurrency(concurrency).order(order);
                    worker
                        .run(stop.cancelled_owned(), async move |record| handler.handle(record, 40).await)
                        .await
                }
            })
        };
        marking::check_commits(run, &consumer_faults(), member, &handler.processed).await;
    });
}

#[test]
fn processor_with_default_settings_writes_each_input_exactly_once() {
    for_each_seed_with_defaults(async |run| {
        let handler = Arc::<Handler>::default();
        let member = |builder, _, stop| {
            let handler = handler.clone();
            restarting(builder, stop, move |client, stop| {
                let handler = handler.clone();
                let write = async move |records: &[Received], producer: &Producer| {
                    for record in records {
                        let copy = Record::to("output").partition(record.partition);
                        drop(producer.send(copy.value(record.value.as_ref().unwrap())).await?);
                        handler.handle(record, 8).await?;
                    }
                    Ok(())
                };
                async move { client.processor([INPUT])?.run(stop.cancelled_owned(), write).await }
            })
        };
        transforming::check_exactly_once(run, member).await;
    });
}

#[test]
fn queue_worker_with_default_settings_processes_every_record() {
    for_each_seed_with_defaults(async |run| {
        run.produce().await;
        let handler = Arc::<Handler>::default();
        let member = |builder, _, stop| {
            let handler = handler.clone();
            restarting(builder, stop, move |client, stop| {
                let handler = handler.clone();
                let work = async move |record: &Received| handler.handle(record, 60).await;
                async move { client.share_consumer([INPUT])?.run(stop.cancelled_owned(), work).await }
            })
        };

        let is_done = async || handler.processed.lock().unwrap().len() as u64 == RECORDS;
        run.run_members(&common_faults("ShareGroupHeartbeat", "ShareFetch"), member, is_done).await;
    });
}

#[derive(Default)]
struct Handler {
    processed: Processed,
    failed: Mutex<BTreeSet<u64>>,
}

impl Handler {
    /// Takes up to `max_ms`. A few records fail the first time.
    async fn handle(&self, record: &Received, max_ms: u64) -> Result<()> {
        let number = number(record);
        sleep(Duration::from_millis(number * 7 % max_ms)).await;
        if number % 131 == 50 && self.failed.lock().unwrap().insert(number) {
            return Err(Error::Transaction(FAILURE));
        }

        self.processed.lock().unwrap().insert(number);
        Ok(())
    }
}

/// Runs a program until its signal, as a supervisor would.
async fn restarting<F: Future<Output = Result<()>>>(
    builder: ClientBuilder,
    stop: CancellationToken,
    program: impl Fn(Client, CancellationToken) -> F,
) {
    while !stop.is_cancelled() {
        if let Err(error) = program(builder.clone().build().unwrap(), stop.clone()).await {
            // The last commit or acknowledgement can meet an injected fault.
            let is_injected = error.code() == Some(ErrorCode::GROUP_AUTHORIZATION_FAILED);
            assert!(is_injected || error.to_string() == FAILURE || stop.is_cancelled(), "{error}");
        }
    }
}
