//! PLAIN (RFC 4616): `authorization id, NUL, user, NUL, password`, in one message.

use std::collections::BTreeMap;
use std::fmt;

use subtle::ConstantTimeEq;
use text::latin1;

use super::{Proof, Refusal, Reply, other_authorization_id};
use crate::jaas::JaasEntry;

/// The users of a listener and their passwords. `Debug` shows only their number.
#[derive(Clone, Default)]
pub struct PlainUsers(BTreeMap<String, String>);

impl fmt::Debug for PlainUsers {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} users", self.0.len())
    }
}

impl PlainUsers {
    /// The options `user_NAME="password"` of the login modules. The first module that has a user counts.
    pub fn of(entries: &[JaasEntry]) -> Self {
        let options = entries.iter().rev().flat_map(|entry| &entry.options);
        let users = options.filter_map(|(name, password)| Some((name.strip_prefix("user_")?, password)));
        Self(users.map(|(name, password)| (name.to_owned(), password.clone())).collect())
    }
}

pub(super) fn check(users: &PlainUsers, message: &[u8]) -> Result<Reply, Refusal> {
    let reject = |reason: &str| Err(Refusal::Told(reason.to_owned()));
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
    // Java and earlier releases read properties in UTF-8 as ISO 8859-1. So a client with the very same password in its file
    // sends this other form. A name has only one form, because rights belong to it.
    let is_sent = |form: &str| form.as_bytes().ct_eq(password.as_bytes());
    let expected = users.0.get(user);
    let is_right =
        expected.is_some_and(|expected| (is_sent(expected) | is_sent(&latin1(expected.as_bytes()))).into());
    if !is_right {
        return reject("Authentication failed: Invalid username or password");
    }
    if !authorization_id.is_empty() && authorization_id != user {
        return Err(other_authorization_id());
    }
    Ok(Reply::Proven(Vec::new(), Proof::of(user)))
}
