//! SCRAM credentials (RFC 5802, KIP-84): derives the stored key and the server key from a salted password.

use std::sync::Arc;

use bytes::Bytes;
use hmac::digest::{Digest, KeyInit, Output};
use hmac::{Hmac, Mac};
use sha2::{Sha256, Sha512};

use crate::records::{DelegationTokenRecord, UserScramCredentialRecord};

/// The smallest and the largest number of iterations that Kafka accepts, for both mechanisms.
pub const ITERATIONS: (i32, i32) = (4096, 16_384);

/// The maximum size of a salt, which every login sends to a client that is not authenticated yet.
const MAX_SALT_BYTES: usize = 1024;

/// A delegation token, and the credential of its bearer.
pub type TokenLogin = (Arc<DelegationTokenRecord>, Arc<UserScramCredentialRecord>);

/// A SCRAM mechanism.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ScramMechanism {
    /// SCRAM-SHA-256, code 1.
    Sha256,
    /// SCRAM-SHA-512, code 2.
    Sha512,
}

impl ScramMechanism {
    /// The mechanism with this code.
    pub fn from_code(code: i8) -> Option<Self> {
        match code {
            1 => Some(Self::Sha256),
            2 => Some(Self::Sha512),
            _ => None,
        }
    }

    /// The mechanism with this name, as in `sasl.enabled.mechanisms`.
    pub fn from_name(name: &str) -> Option<Self> {
        match name {
            "SCRAM-SHA-256" => Some(Self::Sha256),
            "SCRAM-SHA-512" => Some(Self::Sha512),
            _ => None,
        }
    }

    /// The name, as in `sasl.enabled.mechanisms`.
    pub fn name(self) -> &'static str {
        match self {
            Self::Sha256 => "SCRAM-SHA-256",
            Self::Sha512 => "SCRAM-SHA-512",
        }
    }

    /// The hash of some bytes.
    pub fn hash(self, bytes: &[u8]) -> Vec<u8> {
        match self {
            Self::Sha256 => Sha256::digest(bytes).to_vec(),
            Self::Sha512 => Sha512::digest(bytes).to_vec(),
        }
    }

    /// The HMAC of a text.
    pub fn hmac(self, key: &[u8], text: &[u8]) -> Vec<u8> {
        match self {
            Self::Sha256 => authenticate::<Hmac<Sha256>>(key, text).to_vec(),
            Self::Sha512 => authenticate::<Hmac<Sha512>>(key, text).to_vec(),
        }
    }

    /// The code in requests and records.
    pub fn code(self) -> i8 {
        match self {
            Self::Sha256 => 1,
            Self::Sha512 => 2,
        }
    }

    /// The password after `iterations` rounds of hashing. Takes some milliseconds.
    pub fn salted_password(self, password: &[u8], salt: &[u8], iterations: i32) -> Vec<u8> {
        let rounds = iterations.unsigned_abs();
        match self {
            Self::Sha256 => pbkdf2::pbkdf2_hmac_array::<Sha256, 32>(password, salt, rounds).to_vec(),
            Self::Sha512 => pbkdf2::pbkdf2_hmac_array::<Sha512, 64>(password, salt, rounds).to_vec(),
        }
    }

    /// Checks a salt and a salted password that a client has computed.
    ///
    /// # Errors
    ///
    /// The salt is too long, or the salted password has a length with which nobody could log in.
    pub fn check_lengths(self, salt: &[u8], salted_password: &[u8]) -> Result<(), String> {
        if salt.len() > MAX_SALT_BYTES {
            return Err(format!("The salt has {} bytes, and may have at most {MAX_SALT_BYTES}", salt.len()));
        }

        let expected = match self {
            Self::Sha256 => 32,
            Self::Sha512 => 64,
        };
        match salted_password.len() {
            found if found == expected => Ok(()),
            found => {
                Err(format!("The salted password has {found} bytes, but {} needs {expected}", self.name()))
            }
        }
    }

    /// The record that the cluster stores for a salted password.
    pub fn credential(
        self,
        name: String,
        salt: Bytes,
        salted_password: &[u8],
        iterations: i32,
    ) -> UserScramCredentialRecord {
        let stored_key = self.hash(&self.hmac(salted_password, b"Client Key"));
        let server_key = self.hmac(salted_password, b"Server Key");
        let (stored_key, server_key) = (stored_key.into(), server_key.into());
        UserScramCredentialRecord { name, mechanism: self.code(), salt, stored_key, server_key, iterations }
    }
}

fn authenticate<M: Mac + KeyInit>(key: &[u8], text: &[u8]) -> Output<M> {
    let mut mac = M::new_from_slice(key).expect("HMAC takes keys of every length");
    mac.update(text);
    mac.finalize().into_bytes()
}
