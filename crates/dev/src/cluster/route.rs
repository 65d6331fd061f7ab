//! A control API route: its handler on [`Cluster`], and its request and response types.
//!
//! The same types parse a request and describe it in the OpenAPI document, so the two cannot differ.

mod unique_keys;

use std::fmt;
use std::future::Future;
use std::marker::PhantomData;
use std::sync::Arc;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use hyper::Method;
use serde::de::{DeserializeOwned, Error, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize};
use utoipa::openapi::RefOr;
use utoipa::openapi::path::{Parameter, ParameterIn};
use utoipa::openapi::schema::Schema;
use utoipa::{IntoParams, ToSchema};

use self::unique_keys::UniqueKeys;
use super::Cluster;
use crate::problem::{Problem, unknown};

pub(crate) const JSON: &str = "application/json";

/// Schemas by their names.
pub(crate) type Components = Vec<(String, RefOr<Schema>)>;
/// Returns the schema of a type, and adds every schema that it references to the components.
pub(crate) type Describe = fn(&mut Components) -> RefOr<Schema>;
type ResponseFuture = BoxFuture<'static, Result<Bytes, Problem>>;
/// Parses a request and calls its handler. The arguments are the cluster, all parameters encoded as a query, and the body.
type Call = Box<dyn Fn(Arc<Cluster>, &str, &[u8]) -> Result<ResponseFuture, Problem> + Send + Sync>;

/// A route. All its parameters are fields of one struct. Those that `path` names in braces come from the path, and the others from the query.
pub(crate) struct Route {
    pub(crate) method: Method,
    pub(crate) path: &'static str,
    pub(crate) summary: &'static str,
    pub(crate) parameters: fn() -> Vec<Parameter>,
    pub(crate) body: Option<Describe>,
    /// The content type and the schema of the response. Only JSON has a schema.
    pub(crate) response: (&'static str, Option<Describe>),
    pub(crate) call: Call,
}

/// The parameters of a route that has none.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct NoParameters {}

impl IntoParams for NoParameters {
    fn into_params(_: impl Fn() -> Option<ParameterIn>) -> Vec<Parameter> {
        Vec::new()
    }
}

impl Route {
    /// Creates a route without a body.
    pub(crate) fn new<P, A, F>(
        (method, path): (Method, &'static str),
        summary: &'static str,
        handle: fn(Arc<Cluster>, P) -> F,
    ) -> Self
    where
        P: DeserializeOwned + IntoParams + 'static,
        A: Serialize + ToSchema + 'static,
        F: Future<Output = Result<A, Problem>> + Send + 'static,
    {
        let call: Call = Box::new(move |cluster, query, body| {
            reject_body(body)?;
            Ok(respond(Box::pin(handle(cluster, parse_query(query)?))))
        });
        let response = (JSON, Some(describe::<A> as Describe));
        Self { method, path, summary, parameters: parameters::<P>, body: None, response, call }
    }

    /// Creates a route with a JSON body.
    pub(crate) fn with_body<P, B, A, F>(
        (method, path): (Method, &'static str),
        summary: &'static str,
        handle: fn(Arc<Cluster>, P, B) -> F,
    ) -> Self
    where
        P: DeserializeOwned + IntoParams + 'static,
        B: DeserializeOwned + ToSchema + 'static,
        A: Serialize + ToSchema + 'static,
        F: Future<Output = Result<A, Problem>> + Send + 'static,
    {
        let call: Call = Box::new(move |cluster, query, body| {
            Ok(respond(Box::pin(handle(cluster, parse_query(query)?, parse_body(body)?))))
        });
        let response = (JSON, Some(describe::<A> as Describe));
        Self { method, path, summary, parameters: parameters::<P>, body: Some(describe::<B>), response, call }
    }

    /// Returns the parameters in `path`, encoded as a query, or `None` if the path does not match this route.
    pub(crate) fn matches(&self, path: &str) -> Option<String> {
        if path.split('/').count() != self.path.split('/').count() {
            return None;
        }
        let mut query = form_urlencoded::Serializer::new(String::new());
        for (pattern, part) in self.path.split('/').zip(path.split('/')) {
            match pattern.strip_prefix('{').and_then(|rest| rest.split_once('}')) {
                Some((name, suffix)) => {
                    let part = part.strip_suffix(suffix).filter(|part| !part.is_empty())?;
                    query.append_pair(name, &percent_encoding::percent_decode_str(part).decode_utf8().ok()?);
                }
                None if pattern == part => {}
                None => return None,
            }
        }
        Some(query.finish())
    }
}

fn parameters<P: IntoParams>() -> Vec<Parameter> {
    P::into_params(|| Some(ParameterIn::Query))
}

pub(crate) fn describe<T: ToSchema>(components: &mut Components) -> RefOr<Schema> {
    T::schemas(components);
    T::schema()
}

/// Serializes a handler's result. The handler is boxed, so that this function is compiled once per response type
/// rather than once per route.
fn respond<A: Serialize + 'static>(handler: BoxFuture<'static, Result<A, Problem>>) -> ResponseFuture {
    Box::pin(async {
        let mut text =
            serde_json::to_vec(&handler.await?).map_err(|error| Problem::new(500, error.to_string()))?;
        text.push(b'\n');
        Ok(text.into_boxed_slice().into())
    })
}

pub(crate) fn parse_query<P: DeserializeOwned>(query: &str) -> Result<P, Problem> {
    if percent_encoding::percent_decode_str(query).decode_utf8().is_err() {
        return Err(Problem::new(400, "the query is not valid UTF-8"));
    }
    let pairs = serde_urlencoded::Deserializer::new(form_urlencoded::parse(query.as_bytes()));
    serde_path_to_error::deserialize(pairs)
        .map_err(|error| parse_problem(error.path(), &error.inner().to_string()))
}

/// Rejects the body of a request to a route that takes none, because it may be meant to limit what is deleted.
/// An empty JSON value such as `{}` is accepted, since some clients send one with every request.
fn reject_body(body: &[u8]) -> Result<(), Problem> {
    if matches!(body.trim_ascii(), b"" | b"\"\"") || parse_json::<Option<NoParameters>>(body).is_ok() {
        return Ok(());
    }
    Err(Problem::new(400, "this route takes no body"))
}

/// A value takes as little as two bytes in a body, but dozens in memory. This is enough for the most records that a
/// request may have.
const VALUES_MAX: usize = 500_000;

fn parse_body<B: DeserializeOwned>(body: &[u8]) -> Result<B, Problem> {
    if count_values(body) > VALUES_MAX {
        return Err(Problem::new(413, format!("a body may have at most {VALUES_MAX} JSON values")));
    }

    let parsed = parse_json(body)?;
    parse_json::<UniqueKeys>(body)?;
    Ok(parsed)
}

/// An upper bound for the values in a JSON text. Each but the first follows a comma or an opening bracket.
fn count_values(json: &[u8]) -> usize {
    let (mut values, mut is_in_string, mut bytes) = (1, false, json.iter());
    while let Some(byte) = bytes.next() {
        match byte {
            b'"' => is_in_string = !is_in_string,
            b'\\' => _ = bytes.next(),
            b',' | b'[' | b'{' if !is_in_string => values += 1,
            _ => {}
        }
    }
    values
}

/// Parses JSON. An empty body is treated as `{}`.
fn parse_json<B: DeserializeOwned>(body: &[u8]) -> Result<B, Problem> {
    let mut text = serde_json::Deserializer::from_slice(if body.is_empty() { b"{}" } else { body });
    let parsed = serde_path_to_error::deserialize(&mut text);
    let parsed = parsed.map_err(|error| parse_problem(error.path(), &error.inner().to_string()))?;
    text.end().map_err(|error| Problem::new(400, error.to_string()))?;
    Ok(parsed)
}

/// Parses an array of at most `MOST` items. The limit is enforced during parsing, because an empty item takes two bytes in the body but hundreds in memory.
pub(crate) fn at_most<'de, const MOST: usize, T: Deserialize<'de>, D: Deserializer<'de>>(
    deserializer: D,
) -> Result<Vec<T>, D::Error> {
    deserializer.deserialize_seq(AtMost::<MOST, T>(PhantomData))
}

struct AtMost<const MOST: usize, T>(PhantomData<T>);

impl<'de, const MOST: usize, T: Deserialize<'de>> Visitor<'de> for AtMost<MOST, T> {
    type Value = Vec<T>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an array")
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut seq: A) -> Result<Vec<T>, A::Error> {
        let mut items = Vec::new();
        while let Some(item) = seq.next_element()? {
            if items.len() == MOST {
                return Err(A::Error::custom(format!("the array may have at most {MOST} items")));
            }
            items.push(item);
        }
        Ok(items)
    }
}

fn parse_problem(path: &serde_path_to_error::Path, message: &str) -> Problem {
    // Serde provides the unknown name and the valid names only in its message, each in backticks.
    let mut names = message.split('`').skip(1).step_by(2);
    let detail = match message.split('`').next() {
        Some("unknown field ") => unknown(names.next().unwrap_or_default(), "not a valid field", names),
        Some("unknown variant ") => unknown(names.next().unwrap_or_default(), "not a valid value", names),
        _ => message.chars().take(500).collect(),
    };
    let field = path.iter().next().map(|_| path.to_string().chars().take(500).collect());
    Problem { field, ..Problem::new(400, detail) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_are_counted_outside_of_strings() {
        assert_eq!(count_values(br#"{"a":[1,2],"b":"\",[{,"}"#), 5);
    }

    #[derive(Debug, Deserialize)]
    #[serde(deny_unknown_fields)]
    struct Wish {
        leader: Option<i32>,
        then: Option<Box<Wish>>,
    }

    #[test]
    fn parse_error_names_the_field_and_suggests_the_nearest_name() {
        let refused = parse_body::<Wish>(br#"{"then":{"leadr":1}}"#).unwrap_err();
        assert_eq!(refused.to_string(), "then.leadr: leadr is not a valid field; nearest: leader");
        assert_eq!(parse_query::<Wish>("leader=x").unwrap_err().field.as_deref(), Some("leader"));
        assert_eq!(parse_body::<Wish>(b"{} x").unwrap_err().status, 400);
        let wish = parse_body::<Wish>(b"").unwrap();
        assert!(wish.leader.is_none() && wish.then.is_none());
    }

    #[test]
    fn deeply_nested_body_is_rejected() {
        let deep = r#"{"then":"#.repeat(100_000);
        assert!(parse_body::<Wish>(deep.as_bytes()).unwrap_err().detail.contains("recursion limit"));
    }
}
