//! The site of `minikafka dashboard`, and who may use it.

use std::sync::Arc;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use hyper::body::Incoming;
use hyper::header::{HOST, HeaderName, HeaderValue, LOCATION, ORIGIN, WWW_AUTHENTICATE};
use hyper::http::request::Parts;
use hyper::{HeaderMap, Request, Response, StatusCode};
use registry::http::{RequestHandler, Users, read_body};

use crate::api::{self, About};
use crate::http::{JSON, TEXT, file, host_name, is_own_host, response};
use crate::problem::Problem;
use crate::remote::Remote;

/// The paths of Spring Boot, which the health checks for kafka-ui and Kafdrop call. They say nothing about
/// the cluster.
const HEALTH_PATHS: [&str; 5] = [
    "/actuator",
    "/actuator/health",
    "/actuator/health/liveness",
    "/actuator/health/readiness",
    "/actuator/info",
];

/// The dashboard of one cluster.
pub struct Standalone {
    /// The cluster.
    pub remote: Arc<Remote>,
    /// What to call it.
    pub name: String,
    /// Whether all changes are refused.
    pub is_read_only: bool,
    /// `None` if no login is needed.
    pub users: Option<Users>,
    /// The names with dots by which browsers may call it.
    pub hosts: Vec<String>,
    /// The start of all paths, without a slash at the end.
    pub base_path: String,
}

impl RequestHandler for Standalone {
    fn respond(&self, request: Request<Incoming>) -> BoxFuture<'_, Response<Bytes>> {
        Box::pin(async {
            let (head, body) = request.into_parts();
            self.handle(&head, body).await.unwrap_or_else(|Problem { status, detail, .. }| {
                let mut rejection =
                    response(StatusCode::from_u16(status).unwrap_or_default(), TEXT, detail + "\n");
                let challenge = HeaderValue::from_static("Basic realm=\"minikafka\", charset=\"UTF-8\"");
                rejection.headers_mut().extend((status == 401).then_some((WWW_AUTHENTICATE, challenge)));
                rejection
            })
        })
    }
}

impl Standalone {
    async fn handle(&self, head: &Parts, body: Incoming) -> Result<Response<Bytes>, Problem> {
        let path = head.uri.path().strip_prefix(&self.base_path).unwrap_or_default();
        if HEALTH_PATHS.contains(&path) {
            return Ok(response(StatusCode::OK, JSON, r#"{"status":"UP"}"#));
        }
        self.check_access(&head.headers)?;

        // The page refers to its files by relative paths.
        if path.is_empty() {
            let mut redirect = response(StatusCode::FOUND, TEXT, "");
            redirect.headers_mut().extend(format!("{}/", self.base_path).parse().map(|to| (LOCATION, to)));
            return Ok(redirect);
        }
        let Some(route) = path.strip_prefix(api::PATH) else {
            return file(path).ok_or_else(|| {
                Problem::new(404, format!("not found; the dashboard is at {}/", self.base_path))
            });
        };

        let about = About {
            name: self.name.clone(),
            release: protocol::VERSION,
            read_only: self.is_read_only.then(|| "this dashboard is read-only".to_owned()),
            has_registry: self.remote.has_registry(),
            ..About::default()
        };
        let (body, _permit) =
            read_body(body, api::BODY_BYTES).await.map_err(|(status, why)| Problem::new(status, why))?;
        Ok(response(
            StatusCode::OK,
            JSON,
            api::respond(self.remote.clone(), &about, route, head, &body).await?,
        ))
    }

    fn check_access(&self, headers: &HeaderMap) -> Result<(), Problem> {
        let text = |name: HeaderName| headers.get(name).map(|value| value.to_str().unwrap_or("invalid."));
        let host = text(HOST).unwrap_or_default();
        let is_listed =
            |host: &str| self.hosts.iter().any(|listed| listed.eq_ignore_ascii_case(host_name(host)));

        // Another site can point its own name at this address, but a browser does not send it the password.
        match &self.users {
            Some(users) if users.authenticate(headers).is_none() => {
                return Err(Problem::new(401, "a user name and a password are required"));
            }
            None if !is_own_host(host) && !is_listed(host) => {
                return Err(Problem::new(
                    403,
                    "a host name with dots needs a password, --allow-host or MINIKAFKA_DASHBOARD_HOSTS",
                ));
            }
            _ => {}
        }

        // Behind a proxy, the origin may differ from the host.
        let is_own = |origin: &str| {
            origin.split_once("://").is_some_and(|(_, at)| at.eq_ignore_ascii_case(host) || is_listed(at))
        };
        match text(ORIGIN).is_none_or(is_own) {
            true => Ok(()),
            false => Err(Problem::new(
                403,
                "this is a cross-origin request. Behind a proxy, name the public host with --allow-host",
            )),
        }
    }
}
