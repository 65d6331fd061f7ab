//! Sends a request and retries it.
//!
//! The client has about 70 request types, so only encoding and decoding are generic. The async code that
//! connects, sends and backs off is compiled only once. It returns boxed futures, because the body of an
//! `async fn` is compiled again in every crate that awaits it, and deep nesting would bring applications
//! close to the compiler's recursion limit.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use bytes::Bytes;
use futures_util::future::BoxFuture;
use net::client::{ClientError, Connection, Outgoing};
use protocol::versions::{self, ApiKey, Listener};
use protocol::{ErrorCode, guard};

use super::{Answer, Client, Endpoint, Shared, api_name, rejection, within};
use crate::answers::Ask;
use crate::connections::mismatch;
use crate::error::{Error, Result};
use crate::node::Node;
use crate::retry::Attempts;
use crate::target::Target;

impl Client {
    /// Sends a request with retries. `max` caps the API version, and `i16::MAX` means
    /// `Q::DEFAULT_MAX_VERSION`. `limit` replaces `request.timeout.ms` and is added to the overall timeout.
    pub(super) async fn call_in<Q: Ask>(
        &self,
        target: Target<'_>,
        max: i16,
        limit: Option<Duration>,
        request: impl Fn(i16) -> Q,
    ) -> Result<Answer<Q::Response>> {
        let max = if max == i16::MAX { Q::DEFAULT_MAX_VERSION } else { max };
        let timeout = self.config().default_api_timeout + limit.unwrap_or_default();
        let attempts = Attempts::new(self.config(), timeout, Instant::now());
        let mut call = Call { client: self, target, attempts, unanswered: 0 };

        loop {
            let exchange = call.connect(Q::KEY, max, limit).await?;
            let encoded = exchange.encode(&request(exchange.version));
            let body = within(&call.attempts, exchange.send(self, encoded)).await;
            let (error, unanswered) = match body.and_then(|body| exchange.decode::<Q>(body)) {
                Ok(response) => match misdirected::<Q>(target, &response) {
                    Some(error) => (error, None),
                    None => return Ok(response),
                },
                Err(error) => (error, Some(&exchange)),
            };

            call.back_off(error, unanswered).await?;
        }
    }

    /// Sends a request to the given node, without retries.
    pub(crate) async fn send_once<Q: Ask>(
        &self,
        node: &Arc<Node>,
        request: &impl Fn(i16) -> Q,
    ) -> Result<Answer<Q::Response>> {
        let exchange = self.exchange_with(node.clone(), Q::KEY, Q::DEFAULT_MAX_VERSION).await?;
        let encoded = exchange.encode(&request(exchange.version));
        exchange.decode::<Q>(exchange.send(self, encoded).await?)
    }

    /// Connects to a node, and negotiates the version of an API.
    async fn exchange_with(&self, node: Arc<Node>, key: i16, max: i16) -> Result<Exchange> {
        let connection = match self.connections.to(&node).await {
            Ok(connection) => connection,
            Err(error) => return Err(self.explain(error).await),
        };

        let listener = match self.shared.endpoint {
            Endpoint::Brokers => Listener::Broker,
            Endpoint::Controllers => Listener::Controller,
        };
        let version = versions::range(listener, key)
            .and_then(|own| connection.versions().best(key, *own.start()..=max.min(*own.end())))
            .ok_or_else(|| Error::connection(&node, ClientError::UnsupportedVersion { key }))?;
        Ok(Exchange { node, connection, key, version })
    }

    /// Checks for a `security.protocol` mismatch if a node disconnects before any node has responded.
    async fn explain(&self, error: Error) -> Error {
        let Shared { config, security, is_understood, .. } = &*self.shared;
        match &error {
            Error::Connection { node, source }
                if matches!(**source, ClientError::Disconnected)
                    && !is_understood.load(Ordering::Relaxed) =>
            {
                // Boxed, because most calls do not need this large future.
                let mismatch = Box::pin(mismatch::find(config, security, node)).await;
                mismatch.unwrap_or(error)
            }
            _ => error,
        }
    }
}

/// The retry state of one call.
struct Call<'a> {
    client: &'a Client,
    target: Target<'a>,
    attempts: Attempts,
    /// The number of requests that got no response, and so may have taken effect. Only these requests count
    /// toward `retries`.
    unanswered: u32,
}

impl Call<'_> {
    /// Finds the target and connects to it, with retries.
    fn connect(&mut self, key: i16, max: i16, limit: Option<Duration>) -> BoxFuture<'_, Result<Exchange>> {
        Box::pin(async move {
            loop {
                let attempt =
                    async { self.client.exchange_with(self.client.find(self.target).await?, key, max).await };
                match (within(&self.attempts, attempt).await, limit) {
                    (Ok(exchange), None) => return Ok(exchange),
                    (Ok(exchange), Some(limit)) => {
                        return Ok(Exchange {
                            connection: exchange.connection.with_timeout(limit),
                            ..exchange
                        });
                    }
                    (Err(error), _) => self.back_off(error, None).await?,
                }
            }
        })
    }

    /// Invalidates the cached target and sleeps for the retry backoff, or returns an error if the call cannot
    /// be retried. `unanswered` is the failed exchange, if it produced no usable response.
    async fn back_off(&mut self, mut error: Error, unanswered: Option<&Exchange>) -> Result<()> {
        self.client.invalidate(self.target);
        if let Some(Exchange { node, key, .. }) = unanswered {
            self.unanswered = self.unanswered.saturating_add(1);
            if self.unanswered > self.client.retries {
                return Err(error);
            }
            error = self.attempts.unanswered(error, node, self.target, *key, Instant::now());
        }
        self.client.pause(&mut self.attempts, error).await
    }
}

/// The connection and the API version for one request and its response.
struct Exchange {
    node: Arc<Node>,
    connection: Connection,
    key: i16,
    version: i16,
}

impl Exchange {
    fn encode<Q: Ask>(&self, request: &Q) -> Result<Outgoing> {
        let mut outgoing = self.connection.outgoing(self.key, self.version);
        request.encode(outgoing.out(), self.version).map_err(|error| self.malformed(error.to_string()))?;
        Ok(outgoing)
    }

    fn send<'a>(&'a self, client: &'a Client, encoded: Result<Outgoing>) -> BoxFuture<'a, Result<Bytes>> {
        Box::pin(async move {
            let failed = |error| Error::connection(&self.node, error);
            let response = self.connection.begin(encoded?).await.map_err(failed)?;

            // Await the response in a separate task, so that the request timeout fires even if the caller is
            // cancelled. Otherwise the connection to an unresponsive node would stay open, and every later
            // call would choose that node.
            let body = match net::tasks::spawn(response).await.unwrap_or(Err(ClientError::Disconnected)) {
                Ok(body) => body,
                Err(error) => {
                    let error = failed(error);
                    client.health().request_failed(&error, Instant::now());
                    return Err(client.explain(error).await);
                }
            };
            client.health().responded(&self.node);

            // An ApiVersions response does not prove that `security.protocol` is correct, because a SASL
            // listener sends one without authentication.
            client.shared.is_understood.fetch_or(self.key != ApiKey::API_VERSIONS, Ordering::Relaxed);
            Ok(body)
        })
    }

    fn decode<Q: Ask>(&self, body: Bytes) -> Result<Answer<Q::Response>> {
        let body = guard::decode_response::<Q>(self.version, body).map_err(|error| {
            self.connection.close();
            self.malformed(error.to_string())
        })?;
        Ok(Answer { node: self.node.clone(), version: self.version, body })
    }

    fn malformed(&self, reason: String) -> Error {
        Error::connection(&self.node, ClientError::Malformed { key: self.key, reason })
    }
}

/// Returns an error if the response says that the request reached the wrong node, or that the node is not
/// ready.
fn misdirected<Q: Ask>(target: Target<'_>, response: &Answer<Q::Response>) -> Option<Error> {
    let mut first = None;
    Q::each_error(&response.body, &mut |code| {
        first = first.or(target.is_missed(ErrorCode(code)).then_some(code));
    });
    Some(rejection(api_name::<Q>(), &response.node, first?, None))
}
