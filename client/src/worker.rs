//! The loop that runs an application's handler: it limits the work in progress, and closes on every exit.

use std::any::Any;
use std::fmt::Display;
use std::panic::AssertUnwindSafe;
use std::pin::pin;

use futures_util::stream::FuturesUnordered;
use futures_util::{FutureExt, StreamExt};
use tokio_util::sync::CancellationToken;

use crate::config::Config;
use crate::error::{Error, Result};
use crate::records::Received;
use crate::retry::{backoff, closing_time};

/// Calls a handler for each record of a [`Consumer`](crate::Consumer) or a
/// [`ShareConsumer`](crate::ShareConsumer). A record counts as processed when the handler returns `Ok`.
///
/// ```no_run
/// use minikafka_client::{Client, Order, Received, Result};
///
/// async fn ship(order: &Received) -> Result<()> {
///     println!("shipping {:?}", order.value);
///     Ok(())
/// }
///
/// # async fn example(client: Client) -> Result<()> {
/// let mut consumer = client.consumer()?;
/// consumer.subscribe(["orders"])?;
/// let worker = consumer.worker().concurrency(16).order(Order::Any).retries(3);
/// worker.run(tokio::signal::ctrl_c(), ship).await
/// # }
/// ```
///
/// - **Bounded work.** No further handler starts while [`Worker::concurrency`] are running, or while their
///   records have `fetch.max.bytes` together.
/// - **Every exit closes.** At shutdown or after an error, no further handler starts. Those that are running
///   get 30 seconds, or `request.timeout.ms` if that is less. Then the processed records are committed, and the
///   consumer leaves its group. A panic cancels the other handlers, and goes on after the close.
/// - **No standstill.** A record that is not processed within `max.poll.interval.ms` ends the loop with
///   [`Error::Stuck`].
///
/// The handlers take turns in the task that calls `run`, so they can borrow. Move long computations to
/// `tokio::task::spawn_blocking`, and await them.
#[derive(Debug)]
#[must_use = "a worker does nothing until it is run"]
pub struct Worker<C> {
    pub(crate) consumer: C,
    pub(crate) options: Options,
}

/// Which records a [`Worker`] may process at the same time.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Order {
    /// Only those of different partitions. So the records of a key are processed in order.
    #[default]
    Partition,
    /// Any records.
    Any,
}

#[derive(Debug, Clone, Copy)]
pub(crate) struct Options {
    concurrency: usize,
    pub(crate) order: Order,
    retries: u32,
    skips_failed: bool,
}

impl<C> Worker<C> {
    pub(crate) fn new(consumer: C) -> Self {
        let options = Options { concurrency: 1, order: Order::default(), retries: 0, skips_failed: false };
        Self { consumer, options }
    }

    /// Sets how many handlers may run at a time. The default is 1, which is also the least. For more than
    /// `max.poll.records`, raise that too.
    pub fn concurrency(mut self, handlers: usize) -> Self {
        self.options.concurrency = handlers.max(1);
        self
    }

    /// Calls a failed handler again, up to this many times for each record. The backoff doubles from
    /// `retry.backoff.ms` to `retry.backoff.max.ms`. The default is 0.
    pub fn retries(mut self, retries: u32) -> Self {
        self.options.retries = retries;
        self
    }

    /// Skips a record whose last attempt has failed, and logs its error. By default, that error ends the loop,
    /// and the group gets the record again.
    pub fn skip_failed(mut self) -> Self {
        self.options.skips_failed = true;
        self
    }
}

/// A consumer, as the loop sees it.
pub(crate) trait Source {
    type Record: Send;

    fn config(&self) -> &Config;

    /// Waits for a record. `None` means that there is no leftover. It must be cancellation safe.
    fn next(&mut self, demand: Demand) -> impl Future<Output = Result<Option<Self::Record>>> + Send;

    fn received(record: &Self::Record) -> &Received;

    /// Completes if the work on this record must stop.
    fn revoked(record: &Self::Record) -> impl Future<Output = ()> + Send;

    fn finish(&mut self, record: Self::Record, outcome: Outcome);

    fn close(self) -> impl Future<Output = Result<()>> + Send;
}

/// What the loop can start.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Demand {
    /// The consumer only keeps going, and returns its errors.
    Nothing,
    Records(usize),
    /// The loop is stopping, and starts only a record that closing would put at risk.
    Leftover,
}

/// What has become of a record.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Outcome {
    Processed,
    Skipped,
    /// The group must get it again.
    Unprocessed,
}

/// Works until `shutdown` or an error, and closes the consumer.
pub(crate) async fn run<S: Source, E: From<Error> + Display>(
    mut source: S,
    options: Options,
    shutdown: impl Future,
    handler: impl AsyncFn(&Received) -> std::result::Result<(), E>,
) -> std::result::Result<(), E> {
    let worked = AssertUnwindSafe(work(&mut source, options, shutdown, handler)).catch_unwind().await;
    let closed = source.close().await;
    conclude(worked, closed)
}

/// The result of a loop and of the close after it. The first error wins, and a panic goes on.
pub(crate) fn conclude<E: From<Error>>(
    worked: std::result::Result<std::result::Result<(), E>, Box<dyn Any + Send>>,
    closed: Result<()>,
) -> std::result::Result<(), E> {
    if let Err(error) = &closed
        && !matches!(worked, Ok(Ok(())))
    {
        tracing::warn!("closing has failed too: {error}");
    }

    worked.unwrap_or_else(|panic| std::panic::resume_unwind(panic))?;
    Ok(closed?)
}

async fn work<S: Source, E: From<Error> + Display>(
    source: &mut S,
    options: Options,
    shutdown: impl Future,
    handler: impl AsyncFn(&Received) -> std::result::Result<(), E>,
) -> std::result::Result<(), E> {
    let config = source.config().clone();
    let max_bytes = usize::try_from(config.fetch_max_bytes).unwrap_or_default().max(1);
    let attempts = Attempts { config: &config, options, stopping: CancellationToken::new() };

    let mut shutdown = pin!(shutdown.map(drop));
    // It starts to run when it is first polled.
    let mut grace = pin!(async { tokio::time::sleep(closing_time(&config)).await });
    let mut running = FuturesUnordered::new();
    let mut bytes = 0;
    let mut is_stopping = false;
    let mut is_drained = false;
    let mut result = Ok(());

    while !is_drained || !running.is_empty() {
        let demand = match options.concurrency - running.len() {
            room if room == 0 || bytes >= max_bytes || is_drained => Demand::Nothing,
            _ if is_stopping => Demand::Leftover,
            room => Demand::Records(room),
        };

        let failure: Option<E> = tokio::select! {
                   biased;
                   () = &mut shutdown, if !is_stopping => None,
                   () = &mut grace, if is_stopping => break,
                   Some((record, outcome, failure)) = running.next() => {
                       bytes -= S::received(&record).size();
                       source.finish(record, outcome);
                       let Some(failure) = failure else { continue };
                       Some(failure)
                   }
                   next = source.next(demand), if result.is_ok() || demand == Demand::Leftover => match next {
                       Ok(None) => {
        is_drained = true;
        continue;
        }
                       Ok(Some(record)) => {
                           bytes += S::received(&record).size();
                           running.push(attempts.process::<S, E>(record, &handler));
                           continue;
                       }
                       Err(error) => Some(error.into()),
                   },
               };

        is_stopping = true;
        attempts.stopping.cancel();
        match failure {
            Some(error) if result.is_ok() => result = Err(error),
            Some(error) => tracing::warn!("another handler has failed: {error}"),
            None => {}
        }
    }

    result?;
    if running.is_empty() { Ok(()) } else { Err(Error::Unfinished(running.len()).into()) }
}

/// Calls the handler for a record until it succeeds or must give up.
struct Attempts<'a> {
    config: &'a Config,
    options: Options,
    /// Cancelled when the loop begins to stop. No retry starts after that.
    stopping: CancellationToken,
}

impl Attempts<'_> {
    /// Returns the record with its outcome, and the error that must end the loop, if any.
    async fn process<S: Source, E: Display>(
        &self,
        record: S::Record,
        handler: &impl AsyncFn(&Received) -> std::result::Result<(), E>,
    ) -> (S::Record, Outcome, Option<E>) {
        let result = tokio::select! {
            biased;
            () = S::revoked(&record) => Ok(Outcome::Unprocessed),
            result = self.retry(S::received(&record), handler) => result,
        };

        match result {
            Ok(outcome) => (record, outcome, None),
            Err(error) => (record, Outcome::Unprocessed, Some(error)),
        }
    }

    async fn retry<E: Display>(
        &self,
        record: &Received,
        handler: &impl AsyncFn(&Received) -> std::result::Result<(), E>,
    ) -> std::result::Result<Outcome, E> {
        let Received { topic, partition, offset, .. } = record;
        for attempt in 1..=self.options.retries {
            match handler(record).await {
                Ok(()) => return Ok(Outcome::Processed),
                Err(error) => {
                    tracing::warn!("{topic}-{partition}: attempt {attempt} at offset {offset}: {error}")
                }
            }

            let pause = tokio::time::sleep(backoff(self.config, attempt));
            if self.stopping.run_until_cancelled(pause).await.is_none() {
                return Ok(Outcome::Unprocessed);
            }
        }

        match handler(record).await {
            Ok(()) => Ok(Outcome::Processed),
            Err(error) if self.options.skips_failed => {
                tracing::error!("{topic}-{partition}: skipping the record at offset {offset}: {error}");
                Ok(Outcome::Skipped)
            }
            Err(error) => Err(error),
        }
    }
}
