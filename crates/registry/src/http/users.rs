//! The users of HTTP basic authentication, and Jetty's password file.

use std::collections::BTreeMap;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use hyper::HeaderMap;
use hyper::header::AUTHORIZATION;
use md5::{Digest, Md5};
use subtle::ConstantTimeEq;

/// Passwords and roles by user name.
#[derive(Default)]
pub struct Users(BTreeMap<String, (Password, Vec<String>)>);

enum Password {
    Plain(Vec<u8>),
    Md5([u8; 16]),
}

impl Users {
    /// A single user without roles.
    pub fn one(name: &str, password: &str) -> Self {
        Self([(name.to_owned(), (Password::Plain(password.into()), Vec::new()))].into())
    }

    /// Reads entries of the form `name: password,role,...`. Also returns the users whose passwords cannot be
    /// used.
    pub(crate) fn from_entries(entries: BTreeMap<String, String>) -> (Self, Vec<String>) {
        let (mut users, mut unusable) = (Self::default(), Vec::new());
        for (name, entry) in entries {
            let mut fields = entry.split(',').map(str::trim);
            match fields.next().and_then(Password::parse) {
                Some(password) => {
                    users.0.insert(
                        name,
                        (password, fields.filter(|role| !role.is_empty()).map(str::to_owned).collect()),
                    );
                }
                None => unusable.push(name),
            }
        }
        (users, unusable)
    }

    /// The roles of the request's user, if it has the right password.
    pub fn authenticate(&self, headers: &HeaderMap) -> Option<&[String]> {
        let (scheme, encoded) = headers.get(AUTHORIZATION)?.to_str().ok()?.split_once(' ')?;
        let decoded =
            STANDARD.decode(encoded.trim()).ok().filter(|_| scheme.eq_ignore_ascii_case("Basic"))?;
        // Clients differ in the encoding.
        let decoded = String::from_utf8(decoded).unwrap_or_else(|error| text::latin1(error.as_bytes()));

        let (name, supplied) = decoded.split_once(':')?;
        let (password, roles) = self.0.get(name)?;
        let is_right = match password {
            Password::Plain(plain) => plain.ct_eq(supplied.as_bytes()),
            Password::Md5(hash) => hash.ct_eq(&Md5::digest(supplied)[..]),
        };
        bool::from(is_right).then_some(roles)
    }
}

impl Password {
    fn parse(text: &str) -> Option<Self> {
        let plain = match text.split_once(':') {
            Some(("MD5", digits)) => {
                return Some(Self::Md5(u128::from_str_radix(digits, 16).ok()?.to_be_bytes()));
            }
            Some(("CRYPT" | "MD", _)) => return None,
            Some(("OBF", digits)) => deobfuscated(digits)?,
            _ => text.into(),
        };
        (!plain.is_empty()).then_some(Self::Plain(plain))
    }
}

/// Each byte is a number of four digits in base 36, mixed with another byte of the password. `U` marks an
/// unmixed one.
fn deobfuscated(mut rest: &str) -> Option<Vec<u8>> {
    let mut bytes = Vec::new();
    while !rest.is_empty() {
        let unmixed = rest.strip_prefix('U');
        let (digits, after) = unmixed.unwrap_or(rest).split_at_checked(4)?;
        let number = i32::from_str_radix(digits, 36).ok()?;

        let (high, low) = (number / 256, number % 256);
        bytes.push(if unmixed.is_some() { high } else { (high + low - 254) / 2 } as u8);
        rest = after;
    }
    Some(bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_password_itself_logs_in() {
        let stored = [
            "password",
            "MD5:5f4dcc3b5aa765d61d8327deb882cf99",
            "OBF:1v2j1uum1xtv1zej1zer1xtn1uvk1v1v",
            "CRYPT:ab",
            "OBF:",
            "",
        ];
        for (index, entry) in stored.into_iter().enumerate() {
            let (users, unusable) =
                Users::from_entries([("ann".to_owned(), format!("{entry} , admin"))].into());
            let roles = |login: &str| {
                let value = format!("Basic {}", STANDARD.encode(login)).parse().unwrap();
                users.authenticate(&HeaderMap::from_iter([(AUTHORIZATION, value)])).map(<[_]>::concat)
            };

            assert_eq!(unusable.is_empty(), index < 3, "{entry}");
            assert_eq!(roles("ann:password").as_deref(), (index < 3).then_some("admin"), "{entry}");
            assert_eq!(roles(&format!("ann:{entry}")).is_some(), index == 0, "{entry}");
            assert_eq!(["ann:", "ann:passwor", "bob:password"].map(roles), [None, None, None]);
        }
    }
}
