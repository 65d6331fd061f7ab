//! The REST API, as a pure function from the state and a request to the records that it writes and its
//! response.

mod call;
mod compatibility;
mod deletion;
mod lookup;
mod registration;
mod schemas;
mod settings;
mod subjects;
mod view;

use bytes::Bytes;
use percent_encoding::percent_decode_str;
use serde_json::json;

use self::call::{Call, Reply, Result, reply};
use crate::error::{ApiError, Code};
use crate::json::count_values;
use crate::limits::{BODY_BYTES, BODY_VALUES, Budget};
use crate::record::Record;
use crate::state::State;

/// The content type of all responses.
pub const MEDIA_TYPE: &str = "application/vnd.schemaregistry.v1+json";
/// The release of Confluent's server whose responses the tests compare. Clients choose features by it.
const API_VERSION: &str = "8.3.1";
/// A web page cannot send any of these to another site without that site's consent.
const ACCEPTED_TYPES: [&str; 4] =
    [MEDIA_TYPE, "application/vnd.schemaregistry+json", "application/json", "application/octet-stream"];

/// An HTTP request.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct Request {
    pub(crate) method: String,
    pub(crate) path: String,
    pub(crate) query: String,
    content_type: String,
    pub(crate) body: Bytes,
}

/// An HTTP response, whose content type is [`MEDIA_TYPE`].
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Response {
    /// The status code.
    pub status: u16,
    /// The body.
    pub body: Bytes,
}

/// The response must be sent only once the records are in the topic.
pub(crate) struct Decision {
    pub(crate) records: Vec<Record>,
    pub(crate) response: Response,
}

/// Whether a path belongs to the API, apart from its root.
pub fn has_path(path: &str) -> bool {
    // The rest of /v1 is the control API of `dev`.
    let first = path.split('/').nth(1).filter(|first| !["", "v1"].contains(first));
    path.starts_with("/v1/metadata/")
        || first.is_some() && ROUTES.iter().any(|(_, route, _)| route.split('/').next() == first)
}

type Handler = fn(&Call<'_>) -> Result<Reply>;

/// The method, the path with `*` for each parameter, and the handler.
const ROUTES: &[(&str, &str, Handler)] = &[
    ("GET", "", |_| reply(&json!({}))),
    ("GET", "contexts", |call| reply(&call.page(["."])?)),
    // Current serializers ask for these before they derive a subject from the topic's name.
    ("GET", "associations/resources/*/*", |_| reply(&json!([]))),
    ("GET", "v1/metadata/version", |_| reply(&json!({"version": API_VERSION, "commitId": "minikafka"}))),
    ("GET", "schemas", schemas::search),
    ("GET", "schemas/types", schemas::types),
    ("GET", "schemas/ids/*", schemas::by_id),
    ("GET", "schemas/ids/*/schema", schemas::text),
    ("GET", "schemas/ids/*/subjects", schemas::subjects),
    ("GET", "schemas/ids/*/versions", schemas::versions),
    ("GET", "schemas/guids/*", schemas::by_guid),
    ("GET", "subjects", subjects::list),
    ("POST", "subjects/*", registration::look_up),
    ("DELETE", "subjects/*", deletion::subject),
    ("GET", "subjects/*/versions", subjects::versions),
    ("POST", "subjects/*/versions", registration::register),
    ("GET", "subjects/*/versions/*", subjects::version),
    ("DELETE", "subjects/*/versions/*", deletion::version),
    ("GET", "subjects/*/versions/*/schema", subjects::text),
    ("GET", "subjects/*/versions/*/referencedby", subjects::referenced_by),
    ("POST", "compatibility/subjects/*/versions", registration::test),
    ("POST", "compatibility/subjects/*/versions/*", registration::test),
    ("GET", "config", settings::config),
    ("PUT", "config", settings::set_config),
    ("DELETE", "config", settings::delete_config),
    ("GET", "config/*", settings::config),
    ("PUT", "config/*", settings::set_config),
    ("DELETE", "config/*", settings::delete_config),
    ("GET", "mode", settings::mode),
    ("PUT", "mode", settings::set_mode),
    ("GET", "mode/*", settings::mode),
    ("PUT", "mode/*", settings::set_mode),
    ("DELETE", "mode/*", settings::delete_mode),
];

impl Request {
    /// A request for `target`, which is the path with the query. `content_type` is empty if the request has
    /// none.
    pub fn new(method: &str, target: &str, content_type: &str, body: Bytes) -> Self {
        let (path, query) = target.split_once('?').unwrap_or((target, ""));
        let method = if method == "HEAD" { "GET" } else { method };
        let [method, path, query, content_type] = [method, path, query, content_type].map(str::to_owned);
        Self { method, path, query, content_type, body }
    }

    /// The path with the query, if it only reads.
    pub fn read_target(&self) -> Option<String> {
        (self.method == "GET").then(|| format!("{}?{}", self.path, self.query))
    }

    /// Whether it asks for a schema by its id or GUID, as a deserializer does.
    pub fn reads_schema(&self) -> bool {
        matches!(self.segments()[..], ["schemas", "ids" | "guids", ..])
    }

    /// Whether it registers a schema.
    pub fn registers(&self) -> bool {
        self.method == "POST" && matches!(self.segments()[..], ["subjects", _, "versions"])
    }

    /// This is the only request that is not answered from the topic.
    pub(crate) fn is_cluster_id_request(&self) -> bool {
        self.method == "GET" && self.segments() == ["v1", "metadata", "id"]
    }

    fn segments(&self) -> Vec<&str> {
        self.path.split('/').filter(|segment| !segment.is_empty()).collect()
    }
}

impl Response {
    /// An error that has no code of its own.
    pub fn error(status: u16, message: &str) -> Self {
        Self::with_code(status, status, message)
    }

    pub(crate) fn with_cluster_ids(kafka: &str, registry: &str) -> Self {
        let clusters = json!({"kafka-cluster": kafka, "schema-registry-cluster": registry});
        Self {
            status: 200,
            body: json!({"scope": {"path": [], "clusters": clusters}, "id": ""}).to_string().into(),
        }
    }

    fn with_code(status: u16, code: u16, message: &str) -> Self {
        Self { status, body: json!({"error_code": code, "message": message}).to_string().into() }
    }
}

impl From<ApiError> for Response {
    fn from(ApiError { code, message }: ApiError) -> Self {
        Self::with_code(code.status(), code as u16, &message)
    }
}

pub(crate) fn decide(state: &State, request: &Request, budget: &Budget) -> Decision {
    match handle(state, request, budget) {
        Ok(Reply { records, body }) => {
            Decision { records, response: Response { status: 200, body: body.into() } }
        }
        Err(error) => Decision { records: Vec::new(), response: error.into() },
    }
}

fn handle(state: &State, request: &Request, budget: &Budget) -> Result<Reply> {
    let (handler, segments) = route(request)?;
    check_body(request)?;

    state.check_supported().map_err(|why| Code::Store.because(why))?;

    let decode = |segment: &&str| percent_decode_str(segment).decode_utf8().map(String::from);
    let parameters = segments.iter().map(decode).collect::<std::result::Result<_, _>>();
    let parameters = parameters.map_err(|_| Code::BadRequest.because("The path is not valid UTF-8"))?;
    let query = form_urlencoded::parse(request.query.as_bytes()).into_owned().collect();
    handler(&Call { state, parameters, query, is_get: request.method == "GET", body: &request.body, budget })
}

/// The handler, and the segments of the path that are its parameters.
fn route(request: &Request) -> Result<(Handler, Vec<&str>)> {
    let segments = request.segments();
    let parts = |pattern: &'static str| pattern.split_terminator('/');
    let fits = |pattern| {
        parts(pattern).count() == segments.len()
            && parts(pattern).zip(&segments).all(|(part, segment)| part == "*" || part == *segment)
    };

    let candidates: Vec<_> = ROUTES.iter().filter(|(_, pattern, _)| fits(pattern)).collect();
    match candidates.iter().find(|(method, ..)| *method == request.method) {
        Some((_, pattern, handler)) => {
            let parameters = parts(pattern).zip(&segments).filter(|(part, _)| *part == "*");
            Ok((*handler, parameters.map(|(_, segment)| *segment).collect()))
        }
        None if candidates.is_empty() => Err(Code::UnknownPath.because(
            "This path does not exist. Contexts, data contracts, encryption and exporters are not supported",
        )),
        None => {
            let methods: Vec<_> = candidates.iter().map(|(method, ..)| *method).collect();
            Err(Code::MethodNotAllowed.because(format!("This path only supports {}", methods.join(", "))))
        }
    }
}

fn check_body(request: &Request) -> Result<()> {
    if request.body.len() > BODY_BYTES {
        return Err(Code::BodyTooLarge.because(format!("The body is larger than {BODY_BYTES} bytes")));
    }

    if count_values(&request.body) > BODY_VALUES {
        return Err(Code::BodyTooLarge.because(format!("The body has more than {BODY_VALUES} JSON values")));
    }

    let media_type = request.content_type.split(';').next().unwrap_or_default().trim();
    let has_body = matches!(&*request.method, "POST" | "PUT");
    if has_body && !ACCEPTED_TYPES.iter().any(|accepted| accepted.eq_ignore_ascii_case(media_type)) {
        return Err(Code::UnsupportedMediaType.because(format!("Send the header Content-Type: {MEDIA_TYPE}")));
    }
    Ok(())
}
