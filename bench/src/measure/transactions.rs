//! Measures transactions of one producer: each has one batch with [`RECORDS`] records, and is committed before the next one
//! begins.
//!
//! The producer speaks transactions v2 (KIP-890): Produce adds the partition, and EndTxn returns the next epoch. If the server
//! still ends the last transaction, the producer asks again after [`RETRY_BACKOFF`].

use std::io;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use minikafka_tests::wire::{Wire, produce_request};
use protocol::batch::BatchBuilder;
use protocol::messages::{
    EndTxnRequest, FindCoordinatorRequest, InitProducerIdRequest, ProducerId, TransactionalId,
};
use protocol::{ErrorCode, StrBytes};

use crate::plan::Plan;
use crate::server::Server;
use crate::topic::Topics;
use crate::turns::{self, Rounds};
use crate::usage::Span;

/// Records in a transaction.
const RECORDS: usize = 100;
/// Bytes of a record's value.
const VALUE: usize = 100;
/// The versions of transactions v2. Produce 12 is the last one with topic names.
const PRODUCE_VERSION: i16 = 12;
const END_TXN_VERSION: i16 = 5;
const ID: &str = "bench";
/// The pause before a request is repeated. Clients wait longer.
const RETRY_BACKOFF: Duration = Duration::from_millis(1);
/// The longest time for which a request is repeated.
const RETRY_TIMEOUT: Duration = Duration::from_secs(60);

/// Measures all servers. The columns are those of [`crate::section::TRANSACTIONS`].
pub fn run(plan: &Plan, servers: &[Server]) -> io::Result<Rounds> {
    for server in servers.iter().filter(|server| server.side.is_jvm()) {
        let warm = Instant::now() + plan.jvm_warm;
        while Instant::now() < warm {
            round(plan, server)?;
        }
    }
    turns::run(servers.len(), 1, plan.rounds, |side| round(plan, &servers[side]))
}

fn round(plan: &Plan, server: &Server) -> io::Result<Vec<f64>> {
    let mut topics = Topics::of(server)?;
    let topic = topics.create(1)?;
    let mut producer = Producer::begin(server, ID)?;
    producer.transaction(&topic)?;
    let (span, began, mut count) = (Span::begin(server.pids()), Instant::now(), 0);
    while began.elapsed() < plan.time {
        producer.transaction(&topic)?;
        count += 1;
    }
    let wall = began.elapsed();
    let (used, others) = span.end(wall);
    topics.delete(&topic)?;
    let each = |seconds: f64| seconds * 1e6 / f64::from(count);
    Ok(vec![
        each(wall.as_secs_f64()),
        each(used.cpu.as_secs_f64()),
        f64::from(count) / wall.as_secs_f64(),
        others,
    ])
}

pub(crate) struct Producer {
    name: TransactionalId,
    wire: Wire,
    id: i64,
    epoch: i16,
}

impl Producer {
    /// The first node of the server must coordinate this transactional id.
    pub(crate) fn begin(server: &Server, name: &str) -> io::Result<Producer> {
        let mut wire = server.wire()?;
        let name = TransactionalId(StrBytes::from_string(name.to_owned()));
        // This also makes Apache Kafka create the topic of the coordinators.
        let find =
            FindCoordinatorRequest::default().with_key_type(1).with_coordinator_keys(vec![name.0.clone()]);
        let init = InitProducerIdRequest::default()
            .with_transactional_id(Some(name.clone()))
            .with_transaction_timeout_ms(60_000);
        let answer = until_ready(|| {
            wire.call(4, &find)?;
            let answer = wire.call(4, &init)?;
            Ok((ErrorCode(answer.error_code), answer))
        })?;
        Ok(Producer { name, wire, id: answer.producer_id.0, epoch: answer.producer_epoch })
    }

    pub(crate) fn transaction(&mut self, topic: &str) -> io::Result<()> {
        let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_millis() as i64;
        let mut batch = BatchBuilder::new(0).producer(self.id, self.epoch, 0).transactional(true);
        for _ in 0..RECORDS {
            batch.push_pair(now, None, Some(&[b'x'; VALUE]));
        }
        let id = self.name.clone();
        let produce = produce_request(topic, 0, batch.build().freeze())
            .with_acks(-1)
            .with_transactional_id(Some(id.clone()));
        let wire = &mut self.wire;
        until_ready(|| {
            let answer = wire.call(PRODUCE_VERSION, &produce)?;
            Ok((ErrorCode(answer.responses[0].partition_responses[0].error_code), ()))
        })?;
        let end = EndTxnRequest::default()
            .with_transactional_id(id)
            .with_producer_id(ProducerId(self.id))
            .with_producer_epoch(self.epoch)
            .with_committed(true);
        let answer = until_ready(|| {
            let answer = wire.call(END_TXN_VERSION, &end)?;
            Ok((ErrorCode(answer.error_code), answer))
        })?;
        (self.id, self.epoch) = (answer.producer_id.0, answer.producer_epoch);
        Ok(())
    }
}

/// Repeats a request while its error is a retriable one.
fn until_ready<T>(mut ask: impl FnMut() -> io::Result<(ErrorCode, T)>) -> io::Result<T> {
    let deadline = Instant::now() + RETRY_TIMEOUT;
    loop {
        match ask()? {
            (ErrorCode::NONE, answer) => return Ok(answer),
            (error, _) if error.is_retriable() && Instant::now() < deadline => {
                std::thread::sleep(RETRY_BACKOFF)
            }
            (error, _) => return Err(io::Error::other(format!("a transaction ended with {error:?}"))),
        }
    }
}
