//! The dashboard's files, which `dev` serves to every visitor.

use bytes::Bytes;
use hyper::header::{ALLOW, HOST, HeaderValue};
use hyper::http::request::Parts;
use hyper::{Method, Response, StatusCode};

use crate::Dashboard;
use crate::http::{TEXT, file, response};

/// Responds to a request for a file.
pub fn handle(request: &Parts, dashboard: &Dashboard) -> Response<Bytes> {
    let host = request.headers.get(HOST).and_then(|host| host.to_str().ok()).unwrap_or_default();
    if !dashboard.is_own_host(host) {
        let reason = "open the dashboard using an IP address or a hostname without dots, such as localhost\n";
        return response(StatusCode::FORBIDDEN, TEXT, reason);
    }

    if request.method != Method::GET && request.method != Method::HEAD {
        let mut rejection = response(StatusCode::METHOD_NOT_ALLOWED, TEXT, "use GET\n");
        rejection.headers_mut().insert(ALLOW, HeaderValue::from_static("GET, HEAD"));
        return rejection;
    }

    let not_found = || response(StatusCode::NOT_FOUND, TEXT, "not found; valid paths are / and /v1/...\n");
    file(request.uri.path()).unwrap_or_else(not_found)
}
