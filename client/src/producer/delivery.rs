//! Delivery results. All records of a batch share one result, from which each derives its own offset.

use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use futures_util::FutureExt;
use futures_util::future::Shared;
use tokio::sync::oneshot;

use super::failures::Failure;
use crate::error::{Error, Result};

/// The broker's acknowledgement of a batch.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(super) struct Written {
    /// The offset of the first record, if the broker reported it.
    pub(super) base_offset: Option<i64>,
    /// The append time in milliseconds, if the topic uses `LogAppendTime`.
    pub(super) append_time: Option<i64>,
}

/// The result of a batch.
#[derive(Debug, Clone)]
pub(super) enum Outcome {
    Done(std::result::Result<Written, Arc<Failure>>),
    /// The delivery timeout expired while the batch was in flight. `end` resolves when the producer has
    /// finished with the batch.
    Late {
        failure: Arc<Failure>,
        end: Arc<Receiver>,
    },
    /// The batch was too large for the broker. Each half has a result of its own.
    Split {
        /// The index of the first record of the second half.
        at: i32,
        halves: Arc<[Receiver; 2]>,
    },
}

/// A cloneable future for the result of a batch.
pub(super) type Receiver = Shared<oneshot::Receiver<Outcome>>;

/// Creates the channel for the result of a batch.
pub(super) fn outcome() -> (oneshot::Sender<Outcome>, Receiver) {
    let (sender, receiver) = oneshot::channel();
    (sender, receiver.shared())
}

/// Where a record was written: the result of a successful [`Delivery`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Position {
    /// The topic.
    pub topic: Arc<str>,
    /// The partition.
    pub partition: i32,
    /// The offset. `None` with `acks=0`, or if the broker recognized a retry as a duplicate but no longer
    /// knew the original offset.
    pub offset: Option<i64>,
    /// The record's timestamp in milliseconds since 1970, or the broker's if the topic uses `LogAppendTime`.
    pub timestamp: i64,
}

/// A future for the result of sending one record. The record is sent even if this is dropped, and
/// [`Producer::flush`](crate::Producer::flush) then returns its error.
///
/// It resolves to the record's [`Position`], or fails after a non-retriable error or when `retries` or
/// `delivery.timeout.ms` runs out. A failed record may still have been written, for example if a response was
/// lost.
///
/// ```no_run
/// # async fn example(producer: minikafka_client::Producer) -> minikafka_client::Result<()> {
/// use minikafka_client::Record;
///
/// let mut sent = Vec::new();
/// for order in ["12 EUR", "30 EUR"] {
///     sent.push(producer.send(Record::to("orders").value(order)).await?);
/// }
/// for delivery in sent {
///     let position = delivery.await?;
///     println!("partition {}, offset {:?}", position.partition, position.offset);
/// }
/// # Ok(())
/// # }
/// ```
#[derive(Debug)]
#[must_use = "await the delivery, or drop it and check the result of `flush`"]
pub struct Delivery {
    pub(super) outcome: Receiver,
    /// The index of the record in its batch.
    pub(super) index: i32,
    pub(super) position: Position,
}

impl Future for Delivery {
    type Output = Result<Position>;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Self::Output> {
        let written = loop {
            let outcome = ready!(self.outcome.poll_unpin(context));
            match outcome.map_err(|_| Error::Closed)? {
                Outcome::Done(Ok(written)) => break written,
                Outcome::Done(Err(failure)) | Outcome::Late { failure, .. } => {
                    return Poll::Ready(Err(failure.see()));
                }
                Outcome::Split { at, halves } => {
                    let is_second = self.index >= at;
                    self.outcome = halves[usize::from(is_second)].clone();
                    self.index -= if is_second { at } else { 0 };
                }
            }
        };

        let mut position = self.position.clone();
        position.offset = written.base_offset.and_then(|offset| offset.checked_add(i64::from(self.index)));
        position.timestamp = written.append_time.unwrap_or(position.timestamp);
        Poll::Ready(Ok(position))
    }
}
