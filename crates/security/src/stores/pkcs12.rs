//! PKCS12 stores, the format of keytool and OpenSSL.
//!
//! ```text
//!   store:  version, safes, MAC
//!   safe:   a list of bags, either plain or encrypted as a whole
//!   bag:    type, one key or certificate, attributes
//! ```
//!
//! The PKCS12 library reads only DER files with a single password. Java also accepts a key with its own
//! password, a truststore without a password, and BER lengths. Such a file is split up here, and each piece
//! is wrapped in a minimal PKCS12 file that the library can read.

use p12_keystore::error::Error;
use p12_keystore::{CertificateBag, Pkcs12Archive};
use rustls_pki_types::CertificateDer;

use super::{Content, KeyEntry, Passwords, StoreError, des_keys, pkcs8};
use crate::der::{Element, OCTET_STRING, SEQUENCE, from_ber, inside, put};

const VERSION_3: &[u8] = &[2, 1, 3];
/// 1.2.840.113549.1.7.1
const DATA: &[u8] = &[6, 9, 0x2a, 0x86, 0x48, 0x86, 0xf7, 0x0d, 1, 7, 1];
/// 1.2.840.113549.1.7.2
const SIGNED_DATA: &[u8] = &[6, 9, 0x2a, 0x86, 0x48, 0x86, 0xf7, 0x0d, 1, 7, 2];
/// 1.2.840.113549.1.12.10.1.2
const ENCRYPTED_KEY: &[u8] = &[6, 11, 0x2a, 0x86, 0x48, 0x86, 0xf7, 0x0d, 1, 12, 10, 1, 2];
/// 1.2.840.113549.1.9.21
const KEY_ID: &[u8] = &[6, 9, 0x2a, 0x86, 0x48, 0x86, 0xf7, 0x0d, 1, 9, 21];
const CONTENT: u8 = 0xa0;
const ENCRYPTED_CONTENT: u8 = 0x80;

/// The keys and certificates of a store, before each key is paired with its certificates.
#[derive(Default)]
struct Bags {
    keys: Vec<KeyBag>,
    certificates: Vec<CertificateBag>,
}

struct KeyBag {
    /// The `localKeyId` attribute. The key's certificate has the same id.
    id: Option<Vec<u8>>,
    key: Result<Vec<u8>, StoreError>,
}

impl Bags {
    fn add(&mut self, archive: Pkcs12Archive) {
        let keys = archive.keys.into_iter();
        self.keys.extend(
            keys.map(|bag| KeyBag {
                id: bag.local_key_id.map(|id| id.0),
                key: Ok(bag.key.as_der().to_vec()),
            }),
        );
        self.certificates.extend(archive.certs);
    }
}

pub(super) fn read(store: &[u8], passwords: Passwords<'_>) -> Result<Content, StoreError> {
    // Try the library first. If it fails, the file may use a feature that only Java supports.
    let mut bags = Bags::default();
    match open(store, passwords.store.unwrap_or_default()) {
        Ok(archive) => bags.add(archive),
        Err(_) => bags = read_in_pieces(store, passwords)?,
    }

    let chains: Vec<_> = bags.keys.iter().map(|key| chain(&bags, key)).collect();
    // The issuers in a key's chain are stored only so that they can be presented to peers. They are trusted
    // only if the store explicitly marks them as trusted.
    let is_issuer = |der: &[u8]| chains.iter().any(|chain| chain.iter().skip(1).any(|one| **one == *der));
    let trusted = bags.certificates.iter().filter(|bag| bag.trusted || !is_issuer(bag.cert.as_der()));
    let certificates = trusted.map(|bag| owned(bag.cert.as_der())).collect();

    let keys = bags.keys.into_iter().zip(chains);
    let keys = keys.map(|(bag, chain)| Ok(KeyEntry { key: pkcs8(bag.key?), chain })).collect();
    Ok(Content { keys, certificates })
}

fn open(store: &[u8], password: &str) -> Result<Pkcs12Archive, StoreError> {
    Pkcs12Archive::from_pkcs12(store, password).map_err(store_error)
}

fn store_error(error: Error) -> StoreError {
    match error {
        Error::MacError(_) | Error::UnpadError | Error::Pkcs5Error(_) | Error::InvalidPrivateKey => {
            StoreError::Password
        }
        Error::UnsupportedEncryptionScheme => StoreError::Cipher,
        other => StoreError::Malformed(format!("the PKCS12 file cannot be read: {other}")),
    }
}

fn damaged() -> StoreError {
    StoreError::Malformed("the PKCS12 file is corrupt, or was copied as text".to_owned())
}

/// Reads a store one safe at a time. As in Java, if no password is given, the MAC is not verified and
/// encrypted safes are skipped.
fn read_in_pieces(store: &[u8], passwords: Passwords<'_>) -> Result<Bags, StoreError> {
    let store = from_ber(store).ok_or_else(damaged)?;
    let parts = inside(&store);
    let safes = parts.get(1).and_then(|safes| octets(safes.whole)).ok_or_else(damaged)?;

    if let (Some(password), Some(check)) = (passwords.store, parts.get(2)) {
        verify(safes, check.whole, password)?;
    }

    // An unencrypted safe is read bag by bag, because its keys may have their own password. An encrypted safe
    // is passed to the library as a whole.
    let mut bags = Bags::default();
    for safe in inside(&from_ber(safes).ok_or_else(damaged)?) {
        match (octets(safe.whole), passwords.store) {
            (Some(content), _) => {
                for bag in inside(&from_ber(content).ok_or_else(damaged)?) {
                    add_bag(&mut bags, bag, passwords)?;
                }
            }
            (None, Some(password)) => {
                bags.add(open(&store_of(&in_one_piece(safe).ok_or_else(damaged)?), password)?);
            }
            (None, None) => {}
        }
    }

    // If no password was given and no certificate was found, the certificates are presumably in the encrypted
    // safes that were skipped.
    if bags.certificates.is_empty() && passwords.store.is_none() {
        Err(StoreError::NoPassword)
    } else {
        Ok(bags)
    }
}

/// Verifies the MAC without decrypting anything. The library has no function for this, but it checks the MAC
/// before the content type. So this wraps the safes in an unsupported content type: if the library reports
/// that type as the error, the MAC is valid.
fn verify(safes: &[u8], check: &[u8], password: &str) -> Result<(), StoreError> {
    let store = put(SEQUENCE, &[VERSION_3, &content_of(SIGNED_DATA, safes), check].concat());
    match Pkcs12Archive::from_pkcs12(&store, password) {
        Err(Error::UnsupportedContentType) => Ok(()),
        other => other.map(drop).map_err(store_error),
    }
}

/// Adds a bag from an unencrypted safe.
fn add_bag(bags: &mut Bags, bag: Element<'_>, passwords: Passwords<'_>) -> Result<(), StoreError> {
    let parts = inside(bag.whole);
    let [kind, value, attributes @ ..] = &parts[..] else { return Err(damaged()) };
    if kind.whole != ENCRYPTED_KEY {
        bags.add(open(&store_of_bag(bag.whole), "")?);
        return Ok(());
    }

    // The bag is an encrypted key. Its id is needed to find its certificate later.
    let id =
        attributes.iter().flat_map(|all| inside(all.whole)).find_map(|one| match inside(one.whole)[..] {
            [name, values] if name.whole == KEY_ID => Some(inside(values.whole).first()?.content.to_vec()),
            _ => None,
        });

    // Try the key password first, and then the keystore password.
    let with = |password: Option<&str>| decrypted_key(value.content, password.ok_or(StoreError::NoPassword)?);
    bags.keys.push(KeyBag { id, key: with(passwords.key).or_else(|_| with(passwords.store)) });
    Ok(())
}

/// Decrypts a PKCS#8 key, from a keystore or from a PEM file.
pub(super) fn decrypted_key(key: &[u8], password: &str) -> Result<Vec<u8>, StoreError> {
    if let Some(decrypted) = des_keys::decrypted(key, password) {
        return decrypted;
    }
    let bag = put(SEQUENCE, &[ENCRYPTED_KEY, &put(CONTENT, key)].concat());
    let keys = open(&store_of_bag(&bag), password)?.keys;
    keys.first().map(|bag| bag.key.as_der().to_vec()).ok_or(StoreError::NoKey)
}

/// The payload of an unencrypted `ContentInfo`. `None` if it has any other content type.
fn octets(content: &[u8]) -> Option<&[u8]> {
    match inside(content)[..] {
        [kind, value] if kind.whole == DATA => Some(inside(value.whole).first()?.content),
        _ => None,
    }
}

/// Re-encodes an encrypted safe as DER. In BER, the ciphertext may be split into several pieces.
fn in_one_piece(safe: Element<'_>) -> Option<Vec<u8>> {
    let [kind, value] = inside(safe.whole)[..] else { return None };
    let [version, encrypted, ..] = inside(value.content)[..] else { return None };
    let [inner_kind, cipher, bytes] = inside(encrypted.whole)[..] else { return None };
    let bytes = match bytes.tag {
        CONTENT => inside(bytes.whole).iter().flat_map(|piece| piece.content).copied().collect(),
        _ => bytes.content.to_vec(),
    };
    let encrypted =
        put(SEQUENCE, &[inner_kind.whole, cipher.whole, &put(ENCRYPTED_CONTENT, &bytes)].concat());
    let value = put(CONTENT, &put(SEQUENCE, &[version.whole, &encrypted].concat()));
    Some(put(SEQUENCE, &[kind.whole, &value].concat()))
}

fn content_of(kind: &[u8], bytes: &[u8]) -> Vec<u8> {
    put(SEQUENCE, &[kind, &put(CONTENT, &put(OCTET_STRING, bytes))].concat())
}

fn store_of(safe: &[u8]) -> Vec<u8> {
    put(SEQUENCE, &[VERSION_3, &content_of(DATA, &put(SEQUENCE, safe))].concat())
}

fn store_of_bag(bag: &[u8]) -> Vec<u8> {
    store_of(&content_of(DATA, &put(SEQUENCE, bag)))
}

/// Builds a key's certificate chain: its own certificate, then that certificate's issuer, and so on. The
/// key's own certificate is the one with the same `localKeyId`. As in Java, that id may be missing if the
/// store has only one key.
fn chain(bags: &Bags, key: &KeyBag) -> Vec<CertificateDer<'static>> {
    let all = &bags.certificates;
    let named = all.iter().find(|bag| key.id.is_some() && bag.local_key_id == key.id);
    let mut next = named.or_else(|| all.iter().find(|bag| bags.keys.len() == 1 && !bag.trusted));

    // Follow the issuers. Skipping the certificates that are already in the chain ends the loop at a
    // self-signed root.
    let mut chain: Vec<CertificateDer<'static>> = Vec::new();
    while let Some(bag) = next {
        chain.push(owned(bag.cert.as_der()));
        next = all.iter().find(|issuer| {
            let is_known = chain.iter().any(|known| **known == *issuer.cert.as_der());
            issuer.cert.subject() == bag.cert.issuer() && !is_known
        });
    }
    chain
}

fn owned(der: &[u8]) -> CertificateDer<'static> {
    der.to_vec().into()
}
