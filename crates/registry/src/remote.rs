//! The connection to any Schema Registry over HTTP, with the properties of Confluent's clients.
//!
//! A request goes to the instance that responded last, and then to the others. If none has served it and one
//! was busy, it is repeated after a backoff. An instance that has not responded yet does not delay that.

use std::collections::BTreeSet;
use std::hash::{BuildHasher, RandomState};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use futures_util::future::BoxFuture;
use futures_util::stream::FuturesUnordered;
use futures_util::{FutureExt, StreamExt};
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
/// After this time without a response, a read also goes to the next instance.
const FAILOVER_DELAY: Duration = Duration::from_secs(1);
/// The statuses after which Confluent's clients try again.
const RETRIABLE: [u16; 6] = [408, 429, 500, 502, 503, 504];
/// The properties with which Confluent Cloud maps a token to a registry and to permissions, and their headers.
const BEARER_HEADERS: [(&str, &str); 2] = [
    ("bearer.auth.logical.cluster", "target-sr-cluster"),
    ("bearer.auth.identity.pool.id", "Confluent-Identity-Pool-Id"),
];

/// The instances of a registry.
pub struct Remote {
    instances: Vec<Instance>,
    /// The index of the instance that responded last.
    preferred: AtomicUsize,
    headers: Vec<(&'static str, String)>,
    retries: Retries,
    busy_status: Mutex<Option<u16>>,
}

/// The exchanges of one request that are under way. They outlast a retry, so that a slow instance can still serve it.
#[derive(Default)]
struct Pending<'a> {
    exchanges: FuturesUnordered<BoxFuture<'a, (usize, Result<Response, String>)>>,
    instances: BTreeSet<usize>,
}

struct Retries {
    max: u32,
    first_wait: Duration,
    max_wait: Duration,
}

impl Retries {
    fn read(get: Lookup<'_>) -> Result<Self, String> {
        let number = |key: &str, default: u32| match get(key) {
            Some(text) => text.trim().parse().map_err(|_| format!("{key}={text} is not a number from 0 up")),
            None => Ok(default),
        };
        Ok(Self {
            max: number("max.retries", 3)?,
            first_wait: Duration::from_millis(number("retries.wait.ms", 1_000)?.into()),
            max_wait: Duration::from_millis(number("retries.max.wait.ms", 20_000)?.into()),
        })
    }

    /// A random part of the exponential backoff, so that clients that were rejected together do not return together.
    fn wait(&self, retry: u32) -> Duration {
        let longest = self.first_wait.saturating_mul(2_u32.saturating_pow(retry)).min(self.max_wait);
        let permille = RandomState::new().hash_one(retry) % 1000;
        longest * permille as u32 / 1000
    }
}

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
        let headers = BEARER_HEADERS.into_iter().filter_map(|(key, header)| {
            Some((header, get(key)?.trim().to_owned())).filter(|(_, value)| !value.is_empty())
        });

        Ok(Self {
            instances: instances.collect::<Result<_, String>>()?,
            preferred: AtomicUsize::new(0),
            headers: headers.collect(),
            retries: Retries::read(&get)?,
            busy_status: Mutex::default(),
        })
    }

    /// Uses these certificates for the next requests.
    ///
    /// # Errors
    ///
    /// A store cannot be read.
    pub fn renew(&self, tls: &TlsSettings) -> Result<(), String> {
        for instance in &self.instances {
            let renewed = Endpoint::new(&instance.url, tls, TIMEOUT)?;
            *instance.endpoint.lock() = renewed;
        }
        Ok(())
    }

    /// Whether any request carries credentials in its headers.
    pub fn has_login(&self) -> bool {
        self.instances.iter().any(|instance| instance.authorization.is_some())
    }

    async fn send_with_retries(&self, request: Request) -> Result<Response, String> {
        let mut pending = Pending::default();
        let mut retry = 0;
        loop {
            let may_retry = retry < self.retries.max;
            let outcome = self.send_to_any(&request, &mut pending, may_retry).await;

            let status = outcome.as_ref().ok().map(|response| response.status);
            let busy_status = status.filter(|status| RETRIABLE.contains(status));
            *self.busy_status.lock() = busy_status;
            if busy_status.is_none() || !may_retry {
                return outcome;
            }

            tokio::time::sleep(self.retries.wait(retry)).await;
            retry += 1;
        }
    }

    async fn send_to_any<'a>(
        &'a self,
        request: &'a Request,
        pending: &mut Pending<'a>,
        may_retry: bool,
    ) -> Result<Response, String> {
        let first = self.preferred.load(Ordering::Relaxed);
        let in_order = (first..self.instances.len()).chain(0..first);
        let mut unasked =
            Vec::from_iter(in_order.filter(|index| !pending.instances.contains(index))).into_iter();
        let mut failure = Err(UNREACHABLE.to_owned());

        loop {
            match unasked.next() {
                Some(index) => {
                    let exchange =
                        async move { (index, self.send_to(&self.instances[index], request).await) };
                    pending.exchanges.push(exchange.boxed());
                    pending.instances.insert(index);
                }
                None if may_retry && failure.is_ok() => return failure,
                None => {}
            }

            // A write is never under way at two instances.
            let patience = if request.method == "GET" { FAILOVER_DELAY } else { TIMEOUT * 2 };
            let Ok(finished) = tokio::time::timeout(patience, pending.exchanges.next()).await else {
                continue;
            };
            let Some((index, outcome)) = finished else { return failure };
            pending.instances.remove(&index);

            if outcome.as_ref().is_ok_and(|response| !RETRIABLE.contains(&response.status)) {
                self.preferred.store(index, Ordering::Relaxed);
                return outcome;
            }
            // The response of a busy instance is kept, because it is worth a retry.
            failure = failure.or(outcome);
        }
    }

    async fn send_to(&self, instance: &Instance, request: &Request) -> Result<Response, String> {
        let Request { method, path, query, body, .. } = request;
        let target = if query.is_empty() { path.clone() } else { format!("{path}?{query}") };
        let mut head = hyper::Request::builder()
            .method(&**method)
            .uri(target)
            .header(ACCEPT, MEDIA_TYPE)
            .header(CONTENT_TYPE, MEDIA_TYPE);
        if let Some(authorization) = &instance.authorization {
            head = head.header(AUTHORIZATION, authorization);
        }
        for (name, value) in &self.headers {
            head = head.header(*name, value);
        }

        let request = head.body(body.clone()).map_err(|error| error.to_string())?;
        let endpoint = instance.endpoint.lock().clone();
        let response = endpoint.call(request, RESPONSE_BYTES).await;
        let response = response.map_err(|error| format!("{UNREACHABLE}: {error}"))?;
        Ok(Response { status: response.status().as_u16(), body: response.into_body() })
    }
}

impl Transport for Remote {
    fn send(&self, request: Request) -> BoxFuture<'_, Result<Response, String>> {
        self.send_with_retries(request).boxed()
    }

    fn busy_status(&self) -> Option<u16> {
        *self.busy_status.lock()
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
