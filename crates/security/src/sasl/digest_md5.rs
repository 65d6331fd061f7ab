//! The client side of DIGEST-MD5 (RFC 2831), which ZooKeeper uses for password authentication. Kafka's
//! listeners do not offer it.
//!
//! ```text
//!   server: realm, nonce ─▶ client: name, proof of the password ─▶ server: its own proof
//! ```

use std::collections::BTreeMap;

use md5::{Digest, Md5};
use subtle::ConstantTimeEq;

/// The nonce count is always 1, because a nonce is used only once.
const NONCE_COUNT: &str = "00000001";

/// A user name and a password. It does not implement `Debug`, so that the password cannot be logged.
#[derive(Clone)]
pub struct Credentials {
    /// The user name.
    pub user: String,
    /// The password.
    pub password: String,
}

/// The response to a challenge.
pub struct Response {
    /// The message for the server.
    pub message: String,
    server_proof: String,
}

impl Credentials {
    /// Responds to the server's first message. `uri` identifies the server as `SERVICE/HOST`. `client_nonce`
    /// must be random. Returns `None` if the message is not a DIGEST-MD5 challenge.
    pub fn respond(&self, challenge: &[u8], uri: &str, client_nonce: &[u8]) -> Option<Response> {
        let directives = directives(str::from_utf8(challenge).ok()?)?;
        let (realm, nonce) = (directives.get("realm").map_or("", String::as_str), directives.get("nonce")?);
        let client_nonce = hex::encode(client_nonce);

        // Both sides derive their proofs from the same session key. The client's proof includes the method
        // `AUTHENTICATE`, and the server's has an empty method.
        let secret = Md5::digest([self.user.as_str(), realm, &self.password].map(hashed_form).join(&b':'));
        let session_key = hex_md5(&[&secret[..], format!(":{nonce}:{client_nonce}").as_bytes()].concat());
        let proof = |method: &str| {
            let request = hex_md5(format!("{method}:{uri}").as_bytes());
            hex_md5(format!("{session_key}:{nonce}:{NONCE_COUNT}:{client_nonce}:auth:{request}").as_bytes())
        };

        let [user, realm, nonce] = [self.user.as_str(), realm, nonce].map(quoted);
        let message = format!(
            "charset=utf-8,username={user},realm={realm},nonce={nonce},nc={NONCE_COUNT},cnonce=\"{client_nonce}\",\
             digest-uri=\"{uri}\",response={},qop=auth",
            proof("AUTHENTICATE")
        );
        Some(Response { message, server_proof: proof("") })
    }
}

impl Response {
    /// Whether the server's last message proves that it knows the password too.
    pub fn is_confirmed_by(&self, message: &[u8]) -> bool {
        let directives = str::from_utf8(message).ok().and_then(directives).unwrap_or_default();
        directives
            .get("rspauth")
            .is_some_and(|proof| proof.as_bytes().ct_eq(self.server_proof.as_bytes()).into())
    }
}

/// Parses `name=value,name="value"`. If a name is repeated, the first value is used.
fn directives(mut text: &str) -> Option<BTreeMap<String, String>> {
    let mut directives = BTreeMap::new();
    while !text.trim().is_empty() {
        let (name, rest) = text.split_once('=')?;
        let (value, rest) = match rest.strip_prefix('"') {
            Some(inside) => until_quote(inside)?,
            None => {
                let (value, rest) = rest.split_at(rest.find(',').unwrap_or(rest.len()));
                (value.trim().to_owned(), rest)
            }
        };

        directives.entry(name.trim().to_lowercase()).or_insert(value);
        text = rest.trim_start_matches([',', ' ']);
    }
    Some(directives)
}

/// Splits at the closing quote. Returns the unescaped text before the quote, and the rest after it.
fn until_quote(text: &str) -> Option<(String, &str)> {
    let (mut value, mut characters) = (String::new(), text.chars());
    loop {
        match characters.next()? {
            '"' => return Some((value, characters.as_str())),
            '\\' => value.push(characters.next()?),
            other => value.push(other),
        }
    }
}

fn quoted(text: &str) -> String {
    format!("\"{}\"", text.replace('\\', "\\\\").replace('"', "\\\""))
}

/// Encodes a string for hashing as the RFC requires: in ISO 8859-1 if possible, and otherwise in UTF-8.
fn hashed_form(text: &str) -> Vec<u8> {
    let latin1: Option<Vec<u8>> = text.chars().map(|character| u8::try_from(character).ok()).collect();
    latin1.unwrap_or_else(|| text.as_bytes().to_vec())
}

fn hex_md5(bytes: &[u8]) -> String {
    hex::encode(Md5::digest(bytes))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn respond(challenge: &str) -> Option<Response> {
        let credentials = Credentials { user: "a\"nn".to_owned(), password: "secret".to_owned() };
        credentials.respond(challenge.as_bytes(), "zookeeper/host", &[1, 255])
    }

    #[test]
    fn response_repeats_the_quoted_values_of_the_challenge() {
        let message =
            respond(r#"realm="a,\"b", Nonce="n=",charset=utf-8,algorithm=md5-sess"#).unwrap().message;
        let sent = directives(&message).unwrap();
        assert_eq!(
            ["username", "realm", "nonce", "cnonce"].map(|name| sent[name].as_str()),
            ["a\"nn", "a,\"b", "n=", "01ff"]
        );
        assert!(!message.contains("secret"));
    }

    #[test]
    fn malformed_challenge_gets_no_response() {
        for challenge in ["", "realm=a", "nonce", "nonce=\"open", "nonce=\"open\\"] {
            assert!(respond(challenge).is_none(), "{challenge}");
        }
    }

    #[test]
    fn server_must_prove_that_it_knows_the_password() {
        let response = respond("nonce=n").unwrap();
        assert!(response.is_confirmed_by(format!("rspauth={}", response.server_proof).as_bytes()));

        let own_proof = &directives(&response.message).unwrap()["response"];
        for wrong in [String::new(), "rspauth=".to_owned(), format!("rspauth={own_proof}")] {
            assert!(!response.is_confirmed_by(wrong.as_bytes()), "{wrong}");
        }
    }
}
