//! The client side of SASL authentication.

use std::fmt;

use serde_json::json;
use text::latin1;

use super::{Mechanism, bearer, scram};
use crate::jaas::{JaasEntry, JaasError};

/// The default lifetime of an unsecured token.
const DEFAULT_TOKEN_SECONDS: i64 = 3600;

/// A client's SASL mechanism and credentials. `Debug` shows no secrets.
#[derive(Clone)]
pub struct ClientLogin {
    mechanism: Mechanism,
    secret: Secret,
}

#[derive(Clone)]
enum Secret {
    Password {
        user: String,
        password: String,
        /// Whether `user` and `password` are the id and the HMAC of a delegation token.
        is_token: bool,
    },
    /// The claims and the lifetime of an unsecured token, which the client creates itself.
    Unsecured { claims: serde_json::Map<String, serde_json::Value>, seconds: i64 },
    /// A token from an identity provider, and the SASL extensions to send with it.
    Token { token: String, extensions: Vec<(String, String)> },
}

impl fmt::Debug for ClientLogin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "login with {}", self.mechanism)
    }
}

impl ClientLogin {
    /// Reads the options of a login module.
    ///
    /// # Errors
    ///
    /// The login module does not match the mechanism, or an option is missing or unsupported.
    pub fn of(mechanism: Mechanism, entry: &JaasEntry) -> Result<Self, JaasError> {
        if entry.module != mechanism.login_module() {
            let expected = mechanism.login_module();
            return Err(JaasError(format!(
                "{mechanism} needs the login module {expected}, not {}",
                entry.module
            )));
        }

        // PLAIN and SCRAM take the same options. For OAUTHBEARER, the options describe an unsecured token.
        let needed = |name: &str| {
            let value = entry.option(name).filter(|value| !value.is_empty()).map(str::to_owned);
            value.ok_or_else(|| JaasError(format!("the login module needs the option {name}")))
        };
        let secret = match mechanism {
            Mechanism::OauthBearer => Self::unsecured(entry).map_err(JaasError)?,
            _ => Secret::Password {
                user: needed("username")?,
                password: needed("password")?,
                is_token: entry.option("tokenauth").is_some_and(|text| text.eq_ignore_ascii_case("true")),
            },
        };
        Ok(Self { mechanism, secret })
    }

    /// Reads the `unsecuredLogin...` options, which describe an unsecured token.
    fn unsecured(entry: &JaasEntry) -> Result<Secret, String> {
        let mut claims = serde_json::Map::new();
        let mut seconds = DEFAULT_TOKEN_SECONDS;

        for (name, value) in &entry.options {
            if let Some(claim) = name.strip_prefix("unsecuredLoginStringClaim_") {
                claims.insert(claim.to_owned(), value.as_str().into());
            } else if let Some(claim) = name.strip_prefix("unsecuredLoginListClaim_") {
                // The first character of the value is the separator of the list.
                let separator = value.chars().next().unwrap_or(' ');
                let items: Vec<&str> = value.split(separator).skip(1).collect();
                claims.insert(claim.to_owned(), items.into());
            } else if name == "unsecuredLoginLifetimeSeconds" {
                seconds = value.parse().map_err(|_| format!("{name} must be a number"))?;
            } else if name.starts_with("unsecuredLogin") {
                // Reject unknown options only if they start with `unsecuredLogin`. Others may be valid: a
                // node uses one login module as both client and server, so it may have the server's options
                // too, and Java also accepts `debug`.
                return Err(format!(
                    "the option {name} of the OAUTHBEARER login module is not supported yet"
                ));
            }
        }

        // An unsecured token needs the `sub` claim, which names the user. If it is missing, the operator
        // probably meant to configure a token endpoint instead, so the error mentions both.
        if !claims.contains_key("sub") {
            return Err("OAUTHBEARER needs sasl.oauthbearer.token.endpoint.url, or for tests the option \
                        unsecuredLoginStringClaim_sub"
                .to_owned());
        }
        Ok(Secret::Unsecured { claims, seconds })
    }

    /// Creates a login with a token from an identity provider. `extensions` are sent to the server with the
    /// token.
    pub fn with_token(token: String, extensions: Vec<(String, String)>) -> Self {
        Self { mechanism: Mechanism::OauthBearer, secret: Secret::Token { token, extensions } }
    }

    /// The user name. `None` for a delegation token or a token from an identity provider, because the server
    /// determines the user from the token.
    pub fn user(&self) -> Option<&str> {
        match &self.secret {
            Secret::Password { user, is_token: false, .. } => Some(user),
            Secret::Unsecured { claims, .. } => claims.get("sub")?.as_str(),
            Secret::Password { .. } | Secret::Token { .. } => None,
        }
    }

    /// Returns a copy of this login whose password is misdecoded as in Java, which reads the bytes of a UTF-8
    /// properties file as ISO 8859-1. `None` if there is no password, or if it is ASCII and so would not
    /// change.
    pub fn with_java_password(&self) -> Option<Self> {
        let mut login = self.clone();
        match &mut login.secret {
            Secret::Password { password, .. } if !password.is_ascii() => {
                *password = latin1(password.as_bytes())
            }
            _ => return None,
        }
        Some(login)
    }

    /// The mechanism.
    pub fn mechanism(&self) -> Mechanism {
        self.mechanism
    }

    /// Begins an exchange, and also returns its first message. `nonce` must be unpredictable, printable, and
    /// free of commas.
    pub fn begin(&self, nonce: &str, now_ms: i64) -> (ClientExchange<'_>, Vec<u8>) {
        match (&self.secret, self.mechanism) {
            (Secret::Password { user, password, is_token }, Mechanism::Scram(mechanism)) => {
                let (exchange, first) = scram::ClientExchange::begin(mechanism, (user, *is_token), nonce);
                (ClientExchange(Progress::Scram(exchange, password)), first)
            }
            // PLAIN, with an empty authorization id.
            (Secret::Password { user, password, .. }, _) => {
                (ClientExchange(Progress::Sent), format!("\0{user}\0{password}").into_bytes())
            }
            // Create a new token for each exchange, so that its lifetime starts now.
            (Secret::Unsecured { claims, seconds }, _) => {
                let mut claims = claims.clone();
                claims.insert("iat".to_owned(), json!(now_ms / 1000));
                claims.insert("exp".to_owned(), json!(now_ms / 1000 + seconds));
                let first = bearer::message(&bearer::unsecured_token(&claims.into()), &[]);
                (ClientExchange(Progress::Sent), first)
            }
            (Secret::Token { token, extensions }, _) => {
                (ClientExchange(Progress::Sent), bearer::message(token, extensions))
            }
        }
    }
}

/// The expiry time of a token, in milliseconds since 1970. `None` if the token is not a JWT with an `exp`
/// claim.
pub fn token_end_ms(token: &str) -> Option<i64> {
    bearer::end_ms(token)
}

/// Parses the response of a token endpoint. Returns the token, and its lifetime in milliseconds if the
/// response specifies one.
pub fn parse_token_response(response: &[u8]) -> Option<(String, Option<i64>)> {
    let response: serde_json::Value = serde_json::from_slice(response).ok()?;
    let field = |name: &str| response[name].as_str().map(str::trim).filter(|token| !token.is_empty());
    let token = field("access_token").or_else(|| field("id_token"))?;

    // Reject spaces and control characters, because they act as separators in the SASL message that carries
    // the token.
    let is_token = token.bytes().all(|byte| byte.is_ascii_graphic());
    is_token.then(|| (token.to_owned(), response["expires_in"].as_i64().map(|s| s.saturating_mul(1000))))
}

/// The client side of an exchange in progress.
pub struct ClientExchange<'a>(Progress<'a>);

enum Progress<'a> {
    /// The mechanism needs only one message, which has been sent.
    Sent,
    Scram(scram::ClientExchange, &'a str),
}

impl ClientExchange<'_> {
    /// Returns the response to a message from the server, or `None` if the exchange is complete.
    ///
    /// # Errors
    ///
    /// The server's message is invalid.
    pub fn respond(&mut self, message: &[u8]) -> Result<Option<Vec<u8>>, String> {
        match &mut self.0 {
            Progress::Scram(exchange, password) => exchange.respond(password, message),
            Progress::Sent if message.is_empty() => Ok(None),
            // The server has rejected the token, and the message is the reason. Acknowledge it with one byte.
            // The server then repeats the reason as an error.
            Progress::Sent => Ok(Some(vec![1])),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::jaas::parse_entry;

    fn login(mechanism: &str, options: &str) -> Result<ClientLogin, JaasError> {
        let mechanism = Mechanism::from_name(mechanism).unwrap();
        let text = format!("{} required {options};", mechanism.login_module());
        ClientLogin::of(mechanism, &parse_entry(&text).unwrap())
    }

    #[test]
    fn login_options_are_validated_and_hidden_from_debug_output() {
        let good = login("PLAIN", "username=\"a\" password=\"swordfish\"").unwrap();
        assert_eq!(good.begin("", 0).1, b"\0a\0swordfish");
        assert!(!format!("{good:?}").contains("swordfish"));
        assert!(login("SCRAM-SHA-256", "username=\"a\"").unwrap_err().0.contains("password"));
        assert!(login("OAUTHBEARER", "").is_err());
        let of_node = "unsecuredLoginStringClaim_sub=a unsecuredValidatorRequiredScope=b";
        assert!(login("OAUTHBEARER", of_node).is_ok());
        let response = br#"{"access_token": "a.b.c", "expires_in": 60}"#;
        assert_eq!(parse_token_response(response), Some(("a.b.c".to_owned(), Some(60_000))));
        assert_eq!(parse_token_response(br#"{"access_token": "a\u0001b"}"#), None);
        let foreign = parse_entry("a.B required username=\"a\" password=\"b\";").unwrap();
        assert!(ClientLogin::of(Mechanism::Plain, &foreign).unwrap_err().0.contains("PlainLoginModule"));
    }
}
