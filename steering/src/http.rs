//! The HTTP server. `/v1` is the control API, and all other paths belong to the dashboard.
//!
//! It keeps up to 256 connections, and closes an idle one to make room for a new one. Each route allows 192 concurrent
//! requests and returns 429 beyond that. Unless `--steer all` is set, other machines have a separate pool of 32
//! connections and 24 requests per route, so they cannot crowd out local tests.

mod guard;
mod openapi;
mod places;

use std::convert::Infallible;
use std::sync::{Arc, LazyLock};
use std::time::Duration;

use bytes::Bytes;
use futures_util::FutureExt;
use http_body_util::{BodyExt, Full, LengthLimitError, Limited};
use hyper::body::{Body, Incoming};
use hyper::header::{ALLOW, HeaderValue};
use hyper::http::request::Parts;
use hyper::service::service_fn;
use hyper::{Method, Request, Response, StatusCode};
use hyper_util::rt::{TokioIo, TokioTimer};
use net::{Visit, Visitor};
use tokio::sync::{Semaphore, mpsc};
use tokio::task::{JoinError, spawn_blocking};

use self::places::{Place, Places};
use crate::cluster::route::{JSON, Route};
use crate::cluster::{Cluster, Steer, routes};
use crate::problem::{Problem, unknown};

/// The most connections at the same time, from this machine and from all others. With `--steer all`, the first is for both.
const VISITS_MAX: [usize; 2] = [256, 32];
/// The longest time until a request is complete, and between two requests of a connection.
const REQUEST_TIME: Duration = Duration::from_secs(60);
/// The most bytes of a request's first line and headers.
const HEADER_BYTES: usize = 16 * 1024;
/// The most bytes of a body.
const BODY_BYTES: usize = 4 * 1024 * 1024;
/// A body with more bytes is parsed on another thread, because that of steering also accepts Kafka's clients.
const LARGE_BODY_BYTES: usize = 64 * 1024;
/// So many of these are worked on at the same time. Parsed, a body may be fifty times as large.
const LARGE_BODIES: usize = 4;
/// How long the rest of a refused body is read. Many clients see the answer only when they have sent everything.
const DISCARD_TIME: Duration = Duration::from_secs(5);

const PROBLEM: &str = "application/problem+json";
const OPENAPI: &str = "/v1/openapi.json";

static ROUTES: LazyLock<Vec<Route>> = LazyLock::new(routes);

/// What the requests of one connection share.
struct Connection {
    cluster: Arc<Cluster>,
    visitor: Visitor,
    place: Arc<Place>,
    large_bodies: Arc<Semaphore>,
}

/// Serves the visits of all ports, each in a task of its own.
pub(crate) async fn serve(cluster: Arc<Cluster>, mut visits: mpsc::Receiver<Visit>) {
    let [near, far] = VISITS_MAX.map(Places::new);
    let large_bodies = Arc::new(Semaphore::new(LARGE_BODIES));
    while let Some(visit) = visits.recv().await {
        let visitor = visit.visitor();
        let places =
            if visitor.is_loopback() || cluster.setup.steer == Some(Steer::All) { &near } else { &far };
        // Any more are closed at once.
        let (Some(place), Ok(visit)) = (places.take(), visit.on_this_runtime()) else { continue };
        let lost = place.lost.clone();
        let connection =
            Connection { cluster: cluster.clone(), visitor, place, large_bodies: large_bodies.clone() };
        tokio::spawn(net::tasks::contained(async move {
            lost.run_until_cancelled(serve_visit(&connection, visit)).await;
        }));
    }
}

async fn serve_visit(connection: &Connection, visit: Visit) {
    let service = service_fn(|request| async move { Ok::<_, Infallible>(answer(connection, request).await) });
    let served = hyper::server::conn::http1::Builder::new()
        .timer(TokioTimer::new())
        .header_read_timeout(REQUEST_TIME)
        .max_buf_size(HEADER_BYTES)
        .serve_connection(TokioIo::new(visit), service)
        .await;
    if let Err(error) = served {
        tracing::debug!("an HTTP connection failed: {error}");
    }
}

async fn answer(connection: &Connection, request: Request<Incoming>) -> Response<Full<Bytes>> {
    let (head, mut body) = request.into_parts();
    let path = head.uri.path();
    let answered = if path == "/v1" || path.starts_with("/v1/") {
        let steered = steer(connection, &head, &mut body).await;
        steered.map(|(content_type, body)| page::response(StatusCode::OK, content_type, body))
    } else {
        show_page(connection, &head).await
    };
    let problem = match answered {
        Ok(response) => return response,
        Err(problem) => problem,
    };
    if !body.is_end_stream() {
        let discard = async move { while let Some(Ok(_)) = body.frame().await {} };
        tokio::spawn(tokio::time::timeout(DISCARD_TIME, discard));
    }
    let status = StatusCode::from_u16(problem.status).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
    let text = serde_json::to_string(&problem).unwrap_or_default() + "\n";
    let mut response = page::response(status, PROBLEM, text);
    if status == StatusCode::METHOD_NOT_ALLOWED
        && let Ok(allowed) = HeaderValue::from_str(&methods_of(path))
    {
        response.headers_mut().insert(ALLOW, allowed);
    }
    response
}

async fn show_page(connection: &Connection, head: &Parts) -> Result<Response<Full<Bytes>>, Problem> {
    let Connection { cluster, visitor, place, .. } = connection;
    let may_look = guard::check_visitor(&cluster.setup, visitor.is_loopback(), false).is_ok();
    let data = page::DATA_PATHS.into_iter().find(|path| *path == head.uri.path());
    if data.is_some() && !may_look {
        guard::check_client_view(visitor.is_loopback())?;
    }
    let _under_way = data.map(|path| place.begin(("GET", path))).transpose()?;
    Ok(Box::pin(page::answer(head, &cluster.page, visitor.local, may_look)).await)
}

async fn steer(
    connection: &Connection,
    head: &Parts,
    body: &mut Incoming,
) -> Result<(&'static str, Bytes), Problem> {
    let Connection { cluster, visitor, place, large_bodies } = connection;
    guard::check_page(&head.headers, |host| cluster.page.is_own_host(host))?;
    let method = if head.method == Method::HEAD { Method::GET } else { head.method.clone() };
    let path = head.uri.path();
    if (&method, path) == (&Method::GET, OPENAPI) {
        return Ok((JSON, openapi::file(&ROUTES).into()));
    }
    let (route, in_path) = find(&method, path)?;
    // A file has all that the cluster keeps, so it is no mere look.
    let is_order = method != Method::GET || route.answer.0 != JSON;
    guard::check_visitor(&cluster.setup, visitor.is_loopback(), is_order)?;
    let body = match route.body {
        Some(_) => {
            guard::check_content_type(&head.headers)?;
            read(body).await?
        }
        None => Bytes::new(),
    };
    let query = format!("{in_path}&{}", head.uri.query().unwrap_or_default());
    let (_busy, under_way) = place.begin((route.method.as_str(), route.path))?;
    let (cluster, is_large) = (cluster.clone(), body.len() > LARGE_BODY_BYTES);
    let parse = move || (route.call)(cluster, &query, &body);
    let failed = |error: JoinError| Problem::new(500, error.to_string());
    let (answer, turn) = if is_large {
        let turn = large_bodies.clone().acquire_owned().await.ok();
        spawn_blocking(move || (parse(), turn)).await.map_err(failed)?
    } else {
        (parse(), None)
    };
    let answer = if is_order && !route.path.ends_with("/expect") {
        // An order is carried out to its end, even if its sender leaves.
        let answer = answer?.inspect(move |_| drop((under_way, turn)));
        tokio::spawn(net::tasks::contained(answer)).await.map_err(failed)?
    } else {
        // A wait may take minutes.
        drop(turn);
        answer?.await
    };
    Ok((route.answer.0, answer?))
}

fn find(method: &Method, path: &str) -> Result<(&'static Route, String), Problem> {
    let mut routes = ROUTES.iter().filter(|route| route.method == method);
    routes.find_map(|route| Some((route, route.matches(path)?))).ok_or_else(|| match methods_of(path) {
        methods if methods.is_empty() => {
            Problem::new(404, unknown(path, "not a known path", ROUTES.iter().map(|route| route.path)))
        }
        methods => Problem::new(405, format!("this path only supports {methods}")),
    })
}

fn methods_of(path: &str) -> String {
    let routes = ROUTES.iter().filter(|route| route.matches(path).is_some());
    let methods = routes.map(|route| route.method.as_str()).chain((path == OPENAPI).then_some("GET"));
    methods.collect::<Vec<_>>().join(", ")
}

async fn read(body: &mut Incoming) -> Result<Bytes, Problem> {
    let too_large = || Problem::new(413, format!("the request body must not exceed {BODY_BYTES} bytes"));
    if body.size_hint().lower() > BODY_BYTES as u64 {
        return Err(too_large());
    }
    match tokio::time::timeout(REQUEST_TIME, Limited::new(body, BODY_BYTES).collect()).await {
        Ok(Ok(body)) => Ok(body.to_bytes()),
        Ok(Err(error)) if error.is::<LengthLimitError>() => Err(too_large()),
        Ok(Err(error)) => Err(Problem::new(400, format!("the body cannot be read: {error}"))),
        Err(_) => Err(Problem::new(408, format!("the body was not received within {REQUEST_TIME:?}"))),
    }
}
