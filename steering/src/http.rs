//! The HTTP side: `/v1` steers, and every other path is the page's.

mod guard;
mod openapi;

use std::convert::Infallible;
use std::sync::{Arc, LazyLock};
use std::time::Duration;

use bytes::Bytes;
use http_body_util::{BodyExt, Full, LengthLimitError, Limited};
use hyper::body::{Body, Incoming};
use hyper::header::{ALLOW, HeaderValue};
use hyper::service::service_fn;
use hyper::{Method, Request, Response, StatusCode};
use hyper_util::rt::{TokioIo, TokioTimer};
use net::{Visit, Visitor};
use tokio::sync::{Semaphore, mpsc};

use crate::cluster::route::{JSON, Route};
use crate::cluster::{Cluster, routes};
use crate::problem::{Problem, unknown};

/// The most connections at the same time, from this machine and from all others.
const VISITS_MAX: [usize; 2] = [256, 32];
/// The longest time until a request is complete, and between two requests of a connection.
const REQUEST_TIME: Duration = Duration::from_secs(60);
/// The most bytes of a request's first line and headers.
const HEADER_BYTES: usize = 16 * 1024;
/// The most bytes of a body.
const BODY_BYTES: usize = 4 * 1024 * 1024;

const PROBLEM: &str = "application/problem+json";
const OPENAPI: &str = "/v1/openapi.json";

static ROUTES: LazyLock<Vec<Route>> = LazyLock::new(routes);

/// Serves the visits of all ports, each in a task of its own.
pub(crate) async fn serve(cluster: Arc<Cluster>, mut visits: mpsc::Receiver<Visit>) {
    let [near, far] = VISITS_MAX.map(|places| Arc::new(Semaphore::new(places)));
    while let Some(visit) = visits.recv().await {
        let places = if visit.visitor().is_loopback() { &near } else { &far };
        // Any more are closed at once.
        let (Ok(place), Ok(visit)) = (places.clone().try_acquire_owned(), visit.on_this_runtime()) else {
            continue;
        };
        let served = serve_visit(cluster.clone(), visit);
        tokio::spawn(net::tasks::contained(async move {
            served.await;
            drop(place);
        }));
    }
}

async fn serve_visit(cluster: Arc<Cluster>, visit: Visit) {
    let visitor = visit.visitor();
    let service = service_fn(move |request: Request<Incoming>| {
        let cluster = cluster.clone();
        async move { Ok::<_, Infallible>(answer(cluster, visitor, request).await) }
    });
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

async fn answer(
    cluster: Arc<Cluster>,
    visitor: Visitor,
    request: Request<Incoming>,
) -> Response<Full<Bytes>> {
    let path = request.uri().path().to_owned();
    if path != "/v1" && !path.starts_with("/v1/") {
        return Box::pin(page::answer(request, cluster.page.clone(), visitor.local)).await;
    }
    let problem = match steer(cluster, visitor, request).await {
        Ok((content_type, body)) => return page::response(StatusCode::OK, content_type, body),
        Err(problem) => problem,
    };
    let status = StatusCode::from_u16(problem.status).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
    let text = serde_json::to_string(&problem).unwrap_or_default() + "\n";
    let mut response = page::response(status, PROBLEM, text);
    if status == StatusCode::METHOD_NOT_ALLOWED
        && let Ok(allowed) = HeaderValue::from_str(&methods_of(&path))
    {
        response.headers_mut().insert(ALLOW, allowed);
    }
    response
}

async fn steer(
    cluster: Arc<Cluster>,
    visitor: Visitor,
    request: Request<Incoming>,
) -> Result<(&'static str, Bytes), Problem> {
    let (head, body) = request.into_parts();
    guard::check_page(&head.headers, |host| cluster.page.is_own_host(host))?;
    let method = if head.method == Method::HEAD { Method::GET } else { head.method };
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
    let answer = (route.call)(cluster, &query, &body)?;
    let answer = if is_order && !route.path.ends_with("/expect") {
        // An order is carried out to its end, even if its sender leaves.
        let done = tokio::spawn(net::tasks::contained(answer)).await;
        done.map_err(|error| Problem::new(500, error.to_string()))?
    } else {
        answer.await
    };
    Ok((route.answer.0, answer?))
}

fn find(method: &Method, path: &str) -> Result<(&'static Route, String), Problem> {
    let mut routes = ROUTES.iter().filter(|route| route.method == method);
    routes.find_map(|route| Some((route, route.matches(path)?))).ok_or_else(|| match methods_of(path) {
        methods if methods.is_empty() => {
            Problem::new(404, unknown(path, "no path here", ROUTES.iter().map(|route| route.path)))
        }
        methods => Problem::new(405, format!("this path takes {methods}")),
    })
}

fn methods_of(path: &str) -> String {
    let routes = ROUTES.iter().filter(|route| route.matches(path).is_some());
    let methods = routes.map(|route| route.method.as_str()).chain((path == OPENAPI).then_some("GET"));
    methods.collect::<Vec<_>>().join(", ")
}

async fn read(body: Incoming) -> Result<Bytes, Problem> {
    let too_large = || Problem::new(413, format!("a body has at most {BODY_BYTES} bytes"));
    if body.size_hint().lower() > BODY_BYTES as u64 {
        return Err(too_large());
    }
    match tokio::time::timeout(REQUEST_TIME, Limited::new(body, BODY_BYTES).collect()).await {
        Ok(Ok(body)) => Ok(body.to_bytes()),
        Ok(Err(error)) if error.is::<LengthLimitError>() => Err(too_large()),
        Ok(Err(error)) => Err(Problem::new(400, format!("the body cannot be read: {error}"))),
        Err(_) => Err(Problem::new(408, format!("the body did not come within {REQUEST_TIME:?}"))),
    }
}
