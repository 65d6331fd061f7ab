//! The routes that the dashboard's scripts call. They belong to those scripts, and may change with them.
//!
//! Invariant: only `POST changes` changes anything.

mod changes;
mod produce;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use client::Acl;
use hyper::Method;
use hyper::header::CONTENT_TYPE;
use hyper::http::request::Parts;
use percent_encoding::percent_decode_str;
use registry::{Request, Response, Schemas, UNREACHABLE};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use tokio::sync::Semaphore;

use crate::http::JSON;
use crate::problem::Problem;
use crate::source::Source;
use crate::views::records::shown::{self, ShownQuery};
use crate::views::{brokers, counts, groups, overview, replicas, sizes, topics};

/// The start of the paths of these routes.
pub const PATH: &str = "/page/api/";
/// The largest body. It has room for a record of 1 MiB in base64.
pub const BODY_BYTES: usize = 2 * 1024 * 1024;

/// Bounds the memory, however many pages are open.
static PERMITS: Semaphore = Semaphore::const_new(8);
/// Requests that may wait for the registry have permits of their own, so that it delays no other view.
static REGISTRY_PERMITS: Semaphore = Semaphore::const_new(8);
static CHANGE_PERMITS: Semaphore = Semaphore::const_new(8);

/// The routes that only ask the registry.
const REGISTRY_ROUTES: [&str; 2] = ["registry", "example"];
/// It includes the wait for a permit, and ends before the page gives up on the dashboard itself.
const REGISTRY_TIMEOUT: Duration = Duration::from_secs(8);

/// What the dashboard shows, and what a visitor may do.
#[derive(Clone, Default, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct About {
    /// What to call the cluster.
    pub name: String,
    /// The release of minikafka that serves the dashboard.
    pub release: &'static str,
    /// Whether this is the dashboard of `dev`.
    pub is_dev: bool,
    /// Why the visitor cannot use the control API of `dev`.
    pub refusal: Option<String>,
    /// Why the visitor cannot change anything.
    pub read_only: Option<String>,
    /// Whether there is a Schema Registry.
    pub has_registry: bool,
}

/// Returns the JSON for `route`, which is the path after [`PATH`].
pub async fn respond(
    source: Arc<dyn Source>,
    about: &About,
    route: &str,
    head: &Parts,
    body: &[u8],
) -> Result<Bytes, Problem> {
    // Another site could not read the response, but it could cause the work and time it.
    if head.headers.get("sec-fetch-site").is_some_and(|site| site != "same-origin" && site != "none") {
        return Err(Problem::new(403, "the dashboard does not accept requests from other sites"));
    }
    if route == "about" {
        return to_json(about);
    }

    match (&head.method, route, &about.read_only) {
        (&Method::GET, ..) => {
            let query = form_urlencoded::parse(head.uri.query().unwrap_or_default().as_bytes())
                .into_owned()
                .collect();
            if REGISTRY_ROUTES.contains(&route) {
                let viewed =
                    tokio::time::timeout(REGISTRY_TIMEOUT, Box::pin(registry_view(source, route, query)));
                let why = format!("{UNREACHABLE}: it has not responded within {REGISTRY_TIMEOUT:?}");
                return viewed.await.unwrap_or_else(|_| Err(Problem::new(504, why)));
            }

            let _permit = PERMITS.acquire().await;
            Box::pin(view(source, about, route, query)).await
        }
        (.., Some(why)) => Err(Problem::new(403, why)),
        // A form on another site cannot send this type.
        (&Method::POST, "changes", None)
            if head.headers.get(CONTENT_TYPE).is_some_and(|content_type| content_type == JSON) =>
        {
            let _permit = CHANGE_PERMITS.acquire().await;
            if produce::Request::is_in(body) {
                let request = serde_json::from_slice(body).map_err(invalid)?;
                return to_json(Box::pin(produce::run(source, request)).await?);
            }

            let request = serde_json::from_slice(body).map_err(invalid)?;
            to_json(Box::pin(changes::run(source, request)).await?)
        }
        _ => Err(Problem::new(400, format!("a change must be a POST to {PATH}changes with the type {JSON}"))),
    }
}

async fn view(
    shared: Arc<dyn Source>,
    about: &About,
    route: &str,
    mut query: BTreeMap<String, String>,
) -> Result<Bytes, Problem> {
    let source = &*shared;
    let mut take = |name: &str| query.remove(name).unwrap_or_default();
    match route {
        "overview" => to_json(overview::view(&source.survey().await?)),
        "topics" => to_json(topics::list(source).await?),
        "topic" => to_json(topics::describe(source, &take("topic")).await?),
        "sizes" => to_json(sizes::measure_all(source).await?),
        "replicas" => to_json(replicas::of_topic(source, &take("topic")).await?),
        "broker" => to_json(brokers::describe(source, &take("id")).await?),
        "counts" => to_json(counts::count_all(source).await?),
        "groups" => to_json(groups::for_dashboard(source).await?),
        "acls" => to_json(source.acls().await?.map(|acls| Value::from_iter(acls.iter().map(acl)))),
        "records" => {
            let (shown, paging) =
                query.into_iter().partition(|(name, _)| ShownQuery::NAMES.contains(&name.as_str()));
            to_json(shown::read(shared.clone(), about.has_registry, parse(&paging)?, parse(&shown)?).await?)
        }
        "placement" => to_json(produce::placement(source, &source.find_topic(&take("topic")).await?).await?),
        _ => Err(Problem::new(404, "there is no such route")),
    }
}

async fn registry_view(
    source: Arc<dyn Source>,
    route: &str,
    query: BTreeMap<String, String>,
) -> Result<Bytes, Problem> {
    let _permit = REGISTRY_PERMITS.acquire().await;
    match route {
        "example" => to_json(produce::example(&Schemas::new(source), parse(&query)?).await?),
        _ => read_registry(&*source, query.get("path").map_or("", String::as_str)).await,
    }
}

/// Passes on only reads of schemas. Other routes of a registry can show keys and credentials.
async fn read_registry(source: &dyn Source, path: &str) -> Result<Bytes, Problem> {
    let is_known = path == "/subjects"
        || ["/subjects/", "/schemas/ids/", "/config/"].iter().any(|start| path.starts_with(start));
    if !is_known
        || percent_decode_str(path).decode_utf8_lossy().split(['/', '\\']).any(|step| step.starts_with(".."))
    {
        return Err(Problem::invalid("path", "this is not the path of a subject or a schema"));
    }

    let sent = source.send(Request::new("GET", path, "", Bytes::new())).await;
    match sent.map_err(|why| Problem::new(502, why))? {
        Response { status: 200, body, .. } => Ok(body),
        Response { status, body, .. } => {
            let error: Value = serde_json::from_slice(&body).unwrap_or_default();
            Err(Problem::new(
                502,
                format!(
                    "the Schema Registry responds with {status} {}",
                    error["message"].as_str().unwrap_or_default()
                ),
            ))
        }
    }
}

fn acl(Acl { resource_type, name, pattern, principal, host, operation, permission }: &Acl) -> Value {
    json!([
        principal,
        permission.constant(),
        operation.constant(),
        resource_type.constant(),
        name,
        pattern.constant(),
        host
    ])
}

fn parse<Q: DeserializeOwned>(query: &BTreeMap<String, String>) -> Result<Q, Problem> {
    serde_urlencoded::from_str(&serde_urlencoded::to_string(query).map_err(invalid)?).map_err(invalid)
}

fn invalid(error: impl ToString) -> Problem {
    Problem::new(400, error.to_string())
}

fn to_json(view: impl Serialize) -> Result<Bytes, Problem> {
    serde_json::to_vec(&view).map(Bytes::from).map_err(|error| Problem::new(500, error.to_string()))
}
