//! Runs a [`Consumer`] in the loop of a [`Worker`].

use std::fmt::Display;
use std::time::Instant;

use super::state::Delivery;
use super::{Consumer, PendingRecord};
use crate::config::Config;
use crate::error::{Error, Result};
use crate::records::Received;
use crate::worker::{self, Demand, Order, Outcome, Source, Worker};

impl Consumer {
    /// Calls `handler` for one record after the other until `shutdown` completes, and closes the consumer. A
    /// record counts as processed when the handler returns `Ok`. [`Consumer::worker`] has more options.
    ///
    /// ```no_run
    /// # async fn example(client: minikafka_client::Client) -> minikafka_client::Result<()> {
    /// let mut consumer = client.consumer()?;
    /// consumer.subscribe(["orders"])?;
    /// let print = async |order: &minikafka_client::Received| {
    ///     println!("{order:?}");
    ///     Ok(())
    /// };
    /// consumer.run(tokio::signal::ctrl_c(), print).await
    /// # }
    /// ```
    ///
    /// # Errors
    ///
    /// Returns the first error of the handler, of [`Consumer::recv`] or of [`Consumer::close`].
    pub async fn run<E: From<Error> + Display>(
        self,
        shutdown: impl Future,
        handler: impl AsyncFn(&Received) -> std::result::Result<(), E>,
    ) -> std::result::Result<(), E> {
        self.worker().run(shutdown, handler).await
    }

    /// Prepares a [`Consumer::run`] with concurrent handlers or retries.
    pub fn worker(self) -> Worker<Consumer> {
        Worker::new(self)
    }
}

impl Worker<Consumer> {
    /// Sets which records may be processed at the same time. The default keeps each partition in order.
    pub fn order(mut self, order: Order) -> Self {
        self.options.order = order;
        self
    }

    /// Calls `handler` for each record until `shutdown` completes, and closes the consumer.
    ///
    /// If there is a group, processed records are committed, whatever `enable.auto.commit` says. A rebalance
    /// waits for the handlers of the revoked partitions. Those of a lost partition are cancelled.
    ///
    /// # Errors
    ///
    /// Returns the first error of the handler, of [`Consumer::recv`] or of [`Consumer::close`].
    pub async fn run<E: From<Error> + Display>(
        mut self,
        shutdown: impl Future,
        handler: impl AsyncFn(&Received) -> std::result::Result<(), E>,
    ) -> std::result::Result<(), E> {
        self.consumer.require_marks(match self.options.order {
            Order::Partition => Delivery::Ordered,
            Order::Any => Delivery::Merged,
        });
        self.consumer.update(|state| state.commit_automatically(Instant::now()));

        worker::run(self.consumer, self.options, shutdown, handler).await
    }
}

impl Source for Consumer {
    type Record = PendingRecord;

    fn config(&self) -> &Config {
        self.shared.client.config()
    }

    async fn next(&mut self, demand: Demand) -> Result<Option<PendingRecord>> {
        match demand {
            Demand::Nothing => self.next_tracked(|_| None).await,
            Demand::Records(_) => self.next_pending().await.map(Some),
            Demand::Leftover => Ok(None),
        }
    }

    fn received(record: &PendingRecord) -> &Received {
        record
    }

    fn revoked(record: &PendingRecord) -> impl Future<Output = ()> + Send {
        record.lost()
    }

    fn finish(&mut self, record: PendingRecord, outcome: Outcome) {
        match outcome {
            Outcome::Processed | Outcome::Skipped => record.mark_processed(),
            Outcome::Unprocessed => drop(record),
        }
    }

    fn close(self) -> impl Future<Output = Result<()>> + Send {
        Consumer::close(self)
    }
}
