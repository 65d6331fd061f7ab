//! The HTTP server for metrics and health checks. ZooKeeper's AdminServer uses it with its own handler.
//!
//! A connection carries one request and lives for at most [`CONNECTION_TIMEOUT`]. Beyond [`CONNECTIONS_MAX`]
//! connections, new ones are closed at once. The HTTP library responds with 400 to malformed requests and 431
//! to headers that are too long.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use http_body_util::Full;
use hyper::body::Incoming;
use hyper::header::{ALLOW, CACHE_CONTROL, CONTENT_TYPE, HeaderValue};
use hyper::service::service_fn;
use hyper::{Method, Request, Response, StatusCode};
use hyper_util::rt::{TokioIo, TokioTimer};
use net::http::Stream;
use net::tasks::{Tasks, contained};
use tokio::sync::Semaphore;
use tokio_util::net::Listener;
use tokio_util::sync::CancellationToken;

use super::Observed;
use super::health::{self, HealthResult};

/// The maximum number of concurrent connections.
const CONNECTIONS_MAX: usize = 64;
/// The maximum lifetime of a connection.
const CONNECTION_TIMEOUT: Duration = Duration::from_secs(15);
/// The timeout for receiving a request's headers.
const HEADER_TIMEOUT: Duration = Duration::from_secs(5);
/// The maximum size of the request line and headers.
const HEADER_BYTES_MAX: usize = 16 * 1024;
/// The maximum number of headers in a request.
const HEADERS_MAX: usize = 64;
/// Pause after an accept error such as "too many open files".
const ACCEPT_BACKOFF: Duration = Duration::from_millis(100);

const TEXT: HeaderValue = HeaderValue::from_static("text/plain; version=0.0.4; charset=utf-8");
pub(crate) const JSON: HeaderValue = HeaderValue::from_static("application/json");
const GET_AND_HEAD: HeaderValue = HeaderValue::from_static("GET, HEAD");
const NO_STORE: HeaderValue = HeaderValue::from_static("no-store");

/// Serves metrics and health checks until `stop` is cancelled.
pub(super) async fn serve(
    socket: impl Listener<Io: Stream + 'static>,
    observed: Arc<Observed>,
    stop: CancellationToken,
) {
    stop.run_until_cancelled(serve_with(socket, move |request| respond(request, observed.clone()))).await;
}

/// Passes each request to `handler`.
pub(crate) async fn serve_with<R>(
    mut socket: impl Listener<Io: Stream + 'static>,
    handler: impl Fn(Request<Incoming>) -> R + Clone + Send + 'static,
) -> Infallible
where
    R: Future<Output = Response<Full<Bytes>>> + Send + 'static,
{
    let slots = Arc::new(Semaphore::new(CONNECTIONS_MAX));
    let tasks = Tasks::new();
    loop {
        let stream = match socket.accept().await {
            Ok((stream, _)) => stream,
            Err(e) => {
                tracing::debug!("accept failed on an HTTP listener: {e}");
                tokio::time::sleep(ACCEPT_BACKOFF).await;
                continue;
            }
        };

        // Without a free slot, the stream is dropped, which closes the connection.
        if let Ok(slot) = slots.clone().try_acquire_owned() {
            let handler = handler.clone();
            tasks.spawn(contained(async move {
                // After this time the connection is cut, even if it is in use.
                let _ = tokio::time::timeout(CONNECTION_TIMEOUT, connection(stream, handler)).await;
                drop(slot);
            }));
        }
    }
}

async fn connection<R>(stream: impl Stream, handler: impl Fn(Request<Incoming>) -> R)
where
    R: Future<Output = Response<Full<Bytes>>>,
{
    let service = service_fn(move |request| {
        let response = handler(request);
        async move { Ok::<_, Infallible>(response.await) }
    });
    let served = hyper::server::conn::http1::Builder::new()
        .timer(TokioTimer::new())
        .header_read_timeout(HEADER_TIMEOUT)
        .keep_alive(false)
        // `nc` closes its sending side right after the request.
        .half_close(true)
        .max_buf_size(HEADER_BYTES_MAX)
        .max_headers(HEADERS_MAX)
        .serve_connection(TokioIo::new(stream), service)
        .await;
    if let Err(e) = served {
        tracing::debug!("a connection to an HTTP listener failed: {e}");
    }
}

async fn respond(request: Request<Incoming>, observed: Arc<Observed>) -> Response<Full<Bytes>> {
    if !matches!(*request.method(), Method::GET | Method::HEAD) {
        let mut rejection = response(StatusCode::METHOD_NOT_ALLOWED, TEXT, "use GET or HEAD\n".to_owned());
        rejection.headers_mut().insert(ALLOW, GET_AND_HEAD);
        return rejection;
    }

    match request.uri().path() {
        "/metrics" => response(StatusCode::OK, TEXT, observed.metrics()),
        "/health/live" => health_response(&health::live(&observed).await),
        "/health/ready" => {
            let mut ready = match has_parameter(&request, "caught-up") {
                true => health::caught_up(&observed).await,
                false => health::ready(&observed).await,
            };
            if ready.reasons.is_empty() && has_parameter(&request, "peers") {
                ready.reasons = health::peer_problems(&observed).await;
            }
            health_response(&ready)
        }
        _ => response(
            StatusCode::NOT_FOUND,
            TEXT,
            "the paths are /metrics, /health/live and /health/ready\n".to_owned(),
        ),
    }
}

fn has_parameter(request: &Request<Incoming>, name: &str) -> bool {
    request.uri().query().unwrap_or_default().split('&').any(|pair| pair.split('=').next() == Some(name))
}

fn health_response(result: &HealthResult) -> Response<Full<Bytes>> {
    let status = if result.reasons.is_empty() { StatusCode::OK } else { StatusCode::SERVICE_UNAVAILABLE };
    response(status, JSON, result.to_json())
}

/// A response that must not be cached.
pub(crate) fn response(status: StatusCode, content_type: HeaderValue, body: String) -> Response<Full<Bytes>> {
    let mut response = Response::new(Full::new(Bytes::from(body)));
    *response.status_mut() = status;
    response.headers_mut().insert(CONTENT_TYPE, content_type);
    response.headers_mut().insert(CACHE_CONTROL, NO_STORE);
    response
}
