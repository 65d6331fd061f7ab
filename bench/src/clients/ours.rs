//! The program of minikafka's own client library.

use std::collections::VecDeque;
use std::time::Instant;

use client::{Client, ClientBuilder, Consumer, Delivery, Record, Result};

use super::job::{Job, Latencies, PRODUCER, Span, Task, each_millisecond};

/// So many bytes of values wait for their results before the oldest result is read. rdkafka's queue has the same limit. With less
/// than a full batch for each partition, the producer would mostly wait for `linger.ms`.
const OPEN_BYTES: usize = 32 << 20;

/// Does the job, and returns the line with its result.
pub async fn run(job: Job) -> Result<String> {
    match job.task {
        Task::Produce => produce(&job).await,
        Task::Consume => consume(&job).await,
        Task::Latency => latency(job).await,
    }
}

fn builder(job: &Job) -> Result<ClientBuilder> {
    let mut builder =
        Client::builder().bootstrap_servers(&*job.servers).set("compression.type", &job.codec)?;
    for (key, value) in PRODUCER {
        builder = builder.set(key, value)?;
    }
    Ok(builder)
}

async fn produce(job: &Job) -> Result<String> {
    let producer = builder(job)?.build()?.producer()?;
    let values = job.values();
    let max_open = OPEN_BYTES / job.size;
    let mut open: VecDeque<Delivery> = VecDeque::with_capacity(max_open);
    let mut span = Span::begin();
    for record in 0..job.records {
        if record == job.warm() {
            while let Some(delivery) = open.pop_front() {
                delivery.await?;
            }
            span = Span::begin();
        }
        let value = &values[record as usize % values.len()];
        open.push_back(
            producer.send(Record::to(&job.topic).partition(job.partition(record)).value(value)).await?,
        );
        if open.len() == max_open
            && let Some(delivery) = open.pop_front()
        {
            delivery.await?;
        }
    }
    producer.flush().await?;
    for delivery in open {
        delivery.await?;
    }
    Ok(span.each(job.records - job.warm()))
}

fn reader(job: &Job, client: &Client) -> Result<Consumer> {
    let mut consumer = client.consumer()?;
    consumer.assign((0..job.partitions).map(|partition| (&*job.topic, partition)));
    (0..job.partitions).try_for_each(|partition| consumer.seek((&*job.topic, partition), 0))?;
    Ok(consumer)
}

async fn consume(job: &Job) -> Result<String> {
    let mut consumer = reader(job, &builder(job)?.build()?)?;
    let mut span = Span::begin();
    let mut bytes = 0;
    for record in 0..job.records {
        if record == job.warm() {
            span = Span::begin();
        }
        bytes += consumer.recv().await?.value.map_or(0, |value| value.len());
    }
    assert_eq!(bytes as u64, job.records * job.size as u64, "all records have their values");
    Ok(span.each(job.records - job.warm()))
}

async fn latency(job: Job) -> Result<String> {
    let client = builder(&job)?.set("linger.ms", "0")?.build()?;
    let (mut consumer, producer) = (reader(&job, &client)?, client.producer()?);
    let (began, runtime, topic) = (Instant::now(), tokio::runtime::Handle::current(), job.topic.clone());
    let (mut latencies, records) = (Latencies::new(&job, began), job.records);
    let sending = std::thread::spawn(move || {
        each_millisecond(&job, began, |value| {
            let sent = runtime.block_on(producer.send(Record::to(&topic).partition(0).value(value)));
            drop(sent.expect("the topic exists"));
        });
        runtime.block_on(producer.flush()).expect("all records are written");
    });
    for _ in 0..records {
        latencies.arrived(&consumer.recv().await?.value.unwrap_or_default());
    }
    sending.join().expect("everything is sent");
    Ok(latencies.result())
}
