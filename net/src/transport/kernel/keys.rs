//! The keys with which a server sends in TLS 1.3 (RFC 8446, section 7), in the form in which Linux takes them.
//!
//! rustls gives its keys away only with the whole connection. So they are derived here from the secret that it reports.

use std::fmt;
use std::io;

use parking_lot::Mutex;
use rustls::crypto::tls13::OkmBlock;
use rustls::{CipherSuite, KeyLog, SupportedCipherSuite, Tls13CipherSuite};

/// The name under which rustls reports the first secret for answers.
const FIRST_SECRET: &str = "SERVER_TRAFFIC_SECRET_0";
const TLS_1_3: u16 = 0x0304;
const IV_BYTES: usize = 12;

/// A cipher as `linux/tls.h` has it.
#[derive(Clone, Copy)]
struct Cipher {
    number: u16,
    key_bytes: usize,
    /// So many bytes from the front of the IV stand behind the key.
    salt_bytes: usize,
}

const AES_128_GCM: Cipher = Cipher { number: 51, key_bytes: 16, salt_bytes: 4 };
const AES_256_GCM: Cipher = Cipher { number: 52, key_bytes: 32, salt_bytes: 4 };
const CHACHA20_POLY1305: Cipher = Cipher { number: 54, key_bytes: 32, salt_bytes: 0 };

impl Cipher {
    fn of(suite: CipherSuite) -> Option<Self> {
        match suite {
            CipherSuite::TLS13_AES_128_GCM_SHA256 => Some(AES_128_GCM),
            CipherSuite::TLS13_AES_256_GCM_SHA384 => Some(AES_256_GCM),
            CipherSuite::TLS13_CHACHA20_POLY1305_SHA256 => Some(CHACHA20_POLY1305),
            _ => None,
        }
    }

    /// The value of the option `TLS_TX`. `sequence` is the number of the next record.
    fn option(self, key: &[u8], iv: &[u8], sequence: u64) -> Vec<u8> {
        let (salt, iv) = iv.split_at(self.salt_bytes);
        [&TLS_1_3.to_ne_bytes(), &self.number.to_ne_bytes(), iv, key, salt, &sequence.to_be_bytes()].concat()
    }
}

/// A key for a connection that never sends.
pub(super) fn any_key() -> Vec<u8> {
    AES_128_GCM.option(&[0; AES_128_GCM.key_bytes], &[0; IV_BYTES], 0)
}

/// Receives the secret of one handshake.
#[derive(Default)]
pub(crate) struct SecretLog(Mutex<Option<OkmBlock>>);

impl fmt::Debug for SecretLog {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a secret")
    }
}

impl KeyLog for SecretLog {
    fn will_log(&self, label: &str) -> bool {
        label == FIRST_SECRET
    }

    fn log(&self, label: &str, _client_random: &[u8], secret: &[u8]) {
        if self.will_log(label) {
            *self.0.lock() = Some(OkmBlock::new(secret));
        }
    }
}

/// The secret behind one key.
pub(crate) struct SendingSecret {
    suite: &'static Tls13CipherSuite,
    cipher: Cipher,
    secret: OkmBlock,
}

impl SendingSecret {
    /// The first secret of a connection. `None` unless it has TLS 1.3 and a cipher that Linux knows.
    pub(crate) fn first(log: &SecretLog, suite: SupportedCipherSuite) -> Option<Self> {
        Some(Self { secret: log.0.lock().take()?, suite: suite.tls13()?, cipher: Cipher::of(suite.suite())? })
    }

    /// The secret after a key update.
    pub(super) fn next(&self) -> Self {
        let expander = self.suite.hkdf_provider.expander_for_okm(&self.secret);
        Self { secret: expander.expand_block(&[&label("traffic upd", expander.hash_len())]), ..*self }
    }

    /// The key, after `records` were sent with it.
    pub(super) fn for_kernel(&self, records: u64) -> io::Result<Vec<u8>> {
        let (key, iv) = (self.expand("key", self.cipher.key_bytes)?, self.expand("iv", IV_BYTES)?);
        Ok(self.cipher.option(&key, &iv, records))
    }

    fn expand(&self, name: &str, len: usize) -> io::Result<Vec<u8>> {
        let mut bytes = vec![0; len];
        let expander = self.suite.hkdf_provider.expander_for_okm(&self.secret);
        expander.expand_slice(&[&label(name, len)], &mut bytes).map_err(|_| io::ErrorKind::InvalidInput)?;
        Ok(bytes)
    }
}

/// `HkdfLabel`, with an empty context.
fn label(name: &str, len: usize) -> Vec<u8> {
    let name = format!("tls13 {name}");
    [&(len as u16).to_be_bytes()[..], &[name.len() as u8], name.as_bytes(), &[0]].concat()
}

/// The number of TLS records in these bytes.
pub(crate) fn count_records(mut bytes: &[u8]) -> u64 {
    let mut records = 0;
    while let [_kind, _major, _minor, high, low, rest @ ..] = bytes {
        bytes = rest.get(u16::from_be_bytes([*high, *low]).into()..).unwrap_or_default();
        records += 1;
    }
    records
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use rustls::crypto::aws_lc_rs::ALL_CIPHER_SUITES;
    use rustls::{Connection, ConnectionTrafficSecrets};

    use super::*;
    use crate::tls::tests::pair;
    use crate::transport::stream::take_key_request;

    /// Moves everything that `from` has to say, and returns the number of its records.
    fn pass(from: &mut Connection, to: &mut Connection) -> u64 {
        let mut bytes = Vec::new();
        while from.wants_write() {
            from.write_tls(&mut bytes).unwrap();
        }
        let mut rest = bytes.as_slice();
        while !rest.is_empty() {
            to.read_tls(&mut rest).unwrap();
            to.process_new_packets().unwrap();
        }
        count_records(&bytes)
    }

    /// What rustls would send its next record with.
    fn key_of(server: Connection, cipher: Cipher) -> Vec<u8> {
        let (sequence, secrets) = server.dangerous_extract_secrets().unwrap().tx;
        let (ConnectionTrafficSecrets::Aes128Gcm { key, iv }
        | ConnectionTrafficSecrets::Aes256Gcm { key, iv }
        | ConnectionTrafficSecrets::Chacha20Poly1305 { key, iv }) = secrets
        else {
            panic!("an unknown cipher")
        };
        cipher.option(key.as_ref(), iv.as_ref(), sequence)
    }

    #[test]
    fn the_kernel_gets_the_key_and_the_number_that_rustls_would_use() {
        for suite in ALL_CIPHER_SUITES.iter().filter(|suite| suite.tls13().is_some()) {
            for updates in 0..3 {
                let log = Arc::new(SecretLog::default());
                let (mut client, mut server) = pair(*suite, log.clone());
                while server.is_handshaking() {
                    pass(&mut server, &mut client);
                    pass(&mut client, &mut server);
                }
                let mut records = pass(&mut server, &mut client);
                let mut secret = SendingSecret::first(&log, *suite).unwrap();
                for _ in 0..updates {
                    assert!(!take_key_request(&mut server).unwrap());
                    client.refresh_traffic_keys().unwrap();
                    pass(&mut client, &mut server);
                    assert!(take_key_request(&mut server).unwrap());
                    (secret, records) = (secret.next(), 0);
                }
                assert_eq!(secret.for_kernel(records).unwrap(), key_of(server, secret.cipher), "{suite:?}");
            }
        }
    }
}
