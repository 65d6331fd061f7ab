//! The site of `minikafka schema-registry`.

use bytes::Bytes;
use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use hyper::StatusCode;
use hyper::body::Incoming;
use hyper::header::{CONTENT_TYPE, HeaderValue, WWW_AUTHENTICATE, X_CONTENT_TYPE_OPTIONS};
use hyper::http::request::Parts;

use crate::access::Access;
use crate::api::{MEDIA_TYPE, Request, Response};
use crate::http::{RequestHandler, discard, read_body};
use crate::limits::BODY_BYTES;
use crate::schemas::Transport;
use crate::service::Registry;

/// A registry with its rules of access.
pub struct Server {
    /// The registry.
    pub registry: Registry,
    pub(crate) access: Access,
}

impl RequestHandler for Server {
    fn respond(&self, request: hyper::Request<Incoming>) -> BoxFuture<'_, hyper::Response<Bytes>> {
        let respond = async {
            let (head, body) = request.into_parts();
            let Response { status, body } = self.handle(&head, body).await;

            let mut headers = self.access.cors(&head);
            headers.insert(CONTENT_TYPE, HeaderValue::from_static(MEDIA_TYPE));
            headers.insert(X_CONTENT_TYPE_OPTIONS, HeaderValue::from_static("nosniff"));
            headers.extend((status == 401).then(|| (WWW_AUTHENTICATE, self.access.challenge.clone())));

            let mut response = hyper::Response::new(body);
            *response.status_mut() =
                StatusCode::from_u16(status).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
            *response.headers_mut() = headers;
            response
        };
        respond.boxed()
    }
}

/// For the server's own process, which needs no login.
impl Transport for Server {
    fn send(&self, request: Request) -> BoxFuture<'_, Result<Response, String>> {
        self.registry.respond(request).map(Ok).boxed()
    }
}

impl Server {
    async fn handle(&self, head: &Parts, body: Incoming) -> Response {
        if let Some(response) = self.access.intercept(head) {
            discard(body);
            return response;
        }
        let (body, _permit) = match read_body(body, BODY_BYTES).await {
            Ok(read) => read,
            Err((status, message)) => return Response::error(status, &message),
        };

        let target = head.uri.path_and_query().map_or("/", |target| target.as_str());
        let content_type =
            head.headers.get(CONTENT_TYPE).and_then(|value| value.to_str().ok()).unwrap_or_default();
        self.registry.respond(Request::new(head.method.as_str(), target, content_type, body)).await
    }
}
