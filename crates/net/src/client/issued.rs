//! Caches the OAUTHBEARER tokens of a token endpoint, of a file, or of the application's callback.
//!
//! A token is fetched on demand and shared by all connections for most of its lifetime. If the refresh fails,
//! the old token is used until it expires.
//!
//! Invariant: tokens are fetched in a separate task, so a cancelled connection attempt loses neither the old
//! token nor the new one.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use parking_lot::Mutex;
use security::jaas::JaasEntry;
use security::sasl::client::ClientLogin;
use tokio::sync::watch;
use tokio::time::Instant;

#[cfg(feature = "oauth")]
use super::endpoint::TokenUrl;
use super::token_settings::{DEFAULT_REQUEST_TIMEOUT, URL, number};
use crate::{Lookup, wall_ms};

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
    #[cfg(feature = "oauth")]
    Url(TokenUrl),
    Callback(TokenCallback),
}

/// The application's function that returns a token, or the reason why it cannot.
pub type TokenCallback = Arc<dyn Fn() -> BoxFuture<'static, Result<SuppliedToken, String>> + Send + Sync>;

/// The result of a [`TokenCallback`].
#[derive(Clone)]
pub struct SuppliedToken {
    /// The token.
    pub text: String,
    /// When it expires, in milliseconds since 1970.
    pub ends_ms: i64,
    /// The SASL extensions to send with it.
    pub extensions: Vec<(String, String)>,
}

#[derive(Clone)]
struct Token {
    text: String,
    /// The SASL extensions that belong to this token, in addition to the configured ones.
    extensions: Vec<(String, String)>,
    /// When the token is due for a refresh.
    renewed_ms: i64,
    ends_ms: i64,
}

impl fmt::Debug for TokenIssuer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.cache.source {
            #[cfg(feature = "oauth")]
            Source::Url(url) => url.fmt(f),
            Source::Callback(_) => f.write_str("tokens of a callback"),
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
        Self::new(Source::of_url(&url, entry, get)?, extensions.collect(), get).map(Some)
    }

    /// Takes tokens from the application, and refreshes them as the `sasl.login.refresh.*` properties say.
    pub(super) fn with_callback(callback: TokenCallback, get: Lookup<'_>) -> Result<Self, String> {
        Self::new(Source::Callback(callback), Vec::new(), get)
    }

    fn new(source: Source, extensions: Vec<(String, String)>, get: Lookup<'_>) -> Result<Self, String> {
        let renewal = Renewal {
            factor: number(get, "sasl.login.refresh.window.factor", 0.8)?,
            least_ms: 1000 * number::<i64>(get, "sasl.login.refresh.min.period.seconds", 60)?,
            buffer_ms: 1000 * number::<i64>(get, "sasl.login.refresh.buffer.seconds", 300)?,
        };
        let cache = TokenCache { source, renewal, current: Mutex::default(), newest: Mutex::default() };
        Ok(Self { cache: Arc::new(cache), extensions })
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
        Ok(ClientLogin::with_token(token.text, [self.extensions.clone(), token.extensions].concat()))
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
        let SuppliedToken { text, ends_ms, extensions } = self.source.fetch().await?;
        Ok(Token { text, extensions, renewed_ms: self.renewal.of(wall_ms(), ends_ms), ends_ms })
    }
}

impl Source {
    #[cfg(feature = "oauth")]
    fn of_url(url: &str, entry: &JaasEntry, get: Lookup<'_>) -> Result<Self, String> {
        TokenUrl::read(url, entry, get).map(Self::Url)
    }

    #[cfg(not(feature = "oauth"))]
    fn of_url(_: &str, _: &JaasEntry, _: Lookup<'_>) -> Result<Self, String> {
        Err(format!("{URL} needs the cargo feature `oauth` of minikafka-client"))
    }

    async fn fetch(&self) -> Result<SuppliedToken, String> {
        match self {
            #[cfg(feature = "oauth")]
            Self::Url(url) => {
                let (text, lifetime_ms) = url.fetch().await?;
                // A token without a known expiry is used only once.
                let by_lifetime = wall_ms().saturating_add(lifetime_ms.unwrap_or(0));
                let ends_ms = security::sasl::client::token_end_ms(&text).unwrap_or(by_lifetime);
                Ok(SuppliedToken { text, ends_ms, extensions: Vec::new() })
            }
            Self::Callback(callback) => {
                // Without a limit, a callback that hangs would prevent every later refresh.
                let supplied = tokio::time::timeout(DEFAULT_REQUEST_TIMEOUT, callback()).await;
                let token = supplied.map_err(|_| "the token callback has timed out")?;
                token.map_err(|error| format!("the token callback has failed: {error}"))?.validated()
            }
        }
    }
}

impl SuppliedToken {
    /// Rejects the characters that separate the fields of the SASL message.
    fn validated(self) -> Result<Self, String> {
        if self.text.is_empty() || !self.text.bytes().all(|byte| byte.is_ascii_graphic()) {
            return Err("the callback's token is empty, or has a space or a control character".to_owned());
        }

        let is_name = |name: &str| name != "auth" && name.bytes().all(|byte| byte.is_ascii_alphabetic());
        match self.extensions.iter().find(|(name, value)| !is_name(name) || value.contains(char::is_control))
        {
            Some((name, _)) => Err(format!("the SASL extension {name:?} has an invalid name or value")),
            None => Ok(self),
        }
    }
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
            Some(Token { text: "old".to_owned(), extensions: Vec::new(), renewed_ms: 0, ends_ms: i64::MAX });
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

    fn with_callback(tokens: Vec<Result<(&'static str, i64), &'static str>>) -> TokenIssuer {
        let tokens = Mutex::new(tokens.into_iter());
        let callback: TokenCallback = Arc::new(move || {
            let token = tokens.lock().next().expect("too many calls").map_err(str::to_owned);
            let extensions = vec![("cluster".to_owned(), "c1".to_owned())];
            Box::pin(async move {
                token.map(|(text, ends_ms)| SuppliedToken { text: text.to_owned(), ends_ms, extensions })
            })
        });
        TokenIssuer::with_callback(callback, &|_| None).unwrap()
    }

    #[tokio::test]
    async fn callback_is_called_again_only_after_a_failure_or_for_a_renewal() {
        let issuer = with_callback(vec![Err("no role"), Ok(("first", 0)), Ok(("second", i64::MAX))]);
        let message =
            async || issuer.login().await.map(|login| String::from_utf8(login.begin("", 0).1).unwrap());

        assert_eq!(message().await.unwrap_err(), "the token callback has failed: no role");
        assert_eq!(message().await.unwrap(), "n,,\x01auth=Bearer first\x01cluster=c1\x01\x01");
        for _ in 0..2 {
            assert!(message().await.unwrap().contains("second"));
        }
    }

    #[tokio::test]
    async fn supplied_token_cannot_add_fields_to_the_sasl_message() {
        let issuer = with_callback(vec![Ok(("token\x01admin=true", i64::MAX))]);

        assert!(issuer.login().await.unwrap_err().contains("control character"));
    }
}
