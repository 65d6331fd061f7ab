//! Lets the application supply OAUTHBEARER tokens.

use std::fmt;
use std::sync::Arc;
use std::time::{SystemTime, UNIX_EPOCH};

use net::client::SuppliedToken;

use super::ClientBuilder;

/// An OAUTHBEARER token from the callback of [`ClientBuilder::oauth_token`]. `Debug` does not show it.
#[derive(Clone)]
#[non_exhaustive]
pub struct OauthToken(SuppliedToken);

impl OauthToken {
    /// Creates a token that is valid until `expires_at`.
    pub fn new(token: impl Into<String>, expires_at: SystemTime) -> Self {
        let since_1970 = expires_at.duration_since(UNIX_EPOCH).unwrap_or_default();
        let ends_ms = i64::try_from(since_1970.as_millis()).unwrap_or(i64::MAX);
        Self(SuppliedToken { text: token.into(), ends_ms, extensions: Vec::new() })
    }

    /// Adds a SASL extension, such as `logicalCluster`.
    #[must_use]
    pub fn extension(mut self, name: impl Into<String>, value: impl Into<String>) -> Self {
        self.0.extensions.push((name.into(), value.into()));
        self
    }
}

impl fmt::Debug for OauthToken {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("OauthToken").finish_non_exhaustive()
    }
}

impl ClientBuilder {
    /// Gets OAUTHBEARER tokens from `callback`, for example from a cloud provider's SDK. Also set
    /// `security.protocol` to `SASL_SSL` or `SASL_PLAINTEXT`.
    ///
    /// All connections share one token. The callback runs in its own task when a connection needs a token and
    /// the previous one is near its end, as the `sasl.login.refresh.*` properties define. If it fails or takes
    /// longer than 10 seconds, the previous token is used until it expires. After that, connections fail with
    /// [`Error::Authentication`](crate::Error::Authentication).
    ///
    /// ```
    /// use std::time::{Duration, SystemTime};
    ///
    /// use minikafka_client::{Client, OauthToken};
    ///
    /// # async fn sign_token() -> std::io::Result<String> { Ok(String::new()) }
    /// let builder = Client::builder().set("security.protocol", "SASL_SSL")?.oauth_token(|| async {
    ///     let token = sign_token().await?;
    ///     Ok::<_, std::io::Error>(OauthToken::new(token, SystemTime::now() + Duration::from_secs(900)))
    /// });
    /// # Ok::<(), minikafka_client::ConfigError>(())
    /// ```
    #[must_use]
    pub fn oauth_token<F, E>(mut self, callback: impl Fn() -> F + Send + Sync + 'static) -> Self
    where
        F: Future<Output = Result<OauthToken, E>> + Send + 'static,
        E: fmt::Display,
    {
        self.config.security.supplied.token = Some(Arc::new(move || {
            let token = callback();
            Box::pin(async move { token.await.map(|token| token.0).map_err(|error| error.to_string()) })
        }));
        self
    }
}
