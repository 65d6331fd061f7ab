//! The dashboard's static files, and the headers of its responses.

use std::net::IpAddr;

use bytes::Bytes;
use hyper::header::{CONTENT_TYPE, HeaderName, HeaderValue};
use hyper::{Response, StatusCode};

const HTML: &str = "text/html; charset=utf-8";
const SCRIPT: &str = "text/javascript; charset=utf-8";
pub(crate) const JSON: &str = "application/json";
pub(crate) const TEXT: &str = "text/plain; charset=utf-8";

/// The path, the content type and the text of each file.
const FILES: &[(&str, &str, &str)] = &[
    ("/", HTML, include_str!("../web/index.html")),
    ("/page/icon.svg", "image/svg+xml", include_str!("../web/icon.svg")),
    ("/page/page.css", "text/css; charset=utf-8", include_str!("../web/page.css")),
    ("/page/acls.js", SCRIPT, include_str!("../web/acls.js")),
    ("/page/api.js", SCRIPT, include_str!("../web/api.js")),
    ("/page/brokers.js", SCRIPT, include_str!("../web/brokers.js")),
    ("/page/charts.js", SCRIPT, include_str!("../web/charts.js")),
    ("/page/diff.js", SCRIPT, include_str!("../web/diff.js")),
    ("/page/dom.js", SCRIPT, include_str!("../web/dom.js")),
    ("/page/format.js", SCRIPT, include_str!("../web/format.js")),
    ("/page/group-limits.js", SCRIPT, include_str!("../web/group-limits.js")),
    ("/page/groups.js", SCRIPT, include_str!("../web/groups.js")),
    ("/page/request-log.js", SCRIPT, include_str!("../web/request-log.js")),
    ("/page/main.js", SCRIPT, include_str!("../web/main.js")),
    ("/page/nodes.js", SCRIPT, include_str!("../web/nodes.js")),
    ("/page/offsets.js", SCRIPT, include_str!("../web/offsets.js")),
    ("/page/overview.js", SCRIPT, include_str!("../web/overview.js")),
    ("/page/produce-part.js", SCRIPT, include_str!("../web/produce-part.js")),
    ("/page/produce.js", SCRIPT, include_str!("../web/produce.js")),
    ("/page/rack-consumers.js", SCRIPT, include_str!("../web/rack-consumers.js")),
    ("/page/rack-picture.js", SCRIPT, include_str!("../web/rack-picture.js")),
    ("/page/rack-traffic.js", SCRIPT, include_str!("../web/rack-traffic.js")),
    ("/page/racks.js", SCRIPT, include_str!("../web/racks.js")),
    ("/page/record-row.js", SCRIPT, include_str!("../web/record-row.js")),
    ("/page/record-search.js", SCRIPT, include_str!("../web/record-search.js")),
    ("/page/records.js", SCRIPT, include_str!("../web/records.js")),
    ("/page/scan.js", SCRIPT, include_str!("../web/scan.js")),
    ("/page/schemas.js", SCRIPT, include_str!("../web/schemas.js")),
    ("/page/state.js", SCRIPT, include_str!("../web/state.js")),
    ("/page/table.js", SCRIPT, include_str!("../web/table.js")),
    ("/page/topic-forms.js", SCRIPT, include_str!("../web/topic-forms.js")),
    ("/page/topic-table.js", SCRIPT, include_str!("../web/topic-table.js")),
    ("/page/topics.js", SCRIPT, include_str!("../web/topics.js")),
];

/// Only these files run, and they cannot turn text into markup.
const POLICY: &str = "default-src 'none'; style-src 'self'; script-src 'self'; connect-src 'self'; img-src 'self'; \
                      frame-ancestors 'none'; base-uri 'none'; form-action 'none'; require-trusted-types-for 'script'";
const FIXED_HEADERS: [(&str, &str); 4] = [
    ("cache-control", "no-store"),
    ("content-security-policy", POLICY),
    ("referrer-policy", "no-referrer"),
    ("x-content-type-options", "nosniff"),
];

pub(crate) fn file(path: &str) -> Option<Response<Bytes>> {
    let (_, content_type, text) = FILES.iter().find(|(known, ..)| *known == path)?;
    Some(response(StatusCode::OK, content_type, *text))
}

/// A `Host` header without its port.
pub(crate) fn host_name(host: &str) -> &str {
    match host.strip_prefix('[') {
        Some(rest) => rest.split(']').next().unwrap_or_default(),
        None => host.rsplit_once(':').map_or(host, |(name, _)| name),
    }
}

/// Whether the page was opened by an address or a local name. Another site could give its own name to this
/// address, and would then be allowed to read the answers.
pub(crate) fn is_own_host(host: &str) -> bool {
    let name = host_name(host);
    // Nobody can register a name below these two, such as host.docker.internal.
    let is_reserved = [".localhost", ".internal"].iter().any(|end| name.to_ascii_lowercase().ends_with(end));
    name.parse::<IpAddr>().is_ok() || !name.contains('.') || is_reserved
}

/// A response that no other site can show or guess the type of.
pub fn response(status: StatusCode, content_type: &'static str, body: impl Into<Bytes>) -> Response<Bytes> {
    let mut response = Response::new(body.into());
    *response.status_mut() = status;
    response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static(content_type));
    for (name, value) in FIXED_HEADERS {
        response.headers_mut().insert(HeaderName::from_static(name), HeaderValue::from_static(value));
    }
    response
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn dashboard_accepts_only_ip_addresses_and_local_names_as_host() {
        for own in [
            "localhost:9092",
            "127.0.0.1:9092",
            "[::1]:9092",
            "kafka",
            "192.168.1.5",
            "host.docker.internal:9092",
        ] {
            assert!(is_own_host(own), "{own}");
        }
        for foreign in ["evil.example:9092", "10.0.0.1.evil.example", "a.b", "a.internal.example"] {
            assert!(!is_own_host(foreign), "{foreign}");
        }
    }
}
