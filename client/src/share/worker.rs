//! Runs a [`ShareConsumer`] in the loop of a [`Worker`].

use std::fmt::Display;

use super::{Acknowledge, ShareConsumer, SharedRecord};
use crate::config::Config;
use crate::error::{Error, Result};
use crate::records::Received;
use crate::worker::{self, Demand, Outcome, Source, Worker};

impl ShareConsumer {
    /// Calls `handler` for one record after the other until `shutdown` completes, and closes the consumer. A
    /// record is accepted when the handler returns `Ok`. [`ShareConsumer::worker`] has more options.
    ///
    /// # Errors
    ///
    /// Returns the first error of the handler, of [`ShareConsumer::recv`] or of [`ShareConsumer::close`].
    pub async fn run<E: From<Error> + Display>(
        self,
        shutdown: impl Future,
        handler: impl AsyncFn(&Received) -> std::result::Result<(), E>,
    ) -> std::result::Result<(), E> {
        self.worker().run(shutdown, handler).await
    }

    /// Prepares a [`ShareConsumer::run`] with concurrent handlers or retries.
    pub fn worker(self) -> Worker<ShareConsumer> {
        Worker::new(self)
    }
}

impl Worker<ShareConsumer> {
    /// Calls `handler` for each record until `shutdown` completes, and closes the consumer.
    ///
    /// A processed record is accepted, a skipped one is rejected, and any other is released. The brokers give
    /// up on a record after `group.share.delivery.count.limit` deliveries. So even while it stops, the worker starts
    /// the records that it has acquired and that were delivered before.
    ///
    /// # Errors
    ///
    /// Returns the first error of the handler, of [`ShareConsumer::recv`] or of [`ShareConsumer::close`].
    pub async fn run<E: From<Error> + Display>(
        self,
        shutdown: impl Future,
        handler: impl AsyncFn(&Received) -> std::result::Result<(), E>,
    ) -> std::result::Result<(), E> {
        worker::run(self.consumer, self.options, shutdown, handler).await
    }
}

impl Source for ShareConsumer {
    type Record = SharedRecord;

    fn config(&self) -> &Config {
        self.client.config()
    }

    async fn next(&mut self, demand: Demand) -> Result<Option<SharedRecord>> {
        match demand {
            Demand::Nothing => self.receive(0).await.map(Some),
            Demand::Records(room) => self.receive(room).await.map(Some),
            Demand::Leftover => Ok(self.next_redelivered().await),
        }
    }

    fn received(shared: &SharedRecord) -> &Received {
        &shared.record
    }

    /// A handler goes on even if its lock is lost. Deliveries are limited, so there may be no other attempt.
    fn revoked(_: &SharedRecord) -> impl Future<Output = ()> + Send {
        std::future::pending()
    }

    fn finish(&mut self, shared: SharedRecord, outcome: Outcome) {
        let how = match outcome {
            Outcome::Processed => Acknowledge::Accept,
            Outcome::Skipped => Acknowledge::Reject,
            Outcome::Unprocessed => Acknowledge::Release,
        };
        self.acknowledge(&shared, how);
    }

    fn close(self) -> impl Future<Output = Result<()>> + Send {
        ShareConsumer::close(self)
    }
}
