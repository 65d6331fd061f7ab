//! An HTTP server with optional TLS and basic authentication. It knows nothing about schemas.

mod users;

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use http_body_util::{BodyExt, Full, LengthLimitError, Limited};
use hyper::body::{Body, Incoming};
use hyper::service::service_fn;
use hyper::{Request, Response};
use hyper_util::rt::{TokioIo, TokioTimer};
use net::http::Stream;
use net::tls::{TlsListener, TlsSettings};
use security::principal_rules::PrincipalRules;
use tokio::net::TcpStream;
use tokio::sync::{Semaphore, SemaphorePermit};
use tokio::time::timeout;

pub use self::users::Users;

/// How long a connection may be idle, or take for its handshake or for the headers of a request.
const HEADER_TIMEOUT: Duration = Duration::from_secs(30);
const BODY_TIMEOUT: Duration = Duration::from_secs(10);
const HEADER_BYTES: usize = 16 * 1024;
/// A body up to this size needs no permit, so that slow uploads cannot hold up ordinary requests.
const SMALL_BODY_BYTES: u64 = 64 * 1024;

/// How many larger bodies are in memory at a time.
static LARGE_BODIES: Semaphore = Semaphore::const_new(8);

/// What a server serves.
pub trait RequestHandler: Send + Sync {
    /// Handles a request.
    fn respond(&self, request: Request<Incoming>) -> BoxFuture<'_, Response<Bytes>>;
}

/// Loads the keystore and truststore of a listener.
///
/// # Errors
///
/// A store cannot be used.
pub fn tls(settings: &TlsSettings) -> Result<Arc<TlsListener>, String> {
    TlsListener::new(settings, PrincipalRules::default()).map(Arc::new)
}

/// Serves a site on a listener.
pub async fn serve(
    http_handler: Arc<dyn RequestHandler>,
    listener: net::Listener,
    tls: Option<Arc<TlsListener>>,
) -> Infallible {
    loop {
        let (socket, peer) = listener.accept("HTTP").await;
        let served = connection(http_handler.clone(), socket, tls.clone()).boxed().map(move |result| {
            result.unwrap_or_else(|error| tracing::debug!("The HTTP connection from {peer} failed: {error}"));
        });
        net::tasks::spawn(net::tasks::contained(served));
    }
}

async fn connection(
    http_handler: Arc<dyn RequestHandler>,
    socket: TcpStream,
    tls: Option<Arc<TlsListener>>,
) -> std::io::Result<()> {
    socket.set_nodelay(true)?;
    let stream: Box<dyn Stream> = match tls {
        Some(tls) => Box::new(timeout(HEADER_TIMEOUT, tls.secure(socket)).await??),
        None => Box::new(socket),
    };

    let service = service_fn(|request| {
        http_handler.respond(request).map(|response| Ok::<_, Infallible>(response.map(Full::new)))
    });
    let served = hyper::server::conn::http1::Builder::new()
        .timer(TokioTimer::new())
        .header_read_timeout(HEADER_TIMEOUT)
        .max_buf_size(HEADER_BYTES)
        .half_close(true)
        .serve_connection(TokioIo::new(stream), service);
    served.await.map_err(std::io::Error::other)
}

/// Reads a body. The caller keeps the permit for as long as the body.
///
/// # Errors
///
/// The status and the message for a body that is too large, too slow or incomplete.
pub async fn read_body(
    mut body: Incoming,
    max_bytes: usize,
) -> Result<(Bytes, Option<SemaphorePermit<'static>>), (u16, String)> {
    let is_small = body.size_hint().upper().is_some_and(|size| size <= SMALL_BODY_BYTES);
    let permit = if is_small { None } else { LARGE_BODIES.acquire().await.ok() };

    match timeout(BODY_TIMEOUT, Limited::new(&mut body, max_bytes).collect()).await {
        Ok(Ok(collected)) => Ok((collected.to_bytes(), permit)),
        Ok(Err(error)) if error.is::<LengthLimitError>() => {
            discard(body);
            Err((413, format!("The body is larger than {max_bytes} bytes")))
        }
        Ok(Err(error)) => Err((400, format!("Cannot read the body: {error}"))),
        Err(_) => Err((408, format!("The body did not arrive within {BODY_TIMEOUT:?}"))),
    }
}

/// Reads the body of a refused request. Many clients read the response only when they have sent everything.
pub fn discard(mut body: Incoming) {
    net::tasks::spawn(timeout(BODY_TIMEOUT, async move { while let Some(Ok(_)) = body.frame().await {} }));
}
