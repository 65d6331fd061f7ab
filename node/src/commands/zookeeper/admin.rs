//! Serves `GET /commands/ruok`, the only command of ZooKeeper's AdminServer that container health checks use.
//!
//! The handler runs on the ZooKeeper server's thread, so it does not respond when the server is stuck.

use std::convert::Infallible;
use std::io;

use bytes::Bytes;
use container::Pairs;
use http_body_util::Full;
use hyper::body::Incoming;
use hyper::{Request, Response, StatusCode};
use tokio::net::TcpListener;

use crate::config::listening;
use crate::observe::http;

/// Returns the AdminServer's port, or `None` if the properties disable it.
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

/// Serves requests until the future is dropped. A failure to bind is only a warning, because clients do not
/// need this port.
pub(super) async fn serve(port: Option<u16>) -> Infallible {
    if let Some(port) = port {
        match bind(port) {
            Ok(listener) => http::serve_with(listener, respond).await,
            Err(e) => tracing::warn!("Cannot start the AdminServer on port {port}: {e}"),
        }
    }
    std::future::pending().await
}

fn bind(port: u16) -> io::Result<TcpListener> {
    TcpListener::from_std(net::bind_first(
        &net::addresses_to_bind(listening::default_host(), port)?,
        net::listen,
    )?)
}

async fn respond(request: Request<Incoming>) -> Response<Full<Bytes>> {
    let (status, body) = match request.uri().path() {
        "/commands/ruok" => (StatusCode::OK, "{\n  \"command\" : \"ruok\",\n  \"error\" : null\n}"),
        _ => (StatusCode::NOT_FOUND, "{\n  \"error\" : \"This server has only /commands/ruok\"\n}"),
    };
    http::response(status, http::JSON, body.to_owned())
}
