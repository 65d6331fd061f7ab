//! The connection to any Schema Registry over HTTP, with the properties of Confluent's clients.

use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use hyper::header::{ACCEPT, AUTHORIZATION, CONTENT_TYPE};
use net::http::Endpoint;
use net::tls::{Lookup, TlsSettings};
use parking_lot::Mutex;
use percent_encoding::percent_decode_str;

use crate::api::{MEDIA_TYPE, Request, Response};
use crate::schemas::{Transport, UNREACHABLE};

const URL: &str = "schema.registry.url";
const DEFAULT_URL: &str = "http://localhost:8081";
/// Longer than a registry waits for Kafka, so that its own error arrives.
const TIMEOUT: Duration = Duration::from_secs(15);
const RESPONSE_BYTES: usize = 8 * 1024 * 1024;

/// The instances of a registry.
pub struct Remote(Vec<Instance>);

struct Instance {
    url: String,
    /// It is replaced when the certificates are renewed.
    endpoint: Mutex<Endpoint>,
    /// The `Authorization` header.
    authorization: Option<String>,
}

impl Remote {
    /// Reads `schema.registry.url` and the properties for the login and for TLS. It does not connect yet.
    ///
    /// # Errors
    ///
    /// A property is invalid or not supported, or a store cannot be read.
    pub fn new(properties: Lookup<'_>) -> Result<Self, String> {
        let get = |key: &str| properties(&format!("schema.registry.{key}")).or_else(|| properties(key));
        let tls = TlsSettings::read(&get)?;

        let urls = properties(URL).unwrap_or_else(|| DEFAULT_URL.to_owned());
        let instances = urls.split(',').map(|url| {
            let (url, user_info) = without_user_info(url.trim());
            let endpoint = Endpoint::new(&url, &tls, TIMEOUT).map_err(|why| format!("{URL}: {why}"))?;
            Ok(Instance {
                url,
                endpoint: Mutex::new(endpoint),
                authorization: authorization(&get, user_info)?,
            })
        });
        instances.collect::<Result<_, _>>().map(Self)
    }

    /// Uses these certificates for the next requests.
    ///
    /// # Errors
    ///
    /// A store cannot be read.
    pub fn renew(&self, tls: &TlsSettings) -> Result<(), String> {
        for instance in &self.0 {
            let renewed = Endpoint::new(&instance.url, tls, TIMEOUT)?;
            *instance.endpoint.lock() = renewed;
        }
        Ok(())
    }

    /// Whether any request carries credentials in its headers.
    pub fn has_login(&self) -> bool {
        self.0.iter().any(|instance| instance.authorization.is_some())
    }

    async fn send_to_any(
        &self,
        Request { method, path, query, body, .. }: Request,
    ) -> Result<Response, String> {
        let target = if query.is_empty() { path } else { format!("{path}?{query}") };
        let mut failure = String::new();
        for Instance { endpoint, authorization, .. } in &self.0 {
            let endpoint = endpoint.lock().clone();
            let mut request = hyper::Request::builder()
                .method(&*method)
                .uri(&target)
                .header(ACCEPT, MEDIA_TYPE)
                .header(CONTENT_TYPE, MEDIA_TYPE);
            if let Some(authorization) = authorization {
                request = request.header(AUTHORIZATION, authorization);
            }

            match endpoint
                .call(request.body(body.clone()).map_err(|error| error.to_string())?, RESPONSE_BYTES)
                .await
            {
                Ok(response) => {
                    return Ok(Response { status: response.status().as_u16(), body: response.into_body() });
                }
                Err(error) => failure = format!("{UNREACHABLE}: {error}"),
            }
        }
        Err(failure)
    }
}

impl Transport for Remote {
    fn send(&self, request: Request) -> BoxFuture<'_, Result<Response, String>> {
        self.send_to_any(request).boxed()
    }
}

/// Splits off `user:password`, so that no message shows it.
fn without_user_info(url: &str) -> (String, Option<String>) {
    let (scheme, rest) = url.split_at(url.find("://").map_or(0, |at| at + 3));
    match rest.rsplit_once('@') {
        Some((user_info, rest)) => {
            (format!("{scheme}{rest}"), Some(percent_decode_str(user_info).decode_utf8_lossy().into()))
        }
        None => (url.to_owned(), None),
    }
}

fn authorization(get: Lookup<'_>, in_url: Option<String>) -> Result<Option<String>, String> {
    let get = |key: &str| get(key).map(|value| value.trim().to_owned()).filter(|value| !value.is_empty());
    if let Some(source) = get("bearer.auth.credentials.source").filter(|source| source != "STATIC_TOKEN") {
        return Err(format!("bearer.auth.credentials.source={source} is not supported. Use STATIC_TOKEN"));
    }
    if let Some(token) = get("bearer.auth.token") {
        return Ok(Some(format!("Bearer {token}")));
    }

    let of_sasl = || {
        let login = security::jaas::parse_entry(&get("sasl.jaas.config")?).ok()?;
        Some(format!("{}:{}", login.option("username")?, login.option("password")?))
    };
    let user_info = match get("basic.auth.credentials.source").as_deref() {
        None => in_url.or_else(|| get("basic.auth.user.info")),
        Some("URL") => in_url,
        Some("USER_INFO") => Some(get("basic.auth.user.info").ok_or("USER_INFO needs basic.auth.user.info")?),
        Some("SASL_INHERIT") => {
            Some(of_sasl().ok_or("SASL_INHERIT needs sasl.jaas.config with a username and a password")?)
        }
        Some(other) => {
            return Err(format!(
                "basic.auth.credentials.source={other} is not URL, USER_INFO or SASL_INHERIT"
            ));
        }
    };
    Ok(user_info.map(|user_info| format!("Basic {}", STANDARD.encode(user_info))))
}
