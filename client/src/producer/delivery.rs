//! The result of a record: it comes with the response about its batch, and all records of a batch share it.

use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use futures_util::FutureExt;
use futures_util::future::Shared;
use tokio::sync::oneshot;

use crate::error::{Error, Result};

/// What a broker says about a batch that it has written.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(super) struct Written {
    /// The offset of the first record; `None` if the broker does not tell.
    pub(super) base_offset: Option<i64>,
    /// The time of the append (ms), if the topic has the timestamps of the broker.
    pub(super) append_time: Option<i64>,
}

/// The result of a batch.
#[derive(Debug, Clone)]
pub(super) enum Outcome {
    Done(Result<Written>),
    /// The time of the batch is over while it is on its way. `end` comes when it is not any more.
    Late {
        error: Error,
        end: Arc<Receiver>,
    },
    /// The batch was too large for the broker. Each half has a result of its own.
    Split {
        /// The index of the first record of the second half.
        at: i32,
        halves: Arc<[Receiver; 2]>,
    },
}

/// The side that gets the result of a batch.
pub(super) type Receiver = Shared<oneshot::Receiver<Outcome>>;

/// The two ends of the result of a batch.
pub(super) fn outcome() -> (oneshot::Sender<Outcome>, Receiver) {
    let (sender, receiver) = oneshot::channel();
    (sender, receiver.shared())
}

/// Where a record was written.
///
/// [`Delivery`] returns it, and has an example.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Position {
    /// The topic.
    pub topic: Arc<str>,
    /// The partition.
    pub partition: i32,
    /// The offset. `None` with `acks=0`, and if the broker has forgotten a batch that came twice.
    pub offset: Option<i64>,
    /// The timestamp (ms) of the record: its own, or that of the broker.
    pub timestamp: i64,
}

/// A record on its way. It is sent whether this is awaited or not.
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
#[must_use = "a failed send goes unnoticed unless its result is checked"]
pub struct Delivery {
    pub(super) outcome: Receiver,
    /// The place of the record in its batch.
    pub(super) index: i32,
    pub(super) position: Position,
}

impl Future for Delivery {
    type Output = Result<Position>;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Self::Output> {
        let written = loop {
            let outcome = ready!(self.outcome.poll_unpin(context));
            match outcome.unwrap_or(Outcome::Done(Err(Error::Closed))) {
                Outcome::Done(result) => break result?,
                Outcome::Late { error, .. } => return Poll::Ready(Err(error)),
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
