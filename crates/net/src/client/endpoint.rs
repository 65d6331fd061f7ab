//! Retrieves OAUTHBEARER tokens from a file, or from a token endpoint with the client credentials grant (RFC
//! 6749, section 4.4) or the JWT bearer grant (RFC 7523, section 2.1). In the former, the client proves its
//! identity with a secret or with an assertion (RFC 7523, section 2.2).

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use security::jaas::JaasEntry;
use security::sasl::client::parse_token_response;
use tokio::time::Instant;

use super::assertion::{AssertionSource, read_text};
use super::backoff::Backoff;
use super::token_settings::{DEFAULT_REQUEST_TIMEOUT, URL, number};
use crate::Lookup;
use crate::http::Endpoint;
use crate::tls::TlsSettings;

/// The property that enables URL encoding of the client id and secret (RFC 6749, section 2.3.1).
const URLENCODE: &str = "sasl.oauthbearer.header.urlencode";
const JWT_BEARER: &str = "urn:ietf:params:oauth:grant-type:jwt-bearer";
const CLIENT_ASSERTION_TYPE: &str = "urn:ietf:params:oauth:client-assertion-type:jwt-bearer";
const CLIENT_ID: &str = "sasl.oauthbearer.client.credentials.client.id";

/// What the URL in `sasl.oauthbearer.token.endpoint.url` names.
pub(super) enum TokenUrl {
    File(String),
    Server(Box<Server>),
}

pub(super) struct Server {
    endpoint: Endpoint,
    grant: Grant,
    scope: Option<String>,
    backoff: Backoff,
}

/// The OAuth grant with which this client authenticates to the token endpoint.
enum Grant {
    ClientCredentials { authorization: String },
    ClientAssertion { client_id: Option<String>, assertions: Arc<AssertionSource> },
    JwtBearer(Arc<AssertionSource>),
}

impl Grant {
    /// Returns the `Authorization` header and the form of a token request.
    async fn request(&self) -> Result<(Option<&str>, String), String> {
        Ok(match self {
            Self::ClientCredentials { authorization } => {
                (Some(authorization), "grant_type=client_credentials".to_owned())
            }
            Self::ClientAssertion { client_id, assertions } => {
                let mut form = format!(
                    "client_assertion_type={}&client_assertion={}&grant_type=client_credentials",
                    encoded(CLIENT_ASSERTION_TYPE),
                    encoded_assertion(assertions).await?
                );
                form.extend(client_id.iter().map(|id| format!("&client_id={}", encoded(id))));
                (None, form)
            }
            Self::JwtBearer(assertions) => (
                None,
                format!(
                    "grant_type={}&assertion={}",
                    encoded(JWT_BEARER),
                    encoded_assertion(assertions).await?
                ),
            ),
        })
    }
}

impl fmt::Debug for TokenUrl {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::File(path) => write!(f, "tokens in {path}"),
            Self::Server(server) => write!(f, "tokens of {:?}", server.endpoint),
        }
    }
}

impl TokenUrl {
    pub(super) fn read(url: &str, entry: &JaasEntry, get: Lookup<'_>) -> Result<Self, String> {
        Ok(match url.strip_prefix("file:") {
            Some(path) => Self::File(format!("/{}", path.trim_start_matches('/'))),
            None => Self::Server(Box::new(Server::read(url, entry, get)?)),
        })
    }

    /// Returns a token, and its lifetime in milliseconds if that is given beside it.
    pub(super) async fn fetch(&self) -> Result<(String, Option<i64>), String> {
        match self {
            Self::File(path) => {
                let path = path.clone();
                Ok((
                    blocking(move || read_text(&path)).await.map_err(|error| format!("{URL}: {error}"))?,
                    None,
                ))
            }
            Self::Server(server) => server.request_token().await,
        }
    }
}

impl Server {
    fn read(url: &str, entry: &JaasEntry, get: Lookup<'_>) -> Result<Self, String> {
        let either = |key: &str, option: &str| {
            let text = get(key).or_else(|| entry.option(option).map(str::to_owned));
            text.map(|text| text.trim().to_owned()).filter(|text| !text.is_empty())
        };
        let needed = |key: &str, option: &str| {
            either(key, option)
                .ok_or_else(|| format!("{URL} needs {key}, or the option {option} of the login module"))
        };

        let grant = if let Some(assertions) = AssertionSource::of_grant(get)? {
            Grant::JwtBearer(Arc::new(assertions))
        } else if let Some(assertions) = AssertionSource::of_client(get)? {
            Grant::ClientAssertion {
                client_id: either(CLIENT_ID, "clientId"),
                assertions: Arc::new(assertions),
            }
        } else {
            let id = needed(CLIENT_ID, "clientId")?;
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
        Ok(Self {
            endpoint: Endpoint::new(url, &tls, timeout).map_err(|error| format!("{URL}: {error}"))?,
            grant,
            scope: either("sasl.oauthbearer.scope", "scope"),
            backoff: Backoff::new(
                millis(get, "sasl.login.retry.backoff.ms", 100)?,
                millis(get, "sasl.login.retry.backoff.max.ms", 10_000)?,
            ),
        })
    }

    /// Requests a token, retrying retriable errors until the total time would reach
    /// `sasl.login.retry.backoff.max.ms`. Returns the token, and its lifetime in milliseconds if the response
    /// has one.
    async fn request_token(&self) -> Result<(String, Option<i64>), String> {
        let Self { endpoint, grant, scope, backoff } = self;

        let begun = Instant::now();
        let mut backoff = backoff.clone();
        let response = loop {
            // A provider may accept each assertion only once, so a retry gets a new one.
            let (authorization, mut form) = grant.request().await?;
            form.extend(scope.iter().map(|scope| format!("&scope={}", encoded(scope))));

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

async fn encoded_assertion(source: &Arc<AssertionSource>) -> Result<String, String> {
    let source = source.clone();
    let created = blocking(move || source.create()).await;
    created.map(|text| encoded(&text)).map_err(|error| format!("cannot create an assertion: {error}"))
}

fn millis(get: Lookup<'_>, key: &str, default: u64) -> Result<Duration, String> {
    number(get, key, default).map(Duration::from_millis)
}

async fn blocking(work: impl FnOnce() -> Result<String, String> + Send + 'static) -> Result<String, String> {
    tokio::task::spawn_blocking(work).await.map_err(|error| error.to_string())?
}

/// Encodes `text` as `application/x-www-form-urlencoded`.
fn encoded(text: &str) -> String {
    form_urlencoded::byte_serialize(text.as_bytes()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn client_id_and_secret_are_url_encoded_if_configured() {
        let entry =
            security::jaas::parse_entry(r#"a.B required clientId="id:1" clientSecret="a+b é";"#).unwrap();
        let login = |expected: &str| {
            let source = Server::read("http://127.0.0.1:1", &entry, &|key| {
                (key == URLENCODE).then(|| expected.to_owned())
            });
            let Server { grant: Grant::ClientCredentials { authorization }, .. } = source? else {
                panic!("no server")
            };
            Ok::<_, String>(String::from_utf8(STANDARD.decode(&authorization[6..]).unwrap()).unwrap())
        };
        assert_eq!(login("True ").unwrap(), "id%3A1:a%2Bb+%C3%A9");
        assert_eq!(login("false").unwrap(), "id:1:a+b é");
        assert!(login("yes").unwrap_err().starts_with(URLENCODE));
    }

    #[test]
    fn form_values_are_url_encoded() {
        assert_eq!(encoded("a b&c"), "a+b%26c");
    }

    fn grant(properties: &[(&str, &str)]) -> Result<Grant, String> {
        let entry = security::jaas::parse_entry(r#"a.B required clientId="a b" clientSecret="s";"#).unwrap();
        let get = |key: &str| {
            let key = key.strip_prefix("sasl.oauthbearer.")?;
            properties.iter().find(|(name, _)| *name == key).map(|(_, value)| (*value).to_owned())
        };
        Server::read("http://127.0.0.1:1", &entry, &get).map(|server| server.grant)
    }

    #[tokio::test]
    async fn an_assertion_file_wins_over_a_private_key_and_a_secret() {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(file.path(), "a.b.c\n").unwrap();
        let properties = [
            ("assertion.file", file.path().to_str().unwrap()),
            ("assertion.claim.iss", "orders"),
            ("assertion.private.key.file", "unread"),
        ];

        let form = "client_assertion_type=urn%3Aietf%3Aparams%3Aoauth%3Aclient-assertion-type%3Ajwt-bearer\
                    &client_assertion=a.b.c&grant_type=client_credentials&client_id=a+b";
        assert_eq!(grant(&properties).unwrap().request().await.unwrap(), (None, form.to_owned()));
    }

    #[test]
    fn a_private_key_replaces_the_secret_only_together_with_an_issuer() {
        let key = ("assertion.private.key.file", "key.pem");
        let issuer = ("assertion.claim.iss", "orders");
        let retriever = ("jwt.retriever.class", "a.JwtBearerJwtRetriever");

        assert!(matches!(grant(&[key]), Ok(Grant::ClientCredentials { .. })));
        assert!(matches!(grant(&[key, issuer]), Ok(Grant::ClientAssertion { .. })));
        assert!(matches!(grant(&[key, issuer, retriever]), Ok(Grant::JwtBearer(_))));
        assert!(grant(&[issuer]).is_err_and(|why| why.ends_with("assertion.private.key.file")));
    }
}
