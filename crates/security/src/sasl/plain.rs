//! PLAIN (RFC 4616): `authorization id, NUL, user, NUL, password`, in one message.

use std::collections::BTreeMap;
use std::fmt;

use subtle::ConstantTimeEq;
use text::latin1;

use super::{AuthFailure, Proof, Reply, other_authorization_id};
use crate::jaas::JaasEntry;

/// The users of a listener, with their passwords. `Debug` shows only the number of users.
#[derive(Clone, Default)]
pub struct PlainUsers(BTreeMap<String, String>);

impl fmt::Debug for PlainUsers {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} users", self.0.len())
    }
}

impl PlainUsers {
    /// Reads the `user_NAME="password"` options of the login modules. If several modules define a user, the
    /// first one takes precedence.
    pub fn of(entries: &[JaasEntry]) -> Self {
        let options = entries.iter().rev().flat_map(|entry| &entry.options);
        let users = options.filter_map(|(name, password)| Some((name.strip_prefix("user_")?, password)));
        Self(users.map(|(name, password)| (name.to_owned(), password.clone())).collect())
    }
}

/// Authenticates a client from its only message.
pub(super) fn check(users: &PlainUsers, message: &[u8]) -> Result<Reply, AuthFailure> {
    let reject = |reason: &str| Err(AuthFailure::Public(reason.to_owned()));

    let text = String::from_utf8_lossy(message);
    let parts: Vec<&str> = text.split('\0').collect();
    let [authorization_id, user, password] = parts[..] else {
        let count = parts.len();
        return reject(&format!("Invalid SASL/PLAIN response: expected 3 tokens, got {count}"));
    };
    if user.is_empty() {
        return reject("Authentication failed: username not specified");
    }
    if password.is_empty() {
        return reject("Authentication failed: password not specified");
    }

    // Also accept the password with its UTF-8 bytes misread as ISO 8859-1. Java and earlier minikafka
    // releases read properties files that way, so such a client sends this form although its file has the
    // right password. The user name must match exactly, because ACLs refer to it.
    let is_sent = |form: &str| form.as_bytes().ct_eq(password.as_bytes());
    let expected = users.0.get(user);
    let is_right =
        expected.is_some_and(|expected| (is_sent(expected) | is_sent(&latin1(expected.as_bytes()))).into());
    if !is_right {
        return reject("Authentication failed: Invalid username or password");
    }

    // A client may not act on behalf of another user.
    if !authorization_id.is_empty() && authorization_id != user {
        return Err(other_authorization_id());
    }
    Ok(Reply::Proven(Vec::new(), Proof::of(user)))
}
