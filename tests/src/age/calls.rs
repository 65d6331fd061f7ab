//! Calls of the client library that must succeed, with their deadlines and retries.

use std::time::{Duration, Instant};

use client::{Ask, Client, Producer, Record, Target};
use protocol::ErrorCode;

use super::Result;
use crate::node::WAIT_TIMEOUT;

const RETRY_PAUSE: Duration = Duration::from_millis(50);
const RETRY_TIMEOUT: Duration = Duration::from_secs(30);

/// Gives a part of a wave a deadline, and its name in an error.
pub(super) fn step<T>(what: &str, work: impl Future<Output = Result<T>>) -> impl Future<Output = Result<T>> {
    let work = tokio::time::timeout(WAIT_TIMEOUT, Box::pin(work));
    async move {
        let result = work.await.unwrap_or_else(|late| Err(late.into()));
        result.map_err(|error| format!("{what}: {error}").into())
    }
}

/// Sends the records, and waits until all are acknowledged.
pub(super) async fn write<'r>(producer: &Producer, records: impl IntoIterator<Item = Record<'r>>) -> Result {
    let mut deliveries = Vec::new();
    for record in records {
        deliveries.push(producer.send(record).await?);
    }
    for delivery in deliveries {
        delivery.await?;
    }
    Ok(())
}

/// Sends a request whose response must have no error code.
pub(super) async fn call<Q: Ask>(client: &Client, target: Target<'_>, request: &Q) -> Result {
    let mut result = Ok(());
    Q::each_error(&client.call(target, request).await?, &mut |code| {
        if code != 0 {
            result = Err(format!("{target:?} responded with {:?}", ErrorCode(code)).into());
        }
    });
    result
}

/// Repeats an attempt that fails until a change has reached all brokers.
pub(super) async fn retry<T>(mut attempt: impl AsyncFnMut() -> Result<T>) -> Result<T> {
    let deadline = Instant::now() + RETRY_TIMEOUT;
    loop {
        match Box::pin(attempt()).await {
            Err(_) if Instant::now() < deadline => tokio::time::sleep(RETRY_PAUSE).await,
            result => return result,
        }
    }
}
