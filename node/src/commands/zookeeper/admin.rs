//! The one command of ZooKeeper's AdminServer that health checks of containers use: `GET /commands/ruok`.
//!
//! It runs in the thread of the server, so it is silent when the server is stuck.

use std::convert::Infallible;

use bytes::Bytes;
use container::Pairs;
use http_body_util::Full;
use hyper::body::Incoming;
use hyper::{Request, Response, StatusCode};
use tokio::net::TcpListener;

use crate::observe::http;

/// The port, unless the properties turn the server off.
pub(super) fn port(properties: &Pairs) -> Result<Option<u16>, String> {
    let get =
        |key: &str, default: &str| properties.get(key).map_or(default, |value| value.trim()).to_lowercase();
    if !["true", "yes", "1"].contains(&get("admin.enableServer", "true").as_str()) {
        return Ok(None);
    }
    let port = get("admin.serverPort", "8080");
    port.parse()
        .map(Some)
        .map_err(|_| format!("Invalid value {port:?} for admin.serverPort: expected a port number"))
}

/// Answers until it is dropped. Clients do not need this port, so the server goes on without it.
pub(super) async fn serve(port: Option<u16>) -> Infallible {
    if let Some(port) = port {
        match TcpListener::bind(("0.0.0.0", port)).await {
            Ok(listener) => return http::serve_with(listener, respond).await,
            Err(e) => tracing::warn!("Cannot start the AdminServer on port {port}: {e}"),
        }
    }
    std::future::pending().await
}

async fn respond(request: Request<Incoming>) -> Response<Full<Bytes>> {
    let (status, body) = match request.uri().path() {
        "/commands/ruok" => (StatusCode::OK, "{\n  \"command\" : \"ruok\",\n  \"error\" : null\n}"),
        _ => (StatusCode::NOT_FOUND, "{\n  \"error\" : \"This server has only /commands/ruok\"\n}"),
    };
    http::response(status, http::JSON, body.to_owned())
}
