//! The HTTP server. `/v1` is the control API, `/schema-registry` is the Schema Registry, and all other paths
//! belong to the dashboard.
//!
//! The server keeps up to 256 connections, and at that limit closes an idle one to make room for a new one.
//! Each route allows 192 concurrent requests and returns 429 beyond that. Unless `--steer all` is set, other
//! machines have a separate pool of 32 connections and 24 requests per route, so they cannot crowd out local
//! tests.
//!
//! A response is counted against the budgets in [`memory`] only after it has been rendered. One thread parses
//! all requests and renders all responses, so at most one response at a time is uncounted. Kafka connections
//! are accepted on another thread.

mod guard;
mod memory;
mod openapi;
mod pool;
mod transfer;

use std::convert::Infallible;
use std::sync::{Arc, LazyLock};
use std::time::Duration;

use bytes::Bytes;
use http_body_util::{BodyExt, Full};
use hyper::body::{Body, Incoming};
use hyper::header::{ALLOW, CONTENT_TYPE, HeaderValue};
use hyper::http::request::Parts;
use hyper::service::service_fn;
use hyper::{Method, Request, Response, StatusCode};
use hyper_util::rt::{TokioIo, TokioTimer};
use net::HttpConnection;
use tokio::sync::mpsc;

use self::memory::{Lease, Memory};
use self::pool::{Pool, PoolEntry};
use self::transfer::{Socket, read_body};
use crate::cluster::route::{JSON, Route};
use crate::cluster::{Cluster, NodeState, REGISTRY_PATH, Steer, routes};
use crate::problem::{Problem, unknown};

/// The connection and memory limits for local clients, or for all clients with `--steer all`.
const CONNECTIONS_MAX: usize = 256;
const MEMORY_BYTES: u32 = 96 * 1024 * 1024;
/// Clients on other machines have a separate pool, whose limits are the local ones divided by this number.
const REMOTE_SHARE: u32 = 8;
/// How long a client may take to send the complete headers of its next request.
const HEADER_TIMEOUT: Duration = Duration::from_secs(60);
/// The maximum size of the request line and headers.
const HEADER_BYTES: usize = 16 * 1024;
/// The maximum size of a request body.
const BODY_BYTES: usize = 4 * 1024 * 1024;
/// The maximum body size for a route that takes no body, or only an empty one.
const EMPTY_BODY_BYTES: usize = 1024;
/// The memory reserved for a parsed body is this many times the size of its text, up to `PARSED_BYTES_MAX`.
/// That is enough for a large body too, because the lengths of its arrays are limited.
const PARSED_RATIO: usize = 64;
const PARSED_BYTES_MAX: usize = 10 * BODY_BYTES;
/// How long the rest of a rejected body is read and discarded. Many clients read the response only after they
/// have sent the whole request.
const DISCARD_TIMEOUT: Duration = Duration::from_secs(5);

const PROBLEM: &str = "application/problem+json";
/// The same path as on a node's metrics listener, so that `minikafka health` works with the bootstrap
/// address.
const READINESS: &str = "/health/ready";
const OPENAPI: &str = "/v1/openapi.json";

static ROUTES: LazyLock<Vec<Route>> = LazyLock::new(routes);

/// The state shared by the requests of one connection.
struct Connection {
    cluster: Arc<Cluster>,
    /// Whether the client runs on this machine.
    is_local: bool,
    entry: Arc<PoolEntry>,
}

/// The memory reserved for a request's body: one lease for the received bytes, and one for the parsed form.
/// Both are held until memory has been reserved for the response.
type BodyLeases = [Lease; 2];

/// Serves the HTTP connections of all ports, each in its own task.
pub(crate) async fn serve(cluster: Arc<Cluster>, mut connections: mpsc::Receiver<HttpConnection>) {
    let most = CONNECTIONS_MAX.min(connections.max_capacity());
    let [local_pool, remote_pool] = [1, REMOTE_SHARE]
        .map(|share| Pool::new((most / share as usize).max(8), Memory::new(MEMORY_BYTES / share)));
    while let Some(http_connection) = connections.recv().await {
        let is_local = http_connection.peer().is_local();
        let pool =
            if is_local || cluster.setup.steer == Some(Steer::All) { &local_pool } else { &remote_pool };
        // If the pool is full and no connection in it is idle, the new connection is dropped, which closes
        // it.
        let Some(entry) =
            http_connection.on_this_runtime().ok().and_then(|http_connection| pool.take(http_connection))
        else {
            continue;
        };
        let connection = Connection { cluster: cluster.clone(), is_local, entry };
        net::tasks::spawn(net::tasks::contained(async move {
            connection.entry.lost.run_until_cancelled(serve_connection(&connection)).await;
        }));
    }
}

async fn serve_connection(connection: &Connection) {
    let service =
        service_fn(
            |request| async move { Ok::<_, Infallible>(handle(connection, request).await.map(Full::new)) },
        );
    let served = hyper::server::conn::http1::Builder::new()
        .timer(TokioTimer::new())
        .header_read_timeout(HEADER_TIMEOUT)
        .max_buf_size(HEADER_BYTES)
        .half_close(true)
        // Otherwise hyper copies each response into a buffer of its own, outside the budget.
        .writev(true)
        .serve_connection(TokioIo::new(Socket::of(&connection.entry)), service)
        .await;
    if let Err(error) = served {
        tracing::debug!("an HTTP connection failed: {error}");
    }
}

/// Produces the response to a request, and waits until the response budget has room for it.
async fn handle(connection: &Connection, request: Request<Incoming>) -> Response<Bytes> {
    let (mut head, mut body) = request.into_parts();
    let (budget, mut reserved) = (&connection.entry.memory().responses, Lease::default());

    // If the response does not fit into the budget, wait for memory. A request that modifies the cluster
    // cannot be handled twice, so its response stays in memory during the wait.
    let (response, lease) = loop {
        let mut leases = BodyLeases::default();
        let handled = dispatch(connection, &mut head, &mut body, &mut leases).await;
        let response = handled.unwrap_or_else(|problem| problem_response(&problem, head.uri.path()));
        let bytes = response.body().len();
        match budget.try_resize(reserved, bytes) {
            Some(lease) => break (response, lease),
            None if !head.method.is_safe() => break (response, budget.take(bytes).await),
            // A read-only request can be handled again, so free its response and repeat it after the wait.
            // Reserve 25% more than this response needed, in case the data grows in the meantime.
            None => drop((response, leases)),
        }
        reserved = budget.take(bytes + bytes / 4).await;
    };

    // Discard any unread part of the body, so that a client that is still sending gets to read the response.
    if !body.is_end_stream() {
        let discard = async move { while let Some(Ok(_)) = body.frame().await {} };
        net::tasks::spawn(tokio::time::timeout(DISCARD_TIMEOUT, discard));
    }

    response.map(|bytes| lease.attach(bytes))
}

fn problem_response(problem: &Problem, path: &str) -> Response<Bytes> {
    let status = StatusCode::from_u16(problem.status).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
    let text = serde_json::to_string(problem).unwrap_or_default() + "\n";
    let mut response = dashboard::response(status, PROBLEM, text);
    if status == StatusCode::METHOD_NOT_ALLOWED
        && let Ok(allowed) = HeaderValue::from_str(&methods_of(path))
    {
        response.headers_mut().insert(ALLOW, allowed);
    }
    response
}

/// Passes a request to the Schema Registry, the dashboard, the readiness check or the control API, depending
/// on its path.
async fn dispatch(
    connection: &Connection,
    head: &mut Parts,
    body: &mut Incoming,
    leases: &mut BodyLeases,
) -> Result<Response<Bytes>, Problem> {
    guard::normalize_host(head)?;
    let path = head.uri.path();

    // Some clients drop the path of the registry's URL, so its routes are also recognized without the prefix.
    // Errors use the registry's own format.
    if path.strip_prefix(REGISTRY_PATH).is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
        || registry::has_path(path)
    {
        let result = Box::pin(handle_registry(connection, head, body, leases)).await;
        let response =
            result.unwrap_or_else(|problem| registry::Response::error(problem.status, &problem.detail));
        let status = StatusCode::from_u16(response.status).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
        return Ok(dashboard::response(status, registry::MEDIA_TYPE, response.body));
    }

    if let Some(route) = path.strip_prefix(dashboard::api::PATH) {
        return Ok(dashboard::response(
            StatusCode::OK,
            JSON,
            Box::pin(handle_dashboard_api(connection, route, head, body, leases)).await?,
        ));
    }
    if path == READINESS {
        return Ok(readiness(&connection.cluster));
    }
    if path != "/v1" && !path.starts_with("/v1/") {
        return Ok(dashboard::handle(head, &connection.cluster.dashboard));
    }

    let (content_type, body) = handle_control_api(connection, head, body, leases).await?;
    Ok(dashboard::response(StatusCode::OK, content_type, body))
}

/// The cluster is ready if all its nodes are running. This endpoint has no access control, so the response
/// does not name any node.
fn readiness(cluster: &Cluster) -> Response<Bytes> {
    let (status, body) = match cluster.view().nodes.iter().all(|node| node.state == NodeState::Running) {
        true if cluster.is_preparing.load(std::sync::atomic::Ordering::Relaxed) => (
            StatusCode::SERVICE_UNAVAILABLE,
            r#"{"status":"not ready","reasons":["a file is being applied"]}"#,
        ),
        true => (StatusCode::OK, r#"{"status":"ready","reasons":[]}"#),
        false => {
            (StatusCode::SERVICE_UNAVAILABLE, r#"{"status":"not ready","reasons":["a node is not running"]}"#)
        }
    };
    dashboard::response(status, JSON, format!("{body}\n"))
}

async fn handle_registry(
    connection: &Connection,
    head: &Parts,
    body: &mut Incoming,
    leases: &mut BodyLeases,
) -> Result<registry::Response, Problem> {
    let Connection { cluster, is_local, entry } = connection;
    guard::check_origin(&head.headers, |host| cluster.dashboard.is_own_host(host))?;
    guard::check_registry_access(&cluster.setup, *is_local)?;

    let (body, received) = read_body(entry, body, registry::BODY_BYTES).await?;
    let _under_way = entry.begin(("HTTP", REGISTRY_PATH)).await?;
    leases[0] = received;

    let target = head.uri.path_and_query().map_or("", |target| target.as_str());
    let target = target.strip_prefix(REGISTRY_PATH).unwrap_or(target);
    let content_type =
        head.headers.get(CONTENT_TYPE).and_then(|value| value.to_str().ok()).unwrap_or_default();
    let request = registry::Request::new(head.method.as_str(), target, content_type, body.into());
    if let Some(response) = cluster.handle_registry_request(request).await {
        return Ok(response);
    }

    // A rule wants the connection closed without a response. Cancelling the token ends the connection's task,
    // which drops this future.
    entry.lost.cancel();
    std::future::pending().await
}

async fn handle_dashboard_api(
    connection: &Connection,
    route: &str,
    head: &Parts,
    body: &mut Incoming,
    leases: &mut BodyLeases,
) -> Result<Bytes, Problem> {
    let Connection { cluster, is_local, entry } = connection;
    guard::check_origin(&head.headers, |host| cluster.dashboard.is_own_host(host))?;

    // If a client may not read through the control API, the dashboard shows it only what a Kafka client
    // without credentials could see. Otherwise the dashboard would bypass the cluster's security.
    let [read_denial, read_only] = [false, true]
        .map(|is_write| guard::check_access(&cluster.setup, *is_local, is_write).err().map(|why| why.detail));
    let source: Arc<dyn dashboard::source::Source> = match read_denial {
        None => cluster.clone(),
        Some(_) => {
            guard::check_client_view(*is_local)?;
            cluster.dashboard.remote(entry.connection.lock().peer().local)?
        }
    };

    let (body, received) = read_body(entry, body, dashboard::api::BODY_BYTES).await?;
    let _under_way = entry.begin(("HTTP", dashboard::api::PATH)).await?;
    leases[0] = received;

    let about = dashboard::api::About {
        name: cluster.bootstrap(),
        release: protocol::VERSION,
        is_dev: true,
        has_registry: read_denial.is_none(),
        refusal: read_denial,
        read_only,
    };
    dashboard::api::respond(source, &about, route, head, &body).await
}

async fn handle_control_api(
    connection: &Connection,
    head: &Parts,
    body: &mut Incoming,
    leases: &mut BodyLeases,
) -> Result<(&'static str, Bytes), Problem> {
    let Connection { cluster, is_local, entry } = connection;
    guard::check_origin(&head.headers, |host| cluster.dashboard.is_own_host(host))?;
    let method = if head.method == Method::HEAD { Method::GET } else { head.method.clone() };
    let (path, query) = (head.uri.path(), head.uri.query().unwrap_or_default());
    if (&method, path) == (&Method::GET, OPENAPI) {
        return Ok((JSON, openapi::file(&ROUTES).into()));
    }

    // Check access before reading the body. Downloading a snapshot archive exposes all of the cluster's data,
    // so it needs the same permission as a write.
    let (route, in_path) = find(&method, path)?;
    let is_write = method != Method::GET || route.response.0 != JSON;
    guard::check_access(&cluster.setup, *is_local, is_write)?;

    let limit = match route.body {
        Some(_) => guard::check_content_type(&head.headers).map(|()| BODY_BYTES)?,
        None => EMPTY_BODY_BYTES,
    };
    let (body, received) = read_body(entry, body, limit).await?;

    // Apply the route's concurrency limit, and reserve memory for the parsed body before parsing it.
    let (_busy, under_way) = entry.begin((route.method.as_str(), route.path)).await?;
    let parsed = entry.memory().parsed.take(PARSED_BYTES_MAX.min(PARSED_RATIO * body.len())).await;
    let work = (route.call)(cluster.clone(), &format!("{in_path}&{query}"), &body)?;
    drop(body);
    cluster.record_call(route);

    let result;
    if is_write && !route.path.ends_with("/expect") {
        // A write runs in its own task, so that it completes even if the client disconnects.
        let task = net::tasks::spawn(net::tasks::contained(async move {
            let _under_way = under_way;
            (work.await, [received, parsed])
        }));
        (result, *leases) = task.await.map_err(|error| Problem::new(500, error.to_string()))?;
    } else {
        // A read or an `expect` may wait for minutes, so release its share of the `parsed` budget now. Such a
        // request has only a few conditions, whose parsed form takes little more memory than their text.
        drop(parsed);
        result = tokio::select! {
            biased;
            result = work => result,
            () = entry.memory().received.reclaim(&received) => {
                Err(Problem::new(429, "other requests need the memory of this large request; try again"))
            }
        };
        leases[0] = received;
    }
    Ok((route.response.0, result?))
}

/// Finds the first path template that matches `path`, and returns its routes, one for each HTTP method. Each
/// comes with the path parameters, encoded as a query string.
fn routes_at(path: &str) -> impl Iterator<Item = (&'static Route, String)> {
    let template = ROUTES.iter().find(|route| route.matches(path).is_some()).map(|route| route.path);
    let routes = ROUTES.iter().filter(move |route| Some(route.path) == template);
    routes.filter_map(move |route| Some((route, route.matches(path)?)))
}

fn find(method: &Method, path: &str) -> Result<(&'static Route, String), Problem> {
    routes_at(path).find(|(route, _)| route.method == method).ok_or_else(|| match methods_of(path) {
        methods if methods.is_empty() => {
            Problem::new(404, unknown(path, "not a known path", ROUTES.iter().map(|route| route.path)))
        }
        methods => Problem::new(405, format!("this path only supports {methods}")),
    })
}

fn methods_of(path: &str) -> String {
    let methods = routes_at(path).map(|(route, _)| route.method.as_str());
    methods.chain((path == OPENAPI).then_some("GET")).collect::<Vec<_>>().join(", ")
}
