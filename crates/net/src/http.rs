//! The HTTP client, with one connection for each request. [`Endpoint`] adds TLS and redirects to [`send`],
//! for OAuth token endpoints, JWKS servers and Schema Registries.
//!
//! Invariants: credentials are sent only to the configured scheme, host and port. A redirect from `https:` to
//! `http:` is never followed.

mod location;
#[cfg(feature = "server")]
pub(crate) mod site;
mod write_first;

use std::sync::Arc;
use std::time::Duration;
use std::{fmt, io};

use bytes::Bytes;
use http_body_util::{BodyExt, Full, Limited};
use hyper::client::conn::http1;
use hyper::header::{
    ACCEPT, AUTHORIZATION, CACHE_CONTROL, CONTENT_TYPE, HOST, HeaderValue, LOCATION, USER_AGENT,
};
use hyper::{Method, Request, Response, StatusCode};
use hyper_util::rt::TokioIo;
use tokio::io::{AsyncRead, AsyncWrite};

use self::location::Location;
use self::write_first::WriteFirst;
use crate::tls::{TlsClient, TlsSettings};
use crate::transport::Transport;
use crate::transport::tcp::connect;

/// The largest response that is read.
const MAX_RESPONSE_BYTES: usize = 1024 * 1024;
/// The maximum number of headers in a response.
const MAX_RESPONSE_HEADERS: usize = 1000;
/// How much of an error response's body is logged.
const MAX_LOGGED_CHARACTERS: usize = 300;
/// The maximum number of redirects for one request.
const MAX_REDIRECTS: usize = 10;
/// Web firewalls reject requests without a `User-Agent`.
const AGENT: &str = concat!("minikafka/", env!("CARGO_PKG_VERSION"));

/// The URL of an HTTP server, with the TLS settings and the timeout for requests to it.
#[derive(Clone)]
pub struct Endpoint {
    location: Location,
    /// The TLS client, or `None` for an `http:` URL.
    tls: Option<TlsClient>,
    /// The TLS settings after a redirect to another origin. They have no client certificate.
    elsewhere: Arc<TlsSettings>,
    /// The timeout for one request, including its redirects.
    timeout: Duration,
}

impl fmt::Debug for Endpoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.location.fmt(f)
    }
}

/// Why a request failed.
#[derive(Debug, thiserror::Error)]
#[error("{reason}")]
pub struct HttpError {
    reason: String,
    /// Whether a retry may succeed.
    pub is_retriable: bool,
}

impl HttpError {
    fn retriable(reason: impl fmt::Display) -> Self {
        Self { reason: reason.to_string(), is_retriable: true }
    }

    fn permanent(reason: String) -> Self {
        Self { reason, is_retriable: false }
    }
}

/// The credentials and the body of a request.
#[derive(Clone, Copy, Default)]
struct RequestOptions<'a> {
    authorization: Option<&'a str>,
    /// The URL-encoded body of a POST, or `None` for a GET.
    form: Option<&'a str>,
}

impl Endpoint {
    /// Creates an endpoint for an `http:` or `https:` URL. `tls` configures HTTPS.
    ///
    /// # Errors
    ///
    /// The URL is invalid, or the keystore or truststore is unusable.
    pub fn new(url: &str, tls: &TlsSettings, timeout: Duration) -> Result<Self, String> {
        // Whatever precedes an `@` may be a password.
        let shown = url.rsplit_once('@').map_or(url.to_owned(), |(_, rest)| format!("...@{rest}"));
        let location =
            Location::parse(url).ok_or_else(|| format!("{shown} is not an http: or https: URL"))?;
        let own = location.has_tls.then(|| TlsClient::new(tls)).transpose()?;
        Ok(Self { location, tls: own, elsewhere: Arc::new(tls.anonymous()), timeout })
    }

    /// Sends a GET request, and returns the response body.
    ///
    /// # Errors
    ///
    /// The request fails or times out, or the response has an error status.
    pub async fn get(&self) -> Result<Bytes, HttpError> {
        self.send_with_timeout(RequestOptions::default()).await
    }

    /// Posts a URL-encoded form, and returns the response body.
    ///
    /// # Errors
    ///
    /// The request fails or times out, or the response has an error status.
    pub async fn post(&self, authorization: Option<&str>, form: &str) -> Result<Bytes, HttpError> {
        self.send_with_timeout(RequestOptions { authorization, form: Some(form) }).await
    }

    /// Sends a request whose path is relative to this endpoint's URL. Returns the response whatever its
    /// status, and does not follow redirects.
    ///
    /// # Errors
    ///
    /// There is no response in time, or its body is larger than `max_body_bytes`.
    pub async fn call(
        &self,
        mut request: Request<Bytes>,
        max_body_bytes: usize,
    ) -> Result<Response<Bytes>, HttpError> {
        let at = &self.location;
        let exchange = async {
            *request.uri_mut() = format!("{}{}", at.target.trim_end_matches('/'), request.uri()).parse()?;
            request.headers_mut().insert(HOST, at.authority.parse()?);
            connect_and_send(at, self.tls.as_ref(), request, max_body_bytes).await
        };

        match tokio::time::timeout(self.timeout, exchange).await {
            Ok(response) => response.map_err(|error| HttpError::retriable(format!("{at:?}: {error}"))),
            Err(_) => Err(HttpError::retriable(format!("the request to {at:?} timed out"))),
        }
    }

    async fn send_with_timeout(&self, options: RequestOptions<'_>) -> Result<Bytes, HttpError> {
        let response = tokio::time::timeout(self.timeout, self.follow(options)).await;
        response.map_err(|_| HttpError::retriable(format!("the request to {self:?} timed out")))?
    }

    /// Sends the request, following redirects.
    async fn follow(&self, mut options: RequestOptions<'_>) -> Result<Bytes, HttpError> {
        let (mut at, mut tls, mut redirect_hint) = (self.location.clone(), self.tls.clone(), "");
        for _ in 0..=MAX_REDIRECTS {
            let response = exchange(&at, tls.as_ref(), options).await;
            let response = response.map_err(|error| HttpError::retriable(format!("{at:?}: {error}")))?;
            let status = response.status();
            if status.is_success() {
                return Ok(response.into_body());
            }

            let target = response.headers().get(LOCATION).and_then(|target| target.to_str().ok());
            let Some(target) = target.filter(|_| matches!(status.as_u16(), 301..=303 | 307 | 308)) else {
                let text: String =
                    String::from_utf8_lossy(response.body()).chars().take(MAX_LOGGED_CHARACTERS).collect();
                let reason = format!("{at:?}{redirect_hint} answers {status}: {text}");
                return Err(HttpError { reason, is_retriable: is_retriable(status) });
            };

            let next = at.redirected(target).map_err(|why| HttpError::permanent(format!("{at:?} {why}")))?;
            if status == StatusCode::SEE_OTHER {
                options.form = None;
            }
            // Drop the credentials permanently when the origin changes. Even if a later redirect returns to
            // the original origin, another server will have chosen the path.
            if !next.has_origin_of(&at) {
                // With the JWT bearer grant, the credential is in the form.
                (options.authorization, options.form) = (None, None);
                redirect_hint = " (after a redirect, so without credentials)";
                tls = if next.has_tls { Some(self.tls_elsewhere().await?) } else { None };
            }
            at = next;
        }

        Err(HttpError::permanent(format!("{self:?} redirects more than {MAX_REDIRECTS} times")))
    }

    async fn tls_elsewhere(&self) -> Result<TlsClient, HttpError> {
        let settings = self.elsewhere.clone();
        let read = tokio::task::spawn_blocking(move || TlsClient::new(&settings)).await;
        read.map_err(HttpError::retriable)?.map_err(HttpError::permanent)
    }
}

/// Returns whether a retry may succeed after this status.
fn is_retriable(status: StatusCode) -> bool {
    match status {
        StatusCode::REQUEST_TIMEOUT | StatusCode::TOO_MANY_REQUESTS => true,
        StatusCode::NOT_IMPLEMENTED | StatusCode::HTTP_VERSION_NOT_SUPPORTED => false,
        other => other.is_server_error(),
    }
}

async fn exchange(
    at: &Location,
    tls: Option<&TlsClient>,
    options: RequestOptions<'_>,
) -> Result<Response<Bytes>, Box<dyn std::error::Error + Send + Sync>> {
    let mut request =
        Request::builder().uri(&at.target).header(HOST, &at.authority).header(ACCEPT, "application/json");
    if let Some(authorization) = options.authorization {
        request = request.header(AUTHORIZATION, authorization);
    }
    if options.form.is_some() {
        request = request
            .method(Method::POST)
            .header(CACHE_CONTROL, "no-cache")
            .header(CONTENT_TYPE, "application/x-www-form-urlencoded");
    }
    let request = request.body(Bytes::from(options.form.unwrap_or_default().to_owned()))?;
    connect_and_send(at, tls, request, MAX_RESPONSE_BYTES).await
}

async fn connect_and_send(
    at: &Location,
    tls: Option<&TlsClient>,
    request: Request<Bytes>,
    max_body_bytes: usize,
) -> Result<Response<Bytes>, Box<dyn std::error::Error + Send + Sync>> {
    let socket = connect(&at.host, at.port).await?;
    let mut transport = match tls {
        None => Transport::Plain(socket),
        Some(tls) => Transport::Tls(Box::new(tls.handshake(&at.host, socket).await?)),
    };
    Ok(Box::pin(send(&mut transport, request, max_body_bytes)).await?)
}

/// Any connection that can carry HTTP. As a trait object, it lets hyper be compiled only once.
pub trait Stream: AsyncRead + AsyncWrite + Send + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin> Stream for T {}

/// Sends one HTTP/1.1 request and reads the whole response. The caller sets `Host` and applies a timeout.
/// A request without a `User-Agent` gets that of minikafka.
///
/// # Errors
///
/// The connection fails, the response is not HTTP, or its body is incomplete or larger than `max_body_bytes`.
pub async fn send(
    stream: &mut dyn Stream,
    mut request: Request<Bytes>,
    max_body_bytes: usize,
) -> io::Result<Response<Bytes>> {
    request.headers_mut().entry(USER_AGENT).or_insert(HeaderValue::from_static(AGENT));

    // Be as lenient as curl, to support simple servers that do not follow the standard exactly.
    let (mut sender, connection) = http1::Builder::new()
        .title_case_headers(true)
        .allow_spaces_after_header_name_in_responses(true)
        .allow_obsolete_multiline_headers_in_responses(true)
        .ignore_invalid_headers_in_responses(true)
        .max_headers(MAX_RESPONSE_HEADERS)
        .handshake(TokioIo::new(WriteFirst::new(stream)))
        .await
        .map_err(io::Error::other)?;

    let response = async {
        let (head, body) =
            sender.send_request(request.map(Full::new)).await.map_err(io::Error::other)?.into_parts();
        let body = Limited::new(body, max_body_bytes).collect().await.map_err(io::Error::other)?;
        Ok(Response::from_parts(head, body.to_bytes()))
    };
    let drive_connection = async {
        // Ignore the result, because `response` sees any error too. Keep waiting, because the body may still
        // be unread when the connection ends.
        let _ = connection.await;
        std::future::pending().await
    };

    tokio::select! {
        response = response => response,
        never = drive_connection => never,
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio::net::TcpListener;

    use super::*;

    async fn response(response: &'static str) -> (Result<Bytes, HttpError>, String) {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}/token?a=b", listener.local_addr().unwrap());
        let serving = tokio::spawn(async move {
            let (mut socket, _) = listener.accept().await.unwrap();
            let mut request = Vec::new();
            while !request.ends_with(b"grant_type=x") {
                socket.read_buf(&mut request).await.unwrap();
            }
            socket.write_all(response.as_bytes()).await.unwrap();
            String::from_utf8(request).unwrap()
        });
        let endpoint = Endpoint::new(&url, &TlsSettings::default(), Duration::from_secs(10)).unwrap();
        (endpoint.post(Some("Basic eA=="), "grant_type=x").await, serving.await.unwrap())
    }

    #[tokio::test]
    async fn a_request_has_a_user_agent() {
        let (_, request) = response("HTTP/1.1 204 No Content\r\n\r\n").await;
        assert!(request.contains("\r\nUser-Agent: minikafka/"), "{request}");
    }

    #[tokio::test]
    async fn post_returns_the_body_or_an_error_classified_by_status() {
        let chunks = "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n2\r\n{}\r\n0\r\n\r\n";
        let (body, request) = response(chunks).await;
        assert_eq!(body.unwrap(), "{}");
        assert!(request.starts_with("POST /token?a=b HTTP/1.1\r\n"), "{request}");
        let request = request.to_lowercase();
        assert!(request.contains("authorization: basic ea==") && request.contains("host: 127.0.0.1:"));
        for (status, is_retriable) in [
            ("401 Unauthorized", false),
            ("408 Request Timeout", true),
            ("429 Too Many Requests", true),
            ("501 Not Implemented", false),
            ("503 Service Unavailable", true),
        ] {
            let text = format!("HTTP/1.1 {status}\r\nContent-Length: 4\r\n\r\nnope");
            let error = response(text.leak()).await.0.unwrap_err();
            assert!(error.to_string().ends_with("nope"), "{error}");
            assert_eq!(error.is_retriable, is_retriable);
        }
    }

    /// Answers each request with the next of these statuses and locations. Returns the requests, in lower
    /// case.
    async fn redirect(listener: TcpListener, responses: Vec<(u16, String)>) -> Vec<String> {
        let mut requests = Vec::new();
        for (status, location) in responses {
            let (mut socket, _) = listener.accept().await.unwrap();
            let mut request = Vec::new();
            while !request.ends_with(if request.starts_with(b"GET") { b"\r\n\r\n" } else { b"pe=x" }) {
                assert!(socket.read_buf(&mut request).await.unwrap() > 0);
            }
            let response =
                format!("HTTP/1.1 {status} X\r\nLocation: {location}\r\nContent-Length: 2\r\n\r\nok");
            socket.write_all(response.as_bytes()).await.unwrap();
            requests.push(String::from_utf8(request).unwrap().to_lowercase());
        }
        requests
    }

    async fn server() -> (TcpListener, String) {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        (listener, url)
    }

    #[tokio::test]
    async fn credentials_are_sent_after_a_redirect_only_to_the_same_origin() {
        let ((own, own_url), (other, other_url)) = (server().await, server().await);
        let responses = vec![
            (307, "/b".into()),
            (302, "c".into()),
            (308, format!("{other_url}/d")),
            (200, String::new()),
        ];
        let own = tokio::spawn(redirect(own, responses));
        let other = tokio::spawn(redirect(other, vec![(303, format!("{own_url}/e"))]));
        let endpoint = Endpoint::new(&own_url, &TlsSettings::default(), Duration::from_secs(30)).unwrap();
        assert_eq!(endpoint.post(Some("Basic eA=="), "grant_type=x").await.unwrap(), "ok");
        let requests = [own.await.unwrap(), other.await.unwrap()].concat();
        let seen =
            requests.iter().map(|one| (one.split(" http").next().unwrap(), one.contains("authorization")));
        let expected =
            [("post /", true), ("post /b", true), ("post /c", true), ("get /e", false), ("get /d", false)];
        assert_eq!(seen.collect::<Vec<_>>(), expected);
        assert!(!requests[4].contains("grant_type"), "the form can hold an assertion");
    }

    #[tokio::test]
    async fn redirect_loop_fails() {
        let (listener, url) = server().await;
        tokio::spawn(redirect(listener, vec![(301, "/".to_owned()); MAX_REDIRECTS + 1]));
        let endpoint = Endpoint::new(&url, &TlsSettings::default(), Duration::from_secs(30)).unwrap();
        let error = endpoint.get().await.unwrap_err();
        assert!(
            error.to_string().ends_with("redirects more than 10 times") && !error.is_retriable,
            "{error}"
        );
    }

    #[test]
    fn only_http_urls_are_accepted() {
        let new = |url| Endpoint::new(url, &TlsSettings::default(), Duration::ZERO);
        assert_eq!(format!("{:?}", new("http://[::1]/x").unwrap()), "::1:80");
        assert!(new("ftp://a/x").is_err() && new("a").is_err() && new("").is_err());
    }

    #[tokio::test]
    async fn response_is_accepted_even_if_it_arrives_early_or_has_malformed_headers() {
        let many = "A: b\r\n".repeat(120);
        for headers in ["", "A : b\r\n", "A: b\r\n c\r\n", "no colon\r\n", many.as_str()] {
            let (mut client, mut server) = tokio::io::duplex(4096);
            server.write_all(format!("HTTP/1.1 200 OK\r\n{headers}\r\nok").as_bytes()).await.unwrap();
            server.shutdown().await.unwrap();
            let request = Request::get("/").header("X-Api-Key", "a").body(Bytes::new()).unwrap();
            assert_eq!(Box::pin(send(&mut client, request, 2)).await.unwrap().into_body(), "ok");
            drop(client);
            let mut received = String::new();
            server.read_to_string(&mut received).await.unwrap();
            assert!(received.contains("\r\nX-Api-Key: a\r\n"), "{received}");
        }
    }

    #[tokio::test]
    async fn body_ends_at_eof_or_content_length_or_the_last_chunk() {
        let body = async |rest: &str| response(format!("HTTP/1.1 200 OK\r\n{rest}").leak()).await.0.ok();
        assert_eq!(body("\r\nabc").await.unwrap(), "abc");
        assert_eq!(body("content-length: 2\r\n\r\nabc").await.unwrap(), "ab");
        assert_eq!(
            body("Transfer-Encoding: chunked\r\n\r\n1\r\na\r\n2;x\r\nbc\r\n0\r\n\r\n").await.unwrap(),
            "abc"
        );
        assert_eq!(body("Content-Length: 4\r\n\r\nabc").await, None);
        assert_eq!(body("Transfer-Encoding: chunked\r\n\r\n1\r\na\r\n").await, None);
    }
}
