//! The routes below `/v1`: the one way to a cluster, in this process or in another.

use std::fmt::Display;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use http_body_util::{BodyExt, Full};
use hyper::{Request, Response};
use hyper_util::rt::TokioIo;
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use serde::de::DeserializeOwned;
use serde_json::Value;
use tokio::net::TcpStream;

use crate::error::{Error, ErrorKind, Result};

/// The longest time of a call, besides the wait that it asks for.
const CALL_TIMEOUT: Duration = Duration::from_secs(120);

type Failure = Box<dyn std::error::Error + Send + Sync>;

pub(crate) struct Api {
    /// `host:port` of the nodes.
    pub(crate) addresses: Vec<String>,
    witness: Arc<()>,
}

impl Api {
    pub(crate) fn new(address: &str) -> Self {
        Self { addresses: vec![address.to_owned()], witness: Arc::default() }
    }

    pub(crate) fn error(&self, kind: ErrorKind, message: impl Display) -> Error {
        Error { kind, message: message.to_string(), context: None, _witness: self.witness.clone() }
    }

    /// Whether somebody still has an error of this cluster.
    pub(crate) fn has_living_error(&self) -> bool {
        Arc::strong_count(&self.witness) > 1
    }

    pub(crate) async fn get<T: DeserializeOwned>(&self, path: &str) -> Result<T> {
        self.call("GET", path, Value::Null).await
    }

    /// A call whose answer tells nothing new.
    pub(crate) async fn order(&self, method: &str, path: &str, body: Value) -> Result<()> {
        self.bytes(method, path, body, Duration::ZERO).await.map(drop)
    }

    pub(crate) async fn call<T: DeserializeOwned>(&self, method: &str, path: &str, body: Value) -> Result<T> {
        let response = self.bytes(method, path, body, Duration::ZERO).await?;
        serde_json::from_slice(&response).map_err(|why| self.unreadable(why))
    }

    /// One field of an answer.
    pub(crate) fn field<T: DeserializeOwned>(&self, mut response: Value, name: &str) -> Result<T> {
        let field = response.get_mut(name).map(Value::take).unwrap_or_default();
        serde_json::from_value(field).map_err(|why| self.unreadable(why))
    }

    pub(crate) fn unreadable(&self, why: impl Display) -> Error {
        self.error(ErrorKind::Io, format!("unexpected response (is this a minikafka cluster?): {why}"))
    }

    pub(crate) async fn bytes(&self, method: &str, path: &str, body: Value, wait: Duration) -> Result<Bytes> {
        let body = if body.is_null() { Bytes::new() } else { body.to_string().into() };
        let response =
            tokio::time::timeout(CALL_TIMEOUT.saturating_add(wait), self.ask_any(method, path, body));
        let response = response.await.unwrap_or_else(|late| Err(late.into()));
        let response =
            response.map_err(|why| self.error(ErrorKind::Io, format!("{method} /v1/{path}: {why}")))?;
        if response.status().is_success() {
            return Ok(response.into_body());
        }
        let problem: Value = serde_json::from_slice(response.body()).unwrap_or_default();
        let (status, detail) = (response.status(), problem["detail"].as_str().unwrap_or("no reason given"));
        let context = problem.get("context").filter(|context| !context.is_null()).cloned().map(Box::new);
        if path == "expect" && problem["context"]["failed"].is_array() {
            let message = format!("the expectation is not met: {detail}");
            return Err(Error { context, ..self.error(ErrorKind::Unmet, message) });
        }
        let field = problem["field"].as_str().map(|field| format!("{field}: ")).unwrap_or_default();
        let message = format!("{method} /v1/{path}: {status}: {field}{detail}");
        Err(Error { context, ..self.error(ErrorKind::Refused(status.as_u16()), message) })
    }

    /// Two rounds, because the last port of a dead cluster closes when another node starts.
    async fn ask_any(&self, method: &str, path: &str, body: Bytes) -> Result<Response<Bytes>, Failure> {
        let mut last = String::new();
        for address in self.addresses.iter().chain(&self.addresses) {
            let request = Request::builder().method(method).uri(format!("/v1/{path}"));
            let request = request.header("host", address).header("content-type", "application/json");
            let request = request.body(Full::new(body.clone()))?;
            last = match TcpStream::connect(address).await {
                Ok(stream) => match exchange(stream, request).await {
                    Err(why) if matches!(method, "GET" | "PUT") => format!("{address}: {why}"),
                    response => return response,
                },
                Err(why) => format!("{address}: {why}"),
            };
        }
        Err(format!("no node responded; last attempt: {last}").into())
    }
}

async fn exchange(stream: TcpStream, request: Request<Full<Bytes>>) -> Result<Response<Bytes>, Failure> {
    stream.set_nodelay(true)?;
    let (mut sender, connection) = hyper::client::conn::http1::handshake(TokioIo::new(stream)).await?;
    // The connection ends when `sender` is dropped.
    let response = async move {
        let (head, body) = sender.send_request(request).await?.into_parts();
        Ok(Response::from_parts(head, body.collect().await?.to_bytes()))
    };
    tokio::join!(response, connection).0
}

/// A name as a part of a path or of a query.
pub(crate) fn escaped(name: &str) -> String {
    const RESERVED: &percent_encoding::AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_');
    utf8_percent_encode(name, RESERVED).to_string()
}

pub(crate) fn span(duration: Duration) -> Value {
    serde_json::json!(minikafka::Span(duration))
}
