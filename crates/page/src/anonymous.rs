//! What `dev` serves without access to its control API: the files, `/cluster.json` and `/records.json`. The
//! dashboard itself does not use those two, but scripts may.

mod cluster;
mod reader;
mod records;

use std::collections::BTreeMap;
use std::net::SocketAddr;

use bytes::Bytes;
use hyper::header::{ALLOW, HOST, HeaderValue};
use hyper::http::request::Parts;
use hyper::{Method, Response, StatusCode};
use serde::Serialize;

use crate::Page;
use crate::http::{JSON, TEXT, file, response};

const CLUSTER: &str = "/cluster.json";
const RECORDS: &str = "/records.json";
/// The paths that read the cluster.
pub const DATA_PATHS: [&str; 2] = [CLUSTER, RECORDS];

/// Answers a request that has come to `reached`. Events name topics whatever their ACLs, so not everybody
/// gets them.
pub async fn handle(request: &Parts, page: &Page, reached: SocketAddr, with_events: bool) -> Response<Bytes> {
    let host = request.headers.get(HOST).and_then(|host| host.to_str().ok()).unwrap_or_default();
    if !page.is_own_host(host) {
        let reason = "open the dashboard using an IP address or a hostname without dots, such as localhost\n";
        return response(StatusCode::FORBIDDEN, TEXT, reason);
    }
    if request.method != Method::GET && request.method != Method::HEAD {
        let mut rejection = response(StatusCode::METHOD_NOT_ALLOWED, TEXT, "use GET\n");
        rejection.headers_mut().insert(ALLOW, HeaderValue::from_static("GET, HEAD"));
        return rejection;
    }
    let query = request.uri.query().unwrap_or_default();
    match request.uri.path() {
        CLUSTER => {
            let _permit = page.permits.acquire().await;
            let events = if with_events { page.timeline.lock().events() } else { Vec::new() };
            match page.remote(reached) {
                Ok(remote) => json(cluster::look(&remote, events).await),
                Err(error) => failed(&error),
            }
        }
        RECORDS => match RecordsQuery::parse(query) {
            None => response(
                StatusCode::BAD_REQUEST,
                TEXT,
                "use /records.json?topic=NAME&from=PARTITION:OFFSET,...\n",
            ),
            Some(RecordsQuery { topic, from }) => match page.committed_reader(reached) {
                Ok(client) => json(records::look(&client, &page.permits, &topic, from).await),
                Err(error) => failed(&error),
            },
        },
        path => match file(path) {
            Some(file) => file,
            None => response(
                StatusCode::NOT_FOUND,
                TEXT,
                "not found; valid paths are /, /cluster.json, /records.json and /v1/...\n",
            ),
        },
    }
}

/// The query of a request for records.
#[derive(Debug, PartialEq, Eq)]
struct RecordsQuery {
    topic: String,
    /// The next offset of each partition. `None`: the newest records.
    from: Option<BTreeMap<i32, i64>>,
}

impl RecordsQuery {
    fn parse(query: &str) -> Option<Self> {
        let (mut topic, mut from) = (None, None);
        for (key, value) in query.split('&').filter_map(|pair| pair.split_once('=')) {
            match key {
                // The names of topics have no characters that are encoded.
                "topic" if topic.is_none() => topic = Some(value.to_owned()),
                "from" if from.is_none() => {
                    let offset = |text: &str| {
                        let (partition, offset) = text.split_once(':')?;
                        Some((partition.parse().ok()?, offset.parse().ok()?))
                    };
                    from = Some(value.split(',').map(offset).collect::<Option<_>>()?);
                }
                _ => return None,
            }
        }
        Some(Self { topic: topic?, from })
    }
}

fn json(looked: client::Result<impl Serialize>) -> Response<Bytes> {
    match looked.map(|view| serde_json::to_string(&view)) {
        Ok(Ok(text)) => response(StatusCode::OK, JSON, text),
        Ok(Err(error)) => response(StatusCode::INTERNAL_SERVER_ERROR, TEXT, format!("{error}\n")),
        Err(error) => failed(&error),
    }
}

fn failed(error: &client::Error) -> Response<Bytes> {
    response(StatusCode::BAD_GATEWAY, TEXT, format!("{error}\n"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn records_query_requires_a_topic_and_accepts_optional_offsets() {
        let from = Some(BTreeMap::from([(0, 12), (3, 0)]));
        assert_eq!(
            RecordsQuery::parse("topic=t&from=0:12,3:0"),
            Some(RecordsQuery { topic: "t".to_owned(), from })
        );
        assert_eq!(RecordsQuery::parse("topic=t"), Some(RecordsQuery { topic: "t".to_owned(), from: None }));
        for wrong in ["", "from=0:1", "topic=t&from=0", "topic=t&from=", "topic=t&x=1", "topic=t&topic=u"] {
            assert_eq!(RecordsQuery::parse(wrong), None, "{wrong}");
        }
    }
}
