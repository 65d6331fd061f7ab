//! Reads keystores and truststores in the formats PEM, PKCS12, JKS and JCEKS.
//!
//! The binary format is detected from the first bytes, and not taken from the configured type. Java reads JKS
//! and PKCS12 under either type, and existing deployments rely on that.
//!
//! As in Java, a truststore's certificate entries are all trusted. If it also has a private key with a
//! certificate chain, the key's own certificate is trusted, but the rest of that chain is not.

#[cfg(feature = "keystores")]
mod des_keys;
#[cfg(feature = "keystores")]
mod jks;
#[cfg(test)]
mod origins;
pub(crate) mod pem;
#[cfg(feature = "keystores")]
mod pkcs12;

use rustls_pki_types::pem::Error as PemError;
pub use rustls_pki_types::{CertificateDer, PrivateKeyDer};

use crate::der::{SEQUENCE, inside};

/// A private key with its certificate chain.
#[derive(Debug)]
pub struct KeyEntry {
    /// The private key, which `Debug` does not show. A key from a binary keystore is always in PKCS#8 format.
    pub key: PrivateKeyDer<'static>,
    /// The certificate chain, starting with the key's own certificate.
    pub chain: Vec<CertificateDer<'static>>,
}

/// The passwords of a keystore or truststore.
#[derive(Clone, Copy, Default)]
pub struct Passwords<'a> {
    /// `ssl.keystore.password` or `ssl.truststore.password`.
    pub store: Option<&'a str>,
    /// `ssl.key.password`. If it is not set, the keystore's password is used.
    pub key: Option<&'a str>,
}

/// Why a keystore or truststore cannot be used.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum StoreError {
    /// A password is missing or wrong, or the file is corrupt.
    #[error("the password is wrong, or the file is corrupt")]
    Password,
    /// The store needs a password.
    #[error("a password is needed")]
    NoPassword,
    /// The store has no private key with a certificate.
    #[error("it contains no private key with a certificate")]
    NoKey,
    /// The store has no certificate.
    #[error("it contains no certificate")]
    NoCertificate,
    /// A binary keystore was expected, but the file is PEM. The message suggests no fix, because only the
    /// caller knows which property sets the store's type.
    #[error("it is in PEM format")]
    IsPem,
    /// PEM was expected, but the file is a binary keystore.
    #[error("it is in JKS or PKCS12 format, not PEM")]
    IsNotPem,
    /// The cipher is not supported.
    #[error("it is encrypted with a cipher that is not supported, such as RC4. Export it again with AES")]
    Cipher,
    /// The file is malformed in some other way.
    #[error("{0}")]
    Malformed(String),
}

impl From<PemError> for StoreError {
    fn from(error: PemError) -> Self {
        // Do not use the library's message, because it quotes the input, which may be a private key.
        let why = match error {
            PemError::MissingSectionEnd { .. } => "a section has no END line",
            PemError::Base64Decode(_) => "a section is not valid Base64",
            _ => "a section cannot be read",
        };
        Self::Malformed(format!("invalid PEM: {why}"))
    }
}

/// The content of a store.
#[derive(Default)]
struct Content {
    /// The private keys. Each has its own result, because a truststore is usable even if a key in it cannot
    /// be decrypted.
    keys: Vec<Result<KeyEntry, StoreError>>,
    /// The certificates that are trusted if the file is used as a truststore.
    certificates: Vec<CertificateDer<'static>>,
}

#[cfg_attr(
    not(feature = "keystores"),
    expect(unused_variables, reason = "only binary stores have passwords")
)]
fn read(bytes: &[u8], passwords: Passwords<'_>) -> Result<Content, StoreError> {
    match kind_of(bytes) {
        #[cfg(feature = "keystores")]
        Kind::Jks => jks::read(bytes, passwords),
        #[cfg(feature = "keystores")]
        Kind::Pkcs12 => pkcs12::read(bytes, passwords),
        #[cfg(not(feature = "keystores"))]
        Kind::Jks | Kind::Pkcs12 => Err(needs_keystores("JKS and PKCS12")),
        Kind::Der => Err(single_der()),
        Kind::Other if text::decode_lossy(bytes).0.contains("-----BEGIN") => Err(StoreError::IsPem),
        Kind::Other if bytes.is_empty() => Err(StoreError::Malformed("it is empty".to_owned())),
        Kind::Other => Err(StoreError::Malformed("it is in neither JKS nor PKCS12 format".to_owned())),
    }
}

/// The format of a file, as detected from its first bytes.
enum Kind {
    Jks,
    Pkcs12,
    /// A single DER certificate or key, which is not inside a keystore.
    Der,
    Other,
}

fn kind_of(bytes: &[u8]) -> Kind {
    match bytes {
        [0xfe, 0xed, 0xfe, 0xed, ..] | [0xce, 0xce, 0xce, 0xce, ..] => Kind::Jks,
        // A PKCS12 file is a sequence that begins with its version, 3. Any other sequence is taken for a
        // certificate or a key.
        [SEQUENCE, 0x80..=0x84, ..] if inside(bytes).first().is_some_and(|first| first.content != [3]) => {
            Kind::Der
        }
        [SEQUENCE, 0x80..=0x84, ..] | [SEQUENCE, _, 2, 1, 3, ..] => Kind::Pkcs12,
        _ => Kind::Other,
    }
}

#[cfg(not(feature = "keystores"))]
fn needs_keystores(what: &str) -> StoreError {
    StoreError::Malformed(format!("{what} files need the cargo feature `keystores` of minikafka-client"))
}

fn single_der() -> StoreError {
    let why = "it is a single DER certificate or key, not a keystore. Convert it to PEM, for example with openssl \
         x509 -inform der, and set the type to PEM";
    StoreError::Malformed(why.to_owned())
}

/// Reads the private keys of a JKS or PKCS12 keystore that have a certificate. [`crate::key_choice`] says
/// which of them to present.
///
/// # Errors
///
/// The store cannot be read, or it has no key.
pub fn keys_of_store(bytes: &[u8], passwords: Passwords<'_>) -> Result<Vec<KeyEntry>, StoreError> {
    let mut keys = read(bytes, passwords)?.keys.into_iter().collect::<Result<Vec<_>, _>>()?;
    keys.retain(|entry| !entry.chain.is_empty());
    if keys.is_empty() { Err(StoreError::NoKey) } else { Ok(keys) }
}

/// The first key of a keystore.
#[cfg(test)]
fn key_of_store(bytes: &[u8], passwords: Passwords<'_>) -> Result<KeyEntry, StoreError> {
    keys_of_store(bytes, passwords).map(|mut keys| keys.remove(0))
}

/// Reads the certificates of a JKS or PKCS12 truststore.
///
/// # Errors
///
/// The store cannot be read, or it is empty.
pub fn certificates_of_store(
    bytes: &[u8],
    password: Option<&str>,
) -> Result<Vec<CertificateDer<'static>>, StoreError> {
    let content = read(bytes, Passwords { store: password, key: None })?;
    let certificates = content.certificates;
    if certificates.is_empty() { Err(StoreError::NoCertificate) } else { Ok(certificates) }
}

/// Reads a private key and its certificate chain from PEM. `key` and `chain` may be the same text.
///
/// # Errors
///
/// The key or the certificates are missing or cannot be read.
pub fn key_of_pem(key: &[u8], chain: &[u8], password: Option<&str>) -> Result<KeyEntry, StoreError> {
    Ok(KeyEntry { key: pem::key(key, password)?, chain: pem::certificates(chain)? })
}

/// Reads all certificates of a PEM text.
///
/// # Errors
///
/// There is no certificate, or one of them cannot be read.
pub fn certificates_of_pem(text: &[u8]) -> Result<Vec<CertificateDer<'static>>, StoreError> {
    pem::certificates(text)
}

#[cfg(feature = "keystores")]
fn pkcs8(key: Vec<u8>) -> PrivateKeyDer<'static> {
    rustls_pki_types::PrivatePkcs8KeyDer::from(key).into()
}

#[cfg(test)]
mod tests {
    use aws_lc_rs::signature::{ECDSA_P256_SHA256_ASN1_SIGNING, EcdsaKeyPair};

    use super::*;
    use crate::certificate_name::subject;

    const SERVER: &[u8] = include_bytes!("../testdata/stores/server.jks");
    const CLIENT: &[u8] = include_bytes!("../testdata/stores/client.p12");
    const TRUST: [&[u8]; 2] =
        [include_bytes!("../testdata/stores/trust.jks"), include_bytes!("../testdata/stores/trust.p12")];

    fn named(certificates: &[CertificateDer<'_>]) -> Vec<String> {
        certificates.iter().map(|certificate| subject(certificate).unwrap()).collect()
    }

    #[test]
    fn keystores_from_keytool_are_read() {
        let server =
            key_of_store(SERVER, Passwords { store: Some("store-pw"), key: Some("key-pw") }).unwrap();
        assert_eq!(named(&server.chain), ["CN=localhost,OU=Golden,O=minikafka"]);
        let client = key_of_store(CLIENT, Passwords { store: Some("store-pw"), key: None }).unwrap();
        assert_eq!(named(&client.chain), ["CN=Ann,OU=Golden,O=minikafka"]);
        // Java writes keys of elliptic curves without their public key. Not every library takes them.
        for key in [server.key, client.key] {
            let PrivateKeyDer::Pkcs8(key) = key else { panic!("a store has PKCS#8") };
            assert!(
                EcdsaKeyPair::from_pkcs8(&ECDSA_P256_SHA256_ASN1_SIGNING, key.secret_pkcs8_der()).is_ok()
            );
        }
        for trusted in TRUST {
            let certificates = certificates_of_store(trusted, Some("trust-pw")).unwrap();
            assert_eq!(certificates, client.chain);
        }
        // Java does not check a JKS truststore without a password.
        assert_eq!(certificates_of_store(TRUST[0], None).unwrap(), client.chain);
    }

    #[test]
    fn wrong_passwords_and_truncated_stores_are_errors() {
        let read = |store, key| key_of_store(SERVER, Passwords { store, key }).map(drop);
        assert_eq!(read(Some("no"), Some("key-pw")), Err(StoreError::Password));
        assert_eq!(read(Some("store-pw"), Some("no")), Err(StoreError::Password));
        assert_eq!(read(Some("store-pw"), None), Err(StoreError::Password));
        assert_eq!(key_of_store(CLIENT, Passwords::default()).map(drop), Err(StoreError::NoPassword));
        let wrong = Passwords { store: Some("no"), key: None };
        assert_eq!(key_of_store(CLIENT, wrong).map(drop), Err(StoreError::Password));
        let right = Passwords { store: Some("trust-pw"), key: None };
        assert_eq!(key_of_store(TRUST[0], right).map(drop), Err(StoreError::NoKey));
        for store in [SERVER, CLIENT, TRUST[0], TRUST[1]] {
            for end in 0..store.len() {
                assert!(read_any(&store[..end]).is_err(), "{end}");
            }
        }
    }

    #[test]
    fn keystore_used_as_a_truststore_trusts_only_its_leaf_certificate() {
        const WITH_ISSUER: &[u8] = include_bytes!("../testdata/stores/with-issuer.p12");
        for (store, length) in [(SERVER, 1), (CLIENT, 1), (WITH_ISSUER, 2)] {
            let own =
                key_of_store(store, Passwords { store: Some("store-pw"), key: Some("key-pw") }).unwrap();
            assert_eq!(own.chain.len(), length);
            assert_eq!(certificates_of_store(store, Some("store-pw")).unwrap(), own.chain[..1]);
        }
    }

    const KEY: &str = include_str!("../testdata/old/key.pem");
    const CERTIFICATE: &str = include_str!("../testdata/old/localhost.pem");

    #[test]
    fn pem_is_parsed_regardless_of_whitespace() {
        let chain = CERTIFICATE.repeat(2);
        let usual = key_of_pem(KEY.as_bytes(), chain.as_bytes(), None).unwrap();
        assert_eq!(usual.chain.len(), 2);
        for space in [" ", "", "\r\n", "\n  "] {
            let (key, chain) = (KEY.replace('\n', space), chain.replace('\n', space));
            let read = key_of_pem(key.as_bytes(), chain.as_bytes(), None).unwrap();
            assert_eq!(read.key.secret_der(), usual.key.secret_der());
            assert_eq!(read.chain, usual.chain);
        }
        let comment = format!("# {}", CERTIFICATE.replace('\n', "\n# "));
        assert_eq!(certificates_of_pem(comment.as_bytes()), Err(StoreError::NoCertificate));
    }

    #[test]
    fn error_for_a_malformed_pem_does_not_contain_the_private_key() {
        let damaged = KEY.replacen("KEY-----\n", "KEY ", 1).replace('\n', " ");
        let error = key_of_pem(damaged.as_bytes(), CERTIFICATE.as_bytes(), None).unwrap_err();
        assert!(error.to_string().len() < 60, "{error}");
    }

    fn read_any(bytes: &[u8]) -> Result<Content, StoreError> {
        read(bytes, Passwords { store: Some("store-pw"), key: Some("key-pw") })
    }
}
