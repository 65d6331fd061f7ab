//! Retrieves OAUTHBEARER tokens from a file, or from a token endpoint with the client credentials grant (RFC
//! 6749, section 4.4) or the JWT bearer grant (RFC 7523).
//!
//! A token is fetched on demand and shared by all connections for most of its lifetime. If the refresh fails,
//! the old token is used until it expires.
//!
//! Invariant: tokens are fetched in a separate task, so a cancelled connection attempt loses neither the old
//! token nor the new one.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use parking_lot::Mutex;
use security::jaas::JaasEntry;
use security::sasl::client::{ClientLogin, parse_token_response, token_end_ms};
use tokio::sync::watch;
use tokio::time::Instant;

use super::assertion::{AssertionSource, read_text};
use super::backoff::Backoff;
use crate::http::Endpoint;
use crate::tls::{Lookup, TlsSettings};
use crate::wall_ms;

/// The property with the URL of the token endpoint.
const URL: &str = "sasl.oauthbearer.token.endpoint.url";
/// The property that enables URL encoding of the client id and secret (RFC 6749, section 2.3.1).
const URLENCODE: &str = "sasl.oauthbearer.header.urlencode";
const JWT_BEARER: &str = "urn:ietf:params:oauth:grant-type:jwt-bearer";
/// The request timeout if none is configured.
const DEFAULT_REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
/// How long authentication waits for a new token while the old one is still valid. This is short because
/// heartbeats and votes may be waiting for the connection.
const REFRESH_TIMEOUT: Duration = Duration::from_millis(300);

/// A source of OAUTHBEARER tokens. Its `Debug` output contains no secrets.
pub struct TokenIssuer {
    cache: Arc<TokenCache>,
    /// The SASL extensions, from the login module's `extension_*` options.
    extensions: Vec<(String, String)>,
}

/// The state that authenticating connections share with the task that fetches tokens.
struct TokenCache {
    source: Source,
    renewal: Renewal,
    current: Mutex<Option<Token>>,
    /// The result of the most recent fetch task. The channel stays open while that task is running.
    newest: Mutex<Option<PendingToken>>,
}

/// A token that is being fetched.
type PendingToken = watch::Receiver<Option<Result<Token, String>>>;

enum Source {
    File(String),
    Server { endpoint: Endpoint, grant: Grant, scope: Option<String>, backoff: Backoff },
}

/// The OAuth grant with which this client authenticates to the token endpoint.
enum Grant {
    ClientCredentials { authorization: String },
    JwtBearer(Arc<AssertionSource>),
}

#[derive(Clone)]
struct Token {
    text: String,
    /// When the token is due for a refresh.
    renewed_ms: i64,
    ends_ms: i64,
}

impl fmt::Debug for TokenIssuer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.cache.source {
            Source::File(path) => write!(f, "tokens in {path}"),
            Source::Server { endpoint, .. } => write!(f, "tokens of {endpoint:?}"),
        }
    }
}

/// The settings that determine when a token is refreshed.
#[derive(Clone, Copy, Debug)]
struct Renewal {
    /// `sasl.login.refresh.window.factor`: the fraction of the lifetime after which a token is refreshed.
    factor: f64,
    /// `sasl.login.refresh.min.period.seconds`: the minimum time before a refresh.
    least_ms: i64,
    /// `sasl.login.refresh.buffer.seconds`: the minimum time between the refresh and the expiry.
    buffer_ms: i64,
}

impl Renewal {
    /// Returns when to refresh a token that was fetched at `now_ms`. If its lifetime is too short to satisfy
    /// both minimums, they are ignored.
    fn of(self, now_ms: i64, ends_ms: i64) -> i64 {
        let usual = now_ms + (ends_ms.saturating_sub(now_ms) as f64 * self.factor) as i64;
        let (earliest, latest) = (now_ms + self.least_ms, ends_ms.saturating_sub(self.buffer_ms));
        if earliest > latest { usual } else { usual.clamp(earliest, latest) }
    }
}

fn number<T: std::str::FromStr>(get: Lookup<'_>, key: &str, default: T) -> Result<T, String> {
    let text = get(key).filter(|text| !text.trim().is_empty());
    text.map_or(Ok(default), |text| text.trim().parse().map_err(|_| format!("{key}: {text} is not a number")))
}

fn millis(get: Lookup<'_>, key: &str, default: u64) -> Result<Duration, String> {
    number(get, key, default).map(Duration::from_millis)
}

impl TokenIssuer {
    /// Reads the `sasl.oauthbearer.*` and `sasl.login.*` properties. The login module's `clientId`,
    /// `clientSecret` and `scope` options are fallbacks for the matching properties, and its `ssl.*` options
    /// configure TLS. Returns `None` if no URL is set.
    ///
    /// # Errors
    ///
    /// A property is missing or invalid. The message contains no secret.
    pub fn read(entry: &JaasEntry, get: Lookup<'_>) -> Result<Option<Self>, String> {
        let set = |key: &str| get(key).map(|text| text.trim().to_owned()).filter(|text| !text.is_empty());
        let Some(url) = set(URL) else { return Ok(None) };

        let extensions = entry
            .options
            .iter()
            .filter_map(|(name, value)| Some((name.strip_prefix("extension_")?.to_owned(), value.clone())));
        let renewal = Renewal {
            factor: number(get, "sasl.login.refresh.window.factor", 0.8)?,
            least_ms: 1000 * number::<i64>(get, "sasl.login.refresh.min.period.seconds", 60)?,
            buffer_ms: 1000 * number::<i64>(get, "sasl.login.refresh.buffer.seconds", 300)?,
        };
        let source = match url.strip_prefix("file:") {
            Some(path) => Source::File(format!("/{}", path.trim_start_matches('/'))),
            None => Self::server(&url, entry, get)?,
        };

        let cache = TokenCache { source, renewal, current: Mutex::default(), newest: Mutex::default() };
        Ok(Some(Self { cache: Arc::new(cache), extensions: extensions.collect() }))
    }

    fn server(url: &str, entry: &JaasEntry, get: Lookup<'_>) -> Result<Source, String> {
        let either = |key: &str, option: &str| {
            let text = get(key).or_else(|| entry.option(option).map(str::to_owned));
            text.map(|text| text.trim().to_owned()).filter(|text| !text.is_empty())
        };
        let needed = |key: &str, option: &str| {
            either(key, option)
                .ok_or_else(|| format!("{URL} needs {key}, or the option {option} of the login module"))
        };

        let grant = if let Some(assertions) = AssertionSource::read(get)? {
            Grant::JwtBearer(Arc::new(assertions))
        } else {
            let id = needed("sasl.oauthbearer.client.credentials.client.id", "clientId")?;
            let secret = needed("sasl.oauthbearer.client.credentials.client.secret", "clientSecret")?;
            let login = match get(URLENCODE).unwrap_or_default().trim().to_lowercase().as_str() {
                "true" => format!("{}:{}", encoded(&id), encoded(&secret)),
                "false" | "" => format!("{id}:{secret}"),
                other => return Err(format!("{URLENCODE}: {other} is neither true nor false")),
            };
            Grant::ClientCredentials { authorization: format!("Basic {}", STANDARD.encode(login)) }
        };

        let tls = TlsSettings::read(&|key| entry.option(key).map(str::to_owned))?;
        let timeout =
            millis(get, "sasl.login.connect.timeout.ms", 0)? + millis(get, "sasl.login.read.timeout.ms", 0)?;
        let timeout = if timeout.is_zero() { DEFAULT_REQUEST_TIMEOUT } else { timeout };
        Ok(Source::Server {
            endpoint: Endpoint::new(url, &tls, timeout).map_err(|error| format!("{URL}: {error}"))?,
            grant,
            scope: either("sasl.oauthbearer.scope", "scope"),
            backoff: Backoff::new(
                millis(get, "sasl.login.retry.backoff.ms", 100)?,
                millis(get, "sasl.login.retry.backoff.max.ms", 10_000)?,
            ),
        })
    }

    /// Returns SASL credentials with a valid token, fetching one if necessary. Concurrent callers share a
    /// single token request.
    ///
    /// # Errors
    ///
    /// No valid token is cached, and fetching one failed.
    pub(super) async fn login(&self) -> Result<ClientLogin, String> {
        let token = match self.cache.valid() {
            Some(token) if wall_ms() < token.renewed_ms => token,
            Some(old) => {
                match tokio::time::timeout(REFRESH_TIMEOUT, wait_for_token(self.cache.start_refresh())).await
                {
                    Ok(Ok(new)) => new,
                    Ok(Err(_)) | Err(_) => old,
                }
            }
            None => wait_for_token(self.cache.start_refresh()).await?,
        };
        Ok(ClientLogin::with_token(token.text, self.extensions.clone()))
    }
}

async fn wait_for_token(mut coming: PendingToken) -> Result<Token, String> {
    // If the task was cancelled, the value stays `None`.
    let _ = coming.changed().await;
    let fetched = coming.borrow().clone();
    fetched.unwrap_or_else(|| Err("the token request was cancelled".to_owned()))
}

impl TokenCache {
    /// Returns the cached token, unless it has expired.
    fn valid(&self) -> Option<Token> {
        self.current.lock().clone().filter(|token| token.ends_ms > wall_ms())
    }

    /// Starts a task that fetches a token, unless such a task is already running.
    fn start_refresh(self: &Arc<Self>) -> PendingToken {
        let mut newest = self.newest.lock();
        if let Some(running) = newest.as_ref().filter(|coming| coming.has_changed().is_ok()) {
            return running.clone();
        }

        let (sender, coming) = watch::channel(None);
        *newest = Some(coming.clone());
        let cache = self.clone();
        tokio::spawn(async move {
            let fetched = cache.renew().await;
            sender.send_replace(Some(fetched));
        });
        coming
    }

    /// Fetches a token, and caches it.
    async fn renew(&self) -> Result<Token, String> {
        let begun = Instant::now();
        let fetched = self.fetch().await;
        match &fetched {
            Ok(token) => *self.current.lock() = Some(token.clone()),
            Err(error) if self.valid().is_some() => {
                tracing::warn!("Cannot refresh the token, so the previous one stays in use: {error}")
            }
            // The connections that waited for the token may have timed out, so they would not log this error.
            Err(error) if begun.elapsed() > REFRESH_TIMEOUT => {
                tracing::warn!("Cannot authenticate: {error}")
            }
            Err(_) => {}
        }
        fetched
    }

    async fn fetch(&self) -> Result<Token, String> {
        let (text, lifetime_ms) = match &self.source {
            Source::File(path) => {
                let path = path.clone();
                (blocking(move || read_text(&path)).await.map_err(|error| format!("{URL}: {error}"))?, None)
            }
            Source::Server { .. } => self.request_token().await?,
        };

        let now_ms = wall_ms();
        let ends_ms = token_end_ms(&text).or_else(|| Some(now_ms.saturating_add(lifetime_ms?)));
        // A token without a known expiry is used only once.
        let ends_ms = ends_ms.unwrap_or(now_ms);
        Ok(Token { text, renewed_ms: self.renewal.of(now_ms, ends_ms), ends_ms })
    }

    /// Requests a token, retrying retriable errors until the total time would reach
    /// `sasl.login.retry.backoff.max.ms`. Returns the token, and its lifetime in milliseconds if the response
    /// has one.
    async fn request_token(&self) -> Result<(String, Option<i64>), String> {
        let Source::Server { endpoint, grant, scope, backoff } = &self.source else {
            return Err("no token endpoint is configured".to_owned());
        };

        let (authorization, mut form) = match grant {
            Grant::ClientCredentials { authorization } => {
                (Some(authorization.as_str()), "grant_type=client_credentials".to_owned())
            }
            Grant::JwtBearer(source) => {
                let source = source.clone();
                let assertion = blocking(move || source.create())
                    .await
                    .map_err(|error| format!("cannot create an assertion: {error}"))?;
                (None, format!("grant_type={}&assertion={}", encoded(JWT_BEARER), encoded(&assertion)))
            }
        };
        form.extend(scope.iter().map(|scope| format!("&scope={}", encoded(scope))));

        let begun = Instant::now();
        let mut backoff = backoff.clone();
        let response = loop {
            match endpoint.post(authorization, &form).await {
                Ok(response) => break response,
                Err(error) => {
                    let pause = backoff.pause_without_jitter();
                    if !error.is_retriable || begun.elapsed() + pause >= backoff.max() {
                        return Err(format!("cannot get a token: {error}"));
                    }
                    tokio::time::sleep(pause).await;
                }
            }
        };

        parse_token_response(&response)
            .ok_or_else(|| format!("the response from {endpoint:?} has no access_token or id_token"))
    }
}

async fn blocking(work: impl FnOnce() -> Result<String, String> + Send + 'static) -> Result<String, String> {
    tokio::task::spawn_blocking(work).await.map_err(|error| error.to_string())?
}

/// Encodes `text` as `application/x-www-form-urlencoded`.
fn encoded(text: &str) -> String {
    let one = |byte: u8| match byte {
        b' ' => "+".to_owned(),
        b'a'..=b'z' | b'A'..=b'Z' | b'0'..=b'9' | b'.' | b'-' | b'*' | b'_' => char::from(byte).to_string(),
        _ => format!("%{byte:02X}"),
    };
    text.bytes().map(one).collect()
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio::net::TcpListener;
    use tokio::time::timeout;

    use super::*;

    #[test]
    fn tokens_are_renewed_before_they_expire() {
        let renewal = Renewal { factor: 0.8, least_ms: 60_000, buffer_ms: 300_000 };
        assert_eq!(renewal.of(1000, 3_601_000), 2_881_000);
        assert_eq!(renewal.of(0, 600_000), 300_000, "the buffer counts");
        assert_eq!(renewal.of(0, 10_000), 8_000, "there is no room for the limits");
    }

    fn issuer(url: &str, options: &str) -> Result<Option<TokenIssuer>, String> {
        let entry = security::jaas::parse_entry(&format!("a.B required {options};")).unwrap();
        let keys = BTreeMap::from([(URL, url.to_owned())]);
        TokenIssuer::read(&entry, &|key| keys.get(key).cloned())
    }

    #[test]
    fn token_endpoint_requires_a_client_id_and_secret() {
        let url = "http://127.0.0.1:1/token";
        assert!(issuer("", "").unwrap().is_none());
        assert!(issuer(url, "clientId=a").unwrap_err().contains("clientSecret"));
        let good = issuer(url, "clientId=a clientSecret=swordfish scope=\"a b&c\"").unwrap().unwrap();
        assert!(!format!("{good:?}").contains("swordfish"));
        let Source::Server { scope: Some(scope), .. } = &good.cache.source else { panic!("no server") };
        assert_eq!(encoded(scope), "a+b%26c");
    }

    #[test]
    fn client_id_and_secret_are_url_encoded_if_configured() {
        let entry =
            security::jaas::parse_entry(r#"a.B required clientId="id:1" clientSecret="a+b é";"#).unwrap();
        let login = |expected: &str| {
            let source = TokenIssuer::server("http://127.0.0.1:1", &entry, &|key| {
                (key == URLENCODE).then(|| expected.to_owned())
            });
            let Source::Server { grant: Grant::ClientCredentials { authorization }, .. } = source? else {
                panic!("no server")
            };
            Ok::<_, String>(String::from_utf8(STANDARD.decode(&authorization[6..]).unwrap()).unwrap())
        };
        assert_eq!(login("True ").unwrap(), "id%3A1:a%2Bb+%C3%A9");
        assert_eq!(login("false").unwrap(), "id:1:a+b é");
        assert!(login("yes").unwrap_err().starts_with(URLENCODE));
    }

    #[tokio::test]
    async fn token_can_be_read_from_a_file() {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(file.path(), "a.b.c\n").unwrap();
        let issuer = issuer(&format!("file://{}", file.path().display()), "").unwrap().unwrap();
        let login = issuer.login().await.unwrap();
        assert_eq!(login.begin("", 0).1, b"n,,\x01auth=Bearer a.b.c\x01\x01");
        std::fs::remove_file(file.path()).unwrap();
        assert!(issuer.login().await.is_err(), "a token without an end is used once");
    }

    /// An issuer whose server takes connections, and answers only if the test does.
    async fn silent() -> (TokenIssuer, TcpListener) {
        let server = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}/token", server.local_addr().unwrap());
        (issuer(&url, "clientId=a clientSecret=b").unwrap().unwrap(), server)
    }

    #[tokio::test]
    async fn cached_token_is_used_while_the_token_endpoint_hangs() {
        let (issuer, _server) = silent().await;
        *issuer.cache.current.lock() =
            Some(Token { text: "old".to_owned(), renewed_ms: 0, ends_ms: i64::MAX });
        assert!(timeout(Duration::ZERO, issuer.login()).await.is_err(), "a connection gives up");
        let login = timeout(DEFAULT_REQUEST_TIMEOUT / 2, issuer.login()).await.unwrap().unwrap();
        assert_eq!(login.begin("", 0).1, b"n,,\x01auth=Bearer old\x01\x01");
    }

    /// The token arrives after the login that requested it has timed out.
    #[tokio::test]
    async fn token_that_arrives_too_late_is_used_for_the_next_connection() {
        let (issuer, server) = silent().await;
        assert!(timeout(Duration::ZERO, issuer.login()).await.is_err(), "a connection gives up");
        let (mut socket, _) = server.accept().await.unwrap();
        assert!(socket.read(&mut [0; 4096]).await.unwrap() > 0);
        let body = r#"{"access_token": "late", "expires_in": 3600}"#;
        let response = format!("HTTP/1.1 200 OK\r\nContent-Length: {}\r\n\r\n{body}", body.len());
        socket.write_all(response.as_bytes()).await.unwrap();
        assert_eq!(issuer.login().await.unwrap().begin("", 0).1, b"n,,\x01auth=Bearer late\x01\x01");
    }
}
